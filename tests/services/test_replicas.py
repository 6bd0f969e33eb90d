"""A master that does not lead serves reads and subscriptions, with the leader's guarantees."""

import signal
import time
from collections import Counter
from contextlib import closing, contextmanager

import psycopg
import pytest
from database import Database, Faults
from host import wait_until

SCHEMA = """
CREATE TABLE t (id BIGINT PRIMARY KEY, v BIGINT);
INSERT INTO t SELECT n, 0 FROM generate_series(1, 40000) AS g (n);
CREATE MATERIALIZED VIEW doubled FRESHNESS = INTERVAL '1' HOUR AS SELECT id, v * 2 AS v FROM t
"""


class Masters:
    def __init__(self, rainstorm):
        self.rainstorm = rainstorm
        self.database = Database(rainstorm, masters=3)
        faults = Faults(self.database, 0)
        self.leader, self.other = faults.leader(), faults.other_master()
        self.admin = self.database.connect(self.leader)
        self.admin.execute(SCHEMA)

    @contextmanager
    def frozen(self, name):
        self.rainstorm.nodes[name].send_signal(signal.SIGSTOP)
        try:
            yield
        finally:
            self.rainstorm.nodes[name].send_signal(signal.SIGCONT)


@pytest.fixture
def masters(rainstorm):
    masters = Masters(rainstorm)
    with closing(masters.admin):
        yield masters


def look_up(connection, relation, key=1):
    sql = f"SELECT v FROM {relation} WHERE id = %s"
    return connection.execute(sql, [key], prepare=True).fetchone()[0]


def subscribe(connection, clauses):
    result = connection.pgconn.exec_(f"COPY (SUBSCRIBE {clauses}) TO STDOUT".encode())
    assert result.error_message == b""


def next_change(connection):
    """Returns the kind, the id and the value, or None at the end."""
    length, line = connection.pgconn.get_copy_data(0)
    if length < 0:
        return None
    kind, _, key, value = bytes(line).decode().split()
    return kind, int(key), int(value)


def test_reads_see_their_own_writes_all_writes_of_tables_and_what_was_flushed(masters):
    with masters.database.connect(masters.other) as reader:
        for value in range(1, 40):
            # Every tenth change is so large that it has files.
            rows = "TRUE" if value % 10 == 0 else "id = 1"
            writer = reader if value % 2 else masters.admin
            writer.execute(f"UPDATE t SET v = {value} WHERE {rows}")
            if writer is not reader:
                writer.execute("FLUSH")
            assert look_up(reader, "doubled") == 2 * value
            masters.admin.execute(f"UPDATE t SET v = {-value} WHERE id = 2")
            assert look_up(reader, "t", 2) == -value
            assert look_up(reader, "doubled", 2) == -2 * value


def test_a_view_is_read_without_the_leader_until_the_lease_ends(masters):
    with masters.database.connect(masters.other) as reader:

        def is_answered_alone():
            assert [look_up(reader, "doubled") for _ in range(20)] == [0] * 20
            with masters.frozen(masters.leader):
                reader.pgconn.send_query(b"SELECT v FROM doubled WHERE id = 1")
                time.sleep(0.3)
                reader.pgconn.consume_input()
                is_answered = not reader.pgconn.is_busy()
            while reader.pgconn.get_result():
                pass
            return is_answered

        wait_until("the master answers alone", is_answered_alone)
        with masters.frozen(masters.other):
            masters.admin.execute("UPDATE t SET v = 5 WHERE id = 1; FLUSH")
        assert look_up(reader, "doubled") == 10


def test_no_row_follows_a_revoke_that_a_frozen_master_has_missed(masters):
    masters.admin.execute("CREATE USER ann PASSWORD 'correct horse' ROLE none")
    masters.admin.execute("GRANT SELECT ON doubled TO ann")
    address = f"{masters.database.address(masters.other)} user=ann password='correct horse'"
    with (
        psycopg.connect(address, autocommit=True) as reader,
        closing(psycopg.connect(address, autocommit=True)) as subscriber,
    ):
        subscribe(subscriber, "doubled (id, v) WHERE id = 1")
        assert next_change(subscriber) == ("+I", 1, 0)
        assert [look_up(reader, "doubled") for _ in range(50)] == [0] * 50
        with masters.frozen(masters.other):
            masters.admin.execute("REVOKE SELECT ON doubled FROM ann")
            masters.admin.execute("UPDATE t SET v = 1 WHERE id = 1")
        with pytest.raises(psycopg.errors.InsufficientPrivilege):
            look_up(reader, "doubled")
        assert next_change(subscriber) is None


def test_subscribers_get_every_change_also_across_a_replacement(masters):
    filters = ["id = 1", "id IN (1, 2, 2)", "v % 2 = 0 AND id < 4"]
    subscribers = [masters.database.connect(masters.other) for _ in filters]
    rows = [Counter() for _ in filters]

    def check():
        for connection, condition, known in zip(subscribers, filters, rows, strict=True):
            query = f"SELECT id, v FROM doubled WHERE {condition}"
            expected = Counter(masters.admin.execute(query).fetchall())
            while +known != expected:
                kind, key, value = next_change(connection)
                known[key, value] += 1 if kind.startswith("+") else -1
                assert known[key, value] in (0, 1)

    for connection, condition in zip(subscribers, filters, strict=True):
        subscribe(connection, f"doubled (id, v) WHERE {condition}")
    for statement in [
        "FLUSH",
        "UPDATE t SET v = v + 1",
        *["UPDATE t SET v = v + 1 WHERE id < 3"] * 40,
        "CREATE OR REPLACE MATERIALIZED VIEW doubled AS SELECT id, v * 4 AS v FROM t",
        "DELETE FROM t WHERE id = 2",
    ]:
        masters.admin.execute(statement)
        check()
    masters.admin.execute("DROP MATERIALIZED VIEW doubled")
    for connection in subscribers:
        assert next_change(connection) is None
        assert b"dropped" in connection.pgconn.get_result().error_message
        connection.close()
