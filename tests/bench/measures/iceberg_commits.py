"""Measures what many commits of upserts leave of an Iceberg table that only its job maintains.

The job follows a log of ticks, and updates some scattered keys for each. A tick is written once the
previous one has been committed. At the end the job is killed, so there is no final compaction.
"""

import json
import os
import statistics
import time
from collections.abc import Iterator
from contextlib import suppress
from functools import partial
from itertools import pairwise
from pathlib import Path

import duckdb
from host import TIMEOUT_SECONDS

from ..engines.rainstorm import Runner
from ..process import UnfinishedError
from ..queries import Query
from ..results import Figure
from .iceberg import KEYED, STRIDE, VALUES, files, iceberg, scan, sums_of
from .pairs import in_turns, time_ratio

STAGES, SAMPLES = 10, 500
OPTIONS = """, 'sink.commit-interval' = '1 ms',
    'history.expire.min-snapshots-to-keep' = '100', 'history.expire.max-snapshot-age-ms' = '1'"""
WRITE = """
SET 'parallelism.default' = '1';
SET 'execution.checkpointing.interval' = '1 ms';
CREATE TEMPORARY TABLE ticks (tick BIGINT) WITH ('connector' = 'filesystem', 'path' = '{ticks}',
  'format' = 'json', 'source.follow' = 'true', 'source.monitor-interval' = '1 ms');
INSERT INTO t SELECT {columns}
FROM (SELECT tick + step AS n FROM ticks CROSS JOIN UNNEST(ARRAY{steps}) AS block(step));
"""


class Watcher:
    """Reads each new metadata file of a table."""

    def __init__(self, table: Path) -> None:
        self.table = table
        self.version = int((table / "metadata/version-hint.text").read_text())
        self.sequence = json.loads(self.file(0).read_bytes())["last-sequence-number"]

    def file(self, offset: int) -> Path:
        return self.table / f"metadata/v{self.version + offset}.metadata.json"

    def await_commit(self) -> None:
        """Waits for a snapshot that is not a compaction."""
        deadline = time.monotonic() + TIMEOUT_SECONDS
        while time.monotonic() < deadline:
            if not self.file(1).exists():
                time.sleep(0.001)
                continue
            self.version += 1
            metadata = json.loads(self.file(0).read_bytes())
            new = [it for it in metadata["snapshots"] if it["sequence-number"] > self.sequence]
            self.sequence = metadata["last-sequence-number"]
            if any(it["summary"]["operation"] != "replace" for it in new):
                return
        raise UnfinishedError("the job makes no commits")

    def sample(self) -> tuple[float, float]:
        """Returns the number of all files, and the KiB of the metadata folder."""
        size = 0
        for file in (self.table / "metadata").iterdir():
            with suppress(FileNotFoundError):
                size += file.stat().st_size
        return sum(len(names) for _, _, names in os.walk(self.table)), size / 1024


def over_time(case: str, rows: int, samples: list[float]) -> Figure:
    ends = [len(samples) * n // STAGES for n in range(STAGES + 1)]
    medians = [
        statistics.median(samples[start:end]) for start, end in pairwise(ends) if start < end
    ]
    details = f"by tenths: {', '.join(f'{it:.0f}' for it in medians)}; at most {max(samples):.0f}"
    return Figure(case, rows, medians[-1:], details)


def write_at_once(runner: Runner, table: str, select: str) -> None:
    with runner.options.new_directory() as directory:
        duckdb.execute(f"COPY ({select}) TO '{directory}/rows.parquet'")
        source = files("input", directory / "rows.parquet")
        runner.time(Query("load", source + table, "t", "SELECT * FROM input"))


def measure(runner: Runner) -> Iterator[Figure]:
    options, step = runner.options, runner.options.rows_per_tick
    commits, keys = options.size_of("iceberg-commits"), options.size_of("iceberg-keys")
    columns, rows = f"MOD(n * {STRIDE}, {keys}) AS id, {VALUES}", commits * step
    first, last = (
        f"SELECT {columns} FROM range({n}, {n + keys}) AS numbers (n)" for n in (0, rows)
    )
    with runner.cluster() as program:
        ticks = program.directory / "in" / "ticks.json"
        ticks.parent.mkdir()
        ticks.touch()
        aged, fresh = (
            iceberg("t", KEYED, program.directory / it, OPTIONS) for it in ("aged", "fresh")
        )
        write_at_once(runner, aged, first)
        write_at_once(runner, fresh, last)
        watcher, samples = Watcher(program.directory / "aged/db/t"), []
        program.start_cluster()
        program.submit(
            "write", aged + WRITE.format(ticks=ticks, columns=columns, steps=[*range(step)])
        )
        start = time.monotonic()
        with ticks.open("ab", buffering=0) as log:
            for commit in range(commits):
                log.write(b'{"tick":%d}\n' % (keys + commit * step))
                watcher.await_commit()
                if commit % (commits // SAMPLES + 1) == 0:
                    samples.append(watcher.sample())
        milliseconds = (time.monotonic() - start) / commits * 1000
        program.close()
        yield Figure("ms for each commit", rows, [milliseconds], f"{commits:,} commits")
        yield over_time("files", rows, [count for count, _ in samples])
        yield over_time("KiB of metadata", rows, [size for _, size in samples])
        expected = sums_of(last)
        jobs = partial(scan, runner, aged, expected), partial(scan, runner, fresh, expected)
        yield in_turns(
            options, "scan: time over the same rows written at once", keys, jobs, time_ratio
        )
