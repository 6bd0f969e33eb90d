"""Scans and views of tables that Java and PyIceberg change, and errors about their files."""

from collections import Counter

import pytest
from database import Database
from host import wait_until
from iceberg_catalog import by_id
from iceberg_proxy import Answer, proxy
from iceberg_writer import COLUMNS, SHORT_HISTORY, Writer

FOLLOW = {"streaming": "true", "monitor-interval": "50 ms"}


def scan(table, options=None, condition="TRUE"):
    return f"CREATE TEMPORARY TABLE t {table.options(options)}; SELECT * FROM t WHERE {condition}"


class Follower:
    """A view of a table. Every read of it must equal a snapshot."""

    def __init__(self, rainstorm, table):
        self.table, self.connection = table, Database(rainstorm).connect()
        self.sql = self.connection.execute
        self.sql(f"CREATE TABLE scanned {table.options()}")
        self.sql(f"CREATE TABLE followed {table.options(FOLLOW)}")
        self.sql("""CREATE MATERIALIZED VIEW copied FRESHNESS = INTERVAL '0.1' SECOND
            AS SELECT id, v FROM followed""")
        self.history = {}
        self.check()

    def check(self):
        for snapshot in (it["snapshot-id"] for it in self.table.snapshots()):
            if snapshot not in self.history:
                self.history[snapshot] = Counter(
                    it[:2] for it in self.table.rows(snapshot=snapshot)
                )

        def is_current():
            rows = Counter(self.sql("SELECT * FROM copied"))
            assert rows in self.history.values()
            return rows == self.history[snapshot]

        wait_until("the view is current", is_current)
        assert Counter(self.sql("SELECT id, v FROM scanned")) == self.history[snapshot]


@pytest.mark.variants
@pytest.mark.parametrize("version", [2, 3])
def test_a_view_follows_java(lake, rainstorm, version):
    lake.create(COLUMNS, version, id="bucket[2]").java("append", rows=[(n, 0) for n in range(20)])
    lake.java("change", ids=[0])
    follower = Follower(rainstorm, lake)
    for command, arguments in [
        ("append", {"rows": [(20, 1), (20, 1), (21, None)]}),
        ("change", {"ids": [1, 2, 20], "rows": [(1, 2)]}),
        ("change", {"by": ["id"], "keys": [{"id": 1}], "rows": [(1, 3)]}),
        ("change", {"by": ["id"], "keys": [{"id": 2}]}),
        ("compact", {}),
        ("partition", {"name": "v"}),
        ("add-column", {"name": "note", "type": "string"}),
        ("change", {"ids": [3, 4], "rows": [(3, 4, "new")]}),
        ("expire", {"keep": 2}),
        ("merge-manifests", {}),
    ]:
        lake.java(command, **arguments)
        follower.check()
    rainstorm.kill_node("w1")
    lake.java("change", ids=[5], rows=[(5, 5)])
    lake.java("compact")
    lake.java("change", ids=[5, 6])
    rainstorm.start_node("w1")
    follower.check()


def test_a_view_follows_pyiceberg(lake, rainstorm):
    import pyarrow as pa

    table = lake.create({"id": "long", "v": "long"}).pyiceberg()
    table.append(pa.table({"id": range(10), "v": range(10)}))
    follower = Follower(rainstorm, lake)
    table.refresh().delete("id < 3")
    follower.check()
    table.refresh().upsert(pa.table({"id": [4, 40], "v": [0, 0]}), ["id"])
    follower.check()
    table.refresh().overwrite(pa.table({"id": [4, 5], "v": [0, 0]}))
    follower.check()


