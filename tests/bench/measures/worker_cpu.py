"""The CPU time of a job on several workers over that on one, and what its exchange sends.

Each worker has one slot and one subtask. The master and the client count too.
"""

import io
import json
from collections.abc import Callable, Iterator
from functools import partial
from statistics import median
from typing import NamedTuple

from ..engines.rainstorm import PRINT_FINISHED, Runner
from ..events import Events
from ..process import UnfinishedError
from ..queries import Query
from ..results import Figure
from .pairs import mean_of
from .scaling import EXCHANGING

SENT = """SET 'execution.runtime-mode' = 'batch';
SELECT name, SUM("value") AS total FROM rainstorm.metrics
WHERE name LIKE 'rainstorm_exchange_sent_%' GROUP BY name;"""


class Run(NamedTuple):
    """The CPU time of one job, and what its workers have sent to each other."""

    cpu_seconds: float
    messages: float
    rows: float
    bytes: float


def run_on(rainstorm: Runner, query: Query, workers: int) -> Run:
    runner, lines = rainstorm.but(workers=workers, parallelism=workers), io.StringIO()
    with runner.options.new_directory() as directory, runner.session(query, directory) as process:
        usage = process.measure(query.insert + PRINT_FINISHED)
        process.measure(SENT + PRINT_FINISHED, lines)
    rows = map(json.loads, lines.getvalue().splitlines())
    totals = {row["name"]: row["total"] for row in rows}
    sent = (totals[f"rainstorm_exchange_sent_{unit}_total"] for unit in Run._fields[1:])
    return Run(usage.cpu_seconds, *sent)


def details_of(many: list[Run], one: list[Run], events: int) -> str:
    run, alone = (Run(*map(median, zip(*runs, strict=True))) for runs in (many, one))
    times = " and ".join(f"{seconds / events * 1e9:,.0f}" for seconds in (run[0], alone[0]))
    seconds_per_gib = (run.cpu_seconds - alone.cpu_seconds) / max(run.bytes, 1) * 2**30
    return (
        f"{times} ns per event; {run.bytes / events:,.2f} bytes per event; "
        f"{run.rows / max(run.messages, 1):,.0f} rows per message; {seconds_per_gib:,.1f} s per GiB"
    )


def compare(
    name: str, run: Callable[[int], Run], rounds: int, events: int, counts: list[int]
) -> Iterator[Figure]:
    """Yields a figure for each number of workers. In each round, they share a run on one worker."""
    runs: dict[int, list[Run]] = {count: [] for count in [1, *counts]}
    errors: dict[int, str] = {}
    for turn in range(rounds):
        for count in sorted(runs, reverse=turn % 2 == 1):
            if 1 in errors or count in errors:
                continue
            try:
                runs[count].append(run(count))
            except UnfinishedError as error:
                errors[count] = f"with --parallelism {count}: {error}"
    for count in counts:
        case = f"{name}, {count} workers"
        if failure := errors.get(1) or errors.get(count):
            yield Figure(case, events, details=failure, failed=True)
            continue
        pairs = zip(runs[count], runs[1], strict=True)
        ratios = [many.cpu_seconds / one.cpu_seconds for many, one in pairs]
        yield Figure(case, events, ratios, details_of(runs[count], runs[1], events))


def measure(rainstorm: Runner) -> Iterator[Figure]:
    options = rainstorm.options
    events = Events(options.size_of("worker-cpu"), rainstorm)
    figures: dict[int, list[Figure]] = {int(count): [] for count in options.worker_counts}
    for name in options.measure_queries or EXCHANGING:
        run = partial(run_on, rainstorm, events.query(name, "parquet"))
        compared = compare(name, run, options.runs, events.count, list(figures))
        for count, figure in zip(figures, compared, strict=True):
            figures[count].append(figure)
            yield figure
    for count in figures:
        yield mean_of(f"geometric mean, {count} workers", events.count, figures[count])
