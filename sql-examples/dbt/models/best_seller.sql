select product from {{ ref('revenue') }} order by revenue desc limit 1
