"""Clients move money between accounts, while three masters and three workers fail.

TIMELINE_FAULTS sets the number of faults, and SEED repeats their sequence.
"""

import itertools
import random
import time
from collections import Counter
from contextlib import closing
from functools import partial

import psycopg
import pytest
from database import Database, Faults, Session, is_fault, running, subscribe
from host import wait_until
from schedule import SEED, fault_count

FAULTS = fault_count("TIMELINE_FAULTS")
ACCOUNTS = 20
TOTAL = 1000 * ACCOUNTS

# Money moves by an INSERT into `transfers`, or by an UPDATE of two `accounts`.
SCHEMA = f"""
SET 'parallelism.default' = '2';
CREATE TABLE accounts (id INT PRIMARY KEY, cash BIGINT, updates BIGINT);
CREATE TABLE transfers (id BIGINT, payer INT, payee INT, amount BIGINT);
INSERT INTO accounts VALUES {", ".join(f"({n}, 1000, 0)" for n in range(ACCOUNTS))};
CREATE MATERIALIZED VIEW credits FRESHNESS = INTERVAL '0.2' SECOND AS
SELECT payee AS id, SUM(amount) AS amount, COUNT(*) AS n FROM transfers GROUP BY payee;
CREATE MATERIALIZED VIEW debits FRESHNESS = INTERVAL '3' SECOND AS
SELECT payer AS id, SUM(amount) AS amount FROM transfers GROUP BY payer;
CREATE MATERIALIZED VIEW balances AS
SELECT a.id, cash + COALESCE(c.amount, 0) - COALESCE(d.amount, 0) AS balance,
  2 * COALESCE(c.n, 0) + updates AS entries
FROM accounts a LEFT JOIN credits c ON a.id = c.id LEFT JOIN debits d ON a.id = d.id;
CREATE MATERIALIZED VIEW total AS
SELECT SUM(balance) AS total, SUM(entries) / 2 AS moves FROM balances
"""
# Each query returns the total and the number of moves, once in each of its rows.
OF_TOTAL = "SELECT total, moves FROM total"
OF_BALANCES = "SELECT SUM(balance), SUM(entries) / 2 FROM balances"
OF_TABLES = "SELECT SUM(cash), SUM(updates) / 2 + (SELECT COUNT(*) FROM transfers) FROM accounts"
OF_LEDGER = """SELECT SUM(amount), SUM(entries) / 2 FROM (
  SELECT cash AS amount, updates AS entries FROM accounts
  UNION ALL SELECT amount, 2 * n FROM credits UNION ALL SELECT -amount, 0 FROM debits)"""
QUERIES = [OF_TOTAL, OF_BALANCES, OF_TABLES, OF_LEDGER]


class Bank:
    def __init__(self, database):
        self.database = database
        self.ids = itertools.count()
        # The moves that were acknowledged, and those whose outcome is not known.
        self.acknowledged, self.in_doubt = [], []
        self.checked = Counter()

    def read(self, session, queries, at_least):
        """Returns the number of moves that one statement sees, or None after a fault."""
        connection = session.number
        rows = session.attempt(" UNION ALL ".join(queries))
        if rows is None:
            return None
        moves = rows[0][1]
        assert rows == [(TOTAL, moves)] * len(queries), queries
        assert moves >= at_least or session.number != connection, f"{queries} went backwards"
        self.checked["reads"] += 1
        return moves

    def move(self):
        """Returns the id of a new transfer or None, and a statement that moves money."""
        (payer, payee), amount = random.sample(range(ACCOUNTS), 2), random.randint(1, 50)
        if random.random() < 0.5:
            number = next(self.ids)
            return number, f"INSERT INTO transfers VALUES ({number}, {payer}, {payee}, {amount})"
        change = f"CASE id WHEN {payer} THEN -{amount} ELSE {amount} END"
        assignments = f"cash = cash + {change}, updates = updates + 1"
        return None, f"UPDATE accounts SET {assignments} WHERE id IN ({payer}, {payee})"

    def write(self, has_ended):
        with closing(Session(self.database)) as session:
            while not has_ended.wait(0.05):
                (number, statement), earlier = self.move(), len(self.acknowledged)
                if session.attempt(statement) is None:
                    self.in_doubt.append(number)
                    continue
                self.acknowledged.append(number)
                if random.random() < 0.2:
                    self.read(session, [random.choice(QUERIES)], earlier + 1)

    def watch(self, has_ended):
        with closing(Session(self.database)) as session:
            seen = 0
            while not has_ended.wait(0.1):
                connection, queries = session.number, random.sample(QUERIES, random.randint(1, 3))
                moves = self.read(session, queries, seen)
                if moves is not None or session.number != connection:
                    seen = moves or 0

    def check_changes(self, changes):
        """Checks the rows of `total` or `balances` after each checkpoint."""
        rows, seen = Counter(), 0
        for _, checkpoint in itertools.groupby(changes, key=lambda change: change[1]):
            # Only the start of a checkpoint shows that the one before is complete.
            if rows:
                assert min(rows.values()) >= 0
                total, moves = (sum(int(row[n]) for row in rows.elements()) for n in (-2, -1))
                assert (total, moves >= seen) == (TOTAL, True), +rows
                seen = moves
                self.checked["checkpoints"] += 1
            for kind, _, *row in checkpoint:
                rows[tuple(row)] += 1 if kind.startswith("+") else -1
            rows = Counter({row: count for row, count in rows.items() if count})

    def follow(self, view, has_ended):
        while not has_ended.wait(0.2):
            try:
                with self.database.connect(random.choice(list(self.database.ports))) as connection:
                    self.check_changes(subscribe(connection, view, has_ended))
            except psycopg.Error as error:
                if not is_fault(error):
                    raise

    def await_progress(self, has_ended):
        """Waits until the clients have written, read and been sent changes again."""
        moves, checked = len(self.acknowledged), self.checked.copy()

        def has_progressed():
            return len(self.acknowledged) > moves + 5 and len(self.checked - checked) == 2

        wait_until("the clients continue", lambda: has_ended.is_set() or has_progressed())
        assert not has_ended.is_set(), "a client has failed"


@pytest.mark.long
def test_the_total_never_changes_and_no_acknowledged_move_is_lost(rainstorm):
    database = Database(rainstorm, masters=3, workers=3)
    with database.connect() as connection:
        connection.execute(SCHEMA)
    bank, faults = Bank(database), Faults(database, SEED)
    subscribers = [partial(bank.follow, view) for view in ("total", "balances")]
    with running(bank.write, bank.write, bank.write, bank.watch, *subscribers) as has_ended:

        def pause():
            # Two thirds of the faults hit a cluster that works, and the rest one that recovers.
            if faults.random.random() < 2 / 3:
                bank.await_progress(has_ended)
            time.sleep(faults.random.random())

        # The other tests inject the variants only in longer runs.
        faults.inject(FAULTS, pause, faults.variants())
        bank.await_progress(has_ended)

    print(len(bank.acknowledged), "moves,", len(bank.in_doubt), "in doubt;", dict(bank.checked))
    with closing(Session(database)) as session:
        session.insist("FLUSH")
        stored = Counter(number for (number,) in session.insist("SELECT id FROM transfers"))
        rows = session.insist(" UNION ALL ".join(QUERIES))
    assert rows == [(TOTAL, rows[0][1])] * len(QUERIES)
    stored[None] = rows[0][1] - stored.total()
    assert Counter(bank.acknowledged) <= stored <= Counter(bank.acknowledged + bank.in_doubt)
