--> script sql-examples/changelog.sql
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
INSERT OVERWRITE movements
SELECT airport, COUNT(*)
FROM departed CROSS JOIN UNNEST(ARRAY[origin, destination]) AS ends (airport)
GROUP BY airport;
SELECT airport, flights
FROM movements
WHERE flights > 8 * (SELECT AVG(flights) FROM movements)
ORDER BY flights DESC, airport;
--> 0.1.0: 00486cb7f9afd234 0898e95d0345e77a 23692772f905b4fd 5a5950e4ce206a0f 7fcdcf6abf04b312 9de8cfb0b558b1fb e8e3956598dab4ba e9af4b0788a76f97
--> 0.2.0: 13436256ff994881 3b2d8ef19ee301cd 5a5950e4ce206a0f 82c5a11620591bf4 9de8cfb0b558b1fb a68008ef66e38582 ecc09b014d7b23c4 f5eb8515c4533826
--> 6becdf2b: 13436256ff994881 3b2d8ef19ee301cd 5a5950e4ce206a0f 82c5a11620591bf4 9de8cfb0b558b1fb a68008ef66e38582 ecc09b014d7b23c4 f5eb8515c4533826
--> a452bad0: 13436256ff994881 3b2d8ef19ee301cd 5a5950e4ce206a0f 82c5a11620591bf4 9de8cfb0b558b1fb a68008ef66e38582 ecc09b014d7b23c4 f5eb8515c4533826
--> script sql-examples/flights.sql
CREATE TABLE flights_csv (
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
CREATE TABLE airports (
  iata STRING,
  name STRING,
  city STRING,
  state STRING,
  latitude DOUBLE,
  longitude DOUBLE
) WITH (
  'connector' = 'filesystem',
  'path' = 'data/airports.csv',
  'format' = 'csv',
  'csv.null-literal' = 'NA'
);
CREATE TABLE flights (
  departed_at TIMESTAMP(3),
  origin STRING,
  destination STRING,
  delay_minutes INT,
  distance_miles INT,
  WATERMARK FOR departed_at AS departed_at - INTERVAL '1' MINUTE
) WITH (
  'connector' = 'filesystem',
  'path' = 'sdfs:///flights',
  'format' = 'parquet'
);
INSERT OVERWRITE flights
SELECT departed_at, origin, destination, delay_minutes, distance_miles
FROM flights_csv;
CREATE TABLE delays_by_airport (
  airport STRING,
  week_start TIMESTAMP(3),
  flights BIGINT,
  average_delay DOUBLE,
  worst_delay INT
) WITH (
  'connector' = 'filesystem',
  'path' = 'sdfs:///delays_by_airport',
  'format' = 'csv'
);
INSERT OVERWRITE delays_by_airport
SELECT
  origin,
  window_start,
  COUNT(*),
  ROUND(AVG(delay_minutes), 1),
  MAX(delay_minutes)
FROM TABLE(TUMBLE(TABLE flights, DESCRIPTOR(departed_at), INTERVAL '7' DAY))
GROUP BY origin, window_start, window_end;
CREATE VIEW departures AS
SELECT f.departed_at, f.delay_minutes, f.distance_miles, a.state
FROM flights AS f
JOIN airports FOR SYSTEM_TIME AS OF PROCTIME() AS a ON f.origin = a.iata
WHERE a.state IS NOT NULL;
CREATE TABLE delays_by_state (
  state STRING,
  week_start TIMESTAMP(3),
  flights BIGINT,
  average_delay DOUBLE,
  miles BIGINT
) WITH (
  'connector' = 'filesystem',
  'path' = 'sdfs:///delays_by_state',
  'format' = 'csv'
);
INSERT OVERWRITE delays_by_state
SELECT
  state,
  window_start,
  COUNT(*),
  ROUND(AVG(delay_minutes), 1),
  SUM(distance_miles)
FROM TABLE(TUMBLE(TABLE departures, DESCRIPTOR(departed_at), INTERVAL '7' DAY))
GROUP BY state, window_start, window_end;
SELECT airport, week_start, flights, average_delay, worst_delay
FROM delays_by_airport
WHERE flights >= 20
ORDER BY average_delay DESC, airport, week_start
LIMIT 10;
SELECT
  state,
  SUM(flights) AS flights,
  ROUND(SUM(average_delay * flights) / SUM(flights), 1) AS average_delay,
  SUM(miles) AS miles
FROM delays_by_state
GROUP BY state
HAVING SUM(flights) >= 100
ORDER BY average_delay DESC, state
LIMIT 10;
--> 0.1.0: 063a6bb04b351dbf 18080ddbda12b4e6 36d5c0ce42c3096d 4611d8e6d9b02948 46c9c18b3982ae69 501e2220b1dc6c91 6456f0538ea5052a 6b696dc280f1c378 6e47a5d0c433fafe 76dc6e66d220c1c1 a65b72f9cfe4563d c22a03251f4ea80c d1110299e61150c4 eadb6242378f260a
--> 0.2.0: 063a6bb04b351dbf 18080ddbda12b4e6 36d5c0ce42c3096d 37c9fd190897fdb6 46c9c18b3982ae69 6456f0538ea5052a 66f7c4101bb5075f 692ad204313f5796 6e47a5d0c433fafe 9da107e77758408c a37cbff41aa1ecf2 d1110299e61150c4 dcfbc84a3c226b06 fa3138ef8288a991
--> 6becdf2b: 063a6bb04b351dbf 18080ddbda12b4e6 36d5c0ce42c3096d 37c9fd190897fdb6 46c9c18b3982ae69 6456f0538ea5052a 66f7c4101bb5075f 692ad204313f5796 6e47a5d0c433fafe 9da107e77758408c a37cbff41aa1ecf2 d1110299e61150c4 dcfbc84a3c226b06 fa3138ef8288a991
--> a452bad0: 063a6bb04b351dbf 18080ddbda12b4e6 36d5c0ce42c3096d 37c9fd190897fdb6 46c9c18b3982ae69 6456f0538ea5052a 66f7c4101bb5075f 692ad204313f5796 6e47a5d0c433fafe 9da107e77758408c a37cbff41aa1ecf2 d1110299e61150c4 dcfbc84a3c226b06 fa3138ef8288a991
--> script sql-examples/follow.sql
CREATE TABLE IF NOT EXISTS arriving_flights (
  departed_at TIMESTAMP(3),
  origin STRING,
  destination STRING,
  delay_minutes INT,
  distance_miles INT,
  WATERMARK FOR departed_at AS departed_at - INTERVAL '1' MINUTE
) WITH (
  'connector' = 'filesystem',
  'path' = 'data/flights*.csv',
  'format' = 'csv',
  'source.monitor-interval' = '1 s'
);
SELECT window_start AS week, COUNT(*) AS flights, MAX(delay_minutes) AS worst_delay
FROM TABLE(TUMBLE(TABLE arriving_flights, DESCRIPTOR(departed_at), INTERVAL '7' DAY))
WHERE origin = 'ORD'
GROUP BY window_start, window_end
LIMIT 5;
--> 0.1.0: 1f11c99e0295e1f4 2f217f49444f84ce d016d9dcf7b5de1d e9300be52035e36d
--> 0.2.0: 0521f9016bd7aa93 2f217f49444f84ce 67908faef4c189fe 9e8a3f9f2ddd0624
--> 6becdf2b: 0521f9016bd7aa93 2f217f49444f84ce 67908faef4c189fe 9e8a3f9f2ddd0624
--> a452bad0: 0521f9016bd7aa93 2f217f49444f84ce 67908faef4c189fe 9e8a3f9f2ddd0624
--> script sql-examples/monitoring/brute_force.sql
SELECT window_start, address, COUNT(*) AS tries, COUNT(DISTINCT account) AS accounts
FROM (
  SELECT window_start, window_end,
         REGEXP_EXTRACT(message, ' from ([^ ]+) port', 1) AS address,
         REGEXP_EXTRACT(message, '([^ ]+) from ', 1) AS account
  FROM TABLE(TUMBLE(TABLE rainstorm.logs, DESCRIPTOR(ts), INTERVAL '10' MINUTE))
  WHERE fields['program'] = 'sshd' AND message LIKE 'Failed password %'
) AS failures
GROUP BY window_start, window_end, address
HAVING COUNT(*) >= 5;
--> 0.1.0: 53df4065b1e8eb0a 8b6d5e8c7c859b4a 9c1453c02f3d65d8
--> 0.2.0: 53df4065b1e8eb0a b1a045b02d6d4bbd fa34326d07e1c2d8
--> 6becdf2b: 53df4065b1e8eb0a b1a045b02d6d4bbd fa34326d07e1c2d8
--> a452bad0: 53df4065b1e8eb0a b1a045b02d6d4bbd fa34326d07e1c2d8
--> script sql-examples/monitoring/error_rate.sql
SELECT window_start, node, COUNT(*) AS lines,
       ROUND(100.0 * COUNT(*) FILTER (WHERE level = 'ERROR') / COUNT(*), 1) AS errors_percent
FROM TABLE(TUMBLE(TABLE rainstorm.logs, DESCRIPTOR(ts), INTERVAL '1' MINUTE))
GROUP BY window_start, window_end, node;
--> 0.1.0: 53df4065b1e8eb0a 730695f75bf4a23f 928503cea2cb0246
--> 0.2.0: 4657672e195202fa 4ca541d8a1afa74a 53df4065b1e8eb0a
--> 6becdf2b: 4657672e195202fa 4ca541d8a1afa74a 53df4065b1e8eb0a
--> a452bad0: 4657672e195202fa 4ca541d8a1afa74a 53df4065b1e8eb0a
--> script sql-examples/monitoring/lag_by_operator.sql
SELECT job_id, stage, operator,
       MAX(lag_ms) AS lag_ms, SUM(late_rows) AS late_rows, SUM(state_bytes) AS state_bytes
FROM rainstorm.operators
WHERE lag_ms IS NOT NULL
GROUP BY job_id, stage, ordinal, operator
ORDER BY job_id, stage, ordinal;
--> 0.1.0: 4c4bb78f7ff8cf3e bfcec5d6c7b0aab1 d6e78d2429a6add5
--> 0.2.0: 0322d77484be2cbe bfcec5d6c7b0aab1 e8ed3dc6a7445b7e
--> 6becdf2b: 0322d77484be2cbe bfcec5d6c7b0aab1 e8ed3dc6a7445b7e
--> a452bad0: 0322d77484be2cbe bfcec5d6c7b0aab1 e8ed3dc6a7445b7e
--> script sql-examples/monitoring/noisy_node.sql
WITH by_node AS (
  SELECT window_start, window_end, node, COUNT(*) AS lines
  FROM TABLE(TUMBLE(TABLE rainstorm.logs, DESCRIPTOR(ts), INTERVAL '1' MINUTE))
  GROUP BY window_start, window_end, node
), of_all AS (
  SELECT window_start, window_end, SUM(lines) AS lines, COUNT(*) AS nodes
  FROM by_node
  GROUP BY window_start, window_end
)
SELECT one.window_start, one.node, one.lines, of_all.lines - one.lines AS of_all_others
FROM by_node AS one
JOIN of_all ON one.window_start = of_all.window_start AND one.window_end = of_all.window_end
WHERE one.lines >= 100 AND one.lines * (of_all.nodes - 1) >= 10 * (of_all.lines - one.lines);
--> 0.1.0: 53df4065b1e8eb0a 7770dc30e6f103ab 823b47e2a67a72ad a070a595a491aa4d a24a6cbe92df4cca
--> 0.2.0: 44f2dab5c8e3aa34 53df4065b1e8eb0a 9583e4c98bdece56 d1b2db4c1f96637e f7d72187ea63ac54
--> 6becdf2b: 44f2dab5c8e3aa34 53df4065b1e8eb0a 9583e4c98bdece56 d1b2db4c1f96637e f7d72187ea63ac54
--> a452bad0: 44f2dab5c8e3aa34 53df4065b1e8eb0a 9583e4c98bdece56 d1b2db4c1f96637e f7d72187ea63ac54
--> script sql-examples/monitoring/slow_checkpoints.sql
SELECT ts, job_id,
       CAST(fields['epoch'] AS BIGINT) AS checkpoint,
       CAST(fields['elapsed_ms'] AS BIGINT) AS elapsed_ms,
       CAST(fields['bytes'] AS BIGINT) AS state_bytes
FROM rainstorm.logs
WHERE message = 'checkpoint committed' AND ts > NOW() - INTERVAL '1' HOUR
ORDER BY elapsed_ms DESC
LIMIT 10;
--> 0.1.0: 23ff7c969adb107a 53df4065b1e8eb0a 8ead1e21fefedd4e
--> 0.2.0: 53df4065b1e8eb0a 7311a9290b7f8c71 d8485cc1b5e7f306
--> 6becdf2b: 53df4065b1e8eb0a 7311a9290b7f8c71 d8485cc1b5e7f306
--> a452bad0: 53df4065b1e8eb0a 7311a9290b7f8c71 d8485cc1b5e7f306
--> script sql-examples/shop/fraud.sql
SET 'execution.runtime-mode' = 'streaming';
CREATE TEMPORARY TABLE payments (
  paid_at TIMESTAMP(3),
  card STRING,
  country STRING,
  amount DECIMAL(8, 2),
  WATERMARK FOR paid_at AS paid_at - INTERVAL '5' MINUTE
) WITH (
  'connector' = 'filesystem',
  'path' = '../data/shop/payments.csv',
  'format' = 'csv'
);
SELECT large.card, small.paid_at AS tried_at, large.country, large.amount
FROM payments AS small
JOIN payments AS large
  ON large.card = small.card
  AND large.country <> small.country
  AND large.paid_at BETWEEN small.paid_at AND small.paid_at + INTERVAL '10' MINUTE
WHERE small.amount < 1 AND large.amount > 500
ORDER BY tried_at;
--> 0.1.0: 7a91d95abd49abbd 9a25c045c96a9fd6 ccf0d614c17f7482
--> 0.2.0: 8633e19ee0bd1cd7 9372a64fb03934b7 ccf0d614c17f7482
--> 6becdf2b: 8633e19ee0bd1cd7 9372a64fb03934b7 ccf0d614c17f7482
--> a452bad0: 8633e19ee0bd1cd7 9372a64fb03934b7 ccf0d614c17f7482
--> script sql-examples/shop/orders_with_customers.sql
SET 'execution.runtime-mode' = 'streaming';
CREATE TEMPORARY TABLE orders (
  ordered_at TIMESTAMP(3),
  id INT,
  customer INT,
  product STRING,
  amount DECIMAL(8, 2)
) WITH (
  'connector' = 'filesystem',
  'path' = '../data/shop/orders.csv',
  'format' = 'csv'
);
CREATE TEMPORARY TABLE customers (
  id INT,
  name STRING,
  country STRING
) WITH (
  'connector' = 'filesystem',
  'path' = '../data/shop/customers.csv',
  'format' = 'csv'
);
SELECT name, country, COUNT(orders.id) AS orders, SUM(amount) AS spent
FROM customers FULL JOIN orders ON orders.customer = customers.id
GROUP BY name, country
ORDER BY name;
--> 0.1.0: 10346e7c00fc7920 12fbfbd8e84eea45 40028b5835389ee6 b07897a5bef8da72 df0920a718038c14
--> 0.2.0: 12fbfbd8e84eea45 632c1f765245ee2a a79182d615e79141 c9901e498d8d5dd2 df0920a718038c14
--> 6becdf2b: 12fbfbd8e84eea45 632c1f765245ee2a a79182d615e79141 c9901e498d8d5dd2 df0920a718038c14
--> a452bad0: 12fbfbd8e84eea45 632c1f765245ee2a a79182d615e79141 c9901e498d8d5dd2 df0920a718038c14
--> script sql-examples/shop/running_totals.sql
SET 'execution.runtime-mode' = 'streaming';
CREATE TEMPORARY TABLE orders (
  ordered_at TIMESTAMP(3),
  id INT,
  customer INT,
  product STRING,
  amount DECIMAL(8, 2),
  WATERMARK FOR ordered_at AS ordered_at - INTERVAL '5' MINUTE
) WITH (
  'connector' = 'filesystem',
  'path' = '../data/shop/orders.csv',
  'format' = 'csv'
);
SELECT ordered_at, customer, amount,
  SUM(amount) OVER of_customer AS so_far,
  COUNT(*) OVER half_hour AS recent_orders
FROM orders
WINDOW
  of_customer AS (PARTITION BY customer ORDER BY ordered_at),
  half_hour AS (ORDER BY ordered_at RANGE INTERVAL '30' MINUTE PRECEDING)
ORDER BY ordered_at;
--> 0.1.0: 066dd20765da3078 12fbfbd8e84eea45 439059448339ad1e cdb79fa7b698f171
--> 0.2.0: 09debd4c1a87401b 12fbfbd8e84eea45 5ebeec67f8dc8d17 f02d72bc6df897f1
--> 6becdf2b: 09debd4c1a87401b 12fbfbd8e84eea45 5ebeec67f8dc8d17 f02d72bc6df897f1
--> a452bad0: 09debd4c1a87401b 12fbfbd8e84eea45 5ebeec67f8dc8d17 f02d72bc6df897f1
--> script sql-examples/shop/sessions_of_clicks.sql
SET 'execution.runtime-mode' = 'streaming';
CREATE TEMPORARY TABLE clicks (
  clicked_at TIMESTAMP(3),
  visitor STRING,
  page STRING,
  WATERMARK FOR clicked_at AS clicked_at - INTERVAL '5' MINUTE
) WITH (
  'connector' = 'filesystem',
  'path' = '../data/shop/clicks.csv',
  'format' = 'csv'
);
SELECT visitor, window_start AS began_at, LISTAGG(page, ' > ' ORDER BY clicked_at) AS path
FROM TABLE(SESSION(TABLE clicks PARTITION BY visitor, DESCRIPTOR(clicked_at), INTERVAL '10' MINUTE))
GROUP BY visitor, window_start, window_end
ORDER BY began_at;
--> 0.1.0: 09a46136d22a2477 5cc6a6ce7bbf67cc d5a754ae33ed9b67 f72715539b550db9
--> 0.2.0: 13f0edd1e6d49267 5cc6a6ce7bbf67cc e2ba8b76d87c1c3f f7df92f4ec244664
--> 6becdf2b: 13f0edd1e6d49267 5cc6a6ce7bbf67cc e2ba8b76d87c1c3f f7df92f4ec244664
--> a452bad0: 13f0edd1e6d49267 5cc6a6ce7bbf67cc e2ba8b76d87c1c3f f7df92f4ec244664
--> script sql-examples/shop/top_products.sql
SET 'execution.runtime-mode' = 'streaming';
CREATE TEMPORARY TABLE orders (
  ordered_at TIMESTAMP(3),
  id INT,
  customer INT,
  product STRING,
  amount DECIMAL(8, 2),
  WATERMARK FOR ordered_at AS ordered_at - INTERVAL '5' MINUTE
) WITH (
  'connector' = 'filesystem',
  'path' = '../data/shop/orders.csv',
  'format' = 'csv'
);
SELECT window_start, product, revenue,
  ROW_NUMBER() OVER (PARTITION BY window_start, window_end ORDER BY revenue DESC) AS place
FROM (
  SELECT window_start, window_end, product, SUM(amount) AS revenue
  FROM TABLE(TUMBLE(TABLE orders, DESCRIPTOR(ordered_at), INTERVAL '1' HOUR))
  GROUP BY window_start, window_end, product
)
QUALIFY place <= 2
ORDER BY window_start, place;
--> 0.1.0: 122a3ae5c6d8943b 12fbfbd8e84eea45 c5988f44f1f1838b ceb85d49a64a2889
--> 0.2.0: 12fbfbd8e84eea45 23e5ccdb53f23b59 7758617e81e1486f 86750061f9792a24
--> 6becdf2b: 12fbfbd8e84eea45 23e5ccdb53f23b59 7758617e81e1486f 86750061f9792a24
--> a452bad0: 12fbfbd8e84eea45 23e5ccdb53f23b59 7758617e81e1486f 86750061f9792a24
--> script sql-examples/nexmark/source.sql
CREATE TABLE nexmark (
  event_type INT,
  person ROW<
    id BIGINT,
    name VARCHAR,
    emailAddress VARCHAR,
    creditCard VARCHAR,
    city VARCHAR,
    state VARCHAR,
    dateTime TIMESTAMP(3),
    extra VARCHAR>,
  auction ROW<
    id BIGINT,
    itemName VARCHAR,
    description VARCHAR,
    initialBid BIGINT,
    reserve BIGINT,
    dateTime TIMESTAMP(3),
    expires TIMESTAMP(3),
    seller BIGINT,
    category BIGINT,
    extra VARCHAR>,
  bid ROW<
    auction BIGINT,
    bidder BIGINT,
    price BIGINT,
    channel VARCHAR,
    url VARCHAR,
    dateTime TIMESTAMP(3),
    extra VARCHAR>,
  dateTime AS
    CASE
      WHEN event_type = 0 THEN person.dateTime
      WHEN event_type = 1 THEN auction.dateTime
      ELSE bid.dateTime
    END,
  WATERMARK FOR dateTime AS dateTime - INTERVAL '4' SECOND
) WITH (
  'connector' = 'nexmark',
  'events' = '1000'
);
CREATE VIEW person AS
SELECT
  person.id AS id,
  person.name AS name,
  person.emailAddress AS emailAddress,
  person.creditCard AS creditCard,
  person.city AS city,
  person.state AS state,
  dateTime,
  person.extra AS extra
FROM nexmark
WHERE event_type = 0;
CREATE VIEW auction AS
SELECT
  auction.id AS id,
  auction.itemName AS itemName,
  auction.description AS description,
  auction.initialBid AS initialBid,
  auction.reserve AS reserve,
  dateTime,
  auction.expires AS expires,
  auction.seller AS seller,
  auction.category AS category,
  auction.extra AS extra
FROM nexmark
WHERE event_type = 1;
CREATE VIEW bid AS
SELECT
  bid.auction AS auction,
  bid.bidder AS bidder,
  bid.price AS price,
  bid.channel AS channel,
  bid.url AS url,
  dateTime,
  bid.extra AS extra
FROM nexmark
WHERE event_type = 2;
--> 0.1.0:
CREATE TABLE nexmark_q0 (
  auction BIGINT,
  bidder BIGINT,
  price BIGINT,
  dateTime TIMESTAMP(3),
  extra VARCHAR
) WITH (
  'connector' = 'blackhole'
);
INSERT INTO nexmark_q0
SELECT auction, bidder, price, dateTime, extra
FROM bid;
--> 0.1.0: aa9a43026a810327 bacca82c14184b84
--> 0.2.0: a2ffbe94a5b111b9 ddba81cbdc15b6f6
--> 6becdf2b: a2ffbe94a5b111b9 ddba81cbdc15b6f6
--> a452bad0: a2ffbe94a5b111b9 ddba81cbdc15b6f6
CREATE TABLE nexmark_q1 (
  auction BIGINT,
  bidder BIGINT,
  price DECIMAL(23, 3),
  dateTime TIMESTAMP(3),
  extra VARCHAR
) WITH (
  'connector' = 'blackhole'
);
INSERT INTO nexmark_q1
SELECT auction, bidder, 0.908 * price AS price, dateTime, extra
FROM bid;
--> 0.1.0: 098dfea2095b6729 bacca82c14184b84
--> 0.2.0: 3149a88145324a32 ddba81cbdc15b6f6
--> 6becdf2b: 3149a88145324a32 ddba81cbdc15b6f6
--> a452bad0: 3149a88145324a32 ddba81cbdc15b6f6
CREATE TABLE nexmark_q2 (
  auction BIGINT,
  price BIGINT
) WITH (
  'connector' = 'blackhole'
);
INSERT INTO nexmark_q2
SELECT auction, price
FROM bid
WHERE MOD(auction, 123) = 0;
--> 0.1.0: 6b384366a6620eb9 bacca82c14184b84
--> 0.2.0: 4ccdf6fb2d808ad9 ddba81cbdc15b6f6
--> 6becdf2b: 4ccdf6fb2d808ad9 ddba81cbdc15b6f6
--> a452bad0: 4ccdf6fb2d808ad9 ddba81cbdc15b6f6
CREATE TABLE nexmark_q3 (
  name VARCHAR,
  city VARCHAR,
  state VARCHAR,
  id BIGINT
) WITH (
  'connector' = 'blackhole'
);
INSERT INTO nexmark_q3
SELECT P.name, P.city, P.state, A.id
FROM auction AS A
INNER JOIN person AS P ON A.seller = P.id
WHERE A.category = 10 AND (P.state = 'OR' OR P.state = 'ID' OR P.state = 'CA');
--> 0.1.0: 64f76b47aa9c8113 69c4d7a834666aca 70a2bd425a00e03e ce526efa79c986fa
--> 0.2.0: 2c69d018273a0ac5 634b67bd07ae9c20 877a1d4cad116230 b4bd22de94c2d096
--> 6becdf2b: 2c69d018273a0ac5 634b67bd07ae9c20 877a1d4cad116230 b4bd22de94c2d096
--> a452bad0: 2c69d018273a0ac5 634b67bd07ae9c20 877a1d4cad116230 b4bd22de94c2d096
CREATE TABLE nexmark_q4 (
  category BIGINT,
  final DOUBLE,
  PRIMARY KEY (category) NOT ENFORCED
) WITH (
  'connector' = 'blackhole'
);
INSERT INTO nexmark_q4
SELECT Q.category, AVG(Q.final) AS final
FROM (
  SELECT MAX(B.price) AS final, A.category
  FROM auction AS A, bid AS B
  WHERE A.id = B.auction AND B.dateTime BETWEEN A.dateTime AND A.expires
  GROUP BY A.id, A.category
) AS Q
GROUP BY Q.category;
--> 0.1.0: 120c7c3162515612 bacca82c14184b84 c53e6ce78db424b1 c7b6b6ccfe4dad0b ce526efa79c986fa e650485be1016556
--> 0.2.0: 12fbc96625b76ca3 3a65279602d617d8 a0759af1ceeb610b b4bd22de94c2d096 d2ca9ede177e062a ddba81cbdc15b6f6
--> 6becdf2b: 12fbc96625b76ca3 3a65279602d617d8 a0759af1ceeb610b b4bd22de94c2d096 d2ca9ede177e062a ddba81cbdc15b6f6
--> a452bad0: 12fbc96625b76ca3 3a65279602d617d8 a0759af1ceeb610b b4bd22de94c2d096 d2ca9ede177e062a ddba81cbdc15b6f6
CREATE TABLE nexmark_q5 (
  auction BIGINT,
  num BIGINT
) WITH (
  'connector' = 'blackhole'
);
INSERT INTO nexmark_q5
SELECT AuctionBids.auction, AuctionBids.num
FROM (
  SELECT
    auction,
    COUNT(*) AS num,
    window_start AS starttime,
    window_end AS endtime
  FROM TABLE(HOP(TABLE bid, DESCRIPTOR(dateTime), INTERVAL '2' SECOND, INTERVAL '10' SECOND))
  GROUP BY auction, window_start, window_end
) AS AuctionBids
JOIN (
  SELECT
    MAX(CountBids.num) AS maxn,
    CountBids.starttime,
    CountBids.endtime
  FROM (
    SELECT
      COUNT(*) AS num,
      window_start AS starttime,
      window_end AS endtime
    FROM TABLE(HOP(TABLE bid, DESCRIPTOR(dateTime), INTERVAL '2' SECOND, INTERVAL '10' SECOND))
    GROUP BY auction, window_start, window_end
  ) AS CountBids
  GROUP BY CountBids.starttime, CountBids.endtime
) AS MaxBids
ON AuctionBids.starttime = MaxBids.starttime
  AND AuctionBids.endtime = MaxBids.endtime
  AND AuctionBids.num >= MaxBids.maxn;
--> 0.1.0: 3640aa5a2bfbd61b 3c0d4f947f74de0a 63f7a15f38129126 6ced66616192cff7 bacca82c14184b84
--> 0.2.0: 71658b4d638681df 81e9271aefa4def5 b64a49c98daf52cc ba4237e98819e721 ddba81cbdc15b6f6
--> 6becdf2b: 71658b4d638681df 81e9271aefa4def5 b64a49c98daf52cc ba4237e98819e721 ddba81cbdc15b6f6
--> a452bad0: 71658b4d638681df 81e9271aefa4def5 b64a49c98daf52cc ba4237e98819e721 ddba81cbdc15b6f6
CREATE TABLE nexmark_q6 (
  seller BIGINT,
  avg_price DOUBLE
) WITH (
  'connector' = 'blackhole'
);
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
--> 0.1.0: 390ccd6088bd66fa 7c22305effbe6294 bacca82c14184b84 c7b6b6ccfe4dad0b ce526efa79c986fa d48b137a4c6669c8
--> 0.2.0: 36feeccfae8ade5e 478beea29cb04349 ad07f6ae99b82c6f b4bd22de94c2d096 d2ca9ede177e062a ddba81cbdc15b6f6
--> 6becdf2b: 36feeccfae8ade5e 478beea29cb04349 ad07f6ae99b82c6f b4bd22de94c2d096 d2ca9ede177e062a ddba81cbdc15b6f6
--> a452bad0: 36feeccfae8ade5e 478beea29cb04349 ad07f6ae99b82c6f b4bd22de94c2d096 d2ca9ede177e062a ddba81cbdc15b6f6
CREATE TABLE nexmark_q7 (
  auction BIGINT,
  bidder BIGINT,
  price BIGINT,
  dateTime TIMESTAMP(3),
  extra VARCHAR
) WITH (
  'connector' = 'blackhole'
);
INSERT INTO nexmark_q7
SELECT B.auction, B.bidder, B.price, B.dateTime, B.extra
FROM bid AS B
JOIN (
  SELECT MAX(price) AS maxprice, window_end AS dateTime
  FROM TABLE(TUMBLE(TABLE bid, DESCRIPTOR(dateTime), INTERVAL '10' SECOND))
  GROUP BY window_start, window_end
) AS B1
ON B.price = B1.maxprice
WHERE B.dateTime BETWEEN B1.dateTime - INTERVAL '10' SECOND AND B1.dateTime;
--> 0.1.0: 052e8cffc281498c bacca82c14184b84 ce215a579f53a80a e2cc47840b8913dc
--> 0.2.0: 3fa1a2f3900ba69c 4d4c02e5b54155d3 ddba81cbdc15b6f6 e2340e2d8c24a6d9
--> 6becdf2b: 3fa1a2f3900ba69c 4d4c02e5b54155d3 ddba81cbdc15b6f6 e2340e2d8c24a6d9
--> a452bad0: 3fa1a2f3900ba69c 4d4c02e5b54155d3 ddba81cbdc15b6f6 e2340e2d8c24a6d9
CREATE TABLE nexmark_q8 (
  id BIGINT,
  name VARCHAR,
  stime TIMESTAMP(3)
) WITH (
  'connector' = 'blackhole'
);
INSERT INTO nexmark_q8
SELECT P.id, P.name, P.starttime
FROM (
  SELECT id, name, window_start AS starttime, window_end AS endtime
  FROM TABLE(TUMBLE(TABLE person, DESCRIPTOR(dateTime), INTERVAL '10' SECOND))
  GROUP BY id, name, window_start, window_end
) AS P
JOIN (
  SELECT seller, window_start AS starttime, window_end AS endtime
  FROM TABLE(TUMBLE(TABLE auction, DESCRIPTOR(dateTime), INTERVAL '10' SECOND))
  GROUP BY seller, window_start, window_end
) AS A
ON P.id = A.seller AND P.starttime = A.starttime AND P.endtime = A.endtime;
--> 0.1.0: 14084292a36190d0 64f76b47aa9c8113 78fe12f9277b83f5 ce526efa79c986fa f3eb8bc8aae19b7a f59c25efd20eb74b
--> 0.2.0: 2ad62f870eece171 5b911e12dc959bf1 877a1d4cad116230 b4bd22de94c2d096 b5e62c00affb0393 e983da84892ebc56
--> 6becdf2b: 2ad62f870eece171 5b911e12dc959bf1 877a1d4cad116230 b4bd22de94c2d096 b5e62c00affb0393 e983da84892ebc56
--> a452bad0: 2ad62f870eece171 5b911e12dc959bf1 877a1d4cad116230 b4bd22de94c2d096 b5e62c00affb0393 e983da84892ebc56
CREATE TABLE nexmark_q9 (
  id BIGINT,
  itemName VARCHAR,
  description VARCHAR,
  initialBid BIGINT,
  reserve BIGINT,
  dateTime TIMESTAMP(3),
  expires TIMESTAMP(3),
  seller BIGINT,
  category BIGINT,
  extra VARCHAR,
  auction BIGINT,
  bidder BIGINT,
  price BIGINT,
  bid_dateTime TIMESTAMP(3),
  bid_extra VARCHAR,
  PRIMARY KEY (id) NOT ENFORCED
) WITH (
  'connector' = 'blackhole'
);
INSERT INTO nexmark_q9
SELECT
  id, itemName, description, initialBid, reserve, dateTime, expires, seller, category, extra,
  auction, bidder, price, bid_dateTime, bid_extra
FROM (
  SELECT
    A.*, B.auction, B.bidder, B.price, B.dateTime AS bid_dateTime, B.extra AS bid_extra,
    ROW_NUMBER() OVER (PARTITION BY A.id ORDER BY B.price DESC, B.dateTime ASC) AS rownum
  FROM auction AS A, bid AS B
  WHERE A.id = B.auction AND B.dateTime BETWEEN A.dateTime AND A.expires
)
WHERE rownum <= 1;
--> 0.1.0: 7c22305effbe6294 bacca82c14184b84 c7b6b6ccfe4dad0b ce526efa79c986fa d2a6c47d81b2ef70
--> 0.2.0: a21c81e31155f736 b4bd22de94c2d096 c1a1c5018d9d3b1f d2ca9ede177e062a ddba81cbdc15b6f6
--> 6becdf2b: a21c81e31155f736 b4bd22de94c2d096 c1a1c5018d9d3b1f d2ca9ede177e062a ddba81cbdc15b6f6
--> a452bad0: a21c81e31155f736 b4bd22de94c2d096 c1a1c5018d9d3b1f d2ca9ede177e062a ddba81cbdc15b6f6
CREATE TABLE nexmark_q10 (
  auction BIGINT,
  bidder BIGINT,
  price BIGINT,
  dateTime TIMESTAMP(3),
  extra VARCHAR,
  dt VARCHAR,
  hm VARCHAR
) PARTITIONED BY (dt, hm) WITH (
  'connector' = 'filesystem',
  'path' = 'sdfs:///output',
  'format' = 'csv'
);
INSERT INTO nexmark_q10
SELECT
  auction,
  bidder,
  price,
  dateTime,
  extra,
  DATE_FORMAT(dateTime, 'yyyy-MM-dd'),
  DATE_FORMAT(dateTime, 'HH:mm')
FROM bid;
--> 0.1.0: 7d3b4208b944d997 bacca82c14184b84
--> 0.2.0: ddba81cbdc15b6f6 ee5f42ef398b1865
--> 6becdf2b: ddba81cbdc15b6f6 ee5f42ef398b1865
--> a452bad0: ddba81cbdc15b6f6 ee5f42ef398b1865
CREATE TABLE nexmark_q11 (
  bidder BIGINT,
  bid_count BIGINT,
  starttime TIMESTAMP(3),
  endtime TIMESTAMP(3)
) WITH (
  'connector' = 'blackhole'
);
INSERT INTO nexmark_q11
SELECT
  bidder,
  COUNT(*) AS bid_count,
  SESSION_START(dateTime, INTERVAL '10' SECOND) AS starttime,
  SESSION_END(dateTime, INTERVAL '10' SECOND) AS endtime
FROM bid
GROUP BY bidder, SESSION(dateTime, INTERVAL '10' SECOND);
--> 0.1.0: 967673f61f000707 9e7928bc2efa6d47 acf35bf272e17915 bacca82c14184b84
--> 0.2.0: caa2e91e2961eae5 ddba81cbdc15b6f6 e506bd71d65e0a1f f3f751fa0e412104
--> 6becdf2b: caa2e91e2961eae5 ddba81cbdc15b6f6 e506bd71d65e0a1f f3f751fa0e412104
--> a452bad0: caa2e91e2961eae5 ddba81cbdc15b6f6 e506bd71d65e0a1f f3f751fa0e412104
CREATE TABLE nexmark_q12 (
  bidder BIGINT,
  bid_count BIGINT,
  starttime TIMESTAMP(3),
  endtime TIMESTAMP(3)
) WITH (
  'connector' = 'blackhole'
);
CREATE VIEW B AS
SELECT *, PROCTIME() AS p_time
FROM bid;
INSERT INTO nexmark_q12
SELECT bidder, COUNT(*) AS bid_count, window_start AS starttime, window_end AS endtime
FROM TABLE(TUMBLE(TABLE B, DESCRIPTOR(p_time), INTERVAL '10' SECOND))
GROUP BY bidder, window_start, window_end;
--> 0.1.0: 60d1642f2ad4c8c2 bacca82c14184b84 e0bfa4cf1eb22d87
--> 0.2.0: d5d5c5ed05f9eb7c dab5f48f50e63544 ddba81cbdc15b6f6
--> 6becdf2b: d5d5c5ed05f9eb7c dab5f48f50e63544 ddba81cbdc15b6f6
--> a452bad0: d5d5c5ed05f9eb7c dab5f48f50e63544 ddba81cbdc15b6f6
CREATE TABLE side_input (
  key BIGINT,
  `value` VARCHAR
) WITH (
  'connector' = 'filesystem',
  'path' = 'sdfs:///side',
  'format' = 'csv'
);
CREATE TABLE nexmark_q13 (
  auction BIGINT,
  bidder BIGINT,
  price BIGINT,
  dateTime TIMESTAMP(3),
  `value` VARCHAR
) WITH (
  'connector' = 'blackhole'
);
CREATE VIEW bid_proctime AS
SELECT *, PROCTIME() AS p_time
FROM bid;
INSERT INTO nexmark_q13
SELECT B.auction, B.bidder, B.price, B.dateTime, S.`value`
FROM bid_proctime AS B
JOIN side_input FOR SYSTEM_TIME AS OF B.p_time AS S
ON mod(B.auction, 10000) = S.key;
--> 0.1.0: 20d9c1f867cae4be 887fb21aadb68f8b bacca82c14184b84 cde3935381a674ed
--> 0.2.0: 20d9c1f867cae4be 4e5a3641b3d002f3 5f86ef344a1c2d27 ddba81cbdc15b6f6
--> 6becdf2b: 20d9c1f867cae4be 4e5a3641b3d002f3 5f86ef344a1c2d27 ddba81cbdc15b6f6
--> a452bad0: 20d9c1f867cae4be 4e5a3641b3d002f3 5f86ef344a1c2d27 ddba81cbdc15b6f6
CREATE FUNCTION count_char(text VARCHAR, character VARCHAR) RETURNS BIGINT
RETURN CHAR_LENGTH(text) - CHAR_LENGTH(REPLACE(text, character, ''));
CREATE TABLE nexmark_q14 (
  auction BIGINT,
  bidder BIGINT,
  price DECIMAL(23, 3),
  bidTimeType VARCHAR,
  dateTime TIMESTAMP(3),
  extra VARCHAR,
  c_counts BIGINT
) WITH (
  'connector' = 'blackhole'
);
INSERT INTO nexmark_q14
SELECT
  auction,
  bidder,
  0.908 * price AS price,
  CASE
    WHEN HOUR(dateTime) >= 8 AND HOUR(dateTime) <= 18 THEN 'dayTime'
    WHEN HOUR(dateTime) <= 6 OR HOUR(dateTime) >= 20 THEN 'nightTime'
    ELSE 'otherTime'
  END AS bidTimeType,
  dateTime,
  extra,
  count_char(extra, 'c') AS c_counts
FROM bid
WHERE 0.908 * price > 1000000 AND 0.908 * price < 50000000;
--> 0.1.0: bacca82c14184b84 f8eee09f3f25ebb5
--> 0.2.0: 5371ece98b2e6309 ddba81cbdc15b6f6
--> 6becdf2b: 5371ece98b2e6309 ddba81cbdc15b6f6
--> a452bad0: 5371ece98b2e6309 ddba81cbdc15b6f6
CREATE TABLE nexmark_q15 (
  `day` VARCHAR,
  total_bids BIGINT,
  rank1_bids BIGINT,
  rank2_bids BIGINT,
  rank3_bids BIGINT,
  total_bidders BIGINT,
  rank1_bidders BIGINT,
  rank2_bidders BIGINT,
  rank3_bidders BIGINT,
  total_auctions BIGINT,
  rank1_auctions BIGINT,
  rank2_auctions BIGINT,
  rank3_auctions BIGINT,
  PRIMARY KEY (`day`) NOT ENFORCED
) WITH (
  'connector' = 'blackhole'
);
INSERT INTO nexmark_q15
SELECT
  DATE_FORMAT(dateTime, 'yyyy-MM-dd') AS `day`,
  COUNT(*) AS total_bids,
  COUNT(*) FILTER (WHERE price < 10000) AS rank1_bids,
  COUNT(*) FILTER (WHERE price >= 10000 AND price < 1000000) AS rank2_bids,
  COUNT(*) FILTER (WHERE price >= 1000000) AS rank3_bids,
  COUNT(DISTINCT bidder) AS total_bidders,
  COUNT(DISTINCT bidder) FILTER (WHERE price < 10000) AS rank1_bidders,
  COUNT(DISTINCT bidder) FILTER (WHERE price >= 10000 AND price < 1000000) AS rank2_bidders,
  COUNT(DISTINCT bidder) FILTER (WHERE price >= 1000000) AS rank3_bidders,
  COUNT(DISTINCT auction) AS total_auctions,
  COUNT(DISTINCT auction) FILTER (WHERE price < 10000) AS rank1_auctions,
  COUNT(DISTINCT auction) FILTER (WHERE price >= 10000 AND price < 1000000) AS rank2_auctions,
  COUNT(DISTINCT auction) FILTER (WHERE price >= 1000000) AS rank3_auctions
FROM bid
GROUP BY DATE_FORMAT(dateTime, 'yyyy-MM-dd');
--> 0.1.0: 0fbba021ed5acda7 bacca82c14184b84 c8f471a4d35f6cf3
--> 0.2.0: 6e351fe400a59d5e 93175c1a1e6280e1 ddba81cbdc15b6f6
--> 6becdf2b: 0ea25fb382a385cf ddba81cbdc15b6f6 ff8f1d292d2a314b
--> a452bad0: 0ea25fb382a385cf ddba81cbdc15b6f6 ff8f1d292d2a314b
CREATE TABLE nexmark_q16 (
  channel VARCHAR,
  `day` VARCHAR,
  `minute` VARCHAR,
  total_bids BIGINT,
  rank1_bids BIGINT,
  rank2_bids BIGINT,
  rank3_bids BIGINT,
  total_bidders BIGINT,
  rank1_bidders BIGINT,
  rank2_bidders BIGINT,
  rank3_bidders BIGINT,
  total_auctions BIGINT,
  rank1_auctions BIGINT,
  rank2_auctions BIGINT,
  rank3_auctions BIGINT,
  PRIMARY KEY (channel, `day`) NOT ENFORCED
) WITH (
  'connector' = 'blackhole'
);
INSERT INTO nexmark_q16
SELECT
  channel,
  DATE_FORMAT(dateTime, 'yyyy-MM-dd') AS `day`,
  MAX(DATE_FORMAT(dateTime, 'HH:mm')) AS `minute`,
  COUNT(*) AS total_bids,
  COUNT(*) FILTER (WHERE price < 10000) AS rank1_bids,
  COUNT(*) FILTER (WHERE price >= 10000 AND price < 1000000) AS rank2_bids,
  COUNT(*) FILTER (WHERE price >= 1000000) AS rank3_bids,
  COUNT(DISTINCT bidder) AS total_bidders,
  COUNT(DISTINCT bidder) FILTER (WHERE price < 10000) AS rank1_bidders,
  COUNT(DISTINCT bidder) FILTER (WHERE price >= 10000 AND price < 1000000) AS rank2_bidders,
  COUNT(DISTINCT bidder) FILTER (WHERE price >= 1000000) AS rank3_bidders,
  COUNT(DISTINCT auction) AS total_auctions,
  COUNT(DISTINCT auction) FILTER (WHERE price < 10000) AS rank1_auctions,
  COUNT(DISTINCT auction) FILTER (WHERE price >= 10000 AND price < 1000000) AS rank2_auctions,
  COUNT(DISTINCT auction) FILTER (WHERE price >= 1000000) AS rank3_auctions
FROM bid
GROUP BY channel, DATE_FORMAT(dateTime, 'yyyy-MM-dd');
--> 0.1.0: 20bac3c06be191fb bacca82c14184b84 db082d3d638bea55
--> 0.2.0: 3cbfab96dc2b7928 75c168c4cf0e2942 ddba81cbdc15b6f6
--> 6becdf2b: 19fa943df9b3aa1e d76413b858d2167c ddba81cbdc15b6f6
--> a452bad0: 19fa943df9b3aa1e d76413b858d2167c ddba81cbdc15b6f6
CREATE TABLE nexmark_q17 (
  auction BIGINT,
  `day` VARCHAR,
  total_bids BIGINT,
  rank1_bids BIGINT,
  rank2_bids BIGINT,
  rank3_bids BIGINT,
  min_price BIGINT,
  max_price BIGINT,
  avg_price DOUBLE,
  sum_price BIGINT,
  PRIMARY KEY (auction, `day`) NOT ENFORCED
) WITH (
  'connector' = 'blackhole'
);
INSERT INTO nexmark_q17
SELECT
  auction,
  DATE_FORMAT(dateTime, 'yyyy-MM-dd') AS `day`,
  COUNT(*) AS total_bids,
  COUNT(*) FILTER (WHERE price < 10000) AS rank1_bids,
  COUNT(*) FILTER (WHERE price >= 10000 AND price < 1000000) AS rank2_bids,
  COUNT(*) FILTER (WHERE price >= 1000000) AS rank3_bids,
  MIN(price) AS min_price,
  MAX(price) AS max_price,
  AVG(price) AS avg_price,
  SUM(price) AS sum_price
FROM bid
GROUP BY auction, DATE_FORMAT(dateTime, 'yyyy-MM-dd');
--> 0.1.0: 6026bdcdad8330ef bacca82c14184b84 d79c0d3cad7bafbe
--> 0.2.0: 4691f1fb04606897 c52ad592b21342e2 ddba81cbdc15b6f6
--> 6becdf2b: 3fbf7e2077f01dc9 d6b94506307213c5 ddba81cbdc15b6f6
--> a452bad0: 3fbf7e2077f01dc9 d6b94506307213c5 ddba81cbdc15b6f6
CREATE TABLE nexmark_q18 (
  auction BIGINT,
  bidder BIGINT,
  price BIGINT,
  channel VARCHAR,
  url VARCHAR,
  dateTime TIMESTAMP(3),
  extra VARCHAR,
  PRIMARY KEY (bidder, auction) NOT ENFORCED
) WITH (
  'connector' = 'blackhole'
);
INSERT INTO nexmark_q18
SELECT auction, bidder, price, channel, url, dateTime, extra
FROM (
  SELECT
    *,
    ROW_NUMBER() OVER (PARTITION BY bidder, auction ORDER BY dateTime DESC) AS rank_number
  FROM bid
)
WHERE rank_number <= 1;
--> 0.1.0: 944c1356a5d60c11 9bf7a216f0a8369b bacca82c14184b84
--> 0.2.0: 68fee29424301445 ddba81cbdc15b6f6 ef7ff7c66f1844e2
--> 6becdf2b: 68fee29424301445 ddba81cbdc15b6f6 ef7ff7c66f1844e2
--> a452bad0: 68fee29424301445 ddba81cbdc15b6f6 ef7ff7c66f1844e2
CREATE TABLE nexmark_q19 (
  auction BIGINT,
  bidder BIGINT,
  price BIGINT,
  channel VARCHAR,
  url VARCHAR,
  dateTime TIMESTAMP(3),
  extra VARCHAR,
  rank_number BIGINT,
  PRIMARY KEY (auction, rank_number) NOT ENFORCED
) WITH (
  'connector' = 'blackhole'
);
INSERT INTO nexmark_q19
SELECT *
FROM (
  SELECT *, ROW_NUMBER() OVER (PARTITION BY auction ORDER BY price DESC) AS rank_number
  FROM bid
)
WHERE rank_number <= 10;
--> 0.1.0: 96f259a9856eca91 9957cddc8c49d533 bacca82c14184b84
--> 0.2.0: aaed4f4489d4ca80 d428adf8aa70d5b4 ddba81cbdc15b6f6
--> 6becdf2b: aaed4f4489d4ca80 d428adf8aa70d5b4 ddba81cbdc15b6f6
--> a452bad0: aaed4f4489d4ca80 d428adf8aa70d5b4 ddba81cbdc15b6f6
CREATE TABLE nexmark_q20 (
  auction BIGINT,
  bidder BIGINT,
  price BIGINT,
  channel VARCHAR,
  url VARCHAR,
  bid_dateTime TIMESTAMP(3),
  bid_extra VARCHAR,
  itemName VARCHAR,
  description VARCHAR,
  initialBid BIGINT,
  reserve BIGINT,
  auction_dateTime TIMESTAMP(3),
  expires TIMESTAMP(3),
  seller BIGINT,
  category BIGINT,
  auction_extra VARCHAR
) WITH (
  'connector' = 'blackhole'
);
INSERT INTO nexmark_q20
SELECT
  auction, bidder, price, channel, url, B.dateTime AS bid_dateTime, B.extra AS bid_extra,
  itemName, description, initialBid, reserve, A.dateTime AS auction_dateTime, expires, seller,
  category, A.extra AS auction_extra
FROM bid AS B
INNER JOIN auction AS A ON B.auction = A.id
WHERE A.category = 10;
--> 0.1.0: b3f2ed6d39a0b3a4 bacca82c14184b84 ce526efa79c986fa ceebeba6fb32e44f
--> 0.2.0: a798854ad9285213 b22437572875a2f6 b4bd22de94c2d096 ddba81cbdc15b6f6
--> 6becdf2b: a798854ad9285213 b22437572875a2f6 b4bd22de94c2d096 ddba81cbdc15b6f6
--> a452bad0: a798854ad9285213 b22437572875a2f6 b4bd22de94c2d096 ddba81cbdc15b6f6
CREATE TABLE nexmark_q21 (
  auction BIGINT,
  bidder BIGINT,
  price BIGINT,
  channel VARCHAR,
  channel_id VARCHAR
) WITH (
  'connector' = 'blackhole'
);
INSERT INTO nexmark_q21
SELECT auction, bidder, price, channel, channel_id
FROM (
  SELECT
    auction,
    bidder,
    price,
    channel,
    CASE
      WHEN LOWER(channel) = 'apple' THEN '0'
      WHEN LOWER(channel) = 'google' THEN '1'
      WHEN LOWER(channel) = 'facebook' THEN '2'
      WHEN LOWER(channel) = 'baidu' THEN '3'
      ELSE REGEXP_EXTRACT(url, '(&|^)channel_id=([^&]*)', 2)
    END AS channel_id
  FROM bid
) AS channels
WHERE channel_id IS NOT NULL;
--> 0.1.0: 4bf7d26b4c024dd8 bacca82c14184b84
--> 0.2.0: 60fc11a7cc5a7c72 ddba81cbdc15b6f6
--> 6becdf2b: 60fc11a7cc5a7c72 ddba81cbdc15b6f6
--> a452bad0: 60fc11a7cc5a7c72 ddba81cbdc15b6f6
CREATE TABLE nexmark_q22 (
  auction BIGINT,
  bidder BIGINT,
  price BIGINT,
  channel VARCHAR,
  dir1 VARCHAR,
  dir2 VARCHAR,
  dir3 VARCHAR
) WITH (
  'connector' = 'blackhole'
);
INSERT INTO nexmark_q22
SELECT
  auction,
  bidder,
  price,
  channel,
  SPLIT_INDEX(url, '/', 3) AS dir1,
  SPLIT_INDEX(url, '/', 4) AS dir2,
  SPLIT_INDEX(url, '/', 5) AS dir3
FROM bid;
--> 0.1.0: a0c06151369fa510 bacca82c14184b84
--> 0.2.0: 304833c24a6d0230 ddba81cbdc15b6f6
--> 6becdf2b: 304833c24a6d0230 ddba81cbdc15b6f6
--> a452bad0: 304833c24a6d0230 ddba81cbdc15b6f6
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
--> 0.1.0: 43418fe58e6cc707 64f76b47aa9c8113 bacca82c14184b84 c25c50da4fdec22b ce526efa79c986fa e363f807bfe67d0b
--> 0.2.0: 592f0ac20d576891 6d005fad53bf2c90 877a1d4cad116230 94d93dac7bab641e b4bd22de94c2d096 ddba81cbdc15b6f6
--> 6becdf2b: 592f0ac20d576891 6d005fad53bf2c90 877a1d4cad116230 94d93dac7bab641e b4bd22de94c2d096 ddba81cbdc15b6f6
--> a452bad0: 592f0ac20d576891 6d005fad53bf2c90 877a1d4cad116230 94d93dac7bab641e b4bd22de94c2d096 ddba81cbdc15b6f6
CREATE TABLE dump (
  event_type INT,
  person ROW<
    id BIGINT,
    name VARCHAR,
    emailAddress VARCHAR,
    creditCard VARCHAR,
    city VARCHAR,
    state VARCHAR,
    dateTime TIMESTAMP(3),
    extra VARCHAR>,
  auction ROW<
    id BIGINT,
    itemName VARCHAR,
    description VARCHAR,
    initialBid BIGINT,
    reserve BIGINT,
    dateTime TIMESTAMP(3),
    expires TIMESTAMP(3),
    seller BIGINT,
    category BIGINT,
    extra VARCHAR>,
  bid ROW<
    auction BIGINT,
    bidder BIGINT,
    price BIGINT,
    channel VARCHAR,
    url VARCHAR,
    dateTime TIMESTAMP(3),
    extra VARCHAR>
) WITH (
  'connector' = 'filesystem',
  'path' = 'sdfs:///output',
  'format' = 'parquet'
);
INSERT INTO dump
SELECT event_type, person, auction, bid
FROM nexmark;
--> 0.1.0: 4815e651f2024057 9fc9d2a792076dd1
--> 0.2.0: 4815e651f2024057 9fc9d2a792076dd1
--> 6becdf2b: 4815e651f2024057 9fc9d2a792076dd1
--> a452bad0: 4815e651f2024057 9fc9d2a792076dd1
--> script sql-examples/nexmark/source_parquet.sql
CREATE TABLE nexmark (
  event_type INT,
  person ROW<
    id BIGINT,
    name VARCHAR,
    emailAddress VARCHAR,
    creditCard VARCHAR,
    city VARCHAR,
    state VARCHAR,
    dateTime TIMESTAMP(3),
    extra VARCHAR>,
  auction ROW<
    id BIGINT,
    itemName VARCHAR,
    description VARCHAR,
    initialBid BIGINT,
    reserve BIGINT,
    dateTime TIMESTAMP(3),
    expires TIMESTAMP(3),
    seller BIGINT,
    category BIGINT,
    extra VARCHAR>,
  bid ROW<
    auction BIGINT,
    bidder BIGINT,
    price BIGINT,
    channel VARCHAR,
    url VARCHAR,
    dateTime TIMESTAMP(3),
    extra VARCHAR>,
  dateTime AS
    CASE
      WHEN event_type = 0 THEN person.dateTime
      WHEN event_type = 1 THEN auction.dateTime
      ELSE bid.dateTime
    END,
  WATERMARK FOR dateTime AS dateTime - INTERVAL '4' SECOND
) WITH (
  'connector' = 'filesystem',
  'path' = 'sdfs:///input',
  'format' = 'parquet'
);
CREATE VIEW person AS
SELECT
  person.id AS id,
  person.name AS name,
  person.emailAddress AS emailAddress,
  person.creditCard AS creditCard,
  person.city AS city,
  person.state AS state,
  dateTime,
  person.extra AS extra
FROM nexmark
WHERE event_type = 0;
CREATE VIEW auction AS
SELECT
  auction.id AS id,
  auction.itemName AS itemName,
  auction.description AS description,
  auction.initialBid AS initialBid,
  auction.reserve AS reserve,
  dateTime,
  auction.expires AS expires,
  auction.seller AS seller,
  auction.category AS category,
  auction.extra AS extra
FROM nexmark
WHERE event_type = 1;
CREATE VIEW bid AS
SELECT
  bid.auction AS auction,
  bid.bidder AS bidder,
  bid.price AS price,
  bid.channel AS channel,
  bid.url AS url,
  dateTime,
  bid.extra AS extra
FROM nexmark
WHERE event_type = 2;
--> 0.1.0:
CREATE TABLE nexmark_q0 (
  auction BIGINT,
  bidder BIGINT,
  price BIGINT,
  dateTime TIMESTAMP(3),
  extra VARCHAR
) WITH (
  'connector' = 'blackhole'
);
INSERT INTO nexmark_q0
SELECT auction, bidder, price, dateTime, extra
FROM bid;
--> 0.1.0: aa9a43026a810327 bacca82c14184b84
--> 0.2.0: a2ffbe94a5b111b9 ddba81cbdc15b6f6
--> 6becdf2b: a2ffbe94a5b111b9 ddba81cbdc15b6f6
--> a452bad0: a2ffbe94a5b111b9 ddba81cbdc15b6f6
CREATE TABLE nexmark_q1 (
  auction BIGINT,
  bidder BIGINT,
  price DECIMAL(23, 3),
  dateTime TIMESTAMP(3),
  extra VARCHAR
) WITH (
  'connector' = 'blackhole'
);
INSERT INTO nexmark_q1
SELECT auction, bidder, 0.908 * price AS price, dateTime, extra
FROM bid;
--> 0.1.0: 098dfea2095b6729 bacca82c14184b84
--> 0.2.0: 3149a88145324a32 ddba81cbdc15b6f6
--> 6becdf2b: 3149a88145324a32 ddba81cbdc15b6f6
--> a452bad0: 3149a88145324a32 ddba81cbdc15b6f6
CREATE TABLE nexmark_q2 (
  auction BIGINT,
  price BIGINT
) WITH (
  'connector' = 'blackhole'
);
INSERT INTO nexmark_q2
SELECT auction, price
FROM bid
WHERE MOD(auction, 123) = 0;
--> 0.1.0: 6b384366a6620eb9 bacca82c14184b84
--> 0.2.0: 4ccdf6fb2d808ad9 ddba81cbdc15b6f6
--> 6becdf2b: 4ccdf6fb2d808ad9 ddba81cbdc15b6f6
--> a452bad0: 4ccdf6fb2d808ad9 ddba81cbdc15b6f6
CREATE TABLE nexmark_q3 (
  name VARCHAR,
  city VARCHAR,
  state VARCHAR,
  id BIGINT
) WITH (
  'connector' = 'blackhole'
);
INSERT INTO nexmark_q3
SELECT P.name, P.city, P.state, A.id
FROM auction AS A
INNER JOIN person AS P ON A.seller = P.id
WHERE A.category = 10 AND (P.state = 'OR' OR P.state = 'ID' OR P.state = 'CA');
--> 0.1.0: 64f76b47aa9c8113 69c4d7a834666aca 70a2bd425a00e03e ce526efa79c986fa
--> 0.2.0: 2c69d018273a0ac5 634b67bd07ae9c20 877a1d4cad116230 b4bd22de94c2d096
--> 6becdf2b: 2c69d018273a0ac5 634b67bd07ae9c20 877a1d4cad116230 b4bd22de94c2d096
--> a452bad0: 2c69d018273a0ac5 634b67bd07ae9c20 877a1d4cad116230 b4bd22de94c2d096
CREATE TABLE nexmark_q4 (
  category BIGINT,
  final DOUBLE,
  PRIMARY KEY (category) NOT ENFORCED
) WITH (
  'connector' = 'blackhole'
);
INSERT INTO nexmark_q4
SELECT Q.category, AVG(Q.final) AS final
FROM (
  SELECT MAX(B.price) AS final, A.category
  FROM auction AS A, bid AS B
  WHERE A.id = B.auction AND B.dateTime BETWEEN A.dateTime AND A.expires
  GROUP BY A.id, A.category
) AS Q
GROUP BY Q.category;
--> 0.1.0: 120c7c3162515612 bacca82c14184b84 c53e6ce78db424b1 c7b6b6ccfe4dad0b ce526efa79c986fa e650485be1016556
--> 0.2.0: 12fbc96625b76ca3 3a65279602d617d8 a0759af1ceeb610b b4bd22de94c2d096 d2ca9ede177e062a ddba81cbdc15b6f6
--> 6becdf2b: 12fbc96625b76ca3 3a65279602d617d8 a0759af1ceeb610b b4bd22de94c2d096 d2ca9ede177e062a ddba81cbdc15b6f6
--> a452bad0: 12fbc96625b76ca3 3a65279602d617d8 a0759af1ceeb610b b4bd22de94c2d096 d2ca9ede177e062a ddba81cbdc15b6f6
CREATE TABLE nexmark_q5 (
  auction BIGINT,
  num BIGINT
) WITH (
  'connector' = 'blackhole'
);
INSERT INTO nexmark_q5
SELECT AuctionBids.auction, AuctionBids.num
FROM (
  SELECT
    auction,
    COUNT(*) AS num,
    window_start AS starttime,
    window_end AS endtime
  FROM TABLE(HOP(TABLE bid, DESCRIPTOR(dateTime), INTERVAL '2' SECOND, INTERVAL '10' SECOND))
  GROUP BY auction, window_start, window_end
) AS AuctionBids
JOIN (
  SELECT
    MAX(CountBids.num) AS maxn,
    CountBids.starttime,
    CountBids.endtime
  FROM (
    SELECT
      COUNT(*) AS num,
      window_start AS starttime,
      window_end AS endtime
    FROM TABLE(HOP(TABLE bid, DESCRIPTOR(dateTime), INTERVAL '2' SECOND, INTERVAL '10' SECOND))
    GROUP BY auction, window_start, window_end
  ) AS CountBids
  GROUP BY CountBids.starttime, CountBids.endtime
) AS MaxBids
ON AuctionBids.starttime = MaxBids.starttime
  AND AuctionBids.endtime = MaxBids.endtime
  AND AuctionBids.num >= MaxBids.maxn;
--> 0.1.0: 3640aa5a2bfbd61b 3c0d4f947f74de0a 63f7a15f38129126 6ced66616192cff7 bacca82c14184b84
--> 0.2.0: 71658b4d638681df 81e9271aefa4def5 b64a49c98daf52cc ba4237e98819e721 ddba81cbdc15b6f6
--> 6becdf2b: 71658b4d638681df 81e9271aefa4def5 b64a49c98daf52cc ba4237e98819e721 ddba81cbdc15b6f6
--> a452bad0: 71658b4d638681df 81e9271aefa4def5 b64a49c98daf52cc ba4237e98819e721 ddba81cbdc15b6f6
CREATE TABLE nexmark_q6 (
  seller BIGINT,
  avg_price DOUBLE
) WITH (
  'connector' = 'blackhole'
);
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
--> 0.1.0: 390ccd6088bd66fa 7c22305effbe6294 bacca82c14184b84 c7b6b6ccfe4dad0b ce526efa79c986fa d48b137a4c6669c8
--> 0.2.0: 36feeccfae8ade5e 478beea29cb04349 ad07f6ae99b82c6f b4bd22de94c2d096 d2ca9ede177e062a ddba81cbdc15b6f6
--> 6becdf2b: 36feeccfae8ade5e 478beea29cb04349 ad07f6ae99b82c6f b4bd22de94c2d096 d2ca9ede177e062a ddba81cbdc15b6f6
--> a452bad0: 36feeccfae8ade5e 478beea29cb04349 ad07f6ae99b82c6f b4bd22de94c2d096 d2ca9ede177e062a ddba81cbdc15b6f6
CREATE TABLE nexmark_q7 (
  auction BIGINT,
  bidder BIGINT,
  price BIGINT,
  dateTime TIMESTAMP(3),
  extra VARCHAR
) WITH (
  'connector' = 'blackhole'
);
INSERT INTO nexmark_q7
SELECT B.auction, B.bidder, B.price, B.dateTime, B.extra
FROM bid AS B
JOIN (
  SELECT MAX(price) AS maxprice, window_end AS dateTime
  FROM TABLE(TUMBLE(TABLE bid, DESCRIPTOR(dateTime), INTERVAL '10' SECOND))
  GROUP BY window_start, window_end
) AS B1
ON B.price = B1.maxprice
WHERE B.dateTime BETWEEN B1.dateTime - INTERVAL '10' SECOND AND B1.dateTime;
--> 0.1.0: 052e8cffc281498c bacca82c14184b84 ce215a579f53a80a e2cc47840b8913dc
--> 0.2.0: 3fa1a2f3900ba69c 4d4c02e5b54155d3 ddba81cbdc15b6f6 e2340e2d8c24a6d9
--> 6becdf2b: 3fa1a2f3900ba69c 4d4c02e5b54155d3 ddba81cbdc15b6f6 e2340e2d8c24a6d9
--> a452bad0: 3fa1a2f3900ba69c 4d4c02e5b54155d3 ddba81cbdc15b6f6 e2340e2d8c24a6d9
CREATE TABLE nexmark_q8 (
  id BIGINT,
  name VARCHAR,
  stime TIMESTAMP(3)
) WITH (
  'connector' = 'blackhole'
);
INSERT INTO nexmark_q8
SELECT P.id, P.name, P.starttime
FROM (
  SELECT id, name, window_start AS starttime, window_end AS endtime
  FROM TABLE(TUMBLE(TABLE person, DESCRIPTOR(dateTime), INTERVAL '10' SECOND))
  GROUP BY id, name, window_start, window_end
) AS P
JOIN (
  SELECT seller, window_start AS starttime, window_end AS endtime
  FROM TABLE(TUMBLE(TABLE auction, DESCRIPTOR(dateTime), INTERVAL '10' SECOND))
  GROUP BY seller, window_start, window_end
) AS A
ON P.id = A.seller AND P.starttime = A.starttime AND P.endtime = A.endtime;
--> 0.1.0: 14084292a36190d0 64f76b47aa9c8113 78fe12f9277b83f5 ce526efa79c986fa f3eb8bc8aae19b7a f59c25efd20eb74b
--> 0.2.0: 2ad62f870eece171 5b911e12dc959bf1 877a1d4cad116230 b4bd22de94c2d096 b5e62c00affb0393 e983da84892ebc56
--> 6becdf2b: 2ad62f870eece171 5b911e12dc959bf1 877a1d4cad116230 b4bd22de94c2d096 b5e62c00affb0393 e983da84892ebc56
--> a452bad0: 2ad62f870eece171 5b911e12dc959bf1 877a1d4cad116230 b4bd22de94c2d096 b5e62c00affb0393 e983da84892ebc56
CREATE TABLE nexmark_q9 (
  id BIGINT,
  itemName VARCHAR,
  description VARCHAR,
  initialBid BIGINT,
  reserve BIGINT,
  dateTime TIMESTAMP(3),
  expires TIMESTAMP(3),
  seller BIGINT,
  category BIGINT,
  extra VARCHAR,
  auction BIGINT,
  bidder BIGINT,
  price BIGINT,
  bid_dateTime TIMESTAMP(3),
  bid_extra VARCHAR,
  PRIMARY KEY (id) NOT ENFORCED
) WITH (
  'connector' = 'blackhole'
);
INSERT INTO nexmark_q9
SELECT
  id, itemName, description, initialBid, reserve, dateTime, expires, seller, category, extra,
  auction, bidder, price, bid_dateTime, bid_extra
FROM (
  SELECT
    A.*, B.auction, B.bidder, B.price, B.dateTime AS bid_dateTime, B.extra AS bid_extra,
    ROW_NUMBER() OVER (PARTITION BY A.id ORDER BY B.price DESC, B.dateTime ASC) AS rownum
  FROM auction AS A, bid AS B
  WHERE A.id = B.auction AND B.dateTime BETWEEN A.dateTime AND A.expires
)
WHERE rownum <= 1;
--> 0.1.0: 7c22305effbe6294 bacca82c14184b84 c7b6b6ccfe4dad0b ce526efa79c986fa d2a6c47d81b2ef70
--> 0.2.0: a21c81e31155f736 b4bd22de94c2d096 c1a1c5018d9d3b1f d2ca9ede177e062a ddba81cbdc15b6f6
--> 6becdf2b: a21c81e31155f736 b4bd22de94c2d096 c1a1c5018d9d3b1f d2ca9ede177e062a ddba81cbdc15b6f6
--> a452bad0: a21c81e31155f736 b4bd22de94c2d096 c1a1c5018d9d3b1f d2ca9ede177e062a ddba81cbdc15b6f6
CREATE TABLE nexmark_q10 (
  auction BIGINT,
  bidder BIGINT,
  price BIGINT,
  dateTime TIMESTAMP(3),
  extra VARCHAR,
  dt VARCHAR,
  hm VARCHAR
) PARTITIONED BY (dt, hm) WITH (
  'connector' = 'filesystem',
  'path' = 'sdfs:///output',
  'format' = 'csv'
);
INSERT INTO nexmark_q10
SELECT
  auction,
  bidder,
  price,
  dateTime,
  extra,
  DATE_FORMAT(dateTime, 'yyyy-MM-dd'),
  DATE_FORMAT(dateTime, 'HH:mm')
FROM bid;
--> 0.1.0: 7d3b4208b944d997 bacca82c14184b84
--> 0.2.0: ddba81cbdc15b6f6 ee5f42ef398b1865
--> 6becdf2b: ddba81cbdc15b6f6 ee5f42ef398b1865
--> a452bad0: ddba81cbdc15b6f6 ee5f42ef398b1865
CREATE TABLE nexmark_q11 (
  bidder BIGINT,
  bid_count BIGINT,
  starttime TIMESTAMP(3),
  endtime TIMESTAMP(3)
) WITH (
  'connector' = 'blackhole'
);
INSERT INTO nexmark_q11
SELECT
  bidder,
  COUNT(*) AS bid_count,
  SESSION_START(dateTime, INTERVAL '10' SECOND) AS starttime,
  SESSION_END(dateTime, INTERVAL '10' SECOND) AS endtime
FROM bid
GROUP BY bidder, SESSION(dateTime, INTERVAL '10' SECOND);
--> 0.1.0: 967673f61f000707 9e7928bc2efa6d47 acf35bf272e17915 bacca82c14184b84
--> 0.2.0: caa2e91e2961eae5 ddba81cbdc15b6f6 e506bd71d65e0a1f f3f751fa0e412104
--> 6becdf2b: caa2e91e2961eae5 ddba81cbdc15b6f6 e506bd71d65e0a1f f3f751fa0e412104
--> a452bad0: caa2e91e2961eae5 ddba81cbdc15b6f6 e506bd71d65e0a1f f3f751fa0e412104
CREATE TABLE nexmark_q12 (
  bidder BIGINT,
  bid_count BIGINT,
  starttime TIMESTAMP(3),
  endtime TIMESTAMP(3)
) WITH (
  'connector' = 'blackhole'
);
CREATE VIEW B AS
SELECT *, PROCTIME() AS p_time
FROM bid;
INSERT INTO nexmark_q12
SELECT bidder, COUNT(*) AS bid_count, window_start AS starttime, window_end AS endtime
FROM TABLE(TUMBLE(TABLE B, DESCRIPTOR(p_time), INTERVAL '10' SECOND))
GROUP BY bidder, window_start, window_end;
--> 0.1.0: 60d1642f2ad4c8c2 bacca82c14184b84 e0bfa4cf1eb22d87
--> 0.2.0: d5d5c5ed05f9eb7c dab5f48f50e63544 ddba81cbdc15b6f6
--> 6becdf2b: d5d5c5ed05f9eb7c dab5f48f50e63544 ddba81cbdc15b6f6
--> a452bad0: d5d5c5ed05f9eb7c dab5f48f50e63544 ddba81cbdc15b6f6
CREATE TABLE side_input (
  key BIGINT,
  `value` VARCHAR
) WITH (
  'connector' = 'filesystem',
  'path' = 'sdfs:///side',
  'format' = 'csv'
);
CREATE TABLE nexmark_q13 (
  auction BIGINT,
  bidder BIGINT,
  price BIGINT,
  dateTime TIMESTAMP(3),
  `value` VARCHAR
) WITH (
  'connector' = 'blackhole'
);
CREATE VIEW bid_proctime AS
SELECT *, PROCTIME() AS p_time
FROM bid;
INSERT INTO nexmark_q13
SELECT B.auction, B.bidder, B.price, B.dateTime, S.`value`
FROM bid_proctime AS B
JOIN side_input FOR SYSTEM_TIME AS OF B.p_time AS S
ON mod(B.auction, 10000) = S.key;
--> 0.1.0: 20d9c1f867cae4be 887fb21aadb68f8b bacca82c14184b84 cde3935381a674ed
--> 0.2.0: 20d9c1f867cae4be 4e5a3641b3d002f3 5f86ef344a1c2d27 ddba81cbdc15b6f6
--> 6becdf2b: 20d9c1f867cae4be 4e5a3641b3d002f3 5f86ef344a1c2d27 ddba81cbdc15b6f6
--> a452bad0: 20d9c1f867cae4be 4e5a3641b3d002f3 5f86ef344a1c2d27 ddba81cbdc15b6f6
CREATE FUNCTION count_char(text VARCHAR, character VARCHAR) RETURNS BIGINT
RETURN CHAR_LENGTH(text) - CHAR_LENGTH(REPLACE(text, character, ''));
CREATE TABLE nexmark_q14 (
  auction BIGINT,
  bidder BIGINT,
  price DECIMAL(23, 3),
  bidTimeType VARCHAR,
  dateTime TIMESTAMP(3),
  extra VARCHAR,
  c_counts BIGINT
) WITH (
  'connector' = 'blackhole'
);
INSERT INTO nexmark_q14
SELECT
  auction,
  bidder,
  0.908 * price AS price,
  CASE
    WHEN HOUR(dateTime) >= 8 AND HOUR(dateTime) <= 18 THEN 'dayTime'
    WHEN HOUR(dateTime) <= 6 OR HOUR(dateTime) >= 20 THEN 'nightTime'
    ELSE 'otherTime'
  END AS bidTimeType,
  dateTime,
  extra,
  count_char(extra, 'c') AS c_counts
FROM bid
WHERE 0.908 * price > 1000000 AND 0.908 * price < 50000000;
--> 0.1.0: bacca82c14184b84 f8eee09f3f25ebb5
--> 0.2.0: 5371ece98b2e6309 ddba81cbdc15b6f6
--> 6becdf2b: 5371ece98b2e6309 ddba81cbdc15b6f6
--> a452bad0: 5371ece98b2e6309 ddba81cbdc15b6f6
CREATE TABLE nexmark_q15 (
  `day` VARCHAR,
  total_bids BIGINT,
  rank1_bids BIGINT,
  rank2_bids BIGINT,
  rank3_bids BIGINT,
  total_bidders BIGINT,
  rank1_bidders BIGINT,
  rank2_bidders BIGINT,
  rank3_bidders BIGINT,
  total_auctions BIGINT,
  rank1_auctions BIGINT,
  rank2_auctions BIGINT,
  rank3_auctions BIGINT,
  PRIMARY KEY (`day`) NOT ENFORCED
) WITH (
  'connector' = 'blackhole'
);
INSERT INTO nexmark_q15
SELECT
  DATE_FORMAT(dateTime, 'yyyy-MM-dd') AS `day`,
  COUNT(*) AS total_bids,
  COUNT(*) FILTER (WHERE price < 10000) AS rank1_bids,
  COUNT(*) FILTER (WHERE price >= 10000 AND price < 1000000) AS rank2_bids,
  COUNT(*) FILTER (WHERE price >= 1000000) AS rank3_bids,
  COUNT(DISTINCT bidder) AS total_bidders,
  COUNT(DISTINCT bidder) FILTER (WHERE price < 10000) AS rank1_bidders,
  COUNT(DISTINCT bidder) FILTER (WHERE price >= 10000 AND price < 1000000) AS rank2_bidders,
  COUNT(DISTINCT bidder) FILTER (WHERE price >= 1000000) AS rank3_bidders,
  COUNT(DISTINCT auction) AS total_auctions,
  COUNT(DISTINCT auction) FILTER (WHERE price < 10000) AS rank1_auctions,
  COUNT(DISTINCT auction) FILTER (WHERE price >= 10000 AND price < 1000000) AS rank2_auctions,
  COUNT(DISTINCT auction) FILTER (WHERE price >= 1000000) AS rank3_auctions
FROM bid
GROUP BY DATE_FORMAT(dateTime, 'yyyy-MM-dd');
--> 0.1.0: 0fbba021ed5acda7 bacca82c14184b84 c8f471a4d35f6cf3
--> 0.2.0: 6e351fe400a59d5e 93175c1a1e6280e1 ddba81cbdc15b6f6
--> 6becdf2b: 0ea25fb382a385cf ddba81cbdc15b6f6 ff8f1d292d2a314b
--> a452bad0: 0ea25fb382a385cf ddba81cbdc15b6f6 ff8f1d292d2a314b
CREATE TABLE nexmark_q16 (
  channel VARCHAR,
  `day` VARCHAR,
  `minute` VARCHAR,
  total_bids BIGINT,
  rank1_bids BIGINT,
  rank2_bids BIGINT,
  rank3_bids BIGINT,
  total_bidders BIGINT,
  rank1_bidders BIGINT,
  rank2_bidders BIGINT,
  rank3_bidders BIGINT,
  total_auctions BIGINT,
  rank1_auctions BIGINT,
  rank2_auctions BIGINT,
  rank3_auctions BIGINT,
  PRIMARY KEY (channel, `day`) NOT ENFORCED
) WITH (
  'connector' = 'blackhole'
);
INSERT INTO nexmark_q16
SELECT
  channel,
  DATE_FORMAT(dateTime, 'yyyy-MM-dd') AS `day`,
  MAX(DATE_FORMAT(dateTime, 'HH:mm')) AS `minute`,
  COUNT(*) AS total_bids,
  COUNT(*) FILTER (WHERE price < 10000) AS rank1_bids,
  COUNT(*) FILTER (WHERE price >= 10000 AND price < 1000000) AS rank2_bids,
  COUNT(*) FILTER (WHERE price >= 1000000) AS rank3_bids,
  COUNT(DISTINCT bidder) AS total_bidders,
  COUNT(DISTINCT bidder) FILTER (WHERE price < 10000) AS rank1_bidders,
  COUNT(DISTINCT bidder) FILTER (WHERE price >= 10000 AND price < 1000000) AS rank2_bidders,
  COUNT(DISTINCT bidder) FILTER (WHERE price >= 1000000) AS rank3_bidders,
  COUNT(DISTINCT auction) AS total_auctions,
  COUNT(DISTINCT auction) FILTER (WHERE price < 10000) AS rank1_auctions,
  COUNT(DISTINCT auction) FILTER (WHERE price >= 10000 AND price < 1000000) AS rank2_auctions,
  COUNT(DISTINCT auction) FILTER (WHERE price >= 1000000) AS rank3_auctions
FROM bid
GROUP BY channel, DATE_FORMAT(dateTime, 'yyyy-MM-dd');
--> 0.1.0: 20bac3c06be191fb bacca82c14184b84 db082d3d638bea55
--> 0.2.0: 3cbfab96dc2b7928 75c168c4cf0e2942 ddba81cbdc15b6f6
--> 6becdf2b: 19fa943df9b3aa1e d76413b858d2167c ddba81cbdc15b6f6
--> a452bad0: 19fa943df9b3aa1e d76413b858d2167c ddba81cbdc15b6f6
CREATE TABLE nexmark_q17 (
  auction BIGINT,
  `day` VARCHAR,
  total_bids BIGINT,
  rank1_bids BIGINT,
  rank2_bids BIGINT,
  rank3_bids BIGINT,
  min_price BIGINT,
  max_price BIGINT,
  avg_price DOUBLE,
  sum_price BIGINT,
  PRIMARY KEY (auction, `day`) NOT ENFORCED
) WITH (
  'connector' = 'blackhole'
);
INSERT INTO nexmark_q17
SELECT
  auction,
  DATE_FORMAT(dateTime, 'yyyy-MM-dd') AS `day`,
  COUNT(*) AS total_bids,
  COUNT(*) FILTER (WHERE price < 10000) AS rank1_bids,
  COUNT(*) FILTER (WHERE price >= 10000 AND price < 1000000) AS rank2_bids,
  COUNT(*) FILTER (WHERE price >= 1000000) AS rank3_bids,
  MIN(price) AS min_price,
  MAX(price) AS max_price,
  AVG(price) AS avg_price,
  SUM(price) AS sum_price
FROM bid
GROUP BY auction, DATE_FORMAT(dateTime, 'yyyy-MM-dd');
--> 0.1.0: 6026bdcdad8330ef bacca82c14184b84 d79c0d3cad7bafbe
--> 0.2.0: 4691f1fb04606897 c52ad592b21342e2 ddba81cbdc15b6f6
--> 6becdf2b: 3fbf7e2077f01dc9 d6b94506307213c5 ddba81cbdc15b6f6
--> a452bad0: 3fbf7e2077f01dc9 d6b94506307213c5 ddba81cbdc15b6f6
CREATE TABLE nexmark_q18 (
  auction BIGINT,
  bidder BIGINT,
  price BIGINT,
  channel VARCHAR,
  url VARCHAR,
  dateTime TIMESTAMP(3),
  extra VARCHAR,
  PRIMARY KEY (bidder, auction) NOT ENFORCED
) WITH (
  'connector' = 'blackhole'
);
INSERT INTO nexmark_q18
SELECT auction, bidder, price, channel, url, dateTime, extra
FROM (
  SELECT
    *,
    ROW_NUMBER() OVER (PARTITION BY bidder, auction ORDER BY dateTime DESC) AS rank_number
  FROM bid
)
WHERE rank_number <= 1;
--> 0.1.0: 944c1356a5d60c11 9bf7a216f0a8369b bacca82c14184b84
--> 0.2.0: 68fee29424301445 ddba81cbdc15b6f6 ef7ff7c66f1844e2
--> 6becdf2b: 68fee29424301445 ddba81cbdc15b6f6 ef7ff7c66f1844e2
--> a452bad0: 68fee29424301445 ddba81cbdc15b6f6 ef7ff7c66f1844e2
CREATE TABLE nexmark_q19 (
  auction BIGINT,
  bidder BIGINT,
  price BIGINT,
  channel VARCHAR,
  url VARCHAR,
  dateTime TIMESTAMP(3),
  extra VARCHAR,
  rank_number BIGINT,
  PRIMARY KEY (auction, rank_number) NOT ENFORCED
) WITH (
  'connector' = 'blackhole'
);
INSERT INTO nexmark_q19
SELECT *
FROM (
  SELECT *, ROW_NUMBER() OVER (PARTITION BY auction ORDER BY price DESC) AS rank_number
  FROM bid
)
WHERE rank_number <= 10;
--> 0.1.0: 96f259a9856eca91 9957cddc8c49d533 bacca82c14184b84
--> 0.2.0: aaed4f4489d4ca80 d428adf8aa70d5b4 ddba81cbdc15b6f6
--> 6becdf2b: aaed4f4489d4ca80 d428adf8aa70d5b4 ddba81cbdc15b6f6
--> a452bad0: aaed4f4489d4ca80 d428adf8aa70d5b4 ddba81cbdc15b6f6
CREATE TABLE nexmark_q20 (
  auction BIGINT,
  bidder BIGINT,
  price BIGINT,
  channel VARCHAR,
  url VARCHAR,
  bid_dateTime TIMESTAMP(3),
  bid_extra VARCHAR,
  itemName VARCHAR,
  description VARCHAR,
  initialBid BIGINT,
  reserve BIGINT,
  auction_dateTime TIMESTAMP(3),
  expires TIMESTAMP(3),
  seller BIGINT,
  category BIGINT,
  auction_extra VARCHAR
) WITH (
  'connector' = 'blackhole'
);
INSERT INTO nexmark_q20
SELECT
  auction, bidder, price, channel, url, B.dateTime AS bid_dateTime, B.extra AS bid_extra,
  itemName, description, initialBid, reserve, A.dateTime AS auction_dateTime, expires, seller,
  category, A.extra AS auction_extra
FROM bid AS B
INNER JOIN auction AS A ON B.auction = A.id
WHERE A.category = 10;
--> 0.1.0: b3f2ed6d39a0b3a4 bacca82c14184b84 ce526efa79c986fa ceebeba6fb32e44f
--> 0.2.0: a798854ad9285213 b22437572875a2f6 b4bd22de94c2d096 ddba81cbdc15b6f6
--> 6becdf2b: a798854ad9285213 b22437572875a2f6 b4bd22de94c2d096 ddba81cbdc15b6f6
--> a452bad0: a798854ad9285213 b22437572875a2f6 b4bd22de94c2d096 ddba81cbdc15b6f6
CREATE TABLE nexmark_q21 (
  auction BIGINT,
  bidder BIGINT,
  price BIGINT,
  channel VARCHAR,
  channel_id VARCHAR
) WITH (
  'connector' = 'blackhole'
);
INSERT INTO nexmark_q21
SELECT auction, bidder, price, channel, channel_id
FROM (
  SELECT
    auction,
    bidder,
    price,
    channel,
    CASE
      WHEN LOWER(channel) = 'apple' THEN '0'
      WHEN LOWER(channel) = 'google' THEN '1'
      WHEN LOWER(channel) = 'facebook' THEN '2'
      WHEN LOWER(channel) = 'baidu' THEN '3'
      ELSE REGEXP_EXTRACT(url, '(&|^)channel_id=([^&]*)', 2)
    END AS channel_id
  FROM bid
) AS channels
WHERE channel_id IS NOT NULL;
--> 0.1.0: 4bf7d26b4c024dd8 bacca82c14184b84
--> 0.2.0: 60fc11a7cc5a7c72 ddba81cbdc15b6f6
--> 6becdf2b: 60fc11a7cc5a7c72 ddba81cbdc15b6f6
--> a452bad0: 60fc11a7cc5a7c72 ddba81cbdc15b6f6
CREATE TABLE nexmark_q22 (
  auction BIGINT,
  bidder BIGINT,
  price BIGINT,
  channel VARCHAR,
  dir1 VARCHAR,
  dir2 VARCHAR,
  dir3 VARCHAR
) WITH (
  'connector' = 'blackhole'
);
INSERT INTO nexmark_q22
SELECT
  auction,
  bidder,
  price,
  channel,
  SPLIT_INDEX(url, '/', 3) AS dir1,
  SPLIT_INDEX(url, '/', 4) AS dir2,
  SPLIT_INDEX(url, '/', 5) AS dir3
FROM bid;
--> 0.1.0: a0c06151369fa510 bacca82c14184b84
--> 0.2.0: 304833c24a6d0230 ddba81cbdc15b6f6
--> 6becdf2b: 304833c24a6d0230 ddba81cbdc15b6f6
--> a452bad0: 304833c24a6d0230 ddba81cbdc15b6f6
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
--> 0.1.0: 43418fe58e6cc707 64f76b47aa9c8113 bacca82c14184b84 c25c50da4fdec22b ce526efa79c986fa e363f807bfe67d0b
--> 0.2.0: 592f0ac20d576891 6d005fad53bf2c90 877a1d4cad116230 94d93dac7bab641e b4bd22de94c2d096 ddba81cbdc15b6f6
--> 6becdf2b: 592f0ac20d576891 6d005fad53bf2c90 877a1d4cad116230 94d93dac7bab641e b4bd22de94c2d096 ddba81cbdc15b6f6
--> a452bad0: 592f0ac20d576891 6d005fad53bf2c90 877a1d4cad116230 94d93dac7bab641e b4bd22de94c2d096 ddba81cbdc15b6f6
--> script tests/sql/aggregates.slt
CREATE TABLE numbers (n BIGINT) WITH ('connector' = 'datagen', 'number-of-rows' = '1000', 'fields.n.kind' = 'sequence', 'fields.n.start' = '1', 'fields.n.end' = '1000')
--> 0.1.0:
SELECT n % 3, COUNT(*), SUM(n) FROM numbers GROUP BY n % 3
--> 0.1.0: 096608e833fcbebd 2cbc14203303b05f 7e34537cfa77f2ba
--> 0.2.0: 2cbc14203303b05f 4caa65c5179e4d52 831b13044bc0cead
--> 6becdf2b: 2cbc14203303b05f 4caa65c5179e4d52 831b13044bc0cead
--> a452bad0: 2cbc14203303b05f 4caa65c5179e4d52 831b13044bc0cead
SELECT COUNT(*), COUNT(DISTINCT n % 7), AVG(n), MIN(n), MAX(n) FROM numbers
--> 0.1.0: 2cbc14203303b05f d1cddf87174cf935 f75a47984144509a
--> 0.2.0: 2cbc14203303b05f 5678e5abbe85bf1f 8fc1f1d86e880419
--> 6becdf2b: 2cbc14203303b05f 5678e5abbe85bf1f 8fc1f1d86e880419
--> a452bad0: 2cbc14203303b05f 5678e5abbe85bf1f 8fc1f1d86e880419
SELECT DISTINCT n % 4 FROM numbers
--> 0.1.0: 2cbc14203303b05f 49c4e3e912ba27dd 9bc9f21e244722e7
--> 0.2.0: 2cbc14203303b05f 391aaa04d5a265ce f0090b24ac5b555f
--> 6becdf2b: 2cbc14203303b05f 391aaa04d5a265ce f0090b24ac5b555f
--> a452bad0: 2cbc14203303b05f 391aaa04d5a265ce f0090b24ac5b555f
SELECT c, COUNT(*) FROM (SELECT n % 6 AS k, COUNT(*) AS c FROM numbers GROUP BY n % 6) GROUP BY c
--> 0.1.0: 2cbc14203303b05f 77a370fa45cccfce 8fdb25186e757115 e584dc384101bba7
--> 0.2.0: 2299f99a4ca57beb 2cbc14203303b05f 3cec978ff546e5af 51bd77ba9675ff94
--> 6becdf2b: 2299f99a4ca57beb 2cbc14203303b05f 3cec978ff546e5af 51bd77ba9675ff94
--> a452bad0: 2299f99a4ca57beb 2cbc14203303b05f 3cec978ff546e5af 51bd77ba9675ff94
SELECT n % 2, COUNT(*) FILTER (WHERE n > 500), MAX(n) FILTER (WHERE n < 100) FROM numbers GROUP BY n % 2
--> 0.1.0: 2cbc14203303b05f a577e520e42dbde5 c5b864c366f81bf4
--> 0.2.0: 2cbc14203303b05f 74cfe7571a7d1550 88c7d0a96f5ace9c
--> 6becdf2b: 2cbc14203303b05f 74cfe7571a7d1550 88c7d0a96f5ace9c
--> a452bad0: 2cbc14203303b05f 74cfe7571a7d1550 88c7d0a96f5ace9c
SELECT n % 10 AS k, COUNT(*) AS c FROM numbers GROUP BY n % 10 HAVING COUNT(*) > 99 ORDER BY k DESC LIMIT 3
--> 0.1.0: 014a8cff91071a4a 2cbc14203303b05f 8c546c0d7bf42d8e
--> 0.2.0: 2cbc14203303b05f 512e4434da72365d bc4e1498793a2e32
--> 6becdf2b: 2cbc14203303b05f 512e4434da72365d bc4e1498793a2e32
--> a452bad0: 2cbc14203303b05f 512e4434da72365d bc4e1498793a2e32
SELECT COUNT(*), SUM(n) FROM numbers WHERE n < 0
--> 0.1.0: 2cbc14203303b05f 69611302aa6e34b0 b89be785a334a325
--> 0.2.0: 2cbc14203303b05f 6c0f8cf42f254a5b cadfe49c5579933a
--> 6becdf2b: 2cbc14203303b05f 6c0f8cf42f254a5b cadfe49c5579933a
--> a452bad0: 2cbc14203303b05f 6c0f8cf42f254a5b cadfe49c5579933a
CREATE TABLE counted (k BIGINT, c BIGINT) WITH ('connector' = 'filesystem', 'path' = 'sdfs:///counted', 'format' = 'csv')
--> 0.1.0:
INSERT INTO counted SELECT c, COUNT(*) FROM (SELECT n % 6 AS k, COUNT(*) AS c FROM numbers GROUP BY n % 6) GROUP BY c
--> 0.1.0: 1684fc5248063a2d 2cbc14203303b05f 4e1b318bbe6c9890 57b1a3c3fe1baa77
--> 0.2.0: 134b33cec91f1970 2cbc14203303b05f 5d5b84f1c3e33b6f 5e2cee05c9496fc9
--> 6becdf2b: 134b33cec91f1970 2cbc14203303b05f 5d5b84f1c3e33b6f 5e2cee05c9496fc9
--> a452bad0: 134b33cec91f1970 2cbc14203303b05f 5d5b84f1c3e33b6f 5e2cee05c9496fc9
SELECT * FROM counted
--> 0.1.0: 71a32e540638c960 c21ab4a884df5905
--> 0.2.0: 71a32e540638c960 c21ab4a884df5905
--> 6becdf2b: 71a32e540638c960 c21ab4a884df5905
--> a452bad0: 71a32e540638c960 c21ab4a884df5905
SELECT * FROM (SELECT n, CASE WHEN 3e0 < 1e0 THEN n END AS c FROM (SELECT COUNT(v) AS n FROM (VALUES (1)) AS a(v))) AS q WHERE c = c
--> 0.1.0: 43a0cb546a1a483f 985294cb8cd683ba
--> 0.2.0: 43a0cb546a1a483f 985294cb8cd683ba
--> 6becdf2b: 43a0cb546a1a483f 985294cb8cd683ba
--> a452bad0: 43a0cb546a1a483f 985294cb8cd683ba
SELECT * FROM (SELECT n, NULLIF(1, 1) AS c FROM (SELECT COUNT(v) AS n FROM (VALUES (1)) AS a(v))) AS q WHERE c > 1
--> 0.1.0: 43a0cb546a1a483f 985294cb8cd683ba
--> 0.2.0: 43a0cb546a1a483f 985294cb8cd683ba
--> 6becdf2b: 43a0cb546a1a483f 985294cb8cd683ba
--> a452bad0: 43a0cb546a1a483f 985294cb8cd683ba
SELECT k, SUM(v) FROM (VALUES (1, 9223372036854775807), (1, 1), (2, 3)) AS t (k, v)
GROUP BY k HAVING COUNT(*) < 2;
--> 0.1.0: 3c37dd5bc9c8cda7 43a0cb546a1a483f ec71c6a351254f38
--> 0.2.0: 3a9382a66c02209f 43a0cb546a1a483f b3813b2ce6cb9e2f
--> 6becdf2b: 3a9382a66c02209f 43a0cb546a1a483f b3813b2ce6cb9e2f
--> a452bad0: 3a9382a66c02209f 43a0cb546a1a483f b3813b2ce6cb9e2f
SELECT k, CASE WHEN COUNT(*) > 1 THEN 0 ELSE SUM(v) END
FROM (VALUES (1, 9223372036854775807), (1, 1), (2, 3)) AS t (k, v) GROUP BY k;
--> 0.1.0: 43a0cb546a1a483f be15d574d9d941ce e2ef7d48f7ea4936
--> 0.2.0: 043031e68521e5cc 43a0cb546a1a483f bf5e0eb8b13888a6
--> 6becdf2b: 043031e68521e5cc 43a0cb546a1a483f bf5e0eb8b13888a6
--> a452bad0: 043031e68521e5cc 43a0cb546a1a483f bf5e0eb8b13888a6
SELECT AVG(v), AVG(DISTINCT v), SUM(v) / COUNT(*)
FROM (VALUES (CAST(2 AS DECIMAL(10, 2))), (2), (1)) AS t (v);
--> 0.1.0: 43a0cb546a1a483f c9160d155858fd69 ed34ebafdbba6b59
--> 0.2.0: 43a0cb546a1a483f 9600f1d76e4a915e c15134238feb08c1
--> 6becdf2b: 43a0cb546a1a483f 9600f1d76e4a915e c15134238feb08c1
--> a452bad0: 43a0cb546a1a483f 9600f1d76e4a915e c15134238feb08c1
SELECT SUM(k), SUM(CAST(k AS DOUBLE)) / 2, AVG(CAST(k AS DECIMAL(10, 2))) FROM (VALUES (1), (2)) AS t (k)
HAVING SUM(CAST(k AS DOUBLE)) > 1 ORDER BY SUM(CAST(k AS DOUBLE));
--> 0.1.0: 3b0dd17e34edc734 43a0cb546a1a483f 691447010d04ae9f
--> 0.2.0: 43a0cb546a1a483f 930d71464c315724 b318761f96f199aa
--> 6becdf2b: 43a0cb546a1a483f 930d71464c315724 b318761f96f199aa
--> a452bad0: 43a0cb546a1a483f 930d71464c315724 b318761f96f199aa
SELECT k, LENGTH(CAST(k AS STRING)) FROM (VALUES (1), (20)) AS t (k) GROUP BY k, CAST(k AS STRING);
--> 0.1.0: 04a98884a448bc12 43a0cb546a1a483f c5b6d7a28d063407
--> 0.2.0: 21c8c67b7d1630f3 43a0cb546a1a483f efe614d5c942de40
--> 6becdf2b: 21c8c67b7d1630f3 43a0cb546a1a483f efe614d5c942de40
--> a452bad0: 21c8c67b7d1630f3 43a0cb546a1a483f efe614d5c942de40
--> script tests/sql/arithmetic.slt
CREATE TABLE edges (t TINYINT, s SMALLINT, i INT, b BIGINT, d DECIMAL(38, 2), k INT, zero INT) WITH ('connector' = 'values', 'rows' = '
{"t": 127, "s": 32767, "i": 2147483647, "b": 9223372036854775807, "d": 999999999999999999999999999999999999.99, "k": 1, "zero": 0}
{"t": -128, "s": -32768, "i": -2147483648, "b": -9223372036854775808, "d": -999999999999999999999999999999999999.99, "k": 2, "zero": 0}
{"t": 1, "s": 2, "i": 3, "b": 4, "d": 5.25, "k": 3, "zero": 0}
{"k": 4}')
--> 0.1.0:
CREATE TABLE stored (t TINYINT, s SMALLINT, i INT, b BIGINT, d DECIMAL(38, 2), k INT, zero INT) WITH ('connector' = 'filesystem', 'path' = 'sdfs:///stored', 'format' = 'csv')
--> 0.1.0:
INSERT INTO stored SELECT * FROM edges
--> 0.1.0: 94a88e64eeecb88b 9a0783d82b43dcc3
--> 0.2.0: 94a88e64eeecb88b 9a0783d82b43dcc3
--> 6becdf2b: 94a88e64eeecb88b 9a0783d82b43dcc3
--> a452bad0: 94a88e64eeecb88b 9a0783d82b43dcc3
SELECT k, i + k, b * k, -b, d - k FROM edges WHERE k > 2
--> 0.1.0: 78337ad5acfa25b9 9a0783d82b43dcc3
--> 0.2.0: 78337ad5acfa25b9 9a0783d82b43dcc3
--> 6becdf2b: 78337ad5acfa25b9 9a0783d82b43dcc3
--> a452bad0: 78337ad5acfa25b9 9a0783d82b43dcc3
SELECT k, i + k, b * k, -b, d - k FROM stored WHERE k > 2
--> 0.1.0: 71c288cb37c88153 e60557807ee99fbf
--> 0.2.0: 71c288cb37c88153 e60557807ee99fbf
--> 6becdf2b: 71c288cb37c88153 e60557807ee99fbf
--> a452bad0: 71c288cb37c88153 e60557807ee99fbf
SELECT b % -1 FROM edges WHERE k = 2
--> 0.1.0: 78337ad5acfa25b9 9a0783d82b43dcc3
--> 0.2.0: 78337ad5acfa25b9 9a0783d82b43dcc3
--> 6becdf2b: 78337ad5acfa25b9 9a0783d82b43dcc3
--> a452bad0: 78337ad5acfa25b9 9a0783d82b43dcc3
SELECT b % -1 FROM stored WHERE k = 2
--> 0.1.0: 71c288cb37c88153 e60557807ee99fbf
--> 0.2.0: 71c288cb37c88153 e60557807ee99fbf
--> 6becdf2b: 71c288cb37c88153 e60557807ee99fbf
--> a452bad0: 71c288cb37c88153 e60557807ee99fbf
SELECT i + 1 + 1 + 1 + 1 + 1 + 1 + 1 + 1 + 1 + 1 + 1 + 1 + 1 + 1 + 1 + 1 + 1 + 1 + 1 + 1 + 1 + 1 + 1 + 1 + 1 + 1 + 1 + 1 + 1 + 1 + 1 + 1 + 1 + 1 + 1 + 1 + 1 + 1 + 1 + 1 + 1 + 1 + 1 + 1 + 1 + 1 + 1 + 1 + 1 + 1 + 1 + 1 + 1 + 1 + 1 + 1 + 1 + 1 + 1 + 1 FROM edges WHERE k = 3
--> 0.1.0: 78337ad5acfa25b9 9a0783d82b43dcc3
--> 0.2.0: 78337ad5acfa25b9 9a0783d82b43dcc3
--> 6becdf2b: 78337ad5acfa25b9 9a0783d82b43dcc3
--> a452bad0: 78337ad5acfa25b9 9a0783d82b43dcc3
SELECT CAST(d AS DECIMAL(38, 18)) / CAST(2 AS DECIMAL(38, 18)) FROM edges WHERE k = 3
--> 0.1.0: 78337ad5acfa25b9 9a0783d82b43dcc3
--> 0.2.0: 78337ad5acfa25b9 9a0783d82b43dcc3
--> 6becdf2b: 78337ad5acfa25b9 9a0783d82b43dcc3
--> a452bad0: 78337ad5acfa25b9 9a0783d82b43dcc3
CREATE TABLE large (k INT, b BIGINT, d DECIMAL(38, 2)) WITH ('connector' = 'values', 'rows' = '
{"k": 1, "b": 9223372036854775807, "d": 999999999999999999999999999999999999.99}
{"k": 1, "b": 9223372036854775806, "d": 999999999999999999999999999999999999.98}
{"k": 1, "b": -9223372036854775807, "d": -999999999999999999999999999999999999.99}
{"k": 2, "b": -9223372036854775808, "d": 0.01}
{"k": 2, "b": 1, "d": 0.02}')
--> 0.1.0:
CREATE TABLE large_stored (k INT, b BIGINT, d DECIMAL(38, 2)) WITH ('connector' = 'filesystem', 'path' = 'sdfs:///large', 'format' = 'csv')
--> 0.1.0:
INSERT INTO large_stored SELECT * FROM large
--> 0.1.0: 2bd9be88cbee6b12 a4ad4be7e3db88e2
--> 0.2.0: 2bd9be88cbee6b12 a4ad4be7e3db88e2
--> 6becdf2b: 2bd9be88cbee6b12 a4ad4be7e3db88e2
--> a452bad0: 2bd9be88cbee6b12 a4ad4be7e3db88e2
SELECT k, SUM(b), SUM(d) FROM large GROUP BY k
--> 0.1.0: 152fdd39ea2735b6 2bd9be88cbee6b12 d51a3aa08d0f9d7a
--> 0.2.0: 0fab5382149c8b18 2bd9be88cbee6b12 3fcb0bd9f68ae538
--> 6becdf2b: 0fab5382149c8b18 2bd9be88cbee6b12 3fcb0bd9f68ae538
--> a452bad0: 0fab5382149c8b18 2bd9be88cbee6b12 3fcb0bd9f68ae538
SELECT k, SUM(b), SUM(d) FROM large_stored GROUP BY k
--> 0.1.0: 3f11c5c7f4eb2746 479949eae3e1fe3a 62729bc8ae2965d7
--> 0.2.0: 2ae598da64ff410a 3f11c5c7f4eb2746 a8b31f0fe2a5b3b1
--> 6becdf2b: 2ae598da64ff410a 3f11c5c7f4eb2746 a8b31f0fe2a5b3b1
--> a452bad0: 2ae598da64ff410a 3f11c5c7f4eb2746 a8b31f0fe2a5b3b1
SELECT SUM(b) FILTER (WHERE k = 2) FROM large
--> 0.1.0: 12f80f1ce9f2cc52 2bd9be88cbee6b12 c56b445225554af5
--> 0.2.0: 2bd9be88cbee6b12 5022914ae7db5cd5 5c26b243781bf478
--> 6becdf2b: 2bd9be88cbee6b12 5022914ae7db5cd5 5c26b243781bf478
--> a452bad0: 2bd9be88cbee6b12 5022914ae7db5cd5 5c26b243781bf478
SELECT SUM(b) FILTER (WHERE k = 2) FROM large_stored
--> 0.1.0: 03ae2517657a9247 3f11c5c7f4eb2746 cbf6149376106c24
--> 0.2.0: 106be724719f760c 3f11c5c7f4eb2746 b46d8753a1a49411
--> 6becdf2b: 106be724719f760c 3f11c5c7f4eb2746 b46d8753a1a49411
--> a452bad0: 106be724719f760c 3f11c5c7f4eb2746 b46d8753a1a49411
SELECT SUM(DISTINCT b), SUM(b) FROM large_stored WHERE k = 1
--> 0.1.0: 3f11c5c7f4eb2746 c99bbb5686bf1957 d2591fefc7aeb78c
--> 0.2.0: 05a836d8e9e6c469 36c772e2699204a3 3f11c5c7f4eb2746
--> 6becdf2b: 05a836d8e9e6c469 36c772e2699204a3 3f11c5c7f4eb2746
--> a452bad0: 05a836d8e9e6c469 36c772e2699204a3 3f11c5c7f4eb2746
SELECT b, SUM(b) OVER (ORDER BY b ROWS BETWEEN 1 PRECEDING AND 1 PRECEDING) FROM large_stored WHERE k = 1
--> 0.1.0: 3f11c5c7f4eb2746 a4a2332416084306 df1ad96f5166014e
--> 0.2.0: 00efe5b3cdf8bd83 24e8fc0d6f33197b 3f11c5c7f4eb2746
--> 6becdf2b: 00efe5b3cdf8bd83 24e8fc0d6f33197b 3f11c5c7f4eb2746
--> a452bad0: 00efe5b3cdf8bd83 24e8fc0d6f33197b 3f11c5c7f4eb2746
SELECT SUM(s) FROM (SELECT k, SUM(b) AS s FROM large GROUP BY k)
--> 0.1.0: 1542a6a24c7d4c75 2bd9be88cbee6b12 960fc1d86491971d cbe64d2eacd221e8
--> 0.2.0: 2bd9be88cbee6b12 6dcbf144a871cad5 782f9a3af2c6eadc f16022578bec01da
--> 6becdf2b: 2bd9be88cbee6b12 6dcbf144a871cad5 782f9a3af2c6eadc f16022578bec01da
--> a452bad0: 2bd9be88cbee6b12 6dcbf144a871cad5 782f9a3af2c6eadc f16022578bec01da
SELECT k FROM large GROUP BY k HAVING SUM(b) > 0
--> 0.1.0: 141620124b2f52ab 2bd9be88cbee6b12 aafb1636616e6cf9
--> 0.2.0: 2bd9be88cbee6b12 6dcbf144a871cad5 d9114acef15197b4
--> 6becdf2b: 2bd9be88cbee6b12 6dcbf144a871cad5 d9114acef15197b4
--> a452bad0: 2bd9be88cbee6b12 6dcbf144a871cad5 d9114acef15197b4
CREATE TABLE timed (ts TIMESTAMP(3), b BIGINT, WATERMARK FOR ts AS ts) WITH ('connector' = 'values', 'rows' = '
{"ts": "2024-01-01 00:00:01", "b": 9223372036854775807}
{"ts": "2024-01-01 00:00:02", "b": 9223372036854775807}
{"ts": "2024-01-01 00:00:07", "b": -9223372036854775807}')
--> 0.1.0:
SELECT SUM(b) FROM TABLE(TUMBLE(TABLE timed, DESCRIPTOR(ts), INTERVAL '10' SECOND)) GROUP BY window_start, window_end
--> 0.1.0: 10a7a81c1bfa76b9 1333ecd47a030495 6b0139f655b18b8e
--> 0.2.0: 1333ecd47a030495 a4c84b2a36528113 a56050e1bf931c36
--> 6becdf2b: 1333ecd47a030495 a4c84b2a36528113 a56050e1bf931c36
--> a452bad0: 1333ecd47a030495 a4c84b2a36528113 a56050e1bf931c36
SELECT k, CASE WHEN k > 2 THEN i + k WHEN i > 0 THEN i - k ELSE i + k END FROM edges
--> 0.1.0: 78337ad5acfa25b9 9a0783d82b43dcc3
--> 0.2.0: 78337ad5acfa25b9 9a0783d82b43dcc3
--> 6becdf2b: 78337ad5acfa25b9 9a0783d82b43dcc3
--> a452bad0: 78337ad5acfa25b9 9a0783d82b43dcc3
SELECT k, CASE WHEN k > 2 THEN i + k WHEN i > 0 THEN i - k ELSE i + k END FROM stored
--> 0.1.0: 71c288cb37c88153 e60557807ee99fbf
--> 0.2.0: 71c288cb37c88153 e60557807ee99fbf
--> 6becdf2b: 71c288cb37c88153 e60557807ee99fbf
--> a452bad0: 71c288cb37c88153 e60557807ee99fbf
SELECT k FROM edges WHERE k <> 1 AND i + k > 0
--> 0.1.0: 78337ad5acfa25b9 9a0783d82b43dcc3
--> 0.2.0: 78337ad5acfa25b9 9a0783d82b43dcc3
--> 6becdf2b: 78337ad5acfa25b9 9a0783d82b43dcc3
--> a452bad0: 78337ad5acfa25b9 9a0783d82b43dcc3
SELECT k FROM stored WHERE k <> 1 AND i + k > 0
--> 0.1.0: 71c288cb37c88153 e60557807ee99fbf
--> 0.2.0: 71c288cb37c88153 e60557807ee99fbf
--> 6becdf2b: 71c288cb37c88153 e60557807ee99fbf
--> a452bad0: 71c288cb37c88153 e60557807ee99fbf
SELECT k FROM edges WHERE zero <> 0 AND k / zero > 1
--> 0.1.0: 78337ad5acfa25b9 9a0783d82b43dcc3
--> 0.2.0: 78337ad5acfa25b9 9a0783d82b43dcc3
--> 6becdf2b: 78337ad5acfa25b9 9a0783d82b43dcc3
--> a452bad0: 78337ad5acfa25b9 9a0783d82b43dcc3
SELECT k FROM stored WHERE zero <> 0 AND k / zero > 1
--> 0.1.0: 71c288cb37c88153 e60557807ee99fbf
--> 0.2.0: 71c288cb37c88153 e60557807ee99fbf
--> 6becdf2b: 71c288cb37c88153 e60557807ee99fbf
--> a452bad0: 71c288cb37c88153 e60557807ee99fbf
SELECT k FROM (SELECT * FROM edges WHERE k <> 1) WHERE i + k > 0
--> 0.1.0: 78337ad5acfa25b9 9a0783d82b43dcc3
--> 0.2.0: 78337ad5acfa25b9 9a0783d82b43dcc3
--> 6becdf2b: 78337ad5acfa25b9 9a0783d82b43dcc3
--> a452bad0: 78337ad5acfa25b9 9a0783d82b43dcc3
SELECT k FROM (SELECT * FROM stored WHERE k <> 1) WHERE i + k > 0
--> 0.1.0: 71c288cb37c88153 e60557807ee99fbf
--> 0.2.0: 71c288cb37c88153 e60557807ee99fbf
--> 6becdf2b: 71c288cb37c88153 e60557807ee99fbf
--> a452bad0: 71c288cb37c88153 e60557807ee99fbf
SELECT k, k = 1 OR i + k > 0 FROM edges
--> 0.1.0: 78337ad5acfa25b9 9a0783d82b43dcc3
--> 0.2.0: 78337ad5acfa25b9 9a0783d82b43dcc3
--> 6becdf2b: 78337ad5acfa25b9 9a0783d82b43dcc3
--> a452bad0: 78337ad5acfa25b9 9a0783d82b43dcc3
SELECT k, k = 1 OR i + k > 0 FROM stored
--> 0.1.0: 71c288cb37c88153 e60557807ee99fbf
--> 0.2.0: 71c288cb37c88153 e60557807ee99fbf
--> 6becdf2b: 71c288cb37c88153 e60557807ee99fbf
--> a452bad0: 71c288cb37c88153 e60557807ee99fbf
SELECT k, zero <> 0 AND 10 / zero > 1 FROM stored
--> 0.1.0: 71c288cb37c88153 e60557807ee99fbf
--> 0.2.0: 71c288cb37c88153 e60557807ee99fbf
--> 6becdf2b: 71c288cb37c88153 e60557807ee99fbf
--> a452bad0: 71c288cb37c88153 e60557807ee99fbf
SELECT k, zero <> 0 AND 10 / zero > 1 FROM edges
--> 0.1.0: 78337ad5acfa25b9 9a0783d82b43dcc3
--> 0.2.0: 78337ad5acfa25b9 9a0783d82b43dcc3
--> 6becdf2b: 78337ad5acfa25b9 9a0783d82b43dcc3
--> a452bad0: 78337ad5acfa25b9 9a0783d82b43dcc3
SELECT k, CASE WHEN zero <> 0 THEN 10 / zero > 1 ELSE k > 2 END FROM edges
--> 0.1.0: 78337ad5acfa25b9 9a0783d82b43dcc3
--> 0.2.0: 78337ad5acfa25b9 9a0783d82b43dcc3
--> 6becdf2b: 78337ad5acfa25b9 9a0783d82b43dcc3
--> a452bad0: 78337ad5acfa25b9 9a0783d82b43dcc3
SELECT k, CASE WHEN zero <> 0 THEN 10 / zero > 1 ELSE k > 2 END FROM stored
--> 0.1.0: 71c288cb37c88153 e60557807ee99fbf
--> 0.2.0: 71c288cb37c88153 e60557807ee99fbf
--> 6becdf2b: 71c288cb37c88153 e60557807ee99fbf
--> a452bad0: 71c288cb37c88153 e60557807ee99fbf
SELECT k, COALESCE(k, i + i) FROM edges
--> 0.1.0: 78337ad5acfa25b9 9a0783d82b43dcc3
--> 0.2.0: 78337ad5acfa25b9 9a0783d82b43dcc3
--> 6becdf2b: 78337ad5acfa25b9 9a0783d82b43dcc3
--> a452bad0: 78337ad5acfa25b9 9a0783d82b43dcc3
SELECT k, COALESCE(k, i + i) FROM stored
--> 0.1.0: 71c288cb37c88153 e60557807ee99fbf
--> 0.2.0: 71c288cb37c88153 e60557807ee99fbf
--> 6becdf2b: 71c288cb37c88153 e60557807ee99fbf
--> a452bad0: 71c288cb37c88153 e60557807ee99fbf
SELECT SUM(i + k) FILTER (WHERE k > 1), COUNT(10 / zero) FILTER (WHERE zero <> 0) FROM edges
--> 0.1.0: 7303bd79c50ecbed 9a0783d82b43dcc3 db070715fc6fb425
--> 0.2.0: 9a0783d82b43dcc3 ee80e86018f5d4e2 f30e72ee033f0777
--> 6becdf2b: 9a0783d82b43dcc3 ee80e86018f5d4e2 f30e72ee033f0777
--> a452bad0: 9a0783d82b43dcc3 ee80e86018f5d4e2 f30e72ee033f0777
SELECT SUM(i + k) FILTER (WHERE k > 1), COUNT(10 / zero) FILTER (WHERE zero <> 0) FROM stored
--> 0.1.0: 3457a7b026fb9f6f e60557807ee99fbf feb22847d7ac2fa9
--> 0.2.0: 3032fa181ec90888 37e79b3ea47ad663 e60557807ee99fbf
--> 6becdf2b: 3032fa181ec90888 37e79b3ea47ad663 e60557807ee99fbf
--> a452bad0: 3032fa181ec90888 37e79b3ea47ad663 e60557807ee99fbf
SELECT k, 10 / NULLIF(zero, 0) FROM stored
--> 0.1.0: 71c288cb37c88153 e60557807ee99fbf
--> 0.2.0: 71c288cb37c88153 e60557807ee99fbf
--> 6becdf2b: 71c288cb37c88153 e60557807ee99fbf
--> a452bad0: 71c288cb37c88153 e60557807ee99fbf
SET 'table.exec.arithmetic-overflow' = 'wrap'; SELECT i + k, -b, SUM(b) FROM edges WHERE k = 2 GROUP BY i, k, b
--> 0.1.0: 5ddfbd6befe8a932 9a0783d82b43dcc3 dfd66838e8059a4b
--> 0.2.0: 4cdbb147a367a232 68bc6b290ff50179 9a0783d82b43dcc3
--> 6becdf2b: 4cdbb147a367a232 68bc6b290ff50179 9a0783d82b43dcc3
--> a452bad0: 4cdbb147a367a232 68bc6b290ff50179 9a0783d82b43dcc3
SET 'table.exec.arithmetic-overflow' = 'wrap'; SELECT i - k, -b FROM stored WHERE k = 2
--> 0.1.0: 71c288cb37c88153 e60557807ee99fbf
--> 0.2.0: 71c288cb37c88153 e60557807ee99fbf
--> 6becdf2b: 71c288cb37c88153 e60557807ee99fbf
--> a452bad0: 71c288cb37c88153 e60557807ee99fbf
SET 'table.exec.arithmetic-overflow' = 'wrap'; SELECT SUM(b) FROM large WHERE b > 0
--> 0.1.0: 2bd9be88cbee6b12 534a0a6ef7cdb3b1 a06ac151b4987dd7
--> 0.2.0: 2bd9be88cbee6b12 b2094843ee6aa0ed f4aabf27056370b6
--> 6becdf2b: 2bd9be88cbee6b12 b2094843ee6aa0ed f4aabf27056370b6
--> a452bad0: 2bd9be88cbee6b12 b2094843ee6aa0ed f4aabf27056370b6
SET 'table.exec.arithmetic-overflow' = 'wrap'; SELECT SUM(b) FROM large_stored WHERE b > 0
--> 0.1.0: 23a48ad371916fdd 3f11c5c7f4eb2746 775fb8fd6a9a4284
--> 0.2.0: 3f11c5c7f4eb2746 822d44e9ec6797b7 c4d8613d7a11d63a
--> 6becdf2b: 3f11c5c7f4eb2746 822d44e9ec6797b7 c4d8613d7a11d63a
--> a452bad0: 3f11c5c7f4eb2746 822d44e9ec6797b7 c4d8613d7a11d63a
SET 'table.exec.arithmetic-overflow' = 'wrap'; SELECT x / -1, x / y, ABS(x), x / 2, 7 / y FROM (VALUES (-2147483648, -1)) AS t(x, y)
--> 0.1.0: 43a0cb546a1a483f 985294cb8cd683ba
--> 0.2.0: 43a0cb546a1a483f 985294cb8cd683ba
--> 6becdf2b: 43a0cb546a1a483f 985294cb8cd683ba
--> a452bad0: 43a0cb546a1a483f 985294cb8cd683ba
CREATE TABLE guarded (a INT, p STRING) WITH ('connector' = 'filesystem', 'path' = 'sdfs:///guarded', 'format' = 'csv')
--> 0.1.0:
INSERT INTO guarded VALUES (1, '('), (6, 'x'), (7, '.')
--> 0.1.0: 43a0cb546a1a483f 717132b98180dbc5
--> 0.2.0: 43a0cb546a1a483f 717132b98180dbc5
--> 6becdf2b: 43a0cb546a1a483f 717132b98180dbc5
--> a452bad0: 43a0cb546a1a483f 717132b98180dbc5
SELECT a, CASE WHEN a > 5 AND REGEXP_LIKE('x', p) THEN 1 ELSE 0 END FROM guarded
--> 0.1.0: 55b4eae647023e34 851055e2141406e6
--> 0.2.0: 55b4eae647023e34 851055e2141406e6
--> 6becdf2b: 55b4eae647023e34 851055e2141406e6
--> a452bad0: 55b4eae647023e34 851055e2141406e6
SELECT a FROM guarded WHERE a > 5 AND 'x' ~ p
--> 0.1.0: 55b4eae647023e34 851055e2141406e6
--> 0.2.0: 55b4eae647023e34 851055e2141406e6
--> 6becdf2b: 55b4eae647023e34 851055e2141406e6
--> a452bad0: 55b4eae647023e34 851055e2141406e6
SELECT a FROM guarded WHERE a > 5 AND DATE_FORMAT(TIMESTAMP '2024-01-01 00:00:00', CASE WHEN a = 1 THEN 'bb' ELSE 'yyyy' END) = '2024'
--> 0.1.0: 55b4eae647023e34 851055e2141406e6
--> 0.2.0: 55b4eae647023e34 851055e2141406e6
--> 6becdf2b: 55b4eae647023e34 851055e2141406e6
--> a452bad0: 55b4eae647023e34 851055e2141406e6
SELECT a FROM guarded WHERE a > 5 AND CAST(CASE WHEN a = 1 THEN TIMESTAMP '3000-01-01 00:00:00' ELSE TIMESTAMP '2024-01-01 00:00:00' END AS TIMESTAMP(9)) > TIMESTAMP '2023-01-01 00:00:00'
--> 0.1.0: 55b4eae647023e34 851055e2141406e6
--> 0.2.0: 55b4eae647023e34 851055e2141406e6
--> 6becdf2b: 55b4eae647023e34 851055e2141406e6
--> a452bad0: 55b4eae647023e34 851055e2141406e6
SELECT a FROM guarded WHERE 12 / (a - 1) > 1 AND a <> 1 AND 12 / (a - 1) < 5
--> 0.1.0: 55b4eae647023e34 851055e2141406e6
--> 0.2.0: 55b4eae647023e34 851055e2141406e6
--> 6becdf2b: 55b4eae647023e34 851055e2141406e6
--> a452bad0: 55b4eae647023e34 851055e2141406e6
SELECT SUM(12 / (a - 1)) FILTER (WHERE a <> 1) OVER () FROM guarded LIMIT 1
--> 0.1.0: 4edbc60838ed88ce 5218dfe5e9ec76a9 55b4eae647023e34 7fb9213ab909c3b7
--> 0.2.0: 4edbc60838ed88ce 5218dfe5e9ec76a9 55b4eae647023e34 7fb9213ab909c3b7
--> 6becdf2b: 4edbc60838ed88ce 5218dfe5e9ec76a9 55b4eae647023e34 7fb9213ab909c3b7
--> a452bad0: 4edbc60838ed88ce 5218dfe5e9ec76a9 55b4eae647023e34 7fb9213ab909c3b7
CREATE TABLE prices (k INT, a DECIMAL(38, 18), b DECIMAL(38, 18)) WITH ('connector' = 'values', 'rows' = '
{"k": 1, "a": 500.25, "b": 2}
{"k": 2, "a": -5, "b": 3}
{"k": 3, "a": 1}
{"k": 4, "a": 1, "b": 0}')
--> 0.1.0:
CREATE TABLE prices_stored (k INT, a DECIMAL(38, 18), b DECIMAL(38, 18)) WITH ('connector' = 'filesystem', 'path' = 'sdfs:///prices', 'format' = 'csv')
--> 0.1.0:
INSERT INTO prices_stored SELECT * FROM prices
--> 0.1.0: 13e26cc4ae7ff540 6646b961bcf2c815
--> 0.2.0: 13e26cc4ae7ff540 6646b961bcf2c815
--> 6becdf2b: 13e26cc4ae7ff540 6646b961bcf2c815
--> a452bad0: 13e26cc4ae7ff540 6646b961bcf2c815
SELECT k, a / b, a / (b * b) FROM prices WHERE k < 4
--> 0.1.0: 0bcd5bb4bac14a3d 13e26cc4ae7ff540
--> 0.2.0: 0bcd5bb4bac14a3d 13e26cc4ae7ff540
--> 6becdf2b: 0bcd5bb4bac14a3d 13e26cc4ae7ff540
--> a452bad0: 0bcd5bb4bac14a3d 13e26cc4ae7ff540
SELECT k, a / b, a / (b * b) FROM prices_stored WHERE k < 4
--> 0.1.0: 4c70dfbb2075e629 e32fc991aa666db2
--> 0.2.0: 4c70dfbb2075e629 e32fc991aa666db2
--> 6becdf2b: 4c70dfbb2075e629 e32fc991aa666db2
--> a452bad0: 4c70dfbb2075e629 e32fc991aa666db2
SELECT SUM(k) / (MAX(b) * MAX(b)) FROM prices WHERE k < 4
--> 0.1.0: 06891432ab636c62 13e26cc4ae7ff540 2f92f3cad44ac357
--> 0.2.0: 13e26cc4ae7ff540 6ee024528f4fd939 9734c7aac84b9750
--> 6becdf2b: 13e26cc4ae7ff540 6ee024528f4fd939 9734c7aac84b9750
--> a452bad0: 13e26cc4ae7ff540 6ee024528f4fd939 9734c7aac84b9750
CREATE TABLE chained (a BIGINT, b BIGINT, d DECIMAL(10, 2)) WITH ('connector' = 'values', 'rows' = '
{"a": 9223372036854775800, "b": 7, "d": 10.00}
{"a": -5, "b": 3, "d": -0.07}
{"a": 1, "d": 3}')
--> 0.1.0:
SELECT a - b + b - 1 FROM chained
--> 0.1.0: 6043f9aafa172a51 79b2543b1a78adcf
--> 0.2.0: 6043f9aafa172a51 79b2543b1a78adcf
--> 6becdf2b: 6043f9aafa172a51 79b2543b1a78adcf
--> a452bad0: 6043f9aafa172a51 79b2543b1a78adcf
SELECT d * d / d * d FROM chained
--> 0.1.0: 6043f9aafa172a51 79b2543b1a78adcf
--> 0.2.0: 6043f9aafa172a51 79b2543b1a78adcf
--> 6becdf2b: 6043f9aafa172a51 79b2543b1a78adcf
--> a452bad0: 6043f9aafa172a51 79b2543b1a78adcf
SELECT a - b + b - b + b - b + b - b + b - b + b - b + b - b + b - b + b - b + b - b + b - b + b - b + b - b + b - b + b - b + b - b + b - b + b - b + b - b + b - b + b - b + b - b + b - b + b - b + b - b + b - b + b - b + b - b + b - b + b - b + b - b + b - b + b - b + b - b + b - b + b - b + b - b + b - b + b - b + b - b + b - b + b - b + b - b + b - b + b - b + b - b + b - b + b - b + b - b + b - b + b - b + b - b + b - b + b - b + b - b + b - b + b - b + b - b + b - b + b - b + b - b + b - b + b - b + b - b + b - b + b - b + b - b + b - b + b - b + b - b + b FROM chained
--> 0.1.0: 6043f9aafa172a51 79b2543b1a78adcf
--> 0.2.0: 6043f9aafa172a51 79b2543b1a78adcf
--> 6becdf2b: 6043f9aafa172a51 79b2543b1a78adcf
--> a452bad0: 6043f9aafa172a51 79b2543b1a78adcf
SELECT a * 2 + b * 2 - a - b * 2 + a + b * 2 - a - b * 2 + a + b * 2 - a - b * 2 + a + b * 2 - a - b * 2 + a + b * 2 - a - b * 2 + a + b * 2 - a - b * 2 + a + b * 2 - a - b * 2 + a + b * 2 - a - b * 2 + a + b * 2 - a - b * 2 + a + b * 2 - a - b * 2 + a + b * 2 - a - b * 2 + a + b * 2 - a - b * 2 + a + b * 2 - a - b * 2 + a + b * 2 - a - b * 2 + a + b * 2 - a - b * 2 + a + b * 2 - a - b * 2 + a + b * 2 - a - b * 2 + a + b * 2 - a - b * 2 + a + b * 2 - a - b * 2 + a + b * 2 - a - b * 2 + a + b * 2 - a - b * 2 + a + b * 2 - a - b * 2 + a + b * 2 - a - b * 2 + a + b * 2 - a - b * 2 + a + b * 2 - a - b * 2 + a + b * 2 - a - b * 2 + a + b * 2 - a - b * 2 + a + b * 2 - a - b * 2 + a + b * 2 - a - b * 2 + a + b * 2 - a - b * 2 + a FROM chained WHERE a < 1000
--> 0.1.0: 6043f9aafa172a51 79b2543b1a78adcf
--> 0.2.0: 6043f9aafa172a51 79b2543b1a78adcf
--> 6becdf2b: 6043f9aafa172a51 79b2543b1a78adcf
--> a452bad0: 6043f9aafa172a51 79b2543b1a78adcf
SELECT a FROM chained WHERE a - b + 1 < 0
--> 0.1.0: 6043f9aafa172a51 79b2543b1a78adcf
--> 0.2.0: 6043f9aafa172a51 79b2543b1a78adcf
--> 6becdf2b: 6043f9aafa172a51 79b2543b1a78adcf
--> a452bad0: 6043f9aafa172a51 79b2543b1a78adcf
CREATE TABLE reals (x DOUBLE) WITH ('connector' = 'filesystem', 'path' = 'sdfs:///arithmetic/reals', 'format' = 'csv')
--> 0.1.0:
INSERT INTO reals VALUES (1.5e0)
--> 0.1.0: 43a0cb546a1a483f be850a9808721533
--> 0.2.0: 43a0cb546a1a483f be850a9808721533
--> 6becdf2b: 43a0cb546a1a483f be850a9808721533
--> a452bad0: 43a0cb546a1a483f be850a9808721533
SET 'execution.runtime-mode' = 'streaming'; SELECT x - x * 1e0 + x * 2e0 - x * 3e0 + x * 4e0 - x * 5e0 + x * 6e0 - x * 7e0 + x * 8e0 - x * 9e0 + x * 10e0 - x * 11e0 + x * 12e0 - x * 13e0 + x * 14e0 - x * 15e0 + x * 16e0 - x * 17e0 + x * 18e0 - x * 19e0 + x * 20e0 - x * 21e0 + x * 22e0 - x * 23e0 + x * 24e0 - x * 25e0 + x * 26e0 - x * 27e0 + x * 28e0 - x * 29e0 + x * 30e0 - x * 31e0 + x * 32e0 - x * 33e0 + x * 34e0 - x * 35e0 + x * 36e0 - x * 37e0 + x * 38e0 - x * 39e0 + x * 40e0 - x * 41e0 + x * 42e0 - x * 43e0 + x * 44e0 - x * 45e0 + x * 46e0 - x * 47e0 + x * 48e0 - x * 49e0 + x * 50e0 - x * 51e0 + x * 52e0 - x * 53e0 + x * 54e0 - x * 55e0 + x * 56e0 - x * 57e0 + x * 58e0 - x * 59e0 + x * 60e0 - x * 61e0 + x * 62e0 - x * 63e0 + x * 64e0 - x * 65e0 + x * 66e0 - x * 67e0 + x * 68e0 - x * 69e0 + x * 70e0 - x * 71e0 + x * 72e0 - x * 73e0 + x * 74e0 - x * 75e0 + x * 76e0 - x * 77e0 + x * 78e0 - x * 79e0 + x * 80e0 - x * 81e0 + x * 82e0 - x * 83e0 + x * 84e0 - x * 85e0 + x * 86e0 - x * 87e0 + x * 88e0 - x * 89e0 + x * 90e0 - x * 91e0 + x * 92e0 - x * 93e0 + x * 94e0 - x * 95e0 + x * 96e0 - x * 97e0 + x * 98e0 - x * 99e0 + x * 100e0 - x * 101e0 + x * 102e0 - x * 103e0 + x * 104e0 - x * 105e0 + x * 106e0 - x * 107e0 + x * 108e0 - x * 109e0 + x * 110e0 - x * 111e0 + x * 112e0 - x * 113e0 + x * 114e0 - x * 115e0 + x * 116e0 - x * 117e0 + x * 118e0 - x * 119e0 FROM reals
--> 0.1.0: d3f84738819d7e26 e55ddd17c7c01dcd
--> 0.2.0: d3f84738819d7e26 e55ddd17c7c01dcd
--> 6becdf2b: d3f84738819d7e26 e55ddd17c7c01dcd
--> a452bad0: d3f84738819d7e26 e55ddd17c7c01dcd
SELECT x + x + x + x + x + x + x + x + x + x + x + x + x + x + x + x + x + x + x + x / 0e0, x  * 1e200 * 1e200 * 1e200 * 1e200 * 1e200 * 1e200 * 1e200 * 1e200 * 1e200 * 1e200 * 1e200 * 1e200 * 1e200 * 1e200 * 1e200 * 1e200 * 1e200 * 1e200 * 1e200 * 1e200 FROM reals
--> 0.1.0: d3f84738819d7e26 e55ddd17c7c01dcd
--> 0.2.0: d3f84738819d7e26 e55ddd17c7c01dcd
--> 6becdf2b: d3f84738819d7e26 e55ddd17c7c01dcd
--> a452bad0: d3f84738819d7e26 e55ddd17c7c01dcd
SELECT a <> 100 AND a <> 101 AND a <> 102 AND a <> 103 AND a <> 104 AND a <> 105 AND a <> 106 AND a <> 107 AND a <> 108 AND a <> 109 AND a <> 110 AND a <> 111 AND a <> 112 AND a <> 113 AND a <> 114 AND a <> 115 AND a <> 116 AND a <> 117 AND a <> 118 AND a <> 119 AND a <> 120 AND a <> 121 AND a <> 122 AND a <> 123 AND a <> 124 AND a <> 125 AND a <> 126 AND a <> 127 AND a <> 128 AND a <> 129 AND a <> 130 AND a <> 131 AND a <> 132 AND a <> 133 AND a <> 134 AND a <> 135 AND a <> 136 AND a <> 137 AND a <> 138 AND a <> 139 AS x, a = 4 OR a = 5 OR a = 6 OR a = 7 OR a = 8 OR a = 9 OR a = 10 OR a = 11 OR a = 12 OR a = 13 OR a = 14 OR a = 15 OR a = 16 OR a = 17 OR a = 18 OR a = 19 OR a = 20 OR a = 21 OR a = 22 OR a = 23 OR a = 24 OR a = 25 OR a = 26 OR a = 27 OR a = 28 OR a = 29 OR a = 30 OR a = 31 OR a = 32 OR a = 33 OR a = 34 OR a = 35 OR a = 36 OR a = 37 OR a = 38 OR a = 39 OR a = 40 OR a = 41 OR a = 42 OR a = 43 AS y, CAST(a AS STRING) || 'x' || 'x' || 'x' || 'x' || 'x' || 'x' || 'x' || 'x' || 'x' || 'x' || 'x' || 'x' || 'x' || 'x' || 'x' || 'x' || 'x' || 'x' || 'x' || 'x' || 'x' || 'x' || 'x' || 'x' || 'x' || 'x' || 'x' || 'x' || 'x' || 'x' || 'x' || 'x' || 'x' || 'x' || 'x' || 'x' || 'x' || 'x' || 'x' || 'x' AS z, a * 0 + a * 1 + a * 2 + a * 3 + a * 4 + a * 5 + a * 6 + a * 7 + a * 8 + a * 9 + a * 10 + a * 11 + a * 12 + a * 13 + a * 14 + a * 15 + a * 16 + a * 17 + a * 18 + a * 19 + a * 20 + a * 21 + a * 22 + a * 23 + a * 24 + a * 25 + a * 26 + a * 27 + a * 28 + a * 29 + a * 30 + a * 31 + a * 32 + a * 33 + a * 34 + a * 35 + a * 36 + a * 37 + a * 38 + a * 39 AS s FROM guarded WHERE (a = 4 OR a = 5 OR a = 6 OR a = 7 OR a = 8 OR a = 9 OR a = 10 OR a = 11 OR a = 12 OR a = 13 OR a = 14 OR a = 15 OR a = 16 OR a = 17 OR a = 18 OR a = 19 OR a = 20 OR a = 21 OR a = 22 OR a = 23 OR a = 24 OR a = 25 OR a = 26 OR a = 27 OR a = 28 OR a = 29 OR a = 30 OR a = 31 OR a = 32 OR a = 33 OR a = 34 OR a = 35 OR a = 36 OR a = 37 OR a = 38 OR a = 39 OR a = 40 OR a = 41 OR a = 42 OR a = 43) AND a <> 100 AND a <> 101 AND a <> 102 AND a <> 103 AND a <> 104 AND a <> 105 AND a <> 106 AND a <> 107 AND a <> 108 AND a <> 109 AND a <> 110 AND a <> 111 AND a <> 112 AND a <> 113 AND a <> 114 AND a <> 115 AND a <> 116 AND a <> 117 AND a <> 118 AND a <> 119 AND a <> 120 AND a <> 121 AND a <> 122 AND a <> 123 AND a <> 124 AND a <> 125 AND a <> 126 AND a <> 127 AND a <> 128 AND a <> 129 AND a <> 130 AND a <> 131 AND a <> 132 AND a <> 133 AND a <> 134 AND a <> 135 AND a <> 136 AND a <> 137 AND a <> 138 AND a <> 139
--> 0.1.0: 55b4eae647023e34 851055e2141406e6
--> 0.2.0: 55b4eae647023e34 851055e2141406e6
--> 6becdf2b: 55b4eae647023e34 851055e2141406e6
--> a452bad0: 55b4eae647023e34 851055e2141406e6
CREATE VIEW long_chain AS SELECT i + 1 + 1 + 1 + 1 + 1 + 1 + 1 + 1 + 1 + 1 + 1 + 1 + 1 + 1 + 1 + 1 + 1 + 1 + 1 + 1 + 1 + 1 + 1 + 1 + 1 + 1 + 1 + 1 + 1 + 1 + 1 + 1 + 1 + 1 + 1 + 1 + 1 + 1 + 1 + 1 AS r, i + 1 AS s FROM (VALUES (7)) AS t(i)
--> 0.1.0:
DESCRIBE long_chain
--> 0.1.0:
SELECT r, s FROM long_chain
--> 0.1.0: 43a0cb546a1a483f 985294cb8cd683ba
--> 0.2.0: 43a0cb546a1a483f 985294cb8cd683ba
--> 6becdf2b: 43a0cb546a1a483f 985294cb8cd683ba
--> a452bad0: 43a0cb546a1a483f 985294cb8cd683ba
CREATE TABLE parts (i INT, j INT) WITH ('connector' = 'values', 'rows' = '{"i":1,"j":0}')
--> 0.1.0:
SELECT TRUNCATE(9223372036854775807, -18), TRUNCATE(-12345, -2), TRUNCATE(CAST(12.345 AS DECIMAL(10, 3)), 2), TRUNCATE(4.35e0, 2), TRUNCATE(-12.9), TRUNCATE(7, 3)
--> 0.1.0: 43a0cb546a1a483f 985294cb8cd683ba
--> 0.2.0: 43a0cb546a1a483f 985294cb8cd683ba
--> 6becdf2b: 43a0cb546a1a483f 985294cb8cd683ba
--> a452bad0: 43a0cb546a1a483f 985294cb8cd683ba
SELECT TRUNCATE(CAST(4.35 AS REAL), 2), ROUND(CAST(2.675 AS REAL), 2), ROUND(CAST(1.5 AS REAL))
--> 0.1.0: 43a0cb546a1a483f 985294cb8cd683ba
--> 0.2.0: 43a0cb546a1a483f 985294cb8cd683ba
--> 6becdf2b: 43a0cb546a1a483f 985294cb8cd683ba
--> a452bad0: 43a0cb546a1a483f 985294cb8cd683ba
SELECT ROUND(887120e0, -5), ROUND(139238649.825e0, 2), ROUND(1.7e308, 2), ROUND(CAST(0.125 AS REAL), 2), ROUND(-2.5e0)
--> 0.1.0: 43a0cb546a1a483f 985294cb8cd683ba
--> 0.2.0: 43a0cb546a1a483f 985294cb8cd683ba
--> 6becdf2b: 43a0cb546a1a483f 985294cb8cd683ba
--> a452bad0: 43a0cb546a1a483f 985294cb8cd683ba
--> script tests/sql/assignment.slt
CREATE TABLE measures (id INT, d DOUBLE, x DECIMAL(10, 3), big BIGINT, l ARRAY<BIGINT>) WITH ('connector' = 'filesystem', 'path' = 'sdfs:///measures', 'format' = 'json')
--> 0.1.0:
INSERT INTO measures VALUES (1, 2.9, 2.999, 3000000000, ARRAY[1, 300]), (2, -2.9, -1.5, 5, ARRAY[2]), (3, NULL, NULL, 8, NULL)
--> 0.1.0: 43a0cb546a1a483f 8ccac56b8397f459
--> 0.2.0: 43a0cb546a1a483f 8ccac56b8397f459
--> 6becdf2b: 43a0cb546a1a483f 8ccac56b8397f459
--> a452bad0: 43a0cb546a1a483f 8ccac56b8397f459
CREATE TABLE whole (id BIGINT, i INT, b BIGINT, l ARRAY<TINYINT>) WITH ('connector' = 'filesystem', 'path' = 'sdfs:///whole', 'format' = 'json')
--> 0.1.0:
INSERT INTO whole (id, i, b) SELECT id, x, d FROM measures
--> 0.1.0: 0dbb7b16b7ac67e6 4c46f6caadb72019
--> 0.2.0: 0dbb7b16b7ac67e6 4c46f6caadb72019
--> 6becdf2b: 0dbb7b16b7ac67e6 4c46f6caadb72019
--> a452bad0: 0dbb7b16b7ac67e6 4c46f6caadb72019
SELECT id, i, b FROM whole
--> 0.1.0: 0c5c8b24fb6b9d97 2354a9ade228f4ff
--> 0.2.0: 0c5c8b24fb6b9d97 2354a9ade228f4ff
--> 6becdf2b: 0c5c8b24fb6b9d97 2354a9ade228f4ff
--> a452bad0: 0c5c8b24fb6b9d97 2354a9ade228f4ff
INSERT OVERWRITE whole (id, b) SELECT 7, AVG(big) FROM measures WHERE big < 100
--> 0.1.0: 0dbb7b16b7ac67e6 c756869f4f434a95 f963a2422596553d
--> 0.2.0: 0dbb7b16b7ac67e6 2f09f1957a9ebadf 743f2d2e5b018dd6
--> 6becdf2b: 0dbb7b16b7ac67e6 2f09f1957a9ebadf 743f2d2e5b018dd6
--> a452bad0: 0dbb7b16b7ac67e6 2f09f1957a9ebadf 743f2d2e5b018dd6
SELECT id, b FROM whole
--> 0.1.0: 0c5c8b24fb6b9d97 2354a9ade228f4ff
--> 0.2.0: 0c5c8b24fb6b9d97 2354a9ade228f4ff
--> 6becdf2b: 0c5c8b24fb6b9d97 2354a9ade228f4ff
--> a452bad0: 0c5c8b24fb6b9d97 2354a9ade228f4ff
INSERT OVERWRITE whole (i, l) VALUES (1.5, ARRAY[1]), (-1e0, ARRAY[2, 3])
--> 0.1.0: 43a0cb546a1a483f fb5b79f71f20e8c7
--> 0.2.0: 43a0cb546a1a483f fb5b79f71f20e8c7
--> 6becdf2b: 43a0cb546a1a483f fb5b79f71f20e8c7
--> a452bad0: 43a0cb546a1a483f fb5b79f71f20e8c7
SELECT i FROM whole
--> 0.1.0: 0c5c8b24fb6b9d97 2354a9ade228f4ff
--> 0.2.0: 0c5c8b24fb6b9d97 2354a9ade228f4ff
--> 6becdf2b: 0c5c8b24fb6b9d97 2354a9ade228f4ff
--> a452bad0: 0c5c8b24fb6b9d97 2354a9ade228f4ff
CREATE TABLE exact (x DECIMAL(5, 1), f FLOAT) WITH ('connector' = 'filesystem', 'path' = 'sdfs:///exact', 'format' = 'csv')
--> 0.1.0:
INSERT INTO exact SELECT x, x FROM measures
--> 0.1.0: 0dbb7b16b7ac67e6 72083271c4caa52b
--> 0.2.0: 0dbb7b16b7ac67e6 72083271c4caa52b
--> 6becdf2b: 0dbb7b16b7ac67e6 72083271c4caa52b
--> a452bad0: 0dbb7b16b7ac67e6 72083271c4caa52b
INSERT INTO exact SELECT d, big FROM measures WHERE id = 2
--> 0.1.0: 0dbb7b16b7ac67e6 72083271c4caa52b
--> 0.2.0: 0dbb7b16b7ac67e6 72083271c4caa52b
--> 6becdf2b: 0dbb7b16b7ac67e6 72083271c4caa52b
--> a452bad0: 0dbb7b16b7ac67e6 72083271c4caa52b
SELECT x, f FROM exact
--> 0.1.0: eab86b9fb5a830f4 f394c7c5669fe865
--> 0.2.0: eab86b9fb5a830f4 f394c7c5669fe865
--> 6becdf2b: eab86b9fb5a830f4 f394c7c5669fe865
--> a452bad0: eab86b9fb5a830f4 f394c7c5669fe865
CREATE TABLE others (t BOOLEAN, at TIMESTAMP(3), i INT) WITH ('connector' = 'blackhole')
--> 0.1.0:
CREATE TABLE nested (r ROW<n INT, ts TIMESTAMP(3)>) WITH ('connector' = 'filesystem', 'path' = 'sdfs:///nested', 'format' = 'json')
--> 0.1.0:
INSERT INTO nested SELECT ROW(CAST(7 AS BIGINT), CAST('1969-12-31 23:59:59.9995' AS TIMESTAMP(6)))
--> 0.1.0: 43a0cb546a1a483f 62cd7ac430329e08
--> 0.2.0: 43a0cb546a1a483f 62cd7ac430329e08
--> 6becdf2b: 43a0cb546a1a483f 62cd7ac430329e08
--> a452bad0: 43a0cb546a1a483f 62cd7ac430329e08
SELECT CAST(r.ts AS STRING) FROM nested
--> 0.1.0: 30b1b1bfb0e8cd31 884ede2b49116abd
--> 0.2.0: 30b1b1bfb0e8cd31 884ede2b49116abd
--> 6becdf2b: 30b1b1bfb0e8cd31 884ede2b49116abd
--> a452bad0: 30b1b1bfb0e8cd31 884ede2b49116abd
--> script tests/sql/batch_mode.slt
CREATE TABLE sales (region STRING, product STRING, amount INT, tags ARRAY<STRING>, ts TIMESTAMP(3), WATERMARK FOR ts AS ts) WITH ('connector' = 'values', 'rows' = '
{"region": "north", "product": "tea", "amount": 5, "tags": ["a", "b"], "ts": "2024-01-01 00:00:01"}
{"region": "north", "product": "rice", "amount": 7, "tags": [], "ts": "2024-01-01 00:00:02"}
{"region": "south", "product": "tea", "amount": 3, "tags": ["c"], "ts": "2024-01-01 00:00:03"}
{"region": "south", "product": "salt", "ts": "2024-01-01 00:00:04"}
{"region": "south", "product": "rice", "amount": 9, "tags": ["a", "c"], "ts": "2024-01-01 00:00:05"}')
--> 0.1.0:
CREATE TABLE prices (product STRING, price DECIMAL(6, 2)) WITH ('connector' = 'values', 'rows' = '
{"product": "tea", "price": 1.50}
{"product": "rice", "price": 0.25}
{"product": "milk", "price": 2}')
--> 0.1.0:
CREATE TABLE ranked (place BIGINT, region STRING, product STRING, amount INT) WITH ('connector' = 'filesystem', 'path' = 'sdfs:///ranked', 'format' = 'csv')
--> 0.1.0:
INSERT INTO ranked SELECT ROW_NUMBER() OVER (PARTITION BY region ORDER BY amount DESC, product), region, product, amount FROM sales
--> 0.1.0: 125199be4f196db0 6a0540aa5c8933bf 89fe9eca3f46fd87
--> 0.2.0: 401b0eeef4165cd3 6a0540aa5c8933bf 73a8e3ab1bbd8e4a
--> 6becdf2b: 401b0eeef4165cd3 6a0540aa5c8933bf 73a8e3ab1bbd8e4a
--> a452bad0: 401b0eeef4165cd3 6a0540aa5c8933bf 73a8e3ab1bbd8e4a
SELECT * FROM ranked ORDER BY region, place
--> 0.1.0: bdc1d9de76aa2b20 cecf7a057d1fcaca
--> 0.2.0: bdc1d9de76aa2b20 cecf7a057d1fcaca
--> 6becdf2b: bdc1d9de76aa2b20 cecf7a057d1fcaca
--> a452bad0: bdc1d9de76aa2b20 cecf7a057d1fcaca
CREATE TABLE greatest (product STRING, amount INT) WITH ('connector' = 'filesystem', 'path' = 'sdfs:///greatest', 'format' = 'csv')
--> 0.1.0:
INSERT INTO greatest SELECT product, amount FROM sales WHERE amount IS NOT NULL ORDER BY amount DESC LIMIT 2
--> 0.1.0: 6a0540aa5c8933bf 6d18470a25c2abd6 e97af7e226a0fc05 f2bf47dee7893c2c
--> 0.2.0: 3e72f0a3327f954b 6a0540aa5c8933bf 813913d83e21f63d e747b636ee31182d
--> 6becdf2b: 3e72f0a3327f954b 6a0540aa5c8933bf 813913d83e21f63d e747b636ee31182d
--> a452bad0: 3e72f0a3327f954b 6a0540aa5c8933bf 813913d83e21f63d e747b636ee31182d
SELECT * FROM greatest
--> 0.1.0: 5f134731877e8713 643eb3e3f26d1996
--> 0.2.0: 5f134731877e8713 643eb3e3f26d1996
--> 6becdf2b: 5f134731877e8713 643eb3e3f26d1996
--> a452bad0: 5f134731877e8713 643eb3e3f26d1996
INSERT OVERWRITE greatest SELECT product, SUM(amount) FROM sales GROUP BY product ORDER BY 2 DESC, 1 LIMIT 2 OFFSET 1
--> 0.1.0: 6a0540aa5c8933bf b378f64eeca37b85 cc66adfaaf754816 ec5a9bf6e33f7836 f72085a9c6714405
--> 0.2.0: 17e731e5455ac67a 6a0540aa5c8933bf b0ed481d08008da0 b69b7662c6a258da e39086582b9b5bca
--> 6becdf2b: 17e731e5455ac67a 6a0540aa5c8933bf b0ed481d08008da0 b69b7662c6a258da e39086582b9b5bca
--> a452bad0: 17e731e5455ac67a 6a0540aa5c8933bf b0ed481d08008da0 b69b7662c6a258da e39086582b9b5bca
SELECT * FROM greatest
--> 0.1.0: 5f134731877e8713 643eb3e3f26d1996
--> 0.2.0: 5f134731877e8713 643eb3e3f26d1996
--> 6becdf2b: 5f134731877e8713 643eb3e3f26d1996
--> a452bad0: 5f134731877e8713 643eb3e3f26d1996
CREATE TABLE totals (product STRING, total DOUBLE) WITH ('connector' = 'filesystem', 'path' = 'sdfs:///totals', 'format' = 'json')
--> 0.1.0:
INSERT INTO totals SELECT COALESCE(s.product, p.product), SUM(s.amount * p.price) FROM sales s FULL JOIN prices p ON s.product = p.product GROUP BY 1
--> 0.1.0: 0fa92add56fd7690 13e26cc4ae7ff540 4b217e22db8ac930 6a0540aa5c8933bf f1b6d3f7ce1cb08b
--> 0.2.0: 0f39cfd884ac63d7 13e26cc4ae7ff540 1778c7e553d94bb7 6a0540aa5c8933bf c704edee7dd7f415
--> 6becdf2b: 0f39cfd884ac63d7 13e26cc4ae7ff540 1778c7e553d94bb7 6a0540aa5c8933bf c704edee7dd7f415
--> a452bad0: 0f39cfd884ac63d7 13e26cc4ae7ff540 1778c7e553d94bb7 6a0540aa5c8933bf c704edee7dd7f415
SELECT * FROM totals
--> 0.1.0: c88cd91fb148d44f cee291cc57617a8c
--> 0.2.0: c88cd91fb148d44f cee291cc57617a8c
--> 6becdf2b: c88cd91fb148d44f cee291cc57617a8c
--> a452bad0: c88cd91fb148d44f cee291cc57617a8c
INSERT OVERWRITE totals SELECT product, amount FROM sales s WHERE amount > (SELECT AVG(amount) FROM sales o WHERE o.region = s.region)
--> 0.1.0: 0e583a87f6e96fea 37b9372dad812764 6a0540aa5c8933bf 7fb94b33f4a28d98 e2015282ad0b07c0
--> 0.2.0: 332950bf09a0d4ee 6a0540aa5c8933bf 880c6fcf07749c84 a2a35c013c09d152 e3df5f36f597cbfb
--> 6becdf2b: 332950bf09a0d4ee 6a0540aa5c8933bf 880c6fcf07749c84 a2a35c013c09d152 e3df5f36f597cbfb
--> a452bad0: 332950bf09a0d4ee 6a0540aa5c8933bf 880c6fcf07749c84 a2a35c013c09d152 e3df5f36f597cbfb
SELECT * FROM totals
--> 0.1.0: c88cd91fb148d44f cee291cc57617a8c
--> 0.2.0: c88cd91fb148d44f cee291cc57617a8c
--> 6becdf2b: c88cd91fb148d44f cee291cc57617a8c
--> a452bad0: c88cd91fb148d44f cee291cc57617a8c
INSERT OVERWRITE totals SELECT product, price FROM prices WHERE product NOT IN (SELECT product FROM sales)
--> 0.1.0: 13e26cc4ae7ff540 35487a69a03c7769 6a0540aa5c8933bf bcba6f621fe2da46 d468f97b65f07d84
--> 0.2.0: 13e26cc4ae7ff540 25bd3580a2cd43d5 6a0540aa5c8933bf 81c85ca7a510993e 91a37d0de0bd7444
--> 6becdf2b: 13e26cc4ae7ff540 25bd3580a2cd43d5 6a0540aa5c8933bf 81c85ca7a510993e 91a37d0de0bd7444
--> a452bad0: 13e26cc4ae7ff540 25bd3580a2cd43d5 6a0540aa5c8933bf 81c85ca7a510993e 91a37d0de0bd7444
SELECT * FROM totals
--> 0.1.0: c88cd91fb148d44f cee291cc57617a8c
--> 0.2.0: c88cd91fb148d44f cee291cc57617a8c
--> 6becdf2b: c88cd91fb148d44f cee291cc57617a8c
--> a452bad0: c88cd91fb148d44f cee291cc57617a8c
CREATE TABLE tags (product STRING, tag STRING) WITH ('connector' = 'filesystem', 'path' = 'sdfs:///tags', 'format' = 'csv')
--> 0.1.0:
INSERT INTO tags SELECT product, UNNEST(tags) FROM sales
--> 0.1.0: 373eac5f5c17ed1b 6a0540aa5c8933bf
--> 0.2.0: 373eac5f5c17ed1b 6a0540aa5c8933bf
--> 6becdf2b: 373eac5f5c17ed1b 6a0540aa5c8933bf
--> a452bad0: 373eac5f5c17ed1b 6a0540aa5c8933bf
SELECT * FROM tags
--> 0.1.0: a12012f314463c0a caf4e5d247600540
--> 0.2.0: a12012f314463c0a caf4e5d247600540
--> 6becdf2b: a12012f314463c0a caf4e5d247600540
--> a452bad0: a12012f314463c0a caf4e5d247600540
INSERT OVERWRITE tags SELECT product, region FROM sales EXCEPT ALL SELECT product, 'south' FROM prices
--> 0.1.0: 106453ea79d30911 13e26cc4ae7ff540 6a0540aa5c8933bf 6d4ae32f3bbff34a 7112b9cde1f708e9 c0338d4fed71773e e4435507ad99bd5b
--> 0.2.0: 13e26cc4ae7ff540 1aeef1926812bdfc 465e2e5ebdd7a69c 6822f1c57a0c2dac 6a0540aa5c8933bf 7fb1a077c4cbf48b e7dc768e8542fb1a
--> 6becdf2b: 13e26cc4ae7ff540 1aeef1926812bdfc 465e2e5ebdd7a69c 6822f1c57a0c2dac 6a0540aa5c8933bf 7fb1a077c4cbf48b e7dc768e8542fb1a
--> a452bad0: 13e26cc4ae7ff540 1aeef1926812bdfc 465e2e5ebdd7a69c 6822f1c57a0c2dac 6a0540aa5c8933bf 7fb1a077c4cbf48b e7dc768e8542fb1a
SELECT * FROM tags
--> 0.1.0: a12012f314463c0a caf4e5d247600540
--> 0.2.0: a12012f314463c0a caf4e5d247600540
--> 6becdf2b: a12012f314463c0a caf4e5d247600540
--> a452bad0: a12012f314463c0a caf4e5d247600540
INSERT OVERWRITE tags SELECT product, LAG(tag) OVER (ORDER BY product, tag) FROM tags
--> 0.1.0: 1d0635584348bdcb a12012f314463c0a f5e52edb6066409d
--> 0.2.0: 812771be577089b4 9111f3b3e265deaa a12012f314463c0a
--> 6becdf2b: 812771be577089b4 9111f3b3e265deaa a12012f314463c0a
--> a452bad0: 812771be577089b4 9111f3b3e265deaa a12012f314463c0a
SELECT * FROM tags
--> 0.1.0: a12012f314463c0a caf4e5d247600540
--> 0.2.0: a12012f314463c0a caf4e5d247600540
--> 6becdf2b: a12012f314463c0a caf4e5d247600540
--> a452bad0: a12012f314463c0a caf4e5d247600540
SELECT * FROM greatest
--> 0.1.0: 5f134731877e8713 643eb3e3f26d1996
--> 0.2.0: 5f134731877e8713 643eb3e3f26d1996
--> 6becdf2b: 5f134731877e8713 643eb3e3f26d1996
--> a452bad0: 5f134731877e8713 643eb3e3f26d1996
SET 'execution.runtime-mode' = 'batch'; INSERT OVERWRITE tags SELECT region, MAX(product) FROM sales GROUP BY region
--> 0.1.0: 423e00b43e65174f 7537325c2da37f7b
--> 0.2.0: 423e00b43e65174f 7537325c2da37f7b
--> 6becdf2b: 423e00b43e65174f 7537325c2da37f7b
--> a452bad0: 423e00b43e65174f 7537325c2da37f7b
SELECT * FROM tags
--> 0.1.0: a12012f314463c0a caf4e5d247600540
--> 0.2.0: a12012f314463c0a caf4e5d247600540
--> 6becdf2b: a12012f314463c0a caf4e5d247600540
--> a452bad0: a12012f314463c0a caf4e5d247600540
CREATE TABLE numbers (n BIGINT) WITH ('connector' = 'datagen')
--> 0.1.0:
CREATE TABLE nothing (n BIGINT) WITH ('connector' = 'blackhole')
--> 0.1.0:
SET 'execution.runtime-mode' = 'streaming'; SELECT COUNT(*) FROM tags
--> 0.1.0: 0d09f877242ad170 65d05075af56d253 a12012f314463c0a
--> 0.2.0: 739a9639ef0639a8 a12012f314463c0a bc94c955e677b001
--> 6becdf2b: 739a9639ef0639a8 a12012f314463c0a bc94c955e677b001
--> a452bad0: 739a9639ef0639a8 a12012f314463c0a bc94c955e677b001
EXECUTE STATEMENT SET BEGIN INSERT OVERWRITE tags SELECT region, product FROM sales; INSERT OVERWRITE greatest SELECT product, amount FROM sales ORDER BY amount DESC LIMIT 1; END
--> 0.1.0: 031f3411880f1f23 1c1b16687a86f4d7 373eac5f5c17ed1b 6a0540aa5c8933bf d3529a14bbe6f332
--> 0.2.0: 3504df40cf8a256b 373eac5f5c17ed1b 39c440dc554fff5a 453dcf27c3a7e18f 6a0540aa5c8933bf
--> 6becdf2b: 3504df40cf8a256b 373eac5f5c17ed1b 39c440dc554fff5a 453dcf27c3a7e18f 6a0540aa5c8933bf
--> a452bad0: 3504df40cf8a256b 373eac5f5c17ed1b 39c440dc554fff5a 453dcf27c3a7e18f 6a0540aa5c8933bf
SELECT * FROM tags
--> 0.1.0: a12012f314463c0a caf4e5d247600540
--> 0.2.0: a12012f314463c0a caf4e5d247600540
--> 6becdf2b: a12012f314463c0a caf4e5d247600540
--> a452bad0: a12012f314463c0a caf4e5d247600540
SELECT * FROM greatest
--> 0.1.0: 5f134731877e8713 643eb3e3f26d1996
--> 0.2.0: 5f134731877e8713 643eb3e3f26d1996
--> 6becdf2b: 5f134731877e8713 643eb3e3f26d1996
--> a452bad0: 5f134731877e8713 643eb3e3f26d1996
CREATE TABLE many (n BIGINT) WITH ('connector' = 'datagen', 'rows-per-second' = '100000000', 'number-of-rows' = '300000', 'fields.n.kind' = 'sequence', 'fields.n.start' = '1', 'fields.n.end' = '300000')
--> 0.1.0:
INSERT OVERWRITE ranked SELECT n, '', '', 0 FROM many ORDER BY n DESC LIMIT 200000
--> 0.1.0: 2d489b63d439b083 85fd34f767af5dbe 8c1259984c4c9cc7 bc4d3d46c6c13582
--> 0.2.0: 22bcfdf50e25757d 3763b7a1f4cf8cbe 85fd34f767af5dbe ecbd2e11b5bcc435
--> 6becdf2b: 22bcfdf50e25757d 3763b7a1f4cf8cbe 85fd34f767af5dbe ecbd2e11b5bcc435
--> a452bad0: 22bcfdf50e25757d 3763b7a1f4cf8cbe 85fd34f767af5dbe ecbd2e11b5bcc435
SELECT COUNT(*), MIN(place), MAX(place) FROM ranked
--> 0.1.0: 61a0f8747b1d1116 cecf7a057d1fcaca ea6e3ea2b68b02b0
--> 0.2.0: 3baa95462a42a131 b569bdb92357a659 cecf7a057d1fcaca
--> 6becdf2b: 3baa95462a42a131 b569bdb92357a659 cecf7a057d1fcaca
--> a452bad0: 3baa95462a42a131 b569bdb92357a659 cecf7a057d1fcaca
CREATE TABLE nested (id INT, d DOUBLE, r ROW<x INT, y STRING>, m MAP<STRING, INT>) WITH ('connector' = 'values', 'rows' = '
{"id": 1, "d": 2.5, "r": {"x": 1, "y": "p"}, "m": {"k": 1}}
{"id": 2, "d": -1, "r": {"x": 5, "y": "q"}, "m": {"k": 7}}
{"id": 3}')
--> 0.1.0:
CREATE TABLE numbered (a INT) WITH ('connector' = 'filesystem', 'path' = 'sdfs:///numbered', 'format' = 'csv')
--> 0.1.0:
SET 'execution.runtime-mode' = 'batch'; INSERT OVERWRITE numbered SELECT r.x FROM nested
--> 0.1.0: 3a7a069ef3030255 7537325c2da37f7b
--> 0.2.0: 3a7a069ef3030255 7537325c2da37f7b
--> 6becdf2b: 3a7a069ef3030255 7537325c2da37f7b
--> a452bad0: 3a7a069ef3030255 7537325c2da37f7b
INSERT INTO numbered SELECT m['k'] + 10 FROM nested ORDER BY id LIMIT 2
--> 0.1.0: 0f3072840daac65f 5c1ea267fae103a4 884ede2b49116abd b151db82d273c1dd
--> 0.2.0: 70293da5c550e29e 884ede2b49116abd 8a9af850202fe5d2 a4fe9abeb8ffea96
--> 6becdf2b: 70293da5c550e29e 884ede2b49116abd 8a9af850202fe5d2 a4fe9abeb8ffea96
--> a452bad0: 70293da5c550e29e 884ede2b49116abd 8a9af850202fe5d2 a4fe9abeb8ffea96
INSERT INTO numbered SELECT MAX(a.r.x) + 20 FROM nested a JOIN nested b ON a.r.x = b.r.x
--> 0.1.0: 0f3cec2a985a1f2d 4f3817542ae820e3 884ede2b49116abd 894b10f78779106c
--> 0.2.0: 62880ca89b4f3502 70a94f8e9a741fde 884ede2b49116abd e09871379fc80e1c
--> 6becdf2b: 62880ca89b4f3502 70a94f8e9a741fde 884ede2b49116abd e09871379fc80e1c
--> a452bad0: 62880ca89b4f3502 70a94f8e9a741fde 884ede2b49116abd e09871379fc80e1c
INSERT INTO numbered SELECT (SELECT MAX(r.x) FROM nested) + id + 30 FROM nested
--> 0.1.0: 1adbf8cc2b0645ca 5269f670859ccbda 884ede2b49116abd d7412f007e158e5c
--> 0.2.0: 0455ac40566b56a5 63a25794e3f61f91 884ede2b49116abd fb9ddf5123516bc6
--> 6becdf2b: 0455ac40566b56a5 63a25794e3f61f91 884ede2b49116abd fb9ddf5123516bc6
--> a452bad0: 0455ac40566b56a5 63a25794e3f61f91 884ede2b49116abd fb9ddf5123516bc6
SELECT a FROM numbered
--> 0.1.0: 2243107f01ae1a64 f88161e2a0854dab
--> 0.2.0: 2243107f01ae1a64 f88161e2a0854dab
--> 6becdf2b: 2243107f01ae1a64 f88161e2a0854dab
--> a452bad0: 2243107f01ae1a64 f88161e2a0854dab
INSERT OVERWRITE numbered SELECT id FROM nested ORDER BY id LIMIT 0
--> 0.1.0: 522786521e4e0f51 884ede2b49116abd 9c2f2956215afc35 c5672ff41729bea0
--> 0.2.0: 4b67a00684877fc3 6a48f85015cf4385 6e63de5b8afc8094 884ede2b49116abd
--> 6becdf2b: 4b67a00684877fc3 6a48f85015cf4385 6e63de5b8afc8094 884ede2b49116abd
--> a452bad0: 4b67a00684877fc3 6a48f85015cf4385 6e63de5b8afc8094 884ede2b49116abd
SELECT COUNT(*) FROM numbered
--> 0.1.0: 04b08402c6e12eed 2243107f01ae1a64 929a1fef71c4122f
--> 0.2.0: 2243107f01ae1a64 999005571cbcf317 c59fd50973856cea
--> 6becdf2b: 2243107f01ae1a64 999005571cbcf317 c59fd50973856cea
--> a452bad0: 2243107f01ae1a64 999005571cbcf317 c59fd50973856cea
SET 'execution.runtime-mode' = 'batch'; INSERT OVERWRITE numbered SELECT MAX(id) FROM nested WHERE 1 = 0
--> 0.1.0: 3a7a069ef3030255 7537325c2da37f7b
--> 0.2.0: 3a7a069ef3030255 7537325c2da37f7b
--> 6becdf2b: 3a7a069ef3030255 7537325c2da37f7b
--> a452bad0: 3a7a069ef3030255 7537325c2da37f7b
SELECT a FROM numbered
--> 0.1.0: 2243107f01ae1a64 f88161e2a0854dab
--> 0.2.0: 2243107f01ae1a64 f88161e2a0854dab
--> 6becdf2b: 2243107f01ae1a64 f88161e2a0854dab
--> a452bad0: 2243107f01ae1a64 f88161e2a0854dab
SET 'execution.runtime-mode' = 'batch'; INSERT OVERWRITE numbered SELECT COUNT(*) FROM nested a LEFT JOIN (SELECT * FROM nested WHERE FALSE) b ON a.id = b.id WHERE b.r IS NULL
--> 0.1.0: 3a7a069ef3030255 7537325c2da37f7b
--> 0.2.0: 3a7a069ef3030255 7537325c2da37f7b
--> 6becdf2b: 3a7a069ef3030255 7537325c2da37f7b
--> a452bad0: 3a7a069ef3030255 7537325c2da37f7b
SELECT a FROM numbered
--> 0.1.0: 2243107f01ae1a64 f88161e2a0854dab
--> 0.2.0: 2243107f01ae1a64 f88161e2a0854dab
--> 6becdf2b: 2243107f01ae1a64 f88161e2a0854dab
--> a452bad0: 2243107f01ae1a64 f88161e2a0854dab
CREATE TABLE whole_rows (a INT, r ROW<x INT, y STRING>, m MAP<STRING, INT>) WITH ('connector' = 'filesystem', 'path' = 'sdfs:///whole_rows', 'format' = 'json')
--> 0.1.0:
SET 'execution.runtime-mode' = 'batch'; INSERT INTO whole_rows VALUES (1, ROW(1, 'a'), MAP['k', 4])
--> 0.1.0: 7537325c2da37f7b ba89637e4ac3ae13
--> 0.2.0: 7537325c2da37f7b ba89637e4ac3ae13
--> 6becdf2b: 7537325c2da37f7b ba89637e4ac3ae13
--> a452bad0: 7537325c2da37f7b ba89637e4ac3ae13
SELECT a, r.x, r.y, m['k'] FROM whole_rows
--> 0.1.0: 2153261b5b5fbdd0 3dd8b41a477befc7
--> 0.2.0: 2153261b5b5fbdd0 3dd8b41a477befc7
--> 6becdf2b: 2153261b5b5fbdd0 3dd8b41a477befc7
--> a452bad0: 2153261b5b5fbdd0 3dd8b41a477befc7
SET 'execution.runtime-mode' = 'batch'; INSERT OVERWRITE numbered SELECT id FROM nested WHERE id <> 10 AND id <> 11 AND id <> 12 AND id <> 13 AND id <> 14 AND id <> 15 AND id <> 16 AND id <> 17 AND id <> 18 AND id <> 19 AND id <> 20 AND id <> 21 AND id <> 22 AND id <> 23 AND id <> 24 AND id <> 25 AND id <> 26 AND id <> 27 AND id <> 28 AND id <> 29 AND id <> 30 AND id <> 31 AND id <> 32 AND id <> 33 AND id <> 34 AND id <> 35 AND id <> 36 AND id <> 37 AND id <> 38 AND id <> 39 AND id <> 40 AND id <> 41 AND id <> 42 AND id <> 43 AND id <> 44 AND id <> 45 AND id <> 46 AND id <> 47 AND id <> 48 AND id <> 49 AND id <> 50 AND id <> 51 AND id <> 52 AND id <> 53 AND id <> 54 AND id <> 55 AND id <> 56 AND id <> 57 AND id <> 58 AND id <> 59 AND id <> 60 AND id <> 61 AND id <> 62 AND id <> 63 AND id <> 64 AND id <> 65 AND id <> 66 AND id <> 67 AND id <> 68 AND id <> 69 AND id <> 70 AND id <> 71 AND id <> 72 AND id <> 73 AND id <> 74 AND id <> 75 AND id <> 76 AND id <> 77 AND id <> 78 AND id <> 79 AND id <> 80 AND id <> 81 AND id <> 82 AND id <> 83 AND id <> 84 AND id <> 85 AND id <> 86 AND id <> 87 AND id <> 88 AND id <> 89 AND id <> 90 AND id <> 91 AND id <> 92 AND id <> 93 AND id <> 94 AND id <> 95 AND id <> 96 AND id <> 97 AND id <> 98 AND id <> 99 AND id <> 100 AND id <> 101 AND id <> 102 AND id <> 103 AND id <> 104 AND id <> 105 AND id <> 106 AND id <> 107 AND id <> 108 AND id <> 109 AND id <> 110 AND id <> 111 AND id <> 112 AND id <> 113 AND id <> 114 AND id <> 115 AND id <> 116 AND id <> 117 AND id <> 118 AND id <> 119 AND id <> 120 AND id <> 121 AND id <> 122 AND id <> 123 AND id <> 124 AND id <> 125 AND id <> 126 AND id <> 127 AND id <> 128 AND id <> 129 AND id <> 130 AND id <> 131 AND id <> 132 AND id <> 133 AND id <> 134 AND id <> 135 AND id <> 136 AND id <> 137 AND id <> 138 AND id <> 139 AND id <> 140 AND id <> 141 AND id <> 142 AND id <> 143 AND id <> 144 AND id <> 145 AND id <> 146 AND id <> 147 AND id <> 148 AND id <> 149 AND id <> 150 AND id <> 151 AND id <> 152 AND id <> 153 AND id <> 154 AND id <> 155 AND id <> 156 AND id <> 157 AND id <> 158 AND id <> 159 AND id <> 160 AND id <> 161 AND id <> 162 AND id <> 163 AND id <> 164 AND id <> 165 AND id <> 166 AND id <> 167 AND id <> 168 AND id <> 169 AND id <> 170 AND id <> 171 AND id <> 172 AND id <> 173 AND id <> 174 AND id <> 175 AND id <> 176 AND id <> 177 AND id <> 178 AND id <> 179 AND id <> 180 AND id <> 181 AND id <> 182 AND id <> 183 AND id <> 184 AND id <> 185 AND id <> 186 AND id <> 187 AND id <> 188 AND id <> 189 AND id <> 190 AND id <> 191 AND id <> 192 AND id <> 193 AND id <> 194 AND id <> 195 AND id <> 196 AND id <> 197 AND id <> 198 AND id <> 199
--> 0.1.0: 3a7a069ef3030255 7537325c2da37f7b
--> 0.2.0: 3a7a069ef3030255 7537325c2da37f7b
--> 6becdf2b: 3a7a069ef3030255 7537325c2da37f7b
--> a452bad0: 3a7a069ef3030255 7537325c2da37f7b
SELECT COUNT(*) FROM numbered
--> 0.1.0: 04b08402c6e12eed 2243107f01ae1a64 929a1fef71c4122f
--> 0.2.0: 2243107f01ae1a64 999005571cbcf317 c59fd50973856cea
--> 6becdf2b: 2243107f01ae1a64 999005571cbcf317 c59fd50973856cea
--> a452bad0: 2243107f01ae1a64 999005571cbcf317 c59fd50973856cea
SET 'execution.runtime-mode' = 'batch'; INSERT OVERWRITE numbered SELECT CAST(d + d - d + d - d + d - d + d - d + d - d + d - d + d - d + d - d + d - d + d - d + d - d + d - d + d - d + d - d + d - d + d - d + d - d + d - d + d - d + d - d + d - d + d - d + d - d + d - d + d - d + d - d + d - d + d - d + d - d + d - d + d - d + d - d + d - d + d - d + d - d + d - d + d - d + d - d + d - d + d - d AS INT) FROM nested
--> 0.1.0: 3a7a069ef3030255 7537325c2da37f7b
--> 0.2.0: 3a7a069ef3030255 7537325c2da37f7b
--> 6becdf2b: 3a7a069ef3030255 7537325c2da37f7b
--> a452bad0: 3a7a069ef3030255 7537325c2da37f7b
CREATE TABLE articles (id INT, x INT, tags ARRAY<STRING>) WITH ('connector' = 'filesystem', 'path' = 'sdfs:///batch/articles', 'format' = 'json')
--> 0.1.0:
INSERT INTO articles VALUES (1, 10, ARRAY['a', 'b']), (2, 20, NULL), (3, 30, ARRAY['c', CAST(NULL AS STRING)]), (4, 40, CAST(ARRAY[] AS ARRAY<STRING>))
--> 0.1.0: 0f83f3f7b8a94c2e 43a0cb546a1a483f
--> 0.2.0: 0f83f3f7b8a94c2e 43a0cb546a1a483f
--> 6becdf2b: 0f83f3f7b8a94c2e 43a0cb546a1a483f
--> a452bad0: 0f83f3f7b8a94c2e 43a0cb546a1a483f
SELECT id, tag FROM articles CROSS JOIN UNNEST(tags) AS u (tag)
--> 0.1.0: a7024194acd5ee85 c83b42655323d36f
--> 0.2.0: a7024194acd5ee85 c83b42655323d36f
--> 6becdf2b: a7024194acd5ee85 c83b42655323d36f
--> a452bad0: a7024194acd5ee85 c83b42655323d36f
SELECT id, u.x FROM articles AS a LEFT JOIN UNNEST(ARRAY_APPEND(a.tags, CAST(a.x AS STRING))) AS u (x) ON TRUE WHERE u.x <> 'b'
--> 0.1.0: a7024194acd5ee85 c83b42655323d36f
--> 0.2.0: a7024194acd5ee85 c83b42655323d36f
--> 6becdf2b: a7024194acd5ee85 c83b42655323d36f
--> a452bad0: a7024194acd5ee85 c83b42655323d36f
SELECT id, tag FROM articles LEFT JOIN UNNEST(tags) AS u (tag) ON TRUE WHERE id > 1
--> 0.1.0: a7024194acd5ee85 c83b42655323d36f
--> 0.2.0: a7024194acd5ee85 c83b42655323d36f
--> 6becdf2b: a7024194acd5ee85 c83b42655323d36f
--> a452bad0: a7024194acd5ee85 c83b42655323d36f
CREATE TABLE tagged (tag STRING, c BIGINT) WITH ('connector' = 'filesystem', 'path' = 'sdfs:///batch/tagged', 'format' = 'csv')
--> 0.1.0:
INSERT INTO tagged SELECT u.tag, COUNT(*) FROM articles, UNNEST(tags) AS u (tag), UNNEST(articles.tags) AS w (other) WHERE u.tag IS NOT NULL GROUP BY u.tag
--> 0.1.0: 650ffc80b596961c a6331ba8c5151966 a7024194acd5ee85
--> 0.2.0: 143c47964d447d4f 23d3a3a1816a8001 a7024194acd5ee85
--> 6becdf2b: 143c47964d447d4f 23d3a3a1816a8001 a7024194acd5ee85
--> a452bad0: 143c47964d447d4f 23d3a3a1816a8001 a7024194acd5ee85
SELECT * FROM tagged
--> 0.1.0: 1793065d104fcbb4 d646ef65b77acbd0
--> 0.2.0: 1793065d104fcbb4 d646ef65b77acbd0
--> 6becdf2b: 1793065d104fcbb4 d646ef65b77acbd0
--> a452bad0: 1793065d104fcbb4 d646ef65b77acbd0
SELECT id, tag FROM articles JOIN UNNEST(tags) AS u (tag) ON u.tag <> 'a' AND x = id * 10
--> 0.1.0: a7024194acd5ee85 c83b42655323d36f
--> 0.2.0: a7024194acd5ee85 c83b42655323d36f
--> 6becdf2b: a7024194acd5ee85 c83b42655323d36f
--> a452bad0: a7024194acd5ee85 c83b42655323d36f
SELECT id, u, unnest FROM articles CROSS JOIN UNNEST(tags) AS u CROSS JOIN UNNEST(ARRAY[1]) WHERE id = 1
--> 0.1.0: a7024194acd5ee85 c83b42655323d36f
--> 0.2.0: a7024194acd5ee85 c83b42655323d36f
--> 6becdf2b: a7024194acd5ee85 c83b42655323d36f
--> a452bad0: a7024194acd5ee85 c83b42655323d36f
CREATE TABLE left_rows (k STRING, i INT, v INT) WITH ('connector' = 'filesystem', 'path' = 'sdfs:///sides/left', 'format' = 'json')
--> 0.1.0:
CREATE TABLE right_rows (k STRING, i INT, v INT) WITH ('connector' = 'filesystem', 'path' = 'sdfs:///sides/right', 'format' = 'json')
--> 0.1.0:
INSERT INTO left_rows VALUES (NULL, 1, 2), ('q', 5, 6)
--> 0.1.0: 43a0cb546a1a483f 91c3e6920b93122a
--> 0.2.0: 43a0cb546a1a483f 91c3e6920b93122a
--> 6becdf2b: 43a0cb546a1a483f 91c3e6920b93122a
--> a452bad0: 43a0cb546a1a483f 91c3e6920b93122a
INSERT INTO right_rows VALUES ('R', 2, 3), ('S', 7, 1)
--> 0.1.0: 43a0cb546a1a483f c5a6578f0fcb6209
--> 0.2.0: 43a0cb546a1a483f c5a6578f0fcb6209
--> 6becdf2b: 43a0cb546a1a483f c5a6578f0fcb6209
--> a452bad0: 43a0cb546a1a483f c5a6578f0fcb6209
SELECT r.k, l.i + l.v AS x FROM left_rows AS l RIGHT JOIN right_rows AS r ON l.v = r.i WHERE l.k IS NULL
--> 0.1.0: 23988ca35cd7519d 2cd491f2e160371a 3fbf29d75aea92b7 d2e543eaf3f86a2e
--> 0.2.0: 3fbf29d75aea92b7 ad132ba094a70d8d d2e543eaf3f86a2e fa5f8b048f8fce43
--> 6becdf2b: 3fbf29d75aea92b7 ad132ba094a70d8d d2e543eaf3f86a2e fa5f8b048f8fce43
--> a452bad0: 3fbf29d75aea92b7 ad132ba094a70d8d d2e543eaf3f86a2e fa5f8b048f8fce43
SELECT r.k, r.i + r.v, l.i + r.v, CASE WHEN l.i IS NULL THEN r.i ELSE l.v END FROM left_rows AS l FULL JOIN right_rows AS r ON l.v = r.i WHERE l.k IS NULL
--> 0.1.0: 3fbf29d75aea92b7 bf012fcd7986c803 d2e543eaf3f86a2e f2f00cf7f6f6cc13
--> 0.2.0: 3fbf29d75aea92b7 d2e543eaf3f86a2e f40335a25c8a0366 f6687a11e9c3bc13
--> 6becdf2b: 3fbf29d75aea92b7 d2e543eaf3f86a2e f40335a25c8a0366 f6687a11e9c3bc13
--> a452bad0: 3fbf29d75aea92b7 d2e543eaf3f86a2e f40335a25c8a0366 f6687a11e9c3bc13
--> script tests/sql/batch_rules.slt
CREATE TABLE ones (x INT) WITH ('connector' = 'values', 'rows' = '{"x":1}
{"x":null}')
--> 0.1.0:
CREATE TABLE pairs (x INT, y INT) WITH ('connector' = 'values', 'rows' = '{"x":1,"y":4}
{"x":2,"y":3}
{"x":3,"y":2}
{"x":4,"y":1}')
--> 0.1.0:
SELECT a.x, b.x, c.x FROM ones AS a JOIN ones AS b ON a.x = b.x JOIN ones AS c ON c.x IS NOT DISTINCT FROM a.x
--> 0.1.0: 5b0f14018bed67dd 80893dafcb49cf92 8d1760826922b091 d72bef397c2a1bd2
--> 0.2.0: 54e6d09a96915e88 757a8d2d69b3f8d1 8d1760826922b091 9ad165af833d21e2
--> 6becdf2b: 54e6d09a96915e88 757a8d2d69b3f8d1 8d1760826922b091 9ad165af833d21e2
--> a452bad0: 54e6d09a96915e88 757a8d2d69b3f8d1 8d1760826922b091 9ad165af833d21e2
SELECT x FROM ones WHERE 0 NOT IN (SELECT x FROM ones)
--> 0.1.0: 055e8f00ac55c723 5c9ce2304ff01e43 8d1760826922b091
--> 0.2.0: 5ea71843a8a27bed 8d1760826922b091 ca462a0e82416b1c
--> 6becdf2b: 5ea71843a8a27bed 8d1760826922b091 ca462a0e82416b1c
--> a452bad0: 5ea71843a8a27bed 8d1760826922b091 ca462a0e82416b1c
SELECT a.x, b.x FROM pairs AS a LEFT JOIN ones AS b ON a.x = b.x AND b.x = 1 ORDER BY b.x, a.y LIMIT 3
--> 0.1.0: 32850385d75a1dee 67f45b8f3894ba78 6dbb9728e2eccab6 8d1760826922b091
--> 0.2.0: 6dbb9728e2eccab6 8d1760826922b091 d5cd835602cc5f20 ec7ac45a4c99fae3
--> 6becdf2b: 6dbb9728e2eccab6 8d1760826922b091 d5cd835602cc5f20 ec7ac45a4c99fae3
--> a452bad0: 6dbb9728e2eccab6 8d1760826922b091 d5cd835602cc5f20 ec7ac45a4c99fae3
SELECT a.y, RANK() OVER (ORDER BY b.p, a.y) FROM (SELECT x, 1 AS p FROM ones) AS b RIGHT JOIN pairs AS a ON a.x = b.x
--> 0.1.0: 06d471e2c2be8954 33abd87f8bb9bf13 6dbb9728e2eccab6 8d1760826922b091 d9e4e20cc04e4f04
--> 0.2.0: 6dbb9728e2eccab6 8d1760826922b091 aea4629314a8602c c9812461fd76e709 ebc163125c25efd0
--> 6becdf2b: 6dbb9728e2eccab6 8d1760826922b091 aea4629314a8602c c9812461fd76e709 ebc163125c25efd0
--> a452bad0: 6dbb9728e2eccab6 8d1760826922b091 aea4629314a8602c c9812461fd76e709 ebc163125c25efd0
CREATE TABLE mixed (i INT, d DOUBLE, b BIGINT, p DECIMAL(10, 2), s STRING) WITH ('connector' = 'values', 'rows' = '{"i":2,"d":1.5,"b":2,"p":3,"s":"A"}
{"i":1,"d":7,"b":1,"p":2.25,"s":"b"}')
--> 0.1.0:
SELECT v FROM (SELECT CASE WHEN i > 1 THEN i ELSE b END AS v FROM mixed) AS m WHERE EXISTS (SELECT 1 FROM pairs WHERE x < m.v)
--> 0.1.0: 00af2f467865b535 6dbb9728e2eccab6 da0ee6c594da2b0c f454deddf0d345d5
--> 0.2.0: 6dbb9728e2eccab6 7b9567f320d92146 a0d48483c8d9643d f454deddf0d345d5
--> 6becdf2b: 6dbb9728e2eccab6 7b9567f320d92146 a0d48483c8d9643d f454deddf0d345d5
--> a452bad0: 6dbb9728e2eccab6 7b9567f320d92146 a0d48483c8d9643d f454deddf0d345d5
SELECT p FROM mixed WHERE FLOOR(p) = p
--> 0.1.0: 9b913337de3e7245 f454deddf0d345d5
--> 0.2.0: 9b913337de3e7245 f454deddf0d345d5
--> 6becdf2b: 9b913337de3e7245 f454deddf0d345d5
--> a452bad0: 9b913337de3e7245 f454deddf0d345d5
SELECT i FROM mixed WHERE b IN (SELECT x FROM pairs WHERE x = mixed.i)
--> 0.1.0: 0503e09c2bbbfb2c 6dbb9728e2eccab6 6ed66ae91204bac6 f454deddf0d345d5
--> 0.2.0: 20bb1a9de22fa480 6dbb9728e2eccab6 cafe0252538aaefb f454deddf0d345d5
--> 6becdf2b: 20bb1a9de22fa480 6dbb9728e2eccab6 cafe0252538aaefb f454deddf0d345d5
--> a452bad0: 20bb1a9de22fa480 6dbb9728e2eccab6 cafe0252538aaefb f454deddf0d345d5
SELECT i FROM mixed WHERE CASE WHEN COALESCE(i, b) IN (7, 1) THEN b ELSE i END IN (3, 2)
--> 0.1.0: 9b913337de3e7245 f454deddf0d345d5
--> 0.2.0: 9b913337de3e7245 f454deddf0d345d5
--> 6becdf2b: 9b913337de3e7245 f454deddf0d345d5
--> a452bad0: 9b913337de3e7245 f454deddf0d345d5
SELECT s, SUM(i) OVER (PARTITION BY s ORDER BY i) FROM mixed WHERE UPPER(s) = s
--> 0.1.0: 135c80172da7660f 5c57932615fb71f9 f454deddf0d345d5
--> 0.2.0: 25ff0e931e99523d bdcdc26833c221dc f454deddf0d345d5
--> 6becdf2b: 25ff0e931e99523d bdcdc26833c221dc f454deddf0d345d5
--> a452bad0: 25ff0e931e99523d bdcdc26833c221dc f454deddf0d345d5
SELECT COALESCE(s, 'n') AS g, COUNT(*) FROM mixed GROUP BY ROLLUP (COALESCE(s, 'n'))
--> 0.1.0: 44b997a8cdfe2858 623cd35824dab927 8380cd41707b4d18 f454deddf0d345d5
--> 0.2.0: 1a7ba7c274b57934 79388d0a2dd0f1ad eaf229e1f664106a f454deddf0d345d5
--> 6becdf2b: 1a7ba7c274b57934 79388d0a2dd0f1ad eaf229e1f664106a f454deddf0d345d5
--> a452bad0: 1a7ba7c274b57934 79388d0a2dd0f1ad eaf229e1f664106a f454deddf0d345d5
SELECT i FROM mixed WHERE 1.5 > ANY (SELECT x FROM pairs WHERE x < mixed.i)
--> 0.1.0: 6dbb9728e2eccab6 9646dab29a377d17 b273d661050fa6a1 d457d6d99eb0a12a ec9bd97820b5488c f454deddf0d345d5
--> 0.2.0: 08213b51af538c52 1f7645965f50e9aa 6dbb9728e2eccab6 878cde888d4c5486 c41a485aa7d0d948 f454deddf0d345d5
--> 6becdf2b: 08213b51af538c52 1f7645965f50e9aa 6dbb9728e2eccab6 878cde888d4c5486 c41a485aa7d0d948 f454deddf0d345d5
--> a452bad0: 08213b51af538c52 1f7645965f50e9aa 6dbb9728e2eccab6 878cde888d4c5486 c41a485aa7d0d948 f454deddf0d345d5
CREATE TABLE narrow (x INT) WITH ('connector' = 'values', 'rows' = '{"x":5}')
--> 0.1.0:
CREATE TABLE wide (z BIGINT) WITH ('connector' = 'values', 'rows' = '{"z":5}')
--> 0.1.0:
SELECT SUM(x) OVER (ORDER BY x) FROM (SELECT MAX(x) AS x FROM narrow) AS q JOIN (SELECT MAX(z) AS z FROM wide) AS r ON x = z
--> 0.1.0: 0118853ae87c2975 0d65262f76b7400e 1318110ccb9d8292 6ebdc0ce786feb8a 733102ec16fcafd0 8da931b968b7e74c a51c315f3b117c07
--> 0.2.0: 0118853ae87c2975 0912b9f06b6b9cb1 130226ba84697b27 4eff2ea3212a4d42 733102ec16fcafd0 7eeac3a01ae0e6d5 d5e5bb9e8f5b902c
--> 6becdf2b: 0118853ae87c2975 0912b9f06b6b9cb1 130226ba84697b27 4eff2ea3212a4d42 733102ec16fcafd0 7eeac3a01ae0e6d5 d5e5bb9e8f5b902c
--> a452bad0: 0118853ae87c2975 0912b9f06b6b9cb1 130226ba84697b27 4eff2ea3212a4d42 733102ec16fcafd0 7eeac3a01ae0e6d5 d5e5bb9e8f5b902c
CREATE TABLE near (k INT, v INT) WITH ('connector' = 'values', 'rows' = '{"k":1,"v":10}
{"k":2}')
--> 0.1.0:
CREATE TABLE far (k INT, v INT) WITH ('connector' = 'values', 'rows' = '{"k":1,"v":20}
{"k":2,"v":30}
{"k":3}
{"k":4,"v":40}')
--> 0.1.0:
SELECT f.k, f.v FROM near AS n RIGHT JOIN far AS f ON n.k = f.k WHERE n.v IS NULL AND f.k > 0
--> 0.1.0: b041649481a71f01 bd17327442fbf133 bd614f23d837711b e153c8a1a8642b1a
--> 0.2.0: 8ad6c81d8ef37cf2 b041649481a71f01 bd17327442fbf133 d054b27007939963
--> 6becdf2b: 8ad6c81d8ef37cf2 b041649481a71f01 bd17327442fbf133 d054b27007939963
--> a452bad0: 8ad6c81d8ef37cf2 b041649481a71f01 bd17327442fbf133 d054b27007939963
SELECT f.k, f.v FROM near AS n FULL JOIN far AS f ON n.k = f.k WHERE n.v IS DISTINCT FROM 10 AND f.k > 0
--> 0.1.0: b041649481a71f01 bd17327442fbf133 bd614f23d837711b e153c8a1a8642b1a
--> 0.2.0: 8ad6c81d8ef37cf2 b041649481a71f01 bd17327442fbf133 d054b27007939963
--> 6becdf2b: 8ad6c81d8ef37cf2 b041649481a71f01 bd17327442fbf133 d054b27007939963
--> a452bad0: 8ad6c81d8ef37cf2 b041649481a71f01 bd17327442fbf133 d054b27007939963
SELECT f.k, f.v FROM far AS f LEFT JOIN near AS n ON n.k = f.k WHERE n.v IS NOT NULL AND f.k > 0
--> 0.1.0: 11335fbe59939f17 adda7cfe05231551 b041649481a71f01 bd17327442fbf133
--> 0.2.0: 1d25858d6466b98a 6cb2bec37613ec29 b041649481a71f01 bd17327442fbf133
--> 6becdf2b: 1d25858d6466b98a 6cb2bec37613ec29 b041649481a71f01 bd17327442fbf133
--> a452bad0: 1d25858d6466b98a 6cb2bec37613ec29 b041649481a71f01 bd17327442fbf133
SELECT k, SUM(v) OVER (PARTITION BY k) FROM far WHERE k = 2 AND 10 / k > 1
--> 0.1.0: 1a323c9d5bf4b7bf b041649481a71f01 f5613cb2aeade23a
--> 0.2.0: 9af724a120b61903 b041649481a71f01 ea6dff33940e9a3f
--> 6becdf2b: 9af724a120b61903 b041649481a71f01 ea6dff33940e9a3f
--> a452bad0: 9af724a120b61903 b041649481a71f01 ea6dff33940e9a3f
SELECT k + 1, SUM(v) OVER (PARTITION BY k + 1 ORDER BY v) FROM far WHERE k + 1 = 3
--> 0.1.0: 0fb421d76af77f18 4522757d35a78208 b041649481a71f01
--> 0.2.0: 51c129dfdc4d38df b041649481a71f01 d65f390539d5592a
--> 6becdf2b: 51c129dfdc4d38df b041649481a71f01 d65f390539d5592a
--> a452bad0: 51c129dfdc4d38df b041649481a71f01 d65f390539d5592a
SELECT DISTINCT CASE WHEN f.v > n.k THEN f.v ELSE 0 END FROM near AS n JOIN far AS f ON n.k = f.k
--> 0.1.0: 19580f3d2b96067d b041649481a71f01 b13b3b3ef26664e2 b72feebca255b3a7 bd17327442fbf133
--> 0.2.0: 1351f386c0c4c2e0 543156df6b23bbd8 a1aa8465b940a683 b041649481a71f01 bd17327442fbf133
--> 6becdf2b: 1351f386c0c4c2e0 543156df6b23bbd8 a1aa8465b940a683 b041649481a71f01 bd17327442fbf133
--> a452bad0: 1351f386c0c4c2e0 543156df6b23bbd8 a1aa8465b940a683 b041649481a71f01 bd17327442fbf133
SELECT n.k AS id, f.v AS label FROM near AS n JOIN far AS f ON n.k = f.k UNION ALL SELECT k, 0 FROM far ORDER BY id, label
--> 0.1.0: 19580f3d2b96067d 73cead8c337b045c b041649481a71f01 bd17327442fbf133
--> 0.2.0: 606fbbeaf42befbb a1aa8465b940a683 b041649481a71f01 bd17327442fbf133
--> 6becdf2b: 606fbbeaf42befbb a1aa8465b940a683 b041649481a71f01 bd17327442fbf133
--> a452bad0: 606fbbeaf42befbb a1aa8465b940a683 b041649481a71f01 bd17327442fbf133
--> script tests/sql/equal_floats.slt
CREATE TABLE stored (k INT, x DOUBLE, f FLOAT, r ROW<d DOUBLE, i INT>, a ARRAY<DOUBLE>) WITH ('connector' = 'filesystem', 'path' = 'sdfs:///zeros', 'format' = 'json')
--> 0.1.0:
INSERT INTO stored VALUES (1, 0e0, CAST(0e0 AS FLOAT), ROW(0e0, 1), ARRAY[0e0, 1e0]), (2, -0e0, CAST(-0e0 AS FLOAT), ROW(-0e0, 1), ARRAY[-0e0, 1e0])
--> 0.1.0: 43a0cb546a1a483f 45d03d4e72f591fa
--> 0.2.0: 43a0cb546a1a483f 45d03d4e72f591fa
--> 6becdf2b: 43a0cb546a1a483f 45d03d4e72f591fa
--> a452bad0: 43a0cb546a1a483f 45d03d4e72f591fa
CREATE TABLE coming (k INT, x DOUBLE, f FLOAT, r ROW<d DOUBLE, i INT>, a ARRAY<DOUBLE>) WITH ('connector' = 'values', 'rows' = '{"k":1,"x":0.0,"f":0.0,"r":{"d":0.0,"i":1},"a":[0.0,1.0]}
{"k":2,"x":-0.0,"f":-0.0,"r":{"d":-0.0,"i":1},"a":[-0.0,1.0]}')
--> 0.1.0:
SELECT k, x, f, stored.r.d, a[1] FROM stored
--> 0.1.0: 71c288cb37c88153 e60557807ee99fbf
--> 0.2.0: 71c288cb37c88153 e60557807ee99fbf
--> 6becdf2b: 71c288cb37c88153 e60557807ee99fbf
--> a452bad0: 71c288cb37c88153 e60557807ee99fbf
SELECT COUNT(*) FROM stored GROUP BY x
--> 0.1.0: 5c570dcc09589087 86a1478ec5f97737 e60557807ee99fbf
--> 0.2.0: d031d82cba2d3a6d e60557807ee99fbf f065c183d6609484
--> 6becdf2b: d031d82cba2d3a6d e60557807ee99fbf f065c183d6609484
--> a452bad0: d031d82cba2d3a6d e60557807ee99fbf f065c183d6609484
SELECT COUNT(*) FROM coming GROUP BY x
--> 0.1.0: 483bf7b650cbb10d 787ba9b6715e2ece e3f4c95d793426ad
--> 0.2.0: 787ba9b6715e2ece 8fe049c882810948 c63974392ff7da06
--> 6becdf2b: 787ba9b6715e2ece 8fe049c882810948 c63974392ff7da06
--> a452bad0: 787ba9b6715e2ece 8fe049c882810948 c63974392ff7da06
SELECT COUNT(*) FROM stored GROUP BY f
--> 0.1.0: 2878e575275b645e 837bb13c42e5085a e60557807ee99fbf
--> 0.2.0: 525263e0fd998213 97505fdbe15b02b8 e60557807ee99fbf
--> 6becdf2b: 525263e0fd998213 97505fdbe15b02b8 e60557807ee99fbf
--> a452bad0: 525263e0fd998213 97505fdbe15b02b8 e60557807ee99fbf
SELECT COUNT(*) FROM coming GROUP BY f
--> 0.1.0: 5f7dc456c831f36b 787ba9b6715e2ece 97b4815c94a6cbcd
--> 0.2.0: 329726f7b8946182 787ba9b6715e2ece e631746f972365bf
--> 6becdf2b: 329726f7b8946182 787ba9b6715e2ece e631746f972365bf
--> a452bad0: 329726f7b8946182 787ba9b6715e2ece e631746f972365bf
SELECT COUNT(*) FROM stored GROUP BY r
--> 0.1.0: 936ddaa3d1d47797 9aad9dcc573bd145 e60557807ee99fbf
--> 0.2.0: 20d1b51df89c8561 754a4f6877a62c0f e60557807ee99fbf
--> 6becdf2b: 20d1b51df89c8561 754a4f6877a62c0f e60557807ee99fbf
--> a452bad0: 20d1b51df89c8561 754a4f6877a62c0f e60557807ee99fbf
SELECT COUNT(*) FROM coming GROUP BY r
--> 0.1.0: 366e6fce14f2c71b 787ba9b6715e2ece c9ce5ddb326c03d4
--> 0.2.0: 787ba9b6715e2ece ad5d00539c16664a efb20ce4090a45eb
--> 6becdf2b: 787ba9b6715e2ece ad5d00539c16664a efb20ce4090a45eb
--> a452bad0: 787ba9b6715e2ece ad5d00539c16664a efb20ce4090a45eb
SELECT COUNT(*) FROM stored GROUP BY a, x, f
--> 0.1.0: 644b79f1fb2fd183 b59f5981c1b2d70f e60557807ee99fbf
--> 0.2.0: 6dad2e62f426186b e60557807ee99fbf f705a644d9ff15b8
--> 6becdf2b: 6dad2e62f426186b e60557807ee99fbf f705a644d9ff15b8
--> a452bad0: 6dad2e62f426186b e60557807ee99fbf f705a644d9ff15b8
SELECT COUNT(*) FROM coming GROUP BY a, x, f
--> 0.1.0: 052373ff9217cdd0 09a125211fdab8b2 787ba9b6715e2ece
--> 0.2.0: 49d4086a94070b2a 787ba9b6715e2ece ac18a96275f17181
--> 6becdf2b: 49d4086a94070b2a 787ba9b6715e2ece ac18a96275f17181
--> a452bad0: 49d4086a94070b2a 787ba9b6715e2ece ac18a96275f17181
SELECT COUNT(DISTINCT x), COUNT(DISTINCT f), COUNT(DISTINCT r), COUNT(DISTINCT a) FROM stored
--> 0.1.0: 02d224e842f9784d 686656d2b22597c8 e60557807ee99fbf
--> 0.2.0: 4227831b2663d776 71451d2b1933de9e e60557807ee99fbf
--> 6becdf2b: 4227831b2663d776 71451d2b1933de9e e60557807ee99fbf
--> a452bad0: 4227831b2663d776 71451d2b1933de9e e60557807ee99fbf
SELECT COUNT(DISTINCT x), COUNT(DISTINCT f), COUNT(DISTINCT r), COUNT(DISTINCT a) FROM coming
--> 0.1.0: 45a93742714978ef 787ba9b6715e2ece b55924a900640419
--> 0.2.0: 0e3a0ad2affd4428 787ba9b6715e2ece 98a01ca9de935a42
--> 6becdf2b: 0e3a0ad2affd4428 787ba9b6715e2ece 98a01ca9de935a42
--> a452bad0: 0e3a0ad2affd4428 787ba9b6715e2ece 98a01ca9de935a42
SELECT COUNT(*) FROM (SELECT DISTINCT x, f, r, a FROM stored) AS d
--> 0.1.0: 256f5a652f7c9a27 bc485cbf3c2d45a8 d545fe71f688f645 e60557807ee99fbf
--> 0.2.0: 41bae543ade6d51f 51d17b2d9facc798 da78952a01c0c4be e60557807ee99fbf
--> 6becdf2b: 41bae543ade6d51f 51d17b2d9facc798 da78952a01c0c4be e60557807ee99fbf
--> a452bad0: 41bae543ade6d51f 51d17b2d9facc798 da78952a01c0c4be e60557807ee99fbf
SELECT COUNT(*) FROM (SELECT DISTINCT x, f, r, a FROM coming) AS d
--> 0.1.0: 61e64552aa444ac0 6c101cc5a853b803 77c1652fd573539d 787ba9b6715e2ece
--> 0.2.0: 27096c66d2d49c51 4c3a648fd1562d8a 787ba9b6715e2ece 91c47771e8fc001d
--> 6becdf2b: 27096c66d2d49c51 4c3a648fd1562d8a 787ba9b6715e2ece 91c47771e8fc001d
--> a452bad0: 27096c66d2d49c51 4c3a648fd1562d8a 787ba9b6715e2ece 91c47771e8fc001d
SELECT k, x = 0e0, r = CAST(ROW(0e0, 1) AS ROW<d DOUBLE, i INT>), a = ARRAY[0e0, 1e0], a IS DISTINCT FROM ARRAY[0e0, 1e0] FROM stored
--> 0.1.0: 71c288cb37c88153 e60557807ee99fbf
--> 0.2.0: 71c288cb37c88153 e60557807ee99fbf
--> 6becdf2b: 71c288cb37c88153 e60557807ee99fbf
--> a452bad0: 71c288cb37c88153 e60557807ee99fbf
SELECT k, x = 0e0, r = CAST(ROW(0e0, 1) AS ROW<d DOUBLE, i INT>), a = ARRAY[0e0, 1e0], a IS DISTINCT FROM ARRAY[0e0, 1e0] FROM coming
--> 0.1.0: 787ba9b6715e2ece bf7cd6fba10c3477
--> 0.2.0: 787ba9b6715e2ece bf7cd6fba10c3477
--> 6becdf2b: 787ba9b6715e2ece bf7cd6fba10c3477
--> a452bad0: 787ba9b6715e2ece bf7cd6fba10c3477
SELECT k, CASE x WHEN 0e0 THEN 'zero' ELSE 'not' END, CASE f WHEN 0 THEN 'zero' ELSE 'not' END, x IN (0e0, 1e0, 2e0, 3e0, 4e0, 5e0), f IN (0, 1, 2, 3, 4, 5) FROM stored
--> 0.1.0: 71c288cb37c88153 e60557807ee99fbf
--> 0.2.0: 71c288cb37c88153 e60557807ee99fbf
--> 6becdf2b: 71c288cb37c88153 e60557807ee99fbf
--> a452bad0: 71c288cb37c88153 e60557807ee99fbf
SELECT k, CASE x WHEN 0e0 THEN 'zero' ELSE 'not' END, CASE f WHEN 0 THEN 'zero' ELSE 'not' END, x IN (0e0, 1e0, 2e0, 3e0, 4e0, 5e0), f IN (0, 1, 2, 3, 4, 5) FROM coming
--> 0.1.0: 787ba9b6715e2ece bf7cd6fba10c3477
--> 0.2.0: 787ba9b6715e2ece bf7cd6fba10c3477
--> 6becdf2b: 787ba9b6715e2ece bf7cd6fba10c3477
--> a452bad0: 787ba9b6715e2ece bf7cd6fba10c3477
SELECT k, NULLIF(x, 0e0), NULLIF(f, 0), NULLIF(a, ARRAY[0e0, 1e0]) FROM stored
--> 0.1.0: 71c288cb37c88153 e60557807ee99fbf
--> 0.2.0: 71c288cb37c88153 e60557807ee99fbf
--> 6becdf2b: 71c288cb37c88153 e60557807ee99fbf
--> a452bad0: 71c288cb37c88153 e60557807ee99fbf
SELECT k, NULLIF(x, 0e0), NULLIF(f, 0), NULLIF(a, ARRAY[0e0, 1e0]) FROM coming
--> 0.1.0: 787ba9b6715e2ece bf7cd6fba10c3477
--> 0.2.0: 787ba9b6715e2ece bf7cd6fba10c3477
--> 6becdf2b: 787ba9b6715e2ece bf7cd6fba10c3477
--> a452bad0: 787ba9b6715e2ece bf7cd6fba10c3477
SELECT k, ARRAY_POSITION(a, 0e0), ARRAY_CONTAINS(a, 0e0), CARDINALITY(ARRAY_DISTINCT(ARRAY[x, 0e0, -0e0])), 0e0 = ANY (a) FROM stored
--> 0.1.0: 71c288cb37c88153 e60557807ee99fbf
--> 0.2.0: 71c288cb37c88153 e60557807ee99fbf
--> 6becdf2b: 71c288cb37c88153 e60557807ee99fbf
--> a452bad0: 71c288cb37c88153 e60557807ee99fbf
SELECT k, ARRAY_POSITION(a, 0e0), ARRAY_CONTAINS(a, 0e0), CARDINALITY(ARRAY_DISTINCT(ARRAY[x, 0e0, -0e0])), 0e0 = ANY (a) FROM coming
--> 0.1.0: 787ba9b6715e2ece bf7cd6fba10c3477
--> 0.2.0: 787ba9b6715e2ece bf7cd6fba10c3477
--> 6becdf2b: 787ba9b6715e2ece bf7cd6fba10c3477
--> a452bad0: 787ba9b6715e2ece bf7cd6fba10c3477
SELECT COUNT(*) FROM stored AS s JOIN stored AS t ON s.x = t.x
--> 0.1.0: 38c8819954fa2d98 3dd454a26b598d28 c9d758901e05234d e60557807ee99fbf
--> 0.2.0: 0d546e1b0a2064d0 a2a7897f5567eff9 d7b20d11a8157a48 e60557807ee99fbf
--> 6becdf2b: 0d546e1b0a2064d0 a2a7897f5567eff9 d7b20d11a8157a48 e60557807ee99fbf
--> a452bad0: 0d546e1b0a2064d0 a2a7897f5567eff9 d7b20d11a8157a48 e60557807ee99fbf
SELECT COUNT(*) FROM stored AS s JOIN stored AS t ON s.f = t.f AND s.x = t.x
--> 0.1.0: 29a997de1009a2ec 8d7c62197a85460b b7de8786ce6757fc e60557807ee99fbf
--> 0.2.0: 88d2e77ad2216af7 9aaf9ebb5876dbbb cce72e94ab240302 e60557807ee99fbf
--> 6becdf2b: 88d2e77ad2216af7 9aaf9ebb5876dbbb cce72e94ab240302 e60557807ee99fbf
--> a452bad0: 88d2e77ad2216af7 9aaf9ebb5876dbbb cce72e94ab240302 e60557807ee99fbf
SELECT COUNT(*) FROM stored AS s JOIN stored AS t ON s.a = t.a AND s.r = t.r
--> 0.1.0: 846ad584504f79c1 ce69c2ef697e8c23 e60557807ee99fbf fe802a2135dff629
--> 0.2.0: 374539bf270aa5cd 8d00c6b08907b5cd b010183278a8b90f e60557807ee99fbf
--> 6becdf2b: 374539bf270aa5cd 8d00c6b08907b5cd b010183278a8b90f e60557807ee99fbf
--> a452bad0: 374539bf270aa5cd 8d00c6b08907b5cd b010183278a8b90f e60557807ee99fbf
SELECT COUNT(*) OVER (PARTITION BY x), COUNT(*) OVER (PARTITION BY f), COUNT(*) OVER (PARTITION BY r), RANK() OVER (ORDER BY a) FROM stored
--> 0.1.0: 0c277d03272c5e50 16627fd57f3c7f9a 57c0c39353fbba94 e57c11f4a7224e41 e60557807ee99fbf e8eaef0408ae407a
--> 0.2.0: 7b30522bdef9c022 828aec887144915d 846d37d0db61a2a6 87ab0632004a7927 89781336e9a06471 e60557807ee99fbf
--> 6becdf2b: 7b30522bdef9c022 828aec887144915d 846d37d0db61a2a6 87ab0632004a7927 89781336e9a06471 e60557807ee99fbf
--> a452bad0: 7b30522bdef9c022 828aec887144915d 846d37d0db61a2a6 87ab0632004a7927 89781336e9a06471 e60557807ee99fbf
SELECT COUNT(*) FROM (SELECT a FROM stored INTERSECT SELECT ARRAY[-0e0, 1e0]) AS i
--> 0.1.0: 191da925acd7a3e7 43a0cb546a1a483f 9729f4f74a11cde8 e60557807ee99fbf ece5f8d28f497dda f81ad8e51ffe1823
--> 0.2.0: 18651354e30e459c 1da4c9a414c7f2e3 43a0cb546a1a483f 62e063a611993919 d5677b1dd9b38ce4 e60557807ee99fbf
--> 6becdf2b: 18651354e30e459c 1da4c9a414c7f2e3 43a0cb546a1a483f 62e063a611993919 d5677b1dd9b38ce4 e60557807ee99fbf
--> a452bad0: 18651354e30e459c 1da4c9a414c7f2e3 43a0cb546a1a483f 62e063a611993919 d5677b1dd9b38ce4 e60557807ee99fbf
SELECT COUNT(*) FROM (SELECT a FROM stored EXCEPT ALL SELECT ARRAY[-0e0, 1e0]) AS i
--> 0.1.0: 0708daf0afb5e503 26ce9a2b3b1f475e 43a0cb546a1a483f 9855f5788fe7fef9 b52a0ac16bc726d3 e60557807ee99fbf e945bb96b415e6a1
--> 0.2.0: 09ebf13bc5168940 43a0cb546a1a483f 51c5a483b38e8a62 57db219e5a688e3d a8db289858fdb2c3 d1900f77c293a1a9 e60557807ee99fbf
--> 6becdf2b: 09ebf13bc5168940 43a0cb546a1a483f 51c5a483b38e8a62 57db219e5a688e3d a8db289858fdb2c3 d1900f77c293a1a9 e60557807ee99fbf
--> a452bad0: 09ebf13bc5168940 43a0cb546a1a483f 51c5a483b38e8a62 57db219e5a688e3d a8db289858fdb2c3 d1900f77c293a1a9 e60557807ee99fbf
SELECT k FROM stored WHERE a IN (SELECT ARRAY[0e0, 1e0])
--> 0.1.0: 259da278fd77f849 43a0cb546a1a483f bce7df7a75fafb5e e60557807ee99fbf
--> 0.2.0: 43a0cb546a1a483f 51c5d988711fb097 bdfd1b4585dfe6e3 e60557807ee99fbf
--> 6becdf2b: 43a0cb546a1a483f 51c5d988711fb097 bdfd1b4585dfe6e3 e60557807ee99fbf
--> a452bad0: 43a0cb546a1a483f 51c5d988711fb097 bdfd1b4585dfe6e3 e60557807ee99fbf
SELECT k FROM stored WHERE r = ANY (SELECT CAST(ROW(-0e0, 1) AS ROW<d DOUBLE, i INT>))
--> 0.1.0: 2e8ea08e507e40e7 43a0cb546a1a483f 9393e874c0a979cd e60557807ee99fbf
--> 0.2.0: 14ac605785ba4d4f 43a0cb546a1a483f e60557807ee99fbf f550cb3abd630ecd
--> 6becdf2b: 14ac605785ba4d4f 43a0cb546a1a483f e60557807ee99fbf f550cb3abd630ecd
--> a452bad0: 14ac605785ba4d4f 43a0cb546a1a483f e60557807ee99fbf f550cb3abd630ecd
SELECT k FROM stored ORDER BY x, k
--> 0.1.0: 71c288cb37c88153 e60557807ee99fbf
--> 0.2.0: 71c288cb37c88153 e60557807ee99fbf
--> 6becdf2b: 71c288cb37c88153 e60557807ee99fbf
--> a452bad0: 71c288cb37c88153 e60557807ee99fbf
SELECT k FROM stored ORDER BY f DESC, k DESC
--> 0.1.0: 71c288cb37c88153 e60557807ee99fbf
--> 0.2.0: 71c288cb37c88153 e60557807ee99fbf
--> 6becdf2b: 71c288cb37c88153 e60557807ee99fbf
--> a452bad0: 71c288cb37c88153 e60557807ee99fbf
SELECT k FROM stored ORDER BY a, k DESC
--> 0.1.0: 71c288cb37c88153 e60557807ee99fbf
--> 0.2.0: 71c288cb37c88153 e60557807ee99fbf
--> 6becdf2b: 71c288cb37c88153 e60557807ee99fbf
--> a452bad0: 71c288cb37c88153 e60557807ee99fbf
SELECT COUNT(*) FROM (SELECT CAST('NaN' AS DOUBLE) AS n UNION SELECT x / x FROM stored) AS u
--> 0.1.0: 2dd3673fe08fda6b 43a0cb546a1a483f 572059141c8a5ab3 e60557807ee99fbf f48b91f04626d9b5
--> 0.2.0: 43a0cb546a1a483f 65bb503e6e3e012a 6a26f3a5b5ca6419 d8075ee08e521fdf e60557807ee99fbf
--> 6becdf2b: 43a0cb546a1a483f 65bb503e6e3e012a 6a26f3a5b5ca6419 d8075ee08e521fdf e60557807ee99fbf
--> a452bad0: 43a0cb546a1a483f 65bb503e6e3e012a 6a26f3a5b5ca6419 d8075ee08e521fdf e60557807ee99fbf
SELECT n FROM (VALUES (0, 0e0), (1, 1e0)) AS t (n, f) WHERE f = 0e0 AND f = -0e0
--> 0.1.0: 43a0cb546a1a483f 985294cb8cd683ba
--> 0.2.0: 43a0cb546a1a483f 985294cb8cd683ba
--> 6becdf2b: 43a0cb546a1a483f 985294cb8cd683ba
--> a452bad0: 43a0cb546a1a483f 985294cb8cd683ba
SELECT n FROM (VALUES (0, 0e0), (1, 1e0)) AS t (n, f) WHERE f >= 0e0 AND f > -0e0
--> 0.1.0: 43a0cb546a1a483f 985294cb8cd683ba
--> 0.2.0: 43a0cb546a1a483f 985294cb8cd683ba
--> 6becdf2b: 43a0cb546a1a483f 985294cb8cd683ba
--> a452bad0: 43a0cb546a1a483f 985294cb8cd683ba
CREATE TABLE odd (k INT, x DOUBLE) WITH ('connector' = 'values', 'rows' = '{"k":1,"x":"NaN"}
{"k":1,"x":6}
{"k":2,"x":6}
{"k":2,"x":"-inf"}
{"k":3,"x":"inf"}
{"k":4,"x":-0.0}')
--> 0.1.0:
SET 'execution.runtime-mode' = 'streaming';
SELECT k, MIN(x), MAX(x), MAX(CAST(-x AS FLOAT)), MIN(x - x), MAX(x - x) FROM odd GROUP BY k
--> 0.1.0: 63bb9e3bf5698f79 8d064c688aae3630 bdf0ad9fcece8650
--> 0.2.0: 071ee3b21a6f686e 62d6801a69903ed6 63bb9e3bf5698f79
--> 6becdf2b: 071ee3b21a6f686e 62d6801a69903ed6 63bb9e3bf5698f79
--> a452bad0: 071ee3b21a6f686e 62d6801a69903ed6 63bb9e3bf5698f79
SET 'execution.runtime-mode' = 'streaming';
SELECT MEDIAN(x - x), MAX(ARRAY[x - x]), MIN(LEAST(x - x, 1)), MAX(GREATEST(x - x, 1)) FROM odd WHERE k <> 1 AND k <> 3
--> 0.1.0: 07e744fd91eff016 5595feac7ec2791a 63bb9e3bf5698f79
--> 0.2.0: 296693f769b07d60 63bb9e3bf5698f79 ba8ec91bb6d08371
--> 6becdf2b: 296693f769b07d60 63bb9e3bf5698f79 ba8ec91bb6d08371
--> a452bad0: 296693f769b07d60 63bb9e3bf5698f79 ba8ec91bb6d08371
SET 'execution.runtime-mode' = 'streaming';
SELECT x - x > 1, x - x < -1, x - x BETWEEN -1 AND 1, x - x = CAST('NaN' AS DOUBLE), x - x IN (SELECT x FROM odd)
FROM odd WHERE k = 3
--> 0.1.0: 3f0f1ec005e98342 63bb9e3bf5698f79 6699ef3b3218493f be916b2f973ca8c3 eeb56463a715dd2a
--> 0.2.0: 12e2901e430eac2c 63bb9e3bf5698f79 65cd475d9cc290fc 7002479da3259e4f deae4774facb1899
--> 6becdf2b: 12e2901e430eac2c 63bb9e3bf5698f79 65cd475d9cc290fc 7002479da3259e4f deae4774facb1899
--> a452bad0: 12e2901e430eac2c 63bb9e3bf5698f79 65cd475d9cc290fc 7002479da3259e4f deae4774facb1899
SET 'execution.runtime-mode' = 'streaming';
SELECT a.k, b.k FROM (SELECT k, x - x AS x FROM odd WHERE k = 3) AS a JOIN odd AS b USING (x)
--> 0.1.0: 63bb9e3bf5698f79 ed7c568c2dfaa6c2 f8938fc1db587dd2
--> 0.2.0: 0445d39ee1ad5c50 63bb9e3bf5698f79 df013e02f36e411d
--> 6becdf2b: 0445d39ee1ad5c50 63bb9e3bf5698f79 df013e02f36e411d
--> a452bad0: 0445d39ee1ad5c50 63bb9e3bf5698f79 df013e02f36e411d
SET 'execution.runtime-mode' = 'streaming';
SELECT k, (SELECT COUNT(*) FROM odd AS b WHERE b.x = a.x) FROM odd AS a WHERE k < 3
--> 0.1.0: 3033ff6869a0aa0c 52d7436679a40b8c 63bb9e3bf5698f79 f8814dbe6400f4ea
--> 0.2.0: 63bb9e3bf5698f79 9b956779905b21dd d1659f30fd68bd03 dd59fb0156eb2de2
--> 6becdf2b: 63bb9e3bf5698f79 9b956779905b21dd d1659f30fd68bd03 dd59fb0156eb2de2
--> a452bad0: 63bb9e3bf5698f79 9b956779905b21dd d1659f30fd68bd03 dd59fb0156eb2de2
SET 'execution.runtime-mode' = 'streaming';
SELECT k, SUM(x) OVER w, AVG(x) OVER w, VAR_POP(x) OVER w
FROM (VALUES (1, CAST('NaN' AS DOUBLE)), (2, 1e0), (3, 3e0), (4, CAST('inf' AS DOUBLE)), (5, 1e30), (6, 1e0), (7, 2e0)) AS t (k, x)
WINDOW w AS (ORDER BY k ROWS 1 PRECEDING) QUALIFY MOD(LAG(k) OVER (ORDER BY k), 4) = 2
--> 0.1.0: 3036bbec187bf035 43a0cb546a1a483f a4f52bc212f4ec9c
--> 0.2.0: 1424ee9817386900 43a0cb546a1a483f 551f0bdcd9233d70
--> 6becdf2b: 1424ee9817386900 43a0cb546a1a483f 551f0bdcd9233d70
--> a452bad0: 1424ee9817386900 43a0cb546a1a483f 551f0bdcd9233d70
SET 'execution.runtime-mode' = 'streaming';
SELECT CAST('NaN' AS DOUBLE) IN (7, 8, 9, x - x), CAST('NaN' AS DOUBLE) NOT IN (7, x - x) FROM odd WHERE k = 3
--> 0.1.0: 5aa57d4932cc4cf8 63bb9e3bf5698f79
--> 0.2.0: 5aa57d4932cc4cf8 63bb9e3bf5698f79
--> 6becdf2b: 5aa57d4932cc4cf8 63bb9e3bf5698f79
--> a452bad0: 5aa57d4932cc4cf8 63bb9e3bf5698f79
SET 'execution.runtime-mode' = 'streaming';
SELECT y, GROUPING(y), COUNT(*) FROM (SELECT x - x AS y FROM odd) GROUP BY ROLLUP (y)
--> 0.1.0: 5e0033c0eeea9729 63bb9e3bf5698f79 673560fdc3622da1 6f41598b2b1e709c
--> 0.2.0: 63bb9e3bf5698f79 7603fbd57f09a3b4 91facbe133606090 d72763f8f598f666
--> 6becdf2b: 63bb9e3bf5698f79 7603fbd57f09a3b4 91facbe133606090 d72763f8f598f666
--> a452bad0: 63bb9e3bf5698f79 7603fbd57f09a3b4 91facbe133606090 d72763f8f598f666
SET 'execution.runtime-mode' = 'streaming';
WITH d AS (SELECT k, x - x AS y FROM odd)
SELECT k, (SELECT COUNT(*) FROM d WHERE d.y = a.x), EXISTS (SELECT 1 FROM d WHERE d.y = a.x AND d.k = 3) FROM odd AS a WHERE k = 1
--> 0.1.0: 079aeb87359c9b13 37ee9a098cdff6b8 63bb9e3bf5698f79 9bdb2fc413d4c9ac c036ca069e2a2042
--> 0.2.0: 63bb9e3bf5698f79 898fad4008694d3f c08eedeea4533c8d e8aae1784c33ed36 e8c7fccf2678832b
--> 6becdf2b: 63bb9e3bf5698f79 898fad4008694d3f c08eedeea4533c8d e8aae1784c33ed36 e8c7fccf2678832b
--> a452bad0: 63bb9e3bf5698f79 898fad4008694d3f c08eedeea4533c8d e8aae1784c33ed36 e8c7fccf2678832b
SET 'execution.runtime-mode' = 'streaming';
SELECT k, x - x IN (SELECT b.x FROM odd AS b WHERE b.x = a.x - a.x AND b.k = 1) FROM odd AS a WHERE k > 2
--> 0.1.0: 2aef87800ce952d2 63bb9e3bf5698f79 9ada5722a0cac9b8 a9361b1b9c0a0a8a b756bb34479a8838
--> 0.2.0: 1a3f60662d73bfd4 1b21bf301729c7d6 63bb9e3bf5698f79 9722aa64a2f1dbba f5840108f2b5bb72
--> 6becdf2b: 1a3f60662d73bfd4 1b21bf301729c7d6 63bb9e3bf5698f79 9722aa64a2f1dbba f5840108f2b5bb72
--> a452bad0: 1a3f60662d73bfd4 1b21bf301729c7d6 63bb9e3bf5698f79 9722aa64a2f1dbba f5840108f2b5bb72
SET 'execution.runtime-mode' = 'streaming';
SELECT VAR_POP(x), STDDEV_POP(x), VAR_POP(DISTINCT x) FROM odd WHERE k = 3
--> 0.1.0: 63bb9e3bf5698f79 9ca49ce3b5764e2d ddaad6e3b1182158
--> 0.2.0: 194262df4d05d134 63bb9e3bf5698f79 a4de8d125c276176
--> 6becdf2b: 194262df4d05d134 63bb9e3bf5698f79 a4de8d125c276176
--> a452bad0: 194262df4d05d134 63bb9e3bf5698f79 a4de8d125c276176
SET 'execution.runtime-mode' = 'streaming';
SELECT k, VAR_POP(x), STDDEV_POP(x) FROM odd WHERE k > 2 GROUP BY k
--> 0.1.0: 535102047ce60292 63bb9e3bf5698f79 bec7eabf312a934f
--> 0.2.0: 115c387d581c2e97 63bb9e3bf5698f79 e183a72dfa230145
--> 6becdf2b: 115c387d581c2e97 63bb9e3bf5698f79 e183a72dfa230145
--> a452bad0: 115c387d581c2e97 63bb9e3bf5698f79 e183a72dfa230145
--> script tests/sql/errors.slt
CREATE TABLE things (id BIGINT, i INT, k STRING, a ARRAY<INT>, far BIGINT) WITH ('connector' = 'filesystem', 'path' = 'sdfs:///things', 'format' = 'json')
--> 0.1.0:
CREATE TABLE passing (id BIGINT, i INT, k STRING, a ARRAY<INT>, far BIGINT, at TIMESTAMP(3), WATERMARK FOR at AS at) WITH ('connector' = 'filesystem', 'path' = 'sdfs:///things', 'format' = 'json')
--> 0.1.0:
INSERT INTO things VALUES (1, 7, 'b', ARRAY[10, 20, 30], 4294967297), (2, -2147483648, 'a', ARRAY[40], -1)
--> 0.1.0: 43a0cb546a1a483f 758b6b80dc3b32d2
--> 0.2.0: 43a0cb546a1a483f 758b6b80dc3b32d2
--> 6becdf2b: 43a0cb546a1a483f 758b6b80dc3b32d2
--> a452bad0: 43a0cb546a1a483f 758b6b80dc3b32d2
SELECT id, a[3000000000], a[far], a[-4294967295], a[far - 4294967295] FROM things
--> 0.1.0: 3f4b2c6755bb9e41 4132df8aece7bd7d
--> 0.2.0: 3f4b2c6755bb9e41 4132df8aece7bd7d
--> 6becdf2b: 3f4b2c6755bb9e41 4132df8aece7bd7d
--> a452bad0: 3f4b2c6755bb9e41 4132df8aece7bd7d
SELECT id, a[3000000000], a[far], a[-4294967295], a[far - 4294967295] FROM passing
--> 0.1.0: 271e7f37f65bbd59 51ea52f795a60cb1
--> 0.2.0: 271e7f37f65bbd59 51ea52f795a60cb1
--> 6becdf2b: 271e7f37f65bbd59 51ea52f795a60cb1
--> a452bad0: 271e7f37f65bbd59 51ea52f795a60cb1
SELECT CARDINALITY(a[2:far + 4294967297]) FROM things WHERE id = 1
--> 0.1.0: 3f4b2c6755bb9e41 4132df8aece7bd7d
--> 0.2.0: 3f4b2c6755bb9e41 4132df8aece7bd7d
--> 6becdf2b: 3f4b2c6755bb9e41 4132df8aece7bd7d
--> a452bad0: 3f4b2c6755bb9e41 4132df8aece7bd7d
SELECT DISTINCT id + 1 FROM things ORDER BY id + 1 DESC
--> 0.1.0: 0434cd82cdf3a092 2862ef97e7ce5e77 4132df8aece7bd7d
--> 0.2.0: 4132df8aece7bd7d 5a12b5170a2a9329 986bf610aad09e02
--> 6becdf2b: 4132df8aece7bd7d 5a12b5170a2a9329 986bf610aad09e02
--> a452bad0: 4132df8aece7bd7d 5a12b5170a2a9329 986bf610aad09e02
SELECT DISTINCT UPPER(k) AS u FROM things ORDER BY UPPER(k)
--> 0.1.0: 4132df8aece7bd7d 81314e6799808e75 d865c9287de292d1
--> 0.2.0: 22ae70efcbb9f7b2 4132df8aece7bd7d 8d8b02b8cb26981d
--> 6becdf2b: 22ae70efcbb9f7b2 4132df8aece7bd7d 8d8b02b8cb26981d
--> a452bad0: 22ae70efcbb9f7b2 4132df8aece7bd7d 8d8b02b8cb26981d
SELECT DISTINCT UPPER(k) || '!' FROM passing ORDER BY UPPER(k) || '!' DESC
--> 0.1.0: 271e7f37f65bbd59 5111676ff37dd0bc e0dbc688ae40e89e
--> 0.2.0: 043a5f0bbf07eeca 271e7f37f65bbd59 4390fb3d5077feb6
--> 6becdf2b: 043a5f0bbf07eeca 271e7f37f65bbd59 4390fb3d5077feb6
--> a452bad0: 043a5f0bbf07eeca 271e7f37f65bbd59 4390fb3d5077feb6
SELECT id, LAG(i, 1, 0) OVER (ORDER BY id) FROM things ORDER BY id
--> 0.1.0: 4132df8aece7bd7d 6f2e76f1ecb0f126 fb4a28fe93811203
--> 0.2.0: 4132df8aece7bd7d 555c9afb9fa1d82e e2b7c177018e96d4
--> 6becdf2b: 4132df8aece7bd7d 555c9afb9fa1d82e e2b7c177018e96d4
--> a452bad0: 4132df8aece7bd7d 555c9afb9fa1d82e e2b7c177018e96d4
CREATE TABLE full_rows (r ROW<x INT NOT NULL, y STRING>, l ARRAY<INT NOT NULL>) WITH ('connector' = 'blackhole')
--> 0.1.0:
CREATE TABLE small (t TINYINT, d DECIMAL(5, 1)) WITH ('connector' = 'blackhole')
--> 0.1.0:
--> script tests/sql/frames.slt
CREATE TABLE n (id INT, t TINYINT, b BIGINT, d DECIMAL(38, 2), x DOUBLE, s STRING) WITH ('connector' = 'filesystem', 'path' = 'sdfs:///frames/n', 'format' = 'csv')
--> 0.1.0:
INSERT INTO n VALUES (1, 5, 9223372036854775800, 5.00, 0.0, 'a'), (2, 6, 9223372036854775807, 6.50, -0e0, 'b'), (3, NULL, NULL, NULL, NULL, NULL), (4, 99, -9223372036854775808, 99.00, 1.5, 'd')
--> 0.1.0: 43a0cb546a1a483f 95b42603eee28f23
--> 0.2.0: 43a0cb546a1a483f 95b42603eee28f23
--> 6becdf2b: 43a0cb546a1a483f 95b42603eee28f23
--> a452bad0: 43a0cb546a1a483f 95b42603eee28f23
SELECT id, SUM(id) OVER (ORDER BY t RANGE BETWEEN 300 PRECEDING AND CURRENT ROW) FROM n
--> 0.1.0: 21d4ea5a78761ac1 5b0d4af09d68bf07 831897bed68c865a
--> 0.2.0: 14da5c6d7e43fea2 5bd607e94592b38c 831897bed68c865a
--> 6becdf2b: 14da5c6d7e43fea2 5bd607e94592b38c 831897bed68c865a
--> a452bad0: 14da5c6d7e43fea2 5bd607e94592b38c 831897bed68c865a
SELECT id, SUM(id) OVER (ORDER BY t DESC RANGE BETWEEN 300 PRECEDING AND 1e30 FOLLOWING) FROM n
--> 0.1.0: 0964020142e00e7d 831897bed68c865a a2e4c68488221e5c
--> 0.2.0: 0cc5c7da78e1a8d7 831897bed68c865a a1c09ee6180b1af8
--> 6becdf2b: 0cc5c7da78e1a8d7 831897bed68c865a a1c09ee6180b1af8
--> a452bad0: 0cc5c7da78e1a8d7 831897bed68c865a a1c09ee6180b1af8
SELECT id, SUM(id) OVER (ORDER BY b RANGE BETWEEN 100 PRECEDING AND 100 FOLLOWING) FROM n
--> 0.1.0: 0a239c0ba55eaec0 1d674a59ed2e9433 831897bed68c865a
--> 0.2.0: 151481cbe8e8f702 831897bed68c865a a61d2f2806d9fdaa
--> 6becdf2b: 151481cbe8e8f702 831897bed68c865a a61d2f2806d9fdaa
--> a452bad0: 151481cbe8e8f702 831897bed68c865a a61d2f2806d9fdaa
SELECT id, SUM(id) OVER (ORDER BY b NULLS LAST RANGE BETWEEN UNBOUNDED PRECEDING AND 9223372036854775807 FOLLOWING) FROM n
--> 0.1.0: 0ec0abce142b3c5f 831897bed68c865a d9700ec682552474
--> 0.2.0: 60bea13071481125 670916793f1a5210 831897bed68c865a
--> 6becdf2b: 60bea13071481125 670916793f1a5210 831897bed68c865a
--> a452bad0: 60bea13071481125 670916793f1a5210 831897bed68c865a
SELECT id, SUM(id) OVER (ORDER BY d RANGE BETWEEN 1.509 PRECEDING AND 1e40 FOLLOWING) FROM n
--> 0.1.0: 78e28f4dc379fe4e 831897bed68c865a 941add32dd3afffe
--> 0.2.0: 7be8611a876398fa 831897bed68c865a c20fcd749334f8da
--> 6becdf2b: 7be8611a876398fa 831897bed68c865a c20fcd749334f8da
--> a452bad0: 7be8611a876398fa 831897bed68c865a c20fcd749334f8da
SELECT id, SUM(id) OVER (ORDER BY t RANGE BETWEEN 1.9 PRECEDING AND CURRENT ROW) FROM n
--> 0.1.0: 21d4ea5a78761ac1 5b0d4af09d68bf07 831897bed68c865a
--> 0.2.0: 14da5c6d7e43fea2 5bd607e94592b38c 831897bed68c865a
--> 6becdf2b: 14da5c6d7e43fea2 5bd607e94592b38c 831897bed68c865a
--> a452bad0: 14da5c6d7e43fea2 5bd607e94592b38c 831897bed68c865a
SELECT id, RANK() OVER (ORDER BY x), SUM(id) OVER (ORDER BY x RANGE BETWEEN 0 PRECEDING AND 1e400 FOLLOWING), COUNT(*) OVER (PARTITION BY x) FROM n WHERE id <> 3
--> 0.1.0: 03d866ec5a3058da 62cf71a13d692242 831897bed68c865a a0990133b72a94cf ccdf1fb75f52b986
--> 0.2.0: 831897bed68c865a a8a68dcb304a509c cc83bd8a3c8d9ac9 d3a7319049303dab f4de3c1e64bed31b
--> 6becdf2b: 831897bed68c865a a8a68dcb304a509c cc83bd8a3c8d9ac9 d3a7319049303dab f4de3c1e64bed31b
--> a452bad0: 831897bed68c865a a8a68dcb304a509c cc83bd8a3c8d9ac9 d3a7319049303dab f4de3c1e64bed31b
SELECT id, x FROM n WHERE id <> 3 ORDER BY x, id DESC
--> 0.1.0: 831897bed68c865a c99db2d961cea9af
--> 0.2.0: 831897bed68c865a c99db2d961cea9af
--> 6becdf2b: 831897bed68c865a c99db2d961cea9af
--> a452bad0: 831897bed68c865a c99db2d961cea9af
SELECT CAST(ARRAY_AGG(id ORDER BY x, id DESC)[1] AS STRING) FROM n WHERE id <> 3
--> 0.1.0: 0a50804b0de6001b 6d6188bca8fef3f7 831897bed68c865a
--> 0.2.0: 831897bed68c865a b4239b22476d57ee b8a1d77c40aacd1b
--> 6becdf2b: 831897bed68c865a b4239b22476d57ee b8a1d77c40aacd1b
--> a452bad0: 831897bed68c865a b4239b22476d57ee b8a1d77c40aacd1b
SELECT id, SUM(id) OVER (ORDER BY CAST(s AS BYTES) NULLS LAST) FROM n
--> 0.1.0: 1535beb809ff3780 47765c6da17c39b1 831897bed68c865a
--> 0.2.0: 831897bed68c865a b3b16ddf996c1ea5 bbddfbea4b43cc1b
--> 6becdf2b: 831897bed68c865a b3b16ddf996c1ea5 bbddfbea4b43cc1b
--> a452bad0: 831897bed68c865a b3b16ddf996c1ea5 bbddfbea4b43cc1b
SELECT id, SUM(id) OVER (ORDER BY ROW(s, 1)) FROM n WHERE id <> 3
--> 0.1.0: 21bb136e567478e2 831897bed68c865a bcce532bce2228ae
--> 0.2.0: 02ebca1b96d8f105 241d762f5e20f983 831897bed68c865a
--> 6becdf2b: 02ebca1b96d8f105 241d762f5e20f983 831897bed68c865a
--> a452bad0: 02ebca1b96d8f105 241d762f5e20f983 831897bed68c865a
CREATE TABLE times (id INT, d DATE, t TIMESTAMP(9), h TIME(3)) WITH ('connector' = 'filesystem', 'path' = 'sdfs:///frames/times', 'format' = 'csv')
--> 0.1.0:
INSERT INTO times VALUES (1, DATE '2020-01-05', TIMESTAMP '2020-01-05 00:00:00.000000001', TIME '00:30:00'), (2, DATE '2020-01-06', TIMESTAMP '2020-01-06 12:00:00.000000001', TIME '01:30:00.001'), (3, NULL, NULL, NULL), (4, DATE '2020-05-06', TIMESTAMP '2020-05-06 00:00:00', TIME '23:59:59')
--> 0.1.0: 43a0cb546a1a483f c62a1039ea4adb68
--> 0.2.0: 43a0cb546a1a483f c62a1039ea4adb68
--> 6becdf2b: 43a0cb546a1a483f c62a1039ea4adb68
--> a452bad0: 43a0cb546a1a483f c62a1039ea4adb68
SELECT id, SUM(id) OVER (ORDER BY d RANGE BETWEEN INTERVAL '36' HOUR PRECEDING AND CURRENT ROW) FROM times
--> 0.1.0: 7bf3d3e86ffdf318 cb90692feb4bf0d9 e0760b1b4de72f11
--> 0.2.0: 6cb7099f8bdb9572 cb90692feb4bf0d9 e8816d8e510d1320
--> 6becdf2b: 6cb7099f8bdb9572 cb90692feb4bf0d9 e8816d8e510d1320
--> a452bad0: 6cb7099f8bdb9572 cb90692feb4bf0d9 e8816d8e510d1320
SELECT id, SUM(id) OVER (ORDER BY d RANGE BETWEEN INTERVAL '23' HOUR PRECEDING AND CURRENT ROW) FROM times
--> 0.1.0: 7bf3d3e86ffdf318 cb90692feb4bf0d9 e0760b1b4de72f11
--> 0.2.0: 6cb7099f8bdb9572 cb90692feb4bf0d9 e8816d8e510d1320
--> 6becdf2b: 6cb7099f8bdb9572 cb90692feb4bf0d9 e8816d8e510d1320
--> a452bad0: 6cb7099f8bdb9572 cb90692feb4bf0d9 e8816d8e510d1320
SELECT id, SUM(id) OVER (ORDER BY h RANGE BETWEEN INTERVAL '1' HOUR PRECEDING AND INTERVAL '23' HOUR FOLLOWING) FROM times
--> 0.1.0: 656f9ccd22fc6832 78fa2029662530aa cb90692feb4bf0d9
--> 0.2.0: 148bb33a66d02b4a 67f736008f1398b0 cb90692feb4bf0d9
--> 6becdf2b: 148bb33a66d02b4a 67f736008f1398b0 cb90692feb4bf0d9
--> a452bad0: 148bb33a66d02b4a 67f736008f1398b0 cb90692feb4bf0d9
SELECT id, SUM(id) OVER (ORDER BY t RANGE BETWEEN INTERVAL '36' HOUR PRECEDING AND INTERVAL '4' MONTH FOLLOWING) FROM times
--> 0.1.0: 529ffac3a24f603b 739802a11a1df75f cb90692feb4bf0d9
--> 0.2.0: 51339cf8a785edc2 72a9a2ab244dd4da cb90692feb4bf0d9
--> 6becdf2b: 51339cf8a785edc2 72a9a2ab244dd4da cb90692feb4bf0d9
--> a452bad0: 51339cf8a785edc2 72a9a2ab244dd4da cb90692feb4bf0d9
SELECT id, SUM(id) OVER (ORDER BY t RANGE BETWEEN INTERVAL '500' YEAR PRECEDING AND CURRENT ROW) FROM times
--> 0.1.0: 529ffac3a24f603b 739802a11a1df75f cb90692feb4bf0d9
--> 0.2.0: 51339cf8a785edc2 72a9a2ab244dd4da cb90692feb4bf0d9
--> 6becdf2b: 51339cf8a785edc2 72a9a2ab244dd4da cb90692feb4bf0d9
--> a452bad0: 51339cf8a785edc2 72a9a2ab244dd4da cb90692feb4bf0d9
SELECT id, SUM(id) OVER (ORDER BY t RANGE BETWEEN CURRENT ROW AND INTERVAL '1000000' DAY FOLLOWING) FROM times
--> 0.1.0: 3e76136ac4d2c23c 6421a5c0a5b2a8b5 cb90692feb4bf0d9
--> 0.2.0: a0eca8b00cb11893 a7ca851d369a0016 cb90692feb4bf0d9
--> 6becdf2b: a0eca8b00cb11893 a7ca851d369a0016 cb90692feb4bf0d9
--> a452bad0: a0eca8b00cb11893 a7ca851d369a0016 cb90692feb4bf0d9
SELECT id, SUM(id) OVER w FROM times WINDOW w AS (ORDER BY d RANGE INTERVAL '1' QUARTER PRECEDING)
--> 0.1.0: 7bf3d3e86ffdf318 cb90692feb4bf0d9 e0760b1b4de72f11
--> 0.2.0: cb90692feb4bf0d9 d1d532c655189cc6 e1b8b78fca846fb3
--> 6becdf2b: cb90692feb4bf0d9 d1d532c655189cc6 e1b8b78fca846fb3
--> a452bad0: cb90692feb4bf0d9 d1d532c655189cc6 e1b8b78fca846fb3
SELECT id, SUM(id) OVER (ORDER BY id), SUM(id) OVER (ORDER BY id RANGE 1 PRECEDING), SUM(id) OVER (ORDER BY id RANGE 1.5 PRECEDING), ROW_NUMBER() OVER (ORDER BY id) FROM n
--> 0.1.0: 10b1e574b641f26c 5d29e3b363932503 831897bed68c865a e5500aed20427366
--> 0.2.0: 23003806c0eaf33c 3077997d8a24fb8d 831897bed68c865a a80c74284c346b99
--> 6becdf2b: 23003806c0eaf33c 3077997d8a24fb8d 831897bed68c865a a80c74284c346b99
--> a452bad0: 23003806c0eaf33c 3077997d8a24fb8d 831897bed68c865a a80c74284c346b99
SELECT id, SUM(id) OVER (w ORDER BY id), SUM(id) OVER (o), SUM(id) OVER (o ROWS 1 PRECEDING), COUNT(*) OVER p, SUM(id) OVER c FROM (VALUES (1, 'a'), (2, 'b'), (3, 'a'), (4, 'b')) AS v(id, b) WINDOW w AS (PARTITION BY b), o AS (w ORDER BY id DESC), p AS (w ORDER BY id ROWS UNBOUNDED PRECEDING), c AS w
--> 0.1.0: 43a0cb546a1a483f 5d0265f7fac828a1 88c5f8191854d323 99f05b698a293aaf cd3fded30e6c865f
--> 0.2.0: 43a0cb546a1a483f 45f3a823537ae904 5ea5f0da3e37d901 b8735b6a9acf0293 c607f03e7f072a87
--> 6becdf2b: 43a0cb546a1a483f 45f3a823537ae904 5ea5f0da3e37d901 b8735b6a9acf0293 c607f03e7f072a87
--> a452bad0: 43a0cb546a1a483f 45f3a823537ae904 5ea5f0da3e37d901 b8735b6a9acf0293 c607f03e7f072a87
SET 'execution.runtime-mode' = 'streaming';
SELECT n, COUNT(*) OVER (ORDER BY CAST(n AS FLOAT) RANGE 2 PRECEDING), BOOL_AND(n > 1) OVER w, BOOL_OR(n = 1) OVER w,
  AVG(CASE WHEN n = 1 THEN 9223372036854775807 ELSE n END) OVER w = 15.5
FROM (VALUES (1), (10), (11), (20)) AS t (n) WINDOW w AS (ORDER BY n ROWS 1 PRECEDING)
--> 0.1.0: 22d2de2e0b6c4c74 43a0cb546a1a483f 50231c9bf6d2a899 9af6575a7309e111
--> 0.2.0: 01c0f0409b7b72fe 34ef20ac2b2584fe 43a0cb546a1a483f 4840379258bfb98f
--> 6becdf2b: 01c0f0409b7b72fe 34ef20ac2b2584fe 43a0cb546a1a483f 4840379258bfb98f
--> a452bad0: 01c0f0409b7b72fe 34ef20ac2b2584fe 43a0cb546a1a483f 4840379258bfb98f
CREATE TABLE apart (i INT, d DATE, ts TIMESTAMP(3), WATERMARK FOR ts AS ts) WITH ('connector' = 'values', 'rows' = '
{"i": 1, "ts": "2024-01-01 00:00:00.001"}
{"i": 2, "d": "2020-01-01", "ts": "2024-01-01 00:00:00.002"}
{"i": 4, "d": "2020-06-01", "ts": "2024-01-01 00:00:00.004"}')
--> 0.1.0:
SET 'execution.runtime-mode' = 'streaming';
SELECT i, SUM(i) OVER (ORDER BY i RANGE BETWEEN UNBOUNDED PRECEDING AND 0.5 PRECEDING),
  SUM(i) OVER (ORDER BY i RANGE BETWEEN 1.5 FOLLOWING AND UNBOUNDED FOLLOWING),
  SUM(i) OVER (ORDER BY i DESC RANGE BETWEEN 2.5 PRECEDING AND 1.0 PRECEDING) FROM apart
--> 0.1.0: 01a543ccaa20451a 2e2e712e690286d6 343cc817469972cc 3f8d53b10b00057c
--> 0.2.0: 2445a4704f82afd0 2e2e712e690286d6 6c514aa02d409b3a bd77abc1ac1ac9b4
--> 6becdf2b: 2445a4704f82afd0 2e2e712e690286d6 6c514aa02d409b3a bd77abc1ac1ac9b4
--> a452bad0: 2445a4704f82afd0 2e2e712e690286d6 6c514aa02d409b3a bd77abc1ac1ac9b4
SET 'execution.runtime-mode' = 'streaming';
SELECT i, SUM(i) OVER (ORDER BY ts RANGE BETWEEN UNBOUNDED PRECEDING AND INTERVAL '0.0005' SECOND PRECEDING) FROM apart
--> 0.1.0: 2e2e712e690286d6 7f294febbbf79538 b541d2c098a72af1
--> 0.2.0: 2e2e712e690286d6 4f10d777d70d3380 d0fb80917a54f897
--> 6becdf2b: 2e2e712e690286d6 4f10d777d70d3380 d0fb80917a54f897
--> a452bad0: 2e2e712e690286d6 4f10d777d70d3380 d0fb80917a54f897
SELECT i, SUM(i) OVER (ORDER BY d RANGE BETWEEN INTERVAL '5' MONTH PRECEDING AND INTERVAL '28' DAY PRECEDING) FROM apart
--> 0.1.0: 2e2e712e690286d6 73c86e6d819e4a54 c3edc8c16c456119
--> 0.2.0: 23ad11a78fa0b1c1 2e2e712e690286d6 8a4f3813bb004def
--> 6becdf2b: 23ad11a78fa0b1c1 2e2e712e690286d6 8a4f3813bb004def
--> a452bad0: 23ad11a78fa0b1c1 2e2e712e690286d6 8a4f3813bb004def
SET 'execution.runtime-mode' = 'streaming';
SELECT i, SUM(i) OVER (ORDER BY d NULLS FIRST RANGE BETWEEN UNBOUNDED PRECEDING AND INTERVAL '1' MONTH PRECEDING),
  SUM(i) OVER (ORDER BY d NULLS LAST RANGE BETWEEN UNBOUNDED PRECEDING AND INTERVAL '1' MONTH FOLLOWING),
  SUM(i) OVER (ORDER BY d NULLS LAST RANGE BETWEEN UNBOUNDED PRECEDING AND INTERVAL '900000' YEAR FOLLOWING) FROM apart
--> 0.1.0: 0365183f0932f400 2e2e712e690286d6 c3edc8c16c456119 f1845bc66f244f80
--> 0.2.0: 2e2e712e690286d6 7078e8465c1f0cfe 8a4f3813bb004def c89ff0c00c1fb3e3
--> 6becdf2b: 2e2e712e690286d6 7078e8465c1f0cfe 8a4f3813bb004def c89ff0c00c1fb3e3
--> a452bad0: 2e2e712e690286d6 7078e8465c1f0cfe 8a4f3813bb004def c89ff0c00c1fb3e3
CREATE TABLE month_ends (i INT, ts TIMESTAMP(3)) WITH ('connector' = 'values', 'rows' = '
{"i": 1, "ts": "2021-02-28 06:00:00"}
{"i": 2, "ts": "2021-03-30 12:00:00"}
{"i": 4, "ts": "2021-03-31 01:00:00"}
{"i": 8}')
--> 0.1.0:
SET 'execution.runtime-mode' = 'streaming';
SELECT i, SUM(i) OVER (ORDER BY ts RANGE INTERVAL '1' MONTH PRECEDING),
  FIRST_VALUE(i) OVER (ORDER BY ts RANGE INTERVAL '1' MONTH PRECEDING),
  COUNT(*) OVER (ORDER BY ts NULLS FIRST RANGE BETWEEN UNBOUNDED PRECEDING AND INTERVAL '1' MONTH PRECEDING),
  SUM(i) OVER (ORDER BY ts RANGE BETWEEN INTERVAL '1' MONTH PRECEDING AND INTERVAL '29' DAY PRECEDING),
  SUM(i) OVER (ORDER BY CAST(ts AS TIMESTAMP(9)) DESC NULLS FIRST RANGE BETWEEN UNBOUNDED PRECEDING AND INTERVAL '1' MONTH FOLLOWING),
  BIT_OR(i) FILTER (WHERE i <> 2) OVER (ORDER BY i ROWS 1 PRECEDING), SUM(DISTINCT i / 4) OVER (ORDER BY i ROWS 1 PRECEDING)
FROM month_ends
--> 0.1.0: 074080d40e239c2a 0f891256c546c13b 1832f6891be272f0 a362b1895d864803 a398a3328658f9bf
--> 0.2.0: 074080d40e239c2a 6051c136078c1796 7a2a66a19a80c843 89d5ec6523c09d5f ee6f1d6f7d7aaec1
--> 6becdf2b: 074080d40e239c2a 6051c136078c1796 7a2a66a19a80c843 89d5ec6523c09d5f ee6f1d6f7d7aaec1
--> a452bad0: 074080d40e239c2a 6051c136078c1796 7a2a66a19a80c843 89d5ec6523c09d5f ee6f1d6f7d7aaec1
SELECT i, BIT_XOR(NULLIF(i, 2)) FILTER (WHERE i <> 4) OVER (ORDER BY i ROWS 1 PRECEDING) FROM month_ends
--> 0.1.0: 074080d40e239c2a 108cb21f45f5945a a362b1895d864803
--> 0.2.0: 074080d40e239c2a 869b162384bb84a8 ee6f1d6f7d7aaec1
--> 6becdf2b: 074080d40e239c2a 869b162384bb84a8 ee6f1d6f7d7aaec1
--> a452bad0: 074080d40e239c2a 869b162384bb84a8 ee6f1d6f7d7aaec1
--> script tests/sql/functions.slt
CREATE TABLE f (id INT, ts TIMESTAMP(3), us TIMESTAMP(6), d DATE, t TIME, p STRING, v DECIMAL(18, 4), n BIGINT, x DOUBLE) WITH ('connector' = 'filesystem', 'path' = 'sdfs:///f', 'format' = 'csv')
--> 0.1.0:
CREATE TABLE s (id INT, ts TIMESTAMP(3), us TIMESTAMP(6), d DATE, t TIME, p STRING, v DECIMAL(18, 4), n BIGINT, x DOUBLE, WATERMARK FOR ts AS ts) WITH ('connector' = 'filesystem', 'path' = 'sdfs:///f', 'format' = 'csv')
--> 0.1.0:
INSERT INTO f VALUES (1, TIMESTAMP '1969-12-31 23:59:59.999', TIMESTAMP '1969-12-31 23:59:59.999999', DATE '1969-12-31', TIME '13:05:09', 'YYYY-MM', 1.2345, -1, -0.5), (2, TIMESTAMP '2024-02-09 17:05:03.007', TIMESTAMP '2024-02-09 17:05:03.007123', DATE '2024-02-09', TIME '00:00:00', '%Y/%m', 2.3456, 1672535000, 1672535000.25), (3, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL)
--> 0.1.0: 31c0c4cec8da9b1f 43a0cb546a1a483f
--> 0.2.0: 31c0c4cec8da9b1f 43a0cb546a1a483f
--> 6becdf2b: 31c0c4cec8da9b1f 43a0cb546a1a483f
--> a452bad0: 31c0c4cec8da9b1f 43a0cb546a1a483f
SELECT TO_CHAR(ts, 'YYYY-MM-DD HH24:MI:SS.MS'), TO_CHAR(us, 'FMDD. FMMonth YYYY "um" HH12:MI:SS.US AM'), TO_CHAR(d, 'Dy IYYY-IW-ID DDD Q'), TO_CHAR(t, 'HH24.MI') FROM f ORDER BY id
--> 0.1.0: 00d0a776025f4164 664873398dc5050e
--> 0.2.0: 00d0a776025f4164 664873398dc5050e
--> 6becdf2b: 00d0a776025f4164 664873398dc5050e
--> a452bad0: 00d0a776025f4164 664873398dc5050e
SELECT TO_CHAR(ts, 'YYYY-MM-DD'), TO_CHAR(us, '%Y-%m'), TO_CHAR(d, p) FROM s
--> 0.1.0: 77f8544f2c17c387 ea19f776bc73ceb6
--> 0.2.0: 77f8544f2c17c387 ea19f776bc73ceb6
--> 6becdf2b: 77f8544f2c17c387 ea19f776bc73ceb6
--> a452bad0: 77f8544f2c17c387 ea19f776bc73ceb6
SELECT TO_TIMESTAMP(n), TO_TIMESTAMP(x), TO_TIMESTAMP_LTZ(n, 0), FROM_UNIXTIME(x) FROM s
--> 0.1.0: 77f8544f2c17c387 ea19f776bc73ceb6
--> 0.2.0: 77f8544f2c17c387 ea19f776bc73ceb6
--> 6becdf2b: 77f8544f2c17c387 ea19f776bc73ceb6
--> a452bad0: 77f8544f2c17c387 ea19f776bc73ceb6
SELECT TO_TIMESTAMP(1672535000), TO_TIMESTAMP(1672535000.1234567), TO_TIMESTAMP_LTZ(1672535000123), TO_TIMESTAMP_LTZ(1.5, 0)
--> 0.1.0: 43a0cb546a1a483f 985294cb8cd683ba
--> 0.2.0: 43a0cb546a1a483f 985294cb8cd683ba
--> 6becdf2b: 43a0cb546a1a483f 985294cb8cd683ba
--> a452bad0: 43a0cb546a1a483f 985294cb8cd683ba
SELECT UNIX_TIMESTAMP(TIMESTAMP '1969-12-31 23:59:59.5'), UNIX_TIMESTAMP('1970-01-02 00:00:00'), TO_DATE(TIMESTAMP '1969-12-31 23:59:59.5'), TO_DATE('2024-02-09')
--> 0.1.0: 43a0cb546a1a483f 985294cb8cd683ba
--> 0.2.0: 43a0cb546a1a483f 985294cb8cd683ba
--> 6becdf2b: 43a0cb546a1a483f 985294cb8cd683ba
--> a452bad0: 43a0cb546a1a483f 985294cb8cd683ba
SELECT REGEXP_MATCH(p, '(%)?(Y)(.)')[1], REGEXP_MATCH(p, '(%)?(Y)(.)')[2], REGEXP_MATCH(p, '(%)?(Y)(.)')[3] FROM f
--> 0.1.0: 00d0a776025f4164 664873398dc5050e
--> 0.2.0: 00d0a776025f4164 664873398dc5050e
--> 6becdf2b: 00d0a776025f4164 664873398dc5050e
--> a452bad0: 00d0a776025f4164 664873398dc5050e
SELECT REGEXP_MATCH(p, '(%)?(y)(.)', 'i')[1], REGEXP_MATCH(p, 'Y+')[1], REGEXP_REPLACE(p, '(x)?Y', '<\1>') FROM s
--> 0.1.0: 77f8544f2c17c387 ea19f776bc73ceb6
--> 0.2.0: 77f8544f2c17c387 ea19f776bc73ceb6
--> 6becdf2b: 77f8544f2c17c387 ea19f776bc73ceb6
--> a452bad0: 77f8544f2c17c387 ea19f776bc73ceb6
CREATE TABLE arrays (id INT, x INT, a ARRAY<INT>, ts TIMESTAMP(3)) WITH ('connector' = 'filesystem', 'path' = 'sdfs:///arrays', 'format' = 'json')
--> 0.1.0:
CREATE TABLE passing_arrays (id INT, x INT, a ARRAY<INT>, ts TIMESTAMP(3), WATERMARK FOR ts AS ts) WITH ('connector' = 'filesystem', 'path' = 'sdfs:///arrays', 'format' = 'json')
--> 0.1.0:
INSERT INTO arrays VALUES (1, 1, ARRAY[1, NULL], TIMESTAMP '2024-01-01 00:00:00'), (2, 2, ARRAY[1, NULL], TIMESTAMP '2024-01-01 00:00:00'), (3, 3, ARRAY[1, 2], TIMESTAMP '2024-01-01 00:00:00'), (4, NULL, ARRAY[1, 2], TIMESTAMP '2024-01-01 00:00:00'), (5, 1, NULL, TIMESTAMP '2024-01-01 00:00:00')
--> 0.1.0: 21a85b51fefd9347 43a0cb546a1a483f
--> 0.2.0: 21a85b51fefd9347 43a0cb546a1a483f
--> 6becdf2b: 21a85b51fefd9347 43a0cb546a1a483f
--> a452bad0: 21a85b51fefd9347 43a0cb546a1a483f
SELECT id, x = ANY(a), x <> ALL(a), x > ANY(a), x >= ALL(a), NOT (x = ANY(a)) FROM arrays
--> 0.1.0: 62bc9858f8ee82fe f7fabc48bede1f43
--> 0.2.0: 62bc9858f8ee82fe f7fabc48bede1f43
--> 6becdf2b: 62bc9858f8ee82fe f7fabc48bede1f43
--> a452bad0: 62bc9858f8ee82fe f7fabc48bede1f43
SELECT id, x = ANY(a), x <> ALL(a), x > ANY(a), x >= ALL(a), NOT (x = ANY(a)) FROM passing_arrays
--> 0.1.0: 3e8bef52a94ee133 5e33009966fa4c4e
--> 0.2.0: 3e8bef52a94ee133 5e33009966fa4c4e
--> 6becdf2b: 3e8bef52a94ee133 5e33009966fa4c4e
--> a452bad0: 3e8bef52a94ee133 5e33009966fa4c4e
SELECT id, x = ANY(ARRAY[1, NULL]), x = ALL(ARRAY[1.0, 1]) FROM passing_arrays WHERE x <> ALL(ARRAY[3, 4]) OR x IS NULL
--> 0.1.0: 3e8bef52a94ee133 5e33009966fa4c4e
--> 0.2.0: 3e8bef52a94ee133 5e33009966fa4c4e
--> 6becdf2b: 3e8bef52a94ee133 5e33009966fa4c4e
--> a452bad0: 3e8bef52a94ee133 5e33009966fa4c4e
SELECT id, ARRAY_CONTAINS(a, x), ARRAY_CONTAINS(a, NULL), ARRAY_CONTAINS(ARRAY[1, NULL], 2) FROM passing_arrays
--> 0.1.0: 3e8bef52a94ee133 5e33009966fa4c4e
--> 0.2.0: 3e8bef52a94ee133 5e33009966fa4c4e
--> 6becdf2b: 3e8bef52a94ee133 5e33009966fa4c4e
--> a452bad0: 3e8bef52a94ee133 5e33009966fa4c4e
CREATE TABLE numbers (k INT, v INT, w DOUBLE, d DECIMAL(10, 2), ts TIMESTAMP(3), WATERMARK FOR ts AS ts) WITH ('connector' = 'filesystem', 'path' = 'sdfs:///numbers', 'format' = 'csv')
--> 0.1.0:
CREATE TABLE resting (k INT, v INT, w DOUBLE, d DECIMAL(10, 2), ts TIMESTAMP(3)) WITH ('connector' = 'filesystem', 'path' = 'sdfs:///numbers', 'format' = 'csv')
--> 0.1.0:
INSERT INTO resting SELECT k, CASE k WHEN 9 THEN 1000000000 ELSE 0 END, k, k, TIMESTAMP '2024-01-01 00:00:00' FROM (VALUES (0), (1), (2), (3), (4), (5), (6), (7), (8), (9)) AS t(k)
--> 0.1.0: 43a0cb546a1a483f e8bbcb858d1d8755
--> 0.2.0: 43a0cb546a1a483f e8bbcb858d1d8755
--> 6becdf2b: 43a0cb546a1a483f e8bbcb858d1d8755
--> a452bad0: 43a0cb546a1a483f e8bbcb858d1d8755
SELECT PERCENTILE_CONT(0.9) WITHIN GROUP (ORDER BY v), PERCENTILE_CONT(0.1) WITHIN GROUP (ORDER BY v DESC), MEDIAN(k), MEDIAN(w), MEDIAN(d) FROM resting
--> 0.1.0: 01e9e9d91d8af133 9bfb90ab99692dcb df5405023e1b4901
--> 0.2.0: 01e9e9d91d8af133 999f26ca9b28e719 fb760139cb9f3279
--> 6becdf2b: 01e9e9d91d8af133 999f26ca9b28e719 fb760139cb9f3279
--> a452bad0: 01e9e9d91d8af133 999f26ca9b28e719 fb760139cb9f3279
SELECT PERCENTILE_CONT(0.9) WITHIN GROUP (ORDER BY v), PERCENTILE_CONT(0.1) WITHIN GROUP (ORDER BY v DESC), MEDIAN(k), MEDIAN(w), MEDIAN(d) FROM numbers
--> 0.1.0: 2cbc14203303b05f 83a321a85ba21f8b a2981e3b6bd4c5ab
--> 0.2.0: 2cbc14203303b05f 9d40d4815c4c90fc d81bc145e9256b0a
--> 6becdf2b: 2cbc14203303b05f 9d40d4815c4c90fc d81bc145e9256b0a
--> a452bad0: 2cbc14203303b05f 9d40d4815c4c90fc d81bc145e9256b0a
SELECT PERCENTILE_CONT(0.9) WITHIN GROUP (ORDER BY v), MEDIAN(DISTINCT v) FROM TABLE(TUMBLE(TABLE numbers, DESCRIPTOR(ts), INTERVAL '1' MINUTE)) GROUP BY window_start, window_end
--> 0.1.0: 2cbc14203303b05f b87e680d2dd1bc64 c3219723370d1127
--> 0.2.0: 2ba3d1f16fd9941e 2cbc14203303b05f 8132cec62ab54881
--> 6becdf2b: 2ba3d1f16fd9941e 2cbc14203303b05f 8132cec62ab54881
--> a452bad0: 2ba3d1f16fd9941e 2cbc14203303b05f 8132cec62ab54881
CREATE TABLE rounded (r DECIMAL(17, 2)) WITH ('connector' = 'filesystem', 'path' = 'sdfs:///rounded', 'format' = 'csv')
--> 0.1.0:
INSERT INTO rounded SELECT ROUND(v, 2) FROM f
--> 0.1.0: 00d0a776025f4164 35c9a5d67103bfec
--> 0.2.0: 00d0a776025f4164 35c9a5d67103bfec
--> 6becdf2b: 00d0a776025f4164 35c9a5d67103bfec
--> a452bad0: 00d0a776025f4164 35c9a5d67103bfec
INSERT INTO rounded SELECT ROUND(v, 1 + 1) FROM s WHERE v IS NOT NULL
--> 0.1.0: 3569468cdbbd7ed6 77f8544f2c17c387
--> 0.2.0: 3569468cdbbd7ed6 77f8544f2c17c387
--> 6becdf2b: 3569468cdbbd7ed6 77f8544f2c17c387
--> a452bad0: 3569468cdbbd7ed6 77f8544f2c17c387
SELECT r FROM rounded
--> 0.1.0: d90f2dfb0b7808c6 f8a1ca600432fdc2
--> 0.2.0: d90f2dfb0b7808c6 f8a1ca600432fdc2
--> 6becdf2b: d90f2dfb0b7808c6 f8a1ca600432fdc2
--> a452bad0: d90f2dfb0b7808c6 f8a1ca600432fdc2
SELECT CAST(us AS TIMESTAMP(3)), CAST(us AS TIMESTAMP(0)), CAST(us AS DATE) FROM f WHERE us IS NOT NULL
--> 0.1.0: 00d0a776025f4164 664873398dc5050e
--> 0.2.0: 00d0a776025f4164 664873398dc5050e
--> 6becdf2b: 00d0a776025f4164 664873398dc5050e
--> a452bad0: 00d0a776025f4164 664873398dc5050e
SELECT CAST(us AS TIMESTAMP(3)), TRY_CAST(us AS TIMESTAMP(3)), DATE_FORMAT(us, 'yyyy-MM-dd HH:mm:ss.SSSSSS') FROM s WHERE us IS NOT NULL
--> 0.1.0: 77f8544f2c17c387 ea19f776bc73ceb6
--> 0.2.0: 77f8544f2c17c387 ea19f776bc73ceb6
--> 6becdf2b: 77f8544f2c17c387 ea19f776bc73ceb6
--> a452bad0: 77f8544f2c17c387 ea19f776bc73ceb6
CREATE TABLE coarse (id INT, ts TIMESTAMP(3), a ARRAY<TIMESTAMP(3)>) WITH ('connector' = 'filesystem', 'path' = 'sdfs:///coarse', 'format' = 'json')
--> 0.1.0:
INSERT INTO coarse SELECT id, us, ARRAY[us] FROM s WHERE us IS NOT NULL
--> 0.1.0: 52e89c9bf54a80a3 77f8544f2c17c387
--> 0.2.0: 52e89c9bf54a80a3 77f8544f2c17c387
--> 6becdf2b: 52e89c9bf54a80a3 77f8544f2c17c387
--> a452bad0: 52e89c9bf54a80a3 77f8544f2c17c387
INSERT INTO coarse SELECT id + 10, us, ARRAY[us] FROM f WHERE us IS NOT NULL
--> 0.1.0: 00d0a776025f4164 ca16065edce57443
--> 0.2.0: 00d0a776025f4164 ca16065edce57443
--> 6becdf2b: 00d0a776025f4164 ca16065edce57443
--> a452bad0: 00d0a776025f4164 ca16065edce57443
SELECT id, ts, a[1] FROM coarse
--> 0.1.0: 573576dfc775bf0f 8a78cd4f7a8948bc
--> 0.2.0: 573576dfc775bf0f 8a78cd4f7a8948bc
--> 6becdf2b: 573576dfc775bf0f 8a78cd4f7a8948bc
--> a452bad0: 573576dfc775bf0f 8a78cd4f7a8948bc
SELECT id, ts = TIMESTAMP '2024-02-09 17:05:03.007123', ts < TIMESTAMP '2024-02-09 17:05:03.007123', ts >= us, ts BETWEEN TIMESTAMP '2024-02-09 17:05:03.006999' AND TIMESTAMP '2024-02-09 17:05:03.007001' FROM f
--> 0.1.0: 00d0a776025f4164 664873398dc5050e
--> 0.2.0: 00d0a776025f4164 664873398dc5050e
--> 6becdf2b: 00d0a776025f4164 664873398dc5050e
--> a452bad0: 00d0a776025f4164 664873398dc5050e
SELECT id, ts = TIMESTAMP '2024-02-09 17:05:03.007123', ts < TIMESTAMP '2024-02-09 17:05:03.007123', ts >= us, ts IN (TIMESTAMP '2024-02-09 17:05:03.007123', TIMESTAMP '2024-02-09 17:05:03.007000') FROM s
--> 0.1.0: 77f8544f2c17c387 ea19f776bc73ceb6
--> 0.2.0: 77f8544f2c17c387 ea19f776bc73ceb6
--> 6becdf2b: 77f8544f2c17c387 ea19f776bc73ceb6
--> a452bad0: 77f8544f2c17c387 ea19f776bc73ceb6
SELECT FLOOR(us TO HOUR), DATE_TRUNC('second', us), CEIL(us TO DAY), EXTRACT(HOUR FROM us), CAST(us AS TIME) FROM s WHERE id = 1
--> 0.1.0: 77f8544f2c17c387 ea19f776bc73ceb6
--> 0.2.0: 77f8544f2c17c387 ea19f776bc73ceb6
--> 6becdf2b: 77f8544f2c17c387 ea19f776bc73ceb6
--> a452bad0: 77f8544f2c17c387 ea19f776bc73ceb6
CREATE TABLE counts (c BIGINT, l BIGINT, r BIGINT) WITH ('connector' = 'filesystem', 'path' = 'sdfs:///counts', 'format' = 'csv')
--> 0.1.0:
INSERT INTO counts SELECT APPROX_DISTINCT(id), MAX(CARDINALITY(ARRAY[1, 2])), REGR_COUNT(x, x) FROM f
--> 0.1.0: 00d0a776025f4164 1a01e98cd6d85936 fad644fc7d60a9b0
--> 0.2.0: 00d0a776025f4164 6b3ab4483a4a5867 749b8a1258998fd8
--> 6becdf2b: 00d0a776025f4164 6b3ab4483a4a5867 749b8a1258998fd8
--> a452bad0: 00d0a776025f4164 6b3ab4483a4a5867 749b8a1258998fd8
SELECT c, l, r FROM counts
--> 0.1.0: a6af6d1a842d909f c5847e31286eed0f
--> 0.2.0: a6af6d1a842d909f c5847e31286eed0f
--> 6becdf2b: a6af6d1a842d909f c5847e31286eed0f
--> a452bad0: a6af6d1a842d909f c5847e31286eed0f
SELECT t = MAKE_TIME(13, 5, 9), MAKE_TIME(1, 2, 3) FROM f WHERE id = 1
--> 0.1.0: 00d0a776025f4164 664873398dc5050e
--> 0.2.0: 00d0a776025f4164 664873398dc5050e
--> 6becdf2b: 00d0a776025f4164 664873398dc5050e
--> a452bad0: 00d0a776025f4164 664873398dc5050e
SELECT t = MAKE_TIME(13, 5, 9), MAKE_TIME(1, 2, 3) FROM s WHERE id = 1
--> 0.1.0: 77f8544f2c17c387 ea19f776bc73ceb6
--> 0.2.0: 77f8544f2c17c387 ea19f776bc73ceb6
--> 6becdf2b: 77f8544f2c17c387 ea19f776bc73ceb6
--> a452bad0: 77f8544f2c17c387 ea19f776bc73ceb6
SELECT SQRT(id - 2), LN(id - 2), SQRT(CAST(4 AS DECIMAL(5, 1))) FROM f WHERE id = 1
--> 0.1.0: 00d0a776025f4164 664873398dc5050e
--> 0.2.0: 00d0a776025f4164 664873398dc5050e
--> 6becdf2b: 00d0a776025f4164 664873398dc5050e
--> a452bad0: 00d0a776025f4164 664873398dc5050e
SELECT SQRT(id - 2) FROM s WHERE id = 1
--> 0.1.0: 77f8544f2c17c387 ea19f776bc73ceb6
--> 0.2.0: 77f8544f2c17c387 ea19f776bc73ceb6
--> 6becdf2b: 77f8544f2c17c387 ea19f776bc73ceb6
--> a452bad0: 77f8544f2c17c387 ea19f776bc73ceb6
SELECT SHA256('rain')
--> 0.1.0: 43a0cb546a1a483f 985294cb8cd683ba
--> 0.2.0: 43a0cb546a1a483f 985294cb8cd683ba
--> 6becdf2b: 43a0cb546a1a483f 985294cb8cd683ba
--> a452bad0: 43a0cb546a1a483f 985294cb8cd683ba
SELECT SHA1('abc'), SHA2('abc', 224), SHA2('rain', 256) = SHA256('rain')
--> 0.1.0: 43a0cb546a1a483f 985294cb8cd683ba
--> 0.2.0: 43a0cb546a1a483f 985294cb8cd683ba
--> 6becdf2b: 43a0cb546a1a483f 985294cb8cd683ba
--> a452bad0: 43a0cb546a1a483f 985294cb8cd683ba
SELECT bits, SUBSTRING(SHA2('abc', bits), 1, 8), LENGTH(SHA2('abc', bits)) FROM (VALUES (256), (NULL), (512), (256)) AS t (bits)
--> 0.1.0: 43a0cb546a1a483f 985294cb8cd683ba
--> 0.2.0: 43a0cb546a1a483f 985294cb8cd683ba
--> 6becdf2b: 43a0cb546a1a483f 985294cb8cd683ba
--> a452bad0: 43a0cb546a1a483f 985294cb8cd683ba
SELECT REGEXP_COUNT(s, 'A', i), REGEXP_INSTR(s, 'A', 1, i), REGEXP_LIKE(s, 'a', f) FROM (VALUES ('AbA', 2, 'i')) AS t(s, i, f)
--> 0.1.0: 43a0cb546a1a483f 985294cb8cd683ba
--> 0.2.0: 43a0cb546a1a483f 985294cb8cd683ba
--> 6becdf2b: 43a0cb546a1a483f 985294cb8cd683ba
--> a452bad0: 43a0cb546a1a483f 985294cb8cd683ba
SELECT COALESCE(COALESCE(COALESCE(COALESCE(COALESCE(COALESCE(COALESCE(COALESCE(COALESCE(COALESCE(COALESCE(COALESCE(COALESCE(COALESCE(COALESCE(COALESCE(COALESCE(COALESCE(COALESCE(COALESCE(COALESCE(COALESCE(COALESCE(COALESCE(COALESCE(COALESCE(COALESCE(COALESCE(COALESCE(COALESCE(n, k + 0), k + 1), k + 2), k + 3), k + 4), k + 5), k + 6), k + 7), k + 8), k + 9), k + 10), k + 11), k + 12), k + 13), k + 14), k + 15), k + 16), k + 17), k + 18), k + 19), k + 20), k + 21), k + 22), k + 23), k + 24), k + 25), k + 26), k + 27), k + 28), k + 29) FROM (VALUES (1, CAST(NULL AS INT))) AS t(k, n)
--> 0.1.0: 43a0cb546a1a483f 985294cb8cd683ba
--> 0.2.0: 43a0cb546a1a483f 985294cb8cd683ba
--> 6becdf2b: 43a0cb546a1a483f 985294cb8cd683ba
--> a452bad0: 43a0cb546a1a483f 985294cb8cd683ba
--> script tests/sql/hints.slt
CREATE TABLE numbers (n BIGINT) WITH ('connector' = 'datagen', 'number-of-rows' = '5', 'fields.n.kind' = 'sequence', 'fields.n.start' = '1', 'fields.n.end' = '5')
--> 0.1.0:
SELECT SUM(n) FROM numbers /*+ OPTIONS('number-of-rows' = '2') */
--> 0.1.0: 2cbc14203303b05f 96436435bb681136 c712be7bad5ec741
--> 0.2.0: 2cbc14203303b05f 4ef7d2aee3dea4be 632fc86138f4c511
--> 6becdf2b: 2cbc14203303b05f 4ef7d2aee3dea4be 632fc86138f4c511
--> a452bad0: 2cbc14203303b05f 4ef7d2aee3dea4be 632fc86138f4c511
SELECT /* OPTIONS('a' = 'b') */ SUM(n) FROM numbers /* OPTIONS('number-of-rows' = '2') */
--> 0.1.0: 2cbc14203303b05f 96436435bb681136 c712be7bad5ec741
--> 0.2.0: 2cbc14203303b05f 4ef7d2aee3dea4be 632fc86138f4c511
--> 6becdf2b: 2cbc14203303b05f 4ef7d2aee3dea4be 632fc86138f4c511
--> a452bad0: 2cbc14203303b05f 4ef7d2aee3dea4be 632fc86138f4c511
SELECT a.n FROM numbers /*+ OPTIONS('number-of-rows' = '2') */ AS a UNION ALL SELECT n + 10 FROM numbers/*+OPTIONS("number-of-rows"='3')*/b UNION ALL SELECT n + 100 FROM numbers WHERE n > 4
--> 0.1.0: 4a672c1fd9be5212 84dab6ebb47b7e3b 9c332e2b24b5cacb bd8777fe01f0b901
--> 0.2.0: 4a672c1fd9be5212 84dab6ebb47b7e3b 9c332e2b24b5cacb bd8777fe01f0b901
--> 6becdf2b: 4a672c1fd9be5212 84dab6ebb47b7e3b 9c332e2b24b5cacb bd8777fe01f0b901
--> a452bad0: 4a672c1fd9be5212 84dab6ebb47b7e3b 9c332e2b24b5cacb bd8777fe01f0b901
CREATE TABLE files (a INT, b STRING) WITH ('connector' = 'filesystem', 'path' = 'sdfs:///hints/one', 'format' = 'csv')
--> 0.1.0:
INSERT INTO files VALUES (1, 'x;y')
--> 0.1.0: 43a0cb546a1a483f cfeca40dc3769ac2
--> 0.2.0: 43a0cb546a1a483f cfeca40dc3769ac2
--> 6becdf2b: 43a0cb546a1a483f cfeca40dc3769ac2
--> a452bad0: 43a0cb546a1a483f cfeca40dc3769ac2
INSERT INTO files /*+ OPTIONS('path' = 'sdfs:///hints/two', 'csv.field-delimiter' = ';') */ (b, a) VALUES ('two', 2)
--> 0.1.0: 43a0cb546a1a483f cfeca40dc3769ac2
--> 0.2.0: 43a0cb546a1a483f cfeca40dc3769ac2
--> 6becdf2b: 43a0cb546a1a483f cfeca40dc3769ac2
--> a452bad0: 43a0cb546a1a483f cfeca40dc3769ac2
SELECT * FROM files
--> 0.1.0: 08689230f5d961e3 f0a434ece301ffaf
--> 0.2.0: 08689230f5d961e3 f0a434ece301ffaf
--> 6becdf2b: 08689230f5d961e3 f0a434ece301ffaf
--> a452bad0: 08689230f5d961e3 f0a434ece301ffaf
SELECT * FROM files /*+ OPTIONS('path' = 'sdfs:///hints/two'), OPTIONS('csv.field-delimiter' = ';') */ AS f WHERE f.a > 0
--> 0.1.0: 08689230f5d961e3 f0a434ece301ffaf
--> 0.2.0: 08689230f5d961e3 f0a434ece301ffaf
--> 6becdf2b: 08689230f5d961e3 f0a434ece301ffaf
--> a452bad0: 08689230f5d961e3 f0a434ece301ffaf
SELECT x.a, y.a FROM files AS x, files /*+ OPTIONS('path' = 'sdfs:///hints/two') */ /*+ OPTIONS('csv.field-delimiter' = ';') */ AS y
--> 0.1.0: 08b08aa3dc2e6b65 405e8bb87fc9e9c2 76834ba5575ceeec b6d618d86ed8e8cb
--> 0.2.0: 405e8bb87fc9e9c2 46ecfb5e64bc5b9c 647bdbc10bc56a14 b6d618d86ed8e8cb
--> 6becdf2b: 405e8bb87fc9e9c2 46ecfb5e64bc5b9c 647bdbc10bc56a14 b6d618d86ed8e8cb
--> a452bad0: 405e8bb87fc9e9c2 46ecfb5e64bc5b9c 647bdbc10bc56a14 b6d618d86ed8e8cb
CREATE VIEW two AS SELECT a, b FROM files /*+ OPTIONS('path' = 'sdfs:///hints/two', 'csv.field-delimiter' = ';') */
--> 0.1.0:
SELECT a, b FROM two
--> 0.1.0: 08689230f5d961e3 f0a434ece301ffaf
--> 0.2.0: 08689230f5d961e3 f0a434ece301ffaf
--> 6becdf2b: 08689230f5d961e3 f0a434ece301ffaf
--> a452bad0: 08689230f5d961e3 f0a434ece301ffaf
CREATE TABLE ticks (n BIGINT, at AS TIMESTAMP '2024-01-01 00:00:00' + n * INTERVAL '1' SECOND, WATERMARK FOR at AS at) WITH ('connector' = 'datagen', 'number-of-rows' = '20', 'fields.n.kind' = 'sequence', 'fields.n.start' = '0', 'fields.n.end' = '19')
--> 0.1.0:
SELECT window_start, COUNT(*) FROM TABLE(TUMBLE(TABLE ticks /*+ OPTIONS('number-of-rows' = '13') */, DESCRIPTOR(at), INTERVAL '10' SECOND)) GROUP BY window_start, window_end
--> 0.1.0: 359392bdedf7496a 7c5e77853a885092 a5e02b5ef59d73f5
--> 0.2.0: 7392429d2a486f44 7c5e77853a885092 b4e11e0d242cde2a
--> 6becdf2b: 7392429d2a486f44 7c5e77853a885092 b4e11e0d242cde2a
--> a452bad0: 7392429d2a486f44 7c5e77853a885092 b4e11e0d242cde2a
SELECT window_start, COUNT(*) FROM TUMBLE(DATA => TABLE ticks /*+ OPTIONS('number-of-rows' = '12') */, TIMECOL => DESCRIPTOR(at), SIZE => INTERVAL '10' SECOND) GROUP BY window_start, window_end
--> 0.1.0: 359392bdedf7496a 7c5e77853a885092 a5e02b5ef59d73f5
--> 0.2.0: 7392429d2a486f44 7c5e77853a885092 b4e11e0d242cde2a
--> 6becdf2b: 7392429d2a486f44 7c5e77853a885092 b4e11e0d242cde2a
--> a452bad0: 7392429d2a486f44 7c5e77853a885092 b4e11e0d242cde2a
SELECT window_start, COUNT(*) FROM TUMBLE(ticks /*+ OPTIONS('number-of-rows' = '12') */, at, INTERVAL '10' SECOND) GROUP BY window_start, window_end
--> 0.1.0: 359392bdedf7496a 7c5e77853a885092 a5e02b5ef59d73f5
--> 0.2.0: 7392429d2a486f44 7c5e77853a885092 b4e11e0d242cde2a
--> 6becdf2b: 7392429d2a486f44 7c5e77853a885092 b4e11e0d242cde2a
--> a452bad0: 7392429d2a486f44 7c5e77853a885092 b4e11e0d242cde2a
SELECT TUMBLE_START(at, INTERVAL '10' SECOND), COUNT(*) FROM ticks /*+ OPTIONS('number-of-rows' = '11') */ AS t GROUP BY TUMBLE(t.at, INTERVAL '10' SECOND)
--> 0.1.0: 359392bdedf7496a 7c5e77853a885092 a5e02b5ef59d73f5
--> 0.2.0: 7392429d2a486f44 7c5e77853a885092 b4e11e0d242cde2a
--> 6becdf2b: 7392429d2a486f44 7c5e77853a885092 b4e11e0d242cde2a
--> a452bad0: 7392429d2a486f44 7c5e77853a885092 b4e11e0d242cde2a
SELECT p.n, f.a FROM (SELECT n, PROCTIME() AS p FROM numbers) AS p JOIN files /*+ OPTIONS('path' = 'sdfs:///hints/two', 'csv.field-delimiter' = ';') */ FOR SYSTEM_TIME AS OF p.p AS f ON p.n = f.a
--> 0.1.0: 2cbc14203303b05f 914e9de727248731 a7fe45e95c0ec522 f0a434ece301ffaf
--> 0.2.0: 2cbc14203303b05f 982442c4d9658978 d2b0dee8460a77f2 f0a434ece301ffaf
--> 6becdf2b: 2cbc14203303b05f 982442c4d9658978 d2b0dee8460a77f2 f0a434ece301ffaf
--> a452bad0: 2cbc14203303b05f 982442c4d9658978 d2b0dee8460a77f2 f0a434ece301ffaf
SELECT /*+ STATE_TTL('a' = '1d') */ n, COUNT(*) FROM (VALUES (1), (1), (2)) AS a (n) GROUP BY ROLLUP (n)
--> 0.1.0: 1d5ffde2ae0b23a4 2a22705e7f545612 38a1ddbf1bcfa072 478bf8a36886ed84 77f89fca2fc8e87c
--> 0.2.0: 2a22705e7f545612 3036497245356499 478bf8a36886ed84 671b2f122779376d 739f363bfee45371
--> 6becdf2b: 2a22705e7f545612 3036497245356499 478bf8a36886ed84 671b2f122779376d 739f363bfee45371
--> a452bad0: 2a22705e7f545612 3036497245356499 478bf8a36886ed84 671b2f122779376d 739f363bfee45371
--> script tests/sql/intervals.slt
SELECT INTERVAL '36' HOUR > INTERVAL '1' DAY, INTERVAL '24' HOUR = INTERVAL '1' DAY, INTERVAL '1' MONTH <= INTERVAL '30' DAY, INTERVAL '1' YEAR < INTERVAL '361' DAY
--> 0.1.0: 43a0cb546a1a483f 985294cb8cd683ba
--> 0.2.0: 43a0cb546a1a483f 985294cb8cd683ba
--> 6becdf2b: 43a0cb546a1a483f 985294cb8cd683ba
--> a452bad0: 43a0cb546a1a483f 985294cb8cd683ba
CREATE TABLE stored (k INT, a TIMESTAMP(3), b TIMESTAMP(3)) WITH ('connector' = 'filesystem', 'path' = 'sdfs:///intervals', 'format' = 'json')
--> 0.1.0:
INSERT INTO stored VALUES (1, TIMESTAMP '2024-01-01 00:00:00', TIMESTAMP '2024-01-09 00:00:00'), (2, TIMESTAMP '2024-01-01 00:00:00', TIMESTAMP '2024-01-08 00:00:00'), (3, TIMESTAMP '2024-01-08 00:00:00', TIMESTAMP '2024-01-01 00:00:00'), (4, TIMESTAMP '2024-01-01 00:00:00', TIMESTAMP '2024-01-01 00:00:01'), (5, NULL, TIMESTAMP '2024-01-01 00:00:00'), (6, TIMESTAMP '1700-01-01 00:00:00', TIMESTAMP '2200-01-01 00:00:00'), (7, NULL, NULL)
--> 0.1.0: 43a0cb546a1a483f 45d03d4e72f591fa
--> 0.2.0: 43a0cb546a1a483f 45d03d4e72f591fa
--> 6becdf2b: 43a0cb546a1a483f 45d03d4e72f591fa
--> a452bad0: 43a0cb546a1a483f 45d03d4e72f591fa
CREATE TABLE coming (k INT, a TIMESTAMP(3), b TIMESTAMP(3)) WITH ('connector' = 'values', 'rows' = '{"k":1,"a":"2024-01-01 00:00:00","b":"2024-01-09 00:00:00"}
{"k":2,"a":"2024-01-01 00:00:00","b":"2024-01-08 00:00:00"}
{"k":3,"a":"2024-01-08 00:00:00","b":"2024-01-01 00:00:00"}
{"k":4,"a":"2024-01-01 00:00:00","b":"2024-01-01 00:00:01"}
{"k":5,"a":null,"b":"2024-01-01 00:00:00"}
{"k":6,"a":"1700-01-01 00:00:00","b":"2200-01-01 00:00:00"}
{"k":7,"a":null,"b":null}')
--> 0.1.0:
CREATE VIEW spans AS SELECT k, CASE k WHEN 1 THEN INTERVAL '36' HOUR WHEN 2 THEN INTERVAL '1' DAY WHEN 3 THEN INTERVAL '24' HOUR WHEN 4 THEN INTERVAL '1' MONTH WHEN 5 THEN INTERVAL '30' DAY WHEN 6 THEN INTERVAL '-1' DAY END AS s, b - a AS d FROM stored
--> 0.1.0:
SELECT k FROM spans WHERE s > INTERVAL '1' DAY
--> 0.1.0: 71c288cb37c88153 e60557807ee99fbf
--> 0.2.0: 71c288cb37c88153 e60557807ee99fbf
--> 6becdf2b: 71c288cb37c88153 e60557807ee99fbf
--> a452bad0: 71c288cb37c88153 e60557807ee99fbf
SELECT k FROM spans WHERE INTERVAL '1' DAY = s
--> 0.1.0: 71c288cb37c88153 e60557807ee99fbf
--> 0.2.0: 71c288cb37c88153 e60557807ee99fbf
--> 6becdf2b: 71c288cb37c88153 e60557807ee99fbf
--> a452bad0: 71c288cb37c88153 e60557807ee99fbf
SELECT k FROM spans WHERE s <> INTERVAL '1440' MINUTE
--> 0.1.0: 71c288cb37c88153 e60557807ee99fbf
--> 0.2.0: 71c288cb37c88153 e60557807ee99fbf
--> 6becdf2b: 71c288cb37c88153 e60557807ee99fbf
--> a452bad0: 71c288cb37c88153 e60557807ee99fbf
SELECT k FROM spans WHERE s IN (INTERVAL '24' HOUR, INTERVAL '720' HOUR)
--> 0.1.0: 71c288cb37c88153 e60557807ee99fbf
--> 0.2.0: 71c288cb37c88153 e60557807ee99fbf
--> 6becdf2b: 71c288cb37c88153 e60557807ee99fbf
--> a452bad0: 71c288cb37c88153 e60557807ee99fbf
SELECT k FROM spans WHERE s NOT IN (INTERVAL '24' HOUR)
--> 0.1.0: 71c288cb37c88153 e60557807ee99fbf
--> 0.2.0: 71c288cb37c88153 e60557807ee99fbf
--> 6becdf2b: 71c288cb37c88153 e60557807ee99fbf
--> a452bad0: 71c288cb37c88153 e60557807ee99fbf
SELECT k FROM spans WHERE s BETWEEN INTERVAL '0' DAY AND INTERVAL '25' HOUR
--> 0.1.0: 71c288cb37c88153 e60557807ee99fbf
--> 0.2.0: 71c288cb37c88153 e60557807ee99fbf
--> 6becdf2b: 71c288cb37c88153 e60557807ee99fbf
--> a452bad0: 71c288cb37c88153 e60557807ee99fbf
SELECT k FROM spans WHERE (s IS NOT DISTINCT FROM INTERVAL '1' MONTH) OR (s IS DISTINCT FROM s)
--> 0.1.0: 71c288cb37c88153 e60557807ee99fbf
--> 0.2.0: 71c288cb37c88153 e60557807ee99fbf
--> 6becdf2b: 71c288cb37c88153 e60557807ee99fbf
--> a452bad0: 71c288cb37c88153 e60557807ee99fbf
SELECT k, CASE s WHEN INTERVAL '24' HOUR THEN 'day' WHEN INTERVAL '1' MONTH THEN 'month' ELSE 'other' END FROM spans
--> 0.1.0: 71c288cb37c88153 e60557807ee99fbf
--> 0.2.0: 71c288cb37c88153 e60557807ee99fbf
--> 6becdf2b: 71c288cb37c88153 e60557807ee99fbf
--> a452bad0: 71c288cb37c88153 e60557807ee99fbf
SELECT k FROM spans WHERE NULLIF(s, INTERVAL '24' HOUR) IS NULL
--> 0.1.0: 71c288cb37c88153 e60557807ee99fbf
--> 0.2.0: 71c288cb37c88153 e60557807ee99fbf
--> 6becdf2b: 71c288cb37c88153 e60557807ee99fbf
--> a452bad0: 71c288cb37c88153 e60557807ee99fbf
SELECT k FROM spans WHERE GREATEST(s, INTERVAL '30' HOUR) = s AND LEAST(s, INTERVAL '40' HOUR) = s
--> 0.1.0: 71c288cb37c88153 e60557807ee99fbf
--> 0.2.0: 71c288cb37c88153 e60557807ee99fbf
--> 6becdf2b: 71c288cb37c88153 e60557807ee99fbf
--> a452bad0: 71c288cb37c88153 e60557807ee99fbf
SELECT COUNT(*) FILTER (WHERE s >= INTERVAL '1' DAY) AS n, COUNT(DISTINCT s) AS m FROM spans
--> 0.1.0: 9257749c844229ed b9defd301048a71a e60557807ee99fbf
--> 0.2.0: 15fb674dcfe8ddee 49268fc4e212674b e60557807ee99fbf
--> 6becdf2b: 15fb674dcfe8ddee 49268fc4e212674b e60557807ee99fbf
--> a452bad0: 15fb674dcfe8ddee 49268fc4e212674b e60557807ee99fbf
SELECT MAX(s) = INTERVAL '1' MONTH, MIN(s) = INTERVAL '-24' HOUR, MAX(s) FILTER (WHERE k < 4) = INTERVAL '36' HOUR, MAX(s) FILTER (WHERE k > 6) IS NULL FROM spans
--> 0.1.0: 555aeaa5f65952aa e60557807ee99fbf f822bb482c56eb66
--> 0.2.0: 22a3566950c40fa5 3743714e40520863 e60557807ee99fbf
--> 6becdf2b: 22a3566950c40fa5 3743714e40520863 e60557807ee99fbf
--> a452bad0: 22a3566950c40fa5 3743714e40520863 e60557807ee99fbf
SELECT COUNT(*) FROM spans GROUP BY s
--> 0.1.0: 371e0a071ef3b906 dfdac0abb995212a e60557807ee99fbf
--> 0.2.0: 01c922074466df97 07c3e00648668f65 e60557807ee99fbf
--> 6becdf2b: 01c922074466df97 07c3e00648668f65 e60557807ee99fbf
--> a452bad0: 01c922074466df97 07c3e00648668f65 e60557807ee99fbf
SELECT s = INTERVAL '1' DAY, MAX(k), COUNT(*) FROM spans GROUP BY s HAVING s >= INTERVAL '24' HOUR
--> 0.1.0: 2960b6f259d3f0e2 78bd5ada3d695b61 e60557807ee99fbf
--> 0.2.0: 23e5260e54a3bda4 d4d2a20c5ddd4de9 e60557807ee99fbf
--> 6becdf2b: 23e5260e54a3bda4 d4d2a20c5ddd4de9 e60557807ee99fbf
--> a452bad0: 23e5260e54a3bda4 d4d2a20c5ddd4de9 e60557807ee99fbf
SELECT COUNT(*) FROM (SELECT DISTINCT s FROM spans)
--> 0.1.0: 23c4e0b951603e51 8b55e009262b3c5c 9a7d9e6ae5c9dd73 e60557807ee99fbf
--> 0.2.0: 49693b0ebb92fbc8 b9b0d428327a98df e3741f8b174ac4ec e60557807ee99fbf
--> 6becdf2b: 49693b0ebb92fbc8 b9b0d428327a98df e3741f8b174ac4ec e60557807ee99fbf
--> a452bad0: 49693b0ebb92fbc8 b9b0d428327a98df e3741f8b174ac4ec e60557807ee99fbf
SELECT COUNT(*) FROM (SELECT s FROM spans UNION SELECT INTERVAL '24' HOUR)
--> 0.1.0: 1c0d92f19d38f342 3cb3c21790796414 43a0cb546a1a483f 70cb1fcb6521a8da e60557807ee99fbf
--> 0.2.0: 43a0cb546a1a483f 441a9f96694df67c 91c73544aa259a7e d55f5365c37eba98 e60557807ee99fbf
--> 6becdf2b: 43a0cb546a1a483f 441a9f96694df67c 91c73544aa259a7e d55f5365c37eba98 e60557807ee99fbf
--> a452bad0: 43a0cb546a1a483f 441a9f96694df67c 91c73544aa259a7e d55f5365c37eba98 e60557807ee99fbf
SELECT k % 2, MAX(s) = INTERVAL '30' DAY FROM spans GROUP BY k % 2
--> 0.1.0: 607604736f93a0dc ab8e651fcd66a7ca e60557807ee99fbf
--> 0.2.0: 2bd5ec9c2cc2f6a2 84cdde4a1d7c82ff e60557807ee99fbf
--> 6becdf2b: 2bd5ec9c2cc2f6a2 84cdde4a1d7c82ff e60557807ee99fbf
--> a452bad0: 2bd5ec9c2cc2f6a2 84cdde4a1d7c82ff e60557807ee99fbf
SELECT MIN(m) = INTERVAL '24' HOUR, MAX(n) FROM (SELECT k % 3 AS p, MAX(s) AS m, COUNT(DISTINCT s) AS n FROM spans WHERE k < 6 AND k <> 4 GROUP BY k % 3)
--> 0.1.0: 3165549030440e6d 6182c3add322b76e df1ece1e473dcd90 e60557807ee99fbf
--> 0.2.0: 3831200eabc9d793 7307c995618ed069 e5702f5234420fc4 e60557807ee99fbf
--> 6becdf2b: 3831200eabc9d793 7307c995618ed069 e5702f5234420fc4 e60557807ee99fbf
--> a452bad0: 3831200eabc9d793 7307c995618ed069 e5702f5234420fc4 e60557807ee99fbf
SELECT k FROM spans WHERE d > INTERVAL '7' DAY
--> 0.1.0: 71c288cb37c88153 e60557807ee99fbf
--> 0.2.0: 71c288cb37c88153 e60557807ee99fbf
--> 6becdf2b: 71c288cb37c88153 e60557807ee99fbf
--> a452bad0: 71c288cb37c88153 e60557807ee99fbf
SELECT k FROM spans WHERE d = INTERVAL '7' DAY OR d = INTERVAL '-168' HOUR OR d < INTERVAL '1001' MILLISECOND AND d > INTERVAL '0' SECOND
--> 0.1.0: 71c288cb37c88153 e60557807ee99fbf
--> 0.2.0: 71c288cb37c88153 e60557807ee99fbf
--> 6becdf2b: 71c288cb37c88153 e60557807ee99fbf
--> a452bad0: 71c288cb37c88153 e60557807ee99fbf
SELECT k FROM spans WHERE d > s
--> 0.1.0: 71c288cb37c88153 e60557807ee99fbf
--> 0.2.0: 71c288cb37c88153 e60557807ee99fbf
--> 6becdf2b: 71c288cb37c88153 e60557807ee99fbf
--> a452bad0: 71c288cb37c88153 e60557807ee99fbf
SELECT k FROM spans WHERE d > INTERVAL '1' MONTH
--> 0.1.0: 71c288cb37c88153 e60557807ee99fbf
--> 0.2.0: 71c288cb37c88153 e60557807ee99fbf
--> 6becdf2b: 71c288cb37c88153 e60557807ee99fbf
--> a452bad0: 71c288cb37c88153 e60557807ee99fbf
SELECT MAX(d) > INTERVAL '499' YEAR, MIN(d) = INTERVAL '-7' DAY, COUNT(DISTINCT d) FROM spans
--> 0.1.0: 0ba4023f1696dd42 6dacfaef297f952a e60557807ee99fbf
--> 0.2.0: 203cf00f713ccdab 8db0dadd8b27f7fd e60557807ee99fbf
--> 6becdf2b: 203cf00f713ccdab 8db0dadd8b27f7fd e60557807ee99fbf
--> a452bad0: 203cf00f713ccdab 8db0dadd8b27f7fd e60557807ee99fbf
SELECT k FROM spans ORDER BY s, k
--> 0.1.0: 71c288cb37c88153 e60557807ee99fbf
--> 0.2.0: 71c288cb37c88153 e60557807ee99fbf
--> 6becdf2b: 71c288cb37c88153 e60557807ee99fbf
--> a452bad0: 71c288cb37c88153 e60557807ee99fbf
SELECT k FROM spans ORDER BY s DESC NULLS LAST, k DESC LIMIT 4
--> 0.1.0: 71c288cb37c88153 e60557807ee99fbf
--> 0.2.0: 71c288cb37c88153 e60557807ee99fbf
--> 6becdf2b: 71c288cb37c88153 e60557807ee99fbf
--> a452bad0: 71c288cb37c88153 e60557807ee99fbf
SELECT k, s > INTERVAL '1' DAY FROM spans WHERE k < 4 ORDER BY 2 DESC, s, k
--> 0.1.0: 71c288cb37c88153 e60557807ee99fbf
--> 0.2.0: 71c288cb37c88153 e60557807ee99fbf
--> 6becdf2b: 71c288cb37c88153 e60557807ee99fbf
--> a452bad0: 71c288cb37c88153 e60557807ee99fbf
SELECT x.k, y.k FROM spans AS x JOIN spans AS y ON x.s = y.s WHERE x.k < y.k
--> 0.1.0: 194a07f20b0dd536 e60557807ee99fbf fae172883553a0e4
--> 0.2.0: 7874b7ed0a6c4f42 ca51784c39cfe012 e60557807ee99fbf
--> 6becdf2b: 7874b7ed0a6c4f42 ca51784c39cfe012 e60557807ee99fbf
--> a452bad0: 7874b7ed0a6c4f42 ca51784c39cfe012 e60557807ee99fbf
SELECT x.k, y.k FROM spans AS x LEFT JOIN spans AS y ON x.s = y.s AND y.k = 3 WHERE x.k < 3
--> 0.1.0: 40d1dfa0eed0bcc9 e60557807ee99fbf f1e2fe7b769585cf
--> 0.2.0: 3806769899d41686 c1bc476a02df10f5 e60557807ee99fbf
--> 6becdf2b: 3806769899d41686 c1bc476a02df10f5 e60557807ee99fbf
--> a452bad0: 3806769899d41686 c1bc476a02df10f5 e60557807ee99fbf
SELECT k FROM spans WHERE s IN (SELECT s FROM spans WHERE k = 2)
--> 0.1.0: 000f492195b71b0a 97239efddf82123e e60557807ee99fbf
--> 0.2.0: 263759f3e7d62cf7 598fd0c81d6ac615 e60557807ee99fbf
--> 6becdf2b: 263759f3e7d62cf7 598fd0c81d6ac615 e60557807ee99fbf
--> a452bad0: 263759f3e7d62cf7 598fd0c81d6ac615 e60557807ee99fbf
SELECT k FROM spans WHERE s NOT IN (SELECT s FROM spans WHERE k = 2)
--> 0.1.0: 400cd9a585c0eabc e60557807ee99fbf f479d321f8eebf82
--> 0.2.0: c2df955789bc279a e60557807ee99fbf e94035a5fc9ed24b
--> 6becdf2b: c2df955789bc279a e60557807ee99fbf e94035a5fc9ed24b
--> a452bad0: c2df955789bc279a e60557807ee99fbf e94035a5fc9ed24b
SELECT COUNT(*) FROM (SELECT s FROM spans INTERSECT SELECT s FROM spans WHERE k IN (2, 4))
--> 0.1.0: 109a51c413d4eac6 23c4e0b951603e51 a3c55d765f9d2521 b25974474def2187 e60557807ee99fbf
--> 0.2.0: 235f8c97fd03eaf0 49693b0ebb92fbc8 6f6c678022e707d8 83d4d050fdc2fcf8 e60557807ee99fbf
--> 6becdf2b: 235f8c97fd03eaf0 49693b0ebb92fbc8 6f6c678022e707d8 83d4d050fdc2fcf8 e60557807ee99fbf
--> a452bad0: 235f8c97fd03eaf0 49693b0ebb92fbc8 6f6c678022e707d8 83d4d050fdc2fcf8 e60557807ee99fbf
SELECT COUNT(*) FROM (SELECT s FROM spans EXCEPT ALL SELECT s FROM spans WHERE k IN (2, 4))
--> 0.1.0: 0bb2f369f30ce87c 59ff583d38e70990 b139adc9ea06559d cb2cf7880dfd17a1 e60557807ee99fbf f0345b3e510e1e17
--> 0.2.0: 1bdbdfdeb8550d1a 2638f459aa086e87 3af1e6ede212826a 691079f36d78d1ff b3041f0130bb9cbc e60557807ee99fbf
--> 6becdf2b: 1bdbdfdeb8550d1a 2638f459aa086e87 3af1e6ede212826a 691079f36d78d1ff b3041f0130bb9cbc e60557807ee99fbf
--> a452bad0: 1bdbdfdeb8550d1a 2638f459aa086e87 3af1e6ede212826a 691079f36d78d1ff b3041f0130bb9cbc e60557807ee99fbf
SELECT k, RANK() OVER (ORDER BY s), COUNT(*) OVER (PARTITION BY s), MAX(s) OVER () = INTERVAL '720' HOUR FROM spans WHERE k < 7
--> 0.1.0: 01e25c592a1f2ca0 1d070ee406dcece5 925db4cca1d72c66 b7a07e6de4a7eba5 e60557807ee99fbf
--> 0.2.0: 3702ecb916238411 4e2c378d03364d75 e60557807ee99fbf e7473b54bcfedcd1 fcd0874d78aba2b8
--> 6becdf2b: 3702ecb916238411 4e2c378d03364d75 e60557807ee99fbf e7473b54bcfedcd1 fcd0874d78aba2b8
--> a452bad0: 3702ecb916238411 4e2c378d03364d75 e60557807ee99fbf e7473b54bcfedcd1 fcd0874d78aba2b8
SELECT k, COUNT(*) OVER (ORDER BY s RANGE BETWEEN INTERVAL '12' HOUR PRECEDING AND CURRENT ROW) FROM spans WHERE k < 7
--> 0.1.0: 01e25c592a1f2ca0 e60557807ee99fbf f36aa90c80fea7bc
--> 0.2.0: 4e2c378d03364d75 9b781b581a2745d7 e60557807ee99fbf
--> 6becdf2b: 4e2c378d03364d75 9b781b581a2745d7 e60557807ee99fbf
--> a452bad0: 4e2c378d03364d75 9b781b581a2745d7 e60557807ee99fbf
SELECT COUNT(*) FROM spans GROUP BY s, k > 2
--> 0.1.0: 9b8b59c3ffd2b59c a569f03c7e11508d e60557807ee99fbf
--> 0.2.0: 99f778cc89158865 baf8a91107f0977e e60557807ee99fbf
--> 6becdf2b: 99f778cc89158865 baf8a91107f0977e e60557807ee99fbf
--> a452bad0: 99f778cc89158865 baf8a91107f0977e e60557807ee99fbf
SELECT k, RANK() OVER (ORDER BY d) FROM spans WHERE k < 5
--> 0.1.0: 48253a19d64799e1 9c40c423e70adc51 e60557807ee99fbf
--> 0.2.0: 2be439f8bab5bba3 b9ced8160bd473dc e60557807ee99fbf
--> 6becdf2b: 2be439f8bab5bba3 b9ced8160bd473dc e60557807ee99fbf
--> a452bad0: 2be439f8bab5bba3 b9ced8160bd473dc e60557807ee99fbf
SELECT k, COUNT(*) OVER (ORDER BY d RANGE BETWEEN INTERVAL '24' HOUR PRECEDING AND CURRENT ROW) FROM spans WHERE k < 5
--> 0.1.0: 48253a19d64799e1 9c40c423e70adc51 e60557807ee99fbf
--> 0.2.0: 2be439f8bab5bba3 b9ced8160bd473dc e60557807ee99fbf
--> 6becdf2b: 2be439f8bab5bba3 b9ced8160bd473dc e60557807ee99fbf
--> a452bad0: 2be439f8bab5bba3 b9ced8160bd473dc e60557807ee99fbf
SELECT k % 2, MAX(s) = INTERVAL '30' DAY FROM spans WHERE k <> 4 GROUP BY ROLLUP (k % 2)
--> 0.1.0: 505eb71e44280df3 67453ac29ac25b78 b4da1b1206a827e6 e60557807ee99fbf
--> 0.2.0: 5d46234c477e9755 7ce13747e6f25244 e60557807ee99fbf f04c71a85cf487e8
--> 6becdf2b: 5d46234c477e9755 7ce13747e6f25244 e60557807ee99fbf f04c71a85cf487e8
--> a452bad0: 5d46234c477e9755 7ce13747e6f25244 e60557807ee99fbf f04c71a85cf487e8
SELECT k FROM spans JOIN (SELECT INTERVAL '1440' MINUTE AS s) AS u USING (s)
--> 0.1.0: 1d6293a1e495e5ea 43a0cb546a1a483f e60557807ee99fbf ec381ecf3e397d53
--> 0.2.0: 2f48cc1456d64710 43a0cb546a1a483f e60557807ee99fbf f5a0044424690cf7
--> 6becdf2b: 2f48cc1456d64710 43a0cb546a1a483f e60557807ee99fbf f5a0044424690cf7
--> a452bad0: 2f48cc1456d64710 43a0cb546a1a483f e60557807ee99fbf f5a0044424690cf7
CREATE VIEW lengths AS SELECT k, CASE k WHEN 1 THEN INTERVAL '36' HOUR WHEN 2 THEN INTERVAL '1' DAY WHEN 3 THEN INTERVAL '24' HOUR WHEN 4 THEN INTERVAL '1' MONTH WHEN 5 THEN INTERVAL '30' DAY WHEN 6 THEN INTERVAL '-1' DAY END AS s, b - a AS d FROM coming
--> 0.1.0:
SELECT k FROM lengths WHERE s > INTERVAL '1' DAY
--> 0.1.0: 787ba9b6715e2ece bf7cd6fba10c3477
--> 0.2.0: 787ba9b6715e2ece bf7cd6fba10c3477
--> 6becdf2b: 787ba9b6715e2ece bf7cd6fba10c3477
--> a452bad0: 787ba9b6715e2ece bf7cd6fba10c3477
SELECT k FROM lengths WHERE INTERVAL '1' DAY = s
--> 0.1.0: 787ba9b6715e2ece bf7cd6fba10c3477
--> 0.2.0: 787ba9b6715e2ece bf7cd6fba10c3477
--> 6becdf2b: 787ba9b6715e2ece bf7cd6fba10c3477
--> a452bad0: 787ba9b6715e2ece bf7cd6fba10c3477
SELECT k FROM lengths WHERE s <> INTERVAL '1440' MINUTE
--> 0.1.0: 787ba9b6715e2ece bf7cd6fba10c3477
--> 0.2.0: 787ba9b6715e2ece bf7cd6fba10c3477
--> 6becdf2b: 787ba9b6715e2ece bf7cd6fba10c3477
--> a452bad0: 787ba9b6715e2ece bf7cd6fba10c3477
SELECT k FROM lengths WHERE s IN (INTERVAL '24' HOUR, INTERVAL '720' HOUR)
--> 0.1.0: 787ba9b6715e2ece bf7cd6fba10c3477
--> 0.2.0: 787ba9b6715e2ece bf7cd6fba10c3477
--> 6becdf2b: 787ba9b6715e2ece bf7cd6fba10c3477
--> a452bad0: 787ba9b6715e2ece bf7cd6fba10c3477
SELECT k FROM lengths WHERE s NOT IN (INTERVAL '24' HOUR)
--> 0.1.0: 787ba9b6715e2ece bf7cd6fba10c3477
--> 0.2.0: 787ba9b6715e2ece bf7cd6fba10c3477
--> 6becdf2b: 787ba9b6715e2ece bf7cd6fba10c3477
--> a452bad0: 787ba9b6715e2ece bf7cd6fba10c3477
SELECT k FROM lengths WHERE s BETWEEN INTERVAL '0' DAY AND INTERVAL '25' HOUR
--> 0.1.0: 787ba9b6715e2ece bf7cd6fba10c3477
--> 0.2.0: 787ba9b6715e2ece bf7cd6fba10c3477
--> 6becdf2b: 787ba9b6715e2ece bf7cd6fba10c3477
--> a452bad0: 787ba9b6715e2ece bf7cd6fba10c3477
SELECT k FROM lengths WHERE (s IS NOT DISTINCT FROM INTERVAL '1' MONTH) OR (s IS DISTINCT FROM s)
--> 0.1.0: 787ba9b6715e2ece bf7cd6fba10c3477
--> 0.2.0: 787ba9b6715e2ece bf7cd6fba10c3477
--> 6becdf2b: 787ba9b6715e2ece bf7cd6fba10c3477
--> a452bad0: 787ba9b6715e2ece bf7cd6fba10c3477
SELECT k, CASE s WHEN INTERVAL '24' HOUR THEN 'day' WHEN INTERVAL '1' MONTH THEN 'month' ELSE 'other' END FROM lengths
--> 0.1.0: 787ba9b6715e2ece bf7cd6fba10c3477
--> 0.2.0: 787ba9b6715e2ece bf7cd6fba10c3477
--> 6becdf2b: 787ba9b6715e2ece bf7cd6fba10c3477
--> a452bad0: 787ba9b6715e2ece bf7cd6fba10c3477
SELECT k FROM lengths WHERE NULLIF(s, INTERVAL '24' HOUR) IS NULL
--> 0.1.0: 787ba9b6715e2ece bf7cd6fba10c3477
--> 0.2.0: 787ba9b6715e2ece bf7cd6fba10c3477
--> 6becdf2b: 787ba9b6715e2ece bf7cd6fba10c3477
--> a452bad0: 787ba9b6715e2ece bf7cd6fba10c3477
SELECT k FROM lengths WHERE GREATEST(s, INTERVAL '30' HOUR) = s AND LEAST(s, INTERVAL '40' HOUR) = s
--> 0.1.0: 787ba9b6715e2ece bf7cd6fba10c3477
--> 0.2.0: 787ba9b6715e2ece bf7cd6fba10c3477
--> 6becdf2b: 787ba9b6715e2ece bf7cd6fba10c3477
--> a452bad0: 787ba9b6715e2ece bf7cd6fba10c3477
SELECT COUNT(*) FILTER (WHERE s >= INTERVAL '1' DAY) AS n, COUNT(DISTINCT s) AS m FROM lengths
--> 0.1.0: 787ba9b6715e2ece bed58649fa1d3fc4 e75618a73ff66b67
--> 0.2.0: 371f99aaabfbed17 5dcfd77c0e7d1894 787ba9b6715e2ece
--> 6becdf2b: 371f99aaabfbed17 5dcfd77c0e7d1894 787ba9b6715e2ece
--> a452bad0: 371f99aaabfbed17 5dcfd77c0e7d1894 787ba9b6715e2ece
SELECT MAX(s) = INTERVAL '1' MONTH, MIN(s) = INTERVAL '-24' HOUR, MAX(s) FILTER (WHERE k < 4) = INTERVAL '36' HOUR, MAX(s) FILTER (WHERE k > 6) IS NULL FROM lengths
--> 0.1.0: 24d20f7dedc8c681 787ba9b6715e2ece f9a97cc50f5362aa
--> 0.2.0: 1a1d8a29d76d1c0b 787ba9b6715e2ece f141f66502471c3d
--> 6becdf2b: 1a1d8a29d76d1c0b 787ba9b6715e2ece f141f66502471c3d
--> a452bad0: 1a1d8a29d76d1c0b 787ba9b6715e2ece f141f66502471c3d
SELECT COUNT(*) FROM lengths GROUP BY s
--> 0.1.0: 5ae9f009e0a4cb29 787ba9b6715e2ece 91b83548d11b5ef6
--> 0.2.0: 235e29f450c86f85 787ba9b6715e2ece 8b1580fe72ddc52c
--> 6becdf2b: 235e29f450c86f85 787ba9b6715e2ece 8b1580fe72ddc52c
--> a452bad0: 235e29f450c86f85 787ba9b6715e2ece 8b1580fe72ddc52c
SELECT s = INTERVAL '1' DAY, MAX(k), COUNT(*) FROM lengths GROUP BY s HAVING s >= INTERVAL '24' HOUR
--> 0.1.0: 787ba9b6715e2ece 8566d7ae91c549ef c65ffbbbb2bf0bde
--> 0.2.0: 5d7beae16f7fd48e 787ba9b6715e2ece d4ba4dde79630d94
--> 6becdf2b: 5d7beae16f7fd48e 787ba9b6715e2ece d4ba4dde79630d94
--> a452bad0: 5d7beae16f7fd48e 787ba9b6715e2ece d4ba4dde79630d94
SELECT COUNT(*) FROM (SELECT DISTINCT s FROM lengths)
--> 0.1.0: 787ba9b6715e2ece 8431be3ebb76495a d2baa609d803a5ae e8dd159059f6b367
--> 0.2.0: 7348a55cc87703c5 755dcf17da87d603 787ba9b6715e2ece d5237c7d78440427
--> 6becdf2b: 7348a55cc87703c5 755dcf17da87d603 787ba9b6715e2ece d5237c7d78440427
--> a452bad0: 7348a55cc87703c5 755dcf17da87d603 787ba9b6715e2ece d5237c7d78440427
SELECT COUNT(*) FROM (SELECT s FROM lengths UNION SELECT INTERVAL '24' HOUR)
--> 0.1.0: 109adb610925659a 43a0cb546a1a483f 66c46c8869a07f79 787ba9b6715e2ece cb461f8c22dde786
--> 0.2.0: 43a0cb546a1a483f 51ddf1c79dc83b04 75db81fad46f0e05 787ba9b6715e2ece be81260a866621f3
--> 6becdf2b: 43a0cb546a1a483f 51ddf1c79dc83b04 75db81fad46f0e05 787ba9b6715e2ece be81260a866621f3
--> a452bad0: 43a0cb546a1a483f 51ddf1c79dc83b04 75db81fad46f0e05 787ba9b6715e2ece be81260a866621f3
SELECT k % 2, MAX(s) = INTERVAL '30' DAY FROM lengths GROUP BY k % 2
--> 0.1.0: 4214d8ba31fe5d64 787ba9b6715e2ece b968fcb9283e772e
--> 0.2.0: 3eb511d2f9bbab17 787ba9b6715e2ece 89dcdf8ad1460a31
--> 6becdf2b: 3eb511d2f9bbab17 787ba9b6715e2ece 89dcdf8ad1460a31
--> a452bad0: 3eb511d2f9bbab17 787ba9b6715e2ece 89dcdf8ad1460a31
SELECT MIN(m) = INTERVAL '24' HOUR, MAX(n) FROM (SELECT k % 3 AS p, MAX(s) AS m, COUNT(DISTINCT s) AS n FROM lengths WHERE k < 6 AND k <> 4 GROUP BY k % 3)
--> 0.1.0: 6219c21e1545aa92 787ba9b6715e2ece ca11c6fc34015973 de8b560da546c812
--> 0.2.0: 31e44369f6d384b8 356eecc6e3a26672 787ba9b6715e2ece 7940fcc4fc7d2446
--> 6becdf2b: 31e44369f6d384b8 356eecc6e3a26672 787ba9b6715e2ece 7940fcc4fc7d2446
--> a452bad0: 31e44369f6d384b8 356eecc6e3a26672 787ba9b6715e2ece 7940fcc4fc7d2446
SELECT k FROM lengths WHERE d > INTERVAL '7' DAY
--> 0.1.0: 787ba9b6715e2ece bf7cd6fba10c3477
--> 0.2.0: 787ba9b6715e2ece bf7cd6fba10c3477
--> 6becdf2b: 787ba9b6715e2ece bf7cd6fba10c3477
--> a452bad0: 787ba9b6715e2ece bf7cd6fba10c3477
SELECT k FROM lengths WHERE d = INTERVAL '7' DAY OR d = INTERVAL '-168' HOUR OR d < INTERVAL '1001' MILLISECOND AND d > INTERVAL '0' SECOND
--> 0.1.0: 787ba9b6715e2ece bf7cd6fba10c3477
--> 0.2.0: 787ba9b6715e2ece bf7cd6fba10c3477
--> 6becdf2b: 787ba9b6715e2ece bf7cd6fba10c3477
--> a452bad0: 787ba9b6715e2ece bf7cd6fba10c3477
SELECT k FROM lengths WHERE d > s
--> 0.1.0: 787ba9b6715e2ece bf7cd6fba10c3477
--> 0.2.0: 787ba9b6715e2ece bf7cd6fba10c3477
--> 6becdf2b: 787ba9b6715e2ece bf7cd6fba10c3477
--> a452bad0: 787ba9b6715e2ece bf7cd6fba10c3477
SELECT k FROM lengths WHERE d > INTERVAL '1' MONTH
--> 0.1.0: 787ba9b6715e2ece bf7cd6fba10c3477
--> 0.2.0: 787ba9b6715e2ece bf7cd6fba10c3477
--> 6becdf2b: 787ba9b6715e2ece bf7cd6fba10c3477
--> a452bad0: 787ba9b6715e2ece bf7cd6fba10c3477
SELECT MAX(d) > INTERVAL '499' YEAR, MIN(d) = INTERVAL '-7' DAY, COUNT(DISTINCT d) FROM lengths
--> 0.1.0: 010ba64b367e052e 2262ba5baaf13d09 787ba9b6715e2ece
--> 0.2.0: 07c161ec6994d0ba 787ba9b6715e2ece e4b5a0712b398a3e
--> 6becdf2b: 07c161ec6994d0ba 787ba9b6715e2ece e4b5a0712b398a3e
--> a452bad0: 07c161ec6994d0ba 787ba9b6715e2ece e4b5a0712b398a3e
SELECT k FROM lengths ORDER BY s, k
--> 0.1.0: 787ba9b6715e2ece bf7cd6fba10c3477
--> 0.2.0: 787ba9b6715e2ece bf7cd6fba10c3477
--> 6becdf2b: 787ba9b6715e2ece bf7cd6fba10c3477
--> a452bad0: 787ba9b6715e2ece bf7cd6fba10c3477
SELECT k FROM lengths ORDER BY s DESC NULLS LAST, k DESC LIMIT 4
--> 0.1.0: 787ba9b6715e2ece bf7cd6fba10c3477
--> 0.2.0: 787ba9b6715e2ece bf7cd6fba10c3477
--> 6becdf2b: 787ba9b6715e2ece bf7cd6fba10c3477
--> a452bad0: 787ba9b6715e2ece bf7cd6fba10c3477
SELECT k, s > INTERVAL '1' DAY FROM lengths WHERE k < 4 ORDER BY 2 DESC, s, k
--> 0.1.0: 787ba9b6715e2ece bf7cd6fba10c3477
--> 0.2.0: 787ba9b6715e2ece bf7cd6fba10c3477
--> 6becdf2b: 787ba9b6715e2ece bf7cd6fba10c3477
--> a452bad0: 787ba9b6715e2ece bf7cd6fba10c3477
CREATE TABLE timed (k INT, ts TIMESTAMP(3), s AS CASE k WHEN 1 THEN INTERVAL '24' HOUR WHEN 2 THEN INTERVAL '1' DAY ELSE INTERVAL '36' HOUR END, WATERMARK FOR ts AS ts) WITH ('connector' = 'values', 'rows' = '{"k":1,"ts":"2024-01-01 00:00:00"}
{"k":2,"ts":"2024-01-01 00:00:01"}
{"k":3,"ts":"2024-01-01 00:00:02"}')
--> 0.1.0:
SELECT l.k, r.k FROM timed AS l JOIN timed AS r ON l.s = r.s AND r.ts BETWEEN l.ts - INTERVAL '5' SECOND AND l.ts + INTERVAL '5' SECOND WHERE l.k < r.k
--> 0.1.0: 0473e4b5a47575c3 1333ecd47a030495 ee5c7511c1eb09bc
--> 0.2.0: 1333ecd47a030495 92540b321bf1b297 b9c0f42e364551b7
--> 6becdf2b: 1333ecd47a030495 92540b321bf1b297 b9c0f42e364551b7
--> a452bad0: 1333ecd47a030495 92540b321bf1b297 b9c0f42e364551b7
SELECT l.k, r.k FROM timed AS l LEFT JOIN timed AS r ON l.ts > r.ts AND l.ts <= r.ts
--> 0.1.0: 1333ecd47a030495 2abec1441b76fbc8 5de551ae06f87f94
--> 0.2.0: 1333ecd47a030495 5dc71bb0199e1a4f d10e86d999dc729b
--> 6becdf2b: 1333ecd47a030495 5dc71bb0199e1a4f d10e86d999dc729b
--> a452bad0: 1333ecd47a030495 5dc71bb0199e1a4f d10e86d999dc729b
SELECT l.k, r.k FROM timed AS l JOIN timed AS r ON l.ts > r.ts AND l.ts < r.ts + INTERVAL '0.001' SECOND
--> 0.1.0: 1333ecd47a030495 2f97361d1dfe0416 da1fc12f9e6830a5
--> 0.2.0: 1333ecd47a030495 5ffba62e391d391b 8f8927d1be31c6ea
--> 6becdf2b: 1333ecd47a030495 5ffba62e391d391b 8f8927d1be31c6ea
--> a452bad0: 1333ecd47a030495 5ffba62e391d391b 8f8927d1be31c6ea
SELECT s = INTERVAL '24' HOUR, COUNT(*), MAX(k) FROM TABLE(TUMBLE(TABLE timed, DESCRIPTOR(ts), INTERVAL '10' SECOND)) GROUP BY window_start, window_end, s
--> 0.1.0: 1333ecd47a030495 6b57853bce5876a9 76506040b19741e4
--> 0.2.0: 1333ecd47a030495 204294bcb437ec6a 2c3994bb76228bb5
--> 6becdf2b: 1333ecd47a030495 204294bcb437ec6a 2c3994bb76228bb5
--> a452bad0: 1333ecd47a030495 204294bcb437ec6a 2c3994bb76228bb5
SELECT MAX(s) = INTERVAL '36' HOUR, COUNT(DISTINCT s) FROM TABLE(TUMBLE(TABLE timed, DESCRIPTOR(ts), INTERVAL '10' SECOND)) GROUP BY window_start, window_end
--> 0.1.0: 1333ecd47a030495 3122bef72adf4857 97a93b8874a800ae
--> 0.2.0: 1333ecd47a030495 b73abdafa256d7e0 ecaec43936d92d00
--> 6becdf2b: 1333ecd47a030495 b73abdafa256d7e0 ecaec43936d92d00
--> a452bad0: 1333ecd47a030495 b73abdafa256d7e0 ecaec43936d92d00
SELECT k, TIMESTAMP '2024-01-31 00:00:00' + INTERVAL '1' MONTH * k, DATE '2024-01-01' + k * INTERVAL '1' DAY, DATE '2024-01-31' - k * INTERVAL '1' MONTH FROM stored WHERE k < 4
--> 0.1.0: 71c288cb37c88153 e60557807ee99fbf
--> 0.2.0: 71c288cb37c88153 e60557807ee99fbf
--> 6becdf2b: 71c288cb37c88153 e60557807ee99fbf
--> a452bad0: 71c288cb37c88153 e60557807ee99fbf
SELECT DATE '2024-01-01' + INTERVAL '12' HOUR, DATE '2024-01-01' - INTERVAL '12' HOUR * k, DATE '2024-01-01' + INTERVAL '1-2' YEAR TO MONTH, DATE '2024-01-01' - (b - a) FROM stored WHERE k = 1
--> 0.1.0: 71c288cb37c88153 e60557807ee99fbf
--> 0.2.0: 71c288cb37c88153 e60557807ee99fbf
--> 6becdf2b: 71c288cb37c88153 e60557807ee99fbf
--> a452bad0: 71c288cb37c88153 e60557807ee99fbf
SELECT k, CAST(TIMESTAMP '2024-01-01 23:00:00' AS DATE) + INTERVAL '36' HOUR FROM coming WHERE k = 2
--> 0.1.0: 787ba9b6715e2ece bf7cd6fba10c3477
--> 0.2.0: 787ba9b6715e2ece bf7cd6fba10c3477
--> 6becdf2b: 787ba9b6715e2ece bf7cd6fba10c3477
--> a452bad0: 787ba9b6715e2ece bf7cd6fba10c3477
SELECT k, k * INTERVAL '1' DAY + DATE '2024-01-01' FROM coming WHERE k = 3
--> 0.1.0: 787ba9b6715e2ece bf7cd6fba10c3477
--> 0.2.0: 787ba9b6715e2ece bf7cd6fba10c3477
--> 6becdf2b: 787ba9b6715e2ece bf7cd6fba10c3477
--> a452bad0: 787ba9b6715e2ece bf7cd6fba10c3477
SELECT k, s * k = k * s, s * 2 > INTERVAL '2' DAY FROM spans WHERE k < 5
--> 0.1.0: 71c288cb37c88153 e60557807ee99fbf
--> 0.2.0: 71c288cb37c88153 e60557807ee99fbf
--> 6becdf2b: 71c288cb37c88153 e60557807ee99fbf
--> a452bad0: 71c288cb37c88153 e60557807ee99fbf
SELECT b - a, CAST(b - a AS STRING), (b - a) * 2, CAST(k * INTERVAL '36' HOUR AS STRING) FROM stored WHERE k IN (1, 3, 4)
--> 0.1.0: 71c288cb37c88153 e60557807ee99fbf
--> 0.2.0: 71c288cb37c88153 e60557807ee99fbf
--> 6becdf2b: 71c288cb37c88153 e60557807ee99fbf
--> a452bad0: 71c288cb37c88153 e60557807ee99fbf
SELECT b - a, AVG(b - a) OVER () FROM coming WHERE k = 2
--> 0.1.0: 619780760d3a2137 787ba9b6715e2ece be4d939adf644223
--> 0.2.0: 619780760d3a2137 787ba9b6715e2ece be4d939adf644223
--> 6becdf2b: 619780760d3a2137 787ba9b6715e2ece be4d939adf644223
--> a452bad0: 619780760d3a2137 787ba9b6715e2ece be4d939adf644223
SELECT CAST(a + INTERVAL '30' DAY + INTERVAL '1' MONTH + INTERVAL '1' MONTH + INTERVAL '1' MONTH + INTERVAL '1' MONTH + INTERVAL '1' MONTH + INTERVAL '1' MONTH + INTERVAL '1' MONTH + INTERVAL '1' MONTH + INTERVAL '1' MONTH + INTERVAL '1' MONTH + INTERVAL '1' MONTH + INTERVAL '1' MONTH + INTERVAL '1' MONTH + INTERVAL '1' MONTH + INTERVAL '1' MONTH + INTERVAL '1' MONTH + INTERVAL '1' MONTH + INTERVAL '1' MONTH + INTERVAL '1' MONTH - INTERVAL '1' DAY AS STRING), CAST(CAST(a AS DATE) + INTERVAL '30' DAY + INTERVAL '1' MONTH + INTERVAL '1' MONTH + INTERVAL '1' MONTH + INTERVAL '1' MONTH + INTERVAL '1' MONTH + INTERVAL '1' MONTH + INTERVAL '1' MONTH + INTERVAL '1' MONTH + INTERVAL '1' MONTH + INTERVAL '1' MONTH + INTERVAL '1' MONTH + INTERVAL '1' MONTH + INTERVAL '1' MONTH + INTERVAL '1' MONTH + INTERVAL '1' MONTH + INTERVAL '1' MONTH + INTERVAL '1' MONTH + INTERVAL '1' MONTH + INTERVAL '1' MONTH - INTERVAL '1' DAY AS STRING) FROM coming WHERE k = 1
--> 0.1.0: 787ba9b6715e2ece bf7cd6fba10c3477
--> 0.2.0: 787ba9b6715e2ece bf7cd6fba10c3477
--> 6becdf2b: 787ba9b6715e2ece bf7cd6fba10c3477
--> a452bad0: 787ba9b6715e2ece bf7cd6fba10c3477
SELECT CAST(a + k * 30 * INTERVAL '1' DAY AS STRING), CAST(CAST(a AS DATE) + k * 30 * INTERVAL '1' DAY AS STRING), CAST(TIMESTAMPADD(HOUR, k * 600, a) AS STRING), CAST(TIMESTAMPADD(QUARTER, -k, a) AS STRING) FROM coming WHERE k = 1
--> 0.1.0: 787ba9b6715e2ece bf7cd6fba10c3477
--> 0.2.0: 787ba9b6715e2ece bf7cd6fba10c3477
--> 6becdf2b: 787ba9b6715e2ece bf7cd6fba10c3477
--> a452bad0: 787ba9b6715e2ece bf7cd6fba10c3477
--> script tests/sql/joins.slt
CREATE TABLE orders (id INT, customer INT, amount DOUBLE) WITH ('connector' = 'values', 'rows' = '{"id":1,"customer":10,"amount":5.5}
{"id":2,"customer":11,"amount":7}
{"id":3,"customer":null,"amount":1}
{"id":4,"customer":10,"amount":-0.0}
{"id":5,"customer":99,"amount":3}
{"id":5,"customer":99,"amount":3}')
--> 0.1.0:
CREATE TABLE customers (id INT, name STRING, credit DOUBLE) WITH ('connector' = 'values', 'rows' = '{"id":10,"name":"Ada","credit":0.0}
{"id":11,"name":"Bob","credit":7}
{"id":12,"name":"Cyd","credit":null}
{"id":null,"name":"Nobody","credit":1}')
--> 0.1.0:
SELECT o.id, c.name FROM orders AS o JOIN customers AS c ON o.customer = c.id
--> 0.1.0: 12fbfbd8e84eea45 5511fa997e3f4a2e df0920a718038c14 f747cb0a11819295
--> 0.2.0: 12fbfbd8e84eea45 4ce35f3c028f67ea 87500cbb779fb370 df0920a718038c14
--> 6becdf2b: 12fbfbd8e84eea45 4ce35f3c028f67ea 87500cbb779fb370 df0920a718038c14
--> a452bad0: 12fbfbd8e84eea45 4ce35f3c028f67ea 87500cbb779fb370 df0920a718038c14
SELECT o.id, c.name FROM orders AS o LEFT JOIN customers AS c ON o.customer = c.id AND c.credit > 1
--> 0.1.0: 12fbfbd8e84eea45 55d8be1471e8dfe3 df0920a718038c14 f6d7dc02cb424def
--> 0.2.0: 12fbfbd8e84eea45 384da1b28ff6cce3 8bf82c3afffa1c05 df0920a718038c14
--> 6becdf2b: 12fbfbd8e84eea45 384da1b28ff6cce3 8bf82c3afffa1c05 df0920a718038c14
--> a452bad0: 12fbfbd8e84eea45 384da1b28ff6cce3 8bf82c3afffa1c05 df0920a718038c14
SELECT o.id, c.name FROM orders AS o RIGHT JOIN customers AS c ON o.customer = c.id
--> 0.1.0: 12fbfbd8e84eea45 c380d7dbcf08d202 df0920a718038c14 ede14748e70ef5f3
--> 0.2.0: 12fbfbd8e84eea45 9be900a824152942 d2235f49f282d8c1 df0920a718038c14
--> 6becdf2b: 12fbfbd8e84eea45 9be900a824152942 d2235f49f282d8c1 df0920a718038c14
--> a452bad0: 12fbfbd8e84eea45 9be900a824152942 d2235f49f282d8c1 df0920a718038c14
SELECT o.id, c.name FROM orders AS o FULL JOIN customers AS c ON o.customer = c.id
--> 0.1.0: 12fbfbd8e84eea45 ab4b22229ec6157a df0920a718038c14 e592eb4c95baa5b1
--> 0.2.0: 12fbfbd8e84eea45 dd83c2eb9cbcc2eb df0920a718038c14 df545f8f85d85776
--> 6becdf2b: 12fbfbd8e84eea45 dd83c2eb9cbcc2eb df0920a718038c14 df545f8f85d85776
--> a452bad0: 12fbfbd8e84eea45 dd83c2eb9cbcc2eb df0920a718038c14 df545f8f85d85776
SELECT o.id, c.name FROM orders AS o FULL JOIN customers AS c ON o.customer IS NOT DISTINCT FROM c.id
--> 0.1.0: 12fbfbd8e84eea45 c48f05c2fc15c090 dc6df2483096bb85 df0920a718038c14
--> 0.2.0: 12fbfbd8e84eea45 2e7ddf3238672c6f 8aa02a995a320d86 df0920a718038c14
--> 6becdf2b: 12fbfbd8e84eea45 2e7ddf3238672c6f 8aa02a995a320d86 df0920a718038c14
--> a452bad0: 12fbfbd8e84eea45 2e7ddf3238672c6f 8aa02a995a320d86 df0920a718038c14
SELECT o.id, c.name FROM orders AS o JOIN customers AS c ON o.amount = c.credit
--> 0.1.0: 016466b7f8d25a43 12fbfbd8e84eea45 df0920a718038c14 f41202c174fe0a3f
--> 0.2.0: 12fbfbd8e84eea45 94cc8e28a0b76aea aad2d52e4dd6b8ab df0920a718038c14
--> 6becdf2b: 12fbfbd8e84eea45 94cc8e28a0b76aea aad2d52e4dd6b8ab df0920a718038c14
--> a452bad0: 12fbfbd8e84eea45 94cc8e28a0b76aea aad2d52e4dd6b8ab df0920a718038c14
SELECT o.id, c.name FROM orders AS o JOIN customers AS c ON o.amount < c.credit
--> 0.1.0: 12fbfbd8e84eea45 91ae7bff0700878f df0920a718038c14 e6ee7cecaaf8fee8
--> 0.2.0: 12fbfbd8e84eea45 4243da12fe37c38b df0920a718038c14 e38ae6f7c7888875
--> 6becdf2b: 12fbfbd8e84eea45 4243da12fe37c38b df0920a718038c14 e38ae6f7c7888875
--> a452bad0: 12fbfbd8e84eea45 4243da12fe37c38b df0920a718038c14 e38ae6f7c7888875
SELECT COUNT(*) FROM orders, customers
--> 0.1.0: 12fbfbd8e84eea45 5993aaea2cb7c9aa 87d41e18d09524cf cb333008509a8f04 df0920a718038c14
--> 0.2.0: 12fbfbd8e84eea45 387da62f42d50f14 7610198c4b78322a df0920a718038c14 f6434c31906188cb
--> 6becdf2b: 12fbfbd8e84eea45 387da62f42d50f14 7610198c4b78322a df0920a718038c14 f6434c31906188cb
--> a452bad0: 12fbfbd8e84eea45 387da62f42d50f14 7610198c4b78322a df0920a718038c14 f6434c31906188cb
SELECT name FROM customers AS c WHERE EXISTS (SELECT 1 FROM orders AS o WHERE o.customer = c.id AND o.amount > 1)
--> 0.1.0: 12fbfbd8e84eea45 23a4415b0383c70a df0920a718038c14 f65ba0c0e1c83ca6
--> 0.2.0: 12fbfbd8e84eea45 697c278b9b3c1f2a 70e8a634602a80fd df0920a718038c14
--> 6becdf2b: 12fbfbd8e84eea45 697c278b9b3c1f2a 70e8a634602a80fd df0920a718038c14
--> a452bad0: 12fbfbd8e84eea45 697c278b9b3c1f2a 70e8a634602a80fd df0920a718038c14
SELECT name FROM customers AS c WHERE NOT EXISTS (SELECT 1 FROM orders AS o WHERE o.customer = c.id)
--> 0.1.0: 12fbfbd8e84eea45 df0920a718038c14 e109a45763bcbce1 ec690881276af7b6
--> 0.2.0: 0b5603603caa078b 12fbfbd8e84eea45 86324b6a7faf10b2 df0920a718038c14
--> 6becdf2b: 0b5603603caa078b 12fbfbd8e84eea45 86324b6a7faf10b2 df0920a718038c14
--> a452bad0: 0b5603603caa078b 12fbfbd8e84eea45 86324b6a7faf10b2 df0920a718038c14
SELECT name FROM customers WHERE id IN (SELECT customer FROM orders)
--> 0.1.0: 12fbfbd8e84eea45 23a4415b0383c70a df0920a718038c14 f65ba0c0e1c83ca6
--> 0.2.0: 12fbfbd8e84eea45 697c278b9b3c1f2a 70e8a634602a80fd df0920a718038c14
--> 6becdf2b: 12fbfbd8e84eea45 697c278b9b3c1f2a 70e8a634602a80fd df0920a718038c14
--> a452bad0: 12fbfbd8e84eea45 697c278b9b3c1f2a 70e8a634602a80fd df0920a718038c14
SELECT name FROM customers WHERE id NOT IN (SELECT customer FROM orders)
--> 0.1.0: 12fbfbd8e84eea45 85a613b2c1ff9f95 c6e89905ccecfd0f df0920a718038c14
--> 0.2.0: 12fbfbd8e84eea45 6cb9c9353ef8cb59 95f79a22672bf53a df0920a718038c14
--> 6becdf2b: 12fbfbd8e84eea45 6cb9c9353ef8cb59 95f79a22672bf53a df0920a718038c14
--> a452bad0: 12fbfbd8e84eea45 6cb9c9353ef8cb59 95f79a22672bf53a df0920a718038c14
SELECT name FROM customers WHERE id NOT IN (SELECT customer FROM orders WHERE customer IS NOT NULL)
--> 0.1.0: 12fbfbd8e84eea45 85a613b2c1ff9f95 c6e89905ccecfd0f df0920a718038c14
--> 0.2.0: 12fbfbd8e84eea45 6cb9c9353ef8cb59 95f79a22672bf53a df0920a718038c14
--> 6becdf2b: 12fbfbd8e84eea45 6cb9c9353ef8cb59 95f79a22672bf53a df0920a718038c14
--> a452bad0: 12fbfbd8e84eea45 6cb9c9353ef8cb59 95f79a22672bf53a df0920a718038c14
SELECT customer FROM orders INTERSECT SELECT id FROM customers
--> 0.1.0: 0e041861a2421ee1 12fbfbd8e84eea45 51d6e732997a7d1d ceb1c11bcd68f886 df0920a718038c14
--> 0.2.0: 12fbfbd8e84eea45 2a773f854e7d0d56 8643a7bb2600fb58 c6686259abf5655f df0920a718038c14
--> 6becdf2b: 12fbfbd8e84eea45 2a773f854e7d0d56 8643a7bb2600fb58 c6686259abf5655f df0920a718038c14
--> a452bad0: 12fbfbd8e84eea45 2a773f854e7d0d56 8643a7bb2600fb58 c6686259abf5655f df0920a718038c14
SELECT customer FROM orders EXCEPT SELECT id FROM customers
--> 0.1.0: 0fe4307c4e2bd189 12fbfbd8e84eea45 36fbb42a243866d2 ceb1c11bcd68f886 df0920a718038c14
--> 0.2.0: 12fbfbd8e84eea45 497ce4b77145fc90 78fe59b4130c1ddf 8643a7bb2600fb58 df0920a718038c14
--> 6becdf2b: 12fbfbd8e84eea45 497ce4b77145fc90 78fe59b4130c1ddf 8643a7bb2600fb58 df0920a718038c14
--> a452bad0: 12fbfbd8e84eea45 497ce4b77145fc90 78fe59b4130c1ddf 8643a7bb2600fb58 df0920a718038c14
CREATE VIEW totals AS SELECT customer, COUNT(*) AS n, SUM(amount) AS total FROM orders GROUP BY customer
--> 0.1.0:
SELECT c.name, t.n, t.total FROM customers AS c LEFT JOIN totals AS t ON c.id = t.customer
--> 0.1.0: 12fbfbd8e84eea45 a27157c7a020dd31 d813d98825da14d0 df0920a718038c14 e418c5e1b8d31f7e
--> 0.2.0: 12fbfbd8e84eea45 1a009ed262f4b6c6 89890ea363c5394e 8b248352a5ede801 df0920a718038c14
--> 6becdf2b: 12fbfbd8e84eea45 1a009ed262f4b6c6 89890ea363c5394e 8b248352a5ede801 df0920a718038c14
--> a452bad0: 12fbfbd8e84eea45 1a009ed262f4b6c6 89890ea363c5394e 8b248352a5ede801 df0920a718038c14
SELECT a.customer, b.customer FROM totals AS a JOIN totals AS b ON a.n = b.n AND a.customer < b.customer
--> 0.1.0: 03e0bf9fb48f22e6 12fbfbd8e84eea45 de48abccfe5b2e9d ef9bdb70cadb6e0e
--> 0.2.0: 12fbfbd8e84eea45 51c33934334dcce3 c085417979199c27 dc9590c6e951ec82
--> 6becdf2b: 12fbfbd8e84eea45 51c33934334dcce3 c085417979199c27 dc9590c6e951ec82
--> a452bad0: 12fbfbd8e84eea45 51c33934334dcce3 c085417979199c27 dc9590c6e951ec82
SELECT t.n, COUNT(c.name), MAX(c.credit) FROM totals AS t LEFT JOIN customers AS c ON c.id = t.customer GROUP BY t.n
--> 0.1.0: 01b9c039fffd23b6 12fbfbd8e84eea45 62ccfb75d65786cc de48abccfe5b2e9d df0920a718038c14 e45025aa181a106d
--> 0.2.0: 12fbfbd8e84eea45 43b81c13b9741973 51c33934334dcce3 6199980aab47427d ac546c51a2ba2c09 df0920a718038c14
--> 6becdf2b: 12fbfbd8e84eea45 43b81c13b9741973 51c33934334dcce3 6199980aab47427d ac546c51a2ba2c09 df0920a718038c14
--> a452bad0: 12fbfbd8e84eea45 43b81c13b9741973 51c33934334dcce3 6199980aab47427d ac546c51a2ba2c09 df0920a718038c14
SELECT o.id, t.n FROM orders AS o JOIN totals AS t ON o.customer = t.customer JOIN customers AS c ON c.id = t.customer WHERE t.n > 1
--> 0.1.0: 12fbfbd8e84eea45 793605abe28c0cf6 9bb47af3f83e2cc7 de48abccfe5b2e9d df0920a718038c14 ff04aa2dc0d23b7e
--> 0.2.0: 12fbfbd8e84eea45 403cdb5119cf5555 51c33934334dcce3 588d30f5fa0bf992 df0920a718038c14 fe1ac7796770ccfc
--> 6becdf2b: 12fbfbd8e84eea45 403cdb5119cf5555 51c33934334dcce3 588d30f5fa0bf992 df0920a718038c14 fe1ac7796770ccfc
--> a452bad0: 12fbfbd8e84eea45 403cdb5119cf5555 51c33934334dcce3 588d30f5fa0bf992 df0920a718038c14 fe1ac7796770ccfc
SELECT name FROM customers WHERE id IN (SELECT customer FROM totals WHERE n > 1)
--> 0.1.0: 12fbfbd8e84eea45 857c5c6e4fafc405 b0408025cf7b28f7 de48abccfe5b2e9d df0920a718038c14
--> 0.2.0: 12fbfbd8e84eea45 491b8ac4624371bb 51c33934334dcce3 996e10f0097f66aa df0920a718038c14
--> 6becdf2b: 12fbfbd8e84eea45 491b8ac4624371bb 51c33934334dcce3 996e10f0097f66aa df0920a718038c14
--> a452bad0: 12fbfbd8e84eea45 491b8ac4624371bb 51c33934334dcce3 996e10f0097f66aa df0920a718038c14
CREATE TABLE thousands (n BIGINT) WITH ('connector' = 'datagen', 'rows-per-second' = '100000000',
'fields.n.kind' = 'sequence', 'fields.n.start' = '1', 'fields.n.end' = '2000')
--> 0.1.0:
SET 'execution.runtime-mode' = 'streaming'; SET 'state.memory-budget' = '16 MB'; SET 'parallelism.default' = '1';
SELECT COUNT(*) FILTER (WHERE a.n < b.n) FROM thousands AS a, thousands AS b
--> 0.1.0: 11aaaf4e91210353 3622e8a2b70e7eec 96e2dd5612969b79 f963e69515cf0afb
--> 0.2.0: 7b16f058306b6aa4 96e2dd5612969b79 dc99afd7cedc080a e1a01dab5bd08ced
--> 6becdf2b: 7b16f058306b6aa4 96e2dd5612969b79 dc99afd7cedc080a e1a01dab5bd08ced
--> a452bad0: 7b16f058306b6aa4 96e2dd5612969b79 dc99afd7cedc080a e1a01dab5bd08ced
SET 'execution.runtime-mode' = 'streaming'; SELECT COUNT(*) OVER () FROM customers
--> 0.1.0: 44e00a6c644db622 df0920a718038c14 ff700d609ceff621
--> 0.2.0: 44e00a6c644db622 df0920a718038c14 ff700d609ceff621
--> 6becdf2b: 44e00a6c644db622 df0920a718038c14 ff700d609ceff621
--> a452bad0: 44e00a6c644db622 df0920a718038c14 ff700d609ceff621
SET 'execution.runtime-mode' = 'streaming'; SELECT COUNT(*) FROM (SELECT * FROM orders QUALIFY ROW_NUMBER() OVER (PARTITION BY customer ORDER BY amount) = 1) GROUP BY UUID()
--> 0.1.0: 12fbfbd8e84eea45 59065ddecd122378 765a452c573f0e24 a114266cb6c184bc ae3f8985e0c6bb36
--> 0.2.0: 12fbfbd8e84eea45 58b2da624297b674 ac0cc1cc43a49c63 dc97f3ea5680f5b5 ffac1390a8a982d3
--> 6becdf2b: 12fbfbd8e84eea45 58b2da624297b674 ac0cc1cc43a49c63 dc97f3ea5680f5b5 ffac1390a8a982d3
--> a452bad0: 12fbfbd8e84eea45 58b2da624297b674 ac0cc1cc43a49c63 dc97f3ea5680f5b5 ffac1390a8a982d3
CREATE VIEW fives AS SELECT * FROM (VALUES (4, 'a'), (5, 'b'), (6, 'c')) AS t (n, s)
--> 0.1.0:
SELECT a.n, b.s FROM fives AS a LEFT JOIN fives AS b ON a.s = b.s AND 'b' = a.s
--> 0.1.0: 2a22705e7f545612 478bf8a36886ed84 7196bea145ad980e 98b108d9f7e80565
--> 0.2.0: 2a22705e7f545612 3b70afb303f6d652 478bf8a36886ed84 b854b0e0370176e6
--> 6becdf2b: 2a22705e7f545612 3b70afb303f6d652 478bf8a36886ed84 b854b0e0370176e6
--> a452bad0: 2a22705e7f545612 3b70afb303f6d652 478bf8a36886ed84 b854b0e0370176e6
SELECT a.n FROM fives AS a JOIN fives AS b ON a.n = b.n AND 5 = a.n AND b.n = 5
--> 0.1.0: 2a22705e7f545612 2fdb9f2e84612eb9 33c3891acacb28c3 478bf8a36886ed84
--> 0.2.0: 2a22705e7f545612 478bf8a36886ed84 a704965013b6047b f0a91e0c5b4702b5
--> 6becdf2b: 2a22705e7f545612 478bf8a36886ed84 a704965013b6047b f0a91e0c5b4702b5
--> a452bad0: 2a22705e7f545612 478bf8a36886ed84 a704965013b6047b f0a91e0c5b4702b5
SELECT a.n FROM fives AS a JOIN fives AS b ON a.n = b.n AND a.n >= 5 AND 5 < a.n
--> 0.1.0: 2a22705e7f545612 2fdb9f2e84612eb9 33c3891acacb28c3 478bf8a36886ed84
--> 0.2.0: 2a22705e7f545612 478bf8a36886ed84 a704965013b6047b f0a91e0c5b4702b5
--> 6becdf2b: 2a22705e7f545612 478bf8a36886ed84 a704965013b6047b f0a91e0c5b4702b5
--> a452bad0: 2a22705e7f545612 478bf8a36886ed84 a704965013b6047b f0a91e0c5b4702b5
SELECT a.n FROM (SELECT * FROM fives WHERE n <= 5) AS a JOIN fives AS b ON a.n = b.n AND 5 > a.n
--> 0.1.0: 2a22705e7f545612 2fdb9f2e84612eb9 33c3891acacb28c3 478bf8a36886ed84
--> 0.2.0: 2a22705e7f545612 478bf8a36886ed84 a704965013b6047b f0a91e0c5b4702b5
--> 6becdf2b: 2a22705e7f545612 478bf8a36886ed84 a704965013b6047b f0a91e0c5b4702b5
--> a452bad0: 2a22705e7f545612 478bf8a36886ed84 a704965013b6047b f0a91e0c5b4702b5
SELECT n FROM (SELECT n, 5 AS five FROM fives) WHERE five = n AND n = 5
--> 0.1.0: 43a0cb546a1a483f 985294cb8cd683ba
--> 0.2.0: 43a0cb546a1a483f 985294cb8cd683ba
--> 6becdf2b: 43a0cb546a1a483f 985294cb8cd683ba
--> a452bad0: 43a0cb546a1a483f 985294cb8cd683ba
SELECT n FROM fives AS a WHERE n >= 5 AND EXISTS (SELECT * FROM fives AS b WHERE a.n = b.n AND 5 < a.n)
--> 0.1.0: 2a22705e7f545612 478bf8a36886ed84 9c33d31c20c650b8 c7f2a3cda653ad71
--> 0.2.0: 2a22705e7f545612 478bf8a36886ed84 53bbac47309d9305 91911ac3df6d1814
--> 6becdf2b: 2a22705e7f545612 478bf8a36886ed84 53bbac47309d9305 91911ac3df6d1814
--> a452bad0: 2a22705e7f545612 478bf8a36886ed84 53bbac47309d9305 91911ac3df6d1814
--> script tests/sql/like.slt
CREATE TABLE texts (n INT, t STRING, p STRING) WITH ('connector' = 'filesystem', 'path' = 'sdfs:///like', 'format' = 'json')
--> 0.1.0:
INSERT INTO texts VALUES (1, '10%', '1_#%'), (2, '100', '1__'), (3, 'a_b', 'a#_b'), (4, 'aXb', 'a#_b'), (5, 'a#b', 'a##b'), (6, NULL, '%'), (7, 'A\b', 'a\b'), (8, '%', NULL)
--> 0.1.0: 43a0cb546a1a483f b04663fb684be670
--> 0.2.0: 43a0cb546a1a483f b04663fb684be670
--> 6becdf2b: 43a0cb546a1a483f b04663fb684be670
--> a452bad0: 43a0cb546a1a483f b04663fb684be670
CREATE TABLE endless (n INT, t STRING, p STRING) WITH ('connector' = 'values', 'rows' = '{"n":1,"t":"10%","p":"1_#%"}
{"n":2,"t":"100","p":"1__"}
{"n":3,"t":"a_b","p":"a#_b"}
{"n":4,"t":"aXb","p":"a#_b"}
{"n":5,"t":"a#b","p":"a##b"}
{"n":6,"t":null,"p":"%"}
{"n":7,"t":"A\\b","p":"a\\b"}
{"n":8,"t":"%","p":null}')
--> 0.1.0:
SELECT n FROM texts WHERE t LIKE '%#%' ESCAPE '#'
--> 0.1.0: 9d826a66e64f0cbf a20edca69311bfdf
--> 0.2.0: 9d826a66e64f0cbf a20edca69311bfdf
--> 6becdf2b: 9d826a66e64f0cbf a20edca69311bfdf
--> a452bad0: 9d826a66e64f0cbf a20edca69311bfdf
SELECT n FROM endless WHERE t LIKE '%#%' ESCAPE '#'
--> 0.1.0: 4fb147e996c1be62 7efdfc89ae9c5471
--> 0.2.0: 4fb147e996c1be62 7efdfc89ae9c5471
--> 6becdf2b: 4fb147e996c1be62 7efdfc89ae9c5471
--> a452bad0: 4fb147e996c1be62 7efdfc89ae9c5471
SELECT n FROM texts WHERE t NOT LIKE '%!_%' ESCAPE '!'
--> 0.1.0: 9d826a66e64f0cbf a20edca69311bfdf
--> 0.2.0: 9d826a66e64f0cbf a20edca69311bfdf
--> 6becdf2b: 9d826a66e64f0cbf a20edca69311bfdf
--> a452bad0: 9d826a66e64f0cbf a20edca69311bfdf
SELECT n FROM endless WHERE t NOT LIKE '%!_%' ESCAPE '!'
--> 0.1.0: 4fb147e996c1be62 7efdfc89ae9c5471
--> 0.2.0: 4fb147e996c1be62 7efdfc89ae9c5471
--> 6becdf2b: 4fb147e996c1be62 7efdfc89ae9c5471
--> a452bad0: 4fb147e996c1be62 7efdfc89ae9c5471
SELECT n, t LIKE p ESCAPE '#' FROM texts
--> 0.1.0: 9d826a66e64f0cbf a20edca69311bfdf
--> 0.2.0: 9d826a66e64f0cbf a20edca69311bfdf
--> 6becdf2b: 9d826a66e64f0cbf a20edca69311bfdf
--> a452bad0: 9d826a66e64f0cbf a20edca69311bfdf
SELECT n, t LIKE p ESCAPE '#' FROM endless
--> 0.1.0: 4fb147e996c1be62 7efdfc89ae9c5471
--> 0.2.0: 4fb147e996c1be62 7efdfc89ae9c5471
--> 6becdf2b: 4fb147e996c1be62 7efdfc89ae9c5471
--> a452bad0: 4fb147e996c1be62 7efdfc89ae9c5471
SELECT n, t ILIKE p || '%' ESCAPE '#' FROM texts WHERE n > 2
--> 0.1.0: 9d826a66e64f0cbf a20edca69311bfdf
--> 0.2.0: 9d826a66e64f0cbf a20edca69311bfdf
--> 6becdf2b: 9d826a66e64f0cbf a20edca69311bfdf
--> a452bad0: 9d826a66e64f0cbf a20edca69311bfdf
SELECT COUNT(*) FILTER (WHERE t LIKE 'A\b' ESCAPE '#'), COUNT(*) FILTER (WHERE t LIKE 'A\b' ESCAPE ''), COUNT(*) FILTER (WHERE t LIKE 'A\\b' ESCAPE '\'), COUNT(*) FILTER (WHERE t LIKE 'A\%' ESCAPE ''), COUNT(*) FILTER (WHERE t LIKE '%%' ESCAPE '%') FROM texts
--> 0.1.0: 491788a4066f8897 a20edca69311bfdf cb6d317190f204ab
--> 0.2.0: 4802cccc83d90a12 64a232d5fd2b7e07 a20edca69311bfdf
--> 6becdf2b: 4802cccc83d90a12 64a232d5fd2b7e07 a20edca69311bfdf
--> a452bad0: 4802cccc83d90a12 64a232d5fd2b7e07 a20edca69311bfdf
SELECT 'ab' LIKE '#ab' ESCAPE '#', '50%' LIKE '50é%' ESCAPE 'é', 'a%b' LIKE ('a%%b') ESCAPE '%', 'x' LIKE NULL ESCAPE '#'
--> 0.1.0: 43a0cb546a1a483f 985294cb8cd683ba
--> 0.2.0: 43a0cb546a1a483f 985294cb8cd683ba
--> 6becdf2b: 43a0cb546a1a483f 985294cb8cd683ba
--> a452bad0: 43a0cb546a1a483f 985294cb8cd683ba
CREATE FUNCTION is_percent(t STRING) RETURNS BOOLEAN RETURN t LIKE '%!%' ESCAPE '!'
--> 0.1.0:
SELECT n FROM endless WHERE is_percent(t)
--> 0.1.0: 4fb147e996c1be62 7efdfc89ae9c5471
--> 0.2.0: 4fb147e996c1be62 7efdfc89ae9c5471
--> 6becdf2b: 4fb147e996c1be62 7efdfc89ae9c5471
--> a452bad0: 4fb147e996c1be62 7efdfc89ae9c5471
--> script tests/sql/lists.slt
CREATE TABLE pairs (k INT, s STRING) WITH ('connector' = 'filesystem', 'path' = 'sdfs:///pairs', 'format' = 'parquet')
--> 0.1.0:
INSERT INTO pairs VALUES (7, 'x'), (7, 'y'), (4, 'x'), (4, 'y')
--> 0.1.0: 43a0cb546a1a483f 7e41c3c7c9e054c1
--> 0.2.0: 43a0cb546a1a483f 7e41c3c7c9e054c1
--> 6becdf2b: 43a0cb546a1a483f 7e41c3c7c9e054c1
--> a452bad0: 43a0cb546a1a483f 7e41c3c7c9e054c1
SELECT k, s FROM pairs WHERE ABS(k) IN (9, CASE s WHEN 'x' THEN 7 ELSE 4 END)
--> 0.1.0: 4d07ffbb0a02c188 6dbb9728e2eccab6
--> 0.2.0: 4d07ffbb0a02c188 6dbb9728e2eccab6
--> 6becdf2b: 4d07ffbb0a02c188 6dbb9728e2eccab6
--> a452bad0: 4d07ffbb0a02c188 6dbb9728e2eccab6
SELECT k, s FROM pairs WHERE k IN (9, 8, 6, 5, CASE WHEN s = 'x' THEN 7 END)
--> 0.1.0: 4d07ffbb0a02c188 6dbb9728e2eccab6
--> 0.2.0: 4d07ffbb0a02c188 6dbb9728e2eccab6
--> 6becdf2b: 4d07ffbb0a02c188 6dbb9728e2eccab6
--> a452bad0: 4d07ffbb0a02c188 6dbb9728e2eccab6
SELECT k, s FROM pairs WHERE ABS(k) NOT IN (9, CASE s WHEN 'x' THEN 7 ELSE 4 END)
--> 0.1.0: 4d07ffbb0a02c188 6dbb9728e2eccab6
--> 0.2.0: 4d07ffbb0a02c188 6dbb9728e2eccab6
--> 6becdf2b: 4d07ffbb0a02c188 6dbb9728e2eccab6
--> a452bad0: 4d07ffbb0a02c188 6dbb9728e2eccab6
SELECT k, s FROM pairs WHERE s IN ('a', 'b', 'c', CASE k WHEN 7 THEN 'x' ELSE 'y' END)
--> 0.1.0: 4d07ffbb0a02c188 6dbb9728e2eccab6
--> 0.2.0: 4d07ffbb0a02c188 6dbb9728e2eccab6
--> 6becdf2b: 4d07ffbb0a02c188 6dbb9728e2eccab6
--> a452bad0: 4d07ffbb0a02c188 6dbb9728e2eccab6
CREATE TABLE numbers (k INT) WITH ('connector' = 'filesystem', 'path' = 'sdfs:///numbers', 'format' = 'parquet')
--> 0.1.0:
INSERT INTO numbers VALUES (1), (2), (3), (NULL)
--> 0.1.0: 43a0cb546a1a483f 824c1f026a216b5a
--> 0.2.0: 43a0cb546a1a483f 824c1f026a216b5a
--> 6becdf2b: 43a0cb546a1a483f 824c1f026a216b5a
--> a452bad0: 43a0cb546a1a483f 824c1f026a216b5a
SELECT k FROM numbers WHERE k IN (1, 2) AND k NOT IN (1, NULL)
--> 0.1.0: 733eb864ad5d8e1f fa54ddbc5e592fcf
--> 0.2.0: aaf0e0cfe213cf93 f71d82d82d2c23fb
--> 6becdf2b: aaf0e0cfe213cf93 f71d82d82d2c23fb
--> a452bad0: f036712720351d07 fc684906e6056454
SELECT k FROM numbers WHERE k NOT IN (1, 2) OR k NOT IN (3)
--> 0.1.0: b8388e1d395efee0 f49c706e6c072c0e
--> 0.2.0: 2884ed2a50027049 2e6f669130108118
--> 6becdf2b: 2884ed2a50027049 2e6f669130108118
--> a452bad0: 394a0e4af4021c5c e411d01d50e4d24e
SELECT k FROM numbers WHERE NOT (k IN (1, 2, NULL) AND k NOT IN (1, 2))
--> 0.1.0: 0db032ca76f5afb1 1cd52a19faacf4a2
--> 0.2.0: 2ba35cd064bc879f 7ea2acc9f71c6f49
--> 6becdf2b: 2ba35cd064bc879f 7ea2acc9f71c6f49
--> a452bad0: 9ac4d54ac824790d a3c48c0ba67323e0
SELECT k FROM numbers WHERE NOT (k IN (1) AND k IN (2, 3, 4, 5))
--> 0.1.0: d48e69032571362d fa5efa1eab2366a1
--> 0.2.0: 55b2b1a2079c1e4b 91958c4a8be52b51
--> 6becdf2b: 55b2b1a2079c1e4b 91958c4a8be52b51
--> a452bad0: 92c48a09f5836cbf f19660e8fc99a1fb
SELECT k, CAST(k IN (1, 2) AND k IN (3, 4, 5, 6) AS STRING) FROM numbers
--> 0.1.0: 2cbc14203303b05f 66b808ebd2d6e239
--> 0.2.0: 2cbc14203303b05f 66b808ebd2d6e239
--> 6becdf2b: 2cbc14203303b05f 66b808ebd2d6e239
--> a452bad0: 2cbc14203303b05f 66b808ebd2d6e239
SELECT COUNT(v), s FROM (SELECT CAST(COUNT(*) AS INT) AS v, s FROM pairs GROUP BY s UNION ALL SELECT CAST(NULL AS INT), s FROM pairs) GROUP BY s
--> 0.1.0: 12419f9c66a99fe5 6dbb9728e2eccab6 89da9e69eb436a7a ce60e25b9726758a
--> 0.2.0: 6488693bf0e26792 6dbb9728e2eccab6 a4ad5ecbe24e1bcd b22d6176d4fa1acd
--> 6becdf2b: 6488693bf0e26792 6dbb9728e2eccab6 a4ad5ecbe24e1bcd b22d6176d4fa1acd
--> a452bad0: 6488693bf0e26792 6dbb9728e2eccab6 a4ad5ecbe24e1bcd b22d6176d4fa1acd
SELECT s FROM (SELECT CAST(COUNT(*) AS INT) AS v, s, 1 AS unread FROM pairs GROUP BY s UNION ALL SELECT CAST(NULL AS INT), s, 2 FROM pairs) WHERE v IS NULL
--> 0.1.0: 4d07ffbb0a02c188 6dbb9728e2eccab6
--> 0.2.0: 4d07ffbb0a02c188 6dbb9728e2eccab6
--> 6becdf2b: 4d07ffbb0a02c188 6dbb9728e2eccab6
--> a452bad0: 4d07ffbb0a02c188 6dbb9728e2eccab6
CREATE VIEW elements_of_groups AS
SELECT k, e FROM (SELECT k, ARRAY_AGG(v) AS a FROM (VALUES (1, 1), (1, 1), (1, 2)) t (k, v) GROUP BY k) g
CROSS JOIN UNNEST(g.a) AS x (e)
--> 0.1.0:
SELECT DISTINCT k FROM elements_of_groups
--> 0.1.0: 43a0cb546a1a483f 76919af1708334d2 7f4abf2f46952cb6 91c4dc7ec3026281
--> 0.2.0: 0e7bde0c10d05ea6 1c8241e8b8cced02 426c718be84eaeab 43a0cb546a1a483f
--> 6becdf2b: 0e7bde0c10d05ea6 1c8241e8b8cced02 426c718be84eaeab 43a0cb546a1a483f
--> a452bad0: 0e7bde0c10d05ea6 1c8241e8b8cced02 426c718be84eaeab 43a0cb546a1a483f
SELECT COUNT(*) FROM elements_of_groups GROUP BY k, e
--> 0.1.0: 43a0cb546a1a483f 76919af1708334d2 a35f91dba4b78a42 be4a1886bc0e9db8
--> 0.2.0: 0e7bde0c10d05ea6 21cd2f87e1f1e52f 43a0cb546a1a483f 597f169f743c5490
--> 6becdf2b: 0e7bde0c10d05ea6 21cd2f87e1f1e52f 43a0cb546a1a483f 597f169f743c5490
--> a452bad0: 0e7bde0c10d05ea6 21cd2f87e1f1e52f 43a0cb546a1a483f 597f169f743c5490
SELECT k, e FROM elements_of_groups ORDER BY k, e DESC
--> 0.1.0: 43a0cb546a1a483f 4f519b46c505553e 76919af1708334d2
--> 0.2.0: 0e7bde0c10d05ea6 43a0cb546a1a483f 9ce099eef8dccb2b
--> 6becdf2b: 0e7bde0c10d05ea6 43a0cb546a1a483f 9ce099eef8dccb2b
--> a452bad0: 0e7bde0c10d05ea6 43a0cb546a1a483f 9ce099eef8dccb2b
SELECT x FROM (VALUES (1)) v (x) LEFT JOIN elements_of_groups ON k = x
--> 0.1.0: 2a22705e7f545612 33a46c734a9b9888 478bf8a36886ed84 76919af1708334d2 db40a28b85050bec
--> 0.2.0: 0e7bde0c10d05ea6 2a22705e7f545612 478bf8a36886ed84 c297da7102967e41 dcd56f88414078ba
--> 6becdf2b: 0e7bde0c10d05ea6 2a22705e7f545612 478bf8a36886ed84 c297da7102967e41 dcd56f88414078ba
--> a452bad0: 0e7bde0c10d05ea6 2a22705e7f545612 478bf8a36886ed84 c297da7102967e41 dcd56f88414078ba
SELECT SUM(e) OVER (ORDER BY k) FROM (SELECT k, UNNEST(ARRAY[1, 2]) AS e FROM elements_of_groups GROUP BY k)
--> 0.1.0: 1c305e2301da36c1 3c955dcdf1b7f003 43a0cb546a1a483f 76919af1708334d2 7f4abf2f46952cb6
--> 0.2.0: 0e7bde0c10d05ea6 1c8241e8b8cced02 43a0cb546a1a483f c3839d04dbaa5093 d457988750bdd912
--> 6becdf2b: 0e7bde0c10d05ea6 1c8241e8b8cced02 43a0cb546a1a483f c3839d04dbaa5093 d457988750bdd912
--> a452bad0: 0e7bde0c10d05ea6 1c8241e8b8cced02 43a0cb546a1a483f c3839d04dbaa5093 d457988750bdd912
--> script tests/sql/nested_order.slt
CREATE TABLE t (id INT, a ARRAY<INT>, r ROW<x INT, y INT>, deep ARRAY<ROW<x INT>>) WITH ('connector' = 'values', 'rows' = '
{"id": 1, "a": [null], "r": {"x": 1, "y": null}, "deep": [{"x": 2}]}
{"id": 2, "a": [1], "r": {"x": 1, "y": 2}, "deep": []}
{"id": 3, "a": [2], "r": {"x": null, "y": 0}, "deep": [{"x": 1}]}
{"id": 4}')
--> 0.1.0:
SET 'execution.runtime-mode' = 'streaming';
SELECT ARRAY_AGG(id ORDER BY a) = ARRAY[4, 1, 2, 3], ARRAY_AGG(id ORDER BY r) = ARRAY[4, 3, 1, 2],
  LISTAGG(CAST(id AS STRING), '' ORDER BY deep DESC),
  FIRST_VALUE(id ORDER BY deep NULLS LAST, id) FROM t
--> 0.1.0: 704b28cedfa10f45 83a543806ba3febb d2ad9b8022046499
--> 0.2.0: 3d1b7b0765e8a56f 423a815c04744866 704b28cedfa10f45
--> 6becdf2b: 3d1b7b0765e8a56f 423a815c04744866 704b28cedfa10f45
--> a452bad0: 3d1b7b0765e8a56f 423a815c04744866 704b28cedfa10f45
SET 'execution.runtime-mode' = 'streaming';
SELECT id < 4, MIN(a), MAX(a), MIN(r), MAX(r) FROM t GROUP BY id < 4
--> 0.1.0: 704b28cedfa10f45 890a907ece109b7a f78a8a08717121b8
--> 0.2.0: 2aa54c33cd106d21 3e33db8678132362 704b28cedfa10f45
--> 6becdf2b: 2aa54c33cd106d21 3e33db8678132362 704b28cedfa10f45
--> a452bad0: 2aa54c33cd106d21 3e33db8678132362 704b28cedfa10f45
SET 'execution.runtime-mode' = 'streaming';
SELECT MIN(a), MAX(r) FROM t
--> 0.1.0: 27a27a581e5ea90e 704b28cedfa10f45 fa2e39c4abfb01dc
--> 0.2.0: 3197da82e2b776fc 35242a6ede91c8c3 704b28cedfa10f45
--> 6becdf2b: 3197da82e2b776fc 35242a6ede91c8c3 704b28cedfa10f45
--> a452bad0: 3197da82e2b776fc 35242a6ede91c8c3 704b28cedfa10f45
SET 'execution.runtime-mode' = 'streaming';
SELECT id, MAX(a) OVER (ORDER BY id), MIN(r) OVER (ORDER BY id ROWS 1 PRECEDING) FROM t
--> 0.1.0: 1a04c545285a1dc6 5ca9e386feddd841 704b28cedfa10f45
--> 0.2.0: 07cf1ea507e2ce86 704b28cedfa10f45 ecdec5f14f5d78a4
--> 6becdf2b: 07cf1ea507e2ce86 704b28cedfa10f45 ecdec5f14f5d78a4
--> a452bad0: 07cf1ea507e2ce86 704b28cedfa10f45 ecdec5f14f5d78a4
SELECT id, LEAST(a, ARRAY[1]), GREATEST(a, ARRAY[1]), ARRAY_MAX(ARRAY[a, ARRAY[CAST(NULL AS INT)]]), ARRAY_MIN(ARRAY[r, r]).y FROM t
--> 0.1.0: 704b28cedfa10f45 fc9af7da04299090
--> 0.2.0: 704b28cedfa10f45 fc9af7da04299090
--> 6becdf2b: 704b28cedfa10f45 fc9af7da04299090
--> a452bad0: 704b28cedfa10f45 fc9af7da04299090
CREATE TABLE two (id INT, a ARRAY<DOUBLE>, n ARRAY<INT>) WITH ('connector' = 'values', 'rows' = '
{"id": 2, "a": [-0.0, 2], "n": [1]}
{"id": 1, "a": [0.0, 1], "n": [null]}')
--> 0.1.0:
SET 'execution.runtime-mode' = 'streaming';
SELECT id FROM (SELECT * FROM two WHERE id = 2 UNION ALL SELECT * FROM two WHERE id = 1) AS t ORDER BY n DESC NULLS FIRST LIMIT 1
--> 0.1.0: 528fbdf4f1954aaf 67e4d53b17434e85
--> 0.2.0: 528fbdf4f1954aaf 67e4d53b17434e85
--> 6becdf2b: 528fbdf4f1954aaf 67e4d53b17434e85
--> a452bad0: 528fbdf4f1954aaf 67e4d53b17434e85
SET 'execution.runtime-mode' = 'streaming';
SELECT MIN(a)[2], MAX(a)[2] FROM two
--> 0.1.0: 528fbdf4f1954aaf 91d262f0d3d06dc7 e55ec89033437d0c
--> 0.2.0: 39370f98ca394317 528fbdf4f1954aaf c0b6280317416a58
--> 6becdf2b: 39370f98ca394317 528fbdf4f1954aaf c0b6280317416a58
--> a452bad0: 39370f98ca394317 528fbdf4f1954aaf c0b6280317416a58
--> script tests/sql/parquet.slt
CREATE TABLE trips (id BIGINT, city STRING, fare DOUBLE, ts TIMESTAMP(3), WATERMARK FOR ts AS ts) WITH ('connector' = 'filesystem', 'path' = 'sdfs:///trips', 'format' = 'parquet')
--> 0.1.0:
INSERT INTO trips VALUES (1, 'Oslo', 7.5, TIMESTAMP '2024-01-01 00:00:01'), (2, 'Rome', 3, TIMESTAMP '2024-01-01 00:00:02'), (3, 'Oslo', NULL, TIMESTAMP '2024-01-01 00:00:03'), (4, NULL, 9, TIMESTAMP '2024-01-01 00:00:14')
--> 0.1.0: 3427beb35c14b1cd 43a0cb546a1a483f
--> 0.2.0: 3427beb35c14b1cd 43a0cb546a1a483f
--> 6becdf2b: 3427beb35c14b1cd 43a0cb546a1a483f
--> a452bad0: 3427beb35c14b1cd 43a0cb546a1a483f
SELECT id FROM trips WHERE city = 'Oslo'
--> 0.1.0: 17f3cd7002d83eac 52093d63fb3545b4
--> 0.2.0: a634c47274b76dbc a9d0a5a328e8609e
--> 6becdf2b: a634c47274b76dbc a9d0a5a328e8609e
--> a452bad0: a634c47274b76dbc a9d0a5a328e8609e
SELECT city FROM trips WHERE id IN (1, 2, 3, 4, 5) AND fare IS NOT NULL AND fare BETWEEN 3 AND 8
--> 0.1.0: 0a063ad71dc824c9 89af246f40c1fff5
--> 0.2.0: 3d0a440d0b004c1b 5a8aba32e6b78301
--> 6becdf2b: 3d0a440d0b004c1b 5a8aba32e6b78301
--> a452bad0: 3d0a440d0b004c1b 5a8aba32e6b78301
SELECT COUNT(*) FROM trips WHERE ts >= TIMESTAMP '2024-01-01 00:00:02' AND NOT (city = 'Rome')
--> 0.1.0: 0074b5474446a5d6 234616393f2da2a4 9025c6a63f1c1e06
--> 0.2.0: 25c0fb60893eddb1 28bbb10263a7c153 2e4d4cdc7234efc3
--> 6becdf2b: 25c0fb60893eddb1 28bbb10263a7c153 2e4d4cdc7234efc3
--> a452bad0: 25c0fb60893eddb1 28bbb10263a7c153 2e4d4cdc7234efc3
SELECT DATE_FORMAT(window_end, 'HH:mm:ss'), COUNT(*)
FROM TABLE(TUMBLE(TABLE trips, DESCRIPTOR(ts), INTERVAL '10' SECOND)) WHERE fare > 3 GROUP BY window_start, window_end
--> 0.1.0: 70278bc61c2654b9 a4c3243f9bfe4eea d1bcf87c26db7999
--> 0.2.0: c744cbe2795dfbd4 ebdb09a3c046bf71 f9d274a9201b524b
--> 6becdf2b: c744cbe2795dfbd4 ebdb09a3c046bf71 f9d274a9201b524b
--> a452bad0: c744cbe2795dfbd4 ebdb09a3c046bf71 f9d274a9201b524b
SELECT COUNT(*) FROM (SELECT * FROM trips WHERE fare > 3 LIMIT 1) AS one
--> 0.1.0: 130f1d64816b715a 513f4c2e58d2a99b 8a2d9acfba9c014d d1bcf87c26db7999
--> 0.2.0: 1b409501080e5541 494d28bf21bcb29a b1af8d386081cd8e f9d274a9201b524b
--> 6becdf2b: 1b409501080e5541 494d28bf21bcb29a b1af8d386081cd8e f9d274a9201b524b
--> a452bad0: 1b409501080e5541 494d28bf21bcb29a b1af8d386081cd8e f9d274a9201b524b
CREATE TABLE daily (id BIGINT, day STRING) PARTITIONED BY (day) WITH ('connector' = 'filesystem', 'path' = 'sdfs:///daily', 'format' = 'parquet')
--> 0.1.0:
INSERT INTO daily SELECT id, DATE_FORMAT(ts, 'ss') FROM trips WHERE city IS DISTINCT FROM 'Rome'
--> 0.1.0: 11243feb209090ca b05fa868f1667ec2
--> 0.2.0: 63d962faad72a689 e9be816d5430f051
--> 6becdf2b: 63d962faad72a689 e9be816d5430f051
--> a452bad0: 63d962faad72a689 e9be816d5430f051
SELECT id FROM daily WHERE day > '01' AND (id = 3 OR day = '14')
--> 0.1.0: 00810040af620272 0699d1d07438db36
--> 0.2.0: 0964c604b953c3c0 7bd3508cd09d8892
--> 6becdf2b: 0964c604b953c3c0 7bd3508cd09d8892
--> a452bad0: 0964c604b953c3c0 7bd3508cd09d8892
CREATE TABLE nested_rows (r ROW<s STRING, k INT, n INT>)
WITH ('connector' = 'filesystem', 'path' = 'sdfs:///nested_rows', 'format' = 'parquet')
--> 0.1.0:
INSERT INTO nested_rows VALUES (ROW('a', 1, 10)), (ROW('b', 2, 20))
--> 0.1.0: 43a0cb546a1a483f 8ce70020d957d9f9
--> 0.2.0: 43a0cb546a1a483f 8ce70020d957d9f9
--> 6becdf2b: 43a0cb546a1a483f 8ce70020d957d9f9
--> a452bad0: 43a0cb546a1a483f 8ce70020d957d9f9
SELECT MAX(r.n) FROM nested_rows WHERE r.k < 2
--> 0.1.0: 205e867f80c2d4c2 dc303202db7a5a93 e2633f7627ec72b2
--> 0.2.0: 205e867f80c2d4c2 6ebbb68e6f53e07a 9b2a05f1fffd4b80
--> 6becdf2b: 205e867f80c2d4c2 6ebbb68e6f53e07a 9b2a05f1fffd4b80
--> a452bad0: 205e867f80c2d4c2 6ebbb68e6f53e07a 9b2a05f1fffd4b80
SELECT r.n FROM nested_rows
--> 0.1.0: 205e867f80c2d4c2 6ff41903f7a6fa6b
--> 0.2.0: 205e867f80c2d4c2 6ff41903f7a6fa6b
--> 6becdf2b: 205e867f80c2d4c2 6ff41903f7a6fa6b
--> a452bad0: 205e867f80c2d4c2 6ff41903f7a6fa6b
--> script tests/sql/random.slt
CREATE TABLE many (i INT) WITH ('connector' = 'filesystem', 'path' = 'sdfs:///many', 'format' = 'csv')
--> 0.1.0:
INSERT INTO many SELECT UNNEST(RANGE(200))
--> 0.1.0: 43a0cb546a1a483f b15423a86cff2908
--> 0.2.0: 43a0cb546a1a483f b15423a86cff2908
--> 6becdf2b: 43a0cb546a1a483f b15423a86cff2908
--> a452bad0: 43a0cb546a1a483f b15423a86cff2908
SELECT COUNT(*) FROM many WHERE RAND() BETWEEN 0.6 AND 0.4
--> 0.1.0: 311f353d8bc075e4 842265d7672e9caf 85fd34f767af5dbe
--> 0.2.0: 2faef8a118f90655 85fd34f767af5dbe 8e7b2614a75e7c06
--> 6becdf2b: 2faef8a118f90655 85fd34f767af5dbe 8e7b2614a75e7c06
--> a452bad0: 2faef8a118f90655 85fd34f767af5dbe 8e7b2614a75e7c06
SELECT COUNT(COALESCE(NULLIF(RAND_INTEGER(2), 0), 5)), COUNT(IFNULL(NULLIF(RAND_INTEGER(2), 0), 5)) FROM many
--> 0.1.0: 78456566d628ad21 85fd34f767af5dbe f4a33a235d7298d3
--> 0.2.0: 1e55ae3cdc75db74 85fd34f767af5dbe fbd053c4d4090050
--> 6becdf2b: 1e55ae3cdc75db74 85fd34f767af5dbe fbd053c4d4090050
--> a452bad0: 1e55ae3cdc75db74 85fd34f767af5dbe fbd053c4d4090050
SELECT COUNT(*) FROM (SELECT FLOOR(RAND() * 0.5 + 1) = 1 AS one, RAND() + i NOT BETWEEN i + 0.6 AND i + 0.4 AS outside FROM many) WHERE one AND outside
--> 0.1.0: 311f353d8bc075e4 842265d7672e9caf 85fd34f767af5dbe
--> 0.2.0: 2faef8a118f90655 85fd34f767af5dbe 8e7b2614a75e7c06
--> 6becdf2b: 2faef8a118f90655 85fd34f767af5dbe 8e7b2614a75e7c06
--> a452bad0: 2faef8a118f90655 85fd34f767af5dbe 8e7b2614a75e7c06
SELECT COUNT(*) FROM (SELECT RAND() AS r FROM many GROUP BY i HAVING r < 0.5) WHERE r >= 0.5
--> 0.1.0: 13c3438c128140a1 85fd34f767af5dbe d47f52e0694ff97b f9d0812991264715
--> 0.2.0: 0154daf9b85fd228 1c49c21be528e86d 85fd34f767af5dbe a32900098e4cb61d
--> 6becdf2b: 0154daf9b85fd228 1c49c21be528e86d 85fd34f767af5dbe a32900098e4cb61d
--> a452bad0: 0154daf9b85fd228 1c49c21be528e86d 85fd34f767af5dbe a32900098e4cb61d
SELECT COUNT(*) FROM (SELECT RAND() * 2 AS r FROM many QUALIFY ROW_NUMBER() OVER (ORDER BY i) > 0 AND r < 1) WHERE r >= 1
--> 0.1.0: 0f5f3d38ae73e66d 2523617778dc0afb 8460768b5c66c1a0 85fd34f767af5dbe
--> 0.2.0: 41e756d36290b2b8 64839b77d94c67fa 85fd34f767af5dbe cc5d772d2540bc09
--> 6becdf2b: 41e756d36290b2b8 64839b77d94c67fa 85fd34f767af5dbe cc5d772d2540bc09
--> a452bad0: 41e756d36290b2b8 64839b77d94c67fa 85fd34f767af5dbe cc5d772d2540bc09
SELECT COUNT(*) FROM many AS a JOIN many AS b ON a.i = b.i AND RAND() BETWEEN 0.6 AND 0.4
--> 0.1.0: 2f2ecab60e792133 4a5d4d255408aade 5865809876d92096 85fd34f767af5dbe
--> 0.2.0: 574a082ead33e31f 7a864799e9c7ea05 85fd34f767af5dbe a00dce95af78a135
--> 6becdf2b: 574a082ead33e31f 7a864799e9c7ea05 85fd34f767af5dbe a00dce95af78a135
--> a452bad0: 574a082ead33e31f 7a864799e9c7ea05 85fd34f767af5dbe a00dce95af78a135
SELECT COUNT(*) FROM (SELECT i, RAND() AS x FROM many QUALIFY ROW_NUMBER() OVER (ORDER BY x) <= 10) WHERE x > 0.5
--> 0.1.0: 5869a58cd2f8b078 7fe2ff5369bfd933 85fd34f767af5dbe adfcd9ff324fbdb9
--> 0.2.0: 80c64743ed39ba5c 85fd34f767af5dbe 919dfce3d55eca08 99f5b06735abb16b
--> 6becdf2b: 80c64743ed39ba5c 85fd34f767af5dbe 919dfce3d55eca08 99f5b06735abb16b
--> a452bad0: 80c64743ed39ba5c 85fd34f767af5dbe 919dfce3d55eca08 99f5b06735abb16b
SELECT COUNT(*) FROM (SELECT RAND() AS x, RANK() OVER (ORDER BY i) AS r FROM many GROUP BY i HAVING x > 0.5) WHERE x <= 0.5 AND r > 0
--> 0.1.0: 13c3438c128140a1 20dd7c5055d352f2 85fd34f767af5dbe b6ca0a53b6feceb5 fd5d1e97c4a82436
--> 0.2.0: 6866afb36ae3117e 85fd34f767af5dbe a32900098e4cb61d ccc7f513d2542b31 dce20c22fb79da5f
--> 6becdf2b: 6866afb36ae3117e 85fd34f767af5dbe a32900098e4cb61d ccc7f513d2542b31 dce20c22fb79da5f
--> a452bad0: 6866afb36ae3117e 85fd34f767af5dbe a32900098e4cb61d ccc7f513d2542b31 dce20c22fb79da5f
SELECT MIN(c) FROM many AS a JOIN (SELECT i % 50 AS k, COUNT(*) AS c FROM many GROUP BY i % 50) AS b ON a.i = b.k AND RAND_INTEGER(2) = b.k % 2
--> 0.1.0: 096c4c5060b08f0b 7292a0cef43e71d4 85fd34f767af5dbe cd60c87040cc1c54 d4449e289f03a5db db363ebd1d3bc0f9
--> 0.2.0: 34386f63878c4313 85fd34f767af5dbe 988f239c626ee36a b9a037791ca75bd1 ce9c01544939c5e8 f0afb6cd3ac50609
--> 6becdf2b: 34386f63878c4313 85fd34f767af5dbe 988f239c626ee36a b9a037791ca75bd1 ce9c01544939c5e8 f0afb6cd3ac50609
--> a452bad0: 34386f63878c4313 85fd34f767af5dbe 988f239c626ee36a b9a037791ca75bd1 ce9c01544939c5e8 f0afb6cd3ac50609
SELECT MIN(c) FROM many AS a LEFT JOIN (SELECT i % 50 AS k, COUNT(*) AS c FROM many GROUP BY i % 50) AS b ON a.i = b.k AND RAND() * 50 < b.k
--> 0.1.0: 096c4c5060b08f0b 2251fec1c0d3380f 315fb5916dfabe15 85fd34f767af5dbe cad47af2e5346b41
--> 0.2.0: 16ecb7c503ac91c8 85fd34f767af5dbe 988f239c626ee36a b8bf512280f83990 f8ff2c8bb3464cbe
--> 6becdf2b: 16ecb7c503ac91c8 85fd34f767af5dbe 988f239c626ee36a b8bf512280f83990 f8ff2c8bb3464cbe
--> a452bad0: 16ecb7c503ac91c8 85fd34f767af5dbe 988f239c626ee36a b8bf512280f83990 f8ff2c8bb3464cbe
CREATE FUNCTION squared(x DOUBLE) RETURNS DOUBLE RETURN x * x
--> 0.1.0:
--> script tests/sql/running.slt
CREATE TABLE sales (id INT, shop STRING, amount INT, ts TIMESTAMP(3), arrived AS PROCTIME(), WATERMARK FOR ts AS ts)
WITH ('connector' = 'values', 'rows' = '
{"id": 1, "shop": "a", "amount": 10, "ts": "2024-01-01 00:00:01"}
{"id": 2, "shop": "b", "amount": 5, "ts": "2024-01-01 00:00:02"}
{"id": 3, "shop": "a", "amount": null, "ts": "2024-01-01 00:00:03"}
{"id": 4, "shop": "a", "amount": 30, "ts": "2024-01-01 00:00:03"}
{"id": 5, "shop": null, "amount": 7, "ts": "2024-01-01 00:00:04"}
{"id": 6, "shop": "b", "amount": 1, "ts": "2024-01-01 00:00:09"}
{"id": 7, "shop": "a", "amount": 20, "ts": "2024-01-01 00:00:11"}
{"id": 8, "shop": "b", "amount": 8, "ts": "2024-01-01 00:00:12"}
{"id": 9, "shop": "a", "amount": 2, "ts": "2024-01-01 00:00:13"}
{"id": 99, "shop": "z", "amount": 0, "ts": "2024-01-01 00:00:59"}')
--> 0.1.0:
SELECT * FROM (SELECT id, SUM(amount) OVER w AS total, COUNT(*) FILTER (WHERE amount > 5) OVER w AS large
FROM sales WINDOW w AS (PARTITION BY shop ORDER BY ts)) AS t WHERE id < 99
--> 0.1.0: 4e48107aa6377f08 53f6cf4d5bbb9a3e 6a0540aa5c8933bf
--> 0.2.0: 5892064919dd6982 6a0540aa5c8933bf a1caf4334f58003b
--> 6becdf2b: 5892064919dd6982 6a0540aa5c8933bf a1caf4334f58003b
--> a452bad0: 5892064919dd6982 6a0540aa5c8933bf a1caf4334f58003b
SELECT * FROM (SELECT id, MIN(amount) OVER w AS least, COUNT(DISTINCT shop) OVER w AS shops
FROM sales WINDOW w AS (ORDER BY ts RANGE BETWEEN INTERVAL '2' SECOND PRECEDING AND CURRENT ROW)) AS t WHERE id < 99
--> 0.1.0: 399cf0761ead334a 6a0540aa5c8933bf 7c224556f0012787
--> 0.2.0: 6a0540aa5c8933bf 7ccbd2a207861655 c5af6f4b56903390
--> 6becdf2b: 6a0540aa5c8933bf 7ccbd2a207861655 c5af6f4b56903390
--> a452bad0: 6a0540aa5c8933bf 7ccbd2a207861655 c5af6f4b56903390
SET 'execution.runtime-mode' = 'streaming';
SELECT * FROM (SELECT id, FIRST_VALUE(amount) OVER w AS f, LAST_VALUE(amount) OVER w AS l, STRING_AGG(shop, '-') OVER w AS s
FROM sales WINDOW w AS (ORDER BY ts, id ROWS BETWEEN 3 PRECEDING AND 1 PRECEDING)) AS t WHERE id < 99
--> 0.1.0: 6a0540aa5c8933bf b6095ee25f94a031 d2f100c96015bdd7
--> 0.2.0: 31daa643c5f85d29 6a0540aa5c8933bf ab17abd360979d23
--> 6becdf2b: 31daa643c5f85d29 6a0540aa5c8933bf ab17abd360979d23
--> a452bad0: 31daa643c5f85d29 6a0540aa5c8933bf ab17abd360979d23
SELECT * FROM (SELECT id, LAG(amount) OVER w AS l1, LAG(amount, 2, -1) OVER w AS l2, ROW_NUMBER() OVER w AS n
FROM sales WINDOW w AS (PARTITION BY shop ORDER BY ts, id DESC)) AS t WHERE id < 99
--> 0.1.0: 204e2365206e4e2d 3516e70f11966dd7 6a0540aa5c8933bf
--> 0.2.0: 6a0540aa5c8933bf ea57a5186e4fbd2c f979ae2d51ff6c9a
--> 6becdf2b: 6a0540aa5c8933bf ea57a5186e4fbd2c f979ae2d51ff6c9a
--> a452bad0: 6a0540aa5c8933bf ea57a5186e4fbd2c f979ae2d51ff6c9a
SELECT shop, amount FROM sales QUALIFY ROW_NUMBER() OVER (PARTITION BY shop ORDER BY arrived) = 1
--> 0.1.0: 65bdde4a925e59aa 6a0540aa5c8933bf eeea6aaaedd9e881
--> 0.2.0: 4c49e3f48eee394a 6a0540aa5c8933bf dfa6bba0b582f18b
--> 6becdf2b: 4c49e3f48eee394a 6a0540aa5c8933bf dfa6bba0b582f18b
--> a452bad0: 4c49e3f48eee394a 6a0540aa5c8933bf dfa6bba0b582f18b
SELECT shop, amount FROM sales QUALIFY ROW_NUMBER() OVER (PARTITION BY shop ORDER BY arrived DESC) = 1
--> 0.1.0: 35a3f6b108c251ab 6a0540aa5c8933bf b7e6aab5ae890cfa e27d97087d2aff6f
--> 0.2.0: 2dda7a01a1ffdf46 501b480f84365120 629610b53fb161cb 6a0540aa5c8933bf
--> 6becdf2b: 2dda7a01a1ffdf46 501b480f84365120 629610b53fb161cb 6a0540aa5c8933bf
--> a452bad0: 2dda7a01a1ffdf46 501b480f84365120 629610b53fb161cb 6a0540aa5c8933bf
SELECT * FROM (SELECT id, ROW_NUMBER() OVER (PARTITION BY window_start, window_end ORDER BY amount DESC NULLS LAST) AS n
FROM TABLE(TUMBLE(TABLE sales, DESCRIPTOR(ts), INTERVAL '10' SECOND))) AS t WHERE n <= 2 AND id < 99
--> 0.1.0: 3ee5d5c72089f71e 6a0540aa5c8933bf b3371383c0b8adbb
--> 0.2.0: 6a0540aa5c8933bf d1d662120bf219dc df863931eb516293
--> 6becdf2b: 6a0540aa5c8933bf d1d662120bf219dc df863931eb516293
--> a452bad0: 6a0540aa5c8933bf d1d662120bf219dc df863931eb516293
CREATE VIEW totals AS SELECT id, ts, SUM(amount) OVER (ORDER BY ts) AS total FROM sales
--> 0.1.0:
SELECT MAX(total) FROM TABLE(TUMBLE(TABLE totals, DESCRIPTOR(ts), INTERVAL '10' SECOND))
GROUP BY window_start, window_end HAVING MAX(id) < 99
--> 0.1.0: 016c5bf160e76d6b 56cfca96be7bd639 6a0540aa5c8933bf b498e2fc6adbb8c8
--> 0.2.0: 14fc3de18ba93ee1 5e57828480714615 6a0540aa5c8933bf fa5a30a4041a18a1
--> 6becdf2b: 14fc3de18ba93ee1 5e57828480714615 6a0540aa5c8933bf fa5a30a4041a18a1
--> a452bad0: 14fc3de18ba93ee1 5e57828480714615 6a0540aa5c8933bf fa5a30a4041a18a1
SELECT * FROM (SELECT amount, LEAD(amount) OVER (ORDER BY arrived) AS next FROM sales) AS t WHERE amount = 5
--> 0.1.0: 4e5f9d997bfb6b7e 6a0540aa5c8933bf 7278fbcec4f1b8f0 90ae22b71c6a9903
--> 0.2.0: 54303fd17f465d90 6a0540aa5c8933bf 7278fbcec4f1b8f0 e642b3a39ebc4194
--> 6becdf2b: 54303fd17f465d90 6a0540aa5c8933bf 7278fbcec4f1b8f0 e642b3a39ebc4194
--> a452bad0: 54303fd17f465d90 6a0540aa5c8933bf 7278fbcec4f1b8f0 e642b3a39ebc4194
CREATE TABLE payments (amount INT, ts TIMESTAMP(6), WATERMARK FOR ts AS ts) WITH ('connector' = 'values', 'rows' = '
{"amount": 1, "ts": "2021-02-28 06:00:00"}
{"amount": 2, "ts": "2021-03-30 12:00:00"}
{"amount": 4, "ts": "2021-03-31 01:00:00"}
{"amount": 0, "ts": "2021-06-01 00:00:00"}')
--> 0.1.0:
SET 'execution.runtime-mode' = 'streaming';
SELECT * FROM (SELECT amount, SUM(amount) OVER w AS total, FIRST_VALUE(amount) OVER w AS oldest,
  MAX(amount) OVER (ORDER BY ts RANGE BETWEEN UNBOUNDED PRECEDING AND INTERVAL '1' MONTH PRECEDING) AS earlier
FROM payments WINDOW w AS (ORDER BY ts RANGE INTERVAL '1' MONTH PRECEDING)) AS t WHERE amount > 0
--> 0.1.0: 37ae45a0e9a4f355 3c175ff9b651926c ccf0d614c17f7482
--> 0.2.0: aad53c1fca8070a0 ccf0d614c17f7482 de9c13d3e8a05c0e
--> 6becdf2b: aad53c1fca8070a0 ccf0d614c17f7482 de9c13d3e8a05c0e
--> a452bad0: aad53c1fca8070a0 ccf0d614c17f7482 de9c13d3e8a05c0e
--> script tests/sql/sessions.slt
CREATE TABLE sales (region STRING, product STRING, amount INT, at TIMESTAMP(3), WATERMARK FOR at AS at) WITH ('connector' = 'values', 'rows' = '{"region":"north","product":"a","amount":5,"at":"2024-01-01 00:00:00"}
{"region":"north","product":"b","amount":9,"at":"2024-01-01 00:00:04"}
{"region":"north","product":"c","amount":9,"at":"2024-01-01 00:00:05"}
{"region":"south","product":"a","amount":null,"at":"2024-01-01 00:00:06"}
{"region":"south","product":"b","amount":1,"at":"2024-01-01 00:00:20"}
{"region":"north","product":"a","amount":7,"at":"2024-01-01 00:00:21"}
{"region":null,"product":"d","amount":3,"at":"2024-01-01 00:00:22"}')
--> 0.1.0:
SELECT region, COUNT(*), SUM(amount), SESSION_START(at, INTERVAL '5' SECOND), SESSION_END(at, INTERVAL '5' SECOND) FROM sales GROUP BY region, SESSION(at, INTERVAL '5' SECOND)
--> 0.1.0: 1f0d0e3743530799 3e51d69827f96600 45352a9e6e84bfc9 6a0540aa5c8933bf
--> 0.2.0: 27cb05fef35e2a07 605a05964c0ab0be 6a0540aa5c8933bf a01806f4a8e5f2da
--> 6becdf2b: 27cb05fef35e2a07 605a05964c0ab0be 6a0540aa5c8933bf a01806f4a8e5f2da
--> a452bad0: 27cb05fef35e2a07 605a05964c0ab0be 6a0540aa5c8933bf a01806f4a8e5f2da
SELECT region, product, window_start FROM TABLE(SESSION(TABLE sales PARTITION BY region, DESCRIPTOR(at), INTERVAL '5' SECOND)) WHERE region = 'north'
--> 0.1.0: 45352a9e6e84bfc9 6443e843bd468256 6a0540aa5c8933bf
--> 0.2.0: 27cb05fef35e2a07 6a0540aa5c8933bf a3ae9528f2aca194
--> 6becdf2b: 27cb05fef35e2a07 6a0540aa5c8933bf a3ae9528f2aca194
--> a452bad0: 27cb05fef35e2a07 6a0540aa5c8933bf a3ae9528f2aca194
SELECT COUNT(*), window_end FROM TABLE(SESSION(TABLE sales, DESCRIPTOR(at), INTERVAL '5' SECOND)) GROUP BY window_start, window_end
--> 0.1.0: 1a2504f0b5031214 6a0540aa5c8933bf b84db9a640965243 d0e66841833e1c10
--> 0.2.0: 066b52357062cf4f 4df7937e048a0da0 6a0540aa5c8933bf af0f32af081d7b8a
--> 6becdf2b: 066b52357062cf4f 4df7937e048a0da0 6a0540aa5c8933bf af0f32af081d7b8a
--> a452bad0: 066b52357062cf4f 4df7937e048a0da0 6a0540aa5c8933bf af0f32af081d7b8a
CREATE TABLE click_lines (op STRING, who STRING, ts TIMESTAMP(3))
WITH ('connector' = 'filesystem', 'path' = 'sdfs:///clicks', 'format' = 'csv')
--> 0.1.0:
INSERT INTO click_lines SELECT op, who, TIMESTAMP '2024-01-01 00:00:00' + s * INTERVAL '1' SECOND FROM (VALUES
('+I', 'a', 0), ('+I', 'a', 5), ('+I', 'a', 10), ('+I', 'a', 15), ('-D', 'a', 5), ('-D', 'b', 1), ('+I', 'b', NULL)) AS v (op, who, s)
--> 0.1.0: 43a0cb546a1a483f 6b3f9f416b36d1a1
--> 0.2.0: 43a0cb546a1a483f 6b3f9f416b36d1a1
--> 6becdf2b: 43a0cb546a1a483f 6b3f9f416b36d1a1
--> a452bad0: 43a0cb546a1a483f 6b3f9f416b36d1a1
CREATE TABLE clicks (who STRING, ts TIMESTAMP(3), WATERMARK FOR ts AS ts)
WITH ('connector' = 'filesystem', 'path' = 'sdfs:///clicks', 'format' = 'csv', 'changelog.column' = 'op')
--> 0.1.0:
SELECT who, SECOND(window_start), SECOND(window_end), COUNT(*)
FROM TABLE(SESSION(TABLE clicks PARTITION BY who, DESCRIPTOR(ts), INTERVAL '5' SECOND)) GROUP BY who, window_start, window_end
--> 0.1.0: 532189fd6e48dd1e 5cc6a6ce7bbf67cc a0495fc4dc7e64e0 a1c29c9b20b3b7e5 de3e59b1fa3bc8d9
--> 0.2.0: 4848df85cbd5ecea 51ec3ccf386522a1 5cc6a6ce7bbf67cc 64aac2928b747e93 ae7802182ef1aa0d
--> 6becdf2b: 4848df85cbd5ecea 51ec3ccf386522a1 5cc6a6ce7bbf67cc 64aac2928b747e93 ae7802182ef1aa0d
--> a452bad0: 4848df85cbd5ecea 51ec3ccf386522a1 5cc6a6ce7bbf67cc 64aac2928b747e93 ae7802182ef1aa0d
CREATE TABLE live_clicks (who STRING, ts TIMESTAMP(3), WATERMARK FOR ts AS ts)
WITH ('connector' = 'filesystem', 'path' = 'sdfs:///clicks', 'format' = 'csv', 'changelog.column' = 'op', 'source.monitor-interval' = '50 ms');
CREATE TABLE visits (who STRING, clicks BIGINT) WITH ('connector' = 'filesystem', 'path' = 'sdfs:///visits', 'format' = 'csv')
--> 0.1.0:
SELECT who, SECOND(window_start), SECOND(window_end), COUNT(*)
FROM TABLE(SESSION(TABLE live_clicks PARTITION BY (who), DESCRIPTOR(ts), INTERVAL '5' SECOND)) GROUP BY who, window_start, window_end LIMIT 1
--> 0.1.0: 3b7f8b73a3b2302a 4fd43d66e50e7e7d 9401578f00eda106 94a1c7938026187c ae8016840706c0a6
--> 0.2.0: 0cb7392082b55301 7028980942698362 ae8016840706c0a6 b4727e60935fd98a f1f67cbd507fec5b
--> 6becdf2b: 0cb7392082b55301 7028980942698362 ae8016840706c0a6 b4727e60935fd98a f1f67cbd507fec5b
--> a452bad0: 0cb7392082b55301 7028980942698362 ae8016840706c0a6 b4727e60935fd98a f1f67cbd507fec5b
INSERT INTO visits SELECT who, COUNT(*) FROM live_clicks WHERE who <> 'c' GROUP BY who, SESSION(ts, INTERVAL '5' SECOND) LIMIT 1
--> 0.1.0: 3b7f8b73a3b2302a 679849730293f44a 9401578f00eda106 94a1c7938026187c ae8016840706c0a6
--> 0.2.0: 0cb7392082b55301 368ddff3af4032dd 7028980942698362 ae8016840706c0a6 f1f67cbd507fec5b
--> 6becdf2b: 0cb7392082b55301 368ddff3af4032dd 7028980942698362 ae8016840706c0a6 f1f67cbd507fec5b
--> a452bad0: 0cb7392082b55301 368ddff3af4032dd 7028980942698362 ae8016840706c0a6 f1f67cbd507fec5b
SELECT * FROM visits
--> 0.1.0: 074752e7726de590 3f0ecab3fcf76a7a
--> 0.2.0: 074752e7726de590 3f0ecab3fcf76a7a
--> 6becdf2b: 074752e7726de590 3f0ecab3fcf76a7a
--> a452bad0: 074752e7726de590 3f0ecab3fcf76a7a
CREATE TABLE orders (id INT, tags MAP<STRING, INT>, ts TIMESTAMP(3), WATERMARK FOR ts AS ts)
WITH ('connector' = 'values', 'changelog.column' = 'op', 'bounded' = 'false', 'stays-open-ms' = '100', 'rows' = '
{"op": "+I", "id": 1, "tags": {"a": 1}, "ts": "2024-01-01 00:00:01"}
{"op": "-D", "id": 2, "tags": {"a": 1}, "ts": "2024-01-01 00:00:01"}
{"op": "+I", "id": 3, "ts": "2024-01-01 00:00:59"}')
--> 0.1.0:
SELECT SECOND(SESSION_START(ts, INTERVAL '5' SECOND)), COUNT(*) FROM (SELECT ts FROM orders) GROUP BY SESSION(ts, INTERVAL '5' SECOND)
--> 0.1.0: 12fbfbd8e84eea45 617db24e9651310c e28f5f8e3b57b6f1 f2292e29fd08b072
--> 0.2.0: 12fbfbd8e84eea45 37992b94494ccc4e a43d53b90b718878 e82b1960a1aa6fa9
--> 6becdf2b: 12fbfbd8e84eea45 37992b94494ccc4e a43d53b90b718878 e82b1960a1aa6fa9
--> a452bad0: 12fbfbd8e84eea45 37992b94494ccc4e a43d53b90b718878 e82b1960a1aa6fa9
SELECT SECOND(TUMBLE_START(ts, INTERVAL '5' SECOND)), COUNT(*) FROM (SELECT ts FROM orders) GROUP BY TUMBLE(ts, INTERVAL '5' SECOND)
--> 0.1.0: 12fbfbd8e84eea45 84d007b9dcefe7f0 d2064ca7a5fe738e f1dc9bb4085bc6a1
--> 0.2.0: 015bf2b2b9de763b 12fbfbd8e84eea45 26551f41ce278953 583f423365e9bc13
--> 6becdf2b: 015bf2b2b9de763b 12fbfbd8e84eea45 26551f41ce278953 583f423365e9bc13
--> a452bad0: 015bf2b2b9de763b 12fbfbd8e84eea45 26551f41ce278953 583f423365e9bc13
--> script tests/sql/set_operations.slt
CREATE TABLE l (a INT, b STRING) WITH ('connector' = 'filesystem', 'path' = 'sdfs:///sets/l', 'format' = 'csv')
--> 0.1.0:
INSERT INTO l VALUES (1, 'x'), (1, 'x'), (1, 'x'), (2, 'y'), (2, 'y'), (NULL, 'n'), (NULL, 'n'), (3, NULL)
--> 0.1.0: 43a0cb546a1a483f a6ef7401bb60fedb
--> 0.2.0: 43a0cb546a1a483f a6ef7401bb60fedb
--> 6becdf2b: 43a0cb546a1a483f a6ef7401bb60fedb
--> a452bad0: 43a0cb546a1a483f a6ef7401bb60fedb
CREATE TABLE r (c BIGINT, d STRING) WITH ('connector' = 'filesystem', 'path' = 'sdfs:///sets/r', 'format' = 'csv')
--> 0.1.0:
INSERT INTO r VALUES (1, 'x'), (2, 'y'), (2, 'y'), (2, 'y'), (NULL, 'n'), (4, 'z')
--> 0.1.0: 43a0cb546a1a483f 7c6708fc8714247b
--> 0.2.0: 43a0cb546a1a483f 7c6708fc8714247b
--> 6becdf2b: 43a0cb546a1a483f 7c6708fc8714247b
--> a452bad0: 43a0cb546a1a483f 7c6708fc8714247b
SELECT a, b FROM l EXCEPT ALL SELECT c, d FROM r
--> 0.1.0: 43ceedfad3fbe512 658deb21bf2d3dfb 8c8cff3c3eb1b70c ae6db5fafd5f82a6 b10a68dcf89c6b78 c4bf74623c910db5
--> 0.2.0: 1268301783d2757c 33bd3d63cf80404c 658deb21bf2d3dfb a1afd91d79d6a987 ae6db5fafd5f82a6 dec2b269c5f3c2db
--> 6becdf2b: 1268301783d2757c 33bd3d63cf80404c 658deb21bf2d3dfb a1afd91d79d6a987 ae6db5fafd5f82a6 dec2b269c5f3c2db
--> a452bad0: 1268301783d2757c 33bd3d63cf80404c 658deb21bf2d3dfb a1afd91d79d6a987 ae6db5fafd5f82a6 dec2b269c5f3c2db
SELECT a, b FROM l INTERSECT ALL SELECT c, d FROM r
--> 0.1.0: 2750fc28e6ce8324 658deb21bf2d3dfb 937d5ddbfaf762c3 ae6db5fafd5f82a6 b10a68dcf89c6b78 c4bf74623c910db5
--> 0.2.0: 3a27beb3b2d671c1 658deb21bf2d3dfb 8ca43eec7572d0ee a1afd91d79d6a987 ae6db5fafd5f82a6 dec2b269c5f3c2db
--> 6becdf2b: 3a27beb3b2d671c1 658deb21bf2d3dfb 8ca43eec7572d0ee a1afd91d79d6a987 ae6db5fafd5f82a6 dec2b269c5f3c2db
--> a452bad0: 3a27beb3b2d671c1 658deb21bf2d3dfb 8ca43eec7572d0ee a1afd91d79d6a987 ae6db5fafd5f82a6 dec2b269c5f3c2db
SELECT a, b FROM l EXCEPT SELECT c, d FROM r
--> 0.1.0: 292cd634198b1612 658deb21bf2d3dfb ae6db5fafd5f82a6 bff0ca11857d25d3 e4c9fd7d15536c83
--> 0.2.0: 0bd5bcded07a0de2 1437412cec7603a7 570a6d284d42088d 658deb21bf2d3dfb ae6db5fafd5f82a6
--> 6becdf2b: 0bd5bcded07a0de2 1437412cec7603a7 570a6d284d42088d 658deb21bf2d3dfb ae6db5fafd5f82a6
--> a452bad0: 0bd5bcded07a0de2 1437412cec7603a7 570a6d284d42088d 658deb21bf2d3dfb ae6db5fafd5f82a6
SELECT a, b FROM l INTERSECT SELECT c, d FROM r
--> 0.1.0: 292cd634198b1612 39d4d88ca54318cf 658deb21bf2d3dfb ae6db5fafd5f82a6 dc86d7eb42489ef8
--> 0.2.0: 1437412cec7603a7 658deb21bf2d3dfb a50cbf80597a5fc5 ae6db5fafd5f82a6 bba77a1149be4c01
--> 6becdf2b: 1437412cec7603a7 658deb21bf2d3dfb a50cbf80597a5fc5 ae6db5fafd5f82a6 bba77a1149be4c01
--> a452bad0: 1437412cec7603a7 658deb21bf2d3dfb a50cbf80597a5fc5 ae6db5fafd5f82a6 bba77a1149be4c01
SELECT DISTINCT a FROM l EXCEPT ALL SELECT c FROM r
--> 0.1.0: 493e682885bd4854 658deb21bf2d3dfb 77ae7dbaef1ace6d a033d8202dacbdaa ae6db5fafd5f82a6
--> 0.2.0: 1aa24582c73cd909 1aa46e1d3bc23717 658deb21bf2d3dfb ae6db5fafd5f82a6 fad3b4d1c368c8e9
--> 6becdf2b: 1aa24582c73cd909 1aa46e1d3bc23717 658deb21bf2d3dfb ae6db5fafd5f82a6 fad3b4d1c368c8e9
--> a452bad0: 1aa24582c73cd909 1aa46e1d3bc23717 658deb21bf2d3dfb ae6db5fafd5f82a6 fad3b4d1c368c8e9
SELECT DISTINCT a FROM l INTERSECT ALL SELECT c FROM r
--> 0.1.0: 493e682885bd4854 55bd6c7cde070100 658deb21bf2d3dfb 7f2d5db62538ae0a ae6db5fafd5f82a6
--> 0.2.0: 1aa24582c73cd909 658deb21bf2d3dfb 67a7a90acb6f9258 8ddb848ca1fceb6c ae6db5fafd5f82a6
--> 6becdf2b: 1aa24582c73cd909 658deb21bf2d3dfb 67a7a90acb6f9258 8ddb848ca1fceb6c ae6db5fafd5f82a6
--> a452bad0: 1aa24582c73cd909 658deb21bf2d3dfb 67a7a90acb6f9258 8ddb848ca1fceb6c ae6db5fafd5f82a6
SELECT a FROM l UNION ALL SELECT c FROM r INTERSECT ALL SELECT 2
--> 0.1.0: 43a0cb546a1a483f 54de632864917cf6 5bdb0956d2ad3a06 5ed08506b7288537 658deb21bf2d3dfb ae6db5fafd5f82a6 eff69de5aa5e998b
--> 0.2.0: 43a0cb546a1a483f 5b373c06f0ae9c26 658deb21bf2d3dfb ae6db5fafd5f82a6 af70abc078564348 bd3187ae31f3af9f d146c29a84a6f968
--> 6becdf2b: 43a0cb546a1a483f 5b373c06f0ae9c26 658deb21bf2d3dfb ae6db5fafd5f82a6 af70abc078564348 bd3187ae31f3af9f d146c29a84a6f968
--> a452bad0: 43a0cb546a1a483f 5b373c06f0ae9c26 658deb21bf2d3dfb ae6db5fafd5f82a6 af70abc078564348 bd3187ae31f3af9f d146c29a84a6f968
(SELECT a FROM l UNION ALL SELECT c FROM r) INTERSECT ALL SELECT 2
--> 0.1.0: 439350d5f5898e1e 43a0cb546a1a483f 54de632864917cf6 56cd452713c508b0 658deb21bf2d3dfb ae6db5fafd5f82a6 e230fef22e438385
--> 0.2.0: 0c8fc99630785858 10003c16cfb21b11 43a0cb546a1a483f 5b373c06f0ae9c26 658deb21bf2d3dfb 950cef87890aa2e0 ae6db5fafd5f82a6
--> 6becdf2b: 0c8fc99630785858 10003c16cfb21b11 43a0cb546a1a483f 5b373c06f0ae9c26 658deb21bf2d3dfb 950cef87890aa2e0 ae6db5fafd5f82a6
--> a452bad0: 0c8fc99630785858 10003c16cfb21b11 43a0cb546a1a483f 5b373c06f0ae9c26 658deb21bf2d3dfb 950cef87890aa2e0 ae6db5fafd5f82a6
SELECT a FROM l EXCEPT ALL SELECT c FROM r EXCEPT ALL SELECT 1
--> 0.1.0: 0c3d9d7b27413012 0f02bf2640b562ff 2128ed4b05ec102a 43a0cb546a1a483f 658deb21bf2d3dfb 90f780585683c466 ae6db5fafd5f82a6 beb13528787dfb7e eff69de5aa5e998b f83ce0ce1af616e4
--> 0.2.0: 325d9250eb5315ea 43a0cb546a1a483f 658deb21bf2d3dfb 6f72528bc85b2727 77c5904eebfbd45f 8232ccc856a75f58 9474610debb630cf 9ab67683094ef36f ae6db5fafd5f82a6 d146c29a84a6f968
--> 6becdf2b: 325d9250eb5315ea 43a0cb546a1a483f 658deb21bf2d3dfb 6f72528bc85b2727 77c5904eebfbd45f 8232ccc856a75f58 9474610debb630cf 9ab67683094ef36f ae6db5fafd5f82a6 d146c29a84a6f968
--> a452bad0: 325d9250eb5315ea 43a0cb546a1a483f 658deb21bf2d3dfb 6f72528bc85b2727 77c5904eebfbd45f 8232ccc856a75f58 9474610debb630cf 9ab67683094ef36f ae6db5fafd5f82a6 d146c29a84a6f968
SELECT a FROM l EXCEPT ALL (SELECT c FROM r EXCEPT ALL SELECT 1) ORDER BY a DESC LIMIT 3
--> 0.1.0: 0c3d9d7b27413012 428d161e9301cf7c 43a0cb546a1a483f 658deb21bf2d3dfb 6be9ca7760c8e18c 91ac4e0a5af69efa ae6db5fafd5f82a6 bde833ab7d2fd6c6 beb13528787dfb7e eff69de5aa5e998b
--> 0.2.0: 1de2d4abeefb5463 325d9250eb5315ea 43a0cb546a1a483f 4e85ba1875f081e7 658deb21bf2d3dfb 83365485dba35df0 9ab67683094ef36f ae6db5fafd5f82a6 b6b0e2d2444823c2 d146c29a84a6f968
--> 6becdf2b: 1de2d4abeefb5463 325d9250eb5315ea 43a0cb546a1a483f 4e85ba1875f081e7 658deb21bf2d3dfb 83365485dba35df0 9ab67683094ef36f ae6db5fafd5f82a6 b6b0e2d2444823c2 d146c29a84a6f968
--> a452bad0: 1de2d4abeefb5463 325d9250eb5315ea 43a0cb546a1a483f 4e85ba1875f081e7 658deb21bf2d3dfb 83365485dba35df0 9ab67683094ef36f ae6db5fafd5f82a6 b6b0e2d2444823c2 d146c29a84a6f968
SELECT a AS k FROM l EXCEPT ALL SELECT c FROM r ORDER BY k DESC OFFSET 1 ROWS FETCH FIRST 2 ROWS ONLY
--> 0.1.0: 0c3d9d7b27413012 0f02bf2640b562ff 658deb21bf2d3dfb 71af2825faf0c60b ae6db5fafd5f82a6 eff69de5aa5e998b
--> 0.2.0: 325d9250eb5315ea 658deb21bf2d3dfb 77c5904eebfbd45f ae6db5fafd5f82a6 d146c29a84a6f968 d1c26e68b10ac762
--> 6becdf2b: 325d9250eb5315ea 658deb21bf2d3dfb 77c5904eebfbd45f ae6db5fafd5f82a6 d146c29a84a6f968 d1c26e68b10ac762
--> a452bad0: 325d9250eb5315ea 658deb21bf2d3dfb 77c5904eebfbd45f ae6db5fafd5f82a6 d146c29a84a6f968 d1c26e68b10ac762
SELECT k, COUNT(*) FROM (SELECT a AS k FROM l EXCEPT ALL SELECT c FROM r) AS e WHERE k IS NOT NULL GROUP BY k
--> 0.1.0: 0c3d9d7b27413012 0f02bf2640b562ff 658deb21bf2d3dfb ae6db5fafd5f82a6 be681b824f661919 eff69de5aa5e998b f75dd799c34a546a
--> 0.2.0: 325d9250eb5315ea 658deb21bf2d3dfb 77c5904eebfbd45f ae6db5fafd5f82a6 b0c04640028d1575 d146c29a84a6f968 e3542e0f52b38f80
--> 6becdf2b: 325d9250eb5315ea 658deb21bf2d3dfb 77c5904eebfbd45f ae6db5fafd5f82a6 b0c04640028d1575 d146c29a84a6f968 e3542e0f52b38f80
--> a452bad0: 325d9250eb5315ea 658deb21bf2d3dfb 77c5904eebfbd45f ae6db5fafd5f82a6 b0c04640028d1575 d146c29a84a6f968 e3542e0f52b38f80
WITH e AS (SELECT a FROM l EXCEPT ALL SELECT c FROM r) SELECT x.a FROM e AS x JOIN e AS y ON x.a = y.a
--> 0.1.0: 0c3d9d7b27413012 0f02bf2640b562ff 658deb21bf2d3dfb a8264f785c6cef0c ae6db5fafd5f82a6 eea35336d4fe1ef9 eff69de5aa5e998b
--> 0.2.0: 1d1921572bb49e9d 325d9250eb5315ea 34fd345aa3e9cf67 658deb21bf2d3dfb 77c5904eebfbd45f ae6db5fafd5f82a6 d146c29a84a6f968
--> 6becdf2b: 1d1921572bb49e9d 325d9250eb5315ea 34fd345aa3e9cf67 658deb21bf2d3dfb 77c5904eebfbd45f ae6db5fafd5f82a6 d146c29a84a6f968
--> a452bad0: 1d1921572bb49e9d 325d9250eb5315ea 34fd345aa3e9cf67 658deb21bf2d3dfb 77c5904eebfbd45f ae6db5fafd5f82a6 d146c29a84a6f968
SELECT a FROM l WHERE a IN (SELECT a FROM l EXCEPT ALL SELECT c FROM r)
--> 0.1.0: 32c259b59781d900 658deb21bf2d3dfb 8f449eba7c71ecbf ae6db5fafd5f82a6 cd19682af4031347 eff69de5aa5e998b f4cd26d40acad4f1
--> 0.2.0: 315a6ba121ffe43c 325d9250eb5315ea 430aa9bc6b4fb04c 658deb21bf2d3dfb 77c5904eebfbd45f ae6db5fafd5f82a6 d146c29a84a6f968
--> 6becdf2b: 315a6ba121ffe43c 325d9250eb5315ea 430aa9bc6b4fb04c 658deb21bf2d3dfb 77c5904eebfbd45f ae6db5fafd5f82a6 d146c29a84a6f968
--> a452bad0: 315a6ba121ffe43c 325d9250eb5315ea 430aa9bc6b4fb04c 658deb21bf2d3dfb 77c5904eebfbd45f ae6db5fafd5f82a6 d146c29a84a6f968
CREATE VIEW left_over (k) AS SELECT a FROM l EXCEPT ALL SELECT c FROM r
--> 0.1.0:
SELECT k FROM left_over INTERSECT ALL SELECT k FROM left_over WHERE k < 3
--> 0.1.0: 045219e8b28579b8 0c3d9d7b27413012 0f02bf2640b562ff 26bf5a4be5a17dc9 32c259b59781d900 4c6306191efc5e10 4d85b256d2e44f0f 658deb21bf2d3dfb 76498cabee91fee4 90f780585683c466 ae6db5fafd5f82a6 cd19682af4031347
--> 0.2.0: 263d6c17bf59b78b 519c613ab8d0205f 658deb21bf2d3dfb 71d5446a0c86ad80 8c7db7d471089ceb a458f63042efc481 ae6db5fafd5f82a6 b0ce8a26652bf447 beafa89752a9a881 c5846a112e864684 dc40cb5276833d49 facbd9f00153b57b
--> 6becdf2b: 263d6c17bf59b78b 519c613ab8d0205f 658deb21bf2d3dfb 71d5446a0c86ad80 8c7db7d471089ceb a458f63042efc481 ae6db5fafd5f82a6 b0ce8a26652bf447 beafa89752a9a881 c5846a112e864684 dc40cb5276833d49 facbd9f00153b57b
--> a452bad0: 263d6c17bf59b78b 519c613ab8d0205f 658deb21bf2d3dfb 71d5446a0c86ad80 8c7db7d471089ceb a458f63042efc481 ae6db5fafd5f82a6 b0ce8a26652bf447 beafa89752a9a881 c5846a112e864684 dc40cb5276833d49 facbd9f00153b57b
SELECT a FROM l EXCEPT ALL SELECT a FROM l WHERE b = 'x' OR a IS NULL
--> 0.1.0: 575cbe2f264c086e 658deb21bf2d3dfb 7d47eaa15aba03ef a7a13290d7733de0 aa0e2bb868254fb2
--> 0.2.0: 63c2f6ab7892a14a 658deb21bf2d3dfb 8935db8b1e709f5f ba8b222077e41ae3 eee9aaef4ee43ca5
--> 6becdf2b: 63c2f6ab7892a14a 658deb21bf2d3dfb 8935db8b1e709f5f ba8b222077e41ae3 eee9aaef4ee43ca5
--> a452bad0: 63c2f6ab7892a14a 658deb21bf2d3dfb 8935db8b1e709f5f ba8b222077e41ae3 eee9aaef4ee43ca5
SELECT a FROM l EXCEPT ALL SELECT CAST(2.0 AS DECIMAL(3, 1))
--> 0.1.0: 0c3d9d7b27413012 43a0cb546a1a483f 4602391c4bf2f74d 658deb21bf2d3dfb 69ab813b5ebed592 bf3321c3a92f7191
--> 0.2.0: 1a8eca42cd53ab74 30d5e590e5d1f912 43a0cb546a1a483f 4a99cf656d4e67f4 658deb21bf2d3dfb dd2f7d0ee28b60ea
--> 6becdf2b: 1a8eca42cd53ab74 30d5e590e5d1f912 43a0cb546a1a483f 4a99cf656d4e67f4 658deb21bf2d3dfb dd2f7d0ee28b60ea
--> a452bad0: 1a8eca42cd53ab74 30d5e590e5d1f912 43a0cb546a1a483f 4a99cf656d4e67f4 658deb21bf2d3dfb dd2f7d0ee28b60ea
SELECT * FROM (VALUES (1), (2)) AS t (a) EXCEPT SELECT * FROM (VALUES (1.5), (2.0)) AS u (b)
--> 0.1.0: 0681f5c3699f1cc8 2a22705e7f545612 35f4b16ddb0c25ab 478bf8a36886ed84 b10979059c3253dd
--> 0.2.0: 1eaeaaa13f00f7b1 2a22705e7f545612 478bf8a36886ed84 907024ab74f89c1f ac8a9a3f5bef1871
--> 6becdf2b: 1eaeaaa13f00f7b1 2a22705e7f545612 478bf8a36886ed84 907024ab74f89c1f ac8a9a3f5bef1871
--> a452bad0: 1eaeaaa13f00f7b1 2a22705e7f545612 478bf8a36886ed84 907024ab74f89c1f ac8a9a3f5bef1871
SELECT * FROM (VALUES (1.5), (2.5)) AS t (a) INTERSECT ALL SELECT * FROM (VALUES (1.5e0), (3e0)) AS u (b)
--> 0.1.0: 040fdb954250bd57 07474746382f68ec 184ed760097e8cbc 2a22705e7f545612 478bf8a36886ed84 5141305040ab0ea5
--> 0.2.0: 21f05d2113069c41 2a22705e7f545612 45c5be0be91fe587 478bf8a36886ed84 50eb20981c9f8e6a 9e037e3a90c3628c
--> 6becdf2b: 21f05d2113069c41 2a22705e7f545612 45c5be0be91fe587 478bf8a36886ed84 50eb20981c9f8e6a 9e037e3a90c3628c
--> a452bad0: 21f05d2113069c41 2a22705e7f545612 45c5be0be91fe587 478bf8a36886ed84 50eb20981c9f8e6a 9e037e3a90c3628c
SELECT COUNT(*) FROM (SELECT ROW(a, b) AS x, ARRAY[a] AS y FROM l EXCEPT ALL SELECT ROW(CAST(c AS INT), d), ARRAY[CAST(c AS INT)] FROM r)
--> 0.1.0: 035cec7bb7b42e2b 5ce2cb4583bc6133 658deb21bf2d3dfb ae6db5fafd5f82a6 b29fe2033db922a2 bcae3a3686a63a3a ebf8a6f150dbd2b7
--> 0.2.0: 01c09a32fefc87ef 2461014de481bebb 2461c6d0c4774ca4 658deb21bf2d3dfb ae6db5fafd5f82a6 b8e7ba3b507f353e c0413f15d21bc7b0
--> 6becdf2b: 01c09a32fefc87ef 2461014de481bebb 2461c6d0c4774ca4 658deb21bf2d3dfb ae6db5fafd5f82a6 b8e7ba3b507f353e c0413f15d21bc7b0
--> a452bad0: 01c09a32fefc87ef 2461014de481bebb 2461c6d0c4774ca4 658deb21bf2d3dfb ae6db5fafd5f82a6 b8e7ba3b507f353e c0413f15d21bc7b0
CREATE TABLE wholes (a INT) WITH ('connector' = 'values', 'rows' = '
{"a": 1}
{"a": 2}
{"a": 3}')
--> 0.1.0:
CREATE TABLE parts (a DOUBLE) WITH ('connector' = 'values', 'rows' = '
{"a": 1}
{"a": 2.5}')
--> 0.1.0:
SELECT a FROM wholes UNION ALL SELECT a FROM parts EXCEPT SELECT CAST(3 AS BIGINT)
--> 0.1.0: 0731c4ccc8362640 43a0cb546a1a483f 55fb455c7a2c2327 7c777ebd5f6aa73c bc405f398f267f95 ef3d9d9383b3a06d
--> 0.2.0: 43a0cb546a1a483f 940bfa214c8be583 bc405f398f267f95 bcf26d7029dd75c7 ef3d9d9383b3a06d fd560df3283baf12
--> 6becdf2b: 43a0cb546a1a483f 940bfa214c8be583 bc405f398f267f95 bcf26d7029dd75c7 ef3d9d9383b3a06d fd560df3283baf12
--> a452bad0: 43a0cb546a1a483f 940bfa214c8be583 bc405f398f267f95 bcf26d7029dd75c7 ef3d9d9383b3a06d fd560df3283baf12
SELECT a FROM wholes EXCEPT ALL SELECT a FROM parts UNION ALL SELECT 2.25
--> 0.1.0: 43a0cb546a1a483f 6c29a1003df26d10 80bdf133ef3d66a2 bc405f398f267f95 c9cdcfe3c7ec3221 d67bfd5746c95f0b ef3d9d9383b3a06d
--> 0.2.0: 03eeb306a9f5e3b5 43a0cb546a1a483f a4130e0549f46600 a5a399fb67e77c81 bc405f398f267f95 d072fde361a0138d ef3d9d9383b3a06d
--> 6becdf2b: 03eeb306a9f5e3b5 43a0cb546a1a483f a4130e0549f46600 a5a399fb67e77c81 bc405f398f267f95 d072fde361a0138d ef3d9d9383b3a06d
--> a452bad0: 03eeb306a9f5e3b5 43a0cb546a1a483f a4130e0549f46600 a5a399fb67e77c81 bc405f398f267f95 d072fde361a0138d ef3d9d9383b3a06d
SELECT a FROM parts INTERSECT (SELECT 7 UNION ALL SELECT 2.5)
--> 0.1.0: 2a22705e7f545612 478bf8a36886ed84 bc405f398f267f95 d41dcbbe209aa5b0 ee56dea2647aa9b4 f01b285d0ed8da50
--> 0.2.0: 2a22705e7f545612 478bf8a36886ed84 8074752bac3df4ad bc405f398f267f95 e92ce5561c75de53 f2fcd78bf2afb3a6
--> 6becdf2b: 2a22705e7f545612 478bf8a36886ed84 8074752bac3df4ad bc405f398f267f95 e92ce5561c75de53 f2fcd78bf2afb3a6
--> a452bad0: 2a22705e7f545612 478bf8a36886ed84 8074752bac3df4ad bc405f398f267f95 e92ce5561c75de53 f2fcd78bf2afb3a6
SELECT a + 0.5 FROM (SELECT 1 AS a UNION ALL SELECT 2.75 UNION ALL SELECT 2.5) AS t
--> 0.1.0: 2a22705e7f545612 478bf8a36886ed84 7b08ffc6b776143a c222dc5507b5e098
--> 0.2.0: 2a22705e7f545612 478bf8a36886ed84 7b08ffc6b776143a c222dc5507b5e098
--> 6becdf2b: 2a22705e7f545612 478bf8a36886ed84 7b08ffc6b776143a c222dc5507b5e098
--> a452bad0: 2a22705e7f545612 478bf8a36886ed84 7b08ffc6b776143a c222dc5507b5e098
SELECT a FROM (SELECT 1 AS a UNION ALL SELECT 2.75 UNION ALL SELECT 2.5) AS t WHERE a NOT IN (SELECT a FROM wholes UNION ALL SELECT 2.5)
--> 0.1.0: 2a22705e7f545612 3834fee122deef2f 478bf8a36886ed84 7b08ffc6b776143a afb0ba3b6b351334 d7200194148ec847 ef3d9d9383b3a06d
--> 0.2.0: 0ae32c2f0cffc549 2a22705e7f545612 4371430d401646bd 478bf8a36886ed84 7b08ffc6b776143a d7200194148ec847 ef3d9d9383b3a06d
--> 6becdf2b: 0ae32c2f0cffc549 2a22705e7f545612 4371430d401646bd 478bf8a36886ed84 7b08ffc6b776143a d7200194148ec847 ef3d9d9383b3a06d
--> a452bad0: 0ae32c2f0cffc549 2a22705e7f545612 4371430d401646bd 478bf8a36886ed84 7b08ffc6b776143a d7200194148ec847 ef3d9d9383b3a06d
CREATE VIEW sides AS SELECT DATE '1500-01-01' AS d, TIMESTAMP '1500-01-01 00:00:00' AS t, TIMESTAMP '2020-01-01 10:00:00.123456' AS u, ROW(1, 'a') AS r, CAST(ROW(1, 'a') AS ROW<x BIGINT, y STRING>) AS q, 0.0 AS n, 1e-20 AS e
--> 0.1.0:
SELECT d = t, d < u, COALESCE(d, t), CASE WHEN d < t THEN u ELSE d END, d IN (u, t), t BETWEEN d AND d, GREATEST(d, t), t - d = INTERVAL '0' DAY, r = q FROM sides
--> 0.1.0: 43a0cb546a1a483f 985294cb8cd683ba
--> 0.2.0: 43a0cb546a1a483f 985294cb8cd683ba
--> 6becdf2b: 43a0cb546a1a483f 985294cb8cd683ba
--> a452bad0: 43a0cb546a1a483f 985294cb8cd683ba
SELECT d FROM sides UNION ALL SELECT t FROM sides
--> 0.1.0: 2a22705e7f545612 478bf8a36886ed84 79f6c42f09201a3e
--> 0.2.0: 2a22705e7f545612 478bf8a36886ed84 79f6c42f09201a3e
--> 6becdf2b: 2a22705e7f545612 478bf8a36886ed84 79f6c42f09201a3e
--> a452bad0: 2a22705e7f545612 478bf8a36886ed84 79f6c42f09201a3e
SELECT t FROM sides INTERSECT SELECT d FROM sides
--> 0.1.0: 2a22705e7f545612 389eaf06c4ce1c4b 478bf8a36886ed84 7310c389459ef67f 998076d59d46fa46
--> 0.2.0: 12ddc734ddd3f787 2a22705e7f545612 478bf8a36886ed84 bb4c55ce7b759ca8 fc8573250e71d5b6
--> 6becdf2b: 12ddc734ddd3f787 2a22705e7f545612 478bf8a36886ed84 bb4c55ce7b759ca8 fc8573250e71d5b6
--> a452bad0: 12ddc734ddd3f787 2a22705e7f545612 478bf8a36886ed84 bb4c55ce7b759ca8 fc8573250e71d5b6
SELECT d FROM sides WHERE d IN (SELECT t FROM sides) AND d = ANY (SELECT t FROM sides)
--> 0.1.0: 2a22705e7f545612 478bf8a36886ed84 507fb421a6a2fc3f edbaf2dc0bb76b79
--> 0.2.0: 2a22705e7f545612 478bf8a36886ed84 59d4bc803a9b6295 a96cbef31777869b
--> 6becdf2b: 2a22705e7f545612 478bf8a36886ed84 59d4bc803a9b6295 a96cbef31777869b
--> a452bad0: 2a22705e7f545612 478bf8a36886ed84 59d4bc803a9b6295 a96cbef31777869b
SELECT k FROM (SELECT d AS k FROM sides) AS a JOIN (SELECT t AS k FROM sides) AS b USING (k)
--> 0.1.0: 2a22705e7f545612 40fead38aa16856a 478bf8a36886ed84 ced810e8f6f9ea09
--> 0.2.0: 2a22705e7f545612 478bf8a36886ed84 b915db2541613f76 e6b12620dd81da04
--> 6becdf2b: 2a22705e7f545612 478bf8a36886ed84 b915db2541613f76 e6b12620dd81da04
--> a452bad0: 2a22705e7f545612 478bf8a36886ed84 b915db2541613f76 e6b12620dd81da04
SELECT d FROM (VALUES (DATE '1500-01-01'), (NULL), (TIMESTAMP '2020-01-01 10:00:00')) AS v(d) ORDER BY d DESC
--> 0.1.0: 43a0cb546a1a483f 985294cb8cd683ba
--> 0.2.0: 43a0cb546a1a483f 985294cb8cd683ba
--> 6becdf2b: 43a0cb546a1a483f 985294cb8cd683ba
--> a452bad0: 43a0cb546a1a483f 985294cb8cd683ba
SELECT s.r.c0, s.r.c1 FROM (SELECT r FROM sides UNION ALL SELECT q FROM sides) AS s
--> 0.1.0: 2a22705e7f545612 478bf8a36886ed84 79f6c42f09201a3e
--> 0.2.0: 2a22705e7f545612 478bf8a36886ed84 79f6c42f09201a3e
--> 6becdf2b: 2a22705e7f545612 478bf8a36886ed84 79f6c42f09201a3e
--> a452bad0: 2a22705e7f545612 478bf8a36886ed84 79f6c42f09201a3e
SELECT sides.r.c1 FROM sides WHERE r IN (SELECT q FROM sides)
--> 0.1.0: 187c1d98aa8fd6cc 2a22705e7f545612 478bf8a36886ed84 4978a29c180cef7d
--> 0.2.0: 2a22705e7f545612 478bf8a36886ed84 7e9e8a9f2a46a817 90ca4a84fe86aec8
--> 6becdf2b: 2a22705e7f545612 478bf8a36886ed84 7e9e8a9f2a46a817 90ca4a84fe86aec8
--> a452bad0: 2a22705e7f545612 478bf8a36886ed84 7e9e8a9f2a46a817 90ca4a84fe86aec8
SELECT s.c.c1 FROM (SELECT CASE WHEN d = u THEN r ELSE q END AS c FROM sides) AS s
--> 0.1.0: 43a0cb546a1a483f 985294cb8cd683ba
--> 0.2.0: 43a0cb546a1a483f 985294cb8cd683ba
--> 6becdf2b: 43a0cb546a1a483f 985294cb8cd683ba
--> a452bad0: 43a0cb546a1a483f 985294cb8cd683ba
SELECT COUNT(*) FROM sides WHERE n IN (SELECT e FROM sides) OR n = ANY (SELECT e FROM sides) OR n = e
--> 0.1.0: 195f01415bc87911 2a22705e7f545612 478bf8a36886ed84 99cd7b3c74285c07 ef3c692ca8781e43
--> 0.2.0: 2a22705e7f545612 478bf8a36886ed84 8f5a2c80448deb28 c7ce4b8029e1b8ef fadf4b6f7dbaf15b
--> 6becdf2b: 2a22705e7f545612 478bf8a36886ed84 8f5a2c80448deb28 c7ce4b8029e1b8ef fadf4b6f7dbaf15b
--> a452bad0: 2a22705e7f545612 478bf8a36886ed84 8f5a2c80448deb28 c7ce4b8029e1b8ef fadf4b6f7dbaf15b
SELECT COUNT(*) FROM (SELECT n AS k FROM sides) AS a JOIN (SELECT e AS k FROM sides) AS b USING (k)
--> 0.1.0: 2a22705e7f545612 3491cdd76e57dc96 478bf8a36886ed84 8c7c043b78c2d4f8 c8e18b909f9f8902
--> 0.2.0: 2a22705e7f545612 478bf8a36886ed84 4b70ad3f68c62cf7 a26138ff054e529a a318077b9835e6d7
--> 6becdf2b: 2a22705e7f545612 478bf8a36886ed84 4b70ad3f68c62cf7 a26138ff054e529a a318077b9835e6d7
--> a452bad0: 2a22705e7f545612 478bf8a36886ed84 4b70ad3f68c62cf7 a26138ff054e529a a318077b9835e6d7
CREATE TABLE scales (k INT, whole DECIMAL(38, 0), fine DECIMAL(38, 38), n BIGINT) WITH ('connector' = 'filesystem', 'path' = 'sdfs:///scales', 'format' = 'json')
--> 0.1.0:
INSERT INTO scales VALUES (1, CAST('99999999999999999999999999999999999999' AS DECIMAL(38, 0)), CAST('0.99999999999999999999999999999999999999' AS DECIMAL(38, 38)), 1), (2, 0, CAST('0.00000000000000000000000000000000000001' AS DECIMAL(38, 38)), 0), (3, 0, 0, 0), (4, NULL, 0, NULL)
--> 0.1.0: 43a0cb546a1a483f b02bea0ee64c3d27
--> 0.2.0: 43a0cb546a1a483f b02bea0ee64c3d27
--> 6becdf2b: 43a0cb546a1a483f b02bea0ee64c3d27
--> a452bad0: 43a0cb546a1a483f b02bea0ee64c3d27
SELECT k, whole > fine, whole = fine, n <= fine, fine BETWEEN n AND whole, fine IN (n, whole, 7) FROM scales
--> 0.1.0: 00187735dd839191 c25908cbece1c960
--> 0.2.0: 00187735dd839191 c25908cbece1c960
--> 6becdf2b: 00187735dd839191 c25908cbece1c960
--> a452bad0: 00187735dd839191 c25908cbece1c960
SELECT k FROM scales WHERE whole IS NOT DISTINCT FROM fine OR whole > 0.5
--> 0.1.0: 00187735dd839191 c25908cbece1c960
--> 0.2.0: 00187735dd839191 c25908cbece1c960
--> 6becdf2b: 00187735dd839191 c25908cbece1c960
--> a452bad0: 00187735dd839191 c25908cbece1c960
SELECT COUNT(*) FROM scales AS a JOIN scales AS b ON a.whole = b.fine
--> 0.1.0: 00187735dd839191 35cf8cc0a240e1dc 52c024d452ff8f51 5c5843f5413f0c42
--> 0.2.0: 00187735dd839191 35caaea44dbba665 3d99c413e2dbcce5 53abe845c1280eba
--> 6becdf2b: 00187735dd839191 35caaea44dbba665 3d99c413e2dbcce5 53abe845c1280eba
--> a452bad0: 00187735dd839191 35caaea44dbba665 3d99c413e2dbcce5 53abe845c1280eba
SELECT k FROM scales WHERE whole IN (SELECT fine FROM scales)
--> 0.1.0: 00187735dd839191 6fbafc3c56329ea5 de17d06b3327787d
--> 0.2.0: 00187735dd839191 ba41178d72dbea5c dec0c21005412fbe
--> 6becdf2b: 00187735dd839191 ba41178d72dbea5c dec0c21005412fbe
--> a452bad0: 00187735dd839191 ba41178d72dbea5c dec0c21005412fbe
SELECT k, CASE whole WHEN fine THEN 'same' ELSE 'other' END FROM scales
--> 0.1.0: 00187735dd839191 c25908cbece1c960
--> 0.2.0: 00187735dd839191 c25908cbece1c960
--> 6becdf2b: 00187735dd839191 c25908cbece1c960
--> a452bad0: 00187735dd839191 c25908cbece1c960
CREATE TABLE narrow (k INT, w INT) WITH ('connector' = 'values', 'rows' = '{"k":0,"w":2}
{"k":1,"w":3}')
--> 0.1.0:
SELECT * FROM (SELECT k, CAST(k AS BIGINT) AS w FROM narrow WHERE FALSE UNION ALL SELECT k, w FROM narrow) AS q WHERE w = 2
--> 0.1.0: 0118853ae87c2975 824b60612fda2d5a
--> 0.2.0: 0118853ae87c2975 824b60612fda2d5a
--> 6becdf2b: 0118853ae87c2975 824b60612fda2d5a
--> a452bad0: 0118853ae87c2975 824b60612fda2d5a
SELECT * FROM (SELECT k, w FROM narrow UNION ALL SELECT k, 0.5 FROM narrow WHERE 1 = 2) AS q WHERE w > 2.5
--> 0.1.0: 0118853ae87c2975 824b60612fda2d5a
--> 0.2.0: 0118853ae87c2975 824b60612fda2d5a
--> 6becdf2b: 0118853ae87c2975 824b60612fda2d5a
--> a452bad0: 0118853ae87c2975 824b60612fda2d5a
CREATE TABLE long (x BIGINT) WITH ('connector' = 'values', 'rows' = '{"x":1}
{"x":9}')
--> 0.1.0:
SELECT x FROM long WHERE x = ANY (SELECT k FROM narrow WHERE k = long.x)
--> 0.1.0: 0118853ae87c2975 2292c950ba445c50 61573096dad76695 618dafb1bfdea387
--> 0.2.0: 0118853ae87c2975 2292c950ba445c50 7df6da3b4ad92b42 ec72e0bb1fb7691a
--> 6becdf2b: 0118853ae87c2975 2292c950ba445c50 7df6da3b4ad92b42 ec72e0bb1fb7691a
--> a452bad0: 0118853ae87c2975 2292c950ba445c50 7df6da3b4ad92b42 ec72e0bb1fb7691a
SELECT x FROM long WHERE x <> ALL (SELECT k FROM narrow)
--> 0.1.0: 0118853ae87c2975 2292c950ba445c50 61cba58913a5f2eb 81598da8d308ed0d
--> 0.2.0: 0118853ae87c2975 21b01cfdff3109c6 2292c950ba445c50 b36ac314e97f4f4f
--> 6becdf2b: 0118853ae87c2975 21b01cfdff3109c6 2292c950ba445c50 b36ac314e97f4f4f
--> a452bad0: 0118853ae87c2975 21b01cfdff3109c6 2292c950ba445c50 b36ac314e97f4f4f
--> script tests/sql/subqueries.slt
CREATE VIEW l AS SELECT * FROM (VALUES (1), (2), (CAST(NULL AS INT))) AS t(x)
--> 0.1.0:
CREATE VIEW r AS SELECT * FROM (VALUES (1), (3), (CAST(NULL AS INT))) AS t(x)
--> 0.1.0:
SELECT x FROM l WHERE x NOT IN (SELECT x FROM r) OR x = 7
--> 0.1.0: 2a22705e7f545612 478bf8a36886ed84 8c113d5343db08b4 fd0935e4bdce4f0d
--> 0.2.0: 2a22705e7f545612 478bf8a36886ed84 a75d39246775ef93 f78fca9fc067ef98
--> 6becdf2b: 2a22705e7f545612 478bf8a36886ed84 a75d39246775ef93 f78fca9fc067ef98
--> a452bad0: 2a22705e7f545612 478bf8a36886ed84 a75d39246775ef93 f78fca9fc067ef98
SELECT x FROM l WHERE x = 2 OR x IN (SELECT x FROM r UNION SELECT 7)
--> 0.1.0: 2a22705e7f545612 478bf8a36886ed84 5c4d962461f5b043 7b08ffc6b776143a c1507544d60adbc7 f81efc5744026a99
--> 0.2.0: 2a22705e7f545612 478bf8a36886ed84 723ffdcfd09d40d7 7958677fa4daabc8 7b08ffc6b776143a d70eddc975ac4214
--> 6becdf2b: 2a22705e7f545612 478bf8a36886ed84 723ffdcfd09d40d7 7958677fa4daabc8 7b08ffc6b776143a d70eddc975ac4214
--> a452bad0: 2a22705e7f545612 478bf8a36886ed84 723ffdcfd09d40d7 7958677fa4daabc8 7b08ffc6b776143a d70eddc975ac4214
SELECT x FROM l WHERE x IS NULL OR x NOT IN (SELECT y FROM (SELECT 3 AS y UNION ALL SELECT 1))
--> 0.1.0: 2a22705e7f545612 478bf8a36886ed84 7b08ffc6b776143a 7e2f1c49bc5c333f fbf98e0827dfef12
--> 0.2.0: 2a22705e7f545612 478bf8a36886ed84 6359393ab4fd3718 7b08ffc6b776143a dd5a4d2ed2f902b6
--> 6becdf2b: 2a22705e7f545612 478bf8a36886ed84 6359393ab4fd3718 7b08ffc6b776143a dd5a4d2ed2f902b6
--> a452bad0: 2a22705e7f545612 478bf8a36886ed84 6359393ab4fd3718 7b08ffc6b776143a dd5a4d2ed2f902b6
SELECT x FROM l WHERE x NOT IN (SELECT x FROM r) OR x IS NULL
--> 0.1.0: 2a22705e7f545612 478bf8a36886ed84 8c113d5343db08b4 fd0935e4bdce4f0d
--> 0.2.0: 2a22705e7f545612 478bf8a36886ed84 a75d39246775ef93 f78fca9fc067ef98
--> 6becdf2b: 2a22705e7f545612 478bf8a36886ed84 a75d39246775ef93 f78fca9fc067ef98
--> a452bad0: 2a22705e7f545612 478bf8a36886ed84 a75d39246775ef93 f78fca9fc067ef98
SELECT x FROM l WHERE x NOT IN (SELECT x FROM r)
--> 0.1.0: 2a22705e7f545612 2f74d99ba97b478c 478bf8a36886ed84 bc9a2faaa0839a1a
--> 0.2.0: 0597859b368c56a1 2a22705e7f545612 478bf8a36886ed84 8449d99c1892eb47
--> 6becdf2b: 0597859b368c56a1 2a22705e7f545612 478bf8a36886ed84 8449d99c1892eb47
--> a452bad0: 0597859b368c56a1 2a22705e7f545612 478bf8a36886ed84 8449d99c1892eb47
SELECT x FROM l WHERE (x IN (SELECT x FROM r)) IS NULL
--> 0.1.0: 23043a3f34234dbe 2a22705e7f545612 4183d41fea7a3df3 478bf8a36886ed84 7b08ffc6b776143a c35dc486aeb49aaf d57ac8d39168b0b7 d7200194148ec847
--> 0.2.0: 09250b64abb16be2 2a22705e7f545612 478bf8a36886ed84 7b08ffc6b776143a a602830b0b68f830 b73e01f16f8f74ba d4b85227354ad25e d7200194148ec847
--> 6becdf2b: 09250b64abb16be2 2a22705e7f545612 478bf8a36886ed84 7b08ffc6b776143a a602830b0b68f830 b73e01f16f8f74ba d4b85227354ad25e d7200194148ec847
--> a452bad0: 09250b64abb16be2 2a22705e7f545612 478bf8a36886ed84 7b08ffc6b776143a a602830b0b68f830 b73e01f16f8f74ba d4b85227354ad25e d7200194148ec847
SELECT x FROM l WHERE (x IN (SELECT x FROM r)) IS FALSE
--> 0.1.0: 23043a3f34234dbe 2a22705e7f545612 4183d41fea7a3df3 478bf8a36886ed84 7b08ffc6b776143a c35dc486aeb49aaf d57ac8d39168b0b7 d7200194148ec847
--> 0.2.0: 09250b64abb16be2 2a22705e7f545612 478bf8a36886ed84 7b08ffc6b776143a a602830b0b68f830 b73e01f16f8f74ba d4b85227354ad25e d7200194148ec847
--> 6becdf2b: 09250b64abb16be2 2a22705e7f545612 478bf8a36886ed84 7b08ffc6b776143a a602830b0b68f830 b73e01f16f8f74ba d4b85227354ad25e d7200194148ec847
--> a452bad0: 09250b64abb16be2 2a22705e7f545612 478bf8a36886ed84 7b08ffc6b776143a a602830b0b68f830 b73e01f16f8f74ba d4b85227354ad25e d7200194148ec847
SELECT x FROM l WHERE COALESCE(x IN (SELECT x FROM r), TRUE)
--> 0.1.0: 1a182b4d095e2d6e 23043a3f34234dbe 2a22705e7f545612 32d5c2a75ebbdb36 4183d41fea7a3df3 478bf8a36886ed84 4ee0403effbc56ac 566f0b420d4ab269 5bb3f77abc62f1d8 650a27f688cfbeee 7b08ffc6b776143a 91cb91ec65cad46a 9aea966c21e7d663 a88a20a2ff6edd60 bdcab2f4133c600e c059afaccbe5b7e5 c2e20fd06170fc0e d57ac8d39168b0b7 d7200194148ec847 f2bb46d331347caf
--> 0.2.0: 0081953c5c026b0f 1a182b4d095e2d6e 2a22705e7f545612 32d5c2a75ebbdb36 453d7fee3974e894 478bf8a36886ed84 47b4a96bdbff9cf0 4e07bec9c94c9eef 5bb3f77abc62f1d8 650a27f688cfbeee 793e38477b3123dc 7b08ffc6b776143a 94d1c7c4ae9a43a7 a602830b0b68f830 b73e01f16f8f74ba c2e20fd06170fc0e d4b85227354ad25e d7200194148ec847 ea42e0706192b471 f2bb46d331347caf
--> 6becdf2b: 0081953c5c026b0f 1a182b4d095e2d6e 2a22705e7f545612 32d5c2a75ebbdb36 453d7fee3974e894 478bf8a36886ed84 47b4a96bdbff9cf0 4e07bec9c94c9eef 5bb3f77abc62f1d8 650a27f688cfbeee 793e38477b3123dc 7b08ffc6b776143a 94d1c7c4ae9a43a7 a602830b0b68f830 b73e01f16f8f74ba c2e20fd06170fc0e d4b85227354ad25e d7200194148ec847 ea42e0706192b471 f2bb46d331347caf
--> a452bad0: 0081953c5c026b0f 1a182b4d095e2d6e 2a22705e7f545612 32d5c2a75ebbdb36 453d7fee3974e894 478bf8a36886ed84 47b4a96bdbff9cf0 4e07bec9c94c9eef 5bb3f77abc62f1d8 650a27f688cfbeee 793e38477b3123dc 7b08ffc6b776143a 94d1c7c4ae9a43a7 a602830b0b68f830 b73e01f16f8f74ba c2e20fd06170fc0e d4b85227354ad25e d7200194148ec847 ea42e0706192b471 f2bb46d331347caf
SELECT x FROM l WHERE NOT (x IN (SELECT x FROM r) AND x > 0)
--> 0.1.0: 23043a3f34234dbe 2a22705e7f545612 4183d41fea7a3df3 478bf8a36886ed84 7b08ffc6b776143a c35dc486aeb49aaf d57ac8d39168b0b7 d7200194148ec847
--> 0.2.0: 09250b64abb16be2 2a22705e7f545612 478bf8a36886ed84 7b08ffc6b776143a a602830b0b68f830 b73e01f16f8f74ba d4b85227354ad25e d7200194148ec847
--> 6becdf2b: 09250b64abb16be2 2a22705e7f545612 478bf8a36886ed84 7b08ffc6b776143a a602830b0b68f830 b73e01f16f8f74ba d4b85227354ad25e d7200194148ec847
--> a452bad0: 09250b64abb16be2 2a22705e7f545612 478bf8a36886ed84 7b08ffc6b776143a a602830b0b68f830 b73e01f16f8f74ba d4b85227354ad25e d7200194148ec847
SELECT x FROM l WHERE CASE WHEN x = 7 THEN TRUE ELSE x NOT IN (SELECT x FROM r) END
--> 0.1.0: 23043a3f34234dbe 2a22705e7f545612 4183d41fea7a3df3 478bf8a36886ed84 7b08ffc6b776143a c35dc486aeb49aaf d57ac8d39168b0b7 d7200194148ec847
--> 0.2.0: 09250b64abb16be2 2a22705e7f545612 478bf8a36886ed84 7b08ffc6b776143a a602830b0b68f830 b73e01f16f8f74ba d4b85227354ad25e d7200194148ec847
--> 6becdf2b: 09250b64abb16be2 2a22705e7f545612 478bf8a36886ed84 7b08ffc6b776143a a602830b0b68f830 b73e01f16f8f74ba d4b85227354ad25e d7200194148ec847
--> a452bad0: 09250b64abb16be2 2a22705e7f545612 478bf8a36886ed84 7b08ffc6b776143a a602830b0b68f830 b73e01f16f8f74ba d4b85227354ad25e d7200194148ec847
SELECT x FROM l WHERE (x NOT IN (SELECT x FROM r WHERE x IS NOT NULL)) IS NULL
--> 0.1.0: 23043a3f34234dbe 2a22705e7f545612 4183d41fea7a3df3 478bf8a36886ed84 7b08ffc6b776143a c35dc486aeb49aaf d57ac8d39168b0b7 d7200194148ec847
--> 0.2.0: 09250b64abb16be2 2a22705e7f545612 478bf8a36886ed84 7b08ffc6b776143a a602830b0b68f830 b73e01f16f8f74ba d4b85227354ad25e d7200194148ec847
--> 6becdf2b: 09250b64abb16be2 2a22705e7f545612 478bf8a36886ed84 7b08ffc6b776143a a602830b0b68f830 b73e01f16f8f74ba d4b85227354ad25e d7200194148ec847
--> a452bad0: 09250b64abb16be2 2a22705e7f545612 478bf8a36886ed84 7b08ffc6b776143a a602830b0b68f830 b73e01f16f8f74ba d4b85227354ad25e d7200194148ec847
CREATE VIEW a AS SELECT * FROM (VALUES (1, 10), (2, 20), (3, 0)) AS t(k, v)
--> 0.1.0:
CREATE VIEW b AS SELECT * FROM (VALUES (1, 30), (4, 40)) AS t(k, v)
--> 0.1.0:
SELECT k FROM a WHERE EXISTS (SELECT COUNT(*) FROM b WHERE b.k = a.k)
--> 0.1.0: 43a0cb546a1a483f 985294cb8cd683ba
--> 0.2.0: 43a0cb546a1a483f 985294cb8cd683ba
--> 6becdf2b: 43a0cb546a1a483f 985294cb8cd683ba
--> a452bad0: 43a0cb546a1a483f 985294cb8cd683ba
SELECT k FROM a WHERE NOT EXISTS (SELECT MAX(v) FROM b WHERE b.k = a.k)
--> 0.1.0: 43a0cb546a1a483f 985294cb8cd683ba
--> 0.2.0: 43a0cb546a1a483f 985294cb8cd683ba
--> 6becdf2b: 43a0cb546a1a483f 985294cb8cd683ba
--> a452bad0: 43a0cb546a1a483f 985294cb8cd683ba
SELECT k FROM a WHERE v IN (SELECT COUNT(*) FROM b WHERE b.k = a.k)
--> 0.1.0: 2a22705e7f545612 2cbc34161d9667c7 2e6a5d0d0e988428 478bf8a36886ed84 4d005f68bde31d15
--> 0.2.0: 2a22705e7f545612 478bf8a36886ed84 5c272c559095b72d 613de6570cde3baa 85dd27126bc9c1ff
--> 6becdf2b: 2a22705e7f545612 478bf8a36886ed84 5c272c559095b72d 613de6570cde3baa 85dd27126bc9c1ff
--> a452bad0: 2a22705e7f545612 478bf8a36886ed84 5c272c559095b72d 613de6570cde3baa 85dd27126bc9c1ff
SELECT k FROM a WHERE v NOT IN (SELECT COUNT(*) FROM b WHERE b.k = a.k)
--> 0.1.0: 2a22705e7f545612 2cbc34161d9667c7 2e6a5d0d0e988428 478bf8a36886ed84 4d005f68bde31d15
--> 0.2.0: 2a22705e7f545612 478bf8a36886ed84 5c272c559095b72d 613de6570cde3baa 85dd27126bc9c1ff
--> 6becdf2b: 2a22705e7f545612 478bf8a36886ed84 5c272c559095b72d 613de6570cde3baa 85dd27126bc9c1ff
--> a452bad0: 2a22705e7f545612 478bf8a36886ed84 5c272c559095b72d 613de6570cde3baa 85dd27126bc9c1ff
SELECT k FROM a WHERE v NOT IN (SELECT SUM(v) FROM b WHERE b.k = a.k)
--> 0.1.0: 2a22705e7f545612 478bf8a36886ed84 91b0dffa80283163 d2cdd0437c52c5d8 e16b97781a8f9ae1
--> 0.2.0: 2a22705e7f545612 478bf8a36886ed84 67c825787b617ed1 a1912976b82326ed bbf9c23f6234f856
--> 6becdf2b: 2a22705e7f545612 478bf8a36886ed84 67c825787b617ed1 a1912976b82326ed bbf9c23f6234f856
--> a452bad0: 2a22705e7f545612 478bf8a36886ed84 67c825787b617ed1 a1912976b82326ed bbf9c23f6234f856
SELECT k FROM a WHERE v < ALL (SELECT COUNT(*) FROM b WHERE b.k = a.k)
--> 0.1.0: 2a22705e7f545612 2cbc34161d9667c7 2e6a5d0d0e988428 478bf8a36886ed84 4d005f68bde31d15
--> 0.2.0: 2a22705e7f545612 478bf8a36886ed84 5c272c559095b72d 613de6570cde3baa 85dd27126bc9c1ff
--> 6becdf2b: 2a22705e7f545612 478bf8a36886ed84 5c272c559095b72d 613de6570cde3baa 85dd27126bc9c1ff
--> a452bad0: 2a22705e7f545612 478bf8a36886ed84 5c272c559095b72d 613de6570cde3baa 85dd27126bc9c1ff
SELECT k FROM a WHERE EXISTS (SELECT b.k, COUNT(*) FROM b WHERE b.k = a.k GROUP BY b.k)
--> 0.1.0: 2a22705e7f545612 478bf8a36886ed84 5b8011f39d7c8f82 8e36d8047e16fac3 efddea43b92371ca
--> 0.2.0: 223c4cdf7e89530d 2a22705e7f545612 478bf8a36886ed84 844ec1b79c7df130 9a21994af2e44d01
--> 6becdf2b: 223c4cdf7e89530d 2a22705e7f545612 478bf8a36886ed84 844ec1b79c7df130 9a21994af2e44d01
--> a452bad0: 223c4cdf7e89530d 2a22705e7f545612 478bf8a36886ed84 844ec1b79c7df130 9a21994af2e44d01
SELECT k FROM a WHERE EXISTS (SELECT 1 FROM b WHERE b.k = a.k LIMIT 1)
--> 0.1.0: 2a22705e7f545612 478bf8a36886ed84 9c33d31c20c650b8 c7f2a3cda653ad71
--> 0.2.0: 2a22705e7f545612 3e969c63749db1b9 478bf8a36886ed84 56cc8c2beb2c7e61
--> 6becdf2b: 2a22705e7f545612 3e969c63749db1b9 478bf8a36886ed84 56cc8c2beb2c7e61
--> a452bad0: 2a22705e7f545612 3e969c63749db1b9 478bf8a36886ed84 56cc8c2beb2c7e61
SELECT k FROM a WHERE EXISTS (SELECT 1 FROM (SELECT k, ROW_NUMBER() OVER (ORDER BY v) AS n FROM b) AS c WHERE c.k = a.k AND n = 1)
--> 0.1.0: 2a22705e7f545612 478bf8a36886ed84 72aa1ec7bd812ca8 ac7ed8eac19b8e06 ff3f22ce359aea6c
--> 0.2.0: 2a22705e7f545612 30bd20a6b8333d9f 45019a01d459cbb5 478bf8a36886ed84 a8269ac0cdd87f3b
--> 6becdf2b: 2a22705e7f545612 30bd20a6b8333d9f 45019a01d459cbb5 478bf8a36886ed84 a8269ac0cdd87f3b
--> a452bad0: 2a22705e7f545612 30bd20a6b8333d9f 45019a01d459cbb5 478bf8a36886ed84 a8269ac0cdd87f3b
SELECT x.i FROM (VALUES (1, CAST(2 AS BIGINT)), (5, NULL)) AS x (i, v) WHERE NOT (x.v NOT IN (SELECT y.i FROM (VALUES (1, 2)) AS y (i, v) WHERE y.i < x.v))
--> 0.1.0: 04a52f643a5c665c 2a22705e7f545612 478bf8a36886ed84 a2eb2e5cd14ec754
--> 0.2.0: 2a22705e7f545612 478bf8a36886ed84 d762a1fedf22d4ca ebd685e70957a5be
--> 6becdf2b: 2a22705e7f545612 478bf8a36886ed84 d762a1fedf22d4ca ebd685e70957a5be
--> a452bad0: 2a22705e7f545612 478bf8a36886ed84 d762a1fedf22d4ca ebd685e70957a5be
SELECT x.i FROM (VALUES (1, CAST(2 AS BIGINT)), (5, NULL)) AS x (i, v) WHERE (x.v IN (SELECT y.i FROM (VALUES (1, 2)) AS y (i, v) WHERE y.i < x.v)) IS NOT TRUE
--> 0.1.0: 2814084cddf01589 2a22705e7f545612 3f25476a52f2667c 45a2bc040fd7cbd1 478bf8a36886ed84 4e1dfd772d586e69 7b08ffc6b776143a d7200194148ec847
--> 0.2.0: 1a76214b583f7ca7 2a22705e7f545612 478bf8a36886ed84 57e81dc217269662 7b08ffc6b776143a 9249151b12f3ea43 bb5a78e5fe793bd9 d7200194148ec847
--> 6becdf2b: 1a76214b583f7ca7 2a22705e7f545612 478bf8a36886ed84 57e81dc217269662 7b08ffc6b776143a 9249151b12f3ea43 bb5a78e5fe793bd9 d7200194148ec847
--> a452bad0: 1a76214b583f7ca7 2a22705e7f545612 478bf8a36886ed84 57e81dc217269662 7b08ffc6b776143a 9249151b12f3ea43 bb5a78e5fe793bd9 d7200194148ec847
SELECT x.i FROM (VALUES (1, CAST(2 AS BIGINT)), (5, NULL)) AS x (i, v) WHERE (x.v IN (SELECT y.i FROM (VALUES (1, 2)) AS y (i, v))) IS NULL
--> 0.1.0: 0e5d7562222bb8c3 2a22705e7f545612 478bf8a36886ed84 6694c8055af3cbb1 7b08ffc6b776143a 8c579781b3be5829 9dbe27e5347836fb d7200194148ec847
--> 0.2.0: 0dda7aae5fa4c5b7 2a22705e7f545612 478bf8a36886ed84 7b08ffc6b776143a c922395e2bd0ca78 d7200194148ec847 dacb93dd2e4fcd46 feda245dac1ab8e2
--> 6becdf2b: 0dda7aae5fa4c5b7 2a22705e7f545612 478bf8a36886ed84 7b08ffc6b776143a c922395e2bd0ca78 d7200194148ec847 dacb93dd2e4fcd46 feda245dac1ab8e2
--> a452bad0: 0dda7aae5fa4c5b7 2a22705e7f545612 478bf8a36886ed84 7b08ffc6b776143a c922395e2bd0ca78 d7200194148ec847 dacb93dd2e4fcd46 feda245dac1ab8e2
SELECT i FROM (VALUES (1, CAST(0 AS DECIMAL(10, 2)))) AS x (i, c) WHERE c IN (SELECT d FROM (VALUES (1, 1e-17)) AS z (b, d) WHERE b = i)
--> 0.1.0: 05ba23e359dc7a7e 2a22705e7f545612 3353c3125e9c4e0c 478bf8a36886ed84
--> 0.2.0: 2a22705e7f545612 2ed34b5de73c3bd4 478bf8a36886ed84 a9073cd93e28951a
--> 6becdf2b: 2a22705e7f545612 2ed34b5de73c3bd4 478bf8a36886ed84 a9073cd93e28951a
--> a452bad0: 2a22705e7f545612 2ed34b5de73c3bd4 478bf8a36886ed84 a9073cd93e28951a
SELECT i FROM (VALUES (1, CAST(0 AS DECIMAL(10, 2)))) AS x (i, c) WHERE c NOT IN (SELECT d FROM (VALUES (1, 1e16)) AS z (b, d) WHERE b = i)
--> 0.1.0: 2a22705e7f545612 478bf8a36886ed84 f084f18364efab96 f13af000a57c74bb
--> 0.2.0: 1f2880cab86c0499 2a22705e7f545612 478bf8a36886ed84 b43d294211944118
--> 6becdf2b: 1f2880cab86c0499 2a22705e7f545612 478bf8a36886ed84 b43d294211944118
--> a452bad0: 1f2880cab86c0499 2a22705e7f545612 478bf8a36886ed84 b43d294211944118
SELECT k, v, w FROM (VALUES (1, 2), (2, 3)) AS p (k, v) JOIN (VALUES (1, 4), (2, 5)) AS q (k, w) USING (k) WHERE k + 0 < 2 ORDER BY k
--> 0.1.0: 2a22705e7f545612 2fdb9f2e84612eb9 33c3891acacb28c3 478bf8a36886ed84
--> 0.2.0: 1b8534e3a21faf26 2a22705e7f545612 478bf8a36886ed84 e36cb4fbd9ce22ee
--> 6becdf2b: 1b8534e3a21faf26 2a22705e7f545612 478bf8a36886ed84 e36cb4fbd9ce22ee
--> a452bad0: 1b8534e3a21faf26 2a22705e7f545612 478bf8a36886ed84 e36cb4fbd9ce22ee
SELECT k, COUNT(w) FROM (VALUES (1, 2), (2, 3)) AS p (k, v) LEFT JOIN (VALUES (1, 4)) AS q (k, w) USING (k) WHERE k > 0 GROUP BY k HAVING k > 1
--> 0.1.0: 1b78b200bd9f515a 2a22705e7f545612 478bf8a36886ed84 8fe9ba00168cf03f cd20515f2a041b8d
--> 0.2.0: 07f8f65901adcbca 1ab14b630b00c955 2a22705e7f545612 478bf8a36886ed84 d7b6c625c842602a
--> 6becdf2b: 07f8f65901adcbca 1ab14b630b00c955 2a22705e7f545612 478bf8a36886ed84 d7b6c625c842602a
--> a452bad0: 07f8f65901adcbca 1ab14b630b00c955 2a22705e7f545612 478bf8a36886ed84 d7b6c625c842602a
SELECT k, COUNT(*) FROM (SELECT k FROM (VALUES (1), (2)) AS t (k)) JOIN (SELECT k FROM (VALUES (2), (3)) AS t (k)) USING (k) GROUP BY k
--> 0.1.0: 1168e0a52bff381f 2a22705e7f545612 2fdb9f2e84612eb9 478bf8a36886ed84 63e08ed19aecd566
--> 0.2.0: 24aec73fc9802444 2a22705e7f545612 3ee1fe50ad17e81b 478bf8a36886ed84 6201b7c942d5c7cb
--> 6becdf2b: 24aec73fc9802444 2a22705e7f545612 3ee1fe50ad17e81b 478bf8a36886ed84 6201b7c942d5c7cb
--> a452bad0: 24aec73fc9802444 2a22705e7f545612 3ee1fe50ad17e81b 478bf8a36886ed84 6201b7c942d5c7cb
SELECT * FROM (SELECT k FROM (VALUES (1), (2)) AS t (k)) JOIN (VALUES (2), (3)) AS t (j) ON k = j
--> 0.1.0: 2a22705e7f545612 2fdb9f2e84612eb9 33c3891acacb28c3 478bf8a36886ed84
--> 0.2.0: 2a22705e7f545612 478bf8a36886ed84 6201b7c942d5c7cb 726270e4433a2207
--> 6becdf2b: 2a22705e7f545612 478bf8a36886ed84 6201b7c942d5c7cb 726270e4433a2207
--> a452bad0: 2a22705e7f545612 478bf8a36886ed84 6201b7c942d5c7cb 726270e4433a2207
WITH e AS (SELECT * FROM (VALUES (1), (2), (3)) AS t (k)) SELECT k FROM e WHERE k >= ALL (SELECT k FROM e)
--> 0.1.0: 2a22705e7f545612 478bf8a36886ed84 612e37525f77058c 7b08ffc6b776143a 85983088fc05c252 872f7339c5012959 9a042b7693a4dacd d7200194148ec847
--> 0.2.0: 276d4b44022ce14f 2a22705e7f545612 478bf8a36886ed84 6a2094c2f0010700 7b08ffc6b776143a ba70b657819fdca8 d7200194148ec847 dbe159adb1ca107d
--> 6becdf2b: 276d4b44022ce14f 2a22705e7f545612 478bf8a36886ed84 6a2094c2f0010700 7b08ffc6b776143a ba70b657819fdca8 d7200194148ec847 dbe159adb1ca107d
--> a452bad0: 24343030c182d5e6 2a22705e7f545612 478bf8a36886ed84 7b08ffc6b776143a 8a71309e028cfbfa d353f416c2dcc866 d628cff0dcdf3fa3 d7200194148ec847 de06676936adf25c f2bb46d331347caf
WITH e AS (SELECT * FROM (VALUES (1), (2), (3)) AS t (k)) SELECT k FROM e WHERE k > ANY (SELECT k FROM e)
--> 0.1.0: 1c27218760abd19c 2a22705e7f545612 478bf8a36886ed84 7b08ffc6b776143a ac03e5a063bc0c4c af3290796c6258d7 b4e4535c7a5b29a6 d7200194148ec847
--> 0.2.0: 1ef8b4bb5628fe17 21b8a6acd7bffbfa 2a22705e7f545612 478bf8a36886ed84 7b08ffc6b776143a adf1911d94aab94a d7200194148ec847 fbc1b9a80e82c492
--> 6becdf2b: 1ef8b4bb5628fe17 21b8a6acd7bffbfa 2a22705e7f545612 478bf8a36886ed84 7b08ffc6b776143a adf1911d94aab94a d7200194148ec847 fbc1b9a80e82c492
--> a452bad0: 1ef8b4bb5628fe17 21b8a6acd7bffbfa 2a22705e7f545612 478bf8a36886ed84 7b08ffc6b776143a adf1911d94aab94a d7200194148ec847 fbc1b9a80e82c492
CREATE VIEW pairs AS SELECT * FROM (VALUES (1, 1), (1, 2), (2, 2), (3, CAST(NULL AS INT))) AS t (a, b)
--> 0.1.0:
SET 'execution.runtime-mode' = 'streaming';
SELECT a, b, (a, b) IN (SELECT x, 1 FROM r) FROM pairs
--> 0.1.0: 2a22705e7f545612 478bf8a36886ed84 6c7f76f991bb2089 75a256910f9c9d1a 7b08ffc6b776143a c409f60e434af6c5 d7200194148ec847 ecb1d3a855c96b0c
--> 0.2.0: 2a22705e7f545612 2b60a2e830452cb8 478bf8a36886ed84 7b08ffc6b776143a 8742f7e4baa14a50 a67d6c8dbdf61f58 d7200194148ec847 e6322bd730b4d4ce
--> 6becdf2b: 2a22705e7f545612 2b60a2e830452cb8 478bf8a36886ed84 7b08ffc6b776143a 8742f7e4baa14a50 a67d6c8dbdf61f58 d7200194148ec847 e6322bd730b4d4ce
--> a452bad0: 2a22705e7f545612 2b60a2e830452cb8 478bf8a36886ed84 7b08ffc6b776143a 8742f7e4baa14a50 a67d6c8dbdf61f58 d7200194148ec847 e6322bd730b4d4ce
SET 'execution.runtime-mode' = 'streaming';
SELECT a, b FROM pairs WHERE (a, b) IN (SELECT a, MAX(b) FROM pairs GROUP BY a)
--> 0.1.0: 110ea411ffb7777a 2a22705e7f545612 39c7c21d976ffabf 478bf8a36886ed84 a079287ab5ddccb2
--> 0.2.0: 2a22705e7f545612 2a23a103ef299d9e 309c885754220d99 478bf8a36886ed84 49b1479154ae2811
--> 6becdf2b: 2a22705e7f545612 2a23a103ef299d9e 309c885754220d99 478bf8a36886ed84 49b1479154ae2811
--> a452bad0: 2a22705e7f545612 2a23a103ef299d9e 309c885754220d99 478bf8a36886ed84 49b1479154ae2811
SET 'execution.runtime-mode' = 'streaming';
SELECT a, b FROM pairs WHERE (a, b) NOT IN (SELECT x, 1 FROM r)
--> 0.1.0: 2a22705e7f545612 34e835ab7694cac3 478bf8a36886ed84 519e7ad636e30966 7b08ffc6b776143a 9967fb3c9a3a85be 99a9b7f15b1536b1 d7200194148ec847
--> 0.2.0: 2a22705e7f545612 2ee5b95ef68e4cbd 3fd1c3244b51661d 478bf8a36886ed84 7b08ffc6b776143a ae5beb7794fd1e18 c83f30bfd70d8991 d7200194148ec847
--> 6becdf2b: 2a22705e7f545612 2ee5b95ef68e4cbd 3fd1c3244b51661d 478bf8a36886ed84 7b08ffc6b776143a ae5beb7794fd1e18 c83f30bfd70d8991 d7200194148ec847
--> a452bad0: 2a22705e7f545612 2ee5b95ef68e4cbd 3fd1c3244b51661d 478bf8a36886ed84 7b08ffc6b776143a ae5beb7794fd1e18 c83f30bfd70d8991 d7200194148ec847
SET 'execution.runtime-mode' = 'streaming';
SELECT COUNT(DISTINCT a, b * 0) FROM pairs
--> 0.1.0: 43a0cb546a1a483f 607bdb2ff8d479d9 60d18d62083b3959
--> 0.2.0: 066185a80ac18b3b 43a0cb546a1a483f 994b1211a075cbcf
--> 6becdf2b: 066185a80ac18b3b 43a0cb546a1a483f 994b1211a075cbcf
--> a452bad0: 066185a80ac18b3b 43a0cb546a1a483f 994b1211a075cbcf
SET 'execution.runtime-mode' = 'streaming';
SELECT a FROM pairs ORDER BY a IN (SELECT x FROM r) NULLS FIRST, a DESC
--> 0.1.0: 23043a3f34234dbe 2a22705e7f545612 4183d41fea7a3df3 478bf8a36886ed84 7b08ffc6b776143a c35dc486aeb49aaf d57ac8d39168b0b7 d7200194148ec847
--> 0.2.0: 2a22705e7f545612 478bf8a36886ed84 5228d617ab27998e 57f04263769ecdc8 7b08ffc6b776143a a089fde66d775c95 ae43b792cb226a29 d7200194148ec847
--> 6becdf2b: 2a22705e7f545612 478bf8a36886ed84 5228d617ab27998e 57f04263769ecdc8 7b08ffc6b776143a a089fde66d775c95 ae43b792cb226a29 d7200194148ec847
--> a452bad0: 2a22705e7f545612 478bf8a36886ed84 5228d617ab27998e 57f04263769ecdc8 7b08ffc6b776143a a089fde66d775c95 ae43b792cb226a29 d7200194148ec847
SET 'execution.runtime-mode' = 'streaming';
SELECT a, COUNT(*) OVER (PARTITION BY a IN (SELECT x FROM r)) FROM pairs
--> 0.1.0: 23043a3f34234dbe 2a22705e7f545612 4183d41fea7a3df3 478bf8a36886ed84 48879b9e72613a7a 7b08ffc6b776143a d57ac8d39168b0b7 d7200194148ec847 f2e2d8d5b1b85a0e
--> 0.2.0: 0c7b0ba008a4985c 2a22705e7f545612 478bf8a36886ed84 5228d617ab27998e 57f04263769ecdc8 59242be7d9b28854 7b08ffc6b776143a a089fde66d775c95 d7200194148ec847
--> 6becdf2b: 0c7b0ba008a4985c 2a22705e7f545612 478bf8a36886ed84 5228d617ab27998e 57f04263769ecdc8 59242be7d9b28854 7b08ffc6b776143a a089fde66d775c95 d7200194148ec847
--> a452bad0: 0c7b0ba008a4985c 2a22705e7f545612 478bf8a36886ed84 5228d617ab27998e 57f04263769ecdc8 59242be7d9b28854 7b08ffc6b776143a a089fde66d775c95 d7200194148ec847
SET 'execution.runtime-mode' = 'streaming';
SELECT l.x, b FROM l LEFT JOIN pairs ON a = l.x AND b IN (SELECT x FROM r) AND EXISTS (SELECT 1 FROM r WHERE r.x = l.x)
--> 0.1.0: 062ca796d72fef15 2a22705e7f545612 2f5385abd1eb263a 478bf8a36886ed84 4a94b24a9b1c4a37 650a27f688cfbeee 7b08ffc6b776143a 900844cbec00047c b8210bae549e0516 d57ac8d39168b0b7 d7200194148ec847 f2bb46d331347caf
--> 0.2.0: 2a22705e7f545612 478bf8a36886ed84 61e2536756c39e4a 650a27f688cfbeee 7b08ffc6b776143a a602830b0b68f830 a6b4f3d60ab11d64 b586230b938a5917 d7200194148ec847 e3b978a9c44f3271 e9f6728da1e62e3a f2bb46d331347caf
--> 6becdf2b: 2a22705e7f545612 478bf8a36886ed84 61e2536756c39e4a 650a27f688cfbeee 7b08ffc6b776143a a602830b0b68f830 a6b4f3d60ab11d64 b586230b938a5917 d7200194148ec847 e3b978a9c44f3271 e9f6728da1e62e3a f2bb46d331347caf
--> a452bad0: 2a22705e7f545612 478bf8a36886ed84 61e2536756c39e4a 650a27f688cfbeee 7b08ffc6b776143a a602830b0b68f830 a6b4f3d60ab11d64 b586230b938a5917 d7200194148ec847 e3b978a9c44f3271 e9f6728da1e62e3a f2bb46d331347caf
SET 'execution.runtime-mode' = 'streaming';
SELECT COUNT(*) FROM l JOIN pairs ON a = l.x AND b + l.x NOT IN (SELECT x FROM r)
--> 0.1.0: 0827830f2ca624cd 2a22705e7f545612 2fdb9f2e84612eb9 478bf8a36886ed84 6eb6006e1e6f9eb4 7b08ffc6b776143a e5bde49848a36bbb
--> 0.2.0: 1497d98153f7f61f 2a22705e7f545612 478bf8a36886ed84 7b08ffc6b776143a 7fa5bc918fcaae39 828d4541fdd6b71f cafdf4e7ecdd9e49
--> 6becdf2b: 1497d98153f7f61f 2a22705e7f545612 478bf8a36886ed84 7b08ffc6b776143a 7fa5bc918fcaae39 828d4541fdd6b71f cafdf4e7ecdd9e49
--> a452bad0: 1497d98153f7f61f 2a22705e7f545612 478bf8a36886ed84 7b08ffc6b776143a 7fa5bc918fcaae39 828d4541fdd6b71f cafdf4e7ecdd9e49
SET 'execution.runtime-mode' = 'streaming';
SELECT COUNT(*) FROM pairs, l WHERE RAND_INTEGER(2) + 1 IN (SELECT x FROM l)
--> 0.1.0: 2a22705e7f545612 336c87c7e7ad85a2 478bf8a36886ed84 522b9a17b4756cc2 7b08ffc6b776143a 90333e8d92d61527 96a50f741ece72b1
--> 0.2.0: 2a22705e7f545612 478bf8a36886ed84 7b08ffc6b776143a 7d606eff4e86db8a 9182b2368c987436 a7e4d5b576920c62 d64645a4d85d6e76
--> 6becdf2b: 2a22705e7f545612 478bf8a36886ed84 7b08ffc6b776143a 7d606eff4e86db8a 9182b2368c987436 a7e4d5b576920c62 d64645a4d85d6e76
--> a452bad0: 2a22705e7f545612 478bf8a36886ed84 7b08ffc6b776143a 7d606eff4e86db8a 9182b2368c987436 a7e4d5b576920c62 d64645a4d85d6e76
SET 'execution.runtime-mode' = 'streaming';
SELECT l.x, a, b FROM l LEFT JOIN pairs ON a = l.x AND b + l.x IN (SELECT x FROM r)
--> 0.1.0: 06f8c47899218b4c 2a22705e7f545612 478bf8a36886ed84 6b2213945ba64c30 75086e9299a517ef 7b08ffc6b776143a 8a8506ce05ac417c b8b60b035b7e6c7e bbd38e5bd69a7afc d7200194148ec847 efddea43b92371ca f2bb46d331347caf
--> 0.2.0: 0977956090bbf9dc 0dba5ba0a817114d 19f7c249b5c86ae8 2a22705e7f545612 478bf8a36886ed84 7b08ffc6b776143a 8035e02c2c098290 a701c0839762bc53 d7200194148ec847 d765e38402a3b7f9 f2bb46d331347caf fc8cc4593a36752c
--> 6becdf2b: 0977956090bbf9dc 0dba5ba0a817114d 19f7c249b5c86ae8 2a22705e7f545612 478bf8a36886ed84 7b08ffc6b776143a 8035e02c2c098290 a701c0839762bc53 d7200194148ec847 d765e38402a3b7f9 f2bb46d331347caf fc8cc4593a36752c
--> a452bad0: 0977956090bbf9dc 0dba5ba0a817114d 19f7c249b5c86ae8 2a22705e7f545612 478bf8a36886ed84 7b08ffc6b776143a 8035e02c2c098290 a701c0839762bc53 d7200194148ec847 d765e38402a3b7f9 f2bb46d331347caf fc8cc4593a36752c
SET 'execution.runtime-mode' = 'streaming';
SELECT l.x, a, b FROM l FULL JOIN pairs ON EXISTS (SELECT 1 FROM r WHERE r.x = a AND r.x > COALESCE(l.x, 0))
--> 0.1.0: 107f1a5a2e497c90 2a22705e7f545612 478bf8a36886ed84 7b08ffc6b776143a 9c09ddc2b4f5f029 9ef1e2e2e57b1ed9 b0475d7a70372b63 cfc048291b48e925 d7200194148ec847 dc5bcf6d2629f4b6 f2bb46d331347caf fb89af85b07e58ce
--> 0.2.0: 0dba5ba0a817114d 104ed20ce31a139d 1c746484b253fabf 2a22705e7f545612 2ba61c7954b9f157 478bf8a36886ed84 4ab9bed42d87990c 7541d9a34afc22ce 7b08ffc6b776143a 8dfd3ca2ee701af5 d7200194148ec847 f2bb46d331347caf
--> 6becdf2b: 0dba5ba0a817114d 104ed20ce31a139d 1c746484b253fabf 2a22705e7f545612 2ba61c7954b9f157 478bf8a36886ed84 4ab9bed42d87990c 7541d9a34afc22ce 7b08ffc6b776143a 8dfd3ca2ee701af5 d7200194148ec847 f2bb46d331347caf
--> a452bad0: 0dba5ba0a817114d 104ed20ce31a139d 1c746484b253fabf 2a22705e7f545612 2ba61c7954b9f157 478bf8a36886ed84 4ab9bed42d87990c 7541d9a34afc22ce 7b08ffc6b776143a 8dfd3ca2ee701af5 d7200194148ec847 f2bb46d331347caf
SET 'execution.runtime-mode' = 'streaming';
SELECT m.x, a, b FROM (SELECT x FROM l UNION ALL SELECT x FROM r) AS m
RIGHT JOIN pairs ON a = m.x AND b + m.x NOT IN (SELECT 2 * x FROM l WHERE x > 0)
--> 0.1.0: 0daff46645ce8b68 1278ca6bd83d8643 2a22705e7f545612 478bf8a36886ed84 5c4d962461f5b043 650a27f688cfbeee 75086e9299a517ef 7b08ffc6b776143a b59796251caca7df c2e20fd06170fc0e d5a231c3a8bd4dc9 d7200194148ec847 f2bb46d331347caf fe726844a0cfc926
--> 0.2.0: 036138d33040230c 22906f6f2cbea4ae 2a22705e7f545612 43325f0b2bb63a93 478bf8a36886ed84 589d20cf209d9169 650a27f688cfbeee 7b08ffc6b776143a 8035e02c2c098290 a004b9e837abc888 b45622bf4e46e18a c2e20fd06170fc0e d7200194148ec847 f2bb46d331347caf
--> 6becdf2b: 036138d33040230c 22906f6f2cbea4ae 2a22705e7f545612 43325f0b2bb63a93 478bf8a36886ed84 589d20cf209d9169 650a27f688cfbeee 7b08ffc6b776143a 8035e02c2c098290 a004b9e837abc888 b45622bf4e46e18a c2e20fd06170fc0e d7200194148ec847 f2bb46d331347caf
--> a452bad0: 036138d33040230c 22906f6f2cbea4ae 2a22705e7f545612 43325f0b2bb63a93 478bf8a36886ed84 589d20cf209d9169 650a27f688cfbeee 7b08ffc6b776143a 8035e02c2c098290 a004b9e837abc888 b45622bf4e46e18a c2e20fd06170fc0e d7200194148ec847 f2bb46d331347caf
SELECT a, b, (a, b) IN ((1, 2), (3, NULL)), (a, b) NOT IN ((2, NULL), (1, 1)), ROW(a, b) = ROW(3, 1), (b, a) <= (2, 1) FROM pairs
--> 0.1.0: 43a0cb546a1a483f 985294cb8cd683ba
--> 0.2.0: 43a0cb546a1a483f 985294cb8cd683ba
--> 6becdf2b: 43a0cb546a1a483f 985294cb8cd683ba
--> a452bad0: 43a0cb546a1a483f 985294cb8cd683ba
SET 'execution.runtime-mode' = 'streaming';
SELECT SUM(x) FROM (SELECT x FROM r ORDER BY (SELECT COUNT(*) FROM pairs WHERE a = x) DESC LIMIT 2)
--> 0.1.0: 16a86e507fd328f1 2a22705e7f545612 44d7682dbb6ec3d6 478bf8a36886ed84 af391c77ef65d714 b147e9ca54c473cd ba84d29c4bddbc27
--> 0.2.0: 2a22705e7f545612 2af3fe563b99e0c1 3afc32e9b08628de 478bf8a36886ed84 874442e7c943d5d3 d502b66dacc35525 ec914cbd4edd6ac1
--> 6becdf2b: 2a22705e7f545612 2af3fe563b99e0c1 3afc32e9b08628de 478bf8a36886ed84 874442e7c943d5d3 d502b66dacc35525 ec914cbd4edd6ac1
--> a452bad0: 2a22705e7f545612 2af3fe563b99e0c1 3afc32e9b08628de 478bf8a36886ed84 874442e7c943d5d3 d502b66dacc35525 ec914cbd4edd6ac1
CREATE TABLE floats (k FLOAT) WITH ('connector' = 'values', 'rows' = '{"k": 1}')
--> 0.1.0:
CREATE TABLE wholes (k INT) WITH ('connector' = 'values', 'rows' = '{"k": 1}')
--> 0.1.0:
SET 'execution.runtime-mode' = 'streaming';
SELECT k IN (SELECT k FROM wholes), k IN (SELECT CAST(k AS DECIMAL(5, 2)) AS k FROM wholes),
  k IN (SELECT k + 1 AS k FROM floats) FROM floats
--> 0.1.0: 0531e29bb168c875 2048836dd1b962ae 46a97f9284edc56b a8ce46de3ce231b4 b4f71812e75e6e8a b74a445117fa98a0 bd678b602adf282b d3daf9fee6c57f1e d4d095ce28ed40b9 dceacd8c73722eef ef3d9d9383b3a06d feb523b622e57e8b
--> 0.2.0: 35115864e04cae2f 4334b654c5c398f6 51430ac105f33cb1 660fe6750d9f2bc8 85a63acd5ae5af97 8677e3456e10964e 9ca11a149ea09ee4 a3485a55ac7112d3 bd678b602adf282b d0509a4f3442f935 ef3d9d9383b3a06d f750cd02f92fc6b3
--> 6becdf2b: 35115864e04cae2f 4334b654c5c398f6 51430ac105f33cb1 660fe6750d9f2bc8 85a63acd5ae5af97 8677e3456e10964e 9ca11a149ea09ee4 a3485a55ac7112d3 bd678b602adf282b d0509a4f3442f935 ef3d9d9383b3a06d f750cd02f92fc6b3
--> a452bad0: 35115864e04cae2f 4334b654c5c398f6 51430ac105f33cb1 660fe6750d9f2bc8 85a63acd5ae5af97 8677e3456e10964e 9ca11a149ea09ee4 a3485a55ac7112d3 bd678b602adf282b d0509a4f3442f935 ef3d9d9383b3a06d f750cd02f92fc6b3
SET 'execution.runtime-mode' = 'streaming';
SELECT k IN (SELECT COALESCE(k, 0) AS k FROM wholes AS b WHERE b.k >= a.k),
  EXISTS (SELECT 7 AS k FROM wholes AS b WHERE b.k > a.k), (SELECT SUM(k) AS k FROM wholes AS b WHERE b.k = a.k) FROM wholes AS a
--> 0.1.0: 23d1276032eccde8 790b43f7032c5eea 9369a34670df0b7b b7d6645a73567a73 d1e2ec9f51cdac79 ddf3abbc1a0fc177 ef3d9d9383b3a06d fe9dc04e2e5a816a
--> 0.2.0: 21b0af621dd0dee5 6e00f9e4e36fbc66 7cb94f82fddf66b9 94d75dbc8f425d64 9590981a897b8beb c7a1f02802d94f9b ef3d9d9383b3a06d f125c88255bb91a0
--> 6becdf2b: 21b0af621dd0dee5 6e00f9e4e36fbc66 7cb94f82fddf66b9 94d75dbc8f425d64 9590981a897b8beb c7a1f02802d94f9b ef3d9d9383b3a06d f125c88255bb91a0
--> a452bad0: 21b0af621dd0dee5 6e00f9e4e36fbc66 7cb94f82fddf66b9 94d75dbc8f425d64 9590981a897b8beb c7a1f02802d94f9b ef3d9d9383b3a06d f125c88255bb91a0
--> script tests/sql/tables.slt
CREATE TABLE t (a INT, b STRING) WITH ('connector' = 'filesystem', 'path' = 'sdfs:///t', 'format' = 'json')
--> 0.1.0:
CREATE TABLE IF NOT EXISTS t (a INT) WITH ('connector' = 'blackhole')
--> 0.1.0:
INSERT INTO t VALUES (1, 'one'), (2, 'two')
--> 0.1.0: 43a0cb546a1a483f 5a597ad7a1fceb6c
--> 0.2.0: 43a0cb546a1a483f 5a597ad7a1fceb6c
--> 6becdf2b: 43a0cb546a1a483f 5a597ad7a1fceb6c
--> a452bad0: 43a0cb546a1a483f 5a597ad7a1fceb6c
INSERT INTO t VALUES (3, NULL)
--> 0.1.0: 43a0cb546a1a483f 5a597ad7a1fceb6c
--> 0.2.0: 43a0cb546a1a483f 5a597ad7a1fceb6c
--> 6becdf2b: 43a0cb546a1a483f 5a597ad7a1fceb6c
--> a452bad0: 43a0cb546a1a483f 5a597ad7a1fceb6c
SELECT * FROM t
--> 0.1.0: 704b28cedfa10f45 fc9af7da04299090
--> 0.2.0: 704b28cedfa10f45 fc9af7da04299090
--> 6becdf2b: 704b28cedfa10f45 fc9af7da04299090
--> a452bad0: 704b28cedfa10f45 fc9af7da04299090
INSERT OVERWRITE t VALUES (9, 'nine')
--> 0.1.0: 43a0cb546a1a483f 5a597ad7a1fceb6c
--> 0.2.0: 43a0cb546a1a483f 5a597ad7a1fceb6c
--> 6becdf2b: 43a0cb546a1a483f 5a597ad7a1fceb6c
--> a452bad0: 43a0cb546a1a483f 5a597ad7a1fceb6c
SELECT * FROM t
--> 0.1.0: 704b28cedfa10f45 fc9af7da04299090
--> 0.2.0: 704b28cedfa10f45 fc9af7da04299090
--> 6becdf2b: 704b28cedfa10f45 fc9af7da04299090
--> a452bad0: 704b28cedfa10f45 fc9af7da04299090
CREATE VIEW v AS SELECT a * 2 AS twice FROM t
--> 0.1.0:
SELECT twice FROM v
--> 0.1.0: 704b28cedfa10f45 fc9af7da04299090
--> 0.2.0: 704b28cedfa10f45 fc9af7da04299090
--> 6becdf2b: 704b28cedfa10f45 fc9af7da04299090
--> a452bad0: 704b28cedfa10f45 fc9af7da04299090
CREATE FUNCTION add_one(x INT) RETURNS INT RETURN x + 1
--> 0.1.0:
SELECT add_one(a) FROM t
--> 0.1.0: 704b28cedfa10f45 fc9af7da04299090
--> 0.2.0: 704b28cedfa10f45 fc9af7da04299090
--> 6becdf2b: 704b28cedfa10f45 fc9af7da04299090
--> a452bad0: 704b28cedfa10f45 fc9af7da04299090
SELECT CASE WHEN a > 5 THEN UPPER(b) ELSE 'small' END FROM t
--> 0.1.0: 704b28cedfa10f45 fc9af7da04299090
--> 0.2.0: 704b28cedfa10f45 fc9af7da04299090
--> 6becdf2b: 704b28cedfa10f45 fc9af7da04299090
--> a452bad0: 704b28cedfa10f45 fc9af7da04299090
CREATE TABLE texts (n INT NOT NULL, s STRING) WITH ('connector' = 'filesystem', 'path' = 'sdfs:///texts', 'format' = 'csv')
--> 0.1.0:
INSERT INTO texts VALUES (1, ''), (2, NULL), (3, 'x')
--> 0.1.0: 43a0cb546a1a483f b04663fb684be670
--> 0.2.0: 43a0cb546a1a483f b04663fb684be670
--> 6becdf2b: 43a0cb546a1a483f b04663fb684be670
--> a452bad0: 43a0cb546a1a483f b04663fb684be670
SELECT count(*), count(s), count(NULLIF(s, '')) FROM texts
--> 0.1.0: 6241d321adddc913 84da815e57e0a9a6 a20edca69311bfdf
--> 0.2.0: 0ecd21d37d15a471 a20edca69311bfdf e3e344deb2416628
--> 6becdf2b: 0ecd21d37d15a471 a20edca69311bfdf e3e344deb2416628
--> a452bad0: 0ecd21d37d15a471 a20edca69311bfdf e3e344deb2416628
SELECT count(*) FROM texts
--> 0.1.0: 216821f5feb74f94 44cde7b5379fb6e0 a20edca69311bfdf
--> 0.2.0: a20edca69311bfdf b9248aa8adf62af5 e5ae0726571cc65b
--> 6becdf2b: a20edca69311bfdf b9248aa8adf62af5 e5ae0726571cc65b
--> a452bad0: a20edca69311bfdf b9248aa8adf62af5 e5ae0726571cc65b
CREATE TABLE texts_as_numbers (n INT, s INT) WITH ('connector' = 'filesystem', 'path' = 'sdfs:///texts', 'format' = 'csv', 'on-error' = 'skip')
--> 0.1.0:
SELECT count(*) FROM texts_as_numbers
--> 0.1.0: 2953bd16ae4abe7a a9ba63b2b5993674 f934fb344be1ff18
--> 0.2.0: 535d8c8739c97514 6f777091e95f168d a9ba63b2b5993674
--> 6becdf2b: 535d8c8739c97514 6f777091e95f168d a9ba63b2b5993674
--> a452bad0: 535d8c8739c97514 6f777091e95f168d a9ba63b2b5993674
SELECT count(*) FROM (SELECT * FROM texts_as_numbers)
--> 0.1.0: 2953bd16ae4abe7a a9ba63b2b5993674 f934fb344be1ff18
--> 0.2.0: 535d8c8739c97514 6f777091e95f168d a9ba63b2b5993674
--> 6becdf2b: 535d8c8739c97514 6f777091e95f168d a9ba63b2b5993674
--> a452bad0: 535d8c8739c97514 6f777091e95f168d a9ba63b2b5993674
DROP VIEW v
--> 0.1.0:
SHOW TABLES
--> 0.1.0:
CREATE TABLE times (t TIME) WITH ('connector' = 'filesystem', 'path' = 'sdfs:///times', 'format' = 'json')
--> 0.1.0:
INSERT INTO times SELECT MAKE_TIME(12, 30, a) FROM t
--> 0.1.0: 704b28cedfa10f45 e0c84264335f6b53
--> 0.2.0: 704b28cedfa10f45 e0c84264335f6b53
--> 6becdf2b: 704b28cedfa10f45 e0c84264335f6b53
--> a452bad0: 704b28cedfa10f45 e0c84264335f6b53
SELECT t = TIME '12:30:09' FROM times
--> 0.1.0: cb90692feb4bf0d9 f0eae949427b91dc
--> 0.2.0: cb90692feb4bf0d9 f0eae949427b91dc
--> 6becdf2b: cb90692feb4bf0d9 f0eae949427b91dc
--> a452bad0: cb90692feb4bf0d9 f0eae949427b91dc
CREATE TABLE of_flink (n INT) WITH ('connector' = 'filesystem', 'path' = 'sdfs:///of_flink', 'format' = 'json', 'json.fail-on-missing-field' = 'false', 'json.ignore-parse-errors' = 'true')
--> 0.1.0:
INSERT INTO of_flink VALUES (1)
--> 0.1.0: 43a0cb546a1a483f 99ad0a59560bafc8
--> 0.2.0: 43a0cb546a1a483f 99ad0a59560bafc8
--> 6becdf2b: 43a0cb546a1a483f 99ad0a59560bafc8
--> a452bad0: 43a0cb546a1a483f 99ad0a59560bafc8
--> script tests/sql/times.slt
CREATE TABLE readings (at TIMESTAMP(3), sensor STRING, celsius DOUBLE, WATERMARK FOR at AS at - INTERVAL '5' SECOND) WITH ('connector' = 'filesystem', 'path' = 'sdfs:///readings', 'format' = 'csv')
--> 0.1.0:
INSERT INTO readings VALUES (TIMESTAMP '2024-01-01 00:00:01', 'a', 10.0), (TIMESTAMP '2024-01-01 00:00:04', 'b', 20.0), (TIMESTAMP '2024-01-01 00:00:03', 'a', 14.0), (TIMESTAMP '2024-01-01 00:00:12', 'a', 16.0), (TIMESTAMP '2024-01-01 00:00:21', 'b', 18.0)
--> 0.1.0: 43a0cb546a1a483f b76f881120b2911c
--> 0.2.0: 43a0cb546a1a483f b76f881120b2911c
--> 6becdf2b: 43a0cb546a1a483f b76f881120b2911c
--> a452bad0: 43a0cb546a1a483f b76f881120b2911c
CREATE TABLE counted (w TIMESTAMP(3), n BIGINT) WITH ('connector' = 'filesystem', 'path' = 'sdfs:///counted', 'format' = 'csv')
--> 0.1.0:
CREATE VIEW seen AS SELECT DISTINCT sensor, at FROM readings
--> 0.1.0:
INSERT INTO counted SELECT window_start, COUNT(*) FROM TABLE(TUMBLE(TABLE seen, DESCRIPTOR(at), INTERVAL '10' SECOND)) GROUP BY window_start, window_end
--> 0.1.0: 1f5f40778a06aa73 7f30cd81ae608497 8b2286d6ab66311b a14405a6f07743ec
--> 0.2.0: 2c4e24be7fe23865 828f2b72736e12a4 8b2286d6ab66311b 92109a33d1cdff0e
--> 6becdf2b: 2c4e24be7fe23865 828f2b72736e12a4 8b2286d6ab66311b 92109a33d1cdff0e
--> a452bad0: 2c4e24be7fe23865 828f2b72736e12a4 8b2286d6ab66311b 92109a33d1cdff0e
SELECT w, n FROM counted
--> 0.1.0: 71a32e540638c960 c21ab4a884df5905
--> 0.2.0: 71a32e540638c960 c21ab4a884df5905
--> 6becdf2b: 71a32e540638c960 c21ab4a884df5905
--> a452bad0: 71a32e540638c960 c21ab4a884df5905
CREATE VIEW grouped AS SELECT sensor, at, COUNT(*) AS n FROM readings GROUP BY sensor, at
--> 0.1.0:
INSERT OVERWRITE counted SELECT window_start, SUM(n) FROM TABLE(TUMBLE(TABLE grouped, DESCRIPTOR(at), INTERVAL '10' SECOND)) GROUP BY window_start, window_end
--> 0.1.0: 41a1eff2bc7ee19c 5ef5c346e32b7c7a 8b2286d6ab66311b b37d6522a5076979
--> 0.2.0: 8b2286d6ab66311b 9c54a019cb055024 bbaf48bde907a1ce f9f48b653d9af600
--> 6becdf2b: 8b2286d6ab66311b 9c54a019cb055024 bbaf48bde907a1ce f9f48b653d9af600
--> a452bad0: 8b2286d6ab66311b 9c54a019cb055024 bbaf48bde907a1ce f9f48b653d9af600
SELECT w, n FROM counted
--> 0.1.0: 71a32e540638c960 c21ab4a884df5905
--> 0.2.0: 71a32e540638c960 c21ab4a884df5905
--> 6becdf2b: 71a32e540638c960 c21ab4a884df5905
--> a452bad0: 71a32e540638c960 c21ab4a884df5905
CREATE VIEW w AS SELECT sensor, window_start, window_end, COUNT(*) AS n FROM TABLE(TUMBLE(TABLE readings, DESCRIPTOR(at), INTERVAL '10' SECOND)) GROUP BY sensor, window_start, window_end
--> 0.1.0:
SELECT w1.window_start, w1.sensor FROM w AS w1 WHERE EXISTS (SELECT 1 FROM w AS w2 WHERE w2.window_start = w1.window_start AND w2.window_end = w1.window_end AND w2.n > w1.n)
--> 0.1.0: 8b2286d6ab66311b eb748184540ad559 f0a07ac2e05db555 f2d5c92530029bb2
--> 0.2.0: 26700cc8ceeb1e7d 8b2286d6ab66311b b32cafad4b63e360 c41eb7c099259096
--> 6becdf2b: 26700cc8ceeb1e7d 8b2286d6ab66311b b32cafad4b63e360 c41eb7c099259096
--> a452bad0: 26700cc8ceeb1e7d 8b2286d6ab66311b b32cafad4b63e360 c41eb7c099259096
SELECT w1.window_start, w1.sensor FROM w AS w1 WHERE NOT EXISTS (SELECT 1 FROM w AS w2 WHERE w2.window_start = w1.window_start AND w2.window_end = w1.window_end AND w2.n > w1.n)
--> 0.1.0: 6e9f4caf741b96d6 8b2286d6ab66311b a4f97c7929cca282 eb748184540ad559
--> 0.2.0: 164ee4c1e60e2443 8b2286d6ab66311b b32cafad4b63e360 e09ae2b6d1432400
--> 6becdf2b: 164ee4c1e60e2443 8b2286d6ab66311b b32cafad4b63e360 e09ae2b6d1432400
--> a452bad0: 164ee4c1e60e2443 8b2286d6ab66311b b32cafad4b63e360 e09ae2b6d1432400
SELECT w1.window_start, w1.sensor FROM w AS w1 WHERE w1.n IN (SELECT w2.n FROM w AS w2 WHERE w2.window_start = w1.window_start AND w2.window_end = w1.window_end AND w2.sensor = 'b')
--> 0.1.0: 0728f584c6a15b3f 64a6dccede12324c 7c7dbc998fcaba44 8b2286d6ab66311b f160eb62acb74b00
--> 0.2.0: 3220dff854799284 8b2286d6ab66311b aed5dfe9e336b84d c48a577e74570930 e899e2b6e4a84382
--> 6becdf2b: 3220dff854799284 8b2286d6ab66311b aed5dfe9e336b84d c48a577e74570930 e899e2b6e4a84382
--> a452bad0: 3220dff854799284 8b2286d6ab66311b aed5dfe9e336b84d c48a577e74570930 e899e2b6e4a84382
SELECT w1.window_start, w1.sensor FROM w AS w1 WHERE w1.n NOT IN (SELECT NULLIF(w2.n, 1) FROM w AS w2 WHERE w2.window_start = w1.window_start AND w2.window_end = w1.window_end)
--> 0.1.0: 043825d60cafe3ae 8b2286d6ab66311b eb748184540ad559 fb7e107a31b40d34
--> 0.2.0: 76c50792e144c60b 8b2286d6ab66311b b32cafad4b63e360 fb23a60ab77b7035
--> 6becdf2b: 76c50792e144c60b 8b2286d6ab66311b b32cafad4b63e360 fb23a60ab77b7035
--> a452bad0: 76c50792e144c60b 8b2286d6ab66311b b32cafad4b63e360 fb23a60ab77b7035
SELECT w1.window_start, w1.sensor FROM w AS w1 WHERE NULLIF(w1.n, 2) NOT IN (SELECT NULLIF(w2.n, 1) FROM w AS w2 WHERE w2.window_start = w1.window_start AND w2.window_end = w1.window_end AND w2.n > 1)
--> 0.1.0: 8467e95bd9c4fbad 8b2286d6ab66311b b2f72f95a09b1bb4 eb748184540ad559
--> 0.2.0: 41ce3cf0367da983 5271e43959cfa501 8b2286d6ab66311b b32cafad4b63e360
--> 6becdf2b: 41ce3cf0367da983 5271e43959cfa501 8b2286d6ab66311b b32cafad4b63e360
--> a452bad0: 41ce3cf0367da983 5271e43959cfa501 8b2286d6ab66311b b32cafad4b63e360
SELECT w1.sensor FROM w AS w1 WHERE w1.n IN (SELECT w2.n + 1 FROM w AS w2)
--> 0.1.0: 3caac83f37ff4e95 8b2286d6ab66311b e033913c64e4c78f eb748184540ad559
--> 0.2.0: 1b97e55d7877f308 8b2286d6ab66311b 99630688bbd88666 b32cafad4b63e360
--> 6becdf2b: 1b97e55d7877f308 8b2286d6ab66311b 99630688bbd88666 b32cafad4b63e360
--> a452bad0: 1b97e55d7877f308 8b2286d6ab66311b 99630688bbd88666 b32cafad4b63e360
CREATE VIEW short AS SELECT window_start AS ss, window_end AS se, window_time AS st, COUNT(*) AS n FROM TABLE(TUMBLE(TABLE readings, DESCRIPTOR(at), INTERVAL '10' SECOND)) GROUP BY window_start, window_end, window_time
--> 0.1.0:
CREATE VIEW nested AS SELECT ss, se, window_start AS ws, window_end AS we, n FROM TABLE(TUMBLE(TABLE short, DESCRIPTOR(st), INTERVAL '1' MINUTE))
--> 0.1.0:
CREATE VIEW long AS SELECT window_start AS ws, window_end AS we, COUNT(*) AS total FROM TABLE(TUMBLE(TABLE readings, DESCRIPTOR(at), INTERVAL '1' MINUTE)) GROUP BY window_start, window_end
--> 0.1.0:
SELECT b.ss, b.n, l.total FROM nested AS b JOIN long AS l ON b.ws = l.ws AND b.we = l.we
--> 0.1.0: 8b2286d6ab66311b c31835b9e88bd559 e2c47c84b5b9b6c7 e2c6ca051c3fff1e fcb522f9212cd6d2
--> 0.2.0: 1bc3fa1fffe37d3b 4e7e57499395107c 6648cac0c39edccb 8b2286d6ab66311b fd3cd7b9022258de
--> 6becdf2b: 1bc3fa1fffe37d3b 4e7e57499395107c 6648cac0c39edccb 8b2286d6ab66311b fd3cd7b9022258de
--> a452bad0: 1bc3fa1fffe37d3b 4e7e57499395107c 6648cac0c39edccb 8b2286d6ab66311b fd3cd7b9022258de
SELECT ss, ws, SUM(n) FROM nested GROUP BY ss, se, ws, we
--> 0.1.0: 8b2286d6ab66311b b4ebafb21a7cfd47 d7298f309d2846a0 e2c6ca051c3fff1e
--> 0.2.0: 1b365af4385240f7 4a355c2b7df724d6 4e7e57499395107c 8b2286d6ab66311b
--> 6becdf2b: 1b365af4385240f7 4a355c2b7df724d6 4e7e57499395107c 8b2286d6ab66311b
--> a452bad0: 1b365af4385240f7 4a355c2b7df724d6 4e7e57499395107c 8b2286d6ab66311b
SELECT ws, COUNT(*) FROM nested GROUP BY ws, we
--> 0.1.0: 3e86c67ea3fcc9ed 8b2286d6ab66311b aae75f21f6de747d e494c2ac103dafd4
--> 0.2.0: 11263b45d4e3c50e 7c09d95f6e8f2bbe 8443e92627910b81 8b2286d6ab66311b
--> 6becdf2b: 11263b45d4e3c50e 7c09d95f6e8f2bbe 8443e92627910b81 8b2286d6ab66311b
--> a452bad0: 11263b45d4e3c50e 7c09d95f6e8f2bbe 8443e92627910b81 8b2286d6ab66311b
CREATE TABLE fine (id INT, at TIMESTAMP(6), WATERMARK FOR at AS at - INTERVAL '1' SECOND) WITH ('connector' = 'filesystem', 'path' = 'sdfs:///fine', 'format' = 'csv')
--> 0.1.0:
INSERT INTO fine VALUES (1, TIMESTAMP '2024-01-01 00:00:00.000100'), (2, TIMESTAMP '2024-01-01 00:00:00.000200'), (3, TIMESTAMP '2024-01-01 00:00:00.000300')
--> 0.1.0: 427c4e5d12c47c74 43a0cb546a1a483f
--> 0.2.0: 427c4e5d12c47c74 43a0cb546a1a483f
--> 6becdf2b: 427c4e5d12c47c74 43a0cb546a1a483f
--> a452bad0: 427c4e5d12c47c74 43a0cb546a1a483f
SELECT l.id, r.id FROM fine AS l JOIN fine AS r ON l.at < r.at AND r.at <= l.at + INTERVAL '1' SECOND
--> 0.1.0: 2bf57a3c51aa969d 423ee027a90fa39e 6053efd349cef68c
--> 0.2.0: 2539ee04eb90e595 423ee027a90fa39e a0f585f939e0d4b0
--> 6becdf2b: 2539ee04eb90e595 423ee027a90fa39e a0f585f939e0d4b0
--> a452bad0: 2539ee04eb90e595 423ee027a90fa39e a0f585f939e0d4b0
SELECT l.id, r.id FROM fine AS l JOIN fine AS r ON l.at > r.at AND l.at < r.at + INTERVAL '0.001' SECOND
--> 0.1.0: 423ee027a90fa39e 61366ae7481717ff 7ff40af7c9e44e30
--> 0.2.0: 423ee027a90fa39e 4a420c848e236ee9 82858b879988d1ff
--> 6becdf2b: 423ee027a90fa39e 4a420c848e236ee9 82858b879988d1ff
--> a452bad0: 423ee027a90fa39e 4a420c848e236ee9 82858b879988d1ff
CREATE VIEW filled AS SELECT l.at AS lat, r.at AS rat FROM readings AS l LEFT JOIN readings AS r ON l.sensor = r.sensor AND r.at BETWEEN l.at AND l.at + INTERVAL '10' SECOND
--> 0.1.0:
SELECT window_start, COUNT(*) FROM TABLE(TUMBLE(TABLE filled, DESCRIPTOR(lat), INTERVAL '10' SECOND)) GROUP BY window_start, window_end
--> 0.1.0: 8b2286d6ab66311b 9e8fc4df56108fce b54a538d82a5d4b6 bf881177e757fbce
--> 0.2.0: 872f3def672d47b1 8b2286d6ab66311b f3d5901dca8766cd fd69deb776e58fa2
--> 6becdf2b: 872f3def672d47b1 8b2286d6ab66311b f3d5901dca8766cd fd69deb776e58fa2
--> a452bad0: 872f3def672d47b1 8b2286d6ab66311b f3d5901dca8766cd fd69deb776e58fa2
CREATE VIEW behind AS SELECT at, COUNT(*) AS n FROM TABLE(TUMBLE(TABLE readings, DESCRIPTOR(at), INTERVAL '10' SECOND)) GROUP BY at, window_start, window_end
--> 0.1.0:
SELECT COUNT(*) FROM (SELECT RANDOM() AS a, RANDOM() AS b FROM readings) AS r WHERE a = b
--> 0.1.0: 029ee2ba340d435d 8b2286d6ab66311b f17218d8a2205666
--> 0.2.0: 8b2286d6ab66311b d6448f9f526a0102 f0176b1c5dcebb75
--> 6becdf2b: 8b2286d6ab66311b d6448f9f526a0102 f0176b1c5dcebb75
--> a452bad0: 8b2286d6ab66311b d6448f9f526a0102 f0176b1c5dcebb75
SELECT COUNT(*) FROM (SELECT UUID() AS a, UUID() AS b FROM readings) AS r WHERE a = b
--> 0.1.0: 029ee2ba340d435d 8b2286d6ab66311b f17218d8a2205666
--> 0.2.0: 8b2286d6ab66311b d6448f9f526a0102 f0176b1c5dcebb75
--> 6becdf2b: 8b2286d6ab66311b d6448f9f526a0102 f0176b1c5dcebb75
--> a452bad0: 8b2286d6ab66311b d6448f9f526a0102 f0176b1c5dcebb75
SELECT COUNT(*) FROM (SELECT SUM(RANDOM()) AS a, SUM(RANDOM()) AS b, COUNT(DISTINCT UUID()) AS c FROM readings) AS r WHERE a = b OR c <> 5
--> 0.1.0: 14bbb74c11351c4b 169a69a6e0f44864 3b2a58186b966490 8b2286d6ab66311b
--> 0.2.0: 5b186b4dd6a16802 725d4f805bb2a29f 8b2286d6ab66311b fbd5af78f8a1e565
--> 6becdf2b: 5b186b4dd6a16802 725d4f805bb2a29f 8b2286d6ab66311b fbd5af78f8a1e565
--> a452bad0: 5b186b4dd6a16802 725d4f805bb2a29f 8b2286d6ab66311b fbd5af78f8a1e565
SELECT COUNT(*) FROM (SELECT r AS a, r AS b FROM (SELECT RANDOM() AS r FROM readings) AS t) AS r WHERE a = b
--> 0.1.0: 029ee2ba340d435d 8b2286d6ab66311b f17218d8a2205666
--> 0.2.0: 8b2286d6ab66311b d6448f9f526a0102 f0176b1c5dcebb75
--> 6becdf2b: 8b2286d6ab66311b d6448f9f526a0102 f0176b1c5dcebb75
--> a452bad0: 8b2286d6ab66311b d6448f9f526a0102 f0176b1c5dcebb75
SELECT COUNT(*) FROM (SELECT NOW() AS a, CURRENT_TIMESTAMP AS b, NOW() + INTERVAL '1' SECOND AS c, PROCTIME() AS d FROM readings) AS r WHERE a = b AND a + INTERVAL '1' SECOND = c AND a = d
--> 0.1.0: 029ee2ba340d435d 8b2286d6ab66311b f17218d8a2205666
--> 0.2.0: 8b2286d6ab66311b d6448f9f526a0102 f0176b1c5dcebb75
--> 6becdf2b: 8b2286d6ab66311b d6448f9f526a0102 f0176b1c5dcebb75
--> a452bad0: 8b2286d6ab66311b d6448f9f526a0102 f0176b1c5dcebb75
SELECT YEAR(MAX(NOW())) > 2000 FROM (SELECT sensor, COUNT(*) AS n FROM readings GROUP BY sensor) AS t WHERE n > 1
--> 0.1.0: 8b2286d6ab66311b 93b8285e6dda293e a58723e7f9e2c727 ee9ba19f1a5c4def f307532461f26653
--> 0.2.0: 527bfdcb474975b5 8821080d155e407c 8b2286d6ab66311b 9c0886cba110903a a2d760e4d34e074e
--> 6becdf2b: 8b2286d6ab66311b a2d760e4d34e074e ae845b45b11c8d2c be68d9c867754fdf ecd1f6b7de1365da
--> a452bad0: 8b2286d6ab66311b a2d760e4d34e074e ae845b45b11c8d2c be68d9c867754fdf ecd1f6b7de1365da
SELECT COUNT(DISTINCT pairs) > 1 FROM (SELECT p, q, COUNT(b.sensor) AS pairs FROM (SELECT x.celsius AS p, y.celsius AS q FROM readings AS x, readings AS y) AS a LEFT JOIN (SELECT x.sensor FROM readings AS x, readings AS y) AS b ON RANDOM() < 0.5 GROUP BY p, q) AS t
--> 0.1.0: 5078ca3a988598cb 767939660eb99e2d 8b2286d6ab66311b 933d4f9cee04769b c9dbf3c50e58a8f6 df48ad32a349c125 fff474b4eafa55b8
--> 0.2.0: 645c9a62518aef29 6a56519f5bc46bd2 8b2286d6ab66311b a9ebea5e7c5b4b44 bc6f0dc3326087ed f17c991e399f7efa fcc95c821776d3fa
--> 6becdf2b: 645c9a62518aef29 6a56519f5bc46bd2 8b2286d6ab66311b a9ebea5e7c5b4b44 bc6f0dc3326087ed f17c991e399f7efa fcc95c821776d3fa
--> a452bad0: 645c9a62518aef29 6a56519f5bc46bd2 8b2286d6ab66311b a9ebea5e7c5b4b44 bc6f0dc3326087ed f17c991e399f7efa fcc95c821776d3fa
CREATE TABLE many (k BIGINT, p AS PROCTIME()) WITH ('connector' = 'datagen', 'rows-per-second' = '100000000', 'number-of-rows' = '300000', 'fields.k.kind' = 'sequence', 'fields.k.start' = '1', 'fields.k.end' = '300000')
--> 0.1.0:
SELECT COUNT(*) FROM many AS l JOIN many FOR SYSTEM_TIME AS OF l.p AS r ON l.k = r.k
--> 0.1.0: 2438f8262afa27f5 2986a6826f317236 52b9ec24827048d7 a4e771f064bd783f dfef5593819294c7
--> 0.2.0: 2438f8262afa27f5 4d475852e01eb319 66ab18710bf7d886 97b974afd0fd3e2d a4e771f064bd783f
--> 6becdf2b: 2438f8262afa27f5 4d475852e01eb319 66ab18710bf7d886 97b974afd0fd3e2d a4e771f064bd783f
--> a452bad0: 2438f8262afa27f5 4d475852e01eb319 66ab18710bf7d886 97b974afd0fd3e2d a4e771f064bd783f
CREATE TABLE whole_milliseconds (d TIMESTAMP(3)) WITH ('connector' = 'filesystem', 'path' = 'sdfs:///whole_milliseconds', 'format' = 'csv')
--> 0.1.0:
INSERT INTO whole_milliseconds VALUES (TIMESTAMP '2024-01-01 00:00:00')
--> 0.1.0: 43a0cb546a1a483f df2642669411cfb1
--> 0.2.0: 43a0cb546a1a483f df2642669411cfb1
--> 6becdf2b: 43a0cb546a1a483f df2642669411cfb1
--> a452bad0: 43a0cb546a1a483f df2642669411cfb1
SELECT CAST(d AS STRING) FROM (SELECT d, TIMESTAMP '2024-01-01 00:00:00.000500' AS c FROM whole_milliseconds) AS s WHERE d < c
--> 0.1.0: a3f54a52478d4ff7 be8586a74dd366d5
--> 0.2.0: a3f54a52478d4ff7 be8586a74dd366d5
--> 6becdf2b: a3f54a52478d4ff7 be8586a74dd366d5
--> a452bad0: a3f54a52478d4ff7 be8586a74dd366d5
SELECT CAST(d AS STRING) FROM whole_milliseconds WHERE d < CASE WHEN TRUE THEN TIMESTAMP '2024-01-01 00:00:00.000500' END
--> 0.1.0: a3f54a52478d4ff7 be8586a74dd366d5
--> 0.2.0: a3f54a52478d4ff7 be8586a74dd366d5
--> 6becdf2b: a3f54a52478d4ff7 be8586a74dd366d5
--> a452bad0: a3f54a52478d4ff7 be8586a74dd366d5
CREATE TABLE long_times (k INT, ts TIMESTAMP(6)) WITH ('connector' = 'filesystem', 'path' = 'sdfs:///digits', 'format' = 'csv')
--> 0.1.0:
INSERT INTO long_times VALUES (1, '2020-01-01 00:00:01.789012'), (2, '2020-01-01 00:00:01.1'), (3, '1969-12-31 23:59:59.5'), (4, NULL)
--> 0.1.0: 43a0cb546a1a483f 8b302a809c9407ad
--> 0.2.0: 43a0cb546a1a483f 8b302a809c9407ad
--> 6becdf2b: 43a0cb546a1a483f 8b302a809c9407ad
--> a452bad0: 43a0cb546a1a483f 8b302a809c9407ad
CREATE TABLE seconds (k INT, ts TIMESTAMP(0), ms AS EXTRACT(MILLISECOND FROM ts), WATERMARK FOR ts AS ts) WITH ('connector' = 'filesystem', 'path' = 'sdfs:///digits', 'format' = 'csv')
--> 0.1.0:
SELECT ts, COUNT(*), SUM(CAST(ms AS INT)) FROM seconds GROUP BY ts
--> 0.1.0: 1cfb741dc781d4e7 3d4b861d4b7d6ac5 67d2de1335edf7d0
--> 0.2.0: 2b9445f11a3abddb 3d4b861d4b7d6ac5 75f30873866d195c
--> 6becdf2b: 2b9445f11a3abddb 3d4b861d4b7d6ac5 75f30873866d195c
--> a452bad0: 2b9445f11a3abddb 3d4b861d4b7d6ac5 75f30873866d195c
SELECT window_start, COUNT(*) FROM TABLE(TUMBLE(TABLE seconds, DESCRIPTOR(ts), INTERVAL '1' SECOND)) GROUP BY window_start, window_end
--> 0.1.0: 2c1eed338b1bda83 3d4b861d4b7d6ac5 4712aaaf077467a7
--> 0.2.0: 33c217801a8fa10c 3d4b861d4b7d6ac5 dc3c289ddaf39058
--> 6becdf2b: 33c217801a8fa10c 3d4b861d4b7d6ac5 dc3c289ddaf39058
--> a452bad0: 33c217801a8fa10c 3d4b861d4b7d6ac5 dc3c289ddaf39058
SELECT l.k, r.ts FROM (SELECT k, PROCTIME() AS p FROM long_times) AS l JOIN seconds FOR SYSTEM_TIME AS OF l.p AS r ON l.k = r.k WHERE l.k < 3
--> 0.1.0: 2f1dfcb29ad3d1b9 3d4b861d4b7d6ac5 b03402b895c99ec0 fe971aa44f1956ad
--> 0.2.0: 0cfd8cf80bd0575c 2f1dfcb29ad3d1b9 3d4b861d4b7d6ac5 f30605748d24451f
--> 6becdf2b: 0cfd8cf80bd0575c 2f1dfcb29ad3d1b9 3d4b861d4b7d6ac5 f30605748d24451f
--> a452bad0: 0cfd8cf80bd0575c 2f1dfcb29ad3d1b9 3d4b861d4b7d6ac5 f30605748d24451f
CREATE TABLE tenths (k INT, ts TIMESTAMP(1)) WITH ('connector' = 'filesystem', 'path' = 'sdfs:///tenths', 'format' = 'csv')
--> 0.1.0:
INSERT INTO tenths SELECT k, ts FROM long_times
--> 0.1.0: 2f1dfcb29ad3d1b9 5c8a49c94d984ef2
--> 0.2.0: 2f1dfcb29ad3d1b9 5c8a49c94d984ef2
--> 6becdf2b: 2f1dfcb29ad3d1b9 5c8a49c94d984ef2
--> a452bad0: 2f1dfcb29ad3d1b9 5c8a49c94d984ef2
INSERT INTO tenths VALUES (5, '2021-01-01 00:00:00.99')
--> 0.1.0: 147938c590ca8eb1 43a0cb546a1a483f
--> 0.2.0: 147938c590ca8eb1 43a0cb546a1a483f
--> 6becdf2b: 147938c590ca8eb1 43a0cb546a1a483f
--> a452bad0: 147938c590ca8eb1 43a0cb546a1a483f
INSERT INTO tenths VALUES (6, TIMESTAMP '2021-01-01 00:00:00.123')
--> 0.1.0: 147938c590ca8eb1 43a0cb546a1a483f
--> 0.2.0: 147938c590ca8eb1 43a0cb546a1a483f
--> 6becdf2b: 147938c590ca8eb1 43a0cb546a1a483f
--> a452bad0: 147938c590ca8eb1 43a0cb546a1a483f
CREATE TABLE tenths_as_written (k INT, ts STRING) WITH ('connector' = 'filesystem', 'path' = 'sdfs:///tenths', 'format' = 'csv')
--> 0.1.0:
SELECT * FROM tenths_as_written
--> 0.1.0: 21fd92592db53386 c36c4e8c79c54ed1
--> 0.2.0: 21fd92592db53386 c36c4e8c79c54ed1
--> 6becdf2b: 21fd92592db53386 c36c4e8c79c54ed1
--> a452bad0: 21fd92592db53386 c36c4e8c79c54ed1
SELECT CAST(TIMESTAMP '9999-12-31 00:00:00.5' AS TIMESTAMP(0)), DATE_BIN(INTERVAL '1' HOUR, TIMESTAMP '1582-10-10 10:10:10'), DATE_BIN(INTERVAL '1' MONTH, TIMESTAMP '1982-10-10 10:10:10')
--> 0.1.0: 43a0cb546a1a483f 985294cb8cd683ba
--> 0.2.0: 43a0cb546a1a483f 985294cb8cd683ba
--> 6becdf2b: 43a0cb546a1a483f 985294cb8cd683ba
--> a452bad0: 43a0cb546a1a483f 985294cb8cd683ba
CREATE TABLE nested_times (a ARRAY<TIMESTAMP(6)>, r ROW<t TIMESTAMP(3)>) WITH ('connector' = 'filesystem', 'path' = 'sdfs:///nested_times', 'format' = 'json')
--> 0.1.0:
INSERT INTO nested_times SELECT ARRAY[TIMESTAMP '2024-01-01 01:02:03.123456'], ROW(TIMESTAMP '2024-01-01 01:02:03.5')
--> 0.1.0: 43a0cb546a1a483f 8822f523cff2c799
--> 0.2.0: 43a0cb546a1a483f 8822f523cff2c799
--> 6becdf2b: 43a0cb546a1a483f 8822f523cff2c799
--> a452bad0: 43a0cb546a1a483f 8822f523cff2c799
SELECT CAST(a[1] AS STRING), CAST(r.t AS STRING) FROM nested_times
--> 0.1.0: 1ce5f8fdd24bf86a c2ebb2e432cc2e45
--> 0.2.0: 1ce5f8fdd24bf86a c2ebb2e432cc2e45
--> 6becdf2b: 1ce5f8fdd24bf86a c2ebb2e432cc2e45
--> a452bad0: 1ce5f8fdd24bf86a c2ebb2e432cc2e45
SELECT DATE_TRUNC('month', TIMESTAMP '9999-12-31 10:00:00'), FLOOR(TIMESTAMP '1500-05-09 01:02:03' TO YEAR), DATE_TRUNC('week', TIMESTAMP '9999-12-31 00:00:00'), DATE_TRUNC('hour', TIMESTAMP '9999-12-31 10:11:12')
--> 0.1.0: 43a0cb546a1a483f 985294cb8cd683ba
--> 0.2.0: 43a0cb546a1a483f 985294cb8cd683ba
--> 6becdf2b: 43a0cb546a1a483f 985294cb8cd683ba
--> a452bad0: 43a0cb546a1a483f 985294cb8cd683ba
SELECT k FROM (VALUES (1, TIMESTAMP '2024-01-01 00:00:00.001'), (2, TIMESTAMP '9999-12-31 00:00:00'), (3, TIMESTAMP '2024-01-01 00:00:00')) AS q (k, ts) WHERE ts < '9999-12-31 00:00:00' AND ts > '2024-01-01 00:00:00.000999'
--> 0.1.0: 43a0cb546a1a483f 985294cb8cd683ba
--> 0.2.0: 43a0cb546a1a483f 985294cb8cd683ba
--> 6becdf2b: 43a0cb546a1a483f 985294cb8cd683ba
--> a452bad0: 43a0cb546a1a483f 985294cb8cd683ba
SELECT k FROM (VALUES (1, TIMESTAMP '2024-01-01 00:00:00'), (2, TIMESTAMP '9999-12-31 00:00:00')) AS q (k, ts) WHERE ts BETWEEN '2024-06-01' AND '9999-12-31' OR ts IN ('2024-01-01 00:00:00', '9998-01-01 00:00:00')
--> 0.1.0: 43a0cb546a1a483f 985294cb8cd683ba
--> 0.2.0: 43a0cb546a1a483f 985294cb8cd683ba
--> 6becdf2b: 43a0cb546a1a483f 985294cb8cd683ba
--> a452bad0: 43a0cb546a1a483f 985294cb8cd683ba
SELECT RANGE(1, 10, 4)
--> 0.1.0: 43a0cb546a1a483f 985294cb8cd683ba
--> 0.2.0: 43a0cb546a1a483f 985294cb8cd683ba
--> 6becdf2b: 43a0cb546a1a483f 985294cb8cd683ba
--> a452bad0: 43a0cb546a1a483f 985294cb8cd683ba
SELECT COUNT(*) FROM (SELECT NOW() AS a, CURRENT_TIMESTAMP AS b FROM (SELECT UNNEST(RANGE(1, 100000)))) AS q WHERE a <> b
--> 0.1.0: 39ba023659191fcb 43a0cb546a1a483f 447121343ba50054
--> 0.2.0: 43a0cb546a1a483f 46ef451af31cae48 6108ce550f3a6c12
--> 6becdf2b: 43a0cb546a1a483f 46ef451af31cae48 6108ce550f3a6c12
--> a452bad0: 43a0cb546a1a483f 46ef451af31cae48 6108ce550f3a6c12
--> script tests/sql/top_n.slt
CREATE TABLE sales (region STRING, product STRING, amount INT, at TIMESTAMP(3), WATERMARK FOR at AS at) WITH ('connector' = 'values', 'rows' = '{"region":"north","product":"a","amount":5,"at":"2024-01-01 00:00:00"}
{"region":"north","product":"b","amount":9,"at":"2024-01-01 00:00:04"}
{"region":"north","product":"c","amount":9,"at":"2024-01-01 00:00:05"}
{"region":"south","product":"a","amount":null,"at":"2024-01-01 00:00:06"}
{"region":"south","product":"b","amount":1,"at":"2024-01-01 00:00:20"}
{"region":"north","product":"a","amount":7,"at":"2024-01-01 00:00:21"}
{"region":null,"product":"d","amount":3,"at":"2024-01-01 00:00:22"}')
--> 0.1.0:
SELECT region, product, amount, n FROM (SELECT *, ROW_NUMBER() OVER (PARTITION BY region ORDER BY amount DESC, product) AS n FROM sales) WHERE n <= 2
--> 0.1.0: 1cd0cf225a8f33b9 22898a4cf361d8d5 6a0540aa5c8933bf
--> 0.2.0: 6a0540aa5c8933bf cbb39c7d3eb710ee e61909917d1984dc
--> 6becdf2b: 6a0540aa5c8933bf cbb39c7d3eb710ee e61909917d1984dc
--> a452bad0: 6a0540aa5c8933bf cbb39c7d3eb710ee e61909917d1984dc
SELECT region, product FROM (SELECT *, ROW_NUMBER() OVER (PARTITION BY region ORDER BY at DESC) AS n FROM sales) WHERE n = 1
--> 0.1.0: 162647a4236eadc4 3cd6a24c1164f7f8 6a0540aa5c8933bf
--> 0.2.0: 6a0540aa5c8933bf 9d616de388a9fc31 e749d37c60332be7
--> 6becdf2b: 6a0540aa5c8933bf 9d616de388a9fc31 e749d37c60332be7
--> a452bad0: 6a0540aa5c8933bf 9d616de388a9fc31 e749d37c60332be7
SELECT region, product, n FROM (SELECT *, RANK() OVER (PARTITION BY region ORDER BY amount DESC) AS n FROM sales) WHERE n < 3
--> 0.1.0: 1d8b796ecea3d7fb 6a0540aa5c8933bf 8036eddfc9ecf804
--> 0.2.0: 63cf25e8ec2382eb 6a0540aa5c8933bf ac987f7409ab121b
--> 6becdf2b: 63cf25e8ec2382eb 6a0540aa5c8933bf ac987f7409ab121b
--> a452bad0: 63cf25e8ec2382eb 6a0540aa5c8933bf ac987f7409ab121b
SELECT region, product, n FROM (SELECT *, DENSE_RANK() OVER (PARTITION BY region ORDER BY amount DESC) AS n FROM sales) WHERE n < 3 AND product <> 'b'
--> 0.1.0: 66d4741244b482d8 6a0540aa5c8933bf 78cbd7addbf4c483
--> 0.2.0: 6a0540aa5c8933bf 8105031fa88eb8c2 da70d1080b453eea
--> 6becdf2b: 6a0540aa5c8933bf 8105031fa88eb8c2 da70d1080b453eea
--> a452bad0: 6a0540aa5c8933bf 8105031fa88eb8c2 da70d1080b453eea
SELECT region, product FROM sales QUALIFY ROW_NUMBER() OVER (PARTITION BY region ORDER BY amount, product) = 2
--> 0.1.0: 6a0540aa5c8933bf 6b0eb0faab228785 7f3e3197adabd073
--> 0.2.0: 3e9718f0fabe9bd6 6a0540aa5c8933bf ee7baca6a6b379ba
--> 6becdf2b: 3e9718f0fabe9bd6 6a0540aa5c8933bf ee7baca6a6b379ba
--> a452bad0: 3e9718f0fabe9bd6 6a0540aa5c8933bf ee7baca6a6b379ba
CREATE VIEW totals AS SELECT product, SUM(amount) AS total FROM sales GROUP BY product
--> 0.1.0:
SELECT product, total, n FROM (SELECT *, ROW_NUMBER() OVER (ORDER BY total DESC, product) AS n FROM totals) WHERE n <= 3
--> 0.1.0: 150db1733a265c4a 3750401a35c0ad2f 6a0540aa5c8933bf f25725edfd74662c
--> 0.2.0: 6a0540aa5c8933bf 6df7aa32f8c08858 baf1298218ffa4c3 fc043507c164fa5b
--> 6becdf2b: 6a0540aa5c8933bf 6df7aa32f8c08858 baf1298218ffa4c3 fc043507c164fa5b
--> a452bad0: 6a0540aa5c8933bf 6df7aa32f8c08858 baf1298218ffa4c3 fc043507c164fa5b
SELECT total FROM (SELECT *, ROW_NUMBER() OVER (ORDER BY total DESC, product) AS n FROM totals) WHERE n BETWEEN 2 AND 3
--> 0.1.0: 150db1733a265c4a 3750401a35c0ad2f 6a0540aa5c8933bf f25725edfd74662c
--> 0.2.0: 6a0540aa5c8933bf 6df7aa32f8c08858 baf1298218ffa4c3 fc043507c164fa5b
--> 6becdf2b: 6a0540aa5c8933bf 6df7aa32f8c08858 baf1298218ffa4c3 fc043507c164fa5b
--> a452bad0: 6a0540aa5c8933bf 6df7aa32f8c08858 baf1298218ffa4c3 fc043507c164fa5b
SELECT region, amount, SUM(amount) OVER (PARTITION BY region ORDER BY at ROWS BETWEEN 1 PRECEDING AND CURRENT ROW), LAG(product) OVER (PARTITION BY region ORDER BY at) FROM sales
--> 0.1.0: 202145579307defe 503aac3b7f1e5675 6a0540aa5c8933bf
--> 0.2.0: 6a0540aa5c8933bf 8e4f9ae7e11815fd bb5a5a88bcbd1aea
--> 6becdf2b: 6a0540aa5c8933bf 8e4f9ae7e11815fd bb5a5a88bcbd1aea
--> a452bad0: 6a0540aa5c8933bf 8e4f9ae7e11815fd bb5a5a88bcbd1aea
SELECT product, total, SUM(total) OVER (ORDER BY total), COUNT(*) OVER () FROM totals
--> 0.1.0: 4cf2f934d2a69f6d 6a0540aa5c8933bf b806dc92362cbbea cfe3313ae898df66 f25725edfd74662c
--> 0.2.0: 06091a5fa1f178f6 56aeffd7ab562cec 6a0540aa5c8933bf 6a798d9514cbceab baf1298218ffa4c3
--> 6becdf2b: 06091a5fa1f178f6 56aeffd7ab562cec 6a0540aa5c8933bf 6a798d9514cbceab baf1298218ffa4c3
--> a452bad0: 06091a5fa1f178f6 56aeffd7ab562cec 6a0540aa5c8933bf 6a798d9514cbceab baf1298218ffa4c3
CREATE TABLE arrivals (n INT, pt AS PROCTIME()) WITH ('connector' = 'values', 'rows' = '
{"n": 2}
{"n": 9}
{"n": 1}
{"n": 5}')
--> 0.1.0:
SELECT n FROM arrivals ORDER BY pt DESC LIMIT 1
--> 0.1.0: 3e32f6bcb2a4e6f1 44808c8dffb42898 562391c84bd62649 d0d2bb85a9e44538
--> 0.2.0: 3e32f6bcb2a4e6f1 44808c8dffb42898 78f193fcd6f86f39 e30d24c03c157f8f
--> 6becdf2b: 3e32f6bcb2a4e6f1 44808c8dffb42898 78f193fcd6f86f39 e30d24c03c157f8f
--> a452bad0: 3e32f6bcb2a4e6f1 44808c8dffb42898 78f193fcd6f86f39 e30d24c03c157f8f
SELECT SUM(n) FROM (SELECT n FROM arrivals ORDER BY pt LIMIT 2) AS t
--> 0.1.0: 3e32f6bcb2a4e6f1 44808c8dffb42898 64190dae69ddfe0b 794a1644692cbd90 7cc9daa2d314b9e8
--> 0.2.0: 3e32f6bcb2a4e6f1 44808c8dffb42898 7d98592d28bc61bc a557ec42b837e19a ab3900fcfcc3c927
--> 6becdf2b: 3e32f6bcb2a4e6f1 44808c8dffb42898 7d98592d28bc61bc a557ec42b837e19a ab3900fcfcc3c927
--> a452bad0: 3e32f6bcb2a4e6f1 44808c8dffb42898 7d98592d28bc61bc a557ec42b837e19a ab3900fcfcc3c927
--> script tests/sql/unnest.slt
CREATE TABLE orders (id INT, shop STRING, amount INT, tags ARRAY<STRING>, ts TIMESTAMP(3), WATERMARK FOR ts AS ts)
WITH ('connector' = 'values', 'rows' = '
{"id": 1, "shop": "a", "amount": 10, "tags": ["x", "y"], "ts": "2024-01-01 00:00:01"}
{"id": 2, "shop": "a", "amount": 30, "tags": [], "ts": "2024-01-01 00:00:02"}
{"id": 3, "shop": "b", "amount": 10, "ts": "2024-01-01 00:00:03"}
{"id": 4, "amount": 50, "tags": ["x", null], "ts": "2024-01-01 00:00:11"}')
--> 0.1.0:
CREATE VIEW shops AS SELECT shop, SUM(amount) AS total, MAX(ts) AS latest FROM orders GROUP BY shop
--> 0.1.0:
SELECT id, tag FROM orders CROSS JOIN UNNEST(tags) AS u (tag)
--> 0.1.0: 12fbfbd8e84eea45 d63bc052add7df46
--> 0.2.0: 12fbfbd8e84eea45 d63bc052add7df46
--> 6becdf2b: 12fbfbd8e84eea45 d63bc052add7df46
--> a452bad0: 12fbfbd8e84eea45 d63bc052add7df46
SELECT id, tag FROM orders LEFT JOIN UNNEST(tags) AS u (tag) ON TRUE
--> 0.1.0: 12fbfbd8e84eea45 d63bc052add7df46
--> 0.2.0: 12fbfbd8e84eea45 d63bc052add7df46
--> 6becdf2b: 12fbfbd8e84eea45 d63bc052add7df46
--> a452bad0: 12fbfbd8e84eea45 d63bc052add7df46
SELECT shop, UNNEST(ARRAY[total, -total]) FROM shops WHERE shop = 'a'
--> 0.1.0: 12fbfbd8e84eea45 367ba9623dea8a34 3d51fd16625437c1
--> 0.2.0: 12fbfbd8e84eea45 9a0da7d78de07a66 fd6dcde10db7beba
--> 6becdf2b: 12fbfbd8e84eea45 9a0da7d78de07a66 fd6dcde10db7beba
--> a452bad0: 12fbfbd8e84eea45 9a0da7d78de07a66 fd6dcde10db7beba
SELECT id, tag, place FROM orders LEFT JOIN UNNEST(tags) WITH ORDINALITY AS u (tag, place) ON TRUE
--> 0.1.0: 12fbfbd8e84eea45 d63bc052add7df46
--> 0.2.0: 12fbfbd8e84eea45 d63bc052add7df46
--> 6becdf2b: 12fbfbd8e84eea45 d63bc052add7df46
--> a452bad0: 12fbfbd8e84eea45 d63bc052add7df46
SELECT a, b, place FROM orders, UNNEST(ARRAY[ROW(id, shop), ROW(amount, shop)]) WITH ORDINALITY AS u (a, b, place) WHERE id = 2
--> 0.1.0: 12fbfbd8e84eea45 d63bc052add7df46
--> 0.2.0: 12fbfbd8e84eea45 d63bc052add7df46
--> 6becdf2b: 12fbfbd8e84eea45 d63bc052add7df46
--> a452bad0: 12fbfbd8e84eea45 d63bc052add7df46
--> script tests/sql/updates.slt
CREATE TABLE orders (id INT, shop STRING, amount INT, tags ARRAY<STRING>, ts TIMESTAMP(3), WATERMARK FOR ts AS ts)
WITH ('connector' = 'values', 'rows' = '
{"id": 1, "shop": "a", "amount": 10, "tags": ["x", "y"], "ts": "2024-01-01 00:00:01"}
{"id": 2, "shop": "a", "amount": 30, "tags": [], "ts": "2024-01-01 00:00:02"}
{"id": 3, "shop": "b", "amount": 10, "ts": "2024-01-01 00:00:03"}
{"id": 4, "amount": 50, "tags": ["x", null], "ts": "2024-01-01 00:00:11"}')
--> 0.1.0:
CREATE VIEW shops AS SELECT shop, SUM(amount) AS total, MAX(ts) AS latest FROM orders GROUP BY shop
--> 0.1.0:
SELECT shop, GROUPING(shop), SUM(amount) FROM orders GROUP BY ROLLUP (shop)
--> 0.1.0: 00401d1e5d16cfe4 12fbfbd8e84eea45 632f514db736fe38 caaadb446228415a
--> 0.2.0: 12fbfbd8e84eea45 40b52aae2ccebad8 7802c60ee878ee27 f8647f57e998022f
--> 6becdf2b: 12fbfbd8e84eea45 40b52aae2ccebad8 7802c60ee878ee27 f8647f57e998022f
--> a452bad0: 12fbfbd8e84eea45 40b52aae2ccebad8 7802c60ee878ee27 f8647f57e998022f
SELECT shop, COUNT(*) > 0 FROM orders GROUP BY ROLLUP (shop) HAVING shop = 'a'
--> 0.1.0: 12fbfbd8e84eea45 2c5e6644fe338eab 98320f3f0741858c a094a774b5685997
--> 0.2.0: 12fbfbd8e84eea45 32008531c60bb43a 6dbe602f6d798118 aa07a43c97b7a767
--> 6becdf2b: 12fbfbd8e84eea45 32008531c60bb43a 6dbe602f6d798118 aa07a43c97b7a767
--> a452bad0: 12fbfbd8e84eea45 32008531c60bb43a 6dbe602f6d798118 aa07a43c97b7a767
SELECT n FROM (SELECT COUNT(*) AS n, CAST(NULL AS INT) AS x FROM orders HAVING COUNT(*) < 100) WHERE x IN (1, 4)
--> 0.1.0: 12fbfbd8e84eea45 b89f926b337e50a2 cdeaca6dcdf8b16d
--> 0.2.0: 12fbfbd8e84eea45 443bdc5e4960deb5 abc68b68bae28099
--> 6becdf2b: 12fbfbd8e84eea45 443bdc5e4960deb5 abc68b68bae28099
--> a452bad0: 12fbfbd8e84eea45 443bdc5e4960deb5 abc68b68bae28099
SELECT COUNT(*) FROM shops GROUP BY GROUPING SETS ((shop), (), ())
--> 0.1.0: 0ecb77895c22780a 12fbfbd8e84eea45 1e701a53cb0c7fe9 7fae2556dea09f8e 914e012f971d5516
--> 0.2.0: 0fbffe8ec1942710 12fbfbd8e84eea45 7ab8bf9d650b6822 b29ec5dbc32066cc dadf8ac799a446fe
--> 6becdf2b: 0fbffe8ec1942710 12fbfbd8e84eea45 7ab8bf9d650b6822 b29ec5dbc32066cc dadf8ac799a446fe
--> a452bad0: 0fbffe8ec1942710 12fbfbd8e84eea45 7ab8bf9d650b6822 b29ec5dbc32066cc dadf8ac799a446fe
SET 'execution.runtime-mode' = 'streaming';
SELECT shop, COUNT(*) FROM shops WHERE total = 30 GROUP BY CUBE (shop, total)
--> 0.1.0: 12fbfbd8e84eea45 3d51fd16625437c1 55c3524ca5bc8b65 7a70e3105e4d45ec b4f788f6627db963
--> 0.2.0: 09f497ff70977a6b 1138da646dd3c188 12fbfbd8e84eea45 4a45bfe8572379c7 fd6dcde10db7beba
--> 6becdf2b: 09f497ff70977a6b 1138da646dd3c188 12fbfbd8e84eea45 4a45bfe8572379c7 fd6dcde10db7beba
--> a452bad0: 09f497ff70977a6b 1138da646dd3c188 12fbfbd8e84eea45 4a45bfe8572379c7 fd6dcde10db7beba
SELECT EXTRACT(SECOND FROM window_start), shop, COUNT(*)
FROM TABLE(TUMBLE(TABLE orders, DESCRIPTOR(ts), INTERVAL '10' SECOND))
GROUP BY window_start, window_end, ROLLUP (shop)
--> 0.1.0: 12fbfbd8e84eea45 44904e9d232cfcc3 fe43de40f8a126e4
--> 0.2.0: 12fbfbd8e84eea45 4cbdf075fd62ace8 a2778bdf1e76af1a
--> 6becdf2b: 12fbfbd8e84eea45 4cbdf075fd62ace8 a2778bdf1e76af1a
--> a452bad0: 12fbfbd8e84eea45 4cbdf075fd62ace8 a2778bdf1e76af1a
SET 'execution.runtime-mode' = 'streaming';
SELECT amount FROM orders EXCEPT ALL SELECT total FROM shops
--> 0.1.0: 12fbfbd8e84eea45 3d51fd16625437c1 83e1c70db62b910e 8935353cb6dbf859 8ea9bed0a8681f16 9cda28d779f583d5
--> 0.2.0: 0529839684511751 12fbfbd8e84eea45 222e786db059b4dd 518b8c9456bb0e11 aaafbe936cf05f59 fd6dcde10db7beba
--> 6becdf2b: 0529839684511751 12fbfbd8e84eea45 222e786db059b4dd 518b8c9456bb0e11 aaafbe936cf05f59 fd6dcde10db7beba
--> a452bad0: 0529839684511751 12fbfbd8e84eea45 222e786db059b4dd 518b8c9456bb0e11 aaafbe936cf05f59 fd6dcde10db7beba
SET 'execution.runtime-mode' = 'streaming';
SELECT amount FROM orders INTERSECT ALL SELECT total FROM shops
--> 0.1.0: 12fbfbd8e84eea45 3d51fd16625437c1 4da186415672fe49 8935353cb6dbf859 95bebfab9634e01e 9cda28d779f583d5
--> 0.2.0: 12fbfbd8e84eea45 222e786db059b4dd 518b8c9456bb0e11 8e3eabf709f12772 ee273b0f9c305935 fd6dcde10db7beba
--> 6becdf2b: 12fbfbd8e84eea45 222e786db059b4dd 518b8c9456bb0e11 8e3eabf709f12772 ee273b0f9c305935 fd6dcde10db7beba
--> a452bad0: 12fbfbd8e84eea45 222e786db059b4dd 518b8c9456bb0e11 8e3eabf709f12772 ee273b0f9c305935 fd6dcde10db7beba
SELECT id FROM orders WHERE amount > (SELECT AVG(amount) FROM orders)
--> 0.1.0: 12fbfbd8e84eea45 36e78bbca571a718 6b23ed237d50962a 882d82b001efe4a8
--> 0.2.0: 12fbfbd8e84eea45 1e5fa95f7be947bf 3348636bca50e09d 7b1516613c1d90cc
--> 6becdf2b: 12fbfbd8e84eea45 1e5fa95f7be947bf 3348636bca50e09d 7b1516613c1d90cc
--> a452bad0: 12fbfbd8e84eea45 1e5fa95f7be947bf 3348636bca50e09d 7b1516613c1d90cc
SELECT shop, total * 4 / (SELECT COUNT(*) FROM orders) FROM shops
--> 0.1.0: 12fbfbd8e84eea45 3d51fd16625437c1 55f15c83ba81f95c 609eac23d6dbd297 cdeaca6dcdf8b16d
--> 0.2.0: 12fbfbd8e84eea45 443bdc5e4960deb5 a7c82789530e34de d25e0b3c0bb824d9 fd6dcde10db7beba
--> 6becdf2b: 12fbfbd8e84eea45 443bdc5e4960deb5 a7c82789530e34de d25e0b3c0bb824d9 fd6dcde10db7beba
--> a452bad0: 12fbfbd8e84eea45 443bdc5e4960deb5 a7c82789530e34de d25e0b3c0bb824d9 fd6dcde10db7beba
SELECT id, (SELECT total FROM shops WHERE shop = 'a'), (SELECT total FROM shops WHERE shop = 'z')
FROM orders WHERE id = 1
--> 0.1.0: 12fbfbd8e84eea45 232850a215c34765 50a3d34e373e3614 6b6c27f2fddbdfdc 8be163f17af0f607 ada8939d2db7dfd2 ae4cd0ab50f7ccdd db6e593b80dd6aef
--> 0.2.0: 03ad6a9431043139 0485b339eefcfb9f 12fbfbd8e84eea45 43048bd773fdb02d 636b1c07e1a0bad6 a936d1460aec07f4 f9f5ef91f432cfe3 fa370b11291be022
--> 6becdf2b: 03ad6a9431043139 0485b339eefcfb9f 12fbfbd8e84eea45 43048bd773fdb02d 636b1c07e1a0bad6 a936d1460aec07f4 f9f5ef91f432cfe3 fa370b11291be022
--> a452bad0: 03ad6a9431043139 0485b339eefcfb9f 12fbfbd8e84eea45 43048bd773fdb02d 636b1c07e1a0bad6 a936d1460aec07f4 f9f5ef91f432cfe3 fa370b11291be022
SELECT id, (SELECT COUNT(*) FROM orders p WHERE p.shop = o.shop) FROM orders o
--> 0.1.0: 12fbfbd8e84eea45 25996562bd0ee12e ca5c4ec1b0ccc465 cdaa335abf555faf
--> 0.2.0: 12fbfbd8e84eea45 2ac16fd0918dad4a aa6ab34dc43d96f8 f40d251cfdb18d80
--> 6becdf2b: 12fbfbd8e84eea45 2ac16fd0918dad4a aa6ab34dc43d96f8 f40d251cfdb18d80
--> a452bad0: 12fbfbd8e84eea45 2ac16fd0918dad4a aa6ab34dc43d96f8 f40d251cfdb18d80
SELECT id, shop IN (SELECT shop FROM shops WHERE total > 30), shop NOT IN (SELECT shop FROM shops WHERE total < 0)
FROM orders
--> 0.1.0: 12fbfbd8e84eea45 19d64b00f69d2bf1 3b9b9d33ed67ff57 3d51fd16625437c1 514408f56642e2fa 6d84304f5acbcb7b 897db2d787127c48 953a4d4473e83ba3 9e356c4399870039
--> 0.2.0: 0964f1d75cfe4a45 12fbfbd8e84eea45 2c524a77bd2f1e45 42df4ded2d5298f2 58dc7a899f6e21df 8f35beb84c87f52b e94d42b65ea29993 edb7efc36cb2c8a8 fd6dcde10db7beba
--> 6becdf2b: 0964f1d75cfe4a45 12fbfbd8e84eea45 2c524a77bd2f1e45 42df4ded2d5298f2 58dc7a899f6e21df 8f35beb84c87f52b e94d42b65ea29993 edb7efc36cb2c8a8 fd6dcde10db7beba
--> a452bad0: 0964f1d75cfe4a45 12fbfbd8e84eea45 2c524a77bd2f1e45 42df4ded2d5298f2 58dc7a899f6e21df 8f35beb84c87f52b e94d42b65ea29993 edb7efc36cb2c8a8 fd6dcde10db7beba
SELECT id FROM orders o WHERE id = 4 OR EXISTS (SELECT 1 FROM shops s WHERE s.shop = o.shop AND total = 10)
--> 0.1.0: 12fbfbd8e84eea45 3d51fd16625437c1 64f4b93c0388be97 9e356c4399870039
--> 0.2.0: 12fbfbd8e84eea45 422475e01dbe431a 8f35beb84c87f52b fd6dcde10db7beba
--> 6becdf2b: 12fbfbd8e84eea45 422475e01dbe431a 8f35beb84c87f52b fd6dcde10db7beba
--> a452bad0: 12fbfbd8e84eea45 422475e01dbe431a 8f35beb84c87f52b fd6dcde10db7beba
SELECT COUNT(*) FILTER (WHERE amount IN (SELECT total FROM shops)) FROM orders
--> 0.1.0: 12fbfbd8e84eea45 1aa2f9e568e57d45 2c3b6fd8b47d2fd7 3b753a4dcc93c4b5 3d51fd16625437c1 8784d213c84fd848 92701ae855bba477
--> 0.2.0: 10e0124bd9820e25 12fbfbd8e84eea45 2a3a64db9a482313 7ca1224c2767358d b3e6f89276d3725f e5d650c054558f89 fd6dcde10db7beba
--> 6becdf2b: 10e0124bd9820e25 12fbfbd8e84eea45 2a3a64db9a482313 7ca1224c2767358d b3e6f89276d3725f e5d650c054558f89 fd6dcde10db7beba
--> a452bad0: 10e0124bd9820e25 12fbfbd8e84eea45 2a3a64db9a482313 7ca1224c2767358d b3e6f89276d3725f e5d650c054558f89 fd6dcde10db7beba
SELECT id FROM orders WHERE amount >= ALL (SELECT total FROM shops)
--> 0.1.0: 12fbfbd8e84eea45 3d51fd16625437c1 4cf6daf719a6ee4c 7f471c64be26122f 9f36e8258a21071b bb89cbc79a352e8c
--> 0.2.0: 12fbfbd8e84eea45 29dd9b1ded42d10d 2fd71ad50b400989 42bdd52edb9b8021 f411d9f3cb7c99c9 fd6dcde10db7beba
--> 6becdf2b: 12fbfbd8e84eea45 29dd9b1ded42d10d 2fd71ad50b400989 42bdd52edb9b8021 f411d9f3cb7c99c9 fd6dcde10db7beba
--> a452bad0: 12fbfbd8e84eea45 51546e30384f31d5 7e6e48aa168e470d 984dab67a23b3a3f cda580da95fea7ed e33194b6f8a37ae1 fd6dcde10db7beba
SELECT BOOL_AND(total > 10), BOOL_OR(total = 30), LISTAGG(shop, '-' ORDER BY total),
  FIRST_VALUE(shop ORDER BY total), CARDINALITY(ARRAY_AGG(DISTINCT total > 10)) FROM shops
--> 0.1.0: 12fbfbd8e84eea45 1d25352426014b0a 3d51fd16625437c1 66551be2731c1c1f
--> 0.2.0: 12fbfbd8e84eea45 3fdbfea65a38bdcd 5af1135c37950d54 fd6dcde10db7beba
--> 6becdf2b: 12fbfbd8e84eea45 3fdbfea65a38bdcd 5af1135c37950d54 fd6dcde10db7beba
--> a452bad0: 12fbfbd8e84eea45 3fdbfea65a38bdcd 5af1135c37950d54 fd6dcde10db7beba
SELECT EXTRACT(SECOND FROM window_start), SUM(total)
FROM TABLE(TUMBLE(TABLE shops, DESCRIPTOR(latest), INTERVAL '10' SECOND)) GROUP BY window_start, window_end
--> 0.1.0: 12fbfbd8e84eea45 8ab83adf9c8512a0 9e13061eca7844f6 c871c3ccbab03aad
--> 0.2.0: 12fbfbd8e84eea45 25d5f45a5f5de89e 8d506b343aa2ab6b f7b3b9e211b3ff6f
--> 6becdf2b: 12fbfbd8e84eea45 25d5f45a5f5de89e 8d506b343aa2ab6b f7b3b9e211b3ff6f
--> a452bad0: 12fbfbd8e84eea45 25d5f45a5f5de89e 8d506b343aa2ab6b f7b3b9e211b3ff6f
CREATE TABLE in_parquet (shop STRING, total BIGINT)
WITH ('connector' = 'filesystem', 'path' = 'sdfs:///parquet', 'format' = 'parquet', 'changelog.column' = 'op')
--> 0.1.0:
INSERT INTO in_parquet SELECT shop, total FROM shops
--> 0.1.0: 12fbfbd8e84eea45 3d51fd16625437c1 7f1f41e0eee75a0f
--> 0.2.0: 12fbfbd8e84eea45 893f92fac7c03fbd fd6dcde10db7beba
--> 6becdf2b: 12fbfbd8e84eea45 893f92fac7c03fbd fd6dcde10db7beba
--> a452bad0: 12fbfbd8e84eea45 893f92fac7c03fbd fd6dcde10db7beba
SELECT * FROM in_parquet
--> 0.1.0: 7f6de135fd674fbd a351f20db2e14c96 e69ae36ee3047243
--> 0.2.0: 3e5389c4daaa32af 7f6de135fd674fbd e8e0f12b07b81760
--> 6becdf2b: 3e5389c4daaa32af 7f6de135fd674fbd e8e0f12b07b81760
--> a452bad0: 3e5389c4daaa32af 7f6de135fd674fbd e8e0f12b07b81760
CREATE TABLE in_json (shop STRING, total BIGINT)
WITH ('connector' = 'filesystem', 'path' = 'sdfs:///json', 'format' = 'json', 'changelog.column' = 'op')
--> 0.1.0:
INSERT INTO in_json SELECT shop, total FROM shops
--> 0.1.0: 12fbfbd8e84eea45 3d51fd16625437c1 fc5309c3c93cb888
--> 0.2.0: 12fbfbd8e84eea45 55ae91171527559c fd6dcde10db7beba
--> 6becdf2b: 12fbfbd8e84eea45 55ae91171527559c fd6dcde10db7beba
--> a452bad0: 12fbfbd8e84eea45 55ae91171527559c fd6dcde10db7beba
SELECT * FROM in_json
--> 0.1.0: 02a025bf705f250e e34099a97829fdea f97ec74ba389f8cf
--> 0.2.0: 2a57a29f9fdd5ef2 ab1ed55e29cf5b0a e34099a97829fdea
--> 6becdf2b: 2a57a29f9fdd5ef2 ab1ed55e29cf5b0a e34099a97829fdea
--> a452bad0: 2a57a29f9fdd5ef2 ab1ed55e29cf5b0a e34099a97829fdea
CREATE TABLE lines (op STRING, shop STRING, total BIGINT)
WITH ('connector' = 'filesystem', 'path' = 'sdfs:///json', 'format' = 'json')
--> 0.1.0:
INSERT INTO lines VALUES ('+U', 'a', 41), ('-U', 'a', 40), ('-D', NULL, 50), ('+I', 'b', 10), ('-D', 'never', 1)
--> 0.1.0: 07c7164735841f28 43a0cb546a1a483f
--> 0.2.0: 07c7164735841f28 43a0cb546a1a483f
--> 6becdf2b: 07c7164735841f28 43a0cb546a1a483f
--> a452bad0: 07c7164735841f28 43a0cb546a1a483f
SELECT * FROM in_json
--> 0.1.0: 02a025bf705f250e e34099a97829fdea f97ec74ba389f8cf
--> 0.2.0: 2a57a29f9fdd5ef2 ab1ed55e29cf5b0a e34099a97829fdea
--> 6becdf2b: 2a57a29f9fdd5ef2 ab1ed55e29cf5b0a e34099a97829fdea
--> a452bad0: 2a57a29f9fdd5ef2 ab1ed55e29cf5b0a e34099a97829fdea
SELECT DISTINCT shop, total FROM in_json
--> 0.1.0: 02a025bf705f250e 1167fcec2862337c 6f6dba3acc0e3c24 e34099a97829fdea
--> 0.2.0: 10e87088446a91f3 69520da5cff01386 ab1ed55e29cf5b0a e34099a97829fdea
--> 6becdf2b: 10e87088446a91f3 69520da5cff01386 ab1ed55e29cf5b0a e34099a97829fdea
--> a452bad0: 10e87088446a91f3 69520da5cff01386 ab1ed55e29cf5b0a e34099a97829fdea
INSERT INTO lines VALUES ('u', 'a', 1)
--> 0.1.0: 07c7164735841f28 43a0cb546a1a483f
--> 0.2.0: 07c7164735841f28 43a0cb546a1a483f
--> 6becdf2b: 07c7164735841f28 43a0cb546a1a483f
--> a452bad0: 07c7164735841f28 43a0cb546a1a483f
SELECT UNNEST(ARRAY[id + 0.25]), UNNEST(ARRAY[CAST(id + 0.25 AS INT)]) FROM orders WHERE id = 1
--> 0.1.0: 12fbfbd8e84eea45 d63bc052add7df46
--> 0.2.0: 12fbfbd8e84eea45 d63bc052add7df46
--> 6becdf2b: 12fbfbd8e84eea45 d63bc052add7df46
--> a452bad0: 12fbfbd8e84eea45 d63bc052add7df46
SELECT SUM(CASE WHEN amount IN (SELECT total FROM shops) THEN 1 ELSE 0 END),
  SUM(CASE WHEN amount IN (SELECT amount FROM orders) THEN 1 ELSE 0 END) FROM orders
--> 0.1.0: 12fbfbd8e84eea45 1aa2f9e568e57d45 2c3b6fd8b47d2fd7 363552626c3bb0fd 3d51fd16625437c1 72ce1d4a8f07c0c0 8784d213c84fd848 97d567229008be1b bd9b03bc4a10b30b ee1216a43b06dabe
--> 0.2.0: 10e0124bd9820e25 12fbfbd8e84eea45 2a3a64db9a482313 64dcc2eaf9ad6fad 7ca1224c2767358d 8baf29acc73aa2d3 a66e30af8d0b50a1 c8386cb0f3ca5f4b d26b70184e3aeca0 fd6dcde10db7beba
--> 6becdf2b: 10e0124bd9820e25 12fbfbd8e84eea45 2a3a64db9a482313 64dcc2eaf9ad6fad 7ca1224c2767358d 8baf29acc73aa2d3 a66e30af8d0b50a1 c8386cb0f3ca5f4b d26b70184e3aeca0 fd6dcde10db7beba
--> a452bad0: 10e0124bd9820e25 12fbfbd8e84eea45 2a3a64db9a482313 64dcc2eaf9ad6fad 7ca1224c2767358d 8baf29acc73aa2d3 a66e30af8d0b50a1 c8386cb0f3ca5f4b d26b70184e3aeca0 fd6dcde10db7beba
SELECT COUNT(DISTINCT id), SUM(total) FROM (SELECT UUID() AS id, total FROM shops WHERE total > RANDOM()) AS t
--> 0.1.0: 12fbfbd8e84eea45 2ab387011fbcb79e 3d51fd16625437c1 7b6fef9fb1a5ddde c88d53004e218512 d39b31f0c86347c2
--> 0.2.0: 12fbfbd8e84eea45 3178becb2e28053a a3aed3f26891aa9e dabaf9c4d942bd6f f002edc62fc6da07 fd6dcde10db7beba
--> 6becdf2b: 12fbfbd8e84eea45 3178becb2e28053a a3aed3f26891aa9e dabaf9c4d942bd6f f002edc62fc6da07 fd6dcde10db7beba
--> a452bad0: 12fbfbd8e84eea45 3178becb2e28053a a3aed3f26891aa9e dabaf9c4d942bd6f f002edc62fc6da07 fd6dcde10db7beba
CREATE TABLE prices (item STRING, price BIGINT, PRIMARY KEY (item) NOT ENFORCED) WITH ('connector' = 'filesystem',
'path' = 'sdfs:///prices', 'format' = 'csv', 'changelog.column' = 'op', 'changelog.mode' = 'upsert')
--> 0.1.0:
CREATE TABLE price_lines (op STRING, item STRING, price BIGINT)
WITH ('connector' = 'filesystem', 'path' = 'sdfs:///prices', 'format' = 'csv')
--> 0.1.0:
INSERT INTO price_lines VALUES ('+I', 'a', 1), ('+I', 'c', 9), ('+I', 'd', 2), ('+U', 'c', 3), ('-D', 'd', NULL)
--> 0.1.0: 088da08575d3af8f 43a0cb546a1a483f
--> 0.2.0: 088da08575d3af8f 43a0cb546a1a483f
--> 6becdf2b: 088da08575d3af8f 43a0cb546a1a483f
--> a452bad0: 088da08575d3af8f 43a0cb546a1a483f
SELECT * FROM prices
--> 0.1.0: 13e26cc4ae7ff540 70f256f169baa657 dadc88b47e449465
--> 0.2.0: 13e26cc4ae7ff540 742b964f3b8a89d6 7ab2c290461fcd1f
--> 6becdf2b: 13e26cc4ae7ff540 742b964f3b8a89d6 7ab2c290461fcd1f
--> a452bad0: 13e26cc4ae7ff540 742b964f3b8a89d6 7ab2c290461fcd1f
INSERT INTO prices SELECT shop, total FROM shops WHERE shop IS NOT NULL
--> 0.1.0: 12fbfbd8e84eea45 138c3491fdef4407 3d51fd16625437c1 54f2e155c2c39e1d cfb64971f5ea892c
--> 0.2.0: 12fbfbd8e84eea45 1e8a3b958bc87539 39704e9084f149ff 73955da375cb3c26 fd6dcde10db7beba
--> 6becdf2b: 12fbfbd8e84eea45 1e8a3b958bc87539 39704e9084f149ff 73955da375cb3c26 fd6dcde10db7beba
--> a452bad0: 12fbfbd8e84eea45 1e8a3b958bc87539 39704e9084f149ff 73955da375cb3c26 fd6dcde10db7beba
SELECT * FROM prices WHERE price < 20
--> 0.1.0: 13e26cc4ae7ff540 70f256f169baa657 dadc88b47e449465
--> 0.2.0: 13e26cc4ae7ff540 742b964f3b8a89d6 7ab2c290461fcd1f
--> 6becdf2b: 13e26cc4ae7ff540 742b964f3b8a89d6 7ab2c290461fcd1f
--> a452bad0: 13e26cc4ae7ff540 742b964f3b8a89d6 7ab2c290461fcd1f
SELECT SECOND(SESSION_START(latest, INTERVAL '1' SECOND)), SUM(total) FROM shops GROUP BY SESSION(latest, INTERVAL '1' SECOND)
--> 0.1.0: 03ede6ae06aab7b3 12fbfbd8e84eea45 71531cc11773a060 8ab83adf9c8512a0 999f7af8cb9b9690
--> 0.2.0: 12fbfbd8e84eea45 25d5f45a5f5de89e 791e6d5b0c82431c 8989228f0072d136 b73a83a228f74f1c
--> 6becdf2b: 12fbfbd8e84eea45 25d5f45a5f5de89e 791e6d5b0c82431c 8989228f0072d136 b73a83a228f74f1c
--> a452bad0: 12fbfbd8e84eea45 25d5f45a5f5de89e 791e6d5b0c82431c 8989228f0072d136 b73a83a228f74f1c
SET 'execution.runtime-mode' = 'streaming';
SELECT SUM(n), SUM(ids) FROM (SELECT COUNT(*) AS n, COUNT(DISTINCT UUID()) AS ids FROM shops GROUP BY FLOOR(RANDOM() * 100)) AS t
--> 0.1.0: 0057d2db3ee749e0 12fbfbd8e84eea45 7de35cfbb221dd3a 7fae2556dea09f8e f20cad72608635d3
--> 0.2.0: 12fbfbd8e84eea45 2d8317606c112bd8 57d960eaaa2aa362 a116b31d1a001dd3 dadf8ac799a446fe
--> 6becdf2b: 12fbfbd8e84eea45 2d8317606c112bd8 57d960eaaa2aa362 a116b31d1a001dd3 dadf8ac799a446fe
--> a452bad0: 12fbfbd8e84eea45 2d8317606c112bd8 57d960eaaa2aa362 a116b31d1a001dd3 dadf8ac799a446fe
SET 'execution.runtime-mode' = 'streaming';
SELECT COUNT(*) FROM (SELECT shop FROM shops QUALIFY ROW_NUMBER() OVER (ORDER BY RANDOM()) <= 2) AS t
--> 0.1.0: 12fbfbd8e84eea45 385dba43227c0360 7fae2556dea09f8e 81976cd16639067a faa0176d5c281875
--> 0.2.0: 00e4872689e2e2b3 12fbfbd8e84eea45 97c52b458cb589df aae15b3a3c9df3d2 dadf8ac799a446fe
--> 6becdf2b: 00e4872689e2e2b3 12fbfbd8e84eea45 97c52b458cb589df aae15b3a3c9df3d2 dadf8ac799a446fe
--> a452bad0: 00e4872689e2e2b3 12fbfbd8e84eea45 97c52b458cb589df aae15b3a3c9df3d2 dadf8ac799a446fe
SET 'execution.runtime-mode' = 'streaming';
SELECT id, total FROM shops AS s JOIN orders AS o ON s.shop = o.shop AND total + RANDOM() > amount + 1
--> 0.1.0: 12fbfbd8e84eea45 2e620cc5b079b4a1 3d51fd16625437c1 833cdda2317072e2 d88f9ed4810fd944
--> 0.2.0: 12fbfbd8e84eea45 941689455461fec6 da3a9a0ebada1d81 ec35e48180d6dbef fd6dcde10db7beba
--> 6becdf2b: 12fbfbd8e84eea45 941689455461fec6 da3a9a0ebada1d81 ec35e48180d6dbef fd6dcde10db7beba
--> a452bad0: 12fbfbd8e84eea45 941689455461fec6 da3a9a0ebada1d81 ec35e48180d6dbef fd6dcde10db7beba
SET 'execution.runtime-mode' = 'streaming';
SELECT total FROM shops LEFT JOIN orders ON id = CAST(total * RANDOM() AS INT) AND amount < 100 * RANDOM()
--> 0.1.0: 12fbfbd8e84eea45 2a57f62d0148d350 3d51fd16625437c1 6d160aa0d26b2499 8b662cb59374cc15
--> 0.2.0: 12fbfbd8e84eea45 4b3dd43ad0c1528f 866aff944a7afe0d fd6dcde10db7beba ff70c60fe1882930
--> 6becdf2b: 12fbfbd8e84eea45 4b3dd43ad0c1528f 866aff944a7afe0d fd6dcde10db7beba ff70c60fe1882930
--> a452bad0: 12fbfbd8e84eea45 4b3dd43ad0c1528f 866aff944a7afe0d fd6dcde10db7beba ff70c60fe1882930
--> script tests/sql/using.slt
CREATE TABLE a (k INT, x INT) WITH ('connector' = 'values', 'rows' = '{"k":1,"x":10}
{"k":2,"x":20}')
--> 0.1.0:
CREATE TABLE b (k INT, y INT) WITH ('connector' = 'values', 'rows' = '{"k":2,"y":21}
{"k":3,"y":31}
{"k":null,"y":41}')
--> 0.1.0:
CREATE TABLE c (k INT, x INT) WITH ('connector' = 'values', 'rows' = '{"k":3,"x":32}
{"k":4,"x":42}')
--> 0.1.0:
SELECT * FROM a RIGHT JOIN b USING (k)
--> 0.1.0: b36c3c1422b7e647 c3aed2b450da7fe3 cf59e473a795dbe3 f49595ce4aa23630
--> 0.2.0: 3a5acae0a80ad29b cf59e473a795dbe3 e756bedfeaaf3104 f49595ce4aa23630
--> 6becdf2b: 3a5acae0a80ad29b cf59e473a795dbe3 e756bedfeaaf3104 f49595ce4aa23630
--> a452bad0: 3a5acae0a80ad29b cf59e473a795dbe3 e756bedfeaaf3104 f49595ce4aa23630
SELECT * FROM a NATURAL FULL JOIN b
--> 0.1.0: 995eda3fc313dc55 b3b6d4f4f3075cc9 cf59e473a795dbe3 f49595ce4aa23630
--> 0.2.0: 0c716688aa443fc7 a290f9ce5d3f05d7 cf59e473a795dbe3 f49595ce4aa23630
--> 6becdf2b: 0c716688aa443fc7 a290f9ce5d3f05d7 cf59e473a795dbe3 f49595ce4aa23630
--> a452bad0: 0c716688aa443fc7 a290f9ce5d3f05d7 cf59e473a795dbe3 f49595ce4aa23630
SELECT K, a.k, b.k FROM a FULL JOIN b USING (k) WHERE k > 1 ORDER BY k DESC
--> 0.1.0: 995eda3fc313dc55 b3b6d4f4f3075cc9 cf59e473a795dbe3 f49595ce4aa23630
--> 0.2.0: 0c716688aa443fc7 a290f9ce5d3f05d7 cf59e473a795dbe3 f49595ce4aa23630
--> 6becdf2b: 0c716688aa443fc7 a290f9ce5d3f05d7 cf59e473a795dbe3 f49595ce4aa23630
--> a452bad0: 0c716688aa443fc7 a290f9ce5d3f05d7 cf59e473a795dbe3 f49595ce4aa23630
SELECT y FROM a FULL JOIN b USING (k) WHERE k > 1 ORDER BY k DESC
--> 0.1.0: 995eda3fc313dc55 b3b6d4f4f3075cc9 cf59e473a795dbe3 f49595ce4aa23630
--> 0.2.0: 0c716688aa443fc7 a290f9ce5d3f05d7 cf59e473a795dbe3 f49595ce4aa23630
--> 6becdf2b: 0c716688aa443fc7 a290f9ce5d3f05d7 cf59e473a795dbe3 f49595ce4aa23630
--> a452bad0: 0c716688aa443fc7 a290f9ce5d3f05d7 cf59e473a795dbe3 f49595ce4aa23630
SELECT k, COUNT(*) FROM a FULL JOIN b USING (k) GROUP BY k HAVING k <> 2 ORDER BY k
--> 0.1.0: 9065ec9c22ef2887 b1a302bcfb1755b3 b3b6d4f4f3075cc9 cf59e473a795dbe3 f49595ce4aa23630
--> 0.2.0: a290f9ce5d3f05d7 cf59e473a795dbe3 e89e04cfc4c8cd98 ed5c947ad48204b8 f49595ce4aa23630
--> 6becdf2b: a290f9ce5d3f05d7 cf59e473a795dbe3 e89e04cfc4c8cd98 ed5c947ad48204b8 f49595ce4aa23630
--> a452bad0: a290f9ce5d3f05d7 cf59e473a795dbe3 e89e04cfc4c8cd98 ed5c947ad48204b8 f49595ce4aa23630
SELECT k, COUNT(*) FROM a RIGHT JOIN b USING (k) GROUP BY k HAVING k > 1 ORDER BY k
--> 0.1.0: 416160a344c34233 c3aed2b450da7fe3 cf59e473a795dbe3 e486f4ed4048269e f49595ce4aa23630
--> 0.2.0: 4f2c5170f02a493a a0a7156f2accb341 cf59e473a795dbe3 e756bedfeaaf3104 f49595ce4aa23630
--> 6becdf2b: 4f2c5170f02a493a a0a7156f2accb341 cf59e473a795dbe3 e756bedfeaaf3104 f49595ce4aa23630
--> a452bad0: 4f2c5170f02a493a a0a7156f2accb341 cf59e473a795dbe3 e756bedfeaaf3104 f49595ce4aa23630
SELECT k, y, c.x FROM a FULL JOIN b USING (k) FULL JOIN c USING (k)
--> 0.1.0: 0c7f7a6364020a86 0f61b235d6cc81bb 2d556ca8cf93d019 b3b6d4f4f3075cc9 cf59e473a795dbe3 f49595ce4aa23630
--> 0.2.0: 0f61b235d6cc81bb 368f6552cb4770c4 67182dcf720d755b a290f9ce5d3f05d7 cf59e473a795dbe3 f49595ce4aa23630
--> 6becdf2b: 0f61b235d6cc81bb 368f6552cb4770c4 67182dcf720d755b a290f9ce5d3f05d7 cf59e473a795dbe3 f49595ce4aa23630
--> a452bad0: 0f61b235d6cc81bb 368f6552cb4770c4 67182dcf720d755b a290f9ce5d3f05d7 cf59e473a795dbe3 f49595ce4aa23630
SELECT * FROM a FULL JOIN b USING (k) JOIN c USING (k)
--> 0.1.0: 0f61b235d6cc81bb 48884d0423e5702b 7f5549de1cc17ad9 b3b6d4f4f3075cc9 cf59e473a795dbe3 f49595ce4aa23630
--> 0.2.0: 0f61b235d6cc81bb 86a9b42940524c3d a290f9ce5d3f05d7 cf59e473a795dbe3 dc1c6433b994f332 f49595ce4aa23630
--> 6becdf2b: 0f61b235d6cc81bb 86a9b42940524c3d a290f9ce5d3f05d7 cf59e473a795dbe3 dc1c6433b994f332 f49595ce4aa23630
--> a452bad0: 0f61b235d6cc81bb 86a9b42940524c3d a290f9ce5d3f05d7 cf59e473a795dbe3 dc1c6433b994f332 f49595ce4aa23630
SELECT k FROM a JOIN b USING (k) FULL JOIN c USING (k)
--> 0.1.0: 00a7b32646e7c252 0f61b235d6cc81bb 65bead5a0af0a616 7328bbee39a2803d cf59e473a795dbe3 f49595ce4aa23630
--> 0.2.0: 0f3d608798c2bf6d 0f61b235d6cc81bb cd0adca5b933530a cf59e473a795dbe3 e5b125709a59bc09 f49595ce4aa23630
--> 6becdf2b: 0f3d608798c2bf6d 0f61b235d6cc81bb cd0adca5b933530a cf59e473a795dbe3 e5b125709a59bc09 f49595ce4aa23630
--> a452bad0: 0f3d608798c2bf6d 0f61b235d6cc81bb cd0adca5b933530a cf59e473a795dbe3 e5b125709a59bc09 f49595ce4aa23630
SELECT SUM(k) FROM (SELECT * FROM a FULL JOIN c USING (k, x))
--> 0.1.0: 095a3b841e663ab8 0f61b235d6cc81bb 78e262773029bc5b 97e8a90ac9135e75 f49595ce4aa23630
--> 0.2.0: 0f61b235d6cc81bb 20aa072dfb2339e8 432627931c7e5073 79b33dd86d2f17f1 f49595ce4aa23630
--> 6becdf2b: 0f61b235d6cc81bb 20aa072dfb2339e8 432627931c7e5073 79b33dd86d2f17f1 f49595ce4aa23630
--> a452bad0: 0f61b235d6cc81bb 20aa072dfb2339e8 432627931c7e5073 79b33dd86d2f17f1 f49595ce4aa23630
--> script tests/sql/values.slt
CREATE TABLE moments (id INT, ts TIMESTAMP(3), us TIMESTAMP(6), ns TIMESTAMP(9)) WITH ('connector' = 'filesystem', 'path' = 'sdfs:///moments', 'format' = 'csv')
--> 0.1.0:
CREATE TABLE passing (id INT, ts TIMESTAMP(3), us TIMESTAMP(6), ns TIMESTAMP(9), WATERMARK FOR ts AS ts) WITH ('connector' = 'filesystem', 'path' = 'sdfs:///moments', 'format' = 'csv')
--> 0.1.0:
INSERT INTO moments VALUES (1, TIMESTAMP '1969-12-31 23:57:57.1', TIMESTAMP '2024-02-29 00:00:00.5', TIMESTAMP '2024-02-29 00:00:00.123456789')
--> 0.1.0: 43a0cb546a1a483f a230b68de1493ec2
--> 0.2.0: 43a0cb546a1a483f a230b68de1493ec2
--> 6becdf2b: 43a0cb546a1a483f a230b68de1493ec2
--> a452bad0: 43a0cb546a1a483f a230b68de1493ec2
SELECT CAST(ts AS STRING), 'at ' || us || CONCAT(' or ', ns) FROM moments
--> 0.1.0: b8cad3911a0e5d64 b9ad015b81d1512b
--> 0.2.0: b8cad3911a0e5d64 b9ad015b81d1512b
--> 6becdf2b: b8cad3911a0e5d64 b9ad015b81d1512b
--> a452bad0: b8cad3911a0e5d64 b9ad015b81d1512b
SELECT CAST(ts AS STRING), 'at ' || us || CONCAT(' or ', ns) FROM passing
--> 0.1.0: 271e7f37f65bbd59 51ea52f795a60cb1
--> 0.2.0: 271e7f37f65bbd59 51ea52f795a60cb1
--> 6becdf2b: 271e7f37f65bbd59 51ea52f795a60cb1
--> a452bad0: 271e7f37f65bbd59 51ea52f795a60cb1
SELECT CAST('abcdef' AS VARCHAR(3)) || CAST('abcdef' AS CHAR(3)) || CAST('a' AS CHAR(2)) || CAST(12345 AS VARCHAR(2)) || '.'
--> 0.1.0: 43a0cb546a1a483f 985294cb8cd683ba
--> 0.2.0: 43a0cb546a1a483f 985294cb8cd683ba
--> 6becdf2b: 43a0cb546a1a483f 985294cb8cd683ba
--> a452bad0: 43a0cb546a1a483f 985294cb8cd683ba
SELECT 1e-300 * 1e300
--> 0.1.0: 43a0cb546a1a483f 985294cb8cd683ba
--> 0.2.0: 43a0cb546a1a483f 985294cb8cd683ba
--> 6becdf2b: 43a0cb546a1a483f 985294cb8cd683ba
--> a452bad0: 43a0cb546a1a483f 985294cb8cd683ba
SELECT id FROM moments WHERE us + INTERVAL '1 02:03:04.5' DAY TO SECOND = TIMESTAMP '2024-03-01 02:03:05' AND us - INTERVAL '1-6' YEAR TO MONTH = TIMESTAMP '2022-08-29 00:00:00.5'
--> 0.1.0: b8cad3911a0e5d64 b9ad015b81d1512b
--> 0.2.0: b8cad3911a0e5d64 b9ad015b81d1512b
--> 6becdf2b: b8cad3911a0e5d64 b9ad015b81d1512b
--> a452bad0: b8cad3911a0e5d64 b9ad015b81d1512b
SELECT id FROM passing WHERE us + 3 * INTERVAL '1' HOUR = TIMESTAMP '2024-02-29 03:00:00.5' AND us + INTERVAL '1' HOUR * id = TIMESTAMP '2024-02-29 01:00:00.5'
--> 0.1.0: 271e7f37f65bbd59 51ea52f795a60cb1
--> 0.2.0: 271e7f37f65bbd59 51ea52f795a60cb1
--> 6becdf2b: 271e7f37f65bbd59 51ea52f795a60cb1
--> a452bad0: 271e7f37f65bbd59 51ea52f795a60cb1
SELECT CAST(CEIL(us TO HOUR) AS STRING) || ' ' || CAST(FLOOR(us TO HOUR) AS STRING) || ' ' || CAST(CEIL(us TO MONTH) AS STRING) || ' ' || CAST(CEIL(CEIL(us TO DAY) TO DAY) AS STRING) FROM passing
--> 0.1.0: 271e7f37f65bbd59 51ea52f795a60cb1
--> 0.2.0: 271e7f37f65bbd59 51ea52f795a60cb1
--> 6becdf2b: 271e7f37f65bbd59 51ea52f795a60cb1
--> a452bad0: 271e7f37f65bbd59 51ea52f795a60cb1
SELECT SIGN(-3), REPLACE(LISTAGG(k), ',', ';') FROM (VALUES ('a'), ('a')) AS t(k)
--> 0.1.0: 2baab3ff14d2ea35 43a0cb546a1a483f b256df85550530c5
--> 0.2.0: 1d3b46c6b8acea5b 43a0cb546a1a483f aba99b80996ac0e5
--> 6becdf2b: 1d3b46c6b8acea5b 43a0cb546a1a483f aba99b80996ac0e5
--> a452bad0: 1d3b46c6b8acea5b 43a0cb546a1a483f aba99b80996ac0e5
SELECT MAP['a', 1, 'b', 2]['b']
--> 0.1.0: 43a0cb546a1a483f 985294cb8cd683ba
--> 0.2.0: 43a0cb546a1a483f 985294cb8cd683ba
--> 6becdf2b: 43a0cb546a1a483f 985294cb8cd683ba
--> a452bad0: 43a0cb546a1a483f 985294cb8cd683ba
CREATE TABLE maps (id INT, m MAP<STRING, STRING>, n MAP<STRING, DOUBLE>) WITH ('connector' = 'filesystem', 'path' = 'sdfs:///maps', 'format' = 'json')
--> 0.1.0:
INSERT INTO maps VALUES (1, MAP['a', 'x', 'b', 'y'], MAP['c', 7]), (2, MAP['b', 'z'], MAP['d', 8])
--> 0.1.0: 43a0cb546a1a483f 654d193f0add7565
--> 0.2.0: 43a0cb546a1a483f 654d193f0add7565
--> 6becdf2b: 43a0cb546a1a483f 654d193f0add7565
--> a452bad0: 43a0cb546a1a483f 654d193f0add7565
SELECT id, m['a'], m['b'] || '!', n['c'] FROM maps
--> 0.1.0: 63586b00becf058b de80783009824a05
--> 0.2.0: 63586b00becf058b de80783009824a05
--> 6becdf2b: 63586b00becf058b de80783009824a05
--> a452bad0: 63586b00becf058b de80783009824a05
SELECT m['b'], COUNT(*) FROM maps WHERE m['a'] IS NULL GROUP BY m['b']
--> 0.1.0: 9f3e3e199aaaa399 cc38d21b3643d1b0 de80783009824a05
--> 0.2.0: 5dcd9b60c2b17039 de80783009824a05 f09fd8f013f21c76
--> 6becdf2b: 5dcd9b60c2b17039 de80783009824a05 f09fd8f013f21c76
--> a452bad0: 5dcd9b60c2b17039 de80783009824a05 f09fd8f013f21c76
CREATE TABLE nested (id INT, r ROW<x INT, y ROW<a STRING, b SMALLINT>>, a ARRAY<INT>, m MAP<STRING, INT>, rs ARRAY<ROW<p INT, q STRING>>) WITH ('connector' = 'filesystem', 'path' = 'sdfs:///nested', 'format' = 'json')
--> 0.1.0:
INSERT INTO nested VALUES (1, ROW(2, ROW('x', 3)), ARRAY[4, 5], MAP['k', 6], ARRAY[ROW(7, 'y'), ROW(8, NULL)])
--> 0.1.0: 43a0cb546a1a483f 62cd7ac430329e08
--> 0.2.0: 43a0cb546a1a483f 62cd7ac430329e08
--> 6becdf2b: 43a0cb546a1a483f 62cd7ac430329e08
--> a452bad0: 43a0cb546a1a483f 62cd7ac430329e08
INSERT INTO nested SELECT id + 1, ROW(r.x * 2, r.y), a, m, rs FROM nested
--> 0.1.0: 884ede2b49116abd b67999214410c2f0
--> 0.2.0: 884ede2b49116abd b67999214410c2f0
--> 6becdf2b: 884ede2b49116abd b67999214410c2f0
--> a452bad0: 884ede2b49116abd b67999214410c2f0
INSERT INTO nested (id, r) VALUES (3, NULL), (4, ROW(9, ROW('z', 1)))
--> 0.1.0: 43a0cb546a1a483f 62cd7ac430329e08
--> 0.2.0: 43a0cb546a1a483f 62cd7ac430329e08
--> 6becdf2b: 43a0cb546a1a483f 62cd7ac430329e08
--> a452bad0: 43a0cb546a1a483f 62cd7ac430329e08
SELECT id, r.x, r.y.a, r.y.b, a[2], m['k'], rs[1].p, rs[2].q FROM nested
--> 0.1.0: 30b1b1bfb0e8cd31 884ede2b49116abd
--> 0.2.0: 30b1b1bfb0e8cd31 884ede2b49116abd
--> 6becdf2b: 30b1b1bfb0e8cd31 884ede2b49116abd
--> a452bad0: 30b1b1bfb0e8cd31 884ede2b49116abd
SELECT r.x + 1, r.y FROM (SELECT CAST(ROW(1, 'b') AS ROW<x INT, y STRING>) AS r)
--> 0.1.0: 43a0cb546a1a483f 985294cb8cd683ba
--> 0.2.0: 43a0cb546a1a483f 985294cb8cd683ba
--> 6becdf2b: 43a0cb546a1a483f 985294cb8cd683ba
--> a452bad0: 43a0cb546a1a483f 985294cb8cd683ba
SELECT CAST(r AS ROW<p BIGINT, q ROW<c STRING, d INT>>).q.d FROM nested WHERE id = 1
--> 0.1.0: 30b1b1bfb0e8cd31 884ede2b49116abd
--> 0.2.0: 30b1b1bfb0e8cd31 884ede2b49116abd
--> 6becdf2b: 30b1b1bfb0e8cd31 884ede2b49116abd
--> a452bad0: 30b1b1bfb0e8cd31 884ede2b49116abd
CREATE FUNCTION next_x(r ROW<x INT>) RETURNS INT RETURN r.x + 1
--> 0.1.0:
CREATE FUNCTION of_k(m MAP<STRING, INT>) RETURNS INT RETURN m['k']
--> 0.1.0:
SELECT next_x(CAST(ROW(1) AS ROW<x INT NOT NULL>)), of_k(MAP['k', 2])
--> 0.1.0: 43a0cb546a1a483f 985294cb8cd683ba
--> 0.2.0: 43a0cb546a1a483f 985294cb8cd683ba
--> 6becdf2b: 43a0cb546a1a483f 985294cb8cd683ba
--> a452bad0: 43a0cb546a1a483f 985294cb8cd683ba
SELECT CAST(t AS TIMESTAMP(0)), CAST(t AS TIMESTAMP(1)), CAST(t AS TIMESTAMP(3)) FROM (SELECT TIMESTAMP '2020-01-01 00:00:01.789' AS t)
--> 0.1.0: 43a0cb546a1a483f 985294cb8cd683ba
--> 0.2.0: 43a0cb546a1a483f 985294cb8cd683ba
--> 6becdf2b: 43a0cb546a1a483f 985294cb8cd683ba
--> a452bad0: 43a0cb546a1a483f 985294cb8cd683ba
SELECT k, k0 FROM (SELECT * FROM (VALUES (1), (2)) AS a(k) JOIN (VALUES (2), (3)) AS b(k) ON a.k = b.k) FETCH FIRST 1 ROW ONLY
--> 0.1.0: 2a22705e7f545612 2fdb9f2e84612eb9 478bf8a36886ed84 aaae006716a8d9d7 bbd3f09a8f172548
--> 0.2.0: 2a22705e7f545612 478bf8a36886ed84 4ae3f4d79b1eaaaf 6201b7c942d5c7cb 784df25a4dce108e
--> 6becdf2b: 2a22705e7f545612 478bf8a36886ed84 4ae3f4d79b1eaaaf 6201b7c942d5c7cb 784df25a4dce108e
--> a452bad0: 2a22705e7f545612 478bf8a36886ed84 4ae3f4d79b1eaaaf 6201b7c942d5c7cb 784df25a4dce108e
CREATE TABLE blobs (b BYTES, r ROW<b BYTES>) WITH ('connector' = 'filesystem', 'path' = 'sdfs:///blobs', 'format' = 'json')
--> 0.1.0:
INSERT INTO blobs VALUES (X'0001ff', ROW(X'')), (NULL, NULL)
--> 0.1.0: 43a0cb546a1a483f da75a1c744409ea2
--> 0.2.0: 43a0cb546a1a483f da75a1c744409ea2
--> 6becdf2b: 43a0cb546a1a483f da75a1c744409ea2
--> a452bad0: 43a0cb546a1a483f da75a1c744409ea2
CREATE TABLE blob_texts (b STRING, r ROW<b STRING>) WITH ('connector' = 'filesystem', 'path' = 'sdfs:///blobs', 'format' = 'json')
--> 0.1.0:
SELECT ENCODE(b, 'hex'), ENCODE(r.b, 'hex') FROM blobs
--> 0.1.0: 44e6076ec420153c 8b2f87463867b457
--> 0.2.0: 44e6076ec420153c 8b2f87463867b457
--> 6becdf2b: 44e6076ec420153c 8b2f87463867b457
--> a452bad0: 44e6076ec420153c 8b2f87463867b457
SELECT b, r.b FROM blob_texts
--> 0.1.0: 91f3edc97a3b68a6 9ae56f2512ab82d1
--> 0.2.0: 91f3edc97a3b68a6 9ae56f2512ab82d1
--> 6becdf2b: 91f3edc97a3b68a6 9ae56f2512ab82d1
--> a452bad0: 91f3edc97a3b68a6 9ae56f2512ab82d1
CREATE TABLE boundless (id INT, d DOUBLE, f FLOAT, r ROW<x DOUBLE>, l ARRAY<DOUBLE>) WITH ('connector' = 'filesystem', 'path' = 'sdfs:///boundless', 'format' = 'json')
--> 0.1.0:
INSERT INTO boundless VALUES (1, CAST('NaN' AS DOUBLE), CAST('Infinity' AS FLOAT), ROW(CAST('-Infinity' AS DOUBLE)), ARRAY[CAST('NaN' AS DOUBLE), 1e0]), (2, 1.5e0, CAST(0.1 AS FLOAT), NULL, NULL)
--> 0.1.0: 271bccb18e82ea96 43a0cb546a1a483f
--> 0.2.0: 271bccb18e82ea96 43a0cb546a1a483f
--> 6becdf2b: 271bccb18e82ea96 43a0cb546a1a483f
--> a452bad0: 271bccb18e82ea96 43a0cb546a1a483f
CREATE TABLE boundless_texts (id INT, d STRING, f STRING, r ROW<x STRING>, l ARRAY<STRING>) WITH ('connector' = 'filesystem', 'path' = 'sdfs:///boundless', 'format' = 'json')
--> 0.1.0:
SELECT id, d, f, r.x, l[1], l[2] FROM boundless_texts
--> 0.1.0: 1b4ee5d2f8d55d76 88e2f63c8a26df91
--> 0.2.0: 1b4ee5d2f8d55d76 88e2f63c8a26df91
--> 6becdf2b: 1b4ee5d2f8d55d76 88e2f63c8a26df91
--> a452bad0: 1b4ee5d2f8d55d76 88e2f63c8a26df91
SELECT id, d <> d OR d > 1e308, f > 1e38, r.x < -1e308, l[1] > 1e308 FROM boundless
--> 0.1.0: 2ddbe1a8a12edccd 834a8f4725eb26e2
--> 0.2.0: 2ddbe1a8a12edccd 834a8f4725eb26e2
--> 6becdf2b: 2ddbe1a8a12edccd 834a8f4725eb26e2
--> a452bad0: 2ddbe1a8a12edccd 834a8f4725eb26e2
CREATE TABLE reals (id INT, x DOUBLE, f FLOAT) WITH ('connector' = 'filesystem', 'path' = 'sdfs:///reals', 'format' = 'json')
--> 0.1.0:
INSERT INTO reals VALUES (1, 1e300, 1e30), (2, 1e-20, 0.25), (3, NULL, NULL), (4, 123456789.125, 1.5)
--> 0.1.0: 43a0cb546a1a483f be850a9808721533
--> 0.2.0: 43a0cb546a1a483f be850a9808721533
--> 6becdf2b: 43a0cb546a1a483f be850a9808721533
--> a452bad0: 43a0cb546a1a483f be850a9808721533
SELECT id FROM reals WHERE x > 0.5
--> 0.1.0: d3f84738819d7e26 e55ddd17c7c01dcd
--> 0.2.0: d3f84738819d7e26 e55ddd17c7c01dcd
--> 6becdf2b: d3f84738819d7e26 e55ddd17c7c01dcd
--> a452bad0: d3f84738819d7e26 e55ddd17c7c01dcd
SELECT id, x = 0.0, x IN (0.0, 1.5), NULLIF(x, 0.0), COALESCE(x, 0.5), CASE WHEN id < 5 THEN x ELSE 1.5 END FROM reals WHERE id = 2
--> 0.1.0: d3f84738819d7e26 e55ddd17c7c01dcd
--> 0.2.0: d3f84738819d7e26 e55ddd17c7c01dcd
--> 6becdf2b: d3f84738819d7e26 e55ddd17c7c01dcd
--> a452bad0: d3f84738819d7e26 e55ddd17c7c01dcd
SELECT id, GREATEST(x, 0.5) FROM reals WHERE f BETWEEN 0.1 AND 1.6
--> 0.1.0: d3f84738819d7e26 e55ddd17c7c01dcd
--> 0.2.0: d3f84738819d7e26 e55ddd17c7c01dcd
--> 6becdf2b: d3f84738819d7e26 e55ddd17c7c01dcd
--> a452bad0: d3f84738819d7e26 e55ddd17c7c01dcd
SELECT x FROM reals WHERE id = 2 UNION ALL SELECT 1.5
--> 0.1.0: 0d355ad13cecb017 43a0cb546a1a483f e55ddd17c7c01dcd
--> 0.2.0: 0d355ad13cecb017 43a0cb546a1a483f e55ddd17c7c01dcd
--> 6becdf2b: 0d355ad13cecb017 43a0cb546a1a483f e55ddd17c7c01dcd
--> a452bad0: 0d355ad13cecb017 43a0cb546a1a483f e55ddd17c7c01dcd
INSERT INTO reals (id, x) VALUES (11, 1e-20), (12, 1.5), (13, 2)
--> 0.1.0: 43a0cb546a1a483f be850a9808721533
--> 0.2.0: 43a0cb546a1a483f be850a9808721533
--> 6becdf2b: 43a0cb546a1a483f be850a9808721533
--> a452bad0: 43a0cb546a1a483f be850a9808721533
SELECT id, x FROM reals WHERE id > 10
--> 0.1.0: d3f84738819d7e26 e55ddd17c7c01dcd
--> 0.2.0: d3f84738819d7e26 e55ddd17c7c01dcd
--> 6becdf2b: d3f84738819d7e26 e55ddd17c7c01dcd
--> a452bad0: d3f84738819d7e26 e55ddd17c7c01dcd
SELECT id % 2, AVG(x) FROM reals WHERE id > 11 GROUP BY id % 2 HAVING AVG(x) > 1.75
--> 0.1.0: 8dc7f555d21f1b3b a899f4590373dffa e55ddd17c7c01dcd
--> 0.2.0: 7d1748571cb2c547 d576fc88f0f9260d e55ddd17c7c01dcd
--> 6becdf2b: 7d1748571cb2c547 d576fc88f0f9260d e55ddd17c7c01dcd
--> a452bad0: 7d1748571cb2c547 d576fc88f0f9260d e55ddd17c7c01dcd
SELECT 1e15 > 0.5 AND CAST(0.1 AS DOUBLE) + CAST(0.2 AS DOUBLE) <> 0.3
--> 0.1.0: 43a0cb546a1a483f 985294cb8cd683ba
--> 0.2.0: 43a0cb546a1a483f 985294cb8cd683ba
--> 6becdf2b: 43a0cb546a1a483f 985294cb8cd683ba
--> a452bad0: 43a0cb546a1a483f 985294cb8cd683ba
SELECT * FROM (VALUES (1, 'a'), (2, 'b')) AS l(k, v) LEFT JOIN (VALUES (9, 1, 'x')) AS r(z, k, v) USING (k)
--> 0.1.0: 2a22705e7f545612 478bf8a36886ed84 7d872cb846d99e56 fc9fd2373b894915
--> 0.2.0: 07f8f65901adcbca 2a22705e7f545612 3a2e603c6ab260e1 478bf8a36886ed84
--> 6becdf2b: 07f8f65901adcbca 2a22705e7f545612 3a2e603c6ab260e1 478bf8a36886ed84
--> a452bad0: 07f8f65901adcbca 2a22705e7f545612 3a2e603c6ab260e1 478bf8a36886ed84
SELECT k, z FROM (SELECT * FROM (VALUES (1, 2)) AS b(z, k) JOIN (VALUES (2)) AS a(k) USING (k))
--> 0.1.0: 1cfc9be8ee9efbe1 2a22705e7f545612 478bf8a36886ed84 aacffc400fd835d0
--> 0.2.0: 2a22705e7f545612 478bf8a36886ed84 8496d8ba1952806f c7924c418be2bea2
--> 6becdf2b: 2a22705e7f545612 478bf8a36886ed84 8496d8ba1952806f c7924c418be2bea2
--> a452bad0: 2a22705e7f545612 478bf8a36886ed84 8496d8ba1952806f c7924c418be2bea2
SELECT * FROM (VALUES (1, 2)) AS a(v1, v2) JOIN (VALUES (1, 3)) AS b(v1, v3) USING (v1) JOIN (VALUES (2, 4)) AS c(v2, v4) USING (v2)
--> 0.1.0: 2a22705e7f545612 2fdb9f2e84612eb9 478bf8a36886ed84 48a8fe1bd53f873b 7b08ffc6b776143a d6de340844baf859
--> 0.2.0: 0e793a94bc1a391b 2a22705e7f545612 378135d04e01caed 478bf8a36886ed84 7b08ffc6b776143a dabe97d814f9afba
--> 6becdf2b: 0e793a94bc1a391b 2a22705e7f545612 378135d04e01caed 478bf8a36886ed84 7b08ffc6b776143a dabe97d814f9afba
--> a452bad0: 0e793a94bc1a391b 2a22705e7f545612 378135d04e01caed 478bf8a36886ed84 7b08ffc6b776143a dabe97d814f9afba
SELECT * FROM (VALUES (1, 2)) AS a(v1, v2) NATURAL JOIN (VALUES (1, 3)) AS b(v1, v3), (VALUES (5, 4)) AS c(v2, v4)
--> 0.1.0: 0917ae8e93de453d 2a22705e7f545612 2fdb9f2e84612eb9 478bf8a36886ed84 7b08ffc6b776143a 7c09a4d19f8e34d4
--> 0.2.0: 0e793a94bc1a391b 1df15831ccf6e4e4 29d8e53179ac5e5f 2a22705e7f545612 478bf8a36886ed84 7b08ffc6b776143a
--> 6becdf2b: 0e793a94bc1a391b 1df15831ccf6e4e4 29d8e53179ac5e5f 2a22705e7f545612 478bf8a36886ed84 7b08ffc6b776143a
--> a452bad0: 0e793a94bc1a391b 1df15831ccf6e4e4 29d8e53179ac5e5f 2a22705e7f545612 478bf8a36886ed84 7b08ffc6b776143a
SELECT v FROM (VALUES (1), (2)) AS k(v) WHERE EXISTS (SELECT 1 FROM (VALUES (1, 9)) AS b(v, k) WHERE b.v = k.v)
--> 0.1.0: 2a22705e7f545612 478bf8a36886ed84 9c33d31c20c650b8 c7f2a3cda653ad71
--> 0.2.0: 2a22705e7f545612 37f9c0f550300105 478bf8a36886ed84 843cf736dc3bfd52
--> 6becdf2b: 2a22705e7f545612 37f9c0f550300105 478bf8a36886ed84 843cf736dc3bfd52
--> a452bad0: 2a22705e7f545612 37f9c0f550300105 478bf8a36886ed84 843cf736dc3bfd52
SELECT v FROM (VALUES (1), (2)) AS k(v) WHERE v NOT IN (SELECT b.v FROM (VALUES (1, 9)) AS b(v, k) WHERE b.v = k.v)
--> 0.1.0: 2a22705e7f545612 2f29534a590a3387 478bf8a36886ed84 fd58a5fa848f2ad5
--> 0.2.0: 2a22705e7f545612 478bf8a36886ed84 e10482dee3aed95c ee8964faed7bab33
--> 6becdf2b: 2a22705e7f545612 478bf8a36886ed84 e10482dee3aed95c ee8964faed7bab33
--> a452bad0: 2a22705e7f545612 478bf8a36886ed84 e10482dee3aed95c ee8964faed7bab33
SELECT x.m['a'], x.m[x.k], x.arr[1].q FROM (SELECT MAP['a', 1, 'b', 2] AS m, 'b' AS k, ARRAY[CAST(ROW(5) AS ROW<q INT>)] AS arr) AS x
--> 0.1.0: 43a0cb546a1a483f 985294cb8cd683ba
--> 0.2.0: 43a0cb546a1a483f 985294cb8cd683ba
--> 6becdf2b: 43a0cb546a1a483f 985294cb8cd683ba
--> a452bad0: 43a0cb546a1a483f 985294cb8cd683ba
SELECT m['z'], m[k] FROM (SELECT MAP['a', 1] AS m, CAST(NULL AS STRING) AS k) AS x
--> 0.1.0: 43a0cb546a1a483f 985294cb8cd683ba
--> 0.2.0: 43a0cb546a1a483f 985294cb8cd683ba
--> 6becdf2b: 43a0cb546a1a483f 985294cb8cd683ba
--> a452bad0: 43a0cb546a1a483f 985294cb8cd683ba
SELECT k, v FROM (VALUES (1, 1), (1, 2), (2, 1), (3, NULL)) AS a(k, v) WHERE v NOT IN (SELECT w FROM (VALUES (1, 1), (2, NULL), (2, 5)) AS b(k, w) WHERE b.k = a.k)
--> 0.1.0: 2a22705e7f545612 3d109385efc8c641 478bf8a36886ed84 a14a915c2a24f685
--> 0.2.0: 13e3d0f341d5c7bf 2a22705e7f545612 478bf8a36886ed84 a8075dca13bb3201
--> 6becdf2b: 13e3d0f341d5c7bf 2a22705e7f545612 478bf8a36886ed84 a8075dca13bb3201
--> a452bad0: 13e3d0f341d5c7bf 2a22705e7f545612 478bf8a36886ed84 a8075dca13bb3201
SELECT a IS DISTINCT FROM a OR TRUE, a IS NOT DISTINCT FROM b AND TRUE, a IS NOT DISTINCT FROM b OR FALSE, 3 IS DISTINCT FROM 1 + 2 FROM (VALUES (TRUE, FALSE)) AS v(a, b)
--> 0.1.0: 43a0cb546a1a483f 985294cb8cd683ba
--> 0.2.0: 43a0cb546a1a483f 985294cb8cd683ba
--> 6becdf2b: 43a0cb546a1a483f 985294cb8cd683ba
--> a452bad0: 43a0cb546a1a483f 985294cb8cd683ba
SELECT k FROM (VALUES (1, 2), (2, 2), (3, NULL)) AS v(k, n) WHERE k IS DISTINCT FROM n AND k > 1
--> 0.1.0: 43a0cb546a1a483f 985294cb8cd683ba
--> 0.2.0: 43a0cb546a1a483f 985294cb8cd683ba
--> 6becdf2b: 43a0cb546a1a483f 985294cb8cd683ba
--> a452bad0: 43a0cb546a1a483f 985294cb8cd683ba
CREATE VIEW written AS SELECT 1 AS a, 2147483647 AS b, -2147483648 AS c, 2147483648 AS d, 1 + 2 AS e, ARRAY[1, 2] AS f, CASE WHEN TRUE THEN 1 ELSE 5000000000 END AS h, COALESCE(NULL, 7) AS i
--> 0.1.0:
DESCRIBE written
--> 0.1.0:
SELECT a, b, c, d, e, h, i FROM written
--> 0.1.0: 43a0cb546a1a483f 985294cb8cd683ba
--> 0.2.0: 43a0cb546a1a483f 985294cb8cd683ba
--> 6becdf2b: 43a0cb546a1a483f 985294cb8cd683ba
--> a452bad0: 43a0cb546a1a483f 985294cb8cd683ba
SELECT x + 1 FROM (VALUES (1), (2147483646)) AS t (x)
--> 0.1.0: 43a0cb546a1a483f 985294cb8cd683ba
--> 0.2.0: 43a0cb546a1a483f 985294cb8cd683ba
--> 6becdf2b: 43a0cb546a1a483f 985294cb8cd683ba
--> a452bad0: 43a0cb546a1a483f 985294cb8cd683ba
SELECT COUNT(1), SUM(1), MAX(x), SUM(x * 2) FROM (VALUES (1), (2147483647), (3000000000)) AS t (x)
--> 0.1.0: 23b5949999a54419 43a0cb546a1a483f bc547dd07e59cf3b
--> 0.2.0: 43a0cb546a1a483f 5abab716bb1de4b6 5e152570d094067a
--> 6becdf2b: 43a0cb546a1a483f 5abab716bb1de4b6 5e152570d094067a
--> a452bad0: 43a0cb546a1a483f 5abab716bb1de4b6 5e152570d094067a
SELECT x, (SELECT COUNT(*) FROM (VALUES (1), (2)) AS u (y) WHERE y = x) FROM (SELECT 1 AS x UNION ALL SELECT 3000000000) AS t
--> 0.1.0: 11f7cadfdcac1397 2a22705e7f545612 478bf8a36886ed84 4d005f68bde31d15 7b08ffc6b776143a d49d3dd78191b2bb
--> 0.2.0: 2a22705e7f545612 478bf8a36886ed84 742cb0c703a1a7c1 762029a88a957fa9 7b08ffc6b776143a cf0c2917c29a4583
--> 6becdf2b: 2a22705e7f545612 478bf8a36886ed84 742cb0c703a1a7c1 762029a88a957fa9 7b08ffc6b776143a cf0c2917c29a4583
--> a452bad0: 2a22705e7f545612 478bf8a36886ed84 742cb0c703a1a7c1 762029a88a957fa9 7b08ffc6b776143a cf0c2917c29a4583
SELECT x, LAG(x, 1, 0) OVER (ORDER BY x), NTILE(2) OVER (ORDER BY x) FROM (VALUES (1), (2), (5000000000)) AS t (x)
--> 0.1.0: 3036bbec187bf035 43a0cb546a1a483f a4f52bc212f4ec9c
--> 0.2.0: 1ccf4bb236351a20 3918de95b26859eb 43a0cb546a1a483f
--> 6becdf2b: 1ccf4bb236351a20 3918de95b26859eb 43a0cb546a1a483f
--> a452bad0: 1ccf4bb236351a20 3918de95b26859eb 43a0cb546a1a483f
SELECT v, (SELECT MAX(b.k) FROM (VALUES (1, 9), (2, 3000000000)) AS b(v, k) WHERE b.v = t.v) FROM (SELECT 1 AS v UNION ALL SELECT 2) AS t
--> 0.1.0: 148610e10f2fc463 2a22705e7f545612 478bf8a36886ed84 6b1bcf5dbba12e55 7b08ffc6b776143a f423ba86f673ffa4
--> 0.2.0: 28419f01d4c31ed2 2a22705e7f545612 478bf8a36886ed84 7b08ffc6b776143a b41848185e111dca d093d794b6b8893d
--> 6becdf2b: 28419f01d4c31ed2 2a22705e7f545612 478bf8a36886ed84 7b08ffc6b776143a b41848185e111dca d093d794b6b8893d
--> a452bad0: 28419f01d4c31ed2 2a22705e7f545612 478bf8a36886ed84 7b08ffc6b776143a b41848185e111dca d093d794b6b8893d
SELECT v FROM (VALUES (1), (2)) AS t(v) WHERE EXISTS (SELECT 1 FROM (VALUES (2)) AS b(v) WHERE b.v = t.v AND b.v IN (SELECT c.v FROM (VALUES (2)) AS c(v) WHERE c.v = b.v))
--> 0.1.0: 2a22705e7f545612 478bf8a36886ed84 5354ca0580f06d3b 7b08ffc6b776143a 9c33d31c20c650b8 e9e689b40e6d7b69
--> 0.2.0: 2a22705e7f545612 478bf8a36886ed84 7b08ffc6b776143a e70ac3c3be5c304f ebdb1ad50f9c110d ef328a4e6486389e
--> 6becdf2b: 2a22705e7f545612 478bf8a36886ed84 7b08ffc6b776143a e70ac3c3be5c304f ebdb1ad50f9c110d ef328a4e6486389e
--> a452bad0: 2a22705e7f545612 478bf8a36886ed84 7b08ffc6b776143a e70ac3c3be5c304f ebdb1ad50f9c110d ef328a4e6486389e
CREATE VIEW mixed AS SELECT * FROM (VALUES (1, 1, 1, ARRAY[1], ROW(1)), (NULL, CAST(2 AS TINYINT), CAST(2 AS BIGINT), NULL, NULL)) AS v(a, b, c, d, e)
--> 0.1.0:
DESCRIBE mixed
--> 0.1.0:
SELECT GROUPING(a + 1), a + 1, COUNT(*) FROM (VALUES (1), (2)) AS v(a) GROUP BY ROLLUP(a + 1)
--> 0.1.0: 2a22705e7f545612 38a1ddbf1bcfa072 478bf8a36886ed84 9faeae0c5afb9962 c859ae50e893668e
--> 0.2.0: 2a22705e7f545612 478bf8a36886ed84 671b2f122779376d aa542c287a96b5b7 e6f7a67788b30b12
--> 6becdf2b: 2a22705e7f545612 478bf8a36886ed84 671b2f122779376d aa542c287a96b5b7 e6f7a67788b30b12
--> a452bad0: 2a22705e7f545612 478bf8a36886ed84 671b2f122779376d aa542c287a96b5b7 e6f7a67788b30b12
SELECT GROUPING(a, a + 1) + 1 FROM (VALUES (1)) AS v(a) GROUP BY CUBE(a, a + 1)
--> 0.1.0: 13a5a4c76150a924 2a22705e7f545612 478bf8a36886ed84 5068c32b7b3b5a5c 6bebdfc4aa1b7192
--> 0.2.0: 2343664f906598bb 2a22705e7f545612 478bf8a36886ed84 a6e2fcc2cb0dabac ea4cc836fa832bb0
--> 6becdf2b: 2343664f906598bb 2a22705e7f545612 478bf8a36886ed84 a6e2fcc2cb0dabac ea4cc836fa832bb0
--> a452bad0: 2343664f906598bb 2a22705e7f545612 478bf8a36886ed84 a6e2fcc2cb0dabac ea4cc836fa832bb0
SELECT r.u, m['k'].v FROM (VALUES (CAST(ROW(1, 'x') AS ROW<u INT, s STRING>), CAST(MAP['k', ROW('y')] AS MAP<STRING, ROW<v STRING>>)), (NULL, NULL)) AS q(r, m) WHERE r.u = 1
--> 0.1.0: 43a0cb546a1a483f 985294cb8cd683ba
--> 0.2.0: 43a0cb546a1a483f 985294cb8cd683ba
--> 6becdf2b: 43a0cb546a1a483f 985294cb8cd683ba
--> a452bad0: 43a0cb546a1a483f 985294cb8cd683ba
SELECT 9223372036854775808, -9223372036854775808, -(9223372036854775808), SUM(x) FROM (VALUES (9223372036854775808), (9223372036854775809)) AS t(x)
--> 0.1.0: 0845dc8e3fb63974 43a0cb546a1a483f 804885330ee4ace6
--> 0.2.0: 43a0cb546a1a483f 8a9bef5d931dfac4 cab0645f04c69636
--> 6becdf2b: 43a0cb546a1a483f 8a9bef5d931dfac4 cab0645f04c69636
--> a452bad0: 43a0cb546a1a483f 8a9bef5d931dfac4 cab0645f04c69636
--> script tests/sql/windows.slt
CREATE TABLE readings (at TIMESTAMP(3), sensor STRING, celsius DOUBLE, WATERMARK FOR at AS at - INTERVAL '5' SECOND) WITH ('connector' = 'filesystem', 'path' = 'sdfs:///readings', 'format' = 'csv')
--> 0.1.0:
INSERT INTO readings VALUES (TIMESTAMP '2024-01-01 00:00:01', 'a', 10.0), (TIMESTAMP '2024-01-01 00:00:04', 'b', 20.0), (TIMESTAMP '2024-01-01 00:00:03', 'a', 14.0), (TIMESTAMP '2024-01-01 00:00:12', 'a', 16.0), (TIMESTAMP '2024-01-01 00:00:21', 'b', 18.0)
--> 0.1.0: 43a0cb546a1a483f b76f881120b2911c
--> 0.2.0: 43a0cb546a1a483f b76f881120b2911c
--> 6becdf2b: 43a0cb546a1a483f b76f881120b2911c
--> a452bad0: 43a0cb546a1a483f b76f881120b2911c
SELECT window_start, sensor, COUNT(*), AVG(celsius) FROM TABLE(TUMBLE(TABLE readings, DESCRIPTOR(at), INTERVAL '10' SECOND)) GROUP BY window_start, window_end, sensor
--> 0.1.0: 2506b1c2f588a6c4 8b2286d6ab66311b a7d142dea957702f
--> 0.2.0: 0bdadfde25e53f8b 8b2286d6ab66311b 918a7d3fffb54e16
--> 6becdf2b: 0bdadfde25e53f8b 8b2286d6ab66311b 918a7d3fffb54e16
--> a452bad0: 0bdadfde25e53f8b 8b2286d6ab66311b 918a7d3fffb54e16
SELECT window_start, window_end, COUNT(*) FROM TABLE(HOP(TABLE readings, DESCRIPTOR(at), INTERVAL '5' SECOND, INTERVAL '10' SECOND)) GROUP BY window_start, window_end
--> 0.1.0: 337fe82d80f6e787 8b2286d6ab66311b fbe3b084ba76a7da
--> 0.2.0: 3e41e0261f7094ec 8b2286d6ab66311b cd693277d2babac6
--> 6becdf2b: 3e41e0261f7094ec 8b2286d6ab66311b cd693277d2babac6
--> a452bad0: 3e41e0261f7094ec 8b2286d6ab66311b cd693277d2babac6
SELECT TUMBLE_START(at, INTERVAL '10' SECOND), MAX(celsius) FROM readings GROUP BY TUMBLE(at, INTERVAL '10' SECOND)
--> 0.1.0: 8b2286d6ab66311b d39e29934cd1e5c2 f8e7d798f8a291d2
--> 0.2.0: 2b971db4364e2448 493a35bdad88a6fd 8b2286d6ab66311b
--> 6becdf2b: 2b971db4364e2448 493a35bdad88a6fd 8b2286d6ab66311b
--> a452bad0: 2b971db4364e2448 493a35bdad88a6fd 8b2286d6ab66311b
SELECT TUMBLE_START(r.at, INTERVAL '60' SECOND), TUMBLE_END(INTERVAL '1' MINUTE), COUNT(*) FROM readings AS r GROUP BY TUMBLE(at, INTERVAL '1' MINUTE)
--> 0.1.0: 34e23ab8e279a912 8b2286d6ab66311b fcb522f9212cd6d2
--> 0.2.0: 8b2286d6ab66311b b4bcdee70ef91623 fd3cd7b9022258de
--> 6becdf2b: 8b2286d6ab66311b b4bcdee70ef91623 fd3cd7b9022258de
--> a452bad0: 8b2286d6ab66311b b4bcdee70ef91623 fd3cd7b9022258de
SELECT c.starttime, c.n, m.warmest FROM (SELECT window_start AS starttime, window_end AS endtime, COUNT(*) AS n FROM TABLE(TUMBLE(TABLE readings, DESCRIPTOR(at), INTERVAL '10' SECOND)) GROUP BY window_start, window_end) AS c JOIN (SELECT window_start AS starttime, window_end AS endtime, MAX(celsius) AS warmest FROM TABLE(TUMBLE(TABLE readings, DESCRIPTOR(at), INTERVAL '10' SECOND)) GROUP BY window_start, window_end) AS m ON c.starttime = m.starttime AND c.endtime = m.endtime
--> 0.1.0: 1906547e1cf897d2 8b2286d6ab66311b e2c6ca051c3fff1e f220d3ee1acdc281 f8e7d798f8a291d2
--> 0.2.0: 2b971db4364e2448 3965995faf9b95fe 4e7e57499395107c 8b2286d6ab66311b f391fe67985280e6
--> 6becdf2b: 2b971db4364e2448 3965995faf9b95fe 4e7e57499395107c 8b2286d6ab66311b f391fe67985280e6
--> a452bad0: 2b971db4364e2448 3965995faf9b95fe 4e7e57499395107c 8b2286d6ab66311b f391fe67985280e6
SELECT l.at, r.at, r.celsius FROM readings AS l JOIN readings AS r ON l.sensor = r.sensor AND r.at BETWEEN l.at AND l.at + INTERVAL '10' SECOND WHERE l.celsius < r.celsius
--> 0.1.0: 8b2286d6ab66311b b071d12754a39778 c68ba0a20921dc4d
--> 0.2.0: 4e9c151ea3de81a6 8b2286d6ab66311b fc4750b3de462e75
--> 6becdf2b: 4e9c151ea3de81a6 8b2286d6ab66311b fc4750b3de462e75
--> a452bad0: 4e9c151ea3de81a6 8b2286d6ab66311b fc4750b3de462e75
SELECT COUNT(*) FROM (SELECT at FROM readings UNION ALL SELECT at FROM readings)
--> 0.1.0: 8b2286d6ab66311b 8d2fa5d2b6ce4fa8 c79268a353fad3a3
--> 0.2.0: 8b2286d6ab66311b 92198d3832062361 dce171018e1d55ce
--> 6becdf2b: 8b2286d6ab66311b 92198d3832062361 dce171018e1d55ce
--> a452bad0: 8b2286d6ab66311b 92198d3832062361 dce171018e1d55ce
CREATE TABLE ticks (n BIGINT, at AS CASE WHEN n = 20000 THEN TIMESTAMP '2024-01-01 00:00:00' ELSE TIMESTAMP '2024-01-01 00:00:00' + n * INTERVAL '1' SECOND END, WATERMARK FOR at AS at) WITH ('connector' = 'datagen', 'number-of-rows' = '20000', 'fields.n.kind' = 'sequence', 'fields.n.start' = '1', 'fields.n.end' = '20000')
--> 0.1.0:
SELECT window_start, COUNT(*) FROM TABLE(TUMBLE(TABLE ticks, DESCRIPTOR(at), INTERVAL '1' MINUTE)) WHERE n < 10 OR n = 20000 GROUP BY window_start, window_end
--> 0.1.0: 4dfe32639dd40250 7c5e77853a885092 e28b769b3581952a
--> 0.2.0: 3d728fe2ee22f753 770cbe85023636b2 7c5e77853a885092
--> 6becdf2b: 3d728fe2ee22f753 770cbe85023636b2 7c5e77853a885092
--> a452bad0: 3d728fe2ee22f753 770cbe85023636b2 7c5e77853a885092
CREATE TABLE visits (k STRING, v INT, ts TIMESTAMP(3), WATERMARK FOR ts AS ts - INTERVAL '1' MINUTE) WITH ('connector' = 'filesystem', 'path' = 'sdfs:///sorted/visits', 'format' = 'csv')
--> 0.1.0:
INSERT INTO visits VALUES ('a', 1, TIMESTAMP '2020-01-01 00:00:01'), ('a', 2, TIMESTAMP '2020-01-01 00:00:02'), ('b', 3, TIMESTAMP '2020-01-01 00:00:03'), ('c', 4, TIMESTAMP '2020-01-01 00:01:03'), ('c', 5, TIMESTAMP '2020-01-01 00:01:03'), ('c', 5, TIMESTAMP '2020-01-01 00:01:04'), ('a', 6, TIMESTAMP '2020-01-01 00:01:04')
--> 0.1.0: 22618518e9355ac6 43a0cb546a1a483f
--> 0.2.0: 22618518e9355ac6 43a0cb546a1a483f
--> 6becdf2b: 22618518e9355ac6 43a0cb546a1a483f
--> a452bad0: 22618518e9355ac6 43a0cb546a1a483f
CREATE TABLE busiest (k STRING, w TIMESTAMP(3), c BIGINT) WITH ('connector' = 'filesystem', 'path' = 'sdfs:///sorted/busiest', 'format' = 'csv')
--> 0.1.0:
INSERT INTO busiest SELECT k, window_start, COUNT(*) AS c FROM TABLE(TUMBLE(TABLE visits, DESCRIPTOR(ts), INTERVAL '1' MINUTE)) GROUP BY k, window_start, window_end ORDER BY COUNT(*) * 2 DESC, k LIMIT 2 OFFSET 1
--> 0.1.0: 3f0ecab3fcf76a7a 87ee4da6b8391337 9d0e519b8b665d00 d60d6f2eaddef328 e6a8e865fe148a33
--> 0.2.0: 3f0ecab3fcf76a7a 6f8ba4e37f57f6aa 751e15071af9a226 782b8e738c1765e3 aa19b311abb4b6af
--> 6becdf2b: 3f0ecab3fcf76a7a 6f8ba4e37f57f6aa 751e15071af9a226 782b8e738c1765e3 aa19b311abb4b6af
--> a452bad0: 3f0ecab3fcf76a7a 6f8ba4e37f57f6aa 751e15071af9a226 782b8e738c1765e3 aa19b311abb4b6af
SELECT * FROM busiest
--> 0.1.0: 0a0a5b9e1a0cbcc1 7aada29bc7cd0fd4
--> 0.2.0: 0a0a5b9e1a0cbcc1 7aada29bc7cd0fd4
--> 6becdf2b: 0a0a5b9e1a0cbcc1 7aada29bc7cd0fd4
--> a452bad0: 0a0a5b9e1a0cbcc1 7aada29bc7cd0fd4
INSERT OVERWRITE busiest SELECT k, window_start, COUNT(*) FROM TABLE(TUMBLE(TABLE visits, DESCRIPTOR(ts), INTERVAL '1' MINUTE)) GROUP BY k, window_start, window_end ORDER BY window_start DESC, k DESC
--> 0.1.0: 3f0ecab3fcf76a7a a24b106afd659474 d60d6f2eaddef328 da65d1534678ab22
--> 0.2.0: 3f0ecab3fcf76a7a aa19b311abb4b6af b03002d5ac566178 dac0346799752cc9
--> 6becdf2b: 3f0ecab3fcf76a7a aa19b311abb4b6af b03002d5ac566178 dac0346799752cc9
--> a452bad0: 3f0ecab3fcf76a7a aa19b311abb4b6af b03002d5ac566178 dac0346799752cc9
SELECT * FROM busiest
--> 0.1.0: 0a0a5b9e1a0cbcc1 7aada29bc7cd0fd4
--> 0.2.0: 0a0a5b9e1a0cbcc1 7aada29bc7cd0fd4
--> 6becdf2b: 0a0a5b9e1a0cbcc1 7aada29bc7cd0fd4
--> a452bad0: 0a0a5b9e1a0cbcc1 7aada29bc7cd0fd4
SELECT k, SUM(c) FROM (SELECT k, window_start, COUNT(*) AS c FROM TABLE(TUMBLE(TABLE visits, DESCRIPTOR(ts), INTERVAL '1' MINUTE)) GROUP BY k, window_start, window_end ORDER BY c DESC, k, window_start LIMIT 3) GROUP BY k
--> 0.1.0: 3f0ecab3fcf76a7a 728aa3b47f5f8b02 b8c61ca1580d35f6 d60d6f2eaddef328 ef243886f9a499ce f5dd8d0ca71ab50c
--> 0.2.0: 3f0ecab3fcf76a7a 61ca816d6fc1a124 792902047a702295 a3b01fe941469377 aa19b311abb4b6af e2e8b9cbb3adc029
--> 6becdf2b: 3f0ecab3fcf76a7a 61ca816d6fc1a124 792902047a702295 a3b01fe941469377 aa19b311abb4b6af e2e8b9cbb3adc029
--> a452bad0: 3f0ecab3fcf76a7a 61ca816d6fc1a124 792902047a702295 a3b01fe941469377 aa19b311abb4b6af e2e8b9cbb3adc029
SET 'execution.runtime-mode' = 'streaming'; INSERT OVERWRITE busiest SELECT k, MAX(ts), SUM(v) AS s FROM visits GROUP BY k ORDER BY s DESC LIMIT 2
--> 0.1.0: 099ef2e7938dfd2a 3f0ecab3fcf76a7a abbee9ea7523204e d231abc305a15dcb d9c83fc57c09b638
--> 0.2.0: 1a6f67370b1a0129 3f0ecab3fcf76a7a 3fd91a19905c12fe 62be5fedc06d34cd f3054379bcc0fcff
--> 6becdf2b: 1a6f67370b1a0129 3f0ecab3fcf76a7a 3fd91a19905c12fe 62be5fedc06d34cd f3054379bcc0fcff
--> a452bad0: 1a6f67370b1a0129 3f0ecab3fcf76a7a 3fd91a19905c12fe 62be5fedc06d34cd f3054379bcc0fcff
SELECT * FROM busiest
--> 0.1.0: 0a0a5b9e1a0cbcc1 7aada29bc7cd0fd4
--> 0.2.0: 0a0a5b9e1a0cbcc1 7aada29bc7cd0fd4
--> 6becdf2b: 0a0a5b9e1a0cbcc1 7aada29bc7cd0fd4
--> a452bad0: 0a0a5b9e1a0cbcc1 7aada29bc7cd0fd4
SET 'execution.runtime-mode' = 'streaming'; SELECT k, s FROM (SELECT k, SUM(v) AS s FROM visits GROUP BY k ORDER BY s LIMIT 2) WHERE s > 3
--> 0.1.0: 0f96f60e2e9403c9 349b615f9f1df0ab 3f0ecab3fcf76a7a 5307e6da5bdcd811 e0367af13167c4f2
--> 0.2.0: 1f84249c5a626fdb 3f0ecab3fcf76a7a 593cf591cb4b38e4 78de7a2c18072414 d13b9faa12a5af08
--> 6becdf2b: 1f84249c5a626fdb 3f0ecab3fcf76a7a 593cf591cb4b38e4 78de7a2c18072414 d13b9faa12a5af08
--> a452bad0: 1f84249c5a626fdb 3f0ecab3fcf76a7a 593cf591cb4b38e4 78de7a2c18072414 d13b9faa12a5af08
SET 'execution.runtime-mode' = 'streaming'; INSERT OVERWRITE busiest SELECT k, ts, v * 10 FROM visits ORDER BY v DESC, ts LIMIT 2 OFFSET 1
--> 0.1.0: 0a98732985c46969 178854b8d02e0153 3f0ecab3fcf76a7a 8a461cf006c89be0
--> 0.2.0: 1d360d17a00747e5 3a10924294614c3a 3f0ecab3fcf76a7a 82d0adb35492ec25
--> 6becdf2b: 1d360d17a00747e5 3a10924294614c3a 3f0ecab3fcf76a7a 82d0adb35492ec25
--> a452bad0: 1d360d17a00747e5 3a10924294614c3a 3f0ecab3fcf76a7a 82d0adb35492ec25
SELECT * FROM busiest
--> 0.1.0: 0a0a5b9e1a0cbcc1 7aada29bc7cd0fd4
--> 0.2.0: 0a0a5b9e1a0cbcc1 7aada29bc7cd0fd4
--> 6becdf2b: 0a0a5b9e1a0cbcc1 7aada29bc7cd0fd4
--> a452bad0: 0a0a5b9e1a0cbcc1 7aada29bc7cd0fd4
CREATE TABLE spoken (s STRING, v INT, ts TIMESTAMP(3), WATERMARK FOR ts AS ts) WITH ('connector' = 'values', 'rows' = '{"s":"ab","v":7,"ts":"2024-01-01 00:00:00"}')
--> 0.1.0:
SELECT x, y, z FROM TABLE(TUMBLE((SELECT CAST(s AS VARCHAR(1)) AS x, 1e0 / 3 AS y, MOD(v, 2) AS z, ts FROM spoken), DESCRIPTOR(ts), INTERVAL '1' MINUTE))
--> 0.1.0: 2f8448636b0ac35a 93fdf688b79cf5f7
--> 0.2.0: 2f8448636b0ac35a 93fdf688b79cf5f7
--> 6becdf2b: 2f8448636b0ac35a 93fdf688b79cf5f7
--> a452bad0: 2f8448636b0ac35a 93fdf688b79cf5f7
CREATE TABLE calls (s STRING, d DECIMAL(6, 2), x DOUBLE, k INT, ts TIMESTAMP(3), WATERMARK FOR ts AS ts) WITH ('connector' = 'values', 'rows' = '{"s":"ab","d":1.50,"x":0.5,"k":1,"ts":"2024-01-01 00:00:00"}
{"s":"ab","d":1.50,"x":0.5,"k":2,"ts":"2024-01-01 00:00:10"}
{"s":"a text that does not fit into a view","d":2.25,"x":1.5,"k":1,"ts":"2024-01-01 00:00:40"}
{"s":null,"d":null,"x":null,"k":1,"ts":"2024-01-01 00:00:50"}
{"s":"a text that does not fit into a view","d":1.50,"x":0.5,"k":3,"ts":"2024-01-01 00:01:10"}
{"s":"","d":4.00,"x":-0.5,"k":3,"ts":"2024-01-01 00:01:40"}')
--> 0.1.0:
SELECT window_start, COUNT(DISTINCT s), SUM(DISTINCT d), AVG(DISTINCT x), COUNT(DISTINCT s) FILTER (WHERE k > 1), COUNT(*) FROM TABLE(HOP(TABLE calls, DESCRIPTOR(ts), INTERVAL '30' SECOND, INTERVAL '1' MINUTE)) GROUP BY window_start, window_end
--> 0.1.0: 16ac2f4c391a2355 6a1eb911892d86b5 cc9fe2317e24fbfe
--> 0.2.0: 5b847b78bb9f8607 6a1eb911892d86b5 a76a9608f2b41cf6
--> 6becdf2b: 5b847b78bb9f8607 6a1eb911892d86b5 a76a9608f2b41cf6
--> a452bad0: 5b847b78bb9f8607 6a1eb911892d86b5 a76a9608f2b41cf6
SELECT window_end, k, COUNT(DISTINCT s) FROM TABLE(CUMULATE(TABLE calls, DESCRIPTOR(ts), INTERVAL '1' MINUTE, INTERVAL '2' MINUTE)) GROUP BY window_start, window_end, k
--> 0.1.0: 3ec20fb2221430cb 6a1eb911892d86b5 f5438dc91b0d85de
--> 0.2.0: 634d59dbb5b2086c 6a1eb911892d86b5 74eb2a5227db5e3e
--> 6becdf2b: 634d59dbb5b2086c 6a1eb911892d86b5 74eb2a5227db5e3e
--> a452bad0: 634d59dbb5b2086c 6a1eb911892d86b5 74eb2a5227db5e3e
CREATE TABLE steps (a INT, b STRING, ts TIMESTAMP(3), WATERMARK FOR ts AS ts) WITH ('connector' = 'values', 'rows' = '
{"a": 1, "b": "x", "ts": "2024-01-01 00:00:01"}
{"a": 1, "b": null, "ts": "2024-01-01 00:00:02"}
{"a": 1, "b": "x", "ts": "2024-01-01 00:01:01"}
{"a": 2, "b": "x", "ts": "2024-01-01 00:01:02"}
{"a": 1, "b": null, "ts": "2024-01-01 00:02:02"}')
--> 0.1.0:
SELECT window_end, a, b, COUNT(*), COUNT(DISTINCT ts), SUM(a) FROM TABLE(CUMULATE(TABLE steps, DESCRIPTOR(ts), INTERVAL '1' MINUTE, INTERVAL '3' MINUTE)) GROUP BY window_start, window_end, a, b
--> 0.1.0: 172a3c7d8f325920 5b365589a62f6fb4 b8d6082a11b40f5e
--> 0.2.0: 09e57d8c6b21a774 172a3c7d8f325920 ea13681e81593a71
--> 6becdf2b: 09e57d8c6b21a774 172a3c7d8f325920 ea13681e81593a71
--> a452bad0: 09e57d8c6b21a774 172a3c7d8f325920 ea13681e81593a71
SELECT window_end, COUNT(*) FROM TABLE(CUMULATE(TABLE steps, DESCRIPTOR(ts), INTERVAL '1' MINUTE, INTERVAL '3' MINUTE)) GROUP BY window_start, window_end, ARRAY[a, a]
--> 0.1.0: 172a3c7d8f325920 3d96fedcef068866 f45a1e38804b3bb7
--> 0.2.0: 172a3c7d8f325920 f4093c23e1c12dba f4504d9fecc991be
--> 6becdf2b: 172a3c7d8f325920 f4093c23e1c12dba f4504d9fecc991be
--> a452bad0: 172a3c7d8f325920 f4093c23e1c12dba f4504d9fecc991be
CREATE TABLE sparse (ts TIMESTAMP(3), x INT, y INT, z INT, v INT, WATERMARK FOR ts AS ts) WITH ('connector' = 'values', 'rows' = '
{"ts": "2024-01-01 00:00:07", "x": 2, "y": null, "z": 1, "v": 1}
{"ts": "2024-01-01 00:00:08", "x": 2, "y": 1, "z": null, "v": 2}
{"ts": "2024-01-01 00:00:15", "x": 1, "y": 2, "z": 1, "v": 3}')
--> 0.1.0:
SELECT window_end, x, y, z, SUM(v), COUNT(DISTINCT v) FROM TABLE(CUMULATE(TABLE sparse, DESCRIPTOR(ts), INTERVAL '10' SECOND, INTERVAL '30' SECOND)) GROUP BY window_start, window_end, x, y, z
--> 0.1.0: 342497bf0c18ae95 3bd00fc24244399b ffa5f7bacdbb47d2
--> 0.2.0: ec3f1ea792788a65 f467f0438095dbe7 ffa5f7bacdbb47d2
--> 6becdf2b: ec3f1ea792788a65 f467f0438095dbe7 ffa5f7bacdbb47d2
--> a452bad0: ec3f1ea792788a65 f467f0438095dbe7 ffa5f7bacdbb47d2
CREATE TABLE summary (at TIMESTAMP(3), x INT, n BIGINT, known BIGINT) WITH ('connector' = 'filesystem', 'path' = 'sdfs:///summary', 'format' = 'csv')
--> 0.1.0:
INSERT INTO summary SELECT w.window_start, w.x, w.n, v.n FROM (SELECT window_start, x, COUNT(*) AS n FROM TABLE(TUMBLE(TABLE sparse, DESCRIPTOR(ts), INTERVAL '10' SECOND)) GROUP BY window_start, window_end, x) AS w LEFT JOIN (SELECT x, COUNT(*) AS n FROM sparse WHERE v > 1 GROUP BY x) AS v ON w.x = v.x AND v.n > 0
--> 0.1.0: 095d63e4038c69e7 0e3d6e1e28da2eb3 22094fd24593bff0 39c46e05439e869f eb1189d5b40d1074 ffa5f7bacdbb47d2
--> 0.2.0: 52b458ac3cc3f4be ac8d2c5391744549 b6727ccce310c97a e4b083b01993b120 ee528c23c5afb3f7 ffa5f7bacdbb47d2
--> 6becdf2b: 52b458ac3cc3f4be ac8d2c5391744549 b6727ccce310c97a e4b083b01993b120 ee528c23c5afb3f7 ffa5f7bacdbb47d2
--> a452bad0: 52b458ac3cc3f4be ac8d2c5391744549 b6727ccce310c97a e4b083b01993b120 ee528c23c5afb3f7 ffa5f7bacdbb47d2
INSERT INTO summary SELECT window_start, x, COUNT(*), 0 FROM TABLE(TUMBLE(TABLE sparse, DESCRIPTOR(ts), INTERVAL '10' SECOND)) GROUP BY window_start, window_end, x EXCEPT SELECT TIMESTAMP '2024-01-01 00:00:00', 2, 2, 0
--> 0.1.0: 02b2931de1dd90a7 0e3d6e1e28da2eb3 43a0cb546a1a483f 520c4379666ec43a 54d2951b2dd51da4 5c48065f5cbfb8cd ffa5f7bacdbb47d2
--> 0.2.0: 183d5b7a172696ff 2b1c00e61d3df490 43a0cb546a1a483f 698e7408d78beb04 ee528c23c5afb3f7 f022cfff90b12ba6 ffa5f7bacdbb47d2
--> 6becdf2b: 183d5b7a172696ff 2b1c00e61d3df490 43a0cb546a1a483f 698e7408d78beb04 ee528c23c5afb3f7 f022cfff90b12ba6 ffa5f7bacdbb47d2
--> a452bad0: 183d5b7a172696ff 2b1c00e61d3df490 43a0cb546a1a483f 698e7408d78beb04 ee528c23c5afb3f7 f022cfff90b12ba6 ffa5f7bacdbb47d2
SELECT * FROM summary
--> 0.1.0: 900e5a864e8c8dba c0e23c3344875153
--> 0.2.0: 900e5a864e8c8dba c0e23c3344875153
--> 6becdf2b: 900e5a864e8c8dba c0e23c3344875153
--> a452bad0: 900e5a864e8c8dba c0e23c3344875153
SELECT window_start, x, n, SUM(n) OVER (ORDER BY window_start) FROM (SELECT window_start, x, COUNT(*) AS n FROM TABLE(TUMBLE(TABLE sparse, DESCRIPTOR(ts), INTERVAL '10' SECOND)) GROUP BY window_start, window_end, x) AS w
--> 0.1.0: 0e3d6e1e28da2eb3 151c4c6602716c5b cf4af8b28c17ebeb ffa5f7bacdbb47d2
--> 0.2.0: c0d5ef61878a5d54 ee528c23c5afb3f7 f7de9986b848b790 ffa5f7bacdbb47d2
--> 6becdf2b: c0d5ef61878a5d54 ee528c23c5afb3f7 f7de9986b848b790 ffa5f7bacdbb47d2
--> a452bad0: c0d5ef61878a5d54 ee528c23c5afb3f7 f7de9986b848b790 ffa5f7bacdbb47d2
SELECT window_start, MAX(n) FROM (SELECT window_start, x, COUNT(*) AS n FROM TABLE(TUMBLE(TABLE sparse, DESCRIPTOR(ts), INTERVAL '10' SECOND)) GROUP BY window_start, window_end, x) AS w GROUP BY window_start
--> 0.1.0: 0e3d6e1e28da2eb3 2d2cb70e84bef9f5 9eb86cbb0e12dbcc ffa5f7bacdbb47d2
--> 0.2.0: 0d44fa8f36b60ae6 40b9d39e9d48ae01 ee528c23c5afb3f7 ffa5f7bacdbb47d2
--> 6becdf2b: 0d44fa8f36b60ae6 40b9d39e9d48ae01 ee528c23c5afb3f7 ffa5f7bacdbb47d2
--> a452bad0: 0d44fa8f36b60ae6 40b9d39e9d48ae01 ee528c23c5afb3f7 ffa5f7bacdbb47d2
SELECT ending, SUM(n) FROM (SELECT window_end AS ending, x, COUNT(*) AS n FROM TABLE(HOP(TABLE sparse, DESCRIPTOR(ts), INTERVAL '5' SECOND, INTERVAL '10' SECOND)) GROUP BY window_start, window_end, x) AS w GROUP BY ending
--> 0.1.0: 257ff6be7790e9f5 c961044f9f5351d5 eae7d58c5f4fa07a ffa5f7bacdbb47d2
--> 0.2.0: 1c12f60cb1aad1a5 34815e860f1f2608 ab257867ef1cd0db ffa5f7bacdbb47d2
--> 6becdf2b: 1c12f60cb1aad1a5 34815e860f1f2608 ab257867ef1cd0db ffa5f7bacdbb47d2
--> a452bad0: 1c12f60cb1aad1a5 34815e860f1f2608 ab257867ef1cd0db ffa5f7bacdbb47d2
SELECT DISTINCT window_time, x FROM TABLE(TUMBLE(TABLE sparse, DESCRIPTOR(ts), INTERVAL '10' SECOND))
--> 0.1.0: ec8ab0ffcc23eb57 f646cb5c7b4a76e2 ffa5f7bacdbb47d2
--> 0.2.0: 46b4c0744a6cdf55 df0ebd609036e894 ffa5f7bacdbb47d2
--> 6becdf2b: 46b4c0744a6cdf55 df0ebd609036e894 ffa5f7bacdbb47d2
--> a452bad0: 46b4c0744a6cdf55 df0ebd609036e894 ffa5f7bacdbb47d2
SELECT SESSION_START(at, INTERVAL '10' SECOND), COUNT(*) FROM readings r WHERE r.celsius <> 16 GROUP BY SESSION(at, INTERVAL '10' SECOND)
--> 0.1.0: 5e6824363951b72c 7b23c81bdaafa596 8b2286d6ab66311b d166aa642389acec
--> 0.2.0: 1aefd2a4b7398205 1c4c43b465ad3f34 8b2286d6ab66311b d4f85a77bbae0646
--> 6becdf2b: 1aefd2a4b7398205 1c4c43b465ad3f34 8b2286d6ab66311b d4f85a77bbae0646
--> a452bad0: 1aefd2a4b7398205 1c4c43b465ad3f34 8b2286d6ab66311b d4f85a77bbae0646
SELECT TUMBLE_START(b.at, INTERVAL '10' SECOND), a.sensor, COUNT(*) FROM readings a, readings b
WHERE a.sensor = b.sensor AND b.at BETWEEN a.at + INTERVAL '1' SECOND AND a.at + INTERVAL '10' SECOND
GROUP BY a.sensor, TUMBLE(b.at, INTERVAL '10' SECOND)
--> 0.1.0: 4f63df9fb6ce4220 8b2286d6ab66311b 8e4f6de5599c6d70 b869370538af0f3e
--> 0.2.0: 8b2286d6ab66311b b0731e3c14548f19 b0bf6919c2dbbf96 c82f8b428909004e
--> 6becdf2b: 8b2286d6ab66311b b0731e3c14548f19 b0bf6919c2dbbf96 c82f8b428909004e
--> a452bad0: 8b2286d6ab66311b b0731e3c14548f19 b0bf6919c2dbbf96 c82f8b428909004e
CREATE TABLE corrections (op STRING, at TIMESTAMP(3), celsius DOUBLE) WITH ('connector' = 'filesystem', 'path' = 'sdfs:///corrected', 'format' = 'csv');
CREATE TABLE corrected (at TIMESTAMP(3), celsius DOUBLE, WATERMARK FOR at AS at - INTERVAL '5' SECOND)
WITH ('connector' = 'filesystem', 'path' = 'sdfs:///corrected', 'format' = 'csv', 'changelog.column' = 'op', 'source.monitor-interval' = '50 ms');
SET 'parallelism.default' = '1';
INSERT INTO corrections SELECT op, TIMESTAMP '2024-01-01 00:00:00' + s * INTERVAL '1' SECOND, celsius FROM (VALUES
('+I', 1, 10), ('+I', 1, 10), ('+I', 2, 99), ('-U', 2, 99), ('+U', 2, 12), ('+I', 3, 0), ('+I', 11, 5), ('-D', 11, 5), ('+I', 21, 7), ('+I', 40, 1)) AS t (op, s, celsius)
--> 0.1.0: 20db61ecde084180 43a0cb546a1a483f
--> 0.2.0: 20db61ecde084180 43a0cb546a1a483f
--> 6becdf2b: 20db61ecde084180 43a0cb546a1a483f
--> a452bad0: 20db61ecde084180 43a0cb546a1a483f
SELECT window_start, COUNT(*), MAX(celsius) FROM TABLE(TUMBLE((SELECT * FROM corrected WHERE celsius > 0), DESCRIPTOR(at), INTERVAL '10' SECOND))
GROUP BY window_start, window_end LIMIT 2
--> 0.1.0: 04730e8a4e091f32 7d234ab32848cc97 ab93e699ff702470 cb1dd9038ad9d6cf d4b8626a85f112d8
--> 0.2.0: 2c184ab12028d350 36d878f170e94fcc 7d234ab32848cc97 e98017bd3b1f3c75 f6e6d81700f53e3e
--> 6becdf2b: 2c184ab12028d350 36d878f170e94fcc 7d234ab32848cc97 e98017bd3b1f3c75 f6e6d81700f53e3e
--> a452bad0: 2c184ab12028d350 36d878f170e94fcc 7d234ab32848cc97 e98017bd3b1f3c75 f6e6d81700f53e3e
--> script tests/sql/answers_of_duckdb.slt
SET 'parallelism.default' = '1';
CREATE TABLE lines_of_a (line STRING) WITH ('connector' = 'filesystem', 'path' = 'sdfs:///a', 'format' = 'raw');
INSERT INTO lines_of_a VALUES
  ('{"k": 1, "id": 17, "v": 8, "ts": "2026-01-01 00:00:17"}'),
  ('{"k": 0, "id": 72, "v": 6, "ts": "2026-01-01 00:01:12"}'),
  ('{"k": 0, "id": 8, "v": 5, "ts": "2026-01-01 00:00:08"}'),
  ('{"k": 0, "id": 32, "v": 8, "ts": "2026-01-01 00:00:32"}'),
  ('{"k": 1, "id": 15, "v": 0, "ts": "2026-01-01 00:00:15"}'),
  ('{"k": 1, "id": 63, "v": 9, "ts": "2026-01-01 00:01:03"}'),
  ('{"k": 1, "id": 57, "v": 2, "ts": "2026-01-01 00:00:57"}'),
  ('{"k": 0, "id": 60, "v": 8, "ts": "2026-01-01 00:01:00"}'),
  ('{"k": 0, "id": 48, "v": 5, "ts": "2026-01-01 00:00:48"}'),
  ('{"k": 1, "id": 26, "v": 4, "ts": "2026-01-01 00:00:26"}'),
  ('{"k": 0, "id": 12, "v": 8, "ts": "2026-01-01 00:00:12"}'),
  ('{"k": 0, "id": 62, "v": 0, "ts": "2026-01-01 00:01:02"}'),
  ('{"k": 1, "id": 3, "v": 3, "ts": "2026-01-01 00:00:03"}'),
  ('{"k": 1, "id": 49, "v": 5, "ts": "2026-01-01 00:00:49"}'),
  ('{"k": 0, "id": 55, "v": 9, "ts": "2026-01-01 00:00:55"}'),
  ('{"k": 1, "id": 0, "v": 0, "ts": "2026-01-01 00:00:00"}'),
  ('{"k": 0, "id": 83, "v": 2, "ts": "2026-01-01 00:01:23"}'),
  ('{"k": 1, "id": 34, "v": null, "ts": "2026-01-01 00:00:34"}'),
  ('{"k": 0, "id": 29, "v": 0, "ts": "2026-01-01 00:00:29"}'),
  ('{"k": 1, "id": 13, "v": 1, "ts": "2026-01-01 00:00:13"}'),
  ('{"k": 0, "id": 40, "v": 1, "ts": "2026-01-01 00:00:40"}'),
  ('{"k": 1, "id": 77, "v": 2, "ts": "2026-01-01 00:01:17"}'),
  ('{"k": 1, "id": 2, "v": 5, "ts": "2026-01-01 00:00:02"}'),
  ('{"k": 0, "id": 68, "v": null, "ts": "2026-01-01 00:01:08"}'),
  ('{"k": 1, "id": 1, "v": 4, "ts": "2026-01-01 00:00:01"}'),
  ('{"k": 0, "id": 81, "v": 6, "ts": "2026-01-01 00:01:21"}'),
  ('{"k": 0, "id": 27, "v": 6, "ts": "2026-01-01 00:00:27"}'),
  ('{"k": 0, "id": 78, "v": 8, "ts": "2026-01-01 00:01:18"}'),
  ('{"k": 0, "id": 84, "v": 8, "ts": "2026-01-01 00:01:24"}'),
  ('{"k": 0, "id": 46, "v": 9, "ts": "2026-01-01 00:00:46"}'),
  ('{"k": 1, "id": 65, "v": null, "ts": "2026-01-01 00:01:05"}'),
  ('{"k": 0, "id": 33, "v": 4, "ts": "2026-01-01 00:00:33"}'),
  ('{"k": null, "id": 14, "v": null, "ts": "2026-01-01 00:00:14"}'),
  ('{"k": 1, "id": 64, "v": 6, "ts": "2026-01-01 00:01:04"}'),
  ('{"k": 0, "id": 28, "v": null, "ts": "2026-01-01 00:00:28"}'),
  ('{"k": 0, "id": 31, "v": 3, "ts": "2026-01-01 00:00:31"}'),
  ('{"k": 1, "id": 35, "v": 9, "ts": "2026-01-01 00:00:35"}'),
  ('{"k": 1, "id": 73, "v": 1, "ts": "2026-01-01 00:01:13"}'),
  ('{"k": 1, "id": 22, "v": 7, "ts": "2026-01-01 00:00:22"}'),
  ('{"k": 1, "id": 52, "v": 7, "ts": "2026-01-01 00:00:52"}'),
  ('{"k": null, "id": 43, "v": 6, "ts": "2026-01-01 00:00:43"}'),
  ('{"k": 0, "id": 50, "v": 5, "ts": "2026-01-01 00:00:50"}'),
  ('{"k": 0, "id": 71, "v": 3, "ts": "2026-01-01 00:01:11"}'),
  ('{"k": 0, "id": 18, "v": 8, "ts": "2026-01-01 00:00:18"}'),
  ('{"k": 1, "id": 59, "v": 8, "ts": "2026-01-01 00:00:59"}'),
  ('{"k": 0, "id": 80, "v": 2, "ts": "2026-01-01 00:01:20"}'),
  ('{"k": 0, "id": 53, "v": 5, "ts": "2026-01-01 00:00:53"}'),
  ('{"k": 1, "id": 41, "v": 5, "ts": "2026-01-01 00:00:41"}'),
  ('{"k": 0, "id": 6, "v": 9, "ts": "2026-01-01 00:00:06"}'),
  ('{"k": 1, "id": 11, "v": 8, "ts": "2026-01-01 00:00:11"}'),
  ('{"k": 1, "id": 82, "v": null, "ts": "2026-01-01 00:01:22"}'),
  ('{"k": null, "id": 7, "v": 2, "ts": "2026-01-01 00:00:07"}'),
  ('{"k": 1, "id": 21, "v": 9, "ts": "2026-01-01 00:00:21"}'),
  ('{"k": 1, "id": 86, "v": null, "ts": "2026-01-01 00:01:26"}'),
  ('{"k": 0, "id": 61, "v": 5, "ts": "2026-01-01 00:01:01"}'),
  ('{"k": 0, "id": 36, "v": 4, "ts": "2026-01-01 00:00:36"}'),
  ('{"k": 0, "id": 79, "v": 0, "ts": "2026-01-01 00:01:19"}'),
  ('{"k": 0, "id": 19, "v": 1, "ts": "2026-01-01 00:00:19"}'),
  ('{"k": 0, "id": 39, "v": 9, "ts": "2026-01-01 00:00:39"}'),
  ('{"k": 0, "id": 54, "v": 3, "ts": "2026-01-01 00:00:54"}');
CREATE TABLE lines_of_b (line STRING) WITH ('connector' = 'filesystem', 'path' = 'sdfs:///b', 'format' = 'raw');
INSERT INTO lines_of_b VALUES
  ('{"k": 1, "id": 4, "v": 8, "ts": "2026-01-01 00:00:04"}'),
  ('{"k": 1, "id": 7, "v": 8, "ts": "2026-01-01 00:00:07"}'),
  ('{"k": 0, "id": 10, "v": 5, "ts": "2026-01-01 00:00:10"}'),
  ('{"k": 1, "id": 11, "v": 0, "ts": "2026-01-01 00:00:11"}'),
  ('{"k": 1, "id": 20, "v": 9, "ts": "2026-01-01 00:00:20"}'),
  ('{"k": 1, "id": 21, "v": 6, "ts": "2026-01-01 00:00:21"}'),
  ('{"k": 0, "id": 27, "v": 2, "ts": "2026-01-01 00:00:27"}'),
  ('{"k": 0, "id": 32, "v": 0, "ts": "2026-01-01 00:00:32"}'),
  ('{"k": 0, "id": 39, "v": 3, "ts": "2026-01-01 00:00:39"}'),
  ('{"k": 1, "id": 46, "v": 5, "ts": "2026-01-01 00:00:46"}'),
  ('{"k": 1, "id": 47, "v": 7, "ts": "2026-01-01 00:00:47"}'),
  ('{"k": 1, "id": 50, "v": 7, "ts": "2026-01-01 00:00:50"}'),
  ('{"k": 1, "id": 55, "v": 5, "ts": "2026-01-01 00:00:55"}'),
  ('{"k": 0, "id": 65, "v": 7, "ts": "2026-01-01 00:01:05"}'),
  ('{"k": 1, "id": 69, "v": 7, "ts": "2026-01-01 00:01:09"}'),
  ('{"k": 0, "id": 74, "v": 7, "ts": "2026-01-01 00:01:14"}'),
  ('{"k": 0, "id": 77, "v": 5, "ts": "2026-01-01 00:01:17"}'),
  ('{"k": 1, "id": 81, "v": 2, "ts": "2026-01-01 00:01:21"}'),
  ('{"k": 0, "id": 85, "v": 8, "ts": "2026-01-01 00:01:25"}'),
  ('{"k": 1, "id": 87, "v": 8, "ts": "2026-01-01 00:01:27"}');
CREATE TABLE lines_of_changes (line STRING) WITH ('connector' = 'filesystem', 'path' = 'sdfs:///changes', 'format' = 'raw');
INSERT INTO lines_of_changes VALUES
  ('{"op": "c", "before": null, "after": {"k": 1, "id": 4, "v": 8, "ts": "2026-01-01 00:00:04"}}'),
  ('{"op": "u", "before": {"k": 1, "id": 4, "v": 8, "ts": "2026-01-01 00:00:04"}, "after": {"k": 1, "id": 7, "v": 8, "ts": "2026-01-01 00:00:07"}}'),
  ('{"op": "c", "before": null, "after": {"k": 0, "id": 10, "v": 5, "ts": "2026-01-01 00:00:10"}}'),
  ('{"op": "u", "before": {"k": 1, "id": 7, "v": 8, "ts": "2026-01-01 00:00:07"}, "after": {"k": 1, "id": 11, "v": 0, "ts": "2026-01-01 00:00:11"}}'),
  ('{"op": "u", "before": {"k": 1, "id": 11, "v": 0, "ts": "2026-01-01 00:00:11"}, "after": {"k": 1, "id": 20, "v": 9, "ts": "2026-01-01 00:00:20"}}'),
  ('{"op": "u", "before": {"k": 1, "id": 20, "v": 9, "ts": "2026-01-01 00:00:20"}, "after": {"k": 1, "id": 21, "v": 6, "ts": "2026-01-01 00:00:21"}}'),
  ('{"op": "u", "before": {"k": 0, "id": 10, "v": 5, "ts": "2026-01-01 00:00:10"}, "after": {"k": 0, "id": 27, "v": 2, "ts": "2026-01-01 00:00:27"}}'),
  ('{"op": "u", "before": {"k": 0, "id": 27, "v": 2, "ts": "2026-01-01 00:00:27"}, "after": {"k": 0, "id": 32, "v": 0, "ts": "2026-01-01 00:00:32"}}'),
  ('{"op": "d", "before": {"k": 0, "id": 32, "v": 0, "ts": "2026-01-01 00:00:32"}, "after": null}'),
  ('{"op": "u", "before": {"k": 1, "id": 21, "v": 6, "ts": "2026-01-01 00:00:21"}, "after": {"k": 1, "id": 46, "v": 5, "ts": "2026-01-01 00:00:46"}}'),
  ('{"op": "u", "before": {"k": 1, "id": 46, "v": 5, "ts": "2026-01-01 00:00:46"}, "after": {"k": 1, "id": 47, "v": 7, "ts": "2026-01-01 00:00:47"}}'),
  ('{"op": "u", "before": {"k": 1, "id": 47, "v": 7, "ts": "2026-01-01 00:00:47"}, "after": {"k": 1, "id": 50, "v": 7, "ts": "2026-01-01 00:00:50"}}'),
  ('{"op": "u", "before": {"k": 1, "id": 50, "v": 7, "ts": "2026-01-01 00:00:50"}, "after": {"k": 1, "id": 55, "v": 5, "ts": "2026-01-01 00:00:55"}}'),
  ('{"op": "c", "before": null, "after": {"k": 0, "id": 65, "v": 7, "ts": "2026-01-01 00:01:05"}}'),
  ('{"op": "u", "before": {"k": 1, "id": 55, "v": 5, "ts": "2026-01-01 00:00:55"}, "after": {"k": 1, "id": 69, "v": 7, "ts": "2026-01-01 00:01:09"}}'),
  ('{"op": "u", "before": {"k": 0, "id": 65, "v": 7, "ts": "2026-01-01 00:01:05"}, "after": {"k": 0, "id": 74, "v": 7, "ts": "2026-01-01 00:01:14"}}'),
  ('{"op": "u", "before": {"k": 0, "id": 74, "v": 7, "ts": "2026-01-01 00:01:14"}, "after": {"k": 0, "id": 77, "v": 5, "ts": "2026-01-01 00:01:17"}}'),
  ('{"op": "d", "before": {"k": 1, "id": 69, "v": 7, "ts": "2026-01-01 00:01:09"}, "after": null}'),
  ('{"op": "u", "before": {"k": 0, "id": 77, "v": 5, "ts": "2026-01-01 00:01:17"}, "after": {"k": 0, "id": 85, "v": 8, "ts": "2026-01-01 00:01:25"}}');
CREATE TABLE a (k INT, id INT, v INT, ts TIMESTAMP(3), WATERMARK FOR ts AS ts - INTERVAL '1' DAY) WITH ('connector' = 'filesystem', 'path' = 'sdfs:///a', 'format' = 'json');
CREATE TABLE b (k INT, id INT, v INT, ts TIMESTAMP(3), WATERMARK FOR ts AS ts - INTERVAL '1' DAY) WITH ('connector' = 'filesystem', 'path' = 'sdfs:///b', 'format' = 'json');
CREATE TABLE changes (k INT, id INT, v INT, ts TIMESTAMP(3), PRIMARY KEY (k) NOT ENFORCED, WATERMARK FOR ts AS ts - INTERVAL '1' DAY) WITH ('connector' = 'filesystem', 'path' = 'sdfs:///changes', 'format' = 'debezium-json');
CREATE VIEW newest AS SELECT k, id, v, ts FROM (SELECT *, ROW_NUMBER() OVER (PARTITION BY k ORDER BY ts DESC) AS n FROM b) WHERE n = 1
--> 6becdf2b: 0a23e937c9c27ca4 2c63a01abf450681 4af50e76152a4f33 95643aa92e4ec79e d0c076658974e963 e23475c8b962fd89
--> a452bad0: 0a23e937c9c27ca4 2c63a01abf450681 4af50e76152a4f33 95643aa92e4ec79e d0c076658974e963 e23475c8b962fd89
SET 'execution.runtime-mode' = 'streaming';
SELECT COALESCE(CAST(a AS STRING), '-') || ' ' || COALESCE(CAST(b AS STRING), '-') FROM (
SELECT a.id, b.id FROM a ASOF JOIN b ON a.k = b.k AND a.ts >= b.ts
) AS answer (a, b)
--> 6becdf2b: 51975df0745d473e cf59e473a795dbe3 ec36b1acfb28f3c9 f49595ce4aa23630
--> a452bad0: 51975df0745d473e cf59e473a795dbe3 ec36b1acfb28f3c9 f49595ce4aa23630
SET 'execution.runtime-mode' = 'batch';
SELECT COALESCE(CAST(a AS STRING), '-') || ' ' || COALESCE(CAST(b AS STRING), '-') FROM (
SELECT a.id, b.id FROM a ASOF JOIN b ON a.k = b.k AND a.ts >= b.ts
) AS answer (a, b)
--> 6becdf2b:
--> a452bad0:
SET 'execution.runtime-mode' = 'streaming';
SELECT COALESCE(CAST(a AS STRING), '-') || ' ' || COALESCE(CAST(b AS STRING), '-') FROM (
SELECT a.id, b.id FROM a ASOF LEFT JOIN b ON a.k = b.k AND a.ts > b.ts
) AS answer (a, b)
--> 6becdf2b: cf59e473a795dbe3 e6690b2aad53d648 f49595ce4aa23630 f76a76b13d233cd0
--> a452bad0: cf59e473a795dbe3 e6690b2aad53d648 f49595ce4aa23630 f76a76b13d233cd0
SET 'execution.runtime-mode' = 'batch';
SELECT COALESCE(CAST(a AS STRING), '-') || ' ' || COALESCE(CAST(b AS STRING), '-') FROM (
SELECT a.id, b.id FROM a ASOF LEFT JOIN b ON a.k = b.k AND a.ts > b.ts
) AS answer (a, b)
--> 6becdf2b:
--> a452bad0:
SET 'execution.runtime-mode' = 'streaming';
SELECT COALESCE(CAST(a AS STRING), '-') || ' ' || COALESCE(CAST(b AS STRING), '-') FROM (
SELECT a.id, b.id FROM a ASOF JOIN b ON a.k = b.k AND a.ts < b.ts
) AS answer (a, b)
--> 6becdf2b: 3a0734b672430885 b72fef0fe0c0aeca cf59e473a795dbe3 f49595ce4aa23630
--> a452bad0: 3a0734b672430885 b72fef0fe0c0aeca cf59e473a795dbe3 f49595ce4aa23630
SET 'execution.runtime-mode' = 'batch';
SELECT COALESCE(CAST(a AS STRING), '-') || ' ' || COALESCE(CAST(b AS STRING), '-') FROM (
SELECT a.id, b.id FROM a ASOF JOIN b ON a.k = b.k AND a.ts < b.ts
) AS answer (a, b)
--> 6becdf2b:
--> a452bad0:
SET 'execution.runtime-mode' = 'streaming';
SELECT COALESCE(CAST(a AS STRING), '-') || ' ' || COALESCE(CAST(b AS STRING), '-') FROM (
SELECT a.id, b.id FROM a ASOF LEFT JOIN b ON a.k = b.k AND a.ts <= b.ts
) AS answer (a, b)
--> 6becdf2b: 356c4d0866314f26 cf59e473a795dbe3 f49595ce4aa23630 ff6fe77693ab4389
--> a452bad0: 356c4d0866314f26 cf59e473a795dbe3 f49595ce4aa23630 ff6fe77693ab4389
SET 'execution.runtime-mode' = 'batch';
SELECT COALESCE(CAST(a AS STRING), '-') || ' ' || COALESCE(CAST(b AS STRING), '-') FROM (
SELECT a.id, b.id FROM a ASOF LEFT JOIN b ON a.k = b.k AND a.ts <= b.ts
) AS answer (a, b)
--> 6becdf2b:
--> a452bad0:
SET 'execution.runtime-mode' = 'streaming';
SELECT COALESCE(CAST(a AS STRING), '-') || ' ' || COALESCE(CAST(b AS STRING), '-') FROM (
SELECT a.id, b.id FROM a ASOF LEFT JOIN b USING (k, ts)
) AS answer (a, b)
--> 6becdf2b: 5a9184fa58ea1d8f c797f454e072a198 cf59e473a795dbe3 f49595ce4aa23630
--> a452bad0: 5a9184fa58ea1d8f c797f454e072a198 cf59e473a795dbe3 f49595ce4aa23630
SET 'execution.runtime-mode' = 'batch';
SELECT COALESCE(CAST(a AS STRING), '-') || ' ' || COALESCE(CAST(b AS STRING), '-') FROM (
SELECT a.id, b.id FROM a ASOF LEFT JOIN b USING (k, ts)
) AS answer (a, b)
--> 6becdf2b:
--> a452bad0:
SET 'execution.runtime-mode' = 'streaming';
SELECT COALESCE(CAST(a AS STRING), '-') || ' ' || COALESCE(CAST(b AS STRING), '-') FROM (
SELECT a.id, b.id FROM a ASOF JOIN b ON b.id <= a.v * 9 WHERE b.v > 3
) AS answer (a, b)
--> 6becdf2b: 0dbc061898863e5e 3413da7cdc660063 cf59e473a795dbe3 f49595ce4aa23630
--> a452bad0: 0dbc061898863e5e 3413da7cdc660063 cf59e473a795dbe3 f49595ce4aa23630
SET 'execution.runtime-mode' = 'batch';
SELECT COALESCE(CAST(a AS STRING), '-') || ' ' || COALESCE(CAST(b AS STRING), '-') FROM (
SELECT a.id, b.id FROM a ASOF JOIN b ON b.id <= a.v * 9 WHERE b.v > 3
) AS answer (a, b)
--> 6becdf2b:
--> a452bad0:
SET 'execution.runtime-mode' = 'streaming';
SELECT COALESCE(CAST(a AS STRING), '-') || ' ' || COALESCE(CAST(b AS STRING), '-') FROM (
SELECT a.id, t.id FROM a, LATERAL (SELECT id FROM b WHERE b.k = a.k ORDER BY v DESC, id LIMIT 2) AS t WHERE a.v = 1
) AS answer (a, b)
--> 6becdf2b: 0177cb676b52f681 bdd491ce0ed3bcb2 cf59e473a795dbe3 dec521359c0b3875 f49595ce4aa23630
--> a452bad0: 0177cb676b52f681 bdd491ce0ed3bcb2 cf59e473a795dbe3 dec521359c0b3875 f49595ce4aa23630
SET 'execution.runtime-mode' = 'batch';
SELECT COALESCE(CAST(a AS STRING), '-') || ' ' || COALESCE(CAST(b AS STRING), '-') FROM (
SELECT a.id, t.id FROM a, LATERAL (SELECT id FROM b WHERE b.k = a.k ORDER BY v DESC, id LIMIT 2) AS t WHERE a.v = 1
) AS answer (a, b)
--> 6becdf2b:
--> a452bad0:
SET 'execution.runtime-mode' = 'streaming';
SELECT COALESCE(CAST(a AS STRING), '-') || ' ' || COALESCE(CAST(b AS STRING), '-') FROM (
SELECT a.id, t.id FROM a LEFT JOIN LATERAL (SELECT id FROM b WHERE b.k = a.k ORDER BY v DESC, id LIMIT 1 OFFSET 1) AS t ON TRUE
) AS answer (a, b)
--> 6becdf2b: 4be60d869bfb74d6 a9edaaa77c829899 b05d34b0cb995451 cf59e473a795dbe3 f49595ce4aa23630
--> a452bad0: 4be60d869bfb74d6 a9edaaa77c829899 b05d34b0cb995451 cf59e473a795dbe3 f49595ce4aa23630
SET 'execution.runtime-mode' = 'batch';
SELECT COALESCE(CAST(a AS STRING), '-') || ' ' || COALESCE(CAST(b AS STRING), '-') FROM (
SELECT a.id, t.id FROM a LEFT JOIN LATERAL (SELECT id FROM b WHERE b.k = a.k ORDER BY v DESC, id LIMIT 1 OFFSET 1) AS t ON TRUE
) AS answer (a, b)
--> 6becdf2b:
--> a452bad0:
SET 'execution.runtime-mode' = 'streaming';
SELECT COALESCE(CAST(a AS STRING), '-') || ' ' || COALESCE(CAST(b AS STRING), '-') FROM (
SELECT a.id, (SELECT id FROM b WHERE b.ts < a.ts AND b.v > a.v ORDER BY id DESC LIMIT 1) FROM a
) AS answer (a, b)
--> 6becdf2b: 21e1849e83f45a5c a8b9681b915eb750 cf59e473a795dbe3 d2c6f4ea21621b8f ea6c61b2452bf0ca f49595ce4aa23630 fc0d1ce9e384632d
--> a452bad0: 21e1849e83f45a5c a8b9681b915eb750 cf59e473a795dbe3 d2c6f4ea21621b8f ea6c61b2452bf0ca f49595ce4aa23630 fc0d1ce9e384632d
SET 'execution.runtime-mode' = 'batch';
SELECT COALESCE(CAST(a AS STRING), '-') || ' ' || COALESCE(CAST(b AS STRING), '-') FROM (
SELECT a.id, (SELECT id FROM b WHERE b.ts < a.ts AND b.v > a.v ORDER BY id DESC LIMIT 1) FROM a
) AS answer (a, b)
--> 6becdf2b:
--> a452bad0:
SET 'execution.runtime-mode' = 'streaming';
SELECT COALESCE(CAST(a AS STRING), '-') || ' ' || COALESCE(CAST(b AS STRING), '-') FROM (
SELECT a.id, (SELECT v FROM b WHERE b.id = a.id) FROM a
) AS answer (a, b)
--> 6becdf2b: 17cbe9facce41f3a 1a32030147f1f3e7 cf59e473a795dbe3 e9f68b497464990a f49595ce4aa23630
--> a452bad0: 17cbe9facce41f3a 1a32030147f1f3e7 cf59e473a795dbe3 e9f68b497464990a f49595ce4aa23630
SET 'execution.runtime-mode' = 'batch';
SELECT COALESCE(CAST(a AS STRING), '-') || ' ' || COALESCE(CAST(b AS STRING), '-') FROM (
SELECT a.id, (SELECT v FROM b WHERE b.id = a.id) FROM a
) AS answer (a, b)
--> 6becdf2b:
--> a452bad0:
--> script tests/sql/answers_of_flink.slt
SET 'parallelism.default' = '1';
CREATE TABLE lines_of_a (line STRING) WITH ('connector' = 'filesystem', 'path' = 'sdfs:///a', 'format' = 'raw');
INSERT INTO lines_of_a VALUES
  ('{"k": 1, "id": 17, "v": 8, "ts": "2026-01-01 00:00:17"}'),
  ('{"k": 0, "id": 72, "v": 6, "ts": "2026-01-01 00:01:12"}'),
  ('{"k": 0, "id": 8, "v": 5, "ts": "2026-01-01 00:00:08"}'),
  ('{"k": 0, "id": 32, "v": 8, "ts": "2026-01-01 00:00:32"}'),
  ('{"k": 1, "id": 15, "v": 0, "ts": "2026-01-01 00:00:15"}'),
  ('{"k": 1, "id": 63, "v": 9, "ts": "2026-01-01 00:01:03"}'),
  ('{"k": 1, "id": 57, "v": 2, "ts": "2026-01-01 00:00:57"}'),
  ('{"k": 0, "id": 60, "v": 8, "ts": "2026-01-01 00:01:00"}'),
  ('{"k": 0, "id": 48, "v": 5, "ts": "2026-01-01 00:00:48"}'),
  ('{"k": 1, "id": 26, "v": 4, "ts": "2026-01-01 00:00:26"}'),
  ('{"k": 0, "id": 12, "v": 8, "ts": "2026-01-01 00:00:12"}'),
  ('{"k": 0, "id": 62, "v": 0, "ts": "2026-01-01 00:01:02"}'),
  ('{"k": 1, "id": 3, "v": 3, "ts": "2026-01-01 00:00:03"}'),
  ('{"k": 1, "id": 49, "v": 5, "ts": "2026-01-01 00:00:49"}'),
  ('{"k": 0, "id": 55, "v": 9, "ts": "2026-01-01 00:00:55"}'),
  ('{"k": 1, "id": 0, "v": 0, "ts": "2026-01-01 00:00:00"}'),
  ('{"k": 0, "id": 83, "v": 2, "ts": "2026-01-01 00:01:23"}'),
  ('{"k": 1, "id": 34, "v": null, "ts": "2026-01-01 00:00:34"}'),
  ('{"k": 0, "id": 29, "v": 0, "ts": "2026-01-01 00:00:29"}'),
  ('{"k": 1, "id": 13, "v": 1, "ts": "2026-01-01 00:00:13"}'),
  ('{"k": 0, "id": 40, "v": 1, "ts": "2026-01-01 00:00:40"}'),
  ('{"k": 1, "id": 77, "v": 2, "ts": "2026-01-01 00:01:17"}'),
  ('{"k": 1, "id": 2, "v": 5, "ts": "2026-01-01 00:00:02"}'),
  ('{"k": 0, "id": 68, "v": null, "ts": "2026-01-01 00:01:08"}'),
  ('{"k": 1, "id": 1, "v": 4, "ts": "2026-01-01 00:00:01"}'),
  ('{"k": 0, "id": 81, "v": 6, "ts": "2026-01-01 00:01:21"}'),
  ('{"k": 0, "id": 27, "v": 6, "ts": "2026-01-01 00:00:27"}'),
  ('{"k": 0, "id": 78, "v": 8, "ts": "2026-01-01 00:01:18"}'),
  ('{"k": 0, "id": 84, "v": 8, "ts": "2026-01-01 00:01:24"}'),
  ('{"k": 0, "id": 46, "v": 9, "ts": "2026-01-01 00:00:46"}'),
  ('{"k": 1, "id": 65, "v": null, "ts": "2026-01-01 00:01:05"}'),
  ('{"k": 0, "id": 33, "v": 4, "ts": "2026-01-01 00:00:33"}'),
  ('{"k": null, "id": 14, "v": null, "ts": "2026-01-01 00:00:14"}'),
  ('{"k": 1, "id": 64, "v": 6, "ts": "2026-01-01 00:01:04"}'),
  ('{"k": 0, "id": 28, "v": null, "ts": "2026-01-01 00:00:28"}'),
  ('{"k": 0, "id": 31, "v": 3, "ts": "2026-01-01 00:00:31"}'),
  ('{"k": 1, "id": 35, "v": 9, "ts": "2026-01-01 00:00:35"}'),
  ('{"k": 1, "id": 73, "v": 1, "ts": "2026-01-01 00:01:13"}'),
  ('{"k": 1, "id": 22, "v": 7, "ts": "2026-01-01 00:00:22"}'),
  ('{"k": 1, "id": 52, "v": 7, "ts": "2026-01-01 00:00:52"}'),
  ('{"k": null, "id": 43, "v": 6, "ts": "2026-01-01 00:00:43"}'),
  ('{"k": 0, "id": 50, "v": 5, "ts": "2026-01-01 00:00:50"}'),
  ('{"k": 0, "id": 71, "v": 3, "ts": "2026-01-01 00:01:11"}'),
  ('{"k": 0, "id": 18, "v": 8, "ts": "2026-01-01 00:00:18"}'),
  ('{"k": 1, "id": 59, "v": 8, "ts": "2026-01-01 00:00:59"}'),
  ('{"k": 0, "id": 80, "v": 2, "ts": "2026-01-01 00:01:20"}'),
  ('{"k": 0, "id": 53, "v": 5, "ts": "2026-01-01 00:00:53"}'),
  ('{"k": 1, "id": 41, "v": 5, "ts": "2026-01-01 00:00:41"}'),
  ('{"k": 0, "id": 6, "v": 9, "ts": "2026-01-01 00:00:06"}'),
  ('{"k": 1, "id": 11, "v": 8, "ts": "2026-01-01 00:00:11"}'),
  ('{"k": 1, "id": 82, "v": null, "ts": "2026-01-01 00:01:22"}'),
  ('{"k": null, "id": 7, "v": 2, "ts": "2026-01-01 00:00:07"}'),
  ('{"k": 1, "id": 21, "v": 9, "ts": "2026-01-01 00:00:21"}'),
  ('{"k": 1, "id": 86, "v": null, "ts": "2026-01-01 00:01:26"}'),
  ('{"k": 0, "id": 61, "v": 5, "ts": "2026-01-01 00:01:01"}'),
  ('{"k": 0, "id": 36, "v": 4, "ts": "2026-01-01 00:00:36"}'),
  ('{"k": 0, "id": 79, "v": 0, "ts": "2026-01-01 00:01:19"}'),
  ('{"k": 0, "id": 19, "v": 1, "ts": "2026-01-01 00:00:19"}'),
  ('{"k": 0, "id": 39, "v": 9, "ts": "2026-01-01 00:00:39"}'),
  ('{"k": 0, "id": 54, "v": 3, "ts": "2026-01-01 00:00:54"}');
CREATE TABLE lines_of_b (line STRING) WITH ('connector' = 'filesystem', 'path' = 'sdfs:///b', 'format' = 'raw');
INSERT INTO lines_of_b VALUES
  ('{"k": 1, "id": 4, "v": 8, "ts": "2026-01-01 00:00:04"}'),
  ('{"k": 1, "id": 7, "v": 8, "ts": "2026-01-01 00:00:07"}'),
  ('{"k": 0, "id": 10, "v": 5, "ts": "2026-01-01 00:00:10"}'),
  ('{"k": 1, "id": 11, "v": 0, "ts": "2026-01-01 00:00:11"}'),
  ('{"k": 1, "id": 20, "v": 9, "ts": "2026-01-01 00:00:20"}'),
  ('{"k": 1, "id": 21, "v": 6, "ts": "2026-01-01 00:00:21"}'),
  ('{"k": 0, "id": 27, "v": 2, "ts": "2026-01-01 00:00:27"}'),
  ('{"k": 0, "id": 32, "v": 0, "ts": "2026-01-01 00:00:32"}'),
  ('{"k": 0, "id": 39, "v": 3, "ts": "2026-01-01 00:00:39"}'),
  ('{"k": 1, "id": 46, "v": 5, "ts": "2026-01-01 00:00:46"}'),
  ('{"k": 1, "id": 47, "v": 7, "ts": "2026-01-01 00:00:47"}'),
  ('{"k": 1, "id": 50, "v": 7, "ts": "2026-01-01 00:00:50"}'),
  ('{"k": 1, "id": 55, "v": 5, "ts": "2026-01-01 00:00:55"}'),
  ('{"k": 0, "id": 65, "v": 7, "ts": "2026-01-01 00:01:05"}'),
  ('{"k": 1, "id": 69, "v": 7, "ts": "2026-01-01 00:01:09"}'),
  ('{"k": 0, "id": 74, "v": 7, "ts": "2026-01-01 00:01:14"}'),
  ('{"k": 0, "id": 77, "v": 5, "ts": "2026-01-01 00:01:17"}'),
  ('{"k": 1, "id": 81, "v": 2, "ts": "2026-01-01 00:01:21"}'),
  ('{"k": 0, "id": 85, "v": 8, "ts": "2026-01-01 00:01:25"}'),
  ('{"k": 1, "id": 87, "v": 8, "ts": "2026-01-01 00:01:27"}');
CREATE TABLE lines_of_changes (line STRING) WITH ('connector' = 'filesystem', 'path' = 'sdfs:///changes', 'format' = 'raw');
INSERT INTO lines_of_changes VALUES
  ('{"op": "c", "before": null, "after": {"k": 1, "id": 4, "v": 8, "ts": "2026-01-01 00:00:04"}}'),
  ('{"op": "u", "before": {"k": 1, "id": 4, "v": 8, "ts": "2026-01-01 00:00:04"}, "after": {"k": 1, "id": 7, "v": 8, "ts": "2026-01-01 00:00:07"}}'),
  ('{"op": "c", "before": null, "after": {"k": 0, "id": 10, "v": 5, "ts": "2026-01-01 00:00:10"}}'),
  ('{"op": "u", "before": {"k": 1, "id": 7, "v": 8, "ts": "2026-01-01 00:00:07"}, "after": {"k": 1, "id": 11, "v": 0, "ts": "2026-01-01 00:00:11"}}'),
  ('{"op": "u", "before": {"k": 1, "id": 11, "v": 0, "ts": "2026-01-01 00:00:11"}, "after": {"k": 1, "id": 20, "v": 9, "ts": "2026-01-01 00:00:20"}}'),
  ('{"op": "u", "before": {"k": 1, "id": 20, "v": 9, "ts": "2026-01-01 00:00:20"}, "after": {"k": 1, "id": 21, "v": 6, "ts": "2026-01-01 00:00:21"}}'),
  ('{"op": "u", "before": {"k": 0, "id": 10, "v": 5, "ts": "2026-01-01 00:00:10"}, "after": {"k": 0, "id": 27, "v": 2, "ts": "2026-01-01 00:00:27"}}'),
  ('{"op": "u", "before": {"k": 0, "id": 27, "v": 2, "ts": "2026-01-01 00:00:27"}, "after": {"k": 0, "id": 32, "v": 0, "ts": "2026-01-01 00:00:32"}}'),
  ('{"op": "d", "before": {"k": 0, "id": 32, "v": 0, "ts": "2026-01-01 00:00:32"}, "after": null}'),
  ('{"op": "u", "before": {"k": 1, "id": 21, "v": 6, "ts": "2026-01-01 00:00:21"}, "after": {"k": 1, "id": 46, "v": 5, "ts": "2026-01-01 00:00:46"}}'),
  ('{"op": "u", "before": {"k": 1, "id": 46, "v": 5, "ts": "2026-01-01 00:00:46"}, "after": {"k": 1, "id": 47, "v": 7, "ts": "2026-01-01 00:00:47"}}'),
  ('{"op": "u", "before": {"k": 1, "id": 47, "v": 7, "ts": "2026-01-01 00:00:47"}, "after": {"k": 1, "id": 50, "v": 7, "ts": "2026-01-01 00:00:50"}}'),
  ('{"op": "u", "before": {"k": 1, "id": 50, "v": 7, "ts": "2026-01-01 00:00:50"}, "after": {"k": 1, "id": 55, "v": 5, "ts": "2026-01-01 00:00:55"}}'),
  ('{"op": "c", "before": null, "after": {"k": 0, "id": 65, "v": 7, "ts": "2026-01-01 00:01:05"}}'),
  ('{"op": "u", "before": {"k": 1, "id": 55, "v": 5, "ts": "2026-01-01 00:00:55"}, "after": {"k": 1, "id": 69, "v": 7, "ts": "2026-01-01 00:01:09"}}'),
  ('{"op": "u", "before": {"k": 0, "id": 65, "v": 7, "ts": "2026-01-01 00:01:05"}, "after": {"k": 0, "id": 74, "v": 7, "ts": "2026-01-01 00:01:14"}}'),
  ('{"op": "u", "before": {"k": 0, "id": 74, "v": 7, "ts": "2026-01-01 00:01:14"}, "after": {"k": 0, "id": 77, "v": 5, "ts": "2026-01-01 00:01:17"}}'),
  ('{"op": "d", "before": {"k": 1, "id": 69, "v": 7, "ts": "2026-01-01 00:01:09"}, "after": null}'),
  ('{"op": "u", "before": {"k": 0, "id": 77, "v": 5, "ts": "2026-01-01 00:01:17"}, "after": {"k": 0, "id": 85, "v": 8, "ts": "2026-01-01 00:01:25"}}');
CREATE TABLE a (k INT, id INT, v INT, ts TIMESTAMP(3), WATERMARK FOR ts AS ts - INTERVAL '1' DAY) WITH ('connector' = 'filesystem', 'path' = 'sdfs:///a', 'format' = 'json');
CREATE TABLE b (k INT, id INT, v INT, ts TIMESTAMP(3), WATERMARK FOR ts AS ts - INTERVAL '1' DAY) WITH ('connector' = 'filesystem', 'path' = 'sdfs:///b', 'format' = 'json');
CREATE TABLE changes (k INT, id INT, v INT, ts TIMESTAMP(3), PRIMARY KEY (k) NOT ENFORCED, WATERMARK FOR ts AS ts - INTERVAL '1' DAY) WITH ('connector' = 'filesystem', 'path' = 'sdfs:///changes', 'format' = 'debezium-json');
CREATE VIEW newest AS SELECT k, id, v, ts FROM (SELECT *, ROW_NUMBER() OVER (PARTITION BY k ORDER BY ts DESC) AS n FROM b) WHERE n = 1
--> 6becdf2b: 0a23e937c9c27ca4 2c63a01abf450681 4af50e76152a4f33 95643aa92e4ec79e d0c076658974e963 e23475c8b962fd89
--> a452bad0: 0a23e937c9c27ca4 2c63a01abf450681 4af50e76152a4f33 95643aa92e4ec79e d0c076658974e963 e23475c8b962fd89
SET 'execution.runtime-mode' = 'streaming';
SELECT COALESCE(CAST(a AS STRING), '-') || ' ' || COALESCE(CAST(b AS STRING), '-') || ' ' || COALESCE(CAST(c AS STRING), '-') || ' ' || COALESCE(CAST(d AS STRING), '-') FROM (
SELECT a.k, a.id, r.id AS y, r.v FROM a JOIN newest FOR SYSTEM_TIME AS OF a.ts AS r
  ON a.k = r.k
) AS answer (a, b, c, d)
--> 6becdf2b: 51975df0745d473e cf59e473a795dbe3 ec36b1acfb28f3c9 f49595ce4aa23630
--> a452bad0: 51975df0745d473e cf59e473a795dbe3 ec36b1acfb28f3c9 f49595ce4aa23630
SET 'execution.runtime-mode' = 'streaming';
SELECT COALESCE(CAST(a AS STRING), '-') || ' ' || COALESCE(CAST(b AS STRING), '-') || ' ' || COALESCE(CAST(c AS STRING), '-') || ' ' || COALESCE(CAST(d AS STRING), '-') FROM (
SELECT a.k, a.id, r.id AS y, r.v FROM a LEFT JOIN newest FOR SYSTEM_TIME AS OF a.ts AS r
  ON a.k = r.k
) AS answer (a, b, c, d)
--> 6becdf2b: 431934e8daf1dbef a509cafd5ff86c29 cf59e473a795dbe3 f49595ce4aa23630
--> a452bad0: 431934e8daf1dbef a509cafd5ff86c29 cf59e473a795dbe3 f49595ce4aa23630
SET 'execution.runtime-mode' = 'streaming';
SELECT COALESCE(CAST(a AS STRING), '-') || ' ' || COALESCE(CAST(b AS STRING), '-') || ' ' || COALESCE(CAST(c AS STRING), '-') || ' ' || COALESCE(CAST(d AS STRING), '-') FROM (
SELECT a.k, a.id, r.id AS y, r.v FROM a LEFT JOIN newest FOR SYSTEM_TIME AS OF a.ts AS r
  ON a.k = r.k AND r.v > a.v
) AS answer (a, b, c, d)
--> 6becdf2b: 8f8aa66d02668737 cf59e473a795dbe3 e801e899ee55abc4 f49595ce4aa23630
--> a452bad0: 8f8aa66d02668737 cf59e473a795dbe3 e801e899ee55abc4 f49595ce4aa23630
SET 'execution.runtime-mode' = 'streaming';
SELECT COALESCE(CAST(a AS STRING), '-') || ' ' || COALESCE(CAST(b AS STRING), '-') || ' ' || COALESCE(CAST(c AS STRING), '-') || ' ' || COALESCE(CAST(d AS STRING), '-') FROM (
SELECT a.k, a.id, r.id AS y, r.v FROM a JOIN changes FOR SYSTEM_TIME AS OF a.ts AS r
  ON a.k = r.k
) AS answer (a, b, c, d)
--> 6becdf2b: 0194f3372301d6e1 51be35b2e3d77674 c66006e3a239c31d f49595ce4aa23630
--> a452bad0: 0194f3372301d6e1 51be35b2e3d77674 c66006e3a239c31d f49595ce4aa23630
SET 'execution.runtime-mode' = 'streaming';
SELECT COALESCE(CAST(a AS STRING), '-') || ' ' || COALESCE(CAST(b AS STRING), '-') || ' ' || COALESCE(CAST(c AS STRING), '-') || ' ' || COALESCE(CAST(d AS STRING), '-') FROM (
SELECT a.k, a.id, r.id AS y, r.v FROM a LEFT JOIN changes FOR SYSTEM_TIME AS OF a.ts AS r
  ON a.k = r.k
) AS answer (a, b, c, d)
--> 6becdf2b: 4933f8e1ce934ee7 51be35b2e3d77674 580a2e49f3e44415 f49595ce4aa23630
--> a452bad0: 4933f8e1ce934ee7 51be35b2e3d77674 580a2e49f3e44415 f49595ce4aa23630
SET 'execution.runtime-mode' = 'streaming';
SELECT COALESCE(CAST(a AS STRING), '-') || ' ' || COALESCE(CAST(b AS STRING), '-') || ' ' || COALESCE(CAST(c AS STRING), '-') || ' ' || COALESCE(CAST(d AS STRING), '-') FROM (
SELECT a.k, a.id, r.id AS y, r.v FROM a LEFT JOIN changes FOR SYSTEM_TIME AS OF a.ts AS r
  ON a.k = r.k AND r.v > a.v
) AS answer (a, b, c, d)
--> 6becdf2b: 51be35b2e3d77674 f49595ce4aa23630 fadf25d6e7dd5119 ff2a51d7f9d5709f
--> a452bad0: 51be35b2e3d77674 f49595ce4aa23630 fadf25d6e7dd5119 ff2a51d7f9d5709f
SET 'execution.runtime-mode' = 'streaming';
SELECT COALESCE(CAST(a AS STRING), '-') || ' ' || COALESCE(CAST(b AS STRING), '-') || ' ' || COALESCE(CAST(c AS STRING), '-') || ' ' || COALESCE(CAST(d AS STRING), '-') FROM (
SELECT k, x, y, z FROM a MATCH_RECOGNIZE (PARTITION BY k ORDER BY ts
  MEASURES FIRST(A.id) AS x, LAST(B.id) AS y, CAST(C.id AS INT) AS z
  AFTER MATCH SKIP PAST LAST ROW PATTERN (A B C)
  DEFINE A AS v < 5, B AS v > 2, C AS v > 5)
) AS answer (a, b, c, d)
--> 6becdf2b: aeee3b48b0d2918e bdd1d1970ebe0469 f49595ce4aa23630
--> a452bad0: aeee3b48b0d2918e bdd1d1970ebe0469 f49595ce4aa23630
SET 'execution.runtime-mode' = 'streaming';
SELECT COALESCE(CAST(a AS STRING), '-') || ' ' || COALESCE(CAST(b AS STRING), '-') || ' ' || COALESCE(CAST(c AS STRING), '-') || ' ' || COALESCE(CAST(d AS STRING), '-') FROM (
SELECT k, x, y, z FROM a MATCH_RECOGNIZE (PARTITION BY k ORDER BY ts
  MEASURES FIRST(A.id) AS x, LAST(B.id) AS y, CAST(C.id AS INT) AS z
  AFTER MATCH SKIP PAST LAST ROW PATTERN (A B+ C)
  DEFINE A AS v < 5, B AS v > 2, C AS v > 5)
) AS answer (a, b, c, d)
--> 6becdf2b: bdc4b57a1cc86428 c684c1581ec14022 f49595ce4aa23630
--> a452bad0: bdc4b57a1cc86428 c684c1581ec14022 f49595ce4aa23630
SET 'execution.runtime-mode' = 'streaming';
SELECT COALESCE(CAST(a AS STRING), '-') || ' ' || COALESCE(CAST(b AS STRING), '-') || ' ' || COALESCE(CAST(c AS STRING), '-') || ' ' || COALESCE(CAST(d AS STRING), '-') FROM (
SELECT k, x, y, z FROM a MATCH_RECOGNIZE (PARTITION BY k ORDER BY ts
  MEASURES FIRST(A.id) AS x, LAST(B.id) AS y, CAST(C.id AS INT) AS z
  AFTER MATCH SKIP PAST LAST ROW PATTERN (A B* C)
  DEFINE A AS v < 5, B AS v > 2, C AS v > 5)
) AS answer (a, b, c, d)
--> 6becdf2b: 0b9abce93f3469f7 2c6ef0b1fcc20560 f49595ce4aa23630
--> a452bad0: 0b9abce93f3469f7 2c6ef0b1fcc20560 f49595ce4aa23630
SET 'execution.runtime-mode' = 'streaming';
SELECT COALESCE(CAST(a AS STRING), '-') || ' ' || COALESCE(CAST(b AS STRING), '-') || ' ' || COALESCE(CAST(c AS STRING), '-') || ' ' || COALESCE(CAST(d AS STRING), '-') FROM (
SELECT k, x, y, z FROM a MATCH_RECOGNIZE (PARTITION BY k ORDER BY ts
  MEASURES FIRST(A.id) AS x, LAST(B.id) AS y, CAST(C.id AS INT) AS z
  AFTER MATCH SKIP PAST LAST ROW PATTERN (A B? C)
  DEFINE A AS v < 5, B AS v > 2, C AS v > 5)
) AS answer (a, b, c, d)
--> 6becdf2b: 7101a7d7a1ca0b2e f49595ce4aa23630 fe40a30dfa052364
--> a452bad0: 7101a7d7a1ca0b2e f49595ce4aa23630 fe40a30dfa052364
SET 'execution.runtime-mode' = 'streaming';
SELECT COALESCE(CAST(a AS STRING), '-') || ' ' || COALESCE(CAST(b AS STRING), '-') || ' ' || COALESCE(CAST(c AS STRING), '-') || ' ' || COALESCE(CAST(d AS STRING), '-') FROM (
SELECT k, x, y, z FROM a MATCH_RECOGNIZE (PARTITION BY k ORDER BY ts
  MEASURES FIRST(A.id) AS x, LAST(B.id) AS y, CAST(C.id AS INT) AS z
  AFTER MATCH SKIP PAST LAST ROW PATTERN (A B+? C)
  DEFINE A AS v < 5, B AS v > 2, C AS v > 5)
) AS answer (a, b, c, d)
--> 6becdf2b: b70cfab651309caf d5c13ffa9ead406b f49595ce4aa23630
--> a452bad0: b70cfab651309caf d5c13ffa9ead406b f49595ce4aa23630
SET 'execution.runtime-mode' = 'streaming';
SELECT COALESCE(CAST(a AS STRING), '-') || ' ' || COALESCE(CAST(b AS STRING), '-') || ' ' || COALESCE(CAST(c AS STRING), '-') || ' ' || COALESCE(CAST(d AS STRING), '-') FROM (
SELECT k, x, y, z FROM a MATCH_RECOGNIZE (PARTITION BY k ORDER BY ts
  MEASURES FIRST(A.id) AS x, LAST(B.id) AS y, CAST(C.id AS INT) AS z
  AFTER MATCH SKIP PAST LAST ROW PATTERN (A B*? C)
  DEFINE A AS v < 5, B AS v > 2, C AS v > 5)
) AS answer (a, b, c, d)
--> 6becdf2b: a309560499f18796 ede4c16206b2a0c5 f49595ce4aa23630
--> a452bad0: a309560499f18796 ede4c16206b2a0c5 f49595ce4aa23630
SET 'execution.runtime-mode' = 'streaming';
SELECT COALESCE(CAST(a AS STRING), '-') || ' ' || COALESCE(CAST(b AS STRING), '-') || ' ' || COALESCE(CAST(c AS STRING), '-') || ' ' || COALESCE(CAST(d AS STRING), '-') FROM (
SELECT k, x, y, z FROM a MATCH_RECOGNIZE (PARTITION BY k ORDER BY ts
  MEASURES FIRST(A.id) AS x, LAST(B.id) AS y, CAST(C.id AS INT) AS z
  AFTER MATCH SKIP PAST LAST ROW PATTERN (A B{2} C)
  DEFINE A AS v < 5, B AS v > 2, C AS v > 5)
) AS answer (a, b, c, d)
--> 6becdf2b: 31a5e71398a81ff9 b6b9e67291e1c44c f49595ce4aa23630
--> a452bad0: 31a5e71398a81ff9 b6b9e67291e1c44c f49595ce4aa23630
SET 'execution.runtime-mode' = 'streaming';
SELECT COALESCE(CAST(a AS STRING), '-') || ' ' || COALESCE(CAST(b AS STRING), '-') || ' ' || COALESCE(CAST(c AS STRING), '-') || ' ' || COALESCE(CAST(d AS STRING), '-') FROM (
SELECT k, x, y, z FROM a MATCH_RECOGNIZE (PARTITION BY k ORDER BY ts
  MEASURES FIRST(A.id) AS x, LAST(B.id) AS y, CAST(C.id AS INT) AS z
  AFTER MATCH SKIP PAST LAST ROW PATTERN (A B{2,} C)
  DEFINE A AS v < 5, B AS v > 2, C AS v > 5)
) AS answer (a, b, c, d)
--> 6becdf2b: 7e79c77d10994006 8fa92f50976ab346 f49595ce4aa23630
--> a452bad0: 7e79c77d10994006 8fa92f50976ab346 f49595ce4aa23630
SET 'execution.runtime-mode' = 'streaming';
SELECT COALESCE(CAST(a AS STRING), '-') || ' ' || COALESCE(CAST(b AS STRING), '-') || ' ' || COALESCE(CAST(c AS STRING), '-') || ' ' || COALESCE(CAST(d AS STRING), '-') FROM (
SELECT k, x, y, z FROM a MATCH_RECOGNIZE (PARTITION BY k ORDER BY ts
  MEASURES FIRST(A.id) AS x, LAST(B.id) AS y, CAST(C.id AS INT) AS z
  AFTER MATCH SKIP PAST LAST ROW PATTERN (A B{1,3} C)
  DEFINE A AS v < 5, B AS v > 2, C AS v > 5)
) AS answer (a, b, c, d)
--> 6becdf2b: 182ce304dc1ade77 566129c435b31ebd f49595ce4aa23630
--> a452bad0: 182ce304dc1ade77 566129c435b31ebd f49595ce4aa23630
SET 'execution.runtime-mode' = 'streaming';
SELECT COALESCE(CAST(a AS STRING), '-') || ' ' || COALESCE(CAST(b AS STRING), '-') || ' ' || COALESCE(CAST(c AS STRING), '-') || ' ' || COALESCE(CAST(d AS STRING), '-') FROM (
SELECT k, x, y, z FROM a MATCH_RECOGNIZE (PARTITION BY k ORDER BY ts
  MEASURES FIRST(A.id) AS x, LAST(B.id) AS y, CAST(C.id AS INT) AS z
  AFTER MATCH SKIP PAST LAST ROW PATTERN (A B{1,3}? C)
  DEFINE A AS v < 5, B AS v > 2, C AS v > 5)
) AS answer (a, b, c, d)
--> 6becdf2b: 1a9d31add7812564 6c9e15e0c130af0e f49595ce4aa23630
--> a452bad0: 1a9d31add7812564 6c9e15e0c130af0e f49595ce4aa23630
SET 'execution.runtime-mode' = 'streaming';
SELECT COALESCE(CAST(a AS STRING), '-') || ' ' || COALESCE(CAST(b AS STRING), '-') || ' ' || COALESCE(CAST(c AS STRING), '-') || ' ' || COALESCE(CAST(d AS STRING), '-') FROM (
SELECT k, x, y, z FROM a MATCH_RECOGNIZE (PARTITION BY k ORDER BY ts
  MEASURES FIRST(A.id) AS x, LAST(B.id) AS y, CAST(0 AS INT) AS z
  AFTER MATCH SKIP TO NEXT ROW PATTERN (A+ B)
  DEFINE A AS v < 7, B AS v > 3)
) AS answer (a, b, c, d)
--> 6becdf2b: 3a44dec6f489fae0 911b331f029692e3 f49595ce4aa23630
--> a452bad0: 3a44dec6f489fae0 911b331f029692e3 f49595ce4aa23630
SET 'execution.runtime-mode' = 'streaming';
SELECT COALESCE(CAST(a AS STRING), '-') || ' ' || COALESCE(CAST(b AS STRING), '-') || ' ' || COALESCE(CAST(c AS STRING), '-') || ' ' || COALESCE(CAST(d AS STRING), '-') FROM (
SELECT k, x, y, z FROM a MATCH_RECOGNIZE (PARTITION BY k ORDER BY ts
  MEASURES FIRST(A.id) AS x, LAST(B.id) AS y, CAST(0 AS INT) AS z
  AFTER MATCH SKIP TO NEXT ROW PATTERN (A* B)
  DEFINE A AS v < 7, B AS v > 3)
) AS answer (a, b, c, d)
--> 6becdf2b: 50f7d9cc1242a741 f49595ce4aa23630 f902557c69e9b4a4
--> a452bad0: 50f7d9cc1242a741 f49595ce4aa23630 f902557c69e9b4a4
SET 'execution.runtime-mode' = 'streaming';
SELECT COALESCE(CAST(a AS STRING), '-') || ' ' || COALESCE(CAST(b AS STRING), '-') || ' ' || COALESCE(CAST(c AS STRING), '-') || ' ' || COALESCE(CAST(d AS STRING), '-') FROM (
SELECT k, x, y, z FROM a MATCH_RECOGNIZE (PARTITION BY k ORDER BY ts
  MEASURES FIRST(A.id) AS x, LAST(B.id) AS y, CAST(0 AS INT) AS z
  AFTER MATCH SKIP TO NEXT ROW PATTERN (A? B)
  DEFINE A AS v < 7, B AS v > 3)
) AS answer (a, b, c, d)
--> 6becdf2b: 48d5fe611cc6d3ae 5e96f23f50906e58 f49595ce4aa23630
--> a452bad0: 48d5fe611cc6d3ae 5e96f23f50906e58 f49595ce4aa23630
SET 'execution.runtime-mode' = 'streaming';
SELECT COALESCE(CAST(a AS STRING), '-') || ' ' || COALESCE(CAST(b AS STRING), '-') || ' ' || COALESCE(CAST(c AS STRING), '-') || ' ' || COALESCE(CAST(d AS STRING), '-') FROM (
SELECT k, x, y, z FROM a MATCH_RECOGNIZE (PARTITION BY k ORDER BY ts
  MEASURES FIRST(A.id) AS x, LAST(B.id) AS y, CAST(0 AS INT) AS z
  AFTER MATCH SKIP TO NEXT ROW PATTERN (A+? B)
  DEFINE A AS v < 7, B AS v > 3)
) AS answer (a, b, c, d)
--> 6becdf2b: 4a71866567a82a0d 5c288cea9e9e5310 f49595ce4aa23630
--> a452bad0: 4a71866567a82a0d 5c288cea9e9e5310 f49595ce4aa23630
SET 'execution.runtime-mode' = 'streaming';
SELECT COALESCE(CAST(a AS STRING), '-') || ' ' || COALESCE(CAST(b AS STRING), '-') || ' ' || COALESCE(CAST(c AS STRING), '-') || ' ' || COALESCE(CAST(d AS STRING), '-') FROM (
SELECT k, x, y, z FROM a MATCH_RECOGNIZE (PARTITION BY k ORDER BY ts
  MEASURES FIRST(A.id) AS x, LAST(B.id) AS y, CAST(0 AS INT) AS z
  AFTER MATCH SKIP TO NEXT ROW PATTERN (A*? B)
  DEFINE A AS v < 7, B AS v > 3)
) AS answer (a, b, c, d)
--> 6becdf2b: 0b36af7bc7768190 b9bf07193fb2eab2 f49595ce4aa23630
--> a452bad0: 0b36af7bc7768190 b9bf07193fb2eab2 f49595ce4aa23630
SET 'execution.runtime-mode' = 'streaming';
SELECT COALESCE(CAST(a AS STRING), '-') || ' ' || COALESCE(CAST(b AS STRING), '-') || ' ' || COALESCE(CAST(c AS STRING), '-') || ' ' || COALESCE(CAST(d AS STRING), '-') FROM (
SELECT k, x, y, z FROM a MATCH_RECOGNIZE (PARTITION BY k ORDER BY ts
  MEASURES FIRST(A.id) AS x, LAST(B.id) AS y, CAST(0 AS INT) AS z
  AFTER MATCH SKIP TO NEXT ROW PATTERN (A{2} B)
  DEFINE A AS v < 7, B AS v > 3)
) AS answer (a, b, c, d)
--> 6becdf2b: 3518b60edcbbf3bf ce4e581ab6c1f5f2 f49595ce4aa23630
--> a452bad0: 3518b60edcbbf3bf ce4e581ab6c1f5f2 f49595ce4aa23630
SET 'execution.runtime-mode' = 'streaming';
SELECT COALESCE(CAST(a AS STRING), '-') || ' ' || COALESCE(CAST(b AS STRING), '-') || ' ' || COALESCE(CAST(c AS STRING), '-') || ' ' || COALESCE(CAST(d AS STRING), '-') FROM (
SELECT k, x, y, z FROM a MATCH_RECOGNIZE (PARTITION BY k ORDER BY ts
  MEASURES FIRST(A.id) AS x, LAST(B.id) AS y, CAST(0 AS INT) AS z
  AFTER MATCH SKIP TO NEXT ROW PATTERN (A{2,} B)
  DEFINE A AS v < 7, B AS v > 3)
) AS answer (a, b, c, d)
--> 6becdf2b: 620cbc5b595bfe79 d3a3d3dc6c1b3ccf f49595ce4aa23630
--> a452bad0: 620cbc5b595bfe79 d3a3d3dc6c1b3ccf f49595ce4aa23630
SET 'execution.runtime-mode' = 'streaming';
SELECT COALESCE(CAST(a AS STRING), '-') || ' ' || COALESCE(CAST(b AS STRING), '-') || ' ' || COALESCE(CAST(c AS STRING), '-') || ' ' || COALESCE(CAST(d AS STRING), '-') FROM (
SELECT k, x, y, z FROM a MATCH_RECOGNIZE (PARTITION BY k ORDER BY ts
  MEASURES FIRST(A.id) AS x, LAST(B.id) AS y, CAST(0 AS INT) AS z
  AFTER MATCH SKIP TO NEXT ROW PATTERN (A{1,3} B)
  DEFINE A AS v < 7, B AS v > 3)
) AS answer (a, b, c, d)
--> 6becdf2b: 88154176ee94b393 a58d4760773d261d f49595ce4aa23630
--> a452bad0: 88154176ee94b393 a58d4760773d261d f49595ce4aa23630
SET 'execution.runtime-mode' = 'streaming';
SELECT COALESCE(CAST(a AS STRING), '-') || ' ' || COALESCE(CAST(b AS STRING), '-') || ' ' || COALESCE(CAST(c AS STRING), '-') || ' ' || COALESCE(CAST(d AS STRING), '-') FROM (
SELECT k, x, y, z FROM a MATCH_RECOGNIZE (PARTITION BY k ORDER BY ts
  MEASURES FIRST(A.id) AS x, LAST(B.id) AS y, CAST(0 AS INT) AS z
  AFTER MATCH SKIP TO NEXT ROW PATTERN (A{1,3}? B)
  DEFINE A AS v < 7, B AS v > 3)
) AS answer (a, b, c, d)
--> 6becdf2b: 702e6153bfb4e8b4 c231302edbf48886 f49595ce4aa23630
--> a452bad0: 702e6153bfb4e8b4 c231302edbf48886 f49595ce4aa23630
SET 'execution.runtime-mode' = 'streaming';
SELECT COALESCE(CAST(a AS STRING), '-') || ' ' || COALESCE(CAST(b AS STRING), '-') || ' ' || COALESCE(CAST(c AS STRING), '-') || ' ' || COALESCE(CAST(d AS STRING), '-') FROM (
SELECT k, x, y, z FROM a MATCH_RECOGNIZE (PARTITION BY k ORDER BY ts
  MEASURES FIRST(A.id) AS x, LAST(B.id) AS y, CAST(C.id AS INT) AS z
  PATTERN (A B+ C)
  DEFINE B AS (LAST(B.v, 1) IS NULL AND B.v < A.v) OR B.v < LAST(B.v, 1), C AS C.v > LAST(B.v))
) AS answer (a, b, c, d)
--> 6becdf2b: 10adfdfdc1b8846c 6745f3eb8e519f43 f49595ce4aa23630
--> a452bad0: 10adfdfdc1b8846c 6745f3eb8e519f43 f49595ce4aa23630
SET 'execution.runtime-mode' = 'streaming';
SELECT COALESCE(CAST(a AS STRING), '-') || ' ' || COALESCE(CAST(b AS STRING), '-') || ' ' || COALESCE(CAST(c AS STRING), '-') || ' ' || COALESCE(CAST(d AS STRING), '-') FROM (
SELECT k, x, y, z FROM a MATCH_RECOGNIZE (PARTITION BY k ORDER BY ts
  MEASURES FIRST(A.id) AS x, LAST(B.id) AS y, CAST(C.id AS INT) AS z
  AFTER MATCH SKIP PAST LAST ROW PATTERN (A B+ C)
  DEFINE B AS (LAST(B.v, 1) IS NULL AND B.v < A.v) OR B.v < LAST(B.v, 1), C AS C.v > LAST(B.v))
) AS answer (a, b, c, d)
--> 6becdf2b: 3408c6d15ccd95a4 f49595ce4aa23630 fb835f791eb0d81b
--> a452bad0: 3408c6d15ccd95a4 f49595ce4aa23630 fb835f791eb0d81b
SET 'execution.runtime-mode' = 'streaming';
SELECT COALESCE(CAST(a AS STRING), '-') || ' ' || COALESCE(CAST(b AS STRING), '-') || ' ' || COALESCE(CAST(c AS STRING), '-') || ' ' || COALESCE(CAST(d AS STRING), '-') FROM (
SELECT k, x, y, z FROM a MATCH_RECOGNIZE (PARTITION BY k ORDER BY ts
  MEASURES FIRST(A.id) AS x, LAST(B.id) AS y, CAST(C.id AS INT) AS z
  AFTER MATCH SKIP TO NEXT ROW PATTERN (A B+ C)
  DEFINE B AS (LAST(B.v, 1) IS NULL AND B.v < A.v) OR B.v < LAST(B.v, 1), C AS C.v > LAST(B.v))
) AS answer (a, b, c, d)
--> 6becdf2b: 10adfdfdc1b8846c 6745f3eb8e519f43 f49595ce4aa23630
--> a452bad0: 10adfdfdc1b8846c 6745f3eb8e519f43 f49595ce4aa23630
SET 'execution.runtime-mode' = 'streaming';
SELECT COALESCE(CAST(a AS STRING), '-') || ' ' || COALESCE(CAST(b AS STRING), '-') || ' ' || COALESCE(CAST(c AS STRING), '-') || ' ' || COALESCE(CAST(d AS STRING), '-') FROM (
SELECT k, x, y, z FROM a MATCH_RECOGNIZE (PARTITION BY k ORDER BY ts
  MEASURES FIRST(A.id) AS x, LAST(B.id) AS y, CAST(C.id AS INT) AS z
  AFTER MATCH SKIP TO LAST B PATTERN (A B+ C)
  DEFINE B AS (LAST(B.v, 1) IS NULL AND B.v < A.v) OR B.v < LAST(B.v, 1), C AS C.v > LAST(B.v))
) AS answer (a, b, c, d)
--> 6becdf2b: 582497d94e5906ad ee19d1e6118e56b7 f49595ce4aa23630
--> a452bad0: 582497d94e5906ad ee19d1e6118e56b7 f49595ce4aa23630
SET 'execution.runtime-mode' = 'streaming';
SELECT COALESCE(CAST(a AS STRING), '-') || ' ' || COALESCE(CAST(b AS STRING), '-') || ' ' || COALESCE(CAST(c AS STRING), '-') || ' ' || COALESCE(CAST(d AS STRING), '-') FROM (
SELECT k, x, y, z FROM a MATCH_RECOGNIZE (PARTITION BY k ORDER BY ts
  MEASURES FIRST(A.id) AS x, LAST(B.id) AS y, CAST(C.id AS INT) AS z
  AFTER MATCH SKIP TO FIRST B PATTERN (A B+ C)
  DEFINE B AS (LAST(B.v, 1) IS NULL AND B.v < A.v) OR B.v < LAST(B.v, 1), C AS C.v > LAST(B.v))
) AS answer (a, b, c, d)
--> 6becdf2b: ac0b51c789874a8a e9549a92a0713701 f49595ce4aa23630
--> a452bad0: ac0b51c789874a8a e9549a92a0713701 f49595ce4aa23630
SET 'execution.runtime-mode' = 'streaming';
SELECT COALESCE(CAST(a AS STRING), '-') || ' ' || COALESCE(CAST(b AS STRING), '-') || ' ' || COALESCE(CAST(c AS STRING), '-') || ' ' || COALESCE(CAST(d AS STRING), '-') FROM (
SELECT k, x, y, z FROM a MATCH_RECOGNIZE (PARTITION BY k ORDER BY ts
  MEASURES FIRST(A.id) AS x, LAST(B.id) AS y, CAST(C.id AS INT) AS z
  AFTER MATCH SKIP TO C PATTERN (A B+ C)
  DEFINE B AS (LAST(B.v, 1) IS NULL AND B.v < A.v) OR B.v < LAST(B.v, 1), C AS C.v > LAST(B.v))
) AS answer (a, b, c, d)
--> 6becdf2b: 6188b357bc849e6e d50675ddfd1a827d f49595ce4aa23630
--> a452bad0: 6188b357bc849e6e d50675ddfd1a827d f49595ce4aa23630
SET 'execution.runtime-mode' = 'streaming';
SELECT COALESCE(CAST(a AS STRING), '-') || ' ' || COALESCE(CAST(b AS STRING), '-') || ' ' || COALESCE(CAST(c AS STRING), '-') || ' ' || COALESCE(CAST(d AS STRING), '-') FROM (
SELECT k, x, y, z FROM a MATCH_RECOGNIZE (PARTITION BY k ORDER BY ts
  MEASURES FIRST(A.id) AS x, LAST(B.id) AS y, CAST(SUM(A.v) AS INT) AS z
  AFTER MATCH SKIP PAST LAST ROW PATTERN (A+ B)
  DEFINE A AS AVG(A.v) < 5)
) AS answer (a, b, c, d)
--> 6becdf2b: 5350abc615b267f3 992fdd4dcb4280fd f49595ce4aa23630
--> a452bad0: 5350abc615b267f3 992fdd4dcb4280fd f49595ce4aa23630
SET 'execution.runtime-mode' = 'streaming';
SELECT COALESCE(CAST(a AS STRING), '-') || ' ' || COALESCE(CAST(b AS STRING), '-') || ' ' || COALESCE(CAST(c AS STRING), '-') || ' ' || COALESCE(CAST(d AS STRING), '-') FROM (
SELECT k, x, y, z FROM a MATCH_RECOGNIZE (PARTITION BY k ORDER BY ts
  MEASURES FIRST(A.id) AS x, LAST(B.id) AS y, CAST(COUNT(A.v) * 10 + MAX(A.v) AS INT) AS z
  AFTER MATCH SKIP TO NEXT ROW PATTERN (A+ B)
  DEFINE A AS SUM(A.v * 2) < 30)
) AS answer (a, b, c, d)
--> 6becdf2b: 50cf902a95fc8e68 b05361e85c8dc831 f49595ce4aa23630
--> a452bad0: 50cf902a95fc8e68 b05361e85c8dc831 f49595ce4aa23630
SET 'execution.runtime-mode' = 'streaming';
SELECT COALESCE(CAST(a AS STRING), '-') || ' ' || COALESCE(CAST(b AS STRING), '-') || ' ' || COALESCE(CAST(c AS STRING), '-') || ' ' || COALESCE(CAST(d AS STRING), '-') FROM (
SELECT k, x, y, z FROM a MATCH_RECOGNIZE (PARTITION BY k ORDER BY ts
  MEASURES FIRST(A.id) AS x, LAST(B.id) AS y, CAST(COUNT(*) * 100 + MIN(v) AS INT) AS z
  AFTER MATCH SKIP PAST LAST ROW PATTERN (A+ B+ C)
  DEFINE A AS v < 6, B AS v > 3, C AS v < 4)
) AS answer (a, b, c, d)
--> 6becdf2b: 3c188586e01f97a6 ae40290338e53ef8 f49595ce4aa23630
--> a452bad0: 3c188586e01f97a6 ae40290338e53ef8 f49595ce4aa23630
SET 'execution.runtime-mode' = 'streaming';
SELECT COALESCE(CAST(a AS STRING), '-') || ' ' || COALESCE(CAST(b AS STRING), '-') || ' ' || COALESCE(CAST(c AS STRING), '-') || ' ' || COALESCE(CAST(d AS STRING), '-') FROM (
SELECT k, x, y, z FROM a MATCH_RECOGNIZE (PARTITION BY k ORDER BY ts
  MEASURES FIRST(A.id) AS x, LAST(B.id) AS y, CAST(FIRST(B.id, 1) AS INT) AS z
  AFTER MATCH SKIP PAST LAST ROW PATTERN (A B+? C)
  DEFINE C AS C.v = A.v)
) AS answer (a, b, c, d)
--> 6becdf2b: 94322179fb155260 b8685a3e4e8cc826 f49595ce4aa23630
--> a452bad0: 94322179fb155260 b8685a3e4e8cc826 f49595ce4aa23630
SET 'execution.runtime-mode' = 'streaming';
SELECT COALESCE(CAST(a AS STRING), '-') || ' ' || COALESCE(CAST(b AS STRING), '-') || ' ' || COALESCE(CAST(c AS STRING), '-') || ' ' || COALESCE(CAST(d AS STRING), '-') FROM (
SELECT k, x, y, z FROM a MATCH_RECOGNIZE (PARTITION BY k ORDER BY ts
  MEASURES FIRST(A.id) AS x, LAST(B.id) AS y, CAST(LAST(B.id, 2) AS INT) AS z
  AFTER MATCH SKIP TO NEXT ROW PATTERN (A B*? C)
  DEFINE C AS C.v > A.v + 4)
) AS answer (a, b, c, d)
--> 6becdf2b: 3fcbf89034c239e2 7217feddda5c7e57 f49595ce4aa23630
--> a452bad0: 3fcbf89034c239e2 7217feddda5c7e57 f49595ce4aa23630
SET 'execution.runtime-mode' = 'streaming';
SELECT COALESCE(CAST(a AS STRING), '-') || ' ' || COALESCE(CAST(b AS STRING), '-') || ' ' || COALESCE(CAST(c AS STRING), '-') || ' ' || COALESCE(CAST(d AS STRING), '-') FROM (
SELECT k, x, y, z FROM a MATCH_RECOGNIZE (PARTITION BY k ORDER BY ts
  MEASURES FIRST(A.id) AS x, LAST(B.id) AS y, CAST(0 AS INT) AS z
  AFTER MATCH SKIP PAST LAST ROW PATTERN (A B+?)
  DEFINE B AS B.v > A.v)
) AS answer (a, b, c, d)
--> 6becdf2b: 25b3480c56320377 d4dcda93985a955f f49595ce4aa23630
--> a452bad0: 25b3480c56320377 d4dcda93985a955f f49595ce4aa23630
SET 'execution.runtime-mode' = 'streaming';
SELECT COALESCE(CAST(a AS STRING), '-') || ' ' || COALESCE(CAST(b AS STRING), '-') || ' ' || COALESCE(CAST(c AS STRING), '-') || ' ' || COALESCE(CAST(d AS STRING), '-') FROM (
SELECT k, x, y, z FROM a MATCH_RECOGNIZE (PARTITION BY k ORDER BY ts
  MEASURES FIRST(A.id) AS x, LAST(B.id) AS y, CAST(C.id AS INT) AS z
  AFTER MATCH SKIP PAST LAST ROW PATTERN (A B* C) WITHIN INTERVAL '6' SECOND
  DEFINE B AS B.v >= A.v, C AS C.v < A.v)
) AS answer (a, b, c, d)
--> 6becdf2b: 7103a40fbca0a6e5 935ea25e214288ea f49595ce4aa23630
--> a452bad0: 7103a40fbca0a6e5 935ea25e214288ea f49595ce4aa23630
SET 'execution.runtime-mode' = 'streaming';
SELECT COALESCE(CAST(a AS STRING), '-') || ' ' || COALESCE(CAST(b AS STRING), '-') || ' ' || COALESCE(CAST(c AS STRING), '-') || ' ' || COALESCE(CAST(d AS STRING), '-') FROM (
SELECT k, x, y, z FROM a MATCH_RECOGNIZE (PARTITION BY k ORDER BY ts
  MEASURES FIRST(A.id) AS x, LAST(B.id) AS y, CAST(C.id AS INT) AS z
  AFTER MATCH SKIP PAST LAST ROW PATTERN (A B*? C) WITHIN INTERVAL '9' SECOND
  DEFINE C AS C.v = A.v)
) AS answer (a, b, c, d)
--> 6becdf2b: 58b2ae08d7c188d8 b808f6af9a0a568a f49595ce4aa23630
--> a452bad0: 58b2ae08d7c188d8 b808f6af9a0a568a f49595ce4aa23630
SET 'execution.runtime-mode' = 'streaming';
SELECT COALESCE(CAST(a AS STRING), '-') || ' ' || COALESCE(CAST(b AS STRING), '-') || ' ' || COALESCE(CAST(c AS STRING), '-') || ' ' || COALESCE(CAST(d AS STRING), '-') FROM (
SELECT k, x, y, z FROM a MATCH_RECOGNIZE (PARTITION BY k ORDER BY ts
  MEASURES FIRST(A.id) AS x, LAST(B.id) AS y, CAST(EXTRACT(SECOND FROM MATCH_ROWTIME()) AS INT) AS z
  AFTER MATCH SKIP PAST LAST ROW PATTERN (A B)
  DEFINE B AS B.v > A.v)
) AS answer (a, b, c, d)
--> 6becdf2b: db06e92b91cc462f f0605ffa159b5d47 f49595ce4aa23630
--> a452bad0: db06e92b91cc462f f0605ffa159b5d47 f49595ce4aa23630
--> script tests/sql/arrival_order.slt
CREATE TABLE changes (k STRING, v INT) WITH ('connector' = 'values', 'changelog.column' = 'op', 'rows' = '
{"op": "+I", "k": "x", "v": 9}
{"op": "+I", "k": "x", "v": 5}
{"op": "+I", "k": "y", "v": 1}
{"op": "+I", "k": "x", "v": 7}
{"op": "+I", "k": "y", "v": 2}
{"op": "+I", "k": "x", "v": 3}
{"op": "-D", "k": "x", "v": 9}
{"op": "-U", "k": "x", "v": 5}
{"op": "+U", "k": "x", "v": 5}
{"op": "+I", "k": "y", "v": 1}
{"op": "+I", "k": "x", "v": 8}
{"op": "-D", "k": "x", "v": 8}')
--> 6becdf2b:
--> a452bad0:
CREATE TABLE latest (k STRING, v INT) WITH ('connector' = 'filesystem', 'path' = 'sdfs:///latest', 'format' = 'csv');
INSERT INTO latest SELECT k, LAST_VALUE(v) FROM changes GROUP BY k
--> 6becdf2b: 7537325c2da37f7b ca53ee87e9faed4a
--> a452bad0: 7537325c2da37f7b ca53ee87e9faed4a
SET 'execution.runtime-mode' = 'streaming';
INSERT INTO latest SELECT k, FIRST_VALUE(v) FROM changes GROUP BY k
--> 6becdf2b: 7537325c2da37f7b ca53ee87e9faed4a
--> a452bad0: 7537325c2da37f7b ca53ee87e9faed4a
SELECT * FROM latest
--> 6becdf2b: 09efb51bcecd29ec 5d55b8902aac6abd
--> a452bad0: 09efb51bcecd29ec 5d55b8902aac6abd
CREATE TABLE upserts (id INT, v INT, PRIMARY KEY (id) NOT ENFORCED)
WITH ('connector' = 'values', 'changelog.column' = 'op', 'changelog.mode' = 'upsert', 'rows' = '
{"op": "+I", "id": 1, "v": 10}
{"op": "+I", "id": 4, "v": 40}
{"op": "+I", "id": 3, "v": 30}
{"op": "+I", "id": 2, "v": 20}
{"op": "+U", "id": 1, "v": 11}
{"op": "-D", "id": 4}')
--> 6becdf2b:
--> a452bad0:
CREATE TABLE lines (op STRING, v INT, p STRING) PARTITIONED BY (p)
WITH ('connector' = 'filesystem', 'path' = 'sdfs:///lines', 'format' = 'csv');
CREATE TABLE filed (v INT, p STRING) PARTITIONED BY (p)
WITH ('connector' = 'filesystem', 'path' = 'sdfs:///lines', 'format' = 'csv', 'changelog.column' = 'op')
--> 6becdf2b:
--> a452bad0:
INSERT INTO lines VALUES ('+I', 1, 'c')
--> 6becdf2b: 07c7164735841f28 43a0cb546a1a483f
--> a452bad0: 07c7164735841f28 43a0cb546a1a483f
INSERT INTO lines VALUES ('+I', 2, 'a')
--> 6becdf2b: 07c7164735841f28 43a0cb546a1a483f
--> a452bad0: 07c7164735841f28 43a0cb546a1a483f
INSERT INTO lines VALUES ('+I', 3, 'b')
--> 6becdf2b: 07c7164735841f28 43a0cb546a1a483f
--> a452bad0: 07c7164735841f28 43a0cb546a1a483f
SET 'execution.runtime-mode' = 'batch';
SELECT FIRST_VALUE(v), LAST_VALUE(v), LISTAGG(p, '-') FROM lines
--> 6becdf2b:
--> a452bad0:
--> script tests/sql/as_of.slt
CREATE TABLE orders (id INT, currency STRING, ts TIMESTAMP(3), WATERMARK FOR ts AS ts - INTERVAL '1' HOUR)
WITH ('connector' = 'values', 'rows' = '
{"id": 1, "currency": "eur", "ts": "2026-01-01 00:00:05"}
{"id": 2, "currency": "eur", "ts": "2026-01-01 00:00:20"}
{"id": 3, "currency": "eur", "ts": "2026-01-01 00:00:35"}
{"id": 4, "currency": "yen", "ts": "2026-01-01 00:00:45"}
{"id": 5, "currency": "eur", "ts": "2026-01-01 00:01:45"}');
CREATE TABLE lines (op STRING, currency STRING, rate INT, ts TIMESTAMP(3))
WITH ('connector' = 'filesystem', 'path' = 'sdfs:///rates', 'format' = 'csv');
SET 'parallelism.default' = '1';
INSERT INTO lines SELECT op, currency, rate, TIMESTAMP '2026-01-01 00:00:00' + s * INTERVAL '1' SECOND FROM (VALUES
  ('+I', 'eur', 10, 10), ('-U', 'eur', 10, 10), ('+U', 'eur', 30, 30), ('+I', 'yen', 1, 1), ('-D', 'yen', 1, 40),
  ('-U', 'eur', 30, 30), ('+U', 'eur', 50, 50)) AS t (op, currency, rate, s);
CREATE TABLE rates (currency STRING, rate INT, ts TIMESTAMP(3), WATERMARK FOR ts AS ts - INTERVAL '1' HOUR, PRIMARY KEY (currency) NOT ENFORCED)
WITH ('connector' = 'filesystem', 'path' = 'sdfs:///rates', 'format' = 'csv', 'changelog.column' = 'op');
CREATE TABLE followed WITH ('source.monitor-interval' = '100 ms') LIKE rates;
CREATE VIEW low AS SELECT currency, rate * 2 AS doubled, ts FROM rates WHERE rate < 30;
CREATE VIEW priced AS SELECT o.id, l.rate FROM orders o ASOF LEFT JOIN (SELECT * FROM lines WHERE op LIKE '+%') l USING (currency, ts);
CREATE VIEW rising AS SELECT * FROM (SELECT * FROM lines WHERE op LIKE '+%') MATCH_RECOGNIZE (
  PARTITION BY currency ORDER BY ts MEASURES A.rate AS low, LAST(B.rate) AS high, COUNT(B.*) AS steps, CLASSIFIER() AS last_variable
  AFTER MATCH SKIP PAST LAST ROW PATTERN (A B+) WITHIN INTERVAL '1' HOUR DEFINE B AS rate > PREV(rate))
--> 6becdf2b: 07c7164735841f28 43a0cb546a1a483f
--> a452bad0: 07c7164735841f28 43a0cb546a1a483f
SELECT o.id, r.rate FROM orders o LEFT JOIN rates FOR SYSTEM_TIME AS OF o.ts AS r ON o.currency = r.currency
--> 6becdf2b: 12fbfbd8e84eea45 366fac5d4ae26dcc 43e7fcb0bcac94c0 5e997376fe18ba6e
--> a452bad0: 12fbfbd8e84eea45 366fac5d4ae26dcc 43e7fcb0bcac94c0 5e997376fe18ba6e
SELECT o.id, r.doubled FROM orders o JOIN low FOR SYSTEM_TIME AS OF o.ts AS r ON o.currency = r.currency
--> 6becdf2b: 0b24e12aa5e16c4b 12fbfbd8e84eea45 43e7fcb0bcac94c0 c2ab4cea1fa25235
--> a452bad0: 0b24e12aa5e16c4b 12fbfbd8e84eea45 43e7fcb0bcac94c0 c2ab4cea1fa25235
SELECT o.id, r.rate FROM orders o JOIN rates FOR SYSTEM_TIME AS OF o.ts AS r ON o.currency = r.currency WHERE r.rate <> 30
--> 6becdf2b: 12fbfbd8e84eea45 2781c51ad3a8fd0f 3dccd2ad49e3c3c1 43e7fcb0bcac94c0
--> a452bad0: 12fbfbd8e84eea45 2781c51ad3a8fd0f 3dccd2ad49e3c3c1 43e7fcb0bcac94c0
WITH joined AS (SELECT o.ts, r.rate FROM orders o JOIN rates FOR SYSTEM_TIME AS OF o.ts AS r ON o.currency = r.currency)
SELECT SUM(rate) FROM TABLE(TUMBLE(TABLE joined, DESCRIPTOR(ts), INTERVAL '1' MINUTE)) GROUP BY window_start, window_end
--> 6becdf2b: 12fbfbd8e84eea45 3dccd2ad49e3c3c1 43e7fcb0bcac94c0 4d14edfbf545eb52 fdfb7d10e2a0ca3d
--> a452bad0: 12fbfbd8e84eea45 3dccd2ad49e3c3c1 43e7fcb0bcac94c0 4d14edfbf545eb52 fdfb7d10e2a0ca3d
SELECT o.id, r.rate FROM orders o LEFT JOIN followed FOR SYSTEM_TIME AS OF PROCTIME() AS r ON o.currency = r.currency WHERE o.id > 2
--> 6becdf2b: 0c1ef6795d8bf1fe 1159ea8ebb2df39b 121ca32c9adc50a7 12fbfbd8e84eea45
--> a452bad0: 0c1ef6795d8bf1fe 1159ea8ebb2df39b 121ca32c9adc50a7 12fbfbd8e84eea45
SELECT o.id, r.rate FROM orders o LEFT JOIN rates FOR SYSTEM_TIME AS OF PROCTIME() AS r ON o.currency = r.currency WHERE o.id = 5
--> 6becdf2b: 08bf81c5ec19f294 12fbfbd8e84eea45 43e7fcb0bcac94c0 6d032862b85982d4 c205b10b83c76121 daa59ac99ee315fb
--> a452bad0: 08bf81c5ec19f294 12fbfbd8e84eea45 43e7fcb0bcac94c0 6d032862b85982d4 c205b10b83c76121 daa59ac99ee315fb
SELECT o.id, l.rate FROM orders o JOIN lines /*+ OPTIONS('lookup.join.cache.ttl' = '1 s') */ FOR SYSTEM_TIME AS OF PROCTIME() AS l
ON o.currency = l.currency AND l.op = '+I' WHERE o.id > 3
--> 6becdf2b: 12fbfbd8e84eea45 d63bc052add7df46
--> a452bad0: 12fbfbd8e84eea45 d63bc052add7df46
SELECT n, COUNT(*), MAX(r.rate) FROM (SELECT currency, COUNT(*) AS n FROM orders GROUP BY currency) c
JOIN followed FOR SYSTEM_TIME AS OF PROCTIME() AS r ON c.currency = r.currency GROUP BY n
--> 6becdf2b: 0c1ef6795d8bf1fe 12fbfbd8e84eea45 17a149ca5dfa61b4 20c3330865825f27 7316ffe3ac85d61b 9a52363873230012 e0070bea9d409ecb
--> a452bad0: 0c1ef6795d8bf1fe 12fbfbd8e84eea45 17a149ca5dfa61b4 20c3330865825f27 7316ffe3ac85d61b 9a52363873230012 e0070bea9d409ecb
SELECT * FROM priced
--> 6becdf2b: 12fbfbd8e84eea45 8a10fd290de20585 c35a2ed616d534c9 f17dbcc1d2ddd676
--> a452bad0: 12fbfbd8e84eea45 8a10fd290de20585 c35a2ed616d534c9 f17dbcc1d2ddd676
SELECT * FROM rising
--> 6becdf2b: 166a10a57d9a9225 7e6c0e0cc1df0484 c35a2ed616d534c9
--> a452bad0: 166a10a57d9a9225 7e6c0e0cc1df0484 c35a2ed616d534c9
SELECT o.id, l.rate FROM orders o ASOF JOIN (SELECT * FROM lines WHERE op = '+U') l MATCH_CONDITION (o.ts >= l.ts) ON o.currency = l.currency
--> 6becdf2b: 12fbfbd8e84eea45 73db8df2695b1c56 c35a2ed616d534c9 fda6a662df33d209
--> a452bad0: 12fbfbd8e84eea45 73db8df2695b1c56 c35a2ed616d534c9 fda6a662df33d209
SELECT id FROM orders /*+ OPTIONS('bounded' = 'false', 'stays-open-ms' = '10') */ WHERE id < 4 ORDER BY ts, id DESC
--> 6becdf2b: 12fbfbd8e84eea45 5f88ece91317f509 f11b2c14fe935722
--> a452bad0: 12fbfbd8e84eea45 5f88ece91317f509 f11b2c14fe935722
SELECT (SELECT rate FROM lines l WHERE l.currency = o.currency AND op = '+U' OR l.rate = o.id - 3 AND op = '-D') FROM orders o WHERE id = 4
--> 6becdf2b: 12fbfbd8e84eea45 50f9e7d1ae294a8f 838fc4419f9687a9 a62eaa3cc036268d b85a93d1ef5e5996 c35a2ed616d534c9 fdc7ea47e3b822ad
--> a452bad0: 12fbfbd8e84eea45 50f9e7d1ae294a8f 838fc4419f9687a9 a62eaa3cc036268d b85a93d1ef5e5996 c35a2ed616d534c9 fdc7ea47e3b822ad
SET 'table.sql-dialect' = 'flink';
SELECT * FROM orders MATCH_RECOGNIZE (PARTITION BY currency ORDER BY ts MEASURES AVG(A.id) AS mean, CAST(B.id AS STRING) AS ended_by
  AFTER MATCH SKIP PAST LAST ROW PATTERN (A+ B) DEFINE A AS AVG(A.id) <= 1)
--> 6becdf2b: 12fbfbd8e84eea45 304fd07a0e8a724b b6cfe690c1488ab4
--> a452bad0: 12fbfbd8e84eea45 650274cf0b7e647b ad5012e24208e64e
--> script tests/sql/changes.slt
CREATE TABLE lines (line STRING) WITH ('connector' = 'filesystem', 'path' = 'sdfs:///events', 'format' = 'csv', 'csv.header' = 'false', 'csv.field-delimiter' = '|', 'csv.quote-character' = '~');
INSERT INTO lines VALUES
  ('{"op":"r","after":{"id":1,"shop":"a","v":10,"ts":"2024-01-01 00:00:01"},"ts_ms":1000,"source":{"table":"t"}}'),
  ('{"op":"c","after":{"id":2,"shop":"a","v":20,"ts":"2024-01-01 00:00:02"},"ts_ms":2000,"source":{"table":"t"}}'),
  ('{"op":"c","after":{"id":3,"shop":"b","v":30,"ts":"2024-01-01 00:00:03"},"ts_ms":3000,"source":{"table":"t"}}'),
  ('{"op":"u","before":{"id":1,"shop":"a","v":10,"ts":"2024-01-01 00:00:01"},"after":{"id":1,"shop":"b","v":11,"ts":"2024-01-01 00:00:01"},"ts_ms":4000,"source":{"table":"t"}}'),
  ('{"op":"d","before":{"id":3,"shop":"b","v":30,"ts":"2024-01-01 00:00:03"},"ts_ms":5000,"source":{"table":"t"}}'),
  ('null'),
  ('{"op":"c","after":{"id":4,"shop":"a","v":40,"ts":"2024-01-01 00:00:15"},"ts_ms":6000,"source":{"table":"t"}}');
CREATE TABLE sales (id INT, shop STRING, v INT, ts TIMESTAMP(3), twice AS 2 * v, WATERMARK FOR ts AS ts, PRIMARY KEY (id) NOT ENFORCED)
WITH ('connector' = 'filesystem', 'path' = 'sdfs:///events', 'format' = 'debezium-json')
--> 6becdf2b: 07c7164735841f28 43a0cb546a1a483f
--> a452bad0: 07c7164735841f28 43a0cb546a1a483f
SELECT id, shop, twice FROM sales WHERE v <> 20
--> 6becdf2b: 6a0540aa5c8933bf c32e9c1cb056f45c
--> a452bad0: 6a0540aa5c8933bf c32e9c1cb056f45c
SET 'execution.runtime-mode' = 'batch';
SELECT shop, COUNT(*), MAX(v) FROM sales GROUP BY shop
--> 6becdf2b: 6a0540aa5c8933bf d79b21c6ae09092d db4773c414533385
--> a452bad0: 6a0540aa5c8933bf d79b21c6ae09092d db4773c414533385
SELECT id FROM sales ORDER BY v DESC LIMIT 2
--> 6becdf2b: 6a0540aa5c8933bf c32e9c1cb056f45c
--> a452bad0: 6a0540aa5c8933bf c32e9c1cb056f45c
SELECT a.id, b.id FROM sales a JOIN sales b ON a.shop = b.shop AND a.id < b.id
--> 6becdf2b: 6a0540aa5c8933bf cec1244814f789f7 efb4667b64df9466
--> a452bad0: 6a0540aa5c8933bf cec1244814f789f7 efb4667b64df9466
SELECT EXTRACT(SECOND FROM window_start), COUNT(*), SUM(v)
FROM TABLE(TUMBLE(TABLE sales, DESCRIPTOR(ts), INTERVAL '10' SECOND)) GROUP BY window_start, window_end
--> 6becdf2b: 2b9f60f594142a2f 56f909932d6d497c 6a0540aa5c8933bf f2b28cc7d74a467d
--> a452bad0: 2b9f60f594142a2f 56f909932d6d497c 6a0540aa5c8933bf f2b28cc7d74a467d
SET 'execution.runtime-mode' = 'streaming';
SELECT shop, SUM(v) FROM TABLE(SESSION(TABLE sales PARTITION BY shop, DESCRIPTOR(ts), INTERVAL '5' SECOND))
GROUP BY shop, window_start, window_end
--> 6becdf2b: 5de96145c4a36c4b 6a0540aa5c8933bf 97b402ceecdb5586 9d8824ca92112357
--> a452bad0: 5de96145c4a36c4b 6a0540aa5c8933bf 97b402ceecdb5586 9d8824ca92112357
CREATE TABLE stamped (id INT, v INT, token AS UUID(), seen TIMESTAMP_LTZ(3) METADATA FROM 'ingestion-timestamp' VIRTUAL, origin STRING METADATA FROM 'source.table' VIRTUAL)
WITH ('connector' = 'filesystem', 'path' = 'sdfs:///events', 'format' = 'debezium-json')
--> 6becdf2b:
--> a452bad0:
SELECT COUNT(DISTINCT token) FROM stamped
--> 6becdf2b: 0edab81357676c10 220cf446f32266de 406e6ab33d9b8d19 92f61a02d3ac706e
--> a452bad0: 0edab81357676c10 220cf446f32266de 406e6ab33d9b8d19 92f61a02d3ac706e
SELECT id, EXTRACT(SECOND FROM seen), origin FROM stamped
--> 6becdf2b: 406e6ab33d9b8d19 648aa3d46867a3c2 7ac4ad77e3208c08
--> a452bad0: 406e6ab33d9b8d19 648aa3d46867a3c2 7ac4ad77e3208c08
CREATE TABLE totals (shop STRING, total INT) WITH ('connector' = 'filesystem', 'path' = 'sdfs:///totals', 'format' = 'debezium-json');
CREATE TABLE latest (shop STRING, v INT, PRIMARY KEY (shop) NOT ENFORCED)
WITH ('connector' = 'filesystem', 'path' = 'sdfs:///latest', 'format' = 'debezium-json', 'debezium-json.schema-include' = 'true');
CREATE TABLE plain (id INT, v INT) WITH ('connector' = 'filesystem', 'path' = 'sdfs:///plain', 'format' = 'json');
INSERT INTO totals SELECT shop, SUM(v) FROM sales GROUP BY shop;
INSERT INTO latest SELECT shop, v FROM sales WHERE id <> 2;
INSERT INTO plain SELECT id, v FROM sales
--> 6becdf2b: 1b322577d584c617 1dbb5af107ef51f8 3cb551e4c6e36f56 6a0540aa5c8933bf 6a7948c047312d5b ad8c1d909b1b1773 ba98b5b69051d360 fab868694f137b60
--> a452bad0: 1b322577d584c617 1dbb5af107ef51f8 3cb551e4c6e36f56 6a0540aa5c8933bf 6a7948c047312d5b ad8c1d909b1b1773 ba98b5b69051d360 fab868694f137b60
SELECT 'totals', * FROM totals UNION ALL SELECT 'latest', * FROM latest UNION ALL SELECT 'plain', CAST(id AS STRING), v FROM plain
--> 6becdf2b: 5d55b8902aac6abd 6cbaaa5278324749 7b2c9a72704ad99e cee291cc57617a8c
--> a452bad0: 5d55b8902aac6abd 6cbaaa5278324749 7b2c9a72704ad99e cee291cc57617a8c
INSERT INTO lines /*+ OPTIONS('path' = 'sdfs:///middle') */ VALUES
  ('{"op":"u","before":{"id":1,"v":10},"after":{"id":1,"v":11}}'),
  ('{"op":"d","before":{"id":9,"v":90}}'),
  ('{"op":"u","before":{"id":1,"v":11},"after":{"id":1,"v":10}}'),
  ('{"op":"u","before":{"id":2,"v":20},"after":{"id":2,"v":21}}');
CREATE TABLE middle (id INT, v INT) WITH ('connector' = 'filesystem', 'path' = 'sdfs:///middle', 'format' = 'debezium-json')
--> 6becdf2b: 07c7164735841f28 43a0cb546a1a483f
--> a452bad0: 07c7164735841f28 43a0cb546a1a483f
SELECT * FROM middle WHERE id > 0 ORDER BY id LIMIT 5
--> 6becdf2b: 51a5d198866ee379 7575d714206a0c5d
--> a452bad0: 51a5d198866ee379 7575d714206a0c5d
SELECT COUNT(*), SUM(v) FROM middle
--> 6becdf2b: 1a7c51852b466f74 7575d714206a0c5d 9f24faea3ad7a453
--> a452bad0: 1a7c51852b466f74 7575d714206a0c5d 9f24faea3ad7a453
SELECT a.id, b.v FROM middle a JOIN middle b ON a.id = b.id
--> 6becdf2b: 208ab26278744d45 7575d714206a0c5d aa83deae73d4d630
--> a452bad0: 208ab26278744d45 7575d714206a0c5d aa83deae73d4d630
SELECT id, v FROM (SELECT *, ROW_NUMBER() OVER (ORDER BY v) AS n FROM middle) WHERE n = 1
--> 6becdf2b: 12631cca16f46422 7575d714206a0c5d afb38f4cda8ac907
--> a452bad0: 12631cca16f46422 7575d714206a0c5d afb38f4cda8ac907
INSERT INTO lines /*+ OPTIONS('path' = 'sdfs:///repeated') */ VALUES
  ('{"op":"c","after":{"id":1,"v":10}}'), ('{"op":"c","after":{"id":2,"v":20}}'), ('{"op":"c","after":{"id":2,"v":20}}'),
  ('{"op":"u","before":{"id":1,"v":10},"after":{"id":1,"v":11}}'), ('{"op":"u","before":{"id":1,"v":10},"after":{"id":1,"v":11}}'),
  ('{"op":"c","after":{"id":3,"v":30}}'), ('{"op":"d","before":{"id":3}}');
CREATE TABLE repeated (id INT, v INT NOT NULL, PRIMARY KEY (id) NOT ENFORCED) WITH ('connector' = 'filesystem', 'path' = 'sdfs:///repeated', 'format' = 'debezium-json');
CREATE TABLE repeated_lines (id INT, v INT, PRIMARY KEY (id) NOT ENFORCED) WITH ('connector' = 'values', 'changelog.column' = 'op', 'rows' = '
{"op": "+I", "id": 1, "v": 10}
{"op": "+I", "id": 1, "v": 10}
{"op": "-U", "id": 1, "v": 10}
{"op": "+U", "id": 1, "v": 11}
{"op": "-U", "id": 1, "v": 10}
{"op": "+U", "id": 1, "v": 11}')
--> 6becdf2b: 07c7164735841f28 43a0cb546a1a483f
--> a452bad0: 07c7164735841f28 43a0cb546a1a483f
SET 'table.exec.source.cdc-events-duplicate' = 'true';
SELECT * FROM repeated WHERE v >= 11 AND id < 5 UNION ALL SELECT -id, v FROM repeated_lines
--> 6becdf2b: 4eafc3714ecf483d 9f546000bd2fbd27 ce64c28aced3a32e e1f3d410181753a7 f8a878056c95516b
--> a452bad0: 4eafc3714ecf483d 9f546000bd2fbd27 ce64c28aced3a32e e1f3d410181753a7 f8a878056c95516b
INSERT INTO lines /*+ OPTIONS('path' = 'sdfs:///broken') */ VALUES
  ('{"op":"c","after":{"id":1,"v":10}}'), ('{"op":"u","before":null,"after":{"id":1,"v":11}}')
--> 6becdf2b: 07c7164735841f28 43a0cb546a1a483f
--> a452bad0: 07c7164735841f28 43a0cb546a1a483f
RESET 'table.exec.source.cdc-events-duplicate';
SELECT * FROM middle /*+ OPTIONS('path' = 'sdfs:///broken', 'debezium-json.ignore-parse-errors' = 'true') */
--> 6becdf2b: 51a5d198866ee379 7575d714206a0c5d
--> a452bad0: 51a5d198866ee379 7575d714206a0c5d
INSERT INTO lines /*+ OPTIONS('path' = 'sdfs:///canal') */ VALUES
  ('{"type":"CREATE","isDdl":true,"table":"t","data":null}'),
  ('{"type":"INSERT","table":"t","es":1000,"data":[{"id":"1","w":null,"ok":"1"},{"id":"2","w":"2.5","ok":"0"}]}'),
  ('{"type":"INSERT","table":"other","data":[{"id":"x"}]}'),
  ('{"type":"UPDATE","table":"t","es":2000,"pkNames":["id"],"sqlType":{"id":4},"data":[{"id":"1","w":"1.5","ok":"1"},{"id":"2","w":"2.5","ok":"1"}],"old":[{"w":null},{"ok":"0"}]}');
INSERT INTO lines /*+ OPTIONS('path' = 'sdfs:///maxwell') */ VALUES
  ('{"type":"insert","ts":1,"data":{"id":1,"s":null}}'), ('{"type":"insert","ts":2,"data":{"id":2,"s":"b"}}'),
  ('{"type":"update","ts":3,"data":{"id":1,"s":"a"},"old":{"s":null}}'), ('{"type":"delete","ts":4,"data":{"id":2,"s":"b"}}');
CREATE TABLE canal (id INT, w DOUBLE, ok BOOLEAN, pk ARRAY<STRING> METADATA FROM 'pk-names' VIRTUAL, codes MAP<STRING, INT> METADATA FROM 'sql-type' VIRTUAL)
WITH ('connector' = 'filesystem', 'path' = 'sdfs:///canal', 'format' = 'canal-json', 'canal-json.table.include' = 't');
CREATE TABLE maxwell (id INT, s STRING, seen TIMESTAMP_LTZ(3) METADATA FROM 'ingestion-timestamp' VIRTUAL, PRIMARY KEY (id) NOT ENFORCED)
WITH ('connector' = 'filesystem', 'path' = 'sdfs:///maxwell', 'format' = 'maxwell-json')
--> 6becdf2b: 21f9785a64126f28 28a64606bda32147 72802a385878747e a86c08da11cc5649
--> a452bad0: 21f9785a64126f28 28a64606bda32147 72802a385878747e a86c08da11cc5649
SELECT id, w, ok, pk[1], codes['id'] FROM canal
--> 6becdf2b: 9264147468963022 a5c6aebc6b5afdd6 adb750a84facc4dc
--> a452bad0: 9264147468963022 a5c6aebc6b5afdd6 adb750a84facc4dc
SELECT id, s, EXTRACT(SECOND FROM seen) FROM maxwell
--> 6becdf2b: 035ca60a9b60217f a4370440d857284e d0201f0a47c805f2
--> a452bad0: 035ca60a9b60217f a4370440d857284e d0201f0a47c805f2
--> script tests/sql/dates.slt
CREATE TABLE log (id INT, t STRING, zone STRING, n INT) WITH ('connector' = 'filesystem', 'path' = 'sdfs:///log', 'format' = 'csv')
--> 6becdf2b:
--> a452bad0:
INSERT INTO log VALUES (1, '[02/Mar/2026:10:00:00 +0000]', 'Asia/Tokyo', 1), (2, '[2/Mar/2026:10:00:00 +0100]', 'PST', -5), (3, '[02/Mar/2026:23:30:00 -0330]', 'Mars/Olympus', 30), (4, 'é', NULL, NULL)
--> 6becdf2b: 43a0cb546a1a483f a9a50339724bdbfc
--> a452bad0: 43a0cb546a1a483f a9a50339724bdbfc
SELECT id, UNIX_TIMESTAMP(t, '[dd/MMM/yyyy:HH:mm:ss Z]'), TO_TIMESTAMP(t, '[dd/MMM/yyyy:HH:mm:ss XXX]'), TO_TIMESTAMP_LTZ(t, '[dd/MMM/yyyy:HH:mm:ss x]'), TO_DATE(t, '[dd/MMM/yyyy:HH:mm:ss Z]') FROM log
--> 6becdf2b: b36ab4980349d9d5 dbec69d66cb4f0fa
--> a452bad0: b36ab4980349d9d5 dbec69d66cb4f0fa
SELECT TO_TIMESTAMP('2024-02-09 15:30', 'yyyy-MM-dd hh:mm'), TO_TIMESTAMP('2024-2-9 7:5:3'), TO_TIMESTAMP('2024/02/09', 'yyyy/MM/dd[ HH:mm]'), TO_DATE('2021-01-2', 'YYYY-ww-e'), TO_TIMESTAMP('2024-07-10 08:00 PDT', 'yyyy-MM-dd HH:mm z'), TO_TIMESTAMP('1', 'SSSSSSSSSSSSSSSSSSSSSSSSSS')
--> 6becdf2b: 43a0cb546a1a483f 985294cb8cd683ba
--> a452bad0: 43a0cb546a1a483f 985294cb8cd683ba
SELECT TO_DATE('2024/02/30', 'yyyy/MM/dd'), TO_DATE('2024/02/09x', 'yyyy/MM/dd'), TO_DATE('24/02/09', 'yyyy/MM/dd')
--> 6becdf2b: 43a0cb546a1a483f 985294cb8cd683ba
--> a452bad0: 43a0cb546a1a483f 985294cb8cd683ba
SELECT DATE_FORMAT(DATE '2024-12-29', 'YYYY-ww-e_QQQ'), DATE_FORMAT(TIMESTAMP '2024-02-09 17:05:03.007123456', '[SSSSSSSSS]')
--> 6becdf2b: 43a0cb546a1a483f 985294cb8cd683ba
--> a452bad0: 43a0cb546a1a483f 985294cb8cd683ba
SELECT id, CONVERT_TZ('2026-07-01 12:00:00', 'UTC', zone), TO_TIMESTAMP_LTZ('2026-07-01', 'yyyy-MM-dd', zone) FROM log
--> 6becdf2b: b36ab4980349d9d5 dbec69d66cb4f0fa
--> a452bad0: b36ab4980349d9d5 dbec69d66cb4f0fa
SELECT TO_TIMESTAMP_LTZ(1710090315678123, 6), TO_TIMESTAMP_LTZ(17100903156, 1), TO_TIMESTAMP_LTZ('2024 123456789', 'yyyy SSSSSSSSS')
--> 6becdf2b: 43a0cb546a1a483f 985294cb8cd683ba
--> a452bad0: 43a0cb546a1a483f 985294cb8cd683ba
SELECT id, TIMESTAMPADD(QUARTER, n, DATE '2024-01-31'), TIMESTAMPADD(QUARTER, -1, DATE '2024-05-31'), TIMESTAMPADD(WEEK, n, DATE '2024-01-31'), TIMESTAMPADD(HOUR, n, TIME '03:00:00') FROM log
--> 6becdf2b: b36ab4980349d9d5 dbec69d66cb4f0fa
--> a452bad0: b36ab4980349d9d5 dbec69d66cb4f0fa
SELECT TIMESTAMPDIFF(MINUTE, TIME '10:00:00', TIME '17:05:15'), TIMESTAMPDIFF(DAY, DATE '2024-01-31', DATE '9999-12-31'), EXTRACT(CENTURY FROM DATE '2000-01-01'), FLOOR(DATE '2024-01-31' TO DECADE)
--> 6becdf2b: 43a0cb546a1a483f 985294cb8cd683ba
--> a452bad0: 43a0cb546a1a483f 985294cb8cd683ba
SELECT id, (DATE '2024-01-10', INTERVAL '1' DAY * n) OVERLAPS (DATE '2024-01-11', DATE '2024-01-20') FROM log
--> 6becdf2b: b36ab4980349d9d5 dbec69d66cb4f0fa
--> a452bad0: b36ab4980349d9d5 dbec69d66cb4f0fa
CREATE VIEW sunday AS SELECT TIMESTAMP '2024-03-10 17:05:15.678' AS t, DATE '2024-01-31' AS d
--> 6becdf2b:
--> a452bad0:
SELECT EXTRACT(DOW FROM t), DAYOFWEEK(t), EXTRACT(MILLISECOND FROM t), FLOOR(t TO WEEK), d + INTERVAL '25' HOUR, TIMESTAMPDIFF(MONTH, d, DATE '2024-02-29') FROM sunday
--> 6becdf2b: 43a0cb546a1a483f 985294cb8cd683ba
--> a452bad0: 43a0cb546a1a483f 985294cb8cd683ba
SET 'table.local-time-zone' = 'Europe/Berlin';
SELECT id, FROM_UNIXTIME(1792884600 + 3600 * id, 'HH:mm_XXX_z'), DATE_FORMAT(TO_TIMESTAMP_LTZ(1792884600 + 3600 * id, 0), 'HH:mmZ_VV') FROM log
--> 6becdf2b: b36ab4980349d9d5 dbec69d66cb4f0fa
--> a452bad0: b36ab4980349d9d5 dbec69d66cb4f0fa
SET 'table.local-time-zone' = 'Europe/Berlin';
SELECT UNIX_TIMESTAMP('1970-01-01 01:00:05'), UNIX_TIMESTAMP('1970-01-01T00:00:05Z'), UNIX_TIMESTAMP('1970 1', 'yyyy H'), UNIX_TIMESTAMP(DATE '1970-01-01'), FROM_UNIXTIME(0)
--> 6becdf2b: 43a0cb546a1a483f 985294cb8cd683ba
--> a452bad0: 43a0cb546a1a483f 985294cb8cd683ba
SET 'table.local-time-zone' = 'Europe/Berlin';
SET 'table.sql-dialect' = 'flink';
SELECT EXTRACT(DOW FROM t), DAYOFWEEK(t), EXTRACT(MILLISECOND FROM t), FLOOR(t TO WEEK), d + INTERVAL '25' HOUR, TIMESTAMPDIFF(MONTH, d, DATE '2024-02-29') FROM sunday
--> 6becdf2b: 43a0cb546a1a483f 985294cb8cd683ba
--> a452bad0: 43a0cb546a1a483f 985294cb8cd683ba
SET 'table.local-time-zone' = 'Europe/Berlin';
SET 'table.sql-dialect' = 'flink';
SELECT id, TO_TIMESTAMP(t, '''[''d/MMM/yyyy:HH:mm:ss Z'']'''), TIMESTAMPADD(HOUR, n, DATE '2024-01-31'), DATE '2024-01-31' + INTERVAL '1' HOUR * n FROM log
--> 6becdf2b: b36ab4980349d9d5 dbec69d66cb4f0fa
--> a452bad0: b36ab4980349d9d5 dbec69d66cb4f0fa
SET 'table.local-time-zone' = 'Europe/Berlin';
SET 'table.sql-dialect' = 'flink';
SELECT EXTRACT(YEAR FROM TIMESTAMP '1969-12-31 23:59:58'), UNIX_TIMESTAMP('é'), CEIL(TIMESTAMP '2024-03-01 10:00:00' TO MONTH), TO_TIMESTAMP_LTZ('2024-01-01 10:00 +0100', 'yyyy-MM-dd HH:mm Z')
--> 6becdf2b: 43a0cb546a1a483f 985294cb8cd683ba
--> a452bad0: 43a0cb546a1a483f 985294cb8cd683ba
--> script tests/sql/decimals.slt
CREATE VIEW trades AS SELECT CAST(p AS DECIMAL(38, 18)) AS price, CAST(q AS DECIMAL(38, 18)) AS quantity FROM (VALUES ('10.1', '10.2'), ('-3e9', '7e9'), ('1e-18', '0.5'), (NULL, '1')) AS t (p, q)
--> 6becdf2b:
--> a452bad0:
SELECT CAST(1 / 3.0 AS STRING), CAST(-2.0 / 3 AS STRING), CAST(1.00 / 30000000 AS STRING), CAST(5 * 1.0 / 1000000 AS STRING), CAST(0.001 / 0.007 AS STRING), CAST(CAST(1 AS BIGINT) * 100.0 / CAST(3 AS BIGINT) AS STRING)
--> 6becdf2b: 43a0cb546a1a483f 985294cb8cd683ba
--> a452bad0: 43a0cb546a1a483f 985294cb8cd683ba
SELECT CAST(CAST(96000000 AS DECIMAL(10, 2)) / 2 / 3 / 4 / 5 / 1 AS STRING)
--> 6becdf2b: 43a0cb546a1a483f 985294cb8cd683ba
--> a452bad0: 43a0cb546a1a483f 985294cb8cd683ba
CREATE VIEW shares AS SELECT i, b, c, big, i * 1.0 / b AS q FROM (VALUES (7, 9000000000, CAST(1 AS BIGINT), 1700000000000000000)) AS t (i, b, c, big)
--> 6becdf2b:
--> a452bad0:
SELECT CAST(q AS STRING), CAST(q + 1 AS STRING), CAST(big + i * 1.0 / b AS STRING), CAST(-q - big - big AS STRING), CAST(CAST(big AS DECIMAL(30, 2)) * 1000 + q AS STRING), CAST((SELECT MAX(q) FROM shares) + big AS STRING) FROM shares
--> 6becdf2b: 2a22705e7f545612 478bf8a36886ed84 a83e33c9fa74bd99 dae2185326084b65 fe919717ad037379
--> a452bad0: 2a22705e7f545612 478bf8a36886ed84 a83e33c9fa74bd99 dae2185326084b65 fe919717ad037379
SELECT CAST(CASE WHEN i = 7 THEN big ELSE q END AS STRING), CAST(COALESCE(q, big) AS STRING), CAST(GREATEST(q, big) AS STRING), CAST(CASE i WHEN 7 THEN q ELSE 0 END + big AS STRING), q < big, big IN (q, 1) FROM shares
--> 6becdf2b: 43a0cb546a1a483f 985294cb8cd683ba
--> a452bad0: 43a0cb546a1a483f 985294cb8cd683ba
SELECT CAST(x AS STRING) FROM (SELECT q AS x FROM shares UNION ALL SELECT big FROM shares UNION ALL (SELECT big FROM shares EXCEPT SELECT q FROM shares))
--> 6becdf2b: 085c87a2a3fc85c4 2a22705e7f545612 478bf8a36886ed84 58f1a14e9fa7acba 7b08ffc6b776143a d7200194148ec847 e6519c0b97ebc3fa
--> a452bad0: 085c87a2a3fc85c4 2a22705e7f545612 478bf8a36886ed84 58f1a14e9fa7acba 7b08ffc6b776143a d7200194148ec847 e6519c0b97ebc3fa
SELECT CAST(AVG(CAST(b * 10000 AS DECIMAL(16, 2)) / c) AS STRING), CAST(SUM(CAST(b * 10000 AS DECIMAL(16, 2)) / c) AS STRING) FROM shares, UNNEST(GENERATE_SERIES(1, 200)) AS n (n)
--> 6becdf2b: 09097b7dd2c87991 43a0cb546a1a483f e0d3696c71646dfa
--> a452bad0: 09097b7dd2c87991 43a0cb546a1a483f e0d3696c71646dfa
SELECT CAST(CAST(q AS DECIMAL(38, 21)) + c AS STRING), CAST(CAST(1 AS DECIMAL(38, 20)) + q AS STRING) FROM shares
--> 6becdf2b: 43a0cb546a1a483f 985294cb8cd683ba
--> a452bad0: 43a0cb546a1a483f 985294cb8cd683ba
SELECT CAST(price * quantity AS STRING), CAST(price / quantity AS STRING) FROM trades WHERE price IS NULL OR price <> 0
--> 6becdf2b: 43a0cb546a1a483f 985294cb8cd683ba
--> a452bad0: 43a0cb546a1a483f 985294cb8cd683ba
SELECT CAST(CAST(1.5 AS DECIMAL(5, 2)) * CAST(1.5 AS DECIMAL(5, 2)) AS STRING), CAST(CAST(1.5 AS DECIMAL(19, 10)) * CAST(1.5 AS DECIMAL(19, 10)) AS STRING), CAST(CAST(0.5 AS DECIMAL(30, 30)) * CAST(0.5 AS DECIMAL(30, 30)) AS STRING)
--> 6becdf2b: 43a0cb546a1a483f 985294cb8cd683ba
--> a452bad0: 43a0cb546a1a483f 985294cb8cd683ba
SELECT CAST(x AS STRING) FROM (VALUES (1.0 / 3), (1000000000000.5)) AS t (x)
--> 6becdf2b: 43a0cb546a1a483f 985294cb8cd683ba
--> a452bad0: 43a0cb546a1a483f 985294cb8cd683ba
SELECT CAST(CASE WHEN n = 1 THEN 1 ELSE 2.5 END / 3 AS STRING), CAST(CASE WHEN n = 1 THEN 1.5 ELSE 2e0 END / 4 AS STRING) FROM (VALUES (1), (2)) AS t (n)
--> 6becdf2b: 43a0cb546a1a483f 985294cb8cd683ba
--> a452bad0: 43a0cb546a1a483f 985294cb8cd683ba
SELECT CAST(TRY_CAST('1e2' AS DECIMAL(5, 1)) AS STRING), CAST(CAST('-1.25E-1' AS DECIMAL(5, 2)) AS STRING), CAST(TRY_CAST('1e9' AS DECIMAL(5, 1)) AS STRING), CAST(ROW(1, MAP['a', 2]) AS STRING)
--> 6becdf2b: 43a0cb546a1a483f 985294cb8cd683ba
--> a452bad0: 43a0cb546a1a483f 985294cb8cd683ba
SET 'table.sql-dialect' = 'flink';
SELECT CAST(price * quantity AS STRING), CAST(price / quantity AS STRING), CAST(price + quantity AS STRING) FROM trades WHERE price > 0
--> 6becdf2b: 43a0cb546a1a483f 985294cb8cd683ba
--> a452bad0: 43a0cb546a1a483f 985294cb8cd683ba
SET 'table.sql-dialect' = 'flink';
SELECT CAST(AVG(x) AS STRING), CAST(SUM(x) / COUNT(*) AS STRING), CAST(ROUND(SUM(x), 1) AS STRING) FROM (VALUES (1.00), (2.00), (2.05)) AS t (x)
--> 6becdf2b: 43a0cb546a1a483f 89139cf98aa2cdb2 a8b1f9f8beb5e293
--> a452bad0: 43a0cb546a1a483f 89139cf98aa2cdb2 a8b1f9f8beb5e293
SET 'table.sql-dialect' = 'flink';
SELECT CAST(MAX(t) + INTERVAL '1' HOUR AS STRING), CAST(MIN(CAST(t AS TIMESTAMP(3))) AS STRING) FROM (VALUES (TIMESTAMP '2024-01-31 12:00:00'), (TIMESTAMP '2024-02-01 00:00:00')) AS v (t)
--> 6becdf2b: 19d7e142d3ea52ca 43a0cb546a1a483f f5e8a96b8f6777ef
--> a452bad0: 19d7e142d3ea52ca 43a0cb546a1a483f f5e8a96b8f6777ef
SET 'table.sql-dialect' = 'flink';
SELECT CAST(TRY_CAST(a AS ARRAY<INT>) AS STRING), CAST(TRY_CAST(a[1] AS TINYINT) AS STRING) FROM (VALUES (ARRAY['1.9', '2']), (ARRAY['300', 'x'])) AS t (a)
--> 6becdf2b: 43a0cb546a1a483f 985294cb8cd683ba
--> a452bad0: 43a0cb546a1a483f 985294cb8cd683ba
SET 'table.sql-dialect' = 'flink'; SET 'table.exec.arithmetic-overflow' = 'wrap';
SELECT CAST(300 AS TINYINT), CAST(3000000000 AS INT), CAST(1e20 AS INT), CAST(300.9 AS TINYINT)
--> 6becdf2b: 43a0cb546a1a483f 985294cb8cd683ba
--> a452bad0: 43a0cb546a1a483f 985294cb8cd683ba
--> script tests/sql/deep_expressions.slt
CREATE TABLE t (s STRING, n INT, b BOOLEAN) WITH ('connector' = 'filesystem', 'path' = 'sdfs:///t', 'format' = 'csv')
--> 6becdf2b:
--> a452bad0:
INSERT INTO t VALUES ('a', 4, TRUE), ('v0', 0, FALSE), (NULL, NULL, NULL)
--> 6becdf2b: 43a0cb546a1a483f 5a597ad7a1fceb6c
--> a452bad0: 43a0cb546a1a483f 5a597ad7a1fceb6c
CREATE FUNCTION up(x INT) RETURNS INT RETURN CASE WHEN x >= 0 THEN x + 1 ELSE x END
--> 6becdf2b:
--> a452bad0:
SELECT COALESCE( NULLIF(COALESCE( NULLIF(COALESCE( NULLIF(COALESCE( NULLIF(COALESCE( NULLIF(COALESCE(
NULLIF(COALESCE( NULLIF(COALESCE( NULLIF(COALESCE( NULLIF(COALESCE( NULLIF(COALESCE( NULLIF(COALESCE(
NULLIF(COALESCE( NULLIF(COALESCE( NULLIF(COALESCE( NULLIF(COALESCE( NULLIF(COALESCE( NULLIF(COALESCE(
NULLIF(COALESCE( NULLIF(COALESCE( NULLIF(COALESCE( NULLIF(COALESCE( NULLIF(COALESCE( NULLIF(COALESCE(
NULLIF(COALESCE( NULLIF(COALESCE( NULLIF(COALESCE( NULLIF(COALESCE( NULLIF(COALESCE( NULLIF(COALESCE( NULLIF(s,
'v0'), 'w0'), 'v1'), 'w1'), 'v2'), 'w2'), 'v3'), 'w3'), 'v4'), 'w4'), 'v5'), 'w5'), 'v6'), 'w6'), 'v7'), 'w7'),
'v8'), 'w8'), 'v9'), 'w9'), 'v10'), 'w10'), 'v11'), 'w11'), 'v12'), 'w12'), 'v13'), 'w13'), 'v14'), 'w14'), 'v15'),
'w15'), 'v16'), 'w16'), 'v17'), 'w17'), 'v18'), 'w18'), 'v19'), 'w19'), 'v20'), 'w20'), 'v21'), 'w21'), 'v22'),
'w22'), 'v23'), 'w23'), 'v24'), 'w24'), 'v25'), 'w25'), 'v26'), 'w26'), 'v27'), 'w27'), 'v28'), 'w28'), 'v29'),
'w29') FROM t
--> 6becdf2b: 704b28cedfa10f45 fc9af7da04299090
--> a452bad0: 704b28cedfa10f45 fc9af7da04299090
SELECT up( up( up( up( up( up( up( up( up( up( up( up( up( up( up( up( up( up( up( up( up( up( up( up( up( up( up(
up( up( up( n)))))))))))))))))))))))))))))) FROM t
--> 6becdf2b: 704b28cedfa10f45 fc9af7da04299090
--> a452bad0: 704b28cedfa10f45 fc9af7da04299090
SELECT n FROM t WHERE ((((((((((((n > 0 BETWEEN b AND TRUE) BETWEEN b AND TRUE) BETWEEN b AND TRUE) BETWEEN b AND
TRUE) BETWEEN b AND TRUE) BETWEEN b AND TRUE) BETWEEN b AND TRUE) BETWEEN b AND TRUE) BETWEEN b AND TRUE) BETWEEN b
AND TRUE) BETWEEN b AND TRUE) BETWEEN b AND TRUE)
--> 6becdf2b: 704b28cedfa10f45 fc9af7da04299090
--> a452bad0: 704b28cedfa10f45 fc9af7da04299090
SELECT CASE WHEN n <> 0 THEN IFNULL(IFNULL(IFNULL(IFNULL(IFNULL(IFNULL(IFNULL(IFNULL(12 / n + 1, 0) + 1, 0) + 1, 0)
+ 1, 0) + 1, 0) + 1, 0) + 1, 0) + 1, 0) ELSE -1 END FROM t
--> 6becdf2b: 704b28cedfa10f45 fc9af7da04299090
--> a452bad0: 704b28cedfa10f45 fc9af7da04299090
SELECT IFNULL(IFNULL(IFNULL(IFNULL(IFNULL(IFNULL(IFNULL(IFNULL(n % 4 + 1, 0) + 1, 0) + 1, 0) + 1, 0) + 1, 0) + 1, 0)
+ 1, 0) + 1, 0), IFNULL(IFNULL(IFNULL(IFNULL(IFNULL(IFNULL(IFNULL(IFNULL(SUM(n) + 1, 0) + 1, 0) + 1, 0) + 1, 0) + 1,
0) + 1, 0) + 1, 0) + 1, 0) FROM t GROUP BY n % 4
--> 6becdf2b: 704b28cedfa10f45 71e003aaa24a49a1 793a933896694e01
--> a452bad0: 704b28cedfa10f45 71e003aaa24a49a1 793a933896694e01
SELECT IFNULL(IFNULL(IFNULL(IFNULL(IFNULL(IFNULL(IFNULL(IFNULL(n + 1, 0) + 1, 0) + 1, 0) + 1, 0) + 1, 0) + 1, 0) +
1, 0) + 1, 0), COUNT(*) FROM t GROUP BY IFNULL(IFNULL(IFNULL(IFNULL(IFNULL(IFNULL(IFNULL(IFNULL(n + 1, 0) + 1, 0) +
1, 0) + 1, 0) + 1, 0) + 1, 0) + 1, 0) + 1, 0)
--> 6becdf2b: 417d466d59095ccc 704b28cedfa10f45 ff4c2b6db71effd2
--> a452bad0: 417d466d59095ccc 704b28cedfa10f45 ff4c2b6db71effd2
SELECT SUM(IFNULL(IFNULL(IFNULL(IFNULL(IFNULL(IFNULL(IFNULL(IFNULL(n + (SELECT MAX(n) FROM t) + 1, 0) + 1, 0) + 1,
0) + 1, 0) + 1, 0) + 1, 0) + 1, 0) + 1, 0)) FROM t
--> 6becdf2b: 306dee796351f3b1 6dffd62b3df3be65 704b28cedfa10f45 9575fb3601dee76f ebe120206557c8ed
--> a452bad0: 306dee796351f3b1 6dffd62b3df3be65 704b28cedfa10f45 9575fb3601dee76f ebe120206557c8ed
SELECT a.n, b.n FROM t AS a JOIN t AS b ON IFNULL(IFNULL(IFNULL(IFNULL(IFNULL(IFNULL(IFNULL(IFNULL(a.n + 1, 0) + 1,
0) + 1, 0) + 1, 0) + 1, 0) + 1, 0) + 1, 0) + 1, 0) = b.n + 8
--> 6becdf2b: 1208b6c6832598a6 704b28cedfa10f45 c28c5fffb6feaf31
--> a452bad0: 1208b6c6832598a6 704b28cedfa10f45 c28c5fffb6feaf31
SELECT * FROM (VALUES (IFNULL(IFNULL(IFNULL(IFNULL(IFNULL(IFNULL(IFNULL(IFNULL(1 + 1, 0) + 1, 0) + 1, 0) + 1, 0) +
1, 0) + 1, 0) + 1, 0) + 1, 0)), (2)) AS v (x)
--> 6becdf2b: 43a0cb546a1a483f 985294cb8cd683ba
--> a452bad0: 43a0cb546a1a483f 985294cb8cd683ba
CREATE TABLE computed (n INT, deep AS IFNULL(IFNULL(IFNULL(IFNULL(IFNULL(IFNULL(IFNULL(IFNULL(n + 1, 0) + 1, 0) + 1,
0) + 1, 0) + 1, 0) + 1, 0) + 1, 0) + 1, 0)) WITH ('connector' = 'filesystem', 'path' = 'sdfs:///computed', 'format'
= 'csv')
--> 6becdf2b:
--> a452bad0:
INSERT INTO computed SELECT IFNULL(IFNULL(IFNULL(IFNULL(IFNULL(IFNULL(IFNULL(IFNULL(n + 1, 0) + 1, 0) + 1, 0) + 1,
0) + 1, 0) + 1, 0) + 1, 0) + 1, 0) FROM t
--> 6becdf2b: 6b6bd13b20a2b6a0 704b28cedfa10f45
--> a452bad0: 6b6bd13b20a2b6a0 704b28cedfa10f45
SELECT deep FROM computed
--> 6becdf2b: 3d96aee517bf9876 b23192e230e610a1
--> a452bad0: 3d96aee517bf9876 b23192e230e610a1
WITH c0 AS (SELECT * FROM t), c1 AS (SELECT COALESCE(NULLIF(n, 4), 5) AS n FROM c0), c2 AS (SELECT
COALESCE(NULLIF(n, 4), 5) AS n FROM c1), c3 AS (SELECT COALESCE(NULLIF(n, 4), 5) AS n FROM c2), c4 AS (SELECT
COALESCE(NULLIF(n, 4), 5) AS n FROM c3), c5 AS (SELECT COALESCE(NULLIF(n, 4), 5) AS n FROM c4), c6 AS (SELECT
COALESCE(NULLIF(n, 4), 5) AS n FROM c5), c7 AS (SELECT COALESCE(NULLIF(n, 4), 5) AS n FROM c6), c8 AS (SELECT
COALESCE(NULLIF(n, 4), 5) AS n FROM c7), c9 AS (SELECT COALESCE(NULLIF(n, 4), 5) AS n FROM c8), c10 AS (SELECT
COALESCE(NULLIF(n, 4), 5) AS n FROM c9), c11 AS (SELECT COALESCE(NULLIF(n, 4), 5) AS n FROM c10), c12 AS (SELECT
COALESCE(NULLIF(n, 4), 5) AS n FROM c11) SELECT n FROM c12 WHERE n > 0
--> 6becdf2b: 704b28cedfa10f45 fc9af7da04299090
--> a452bad0: 704b28cedfa10f45 fc9af7da04299090
WITH c0 AS (SELECT * FROM t), c1 AS (SELECT s || s AS s FROM c0), c2 AS (SELECT s || s AS s FROM c1), c3 AS (SELECT
s || s AS s FROM c2), c4 AS (SELECT s || s AS s FROM c3), c5 AS (SELECT s || s AS s FROM c4), c6 AS (SELECT s || s
AS s FROM c5), c7 AS (SELECT s || s AS s FROM c6), c8 AS (SELECT s || s AS s FROM c7), c9 AS (SELECT s || s AS s
FROM c8), c10 AS (SELECT s || s AS s FROM c9), c11 AS (SELECT s || s AS s FROM c10), c12 AS (SELECT s || s AS s FROM
c11) SELECT LENGTH(s) FROM c12
--> 6becdf2b: 704b28cedfa10f45 fc9af7da04299090
--> a452bad0: 704b28cedfa10f45 fc9af7da04299090
--> script tests/sql/event_time.slt
CREATE TABLE tickets (k STRING, v STRING, ts TIMESTAMP(3), WATERMARK FOR ts AS ts - INTERVAL '1' MINUTE)
WITH ('connector' = 'filesystem', 'path' = 'sdfs:///tickets', 'format' = 'csv');
SET 'parallelism.default' = '1';
INSERT INTO tickets SELECT 'a', v, TIMESTAMP '2026-03-02 10:00:00' + s * INTERVAL '1' SECOND
FROM (VALUES ('m', 0), ('z', 0), ('b', 0), ('n', 1), ('z', 1), ('b', 1), ('k', 1)) AS t (v, s);
SET 'table.sql-dialect' = 'flink';
CREATE VIEW newest AS SELECT *, ROW_NUMBER() OVER (PARTITION BY k ORDER BY ts DESC) AS n FROM tickets;
CREATE VIEW oldest AS SELECT *, ROW_NUMBER() OVER (PARTITION BY k ORDER BY ts) AS n FROM tickets;
CREATE VIEW running AS SELECT v, LAG(v) OVER w AS before, FIRST_VALUE(v) OVER w AS earliest, LAST_VALUE(NULLIF(v, 'k')) OVER w AS latest,
  COUNT(*) OVER w AS peers, COUNT(*) OVER (w ROWS UNBOUNDED PRECEDING) AS place FROM tickets WINDOW w AS (PARTITION BY k ORDER BY ts)
--> 6becdf2b: 43a0cb546a1a483f 946365d4fcb54925
--> a452bad0: 43a0cb546a1a483f 946365d4fcb54925
SELECT 'last', v FROM newest WHERE n = 1 UNION ALL SELECT 'first', v FROM oldest WHERE n = 1
UNION ALL SELECT 'top ' || CAST(n AS STRING), v FROM newest WHERE n <= 2
--> 6becdf2b: 27021a2eac1c8e4f 4b0ae9a56c8a94d7 a9e465abf65a056e aedb1376282d3ce1 e9f710e76a21b9ee
--> a452bad0: 27021a2eac1c8e4f 4b0ae9a56c8a94d7 a9e465abf65a056e aedb1376282d3ce1 e9f710e76a21b9ee
SET 'execution.runtime-mode' = 'batch';
SELECT 'last', v FROM newest WHERE n = 1 UNION ALL SELECT 'first', v FROM oldest WHERE n = 1
UNION ALL SELECT 'top ' || CAST(n AS STRING), v FROM newest WHERE n BETWEEN 1 AND 2
--> 6becdf2b:
--> a452bad0:
SET 'execution.runtime-mode' = 'streaming';
SELECT v FROM tickets QUALIFY ROW_NUMBER() OVER (PARTITION BY k ORDER BY ts DESC) = 1
--> 6becdf2b: 6777ce4e00afd355 a9e465abf65a056e e9f710e76a21b9ee
--> a452bad0: 6777ce4e00afd355 a9e465abf65a056e e9f710e76a21b9ee
SET 'table.sql-dialect' = 'flink';
SELECT v FROM TUMBLE((SELECT * FROM tickets WHERE v < 'l' UNION ALL SELECT * FROM tickets WHERE v > 'l'), ts, INTERVAL '1' SECOND)
QUALIFY ROW_NUMBER() OVER (PARTITION BY k, window_start, window_end ORDER BY ts DESC) = 1
--> 6becdf2b: 80edb4ce4d6dce6e a9e465abf65a056e f18575024b7370c1
--> a452bad0: 80edb4ce4d6dce6e a9e465abf65a056e f18575024b7370c1
SET 'table.sql-dialect' = 'flink';
SELECT v FROM (SELECT v, ROW_NUMBER() OVER (PARTITION BY k, window_start, window_end ORDER BY ts DESC) AS n
  FROM TABLE(SESSION(TABLE tickets PARTITION BY k, DESCRIPTOR(ts), INTERVAL '1' MINUTE))) WHERE n = 1
--> 6becdf2b: 0e0a3705d3db2c93 46e541ffdbcf6b1d 47995986980de920 a9e465abf65a056e
--> a452bad0: 0e0a3705d3db2c93 46e541ffdbcf6b1d 47995986980de920 a9e465abf65a056e
SET 'execution.runtime-mode' = 'streaming';
SELECT place, v, before, earliest, latest, peers FROM running ORDER BY place
--> 6becdf2b: 1c0cf94133a71a93 76a334d46b4efdcc a9e465abf65a056e d79f4a9fb5d21f08
--> a452bad0: 1c0cf94133a71a93 76a334d46b4efdcc a9e465abf65a056e d79f4a9fb5d21f08
SET 'execution.runtime-mode' = 'batch';
SELECT place, v, before, earliest, latest, peers FROM running ORDER BY place
--> 6becdf2b:
--> a452bad0:
CREATE TABLE events (id INT, ts TIMESTAMP(3), WATERMARK FOR ts AS ts - INTERVAL '5' SECOND) WITH ('connector' = 'values', 'bounded' = 'false', 'stays-open-ms' = '0', 'rows' = U&'
{"id": 1, "ts": "2026-03-02 10:00:02"}\000A
{"id": 1, "ts": "2026-03-02 10:00:01"}
{"id": 2, "ts": "2026-03-02 10:00:03"}\000A
{"id": 2, "ts": "2026-03-02 10:01:03"}
{"id": 3, "ts": "2026-03-02 10:01:30"}\000A
{"id": 4, "ts": "2026-03-02 10:01:10"}')
--> 6becdf2b:
--> a452bad0:
SELECT window_start, COUNT(*) FROM TUMBLE((SELECT * FROM events QUALIFY ROW_NUMBER() OVER (PARTITION BY id ORDER BY ts) = 1), ts, INTERVAL '1' MINUTE)
GROUP BY window_start, window_end LIMIT 1
--> 6becdf2b: 051a67a363bcc2f1 d1ebb16f9d48ea1d da228af5c1a96d84 dcef3cedc910cefb e0a9a649e3580f0b
--> a452bad0: 051a67a363bcc2f1 d1ebb16f9d48ea1d da228af5c1a96d84 dcef3cedc910cefb e0a9a649e3580f0b
SELECT id, CURRENT_WATERMARK(ts) FROM events WHERE CURRENT_WATERMARK(ts) IS NULL OR ts < CURRENT_WATERMARK(ts)
--> 6becdf2b: 86ce89d163fea624 da228af5c1a96d84
--> a452bad0: 86ce89d163fea624 da228af5c1a96d84
CREATE TABLE nested (id INT, info ROW<who STRING, seen TIMESTAMP(3), sent TIMESTAMP(3)>, WATERMARK FOR info.seen AS info.seen) WITH ('connector' = 'values', 'rows' = '
{"id": 1, "info": {"who": "a", "seen": "2026-03-02 10:00:00"}}
{"id": 2, "info": {"who": "a", "seen": "2026-03-02 10:00:30"}}
{"id": 3, "info": {"who": "b", "seen": "2026-03-02 10:02:10"}}')
--> 6becdf2b:
--> a452bad0:
SELECT window_start, info.who, COUNT(*) FROM TABLE(TUMBLE(TABLE nested, DESCRIPTOR(info.seen), INTERVAL '1' MINUTE)) GROUP BY window_start, window_end, info.who
--> 6becdf2b: 12bdbb7256014d0a 884ede2b49116abd bde61abc81a9449a
--> a452bad0: 12bdbb7256014d0a 884ede2b49116abd bde61abc81a9449a
SELECT TUMBLE_END(n.info.seen, INTERVAL '1' MINUTE), SUM(id) FROM nested AS n GROUP BY TUMBLE(n.info.seen, INTERVAL '1' MINUTE)
--> 6becdf2b: 4a63e95ce6627006 884ede2b49116abd d2dd34dfd60b1e8f
--> a452bad0: 4a63e95ce6627006 884ede2b49116abd d2dd34dfd60b1e8f
SELECT window_end, who, COUNT(*) FROM TABLE(SESSION(
  DATA => (SELECT info.who AS who, id > 0 AS known, info.seen AS ts FROM nested) PARTITION BY who, known,
  TIMECOL => DESCRIPTOR(ts), GAP => INTERVAL '1' MINUTE))
GROUP BY who, window_start, window_end
--> 6becdf2b: 0264885d237e59aa 27bb5acbd31090b7 46f409a2b353164b 884ede2b49116abd
--> a452bad0: 0264885d237e59aa 27bb5acbd31090b7 46f409a2b353164b 884ede2b49116abd
SELECT k, COUNT(*) FROM TABLE(SESSION(DATA => TABLE tickets PARTITION BY k, TIMECOL => DESCRIPTOR(ts), GAP => INTERVAL '1' MINUTE))
GROUP BY k, window_start, window_end
--> 6becdf2b: 01bf9650bcb2ba13 0e0a3705d3db2c93 a9e465abf65a056e c198d8a176c612ec
--> a452bad0: 01bf9650bcb2ba13 0e0a3705d3db2c93 a9e465abf65a056e c198d8a176c612ec
SELECT TUMBLE_START(window_time, INTERVAL '2' MINUTE) AS window_start, MAX(w.window_start), SUM(n) FROM (
  SELECT TUMBLE_START(ts, INTERVAL '10' SECOND) AS window_start, TUMBLE_ROWTIME(ts, INTERVAL '10' SECOND) AS window_time, COUNT(*) AS n
  FROM (SELECT info.seen AS ts FROM nested) GROUP BY TUMBLE(ts, INTERVAL '10' SECOND)) AS w
GROUP BY TUMBLE(window_time, INTERVAL '2' MINUTE)
--> 6becdf2b: 1ce029fffa60587e 3f4ff26e59416862 884ede2b49116abd f93ffc9d583dc5c2
--> a452bad0: 1ce029fffa60587e 3f4ff26e59416862 884ede2b49116abd f93ffc9d583dc5c2
WITH w AS (SELECT * FROM TUMBLE(nested, DESCRIPTOR(info.seen), INTERVAL '1' MINUTE))
SELECT 'start', a.id, b.id FROM w AS a JOIN w AS b ON a.window_start = b.window_start AND a.id < b.id
UNION ALL SELECT 'end', a.id, b.id FROM w AS a LEFT JOIN w AS b ON a.window_end = b.window_end AND a.id < b.id
UNION ALL SELECT 'time', a.id, b.id FROM w AS a JOIN w AS b ON a.window_time = b.window_time AND a.id > b.id
--> 6becdf2b: 2f00c0953a923470 445cec655d3c0ba3 884ede2b49116abd c0914eb11ea12815 c184762a75336d04
--> a452bad0: 2f00c0953a923470 445cec655d3c0ba3 884ede2b49116abd c0914eb11ea12815 c184762a75336d04
--> script tests/sql/folded_upserts.slt
CREATE TABLE stock (shop STRING, item INT, tags ARRAY<STRING>, amount BIGINT, PRIMARY KEY (shop, item) NOT ENFORCED) PARTITIONED BY (shop) WITH ('connector' = 'filesystem', 'path' = 'sdfs:///stock', 'format' = 'parquet', 'changelog.column' = 'op', 'changelog.mode' = 'upsert', 'compaction.grace-period' = '0 s')
--> 6becdf2b:
--> a452bad0:
CREATE TABLE stock_lines (op STRING, shop STRING, item INT, tags ARRAY<STRING>, amount BIGINT) PARTITIONED BY (shop) WITH ('connector' = 'filesystem', 'path' = 'sdfs:///stock', 'format' = 'parquet')
--> 6becdf2b:
--> a452bad0:
INSERT INTO stock VALUES ('a', 2, ARRAY['x'], 20), ('a', 1, ARRAY['y'], 10), ('b', 1, ARRAY['z'], 30)
--> 6becdf2b: 43a0cb546a1a483f f6391daa7dc2683c
--> a452bad0: 43a0cb546a1a483f f6391daa7dc2683c
INSERT INTO stock VALUES ('a', 2, ARRAY['u'], 21), ('a', 3, ARRAY['v'], 40)
--> 6becdf2b: 43a0cb546a1a483f f6391daa7dc2683c
--> a452bad0: 43a0cb546a1a483f f6391daa7dc2683c
INSERT INTO stock_lines VALUES ('-D', 'a', 1, NULL, NULL), ('-D', 'b', 1, NULL, NULL)
--> 6becdf2b: 43a0cb546a1a483f 985d59b65b5fce48
--> a452bad0: 43a0cb546a1a483f 985d59b65b5fce48
ALTER TABLE stock COMPACT
--> 6becdf2b:
--> a452bad0:
SELECT shop, item, tags[1], amount FROM stock
--> 6becdf2b: 4690d7184dc12404 7a1c72ae5cf72484 8b6e11d962220bee
--> a452bad0: 4690d7184dc12404 7a1c72ae5cf72484 8b6e11d962220bee
SELECT COUNT(*) FROM stock_lines
--> 6becdf2b: badf8e00eecce1b2 bc106b4146fa6b1a dcfb79123733f0c3
--> a452bad0: badf8e00eecce1b2 bc106b4146fa6b1a dcfb79123733f0c3
INSERT INTO stock VALUES ('a', 3, ARRAY['w'], 41), ('b', 1, ARRAY['z'], 31)
--> 6becdf2b: 43a0cb546a1a483f f6391daa7dc2683c
--> a452bad0: 43a0cb546a1a483f f6391daa7dc2683c
SELECT shop, item, amount FROM stock
--> 6becdf2b: 4690d7184dc12404 7a1c72ae5cf72484 8b6e11d962220bee
--> a452bad0: 4690d7184dc12404 7a1c72ae5cf72484 8b6e11d962220bee
ALTER TABLE stock COMPACT
--> 6becdf2b:
--> a452bad0:
SELECT shop, item, amount FROM stock
--> 6becdf2b: 4690d7184dc12404 7a1c72ae5cf72484 8b6e11d962220bee
--> a452bad0: 4690d7184dc12404 7a1c72ae5cf72484 8b6e11d962220bee
INSERT OVERWRITE stock PARTITION (shop = 'a') VALUES (7, ARRAY['t'], 70)
--> 6becdf2b: 43a0cb546a1a483f f6391daa7dc2683c
--> a452bad0: 43a0cb546a1a483f f6391daa7dc2683c
SELECT shop, item, amount FROM stock
--> 6becdf2b: 4690d7184dc12404 7a1c72ae5cf72484 8b6e11d962220bee
--> a452bad0: 4690d7184dc12404 7a1c72ae5cf72484 8b6e11d962220bee
CREATE TABLE notes (id STRING, note STRING, PRIMARY KEY (id) NOT ENFORCED) WITH ('connector' = 'filesystem', 'path' = 'sdfs:///notes', 'format' = 'csv', 'compression' = 'gzip', 'changelog.column' = 'op', 'changelog.mode' = 'upsert')
--> 6becdf2b:
--> a452bad0:
INSERT INTO notes VALUES ('c', 'old'), ('b', ''), ('a', 'old')
--> 6becdf2b: 43a0cb546a1a483f a16930da453e11a5
--> a452bad0: 43a0cb546a1a483f a16930da453e11a5
INSERT INTO notes VALUES ('a', NULL), ('c', 'x,"y"')
--> 6becdf2b: 43a0cb546a1a483f a16930da453e11a5
--> a452bad0: 43a0cb546a1a483f a16930da453e11a5
ALTER TABLE notes COMPACT
--> 6becdf2b:
--> a452bad0:
SELECT id, CHAR_LENGTH(note) FROM notes
--> 6becdf2b: aed5677c1adc8c61 be08476fa675fce8 fd07f657b2f7e55e
--> a452bad0: aed5677c1adc8c61 be08476fa675fce8 fd07f657b2f7e55e
INSERT INTO stock VALUES ('b', 1, ARRAY['z'], 32), ('b', 2, ARRAY['z'], 50);
ALTER TABLE stock COMPACT;
INSERT INTO stock_lines VALUES ('-D', 'b', 2, NULL, NULL);
CREATE TABLE by_pattern (shop STRING, item INT, amount BIGINT, PRIMARY KEY (shop, item) NOT ENFORCED) WITH ('connector' = 'filesystem', 'path' = 'sdfs:///stock/*/part-*.parquet', 'format' = 'parquet', 'changelog.column' = 'op', 'changelog.mode' = 'upsert');
CREATE TABLE one_shop (item INT, amount BIGINT, PRIMARY KEY (item) NOT ENFORCED) WITH ('connector' = 'filesystem', 'path' = 'sdfs:///stock/shop=b', 'format' = 'parquet', 'changelog.column' = 'op', 'changelog.mode' = 'upsert')
--> 6becdf2b: 43a0cb546a1a483f 43a0cb546a1a483f 985d59b65b5fce48 f6391daa7dc2683c
--> a452bad0: 43a0cb546a1a483f 43a0cb546a1a483f 985d59b65b5fce48 f6391daa7dc2683c
SELECT * FROM by_pattern
--> 6becdf2b: 5a56075ff91268a1 68fb31e62cf66222 fdc6bcb83facbdd3
--> a452bad0: 5a56075ff91268a1 68fb31e62cf66222 fdc6bcb83facbdd3
SELECT * FROM one_shop
--> 6becdf2b: 030d717bab68c67d 44e1b726dd65be19 6fbb983f4f22177d
--> a452bad0: 030d717bab68c67d 44e1b726dd65be19 6fbb983f4f22177d
CREATE TABLE by_shop (shop STRING, item INT, tags ARRAY<STRING>, amount BIGINT, PRIMARY KEY (shop) NOT ENFORCED) PARTITIONED BY (shop) WITH ('connector' = 'filesystem', 'path' = 'sdfs:///stock', 'format' = 'parquet', 'changelog.column' = 'op', 'changelog.mode' = 'upsert')
--> 6becdf2b:
--> a452bad0:
--> script tests/sql/internal_names.slt
CREATE TABLE files (id INT, `rank of the file` BIGINT, `name of the file` STRING, `place in the file` BIGINT)
WITH ('connector' = 'filesystem', 'path' = 'sdfs:///files', 'format' = 'csv')
--> 6becdf2b:
--> a452bad0:
INSERT INTO files VALUES (1, 77, 'x', 88)
--> 6becdf2b: 43a0cb546a1a483f cfeca40dc3769ac2
--> a452bad0: 43a0cb546a1a483f cfeca40dc3769ac2
SELECT * FROM files
--> 6becdf2b: 08689230f5d961e3 f0a434ece301ffaf
--> a452bad0: 08689230f5d961e3 f0a434ece301ffaf
CREATE TABLE upserts (id INT, `place in the file` BIGINT, `age of the change` INT, PRIMARY KEY (id) NOT ENFORCED)
WITH ('connector' = 'values', 'changelog.column' = 'op', 'changelog.mode' = 'upsert', 'rows' = '
{"op": "+I", "id": 1, "place in the file": 9, "age of the change": 5}
{"op": "+U", "id": 1, "place in the file": 3, "age of the change": 6}')
--> 6becdf2b:
--> a452bad0:
SELECT * FROM upserts
--> 6becdf2b: 1389c35156a245f1 743596386c93bac1 7e0d121eb9dfd7a2
--> a452bad0: 1389c35156a245f1 743596386c93bac1 7e0d121eb9dfd7a2
CREATE TABLE changes (`copies of the row` INT, `kind of the change` INT, `time of the firing` INT, ts TIMESTAMP(3),
WATERMARK FOR ts AS ts) WITH ('connector' = 'values', 'changelog.column' = 'op', 'bounded' = 'false', 'stays-open-ms' = '100', 'rows' = '
{"op": "+I", "copies of the row": 1, "kind of the change": 2, "time of the firing": 3, "ts": "2024-01-01 00:00:01"}
{"op": "+I", "copies of the row": 4, "kind of the change": 5, "time of the firing": 6, "ts": "2024-01-01 00:00:02"}
{"op": "-D", "copies of the row": 4, "kind of the change": 5, "time of the firing": 6, "ts": "2024-01-01 00:00:02"}')
--> 6becdf2b:
--> a452bad0:
SELECT SUM(`copies of the row`), SUM(`kind of the change`), SUM(`time of the firing`)
FROM changes GROUP BY TUMBLE(ts, INTERVAL '5' SECOND)
--> 6becdf2b: 51be35b2e3d77674 b5607e6b37217c20 c986425ada7929ce e4c56a5ba3f9c820
--> a452bad0: 51be35b2e3d77674 b5607e6b37217c20 c986425ada7929ce e4c56a5ba3f9c820
SELECT SUM(`copies of the row`), SUM(`kind of the change`), SUM(`time of the firing`)
FROM changes GROUP BY SESSION(ts, INTERVAL '5' SECOND)
--> 6becdf2b: 16c2cd5e0b2c5fcf 51be35b2e3d77674 6452499fe5bc141e c632cf2ba24f98e4
--> a452bad0: 16c2cd5e0b2c5fcf 51be35b2e3d77674 6452499fe5bc141e c632cf2ba24f98e4
SELECT SUM(`column 0 of the line`) FROM (SELECT `time of the firing` AS `column 0 of the line`, ts FROM changes)
GROUP BY TUMBLE(ts, INTERVAL '5' SECOND)
--> 6becdf2b: 4466f408e13e66f9 51be35b2e3d77674 618e1eea92dc92f3 be0a7e07b50c778c
--> a452bad0: 4466f408e13e66f9 51be35b2e3d77674 618e1eea92dc92f3 be0a7e07b50c778c
CREATE TABLE t (k INT, v INT) WITH ('connector' = 'filesystem', 'path' = 'sdfs:///t', 'format' = 'csv')
--> 6becdf2b:
--> a452bad0:
INSERT INTO t VALUES (1, 10), (1, 10), (2, 20)
--> 6becdf2b: 43a0cb546a1a483f 5a597ad7a1fceb6c
--> a452bad0: 43a0cb546a1a483f 5a597ad7a1fceb6c
WITH u (k, `left copy`) AS (SELECT * FROM t)
SELECT * FROM u INTERSECT ALL SELECT * FROM u WHERE k = 1
--> 6becdf2b: 1ebfc947a60ec5fb 704b28cedfa10f45 705a465016c81f79 7e7d71f2cfc86808 e71f71d8f93b9870
--> a452bad0: 1ebfc947a60ec5fb 704b28cedfa10f45 705a465016c81f79 7e7d71f2cfc86808 e71f71d8f93b9870
WITH u (k, `subquery 2`) AS (SELECT * FROM t)
SELECT k, `subquery 2` FROM u WHERE `subquery 2` = (SELECT MAX(v) FROM t)
--> 6becdf2b: 3442c78d7cf60940 54f32b0b964dc7d9 704b28cedfa10f45 d1f1c6c962bf9ba4
--> a452bad0: 3442c78d7cf60940 54f32b0b964dc7d9 704b28cedfa10f45 d1f1c6c962bf9ba4
WITH u (k, `value 2`) AS (SELECT * FROM t)
SELECT `value 2`, RANK() OVER (ORDER BY k + (SELECT MAX(v) FROM t)) FROM u
--> 6becdf2b: 111db8a867703153 3442c78d7cf60940 704b28cedfa10f45 8b0838cd97cd2b70 f6a0ebce09a2cdff
--> a452bad0: 111db8a867703153 3442c78d7cf60940 704b28cedfa10f45 8b0838cd97cd2b70 f6a0ebce09a2cdff
WITH u (k, `value 0`) AS (SELECT * FROM t)
SELECT `value 0` FROM u WHERE (k, `value 0`) IN (SELECT k, v FROM t WHERE k = 2)
--> 6becdf2b: 45f88849618378d6 5ec680a3ea2a3b00 704b28cedfa10f45
--> a452bad0: 45f88849618378d6 5ec680a3ea2a3b00 704b28cedfa10f45
WITH u (k, `value`) AS (SELECT * FROM t)
SELECT k FROM t WHERE CAST(k AS BIGINT) IN (SELECT u.k FROM u WHERE u.`value` = t.v)
--> 6becdf2b: 0f851ff467f0a88f 2a204421696cca50 704b28cedfa10f45
--> a452bad0: 0f851ff467f0a88f 2a204421696cca50 704b28cedfa10f45
WITH u (k, `__element`) AS (SELECT * FROM t)
SELECT `__element`, e FROM u CROSS JOIN UNNEST(ARRAY[u.k]) AS x (e)
--> 6becdf2b: 704b28cedfa10f45 fc9af7da04299090
--> a452bad0: 704b28cedfa10f45 fc9af7da04299090
WITH u (k, `drawn value 2`) AS (SELECT * FROM t)
SELECT `drawn value 2` FROM u WHERE RANDOM() BETWEEN 0 AND k
--> 6becdf2b: 704b28cedfa10f45 fc9af7da04299090
--> a452bad0: 704b28cedfa10f45 fc9af7da04299090
WITH u (k, `grouping set`) AS (SELECT * FROM t)
SELECT `grouping set`, COUNT(*) FROM u GROUP BY ROLLUP (`grouping set`)
--> 6becdf2b: 3a0f669314178c30 704b28cedfa10f45 9d09e165700a4b71 d4d5430e08126ade
--> a452bad0: 3a0f669314178c30 704b28cedfa10f45 9d09e165700a4b71 d4d5430e08126ade
WITH u (k, `order_by_0`) AS (SELECT * FROM t)
SELECT `order_by_0` FROM u ORDER BY k + 1
--> 6becdf2b: 704b28cedfa10f45 fc9af7da04299090
--> a452bad0: 704b28cedfa10f45 fc9af7da04299090
WITH u (k, `key 0 of a window`) AS (SELECT * FROM t)
SELECT `key 0 of a window`, COUNT(*) OVER (PARTITION BY k + 1) FROM u
--> 6becdf2b: 704b28cedfa10f45 a88263ba898d43f9 fe89c6604e8b96da
--> a452bad0: 704b28cedfa10f45 a88263ba898d43f9 fe89c6604e8b96da
WITH u (k, `is paired`) AS (SELECT * FROM t)
SELECT `is paired`, t.v FROM u LEFT JOIN t ON t.k = 2 AND EXISTS (SELECT 1 FROM t AS x WHERE x.k = u.k AND x.v = t.v)
--> 6becdf2b: 05c3beb919d51364 38ee29a3a06c8902 41cf481180c4244a 5d4fc6435d24d234 704b28cedfa10f45 818943d88c2955fb 9c9f767150a32c2d b783821f007614be
--> a452bad0: 05c3beb919d51364 38ee29a3a06c8902 41cf481180c4244a 5d4fc6435d24d234 704b28cedfa10f45 818943d88c2955fb 9c9f767150a32c2d b783821f007614be
WITH u (k, `mark`) AS (SELECT * FROM t)
SELECT `mark`, k IN (SELECT k FROM t WHERE v = 20) FROM u
--> 6becdf2b: 6d15e6a6b9b5814a 704b28cedfa10f45 d85f7d2a7986688b e70fb70daebd5dae ea1522cf86f22c05
--> a452bad0: 6d15e6a6b9b5814a 704b28cedfa10f45 d85f7d2a7986688b e70fb70daebd5dae ea1522cf86f22c05
WITH u (k, `alias1`) AS (SELECT * FROM t)
SELECT `alias1`, COUNT(DISTINCT k) FROM u GROUP BY `alias1`
--> 6becdf2b: 62cac4554c43504c 704b28cedfa10f45 cd08d36edac76db2
--> a452bad0: 62cac4554c43504c 704b28cedfa10f45 cd08d36edac76db2
WITH u (k, `__common_expr_1`) AS (SELECT * FROM t)
SELECT `__common_expr_1`, ABS(k) + 1, ABS(k) + 2 FROM u
--> 6becdf2b: 704b28cedfa10f45 fc9af7da04299090
--> a452bad0: 704b28cedfa10f45 fc9af7da04299090
SELECT `kept value 1`, RANDOM() < 2 FROM (SELECT k, SUM(v) AS `kept value 1` FROM t GROUP BY k)
--> 6becdf2b: 2d5b4bbde0d1744a 704b28cedfa10f45 b848348fff2c5afb c736ce0040adf8a2
--> a452bad0: 2d5b4bbde0d1744a 704b28cedfa10f45 b848348fff2c5afb c736ce0040adf8a2
WITH u (k, `__grouping_id`) AS (SELECT * FROM t)
SELECT `__grouping_id`, COUNT(*) FROM u GROUP BY ROLLUP (`__grouping_id`)
--> 6becdf2b: 5cb47dd46f8d87c6 704b28cedfa10f45 9d09e165700a4b71 eff7b0fef039778b
--> a452bad0: 5cb47dd46f8d87c6 704b28cedfa10f45 9d09e165700a4b71 eff7b0fef039778b
--> script tests/sql/json.slt
CREATE TABLE events (id INT, doc STRING, path STRING, ts TIMESTAMP(3), WATERMARK FOR ts AS ts)
WITH ('connector' = 'values', 'rows' = '
{"id": 1, "doc": {"kind": "buy", "n": 3, "x": 1.5, "user": {"name": "Zo\u00eb"}, "items": [{"sku": "a"}, {"sku": "b"}]}, "path": "$.items[-1].sku", "ts": "2024-01-01 00:00:01"}
{"id": 2, "doc": {"n": 1, "kind": "view", "n": "7", "x": null, "items": []}, "path": "$.n", "ts": "2024-01-01 00:00:02"}
{"id": 3, "doc": "{\"kind\": \"buy\", \"n\": 1", "path": "lax $.kind", "ts": "2024-01-01 00:00:03"}
{"id": 4, "path": "$", "ts": "2024-01-01 00:00:11"}
{"id": 5, "doc": [1e2, "z"], "ts": "2024-01-01 00:00:12"}')
--> 6becdf2b:
--> a452bad0:
SELECT id, JSON_VALUE(doc, '$.kind'), JSON_VALUE(doc, '$.n' RETURNING INT), JSON_VALUE(doc, '$.x' RETURNING DECIMAL(4, 2)), JSON_VALUE(doc, '$.user.name'), JSON_VALUE(doc, '$[0]' RETURNING BIGINT), JSON_VALUE(doc, path) FROM events
--> 6becdf2b: 86ce89d163fea624 da228af5c1a96d84
--> a452bad0: 86ce89d163fea624 da228af5c1a96d84
SELECT id, JSON_VALUE(doc, '$.x' DEFAULT 'empty' ON EMPTY DEFAULT 'error' ON ERROR), JSON_VALUE(doc, 'lax $.x' DEFAULT 'empty' ON EMPTY DEFAULT 'error' ON ERROR), JSON_VALUE(doc, 'lax $.x' RETURNING INT DEFAULT id * 10 ON EMPTY DEFAULT -id ON ERROR) FROM events
--> 6becdf2b: 86ce89d163fea624 da228af5c1a96d84
--> a452bad0: 86ce89d163fea624 da228af5c1a96d84
SELECT id, doc IS JSON, doc IS NOT JSON OBJECT, JSON_EXISTS(doc, '$.x' UNKNOWN ON ERROR), JSON_QUERY(doc, '$.items[*].sku' EMPTY OBJECT ON ERROR), JSON_QUERY(doc, 'lax $.kind' WITH CONDITIONAL WRAPPER EMPTY ARRAY ON EMPTY) FROM events
--> 6becdf2b: 86ce89d163fea624 da228af5c1a96d84
--> a452bad0: 86ce89d163fea624 da228af5c1a96d84
SELECT id, doc -> 'kind', doc -> 'x', doc ->> 'x', doc -> 'items' -> -1 ->> 'sku', doc ->> '$.user.name', doc ->> (id - 4) FROM events
--> 6becdf2b: 86ce89d163fea624 da228af5c1a96d84
--> a452bad0: 86ce89d163fea624 da228af5c1a96d84
SELECT doc ->> 'kind' || '/' || doc ->> 'n', doc -> 'user', '{"$ref": 1}' ->> '$ref' FROM events WHERE doc ->> 'kind' = 'buy' AND doc -> 'n' IS NOT NULL
--> 6becdf2b: 86ce89d163fea624 da228af5c1a96d84
--> a452bad0: 86ce89d163fea624 da228af5c1a96d84
SELECT id, place, item ->> 'sku' FROM events CROSS JOIN UNNEST(JSON_QUERY(doc, '$.items' RETURNING ARRAY<STRING>)) WITH ORDINALITY AS t (item, place)
--> 6becdf2b: 86ce89d163fea624 da228af5c1a96d84
--> a452bad0: 86ce89d163fea624 da228af5c1a96d84
SELECT JSON_OBJECT(KEY 'p' VALUE path, 'id': id, 'u' VALUE doc -> 'user' ABSENT ON NULL), JSON_ARRAY(id, NULL, JSON_ARRAY(doc ->> 'x' NULL ON NULL), JSON(JSON_QUERY(doc, '$.items[0]'))), JSON_STRING(MAP['t', ARRAY[ts]]) FROM events WHERE id IN (2, 5)
--> 6becdf2b: 86ce89d163fea624 da228af5c1a96d84
--> a452bad0: 86ce89d163fea624 da228af5c1a96d84
SELECT JSON_OBJECT(key VALUE value), JSON_OBJECT(KEY value VALUE key), JSON_OBJECT(key, value = 'v') FROM (VALUES ('k', 'v')) AS t (key, value)
--> 6becdf2b: 43a0cb546a1a483f 985294cb8cd683ba
--> a452bad0: 43a0cb546a1a483f 985294cb8cd683ba
SELECT id FROM events WHERE JSON_EXISTS(doc, '$.n') AND JSON_VALUE(doc, '$.n' RETURNING INT ERROR ON ERROR) > 5
--> 6becdf2b: 86ce89d163fea624 da228af5c1a96d84
--> a452bad0: 86ce89d163fea624 da228af5c1a96d84
SELECT JSON_VALUE(doc, 'lax $.kind' DEFAULT '?' ON EMPTY), SUM(JSON_VALUE(doc, '$.x' RETURNING INT)), SUM(JSON_VALUE(doc, '$.x' RETURNING DOUBLE)) FROM events GROUP BY JSON_VALUE(doc, 'lax $.kind' DEFAULT '?' ON EMPTY)
--> 6becdf2b: 7b347f1b76466668 ba59ded3bb01c8f5 da228af5c1a96d84
--> a452bad0: 7b347f1b76466668 ba59ded3bb01c8f5 da228af5c1a96d84
SELECT window_start, JSON_ARRAYAGG(doc ->> 'kind' ORDER BY id DESC NULL ON NULL), JSON_OBJECTAGG(KEY 'k' || CAST(id AS STRING) VALUE doc -> 'n' ABSENT ON NULL), JSON_ARRAYAGG(JSON_OBJECT('id' VALUE id) ORDER BY id) FILTER (WHERE id < 3)
FROM TABLE(TUMBLE(TABLE events, DESCRIPTOR(ts), INTERVAL '10' SECOND)) GROUP BY window_start, window_end
--> 6becdf2b: 42fb1c54fe38934b 52a42013bf1d69a9 da228af5c1a96d84
--> a452bad0: 42fb1c54fe38934b 52a42013bf1d69a9 da228af5c1a96d84
SET 'execution.runtime-mode' = 'streaming';
SELECT JSON_OBJECTAGG(parity VALUE total), JSON_ARRAYAGG(total ORDER BY parity) FROM (SELECT CAST(id % 2 AS STRING) AS parity, SUM(id) AS total FROM events GROUP BY CAST(id % 2 AS STRING))
--> 6becdf2b: 136e965b41d6655a 4cedff9dc9827038 5d1ee9bfe0894ddf da228af5c1a96d84
--> a452bad0: 136e965b41d6655a 4cedff9dc9827038 5d1ee9bfe0894ddf da228af5c1a96d84
SET 'execution.runtime-mode' = 'batch';
SELECT JSON_ARRAYAGG(DISTINCT odd ORDER BY odd), JSON_OBJECTAGG(path VALUE id) FILTER (WHERE path IS NOT NULL AND id > 1), JSON_OBJECTAGG(path VALUE id) FILTER (WHERE id > 9) FROM (SELECT *, id % 2 AS odd FROM events)
--> 6becdf2b:
--> a452bad0:
CREATE FUNCTION amount(s STRING, otherwise INT) RETURNS INT RETURN JSON_VALUE(s, 'lax $.n' RETURNING INT DEFAULT otherwise + 1 ON EMPTY ERROR ON ERROR);
CREATE TABLE stored (doc STRING, kind AS doc -> 'a' ->> -1, n AS amount(doc, 0), valid AS doc IS NOT JSON ARRAY, tags AS JSON_QUERY(doc, '$.a' RETURNING ARRAY<STRING> WITH CONDITIONAL WRAPPER EMPTY ARRAY ON ERROR), summary AS JSON_OBJECT(KEY 'has' VALUE JSON_EXISTS(doc, '$.n' UNKNOWN ON ERROR) ABSENT ON NULL)) WITH ('connector' = 'filesystem', 'path' = 'sdfs:///stored', 'format' = 'csv');
INSERT INTO stored VALUES ('{"a": [1, "x"], "n": 5}'), ('[]');
CREATE VIEW stored_view AS SELECT kind, n, amount(doc, 41) AS m, valid, CARDINALITY(tags) AS tags, summary, JSON_ARRAY(kind NULL ON NULL) AS kinds FROM stored
--> 6becdf2b: 43a0cb546a1a483f 45d03d4e72f591fa
--> a452bad0: 43a0cb546a1a483f 45d03d4e72f591fa
SELECT * FROM stored_view
--> 6becdf2b: 71c288cb37c88153 e60557807ee99fbf
--> a452bad0: 71c288cb37c88153 e60557807ee99fbf
CREATE TABLE nested (r ROW<s STRING, n INT>, a ARRAY<STRING>, m MAP<STRING, STRING>) WITH ('connector' = 'values', 'rows' = '
{"r": {"s": {"z": "\"", "a": 1.0}, "n": 1}, "a": [[1,2], "x", {}], "m": {"k": [true]}}')
--> 6becdf2b:
--> a452bad0:
SELECT r.s, r.n, a[1], a[3], m['k'] FROM nested
--> 6becdf2b: 30b1b1bfb0e8cd31 884ede2b49116abd
--> a452bad0: 30b1b1bfb0e8cd31 884ede2b49116abd
--> script tests/sql/metadata.slt
CREATE TABLE plain (id INT, v STRING) WITH ('connector' = 'filesystem', 'path' = 'sdfs:///metadata/rows', 'format' = 'json', 'sink.parallelism' = '1')
--> 6becdf2b:
--> a452bad0:
INSERT INTO plain VALUES (1, 'a'), (2, 'b')
--> 6becdf2b: 43a0cb546a1a483f 51d5f7fc8fa56228
--> a452bad0: 43a0cb546a1a483f 51d5f7fc8fa56228
CREATE TABLE files (
  bytes INT METADATA FROM 'file.size' VIRTUAL,
  id INT,
  `file.name` STRING NOT NULL METADATA VIRTUAL,
  v STRING,
  changed TIMESTAMP(3) METADATA FROM 'file.modification-time' VIRTUAL,
  is_part AS `file.name` LIKE 'part-%',
  WATERMARK FOR changed AS changed
) WITH ('connector' = 'filesystem', 'path' = 'sdfs:///metadata/rows', 'format' = 'json', 'scan.parallelism' = '3')
--> 6becdf2b:
--> a452bad0:
SELECT id, v, bytes, is_part FROM files WHERE changed > TIMESTAMP '2020-01-01 00:00:00'
--> 6becdf2b: 08689230f5d961e3 f0a434ece301ffaf
--> a452bad0: 08689230f5d961e3 f0a434ece301ffaf
SELECT COUNT(*), COUNT(DISTINCT `file.name`) FROM files
--> 6becdf2b: 67d324ad4de3cfd2 b971067cbc7adc1c f0a434ece301ffaf
--> a452bad0: 67d324ad4de3cfd2 b971067cbc7adc1c f0a434ece301ffaf
INSERT INTO files VALUES (3, 'c')
--> 6becdf2b: 43a0cb546a1a483f cfeca40dc3769ac2
--> a452bad0: 43a0cb546a1a483f cfeca40dc3769ac2
SELECT id, bytes FROM files WHERE bytes < 34
--> 6becdf2b: 08689230f5d961e3 f0a434ece301ffaf
--> a452bad0: 08689230f5d961e3 f0a434ece301ffaf
CREATE TABLE sized (bytes BIGINT METADATA FROM 'file.size') LIKE plain
--> 6becdf2b:
--> a452bad0:
SELECT SUM(bytes) FROM sized
--> 6becdf2b: 45de7a20b80a5083 53728a49b84710c5 e379df47bdd9feb0
--> a452bad0: 45de7a20b80a5083 53728a49b84710c5 e379df47bdd9feb0
CREATE TABLE bare WITH ('connector' = 'values', 'rows' = '{"id": 7, "v": "x"}') LIKE files (EXCLUDING ALL)
--> 6becdf2b:
--> a452bad0:
SELECT * FROM bare
--> 6becdf2b: 3e3f3a7d7605136c 62a13ad69f772fb2
--> a452bad0: 3e3f3a7d7605136c 62a13ad69f772fb2
CREATE TABLE replaced (bytes STRING METADATA FROM 'file.size', is_part AS id > 2) LIKE files (OVERWRITING METADATA OVERWRITING GENERATED)
--> 6becdf2b:
--> a452bad0:
SELECT bytes || '!' FROM replaced WHERE is_part
--> 6becdf2b: 856fd444a9a7f28a a26fb6c8c8854e77
--> a452bad0: 856fd444a9a7f28a a26fb6c8c8854e77
CREATE TABLE counts (odd INT, n BIGINT) WITH ('connector' = 'filesystem', 'path' = 'sdfs:///metadata/counts', 'format' = 'json', 'changelog.column' = 'op', 'sink.parallelism' = '3')
--> 6becdf2b:
--> a452bad0:
INSERT INTO counts SELECT id % 2, COUNT(*) FROM files GROUP BY id % 2
--> 6becdf2b: 2dc8fbe17c8ec177 e57169f1259aaef5 f0a434ece301ffaf
--> a452bad0: 2dc8fbe17c8ec177 e57169f1259aaef5 f0a434ece301ffaf
SELECT * FROM counts
--> 6becdf2b: 5d48815611802f1e 6ad11a7d93be4da8 c5847e31286eed0f
--> a452bad0: 5d48815611802f1e 6ad11a7d93be4da8 c5847e31286eed0f
--> script tests/sql/rejected_changes.slt
CREATE TABLE lines (line STRING) WITH ('connector' = 'filesystem', 'path' = 'sdfs:///stale', 'format' = 'csv', 'csv.header' = 'false', 'csv.field-delimiter' = '|', 'csv.quote-character' = '~');
CREATE TABLE letters (source STRING, position STRING) WITH ('connector' = 'filesystem', 'path' = 'sdfs:///letters', 'format' = 'json');
INSERT INTO lines VALUES
  ('{"op":"c","after":{"id":1,"n":1,"text":"2024-01-01 00:00:01"}}'),
  ('{"op":"c","after":{"id":2,"n":2,"text":"2024-01-01 00:00:02"}}'),
  ('{"op":"c","after":{"id":3,"n":4,"text":"2024-01-01 00:00:03"}}'),
  ('{"op":"d","before":{"id":1}}'),
  ('{"op":"d","before":{"id":2,"n":0,"text":""}}'),
  ('{"op":"u","before":{"id":3,"n":0,"text":""},"after":{"id":3,"n":8,"text":"2024-01-01 00:00:04"}}');
CREATE TABLE stale (
  id INT, n INT, text STRING, share AS 8 / COALESCE(n, 0), ts AS CAST(COALESCE(text, '') AS TIMESTAMP(3)),
  WATERMARK FOR ts AS ts - INTERVAL '1' SECOND, PRIMARY KEY (id) NOT ENFORCED
) WITH ('connector' = 'filesystem', 'path' = 'sdfs:///stale', 'format' = 'debezium-json')
--> 6becdf2b: 07c7164735841f28 43a0cb546a1a483f
--> a452bad0: 07c7164735841f28 43a0cb546a1a483f
SET 'table.exec.source.cdc-events-duplicate' = 'true';
SELECT id, share, EXTRACT(SECOND FROM ts) FROM stale WHERE id > 0
--> 6becdf2b: 160843fb89b78e0e 18463d4937a2454f 55b41c4dffd509cb
--> a452bad0: 160843fb89b78e0e 18463d4937a2454f 55b41c4dffd509cb
SET 'table.exec.source.cdc-events-duplicate' = 'true';
SELECT id, share FROM stale /*+ OPTIONS('dead-letter.table' = 'letters') */
--> 6becdf2b: 160843fb89b78e0e 18463d4937a2454f 55b41c4dffd509cb f54ee76f4f39103b
--> a452bad0: 160843fb89b78e0e 18463d4937a2454f 55b41c4dffd509cb f54ee76f4f39103b
SET 'table.exec.source.cdc-events-duplicate' = 'true';
SET 'execution.runtime-mode' = 'streaming';
SELECT COUNT(*), SUM(share) FROM TABLE(TUMBLE(TABLE stale, DESCRIPTOR(ts), INTERVAL '1' MINUTE)) GROUP BY window_start, window_end
--> 6becdf2b: 160843fb89b78e0e 18463d4937a2454f 3354a3726a572efd 54e2b5865e64e212 c14aa7fdd3b1fda7
--> a452bad0: 160843fb89b78e0e 18463d4937a2454f 3354a3726a572efd 54e2b5865e64e212 c14aa7fdd3b1fda7
INSERT INTO lines /*+ OPTIONS('path' = 'sdfs:///updates') */ VALUES
  ('{"op":"c","after":{"id":1,"n":1}}'),
  ('{"op":"u","before":{"id":1,"n":1},"after":{"id":1,"n":0}}'),
  ('{"op":"u","before":{"id":2,"n":0},"after":{"id":2,"n":0}}'),
  ('{"op":"u","before":{"id":3,"n":0},"after":{"id":3,"n":2}}'),
  ('{"op":"c","after":{"id":4,"n":4}}');
CREATE TABLE updates (id INT, n INT, share AS 8 / n, PRIMARY KEY (id) NOT ENFORCED) WITH ('connector' = 'filesystem', 'path' = 'sdfs:///updates', 'format' = 'debezium-json');
CREATE TABLE nowhere (id INT) WITH ('connector' = 'blackhole');
INSERT INTO nowhere SELECT id FROM updates /*+ OPTIONS('dead-letter.table' = 'letters') */
--> 6becdf2b: 07c7164735841f28 195f655b2630a66e 43a0cb546a1a483f c4b9fe7ccfc16058 cf65d1b895b2dd3a f54ee76f4f39103b
--> a452bad0: 07c7164735841f28 195f655b2630a66e 43a0cb546a1a483f c4b9fe7ccfc16058 cf65d1b895b2dd3a f54ee76f4f39103b
SELECT source, REGEXP_EXTRACT(position, ':(\d+)$', 1) FROM letters
--> 6becdf2b: 5832a15e54707687 dc5bcfc5af05bd1e
--> a452bad0: 5832a15e54707687 dc5bcfc5af05bd1e
SELECT id, share FROM updates /*+ OPTIONS('on-error' = 'skip') */
--> 6becdf2b: 195f655b2630a66e 4355139cdfb4fc04 c4b9fe7ccfc16058
--> a452bad0: 195f655b2630a66e 4355139cdfb4fc04 c4b9fe7ccfc16058
INSERT INTO lines /*+ OPTIONS('path' = 'sdfs:///numbers') */ VALUES ('1'), ('x');
INSERT INTO lines /*+ OPTIONS('path' = 'sdfs:///others') */ VALUES ('y');
CREATE TABLE texts (payload STRING) WITH ('connector' = 'filesystem', 'path' = 'sdfs:///texts', 'format' = 'json');
CREATE TABLE numbers (id INT) WITH ('connector' = 'filesystem', 'path' = 'sdfs:///numbers', 'format' = 'csv', 'csv.header' = 'false', 'dead-letter.table' = 'texts');
INSERT INTO nowhere SELECT id FROM numbers
UNION ALL SELECT id FROM numbers /*+ OPTIONS('scan.parallelism' = '1', 'on-error' = 'skip') */
UNION ALL SELECT id FROM numbers /*+ OPTIONS('csv.field-delimiter' = ',') */
UNION ALL SELECT id FROM numbers /*+ OPTIONS('path' = 'sdfs:///others') */
--> 6becdf2b: 2b18cd6a52ac2b8e 54b08f1130a44ee6 7126f491b2762592 72802a385878747e 76b8f50d8d6b7d26 a74b07125090eecb a86c08da11cc5649 ec555d37241957d0 f0fb14a0b5393a6a ff914168fbb986e3
--> a452bad0: 2b18cd6a52ac2b8e 54b08f1130a44ee6 7126f491b2762592 72802a385878747e 76b8f50d8d6b7d26 a74b07125090eecb a86c08da11cc5649 ec555d37241957d0 f0fb14a0b5393a6a ff914168fbb986e3
SELECT payload FROM texts
--> 6becdf2b: 9d826a66e64f0cbf a20edca69311bfdf
--> a452bad0: 9d826a66e64f0cbf a20edca69311bfdf
INSERT INTO lines /*+ OPTIONS('path' = 'sdfs:///renamed') */ VALUES
  ('{"op":"c","after":{"id":1,"n":1},"source":{"table":"a"},"ts_ms":1000}'),
  ('{"op":"u","before":{"id":1,"n":1},"after":{"id":1,"n":2},"source":{"table":"b"},"ts_ms":2000}'),
  ('{"op":"c","after":{"id":2,"n":1},"source":{"table":"s1"},"ts_ms":3000}'),
  ('{"op":"c","after":{"id":2,"n":1},"source":{"table":"s2"},"ts_ms":4000}'),
  ('{"op":"d","before":{"id":2,"n":1},"source":{"table":"s1"},"ts_ms":5000}');
CREATE TABLE renamed (id INT, n INT, origin STRING METADATA FROM 'source.table' VIRTUAL, seen TIMESTAMP_LTZ(3) METADATA FROM 'ingestion-timestamp' VIRTUAL, shard AS UPPER(origin))
WITH ('connector' = 'filesystem', 'path' = 'sdfs:///renamed', 'format' = 'debezium-json')
--> 6becdf2b: 07c7164735841f28 43a0cb546a1a483f
--> a452bad0: 07c7164735841f28 43a0cb546a1a483f
RESET 'table.exec.source.cdc-events-duplicate';
SELECT id, n, origin FROM renamed
--> 6becdf2b: 10d860509f215e7c 54f14fd2775d6f08 b8f668cf6d65ae32
--> a452bad0: 10d860509f215e7c 54f14fd2775d6f08 b8f668cf6d65ae32
SELECT shard, COUNT(*) FROM renamed GROUP BY shard
--> 6becdf2b: 10d860509f215e7c 54f14fd2775d6f08 993c597c3db70dfa f5637362e4394e48
--> a452bad0: 10d860509f215e7c 54f14fd2775d6f08 993c597c3db70dfa f5637362e4394e48
SELECT id, EXTRACT(SECOND FROM seen) FROM renamed
--> 6becdf2b: 10d860509f215e7c 54f14fd2775d6f08 b8f668cf6d65ae32
--> a452bad0: 10d860509f215e7c 54f14fd2775d6f08 b8f668cf6d65ae32
--> script tests/sql/rejected_rows.slt
CREATE TABLE lines (line STRING) WITH ('connector' = 'filesystem', 'path' = 'sdfs:///orders', 'format' = 'csv', 'csv.header' = 'false', 'csv.field-delimiter' = '|');
INSERT INTO lines VALUES ('1,4,2024-01-01T00:00:01'), ('2,0,2024-01-01T00:00:02'), ('3,x,2024-01-01T00:00:03'), ('4,2,never'), ('5,1,2024-01-01T00:00:05');
CREATE TABLE strict (id INT, n INT, text STRING, share AS 8 / n, ts AS CAST(text AS TIMESTAMP(3)), WATERMARK FOR ts AS ts - INTERVAL '1' SECOND) WITH ('connector' = 'filesystem', 'path' = 'sdfs:///orders', 'format' = 'csv', 'csv.header' = 'false');
CREATE TABLE skipping WITH ('on-error' = 'skip') LIKE strict;
CREATE TABLE orders WITH ('dead-letter.table' = 'letters') LIKE strict;
CREATE TABLE letters (reason STRING, source STRING, position STRING, payload BYTES, kind STRING, operator STRING, rejected_at TIMESTAMP_LTZ(3)) WITH ('connector' = 'filesystem', 'path' = 'sdfs:///letters', 'format' = 'parquet');
CREATE TABLE texts (source STRING, payload STRING) WITH ('connector' = 'filesystem', 'path' = 'sdfs:///texts', 'format' = 'json');
CREATE TABLE nowhere (id INT) WITH ('connector' = 'blackhole')
--> 6becdf2b: 07c7164735841f28 43a0cb546a1a483f
--> a452bad0: 07c7164735841f28 43a0cb546a1a483f
SELECT id, share FROM skipping
--> 6becdf2b: 589f743c4a0190b3 b873e3a1d6436488
--> a452bad0: 589f743c4a0190b3 b873e3a1d6436488
SELECT COUNT(*) FROM skipping
--> 6becdf2b: 589f743c4a0190b3 5c2a7ecc8c436bda ef9ed8e590a3310d
--> a452bad0: 589f743c4a0190b3 5c2a7ecc8c436bda ef9ed8e590a3310d
INSERT INTO nowhere SELECT id FROM orders WHERE id < 3 UNION ALL SELECT o.id FROM (SELECT id, PROCTIME() AS now FROM orders) o JOIN orders FOR SYSTEM_TIME AS OF o.now AS l ON o.id = l.id
--> 6becdf2b: 36257115d5dbb767 67c7832accd4010a 6a0757b5ab4829d2 9486d01ed5a02b16 f54ee76f4f39103b
--> a452bad0: 36257115d5dbb767 67c7832accd4010a 6a0757b5ab4829d2 9486d01ed5a02b16 f54ee76f4f39103b
SELECT source, REGEXP_EXTRACT(position, ':(\d+)$', 1), REPLACE(CAST(payload AS STRING), ',', ';'), kind, operator, rejected_at <= NOW() FROM letters
--> 6becdf2b: 5832a15e54707687 dc5bcfc5af05bd1e
--> a452bad0: 5832a15e54707687 dc5bcfc5af05bd1e
SELECT reason FROM letters WHERE position LIKE '%:2'
--> 6becdf2b: 5832a15e54707687 dc5bcfc5af05bd1e
--> a452bad0: 5832a15e54707687 dc5bcfc5af05bd1e
SELECT id FROM strict /*+ OPTIONS('dead-letter.table' = 'texts') */ UNION ALL SELECT id FROM skipping /*+ OPTIONS('dead-letter.table' = 'texts') */
--> 6becdf2b: 589f743c4a0190b3 a74b07125090eecb b5aeedfb0f2f3ab7 e48b7f41fd585d39
--> a452bad0: 589f743c4a0190b3 a74b07125090eecb b5aeedfb0f2f3ab7 e48b7f41fd585d39
SELECT source, COUNT(DISTINCT payload) + COUNT(*) FROM texts GROUP BY source
--> 6becdf2b: 3dbcac806bab4521 a20edca69311bfdf eebd660cff82fccf
--> a452bad0: 3dbcac806bab4521 a20edca69311bfdf eebd660cff82fccf
INSERT INTO lines /*+ OPTIONS('path' = 'sdfs:///changes') */ VALUES ('+I,1'), ('u,2'), ('+I,3'), ('-D,3');
CREATE TABLE changes (id INT) WITH ('connector' = 'filesystem', 'path' = 'sdfs:///changes', 'format' = 'csv', 'csv.header' = 'false', 'changelog.column' = 'op')
--> 6becdf2b: 07c7164735841f28 43a0cb546a1a483f
--> a452bad0: 07c7164735841f28 43a0cb546a1a483f
SELECT id FROM changes /*+ OPTIONS('on-error' = 'skip') */
--> 6becdf2b: 51be35b2e3d77674 8dace8f3f203cfd1 b347a84392dda7cc
--> a452bad0: 51be35b2e3d77674 8dace8f3f203cfd1 b347a84392dda7cc
INSERT INTO lines /*+ OPTIONS('path' = 'sdfs:///upserts') */ VALUES ('+I,1,4'), ('+I,2,2'), ('+I,3,0')
--> 6becdf2b: 07c7164735841f28 43a0cb546a1a483f
--> a452bad0: 07c7164735841f28 43a0cb546a1a483f
INSERT INTO lines /*+ OPTIONS('path' = 'sdfs:///upserts') */ VALUES ('-D,1,0');
CREATE TABLE upserts (id INT, n INT, share AS 8 / n, PRIMARY KEY (id) NOT ENFORCED) WITH ('connector' = 'filesystem', 'path' = 'sdfs:///upserts', 'format' = 'csv', 'csv.header' = 'false', 'changelog.column' = 'op', 'changelog.mode' = 'upsert', 'on-error' = 'skip')
--> 6becdf2b: 07c7164735841f28 43a0cb546a1a483f
--> a452bad0: 07c7164735841f28 43a0cb546a1a483f
SELECT id, share FROM upserts
--> 6becdf2b: 7e0d121eb9dfd7a2 90a36886d00fe630 93a2bed69cfffef5
--> a452bad0: 7e0d121eb9dfd7a2 90a36886d00fe630 93a2bed69cfffef5
--> script tests/sql/statistics.slt
CREATE TABLE numbers (n BIGINT, t AS TO_TIMESTAMP(n), WATERMARK FOR t AS t - INTERVAL '1' HOUR) WITH ('connector' = 'datagen', 'number-of-rows' = '100', 'fields.n.kind' = 'sequence', 'fields.n.start' = '1', 'fields.n.end' = '100')
--> 6becdf2b:
--> a452bad0:
CREATE VIEW small AS SELECT * FROM (VALUES (1, 'b', NULL), (2, 'a', 10), (3, 'b', 10), (4, 'a', 25), (5, NULL, 30), (6, 'c', NULL)) AS t (k, s, x)
--> 6becdf2b:
--> a452bad0:
SELECT ARG_MAX(s, x), ARG_MIN(s, x), MODE(s), MODE() WITHIN GROUP (ORDER BY s DESC), PERCENTILE_DISC(0.5) WITHIN GROUP (ORDER BY x), PERCENTILE_DISC(s, 1), PERCENTILE_DISC(0.5) WITHIN GROUP (ORDER BY x DESC), CAST(COLLECT(s) AS STRING) FROM small
--> 6becdf2b: 0fbeab35535840e3 43a0cb546a1a483f ea2695a4f791e39e
--> a452bad0: 0fbeab35535840e3 43a0cb546a1a483f ea2695a4f791e39e
SELECT CAST(PERCENTILE(x, ARRAY[0.5, 1]) AS STRING), CAST(PERCENTILE(x, 0.5, k - 2) AS STRING), CAST(PERCENTILE_DISC(x, ARRAY[0, 0.75]) AS STRING), CAST(COLLECT(DISTINCT x) FILTER (WHERE k < 5) AS STRING) FROM small
--> 6becdf2b: 2c2274fc1ed7fe96 43a0cb546a1a483f 872f5d9a2be4efbe
--> a452bad0: 2c2274fc1ed7fe96 43a0cb546a1a483f 872f5d9a2be4efbe
SELECT ARG_MAX(s, x), MODE(s), PERCENTILE_DISC(s, 0.5), CARDINALITY(COLLECT(s)) FROM small WHERE k > 9
--> 6becdf2b: 1b5a79ae8e7808aa 43a0cb546a1a483f e644c91779276ca5
--> a452bad0: 1b5a79ae8e7808aa 43a0cb546a1a483f e644c91779276ca5
SELECT ARG_MAX(k, c), ARG_MIN(k, c), MODE(c), PERCENTILE_DISC(c, 0.5), CAST(COLLECT(c) AS STRING) FROM (SELECT n % 6 AS k, COUNT(*) AS c FROM numbers GROUP BY n % 6)
--> 6becdf2b: 2299f99a4ca57beb 2cbc14203303b05f 558552fb43ecf71e c8869d09fac32c4a
--> a452bad0: 2299f99a4ca57beb 2cbc14203303b05f 558552fb43ecf71e c8869d09fac32c4a
SELECT ARG_MIN(n, -n), MODE(n / 30), PERCENTILE_DISC(n, 0.1), CAST(COLLECT(n % 2) AS STRING) FROM TABLE(HOP(TABLE numbers, DESCRIPTOR(t), INTERVAL '1' MINUTE, INTERVAL '2' MINUTE)) GROUP BY window_start, window_end
--> 6becdf2b: 2cbc14203303b05f 7b46b89b6f8f1730 f2833b533ce27230
--> a452bad0: 2cbc14203303b05f 7b46b89b6f8f1730 f2833b533ce27230
SELECT n, ARG_MIN(n, n % 3) OVER w, MODE(n / 2) OVER w, PERCENTILE_DISC(n, 0.5) OVER w FROM numbers WHERE n <= 5 WINDOW w AS (ORDER BY t ROWS BETWEEN 2 PRECEDING AND CURRENT ROW)
--> 6becdf2b: 2cbc14203303b05f 70700766026adaa8 e8abe4c33c93f49d
--> a452bad0: 2cbc14203303b05f 70700766026adaa8 e8abe4c33c93f49d
SELECT k, LAG(x, 1, -k) OVER (ORDER BY k), LEAD(x, 4, k) OVER (ORDER BY k) FROM small WHERE k <> 4
--> 6becdf2b: 15c7c7df50566e13 3f4f7d00318daf29 43a0cb546a1a483f
--> a452bad0: 15c7c7df50566e13 3f4f7d00318daf29 43a0cb546a1a483f
SELECT x, GROUPING_ID(x, s), GROUP_ID(), COUNT(*) FROM small WHERE x = 10 GROUP BY GROUPING SETS ((x), (x), (s))
--> 6becdf2b: 26daf105ef5226b1 43a0cb546a1a483f cc809db503d2ddf7
--> a452bad0: 26daf105ef5226b1 43a0cb546a1a483f cc809db503d2ddf7
SET 'table.sql-dialect' = 'flink';
SELECT AVG(c), AVG(-c), AVG(CAST(c AS INT)), AVG(DISTINCT c * 3), VARIANCE(k), STDDEV_POP(k) FROM (SELECT n % 6 AS k, COUNT(*) AS c FROM numbers GROUP BY n % 6)
--> 6becdf2b: 2299f99a4ca57beb 2cbc14203303b05f 9d53459a68f3d2f8 ab8b5696f8a0e0bb
--> a452bad0: 2299f99a4ca57beb 2cbc14203303b05f 9d53459a68f3d2f8 ab8b5696f8a0e0bb
SET 'table.sql-dialect' = 'flink';
SELECT AVG(n), AVG(n + 9223372036854775000) FROM TABLE(TUMBLE(TABLE numbers, DESCRIPTOR(t), INTERVAL '1' MINUTE)) GROUP BY window_start, window_end HAVING AVG(n) > 30
--> 6becdf2b: 2cbc14203303b05f 42164a2e5f5bf61c 6402f007bfce4d3e
--> a452bad0: 2cbc14203303b05f 42164a2e5f5bf61c 6402f007bfce4d3e
SET 'table.sql-dialect' = 'flink';
SELECT k, FIRST_VALUE(x) OVER w, LAST_VALUE(x) OVER w, LAST_VALUE(x) RESPECT NULLS OVER w, AVG(k) OVER w FROM small WHERE k IN (1, 2, 6) WINDOW w AS (ORDER BY k)
--> 6becdf2b: 15c7c7df50566e13 3f4f7d00318daf29 43a0cb546a1a483f
--> a452bad0: 15c7c7df50566e13 3f4f7d00318daf29 43a0cb546a1a483f
SET 'table.sql-dialect' = 'flink';
SELECT x, GROUPING(x), AVG(k) FROM small WHERE x < 30 GROUP BY ROLLUP (x)
--> 6becdf2b: 2a22705e7f545612 478bf8a36886ed84 a217e73ad632a380 b42f8ad87c96f32c e6571d386949ff0c
--> a452bad0: 2a22705e7f545612 478bf8a36886ed84 a217e73ad632a380 b42f8ad87c96f32c e6571d386949ff0c
SET 'table.sql-dialect' = 'flink';
SELECT RAND_INTEGER(1, 10), RAND_INTEGER(1, 10), RAND_INTEGER(k - k + 1, 10) FROM small WHERE k < 4
--> 6becdf2b: 43a0cb546a1a483f 985294cb8cd683ba
--> a452bad0: 43a0cb546a1a483f 985294cb8cd683ba
SET 'table.sql-dialect' = 'flink';
SELECT FIRST_VALUE(x ORDER BY k), LAST_VALUE(x ORDER BY k), (SELECT AVG(x) FROM small) FROM small
--> 6becdf2b: 1d1349bb4373aa0b 2a22705e7f545612 478bf8a36886ed84 a33b9b3159aae059 bb9a6df6e1afc7e6 efb548e04ed121f1
--> a452bad0: 1d1349bb4373aa0b 2a22705e7f545612 478bf8a36886ed84 a33b9b3159aae059 bb9a6df6e1afc7e6 efb548e04ed121f1
--> script tests/sql/stored_semantics.slt
CREATE TABLE lenient (id INT, s STRING, ts TIMESTAMP(3), tagged AS CONCAT('<', s), WATERMARK FOR ts AS ts) WITH ('connector' = 'filesystem', 'path' = 'sdfs:///rows', 'format' = 'json');
INSERT INTO lenient VALUES (1, 'a', TIMESTAMP '2024-01-01 00:00:01'), (2, NULL, TIMESTAMP '2024-01-01 00:00:02'), (4, NULL, TIMESTAMP '2024-01-01 00:01:00');
CREATE VIEW lenient_view AS SELECT id, ts, CONCAT('<', s) AS tagged FROM lenient;
CREATE FUNCTION lenient_tag(s STRING) RETURNS STRING RETURN CONCAT('<', s);
CREATE FUNCTION utc_hour(n BIGINT) RETURNS INT RETURN HOUR(TO_TIMESTAMP_LTZ(n, 0))
--> 6becdf2b: 1a85b7de8bd0f79e 43a0cb546a1a483f
--> a452bad0: 1a85b7de8bd0f79e 43a0cb546a1a483f
SET 'table.sql-dialect' = 'flink';
CREATE TABLE strict (id INT, s STRING, ts TIMESTAMP(3), tagged AS CONCAT('<', s), called AS lenient_tag(s), WATERMARK FOR ts AS ts) WITH ('connector' = 'filesystem', 'path' = 'sdfs:///rows', 'format' = 'json');
CREATE TABLE copied (own AS CONCAT('<', s)) LIKE lenient;
CREATE VIEW strict_view AS SELECT id, ts, CONCAT('<', s) AS own, tagged FROM lenient;
CREATE VIEW strict_mean AS SELECT AVG(id) AS mean FROM lenient;
CREATE FUNCTION strict_tag(s STRING) RETURNS STRING RETURN CONCAT('<', s);
CREATE FUNCTION mixed(s STRING, t STRING) RETURNS STRING RETURN CONCAT(lenient_tag(CONCAT('[', s)), t);
CREATE FUNCTION dice() RETURNS DOUBLE RETURN RAND()
--> 6becdf2b:
--> a452bad0:
SELECT id, strict.tagged, called, copied.tagged, own FROM strict JOIN copied USING (id) WHERE id < 4
--> 6becdf2b: 019d6d06a7849e43 255c20bd44e07202 81607683fe297fd3 b5aeedfb0f2f3ab7
--> a452bad0: 019d6d06a7849e43 255c20bd44e07202 81607683fe297fd3 b5aeedfb0f2f3ab7
SELECT id, own, tagged, CONCAT('>', own) FROM strict_view WHERE id < 4
--> 6becdf2b: 196b889df2a61cfc 6fce6849aa10526c
--> a452bad0: 196b889df2a61cfc 6fce6849aa10526c
SET 'table.sql-dialect' = 'flink'; SELECT id, tagged, CONCAT(tagged, NULLIF(tagged, '<')), lenient_tag(NULLIF(tagged, '<')) FROM lenient_view WHERE id < 4
--> 6becdf2b: 196b889df2a61cfc 6fce6849aa10526c
--> a452bad0: 196b889df2a61cfc 6fce6849aa10526c
SELECT mean, (SELECT mean FROM strict_mean) + 1 FROM strict_mean
--> 6becdf2b: 196b889df2a61cfc 437d5eda0f9747cb 9c0bd9550df0b5f4 e74b28c6689870bb
--> a452bad0: 196b889df2a61cfc 437d5eda0f9747cb 9c0bd9550df0b5f4 e74b28c6689870bb
SELECT strict_tag(NULL), strict_tag(CONCAT('a', NULL)), mixed(NULL, '>'), mixed('a', NULL), strict_tag(strict_tag('a')), dice() <> dice()
--> 6becdf2b: 43a0cb546a1a483f 985294cb8cd683ba
--> a452bad0: 43a0cb546a1a483f 985294cb8cd683ba
SELECT strict_tag(s), strict_tag(MAX(tagged)), COUNT(*) FROM lenient GROUP BY strict_tag(s)
--> 6becdf2b: 196b889df2a61cfc 1e1fbef1ba3d2030 3e606ddc04341b4e
--> a452bad0: 196b889df2a61cfc 1e1fbef1ba3d2030 3e606ddc04341b4e
SELECT window_start, COUNT(*), COUNT(own) FROM TABLE(TUMBLE(TABLE strict_view, DESCRIPTOR(ts), INTERVAL '1' MINUTE)) GROUP BY window_start, window_end
--> 6becdf2b: 196b889df2a61cfc a3ef2f17c2a89088 e316d5a7853b2634
--> a452bad0: 196b889df2a61cfc a3ef2f17c2a89088 e316d5a7853b2634
SELECT window_start, COUNT(*), COUNT(tagged) FROM TABLE(TUMBLE(TABLE strict, DESCRIPTOR(ts), INTERVAL '1' MINUTE)) GROUP BY window_start, window_end
--> 6becdf2b: 70b52c681c1a6c81 b5aeedfb0f2f3ab7 e4c3b017ee17b95a
--> a452bad0: 70b52c681c1a6c81 b5aeedfb0f2f3ab7 e4c3b017ee17b95a
SET 'execution.runtime-mode' = 'batch'; SELECT id, own FROM strict_view WHERE id IN (SELECT id FROM strict WHERE tagged IS NULL) UNION ALL SELECT 0, tagged FROM lenient_view WHERE id = 2
--> 6becdf2b:
--> a452bad0:
SET 'table.local-time-zone' = 'Asia/Tokyo';
CREATE TABLE hours (n BIGINT, own AS HOUR(TO_TIMESTAMP_LTZ(n, 0))) WITH ('connector' = 'datagen', 'fields.n.kind' = 'sequence', 'fields.n.start' = '0', 'fields.n.end' = '0');
CREATE VIEW in_tokyo AS SELECT own, utc_hour(n) AS called, TO_TIMESTAMP_LTZ(n, 0) AS instant FROM hours;
CREATE FUNCTION tokyo_hour(n BIGINT) RETURNS INT RETURN HOUR(TO_TIMESTAMP_LTZ(n, 0))
--> 6becdf2b:
--> a452bad0:
SET 'table.local-time-zone' = 'Europe/Berlin'; SELECT hours.own, in_tokyo.own, called, HOUR(instant), tokyo_hour(n) FROM hours, in_tokyo
--> 6becdf2b: af02d93b1cd8211f db587eff6bafec70 ebfd0898dce4537c
--> a452bad0: af02d93b1cd8211f db587eff6bafec70 ebfd0898dce4537c
CREATE TEMPORARY VIEW replayed WITH ('sql-dialect' = 'flink', 'local-time-zone' = 'Asia/Tokyo') AS SELECT CONCAT('a', CAST(NULL AS STRING)) AS s, own FROM hours; SELECT * FROM replayed
--> 6becdf2b: 0a1efca4cc006abb db587eff6bafec70
--> a452bad0: 0a1efca4cc006abb db587eff6bafec70
SET 'table.sql-dialect' = 'flink';
CREATE TEMPORARY TABLE generated (n INT) WITH ('connector' = 'datagen', 'number-of-rows' = '1');
CREATE TEMPORARY TABLE discarded (n INT) WITH ('connector' = 'blackhole');
CREATE TEMPORARY TABLE printed (n INT) WITH ('connector' = 'print');
CREATE TEMPORARY TABLE auctions (event_type INT) WITH ('connector' = 'nexmark', 'events' = '1');
INSERT INTO discarded SELECT n FROM generated UNION ALL SELECT event_type FROM auctions
--> 6becdf2b: 34cbccb7e640a5e3 7da23b9a81515b83 8ee2dfbeeb54b606
--> a452bad0: 34cbccb7e640a5e3 7da23b9a81515b83 8ee2dfbeeb54b606
CREATE FUNCTION second_part(s STRING) RETURNS STRING RETURN SPLIT(s, '-')[2];
CREATE FUNCTION split(s STRING, separator STRING) RETURNS STRING RETURN 'own'
--> 6becdf2b:
--> a452bad0:
SELECT SPLIT('a-b', '-'), second_part('a-b'), COALESCE(NULLIF(second_part('a-b'), 'a'), 'none')
--> 6becdf2b: 43a0cb546a1a483f 985294cb8cd683ba
--> a452bad0: 43a0cb546a1a483f 985294cb8cd683ba
--> script tests/sql/strings.slt
CREATE TABLE t (id INT, s STRING, p STRING, n INT, a ARRAY<INT>, x DOUBLE, v DECIMAL(20, 2), up BOOLEAN) WITH ('connector' = 'filesystem', 'path' = 'sdfs:///t', 'format' = 'json')
--> 6becdf2b:
--> a452bad0:
INSERT INTO t VALUES (1, 'a=1,é=2,a=3', '\d', 3, ARRAY[3, 1, NULL, 3], 0.125, 123456789012345678.25, TRUE), (2, 'a\b', 'a\b', -2, ARRAY[2], -1e10, -0.50, FALSE), (3, NULL, NULL, NULL, NULL, NULL, NULL, NULL)
--> 6becdf2b: 43a0cb546a1a483f 5a597ad7a1fceb6c
--> a452bad0: 43a0cb546a1a483f 5a597ad7a1fceb6c
SELECT id, STARTSWITH(s, 'a='), ENDSWITH(s, p), ELT(id, s, p), INSTR(s, 'a', n), INSTR(s, '=', -1, 2), POSITION('a' IN s FROM n) FROM t
--> 6becdf2b: 704b28cedfa10f45 fc9af7da04299090
--> a452bad0: 704b28cedfa10f45 fc9af7da04299090
SELECT id, PRINTF('%-4.3s|%+04d|%.2f|%,.1f|%s|%b', s, n, x, v, x, up) FROM t WHERE id < 3
--> 6becdf2b: 704b28cedfa10f45 fc9af7da04299090
--> a452bad0: 704b28cedfa10f45 fc9af7da04299090
SELECT id, FROM_BASE64(TO_BASE64(s)) = s, URL_ENCODE(s), URL_DECODE(URL_ENCODE(s)) = s, DECODE(ENCODE(s, 'US-ASCII'), 'UTF-8'), PARSE_URL('http://example.com/?k=' || s, 'QUERY', 'k') FROM t
--> 6becdf2b: 704b28cedfa10f45 fc9af7da04299090
--> a452bad0: 704b28cedfa10f45 fc9af7da04299090
SELECT id, REGEXP(s, p), REGEXP_SUBSTR(s, p), REGEXP_EXTRACT_ALL(s, '(\w)='), SPLIT(s, ','), MAP_KEYS(STR_TO_MAP(s)), STR_TO_MAP(s)['a'] FROM t
--> 6becdf2b: 704b28cedfa10f45 fc9af7da04299090
--> a452bad0: 704b28cedfa10f45 fc9af7da04299090
SELECT id, s SIMILAR TO '(_=[0-9],?)+', s NOT SIMILAR TO '%\d', s SIMILAR TO 'a.%', s SIMILAR TO p ESCAPE '#', s SIMILAR TO 'a|b' FROM t
--> 6becdf2b: 704b28cedfa10f45 fc9af7da04299090
--> a452bad0: 704b28cedfa10f45 fc9af7da04299090
SELECT '<' || TRIM(TRAILING FROM ' a ') || '>', '<' || TRIM(LEADING FROM ' a ') || '>', '<' || TRIM(FROM ' a ') || '>', TRIM('xax', 'x')
--> 6becdf2b: 43a0cb546a1a483f 985294cb8cd683ba
--> a452bad0: 43a0cb546a1a483f 985294cb8cd683ba
SELECT id, ARRAY_PREPEND(a, n), ARRAY_PREPEND(n, a), ARRAY_SORT(a, up), ARRAY_SORT(a, 'DESC'), ARRAY_SORT(a, FALSE, up), ARRAY_SLICE(a, n) FROM t
--> 6becdf2b: 704b28cedfa10f45 fc9af7da04299090
--> a452bad0: 704b28cedfa10f45 fc9af7da04299090
SELECT id, ARRAY_REMOVE(a, n), ARRAY_REMOVE(a, NULL), ARRAY_REMOVE(ARRAY[x, 0e0, -0e0], 0) FROM t
--> 6becdf2b: 704b28cedfa10f45 fc9af7da04299090
--> a452bad0: 704b28cedfa10f45 fc9af7da04299090
SELECT id, MAP_VALUES(MAP_FROM_ARRAYS(ARRAY[1, id], ARRAY[s, p])), MAP_VALUES(MAP_UNION(MAP[1, 0, 4, 4], MAP[id, x])) FROM t
--> 6becdf2b: 704b28cedfa10f45 fc9af7da04299090
--> a452bad0: 704b28cedfa10f45 fc9af7da04299090
SELECT ARRAY_REMOVE(ARRAY[x], 0.125), ARRAY_APPEND(ARRAY[x], 1.5)[2], CARDINALITY(ARRAY_UNION(ARRAY[x], ARRAY[0.125])), ARRAY_REMOVE(r, ROW(1, 'x'))[1]['k'], ARRAY_PREPEND(r, ROW(7, 'y'))[1]['w'], ARRAY_CONTAINS(r, ROW(1, 'x')) FROM (SELECT x, CAST(ARRAY[ROW(1, 'x'), ROW(n, s)] AS ARRAY<ROW<k INT, w STRING>>) AS r FROM t WHERE id = 1)
--> 6becdf2b: 704b28cedfa10f45 fc9af7da04299090
--> a452bad0: 704b28cedfa10f45 fc9af7da04299090
SELECT ARRAY_REMOVE_N(ARRAY['07', '7', '7'], '7', 1), ARRAY_POSITION(ARRAY['7', '07', '7'], '7', 2), ARRAY_RESIZE(ARRAY['07'], 2, 'x'), ARRAY_REPLACE_N(ARRAY['07', '7'], '7', 'x', 1), ARRAY_SLICE(ARRAY['07', '7'], 1, 1)
--> 6becdf2b: 43a0cb546a1a483f 985294cb8cd683ba
--> a452bad0: 43a0cb546a1a483f 985294cb8cd683ba
SELECT NVL2(x, v, 0), NVL2(s, n, 0) + 1, NVL2(x, n, 0), MAP_VALUES(MAP[NAMED_STRUCT('k', id), NAMED_STRUCT('w', n)])[1]['w'], ARRAYS_ZIP(ARRAY[NAMED_STRUCT('k', id)], ARRAY[NAMED_STRUCT('w', n)])[1]['2']['w'], COALESCE(NULLIF(COALESCE(NULLIF(COALESCE(NULLIF(COALESCE(NULLIF(COALESCE(NULLIF(COALESCE(NULLIF(COALESCE(NULLIF(COALESCE(NULLIF(IF(x > 0, v, 0), 1), 1), 2), 2), 3), 3), 4), 4), 5), 5), 6), 6), 7), 7), 8), 8) FROM t WHERE id = 1
--> 6becdf2b: 704b28cedfa10f45 fc9af7da04299090
--> a452bad0: 704b28cedfa10f45 fc9af7da04299090
CREATE FUNCTION is_percentage(s STRING) RETURNS BOOLEAN RETURN s LIKE '%\%'
--> 6becdf2b:
--> a452bad0:
SET 'table.sql-dialect' = 'flink'; SELECT id, CONCAT(s, '!'), GREATEST(id, n), SUBSTRING(s FROM n FOR 2), LEFT(s, n), LPAD('x', n, '-'), OVERLAY(s PLACING '_' FROM n), REGEXP_REPLACE(s, p, '$0'), TRANSLATE('a\d', p, '/') FROM t
--> 6becdf2b: 704b28cedfa10f45 fc9af7da04299090
--> a452bad0: 704b28cedfa10f45 fc9af7da04299090
SET 'table.sql-dialect' = 'flink'; SELECT id, a[n + 1], ARRAY_POSITION(a, n), ARRAY_APPEND(a, n), ARRAY_CONCAT(ARRAY[0], a), ARRAY_INTERSECT(ARRAY[1, 3], a), CARDINALITY(ARRAY[a, a]), MAP[1, 'a', id, 'b'][1] FROM t
--> 6becdf2b: 704b28cedfa10f45 fc9af7da04299090
--> a452bad0: 704b28cedfa10f45 fc9af7da04299090
SET 'table.sql-dialect' = 'flink'; SELECT s LIKE 'a\b', s LIKE p, s LIKE 'a\\b' ESCAPE '\', s LIKE 'a\#b' ESCAPE '#', s SIMILAR TO p, is_percentage(CAST(id AS STRING) || '%') FROM t WHERE id = 2
--> 6becdf2b: 704b28cedfa10f45 fc9af7da04299090
--> a452bad0: 704b28cedfa10f45 fc9af7da04299090
--> script tests/sql/syntax.slt
USE CATALOG default_catalog
--> 6becdf2b:
--> a452bad0:
USE default_database
--> 6becdf2b:
--> a452bad0:
CREATE TABLE default_catalog.default_database.events (
  id INT NOT NULL,
  shop STRING,
  amount INT,
  info ROW<uid INT 'the user', geo ROW(x INT, y INT)>,
  attrs MAP<STRING, INT>,
  items ROW<sku STRING, n INT> ARRAY,
  ts TIMESTAMP(3),
  WATERMARK FOR ts AS ts
) WITH ('connector' = 'values', 'rows' = '
{"id": 1, "shop": "a", "amount": 10, "info": {"uid": 7, "geo": {"x": 1, "y": 2}}, "attrs": {"p": 1, "q": null}, "items": [{"sku": "s", "n": 2}], "ts": "2024-01-01 00:00:01"}
{"id": 2, "shop": "a", "amount": 30, "info": {"uid": 8}, "attrs": {}, "items": [], "ts": "2024-01-01 00:00:02"}
{"id": 3, "shop": "b", "amount": 20, "ts": "2024-01-01 00:00:03"}
{"id": 7, "attrs": {"r": 3}, "ts": "2024-01-01 00:00:11"}')
--> 6becdf2b:
--> a452bad0:
CREATE FUNCTION default_database.twice(x INT) RETURNS INT RETURN CASE x WHEN 1, 2 THEN 2 * x END
--> 6becdf2b:
--> a452bad0:
SELECT id, CASE id WHEN 1, 7 THEN 'x' WHEN 2 THEN 'y' ELSE 'z' END, default_database.twice(id),
  amount BETWEEN SYMMETRIC 20 AND 10, amount NOT BETWEEN SYMMETRIC 20 AND 10,
  amount BETWEEN ASYMMETRIC 20 AND 10
FROM events
--> 6becdf2b: 86ce89d163fea624 da228af5c1a96d84
--> a452bad0: 86ce89d163fea624 da228af5c1a96d84
SELECT TYPEOF(id), TYPEOF(amount + 1), TYPEOF(items[1].n), TYPEOF('é'), CURRENT_DATABASE(), UNKNOWN IS UNKNOWN
FROM events WHERE id = 1
--> 6becdf2b: 86ce89d163fea624 da228af5c1a96d84
--> a452bad0: 86ce89d163fea624 da228af5c1a96d84
SELECT * FROM (VALUES 1, 1 + 1) AS t (x)
--> 6becdf2b: 43a0cb546a1a483f 985294cb8cd683ba
--> a452bad0: 43a0cb546a1a483f 985294cb8cd683ba
SELECT COUNT(*) FROM events GROUP BY ()
--> 6becdf2b: 45c01e8c855a53ff ad1ea08c7d0a7432 da228af5c1a96d84 ec10acd9d4fae05f
--> a452bad0: 45c01e8c855a53ff ad1ea08c7d0a7432 da228af5c1a96d84 ec10acd9d4fae05f
WITH events AS (SELECT default_database.events.* FROM `default_catalog`.`default_database`.`events`)
SELECT id, events.shop FROM events WHERE id < 3
--> 6becdf2b: 86ce89d163fea624 da228af5c1a96d84
--> a452bad0: 86ce89d163fea624 da228af5c1a96d84
SELECT window_start, COUNT(*)
FROM TUMBLE(TABLE default_database.events, DESCRIPTOR(ts), INTERVAL '10' SECOND)
GROUP BY window_start, window_end
--> 6becdf2b: 3e138bac94fc84f2 da228af5c1a96d84 f49275b38e20f39a
--> a452bad0: 3e138bac94fc84f2 da228af5c1a96d84 f49275b38e20f39a
SELECT public.events.id, b.id
FROM (public.events JOIN `public`.events a ON public.events.id = a.id), rainstorm.public.events b
WHERE a.id = 1 AND b.id = 2
--> 6becdf2b: 087e24f1b5eca0bf 56ce8031924243c0 da228af5c1a96d84 dfae47f342f30ba6
--> a452bad0: 087e24f1b5eca0bf 56ce8031924243c0 da228af5c1a96d84 dfae47f342f30ba6
SELECT public.events, SUBSTRING('abc' FROM public.events), 2 IS DISTINCT FROM public.events
FROM (SELECT CAST(ROW(2) AS ROW<events INT>) AS public, id AS events FROM public.events WHERE id = 1)
ORDER BY 2, public.events
--> 6becdf2b: 86ce89d163fea624 da228af5c1a96d84
--> a452bad0: 86ce89d163fea624 da228af5c1a96d84
SELECT e.id, e.info.geo.* FROM events e WHERE id < 4
--> 6becdf2b: 86ce89d163fea624 da228af5c1a96d84
--> a452bad0: 86ce89d163fea624 da228af5c1a96d84
SELECT id, sku, x FROM (SELECT id, g.*, items[1].* FROM (SELECT id, items, COALESCE(info.geo, info.geo) AS g FROM events))
WHERE id < 3
--> 6becdf2b: 86ce89d163fea624 da228af5c1a96d84
--> a452bad0: 86ce89d163fea624 da228af5c1a96d84
SELECT id, k, v FROM events CROSS JOIN UNNEST(attrs) AS u (k, v)
--> 6becdf2b: 86ce89d163fea624 da228af5c1a96d84
--> a452bad0: 86ce89d163fea624 da228af5c1a96d84
SELECT id, k, v, n FROM events LEFT JOIN LATERAL UNNEST(attrs) WITH ORDINALITY AS u (k, v, n) ON TRUE
--> 6becdf2b: 86ce89d163fea624 da228af5c1a96d84
--> a452bad0: 86ce89d163fea624 da228af5c1a96d84
SELECT id, u.`KEY`, value FROM events, UNNEST(attrs) AS u WHERE id = 7
--> 6becdf2b: 86ce89d163fea624 da228af5c1a96d84
--> a452bad0: 86ce89d163fea624 da228af5c1a96d84
SELECT * FROM UNNEST(MAP['a', 1, 'b', 2]) WITH ORDINALITY
--> 6becdf2b: 43a0cb546a1a483f 985294cb8cd683ba
--> a452bad0: 43a0cb546a1a483f 985294cb8cd683ba
SELECT DISTINCT ON (shop) shop, id FROM events ORDER BY shop, amount DESC
--> 6becdf2b: 31f6bd5b9900e135 8d703f870da18aa5 da228af5c1a96d84
--> a452bad0: 31f6bd5b9900e135 8d703f870da18aa5 da228af5c1a96d84
SELECT DISTINCT ON (1) shop AS s, -amount AS amount FROM events WHERE shop IS NOT NULL ORDER BY amount
--> 6becdf2b: 3de9fa8affbf6d2f 6c5abc3cfd9a1ae7 da228af5c1a96d84
--> a452bad0: 3de9fa8affbf6d2f 6c5abc3cfd9a1ae7 da228af5c1a96d84
SELECT DISTINCT ON (shop) id FROM events ORDER BY ts DESC LIMIT 2
--> 6becdf2b: 1e2fff52c02e36fe da01a739d25da3b9 da228af5c1a96d84
--> a452bad0: 1e2fff52c02e36fe da01a739d25da3b9 da228af5c1a96d84
SELECT * FROM (
  SELECT DISTINCT ON (COUNT(*)) COUNT(*) AS n, shop FROM events GROUP BY shop ORDER BY COUNT(*), shop DESC)
--> 6becdf2b: 036dcffe5c9911e5 03c3b863012fd489 03d1c25e30f62240 da228af5c1a96d84
--> a452bad0: 036dcffe5c9911e5 03c3b863012fd489 03d1c25e30f62240 da228af5c1a96d84
SELECT DISTINCT ON (shop) shop FROM events
--> 6becdf2b: 410cbad63f90aae2 653b7ddd659583bc da228af5c1a96d84
--> a452bad0: 410cbad63f90aae2 653b7ddd659583bc da228af5c1a96d84
SET 'table.sql-dialect' = 'flink'; SELECT id, sku, u.n FROM events, UNNEST(items) AS u
--> 6becdf2b: 86ce89d163fea624 da228af5c1a96d84
--> a452bad0: 86ce89d163fea624 da228af5c1a96d84
--> script tests/sql/time_zones.slt
CREATE TABLE e (id INT, t TIMESTAMP_LTZ(3), p TIMESTAMP(3), s STRING) WITH ('connector' = 'filesystem', 'path' = 'sdfs:///e', 'format' = 'csv')
--> 6becdf2b:
--> a452bad0:
SET 'table.local-time-zone' = 'Europe/Berlin';
INSERT INTO e VALUES (1, '2024-03-31 02:30:00', '2024-03-31 02:30:00', '2024-03-31 02:30:00'), (2, '2024-10-27 00:40:00Z', '2024-10-27 02:40:00', '2024-10-27T02:40:00+02:00'), (3, '2024-10-27 01:10:00Z', '2024-10-27 02:10:00', 'x'), (4, NULL, NULL, NULL)
--> 6becdf2b: 1848babf51654b94 43a0cb546a1a483f
--> a452bad0: 1848babf51654b94 43a0cb546a1a483f
SELECT t, t || '', HOUR(t), FLOOR(t TO DAY), t = p, t + INTERVAL '1' DAY, TIMESTAMPDIFF(HOUR, t, p), CAST(ARRAY[t] AS ARRAY<STRING>) = CAST(ARRAY[CAST(t AS TIMESTAMP(3))] AS ARRAY<STRING>) FROM e WHERE id < 3 ORDER BY id
--> 6becdf2b: 04aa30c219fc2544 b9d84d49a2bfca7a
--> a452bad0: 04aa30c219fc2544 b9d84d49a2bfca7a
SET 'execution.runtime-mode' = 'streaming'; SET 'table.local-time-zone' = 'Europe/Berlin';
SELECT id, t, ARRAY[t] FROM e WHERE id < 4 ORDER BY t
--> 6becdf2b: 04aa30c219fc2544 b9d84d49a2bfca7a
--> a452bad0: 04aa30c219fc2544 b9d84d49a2bfca7a
SET 'table.local-time-zone' = 'Europe/Berlin';
SELECT CAST(t AS STRING), CAST(t AS DATE), CAST(t AS TIME), CAST(t AS BIGINT), CAST(CAST(p AS TIMESTAMP_LTZ(3)) AS BIGINT), CAST(TRY_CAST(s AS TIMESTAMP_LTZ(3)) AS BIGINT) FROM e ORDER BY id
--> 6becdf2b: 04aa30c219fc2544 b9d84d49a2bfca7a
--> a452bad0: 04aa30c219fc2544 b9d84d49a2bfca7a
SET 'table.local-time-zone' = 'Europe/Berlin';
SELECT CAST(CAST(t AS TIMESTAMP_LTZ(9)) AS TIMESTAMP(3)), CAST(CAST(t AS TIMESTAMP_LTZ(0)) AS BIGINT), CAST(ROW(p) AS ROW<x TIMESTAMP_LTZ(3)>), CAST(ARRAY[t] AS ARRAY<DATE>), CAST(DATE '9999-12-31' AS TIMESTAMP_LTZ(0)), TIMESTAMP WITH LOCAL TIME ZONE '2024-07-01 12:00:00.123456', TIMESTAMP_LTZ '2024-07-01 12:00:00Z' FROM e WHERE id = 1
--> 6becdf2b: 04aa30c219fc2544 b9d84d49a2bfca7a
--> a452bad0: 04aa30c219fc2544 b9d84d49a2bfca7a
SET 'table.local-time-zone' = 'Europe/Berlin';
SELECT t = p, t > '2024-10-27 02:20:00', t IN (TIMESTAMP '2024-10-27 02:10:00', '2024-03-31 03:30:00'), t > DATE '2024-10-27', COALESCE(p, t), t - p, ARRAY_CONTAINS(ARRAY[p], t), LAG(t, 1, TIMESTAMP '2020-01-01 00:00:00') OVER (ORDER BY id) FROM e WHERE id < 4 ORDER BY id
--> 6becdf2b: 7f81ce08509b8d5a b11d9e2da41428d5 b9d84d49a2bfca7a
--> a452bad0: 7f81ce08509b8d5a b11d9e2da41428d5 b9d84d49a2bfca7a
SET 'execution.runtime-mode' = 'streaming'; SET 'table.local-time-zone' = 'Europe/Berlin';
SELECT a.id, b.id FROM e AS a JOIN e AS b ON a.t = b.p WHERE a.t IN (SELECT p FROM e) ORDER BY 1
--> 6becdf2b: 3816a769af7d0bdd 46cb79f474e5780b b9d84d49a2bfca7a ce3ef83636d36177
--> a452bad0: 3816a769af7d0bdd 46cb79f474e5780b b9d84d49a2bfca7a ce3ef83636d36177
SET 'table.local-time-zone' = 'Europe/Berlin';
SELECT t FROM e WHERE id < 4 UNION SELECT p FROM e WHERE id < 4 ORDER BY 1
--> 6becdf2b: af043b2e2cf59860 b9269f08402acf57 b9d84d49a2bfca7a
--> a452bad0: af043b2e2cf59860 b9269f08402acf57 b9d84d49a2bfca7a
SET 'table.local-time-zone' = 'Europe/Berlin';
SELECT TO_UNIXTIME(FLOOR(t TO HOUR)), TO_UNIXTIME(CEIL(t TO HOUR)), FLOOR(t TO DAY), CEIL(t TO DAY), DATE_TRUNC('month', t), DATE_BIN(INTERVAL '6' HOUR, t), DATE_BIN(INTERVAL '1' DAY, t, TIMESTAMP '2020-01-01 06:00:00') FROM e ORDER BY id
--> 6becdf2b: 04aa30c219fc2544 b9d84d49a2bfca7a
--> a452bad0: 04aa30c219fc2544 b9d84d49a2bfca7a
SET 'table.sql-dialect' = 'flink'; SET 'table.local-time-zone' = 'Europe/Berlin';
SELECT TO_UNIXTIME(FLOOR(t TO HOUR)), TO_UNIXTIME(CEIL(t TO HOUR)), FLOOR(t TO DAY), CEIL(t TO DAY), EXTRACT(HOUR FROM t), EXTRACT(EPOCH FROM t) FROM e ORDER BY id
--> 6becdf2b: 04aa30c219fc2544 b9d84d49a2bfca7a
--> a452bad0: 04aa30c219fc2544 b9d84d49a2bfca7a
SET 'table.local-time-zone' = 'Europe/Berlin';
SELECT HOUR(t), EXTRACT(EPOCH FROM t), TO_CHAR(t, 'HH24:MI'), DATE_FORMAT(t, 'HH:mm XXX'), TO_DATE(t - INTERVAL '2' HOUR), TO_LOCAL_TIME(t), TO_TIME(t), ARRAY_TO_STRING(ARRAY[t], ''), GENERATE_SERIES(t - INTERVAL '1' DAY, t + INTERVAL '1' DAY, INTERVAL '2' DAY)[2], UNIX_TIMESTAMP(t) FROM e WHERE id < 4 ORDER BY id
--> 6becdf2b: 04aa30c219fc2544 b9d84d49a2bfca7a
--> a452bad0: 04aa30c219fc2544 b9d84d49a2bfca7a
SET 'table.local-time-zone' = 'Europe/Berlin';
SELECT t - INTERVAL '1' DAY, t - INTERVAL '24' HOUR, TIMESTAMPADD(DAY, -id, t), t + INTERVAL '1' MONTH, TIMESTAMPDIFF(HOUR, t - INTERVAL '1' DAY, t), TIMESTAMPDIFF(DAY, t - INTERVAL '1' DAY, t) FROM e WHERE id < 4 ORDER BY id
--> 6becdf2b: 04aa30c219fc2544 b9d84d49a2bfca7a
--> a452bad0: 04aa30c219fc2544 b9d84d49a2bfca7a
SET 'table.sql-dialect' = 'flink'; SET 'table.local-time-zone' = 'Europe/Berlin';
SELECT t - INTERVAL '1' DAY, t - INTERVAL '1' MONTH, TIMESTAMP WITH LOCAL TIME ZONE '2024-07-01 12:00:00', CAST('2024-7-1 2:03:04' AS TIMESTAMP_LTZ(3)), CAST('2024-07-01 12:00:00Z' AS TIMESTAMP_LTZ(3)), TRY_CAST(s AS TIMESTAMP_LTZ(3)) FROM e WHERE id < 4 ORDER BY id
--> 6becdf2b: 04aa30c219fc2544 b9d84d49a2bfca7a
--> a452bad0: 04aa30c219fc2544 b9d84d49a2bfca7a
SELECT t AT TIME ZONE 'Europe/Berlin', CAST(t AT TIME ZONE 'America/New_York' AS DATE), t AT TIME ZONE 'UTC' AT TIME ZONE 'Asia/Tokyo', TO_LOCAL_TIME(p AT TIME ZONE 'UTC' AT TIME ZONE 'Asia/Tokyo'), p AT TIME ZONE 'Europe/Berlin', CAST(p AT TIME ZONE 'Europe/Berlin' AS STRING), p AT TIME ZONE 'Europe/Berlin' = t FROM e WHERE id < 4 ORDER BY id
--> 6becdf2b: 04aa30c219fc2544 b9d84d49a2bfca7a
--> a452bad0: 04aa30c219fc2544 b9d84d49a2bfca7a
SET 'table.local-time-zone' = 'Europe/Berlin';
SELECT p AT TIME ZONE 'America/New_York', HOUR(p AT TIME ZONE 'UTC'), t AT TIME ZONE '+05:30' FROM e WHERE id = 1
--> 6becdf2b: 04aa30c219fc2544 b9d84d49a2bfca7a
--> a452bad0: 04aa30c219fc2544 b9d84d49a2bfca7a
SET 'table.local-time-zone' = '+14:00';
SELECT LOCALTIMESTAMP - NOW() AT TIME ZONE 'UTC', CURRENT_DATE = CAST(NOW() AT TIME ZONE '+14:00' AS DATE), LOCALTIME = CAST(NOW() AS TIME), NOW() = LOCALTIMESTAMP
--> 6becdf2b: 43a0cb546a1a483f 985294cb8cd683ba
--> a452bad0: 43a0cb546a1a483f 985294cb8cd683ba
CREATE VIEW hours AS SELECT id, HOUR(t) AS h, CAST(t AS TIMESTAMP(3)) AS utc, t FROM e
--> 6becdf2b:
--> a452bad0:
SET 'table.local-time-zone' = 'Europe/Berlin';
SELECT h, utc, HOUR(t) FROM hours WHERE id = 1
--> 6becdf2b: 04aa30c219fc2544 b9d84d49a2bfca7a
--> a452bad0: 04aa30c219fc2544 b9d84d49a2bfca7a
SET 'table.local-time-zone' = 'Europe/Berlin';
SELECT TO_TIMESTAMP(logged, 'dd/MMM/yyyy:HH:mm:ss[ Z]'), TO_TIMESTAMP(iso), UNIX_TIMESTAMP(CAST(TO_TIMESTAMP(iso) AS TIMESTAMP_LTZ(3))) FROM (VALUES (1, '29/Mar/2024:01:00:00 +0100', '2024-03-29T00:00:00Z'), (2, '30/Jun/2024:18:30:00 -0400', '2024-06-30 18:30:00-04:00'), (3, '31/Mar/2024:02:30:00', '2024-03-31 02:30:00'), (4, 'x', NULL)) AS v (id, logged, iso) ORDER BY id
--> 6becdf2b: 43a0cb546a1a483f 985294cb8cd683ba
--> a452bad0: 43a0cb546a1a483f 985294cb8cd683ba
CREATE TABLE j (id INT, t TIMESTAMP_LTZ(3), a ARRAY<TIMESTAMP_LTZ(6)>, r ROW<x TIMESTAMP_LTZ(3)>) WITH ('connector' = 'filesystem', 'path' = 'sdfs:///j', 'format' = 'json');
CREATE TABLE old_j (id INT, t TIMESTAMP(3), a ARRAY<TIMESTAMP(6)>, r ROW<x TIMESTAMP(3)>) WITH ('connector' = 'filesystem', 'path' = 'sdfs:///j', 'format' = 'json');
CREATE TABLE q (id INT, t TIMESTAMP_LTZ(3), a ARRAY<TIMESTAMP_LTZ(6)>, r ROW<x TIMESTAMP_LTZ(3)>) WITH ('connector' = 'filesystem', 'path' = 'sdfs:///q', 'format' = 'parquet');
CREATE TABLE old_q (id INT, t TIMESTAMP(3), a ARRAY<TIMESTAMP(6)>, r ROW<x TIMESTAMP(3)>) WITH ('connector' = 'filesystem', 'path' = 'sdfs:///q', 'format' = 'parquet');
CREATE TABLE k (id INT, t TIMESTAMP_LTZ(3)) PARTITIONED BY (t) WITH ('connector' = 'filesystem', 'path' = 'sdfs:///k', 'format' = 'csv')
--> 6becdf2b:
--> a452bad0:
INSERT INTO old_j SELECT id, t, ARRAY[t], ROW(t) FROM e WHERE id = 3;
INSERT INTO old_q SELECT id, t, ARRAY[t], ROW(t) FROM e WHERE id = 3;
SET 'table.local-time-zone' = 'Europe/Berlin';
INSERT INTO j SELECT id, p, ARRAY[p], ROW(p) FROM e WHERE id = 2;
INSERT INTO q SELECT id, p, ARRAY[p], ROW(p) FROM e WHERE id = 2;
INSERT INTO k SELECT id, t FROM e WHERE id < 4
--> 6becdf2b: 171f6964a73de570 1df6b683583b7295 77656cd398940b34 a3fc17198cbae4e7 a715a45c1d72df73 b9d84d49a2bfca7a
--> a452bad0: 171f6964a73de570 1df6b683583b7295 77656cd398940b34 a3fc17198cbae4e7 a715a45c1d72df73 b9d84d49a2bfca7a
CREATE TEMPORARY TABLE texts (id INT, t STRING) WITH ('connector' = 'filesystem', 'path' = 'sdfs:///j', 'format' = 'json');
SELECT t FROM texts ORDER BY id
--> 6becdf2b: 9d826a66e64f0cbf a20edca69311bfdf
--> a452bad0: 9d826a66e64f0cbf a20edca69311bfdf
SET 'table.local-time-zone' = 'Europe/Berlin';
SELECT id, t, a[1] = t AND r.x = t FROM (SELECT * FROM j UNION ALL SELECT * FROM q WHERE t >= '2024-10-27 02:40:00') ORDER BY t
--> 6becdf2b: 038254e273627c0e 26dccdb56f8c2248 69a9418d825d5581
--> a452bad0: 038254e273627c0e 26dccdb56f8c2248 69a9418d825d5581
SET 'table.local-time-zone' = 'Europe/Berlin';
SELECT id, t FROM k WHERE t > TIMESTAMP '2024-10-27 02:40:00'
--> 6becdf2b: 0f984ba02948d7f0 7c15cab45fac2bf9
--> a452bad0: 0f984ba02948d7f0 7c15cab45fac2bf9
--> script tests/sql/watermark_options.slt
CREATE TABLE dense (n BIGINT, ts AS TO_TIMESTAMP_LTZ(n * 500, 3), WATERMARK FOR ts AS ts)
WITH ('connector' = 'datagen', 'rows-per-second' = '1000000', 'number-of-rows' = '20000', 'fields.n.kind' = 'sequence', 'fields.n.start' = '0', 'fields.n.end' = '19999',
  'scan.watermark.alignment.group' = 'both', 'scan.watermark.alignment.max-drift' = '1 s',
  'scan.watermark.alignment.update-interval' = '1 h', 'scan.watermark.emit.strategy' = 'on-event');
CREATE TABLE sparse (n BIGINT, ts AS TO_TIMESTAMP_LTZ(n * 1000, 3), WATERMARK FOR ts AS ts)
WITH ('connector' = 'filesystem', 'path' = 'sdfs:///watermark_options/sparse', 'format' = 'csv');
SET 'parallelism.default' = '1';
INSERT INTO sparse SELECT n FROM dense WHERE n < 15000
--> 6becdf2b: 1f314e8e2b822aa0 3ab2439e42ecbbf5
--> a452bad0: 1f314e8e2b822aa0 3ab2439e42ecbbf5
SELECT COUNT(*), SUM(s.n) FROM dense AS d
JOIN sparse /*+ OPTIONS('scan.watermark.alignment.group' = 'both', 'scan.watermark.alignment.max-drift' = '0', 'scan.watermark.idle-timeout' = '1 h') */ AS s
ON d.n = 2 * s.n AND s.n % 100 = 0 AND d.ts BETWEEN s.ts AND s.ts + INTERVAL '1' SECOND
--> 6becdf2b: 185bc1b0baabe7b8 1f314e8e2b822aa0 7d6844c9716bfba0 c908f41e39b54d7b ffa5f7bacdbb47d2
--> a452bad0: 185bc1b0baabe7b8 1f314e8e2b822aa0 7d6844c9716bfba0 c908f41e39b54d7b ffa5f7bacdbb47d2
--> script tests/sql/window_zones.slt
CREATE TABLE sales (k STRING, v INT, ts TIMESTAMP_LTZ(3), WATERMARK FOR ts AS ts) WITH ('connector' = 'values', 'rows' = U&'
{"k": "a", "v": 1, "ts": "2026-03-29T00:20:00Z"}\000A
{"k": "a", "v": 2, "ts": "2026-03-29T00:58:00Z"}\000A
{"k": "a", "v": 4, "ts": "2026-03-29T01:01:00Z"}\000A
{"k": "a", "v": 8, "ts": "2026-10-24T23:50:00Z"}\000A
{"k": "a", "v": 16, "ts": "2026-10-25T00:10:00Z"}\000A
{"k": "a", "v": 32, "ts": "2026-10-25T00:58:00Z"}\000A
{"k": "a", "v": 64, "ts": "2026-10-25T01:01:00Z"}\000A
{"k": "a", "v": 128, "ts": "2026-10-25T01:12:00Z"}\000A
{"k": "a", "v": 256, "ts": "2026-10-25T01:35:00Z"}');
SET 'table.local-time-zone' = 'Europe/Berlin';
CREATE VIEW quarters AS SELECT * FROM TUMBLE(sales, ts, INTERVAL '15' MINUTE);
CREATE VIEW totals AS SELECT window_start, window_end, window_time, SUM(v) AS total FROM quarters GROUP BY window_start, window_end, window_time;
CREATE VIEW hops AS SELECT * FROM HOP(sales, ts, INTERVAL '30' MINUTE, INTERVAL '1' HOUR);
CREATE VIEW visits AS SELECT * FROM TABLE(SESSION(TABLE sales PARTITION BY k, DESCRIPTOR(ts), INTERVAL '10' MINUTE));
CREATE VIEW halves AS SELECT * FROM TUMBLE((SELECT window_time AS ts, total FROM totals), ts, INTERVAL '30' MINUTE)
--> 6becdf2b:
--> a452bad0:
SELECT window_start, total FROM totals
--> 6becdf2b: 212cdeb369933bd7 2aa1995d14c1b1bd 6a0540aa5c8933bf
--> a452bad0: 212cdeb369933bd7 2aa1995d14c1b1bd 6a0540aa5c8933bf
SELECT window_end, CAST(window_time AS TIMESTAMP(3)), SUM(v) FROM hops GROUP BY window_start, window_end, window_time
--> 6becdf2b: 6a0540aa5c8933bf e684621bc5e0b76a efb1e28be42bb293
--> a452bad0: 6a0540aa5c8933bf e684621bc5e0b76a efb1e28be42bb293
SELECT CAST(window_time AS TIMESTAMP(3)), SUM(v) FROM hops WHERE v < 8 GROUP BY window_time
--> 6becdf2b: 568303d5c9b94bdb 5fe7ee3daf7a3c84 6a0540aa5c8933bf
--> a452bad0: 568303d5c9b94bdb 5fe7ee3daf7a3c84 6a0540aa5c8933bf
SELECT window_start, window_end, SUM(v) FROM visits GROUP BY k, window_start, window_end
--> 6becdf2b: 4f153aba6c9dd26a 6a0540aa5c8933bf 7180ffd7a7370e4e c325ea3899a152c3
--> a452bad0: 4f153aba6c9dd26a 6a0540aa5c8933bf 7180ffd7a7370e4e c325ea3899a152c3
SELECT window_start, SUM(total) FROM halves GROUP BY window_start, window_end
--> 6becdf2b: 011917193ad4df16 2aa1995d14c1b1bd 39d6c71f4c5bf2d0 6a0540aa5c8933bf
--> a452bad0: 011917193ad4df16 2aa1995d14c1b1bd 39d6c71f4c5bf2d0 6a0540aa5c8933bf
SELECT window_start, v FROM quarters WHERE v >= 8 QUALIFY ROW_NUMBER() OVER (PARTITION BY window_start, window_end ORDER BY v DESC) = 1
--> 6becdf2b: 4051529d7d6bd546 6a0540aa5c8933bf 871e92d41fe3c4a6
--> a452bad0: 4051529d7d6bd546 6a0540aa5c8933bf 871e92d41fe3c4a6
SELECT q.window_start, q.v, t.total FROM quarters AS q JOIN totals AS t ON q.window_start = t.window_start WHERE q.v >= 16
--> 6becdf2b: 2aa1995d14c1b1bd 63ed12ef177565f3 6a0540aa5c8933bf fd554afc04dcab55
--> a452bad0: 2aa1995d14c1b1bd 63ed12ef177565f3 6a0540aa5c8933bf fd554afc04dcab55
SELECT window_start, SUM(total) OVER (ORDER BY window_time) FROM totals
--> 6becdf2b: 2aa1995d14c1b1bd 6a0540aa5c8933bf 873641cc4d11b064 d51504f0ce9bf338
--> a452bad0: 2aa1995d14c1b1bd 6a0540aa5c8933bf 873641cc4d11b064 d51504f0ce9bf338
SET 'table.local-time-zone' = 'Europe/Berlin'; SET 'execution.runtime-mode' = 'streaming';
SELECT v, SUM(v) OVER (ORDER BY ts RANGE INTERVAL '5' MINUTE PRECEDING) AS near FROM sales QUALIFY near > v
--> 6becdf2b: 0c9d0382e610fd6c 6a0540aa5c8933bf 9f4f4174f3490f5d
--> a452bad0: 0c9d0382e610fd6c 6a0540aa5c8933bf 9f4f4174f3490f5d
SET 'table.local-time-zone' = 'Europe/Berlin';
SELECT a.v, b.v FROM sales AS a JOIN sales AS b ON a.k = b.k AND b.ts > a.ts AND b.ts <= a.ts + INTERVAL '5' MINUTE
--> 6becdf2b: 079cf3310c246713 6a0540aa5c8933bf dfbbe74000f81d7e
--> a452bad0: 079cf3310c246713 6a0540aa5c8933bf dfbbe74000f81d7e
CREATE TABLE hours (ts TIMESTAMP_LTZ(6), WATERMARK FOR ts AS ts - INTERVAL '400' DAY(3)) WITH ('connector' = 'filesystem', 'path' = 'sdfs:///hours', 'format' = 'parquet');
INSERT INTO hours SELECT first + n * INTERVAL '1' HOUR
FROM (VALUES (TIMESTAMP '2026-03-28 22:00:00'), (TIMESTAMP '2026-10-24 21:00:00')) AS days (first) CROSS JOIN UNNEST(RANGE(0, 27)) AS numbers (n)
--> 6becdf2b: 43a0cb546a1a483f 514ad1b444f983ac
--> a452bad0: 43a0cb546a1a483f 514ad1b444f983ac
SET 'table.local-time-zone' = 'Europe/Berlin';
SELECT TUMBLE_START(ts, INTERVAL '1' DAY), COUNT(*) FROM hours GROUP BY TUMBLE(ts, INTERVAL '1' DAY)
--> 6becdf2b: 95e09a1d10f3ef4f 99f9d62285ed40ed db587eff6bafec70
--> a452bad0: 95e09a1d10f3ef4f 99f9d62285ed40ed db587eff6bafec70
SET 'table.local-time-zone' = 'Asia/Kathmandu';
SELECT window_start, window_end, SUM(v) FROM CUMULATE(sales, ts, INTERVAL '1' HOUR, INTERVAL '2' HOUR, INTERVAL '30' MINUTE)
WHERE v < 8 GROUP BY window_start, window_end
--> 6becdf2b: 685c245862c185d8 6a0540aa5c8933bf d8cfa9b0dd15bef1
--> a452bad0: 685c245862c185d8 6a0540aa5c8933bf d8cfa9b0dd15bef1
SELECT window_start, TYPEOF(window_time), SUM(v) FROM TUMBLE(sales, ts, INTERVAL '1' DAY) GROUP BY window_start, window_end, window_time
--> 6becdf2b: 139b2b64712d8324 6a0540aa5c8933bf 86aeabb4e27c23be
--> a452bad0: 139b2b64712d8324 6a0540aa5c8933bf 86aeabb4e27c23be
SET 'table.local-time-zone' = 'America/Los_Angeles';
CREATE TEMPORARY TABLE plain (ts TIMESTAMP(3), WATERMARK FOR ts AS ts) WITH ('connector' = 'values', 'rows' = '{"ts": "2026-03-08 02:30:00"}');
SELECT window_start, window_time FROM TUMBLE(plain, ts, INTERVAL '1' HOUR)
--> 6becdf2b: 4efc8ccf794b9a64 6cbaaa5278324749
--> a452bad0: 4efc8ccf794b9a64 6cbaaa5278324749
SET 'table.local-time-zone' = 'Asia/Kathmandu';
CREATE TEMPORARY TABLE arrivals (v INT, arrived AS PROCTIME()) WITH ('connector' = 'values', 'rows' = '{"v": 1}');
SELECT DATE_FORMAT(window_time AT TIME ZONE 'UTC', 'HH:mm'), COUNT(*) FROM TUMBLE(arrivals, arrived, INTERVAL '1' DAY) GROUP BY window_start, window_end, window_time
--> 6becdf2b: 013f348f116f9386 3e32f6bcb2a4e6f1 c80e07bf992b7979
--> a452bad0: 013f348f116f9386 3e32f6bcb2a4e6f1 c80e07bf992b7979
CREATE TABLE corrected (v INT, ts TIMESTAMP_LTZ(3), WATERMARK FOR ts AS ts) WITH ('connector' = 'values', 'changelog.column' = 'op', 'bounded' = 'false', 'rows' = U&'
{"op": "+I", "v": 1, "ts": "2026-10-25T00:10:00Z"}
{"op": "+I", "v": 2, "ts": "2026-10-25T00:50:00Z"}\000A
{"op": "+I", "v": 4, "ts": "2026-10-25T01:05:00Z"}
{"op": "-D", "v": 2, "ts": "2026-10-25T00:50:00Z"}\000A
{"op": "+I", "v": 8, "ts": "2026-10-25T03:00:00Z"}')
--> 6becdf2b:
--> a452bad0:
SET 'table.local-time-zone' = 'Europe/Berlin';
SELECT window_start, window_time, SUM(v) FROM TUMBLE(corrected, ts, INTERVAL '1' HOUR) GROUP BY window_start, window_end, window_time LIMIT 1
--> 6becdf2b: 249f909a04cc069e 7d234ab32848cc97 80b31b9085a54564 88ec9530de7d7d68 d1346d1bb0b7b268
--> a452bad0: 249f909a04cc069e 7d234ab32848cc97 80b31b9085a54564 88ec9530de7d7d68 d1346d1bb0b7b268
SET 'table.local-time-zone' = 'Europe/Berlin';
SELECT window_start, window_end, SUM(v) FROM SESSION(corrected, ts, INTERVAL '10' MINUTE) GROUP BY window_start, window_end LIMIT 1
--> 6becdf2b: 375e20feb433d846 64a82c8dbb558428 7d234ab32848cc97 8736d5bbb94eaf3b e561adc0fd1693a9
--> a452bad0: 375e20feb433d846 64a82c8dbb558428 7d234ab32848cc97 8736d5bbb94eaf3b e561adc0fd1693a9
--> script materialized views
CREATE TABLE orders (id BIGINT, k STRING, amount DECIMAL(8, 2), weight DOUBLE, ordered_at TIMESTAMP_LTZ(3));
CREATE TABLE names (k STRING, name STRING);
CREATE TABLE clicks (page STRING NOT NULL, ms INT, ts TIMESTAMP(3), received TIMESTAMP_LTZ(3),
  WATERMARK FOR ts AS ts - INTERVAL '1' SECOND);
CREATE FUNCTION doubled(n DECIMAL(8, 2)) RETURNS DECIMAL(10, 2) RETURN n * 2;
CREATE VIEW large AS SELECT k, doubled(amount) AS amount FROM orders WHERE amount > 1
--> 6becdf2b:
--> a452bad0:
CREATE MATERIALIZED VIEW keyed AS SELECT k, COUNT(*) AS n, SUM(amount) AS total, AVG(amount) AS mean FROM orders GROUP BY k
--> 6becdf2b: 12fbfbd8e84eea45 2af2f3e342921c17 5c286292693199a8 76d888ed443b09b5 c37a89d3a38e784e
--> a452bad0: 12fbfbd8e84eea45 2af2f3e342921c17 5c286292693199a8 76d888ed443b09b5 c37a89d3a38e784e
CREATE MATERIALIZED VIEW keyless AS SELECT COUNT(*) AS n FROM orders GROUP BY k
--> 6becdf2b: 12fbfbd8e84eea45 3e4481dae94e0e56 9e5a96dee2267ad6 a995f66579039377 ad35e62849a065ea b4a27752d25f5a6f
--> a452bad0: 12fbfbd8e84eea45 3e4481dae94e0e56 9e5a96dee2267ad6 a995f66579039377 ad35e62849a065ea b4a27752d25f5a6f
CREATE MATERIALIZED VIEW float_key AS SELECT weight, COUNT(DISTINCT k) AS n FROM orders GROUP BY weight
--> 6becdf2b: 12fbfbd8e84eea45 2e2e38e9cacd23c6 51f5d46811e2e301 6bcf22ba5421586e 9b4dacb190e100aa 9cf37361b36af954
--> a452bad0: 12fbfbd8e84eea45 2e2e38e9cacd23c6 51f5d46811e2e301 6bcf22ba5421586e 9b4dacb190e100aa 9cf37361b36af954
CREATE MATERIALIZED VIEW one_row AS SELECT COUNT(*) AS n, MAX(amount) AS most FROM orders
--> 6becdf2b: 12fbfbd8e84eea45 45f9e7daa34c2cbf 50a4f5ae454a192c 853d3df62369ba5a f6a1eeca5c923061
--> a452bad0: 12fbfbd8e84eea45 45f9e7daa34c2cbf 50a4f5ae454a192c 853d3df62369ba5a f6a1eeca5c923061
CREATE MATERIALIZED VIEW appended AS SELECT * FROM large ORDER BY k
--> 6becdf2b: 12fbfbd8e84eea45 73f6cab2d3847f75
--> a452bad0: 12fbfbd8e84eea45 73f6cab2d3847f75
CREATE MATERIALIZED VIEW joined AS SELECT o.id, n.name FROM orders o LEFT JOIN names n ON o.k = n.k
--> 6becdf2b: 12fbfbd8e84eea45 1921f8c97a1d0c26 4f0bb698345776c8 964765662c3d363e b244e5ebc5a81917 b7a35bd93b0683c3 de163555992c4c0d
--> a452bad0: 12fbfbd8e84eea45 1921f8c97a1d0c26 4f0bb698345776c8 964765662c3d363e b244e5ebc5a81917 b7a35bd93b0683c3 de163555992c4c0d
CREATE MATERIALIZED VIEW latest AS SELECT k, amount FROM orders QUALIFY ROW_NUMBER() OVER (PARTITION BY k ORDER BY ordered_at DESC) = 1
--> 6becdf2b: 12fbfbd8e84eea45 5350da5b6fc2df14 54b101e81ad680ac 6e3974ca4bf0a0c9 c5c5c0e90ecb8ee1
--> a452bad0: 12fbfbd8e84eea45 5350da5b6fc2df14 54b101e81ad680ac 6e3974ca4bf0a0c9 c5c5c0e90ecb8ee1
CREATE MATERIALIZED VIEW shares AS SELECT id, amount / SUM(amount) OVER (PARTITION BY k) AS part FROM orders
--> 6becdf2b: 12fbfbd8e84eea45 a29555db2a35646e a404bed0e8939704 ba7070d268482e47 dc0cb670d96a5180 e45c1770872e5421
--> a452bad0: 12fbfbd8e84eea45 a29555db2a35646e a404bed0e8939704 ba7070d268482e47 dc0cb670d96a5180 e45c1770872e5421
CREATE MATERIALIZED VIEW above AS SELECT id FROM orders o WHERE amount > (SELECT AVG(amount) FROM orders i WHERE i.k = o.k)
--> 6becdf2b: 08bcbc701bbc5f2d 12fbfbd8e84eea45 2121ab55a1c2efb4 4fac55ed0c282ba6 ce5dec1c225a8ae9 eeb8db529e9aba90 fb35b779c29bb4e7
--> a452bad0: 08bcbc701bbc5f2d 12fbfbd8e84eea45 2121ab55a1c2efb4 4fac55ed0c282ba6 ce5dec1c225a8ae9 eeb8db529e9aba90 fb35b779c29bb4e7
CREATE MATERIALIZED VIEW unnamed AS SELECT id FROM orders o WHERE NOT EXISTS (SELECT 1 FROM names n WHERE n.k = o.k)
--> 6becdf2b: 12fbfbd8e84eea45 3554dab88297ad98 42c8e50d1a7c93ae 4b68cffc70d92e4b 964765662c3d363e b3283ea7b8a9b209 c0857fe384782754
--> a452bad0: 12fbfbd8e84eea45 3554dab88297ad98 42c8e50d1a7c93ae 4b68cffc70d92e4b 964765662c3d363e b3283ea7b8a9b209 c0857fe384782754
CREATE MATERIALIZED VIEW recent AS SELECT k, COUNT(*) AS n FROM orders WHERE ordered_at > NOW() - INTERVAL '5' MINUTE GROUP BY k
--> 6becdf2b: 12fbfbd8e84eea45 64f181c06526060f 752763d71b46f8eb 965866287d63a49c bf4711aca3467a46 da3801b038fd7934
--> a452bad0: 12fbfbd8e84eea45 64f181c06526060f 752763d71b46f8eb 965866287d63a49c bf4711aca3467a46 da3801b038fd7934
CREATE MATERIALIZED VIEW days AS SELECT TO_DATE(name, 'yyyy-MM-dd') AS d, COUNT(*) AS n FROM names GROUP BY TO_DATE(name, 'yyyy-MM-dd')
--> 6becdf2b: 03926c20aabd7930 290b49bcc3aa4f63 903a0d63529d47c8 964765662c3d363e d21ebac003f77042
--> a452bad0: 03926c20aabd7930 290b49bcc3aa4f63 903a0d63529d47c8 964765662c3d363e d21ebac003f77042
CREATE MATERIALIZED VIEW pages AS SELECT page, SUM(ms) AS ms, MAX(received) AS last_seen FROM clicks GROUP BY page
--> 6becdf2b: 5cc6a6ce7bbf67cc 6ce24944ee7c61b5 9374c25baff3ee75 dd0c4c639679a19c fab078e9578eecb9
--> a452bad0: 5cc6a6ce7bbf67cc 6ce24944ee7c61b5 9374c25baff3ee75 dd0c4c639679a19c fab078e9578eecb9
CREATE MATERIALIZED VIEW minutes AS SELECT window_start, page, COUNT(*) AS n
FROM TUMBLE(clicks, ts, INTERVAL '1' MINUTE) GROUP BY window_start, window_end, page
--> 6becdf2b: 1029c69427b0d086 5cc6a6ce7bbf67cc f7dfcaaad49398d2
--> a452bad0: 1029c69427b0d086 5cc6a6ce7bbf67cc f7dfcaaad49398d2
CREATE MATERIALIZED VIEW ordered_clicks AS SELECT * FROM clicks MATCH_RECOGNIZE (
  PARTITION BY page ORDER BY ts MEASURES A.ms AS low, B.ms AS high PATTERN (A B) WITHIN INTERVAL '1' MINUTE DEFINE B AS ms > A.ms)
--> 6becdf2b: 1f1638cc1435c169 5cc6a6ce7bbf67cc 9df2d338180b68e7
--> a452bad0: 1f1638cc1435c169 5cc6a6ce7bbf67cc 9df2d338180b68e7
SELECT page FROM clicks ORDER BY ts, page
--> 6becdf2b: 5cc6a6ce7bbf67cc a8529b7d53bc6808
--> a452bad0: 5cc6a6ce7bbf67cc a8529b7d53bc6808
SET 'table.local-time-zone' = 'Europe/Berlin';
SET 'table.sql-dialect' = 'flink';
SET 'table.exec.state.ttl' = '1 d';
CREATE MATERIALIZED VIEW local_days AS SELECT CAST(ordered_at AS DATE) AS d, AVG(id) AS mean FROM orders GROUP BY CAST(ordered_at AS DATE)
--> 6becdf2b: 12fbfbd8e84eea45 24c39af0ddcd7f58 4661ba0c4babc09f 921c618aafeaaf5c b863478d86dc8a3f
--> a452bad0: 12fbfbd8e84eea45 24c39af0ddcd7f58 4661ba0c4babc09f 921c618aafeaaf5c b863478d86dc8a3f
--> script PostgreSQL
CREATE TABLE customers (id INT, name STRING, country STRING, ts TIMESTAMP(3), WATERMARK FOR ts AS ts, PRIMARY KEY (id) NOT ENFORCED)
WITH ('connector' = 'postgres-cdc', 'hostname' = 'localhost', 'database-name' = 'shop', 'table-name' = 'customers', 'username' = 'u');
CREATE TABLE orders (id INT, customer INT, amount INT, ts TIMESTAMP(3), WATERMARK FOR ts AS ts, PRIMARY KEY (id) NOT ENFORCED)
WITH ('connector' = 'postgres-cdc', 'hostname' = 'localhost', 'database-name' = 'shop', 'table-name' = 'orders', 'username' = 'u');
CREATE TABLE totals (country STRING, total BIGINT, PRIMARY KEY (country) NOT ENFORCED)
WITH ('connector' = 'jdbc', 'url' = 'jdbc:postgresql://localhost/shop', 'table-name' = 'totals', 'username' = 'u');
CREATE TABLE visits (country STRING, n INT) WITH ('connector' = 'datagen')
--> 6becdf2b:
--> a452bad0:
SELECT country, COUNT(*) FROM customers GROUP BY country
--> 6becdf2b: 1896e0b39b42c28d 7974a57f2d42cfbf 9ef7b8115477c488 fad2a57685730b7c
--> a452bad0: 1896e0b39b42c28d 7974a57f2d42cfbf 9ef7b8115477c488 fad2a57685730b7c
INSERT INTO totals SELECT country, SUM(amount) FROM orders o JOIN customers c ON o.customer = c.id GROUP BY country
--> 6becdf2b: 211bc6332c1600f5 2ac40f6adb93d5ba 433b4db16a3a88a3 4bb40e590fd1c3b2 6ab0c04749efaeb2 a2f6fc054e409798
--> a452bad0: 211bc6332c1600f5 2ac40f6adb93d5ba 433b4db16a3a88a3 4bb40e590fd1c3b2 6ab0c04749efaeb2 a2f6fc054e409798
SELECT v.country, MAX(t.total) FROM visits v JOIN totals FOR SYSTEM_TIME AS OF PROCTIME() AS t ON v.country = t.country GROUP BY v.country
--> 6becdf2b: 39b0074ab8c8566f 3f0ecab3fcf76a7a e6d3ea6695c144d9
--> a452bad0: 39b0074ab8c8566f 3f0ecab3fcf76a7a e6d3ea6695c144d9
CREATE MATERIALIZED VIEW spent AS SELECT name, SUM(amount) AS total FROM orders o JOIN customers c ON o.customer = c.id GROUP BY name
--> 6becdf2b: 211bc6332c1600f5 2ac40f6adb93d5ba 433b4db16a3a88a3 4bb40e590fd1c3b2 511ff1fd52f00e77 5559a0017bb66bff 617cc038608c714e a2f6fc054e409798
--> a452bad0: 211bc6332c1600f5 2ac40f6adb93d5ba 433b4db16a3a88a3 4bb40e590fd1c3b2 511ff1fd52f00e77 5559a0017bb66bff 617cc038608c714e a2f6fc054e409798
