"""The Kafka sinks, read back by another client library."""

import json
import signal
import uuid
from typing import Any

import pytest
from broker import USER, Broker
from host import wait_until
from kafka.admin import ConfigResource, ConfigResourceType
from kafka.partitioner.default import murmur2
from program import Rainstorm

GUARANTEES = ["at-least-once", "exactly-once"]


def numbers(count: int, per_second: int = 1_000_000) -> str:
    return f"""
        SET 'execution.checkpointing.interval' = '500 ms';
        CREATE TEMPORARY TABLE numbers (n BIGINT) WITH (
          'connector' = 'datagen', 'rows-per-second' = '{per_second}',
          'fields.n.kind' = 'sequence', 'fields.n.start' = '1', 'fields.n.end' = '{count}');"""


def sink(broker: Broker, topic: str, columns: str, options: dict[str, str] | None = None) -> str:
    """Defines the table `sink`, which delivers exactly once unless the options say otherwise."""
    defaults = {
        "connector": "kafka",
        "topic": topic,
        "properties.bootstrap.servers": broker.address,
        "value.format": "json",
        "sink.delivery-guarantee": "exactly-once",
        "sink.transactional-id-prefix": topic,
    }
    pairs = ", ".join(f"'{key}' = '{value}'" for key, value in (defaults | (options or {})).items())
    return f"CREATE TEMPORARY TABLE sink ({columns}) WITH ({pairs});"


def copy(broker: Broker, topic: str, source: str, options: dict[str, str] | None = None) -> str:
    return (
        source
        + sink(broker, topic, "n BIGINT", options)
        + "INSERT INTO sink SELECT n FROM numbers;"
    )


def written(broker: Broker, topic: str, at_least: int = 0) -> list[int]:
    return sorted(json.loads(record.value)["n"] for record in broker.records(topic, at_least))


def configure(broker: Broker, topic: str, settings: dict[str, str]) -> None:
    with broker.admin() as admin:
        admin.alter_configs([ConfigResource(ConfigResourceType.TOPIC, topic, settings)])


def error_of(rainstorm: Rainstorm, name: str) -> str:
    return rainstorm.run("jobs", name)


@pytest.mark.variants
@pytest.mark.parametrize("guarantee", [*GUARANTEES, "none"])
def test_messages_have_keys_headers_timestamps_and_javas_partitions(broker, rainstorm, guarantee):
    topics = [broker.topic(partitions=5), broker.topic(partitions=5)]
    columns = """n BIGINT, k STRING, `topic` STRING METADATA, headers MAP<STRING, BYTES> METADATA,
                 at TIMESTAMP_LTZ(3) METADATA FROM 'timestamp'"""
    options = {"key.format": "raw", "key.fields": "k", "sink.delivery-guarantee": guarantee}
    rainstorm.sql(f"""
        SET 'parallelism.default' = '1';
        {numbers(200)} {sink(broker, ";".join(topics), columns, options)}
        INSERT INTO sink SELECT n, 'key' || CAST(n % 20 AS STRING),
          IF(n % 2 = 0, '{topics[0]}', '{topics[1]}'),
          MAP['n', CAST(CAST(n AS STRING) AS BYTES)], TO_TIMESTAMP_LTZ(n, 3) FROM numbers""")
    for remainder, topic in enumerate(topics):
        by_key: dict[bytes, list[int]] = {}
        for record in broker.records(topic):
            n = json.loads(record.value)["n"]
            assert record.partition == (murmur2(record.key) & 0x7FFFFFFF) % 5
            assert (record.timestamp, record.headers) == (n, [("n", str(n).encode())])
            by_key.setdefault(record.key, []).append(n)
        expected = {
            f"key{k % 20}".encode(): list(range(k, 201, 20)) for k in range(2 - remainder, 21, 2)
        }
        assert by_key == expected


