"""Types in the dialect `postgres` and in mirrors behave as they do in PostgreSQL."""

from contextlib import closing, suppress
from datetime import timedelta
from decimal import Decimal

import psycopg
import pytest
from api import Api
from database import Database
from host import wait_until
from mirror import NATIVE, Mirrored
from psycopg import errors
from schedule import IS_LONG, SEED
from type_matrix import TYPES, WAYS, Matrix, Server

STAGES = "CREATE TYPE stage AS ENUM ('placed', 'shipped', 'delivered')"


@pytest.fixture
def pair(postgres, rainstorm):
    rainstorm.environment["RAINSTORM_DIALECT"] = "postgres"
    with (
        Database(rainstorm).connect() as ours,
        psycopg.connect(postgres.address, autocommit=True) as theirs,
    ):
        matrix = Matrix(Server(ours, Api.of(rainstorm)), Server(theirs))
        matrix.prepare("SET TIME ZONE 'UTC'")
        yield matrix


@pytest.fixture
def pg(postgres, rainstorm):
    with closing(Mirrored(postgres, rainstorm)) as mirror:
        mirror.sql("SET 'table.sql-dialect' = 'postgres'")
        yield mirror


def is_known(cell):
    if cell.verdict == "refused":
        has_no_key = cell.type == "interval" or cell.type.endswith("[]")
        is_too_large = cell.use in ("storing infinity", "storing 123456789012345678901234")
        return is_too_large or (has_no_key and cell.use in ("key", "index"))
    # A `numeric` has 18 places, and all values of a column have the same scale.
    is_scaled = cell.type.startswith("numeric(") and cell.verdict == "text"
    return is_scaled or (cell.type == "numeric" and cell.verdict in ("text", "value"))


@pytest.mark.long
def test_each_type_is_stored_and_used_as_in_postgresql(pair):
    pair.prepare("CREATE TYPE urgency AS ENUM ('low', 'normal', 'high')")
    unknown = []
    for number, kind in enumerate(TYPES):
        for place, way in enumerate(WAYS):
            # The quick form has every type and every way, and a third of their combinations.
            if IS_LONG or way == "literal" or (number + place + int(SEED)) % 3 == 0:
                cells = pair.disagreements(kind, way, f"t{number}_{place}")
                unknown.extend(cell for cell in cells if not is_known(cell))
    assert unknown == []


SAME = """
INSERT INTO t (id, s) VALUES (1, 'delivered'), (2, 'placed') ON CONFLICT (id) DO UPDATE
  SET s = excluded.s WHERE excluded.s > t.s RETURNING id, s > 'placed';
UPDATE t SET s = greatest(s, 'shipped') WHERE id = 3 RETURNING s, c, least(s, 'delivered');
CREATE MATERIALIZED VIEW latest AS SELECT DISTINCT ON (c) c, id FROM t ORDER BY c, s DESC, id;
SELECT * FROM latest ORDER BY id;
DROP MATERIALIZED VIEW latest;
SELECT c, length(c), octet_length(c), c || '|', concat(c, '|'), upper(c), to_json(c)::text FROM t
  ORDER BY id;
SELECT id, c LIKE 'ab', c LIKE 'ab  ', c ~ 'b$', c = 'ab ', c = 'ab '::text, c = w
  FROM t ORDER BY id;
SELECT id FROM t WHERE c IN ('ab   ', 'x') OR c = ANY ('{"abc ",y}') ORDER BY id;
SELECT id FROM t WHERE c IN (SELECT w FROM t) ORDER BY id;
SELECT a.id, b.id FROM t a JOIN t b ON a.c = b.w ORDER BY 1, 2;
SELECT count(*) FROM (SELECT c FROM t UNION SELECT w FROM t) u;
SELECT count(*) FROM t GROUP BY coalesce(c, w) ORDER BY 1;
SELECT coalesce(c, w), min(c) OVER (), array[c], 'abcdef'::char(3), 'a'::char(3) FROM t ORDER BY id;
SELECT pg_typeof(c)::text, pg_typeof(v)::text, v, 'x'::bpchar FROM t WHERE id = 1;
ALTER TABLE t ALTER w TYPE char(8);
ALTER TABLE t ALTER v TYPE char(5);
ALTER TABLE t ADD COLUMN at2 time(2) DEFAULT '10:00:00.126';
SELECT w, v, at2 FROM t ORDER BY id;
SELECT at, at + interval '1 microsecond', at::time(3), at::text, extract(second FROM at),
  at > '10:00:00.123455', at - '10:00'::time, at = at2 FROM t ORDER BY id;
SELECT min(at), max(at), '1969-12-31 23:59:58.5'::timestamp(0) FROM t;
SELECT a.id, b.id FROM t a JOIN t b USING (j) ORDER BY 1, 2;
SELECT count(*) FROM t a FULL JOIN t b USING (j);
CREATE TABLE keyed (j jsonb PRIMARY KEY, c char(3) UNIQUE);
INSERT INTO keyed VALUES ('[1]', 'a'), ('[1.0]', 'b'), ('2', 'a ') ON CONFLICT DO NOTHING;
SELECT * FROM keyed;
CREATE TABLE offers AS SELECT id, 0::numeric AS discount, v, at FROM t;
UPDATE offers SET discount = 0.15 WHERE id = 1 RETURNING discount, v, at;
SELECT 3.2e-45::float8, 1e-60 < 1e-50, ARRAY[1, NULL] > ARRAY[1, 2];
SELECT concat(row(id, 'a b')), ARRAY[row(id, s)]::text, r::text
  FROM (SELECT id, s, row(id, s) AS r FROM t) t
  ORDER BY id;
SELECT t::text, (id, c)::text, row(1, 'a "b"\\', NULL, '', true, 0.50::numeric(3, 2), ARRAY[1, 2],
  row(id, 'x'))::text FROM (SELECT id, s, c, at, j FROM t) t ORDER BY id;
SELECT '19990108T040506'::timestamp, '1999-01-08 04:05 UTC+3'::timestamptz, '040506'::time,
  'Jan 8 1999'::date, '8 Jan 1999 04:05'::timestamp, ('{a' || chr(160) || '}')::text[];
SET intervalstyle = iso_8601;
SELECT i, i::text, to_json(i)::text, -i, i * 0
  FROM (SELECT interval '1 year 2 days 3:00:04.5' AS i) q;
SELECT typname FROM pg_type WHERE oid = 1007
  AND typinput = 'array_in(cstring,oid,integer)'::regprocedure
"""


