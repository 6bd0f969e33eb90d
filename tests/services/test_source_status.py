"""What users see of a source that is not being read."""

import subprocess
import urllib.request
from concurrent.futures import ThreadPoolExecutor

import psycopg
import pytest
from host import TIMEOUT_SECONDS, free_ports, wait_until

ITEMS = "id INT, PRIMARY KEY (id) NOT ENFORCED"
WAITING = "waiting to read table 'items': "


@pytest.fixture
def ports(rainstorm, postgres):
    """Starts a cluster that has the table `items` of the server, and returns the master's ports."""
    http, sql = free_ports(2)
    rainstorm.master_flags = [f"--http-listen=127.0.0.1:{http}", f"--pg-listen=127.0.0.1:{sql}"]
    rainstorm.start_cluster()
    postgres.sql("CREATE TABLE items (id int PRIMARY KEY); INSERT INTO items VALUES (1)")
    named = postgres.cdc("items", "'slot.name' = 'mine'")
    rainstorm.sql(
        f"CREATE TABLE items ({ITEMS}) {named};"
        "CREATE TABLE nowhere (id INT) WITH ('connector' = 'blackhole')"
    )
    return {"http": http, "sql": sql}


def connect(ports, notices):
    address = f"host=127.0.0.1 port={ports['sql']} user=rainstorm"
    connection = psycopg.connect(address, autocommit=True)
    connection.add_notice_handler(lambda notice: notices.append(notice.message_primary))
    return connection


def metric(ports, name):
    with urllib.request.urlopen(f"http://127.0.0.1:{ports['http']}/metrics") as response:
        lines = response.read().decode().splitlines()
    return [float(line.split()[-1]) for line in lines if line.startswith(f"rainstorm_{name}{{")]


def views(rainstorm):
    rows = rainstorm.sql("SELECT * FROM rainstorm.materialized_views")
    return {row["name"]: row for row in rows}


def retained(rainstorm):
    query = "SELECT retained_bytes FROM rainstorm.sources WHERE source = 'items'"
    return max(row.get("retained_bytes") or 0 for row in rainstorm.sql(query))


def test_an_outage_shows_in_a_view_and_in_the_views_that_read_it(rainstorm, postgres, ports):
    rainstorm.sql(
        "CREATE MATERIALIZED VIEW v AS SELECT * FROM items;"
        "CREATE MATERIALIZED VIEW w AS SELECT COUNT(*) AS c FROM v"
    )
    postgres.stop()
    wait_until("both lag", lambda: all(it["lag_ms"] > 4500 for it in views(rainstorm).values()))
    shown = views(rainstorm)
    assert shown["v"]["error"].startswith(WAITING)
    assert shown["w"]["error"].startswith(f"it depends on view 'v', which is {WAITING}")
    [job] = rainstorm.rows("jobs", shown["v"]["job_id"])
    assert job["error"].startswith(WAITING)
    assert job.get("lag_records") is None
    assert sorted(metric(ports, "source_blocked")) == [0, 1]
    assert min(metric(ports, "materialized_view_lag_seconds")) > 4.5
    assert WAITING in rainstorm.attempt("sql", "-c", "SELECT * FROM w").stderr

    postgres.start()
    wait_until(
        "both are current",
        lambda: all(
            it["lag_ms"] < 3000 and not it.get("error") for it in views(rainstorm).values()
        ),
    )
    assert metric(ports, "source_blocked") == [0, 0]


def test_statements_say_that_they_wait_for_a_server(rainstorm, postgres, ports):
    postgres.stop()
    waiting = "is waiting for the splits of table 'items': "
    notices = []
    with connect(ports, notices) as session, ThreadPoolExecutor() as pool:
        session.execute("SET 'pipeline.name' = 'copy'")
        session.execute("INSERT INTO nowhere SELECT * FROM items")
        assert any(it.startswith(f"job copy {waiting}") for it in notices), notices
        rainstorm.run("cancel", "copy")

        select = [rainstorm.binary, "sql", "-c", "SELECT * FROM items"]
        with subprocess.Popen(
            select, env=rainstorm.environment, stderr=subprocess.PIPE, text=True
        ) as query:
            try:
                assert any(waiting in line for line in query.stderr)
            finally:
                query.kill()

        created = pool.submit(session.execute, "CREATE MATERIALIZED VIEW v AS SELECT * FROM items")
        try:
            wait_until("it says why", lambda: f"materialized view 'v' {waiting}" in str(notices))
        finally:
            postgres.start()
        created.result(TIMEOUT_SECONDS)
    assert rainstorm.sql("SELECT * FROM v") == [{"id": 1}]


