"""Results as other programs get them: data frames, exports, and the first page of the manual."""

import datetime
import importlib
import inspect
import os
import re
import subprocess
import sys
from decimal import Decimal

import pandas as pd
import polars as pl
import pyarrow as pa
import pyarrow.parquet as pq
import pytest
from api import Api, result
from host import HERE, wait_until
from live_clients import installed

ROOT = HERE.parents[1]


@pytest.fixture
def package():
    sys.path.append(str(installed() / "site-packages"))
    return importlib.import_module("rainstorm_client")


@pytest.fixture
def client(rainstorm, package):
    rainstorm.start_cluster()
    return package.Client([Api.of(rainstorm).url])


@pytest.fixture
def local(rainstorm):
    with subprocess.Popen(
        [rainstorm.binary, "local"],
        cwd=rainstorm.directory,
        env=rainstorm.environment,
        stdout=subprocess.PIPE,
    ) as cluster:
        assert cluster.stdout.readline()
        yield
        cluster.terminate()


def words(text):
    return [line.split() for line in text.splitlines()]


@pytest.mark.parametrize("page", ["README.md", "docs/getting-started.md"])
def test_the_first_example_prints_what_is_shown(rainstorm, page, request):
    text = (ROOT / page).read_text()
    script = re.search(r"```sql service\n(.*?)```", text, re.S)[1]
    assert (ROOT / "sql-examples/logins.sql").read_text().endswith(script)
    (rainstorm.directory / "sql-examples").symlink_to(ROOT / "sql-examples")
    (rainstorm.directory / "rainstorm").symlink_to(rainstorm.binary)
    path = f"{rainstorm.directory}:{os.path.dirname(sys.executable)}:{os.environ['PATH']}"
    sessions = "".join(re.findall(r"```console\n(.*?)```", text, re.S))
    commands = [part.split("\n", 1) for part in re.split(r"^\$ ", sessions, flags=re.M)[1:]]
    assert commands
    for command, shown in commands:
        if "submit" in command:
            request.getfixturevalue("local")
        printed = subprocess.check_output(
            ["sh", "-c", command],
            cwd=rainstorm.directory,
            env=rainstorm.environment | {"PATH": path},
            text=True,
        )
        assert words(printed) == words(shown)


def test_frames_are_posted_and_returned(client):
    client.sql("""CREATE TABLE t (id BIGINT, name STRING, price DECIMAL(8, 2), at TIMESTAMP(6),
        d DATE, x DOUBLE, tags ARRAY<STRING>, raw BYTES) WITH ('connector' = 'http')""")
    rows = [
        {
            "id": 2**53 + 1,
            "name": 'a "b"\n\\é',
            "price": Decimal("1.10"),
            "at": datetime.datetime.fromisoformat("2024-03-01 09:00:00.000001"),
            "d": datetime.date(1969, 12, 31),
            "x": 0.1,
            "tags": ["x", None],
            "raw": b"\x00\xff",
        },
    ]
    rows.append(dict.fromkeys(rows[0]))
    table = pa.Table.from_pylist(rows)
    for frame in table, pl.from_arrow(table), table.to_pandas(types_mapper=pd.ArrowDtype):
        posted = client.post("t", frame)
        assert posted.rows == 2
    assert "min_timestamp" in inspect.signature(client.arrow).parameters
    read = client.arrow("SELECT * FROM t ORDER BY id NULLS LAST", min_timestamp=posted.timestamp)
    assert read.to_pylist() == [rows[0]] * 3 + [rows[1]] * 3
    assert pl.from_arrow(read).height == len(read.to_pandas()) == 6
    empty = client.arrow("SELECT * FROM t WHERE id = $1", [0])
    assert (empty.num_rows, empty.schema) == (0, read.schema)


def test_a_large_frame_is_posted_in_parts_and_once(client, package):
    client.sql("CREATE TABLE t (n BIGINT, s STRING) WITH ('connector' = 'http')")
    frame = pd.DataFrame({"n": range(170), "s": "x" * 100_000})
    with pytest.raises(package.RainstormError, match="in_parts"):
        client.post("t", frame)
    assert client.post("t", frame, key="load", in_parts=True).rows == 170
    again = client.post("t", frame, key="load", in_parts=True)
    assert again.repeated
    read = client.arrow("SELECT n FROM t ORDER BY n", min_timestamp=again.timestamp)
    assert read["n"].to_pylist() == list(range(170))


def test_a_failing_query_returns_no_frame(client, package):
    with pytest.raises(package.RainstormError, match="cannot compute"):
        client.arrow("SELECT 1 / (n - 90000) FROM generate_series(1, 90000) AS t (n)")


def test_posted_rows_of_only_delimiters_are_dropped(rainstorm):
    rainstorm.start_cluster()
    api = Api.of(rainstorm)
    api.sql("CREATE TABLE t (a INT, b INT) WITH ('connector' = 'http', 'format' = 'csv')")
    posted = result(api.post("t", "a,b\n1,2\n,\n,\n"))
    assert (posted["rows"], len(posted["warnings"])) == (1, 1)


def test_a_parquet_footer_that_counts_no_rows_is_not_believed(rainstorm):
    file = rainstorm.directory / "a.parquet"
    pq.write_table(pa.table({"n": range(5)}), file, row_group_size=3)
    # In Thrift, the number of rows precedes the list of row groups.
    file.write_bytes(file.read_bytes().replace(b"\x16\x0a\x19", b"\x16\x00\x19"))
    assert pq.read_metadata(file).num_rows == 0
    assert rainstorm.sql("SELECT COUNT(*) AS n FROM 'a.parquet'") == [{"n": 5}]
    assert rainstorm.sql("SELECT SUM(n) AS n FROM 'a.parquet'") == [{"n": 10}]


def test_submit_waits_through_a_change_of_the_leader(rainstorm):
    rainstorm.start_cluster(masters=3)
    (rainstorm.directory / "slow.sql").write_text("""
        CREATE TABLE numbers (n BIGINT) WITH ('connector' = 'datagen', 'rows-per-second' = '10',
          'fields.n.kind' = 'sequence', 'fields.n.start' = '1', 'fields.n.end' = '60');
        CREATE TABLE o (n BIGINT)
          WITH ('connector' = 'filesystem', 'path' = 'sdfs:///o', 'format' = 'csv');
        INSERT INTO o SELECT n FROM numbers""")
    with subprocess.Popen(
        [rainstorm.binary, "submit", "slow.sql", "--wait"],
        cwd=rainstorm.directory,
        env=rainstorm.environment,
        stderr=subprocess.PIPE,
        text=True,
    ) as submit:
        wait_until("the job runs", lambda: rainstorm.job("slow").get("state") == "running")
        rainstorm.kill_node(rainstorm.leader())
        assert "waiting for the next leader" in submit.stderr.read()
    assert submit.returncode == 0
    header, *rows = rainstorm.run("fs", "cat", "/o").split()
    assert (header, sorted(map(int, rows))) == ("n", list(range(1, 61)))
