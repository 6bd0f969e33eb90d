"""The command line."""

import argparse
import os
import shlex
import tempfile
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager
from pathlib import Path

from host import CACHE

from .queries import NAMES, PATTERN_NAMES

COMMAND = "tests/services/run bench"
PARALLELISM = 2
ENGINES = ["rainstorm", "duckdb", "flink"]
MEASURES = ["json-lines", "nested-json", "cores", "workers", "checkpoints", "memory", "delay"]
MEASURES += ["sessions", "frames"]
MEASURES += ["hot-key", "subtasks", "growth", "worker-cpu", "spread", "relay"]
MEASURES += ["spill", "json-functions", "kafka", "postgres"]
MEASURES += ["views", "timeline", "statements", "many-views", "catalog", "kafka-view"]
MEASURES += ["replace", "project-tests", "source"]
MEASURES += [
    "subscribers",
    "python",
    "tpch",
    "tpch-together",
    "view-costs",
    "changes",
    "recursion",
    "document-sinks",
    "tables",
    "iceberg",
    "iceberg-commits",
]
MEASURES += ["s3", "masters", "sdfs"]
SPILL_CASES = ["q17", "q18", "q20", "random"]
WORKER_COUNTS = ["2", "4", "8", "16"]
TPCH_QUERIES = [f"q{number}" for number in range(1, 23)]
# Below this scale, the generator repeats keys of partsupp.
MIN_TPCH_SCALE = 0.01
KAFKA_PARTS = ["q0", "q3", "q5", "q7", "q8", "latency"]
# The default input of each measure, as a multiple of --events.
SIZES = dict.fromkeys(["nested-json", "cores", "workers", "memory", "subtasks", "growth"], 1.0)
SIZES |= {"json-lines": 1.2, "checkpoints": 5, "delay": 0.05, "hot-key": 2, "kafka": 1}
SIZES |= {"sessions": 0.5, "frames": 0.1, "changes": 0.05, "spread": 2}
SIZES |= {"spill-q17": 20, "spill-q18": 4, "spill-q20": 6, "spill-random": 8}
SIZES |= {"json-functions": 1, "postgres": 0.2, "views": 0.1, "tables": 0.005, "s3": 3}
SIZES |= {"masters": 0.1, "timeline": 0.01, "many-views": 0.0001, "kafka-view": 1}
SIZES |= {"statements": 0.08, "view-costs": 1, "recursion": 0.1, "document-sinks": 0.02}
SIZES |= {"worker-cpu": 10, "relay": 1, "replace": 10, "subscribers": 0.0001, "python": 0.5}
SIZES |= {"iceberg": 3, "iceberg-upserts": 1, "iceberg-commits": 0.001, "iceberg-keys": 0.1}
MAX_CHECK_EVENTS = 1_000_000

DESCRIPTION = """Compares Rainstorm with DuckDB and Flink on Nexmark, and takes further measures.
Without an option that selects parts, it runs everything."""


class Options(argparse.Namespace):
    engines: list[str]
    queries: list[str]
    measures: list[str]
    kafka: list[str]
    report: bool
    program: Path | None
    baseline: Path | None
    baseline_name: str
    events: int
    check_events: int
    runs: int
    flink_runs: int
    flink_queries: list[str]
    flink_set: list[str]
    timeout: int
    checkpoint_interval: str
    measure_queries: list[str] | None
    size: list[tuple[str, int]]
    spill_cases: list[str]
    worker_counts: list[str]
    tpch_queries: list[str]
    tpch_scale: float
    memory_limit: int
    seconds: int
    updates: int
    rows_per_tick: int
    results: Path
    write_docs: bool
    scratch: Path

    def size_of(self, name: str) -> int:
        return dict(self.size).get(name, max(1, round(SIZES[name] * self.events)))

    def engines_for(self, query: str) -> list[str]:
        if query in PATTERN_NAMES:
            return [it for it in self.engines if it != "duckdb"]
        return [it for it in self.engines if it != "flink" or query in self.flink_queries]

    @contextmanager
    def new_directory(self) -> Iterator[Path]:
        with tempfile.TemporaryDirectory(dir=self.scratch) as directory:
            yield Path(directory)


def list_of(usual: Sequence[str], others: Sequence[str] = ()) -> Callable[[str], list[str]]:
    known = [*usual, *others]

    def parse(text: str) -> list[str]:
        names = list(usual) if text == "all" else text.split(",")
        if unknown := [name for name in names if name not in known]:
            raise argparse.ArgumentTypeError(f"{unknown[0]} is not one of {', '.join(known)}")
        return [name for name in known if name in names]

    return parse


def positive(text: str) -> int:
    if int(text) < 1:
        raise argparse.ArgumentTypeError("expected a positive integer")
    return int(text)


def non_negative(text: str) -> int:
    if int(text) < 0:
        raise argparse.ArgumentTypeError("expected 0 or a positive integer")
    return int(text)


def size(text: str) -> tuple[str, int]:
    name, _, number = text.partition("=")
    if name not in SIZES:
        raise argparse.ArgumentTypeError(f"{name} is not one of {', '.join(SIZES)}")
    return name, positive(number)


def tpch_scale(text: str) -> float:
    if not float(text) >= MIN_TPCH_SCALE:
        raise argparse.ArgumentTypeError(f"expected at least {MIN_TPCH_SCALE}")
    return float(text)


def program(text: str) -> Path:
    if not os.path.isfile(text) or not os.access(text, os.X_OK):
        raise argparse.ArgumentTypeError(f"{text} is not a program")
    return Path(text).resolve()


