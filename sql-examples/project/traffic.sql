CREATE MATERIALIZED VIEW clicks_per_minute AS
SELECT page, window_start, COUNT(*) AS clicks
FROM TUMBLE(clicks, clicked_at, INTERVAL '1' MINUTE)
GROUP BY page, window_start, window_end;

SET 'pipeline.name' = 'find_popular_pages';
INSERT INTO popular_pages
SELECT page, window_start, COUNT(*)
FROM TUMBLE(clicks, clicked_at, INTERVAL '1' MINUTE)
GROUP BY page, window_start, window_end
HAVING COUNT(*) >= 2;
