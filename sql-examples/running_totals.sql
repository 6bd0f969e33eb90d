-- OVER: each flight with its airport's delays of the last day, and with its miles so far.
--
--   rainstorm run sql-examples/running_totals.sql

SET 'execution.runtime-mode' = 'streaming';

CREATE TEMPORARY TABLE departures (
  departed_at TIMESTAMP(3),
  origin STRING,
  destination STRING,
  delay_minutes INT,
  distance_miles INT,
  WATERMARK FOR departed_at AS departed_at - INTERVAL '1' DAY
) WITH (
  'connector' = 'filesystem',
  'path' = 'data/flights.csv',
  'format' = 'csv'
);

SELECT origin, departed_at,
  SUM(delay_minutes) OVER last_day AS delay_of_day,
  SUM(distance_miles) OVER so_far AS miles
FROM departures
WINDOW
  last_day AS (PARTITION BY origin ORDER BY departed_at RANGE INTERVAL '1' DAY PRECEDING),
  so_far AS (PARTITION BY origin ORDER BY departed_at)
ORDER BY delay_of_day DESC, origin, departed_at
LIMIT 10;
