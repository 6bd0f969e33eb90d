"""PostgreSQL's own clients discover and read tables and materialized views."""

import os
import re
import subprocess
from datetime import UTC, datetime
from decimal import Decimal
from pathlib import Path

import pandas
import psycopg
import pytest
import sqlalchemy
from drivers import jdbc_jars
from host import HERE, TIMEOUT_SECONDS, free_ports
from program import Rainstorm
from psycopg import errors
from psycopg.types import TypeInfo

# One process runs these tests, because they share a cluster.
pytestmark = pytest.mark.xdist_group("postgres_clients")

PASSWORD = "testtest1"
TOTALS = "SELECT customer, SUM(price) AS total FROM orders GROUP BY customer"
# `prices` has no natural key, so its rows are stored with a hidden one.
DEFINITIONS = f"""
CREATE TABLE orders (
  id BIGINT NOT NULL COMMENT 'the number', customer STRING, price DECIMAL(10, 2), ts TIMESTAMP(3),
  PRIMARY KEY (id) NOT ENFORCED
) COMMENT 'all orders';
INSERT INTO orders VALUES
  (1, 'ann', 2.5, TIMESTAMP '2020-01-01 00:00:30.5'),
  (2, 'bob', 4, TIMESTAMP '2020-01-01 00:01:30'),
  (3, 'ann', 1, TIMESTAMP '2020-01-01 00:02:30');
CREATE VIEW ids AS SELECT id FROM orders;
CREATE MATERIALIZED VIEW totals AS {TOTALS};
CREATE MATERIALIZED VIEW prices AS SELECT price FROM orders;
CREATE USER ada PASSWORD '{PASSWORD}' ROLE admin;
CREATE USER rae PASSWORD '{PASSWORD}';
"""
TOTAL_ROWS = [("ann", Decimal("3.50")), ("bob", Decimal("4.00"))]


def start(program, workers):
    """Starts a cluster, and returns its port for PostgreSQL clients."""
    [port] = free_ports(1)
    program.environment["RAINSTORM_PG_LISTEN"] = f"127.0.0.1:{port}"
    program.start_cluster(workers=workers)
    return port


@pytest.fixture(scope="module")
def port(tmp_path_factory):
    program = Rainstorm(Path(os.environ["TEST_PROGRAM"]).resolve(), tmp_path_factory.mktemp("pg"))
    try:
        port = start(program, workers=2)
        with connect(port) as connection:
            connection.execute(DEFINITIONS)
        yield port
    finally:
        program.close()


@pytest.fixture
def reader(port):
    with connect(port, "rae") as connection:
        yield connection


@pytest.fixture
def engine(port):
    engine = sqlalchemy.create_engine(url(port, "rae").replace(":", "+psycopg:", 1))
    yield engine
    engine.dispose()


def url(port, user="ada"):
    return f"postgresql://{user}:{PASSWORD}@127.0.0.1:{port}/rainstorm"


def connect(port, user="ada"):
    return psycopg.connect(url(port, user), autocommit=True)


def rows(connection, query, *values):
    return connection.execute(query, values or None).fetchall()


def output(*command):
    result = subprocess.run(
        command,
        env=os.environ | {"LC_ALL": "C"},
        capture_output=True,
        text=True,
        timeout=TIMEOUT_SECONDS,
        check=False,
    )
    assert result.returncode == 0, result.stderr
    return result.stdout


def psql(address, command):
    """Returns the lines that psql prints, with `|` between cells and no empty cells."""
    lines = output("psql", "-X", address, "-c", command).splitlines()
    cells = ([cell.strip() for cell in line.split("|")] for line in lines)
    return ["|".join(filter(None, line)) for line in cells if any(line) and "---" not in line[0]]


TABLE = "public|orders|table|rainstorm"
VIEW = "public|ids|view|rainstorm"
MATERIALIZED = [f"public|{name}|materialized view|rainstorm" for name in ("prices", "totals")]


@pytest.mark.parametrize(
    ("command", "expected"),
    [
        (r"\dt", [TABLE]),
        (r"\dt+ public.ord*", [f"{TABLE}|permanent|heap|SIZE|all orders"]),
        (r"\dv", [VIEW]),
        (r"\dm", MATERIALIZED),
        (r"\d", [VIEW, TABLE, *MATERIALIZED]),
        (r"\l", ["rainstorm|rainstorm|UTF8|C|C|libc"]),
        (r"\l+", ["rainstorm|rainstorm|UTF8|C|C|libc|SIZE|pg_default"]),
        (r"\dn", ["public|rainstorm", "rainstorm|rainstorm"]),
    ],
)
def test_psql_lists_objects(port, command, expected):
    _title, _header, *listed, _count = psql(url(port, "rae"), command)
    assert [re.sub(r"[1-9]\d* (bytes|kB)", "SIZE", line) for line in listed] == expected


