"""Views are replaced by random queries during writes and faults. SQLite computes the batch answers.

REPLACEMENTS sets the least number of replacements, TIMELINE_FAULTS the number of faults, and SEED
repeats the queries.
"""

import json
import os
import random
import sqlite3
from collections import Counter
from contextlib import closing
from functools import partial
from itertools import islice

import psycopg
import pytest
from api import Api, result
from database import Database, Faults, Session, is_fault, running, subscribe
from host import wait_until
from schedule import SEED, fault_count

REPLACEMENTS = int(os.environ.get("REPLACEMENTS", "12"))
FAULTS = fault_count("TIMELINE_FAULTS")

TABLES = {"keyed": "PRIMARY KEY", "upserted": "PRIMARY KEY NOT ENFORCED", "plain": ""}

RANKED = """SELECT k, {value} AS v FROM (SELECT k, v, ROW_NUMBER() OVER ({partition} ORDER BY
    v {direction}, k) AS place FROM %s WHERE v IS NOT NULL) WHERE place <= {limit}"""
GROUPED = "SELECT k, {aggregate} AS v FROM {a} WHERE {filter} GROUP BY k HAVING {having}"
SHAPES = [
    "SELECT k, {value} AS v FROM {a} WHERE {filter}",
    "SELECT DISTINCT k, {value} AS v FROM {a} WHERE {filter}",
    GROUPED,
    GROUPED,
    "SELECT COUNT(*) AS k, {aggregate} AS v FROM {a} WHERE {filter}",
    f"SELECT k % 2 AS k, SUM({{value}}) AS v FROM ({GROUPED}) GROUP BY k % 2",
    "SELECT x.k, {pair} AS v FROM {a} x {join} {b} y ON {on} WHERE {outer}",
    "SELECT x.k, SUM({pair}) AS v FROM {a} x {join} {b} y ON {on} GROUP BY x.k HAVING {having}",
    f"SELECT x.k, {{pair}} AS v FROM ({GROUPED}) x {{join}} {{b}} y ON {{on}}",
    f"SELECT k, {{value}} AS v FROM {{b}} UNION ALL {GROUPED}",
    "SELECT k, {value} AS v FROM {a} WHERE k {negation} IN (SELECT k FROM {b} WHERE {filter})",
    RANKED % "{a}",
    RANKED % f"({GROUPED})",
]
CLAUSES = {
    "value": ["v", "v + 1", "v * k", "v % 3"],
    "aggregate": [
        "SUM(v)",
        "SUM(v) * 2",
        "COUNT(*)",
        "SUM(v) + COUNT(*)",
        "MAX(v)",
        "COUNT(DISTINCT v)",
    ],
    "filter": ["TRUE", "v > 2", "k < 3", "v % 3 <> 1"],
    "having": ["TRUE", "COUNT(*) > 1", "COUNT(*) < 3"],
    "join": ["JOIN", "LEFT JOIN", "FULL JOIN"],
    "on": ["x.k = y.k", "x.k = y.k AND x.v < y.v", "x.v = y.v"],
    "pair": ["x.v + y.v", "x.v - y.v", "x.v", "y.v"],
    "outer": ["TRUE", "COALESCE(x.v + y.v, 0) < 9"],
    "negation": ["", "NOT"],
    "partition": ["PARTITION BY k", ""],
    "direction": ["ASC", "DESC"],
    "limit": ["1", "2", "3"],
}


