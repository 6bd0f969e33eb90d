"""Reads a materialized view, and a table of PostgreSQL with the same rows, in turns.

The view aggregates a log that the benchmark appends to. docs/performance.md has the method.
"""

import argparse
import bisect
import random
import re
import statistics
import subprocess
import tempfile
import threading
import time
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

import psycopg
from host import free_ports, wait_until
from postgres import postgres_server, tool

CLIENTS = 8
PAIRS = 5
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


def percentile(values: list[float], share: float) -> float:
    return sorted(values)[int(len(values) * share)]


def summary(milliseconds: list[float]) -> str:
    median, high = statistics.median(milliseconds), percentile(milliseconds, 0.99)
    return f"median {median:.2f} ms, 99th percentile {high:.2f} ms"


@contextmanager
def rainstorm_server(program: Path, directory: Path) -> Iterator[str]:
    """Starts a cluster in one process, and yields its connection string."""
    (port,) = free_ports(1)
    command = [str(program), "local", "--workers", "1", "--pg-listen", f"127.0.0.1:{port}"]
    with subprocess.Popen(command, cwd=directory, stdout=subprocess.PIPE) as process:
        try:
            if process.stdout is None or not process.stdout.readline():
                raise RuntimeError("the cluster did not start")
            yield f"host=127.0.0.1 port={port}"
        finally:
            process.terminate()


def run(server: str, text: str) -> list[tuple[object, ...]]:
    with psycopg.connect(server, autocommit=True) as connection:
        cursor = connection.execute(text)
        return cursor.fetchall() if cursor.description else []


class Benchmark:
    def __init__(self, servers: tuple[str, str], directory: Path, keys: int, seconds: int) -> None:
        self.ours, self.theirs = servers
        self.directory, self.keys, self.seconds = directory, keys, seconds
        self.log = directory / "in" / "payments.csv"

    def load(self) -> None:
        self.log.parent.mkdir()
        self.log.write_text("".join(f"{key},{key % 1000}\n" for key in range(self.keys + 1)))
        run(self.ours, DEFINE.format(log=self.log))
        run(self.theirs, LOAD.format(keys=self.keys))
        run(self.theirs, "VACUUM ANALYZE accounts")
        count = "SELECT COUNT(*) FROM accounts"
        wait_until("the view is complete", lambda: run(self.ours, count) == [(self.keys + 1,)])
        start = time.monotonic()
        run(self.ours, "SELECT * FROM accounts WHERE id = 1")
        print(f"first lookup, which builds the index: {time.monotonic() - start:.2f} s")

    def pgbench(self, server: str, script: str, *flags: str) -> tuple[float, list[float]]:
        """Returns the rate, and with `--log` each latency in milliseconds."""
        with tempfile.TemporaryDirectory(dir=self.directory) as directory:
            Path(directory, "script").write_text(script)
            command = [str(tool("pgbench")), "-n", "-f", "script", "-T", str(self.seconds), *flags]
            printed = subprocess.check_output([*command, server], cwd=directory, text=True)
            logs = [log.read_text().splitlines() for log in Path(directory).glob("pgbench_log*")]
        latencies = [int(line.split()[2]) / 1000 for lines in logs for line in lines]
        return float(re.findall(r"tps = ([\d.]+)", printed)[0]), latencies

    def lookups(self, server: str, *flags: str) -> tuple[float, list[float]]:
        script = LOOKUP.format(keys=self.keys)
        return self.pgbench(server, script, "-M", "prepared", "-c", str(CLIENTS), "-j", "2", *flags)

    def compare_lookups(self) -> None:
        pairs = [(self.lookups(self.ours)[0], self.lookups(self.theirs)[0]) for _ in range(PAIRS)]
        report("lookups per second", pairs, "at least 0.5")

    def compare_constants(self) -> None:
        for name, server in (("Rainstorm", self.ours), ("PostgreSQL", self.theirs)):
            _, latencies = self.pgbench(server, "SELECT 1", "--log")
            print(f"SELECT 1, {name}: {summary(latencies)} (target: 2 ms)")

    def compare_scans(self) -> None:
        everything = "SELECT * FROM accounts"
        if set(run(self.ours, everything)) != set(run(self.theirs, everything)):
            raise RuntimeError("the view and the table have different rows")

        def rate(server: str) -> float:
            start = time.monotonic()
            rows = run(server, everything)
            return len(rows) / (time.monotonic() - start)

        pairs = [(rate(self.ours), rate(self.theirs)) for _ in range(PAIRS)]
        report("rows per second to psycopg", pairs, "at least 1")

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

    def measure_under_updates(self, rate: int) -> None:
        with self.updating(rate) as ticks:
            time.sleep(self.seconds)
            print(f"under {rate} updates per second:")
            print(f"  visible after: {summary(self.delays(ticks))} (target: 1200 ms)")
            for flags in ([], ["--rate", str(PACED_RATE)]):
                answered, latencies = self.lookups(self.ours, "--log", *flags)
                kind = "paced" if flags else "unpaced"
                print(f"  {answered:.0f} {kind} lookups/s: {summary(latencies)} (target: 5 ms)")
        added = [(self.keys + 1 + len(ticks) * (rate // TICKS_PER_SECOND),)]
        total = "SELECT SUM(n) FROM accounts"
        wait_until("the view has every update", lambda: run(self.ours, total) == added)


def report(measure: str, pairs: list[tuple[float, float]], target: str) -> None:
    ours, theirs = (statistics.median(rates) for rates in zip(*pairs, strict=True))
    ratios = sorted(one / other for one, other in pairs)
    print(
        f"{measure}: {ours:.0f}; PostgreSQL: {theirs:.0f}; ratio: {statistics.median(ratios):.2f}, "
        f"from {ratios[0]:.2f} to {ratios[-1]:.2f} in {len(pairs)} pairs (target: {target})"
    )


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("program", type=Path)
    parser.add_argument("--keys", type=int, default=1_000_000)
    parser.add_argument("--updates", type=int, default=50_000, help="per second")
    parser.add_argument("--seconds", type=int, default=10, help="of each run of pgbench")
    arguments = parser.parse_args()
    with (
        tempfile.TemporaryDirectory() as directory,
        rainstorm_server(arguments.program.resolve(), Path(directory)) as ours,
        postgres_server("shared_buffers=512MB") as theirs,
    ):
        benchmark = Benchmark(
            (ours, theirs.address), Path(directory), arguments.keys, arguments.seconds
        )
        benchmark.load()
        benchmark.compare_lookups()
        benchmark.compare_constants()
        benchmark.compare_scans()
        benchmark.measure_under_updates(arguments.updates)


if __name__ == "__main__":
    main()
