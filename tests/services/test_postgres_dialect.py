"""PostgreSQL's drivers and tools work with a port that has the dialect `postgres`."""

import asyncio
import json
import random
import subprocess
import uuid
from collections import Counter
from datetime import UTC, datetime
from decimal import Decimal

import adbc_driver_postgresql.dbapi
import asyncpg
import polars
import psycopg
import pyarrow
import pytest
from database import Database, Faults, is_fault, running
from host import TIMEOUT_SECONDS, wait_until
from schedule import SEED

ORDERS = """CREATE TABLE orders (
  id bigint PRIMARY KEY, token uuid, price numeric(10, 2), tags text[], doc jsonb, at timestamptz
)"""
TOKEN = uuid.UUID("a0eebc99-9c0b-4ef8-bb6d-6bb9bd380a11")
AT = datetime(2020, 1, 2, 3, 4, 5, 6, tzinfo=UTC)
PGBENCH = """
CREATE TABLE pgbench_branches (bid int PRIMARY KEY, bbalance int, filler char(88));
CREATE TABLE pgbench_tellers (tid int PRIMARY KEY, bid int, tbalance int, filler char(84));
CREATE TABLE pgbench_accounts (aid int PRIMARY KEY, bid int, abalance int, filler char(84));
CREATE TABLE pgbench_history (
  tid int, bid int, aid int, delta int, mtime timestamp, filler char(22));
INSERT INTO pgbench_branches (bid, bbalance) VALUES (1, 0);
INSERT INTO pgbench_tellers (tid, bid, tbalance) SELECT n, 1, 0 FROM generate_series(1, 10) n;
INSERT INTO pgbench_accounts (aid, bid, abalance) SELECT n, 1, 0 FROM generate_series(1, 100000) n
"""


def start(rainstorm, **nodes):
    # The server of the foreign table runs as another account.
    rainstorm.environment |= {"RAINSTORM_PG_DIALECT": "postgres", "RAINSTORM_TRUST_LOCAL": "true"}
    return Database(rainstorm, **nodes)


@pytest.fixture
def url(rainstorm):
    return f"postgresql://app@127.0.0.1:{start(rainstorm).ports['m1']}/rainstorm"


@pytest.fixture
def connection(url):
    with psycopg.connect(url, autocommit=True) as connection:
        yield connection


def test_asyncpg_with_its_pool(url):
    def order(n):
        return (n, TOKEN, Decimal("2.50"), ["a", None], json.dumps({"n": n}), AT)

    async def use(pool):
        await pool.execute(ORDERS)
        insert = "INSERT INTO orders VALUES ($1, $2, $3, $4, $5, $6)"
        await asyncio.gather(*(pool.execute(insert, *order(n)) for n in range(4)))
        await pool.copy_records_to_table("orders", records=[order(4), order(5)])
        async with pool.acquire() as connection:
            with pytest.raises(asyncpg.UniqueViolationError):
                async with connection.transaction():
                    await connection.executemany(insert, [order(6), order(0)])
        found = await pool.fetch("SELECT * FROM orders WHERE id = ANY($1::bigint[])", [5, 6])
        assert [tuple(row) for row in found] == [order(5)]
        assert dict(await pool.fetchrow("SELECT count(*) FROM orders")) == {"count": 6}

    async def main():
        async with asyncpg.create_pool(url, min_size=2, max_size=2) as pool:
            await use(pool)

    asyncio.run(main())


def test_adbc_and_polars(url):
    rows = {"id": [1, 2], "name": ["ann", None], "score": [0.5, 2.0], "at": [AT, None]}
    with adbc_driver_postgresql.dbapi.connect(url) as connection, connection.cursor() as cursor:
        assert cursor.adbc_ingest("people", pyarrow.table(rows)) == 2
        connection.commit()
        cursor.execute("SELECT * FROM people ORDER BY id")
        assert cursor.fetch_arrow_table().to_pydict() == rows
    frame = polars.read_database_uri("SELECT * FROM people ORDER BY id", url, engine="adbc")
    assert frame.to_dict(as_series=False) == rows


