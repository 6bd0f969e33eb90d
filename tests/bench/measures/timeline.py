"""Writes to tables and reads them through views, on one master and one worker.

PostgreSQL has synchronous commits and the same indexes.
"""

import bisect
import random
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from functools import partial
from statistics import median, quantiles

import psycopg
from database import Connection, Database
from postgres import postgres_server

from ..engines.rainstorm import Runner
from ..options import Options
from ..process import Usage
from ..results import Figure
from .pairs import in_turns, latency, time_ratio
from .pgbench import CLIENTS, pgbench, run

INSERTS_PER_SECOND = 100
ROWS_PER_INSERT = 200
WRITERS = 4
UPDATES_PER_KEY = 3

INSERT = """\\set id random(1, 1000000000000000000)
\\set n random(1, 1000)
INSERT INTO {table} VALUES (:id, :n)
"""
# Each level counts the rows of the table.
LEVELS = """
CREATE TABLE {name} (k INT, amount BIGINT);
CREATE MATERIALIZED VIEW {name}1 {freshness} AS
SELECT k, COUNT(*) AS n, SUM(amount) AS total FROM {name} GROUP BY k;
CREATE MATERIALIZED VIEW {name}2 {freshness} AS
SELECT k % 10 AS k, SUM(n) AS n, SUM(total) AS total FROM {name}1 GROUP BY k % 10;
CREATE MATERIALIZED VIEW {name}3 {freshness} AS SELECT SUM(n) AS n FROM {name}2
"""
TOTALS = "SELECT id, COUNT(*) AS n, SUM(amount) AS total FROM payments GROUP BY id"
UPSERT = """INSERT INTO totals SELECT id, 1, amount FROM payments
ON CONFLICT (id) DO UPDATE SET n = totals.n + 1, total = totals.total + excluded.total"""
SCANS = {
    "a filter": "SELECT id, n, total FROM totals WHERE total > 2900",
    "a top ten": "SELECT id, n, total FROM totals ORDER BY total DESC, id LIMIT 10",
}


def inserts(options: Options, servers: tuple[str, str]) -> Iterator[Figure]:
    def thousand(server: str, table: str) -> Usage:
        return Usage(1000 / pgbench(options, server, INSERT.format(table=table), *CLIENTS)[0], 0, 0)

    for table, key in (("plain", ""), ("keyed", "PRIMARY KEY")):
        for server in servers:
            run(server, f"CREATE TABLE {table} (id BIGINT {key}, n BIGINT)")
        jobs = partial(thousand, servers[0], table), partial(thousand, servers[1], table)
        case = f"INSERTs from 8 clients, {'with' if key else 'without'} a key"
        yield in_turns(options, f"{case}: rate over PostgreSQL's", 1000, jobs, as_rates=True)


def own_writes(options: Options, database: Database) -> Iterator[Figure]:
    with database.connect() as connection:
        connection.execute(LEVELS.format(name="own", freshness=""))
        written = 0
        for case, query in [
            ("one view", "SELECT n FROM own1 WHERE k = 1"),
            ("three levels of views", "SELECT n FROM own3"),
        ]:
            times: list[float] = []
            end = time.monotonic() + options.seconds
            while time.monotonic() < end or len(times) < 2:
                start, written = time.monotonic(), written + 1
                connection.execute("INSERT INTO own VALUES (1, %s)", [written], prepare=True)
                if connection.execute(query, prepare=True).fetchall() != [(written,)]:
                    raise RuntimeError("a session has not seen its own write")
                times.append((time.monotonic() - start) * 1000)
            case = f"from an INSERT until its session reads it through {case}: ms, median"
            details = f"99th percentile {quantiles(times, n=100)[98]:.2f} ms"
            yield Figure(case, len(times), [median(times)], details)


