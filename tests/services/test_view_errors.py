"""ON ERROR SKIP and ERRORS(view), and aggregates that a view gains after its rows are gone."""

import json
import re
import sys
from collections import Counter
from pathlib import Path

import pytest
from api import Api, json_lines, result
from database import Database
from host import wait_until
from test_grants import PASSWORD, api_of
from test_view_history import FRESH, STORED

TABLE = "CREATE TABLE t (id INT PRIMARY KEY, n INT); INSERT INTO t VALUES (1, 2);"
QUERY = "SELECT id, 10 / n AS q FROM t"
STATUS = "SELECT state, error_count FROM rainstorm.materialized_views WHERE name = 'v'"


@pytest.fixture
def api(rainstorm):
    rainstorm.start_cluster()
    return Api.of(rainstorm)


def read(api, sql):
    answer = result(api.run(f"FLUSH; {sql}"))
    return sorted(answer["rows"], key=str), answer["warnings"]


def failing(api, view="v"):
    return [json.loads(row) for (row,) in read(api, f"SELECT row_values FROM ERRORS({view})")[0]]


def await_failure(api, text):
    errors = "SELECT error FROM rainstorm.materialized_views WHERE state = 'failed'"
    wait_until(f"the view fails with {text}", lambda: text in str(api.sql(errors)))


def test_a_failed_view_starts_and_stops_skipping_without_a_rebuild(api):
    api.sql(f"""{TABLE} CREATE MATERIALIZED VIEW v AS {QUERY};
        CREATE MATERIALIZED VIEW above AS SELECT SUM(q) AS s FROM v;
        CREATE MATERIALIZED VIEW bad AS SELECT COUNT(*) AS n FROM ERRORS(v)""")
    jobs = api.sql("SELECT job_id FROM rainstorm.materialized_views ORDER BY name")
    api.sql("INSERT INTO t VALUES (2, 0), (3, 5)")
    await_failure(api, "ON ERROR SKIP")

    api.sql("ALTER MATERIALIZED VIEW v SET ON ERROR SKIP LIMIT 1")
    assert "ON ERROR SKIP LIMIT 1" in str(api.sql("SHOW CREATE MATERIALIZED VIEW v"))
    for _ in range(3):
        rows, warnings = read(api, "SELECT q, s, n FROM v, above, bad WHERE id = 3")
        assert rows == [[2, 7, 1]], warnings
        assert ["'v' skips 1 row" in warning for warning in warnings] == [True], warnings
    errors = read(api, "SELECT expression, message, row_values FROM ERRORS(v)")
    assert errors == ([["10 / n", "division by zero", '{"id":2,"n":0}']], [])
    assert api.sql(STATUS) == [["running", 1]]

    api.sql("INSERT INTO t VALUES (4, 0)")
    await_failure(api, "more than ON ERROR SKIP LIMIT 1")
    api.sql("DELETE FROM t WHERE id = 4; ALTER MATERIALIZED VIEW v SET ON ERROR FAIL")
    await_failure(api, "with ON ERROR SKIP")
    api.sql("UPDATE t SET n = 1 WHERE id = 2")
    assert read(api, "SELECT s, n FROM above, bad") == ([[17, 0]], [])
    assert api.sql("SELECT job_id FROM rainstorm.materialized_views ORDER BY name") == jobs
    assert "is not a materialized view" in api.run("SELECT * FROM ERRORS(t)").text


def test_a_condition_on_a_key_does_not_fail_on_the_other_table(api):
    query = "SELECT t.id FROM t JOIN u ON t.id = u.id WHERE 10 / t.id > 0"
    api.sql(f"""{TABLE} CREATE TABLE u (id INT PRIMARY KEY); INSERT INTO u VALUES (0), (1);
        CREATE MATERIALIZED VIEW v ON ERROR SKIP AS {query}""")
    assert read(api, "SELECT * FROM v") == read(api, query) == ([[1]], [])


