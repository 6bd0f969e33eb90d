"""The webhook connector, and net changes."""

import base64
import hmac
import itertools
import json
import time
from collections import Counter
from contextlib import closing

import pytest
from api import Api
from host import wait_until
from test_view_history import FRESH
from webhooks import Receiver

KEYS = [b"the first key", b"the second key"]
TABLE = "CREATE TABLE t (id INT PRIMARY KEY NOT ENFORCED, k STRING, n INT)"
DEAD = """CREATE TABLE dead (source STRING, kind STRING, reason STRING, payload STRING)
    WITH ('connector' = 'filesystem', 'path' = 'sdfs:///dead', 'format' = 'json')"""


@pytest.fixture
def receiver():
    with closing(Receiver()) as receiver:
        yield receiver


@pytest.fixture
def api(rainstorm):
    rainstorm.start_cluster()
    api = Api.of(rainstorm)
    api.sql(TABLE)
    return api


def options(receiver, more=""):
    return f"WITH ('connector' = 'webhook', 'url' = '{receiver.url}' {more})"


def sink(api):
    names = api.run("SHOW SINKS").json()
    return dict(zip((it["name"] for it in names["columns"]), names["rows"][0], strict=True))


def ids(changes):
    return [it["after"]["id"] for it in changes]


def operations(changes):
    return [f"+{it['after']['id']}" if it["after"] else f"-{it['before']['id']}" for it in changes]


@pytest.mark.shared_cluster
def test_changes_arrive_in_order_and_signed(api, receiver):
    secret = " ".join(f"whsec_{base64.b64encode(key).decode()}" for key in KEYS)
    more = f", 'secret' = '{secret}', 'header.Authorization' = 'Bearer t0ken'"
    api.sql(f"""INSERT INTO t VALUES (1, 'a', 1);
        CREATE MATERIALIZED VIEW v {FRESH} AS SELECT k, SUM(n) AS s FROM t GROUP BY k;
        CREATE SINK hook FROM v {FRESH} {options(receiver, more)}""")
    for count, change in enumerate(["INSERT INTO t VALUES (2, 'a', 2)", "DELETE FROM t"], 1):
        receiver.wait_for(count)
        api.sql(change)
    one, three = {"k": "a", "s": 1}, {"k": "a", "s": 3}
    assert receiver.wait_for(3) == [
        {"op": "insert", "before": None, "after": one},
        {"op": "update", "before": one, "after": three},
        {"op": "delete", "before": three, "after": None},
    ]
    for it in receiver.messages:
        signed = f"{it.id}.{it.headers['webhook-timestamp']}.".encode() + it.body
        digests = (base64.b64encode(hmac.digest(key, signed, "sha256")).decode() for key in KEYS)
        assert it.headers["webhook-signature"].split() == [f"v1,{digest}" for digest in digests]
        assert abs(int(it.headers["webhook-timestamp"]) - time.time()) < 600
        assert it.headers["authorization"] == "Bearer t0ken"
    shown = str(api.sql("SHOW CREATE SINK hook"))
    assert "t0ken" not in shown
    assert "whsec_" not in shown


@pytest.mark.shared_cluster
def test_the_updates_of_many_keys_delete_none(api, receiver):
    api.sql(f"""INSERT INTO t (id, n)
        SELECT CAST(n AS INT), 1 FROM generate_series(1, 9000) AS s (n);
        CREATE SINK hook FROM t {options(receiver, ", 'batch.max-rows' = '9000'")};
        UPDATE t SET n = 2""")

    def counts():
        return Counter(change["op"] for batch in receiver.accepted() for change in batch)

    wait_until("all changes arrive", lambda: counts().total() >= 18000)
    assert counts() == {"insert": 9000, "update": 9000}


