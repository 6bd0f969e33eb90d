"""What a statement sees of tables and views. The tests share one cluster."""

import os
import signal
from contextlib import closing
from pathlib import Path

import psycopg
import pytest
from database import Database
from host import wait_until
from program import Rainstorm

pytestmark = pytest.mark.xdist_group("one moment")
# Such a view is refreshed only for a statement that needs it.
LAZY = "FRESHNESS = INTERVAL '1' HOUR"


@pytest.fixture(scope="module")
def database(tmp_path_factory):
    program = Path(os.environ["TEST_PROGRAM"]).resolve()
    with closing(Rainstorm(program, tmp_path_factory.mktemp("moment"))) as rainstorm:
        yield Database(rainstorm)


@pytest.fixture
def writer(database):
    with database.connect() as connection:
        yield connection


@pytest.fixture
def reader(database):
    with database.connect() as connection:
        yield connection


def rows(connection, sql):
    return connection.execute(sql).fetchall()


def define_sum(connection, name):
    """Creates a table, and the view NAME_sum of its sum."""
    connection.execute(f"""CREATE TABLE {name} (n INT);
        CREATE MATERIALIZED VIEW {name}_sum {LAZY} AS SELECT SUM(n) AS n FROM {name}""")


def test_a_session_sees_its_own_writes_through_three_levels_of_views(writer):
    writer.execute(f"""CREATE TABLE own (id INT PRIMARY KEY, n INT);
        CREATE MATERIALIZED VIEW own1 {LAZY} AS SELECT id, 2 * n AS n FROM own;
        CREATE MATERIALIZED VIEW own2 {LAZY} AS
        SELECT id % 2 AS id, SUM(n) AS n FROM own1 GROUP BY 1;
        CREATE MATERIALIZED VIEW own3 {LAZY} AS SELECT SUM(n) AS n FROM own2""")
    for statement, expected in [
        ("INSERT INTO own VALUES (1, 1), (2, 2), (3, 3)", 12),
        ("UPDATE own SET n = n + 10 WHERE id > 1", 52),
        ("INSERT INTO own VALUES (1, 5) ON CONFLICT (id) DO UPDATE SET n = excluded.n", 60),
        ("DELETE FROM own WHERE id = 2", 36),
        ("TRUNCATE TABLE own", None),
        ("INSERT OVERWRITE own VALUES (7, 7)", 14),
    ]:
        writer.execute(statement)
        assert rows(writer, "SELECT n FROM own3") == [(expected,)], statement
    writer.execute("INSERT INTO own VALUES (9, 1)")
    assert writer.execute("SELECT n FROM own2 WHERE id = %s", [1]).fetchall() == [(16,)]


def test_flush_and_the_strict_setting_show_the_writes_of_other_sessions(database, writer, reader):
    define_sum(writer, "other")
    writer.execute("INSERT INTO other VALUES (1)")
    reader.execute("FLUSH")
    with database.connect() as third:
        assert rows(third, "SELECT n FROM other_sum") == [(1,)]
    reader.execute("SET 'read.consistency' = 'strict'")
    writer.execute("INSERT INTO other VALUES (2)")
    assert rows(reader, "SELECT n FROM other_sum") == [(3,)]


def warnings_and_rows(connection, sql):
    warnings = []
    connection.add_notice_handler(lambda notice: warnings.append(notice.message_primary))
    found = rows(connection, sql)
    return " ".join(warnings), found


def test_a_statement_warns_or_fails_if_a_view_takes_too_long(database, writer):
    define_sum(writer, "slow")
    both = "SELECT slow.n, slow_sum.n FROM slow, slow_sum"
    writer.execute("SET 'read.wait-timeout' = '200 ms'")
    database.rainstorm.nodes["w1"].send_signal(signal.SIGSTOP)
    try:
        writer.execute("INSERT INTO slow VALUES (1)")
        with pytest.raises(psycopg.Error, match="'slow_sum' is still behind after 200ms"):
            writer.execute(both)
        writer.execute("RESET 'read.on-timeout'")
        warnings, found = warnings_and_rows(writer, both)
    finally:
        database.rainstorm.nodes["w1"].send_signal(signal.SIGCONT)
    assert ("may disagree" in warnings, found) == (True, [(1, None)])
    writer.execute("FLUSH")
    assert rows(writer, both) == [(1, 1)]


def test_a_suspended_view_is_not_waited_for_and_holds_back_no_other(writer):
    define_sum(writer, "paused")
    writer.execute(f"""SET 'read.wait-timeout' = '1 h';
        CREATE MATERIALIZED VIEW paused_count {LAZY} AS SELECT COUNT(*) AS n FROM paused;
        ALTER MATERIALIZED VIEW paused_sum SUSPEND""")
    try:
        writer.execute("INSERT INTO paused VALUES (5)")
        assert rows(writer, "SELECT n FROM paused_count") == [(1,)]
        with pytest.raises(psycopg.Error, match=r"'paused_sum' is behind.*not running"):
            writer.execute("SELECT n FROM paused_sum")
    finally:
        writer.execute("ALTER MATERIALIZED VIEW paused_sum RESUME")
    assert rows(writer, "SELECT n FROM paused_sum") == [(5,)]