def test_each_clause_knows_the_types_of_its_values(pair):
    pair.prepare(STAGES)
    pair.prepare("""CREATE TABLE t (id int PRIMARY KEY, s stage, c char(4), w char(6), v varchar,
        at time, j jsonb)""")
    pair.prepare("""INSERT INTO t VALUES
        (1, 'shipped', 'ab', 'ab ', 'v ', '10:00:00.123456', '1.0'),
        (2, 'delivered', 'ab  ', 'abc', 'w', '23:59:59', '1'),
        (3, 'placed', 'abc', 'ab', NULL, NULL, '[2]'), (4, NULL, NULL, 'ab', '', '00:00', NULL)""")
    answers = [(sql, pair.rainstorm.run(sql), pair.postgres.run(sql)) for sql in SAME.split(";\n")]
    assert [theirs.error for *_, theirs in answers if theirs.error] == []
    assert [answer for answer in answers if answer[1] != answer[2]] == []


def test_a_parameter_has_the_type_of_its_context(pair):
    pair.prepare("CREATE TABLE t (n int, d date, c char(3), p numeric(5, 2))")

    def types(server, sql):
        client = server.connection.pgconn
        assert not client.prepare(b"", sql.encode()).error_message, sql
        described = client.describe_prepared(b"")
        return [described.param_type(index) for index in range(described.nparams)]

    for sql in [
        "SELECT coalesce($1, n), greatest(d, $2), nullif($3, p) FROM t",
        "SELECT now() - $1::interval, $2::int[], CASE WHEN n > 0 THEN $3 ELSE d END FROM t",
        "SELECT left($1, $2), n + $3 FROM t WHERE d BETWEEN $4 AND $5",
        "INSERT INTO t VALUES ($1, $2, $3, $4)",
    ]:
        assert types(pair.rainstorm, sql) == types(pair.postgres, sql), sql


def test_copy_reads_the_dates_that_postgresql_reads(pair):
    pair.prepare("CREATE TABLE t (d date, s timestamp(0), z timestamptz, t time, f real, b bytea)")
    lines = """\
January 8, 1999|1/8/1999 4:05:06.5 PM|Fri Jan 8 04:05:06 1999 PST|4:05 PM|NaN|\\\\x00ff
19990108|08-Jan-99 04:05|1900-01-01 00:19:32+00:19:32|04:05:06.789012|-Infinity|ab
"""
    for server in (pair.rainstorm, pair.postgres):
        with server.connection.cursor().copy("COPY t FROM STDIN (DELIMITER '|')") as copy:
            copy.write(lines)
    query = "SELECT * FROM t ORDER BY t"
    assert pair.rainstorm.run(query) == pair.postgres.run(query)


