"""Runs a PostgreSQL server in a temporary directory."""

import os
import shutil
import subprocess
import tempfile
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

from broker import free_ports

# The server refuses to run as root.
ACCOUNT = "postgres" if os.getuid() == 0 else None


def tool(name: str) -> Path:
    """Finds a program of PostgreSQL. Debian keeps those of the server off the PATH."""
    found = shutil.which(name) or max(Path("/usr/lib/postgresql").glob(f"*/bin/{name}"))
    return Path(found)


@contextmanager
def postgres_server(*settings: str) -> Iterator[str]:
    """Starts a server with settings such as `work_mem=8MB`, and yields its connection string."""
    (port,) = free_ports(1)
    every = (f"port={port}", "listen_addresses=127.0.0.1", "unix_socket_directories=", *settings)
    with tempfile.TemporaryDirectory() as data:
        if ACCOUNT:
            shutil.chown(data, ACCOUNT)

        def run(name: str, *arguments: str) -> None:
            command = [str(tool(name)), "-D", data, *arguments]
            subprocess.run(command, user=ACCOUNT, cwd=data, stdout=subprocess.DEVNULL, check=True)

        run("initdb", "--auth=trust", "--username=postgres", "--encoding=UTF8", "--no-sync")
        run("pg_ctl", "-l", f"{data}/log", "-o", " ".join(f"-c {it}" for it in every), "start")
        try:
            yield f"host=127.0.0.1 port={port} user=postgres"
        finally:
            run("pg_ctl", "--mode=immediate", "stop")
