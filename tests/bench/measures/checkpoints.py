"""The cost of a checkpoint each second, for a job with much state that reads Parquet."""

import io
import json
from collections.abc import Iterator
from statistics import median
from typing import NamedTuple

from ..engines.rainstorm import PRINT_FINISHED, Runner
from ..events import Events
from ..process import Usage
from ..queries import Query
from ..results import Figure

SIZES = """SET 'execution.runtime-mode' = 'batch';
SELECT state_bytes, written_bytes FROM rainstorm.checkpoints
WHERE state = 'committed' ORDER BY epoch;"""


class Run(NamedTuple):
    usage: Usage
    written_gib: float


def written_bytes(checkpoints: list[dict[str, int]]) -> int:
    """Returns a lower bound. Only ten checkpoints are listed, so the first stands for all older."""
    sizes = [row["written_bytes" if at else "state_bytes"] for at, row in enumerate(checkpoints)]
    return sum(sizes)


def run(runner: Runner, query: Query) -> Run:
    lines = io.StringIO()
    with runner.options.new_directory() as directory, runner.session(query, directory) as process:
        usage = process.measure(query.insert + PRINT_FINISHED)
        process.measure(SIZES + PRINT_FINISHED, lines)
    return Run(usage, written_bytes(list(map(json.loads, lines.getvalue().splitlines()))) / 2**30)


def measure(rainstorm: Runner) -> Iterator[Figure]:
    options = rainstorm.options
    events = Events(options.size_of("checkpoints"), rainstorm)
    often, never = (rainstorm.but(checkpoint_interval=interval) for interval in ("1 s", "0"))
    for name in options.measure_queries or ["q20"]:
        query = events.query(name, "parquet")
        pairs = [(run(often, query), run(never, query)) for _ in range(options.runs)]
        rates = [none.usage.seconds / some.usage.seconds for some, none in pairs]
        yield Figure(f"{name}: rate over none", events.count, rates)
        gib = median(some.written_gib - none.written_gib for some, none in pairs)
        seconds = [some.usage.cpu_seconds - none.usage.cpu_seconds for some, none in pairs]
        costs = [extra / gib for extra in seconds] if gib > 0 else []
        yield Figure(f"{name}: CPU seconds for each GiB", events.count, costs, f"{gib:.2f} GiB")
