"""A mirror gives the answers of its database, or says why it does not."""

from contextlib import closing
from decimal import Decimal

import pytest
from host import wait_until
from mirror import NATIVE, Mirrored

DIFFERS = "the result may differ from the database's"


@pytest.fixture
def pg(postgres, rainstorm):
    with closing(Mirrored(postgres, rainstorm)) as mirror:
        yield mirror


@pytest.fixture
def my(mysql, rainstorm):
    with closing(Mirrored(mysql, rainstorm)) as mirror:
        yield mirror


def test_native_types_behave_as_in_postgres_and_others_warn(postgres, pg):
    virtual = "VIRTUAL" if postgres.version >= 18 else "STORED"
    postgres.sql(f"""CREATE TYPE size AS ENUM ('small', 'large');
        CREATE DOMAIN cents AS numeric(8, 2);
        CREATE TABLE t (id int PRIMARY KEY, u uuid, j jsonb, i interval, c char(5), m money,
          d cents, w numeric(50, 2), s size, a inet, g int GENERATED ALWAYS AS (id * 2) STORED,
          v int GENERATED ALWAYS AS (id) {virtual})""")
    insert = """INSERT INTO t VALUES ({}, 'A0EEBC99-9C0B-4EF8-BB6D-6BB9BD380A11', '{}', '{}', 'ab',
        {}, 1.5, 10, '{}', '192.0.2.9')"""
    postgres.sql(insert.format(1, '{"n": 1.0}', "1 day", 9, "small"))
    assert "'v'" in pg.create(more=NATIVE)
    pg.sql(f"CREATE SOURCE old {postgres.source()} FOR ALL TABLES")
    postgres.sql(insert.format(2, '{"n": 1}', "24 hours", 1000, "large"))
    pg.rainstorm.close()
    pg.database.start()
    pg.connection = pg.database.connect()
    for query in [
        "SELECT id FROM shop.t WHERE u = 'A0EEBC99-9C0B-4EF8-BB6D-6BB9BD380A11'",
        "SELECT COUNT(DISTINCT j), COUNT(DISTINCT i) FROM shop.t",
        "SELECT id FROM shop.t WHERE i > INTERVAL '3' HOUR",
        "SELECT id FROM shop.t WHERE c = 'ab' AND c LIKE 'a%'",
        "SELECT id FROM shop.t WHERE rpad(c, 5) LIKE 'ab %'",
        "SELECT id FROM shop.t ORDER BY m LIMIT 1",
        "SELECT SUM(d), SUM(w) FROM shop.t",
        "SELECT id FROM shop.t WHERE s = 'small'",
        "SELECT id FROM shop.t ORDER BY s LIMIT 1",
        *["SELECT g FROM shop.t"] * (postgres.version >= 18),
    ]:
        pg.assert_same(query)
        assert pg.warnings(query) == "", query
    pg.sql("CREATE VIEW sizes AS SELECT s AS size FROM old.t")
    for query, column in [
        ("SELECT id FROM old.t ORDER BY s", "s"),
        ("SELECT MAX(size) FROM sizes", "s"),
        ("SELECT id FROM shop.t WHERE a > '192.0.2.10'", "a"),
        ("SELECT id FROM shop.t WHERE c = 'ab '", "c"),
        ("SELECT id FROM shop.t WHERE c LIKE '%b'", "c"),
        ("SELECT MIN(x) FROM old.t, UNNEST(ARRAY[s]) AS z (x)", "s"),
        ("SELECT id FROM old.t WHERE c = 'ab'", "c"),
        ("SELECT j FROM old.t GROUP BY j", "j"),
        ("CREATE MATERIALIZED VIEW v AS SELECT 1 AS n FROM old.t x JOIN old.t y ON x.i = y.i", "i"),
    ]:
        warnings = pg.warnings(query)
        assert DIFFERS in warnings and f"'{column}'" in warnings, query
    assert pg.warnings("SELECT * FROM old.t") == ""
    pg.sql("SET 'table.sql-dialect' = 'postgres'")
    for condition in ("c = 'ab '", "c LIKE '%b'", "concat(c, '.') = 'ab   .'"):
        query = f"SELECT id FROM shop.t WHERE {condition}"
        pg.assert_same(query)
        assert pg.warnings(query) == "", query


