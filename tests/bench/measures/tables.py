"""Measures what many checkpoints leave of a Parquet table that only its job maintains.

A job follows a log of ticks and writes a block of rows for each. The ticks stop once the table has
enough commits, and the idle job keeps maintaining it. docs/performance.md has the method.
"""

import argparse
import json
import re
import statistics
import tempfile
import threading
import time
from collections.abc import Iterator
from contextlib import closing, contextmanager, suppress
from pathlib import Path
from typing import Any

from host import TIMEOUT_SECONDS, wait_until
from program import Rainstorm, Row

TICK_SECONDS = 0.002
GRACE_SECONDS = 2
# The idle job's rounds of maintenance are a second apart.
SETTLE_SECONDS = GRACE_SECONDS + 3
STAGES = 10
SCAN_PAIRS = 9

WRITE = """
SET 'parallelism.default' = '1';
SET 'execution.checkpointing.interval' = '{interval}';
CREATE TEMPORARY TABLE ticks (tick BIGINT) WITH (
  'connector' = 'filesystem', 'path' = '{ticks}', 'format' = 'json' {options});
INSERT INTO {table}
SELECT id, MOD(id * 7919, 1000003), MOD(id * 104729, 99991) / 4e0,
  CONCAT('channel-', CAST(MOD(id * 31, 997) AS STRING))
FROM (SELECT tick * {rows} + n AS id FROM ticks CROSS JOIN UNNEST(ARRAY[{numbers}]) AS block(n));
"""
TABLE = """
CREATE TABLE {table} (id BIGINT, auction BIGINT, price DOUBLE, channel STRING) WITH (
  'connector' = 'filesystem', 'path' = '{path}', 'format' = 'parquet',
  'compaction.grace-period' = '{grace} s');
"""
FOLLOW = ", 'source.follow' = 'true', 'source.monitor-interval' = '2 ms'"
# Statistics cannot answer sums. Prices are multiples of a quarter, so their sum is exact.
SCAN = """
SET 'execution.runtime-mode' = '{mode}';
SELECT COUNT(*) AS n, SUM(id), SUM(auction), SUM(price), SUM(CHAR_LENGTH(channel)) FROM {table}
"""


def read_log(table: Path) -> Iterator[dict[str, Any]]:
    """Yields the commits in order, each from the largest pack that has it."""
    files = [it for it in table.glob("_commits/*") if re.fullmatch(r"\d+(-\d+)?", it.name)]
    ranges = {file: [int(number) for number in file.name.split("-")] for file in files}
    unread = 0
    for file in sorted(files, key=lambda it: (ranges[it][0], -ranges[it][-1])):
        if ranges[file][0] >= unread:
            content = json.loads(file.read_text())
            yield from content.get("commits", [content])
            unread = ranges[file][-1] + 1


def live_files(table: Path) -> list[dict[str, int]]:
    """Returns the `level` and the number of `runs` of each file that the log names."""
    live: dict[str, dict[str, int]] = {}
    for commit in read_log(table):
        for name in commit.get("removes", []):
            live.pop(name, None)
        for added in commit["files"]:
            live[added["file"]] = added.get("rewritten", {"level": 0, "runs": 1})
    return list(live.values())


def count_commits(table: Path) -> int:
    """Counts the commits that added rows. With one writer, each of them is one run."""
    while True:
        # The job may delete a packed commit after it was listed.
        with suppress(FileNotFoundError):
            return sum(file["runs"] for file in live_files(table))


def all_files(table: Path) -> set[Path]:
    return {path for path in table.rglob("*") if path.is_file()}


def master_mib(program: Rainstorm, field: str = "VmRSS") -> float:
    lines = Path(f"/proc/{program.nodes['m1'].pid}/status").read_text().splitlines()
    return next(int(line.split()[1]) for line in lines if line.startswith(field)) / 1024


@contextmanager
def ticking(log: Path) -> Iterator[None]:
    """Appends numbered lines to a file while the block runs."""
    stopped = threading.Event()

    def append() -> None:
        with log.open("ab", buffering=0) as file:
            tick = 0
            while not stopped.wait(TICK_SECONDS):
                file.write(b'{"tick":%d}\n' % tick)
                tick += 1

    thread = threading.Thread(target=append)
    thread.start()
    try:
        yield
    finally:
        stopped.set()
        thread.join()


