"""Compares Rainstorm with PostgreSQL for each type, each way to store a value, and each use of it.

Each way in fills a table of its own, which is then read, searched and grouped. The other uses run
on the table of literals. A cell is `equal` if both servers give the same types and texts, or both
refuse it, and `refused` if only Rainstorm does. Otherwise it differs, for one of these reasons:

    value     other rows or values
    accepted  only PostgreSQL refuses it
    text      the same values, apart from trailing zeros and padding
    type      the same texts with another type

A value that only one server stores is counted once, and left out of the later cells.
"""

import json
import re
from collections.abc import Callable, Iterator
from dataclasses import dataclass

import psycopg
from api import Api
from database import Connection
from psycopg import pq

FIRST_USER_OID = 16384
TEXT_OID = 25

Rows = tuple[tuple[str | None, ...], ...]


@dataclass(frozen=True)
class Type:
    declared: str
    source: str  # the wider type of parameters, and of the columns that values are copied from
    values: tuple[str, ...]


MOMENTS = (
    "2026-12-31 23:59:59.9996",
    "2027-01-01 00:00:00",
    "2026-05-01 10:00:00.1234",
    "1969-07-20 20:17:40.7",
)
TIMES = ("10:00:00.6", "10:00:01", "08:15:30.123456", "08:15:30.123999")
WORDS = ("ab", "ab  ", "äöüß", "", "abcd  ", "abcde")
UUID = "5f0c1e9a-77b2-4c3d-9e11-0a1b2c3d4e5f"
TYPES = (
    Type("integer", "numeric(12,4)", ("2", "2.5", "-3.5", "10")),
    Type(
        "numeric",
        "numeric",
        ("1.5", "1.50", "100", "-0.001", "0.00000000000000000025", "123456789012345678901234"),
    ),
    Type("numeric(6,2)", "numeric(12,4)", ("1.005", "1.01", "-2.675", "10", "9999.995")),
    Type("real", "float8", ("0.1", "16777217", "NaN", "-Infinity", "1e-7", "1e39")),
    Type("float8", "float8", ("0.1", "1e15", "NaN", "Infinity", "0.30000000000000004", "100")),
    Type(
        "date",
        "timestamp",
        ("2026-02-28", "2026-02-28 23:59:59", "0001-01-01", "9999-12-31", "infinity"),
    ),
    Type(
        "timestamp", "timestamp", (*MOMENTS, "9999-12-31 23:59:59.999999", "2026-05-01 10:00:00+02")
    ),
    Type("timestamp(0)", "timestamp", MOMENTS),
    Type("timestamp(3)", "timestamp", MOMENTS),
    Type("timestamptz(3)", "timestamptz", (*MOMENTS, "2027-01-01 05:30:00+05:30")),
    Type("time", "time", TIMES),
    Type("time(0)", "time", TIMES),
    Type(
        "interval",
        "interval",
        ("1 mon", "31 days", "36:00:00", "-1 days +02:00:00.000001", "1 year 2 mons"),
    ),
    Type("char(4)", "text", WORDS),
    Type("varchar(4)", "text", WORDS),
    Type(
        "jsonb",
        "json",
        ('{"b":1,"aa":2,"b":3}', '{"aa": 2, "b": 3}', "10", "9.50", "null", '"x"', "[1e2]"),
    ),
    Type("uuid", "uuid", (UUID, UUID.upper(), "0" * 31 + "1")),
    Type("urgency", "urgency", ("low", "normal", "high", "low")),
    Type("bytea", "bytea", ("\\x00ff", "\\x", "\\x6162", "\\x00")),
    Type("integer[]", "bigint[]", ("{1,2}", "{10}", "{}", "{1,NULL}")),
    Type("varchar(4)[]", "text[]", ('{a,"b c"}', '{"NULL",""}', "{abcde}")),
    Type("numeric(6,2)[]", "numeric(12,4)[]", ("{1.005}", "{1.01}", "{10,2}")),
    Type("uuid[]", "uuid[]", (f"{{{UUID}}}", f"{{{UUID.upper()}}}")),
)

