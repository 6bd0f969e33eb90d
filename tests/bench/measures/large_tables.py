"""Bulk writes beside PostgreSQL, and a lookup in a table that is larger than the memory."""

import os
import re
import time
from collections.abc import Callable, Iterator
from functools import partial
from pathlib import Path

import psycopg
from database import Connection, Database
from postgres import Postgres

from ..options import Options
from ..process import Usage, cpu_seconds
from ..results import Figure
from .pairs import in_turns, time_ratio

ITEMS = """DROP TABLE IF EXISTS items;
CREATE TABLE items (id bigint PRIMARY KEY, product int, price numeric(12, 2), note text)"""
# A row has a kilobyte.
DOCUMENTS = """CREATE TABLE documents (id bigint PRIMARY KEY, body text);
INSERT INTO documents
SELECT n, repeat(md5(n::text) || md5((-n)::text), 16) FROM generate_series(1, {rows}) n"""
# A table writes its changes to files 2 s after the last one.
QUIET_SECONDS = 2.5
IDLE_CORES = 0.1
LIMIT_KB_MIN = 32_000


class Server:
    """Counts the CPU time of a statement, with the work that it leaves for later."""

    def __init__(self, connection: Connection, cpu: Callable[[], float], flush: str) -> None:
        self.connection, self.cpu, self.flush = connection, cpu, flush

    def settle(self) -> None:
        self.connection.execute(self.flush)
        before = None
        while before is None or self.cpu() - before > QUIET_SECONDS * IDLE_CORES:
            before = self.cpu()
            time.sleep(QUIET_SECONDS)

    def cost(self, preparation: str, work: Callable[[], object]) -> Usage:
        """Returns the CPU time as the seconds of the usage."""
        self.connection.execute(preparation)
        self.settle()
        before = self.cpu()
        work()
        self.settle()
        return Usage(self.cpu() - before, 0, 0)

    def copy(self, lines: bytes) -> Usage:
        def send() -> None:
            with self.connection.cursor().copy("COPY items FROM STDIN") as rows:
                rows.write(lines)

        return self.cost(ITEMS, send)

    def statement(self, preparation: str, text: str) -> Usage:
        return self.cost(preparation, partial(self.connection.execute, text))


def cpu_of_postgres(postgres: Postgres) -> float:
    """Sums the postmaster, which counts its ended children, and the others."""
    postmaster = (postgres.data / "postmaster.pid").read_text().split()[0]
    ticks = 0
    for file in Path("/proc").glob("[0-9]*/stat"):
        try:
            fields = file.read_text().rpartition(")")[2].split()
        except OSError:
            continue
        if postmaster in (file.parent.name, fields[1]):
            ticks += sum(map(int, fields[11:15]))
    return ticks / os.sysconf("SC_CLK_TCK")


def bytes_read(database: Database) -> int:
    files = (Path(f"/proc/{node.pid}/io") for node in database.rainstorm.nodes.values())
    return sum(int(re.findall(r"rchar: (\d+)", file.read_text())[0]) for file in files)


def cold_lookups(options: Options, database: Database, rows: int) -> Figure:
    """Restarts the nodes with a tenth of the table's size as their limit before each lookup."""
    rainstorm, sizes = database.rainstorm, []
    rainstorm.environment["RAINSTORM_MEMORY_LIMIT"] = f"{max(rows // 10, LIMIT_KB_MIN)} kb"
    for run in range(options.runs):
        rainstorm.close()
        database.start()
        with database.connect() as connection:
            # A new leader first reads its catalog and its timeline.
            connection.execute("SELECT bbalance FROM pgbench_branches WHERE bid = 1")
            time.sleep(QUIET_SECONDS)
            before, key = bytes_read(database), rows // (run + 2)
            (_,) = connection.execute(f"SELECT body FROM documents WHERE id = {key}")
            sizes.append((bytes_read(database) - before) / 1024)
    return Figure("a lookup with a cold cache: KiB read", rows, sizes)


def figures(options: Options, database: Database, postgres: Postgres) -> Iterator[Figure]:
    rows = options.size_of("statements")
    pids = [node.pid for node in database.rainstorm.nodes.values()]
    lines = (f"{n}\t{n * 7919 % 10000}\t{n % 1000}.25\tnote {n * 104729:x}\n" for n in range(rows))
    jobs: dict[str, Callable[[Server], Usage]] = {
        "COPY into a table with a key": partial(Server.copy, lines="".join(lines).encode()),
        "UPDATE of all rows": lambda server: server.statement(
            "UPDATE items SET product = 0 WHERE id = 0", "UPDATE items SET product = product + 1"
        ),
        "CREATE INDEX": lambda server: server.statement(
            "DROP INDEX IF EXISTS by_product", "CREATE INDEX by_product ON items (product)"
        ),
    }
    with database.connect() as own, psycopg.connect(postgres.address, autocommit=True) as other:
        ours = Server(own, partial(cpu_seconds, pids), "FLUSH")
        theirs = Server(other, partial(cpu_of_postgres, postgres), "CHECKPOINT")
        for case, job in jobs.items():
            both = partial(job, ours), partial(job, theirs)
            yield in_turns(options, f"{case}: CPU time", rows, both, time_ratio)
        own.execute(DOCUMENTS.format(rows=rows))
        ours.settle()
    yield cold_lookups(options, database, rows)
