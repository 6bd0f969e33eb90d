"""Results that depend on the order of rows, on the time, on cached plans, or on rows that fail."""

import time

import psycopg
import pytest
from database import Database


@pytest.fixture
def database(rainstorm):
    rainstorm.environment["RAINSTORM_PG_DIALECT"] = "postgres"
    return Database(rainstorm)


@pytest.fixture
def db(database):
    with database.connect() as connection:
        yield connection


def rows(db, sql):
    return db.execute(sql).fetchall()


def value(db, sql):
    ((found,),) = rows(db, sql)
    return found


def change(db, *statements):
    for sql in statements:
        db.execute(sql)
        db.execute("FLUSH")


def test_the_aggregates_of_a_group_share_one_order(db):
    change(
        db,
        "CREATE TABLE lines (id int PRIMARY KEY, shelf int, product text, cents int)",
        "INSERT INTO lines VALUES (1, 1, 'tea', 3), (2, 1, 'kettle', 40), (3, 2, 'mug', 9),"
        " (4, 1, NULL, 5), (5, 2, 'jar', NULL)",
        """CREATE MATERIALIZED VIEW v AS SELECT array_agg(product) AS products,
            jsonb_agg(cents) AS prices, string_agg(id::text, ',') AS ids,
            array_agg(10 / (id - 1)) FILTER (WHERE id > 1) AS shares,
            array_agg(product ORDER BY shelf) AS shelved, array_agg(cents ORDER BY shelf) AS costs,
            first_value(product ORDER BY shelf) AS first, first_value(cents ORDER BY shelf) AS cost
            FROM lines""",
    )
    for sql in "UPDATE lines SET cents = 1 WHERE id = 3", "DELETE FROM lines WHERE id = 4":
        change(db, sql)
        ((products, prices, ids, shares, shelved, costs, *first),) = rows(db, "SELECT * FROM v")
        ids = [int(text) for text in ids.split(",")]
        stored = {row[0]: row[1:] for row in rows(db, "SELECT id, product, cents FROM lines")}
        assert list(zip(products, prices, strict=True)) == [stored[key] for key in ids]
        assert shares == [10 // (key - 1) for key in ids if key > 1]
        assert set(zip(shelved, costs, strict=True)) == set(stored.values())
        assert first == [shelved[0], costs[0]]


def test_nested_values_share_that_order(db):
    change(
        db,
        "CREATE TABLE t (id int PRIMARY KEY, name text)",
        "INSERT INTO t VALUES (1, 'c'), (2, NULL), (3, 'a')",
        "SET 'table.sql-dialect' = 'default'",
        """CREATE MATERIALIZED VIEW v AS SELECT ARRAY_AGG(ARRAY[ROW(0, name)]) AS names,
            ARRAY_AGG(id) AS ids FROM t""",
    )
    pairs = "SELECT ids[1], names[1][1].c1, ids[2], names[2][1].c1 FROM v"
    assert rows(db, pairs) == [(2, None, 3, "a")]


@pytest.mark.parametrize("migration", ["DROP COLUMN remark", "ADD COLUMN more int DEFAULT 1"])
def test_a_join_does_not_find_a_row_that_is_deleted_after_a_migration(db, migration):
    change(
        db,
        "CREATE TABLE users (id int PRIMARY KEY, name text)",
        "CREATE TABLE roles (holder int, role text, remark text)",
        "INSERT INTO roles VALUES (1, 'admin', 'a'), (1, 'reader', 'b'), (9, 'guest', 'c')",
        "DELETE FROM roles WHERE holder = 9",
        "CREATE MATERIALIZED VIEW v AS SELECT name, role FROM users JOIN roles ON holder = id",
        "INSERT INTO users VALUES (2, 'Bo')",
        f"ALTER TABLE roles {migration}",
        "DELETE FROM roles WHERE role = 'admin'",
        "INSERT INTO users VALUES (1, 'Al')",
    )
    assert rows(db, "SELECT * FROM v") == [("Al", "reader")]


def test_sequences_follow_order_by_and_limit(db):
    db.execute("CREATE SEQUENCE s; CREATE TABLE t (id int PRIMARY KEY, day int)")
    db.execute("INSERT INTO t SELECT g, 9001 - g FROM generate_series(1, 9000) AS g")
    for numbered in (
        "SELECT day, nextval('s') AS n FROM t ORDER BY day",
        "SELECT t.day, nextval('s') AS n FROM t ORDER BY -id",
        "SELECT day, nextval('s') AS n FROM (SELECT * FROM t ORDER BY day) AS sorted",
        "SELECT day, nextval('s') AS n FROM t GROUP BY day ORDER BY 1",
    ):
        db.execute("SELECT setval('s', 1, false)")
        wrong = f"SELECT day, n FROM ({numbered}) AS numbered WHERE day <> n ORDER BY day DESC"
        assert rows(db, wrong) == [], numbered
        assert value(db, "SELECT currval('s')") == 9000
    limited = "SELECT day, nextval('s') FROM t ORDER BY day LIMIT 2"
    assert rows(db, limited) == [(1, 9001), (2, 9002)]
    assert rows(db, "SELECT nextval('s') AS n FROM t WHERE id < 3 ORDER BY n DESC") == [
        (9004,),
        (9003,),
    ]
    assert rows(db, "SELECT id FROM t WHERE id < 3 ORDER BY nextval('s') DESC") == [(2,), (1,)]
    assert value(db, "SELECT count(*) FROM (SELECT DISTINCT nextval('s') % 3 FROM t) AS r") == 3
    db.execute("CREATE TABLE copy (n serial, day int)")
    db.execute("INSERT INTO copy (day) SELECT day FROM t ORDER BY day")
    assert value(db, "SELECT count(*) FROM copy WHERE n = day") == 9000


def test_a_call_with_an_effect_runs_although_its_result_is_unused(database, db):
    db.execute("CREATE SEQUENCE s; CREATE TABLE t AS SELECT generate_series(1, 3) AS id")
    assert value(db, "SELECT count(*) FROM (SELECT setval('s', 50)) AS unused") == 1
    assert value(db, "WITH n AS (SELECT id, nextval('s') FROM t) SELECT max(id) FROM n") == 3
    assert value(db, "SELECT n FROM (SELECT nextval('s') AS n FROM t) AS first LIMIT 1") == 54
    assert value(db, "SELECT currval('s')") == 54
    assert value(db, "SELECT 1 FROM (SELECT pg_advisory_lock(7)) AS unused") == 1
    with database.connect() as other:
        assert value(other, "SELECT pg_try_advisory_lock(7)") is False


def test_a_with_query_has_its_effects_for_the_rows_that_its_reader_filters_out(db):
    db.execute("CREATE SEQUENCE s; CREATE TABLE t AS SELECT generate_series(1, 6) AS id")
    numbered = "WITH z AS (SELECT id, nextval('s') AS n FROM t ORDER BY id DESC)"
    assert value(db, f"{numbered} SELECT n FROM z WHERE id = 2") == 5
    assert value(db, f"{numbered} SELECT id FROM z WHERE id = 2") == 2
    assert value(db, "SELECT currval('s')") == 12


def test_a_named_window_serves_calls_outside_the_select_list(db):
    table = "(VALUES (1, 5), (2, NULL), (3, 7)) AS t (id, v) WINDOW w AS (ORDER BY v DESC)"
    assert rows(db, f"SELECT id FROM {table} ORDER BY row_number() OVER w") == [(2,), (3,), (1,)]
    assert rows(db, f"SELECT id FROM {table} QUALIFY row_number() OVER w = 2") == [(3,)]
    distinct = f"SELECT DISTINCT ON (count(v) OVER w) id FROM {table}"
    assert rows(db, f"{distinct} ORDER BY count(v) OVER w") == [(2,), (3,), (1,)]


def test_a_check_can_call_coalesce(db):
    db.execute("CREATE TABLE t (a int, b int, CHECK (coalesce(a, b) > 0))")
    db.execute("INSERT INTO t VALUES (1, -1), (NULL, 1), (NULL, NULL)")
    for violation in "INSERT INTO t VALUES (NULL, -1)", "UPDATE t SET a = NULL":
        with pytest.raises(psycopg.errors.CheckViolation):
            db.execute(violation)


def test_now_is_the_start_of_the_transaction(db):
    db.execute("CREATE TABLE t (id int PRIMARY KEY, seen timestamptz DEFAULT now())")
    db.execute("INSERT INTO t (id) VALUES (0)")
    with db.transaction():
        began = value(db, "SELECT now()")
        # The later rounds use cached plans.
        for key in range(1, 20, 4):
            time.sleep(0.002)
            db.execute(f"INSERT INTO t (id) VALUES ({key})")
            db.execute(f"INSERT INTO t VALUES ({key + 1}, now()), ({key + 2}, NULL)")
            db.execute(f"UPDATE t SET seen = transaction_timestamp() WHERE id = {key + 2}")
            db.execute(f"INSERT INTO t VALUES ({key}) ON CONFLICT (id) DO UPDATE SET seen = now()")
            db.execute(f"INSERT INTO t SELECT {key + 3}, current_timestamp")
            assert rows(db, "SELECT DISTINCT seen FROM t WHERE id > 0") == [(began,)]
            assert value(db, "SELECT localtimestamp") == began.replace(tzinfo=None)
            assert value(db, "SELECT least(clock_timestamp(), statement_timestamp()) > now()")
        assert rows(db, "DELETE FROM t WHERE seen < now() RETURNING id") == [(0,)]
    assert value(db, "SELECT now()") > began
    db.execute("SET 'table.sql-dialect' = 'default'")
    with db.transaction():
        began = value(db, "SELECT now()")
        time.sleep(0.002)
        assert value(db, "SELECT now()") > began


def test_a_cached_plan_checks_the_labels_of_an_enum(db):
    db.execute("CREATE TYPE stage AS ENUM ('placed', 'shipped', 'lost')")
    db.execute("CREATE TABLE t (id int PRIMARY KEY, reached stage)")
    db.execute("INSERT INTO t VALUES (1, 'placed')")
    shapes = [
        "DELETE FROM t WHERE reached = '{}' AND id > 5",
        "SELECT id FROM t WHERE reached IN ('placed', '{}')",
        "SELECT id FROM t WHERE reached < '{}'",
        "SELECT id FROM t WHERE reached <> CAST('{}' AS stage)",
        "DELETE FROM t WHERE reached <> ALL('{{placed,{}}}')",
        "SELECT id FROM t WHERE reached = ANY(ARRAY['{}'])",
        "UPDATE t SET reached = '{}' WHERE id = 9",
        "INSERT INTO t VALUES (2, '{}') ON CONFLICT DO NOTHING",
    ]
    for shape in shapes:
        for label in "shipped", "lost", "shipped":
            db.execute(shape.format(label))
        with pytest.raises(psycopg.errors.InvalidTextRepresentation):
            db.execute(shape.format("Lost"))
    unlisted = "DELETE FROM t WHERE reached <> ALL(%s)"
    db.execute(unlisted, [["placed", "lost"]])
    with pytest.raises(psycopg.errors.InvalidTextRepresentation):
        db.execute(unlisted, [["Placed", "lost"]])
    assert value(db, "SELECT count(*) FROM t") == 1


def test_a_cached_plan_checks_the_privileges_of_the_role(database, db):
    db.execute("CREATE TABLE t (id int PRIMARY KEY); CREATE ROLE clerks")
    db.execute("CREATE USER boss PASSWORD 'one' ROLE admin; CREATE USER kim PASSWORD 'two'")
    for user, password, revoke in (
        ("boss", "one", "REVOKE ALL ON t FROM clerks"),
        ("kim", "two", "REVOKE ALL ON t FROM clerks"),
        ("kim", "two", "REVOKE clerks FROM kim"),
    ):
        address = database.address()
        with (
            psycopg.connect(address, user="boss", password="one", autocommit=True) as boss,
            psycopg.connect(address, user=user, password=password, autocommit=True) as clerk,
        ):
            boss.execute("GRANT ALL ON t TO clerks, kim; GRANT clerks TO kim")
            clerk.execute("SET ROLE clerks")
            statements = ["SELECT * FROM t WHERE id = 1", "DELETE FROM t WHERE id = 1"]
            for sql in statements * 3:
                clerk.execute(sql)
            boss.execute(revoke)
            for sql in statements:
                with pytest.raises(psycopg.errors.InsufficientPrivilege):
                    clerk.execute(sql)


SALES = (
    "CREATE TABLE coupons (id int, label text)",
    "CREATE TABLE sales (id int PRIMARY KEY, coupon text, cents int)",
    "INSERT INTO coupons VALUES (5, 'spring'), (NULL, 'blank')",
    "INSERT INTO sales VALUES (1, '5', 100), (2, 'none', 900)",
)
PAIRS = "SELECT s.id, label FROM"
KEY = "s.coupon::int"
KEPT = {(1, "spring"), (2, None)}
OUTER_JOINS = {
    f"{PAIRS} sales s LEFT JOIN coupons c ON {KEY} = c.id": KEPT,
    f"{PAIRS} coupons c RIGHT JOIN sales s ON {KEY} = c.id AND s.id > 0": KEPT,
    f"{PAIRS} sales s FULL JOIN coupons c ON {KEY} = c.id": {*KEPT, (None, "blank")},
    f"{PAIRS} sales s LEFT JOIN coupons c ON {KEY} IS NOT DISTINCT FROM c.id": KEPT,
    f"{PAIRS} sales s JOIN coupons c ON {KEY} = c.id": {(1, "spring")},
    f"SELECT id FROM sales s WHERE NOT EXISTS (SELECT FROM coupons WHERE id = {KEY})": {(2,)},
}


def test_a_skipped_join_key_omits_only_the_pairs_of_its_row(db):
    change(db, *SALES)
    for number, query in enumerate(OUTER_JOINS):
        change(db, f"CREATE MATERIALIZED VIEW v{number} ON ERROR SKIP AS {query}")
    for number, (query, expected) in enumerate(OUTER_JOINS.items()):
        assert set(rows(db, f"SELECT * FROM v{number}")) == expected, query
        assert value(db, f"SELECT count(*) FROM ERRORS(v{number})") == 1, query
    change(db, "UPDATE sales SET coupon = '5' WHERE id = 2")
    for number, query in enumerate(OUTER_JOINS):
        assert set(rows(db, f"SELECT * FROM v{number}")) == set(rows(db, query)), query
        assert value(db, f"SELECT count(*) FROM ERRORS(v{number})") == 0, query


@pytest.mark.parametrize(
    "query",
    [
        "SELECT id, cents, sum(coupon::int) FROM sales GROUP BY ROLLUP (id, cents)",
        "SELECT grouping(coupon::int), count(*) FROM sales GROUP BY CUBE (coupon::int)",
        "SELECT id, count(*) FILTER (WHERE coupon::int > 0) FROM sales GROUP BY ROLLUP (id)",
        "SELECT id, max(cents) FROM sales WHERE coupon::int > 0 GROUP BY GROUPING SETS (id, ())",
    ],
)
def test_grouping_sets_list_a_failing_row_once(db, query):
    change(db, *SALES, f"CREATE MATERIALIZED VIEW v ON ERROR SKIP AS {query}")
    skipping = set(rows(db, "SELECT * FROM v"))
    assert value(db, "SELECT count(*) FROM ERRORS(v)") == 1
    for sql in "DELETE FROM sales WHERE id = 2", "DELETE FROM sales WHERE id = 1":
        change(db, sql)
        assert set(rows(db, "SELECT * FROM v")) == (skipping or set(rows(db, query)))
        assert set(rows(db, "SELECT * FROM v")) == set(rows(db, query))
        assert value(db, "SELECT count(*) FROM ERRORS(v)") == 0
        skipping = None


OWN = "FROM answers WHERE question = q.id"
NUMERIC = "FROM questions q WHERE kind = 'number'"
SUBQUERIES = {
    f"SELECT (SELECT sum(value::int) {OWN}) AS n {NUMERIC}": [(9,)],
    f"SELECT (SELECT 8 / (count(*) - 1) {OWN}) AS n {NUMERIC}": [(8,)],
    f"SELECT (SELECT count(*) {OWN} AND value::int > 4) AS n {NUMERIC}": [(1,)],
    f"SELECT (SELECT value::int {OWN} ORDER BY id LIMIT 1) AS n {NUMERIC}": [(4,)],
    f"SELECT id {NUMERIC} AND (SELECT max(value::int) {OWN}) = 5": [(1,)],
    f"SELECT id {NUMERIC} AND EXISTS (SELECT {OWN} AND value::int = 5)": [(1,)],
    f"SELECT id {NUMERIC} AND 4 IN (SELECT value::int {OWN})": [(1,)],
    f"SELECT CASE WHEN kind = 'number' THEN (SELECT min(value::int) {OWN}) ELSE 0 END AS n"
    " FROM questions q": [(0,), (4,)],
    f"SELECT n FROM questions q, LATERAL (SELECT sum(value::int) AS n {OWN}) AS total"
    " WHERE kind = 'number'": [(9,)],
}


def test_a_correlated_subquery_evaluates_only_the_rows_that_it_reads(db):
    change(
        db,
        "CREATE TABLE questions (id int PRIMARY KEY, kind text)",
        "CREATE TABLE answers (id int PRIMARY KEY, question int, value text)",
        "INSERT INTO questions VALUES (1, 'number'), (2, 'text')",
        "INSERT INTO answers VALUES (1, 1, '4'), (2, 1, '5'), (3, 2, 'good'), (4, 7, 'lost')",
    )
    for number, (query, expected) in enumerate(SUBQUERIES.items()):
        assert sorted(rows(db, query)) == expected, query
        change(db, f"CREATE MATERIALIZED VIEW v{number} AS {query}")
        assert sorted(rows(db, f"SELECT * FROM v{number}")) == expected, query
    with pytest.raises(psycopg.errors.InvalidTextRepresentation):
        db.execute(f"SELECT (SELECT sum(value::int) {OWN}) FROM questions q")
