"""After any change on the server, a view over `postgres-cdc` is right or fails with the cause.

Each test changes many tables at once, each of which has its own view.
"""

import shutil
import subprocess

import pytest
from host import free_ports, wait_until
from postgres import VERSION, postgres_server

COLUMNS = "id INT, n INT, mood STRING, PRIMARY KEY (id) NOT ENFORCED"
ROWS = "INSERT INTO {t} VALUES (1, 10, 'sad'), (11, 110, 'sad')"
PLAIN = f"CREATE TABLE {{t}} (id int PRIMARY KEY, n int, mood {{t}}_mood); {ROWS}"
PARTED = (
    "CREATE TABLE {t} (id int PRIMARY KEY, n int, mood {t}_mood) PARTITION BY RANGE (id);"
    "CREATE TABLE {t}_a PARTITION OF {t} FOR VALUES FROM (0) TO (10);"
    "CREATE TABLE {t}_b PARTITION OF {t} FOR VALUES FROM (10) TO (20);"
    f"CREATE TABLE {{t}}_empty PARTITION OF {{t}} FOR VALUES FROM (90) TO (99); {ROWS}"
)
FULL = PARTED + "".join(
    f"; ALTER TABLE {{t}}{it} REPLICA IDENTITY FULL" for it in ["", "_a", "_b", "_empty"]
)
FED = PLAIN + "; CREATE PUBLICATION {t}_feed FOR TABLE {t}"
ALL = PLAIN + "; CREATE PUBLICATION {t}_feed FOR ALL TABLES"
NEW = "CREATE TABLE {t}_c PARTITION OF {t} FOR VALUES FROM (20) TO (30)"
LIKE = "CREATE TABLE {t}_c (LIKE {t} INCLUDING ALL)"
ATTACH = "ALTER TABLE {t} ATTACH PARTITION {t}_c FOR VALUES FROM (20) TO (30)"
FILL = "INSERT INTO {t}_c VALUES (21, 1, 'sad')"
WRITE = "UPDATE {t} SET n = n + 1"

# The name, the table, the transactions, and the words of the error.
LOSSES = [
    ("replaced", PLAIN, ["ALTER TABLE {t} DROP n, ADD n int DEFAULT 5"], "column 'n'"),
    ("computed", PLAIN, ["ALTER TABLE {t} ALTER n TYPE int USING n * 2"], "column 'n'"),
    ("relabelled", PLAIN, ["ALTER TYPE {t}_mood RENAME VALUE 'sad' TO 'blue'"], "column 'mood'"),
    (
        "swapped",
        PLAIN,
        [
            f"ALTER TABLE {{t}} RENAME n TO m; ALTER TABLE {{t}} ADD n int DEFAULT 0; {WRITE};"
            "ALTER TABLE {t} DROP n; ALTER TABLE {t} RENAME m TO n"
        ],
        "column 'n'",
    ),
    ("not_full", FULL, [NEW, FILL, WRITE], "not_full_c REPLICA IDENTITY FULL"),
    ("dropped", PARTED, ["DROP TABLE {t}_a"], "partition dropped_a"),
    ("brief", PARTED, [f"{NEW}; {FILL}; DROP TABLE {{t}}_c"], "brief_c"),
    ("attached", PARTED, [LIKE, FILL, ATTACH], "partition attached_c"),
    ("loaded", PARTED, [f"{LIKE}; {FILL}; {ATTACH}"], "partition loaded_c"),
    ("emptied", PARTED, ["TRUNCATE {t}_a"], "partition emptied_a"),
    (
        "reloaded",
        PARTED,
        ["TRUNCATE {t}_a; INSERT INTO {t} VALUES (2, 1); ANALYZE {t}"],
        "reloaded_a",
    ),
    (
        "vacuumed",
        PARTED,
        ["TRUNCATE {t}_a", "INSERT INTO {t} VALUES (2, 1)", "VACUUM FULL ANALYZE {t}_a"],
        "vacuumed_a",
    ),
    (
        "left_out",
        FED,
        [
            f"ALTER PUBLICATION {{t}}_feed DROP TABLE {{t}}; {WRITE};"
            "ALTER PUBLICATION {t}_feed ADD TABLE {t}"
        ],
        "left_out_feed",
    ),
    (
        "narrowed",
        FED,
        [
            f"ALTER PUBLICATION {{t}}_feed SET (publish = 'insert'); {WRITE};"
            "ALTER PUBLICATION {t}_feed SET (publish = 'insert, update, delete, truncate')"
        ],
        "narrowed_feed",
    ),
    (
        "unlogged",
        ALL,
        [f"ALTER TABLE {{t}} SET UNLOGGED; {WRITE}; ALTER TABLE {{t}} SET LOGGED"],
        "UNLOGGED",
    ),
]
MAINTENANCE = ["VACUUM FULL {t}", "CREATE INDEX ON {t} (n)", "VACUUM FREEZE ANALYZE {t}"]
HARMLESS = [
    ("required", PLAIN, ["ALTER TABLE {t} ALTER n SET NOT NULL", *MAINTENANCE]),
    ("kept_parts", FULL, MAINTENANCE),
    ("added", PARTED, ["ALTER TABLE {t} ADD extra float DEFAULT random()"]),
    ("wider", PARTED, ["ALTER TABLE {t} ALTER n TYPE bigint", "ALTER TYPE {t}_mood ADD VALUE 'x'"]),
    ("migrated", PLAIN, ["ALTER TABLE {t} ALTER id TYPE bigint, ALTER n SET NOT NULL"]),
    ("grown", FULL, [NEW, "ALTER TABLE {t}_c REPLICA IDENTITY FULL", FILL]),
    ("extended", PARTED, [LIKE, f"{ATTACH}; {FILL}"]),
    ("cleared", PARTED, ["TRUNCATE {t}", ROWS]),
    ("shared", FED, ["CREATE TABLE {t}_b ()", "ALTER PUBLICATION {t}_feed ADD TABLE {t}_b"]),
]


