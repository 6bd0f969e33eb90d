"""What a new user tries first: one dialect at all ports, and SELECT and POST with any table."""

import json
import re
import subprocess
from concurrent.futures import ThreadPoolExecutor

import psycopg
import pytest
from api import Api, json_lines, refusal, result
from host import HERE, wait_until

POWER = "SELECT CAST(2 ^ 3 AS INT) AS n"


def start(rainstorm, *flags):
    rainstorm.master_flags = ["--pg-listen", "127.0.0.1:0", *flags]
    rainstorm.start_cluster()
    return Api.of(rainstorm)


def connect(rainstorm, log="m1"):
    port = re.findall(r"psql -h \S+ -p (\d+)", rainstorm.log(log))[-1]
    return psycopg.connect(host="127.0.0.1", port=port, user="postgres", autocommit=True)


def test_one_flag_gives_all_ports_their_dialect(rainstorm):
    (rainstorm.directory / "power.sql").write_text(POWER)
    assert rainstorm.rows("run", "power.sql", "--dialect", "postgres") == [{"n": 8}]
    (rainstorm.directory / "reset.sql").write_text("RESET")
    assert "after RESET" in rainstorm.attempt("run", "reset.sql", "--dialect", "postgres").stderr
    api = start(rainstorm, "--dialect", "postgres")
    with connect(rainstorm) as db:
        assert db.execute(POWER).fetchall() == [(8,)]
    answer = result(api.run(POWER))
    assert (answer["rows"], answer["warnings"]) == ([[8]], [])
    assert rainstorm.sql(POWER) == rainstorm.rows("run", "power.sql") == [{"n": 8}]
    assert rainstorm.rows("sql", "-c", POWER, "--dialect", "default") == [{"n": 1}]
    assert api.sql(POWER, settings={"table.sql-dialect": "default"}) == [[1]]
    assert api.sql(f"SET 'table.sql-dialect' = 'default'; {POWER}") == [[1]]


def test_a_job_keeps_its_dialect_when_the_cluster_gets_another(rainstorm):
    api = start(rainstorm)
    api.sql("CREATE TABLE posted (n INT) WITH ('connector' = 'http'); CREATE TABLE t (n INT)")
    script = """SET 'execution.checkpointing.interval' = '100 ms';
        INSERT INTO t SELECT n ^ 3 FROM posted"""

    def expect_ones(count):
        result(api.post("posted", '{"n": 2}'))
        wait_until("the job has written", lambda: len(api.sql("SELECT n FROM t")) == count)
        assert api.sql("SELECT n FROM t") == [[1]] * count

    rainstorm.submit("xor", script)
    expect_ones(1)
    rainstorm.run("cancel", "xor")
    rainstorm.close()
    api = start(rainstorm, "--dialect", "postgres")
    rainstorm.submit("xor", script, "--restore")
    expect_ones(2)


def test_the_postgres_port_may_have_its_own_dialect(rainstorm):
    api = start(rainstorm, "--dialect", "postgres", "--pg-dialect", "default")
    with connect(rainstorm) as db:
        assert (db.execute(POWER).fetchall(), api.sql(POWER)) == ([(1,)], [[8]])


def test_other_ports_tell_where_the_postgres_port_differs(rainstorm):
    api = start(rainstorm, "--pg-dialect", "postgres")
    (warning,) = result(api.run("SELECT 2 ^ 3"))["warnings"]
    assert "exclusive or" in warning
    assert "--dialect" in warning
    assert result(api.run("SELECT 2 * 3"))["warnings"] == []
    assert result(api.run(POWER, settings={"table.sql-dialect": "default"}))["warnings"] == []
    assert rainstorm.attempt("sql", "-c", POWER, "-c", POWER).stderr.count("exclusive or") == 1


def test_an_http_table_returns_its_present_rows_unless_the_client_streams(rainstorm):
    api = start(rainstorm, "--dialect", "postgres")
    api.sql("""CREATE TABLE t (n INT) WITH ('connector' = 'http');
        CREATE VIEW v AS SELECT COUNT(*) FROM t;
        CREATE TABLE endless (n INT) WITH ('connector' = 'datagen')""")
    assert api.sql("SELECT * FROM t") == []
    result(api.post("t", json_lines(range(2))))
    with connect(rainstorm) as db:
        assert db.execute("SELECT * FROM t").fetchall() == [(0,), (1,)]
        assert db.execute("SELECT * FROM t ORDER BY n DESC").fetchall() == [(1,), (0,)]
        assert db.execute("SELECT * FROM t WHERE n > %s", [0]).fetchall() == [(1,)]
        with db.transaction():
            assert db.execute("SELECT * FROM v").fetchall() == [(2,)]
        with pytest.raises(psycopg.errors.FeatureNotSupported, match="unbounded"):
            db.execute("SELECT * FROM t UNION ALL SELECT * FROM endless")
        db.execute("DECLARE c CURSOR FOR SELECT * FROM t")
        assert db.execute("FETCH 2 c").fetchall() == [(0,), (1,)]
        result(api.post("t", '{"n": 2}'))
        assert db.execute("FETCH 1 c").fetchall() == [(2,)]
    assert "waits until" in str(result(api.run("SELECT * FROM t LIMIT 1"))["warnings"])
    assert result(api.run("SELECT * FROM t ORDER BY n LIMIT 9"))["warnings"] == []
    with api.follow("SELECT * FROM t") as events:
        assert not next(data for name, data in events if name == "columns")["bounded"]
    whole = api.request("POST", "streams", json={"sql": "SELECT * FROM v", "whole_result": True})
    assert "[[3]]" in whole.text


