"""Runs Nexmark from JSON in Kafka to JSON in Kafka, exactly once, on Rainstorm and Flink in turns.

Then it measures the latency of an at-least-once job.
"""

import os
import re
import statistics
import subprocess
import time
from collections.abc import Callable, Iterator, Sequence
from pathlib import Path

from broker import Broker, kafka_broker, maven_jars
from program import Rainstorm

from ..engines.flink import Flink
from ..engines.rainstorm import Runner
from ..options import PARALLELISM
from ..process import Usage
from ..queries import example
from ..results import Figure
from .kafka_latency import measure_latency

FLINK_CONNECTOR = "org.apache.flink:flink-sql-connector-kafka:5.0.0-2.2"
PARTITIONS = 4


def run_to_end(command: Sequence[str | Path], directory: Path) -> tuple[Usage, str]:
    """Runs a program, and returns the resources that it used and its output."""
    start = time.monotonic()
    with subprocess.Popen(
        command, cwd=directory, stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, text=True
    ) as process:
        output = process.stdout.read() if process.stdout else ""
        _, status, usage = os.wait4(process.pid, 0)
    if status != 0:
        raise RuntimeError(f"{command[0]} failed")
    cpu = usage.ru_utime + usage.ru_stime
    return Usage(time.monotonic() - start, cpu, usage.ru_maxrss / 1024), output


def nexmark_sql(file: str, options: str) -> str:
    """Returns a file of sql-examples/nexmark with other options for its table."""
    text = re.sub(r"WITH \([^)]*\)", lambda _: f"WITH ({options})", example(file))
    return re.sub(r"\bdateTime\b", "`dateTime`", text)


class Benchmark:
    """Both engines run the same text, with the same parallelism and checkpoint interval."""

    def __init__(self, broker: Broker, rainstorm: Rainstorm, flink: Flink) -> None:
        self.broker, self.rainstorm = broker, rainstorm
        self.directory = rainstorm.directory
        self.events = broker.topic(PARTITIONS)
        connector = maven_jars("flink-kafka", "dependency:copy", f"-Dartifact={FLINK_CONNECTOR}")
        self.classes = os.pathsep.join([flink.class_path, *map(str, connector.glob("*.jar"))])

    def options(self, topic: str, format_name: str = "json") -> str:
        return f"""'connector' = 'kafka', 'topic' = '{topic}', 'format' = '{format_name}',
            'properties.bootstrap.servers' = '{self.broker.address}',
            'properties.group.id' = 'benchmark', 'properties.isolation.level' = 'read_committed',
            'scan.startup.mode' = 'earliest-offset', 'scan.bounded.mode' = 'latest-offset'"""

    def load(self, events: int) -> None:
        source = nexmark_sql("source", f"'connector' = 'nexmark', 'events' = '{events}'")
        script = self.directory / "load.sql"
        script.write_text(f"""{source}
            CREATE TABLE events WITH ({self.options(self.events)})
            LIKE nexmark (EXCLUDING ALL);
            INSERT INTO events SELECT event_type, person, auction, bid FROM nexmark;""")
        run_to_end([self.rainstorm.binary, "run", script, "--parallelism", "1"], self.directory)

    def on_rainstorm(self, script: Path) -> Usage:
        settings = "SET 'execution.runtime-mode' = 'streaming';\n"
        script.write_text(settings + script.read_text())
        run = ["run", str(script), "--parallelism", str(PARALLELISM), "--data", f"{script}.data"]
        return run_to_end([self.rainstorm.binary, *run], self.directory)[0]

    def on_flink(self, script: Path) -> Usage:
        """The CPU time of starting the JVM and planning the query is not counted."""
        java = ["java", "-Xmx8g", "-XX:+UseParallelGC", "-Dlog4j2.level=OFF", "-cp", self.classes]
        settings = [
            f"parallelism.default={PARALLELISM}",
            "pipeline.object-reuse=true",
            "restart-strategy.type=none",
            "execution.checkpointing.interval=10 s",
            f"execution.checkpointing.dir=file://{script}.data",
            "rest.bind-address=127.0.0.1",
            "jobmanager.bind-host=127.0.0.1",
            "taskmanager.bind-host=127.0.0.1",
        ]
        usage, output = run_to_end([*java, "FlinkScript", script, *settings], self.directory)
        return usage._replace(cpu_seconds=usage.cpu_seconds - int(output.split()[0]) / 1000)

    def run(self, query: str, engine: Callable[[Path], Usage]) -> tuple[Usage, int]:
        """Returns what a query used, and the number of rows that it committed."""
        topic = self.broker.topic(PARTITIONS)
        sink = f"""{self.options(topic)}, 'sink.delivery-guarantee' = 'exactly-once',
            'sink.transactional-id-prefix' = '{topic}',
            'properties.transaction.timeout.ms' = '600000'"""
        script = self.directory / f"{topic}.sql"
        source = nexmark_sql("source", self.options(self.events))
        script.write_text(source + nexmark_sql(query, sink))
        usage = engine(script)
        table = f"CREATE TEMPORARY TABLE t (line BYTES) WITH ({self.options(topic, 'raw')})"
        rows: int = self.rainstorm.sql(f"{table}; SELECT COUNT(*) AS n FROM t")[0]["n"]
        with self.broker.admin() as admin:
            admin.delete_topics([topic])
        return usage, rows


def compare(benchmark: Benchmark, queries: Sequence[str], events: int) -> Iterator[Figure]:
    """Runs each query once on each engine."""
    benchmark.load(events)
    ratios = []
    for query in queries:
        ours, rows = benchmark.run(query, benchmark.on_rainstorm)
        flink, flink_rows = benchmark.run(query, benchmark.on_flink)
        ratios.append(ours.cpu_seconds / flink.cpu_seconds)
        cpu = " and ".join(f"{it.cpu_seconds / events * 1e6:.2f}" for it in (ours, flink))
        peaks = " and ".join(f"{it.peak_mib * 2**20 / 1e6:,.0f}" for it in (ours, flink))
        details = f"{cpu} µs per event; {peaks} MB; {ours.seconds:.0f} and {flink.seconds:.0f} s"
        if rows != flink_rows:
            details += f"; **{rows:,} and {flink_rows:,} rows**"
        yield Figure(query, events, ratios[-1:], details)
    yield Figure("geometric mean", events, [statistics.geometric_mean(ratios)])


def measure(runner: Runner) -> Iterator[Figure]:
    options = runner.options
    with runner.cluster() as rainstorm, kafka_broker(rainstorm.directory, []) as broker:
        if queries := [part for part in options.kafka if part != "latency"]:
            benchmark = Benchmark(broker, rainstorm, Flink(options))
            yield from compare(benchmark, queries, options.size_of("kafka"))
        if "latency" in options.kafka:
            yield measure_latency(broker, rainstorm)
