-- The slowest checkpoints of the last hour. (rainstorm.checkpoints has only the last ten per job.)
--
--   rainstorm run sql-examples/monitoring/slow_checkpoints.sql --master ADDR

SELECT ts, job_id,
       CAST(fields['epoch'] AS BIGINT) AS checkpoint,
       CAST(fields['elapsed_ms'] AS BIGINT) AS elapsed_ms,
       CAST(fields['bytes'] AS BIGINT) AS state_bytes
FROM rainstorm.logs
WHERE message = 'checkpoint committed' AND ts > NOW() - INTERVAL '1' HOUR
ORDER BY elapsed_ms DESC
LIMIT 10;
