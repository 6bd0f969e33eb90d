"""Upgrades three masters and three workers one at a time, while data flows through them.

    tests/services/run rolling-restart OLD_BINARY NEW_BINARY

It fails unless the job's table has each input row once, and every read of the view succeeds at one
of the masters with a consistent result that does not go back. A mirror of PostgreSQL, a sink and
a subscriber that resumes must also end with the rows that PostgreSQL has.
"""

import sys
import tempfile
import time
from collections import Counter
from concurrent.futures import ThreadPoolExecutor
from itertools import cycle
from pathlib import Path
from threading import Event

import psycopg
import requests
from api import Api, events
from host import TIMEOUT_SECONDS, free_ports, wait_until
from postgres import Postgres, postgres_server
from program import Rainstorm

MASTERS, WORKERS = ["m1", "m2", "m3"], ["w1", "w2", "w3"]
ROWS_PER_FILE = 100
DEFINITIONS = """
CREATE TABLE numbers (n BIGINT) WITH ('connector' = 'filesystem', 'path' = 'in', 'format' = 'json',
  'source.monitor-interval' = '100 ms');
CREATE TABLE copied (n BIGINT);
CREATE MATERIALIZED VIEW totals AS
SELECT COUNT(*) AS all_rows, COUNT(DISTINCT n) AS different FROM numbers;
"""
JOB = "SET 'execution.checkpointing.interval' = '500 ms'; INSERT INTO copied SELECT * FROM numbers;"
LAST_ORDER = (0, 0)
Order = tuple[int, int]


def feed(directory: Path, has_ended: Event) -> int:
    """Adds files of consecutive numbers, and returns how many numbers there are."""
    count = 0
    while not has_ended.wait(0.2):
        partial = directory / ".partial"
        partial.write_text("".join(f'{{"n": {count + n}}}\n' for n in range(ROWS_PER_FILE)))
        partial.rename(directory / f"{count}.json")
        count += ROWS_PER_FILE
    return count


def read_view(ports: list[int]) -> tuple[int, int]:
    """Reads the view at the first master that answers, and returns its count and the failures."""
    errors: list[Exception] = []
    # While the leader resigns, every master may fail once.
    for port in ports * 2:
        try:
            with psycopg.connect(host="127.0.0.1", port=port, user="reader", autocommit=True) as it:
                ((rows, different),) = it.execute("SELECT * FROM totals").fetchall()
        except psycopg.Error as error:
            errors.append(error)
            time.sleep(0.2)
            continue
        if rows != different:
            raise AssertionError(f"the view counts {rows} rows, of which {different} differ")
        return rows, len(errors)
    raise AssertionError(f"no master answers: {errors}")


def watch_view(ports: list[int], has_ended: Event) -> str:
    """Reads the view until the end, and describes the reads."""
    last, reads, retried, slowest = 0, 0, 0, 0.0
    while not has_ended.wait(0.1):
        began = time.monotonic()
        rows, failures = read_view(ports)
        if rows < last:
            raise AssertionError(f"the view went back from {last} to {rows} rows")
        last, reads, retried = rows, reads + 1, retried + (failures > 0)
        slowest = max(slowest, time.monotonic() - began)
    return (
        f"{reads} reads of the view, {retried} at another master; the slowest took {slowest:.1f} s"
    )


def mirror_orders(rainstorm: Rainstorm, postgres: Postgres) -> None:
    """Mirrors a table, and sends its rows back through a view and a sink."""
    postgres.sql(
        "CREATE TABLE orders (id int PRIMARY KEY, n int); "
        "CREATE TABLE delivered (LIKE orders INCLUDING ALL)"
    )
    rainstorm.sql(
        f"""CREATE SOURCE shop {postgres.source()} FOR TABLES (public.orders);
        CREATE MATERIALIZED VIEW current_orders AS SELECT id, n FROM shop.orders;
        ALTER MATERIALIZED VIEW current_orders SET HISTORY = INTERVAL '1' HOUR;
        CREATE SINK delivery FROM current_orders {postgres.jdbc("delivered")}"""
    )


def write_orders(postgres: Postgres, has_ended: Event) -> None:
    """Inserts, updates and deletes rows, and ends with `LAST_ORDER`."""
    order = 0
    while not has_ended.wait(0.05):
        order += 1
        postgres.sql(
            f"INSERT INTO orders VALUES ({order}, 1); "
            f"UPDATE orders SET n = n + 1 WHERE id = {order // 2}; "
            f"DELETE FROM orders WHERE id = {order - 9} AND id % 3 = 0"
        )
    postgres.sql(f"INSERT INTO orders VALUES {LAST_ORDER}")


