-- Top-N: the two busiest airports of each four weeks, as soon as these are over.
--
--   rainstorm run sql-examples/top_n.sql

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

SELECT window_start, origin, flights,
  ROW_NUMBER() OVER (PARTITION BY window_start, window_end ORDER BY flights DESC, origin) AS place
FROM (
  SELECT window_start, window_end, origin, COUNT(*) AS flights
  FROM TABLE(TUMBLE(TABLE departures, DESCRIPTOR(departed_at), INTERVAL '28' DAY))
  GROUP BY window_start, window_end, origin
)
QUALIFY place <= 2
ORDER BY window_start, place;
