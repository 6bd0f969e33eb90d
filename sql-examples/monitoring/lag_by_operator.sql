-- The watermark lag, late rows and state size of each running operator.
--
--   rainstorm run sql-examples/monitoring/lag_by_operator.sql --master ADDR

SELECT job_id, stage, operator,
       MAX(lag_ms) AS lag_ms, SUM(late_rows) AS late_rows, SUM(state_bytes) AS state_bytes
FROM rainstorm.operators
WHERE lag_ms IS NOT NULL
GROUP BY job_id, stage, ordinal, operator
ORDER BY job_id, stage, ordinal;
