"""The queries of TPC-H as materialized views, one at a time, on one master and one worker.

A view with a long freshness is refreshed only every 10 s, or by FLUSH. So the CPU time of a FLUSH
after the writes is the cost of the refresh alone.
"""

import os
import time
from collections.abc import Iterator
from contextlib import suppress
from datetime import UTC, datetime
from pathlib import Path
from statistics import median
from threading import Timer

import duckdb
import psycopg
from database import Connection, Database, Rows

from .. import tpch
from ..engines.duckdb import SETTINGS
from ..engines.rainstorm import Runner
from ..options import PARALLELISM, Options
from ..process import UnfinishedError, cpu_seconds
from ..results import Figure
from .pairs import mean_of

FILE_TABLE = """CREATE TABLE {table}_file WITH (
    'connector' = 'filesystem', 'path' = '{path}', 'format' = 'parquet'
) LIKE {table} (EXCLUDING ALL)"""
SLICE_KEYS = f"""SELECT min(o_orderkey), max(o_orderkey)
    FROM (SELECT o_orderkey, ntile({tpch.SLICES}) OVER (ORDER BY o_orderkey) AS slice
        FROM orders_file)
    GROUP BY slice ORDER BY slice"""
JOB = "(SELECT job_id FROM rainstorm.materialized_views)"
TRIGGERED = f"SELECT triggered FROM rainstorm.checkpoints WHERE job_id IN {JOB}"
STATE = f"""SELECT SUM(state_bytes + COALESCE(spilled_bytes, 0))
    FROM rainstorm.operators WHERE job_id IN {JOB}"""
STORED_STATE = f"""SELECT state_bytes FROM rainstorm.checkpoints
    WHERE job_id IN {JOB} AND state = 'committed' ORDER BY epoch DESC LIMIT 1"""
# A table writes its changes to files 2 s after the last one. Workers report their state sooner.
SETTLE_SECONDS, MAX_SETTLE_SECONDS = 2.2, 30
IDLE_CORES = 0.1
ATTEMPTS = 5
# The classes of SQLSTATE for missing features and for invalid statements.
REFUSALS = ("0A", "42")
STATE_CASE, TIME_CASE = "{}: state in KiB", "{}: CPU time of a refresh over DuckDB's query"


class WrongResultError(Exception):
    """A view's rows differ from DuckDB's."""


