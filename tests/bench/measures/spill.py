"""Jobs whose state exceeds the memory limit, while their files are evicted from the page cache."""

import io
import os
import stat
import threading
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from functools import partial
from pathlib import Path

from ..engines.rainstorm import PRINT_FINISHED, Runner
from ..events import Events
from ..process import Process, UnfinishedError, Usage
from ..queries import BLACKHOLE, Query
from ..results import Figure
from .pairs import in_turns

EVICTION_SECONDS = 0.1
BLOCK_BYTES = 512

# There are half as many possible keys as rows.
RANDOM_KEYS = """
CREATE TABLE amounts (id BIGINT, amount BIGINT) WITH (
  'connector' = 'datagen', 'number-of-rows' = '{rows}', 'rows-per-second' = '1000000000',
  'fields.id.min' = '0', 'fields.id.max' = '{keys}',
  'fields.amount.min' = '0', 'fields.amount.max' = '1000000');
CREATE TABLE sink (
  id BIGINT,
  amounts BIGINT,
  total BIGINT,
  highest BIGINT,
  PRIMARY KEY (id) NOT ENFORCED
) WITH ({sink});
INSERT INTO sink SELECT id, COUNT(*), SUM(amount), MAX(amount) FROM amounts GROUP BY id;
"""


def evict(process: Process, directory: Path) -> int:
    """Evicts the spill files of a process, and returns their size. They are open and have no name.

    The kernel starts to write a dirty page at the first call, and drops it at a later one.
    """
    size = 0
    for path in (process.proc / "fd").iterdir():
        # The process may close a file at any time.
        with suppress(OSError):
            status = path.stat()
            is_unnamed = stat.S_ISREG(status.st_mode) and status.st_nlink == 0
            if is_unnamed and path.readlink().is_relative_to(directory.resolve()):
                size += status.st_blocks * BLOCK_BYTES
                with path.open("rb", buffering=0) as file:
                    os.posix_fadvise(file.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)
    return size


@contextmanager
def evicting(process: Process, directory: Path, sizes: list[int]) -> Iterator[None]:
    """Appends the size of the spill files to `sizes` at each eviction."""
    done = threading.Event()

    def repeat() -> None:
        # The files under /proc disappear if the process fails.
        with suppress(OSError):
            while not done.wait(EVICTION_SECONDS):
                sizes.append(evict(process, directory))

    thread = threading.Thread(target=repeat)
    thread.start()
    try:
        yield
    finally:
        done.set()
        thread.join()


def checksum(rainstorm: Runner, query: Query) -> str:
    """Returns the number of final rows and the sum of their hashes, as the job computes them."""
    names = [f"c{number}" for number in range(len(query.columns))]
    text = ", ".join(f"CAST({name} AS STRING)" for name in names)
    digits = f"TRANSLATE(SUBSTRING(MD5(CONCAT_WS('|', {text})), 1, 9), 'abcdef', '012345')"
    select = f"""SELECT COUNT(*) AS n, SUM(CAST({digits} AS BIGINT)) AS hashes
        FROM ({query.select}) AS final_rows ({", ".join(names)});"""
    output = io.StringIO()
    with rainstorm.options.new_directory() as path, rainstorm.session(query, path) as process:
        process.measure(select + PRINT_FINISHED, output)
    if not output.getvalue():
        raise UnfinishedError("the checksum query returned no row")
    return output.getvalue()


def compare(rainstorm: Runner, query: Query, rows: int) -> Figure:
    options = rainstorm.options
    limited = rainstorm.but(memory_limit_mib=options.memory_limit)
    unlimited = rainstorm.but(may_spill=False)
    peaks: dict[bool, float] = {True: 0, False: 0}
    read_mib, spilled_bytes = [], [0]

    def run(has_limit: bool) -> Usage:
        engine = limited if has_limit else unlimited
        with options.new_directory() as path, engine.session(query, path) as process:
            if has_limit:
                with evicting(process, path, spilled_bytes):
                    usage = process.measure(query.insert + PRINT_FINISHED)
                read_mib.append(process.counter("io", "read_bytes") >> 20)
            else:
                usage = process.measure(query.insert + PRINT_FINISHED)
        peaks[has_limit] = max(peaks[has_limit], usage.peak_mib)
        return usage

    case = f"{query.name}, {options.memory_limit} MiB"
    figure = in_turns(options, case, rows, (partial(run, True), partial(run, False)))
    if figure.failed:
        return figure
    figure.details += f"; peaks of {peaks[True]:,.0f} and {peaks[False]:,.0f} MiB"
    figure.details += f"; {max(spilled_bytes) >> 20:,} MiB on disk, {max(read_mib):,} MiB read"
    if options.check_events == 0:
        figure.details += "; rows not compared"
        return figure
    try:
        figure.failed = checksum(limited, query) != checksum(unlimited, query)
        figure.details += "; **different rows**" if figure.failed else "; same rows"
    except UnfinishedError as error:
        figure.failed = True
        figure.details += f"; rows not compared: {error}"
    return figure


def measure(rainstorm: Runner) -> Iterator[Figure]:
    for name in rainstorm.options.spill_cases:
        rows = rainstorm.options.size_of(f"spill-{name}")
        if name == "random":
            script = RANDOM_KEYS.format(rows=rows, keys=rows // 2, sink=BLACKHOLE)
            query = Query.parse("random keys", script)
        else:
            query = Events(rows, rainstorm).query(name, "generator")
        yield compare(rainstorm, query, rows)
