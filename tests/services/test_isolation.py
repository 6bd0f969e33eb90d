"""Clients append to lists and read them by key, index, scan and view, while nodes fail.

The history must have none of the anomalies that its isolation levels forbid. ISOLATION_FAULTS sets
the number of faults, and SEED repeats their sequence.
"""

import itertools
import random
import time
from collections import Counter
from contextlib import closing
from dataclasses import dataclass
from functools import partial
from threading import Event
from typing import Any

import psycopg
import pytest
from database import Connection, Database, Faults, Rows, Session, is_fault, running
from host import wait_until
from list_append import Append, Checker, Lists, Outcome, Read, Transaction
from program import Rainstorm
from schedule import SEED, fault_count

FAULTS = fault_count("ISOLATION_FAULTS")
KEYS = 600
# The clients use this many lists at a time, and move on by one after some appends.
ACTIVE_KEYS = 6
APPENDS_PER_KEY = 30

POSTGRES = "SET 'table.sql-dialect' = 'postgres'"
# The even lists are in a table with a key, and the odd ones in a table without.
TABLES = ("keyed", "keyless")
ALL_LISTS = "SELECT id, items FROM keyed UNION ALL SELECT id, items FROM keyless"
SCHEMA = f"""
{POSTGRES};
SET 'parallelism.default' = '1';
CREATE TABLE keyed (id int PRIMARY KEY, slot int, items text);
CREATE TABLE keyless (id int, slot int, items text);
INSERT INTO keyed SELECT n, n + {KEYS}, '' FROM generate_series(0, {KEYS - 1}, 2) n;
INSERT INTO keyless SELECT n, n + {KEYS}, '' FROM generate_series(1, {KEYS - 1}, 2) n;
DELETE FROM keyless WHERE id < 0;
CREATE INDEX ON keyed (slot);
CREATE INDEX ON keyless (slot);
CREATE MATERIALIZED VIEW lists FRESHNESS = INTERVAL '0.2' SECOND AS {ALL_LISTS}
"""
LEVELS = ("READ COMMITTED", "REPEATABLE READ")
STYLES = ("statement", "message", "batch", *LEVELS)
PATHS = ("key", "index", "scan", "view")
# A serialization failure, a deadlock, and the error of FAILING.
ROLLED_BACK = ("40001", "40P01", "23502")
FAILING = "INSERT INTO keyed (id) SELECT max(id) FROM keyed WHERE id < 0"


@dataclass
class Statement:
    sql: str
    append: Append | None = None
    # How a query reads.
    path: str | None = None


def lists_of(rows: Rows) -> Lists:
    lists = {key: [int(value) for value in items.split()] for key, items in rows}
    assert len(lists) == len(rows), f"a list has several rows: {rows}"
    return lists


class Workload:
    def __init__(self, database: Database) -> None:
        self.database = database
        self.values = itertools.count()
        self.first_key = 0
        self.history: list[Transaction] = []
        # The committed transactions by their style, and their queries by their path.
        self.committed: Counter[str] = Counter()

    def key(self) -> int:
        return (self.first_key + random.randrange(ACTIVE_KEYS)) % KEYS

    def append(self) -> Statement:
        key, value = self.key(), next(self.values)
        self.first_key = value // APPENDS_PER_KEY
        table = TABLES[key % 2]
        sql = f"UPDATE {table} SET items = items || ' {value}' WHERE id = {key}"
        if table == "keyed" and random.random() < 0.5:
            sql = f"""INSERT INTO keyed VALUES ({key}, 0, ' {value}')
                ON CONFLICT (id) DO UPDATE SET items = keyed.items || excluded.items"""
        return Statement(sql, append=Append(key, value))

    def query(self, path: str) -> Statement:
        key = self.key()
        active = f"id BETWEEN {key - ACTIVE_KEYS} AND {key + ACTIVE_KEYS}"
        sql = {
            "key": f"SELECT id, items FROM {TABLES[key % 2]} WHERE id = {key}",
            "index": f"SELECT id, items FROM {TABLES[key % 2]} WHERE slot = {key + KEYS}",
            "scan": f"SELECT * FROM ({ALL_LISTS}) l WHERE {active}",
            "view": f"SELECT id, items FROM lists WHERE {active}",
        }[path]
        return Statement(sql, path=path)

    def statements(self, style: str) -> list[Statement]:
        statements: list[Statement] = []
        for _ in range(1 if style == "statement" else random.randint(2, 4)):
            # A read of a view would commit the earlier appends of a message or a batch.
            may_read_view = style in LEVELS or not any(earlier.append for earlier in statements)
            path = random.choice(PATHS if may_read_view else PATHS[:-1])
            statements.append(self.append() if random.random() < 0.5 else self.query(path))
        if style != "statement" and random.random() < 0.1:
            statements.append(Statement(FAILING))
        return statements


