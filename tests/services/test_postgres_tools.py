"""pg_dump, and the drivers of Node.js and Go, work with a port that has the dialect `postgres`."""

import json
import os
import shutil
import subprocess
from datetime import UTC, datetime
from decimal import Decimal

import psycopg
import pytest
from database import Database
from drivers import environment_with, node_modules, pgx_client
from host import HERE, TIMEOUT_SECONDS

SHOP = """
CREATE SCHEMA "Shop";
CREATE ROLE staff;
CREATE TABLE "Shop".orders (
  id serial PRIMARY KEY, note text NOT NULL DEFAULT 'none', price numeric(10, 2) CHECK (price > 0),
  tags text[], doc jsonb, token uuid, at timestamptz, bytes bytea);
CREATE TABLE plain (n bigint, day date);
COMMENT ON TABLE plain IS 'It''s plain';
INSERT INTO "Shop".orders (note, price, tags, doc, token, at, bytes) VALUES
  (E'a\\tb', 2.5, '{x,NULL}', '{"n": 1}', gen_random_uuid(), '2020-01-02 03:04:05+01', '\\x00ff'),
  ('', NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO plain VALUES (1, '2020-01-02'), (NULL, NULL);
CREATE VIEW z_totals AS SELECT sum(price) AS total, max(n) AS n FROM "Shop".orders, plain;
CREATE VIEW a_doubled AS SELECT 2 * total AS total FROM z_totals;
CREATE MATERIALIZED VIEW counts AS SELECT n, count(*) FROM plain GROUP BY n;
CREATE VIEW swapped (n, day) AS SELECT day, n FROM plain;
CREATE VIEW days AS SELECT n FROM swapped;
CREATE TABLE filled (
  day date DEFAULT '2024-01-01' CHECK (day > '2020-01-01'), doc jsonb DEFAULT '{}',
  at timestamptz DEFAULT '2020-01-01 10:00', ago timestamptz DEFAULT '2020-01-01 10:00+02',
  clock time DEFAULT '10:00', bytes bytea DEFAULT '\\x00', token uuid DEFAULT gen_random_uuid(),
  tags text[] DEFAULT '{}', span interval DEFAULT '1 day' CHECK (span > '1 hour'),
  ratio float8 DEFAULT '0.5', code text DEFAULT 'x1' CHECK (code ~ '^x'), id int);
INSERT INTO filled (id) VALUES (1);
CREATE TABLE ticks (n int) WITH ('connector' = 'datagen');
GRANT SELECT ON plain TO staff"""


@pytest.fixture
def url(rainstorm):
    rainstorm.environment["RAINSTORM_PG_DIALECT"] = "postgres"
    return f"postgresql://app@127.0.0.1:{Database(rainstorm).ports['m1']}/rainstorm"


def run(*command, **options):
    result = subprocess.run(
        command, capture_output=True, text=True, timeout=TIMEOUT_SECONDS, check=False, **options
    )
    assert result.returncode == 0, result.stderr
    return result


def check_orders(output):
    found = json.loads(output)
    (order,) = found["rows"]
    assert found["code"] == "23505"
    assert (order["id"], order["tags"], order["doc"]) == (3, ["a", None], {"n": 3})
    assert Decimal(order["price"]) == Decimal("2.5")
    assert datetime.fromisoformat(order["at"]) == datetime(2020, 1, 2, 3, 4, 5, 6000, tzinfo=UTC)


def test_node_postgres(url, tmp_path):
    shutil.copy(HERE / "clients" / "orders.mjs", tmp_path)
    (tmp_path / "node_modules").symlink_to(node_modules())
    environment = environment_with("npm", "nodejs")
    check_orders(run("node", "orders.mjs", url, cwd=tmp_path, env=environment).stdout)


def test_pgx(url):
    check_orders(run(pgx_client(), url, env=os.environ | {"TZ": "UTC"}).stdout)


def test_active_record(url):
    output = run("ruby", HERE / "clients" / "orders.rb", url).stdout
    check_orders(output)
    found = json.loads(output)
    assert found["rows"][0]["lasts"] == 3 * 86_400
    assert 't.index ["price"], name: "index_orders_on_price"' in found["schema"]


def test_a_dump_restores_in_postgresql(url, postgres):
    queries = ['TABLE "Shop".orders', "TABLE plain", "TABLE a_doubled", "TABLE counts"]
    queries += ["TABLE days", "TABLE filled"]
    with psycopg.connect(url, autocommit=True) as connection:
        connection.execute(SHOP)
        expected = [sorted(connection.execute(query).fetchall(), key=str) for query in queries]
    with pytest.raises(AssertionError, match="rows have no end"):
        run("pg_dump", url)
    dump = run("pg_dump", "--no-owner", "--verbose", "--exclude-table-data=ticks", url)
    assert "this dump leaves out functions" in dump.stdout
    for selection in ("--table=plain", '--schema="Shop"'):
        assert run("pg_dump", selection, url).stdout.count("CREATE TABLE") == 1
    postgres.sql("CREATE ROLE staff")
    postgres.sql("CREATE DATABASE restored")
    restored = f"{postgres.address} dbname=restored"
    run("psql", "-X", "-v", "ON_ERROR_STOP=1", restored, input=dump.stdout)
    with psycopg.connect(restored, autocommit=True) as copy:
        assert [sorted(copy.execute(query).fetchall(), key=str) for query in queries] == expected
        facts = (
            "obj_description('plain'::regclass), has_table_privilege('staff', 'plain', 'SELECT')"
        )
        assert copy.execute(f"SELECT {facts}").fetchall() == [("It's plain", True)]
        copy.execute("INSERT INTO filled (id) VALUES (1)")
        defaults = "SELECT DISTINCT to_jsonb(filled) - 'token', token IS NULL FROM filled"
        assert len(copy.execute(defaults).fetchall()) == 1
        insert = 'INSERT INTO "Shop".orders (id, price) VALUES (%s, %s) RETURNING note'
        assert copy.execute(insert, [3, 1]).fetchall() == [("none",)]
        with pytest.raises(psycopg.errors.UniqueViolation):
            copy.execute(insert, [1, 1])
        with pytest.raises(psycopg.errors.CheckViolation):
            copy.execute(insert, [4, 0])


def test_rainstorm_restores_its_dump_of_a_migrated_schema(url):
    run("pgbench", "--initialize", "--init-steps=dtpf", url)
    with psycopg.connect(url, autocommit=True) as connection:
        connection.execute("""
            CREATE TYPE mood AS ENUM ('sad', 'happy');
            CREATE TABLE people (id int GENERATED ALWAYS AS IDENTITY (START WITH 5) PRIMARY KEY,
              number serial, state mood DEFAULT 'sad', name varchar(9) UNIQUE CHECK (name <> ''));
            CREATE INDEX ON people (state);
            CREATE VIEW names AS SELECT name FROM people;
            INSERT INTO people (name) VALUES ('Ann')""")
        before = run("pg_dump", url).stdout
        connection.execute("""
            DROP VIEW names; DROP TABLE people; DROP TYPE mood;
            DROP TABLE pgbench_accounts, pgbench_branches, pgbench_history, pgbench_tellers""")
        run("psql", "-X", "-v", "ON_ERROR_STOP=1", url, input=before)
        after = run("pg_dump", url).stdout
        assert after.count("ADD CONSTRAINT") == before.count("ADD CONSTRAINT") == 10
        insert = "INSERT INTO people (name) VALUES ('Bob') RETURNING id, number, state"
        assert connection.execute(insert).fetchall() == [(6, 2, "sad")]
