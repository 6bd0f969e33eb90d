"""A key that has half of all rows. Both jobs read the same file, and compute the key from it."""

from collections.abc import Iterator
from functools import partial

import duckdb

from ..engines.rainstorm import Runner
from ..queries import BLACKHOLE, Query
from ..results import Figure
from .pairs import in_turns

KEYS = 100_000

# There are 100,000 rows for each second of event time.
GENERATE = """
SET enable_progress_bar = false;
COPY (
  SELECT (hash(i) % {keys})::BIGINT AS uniform, (hash(i, 'lot') % 100)::INT AS lot,
    i % 1000 AS amount, epoch_ms(1704067200000 + i // 100)::TIMESTAMP_MS AS ts
  FROM range({rows}) AS t (i)
) TO '{directory}/facts.parquet';
COPY (SELECT i AS id, i % 7 AS category FROM range({keys}) AS t (i)) TO '{directory}/items.parquet';
"""

DEFINITIONS = """
CREATE TABLE facts (
  uniform BIGINT, lot INT, amount BIGINT, ts TIMESTAMP(3), WATERMARK FOR ts AS ts
) WITH ('connector' = 'filesystem', 'path' = '{directory}/facts.parquet', 'format' = 'parquet');
CREATE TABLE items (id BIGINT, category BIGINT)
WITH ('connector' = 'filesystem', 'path' = '{directory}/items.parquet', 'format' = 'parquet');
CREATE VIEW keyed AS
SELECT CASE WHEN lot < {hot_percent} THEN 0 ELSE uniform END AS id, amount, ts FROM facts;
CREATE TABLE sink (id BIGINT, a BIGINT, b BIGINT) WITH ({sink});
"""

SELECTS = {
    "GROUP BY": "SELECT id, COUNT(*), SUM(amount) FROM keyed GROUP BY id",
    "window": """SELECT id, COUNT(*), SUM(amount)
        FROM TABLE(TUMBLE(TABLE keyed, DESCRIPTOR(ts), INTERVAL '10' SECOND))
        GROUP BY id, window_start, window_end""",
    "join": "SELECT keyed.id, amount, category FROM keyed JOIN items ON keyed.id = items.id",
}


def measure(rainstorm: Runner) -> Iterator[Figure]:
    options = rainstorm.options
    rows = options.size_of("hot-key")
    with options.new_directory() as directory:
        duckdb.execute(GENERATE.format(rows=rows, keys=KEYS, directory=directory))
        sources = [
            DEFINITIONS.format(directory=directory, hot_percent=percent, sink=BLACKHOLE)
            for percent in (50, 0)
        ]
        for case, select in SELECTS.items():
            queries = [Query(case, source, "sink", select) for source in sources]
            hot, uniform = (partial(rainstorm.time, query) for query in queries)
            yield in_turns(options, case, rows, (hot, uniform))
