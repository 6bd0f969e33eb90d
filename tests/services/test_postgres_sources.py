"""Shared sources that mirror PostgreSQL."""

import threading
from collections import Counter
from contextlib import closing

import psycopg
import pytest
from database import running, subscribe
from host import wait_until
from mirror import Mirrored
from transfers import Upstream, run_transfers

FAST = "FRESHNESS = INTERVAL '0.1' SECOND"
SHOP = """
CREATE TABLE customers (id int PRIMARY KEY, name text, note text);
ALTER TABLE customers ALTER note SET STORAGE EXTERNAL;
CREATE TABLE orders (id int PRIMARY KEY, customer int, amount numeric(10, 2));
CREATE TABLE visits (customer int, page text);
ALTER TABLE visits REPLICA IDENTITY FULL;
INSERT INTO customers SELECT n, 'c' || n, repeat(n::text, 9000) FROM generate_series(1, 5) n;
INSERT INTO orders SELECT n, n % 5 + 1, n FROM generate_series(1, 20) n;
INSERT INTO visits VALUES (1, 'a'), (1, 'a'), (2, NULL);
"""
TABLES = ("customers", "orders", "visits")
SPENT = "SELECT customer, SUM(amount) AS spent FROM {}orders GROUP BY customer"


class Mirror(Mirrored):
    def create(self, tables="ALL TABLES", more="", user="postgres"):
        self.sql(f"CREATE SOURCE shop {self.server.source(more, user)} FOR {tables}")

    def status(self, table):
        """Returns the state, the copied rows, the estimate and the error of a table."""
        rows = self.sql("SHOW SOURCES")
        return next((row[3:7] for row in rows if row[2] == f"public.{table}"), (None,) * 4)

    def await_state(self, table, state):
        wait_until(f"{table} is {state}", lambda: self.status(table)[0] == state)
        return self.status(table)[3]

    def await_rows(self, query, upstream):
        expected = Counter(map(repr, self.server.sql(upstream)))
        wait_until(query, lambda: Counter(map(repr, self.sql(query))) == expected)

    def await_tables(self, *tables):
        for table in tables:
            self.await_rows(f"SELECT * FROM shop.{table}", f"SELECT * FROM {table}")

    def published(self):
        return {name for (name,) in self.server.sql("SELECT tablename FROM pg_publication_tables")}

    def count(self, catalog):
        return self.server.sql(f"SELECT count(*) FROM {catalog}")[0][0]

    def restart(self):
        self.close()
        self.rainstorm.close()
        self.database.start()
        self.connection = self.database.connect()


@pytest.fixture
def mirror(postgres, rainstorm):
    postgres.sql(SHOP)
    with closing(Mirror(postgres, rainstorm)) as mirror:
        yield mirror


