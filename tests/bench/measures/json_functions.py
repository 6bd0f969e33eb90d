"""Extracts three fields from JSON documents in a Parquet file, and sums them, beside DuckDB.

Only Rainstorm's time includes the start of a process.
"""

import math
from collections.abc import Callable, Iterator
from functools import partial

import duckdb

from ..engines.rainstorm import Runner
from ..options import PARALLELISM
from ..process import timed
from ..results import Figure
from .pairs import in_turns

# Click events of about 200 bytes.
GENERATE = """
SET enable_progress_bar = false;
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

# Both forms parse each document once.
DUCKDB = {
    "list of paths": """
        SELECT sum(length(f[1])), sum(CAST(f[2] AS BIGINT)), sum(CAST(f[3] AS DOUBLE))
        FROM (SELECT json_extract_string(doc, ['$.kind', '$.user.id', '$.amount']) AS f
              FROM '{path}')
    """,
    "json_transform": """
        SELECT sum(length(f.kind)), sum(f.user.id), sum(f.amount)
        FROM (SELECT json_transform(doc,
                '{{"kind": "VARCHAR", "user": {{"id": "BIGINT"}}, "amount": "DOUBLE"}}') AS f
              FROM '{path}')
    """,
}


def on_duckdb(sql: str) -> list[float]:
    with duckdb.connect(config={"threads": PARALLELISM}) as connection:
        return list(connection.execute(sql).fetchone())


def measure(runner: Runner) -> Iterator[Figure]:
    documents = runner.options.size_of("json-functions")
    expected: list[float] = []

    def checked(query: Callable[[], list[float]]) -> None:
        sums = query()
        expected[:] = expected or sums
        if sums[:2] != expected[:2] or not math.isclose(sums[2], expected[2]):
            raise RuntimeError(f"the sums differ: {sums} and {expected}")

    with runner.cluster() as rainstorm:
        path = rainstorm.directory / "events.parquet"
        duckdb.execute(GENERATE.format(documents=documents, path=path))
        script = f"SET 'parallelism.default' = '{PARALLELISM}'; {RAINSTORM.format(path=path)}"
        ours = partial(checked, lambda: list(rainstorm.sql(script)[0].values()))
        for form, sql in DUCKDB.items():
            theirs = partial(checked, partial(on_duckdb, sql.format(path=path)))
            jobs = partial(timed, ours), partial(timed, theirs)
            yield in_turns(runner.options, form, documents, jobs)