def insert_on_schedule(database: Database, times: list[float]) -> None:
    """Sends an INSERT at each of these times, or as soon as the one before is answered."""
    rows = [f"({random.randrange(1000)}, {n})" for n in range(10 * ROWS_PER_INSERT)]
    with database.connect() as connection:
        for due in times:
            values = ", ".join(random.sample(rows, ROWS_PER_INSERT))
            time.sleep(max(0, due - time.monotonic()))
            connection.execute(f"INSERT INTO fresh VALUES {values}")


def writes_of_others(options: Options, database: Database) -> Figure:
    """Times each INSERT from when it is due, so writers that fall behind add to the delay."""
    with database.connect() as connection, ThreadPoolExecutor(WRITERS) as threads:
        freshness = "FRESHNESS = INTERVAL '0.05' SECOND"
        connection.execute(LEVELS.format(name="fresh", freshness=freshness))
        start, count = time.monotonic() + 1, 3 * options.seconds * INSERTS_PER_SECOND
        times = [start + number / INSERTS_PER_SECOND for number in range(count)]
        writers = [
            threads.submit(insert_on_schedule, database, times[n::WRITERS]) for n in range(WRITERS)
        ]
        seen = [(0, start)]
        while seen[-1][0] < count:
            for writer in writers:
                if writer.done():
                    writer.result()
            ((rows,),) = connection.execute("SELECT n FROM fresh3", prepare=True)
            seen.append(((rows or 0) // ROWS_PER_INSERT, time.monotonic()))
            time.sleep(0.005)
    delays = [
        (seen[bisect.bisect(seen, number, key=lambda it: it[0])][1] - due) * 1000
        for number, due in enumerate(times)
    ]
    return latency("until another session sees it through three levels, under load", delays)


def copy_payments(connection: Connection, keys: int, seed: int) -> None:
    amounts = random.Random(seed)
    with connection.cursor().copy("COPY payments FROM STDIN") as copy:
        copy.write("".join(f"{key}\t{amounts.randrange(1000)}\n" for key in range(keys)))


def scans(options: Options, servers: tuple[str, str]) -> Iterator[Figure]:
    keys = options.size_of("timeline")
    connect = partial(psycopg.connect, autocommit=True)
    with connect(servers[0]) as ours, connect(servers[1]) as theirs:
        for connection in (ours, theirs):
            connection.execute("CREATE TABLE payments (id BIGINT, amount BIGINT)")
        ours.execute(f"CREATE MATERIALIZED VIEW totals AS {TOTALS}")
        theirs.execute("CREATE TABLE totals (id bigint PRIMARY KEY, n bigint, total bigint)")
        for seed in range(UPDATES_PER_KEY):
            copy_payments(ours, keys, seed)
            ours.execute("FLUSH")
            copy_payments(theirs, keys, seed)
            theirs.execute(f"{UPSERT}; TRUNCATE payments")
        theirs.execute("VACUUM ANALYZE totals")

    def thousand(server: str, query: str) -> Usage:
        return Usage(1000 / pgbench(options, server, query)[0], 0, 0)

    for case, query in SCANS.items():
        if sorted(run(servers[0], query)) != sorted(run(servers[1], query)):
            raise RuntimeError("the view and the table have different rows")
        jobs = partial(thousand, servers[0], query), partial(thousand, servers[1], query)
        case = f"{case} on a view of updated keys: time over PostgreSQL's"
        figure = in_turns(options, case, keys, jobs, time_ratio)
        # The seconds of a thousand queries are the milliseconds of one.
        figure.details = figure.details.replace(" s", " ms")
        yield figure


def measure(runner: Runner) -> Iterator[Figure]:
    server = postgres_server("shared_buffers=512MB", "synchronous_commit=on", version=15)
    with runner.cluster() as rainstorm, server as postgres:
        database, options = Database(rainstorm), runner.options
        servers = database.address(), postgres.address
        yield from inserts(options, servers)
        yield from own_writes(options, database)
        yield writes_of_others(options, database)
        yield from scans(options, servers)
