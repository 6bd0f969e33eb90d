"""VERIFY finds the differences that are planted in a mirror or a sink, and repairs them."""

from contextlib import closing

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
        postgres.sql("ALTER TABLE t RENAME n TO m")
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
