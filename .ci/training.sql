-- The workload from which `.ci/optimized` takes its profile. It uses each common operator and format on the data of a shop. It must not
-- use the queries or the data of a benchmark, whose figures would then be better than a user's.

SET 'execution.checkpointing.interval' = '1 s';

CREATE TEMPORARY TABLE numbers (n BIGINT, dice INT, words STRING) WITH (
  'connector' = 'datagen', 'rows-per-second' = '1000000000',
  'fields.n.kind' = 'sequence', 'fields.n.start' = '1', 'fields.n.end' = '2000000',
  'fields.dice.min' = '0', 'fields.dice.max' = '999999', 'fields.words.length' = '90', 'fields.words.var-len' = 'true'
);

CREATE TEMPORARY TABLE sales (
  id BIGINT, customer BIGINT, article BIGINT, quantity INT, amount DECIMAL(12, 2), weight DOUBLE, shop STRING, page STRING, note STRING,
  address ROW<city STRING, zip INT>, sold_at TIMESTAMP(3), WATERMARK FOR sold_at AS sold_at - INTERVAL '1' MINUTE
) WITH ('connector' = 'filesystem', 'path' = 'sales', 'format' = 'parquet');
CREATE TEMPORARY TABLE articles (id BIGINT, name STRING, brand INT, listed_at TIMESTAMP(3))
WITH ('connector' = 'filesystem', 'path' = 'articles', 'format' = 'parquet');
CREATE TEMPORARY TABLE lines (id BIGINT, customer BIGINT, amount DECIMAL(12, 2), shop STRING, note STRING, sold_at TIMESTAMP(3))
WITH ('connector' = 'filesystem', 'path' = 'json', 'format' = 'json');
CREATE TEMPORARY TABLE sheet WITH ('path' = 'csv', 'format' = 'csv') LIKE lines;
CREATE TEMPORARY TABLE nowhere (k BIGINT, v BIGINT, s STRING) WITH ('connector' = 'blackhole');

INSERT INTO sales
SELECT n, n / 40 + dice % 300, dice % 50000, CASE WHEN dice % 31 > 0 THEN dice % 9 + 1 END, dice * 0.01, dice / 7e3,
  'shop ' || CAST(dice % 23 AS STRING), 'https://shop.example/' || SUBSTRING(words FROM 1 FOR 6) || '/view?id=' || CAST(dice AS STRING), words,
  ROW('city ' || CAST(dice % 700 AS STRING), dice % 90000), TIMESTAMP '2026-01-01 00:00:00' + n * INTERVAL '1' MILLISECOND
FROM numbers;
INSERT INTO articles SELECT n, words, dice % 40, TIMESTAMP '2025-01-01 00:00:00' + dice * INTERVAL '1' SECOND FROM numbers WHERE n <= 50000;
INSERT INTO lines SELECT id, customer, amount, shop, note, sold_at FROM sales WHERE id % 2 = 0;
INSERT INTO sheet SELECT * FROM lines;

SET 'execution.runtime-mode' = 'streaming';

INSERT INTO nowhere SELECT id, customer + quantity, note FROM sheet JOIN (SELECT id, quantity FROM sales WHERE article % 7 = 3) USING (id);
INSERT INTO nowhere
SELECT HOUR(sold_at), CAST(amount * 1.19 AS BIGINT), COALESCE(REGEXP_EXTRACT(page, 'id=([0-9]+)', 1), SPLIT_INDEX(page, '/', 3))
  || DATE_FORMAT(sold_at, 'yyyy-MM-dd HH:mm') || UPPER(address.city)
