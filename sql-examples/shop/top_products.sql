-- Window Top-N: the two products with the highest revenue in each hour, printed when it ends.
--
--   rainstorm run sql-examples/shop/top_products.sql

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

SELECT window_start, product, revenue,
  ROW_NUMBER() OVER (PARTITION BY window_start, window_end ORDER BY revenue DESC) AS place
FROM (
  SELECT window_start, window_end, product, SUM(amount) AS revenue
  FROM TABLE(TUMBLE(TABLE orders, DESCRIPTOR(ordered_at), INTERVAL '1' HOUR))
  GROUP BY window_start, window_end, product
)
QUALIFY place <= 2
ORDER BY window_start, place;

-- It prints:
--  window_start            | product   | revenue | place
-- -------------------------+-----------+---------+-------
--  2026-03-02 09:00:00.000 | kettle    |   79.80 |     1
--  2026-03-02 09:00:00.000 | teapot    |   49.00 |     2
--  2026-03-02 10:00:00.000 | cups      |   54.00 |     1
--  2026-03-02 10:00:00.000 | kettle    |   39.90 |     2
--  2026-03-02 11:00:00.000 | teapot    |   49.00 |     1
--  2026-03-02 11:00:00.000 | green tea |   24.60 |     2
-- (6 rows)
