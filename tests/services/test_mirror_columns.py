"""A source follows changes of columns without a new copy, and mirrors a part of a table."""

import re
from contextlib import closing

import pytest
from database import running
from host import wait_until
from mirror import NATIVE, Mirrored


@pytest.fixture(params=["postgres", "mysql"])
def server(request):
    return request.getfixturevalue(request.param)


def generation(mirror, table):
    """Returns the number of the copy that is served."""
    mirror.flush()
    return int(
        re.search(r"_source-\w+-\d+-(\d+)", str(mirror.sql(f"SHOW CREATE TABLE shop.{table}")))[1]
    )


def test_a_column_is_renamed_and_dropped_under_views(server, rainstorm):
    server.sql("CREATE TABLE t (id int PRIMARY KEY, unused int, n int, note text)")
    server.sql("INSERT INTO t VALUES (1, 0, 10, 'a'), (2, 0, 20, 'b')")
    with closing(Mirrored(server, rainstorm)) as mirror:
        mirror.create()
        mirror.sql(
            "CREATE MATERIALIZED VIEW sums AS SELECT note, SUM(n) AS n FROM shop.t GROUP BY note"
        )
        mirror.sql("CREATE VIEW plain AS SELECT id, n FROM shop.t; CREATE INDEX ON shop.t (n)")
        mirror.sql("ALTER TABLE shop.t SET HISTORY = INTERVAL '1' HOUR")
        server.sql("""UPDATE t SET n = 11 WHERE id = 1; ALTER TABLE t RENAME COLUMN n TO amount;
            INSERT INTO t VALUES (3, 0, 30, 'a'); ALTER TABLE t DROP COLUMN unused;
            ALTER TABLE t RENAME COLUMN id TO code; UPDATE t SET code = 4 WHERE code = 2""")
        assert generation(mirror, "t") == 1
        for change in "INSERT INTO t VALUES (5, 50, 'b')", "ALTER TABLE t ADD n int DEFAULT 7":
            server.sql(change)
            mirror.assert_same("SELECT * FROM shop.t")
            mirror.assert_same("SELECT code FROM shop.t WHERE amount = 30")
            mirror.assert_same("SELECT code, amount FROM t", "SELECT id, n FROM plain")
            mirror.assert_same(
                "SELECT note, SUM(amount) FROM t GROUP BY note", "SELECT * FROM sums"
            )
            assert mirror.verify("SOURCE shop") == {}


def test_views_follow_a_renaming_that_comes_with_a_new_copy(server, rainstorm):
    server.sql("CREATE TABLE t (id int PRIMARY KEY, n int); INSERT INTO t VALUES (1, 10)")
    with closing(Mirrored(server, rainstorm)) as mirror:
        mirror.create()
        mirror.sql("CREATE MATERIALIZED VIEW v AS SELECT id, n FROM shop.t")
        if hasattr(server, "jdbc"):
            server.sql("ALTER TABLE t RENAME n TO m; ALTER TABLE t ALTER m TYPE bigint")
        else:
            server.sql("ALTER TABLE t CHANGE n m bigint")
        server.sql("INSERT INTO t VALUES (2, 5000000000)")
        mirror.assert_same("SELECT id, m FROM t", "SELECT id, n FROM v")
        # A column that takes the name of a dropped one takes its place in views too.
        server.sql("""ALTER TABLE t ADD later bigint DEFAULT 3;
            ALTER TABLE t DROP COLUMN m; ALTER TABLE t RENAME COLUMN later TO m""")
        wait_until("the view has the column", lambda: mirror.sql("SELECT SUM(n) FROM v") == [(6,)])