def test_posted_rows_get_the_defaults_and_the_checks_of_insert(rainstorm):
    api = start(rainstorm, "--dialect", "postgres")
    api.sql("""CREATE SEQUENCE tickets;
        CREATE TABLE t (id int GENERATED ALWAYS AS IDENTITY PRIMARY KEY, name varchar(3) NOT NULL
          UNIQUE, stars int DEFAULT 5 CHECK (stars > 0), ticket int DEFAULT nextval('tickets'));
        CREATE MATERIALIZED VIEW v AS SELECT COUNT(*) FROM t""")
    rows = [{"name": "a", "x": 0}, {"name": "b", "stars": None, "ticket": 9}, {"NAME": "c"}]
    answer = result(api.post("t", json.dumps(rows)))
    assert (answer["rows"], answer["repeated"], answer["ignored_keys"]) == (3, False, ["x"])
    assert api.sql("SELECT * FROM v", min_timestamp=answer["timestamp"]) == [[3]]
    result(api.post("t", "stars,name\n2,d\n,e\n", kind="text/csv"))
    for bad in (
        {},
        {"name": "a"},
        {"name": "long"},
        {"name": "y", "stars": 0},
        {"id": 9, "name": "y"},
    ):
        body = json.dumps([{"name": "z"}, bad])
        assert refusal(api.post("t", body, "unused")) == (422, "malformed_row")
    assert api.sql("SELECT * FROM t ORDER BY id") == [
        [1, "a", 5, 1],
        [2, "b", None, 9],
        [3, "c", 5, 2],
        [4, "d", 2, 3],
        [5, "e", None, 4],
    ]
    assert refusal(api.post("v", "{}")) == (409, "conflict")
    rainstorm.sql("CREATE USER ada PASSWORD 'pw' ROLE none")
    ada = Api(api.url, ("ada", "pw"))
    assert refusal(ada.post("t", '{"name": "f"}')) == (403, "permission_denied")
    rainstorm.sql("GRANT INSERT ON t TO ada; GRANT USAGE ON SEQUENCE tickets TO ada")
    assert not result(ada.post("t", '{"name": "f"}', "unused"))["repeated"]


def test_posted_values_equal_inserted_values_and_exports_can_be_posted(rainstorm):
    api = start(rainstorm, "--dialect", "postgres")
    cases = [
        ("date", "2024-01-01T23:00:00-05:00"),
        ("timestamp", "2024-01-01T00:00+02:00"),
        ("timestamp(0)", "2024-01-01 00:00:00.7"),
        ("timestamptz(3)", "2024-01-01 00:00:00.7777+02"),
        ("date[]", "{2024-01-01T23:00:00-05:00}"),
        ("text[]", '{a;b,"c,d",NULL}'),
        ("numeric(30,2)[]", "{1234567890123456789012.25,2}"),
        ("uuid[]", "{A0EEBC999C0B4EF8BB6D6BB9BD380A11}"),
        ("time", "12:00:00.5+02"),
        ("bool", "yes"),
        ("bytea", r"\x6162"),
        ("jsonb", "123"),
        ("jsonb", '"123"'),
        ("interval", "1 mon 02:00:00.5"),
        ("text", ""),
    ]
    columns = ", ".join(f"c{index} {kind}" for index, (kind, _) in enumerate(cases))
    row = {f"c{index}": text for index, (_, text) in enumerate(cases)}
    literals = ", ".join(f"'{text}'" for text in row.values())
    api.sql(f"CREATE TABLE t ({columns}); INSERT INTO t VALUES ({literals})")
    (inserted,) = api.sql("SELECT * FROM t")
    with connect(rainstorm) as db, db.cursor().copy("COPY t TO STDOUT CSV HEADER") as copy:
        copied = b"".join(copy).decode()
    exported = api.request("POST", "statements?format=csv", json={"sql": "SELECT * FROM t"}).text
    quoted = ",".join('"' + text.replace('"', '""') + '"' for text in row.values())
    for body in (copied, exported, quoted):
        result(api.post("t", body, kind="text/csv"))
    result(api.post("t", json.dumps([row, dict(zip(row, inserted, strict=True))])))
    for name in list(row)[:-2]:
        refused = api.post("t", "{}\n\n" + json.dumps({name: "hello"}))
        assert refusal(refused) == (422, "malformed_row")
        assert f"line 3: column '{name}'" in refused.text
    assert api.sql("SELECT * FROM t") == [inserted] * 6