# {t} is the table, {type} its type, and {first} the literal of its first value.
USES_OF_EACH_WAY = {
    "output": "SELECT id, v FROM {t} ORDER BY id",
    "equality": "SELECT id FROM {t} WHERE v = {first}::{type} ORDER BY id",
    "GROUP BY": "SELECT min(id), count(*) FROM {t} GROUP BY v ORDER BY 1",
}
OTHER_USES = {
    "untyped equality": "SELECT id FROM {t} WHERE v = {first} ORDER BY id",
    "range": "SELECT id FROM {t} WHERE v >= {first} ORDER BY id",
    "ORDER BY": "SELECT id FROM {t} ORDER BY v, id",
    "group's value": "SELECT v FROM {t} GROUP BY id, v ORDER BY id",
    "join": "SELECT a.id, b.id FROM {t} a JOIN {t} b USING (v) ORDER BY 1, 2",
    "subquery": "SELECT w FROM (SELECT id, v AS w FROM {t} LIMIT 99) s ORDER BY w, id",
    "scalar subquery": "SELECT (SELECT v FROM {t} b WHERE b.id = a.id) AS w "
    "FROM {t} a ORDER BY w, id",
    "UNION": "SELECT id, v FROM {t} UNION SELECT 99, {first} ORDER BY 2, 1",
    "CASE": "SELECT CASE WHEN id > 0 THEN v ELSE {first} END AS w FROM {t} ORDER BY w, id",
    "window": "SELECT lag(v) OVER (ORDER BY id) AS w FROM {t} ORDER BY w, id",
    "as text": "SELECT v::text, concat(v, '.') FROM {t} ORDER BY id",
    "as JSON": "SELECT jsonb_build_object('v', v) FROM {t} ORDER BY id",
    "view": "CREATE VIEW {t}_v AS SELECT id, v FROM {t}; SELECT v FROM {t}_v ORDER BY v, id",
    "materialized view": "CREATE MATERIALIZED VIEW {t}_m AS SELECT id, v FROM {t}; "
    "SELECT v FROM {t}_m ORDER BY v, id",
    "CREATE TABLE AS": "CREATE TABLE {t}_c AS SELECT id, v FROM {t}; "
    "SELECT v FROM {t}_c ORDER BY v, id",
    "key": "CREATE TABLE {t}_k (v {type} PRIMARY KEY); "
    "INSERT INTO {t}_k SELECT v FROM {t} ON CONFLICT DO NOTHING; SELECT count(*) FROM {t}_k",
    "index": "CREATE INDEX ON {t} (v); "
    "SELECT id FROM {t} WHERE v >= {first} ORDER BY v, id LIMIT 2",
}


@dataclass(frozen=True)
class Answer:
    rows: Rows = ()
    types: tuple[int, ...] = ()
    error: str | None = None

    @staticmethod
    def of(result: pq.abc.PGresult) -> Answer:
        if result.status == pq.ExecStatus.FATAL_ERROR:
            return Answer(error=result.error_message.decode().splitlines()[0])
        columns = range(result.nfields)
        cells = (
            (result.get_value(row, column) for column in columns) for row in range(result.ntuples)
        )
        rows = tuple(
            tuple(None if cell is None else cell.decode() for cell in row) for row in cells
        )
        # Each server numbers its enums in its own way, and drivers read them as text.
        return Answer(
            rows,
            tuple(oid if oid < FIRST_USER_OID else TEXT_OID for oid in map(result.ftype, columns)),
        )


@dataclass(frozen=True)
class Server:
    connection: Connection
    api: Api | None = None

    def run(self, script: str) -> Answer:
        """Sends the statements one by one, and returns the first error or the last answer."""
        answer = Answer()
        for statement in script.split("; "):
            answer = Answer.of(self.connection.pgconn.exec_(statement.encode()))
            if answer.error:
                break
        return answer

    def require(self, script: str) -> None:
        if error := self.run(script).error:
            raise AssertionError(f"{script}: {error}")


@dataclass(frozen=True)
class Row:
    """A value on its way into a table."""

    table: str
    type: Type
    id: int
    text: str
    binary: bytes
    oid: int


Way = Callable[[Server, Row], Answer]


def quoted(text: str) -> str:
    return "'" + text.replace("'", "''") + "'"


def by_script(script: str) -> Way:
    def store(server: Server, row: Row) -> Answer:
        names = {"t": row.table, "id": row.id, "type": row.type.declared, "source": row.type.source}
        return server.run(script.format(value=quoted(row.text), **names))

    return store


def by_text_parameter(server: Server, row: Row) -> Answer:
    statement = f"INSERT INTO {row.table} VALUES ({row.id}, $1)".encode()
    return Answer.of(server.connection.pgconn.exec_params(statement, [row.text.encode()]))


def by_binary_parameter(server: Server, row: Row) -> Answer:
    statement = f"INSERT INTO {row.table} VALUES ({row.id}, $1)".encode()
    return Answer.of(
        server.connection.pgconn.exec_params(statement, [row.binary], [row.oid], [pq.Format.BINARY])
    )


def by_copy(server: Server, row: Row) -> Answer:
    try:
        with server.connection.cursor().copy(f"COPY {row.table} FROM STDIN".encode()) as copy:
            copy.write_row((row.id, row.text))
    except psycopg.DatabaseError as error:
        return Answer(error=str(error).splitlines()[0])
    return Answer()


def by_post(server: Server, row: Row) -> Answer:
    """PostgreSQL has no such port, and gets the same text by COPY."""
    if server.api is None:
        return by_copy(server, row)
    reply = server.api.post(row.table, json.dumps({"id": row.id, "v": row.text}))
    return Answer(error=None if reply.ok else reply.text)


