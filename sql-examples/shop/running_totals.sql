-- OVER: each order with its customer's running total and the order count of the last half hour.
--
--   rainstorm run sql-examples/shop/running_totals.sql

SET 'execution.runtime-mode' = 'streaming';

CREATE TEMPORARY TABLE orders (
  ordered_at TIMESTAMP(3),
  id INT,
  customer INT,
  product STRING,
  amount DECIMAL(8, 2),
  WATERMARK FOR ordered_at AS ordered_at - INTERVAL '5' MINUTE
) WITH (
  'connector' = 'filesystem',
  'path' = '../data/shop/orders.csv',
  'format' = 'csv'
);

SELECT ordered_at, customer, amount,
  SUM(amount) OVER of_customer AS so_far,
  COUNT(*) OVER half_hour AS recent_orders
FROM orders
WINDOW
  of_customer AS (PARTITION BY customer ORDER BY ordered_at),
  half_hour AS (ORDER BY ordered_at RANGE INTERVAL '30' MINUTE PRECEDING)
ORDER BY ordered_at;

-- It prints:
--  ordered_at              | customer | amount | so_far | recent_orders
-- -------------------------+----------+--------+--------+---------------
--  2026-03-02 09:05:00.000 |        1 |  39.90 |  39.90 |             1
--  2026-03-02 09:12:00.000 |        2 |  24.50 |  24.50 |             2
--  2026-03-02 09:29:00.000 |        1 |   8.20 |  48.10 |             3
--  2026-03-02 09:31:00.000 |        3 |  39.90 |  39.90 |             4
--  2026-03-02 09:48:00.000 |        2 |  16.40 |  40.90 |             3
--  2026-03-02 09:59:00.000 |        6 |  24.50 |  24.50 |             4
--  2026-03-02 10:02:00.000 |        3 |   8.20 |  48.10 |             3
--  2026-03-02 10:17:00.000 |        1 |  18.00 |  66.10 |             4
--  2026-03-02 10:40:00.000 |        4 |  36.00 |  36.00 |             2
--  2026-03-02 10:55:00.000 |        2 |  39.90 |  80.80 |             2
--  2026-03-02 11:20:00.000 |        4 |  24.60 |  60.60 |             2
--  2026-03-02 11:34:00.000 |        3 |  49.00 |  97.10 |             2
-- (12 rows)
