"""Catalogs, views and sinks over Iceberg tables in a directory."""

import json
import re
from contextlib import closing
from datetime import datetime, timedelta
from pathlib import Path

import pytest
from api import Api
from host import wait_until
from program import Rainstorm

CATALOG = "CREATE CATALOG lake WITH ('type' = 'iceberg', 'warehouse' = 'lake')"
LAKE = "'connector' = 'iceberg', 'catalog-name' = 'lake', 'catalog-database' = 'db'"
KEYED = "(id INT, n INT, PRIMARY KEY (id) NOT ENFORCED)"


@pytest.fixture
def api(rainstorm):
    rainstorm.start_cluster()
    rainstorm.sql(CATALOG)
    return Api.of(rainstorm)


def rows(api, relation):
    return api.sql(f"SELECT * FROM {relation} ORDER BY 1")


def metadata(rainstorm, table):
    files = (rainstorm.directory / "lake/db" / table / "metadata").glob("v*.metadata.json")
    return json.loads(max(files, key=lambda file: int(file.name[1:].split(".")[0])).read_text())


def sink(rainstorm, name):
    return next(row for row in rainstorm.sql("SHOW SINKS") if row["name"] == name)


def test_tables_are_listed_written_and_read_at_any_snapshot(rainstorm, api):
    api.sql(f"""CREATE DATABASE lake.db;
        CREATE TABLE lake.db.t {KEYED} PARTITIONED BY (bucket(2, id));
        INSERT INTO lake.db.t VALUES (1, 0), (2, 2), (1, 1)""")
    (first,) = metadata(rainstorm, "t")["snapshots"]
    api.sql("INSERT INTO lake.db.t SELECT id, lake.db.t.n + 10 FROM lake.db.t WHERE id = 2")
    api.sql("CREATE TABLE lake.db.u AS SELECT n FROM lake.db.t")
    assert rows(api, "lake.db.u") == [[1], [12]]
    assert api.sql("SHOW CATALOGS") == [["default_catalog"], ["lake"]]
    assert api.sql("SHOW TABLES") == []
    assert api.sql("SHOW DATABASES FROM lake") == api.sql("SHOW SCHEMAS IN lake") == [["db"]]
    assert api.sql("SHOW TABLES FROM lake.db LIKE 't'") == [["t", "table", "iceberg"]]
    assert [row[0] for row in api.sql("DESCRIBE lake.db.t")] == ["id", "n"]

    old = f"lake.db.t VERSION AS OF {first['snapshot-id']}"
    in_tokyo = datetime(1970, 1, 1, 9) + timedelta(milliseconds=first["timestamp-ms"])
    for dialect in ("default", "flink", "postgres"):
        assert api.sql(f"""SET 'table.sql-dialect' = '{dialect}';
            SET 'table.local-time-zone' = 'Asia/Tokyo';
            SELECT t.n, a.n AS a, b.n AS b FROM lake.db.t JOIN {old} a USING (id)
            JOIN lake.db.t FOR SYSTEM_TIME AS OF TIMESTAMP '{in_tokyo}' b USING (id)
            WHERE id = 2""") == [[12, 2, 2]]
    pinned = api.run(f"CREATE MATERIALIZED VIEW old AS SELECT SUM(n) AS n FROM {old}")
    assert "will not change" in pinned.text
    assert rows(api, "old") == [[3]]

    for statement, error in [
        (CATALOG, "already exists"),
        ("CREATE SCHEMA lake", "already exists"),
        ("CREATE TABLE lake.db.t (id INT)", "already exists"),
        ("CREATE TABLE pond.db.t (id INT)", "no catalog 'pond'"),
        ("CREATE VIEW `lake.db.t` AS SELECT 1 AS n", "would seem to be in catalog"),
        ("SELECT * FROM lake.db.missing", "db.missing"),
        ("SELECT * FROM lake.db.t VERSION AS OF 'nightly'", "nightly"),
        ("ALTER CATALOG lake SET ('warehouse' = '/other')", "but not 'warehouse'"),
        ("ALTER CATALOG lake SET ('s3.regoin' = 'x')", "s3.region"),
        (f"EXECUTE STATEMENT SET BEGIN {'INSERT INTO lake.db.t VALUES (1, 1);' * 2} END", "UNION"),
        (f"CREATE TABLE t WITH ({LAKE.replace('lake', 'pond')})", "no catalog 'pond'"),
        ("DROP CATALOG lake", "view 'old' depends on it"),
    ]:
        refused = api.run(statement)
        assert not refused.ok and error in refused.text, refused.text
    api.sql("ALTER CATALOG lake SET ('s3.access-key-id' = 'a', 's3.secret-access-key' = 'hush')")
    [[shown]] = api.sql("SHOW CREATE CATALOG lake")
    assert f"file://{rainstorm.directory}/lake" in shown and "hush" not in shown
    assert api.sql("DROP CATALOG lake CASCADE; SHOW MATERIALIZED VIEWS") == []


