"""How the rate over generated events depends on cores, processes, delay and size."""

from collections.abc import Iterator
from functools import partial

from ..engines.rainstorm import Runner
from ..events import Events
from ..process import Usage
from ..results import Figure
from .pairs import in_turns, mean_of

EXCHANGING = ["q4", "q5", "q7", "q20"]
GROWING = ["q0", "q4", "q5", "q7", "q8", "q11", "q17", "q20"]
GROWTH = 10
RELAY_DELAY_SECONDS = 0.002


def compare(name: str, queries: list[str], first: Runner, second: Runner) -> Iterator[Figure]:
    options = first.options
    events = Events(options.size_of(name), first)
    for case in options.measure_queries or queries:
        query = events.query(case, "generator")
        jobs = partial(first.time, query), partial(second.time, query)
        yield in_turns(options, case, events.count, jobs)


def cores(rainstorm: Runner) -> Iterator[Figure]:
    one = rainstorm.but(cores=1, parallelism=1)
    return compare("cores", EXCHANGING, rainstorm.but(cores=2), one)


def workers(rainstorm: Runner) -> Iterator[Figure]:
    return compare("workers", EXCHANGING, rainstorm.but(workers=2), rainstorm.but(workers=1))


def relay(rainstorm: Runner) -> Iterator[Figure]:
    delayed, prompt = (
        rainstorm.but(workers=2, relay_delay_seconds=it) for it in (RELAY_DELAY_SECONDS, 0)
    )
    figures = []
    for figure in compare("relay", EXCHANGING, delayed, prompt):
        figures.append(figure)
        yield figure
    yield mean_of("geometric mean", rainstorm.options.size_of("relay"), figures)


def subtasks(rainstorm: Runner) -> Iterator[Figure]:
    two_cores = rainstorm.but(cores=2)
    return compare("subtasks", EXCHANGING, two_cores.but(parallelism=64), two_cores)


def growth(rainstorm: Runner) -> Iterator[Figure]:
    options, rainstorm = rainstorm.options, rainstorm.but(may_spill=False)
    few = Events(options.size_of("growth"), rainstorm)
    many = Events(few.count * GROWTH, rainstorm)

    def time_per_event(large: Usage, small: Usage) -> float:
        return large.seconds / GROWTH / small.seconds

    for case in options.measure_queries or GROWING:
        large, small = (partial(rainstorm.time, it.query(case, "generator")) for it in (many, few))
        yield in_turns(options, case, many.count, (large, small), time_per_event)
