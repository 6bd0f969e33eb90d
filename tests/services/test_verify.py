"""VERIFY finds the differences that are planted in a mirror or a sink, and repairs them."""

from contextlib import closing

import pytest
from mirror import Mirrored

LAST = "SELECT verify_result, differing_rows FROM rainstorm.pipelines WHERE name = '{}'"


def test_changes_that_the_log_lacks_are_found_and_repaired(mysql, rainstorm):
    mysql.sql("""CREATE TABLE t (id int PRIMARY KEY, n int); CREATE TABLE heap (n int);
        CREATE TABLE same (id int PRIMARY KEY); INSERT INTO same VALUES (1);
        INSERT INTO t VALUES (1, 1), (2, 2), (3, 3); INSERT INTO heap VALUES (1), (1)""")
    with closing(Mirrored(mysql, rainstorm)) as mirror:
        mirror.create()
        mirror.sql("CREATE MATERIALIZED VIEW total AS SELECT SUM(n) AS n FROM shop.t")
        assert mirror.verify("SOURCE shop") == {}
        mysql.sql("""SET sql_log_bin = 0; DELETE FROM t WHERE id = 1; INSERT INTO t VALUES (4, 40);
            UPDATE t SET n = NULL WHERE id = 2; INSERT INTO heap VALUES (1)""")
        found = mirror.verify("SOURCE shop")
        assert found["shop.heap"].splitlines() == ["different: ", "missing: n = 1"]
        assert set(found["shop.t"].splitlines()) == {
            "different: ",
            "extra: id = 1, n = 1",
            "extra: id = 2, n = 2",
            "missing: id = 2, n = NULL",
            "missing: id = 4, n = 40",
        }
        assert mirror.sql(LAST.format("shop")) == [("different", 5)]
        metric = (
            "SELECT value FROM rainstorm.metrics WHERE name = 'rainstorm_verify_differing_rows'"
        )
        assert mirror.sql(metric) == [(5,)]
        assert mirror.verify("SOURCE shop REPAIR").keys() == {"shop.t", "shop.heap"}
        mirror.assert_same("SELECT SUM(n) FROM t", "SELECT * FROM total")
        assert mirror.verify("SOURCE shop") == mirror.verify("MATERIALIZED VIEW total") == {}
        assert mirror.sql(LAST.format("shop")) == [("equal", 0)]


def test_a_mirror_of_postgres_is_repaired_and_a_broken_view_is_not_compared(postgres, rainstorm):
    postgres.sql("""CREATE TABLE t (id int PRIMARY KEY); INSERT INTO t VALUES (1);
        ALTER TABLE t ADD n int DEFAULT 5; CREATE TABLE out (LIKE t INCLUDING ALL)""")
    with closing(Mirrored(postgres, rainstorm)) as mirror:
        mirror.create("TABLES (t)")
        # This changes the value in the old row, and the log has no change of that row.
        postgres.sql("""UPDATE pg_attribute SET attmissingval = array_in('{6}', 'int4'::regtype, -1)
            WHERE attrelid = 't'::regclass AND attname = 'n'""")
        assert "missing: id = 1, n = 6" in mirror.verify("SOURCE shop REPAIR")["shop.t"]
        assert mirror.sql("SELECT * FROM shop.t") == [(1, 6)]

        mirror.sql("CREATE MATERIALIZED VIEW v AS SELECT * FROM shop.t")
        mirror.sql("CREATE MATERIALIZED VIEW w AS SELECT n FROM shop.t")
        mirror.sql(f"CREATE SINK s FROM v {postgres.jdbc('out')}")
        postgres.sql("ALTER TABLE t DROP n, ADD m int")
        assert "sink 's'" in mirror.error("FLUSH SOURCE shop")
        mirror.sql("CREATE OR REPLACE MATERIALIZED VIEW w AS SELECT m FROM shop.t")
        assert mirror.verify("MATERIALIZED VIEW v")["v"].startswith("cannot be verified")


