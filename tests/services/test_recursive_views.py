"""Recursive views equal PostgreSQL's answers on random graphs, under changes and faults."""

import os
import random
from collections import Counter
from contextlib import closing

import pytest
from api import Api
from database import Database, Faults, Session
from schedule import SEED, fault_count
from test_view_errors import await_failure, failing, read

FAULTS = fault_count("TIMELINE_FAULTS")
CHANGES = int(os.environ.get("VIEW_CHANGES", "3"))
NODES = 9
TABLES = """CREATE TABLE nodes (id int PRIMARY KEY, parent int);
    CREATE TABLE edges (id int PRIMARY KEY, a int, b int)"""
ROOTS = "SELECT id, 0 FROM nodes WHERE parent IS NULL"
TREE = f"{ROOTS} UNION ALL SELECT n.id, y + 1 FROM nodes n JOIN r ON n.parent = x"
BODIES = {
    "tree": TREE,
    "members": f"{ROOTS} UNION ALL SELECT n.id, y FROM r, nodes n WHERE n.parent = x",
    "closure": "SELECT a, b FROM edges UNION SELECT x, b FROM r JOIN edges ON y = a",
    "walks": f"{ROOTS} UNION ALL SELECT b, y + 1 FROM r JOIN edges ON x = a WHERE y < 3",
    "paths": """SELECT 0, ARRAY[0] UNION ALL
        SELECT b, y || b FROM r JOIN edges ON x = a WHERE NOT b = ANY (y)""",
    "two_joins": f"""{ROOTS} UNION SELECT b, n.parent
        FROM r JOIN edges ON x = a LEFT JOIN nodes n ON n.id = b""",
    "leaves": f"""{ROOTS} UNION SELECT b, 0 FROM r JOIN edges ON x = a
        WHERE NOT EXISTS (SELECT 1 FROM nodes WHERE parent = b AND nodes.id > x)""",
    "undirected": f"{ROOTS} UNION SELECT a + b - x, 0 FROM r JOIN edges ON x = a OR x = b",
    "no_join": "SELECT a, b FROM edges UNION SELECT y, (x + y) % 4 FROM r",
}


def query(body, select="SELECT * FROM r"):
    return f"WITH RECURSIVE r (x, y) AS ({body}) {select}"


QUERIES = {name: query(body) for name, body in BODIES.items()} | {
    "twice": query(TREE, "SELECT r.y, count(*) FROM r JOIN r s ON s.y < r.y GROUP BY r.y"),
    "series": query(
        "SELECT 0, 0 UNION ALL SELECT x + 1, y FROM r WHERE x < 4",
        "SELECT id FROM edges WHERE a IN (SELECT x FROM r)",
    ),
}


def changes(generator):
    """Returns statements that may be repeated. A node may move below its own descendant."""

    def node():
        return generator.randrange(NODES)

    parent = generator.choice([node(), node(), "NULL"])
    edges = ", ".join(f"({key}, {node()}, {node()})" for key in generator.sample(range(16), 3))
    return [
        f"UPDATE nodes SET parent = {parent} WHERE id = {node()}",
        f"DELETE FROM edges WHERE id = {generator.randrange(16)}",
        f"INSERT INTO edges VALUES {edges} ON CONFLICT (id) DO UPDATE SET b = excluded.b",
    ]


@pytest.mark.long
def test_recursive_views_equal_postgres(rainstorm, postgres):
    database, generator = Database.with_drawn_workers(rainstorm, SEED), random.Random(SEED)
    with closing(Session(database)) as session:

        def on_both(*statements):
            for statement in statements:
                postgres.sql(statement)
                session.insist(statement)

        def check():
            session.insist("FLUSH")
            for name, text in QUERIES.items():
                found = session.insist(f"SELECT * FROM {name}")
                assert Counter(map(str, found)) == Counter(map(str, postgres.sql(text))), name

        def advance():
            for _ in range(CHANGES):
                check()
                on_both(*changes(generator))

        chain = ", ".join(f"({n}, {n - 1})" for n in range(1, NODES))
        on_both(TABLES, f"INSERT INTO nodes VALUES (0, NULL), {chain}")
        on_both("INSERT INTO edges VALUES (0, 0, 1), (1, 1, 2), (2, 2, 3), (3, 3, 1), (4, 0, 3)")
        session.insist("SET 'table.sql-dialect' = 'postgres'")
        for name, text in QUERIES.items():
            session.insist(f"SET 'parallelism.default' = '{generator.randint(1, 2)}'")
            session.insist(f"CREATE MATERIALIZED VIEW {name} AS {text}")
        for parent, edge in ((6, 0), (0, 4)):
            check()
            on_both(f"UPDATE nodes SET parent = {parent} WHERE id = 3")
            on_both(f"DELETE FROM edges WHERE id = {edge}")
        Faults(database, SEED).inject(FAULTS, advance)
        check()


def test_a_recursion_that_does_not_end_fails_until_its_data_is_corrected(rainstorm):
    rainstorm.start_cluster()
    api = Api.of(rainstorm)
    walks = "SELECT 0, 0 UNION ALL SELECT b, {} FROM r JOIN edges ON x = a"
    api.sql(f"""{TABLES}; INSERT INTO edges VALUES (1, 0, 1), (2, 1, 2), (3, 2, 3);
        SET 'view.recursion.depth-limit' = '40'; SET 'view.recursion.memory-limit' = '4 mb';
        CREATE MATERIALIZED VIEW v AS {query(walks.format("y + 1"))};
        CREATE MATERIALIZED VIEW other ON ERROR SKIP AS {query(walks.format("6 / (2 - b)"))}""")
    for cycles, limit in (("(8, 3, 3)", "depth"), ("(8, 3, 3), (9, 3, 3)", "memory")):
        api.sql(f"INSERT INTO edges VALUES {cycles}")
        await_failure(api, f"view.recursion.{limit}-limit")
        assert sorted(api.sql("SELECT * FROM other")) == [[0, 0], [1, 6]]
        api.sql("DELETE FROM edges WHERE a = b")
        assert read(api, "SELECT * FROM v") == ([[n, n] for n in range(4)], [])
    assert [row["b"] for row in failing(api, "other")] == [2]

    create = "CREATE MATERIALIZED VIEW w AS " + query(ROOTS + " UNION {}")
    assert "Recursion" in str(api.sql("EXPLAIN " + create.format("SELECT y, x FROM r")))
    for part, named in {
        "SELECT DISTINCT y, x FROM r": "DISTINCT",
        "SELECT x, MAX(y) FROM r GROUP BY x": "GROUP BY",
        "SELECT x, CAST(RANK() OVER (ORDER BY y) AS INT) FROM r": "ranking",
        "(SELECT y, x FROM r LIMIT 1)": "LIMIT",
        "SELECT r.x, s.y FROM r JOIN r s ON r.y = s.x": "twice",
        "SELECT b, y FROM edges LEFT JOIN r ON x = a": "outer join",
        "SELECT x, y + 1 FROM r WHERE RAND() < 0.5": "non-deterministic",
    }.items():
        assert named in api.run(create.format(part)).json()["error"]["message"]
