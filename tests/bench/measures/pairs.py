"""Runs two jobs in turns, and makes figures of their times."""

from collections.abc import Callable, Sequence
from statistics import geometric_mean, median, quantiles

from ..engines.rainstorm import Runner
from ..options import Options
from ..process import UnfinishedError, Usage
from ..queries import BLACKHOLE, Query
from ..results import Figure

Job = Callable[[], Usage]


def rate_ratio(first: Usage, second: Usage) -> float:
    return second.seconds / first.seconds


def time_ratio(first: Usage, second: Usage) -> float:
    return first.seconds / second.seconds


def cpu_ratio(first: Usage, second: Usage) -> float:
    # A tiny input can take less than one tick of the CPU clock.
    return first.cpu_seconds / max(second.cpu_seconds, 0.01)


def in_turns(
    options: Options,
    case: str,
    rows: int,
    jobs: tuple[Job, Job],
    ratio: Callable[[Usage, Usage], float] = rate_ratio,
    as_rates: bool = False,
) -> Figure:
    """Returns the ratio of the first job to the second. They alternate in which runs first."""
    runs: tuple[list[Usage], list[Usage]] = [], []
    try:
        for turn in range(options.runs):
            for side in (turn % 2, 1 - turn % 2):
                runs[side].append(jobs[side]())
    except UnfinishedError as error:
        return Figure(case, rows, details=str(error), failed=True)
    first, second = (median(it.seconds for it in side) for side in runs)
    rates = f"{rows / first:,.0f} and {rows / second:,.0f} per second"
    details = rates if as_rates else f"{first:.2f} and {second:.2f} s"
    return Figure(case, rows, list(map(ratio, *runs, strict=True)), details)


def mean_of(case: str, rows: int, figures: Sequence[Figure]) -> Figure:
    """Returns the geometric mean of the figures' medians, and says how many figures have one."""
    medians = [median(it.values) for it in figures if it.values]
    values = [geometric_mean(medians)] if medians else []
    return Figure(case, rows, values, f"of {len(medians)} out of {len(figures)}")


def latency(case: str, milliseconds: Sequence[float]) -> Figure:
    high, details = quantiles(milliseconds, n=100)[98], f"median {median(milliseconds):.2f} ms"
    return Figure(f"{case}: ms, 99th percentile", len(milliseconds), [high], details)


def beside_baseline(
    rainstorm: Runner, query: Query, case: str, rows: int, cost: Callable[[Usage], float]
) -> Figure:
    """Returns a cost of each run, and compares it with the cost of --baseline if there is one.

    The sink only counts, because the baseline may be too old to hash.
    """
    options = rainstorm.options
    programs = filter(None, [rainstorm.program, options.baseline])
    engines = [rainstorm.but(program=it, sink=BLACKHOLE, may_spill=False) for it in programs]
    try:
        turns = [[cost(it.time(query)) for it in engines] for _ in range(options.runs)]
    except UnfinishedError as error:
        return Figure(case, rows, details=str(error), failed=True)
    figure = Figure(case, rows, [turn[0] for turn in turns])
    if options.baseline and (theirs := median(turn[1] for turn in turns)):
        figure.details = f"{median(figure.values) / theirs:.2f} of {options.baseline_name}"
    return figure
