"""Exactly-once from Kafka to Kafka, while workers, masters and the broker fail.

FAULTS sets the number of faults, and SEED repeats their sequence.
"""

import json
import random
import signal
import time
from collections import Counter
from typing import Any

import pytest
from host import wait_until
from schedule import SEED, fault_count, schedule

FAULTS = fault_count("FAULTS")
PARTITIONS = 3
ORDERS_PER_ROUND = 150
CUSTOMERS = 7
# The shortest timeout that the sink uses.
TRANSACTION_TIMEOUT_SECONDS = 10
START_MS = 1_700_000_000_000

JOB = """
SET 'execution.checkpointing.interval' = '300 ms';
CREATE TABLE orders (
  id BIGINT, customer INT, ms BIGINT, ts AS TO_TIMESTAMP_LTZ(ms, 3), WATERMARK FOR ts AS ts
) WITH ({kafka}, 'topic' = '{orders}', 'scan.startup.mode' = 'earliest-offset');
CREATE TABLE payments (
  id BIGINT, amount BIGINT, ms BIGINT, ts AS TO_TIMESTAMP_LTZ(ms, 3), WATERMARK FOR ts AS ts
) WITH ({kafka}, 'topic' = '{payments}', 'scan.startup.mode' = 'earliest-offset');
CREATE TABLE paid (id BIGINT, customer INT, amount BIGINT) WITH (
  {kafka}, {exactly_once}, 'topic' = '{paid}', 'sink.transactional-id-prefix' = '{paid}');
CREATE TABLE totals (first_id BIGINT, customer INT, orders BIGINT, amount BIGINT) WITH (
  {kafka}, {exactly_once}, 'topic' = '{totals}', 'sink.transactional-id-prefix' = '{totals}');
CREATE VIEW joined AS
SELECT o.id, o.customer, p.amount, o.ts FROM orders o JOIN payments p
ON o.id = p.id AND p.ts BETWEEN o.ts AND o.ts + INTERVAL '2' SECOND;
EXECUTE STATEMENT SET BEGIN
INSERT INTO paid SELECT id, customer, amount FROM joined;
INSERT INTO totals SELECT MIN(id), customer, COUNT(*), SUM(amount)
FROM TABLE(TUMBLE(TABLE joined, DESCRIPTOR(ts), INTERVAL '10' SECOND))
GROUP BY window_start, window_end, customer;
END;
"""


