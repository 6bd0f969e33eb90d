"""Views are replaced over inputs that forget, and sinks keep other systems current."""

import json
import re
from concurrent.futures import ThreadPoolExecutor

import psycopg
import pytest
from api import Api, result
from confluent_kafka import TopicPartition
from database import Database
from host import HERE, wait_until
from test_kafka_source import administer
from test_view_history import FRESH, STORED

SUMS = "SELECT k, SUM(n) AS s FROM t GROUP BY k"
OVER_TWIN = SUMS.replace("FROM t", "FROM twin")
WINDOWS = """SELECT k, {} AS s FROM TABLE(TUMBLE(TABLE t, DESCRIPTOR(ts), INTERVAL '1' MINUTE))
    GROUP BY window_start, window_end, k"""


def post(api, *rows):
    lines = ({"k": k, "n": n, "text": text, "ts": f"2020-01-01 {at}"} for k, n, text, at in rows)
    result(api.post("t", "\n".join(map(json.dumps, lines))))


def expired(rainstorm, **views):
    """Returns a cluster with views of three rows that their table no longer has."""
    rainstorm.start_cluster()
    api = Api.of(rainstorm)
    api.sql("""CREATE TABLE t (k INT, n BIGINT, text STRING, ts TIMESTAMP(3),
        WATERMARK FOR ts AS ts) WITH ('connector' = 'http', 'retention' = '1 s')""")
    for name, query in views.items():
        api.sql(f"CREATE MATERIALIZED VIEW {name} {FRESH} AS {query}")
    post(api, (1, 1, "1", "00:00:01"), (1, 2, "2", "00:00:02"), (2, 5, "3", "00:01:02"))
    wait_until("the rows expire", lambda: api.sql(f"SELECT * FROM t {STORED}") == [])
    return api


def replaced(api, view, query, clause=""):
    statement = f"CREATE OR REPLACE MATERIALIZED VIEW {view} {FRESH} {clause} AS {query}"
    return sorted(api.sql(f"{statement}; SELECT * FROM {view}"), key=str)


def test_a_change_above_the_state_needs_no_input(rainstorm):
    both = "SELECT k, SUM(n) AS s, COUNT(*) AS c FROM t GROUP BY k"
    api = expired(rainstorm, v=both, w=WINDOWS.format("SUM(n)"), p="SELECT k, n FROM t")
    assert replaced(api, "v", f"{both} HAVING k > 1") == [[2, 5, 1]]
    assert replaced(api, "v", f"{both} HAVING COUNT(*) > 1") == [[1, 3, 2]]
    assert replaced(api, "v", f"{SUMS} ORDER BY s DESC LIMIT 1") == [[2, 5]]
    assert replaced(api, "v", f"{SUMS} ORDER BY s LIMIT 1") == [[1, 3]]
    assert replaced(api, "v", SUMS) == [[1, 3], [2, 5]]
    assert replaced(api, "w", WINDOWS.format("2 * SUM(n)")) == [[1, 6]]
    assert replaced(api, "p", "SELECT n + k AS n FROM t WHERE k = 1") == [[2], [3]]
    for query, clause in [
        (SUMS.replace("SUM", "MAX"), "the aggregate max(n) is new"),
        (SUMS.replace("GROUP", "WHERE n > 1 GROUP"), "the WHERE condition below GROUP BY k"),
    ]:
        refusal = api.run(f"ALTER MATERIALIZED VIEW v AS {query}").text
        assert clause in refusal
        assert "from offset 3 instead of 0" in refusal

    rainstorm.kill_node("m1")
    rainstorm.start_node("m1")
    api = Api.of(rainstorm)
    wait_until("the master leads", lambda: api.run("SELECT * FROM v").ok)
    post(api, (1, 10, "4", "00:03:00"))
    expected = {"v": [[1, 13], [2, 5]], "w": [[1, 6], [2, 10]], "p": [[2], [3], [11]]}
    for view, rows in expected.items():
        wait_until(view, lambda: sorted(api.sql(f"SELECT * FROM {view}")) == rows)  # noqa: B023


