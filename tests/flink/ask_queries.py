#!/usr/bin/env python3
"""Stores Flink's answers to temporal joins and patterns, and DuckDB's to ASOF and LATERAL joins.

The answers become SQL tests over the same generated rows.
"""

import json
import random
import tempfile
from collections.abc import Callable
from datetime import datetime, timedelta
from itertools import pairwise
from pathlib import Path

import duckdb
from ask import HERE, Flink

COLUMNS = "k INT, id INT, v INT, ts TIMESTAMP(3)"
# Flink's watermark advances by the clock. With this delay, no row is late in either engine.
WATERMARK = "WATERMARK FOR ts AS ts - INTERVAL '1' DAY"
NEWEST = (
    "CREATE VIEW newest AS SELECT k, id, v, ts FROM "
    "(SELECT *, ROW_NUMBER() OVER (PARTITION BY k ORDER BY ts DESC) AS n FROM b) WHERE n = 1"
)
Row = tuple[int | None, int, int | None, str]


def rows(seed: int, count: int, *, has_nulls: bool) -> list[Row]:
    """Returns rows whose ids are their times in seconds, in no order."""
    source = random.Random(seed)

    def number(end: int) -> int | None:
        return None if has_nulls and source.random() < 0.08 else source.randrange(end)

    start = datetime(2026, 1, 1)
    ids = source.sample(range(90), count)
    return [(number(2), n, number(10), str(start + timedelta(seconds=n))) for n in ids]


A = rows(1, 60, has_nulls=True)
# Flink loses a version that arrives after a later one.
B = sorted(rows(2, 20, has_nulls=False), key=lambda it: it[1])


def changes() -> list[str]:
    """Returns the rows of B as Debezium messages. A low value deletes the key.

    No deletion is directly followed by its own key, which Rainstorm would take for an update.
    """
    present: dict[int | None, dict[str, object]] = {}
    messages: list[dict[str, object]] = []
    for row, following in pairwise(B):
        before = present.pop(row[0], None)
        after = dict(zip(("k", "id", "v", "ts"), row, strict=True))
        if before and row[2] in range(4) and row[0] != following[0]:
            messages.append({"op": "d", "before": before, "after": None})
        else:
            messages.append({"op": "u" if before else "c", "before": before, "after": after})
            present[row[0]] = dict(after)
    return [json.dumps(message) for message in messages]


def files() -> dict[str, list[str]]:
    def lines(table: list[Row]) -> list[str]:
        return [json.dumps(dict(zip(("k", "id", "v", "ts"), it, strict=True))) for it in table]

    return {"a": lines(A), "b": lines(B), "changes": changes()}


def definitions(directory: str) -> list[str]:
    def table(name: str, key: str, file_format: str) -> str:
        return (
            f"CREATE TABLE {name} ({COLUMNS}, {key}{WATERMARK}) WITH ('connector' = 'filesystem', "
            f"'path' = '{directory}/{name}', 'format' = '{file_format}')"
        )

    keyed = table("changes", "PRIMARY KEY (k) NOT ENFORCED, ", "debezium-json")
    return [table("a", "", "json"), table("b", "", "json"), keyed, NEWEST]


def pattern(text: str, define: str, skip: str = "PAST LAST ROW", more: str = "0") -> str:
    measures = f"FIRST(A.id) AS x, LAST(B.id) AS y, CAST({more} AS INT) AS z"
    after = f"AFTER MATCH SKIP {skip} " if skip else ""
    return (
        f"SELECT k, x, y, z FROM a MATCH_RECOGNIZE (PARTITION BY k ORDER BY ts\n"
        f"  MEASURES {measures}\n  {after}PATTERN {text}\n  DEFINE {define})"
    )


