"""Compares the time to extract three fields from JSON documents with DuckDB's.

Both programs read the same Parquet file with the same number of threads, and aggregate the fields
so that no output is timed. They run alternately, and the best run of each counts. Rainstorm's time
includes the start of its process. Needs the Python package duckdb.

    python3 tests/benches/json_against_duckdb.py target/release/rainstorm
"""

import argparse
import importlib
import json
import math
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable
from pathlib import Path
from typing import Any

# Imported by name, so that type checks do not need the package.
duckdb: Any = importlib.import_module("duckdb")

# Click events of about 200 bytes.
GENERATE = """
COPY (
  SELECT CAST(json_object(
    'id', i,
    'time', strftime(TIMESTAMP '2024-03-10' + to_milliseconds(i), '%Y-%m-%dT%H:%M:%S.%gZ'),
    'kind', ['view', 'click', 'buy'][1 + CAST(hash(i) % 3 AS INT)],
    'user', json_object(
      'id', hash(i, 1) % 1000000,
      'name', 'user ' || hash(i, 2) % 100000,
      'country', ['NO', 'DE', 'US'][1 + CAST(hash(i, 3) % 3 AS INT)]),
    'url', 'https://example.com/products/' || hash(i, 4) % 100000,
    'tags', ['a' || i % 7, 'b' || hash(i, 5) % 1000],
    'mobile', hash(i, 6) % 2 = 0,
    'amount', hash(i, 7) % 100000 / 100) AS VARCHAR) AS doc
  FROM range({documents}) AS t (i)
) TO '{path}'
"""

RAINSTORM = """
CREATE TEMPORARY TABLE events (doc STRING)
WITH ('connector' = 'filesystem', 'path' = '{path}', 'format' = 'parquet');
SELECT SUM(CHAR_LENGTH(JSON_VALUE(doc, '$.kind'))) AS kinds,
  SUM(JSON_VALUE(doc, '$.user.id' RETURNING BIGINT)) AS users,
  SUM(JSON_VALUE(doc, '$.amount' RETURNING DOUBLE)) AS amounts
FROM events
"""

# Both forms parse each document once. The faster one counts.
DUCKDB = {
    "DuckDB, list of paths": """
        SELECT sum(length(f[1])), sum(CAST(f[2] AS BIGINT)), sum(CAST(f[3] AS DOUBLE))
        FROM (SELECT json_extract_string(doc, ['$.kind', '$.user.id', '$.amount']) AS f
              FROM '{path}')
    """,
    "DuckDB, json_transform": """
        SELECT sum(length(f.kind)), sum(f.user.id), sum(f.amount)
        FROM (SELECT json_transform(doc,
                '{{"kind": "VARCHAR", "user": {{"id": "BIGINT"}}, "amount": "DOUBLE"}}') AS f
              FROM '{path}')
    """,
}

Query = Callable[[], list[float]]


def rainstorm_query(program: Path, path: Path, threads: int) -> Query:
    command = [str(program), "-c", RAINSTORM.format(path=path), "--format", "json"]
    command += ["--data", str(path.parent / "data"), "--parallelism", str(threads)]

    def run() -> list[float]:
        output = subprocess.run(command, check=True, stdout=subprocess.PIPE, text=True).stdout
        return list(json.loads(output).values())

    return run


def duckdb_query(sql: str, path: Path, threads: int) -> Query:
    def run() -> list[float]:
        with duckdb.connect(config={"threads": threads}) as connection:
            return list(connection.execute(sql.format(path=path)).fetchone())

    return run


def best_times(queries: dict[str, Query], runs: int) -> dict[str, float]:
    """Runs the queries in turn. Exits if their results differ."""
    best = dict.fromkeys(queries, math.inf)
    expected: list[float] = []
    for _ in range(runs):
        for name, query in queries.items():
            start = time.perf_counter()
            result = query()
            best[name] = min(best[name], time.perf_counter() - start)
            expected = expected or result
            if result[:2] != expected[:2] or not math.isclose(result[2], expected[2]):
                sys.exit(f"{name} returned {result}, but expected {expected}")
    return best


def main() -> None:
    parser = argparse.ArgumentParser(description=(__doc__ or "").splitlines()[0])
    parser.add_argument("program", type=Path, help="a release build of rainstorm")
    parser.add_argument("--documents", type=int, default=10_000_000)
    parser.add_argument("--threads", type=int, default=2)
    parser.add_argument("--runs", type=int, default=5)
    options = parser.parse_args()
    with tempfile.TemporaryDirectory() as directory:
        path = Path(directory) / "events.parquet"
        duckdb.execute(GENERATE.format(documents=options.documents, path=path))
        queries = {name: duckdb_query(sql, path, options.threads) for name, sql in DUCKDB.items()}
        queries["Rainstorm"] = rainstorm_query(options.program, path, options.threads)
        best = best_times(queries, options.runs)
    for name, seconds in best.items():
        print(f"{name}: {seconds:.2f} s")
    ratio = best["Rainstorm"] / min(best[name] for name in DUCKDB)
    print(f"Rainstorm takes {ratio:.2f} times as long as DuckDB {duckdb.__version__}")


if __name__ == "__main__":
    main()
