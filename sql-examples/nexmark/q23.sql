-- Nexmark query 23: bids of people who also sell, with their details and their auctions.
-- Run it after source.sql or source_parquet.sql.
CREATE TABLE nexmark_q23 (
  auction BIGINT,
  bidder BIGINT,
  price BIGINT,
  dateTime TIMESTAMP(3),
  name VARCHAR,
  city VARCHAR,
  state VARCHAR,
  own_auction BIGINT,
  itemName VARCHAR,
  category BIGINT
) WITH (
  'connector' = 'blackhole'
);

INSERT INTO nexmark_q23
SELECT
  B.auction, B.bidder, B.price, B.dateTime, P.name, P.city, P.state, A.id AS own_auction,
  A.itemName, A.category
FROM bid AS B
JOIN person AS P ON P.id = B.bidder
JOIN auction AS A ON A.seller = B.bidder;
