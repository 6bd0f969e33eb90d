-- Nexmark pattern query 2: as query 1, but runs may overlap.
-- The price orders the bids of one millisecond, so that the result does not depend on the parallelism.
-- Run it after source.sql or source_parquet.sql.
CREATE TABLE nexmark_cep2 (
  auction BIGINT,
  bidder BIGINT,
  start_time TIMESTAMP(3),
  end_time TIMESTAMP(3),
  average_price DOUBLE
) WITH (
  'connector' = 'blackhole'
);

INSERT INTO nexmark_cep2
SELECT auction, bidder, start_time, end_time, average_price
FROM bid
MATCH_RECOGNIZE (
  PARTITION BY auction, bidder
  ORDER BY dateTime, price
  MEASURES
    FIRST(A.dateTime) AS start_time,
    LAST(A.dateTime) AS end_time,
    AVG(A.price) AS average_price
  ONE ROW PER MATCH
  AFTER MATCH SKIP TO NEXT ROW
  PATTERN (A+ B)
  DEFINE
    A AS AVG(A.price) < 10000
);