def test_a_view_whose_snapshot_has_expired_names_the_remedy(lake, rainstorm):
    lake.create(COLUMNS).java("append", rows=[(1, 0), (2, 0)])
    follower = Follower(rainstorm, lake)
    follower.sql("ALTER MATERIALIZED VIEW copied SUSPEND")
    lake.java("change", ids=[1])
    lake.java("compact")
    lake.java("expire", keep=1)
    rainstorm.attempt("sql", "-c", "ALTER MATERIALIZED VIEW copied RESUME")

    def status():
        return str(follower.sql("SELECT error FROM rainstorm.materialized_views").fetchall())

    wait_until("the view fails", lambda: "expired" in status())
    assert str(lake) in status()
    assert "REFRESH MATERIALIZED VIEW" in status()
    follower.sql("REFRESH MATERIALIZED VIEW copied")
    follower.check()


def test_our_expiry_spares_what_a_suspended_view_needs(lake, rainstorm):
    writer, rainstorm.slots = Writer(rainstorm, lake), 4
    writer.start(SHORT_HISTORY)
    writer.commit(range(10))
    rainstorm.sql(f"""CREATE TABLE followed {lake.options(FOLLOW)};
        CREATE MATERIALIZED VIEW copied AS SELECT * FROM followed;
        ALTER MATERIALIZED VIEW copied SUSPEND""")
    for step in range(12):
        writer.commit([step % 10])
    rainstorm.sql("ALTER MATERIALIZED VIEW copied RESUME")
    query = "SELECT * FROM copied"
    wait_until("the view is current", lambda: by_id(rainstorm.sql(query)) == writer.expected)


def test_a_scan_opens_only_the_manifests_and_files_that_can_match(lake, rainstorm, s3):
    lake.create(COLUMNS, v="truncate[10]")
    for key in range(6):
        lake.java("append", rows=[(key, key * 10)])
    paths = set()

    def serve(request):
        paths.add(request.path)
        return request.forward()

    with proxy(s3.address, serve) as endpoint:
        for condition, manifests in [("v = 30", 1), ("id = 3", 6)]:
            paths.clear()
            rows = rainstorm.sql(scan(lake, {"s3.endpoint": endpoint}, condition))
            assert by_id(rows) == [(3, 30)]
            assert sum(path.endswith("-m0.avro") for path in paths) == manifests
            assert sum(path.endswith(".parquet") for path in paths) == 1


@pytest.mark.parametrize("fault", ["damaged", "missing", "denied"])
def test_an_error_names_the_table_and_the_file(lake, rainstorm, s3, fault):
    lake.create(COLUMNS, 3).java("append", rows=[(1, 0), (2, 0), (3, 0)])
    lake.java("change", ids=[1])
    lake.java("change", by=["id"], keys=[{"id": 2}])
    names, broken = set(), None

    def serve(request):
        names.add(name := request.path.rpartition("/")[2])
        answer = request.forward()
        if name != broken:
            return answer
        if fault == "damaged":
            half = len(answer.body) // 2
            answer.body = answer.body[:half].ljust(len(answer.body), b"\xff")
            return answer
        status, code = (404, "NoSuchKey") if fault == "missing" else (403, "AccessDenied")
        return Answer(status, f"<Error><Code>{code}</Code></Error>".encode())

    with proxy(s3.address, serve) as endpoint:
        query = scan(lake, {"s3.endpoint": endpoint})
        assert by_id(rainstorm.sql(query)) == [(3, 0)]
        # A manifest list, and three manifests with one file each.
        assert len(names) == 7
        for broken in sorted(names):
            message = rainstorm.error(query)
            assert str(lake) in message
            assert broken in message


def test_a_damaged_metadata_file_is_named(lake, rainstorm, tmp_path):
    options = {"uri": None, "warehouse": tmp_path}
    table = f"CREATE TEMPORARY TABLE t (id INT) {lake.options(options)}"
    rainstorm.sql(f"{table}; INSERT INTO t VALUES (1)")
    file = max(tmp_path.glob("*/*/metadata/*.metadata.json"))
    file.write_bytes(file.read_bytes()[:-20])
    message = rainstorm.error(f"{table}; SELECT * FROM t")
    assert str(lake) in message
    assert file.name in message