@pytest.mark.variants
@pytest.mark.parametrize("count", [3, 100_000], ids=["inline", "staged"])
def test_copy_sees_the_definitions_of_its_transaction(connection, count):
    def copy(suffix, start):
        with connection.cursor().copy("COPY items FROM STDIN") as rows:
            rows.write("".join(f"{n}\tsome name{suffix}\n" for n in range(start, start + count)))

    with connection.transaction(force_rollback=True):
        connection.execute("CREATE TABLE items (id int PRIMARY KEY, name text)")
        copy("", 0)
        assert connection.execute("SELECT count(*) FROM items").fetchone() == (count,)
    with connection.transaction():
        connection.execute("CREATE TABLE items (id int PRIMARY KEY, name text)")
        copy("", 0)
    with connection.transaction():
        connection.execute("ALTER TABLE items ADD COLUMN size int")
        copy("\t2", count)
    totals = connection.execute("SELECT count(*), sum(size) FROM items").fetchone()
    assert totals == (2 * count, 2 * count)


@pytest.mark.variants
@pytest.mark.parametrize("protocol", ["simple", "prepared"])
def test_the_standard_transaction_of_pgbench(url, connection, protocol):
    connection.execute(PGBENCH)
    command = ["pgbench", "--client=8", "--transactions=10", f"--protocol={protocol}", url]
    result = subprocess.run(
        command, capture_output=True, text=True, timeout=TIMEOUT_SECONDS, check=False
    )
    assert "processed: 80/80" in result.stdout, result.stderr
    *sums, count = connection.execute("""
        SELECT (SELECT sum(abalance) FROM pgbench_accounts),
          (SELECT sum(tbalance) FROM pgbench_tellers), (SELECT sum(bbalance) FROM pgbench_branches),
          sum(delta), count(*) FROM pgbench_history""").fetchone()
    assert (len(set(sums)), count) == (1, 80), sums


def test_postgres_fdw_reads_and_inserts(connection, postgres):
    connection.execute("CREATE TABLE stock (id int PRIMARY KEY, name text, amount numeric(8, 2))")
    connection.execute("INSERT INTO stock VALUES (1, 'nut', 2.5), (2, 'bolt', 4)")
    postgres.sql(f"""
        CREATE EXTENSION postgres_fdw;
        CREATE SERVER rainstorm FOREIGN DATA WRAPPER postgres_fdw
          OPTIONS (host '127.0.0.1', port '{connection.info.port}', dbname 'rainstorm');
        CREATE USER MAPPING FOR postgres SERVER rainstorm;
        CREATE FOREIGN TABLE stock (id int, name text, amount numeric(8, 2)) SERVER rainstorm""")
    postgres.sql("INSERT INTO stock VALUES (3, 'pin', 1)")
    assert postgres.sql("SELECT name FROM stock WHERE id > 1 ORDER BY id") == [("bolt",), ("pin",)]
    assert postgres.sql("SELECT sum(amount) FROM stock") == [(Decimal("7.50"),)]


def test_transactions_are_atomic_while_nodes_fail(rainstorm):
    database = start(rainstorm, masters=3, workers=2)
    with psycopg.connect(database.address(), autocommit=True) as connection:
        connection.execute("""
            CREATE TABLE accounts (id int PRIMARY KEY, cash bigint);
            CREATE TABLE moves (id uuid, payer int, payee int);
            INSERT INTO accounts SELECT n, 0 FROM generate_series(0, 4) n""")
    committed = []

    def move(has_ended):
        while not has_ended.is_set():
            key, (payer, payee) = uuid.uuid4(), random.sample(range(5), 2)
            try:
                address = database.address(random.choice(list(database.ports)))
                with psycopg.connect(address, connect_timeout=2) as client:
                    client.execute("UPDATE accounts SET cash = cash - 1 WHERE id = %s", [payer])
                    client.execute("UPDATE accounts SET cash = cash + 1 WHERE id = %s", [payee])
                    client.execute("INSERT INTO moves VALUES (%s, %s, %s)", [key, payer, payee])
                committed.append(key)
            except psycopg.Error as error:
                if not (is_fault(error) or error.sqlstate in ("40001", "40P01")):
                    raise
                has_ended.wait(0.1)

    def progress():
        goal = len(committed) + 20
        wait_until("more commits", lambda: len(committed) >= goal)

    with running(move, move, move):
        Faults(database, SEED).inject(None, progress)
        progress()
    with psycopg.connect(database.address()) as connection:
        moves = connection.execute("SELECT * FROM moves").fetchall()
        cash = dict(connection.execute("SELECT * FROM accounts").fetchall())
    keys, payers, payees = (Counter(column) for column in zip(*moves, strict=True))
    assert set(committed) <= set(keys) and max(keys.values()) == 1
    assert cash == {n: payees[n] - payers[n] for n in range(5)}
