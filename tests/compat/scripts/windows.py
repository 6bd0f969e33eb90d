"""The SQL of the item `updating_windows`."""

HOP = "HOP(t, ts, INTERVAL '5' SECOND, INTERVAL '10' SECOND)"
SESSION = "SESSION(TABLE t PARTITION BY k, DESCRIPTOR(ts), INTERVAL '5' SECOND)"
LATENESS = "ALLOW LATENESS INTERVAL '20' SECOND"


def counts(windows: str) -> str:
    return (
        f"SELECT k, window_end, COUNT(*) AS n FROM {windows} GROUP BY k, window_start, window_end"
    )


def insert(*seconds: int) -> str:
    rows = ", ".join(f"({second % 2}, TO_TIMESTAMP_LTZ({second}, 0))" for second in seconds)
    return f"INSERT INTO t VALUES {rows}; FLUSH;"


VIEWS = {
    "rewound": counts(HOP),
    "early": f"{counts(HOP)} EMIT CHANGES",
    "corrected": f"{counts(HOP)} {LATENESS}",
    "early_sessions": f"{counts(SESSION)} EMIT CHANGES",
    "corrected_sessions": f"{counts(SESSION)} {LATENESS}",
    "ranked": f"SELECT k, window_end FROM {HOP} "
    "QUALIFY ROW_NUMBER() OVER (PARTITION BY window_end ORDER BY ts DESC) = 1 EMIT CHANGES",
}
BEFORE_STOP = (
    "CREATE TABLE t (k INT, ts TIMESTAMP_LTZ(3), WATERMARK FOR ts AS ts) APPEND ONLY;"
    + "".join(f"CREATE MATERIALIZED VIEW {name} AS {query};" for name, query in VIEWS.items())
    + insert(1, 2, 3, 84, 91, 100, 101)
    + insert(4, 86, 97)
    + "ALTER MATERIALIZED VIEW rewound RESET WATERMARK"
)
AFTER_STOP = insert(2, 50, 88, 93, 102, 103) + insert(200)
