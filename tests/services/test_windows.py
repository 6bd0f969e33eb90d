"""Windows in views and jobs: EMIT policies, late rows, and watermarks that stall or run away."""

import json
import random
from collections import Counter
from datetime import datetime, timedelta
from itertools import product

import psycopg
import pytest
from database import Database
from host import wait_until
from schedule import SEED

START = datetime.fromisoformat("2026-01-01")
DELAY = 3
TABLE = f"""CREATE TABLE t (k INT, v INT, ts TIMESTAMP(3),
  WATERMARK FOR ts AS ts - INTERVAL '{DELAY}' SECOND)"""
GAP = 4
WINDOWS = {
    "tumble": "TUMBLE(t, ts, INTERVAL '10' SECOND)",
    "hop": "HOP(t, ts, INTERVAL '5' SECOND, INTERVAL '15' SECOND)",
    "cumulate": "CUMULATE(t, ts, INTERVAL '5' SECOND, INTERVAL '20' SECOND)",
    "session": f"SESSION(TABLE t PARTITION BY k, DESCRIPTOR(ts), INTERVAL '{GAP}' SECOND)",
}
# Each clause with its lateness in seconds.
POLICIES = {
    "plain": ("", 0),
    "close": ("EMIT ON WINDOW CLOSE", 0),
    "changes": ("EMIT CHANGES", 0),
    "lateness": ("ALLOW LATENESS INTERVAL '7' SECOND", 7),
    "both": ("EMIT CHANGES ALLOW LATENESS INTERVAL '7' SECOND", 7),
}
COUNTS = f"SELECT window_start, COUNT(*) AS n FROM {WINDOWS['tumble']} GROUP BY window_start"


def at(second):
    return START + timedelta(seconds=second)


def insert(rows):
    return "INSERT INTO t VALUES " + ", ".join(
        f"({k}, {v}, TIMESTAMP '{at(s)}')" for k, v, s in rows
    )


def grouped(windows):
    return f"""SELECT k, window_start, window_end, ARRAY_AGG(v ORDER BY v) AS ids FROM {windows}
      GROUP BY k, window_start, window_end"""


class Client:
    def __init__(self, database):
        self.connection = database.connect()
        self.notices = []
        self.connection.add_notice_handler(
            lambda notice: self.notices.append(notice.message_primary)
        )

    def run(self, sql):
        self.notices.clear()
        cursor = self.connection.execute(sql)
        return cursor.fetchall() if cursor.description else None

    def add(self, *seconds):
        self.run(insert((1, 1, second) for second in seconds) + "; FLUSH")

    def counts(self):
        return {(start - START).total_seconds(): n for start, n in self.run("SELECT * FROM v")}

    def told(self):
        return " ".join(self.notices)

    def restart(self, database):
        self.connection.close()
        database.rainstorm.close()
        database.start()
        self.__init__(database)


@pytest.fixture
def database(rainstorm):
    return Database(rainstorm)


@pytest.fixture
def client(database):
    client = Client(database)
    yield client
    client.connection.close()


def memberships(rows):
    return sorted((v, start, end) for _, start, end, ids in rows for v in ids if v >= 0)


