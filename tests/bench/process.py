"""A child process whose work is timed between two lines of its output. It needs Linux's /proc."""

import contextlib
import json
import os
import re
import subprocess
import threading
import time
from collections.abc import Callable, Iterable, Mapping, Sequence
from pathlib import Path
from typing import NamedTuple, TextIO

from .queries import ROOT

# Every engine prints this line when it has done what it was asked to do.
FINISHED = '{"marker":"finished"}\n'
STOP_SECONDS = 30


class UnfinishedError(Exception):
    """An engine refused a query, failed or ran out of time."""


class Usage(NamedTuple):
    seconds: float
    cpu_seconds: float
    peak_mib: float


def cargo_build(*target: str) -> Path:
    """Builds one executable in the release profile, and returns its path."""
    command = ["cargo", "build", "--release", *target, "--message-format=json-render-diagnostics"]
    messages = map(json.loads, subprocess.check_output(command, cwd=ROOT).splitlines())
    return Path(next(it["executable"] for it in messages if it.get("executable")))


def optimized_build() -> Path:
    """Builds the program that we ship, and returns its path."""
    return Path(subprocess.check_output(ROOT / ".ci/optimized", text=True).strip())


def timed(work: Callable[[], object]) -> Usage:
    """Returns only the time of work that other processes do."""
    start = time.perf_counter()
    work()
    return Usage(time.perf_counter() - start, 0, 0)


def cpu_seconds(pids: Iterable[int]) -> float:
    """Returns the CPU time of some processes. Their clocks are finer than the 10 ms of /proc."""
    try:
        # Python lacks clock_getcpuclockid(3), which computes this number on Linux.
        return sum(time.clock_gettime(~pid << 3 | 2) for pid in pids)
    except OSError:
        raise UnfinishedError("a measured process has ended") from None


def resident_mib(pid: int, field: str = "VmRSS") -> float:
    lines = Path(f"/proc/{pid}/status").read_text().splitlines()
    return next(int(line.split()[1]) for line in lines if line.startswith(field)) / 1024


class Process:
    """Runs in `directory`, and is killed after `timeout` seconds. Closing its input ends it."""

    def __init__(
        self,
        command: Sequence[str | Path],
        directory: Path,
        timeout: float,
        variables: Mapping[str, str] | None = None,
    ) -> None:
        inherited = {k: v for k, v in os.environ.items() if not k.startswith("RAINSTORM_")}
        self.log = directory / "stderr.log"
        with self.log.open("a") as log:
            self.child = subprocess.Popen(
                command,
                cwd=directory,
                env={**inherited, "TMPDIR": str(directory), **(variables or {})},
                stdin=subprocess.PIPE,
                stdout=subprocess.PIPE,
                stderr=log,
                text=True,
            )
        assert self.child.stdin and self.child.stdout
        self.input, self.output = self.child.stdin, self.child.stdout
        self.proc = Path(f"/proc/{self.child.pid}")
        # The processes whose CPU time counts. A client's caller adds the nodes of its cluster.
        self.pids = [self.child.pid]
        self.timeout, self.deadline = timeout, time.monotonic() + timeout
        self.timer = threading.Timer(timeout, self.child.kill)
        self.timer.start()

    def send(self, text: str) -> None:
        try:
            self.input.write(text + "\n")
            self.input.flush()
        except BrokenPipeError:
            raise self.failure() from None

    def read_line(self) -> str:
        if line := self.output.readline():
            return line
        raise self.failure()

    def wait_until_finished(self, copy: TextIO | None = None) -> None:
        """Reads up to the next FINISHED, and copies the lines before it."""
        while (line := self.read_line()) != FINISHED:
            if copy:
                copy.write(line)

    def measure(self, request: str, copy: TextIO | None = None) -> Usage:
        """Sends a request, and returns the usage until FINISHED. The peak includes the start."""
        cpu_seconds, start = self.cpu_seconds(), time.perf_counter()
        self.send(request)
        self.wait_until_finished(copy)
        seconds = time.perf_counter() - start
        peak_mib = self.counter("status", "VmHWM") / 1024
        return Usage(seconds, self.cpu_seconds() - cpu_seconds, peak_mib)

    def cpu_seconds(self) -> float:
        return cpu_seconds(self.pids)

    def counter(self, file: str, name: str) -> int:
        """Returns the number after `name:` in a file of the process under /proc."""
        found = re.search(rf"^{name}:\s*(\d+)", (self.proc / file).read_text(), re.MULTILINE)
        if not found:
            raise UnfinishedError(f"{self.proc / file} has no {name}")
        return int(found[1])

    def failure(self) -> UnfinishedError:
        """Explains why the process ended: its last error, or the last cause in a stack trace."""
        status = self.child.wait()
        if time.monotonic() >= self.deadline:
            return UnfinishedError(f"not finished after {self.timeout:g} s")
        pattern = r'^(?:error.*?: |Caused by: |Exception in thread "main" )(.*)'
        errors = re.findall(pattern, self.log.read_text(errors="replace"), re.MULTILINE)
        return UnfinishedError(errors[-1][:300] if errors else f"exit status {status}")

    def close(self) -> None:
        self.timer.cancel()
        with contextlib.suppress(BrokenPipeError):
            self.input.close()
        self.output.close()
        try:
            self.child.wait(STOP_SECONDS)
        except subprocess.TimeoutExpired:
            self.child.kill()
            self.child.wait()
