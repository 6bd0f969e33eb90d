"""The connector `mysql-cdc`, as a single table and as a shared source."""

import subprocess
from contextlib import closing, suppress
from datetime import UTC, date, datetime, time
from decimal import Decimal

import psycopg
import pymysql
import pytest
from database import Database
from host import wait_until
from mysql import PASSWORD, USER, VERSION, mysql_server
from program import Rainstorm
from transfers import Upstream, run_transfers

FAST = "SET 'execution.checkpointing.interval' = '100 ms'"
# How many seconds a test waits for rows or a state.
PATIENCE = 90
SHUTDOWN, DEADLOCK, INTERRUPTED = 1053, 1213, 1317
ITEMS = """CREATE TABLE items (id int PRIMARY KEY, n int, note varchar(9));
    INSERT INTO items VALUES (1, 10, 'a'), (2, 20, 'b'), (3, NULL, '')"""
DOCUMENT = '{"b": [1, 2.0, -70000, 1e20, true, null], "aa": "é\\n"}'
# The type in MySQL, a value, the type in Rainstorm, and the value there.
TYPES = [
    ("tinyint(1)", "1", "BOOLEAN", True),
    ("tinyint", "-128", "TINYINT", -128),
    ("tinyint unsigned", "255", "SMALLINT", 255),
    ("smallint unsigned", "65535", "INT", 65535),
    ("mediumint", "-8388608", "INT", -8388608),
    ("int unsigned", "4294967295", "BIGINT", 2**32 - 1),
    ("bigint unsigned", "18446744073709551615", "DECIMAL(20, 0)", 2**64 - 1),
    ("year", "0", "INT", 0),
    ("bit(1)", "0", "BOOLEAN", False),
    ("bit(9)", "257", "BYTES", b"\1\1"),
    ("decimal(10, 2)", "-0.05", "DECIMAL(10, 2)", Decimal("-0.05")),
    ("decimal(65, 2)", "-" + "9" * 63, "STRING", "-" + "9" * 63 + ".00"),
    ("float", "1.2345678", "FLOAT", 1.2345678),
    ("double", "0.1", "DOUBLE", 0.1),
    ("date", "'1000-01-01'", "DATE", date(1000, 1, 1)),
    ("date", "'0000-00-00'", "DATE", None),
    ("time(2)", "'01:02:03.25'", "TIME", time(1, 2, 3, 250000)),
    ("time(4)", "'-838:00:00.0001'", "STRING", "-838:00:00.0001"),
    ("datetime", "'2024-00-00'", "TIMESTAMP(3)", None),
    (
        "datetime(6)",
        "'1969-12-31 0:0:0.000001'",
        "TIMESTAMP(6)",
        datetime(1969, 12, 31, 0, 0, 0, 1),
    ),
    ("timestamp", "'2024-01-01 02:00'", "TIMESTAMP_LTZ(3)", datetime(2024, 1, 1, tzinfo=UTC)),
    ("char(99)", "'é😀  '", "STRING", "é😀"),
    ("varchar(300) CHARSET latin1", "'€é '", "STRING", "€é "),
    ("text", "REPEAT('x', 300)", "STRING", "x" * 300),
    ("binary(3)", "'a'", "BYTES", b"a\0\0"),
    ("blob", "X'00ff'", "BYTES", b"\0\xff"),
    ("enum('a', 'it''s')", "2", "STRING", "it's"),
    ("set('a', 'b', 'c')", "'c,a'", "STRING", "a,c"),
    ("json", "'" + DOCUMENT.replace("\\", "\\\\") + "'", "STRING", DOCUMENT),
    ("json", "JSON_ARRAY(1.50, DATE '2024-01-02')", "STRING", '[1.50, "2024-01-02"]'),
    ("point", "POINT(0, 0)", "BYTES", b"\0\0\0\0\1\1" + bytes(19)),
    ("int AS (id * 0 + 7)", "DEFAULT", "INT", 7),
]