@pytest.mark.shared_cluster
def test_another_way_to_a_log_must_have_its_history(rainstorm):
    over_rows = SUMS.replace("FROM t", "FROM early")
    api = expired(rainstorm, early="SELECT k, n FROM t", v=SUMS, w=over_rows)
    api.sql(f"CREATE MATERIALIZED VIEW late {FRESH} AS SELECT k, n FROM t")
    api.sql(f"CREATE MATERIALIZED VIEW later {FRESH} AS SELECT k, n FROM late")
    api.sql("ALTER TABLE t RENAME TO u")
    for view, source in [("v", "late"), ("v", "later"), ("w", "late"), ("w", "u")]:
        query = SUMS.replace("FROM t", f"FROM {source}")
        refusal = api.run(f"ALTER MATERIALIZED VIEW {view} AS {query}").text
        assert "u' from offset 3 instead of 0" in refusal
    api.sql("CREATE TABLE twin LIKE u")
    from_twin = api.run(f"ALTER MATERIALIZED VIEW w AS {OVER_TWIN}")
    assert "twin' from offset 3 instead of 0" in from_twin.text
    # Both tables read one stored log, so the state is kept.
    assert replaced(api, "v", OVER_TWIN) == [[1, 3], [2, 5]]
    assert "would lose their history" in api.run("REFRESH MATERIALIZED VIEW v").text
    branches = "SELECT k FROM early UNION ALL SELECT k FROM {}".format
    api.sql(f"CREATE MATERIALIZED VIEW branches {FRESH} AS {branches('v')}")
    one_moves = api.run(f"ALTER MATERIALIZED VIEW branches AS {branches('late')}")
    assert "u' from offset 3 instead of 0" in one_moves.text
    api.sql(f"ALTER MATERIALIZED VIEW branches AS {branches('early')}")
    for moved in (branches("u"), "SELECT early.k FROM early JOIN late USING (k)"):
        refusal = api.run(f"ALTER MATERIALIZED VIEW branches AS {moved}").text
        assert "u' from offset 3 instead of 0" in refusal
    api.sql("DROP MATERIALIZED VIEW branches")
    assert replaced(api, "v", over_rows) == [[1, 3], [2, 5]]
    # It still reads `early`, and gains another input.
    both = SUMS.replace("FROM t", "FROM (SELECT k, s AS n FROM v UNION ALL SELECT k, n FROM u)")
    assert replaced(api, "w", both) == [[1, 3], [2, 5]]


@pytest.mark.shared_cluster
def test_an_http_table_loses_a_column_under_its_view(rainstorm):
    api = expired(rainstorm, v=SUMS)
    api.sql("ALTER TABLE t SET ('retention' = '1 h')")
    post(api, (1, 10, "stored", "00:03:00"))
    api.sql("ALTER TABLE t DROP COLUMN text")
    result(api.post("t", '{"k": 2, "n": 20, "ts": "2020-01-01 00:04:00"}'))
    assert api.sql("FLUSH; SELECT * FROM v ORDER BY k") == [[1, 13], [2, 25]]
    rows = api.sql(f"SELECT k, n, MINUTE(ts) FROM t {STORED} ORDER BY k")
    assert rows == [[1, 10, 3], [2, 20, 4]]
    again = """DROP MATERIALIZED VIEW v;
        CREATE OR REPLACE TABLE t (k INT, n BIGINT, ts TIMESTAMP(3)) WITH ('connector' = 'http');
        ALTER TABLE t ADD text INT"""
    assert "the dropped column 'text'" in api.run(again).text


def test_keep_state_gets_a_view_past_a_bad_message(rainstorm):
    query = "SELECT k, SUM(CAST(text AS INT)) AS s FROM t GROUP BY k"
    api = expired(rainstorm, v=query)
    post(api, (1, 0, "bad", "00:02:00"), (1, 0, "10", "00:02:01"))
    state = "SELECT state FROM rainstorm.materialized_views"
    wait_until("the view fails", lambda: api.sql(state) == [["failed"]])
    tolerant = query.replace("CAST", "TRY_CAST")
    assert "KEEP STATE" in api.run(f"ALTER MATERIALIZED VIEW v AS {tolerant}").text
    other = f"ALTER MATERIALIZED VIEW v KEEP STATE AS {tolerant}, text"
    assert "KEEP STATE is not possible" in api.run(other).text
    api.sql("CREATE TABLE u (k INT, text STRING) WITH ('connector' = 'http')")
    other = f"ALTER MATERIALIZED VIEW v KEEP STATE AS {tolerant.replace('FROM t', 'FROM u')}"
    assert "has not read table 'u'" in api.run(other).text
    assert replaced(api, "v", tolerant, "KEEP STATE") == [[1, 13], [2, 3]]
    assert api.sql(state) == [["running"]]


