"""Small statements on one master and one worker, beside PostgreSQL.

PostgreSQL has synchronous commits and the same indexes.
"""

import itertools
import re
import subprocess
import time
from collections.abc import Callable, Iterator
from functools import partial

import duckdb
from database import Connection, Database
from postgres import Postgres, postgres_server, tool

from ..engines.duckdb import SETTINGS
from ..engines.rainstorm import Runner
from ..options import Options
from ..process import Usage, cpu_seconds
from ..results import Figure
from . import large_tables
from .pairs import in_turns, time_ratio
from .pgbench import CLIENTS, pgbench, run

ACCOUNTS_PER_BRANCH = 100_000
TABLES = """
CREATE TABLE pgbench_branches (bid int PRIMARY KEY, bbalance int, filler char(88));
CREATE TABLE pgbench_tellers (tid int PRIMARY KEY, bid int, tbalance int, filler char(84));
CREATE TABLE pgbench_accounts (aid int PRIMARY KEY, bid int, abalance int, filler char(84));
CREATE TABLE pgbench_history (tid int, bid int, aid int, delta int, mtime timestamp);
INSERT INTO pgbench_branches (bid, bbalance) SELECT n, 0 FROM generate_series(1, {branches}) n;
INSERT INTO pgbench_tellers (tid, bid, tbalance)
SELECT n, 1 + (n - 1) / 10, 0 FROM generate_series(1, {branches} * 10) n;
INSERT INTO pgbench_accounts (aid, bid, abalance)
SELECT n, 1 + (n - 1) / {per_branch}, 0 FROM generate_series(1, {branches} * {per_branch}) n
"""
QUERIES = {
    "a function of one row": "SELECT abs(abalance) FROM pgbench_accounts WHERE aid = :n",
    "a join of small tables": """SELECT b.bid, count(*) FROM pgbench_tellers t
        JOIN pgbench_branches b USING (bid) WHERE t.tid < :n % 80 GROUP BY 1 ORDER BY 1""",
    "a join by keys": """SELECT b.bbalance FROM pgbench_accounts a
        JOIN pgbench_branches b USING (bid) WHERE a.aid = :n""",
    "a range of ten keys": "SELECT aid FROM pgbench_accounts WHERE aid BETWEEN :n AND :n + 9",
    "the last ten keys": "SELECT aid, abalance FROM pgbench_accounts ORDER BY aid DESC LIMIT 10",
}
# An alias is part of a statement's shape, so each of these is planned.
NEW_SHAPE = """SELECT b.bid AS branch_{number}, count(*) FROM pgbench_tellers t
    JOIN pgbench_branches b USING (bid) WHERE t.tid < 50 GROUP BY 1 ORDER BY 1"""
SHAPES = 200


def thousand_queries(options: Options, server: str, query: str) -> Usage:
    script = f"\\set n random(1, {ACCOUNTS_PER_BRANCH})\n{query};\n"
    return Usage(1000 / pgbench(options, server, script)[0], 0, 0)


def thousand_transactions(options: Options, server: str) -> Usage:
    command = [str(tool("pgbench")), "-n", "-T", str(options.seconds), *CLIENTS, server]
    printed = subprocess.check_output(command, text=True)
    return Usage(1000 / float(re.findall(r"tps = ([\d.]+)", printed)[0]), 0, 0)


def new_shapes(options: Options, database: Database, tables: str) -> Figure:
    numbers, pids = itertools.count(), [node.pid for node in database.rainstorm.nodes.values()]

    def cpu_of(connection: Connection, cpu: Callable[[], float]) -> Usage:
        before = cpu()
        for number in itertools.islice(numbers, SHAPES):
            connection.execute(NEW_SHAPE.format(number=number)).fetchall()
        return Usage(cpu() - before, 0, 0)

    with database.connect() as ours, duckdb.connect() as theirs:
        theirs.execute(SETTINGS + tables.replace(") n", ") AS numbers(n)").replace(" / ", " // "))
        own = partial(cpu_of, ours, partial(cpu_seconds, pids))
        jobs = own, partial(cpu_of, theirs, time.process_time)
        return in_turns(options, "a new shape: CPU time over DuckDB's", SHAPES, jobs, time_ratio)


def figures(options: Options, database: Database, postgres: Postgres) -> Iterator[Figure]:
    servers = database.address(), postgres.address

    def on_both(job: Callable[[str], Usage]) -> tuple[Callable[[], Usage], Callable[[], Usage]]:
        return partial(job, servers[0]), partial(job, servers[1])

    rows = options.size_of("statements")
    branches = max(1, rows // ACCOUNTS_PER_BRANCH)
    tables = TABLES.format(branches=branches, per_branch=ACCOUNTS_PER_BRANCH)
    for server in servers:
        run(server, tables)
    run(servers[1], "VACUUM ANALYZE")
    for case, query in QUERIES.items():
        jobs = on_both(partial(thousand_queries, options, query=query))
        yield in_turns(options, f"{case}: rate", 1000, jobs, as_rates=True)
    yield new_shapes(options, database, tables)
    jobs = on_both(partial(thousand_transactions, options))
    yield in_turns(options, "pgbench's transaction, 8 clients: rate", 1000, jobs, as_rates=True)


def measure(runner: Runner) -> Iterator[Figure]:
    server = postgres_server("shared_buffers=512MB", "synchronous_commit=on", version=15)
    with runner.cluster() as rainstorm, server as postgres:
        rainstorm.environment["RAINSTORM_PG_DIALECT"] = "postgres"
        database = Database(rainstorm)
        yield from figures(runner.options, database, postgres)
        yield from large_tables.figures(runner.options, database, postgres)
