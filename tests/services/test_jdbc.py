"""The connector `jdbc`."""

import time

import psycopg
import pytest
from host import wait_until

# The name, the server's type, the declared type and a value of each column.
TYPES = [
    ("a", "bool", "BOOLEAN", "true"),
    ("b", "int2", "SMALLINT", "-32768"),
    ("c", "int8", "BIGINT", "9223372036854775807"),
    ("d", "float4", "FLOAT", "'NaN'"),
    ("e", "float8", "DOUBLE", "'-Infinity'"),
    ("f", "numeric(38, 10)", "DECIMAL(38, 10)", "-1234567890123456789012345678.0123456789"),
    ("g", "text", "STRING", "E'tab\\t \\\\N \\n é ''q'''"),
    ("h", "bytea", "BYTES", "'\\x00ff5c'"),
    ("i", "date", "DATE", "'1969-12-31'"),
    ("j", "time(3)", "TIME(3)", "'23:59:59.999'"),
    ("k", "timestamp", "TIMESTAMP(6)", "'1900-01-02 03:04:05.000006'"),
    ("l", "timestamptz", "TIMESTAMP_LTZ(6)", "'2026-06-01 12:00:00+02'"),
    ("m", "uuid", "STRING", "'a0eebc99-9c0b-4ef8-bb6d-6bb9bd380a11'"),
    ("n", "jsonb", "STRING", "'{\"a\": [1, null]}'"),
    ("o", "text[]", "ARRAY<STRING>", "ARRAY['a,b', NULL, 'NULL', '', '\"\\{']"),
    ("p", "int4[]", "ARRAY<INT>", "'{}'"),
]
EXACTLY_ONCE = "'sink.delivery-guarantee' = 'exactly-once'"


@pytest.mark.variants
@pytest.mark.parametrize("more", ["", EXACTLY_ONCE])
def test_every_type_survives_a_copy(rainstorm, postgres, more):
    theirs, ours = (", ".join(f"{it[0]} {it[index]}" for it in TYPES) for index in (1, 2))
    postgres.sql(
        f'CREATE TABLE "Odd ""Name""" ({theirs}); CREATE TABLE target ({theirs});'
        f'INSERT INTO "Odd ""Name""" VALUES ({", ".join(it[3] for it in TYPES)});'
        'INSERT INTO "Odd ""Name""" DEFAULT VALUES'
    )
    source = postgres.jdbc('public."Odd ""Name"""')
    rainstorm.sql(
        f"CREATE TABLE source ({ours}) {source};"
        f"CREATE TABLE target ({ours}) {postgres.jdbc('target', more)};"
        "INSERT INTO target SELECT * FROM source"
    )
    query = "SELECT t::text FROM {} t ORDER BY 1"
    assert postgres.sql(query.format("target")) == postgres.sql(query.format('"Odd ""Name"""'))


def test_a_scan_is_divided_and_the_server_applies_its_filters(rainstorm, postgres):
    postgres.sql(
        "CREATE TABLE big (id int PRIMARY KEY, name text, at timestamp, unread int);"
        "INSERT INTO big SELECT n, 'n' || n, timestamp '2026-01-01' + n * interval '100 us', 0 "
        "FROM generate_series(1, 450000) n; ANALYZE big;"
        "ALTER DATABASE postgres SET log_statement = 'all'"
    )
    columns = "id INT, name STRING, at TIMESTAMP(3), unread INT"
    rainstorm.sql(f"CREATE TABLE big ({columns}) {postgres.jdbc('big')}")
    conditions = {
        "TRUE": 450000,
        "id BETWEEN 10 AND 19 OR id = 400000": 11,
        "name IN ('n7', 'x'' OR true --')": 1,
        # The declared type has fewer digits.
        "at = TIMESTAMP '2026-01-01 00:00:00.005'": 10,
        "id < 100 AND name LIKE '%7'": 10,
    }
    for condition, count in conditions.items():
        query = f"SET 'parallelism.default' = '2'; SELECT COUNT(*) AS n FROM big WHERE {condition}"
        assert rainstorm.sql(query) == [{"n": count}], condition
    copies = [it for it in (postgres.data / "log").read_text().splitlines() if "COPY (" in it]
    assert len(copies) == 2 * len(conditions)
    assert any('"name" = current_setting' in it for it in copies)
    assert not any("unread" in it or "n7" in it for it in copies)


