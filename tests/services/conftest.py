"""Fixtures. Tests run in several processes, which share one broker and one S3 server."""

import os
import random
from contextlib import closing
from pathlib import Path

import pytest
from broker import kafka_broker
from iceberg_catalog import Catalog, Table
from mysql import mysql_server
from postgres import postgres_server, stopped_postgres
from program import Rainstorm
from schedule import IS_LONG, SEED
from seaweedfs import SeaweedFs, isolated
from shared_cluster import SharedCluster
from sharing import SharedServers

# A test often waits for checkpoints, timeouts and restarts. But its cluster takes CPU time
# meanwhile, so more tests at once overload a slow machine.
TESTS_PER_CORE = 2


def pytest_xdist_auto_num_workers():
    return min(TESTS_PER_CORE * len(os.sched_getaffinity(0)), 12)


def pytest_terminal_summary(terminalreporter, exitstatus):
    if exitstatus == pytest.ExitCode.TESTS_FAILED:
        terminalreporter.line(f"SEED={SEED} repeats this run's faults, variants and random inputs")


def skip_other_variants(items):
    """Keeps the variant of each case that SEED selects."""
    cases = {}
    for item in items:
        if item.get_closest_marker("variants"):
            cases.setdefault(item.function, []).append(item)
    skip = pytest.mark.skip(reason="SEED selects another variant; RAINSTORM_LONG_TESTS=1 runs all")
    for function, variants in cases.items():
        # The name keeps the choice the same if only some tests are selected.
        variants.pop(random.Random(f"{SEED} {function.__name__}").randrange(len(variants)))
        for item in variants:
            item.add_marker(skip)


@pytest.hookimpl(tryfirst=True)
def pytest_collection_modifyitems(items):
    if not IS_LONG:
        skip_other_variants(items)
    for item in items:
        if "postgres" in item.fixturenames:
            item.add_marker("postgres")
    # An idle cluster takes CPU time too, so the shared ones start as late as possible.
    items.sort(key=lambda item: bool(item.get_closest_marker("shared_cluster")))
    items.sort(key=lambda item: not item.get_closest_marker("long"))


@pytest.fixture(scope="session")
def shared(tmp_path_factory, worker_id):
    own = tmp_path_factory.getbasetemp()
    with closing(SharedServers(own if worker_id == "master" else own.parent)) as servers:
        yield servers


@pytest.fixture(scope="session")
def broker(shared):
    return shared.get("kafka", kafka_broker)


@pytest.fixture
def own_broker(tmp_path_factory):
    """A broker that the test may kill."""
    with kafka_broker(tmp_path_factory.mktemp("kafka")) as broker:
        yield broker


@pytest.fixture(scope="session")
def s3(shared):
    return shared.get("s3", lambda directory: closing(SeaweedFs(directory)))


@pytest.fixture(scope="session")
def iceberg(shared, s3):
    return shared.get("iceberg", lambda directory: closing(Catalog(directory, s3)))


@pytest.fixture
def lake(iceberg, rainstorm, s3):
    """An Iceberg table that does not exist yet."""
    rainstorm.environment = isolated(rainstorm.environment, s3.endpoint)
    rainstorm.environment["AWS_EC2_METADATA_DISABLED"] = "true"
    return Table(iceberg)


@pytest.fixture
def postgres(shared):
    """A server of the test's own, because slots, roles and the log belong to a whole server.

    It starts from a copy of an empty data directory, and loses nothing if its processes crash.
    """
    empty = shared.get("postgres", lambda _: stopped_postgres())
    with postgres_server("wal_level=logical", "fsync=off", stored=empty.data) as server:
        yield server


@pytest.fixture
def mysql():
    """A server of the test's own, because settings and the log belong to a whole server."""
    with mysql_server() as server:
        yield server


@pytest.fixture(scope="session")
def binary():
    return Path(os.environ["TEST_PROGRAM"]).resolve()


@pytest.fixture(scope="session")
def shared_cluster(binary, tmp_path_factory):
    with closing(SharedCluster(binary, tmp_path_factory.mktemp("shared"))) as cluster:
        yield cluster


@pytest.fixture
def rainstorm(request, binary, shared_cluster, tmp_path):
    """The program in an empty directory. With the mark `shared_cluster`, a client of that."""
    if request.node.get_closest_marker("shared_cluster"):
        with shared_cluster.tenant(tmp_path) as tenant:
            yield tenant
    else:
        with closing(Rainstorm(binary, tmp_path)) as program:
            yield program
