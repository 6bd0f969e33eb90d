"""Runs a cluster of one release's binary in a working directory."""

import json
import os
import signal
import subprocess
import tempfile
import time
import urllib.request
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager
from pathlib import Path
from typing import Any

# Masters remember each other's addresses. No test listens on this one, so a restarted master
# cannot reach another test's cluster at a remembered port.
LISTEN = "127.77.0.1:0"
TIMEOUT_SECONDS = 900


def wait_until(description: str, condition: Callable[[], bool]) -> None:
    """Polls a condition until it holds."""
    deadline = time.monotonic() + TIMEOUT_SECONDS
    while not condition():
        if time.monotonic() > deadline:
            raise TimeoutError(f"gave up waiting until {description}")
        time.sleep(0.5)


def checkpoint_of(job: dict[str, Any]) -> int:
    """Returns the number of a listed job's latest checkpoint, or 0."""
    return job.get("checkpoint") or 0


class Cluster:
    """Masters and one worker. Each node's data directory is named after the node."""

    def __init__(self, binary: Path, directory: Path) -> None:
        self.binary = binary
        self.directory = directory
        self.environment = {
            name: value for name, value in os.environ.items() if not name.startswith("RAINSTORM_")
        }
        self.nodes: list[subprocess.Popen[str]] = []
        self.addresses: list[str] = []
        # Where the first master serves users, with USER in place of a name.
        self.user_url = ""
        # Nodes of adb8e90 have no names, and its workers have no data directory.
        self.has_names = "--name" in self.run("worker", "--help")

    def start(self, masters: Sequence[str], has_users: bool) -> None:
        """Starts the masters and the worker `w1`."""
        self.nodes, self.addresses, self.user_url = [], [], ""
        for name in masters:
            join = ["--join", self.addresses[0]] if self.addresses else []
            named = ["--name", name] if self.has_names else []
            public = ["--http-listen", LISTEN] if has_users else []
            self.start_node("master", "--data", name, *named, *join, *public)
        self.environment["RAINSTORM_MASTER"] = self.addresses[0]
        named = ["--name", "w1", "--data", "w1"] if self.has_names else []
        self.start_node("worker", "--slots", "2", *named)
        if len(masters) > 1:
            wait_until("all masters vote", lambda: self.voters() == len(masters))

    def start_node(self, *arguments: str) -> None:
        with tempfile.NamedTemporaryFile() as errors:
            node = subprocess.Popen(
                [self.binary, *arguments, "--listen", LISTEN, "--end-with-stdin"],
                cwd=self.directory,
                env=self.environment,
                stdin=subprocess.PIPE,
                stdout=subprocess.PIPE,
                stderr=errors,
                text=True,
            )
            self.nodes.append(node)
            assert node.stdout is not None
            line = node.stdout.readline()
            urls = (word for word in Path(errors.name).read_text().split() if "USER@" in word)
            self.user_url = self.user_url or next(urls, "")
        if not line:
            raise RuntimeError(f"rainstorm {' '.join(arguments)} did not start")
        self.addresses.append(line.split()[1])

    @contextmanager
    def in_the_future(self) -> Iterator[None]:
        """Sets the clock of the nodes that are started meanwhile a century ahead."""
        (library,) = Path("/usr/lib").glob("*/faketime/libfaketimeMT.so.1")
        faked = {"LD_PRELOAD": str(library), "FAKETIME": "+100y", "DONT_FAKE_MONOTONIC": "1"}
        self.environment |= faked
        yield
        for name in faked:
            del self.environment[name]

    def voters(self) -> int:
        return sum(row["role"] in ("leader", "voter") for row in self.json_rows("masters"))

    def stop(self) -> None:
        """Stops the masters before the worker, so that jobs are not moved first."""
        for node in self.nodes:
            node.communicate(timeout=TIMEOUT_SECONDS)
        del self.environment["RAINSTORM_MASTER"]

    def kill(self) -> None:
        """Ends all nodes as a power failure would."""
        for node in self.nodes:
            node.send_signal(signal.SIGKILL)
        for node in self.nodes:
            node.wait()

    def attempt(self, *arguments: str) -> subprocess.CompletedProcess[bytes]:
        """Runs a command that may fail. After a first word `@NAME`, it runs as that user."""
        environment = dict(self.environment)
        if arguments[0].startswith("@"):
            user, arguments = arguments[0][1:], arguments[1:]
            environment["RAINSTORM_MASTER"] = self.user_url.replace("USER", user)
            environment["RAINSTORM_PASSWORD"] = f"{user}-password"
        return subprocess.run(
            [self.binary, *arguments],
            cwd=self.directory,
            env=environment,
            stdin=subprocess.DEVNULL,
            capture_output=True,
            timeout=TIMEOUT_SECONDS,
            check=False,
        )

    def run_bytes(self, *arguments: str) -> bytes:
        """Runs a command that must succeed, or a request `POST PATH BODY HEADER…`."""
        if arguments[0] == "POST":
            return self.post(*arguments[1:])
        result = self.attempt(*arguments)
        if result.returncode != 0:
            raise RuntimeError(f"rainstorm {' '.join(arguments)}: {result.stderr.decode()}")
        return result.stdout

    def post(self, path: str, body: str, *headers: str) -> bytes:
        url = self.user_url.replace("USER@", "") + path
        fields = dict(header.split(": ") for header in headers)
        opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))
        with opener.open(urllib.request.Request(url, body.encode(), fields)) as response:
            return bytes(response.read())

    def run(self, *arguments: str) -> str:
        return self.run_bytes(*arguments).decode()

    def json_rows(self, *arguments: str) -> list[dict[str, Any]]:
        return [json.loads(line) for line in self.run(*arguments, "--format", "json").splitlines()]

    def sql(self, text: str) -> None:
        self.run("sql", "-c", text)

    def write(self, path: str, text: str, encoding: str = "utf-8") -> None:
        """Writes a file in the working directory."""
        file = self.directory / path
        file.parent.mkdir(parents=True, exist_ok=True)
        file.write_text(text, encoding)

    def put(self, path: str, text: str, encoding: str = "utf-8") -> None:
        """Writes a file in SDFS."""
        self.write("upload", text, encoding)
        self.run("fs", "put", "upload", path)

    def names_in(self, folder: str) -> list[str]:
        """Lists a folder of SDFS."""
        lines = self.run("fs", "ls", folder).splitlines()
        return [line.split()[-1].rstrip("/").split("/")[-1] for line in lines]

    def force_snapshot(self, masters: Sequence[str]) -> None:
        """Makes the masters replace their log, which holds every manifest ever written.

        A master writes a snapshot after 64 MiB of log. Files of up to 32 KiB go through the log.
        """

        def has_snapshot(master: str) -> bool:
            return not (self.directory / master / "sdfs/records/log-0000000000000001").exists()

        target = [] if "RAINSTORM_MASTER" in self.environment else ["--data", masters[0]]
        for number in range(256):
            self.write(f"filler/{number}", "0" * 32_000)
        while not all(map(has_snapshot, masters)):
            self.run("fs", "put", "-r", "filler", "/filler/", *target)
        self.run("fs", "rm", "-r", "/filler", *target)

    def jobs(self) -> list[dict[str, Any]]:
        """Lists the jobs, none of which may have failed."""
        jobs = self.json_rows("jobs")
        for job in jobs:
            if job["state"] == "failed":
                raise RuntimeError(f"job {job['job']} failed: {job['error']}")
        return jobs

    def job(self, name: str) -> dict[str, Any]:
        """Returns the newest job of a name."""
        return next(job for job in self.jobs() if job["name"] == name)

    def settle(self) -> None:
        """Waits until each running job has taken three checkpoints without reading a row."""
        idle_since: dict[str, tuple[int, int]] = {}

        def is_idle(job: dict[str, Any]) -> bool:
            if job["state"] in ("finished", "cancelled"):
                return True
            rows, checkpoint = job["rows_in"], checkpoint_of(job)
            if job["job"] not in idle_since or idle_since[job["job"]][0] != rows:
                idle_since[job["job"]] = (rows, checkpoint)
            return bool(checkpoint >= idle_since[job["job"]][1] + 3)

        wait_until("all jobs are idle", lambda: list(map(is_idle, self.jobs())).count(False) == 0)