def test_one_slot_mirrors_the_tables_that_can_be_published(postgres, mirror):
    postgres.sql("CREATE TABLE heap (a int); CREATE UNLOGGED TABLE cache (id int PRIMARY KEY)")
    assert "REPLICA IDENTITY FULL" in mirror.error(
        f"CREATE SOURCE shop {postgres.source()} FOR TABLES (orders, heap)"
    )
    assert mirror.count("pg_replication_slots") == mirror.count("pg_publication") == 0
    mirror.create()
    assert mirror.sql("SELECT COUNT(*) FROM shop.orders") == [(20,)]
    assert mirror.published() == set(TABLES)
    assert mirror.status("cache")[0] == "skipped"
    retained, limit = next(row[7:] for row in mirror.sql("SHOW SOURCES") if row[3] == "running")
    assert retained >= 0 and "max_slot_wal_keep_size" in limit
    assert "ALTER TABLE public.heap REPLICA IDENTITY FULL" in mirror.status("heap")[3]

    mirror.sql(f"CREATE MATERIALIZED VIEW spent {FAST} AS {SPENT.format('shop.')}")
    mirror.sql(f"CREATE MATERIALIZED VIEW pages {FAST} AS SELECT page FROM shop.visits")
    for changes in (
        """UPDATE customers SET name = 'x' WHERE id = 1; UPDATE customers SET id = 9 WHERE id = 2;
        DELETE FROM customers WHERE id = 3; UPDATE orders SET amount = amount + 0.5, id = id + 100;
        DELETE FROM visits WHERE ctid = '(0,1)'; UPDATE visits SET page = 'b' WHERE page IS NULL""",
        """INSERT INTO orders VALUES (1, 1, 1); TRUNCATE orders, visits;
        INSERT INTO orders VALUES (101, 2, 3); INSERT INTO visits VALUES (4, 'd')""",
    ):
        postgres.sql(changes)
        mirror.await_tables(*TABLES)
        mirror.await_rows("SELECT * FROM spent", SPENT.format(""))
        mirror.await_rows("SELECT * FROM pages", "SELECT page FROM visits")
    assert mirror.count("pg_replication_slots") == mirror.count("pg_publication") == 1

    for write in (
        "INSERT INTO shop.orders VALUES (7, 7, 7)",
        "UPDATE shop.orders SET amount = 0",
        "DELETE FROM shop.visits",
        "TRUNCATE shop.visits",
        "ALTER TABLE shop.orders ADD extra INT",
        "DROP TABLE shop.customers",
        "DROP SCHEMA shop CASCADE",
    ):
        assert "source" in mirror.error(write), write

    assert "CASCADE" in mirror.error("DROP SOURCE shop")
    mirror.sql("DROP SOURCE shop CASCADE")
    assert mirror.count("pg_replication_slots") == mirror.count("pg_publication") == 0
    assert mirror.sql("SHOW SOURCES") == []


def test_a_new_view_needs_no_database_and_a_restart_copies_nothing(postgres, mirror):
    mirror.create()
    spent = sorted(postgres.sql(SPENT.format("")))
    postgres.stop("fast")
    mirror.sql(f"CREATE MATERIALIZED VIEW spent {FAST} AS {SPENT.format('shop.')}")
    assert sorted(mirror.sql("SELECT * FROM spent")) == spent
    assert "PostgreSQL" in mirror.await_state("orders", "waiting")

    mirror.rainstorm.close()
    postgres.settings.append("log_statement=all")
    postgres.start()
    postgres.sql("UPDATE orders SET amount = 1; DELETE FROM visits WHERE customer = 2")
    mirror.restart()
    mirror.await_tables(*TABLES)
    mirror.await_rows("SELECT * FROM spent", SPENT.format(""))
    assert "COPY" not in (postgres.data / "log").read_text()


def test_tables_are_added_and_removed_while_the_others_run(postgres, mirror):
    mirror.create("TABLES (orders)")
    mirror.sql(f"CREATE MATERIALIZED VIEW spent {FAST} AS {SPENT.format('shop.')}")
    postgres.sql("""CREATE SCHEMA other; CREATE TABLE other.orders (id int PRIMARY KEY);
        INSERT INTO other.orders VALUES (1);
        CREATE TABLE kinds (id uuid PRIMARY KEY, b boolean, d date, t timestamp(3), a int[],
          f float8, y bytea);
        INSERT INTO kinds VALUES ('00000000-0000-0000-0000-000000000001', true, '2024-02-29',
          '2024-02-29 10:00:00.5', '{1,NULL}', 0.1, '\\x00ff')""")
    assert mirror.published() == {"orders"}

    # The subscription waits for this transaction, of which the log lacks the first row.
    with psycopg.connect(postgres.address) as writer, mirror.database.connect() as adder:
        writer.execute("INSERT INTO customers VALUES (6, 'early', '')")
        add = threading.Thread(target=adder.execute, args=["ALTER SOURCE shop ADD TABLE customers"])
        add.start()
        wait_until("the table is published", lambda: "customers" in mirror.published())
        assert "being copied" in mirror.error("SELECT * FROM shop.customers")
        postgres.sql("UPDATE orders SET amount = 2")
        mirror.await_rows("SELECT * FROM spent", SPENT.format(""))
        writer.execute("INSERT INTO customers VALUES (7, 'late', '')")
        writer.commit()
        add.join()
    mirror.await_tables("customers")

    mirror.sql("ALTER SOURCE shop ADD TABLE other.orders AS old_orders")
    assert mirror.sql("SELECT * FROM shop.old_orders") == [(1,)]
    mirror.sql("ALTER SOURCE shop ADD ALL TABLES")
    mirror.await_rows("SELECT * FROM shop.kinds", "SELECT id::text, b, d, t, a, f, y FROM kinds")
    assert "spent" in mirror.error("ALTER SOURCE shop DROP TABLE orders")
    mirror.sql("ALTER SOURCE shop DROP TABLE visits")
    wait_until("visits is not published", lambda: "visits" not in mirror.published())
    postgres.sql("UPDATE orders SET amount = 3; UPDATE customers SET name = 'x'")
    mirror.await_tables("customers", "orders")
    assert mirror.count("pg_replication_slots") == 1


