"""Changes from Kafka to Kafka: Debezium events and upserts in, upserts out."""

import json
import random
from collections import Counter
from typing import Any

from broker import Broker
from host import wait_until

Row = dict[str, int]
COLUMNS = "id INT, shop INT, v INT NOT NULL"
BOUNDED = ", 'scan.bounded.mode' = 'latest-offset'"


def history(seed: int, count: int, rows: dict[int, Row]) -> list[tuple[Row | None, Row | None]]:
    """Changes `rows` at random, and returns the old and the new row of each change."""
    generator, changes = random.Random(seed), []
    for _ in range(count):
        key = generator.randrange(60)
        old, new = rows.pop(key, None), None
        if old is None or generator.random() < 0.8:
            new = rows[key] = {"id": key, "shop": generator.randrange(7), "v": len(changes)}
        changes.append((old, new))
    return changes


def send(broker: Broker, topic: str, changes: list[Any], *, as_upserts: bool) -> None:
    with broker.producer() as producer:
        for old, new in changes:
            event = {"before": old, "after": new, "op": "u" if old and new else "c" if new else "d"}
            value = new if as_upserts else event
            key = json.dumps({"id": (old or new)["id"]}).encode()
            producer.send(topic, value and json.dumps(value).encode(), key=key)
        producer.flush()


def upserts(broker: Broker, name: str, topic: str, columns: str, key: str, more: str = "") -> str:
    return f"""CREATE TABLE {name} ({columns}, PRIMARY KEY ({key}) NOT ENFORCED) WITH (
      'connector' = 'upsert-kafka', 'topic' = '{topic}', 'key.format' = 'json',
      'value.format' = 'json', 'properties.bootstrap.servers' = '{broker.address}' {more});"""


def debezium(broker: Broker, topic: str, columns: str = COLUMNS) -> str:
    return f"""CREATE TABLE sales ({columns}, PRIMARY KEY (id) NOT ENFORCED) WITH (
      'connector' = 'kafka', 'topic' = '{topic}', 'format' = 'debezium-json',
      'properties.bootstrap.servers' = '{broker.address}',
      'scan.startup.mode' = 'earliest-offset' {BOUNDED});"""


def compacted(broker: Broker, topic: str, key: str) -> dict[int, Row]:
    last = {json.loads(record.key)[key]: record.value for record in broker.records(topic)}
    return {key: json.loads(value) for key, value in last.items() if value is not None}


def totals(rows: dict[int, Row]) -> dict[int, Row]:
    sums: Counter[int] = Counter()
    for row in rows.values():
        sums[row["shop"]] += row["v"]
    return {shop: {"shop": shop, "v": total} for shop, total in sums.items()}


def test_each_event_becomes_one_upsert_and_only_a_deletion_a_tombstone(broker, rainstorm):
    source, sink, rows = broker.topic(partitions=3), broker.topic(partitions=2), {}
    changes = history(1, 12_000, rows)
    send(broker, source, changes, as_upserts=False)
    rainstorm.sql(f"""
        SET 'parallelism.default' = '3';
        {debezium(broker, source)} {upserts(broker, "copied", sink, COLUMNS, "id")}
        INSERT INTO copied SELECT * FROM sales""")
    written = [record.value for record in broker.records(sink)]
    assert written.count(None) <= sum(new is None for _, new in changes)
    assert len(written) - written.count(None) == sum(new is not None for _, new in changes)
    assert compacted(broker, sink, "id") == rows


def test_a_sink_with_another_key_gets_a_current_row_of_each_key(broker, rainstorm):
    source, sink, rows = broker.topic(partitions=3), broker.topic(partitions=2), {}
    send(broker, source, history(2, 3000, rows), as_upserts=False)
    rainstorm.sql(f"""
        SET 'parallelism.default' = '3';
        {debezium(broker, source)} {upserts(broker, "latest", sink, COLUMNS, "shop")}
        INSERT INTO latest SELECT * FROM sales""")
    latest = compacted(broker, sink, "shop")
    assert set(latest) == {row["shop"] for row in rows.values()}
    assert all(rows[row["id"]] == row for row in latest.values())


def test_the_changes_of_a_message_key_keep_their_order_without_a_primary_key(broker, rainstorm):
    source, sink, rows = broker.topic(partitions=3), broker.topic(partitions=2), {}
    send(broker, source, history(4, 3000, rows), as_upserts=False)
    rainstorm.sql(f"""
        {debezium(broker, source)}
        CREATE TABLE copied ({COLUMNS}) WITH (
          'connector' = 'kafka', 'topic' = '{sink}', 'value.format' = 'debezium-json',
          'key.format' = 'json', 'key.fields' = 'id', 'sink.parallelism' = '3',
          'properties.bootstrap.servers' = '{broker.address}');
        INSERT INTO copied SELECT id + 1, shop, v FROM sales""")
    current: dict[int, Row | None] = {}
    for record in broker.records(sink):
        key, event = json.loads(record.key)["id"], json.loads(record.value)
        assert current.get(key) == event["before"]
        current[key] = event["after"]
    assert {key - 1 for key, row in current.items() if row} == set(rows)


def test_a_tombstone_does_not_fail_in_a_computed_column(broker, rainstorm):
    source, rows = broker.topic(partitions=2), {}
    send(broker, source, history(5, 300, rows), as_upserts=True)
    columns = f"{COLUMNS}, part AS 8 / COALESCE(shop + 1, 0)"
    for name, policy in [("failing", "fail"), ("skipping", "skip")]:
        table = upserts(broker, name, source, columns, "id", f"{BOUNDED}, 'on-error' = '{policy}'")
        found = rainstorm.sql(f"{table} SELECT id, part FROM {name}")
        assert sorted(row["id"] for row in found) == sorted(rows)


def test_a_row_is_retracted_with_its_own_offset(broker, rainstorm):
    source, rows = broker.topic(partitions=3), {}
    send(broker, source, history(3, 1000, rows), as_upserts=False)
    table = debezium(broker, source, f"{COLUMNS}, place BIGINT METADATA FROM 'offset' VIRTUAL")
    found = rainstorm.sql(f"SET 'parallelism.default' = '3'; {table} SELECT id, place FROM sales")
    assert sorted(row["id"] for row in found) == sorted(rows)


def test_upserts_are_retracted_after_a_restore_at_another_parallelism(broker, rainstorm):
    source, sink, rows = broker.topic(partitions=3), broker.topic(partitions=2), {}
    # What the sink shows is then in a checkpoint.
    once = ", 'sink.delivery-guarantee' = 'exactly-once', 'sink.transactional-id-prefix' = 'totals'"
    script = f"""
        SET 'pipeline.name' = 'totals'; SET 'execution.checkpointing.interval' = '500 ms';
        {upserts(broker, "sales", source, COLUMNS, "id")}
        {upserts(broker, "totals", sink, "shop INT, v INT", "shop", once)}
        INSERT INTO totals SELECT shop, SUM(v) FROM sales WHERE v % 5 > 0 GROUP BY shop"""

    def is_current() -> bool:
        kept = {key: row for key, row in rows.items() if row["v"] % 5 > 0}
        return compacted(broker, sink, "shop") == totals(kept)

    rainstorm.start_cluster(workers=2)
    for parallelism, flags in [(1, []), (3, ["--restore"]), (2, ["--restore"])]:
        send(broker, source, history(parallelism, 100, rows), as_upserts=True)
        rainstorm.submit("totals", f"SET 'parallelism.default' = '{parallelism}'; {script}", *flags)
        wait_until("the totals are current", is_current)
        rainstorm.run("cancel", "totals")
