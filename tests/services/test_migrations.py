"""Routine migrations of a realistic schema flow under load from a source through views to sinks.

A person is needed only for a changed key, a value that does not fit, and a column in use that is
dropped or converted.
"""

import random
import re
from contextlib import closing, suppress
from pathlib import Path

import psycopg
import pymysql
import pytest
from database import running
from mirror import NATIVE, Mirrored

VIEWS = {
    "owed": "SELECT member, SUM(amount) AS amount FROM shop.fees GROUP BY member",
    "lent": """SELECT l.id, b.title, m.name, l.renewals FROM shop.loans l
        JOIN shop.books b ON b.id = l.book JOIN shop.members m ON m.id = l.member""",
    "rated": "SELECT book, SUM(stars) AS stars FROM shop.reviews GROUP BY book",
    "seats": "SELECT SUM(seats) AS seats FROM shop.rooms",
}
LOAD = [
    "UPDATE books SET pages = pages + 1 WHERE id = {n}",
    "UPDATE members SET visits = visits + 1 WHERE id = {n}",
    "UPDATE reviews SET stars = (stars + 1) % 5 WHERE book = {n}",
    "INSERT INTO loans (book, member) SELECT id, id FROM members WHERE id = {n}",
    "UPDATE loans SET renewals = renewals + 1 WHERE book = {n}",
    "DELETE FROM loans WHERE renewals > 2",
    "INSERT INTO fees (member, amount, paid) VALUES ({n}, 0.25, '2025-06-01')",
    "UPDATE rooms SET seats = {n} WHERE id = 1",
    "INSERT INTO searches (member, phrase) VALUES ({n}, 'b')",
    "DELETE FROM searches WHERE member = {n}",
]
COMMON = [
    "ALTER TABLE members ADD phone varchar(20)",
    "ALTER TABLE books ADD copies int NOT NULL DEFAULT 1",
    "CREATE INDEX by_due ON loans (due)",
    "ALTER TABLE members DROP note",
    "ALTER TABLE books RENAME COLUMN summary TO abstract",
    "ALTER TABLE fees ADD reason text",
    "ALTER TABLE searches ADD hits int DEFAULT 0",
    "ALTER TABLE members ALTER visits SET DEFAULT 1",
    "ALTER TABLE reviews ADD CONSTRAINT few CHECK (stars < 9)",
    "UPDATE members SET phone = CONCAT('+', id)",
    "ALTER TABLE loans DROP allowed",
    "UPDATE languages SET id = 7 WHERE id = 2",
    "DELETE FROM members WHERE id = 7",
    "ALTER TABLE searches RENAME COLUMN hits TO results",
    "TRUNCATE searches",
    "ALTER TABLE members DROP phone, ADD phone bigint",
    "ALTER TABLE reviews DROP CONSTRAINT few",
    "DELETE FROM books WHERE id = 9",
    "ALTER TABLE fees DROP reason",
    "ALTER TABLE languages ADD code char(2) DEFAULT 'en'",
]
POSTGRES = [
    "ALTER TABLE loans ALTER renewals TYPE bigint",
    "ALTER TABLE members ALTER name TYPE text",
    "ALTER TABLE fees ALTER amount TYPE numeric(12, 4)",
    "ALTER TYPE audience ADD VALUE 'senior'",
    "ALTER TYPE audience RENAME VALUE 'adult' TO 'grown'",
    "DROP TABLE fees_2023",
    "CREATE TABLE fees_2026 PARTITION OF fees FOR VALUES FROM ('2026-01-01') TO ('2027-01-01')",
    "ALTER TABLE fees DETACH PARTITION fees_2024",
    "ALTER TABLE fees ATTACH PARTITION fees_2024 FOR VALUES FROM ('2024-01-01') TO ('2025-01-01')",
    "VACUUM FULL members",
    "ALTER TABLE members ALTER joined TYPE timestamptz",
    "ALTER TABLE books ADD luck float8 DEFAULT random()",
    "UPDATE loans SET due = 'infinity' WHERE id = 1 OR renewals = 0",
    "ALTER TABLE loans REPLICA IDENTITY FULL",
    "ALTER TABLE reviews ALTER stars TYPE int",
    """CREATE TABLE new (LIKE languages INCLUDING ALL); INSERT INTO new SELECT * FROM languages;
    ALTER TABLE languages RENAME TO old; ALTER TABLE new RENAME TO languages""",
    "CREATE TABLE halls (PRIMARY KEY (id)) INHERITS (rooms); INSERT INTO halls VALUES (1, 300)",
    "TRUNCATE studios",
    "ALTER TABLE members ALTER email TYPE bytea USING email::bytea",
    "ALTER TABLE loans DROP CONSTRAINT loans_pkey, ADD PRIMARY KEY (id, book)",
]
MYSQL = [
    "ALTER TABLE loans MODIFY renewals bigint DEFAULT 0",
    "ALTER TABLE members MODIFY name text",
    "ALTER TABLE fees MODIFY amount decimal(12, 4)",
    "ALTER TABLE books MODIFY audience enum('baby', 'child', 'teen', 'adult')",
    "UPDATE members SET id = 99, sponsor = NULL WHERE id = 1",
    "ALTER TABLE fees DROP PARTITION p2023",
    "ALTER TABLE fees ADD PARTITION (PARTITION p2026 VALUES LESS THAN (2027))",
    "ALTER TABLE fees TRUNCATE PARTITION p2024",
    "ALTER TABLE languages CONVERT TO CHARACTER SET utf8mb4",
    "OPTIMIZE TABLE members",
    "ALTER TABLE members MODIFY joined datetime(6)",
    "ALTER TABLE books ADD luck double DEFAULT 0.5 FIRST",
    "UPDATE members SET active = 2 WHERE id = 3",
    "SET binlog_format = STATEMENT; USE mysql; UPDATE shop.titles SET title = UPPER(title)",
    "ALTER TABLE reviews MODIFY stars int",
    """CREATE TABLE new LIKE rooms; ALTER TABLE new ADD floor int;
    INSERT INTO new (id, seats) SELECT * FROM rooms; RENAME TABLE rooms TO old, new TO rooms""",
    """SET foreign_key_checks = 0;
    ALTER TABLE loans ADD FOREIGN KEY (book) REFERENCES books (id) ON DELETE CASCADE""",
    "DELETE FROM books WHERE id = 11",
    "SET foreign_key_checks = 0; DELETE FROM members WHERE id = 20",
    "ALTER TABLE votes DROP PRIMARY KEY, ADD PRIMARY KEY (id, member)",
]
# The migrations that a target gets first.
WIDER_TARGETS = {
    r"loans \w+ renewals": "ALTER TABLE report.loans ALTER renewals TYPE bigint",
    r"fees \w+ amount": "ALTER TABLE report.fees ALTER amount TYPE numeric(12, 4)",
    r"reviews \w+ stars": "ALTER TABLE report.reviews ALTER stars TYPE int",
}
# After these, a person creates the view, the target and the sink of the table again.
BREAKING = [
    r"(members) DROP (note|phone)",
    r"(loans) DROP allowed",
    r"(members) \w+ (joined|email) ",
    r"(loans|votes) DROP .* ADD PRIMARY KEY",
]
# After these, a person accepts NULL for a value that does not fit.
MISFITS = [r"(loans) SET due", r"(members) SET active"]
# A sink needs a key, so it reads these tables through their views.
KEYLESS = {
    "searches": ("SELECT member, COUNT(phrase) AS n FROM shop.searches GROUP BY member", "member"),
    "rooms": ("SELECT id, MAX(seats) AS seats FROM shop.rooms GROUP BY id", "id"),
}
COLUMNS = """SELECT attname, format_type(atttypid, atttypmod) FROM pg_attribute
    WHERE attrelid = '{}'::regclass AND attnum > 0 ORDER BY attnum"""
