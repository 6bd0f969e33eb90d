"""Runs Nexmark from JSON in Kafka to JSON in Kafka, exactly once, on Rainstorm and Flink in turns.

Then it measures the latency of an at-least-once job. Start it with `tests/services/run benchmark`.
"""

import argparse
import os
import re
import statistics
import subprocess
import tempfile
import time
from collections.abc import Callable, Sequence
from pathlib import Path
from typing import NamedTuple

from ask import install_flink
from broker import Broker, maven_jars
from host import HERE
from latency import measure_latency
from program import Rainstorm

NEXMARK = HERE.parents[1] / "sql-examples" / "nexmark"
QUERIES = ["q0", "q3", "q5", "q7", "q8"]
FLINK_CONNECTOR = "org.apache.flink:flink-sql-connector-kafka:5.0.0-2.2"
PARTITIONS = 4
PARALLELISM = 2


class Usage(NamedTuple):
    cpu_seconds: float
    peak_mb: float
    wall_seconds: float


def measure(command: Sequence[str | Path], directory: Path) -> tuple[Usage, str]:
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
    return Usage(cpu, usage.ru_maxrss * 1024 / 1e6, time.monotonic() - start), output


def nexmark_sql(file: str, options: str) -> str:
    """Returns a file of sql-examples/nexmark with other options for its table."""
    text = re.sub(r"--.*\n", "", (NEXMARK / f"{file}.sql").read_text())
    text = re.sub(r"WITH \([^)]*\)", lambda _: f"WITH ({options})", text)
    return re.sub(r"\bdateTime\b", "`dateTime`", text)


class Benchmark:
    """Both engines run the same text, with the same parallelism and checkpoint interval."""

    def __init__(self, broker: Broker, rainstorm: Rainstorm) -> None:
        self.broker, self.rainstorm = broker, rainstorm
        self.directory = rainstorm.directory
        self.events = broker.topic(PARTITIONS)
        connector = maven_jars("flink-kafka", "dependency:copy", f"-Dartifact={FLINK_CONNECTOR}")
        jars = sorted([*install_flink().glob("*.jar"), *connector.glob("*.jar")])
        self.classes = os.pathsep.join(map(str, [self.directory, *jars]))
        javac = ["javac", "-nowarn", "-proc:none", "-cp", self.classes, "-d", str(self.directory)]
        subprocess.run([*javac, HERE / "FlinkScript.java"], check=True)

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
        measure([self.rainstorm.binary, "run", script, "--parallelism", "1"], self.directory)

    def on_rainstorm(self, script: Path) -> Usage:
        settings = "SET 'execution.runtime-mode' = 'streaming';\n"
        script.write_text(settings + script.read_text())
        run = ["run", str(script), "--parallelism", str(PARALLELISM), "--data", f"{script}.data"]
        return measure([self.rainstorm.binary, *run], self.directory)[0]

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
        usage, output = measure([*java, "FlinkScript", script, *settings], self.directory)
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


def compare(benchmark: Benchmark, queries: Sequence[str], events: int) -> None:
    benchmark.load(events)
    print("| query | rows | µs per event | Flink | ratio | peak MB | Flink | seconds | Flink |")
    print("| --- " * 9 + "|")
    ratios = []
    for query in queries:
        ours, rows = benchmark.run(query, benchmark.on_rainstorm)
        flink, flink_rows = benchmark.run(query, benchmark.on_flink)
        ratios.append(ours.cpu_seconds / flink.cpu_seconds)
        cells = [query, f"{rows:,}" if rows == flink_rows else f"{rows:,} (Flink {flink_rows:,})"]
        cells += [f"{it.cpu_seconds / events * 1e6:.2f}" for it in (ours, flink)]
        cells += [f"{ratios[-1]:.2f}", *(f"{it.peak_mb:.0f}" for it in (ours, flink))]
        cells += [f"{it.wall_seconds:.0f}" for it in (ours, flink)]
        print("|", " | ".join(cells), "|", flush=True)
    print(f"geometric mean of the ratios: {statistics.geometric_mean(ratios):.2f}")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("binary", type=Path, help="a release build of rainstorm")
    parser.add_argument("parts", nargs="*", default=[*QUERIES, "latency"], help="default: all")
    parser.add_argument("--events", type=int, default=10_000_000)
    arguments = parser.parse_args()
    with tempfile.TemporaryDirectory() as directory:
        broker = Broker(Path(directory), java_options=[])
        rainstorm = Rainstorm(arguments.binary.resolve(), Path(directory))
        try:
            broker.start()
            if queries := [part for part in arguments.parts if part != "latency"]:
                compare(Benchmark(broker, rainstorm), queries, arguments.events)
            if "latency" in arguments.parts:
                measure_latency(broker, rainstorm)
        finally:
            rainstorm.close()
            broker.kill()


if __name__ == "__main__":
    main()
