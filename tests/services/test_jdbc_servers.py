"""The connector `jdbc` with poolers, unusual settings, row security and the parameters of URLs."""

import subprocess

import pytest
from pgbouncer import pgbouncer

EXACTLY_ONCE = "'sink.delivery-guarantee' = 'exactly-once'"
KEY = ", PRIMARY KEY (id) NOT ENFORCED"
# Each of these changes the text of a value in the table `source`.
SETTINGS = {
    "TimeZone": "Asia/Tokyo",
    "DateStyle": "German",
    "IntervalStyle": "sql_standard",
    "extra_float_digits": "-5",
    "bytea_output": "escape",
    "array_nulls": "off",
}


def with_parameters(postgres, table, parameters, user="postgres"):
    return postgres.jdbc(table, user=user).replace("/postgres'", f"/postgres?{parameters}'")


@pytest.mark.variants
@pytest.mark.parametrize("mode", ["session", "transaction"])
def test_scans_lookups_and_writes_pass_a_pooler_whatever_the_settings(rainstorm, postgres, mode):
    postgres.sql("""CREATE TABLE source (id int PRIMARY KEY, at timestamp, instant timestamptz,
            span interval, x float8, b bytea, list text[]);
        INSERT INTO source SELECT n, timestamp '2026-02-01' + n * interval '1 s',
            timestamptz '2026-02-01 00:00Z' + n * interval '1 s', '-1 day 2 hours', n / 7.0, 'é',
            ARRAY['a', NULL] FROM generate_series(1, 20000) n""")
    columns = (
        "id INT, at TIMESTAMP(6), instant TIMESTAMP_LTZ(6), span STRING, x DOUBLE, b BYTES, "
        "list ARRAY<STRING>"
    )
    for name, value in SETTINGS.items():
        postgres.sql(f"ALTER DATABASE postgres SET {name} = '{value}'")
    # With this setting, consecutive transactions of a client get different sessions.
    with pgbouncer(postgres, f"pool_mode = {mode}", "server_round_robin = 1") as pooled:
        parts = "'scan.partition.column' = 'id', 'scan.partition.num' = '5', "
        parts += "'scan.partition.lower-bound' = '1', 'scan.partition.upper-bound' = '20000'"
        script = f"""SET 'parallelism.default' = '2';
            CREATE TABLE source ({columns}) {pooled.jdbc("source", parts)};"""
        often = "'sink.buffer-flush.max-rows' = '1'"
        sinks = {"a": ("", often), "b": (KEY, often), "c": ("", EXACTLY_ONCE)}
        sinks["d"] = (KEY, EXACTLY_ONCE)
        for name, (key, more) in sinks.items():
            postgres.sql(f"CREATE TABLE {name} (LIKE source INCLUDING ALL)")
            script += f"""CREATE TABLE {name} ({columns}{key}) {pooled.jdbc(name, more)};
                INSERT INTO {name} SELECT * FROM source WHERE at > TIMESTAMP '2026-02-01 00:00:09';
                """
        script += f"""CREATE TABLE others ({columns}) {pooled.jdbc("source")};
            SELECT COUNT(*) AS n FROM source
            JOIN others FOR SYSTEM_TIME AS OF PROCTIME() ON source.at = others.at"""
        assert rainstorm.sql(script)[-1] == {"n": 20000}
        for name in sinks:
            missing = f"SELECT count(*) FROM (TABLE source EXCEPT TABLE {name}) t"
            assert postgres.sql(f"SELECT count(*), ({missing}) FROM {name}") == [(19991, 9)], name
        # Other clients of the pool get none of our settings.
        left = "SELECT current_setting('bytea_output'), current_setting('jit'), "
        left += "coalesce(current_setting('rainstorm.p1', true), '')"
        for _ in range(8):
            assert pooled.sql(left) == [("escape", "on", "")]


def test_a_pooler_that_refuses_the_password_is_not_an_outage(rainstorm, postgres):
    with pgbouncer(postgres, "auth_type = scram-sha-256") as pooled:
        table = pooled.jdbc("t", "'password' = 'wrong'")
        assert "check 'username'" in rainstorm.error(
            f"CREATE TABLE t (id INT) {table}; SELECT * FROM t"
        )


@pytest.mark.variants
@pytest.mark.parametrize("more", ["", EXACTLY_ONCE])
def test_rows_are_appended_under_row_security(rainstorm, postgres, more):
    postgres.sql("""CREATE ROLE app LOGIN; GRANT CREATE ON SCHEMA public TO app;
        CREATE TABLE notes (number int GENERATED ALWAYS AS IDENTITY, id int, note text);
        GRANT INSERT ON notes TO app; ALTER TABLE notes ENABLE ROW LEVEL SECURITY;
        CREATE POLICY small ON notes FOR INSERT WITH CHECK (id < 10)""")
    rainstorm.sql(
        f"CREATE TABLE notes (id INT, note STRING) {postgres.jdbc('notes', more, 'app')};"
        "INSERT INTO notes VALUES (2, 'f'), (1, NULL), (2, 'f')"
    )
    rows = "SELECT id, note FROM notes ORDER BY id"
    assert postgres.sql(rows) == [(1, None), (2, "f"), (2, "f")]
    if not more:
        assert "change the policy" in rainstorm.error("INSERT INTO notes VALUES (10, 'no')")
        assert len(postgres.sql(rows)) == 3


