"""Small statements and bulk writes on one master and one worker, beside PostgreSQL.

PostgreSQL has synchronous commits and the same indexes.
"""

import re
import subprocess
import time
from collections.abc import Callable, Iterator
from functools import partial

import psycopg
from database import Database
from postgres import postgres_server, tool

from ..engines.rainstorm import Runner
from ..options import Options
from ..process import Usage
from ..results import Figure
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
ITEMS = """DROP TABLE IF EXISTS items;
CREATE TABLE items (id bigint PRIMARY KEY, product int, price numeric(12, 2), note text)"""


def thousand_queries(options: Options, server: str, query: str) -> Usage:
    script = f"\\set n random(1, {ACCOUNTS_PER_BRANCH})\n{query};\n"
    return Usage(1000 / pgbench(options, server, script)[0], 0, 0)


def thousand_transactions(options: Options, server: str) -> Usage:
    command = [str(tool("pgbench")), "-n", "-T", str(options.seconds), *CLIENTS, server]
    printed = subprocess.check_output(command, text=True)
    return Usage(1000 / float(re.findall(r"tps = ([\d.]+)", printed)[0]), 0, 0)


def timed(work: Callable[[], object]) -> Usage:
    start = time.monotonic()
    work()
    return Usage(time.monotonic() - start, 0, 0)


def load(server: str, lines: bytes) -> Usage:
    def copy() -> None:
        connection = psycopg.connect(server, autocommit=True)
        with connection, connection.cursor().copy("COPY items FROM STDIN") as rows:
            rows.write(lines)

    run(server, ITEMS)
    return timed(copy)


def update(server: str) -> Usage:
    return timed(partial(run, server, "UPDATE items SET product = product + 1"))


def figures(options: Options, servers: tuple[str, str]) -> Iterator[Figure]:
    def on_both(job: Callable[[str], Usage]) -> tuple[Callable[[], Usage], Callable[[], Usage]]:
        return partial(job, servers[0]), partial(job, servers[1])

    rows = options.size_of("statements")
    branches = max(1, rows // ACCOUNTS_PER_BRANCH)
    for server in servers:
        run(server, TABLES.format(branches=branches, per_branch=ACCOUNTS_PER_BRANCH))
    run(servers[1], "VACUUM ANALYZE")
    for case, query in QUERIES.items():
        jobs = on_both(partial(thousand_queries, options, query=query))
        yield in_turns(options, f"{case}: rate", 1000, jobs, as_rates=True)
    jobs = on_both(partial(thousand_transactions, options))
    yield in_turns(options, "pgbench's transaction, 8 clients: rate", 1000, jobs, as_rates=True)
    lines = (f"{n}\t{n * 7919 % 10000}\t{n % 1000}.25\tnote {n * 104729:x}\n" for n in range(rows))
    jobs = on_both(partial(load, lines="".join(lines).encode()))
    yield in_turns(options, "COPY into a table with a key: time", rows, jobs, time_ratio)
    yield in_turns(options, "UPDATE of all rows: time", rows, on_both(update), time_ratio)


def measure(runner: Runner) -> Iterator[Figure]:
    server = postgres_server("shared_buffers=512MB", "synchronous_commit=on", version=15)
    with runner.cluster() as rainstorm, server as postgres:
        rainstorm.environment["RAINSTORM_PG_DIALECT"] = "postgres"
        yield from figures(runner.options, (Database(rainstorm).address(), postgres.address))
