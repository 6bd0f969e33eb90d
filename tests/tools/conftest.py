"""A new server for each test. Every test runs against PostgreSQL and against Rainstorm."""

import os
from contextlib import contextmanager
from pathlib import Path
from subprocess import DEVNULL, Popen

import psycopg
import pytest
from error_relay import error_relay
from host import free_ports, wait_until
from postgres import postgres_server
from program import Rainstorm
from workspace import DATABASE, USER, Workspace


@contextmanager
def postgres_port():
    with postgres_server("fsync=off", "timezone=UTC", version=18) as server:
        server.sql(f"CREATE DATABASE {DATABASE}")
        yield server.port


def accepts_connections(port):
    try:
        psycopg.connect(host="127.0.0.1", port=port, user=USER, dbname=DATABASE).close()
    except psycopg.OperationalError:
        return False
    return True


@contextmanager
def rainstorm_port(directory):
    (port,) = free_ports(1)
    rainstorm = Rainstorm(Path(os.environ["TEST_PROGRAM"]), directory)
    command = [rainstorm.binary, "local", "--workers", "1", "--data", directory / "data"]
    command += ["--pg-listen", f"127.0.0.1:{port}", "--pg-dialect", "postgres"]
    with (
        (directory / "local.log").open("wb") as log,
        Popen(command, env=rainstorm.environment, stdin=DEVNULL, stdout=log, stderr=log) as process,
    ):
        try:
            wait_until(
                "Rainstorm accepts connections",
                lambda: process.poll() is not None or accepts_connections(port),
            )
            assert process.poll() is None, "Rainstorm did not start"
            yield port
        finally:
            # The master and the worker end when the process that started them has ended.
            process.kill()
            print(f"Rainstorm's log:\n{rainstorm.log('local')[-4000:]}")


@pytest.fixture(params=["postgres", "rainstorm"])
def workspace(request, tmp_path, tmp_path_factory):
    if request.param == "postgres":
        server = postgres_port()
    else:
        server = rainstorm_port(tmp_path_factory.mktemp("cluster"))
    with server as port, error_relay(port) as relay_port:
        yield Workspace(tmp_path, relay_port)
