"""The jobs whose rows depend on the version of SQL semantics, the dialect or the time zone."""

from dataclasses import replace

from jobs import MINUTE, Insert, Job, sliding, tumble

HALF_MINUTES = tumble("instants", "INTERVAL '30' SECOND")
DAY_SO_FAR = sliding("CUMULATE", "instants", MINUTE, "INTERVAL '1' DAY")
WIDE = "CAST(SUM(price) / 1000 AS DECIMAL(38, 18))"


def changelog(name: str, columns: str, query: str) -> Insert:
    return Insert(name, columns, query, "changelog")


DECIMALS = Job(
    "decimals",
    "GroupAggregate",
    [
        changelog(
            "quotients",
            "k STRING, share STRING, tiny STRING, square STRING",
            "SELECT k, CAST(SUM(price) / COUNT(*) / 7 AS STRING),\n"
            "  CAST(COUNT(*) * 1.0 / 1000000 AS STRING),\n"
            f"  CAST({WIDE} * {WIDE} AS STRING)\nFROM events GROUP BY k",
        ),
        changelog(
            "retracted_quotients",
            "k STRING, total STRING, highest STRING",
            "SELECT k, CAST(SUM(v * 1.0 / 7) AS STRING), CAST(MAX(v * 1.5 / 11) AS STRING)\n"
            "FROM changes GROUP BY k",
        ),
    ],
)
FUNCTIONS = Job(
    "functions",
    "GroupAggregate",
    [
        changelog(
            "removed",
            "size INT, own STRING, n BIGINT",
            "SELECT CAST(CARDINALITY(ARRAY_REMOVE(ARRAY[id % 2, id % 3, 1], 1)) AS INT),\n"
            "  split(k), COUNT(*)\nFROM changes GROUP BY 1, 2",
        ),
        changelog(
            "parsed",
            "offset_time STRING, half_day STRING, n BIGINT",
            "SELECT CAST(TO_TIMESTAMP("
            "CONCAT('2020-01-01 10:00:00+0', CAST(id % 3 AS STRING), '00'),\n"
            "    'yyyy-MM-dd HH:mm:ssZ') AS STRING),\n"
            "  CAST(TO_TIMESTAMP(CONCAT('2020-01-01 1', CAST(id % 5 AS STRING), ':30'),\n"
            "    'yyyy-MM-dd hh:mm') AS STRING), COUNT(*)\nFROM changes GROUP BY 1, 2",
        ),
    ],
    # A later release has a built-in function of this name.
    definitions=["CREATE FUNCTION split(s STRING) RETURNS STRING RETURN LEFT(s, 1)"],
)


def instant_windows(name: str, file_format: str, windows: str = HALF_MINUTES) -> Insert:
    return Insert(
        name,
        "window_start TIMESTAMP(3), latest TIMESTAMP_LTZ(3), shifted STRING, n BIGINT",
        "SELECT window_start, MAX(ts),\n"
        "  CAST(MAX(ts) AT TIME ZONE 'Asia/Tokyo' AS STRING), COUNT(*)\n"
        f"FROM {windows} GROUP BY window_start, window_end",
        format=file_format,
        # Text files are compared as they were written.
        read_as="window_start STRING, latest STRING, shifted STRING, n BIGINT"
        if file_format != "parquet"
        else "window_start TIMESTAMP(3), latest TIMESTAMP(3), shifted STRING, n BIGINT",
    )


INSTANTS = Job(
    "instants",
    "WindowAggregate",
    [instant_windows(f"instants_{kind}", kind) for kind in ("csv", "json", "parquet")],
)
FORKED = replace(INSTANTS, name="forked", inserts=[instant_windows("forked", "json")])
CORRECTED = [DECIMALS, FUNCTIONS, INSTANTS]

DAY = "CONCAT('2031-11-0', CAST(id % 5 + 1 AS STRING))"
DATES = Job(
    "dates",
    "GroupAggregate",
    [
        changelog(
            "dates",
            "parsed STRING, n BIGINT",
            f"SELECT CAST(TO_DATE({DAY}, 'YYYY-MM-DD') AS STRING), COUNT(*)\n"
            "FROM changes GROUP BY 1",
        )
    ],
)
WEEKDAYS = Job(
    "weekdays",
    "GroupAggregate",
    [
        changelog(
            "weekdays",
            "parsed STRING, n BIGINT",
            f"SELECT CAST(TO_DATE(CONCAT('Mon ', {DAY}), 'EEE yyyy-MM-dd') AS STRING), COUNT(*)\n"
            "FROM changes GROUP BY 1",
        )
    ],
    {"table.sql-dialect": "flink"},
)
CORRELATED = Job(
    "correlated",
    "GroupAggregate",
    [
        changelog(
            "correlated",
            "id INT, n BIGINT",
            "SELECT id, (SELECT COUNT(*) FROM payments AS p\n"
            "  LEFT JOIN (SELECT * FROM changes WHERE k = e.k) AS c ON c.id = p.id)\n"
            "FROM events AS e WHERE id % 10 < 2",
        )
    ],
)
# The jobs whose results version 3 corrects.
CORRECTED_IN_3 = [DATES, WEEKDAYS, CORRELATED]