@pytest.mark.parametrize(("name", "counts"), [("fixed", [90, 0, 0]), ("round-robin", [30, 30, 30])])
def test_partitioners_spread_messages_without_keys(broker, rainstorm, name, counts):
    topic = broker.topic(partitions=3)
    options = {"sink.partitioner": name, "sink.delivery-guarantee": "at-least-once"}
    rainstorm.sql("SET 'parallelism.default' = '1';" + copy(broker, topic, numbers(90), options))
    partitions = [record.partition for record in broker.records(topic)]
    assert [partitions.count(number) for number in range(3)] == counts


@pytest.mark.variants
@pytest.mark.parametrize("guarantee", GUARANTEES)
@pytest.mark.parametrize("is_buffered", [False, True])
def test_only_a_deletion_is_a_tombstone(broker, rainstorm, guarantee, is_buffered):
    changes, topic = broker.topic(), broker.topic()
    a, b, c = ({"k": key, "v": value} for key, value in [("a", 1), ("a", 2), ("b", 3)])
    events = [("c", None, a), ("c", None, c), ("u", a, b), ("d", c, None)]
    broker.send(
        changes, [json.dumps({"op": op, "before": old, "after": new}) for op, old, new in events]
    )
    options = {
        "connector": "upsert-kafka",
        "key.format": "raw",
        "sink.delivery-guarantee": guarantee,
    }
    if is_buffered:
        options |= {"sink.buffer-flush.max-rows": "100", "sink.buffer-flush.interval": "1 h"}
    columns = "k STRING, v INT, PRIMARY KEY (k) NOT ENFORCED"
    rainstorm.sql(f"""
        SET 'execution.runtime-mode' = 'streaming';
        CREATE TEMPORARY TABLE changes ({columns}) WITH (
          'connector' = 'kafka', 'topic' = '{changes}', 'format' = 'debezium-json',
          'properties.bootstrap.servers' = '{broker.address}',
          'scan.startup.mode' = 'earliest-offset', 'scan.bounded.mode' = 'latest-offset');
        {sink(broker, topic, columns, options)} INSERT INTO sink SELECT * FROM changes""")
    by_key: dict[bytes, list[Any]] = {}
    for record in broker.records(topic):
        by_key.setdefault(record.key, []).append(record.value and json.loads(record.value))
    assert by_key == ({b"a": [b], b"b": [None]} if is_buffered else {b"a": [a, b], b"b": [c, None]})


@pytest.mark.variants
@pytest.mark.parametrize("guarantee", GUARANTEES)
def test_a_message_that_is_too_large_fails_the_job_or_is_a_dead_letter(
    broker, rainstorm, guarantee
):
    topic = broker.topic(settings={"max.message.bytes": "2000"})
    options = {"sink.delivery-guarantee": guarantee}
    insert = "INSERT INTO sink SELECT n, REPEAT('x', IF(n = 7, 3000, 100)) FROM numbers;"
    error = rainstorm.error(
        numbers(500) + sink(broker, topic, "n BIGINT, s STRING", options) + insert
    )
    assert f"topic {topic}" in error
    assert "the topic's max.message.bytes allows 2000" in error

    topic = broker.topic(settings={"max.message.bytes": "2000"})
    options["sink.dead-letter.table"] = "dead"
    dead = """CREATE TEMPORARY TABLE dead (reason STRING) WITH (
        'connector' = 'filesystem', 'path' = 'dead', 'format' = 'json');"""
    table = sink(broker, topic, "n BIGINT, s STRING", options)
    [row] = rainstorm.sql(f"{numbers(500)} {dead} {table} {insert} SELECT reason FROM dead")
    assert "is too large" in row["reason"]
    assert written(broker, topic) == [n for n in range(1, 501) if n != 7]


