"""Views and queries divide their work, while workers join and leave. SEED repeats a run."""

import random
import time
from collections import Counter
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing

import pytest
from database import Database, Session
from schedule import SEED

ROWS = 20_000
QUERIES = [
    "SELECT id, v + 1 AS v FROM a WHERE v % 7 > 0",
    "SELECT k % 3 AS k, SUM(v) AS s, AVG(v * 0.5) AS m, COUNT(*) AS c FROM a GROUP BY k % 3",
    "SELECT a.id, b.v FROM a JOIN b ON a.k = b.id",
    "SELECT a.id, b.id AS other FROM a FULL JOIN b ON a.k = b.id AND a.v < b.v",
    "SELECT id FROM b WHERE NOT EXISTS (SELECT 1 FROM a WHERE a.k = b.id AND a.v > 90)",
    """SELECT c.v, MAX(a.v) AS top, COUNT(*) AS n
    FROM a JOIN b ON a.k = b.id LEFT JOIN b c ON c.id = b.k GROUP BY c.v""",
]
SHIFT = "UPDATE a SET k = (k + 1) % 2500"
# It changes few rows, but they join many.
FAN_OUT = "UPDATE b SET v = (v + 1) % 100, k = (k + 1) % 2500 WHERE id % 3 > 0"


def change(pick):
    """Returns a transaction that changes all rows, some or one of each table."""
    some = ["TRUE", f"id % 9 = {pick.randrange(9)}", f"id = {pick.randrange(1000)}"]
    values = [f"v = (v * 3 + {pick.randrange(9)}) % 100", "k = (k + v) % 2500"]
    updates = [f"UPDATE {it} SET {pick.choice(values)} WHERE {pick.choice(some)}" for it in "ab"]
    delete = f"DELETE FROM {pick.choice('ab')} WHERE id % 29 = {pick.randrange(29)}"
    return f"BEGIN; {'; '.join(updates)}; {delete}; COMMIT"


@pytest.mark.long
def test_views_equal_their_queries_on_a_changing_number_of_workers(rainstorm):
    pick = random.Random(SEED)
    database = Database(rainstorm, workers=3)
    with closing(Session(database)) as session:
        for table, rows in (("a", ROWS), ("b", ROWS // 10)):
            session.insist(f"""CREATE TABLE {table} (id BIGINT PRIMARY KEY, k BIGINT, v BIGINT);
                INSERT INTO {table} SELECT n, n * 7 % 2500, n % 100
                FROM generate_series(1, {rows}) AS g (n)""")
        for number, query in enumerate(QUERIES):
            session.insist(f"""SET 'parallelism.default' = '{pick.randint(2, 4)}';
                CREATE MATERIALIZED VIEW v{number} AS {query}""")
        leaving = pick.sample(database.workers, pick.randint(1, 2))
        for step in (None, rainstorm.kill_node, rainstorm.start_node):
            session.insist(change(pick))
            for worker in leaving if step else ():
                step(worker)
            # Only the first subtasks see the small change, but all look up its row afterwards.
            small = f"UPDATE b SET v = v + 1 WHERE id BETWEEN 10 AND {pick.randint(20, 30)}"
            for statement in (SHIFT, small, FAN_OUT, SHIFT, change(pick)):
                session.insist(statement)
                session.insist("FLUSH")
            for number, query in enumerate(QUERIES):
                found = Counter(session.insist(f"SELECT * FROM v{number}"))
                assert found == Counter(session.insist(query)), query


@pytest.mark.long
def test_a_query_that_loses_a_worker_before_its_first_row_runs_again(rainstorm):
    database = Database(rainstorm, workers=3)
    with closing(database.connect()) as connection, ThreadPoolExecutor(1) as thread:
        connection.execute("""CREATE TABLE f (n BIGINT, part BIGINT) PARTITIONED BY (part)
            WITH ('connector' = 'filesystem', 'path' = 'sdfs:///f', 'format' = 'parquet');
            INSERT INTO f SELECT n, n % 12 FROM generate_series(1, 60000) AS g (n);
            SET 'table.exec.batch.worker-rows' = '0'""")
        slow = "length(md5(repeat(CAST(n AS STRING), 3000))) = 32"
        query = f"SELECT n % 5 AS k, COUNT(*) AS c FROM f WHERE {slow} GROUP BY 1 ORDER BY 1"
        plan = connection.execute(f"EXPLAIN ANALYZE {query.replace('3000', '1')}").fetchall()
        assert "on 3 workers" in str(plan)
        rows = thread.submit(lambda: connection.execute(query).fetchall())
        time.sleep(0.2)
        assert not rows.done()
        rainstorm.kill_node(random.Random(SEED).choice(database.workers))
        assert rows.result() == [(k, 12000) for k in range(5)]
