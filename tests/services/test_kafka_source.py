"""Reading Kafka: starts and ends, keys, metadata, transactions, and input that has gone bad."""

import json
from collections.abc import Iterable
from typing import Any

import pytest
from broker import Broker
from confluent_kafka import Consumer, Producer, TopicPartition
from confluent_kafka.admin import AdminClient, NewPartitions, NewTopic
from host import TIMEOUT_SECONDS, free_ports, wait_until
from program import Rainstorm

EARLIEST = {"scan.startup.mode": "earliest-offset"}
BOUNDED = {"scan.bounded.mode": "latest-offset"}
WHOLE = EARLIEST | BOUNDED
RESET = {"properties.auto.offset.reset": "earliest"}


def table(broker: Broker, options: dict[str, str], columns: str = "n INT") -> str:
    """Defines the table `t`."""
    always = {"connector": "kafka", "properties.bootstrap.servers": broker.address}
    every = always | {"value.format": "json"} | options
    pairs = ", ".join(f"'{key}' = '{value}'" for key, value in every.items())
    return f"CREATE TEMPORARY TABLE t ({columns}) WITH ({pairs});"


def messages(numbers: Iterable[int]) -> list[str]:
    return [json.dumps({"n": n}) for n in numbers]


def read(rainstorm: Rainstorm, definition: str, mode: str = "streaming") -> list[int]:
    rows = rainstorm.sql(f"SET 'execution.runtime-mode' = '{mode}'; {definition} SELECT n FROM t")
    return sorted(row["n"] for row in rows)


def administer(broker: Broker, method: str, argument: Any) -> None:
    admin = AdminClient({"bootstrap.servers": broker.address})
    for future in getattr(admin, method)([argument]).values():
        future.result(TIMEOUT_SECONDS)


def committed(broker: Broker, group: str, topic: str) -> int:
    consumer = Consumer({"bootstrap.servers": broker.address, "group.id": group})
    (partition,) = consumer.committed([TopicPartition(topic, 0)], TIMEOUT_SECONDS)
    consumer.close()
    return int(partition.offset)


class Copy:
    """A job on a cluster that copies the table `t` to files.

    Compaction is off, because `copied` reads the files directly while the job runs.
    """

    def __init__(self, broker: Broker, rainstorm: Rainstorm, options: dict[str, str]) -> None:
        self.broker, self.rainstorm, self.options = broker, rainstorm, EARLIEST | options
        rainstorm.start_cluster()
        self.submit({})

    def submit(self, options: dict[str, str], *flags: str) -> None:
        script = f"""SET 'execution.checkpointing.interval' = '200 ms';
            {table(self.broker, self.options | options)}
            CREATE TEMPORARY TABLE files (n INT) WITH (
              'connector' = 'filesystem', 'path' = '{self.rainstorm.directory}/out',
              'format' = 'json', 'auto-compaction' = 'false');
            INSERT INTO files SELECT n FROM t;"""
        self.rainstorm.submit("copy", script, *flags)

    def cancel(self) -> None:
        self.rainstorm.run("cancel", "copy")
        self.rainstorm.wait_for_state("copy", "cancelled")

    def copied(self) -> list[int]:
        files = (self.rainstorm.directory / "out").glob("*.json")
        return sorted(json.loads(it)["n"] for file in files for it in file.read_text().splitlines())

    def expect(self, numbers: Iterable[int]) -> None:
        expected = sorted(numbers)
        wait_until(f"{expected} are copied", lambda: len(self.copied()) >= len(expected))
        assert self.copied() == expected

    def failure(self) -> str:
        self.rainstorm.wait_for_state("copy", "failed")
        return self.rainstorm.run("jobs", "copy")