def now() -> datetime:
    """Returns the time as the system tables have it: in UTC and in whole milliseconds."""
    exact = datetime.now(UTC)
    return exact.replace(microsecond=exact.microsecond // 1000 * 1000, tzinfo=None)


class Benchmark:
    """Keeps the same rows in both engines."""

    def __init__(
        self, options: Options, database: Database, ours: Connection, theirs: Connection
    ) -> None:
        self.options, self.ours, self.theirs = options, ours, theirs
        self.pids = [node.pid for node in database.rainstorm.nodes.values()]
        self.writes = tpch.Writes(theirs.execute(SLICE_KEYS).fetchall(), options.runs)
        self.rows = 0

    def execute(self, sql: str) -> Rows:
        """Runs a statement on Rainstorm. `statement-timeout` would not end CREATE or FLUSH."""
        timer = Timer(self.options.timeout, self.ours.cancel_safe)
        timer.start()
        try:
            cursor = self.ours.execute(sql)
            return list(cursor) if cursor.description else []
        except psycopg.errors.QueryCanceled:
            raise UnfinishedError(f"failed: not finished after {self.options.timeout} s") from None
        except psycopg.Error as error:
            verdict = "refused" if (error.sqlstate or "").startswith(REFUSALS) else "failed"
            raise UnfinishedError(f"{verdict}: {' '.join(str(error).split())[:300]}") from None
        finally:
            timer.cancel()

    def write(self, statement: str) -> int:
        """Changes a table in both engines, and returns the number of changed rows."""
        self.execute(statement)
        return int(self.theirs.execute(statement).fetchone()[0])

    def load(self, directory: Path) -> None:
        # Without a parallelism, a view is rescaled at some point while it grows.
        self.execute(f"SET 'parallelism.default' = '{PARALLELISM}'; {tpch.SCHEMA}")
        for table in tpch.TABLES:
            self.execute(FILE_TABLE.format(table=table, path=directory / f"{table}.parquet"))
        self.rows = sum(map(self.write, self.writes.load()))

    def settle(self) -> None:
        """Waits for the background work that earlier statements have caused."""
        time.sleep(SETTLE_SECONDS)
        deadline = time.monotonic() + MAX_SETTLE_SECONDS
        while time.monotonic() < deadline:
            before = cpu_seconds(self.pids)
            time.sleep(0.2)
            if cpu_seconds(self.pids) - before < 0.2 * IDLE_CORES:
                return

    def refresh(self) -> float:
        """Writes to both engines, and returns the CPU time of the view's refresh.

        If a periodic refresh has taken a part of the writes, it tries again with further writes.
        """
        self.settle()
        for _ in range(ATTEMPTS):
            first_write = now()
            for statement in self.writes.next_refresh():
                self.write(statement)
            flush, before = now(), cpu_seconds(self.pids)
            self.execute("FLUSH")
            seconds = cpu_seconds(self.pids) - before
            if not any(first_write <= it < flush for (it,) in self.execute(TRIGGERED)):
                return seconds
        raise UnfinishedError("failed: the writes never fitted between two periodic refreshes")

    def check(self, name: str, select: str, moment: str) -> float:
        """Compares the view with DuckDB's result, and returns DuckDB's CPU time for that."""
        before = time.process_time()
        self.theirs.execute(f"CREATE OR REPLACE TEMPORARY TABLE result AS {select}")
        seconds = time.process_time() - before
        expected = self.theirs.execute("FROM result").fetchall()
        if difference := tpch.difference(self.execute(f"SELECT * FROM {name}"), expected):
            raise WrongResultError(f"wrong result after {moment}: {difference}")
        return seconds

    def measure_view(self, name: str, select: str) -> tuple[Figure, Figure]:
        """Returns the figures of the state and of the refresh."""
        start, before = time.monotonic(), cpu_seconds(self.pids)
        self.execute(f"CREATE MATERIALIZED VIEW {name} FRESHNESS = INTERVAL '1' HOUR AS {select}")
        built = f"built in {time.monotonic() - start:.1f} s"
        built += f" with {cpu_seconds(self.pids) - before:.1f} s of CPU time"
        self.check(name, select, "the load")
        runs = [
            (self.refresh(), self.check(name, select, "a refresh"))
            for _ in range(self.options.runs)
        ]
        ((state,),), ((stored,),) = self.execute(STATE), self.execute(STORED_STATE)
        sizes = f"{stored / 1024:,.0f} KiB in its checkpoint; {built}"
        times = " and ".join(f"{median(side) * 1000:,.1f}" for side in zip(*runs, strict=True))
        ratios = [ours / theirs for ours, theirs in runs]
        return (
            Figure(STATE_CASE.format(name), self.rows, [state / 1024], sizes),
            Figure(TIME_CASE.format(name), self.rows, ratios, f"{times} ms"),
        )

    def measure(self, name: str) -> tuple[Figure, Figure]:
        try:
            return self.measure_view(name, tpch.query(name, self.options.tpch_scale))
        except (UnfinishedError, WrongResultError) as error:
            details = str(error)
        finally:
            # If the cluster is lost, the next query reports that.
            with suppress(UnfinishedError):
                self.execute(f"DROP MATERIALIZED VIEW IF EXISTS {name}")
        return (
            Figure(STATE_CASE.format(name), self.rows, details=details, failed=True),
            Figure(TIME_CASE.format(name), self.rows, details="not measured"),
        )


def open_duckdb(directory: Path) -> Connection:
    """Returns empty tables in memory. They have no keys, whose indexes would not help a query."""
    connection = duckdb.connect(config={"temp_directory": str(directory / "tmp")})
    connection.execute(SETTINGS)
    for table in tpch.TABLES:
        connection.execute(f"CREATE VIEW {table}_file AS FROM '{directory / table}.parquet'")
        connection.execute(f"CREATE TABLE {table} AS FROM {table}_file LIMIT 0")
    return connection


def measure(runner: Runner) -> Iterator[Figure]:
    options = runner.options
    with options.new_directory() as directory, runner.cluster() as rainstorm:
        tpch.generate(options.tpch_scale, directory)
        database = Database(rainstorm)
        with database.connect() as ours, open_duckdb(directory) as theirs:
            benchmark = Benchmark(options, database, ours, theirs)
            benchmark.load(directory)
            os.sync()
            pairs = []
            for name in options.tpch_queries:
                pairs.append(benchmark.measure(name))
                yield from pairs[-1]
    for case, figures in zip((STATE_CASE, TIME_CASE), zip(*pairs, strict=True), strict=True):
        yield mean_of(case.format("geometric mean"), benchmark.rows, figures)
