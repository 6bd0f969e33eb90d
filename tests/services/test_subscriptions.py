"""Subscribers resume after faults, with no gap and no repeat."""

import json
import random
import signal
from collections import Counter
from itertools import groupby, islice

import pytest
from api import Api, events, refusal, result
from host import wait_until
from test_view_history import FRESH

HISTORY = "SET HISTORY = INTERVAL '1' HOUR"


def test_events_resume_by_their_id_after_restarts(rainstorm):
    rainstorm.start_cluster()
    api, choices = Api.of(rainstorm), random.Random(1)
    api.sql(f"""CREATE TABLE t (id INT PRIMARY KEY NOT ENFORCED, n INT);
        CREATE MATERIALIZED VIEW v {FRESH} AS SELECT id % 3 AS k, SUM(n) AS s FROM t GROUP BY k;
        ALTER MATERIALIZED VIEW v {HISTORY}; INSERT INTO t VALUES (0, 1), (1, 1), (2, 1)""")
    copy, last_id, past = Counter(), None, {}
    for turn in range(6):
        for _ in range(10):
            api.sql(
                f"INSERT INTO t VALUES ({choices.randrange(9)}, {choices.randrange(99)}); FLUSH"
            )
        api.sql(f"INSERT INTO t VALUES (1, {1000 * turn + 1000}); FLUSH")
        expected = Counter(map(tuple, api.sql("SELECT k, s FROM v WHERE k > 0")))
        if turn % 2:
            name = "m1" if turn == 3 else "w1"
            rainstorm.kill_node(name)
            rainstorm.start_node(name)
            api = Api.of(rainstorm)
            wait_until("the view is readable", lambda: api.run("FLUSH").ok)  # noqa: B023
        for event_id, rows in events(api, "SUBSCRIBE v WHERE k > 0", last_id):
            assert int(event_id) >= int(last_id or 0) + bool(rows)
            for op, _, *row in rows:
                copy[tuple(row)] += 1 if op[0] == "+" else -1
            assert set(copy.values()) <= {0, 1}
            last_id = event_id
            if rows:
                past[event_id] = +copy
            if +copy == expected:
                break
    assert len(past) > 20
    for at, rows in past.items():
        assert Counter(map(tuple, api.sql(f"SELECT k, s FROM v WHERE k > 0 AS OF {at}"))) == rows


@pytest.mark.shared_cluster
def test_an_alert_that_came_and_went_is_not_lost(rainstorm):
    rainstorm.start_cluster()
    api = Api.of(rainstorm)
    api.sql(f"""CREATE TABLE t (n INT) WITH ('connector' = 'http');
        CREATE MATERIALIZED VIEW alert FRESHNESS = INTERVAL '1' HOUR AS
        SELECT SUM(n) AS s FROM t HAVING SUM(n) > 5;
        ALTER MATERIALIZED VIEW alert {HISTORY}; ALTER TABLE t {HISTORY}""")
    start, _ = next(events(api, "SUBSCRIBE alert WITH (PROGRESS)"))
    for n in [9, -9]:
        at = result(api.post("t", json.dumps({"n": n})))["timestamp"]
        wait_until("the view follows", lambda at=at: api.sql("SHOW HISTORY alert")[0][2] >= at)
    for name, expected in [("alert", [("+I", 9), ("-D", 9)]), ("t", [("+I", 9), ("+I", -9)])]:
        seen = []
        for _, rows in events(api, f"SUBSCRIBE {name} AS OF {start}"):
            seen += [(op, value) for op, _, value in rows]
            if len(seen) >= 2:
                break
        assert seen == expected
    headers = {"Last-Event-ID": "yesterday"}
    response = api.request("POST", "streams", json={"sql": "SUBSCRIBE alert"}, headers=headers)
    assert refusal(response)[0] == 400


def changes_after(api, sql, position, count):
    """Returns the changes of the next timestamps, without those."""
    changes = (rows for _, rows in events(api, sql, position) if rows)
    return [[(op, *row) for op, _, *row in rows] for rows in islice(changes, count)]


def test_a_history_and_a_position_survive_new_versions_of_a_view(rainstorm):
    rainstorm.start_cluster()
    api = Api.of(rainstorm)
    api.sql(f"""CREATE TABLE t (id INT PRIMARY KEY, n INT); INSERT INTO t VALUES (1, 1), (2, 20);
        CREATE MATERIALIZED VIEW v AS SELECT id, n, n AS m FROM t WHERE n < 10;
        ALTER MATERIALIZED VIEW v {HISTORY}""")
    position, _ = next(events(api, "SUBSCRIBE v", mark="position"))
    at = position.split("@")[0]
    api.sql("""UPDATE t SET n = 2 WHERE id = 1; FLUSH;
        CREATE OR REPLACE MATERIALIZED VIEW v AS SELECT id, n, 'x' AS m, -n AS added FROM t;
        UPDATE t SET n = 3 WHERE id = 1; FLUSH; REFRESH MATERIALIZED VIEW v;
        ALTER MATERIALIZED VIEW v RENAME TO w; DELETE FROM t WHERE id = 2; FLUSH""")
    for is_restarted in (False, True):
        if is_restarted:
            rainstorm.kill_node("m1")
            rainstorm.start_node("m1")
            api = Api.of(rainstorm)
            wait_until("the view is readable", lambda api=api: api.run("FLUSH").ok)
        assert api.sql(f"SELECT id, n, added FROM w WHERE id = 1 AS OF {at}") == [[1, 1, None]]
        assert "had another type" in api.run(f"SELECT id FROM w WHERE m > '' AS OF {at}").text
        assert changes_after(api, "SUBSCRIBE w (id, n)", position, 4) == [
            [("-U", 1, 1), ("+U", 1, 2)],
            [("+I", 2, 20)],
            [("-U", 1, 2), ("+U", 1, 3)],
            [("-D", 2, 20)],
        ]
    resumed = f"SUBSCRIBE w (added) WITH (SNAPSHOT, POSITION) AS OF '{position}'"
    assert next(events(api, resumed)) == (
        at,
        [["+I", int(at), None, None], ["progress", int(at), None, position]],
    )