def test_a_sink_deletes_other_rows_only_to_repair(postgres, rainstorm):
    postgres.sql("CREATE TABLE out (id int PRIMARY KEY, x float8); INSERT INTO out VALUES (9, 9)")
    with closing(Mirrored(postgres, rainstorm)) as cluster:
        cluster.sql("CREATE TABLE t (id INT PRIMARY KEY, x DOUBLE)")
        cluster.sql("INSERT INTO t VALUES (1, 0.1), (2, 0.2), (3, 0.3)")
        warnings = cluster.warnings(f"CREATE SINK s FROM t {postgres.jdbc('out')}")
        assert "VERIFY SINK s REPAIR" in warnings
        postgres.sql("DELETE FROM out WHERE id = 1; UPDATE out SET x = 5 WHERE id = 2")
        untouched = "SELECT xmin::text FROM out WHERE id = 3"
        version = postgres.sql(untouched)
        found = cluster.verify("SINK s")["s"].splitlines()
        assert [it for it in found if it.startswith("missing")] == [
            "missing: id = 1, x = 0.1",
            "missing: id = 2, x = 0.2",
        ]
        assert len(postgres.sql("SELECT * FROM out")) == 3
        assert cluster.verify("SINK s REPAIR")["s"].startswith("repaired")
        assert sorted(postgres.sql("SELECT * FROM out")) == [(1, 0.1), (2, 0.2), (3, 0.3)]
        assert postgres.sql(untouched) == version
        cluster.sql("UPDATE t SET x = 4")
        assert cluster.verify("SINK s") == {}


def test_a_sink_is_compared_with_the_values_that_its_table_stores(postgres, rainstorm):
    postgres.sql("""CREATE TABLE out (k char(3), u uuid, j jsonb, d numeric(8, 1), t timestamp(0),
        a int[], PRIMARY KEY (k, u))""")
    with closing(Mirrored(postgres, rainstorm)) as cluster:
        cluster.sql("""CREATE TABLE t (k STRING, u STRING, j STRING, d DECIMAL(10, 3),
            t TIMESTAMP(6), a ARRAY<INT>, PRIMARY KEY (k, u))""")
        cluster.sql("""INSERT INTO t SELECT k, 'A0EEBC99-9C0B-4EF8-BB6D-6BB9BD380A11', j, 1.256,
            TIMESTAMP '2024-01-01 00:00:00.7', ARRAY[1, NULL]
            FROM (VALUES ('a', '{"b":1,"a":2}'), ('b', NULL)) AS v (k, j)""")
        cluster.sql(f"CREATE SINK s FROM t {postgres.jdbc('out')}")
        stored = postgres.sql("SELECT * FROM out ORDER BY k")
        assert cluster.verify("SINK s REPAIR") == {}
        postgres.sql("UPDATE out SET d = 1.2 WHERE k = 'a'; UPDATE out SET k = 'c' WHERE k = 'b'")
        assert cluster.verify("SINK s REPAIR")["s"].startswith("repaired")
        assert postgres.sql("SELECT * FROM out ORDER BY k") == stored


def test_a_key_that_the_table_takes_as_equal_is_not_lost(postgres, rainstorm):
    postgres.sql("""CREATE COLLATION caseless
          (provider = icu, locale = 'und-u-ks-level2', deterministic = false);
        CREATE TABLE out (k text COLLATE caseless PRIMARY KEY, n int)""")
    with closing(Mirrored(postgres, rainstorm)) as cluster:
        cluster.sql("CREATE TABLE t (k STRING PRIMARY KEY, n INT)")
        cluster.sql("INSERT INTO t VALUES ('A', 1), ('b', 2)")
        cluster.sql(f"CREATE SINK s FROM t {postgres.jdbc('out')}")
        postgres.sql("UPDATE out SET k = translate(k, 'Ab', 'aB')")
        assert cluster.verify("SINK s REPAIR")["s"].startswith("repaired")
        assert postgres.sql("SELECT * FROM out ORDER BY n") == [("A", 1), ("b", 2)]