class Client:
    """One connection."""

    def __init__(self, workload: Workload) -> None:
        self.workload = workload
        database = workload.database
        self.connection: Connection = database.connect(random.choice(list(database.ports)))
        self.connection.prepare_threshold = None
        self.connection.add_notice_handler(self.note)
        self.lacks_snapshot = False

    def note(self, notice: Any) -> None:
        """REPEATABLE READ warns if a view has missed its snapshot."""
        self.lacks_snapshot |= "shows later rows" in notice.message_primary

    def record(self, transaction: Transaction, statement: Statement, cursor: Any) -> None:
        if statement.append:
            assert cursor.rowcount == 1, statement
            transaction.operations.append(statement.append)
            return
        read = Read(lists_of(cursor.fetchall()), is_of_view=statement.path == "view")
        assert read.lists, statement
        if not (read.is_of_view and self.lacks_snapshot):
            transaction.operations.append(read)

    def send(self, style: str, statements: list[Statement], transaction: Transaction) -> None:
        connection = self.connection
        if style in LEVELS:
            transaction.outcome = Outcome.ABORTED
            connection.execute(f"BEGIN ISOLATION LEVEL {style}")
            for statement in statements:
                self.record(transaction, statement, connection.execute(statement.sql))
            transaction.outcome = Outcome.UNKNOWN
            assert connection.execute("COMMIT").statusmessage == "COMMIT"
        elif style == "batch":
            with connection.pipeline():
                cursors = [connection.execute(statement.sql) for statement in statements]
            for statement, cursor in zip(statements, cursors, strict=True):
                self.record(transaction, statement, cursor)
        else:
            cursor = connection.execute(";".join(statement.sql for statement in statements))
            for statement in statements:
                self.record(transaction, statement, cursor)
                cursor.nextset()

    def run_transaction(self) -> None:
        style = random.choice(STYLES)
        statements = self.workload.statements(style)
        transaction = Transaction([], Outcome.UNKNOWN, style == "REPEATABLE READ", session=self)
        self.workload.history.append(transaction)
        self.lacks_snapshot = False
        try:
            self.send(style, statements, transaction)
        except psycopg.Error as error:
            done = transaction.appends()
            appends = (statement.append for statement in statements if statement.append)
            transaction.operations += [append for append in appends if append not in done]
            if error.sqlstate not in ROLLED_BACK:
                raise
            transaction.outcome = Outcome.ABORTED
            self.connection.rollback()
            return
        transaction.outcome = Outcome.COMMITTED
        self.workload.committed.update([style, *(s.path for s in statements if s.path)])


def run_client(workload: Workload, has_ended: Event) -> None:
    while not has_ended.wait(0.1):
        try:
            client = Client(workload)
            with closing(client.connection):
                client.connection.execute(POSTGRES)
                while not has_ended.wait(0.02):
                    client.run_transaction()
        except psycopg.Error as error:
            if not is_fault(error):
                raise
            print(time.strftime("%T"), error.sqlstate, str(error)[:100].splitlines()[0])


@pytest.mark.long
def test_no_level_shows_an_anomaly_that_it_forbids(rainstorm: Rainstorm) -> None:
    database = Database(rainstorm, masters=3, workers=2)
    with database.connect() as connection:
        connection.execute(SCHEMA)
    workload = Workload(database)
    with running(*[partial(run_client, workload)] * 5) as has_ended:

        def await_progress() -> None:
            before = workload.committed.copy()

            def has_progressed() -> bool:
                return all(workload.committed[kind] > before[kind] + 4 for kind in STYLES + PATHS)

            wait_until("the clients continue", lambda: has_ended.is_set() or has_progressed())
            assert not has_ended.is_set(), "a client has failed"

        faults = Faults(database, SEED)
        other = ("freeze another master", lambda: faults.freeze(faults.other_master()))
        faults.inject(FAULTS, await_progress, [other])
        await_progress()

    with closing(Session(database)) as session:
        # This waits for the transactions whose clients have lost their connections.
        session.insist("UPDATE keyed SET slot = slot; UPDATE keyless SET slot = slot; FLUSH")
        final = lists_of(session.insist(ALL_LISTS))
        assert lists_of(session.insist("SELECT id, items FROM lists")) == final
    outcomes = Counter(transaction.outcome.value for transaction in workload.history)
    print(dict(outcomes), dict(workload.committed))
    assert len(final) == KEYS
    assert Checker(workload.history, final).anomalies() == []


