"""One Apache Kafka broker on loopback, and an independent client for it."""

import shutil
import socket
import struct
import subprocess
import sys
import tempfile
import uuid
from collections.abc import Iterable, Iterator
from contextlib import closing, contextmanager
from pathlib import Path
from typing import Any

from host import HERE, TIMEOUT_SECONDS, cached, free_ports, wait_until
from kafka import KafkaAdminClient, KafkaConsumer, KafkaProducer, TopicPartition
from kafka.admin import NewTopic

KAFKA_VERSION = "4.4.0"
USER, PASSWORD = "test", "testtest1"
# Tests are short, so the broker's start matters more than its speed.
QUICK_START = ["-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC"]
CLASS_ARCHIVE = "classes.jsa"


def maven_jars(name: str, *arguments: str) -> Path:
    """Returns a cached directory of jars, which Maven downloads the first time."""

    def download(directory: Path) -> None:
        command = ["mvn", "-q", "-B", *arguments, f"-DoutputDirectory={directory}"]
        # Maven prints escape codes, which would end up in the tables of a benchmark.
        subprocess.run(command, cwd=directory.parent, check=True, stdout=sys.stderr)

    return cached(name, download)


def prepared_broker() -> Path:
    """Returns a cached directory with a formatted `log`, and the JVM's archive of loaded classes.

    A broker that has both starts in less than half the time.
    """

    def prepare(directory: Path) -> None:
        archive = f"-XX:ArchiveClassesAtExit={directory / CLASS_ARCHIVE}"
        with tempfile.TemporaryDirectory() as name:
            broker = Broker(Path(name), [*QUICK_START, archive], is_prepared=False)
            shutil.copytree(broker.directory / "log", directory / "log")
            try:
                broker.start()
                topic = broker.topic()
                broker.send(topic, ["a message"])
                broker.records(topic, at_least=1)
                broker.stop()
            finally:
                broker.kill()

    return cached(f"kafka-{KAFKA_VERSION}-prepared", prepare)


