"""Times the changes of a view until its subscribers have them.

Each subscriber has a connection of its own and follows one key. A further one follows the whole
view and never reads. A delay begins when the INSERT is due.
"""

import asyncio
import resource
import time
from collections.abc import Iterator
from contextlib import AsyncExitStack

import asyncpg
from database import Database

from ..engines.rainstorm import Runner
from ..results import Figure
from .pairs import latency

KEYS = 100_000
CHANGES_PER_SECOND = 1000
ROWS_PER_INSERT = 10
DEFINITIONS = f"""
CREATE TABLE events (k INT, due DOUBLE);
INSERT INTO events SELECT CAST(n AS INT), 0 FROM generate_series(0, {KEYS - 1}) AS t (n);
CREATE MATERIALIZED VIEW latest AS SELECT k, MAX(due) AS due FROM events GROUP BY k
"""


class Subscribers:
    def __init__(self, database: Database, count: int) -> None:
        self.database, self.count = database, count
        self.connections = AsyncExitStack()
        self.tasks: list[asyncio.Task[object]] = []
        # For each key, when each value has arrived.
        self.arrivals: list[list[tuple[float, float]]] = [[] for _ in range(count)]

    async def connect(self) -> asyncpg.Connection:
        connection = await asyncpg.connect(host="127.0.0.1", port=self.database.ports["m1"])
        self.connections.callback(connection.terminate)
        return connection

    async def follow(self, key: int) -> None:
        async def receive(data: bytes) -> None:
            changes = (line.split() for line in bytes(data).splitlines() if line.startswith(b"+"))
            self.arrivals[key] += [(float(it[2]), time.monotonic()) for it in changes]

        query, connection = f"SUBSCRIBE latest (due) WHERE k = {key}", await self.connect()
        self.tasks.append(asyncio.create_task(connection.copy_from_query(query, output=receive)))
        await self.wait_for(key, 0)

    async def stall(self) -> None:
        async def never(_: bytes) -> None:
            await asyncio.Event().wait()

        copy = (await self.connect()).copy_from_query("SUBSCRIBE latest", output=never)
        self.tasks.append(asyncio.create_task(copy))

    async def wait_for(self, key: int, due: float) -> float:
        """Returns when a key first had this value or a later one."""
        while not (times := [at for value, at in self.arrivals[key] if value >= due]):
            if self.tasks[key].done():
                raise RuntimeError("a subscription has ended") from self.tasks[key].exception()
            await asyncio.sleep(0.005)
        return times[0]

    async def write(self, seconds: int) -> list[tuple[int, float]]:
        writer, start, written = await self.connect(), time.monotonic(), []
        for first in range(0, seconds * CHANGES_PER_SECOND, ROWS_PER_INSERT):
            due = round(start + first / CHANGES_PER_SECOND, 3)
            await asyncio.sleep(due - time.monotonic())
            rows = [(n % self.count, due) for n in range(first, first + ROWS_PER_INSERT)]
            await writer.execute(f"INSERT INTO events VALUES {str(rows)[1:-1]}")
            written += rows
        return written

    async def measure(self, seconds: int) -> list[Figure]:
        async with self.connections:
            await self.follow(0)
            before = self.database.resident_mib()["m1"]
            for key in range(1, self.count):
                await self.follow(key)
            added = (self.database.resident_mib()["m1"] - before) * 1024 / (self.count - 1)
            await self.stall()
            written = await self.write(seconds)
            delays = [(await self.wait_for(key, due) - due) * 1000 for key, due in written]
            for task in self.tasks:
                task.cancel()
            await asyncio.gather(*self.tasks, return_exceptions=True)
        return [
            latency(f"from an INSERT until one of {self.count:,} subscribers has it", delays),
            Figure("memory of the master for each subscriber: KiB", KEYS, [added]),
        ]


def measure(runner: Runner) -> Iterator[Figure]:
    count = runner.options.size_of("subscribers")
    most_files = resource.getrlimit(resource.RLIMIT_NOFILE)[1]
    resource.setrlimit(resource.RLIMIT_NOFILE, (most_files, most_files))
    with runner.cluster() as rainstorm:
        for flag in ["--subscription-limit", "--user-subscription-limit"]:
            rainstorm.master_flags += [flag, str(2 * count)]
        database = Database(rainstorm)
        rainstorm.sql(DEFINITIONS)
        yield from asyncio.run(Subscribers(database, count).measure(3 * runner.options.seconds))