def test_the_path_of_a_table_has_every_acknowledged_write(writer, reader):
    writer.execute("CREATE TABLE by_path (n INT); INSERT INTO by_path VALUES (1), (2)")
    definition = rows(writer, "SHOW CREATE TABLE by_path")[0][0]
    path = next(part for part in definition.split("'") if part.startswith("sdfs:///tables/"))
    reader.execute(f"""CREATE TEMPORARY TABLE files (n INT)
        WITH ('connector' = 'filesystem', 'format' = 'parquet', 'path' = '{path}')""")
    inferred = f"SELECT n FROM '{path}' ORDER BY n"
    assert rows(reader, inferred) == [(1,), (2,)]
    writer.execute("INSERT INTO by_path VALUES (5)")
    assert rows(reader, "SELECT n FROM files ORDER BY n") == [(1,), (2,), (5,)]
    writer.execute("UPDATE by_path SET n = 3 WHERE n = 1; INSERT INTO by_path VALUES (4)")
    assert rows(reader, inferred) == [(2,), (3,), (4,), (5,)]


def test_a_state_that_the_table_never_had_does_not_fail_a_view(writer):
    writer.execute(f"""CREATE TABLE jumps (heat INT, cm INT);
        CREATE MATERIALIZED VIEW points {LAZY} AS
        SELECT j.cm, 120 / (b.best - j.cm + 1) AS points FROM jumps j
        JOIN (SELECT heat, MAX(cm) AS best FROM jumps GROUP BY heat) b ON j.heat = b.heat""")
    for best in range(1, 5):
        writer.execute(f"INSERT INTO jumps VALUES (1, {best})")
        expected = [(cm, 120 // (best - cm + 1)) for cm in range(1, best + 1)]
        assert rows(writer, "SELECT * FROM points ORDER BY cm") == expected


def test_a_failed_view_names_its_row_and_recovers_once_that_is_corrected(writer):
    writer.execute(f"""CREATE TABLE shares (id INT PRIMARY KEY, parts INT);
        CREATE MATERIALIZED VIEW sizes {LAZY} AS SELECT id, 60 / parts AS size FROM shares;
        INSERT INTO shares VALUES (1, 2), (4711, 0)""")
    try:
        with pytest.raises(psycopg.Error, match="'sizes' is behind"):
            writer.execute("SELECT * FROM sizes")
        error = "SELECT error FROM rainstorm.materialized_views WHERE name = 'sizes'"
        wait_until("the row is named", lambda: "4711" in str(rows(writer, error)), seconds=30)
    finally:
        writer.execute("UPDATE shares SET parts = 3 WHERE id = 4711")
    assert rows(writer, "SELECT * FROM sizes ORDER BY id") == [(1, 30), (4711, 20)]


def test_on_conflict_takes_the_columns_of_a_key_that_is_not_enforced(writer):
    writer.execute("CREATE TABLE stock (item STRING PRIMARY KEY NOT ENFORCED, n INT)")
    upsert = "ON CONFLICT (item) DO UPDATE SET n = stock.n + excluded.n"
    for expected in (1, 2):
        writer.execute(f"INSERT INTO stock VALUES ('pen', 1) {upsert}")
        assert rows(writer, "SELECT * FROM stock") == [("pen", expected)]


@pytest.mark.parametrize("key", ["NOT ENFORCED", ""])
def test_a_temporal_join_sees_every_version_and_the_writes_of_the_session(writer, key):
    name = "upserted" if key else "updated"
    time = "ts TIMESTAMP(3), WATERMARK FOR ts AS ts"
    join = f"""SELECT n, rate FROM {name}_orders o
        JOIN {name} FOR SYSTEM_TIME AS OF o.ts r ON o.k = r.k"""
    writer.execute(f"""CREATE TABLE {name} (k STRING PRIMARY KEY {key}, rate INT, {time});
        CREATE TABLE {name}_orders (k STRING, n INT, {time});
        CREATE MATERIALIZED VIEW {name}_early {LAZY} AS {join}""")

    def row(n, minute=0):
        return f"('a', {n}, '2026-01-01 0{n}:0{minute}:00')"

    if key:
        writer.execute(f"INSERT INTO {name} VALUES {row(1)}, {row(2)}")
    else:
        writer.execute(f"INSERT INTO {name} VALUES {row(1)}")
        writer.execute(f"UPDATE {name} SET (k, rate, ts) = {row(2)}")
    for n in (3, 4):
        writer.execute(f"UPDATE {name} SET (k, rate, ts) = {row(n)}")
    writer.execute(f"INSERT INTO {name} VALUES ('z', 0, '2026-01-02 00:00:00')")
    orders = ", ".join(row(n, minute=5) for n in (1, 2, 3, 4))
    writer.execute(f"INSERT INTO {name}_orders VALUES {orders}, ('y', 0, '2026-01-02 00:00:00')")
    writer.execute(f"CREATE MATERIALIZED VIEW {name}_late AS {join}")

    expected = [(n, n) for n in (1, 2, 3, 4)]
    assert sorted(rows(writer, join)) == expected
    for view in ("early", "late"):
        assert rows(writer, f"SELECT * FROM {name}_{view} ORDER BY n") == expected

    # This order waits for the watermark of the versions.
    writer.execute(f"""INSERT INTO {name}_orders
        VALUES ('a', 5, '2026-01-03 00:00:00'), ('y', 0, '2026-01-05 00:00:00')""")
    assert rows(writer, f"SELECT rate FROM {name}_early WHERE n = 5") == []
    writer.execute(f"UPDATE {name} SET rate = 5, ts = '2026-01-02 12:00:00' WHERE k = 'a'")
    writer.execute(f"UPDATE {name} SET rate = 6, ts = '2026-01-04 00:00:00' WHERE k = 'a'")
    assert rows(writer, f"SELECT rate FROM {name}_early WHERE n = 5") == [(5,)]
