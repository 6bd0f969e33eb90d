"""Makes the corpus item of a stopped Kafka job: the data of a cluster and of its broker.

    python tests/services/stopped_job.py BINARY tests/compat/ENTRY/kafka.tar.xz

The job has published some rows, and its checkpoint holds others that are staged and not published.
One of the topics that it reads has been deleted. test_stopped_job.py resumes it.
"""

import json
import subprocess
import sys
import tempfile
from pathlib import Path

from broker import Broker
from host import wait_until
from kafka.admin import ConfigResource, ConfigResourceType, NewTopic
from program import Rainstorm

KAFKA = """'properties.bootstrap.servers' = '{{env:BROKERS}}',
  'properties.client.id' = '{{secret:client}}', 'key.format' = 'json', 'value.format' = 'json'"""
EXACTLY_ONCE = "'sink.delivery-guarantee' = 'exactly-once', 'sink.transactional-id-prefix'"
CATALOG = f"""
CREATE SECRET client AS 'corpus';
CREATE TABLE rejected (source STRING, reason STRING) WITH (
  'connector' = 'filesystem', 'path' = 'sdfs:///rejected', 'format' = 'json');
CREATE TABLE events (n INT, at_offset BIGINT METADATA FROM 'offset' VIRTUAL) WITH (
  'connector' = 'kafka', 'topic-pattern' = 'events|gone',
  {KAFKA.replace("'key.format' = 'json', ", "")},
  'scan.startup.mode' = 'earliest-offset', 'dead-letter.table' = 'rejected');
"""
JOB = f"""{CATALOG.split(";", 1)[1].replace("CREATE", "CREATE TEMPORARY")}
SET 'execution.checkpointing.interval' = '500 ms';
CREATE TABLE prices (id INT, price INT, PRIMARY KEY (id) NOT ENFORCED) WITH (
  'connector' = 'upsert-kafka', 'topic' = 'prices', {KAFKA});
CREATE TABLE copies (n INT, at_offset BIGINT) WITH (
  'connector' = 'kafka', 'topic' = 'copies', {KAFKA}, 'key.fields' = 'n', {EXACTLY_ONCE} = 'c');
CREATE TABLE total (id INT, price INT, PRIMARY KEY (id) NOT ENFORCED) WITH (
  'connector' = 'upsert-kafka', 'topic' = 'total', {KAFKA}, {EXACTLY_ONCE} = 't');
EXECUTE STATEMENT SET BEGIN
INSERT INTO copies SELECT * FROM events;
INSERT INTO total SELECT 1, CAST(SUM(price) AS INT) FROM prices;
END;
"""


def send_events(broker: Broker, numbers: range) -> None:
    """Sends a malformed message, and then the events."""
    broker.send("events", ["{", *(json.dumps({"n": n}) for n in numbers)])


def send_price(broker: Broker, key: int, price: int | None) -> None:
    value = None if price is None else json.dumps({"id": key, "price": price})
    broker.send("prices", [value], key=json.dumps({"id": key}).encode())


def wait_for_total(broker: Broker, price: int) -> None:
    def is_latest() -> bool:
        latest = broker.records("total", 1)[-1].value
        return latest is not None and json.loads(latest)["price"] == price

    wait_until(f"the total is {price}", is_latest)


def limit_messages(broker: Broker, size: int) -> None:
    settings = {"max.message.bytes": str(size)}
    with broker.admin() as admin:
        admin.alter_configs([ConfigResource(ConfigResourceType.TOPIC, "copies", settings)])


def create_topics(broker: Broker, *names: str) -> None:
    with broker.admin() as admin:
        admin.create_topics([NewTopic(name, 1, 1) for name in names])


def stop_job(broker: Broker, rainstorm: Rainstorm) -> None:
    create_topics(broker, "events", "gone", "prices", "copies", "total")
    broker.send("gone", ["{"])
    rainstorm.environment["BROKERS"] = broker.address
    rainstorm.start_cluster()
    rainstorm.sql(CATALOG)
    rainstorm.submit("copy", JOB)
    send_events(broker, range(10))
    for key in (1, 2, 3):
        send_price(broker, key, 10 * key)
    wait_for_total(broker, 60)
    broker.records("copies", 10)
    with broker.admin() as admin:
        admin.delete_topics(["gone"])
    wait_until("the job knows of the deletion", lambda: "has been deleted" in rainstorm.log("w1"))
    # The broker now refuses what the next checkpoint stages, but still stores transaction markers.
    limit_messages(broker, 85)
    send_events(broker, range(10, 20))
    rainstorm.wait_for_state("copy", "suspended")
    rainstorm.run("cancel", "copy")
    limit_messages(broker, 1_000_000)


def main(binary: Path, archive: Path) -> None:
    # A submitted job stores the directory of its script, so that directory must be neutral.
    with tempfile.TemporaryDirectory(prefix="compat-", dir="/tmp") as name:
        broker, rainstorm = Broker(Path(name)), Rainstorm(binary, Path(name))
        try:
            broker.start()
            stop_job(broker, rainstorm)
        finally:
            rainstorm.close()
            broker.kill()
        archive.parent.mkdir(exist_ok=True)
        # Kafka rebuilds its indexes.
        tar = ["tar", "-cJf", str(archive), "--owner=0", "--group=0", "--exclude=*index"]
        subprocess.run([*tar, "-C", name, "log", "m1", "w1", "copy.sql"], check=True)


if __name__ == "__main__":
    main(Path(sys.argv[1]).resolve(), Path(sys.argv[2]))