def test_views_follow_a_table_and_keep_their_columns(rainstorm, api):
    api.sql(f"CREATE TABLE t {KEYED} WITH ({LAKE}); INSERT INTO t VALUES (1, 1)")
    api.sql("INSERT INTO t VALUES (2, 0); INSERT INTO lake.db.t VALUES (2, 2)")
    api.sql(f"""CREATE MATERIALIZED VIEW copied AS SELECT * FROM lake.db.t;
        CREATE MATERIALIZED VIEW total AS SELECT SUM(n) AS n FROM t;
        CREATE SINK s FROM lake.db.t PRIMARY KEY (id) FRESHNESS = INTERVAL '1' SECOND
        WITH ({LAKE})""")
    assert rows(api, "copied") == rows(api, "lake.db.s") == [[1, 1], [2, 2]]
    assert rows(api, "total") == [[3]]
    api.sql("ALTER TABLE t RENAME TO renamed; ALTER TABLE renamed ADD note STRING")
    api.sql("ALTER CATALOG lake SET ('s3.region' = 'x'); INSERT INTO renamed VALUES (2, 4, 'a')")
    assert rows(api, "lake.db.t") == [[1, 1, None], [2, 4, "a"]]
    rainstorm.close()
    rainstorm.start_cluster()
    api, expected = Api.of(rainstorm), [[1, 1], [2, 4]]
    wait_until("both follow", lambda: rows(api, "copied") == rows(api, "lake.db.s") == expected)
    wait_until("the sum follows", lambda: rows(api, "total") == [[5]])
    api.sql("REFRESH MATERIALIZED VIEW copied")
    assert rows(api, "copied") == expected


def test_identifier_fields_are_a_key_for_writers_but_not_for_readers(rainstorm):
    rainstorm.sql(f"""{CATALOG}; CREATE TABLE lake.db.t {KEYED};
        CREATE TABLE appending (id INT NOT NULL, n INT) WITH ({LAKE}, 'catalog-table' = 't');
        INSERT INTO appending VALUES (1, 1), (1, 2), (2, 4)""")
    rainstorm.sql(f"CREATE TABLE t WITH ({LAKE}); INSERT INTO t VALUES (2, 8)")
    assert rainstorm.sql(f"""CREATE MATERIALIZED VIEW v AS SELECT * FROM t;
        CREATE SINK s FROM t WITH ({LAKE});
        SELECT SUM(n) AS n FROM v; SELECT COUNT(*) AS n FROM lake.db.s""") == [{"n": 11}, {"n": 2}]


def test_a_sink_commits_at_its_interval_or_at_a_flush(rainstorm, api):
    create = f"CREATE OR REPLACE SINK s FROM v WITH ({LAKE}, 'sink.commit-interval' = '{{}}')"
    api.sql(f"""CREATE TABLE t (id INT PRIMARY KEY, n INT); INSERT INTO t VALUES (1, 0);
        CREATE MATERIALIZED VIEW v AS SELECT * FROM t; {create.format("1 h")}""")
    for n in range(1, 4):
        assert api.sql(f"UPDATE t SET n = {n}; SELECT n FROM v") == [[n]]
    assert rows(api, "lake.db.s") == [[1, 0]]
    api.sql("FLUSH; FLUSH")
    assert rows(api, "lake.db.s") == [[1, 3]]
    assert len(metadata(rainstorm, "s")["snapshots"]) == 2
    assert "sink s altered" in api.run(create.format("200 ms")).text
    api.sql("ALTER SINK s RENAME TO other; UPDATE t SET n = 4")
    wait_until("it commits", lambda: rows(api, "lake.db.s") == [[1, 4]])
    api.sql(f"""CREATE SINK hourly FROM lake.db.s PRIMARY KEY (id)
        FRESHNESS = INTERVAL '1' HOUR WITH ({LAKE})""")
    assert rows(api, "lake.db.hourly") == [[1, 4]]
    api.sql("CREATE VIEW keyless AS SELECT n FROM t")
    assert "PRIMARY KEY (column" in rainstorm.error(f"CREATE SINK k FROM keyless WITH ({LAKE})")