class Client:
    """A session of a cluster that reads from a server."""

    def __init__(self, rainstorm, mysql):
        self.mysql, self.database = mysql, Database(rainstorm)
        self.connect()

    def connect(self):
        self.connection = self.database.connect()
        self.sql(FAST)

    def sql(self, text):
        cursor = self.connection.execute(text)
        return list(cursor) if cursor.description else []

    def error(self, text):
        with pytest.raises(psycopg.Error) as raised:
            self.sql(text)
        return str(raised.value)

    def wait_for_rows(self, query, expected):
        found = None

        def is_current():
            nonlocal found
            try:
                found = sorted(self.sql(query), key=str)
            except psycopg.Error as error:
                found = error
            return found == sorted(expected, key=str)

        with suppress(TimeoutError):
            wait_until("the rows are current", is_current, PATIENCE)
        assert found == sorted(expected, key=str)

    def wait_for_same(self, ours, theirs):
        self.wait_for_rows(f"SELECT * FROM {ours}", self.mysql.sql(f"SELECT * FROM {theirs}"))

    def wait_for_text(self, query, text):
        with suppress(TimeoutError):
            wait_until(text, lambda: text in " ".join(map(str, sum(self.sql(query), ()))), PATIENCE)
        assert text in " ".join(map(str, sum(self.sql(query), ())))

    def states(self):
        """Returns the state and the error of each table of the sources, by its name in MySQL."""
        return {it[2].removeprefix("shop."): (it[3], it[6]) for it in self.sql("SHOW SOURCES")}

    def wait_for_state(self, table, state, error=""):
        with suppress(TimeoutError):
            wait_until(f"{table} is {state}", lambda: self.states()[table][0] == state, PATIENCE)
        found = self.states()[table]
        assert found[0] == state and error in (found[1] or ""), found

    def stop(self):
        self.connection.close()
        self.database.rainstorm.close()

    def start(self):
        self.database.start()
        self.connect()


@pytest.fixture
def client(rainstorm, mysql):
    client = Client(rainstorm, mysql)
    yield client
    client.connection.close()


def test_every_type_is_the_same_from_the_copy_and_from_the_log(client, mysql):
    def columns(part):
        return ", ".join(f"c{number} {it[part]}" for number, it in enumerate(TYPES))

    def insert(number):
        values = ", ".join(it[1] for it in TYPES)
        session = "SET sql_mode = '', time_zone = '+02:00'"
        mysql.sql(f"{session}; INSERT INTO t VALUES ({number}, {values})")

    # Without a key, a deletion must equal the copied row in every value.
    mysql.sql(f"CREATE TABLE t (id int, {columns(0)}); SET GLOBAL time_zone = '-05:00'")
    insert(1)
    client.sql(f"CREATE SOURCE shop {mysql.source()} FOR ALL TABLES")
    client.sql(f"CREATE TABLE t (id INT, {columns(2)}) {mysql.cdc('t')}")
    client.sql("CREATE MATERIALIZED VIEW declared AS SELECT * FROM t")
    inferred, declared = ([it[:2] for it in client.sql(f"DESCRIBE {t}")] for t in ("shop.t", "t"))
    assert inferred == declared
    insert(2)
    row = tuple(it[3] for it in TYPES)
    for relation in ("shop.t", "declared"):
        client.wait_for_rows(f"SELECT * FROM {relation}", [(1, *row), (2, *row)])
    mysql.sql("DELETE FROM t WHERE id = 1")
    for relation in ("shop.t", "declared"):
        client.wait_for_rows(f"SELECT * FROM {relation}", [(2, *row)])


def test_a_server_that_cannot_be_read_is_refused_with_the_remedy(client, mysql):
    mysql.sql(ITEMS)
    create = f"CREATE SOURCE shop {mysql.source()} FOR ALL TABLES"
    for variable, wrong, right in [
        ("binlog_format", "MIXED", "ROW"),
        ("binlog_row_image", "MINIMAL", "FULL"),
        ("binlog_row_metadata", "MINIMAL", "FULL"),
        ("binlog_row_value_options", "PARTIAL_JSON", "''"),
    ]:
        mysql.sql(f"SET GLOBAL {variable} = {wrong}")
        assert f"SET PERSIST {variable} = {right}" in client.error(create)
        mysql.sql(f"SET GLOBAL {variable} = {right}")
    mysql.sql("SET GLOBAL gtid_mode = ON_PERMISSIVE")
    assert "--gtid-mode=ON" in client.error(create)
    client.sql(f"CREATE TABLE items (id INT) {mysql.cdc('items')}")
    assert "--gtid-mode=ON" in client.error("CREATE MATERIALIZED VIEW v AS SELECT * FROM items")
    mysql.sql(f"SET GLOBAL gtid_mode = ON; REVOKE REPLICATION SLAVE ON *.* FROM {USER}")
    assert "GRANT REPLICATION SLAVE, REPLICATION CLIENT" in client.error(create)
    denied = client.error(create.replace(PASSWORD, "hunter2"))
    assert "check 'username' and 'password'" in denied and "hunter2" not in denied
    assert client.sql("SHOW SOURCES") == []


