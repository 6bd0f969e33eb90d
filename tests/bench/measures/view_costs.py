"""What a view costs to build, to keep beside others, and to recover."""

import time
from collections.abc import Iterator
from contextlib import contextmanager

from database import Connection, Database

from ..engines.rainstorm import Runner
from ..options import PARALLELISM
from ..results import Figure

GENERATED = """CREATE TEMPORARY TABLE numbers (i BIGINT) WITH (
  'connector' = 'datagen', 'rows-per-second' = '1000000000',
  'fields.i.kind' = 'sequence', 'fields.i.start' = '1', 'fields.i.end' = '{rows}')"""
# Multiplying by a large prime scatters the numbers.
PAYMENTS = """CREATE TABLE payments (account BIGINT, amount BIGINT);
INSERT INTO payments SELECT i * 2654435761 % {groups}, i * 40503 % 997 FROM numbers"""
GROUPS = "SELECT account, COUNT(*) AS n, SUM(amount) AS total FROM payments GROUP BY account"
SHOP = """CREATE TABLE orders (id BIGINT PRIMARY KEY, status BIGINT);
CREATE TABLE items (id BIGINT PRIMARY KEY, order_id BIGINT, product BIGINT, price BIGINT);
INSERT INTO orders SELECT i, i % 3 FROM numbers WHERE i <= {orders};
INSERT INTO items SELECT i, 1 + i * 2654435761 % {orders}, i % 10000, 1 FROM numbers"""
SUMS = """CREATE MATERIALIZED VIEW v{number} AS
SELECT i.product % ({number} + 2) AS kind, o.status, SUM(i.price) AS total
FROM items i JOIN orders o ON o.id = i.order_id GROUP BY 1, 2"""
ROWS_PER_GROUP, ITEMS_PER_ORDER = 10, 4
VIEWS, GROWTH, CHANGES = 10, 10, 50
# A table writes its changes to files 2 s after the last one.
QUIET_SECONDS, QUIET_CORES = 2.5, 0.05


def settle(database: Database, seconds: float = QUIET_SECONDS) -> None:
    """Waits for the background work that earlier statements have caused."""
    while True:
        before = database.cpu_seconds()
        time.sleep(seconds)
        if database.cpu_seconds() - before < seconds * QUIET_CORES:
            return


class Loaded:
    """A master and a worker, with the numbers from 1 to `rows` in a temporary table."""

    def __init__(self, database: Database, rows: int) -> None:
        self.database, self.rows = database, rows
        self.connection: Connection = database.connect()
        self.execute(f"SET 'parallelism.default' = '{PARALLELISM}'; {GENERATED.format(rows=rows)}")

    def execute(self, sql: str) -> None:
        self.connection.execute(sql)

    def cpu_of(self, sql: str) -> float:
        before = self.database.cpu_seconds()
        self.execute(sql)
        settle(self.database)
        return self.database.cpu_seconds() - before

    def load_shop(self) -> None:
        self.execute(SHOP.format(orders=max(1, self.rows // ITEMS_PER_ORDER)))
        settle(self.database)

    def change_shop(self, view: int) -> None:
        """Changes both tables, so that each is looked up, and checks a view."""
        self.rows += 1
        order = self.rows * 7919 % (self.rows // ITEMS_PER_ORDER // 2) + 1
        self.execute(f"INSERT INTO items VALUES ({self.rows}, {order}, 1, 1)")
        self.execute(f"UPDATE orders SET status = (status + 1) % 3 WHERE id = {order}; FLUSH")
        if self.connection.execute(f"SELECT SUM(total) FROM v{view}").fetchone() != (self.rows,):
            raise RuntimeError("the view has wrong rows")


@contextmanager
def loaded(runner: Runner, rows: int) -> Iterator[Loaded]:
    with runner.cluster() as rainstorm:
        cluster = Loaded(Database(rainstorm), rows)
        try:
            yield cluster
        finally:
            cluster.connection.close()


def first_build(runner: Runner, rows: int) -> Figure:
    groups = max(1, rows // ROWS_PER_GROUP)
    figure = Figure(f"first build of {groups:,} groups: CPU time over the batch query", rows)
    with loaded(runner, rows) as cluster:
        cluster.cpu_of(PAYMENTS.format(groups=groups))
        for _ in range(runner.options.runs):
            batch = cluster.cpu_of(f"SELECT SUM(n), MAX(total) FROM ({GROUPS}) AS result")
            build = cluster.cpu_of(f"CREATE MATERIALIZED VIEW v AS {GROUPS}")
            if cluster.connection.execute("SELECT SUM(n) FROM v").fetchone() != (rows,):
                raise RuntimeError("the view has wrong rows")
            cluster.execute("DROP MATERIALIZED VIEW v")
            figure.values.append(build / batch)
            figure.details = f"last run: {build:.2f} and {batch:.2f} s"
    return figure


def shared_memory(runner: Runner, rows: int) -> Figure:
    with loaded(runner, rows) as cluster:
        cluster.load_shop()
        cluster.database.rainstorm.kill_node("w1")
        cluster.database.rainstorm.start_node("w1")
        empty, sizes = cluster.database.resident_mib()["w1"], []
        for views in (range(1), range(1, VIEWS)):
            for number in views:
                cluster.execute(SUMS.format(number=number))
            for _ in range(min(CHANGES, rows // 1000)):
                cluster.change_shop(views[-1])
            settle(cluster.database)
            sizes.append(cluster.database.resident_mib()["w1"] - empty)
    case = f"{VIEWS} views of sums over one join: the worker's memory over that for one"
    return Figure(case, rows, [sizes[1] / sizes[0]], f"{sizes[1]:.0f} and {sizes[0]:.0f} MiB")


def recovery_times(runner: Runner, rows: int) -> list[float]:
    """Returns the CPU times from a restart of all nodes until the view shows a change."""
    with loaded(runner, rows) as cluster:
        cluster.load_shop()
        cluster.execute(SUMS.format(number=0))
        cluster.change_shop(0)
        database, times = cluster.database, []
        for _ in range(runner.options.runs):
            settle(cluster.database)
            cluster.connection.close()
            for name in list(database.rainstorm.nodes):
                database.rainstorm.kill_node(name)
            for name in database.rainstorm.addresses:
                database.rainstorm.start_node(name)
            cluster.connection = database.connect()
            cluster.change_shop(0)
            times.append(database.cpu_seconds())
        return times


def measure(runner: Runner) -> Iterator[Figure]:
    rows = runner.options.size_of("view-costs")
    yield first_build(runner, rows)
    items = rows // 2
    yield shared_memory(runner, items)
    large, small = (recovery_times(runner, count) for count in (items, items // GROWTH))
    ratios = [many / few for many, few in zip(large, small, strict=True)]
    case = "recovery of such a view: CPU time over that with a tenth of the rows"
    yield Figure(case, items, ratios, f"last run: {large[-1]:.2f} and {small[-1]:.2f} s")
