"""The cost of many small views that aggregate one table, on one master and one worker."""

import time
from collections.abc import Iterator

from database import Connection, Database

from ..engines.rainstorm import Runner
from ..results import Figure

INSERTS_PER_SECOND = 10


class Benchmark:
    def __init__(self, database: Database, connection: Connection, seconds: int) -> None:
        self.database, self.connection, self.seconds = database, connection, seconds
        self.views = self.rows = 0
        connection.execute("CREATE TABLE events (k INT, amount BIGINT)")

    def add_views(self, count: int) -> None:
        for number in range(self.views, count):
            self.connection.execute(f"""CREATE MATERIALIZED VIEW v{number} AS
                SELECT k, COUNT(*) AS n, SUM(amount + {number}) AS total FROM events GROUP BY k""")
        self.views = count

    def insert(self) -> None:
        self.connection.execute("INSERT INTO events VALUES (%s, 1)", [self.rows % 10], prepare=True)
        self.rows += 1

    def catch_up(self) -> float:
        """Returns the seconds until every view has every row."""
        start = time.monotonic()
        self.connection.execute("FLUSH")
        seconds = time.monotonic() - start
        for view in (0, self.views - 1):
            if self.connection.execute(f"SELECT SUM(n) FROM v{view}").fetchall() != [(self.rows,)]:
                raise RuntimeError("a view lacks rows")
        return seconds

    def cores(self, inserts_per_second: int) -> float:
        """Returns the CPU time of both nodes per second."""
        start, cpu_seconds = time.monotonic(), self.database.cpu_seconds()
        for number in range(self.seconds * inserts_per_second):
            time.sleep(max(0, start + number / inserts_per_second - time.monotonic()))
            self.insert()
        time.sleep(max(0, start + self.seconds - time.monotonic()))
        return (self.database.cpu_seconds() - cpu_seconds) / (time.monotonic() - start)

    def measure_cpu(self, runs: int) -> Iterator[Figure]:
        self.insert()
        self.catch_up()
        time.sleep(self.seconds)
        yield Figure("idle: cores", self.views, [self.cores(0) for _ in range(runs)])
        cores = [self.cores(INSERTS_PER_SECOND) for _ in range(runs)]
        details = f"FLUSH then takes {self.catch_up():.2f} s"
        yield Figure("with ten INSERTs a second: cores", self.views, cores, details)

    def measure_memory(self, views: int) -> Figure:
        start = time.monotonic()
        self.add_views(views)
        created = time.monotonic() - start
        for _ in range(10):
            self.insert()
        seconds, memory = self.catch_up(), self.database.resident_mib()
        details = f"master {memory['m1']:,.0f}, worker {memory['w1']:,.0f}; "
        details += f"created in {created:.0f} s; FLUSH takes {seconds:.2f} s"
        return Figure("memory of both nodes: MiB", views, [sum(memory.values())], details)


def measure(runner: Runner) -> Iterator[Figure]:
    options, views = runner.options, runner.options.size_of("many-views")
    with runner.cluster() as rainstorm, (database := Database(rainstorm)).connect() as connection:
        benchmark = Benchmark(database, connection, options.seconds)
        benchmark.add_views(max(1, views // 10))
        yield from benchmark.measure_cpu(options.runs)
        yield benchmark.measure_memory(views)
