"""A statement just within a limit of docs/sql/limits.md gets an answer, and stops no node.

`.ci/bench build` gives an optimized program for `TEST_PROGRAM`, whose stack frames differ.
"""

import random
from itertools import product

import psycopg
import pytest
from database import Database
from schedule import IS_LONG, SEED

# The statements around an expression need a few operators and levels of their own.
OPERATORS = 990
LEVELS = 190
BRANCHES = 68 if IS_LONG else 12
ITEMS = 249_000 if IS_LONG else 20_000


def nested(before, inner, after, levels=LEVELS):
    return before * levels + inner + after * levels


# Each is 1 if `n` is 1 and `s` is 'x'.
EXPRESSIONS = {
    "concatenation": f"length({' || '.join(['s'] * OPERATORS)}) / {OPERATORS}",
    "sum": "n" + " + n - n" * (OPERATORS // 2),
    "product": "n" + " * n" * OPERATORS,
    "casts": "n" + "::text::int" * (OPERATORS // 2),
    "or": f"CASE WHEN {' OR '.join(f'n < -{k}' for k in range(OPERATORS))} THEN 0 ELSE n END",
    "and": f"CASE WHEN {' AND '.join(f'n > -{k}' for k in range(OPERATORS))} THEN n END",
    "tests": f"CASE WHEN n{' IS NOT NULL' * (OPERATORS // 2)} THEN n END",
    "parentheses": nested("(0 + ", "n", ")"),
    "calls": nested("abs(", "n", ")"),
    "coalesce": nested("coalesce(n, ", "0", ")"),
    "case": nested("CASE WHEN n > 0 THEN ", "n", " END"),
    "list": f"CASE WHEN n IN ({', '.join(map(str, range(ITEMS)))}) THEN n END",
}
# Each returns 1 in its last statement. `@` is the expression.
STATEMENTS = {
    "lookup": ["SELECT @ FROM t WHERE id = 1"] * 3,
    "filter": ["SELECT count(*) FROM t WHERE @ = 1"],
    "groups": ["SELECT max(@) FROM t GROUP BY id"],
    "window": ["SELECT rank() OVER (ORDER BY @) FROM t"],
    "join": ["SELECT k FROM t JOIN (SELECT id AS k FROM t) AS u ON k = @ WHERE id = 1"],
    "update": ["UPDATE t SET n = @ WHERE id = 1"] * 3 + ["SELECT n FROM t"],
    "delete": ["DELETE FROM t WHERE id = 1 AND @ = 2", "SELECT count(*) FROM t"],
    "insert": ["INSERT INTO t SELECT 2, @, s FROM t RETURNING @"],
    "check": [
        "CREATE TABLE u (n int, s text, CHECK (@ = 1))",
        "INSERT INTO u VALUES (1, 'x') RETURNING n",
    ],
    "view": ["CREATE VIEW v AS SELECT @ AS e FROM t", "SHOW CREATE VIEW v", "SELECT e FROM v"],
    "materialized": ["CREATE MATERIALIZED VIEW m AS SELECT @ AS e FROM t", "SELECT e FROM m"],
    "job": ["SET 'execution.runtime-mode' = 'streaming'", "SELECT @ FROM t"],
    "cursor": ["BEGIN", "DECLARE c CURSOR FOR SELECT @ FROM t", "FETCH 1 FROM c"],
    "prepared": ["PREPARE p AS SELECT @ FROM t WHERE id = $1", "EXECUTE p(1)"],
    "explain": ["EXPLAIN ANALYZE SELECT @ FROM t WHERE id = 1", "SELECT 1"],
}
QUERIES = {
    "unions": " UNION ".join(["SELECT n FROM t WHERE id = 1"] * LEVELS),
    "subqueries": nested("SELECT n FROM (", "SELECT n FROM t WHERE id = 1", ") AS s"),
    "nested subqueries": nested("SELECT (", "SELECT n FROM t", ") FROM t", 14 if IS_LONG else 8),
    "bytes": f"SELECT n FROM t WHERE s <> '{'y' * ((16 << 20) - 1000 if IS_LONG else 1 << 20)}'",
    "selects": f"WITH a AS ({' UNION ALL '.join(['SELECT 1 AS n'] * BRANCHES)}) "
    f"SELECT min(n) FROM ({' UNION ALL '.join(['SELECT n FROM a'] * BRANCHES)}) AS b",
    "joins": "SELECT t.n FROM t"
    + "".join(f" JOIN t AS t{k} ON t{k}.id = t.id" for k in range(LEVELS if IS_LONG else 40)),
    "values": f"SELECT min(n) FROM (VALUES {', '.join(['(1)'] * ITEMS)}) AS v (n)",
    "grouping sets": "SELECT min(n) FROM (SELECT 1 AS n FROM t GROUP BY CUBE (id, n, s), "
    f"CUBE ({', '.join(f'n + {k}' for k in range(9 if IS_LONG else 5))})) AS sets",
}
RESET = """DROP MATERIALIZED VIEW IF EXISTS m; DROP VIEW IF EXISTS v; DROP TABLE IF EXISTS u;
    CREATE TABLE IF NOT EXISTS t (id int PRIMARY KEY, n int, s text);
    DELETE FROM t; INSERT INTO t VALUES (1, 1, 'x')"""


@pytest.fixture
def database(rainstorm):
    rainstorm.environment["RAINSTORM_PG_DIALECT"] = "postgres"
    yield Database(rainstorm)
    assert all(node.poll() is None for node in rainstorm.nodes.values())


def answer(database, statements):
    with database.connect() as connection:
        connection.execute(RESET)
        for sql in statements:
            cursor = connection.execute(sql)
        return cursor.fetchall()


def chosen(cases, count):
    """The quick form takes a few cases, which depend on the seed."""
    return cases if IS_LONG else random.Random(SEED).sample(cases, count)


def test_a_long_concatenation_does_not_overflow_a_stack(database):
    assert answer(database, [f"SELECT {EXPRESSIONS['concatenation']} FROM t WHERE id = 1"]) == [
        (1,)
    ]


@pytest.mark.parametrize(("name", "kind"), chosen(list(product(EXPRESSIONS, STATEMENTS)), 2))
def test_each_kind_of_statement_takes_the_largest_expressions(database, name, kind):
    statements = [sql.replace("@", EXPRESSIONS[name]) for sql in STATEMENTS[kind]]
    if kind == "check" and name in ("concatenation", "sum", "product", "casts"):
        # A CHECK is stored with parentheses around each of these operators.
        with pytest.raises(psycopg.errors.FeatureNotSupported, match="200 levels"):
            answer(database, statements)
    else:
        assert answer(database, statements) == [(1,)]


@pytest.mark.parametrize("name", chosen(list(QUERIES), 1))
def test_the_largest_queries_run(database, name):
    assert answer(database, [QUERIES[name]]) == [(1,)]
    if IS_LONG:
        view = f"CREATE MATERIALIZED VIEW m AS SELECT * FROM ({QUERIES[name]}) AS q (e)"
        assert answer(database, [view, "SELECT e FROM m"]) == [(1,)]


def test_the_largest_script_runs(rainstorm):
    count = 64 if IS_LONG else 2
    statement = f"SELECT 1 AS n WHERE 'x' <> '{'y' * ((1 << 20) - 100)}';"
    (rainstorm.directory / "large.sql").write_text(statement * count)
    assert rainstorm.rows("run", "large.sql") == [{"n": 1}] * count


def test_too_many_grouping_sets_are_refused(database):
    keys = ", ".join(f"n + {k}" for k in range(7))
    for sets in f"CUBE ({keys}, {keys}, id, s)", f"CUBE ({keys}), CUBE ({keys})":
        with pytest.raises(psycopg.errors.FeatureNotSupported, match="4096 grouping sets"):
            answer(database, [f"SELECT count(*) FROM t GROUP BY {sets}"])
