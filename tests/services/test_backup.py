"""Backups on S3, and what a restored cluster does with checkpoints on S3, slots and Kafka."""

import shutil
import subprocess
import threading
from contextlib import closing

import pytest
from host import TIMEOUT_SECONDS, wait_until
from program import Rainstorm
from seaweedfs import KEYS, Proxy, isolated
from test_kafka_sink import copy, numbers, written
from webhooks import Receiver

TOTALS = "SELECT COUNT(*) AS n, COUNT(DISTINCT id) AS ids FROM t"
NUMBERS = """SET 'execution.checkpointing.interval' = '200 ms';
CREATE TEMPORARY TABLE numbers (id BIGINT) WITH (
  'connector' = 'datagen', 'rows-per-second' = '2000', 'fields.id.kind' = 'sequence',
  'fields.id.start' = '1', 'fields.id.end' = '{}');"""


@pytest.fixture
def proxy(s3):
    proxy = Proxy(s3)
    yield proxy
    proxy.close()


@pytest.fixture
def restored(rainstorm, tmp_path_factory):
    program = Rainstorm(rainstorm.binary, tmp_path_factory.mktemp("restored"))
    yield program
    program.close()


def kill_at_the_manifest(rainstorm, proxy, url):
    """Kills a backup that has copied everything else."""
    reached = threading.Event()

    def fault(request):
        if request.method == "PUT" and request.path.endswith(".json") and "/saved/" in request.path:
            reached.set()
            return "throttle"
        return None

    proxy.fault = fault
    rainstorm.nodes["backup"] = backup = subprocess.Popen(
        [rainstorm.binary, "backup", url], env=rainstorm.environment
    )
    assert reached.wait(TIMEOUT_SECONDS)
    rainstorm.kill_node("backup")
    assert backup.returncode != 0
    proxy.fault = lambda _: None


def test_a_cluster_is_restored_from_s3(rainstorm, restored, proxy):
    bucket = proxy.target.bucket()
    url = f"s3://{bucket}/saved"
    for program in (rainstorm, restored):
        program.environment = isolated(program.environment, proxy.endpoint) | KEYS
    rainstorm.start_cluster()
    (rainstorm.directory / "large").write_text("x" * 100_000)
    rainstorm.run("fs", "put", "large", "/large")
    rainstorm.sql("CREATE TABLE t (id BIGINT); CREATE TABLE u (id BIGINT)")
    rainstorm.submit("fill", NUMBERS.format(20_000) + "INSERT INTO t SELECT id FROM numbers")
    on_s3 = f"SET 'execution.checkpointing.dir' = 's3://{bucket}/checkpoints';"
    long_insert = NUMBERS.format(10**9) + "INSERT INTO u SELECT id FROM numbers"
    rainstorm.submit("far", on_s3 + long_insert)
    wait_until("rows are written", lambda: rainstorm.sql(TOTALS)[0]["n"] > 0)

    kill_at_the_manifest(rainstorm, proxy, url)
    assert rainstorm.rows("backup", "list", url) == []
    saved = rainstorm.attempt("backup", url)
    assert "not in the backup: the checkpoints of job far: s3://" in saved.stderr
    rainstorm.run("backup", url)
    rainstorm.close()
    assert restored.run("backup", "prune", url, "--keep", "1").startswith("deleted 1 backup ")
    assert not [key for key in proxy.target.keys(bucket) if "/locks/" in key]
    assert restored.run("backup", "verify", url) == "backup 2 is intact\n"

    result = restored.attempt("restore", url, "--data", "m1", "--resume-external")
    assert "job far is stopped" in result.stderr
    restored.start_cluster()
    wait_until("all rows are there", lambda: restored.sql(TOTALS) == [{"n": 20_000, "ids": 20_000}])
    assert restored.run("fs", "cat", "/large") == "x" * 100_000
    assert restored.job("far")["state"] == "cancelled"
    restored.run("jobs", "remove", "far")
    assert "checkpoints/far/steps/1/head" in proxy.target.keys(bucket)


def test_a_copy_leaves_the_replication_slot_alone_unless_it_is_asked(rainstorm, restored, postgres):
    postgres.sql("CREATE TABLE items (id int PRIMARY KEY); INSERT INTO items VALUES (1)")
    rainstorm.start_cluster()
    rainstorm.sql(
        f"CREATE TABLE items (id INT, PRIMARY KEY (id) NOT ENFORCED) {postgres.cdc('items')};"
        "CREATE MATERIALIZED VIEW total AS SELECT SUM(id) AS s FROM items;"
    )
    wait_until("the view is built", lambda: rainstorm.sql("SELECT * FROM total") == [{"s": 1}])
    # The slot does not advance after this.
    rainstorm.close()
    del rainstorm.environment["RAINSTORM_MASTER"]
    saved = str(rainstorm.directory / "saved")
    assert "replication slot" in rainstorm.attempt("backup", saved, "--data", "m1").stderr

    notes = restored.attempt("restore", saved).stderr
    assert "view total is suspended: it uses a replication slot" in notes
    assert restored.sql("SELECT * FROM total") == [{"s": 1}]
    restored.sql("DROP MATERIALIZED VIEW total")
    assert len(postgres.sql("SELECT * FROM pg_replication_slots")) == 1

    postgres.sql("INSERT INTO items VALUES (2)")
    restored.run("restore", saved, "--data", "m1", "--resume-external")
    restored.start_cluster()
    wait_until("the view is current", lambda: restored.sql("SELECT * FROM total") == [{"s": 3}])

    [(end,)] = postgres.sql("SELECT pg_current_wal_lsn()::text")
    passed = f"SELECT 1 FROM pg_replication_slots WHERE confirmed_flush_lsn >= '{end}'"
    wait_until("the slot has passed the backup", lambda: postgres.sql(passed))
    restored.close()
    shutil.rmtree(restored.directory / "m1")
    shutil.rmtree(restored.directory / "w1")
    restored.run("restore", saved, "--data", "m1", "--resume-external")
    restored.start_cluster()
    views = "SELECT * FROM rainstorm.materialized_views"
    wait_until(
        "the view is refused", lambda: "has passed that position" in str(restored.sql(views))
    )
    restored.sql("REFRESH MATERIALIZED VIEW total")
    assert restored.sql("SELECT * FROM total") == [{"s": 3}]