FROM sales WHERE weight > 1 AND (note LIKE '%a%' OR shop IN ('shop 1', 'shop 2'));
INSERT INTO nowhere
SELECT customer, SUM(quantity) + COUNT(DISTINCT article) + COUNT(*) FILTER (WHERE amount > 500), MAX(shop) FROM sales GROUP BY customer;
INSERT INTO nowhere
SELECT COUNT(DISTINCT customer), CAST(AVG(amount) + MIN(weight) AS BIGINT), address.city FROM sales GROUP BY address.city, shop;
INSERT INTO nowhere SELECT bucket, MAX(total), NULL FROM (SELECT article % 100 AS bucket, SUM(id) AS total FROM sales GROUP BY article) GROUP BY bucket;
INSERT INTO nowhere
SELECT customer, SUM(id), MIN(shop) FROM TABLE(TUMBLE(TABLE sales, DESCRIPTOR(sold_at), INTERVAL '1' MINUTE))
GROUP BY customer, window_start, window_end;
INSERT INTO nowhere
SELECT address.zip, MAX(id) + COUNT(*), NULL FROM TABLE(HOP(TABLE sales, DESCRIPTOR(sold_at), INTERVAL '1' MINUTE, INTERVAL '3' MINUTE))
GROUP BY address.zip, window_start, window_end;
INSERT INTO nowhere
SELECT article, SUM(quantity), NULL FROM TABLE(SESSION(TABLE sales PARTITION BY article, DESCRIPTOR(sold_at), INTERVAL '1' MINUTE))
GROUP BY article, window_start, window_end;
INSERT INTO nowhere SELECT s.id, a.brand, a.name || s.page FROM sales AS s JOIN articles AS a ON s.article = a.id AND s.sold_at > a.listed_at;
INSERT INTO nowhere
SELECT a.brand, SUM(t.sold), MAX(a.name) FROM articles AS a LEFT JOIN (SELECT article, COUNT(*) AS sold FROM sales GROUP BY article) AS t
ON a.id = t.article GROUP BY a.brand;
INSERT INTO nowhere
SELECT a.id, b.id, b.note FROM sales AS a JOIN sales AS b ON a.article = b.article AND b.sold_at BETWEEN a.sold_at AND a.sold_at + INTERVAL '20' SECOND;
INSERT INTO nowhere
SELECT s.id, a.brand, a.name FROM (SELECT *, PROCTIME() AS seen FROM sales) AS s JOIN articles FOR SYSTEM_TIME AS OF s.seen AS a ON s.article = a.id;
INSERT INTO nowhere
SELECT article, id, note FROM (SELECT *, ROW_NUMBER() OVER (PARTITION BY article ORDER BY amount DESC) AS place FROM sales) WHERE place <= 5;
INSERT INTO nowhere
SELECT customer, id, page FROM (SELECT *, ROW_NUMBER() OVER (PARTITION BY customer, shop ORDER BY sold_at DESC) AS place FROM sales) WHERE place = 1;
INSERT INTO nowhere SELECT id, SUM(quantity) OVER (PARTITION BY customer ORDER BY sold_at ROWS 5 PRECEDING), shop FROM sales;

SET 'state.memory-budget' = '48 mb';
INSERT INTO nowhere SELECT id % 700000, SUM(quantity), MAX(note) FROM sales GROUP BY id % 700000;
INSERT INTO nowhere SELECT a.id, b.customer, b.note FROM lines AS a JOIN sales AS b ON a.id = b.id + 5000;
RESET 'state.memory-budget';

RESET 'execution.runtime-mode';

CREATE TABLE stock (id BIGINT PRIMARY KEY, article BIGINT, shop STRING, amount DECIMAL(12, 2));
CREATE TABLE brands (article BIGINT PRIMARY KEY, brand INT);
CREATE MATERIALIZED VIEW worth AS SELECT shop, brand, SUM(amount) AS total, MAX(id) AS last FROM stock JOIN brands USING (article) GROUP BY 1, 2;
INSERT INTO brands SELECT id, brand FROM articles;
INSERT INTO stock SELECT id, article, shop, amount FROM sales WHERE id <= 400000;
UPDATE stock SET amount = amount + 1 WHERE id % 5 = 0;
DELETE FROM stock WHERE id % 7 = 0;
FLUSH;
SELECT total FROM worth WHERE shop = 'shop 1' AND brand = 1;

SET 'execution.runtime-mode' = 'batch';

SELECT a.brand, COUNT(DISTINCT s.customer), SUM(s.amount) FROM articles AS a JOIN sales AS s ON s.article = a.id GROUP BY 1 ORDER BY 3 DESC LIMIT 3;
SELECT MAX(place) FROM (SELECT RANK() OVER (PARTITION BY shop ORDER BY note) AS place FROM sales);
