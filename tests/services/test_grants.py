"""No statement or route shows a row, a name or a token to a user without the right to it."""

import json
from contextlib import closing

import psycopg
import pytest
from api import Api
from database import Database
from host import wait_until
from webhooks import Receiver

# Every hidden value, name and token contains this.
MARK = "zq9"
PASSWORD = "a long password"
CLINIC = """
CREATE SCHEMA zq9s; CREATE SCHEMA own;
CREATE TABLE zq9s.zq9visits (id int PRIMARY KEY, team int, patient text, fee text);
CREATE TABLE zq9s.zq9teams (team int);
INSERT INTO zq9s.zq9teams VALUES (1);
INSERT INTO zq9s.zq9visits VALUES (1, 1, 'ann', '42'), (2, 2, 'zq9 bob', '7');
CREATE TABLE blind (id int PRIMARY KEY, note text, n int NOT NULL CHECK (n > 0));
INSERT INTO blind VALUES (1, 'zq9 note', 1), (2, 'zq9 other', 1);
CREATE VIEW open_fees AS
  SELECT fee, patient FROM zq9s.zq9visits WHERE team IN (SELECT team FROM zq9s.zq9teams);
CREATE VIEW all_fees AS SELECT CAST(fee AS int) AS fee FROM zq9s.zq9visits;
CREATE VIEW from_file AS SELECT n FROM zq9s.zq9file;
CREATE MATERIALIZED VIEW zq9s.zq9parsed AS
  SELECT id, patient, CAST(fee AS int) AS fee FROM zq9s.zq9visits;
CREATE MATERIALIZED VIEW income AS SELECT sum(fee) AS total FROM zq9s.zq9parsed;
CREATE MATERIALIZED VIEW fees AS SELECT id, CAST(fee AS int) AS fee FROM zq9s.zq9visits;
CREATE USER boss PASSWORD '{password}' ROLE admin;
CREATE USER guest PASSWORD '{password}' ROLE none;
CREATE USER auditor PASSWORD '{password}' ROLE reader;
GRANT USAGE, CREATE ON SCHEMA own TO guest;
GRANT SELECT ON open_fees, all_fees, from_file, income, fees TO guest;
GRANT UPDATE ON blind TO guest
"""
FILE = """CREATE TABLE zq9s.zq9file (n int) WITH ('connector' = 'filesystem', 'path' = '{path}',
  'format' = 'csv', 'on-error' = 'skip');"""
STATEMENTS = [
    *(f"SELECT * FROM {name}" for name in ("all_fees", "from_file", "income", "fees", "blind")),
    "SELECT * FROM fees WHERE id = 1",
    "SELECT * FROM fees WHERE id = 1",
    "SELECT * FROM income AS OF now()",
    "SELECT * FROM all_fees AS OF 5",
    "SELECT * FROM visits",
    "SET 'execution.runtime-mode' = 'streaming'; SELECT * FROM all_fees; RESET",
    "SET 'execution.runtime-mode' = 'streaming'; SELECT * FROM from_file; RESET",
    "RESET",
    "EXPLAIN ANALYZE SELECT * FROM all_fees",
    "UPDATE blind SET n = NULL",
    "UPDATE blind SET n = 0",
    "UPDATE blind SET id = 1",
    "INSERT INTO own.copy SELECT fee FROM all_fees",
    "CREATE TABLE own.another AS SELECT fee FROM all_fees",
    "CREATE MATERIALIZED VIEW own.broken AS SELECT fee FROM all_fees",
    "ALTER MATERIALIZED VIEW own.mine RESUME",
    "SELECT * FROM own.mine",
    "DROP TABLE own.copy",
    "FLUSH",
    "SHOW HISTORY fees",
    *(
        f"SHOW {what}"
        for what in ["TABLES", "VIEWS", "SCHEMAS", "SINKS", "SOURCES", "JOBS", "GRANTS", "INDEXES"]
    ),
    "SHOW PRIVILEGES",
    *(f"SELECT * FROM rainstorm.{name}" for name in ("materialized_views", "jobs", "logs")),
    "SELECT * FROM rainstorm.pipelines",
    "SELECT table_schema, table_name FROM information_schema.tables",
]
ROUTES = ["session", "jobs", "members", "masters", "ring", "logs", "files", "/metrics"]


@pytest.fixture
def receiver():
    with closing(Receiver()) as receiver:
        yield receiver


@pytest.fixture
def database(rainstorm, receiver):
    rainstorm.master_flags = ["--webhook-hosts", receiver.url.split("/")[2]]
    return Database(rainstorm)


def api_of(database, user):
    return Api(Api.of(database.rainstorm).url, (user, PASSWORD))


def connect(database, user):
    return psycopg.connect(database.address(), user=user, password=PASSWORD, autocommit=True)


def told_to(database, user, statements):
    """Returns all that the PostgreSQL port and the HTTP API answer, by statement."""
    told, api = {}, api_of(database, user)
    with connect(database, user) as connection:
        notices = []
        connection.add_notice_handler(lambda notice: notices.append(notice.message_primary))
        for sql in statements:
            try:
                result = connection.execute(sql)
                answer = result.fetchall() if result.description else None
            except psycopg.Error as error:
                answer = str(error)
            told[sql] = told.get(sql, "") + f"{answer} {notices} {api.run(sql).text}"
            notices.clear()
    return told


