"""Times commits in PostgreSQL until a view of a shared source shows them.

One client commits transfers between two tables, and another polls a view that joins them. A delay
begins just before the COMMIT is sent.
"""

import bisect
import random
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor

import psycopg
from database import Database
from postgres import postgres_server

from ..engines.rainstorm import Runner
from ..results import Figure
from .pairs import latency

ACCOUNTS = 10_000
COMMITS_PER_SECOND = 100
POLL_SECONDS = 0.005
TABLES = f"""
CREATE TABLE checking (id int PRIMARY KEY, balance bigint, moves bigint);
CREATE TABLE savings (id int PRIMARY KEY, balance bigint);
INSERT INTO checking SELECT n, 0, 0 FROM generate_series(1, {ACCOUNTS}) n;
INSERT INTO savings SELECT id, 0 FROM checking
"""
VIEW = """CREATE MATERIALIZED VIEW total FRESHNESS = INTERVAL '0.05' SECOND AS
SELECT SUM(moves) AS moves, SUM(c.balance + s.balance) AS balance
FROM bank.checking c JOIN bank.savings s ON c.id = s.id"""
TRANSFER = """UPDATE checking SET balance = balance - 1, moves = moves + 1 WHERE id = {};
UPDATE savings SET balance = balance + 1 WHERE id = {}"""


def transfer(address: str, count: int) -> list[float]:
    """Commits transfers at a steady rate, and returns the time of each."""
    start, times = time.monotonic(), []
    with psycopg.connect(address) as connection:
        for number in range(count):
            time.sleep(max(0, start + number / COMMITS_PER_SECOND - time.monotonic()))
            connection.execute(TRANSFER.format(*random.sample(range(1, ACCOUNTS + 1), 2)))
            times.append(time.monotonic())
            connection.commit()
    return times


def measure(runner: Runner) -> Iterator[Figure]:
    count = 3 * runner.options.seconds * COMMITS_PER_SECOND
    with runner.cluster() as rainstorm, postgres_server("wal_level=logical") as postgres:
        postgres.sql(TABLES)
        with Database(rainstorm).connect() as connection, ThreadPoolExecutor(1) as threads:
            connection.execute(f"CREATE SOURCE bank {postgres.source()} FOR ALL TABLES; {VIEW}")
            writer, seen = threads.submit(transfer, postgres.address, count), [(0, 0.0)]
            while seen[-1][0] < count:
                if writer.done():
                    writer.result()
                ((moves, balance),) = connection.execute("SELECT * FROM total", prepare=True)
                if balance != 0:
                    raise RuntimeError("the view shows a part of a transaction")
                seen.append((moves, time.monotonic()))
                time.sleep(POLL_SECONDS)
    delays = [
        (seen[bisect.bisect(seen, number, key=lambda it: it[0])][1] - committed) * 1000
        for number, committed in enumerate(writer.result())
    ]
    yield latency("from a commit in PostgreSQL until a view with 50 ms freshness shows it", delays)
