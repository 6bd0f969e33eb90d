"""Watermarks, alignment, lag and committed offsets of jobs that read Kafka."""

import json
import signal
from collections.abc import Iterable
from contextlib import closing
from typing import Any

import pytest
from broker import Broker
from host import wait_until
from kafka import KafkaConsumer, TopicPartition
from kafka.admin import NewPartitions, NewTopic
from program import Rainstorm

ALIGNED = """, 'scan.watermark.alignment.group' = 'g', 'scan.watermark.alignment.max-drift' = '1s',
  'scan.watermark.alignment.update-interval' = '1 min'"""


def table(name: str, broker: Broker, topic: str, more: str = "", start: str = "earliest") -> str:
    return f"""
        CREATE TEMPORARY TABLE {name} (
          n BIGINT, ts AS TO_TIMESTAMP_LTZ(n, 0), WATERMARK FOR ts AS ts
        ) WITH (
          'connector' = 'kafka', 'topic' = '{topic}', 'format' = 'json',
          'properties.bootstrap.servers' = '{broker.address}', 'properties.group.id' = '{topic}',
          'scan.startup.mode' = '{start}-offset'{more});"""


def count_minutes(source: str) -> str:
    """Writes the number of rows in each minute to the table `counts`."""
    return f"""
        INSERT INTO counts SELECT COUNT(*)
        FROM TABLE(TUMBLE(TABLE {source}, DESCRIPTOR(ts), INTERVAL '1' MINUTE))
        GROUP BY window_start, window_end;"""


def send(broker: Broker, topic: str, partition: int, seconds: Iterable[int]) -> None:
    broker.send(topic, [json.dumps({"n": n}) for n in seconds], partition=partition)


def numbers(broker: Broker, topic: str, at_least: int) -> list[int]:
    return [json.loads(it.value)["n"] for it in broker.records(topic, at_least)]


def committed(broker: Broker, topic: str, partitions: int) -> list[int | None]:
    with closing(KafkaConsumer(bootstrap_servers=broker.address, group_id=topic)) as consumer:
        return [consumer.committed(TopicPartition(topic, it)) for it in range(partitions)]


def source(rainstorm: Rainstorm, name: str) -> dict[str, Any]:
    rows = rainstorm.sql(f"SELECT * FROM rainstorm.sources WHERE source = '{name}'")
    return rows[0] if rows else {}


