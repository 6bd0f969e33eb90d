"""DuckDB and pyarrow read the directories of tables, also while a job writes and compacts them."""

import itertools
import json
from pathlib import Path
from typing import Any

import duckdb
import pyarrow as pa
import pyarrow.dataset as ds
import pyarrow.parquet as pq
import pytest
from host import wait_until
from program import Rainstorm

Row = tuple[Any, ...]

# The query of docs/connectors/filesystem.md.
CURRENT_ROWS = """
    SELECT k, v FROM '{path}/**/*.parquet'
    QUALIFY row_number() OVER (PARTITION BY k ORDER BY _sequence DESC) = 1 AND op <> '-D'
    ORDER BY k
"""


def table(name: str, columns: str, path: Path, more: str = "", kind: str = "parquet") -> str:
    options = f"'connector' = 'filesystem', 'path' = '{path}', 'format' = '{kind}'{more}"
    return f"CREATE TEMPORARY TABLE {name} {columns} WITH ({options});"


def upserts(path: Path) -> str:
    more = ", 'changelog.column' = 'op', 'changelog.mode' = 'upsert'"
    return table("t", "(k BIGINT, v BIGINT, PRIMARY KEY (k) NOT ENFORCED)", path, more)


def numbers(path: Path) -> str:
    """Declares a table that follows the files that `feed` writes."""
    path.mkdir()
    return table("numbers", "(n BIGINT)", path, ", 'source.monitor-interval' = '50 ms'", "json")


def feed(path: Path, values: range) -> None:
    hidden = path / ".next"
    hidden.write_text("".join(json.dumps({"n": n}) + "\n" for n in values))
    hidden.rename(path / f"{values.start}.json")


def duck(query: str) -> list[Row] | None:
    """Returns `None` if no file matches, or if a compaction took a file that was listed."""
    try:
        return duckdb.connect().sql(query).fetchall()
    except duckdb.IOException:
        return None


def arrow_numbers(path: Path) -> list[int] | None:
    try:
        rows = ds.dataset(path).to_table(filter=ds.field("s") != "")
    except FileNotFoundError:
        return None
    return sorted(rows["n"].to_pylist())


def test_pyarrow_filters_strings_also_nested(rainstorm: Rainstorm) -> None:
    path = rainstorm.directory / "t"
    columns = "(s STRING, b BYTES, a ARRAY<STRING>, m MAP<STRING, STRING>, r ROW<x STRING>)"
    create = table("t", columns, path)
    rainstorm.sql(f"""{create} INSERT INTO t
        SELECT s, CAST(s AS BYTES), ARRAY[s], MAP[s, s], ROW(s) FROM (VALUES ('a'), ('b')) v(s)""")
    dataset = ds.dataset(path)
    assert "view" not in str(dataset.schema)
    expected = [{"s": "b", "b": b"b", "a": ["b"], "m": [("b", "b")], "r": {"x": "b"}}]
    assert dataset.to_table(filter=ds.field("s") == "b").to_pylist() == expected
    assert dataset.to_table(filter=ds.field("r", "x") == "b").to_pylist() == expected
    found = rainstorm.sql(f"{create} SELECT a, m, r FROM t WHERE s = 'b'")
    assert found == [{"a": ["b"], "m": {"b": "b"}, "r": {"x": "b"}}]


@pytest.mark.parametrize("kind", ["parquet", "csv", "json"])
@pytest.mark.shared_cluster
def test_globs_do_not_match_staged_files(rainstorm: Rainstorm, kind: str) -> None:
    path, source = rainstorm.directory / "t", rainstorm.directory / "in"
    rolling = ", 'sink.rolling-policy.rollover-interval' = '10 ms'"
    create = table("t", "(n BIGINT)", path, rolling, kind)
    rainstorm.start_cluster()
    rainstorm.sql(f"{create} INSERT INTO t VALUES (-1)")
    script = f"{create} {numbers(source)} INSERT INTO t SELECT n FROM numbers;"
    rainstorm.submit("w", f"SET 'execution.checkpointing.interval' = '1 h'; {script}")
    fed = itertools.count()

    def is_staged() -> bool:
        # A file that is past its rollover interval is closed by the next row, not by a timer.
        n = next(fed)
        feed(source, range(n, n + 1))
        return any(path.glob("_staging/**/*.staged"))

    def read(pattern: str) -> list[Row] | None:
        return duck(f"SELECT n FROM read_{kind}('{path}/{pattern}')")

    wait_until("a file is staged", is_staged)
    # DuckDB's `**` does reach the staged files, so only their names keep them out.
    assert read("**/*.staged")
    assert read(f"**/*.{kind}*") == [(-1,)]


