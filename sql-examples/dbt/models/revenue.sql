{{ config(materialized='materialized_view', freshness_interval='500 ms') }}

select products.name as product, sum(quantities.quantity * products.price) as revenue
from {{ ref('quantities') }} as quantities
join {{ ref('products') }} as products on products.id = quantities.product_id
group by products.name
