-- The last statement violates a unique constraint, so the others must be rolled back.
CREATE TABLE comments (id serial PRIMARY KEY, body text NOT NULL);
ALTER TABLE tags ADD COLUMN color varchar(10) NOT NULL DEFAULT 'grey';
INSERT INTO authors (email, full_name) VALUES ('cy@example.com', 'Cy');
INSERT INTO authors (email, full_name) VALUES ('ann@example.com', 'Another Ann');