def committed(*operations: Append | Read) -> Transaction:
    return Transaction(list(operations))


def repeatable(*operations: Append | Read) -> Transaction:
    return Transaction(list(operations), is_repeatable=True)


X, Y = 0, 1
BOTH = committed(Append(X, 1), Append(Y, 2))
ABORTED = Transaction([Append(X, 1)], Outcome.ABORTED)
# Each case has a history, its final lists, and its anomaly if it has one.
PLANTED: dict[str, tuple[list[Transaction], Lists, str | None]] = {
    "lost append": ([BOTH], {X: [1], Y: []}, "lost append"),
    "repeated append": ([BOTH], {X: [1, 1], Y: [2]}, "duplicate append"),
    "foreign value": ([BOTH], {X: [1, 9], Y: [2]}, "unknown value"),
    "failed batch keeps a row": ([ABORTED], {X: [1]}, "aborted append"),
    "half of a commit in doubt": (
        [Transaction(BOTH.operations, Outcome.UNKNOWN)],
        {X: [1], Y: []},
        "partial commit",
    ),
    "dirty read": ([ABORTED, committed(Read({X: [1]}))], {X: []}, "G1a"),
    "intermediate read": (
        [committed(Append(X, 1), Append(X, 2)), committed(Read({X: [1]}))],
        {X: [1, 2]},
        "G1b",
    ),
    "reordered list": (
        [committed(Append(X, 1)), committed(Append(X, 2)), committed(Read({X: [2]}))],
        {X: [1, 2]},
        "incompatible order",
    ),
    "own append missed": ([committed(Append(X, 1), Read({X: []}))], {X: [1]}, "own append"),
    "dirty write": ([BOTH, committed(Append(X, 3), Append(Y, 4))], {X: [1, 3], Y: [4, 2]}, "G0"),
    "circular flow": (
        [committed(Append(X, 1), Read({Y: [2]})), committed(Append(Y, 2), Read({X: [1]}))],
        {X: [1], Y: [2]},
        "G1c",
    ),
    "half of a commit in a scan": (
        [BOTH, committed(Read({X: [1], Y: []}))],
        {X: [1], Y: [2]},
        "G-single",
    ),
    "session misses its commit": (
        [Transaction([Append(X, 1)], session=1), Transaction([Read({X: []})], session=1)],
        {X: [1]},
        "G-single",
    ),
    "read skew under READ COMMITTED": (
        [BOTH, committed(Read({X: []}), Read({Y: [2]}))],
        {X: [1], Y: [2]},
        None,
    ),
    "read skew under REPEATABLE READ": (
        [BOTH, repeatable(Read({X: []}), Read({Y: [2]}))],
        {X: [1], Y: [2]},
        "G-single",
    ),
    "lost update under READ COMMITTED": (
        [committed(Append(X, 1)), committed(Read({X: []}), Append(X, 2))],
        {X: [1, 2]},
        None,
    ),
    "lost update under REPEATABLE READ": (
        [committed(Append(X, 1)), repeatable(Read({X: []}), Append(X, 2))],
        {X: [1, 2]},
        "G-single",
    ),
    "write skew under REPEATABLE READ": (
        [repeatable(Read({Y: []}), Append(X, 1)), repeatable(Read({X: []}), Append(Y, 2))],
        {X: [1], Y: [2]},
        None,
    ),
}


@pytest.mark.parametrize("case", PLANTED)
def test_the_checker_finds_exactly_the_forbidden_anomalies(case: str) -> None:
    history, final, expected = PLANTED[case]
    names = [anomaly.name for anomaly in Checker(history, final).anomalies()]
    if expected is None:
        assert names == []
    else:
        assert [name.startswith(expected) for name in names] == [True], names