def test_a_sink_that_gains_dead_letters_gets_past_a_refusal(api, receiver):
    api.sql(f"INSERT INTO t (id) VALUES (200); CREATE SINK hook FROM t {FRESH} {options(receiver)}")
    receiver.answer = lambda it: (it.json["after"] or it.json["before"])["id"]
    api.sql("INSERT INTO t (id) VALUES (422)")
    wait_until("the sink is suspended", lambda: sink(api)["state"] == "suspended")
    more = ", 'sink.dead-letter.table' = 'dead'"
    api.sql(f"""DELETE FROM t WHERE id = 200; {DEAD};
        CREATE OR REPLACE SINK hook FROM t {FRESH} {options(receiver, more)};
        ALTER SINK hook RESUME""")
    assert [it["op"] for it in receiver.wait_for(2)] == ["insert", "delete"]
    wait_until("it is a dead letter", lambda: api.sql("SELECT payload FROM dead"))


def test_a_bounded_job_posts_rows_in_batches(rainstorm, receiver):
    more = ", 'payload' = 'rows', 'batch.max-rows' = '2'"
    table = f"CREATE TEMPORARY TABLE hook (n BIGINT) {options(receiver, more)}"
    rainstorm.sql(f"{table}; INSERT INTO hook VALUES (1), (2), (3)")
    assert receiver.accepted() == [[{"n": 1}, {"n": 2}], [{"n": 3}]]
    source = "CREATE TEMPORARY TABLE t (n INT) WITH ('connector' = 'datagen')"
    counts = "INSERT INTO hook SELECT COUNT(*) FROM t GROUP BY n"
    assert "'hook'" in rainstorm.error(f"{table}; {source}; {counts}")


def test_a_message_is_repeated_unchanged_also_after_a_restart(api, rainstorm, receiver):
    api.sql(f"""CREATE MATERIALIZED VIEW v {FRESH} AS SELECT id FROM t;
        CREATE SINK hook FROM v {FRESH} {options(receiver)}; INSERT INTO t (id) VALUES (1)""")
    receiver.wait_for(1)
    statuses = itertools.cycle([408, 429, 500, 503])
    receiver.answer, receiver.headers = lambda _: next(statuses), {"Retry-After": "1"}
    api.sql("INSERT INTO t (id) VALUES (2)")
    wait_until("four attempts fail", lambda: len(receiver.messages) >= 5)
    times = [it.at for it in receiver.messages[1:5]]
    assert all(later - earlier > 0.9 for earlier, later in itertools.pairwise(times))
    assert api.sql("INSERT INTO t (id) VALUES (3); FLUSH; SELECT COUNT(*) FROM v") == [[3]]
    api.sql("DELETE FROM t WHERE id = 3; FLUSH; INSERT INTO t (id) VALUES (3); FLUSH")
    wait_until("the sink shows why it waits", lambda: "answered" in str(sink(api)["error"]))

    for name in ["w1", "m1"]:
        rainstorm.kill_node(name)
    for name in ["m1", "w1"]:
        rainstorm.start_node(name)
    receiver.answer = lambda _: 200
    assert operations(receiver.wait_for(5)) == ["+1", "+2", "+3", "-3", "+3"]
    assert len({(it.id, it.body) for it in receiver.messages}) == 5


@pytest.mark.parametrize("status", [401, 410])
@pytest.mark.shared_cluster
def test_a_closed_endpoint_suspends_the_sink(api, receiver, status):
    api.sql(f"CREATE SINK hook FROM t {FRESH} {options(receiver)}")
    receiver.answer = lambda _: status
    api.sql("INSERT INTO t (id) VALUES (1)")
    wait_until("the sink is suspended", lambda: sink(api)["state"] == "suspended")
    assert f"answered {status}" in sink(api)["error"]
    receiver.answer = lambda _: 200
    api.sql("INSERT INTO t (id) VALUES (2); ALTER SINK hook RESUME")
    assert ids(receiver.wait_for(2)) == [1, 2]
    assert len({it.id for it in receiver.messages}) == 2
    assert sink(api)["error"] is None


