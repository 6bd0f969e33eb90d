-- A full outer join without a time bound: what each customer has spent. Rows may arrive in any
-- order. Customers without orders and orders of unknown customers are included.
--
--   rainstorm run sql-examples/shop/orders_with_customers.sql

SET 'execution.runtime-mode' = 'streaming';

CREATE TEMPORARY TABLE orders (
  ordered_at TIMESTAMP(3),
  id INT,
  customer INT,
  product STRING,
  amount DECIMAL(8, 2)
) WITH (
  'connector' = 'filesystem',
  'path' = '../data/shop/orders.csv',
  'format' = 'csv'
);

CREATE TEMPORARY TABLE customers (
  id INT,
  name STRING,
  country STRING
) WITH (
  'connector' = 'filesystem',
  'path' = '../data/shop/customers.csv',
  'format' = 'csv'
);

SELECT name, country, COUNT(orders.id) AS orders, SUM(amount) AS spent
FROM customers FULL JOIN orders ON orders.customer = customers.id
GROUP BY name, country
ORDER BY name;

-- It prints:
--  name   | country | orders | spent
-- --------+---------+--------+-------
--  NULL   | NULL    |      1 | 24.50
--  Ada    | GB      |      3 | 66.10
--  Bashir | EG      |      3 | 80.80
--  Chen   | SG      |      3 | 97.10
--  Dalia  | LT      |      2 | 60.60
--  Emeka  | NG      |      0 |  NULL
-- (6 rows)
