"""What tests and servers need of this machine: a cache, ports, locks and a way to wait."""

import fcntl
import itertools
import os
import random
import shutil
import socket
import subprocess
import tempfile
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from pathlib import Path

HERE = Path(__file__).resolve().parent
CACHE = Path(os.environ.get("XDG_CACHE_HOME", Path.home() / ".cache")) / "rainstorm"
TIMEOUT_SECONDS = 240


def wait_until(
    description: str, condition: Callable[[], object], seconds: float = TIMEOUT_SECONDS
) -> None:
    """Polls a condition until it holds. The pauses grow, since a poll often starts a process."""
    deadline, pause = time.monotonic() + seconds, 0.1
    while not condition():
        if time.monotonic() > deadline:
            raise TimeoutError(f"gave up waiting until {description}")
        time.sleep(pause)
        pause = min(1.3 * pause, 1)


def own_ports() -> Iterator[int]:
    """Cycles through this pytest worker's share of the ports below the ephemeral range."""
    worker = int(os.environ.get("PYTEST_XDIST_WORKER", "gw0").removeprefix("gw"))
    ports = range(20_000 + worker, 32_000, int(os.environ.get("PYTEST_XDIST_WORKER_COUNT", "1")))
    return itertools.cycle(random.sample(ports, len(ports)))


PORTS = own_ports()


def free_ports(count: int) -> list[int]:
    """Returns unused ports that no other test and no outgoing connection will take.

    A server that is killed and restarted therefore finds its port free.
    """
    ports: list[int] = []
    while len(ports) < count:
        port = next(PORTS)
        with suppress(OSError), socket.create_server(("127.0.0.1", port)):
            ports.append(port)
    return ports


@contextmanager
def locked(path: Path) -> Iterator[None]:
    """Keeps other processes from creating a file or directory while this one does."""
    path.parent.mkdir(parents=True, exist_ok=True)
    with open(f"{path}.lock", "w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        yield


def cached(name: str, fill: Callable[[Path], object]) -> Path:
    """Returns a directory of the cache, which `fill` gets to write the first time."""
    directory = CACHE / name
    with locked(directory):
        if not directory.exists():
            with tempfile.TemporaryDirectory(dir=CACHE) as parent:
                unfinished = Path(parent, name)
                unfinished.mkdir()
                fill(unfinished)
                unfinished.rename(directory)
    return directory


def conda_program(name: str, environment: str, packages: list[str], cache: Path = CACHE) -> str:
    """Returns a program of a cached environment, which micromamba installs the first time."""
    prefix = cache / environment
    with locked(prefix):
        if not (prefix / "bin" / name).exists():
            if not shutil.which("micromamba"):
                raise RuntimeError(f"installing {name} needs `micromamba` in PATH")
            create = ["micromamba", "create", "-q", "-y", "-p", str(prefix), "--override-channels"]
            subprocess.run([*create, "-c", "conda-forge", *packages], check=True)
    return str(prefix / "bin" / name)
