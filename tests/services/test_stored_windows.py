"""Windows, joins by time and patterns count every row of a file that is not sorted by time."""

from datetime import datetime, timedelta

import pytest

# The rows fill more than one batch, so the watermark advances before the last sensors are read.
SENSORS = 50
MINUTES = 240
ROWS = SENSORS * MINUTES
TABLE = """CREATE TABLE IF NOT EXISTS t (sensor INT, ts TIMESTAMP(3), WATERMARK FOR ts AS ts)
  WITH ('connector' = 'filesystem', 'path' = 'readings.csv', 'format' = 'csv');"""
HOURS = "TUMBLE(t, ts, INTERVAL '1' HOUR)"


def counts(windows):
    return f"SELECT COUNT(*) AS n FROM {windows} GROUP BY window_start, window_end"


# Each query with the sum of its column.
QUERIES = {
    "tumble": (counts(HOURS), ROWS),
    "hop": (counts("HOP(t, ts, INTERVAL '1' HOUR, INTERVAL '2' HOUR)"), 2 * ROWS),
    "cumulate": (counts("CUMULATE(t, ts, INTERVAL '1' HOUR, INTERVAL '2' HOUR)"), 3 * ROWS // 2),
    "session": (counts("SESSION(t PARTITION BY sensor, ts, INTERVAL '30' SECOND)"), ROWS),
    "interval_join": (
        """SELECT 1 AS n FROM t AS a JOIN t AS b ON b.sensor = a.sensor + 1
          AND b.ts BETWEEN a.ts AND a.ts + INTERVAL '1' SECOND""",
        (SENSORS - 1) * MINUTES,
    ),
    "window_join": (
        f"""SELECT 1 AS n FROM {HOURS} AS a JOIN {HOURS} AS b ON a.window_start = b.window_start
          AND a.window_end = b.window_end AND a.ts = b.ts AND b.sensor = a.sensor + 1""",
        (SENSORS - 1) * MINUTES,
    ),
    "pattern": (
        """SELECT n FROM t MATCH_RECOGNIZE (PARTITION BY sensor ORDER BY ts MEASURES COUNT(*) AS n
          AFTER MATCH SKIP PAST LAST ROW PATTERN (a b)
          DEFINE b AS b.ts = a.ts + INTERVAL '1' MINUTE)""",
        ROWS,
    ),
}
EXPECTED = [{"total": total} for _, total in QUERIES.values()]


def total(query):
    return f"SELECT SUM(n) AS total FROM ({query}) AS q;"


@pytest.fixture(autouse=True)
def readings(rainstorm):
    start = datetime.fromisoformat("2026-01-01")
    times = [start + timedelta(minutes=minute) for minute in range(MINUTES)]
    lines = [f"{sensor},{time}\n" for sensor in range(SENSORS) for time in times]
    (rainstorm.directory / "readings.csv").write_text("sensor,ts\n" + "".join(lines))


@pytest.mark.parametrize(
    "setting", ["'execution.runtime-mode' = 'batch'", "'table.exec.source.hold-watermark' = 'true'"]
)
def test_a_query_can_choose_to_count_every_row(rainstorm, setting):
    queries = "".join(total(query) for query, _ in QUERIES.values())
    assert rainstorm.sql(f"{TABLE} SET {setting}; {queries}") == EXPECTED


def test_a_new_view_counts_every_row(rainstorm):
    views = [f"CREATE MATERIALIZED VIEW {name}s AS {sql};" for name, (sql, _) in QUERIES.items()]
    reads = [total(f"SELECT n FROM {name}s") for name in QUERIES]
    assert rainstorm.sql(TABLE + "".join(views + reads)) == EXPECTED


def test_a_path_needs_no_watermark(rainstorm):
    query = counts("TUMBLE('readings.csv', ts, INTERVAL '1' HOUR)")
    assert rainstorm.sql(total(query)) == [{"total": ROWS}]


def test_a_query_that_drops_late_rows_says_how_many_and_names_the_remedy(rainstorm):
    done = rainstorm.attempt("sql", "--format", "csv", "-c", TABLE + total(counts(HOURS)))
    late = ROWS - int(done.stdout.split()[-1])
    assert f"{late} late rows were dropped" in done.stderr
    assert "hold-watermark" in done.stderr