class Graph:
    def __init__(self, database, seed):
        self.database, self.random = database, random.Random(seed)
        self.views = {}
        # The rows that the tables should have.
        self.tables = {table: [] for table in TABLES}
        self.checks = 0

    def oracle(self, tables, views=None):
        oracle = sqlite3.connect(":memory:")
        for table, key in TABLES.items():
            oracle.execute(f"CREATE TABLE {table} (id INT {key and 'PRIMARY KEY'}, k INT, v INT)")
            oracle.executemany(f"INSERT INTO {table} VALUES (?, ?, ?)", tables[table])
        for name, query in list((views or self.views).items()):
            oracle.execute(f"CREATE VIEW {name} AS {query}")
        return closing(oracle)

    def statement(self):
        """Returns a random write, for Rainstorm and for SQLite."""
        pick, number = self.random.choice, self.random.randrange
        table, other = self.random.sample(list(TABLES), 2)
        ids = self.random.sample(range(12), number(1, 5))
        rows = ", ".join(f"({n}, {number(4)}, {pick([*range(10), 'NULL'])})" for n in ids)
        insert = f"INSERT INTO {table} VALUES {rows}"
        where = pick([f"k = {number(4)}", f"id = {number(12)}", f"v > {number(10)}"])
        where = pick([where, where, f"id IN (SELECT id FROM {other} WHERE {where})"])
        kind = self.random.choices(["insert", "update", "delete", "truncate"], [10, 6, 3, 1])[0]
        if kind == "truncate":
            return f"TRUNCATE TABLE {table}", f"DELETE FROM {table}"
        if kind == "insert" and table == "upserted":
            return insert, insert.replace("INSERT", "INSERT OR REPLACE")
        if kind == "insert" and table == "keyed":
            add = "UPDATE SET k = excluded.k, v = (keyed.v + excluded.v) % 10"
            insert += f" ON CONFLICT (id) DO {pick([add, add, 'NOTHING'])}"
        assignment = pick(["v = (v + 1) % 10", "k = (k + 1) % 4", "k = v % 4, v = k"])
        update = f"UPDATE {table} SET {assignment} WHERE {where}"
        delete = f"DELETE FROM {table} WHERE {where}"
        return ({"insert": insert, "update": update, "delete": delete}[kind],) * 2

    def check(self, read, views):
        """Reads tables and views in one statement. Returns the tables, or None after a fault."""
        selects = [f"SELECT '{table}', id, k, v FROM {table}" for table in TABLES]
        selects += [f"SELECT '{view}', 0, k, v FROM {view}" for view in views]
        if (rows := read(" UNION ALL ".join(selects))) is None:
            return None
        tables = {table: [row[1:] for row in rows if row[0] == table] for table in TABLES}
        with self.oracle(tables) as oracle:
            for view in views:
                expected = Counter(oracle.execute(f"SELECT k, v FROM {view}"))
                found = Counter(row[2:] for row in rows if row[0] == view)
                assert found == expected, f"{view} is {self.views[view]}, over {tables}"
        self.checks += 1
        return tables


def inject(faults, has_ended):
    more = faults.of_workers()
    faults.inject(FAULTS, lambda: has_ended.wait(faults.random.uniform(0.5, 2)), more)


class Pipeline(Graph):
    def __init__(self, database, seed):
        super().__init__(database, seed)
        self.writes = Graph(database, seed + 1)
        # The shape and the clauses of each view.
        self.choices = {}
        # The queries of all views after each replacement, the last of which may be in progress.
        self.history = [{}]
        self.outcomes = Counter()

    def choose(self, name):
        """Mostly changes one clause of the view's query, so that some of its state is kept."""
        pick = self.random.choice
        relations = [*TABLES, *(it for it in self.views if it < name)]
        options = CLAUSES | {"a": relations, "b": relations}
        if name not in self.choices or self.random.random() < 0.15:
            return pick(SHAPES), {clause: pick(texts) for clause, texts in options.items()}
        shape, chosen = self.choices[name]
        clause = pick([it for it in options if f"{{{it}}}" in shape])
        return shape, chosen | {
            clause: pick([it for it in options[clause] if it != chosen[clause]])
        }

    def replace(self, session, name):
        shape, chosen = self.choose(name)
        query = shape.format(**chosen)
        statement = f"""CREATE OR REPLACE MATERIALIZED VIEW {name}
            FRESHNESS = INTERVAL '0.2' SECOND AS {query}"""
        print(statement)
        self.history.append(self.views | {name: query})
        try:
            if name in self.views:
                plan = " ".join(line for (line,) in session.insist(f"EXPLAIN {statement}"))
                print(plan)
                self.outcomes["read again" if "read again" in plan else "kept"] += 1
            tasks = self.random.randint(1, 3)
            divides = self.random.choice(["auto", "always"])
            session.insist(
                f"SET 'parallelism.default' = '{tasks}';"
                f" SET 'table.optimizer.divide-groups' = '{divides}'; {statement}"
            )
        except psycopg.errors.DependentObjectsStillExist as error:
            print(error)
            self.outcomes["refused"] += 1
            self.history.append(self.views)
        else:
            self.views, self.choices[name] = self.history[-1], (shape, chosen)
            self.history.append(self.views)

    def compare(self, read):
        """All views must have the rows of one version of the pipeline that existed meanwhile."""
        first = max(len(self.history) - 2, 0)
        selects = [f"SELECT '{table}', id, k, v FROM {table}" for table in TABLES]
        selects += [f"SELECT '{view}', 0, k, v FROM {view}" for view in self.views]
        if (rows := read(" UNION ALL ".join(selects))) is None:
            return
        tables = {table: [row[1:] for row in rows if row[0] == table] for table in TABLES}
        found = {it: Counter(row[2:] for row in rows if row[0] == it) for it in self.views}
        expected = []
        for views in self.history[first:]:
            with self.oracle(tables, views) as oracle:
                expected.append(
                    {it: Counter(oracle.execute(f"SELECT * FROM {it}")) for it in views}
                )
        assert found in expected, f"{self.history[first:]} over {tables}"

    def keep_writing(self, has_ended):
        with closing(Session(self.database)) as session:
            while not has_ended.wait(0.15):
                session.attempt(self.writes.statement()[0])

    def keep_reading(self, has_ended):
        with closing(Session(self.database)) as session:
            while not has_ended.wait(0.5):
                self.compare(session.attempt)


