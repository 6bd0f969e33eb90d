"""The timestamps of the HTTP API, and `http` tables on the timeline."""

import json

from api import Api, json_lines, refusal, result
from host import wait_until

STORED = "/*+ OPTIONS('scan.bounded.mode' = 'latest-offset') */"
STRICT = {"read.on-timeout": "error", "read.wait-timeout": "1 min"}
# Only a reader makes such a view tick.
VIEW = "CREATE MATERIALIZED VIEW {} FRESHNESS = INTERVAL '1' HOUR AS {};"


def test_a_read_sees_the_write_whose_timestamp_it_names(rainstorm):
    rainstorm.start_cluster(masters=3)
    api, other = Api.of(rainstorm), Api.of(rainstorm, "m2")
    api.sql(
        "CREATE TABLE p (n BIGINT) WITH ('connector' = 'http'); CREATE TABLE t (n BIGINT);"
        "DELETE FROM t;"
        + VIEW.format("posted", "SELECT COUNT(*) AS n FROM p")
        + VIEW.format("total", "SELECT COALESCE(SUM(n), 0) AS n FROM t")
    )

    def read(view, timestamp):
        return other.sql(f"SELECT n FROM {view}", min_timestamp=timestamp, settings=STRICT)

    last = result(api.post("p", json_lines(range(3)), "key"))["timestamp"]
    assert read("posted", last) == [[3]]
    assert result(other.post("p", json_lines(range(3)), "key"))["timestamp"] >= last
    for statement, total in [
        ("INSERT INTO t VALUES (10), (20)", 30),
        ("UPDATE t SET n = n + 1; SELECT 1", 32),
        ("DELETE FROM t WHERE n = 11", 21),
        (f"INSERT INTO t SELECT n FROM p {STORED}", 24),
        ("TRUNCATE TABLE t", 0),
    ]:
        timestamp = result(api.run(statement))["timestamp"]
        assert (timestamp > last, read("total", timestamp)) == (True, [[total]]), statement
        last = timestamp
    assert "timestamp" not in result(api.run("SELECT * FROM t"))

    body = {"sql": "INSERT INTO t VALUES (1)"}
    stamp = api.request("POST", "statements?format=csv", json=body).headers["Rainstorm-Timestamp"]
    assert read("total", int(stamp)) == [[1]]
    with api.follow("UPDATE t SET n = 5") as events:
        *notes, (_, end) = events
    assert ("message", {"message": "UPDATE 1"}) in notes
    body = {"sql": "SELECT n FROM total", "min_timestamp": end["timestamp"], "settings": STRICT}
    assert "data: [[5]]" in other.request("POST", "streams", json=body).text

    future = other.run("SELECT * FROM total", min_timestamp=last + 10**12)
    assert refusal(future) == (422, "statement_failed")
    assert f"no write has had the timestamp {last + 10**12} yet" in future.text
    assert refusal(other.run("SELECT 1", min_timestamp=-1)) == (400, "invalid_request")


def test_a_new_leader_has_the_rows_and_keys_that_were_only_in_the_timeline(rainstorm):
    rainstorm.start_cluster()
    api = Api.of(rainstorm)
    api.sql("""CREATE TABLE t (n BIGINT) WITH ('connector' = 'http');
        CREATE TABLE wide (s STRING) LIKE t;
        CREATE TABLE brief (n BIGINT) WITH ('connector' = 'http', 'retention' = '1 s')""")
    large = "".join(json.dumps({"n": n, "s": "x" * 1000}) + "\n" for n in range(3, 500))
    requests = [("t", json_lines(range(3)), "small"), ("wide", large, "large")]
    for request in [*requests, ("brief", json_lines(range(3)), "small")]:
        result(api.post(*request))
    rainstorm.kill_node("m1")
    rainstorm.start_node("m1")
    api = Api.of(rainstorm)
    count = f"SELECT COUNT(DISTINCT n), COUNT(*), COUNT(s) FROM wide {STORED}"
    assert api.sql(count) == [[500, 500, 497]]
    assert all(result(api.post(*request))["repeated"] for request in requests)
    assert api.sql(count) == [[500, 500, 497]]
    # Rows expire only from the files, which the leader thus writes without a request.
    wait_until("the rows expire", lambda: api.sql(f"SELECT * FROM brief {STORED}") == [])
    changes = "SELECT path FROM rainstorm.files WHERE path LIKE '/catalog/_http/%/_changes/%'"
    wait_until("the file of the change is deleted", lambda: api.sql(changes) == [])


def test_a_table_that_the_catalog_lacks_keeps_its_rows(rainstorm):
    def restart_with_catalog(file):
        rainstorm.run("fs", "put", "--force", file, "/catalog/default")
        rainstorm.kill_node("m1")
        rainstorm.start_node("m1")
        return Api.of(rainstorm)

    rainstorm.start_cluster()
    api = Api.of(rainstorm)
    api.sql("CREATE TABLE p (n BIGINT) WITH ('connector' = 'http')")
    result(api.post("p", json_lines(range(3))))
    rainstorm.run("fs", "get", "/catalog/default", "whole")
    (rainstorm.directory / "empty").write_text("")

    api = restart_with_catalog("empty")
    api.sql("CREATE TABLE other (n BIGINT) WITH ('connector' = 'http'); DROP TABLE other")
    api = restart_with_catalog("whole")
    assert api.sql(f"SELECT n FROM p {STORED} ORDER BY n") == [[0], [1], [2]]


def test_the_dialect_postgres_rounds_posted_times_and_those_of_files(rainstorm, tmp_path):
    rainstorm.environment["RAINSTORM_DIALECT"] = "postgres"
    rainstorm.start_cluster()
    api = Api.of(rainstorm)
    time = "2024-01-01 00:00:00.124600"
    line = json.dumps({"a": time, "b": time, "c": "2024-01-01 00:00:00.126", "d": time}) + "\n"
    (tmp_path / "times.json").write_text(line)
    columns = "a timestamp(2), b timestamp(3), c timestamp(2), d timestamp"
    api.sql(
        f"CREATE TABLE p ({columns}) WITH ('connector' = 'http');"
        f"CREATE TABLE f ({columns}) WITH ('connector' = 'filesystem', 'format' = 'json', "
        f"'path' = '{tmp_path}/times.json')"
    )
    result(api.post("p", line, "key"))
    fractions = ", ".join(f"CAST(EXTRACT(MICROSECOND FROM {name}) AS INT)" for name in "abcd")
    for table in f"p {STORED}", "f":
        assert api.sql(f"SELECT {fractions} FROM {table}") == [[120000, 125000, 130000, 124600]]
