"""Measures the time from a row's append to one topic until its append to another.

The broker stamps both messages, so the measuring clients add no delay.
"""

import itertools
import json
import time

from broker import Broker
from confluent_kafka import Consumer, Producer, TopicPartition
from program import Rainstorm

from ..results import Figure
from .pairs import latency

EVENTS_PER_SECOND = 50_000
WARM_UP_SECONDS = 10
MEASURED_SECONDS = 30
PARTITIONS = 4
BID = {"auction": 1000, "bidder": 1001, "price": 123_456, "extra": "x" * 200}

JOB = """
CREATE TABLE bids (
  auction BIGINT, bidder BIGINT, price BIGINT, extra STRING,
  appended TIMESTAMP_LTZ(3) METADATA FROM 'timestamp'
) WITH ({kafka}, 'topic' = '{bids}', 'scan.startup.mode' = 'earliest-offset');
CREATE TABLE copies (auction BIGINT, bidder BIGINT, price BIGINT, extra STRING, appended BIGINT)
WITH ({kafka}, 'topic' = '{copies}');
INSERT INTO copies
SELECT auction, bidder, price, extra, CAST(EXTRACT(EPOCH FROM appended) * 1000 AS BIGINT) FROM bids;
"""


def produce(broker: Broker, topic: str, count: int) -> float:
    """Returns the rate that it has reached."""
    producer = Producer({"bootstrap.servers": broker.address, "linger.ms": 5})
    message = json.dumps(BID).encode()
    start, sent = time.monotonic(), 0
    while sent < count:
        due = min(count, int((time.monotonic() - start) * EVENTS_PER_SECOND))
        for _ in range(sent, due):
            producer.produce(topic, message)
        sent = due
        producer.poll(0)
        time.sleep(0.001)
    producer.flush()
    return count / (time.monotonic() - start)


def append_times(broker: Broker, topic: str, count: int) -> list[tuple[int, int]]:
    """Returns when each row was appended to the first topic and to this one, in ms."""
    consumer = Consumer({"bootstrap.servers": broker.address, "group.id": "latency"})
    consumer.assign([TopicPartition(topic, number, 0) for number in range(PARTITIONS)])
    times: list[tuple[int, int]] = []
    while len(times) < count:
        messages = consumer.consume(min(10_000, count - len(times)), timeout=60)
        if not messages:
            raise TimeoutError(f"only {len(times)} of {count} rows arrived")
        times += [(json.loads(it.value())["appended"], it.timestamp()[1]) for it in messages]
    consumer.close()
    return times


def measure_latency(broker: Broker, rainstorm: Rainstorm) -> Figure:
    stamped = {"message.timestamp.type": "LogAppendTime"}
    bids, copies = broker.topic(PARTITIONS, stamped), broker.topic(PARTITIONS, stamped)
    kafka = f"""'connector' = 'kafka', 'format' = 'json',
        'properties.bootstrap.servers' = '{broker.address}'"""
    rainstorm.start_cluster()
    rainstorm.submit("copy", JOB.format(kafka=kafka, bids=bids, copies=copies))
    rainstorm.wait_for_state("copy", "running")
    count = EVENTS_PER_SECOND * (WARM_UP_SECONDS + MEASURED_SECONDS)
    rate = produce(broker, bids, count)
    times = append_times(broker, copies, count)
    warm = min(times)[0] + WARM_UP_SECONDS * 1000
    delays = [copied - appended for appended, copied in times if appended >= warm]
    # Rainstorm has no part in these appends, so a gap shows a pause of the broker or the machine.
    appends = sorted({appended for appended, _ in times if appended >= warm})
    gap = max(later - earlier for earlier, later in itertools.pairwise(appends))
    figure = latency("latency", delays)
    figure.details += f"; {rate:,.0f} events/s; longest gap in the input {gap} ms"
    return figure
