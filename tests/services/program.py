"""Runs the rainstorm program in a working directory: embedded, or as a cluster of processes."""

import json
import os
import subprocess
from collections.abc import Sequence
from pathlib import Path
from subprocess import CompletedProcess
from typing import Any

from host import TIMEOUT_SECONDS, free_ports, wait_until

Row = dict[str, Any]
Variables = dict[str, str]


class Rainstorm:
    """Commands use an embedded cluster until `start_cluster` is called."""

    timeout_seconds: float = TIMEOUT_SECONDS
    # The schema of a test on a shared cluster.
    schema: str | None = None

    def __init__(self, binary: Path, directory: Path) -> None:
        self.binary = binary
        self.directory = directory
        # pytest's workers inherit COLUMNS, at which the program would wrap its tables.
        self.environment = {
            name: value
            for name, value in os.environ.items()
            if not name.startswith("RAINSTORM_") and name != "COLUMNS"
        }
        self.slots = 2
        self.master_flags: list[str] = []
        self.own_flags: dict[str, list[str]] = {}
        self.addresses: dict[str, str] = {}
        self.nodes: dict[str, subprocess.Popen[bytes]] = {}

    def execute(self, arguments: Sequence[str], variables: Variables) -> CompletedProcess[bytes]:
        return subprocess.run(
            [self.binary, *arguments],
            cwd=self.directory,
            env=self.environment | variables,
            stdin=subprocess.DEVNULL,
            capture_output=True,
            timeout=self.timeout_seconds,
            check=False,
        )

    def attempt(self, *arguments: str) -> CompletedProcess[str]:
        """Runs a command that may fail."""
        done = self.execute(arguments, {})
        output, errors = done.stdout.decode(), done.stderr.decode()
        return CompletedProcess(done.args, done.returncode, output, errors)

    def run_bytes(self, *arguments: str) -> bytes:
        """Runs a command that must succeed, and returns its output."""
        result = self.execute(arguments, {})
        if result.returncode != 0:
            raise RuntimeError(f"rainstorm {' '.join(arguments)} failed:\n{result.stderr.decode()}")
        return result.stdout

    def run(self, *arguments: str) -> str:
        return self.run_bytes(*arguments).decode()

    def rows(self, *arguments: str) -> list[Row]:
        return [json.loads(line) for line in self.run(*arguments, "--format", "json").splitlines()]

    def sql(self, text: str) -> list[Row]:
        """Runs SQL that must end, and returns the rows of its queries."""
        return self.rows("sql", "-c", text)

    def error(self, text: str) -> str:
        """Runs SQL that must fail, and returns the message."""
        result = self.attempt("sql", "-c", text)
        if result.returncode == 0:
            raise RuntimeError(f"the script succeeded:\n{result.stdout}")
        return result.stderr

    def start_cluster(self, masters: int = 1, workers: int = 1) -> None:
        """Starts the masters m1, m2, … and the workers w1, w2, …."""
        names = [f"m{n + 1}" for n in range(masters)] + [f"w{n + 1}" for n in range(workers)]
        ports = free_ports(len(names))
        self.addresses = {it: f"127.0.0.1:{port}" for it, port in zip(names, ports, strict=True)}
        if not (self.directory / "m1").exists():
            self.run("init", "--data", "m1")
        self.environment["RAINSTORM_MASTER"] = ",".join(list(self.addresses.values())[:masters])
        for name in names:
            self.start_node(name)
        self.wait_for_voters(masters)

    def wait_for_voters(self, count: int) -> None:
        def voters() -> int:
            return sum(row["role"] in ("leader", "voter") for row in self.rows("masters"))

        wait_until("all masters vote", lambda: voters() == count)

    def leader(self) -> str:
        (name,) = (str(row["name"]) for row in self.rows("masters") if row["role"] == "leader")
        return name

    def start_node(self, name: str) -> None:
        """Starts a node, with the data and the port that it had before, and waits until it runs."""
        self.spawn_node(name)
        self.wait_for_node(name)

    def wait_for_node(self, name: str) -> str:
        """Returns the line that a node prints once it runs."""
        output = self.nodes[name].stdout
        if output is None or not (line := output.readline()):
            raise RuntimeError(f"{name} did not start:\n{self.log(name)[-4000:]}")
        return line.decode()

    def spawn_node(self, name: str) -> subprocess.Popen[bytes]:
        worker = ["worker", "--slots", str(self.slots)]
        role = ["master", *self.master_flags] if name.startswith("m") else worker
        place = ["--name", name, "--data", name, "--listen", self.addresses[name]]
        join = ["--join", self.environment["RAINSTORM_MASTER"]]
        return self.spawn(name, [*role, *place, *join, *self.own_flags.get(name, [])], {})

    def spawn(
        self, name: str, arguments: list[str], variables: Variables
    ) -> subprocess.Popen[bytes]:
        """Starts the process of a node, which logs to NAME.log."""
        with (self.directory / f"{name}.log").open("ab") as log:
            self.nodes[name] = subprocess.Popen(
                [self.binary, *arguments, "--end-with-stdin"],
                cwd=self.directory,
                env=self.environment | variables,
                stdin=subprocess.PIPE,
                stdout=subprocess.PIPE,
                stderr=log,
            )
        return self.nodes[name]

    def kill_node(self, name: str) -> None:
        """Ends a node with SIGKILL."""
        with self.nodes.pop(name) as node:
            node.kill()

    def log(self, name: str) -> str:
        return (self.directory / f"{name}.log").read_text()

    def submit(self, name: str, text: str, *flags: str) -> None:
        """Submits a script to the cluster under a name."""
        (self.directory / f"{name}.sql").write_text(text)
        self.run("submit", f"{name}.sql", *flags)

    def job(self, name: str) -> Row:
        """Returns the row of `rainstorm jobs` for the latest run of a job, or an empty row."""
        runs = [row for row in self.rows("jobs") if row["name"] == name]
        return max(runs, key=lambda row: str(row["started"]), default={})

    def wait_for_state(self, name: str, *states: str) -> Row:
        wait_until(
            f"{name} is {' or '.join(states)}", lambda: self.job(name).get("state") in states
        )
        return self.job(name)

    def close(self) -> None:
        """Ends all nodes at once, as a power failure would."""
        for node in self.nodes.values():
            node.kill()
        for name in list(self.nodes):
            self.kill_node(name)