def test_a_sink_is_compared_with_all_digits_of_its_table(postgres, rainstorm):
    postgres.sql("""CREATE TABLE out (k numeric PRIMARY KEY, d numeric(10, 3), n numeric,
        t timestamp, c time, a numeric[], b bytea, x float8)""")
    with closing(Mirrored(postgres, rainstorm)) as cluster:
        cluster.sql("""CREATE TABLE t (k DECIMAL(5, 2) PRIMARY KEY, d DECIMAL(10, 2), n INT,
            t TIMESTAMP(3), c TIME, a ARRAY<DECIMAL(5, 2)>, b BYTES, x DOUBLE)""")
        cluster.sql("""INSERT INTO t VALUES (1.5, 1.25, 7, TIMESTAMP '2024-01-01 00:00:00.7',
            TIME '10:00:00', ARRAY[1.25], X'005C', 0.3)""")
        cluster.sql(f"CREATE SINK s FROM t {postgres.jdbc('out')}")
        rows = "SELECT out::text FROM out"
        stored = postgres.sql(rows)
        for change in (
            "UPDATE out SET d = 1.254",
            "UPDATE out SET d = 'NaN'",
            "UPDATE out SET n = 7.4",
            "UPDATE out SET t = t + '1 microsecond'",
            "UPDATE out SET t = 'infinity'",
            "UPDATE out SET c = c + '1 microsecond'",
            "UPDATE out SET a = '{1.254}'",
            "UPDATE out SET a = '[0:0]={1.25}'",
            "UPDATE out SET k = 1.504",
            "INSERT INTO out (k) VALUES (1.504)",
        ):
            postgres.sql(change)
            assert cluster.verify("SINK s")["s"].startswith("different"), change
            assert cluster.verify("SINK s REPAIR")["s"].startswith("repaired"), change
            assert postgres.sql(rows) == stored, change
        postgres.sql("UPDATE out SET k = 1.5000, n = 7.0, a = '{1.250}', x = 0.1::float8 + 0.2")
        assert cluster.verify("SINK s") == {}


def test_a_repair_leaves_rows_that_others_may_need(postgres, rainstorm):
    child = "CREATE TABLE {0}_child (id int REFERENCES {0} ON DELETE {1})"
    postgres.sql(f"""CREATE TABLE wide (id int PRIMARY KEY, n int, name text);
        CREATE TABLE base (LIKE wide INCLUDING ALL); CREATE VIEW narrow AS SELECT id, n FROM base;
        CREATE TABLE deleting (id int PRIMARY KEY, n int); {child.format("deleting", "CASCADE")};
        CREATE TABLE nulling (id int PRIMARY KEY, n int); {child.format("nulling", "SET NULL")}""")
    with closing(Mirrored(postgres, rainstorm)) as cluster:
        cluster.sql("CREATE TABLE t (id INT PRIMARY KEY, n INT); INSERT INTO t VALUES (1, 1)")
        for table, reason in (
            ("wide", "column 'name'"),
            ("narrow", "column 'name'"),
            ("deleting", "foreign key of deleting_child"),
            ("nulling", "foreign key of nulling_child"),
        ):
            postgres.sql(f"INSERT INTO {table} VALUES (8, 8), (9, 9)")
            warnings = cluster.warnings(f"CREATE SINK {table} FROM t {postgres.jdbc(table)}")
            assert reason in warnings and "REPAIR" not in warnings
            postgres.sql(f"UPDATE {table} SET n = 0 WHERE id = 1")
            found = cluster.verify(f"SINK {table} REPAIR")[table]
            assert found.startswith("different") and "left 2 extra rows" in found
            assert reason in found
            rows = f"SELECT id, n FROM {table} ORDER BY id"
            assert postgres.sql(rows) == [(1, 1), (8, 8), (9, 9)]
            found = cluster.verify(f"SINK {table} REPAIR DELETE EXTRA ROWS")[table]
            assert found.startswith("repaired")
            assert postgres.sql(rows) == [(1, 1)]


def test_a_repair_leaves_the_rows_of_another_sink(postgres, rainstorm):
    user = f"{postgres.database}_writer"
    postgres.sql(f"""CREATE TABLE sales (id int PRIMARY KEY) PARTITION BY RANGE (id);
        CREATE TABLE part PARTITION OF sales DEFAULT;
        CREATE SCHEMA other; CREATE TABLE other.sales (id int PRIMARY KEY);
        CREATE ROLE {user} LOGIN; GRANT ALL ON sales, part TO {user}""")
    with closing(Mirrored(postgres, rainstorm)) as cluster:
        cluster.sql("CREATE TABLE north (id INT PRIMARY KEY); INSERT INTO north VALUES (1)")
        cluster.sql("CREATE TABLE south (id INT PRIMARY KEY); INSERT INTO south VALUES (2)")
        cluster.sql(f"CREATE SINK own FROM north {postgres.jdbc('sales')}")
        cluster.sql(f"CREATE SINK apart FROM south {postgres.jdbc('other.sales')}")
        for table in ("part", "public.SALES"):
            target = postgres.jdbc(table, user=user).replace("127.0.0.1", "localhost")
            cluster.sql("DROP SINK IF EXISTS second")
            warnings = cluster.warnings(f"CREATE SINK second FROM south {target}")
            assert "sink 'own'" in warnings and "REPAIR" not in warnings
            assert "sink 'second'" in cluster.verify("SINK own REPAIR")["own"]
            assert "left 1 extra row," in cluster.verify("SINK second REPAIR")["second"]
        # The name of the table decides if the other sink cannot log in.
        postgres.sql(f"ALTER ROLE {user} NOLOGIN")
        assert "sink 'second'" in cluster.verify("SINK own REPAIR")["own"]
        assert sorted(postgres.sql("SELECT * FROM sales")) == [(1,), (2,)]
        cluster.sql("DROP SINK second")
        assert cluster.verify("SINK own REPAIR")["own"].startswith("repaired")
        assert postgres.sql("SELECT * FROM sales") == [(1,)]