def test_an_interrupted_copy_continues_and_is_reconciled_with_the_log(postgres, mirror):
    rows = 450_000
    postgres.sql(f"""CREATE TABLE big (id int PRIMARY KEY, n int);
        INSERT INTO big SELECT n, 0 FROM generate_series(1, {rows}) n; ANALYZE big""")
    mirror.create("TABLES (orders)")

    def add():
        with mirror.database.connect() as adder, pytest.raises(psycopg.OperationalError):
            adder.execute("ALTER SOURCE shop ADD TABLE big")

    def has_stored_a_range():
        # The lock holds the next range back.
        locker.rollback()
        locker.execute("SELECT pg_sleep(0.05)")
        locker.execute("LOCK big")
        return (mirror.status("big")[1] or 0) > 20_000

    with psycopg.connect(postgres.address) as locker:
        adding = threading.Thread(target=add)
        adding.start()
        wait_until("the copy has begun", has_stored_a_range)
        state, copied, estimate, _ = mirror.status("big")
        assert (state, copied < rows, estimate) == ("copying", True, rows)
        mirror.rainstorm.close()
        adding.join()
    postgres.sql("ALTER SYSTEM SET log_statement = 'all'")
    postgres.sql("SELECT pg_reload_conf()")

    def write(has_ended):
        while not has_ended.wait(0.02):
            postgres.sql(f"""WITH picked AS (SELECT (random() * {rows})::int AS id),
                gone AS (DELETE FROM big USING picked WHERE big.id = picked.id + 1)
                UPDATE big SET n = n + 1 FROM picked WHERE big.id IN (picked.id, 1, {rows})""")

    with running(write):
        mirror.restart()
        mirror.await_state("big", "running")
    summary = "SELECT COUNT(*), SUM(CAST(id AS BIGINT)) % 1000003, SUM(n) FROM {}big"
    expected = [tuple(map(int, row)) for row in postgres.sql(summary.format(""))]
    wait_until("the rows agree", lambda: mirror.sql(summary.format("shop.")) == expected)
    copies = [it for it in (postgres.data / "log").read_text().splitlines() if "COPY (" in it]
    assert copies
    assert all("WHERE" in it for it in copies), "the copy began again"


def test_added_columns_appear_and_views_keep_theirs(postgres, mirror):
    mirror.create()
    mirror.sql(f"CREATE MATERIALIZED VIEW everything {FAST} AS SELECT * FROM shop.orders")
    mirror.sql(f"CREATE MATERIALIZED VIEW pages {FAST} AS SELECT * FROM shop.visits")
    postgres.sql("ALTER SYSTEM SET log_statement = 'all'")
    postgres.sql("SELECT pg_reload_conf()")

    def await_all():
        mirror.await_tables(*TABLES)
        mirror.await_rows("SELECT * FROM everything", "SELECT id, customer, amount FROM orders")
        mirror.await_rows("SELECT * FROM pages", "SELECT customer, page FROM visits")

    postgres.sql("ALTER TABLE customers ADD city text")
    postgres.sql("""UPDATE orders SET amount = 0 WHERE id = 1; INSERT INTO visits VALUES (3, 'c');
        ALTER TABLE orders ADD state text DEFAULT 'open'; ALTER TABLE visits ADD n int DEFAULT 7;
        UPDATE orders SET state = 'paid', amount = 5 WHERE id = 2;
        UPDATE visits SET n = 8 WHERE customer = 2; DELETE FROM visits WHERE customer = 3""")
    await_all()
    assert "COPY" not in (postgres.data / "log").read_text()

    # The catalog does not have the values of a volatile default.
    postgres.sql("""ALTER TABLE orders ADD luck float8 DEFAULT random();
        ALTER TABLE visits ADD number serial; UPDATE orders SET amount = 9 WHERE id = 3""")
    await_all()
    postgres.sql("DELETE FROM orders WHERE id < 5; DELETE FROM visits WHERE number = 1")
    await_all()


