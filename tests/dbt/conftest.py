"""One cluster for each pytest process, and one dbt project with its own schema for each class."""

import gc
import os
import time
from contextlib import ExitStack, closing
from pathlib import Path

import psycopg
import pytest
from dbt.tests.util import run_dbt
from host import free_ports
from program import Rainstorm

os.environ["DBT_SEND_ANONYMOUS_USAGE_STATS"] = "false"
# dbt creates many objects, for which the default threshold collects garbage too often.
gc.set_threshold(50_000)


@pytest.fixture(scope="session")
def port(tmp_path_factory):
    """The PostgreSQL port of a cluster. It has no --pg-dialect, which the adapter does not need."""
    (port,) = free_ports(1)
    program = Path(os.environ["TEST_PROGRAM"])
    with closing(Rainstorm(program, tmp_path_factory.mktemp("cluster"))) as cluster:
        cluster.master_flags = ["--pg-listen", f"127.0.0.1:{port}"]
        cluster.start_cluster()
        yield port


@pytest.fixture(scope="class")
def dbt_profile_target(port):
    place = {"host": "127.0.0.1", "port": port}
    return {"type": "rainstorm", "threads": 4, "user": "rainstorm", **place}


@pytest.fixture(scope="class")
def logs_dir(tmp_path_factory):
    """Keeps dbt's logs out of the repository."""
    directory = str(tmp_path_factory.mktemp("logs"))
    with pytest.MonkeyPatch.context() as patch:
        patch.setenv("DBT_LOG_PATH", directory)
        yield directory


class Subscription:
    """Applies the changes that SUBSCRIBE sends. Reading fails if the server has ended it."""

    def __init__(self, copy):
        self.copy = copy
        self.rows = []

    def wait_for(self, expected):
        """Reads until the view has these rows, and returns the changes on the way."""
        changes = []
        while sorted(self.rows) != sorted(expected):
            op, _, *row = self.copy.read_row()
            (self.rows.append if op.startswith("+") else self.rows.remove)(tuple(row))
            changes.append((op, *row))
        return changes


class Workbench:
    """Edits and runs a dbt project, and looks at its schema through another client."""

    def __init__(self, project, port, resources):
        self.root, self.schema = Path(project.project_root), project.test_schema
        self.port, self.resources = port, resources
        self.connection = self.connect()

    def connect(self):
        settings = ["table.sql-dialect=postgres", f"search_path={self.schema}"]
        options = " ".join(f"-c {it}" for it in [*settings, "statement_timeout=300000"])
        address = f"host=127.0.0.1 port={self.port} user=rainstorm"
        connection = psycopg.connect(address, options=options, autocommit=True)
        return self.resources.enter_context(closing(connection))

    def sql(self, text):
        result = self.connection.execute(text)
        return sorted(result.fetchall(), key=repr) if result.description else None

    def write(self, path, text):
        (self.root / path).write_text(text)

    def edit(self, path, old, new):
        text = (self.root / path).read_text()
        assert old in text
        self.write(path, text.replace(old, new))

    def dbt(self, command):
        return run_dbt(command.split())

    def error(self, command):
        """Runs a command in which one node must fail, and returns its message."""
        results = run_dbt(command.split(), expect_pass=False)
        (message,) = (result.message for result in results if result.status == "error")
        return message

    def jobs(self):
        """Returns the job of each materialized view and sink."""
        views = self.sql("select name, job_id from rainstorm.materialized_views")
        sinks = [(row[0], row[5]) for row in self.sql("show sinks")]
        prefix = f"{self.schema}."
        return {it.removeprefix(prefix): job for it, job in views + sinks if it.startswith(prefix)}

    def relations(self):
        query = f"select name, kind from rainstorm.relations where schema_name = '{self.schema}'"
        return dict(self.sql(query))

    def table_directories(self):
        paths = self.sql("select path from rainstorm.files where path like '/tables/%'")
        return {path.split("/")[2] for (path,) in paths}

    def wait_for_directories(self, expected):
        """The files of temporary tables are deleted in the background."""
        deadline = time.monotonic() + 30
        while self.table_directories() != expected and time.monotonic() < deadline:
            time.sleep(0.2)
        assert self.table_directories() == expected

    def subscribe(self, view):
        connection = self.connect()
        connection.pgconn.send_query(f"copy (subscribe {view}) to stdout".encode())
        return Subscription(CopyOut(connection.pgconn))


class CopyOut:
    """Reads a COPY that never ends, which psycopg's own reader would have to cancel."""

    def __init__(self, connection):
        self.connection = connection
        result = connection.get_result()
        assert result.status == psycopg.pq.ExecStatus.COPY_OUT, result.error_message

    def read_row(self):
        size, line = self.connection.get_copy_data(0)
        assert size > 0, self.connection.get_result().error_message
        return bytes(line).decode().removesuffix("\n").split("\t")


@pytest.fixture
def bench(project, port):
    with ExitStack() as resources:
        yield Workbench(project, port, resources)
