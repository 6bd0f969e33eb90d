-- Upserts a result into an Iceberg table and reads it back. The catalog is a directory, so no server
-- is needed. For other engines to read it, use a local or s3:// warehouse.
--
--   rainstorm run sql-examples/iceberg.sql

CREATE CATALOG lake WITH (
  'type' = 'iceberg',
  'catalog-type' = 'hadoop',
  'warehouse' = 'sdfs:///lake'
);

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

CREATE TABLE IF NOT EXISTS lake.flights.airports (
  airport STRING,
  departures BIGINT,
  PRIMARY KEY (airport) NOT ENFORCED
) PARTITIONED BY (bucket(2, airport));

-- A second run replaces each row, because the table has a key.
INSERT INTO lake.flights.airports
SELECT origin, COUNT(*) FROM departed GROUP BY origin;

SELECT * FROM lake.flights.airports ORDER BY departures DESC, airport LIMIT 5;