def test_no_output_has_hidden_rows_names_or_tokens(database, receiver, tmp_path):
    (tmp_path / "file.csv").write_text("1\nzq9 line\n")
    first, rest = CLINIC.format(password=PASSWORD).strip().split("\n", 1)
    database.rainstorm.sql(first + FILE.format(path=tmp_path / "file.csv") + rest)
    boss, guest = api_of(database, "boss"), api_of(database, "guest")
    hook = f"WITH ('connector' = 'webhook', 'url' = '{receiver.url}/zq9path?token=zq9token')"
    boss.sql(f"CREATE SINK feed FROM zq9s.zq9visits {hook}; GRANT SELECT ON feed TO guest")
    guest.sql("CREATE TABLE own.copy (fee int)")
    guest.sql("CREATE MATERIALIZED VIEW own.mine AS SELECT fee FROM all_fees")
    guest.sql(f"CREATE SINK own.out FROM fees {hook.replace(MARK, '')}")
    boss.sql("CREATE MATERIALIZED VIEW zq9s.zq9copy AS SELECT * FROM own.copy")
    # The cast would fail on a row that the view leaves out.
    large = "SELECT patient FROM open_fees WHERE CAST(fee AS int) > 10"
    guest.sql(f"CREATE MATERIALIZED VIEW own.large AS {large}")

    receiver.answer, receiver.body = lambda _: 500, b"cannot POST /hook/zq9path?token=zq9token"
    boss.sql(
        "INSERT INTO zq9s.zq9visits VALUES (3, 2, 'zq9 eve', 'zq9 remark'), (4, 1, 'al', '11')"
    )
    failed = "SELECT count(*) FROM rainstorm.materialized_views WHERE state = 'failed'"
    wait_until("three views have failed", lambda: boss.sql(failed) == [[3]])
    wait_until("the sink fails", lambda: "answered 500" in str(boss.sql("SHOW SINKS")))

    for mode in ("batch", "streaming"):
        settings = {"execution.runtime-mode": mode}
        assert sorted(guest.sql(large, settings=settings)) == [["al"], ["ann"]]
    assert sorted(guest.sql("FLUSH; SELECT * FROM own.large")) == [["al"], ["ann"]]

    told = told_to(database, "guest", STATEMENTS)
    told |= {route: guest.request("GET", route).text for route in ROUTES}
    with guest.follow("SUBSCRIBE income") as events:
        told["SUBSCRIBE"] = json.dumps([next(events), next(events)])
    run = database.rainstorm.execute(
        ["sql", "--master", guest.url.replace("://", "://guest@"), "-c", "SELECT * FROM all_fees"],
        {"RAINSTORM_PASSWORD": PASSWORD},
    )
    told["command line"] = run.stderr.decode()
    assert {key: text for key, text in told.items() if MARK in text} == {}
    for key in ("SELECT * FROM all_fees", "SELECT * FROM income", "command line"):
        assert "the details are hidden" in told[key]
    assert "check constraint" in told["UPDATE blind SET n = 0"]

    told = told_to(
        database, "auditor", ["SELECT * FROM income", "SHOW CREATE SINK feed", "SHOW SINKS"]
    )
    assert "zq9 remark" in told["SELECT * FROM income"]
    assert "zq9path" not in str(told)
    assert "zq9token" not in str(told)


def test_rows_stop_when_a_privilege_is_lost(database, receiver):
    database.rainstorm.sql(
        f"CREATE USER boss PASSWORD '{PASSWORD}' ROLE admin;"
        f"CREATE USER guest PASSWORD '{PASSWORD}' ROLE none;"
        "CREATE TABLE t (id int PRIMARY KEY); INSERT INTO t VALUES (1), (2);"
        "GRANT CREATE ON SCHEMA public TO guest; GRANT SELECT ON t TO guest"
    )
    boss, guest = api_of(database, "boss"), api_of(database, "guest")
    guest.sql(
        "CREATE SINK feed FROM t FRESHNESS = INTERVAL '0.1' SECOND"
        f" WITH ('connector' = 'webhook', 'url' = '{receiver.url}')"
    )
    guest.sql("CREATE MATERIALIZED VIEW v AS SELECT id FROM t WHERE id = 1")
    guest.sql("CREATE MATERIALIZED VIEW draft REPLACES v AS SELECT id FROM t")

    def check_stopped(row, reason):
        boss.sql(f"INSERT INTO t VALUES ({row}); FLUSH")
        [[*_, state, _, _, error]] = boss.sql("SHOW SINKS")
        assert (state, reason in error) == ("suspended", True)
        assert "stays stopped" in boss.run("ALTER SINK feed RESUME").text
        assert len(receiver.accepted()) == row - 1

    with connect(database, "guest") as connection:
        connection.execute("DECLARE rest CURSOR WITH HOLD FOR SELECT id FROM t ORDER BY id")
        assert connection.execute("FETCH 1 FROM rest").fetchall() == [(1,)]
        boss.sql("REVOKE SELECT ON t FROM guest")
        for sql in ("FETCH 1 FROM rest", "SHOW DIFF draft", "SELECT * FROM v"):
            with pytest.raises(psycopg.errors.InsufficientPrivilege):
                connection.execute(sql)
    check_stopped(3, "may not read")
    boss.sql("GRANT SELECT ON t TO guest")
    receiver.wait_for(3)

    boss.sql("DROP USER guest")
    check_stopped(4, "has been dropped")
    for node in ("m1", "w1"):
        database.rainstorm.kill_node(node)
        database.rainstorm.start_node(node)
    boss = api_of(database, "boss")
    wait_until("the sink stays stopped", lambda: "dropped" in boss.run("SHOW SINKS").text)
    assert len(receiver.accepted()) == 3
    boss.sql("ALTER SINK feed OWNER TO boss")
    assert [change["after"]["id"] for change in receiver.wait_for(4)][2:] == [3, 4]


