"""The CPU time of a job on several workers, over its CPU time on one.

Each worker has one slot and one subtask. The master and the client count too.
"""

from collections.abc import Iterator
from statistics import median

from ..engines.rainstorm import Runner
from ..events import Events
from ..process import UnfinishedError
from ..queries import Query
from ..results import Figure
from .pairs import mean_of
from .scaling import EXCHANGING


def compare(rainstorm: Runner, query: Query, events: int, counts: list[int]) -> Iterator[Figure]:
    """Yields a figure for each number of workers. In each round, they share a run on one worker."""
    seconds: dict[int, list[float]] = {count: [] for count in [1, *counts]}
    errors: dict[int, str] = {}
    for turn in range(rainstorm.options.runs):
        for count in sorted(seconds, reverse=turn % 2 == 1):
            if 1 in errors or count in errors:
                continue
            try:
                usage = rainstorm.but(workers=count, parallelism=count).time(query)
                seconds[count].append(usage.cpu_seconds)
            except UnfinishedError as error:
                errors[count] = f"with --parallelism {count}: {error}"
    for count in counts:
        case = f"{query.name}, {count} workers"
        if failure := errors.get(1) or errors.get(count):
            yield Figure(case, events, details=failure, failed=True)
            continue
        ratios = [many / one for many, one in zip(seconds[count], seconds[1], strict=True)]
        many, one = (median(seconds[it]) / events * 1e9 for it in (count, 1))
        yield Figure(case, events, ratios, f"{many:,.0f} and {one:,.0f} ns per event")


def measure(rainstorm: Runner) -> Iterator[Figure]:
    options = rainstorm.options
    events = Events(options.size_of("worker-cpu"), rainstorm)
    figures: dict[int, list[Figure]] = {int(count): [] for count in options.worker_counts}
    for name in options.measure_queries or EXCHANGING:
        compared = compare(rainstorm, events.query(name, "generator"), events.count, list(figures))
        for count, figure in zip(figures, compared, strict=True):
            figures[count].append(figure)
            yield figure
    for count in figures:
        yield mean_of(f"geometric mean, {count} workers", events.count, figures[count])