def test_a_copy_leaves_the_slot_of_a_source_alone_until_it_is_resumed(
    rainstorm, restored, postgres
):
    postgres.sql("CREATE TABLE items (id int PRIMARY KEY); INSERT INTO items VALUES (1)")
    rainstorm.start_cluster()
    rainstorm.sql(f"CREATE SOURCE shop {postgres.source()} FOR ALL TABLES")
    rainstorm.close()
    del rainstorm.environment["RAINSTORM_MASTER"]
    saved = str(rainstorm.directory / "saved")
    rainstorm.run("backup", saved, "--data", "m1")
    postgres.sql("INSERT INTO items VALUES (2)")

    def state():
        return [it["state"] for it in restored.sql("SHOW SOURCES")]

    def restore():
        notes = restored.attempt("restore", saved, "--data", "m1").stderr
        assert "source shop is stopped: it uses a replication slot" in notes
        restored.start_cluster()
        wait_until("the source is stopped", lambda: state() == ["failed"])
        assert restored.sql("SELECT * FROM shop.items") == [{"id": 1}]

    restore()
    restored.sql("DROP SOURCE shop")
    assert postgres.sql("SELECT active FROM pg_replication_slots") == [(False,)]
    assert postgres.sql("SELECT tablename FROM pg_publication_tables") == [("items",)]
    restored.close()
    shutil.rmtree(restored.directory / "m1")
    shutil.rmtree(restored.directory / "w1")

    restore()
    restored.sql("ALTER SOURCE shop SET ('hostname' = '127.0.0.1')")
    wait_until("the source is current", lambda: len(restored.sql("SELECT * FROM shop.items")) == 2)


def test_a_copy_suspends_its_sinks_and_warns_of_their_targets(rainstorm, restored, postgres):
    postgres.sql(
        "CREATE TABLE stock (id int PRIMARY KEY); CREATE TABLE exact (LIKE stock INCLUDING ALL)"
    )
    once = "'sink.delivery-guarantee' = 'exactly-once'"
    with closing(Receiver()) as receiver:
        rainstorm.start_cluster()
        rainstorm.sql(
            f"""CREATE TABLE t (id int PRIMARY KEY); INSERT INTO t VALUES (1);
            CREATE SINK copy FROM t {postgres.jdbc("stock")};
            CREATE SINK exact FROM t {postgres.jdbc("exact", once)};
            CREATE SINK hook FROM t WITH ('connector' = 'webhook', 'url' = '{receiver.url}');
            CREATE SINK void FROM t WITH ('connector' = 'blackhole')"""
        )
        saved = str(rainstorm.directory / "saved")
        rainstorm.run("backup", saved)
        rainstorm.close()
        notes = restored.attempt("restore", saved, "--data", "m1").stderr
        assert "view hook is suspended: it writes to another system (webhook)" in notes
        restored.start_cluster()
        restored.sql("INSERT INTO t VALUES (2); FLUSH")
        sinks = {
            sink["name"]: (sink["state"] == "suspended", "backup" in (sink["error"] or ""))
            for sink in restored.sql("SHOW SINKS")
        }
        stopped = {"copy": (True, True), "exact": (True, False), "hook": (True, True)}
        assert sinks == stopped | {"void": (False, False)}
        assert len(receiver.accepted()) == 1
        assert "may differ" in restored.attempt("sql", "-c", "ALTER SINK copy RESUME").stderr
        wait_until("the sink writes", lambda: len(postgres.sql("SELECT id FROM stock")) == 2)
        assert "may differ" in restored.sql("SHOW SINKS")[0]["error"]


def test_a_copy_does_not_repeat_messages_that_were_published_after_the_backup(
    rainstorm, restored, broker
):
    topic = broker.topic()
    rainstorm.start_cluster()
    rainstorm.submit("first", copy(broker, topic, numbers(1_000_000, per_second=50)))
    broker.records(topic, at_least=1)
    saved = str(rainstorm.directory / "saved")
    rainstorm.run("backup", saved)
    broker.records(topic, at_least=len(written(broker, topic)) + 200)
    rainstorm.close()

    assert "job first is stopped: it writes to kafka" in restored.attempt("restore", saved).stderr
    restored.run("restore", saved, "--data", "m1", "--resume-external")
    restored.start_cluster()
    wait_until("the job is refused", lambda: "cannot be rolled back" in str(restored.job("first")))
    rows = written(broker, topic)
    assert rows == sorted(set(rows))
