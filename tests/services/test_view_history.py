"""Views over logs: a build reads the backlog, and no rebuild loses rows that have expired."""

import pytest
from api import Api, json_lines, result
from confluent_kafka import TopicPartition
from host import wait_until
from test_kafka_source import administer

FRESH = "FRESHNESS = INTERVAL '0.1' SECOND"
STORED = "/*+ OPTIONS('scan.bounded.mode' = 'latest-offset') */"
STATES = "SELECT name, state FROM rainstorm.materialized_views ORDER BY name"
# It takes many checkpoints to compute.
SLOW_COUNT = "COUNT(DISTINCT MD5(CAST(n AS STRING)))"


def warnings(api, sql):
    return " ".join(result(api.run(sql))["warnings"])


def test_a_view_keeps_the_history_of_an_http_table(rainstorm):
    rainstorm.start_cluster()
    api = Api.of(rainstorm)
    api.sql(f"""CREATE TABLE t (n BIGINT) WITH ('connector' = 'http', 'retention' = '1 s');
        CREATE TABLE shops (name STRING); INSERT INTO shops VALUES ('north');
        CREATE MATERIALIZED VIEW names {FRESH} AS SELECT UPPER(name) AS name FROM shops;
        CREATE MATERIALIZED VIEW v {FRESH} AS
        SELECT name, COUNT(*) AS c FROM t CROSS JOIN names GROUP BY name""")
    result(api.post("t", json_lines(range(5))))
    wait_until("the view has the rows", lambda: api.sql("SELECT * FROM v") == [["NORTH", 5]])
    wait_until("the rows expire", lambda: api.sql(f"SELECT * FROM t {STORED}") == [])
    assert "REFRESH MATERIALIZED VIEW v FORCE" in api.run("REFRESH MATERIALIZED VIEW v").text
    assert "stale" not in warnings(api, "INSERT INTO shops SELECT 'none' WHERE FALSE")

    assert "'v' is now stale" in warnings(api, "INSERT OVERWRITE shops VALUES ('south')")
    for is_restarted in (False, True):
        if is_restarted:
            rainstorm.kill_node("m1")
            rainstorm.start_node("m1")
            api = Api.of(rainstorm)
        wait_until(
            "the view is stale",
            lambda: (
                [list(it.values()) for it in rainstorm.sql(STATES)]
                == [["names", "running"], ["v", "stale"]]
            ),
        )
        read = result(api.run("SELECT * FROM v"))
        assert read["rows"] == [["NORTH", 5]]
        assert "from offset 5 instead of 0" in read["warnings"][0]

    api.sql("ALTER TABLE t SET ('retention' = '1 h')")
    result(api.post("t", json_lines(range(2))))
    assert api.sql("REFRESH MATERIALIZED VIEW v FORCE; SELECT * FROM v") == [["SOUTH", 2]]
    # The new build has lost nothing, so it can be rebuilt.
    assert "stale" not in warnings(api, "INSERT OVERWRITE shops VALUES ('west')")
    wait_until("the view is rebuilt", lambda: api.sql("SELECT * FROM v") == [["WEST", 2]])


@pytest.mark.long
def test_a_build_reads_the_backlog_of_an_http_table_and_of_files(rainstorm):
    rainstorm.start_cluster()
    api, rows = Api.of(rainstorm), 25_000
    (rainstorm.directory / "log.json").write_text(json_lines(range(rows)) + '{"n": ')
    (rainstorm.directory / "once.json").write_text(json_lines(range(rows)))
    file = "'connector' = 'filesystem', 'format' = 'json', 'path'"
    rainstorm.sql(f"""CREATE TABLE posted (n BIGINT) WITH ('connector' = 'http');
        CREATE TABLE log (n BIGINT) WITH ({file} = 'log.json', 'source.follow' = 'true');
        CREATE TABLE watched (n BIGINT) WITH ({file} = 'new', 'source.monitor-interval' = '1 s');
        CREATE TABLE changes (n BIGINT) WITH ({file.replace("json", "debezium-json")} = 'changes',
          'source.monitor-interval' = '1 s');
        CREATE TABLE once (n BIGINT) WITH ({file} = 'once.json')""")
    result(api.post("posted", json_lines(range(rows))))
    files = {
        "watched": ("new", json_lines(range(rows))),
        "changes": ("changes", "".join(f'{{"op":"c","after":{{"n":{n}}}}}\n' for n in range(rows))),
    }
    for table in ("posted", "log", "once", *files):
        if table in files:
            directory, text = files[table]
            (rainstorm.directory / directory).mkdir()
            (rainstorm.directory / directory / "rows.json").write_text(text)
        create = f"CREATE MATERIALIZED VIEW v {FRESH} AS SELECT {SLOW_COUNT} AS c FROM {table}"
        for build in (create, "REFRESH MATERIALIZED VIEW v"):
            assert api.sql(f"{build}; SELECT * FROM v") == [[rows]], build
        api.sql("DROP MATERIALIZED VIEW v")


def test_a_view_reads_the_backlog_of_a_topic_and_keeps_its_history(broker, rainstorm):
    topic, rows = broker.topic(partitions=2), 30_000
    broker.send(topic, json_lines(range(rows)).splitlines(), partition=0)
    rainstorm.start_cluster()
    api = Api.of(rainstorm)
    api.sql(f"""CREATE TABLE t (n BIGINT) WITH ('connector' = 'kafka', 'topic' = '{topic}',
        'properties.bootstrap.servers' = '{broker.address}', 'format' = 'json',
        'scan.startup.mode' = 'earliest-offset')""")
    create = f"CREATE MATERIALIZED VIEW v {FRESH} AS SELECT {SLOW_COUNT} AS c FROM t"
    for build in (create, "REFRESH MATERIALIZED VIEW v"):
        assert api.sql(f"{build}; SELECT * FROM v") == [[rows]], build
    api.sql(f"""CREATE MATERIALIZED VIEW latest {FRESH} AS SELECT COUNT(*) AS c
        FROM t /*+ OPTIONS('scan.startup.mode' = 'latest-offset') */""")
    broker.send(topic, ['{"n": -1}'], partition=1)
    assert f"offset 1 of {topic}-1" in api.run("REFRESH MATERIALIZED VIEW latest").text

    administer(broker, "delete_records", TopicPartition(topic, 0, rows - 1))
    assert f"offset {rows - 1} of {topic}-0" in api.run("REFRESH MATERIALIZED VIEW v").text
    wait_until("the view continues", lambda: api.sql("SELECT * FROM v") == [[rows + 1]])
    assert api.sql("ALTER MATERIALIZED VIEW v REFRESH FORCE; SELECT * FROM v") == [[2]]
