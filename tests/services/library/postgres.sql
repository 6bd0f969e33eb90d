-- A lending library, with the features that schemas of applications have.
CREATE TYPE audience AS ENUM ('child', 'teen', 'adult');
CREATE DOMAIN year AS integer CHECK (VALUE BETWEEN 1400 AND 2200);
CREATE DOMAIN recent_year AS year CHECK (VALUE > 1900);
CREATE TABLE languages (id serial PRIMARY KEY, name char(20) NOT NULL);
CREATE TABLE books (
  id serial PRIMARY KEY, title text NOT NULL, summary text, published recent_year,
  language int REFERENCES languages ON UPDATE CASCADE, pages smallint, price numeric(5, 2),
  audience audience DEFAULT 'adult', tags text[], words tsvector, cover bytea, details jsonb,
  doubled numeric(6, 2) GENERATED ALWAYS AS (price * 2) STORED,
  changed timestamptz NOT NULL DEFAULT now()
);
CREATE TABLE members (
  id int PRIMARY KEY, card uuid DEFAULT gen_random_uuid(), name varchar(45), email varchar(50),
  active boolean DEFAULT true, joined date DEFAULT current_date, address inet, deposit money,
  note text, visits int DEFAULT 0
);
CREATE TABLE reviews (
  book int REFERENCES books ON DELETE CASCADE, member int REFERENCES members ON DELETE CASCADE,
  stars smallint, PRIMARY KEY (book, member)
);
CREATE TABLE loans (
  id bigint GENERATED ALWAYS AS IDENTITY PRIMARY KEY, book int, member int, period tsrange,
  allowed interval DEFAULT '1 mon 2 days', due timestamp DEFAULT '2030-01-01', renewals int DEFAULT 0
);
CREATE TABLE fees (
  id serial, member int, amount numeric(5, 2), paid date, PRIMARY KEY (id, paid)
) PARTITION BY RANGE (paid);
CREATE TABLE fees_2023 PARTITION OF fees FOR VALUES FROM ('2023-01-01') TO ('2024-01-01');
CREATE TABLE fees_2024 PARTITION OF fees FOR VALUES FROM ('2024-01-01') TO ('2025-01-01');
CREATE TABLE fees_2025 PARTITION OF fees FOR VALUES FROM ('2025-01-01') TO ('2026-01-01');
CREATE TABLE rooms (id int PRIMARY KEY, seats int);
CREATE TABLE studios (piano boolean, PRIMARY KEY (id)) INHERITS (rooms);
CREATE TABLE searches (member int, phrase text);
ALTER TABLE searches REPLICA IDENTITY FULL;
CREATE VIEW catalog AS SELECT title FROM books;
CREATE FUNCTION touch() RETURNS trigger LANGUAGE plpgsql AS $$
  BEGIN NEW.changed = now(); NEW.words = to_tsvector('simple', NEW.title); RETURN NEW; END $$;
CREATE TRIGGER touch BEFORE INSERT OR UPDATE ON books FOR EACH ROW EXECUTE FUNCTION touch();

INSERT INTO languages (name) VALUES ('English'), ('Français');
INSERT INTO books (title, summary, published, language, pages, price, tags, cover, details)
SELECT 'Book ' || n, repeat(md5(n::text), 100), 1950 + n, n % 2 + 1, 100 + n, n / 4.0, '{new,"a b"}',
  '\x00ff', jsonb_build_object('shelf', n % 3)
FROM generate_series(1, 50) n;
INSERT INTO members (id, name, email, address, deposit)
SELECT n, 'Member ' || n, n || '@example.com', ('192.0.2.' || n)::inet, n FROM generate_series(1, 50) n;
INSERT INTO reviews SELECT n, n, n % 5 FROM generate_series(1, 50) n;
INSERT INTO loans (book, member, period) SELECT n, n, '[2024-01-01,)' FROM generate_series(1, 50) n;
INSERT INTO fees (member, amount, paid) SELECT n, 1.5, DATE '2023-01-01' + n * 20 FROM generate_series(1, 50) n;
INSERT INTO rooms VALUES (1, 10), (2, 20);
INSERT INTO studios VALUES (1, 2, true), (3, 4, false);
INSERT INTO searches VALUES (1, 'a'), (1, 'a');