def test_the_key_of_a_mirror_determines_its_other_columns(postgres, pg):
    postgres.sql("""CREATE TABLE customers (id int PRIMARY KEY, name text);
        CREATE TABLE orders (id int PRIMARY KEY, customer int);
        INSERT INTO customers VALUES (1, 'ada'); INSERT INTO orders VALUES (1, 1), (2, 1)""")
    pg.create()
    query = """SELECT c.id, c.name, count(*) AS n
        FROM shop.customers c JOIN shop.orders o ON o.customer = c.id GROUP BY c.id"""
    pg.sql("SET 'table.sql-dialect' = 'postgres'")
    pg.sql(f"CREATE MATERIALIZED VIEW v AS {query}")
    postgres.sql("UPDATE customers SET name = 'bea'")
    pg.assert_same(query, "SELECT * FROM v")


def test_a_parent_has_its_inherited_rows(postgres, pg):
    postgres.sql("""CREATE TABLE parent (id int PRIMARY KEY, n int);
        CREATE TABLE child (more text, PRIMARY KEY (id)) INHERITS (parent);
        INSERT INTO parent VALUES (1, 1); INSERT INTO child VALUES (1, 2, 'a'), (2, 3, 'b')""")
    pg.create()
    for change in [
        "SELECT",
        "UPDATE parent SET n = n + 10 WHERE id = 1",
        "DELETE FROM child WHERE id = 1",
        "TRUNCATE ONLY parent",
        "ALTER TABLE child NO INHERIT parent",
    ]:
        postgres.sql(change)
        pg.assert_same("SELECT * FROM shop.parent")
        pg.assert_same("SELECT * FROM shop.child")


def test_a_value_that_does_not_fit_affects_only_its_readers(postgres, pg):
    for table in ("t", "nulls", "skips", "fails", "texts", "without"):
        postgres.sql(f"""CREATE TABLE {table} (id int PRIMARY KEY, rate numeric, due date);
            INSERT INTO {table} VALUES (1, 0.25, '2024-01-01')""")
    pg.create("""TABLES (t, nulls WITH ('on-error' = 'null'), skips WITH ('on-error' = 'skip'),
        fails WITH ('on-error' = 'fail'), texts WITH ('column-types' = 'due STRING'),
        without WITH ('exclude-columns' = 'due'))""")
    pg.sql("CREATE MATERIALIZED VIEW ids AS SELECT id FROM shop.t")
    pg.sql("CREATE MATERIALIZED VIEW dues AS SELECT COUNT(due) AS n FROM shop.t")
    for table in ("t", "nulls", "skips", "texts", "without"):
        postgres.sql(f"INSERT INTO {table} VALUES (2, 1, 'infinity')")
    pg.assert_same("SELECT id FROM shop.t", "SELECT * FROM ids")
    assert "'infinity'" in pg.warnings("SELECT due FROM shop.t")
    pg.sql("SET 'read.on-timeout' = 'warn'")
    assert "column 'due'" in pg.warnings("SELECT * FROM dues")
    assert pg.sql("SELECT * FROM dues") == [(1,)]
    assert pg.sql("SELECT id FROM shop.nulls WHERE due IS NULL") == [(2,)]
    assert pg.sql("SELECT id FROM shop.skips") == [(1,)]
    pg.assert_same("SELECT CAST(due AS text) FROM texts", "SELECT due FROM shop.texts")
    pg.assert_same("SELECT id, rate FROM without", "SELECT * FROM shop.without")

    postgres.sql("UPDATE t SET due = '2030-01-01', rate = 1 / 3.0 WHERE id = 2")
    # This session reads the earlier rows of the view until its job has restarted.
    wait_until("the view has recovered", lambda: pg.sql("SELECT * FROM dues") == [(2,)])
    assert "'0.33333333333333333333'" in pg.warnings("SELECT rate FROM shop.t")
    pg.sql("ALTER SOURCE shop ALTER TABLE t SET ('column-types' = 'rate DOUBLE')")
    assert pg.sql("SELECT rate FROM shop.t WHERE id = 2") == [(1 / 3,)]

    postgres.sql("UPDATE fails SET rate = 1e-19")
    assert "does not fit DECIMAL(38, 18)" in pg.warnings("FLUSH SOURCE shop")
    assert pg.sql("SELECT rate FROM shop.fails") == [(Decimal("0.25"),)]


