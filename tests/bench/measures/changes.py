"""Whether views are incremental: the CPU time of one changed row, at two sizes of the tables."""

import itertools
import time
from collections.abc import Iterator, Sequence
from contextlib import closing
from statistics import median

from database import Database

from ..engines.rainstorm import Runner
from ..results import Figure
from .change_shapes import SHAPES, TABLES, Shape
from .view_costs import settle

GROWTH, WARM_UP_CHANGES, CHANGES_PER_RUN = 10, 2, 3
# The first changes start the builds of indexes.
INDEX_SECONDS = 0.5


class Shop:
    """The tables of the shapes, with `rows` orders."""

    def __init__(self, database: Database, rows: int) -> None:
        self.database, self.rows = database, rows
        self.connection, self.numbers = database.connect(), itertools.count(1)
        self.execute("SET 'table.sql-dialect' = 'postgres'")
        self.execute("SET 'read.on-timeout' = 'error'; SET 'read.wait-timeout' = '10 min'")
        for statement in TABLES.format(rows=rows).split(";"):
            self.execute(statement)

    def execute(self, sql: str) -> None:
        self.connection.execute(sql.encode())

    def close(self) -> None:
        self.connection.close()

    def cpu_ns(self) -> int:
        """Reads the nodes' CPU clocks, because /proc counts in steps of 10 ms."""
        nodes = self.database.rainstorm.nodes.values()
        return sum(time.clock_gettime_ns(~node.pid << 3 | 2) for node in nodes)

    def change(self, shape: Shape) -> float:
        """Returns the CPU milliseconds until the view has a change."""
        number, before = next(self.numbers), self.cpu_ns()
        self.execute(shape.change.format(n=number, id=self.rows + number))
        self.execute("FLUSH")
        return (self.cpu_ns() - before) / 1e6

    def cost(self, shape: Shape, changes: int) -> float:
        self.execute(f"CREATE MATERIALIZED VIEW v AS {shape.select}")
        for _ in range(WARM_UP_CHANGES):
            self.change(shape)
            settle(self.database, INDEX_SECONDS)
        cost = median(self.change(shape) for _ in range(changes))
        found, expected = (
            self.connection.execute(f"SELECT count(*), sum({shape.value}) FROM {rows}".encode())
            for rows in ("v", f"({shape.select}) AS result")
        )
        if found.fetchall() != expected.fetchall():
            raise RuntimeError(f"the view of {shape.name} has wrong rows")
        self.execute("DROP MATERIALIZED VIEW v")
        return cost


def costs(runner: Runner, rows: int, shapes: Sequence[Shape]) -> list[float]:
    with runner.cluster() as rainstorm, closing(Shop(Database(rainstorm), rows)) as shop:
        settle(shop.database)
        return [shop.cost(shape, runner.options.runs * CHANGES_PER_RUN) for shape in shapes]


def measure(runner: Runner) -> Iterator[Figure]:
    rows = runner.options.size_of("changes")
    large, small = (costs(runner, count, SHAPES) for count in (rows, rows // GROWTH))
    for shape, many, few in zip(SHAPES, large, small, strict=True):
        yield Figure(shape.name, rows, [many / few], f"{many:.1f} and {few:.1f} ms")
