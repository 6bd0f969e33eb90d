"""The results as Markdown, for the terminal and for the marked parts of docs/."""

import re
import statistics
import textwrap
from collections.abc import Iterable, Iterator, Sequence
from pathlib import Path

from . import agreement
from .chart import chart
from .options import ENGINES, MEASURES, PARALLELISM
from .queries import NAMES, PATTERN_NAMES, ROOT
from .results import Call, Checksum, Figure, Measure, Results, Timing

TITLES = {"rainstorm": "Rainstorm", "duckdb": "DuckDB", "flink": "Flink"}
PEERS = ENGINES[1:]
DOCS, CHART = ROOT / "docs", "performance-nexmark.svg"
# The marker names `comparison`, or the measures of one table.
GENERATED = re.compile(r"(<!-- generated: (.*?) -->).*?(<!-- end -->)", re.DOTALL)
PAGE_WIDTH = 130


def table(header: Sequence[str], rows: Iterable[Sequence[str]]) -> str:
    return "\n".join(f"| {' | '.join(row)} |" for row in [header, ["---"] * len(header), *rows])


def paragraph(text: str) -> str:
    return textwrap.fill(text, PAGE_WIDTH, break_long_words=False, break_on_hyphens=False)


def measured(results: Results) -> list[str]:
    names = NAMES + PATTERN_NAMES
    return [name for name in names if name in results.timings or name in results.checksums]


def finished(results: Results, name: str) -> dict[str, Timing]:
    return {engine: it for engine, it in results.timings.get(name, {}).items() if not it.error}


def speedups(results: Results, peer: str) -> dict[str, float]:
    """Returns Rainstorm's rate over a peer's, for the queries that both finished."""
    pairs = {name: finished(results, name) for name in measured(results)}
    return {
        name: timings[peer].seconds / timings["rainstorm"].seconds
        for name, timings in pairs.items()
        if peer in timings and "rainstorm" in timings
    }


def timing_table(results: Results) -> str:
    ratios = [speedups(results, peer) for peer in PEERS]
    rows = []
    for name in measured(results):
        timings = [finished(results, name).get(engine) for engine in ENGINES]
        verdicts = agreement.compare(results.checksums.get(name, {}))
        equal = [TITLES[it] if verdicts[it] else f"**not {TITLES[it]}**" for it in sorted(verdicts)]
        row = [name, *(f"{it.seconds:.2f}" if it else "" for it in timings)]
        row += [f"{it[name]:.2f}" if name in it else "" for it in ratios]
        row += [f"{it.peak_mib:,.0f}" if it else "" for it in timings]
        rows.append([*row, ", ".join(equal)])
    means = [
        f"**{statistics.geometric_mean(it.values()):.2f}** (of {len(it)})" if it else ""
        for it in ratios
    ]
    rows.append(["geometric mean", "", "", "", *means, "", "", "", ""])
    header = ["query", "seconds", "DuckDB", "Flink", "rate over DuckDB's", "over Flink's"]
    return table([*header, "peak MiB", "DuckDB", "Flink", "same rows as"], rows)


def method_notes(results: Results) -> Iterator[str]:
    """Says how the stored figures were taken, including what makes them less comparable."""
    timings = {name: finished(results, name) for name in measured(results)}
    runs = []
    for engine in ENGINES:
        if counts := sorted({len(it[engine].runs) for it in timings.values() if engine in it}):
            runs.append(f"{' or '.join(map(str, counts))} for {TITLES[engine]}")
    if runs:
        yield f"Times are medians, and the number of runs is {', '.join(runs)}."
    for engine in ENGINES:
        tried = [name for name in NAMES if engine in results.timings.get(name, {})]
        if len(tried) < len(NAMES):
            which = f"only on {', '.join(tried)}" if tried else "on no query"
            yield f"{TITLES[engine]} was timed {which}."
    checked = {it.events for sums in results.checksums.values() for it in sums.values()}
    sizes = " or ".join(f"{events:,}" for events in sorted(checked))
    yield f"Rows were compared over {sizes} events." if checked else "Rows were not compared."
    for peer in PEERS:
        names = list(speedups(results, peer))
        if apart := [it for it in names if timings[it][peer].call != timings[it]["rainstorm"].call]:
            which = "all queries" if apart == names else ", ".join(apart)
            yield f"**{TITLES[peer]} ran in a separate call, not in turns, for {which}.**"


