"""The CPU time of operators that fire many keys at each watermark, beside DuckDB's."""

from collections.abc import Iterator
from functools import partial

import duckdb

from ..engines import duckdb as peer
from ..engines.rainstorm import Runner
from ..queries import BLACKHOLE, Query
from ..results import Figure
from .pairs import cpu_ratio, in_turns

# Each visitor has a click about every 1,000 seconds, so most sessions have one row.
GENERATE = """
SET enable_progress_bar = false;
COPY (
  SELECT (hash(i) % 100000)::BIGINT AS k, (hash(i, 1) % 1000)::BIGINT AS v,
    epoch_ms(1704067200000 + 10 * i)::TIMESTAMP_MS AS ts
  FROM range({rows}) AS t (i)
) TO '{path}'
"""
BY_TIME = "OVER (PARTITION BY k ORDER BY ts)"


def grouped(windows: str) -> str:
    return f"SELECT k, window_start, SUM(v) FROM {windows} GROUP BY k, window_start, window_end"


def sessions(minutes: int) -> tuple[str, str]:
    gap = f"INTERVAL '{minutes}' MINUTE"
    starts = f"SELECT *, COALESCE(ts - LAG(ts) {BY_TIME} > {gap}, TRUE)::INT AS begins FROM clicks"
    numbered = f"SELECT *, SUM(begins) {BY_TIME} AS number FROM ({starts})"
    return (
        grouped(f"SESSION(TABLE clicks PARTITION BY k, DESCRIPTOR(ts), {gap})"),
        f"SELECT k, MIN(ts), SUM(v) FROM ({numbered}) GROUP BY k, number",
    )


# Each case has Rainstorm's query and DuckDB's.
CASES = {
    "SESSION, gap of 1 minute": sessions(1),
    "SESSION, gap of 30 minutes": sessions(30),
    "TUMBLE": (
        grouped("TUMBLE(clicks, ts, INTERVAL '1' MINUTE)"),
        "SELECT k, date_trunc('minute', ts), SUM(v) FROM clicks GROUP BY 1, 2",
    ),
    "LAG": (f"SELECT k, ts, LAG(v) {BY_TIME} FROM clicks",) * 2,
    "LEAD": (f"SELECT k, ts, LEAD(v) {BY_TIME} FROM clicks",) * 2,
    "a pattern of two rows": (
        """SELECT * FROM clicks MATCH_RECOGNIZE (PARTITION BY k ORDER BY ts
          MEASURES b.ts AS ended, b.v AS high PATTERN (a b) DEFINE a AS v < 300, b AS v > 700)""",
        f"SELECT k, ts, v FROM clicks QUALIFY v > 700 AND LAG(v) {BY_TIME} < 300",
    ),
}


def measure(rainstorm: Runner) -> Iterator[Figure]:
    options = rainstorm.options
    rows = options.size_of("sessions")
    with options.new_directory() as directory:
        path = directory / "clicks.parquet"
        duckdb.execute(GENERATE.format(rows=rows, path=path))
        definitions = f"""CREATE TABLE clicks (k BIGINT, v BIGINT, ts TIMESTAMP(3),
              WATERMARK FOR ts AS ts - INTERVAL '5' SECOND)
            WITH ('connector' = 'filesystem', 'path' = '{path}', 'format' = 'parquet');
            CREATE TABLE sink (k BIGINT, ts TIMESTAMP(3), v BIGINT) WITH ({BLACKHOLE});"""
        view = f"CREATE VIEW clicks AS FROM '{path}';"
        for case, (select, batch_select) in CASES.items():
            ours = partial(rainstorm.time, Query("sessions", definitions, "sink", select))
            theirs = partial(peer.run, options, view, peer.hashing(batch_select), directory)
            yield in_turns(options, case, rows, (ours, theirs), cpu_ratio)
