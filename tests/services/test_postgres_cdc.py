"""The connector `postgres-cdc`."""

import json
import subprocess

import psycopg
import pytest
from host import wait_until
from postgres import postgres_server

FAST = "SET 'execution.checkpointing.interval' = '200 ms';"
# It is too long and too random to stay in its row.
LARGE = "(SELECT string_agg(md5(n::text), '') FROM generate_series(1, 500) n)"
ITEMS = "id INT, n INT, note STRING, PRIMARY KEY (id) NOT ENFORCED"


def slots(postgres):
    return [name for (name,) in postgres.sql("SELECT slot_name FROM pg_replication_slots")]


def create_items(postgres, identity="DEFAULT"):
    postgres.sql(
        "CREATE TABLE items (id int PRIMARY KEY, n int, note text);"
        f"ALTER TABLE items REPLICA IDENTITY {identity};"
        f"INSERT INTO items VALUES (1, 10, {LARGE}), (2, 20, E'a\\tb\\\\'), (3, NULL, '')"
    )


def wait_for_same(rainstorm, postgres, ours, theirs=None):
    def found():
        result = rainstorm.attempt("sql", "--format", "json", "-c", ours)
        return [tuple(json.loads(line).values()) for line in result.stdout.splitlines()]

    wait_until(f"{ours} is current", lambda: found() == postgres.sql(theirs or ours))


def submit_copy(rainstorm, postgres, *flags, more=""):
    script = (
        f"{FAST} CREATE TEMPORARY TABLE items ({ITEMS}) {postgres.cdc('items', more)};"
        f"CREATE TEMPORARY TABLE copied ({ITEMS}) {postgres.jdbc('copied')};"
        "INSERT INTO copied SELECT * FROM items"
    )
    postgres.sql("CREATE TABLE IF NOT EXISTS copied (id int PRIMARY KEY, n int, note text)")
    rainstorm.submit("copy", script, *flags)


def wait_for_copy(postgres):
    query = "SELECT id, n, note FROM {} ORDER BY id"
    wait_until(
        "the copy is current",
        lambda: postgres.sql(query.format("copied")) == postgres.sql(query.format("items")),
    )


def wait_for_error(rainstorm, *words):
    error = rainstorm.wait_for_state("copy", "failed", "suspended")["error"]
    assert all(word in error for word in words), error


@pytest.mark.variants
@pytest.mark.parametrize("identity", ["DEFAULT", "FULL"])
def test_a_view_follows_every_kind_of_change(rainstorm, postgres, identity):
    create_items(postgres, identity)
    rainstorm.start_cluster()
    rainstorm.sql(
        f"{FAST} CREATE TABLE source ({ITEMS}) {postgres.cdc('items')};"
        "CREATE MATERIALIZED VIEW items AS SELECT * FROM source"
    )
    changes = [
        "SELECT 1",
        "UPDATE items SET n = n + 1; DELETE FROM items WHERE id = 3",
        "UPDATE items SET id = id + 10",
        "ALTER TABLE items ADD extra int DEFAULT 7, ALTER n TYPE bigint; UPDATE items SET n = 5",
        "INSERT INTO items SELECT n, n, 'x' FROM generate_series(100, 20000) n",
        "DELETE FROM items WHERE id > 105",
    ]
    if identity == "DEFAULT":
        changes.append("TRUNCATE items; INSERT INTO items VALUES (11, 1, 'again')")
    for change in changes:
        postgres.sql(change)
        wait_for_same(rainstorm, postgres, "SELECT id, n, note FROM items ORDER BY id")
    assert len(slots(postgres)) == 1
    rainstorm.sql("DROP MATERIALIZED VIEW items")
    wait_until("the slot is dropped", lambda: not slots(postgres))


def test_a_new_key_that_changes_in_its_first_transaction_counts_once(rainstorm, postgres):
    create_items(postgres)
    rainstorm.start_cluster()
    totals = "SELECT COUNT(*) AS c, SUM(n) AS n FROM items"
    rainstorm.sql(
        f"{FAST} CREATE TABLE items ({ITEMS}) {postgres.cdc('items')};"
        f"CREATE MATERIALIZED VIEW totals AS {totals}"
    )
    for change in [
        "INSERT INTO items VALUES (4, 1, ''); UPDATE items SET n = 2 WHERE id = 4",
        "INSERT INTO items VALUES (5, 1, ''), (6, 1, '')",
        "UPDATE items SET n = 7 WHERE id = 5",
    ]:
        postgres.sql(change)
        wait_for_same(rainstorm, postgres, "SELECT * FROM totals", totals)