def test_a_mirrored_enum_orders_by_its_labels_also_after_a_new_one(postgres, pg):
    postgres.sql(f"""{STAGES}; CREATE TABLE t (id int PRIMARY KEY, s stage, c char(4), at time);
        INSERT INTO t VALUES (1, 'delivered', 'ab', '10:00:00.123456'), (2, 'placed', '', NULL)""")
    pg.create(more=NATIVE)
    last = "SELECT max(s)::text AS s, count(*) FILTER (WHERE s < 'delivered') AS n FROM"
    pg.sql("CREATE MATERIALIZED VIEW plain AS SELECT * FROM shop.t")
    pg.sql(f"CREATE MATERIALIZED VIEW direct AS {last} shop.t")
    pg.sql(f"CREATE MATERIALIZED VIEW indirect AS {last} plain")
    pg.assert_same("SELECT *, concat(c, '.') FROM shop.t WHERE c = 'ab '")
    postgres.sql(
        "ALTER TYPE stage ADD VALUE 'archived'; ALTER TYPE stage ADD VALUE 'paid' AFTER 'placed'"
    )
    postgres.sql("INSERT INTO t (id, s) VALUES (3, 'archived'), (4, 'paid')")

    def has_labels(query):
        # Until the source has found the labels and a view is rebuilt, the query fails.
        with suppress(errors.InvalidTextRepresentation, errors.LockNotAvailable):
            return pg.sql(query) == [("archived", 2)]

    for query in (f"{last} shop.t", "SELECT * FROM direct", "SELECT * FROM indirect"):
        wait_until(f"{query} has the labels", lambda q=query: has_labels(q), 60)
    pg.assert_same("SELECT array_agg(id ORDER BY s)::text FROM shop.t")
    pg.assert_same("SELECT * FROM shop.t", "SELECT * FROM plain")


def test_a_plain_numeric_is_rounded_with_one_warning(postgres, pg):
    postgres.sql("""CREATE TABLE t (id int PRIMARY KEY, p numeric); INSERT INTO t VALUES (1, 0.5);
        CREATE TABLE exact (id int PRIMARY KEY, p numeric);
        INSERT INTO exact VALUES (1, 1 / 3.0)""")
    pg.create("TABLES (t, exact WITH ('on-error' = 'isolate'))", NATIVE)
    pg.sql("CREATE MATERIALIZED VIEW v AS SELECT sum(p) AS total FROM shop.t")
    for number in (2, 3):
        postgres.sql(f"INSERT INTO t VALUES ({number}, 1 / 3.0)")
        pg.flush()
    assert pg.sql("SELECT * FROM v") == [(Decimal("1.166666666666666666"),)]
    assert pg.sql("SELECT p FROM shop.exact") == [(None,)]

    def warnings():
        [(found,)] = pg.sql("SELECT warnings FROM rainstorm.pipelines WHERE name = 'shop'")
        return [warning["message"] for warning in found if "are rounded" in warning["message"]]

    wait_until("the source warns", warnings, 60)
    assert ["'p' of 'shop.t'" in message for message in warnings()] == [True]
    assert "2 values truncated or rounded" in str(pg.sql("VERIFY SOURCE shop"))


@pytest.mark.variants
@pytest.mark.parametrize("guarantee", ["at-least-once", "exactly-once"])
def test_a_sink_does_not_round_to_the_former_type_of_its_target(postgres, pg, guarantee):
    postgres.sql("CREATE TABLE copied (id int PRIMARY KEY, fee numeric(4, 2), at timestamp(0))")
    pg.sql("CREATE TABLE t (id int PRIMARY KEY, fee numeric(12, 4), at timestamp)")
    pg.sql("INSERT INTO t VALUES (1, 1.25, NULL)")
    target = postgres.jdbc("copied", f"'sink.delivery-guarantee' = '{guarantee}'")
    pg.sql(f"CREATE SINK s FROM t {target}")
    wait_until("the sink has written", lambda: postgres.sql("SELECT * FROM copied"))
    postgres.sql("ALTER TABLE copied ALTER fee TYPE numeric(14, 4), ALTER at TYPE timestamp")
    pg.sql("INSERT INTO t VALUES (2, 1000.0049, '2026-01-01 00:00:00.5')")
    added = "SELECT fee::text, at::text FROM copied WHERE id = 2"
    wait_until("the sink has written again", lambda: postgres.sql(added))
    assert postgres.sql(added) == [("1000.0049", "2026-01-01 00:00:00.5")]


@pytest.mark.variants
@pytest.mark.parametrize("dialect", ["postgres", "default"])
def test_a_sink_writes_intervals_and_microseconds(postgres, pg, dialect):
    columns = "(id int PRIMARY KEY, i interval, at time)"
    postgres.sql(f"CREATE TABLE copied {columns}")
    pg.sql(f"CREATE TABLE t {columns}")
    pg.sql("INSERT INTO t VALUES (1, '-1 day 02:00:00.000001', '10:00:00.123456'), (2, NULL, NULL)")
    pg.sql(f"SET 'table.sql-dialect' = '{dialect}'")
    pg.sql(f"CREATE SINK s FROM t {postgres.jdbc('copied')}")
    wait_until("the sink has written", lambda: postgres.sql("SELECT * FROM copied WHERE id = 1"))
    length = timedelta(days=-1, hours=2, microseconds=1)
    rows = postgres.sql("SELECT i, at::text FROM copied ORDER BY id")
    assert rows == [(length, "10:00:00.123456"), (None, None)]
    assert pg.verify("SINK s") == {}