def test_posted_csv_needs_no_options(rainstorm):
    api = start(rainstorm)
    api.sql("CREATE TABLE p (name STRING NOT NULL, city STRING, note STRING DEFAULT 'n')")
    for body in (
        "name,city,extra\nAl,Rome,1\n",
        "name,city,\nAl,Rome,\n",
        "City;Name\nRome;Al\n",
        "name\tcity\nAl\tRome\n",
        "Al,Rome,n\n",
    ):
        assert not result(api.post("p", body, kind="text/csv")).get("warnings")
    for body in ("name,town,extra\nAl,Rome,1\n", "Al;Rome;n\n", "city\nRome\n"):
        refused = api.post("p", body, kind="text/csv")
        assert refusal(refused) == (422, "malformed_row")
        assert "header" in refused.text
        assert "'csv." not in refused.text
    assert api.sql("SELECT * FROM p") == [["Al", "Rome", "n"]] * 5


def test_a_repeated_post_inserts_once_also_under_the_next_leader(rainstorm):
    api = start(rainstorm)
    api.sql("CREATE TABLE t (n INT); CREATE TABLE other (n INT)")
    body = json_lines(range(3))

    def post(number):
        return result(Api.of(rainstorm).post("t", body, str(number // 4)))

    with ThreadPoolExecutor(8) as pool:
        assert sum(not answer["repeated"] for answer in pool.map(post, range(16))) == 4
    api.sql("SET 'table.sql-dialect' = 'postgres'; ALTER TABLE t ALTER COLUMN n TYPE bigint")
    # The first new leader finds the keys in the timeline, and writes them to the log's files.
    for _ in range(2):
        rainstorm.close()
        api = start(rainstorm)
        answer = post(0)
        assert (answer["rows"], answer["repeated"]) == (3, True)
    assert refusal(api.post("t", "{}", "0")) == (422, "key_reused")
    assert api.sql("SELECT COUNT(*) FROM t") == [[12]]
    assert not result(api.post("other", body, "0"))["repeated"]


def test_the_command_line_explains_its_tables(rainstorm):
    start(rainstorm).sql("CREATE TABLE t (n INT); CREATE TABLE h (n INT) WITH ('connector'='http')")
    assert re.search(r"h +\| table \| http\n t +\| table \|\n", rainstorm.run("sql", "-c", r"\d"))
    assert rainstorm.sql(r"\d")[1] == {"name": "t", "kind": "table", "connector": "filesystem"}
    assert "filesystem" in rainstorm.run("sql", "-c", r"\d", "-c", "SHOW TABLES")
    (rainstorm.directory / "job.sql").write_text(
        "CREATE TABLE own (n INT) WITH ('connector' = 'blackhole'); INSERT INTO own SELECT n FROM h"
    )
    submitted = rainstorm.attempt("submit", "job.sql")
    assert submitted.stdout == "job\n"
    assert "note: the script's tables exist only in its job" in submitted.stderr
    assert "exists only in that script" in rainstorm.error("SELECT * FROM own")


def test_the_flights_example_prints_no_warning(rainstorm):
    done = rainstorm.attempt("run", str(HERE.parents[1] / "sql-examples/flights.sql"))
    assert done.returncode == 0
    assert all(line.startswith("note: results go to ") for line in done.stderr.splitlines())


def test_the_demo_takes_a_dialect_and_prints_no_warning(rainstorm):
    command = [rainstorm.binary, "demo", "--workers", "1", "--dialect", "flink"]
    with (rainstorm.directory / "demo.log").open("wb") as log:
        demo = subprocess.Popen(
            command, cwd=rainstorm.directory, env=rainstorm.environment, stdout=log, stderr=log
        )
    try:
        wait_until("the demo runs", lambda: "is running" in rainstorm.log("demo"))
        assert "warning" not in rainstorm.log("demo")
        query = "SELECT CAST(TRUE AS STRING)"
        assert Api.of(rainstorm, "demo").sql(query) == [["TRUE"]]
        with connect(rainstorm, "demo") as db:
            assert db.execute(query).fetchall() == [("TRUE",)]
    finally:
        demo.terminate()
        demo.wait()


def test_statements_run_with_more_slots_than_the_greatest_parallelism(rainstorm):
    rainstorm.slots = 300
    api = start(rainstorm)
    api.sql("CREATE TABLE t (id INT PRIMARY KEY); INSERT INTO t VALUES (1), (2)")
    api.sql("CREATE MATERIALIZED VIEW v AS SELECT COUNT(*) AS n FROM t")
    assert api.sql("SELECT n FROM v") == [[2]]
    stream = "SET 'execution.runtime-mode' = 'streaming'; SET 'pipeline.max-parallelism' = '4'"
    assert api.sql(f"{stream}; SELECT id % 1, SUM(id) FROM t GROUP BY id % 1") == [[0, 3]]
