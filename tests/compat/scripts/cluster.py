"""Runs a cluster of one release's binary in a working directory."""

import sys
import urllib.request
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from functools import partial
from pathlib import Path
from subprocess import CompletedProcess
from typing import Any

sys.path.append(str(Path(__file__).resolve().parents[2] / "services"))

import host
from program import Rainstorm, Variables

# Masters remember each other's addresses. No test listens on this one, so a restarted master
# cannot reach another test's cluster at a remembered port.
LISTEN = "127.77.0.1:0"
TIMEOUT_SECONDS = 900

wait_until = partial(host.wait_until, seconds=TIMEOUT_SECONDS)


def checkpoint_of(job: dict[str, Any]) -> int:
    """Returns the number of a listed job's latest checkpoint, or 0."""
    return job.get("checkpoint") or 0


class Cluster(Rainstorm):
    """The test cluster, started with flags that every release has, and the steps of scenarios."""

    timeout_seconds = TIMEOUT_SECONDS

    def __init__(self, binary: Path, directory: Path) -> None:
        super().__init__(binary, directory)
        # Where the first master serves users, with USER in place of a name.
        self.user_url = ""
        # Nodes of adb8e90 have no names, and its workers have no data directory.
        self.has_names = "--name" in self.run("worker", "--help")

    def start(self, masters: Sequence[str], has_users: bool) -> None:
        """Starts the masters and the worker `w1`."""
        first = ""
        for name in masters:
            join = ["--join", first] if first else []
            named = ["--name", name] if self.has_names else []
            public = ["--http-listen", LISTEN] if has_users else []
            flags = ["--data", name, "--listen", LISTEN, *named, *join, *public]
            self.spawn(name, ["master", *flags], {})
            address = self.wait_for_node(name).split()[1]
            first = first or address
        words = reversed(self.log(masters[0]).split())
        self.user_url = next((word for word in words if "USER@" in word), "")
        self.environment["RAINSTORM_MASTER"] = first
        named = ["--name", "w1", "--data", "w1"] if self.has_names else []
        self.spawn("w1", ["worker", "--slots", "2", "--listen", LISTEN, *named], {})
        self.wait_for_node("w1")
        if len(masters) > 1:
            self.wait_for_voters(len(masters))

    @contextmanager
    def in_the_future(self) -> Iterator[None]:
        """Sets the clock of the nodes that are started meanwhile a century ahead."""
        (library,) = Path("/usr/lib").glob("*/faketime/libfaketimeMT.so.1")
        faked = {"LD_PRELOAD": str(library), "FAKETIME": "+100y", "DONT_FAKE_MONOTONIC": "1"}
        self.environment |= faked
        yield
        for name in faked:
            del self.environment[name]

    def stop(self) -> None:
        """Stops the masters before the worker, so that jobs are not moved first."""
        for name in list(self.nodes):
            self.nodes[name].communicate(timeout=TIMEOUT_SECONDS)
            del self.nodes[name]
        del self.environment["RAINSTORM_MASTER"]

    def execute(self, arguments: Sequence[str], variables: Variables) -> CompletedProcess[bytes]:
        """Runs a command, as a user after `@NAME`, or the request `POST PATH BODY HEADER…`."""
        if arguments[0] == "POST":
            return CompletedProcess(arguments, 0, self.post(*arguments[1:]), b"")
        if arguments[0].startswith("@"):
            user, arguments = arguments[0][1:], arguments[1:]
            variables = variables | {
                "RAINSTORM_MASTER": self.user_url.replace("USER", user),
                "RAINSTORM_PASSWORD": f"{user}-password",
            }
        return super().execute(arguments, variables)

    def post(self, path: str, body: str, *headers: str) -> bytes:
        url = self.user_url.replace("USER@", "") + path
        fields = dict(header.split(": ") for header in headers)
        opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))
        with opener.open(urllib.request.Request(url, body.encode(), fields)) as response:
            return bytes(response.read())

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
        jobs = self.rows("jobs")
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