@pytest.mark.parametrize(
    ("cache", "later"),
    [
        ("", "new"),
        ("'lookup.cache' = 'PARTIAL', 'lookup.partial-cache.max-rows' = '10'", "old"),
    ],
)
def test_a_lookup_survives_a_restart_and_may_be_cached(rainstorm, postgres, cache, later):
    postgres.sql(
        "CREATE TABLE names (id int, name text); INSERT INTO names VALUES (1, 'old');"
        "CREATE TABLE found (n int, name text)"
    )
    events = rainstorm.directory / "events.json"
    events.write_text('{"n": 1, "id": 1}\n{"n": 2}\n{"n": 3, "id": 99999999999}\n')
    rainstorm.start_cluster()
    rainstorm.submit(
        "lookup",
        f"""SET 'parallelism.default' = '1';
        CREATE TABLE events (n INT, id BIGINT) WITH ('connector' = 'filesystem', 'format' = 'json',
          'path' = '{events}', 'source.follow' = 'true', 'source.monitor-interval' = '50 ms');
        CREATE TABLE names (id INT, name STRING) {postgres.jdbc("names", cache)};
        CREATE TABLE found (n INT, name STRING) {postgres.jdbc("found")};
        INSERT INTO found SELECT n, name FROM events
        LEFT JOIN names FOR SYSTEM_TIME AS OF PROCTIME() ON events.id = names.id""",
    )
    query = "SELECT * FROM found ORDER BY n"
    wait_until("three rows", lambda: len(postgres.sql(query)) == 3)
    postgres.sql("UPDATE names SET name = 'new'")
    postgres.stop("fast")
    with events.open("a") as file:
        file.write('{"n": 4, "id": 1}\n')
    postgres.start()
    wait_until("four rows", lambda: len(postgres.sql(query)) == 4)
    assert postgres.sql(query) == [(1, "old"), (2, None), (3, None), (4, later)]
    assert rainstorm.job("lookup")["restarts"] == 0


@pytest.mark.parametrize(
    ("key", "values", "words"),
    [
        ("", "(1, -1, 'a')", ["t_n_check", "constraint"]),
        (", PRIMARY KEY (id) NOT ENFORCED", "(1, 1, 'long')", ["too long", "column s"]),
        (", PRIMARY KEY (n) NOT ENFORCED", "(1, 1, 'a')", ["unique index"]),
    ],
)
def test_rejected_rows_fail_the_job_with_the_cause(rainstorm, postgres, key, values, words):
    postgres.sql("CREATE TABLE t (id int PRIMARY KEY, n int CHECK (n > 0), s varchar(2))")
    error = rainstorm.error(
        f"CREATE TABLE target (id INT, n INT, s STRING{key}) {postgres.jdbc('t')};"
        f"INSERT INTO target VALUES (2, 2, 'b'), {values}"
    )
    assert all(word in error for word in ["table 'target'", *words]), error
    assert not postgres.sql("SELECT * FROM t")


def overlapping_upserts(postgres, value, user="postgres"):
    """Returns a script of 40 transactions, each of which changes the keys of the one before."""
    postgres.sql("CREATE TABLE t (id bigint PRIMARY KEY, n bigint CHECK (n >= 0))")
    postgres.sql("CREATE TABLE seen (number serial, n bigint, session int)")
    postgres.sql("""CREATE FUNCTION note() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN
        INSERT INTO seen (n, session) SELECT max(n), pg_backend_pid() FROM t;
        PERFORM pg_sleep(0.05); RETURN NULL; END $$;
        CREATE TRIGGER slow AFTER INSERT ON t EXECUTE FUNCTION note()""")
    target = postgres.jdbc("t", "'sink.buffer-flush.max-rows' = '1'", user)
    return f"""SET 'parallelism.default' = '1';
        CREATE TABLE numbers (n BIGINT) WITH ('connector' = 'datagen',
          'rows-per-second' = '100000000', 'fields.n.kind' = 'sequence',
          'fields.n.start' = '0', 'fields.n.end' = '327679');
        CREATE TABLE target (id BIGINT, n BIGINT, PRIMARY KEY (id) NOT ENFORCED) {target};
        INSERT INTO target SELECT n % 10, {value} FROM numbers"""


