"""Times the PostgreSQL connectors and PostgreSQL's own tools, in turns.

docs/performance.md has the method.
"""

import argparse
import signal
import statistics
import subprocess
import tempfile
import time
from collections.abc import Callable
from functools import partial
from pathlib import Path
from typing import IO

from postgres import Postgres, postgres_server, tool
from program import Rainstorm

RUNS = 3
ROWS_PER_TRANSACTION = 100
THEIR_COLUMNS = "id bigint PRIMARY KEY, k int, price numeric(12, 2), note text, at timestamp"
COLUMNS = "id BIGINT, k INT, price DECIMAL(12, 2), note STRING, at TIMESTAMP(6)"
KEYED = f"{COLUMNS}, PRIMARY KEY (id) NOT ENFORCED"
ROWS = """SELECT n, n % 1000, n % 99991 / 100.0, md5(n::text),
timestamp '2026-01-01' + n * interval '1 ms' FROM generate_series({}, {}) n"""
# It reads every column, and has a row when the last has arrived.
LAST_ROW = "SELECT * FROM items WHERE id + k * 0 = {}"


def timed(work: Callable[[], object]) -> float:
    start = time.monotonic()
    work()
    return time.monotonic() - start


def report(measure: str, rows: int, pairs: list[tuple[float, float]]) -> None:
    ours, theirs = (rows / statistics.median(times) for times in zip(*pairs, strict=True))
    ratios = sorted(other / own for own, other in pairs)
    print(
        f"{measure}: {ours:.0f} rows/s; PostgreSQL's tool: {theirs:.0f}; "
        f"ratio: {statistics.median(ratios):.2f}, from {ratios[0]:.2f} to {ratios[-1]:.2f}"
    )


