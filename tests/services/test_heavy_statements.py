"""Ordinary heavy statements on nodes that are killed at twice their memory limit.

The quick form has few events, and leaves out the statements that take seconds.
"""

import re
import select
import threading
from contextlib import contextmanager
from pathlib import Path

import psycopg
import pytest
from database import Database
from schedule import IS_LONG

pytestmark = pytest.mark.long

LIMIT_MB = 256
DOCUMENTS, DOCUMENT_BYTES = 2048 if IS_LONG else 1536, 400_000
EVENTS = 2_000_000 if IS_LONG else 20_000
STALLED_CLIENTS = 60

# These must finish, each with this first value.
FINISHING = {
    "SELECT sum(octet_length(body)) FROM documents": DOCUMENTS * DOCUMENT_BYTES,
    "SELECT count(*) FROM documents WHERE body LIKE '%nothing%'": 0,
    "SELECT octet_length(max(body)) FROM documents": DOCUMENT_BYTES,
    "SELECT sum(octet_length(body)) FROM documents GROUP BY id % 1": DOCUMENTS * DOCUMENT_BYTES,
    "SELECT octet_length(body) FROM documents WHERE id = 7": DOCUMENT_BYTES,
    "SELECT sum(octet_length(body)) FROM documents WHERE id <= 500": 500 * DOCUMENT_BYTES,
    "SELECT max(n + octet_length(body)) "
    "FROM (SELECT body, row_number() OVER () AS n FROM documents) w": DOCUMENTS + DOCUMENT_BYTES,
    "SELECT sum(length(note)) FROM events": EVENTS * 128,
    "SELECT count(*) FROM events GROUP BY kind": EVENTS // 1000,
    "SELECT id FROM events ORDER BY amount DESC LIMIT 10": EVENTS,
}
# These must send all their rows.
SCANS = {"documents": DOCUMENTS, "events": EVENTS}
# These may be refused instead.
SLOW = [
    "SELECT count(*) FROM (SELECT note FROM events EXCEPT SELECT body FROM documents) d",
    "SELECT count(*) FROM documents a JOIN documents b ON a.body = b.body",
    "CREATE TABLE copied AS SELECT * FROM documents",
    """CREATE MATERIALIZED VIEW joined AS
    SELECT e.id, d.body FROM events e JOIN documents d ON d.id = e.id""",
    "ALTER TABLE documents COMPACT",
]
OTHERS = [
    "SELECT count(DISTINCT body) FROM documents",
    "SELECT count(DISTINCT note) FROM events",
    "SELECT max(n) FROM (SELECT count(*) AS n FROM events GROUP BY note) g",
    "SELECT id, body FROM documents ORDER BY body LIMIT 3",
    "SELECT id, body FROM documents ORDER BY body OFFSET 900",
    f"SELECT * FROM events ORDER BY note OFFSET {EVENTS - 1}",
    "SELECT max(b.note) FROM events a JOIN events b ON a.note = b.note",
    "SELECT sum(octet_length(d.body)) FROM events e JOIN documents d "
    "ON d.id = e.kind AND e.id < 3000",
    "SELECT max(n) FROM (SELECT row_number() OVER (PARTITION BY kind ORDER BY note) AS n "
    "FROM events) w",
    "SELECT octet_length(string_agg(body, '')) FROM documents",
    "SELECT octet_length(string_agg(body, '')) FROM documents WHERE id < 1000 GROUP BY id % 10",
    "SELECT max(before) FROM (SELECT lag(body) OVER () AS before FROM documents) w",
    "SELECT cardinality(array_agg(note)) FROM events",
    "UPDATE documents SET body = body || '.'",
    "UPDATE events SET amount = amount + 1",
    "CREATE INDEX ON events (note)",
    "SELECT id FROM events WHERE note = 'a'",
    "CREATE MATERIALIZED VIEW lengths AS SELECT id, octet_length(body) AS n FROM documents",
    "CREATE MATERIALIZED VIEW notes AS SELECT note, count(*) AS n FROM events GROUP BY note",
    "DELETE FROM documents WHERE id % 2 = 0",
]


class Cap:
    """Kills a node whose own memory passes the cap. The pages of its program can be reclaimed."""

    def __init__(self, nodes):
        self.nodes, self.peaks, self.ended = nodes, {}, threading.Event()

    def watch(self):
        while not self.ended.wait(0.005):
            for name, node in self.nodes.items():
                status = Path(f"/proc/{node.pid}/status").read_text()
                used = sum(int(kib) for kib in re.findall(r"RssAnon:\s*(\d+)", status)) >> 10
                self.peaks[name] = max(self.peaks.get(name, 0), used)
                if used > 2 * LIMIT_MB:
                    node.kill()

    @contextmanager
    def during(self, statement):
        self.peaks = {}
        try:
            yield
        finally:
            print(self.peaks, statement)
            assert max(self.peaks.values(), default=0) <= 2 * LIMIT_MB, statement


def load(connection):
    connection.execute("CREATE TABLE documents (id int PRIMARY KEY, body text)")
    for first in range(1, DOCUMENTS, 32):
        connection.execute(
            f"""INSERT INTO documents SELECT n, repeat(md5(n::text), {DOCUMENT_BYTES // 32})
            FROM generate_series({first}, {first + 31}) n"""
        )
    connection.execute(
        "CREATE TABLE events (id bigint PRIMARY KEY, kind int, amount bigint, note text)"
    )
    connection.execute(
        f"""INSERT INTO events SELECT n, n % 1000, n, repeat(md5(n::text), 4)
        FROM generate_series(1, {EVENTS}) n"""
    )


def stall_clients(database, connection):
    """Has many clients ask for a large result and read none of it."""
    clients = [database.connect() for _ in range(STALLED_CLIENTS)]
    for client in clients:
        client.pgconn.send_query(b"SELECT * FROM documents")
    for client in clients:
        assert select.select([client.pgconn.socket], [], [], 60)[0]
    assert connection.execute("SELECT count(*) FROM events").fetchone()[0] == EVENTS
    for client in clients:
        client.close()


def run_all(database, connection, cap):
    with cap.during("the load"):
        load(connection)
    for query, expected in FINISHING.items():
        with cap.during(query):
            assert connection.execute(query).fetchone()[0] == expected
    for table, rows in SCANS.items():
        with cap.during(table), connection.cursor(binary=True) as cursor:
            assert sum(1 for _ in cursor.stream(f"SELECT * FROM {table}")) == rows
    with cap.during("stalled clients"):
        stall_clients(database, connection)
    for statement in SLOW + OTHERS if IS_LONG else OTHERS:
        with cap.during(statement):
            try:
                connection.execute(statement)
            except psycopg.Error as error:
                assert re.search("--memory-limit|memory-budget", str(error)), statement


def test_no_statement_takes_a_node_past_twice_its_limit(rainstorm):
    rainstorm.environment["RAINSTORM_MEMORY_LIMIT"] = f"{LIMIT_MB}mb"
    rainstorm.environment["RAINSTORM_PG_DIALECT"] = "postgres"
    database = Database(rainstorm)
    cap = Cap(rainstorm.nodes)
    watcher = threading.Thread(target=cap.watch)
    watcher.start()
    try:
        with database.connect() as connection:
            run_all(database, connection, cap)
    finally:
        cap.ended.set()
        watcher.join()