def test_a_login_checks_the_certificate_and_may_use_a_secret(client, mysql, tmp_path):
    command = """openssl req -x509 -newkey rsa:2048 -nodes -keyout key.pem -out cert.pem
        -subj /CN=mysql -addext subjectAltName=IP:127.0.0.1 -addext basicConstraints=CA:FALSE"""
    subprocess.run(command.split(), cwd=tmp_path, check=True, capture_output=True)
    mysql.sql(f"""{ITEMS}; ALTER USER {USER} REQUIRE SSL; SET GLOBAL ssl_ca = NULL,
        GLOBAL ssl_cert = '{tmp_path}/cert.pem', GLOBAL ssl_key = '{tmp_path}/key.pem';
        ALTER INSTANCE RELOAD TLS""")
    client.sql(f"CREATE SECRET shop AS '{PASSWORD}'")

    def create(mode, more=""):
        options = mysql.source(f"'jdbc.properties.sslMode' = '{mode}'{more}", "{{secret:shop}}")
        return f"CREATE SOURCE shop {options} FOR ALL TABLES"

    assert "Access denied" in client.error(create("DISABLED"))
    assert "invalid peer certificate" in client.error(create("VERIFY_IDENTITY"))
    client.sql(create("VERIFY_IDENTITY", f", 'ssl-ca' = '{tmp_path}/cert.pem'"))
    client.wait_for_same("shop.items", "items")


def test_tables_whose_changes_the_log_omits_are_skipped(client, mysql):
    cascade = "FOREIGN KEY (id) REFERENCES items (id) ON DELETE CASCADE"
    mysql.sql(f"""{ITEMS}; CREATE TABLE child (id int, {cascade}); CREATE TABLE later (id int);
        CREATE TABLE old (id int) ENGINE = MyISAM;
        INSERT INTO child VALUES (1); INSERT INTO later VALUES (1)""")
    client.sql(f"CREATE SOURCE shop {mysql.source()} FOR ALL TABLES")
    client.wait_for_state("old", "skipped", "ENGINE = InnoDB")
    mysql.sql(f"ALTER TABLE later ADD {cascade}; DELETE FROM items WHERE id = 1")
    client.wait_for_same("shop.items", "items")
    client.wait_for_rows("SELECT * FROM shop.child UNION ALL SELECT * FROM shop.later", [])
    if tuple(map(int, VERSION.split("."))) >= (9, 6):
        return
    assert "items" in client.error(f"CREATE SOURCE orphan {mysql.source()} FOR TABLES (child)")
    client.sql(f"CREATE TABLE child (id INT) {mysql.cdc('child')}")
    assert "ON DELETE CASCADE" in client.error("CREATE MATERIALIZED VIEW v AS SELECT * FROM child")


def test_a_source_follows_rows_keys_and_added_columns(client, mysql):
    # The copy of `large` has two ranges, and the order of its key is not that of the bytes.
    mysql.sql(f"""{ITEMS}; SET cte_max_recursion_depth = 99999;
        CREATE TABLE large (size enum('s', 'm', 'l'), name varchar(9), PRIMARY KEY (size, name));
        INSERT INTO large WITH RECURSIVE n (i) AS (SELECT 1 UNION SELECT i + 1 FROM n LIMIT 25000)
        SELECT IF(i < 9, 3, 2), CONCAT(ELT(i % 3 + 1, 'a', 'B', 'é'), i) FROM n""")
    client.sql(f"CREATE SOURCE shop {mysql.source()} FOR ALL TABLES")
    client.sql("CREATE MATERIALIZED VIEW copied AS SELECT * FROM shop.items")
    mysql.sql("UPDATE large SET name = 'A3' WHERE name = 'a3'")
    client.wait_for_same("shop.large", "large")
    for change in [
        "UPDATE items SET id = id + 10, n = n + 1; DELETE FROM items WHERE id = 13",
        "SET binlog_transaction_compression = ON; UPDATE items SET note = 'zstd'",
        "XA START 'x'; UPDATE items SET n = 0; XA END 'x'; XA COMMIT 'x' ONE PHASE",
        "TRUNCATE items; INSERT INTO items VALUES (4, 40, 'd')",
        "ALTER TABLE items MODIFY note varchar(300), ADD INDEX (n); UPDATE items SET note = 'e'",
        "ALTER TABLE items ADD added int DEFAULT 7",
    ]:
        mysql.sql(change)
        client.wait_for_same("shop.items", "items")
    mysql.sql("ALTER TABLE items ADD other int FIRST; UPDATE items SET other = 1, n = 2")
    client.wait_for_rows("SELECT id, n, added, other FROM shop.items", [(4, 2, 7, 1)])
    client.wait_for_rows("SELECT * FROM copied", [(4, 2, "e")])
    lag = "SELECT value < 2 FROM rainstorm.metrics WHERE name = 'rainstorm_source_lag_seconds'"
    client.wait_for_rows(lag, [(True,)])


