"""Runs the selected parts, stores the results after each step, and prints the report."""

import sys
import tempfile
from datetime import UTC, datetime
from pathlib import Path

import duckdb
from ask import FLINK_VERSION

from . import agreement, compat, report
from .comparison import Comparison
from .engines.rainstorm import Runner
from .hardware import hardware
from .measures import MEASURES
from .options import Options, command_line, parse_options
from .process import UnfinishedError, optimized_build
from .results import Call, Measure, Results, build_of


def progress(message: str) -> None:
    print(message, file=sys.stderr, flush=True)


def load_results(options: Options) -> Results:
    """Refuses results that cannot be compared with those of this call."""
    versions = {"DuckDB": duckdb.__version__, "Flink": FLINK_VERSION}
    empty = Results(options.events, options.checkpoint_interval, hardware(), versions)
    if not options.results.exists():
        if options.report:
            sys.exit(f"{options.results} does not exist: pass the same --events or --results")
        return empty
    results = Results.load(options.results)
    if results.setup != empty.setup and not options.report:
        advice = "Remove the file, or name another with --results."
        sys.exit(f"{options.results} has results for {results.setup}\n{advice}")
    return results


def compare_engines(comparison: Comparison, results: Results) -> None:
    options = comparison.options
    for name in options.queries:
        cells = []
        if options.runs > 0:
            timings = comparison.time(name)
            results.timings.setdefault(name, {}).update(timings)
            cells += [f"{key} {it.error or f'{it.seconds:.2f} s'}" for key, it in timings.items()]
        if options.check_events > 0:
            results.checksums.setdefault(name, {}).update(comparison.check(name))
            verdicts = agreement.compare(results.checksums[name])
            cells += [f"{it} {'agrees' if verdicts[it] else 'DIFFERS'}" for it in verdicts]
        results.save(options.results)
        progress(f"{name}: {', '.join(cells)}")


def run_parts(options: Options, results: Results, command: str) -> None:
    program = options.program or optimized_build()
    now = datetime.now(UTC).isoformat(timespec="seconds")
    call = Call(now, build_of(program), command)
    rainstorm = Runner(options, program, options.checkpoint_interval)
    if options.engines:
        compare_engines(Comparison(rainstorm, call), results)
    for name in options.measures:
        title, measure = MEASURES[name]
        results.measures[name] = Measure(call, title, [])
        for figure in measure(rainstorm):
            results.measures[name].figures.append(figure)
            results.save(options.results)
            progress(f"{name}: {' '.join(report.figure_cells(figure))}")


def main() -> None:
    arguments = compat.options_of(sys.argv[1], sys.argv[2:])
    options = parse_options(arguments)
    results = load_results(options)
    if not options.report:
        options.scratch.mkdir(parents=True, exist_ok=True)
        with tempfile.TemporaryDirectory(dir=options.scratch.resolve()) as scratch:
            options.scratch = Path(scratch)
            try:
                run_parts(options, results, command_line(arguments))
            except UnfinishedError as error:
                sys.exit(f"cannot prepare the input: {error}")
        progress(f"the results are in {options.results}\n")
    print(report.markdown(results))
    if options.write_docs:
        report.write_docs(results)
    if problems := report.problems(results):
        sys.exit("\n".join(problems))


if __name__ == "__main__":
    main()
