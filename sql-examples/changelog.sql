-- Stores an updating result in SDFS. The files contain a changelog, and a query of the table
-- returns the current rows.
--
--   rainstorm run sql-examples/changelog.sql

CREATE TABLE departed (
  departed_at TIMESTAMP(3),
  origin STRING,
  destination STRING,
  delay_minutes INT,
  distance_miles INT
) WITH (
  'connector' = 'filesystem',
  'path' = 'data/flights.csv',
  'format' = 'csv'
);

CREATE TABLE movements (airport STRING, flights BIGINT) WITH (
  'connector' = 'filesystem',
  'path' = 'sdfs:///movements',
  'format' = 'json',
  'changelog.column' = 'op'
);

-- Each flight counts for both of its airports.
INSERT OVERWRITE movements
SELECT airport, COUNT(*)
FROM departed CROSS JOIN UNNEST(ARRAY[origin, destination]) AS ends (airport)
GROUP BY airport;

-- The airports with more than eight times the average.
SELECT airport, flights
FROM movements
WHERE flights > 8 * (SELECT AVG(flights) FROM movements)
ORDER BY flights DESC, airport;
