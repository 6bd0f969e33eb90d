"""Runs a PostgreSQL server in a temporary directory."""

import os
import shutil
import subprocess
import tempfile
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Any

import psycopg
from host import CACHE, conda_program, free_ports

# The server refuses to run as root.
ACCOUNT = "postgres" if os.getuid() == 0 else None
# That account cannot read root's home directory.
INSTALLATIONS = Path("/var/cache/rainstorm") if ACCOUNT else CACHE
# The major version of a server, unless a test needs a particular one.
VERSION = int(os.environ.get("POSTGRES_VERSION", "18"))


def server_programs(version: int) -> Path:
    """Returns the directory of a major version's programs: the system's, or else conda-forge's."""
    system = Path(f"/usr/lib/postgresql/{version}/bin")
    if (system / "initdb").exists():
        return system
    packages = [f"postgresql={version}"]
    return Path(conda_program("initdb", f"postgresql-{version}", packages, INSTALLATIONS)).parent


def tool(name: str) -> Path:
    """Finds a client program of the system. Debian keeps some of them off the PATH."""
    found = shutil.which(name) or max(Path("/usr/lib/postgresql").glob(f"*/bin/{name}"))
    return Path(found)


class Postgres:
    """A server that trusts the user `postgres`. Its methods use the database `self.database`."""

    def __init__(self, data: Path, settings: tuple[str, ...], version: int = VERSION) -> None:
        self.data = data
        self.version = version
        self.programs = server_programs(version)
        ports = [int(it.removeprefix("port=")) for it in settings if it.startswith("port=")]
        (self.port,) = ports or free_ports(1)
        self.database = "postgres"
        place = (f"port={self.port}", "listen_addresses=127.0.0.1", "unix_socket_directories=")
        self.settings = [*place, *settings]

    def run(self, name: str, *arguments: str, check: bool = True) -> None:
        command = [str(self.programs / name), "-D", str(self.data), *arguments]
        subprocess.run(command, user=ACCOUNT, cwd=self.data, stdout=subprocess.DEVNULL, check=check)

    def start(self) -> None:
        options = " ".join(f"-c {it}" for it in self.settings)
        self.run("pg_ctl", "-l", f"{self.data}/log", "-o", options, "start")

    def stop(self, mode: str = "immediate") -> None:
        """Stops the server. The mode `immediate` is a crash, and `fast` an orderly shutdown."""
        self.run("pg_ctl", f"--mode={mode}", "stop")

    def write(self, name: str, text: str) -> None:
        """Writes a private file into the data directory."""
        (self.data / name).write_text(text)
        (self.data / name).chmod(0o600)
        if ACCOUNT:
            shutil.chown(self.data / name, ACCOUNT)

    @property
    def address(self) -> str:
        return f"host=127.0.0.1 port={self.port} user=postgres dbname={self.database}"

    def sql(self, text: str) -> list[tuple[Any, ...]]:
        """Runs statements in one transaction, and returns the rows of the first."""
        with psycopg.connect(self.address, autocommit=True) as connection:
            result = connection.execute(text.encode())
            return result.fetchall() if result.description else []

    def source(self, more: str = "", user: str = "postgres") -> str:
        """Returns the WITH clause of a source that mirrors the database."""
        return (
            f"WITH ('connector' = 'postgres-cdc', 'hostname' = '127.0.0.1', "
            f"'port' = '{self.port}', 'username' = '{user}', 'database-name' = '{self.database}'"
            f"{more and ', '}{more})"
        )

    def cdc(self, table: str, more: str = "", user: str = "postgres") -> str:
        """Returns the WITH clause that reads the changes of a table."""
        return self.source(f"'table-name' = '{table}'{more and ', '}{more}", user)

    def jdbc(self, table: str, more: str = "", user: str = "postgres") -> str:
        """Returns the WITH clause that scans or writes a table."""
        url = f"jdbc:postgresql://127.0.0.1:{self.port}/{self.database}"
        return (
            f"WITH ('connector' = 'jdbc', 'url' = '{url}', 'username' = '{user}', "
            f"'table-name' = '{table}'{more and ', '}{more})"
        )


@contextmanager
def postgres_server(
    *settings: str, stored: Path | None = None, version: int = VERSION
) -> Iterator[Postgres]:
    """Starts a server with settings such as `work_mem=8MB`, and perhaps with `stored` data.

    Stored data needs the major version that wrote it, which then replaces `version`.
    """
    with tempfile.TemporaryDirectory() as data:
        if stored:
            shutil.copytree(stored, data, dirs_exist_ok=True)
            version = int((stored / "PG_VERSION").read_text())
        if ACCOUNT:
            subprocess.run(["chown", "-R", ACCOUNT, data], check=True)
        server = Postgres(Path(data), settings, version)
        if not stored:
            flags = ["--auth=trust", "--username=postgres", "--encoding=UTF8", "--locale=C"]
            server.run("initdb", *flags, "--no-sync")
        server.start()
        try:
            yield server
        finally:
            if (server.data / "postmaster.pid").exists():
                server.run("pg_ctl", "--mode=immediate", "stop", check=False)


@contextmanager
def stopped_postgres() -> Iterator[Postgres]:
    """Yields a new server that has shut down. Copying its data is quicker than `initdb`."""
    with postgres_server("fsync=off") as server:
        server.stop("fast")
        yield server
