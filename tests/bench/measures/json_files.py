"""The speed of decoding JSON files."""

import os
from collections.abc import Iterator
from functools import partial

import duckdb

from ..engines import duckdb as peer
from ..engines.rainstorm import Runner
from ..events import Events
from ..process import Usage
from ..queries import BLACKHOLE, Query
from ..results import Figure
from .pairs import beside_baseline, in_turns

# Lines of about 200 bytes, with seven fields.
GENERATE = """
SET enable_progress_bar = false;
COPY (
  SELECT i AS id, epoch_ms(1704067200000 + i) AS ts, (hash(i) % 1000000)::BIGINT AS user_id,
    ['view', 'click', 'buy'][1 + (hash(i, 1) % 3)::INT] AS kind,
    'https://example.com/products/' || hash(i, 2) % 100000 AS url,
    'Mozilla/5.0 (X11; Linux x86_64) Firefox/' || hash(i, 3) % 200 AS agent,
    hash(i, 4) % 100000 / 100 AS amount
  FROM range({rows}) AS t (i)
) TO '{path}' (FORMAT json)
"""
READ_FIELDS = {
    "ts": "TIMESTAMP(3)",
    "user_id": "BIGINT",
    "kind": "VARCHAR",
    "url": "VARCHAR",
    "amount": "DOUBLE",
}


def lines(rainstorm: Runner) -> Iterator[Figure]:
    options = rainstorm.options
    rows = options.size_of("json-lines")
    with options.new_directory() as directory:
        path = directory / "clicks.json"
        duckdb.execute(GENERATE.format(rows=rows, path=path))
        os.sync()
        columns = ", ".join(f"{name} {type_name}" for name, type_name in READ_FIELDS.items())
        definitions = f"""CREATE TABLE clicks ({columns})
            WITH ('connector' = 'filesystem', 'path' = '{path}', 'format' = 'json');
            CREATE TABLE sink ({columns}) WITH ({BLACKHOLE});"""
        query = Query("lines", definitions, "sink", "SELECT * FROM clicks")
        # DuckDB parses its own TIMESTAMP directly, and other precisions through a string.
        types = READ_FIELDS | {"ts": "TIMESTAMP"}
        select = f"FROM read_json('{path}', format = 'newline_delimited', columns = {types})"
        theirs = partial(peer.run, options, "", peer.hashing(select), directory)
        case = f"five of seven fields, {path.stat().st_size / 1e9:.2f} GB"
        yield in_turns(options, case, rows, (partial(rainstorm.time, query), theirs))


def nested(rainstorm: Runner) -> Iterator[Figure]:
    events = Events(rainstorm.options.size_of("nested-json"), rainstorm)
    size = sum(path.stat().st_size for path in events.json.glob("*.json")) / events.count

    def microseconds(usage: Usage) -> float:
        return usage.cpu_seconds / events.count * 1e6

    for name in rainstorm.options.measure_queries or ["q3", "q8"]:
        query, case = events.query(name, "json"), f"{name}, {size:.0f} bytes per event"
        yield beside_baseline(rainstorm, query, case, events.count, microseconds)
