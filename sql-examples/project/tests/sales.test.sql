SET CLOCK TO TIMESTAMP '2026-03-02 09:00:00';

TEST 'revenue includes the tax, and only paid orders';
GIVEN orders FROM 'orders.csv';
EXPECT customer_revenue VALUES ('Ada', 2, 108), ('Bob', 1, 12);
EXPECT best_customers (customer) VALUES ('Ada');

TEST 'the best customers have a revenue of at least 100';
GIVEN customer_revenue VALUES ('Ada', 1, 99.99), ('Bob', 1, 100);
EXPECT best_customers VALUES ('Bob', 100);

TEST 'an order is overdue after five minutes, until it is paid';
GIVEN orders (id, customer, placed_at) VALUES (1, 'Ada', NOW());
ADVANCE CLOCK BY INTERVAL '299' SECOND;
EXPECT overdue_orders EMPTY;
ADVANCE CLOCK BY INTERVAL '1' SECOND;
EXPECT overdue_orders VALUES (1, 'Ada');
UPDATE orders SET is_paid = TRUE WHERE id = 1;
EXPECT overdue_orders EMPTY;