OVERLAPPING = "A AS v < 5, B AS v > 2, C AS v > 5"
FALLING = "B AS (LAST(B.v, 1) IS NULL AND B.v < A.v) OR B.v < LAST(B.v, 1), C AS C.v > LAST(B.v)"
QUANTIFIERS = ["", "+", "*", "?", "+?", "*?", "{2}", "{2,}", "{1,3}", "{1,3}?"]
SKIPS = ["", "PAST LAST ROW", "TO NEXT ROW", "TO LAST B", "TO FIRST B", "TO C"]
PATTERNS = [
    *(pattern(f"(A B{it} C)", OVERLAPPING, more="C.id") for it in QUANTIFIERS),
    *(pattern(f"(A{it} B)", "A AS v < 7, B AS v > 3", "TO NEXT ROW") for it in QUANTIFIERS[1:]),
    *(pattern("(A B+ C)", FALLING, it, "C.id") for it in SKIPS),
    pattern("(A+ B)", "A AS AVG(A.v) < 5", more="SUM(A.v)"),
    pattern("(A+ B)", "A AS SUM(A.v * 2) < 30", "TO NEXT ROW", "COUNT(A.v) * 10 + MAX(A.v)"),
    pattern("(A+ B+ C)", "A AS v < 6, B AS v > 3, C AS v < 4", more="COUNT(*) * 100 + MIN(v)"),
    pattern("(A B+? C)", "C AS C.v = A.v", more="FIRST(B.id, 1)"),
    pattern("(A B*? C)", "C AS C.v > A.v + 4", "TO NEXT ROW", "LAST(B.id, 2)"),
    pattern("(A B+?)", "B AS B.v > A.v"),
    pattern("(A B* C) WITHIN INTERVAL '6' SECOND", "B AS B.v >= A.v, C AS C.v < A.v", more="C.id"),
    pattern("(A B*? C) WITHIN INTERVAL '9' SECOND", "C AS C.v = A.v", more="C.id"),
    pattern("(A B)", "B AS B.v > A.v", more="EXTRACT(SECOND FROM MATCH_ROWTIME())"),
]
TEMPORAL_JOINS = [
    f"SELECT a.k, a.id, r.id AS y, r.v FROM a {kind} {table} FOR SYSTEM_TIME AS OF a.ts AS r\n"
    f"  ON a.k = r.k{rest}"
    for table in ("newest", "changes")
    for kind, rest in [("JOIN", ""), ("LEFT JOIN", ""), ("LEFT JOIN", " AND r.v > a.v")]
]
BEST = "FROM b WHERE b.k = a.k ORDER BY v DESC, id"
OTHER_JOINS = [
    *(
        f"SELECT a.id, b.id FROM a ASOF {kind} b ON a.k = b.k AND a.ts {operator} b.ts"
        for kind, operator in [
            ("JOIN", ">="),
            ("LEFT JOIN", ">"),
            ("JOIN", "<"),
            ("LEFT JOIN", "<="),
        ]
    ),
    "SELECT a.id, b.id FROM a ASOF LEFT JOIN b USING (k, ts)",
    "SELECT a.id, b.id FROM a ASOF JOIN b ON b.id <= a.v * 9 WHERE b.v > 3",
    f"SELECT a.id, t.id FROM a, LATERAL (SELECT id {BEST} LIMIT 2) AS t WHERE a.v = 1",
    f"SELECT a.id, t.id FROM a LEFT JOIN LATERAL (SELECT id {BEST} LIMIT 1 OFFSET 1) AS t ON TRUE",
    "SELECT a.id, (SELECT id FROM b WHERE b.ts < a.ts AND b.v > a.v ORDER BY id DESC LIMIT 1) "
    "FROM a",
    "SELECT a.id, (SELECT v FROM b WHERE b.id = a.id) FROM a",
]


def write(
    name: str, queries: list[str], modes: list[str], answer: Callable[[str], list[str]]
) -> None:
    setup = ["SET 'parallelism.default' = '1'"]
    for table, lines in files().items():
        values = ",\n".join(f"  ('{line}')" for line in lines)
        setup += [
            f"CREATE TABLE lines_of_{table} (line STRING) WITH ('connector' = 'filesystem', "
            f"'path' = 'sdfs:///{table}', 'format' = 'raw')",
            f"INSERT INTO lines_of_{table} VALUES\n{values}",
        ]
    parts = [f"# The answers of {name}. tests/flink/ask_queries.py writes this file."]
    parts.append("statement ok\n" + ";\n".join(setup + definitions("sdfs://")))
    for query in queries:
        expected = "\n".join(sorted(answer(query)))
        for mode in modes:
            setting = f"SET 'execution.runtime-mode' = '{mode}';"
            parts.append(
                f"query T rowsort\n{setting}\n{as_lines(query)}\n----\n{expected}".rstrip()
            )
    path = HERE.parent / "sql" / f"answers_of_{name.lower()}.slt"
    path.write_text("\n\n".join(parts) + "\n")


def as_lines(query: str) -> str:
    """Returns a query that has the values of each row as one string."""
    names = "abcd"[: 2 if query in OTHER_JOINS else 4]
    values = " || ' ' || ".join(f"COALESCE(CAST({name} AS STRING), '-')" for name in names)
    return f"SELECT {values} FROM (\n{query}\n) AS answer ({', '.join(names)})"


def main() -> None:
    with tempfile.TemporaryDirectory() as directory, Flink() as flink, duckdb.connect() as duck:
        for table, lines in files().items():
            Path(directory, table).write_text("\n".join(lines) + "\n")
        for table, values in [("a", A), ("b", B)]:
            duck.execute(f"CREATE TABLE {table} ({COLUMNS})")
            duck.executemany(f"INSERT INTO {table} VALUES (?, ?, ?, ?)", values)
        flink.request({"zone": "UTC", "statements": definitions(directory), "query": "SELECT ''"})

        def of_flink(query: str) -> list[str]:
            reply = flink.request({"zone": "UTC", "query": as_lines(query)})
            if "error" in reply:
                raise RuntimeError(f"{query}: {reply['error']}")
            return list(reply["rows"])

        def of_duckdb(query: str) -> list[str]:
            return [line for (line,) in duck.execute(as_lines(query)).fetchall()]

        write("DuckDB", OTHER_JOINS, ["streaming", "batch"], of_duckdb)
        write("Flink", TEMPORAL_JOINS + PATTERNS, ["streaming"], of_flink)


if __name__ == "__main__":
    main()