def test_a_repair_that_the_table_ignores_is_not_called_repaired(postgres, rainstorm):
    postgres.sql("""CREATE TABLE out (id int PRIMARY KEY, n int); CREATE TABLE heap (LIKE out);
        CREATE FUNCTION ignore() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN RETURN NULL; END'""")
    with closing(Mirrored(postgres, rainstorm)) as cluster:
        cluster.sql("CREATE TABLE t (id INT PRIMARY KEY, n INT); INSERT INTO t VALUES (1, 1)")
        cluster.sql(f"CREATE SINK s FROM t {postgres.jdbc('out')}")
        for change, event in (
            ("INSERT INTO out VALUES (2, 2)", "DELETE"),
            ("UPDATE out SET n = 0", "UPDATE"),
            ("DELETE FROM out", "INSERT"),
        ):
            postgres.sql(f"""{change};
                CREATE TRIGGER t BEFORE {event} ON out FOR EACH ROW EXECUTE FUNCTION ignore()""")
            found = cluster.verify("SINK s REPAIR")["s"]
            assert found.startswith("different") and "has not kept" in found, event
            assert cluster.sql(LAST.format("s"))[0][0] == "different"
            postgres.sql("DROP TRIGGER t ON out")
            assert cluster.verify("SINK s REPAIR")["s"].startswith("repaired")

        cluster.sql("CREATE TABLE log (id INT, n INT); INSERT INTO log VALUES (1, 1)")
        cluster.sql(f"CREATE SINK unkeyed FROM log {postgres.jdbc('heap')}")
        postgres.sql("UPDATE heap SET n = 0")
        found = cluster.verify("SINK unkeyed REPAIR")["unkeyed"]
        assert found.startswith("different") and "left 1 extra row, because a sink without" in found
        assert sorted(postgres.sql("SELECT * FROM heap")) == [(1, 0), (1, 1)]


def losses(found):
    """Returns what each table that VERIFY calls different has lost, without the reasons."""
    assert all(text.startswith("different") for text in found.values())
    return {
        table: [line.split(", because")[0] for line in text.splitlines()[1:]]
        for table, text in found.items()
    }


@pytest.mark.parametrize("policy", ["isolate", "null", "skip"])
def test_values_that_a_mirror_of_postgres_has_lost_are_reported(postgres, rainstorm, policy):
    postgres.sql("""CREATE TABLE t (id int PRIMARY KEY, ends date, at time, rate numeric);
        INSERT INTO t VALUES (1, '2030-01-01', '10:00:00.123', 0.1), (2, 'infinity', NULL, NULL);
        CREATE TABLE heap (at time); ALTER TABLE heap REPLICA IDENTITY FULL;
        INSERT INTO heap VALUES ('10:00:00.1234'), ('10:00:00.1234'), ('10:00:00')""")
    with closing(Mirrored(postgres, rainstorm)) as mirror:
        options = f"'on-error' = '{policy}', 'column-types' = 'rate DOUBLE'"
        mirror.create(f"TABLES (t WITH ({options}), heap)")
        postgres.sql("""INSERT INTO t VALUES (3, '-infinity', NULL, NULL),
            (4, NULL, '10:00:00.000001', 0.12345678901234567890123)""")
        fate = "2 rows skipped" if policy == "skip" else "2 values replaced by NULL"
        expected = {
            "shop.t": [
                f"lost: column 'ends': {fate}",
                "lost: column 'at': 1 value truncated or rounded",
                "lost: column 'rate': 1 value truncated or rounded",
            ],
            "shop.heap": ["lost: column 'at': 2 values truncated or rounded"],
        }
        assert "DATE cannot hold values such as 'infinity'" in str(mirror.verify("SOURCE shop"))
        assert losses(mirror.verify("SOURCE shop REPAIR")) == expected
        assert mirror.sql(LAST.format("shop")) == [("different", 5)]
        postgres.sql("UPDATE t SET ends = NULL, at = NULL, rate = 1 WHERE id > 1; DELETE FROM heap")
        assert mirror.verify("SOURCE shop") == {}


