"""Measures what many checkpoints leave of a Parquet table that only its job maintains.

A job follows a log of ticks and writes a block of rows for each. The ticks stop once the table has
enough commits, and the idle job keeps maintaining it.
"""

import json
import re
import statistics
import threading
import time
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from functools import partial
from pathlib import Path
from typing import Any

from host import TIMEOUT_SECONDS, wait_until
from program import Rainstorm, Row

from ..engines.rainstorm import Runner
from ..options import Options
from ..process import resident_mib, timed
from ..results import Figure
from .pairs import in_turns, time_ratio

TICK_SECONDS = 0.002
GRACE_SECONDS = 2
# The idle job's rounds of maintenance are a second apart.
SETTLE_SECONDS = GRACE_SECONDS + 3
STAGES = 10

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
SELECT COUNT(*) AS n, SUM(id) AS ids, SUM(auction) AS auctions, SUM(price) AS prices,
  SUM(CHAR_LENGTH(channel)) AS characters FROM {table}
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

    def __init__(self, options: Options, program: Rainstorm) -> None:
        self.options, self.program, self.rows_per_tick = options, program, options.rows_per_tick
        self.aged = program.directory / "aged"
        self.ticks = program.directory / "in" / "ticks.json"
        self.ticks.parent.mkdir()
        self.ticks.touch()
        for table in ("aged", "fresh"):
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

    def write(self, checkpoints: int) -> Iterator[Figure]:
        self.program.submit("write", self.insert("aged", "1 ms", FOLLOW))
        self.program.wait_for_state("write", "running")
        start, first = time.monotonic(), self.program.job("write")["checkpoint"] or 0
        with ticking(self.ticks):
            stages = [self.watch_until(checkpoints * (n + 1) // STAGES) for n in range(STAGES)]
        seconds, taken = time.monotonic() - start, self.program.job("write")["checkpoint"] - first
        yield Figure("ms for each checkpoint", self.rows(), [seconds / taken * 1000])
        medians = [statistics.median(samples) for samples in stages]
        details = f"by tenths: {', '.join(f'{it:.0f}' for it in medians)}"
        details += f"; at most {max(map(max, stages)):.0f}"
        yield Figure("the master's resident MiB", self.rows(), medians, details)

    def watch_until(self, wanted: int) -> list[float]:
        """Waits for a number of commits, and returns samples of the master's memory."""
        commits, memory, changed = -1, [], time.monotonic()
        while commits < wanted:
            time.sleep(0.5)
            memory.append(resident_mib(self.program.nodes["m1"].pid))
            before, commits = commits, count_commits(self.aged)
            if commits != before:
                changed = time.monotonic()
            elif time.monotonic() > changed + TIMEOUT_SECONDS:
                raise TimeoutError(f"the job makes no commits: {self.program.job('write')}")
        return memory

    def settle(self) -> None:
        """Waits until all rows are committed, and maintenance has nothing left to do."""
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
        self.program.run("cancel", "write")

    def count_files(self) -> Iterator[Figure]:
        files, live = all_files(self.aged), live_files(self.aged)
        in_log = sum(path.is_relative_to(self.aged / "_commits") for path in files)
        details = f"{len(live)} with rows, {in_log} in the log; {count_commits(self.aged)} commits"
        yield Figure("files", self.rows(), [len(files)], details)
        yield Figure("most rewrites of a row", self.rows(), [max(it["level"] for it in live)])

    def scan(self, table: str, mode: str, expected: list[Row]) -> None:
        if (found := self.program.sql(SCAN.format(table=table, mode=mode))) != expected:
            raise RuntimeError(f"the scan of {table} found {found}, but {expected} was written")

    def compare_scans(self) -> Iterator[Figure]:
        self.program.submit("fresh", self.insert("fresh", "0"))
        job = self.program.wait_for_state("fresh", "finished", "failed")
        if job["state"] == "failed":
            raise RuntimeError(f"the rows could not be written at once: {job['error']}")
        # These two scans also fill the caches.
        expected = self.program.sql(SCAN.format(table="fresh", mode="batch"))
        self.scan("aged", "batch", [expected[0] | {"n": self.rows()}])
        for mode in ("batch", "streaming"):
            aged, fresh = (partial(self.scan, it, mode, expected) for it in ("aged", "fresh"))
            jobs = partial(timed, aged), partial(timed, fresh)
            case = f"{mode} scan: time over that of rows written at once"
            yield in_turns(self.options, case, self.rows(), jobs, time_ratio)


def measure(runner: Runner) -> Iterator[Figure]:
    with runner.cluster() as program:
        program.start_cluster()
        benchmark = Benchmark(runner.options, program)
        yield from benchmark.write(runner.options.size_of("tables"))
        benchmark.settle()
        yield from benchmark.count_files()
        yield from benchmark.compare_scans()
