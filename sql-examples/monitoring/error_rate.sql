-- The percentage of errors among each node's log lines, per minute.
-- With --set execution.runtime-mode=streaming it keeps running, and prints each finished minute.
--
--   rainstorm run sql-examples/monitoring/error_rate.sql --master ADDR

SELECT window_start, node, COUNT(*) AS lines,
       ROUND(100.0 * COUNT(*) FILTER (WHERE level = 'ERROR') / COUNT(*), 1) AS errors_percent
FROM TABLE(TUMBLE(TABLE rainstorm.logs, DESCRIPTOR(ts), INTERVAL '1' MINUTE))
GROUP BY window_start, window_end, node;
