"""Runs a query as a streaming job, through the standard input of `rainstorm sql`."""

import os
from collections.abc import Iterator
from contextlib import ExitStack, closing, contextmanager
from dataclasses import dataclass, replace
from pathlib import Path
from typing import Self, TextIO

from host import free_ports
from program import Rainstorm

from ..options import PARALLELISM, Options
from ..process import Process, Usage
from ..queries import BLACKHOLE, Query
from ..relay import HOST, Relay

HASHING_SINK = f"{BLACKHOLE}, 'hash-rows' = 'true'"
# A query waits for the INSERTs before it. In batch mode it starts no job of its own.
PRINT_FINISHED = """
SET 'execution.runtime-mode' = 'batch'; SELECT 'finished' AS marker;
"""
STREAMING = "SET 'execution.runtime-mode' = 'streaming';"


def relay_to(cluster: Rainstorm, node: str, delay_seconds: float) -> Relay:
    """Starts a relay, whose address the node will advertise."""
    (port,) = free_ports(1)
    cluster.own_flags[node] = ["--advertise", f"{HOST}:{port}"]
    return Relay(port, lambda: (HOST, int(cluster.addresses[node].split(":")[1])), delay_seconds)


@dataclass(frozen=True)
class Runner:
    """A program and the way to run it. Without `workers`, the cluster is embedded.

    With `relay_delay_seconds`, even of 0, each worker is reached through a relay.
    """

    options: Options
    program: Path
    checkpoint_interval: str
    parallelism: int = PARALLELISM
    cores: int | None = None
    workers: int | None = None
    relay_delay_seconds: float | None = None
    memory_limit_mib: int | None = None
    may_spill: bool = True
    sink: str = HASHING_SINK

    def but(self, **changes: object) -> Self:
        return replace(self, **changes)  # type: ignore[arg-type]

    def time(self, query: Query) -> Usage:
        with self.options.new_directory() as directory:
            return self.run(query, directory)

    def run(self, query: Query, directory: Path, copy: TextIO | None = None) -> Usage:
        with self.session(query, directory) as process:
            return process.measure(query.insert + PRINT_FINISHED, copy)

    @contextmanager
    def session(self, query: Query, directory: Path) -> Iterator[Process]:
        """Starts a cluster, and a session that has run the query's definitions."""
        command: list[str | Path] = [self.program, "sql", "--format", "json"]
        command += ["--parallelism", str(self.parallelism)]
        command += ["--set", f"execution.checkpointing.interval={self.checkpoint_interval}"]
        command += ["--set", "restart-strategy.type=none"]
        if self.cores:
            cores = sorted(os.sched_getaffinity(0))[: self.cores]
            command = ["taskset", "--cpu-list", ",".join(map(str, cores)), *command]
        variables = {"RAINSTORM_SPILL_DIR": str(directory)}
        if not self.may_spill:
            variables["RAINSTORM_SPILL_LIMIT"] = "0"
        if self.memory_limit_mib:
            variables["RAINSTORM_MEMORY_LIMIT"] = f"{self.memory_limit_mib} mb"
        definitions = query.with_sink(self.sink).definitions
        definitions = definitions.replace("${OUTPUT}", str(directory / "output"))
        with ExitStack() as stack:
            nodes = []
            if self.workers:
                cluster = stack.enter_context(self.cluster())
                cluster.slots = self.parallelism // self.workers
                if (delay := self.relay_delay_seconds) is not None:
                    for number in range(self.workers):
                        stack.enter_context(closing(relay_to(cluster, f"w{number + 1}", delay)))
                cluster.start_cluster(workers=self.workers)
                command += ["--master", cluster.addresses["m1"]]
                nodes = [node.pid for node in cluster.nodes.values()]
            process = Process(command, directory, self.options.timeout, variables)
            stack.enter_context(closing(process))
            process.pids += nodes
            process.send(definitions + PRINT_FINISHED + STREAMING)
            process.wait_until_finished()
            yield process

    @contextmanager
    def cluster(self) -> Iterator[Rainstorm]:
        """Yields a test cluster in a new directory. The caller starts it."""
        with self.options.new_directory() as path, closing(Rainstorm(self.program, path)) as it:
            it.timeout_seconds = self.options.timeout
            yield it