def test_only_a_change_that_breaks_a_view_waits_for_a_person(postgres, mirror):
    mirror.create()
    mirror.sql(f"CREATE MATERIALIZED VIEW spent {FAST} AS {SPENT.format('shop.')}")
    mirror.sql(f"CREATE MATERIALIZED VIEW names {FAST} AS SELECT name FROM shop.customers")
    changes = []

    def follow(has_ended):
        with mirror.database.connect() as connection:
            changes.extend(
                [kind, *row] for kind, _, *row in subscribe(connection, "spent", has_ended)
            )

    with running(follow):
        wait_until("the subscriber has the rows", lambda: len(changes) == 5)
        postgres.sql("""ALTER TABLE orders ALTER id TYPE bigint;
            UPDATE orders SET amount = amount + 1 WHERE id = 5""")
        mirror.await_rows("SELECT * FROM spent", SPENT.format(""))
        wait_until("the subscriber has the difference", lambda: len(changes) >= 7)
    assert [(kind[0], *row) for kind, *row in changes[5:]] == [
        ("-", "1", "50.00"),
        ("+", "1", "51.00"),
    ]

    postgres.sql("ALTER TABLE customers DROP name, ADD title text DEFAULT 'x'")
    assert "names" in mirror.await_state("customers", "stopped")
    assert "names" in mirror.error("ALTER SOURCE shop REFRESH TABLE customers")
    assert "has stopped" in mirror.warnings("SELECT * FROM names")
    postgres.sql("UPDATE orders SET amount = 7")
    mirror.await_rows("SELECT * FROM spent", SPENT.format(""))
    mirror.sql("CREATE OR REPLACE MATERIALIZED VIEW names AS SELECT title FROM shop.customers")
    mirror.assert_same("SELECT title FROM customers", "SELECT * FROM names")
    mirror.await_tables(*TABLES)


def test_a_source_outlasts_a_new_password_and_a_lost_slot(postgres, mirror):
    postgres.sql("CREATE ROLE feed LOGIN SUPERUSER PASSWORD 'one'")
    postgres.write("pg_hba.conf", "host all feed all scram-sha-256\nhost all all all trust\n")
    postgres.sql("SELECT pg_reload_conf()")
    mirror.create(more="'password' = 'one', 'slot.name' = 'mine'", user="feed")
    mirror.sql(f"CREATE MATERIALIZED VIEW spent {FAST} AS {SPENT.format('shop.')}")
    assert "'one'" not in mirror.sql("SHOW CREATE SOURCE shop")[0][0]

    def await_metrics(state, lag_condition):
        query = f"""SELECT name FROM rainstorm.metrics WHERE labels['source'] = 'shop' AND (
            labels['state'] = '{state}' AND value = 1
            OR name = 'rainstorm_source_lag_seconds' AND value {lag_condition})"""
        wait_until(f"the metrics show {state}", lambda: len(mirror.sql(query)) == 2)

    def lock_out(password):
        postgres.sql(f"ALTER ROLE feed PASSWORD '{password}'")
        postgres.sql(
            "SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE usename = 'feed'"
        )
        assert "password" in mirror.await_state("orders", "failed")
        postgres.sql("UPDATE orders SET amount = amount + 1")

    lock_out("two")
    await_metrics("failed", "> 2")
    mirror.sql("ALTER SOURCE shop SET ('password' = 'two')")
    await_metrics("running", "< 2")
    mirror.await_rows("SELECT * FROM spent", SPENT.format(""))

    lock_out("three")
    postgres.sql("SELECT pg_drop_replication_slot('mine')")
    assert "has been dropped" in mirror.error("ALTER SOURCE shop SET ('password' = 'three')")
    mirror.sql("ALTER SOURCE shop REFRESH")
    mirror.await_tables(*TABLES)
    mirror.await_rows("SELECT * FROM spent", SPENT.format(""))
    assert mirror.count("pg_replication_slots") == mirror.count("pg_publication") == 1
    mirror.sql("DROP SOURCE shop CASCADE")
    assert mirror.count("pg_replication_slots") == mirror.count("pg_publication") == 0