def test_flush_waits_for_the_commits_of_restored_sinks(rainstorm):
    rainstorm.sql(f"""{CATALOG}; CREATE TABLE t (id INT); CREATE SINK s FROM t WITH ({LAKE});
        CREATE SINK next FROM lake.db.s PRIMARY KEY (id) WITH ({LAKE})""")
    assert rainstorm.sql("FLUSH; SELECT * FROM lake.db.s") == []
    assert rainstorm.sql("INSERT INTO t VALUES (1); FLUSH; SELECT * FROM lake.db.s") == [{"id": 1}]


def test_sinks_gain_the_columns_of_tables(api):
    api.sql(f"""CREATE TABLE keyed (id INT PRIMARY KEY); CREATE TABLE plain (id INT);
        INSERT INTO keyed VALUES (0), (1); INSERT INTO plain VALUES (1);
        CREATE SINK k FROM keyed WITH ({LAKE}); CREATE SINK p FROM plain WITH ({LAKE})""")
    api.sql("DELETE FROM keyed WHERE id = 0; INSERT INTO plain VALUES (1)")
    for table in ("keyed", "plain"):
        for n, column in enumerate("ab", start=2):
            api.sql(f"""ALTER TABLE {table} ADD {column} STRING;
                INSERT INTO {table} (id, {column}) VALUES ({n}, 'x'); FLUSH""")
            assert rows(api, f"lake.db.{table[0]}") == rows(api, table)


def test_a_sink_gains_the_columns_of_a_replaced_view_if_it_has_a_key(rainstorm, api):
    view = "CREATE OR REPLACE MATERIALIZED VIEW"
    api.sql(f"""CREATE TABLE t (k INT, n INT); INSERT INTO t VALUES (1, 1), (1, 2), (2, 4);
        {view} sums AS SELECT k, SUM(n) AS s FROM t GROUP BY k; {view} plain AS SELECT n FROM t;
        CREATE SINK s FROM sums WITH ({LAKE}); CREATE SINK p FROM plain WITH ({LAKE})""")
    wider = "SELECT MAX(n) AS m, k, SUM(n) AS s FROM t WHERE k = 1 GROUP BY k"
    assert "gains 'm' and replaces all rows" in api.run(f"{view} sums AS {wider}").text
    assert "continues without 'k'" in api.run(f"{view} plain AS SELECT k, n FROM t").text
    api.sql("INSERT INTO t VALUES (2, 8); FLUSH")
    assert rows(api, "lake.db.s") == [[1, 3, 2]]
    assert rows(api, "lake.db.p") == [[1], [2], [4], [8]]
    assert "continues without 'k'" in sink(rainstorm, "p")["error"]


def test_a_sink_gains_the_columns_of_a_mirrored_table(api, postgres):
    postgres.sql("CREATE TABLE t (id int PRIMARY KEY); INSERT INTO t VALUES (1), (2)")
    api.sql(f"CREATE SOURCE shop {postgres.source()} FOR ALL TABLES")
    api.sql(f"CREATE SINK s FROM shop.t FRESHNESS = INTERVAL '0.2' SECOND WITH ({LAKE})")
    postgres.sql("""ALTER TABLE t ADD a int; ALTER TABLE t ADD b int DEFAULT 7;
        DELETE FROM t WHERE id = 2; INSERT INTO t VALUES (3, 4, 5)""")
    wait_until("it has them", lambda: rows(api, "lake.db.s") == [[1, None, 7], [3, 4, 5]])