def subscribe(rainstorm: Rainstorm) -> tuple[list[Order], int]:
    """Applies changes until `LAST_ORDER`. Returns the rows and the number of interruptions."""
    rows: Counter[Order] = Counter()
    masters, last_id, interruptions, heard = cycle(MASTERS), None, 0, time.monotonic()
    while True:
        api = Api.of(rainstorm, next(masters))
        try:
            for event_id, changes in events(api, "SUBSCRIBE current_orders", last_id):
                for op, _, order, n in changes:
                    rows[order, n] += 1 if op[0] == "+" else -1
                if not set(rows.values()) <= {0, 1}:
                    raise AssertionError(f"event {event_id} repeats a change or follows a gap")
                if rows[LAST_ORDER]:
                    return sorted(rows.elements()), interruptions
                last_id, heard = event_id, time.monotonic()
        except requests.RequestException, RuntimeError:
            if time.monotonic() - heard > TIMEOUT_SECONDS:
                raise
        interruptions += 1
        time.sleep(0.2)


def check_orders(rainstorm: Rainstorm, postgres: Postgres, subscribed: list[Order]) -> None:
    expected = postgres.sql("SELECT * FROM orders ORDER BY id")
    mirrored = [(it["id"], it["n"]) for it in rainstorm.sql("SELECT * FROM shop.orders")]
    for name, rows in [("the mirror", sorted(mirrored)), ("the subscriber", subscribed)]:
        if rows != expected:
            raise AssertionError(f"{name} has {rows}, and PostgreSQL has {expected}")
    wait_until(
        "the sink has delivered all changes",
        lambda: postgres.sql("SELECT * FROM delivered ORDER BY id") == expected,
    )
    print(f"the mirror, the sink and the subscriber have the {len(expected)} rows of PostgreSQL")


def restart(rainstorm: Rainstorm, name: str) -> None:
    """Restarts a node as docs/operations/upgrades.md says."""
    with rainstorm.nodes.pop(name) as node:
        node.terminate()
        node.wait()
    rainstorm.start_node(name)

    def is_settled() -> bool:
        masters, members = rainstorm.rows("masters"), rainstorm.rows("members")
        return all(it["lag"] == 0 for it in masters) and all(
            it["state"] == "alive" for it in members
        )

    wait_until(f"{name} has caught up", is_settled)
    checkpoint = rainstorm.job("copy")["checkpoint"]
    wait_until(
        "the job takes checkpoints", lambda: rainstorm.job("copy")["checkpoint"] > checkpoint + 1
    )
    print(f"{name} runs the new program")


def has_new_formats(rainstorm: Rainstorm) -> bool:
    """Only the newest form of the timeline can commit a definition together with rows."""
    script = "BEGIN; CREATE TABLE upgraded (n INT); INSERT INTO upgraded VALUES (1); COMMIT"
    return rainstorm.attempt("sql", "-c", script).returncode == 0


def upgrade(rainstorm: Rainstorm, postgres: Postgres, new: Path) -> None:
    ports, has_ended = free_ports(len(MASTERS)), Event()
    rainstorm.own_flags = {
        it: ["--pg-listen", f"127.0.0.1:{port}"] for it, port in zip(MASTERS, ports, strict=True)
    }
    (rainstorm.directory / "in").mkdir()
    rainstorm.start_cluster(len(MASTERS), len(WORKERS))
    mirror_orders(rainstorm, postgres)
    with ThreadPoolExecutor() as pool:
        try:
            written = pool.submit(write_orders, postgres, has_ended)
            subscribed = pool.submit(subscribe, rainstorm)
            fed = pool.submit(feed, rainstorm.directory / "in", has_ended)
            rainstorm.sql(DEFINITIONS)
            rainstorm.submit("copy", JOB)
            wait_until(
                "the view has rows",
                lambda: rainstorm.sql("SELECT * FROM totals WHERE all_rows > 0"),
            )
            watched = pool.submit(watch_view, ports, has_ended)
            rainstorm.binary = new
            leader = rainstorm.leader()
            for name in [*WORKERS, *sorted(MASTERS, key=lambda it: it == leader)]:
                restart(rainstorm, name)
            wait_until("the new formats are in use", lambda: has_new_formats(rainstorm))
            seen = read_view(ports)[0]
            wait_until("rows flow in the new formats", lambda: read_view(ports)[0] > seen)
        finally:
            has_ended.set()
    count = fed.result()
    print(watched.result())
    written.result()
    orders, interruptions = subscribed.result()
    print(f"the subscriber has connected {interruptions + 1} times")
    check_orders(rainstorm, postgres, orders)
    query = "SELECT COUNT(*) AS all_rows, COUNT(DISTINCT n) AS different FROM copied"
    wait_until("the job has all rows", lambda: rainstorm.sql(query)[0]["different"] == count)
    wait_until("the view has all rows", lambda: read_view(ports)[0] == count)
    if rainstorm.sql(query)[0]["all_rows"] != count:
        raise AssertionError(f"the job has repeated rows: {rainstorm.sql(query)}")
    print(f"the job and the view have each of {count} rows once")


def main(old: str, new: str) -> None:
    with (
        tempfile.TemporaryDirectory() as directory,
        postgres_server("wal_level=logical") as postgres,
    ):
        rainstorm = Rainstorm(Path(old).resolve(), Path(directory))
        try:
            upgrade(rainstorm, postgres, Path(new).resolve())
        finally:
            rainstorm.close()


if __name__ == "__main__":
    main(*sys.argv[1:])
