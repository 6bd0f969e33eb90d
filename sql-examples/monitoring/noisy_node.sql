-- An alert for minutes in which one node logged ten times the average of the others.
-- It keeps running with --set execution.runtime-mode=streaming, or as an INSERT.
--
--   rainstorm run sql-examples/monitoring/noisy_node.sql --master ADDR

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
-- Ignore small counts, even if all other nodes are silent.
WHERE one.lines >= 100 AND one.lines * (of_all.nodes - 1) >= 10 * (of_all.lines - one.lines);