class Benchmark:
    def __init__(self, postgres: Postgres, rainstorm: Rainstorm, rows: int) -> None:
        self.postgres, self.rainstorm, self.rows = postgres, rainstorm, rows
        self.text = rainstorm.directory / "items.txt"

    def psql(self, command: str) -> None:
        subprocess.run([tool("psql"), "-q", self.postgres.address, "-c", command], check=True)

    def wait_for_last_row(self, output: IO[bytes] | None) -> None:
        if not any(str(self.rows).encode() in line for line in output or []):
            raise RuntimeError("the last row was not printed")

    def until_last_row(self, script: str) -> float:
        """Runs an unbounded query, and returns the seconds until it prints the last row."""
        rainstorm, start = self.rainstorm, time.monotonic()
        with subprocess.Popen(
            [rainstorm.binary, "sql", "--format", "changelog", "-c", script],
            cwd=rainstorm.directory,
            env=rainstorm.environment,
            stdout=subprocess.PIPE,
            stderr=subprocess.DEVNULL,
        ) as process:
            self.wait_for_last_row(process.stdout)
            seconds = time.monotonic() - start
            process.send_signal(signal.SIGINT)
        return seconds

    def snapshot(self, identity: str) -> None:
        self.psql(f"ALTER TABLE items REPLICA IDENTITY {identity}")
        table = f"CREATE TEMPORARY TABLE items ({KEYED}) {self.postgres.cdc('items')}"
        pairs = [
            (
                self.until_last_row(f"{table}; {LAST_ROW.format(self.rows)}"),
                timed(lambda: self.psql("\\copy items TO '/dev/null'")),
            )
            for _ in range(RUNS)
        ]
        report(f"snapshot, identity {identity}", self.rows, pairs)

    def sink(self, measure: str, columns: str, options: str = "") -> None:
        self.psql(f"\\copy items TO '{self.text}'")
        script = f"""
            CREATE TEMPORARY TABLE source ({COLUMNS}) WITH ('connector' = 'filesystem',
              'path' = '{self.text}', 'format' = 'csv', 'csv.field-delimiter' = '\\t');
            CREATE TEMPORARY TABLE target ({columns}) {self.postgres.jdbc("target", options)};
            SET 'parallelism.default' = '1'; INSERT INTO target SELECT * FROM source"""

        def fill(work: Callable[[], object]) -> float:
            self.psql("TRUNCATE target; CHECKPOINT")
            seconds = timed(work)
            if self.postgres.sql("SELECT count(*) FROM target") != [(self.rows,)]:
                raise RuntimeError("rows are missing")
            return seconds

        pairs = [
            (
                fill(lambda: self.rainstorm.sql(script)),
                fill(lambda: self.psql(f"\\copy target FROM '{self.text}'")),
            )
            for _ in range(RUNS)
        ]
        report(measure, self.rows, pairs)

    def replication(self) -> None:
        """Both readers get slots that were created before the same transactions."""
        postgres = self.postgres
        self.psql(f"CREATE TABLE changed ({THEIR_COLUMNS}); CREATE PUBLICATION p FOR TABLE changed")
        for name in [f"{it}{run}" for it in ("ours", "theirs") for run in range(RUNS)]:
            postgres.sql(f"SELECT pg_create_logical_replication_slot('{name}', 'pgoutput')")
        rows = ROWS.format("low", f"low + {ROWS_PER_TRANSACTION - 1}")
        self.psql(f"""DO $$ BEGIN FOR low IN 1..{self.rows} BY {ROWS_PER_TRANSACTION} LOOP
            INSERT INTO changed {rows}; COMMIT; END LOOP; END $$""")
        self.psql("CHECKPOINT")
        [(end,)] = postgres.sql("SELECT pg_current_wal_flush_lsn()::text")

        def ours(run: int) -> float:
            options = (
                f"'slot.name' = 'ours{run}', 'scan.startup.mode' = 'latest-offset', "
                "'debezium.publication.name' = 'p'"
            )
            script = f"""
                CREATE TEMPORARY TABLE items ({KEYED}) {postgres.cdc("changed", options)};
                CREATE TEMPORARY TABLE done ({KEYED}) WITH ('connector' = 'print');
                SET 'parallelism.default' = '1'; INSERT INTO done {LAST_ROW.format(self.rows)}"""
            start = time.monotonic()
            self.rainstorm.submit(f"read{run}", script)
            self.wait_for_last_row(self.rainstorm.nodes["w1"].stdout)
            seconds = time.monotonic() - start
            self.rainstorm.run("cancel", f"read{run}")
            return seconds

        def theirs(run: int) -> None:
            command = [str(tool("pg_recvlogical")), "-d", postgres.address, "--start", "-E", end]
            command += ["-S", f"theirs{run}", "-f", "/dev/null", "--fsync-interval=0"]
            subprocess.run([*command, "-oproto_version=1", "-opublication_names=p"], check=True)

        pairs = [(ours(run), timed(partial(theirs, run))) for run in range(RUNS)]
        report("replication", self.rows, pairs)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("program", type=Path)
    parser.add_argument("--rows", type=int, default=2_000_000)
    arguments = parser.parse_args()
    settings = ("wal_level=logical", "shared_buffers=512MB", "max_wal_size=8GB")
    with tempfile.TemporaryDirectory() as directory, postgres_server(*settings) as postgres:
        rainstorm = Rainstorm(arguments.program.resolve(), Path(directory))
        benchmark = Benchmark(postgres, rainstorm, arguments.rows)
        benchmark.psql(
            f"CREATE TABLE items ({THEIR_COLUMNS}); CREATE TABLE target ({THEIR_COLUMNS})"
        )
        benchmark.psql(f"INSERT INTO items {ROWS.format(1, arguments.rows)}")
        benchmark.psql("VACUUM ANALYZE items")
        try:
            rainstorm.start_cluster()
            benchmark.snapshot("FULL")
            benchmark.snapshot("DEFAULT")
            benchmark.sink("sink, appending", COLUMNS)
            benchmark.sink(
                "sink, exactly once", COLUMNS, "'sink.delivery-guarantee' = 'exactly-once'"
            )
            benchmark.sink("sink, upserts", KEYED)
            # The server decodes its log far more slowly than it copies.
            Benchmark(postgres, rainstorm, arguments.rows // 2).replication()
        finally:
            rainstorm.close()


if __name__ == "__main__":
    main()