KEY = """SELECT column_name FROM information_schema.key_column_usage
    WHERE table_schema = 'shop' AND table_name = '{}' ORDER BY ordinal_position"""
DEADLOCKS = (psycopg.errors.DeadlockDetected, pymysql.OperationalError, pymysql.IntegrityError)


def connect(mirror, target, table):
    """Gives a table a view, and a sink into a new table of the target."""
    query, key = KEYLESS.get(table, (f"SELECT * FROM shop.{table}", None))
    mirror.sql(f"CREATE MATERIALIZED VIEW of_{table} AS {query}")
    relation = f"of_{table}" if key else f"shop.{table}"
    key = key or ", ".join(name for (name,) in mirror.sql(KEY.format(table)))
    columns = ", ".join(" ".join(column) for column in mirror.sql(COLUMNS.format(relation)))
    target.sql(f"""DROP TABLE IF EXISTS report.{table};
        CREATE TABLE report.{table} ({columns}, PRIMARY KEY ({key}))""")
    mirror.sql(f"CREATE SINK to_{table} FROM {relation} {target.jdbc(f'report.{table}')}")


def apply(migration, mirror, target):
    def tables(patterns):
        return [found[1] for pattern in patterns if (found := re.search(pattern, migration))]

    print(migration, flush=True)
    for pattern, statement in WIDER_TARGETS.items():
        if re.search(pattern, migration):
            target.sql(statement)
    mirror.server.sql(migration)
    for table in tables(MISFITS):
        mirror.sql(f"ALTER SOURCE shop ALTER TABLE {table} SET ('on-error' = 'null')")
    for table in tables(BREAKING):
        mirror.sql(f"DROP SINK to_{table}; DROP MATERIALIZED VIEW of_{table}")
        mirror.flush()
        connect(mirror, target, table)
    # Other migrations meet a table that is still being copied.
    if random.random() < 0.3:
        mirror.flush()


