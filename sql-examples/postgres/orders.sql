-- Enriches orders from Kafka with customers from PostgreSQL, in a view that psql can read.
--
--   psql -h localhost -U postgres -f sql-examples/postgres/shop.sql
--   rainstorm local --listen 127.0.0.1:7400 --pg-listen 127.0.0.1:5433 &
--   rainstorm sql --master 127.0.0.1:7400 -D BROKERS=localhost:9092 -D PORT=5432 \
--     < sql-examples/postgres/orders.sql
--   psql -h 127.0.0.1 -p 5433 -c 'SELECT * FROM enriched_orders ORDER BY id'
--
-- An order keeps the country that its customer had when it was placed. Change a customer in
-- PostgreSQL and insert more orders to see that. An order appears once a later one has arrived,
-- or after the idle timeout.
-- DROP MATERIALIZED VIEW enriched_orders also drops its replication slot.

CREATE TABLE orders (
  id INT,
  customer INT,
  amount DECIMAL(10, 2),
  placed_at TIMESTAMP_LTZ(3) METADATA FROM 'timestamp',
  WATERMARK FOR placed_at AS placed_at
) WITH (
  'connector' = 'kafka',
  'topic' = 'shop-orders',
  'properties.bootstrap.servers' = '${BROKERS}',
  'scan.startup.mode' = 'earliest-offset',
  'scan.watermark.idle-timeout' = '5 s',
  'format' = 'json'
);

CREATE TABLE customers (
  id INT,
  name STRING,
  country STRING,
  changed_at TIMESTAMP_LTZ(3) METADATA FROM 'op_ts' VIRTUAL,
  WATERMARK FOR changed_at AS changed_at,
  PRIMARY KEY (id) NOT ENFORCED
) WITH (
  'connector' = 'postgres-cdc',
  'hostname' = '127.0.0.1',
  'port' = '${PORT}',
  'username' = 'postgres',
  'database-name' = 'postgres',
  'table-name' = 'customers'
);

INSERT INTO orders VALUES (101, 1, 39.90, NOW()), (102, 2, 24.50, NOW()), (103, 7, 8.20, NOW());

CREATE MATERIALIZED VIEW enriched_orders AS
SELECT o.id, c.name, c.country, o.amount
FROM orders AS o
LEFT JOIN customers FOR SYSTEM_TIME AS OF o.placed_at AS c ON o.customer = c.id;
