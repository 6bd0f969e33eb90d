"""The jobs that read a change format from files, or that write their late rows to a table."""

from jobs import NOTE, Insert, Job, tumble, updating

COLUMNS = "k INT, n BIGINT, total BIGINT, note INT"
TOTALS = f"SELECT MOD(id, 3), COUNT(*), SUM(v), {NOTE} FROM captured GROUP BY MOD(id, 3)"
DUPLICATES = {"table.exec.source.cdc-events-duplicate": "true"}
LATE_ROWS = """CREATE TEMPORARY TABLE late_rows (source STRING, kind STRING, payload STRING)
  WITH ('connector' = 'filesystem', 'path' = 'sdfs:///out/late_rows', 'format' = 'json')"""
LATE_ROWS_QUERY = f"{LATE_ROWS}; SELECT * FROM late_rows"

JOBS = [
    updating("debezium", "GroupAggregate", COLUMNS, TOTALS),
    updating("normalized", "ChangelogNormalize", COLUMNS, TOTALS, DUPLICATES),
    Job(
        "with_late_rows",
        "WindowAggregate",
        [
            Insert(
                "with_late_rows",
                "window_start TIMESTAMP(3), k STRING, n BIGINT, note INT",
                f"SELECT window_start, k, COUNT(*), {NOTE}\n"
                f"FROM {tumble('events')} GROUP BY window_start, window_end, k",
            )
        ],
        {"table.exec.late-rows.table": "late_rows"},
        definitions=[LATE_ROWS],
    ),
]