def test_a_row_has_the_key_and_the_metadata_of_its_message(broker, rainstorm):
    topic = broker.topic(2)
    fields = {"key": b'{"n":7}', "headers": [("h", b"x")], "timestamp_ms": 1500, "partition": 1}
    broker.send(topic, [None, '{"n":1}'], **fields)
    columns = """k_n INT, n INT, topic STRING METADATA, `partition` INT METADATA VIRTUAL,
        `offset` BIGINT METADATA VIRTUAL, ts TIMESTAMP_LTZ(3) METADATA FROM 'timestamp',
        kind STRING METADATA FROM 'timestamp-type' VIRTUAL, headers MAP<STRING, BYTES> METADATA"""
    key = {"key.format": "json", "key.fields": "k_n", "key.fields-prefix": "k_"}
    options = WHOLE | key | {"topic": topic, "value.fields-include": "EXCEPT_KEY"}
    query = """SELECT k_n, n, topic, `partition`, `offset`, ts = TO_TIMESTAMP_LTZ(1500, 3), kind,
        CAST(headers['h'] AS STRING) FROM t"""
    (row,) = rainstorm.sql(table(broker, options, columns) + query)
    assert list(row.values()) == [7, 1, topic, 1, 1, True, "CreateTime", "x"]


def test_reading_starts_and_ends_where_the_table_says(broker, rainstorm):
    topic, other = broker.topic(2), broker.topic()
    for n in range(4):
        broker.send(topic, messages([n]), partition=0, timestamp_ms=1000 * (n + 1))
    broker.send(other, messages([9]))
    times = {
        "scan.startup.mode": "timestamp",
        "scan.startup.timestamp-millis": "1500",
        "scan.bounded.mode": "timestamp",
        "scan.bounded.timestamp-millis": "4000",
    }
    offsets = {
        "scan.startup.mode": "specific-offsets",
        "scan.startup.specific-offsets": "partition:0,offset:3",
    }
    for options, expected in [
        (times | {"topic": topic}, [1, 2]),
        (offsets | BOUNDED | {"topic": topic}, [3]),
        (BOUNDED | {"topic": topic, "scan.startup.mode": "latest-offset"}, []),
        (WHOLE | {"topic": f"{topic};{other}"}, [0, 1, 2, 3, 9]),
        (WHOLE | {"topic-pattern": f"{other}|{topic[:-1]}"}, [9]),
    ]:
        assert read(rainstorm, table(broker, options)) == expected, options


def test_a_job_starts_at_the_offsets_that_the_last_one_committed(broker, rainstorm):
    topic = broker.topic()
    options = BOUNDED | {"topic": topic, "properties.group.id": topic}
    broker.send(topic, messages(range(3)))
    error = rainstorm.error(table(broker, options) + "SELECT * FROM t")
    assert f"no offset for topic {topic}, partition 0" in error
    sink = "CREATE TEMPORARY TABLE b (n INT) WITH ('connector' = 'blackhole');"
    rainstorm.sql(table(broker, options | RESET) + sink + "INSERT INTO b SELECT * FROM t")
    assert committed(broker, topic, topic) == 3
    broker.send(topic, messages([3]))
    assert read(rainstorm, table(broker, options)) == [3]


@pytest.mark.variants
@pytest.mark.parametrize("mode", ["streaming", "batch"])
def test_a_bounded_scan_ends_at_markers_and_aborted_messages(broker, rainstorm, mode):
    topic = broker.topic()
    producer = Producer({"bootstrap.servers": broker.address, "transactional.id": topic})
    producer.init_transactions()
    for n, end in [(1, producer.commit_transaction), (2, producer.abort_transaction)]:
        producer.begin_transaction()
        producer.produce(topic, messages([n])[0])
        producer.flush()
        end()
    options = WHOLE | {"topic": topic}
    assert read(rainstorm, table(broker, options), mode) == [1, 2]
    producer.begin_transaction()
    producer.produce(topic, messages([3])[0])
    producer.flush()
    isolation = {"properties.isolation.level": "read_committed"}
    assert read(rainstorm, table(broker, options | isolation), mode) == [1]
    producer.abort_transaction()


