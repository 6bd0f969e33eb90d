-- Nexmark pattern query 3: a bidder's price drops by more than 50 within five seconds.
-- The price orders the bids of one millisecond, so that the result does not depend on the parallelism.
-- Run it after source.sql or source_parquet.sql.
CREATE TABLE nexmark_cep3 (
  auction BIGINT,
  bidder BIGINT,
  drop_time TIMESTAMP(3),
  drop_difference BIGINT
) WITH (
  'connector' = 'blackhole'
);

INSERT INTO nexmark_cep3
SELECT auction, bidder, drop_time, drop_difference
FROM bid
MATCH_RECOGNIZE (
  PARTITION BY auction, bidder
  ORDER BY dateTime, price
  MEASURES
    C.dateTime AS drop_time,
    A.price - C.price AS drop_difference
  ONE ROW PER MATCH
  AFTER MATCH SKIP PAST LAST ROW
  PATTERN (A B* C) WITHIN INTERVAL '5' SECOND
  DEFINE
    B AS B.price > A.price - 50,
    C AS C.price < A.price - 50
);