def test_a_sink_is_suspended_if_another_writer_changes_its_rows(rainstorm, api):
    api.sql(f"""CREATE TABLE t (id INT PRIMARY KEY, n INT); INSERT INTO t VALUES (1, 1);
        CREATE SINK s FROM t WITH ({LAKE})""")
    api.sql("INSERT INTO lake.db.s VALUES (1, 2)")
    api.run("UPDATE t SET n = 3; FLUSH")
    wait_until("it is suspended", lambda: sink(rainstorm, "s")["state"] == "suspended")
    assert "db.s" in sink(rainstorm, "s")["error"]
    assert "another writer has changed its rows" in api.run("FLUSH").text
    assert rows(api, "lake.db.s") == [[1, 2]]
    assert api.sql("VERIFY SINK s")[0][1] == "cannot be verified"
    assert api.sql("VERIFY SINK s REPAIR")[0][1] == "repaired"
    api.sql("ALTER SINK s RESUME; INSERT INTO t VALUES (2, 2); FLUSH")
    assert rows(api, "lake.db.s") == [[1, 3], [2, 2]]


def test_verify_repairs_the_rows_of_another_writer(api):
    api.sql(f"""CREATE TABLE t (id INT PRIMARY KEY, n INT); INSERT INTO t VALUES (1, 1), (2, 2);
        CREATE SINK s FROM t WITH ({LAKE})""")
    assert api.sql("VERIFY SINK s") == [["s", "equal", 2, 0, None]]
    api.sql("INSERT INTO lake.db.s VALUES (1, 5), (3, 3)")
    assert api.sql("VERIFY SINK s REPAIR")[0][:4] == ["s", "repaired", 2, 3]
    assert rows(api, "lake.db.s") == [[1, 1], [2, 2]]
    api.sql("UPDATE t SET n = 7")
    assert api.sql("VERIFY SINK s")[0][1] == "equal"
    assert rows(api, "lake.db.s") == [[1, 7], [2, 7]]


def test_verify_compares_all_digits_of_a_table(api):
    api.sql(f"""CREATE TABLE t (at TIMESTAMP(3) PRIMARY KEY, n SMALLINT, c TIME);
        INSERT INTO t VALUES (TIMESTAMP '2024-01-01 00:00:00', 1, TIME '10:00:00');
        CREATE SINK s FROM t WITH ({LAKE})""")
    stored = rows(api, "lake.db.s")
    api.sql("INSERT INTO lake.db.s VALUES (TIMESTAMP '2024-01-01 00:00:00.000001', 70000, NULL)")
    assert api.sql("VERIFY SINK s REPAIR")[0][:4] == ["s", "repaired", 1, 1]
    assert rows(api, "lake.db.s") == stored


def test_a_repair_leaves_the_rows_of_a_shared_table(api):
    api.sql(f"""CREATE TABLE t (id INT PRIMARY KEY); INSERT INTO t VALUES (1);
        CREATE TABLE log (id INT NOT NULL); INSERT INTO log VALUES (2); CREATE DATABASE lake.db;
        CREATE TABLE lake.db.wide {KEYED}; INSERT INTO lake.db.wide VALUES (2, 2);
        CREATE SINK wide FROM t WITH ({LAKE});
        CREATE SINK other FROM log WITH ({LAKE}, 'catalog-table' = 's');
        CREATE SINK s FROM t WITH ({LAKE})""")
    for name, reason in (("wide", "column 'n'"), ("s", "sink 'other'")):
        [_, outcome, _, _, detail], *_ = api.sql(f"VERIFY SINK {name} REPAIR")
        assert outcome == "different" and "left 1 extra row" in detail and reason in detail
        assert api.sql(f"SELECT id FROM lake.db.{name} ORDER BY id") == [[1], [2]]
    assert api.sql("VERIFY SINK wide REPAIR DELETE EXTRA ROWS")[0][1] == "repaired"
    assert rows(api, "lake.db.wide") == [[1, None]]