def test_the_slot_advances_while_quiet_and_refuses_what_it_has_passed(rainstorm, postgres):
    create_items(postgres)
    rainstorm.start_cluster()
    submit_copy(rainstorm, postgres, more="'slot.name' = 'mine'")
    wait_for_copy(postgres)
    savepoint = rainstorm.run("savepoint", "copy").strip()
    postgres.sql("CREATE TABLE other AS SELECT generate_series(1, 10000)")
    [(end,)] = postgres.sql("SELECT pg_current_wal_lsn()::text")
    passed = f"SELECT FROM pg_replication_slots WHERE confirmed_flush_lsn >= '{end}'"
    wait_until("the slot advances", lambda: postgres.sql(f"SELECT EXISTS ({passed})") == [(True,)])
    shown = "SELECT source FROM rainstorm.sources WHERE retained_bytes >= 0"
    wait_until("the retained log is shown", lambda: rainstorm.sql(shown) == [{"source": "items"}])

    rainstorm.run("cancel", "copy")
    refused = rainstorm.attempt("submit", "copy.sql", "--from", savepoint)
    assert "has passed" in refused.stderr + rainstorm.job("copy").get("error", "")
    postgres.sql("UPDATE items SET id = 9 WHERE id = 1")
    submit_copy(rainstorm, postgres, "--restore", more="'slot.name' = 'mine'")
    wait_for_copy(postgres)

    rainstorm.run("cancel", "copy")
    idle = "SELECT count(*) FROM pg_replication_slots WHERE active"
    wait_until("the slot is free", lambda: postgres.sql(idle) == [(0,)])
    postgres.sql("SELECT pg_drop_replication_slot('mine')")
    postgres.sql("SELECT pg_create_logical_replication_slot('mine', 'pgoutput')")
    rainstorm.attempt("submit", "copy.sql", "--restore")
    wait_for_error(rainstorm, "'mine'", "created again", "without a checkpoint")
    rainstorm.run("jobs", "remove", "copy")
    assert not slots(postgres)


@pytest.mark.parametrize(
    ("identity", "change", "words"),
    [
        ("FULL", "TRUNCATE items", ["TRUNCATE", "public.items"]),
        ("FULL", "ALTER TABLE items REPLICA IDENTITY DEFAULT; DELETE FROM items", ["IDENTITY"]),
        ("DEFAULT", "ALTER TABLE items DROP note; UPDATE items SET n = 1", ["'note'"]),
        ("DEFAULT", "ALTER TABLE items ALTER n TYPE real; UPDATE items SET n = 1", ["'n'"]),
        ("DEFAULT", "ALTER TABLE items ALTER n TYPE int8; UPDATE items SET n = 1e10", ["not fit"]),
        ("DEFAULT", "DROP TABLE items", ["public.items", "dropped"]),
    ],
)
def test_a_change_that_cannot_be_followed_fails_the_job(
    rainstorm, postgres, identity, change, words
):
    create_items(postgres, identity)
    rainstorm.start_cluster()
    submit_copy(rainstorm, postgres)
    wait_for_copy(postgres)
    postgres.sql(change)
    wait_for_error(rainstorm, *words)


def test_a_wrong_setup_is_refused_with_its_remedy(rainstorm, postgres):
    def error(server, table, columns="id INT"):
        return rainstorm.error(
            f"CREATE TEMPORARY TABLE t ({columns}) {server.cdc(table)}; SELECT * FROM t"
        )

    create_items(postgres, "NOTHING")
    postgres.sql("CREATE TABLE keyless (id int)")
    assert "ALTER TABLE public.items REPLICA IDENTITY FULL" in error(postgres, "items")
    assert "no primary key" in error(postgres, "keyless")
    assert "there is no table" in error(postgres, "missing")
    assert "cannot be read as INT" in error(postgres, "items", "note INT")
    with postgres_server() as plain:
        assert "SET wal_level = logical" in error(plain, "items")
    assert not slots(postgres)
    assert not postgres.sql("SELECT pubname FROM pg_publication")