class Benchmark:
    """Writes the same rows to two tables: to `aged` over time, and to `fresh` at once."""

    def __init__(self, program: Rainstorm, rows_per_tick: int) -> None:
        self.program, self.rows_per_tick = program, rows_per_tick
        self.aged = program.directory / "aged"
        self.ticks = program.directory / "in" / "ticks.json"
        self.ticks.parent.mkdir()
        self.ticks.touch()
        for table in ("aged", "fresh", "tiny"):
            path = program.directory / table
            program.sql(TABLE.format(table=table, path=path, grace=GRACE_SECONDS))

    def insert(self, table: str, interval: str, options: str = "") -> str:
        rows = self.rows_per_tick
        block = {"rows": rows, "numbers": ", ".join(map(str, range(rows)))}
        return WRITE.format(
            table=table, interval=interval, ticks=self.ticks, options=options, **block
        )

    def rows(self) -> int:
        return self.ticks.read_bytes().count(b"\n") * self.rows_per_tick

    def write(self, checkpoints: int) -> None:
        self.program.submit("write", self.insert("aged", "1 ms", FOLLOW))
        self.program.wait_for_state("write", "running")
        print("commits | seconds | master's resident MiB: lowest | median | highest")
        start, first = time.monotonic(), self.program.job("write")["checkpoint"] or 0
        with ticking(self.ticks):
            for stage in range(1, STAGES + 1):
                commits, memory = self.watch_until(checkpoints * stage // STAGES)
                figures = [time.monotonic() - start, min(memory), statistics.median(memory)]
                print(commits, *(f"{it:.0f}" for it in [*figures, max(memory)]), sep=" | ")
        seconds, taken = time.monotonic() - start, self.program.job("write")["checkpoint"] - first
        print(f"checkpoints: {taken} in {seconds:.0f} s, {seconds / taken * 1000:.1f} ms each")

    def watch_until(self, wanted: int) -> tuple[int, list[float]]:
        """Waits for a number of commits. Returns their count and samples of the master's memory."""
        commits, memory, changed = -1, [], time.monotonic()
        while commits < wanted:
            time.sleep(0.5)
            memory.append(master_mib(self.program))
            before, commits = commits, count_commits(self.aged)
            if commits != before:
                changed = time.monotonic()
            elif time.monotonic() > changed + TIMEOUT_SECONDS:
                raise TimeoutError(f"the job makes no commits: {self.program.job('write')}")
        return commits, memory

    def settle(self) -> None:
        """Waits until all rows are committed, and maintenance has nothing left to do."""
        start = time.monotonic()
        rows, count = self.rows(), "SELECT COUNT(*) AS n FROM aged"
        wait_until("all rows are committed", lambda: self.program.sql(count)[0]["n"] >= rows)

        def names() -> set[Path]:
            # An idle job still replaces its record of retained checkpoints, through a temporary
            # file.
            return {path for path in all_files(self.aged) if path.parent.name != "_horizons"}

        def is_unchanged() -> bool:
            before = names()
            time.sleep(SETTLE_SECONDS)
            # A long round, and the pause after it, change no file. But an edit then awaits its
            # sweep, which is the last step of a round.
            return names() == before and not any(self.aged.glob("_commits/_edits/*"))

        wait_until("the table's files stay the same", is_unchanged)
        print(f"maintenance ended after {time.monotonic() - start - SETTLE_SECONDS:.0f} s")
        print(f"master's resident MiB when idle: {master_mib(self.program):.0f}", end="; ")
        print(f"its peak: {master_mib(self.program, 'VmHWM'):.0f}")
        self.program.run("cancel", "write")

    def report_files(self) -> None:
        files, live = all_files(self.aged), live_files(self.aged)
        in_log = sum(path.is_relative_to(self.aged / "_commits") for path in files)
        print(f"commits with rows: {count_commits(self.aged)}; rows: {self.rows()}")
        print(f"files: {len(files)}, {len(live)} with rows and {in_log} in the log (target: 200)")
        print(f"most rewrites of a row: {max(file['level'] for file in live)} (target: 5)")

    def scan(self, table: str, mode: str) -> tuple[float, Row]:
        start = time.monotonic()
        (answer,) = self.program.sql(SCAN.format(table=table, mode=mode))
        return time.monotonic() - start, answer

    def scan_pair(self, number: int, mode: str) -> tuple[float, float]:
        """Returns the seconds for `aged` and for `fresh`, which take turns to be first."""
        order = ("aged", "fresh") if number % 2 else ("fresh", "aged")
        scans = {table: self.scan(table, mode) for table in order}
        (aged, found), (fresh, expected) = scans["aged"], scans["fresh"]
        if list(found.values()) != list(expected.values()) or found["n"] != self.rows():
            raise RuntimeError(f"{self.rows()} rows were written, but the scans found {scans}")
        return aged, fresh

    def compare_scans(self) -> None:
        self.program.submit("fresh", self.insert("fresh", "0"))
        job = self.program.wait_for_state("fresh", "finished", "failed")
        if job["state"] == "failed":
            raise RuntimeError(f"the rows could not be written at once: {job['error']}")
        self.program.sql("INSERT INTO tiny VALUES (1, 1, 1, 'a')")
        for mode in ("batch", "streaming"):
            # The first pair fills the caches.
            pairs = [self.scan_pair(number, mode) for number in range(SCAN_PAIRS + 1)][1:]
            aged, fresh = (statistics.median(times) for times in zip(*pairs, strict=True))
            ratios = sorted(one / other for one, other in pairs)
            tiny = statistics.median(self.scan("tiny", mode)[0] for _ in range(3))
            print(
                f"{mode} scan: {aged:.2f} s; written at once: {fresh:.2f} s; of one row: "
                f"{tiny:.2f} s; ratio: {statistics.median(ratios):.2f}, from {ratios[0]:.2f} to "
                f"{ratios[-1]:.2f} in {SCAN_PAIRS} pairs with equal answers (target: 1.3)"
            )


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("program", type=Path)
    parser.add_argument("--checkpoints", type=int, default=50_000, help="how many must add rows")
    parser.add_argument("--rows-per-tick", type=int, default=200, help="lower it for debug builds")
    arguments = parser.parse_args()
    with (
        tempfile.TemporaryDirectory() as directory,
        closing(Rainstorm(arguments.program.resolve(), Path(directory))) as program,
    ):
        program.start_cluster()
        benchmark = Benchmark(program, arguments.rows_per_tick)
        benchmark.write(arguments.checkpoints)
        benchmark.settle()
        benchmark.report_files()
        benchmark.compare_scans()


if __name__ == "__main__":
    main()
