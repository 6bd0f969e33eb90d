-- Nexmark pattern query 1: runs of bids whose average price stays below 10,000.
-- The price orders the bids of one millisecond, so that the result does not depend on the parallelism.
-- Run it after source.sql or source_parquet.sql.
CREATE TABLE nexmark_cep1 (
  auction BIGINT,
  bidder BIGINT,
  start_time TIMESTAMP(3),
  end_time TIMESTAMP(3),
  average_price DOUBLE
) WITH (
  'connector' = 'blackhole'
);

INSERT INTO nexmark_cep1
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
  AFTER MATCH SKIP PAST LAST ROW
  PATTERN (A+ B)
  DEFINE
    A AS AVG(A.price) < 10000
);