@pytest.mark.parametrize(
    ("of_postgres", "of_mysql"),
    [
        (
            "RENAME a TO x; ALTER TABLE t ADD a int DEFAULT 9",
            "RENAME COLUMN a TO x, ADD a int DEFAULT 9",
        ),
        (
            "RENAME a TO x; ALTER TABLE t RENAME b TO a; ALTER TABLE t RENAME x TO b",
            "RENAME COLUMN a TO b, RENAME COLUMN b TO a",
        ),
        ("DROP b; ALTER TABLE t RENAME a TO b", "DROP b, CHANGE a b int"),
    ],
    ids=["added", "swapped", "dropped"],
)
def test_a_view_keeps_its_column_when_names_are_used_again(
    server, rainstorm, of_postgres, of_mysql
):
    server.sql(
        "CREATE TABLE t (id int PRIMARY KEY, a int, b int); INSERT INTO t VALUES (1, 10, 20)"
    )
    with closing(Mirrored(server, rainstorm)) as mirror:
        mirror.create()
        mirror.sql("CREATE MATERIALIZED VIEW v AS SELECT id, a FROM shop.t")
        mirror.sql("CREATE VIEW plain AS SELECT id, a FROM shop.t")
        server.sql(f"ALTER TABLE t {of_postgres if hasattr(server, 'jdbc') else of_mysql}")
        server.sql("UPDATE t SET id = 2")
        for step in "FLUSH", "ALTER SOURCE shop REFRESH TABLE t":
            mirror.flush()
            mirror.sql(step)
            mirror.assert_same("SELECT * FROM shop.t")
            assert mirror.sql("SELECT * FROM v UNION ALL SELECT * FROM plain") == [(2, 10)] * 2


def test_an_excluded_column_stays_out_under_a_new_name(server, rainstorm):
    server.sql("CREATE TABLE t (id int PRIMARY KEY, secret text); INSERT INTO t VALUES (1, 's')")
    with closing(Mirrored(server, rainstorm)) as mirror:
        mirror.create("TABLES (t WITH ('exclude-columns' = 'secret'))")
        server.sql("ALTER TABLE t RENAME COLUMN secret TO other; INSERT INTO t VALUES (2, 's')")
        for step in "FLUSH", "ALTER SOURCE shop REFRESH TABLE t":
            mirror.flush()
            mirror.sql(step)
            mirror.assert_same("SELECT id FROM t", "SELECT * FROM shop.t")


@pytest.mark.variants
@pytest.mark.parametrize("key", ["PRIMARY KEY", ""])
def test_a_default_and_more_digits_need_no_copy(postgres, rainstorm, key):
    postgres.sql(f"""CREATE TABLE t (id int {key}, price numeric(5, 2), unused int);
        ALTER TABLE t REPLICA IDENTITY FULL; INSERT INTO t VALUES (1, 10, 1), (2, 20, 2)""")
    with closing(Mirrored(postgres, rainstorm)) as mirror:
        mirror.create(more=NATIVE)
        mirror.sql("CREATE MATERIALIZED VIEW dear AS SELECT MAX(price) FROM shop.t")
        postgres.sql("""ALTER TABLE t ADD size text DEFAULT 'm', ADD due date DEFAULT '2030-01-02';
            ALTER TABLE t ALTER price TYPE numeric(12, 2), DROP unused;
            INSERT INTO t VALUES (3, 1500, NULL, NULL)""")
        mirror.sql(
            "FLUSH SOURCE shop; CREATE MATERIALIZED VIEW sizes AS SELECT id, size FROM shop.t"
        )
        postgres.sql("UPDATE t SET size = 'l' WHERE id = 1")
        assert generation(mirror, "t") == 1
        for step in "FLUSH", "ALTER SOURCE shop REFRESH TABLE t":
            mirror.assert_same("SELECT MAX(price) FROM t", "SELECT * FROM dear")
            mirror.sql(step)
            postgres.sql("DELETE FROM t WHERE id = 2; UPDATE t SET price = price + 1")
            mirror.assert_same("SELECT * FROM shop.t")
            mirror.assert_same("SELECT id, size FROM t", "SELECT * FROM sizes")


def test_a_publication_and_grants_choose_columns_and_rows(postgres, rainstorm):
    user = f"reader_{postgres.database}"
    postgres.sql(f"""CREATE TABLE t (id int PRIMARY KEY, secret text, n int, denied text);
        INSERT INTO t SELECT n, 's', n, 'd' FROM generate_series(1, 9) n;
        CREATE PUBLICATION part FOR TABLE t (id, n, denied) WHERE (id < 5 OR id > 100);
        CREATE ROLE {user} LOGIN REPLICATION; GRANT SELECT (id, secret, n) ON t TO {user}""")
    with closing(Mirrored(postgres, rainstorm)) as mirror:
        source = postgres.source("'debezium.publication.name' = 'part'", user)
        warnings = mirror.warnings(f"CREATE SOURCE shop {source} FOR TABLES (t)")
        assert "column list lacks it" in warnings
        assert "lacks the SELECT privilege" in warnings
        postgres.sql("""UPDATE t SET n = 0; UPDATE t SET id = 50 WHERE id = 1;
            UPDATE t SET id = 101 WHERE id = 9; DELETE FROM t WHERE id IN (2, 6)""")
        mirror.assert_same("SELECT id, n FROM t WHERE id < 5 OR id > 100", "SELECT * FROM shop.t")
        assert mirror.verify("SOURCE shop") == {}
        postgres.sql("ALTER PUBLICATION part SET TABLE t (id, n) WHERE (id > 3)")
        mirror.assert_same("SELECT id, n FROM t WHERE id > 3", "SELECT * FROM shop.t")