ROUNDED = "CAST(CAST(ratio / 100 AS DECIMAL(12, 4)) AS DECIMAL(8, 2))"
ROUNDING_CASTS = Job(
    "rounding_casts",
    "GroupAggregate",
    [
        changelog(
            "rounding_casts",
            "is_open BOOLEAN, n BIGINT",
            f"SELECT {ROUNDED} > 0, COUNT(*) FROM changes GROUP BY 1",
        )
    ],
)
ASSIGNED_FLOATS = Job(
    "assigned_floats",
    "GroupAggregate",
    [
        changelog(
            "assigned_floats",
            "k STRING, price DECIMAL(10,2)",
            "SELECT k, COUNT(*) + CAST('0.005' AS DOUBLE) FROM changes GROUP BY k",
        )
    ],
)
# The jobs whose results version 4 corrects.
CORRECTED_IN_4 = [ROUNDING_CASTS, ASSIGNED_FLOATS]

# The materialized views whose results version 4 corrects, in the dialect postgres.
VIEW_TABLES = """
CREATE TABLE readers (id int PRIMARY KEY, base numeric(4, 0), due numeric(12, 4), doc jsonb,
  arrives date, leaves date, span text, bits int);
CREATE TABLE loans (id int PRIMARY KEY, reader int)"""
VIEWS_CORRECTED_IN_4 = {
    "casts": "SELECT due::numeric(8, 2) > 0 AS is_open, count(*) FROM readers GROUP BY 1",
    "whole_rows": "SELECT r.id, count(l.*) FROM readers r LEFT JOIN loans l ON l.reader = r.id "
    "GROUP BY 1",
    "periods": "SELECT (arrives, leaves) OVERLAPS (date '2031-06-05', date '2031-06-09') AS clash, "
    "count(*) FROM readers GROUP BY 1",
    "powers": "SELECT power(base, 35) AS power, sqrt(base) AS root, count(*) FROM readers "
    "GROUP BY 1, 2",
    "spans": "SELECT span::interval::text AS span, bits # 5 AS bits, count(*) FROM readers "
    "GROUP BY 1, 2",
    "first_docs": "SELECT id, doc FROM readers ORDER BY doc LIMIT 2",
}
EARLIER_READERS = """
INSERT INTO readers VALUES (1, 3, 0.0031, '10', '2031-06-09', '2031-06-12', '1-2 3:4', NULL),
  (2, 2, 12.3468, '9', '2031-06-01', '2031-06-05', '1 day', 3),
  (3, 3, 0.002, '"a"', '2031-06-08', '2031-06-10', '1-2 3:4', NULL);
INSERT INTO loans VALUES (70, 1), (71, 1)"""
LATER_READERS = """
DELETE FROM readers WHERE id = 1;
INSERT INTO readers VALUES (4, 3, 0.004, '[]', '2031-06-09', '2031-06-10', '1-2 3:4', NULL),
  (5, 2, 0.001, '100', '2031-06-04', '2031-06-05', '2 days', 1);
INSERT INTO loans VALUES (72, 2)"""

# The materialized views whose results or plans version 5 corrects, over the same tables.
VIEWS_CORRECTED_IN_5 = {
    "named_windows": "SELECT id, sum(id) OVER w AS total FROM readers WINDOW w AS (ORDER BY bits)",
    "paired": "SELECT string_agg(id::text, ',') AS ids, string_agg(due::text, ',') AS dues "
    "FROM readers",
    "outer_keys": "SELECT r.id, l.id AS loan FROM readers r "
    "LEFT JOIN loans l ON l.reader = 3 / r.base::int",
    "rolled_up": "SELECT span, sum(6 / base::int) AS shares FROM readers GROUP BY ROLLUP (span)",
    "correlated": "SELECT id, (SELECT sum(l.id / l.reader) FROM loans l WHERE l.reader = r.id) "
    "AS total FROM readers r",
}

FLINK = Job(
    "flink",
    "GroupAggregate",
    [
        Insert(
            "flink",
            "label STRING, mean STRING, share STRING",
            "SELECT CONCAT(k, CAST(v % 2 AS STRING)), CAST(AVG(id) AS STRING),\n"
            "  CAST(SUM(price) / 7 AS STRING)\nFROM events GROUP BY 1",
            "changelog",
            format="json",
        )
    ],
    {"table.sql-dialect": "flink"},
)
ZONED = Job(
    "zoned",
    "WindowAggregate",
    [instant_windows("zoned", "json", DAY_SO_FAR)],
    {"table.local-time-zone": "Europe/Berlin"},
)
PINNED = [FLINK, ZONED]

CATALOG = """
SET 'table.sql-dialect' = 'flink';
SET 'table.local-time-zone' = 'Asia/Tokyo';
CREATE TABLE one (n INT, joined AS CONCAT('a', CAST(NULLIF(n, n) AS STRING)))
  WITH ('connector' = 'datagen', 'number-of-rows' = '1');
CREATE FUNCTION strict(s STRING) RETURNS STRING RETURN CONCAT('<', s);
CREATE VIEW in_tokyo AS SELECT HOUR(TO_TIMESTAMP_LTZ(0, 3)) AS h, strict(NULL) AS s;
RESET;
CREATE FUNCTION lenient(s STRING) RETURNS STRING RETURN CONCAT(strict(s), '>');
"""
CATALOG_QUERY = "SELECT joined, h, s, lenient(NULL) AS l FROM one, in_tokyo"
