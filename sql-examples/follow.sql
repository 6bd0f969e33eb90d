-- Follows a directory: counts flights from Chicago per week, over the existing files and every
-- file added while the query runs. A week is printed once a later flight has been read.
--
--   rainstorm run sql-examples/follow.sql
--
-- The LIMIT ends the query. Remove it to run until Ctrl-C, and copy flights.csv to a new name such
-- as flights-2.csv. A file is read once it has been unchanged for one interval.

CREATE TABLE IF NOT EXISTS arriving_flights (
  departed_at TIMESTAMP(3),
  origin STRING,
  destination STRING,
  delay_minutes INT,
  distance_miles INT,
  WATERMARK FOR departed_at AS departed_at - INTERVAL '1' MINUTE
) WITH (
  'connector' = 'filesystem',
  'path' = 'data/flights*.csv',
  'format' = 'csv',
  'source.monitor-interval' = '1 s'
);

SELECT window_start AS week, COUNT(*) AS flights, MAX(delay_minutes) AS worst_delay
FROM TABLE(TUMBLE(TABLE arriving_flights, DESCRIPTOR(departed_at), INTERVAL '7' DAY))
WHERE origin = 'ORD'
GROUP BY window_start, window_end
LIMIT 5;
