-- Sessions: a visit ends after ten minutes without a click.
--
--   rainstorm run sql-examples/shop/sessions_of_clicks.sql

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

-- It prints:
--  visitor | began_at                | path
-- ---------+-------------------------+--------------------------
--  ada     | 2026-03-02 09:00:10.000 | home > kettle > checkout
--  bashir  | 2026-03-02 09:02:00.000 | home > teapot > checkout
--  ada     | 2026-03-02 09:27:00.000 | green tea > checkout
--  emeka   | 2026-03-02 09:29:05.000 | home > cups
--  ada     | 2026-03-02 10:15:00.000 | cups
-- (5 rows)