def test_a_draft_of_a_topic_is_compared_at_equal_offsets(broker, rainstorm):
    topic = broker.topic(partitions=2)
    lines = [json.dumps({"k": n % 2, "n": n}) for n in range(100)]
    broker.send(topic, lines, partition=0)
    rainstorm.start_cluster()
    api = Api.of(rainstorm)
    api.sql(f"""CREATE TABLE t (k INT, n BIGINT) WITH ('connector' = 'kafka', 'topic' = '{topic}',
        'properties.bootstrap.servers' = '{broker.address}', 'format' = 'json',
        'scan.startup.mode' = 'earliest-offset');
        CREATE MATERIALIZED VIEW v FRESHNESS = INTERVAL '5' SECOND AS {SUMS}""")
    api.sql(f"CREATE TABLE twin LIKE t; CREATE MATERIALIZED VIEW moved {FRESH} AS {OVER_TWIN}")
    assert replaced(api, "moved", SUMS) == [[0, 2450], [1, 2500]]
    other, by_name = broker.topic(), broker.address.replace("127.0.0.1", "localhost")
    assert by_name != broker.address
    api.sql(f"""CREATE TABLE other WITH ('topic' = '{other}') LIKE t;
        CREATE TABLE by_name WITH ('properties.bootstrap.servers' = '{by_name}') LIKE t;
        CREATE TABLE both_topics WITH ('topic' = '{topic};{other}') LIKE t""")
    administer(broker, "delete_records", TopicPartition(topic, 0, 100))
    for table in ("twin", "by_name", "both_topics"):
        query = SUMS.replace("FROM t", f"FROM {table}")
        refusal = api.run(f"ALTER MATERIALIZED VIEW v AS {query}").text
        assert f"{table}' from offset 100 of {topic}-0 instead of 0" in refusal
    assert replaced(api, "moved", SUMS.replace("FROM t", "FROM other")) == []
    api.sql("DROP MATERIALIZED VIEW moved")
    api.sql(f"""CREATE MATERIALIZED VIEW draft REPLACES v {FRESH} AS
        SELECT k, SUM(n) + k AS s FROM t GROUP BY k""")
    for partition in (0, 1, 0):
        broker.send(topic, lines, partition=partition)
        (old, new) = api.sql("SHOW DIFF draft")
        assert (old[:2], new) == (["-U", 1], ["+U", 1, old[2] + 1])
    address = broker.address.replace("127.0.0.1", "localhost")
    api.sql(f"""ALTER MATERIALIZED VIEW draft APPLY;
        ALTER TABLE t SET ('properties.bootstrap.servers' = '{address}')""")
    broker.send(topic, lines, partition=1)
    expected = [[0, 5 * 2450], [1, 5 * 2500 + 1]]
    wait_until("the view continues", lambda: api.sql("SELECT * FROM v ORDER BY k") == expected)
    broker.send(topic, ["not JSON", '{"k": 2, "n": 7}'], partition=1)
    state = "SELECT state FROM rainstorm.materialized_views"
    wait_until("the view fails", lambda: api.sql(state) == [["failed"]])
    api.sql("ALTER TABLE t SET ('on-error' = 'skip')")
    expected.append([2, 9])
    wait_until("the view recovers", lambda: api.sql("SELECT * FROM v ORDER BY k") == expected)
    refusal = api.run("ALTER TABLE t SET ('topic' = 'other')").text
    assert "materialized view 'v'" in refusal


