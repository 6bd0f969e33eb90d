-- Detects a pattern with an interval self-join: a card is tested with a few cents, and within ten
-- minutes pays a large sum in another country. Payments stay in state only while they can match.
--
--   rainstorm run sql-examples/shop/fraud.sql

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

-- It prints:
--  card | tried_at                | country | amount
-- ------+-------------------------+---------+---------
--  5577 | 2026-03-02 09:06:00.000 | RO      |  940.00
--  5577 | 2026-03-02 09:07:00.000 | RO      |  940.00
--  8142 | 2026-03-02 10:02:00.000 | US      | 1250.00
--  8142 | 2026-03-02 10:04:00.000 | US      | 1250.00
-- (4 rows)
