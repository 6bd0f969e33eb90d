"""Fixtures: one broker for all tests, and a working directory for each."""

import os
from pathlib import Path

import pytest
from broker import Broker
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
