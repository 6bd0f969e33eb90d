-- Nexmark pattern query 0: a bidder's prices on an auction fall, and then rise.
-- The price orders the bids of one millisecond, so that the result does not depend on the parallelism.
-- Run it after source.sql or source_parquet.sql.
CREATE TABLE nexmark_cep0 (
  auction BIGINT,
  bidder BIGINT,
  start_time TIMESTAMP(3),
  bottom_time TIMESTAMP(3),
  end_time TIMESTAMP(3)
) WITH (
  'connector' = 'blackhole'
);

INSERT INTO nexmark_cep0
SELECT auction, bidder, start_time, bottom_time, end_time
FROM bid
MATCH_RECOGNIZE (
  PARTITION BY auction, bidder
  ORDER BY dateTime, price
  MEASURES
    START_ROW.dateTime AS start_time,
    LAST(PRICE_DOWN.dateTime) AS bottom_time,
    LAST(PRICE_UP.dateTime) AS end_time
  ONE ROW PER MATCH
  AFTER MATCH SKIP TO LAST PRICE_UP
  PATTERN (START_ROW PRICE_DOWN+ PRICE_UP)
  DEFINE
    PRICE_DOWN AS
      (LAST(PRICE_DOWN.price, 1) IS NULL AND PRICE_DOWN.price < START_ROW.price)
      OR PRICE_DOWN.price < LAST(PRICE_DOWN.price, 1),
    PRICE_UP AS PRICE_UP.price > LAST(PRICE_DOWN.price)
);