@pytest.mark.variants
@pytest.mark.parametrize("connections", [2, 1])
def test_overlapping_transactions_are_applied_in_order(rainstorm, postgres, connections):
    user = f"limited_to_{connections}"
    script = overlapping_upserts(postgres, "n", user).replace("327679", "131069")
    postgres.sql(f"CREATE ROLE {user} LOGIN CONNECTION LIMIT {connections}")
    postgres.sql(f"GRANT ALL ON t, seen, seen_number_seq TO {user}")
    rainstorm.sql(script)
    assert postgres.sql("SELECT * FROM t ORDER BY id") == [(id, 131060 + id) for id in range(10)]
    seen = postgres.sql("SELECT n, session FROM seen ORDER BY number")
    assert len(seen) > 10
    assert seen == sorted(seen)
    # The sink renews its second connection every 10 s, so a slow run has further sessions.
    assert min(len({session for _, session in seen}), 2) == connections


def test_nothing_is_applied_after_a_rejected_transaction(rainstorm, postgres):
    value = "CASE WHEN n BETWEEN 100000 AND 120000 THEN -1 ELSE n END"
    assert "t_n_check" in rainstorm.error(overlapping_upserts(postgres, value))
    [(highest,)] = postgres.sql("SELECT max(n) FROM t")
    assert 0 < highest < 100000


def test_a_task_that_stays_behind_gives_up_its_second_connection(rainstorm, postgres):
    script = overlapping_upserts(postgres, "n", "shared").replace("327679", "9" * 12)
    postgres.sql("CREATE ROLE shared LOGIN CONNECTION LIMIT 2")
    postgres.sql("GRANT ALL ON t, seen, seen_number_seq TO shared")
    rainstorm.start_cluster()
    rainstorm.submit("behind", f"SET 'execution.checkpointing.interval' = '1 h'; {script}")
    sessions = "SELECT count(DISTINCT session) > 1 FROM seen"
    wait_until("two sessions have written", lambda: postgres.sql(sessions) == [(True,)])

    def connects():
        time.sleep(1)
        try:
            psycopg.connect(postgres.address, user="shared").close()
        except psycopg.OperationalError:
            return False
        return True

    wait_until("another client of the role connects", connects)
    job = rainstorm.job("behind")
    assert (job["state"], job["restarts"]) == ("running", 0)


@pytest.mark.variants
@pytest.mark.parametrize("guarantee", ["at-least-once", "exactly-once"])
def test_a_key_with_a_null_has_one_row(rainstorm, postgres, guarantee):
    postgres.sql("CREATE TABLE report (region text, year int, total bigint, UNIQUE (region, year))")
    target = postgres.jdbc("report", f"'sink.delivery-guarantee' = '{guarantee}'")
    rainstorm.start_cluster()
    rainstorm.sql(
        f"""CREATE TABLE orders (id int PRIMARY KEY, region text, year int, amount int);
        INSERT INTO orders VALUES (1, NULL, 1, 5), (2, NULL, 2, 10), (3, NULL, NULL, 1);
        CREATE MATERIALIZED VIEW totals AS
        SELECT region, year, sum(amount) AS total FROM orders GROUP BY region, year;
        CREATE SINK copy FROM totals {target};
        UPDATE orders SET amount = 20 WHERE id = 2; FLUSH;
        UPDATE orders SET region = 'north' WHERE id = 1"""
    )
    rows = [(None, None, 1), ("north", 1, 5), (None, 2, 20)]
    wait_until("they are equal", lambda: postgres.sql("SELECT * FROM report ORDER BY 3") == rows)


@pytest.mark.variants
@pytest.mark.parametrize("guarantee", ["at-least-once", "exactly-once"])
def test_a_unique_value_may_pass_to_another_row(rainstorm, postgres, guarantee):
    postgres.sql("CREATE TABLE seats (id int PRIMARY KEY, seat int UNIQUE, noted serial)")
    target = postgres.jdbc("seats", f"'sink.delivery-guarantee' = '{guarantee}'")
    rainstorm.start_cluster()
    rainstorm.sql(
        f"""CREATE TABLE guests (id int PRIMARY KEY, seat int);
        INSERT INTO guests SELECT n, n FROM generate_series(1, 50) AS g (n);
        CREATE SINK copy FROM guests {target}"""
    )
    noted = "SELECT id, noted FROM seats ORDER BY id"
    wait_until("the sink has written", lambda: len(postgres.sql(noted)) == 50)
    before = postgres.sql(noted)
    for step, offset in [(1, 1), (-2, -1)]:
        rainstorm.sql(f"UPDATE guests SET seat = seat + {step}")
        moved = f"SELECT count(*) FROM seats WHERE seat = id + {offset}"
        wait_until("all have moved", lambda moved=moved: postgres.sql(moved) == [(50,)])
    assert postgres.sql(noted) == before