def follow(database, view, rows, has_ended):
    """Keeps `rows` equal to the sum of a subscription's changes. Only a fault may end it."""
    while not has_ended.wait(0.2):
        try:
            with closing(database.connect()) as connection:
                rows.clear()
                for op, _, *fields in subscribe(connection, view, has_ended):
                    row = tuple(None if it == "\\N" else int(it) for it in fields)
                    rows[row] += 1 if op[0] == "+" else -1
                    assert rows[row] >= 0, f"{view} retracts {row}, which it does not have"
        except psycopg.Error as error:
            if not is_fault(error):
                raise


@pytest.mark.long
def test_a_replaced_view_and_its_dependents_equal_their_queries(rainstorm):
    database = Database.with_drawn_workers(rainstorm, SEED)
    pipeline, subscribed = Pipeline(database, SEED), Counter()
    with closing(Session(database)) as session:
        for table, key in TABLES.items():
            session.insist(f"CREATE TABLE {table} (id BIGINT {key}, k BIGINT, v BIGINT)")
        # Otherwise the first UPDATE rebuilds the views, which a reader may have to wait for.
        session.insist("INSERT INTO plain VALUES (0, 0, 0); DELETE FROM plain WHERE id = 0")
        for _ in range(10):
            session.insist(pipeline.writes.statement()[0])
        for name in ("v0", "v1", "v2", "v3"):
            pipeline.replace(session, name)

        def replace_one():
            pipeline.replace(session, pipeline.random.choice(list(pipeline.views)))
            pipeline.compare(session.insist)

        with running(partial(follow, database, "v1", subscribed)) as has_failed:
            with running(pipeline.keep_writing, pipeline.keep_reading) as has_stopped:
                with running(partial(inject, Faults(database, SEED))) as has_ended:
                    while not (has_ended.is_set() or has_stopped.is_set() or has_failed.is_set()):
                        replace_one()
                while pipeline.outcomes.total() < REPLACEMENTS and not has_stopped.is_set():
                    replace_one()
            session.insist("FLUSH")
            pipeline.compare(session.insist)
            last = Counter(session.insist("SELECT * FROM v1"))
            wait_until(
                "the subscriber has the rows", lambda: has_failed.is_set() or +subscribed == last
            )
    print(pipeline.outcomes)
    assert pipeline.outcomes["refused"] < pipeline.outcomes.total() / 3


