-- Brute-force logins: addresses with five failed passwords within ten minutes, on any machine.
-- Nodes follow sshd with --log-files syslog:/var/log/auth.log. To try it with a sample log:
--
--   rainstorm logs import sql-examples/data/auth.log --format syslog --master ADDR
--
--   rainstorm run sql-examples/monitoring/brute_force.sql --master ADDR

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