def test_psql_describes_a_table(port):
    assert psql(url(port, "rae"), r"\d orders") == [
        'Table "public.orders"',
        "Column|Type|Collation|Nullable|Default",
        "id|bigint|not null",
        "customer|text",
        "price|numeric(10,2)",
        "ts|timestamp(3) without time zone",
        "Indexes:",
        '"orders_pkey" PRIMARY KEY, btree (id)',
    ]
    assert "id|bigint|not null|plain|the number" in psql(url(port, "rae"), r"\d+ orders")


def test_psql_describes_views_without_hidden_columns(port):
    title, _header, *rest = psql(url(port, "rae"), r"\d+ prices")
    assert title == 'Materialized view "public.prices"'
    assert rest[:3] == ["price|numeric(10,2)|main", "View definition:", "SELECT price FROM orders"]
    assert '"totals_pkey" PRIMARY KEY, btree (customer)' in psql(url(port, "rae"), r"\d totals")
    assert psql(url(port, "rae"), r"\d+ ids")[-1] == "SELECT id FROM orders"


def roles(address):
    # Newer versions of psql have no column for memberships.
    return [line.removesuffix("|{}") for line in psql(address, r"\du")[2:]]


def test_psql_lists_other_users_only_for_admins(port):
    owner = "rainstorm|Cannot login"
    assert roles(url(port)) == ["ada|Superuser, Create role", "rae", owner]
    assert roles(url(port, "rae")) == ["rae", owner]


def test_the_catalog_needs_no_worker_and_no_user(rainstorm):
    address = url(start(rainstorm, workers=0), "anyone")
    rainstorm.sql("CREATE VIEW ids AS SELECT 1 AS id")
    assert psql(address, r"\dv")[2] == VIEW
    assert roles(address) == ["anyone|Superuser, Create role", "rainstorm|Cannot login"]


@pytest.mark.parametrize("mode", ["simple", "extended", "prepared"])
def test_pgbench_looks_up_keys(port, tmp_path, mode):
    script = tmp_path / "lookup.sql"
    # A wrong row makes the script fail.
    script.write_text(
        "\\set key random(1, 3)\n"
        "SELECT id AS found FROM orders WHERE id = :key \\gset\n"
        "\\set checked 1 / (CASE WHEN :found = :key THEN 1 ELSE 0 END)\n"
    )
    report = output("pgbench", "-n", "-M", mode, "-c2", "-t3", "-f", script, url(port, "rae"))
    assert "processed: 6/6" in report


def test_jdbc_reads_metadata_and_rows(port):
    jars = jdbc_jars()
    address = f"jdbc:postgresql://127.0.0.1:{port}/rainstorm?user=rae&password={PASSWORD}"
    assert output("java", "-cp", jars / "*", HERE / "Metadata.java", address).splitlines() == [
        "schemas: information_schema; pg_catalog; public; rainstorm",
        "tables: prices MATERIALIZED VIEW null; totals MATERIALIZED VIEW null; "
        "orders TABLE all orders; ids VIEW null",
        "columns: 1 id int8 NO; 2 customer text YES; 3 price numeric YES; 4 ts timestamp YES",
        "digits: price 10 2",
        "keys: orders id 1; totals customer 1",
        "indexes: orders_pkey id",
        "foreign keys: ",
        *["row: 1 2.50 2020-01-01 00:00:30.5", "row: 2 4.00 2020-01-01 00:01:30"] * 4,
    ]


def test_sqlalchemy_lists_tables_and_views(engine):
    inspector = sqlalchemy.inspect(engine)
    assert inspector.default_schema_name == "public"
    assert inspector.get_table_names() == ["orders"]
    assert inspector.get_view_names() == ["ids"]
    assert sorted(inspector.get_materialized_view_names()) == ["prices", "totals"]
    assert inspector.get_view_definition("totals") == TOTALS
    assert [inspector.has_table(name) for name in ("totals", "absent")] == [True, False]