def test_a_cancelled_replacement_changes_nothing(rainstorm):
    database = Database(rainstorm)
    with database.connect() as connection, database.connect() as other:
        connection.execute("""CREATE TABLE t (n BIGINT); INSERT INTO t VALUES (1);
            CREATE TABLE slow (n BIGINT) WITH ('connector' = 'datagen', 'rows-per-second' = '1',
              'number-of-rows' = '1000');
            CREATE MATERIALIZED VIEW v AS SELECT SUM(n) AS s FROM t""")
        slow = "CREATE OR REPLACE MATERIALIZED VIEW v AS SELECT COUNT(*) AS s FROM slow"

        def jobs():
            listed = other.execute("SHOW JOBS").fetchall()
            return sum(job[0].startswith("view-") and job[1] == "running" for job in listed)

        with ThreadPoolExecutor() as threads:
            statement = threads.submit(connection.execute, slow)
            wait_until("both versions run", lambda: jobs() == 2)
            assert other.execute("SELECT * FROM v").fetchall() == [(1,)]
            connection.cancel_safe()
            with pytest.raises(psycopg.errors.QueryCanceled):
                statement.result()
        wait_until("the new version is gone", lambda: jobs() == 1)
        connection.execute("INSERT INTO t VALUES (2)")
        assert connection.execute("SELECT * FROM v").fetchall() == [(3,)]
        assert len(connection.execute("SHOW MATERIALIZED VIEWS").fetchall()) == 1


def test_a_sink_keeps_a_table_in_postgresql_current(rainstorm, postgres):
    postgres.sql("CREATE TABLE sums (k int PRIMARY KEY, s bigint)")
    rainstorm.start_cluster()
    rainstorm.sql(f"""CREATE TABLE t (id INT PRIMARY KEY, k INT, n BIGINT);
        INSERT INTO t VALUES (1, 1, 1), (2, 1, 2), (3, 2, 5);
        CREATE MATERIALIZED VIEW v AS {SUMS}; CREATE SINK out FROM v {postgres.jdbc("sums")}""")

    def arrives(rows):
        wait_until(str(rows), lambda: postgres.sql("SELECT * FROM sums ORDER BY k") == rows)

    arrives([(1, 3), (2, 5)])
    rainstorm.sql(f"ALTER MATERIALIZED VIEW v AS {SUMS} HAVING SUM(n) > 3")
    arrives([(2, 5)])
    rainstorm.sql("ALTER SINK out SUSPEND; UPDATE t SET n = 7 - n; REFRESH MATERIALIZED VIEW v")
    rainstorm.kill_node("m1")
    rainstorm.start_node("m1")
    rainstorm.sql("ALTER SINK out RESUME")
    arrives([(1, 11)])


def test_the_first_example_of_the_readme(rainstorm, postgres):
    postgres.sql("""CREATE TABLE customers (id int PRIMARY KEY, country text);
        CREATE TABLE orders (id serial PRIMARY KEY, customer_id int, amount numeric(8, 2));
        INSERT INTO customers VALUES (1, 'NL'), (2, 'PE');
        INSERT INTO orders (customer_id, amount)
        SELECT 1 + n / 11, 2 FROM generate_series(1, 19) n""")
    example = re.search(
        r"```sql service\n(CREATE SOURCE.*?)```", (HERE.parents[1] / "README.md").read_text(), re.S
    )[1]
    example = example.replace("5432", str(postgres.port)).replace("'shop'", "'postgres'")
    source, view, change, _ = example.split(";")
    rainstorm.master_flags = ["--dialect", "postgres"]
    rainstorm.start_cluster()
    api = Api.of(rainstorm)
    assert api.run(f"{source}; {view}").json()["warnings"] == []
    assert all(line.startswith("kept") for (line,) in api.sql(f"EXPLAIN {change}"))
    assert api.run(change).json()["warnings"] == []
    query = "SELECT country, CAST(total AS INT), CAST(mean AS INT) FROM revenue ORDER BY 1"
    assert api.sql(query) == [["NL", 20, 2]]
    postgres.sql("INSERT INTO orders (customer_id, amount) VALUES (2, 12)")
    wait_until("the order arrives", lambda: api.sql(query) == [["NL", 20, 2], ["PE", 30, 3]])
