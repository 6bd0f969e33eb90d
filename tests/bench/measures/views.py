"""Reads a materialized view, and a table of PostgreSQL with the same rows, in turns.

The view aggregates a log that the benchmark appends to.
"""

import bisect
import random
import threading
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from functools import partial
from pathlib import Path

import psycopg
from database import Database
from host import wait_until
from postgres import postgres_server

from ..engines.rainstorm import Runner
from ..options import Options
from ..process import Usage, timed
from ..results import Figure
from .pairs import in_turns, latency
from .pgbench import CLIENTS, pgbench, run

TICKS_PER_SECOND = 100
# The rate at which the paced clients send lookups, whether or not the earlier ones are answered.
PACED_RATE = 2000
# Each tick adds a row with this key, so its count tells which ticks are visible.
PROBE = 0

DEFINE = """
CREATE TABLE payments (id BIGINT, amount BIGINT) WITH (
  'connector' = 'filesystem', 'path' = '{log}', 'format' = 'csv',
  'source.follow' = 'true', 'source.monitor-interval' = '10 ms');
CREATE MATERIALIZED VIEW accounts AS
SELECT id, CONCAT('account-', CAST(id AS STRING)) AS name, COUNT(*) AS n, SUM(amount) AS total
FROM payments GROUP BY id
"""
LOAD = """
CREATE TABLE accounts (id bigint PRIMARY KEY, name text, n bigint, total bigint);
INSERT INTO accounts SELECT id, 'account-' || id, 1, id % 1000 FROM generate_series(0, {keys}) id
"""
LOOKUP = "\\set id random(1, {keys})\nSELECT name, n, total FROM accounts WHERE id = :id\n"


class Benchmark:
    def __init__(self, options: Options, servers: tuple[str, str], directory: Path) -> None:
        self.ours, self.theirs = servers
        self.options = options
        self.keys, self.seconds = options.size_of("views"), options.seconds
        self.log = directory / "in" / "payments.csv"

    def load(self) -> Figure:
        self.log.parent.mkdir()
        self.log.write_text("".join(f"{key},{key % 1000}\n" for key in range(self.keys + 1)))
        run(self.ours, DEFINE.format(log=self.log))
        run(self.theirs, LOAD.format(keys=self.keys))
        run(self.theirs, "VACUUM ANALYZE accounts")
        count = "SELECT COUNT(*) FROM accounts"
        wait_until("the view is complete", lambda: run(self.ours, count) == [(self.keys + 1,)])
        first = timed(lambda: run(self.ours, "SELECT * FROM accounts WHERE id = 1"))
        return Figure("the first lookup, which builds the index: s", self.keys, [first.seconds])

    def lookups(self, server: str, *flags: str) -> tuple[float, list[float]]:
        script = LOOKUP.format(keys=self.keys)
        return pgbench(self.options, server, script, *CLIENTS, *flags)

    def compare(self, case: str, read_all_keys: Callable[[str], Usage]) -> Figure:
        jobs = partial(read_all_keys, self.ours), partial(read_all_keys, self.theirs)
        case = f"{case}: rate over PostgreSQL's"
        return in_turns(self.options, case, self.keys, jobs, as_rates=True)

    def measure_while_idle(self) -> Iterator[Figure]:
        yield self.compare("lookups", lambda at: Usage(self.keys / self.lookups(at)[0], 0, 0))
        for name, server in (("Rainstorm", self.ours), ("PostgreSQL", self.theirs)):
            _, latencies = pgbench(self.options, server, "SELECT 1", "--log")
            yield latency(f"SELECT 1 in {name}", latencies)
        everything = "SELECT * FROM accounts"
        if set(run(self.ours, everything)) != set(run(self.theirs, everything)):
            raise RuntimeError("the view and the table have different rows")
        yield self.compare("all rows to psycopg", lambda at: timed(lambda: run(at, everything)))

    @contextmanager
    def updating(self, rate: int) -> Iterator[list[float]]:
        """Appends rows with random keys while the block runs. Yields the time of each tick."""
        ticks: list[float] = []
        stopped = threading.Event()

        def block() -> bytes:
            keys = random.sample(range(1, self.keys + 1), rate // TICKS_PER_SECOND - 1)
            return "".join(f"{key},1\n" for key in [*keys, PROBE]).encode()

        blocks = [block() for _ in range(5 * TICKS_PER_SECOND)]

        def append() -> None:
            with self.log.open("ab", buffering=0) as log:
                start = time.monotonic()
                while not stopped.wait(start + len(ticks) / TICKS_PER_SECOND - time.monotonic()):
                    ticks.append(time.monotonic())
                    log.write(blocks[len(ticks) % len(blocks)])

        thread = threading.Thread(target=append)
        thread.start()
        try:
            yield ticks
        finally:
            stopped.set()
            thread.join()

    def delays(self, ticks: list[float]) -> list[float]:
        """Returns the milliseconds from the write of each new tick until a lookup saw it."""
        first, end = len(ticks), time.monotonic() + 6 * self.seconds
        seen: list[tuple[int, float]] = []
        with psycopg.connect(self.ours, autocommit=True) as connection:
            while time.monotonic() < end:
                ((count,),) = connection.execute(f"SELECT n FROM accounts WHERE id = {PROBE}")
                # One of the rows was there before the ticks.
                seen.append((count - 1, time.monotonic()))
                time.sleep(0.002)
        return [
            (seen[bisect.bisect(seen, tick, key=lambda it: it[0])][1] - ticks[tick]) * 1000
            for tick in range(first, seen[-1][0])
        ]

    def measure_under_updates(self, rate: int) -> Iterator[Figure]:
        with self.updating(rate) as ticks:
            time.sleep(self.seconds)
            yield latency(f"until one of {rate:,} updates per second is seen", self.delays(ticks))
            for flags in ([], ["--rate", str(PACED_RATE)]):
                answered, latencies = self.lookups(self.ours, "--log", *flags)
                kind = "paced" if flags else "unpaced"
                yield latency(f"meanwhile, {answered:,.0f} {kind} lookups per second", latencies)
        added = [(self.keys + 1 + len(ticks) * (rate // TICKS_PER_SECOND),)]
        total = "SELECT SUM(n) FROM accounts"
        wait_until("the view has every update", lambda: run(self.ours, total) == added)


def measure(runner: Runner) -> Iterator[Figure]:
    server = postgres_server("shared_buffers=512MB", version=15)
    with runner.cluster() as rainstorm, server as postgres:
        servers = Database(rainstorm).address(), postgres.address
        benchmark = Benchmark(runner.options, servers, rainstorm.directory)
        yield benchmark.load()
        yield from benchmark.measure_while_idle()
        yield from benchmark.measure_under_updates(runner.options.updates)