@pytest.mark.shared_cluster
def test_tools_see_each_row_once_while_a_job_writes_and_compacts(rainstorm: Rainstorm) -> None:
    path, source = rainstorm.directory / "t", rainstorm.directory / "in"
    create = table("t", "(n BIGINT, s STRING)", path)
    rainstorm.start_cluster()
    script = f"{create} {numbers(source)} INSERT INTO t SELECT n, 'x' FROM numbers;"
    rainstorm.submit("w", f"SET 'execution.checkpointing.interval' = '100 ms'; {script}")
    query = f"SELECT n FROM '{path}/**/*.parquet' ORDER BY n"

    def see(expected: list[int]) -> None:
        wait_until("DuckDB sees the rows", lambda: duck(query) == [(n,) for n in expected])
        wait_until("pyarrow sees the rows", lambda: arrow_numbers(path) == expected)

    for end in range(10, 130, 10):
        feed(source, range(end - 10, end))
        see(list(range(end)))
        if end % 40 == 0:
            rainstorm.sql(f"{create} ALTER TABLE t COMPACT")
            see(list(range(end)))
    assert len(list(path.glob("**/*.parquet"))) < 12


def test_duckdb_finds_the_current_rows_of_an_upsert_table(rainstorm: Rainstorm) -> None:
    path, source = rainstorm.directory / "t", rainstorm.directory / "in"
    create, query = upserts(path), CURRENT_ROWS.format(path=path)
    rainstorm.start_cluster()
    # A key is deleted whenever its count is a multiple of three.
    counts = "SELECT n % 7, COUNT(*) FROM numbers GROUP BY n % 7 HAVING COUNT(*) % 3 <> 0"
    script = f"{create} {numbers(source)} INSERT INTO t {counts};"
    rainstorm.submit("w", f"SET 'execution.checkpointing.interval' = '100 ms'; {script}")

    def see(end: int) -> list[Row]:
        rows = [(k, len(range(k, end, 7))) for k in range(7)]
        expected: list[Row] = [(k, count) for k, count in rows if count % 3]
        wait_until("DuckDB sees the current rows", lambda: duck(query) == expected)
        return expected

    for end in range(10, 100, 10):
        feed(source, range(end - 10, end))
        see(end)
        if end == 50:
            rainstorm.kill_node("w1")
            rainstorm.start_node("w1")
        if end % 30 == 0:
            rainstorm.sql(f"{create} ALTER TABLE t COMPACT")
    expected: dict[int, int] = dict(see(90))
    rainstorm.sql(f"{create} INSERT INTO t VALUES (0, 100), (1, 101)")
    expected |= {0: 100, 1: 101}
    wait_until("the later job wins", lambda: duck(query) == sorted(expected.items()))
    found = rainstorm.sql(f"{create} SELECT * FROM t")
    assert {row["k"]: row["v"] for row in found} == expected


def test_a_compacted_table_is_sorted_and_has_one_row_for_each_key(rainstorm: Rainstorm) -> None:
    path = rainstorm.directory / "t"
    inserts = [f"INSERT INTO t VALUES (3, {v}), (1, {v}), (2, {v});" for v in range(4)]
    rainstorm.sql(f"{upserts(path)} {' '.join(inserts)} ALTER TABLE t COMPACT")
    (base,) = path.glob("**/*.parquet")
    assert pq.read_table(base, columns=["k", "v"]).to_pydict() == {"k": [1, 2, 3], "v": [3, 3, 3]}
    assert pq.read_metadata(base).row_group(0).column(1).has_column_index


@pytest.mark.variants
@pytest.mark.parametrize("name", ["__DEFAULT_PARTITION__", "__HIVE_DEFAULT_PARTITION__"])
def test_default_partitions_are_null(rainstorm: Rainstorm, name: str) -> None:
    path = rainstorm.directory / "t"
    folder = path / f"d={name}" / f"s={name}"
    folder.mkdir(parents=True)
    pq.write_table(pa.table({"n": [1]}), folder / "part-0.parquet")
    create = table("t", "(n BIGINT, d DATE, s STRING) PARTITIONED BY (d, s)", path)
    insert = f"INSERT INTO t VALUES (2, NULL, '{name}');"
    found = rainstorm.sql(f"{create} {insert} SELECT * FROM t ORDER BY n")
    assert found == [{"n": 1, "d": None, "s": None}, {"n": 2, "d": None, "s": name}]
