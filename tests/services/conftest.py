"""Fixtures: one broker for all tests, and a working directory and a database for each."""

import os
from pathlib import Path

import pytest
from broker import Broker
from postgres import postgres_server
from program import Rainstorm


@pytest.fixture(scope="session")
def shared_broker(tmp_path_factory):
    broker = Broker(tmp_path_factory.mktemp("kafka"))
    yield broker
    broker.kill()


@pytest.fixture
def broker(shared_broker):
    """A running broker. A test may kill it."""
    if shared_broker.process is None:
        shared_broker.start()
    return shared_broker


@pytest.fixture
def rainstorm(tmp_path):
    program = Rainstorm(Path(os.environ["TEST_PROGRAM"]).resolve(), tmp_path)
    yield program
    program.close()


@pytest.fixture
def postgres():
    """A server of the test's own. It loses nothing in a crash of its processes."""
    with postgres_server("wal_level=logical", "fsync=off") as server:
        yield server
