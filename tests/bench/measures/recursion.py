"""A recursive view of a tree, beside PostgreSQL's query."""

from collections.abc import Iterator
from functools import partial

import psycopg
from database import Database
from postgres import Postgres, postgres_server

from ..engines.rainstorm import Runner
from ..results import Figure
from .large_tables import Server, cpu_of_postgres

SUBTREE, MOVES = 100, 200
# A node has ten children. The nodes with negative ids are the subtree that moves.
TREE = f"""CREATE TABLE nodes (id bigint PRIMARY KEY, parent bigint);
INSERT INTO nodes VALUES (0, NULL), (-1, 0);
INSERT INTO nodes SELECT n, (n - 1) / 10 FROM generate_series(1, {{rows}} - {SUBTREE} - 1) n;
INSERT INTO nodes SELECT -n, -((n - 2) / 10 + 1) FROM generate_series(2, {SUBTREE}) n"""
LEVELS = """WITH RECURSIVE tree (id, level) AS (
  SELECT id, 0 FROM nodes WHERE parent IS NULL
  UNION ALL SELECT n.id, level + 1 FROM nodes n JOIN tree ON n.parent = tree.id)
SELECT * FROM tree"""
SUMMARY = "SELECT count(*), sum(level) FROM {}"


def move_subtree(server: Server) -> None:
    """Each move changes the level of all nodes of the subtree, and is awaited."""
    for number in range(1, MOVES + 1):
        server.connection.execute(f"UPDATE nodes SET parent = {number % 2} WHERE id = -1")
        server.connection.execute("FLUSH")


def figures(database: Database, postgres: Postgres, rows: int, runs: int) -> Iterator[Figure]:
    build = Figure("first build: CPU time over PostgreSQL's query", rows)
    move = Figure(f"moving {SUBTREE} nodes: CPU time in percent of PostgreSQL's query", rows)
    query = SUMMARY.format(f"({LEVELS}) levels")
    with database.connect() as own, psycopg.connect(postgres.address, autocommit=True) as other:
        own.execute("SET 'table.sql-dialect' = 'postgres'")
        for statement in TREE.format(rows=rows).split(";"):
            own.execute(statement)
            other.execute(statement)
        other.execute("CREATE INDEX ON nodes (parent)")
        ours = Server(own, database.cpu_seconds, "FLUSH")
        theirs = Server(other, partial(cpu_of_postgres, postgres), "CHECKPOINT")
        for _ in range(runs):
            asked = theirs.statement("VACUUM ANALYZE nodes", query).seconds
            create = f"CREATE MATERIALIZED VIEW v AS {LEVELS}"
            built = ours.statement("DROP MATERIALIZED VIEW IF EXISTS v", create).seconds
            moved = ours.cost("FLUSH", partial(move_subtree, ours)).seconds / MOVES
            if own.execute(SUMMARY.format("v")).fetchone() != other.execute(query).fetchone():
                raise RuntimeError("the view has wrong rows")
            build.values.append(built / max(asked, 0.01))
            move.values.append(100 * moved / max(asked, 0.01))
            build.details = f"last run: {built:.2f} and {asked:.2f} s"
            move.details = f"last run: {1000 * moved:.1f} ms, with the UPDATE"
    yield from (build, move)


def measure(runner: Runner) -> Iterator[Figure]:
    server = postgres_server("shared_buffers=512MB", version=15)
    with runner.cluster() as rainstorm, server as postgres:
        rows = max(runner.options.size_of("recursion"), 2 * SUBTREE)
        yield from figures(Database(rainstorm), postgres, rows, runner.options.runs)
