"""Transfers and schema changes in a database that a source mirrors, while everything fails.

Ten views must agree with each other at every read, and with the database at the end. VERIFY must
find nothing. SOURCE_FAULTS sets the number of faults, and SEED repeats their sequence.
"""

import itertools
import random
import time
from collections import Counter
from collections.abc import Callable
from contextlib import closing, suppress
from dataclasses import dataclass
from threading import Event

from database import Database, Faults, NamedFault, Rows, Session, running
from host import wait_until
from program import Rainstorm
from schedule import SEED, fault_count, schedule

FAULTS = fault_count("SOURCE_FAULTS")
ACCOUNTS = 200
TABLES = ("checking", "savings", "ledger")

# A transfer changes all three tables. `ledger` has no key.
SCHEMA = f"""
CREATE TABLE checking (id int PRIMARY KEY, branch int, balance bigint, moves bigint);
CREATE TABLE savings (id int PRIMARY KEY, balance bigint, moves bigint);
CREATE TABLE ledger (account int, amount bigint);
INSERT INTO checking VALUES {", ".join(f"({n}, {n % 7}, 100, 0)" for n in range(ACCOUNTS))};
INSERT INTO savings SELECT id, balance, moves FROM checking;
INSERT INTO ledger VALUES (0, 0)
"""
# In each view, `saved` adds up to the money that has moved, and `moves` to the number of transfers.
VIEWS = {
    "paid": "SELECT SUM(100 - balance) AS saved, SUM(moves) AS moves FROM shop.checking",
    "received": "SELECT SUM(balance - 100) AS saved, SUM(moves) AS moves FROM shop.savings",
    "booked": "SELECT SUM(amount) AS saved, COUNT(*) - 1 AS moves FROM shop.ledger",
    "branches": """SELECT branch, SUM(100 - balance) AS saved, SUM(moves) AS moves
        FROM shop.checking GROUP BY branch""",
    "savers": "SELECT id, balance - 100 AS saved, moves FROM shop.savings WHERE moves > 0",
    "owners": """SELECT c.id, branch, s.balance - 100 AS saved, c.moves
        FROM shop.checking c JOIN shop.savings s ON c.id = s.id""",
    "statements": """SELECT id, COALESCE(amount, 0) AS saved, moves FROM shop.savings LEFT JOIN
        (SELECT account, SUM(amount) AS amount FROM shop.ledger GROUP BY account) l
        ON id = account""",
    "both_sides": """SELECT SUM(saved) AS saved, SUM(moves) AS moves FROM (
        SELECT balance - 100 AS saved, moves FROM shop.checking
        UNION ALL SELECT balance - 100, 0 FROM shop.savings
        UNION ALL SELECT amount, 0 FROM shop.ledger) u""",
    "regions": """SELECT branch % 2 AS region, SUM(saved) AS saved, SUM(moves) AS moves
        FROM owners GROUP BY branch % 2""",
    "summary": "SELECT SUM(saved) AS saved, SUM(moves) AS moves FROM branches",
}
SUMS = " UNION ALL ".join(f"SELECT SUM(saved), SUM(moves) FROM {view}" for view in VIEWS)


@dataclass
class Upstream:
    """The database that is mirrored."""

    # Runs statements in one transaction, and returns the rows of a single query.
    sql: Callable[[str], Rows]
    # The WITH clause of the source.
    options: str
    # What `sql` raises during a fault, and after a deadlock.
    errors: tuple[type[Exception], ...]
    # Named ways to make it fail. Each returns once it works again.
    faults: list[NamedFault]
    # Runs after the tables have been created.
    setup: str | None = None
    # Declares an integer column whose values in the old rows the source cannot know.
    unprovable: str | None = None