WINDOWS = [
    "TUMBLE(TABLE e, DESCRIPTOR(ts), INTERVAL '4' SECOND)",
    "HOP(TABLE e, DESCRIPTOR(ts), INTERVAL '2' SECOND, INTERVAL '6' SECOND)",
    "CUMULATE(TABLE e, DESCRIPTOR(ts), INTERVAL '2' SECOND, INTERVAL '6' SECOND)",
    "SESSION(TABLE e PARTITION BY k, DESCRIPTOR(ts), INTERVAL '2' SECOND)",
]
OF_GROUPS = ["SUM(v)", "MAX(v)", "COUNT(*)", "COUNT(DISTINCT v)", "AVG(v)", "MAX(ts)", "k"]
OF_PAIRS = ["x.id", "y.id", "x.v", "y.v", "x.k", "x.ts", "y.ts"]
OVER = "OVER (PARTITION BY k ORDER BY ts ROWS 2 PRECEDING)"
FIRST_ROWS = (
    "FROM (SELECT *, ROW_NUMBER() OVER (PARTITION BY {}) AS place FROM {}) WHERE place <= {}"
)
TUMBLED = f"TABLE({WINDOWS[0]})"
# Queries of a log without their SELECT lists, each with the values that it can select.
OF_LOGS = [
    *(
        (
            f"FROM TABLE({it}) GROUP BY window_start, window_end, k",
            [*OF_GROUPS, "window_start", "window_end"],
        )
        for it in WINDOWS
    ),
    ("FROM e GROUP BY k", OF_GROUPS),
    ("FROM e", ["id", "v", f"SUM(v) {OVER}", f"MAX(v) {OVER}"]),
    ("FROM e x JOIN e y ON x.k = y.k AND x.v = y.v", OF_PAIRS),
    (
        "FROM e x LEFT JOIN e y ON x.k = y.k "
        "AND y.ts BETWEEN x.ts + INTERVAL '1' SECOND AND x.ts + INTERVAL '3' SECOND",
        OF_PAIRS,
    ),
    (
        f"""FROM (SELECT * FROM {TUMBLED}) x JOIN (SELECT * FROM {TUMBLED}) y
        ON x.k = y.k AND x.window_start = y.window_start AND x.window_end = y.window_end""",
        [*OF_PAIRS, "x.window_end"],
    ),
    (FIRST_ROWS.format("k ORDER BY ts", "e", 1), ["id", "k", "v", "ts"]),
    (FIRST_ROWS.format("k ORDER BY v, id", "e", 2), ["id", "k", "v", "place"]),
    (
        FIRST_ROWS.format("window_start, window_end ORDER BY v, id", TUMBLED, 2),
        ["id", "k", "v", "place", "window_start"],
    ),
]


@pytest.mark.long
def test_a_replaced_view_of_a_log_equals_a_new_view(rainstorm):
    """Each new SELECT list has some of the old values, in another order."""
    pick = random.Random(SEED)
    rainstorm.start_cluster()
    api, ids = Api.of(rainstorm), iter(range(1000))
    api.sql("""CREATE TABLE e (id INT, k INT, v INT, ts TIMESTAMP(3), WATERMARK FOR ts AS ts)
        WITH ('connector' = 'http')""")

    def post():
        rows = [
            {
                "id": n,
                "k": pick.randrange(3),
                "v": pick.randrange(9),
                "ts": f"2020-01-01 00:{n // 60:02}:{n % 60:02}",
            }
            for n in islice(ids, 11)
        ]
        result(api.post("e", "\n".join(map(json.dumps, rows))))
        api.sql("FLUSH")

    def define(view, values, rest):
        columns = ", ".join(f"{value} AS c{number}" for number, value in enumerate(values))
        return f"CREATE OR REPLACE MATERIALIZED VIEW {view} AS SELECT {columns} {rest}"

    post()
    for rest, values in OF_LOGS:
        old = pick.sample(values, len(values))
        new = pick.sample(old, pick.randrange(2, len(old)))
        api.sql(f"SET 'parallelism.default' = '2'; {define('v', old, rest)}")
        post()
        print(old, new, rest, api.sql(f"EXPLAIN {define('v', new, rest)}"))
        api.sql(f"{define('v', new, rest)}; {define('fresh', new, rest)}")
        post()
        replaced, fresh = (
            sorted(api.sql(f"FLUSH; SELECT * FROM {it}"), key=str) for it in ("v", "fresh")
        )
        assert replaced == fresh != []
        api.sql("DROP MATERIALIZED VIEW v, fresh")
