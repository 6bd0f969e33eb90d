"""Sinks copy a changing PostgreSQL table to Iceberg, in both formats, while everything fails.

Meanwhile Java compacts and expires the copies, and a proxy loses commits and their answers.
SOURCE_FAULTS sets the number of faults, and SEED repeats their sequence.
"""

import random
from collections import Counter
from contextlib import suppress
from threading import Event

import psycopg
import pytest
from database import Database, Faults, running
from host import wait_until
from iceberg_catalog import Table
from iceberg_proxy import LOSSES, proxy
from iceberg_writer import SHORT_HISTORY, commits
from schedule import SEED
from transfers import ACCOUNTS, FAULTS

SCHEMA = f"""CREATE TABLE accounts (id int PRIMARY KEY, branch int, balance bigint, moves bigint);
INSERT INTO accounts SELECT n, n % 2, 100, 0 FROM generate_series(1, {ACCOUNTS}) n"""
# The payer may move to another partition, and the payee gets a new key.
TRANSFER = f"""
UPDATE accounts SET balance = balance - 7, moves = moves + 1, branch = {{1}} % 2
WHERE id % {ACCOUNTS} = {{0}};
UPDATE accounts SET balance = balance + 7, id = id + {ACCOUNTS} WHERE id % {ACCOUNTS} = {{1}}"""


class Copies:
    def __init__(self, postgres, tables):
        self.postgres, self.tables = postgres, tables
        self.events = Counter()
        self.is_quiet = Event()

    def serve(self, request):
        self.events["commits"] += request.is_commit
        if request.is_commit and self.events["commits"] % 5 == 0:
            self.events["losses"] += 1
            return request.lose(random.choice(LOSSES))
        return request.forward()

    def transfer(self, has_ended):
        while not has_ended.wait(0.1):
            if self.is_quiet.is_set():
                continue
            with suppress(psycopg.OperationalError):
                self.postgres.sql(TRANSFER.format(*random.sample(range(ACCOUNTS), 2)))

    def maintain(self, has_ended):
        while not has_ended.wait(random.uniform(0.2, 2)):
            command = random.choice(["compact", "compact", "expire"])
            self.events[command] += commits(random.choice(self.tables), command, keep=2)

    def rows(self, table):
        """Every snapshot has whole transactions. Returns no rows if it expires during the scan."""
        try:
            rows = table.rows()
        except FileNotFoundError as error:
            print(str(error).splitlines()[0])
            return []
        assert sorted(row[0] % ACCOUNTS for row in rows) == list(range(ACCOUNTS))
        assert sum(row[2] for row in rows) == 100 * ACCOUNTS
        return rows

    def await_progress(self, has_ended):
        ((moves,),) = self.postgres.sql("SELECT sum(moves) FROM accounts")

        def are_current():
            return all(sum(row[3] for row in self.rows(it)) >= moves for it in self.tables)

        wait_until("the copies continue", lambda: has_ended.is_set() or are_current())
        assert not has_ended.is_set(), "a client has failed"


@pytest.mark.long
def test_copies_equal_the_database_after_faults(lake, postgres, rainstorm):
    postgres.sql(SCHEMA)
    copies, rainstorm.slots = Copies(postgres, [lake, Table(lake.catalog)]), 6
    database = Database(rainstorm, masters=3, workers=2)
    faults = Faults(database, SEED)
    with proxy(lake.catalog.address, copies.serve) as uri:
        rainstorm.sql(f"CREATE SOURCE shop {postgres.source()} FOR ALL TABLES")
        options = {"uri": uri, "sink.commit-interval": "500 ms", "partitioning": "branch"}
        for version, table in enumerate(copies.tables, 2):
            clause = table.options({"format-version": version, **options, **SHORT_HISTORY})
            rainstorm.sql(f"CREATE SINK format{version} FROM shop.accounts {clause}")
        with running(copies.transfer, copies.maintain) as has_ended:

            def pause():
                # The other faults hit while the sinks recover.
                if faults.random.random() < 0.7:
                    copies.await_progress(has_ended)
                has_ended.wait(faults.random.random())

            def crash_postgres():
                postgres.stop()
                postgres.start()

            faults.inject(FAULTS, pause, [("crash PostgreSQL", crash_postgres)])
            copies.await_progress(has_ended)
            wait_until("a commit is lost", lambda: copies.events["losses"])
            # On a slow machine, Java loses every race against the sinks' commits.
            copies.is_quiet.set()
            wait_until("Java commits", lambda: copies.events["compact"] and copies.events["expire"])
            postgres.sql(TRANSFER.format(0, 1))
            copies.await_progress(has_ended)
        print(dict(copies.events))
        expected = postgres.sql("SELECT * FROM accounts ORDER BY id")
        wait_until(
            "the copies agree", lambda: all(copies.rows(it) == expected for it in copies.tables)
        )
        rainstorm.close()
    assert [table.python_rows() for table in copies.tables] == [expected] * 2
