"""The time from writing a row to a named pipe until a GROUP BY prints a count that includes it."""

import os
import re
import select
import statistics
import time
from collections.abc import Iterator, Sequence
from pathlib import Path

from ..engines.rainstorm import Runner
from ..process import Process, UnfinishedError
from ..queries import PRINT, Query
from ..results import Figure

ROWS_PER_SECOND = 50_000
ROWS_PER_WRITE = 50
WARM_UP_ROWS = 2 * ROWS_PER_SECOND
KEYS = 1000
UPDATE = re.compile(rb"\+[IU]\[(\d+), (\d+)\]")

SCRIPT = """
CREATE TABLE clicks (id INT)
WITH ('connector' = 'filesystem', 'path' = '{pipe}', 'format' = 'json');
CREATE TABLE sink (id INT, clicks BIGINT, PRIMARY KEY (id) NOT ENFORCED) WITH ({sink});
INSERT INTO sink SELECT id, COUNT(*) FROM clicks GROUP BY id;
"""

# When each piece of the output was read, and its bytes.
Output = list[tuple[float, bytes]]


def exchange(process: Process, pipe: int, rows: int) -> tuple[list[float], Output]:
    """Writes rows at a fixed rate, and returns the time of each write and the output.

    Row n has the key n % KEYS. The pipe stays open for another second, because the end of the input
    would flush the last updates.
    """
    lines = [b'{"id":%d}\n' % key for key in range(KEYS)]
    writes = [b"".join(lines[it : it + ROWS_PER_WRITE]) for it in range(0, KEYS, ROWS_PER_WRITE)]
    written: list[float] = []
    output: Output = []
    start, reading = time.perf_counter(), process.output.fileno()
    while (sent := len(written) * ROWS_PER_WRITE) < rows or time.perf_counter() < written[-1] + 1:
        wait = start + sent / ROWS_PER_SECOND - time.perf_counter() if sent < rows else 0.1
        writing = [pipe] if wait <= 0 else []
        readable, writable, _ = select.select([reading], writing, [], wait if wait > 0 else None)
        if readable:
            if not (piece := os.read(reading, 1 << 16)):
                raise process.failure()
            output.append((time.perf_counter(), piece))
        if writable:
            lines_to_write = writes[len(written) % len(writes)]
            written.append(time.perf_counter())
            os.write(pipe, lines_to_write)
    return written, output


def delays(written: Sequence[float], output: Output) -> dict[int, float]:
    """Returns the delay in milliseconds of each row that was counted, by its number."""
    counts, found, rest = [0] * KEYS, {}, b""
    for arrival, piece in output:
        lines, _, rest = (rest + piece).rpartition(b"\n")
        for key, count in (map(int, it) for it in UPDATE.findall(lines)):
            for row in range(counts[key] * KEYS + key, count * KEYS, KEYS):
                found[row] = (arrival - written[row // ROWS_PER_WRITE]) * 1000
            counts[key] = count
    return found


def run(rainstorm: Runner, directory: Path, rows: int) -> tuple[list[float], float]:
    """Returns the delays after the warm-up, and the rate at which those rows were written."""
    path = directory / "clicks"
    os.mkfifo(path)
    query = Query.parse("delay", SCRIPT.format(pipe=path, sink=PRINT))
    # Unlike opening it for writing only, this does not wait for a job that may have failed.
    with path.open("r+b", buffering=0) as pipe, rainstorm.session(query, directory) as process:
        process.send(query.insert)
        written, output = exchange(process, pipe.fileno(), WARM_UP_ROWS + rows)
        process.child.kill()
    found = delays(written, output)
    if missing := len(written) * ROWS_PER_WRITE - len(found):
        raise UnfinishedError(f"{missing:,} rows were not counted within a second of the last")
    rate = rows / (written[-1] - written[WARM_UP_ROWS // ROWS_PER_WRITE - 1])
    return [delay for row, delay in found.items() if row >= WARM_UP_ROWS], rate


def measure(rainstorm: Runner) -> Iterator[Figure]:
    options = rainstorm.options
    figure = Figure(f"GROUP BY of {KEYS:,} keys", options.size_of("delay"))
    medians, rates = [], []
    try:
        for _ in range(options.runs):
            with options.new_directory() as directory:
                found, rate = run(rainstorm, directory, figure.rows)
            figure.values.append(statistics.quantiles(found, n=100)[98])
            medians.append(statistics.median(found))
            rates.append(rate)
        figure.details = f"median {statistics.median(medians):.1f} ms; {min(rates):,.0f} rows/s"
    except UnfinishedError as error:
        figure.details, figure.failed = str(error), True
    yield figure
