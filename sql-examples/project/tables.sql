-- An example project. Test it with `rainstorm test sql-examples/project`, and create its objects with
-- `rainstorm apply sql-examples/project`. The statements may stand in any order and in any file.

CREATE TABLE orders (
  id BIGINT PRIMARY KEY,
  customer STRING,
  net DECIMAL(8, 2),
  placed_at TIMESTAMP_LTZ(3),
  is_paid BOOLEAN DEFAULT FALSE
);

CREATE INDEX orders_by_customer ON orders (customer);

-- Applications post their clicks to this table.
CREATE TABLE clicks (
  page STRING,
  clicked_at TIMESTAMP(3),
  WATERMARK FOR clicked_at AS clicked_at - INTERVAL '10' SECOND
) WITH ('connector' = 'http');

CREATE TABLE popular_pages (page STRING, minute_start TIMESTAMP(3), clicks BIGINT);
