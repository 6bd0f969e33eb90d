-- Writes the flights to a Kafka topic, counts them per airport and week into another topic,
-- exactly once, and prints the busiest weeks.
--
--   rainstorm run sql-examples/kafka/flights.sql -D BROKERS=localhost:9092
--
-- The broker must create topics on first use, as it does by default. Each run appends to them.

CREATE TABLE flights_csv (
  departed_at TIMESTAMP(3),
  origin STRING,
  destination STRING,
  delay_minutes INT,
  distance_miles INT
) WITH (
  'connector' = 'filesystem',
  'path' = '../data/flights.csv',
  'format' = 'csv'
);

-- Without 'scan.bounded.mode', a job would keep reading the topic until it is cancelled.
CREATE TABLE flights (
  departed_at TIMESTAMP(3),
  origin STRING,
  delay_minutes INT,
  WATERMARK FOR departed_at AS departed_at - INTERVAL '1' MINUTE
) WITH (
  'connector' = 'kafka',
  'topic' = 'flights',
  'properties.bootstrap.servers' = '${BROKERS}',
  'scan.startup.mode' = 'earliest-offset',
  'scan.bounded.mode' = 'latest-offset',
  'key.format' = 'raw',
  'key.fields' = 'origin',
  'value.format' = 'json'
);

CREATE TABLE weekly_delays (
  airport STRING,
  week_start TIMESTAMP(3),
  flights BIGINT,
  worst_delay INT
) WITH (
  'connector' = 'kafka',
  'topic' = 'weekly-delays',
  'properties.bootstrap.servers' = '${BROKERS}',
  'properties.isolation.level' = 'read_committed',
  'scan.startup.mode' = 'earliest-offset',
  'scan.bounded.mode' = 'latest-offset',
  'format' = 'json',
  'sink.delivery-guarantee' = 'exactly-once',
  'sink.transactional-id-prefix' = 'weekly-delays'
);

-- One task keeps the flights in the order of their departure.
SET 'parallelism.default' = '1';
INSERT INTO flights SELECT departed_at, origin, delay_minutes FROM flights_csv;
RESET 'parallelism.default';

INSERT INTO weekly_delays
SELECT origin, window_start, COUNT(*), MAX(delay_minutes)
FROM TABLE(TUMBLE(TABLE flights, DESCRIPTOR(departed_at), INTERVAL '7' DAY))
GROUP BY origin, window_start, window_end;

SELECT * FROM weekly_delays ORDER BY flights DESC, airport, week_start LIMIT 5;