def test_subscribers_and_sinks_follow_the_errors_through_a_replacement(rainstorm, postgres):
    database = Database(rainstorm)
    api = Api.of(rainstorm)
    postgres.sql("""CREATE TABLE errors (expression text, message text, row_values text,
        operator text, expires_at timestamptz, id bigint PRIMARY KEY)""")
    api.sql(f"""{TABLE} INSERT INTO t VALUES (2, 0);
        CREATE MATERIALIZED VIEW v ON ERROR SKIP AS {QUERY};
        CREATE SINK copy FROM ERRORS(v) {postgres.jdbc("errors")}""")
    with database.connect() as connection, connection.transaction():
        connection.execute("DECLARE errors CURSOR FOR SUBSCRIBE ERRORS(v) (row_values)")
        connection.execute("DECLARE good CURSOR FOR SUBSCRIBE v (q) WHERE id > 0")

        def fetch(cursor):
            return connection.execute(f"FETCH 1 {cursor}").fetchone()

        assert fetch("errors")[::2] == ("+I", '{"id":2,"n":0}')
        assert fetch("good")[::2] == ("+I", 5)
        api.sql("UPDATE t SET n = 1 WHERE id = 2")
        _, timestamp, _ = arrived = fetch("good")
        assert arrived == ("+I", timestamp, 10)
        assert fetch("errors") == ("-D", timestamp, '{"id":2,"n":0}')
        api.sql("ALTER MATERIALIZED VIEW v RENAME TO w")
        api.sql("ALTER MATERIALIZED VIEW w AS SELECT id, 10 / (n - 2) AS q FROM t; FLUSH")
        assert fetch("errors")[::2] == ("+I", '{"id":1,"n":2}')
    assert postgres.sql("SELECT row_values FROM errors") == [('{"id":1,"n":2}',)]
    assert "equal" in str(api.sql("VERIFY SINK copy"))
    assert "depends on it" in api.run("DROP MATERIALIZED VIEW w").text


def test_only_a_reader_of_the_inputs_sees_the_values(rainstorm):
    database = Database(rainstorm)
    rainstorm.sql(f"""CREATE USER boss PASSWORD '{PASSWORD}' ROLE admin;
        CREATE USER guest PASSWORD '{PASSWORD}' ROLE none; GRANT CREATE ON SCHEMA public TO guest;
        CREATE TABLE t (s STRING); INSERT INTO t VALUES ('private');
        CREATE MATERIALIZED VIEW v ON ERROR SKIP AS SELECT CAST(s AS INT) AS n FROM t""")
    boss, guest = api_of(database, "boss"), api_of(database, "guest")
    query = "SELECT message, row_values FROM ERRORS(v) WHERE id = 1"
    assert "no SELECT privilege on 'v'" in guest.run(query).text
    boss.sql("GRANT SELECT ON v, t TO guest")
    assert all("private" in value for _ in range(3) for value in guest.sql(query)[0])
    guest.sql(f"CREATE VIEW plain AS {query}")
    guest.sql(f"CREATE MATERIALIZED VIEW stored AS {query}")
    guest.sql("CREATE MATERIALIZED VIEW above AS SELECT * FROM plain")
    assert guest.sql("SELECT * FROM stored") == guest.sql("SELECT * FROM above") == guest.sql(query)
    boss.sql("REVOKE SELECT ON t FROM guest")
    assert guest.sql(query) == guest.sql("SELECT * FROM plain") == [[None, None]]
    assert guest.sql("SELECT id FROM ERRORS(v) WHERE row_values LIKE '%private%'") == []
    for statement in (
        "SUBSCRIBE ERRORS(v)",
        f"CREATE MATERIALIZED VIEW mine AS {query}",
        "SELECT * FROM stored",
        "SELECT * FROM above",
    ):
        assert "may not read the inputs of 'v'" in guest.run(statement).text


def test_the_error_of_a_python_call_leaves_with_its_row(rainstorm):
    rainstorm.environment["RAINSTORM_PYTHON"] = sys.executable
    rainstorm.environment["RAINSTORM_PYTHON_FUNCTIONS"] = "true"
    rainstorm.start_cluster()
    api = Api.of(rainstorm)
    api.sql("""CREATE FUNCTION flaky(n INT) RETURNS INT LANGUAGE PYTHON AS $$
import os, random
def flaky(n):
    if n < 0:
        os._exit(1)
    return n // random.randrange(2)
$$;
        CREATE TABLE t (id INT PRIMARY KEY);
        CREATE MATERIALIZED VIEW v ON ERROR SKIP AS SELECT id, flaky(id) AS f FROM t""")
    api.sql(f"INSERT INTO t VALUES {', '.join(f'({n})' for n in range(80))}; FLUSH")
    api.sql("ALTER MATERIALIZED VIEW v SUSPEND; DELETE FROM t WHERE id >= 40")
    api.sql("ALTER MATERIALIZED VIEW v RESUME")
    skipped = [row["id"] for row in failing(api)]
    assert skipped
    assert Counter(skipped + [n for (n,) in api.sql("SELECT id FROM v")]) == Counter(range(40))
    api.sql("INSERT INTO t VALUES (-1)")
    errors = "SELECT error FROM rainstorm.materialized_views"
    wait_until("the dead process stops the view", lambda: "flaky" in str(api.sql(errors)))
    assert api.sql(STATUS)[0][1] == len(skipped)


