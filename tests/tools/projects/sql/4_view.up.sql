CREATE MATERIALIZED VIEW author_totals AS
SELECT a.full_name, count(*) AS posts, sum(p.price) AS total
FROM authors a JOIN posts p ON p.author_id = a.id
GROUP BY a.full_name;