@pytest.mark.variants
@pytest.mark.parametrize("guarantee", GUARANTEES)
def test_a_missing_key_and_a_future_timestamp_are_dead_letters(broker, rainstorm, guarantee):
    topic = broker.topic(settings={"cleanup.policy": "compact"})
    options = {"sink.delivery-guarantee": guarantee, "sink.dead-letter.table": "dead"}
    options |= {"key.format": "raw", "key.fields": "k"}
    columns = "n BIGINT, k STRING, at TIMESTAMP_LTZ(3) METADATA FROM 'timestamp'"
    rows = rainstorm.sql(f"""
        {numbers(5)} {sink(broker, topic, columns, options)}
        CREATE TEMPORARY TABLE dead (reason STRING) WITH (
          'connector' = 'filesystem', 'path' = 'dead', 'format' = 'json');
        INSERT INTO sink SELECT n, NULLIF(CAST(n AS STRING), '2'),
          TO_TIMESTAMP_LTZ(IF(n = 4, 9000000000000, n), 3) FROM numbers;
        SELECT reason FROM dead""")
    key, time = sorted(row["reason"] for row in rows)
    assert "has no key" in key and "message.timestamp.after.max.ms" in time
    assert written(broker, topic) == [1, 3, 5]


@pytest.mark.variants
@pytest.mark.parametrize("guarantee", GUARANTEES)
def test_a_missing_topic_is_named(broker, rainstorm, guarantee):
    options = {"sink.delivery-guarantee": guarantee, "properties.allow.auto.create.topics": "false"}
    assert "topic absent does not exist" in rainstorm.error(
        copy(broker, "absent", numbers(1), options)
    )


@pytest.mark.variants
@pytest.mark.parametrize("guarantee", GUARANTEES)
def test_a_wrong_password_is_named(broker, rainstorm, guarantee):
    options = {
        "sink.delivery-guarantee": guarantee,
        "properties.bootstrap.servers": broker.sasl_address,
        "properties.security.protocol": "SASL_SSL",
        "properties.ssl.ca.location": str(broker.certificate),
        "properties.sasl.mechanism": "PLAIN",
        "properties.sasl.username": USER,
        "properties.sasl.password": "incorrect",
    }
    error = rainstorm.error(copy(broker, broker.topic(), numbers(1), options))
    assert "Authentication failed" in error
    assert "incorrect" not in error


def test_a_progress_topic_that_is_not_compacted_is_refused(broker, rainstorm):
    options = {"sink.outbox.progress-topic": broker.topic()}
    assert "cleanup.policy=delete" in rainstorm.error(
        copy(broker, broker.topic(), numbers(1), options)
    )


def test_a_second_job_and_a_rollback_are_refused(broker, rainstorm):
    topic, other = broker.topic(), broker.topic()
    rainstorm.start_cluster()
    script = copy(broker, topic, numbers(1_000_000, per_second=50))
    rainstorm.submit("first", script)
    broker.records(topic, at_least=1)
    second = copy(broker, other, numbers(10), {"sink.transactional-id-prefix": topic})
    assert "another running job (first-" in rainstorm.error(second)

    savepoint = rainstorm.run("savepoint", "first").strip()
    broker.records(topic, at_least=len(written(broker, topic)) + 10)
    rainstorm.run("cancel", "first")
    rows = written(broker, topic)
    assert rows == sorted(set(rows))
    rainstorm.sql(second)
    assert written(broker, other) == list(range(1, 11))

    refused = rainstorm.attempt("run", "first.sql", "--from", savepoint)
    assert "cannot be rolled back" in refused.stderr
    accepting = {"sink.outbox.accept-duplicates": "true"}
    script = copy(broker, topic, numbers(1_000_000, per_second=50), accepting)
    rainstorm.submit("first", script, "--from", savepoint)
    again = written(broker, topic, at_least=len(rows) + 1)
    assert len(set(again)) < len(again)


