-- An alert: minutes in which one node has logged ten times as much as the others on average.
-- With --set execution.runtime-mode=streaming it goes on; an INSERT does so by itself.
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
-- A few lines are no storm, even where all others are silent.
WHERE one.lines >= 100 AND one.lines * (of_all.nodes - 1) >= 10 * (of_all.lines - one.lines);