def test_values_that_a_mirror_of_mysql_has_lost_are_reported(mysql, rainstorm):
    mysql.sql("""SET sql_mode = ''; CREATE TABLE t (id int PRIMARY KEY, day date, span time);
        CREATE TABLE skipping LIKE t;
        INSERT INTO t VALUES (1, '0000-00-00', NULL), (2, '2024-00-01', '30:00:00'), (3, NULL, 0);
        INSERT INTO skipping SELECT * FROM t""")
    with closing(Mirrored(mysql, rainstorm)) as mirror:
        mirror.create("TABLES (t, skipping WITH ('on-error' = 'skip'))")
        mysql.sql("SET sql_log_bin = 0; DELETE FROM t WHERE id = 3")
        assert losses(mirror.verify("SOURCE shop REPAIR")) == {
            "shop.t": [
                "lost: column 'day': 2 values replaced by NULL",
                "lost: column 'span': 1 value replaced by NULL",
            ],
            "shop.skipping": [
                "lost: column 'day': 1 value replaced by NULL",
                "lost: column 'span': 1 row skipped",
            ],
        }
        assert mirror.sql("SELECT id FROM shop.t ORDER BY id") == [(1,), (2,)]


def test_a_view_that_differs_from_its_query_is_rebuilt(rainstorm):
    rainstorm.sql("""CREATE TABLE t (n INT); INSERT INTO t VALUES (1), (2), (4);
        CREATE TABLE u (n INT); INSERT INTO u VALUES (1), (3), (4);
        CREATE MATERIALIZED VIEW v AS SELECT SUM(n) AS n FROM t;
        CREATE MATERIALIZED VIEW w AS SELECT n FROM u""")
    # The file of the input changes without a record in the timeline.
    listed = rainstorm.run("fs", "ls", "-r", "/tables").split()
    own, other = sorted(it for it in listed if it.endswith(".parquet"))
    rainstorm.run("fs", "rm", own)
    rainstorm.run("fs", "cp", other, own)
    found = rainstorm.sql("VERIFY MATERIALIZED VIEW v REPAIR")
    assert [(row["result"], row.get("detail")) for row in found] == [
        ("repaired", None),
        ("extra", "n = 7"),
        ("missing", "n = 8"),
    ]
    assert rainstorm.sql("SELECT * FROM v") == [{"n": 8}]


def test_a_view_is_compared_unless_its_rows_may_rightly_differ(rainstorm):
    ranked = """SELECT id FROM (SELECT id, ROW_NUMBER() OVER (PARTITION BY k ORDER BY {}) AS r
        FROM t) WHERE r = 1"""
    views = [
        ("SELECT k, SUM(x) AS s, COUNT(*) AS n FROM t GROUP BY k", None),
        ("SELECT a.k FROM t a LEFT JOIN t b ON a.k = b.id", None),
        (ranked.format("x, id"), None),
        (ranked.format("x"), "ties"),
        ("SELECT id FROM t ORDER BY x LIMIT 2", "ties"),
        ("SELECT /*+ STATE_TTL('t' = '1 h') */ k, COUNT(*) AS n FROM t GROUP BY k", "TTL"),
    ]
    script = """CREATE TABLE t (id INT PRIMARY KEY, k INT, x DOUBLE);
        INSERT INTO t VALUES (1, 1, 0.1), (2, 1, 0.1), (3, 2, 0.7), (4, NULL, NULL);"""
    for number, (query, _) in enumerate(views):
        script += f"""CREATE MATERIALIZED VIEW v{number} AS {query}; UPDATE t SET x = x * 3;
            VERIFY MATERIALIZED VIEW v{number};"""
    for row, (query, doubt) in zip(rainstorm.sql(script), views, strict=True):
        if doubt:
            assert row["result"] == "cannot be verified" and doubt in row["detail"], query
        else:
            assert row["result"] == "equal" and row["compared_rows"] >= 3, query