class Bank:
    def __init__(self, upstream: Upstream, database: Database) -> None:
        self.upstream, self.database = upstream, database
        self.added: dict[str, list[str]] = {table: [] for table in TABLES}
        self.moves = self.reads = self.changes = 0

    def write(self, has_ended: Event) -> None:
        while not has_ended.wait(0.03):
            payer, payee = random.randrange(ACCOUNTS), random.randrange(ACCOUNTS)
            amount = random.randint(-50, 50)
            more = "".join(f", {column} = {amount}" for column in self.added["savings"][-1:])
            with suppress(*self.upstream.errors):
                self.upstream.sql(f"""
                    UPDATE checking SET balance = balance - {amount}, moves = moves + 1,
                      branch = {payee % 7} WHERE id = {payer};
                    UPDATE savings SET balance = balance + {amount}, moves = moves + 1{more}
                      WHERE id = {payee};
                    INSERT INTO ledger (account, amount) VALUES ({payee}, {amount})""")

    def change_schema(self, session: Session) -> None:
        """Adds a column to the next table, or copies that table again."""
        kinds = ["int DEFAULT 7", self.upstream.unprovable, "int", None]
        table, kind = TABLES[self.changes % len(TABLES)], kinds[self.changes % len(kinds)]
        self.changes += 1
        if kind is None:
            session.attempt(f"ALTER SOURCE shop REFRESH TABLE {table}")
            return
        with suppress(*self.upstream.errors):
            self.upstream.sql(f"ALTER TABLE {table} ADD extra{self.changes} {kind}")
            self.added[table].append(f"extra{self.changes}")

    def migrate(self, has_ended: Event) -> None:
        with closing(Session(self.database)) as session:
            while not has_ended.wait(random.uniform(1, 4)):
                self.change_schema(session)

    def verify(self, has_ended: Event) -> None:
        objects = [it for view in VIEWS for it in ("SOURCE shop", f"MATERIALIZED VIEW {view}")]
        with closing(Session(self.database)) as session:
            while not has_ended.wait(2):
                rows = session.attempt(f"VERIFY {random.choice(objects)}") or []
                assert {row[1] for row in rows} <= {"equal", "cannot be verified"}, rows

    def watch(self, has_ended: Event) -> None:
        with closing(Session(self.database)) as session:
            seen = 0
            while not has_ended.wait(0.2):
                connection, rows = session.number, session.attempt(SUMS)
                if rows is not None:
                    sums = [(saved or 0, moves or 0) for saved, moves in rows]
                    assert sums == sums[:1] * len(VIEWS)
                    assert sums[0][1] >= seen or session.number != connection, "it went backwards"
                    self.moves, self.reads = max(self.moves, sums[0][1]), self.reads + 1
                seen = sums[0][1] if rows else 0

    def await_progress(self, has_ended: Event) -> None:
        moves = self.moves
        wait_until("the views continue", lambda: has_ended.is_set() or self.moves > moves + 5)
        assert not has_ended.is_set(), "a client has failed"

    def await_table(self, session: Session, table: str) -> None:
        expected = Counter(self.upstream.sql(f"SELECT * FROM {table}"))
        query = f"SELECT * FROM shop.{table}"
        wait_until(f"{table} agrees", lambda: Counter(session.insist(query)) == expected)

    def await_agreement(self) -> None:
        with closing(Session(self.database)) as session:
            for table in TABLES:
                self.await_table(session, table)
            session.insist("FLUSH")
            for view, query in VIEWS.items():
                expected = Counter(self.upstream.sql(self.inlined(query)))
                assert Counter(session.insist(f"SELECT * FROM {view}")) == expected, view
            assert {row[3] for row in session.insist("SHOW SOURCES")} <= {"running", "copying"}

    @staticmethod
    def inlined(query: str) -> str:
        """Returns the query of a view as the database can run it."""
        for view in ("owners", "branches"):
            query = query.replace(f"FROM {view}", f"FROM ({VIEWS[view]}) {view}")
        return query.replace("shop.", "")


def run_transfers(upstream: Upstream, rainstorm: Rainstorm) -> None:
    """Runs the whole test. Every other fault hits the database, and the rest hit the cluster."""
    for statements in filter(None, [SCHEMA, upstream.setup]):
        upstream.sql(statements)
    rainstorm.slots = len(VIEWS)
    database = Database(rainstorm, masters=3, workers=2)
    with database.connect() as connection:
        connection.execute(f"CREATE SOURCE shop {upstream.options} FOR ALL TABLES")
        connection.execute("SET 'parallelism.default' = '1'")
        for (view, query), seconds in zip(VIEWS.items(), itertools.cycle(["0.5", "1"])):
            freshness = f"FRESHNESS = INTERVAL '{seconds}' SECOND"
            connection.execute(f"CREATE MATERIALIZED VIEW {view} {freshness} AS {query}")
    bank, faults = Bank(upstream, database), Faults(database, SEED)
    own_faults = iter(schedule(faults.random, upstream.faults, FAULTS and FAULTS // 2))
    with running(bank.write, bank.write, bank.migrate, bank.watch, bank.verify) as has_ended:

        def pause() -> None:
            # Half of the faults of the cluster hit while the source recovers from the database's.
            bank.await_progress(has_ended)
            for name, fault in itertools.islice(own_faults, 1):
                print(time.strftime("%T"), name, flush=True)
                fault()
            if faults.random.random() < 0.5:
                bank.await_progress(has_ended)

        faults.inject(FAULTS and FAULTS - FAULTS // 2, pause)
        bank.await_progress(has_ended)
    print(f"{bank.moves} transfers, {bank.changes} schema changes, {bank.reads} reads")
    bank.await_agreement()