def test_sqlalchemy_reflects_columns_and_keys(engine):
    metadata = sqlalchemy.MetaData()
    metadata.reflect(engine, views=True)
    tables = metadata.tables
    assert {name: (it.c.keys(), it.primary_key.c.keys()) for name, it in tables.items()} == {
        "orders": (["id", "customer", "price", "ts"], ["id"]),
        "ids": (["id"], []),
        "totals": (["customer", "total"], ["customer"]),
        "prices": (["price"], []),
    }
    orders = tables["orders"]
    assert [str(it.type) for it in orders.c] == ["BIGINT", "TEXT", "NUMERIC(10, 2)", "TIMESTAMP"]
    assert (orders.comment, orders.c.id.comment) == ("all orders", "the number")
    with engine.connect() as connection:
        assert connection.scalar(sqlalchemy.select(orders.c.price).where(orders.c.id == 2)) == 4


def test_pandas_reads_tables_and_queries(engine):
    frame = pandas.read_sql_table("totals", engine, schema="public")
    assert sorted(frame.itertuples(index=False, name=None)) == TOTAL_ROWS
    frame = pandas.read_sql("SELECT id, ts FROM orders WHERE id = %(id)s", engine, params={"id": 2})
    assert frame.to_dict("records") == [{"id": 2, "ts": datetime(2020, 1, 1, 0, 1, 30)}]


@pytest.mark.variants
@pytest.mark.parametrize("binary", [False, True])
def test_psycopg_sends_and_receives_values(reader, binary):
    instant = datetime(2020, 1, 2, 3, 4, 5, 6, UTC)
    values = (True, 2**40, 0.1, Decimal("-1.25"), "it's ü", b"\0\xff", [1, None], instant)
    values += (instant.date(), instant.replace(tzinfo=None))
    query = "SELECT " + ", ".join(["%b" if binary else "%t"] * len(values))
    assert reader.execute(query, values, binary=binary).fetchall() == [values]
    query = "SELECT conname, conkey, convalidated FROM pg_constraint WHERE conrelid = %s::regclass"
    found = reader.execute(query, ["orders"], binary=binary, prepare=True).fetchall()
    assert found == [("orders_pkey", [1], True)]
    assert TypeInfo.fetch(reader, "numeric").oid == 1700


def test_psycopg_fetches_from_a_cursor_on_the_server(reader):
    with reader.transaction(), reader.cursor("ordered") as cursor:
        cursor.execute("SELECT id FROM orders WHERE id >= %s ORDER BY id", [1])
        assert (cursor.fetchmany(2), cursor.fetchall()) == ([(1,), (2,)], [(3,)])


def test_psycopg_copies_in_both_directions(port):
    written = [(1, "tab\t, line\n and \\"), (2, None)]
    with connect(port) as connection, connection.cursor() as cursor:
        cursor.execute("CREATE TABLE public.notes (id INT, note STRING)")
        try:
            with cursor.copy("COPY public.notes FROM STDIN") as copy:
                for row in written:
                    copy.write_row(row)
            with cursor.copy("COPY public.notes TO STDOUT") as copy:
                copy.set_types(["int4", "text"])
                assert sorted(copy.rows()) == written
        finally:
            cursor.execute("DROP TABLE public.notes")


def test_functions_describe_the_session(reader):
    [(version, *names)] = rows(
        reader, "SELECT version(), current_database(), current_schema(), current_user, session_user"
    )
    assert re.fullmatch(r"PostgreSQL 15\.0 \(Rainstorm \S+\)", version)
    assert names == ["rainstorm", "public", "rae", "rae"]
    reader.execute("SET TIME ZONE 'Europe/Paris'")
    settings = "SELECT current_setting('timezone'), current_setting('absent', true)"
    assert rows(reader, settings) == [("Europe/Paris", None)]


def test_a_name_may_have_its_schema_and_database(reader):
    for name in ("public.totals", '"public"."totals"', "rainstorm.public.totals"):
        assert rows(reader, f"SELECT {name}.customer, total FROM {name} ORDER BY 1") == TOTAL_ROWS


