"""Tables that are larger than the memory of their nodes.

LARGE_TABLES_MB is the size of all tables, and LARGE_TABLES_LIMIT_MB the --memory-limit.
"""

import os
import re
from pathlib import Path

import psycopg
import pytest
from database import Database
from host import TIMEOUT_SECONDS, wait_until

TOTAL_MB = int(os.environ.get("LARGE_TABLES_MB", "48"))
LIMIT_MB = int(os.environ.get("LARGE_TABLES_LIMIT_MB", "48"))
CAP_MB = 512
# A row has about a kilobyte. A quarter of them is in the mirrored table.
ROWS, MIRRORED_ROWS = TOTAL_MB * 750, TOTAL_MB * 250
WIDE = "SELECT n, n % 1000, repeat(md5(n::text), 32) FROM generate_series(1, {}) n"
COLUMNS = "(id int PRIMARY KEY, owner int, body text)"


def check_peaks(rainstorm, step):
    for name, node in rainstorm.nodes.items():
        assert node.poll() is None, f"{name} has ended during {step}"
        status = Path(f"/proc/{node.pid}/status").read_text()
        peak = int(re.findall(r"VmHWM:\s*(\d+)", status)[0]) // 1000
        print(f"{step}: {name} has peaked at {peak} MB")
        assert peak < CAP_MB, f"{name} during {step}"


def check_reads(connection, table, rows):
    def query(text):
        return connection.execute(text).fetchall()

    for key in (1, rows // 2, rows):
        assert query(f"SELECT owner FROM {table} WHERE id = {key}") == [(key % 1000,)]
    assert query(f"SELECT id FROM {table} ORDER BY id DESC LIMIT 2") == [(rows,), (rows - 1,)]
    owned = query(f"SELECT id FROM {table} WHERE owner = 999 ORDER BY id LIMIT 2")
    assert owned == [(999,), (1999,)]
    plan = "\n".join(map(str, query(f"EXPLAIN ANALYZE SELECT body FROM {table} WHERE id = 5")))
    return "-- 1 rows read" in plan


def test_nodes_stay_below_their_cap(postgres, rainstorm):
    rainstorm.environment["RAINSTORM_MEMORY_LIMIT"] = f"{LIMIT_MB}mb"
    rainstorm.environment["RAINSTORM_PG_DIALECT"] = "postgres"
    database = Database(rainstorm)
    with (
        database.connect() as connection,
        psycopg.connect(postgres.address, autocommit=True) as upstream,
    ):
        connection.execute(f"CREATE TABLE loaded {COLUMNS}")
        with (
            upstream.cursor().copy(f"COPY ({WIDE.format(ROWS)}) TO STDOUT") as lines,
            connection.cursor().copy("COPY loaded FROM STDIN") as copy,
        ):
            for line in lines:
                copy.write(line)
        check_peaks(rainstorm, "the load")

        values = ",".join(f"({-n}, 1, 'a')" for n in range(1, 800_000))
        with pytest.raises(psycopg.errors.OutOfMemory, match="--memory-limit"):
            connection.execute(f"INSERT INTO loaded VALUES {values}")
        check_peaks(rainstorm, "a long INSERT")

        upstream.execute(f"CREATE TABLE docs {COLUMNS}")
        upstream.execute(f"INSERT INTO docs {WIDE.format(MIRRORED_ROWS)}")
        connection.execute(f"CREATE SOURCE shop {postgres.source()} FOR ALL TABLES")
        check_peaks(rainstorm, "the copy of a source")

        for table in ("loaded", "shop.docs"):
            connection.execute(f"CREATE INDEX ON {table} (owner)")
        wait_until("the runs are built", lambda: check_reads(connection, "loaded", ROWS))
        wait_until("so are these", lambda: check_reads(connection, "shop.docs", MIRRORED_ROWS))
        check_peaks(rainstorm, "the lookups")

        assert connection.execute("UPDATE loaded SET body = 'x' WHERE id = 7").rowcount == 1
        updated = connection.execute("UPDATE loaded SET body = 'y' WHERE owner = 8").rowcount
        assert updated == ROWS // 1000
        upstream.execute("UPDATE docs SET body = 'z' || body WHERE id % 2 = 0")
        changed = "SELECT count(*) FROM shop.docs WHERE body LIKE 'z%'"
        counts = {0}
        wait_until(
            "the large transaction has arrived",
            lambda: counts.add(connection.execute(changed).fetchone()[0]) or len(counts) > 1,
            TIMEOUT_SECONDS * (1 + TOTAL_MB // 1000),
        )
        assert counts == {0, MIRRORED_ROWS // 2}
        assert "has stopped" not in rainstorm.log("m1")
        check_peaks(rainstorm, "the updates")

    rainstorm.kill_node("m1")
    rainstorm.start_node("m1")
    with database.connect() as connection:
        check_reads(connection, "loaded", ROWS)
        assert connection.execute("SELECT body FROM loaded WHERE id = 7").fetchall() == [("x",)]
        stalled = [database.connect() for _ in range(20)]
        for subscriber in stalled:
            subscriber.pgconn.send_query(b"COPY (SUBSCRIBE loaded) TO STDOUT")
        total = connection.execute("SELECT count(*), sum(length(body)) FROM loaded").fetchall()
        assert total == [(ROWS, 1024 * ROWS - 1023 * (updated + 1))]
        check_peaks(rainstorm, "the subscriptions under a new leader")
        for subscriber in stalled:
            subscriber.close()