def unfinished(results: Results) -> Iterator[tuple[str, str]]:
    """Yields each engine that gave no time or no rows for a query, with an explanation."""
    for name in measured(results):
        for engine in ENGINES:
            timing = results.timings.get(name, {}).get(engine)
            checksum = results.checksums.get(name, {}).get(engine)
            if timing and timing.error:
                yield engine, f"{TITLES[engine]} has no time for {name}: `{timing.error}`"
            if checksum and checksum.error:
                yield engine, f"{TITLES[engine]}'s {name} is not compared: {checksum.error}"


def number(value: float) -> str:
    return f"{value:.2f}" if value < 100 else f"{value:,.0f}"


def figure_cells(figure: Figure) -> list[str]:
    values = figure.values
    median = number(statistics.median(values)) if values else ""
    spread = f" ({number(min(values))} to {number(max(values))})" if len(values) > 1 else ""
    details = figure.details.replace("|", "\\|")
    return [figure.case, f"{figure.rows:,}", str(len(values)), median + spread, details]


def measure_table(measures: Iterable[Measure]) -> str:
    rows = [
        [measure.title if index == 0 else "", *figure_cells(figure)]
        for measure in measures
        for index, figure in enumerate(measure.figures)
    ]
    return table(["measure", "case", "input rows", "runs", "median (range)", "details"], rows)


def commands(calls: Iterable[Call]) -> str:
    """Returns the commands of some calls, in the order in which they ran."""
    lines = dict.fromkeys(call.command for call in sorted(calls, key=lambda it: it.started))
    return "\n".join(["```sh", *lines, "```"])


def builds_note(calls: Iterable[Call]) -> str:
    several = len({call.build for call in calls}) > 1
    return "**These figures come from several builds of Rainstorm.**" if several else ""


def comparison_blocks(results: Results, image: str) -> list[str]:
    entries: list[tuple[str, Timing | Checksum]] = []
    for name in measured(results):
        entries += [
            *results.timings.get(name, {}).items(),
            *results.checksums.get(name, {}).items(),
        ]
    if not entries:
        return []
    notes = [*method_notes(results)]
    notes.append(builds_note(it.call for engine, it in entries if engine == "rainstorm"))
    return [
        paragraph(f"Parallelism {PARALLELISM}, {results.setup}."),
        commands(it.call for _, it in entries),
        image,
        timing_table(results),
        paragraph(" ".join(notes)),
        "\n".join(f"- {text}" for _, text in unfinished(results)),
    ]


def measure_blocks(results: Results, names: Iterable[str]) -> list[str]:
    measures = [results.measures[name] for name in names if name in results.measures]
    if not (calls := [it.call for it in measures]):
        return []
    text = f"Measured on {results.hardware}. {builds_note(calls)}"
    return [paragraph(text), commands(calls), measure_table(measures)]


def joined(*blocks: str) -> str:
    return "\n\n".join(filter(None, blocks))


def markdown(results: Results) -> str:
    return joined(*comparison_blocks(results, ""), *measure_blocks(results, MEASURES))


def problems(results: Results) -> list[str]:
    """Returns the failures of Rainstorm and the differences between results."""
    found = [text for engine, text in unfinished(results) if engine == "rainstorm"]
    for name, checksums in results.checksums.items():
        for peer, agrees in agreement.compare(checksums).items():
            if not agrees:
                counts = f"{checksums['rainstorm'].rows:,} and {checksums[peer].rows:,} rows"
                found.append(f"Rainstorm and {TITLES[peer]} differ on {name}, with {counts}")
    for name, measure in results.measures.items():
        found += [f"{name}, {it.case}: {it.details}" for it in measure.figures if it.failed]
    return found


def write_docs(results: Results, docs: Path = DOCS) -> None:
    """Replaces each marked part for which all results exist, and leaves the others as they are."""
    panels = {TITLES[peer]: it for peer in PEERS if (it := speedups(results, peer))}
    image = f"![Rainstorm's rate over that of its peers, by query]({CHART})" if panels else ""

    def replace(part: re.Match[str]) -> str:
        names = part[2].split()
        if names == ["comparison"]:
            blocks = comparison_blocks(results, image)
        else:
            blocks = measure_blocks(results, names) if {*names} <= {*results.measures} else []
        return joined(part[1], *blocks, part[3]) if blocks else part[0]

    for page in docs.rglob("*.md"):
        page.write_text(GENERATED.sub(replace, page.read_text()))
    if panels:
        (docs / CHART).write_text(chart(panels))