def place(record: Any) -> str:
    """Returns a record's partition, offset and time."""
    clock = time.strftime("%T", time.localtime(record.timestamp // 1000))
    return f"{record.partition}:{record.offset} at {clock}.{record.timestamp % 1000:03}"


class Shop:
    """The job, its input, and the faults."""

    def __init__(self, broker, rainstorm):
        self.broker, self.rainstorm = broker, rainstorm
        self.random = random.Random(SEED)
        self.topics = {
            name: broker.topic(PARTITIONS) for name in ("orders", "payments", "paid", "totals")
        }
        self.orders = 0
        kafka = f"""'connector' = 'kafka', 'format' = 'json',
            'properties.bootstrap.servers' = '{broker.address}'"""
        exactly_once = f"""'sink.delivery-guarantee' = 'exactly-once',
            'properties.transaction.timeout.ms' = '{TRANSACTION_TIMEOUT_SECONDS * 1000}'"""
        rainstorm.start_cluster(masters=3, workers=2)
        rainstorm.submit("shop", JOB.format(kafka=kafka, exactly_once=exactly_once, **self.topics))

    def send(self, messages):
        with self.broker.producer() as producer:
            sent = [
                producer.send(self.topics[table], json.dumps(row).encode(), partition=partition)
                for table, partition, row in messages
            ]
            for message in sent:
                message.get(timeout=120)

    def send_orders(self):
        """Sends one order every 100 ms of event time, and its payment a second later."""
        messages = []
        for n in range(self.orders, self.orders + ORDERS_PER_ROUND):
            ms = START_MS + 100 * n
            order = {"id": n, "customer": n % CUSTOMERS, "ms": ms}
            payment = {"id": n, "amount": 3 * n, "ms": ms + 1000}
            messages.append(("orders", self.random.randrange(PARTITIONS), order))
            messages.append(("payments", self.random.randrange(PARTITIONS), payment))
        self.send(messages)
        self.orders += ORDERS_PER_ROUND

    def close_windows(self):
        later = START_MS + 100 * self.orders + 3_600_000
        self.send(
            (table, partition, {"id": unmatched, "ms": later})
            for table, unmatched in (("orders", -1), ("payments", -2))
            for partition in range(PARTITIONS)
        )

    def expected_totals(self):
        groups = {}
        for n in range(self.orders):
            groups.setdefault((n // 100, n % CUSTOMERS), []).append(n)
        return [(ids[0], key[1], len(ids), 3 * sum(ids)) for key, ids in groups.items()]

    def output(self, table, at_least):
        records = self.broker.records(self.topics[table], at_least)
        return [tuple(json.loads(record.value).values()) for record in records]

    def print_evidence(self) -> None:
        """Prints what tells a repeated input, publication and read apart."""
        for table, topic in self.topics.items():
            copies: dict[bytes, list[str]] = {}
            for record in self.broker.records(topic):
                if b'"id": -' not in record.value:
                    copies.setdefault(record.value, []).append(place(record))
            repeated = [it for it in copies.items() if len(it[1]) > 1]
            print(f"{table} has {len(repeated)} repeated rows")
            for value, places in repeated[:5] + repeated[5:][-5:]:
                print(" ", value.decode(), places)
        for table in ("paid", "totals"):
            print(f"committed progress of {table}")
            for record in self.broker.records(f"rainstorm-progress-{self.topics[table]}"):
                if record.key.startswith(b"progress/"):
                    writer = record.key.decode().split("@")[0].split("/")[-1]
                    print(" ", place(record), "writer", writer, record.value.decode())
        for node in self.rainstorm.addresses:
            print(f"log of {node}", *self.rainstorm.log(node).splitlines()[-20:], sep="\n  ")

    def restart(self, node):
        self.rainstorm.kill_node(node)
        time.sleep(self.random.random())
        self.rainstorm.start_node(node)

    def kill_worker(self):
        self.restart(self.random.choice(["w1", "w2"]))

    def kill_leader(self):
        masters = self.rainstorm.rows("masters")
        self.restart(next((it["name"] for it in masters if it["role"] == "leader"), "m1"))

    def kill_master(self):
        self.restart(self.random.choice(["m1", "m2", "m3"]))

    def rescale(self):
        statement = f"ALTER JOB shop SET PARALLELISM = {self.random.randint(1, 4)}"
        # It is refused while the job is recovering from the previous fault.
        wait_until(
            "the job is rescaled",
            lambda: self.rainstorm.attempt("sql", "-c", statement).returncode == 0,
        )

    def kill_broker(self):
        self.broker.kill()
        self.broker.start()

    def long_outage(self):
        self.broker.kill()
        self.kill_worker()
        time.sleep(TRANSACTION_TIMEOUT_SECONDS + 2)
        self.broker.start()

    def freeze_worker(self):
        """The worker is replaced, and then continues with whatever it was publishing."""
        worker = self.rainstorm.nodes[self.random.choice(["w1", "w2"])]
        worker.send_signal(signal.SIGSTOP)
        time.sleep(TRANSACTION_TIMEOUT_SECONDS + 2)
        worker.send_signal(signal.SIGCONT)

    def faults(self):
        kinds = [self.kill_worker, self.kill_leader, self.kill_master, self.rescale]
        kinds += [self.kill_broker, self.long_outage, self.freeze_worker]
        # Longer runs have more of the faults that take little time.
        quick = [self.kill_worker] * 6 + [self.kill_leader, self.rescale] * 3 + [self.kill_master]
        return schedule(self.random, kinds, FAULTS, quick)


def assert_each_once(found, expected):
    found, expected = Counter(found), Counter(expected)
    extra, lost = list(found - expected)[:10], list(expected - found)[:10]
    assert (extra, lost) == ([], [])


@pytest.mark.long
def test_each_row_arrives_once_through_random_faults(own_broker, rainstorm):
    shop = Shop(own_broker, rainstorm)
    rainstorm.wait_for_state("shop", "running")
    for number, fault in enumerate(shop.faults()):
        # Two thirds of the faults hit a job that has caught up, and the rest one that recovers.
        if shop.random.random() < 2 / 3:
            shop.output("paid", shop.orders)
        shop.send_orders()
        time.sleep(shop.random.uniform(0, 0.6))
        print(time.strftime("%T"), number, fault.__name__, flush=True)
        fault()
    shop.close_windows()
    paid = [(n, n % CUSTOMERS, 3 * n) for n in range(shop.orders)]
    totals = shop.expected_totals()
    shop.output("paid", len(paid))
    shop.output("totals", len(totals))
    rainstorm.run("cancel", "shop")
    try:
        assert_each_once(shop.output("paid", 0), paid)
        assert_each_once(shop.output("totals", 0), totals)
    except AssertionError:
        shop.print_evidence()
        raise
