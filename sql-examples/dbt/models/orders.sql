-- An unbounded stream of orders. A Kafka topic needs only other options.
{{ config(materialized='external_table', options={
    'connector': 'datagen',
    'rows-per-second': 10,
    'fields.product_id.min': 1,
    'fields.product_id.max': 3,
    'fields.quantity.min': 1,
    'fields.quantity.max': 5,
}) }}

product_id int,
quantity int
