"""Random writes to tables, and a check of their views. SQLite computes the batch answers."""

import random
import sqlite3
from collections import Counter
from contextlib import closing

from schedule import fault_count

FAULTS = fault_count("TIMELINE_FAULTS")

TABLES = {"keyed": "PRIMARY KEY", "upserted": "PRIMARY KEY NOT ENFORCED", "plain": ""}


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
    faults.inject(FAULTS, lambda: has_ended.wait(faults.random.uniform(0.5, 2)))
