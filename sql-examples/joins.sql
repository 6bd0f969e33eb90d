-- A pattern by a join of a stream with itself: a late flight, and within hours a late one back.
--
--   rainstorm run sql-examples/joins.sql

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

SELECT there.origin, there.destination, there.departed_at, there.delay_minutes + back.delay_minutes AS delay
FROM departures AS there
JOIN departures AS back
  ON back.origin = there.destination
  AND back.destination = there.origin
  AND back.departed_at BETWEEN there.departed_at AND there.departed_at + INTERVAL '6' HOUR
WHERE there.delay_minutes > 30 AND back.delay_minutes > 30
ORDER BY delay DESC, there.departed_at, there.origin
LIMIT 10;
