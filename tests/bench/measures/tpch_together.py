"""All queries of TPC-H as materialized views at once, on one master and one worker."""

import re
import time
from collections.abc import Callable, Iterator, Sequence
from statistics import median

from database import Database

from .. import tpch
from ..engines.rainstorm import Runner
from ..process import cpu_seconds, resident_mib
from ..results import Figure
from .pairs import mean_of
from .tpch_views import Benchmark, open_duckdb

NODE_LIMIT_MIB = 1024
UNITS = {"bytes": 1, "KiB": 2**10, "MiB": 2**20, "GiB": 2**30}
# An estimate of EXPLAIN: of all state, or of the index that is named.
SIZE = re.compile(rf"^(?:all state|index of (.*)): ([\d.]+) ({'|'.join(UNITS)})", re.M)
STATE = """SELECT v.name, SUM(state_bytes + COALESCE(spilled_bytes, 0))
    FROM rainstorm.operators o JOIN rainstorm.materialized_views v ON v.job_id = o.job_id
    GROUP BY v.name"""
INDEXES = """SELECT relation || ' (' || array_to_string(columns, ', ') || ')', stored_bytes
    FROM rainstorm.view_indexes WHERE stored_bytes > 0"""
# Each changes a thousandth of the rows.
DIMENSION_WRITES = [
    "UPDATE customer SET c_nationkey = (c_nationkey + 1) % 25 WHERE c_custkey % 1000 = {run}",
    "UPDATE part SET p_size = p_size % 50 + 1 WHERE p_partkey % 1000 = {run}",
]
BUILD_CASE = "{}: CPU time of the first build over the batch query"


class Together:
    """Builds the views one after another, and keeps them."""

    def __init__(self, benchmark: Benchmark) -> None:
        self.benchmark, self.options = benchmark, benchmark.options
        names, scale = self.options.tpch_queries, self.options.tpch_scale
        self.selects = {name: tpch.query(name, scale) for name in names}
        # For each view, the bytes of its indexes by their names, and of its state under "".
        self.estimates: dict[str, dict[str, float]] = {}

    def figure(self, case: str, values: Sequence[float], details: str) -> Figure:
        return Figure(case, self.benchmark.rows, list(values), details)

    def cpu_of(self, work: Callable[[], object]) -> float:
        before = cpu_seconds(self.benchmark.pids)
        work()
        return cpu_seconds(self.benchmark.pids) - before

    def build(self, name: str) -> Figure:
        execute, select = self.benchmark.execute, self.selects[name]
        create = f"CREATE MATERIALIZED VIEW {name} FRESHNESS = INTERVAL '1' HOUR AS {select}"
        plan = "\n".join(line for (line,) in execute(f"EXPLAIN {create}"))
        sizes = SIZE.findall(plan)
        self.estimates[name] = {index: float(number) * UNITS[unit] for index, number, unit in sizes}
        batch, build = self.cpu_of(lambda: execute(select)), self.cpu_of(lambda: execute(create))
        details = f"{build:.2f} and {batch:.2f} s"
        return self.figure(BUILD_CASE.format(name), [build / batch], details)

    def write(self, statements: Sequence[str]) -> float:
        """Writes to both engines, and returns the seconds that Rainstorm has taken."""
        start = time.monotonic()
        for statement in statements:
            self.benchmark.execute(statement)
        seconds = time.monotonic() - start
        for statement in statements:
            self.benchmark.theirs.execute(statement)
        return seconds

    def refresh(self, statements: Sequence[str]) -> tuple[float, float, float]:
        """Returns the seconds of the writes, the CPU time of all that they cause, and DuckDB's."""
        benchmark = self.benchmark
        before = cpu_seconds(benchmark.pids)
        seconds = self.write(statements)
        benchmark.execute("FLUSH")
        benchmark.settle()
        ours = cpu_seconds(benchmark.pids) - before
        theirs = sum(benchmark.check(*query, "a refresh") for query in self.selects.items())
        return seconds, ours, theirs

    def refreshes(self, case: str, writes: Callable[[int], Sequence[str]]) -> tuple[Figure, float]:
        """Returns the figure of the refreshes after the first, which builds the indexes."""
        first, *runs = (self.refresh(writes(run)) for run in range(self.options.runs + 1))
        seconds, ours, theirs = map(median, zip(*runs, strict=True))
        details = f"{ours:.2f} and {theirs:.2f} s; the first took {first[1]:.1f} s"
        ratios = [ours / theirs for _, ours, theirs in runs]
        case = f"{case}: CPU time over DuckDB's queries"
        return self.figure(case, ratios, details), seconds

    def sizes(self) -> Iterator[Figure]:
        """Compares the estimates with the state and with the indexes that have been needed."""
        states = {view: int(size) for view, size in self.benchmark.execute(STATE)}
        indexes = {index: int(size) for index, size in self.benchmark.execute(INDEXES)}
        misses = []
        for name, estimates in self.estimates.items():
            sizes = {"": states[name]} | {it: indexes[it] for it in estimates if it in indexes}
            ratio = sum(estimates.get(it, 0) for it in sizes) / max(sum(sizes.values()), 1)
            if not 0.5 <= ratio <= 2:
                misses.append(f"{name}: {ratio:.2g}")
        near = len(self.estimates) - len(misses)
        yield self.figure("estimates within a factor of two", [near], ", ".join(misses))
        stored = f"and {sum(indexes.values()) / 2**20:,.0f} MiB in {len(indexes)} indexes"
        yield self.figure("state in MiB", [sum(states.values()) / 2**20], stored)


def measure(runner: Runner) -> Iterator[Figure]:
    options = runner.options
    with options.new_directory() as directory, runner.cluster() as rainstorm:
        tpch.generate(options.tpch_scale, directory)
        rainstorm.environment["RAINSTORM_MEMORY_LIMIT"] = f"{NODE_LIMIT_MIB} mb"
        database = Database(rainstorm)
        with database.connect() as ours, open_duckdb(directory) as theirs:
            benchmark = Benchmark(options, database, ours, theirs)
            benchmark.load(directory)
            together, orders = Together(benchmark), benchmark.writes.next_refresh
            benchmark.settle()
            alone = median(together.write(orders()) for _ in range(options.runs + 1))
            benchmark.settle()
            builds = [together.build(name) for name in together.selects]
            yield from builds
            yield mean_of(BUILD_CASE.format("geometric mean"), benchmark.rows, builds)
            figure, seconds = together.refreshes("a refresh of the orders", lambda _: orders())
            yield figure
            details = f"{seconds * 1000:.0f} and {alone * 1000:.0f} ms"
            yield together.figure("rate of its writes over no views", [alone / seconds], details)
            yield together.refreshes(
                "a refresh of customers and parts",
                lambda run: [it.format(run=run) for it in DIMENSION_WRITES],
            )[0]
            yield from together.sizes()
            peaks = [resident_mib(pid, "VmHWM") for pid in benchmark.pids]
            details = (
                " and ".join(f"{it:,.0f}" for it in peaks) + f"; each may use {NODE_LIMIT_MIB}"
            )
            yield together.figure("peak memory of both nodes in MiB", [sum(peaks)], details)