class Broker:
    """A broker with three listeners: plain text, mutual TLS, and SASL over TLS.

    The broker and its clients share one self-signed `certificate` and its `key`.
    """

    def __init__(
        self, directory: Path, java_options: Iterable[str] = QUICK_START, is_prepared: bool = True
    ) -> None:
        self.directory = directory
        self.certificate, self.key = directory / "cert.pem", directory / "key.pem"
        ports = free_ports(4)
        self.address, self.tls_address, self.sasl_address, controller = (
            f"127.0.0.1:{port}" for port in ports
        )
        pom = str(HERE / "kafka-broker" / "pom.xml")
        jars = maven_jars(f"kafka-{KAFKA_VERSION}", "-f", pom, "dependency:copy-dependencies")
        self.java = ["java", "-Xmx512m", *java_options, "-cp", f"{jars}/*"]
        self.process: subprocess.Popen[bytes] | None = None
        self.make_certificate()
        settings = (HERE / "kafka-broker" / "server.properties").read_text()
        self.settings = directory / "server.properties"
        self.settings.write_text(settings.format(controller=controller, **vars(self)))
        if is_prepared:
            shutil.copytree(prepared_broker() / "log", directory / "log", dirs_exist_ok=True)
            self.java.append(f"-XX:SharedArchiveFile={prepared_broker() / CLASS_ARCHIVE}")
        else:
            self.format_log()

    def format_log(self) -> None:
        scram = f"SCRAM-SHA-512=[name={USER},password={PASSWORD}]"
        tool = ["kafka.tools.StorageTool", "format", "-t", "test", "--add-scram", scram]
        subprocess.run([*self.java, *tool, "-c", self.settings], check=True, capture_output=True)

    def make_certificate(self) -> None:
        request = ["req", "-x509", "-newkey", "rsa:2048", "-nodes", "-days", "2"]
        names = ["-subj", "/CN=localhost", "-addext", "subjectAltName=IP:127.0.0.1"]
        files = ["-keyout", str(self.key), "-out", str(self.certificate)]
        subprocess.run(["openssl", *request, *names, *files], check=True, capture_output=True)
        both = self.key.read_text() + self.certificate.read_text()
        (self.directory / "both.pem").write_text(both)

    def start(self) -> None:
        """Starts the broker, with the data and the ports that it had before."""
        log = self.directory / "broker.log"
        with log.open("wb") as output:
            command = [*self.java, "-Dlog4j2.level=INFO", "kafka.Kafka", str(self.settings)]
            process = subprocess.Popen(command, stdout=output, stderr=subprocess.STDOUT)
        self.process = process

        def is_ready() -> bool:
            if process.poll() is not None:
                raise RuntimeError(f"Kafka did not start:\n{log.read_text()[-4000:]}")
            return "Kafka Server started" in log.read_text()

        wait_until("Kafka has started", is_ready)

    def stop(self) -> None:
        """Shuts the broker down in order."""
        if self.process is not None:
            self.process.terminate()
            self.process.wait()

    def kill(self) -> None:
        """Ends the broker with SIGKILL."""
        if self.process is not None:
            self.process.kill()
            self.process.wait()
            self.process = None

    def admin(self) -> Any:
        return closing(KafkaAdminClient(bootstrap_servers=self.address))

    def topic(self, partitions: int = 1, settings: dict[str, str] | None = None) -> str:
        """Creates a topic and returns its name."""
        name = f"topic-{uuid.uuid4().hex[:8]}"
        with self.admin() as admin:
            admin.create_topics([NewTopic(name, partitions, 1, topic_configs=settings or {})])
        return name

    def limit_producers(self, client_id: str, bytes_per_second: int) -> None:
        """Sets a quota. Neither client library has AlterClientQuotas, so this encodes version 0."""

        def text(value: str) -> bytes:
            return struct.pack(">h", len(value)) + value.encode()

        header = struct.pack(">hhi", 49, 0, 1) + text("test")
        entity = struct.pack(">ii", 1, 1) + text("client-id") + text(client_id)
        quota = struct.pack(">i", 1) + text("producer_byte_rate")
        request = header + entity + quota + struct.pack(">d??", bytes_per_second, False, False)
        host, port = self.address.split(":")
        with socket.create_connection((host, int(port))) as connection:
            connection.sendall(struct.pack(">i", len(request)) + request)
            (error,) = struct.unpack(">16xh", connection.recv(18, socket.MSG_WAITALL))
        if error:
            raise RuntimeError(f"the broker refused the quota with error {error}")

    def producer(self, **settings: Any) -> Any:
        return closing(KafkaProducer(bootstrap_servers=self.address, acks="all", **settings))

    def send(self, topic: str, values: Iterable[bytes | str | None], **fields: Any) -> None:
        """Writes messages, all with the same `key`, `partition`, `headers` or `timestamp_ms`."""
        with self.producer() as producer:
            encoded = (it.encode() if isinstance(it, str) else it for it in values)
            for sent in [producer.send(topic, value, **fields) for value in encoded]:
                sent.get(timeout=TIMEOUT_SECONDS)

    @contextmanager
    def consumer(self, topic: str) -> Iterator[Any]:
        """Opens a `read_committed` consumer at the beginning of all partitions of a topic."""
        consumer = KafkaConsumer(bootstrap_servers=self.address, isolation_level="read_committed")
        with closing(consumer):
            wait_until(f"{topic} exists", lambda: consumer.partitions_for_topic(topic))
            numbers = consumer.partitions_for_topic(topic)
            consumer.assign([TopicPartition(topic, number) for number in numbers])
            consumer.seek_to_beginning()
            yield consumer

    def records(self, topic: str, at_least: int = 0) -> list[Any]:
        """Returns all committed records of a topic, after waiting for a number of them."""
        records: list[Any] = []
        with self.consumer(topic) as consumer:

            def poll() -> None:
                for batch in consumer.poll(timeout_ms=100, max_records=1_000_000).values():
                    records.extend(batch)

            def has_enough() -> bool:
                poll()
                return len(records) >= at_least

            def is_at_end() -> bool:
                poll()
                return all(consumer.position(it) >= end for it, end in ends.items())

            wait_until(f"{topic} has {at_least} records", has_enough)
            ends = consumer.end_offsets(list(consumer.assignment()))
            wait_until(f"{topic} is read to its end", is_at_end)
        return records


@contextmanager
def kafka_broker(directory: Path, java_options: Iterable[str] = QUICK_START) -> Iterator[Broker]:
    """Runs a broker until the block ends."""
    broker = Broker(directory, java_options)
    try:
        broker.start()
        yield broker
    finally:
        broker.kill()
