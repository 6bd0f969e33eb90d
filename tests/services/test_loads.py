"""The rows of large COPYs, POSTs and sources pass the leader by."""

import signal
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing

import psycopg
import pytest
from api import Api, json_lines, refusal, result
from database import Database, Faults, running
from host import wait_until
from mirror import Mirrored

ROWS = 70_000


@pytest.fixture(autouse=True)
def log_tasks(rainstorm):
    rainstorm.environment["RAINSTORM_LOG"] = "warn,rainstorm_sql_service::batch=debug"


def finished_tasks(rainstorm, name, master="m1"):
    lines = rainstorm.log(master).splitlines()
    return sum("a worker has run a task" in line and name in line for line in lines)


def copy(connection, target, ids, line="{0},{0} padded to a larger file\n"):
    with connection.cursor().copy(f"COPY {target} FROM STDIN WITH (FORMAT csv)") as stream:
        stream.write("".join(map(line.format, ids)))


def test_a_worker_loads_a_copy_and_the_leader_reports_its_faults(rainstorm):
    with closing(Database(rainstorm).connect()) as connection:
        connection.execute("""CREATE TABLE t (
            id BIGINT PRIMARY KEY CHECK (id < 900000), s VARCHAR(40), n BIGINT DEFAULT 7)""")
        copy(connection, "t (id, s)", range(ROWS))
        assert finished_tasks(rainstorm, "load") == finished_tasks(rainstorm, "key check") == 1
        new = range(ROWS, 2 * ROWS)
        for last, error in [
            (5, psycopg.errors.UniqueViolation),
            (ROWS, psycopg.errors.UniqueViolation),
            (900_000, psycopg.errors.CheckViolation),
        ]:
            with pytest.raises(error, match=str(last)):
                copy(connection, "t (id, s)", [*new, last])
        totals = "SELECT COUNT(*), MAX(id), MIN(n), COUNT(DISTINCT s) FROM t"
        assert connection.execute(totals).fetchone() == (ROWS, ROWS - 1, 7, ROWS)
        connection.execute("CREATE TABLE u (id BIGINT GENERATED ALWAYS AS IDENTITY, s TEXT)")
        copy(connection, "u (s)", range(ROWS), "{0} padded to a larger file\n")
        assert connection.execute("SELECT COUNT(DISTINCT id) FROM u").fetchone() == (ROWS,)


def test_a_worker_decodes_a_post_to_an_ordinary_table(rainstorm):
    Database(rainstorm)
    api = Api.of(rainstorm, "m1")
    api.sql("""CREATE TABLE t (n BIGINT PRIMARY KEY CHECK (n < 900000), s STRING DEFAULT 'none',
        tags ARRAY<INT>, paid BOOLEAN)""")
    first = json_lines(range(ROWS)) + '{"n": -1, "s": null, "tags": [1], "paid": "yes", "m": 1}'
    reply = result(api.post("t", first, "k"))
    assert (reply["rows"], reply["ignored_keys"]) == (ROWS + 1, ["m"])
    assert finished_tasks(rainstorm, "posted load") == 1
    assert result(api.post("t", first, "k"))["repeated"]
    new = json_lines(range(ROWS, 2 * ROWS))
    for last in ('{"n": 5}', '{"n": 900000}', '{"n": "x"}'):
        assert refusal(api.post("t", new + last))[1] == "malformed_row"
    assert api.sql("SELECT COUNT(*) AS total, COUNT(s) AS texts, COUNT(paid) AS paid FROM t") == [
        [ROWS + 1, ROWS, 1]
    ]


def test_large_posts_to_all_masters_are_stored_once_and_their_times_rise(rainstorm):
    database = Database(rainstorm, masters=3)
    faults = Faults(database, 0)
    apis = [Api.of(rainstorm, master) for master in database.ports]
    other = Api.of(rainstorm, faults.other_master())
    other.sql("""CREATE TABLE e (n BIGINT, received TIMESTAMP_LTZ(3) METADATA FROM 'timestamp',
        place BIGINT METADATA FROM 'offset') WITH ('connector' = 'http')""")
    bodies = [json_lines(range(n * ROWS, (n + 1) * ROWS)) for n in range(6)]
    with ThreadPoolExecutor(3) as pool:
        replies = pool.map(lambda n: result(apis[n % 3].post("e", bodies[n], f"k{n}")), range(6))
        assert [reply["rows"] for reply in replies] == [ROWS] * 6
    assert all(result(api.post("e", bodies[0], "k0"))["repeated"] for api in apis)
    assert refusal(other.post("e", bodies[1], "k0"))[1] == "key_reused"
    assert refusal(other.post("e", bodies[1] + '{"n": "x"}'))[1] == "malformed_row"
    assert result(other.post("e", bodies[1] + '{"n": -1, "m": 1}'))["ignored_keys"] == ["m"]
    wait_until("a worker flushes", lambda: finished_tasks(rainstorm, "log flush", faults.leader()))
    assert other.sql("""SELECT COUNT(*) AS total, COUNT(DISTINCT n) AS numbers,
        COUNT(*) FILTER (WHERE received < before) AS late
        FROM (SELECT *, LAG(received) OVER (ORDER BY place) AS before FROM e)""") == [
        [7 * ROWS + 1, 6 * ROWS + 1, 0]
    ]