def migrate(server, target, rainstorm, schema, migrations):
    server.sql((Path(__file__).parent / "library" / schema).read_text())
    target.sql("CREATE SCHEMA report")
    rainstorm.slots = 64

    def write(has_ended):
        while not has_ended.wait(0.05):
            with suppress(*DEADLOCKS):
                server.sql(random.choice(LOAD).format(n=random.randint(1, 50)))

    with closing(Mirrored(server, rainstorm)) as mirror:
        mirror.create(more=NATIVE)
        sources = mirror.sql("SHOW SOURCES")
        assert {row[3] for row in sources} == {"running"}
        tables = [row[1].removeprefix("shop.") for row in sources]
        mirror.sql("SET 'parallelism.default' = '1'")
        for name, query in VIEWS.items():
            mirror.sql(f"CREATE MATERIALIZED VIEW {name} AS {query}")
        for table in tables:
            connect(mirror, target, table)
        with running(write):
            for pair in zip(COMMON, migrations, strict=True):
                for migration in pair:
                    apply(migration, mirror, target)
            # Some migrations store a value that does not fit its column.
            found = mirror.sql("VERIFY SOURCE shop")
            lossy = {table for table, result, *_ in found if result == "lost"}
            assert lossy <= {"shop.loans", "shop.members"}, found
            for table, result, *_ in found:
                assert result in (("different", "lost") if table in lossy else ("equal",)), found
            for name in VIEWS:
                assert mirror.verify(f"MATERIALIZED VIEW {name}") == {}
        for name, query in VIEWS.items():
            mirror.assert_same(query, f"SELECT * FROM {name}")
        mirror.assert_same("SELECT id, abstract, copies, luck FROM shop.books")
        mirror.assert_same("SELECT id, abstract FROM books", "SELECT id, summary FROM of_books")
        mirror.assert_same("SELECT id, code FROM shop.languages")
        states = mirror.sql("SELECT name, state, error FROM rainstorm.pipelines")
        assert [row for row in states if row[1:] != ("running", None)] == []
        for table in tables:
            assert mirror.verify(f"MATERIALIZED VIEW of_{table}") == {}, table
            assert mirror.verify(f"SINK to_{table}") == {}, table


@pytest.mark.long
def test_forty_migrations_of_postgres(postgres, rainstorm):
    migrate(postgres, postgres, rainstorm, "postgres.sql", POSTGRES)


@pytest.mark.long
def test_forty_migrations_of_mysql(mysql, postgres, rainstorm):
    migrate(mysql, postgres, rainstorm, "mysql.sql", MYSQL)