def test_a_table_that_blocks_writes_is_unpublished_once_its_lock_is_free(postgres, mirror):
    mirror.create()
    mirror.rainstorm.close()
    postgres.sql("ALTER TABLE visits REPLICA IDENTITY DEFAULT")
    with psycopg.connect(postgres.address) as locker:
        locker.execute("LOCK visits IN SHARE MODE")
        mirror.restart()
        assert "REPLICA IDENTITY" in mirror.await_state("visits", "stopped")
        wait_until(
            "an attempt fails", lambda: "lock timeout" in (postgres.data / "log").read_text()
        )
    wait_until("visits is not published", lambda: "visits" not in mirror.published())
    postgres.sql("DELETE FROM visits")

    # The next leader finishes a removal.
    postgres.stop("fast")
    mirror.sql("ALTER SOURCE shop DROP TABLE customers")
    mirror.restart()
    postgres.start()
    wait_until("customers is not published", lambda: mirror.published() == {"orders"})


def test_a_huge_transaction_spills_and_needs_no_new_copy(postgres, mirror):
    mirror.create()
    mirror.sql(f"CREATE MATERIALIZED VIEW names {FAST} AS SELECT name FROM shop.customers")
    postgres.sql("ALTER TABLE customers ALTER note SET STORAGE EXTENDED")
    postgres.sql("""UPDATE orders SET amount = 0; UPDATE customers SET name = 'x' WHERE id = 1;
        INSERT INTO customers SELECT n, '', repeat('x', 1000000) FROM generate_series(101, 250) n;
        DELETE FROM customers WHERE id > 100""")
    mirror.await_rows("SELECT * FROM names", "SELECT name FROM customers")
    mirror.await_tables(*TABLES)
    assert "has stopped" not in mirror.rainstorm.log("m1")


def test_a_source_and_a_job_leave_each_others_publications_alone(postgres, mirror):
    mirror.create()
    mirror.sql(f"""CREATE TABLE own (id INT PRIMARY KEY NOT ENFORCED) {postgres.cdc("orders")}""")
    view = f"CREATE MATERIALIZED VIEW ids {FAST} AS SELECT id FROM own"
    mirror.sql(view)
    mirror.sql("DROP MATERIALIZED VIEW ids")
    wait_until("the job's publication is gone", lambda: mirror.count("pg_publication") == 1)
    mirror.sql(view)
    postgres.sql("DELETE FROM orders WHERE id = 1")
    mirror.await_tables("orders")
    mirror.sql("DROP SOURCE shop")
    postgres.sql("DELETE FROM orders WHERE id = 2")
    mirror.await_rows("SELECT * FROM ids", "SELECT id FROM orders")
    assert mirror.count("pg_replication_slots") == mirror.count("pg_publication") == 1


@pytest.mark.long
def test_ten_views_agree_under_transfers_schema_changes_and_faults(postgres, rainstorm):
    def restart(mode):
        postgres.stop(mode)
        postgres.start()

    cut = """SELECT pg_terminate_backend(pid) FROM pg_stat_activity
        WHERE application_name = 'rainstorm' AND datname = current_database()"""
    upstream = Upstream(
        sql=postgres.sql,
        options=postgres.source(),
        errors=(psycopg.OperationalError,),
        faults=[
            ("crash PostgreSQL", lambda: restart("immediate")),
            ("cut the connections", lambda: postgres.sql(cut)),
            ("restart PostgreSQL", lambda: restart("fast")),
        ],
        setup="ALTER TABLE ledger REPLICA IDENTITY FULL",
        unprovable="int DEFAULT (random() * 100)::int",
    )
    run_transfers(upstream, rainstorm)
    assert postgres.sql("SELECT count(*) FROM pg_replication_slots") == [(1,)]
