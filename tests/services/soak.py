"""Writes and reads a constant amount of data for a long time, and checks that nothing grows.

Usage: tests/services/run soak PROGRAM [MINUTES]

Replaced files stay for ten minutes or more, so a run much shorter than the default hour fails.
"""

import itertools
import random
import sys
import tempfile
import time
from contextlib import closing
from functools import partial
from pathlib import Path
from statistics import mean
from threading import Event

from database import Database, running, subscribe
from program import Rainstorm

SAMPLES = 60
ACCOUNTS = 10_000
EVENTS_KEPT = 20_000
# The last quarter of the run may exceed the one before by this factor, plus the slack of a figure.
GROWTH = 1.1
SLACK = {"master MiB": 16, "worker MiB": 16, "files": 50, "file MiB": 16, "cores": 0.03}

SCHEMA = """
CREATE TABLE accounts (id INT PRIMARY KEY, branch INT, balance BIGINT);
CREATE TABLE events (id BIGINT, account INT, amount BIGINT);
-- The first DELETE would rebuild the views, and end the subscription.
DELETE FROM events;
CREATE MATERIALIZED VIEW spent FRESHNESS = INTERVAL '0.1' SECOND AS
SELECT account, SUM(amount) AS amount FROM events GROUP BY account;
CREATE MATERIALIZED VIEW branches AS
SELECT branch, SUM(balance) AS balance, SUM(amount) AS amount
FROM accounts LEFT JOIN spent ON id = account GROUP BY branch;
CREATE MATERIALIZED VIEW total AS SELECT SUM(balance) AS balance, MAX(amount) AS most FROM branches
"""


def update_accounts(database: Database, has_ended: Event) -> None:
    with database.connect() as connection:
        while not has_ended.wait(0.05):
            payer, payee = random.sample(range(ACCOUNTS), 2)
            balance = f"balance + CASE id WHEN {payer} THEN -1 ELSE 1 END"
            connection.execute(
                f"UPDATE accounts SET balance = {balance} WHERE id IN ({payer}, {payee})"
            )


def replace_events(database: Database, has_ended: Event) -> None:
    with database.connect() as connection:
        for first in itertools.count(0, 20):
            if has_ended.wait(0.05):
                return
            rows = (f"({first + n}, {random.randrange(ACCOUNTS)}, {n})" for n in range(20))
            connection.execute(f"INSERT INTO events VALUES {', '.join(rows)}")
            if first % 2000 == 0:
                connection.execute(f"DELETE FROM events WHERE id < {first - EVENTS_KEPT}")


def read(database: Database, has_ended: Event) -> None:
    with database.connect() as connection:
        while not has_ended.wait(0.2):
            connection.execute(
                "SELECT * FROM spent WHERE account = %s", [random.randrange(ACCOUNTS)]
            )
            connection.execute("SELECT * FROM spent ORDER BY amount DESC LIMIT 10")
            if connection.execute("SELECT balance FROM total").fetchall() != [(0,)]:
                raise RuntimeError("the total has changed")


def follow(database: Database, has_ended: Event) -> None:
    with database.connect() as connection:
        for change in subscribe(connection, "total", has_ended):
            if change[2] != "0":
                raise RuntimeError(f"the total has changed: {change}")


def sample(database: Database, seconds: float, has_ended: Event) -> dict[str, float]:
    """Waits, and returns the figures of SLACK."""
    start, cpu_seconds = time.monotonic(), database.cpu_seconds()
    has_ended.wait(seconds)
    cores = (database.cpu_seconds() - cpu_seconds) / (time.monotonic() - start)
    memory, (size, files, *_) = database.resident_mib(), database.rainstorm.run("fs", "du").split()
    figures = [memory["m1"], memory["w1"], int(files), int(size) / 2**20, cores]
    return dict(zip(SLACK, figures, strict=True))


def rising(samples: list[dict[str, float]]) -> list[str]:
    """Describes the figures that have not leveled off."""
    quarter, found = len(samples) // 4, []
    for name, slack in SLACK.items():
        values = [sample[name] for sample in samples]
        before, last = mean(values[-2 * quarter : -quarter]), mean(values[-quarter:])
        if last > GROWTH * before + slack:
            found.append(f"{name}: still rising, from {before:.2f} to {last:.2f}")
    return found


def main(program: str, minutes: str = "60") -> None:
    with (
        tempfile.TemporaryDirectory() as directory,
        closing(Rainstorm(Path(program).resolve(), Path(directory))) as rainstorm,
    ):
        database = Database(rainstorm)
        with database.connect() as connection:
            connection.execute(SCHEMA)
            rows = ", ".join(f"({n}, {n % 100}, 0)" for n in range(ACCOUNTS))
            connection.execute(f"INSERT INTO accounts VALUES {rows}; FLUSH")
        clients = [partial(it, database) for it in (update_accounts, replace_events, read, follow)]
        print(*(f"{name:>12}" for name in ["minute", *SLACK]))
        samples: list[dict[str, float]] = []
        start = time.monotonic()
        with running(*clients) as has_ended:
            while len(samples) < SAMPLES and not has_ended.is_set():
                samples.append(sample(database, 60 * float(minutes) / SAMPLES, has_ended))
                minute = (time.monotonic() - start) / 60
                print(*(f"{value:12.2f}" for value in [minute, *samples[-1].values()]))
    if problems := rising(samples):
        sys.exit("\n".join(problems))
    print("memory, files and CPU have leveled off")


if __name__ == "__main__":
    if len(sys.argv) not in (2, 3):
        sys.exit(__doc__)
    main(*sys.argv[1:])
