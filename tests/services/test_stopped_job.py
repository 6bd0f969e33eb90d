"""The stopped Kafka, PostgreSQL and HTTP jobs of the compatibility corpus resume.

stopped_job.py, stopped_postgres_job.py, stopped_source.py, stopped_http_job.py and stopped_view.py
describe them.
"""

import json
import shutil
import subprocess

import pytest
from api import Api, result
from broker import Broker
from host import HERE, wait_until
from postgres import postgres_server
from stopped_http_job import COUNT, REQUESTS, ROWS, ROWS_PER_REQUEST, post
from stopped_job import create_topics, send_events, send_price, wait_for_total
from stopped_postgres_job import SETTINGS, wait_for_copy
from stopped_source import TOTAL
from stopped_view import LOG_FILES


@pytest.mark.parametrize("entry", ["0.2.0-connectors", "0.3.0-kafka"])
def test_a_stopped_job_publishes_its_staged_rows_and_continues(rainstorm, request, entry):
    broker = Broker(rainstorm.directory)
    request.addfinalizer(broker.kill)
    shutil.rmtree(rainstorm.directory / "log")
    archive = HERE.parent / "compat" / entry / "kafka.tar.xz"
    subprocess.run(["tar", "-xf", archive], cwd=rainstorm.directory, check=True)
    # A master refuses a copied directory until its operator removes this mark.
    (rainstorm.directory / "m1" / "original").unlink()
    broker.start()
    rainstorm.environment["BROKERS"] = broker.address
    rainstorm.start_cluster()
    assert "METADATA FROM 'offset' VIRTUAL" in rainstorm.sql("SHOW CREATE TABLE events")[0]["sql"]
    assert len(broker.records("copies")) == 10

    create_topics(broker, "gone")
    broker.send("gone", ["{"])
    rainstorm.run("submit", "copy.sql", "--restore")
    send_events(broker, range(20, 30))
    send_price(broker, 1, 100)
    send_price(broker, 2, None)

    wait_for_total(broker, 130)
    copies = [tuple(json.loads(it.value).values()) for it in broker.records("copies", 30)]
    assert sorted(copies) == [(n, n + 1 + n // 10) for n in range(30)]
    count = "SELECT COUNT(*) AS n FROM rejected"
    wait_until("five rows are rejected", lambda: rainstorm.sql(count) == [{"n": 5}])


@pytest.mark.xdist_group("port 19432")
@pytest.mark.parametrize("entry", ["0.2.0-patterns", "0.3.0-postgres"])
def test_a_stopped_postgres_job_keeps_its_rows_and_its_slot(rainstorm, entry):
    archive = HERE.parent / "compat" / entry / "postgres.tar.xz"
    subprocess.run(["tar", "-xf", archive], cwd=rainstorm.directory, check=True)
    (rainstorm.directory / "m1" / "original").unlink()
    with postgres_server(*SETTINGS, stored=rainstorm.directory / "postgres") as postgres:
        assert postgres.sql("SELECT n FROM copied WHERE id = 1") == [(1,)]
        # A new snapshot would not delete these rows, nor would a job that has lost them.
        postgres.sql("DELETE FROM items WHERE id > 10; UPDATE items SET id = 50 WHERE id = 2")
        rainstorm.start_cluster()
        rainstorm.run("submit", "copy.sql", "--restore")
        wait_for_copy(postgres)
        rainstorm.run("cancel", "copy")
        rainstorm.run("jobs", "remove", "copy")
        assert not postgres.sql("SELECT slot_name FROM pg_replication_slots")


def check_stopped_table(rainstorm, postgres):
    rainstorm.sql("FLUSH SOURCE shop")
    assert rainstorm.sql("SELECT * FROM shop.changed") == [{"id": 1, "n": "one"}]


def check_waiting_table(rainstorm, postgres, result="equal"):
    verified = "SELECT verify_result FROM rainstorm.pipelines WHERE name = 'shop'"
    assert rainstorm.sql(verified) == [{"verify_result": result}]
    rainstorm.sql("DROP MATERIALIZED VIEW broken; FLUSH SOURCE shop")
    assert "infinity" in str(rainstorm.sql("SHOW SOURCES"))
    postgres.sql("UPDATE changed SET due = '2030-01-01'")
    rainstorm.sql("FLUSH SOURCE shop")
    assert "infinity" not in str(rainstorm.sql("SHOW SOURCES"))
    [row] = rainstorm.sql("SELECT * FROM shop.changed WHERE span = INTERVAL '24' HOUR")
    assert list(row) == ["id", "due", "span"]


def check_column_ids(rainstorm, postgres):
    rows = rainstorm.sql("SELECT * FROM shop.items WHERE id = 20")
    assert rows == [{"id": 20, "amount": 20, "price": None, "note": "old"}]
    assert rainstorm.sql("SELECT id FROM shop.items WHERE price = 1500") == [{"id": 21}]
    # Since 0.5.0, VERIFY counts the value that did not fit as a difference.
    check_waiting_table(rainstorm, postgres, result="different")


@pytest.mark.xdist_group("port 19432")
@pytest.mark.parametrize(
    ("entry", "check"),
    [
        ("0.3.0-pipeline", check_stopped_table),
        ("0.4.0-objects", check_waiting_table),
        ("0.5.0-columns", check_column_ids),
    ],
)
def test_a_stopped_source_continues_from_its_position(rainstorm, entry, check):
    archive = HERE.parent / "compat" / entry / "source.tar.xz"
    subprocess.run(["tar", "-xf", archive], cwd=rainstorm.directory, check=True)
    (rainstorm.directory / "m1" / "original").unlink()
    with postgres_server(*SETTINGS, stored=rainstorm.directory / "postgres") as postgres:
        postgres.sql("DELETE FROM items WHERE id <= 10")
        rainstorm.start_cluster()
        wait_until("the view is current", lambda: rainstorm.sql(TOTAL) == [{"n": 245}])
        assert rainstorm.sql("SELECT note FROM shop.items WHERE id = 21") == [{"note": "new"}]
        check(rainstorm, postgres)
        rainstorm.sql("DROP SOURCE shop CASCADE")
        assert not postgres.sql("SELECT slot_name FROM pg_replication_slots")


@pytest.mark.parametrize("entry", ["0.2.0-http"])
def test_a_stopped_job_reads_the_rest_of_an_http_table(rainstorm, entry):
    archive = HERE.parent / "compat" / entry / "http.tar.xz"
    subprocess.run(["tar", "-xf", archive], cwd=rainstorm.directory, check=True)
    (rainstorm.directory / "m1" / "original").unlink()
    rainstorm.start_cluster()
    api = Api(Api.of(rainstorm).url, (rainstorm.directory / "token").read_text())
    assert api.get("jobs/copy")["recent_restarts"][0]["time_ms"] > 0
    # The writer reads the files of keys, although these have expired by now.
    assert not post(api, REQUESTS)
    rainstorm.run("submit", "copy.sql", "--restore")
    rows = ROWS + ROWS_PER_REQUEST
    wait_until("the job has each row once", lambda: api.sql(COUNT) == [[rows, rows]])


def open_views(rainstorm, item):
    archive = HERE.parent / "compat" / f"{item}.tar.xz"
    subprocess.run(["tar", "-xf", archive], cwd=rainstorm.directory, check=True)
    (rainstorm.directory / "m1" / "original").unlink()
    rainstorm.start_cluster()
    return Api.of(rainstorm)


def test_a_view_knows_the_offset_at_which_it_began(rainstorm):
    api = open_views(rainstorm, "0.3.0-views/origins")
    assert api.sql("SELECT * FROM total") == [[6]]
    assert api.sql("REFRESH MATERIALIZED VIEW total; SELECT * FROM total") == [[6]]


def test_readers_of_a_view_with_old_results_are_warned_until_it_is_refreshed(rainstorm):
    api = open_views(rainstorm, "6becdf2b/corrected")

    def read():
        answer = result(api.run("SELECT * FROM latest"))
        return answer["rows"], "REFRESH MATERIALIZED VIEW days" in " ".join(answer["warnings"])

    wait_until("the view has resumed", lambda: read() == ([["2031-01-05"]], True))
    api.sql("REFRESH MATERIALIZED VIEW days")
    wait_until("the view is corrected", lambda: read() == ([["2031-11-05"]], False))


def test_the_log_of_a_dropped_table_is_deleted_by_the_next_leader(rainstorm):
    api = open_views(rainstorm, "0.3.0-views/dropped")
    wait_until("the log is deleted", lambda: api.sql(LOG_FILES) == [])


def test_a_log_that_0_2_0_dropped_is_deleted_with_the_job_that_held_it(rainstorm):
    api = open_views(rainstorm, "6becdf2b/held")
    assert api.sql(LOG_FILES)
    api.sql("DROP JOB 'copy'")
    wait_until("the log is deleted", lambda: api.sql(LOG_FILES) == [])