def create_views(rainstorm, postgres, tables):
    """Creates each table, and a view of it with the name `v_NAME`."""
    rainstorm.slots = len(tables) + 1
    rainstorm.start_cluster()
    # Each checkpoint of each view takes CPU time, also while its table is idle.
    seconds = 0.3 if len(tables) == 1 else 2
    for name, create, *_ in tables:
        postgres.sql(f"CREATE TYPE {name}_mood AS ENUM ('sad'); {create.format(t=name)}")
        more = f"'debezium.publication.name' = '{name}_feed'" if "_feed" in create else ""
        rainstorm.sql(
            "SET 'parallelism.default' = '1';"
            f"CREATE TABLE {name} ({COLUMNS}) {postgres.cdc(name, more)};"
            f"CREATE MATERIALIZED VIEW v_{name} FRESHNESS = INTERVAL '{seconds}' SECOND "
            f"AS SELECT * FROM {name};"
        )


def errors(rainstorm):
    rows = rainstorm.sql("SELECT name, error FROM rainstorm.materialized_views")
    return {row["name"].removeprefix("v_"): row["error"] for row in rows if row.get("error")}


def is_right(rainstorm, postgres, name):
    ours = rainstorm.sql(f"SELECT id, n, mood FROM v_{name} ORDER BY id")
    theirs = postgres.sql(f"SELECT id, n, mood FROM {name} ORDER BY id")
    return [tuple(row.values()) for row in ours] == theirs


def alter_views(rainstorm, postgres, tables, action):
    rainstorm.sql("".join(f"ALTER MATERIALIZED VIEW v_{it[0]} {action};" for it in tables))
    if action == "SUSPEND":
        active = "SELECT slot_name FROM pg_replication_slots WHERE active"
        wait_until("the slots are free", lambda: not postgres.sql(active))


@pytest.mark.long
@pytest.mark.variants
@pytest.mark.parametrize("is_suspended", [False, True])
def test_a_view_is_right_or_names_the_change(rainstorm, postgres, is_suspended):
    postgres.settings += ["max_replication_slots=30", "max_wal_senders=30"]
    postgres.stop()
    postgres.start()
    tables = LOSSES + HARMLESS
    create_views(rainstorm, postgres, tables)
    if is_suspended:
        alter_views(rainstorm, postgres, tables, "SUSPEND")
    for name, _, transactions, *_ in tables:
        for transaction in transactions:
            postgres.sql(transaction.format(t=name))
    for name, *_ in HARMLESS:
        # One of the two partitions keeps its old row.
        postgres.sql(f"{WRITE.format(t=name)} WHERE id > 1")
    postgres.sql(WRITE.format(t="replaced"))
    if is_suspended:
        alter_views(rainstorm, postgres, tables, "RESUME")

    expected = {name: words for name, _, _, words in LOSSES}
    found = {}

    def have_failed():
        found.update(errors(rainstorm))
        return all(words in found.get(name, "") for name, words in expected.items())

    try:
        wait_until("each loss is named", have_failed, 60)
    finally:
        print(found)
    for name, *_ in HARMLESS:
        wait_until(f"{name} is right", lambda name=name: is_right(rainstorm, postgres, name), 60)
    assert errors(rainstorm).keys() <= expected.keys()
    # The update that followed the change has not been committed.
    assert rainstorm.sql("SELECT SUM(n) AS n FROM v_replaced") == [{"n": 120}]
    rainstorm.sql("REFRESH MATERIALIZED VIEW v_replaced")
    assert is_right(rainstorm, postgres, "replaced")