def test_other_users_reach_tables_only_through_the_definitions_of_admins(api):
    api.sql(f"""CREATE TABLE t (id INT) WITH ({LAKE}); INSERT INTO t VALUES (1);
        CREATE VIEW v AS SELECT * FROM lake.db.t;
        CREATE USER ada PASSWORD 'a long password' ROLE writer; ALTER TABLE t OWNER TO ada;
        CREATE USER nan PASSWORD 'a long password' ROLE none; GRANT SELECT ON v TO nan""")
    ada, nan = (Api(api.url, (name, "a long password")) for name in ("ada", "nan"))
    ada.sql("INSERT INTO t VALUES (2); CREATE MATERIALIZED VIEW own AS SELECT * FROM v")
    assert rows(nan, "v") == rows(ada, "own") == rows(ada, "t") == [[1], [2]]
    for statement in [
        CATALOG.replace("CATALOG lake", "CATALOG pond"),
        "DROP CATALOG lake",
        "SHOW TABLES FROM lake.db",
        "DESCRIBE lake.db.t",
        "SELECT * FROM v, `lake.db.t`",
        "INSERT INTO lake.db.t VALUES (3)",
        "CREATE VIEW w AS SELECT * FROM lake.db.t",
        "CREATE MATERIALIZED VIEW w AS SELECT * FROM lake.db.t",
        "CREATE SINK s FROM lake.db.t WITH ('connector' = 'blackhole')",
        f"CREATE SINK s FROM t WITH ({LAKE})",
        f"CREATE TABLE u (id INT) WITH ({LAKE})",
        "CREATE TABLE u WITH ('catalog-table' = 'other') LIKE t",
        "ALTER TABLE t SET ('catalog-table' = 'other')",
        "SELECT * FROM t /*+ OPTIONS('catalog-table' = 'other') */",
    ]:
        assert "permission denied" in ada.run(statement).text, statement


def test_a_restored_cluster_leaves_the_table_alone(rainstorm, api, tmp_path_factory):
    api.sql(f"""CREATE TABLE t (id INT); CREATE SINK s FROM t WITH ({LAKE});
        CREATE MATERIALIZED VIEW v AS SELECT * FROM lake.db.s""")
    backup = str(rainstorm.directory / "backup")
    rainstorm.run("backup", backup)
    with closing(Rainstorm(rainstorm.binary, tmp_path_factory.mktemp("restored"))) as restored:
        result = restored.attempt("restore", backup, "--data", "m1")
    assert "view s is suspended: it writes to file://" in result.stderr
    assert "view v" not in result.stderr


def test_a_renamed_sink_keeps_its_table_and_its_changes_when_it_is_replaced(api):
    api.sql(f"""CREATE TABLE t (id INT PRIMARY KEY); INSERT INTO t VALUES (1), (2);
        CREATE SINK s FROM t WITH ({LAKE})""")
    api.sql("DELETE FROM t WHERE id = 1; ALTER SINK s RENAME TO copy")
    api.sql(f"CREATE OR REPLACE SINK copy FROM t WITH ({LAKE}, 'sink.maintenance' = 'false')")
    api.sql("FLUSH")
    assert rows(api, "lake.db.s") == [[2]]
    api.sql("INSERT INTO t VALUES (3); DROP SINK copy")
    assert sorted(rows(api, "lake.db.s")) == [[2], [3]]


def test_no_part_of_a_definition_is_dropped_silently(rainstorm, api):
    create = "CREATE TABLE lake.db.f (f DOUBLE, PRIMARY KEY (f) NOT ENFORCED)"
    assert "cannot store a PRIMARY KEY" in rainstorm.error(create)
    assert api.sql(f"""CREATE TABLE lake.db.t {KEYED} PARTITIONED BY (n)
          WITH ('sink.maintenance' = 'false');
        SHOW TABLES FROM lake.db""") == [["t", "table", "iceberg"]]
    assert metadata(rainstorm, "t")["properties"]["rainstorm.maintenance"] == "false"
    api.sql("INSERT INTO lake.db.t PARTITION (n = 7) SELECT 1")
    assert rows(api, "lake.db.t") == [[1, 7]]
    append = api.run(f"CREATE TABLE t (id INT, n INT) WITH ({LAKE}); INSERT INTO t VALUES (1, 8)")
    assert "declare a PRIMARY KEY" in append.text


def test_the_examples_of_the_manual(rainstorm):
    expected = [["rice", 5], ["tea", 4], [8]]
    text = (Path(__file__).parents[2] / "docs/connectors/iceberg.md").read_text()
    blocks = re.findall(r"```sql service\n(.*?)```", text, re.S)
    assert [list(row.values()) for block in blocks for row in rainstorm.sql(block)] == expected
