INSERT INTO authors (email, full_name) VALUES ('bob@example.com', 'Bob');
INSERT INTO posts (author_id, title, price)
SELECT id, 'Third', 20.50 FROM authors WHERE full_name = 'Bob';
UPDATE posts SET views = views + 1 WHERE title = 'First';
DELETE FROM posts WHERE title = 'Second';
