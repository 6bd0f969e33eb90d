"""INSERT, UPDATE and DELETE as PostgreSQL's clients see them. The tests share one cluster."""

import os
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing, suppress
from datetime import UTC, date, datetime
from decimal import Decimal
from pathlib import Path

import psycopg
import pytest
from api import Api, refusal
from database import Database
from program import Rainstorm
from psycopg import errors

pytestmark = pytest.mark.xdist_group("changing rows")
CLIENTS = 4


@pytest.fixture(scope="module")
def database(tmp_path_factory):
    program = Path(os.environ["TEST_PROGRAM"]).resolve()
    with closing(Rainstorm(program, tmp_path_factory.mktemp("changing"))) as rainstorm:
        yield Database(rainstorm)


@pytest.fixture
def session(database):
    with database.connect() as connection:
        yield connection


def rows(connection, sql, *values):
    return sorted(connection.execute(sql, values or None).fetchall(), key=repr)


def outcome(connection, sql, *values):
    """Returns the tag and the rows of a statement, or its SQLSTATE."""
    try:
        result = connection.execute(sql, values or None)
    except psycopg.Error as error:
        # Rainstorm does not tell the errors of computations apart.
        return "22000" if isinstance(error, psycopg.DataError) else error.sqlstate
    return result.statusmessage, result.description and sorted(result.fetchall(), key=repr)


def in_parallel(database, client):
    """Calls a function with several connections at once, and returns the results."""

    def run(number):
        with database.connect() as connection:
            return client(connection, number)

    with ThreadPoolExecutor(CLIENTS) as threads:
        return list(threads.map(run, range(CLIENTS)))


def test_statements_have_the_effects_and_errors_of_postgres(session, postgres):
    lines = Path(__file__).with_name("changing_rows.sql").read_text().splitlines()
    with psycopg.connect(postgres.address, autocommit=True) as reference:
        for sql in (line for line in lines if line and not line.startswith("--")):
            assert outcome(session, sql) == outcome(reference, sql), sql


def test_concurrent_increments_are_not_lost(database, session):
    session.execute("""CREATE TABLE counter (id INT PRIMARY KEY, n INT); CREATE TABLE tally (n INT);
        INSERT INTO counter VALUES (1, 0); INSERT INTO tally VALUES (0), (0)""")
    statements = [
        "UPDATE counter SET n = n + 1 WHERE id = 1 RETURNING n",
        "INSERT INTO counter VALUES (1, 1) ON CONFLICT (id) DO UPDATE SET n = counter.n + 1 "
        "RETURNING n",
    ]

    def count(connection, _):
        for _ in range(5):
            connection.execute("UPDATE tally SET n = n + 1")
        return [rows(connection, sql)[0][0] for sql in statements * 10]

    seen = [n for numbers in in_parallel(database, count) for n in numbers]
    assert sorted(seen) == list(range(1, 20 * CLIENTS + 1))
    assert rows(session, "SELECT n FROM tally") == [(5 * CLIENTS,)] * 2


def test_one_of_the_clients_that_race_for_a_key_gets_it(database, session):
    session.execute("CREATE TABLE seats (id INT PRIMARY KEY, client INT)")

    def take(connection, client):
        taken = []
        for seat in range(0, 60, 2):
            # The clients name the two keys in different orders.
            one, other = seat + client % 2, seat + 1 - client % 2
            with suppress(errors.UniqueViolation):
                values = [one, client, other, client]
                connection.execute("INSERT INTO seats VALUES (%s, %s), (%s, %s)", values)
                taken += [(one, client), (other, client)]
        return taken

    taken = [seat for seats in in_parallel(database, take) for seat in seats]
    assert len(taken) == 60
    assert set(rows(session, "SELECT * FROM seats")) == set(taken)


