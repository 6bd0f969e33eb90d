-- Nexmark query 6: the average price of the last auctions of every seller, by the time of the winning
-- bid. Run it after source.sql or source_parquet.sql.
CREATE TABLE nexmark_q6 (
  seller BIGINT,
  avg_price DOUBLE
) WITH (
  'connector' = 'blackhole'
);

-- Bounded input would otherwise run in batch mode.
SET 'execution.runtime-mode' = 'streaming';

INSERT INTO nexmark_q6
SELECT
  seller,
  AVG(final) OVER (
    PARTITION BY seller ORDER BY dateTime ROWS BETWEEN 10 PRECEDING AND CURRENT ROW) AS avg_price
FROM (
  SELECT
    A.seller, B.price AS final, B.dateTime,
    ROW_NUMBER() OVER (PARTITION BY A.id ORDER BY B.price DESC, B.dateTime ASC) AS rownum
  FROM auction AS A, bid AS B
  WHERE A.id = B.auction AND B.dateTime BETWEEN A.dateTime AND A.expires
)
WHERE rownum <= 1;
