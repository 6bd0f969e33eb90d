"""The jobs with temporal joins, patterns and ORDER BY event time."""

from jobs import appending

PAIR_COLUMNS = "event INT, other INT, note INT"
NEWEST = """WITH newest AS (SELECT * FROM payments
  QUALIFY ROW_NUMBER() OVER (PARTITION BY k ORDER BY ts DESC) = 1)"""
PAIR = "SELECT e.id, p.id, CHAR_LENGTH(p.note) FROM events e"

JOBS = [
    appending(
        "as_of",
        "TemporalJoin",
        PAIR_COLUMNS,
        f"{PAIR} ASOF LEFT JOIN payments p ON e.k = p.k AND e.ts > p.ts",
    ),
    appending(
        "temporal",
        "TemporalJoin",
        PAIR_COLUMNS,
        f"{NEWEST}\n{PAIR} JOIN newest FOR SYSTEM_TIME AS OF e.ts AS p ON e.k = p.k",
    ),
    appending(
        "pattern",
        "MatchRecognize",
        "k STRING, head INT, n BIGINT, earlier INT",
        "SELECT * FROM events MATCH_RECOGNIZE (PARTITION BY k ORDER BY ts\n"
        "  MEASURES A.id AS head, COUNT(*) AS n, PREV(A.id) AS earlier\n"
        "  PATTERN (A B+? C) WITHIN INTERVAL '1' MINUTE DEFINE C AS C.v > A.v)",
    ),
    appending("sorted", "TemporalSort", "id INT", "SELECT id FROM events ORDER BY ts, id"),
]