def test_the_key_of_a_target_may_be_deferrable(rainstorm, postgres):
    postgres.sql("""CREATE TABLE t (id int PRIMARY KEY DEFERRABLE, n int);
        INSERT INTO t VALUES (1, 0), (2, 0); CREATE TABLE ids (id int UNIQUE DEFERRABLE);
        INSERT INTO ids VALUES (1)""")
    rainstorm.sql(f"""CREATE TABLE t (id INT, n INT{KEY}) {postgres.jdbc("t")};
        CREATE TABLE ids (id INT{KEY}) {postgres.jdbc("ids")};
        INSERT INTO t VALUES (2, 5), (3, 6); INSERT INTO ids VALUES (1), (2)""")
    assert postgres.sql("TABLE t ORDER BY id") == [(1, 0), (2, 5), (3, 6)]
    assert postgres.sql("TABLE ids ORDER BY id") == [(1,), (2,)]


def test_a_long_in_list_is_one_value_for_the_server_and_keeps_its_rows(rainstorm, postgres):
    postgres.sql("""CREATE TABLE t AS SELECT n AS id, 'n"' || n AS name, n + 0.996 AS price,
            date '2026-01-01' + n AS d,
            timestamp '2026-01-01 00:00:00.0007' + n * interval '1 s' AS at
        FROM generate_series(0, 999) n; ALTER DATABASE postgres SET log_statement = 'all'""")
    columns = "id INT, name STRING, price DECIMAL(10, 2), d DATE, at TIMESTAMP(3)"
    items = {
        "id": "{}",
        "name": "'n\"{}'",
        "price": "{}.00",
        "d": "DATE '2026-01-{}'",
        "at": "TIMESTAMP '2026-01-01 00:00:{}.000'",
    }
    script = f"CREATE TABLE t ({columns}) {postgres.jdbc('t')};"
    for column, item in items.items():
        values = ", ".join(item.format(n) for n in range(10, 30))
        script += f"SELECT COUNT(*) AS n FROM t WHERE {column} IN ({values}, NULL);"
    assert rainstorm.sql(script) == [{"n": 20}] * len(items)
    copies = [line for line in (postgres.data / "log").read_text().splitlines() if "COPY (" in line]
    assert len(copies) == len(items)
    for statement in copies:
        assert "unnest" in statement
        assert statement.count("current_setting") <= 3


def test_the_parameters_of_a_url_are_honoured_or_reported(rainstorm, postgres):
    postgres.sql("""CREATE SCHEMA second; CREATE VIEW second.v AS
        SELECT concat_ws(' ', current_setting('application_name'), current_setting('lock_timeout'),
            current_setting('TimeZone')) AS s""")
    parameters = (
        "ApplicationName=night+job&currentSchema=first,second&connectTimeout=20&readOnly=true"
        "&options=-c%20lock_timeout=7s%20-c%20TimeZone=CET&prepareThreshold=0"
    )
    script = f"CREATE TABLE v (s STRING) {with_parameters(postgres, 'v', parameters)};"
    result = rainstorm.attempt("sql", "-c", f"{script} SELECT * FROM v")
    assert "night job 7s UTC" in result.stdout, result.stderr
    assert "'prepareThreshold' of 'url' has no effect" in result.stderr
    assert "'timezone' in 'url' has no effect" in result.stderr
    assert "read-only" in rainstorm.error("INSERT INTO v VALUES ('a')")


def test_a_url_may_name_a_client_certificate(rainstorm, postgres):
    def openssl(arguments):
        command = ["openssl", *arguments.split()]
        subprocess.run(command, cwd=rainstorm.directory, check=True, capture_output=True)

    new = "req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes"
    for name in ("server", "app"):
        openssl(f"{new} -keyout {name}.key -out {name}.crt -subj /CN={name}")
    openssl("pkcs8 -topk8 -nocrypt -in app.key -outform DER -out app.pk8")
    for name in ("server.crt", "server.key", "app.crt"):
        postgres.write(name, (rainstorm.directory / name).read_text())
    postgres.sql("CREATE USER app SUPERUSER; CREATE TABLE t AS SELECT 1 AS id")
    postgres.write("pg_hba.conf", "hostssl all app all cert\n")
    postgres.settings += ["ssl=on", "ssl_ca_file=app.crt"]
    postgres.stop()
    postgres.start()

    def script(parameters):
        table = with_parameters(postgres, "t", f"sslmode=require&{parameters}", "app")
        return f"CREATE TEMPORARY TABLE t (id INT) {table}; SELECT * FROM t"

    for key in ("app.key", "app.pk8"):
        files = f"sslcert={rainstorm.directory}/app.crt&sslkey={rainstorm.directory}/{key}"
        assert rainstorm.sql(script(files)) == [{"id": 1}]
    assert "certificate" in rainstorm.error(script(""))


def test_a_quoted_current_schema_keeps_its_letter_case(rainstorm, postgres):
    postgres.sql('CREATE SCHEMA "Shop"; CREATE TABLE "Shop".t AS SELECT 7 AS n')
    options = postgres.jdbc("t").replace("/postgres'", "/postgres?currentSchema=%22Shop%22'")
    script = f"CREATE TEMPORARY TABLE t (n INT) {options}; SELECT n FROM t"
    assert rainstorm.sql(script) == [{"n": 7}]