def test_grafana_finds_the_version_tables_and_columns(reader):
    assert rows(reader, "SELECT current_setting('server_version_num')::int/100") == [(1500,)]
    assert rows(reader, "SELECT extversion FROM pg_extension WHERE extname = 'timescaledb'") == []
    # These queries have the constructs of those in Grafana's query editor.
    path = "string_to_array(current_setting('search_path'), ',')"
    is_on_path = f"""quote_ident(table_schema) IN (
        SELECT CASE WHEN trim(s[i]) = '"$user"' THEN user ELSE trim(s[i]) END
        FROM generate_series(array_lower({path}, 1), array_upper({path}, 1)) AS i, {path} s)"""
    tables = f"""
        SELECT CASE WHEN {is_on_path} THEN table_name ELSE table_schema || '.' || table_name END
        FROM information_schema.tables
        WHERE table_schema NOT IN ('information_schema', 'pg_catalog')
        ORDER BY CASE WHEN {is_on_path} THEN 0 ELSE 1 END, 1"""
    names = [name for (name,) in rows(reader, tables)]
    assert names[:4] == ["ids", "orders", "prices", "totals"]
    assert "rainstorm.jobs" in names
    for name in ("'totals'", "'public.totals'"):
        columns = f"""
            SELECT quote_ident(column_name), data_type FROM information_schema.columns
            WHERE CASE WHEN array_length(parse_ident({name}), 1) = 2
              THEN table_schema = (parse_ident({name}))[1] AND table_name = (parse_ident({name}))[2]
              ELSE table_name = {name} AND {is_on_path} END"""
        assert rows(reader, columns) == [("customer", "text"), ("total", "numeric")]


def test_the_sql_of_grafanas_macros_runs(reader):
    time_filter = "ts BETWEEN '2020-01-01T00:00:00Z' AND '2020-01-01T00:01:59.999Z'"
    time_group = 'floor(extract(epoch from ts)/60)*60 AS "time"'
    series = (
        f"SELECT {time_group}, sum(price) FROM orders WHERE {time_filter} GROUP BY 1 ORDER BY 1"
    )
    assert rows(reader, series) == [(1577836800, 2.5), (1577836860, 4)]
    times = 'SELECT ts AS "time", extract(epoch from ts) FROM orders ORDER BY "time" LIMIT 1'
    assert rows(reader, times) == [(datetime(2020, 1, 1, 0, 0, 30, 500000), 1577836830.5)]


def test_only_its_session_sees_a_temporary_object(port, reader):
    query = "SELECT relkind, relpersistence FROM pg_class WHERE relname = 'mine'"
    with connect(port) as connection:
        connection.execute("CREATE TEMPORARY VIEW mine AS SELECT 1 AS x")
        assert (rows(connection, query), rows(reader, query)) == ([("v", "t")], [])


def test_numbers_have_a_precision_and_a_scale(reader):
    query = """SELECT numeric_precision, numeric_scale FROM information_schema.columns
        WHERE table_name = 'orders' ORDER BY ordinal_position"""
    assert rows(reader, query) == [(64, 0), (None, None), (10, 2), (None, None)]


def test_materialized_views_are_listed_with_their_queries(reader):
    listed = rows(reader, "SELECT matviewname, definition FROM pg_matviews ORDER BY 1")
    assert listed == [("prices", "SELECT price FROM orders"), ("totals", TOTALS)]


def test_the_catalog_shows_no_options_or_secrets(port, reader):
    with connect(port) as admin:
        admin.execute("""
            CREATE SECRET stored AS 'hidden-secret';
            CREATE TABLE topic (n INT) COMMENT '{{secret:stored}}' WITH (
              'connector' = 'kafka', 'topic' = 'hidden-topic', 'format' = 'json',
              'properties.bootstrap.servers' = '127.0.0.1:1',
              'properties.sasl.password' = 'hidden-option');
            CREATE VIEW hinted AS SELECT (
              SELECT COUNT(*) FROM topic /*+ OPTIONS('properties.sasl.password' = 'hidden-hint') */)
        """)
        try:
            names = "SELECT table_schema || '.' || table_name FROM information_schema.tables"
            names = rows(reader, f"{names} WHERE table_schema NOT IN ('public', 'rainstorm')")
            names.append(("rainstorm.relations",))
            shown = str([rows(reader, f"SELECT * FROM {name}") for (name,) in names])
        finally:
            admin.execute("DROP VIEW hinted; DROP TABLE topic; DROP SECRET stored")
    assert "'hinted'" in shown
    assert re.findall(r"hidden-\w+|_row_id|sdfs:|SCRAM|'ada'", shown) == []


@pytest.mark.parametrize(
    ("query", "error"),
    [
        ("SELECT * FROM pg_catalog.pg_locks", errors.UndefinedTable),
        ("SELECT relmissing FROM pg_class", errors.UndefinedColumn),
        ("SELECT pg_relation_filepath(oid) FROM pg_class", errors.UndefinedFunction),
        ('SELECT relname FROM pg_class ORDER BY relname COLLATE "de"', errors.FeatureNotSupported),
        ("SELECT (SELECT max(t.oid) FROM pg_am) FROM pg_type t", errors.FeatureNotSupported),
    ],
)
def test_an_unsupported_catalog_query_is_refused(reader, query, error):
    with pytest.raises(error):
        reader.execute(query)