@pytest.mark.variants
@pytest.mark.parametrize("collation", ["utf8mb4_0900_ai_ci", "utf8mb4_general_ci", "utf8mb4_bin"])
def test_a_cascade_finds_each_spelling_of_a_text_key(mysql, rainstorm, collation):
    text = f"varchar(9) COLLATE {collation}"
    mysql.sql(f"""CREATE TABLE carts (id {text} PRIMARY KEY);
        CREATE TABLE items (id int PRIMARY KEY, cart {text},
            FOREIGN KEY (cart) REFERENCES carts (id) ON DELETE CASCADE ON UPDATE CASCADE);
        CREATE TABLE notes (id int PRIMARY KEY,
            FOREIGN KEY (id) REFERENCES items (id) ON DELETE CASCADE);
        INSERT INTO carts VALUES ('ab'), ('Cd'), ('ef'), ('gh'), ('ij');
        INSERT IGNORE INTO items VALUES (1, 'ab'), (2, 'AB'), (3, 'aB'), (4, 'ab '), (5, 'cd'),
            (6, 'Cd'), (7, 'ef'), (8, 'gh'), (9, 'ij'); INSERT INTO notes SELECT id FROM items""")
    with closing(Mirrored(mysql, rainstorm)) as mirror:
        mirror.create()
        for change in [
            "DELETE FROM carts WHERE id = 'ab'",
            "INSERT IGNORE INTO items VALUES (10, 'eF'), (11, 'ef '); "
            "DELETE FROM carts WHERE id = 'ef'",
            "UPDATE carts SET id = 'xY' WHERE id = 'Cd'; DELETE FROM carts WHERE id = 'xY'",
        ]:
            mysql.sql(change)
            mirror.assert_same("SELECT * FROM shop.items")
            mirror.assert_same("SELECT * FROM shop.notes")
        assert generation(mirror, "items") == 1
        mysql.sql("INSERT IGNORE INTO items VALUES (12, 'ǵh'); DELETE FROM carts WHERE id = 'gh'")
        mirror.assert_same("SELECT * FROM shop.items")
        mirror.assert_same("SELECT * FROM shop.notes")


def test_a_copy_finishes_while_cascades_cannot_be_applied(mysql, rainstorm):
    numbers = (
        "WITH RECURSIVE s (i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM s WHERE i < 900) SELECT"
    )
    mysql.sql(f"""CREATE TABLE carts (id varchar(9) PRIMARY KEY);
        CREATE TABLE items (id int PRIMARY KEY, cart varchar(9),
            FOREIGN KEY (cart) REFERENCES carts (id) ON DELETE CASCADE);
        INSERT INTO carts {numbers} CONCAT('é', i) FROM s;
        INSERT INTO items {numbers} a.i * 30 + b.i, CONCAT('é', a.i)
            FROM s a, s b WHERE b.i <= 30""")
    with closing(Mirrored(mysql, rainstorm)) as mirror:
        mirror.create()
        mirror.sql("CREATE MATERIALIZED VIEW v AS SELECT COUNT(*) FROM shop.items")
        mirror.sql("SET 'read.on-timeout' = 'warn'")

        def delete(has_ended):
            while not has_ended.wait(0.05):
                mysql.sql("INSERT INTO carts VALUES ('è'); DELETE FROM carts WHERE id = 'è'")

        with running(delete):
            for left in 899, 898:
                mysql.sql(f"DELETE FROM carts WHERE id = 'é{left + 1}'")
                expected = [(30 * left,)]
                wait_until(
                    "the view follows", lambda rows=expected: mirror.sql("SELECT * FROM v") == rows
                )
        mirror.assert_same("SELECT COUNT(*) FROM items", "SELECT * FROM v")