@pytest.mark.shared_cluster
def test_a_subscription_does_not_resume_in_another_relation_of_the_same_name(rainstorm):
    rainstorm.start_cluster()
    api = Api.of(rainstorm)
    api.sql("""CREATE TABLE other (n INT); INSERT INTO other VALUES (2);
        CREATE TABLE t (n INT); INSERT INTO t VALUES (1);
        CREATE MATERIALIZED VIEW v AS SELECT n FROM t""")
    at, _ = next(events(api, "SUBSCRIBE v"))
    api.sql("DROP MATERIALIZED VIEW v; CREATE MATERIALIZED VIEW v AS SELECT n FROM t WHERE n > 1")
    with pytest.raises(RuntimeError, match="it was created then"):
        next(events(api, "SUBSCRIBE v", at))
    position, _ = next(events(api, "SUBSCRIBE t", mark="position"))
    api.sql("DROP MATERIALIZED VIEW v; ALTER TABLE t RENAME TO old; ALTER TABLE other RENAME TO t")
    with pytest.raises(RuntimeError, match="belongs to another table or view"):
        next(events(api, "SUBSCRIBE t", position))
    assert next(events(api, "SUBSCRIBE old", position))[1] == []


@pytest.mark.shared_cluster
def test_a_subscription_does_not_resume_in_a_later_table_of_the_same_name(rainstorm):
    rainstorm.start_cluster()
    api = Api.of(rainstorm)
    api.sql("CREATE TABLE t (n INT); INSERT INTO t VALUES (1)")
    earlier, _ = next(events(api, "SUBSCRIBE t"))
    api.sql("DROP TABLE t; CREATE TABLE t (n INT)")
    with pytest.raises(RuntimeError, match="beyond the history"):
        next(events(api, "SUBSCRIBE t", earlier))
    own, _ = next(events(api, "SUBSCRIBE t"))
    assert next(events(api, "SUBSCRIBE t", own)) == (own, [])


def check_history_of_source(database, rainstorm):
    database.sql("CREATE TABLE t (id int PRIMARY KEY, n int); INSERT INTO t VALUES (1, 1)")
    rainstorm.start_cluster()
    api = Api.of(rainstorm)
    api.sql(f"CREATE SOURCE shop {database.source()} FOR ALL TABLES; ALTER TABLE shop.t {HISTORY}")
    start, rows = next(events(api, "SUBSCRIBE shop.t (n)"))
    assert [(op, n) for op, _, n in rows] == [("+I", 1)]
    transactions = {
        "UPDATE t SET n = 2": [("-U", 1), ("+U", 2)],
        "DELETE FROM t": [("-D", 2)],
        "INSERT INTO t VALUES (1, 3)": [("+I", 3)],
        "TRUNCATE t": [("-D", 3)],
        "INSERT INTO t VALUES (1, 4)": [("+I", 4)],
    }
    # The transactions wait in the connection of the paused leader, and so arrive together.
    rainstorm.nodes["m1"].send_signal(signal.SIGSTOP)
    try:
        for statement in transactions:
            database.sql(statement)
    finally:
        rainstorm.nodes["m1"].send_signal(signal.SIGCONT)
    wait_until("the source follows", lambda: api.sql("SELECT n FROM shop.t") == [[4]])
    changes = []
    for _, rows in events(api, "SUBSCRIBE shop.t (n)", start):
        changes += rows
        if changes and changes[-1][2] == 4:
            break
    by_timestamp = groupby(changes, key=lambda row: row[1])
    history = [[(op, n) for op, _, n in rows] for _, rows in by_timestamp]
    assert history == list(transactions.values())
    api.sql("ALTER SOURCE shop REFRESH TABLE t")
    database.sql("UPDATE t SET n = 5")
    assert changes_after(api, "SUBSCRIBE shop.t (n)", start, 6) == [
        *transactions.values(),
        [("-U", 4), ("+U", 5)],
    ]
    assert api.sql(f"SELECT n FROM shop.t AS OF {start}") == [[1]]


def test_a_history_has_each_transaction_of_postgres(postgres, rainstorm):
    check_history_of_source(postgres, rainstorm)


def test_a_history_has_each_transaction_of_mysql(mysql, rainstorm):
    check_history_of_source(mysql, rainstorm)


def test_a_subscription_resumes_under_another_leader(rainstorm):
    rainstorm.start_cluster(masters=3)
    leader = rainstorm.leader()
    api = Api.of(rainstorm, "m2" if leader == "m1" else "m1")
    api.sql(f"CREATE TABLE t (id INT PRIMARY KEY); ALTER TABLE t {HISTORY}")
    start, _ = next(events(api, "SUBSCRIBE t"))
    api.sql("INSERT INTO t VALUES (1); DELETE FROM t")
    rainstorm.kill_node(leader)
    wait_until("another master leads", lambda: api.run("FLUSH").ok)
    api.sql("INSERT INTO t VALUES (2)")
    changes = (row for _, rows in events(api, "SUBSCRIBE t", start) for row in rows)
    assert [(op, n) for op, _, n in islice(changes, 3)] == [("+I", 1), ("-D", 1), ("+I", 2)]
