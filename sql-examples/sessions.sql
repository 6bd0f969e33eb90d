-- Sessions: the longest rushes, in which an airport's flights follow each other within an hour.
--
--   rainstorm run sql-examples/sessions.sql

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

SELECT origin, window_start, window_end, COUNT(*) AS flights
FROM TABLE(SESSION(TABLE departures PARTITION BY origin, DESCRIPTOR(departed_at), INTERVAL '1' HOUR))
GROUP BY origin, window_start, window_end
ORDER BY flights DESC, origin, window_start
LIMIT 10;