def test_joins_see_each_version_and_wait_for_the_snapshot(rainstorm, postgres):
    postgres.sql(
        "CREATE TABLE rates (id int PRIMARY KEY, rate int); INSERT INTO rates VALUES (1, 100);"
        "CREATE TABLE joined (n int, rate int); CREATE TABLE looked_up (n int, rate int)"
    )
    orders = rainstorm.directory / "orders.json"
    orders.write_text('{"n": 0, "id": 1, "ms": 1}\n')
    rainstorm.start_cluster()
    rainstorm.submit(
        "join",
        f"""{FAST}
        CREATE TABLE rates (id INT, rate INT, at TIMESTAMP_LTZ(3) METADATA FROM 'op_ts' VIRTUAL,
          WATERMARK FOR at AS at, PRIMARY KEY (id) NOT ENFORCED) {postgres.cdc("rates")};
        CREATE TABLE orders (n INT, id INT, ms BIGINT, ts AS TO_TIMESTAMP_LTZ(ms, 3),
          WATERMARK FOR ts AS ts) WITH ('connector' = 'filesystem', 'path' = '{orders}',
          'format' = 'json', 'source.follow' = 'true', 'source.monitor-interval' = '50 ms');
        CREATE TABLE joined (n INT, rate INT) {postgres.jdbc("joined")};
        CREATE TABLE looked_up (n INT, rate INT) {postgres.jdbc("looked_up")};
        EXECUTE STATEMENT SET BEGIN
        INSERT INTO joined SELECT n, rate FROM orders o
        LEFT JOIN rates FOR SYSTEM_TIME AS OF o.ts AS r ON o.id = r.id;
        INSERT INTO looked_up SELECT n, rate FROM orders o
        LEFT JOIN rates FOR SYSTEM_TIME AS OF PROCTIME() AS r ON o.id = r.id;
        END""",
    )
    wait_until("a lookup", lambda: postgres.sql("SELECT * FROM looked_up") == [(0, 100)])
    changes = ["UPDATE rates SET rate = 101", "UPDATE rates SET rate = 102", "DELETE FROM rates"]
    lines = []
    with psycopg.connect(postgres.address, autocommit=True) as session:
        for n, change in enumerate([*changes, "INSERT INTO rates VALUES (1, 104)"], 1):
            session.execute(change)
            now = "SELECT (extract(epoch FROM clock_timestamp()) * 1000)::int8, pg_sleep(0.01)"
            lines.append(json.dumps({"n": n, "id": 1, "ms": session.execute(now).fetchone()[0]}))
    in_an_hour = json.dumps({"n": 5, "id": 1, "ms": json.loads(lines[-1])["ms"] + 3_600_000})
    with orders.open("a") as file:
        file.write("\n".join([*lines, in_an_hour, ""]))
    # The fourth order is decided only because the watermark of the quiet table advances.
    expected = [(0, 100), (1, 101), (2, 102), (3, None), (4, 104)]
    wait_until("all orders", lambda: len(postgres.sql("SELECT * FROM joined")) == len(expected))
    assert postgres.sql("SELECT * FROM joined ORDER BY n") == expected
    assert len(slots(postgres)) == 1


@pytest.mark.variants
@pytest.mark.parametrize("authority", ["authority", "server"])
def test_tls_and_scram_work_and_a_select_leaves_no_slot(rainstorm, postgres, authority):
    def openssl(name, *more):
        files = ["-keyout", f"{name}.key", "-out", f"{name}.crt", "-subj", f"/CN={name}"]
        command = ["openssl", "req", "-x509", "-newkey", "rsa:2048", "-nodes", *files, *more]
        subprocess.run(command, cwd=rainstorm.directory, check=True, capture_output=True)

    openssl("authority")
    openssl("stranger")
    signed = ["-CA", "authority.crt", "-CAkey", "authority.key"]
    leaf = [*signed, "-addext", "basicConstraints=CA:FALSE"] if authority == "authority" else []
    openssl("server", *leaf, "-addext", "subjectAltName=IP:127.0.0.1")
    for name in ("server.crt", "server.key"):
        postgres.write(name, (rainstorm.directory / name).read_text())
    create_items(postgres)
    # Version 13 stores passwords for MD5 by default.
    postgres.sql("""SET password_encryption = 'scram-sha-256';
        CREATE USER app SUPERUSER PASSWORD 'open sesame'""")
    postgres.write("pg_hba.conf", "hostssl all app all scram-sha-256\nhost all postgres all trust")
    postgres.settings.append("ssl=on")
    postgres.stop()
    postgres.start()

    def script(connector, password, trusted):
        more = (
            f"'password' = '{password}', 'sslmode' = 'verify-full', "
            f"'sslrootcert' = '{rainstorm.directory}/{trusted}.crt'"
        )
        return (
            f"CREATE TEMPORARY TABLE t (id INT, PRIMARY KEY (id) NOT ENFORCED) "
            f"{connector('items', more, 'app')}; SELECT t.id FROM (VALUES (2)) AS one (id) "
            "JOIN t FOR SYSTEM_TIME AS OF PROCTIME() ON one.id = t.id"
        )

    rainstorm.environment["PASSWORD"] = "open sesame"
    for connector in (postgres.cdc, postgres.jdbc):
        assert rainstorm.sql(script(connector, "{{env:PASSWORD}}", authority)) == [{"id": 2}]
        assert "'password'" in rainstorm.error(script(connector, "wrong", authority))
        assert "TLS failed" in rainstorm.error(script(connector, "open sesame", "stranger"))
    wait_until("no slot is left", lambda: not slots(postgres))
