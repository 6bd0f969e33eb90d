-- Counts the failed logins of a syslog file in windows of five minutes, and writes them to SDFS.
--
--   rainstorm run sql-examples/logins.sql
--   rainstorm fs cat /out/failures

CREATE TABLE auth WITH ('path' = 'data/auth.log', 'pattern' = 'syslog');

CREATE OR REPLACE TABLE failures WITH ('path' = 'sdfs:///out/failures', 'format' = 'csv') AS
SELECT window_start, COUNT(*) AS attempts
FROM TABLE(TUMBLE(TABLE auth, DESCRIPTOR(ts), INTERVAL '5' MINUTE))
WHERE message LIKE 'Failed password%'
GROUP BY window_start, window_end;
