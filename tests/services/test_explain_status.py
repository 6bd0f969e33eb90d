"""EXPLAIN STATUS names the mistake that has been planted in a view or a job."""

import json
from contextlib import suppress

from host import wait_until

COLUMNS = "n INT, ts TIMESTAMP(3), WATERMARK FOR ts AS ts"
ROW = {"n": 1, "ts": "2026-01-01 10:00:30"}


def counts(table):
    return f"SELECT COUNT(*) AS n FROM TUMBLE({table}, ts, INTERVAL '1' MINUTE) GROUP BY window_end"


def files(rainstorm, name, rows, columns=COLUMNS, options=""):
    path = rainstorm.directory / name
    if rows:
        path.mkdir()
        (path / "1.json").write_text("".join(json.dumps(row) + "\n" for row in rows))
    rainstorm.sql(f"""CREATE TABLE {name} ({columns}) WITH ('connector' = 'filesystem',
      'path' = '{path}', 'format' = 'json', 'source.monitor-interval' = '1 s'{options})""")


def expect(rainstorm, name, *parts):
    def text():
        return "\n".join(row["status"] for row in rainstorm.sql(f"EXPLAIN STATUS {name}"))

    with suppress(TimeoutError):
        wait_until("the cause is known", lambda: parts[0] in text())
    found = text()
    print(found, end="\n\n")
    assert [part for part in parts if part not in found] == []


def test_each_mistake_in_a_view_is_named(rainstorm):
    rainstorm.start_cluster()
    files(rainstorm, "misspelt", [])
    files(rainstorm, "good", [ROW] * 2000)
    files(rainstorm, "skipped", [{"n": 1, "ts": "noon"}], options=", 'on-error' = 'skip'")
    computed = "s STRING, ts AS TRY_CAST(s AS TIMESTAMP(3)), WATERMARK FOR ts AS ts"
    files(rainstorm, "untimed", [{"s": "noon"}] * 3, computed)
    rainstorm.sql(
        "CREATE TABLE t (n INT); CREATE MATERIALIZED VIEW input AS SELECT 6 / n AS n FROM t"
    )
    cases = {
        "no_path": ("SELECT n FROM misspelt", "does not exist", "'path'"),
        "filtered": ("SELECT n FROM good WHERE n > 5", "passed 0 of 2000 rows", "n > 5"),
        "unparsed": (counts("skipped"), "1 row that did not parse"),
        "no_time": (counts("untimed"), "3 rows whose event time is NULL or did not parse"),
        "waiting": (counts("good"), "reaches 2026-01-01 10:01:00", "at 2026-01-01 10:00:30"),
        "starved": ("SELECT n FROM input", "'input', which has failed", "zero"),
    }
    for name, (query, *_) in cases.items():
        rainstorm.sql(f"CREATE MATERIALIZED VIEW {name} AS {query}")
    rainstorm.sql("INSERT INTO t VALUES (0)")
    for name, (_, *parts) in cases.items():
        expect(rainstorm, name, *parts)
    rainstorm.sql("ALTER MATERIALIZED VIEW waiting SUSPEND")
    expect(rainstorm, "MATERIALIZED VIEW waiting", "ALTER MATERIALIZED VIEW waiting RESUME")
    assert "no materialized view, sink, source or job" in rainstorm.error("EXPLAIN STATUS nothing")


def test_a_quiet_partition_is_named(broker, rainstorm):
    topic = broker.topic(2)
    broker.send(topic, [json.dumps(ROW)], partition=0)
    rainstorm.start_cluster()
    rainstorm.sql(f"""CREATE TABLE t ({COLUMNS}) WITH ('connector' = 'kafka', 'topic' = '{topic}',
        'format' = 'json', 'properties.bootstrap.servers' = '{broker.address}',
        'scan.startup.mode' = 'earliest-offset');
      CREATE MATERIALIZED VIEW v AS {counts("t")}""")
    expect(rainstorm, "v", "1' holds the watermark of 't' back", "idle-timeout")


def test_the_busiest_operator_is_named(rainstorm):
    rainstorm.start_cluster()
    script = """SET 'parallelism.default' = '1';
      CREATE TABLE g (s STRING) WITH ('connector' = 'datagen', 'rows-per-second' = '100000000');
      CREATE TABLE o (s STRING) WITH ('connector' = 'blackhole');
      INSERT INTO o SELECT MD5(REPEAT(s, 50)) FROM g"""
    rainstorm.submit("slow", script)
    expect(rainstorm, "slow", "Project in stage 0 is the bottleneck", "parallelism")


def test_an_outage_is_named_for_a_source_and_for_its_sink(rainstorm, postgres):
    postgres.sql("CREATE TABLE t (id int PRIMARY KEY)")
    rainstorm.start_cluster()
    rainstorm.sql(f"CREATE SOURCE shop {postgres.source()} FOR ALL TABLES")
    rainstorm.sql("CREATE SINK s FROM shop.t WITH ('connector' = 'blackhole')")
    expect(rainstorm, "shop", "it mirrors 1 table")
    postgres.stop()
    expect(rainstorm, "SOURCE shop", "check its database")
    expect(rainstorm, "SINK s", "table 'shop.t', which is waiting for its database")


def test_the_slowest_table_is_named_with_local_times(rainstorm):
    rainstorm.start_cluster()
    columns = "(ts TIMESTAMP_LTZ(3), WATERMARK FOR ts AS ts) APPEND ONLY"
    rainstorm.sql(f"""SET 'table.local-time-zone' = 'America/New_York';
      CREATE TABLE busy {columns}; CREATE TABLE quiet {columns};
      CREATE MATERIALIZED VIEW v AS {counts("(SELECT * FROM busy UNION ALL SELECT * FROM quiet)")};
      CREATE MATERIALIZED VIEW above AS SELECT * FROM v;
      INSERT INTO busy VALUES (TIMESTAMP '2026-01-01 11:00:00');
      INSERT INTO quiet VALUES (TIMESTAMP '2026-01-01 10:00:30'); FLUSH;
      INSERT INTO quiet VALUES (TIMESTAMP '2026-01-01 09:00:00'); FLUSH""")
    times = "reaches 2026-01-01 10:01:00.000, and it is at 2026-01-01 10:00:30"
    expect(rainstorm, "v", times, "table 'quiet' has the lowest watermark", "idle-timeout")
    expect(rainstorm, "above", "its input 'v' lacks 1 late row")
