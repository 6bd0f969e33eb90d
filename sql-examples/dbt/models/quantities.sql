{{ config(materialized='materialized_view') }}

select product_id, count(*) as orders, sum(quantity) as quantity
from {{ ref('orders') }}
group by product_id