@pytest.mark.parametrize(
    ("name", "declared", "values"),
    [
        ("small", "SMALLINT", [1, -32768, 32768, None, "12", " 3", 1.5, True]),
        ("exact", "DECIMAL(5, 2)", [1, Decimal("-1.5"), Decimal("1.005"), 1000, "0.1", 0.125]),
        ("floating", "DOUBLE", [1, 0.1, Decimal("0.1"), 2**53 + 1, float("inf"), "1e3", -0.0]),
        ("single", "FLOAT", [1, 0.1, Decimal("0.1"), 2**24 + 1, 1e300]),
        ("short", "VARCHAR(3)", ["a", "", "it's", "é\\n", 12, None]),
        ("days", "DATE", [date(2024, 2, 29), "2024-01-02", "2023-02-29", "2024-1-2"]),
        (
            "times",
            "TIMESTAMP(3)",
            [
                datetime(2024, 1, 1, 1, 1, 1, 999999, UTC).replace(tzinfo=None),
                "2024-01-01 01:02:03",
            ],
        ),
        (
            "instants",
            "TIMESTAMP_LTZ(3)",
            [
                datetime(2024, 1, 1, 1, 1, 1, 1500, UTC),
                "2024-03-31 02:30:00",
                "2024-01-01 01:02:03",
            ],
        ),
    ],
)
def test_a_repeated_insert_converts_values_as_a_planned_one(session, name, declared, values):
    session.execute(f"SET TIME ZONE 'Europe/Berlin'; CREATE TABLE {name} (id INT, v {declared})")
    literal = psycopg.ClientCursor(session)
    for number, value in enumerate([values[0], *values]):
        for client in session, literal:
            session.execute(f"DELETE FROM {name}")
            # RETURNING needs the planner.
            insert = f"INSERT INTO {name} VALUES (%s, %s)"
            planned = outcome(client, f"{insert} RETURNING v", number, value)
            repeated = outcome(client, insert, number, value)
            if isinstance(planned, str):
                assert repeated == planned, value
            else:
                assert rows(session, f"SELECT v FROM {name}") == planned[1] * 2, value


def test_parameters_take_the_types_of_their_columns(session):
    session.execute("CREATE TABLE typed (id BIGINT PRIMARY KEY, d DATE, s STRING)")
    for sql, expected in [
        ("UPDATE typed SET d = $1 WHERE id = $2 RETURNING s", ["date", "int8"]),
        ("DELETE FROM typed WHERE d < $1", ["date"]),
        (
            "INSERT INTO typed (id) VALUES ($1) ON CONFLICT (id) DO UPDATE SET d = $2",
            ["int8", "date"],
        ),
    ]:
        session.pgconn.prepare(b"", sql.encode())
        described = session.pgconn.describe_prepared(b"")
        oids = [described.param_type(index) for index in range(described.nparams)]
        assert [session.adapters.types[oid].name for oid in oids] == expected
        assert described.nfields == ("RETURNING" in sql)


def test_copy_fills_defaults_and_checks_the_key(session):
    session.execute("CREATE TABLE copied (id INT PRIMARY KEY, s STRING, n INT NOT NULL DEFAULT 3)")

    def copy(target, data):
        with session.cursor().copy(f"COPY {target}") as stream:
            stream.write(data)

    copy("copied (id) FROM STDIN", "1\n2\n")
    copy("copied FROM STDIN (FORMAT csv, HEADER)", "s,id\na,3\n")
    for data in "4\n1\n", "5\n5\n":
        with pytest.raises(errors.UniqueViolation, match=r"\(id\)=\([15]\)"):
            copy("copied (id) FROM STDIN", data)
    assert rows(session, "SELECT * FROM copied") == [(1, None, 3), (2, None, 3), (3, "a", 3)]
    defaults = "SELECT column_default FROM information_schema.columns WHERE table_name = 'copied'"
    assert rows(session, defaults) == [("3",), (None,), (None,)]


def test_the_api_returns_rows_and_conflicts(database):
    api = Api.of(database.rainstorm)
    api.sql("CREATE TABLE posted (id INT PRIMARY KEY, n INT DEFAULT 1)")
    assert api.sql("INSERT INTO posted (id) VALUES ($1) RETURNING n", 5) == [[1]]
    assert api.sql("UPDATE posted SET n = n + $1 RETURNING *", 2) == [[5, 3]]
    assert refusal(api.run("INSERT INTO posted (id) VALUES (5)")) == (422, "statement_failed")
