-- A lending library, with the features that schemas of applications have.
CREATE TABLE languages (id tinyint unsigned AUTO_INCREMENT PRIMARY KEY, name char(20) CHARSET latin2);
CREATE TABLE books (
  id smallint unsigned AUTO_INCREMENT PRIMARY KEY, title varchar(128) NOT NULL, summary text,
  published year, language tinyint unsigned, pages smallint, price decimal(5, 2),
  audience enum('child', 'teen', 'adult') DEFAULT 'adult', tags set('new', 'rare'), cover blob,
  details json, doubled decimal(6, 2) AS (price * 2),
  changed timestamp NOT NULL DEFAULT CURRENT_TIMESTAMP ON UPDATE CURRENT_TIMESTAMP,
  FOREIGN KEY (language) REFERENCES languages (id) ON UPDATE CASCADE
);
CREATE TABLE titles (id smallint unsigned PRIMARY KEY, title varchar(255), FULLTEXT (title));
CREATE TABLE members (
  id int PRIMARY KEY, name varchar(45), email varchar(50) CHARSET utf16, active boolean DEFAULT true,
  joined date, home geometry, note text, visits int DEFAULT 0, sponsor int,
  FOREIGN KEY (sponsor) REFERENCES members (id) ON DELETE SET NULL
);
CREATE TABLE reviews (
  book smallint unsigned, member int, stars smallint, PRIMARY KEY (book, member),
  FOREIGN KEY (book) REFERENCES books (id) ON UPDATE CASCADE ON DELETE CASCADE,
  FOREIGN KEY (member) REFERENCES members (id) ON UPDATE CASCADE ON DELETE CASCADE
);
CREATE TABLE votes (
  id int PRIMARY KEY, book smallint unsigned, member int,
  FOREIGN KEY (book, member) REFERENCES reviews (book, member) ON UPDATE CASCADE ON DELETE CASCADE
);
CREATE TABLE loans (
  id bigint AUTO_INCREMENT PRIMARY KEY, book smallint unsigned, member int, allowed time,
  due datetime DEFAULT '2030-01-01', renewals int DEFAULT 0,
  FOREIGN KEY (member) REFERENCES members (id) ON UPDATE CASCADE ON DELETE SET NULL
);
CREATE TABLE fees (
  id int AUTO_INCREMENT, member int, amount decimal(5, 2), paid date, PRIMARY KEY (id, paid)
) PARTITION BY RANGE (YEAR(paid)) (
  PARTITION p2023 VALUES LESS THAN (2024), PARTITION p2024 VALUES LESS THAN (2025),
  PARTITION p2025 VALUES LESS THAN (2026)
);
CREATE TABLE rooms (id int PRIMARY KEY, seats int);
CREATE TABLE searches (member int, phrase text, length int AS (LENGTH(phrase)));
CREATE VIEW catalog AS SELECT title FROM books;
CREATE TRIGGER titled AFTER INSERT ON books FOR EACH ROW INSERT INTO titles VALUES (NEW.id, NEW.title);

INSERT INTO languages (name) VALUES ('English'), ('Čeština');
INSERT INTO members (id, name, email, joined, home)
WITH RECURSIVE numbers (n) AS (SELECT 1 UNION SELECT n + 1 FROM numbers LIMIT 50)
SELECT n, CONCAT('Member ', n), CONCAT(n, 'é@example.com'), '2024-01-01', POINT(n, n) FROM numbers;
UPDATE members SET sponsor = id + 1 WHERE id < 50;
INSERT INTO books (id, title, summary, published, language, pages, price, tags, cover, details)
SELECT id, CONCAT('Book ', id), REPEAT(name, 100), 1950 + id, id % 2 + 1, 100 + id, id / 4, 'new,rare',
  X'00ff', JSON_OBJECT('shelf', id % 3)
FROM members;
INSERT INTO reviews SELECT id, id, id % 5 FROM members;
INSERT INTO votes SELECT id, id, id FROM members;
INSERT INTO loans (book, member, allowed) SELECT id, id, '12:00' FROM members;
INSERT INTO fees (member, amount, paid) SELECT id, 1.5, '2023-01-01' + INTERVAL id * 20 DAY FROM members;
INSERT INTO rooms VALUES (1, 10), (2, 20);
INSERT INTO searches (member, phrase) VALUES (1, 'a'), (1, 'a')
