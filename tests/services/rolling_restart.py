"""Upgrades three masters and three workers one at a time, while a job and a view run.

    tests/services/run rolling-restart OLD_BINARY NEW_BINARY

It fails unless the job's table has each input row once, and every read of the view succeeds at one
of the masters with a consistent result that does not go back.
"""

import sys
import tempfile
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from threading import Event

import psycopg
from host import free_ports, wait_until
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


def upgrade(rainstorm: Rainstorm, new: Path) -> None:
    ports, has_ended = free_ports(len(MASTERS)), Event()
    rainstorm.own_flags = {
        it: ["--pg-listen", f"127.0.0.1:{port}"] for it, port in zip(MASTERS, ports, strict=True)
    }
    (rainstorm.directory / "in").mkdir()
    rainstorm.start_cluster(len(MASTERS), len(WORKERS))
    with ThreadPoolExecutor() as pool:
        try:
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
        finally:
            has_ended.set()
    count = fed.result()
    print(watched.result())
    query = "SELECT COUNT(*) AS all_rows, COUNT(DISTINCT n) AS different FROM copied"
    wait_until("the job has all rows", lambda: rainstorm.sql(query)[0]["different"] == count)
    wait_until("the view has all rows", lambda: read_view(ports)[0] == count)
    if rainstorm.sql(query)[0]["all_rows"] != count:
        raise AssertionError(f"the job has repeated rows: {rainstorm.sql(query)}")
    print(f"the job and the view have each of {count} rows once")


def main(old: str, new: str) -> None:
    with tempfile.TemporaryDirectory() as directory:
        rainstorm = Rainstorm(Path(old).resolve(), Path(directory))
        try:
            upgrade(rainstorm, Path(new).resolve())
        finally:
            rainstorm.close()


if __name__ == "__main__":
    main(*sys.argv[1:])
