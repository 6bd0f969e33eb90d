{{ config(materialized='sink', freshness_interval='10 seconds', options={
    'connector': 'filesystem',
    'path': 'sdfs:///exports/' ~ target.schema ~ '/revenue',
    'format': 'debezium-json',
}) }}

{{ ref('revenue') }}