@pytest.mark.variants
@pytest.mark.parametrize("is_busy", [False, True])
def test_workers_copy_large_tables_of_a_source(postgres, rainstorm, is_busy):
    postgres.sql(f"""CREATE TABLE keyed (id int PRIMARY KEY, v int);
        INSERT INTO keyed SELECT n, n FROM generate_series(1, {2 * ROWS}) n;
        CREATE TABLE heap AS SELECT * FROM keyed WHERE id <= {ROWS};
        ALTER TABLE heap REPLICA IDENTITY FULL; ANALYZE""")

    def write(has_ended):
        while is_busy and not has_ended.wait(0.02):
            postgres.sql("""UPDATE keyed SET v = v + 1 WHERE id % 9973 = 0;
                DELETE FROM keyed WHERE id = (SELECT max(id) FROM keyed);
                INSERT INTO heap VALUES (0, 1)""")

    with closing(Mirrored(postgres, rainstorm)) as mirror:
        with running(write):
            mirror.create()
        for table in ("keyed", "heap"):
            mirror.assert_same(f"SELECT count(*), sum(id), sum(v) FROM shop.{table}")
        assert finished_tasks(rainstorm, "range copy") >= 3


@pytest.mark.parametrize("event", ["verify", "column", "history", "misfit", "kill", "freeze"])
def test_a_worker_reads_a_busy_log_until_the_leader_must(postgres, rainstorm, event):
    rainstorm.environment["RAINSTORM_LOG"] = "warn,rainstorm_sql_service::script::sources=debug"
    postgres.sql("""CREATE TABLE a (id int PRIMARY KEY, v int, n numeric(5), note text);
        ALTER TABLE a ALTER note SET STORAGE EXTERNAL;
        INSERT INTO a SELECT i, 0, 1, CASE WHEN i < 9 THEN repeat('x', 9000) END
        FROM generate_series(1, 12000) i;
        CREATE TABLE b (v int); ALTER TABLE b REPLICA IDENTITY FULL""")

    def change_and_compare():
        for step in range(5):
            postgres.sql(f"""UPDATE a SET v = v + 1 WHERE id % 5 = {step};
                UPDATE a SET id = -id WHERE abs(id) = {step + 1}; INSERT INTO b VALUES ({step})""")
        postgres.sql("TRUNCATE b; INSERT INTO b VALUES (7), (7), (8); DELETE FROM b WHERE v = 8")
        mirror.assert_same("SELECT id, v, length(note) FROM shop.a")
        mirror.assert_same("SELECT * FROM shop.b")

    with closing(Mirrored(postgres, rainstorm)) as mirror:
        mirror.create()
        if event in ("verify", "kill"):
            mirror.sql("ALTER TABLE shop.b SET HISTORY = INTERVAL '1' HOUR")
        # A slow leader may take too long for one burst to count as busy.
        for _ in range(5):
            postgres.sql("UPDATE a SET v = v + 1")
            mirror.flush()
            if "a worker reads the log" in rainstorm.log("m1"):
                break
        wait_until("a worker reads", lambda: "a worker reads the log" in rainstorm.log("m1"))
        change_and_compare()
        assert "returns the log" not in rainstorm.log("w1")
        {
            "verify": lambda: mirror.verify("SOURCE shop"),
            "column": lambda: postgres.sql("ALTER TABLE a ADD c int DEFAULT 3"),
            "history": lambda: mirror.sql("ALTER TABLE shop.a SET HISTORY = INTERVAL '1' HOUR"),
            "misfit": lambda: postgres.sql("UPDATE a SET n = 'NaN' WHERE id = 99"),
            "kill": lambda: rainstorm.kill_node("w1"),
            "freeze": lambda: rainstorm.nodes["w1"].send_signal(signal.SIGSTOP),
        }[event]()
        change_and_compare()