@pytest.mark.variants
@pytest.mark.parametrize("parallelism", [1, 2, 5])
def test_no_row_of_a_backlog_is_late_and_an_empty_partition_is_idle(broker, rainstorm, parallelism):
    events, counts = broker.topic(3), broker.topic()
    send(broker, events, 0, (n // 20 for n in range(20 * 1202)))
    send(broker, events, 1, range(1200))
    rainstorm.start_cluster()
    script = f"SET 'parallelism.default' = '{parallelism}';"
    script += table("events", broker, events, ", 'scan.watermark.idle-timeout' = '100 ms'")
    rainstorm.submit("count", script + table("counts", broker, counts) + count_minutes("events"))
    assert numbers(broker, counts, 20) == [21 * 60] * 20
    assert rainstorm.job("count")["late_rows"] == 0


def test_a_partition_that_appears_while_a_job_is_stopped_is_not_late(broker, rainstorm):
    events, counts = broker.topic(2), broker.topic()
    rainstorm.start_cluster(workers=2)
    script = table("events", broker, events) + table("counts", broker, counts)
    script += count_minutes("events")
    for partition in range(2):
        send(broker, events, partition, range(90))
    rainstorm.submit("count", "SET 'parallelism.default' = '4';" + script)
    assert numbers(broker, counts, 1) == [120], "subtasks without partitions hold nothing back"
    rainstorm.run("savepoint", "count")
    rainstorm.run("cancel", "count")
    assert committed(broker, events, 2) == [90, 90]

    with broker.admin() as admin:
        admin.create_partitions({events: NewPartitions(3)})
    for partition in range(3):
        send(broker, events, partition, range(90, 200))
    rainstorm.submit("count", "SET 'parallelism.default' = '3';" + script, "--restore")
    assert numbers(broker, counts, 3) == [120, 60 + 90, 180]


def test_a_deleted_topic_of_a_pattern_is_idle_until_it_returns(broker, rainstorm):
    kept, gone, counts = broker.topic(), broker.topic(2), broker.topic()
    send(broker, kept, 0, range(130))
    send(broker, gone, 0, range(70))
    send(broker, gone, 1, range(70))
    rainstorm.start_cluster()
    script = table("events", broker, f"{kept}|{gone}").replace("'topic'", "'topic-pattern'")
    rainstorm.submit("count", script + table("counts", broker, counts) + count_minutes("events"))
    assert numbers(broker, counts, 1) == [180]
    with broker.admin() as admin:
        admin.delete_topics([gone])
        assert numbers(broker, counts, 2) == [180, 80]
        admin.create_topics([NewTopic(gone, 1, 1)])
    # The new topic has fewer partitions, and more messages than the old one.
    send(broker, gone, 0, range(130, 250))
    wait_until("it is read", lambda: source(rainstorm, "events").get("rows_read", 0) >= 390)
    send(broker, kept, 0, range(130, 250))
    assert numbers(broker, counts, 4) == [180, 80, 110, 120]


def test_a_bounded_job_commits_its_last_offsets_before_the_program_exits(broker, rainstorm):
    events, copies = broker.topic(2), broker.topic()
    send(broker, events, 0, range(5))
    send(broker, events, 1, range(7))
    script = table("events", broker, events, ", 'scan.bounded.mode' = 'latest-offset'")
    rainstorm.sql(
        script + table("copies", broker, copies) + "INSERT INTO copies SELECT n FROM events"
    )
    assert committed(broker, events, 2) == [5, 7]


@pytest.mark.long
def test_alignment_pauses_a_partition_on_another_worker(broker, rainstorm):
    events, counts, rows = broker.topic(2), broker.topic(), 60_000
    send(broker, events, 0, range(rows))
    send(broker, events, 1, range(10))
    rainstorm.start_cluster(workers=2)
    script = "SET 'parallelism.default' = '4';" + table("events", broker, events, ALIGNED)
    rainstorm.submit("count", script + table("counts", broker, counts) + count_minutes("events"))
    wait_until("reading begins", lambda: source(rainstorm, "events").get("rows_read", 0) > 10)
    rainstorm.run("savepoint", "count")

    def is_accounted_for() -> bool:
        row = source(rainstorm, "events")
        return bool(row["rows_read"] + (row.get("lag_records") or 0) == rows + 10)

    wait_until("the lag is known", is_accounted_for)
    assert source(rainstorm, "events")["lag_records"] > rows // 2
    send(broker, events, 1, range(10, rows))
    assert numbers(broker, counts, 999) == [120] * 999
    wait_until("there is no lag", lambda: rainstorm.job("count").get("lag_records") == 0)


def test_the_latest_offsets_survive_a_failover_without_a_checkpoint(broker, rainstorm):
    events, copies = broker.topic(), broker.topic()
    send(broker, events, 0, [1])
    rainstorm.start_cluster()
    script = "SET 'execution.checkpointing.interval' = '0';"
    script += table("events", broker, events, start="latest") + table("copies", broker, copies)
    script += "INSERT INTO copies SELECT n FROM events"
    rainstorm.submit("copy", script)
    rainstorm.wait_for_state("copy", "running")
    rainstorm.close()
    send(broker, events, 0, [2])
    rainstorm.start_node("m1")
    rainstorm.start_node("w1")
    assert numbers(broker, copies, 1) == [2]


def test_a_job_that_waits_for_its_broker_says_so_and_can_be_cancelled(own_broker, rainstorm):
    broker = own_broker
    script = table("events", broker, broker.topic())
    script += "CREATE TEMPORARY TABLE nothing (n BIGINT) WITH ('connector' = 'blackhole');"
    broker.kill()
    rainstorm.start_cluster()
    rainstorm.submit("copy", script + "INSERT INTO nothing SELECT n FROM events")
    wait_until("the cause is shown", lambda: broker.address in rainstorm.job("copy")["error"])
    assert "waiting for the splits of table 'events'" in rainstorm.job("copy")["error"]
    rainstorm.run("cancel", "copy")
    assert rainstorm.job("copy")["state"] == "cancelled"


def test_a_broker_that_hangs_does_not_advance_the_watermark(own_broker, rainstorm):
    topic = own_broker.topic()
    rainstorm.start_cluster()
    events = table("t", own_broker, topic, ", 'scan.watermark.idle-advance' = '100 ms'")
    rainstorm.sql(f"""{events.replace("TEMPORARY", "")} CREATE MATERIALIZED VIEW v AS
        SELECT COUNT(*) AS n FROM TUMBLE(t, ts, INTERVAL '1' MINUTE) GROUP BY window_end""")
    send(own_broker, topic, 0, [56])
    wait_until("the row is read", lambda: "read 1 row" in str(rainstorm.sql("EXPLAIN STATUS v")))
    own_broker.process.send_signal(signal.SIGSTOP)
    try:
        wait_until("it notices", lambda: "read topic" in str(rainstorm.sql("EXPLAIN STATUS v")))
        assert rainstorm.sql("SELECT n FROM v") == []
    finally:
        own_broker.process.send_signal(signal.SIGCONT)
    wait_until("the window fires", lambda: rainstorm.sql("SELECT n FROM v") == [{"n": 1}])
