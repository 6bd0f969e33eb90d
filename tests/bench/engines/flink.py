"""Runs a query on Flink, in one JVM, with the extensions in java/."""

import os
import re
import subprocess
from collections.abc import Sequence
from contextlib import closing
from functools import cached_property
from pathlib import Path
from typing import TextIO

from ask import install_flink

from ..events import Events
from ..hardware import memory_mib
from ..options import PARALLELISM, Options
from ..process import Process, Usage
from ..queries import ROOT, Query, example
from ..row_files import EVENT_TYPES

JAVA = ROOT / "tests" / "bench" / "java"
INITIAL_HEAP_MIB = 4096

# Splitting DISTINCT aggregates is left off: at this parallelism it slows down q15 and q16.
SETTINGS = [
    f"parallelism.default={PARALLELISM}",
    "pipeline.object-reuse=true",
    "state.backend.type=hashmap",
    "table.exec.mini-batch.enabled=true",
    "table.exec.mini-batch.allow-latency=2 s",
    "table.exec.mini-batch.size=50000",
    "table.exec.sink.upsert-materialize=NONE",
    # Iceberg's older sink needs Kryo, which cannot copy its results with this class path.
    "table.exec.iceberg.use-v2-sink=true",
    "table.local-time-zone=UTC",
    "taskmanager.memory.managed.size=512 mb",
    "restart-strategy.type=none",
    "rest.bind-address=127.0.0.1",
    "jobmanager.bind-host=127.0.0.1",
    "taskmanager.bind-host=127.0.0.1",
]

# Patterns in Rainstorm's SQL, and their replacements for Flink.
DIALECT = {
    r"\bdateTime\b": "`dateTime`",
    # Flink's average of integers is an integer.
    r"AVG\(([\w.]+)\)": r"AVG(CAST(\1 AS DOUBLE))",
    r"CREATE FUNCTION count_char[^;]*": "CREATE FUNCTION count_char AS 'CountChar'",
    r"'filesystem',(\s*'path' = '\$\{SIDE\}'),\s*'format' = 'csv'": r"'side-file',\1",
    r"\bSET '[^;]*;": "",
}


def source(events: Events) -> str:
    """Returns a table for each type of event, so that Flink reads only the types that it needs."""
    fields = dict(re.findall(r"(\w+) ROW<(.*?)>", example("source"), re.DOTALL))
    return "".join(
        f"""CREATE TABLE {name} ({fields[name]},
            WATERMARK FOR dateTime AS dateTime - INTERVAL '4' SECOND
        ) WITH (
            'connector' = 'filesystem', 'path' = '{events.rows / name}', 'format' = 'binary-rows');
        """
        for name in EVENT_TYPES
    )


class Flink:
    def __init__(self, options: Options) -> None:
        self.options = options

    @cached_property
    def class_path(self) -> str:
        """Installs Flink and compiles the extensions."""
        classes = self.options.scratch / "classes"
        path = os.pathsep.join(map(str, [classes, JAVA, *sorted(install_flink().glob("*.jar"))]))
        javac = ["javac", "-nowarn", "-proc:none", "-cp", path, "-d", str(classes)]
        subprocess.run([*javac, *JAVA.glob("*.java")], check=True)
        return path

    def run(
        self, query: Query, events: Events, directory: Path, copy: TextIO | None = None
    ) -> Usage:
        """The time runs from when the job has been planned and submitted until it has finished."""
        script = source(events) + query.definitions + query.insert
        for pattern, replacement in DIALECT.items():
            script = re.sub(pattern, replacement, script)
        return self.run_script(script.replace("${SIDE}", str(events.side)), directory, copy)

    def run_script(
        self, script: str, directory: Path, copy: TextIO | None = None, jars: Sequence[Path] = ()
    ) -> Usage:
        """Runs a script that ends with an INSERT. `jars` are folders of further libraries."""
        class_path = os.pathsep.join([self.class_path, *(f"{folder}/*" for folder in jars)])
        (directory / "job.sql").write_text(script.replace("${OUTPUT}", str(directory / "output")))
        heap = memory_mib() // 2
        java = ["java", f"-Xmx{heap}m", f"-Xms{min(heap, INITIAL_HEAP_MIB)}m"]
        java += ["-XX:+UseParallelGC", "-XX:+UseTransparentHugePages", "-Xlog:disable"]
        java += [f"-Djava.io.tmpdir={directory}", "-Dlog4j2.level=OFF", "-cp", class_path]
        java += [f"--add-opens=java.base/java.{it}=ALL-UNNAMED" for it in ("lang", "nio", "util")]
        settings = [
            *SETTINGS,
            f"execution.checkpointing.interval={self.options.checkpoint_interval}",
            f"execution.checkpointing.dir=file://{directory}/checkpoints",
            *self.options.flink_set,
        ]
        command = [*java, "FlinkScript", "job.sql", *settings]
        with closing(Process(command, directory, self.options.timeout)) as process:
            # The job can print rows before FlinkScript prints its number.
            while not (line := process.read_line()).strip().isdigit():
                if copy:
                    copy.write(line)
            return process.measure("", copy)