def write_and_wait(rainstorm, postgres):
    postgres.sql(WRITE.format(t="items"))
    wait_until("the view is right", lambda: is_right(rainstorm, postgres, "items"))


@pytest.mark.parametrize("lost", ["a change", "a quiet period"])
def test_a_server_that_was_restored_from_a_copy_is_refused(rainstorm, postgres, lost):
    tables, copy = [("items", PLAIN)], rainstorm.directory / "copy"
    filler = "CREATE TABLE filler AS SELECT generate_series(1, {})"
    create_views(rainstorm, postgres, tables)
    write_and_wait(rainstorm, postgres)
    postgres.stop("immediate")
    subprocess.run(["cp", "-a", postgres.data, copy], check=True)
    postgres.start()
    postgres.sql(filler.format(10_000))
    if lost == "a change":
        write_and_wait(rainstorm, postgres)
    [(end,)] = postgres.sql("SELECT pg_current_wal_lsn()::text")
    passed = f"SELECT 1 FROM pg_replication_slots WHERE confirmed_flush_lsn >= '{end}'"
    wait_until("the slot advances", lambda: postgres.sql(passed))
    alter_views(rainstorm, postgres, tables, "SUSPEND")

    postgres.stop("fast")
    shutil.rmtree(postgres.data)
    subprocess.run(["cp", "-a", copy, postgres.data], check=True)
    postgres.start()
    if lost == "a quiet period":
        postgres.sql("DELETE FROM items WHERE id = 1")
    postgres.sql(filler.format(100_000))
    assert postgres.sql(f"SELECT pg_current_wal_lsn() > '{end}'") == [(True,)]
    for _ in range(2):
        alter_views(rainstorm, postgres, tables, "RESUME")
        wait_until("it is refused", lambda: "from a copy" in errors(rainstorm).get("items", ""))
        alter_views(rainstorm, postgres, tables, "SUSPEND")
    assert not postgres.sql(passed)
    rainstorm.sql("REFRESH MATERIALIZED VIEW v_items")
    write_and_wait(rainstorm, postgres)


def wait_for_a_missing_standby(rainstorm, postgres):
    def require(slots):
        postgres.sql(f"ALTER SYSTEM SET synchronized_standby_slots = '{slots}'")
        postgres.sql("SELECT pg_reload_conf()")

    postgres.sql("SELECT pg_create_physical_replication_slot('missing', true)")
    require("missing")

    def is_reported():
        postgres.sql(WRITE.format(t="items"))
        return "synchronized_standby_slots" in errors(rainstorm).get("items", "")

    wait_until("the view names the standby", is_reported, 60)
    require("standby")
    write_and_wait(rainstorm, postgres)
    wait_until("the view has no error", lambda: not errors(rainstorm), 60)


def test_a_view_resumes_on_a_promoted_standby(rainstorm):
    settings = ("wal_level=logical", "fsync=off", "hot_standby_feedback=on")
    with postgres_server(*settings, version=max(VERSION, 18)) as primary:
        create_views(rainstorm, primary, [("items", PLAIN)])
        primary.sql("SELECT pg_create_physical_replication_slot('standby', true)")
        copy = rainstorm.directory / "standby"
        backup = ["-d", primary.address, "-D", copy, "-S", "standby", "-R", "-N", "-c", "fast"]
        subprocess.run([primary.programs / "pg_basebackup", *backup], check=True)
        with postgres_server(*settings, f"port={free_ports(1)[0]}", stored=copy) as standby:

            def is_synchronized():
                # The slot is copied only once it has passed the last transaction, so write none.
                primary.sql("SELECT pg_log_standby_snapshot()")
                return standby.sql("SELECT pg_sync_replication_slots()") and standby.sql(
                    "SELECT 1 FROM pg_replication_slots WHERE NOT temporary"
                )

            wait_until("the standby has the slot", is_synchronized)
            write_and_wait(rainstorm, primary)
            wait_for_a_missing_standby(rainstorm, primary)
            primary.stop("fast")
            standby.sql("SELECT pg_promote()")
            standby.stop("fast")
            standby.port = primary.port
            standby.settings.append(f"port={primary.port}")
            standby.start()
            write_and_wait(rainstorm, standby)