def test_a_definition_needs_the_rights_on_its_sequences_and_types(database):
    database.rainstorm.sql(
        f"CREATE USER boss PASSWORD '{PASSWORD}' ROLE admin;"
        f"CREATE USER guest PASSWORD '{PASSWORD}' ROLE none"
    )
    numbered = "bigint DEFAULT nextval('billing.numbers')"
    with connect(database, "boss") as boss, connect(database, "guest") as guest:
        for connection in (boss, guest):
            connection.execute("SET 'table.sql-dialect' = 'postgres'")
        boss.execute(f"""CREATE SCHEMA billing; CREATE SEQUENCE billing.numbers START 5000;
            CREATE TYPE billing.state AS ENUM ('due', 'paid');
            CREATE TABLE invoices (n {numbered}, state billing.state DEFAULT 'due'::billing.state);
            CREATE VIEW due AS SELECT 'due'::billing.state AS state;
            GRANT CREATE ON SCHEMA public TO guest; GRANT SELECT ON invoices, due TO guest""")
        guest.execute("CREATE TABLE own (n bigint, s text); CREATE SEQUENCE counter OWNED BY own.n")
        guest.execute("CREATE TABLE copied AS SELECT state FROM due")
        guest.execute("ALTER TABLE own RENAME TO mine; ALTER TABLE mine RENAME TO own")
        with_sequence = [
            f"CREATE TABLE a (n {numbered})",
            f"ALTER TABLE own ADD COLUMN m {numbered}",
            "ALTER TABLE own ALTER n SET DEFAULT 1 + nextval('billing.numbers'::regclass)",
            "CREATE TABLE b LIKE invoices (EXCLUDING OPTIONS)",
            f"DO $$ BEGIN CREATE TABLE c (n {numbered}); END $$",
        ]
        with_type = [
            "CREATE TABLE d (state billing.state)",
            "ALTER TABLE own ADD COLUMN state billing.state",
            "ALTER TABLE own ALTER s TYPE billing.state USING NULL",
            "SELECT 'due'::billing.state",
            "SELECT enum_range(NULL::billing.state)",
            "CREATE VIEW e AS SELECT CAST('due' AS billing.state) AS state",
        ]
        with_owner = [
            "ALTER SEQUENCE counter OWNED BY invoices.n",
            "CREATE SEQUENCE f OWNED BY invoices.n",
        ]

        def check_refused(statements):
            for sql in statements:
                print(sql)
                with pytest.raises(psycopg.errors.InsufficientPrivilege):
                    guest.execute(sql)

        check_refused(with_sequence + with_type + with_owner)
        boss.execute("GRANT INSERT ON invoices TO guest")
        inserted = guest.execute("INSERT INTO invoices DEFAULT VALUES RETURNING *")
        assert inserted.fetchall() == [(5000, "due")]
        check_refused(with_sequence)
        boss.execute("REVOKE INSERT ON invoices FROM guest; GRANT USAGE ON SCHEMA billing TO guest")
        check_refused(with_sequence + with_owner)
        boss.execute("GRANT UPDATE ON billing.numbers TO guest")
        for sql in with_sequence + with_type:
            guest.execute(sql)
        boss.execute("REVOKE UPDATE ON billing.numbers FROM guest")
        guest.execute("ALTER TABLE a ADD COLUMN note text; ALTER TABLE a RENAME TO renamed")
        for table, number in (("renamed", 5001), ("b", 5002)):
            inserted = guest.execute(f"INSERT INTO {table} DEFAULT VALUES RETURNING n")
            assert inserted.fetchall() == [(number,)]


def test_a_role_outlasts_reset_all(database):
    with database.connect() as connection:
        connection.execute("CREATE ROLE nobody; CREATE TABLE t (n int)")
        for end in ("RESET ROLE", "DISCARD ALL"):
            for sql in ("SET ROLE nobody", "RESET ALL", "RESET"):
                connection.execute(sql)
                with pytest.raises(psycopg.errors.InsufficientPrivilege):
                    connection.execute("SELECT * FROM t")
            connection.execute(end)
            assert connection.execute("SELECT * FROM t").fetchall() == []