def test_values_of_mysql_are_converted_and_compared_as_there(mysql, my):
    charsets = {"latin2": "Č", "cp1251": "Ж", "utf16": "😀", "ucs2": "é", "sjis": "語", "gbk": "语"}
    columns = ", ".join(f"{name}_text varchar(9) CHARSET {name}" for name in charsets)
    values = ", ".join(f"'{text}'" for text in charsets.values())
    mysql.sql(f"""CREATE TABLE t (id int PRIMARY KEY, active tinyint(1), name varchar(9),
        {columns});
        INSERT INTO t VALUES (1, 1, 'b', {values});
        CREATE TABLE heap (n int, twice int AS (n * 2));
        INSERT INTO heap (n) VALUES (1), (1), (2)""")
    my.create(more=NATIVE)
    mysql.sql(f"INSERT INTO t VALUES (2, 0, 'a', {values}); DELETE FROM heap WHERE n = 1 LIMIT 1")
    for query in [
        "SELECT * FROM shop.t",
        "SELECT * FROM shop.heap",
        "SELECT id FROM shop.t WHERE active = 1",
        "SELECT id FROM shop.t WHERE active IN (0, 2) OR active > 1",
        "SELECT SUM(active) FROM shop.t",
        "SELECT GROUP_CONCAT(id, active ORDER BY id DESC SEPARATOR '-') FROM shop.t",
    ]:
        my.assert_same(query)
    assert DIFFERS in my.warnings("SELECT id FROM shop.t WHERE name = 'A'")


def test_foreign_keys_of_mysql_cascade_in_the_mirror(mysql, my):
    cascade = "ON UPDATE CASCADE ON DELETE CASCADE"
    mysql.sql(f"""CREATE TABLE a (id int PRIMARY KEY, code varchar(9) UNIQUE);
        CREATE TABLE b (id int PRIMARY KEY, FOREIGN KEY (id) REFERENCES a (id) {cascade});
        CREATE TABLE c (id int PRIMARY KEY, b int,
          FOREIGN KEY (b) REFERENCES b (id) ON UPDATE CASCADE ON DELETE SET NULL);
        CREATE TABLE heap (a int, FOREIGN KEY (a) REFERENCES a (id) {cascade});
        CREATE TABLE coded (id int PRIMARY KEY, code varchar(9),
          FOREIGN KEY (code) REFERENCES a (code) {cascade});
        CREATE TABLE tree (id int PRIMARY KEY, up int,
          FOREIGN KEY (up) REFERENCES tree (id) ON DELETE CASCADE);
        INSERT INTO a VALUES (1, 'a'), (2, 'b'), (3, 'c'), (4, 'd'), (5, 'e');
        INSERT INTO b SELECT id FROM a; INSERT INTO c SELECT id, id FROM a;
        INSERT INTO heap SELECT x.id FROM a x, a y; INSERT INTO coded SELECT id, UPPER(code) FROM a;
        INSERT INTO tree VALUES (1, NULL), (2, 1), (3, 2), (4, NULL)""")
    my.create()
    for change in [
        "DELETE FROM a WHERE id = 1; DELETE FROM tree WHERE id = 1",
        "UPDATE a SET id = id + 1 ORDER BY id DESC",
        """BEGIN; INSERT INTO c VALUES (9, 3); DELETE FROM a WHERE id = 3;
        INSERT INTO a VALUES (3, 'x'); INSERT INTO b VALUES (3);
        INSERT INTO c VALUES (8, 3); COMMIT""",
        "REPLACE INTO a VALUES (4, 'y')",
        "SET foreign_key_checks = 0; DELETE FROM a WHERE id = 5",
    ]:
        mysql.sql(change)
        for table in ("a", "b", "c", "heap", "coded", "tree"):
            my.assert_same(f"SELECT * FROM shop.{table}")