def test_create_reports_an_open_transaction_and_a_synchronous_standby(postgres, ports):
    postgres.sql("ALTER SYSTEM SET synchronous_standby_names = '*'")
    postgres.sql("ALTER SYSTEM SET synchronous_commit = local")
    postgres.sql("SELECT pg_reload_conf()")
    notices = []
    with (
        connect(ports, notices) as session,
        ThreadPoolExecutor() as pool,
        psycopg.connect(postgres.address) as writer,
    ):
        writer.execute("CREATE TABLE other AS SELECT 1")
        created = pool.submit(session.execute, "CREATE MATERIALIZED VIEW v AS SELECT * FROM items")
        wait_until(
            "it says why", lambda: any(WAITING in it and "transaction" in it for it in notices)
        )
        writer.commit()
        created.result(TIMEOUT_SECONDS)
    assert sum("synchronous_standby_names" in it for it in notices) == 1


def test_the_log_of_a_stopped_job_is_shown_while_its_server_answers(rainstorm, postgres, ports):
    rainstorm.submit("copy", "INSERT INTO nowhere SELECT * FROM items")
    wait_until("it has a checkpoint", lambda: rainstorm.job("copy").get("checkpoint"))
    savepoint = rainstorm.run("savepoint", "copy").strip()
    rainstorm.run("cancel", "copy")
    postgres.sql("CREATE TABLE other AS SELECT generate_series(1, 100000)")
    rainstorm.kill_node("m1")
    rainstorm.start_node("m1")
    wait_until("the log is shown", lambda: retained(rainstorm) > 3_000_000)
    [source] = rainstorm.job("copy")["sources"]
    assert source["retained_bytes"] > 3_000_000
    [measured] = metric(ports, "source_retained_bytes")
    assert measured > 3_000_000

    postgres.stop()
    wait_until("the log is unknown", lambda: not metric(ports, "source_retained_bytes"))
    moved = rainstorm.attempt("submit", "copy.sql", "--name", "moved", "--from", savepoint)
    assert "job moved is waiting to check the position in table 'items': " in moved.stderr


def test_a_named_slot_serves_one_view_and_its_rebuilds(rainstorm, postgres, ports):
    rainstorm.sql("CREATE MATERIALIZED VIEW v AS SELECT * FROM items")
    assert "slot 'mine'" in rainstorm.error("CREATE MATERIALIZED VIEW w AS SELECT * FROM items")
    assert list(views(rainstorm)) == ["v"]
    postgres.sql("INSERT INTO items VALUES (2)")
    rainstorm.sql("REFRESH MATERIALIZED VIEW v")
    assert len(rainstorm.sql("SELECT * FROM v")) == 2

    rainstorm.sql("ALTER MATERIALIZED VIEW v SUSPEND")
    postgres.sql("ALTER SYSTEM SET max_slot_wal_keep_size = 0")
    postgres.sql("SELECT pg_reload_conf()")

    def is_invalidated():
        postgres.sql("SELECT pg_logical_emit_message(true, '', ''); SELECT pg_switch_wal()")
        postgres.sql("CHECKPOINT")
        return postgres.sql("SELECT wal_status FROM pg_replication_slots") == [("lost",)]

    wait_until("the slot is invalidated", is_invalidated)
    postgres.sql("INSERT INTO items VALUES (3)")
    rainstorm.sql("REFRESH MATERIALIZED VIEW v")
    assert len(rainstorm.sql("SELECT * FROM v")) == 3

    rainstorm.sql("ALTER MATERIALIZED VIEW v SUSPEND")
    taken = rainstorm.attempt("sql", "-c", "CREATE MATERIALIZED VIEW w AS SELECT * FROM items")
    assert "takes over replication slot 'mine'" in taken.stderr


def test_a_new_leader_follows_a_source_without_a_statement(rainstorm, postgres):
    postgres.sql("CREATE TABLE items (id int PRIMARY KEY)")
    rainstorm.start_cluster()
    rainstorm.sql(f"CREATE SOURCE shop {postgres.source()} FOR ALL TABLES")
    active = "SELECT active FROM pg_replication_slots"
    rainstorm.kill_node("m1")
    wait_until("the slot is idle", lambda: postgres.sql(active) == [(False,)])
    rainstorm.start_node("m1")
    wait_until("the slot is read", lambda: postgres.sql(active) == [(True,)])
