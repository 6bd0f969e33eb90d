"""The peak resident memory of the queries with the most state."""

from collections.abc import Iterator

from ..engines.rainstorm import Runner
from ..events import Events
from ..results import Figure
from .pairs import beside_baseline

QUERIES = ["q9", "q16", "q18", "q19"]


def measure(rainstorm: Runner) -> Iterator[Figure]:
    events = Events(rainstorm.options.size_of("memory"), rainstorm)
    for name in rainstorm.options.measure_queries or QUERIES:
        query = events.query(name, "parquet")
        yield beside_baseline(rainstorm, query, name, events.count, lambda it: it.peak_mib)