def test_a_change_that_the_log_does_not_describe_copies_its_table_again(client, mysql):
    mysql.sql(f"{ITEMS}; CREATE TABLE other (id int PRIMARY KEY)")
    client.sql(f"CREATE SOURCE shop {mysql.source()} FOR ALL TABLES")
    client.sql("CREATE MATERIALIZED VIEW total AS SELECT SUM(n) AS n FROM shop.items")
    update = "UPDATE items SET n = COALESCE(n, 0) + 1"
    swap = "CREATE TABLE new LIKE items; RENAME TABLE items TO old, new TO items"
    trigger = """CREATE TRIGGER raising AFTER INSERT ON other FOR EACH ROW
        UPDATE items SET n = n + 1; SET binlog_format = STATEMENT"""
    changes = [
        f"ALTER TABLE items DROP n, ADD n int; {update}",
        f"ALTER TABLE items MODIFY n bigint; {update}",
        f"SET binlog_row_image = MINIMAL; {update}",
        f"XA START 'x'; {update}; XA END 'x'; XA PREPARE 'x'; XA COMMIT 'x'",
        f"{swap}; INSERT INTO items (id, n) VALUES (9, 99)",
        f"SET binlog_format = STATEMENT; {update}",
        trigger,
    ]
    for number, change in enumerate(changes):
        mysql.sql(f"{change}; SET binlog_row_image = FULL; INSERT INTO other VALUES ({number})")
        client.sql("FLUSH SOURCE shop")
        assert client.sql("SELECT * FROM total") == mysql.sql("SELECT SUM(n) FROM items"), change
        assert client.sql("SELECT COUNT(*) FROM shop.other") == [(number + 1,)]


def test_a_table_has_metadata_rejects_rows_and_fails_on_truncate(client, mysql):
    mysql.sql(f"{ITEMS}; INSERT INTO items VALUES (4, 1000, 'large')")
    skips, latest = "'on-error' = 'skip'", "'scan.startup.mode' = 'latest-offset'"
    client.sql(f"""CREATE TABLE items (N TINYINT, id BIGINT,
        at TIMESTAMP_LTZ(3) METADATA FROM 'op_ts', name STRING METADATA FROM 'table_name')
        {mysql.cdc("items", skips)}""")
    client.sql(f"CREATE TABLE news (id INT) {mysql.cdc('items', latest)}")
    client.sql("CREATE MATERIALIZED VIEW small AS SELECT id, n FROM items")
    client.sql("""CREATE MATERIALIZED VIEW inserted AS SELECT id, name FROM items
        WHERE id = 5 AND EXTRACT(YEAR FROM at) > 2000""")
    client.sql("CREATE MATERIALIZED VIEW added AS SELECT * FROM news")
    client.wait_for_rows("SELECT * FROM small", [(1, 10), (2, 20), (3, None)])
    mysql.sql("ALTER TABLE items ADD unread int FIRST; INSERT INTO items (id, n) VALUES (5, 50)")
    client.wait_for_rows("SELECT * FROM inserted", [(5, "items")])
    client.wait_for_rows("SELECT * FROM added", [(5,)])
    client.sql("DROP MATERIALIZED VIEW added; DROP MATERIALIZED VIEW inserted")
    mysql.sql("UPDATE items SET n = IF(id = 4, 40, 1000) WHERE id IN (1, 4)")
    client.wait_for_rows("SELECT * FROM small", [(2, 20), (3, None), (4, 40), (5, 50)])
    mysql.sql("TRUNCATE items; INSERT INTO items (id, n) VALUES (6, 60)")
    client.wait_for_text("SELECT * FROM rainstorm.materialized_views", "TRUNCATE has removed rows")
    client.sql("REFRESH MATERIALIZED VIEW small")
    client.wait_for_rows("SELECT * FROM small", [(6, 60)])


