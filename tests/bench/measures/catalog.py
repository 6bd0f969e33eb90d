"""The time of DDL with a large catalog over that with a small one, on two clusters in turns."""

import time
from collections.abc import Iterator
from statistics import median

from database import Connection, Database

from ..engines.rainstorm import Runner
from ..results import Figure

SMALL, LARGE = 50, 5000
# Several times the changes that the catalog's head holds, so that writing its pages counts.
ROUNDS = 100
STATEMENTS = [
    "CREATE TABLE t (a INT PRIMARY KEY, b STRING)",
    "CREATE VIEW v AS SELECT a FROM t",
    "GRANT SELECT ON v TO PUBLIC",
    "ALTER TABLE t RENAME TO u",
    "DROP VIEW v",
    "DROP TABLE u",
]


def fill(connection: Connection, objects: int) -> None:
    for number in range(objects // 2):
        connection.execute(f"""CREATE TABLE t{number} (a INT PRIMARY KEY, b STRING);
            CREATE VIEW v{number} AS SELECT a FROM t{number}""")


def seconds_of_each(connection: Connection) -> list[float]:
    seconds = [0.0] * len(STATEMENTS)
    for _ in range(ROUNDS):
        for index, statement in enumerate(STATEMENTS):
            start = time.monotonic()
            connection.execute(statement)
            seconds[index] += (time.monotonic() - start) / ROUNDS
    return seconds


def measure(runner: Runner) -> Iterator[Figure]:
    with runner.cluster() as one, runner.cluster() as other:
        large, small = Database(one).connect(), Database(other).connect()
        with large, small:
            fill(large, LARGE)
            fill(small, SMALL)
            turns = range(runner.options.runs)
            runs = [(seconds_of_each(large), seconds_of_each(small)) for _ in turns]
    for index, statement in enumerate(STATEMENTS):
        pairs = [(first[index], second[index]) for first, second in runs]
        times = (f"{1000 * median(side):.1f}" for side in zip(*pairs, strict=True))
        name = " ".join(statement.split()[:2])
        yield Figure(name, LARGE, [a / b for a, b in pairs], " and ".join(times) + " ms")