def test_upserts_replace_rows_and_tombstones_delete_them(broker, rainstorm):
    topic = broker.topic(2)
    broker.send(topic, messages([1, 2]), key=b"a")
    broker.send(topic, [*messages([10]), None], key=b"b")
    broker.send(topic, [None, *messages([100])], key=b"c")
    upsert = {"connector": "upsert-kafka", "topic": topic, "key.format": "raw"}
    options = BOUNDED | upsert | {"value.fields-include": "EXCEPT_KEY"}
    definition = table(broker, options, "k STRING, n INT, PRIMARY KEY (k) NOT ENFORCED")
    output = rainstorm.run("sql", "--format", "csv", "-c", definition + "SELECT SUM(n) FROM t")
    assert output.splitlines()[-1].endswith("102")


def test_a_poison_message_fails_with_its_offset_or_is_skipped(broker, rainstorm):
    topic = broker.topic()
    broker.send(topic, ['{"n":1}', b"\xff{", '{"n":3}'])
    options = WHOLE | {"topic": topic}
    error = rainstorm.error(table(broker, options) + "SELECT * FROM t")
    assert f"topic {topic}, partition 0, offset 1" in error
    assert read(rainstorm, table(broker, options | {"on-error": "skip"})) == [1, 3]


def test_a_missing_topic_and_a_missing_broker_are_named(broker, rainstorm):
    options = WHOLE | {"topic": "absent"}
    error = rainstorm.error(table(broker, options) + "SELECT * FROM t")
    assert "topic absent" in error and "does not exist" in error
    address = f"127.0.0.1:{free_ports(1)[0]}"
    down = {"properties.bootstrap.servers": address, "properties.default.api.timeout.ms": "1000"}
    batch = "SET 'execution.runtime-mode' = 'batch';"
    error = rainstorm.error(batch + table(broker, options | down) + "SELECT * FROM t")
    assert address in error and "refused" in error


def test_new_partitions_and_topics_are_read_from_their_beginning(broker, rainstorm):
    topic = broker.topic()
    broker.send(topic, messages([1]))
    options = {"topic-pattern": f"{topic}.*", "scan.topic-partition-discovery.interval": "300 ms"}
    copy = Copy(broker, rainstorm, options)
    copy.expect([1])
    administer(broker, "create_partitions", NewPartitions(topic, 2))
    administer(broker, "create_topics", NewTopic(f"{topic}-new", 1, 1))
    broker.send(topic, messages([2]), partition=1)
    broker.send(f"{topic}-new", messages([3]))
    copy.expect([1, 2, 3])


def test_a_job_waits_for_a_dead_broker_and_fails_for_a_deleted_topic(own_broker, rainstorm):
    broker = own_broker
    topic = broker.topic()
    broker.send(topic, messages([1]))
    copy = Copy(broker, rainstorm, {"topic": topic})
    copy.expect([1])
    broker.kill()
    wait_until("the worker warns", lambda: f"cannot read topic {topic}" in rainstorm.log("w1"))
    broker.start()
    broker.send(topic, messages([2]))
    copy.expect([1, 2])
    administer(broker, "delete_topics", topic)
    assert f"topic {topic}, partition 0, offset 2: the topic has been deleted" in copy.failure()


def test_lost_offsets_fail_a_job_unless_it_may_reset_them(broker, rainstorm):
    topic = broker.topic()
    broker.send(topic, messages([0]))
    copy = Copy(broker, rainstorm, {"topic": topic})
    copy.expect([0])
    copy.cancel()
    broker.send(topic, messages([1, 2, 3]))
    administer(broker, "delete_records", TopicPartition(topic, 0, 3))
    copy.submit({}, "--restore")
    assert f"topic {topic}, partition 0, offset 1: the offset is out of range" in copy.failure()
    copy.submit(RESET, "--restore")
    copy.expect([0, 3])
    assert "continuing at offset 3" in rainstorm.log("w1")

    # The new topic is longer than the old one, so the stored offset exists in it.
    copy.cancel()
    administer(broker, "delete_topics", topic)
    administer(broker, "create_topics", NewTopic(topic, 1, 1))
    broker.send(topic, messages(range(10, 16)))
    copy.submit({}, "--restore")
    assert "deleted and created again" in copy.failure()
    copy.submit(RESET, "--restore")
    copy.expect([0, 3, *range(10, 16)])