def create_both(client, mysql):
    """Reads `items` through a source, and as a table into the view `declared`."""
    mysql.sql(ITEMS)
    client.sql(f"CREATE SOURCE shop {mysql.source()} FOR TABLES (items)")
    client.sql(f"CREATE TABLE items (id INT, n INT, note STRING) {mysql.cdc('items')}")
    client.sql("CREATE MATERIALIZED VIEW declared AS SELECT * FROM items")


def change_and_wait(client, mysql):
    mysql.sql("UPDATE items SET n = n + 1")
    client.wait_for_same("shop.items", "items")
    client.wait_for_same("declared", "items")


def test_readers_resume_after_restarts_but_not_after_their_log_is_purged(client, mysql):
    views = "SELECT * FROM rainstorm.materialized_views"
    create_both(client, mysql)
    mysql.crash()
    client.wait_for_state("items", "waiting")
    client.wait_for_text(views, "cannot connect to MySQL")
    mysql.start()
    change_and_wait(client, mysql)

    client.stop()
    mysql.purge()
    mysql.sql("DELETE FROM items WHERE id = 1")
    client.start()
    change_and_wait(client, mysql)

    client.stop()
    mysql.sql("DELETE FROM items WHERE id = 2")
    mysql.purge()
    client.start()
    client.wait_for_state("items", "failed", "has purged the binary log")
    client.wait_for_text(views, "has purged the binary log")
    client.sql("ALTER SOURCE shop REFRESH")
    client.sql("REFRESH MATERIALIZED VIEW declared")
    change_and_wait(client, mysql)


def test_a_source_continues_on_a_replica_once_that_has_its_transactions(client, mysql):
    mysql.sql(ITEMS)
    client.sql(f"CREATE SOURCE shop {mysql.source()} FOR ALL TABLES")
    with mysql_server("--server-id=2", "--log-replica-updates=OFF") as replica:
        # The source keeps the option, also if the statement reports that it fails with it.
        with suppress(psycopg.Error):
            client.sql(f"ALTER SOURCE shop SET ('port' = '{replica.port}')")
        client.wait_for_state("items", "failed", "the server lacks the transactions")
        replica.sql(f"""CHANGE REPLICATION SOURCE TO SOURCE_HOST = '127.0.0.1',
            SOURCE_USER = 'root', SOURCE_PORT = {mysql.port}, SOURCE_AUTO_POSITION = 1""")
        assert "--log-replica-updates=ON" in client.error(
            f"CREATE SOURCE other {replica.source()} FOR ALL TABLES"
        )
        replica.stop()
        replica.start("--server-id=2")
        mysql.sql("UPDATE items SET n = 0")
        client.wait_for_same("shop.items", "items")
        mysql.crash()
        replica.sql("STOP REPLICA; DELETE FROM items WHERE id = 1")
        client.wait_for_rows("SELECT id FROM shop.items", [(2,), (3,)])


def test_a_restored_cluster_continues_to_read(client, mysql, rainstorm, tmp_path_factory):
    create_both(client, mysql)
    saved = str(rainstorm.directory / "saved")
    rainstorm.run("backup", saved)
    change_and_wait(client, mysql)
    client.stop()
    with closing(Rainstorm(rainstorm.binary, tmp_path_factory.mktemp("restored"))) as restored:
        result = restored.attempt("restore", saved, "--data", "m1")
        assert result.returncode == 0 and "slot" not in result.stderr, result.stderr
        with closing((copy := Client(restored, mysql)).connection):
            change_and_wait(copy, mysql)


@pytest.mark.long
def test_ten_views_agree_under_faults_and_schema_changes(rainstorm, mysql):
    def sql(text):
        try:
            return mysql.sql(text if text.startswith("SELECT") else f"BEGIN; {text}; COMMIT")
        except pymysql.OperationalError as error:
            # PyMySQL has this class for most mistakes too. From 2000 on, the connection has failed.
            assert error.args[0] in (SHUTDOWN, DEADLOCK, INTERRUPTED) or error.args[0] >= 2000
            raise

    faults = [
        ("crash MySQL", lambda: (mysql.crash(), mysql.start())),
        ("cut the connections", mysql.cut_connections),
        ("restart MySQL", lambda: (mysql.stop(), mysql.start())),
    ]
    errors = (pymysql.OperationalError, pymysql.InterfaceError)
    upstream = Upstream(sql, mysql.source(), errors, faults, unprovable="int NOT NULL DEFAULT 3")
    run_transfers(upstream, rainstorm)