def test_shuffled_rows_with_restarts_give_the_batch_result_apart_from_late_rows(database, client):
    chance = random.Random(SEED)
    rows = [(chance.randrange(5), v, v // 2) for v in range(300)]
    rows.sort(key=lambda row: row[2] + chance.expovariate(1 / 12))
    client.run(TABLE + " APPEND ONLY")
    for kind, policy in product(WINDOWS, POLICIES):
        query = f"{grouped(WINDOWS[kind])} {POLICIES[policy][0]}"
        client.run(f"CREATE MATERIALIZED VIEW {kind}_{policy} AS {query}")
    watermarks = {}
    restarts = chance.sample(range(20, 300, 20), 2)
    for first in range(0, 300, 20):
        watermark = max((second - DELAY for _, _, second in rows[:first]), default=-1000)
        watermarks |= {v: watermark for _, v, _ in rows[first : first + 20]}
        client.run(insert(rows[first : first + 20]))
        if first in restarts:
            client.restart(database)
        client.run("FLUSH")
    client.run(insert([(0, -1, 1000)]) + "; FLUSH; SET 'execution.runtime-mode' = 'batch'")
    for kind, policy in product(WINDOWS, POLICIES):
        found = memberships(client.run(f"SELECT * FROM {kind}_{policy}"))
        told = client.told()
        closed = {v: at(watermark - POLICIES[policy][1]) for v, watermark in watermarks.items()}
        kept = Counter(v for v, _, _ in found)
        late = set(range(300)) - set(kept)
        assert f"lacks {len(late)} late row" in told, (kind, policy)
        if kind == "session":
            assert all(at(v // 2) <= closed[v] for v in late), policy
            others = f"(SELECT * FROM t WHERE v NOT IN ({str(late)[1:-1]}))"
            expected = memberships(client.run(grouped(WINDOWS[kind].replace("TABLE t", others))))
        else:
            whole = memberships(client.run(grouped(WINDOWS[kind])))
            expected = [(v, start, end) for v, start, end in whole if end > closed[v]]
            partly = len(Counter(v for v, _, _ in whole) - kept) - len(late)
            assert (f"{partly} partly late row" in told) == (partly > 0), (kind, policy)
        assert found == expected, (kind, policy)


@pytest.mark.variants
@pytest.mark.parametrize("suffix", ["", " APPEND ONLY"])
def test_a_first_build_counts_all_stored_rows_and_verify_compares_fired_windows(client, suffix):
    client.run(TABLE + suffix)
    for second in 50, 1, 31, 2, 45:
        client.add(second)
    client.run(f"CREATE MATERIALIZED VIEW v AS {COUNTS}")
    assert client.counts() == {0: 2, 30: 1}
    for kind, policy in product(WINDOWS, ["plain", "changes", "lateness"] if suffix else ["plain"]):
        name = f"MATERIALIZED VIEW {kind}_{policy}"
        client.run(f"CREATE {name} AS {grouped(WINDOWS[kind])} {POLICIES[policy][0]}")
        assert [row[1] for row in client.run(f"VERIFY {name}")] == ["equal"], name
    client.add(3)
    results = {row[1]: row[4] for row in client.run("VERIFY MATERIALIZED VIEW v")}
    assert "different" in results
    assert "lacks 1 late row" in results["late"]
    assert client.run("VERIFY MATERIALIZED VIEW v REPAIR")[0][1] == "repaired"
    assert (client.counts(), client.told()) == ({0: 3, 30: 1}, "")


def test_only_a_single_layer_of_windows_can_be_reset(client):
    client.run(f"""{TABLE}; CREATE VIEW counts AS SELECT window_time AS wt, COUNT(*) AS n
        FROM {WINDOWS["tumble"]} GROUP BY window_start, window_end, window_time;
        CREATE MATERIALIZED VIEW twice AS SELECT window_start, SUM(n) AS n
        FROM TABLE(TUMBLE(TABLE counts, DESCRIPTOR(wt), INTERVAL '1' MINUTE))
        GROUP BY window_start, window_end""")
    with pytest.raises(psycopg.Error, match="a window over another window"):
        client.run("ALTER MATERIALIZED VIEW twice RESET WATERMARK")
    client.run("SET 'parallelism.default' = '2'")
    for name, windows in WINDOWS.items():
        client.run(f"""CREATE MATERIALIZED VIEW of_{name} AS SELECT k, window_start, COUNT(*) AS n
            FROM {windows} GROUP BY k, window_start, window_end""")
        client.run(f"ALTER MATERIALIZED VIEW of_{name} RESET WATERMARK")


def test_a_watermark_is_altered_and_reset_under_a_running_view(database, client):
    client.run(f"{TABLE}; CREATE MATERIALIZED VIEW v AS {COUNTS}")
    client.run("ALTER MATERIALIZED VIEW v RESET WATERMARK")
    client.run("ALTER TABLE t MODIFY WATERMARK FOR ts AS ts - INTERVAL '20' SECOND")
    client.add(1, 15)
    client.add(2, 31)
    assert client.counts() == {0: 2}
    with pytest.raises(psycopg.Error, match="another plan"):
        client.run("ALTER TABLE t DROP WATERMARK")
    client.add(5000)
    client.add(41, 42)
    client.run("ALTER MATERIALIZED VIEW v RESET WATERMARK")
    assert "lacks 2 late rows" in client.told()
    client.restart(database)
    client.add(32, 51)
    client.add(90)
    assert client.counts() == {0: 2, 10: 1, 30: 1, 50: 1}
    assert "lacks 3 late rows" in client.told()
    assert "its result lacks: 3" in database.rainstorm.run("jobs", "v")
    client.add(6000)
    assert client.counts()[5000] == 1
    client.run("REFRESH MATERIALIZED VIEW v")
    assert "repeat RESET WATERMARK" in client.told()


def test_a_reset_follows_earlier_writes_and_keeps_correcting_fired_windows(client):
    client.run(f"{TABLE}; CREATE MATERIALIZED VIEW v AS {COUNTS} ALLOW LATENESS INTERVAL '1' DAY")
    client.add(1)
    client.run(insert([(1, 1, 5000)]))
    client.run("ALTER MATERIALIZED VIEW v RESET WATERMARK")
    client.add(2)
    assert client.run("VERIFY MATERIALIZED VIEW v")[0][1] == "cannot be verified"
    client.add(21)
    assert client.run("SELECT * FROM v") == [(at(0), 2)]


def test_stray_rows_are_kept_and_do_not_advance_the_watermark(client):
    client.run(f"{TABLE}; CREATE MATERIALIZED VIEW v AS {COUNTS} EMIT CHANGES")
    far = 3_000_000_000
    for seconds in [far], [1], [far, 2, far], [far], [11], [30]:
        client.add(*seconds)
    assert client.counts() == {0: 2, 10: 1, 30: 1, far: 4}
    wait_until("it warns", lambda: "in the future" in str(client.run("EXPLAIN STATUS v")))
    # The stream really jumps ahead.
    client.add(*range(far + 10, far + 30))
    client.add(31)
    assert client.counts()[30] == 1


@pytest.mark.variants
@pytest.mark.parametrize("kind", ["table", "log"])
def test_the_clock_fires_the_last_window_of_a_quiet_source_once(database, client, kind):
    table = TABLE.replace(f"'{DELAY}' SECOND", "'0' SECOND")
    if kind == "log":
        path = database.rainstorm.directory / "log.json"
        path.write_text(json.dumps({"ts": str(at(9))}) + "\n")
        table += f""" WITH ('connector' = 'filesystem', 'path' = '{path}', 'format' = 'json',
          'source.monitor-interval' = '100 ms')"""
    client.run(f"{table}; CREATE MATERIALIZED VIEW v AS {COUNTS}")
    if kind == "table":
        client.add(9)
    assert client.counts() == {}
    client.run("ALTER TABLE t SET ('scan.watermark.idle-advance' = '200 ms')")
    wait_until("the window fires", lambda: client.counts() == {0: 1})
    client.restart(database)
    client.run("FLUSH")
    assert client.run("SELECT n FROM v") == [(1,)]


def test_an_embedded_cluster_remembers_the_late_rows_of_a_view(rainstorm):
    rainstorm.sql(f"{TABLE}; {insert([(1, 1, 50)])}; CREATE MATERIALIZED VIEW v AS {COUNTS}")
    rainstorm.sql(f"{insert([(1, 1, 1)])}; FLUSH")
    assert "lacks 1 late row (REFRESH" in rainstorm.attempt("sql", "-c", "SELECT * FROM v").stderr
