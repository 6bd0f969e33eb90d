"""Compares Iceberg tables in a local directory with plain Parquet files and with Flink's sink."""

import io
import json
import shutil
from collections.abc import Iterator
from functools import partial
from pathlib import Path
from typing import Any

import duckdb
from broker import maven_jars

from ..engines.flink import Flink
from ..engines.rainstorm import PRINT_FINISHED, Runner
from ..process import UnfinishedError, Usage
from ..queries import Query
from ..results import Figure
from .pairs import in_turns, time_ratio

FLINK_JARS = [
    "org.apache.iceberg:iceberg-flink-runtime-2.1:1.11.0",
    "org.apache.hadoop:hadoop-client-api:3.5.0",
    "org.apache.hadoop:hadoop-client-runtime:3.5.0",
]
COLUMNS = "id BIGINT, auction BIGINT, price DOUBLE, channel STRING"
KEYED = f"{COLUMNS}, PRIMARY KEY (id) NOT ENFORCED"
# The columns after the key, from a row number `n`. Prices are quarters, so their sum is exact.
VALUES = """MOD(n * 7919, 1000003) AS auction, MOD(n * 104729, 99991) / 4e0 AS price,
    CONCAT('channel-', CAST(MOD(n * 31, 997) AS STRING)) AS channel"""
# Statistics cannot answer sums.
SUMS = """SELECT COUNT(*) AS n, SUM(id) AS ids, SUM(auction) AS auctions, SUM(price) AS prices,
    SUM(CHAR_LENGTH(channel)) AS characters FROM {}"""
WRITES_PER_KEY = 5
# A prime, whose multiples visit all keys in a scattered order.
STRIDE = 15_485_863


def iceberg(name: str, columns: str, warehouse: Path | str, more: str = "") -> str:
    return f"""CREATE TEMPORARY TABLE {name} ({columns}) WITH ('connector' = 'iceberg',
        'catalog-name' = 'lake', 'catalog-type' = 'hadoop', 'warehouse' = '{warehouse}',
        'catalog-database' = 'db', 'catalog-table' = 't' {more});"""


def files(name: str, path: Path | str, kind: str = "parquet") -> str:
    return f"""CREATE TEMPORARY TABLE {name} ({COLUMNS})
        WITH ('connector' = 'filesystem', 'path' = '{path}', 'format' = '{kind}');"""


def scan(runner: Runner, table: str, expected: tuple[Any, ...]) -> Usage:
    """Times the first batch scan in a new process of the table `t`, and checks its sums."""
    output, query = io.StringIO(), Query("scan", table, "", "")
    with runner.options.new_directory() as directory, runner.session(query, directory) as process:
        batch = f"SET 'execution.runtime-mode' = 'batch'; {SUMS.format('t')};"
        usage = process.measure(batch + PRINT_FINISHED, output)
    if (found := tuple(json.loads(output.getvalue()).values())) != expected:
        raise UnfinishedError(f"a scan found {found}, but {expected} was written")
    return usage


def sums_of(select: str) -> tuple[Any, ...]:
    return tuple(duckdb.execute(SUMS.format(f"({select})")).fetchall()[0])


def appends_and_scans(runner: Runner, directory: Path) -> Iterator[Figure]:
    options, rows = runner.options, runner.options.size_of("iceberg")
    select = f"SELECT n AS id, {VALUES} FROM range({rows}) AS numbers (n)"
    duckdb.execute(f"COPY ({select}) TO '{directory}/input.parquet'")
    source = files("input", directory / "input.parquet")
    ours, plain = (
        Query("append", source + sink, "sink", "SELECT * FROM input")
        for sink in (
            iceberg("sink", COLUMNS, "${OUTPUT}"),
            files("sink", "${OUTPUT}"),
        )
    )
    jobs = partial(runner.time, ours), partial(runner.time, plain)
    yield in_turns(options, "appends: rate over plain Parquet", rows, jobs, as_rates=True)
    # Without maintenance, the data folder has exactly the table's files.
    table = iceberg("t", COLUMNS, directory / "lake", ", 'sink.maintenance' = 'false'")
    runner.time(Query("append", source + table, "t", ours.select))
    direct, expected = files("t", directory / "lake/db/t/data"), sums_of(select)
    jobs = partial(scan, runner, table, expected), partial(scan, runner, direct, expected)
    yield in_turns(options, "scan: time over the same files read directly", rows, jobs, time_ratio)


def upserts(runner: Runner, directory: Path) -> Figure:
    """Both engines read CSV. Each key is in one of two files, so its last row is defined."""
    options = runner.options
    keys = 2 * max(1, options.size_of("iceberg-upserts") // WRITES_PER_KEY // 2)
    rows, warehouse = keys * WRITES_PER_KEY, directory / "upserted"
    select = f"SELECT n * {STRIDE} % {keys} AS id, {VALUES} FROM range({rows}) AS numbers (n)"
    (directory / "csv").mkdir()
    for half in (0, 1):
        path = directory / "csv" / f"{half}.csv"
        duckdb.execute(f"COPY ({select} WHERE n % 2 = {half}) TO '{path}' (HEADER false)")
    source, expected = (
        files("changes", directory / "csv", "csv"),
        sums_of(f"{select} WHERE n >= {rows - keys}"),
    )
    flink = Flink(options)
    jars = [
        maven_jars(it.replace(":", "-"), "dependency:copy", f"-Dartifact={it}") for it in FLINK_JARS
    ]

    def run(is_flink: bool) -> Usage:
        interval = f", 'sink.commit-interval' = '{runner.checkpoint_interval}'"
        sink = iceberg(
            "sink", KEYED, warehouse, ", 'write.upsert.enabled' = 'true'" if is_flink else interval
        )
        query = Query("upsert", source + sink, "sink", "SELECT * FROM changes")
        script = query.definitions + query.insert
        usage = flink.run_script(script, directory, jars=jars) if is_flink else runner.time(query)
        scan(runner, iceberg("t", COLUMNS, warehouse), expected)
        shutil.rmtree(warehouse)
        return usage

    jobs = partial(run, False), partial(run, True)
    return in_turns(
        options, f"upserts of {keys:,} keys: rate over Flink's", rows, jobs, as_rates=True
    )


def measure(runner: Runner) -> Iterator[Figure]:
    duckdb.execute("SET enable_progress_bar = false")
    with runner.options.new_directory() as directory:
        yield from appends_and_scans(runner, directory)
        yield upserts(runner, directory)