@pytest.mark.shared_cluster
def test_a_suspended_sink_gets_each_refresh_also_across_a_replacement(api, receiver):
    api.sql(f"""CREATE MATERIALIZED VIEW v {FRESH} AS SELECT id FROM t WHERE id < 9;
        CREATE SINK hook FROM v {FRESH} {options(receiver)}; ALTER SINK hook SUSPEND;
        INSERT INTO t (id) VALUES (1), (9); FLUSH; DELETE FROM t WHERE id = 1; FLUSH;
        CREATE OR REPLACE MATERIALIZED VIEW v {FRESH} AS SELECT id FROM t;
        SELECT * FROM v; DELETE FROM t; FLUSH; ALTER SINK hook RESUME""")
    assert operations(receiver.wait_for(4)) == ["+1", "-1", "+9", "-9"]


@pytest.mark.shared_cluster
def test_a_dropped_sink_first_delivers_what_is_committed(api, receiver):
    slow = f"FRESHNESS = INTERVAL '1' HOUR {options(receiver)}"
    api.sql(f"CREATE MATERIALIZED VIEW v AS SELECT id FROM t; CREATE SINK hook FROM v {slow}")
    dropped = api.run("INSERT INTO t (id) VALUES (1); DROP MATERIALIZED VIEW v CASCADE")
    assert "last changes" not in dropped.text
    assert ids(receiver.accepted()) == [1]
    api.sql(f"CREATE SINK hook FROM t {slow}; DELETE FROM t")
    receiver.answer = lambda _: 410
    assert "may not have delivered its last changes" in api.run("DROP SINK hook").text


def test_refusals_and_redirects_become_dead_letters(api, receiver):
    with closing(Receiver()) as other:
        receiver.headers = {"Location": other.url}
        receiver.answer = lambda it: it.json["after"]["id"]
        more = ", 'sink.dead-letter.table' = 'dead'"
        api.sql(f"{DEAD}; CREATE SINK hook FROM t {FRESH} {options(receiver, more)}")
        api.sql("INSERT INTO t (id) VALUES (422), (307); INSERT INTO t (id) VALUES (200)")
        assert ids(receiver.wait_for(1)) == [200]
        letters = "SELECT DISTINCT reason, payload FROM dead ORDER BY reason"
        wait_until("both are dead letters", lambda: len(api.sql(letters)) == 2)
        assert not other.messages
    (redirect, first), (refusal, second) = api.sql(letters)
    assert "redirects are not followed" in redirect
    assert "answered 422" in refusal
    assert ids(map(json.loads, [first, second])) == [307, 422]


def test_only_admins_name_a_host_that_the_operator_has_not_allowed(rainstorm, receiver):
    rainstorm.master_flags = ["--webhook-hosts", receiver.url.split("/")[2]]
    rainstorm.start_cluster()
    admin = Api.of(rainstorm)
    admin.sql("CREATE USER ada PASSWORD 'a long password' ROLE writer")
    ada = Api(admin.url, ("ada", "a long password"))
    ada.sql(f"{TABLE}; INSERT INTO t (id) VALUES (1); CREATE SINK a FROM t {options(receiver)}")
    assert ids(receiver.wait_for(1)) == [1]
    with closing(Receiver()) as other:
        assert "--webhook-hosts" in ada.run(f"CREATE SINK b FROM t {options(other)}").text
        assert not other.messages


def test_net_changes_give_a_key_only_values_that_it_had(rainstorm):
    def printed(changes):
        return rainstorm.run(
            "sql",
            "-c",
            f"""SET 'execution.runtime-mode' = 'streaming'; SET 'parallelism.default' = '1';
            SET 'execution.checkpointing.interval' = '1 h';
            CREATE TEMPORARY TABLE numbers (n INT) WITH ('connector' = 'datagen',
              'fields.n.kind' = 'sequence', 'fields.n.start' = '1', 'fields.n.end' = '40',
              'rows-per-second' = '40');
            CREATE TEMPORARY TABLE shown (times BIGINT, keys BIGINT)
            WITH ('connector' = 'print' {changes});
            INSERT INTO shown SELECT times, COUNT(*)
            FROM (SELECT COUNT(*) AS times FROM numbers GROUP BY n % 4) GROUP BY times""",
        )

    assert "-D[" in printed("")
    net = [line for line in printed(", 'sink.changes' = 'net'").splitlines() if "[" in line]
    assert net == ["+I[10, 4]"]
