-- The PostgreSQL side of orders.sql. Run it with psql, in a server with wal_level = logical.
CREATE TABLE customers (id int PRIMARY KEY, name text NOT NULL, country text NOT NULL);

INSERT INTO customers VALUES (1, 'Ada', 'GB'), (2, 'Bashir', 'PK'), (3, 'Chen', 'SG');
