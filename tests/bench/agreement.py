"""Checks that the engines give the same final rows, by checksums that do not depend on order.

Rainstorm and Flink print their changes. DuckDB applies them, and hashes the rows of all three.
"""

from collections.abc import Mapping
from pathlib import Path

import duckdb

from .engines.duckdb import definitions, oracle
from .events import Events
from .queries import CLOCK_QUERY, FILE_QUERY, Query
from .results import Checksum

# The columns that depend on which of several tied bids is ranked first.
TIED_COLUMNS = {
    "q6": ["avg_price"],
    "q9": ["bidder", "bid_extra"],
    "q18": ["price", "channel", "url", "extra"],
    "q19": ["bidder", "channel", "url", "dateTime", "extra"],
}
CHANGES = "changes.txt"

# DuckDB has one window, and the windows of a stream are added up.
BIDS_PER_BIDDER = "SELECT bidder, count(*), NULL, NULL FROM bid GROUP BY bidder"
ADD_WINDOWS = """SELECT bidder, sum(bid_count * weight) AS bid_count, 1 AS weight
    FROM ({}) GROUP BY bidder"""


def cast(value: str, type_name: str) -> str:
    """Engines may round an average differently, so it is compared in single precision."""
    if type_name.startswith("TIMESTAMP"):
        # Flink does not print seconds that are zero.
        return rf"regexp_replace({value}::VARCHAR, '(T\d\d:\d\d)$', '\1:00')::TIMESTAMP"
    return f"{value}::{type_name}" + ("::FLOAT" if type_name == "DOUBLE" else "")


def typed(query: Query, select: str) -> str:
    """Gives the columns of a SELECT the names and types of the sink's, and each row a weight."""
    values = [
        f'{cast(f"#{n + 1}", it[1])} AS "{it[0]}"' for n, it in enumerate(query.columns.items())
    ]
    return f"SELECT {', '.join(values)}, 1 AS weight FROM ({select})"


def printed_rows(query: Query, path: Path) -> str:
    """Returns a SELECT of the printed rows. Retractions have the weight -1.

    A line is `+I[a, b]`, after the number of the subtask in Flink. No value contains a comma.
    """
    lines = f"""SELECT row_number() OVER () AS position,
            regexp_extract(line, '([+-])[IUD]\\[', 1) AS sign,
            string_split(regexp_extract(line, '\\[(.*)\\]$', 1), ', ') AS fields
        FROM read_csv('{path}', columns = {{line: 'VARCHAR'}}, delim = '\t', quote = '',
            header = false, auto_detect = false)"""
    values = [
        f'{cast(f"fields[{number + 1}]", type_name)} AS "{name}"'
        for number, (name, type_name) in enumerate(query.columns.items())
    ]
    rows = f"SELECT {', '.join(values)}, if(sign = '+', 1, -1) AS weight FROM ({lines})"
    if not query.key:
        return rows
    key = ", ".join(f'"{name}"' for name in query.key)
    last = f"row_number() OVER (PARTITION BY {key} ORDER BY position DESC) = 1"
    return f"{rows} QUALIFY {last} AND sign = '+'"


def written_rows(query: Query, directory: Path) -> str:
    """Returns a SELECT of the committed files. Flink's have no extension and no header."""
    has_header = any(directory.glob("dt=*/*/*.csv"))
    files = f"{directory}/dt=*/hm=*/part-*{'.csv' if has_header else ''}"
    options = f"header = {has_header}, all_varchar = true, hive_partitioning = true"
    return typed(query, f"FROM read_csv('{files}', {options})")


def sums(query: Query, events: Events, directory: Path | None) -> tuple[int, int, int]:
    """Returns the sums of a Checksum for the output in a directory, or else for DuckDB's rows."""
    if directory is None:
        rows = typed(query, BIDS_PER_BIDDER if query.name == CLOCK_QUERY else oracle(query.name))
    elif query.name == FILE_QUERY:
        rows = written_rows(query, directory / "output")
    else:
        rows = printed_rows(query, directory / CHANGES)
    columns = list(query.columns)
    if query.name == CLOCK_QUERY:
        rows, columns = ADD_WINDOWS.format(rows), ["bidder", "bid_count::BIGINT"]
    untied = [name for name in columns if name not in TIED_COLUMNS.get(query.name, [])]
    hashes = [f"sum(hash({', '.join(names)})::HUGEINT * weight)" for names in (columns, untied)]
    with duckdb.connect(config={"temp_directory": str(events.directory / "tmp")}) as connection:
        connection.execute(f"SET enable_progress_bar = false; {definitions(events)}")
        select = f"SELECT sum(weight), {', '.join(hashes)} FROM ({rows})"
        count, exact, without_ties = connection.execute(select).fetchall()[0]
    return count or 0, exact or 0, without_ties or 0


def compare(checksums: Mapping[str, Checksum]) -> dict[str, bool]:
    """Returns whether each peer agrees with Rainstorm, if both have rows for the same events."""
    ours = checksums.get("rainstorm")
    if not ours or ours.error:
        return {}
    return {
        engine: (it.rows, it.without_ties) == (ours.rows, ours.without_ties)
        and (engine == "flink" or it.exact == ours.exact)
        for engine, it in checksums.items()
        if it is not ours and not it.error and it.events == ours.events
    }