def test_a_rejected_message_suspends_the_job_until_the_limit_is_raised(broker, rainstorm):
    topic = broker.topic(settings={"max.message.bytes": "200"})
    rainstorm.start_cluster()
    # With compression only the broker can tell that a message is too large.
    table = sink(broker, topic, "n BIGINT, s STRING", {"properties.compression.type": "gzip"})
    text = "".join(uuid.uuid4().hex for _ in range(20))
    script = (
        f"{numbers(100)} {table} INSERT INTO sink SELECT n, IF(n = 50, '{text}', '') FROM numbers"
    )
    rainstorm.submit("large", script)
    rainstorm.wait_for_state("large", "suspended")
    assert f"topic {topic}, partition 0: MessageSizeTooLarge" in error_of(rainstorm, "large")
    configure(broker, topic, {"max.message.bytes": "100000"})
    rainstorm.submit("large", script.replace("exactly-once", "at-least-once"), "--restore")
    rainstorm.wait_for_state("large", "failed")
    assert "not completely published" in error_of(rainstorm, "large")
    rainstorm.submit("large", script, "--restore")
    rainstorm.wait_for_state("large", "finished")
    assert written(broker, topic) == list(range(1, 101))


@pytest.mark.long
def test_rows_survive_an_outage_a_cancellation_and_a_paused_worker(own_broker, rainstorm):
    broker = own_broker
    topic = broker.topic(partitions=2)
    rainstorm.start_cluster(workers=2)
    script = copy(broker, topic, numbers(4000, per_second=200))
    rainstorm.submit("copy", script)
    direct, options = broker.topic(), {"sink.delivery-guarantee": "at-least-once"}
    rainstorm.submit("direct", copy(broker, direct, numbers(2000, per_second=200), options))
    broker.records(direct, at_least=1)
    broker.records(topic, at_least=1)
    broker.kill()
    wait_until("the job waits", lambda: "waiting for table 'sink'" in error_of(rainstorm, "copy"))
    rainstorm.run("cancel", "copy")
    assert rainstorm.job("copy")["state"] == "cancelled"
    rainstorm.submit("copy", script, "--restore")
    broker.start()
    broker.records(topic, at_least=len(written(broker, topic)) + 400)

    rainstorm.nodes["w1"].send_signal(signal.SIGSTOP)
    broker.records(topic, at_least=len(written(broker, topic)) + 400)
    rainstorm.nodes["w1"].send_signal(signal.SIGCONT)
    rainstorm.wait_for_state("copy", "finished")
    assert written(broker, topic) == list(range(1, 4001))
    rainstorm.wait_for_state("direct", "finished")
    assert set(written(broker, direct)) == set(range(1, 2001))
    assert ".chunk" not in rainstorm.run("fs", "ls", "--recursive", "/jobs/copy")


@pytest.mark.long
def test_a_direct_sink_waits_for_its_broker_at_the_start_and_at_a_restart(own_broker, rainstorm):
    broker = own_broker
    first, second = broker.topic(), broker.topic()
    options = {"sink.delivery-guarantee": "at-least-once"}
    rainstorm.start_cluster()
    rainstorm.submit("restarted", copy(broker, first, numbers(1000, per_second=100), options))
    broker.records(first, at_least=1)
    broker.kill()
    rainstorm.kill_node("w1")
    rainstorm.start_node("w1")
    rainstorm.submit("new", copy(broker, second, numbers(10), options))
    wait_until("the job waits", lambda: "waiting for table 'sink'" in error_of(rainstorm, "new"))
    wait_until("the task waits", lambda: f"cannot look up topic {first}" in rainstorm.log("w1"))
    broker.start()
    # A job restarts once more if the broker becomes the leader between two of its batches.
    assert rainstorm.wait_for_state("restarted", "finished")["restarts"] in (1, 2)
    assert set(written(broker, first)) == set(range(1, 1001))
    assert rainstorm.wait_for_state("new", "finished")["restarts"] in (0, 1)
    assert set(written(broker, second)) == set(range(1, 11))
