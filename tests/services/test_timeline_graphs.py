"""Random graphs of views over random writes, while nodes fail. SQLite computes the batch answers.

TIMELINE_GRAPHS sets the number of graphs, TIMELINE_FAULTS the number of faults for each, and SEED
repeats the first graph and its statements.
"""

import os
import random
import sqlite3
from collections import Counter
from contextlib import closing
from functools import partial

import pytest
from database import Database, Faults, Session, running
from schedule import SEED, fault_count

GRAPHS = int(os.environ.get("TIMELINE_GRAPHS", "1"))
FAULTS = fault_count("TIMELINE_FAULTS")
VIEWS = 6
WRITES_AFTERWARDS = 15

TABLES = {"keyed": "PRIMARY KEY", "upserted": "PRIMARY KEY NOT ENFORCED", "plain": ""}
# Every relation has the columns k and v, so each of these can read any two others.
QUERIES = [
    "SELECT k, v FROM {a} WHERE v % 3 <> 1",
    "SELECT k, SUM(v) AS v FROM {a} GROUP BY k",
    "SELECT k % 2 AS k, MAX(v) AS v FROM {a} GROUP BY k % 2 HAVING COUNT(*) > 1",
    "SELECT COUNT(DISTINCT k) AS k, MIN(v) AS v FROM {a}",
    "SELECT DISTINCT k, v % 4 AS v FROM {a}",
    "SELECT k, v FROM {a} UNION ALL SELECT k, v FROM {b}",
    "SELECT k, v FROM {a} EXCEPT SELECT k, v FROM {b}",
    "SELECT x.k, COUNT(*) AS v FROM {a} x JOIN {b} y ON x.k = y.k GROUP BY x.k",
    "SELECT x.k, x.v + y.v AS v FROM {a} x LEFT JOIN {b} y ON x.k = y.k AND x.v < y.v",
    "SELECT DISTINCT x.k, y.v FROM {a} x FULL JOIN {b} y ON x.v = y.v",
    "SELECT k, v FROM {a} WHERE k IN (SELECT k FROM {b} WHERE v > 4)",
    "SELECT k, v FROM {a} x WHERE NOT EXISTS (SELECT 1 FROM {b} y WHERE y.v = x.v)",
    """SELECT k, v FROM (SELECT k, v, ROW_NUMBER() OVER (PARTITION BY k ORDER BY v DESC) AS place
    FROM {a} WHERE v IS NOT NULL) WHERE place <= 2""",
    # The divisor is positive in every state of the input.
    """SELECT x.k, 1000 / (y.best - x.v + 1) AS v
    FROM {a} x JOIN (SELECT k, MAX(v) AS best FROM {a} GROUP BY k) y ON x.k = y.k""",
]


class Graph:
    def __init__(self, database, seed):
        self.database, self.random = database, random.Random(seed)
        self.views = {}
        # The rows that the tables should have.
        self.tables = {table: [] for table in TABLES}
        self.checks = 0

    def add_view(self, connection):
        name, relations = f"v{len(self.views)}", [*TABLES, *self.views, *self.views]
        a, b = self.random.choices(relations, k=2)
        query = self.random.choice(QUERIES).format(a=a, b=b)
        freshness = self.random.choice(["0.05", "0.3", "1", "60"])
        statement = f"""SET 'parallelism.default' = '{self.random.randint(1, 3)}';
            CREATE MATERIALIZED VIEW {name} FRESHNESS = INTERVAL '{freshness}' SECOND AS {query}"""
        print(statement)
        connection.execute(statement)
        self.views[name] = query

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

    def write(self, session, run):
        """Runs a random write, and now and then checks that the session sees exactly its writes."""
        ours, theirs = self.statement()
        print(ours)
        with self.oracle(self.tables) as oracle:
            oracle.execute(theirs)
            after = {table: list(oracle.execute(f"SELECT * FROM {table}")) for table in TABLES}
        possible = [after] if run(ours) is not None else [after, self.tables]
        self.tables = after
        if len(possible) > 1 or self.random.random() < 0.3:
            connection = session.number if len(possible) == 1 else None
            while (tables := self.check(session.insist, list(self.views))) and (
                connection != session.number
            ):
                # Only FLUSH makes a new session see the writes of an earlier one.
                session.insist("FLUSH")
                connection = session.number
            assert counted(tables) in map(counted, possible)
            self.tables = tables

    def watch(self, has_ended):
        """Reads without writing, and so mostly at earlier timestamps."""
        with closing(Session(self.database)) as session:
            while not has_ended.wait(0.2):
                self.check(session.attempt, random.sample(list(self.views), random.randint(1, 2)))


def counted(tables):
    return {table: Counter(rows) for table, rows in tables.items()}


def inject(faults, has_ended):
    faults.inject(FAULTS, lambda: has_ended.wait(faults.random.uniform(0.5, 2)))


@pytest.mark.long
@pytest.mark.parametrize("number", range(GRAPHS))
def test_each_view_equals_its_query_over_the_tables(rainstorm, number):
    seed = SEED + number
    print(f"SEED={seed}")
    database = Database(rainstorm, masters=1, workers=2)
    graph = Graph(database, seed)
    with closing(Session(database)) as session:
        for table, key in TABLES.items():
            session.insist(f"CREATE TABLE {table} (id BIGINT {key}, k BIGINT, v BIGINT)")
        # Until the faults begin, no statement may fail.
        for _ in range(VIEWS):
            graph.add_view(session.connection)
            for _ in range(3):
                graph.write(session, session.connection.execute)
        with running(graph.watch, partial(inject, Faults(database, seed))) as has_ended:
            while not has_ended.wait(0.02):
                graph.write(session, session.attempt)
        with running(graph.watch):
            for _ in range(WRITES_AFTERWARDS):
                graph.write(session, session.attempt)
        session.insist("FLUSH")
        assert counted(graph.check(session.insist, list(graph.views))) == counted(graph.tables)
    print(graph.checks, "checks")