INSERT = "INSERT INTO {t} VALUES ({id}, {value})"
STAGE = "CREATE TABLE {t}_{id} (v {source}); INSERT INTO {t}_{id} VALUES ({value}); "
UNSTAGE = "INSERT INTO {t} SELECT {id}, v FROM {t}_{id}"
WAYS: dict[str, Way] = {
    # The alias gives each statement a shape of its own, so that it has no cached plan.
    "literal": by_script("INSERT INTO {t} AS row{id} VALUES ({id}, {value})"),
    "repeated literal": by_script((INSERT + "; DELETE FROM {t} WHERE id = {id}; ") * 2 + INSERT),
    "text parameter": by_text_parameter,
    "binary parameter": by_binary_parameter,
    "INSERT SELECT": by_script(STAGE + UNSTAGE),
    "UPDATE": by_script(
        "INSERT INTO {t} (id) VALUES ({id}); UPDATE {t} SET v = {value}::{source} WHERE id = {id}"
    ),
    "DEFAULT": by_script(
        "ALTER TABLE {t} ALTER v SET DEFAULT {value}; INSERT INTO {t} (id) VALUES ({id})"
    ),
    "COPY": by_copy,
    "POST": by_post,
    "ALTER TYPE": by_script(STAGE + "ALTER TABLE {t}_{id} ALTER v TYPE {type}; " + UNSTAGE),
}


def without_padding(rows: Rows) -> Rows:
    def trimmed(text: str) -> str:
        return re.sub(r"\.\d+", lambda fraction: fraction[0].rstrip("0").rstrip("."), text).replace(
            " ", ""
        )

    return tuple(tuple(cell and trimmed(cell) for cell in row) for row in rows)


def verdict_of(ours: Answer, theirs: Answer) -> str:
    if ours.error:
        return "equal" if theirs.error else "refused"
    if theirs.error:
        return "accepted"
    if ours.rows != theirs.rows:
        return "text" if without_padding(ours.rows) == without_padding(theirs.rows) else "value"
    return "equal" if ours.types == theirs.types else "type"


def contrast(ours: Answer, theirs: Answer) -> str:
    if error := ours.error or theirs.error:
        return error[:160]
    if ours.rows == theirs.rows:
        return f"{ours.types}, not {theirs.types}"
    if len(ours.rows) != len(theirs.rows):
        return f"{ours.rows}, not {theirs.rows}"
    pairs = [pair for pair in zip(ours.rows, theirs.rows, strict=True) if pair[0] != pair[1]]
    own, other = max(pairs, key=lambda pair: len(set(without_padding(pair))))
    return f"{own}, not {other}"


@dataclass(frozen=True)
class Cell:
    """A cell in which the servers disagree."""

    type: str
    use: str
    verdict: str
    contrast: str


@dataclass(frozen=True)
class Matrix:
    rainstorm: Server
    postgres: Server

    def prepare(self, script: str) -> None:
        self.rainstorm.require(script)
        self.postgres.require(script)

    def rows_of(self, kind: Type, table: str) -> Iterator[Row]:
        """PostgreSQL encodes the binary form of each value."""
        for number, text in enumerate(kind.values):
            query = f"SELECT {quoted(text)}::{kind.source}".encode()
            client = self.postgres.connection.pgconn
            result = client.exec_params(query, [], result_format=pq.Format.BINARY)
            oid = result.ftype(0) if result.ftype(0) < FIRST_USER_OID else 0
            yield Row(table, kind, number, text, result.get_value(0, 0) or b"", oid)

    def answers(self, kind: Type, way: str, table: str) -> Iterator[tuple[str, Answer, Answer]]:
        """Yields each use, with our answer and PostgreSQL's."""
        self.prepare(f"CREATE TABLE {table} (id integer PRIMARY KEY, v {kind.declared})")
        for row in self.rows_of(kind, table):
            ours, theirs = (WAYS[way](server, row) for server in (self.rainstorm, self.postgres))
            yield f"storing {row.text}", ours, theirs
            if ours.error or theirs.error:
                self.prepare(f"DELETE FROM {table} WHERE id = {row.id}")
        for use, template in (USES_OF_EACH_WAY | (OTHER_USES if way == "literal" else {})).items():
            script = template.format(t=table, type=kind.declared, first=quoted(kind.values[0]))
            yield use, self.rainstorm.run(script), self.postgres.run(script)
        self.prepare(f"DROP TABLE {table} CASCADE")

    def disagreements(self, kind: Type, way: str, table: str) -> Iterator[Cell]:
        for use, ours, theirs in self.answers(kind, way, table):
            if (verdict := verdict_of(ours, theirs)) != "equal":
                yield Cell(kind.declared, use, verdict, f"{way}: {contrast(ours, theirs)}")