def test_a_view_of_an_expired_log_gains_aggregates_and_keeps_its_errors(api):
    query = "SELECT n % 2 AS k, {} FROM t GROUP BY n % 2"
    api.sql(f"""CREATE TABLE t (n BIGINT) WITH ('connector' = 'http', 'retention' = '1 s');
        CREATE MATERIALIZED VIEW v {FRESH} ON ERROR SKIP AS {query.format("SUM(12 / n) AS s")};
        SET 'view.errors.retention' = '1 ms';
        CREATE MATERIALIZED VIEW brief {FRESH} ON ERROR SKIP AS SELECT 12 / n AS q FROM t""")
    result(api.post("t", json_lines(range(4))))
    wait_until("the rows expire", lambda: api.sql(f"SELECT * FROM t {STORED}") == [])
    wider = query.format("MIN(n) AS least, SUM(12 / n) AS s, COUNT(DISTINCT n) AS c, AVG(n) AS a")
    assert "KEEP STATE" in api.run(f"ALTER MATERIALIZED VIEW v AS {wider}").text
    changed = api.run(f"ALTER MATERIALIZED VIEW v KEEP STATE AS {wider}").text
    assert "column 'least' only covers rows since" in changed
    result(api.post("t", json_lines([4, 6])))
    assert read(api, "SELECT * FROM v")[0] == [[0, 4, 11, 2, 5], [1, None, 16, 0, None]]
    assert [row["n"] for row in failing(api)] == [0]
    assert failing(api, "brief") == []

    def late():
        return {name: extras for name, _, _, _, extras, _ in api.sql("DESCRIBE v") if extras}

    before = late()
    assert list(before) == ["least", "c", "a"]
    renamed = query.format("SUM(12 / n) AS s, MIN(n) + 1 AS next")
    api.sql(f"ALTER MATERIALIZED VIEW v KEEP STATE AS {renamed}")
    assert late() == {"next": before["least"]}
    api.sql("REFRESH MATERIALIZED VIEW v FORCE")
    assert late() == {}


@pytest.mark.variants
@pytest.mark.parametrize("parallelism", [1, 2])
def test_a_window_skips_an_overflow_and_gains_an_aggregate(api, parallelism):
    query = """SELECT k, SUM(n) AS s {} FROM TUMBLE(TABLE t, DESCRIPTOR(at), INTERVAL '1' HOUR)
        GROUP BY window_start, window_end, k"""
    settings = f"SET 'parallelism.default' = '{parallelism}';"
    api.sql(f"""{settings}
        CREATE TABLE t (k INT, n BIGINT, at TIMESTAMP(3), WATERMARK FOR at AS at);
        CREATE MATERIALIZED VIEW v ON ERROR SKIP AS {query.format("")}""")

    def insert(hour, *rows):
        values = (f"({k}, {n}, TIMESTAMP '2026-01-01 0{hour}:30:00')" for k, n in rows)
        api.sql(f"INSERT INTO t VALUES {', '.join(values)}; FLUSH")

    insert(0, (0, 1))
    insert(1, (1, 2), (2, 3), (3, 2**62), (3, 2**62))
    wider = query.format(", SUM(k) AS ks, MAX(n) AS most, COUNT(DISTINCT n) AS c")
    api.sql(f"{settings} ALTER MATERIALIZED VIEW v KEEP STATE AS {wider}")
    insert(1, (2, 1))
    insert(2, (9, 9))
    expected = [[0, 1, None, None, None], [1, 2, None, None, 0], [2, 4, 2, 1, 1]]
    assert read(api, "SELECT * FROM v")[0] == expected
    assert [row["k"] for row in failing(api)] == [3]


def test_a_table_named_errors_keeps_its_list_of_columns(rainstorm):
    with Database(rainstorm).connect() as connection:
        connection.execute("CREATE TABLE errors (a INT, b INT); INSERT INTO errors VALUES (1, 2)")
        connection.execute("BEGIN; DECLARE c CURSOR FOR SUBSCRIBE errors (b)")
        assert connection.execute("FETCH 1 c").fetchone()[2:] == (2,)


def test_the_examples_of_the_manual(api):
    def shown(value):
        return value if isinstance(value, str) else json.dumps(value).replace("null", "NULL")

    pages = ("sql/view-errors.md", "sql/recursive-views.md", "guides/recipes.md")
    text = "".join((Path(__file__).parents[2] / "docs" / page).read_text() for page in pages)
    examples = re.findall(r"```sql service\n([^`]*)```\n\n```text\n([^`]*)```", text)
    assert len(examples) == 6
    for script, output in examples:
        assert [" | ".join(map(shown, row)) for row in api.sql(script)] == output.splitlines()
