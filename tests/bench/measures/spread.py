"""The bound on the speed-up from more workers: how much less the busiest process computes."""

from collections.abc import Iterator
from contextlib import closing
from typing import NamedTuple

from database import Database

from ..engines.rainstorm import Runner
from ..results import Figure
from .view_costs import GENERATED, SHOP, SUMS, settle

WORKERS, FILES, VIEWS, CHANGES, WRITES = 4, 32, 8, 10, 100
# The tables have fewer rows than the files.
EVENTS_PER_ITEM = 10
PARQUET = "WITH ('connector' = 'filesystem', 'path' = 'sdfs:///{}', 'format' = 'parquet')"
SETUP = f"""CREATE TABLE events (id BIGINT, shop BIGINT, page BIGINT) {PARQUET.format("events")};
CREATE TABLE shops (id BIGINT, size BIGINT) {PARQUET.format("shops")};
CREATE TABLE ignored (a BIGINT, b BIGINT) WITH ('connector' = 'blackhole');
INSERT INTO shops SELECT n, n % 10 FROM generate_series(0, 999) AS g (n)"""
EVENTS = """INSERT INTO events SELECT n, n * 40503 % 1000, n % 2 * (n * 2654435761 % 997)
FROM generate_series(CAST({} AS BIGINT), {}) AS g (n)"""
JOBS = {
    "a filter": "SELECT id, shop FROM events WHERE (id + shop + page) % 200 = 0",
    "few groups": "SELECT shop % 3, SUM(page) FROM events GROUP BY 1",
    "many groups": "SELECT id % 500000, SUM(page) FROM events GROUP BY 1",
    "a hot key": "SELECT page, SUM(shop) FROM events GROUP BY 1",
    "a small join": "SELECT e.id, size FROM events e JOIN shops s ON s.id = shop WHERE page < size",
}
JOINED = "SELECT i.id, i.price, o.status FROM items i JOIN orders o ON o.id = i.order_id"
CHANGE = "UPDATE orders SET status = status + 1 WHERE id % 100 = {}; FLUSH"
WRITE = "INSERT INTO items VALUES (-{}, 1, 1, 1); SELECT SUM(total) FROM sums"


class Cost(NamedTuple):
    """CPU times in seconds."""

    busiest: float
    total: float


def cases() -> Iterator[tuple[str | None, list[str]]]:
    """Yields the statements of each case. Those without a name prepare the next."""
    yield None, ["SET 'execution.runtime-mode' = 'streaming'"]
    for name, select in JOBS.items():
        yield f"a job with {name}", [f"INSERT INTO ignored {select}"]
    yield None, ["RESET 'execution.runtime-mode'"]
    yield "a SELECT over files", [JOBS["a hot key"]]
    yield "a SELECT over tables", [f"SELECT status, SUM(price) FROM ({JOINED}) AS j GROUP BY 1"]
    yield "the first build of a join view", [f"CREATE MATERIALIZED VIEW joined AS {JOINED}"]
    yield None, [CHANGE.format(0)]
    yield "its large refreshes", [CHANGE.format(number + 1) for number in range(CHANGES)]
    yield None, ["DROP MATERIALIZED VIEW joined"]
    yield f"{VIEWS} join views", [SUMS.format(number=number) for number in range(VIEWS)]
    yield None, [f"DROP MATERIALIZED VIEW v{number}" for number in range(VIEWS)]
    sums = "SELECT product, SUM(price) AS total FROM items GROUP BY 1"
    yield None, [f"CREATE MATERIALIZED VIEW sums AS {sums}"]
    yield "small writes under a view", [WRITE.format(number + 1) for number in range(WRITES)]


def costs_on(runner: Runner, workers: int, events: int) -> dict[str, Cost]:
    items, costs = events // EVENTS_PER_ITEM, {}
    with runner.cluster() as rainstorm:
        rainstorm.slots = 1
        database = Database(rainstorm, workers=workers)
        with closing(database.connect()) as connection:
            connection.execute(f"{SETUP}; {GENERATED.format(rows=items)}")
            connection.execute(SHOP.format(orders=max(1, items // 4)))
            for file in range(FILES):
                first, end = (events * number // FILES for number in (file, file + 1))
                connection.execute(EVENTS.format(first, end - 1))
            settle(database)
            for name, statements in cases():
                before = database.cpu_seconds_of_nodes()
                for statement in statements:
                    connection.execute(statement)
                settle(database)
                used = [now - before[node] for node, now in database.cpu_seconds_of_nodes().items()]
                if name:
                    costs[name] = Cost(max(used), sum(used))
            if connection.execute("SELECT SUM(total) FROM sums").fetchone() != (items + WRITES,):
                raise RuntimeError("the view has wrong rows")
    return costs


def measure(runner: Runner) -> Iterator[Figure]:
    events = runner.options.size_of("spread")
    figures = {name: Figure(name, events) for name, _ in cases() if name}
    for _ in range(runner.options.runs):
        alone = costs_on(runner, 1, events)
        for name, cost in costs_on(runner, WORKERS, events).items():
            figures[name].values.append(alone[name].busiest / cost.busiest)
            totals = f"{cost.total:.2f} and {alone[name].total:.2f} s"
            figures[name].details = f"all processes in the last run: {totals}"
    yield from figures.values()