def add_parts(parser: argparse.ArgumentParser) -> None:
    add = parser.add_argument_group("parts; a LIST has commas, or is `all`").add_argument
    add("--engines", type=list_of(ENGINES), metavar="LIST", help=", ".join(ENGINES))
    queries = "compare the engines on these; `all` leaves out cep0 to cep3, which DuckDB cannot run"
    add("--queries", type=list_of(NAMES, PATTERN_NAMES), metavar="LIST", help=queries)
    add("--measures", type=list_of(MEASURES), metavar="LIST", help=", ".join(MEASURES))
    kafka = f"only these parts of the measure kafka: {', '.join(KAFKA_PARTS)}"
    add("--kafka", type=list_of(KAFKA_PARTS), metavar="LIST", help=kafka)
    add("--report", action="store_true", help="run nothing, and report the stored results")


def add_settings(parser: argparse.ArgumentParser) -> None:
    add = parser.add_argument_group("settings").add_argument
    default = os.environ.get("TEST_PROGRAM") or None
    add("--program", type=program, default=default, help="default: a new build by .ci/optimized")
    add("--events", type=positive, default=10_000_000, metavar="N", help="default: %(default)s")
    check = f"events of the untimed check; 0 skips it; default: at most {MAX_CHECK_EVENTS}"
    add("--check-events", type=non_negative, metavar="N", help=check)
    runs = "timed runs; 0 only checks the results; default: %(default)s"
    add("--runs", type=non_negative, default=3, metavar="N", help=runs)
    add("--flink-queries", type=list_of(NAMES), default=NAMES, metavar="LIST", help="default: all")
    add("--flink-runs", type=positive, metavar="N", help="fewer runs for Flink")
    add("--flink-set", action="append", default=[], metavar="KEY=VALUE", help="a Flink setting")
    add("--timeout", type=positive, default=900, metavar="SECONDS", help="default: %(default)s")
    add("--checkpoint-interval", default="10 s", metavar="DURATION", help="default: %(default)s")
    add("--results", type=Path, metavar="FILE", help=f"default: a file in {CACHE / 'bench'}")
    add("--write-docs", action="store_true", help="update the generated tables in docs/")
    # The system's temporary directory may be in memory, where nothing can be spilled.
    scratch = "for input and data; default: %(default)s"
    add("--scratch", type=Path, default=CACHE / "bench", metavar="DIR", help=scratch)
    add = parser.add_argument_group("settings of the measures").add_argument
    add("--baseline", type=program, metavar="PROGRAM", help="for nested-json and memory")
    add("--baseline-name", default="an older build", metavar="TEXT", help="such as its commit")
    add("--measure-queries", type=list_of(NAMES), metavar="LIST", help="instead of their own")
    sizes = ", ".join(f"{name} {factor:g}" for name, factor in SIZES.items())
    sizes = f"rows of input; the defaults are multiples of --events: {sizes}"
    add("--size", type=size, action="append", default=[], metavar="NAME=N", help=sizes)
    cases = ", ".join(SPILL_CASES)
    add("--spill-cases", type=list_of(SPILL_CASES), default=SPILL_CASES, metavar="LIST", help=cases)
    counts, text = list_of(WORKER_COUNTS), f"for worker-cpu: {', '.join(WORKER_COUNTS)}"
    add("--worker-counts", type=counts, default=WORKER_COUNTS, metavar="LIST", help=text)
    queries = list_of(TPCH_QUERIES)
    add("--tpch-queries", type=queries, default=TPCH_QUERIES, metavar="LIST", help="q1 to q22")
    add("--tpch-scale", type=tpch_scale, default=1, metavar="FACTOR", help="default: %(default)s")
    limit = "for spill; default: %(default)s"
    add("--memory-limit", type=positive, default=256, metavar="MIB", help=limit)
    for flag, value, text in [
        ("--seconds", 10, "for views, timeline, many-views and source: each run's length"),
        ("--updates", 50_000, "for views: updates per second"),
        ("--rows-per-tick", 200, "for tables and iceberg-commits: lower it for a debug build"),
    ]:
        add(flag, type=positive, default=value, metavar="N", help=f"{text}; default: {value}")


def command_line(arguments: Sequence[str]) -> str:
    """Returns a command that repeats a call, without the paths of this machine."""
    parser = argparse.ArgumentParser(add_help=False, allow_abbrev=False)
    for name in ["--program", "--results", "--baseline", "--scratch"]:
        parser.add_argument(name)
    parser.add_argument("--write-docs", action="store_true")
    paths, rest = parser.parse_known_args(arguments)
    return shlex.join(
        [*COMMAND.split(), *rest, *(["--baseline", "PROGRAM"] if paths.baseline else [])]
    )


def parse_options(arguments: Sequence[str]) -> Options:
    parser = argparse.ArgumentParser(COMMAND, description=DESCRIPTION, allow_abbrev=False)
    add_parts(parser)
    add_settings(parser)
    options = parser.parse_args(arguments, namespace=Options())
    selected = options.engines or options.queries or options.measures or options.kafka
    if selected and options.report:
        parser.error("--report runs nothing, so it cannot be combined with another part")
    if not selected and not options.report:
        options.engines, options.measures = ENGINES, MEASURES
    if options.measures and options.runs == 0:
        parser.error("the measures need --runs of at least 1; select --queries to only check")
    options.engines = options.engines or (ENGINES if options.queries else [])
    options.queries = options.queries or NAMES
    measures = [*(options.measures or []), *(["kafka"] if options.kafka else [])]
    options.measures = [name for name in MEASURES if name in measures]
    options.kafka = options.kafka or KAFKA_PARTS
    options.flink_runs = options.flink_runs or options.runs
    if options.check_events is None:
        options.check_events = min(options.events, MAX_CHECK_EVENTS)
    options.results = options.results or CACHE / "bench" / f"results-{options.events}.json"
    return options
