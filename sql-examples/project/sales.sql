CREATE MATERIALIZED VIEW best_customers AS
SELECT customer, revenue FROM customer_revenue WHERE revenue >= 100;

CREATE MATERIALIZED VIEW customer_revenue AS
SELECT customer, COUNT(*) AS orders, SUM(gross) AS revenue FROM paid_orders GROUP BY customer;

CREATE VIEW paid_orders AS
SELECT id, customer, with_tax(net) AS gross FROM orders WHERE is_paid;

CREATE FUNCTION with_tax(net DECIMAL(8, 2)) RETURNS DECIMAL(8, 2) RETURN net * 1.2;

-- An order appears here if it is still unpaid after five minutes.
CREATE MATERIALIZED VIEW overdue_orders AS
SELECT id, customer FROM orders WHERE NOT is_paid AND placed_at <= NOW() - INTERVAL '5' MINUTE;

CREATE ROLE analysts;
GRANT SELECT ON customer_revenue, best_customers TO analysts;
