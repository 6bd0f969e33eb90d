"""The items of an entry: what a cluster does before it is stopped, and what it does afterwards."""

from collections.abc import Sequence
from concurrent.futures import ThreadPoolExecutor

import definitions
import formats
import inputs
import jobs
import maintained
import ordered
import running_views
import semantics
import views
import windows
from checkpoints import describe_state, latest_manifests
from cluster import Cluster, checkpoint_of, wait_until
from jobs import Job

Command = list[str]


def query(sql: str) -> Command:
    return ["sql", "--format", "csv", "-c", sql]


class Scenario:
    """Runs twice: once up to the stop, and once without a stop to get the expected rows."""

    masters: Sequence[str] = ("m1",)
    worker_after_restart = "w1"
    # Whether the nodes are killed instead of stopped.
    crashes = False
    # Whether the stopped master's log is replaced by a snapshot, to keep the archive small.
    compacts = False
    # Files of the working directory that are archived beside the data directories.
    kept: Sequence[str] = ()
    # Whether any command runs as a user.
    has_users = False
    # The key that encrypts secrets, which is kept in `input/secrets.key`.
    secrets_key = ""

    def __init__(self, name: str, running: Sequence[Job] = ()) -> None:
        self.name = name
        self.jobs = list(running)

    def begin(self, cluster: Cluster, will_stop: bool) -> None:
        """Does everything before the stop."""
        raise NotImplementedError

    def last_commands(self) -> list[Command]:
        """Returns the commands that directly precede the stop."""
        return []

    def stored_checks(self) -> dict[str, Command]:
        """Returns commands whose output is the same before the stop and after the restart."""
        return {}

    def restores(self) -> list[Command]:
        """Returns the commands that resume jobs which do not resume by themselves."""
        return []

    def commands(self) -> list[Command]:
        """Returns the commands that follow the restores, such as adding the remaining input."""
        return []

    def settle(self, cluster: Cluster) -> None:
        """Waits until the results are final."""
        cluster.settle()

    def final_checks(self) -> dict[str, Command]:
        """Returns commands that read the final results."""
        return {insert.table: query(insert.check()) for job in self.jobs for insert in job.inserts}

    def state(self, cluster: Cluster) -> dict[str, list[str]]:
        """Describes the checkpoint of each job, after verifying it."""
        with ThreadPoolExecutor() as pool:
            states = list(pool.map(lambda job: self.state_of(cluster, job), self.jobs))
        return {job.name: state for job, state in zip(self.jobs, states, strict=True)}

    def state_of(self, cluster: Cluster, job: Job) -> list[str]:
        manifests = latest_manifests(cluster, job.name)
        lines = [line for manifest in manifests for line in describe_state(cluster, manifest)]
        own = [line for line in lines if job.operator in line.split()[0]]
        if job.operator and not any(self.is_enough(job, line) for line in own):
            raise RuntimeError(f"job {job.name} lacks the state of {job.operator}: {lines}")
        return lines

    def is_enough(self, job: Job, state: str) -> bool:
        """Tells whether an operator's line of `describe_state` is what this item is for."""
        return not state.endswith("empty")

    def submit(self, cluster: Cluster, submitted: Sequence[Job]) -> None:
        def submit_one(job: Job) -> None:
            cluster.write(f"scripts/{job.name}.sql", job.script())
            cluster.run(*submit(job))

        with ThreadPoolExecutor(len(submitted)) as pool:
            list(pool.map(submit_one, submitted))


def submit(job: Job, *flags: str) -> Command:
    return ["submit", f"scripts/{job.name}.sql", "--name", job.name, *flags]


def cancel(cluster: Cluster, job: Job) -> None:
    cluster.run("cancel", cluster.job(job.name)["job"])


def stored_file(table: str, part: int) -> str:
    return f"/in/{table}/{part}.{inputs.extension(table)}"


def last_file(table: str) -> str:
    """Returns the local file that holds the last part of a stream until the restart."""
    return f"input/{table}.{inputs.extension(table)}"


class Streams(Scenario):
    """Submitted jobs over monitored directories, which resume when their cluster restarts."""

    compacts = True

    def tables(self) -> list[str]:
        return [name for name in inputs.STREAMS if any(name in job.sources() for job in self.jobs)]

    def begin(self, cluster: Cluster, will_stop: bool) -> None:
        cluster.sql(inputs.NAMES)
        cluster.put("/in/names.csv", inputs.NAMES_CSV)
        for part in range(inputs.LAST_PART):
            for table in self.tables():
                cluster.put(stored_file(table, part), inputs.part_of(table, part))
            if part == 0:
                self.submit(cluster, self.jobs)
            cluster.settle()
            self.after_part(cluster, part, will_stop)
        for table in self.tables():
            cluster.write(last_file(table), inputs.part_of(table, inputs.LAST_PART))

    def after_part(self, cluster: Cluster, part: int, will_stop: bool) -> None:
        """Runs when the jobs have checkpointed a part of the input."""

    def stored_checks(self) -> dict[str, Command]:
        return Scenario.final_checks(self)

    def commands(self) -> list[Command]:
        return [
            ["fs", "put", last_file(table), stored_file(table, inputs.LAST_PART)]
            for table in self.tables()
        ]

    def is_enough(self, job: Job, state: str) -> bool:
        needs_chain = job.name not in jobs.WITHOUT_CHAIN
        return state.count("delta") > 1 if needs_chain else super().is_enough(job, state)


class Formats(Streams):
    """Jobs over files of Debezium messages, and a job that writes its late rows to a table."""

    def __init__(self, name: str) -> None:
        super().__init__(name, formats.JOBS)

    def final_checks(self) -> dict[str, Command]:
        return super().final_checks() | {"late_rows": query(formats.LATE_ROWS_QUERY)}

    def is_enough(self, job: Job, state: str) -> bool:
        return Scenario.is_enough(self, job, state)


class Ordered(Streams):
    """Jobs whose rows wait for the watermark, and are then removed from state."""

    def is_enough(self, job: Job, state: str) -> bool:
        return Scenario.is_enough(self, job, state)


class Maintained(Streams):
    """Compacted tables, a job that follows one, and a job whose function has been dropped."""

    def __init__(self, name: str) -> None:
        super().__init__(name, [*maintained.WRITERS, maintained.FOLLOWER])

    def begin(self, cluster: Cluster, will_stop: bool) -> None:
        cluster.sql(maintained.FUNCTION)
        super().begin(cluster, will_stop)
        cluster.sql("DROP FUNCTION shout")

    def after_part(self, cluster: Cluster, part: int, will_stop: bool) -> None:
        if will_stop:
            cluster.sql(maintained.COMPACT)

    def is_enough(self, job: Job, state: str) -> bool:
        return Scenario.is_enough(self, job, state)


class Restores(Streams):
    """A cancelled job, a savepoint, and a followed file."""

    def __init__(self, name: str) -> None:
        super().__init__(name, [jobs.CANCELLED, jobs.SAVED, jobs.FOLLOWED])
        self.savepoint = ""

    def begin(self, cluster: Cluster, will_stop: bool) -> None:
        cluster.put("/in/followed.log", '{"k":"ant"}\n{"k":"bee"}\n{"k":"ant"}\n')
        cluster.write("input/followed.log", '{"k":"ant"}\n{"k":"cat"}\n')
        cluster.write("scripts/forked.sql", jobs.FORKED.script())
        super().begin(cluster, will_stop)

    def after_part(self, cluster: Cluster, part: int, will_stop: bool) -> None:
        if part == 0:
            # The job's checkpoints get an ancestor.
            if will_stop:
                cancel(cluster, jobs.CANCELLED)
                cluster.run(*submit(jobs.CANCELLED, "--restore"))
            # The first window closes later, so a restore has to roll back its commit.
            self.savepoint = cluster.run("savepoint", cluster.job("saved")["job"]).strip()
        if part == inputs.LAST_PART - 1 and will_stop:
            cancel(cluster, jobs.CANCELLED)
            cancel(cluster, jobs.SAVED)

    def restores(self) -> list[Command]:
        return [submit(jobs.CANCELLED, "--restore"), submit(jobs.SAVED, "--from", self.savepoint)]

    def commands(self) -> list[Command]:
        return [
            submit(jobs.FORKED, "--from", self.savepoint),
            ["fs", "append", "input/followed.log", "/in/followed.log"],
            *super().commands(),
        ]

    def final_checks(self) -> dict[str, Command]:
        return super().final_checks() | {"forked": query(jobs.FORKED.inserts[0].check())}


class Corrections(Streams):
    """Jobs whose results a later release corrects. One is cancelled, and one has a savepoint."""

    def __init__(self, name: str) -> None:
        super().__init__(name, semantics.CORRECTED)
        self.savepoint = ""

    def after_part(self, cluster: Cluster, part: int, will_stop: bool) -> None:
        if part == inputs.LAST_PART - 1:
            cluster.write("scripts/forked.sql", semantics.FORKED.script())
            self.savepoint = cluster.run("savepoint", cluster.job("instants")["job"]).strip()
            if will_stop:
                cancel(cluster, semantics.FUNCTIONS)

    def restores(self) -> list[Command]:
        return [submit(semantics.FUNCTIONS, "--restore")]

    def commands(self) -> list[Command]:
        return [submit(semantics.FORKED, "--from", self.savepoint), *super().commands()]

    def final_checks(self) -> dict[str, Command]:
        return super().final_checks() | {"forked": query(semantics.FORKED.inserts[0].check())}

    def is_enough(self, job: Job, state: str) -> bool:
        return Scenario.is_enough(self, job, state)


class LaterCorrections(Streams):
    """Jobs whose results a later version of SQL semantics corrects. The first is cancelled."""

    def after_part(self, cluster: Cluster, part: int, will_stop: bool) -> None:
        if part == inputs.LAST_PART - 1 and will_stop:
            cancel(cluster, self.jobs[0])

    def restores(self) -> list[Command]:
        return [submit(self.jobs[0], "--restore")]

    def is_enough(self, job: Job, state: str) -> bool:
        return Scenario.is_enough(self, job, state)


class Dialects(Streams):
    """Jobs and definitions in the Flink dialect and in another time zone than UTC."""

    def begin(self, cluster: Cluster, will_stop: bool) -> None:
        cluster.sql(semantics.CATALOG)
        super().begin(cluster, will_stop)

    def stored_checks(self) -> dict[str, Command]:
        return super().stored_checks() | {"catalog": query(semantics.CATALOG_QUERY)}

    def is_enough(self, job: Job, state: str) -> bool:
        return Scenario.is_enough(self, job, state)


LOG_LINES = "".join(f"compat line {n} of the imported log\n" for n in range(20))
LOGS = ["logs", "--grep", "^compat line", "--fields", "node,level,message"]


class ThreeMasters(Streams):
    """Three masters that crash, with a snapshot of their log and log segments in SDFS."""

    masters = ("m1", "m2", "m3")
    # The old worker stays away, so its log lines have to come from SDFS.
    worker_after_restart = "w2"
    crashes = True
    compacts = False

    def begin(self, cluster: Cluster, will_stop: bool) -> None:
        cluster.write("imported.log", LOG_LINES)
        for node in ("m2", "w1"):
            cluster.run("logs", "import", "imported.log", "--node", node)
        super().begin(cluster, will_stop)

    def after_part(self, cluster: Cluster, part: int, will_stop: bool) -> None:
        if part == inputs.LAST_PART - 1 and will_stop:
            cluster.force_snapshot(self.masters)

    def stored_checks(self) -> dict[str, Command]:
        return super().stored_checks() | {"logs": LOGS}


class Backup(Streams):
    """A backup of the masters, taken while a job runs. No data directory is kept."""

    kept = ("backup",)
    compacts = False

    def after_part(self, cluster: Cluster, part: int, will_stop: bool) -> None:
        if part == inputs.LAST_PART - 1:
            cluster.run("masters", "backup", "backup")

    def stored_checks(self) -> dict[str, Command]:
        return super().stored_checks() | {"catalog": query("DESCRIBE names")}


class Bounded(Scenario):
    """Jobs that are stopped part of the way through bounded input."""

    def __init__(self, name: str, running: Sequence[Job], resumes_itself: bool) -> None:
        super().__init__(name, running)
        self.resumes_itself = resumes_itself

    def begin(self, cluster: Cluster, will_stop: bool) -> None:
        cluster.put("/in/names.csv", inputs.NAMES_CSV)
        self.submit(cluster, self.jobs)

        def is_far_enough() -> bool:
            submitted = [job for job in cluster.jobs() if job["state"] == "running"]
            return len(submitted) == len(self.jobs) and all(
                checkpoint_of(job) >= 5 for job in submitted
            )

        if will_stop:
            wait_until("all jobs have taken five checkpoints", is_far_enough)

    def restores(self) -> list[Command]:
        return [] if self.resumes_itself else [submit(job, "--restore") for job in self.jobs]


class InsideFiles(Scenario):
    """Jobs that were cancelled in the middle of a CSV file and of a Parquet file."""

    def put_files(self, cluster: Cluster) -> None:
        cluster.put("/in/long_csv/long.csv", inputs.LONG_CSV)
        for kind in ("csv", "parquet"):
            cluster.sql(inputs.long_file(kind))
        cluster.sql(
            "SET 'parallelism.default' = '1'; INSERT INTO long_parquet SELECT * FROM long_csv"
        )

    def begin(self, cluster: Cluster, will_stop: bool) -> None:
        self.put_files(cluster)
        for job in self.jobs:
            self.submit(cluster, [job])
            if will_stop:
                while not (progress := cluster.job(job.name))["rows_in"]:
                    pass
                # The next checkpoint may have begun before the first row.
                while checkpoint_of(cluster.job(job.name)) < checkpoint_of(progress) + 2:
                    pass
                cancel(cluster, job)

    def state_of(self, cluster: Cluster, job: Job) -> list[str]:
        (source,) = latest_manifests(cluster, job.name)[0]["sources"].values()
        positions = [split["position"] for split in source["splits"] if not split["finished"]]
        if not positions:
            raise RuntimeError(f"job {job.name} read all of its file before it was stopped")
        return super().state_of(cluster, job) + positions

    def restores(self) -> list[Command]:
        return [submit(job, "--restore") for job in self.jobs]


class InsideIrregularFiles(InsideFiles):
    """Jobs that were cancelled in the middle of a JSON array and of a CSV file in UTF-16."""

    def put_files(self, cluster: Cluster) -> None:
        cluster.put("/in/long_array/long.json", inputs.LONG_ARRAY)
        cluster.put("/in/long_utf16/long.csv", inputs.LONG_UTF16, "utf-16")


def table(name: str, columns: str, options: str, partitions: str = "") -> str:
    return (
        f"CREATE TABLE {name} ({columns}) {partitions} WITH ('connector' = 'filesystem', "
        f"'path' = 'sdfs:///tables/{name}', {options})"
    )


LOCAL_TABLE = (
    "CREATE TEMPORARY TABLE on_disk (n INT) WITH ('connector' = 'filesystem', "
    "'path' = 'local', 'format' = 'csv');"
)
CATALOG = [
    table("packed", "n INT", "'format' = 'csv'"),
    table("replaced", "n INT, day STRING", "'format' = 'parquet'", "PARTITIONED BY (day)"),
    table("zipped", "n INT, s STRING", "'format' = 'json', 'compression' = 'gzip'"),
    table(
        "typed",
        "n BIGINT NOT NULL, price DECIMAL(10, 2), ok BOOLEAN, `day` DATE, tags ARRAY<STRING>, "
        "place ROW<x DOUBLE, y DOUBLE>, ts TIMESTAMP(3), twice AS n * 2, "
        "WATERMARK FOR ts AS ts - INTERVAL '5' SECOND",
        "'format' = 'json'",
    ),
    "CREATE FUNCTION plus_tax(price DECIMAL(10, 2)) RETURNS DECIMAL(12, 2) RETURN price * 1.25",
    "CREATE FUNCTION label(n BIGINT) RETURNS STRING "
    "RETURN CONCAT('#', CAST(plus_tax(CAST(n AS DECIMAL(10, 2))) AS STRING))",
    "CREATE VIEW taxed AS SELECT label(n) AS label, plus_tax(price) AS gross FROM typed",
    "CREATE VIEW gross_total AS SELECT COUNT(*) AS n, SUM(gross) AS total FROM taxed",
]
TYPED = (
    '{"n":1,"price":9.96,"ok":true,"day":"2020-01-02","tags":["a","b"],'
    '"place":{"x":1.5,"y":2},"ts":"2020-01-02 03:04:05.678"}\n{"n":2,"ts":"2020-01-03 00:00:00"}\n'
)

# Possible since 0.2.0.
PARTITION_OVERWRITES = """
INSERT OVERWRITE replaced PARTITION (day = 'day 2') VALUES (200);
INSERT OVERWRITE replaced /*+ OPTIONS('sink.partition-overwrite-mode' = 'dynamic') */
VALUES (300, 'a/b'), (301, 'day 3');
"""


class Catalog(Scenario):
    """Tables, views and functions, and tables with long commit logs."""

    kept = ("local",)
    # adb8e90 has neither logs nor packs.
    has_logs = False

    def begin(self, cluster: Cluster, will_stop: bool) -> None:
        for statement in CATALOG:
            cluster.sql(statement)
        cluster.put("/tables/typed/rows.json", TYPED)
        numbers = [f"INSERT INTO packed VALUES ({n});" for n in range(1, 113)]
        days = [f"INSERT INTO replaced VALUES ({n}, 'day {n % 3}');" for n in range(1, 24)]
        days[11] = "INSERT OVERWRITE replaced VALUES (100, 'day 0'), (101, 'a/b');"
        cluster.sql("".join(numbers + days) + "INSERT INTO zipped VALUES (1, 'é'), (2, NULL)")
        cluster.sql(LOCAL_TABLE + "".join(f"INSERT INTO on_disk VALUES ({n});" for n in range(12)))
        if cluster.run("--version").split()[-1] != "0.1.0":
            cluster.sql(PARTITION_OVERWRITES)
        self.has_logs = cluster.has_names
        if self.has_logs:
            self.delete_packed_commits(cluster)
            cluster.write("imported.log", LOG_LINES)
            cluster.run("logs", "import", "imported.log", "--node", "m1")

    def delete_packed_commits(self, cluster: Cluster) -> None:
        """Deletes the commits that packs replace, as a writer does ten minutes later."""
        folder = "/tables/packed/_commits"
        names = cluster.names_in(folder)
        ranges = {name: [int(n) for n in name.split("-")] for name in names if name[0].isdigit()}
        replaced = [
            f"{folder}/{name}"
            for name, own in ranges.items()
            if any(
                pack != own and pack[0] <= own[0] and own[-1] <= pack[-1]
                for pack in ranges.values()
            )
        ]
        if len(replaced) < 100:
            raise RuntimeError(f"the commits of {folder} are not packed: {names}")
        cluster.run("fs", "rm", *replaced)

    def stored_checks(self) -> dict[str, Command]:
        checks = {
            "tables": query("SHOW TABLES"),
            "typed": query(
                "SELECT n, price, ok, `day`, tags[2] AS tag, place.x AS x, ts, twice FROM typed"
            ),
            "view": query("SELECT * FROM taxed"),
            "view of a view": query("SELECT * FROM gross_total"),
            "function": query("SELECT label(4) AS label"),
            "zipped": query("SELECT * FROM zipped"),
        }
        return checks | self.final_checks() | ({"logs": LOGS} if self.has_logs else {})

    def commands(self) -> list[Command]:
        inserts = (
            "INSERT INTO packed VALUES (1000); INSERT INTO replaced VALUES (1000, 'day 1');"
            f"{LOCAL_TABLE} INSERT OVERWRITE on_disk VALUES (1000)"
        )
        return [["sql", "-c", inserts]]

    def final_checks(self) -> dict[str, Command]:
        return {
            "packed": query("SELECT COUNT(*) AS n, SUM(n) AS total FROM packed"),
            "replaced": query("SELECT * FROM replaced"),
            "local": query(f"{LOCAL_TABLE} SELECT * FROM on_disk"),
        }


class Definitions(Scenario):
    """Tables of the catalog whose columns were inferred, or were added after rows were written."""

    def begin(self, cluster: Cluster, will_stop: bool) -> None:
        for path, text in definitions.FILES.items():
            cluster.put(path, text)
        cluster.sql(definitions.CATALOG)
        cluster.write("input/later.csv", definitions.LATER_CSV)
        cluster.write("input/later.json", definitions.LATER_JSON)

    def stored_checks(self) -> dict[str, Command]:
        columns = {f"columns of {name}": query(f"DESCRIBE {name}") for name in definitions.TABLES}
        return columns | self.final_checks()

    def commands(self) -> list[Command]:
        return [
            ["fs", "put", "input/later.csv", "/tables/inferred_csv/later.csv"],
            ["fs", "put", "input/later.json", "/tables/inferred_json/later.json"],
            ["sql", "-c", definitions.LATER_ROWS],
        ]

    def final_checks(self) -> dict[str, Command]:
        return {name: query(f"SELECT * FROM {name}") for name in definitions.TABLES}


class Results(Scenario):
    """Directories whose commit logs record their contents, and a table with a pattern."""

    def begin(self, cluster: Cluster, will_stop: bool) -> None:
        cluster.put("/logs/a.log", "Mar  2 09:00:01 gate sshd[7]: first\n")
        cluster.write("input/b.log", "Mar  3 09:00:01 gate cron: second\n")
        cluster.sql("""
            CREATE TABLE log
            WITH ('path' = 'sdfs:///logs', 'pattern' = 'syslog', 'raw.year' = '2024');
            CREATE TABLE upserts (version STRING PRIMARY KEY NOT ENFORCED, n DECIMAL(5, 2)) WITH (
              'connector' = 'filesystem', 'path' = 'sdfs:///upserts', 'format' = 'csv',
              'csv.field-delimiter' = ';', 'changelog.column' = 'op', 'changelog.mode' = 'upsert');
            CREATE TABLE parts (n SMALLINT, code STRING) PARTITIONED BY (code)
            WITH ('connector' = 'filesystem', 'path' = 'sdfs:///parts', 'format' = 'json');
            INSERT INTO upserts VALUES ('1.1', 3), ('1.10', 4);
            INSERT INTO upserts VALUES ('1.1', 5);
            INSERT INTO parts VALUES (1, '1.10')""")

    def stored_checks(self) -> dict[str, Command]:
        paths = ["upserts", "parts"]
        columns = {f"columns of {name}": query(f"DESCRIBE 'sdfs:///{name}'") for name in paths}
        return columns | self.final_checks()

    def commands(self) -> list[Command]:
        rows = "INSERT INTO upserts VALUES ('1.10', 6); INSERT INTO parts VALUES (2, '1.1')"
        return [["sql", "-c", rows], ["fs", "put", "input/b.log", "/logs/"]]

    def final_checks(self) -> dict[str, Command]:
        return {
            "upserts": query("SELECT * FROM TABLE(CURRENT_ROWS('sdfs:///upserts'))"),
            "parts": query("SELECT * FROM 'sdfs:///parts'"),
            "log": query("SELECT * FROM log"),
        }


class Purges(Scenario):
    """A leader that was killed after DROP TABLE … PURGE had changed the catalog."""

    crashes = True

    def begin(self, cluster: Cluster, will_stop: bool) -> None:
        cluster.sql("CREATE TABLE gone AS SELECT 1 AS n; CREATE TABLE kept AS SELECT 2 AS n")
        cluster.sql("DROP TABLE gone" if will_stop else "DROP TABLE gone PURGE")

    def state(self, cluster: Cluster) -> dict[str, list[str]]:
        # A purge is too short to interrupt, so its mark is written just before the kill.
        (name,) = (name for name in cluster.names_in("/tables") if name.startswith("gone-"))
        cluster.write("mark", "rainstorm purge 1\n")
        cluster.run("fs", "put", "--force", "mark", f"/catalog/_purges/{name}")
        return {}

    def final_checks(self) -> dict[str, Command]:
        left = "SELECT path FROM rainstorm.files WHERE path LIKE '%/gone-%'"
        return {"left": query(left), "kept": query("SELECT * FROM kept")}


class DroppedTables(Scenario):
    """A killed leader with a dropped table, a retention, and a temporary table that a job keeps."""

    crashes = True

    def begin(self, cluster: Cluster, will_stop: bool) -> None:
        cluster.sql("""CREATE SCHEMA shop; CREATE TABLE shop.orders (id INT PRIMARY KEY, s STRING);
            CREATE INDEX ON shop.orders (s); INSERT INTO shop.orders VALUES (1, 'a'), (2, 'b');
            ALTER SYSTEM SET dropped_table_retention = '36500 days'; DROP TABLE shop.orders""")
        cluster.sql("""SET 'pipeline.name' = 'filler';
            CREATE TEMPORARY TABLE work AS SELECT 1 AS n""")

    def stored_checks(self) -> dict[str, Command]:
        days = "TIMESTAMPDIFF(DAY, dropped, expires)"
        return {"dropped": query(f"SELECT name, {days} AS days FROM rainstorm.dropped_tables")}

    def commands(self) -> list[Command]:
        return [query("UNDROP TABLE shop.orders; INSERT INTO shop.orders VALUES (3, 'b')")]

    def final_checks(self) -> dict[str, Command]:
        kept = "SELECT COUNT(*) AS n FROM rainstorm.files WHERE path LIKE '%/work-%.parquet'"
        orders = "SELECT id FROM shop.orders WHERE s = 'b'"
        return {**self.stored_checks(), "orders": query(orders), "temporary": query(kept)}


class Projects(Scenario):
    """A killed leader with the record of a project, and two views that have switched together."""

    crashes = True

    def begin(self, cluster: Cluster, will_stop: bool) -> None:
        table = "CREATE TABLE t (id INT PRIMARY KEY, n INT);"
        extra = "CREATE TABLE extra (n INT);"
        views = """CREATE MATERIALIZED VIEW part AS SELECT id, n FROM t WHERE n > {};
            CREATE MATERIALIZED VIEW total AS SELECT {}(n) AS n FROM part;"""
        cluster.write("input/1/all.sql", table + extra + views.format(0, "MAX"))
        cluster.write("input/2/all.sql", table + extra + views.format(10, "SUM"))
        cluster.write("input/3/all.sql", table + views.format(10, "SUM"))
        cluster.run("apply", "input/1", "--name", "shop")
        cluster.sql("CREATE TABLE other (n INT); INSERT INTO t VALUES (1, 10), (2, 20), (3, 30)")
        cluster.run("apply", "input/2", "--name", "shop")

    def stored_checks(self) -> dict[str, Command]:
        return {"total": query("SELECT n FROM total")}

    def commands(self) -> list[Command]:
        last = ["apply", "input/3", "--name", "shop", "--allow-loss", "extra"]
        return [last, query("INSERT INTO t VALUES (4, 40); FLUSH")]

    def settle(self, cluster: Cluster) -> None:
        """FLUSH has waited for the views, whose jobs never finish."""

    def final_checks(self) -> dict[str, Command]:
        tables = "SELECT table_name FROM information_schema.tables WHERE table_schema = 'public'"
        return {**self.stored_checks(), "tables": query(tables)}


class ColumnIds(Scenario):
    """A killed leader with renamed, widened and filled columns, under views."""

    crashes = True

    def begin(self, cluster: Cluster, will_stop: bool) -> None:
        cluster.sql("""CREATE TABLE t (id INT PRIMARY KEY, a INT, gone INT);
            INSERT INTO t VALUES (1, 10, 0), (2, 20, 0); ALTER TABLE t COMPACT;
            CREATE VIEW plain AS SELECT id, a FROM t;
            CREATE MATERIALIZED VIEW total AS SELECT SUM(a) AS total FROM t""")
        cluster.sql("""ALTER TABLE t RENAME COLUMN a TO b; ALTER TABLE t DROP COLUMN gone;
            ALTER TABLE t ADD COLUMN a STRING DEFAULT 'filled'""")
        cluster.sql("ALTER TABLE t ALTER COLUMN id TYPE BIGINT")
        cluster.sql("INSERT INTO t VALUES (5000000000, 30, NULL)")

    def stored_checks(self) -> dict[str, Command]:
        return {"t": query("SELECT id, b, a FROM t"), "plain": query("SELECT id, a FROM plain")}

    def commands(self) -> list[Command]:
        return [query("UPDATE t SET b = b + 1 WHERE id = 1; ALTER TABLE t COMPACT; FLUSH")]

    def settle(self, cluster: Cluster) -> None:
        """FLUSH has waited for the view, whose job never finishes."""

    def final_checks(self) -> dict[str, Command]:
        return {**self.stored_checks(), "total": query("SELECT total FROM total")}


class PresentNames(ColumnIds):
    """Like ColumnIds, with references in the catalog and present names in the files."""

    def begin(self, cluster: Cluster, will_stop: bool) -> None:
        super().begin(cluster, will_stop)
        cluster.sql("ALTER TABLE t COMPACT")


class PostgresDialect(Scenario):
    """Definitions in the dialect postgres, a sequence, and a transaction only on the timeline."""

    crashes = True
    dialect = "SET 'table.sql-dialect' = 'postgres';"

    def begin(self, cluster: Cluster, will_stop: bool) -> None:
        cluster.sql(f"""{self.dialect}
            CREATE TABLE notes (id serial PRIMARY KEY, stars int CHECK (stars ^ 2 < 30), doc jsonb);
            CREATE TABLE owners (id uuid, share float DEFAULT 2 ^ 0.5);
            CREATE FUNCTION half(integer) RETURNS int AS $$ SELECT ($1 / 2.0)::int $$ LANGUAGE sql;
            CREATE VIEW halves AS SELECT half(stars) AS Half, stars ^ 2 FROM notes;
            CREATE MATERIALIZED VIEW tags AS
              SELECT doc ->> 'tag' AS tag, sum((stars / 2.0)::int) FROM notes GROUP BY 1;
            BEGIN;
            INSERT INTO notes (stars, doc) VALUES (3, '{{"tag": "a"}}'), (5, '{{"tag": "b"}}');
            INSERT INTO owners (id) VALUES ('A0EEBC999C0B4EF8BB6D6BB9BD380A11');
            COMMIT""")

    def stored_checks(self) -> dict[str, Command]:
        return {"owners": query("SELECT * FROM owners"), "columns": query("DESCRIBE notes")}

    def commands(self) -> list[Command]:
        later = """INSERT INTO notes (stars, doc) VALUES (1, '{"tag":"a"}'); FLUSH"""
        return [["sql", "-c", later]]

    def settle(self, cluster: Cluster) -> None:
        """FLUSH has waited for the view, whose job never finishes."""

    def final_checks(self) -> dict[str, Command]:
        return {name: query(f"SELECT * FROM {name}") for name in ("notes", "halves", "tags")}


class Migrations(Scenario):
    """Sequences, an enum, a foreign key, and a table that migrations have changed."""

    crashes = True

    def begin(self, cluster: Cluster, will_stop: bool) -> None:
        cluster.sql(f"""{PostgresDialect.dialect}
            CREATE TYPE mood AS ENUM ('sad', 'happy');
            CREATE SEQUENCE tickets START 10 INCREMENT 5;
            CREATE SEQUENCE spent; SELECT setval('spent', 9223372036854775807);
            CREATE TABLE people (
              id int GENERATED ALWAYS AS IDENTITY (START WITH 100) PRIMARY KEY, name varchar(9));
            INSERT INTO people (name) VALUES ('Ann')""")
        cluster.sql(f"""{PostgresDialect.dialect}
            ALTER TABLE people RENAME name TO first_name;
            ALTER TABLE people ALTER first_name SET NOT NULL, ADD state mood DEFAULT 'sad',
              ADD ticket bigint DEFAULT nextval('tickets'), ADD boss int REFERENCES people""")

    def stored_checks(self) -> dict[str, Command]:
        return {
            "people": query("SELECT * FROM people"),
            "spent": query("SELECT last_value, is_called FROM spent"),
            "columns": query("""SELECT attname, format_type(atttypid, atttypmod), attnotnull
                FROM pg_catalog.pg_attribute WHERE attrelid = 'people'::regclass"""),
            "constraints": query("SELECT pg_get_constraintdef(oid) FROM pg_catalog.pg_constraint"),
        }

    def commands(self) -> list[Command]:
        return [["sql", "-c", "INSERT INTO people (first_name, state) VALUES ('Bob', 'happy')"]]

    def settle(self, cluster: Cluster) -> None:
        """No job runs."""

    def final_checks(self) -> dict[str, Command]:
        return {"people": query("SELECT * FROM people")}


class ExactTypes(Scenario):
    """The `char(n)`, `time`, `varchar` and `jsonb` key of a table, and a view that has them too."""

    crashes = True

    def begin(self, cluster: Cluster, will_stop: bool) -> None:
        cluster.sql(f"""{PostgresDialect.dialect}
            CREATE TABLE t (j jsonb PRIMARY KEY, c char(4), at time(4), v varchar, a varchar(2)[]);
            INSERT INTO t VALUES ('1.0', 'ab ', '10:00:00.12345', 'v', '{{a}}');
            CREATE MATERIALIZED VIEW latest AS SELECT c, max(at) AS at FROM t GROUP BY c""")

    def stored_checks(self) -> dict[str, Command]:
        return {
            "rows": query(f"""{PostgresDialect.dialect}
                SELECT j, concat(c, '.') AS c, at::text, pg_typeof(v)::text, a::text FROM t"""),
            "latest": query(f"""{PostgresDialect.dialect}
                SELECT concat(c, '.') AS c, at::text FROM latest"""),
        }

    def commands(self) -> list[Command]:
        rows = "('1.00', 'x', NULL), ('2', 'ab  ', '11:00:00.00005')"
        insert = f"INSERT INTO t (j, c, at) VALUES {rows} ON CONFLICT DO NOTHING"
        return [query(f"{PostgresDialect.dialect} {insert}; SELECT * FROM latest")]

    def settle(self, cluster: Cluster) -> None:
        """The session that wrote has read the view, which waits for its changes."""

    def final_checks(self) -> dict[str, Command]:
        return self.stored_checks()


class ResilientViews(Scenario):
    """A view with errors, two recursive views, and an aggregate that lacks earlier rows."""

    crashes = True

    def begin(self, cluster: Cluster, will_stop: bool) -> None:
        walks = """WITH RECURSIVE r (x, y) AS (SELECT a, b FROM edges
            UNION {} SELECT x, b FROM r JOIN edges ON y = a {}) SELECT * FROM r"""
        cluster.sql(f"""CREATE TABLE edges (a INT PRIMARY KEY, b INT); CREATE TABLE log (n INT);
            INSERT INTO edges VALUES (0, 1), (1, 2), (2, 0), (3, 0); INSERT INTO log VALUES (9);
            CREATE MATERIALIZED VIEW ratios ON ERROR SKIP AS SELECT a, a / b AS q FROM edges;
            CREATE MATERIALIZED VIEW reach AS {walks.format("", "")};
            CREATE MATERIALIZED VIEW rising AS {walks.format("ALL", "WHERE a < b")};
            CREATE MATERIALIZED VIEW total AS SELECT SUM(n) AS s FROM log""")
        cluster.sql(
            "ALTER MATERIALIZED VIEW total KEEP STATE AS SELECT SUM(n) s, MAX(n) m FROM log"
        )

    def stored_checks(self) -> dict[str, Command]:
        return self.final_checks() | {"described": query("DESCRIBE total")}

    def commands(self) -> list[Command]:
        changes = "UPDATE edges SET b = 4 WHERE a = 2; INSERT INTO log VALUES (1); FLUSH"
        return [["sql", "-c", changes]]

    def settle(self, cluster: Cluster) -> None:
        """FLUSH has waited for the views."""

    def final_checks(self) -> dict[str, Command]:
        views = {
            name: query(f"SELECT * FROM {name}") for name in ("ratios", "reach", "rising", "total")
        }
        return views | {"errors": query("SELECT row_values FROM ERRORS(ratios)")}


class CorrectedViews(Scenario):
    """Running views whose results version 4 of SQL semantics corrects."""

    crashes = True
    views = semantics.VIEWS_CORRECTED_IN_4

    def begin(self, cluster: Cluster, will_stop: bool) -> None:
        views = self.views.items()
        created = [f"CREATE MATERIALIZED VIEW {name} AS {select}" for name, select in views]
        statements = [semantics.VIEW_TABLES, *created, semantics.EARLIER_READERS, "FLUSH"]
        cluster.sql(PostgresDialect.dialect + ";".join(statements))

    def stored_checks(self) -> dict[str, Command]:
        return self.final_checks()

    def commands(self) -> list[Command]:
        return [["sql", "-c", f"{PostgresDialect.dialect}{semantics.LATER_READERS}; FLUSH"]]

    def settle(self, cluster: Cluster) -> None:
        """FLUSH has waited for the views, whose jobs never finish."""

    def final_checks(self) -> dict[str, Command]:
        return {name: query(f"SELECT * FROM {name}") for name in self.views}


class ViewsCorrectedIn5(CorrectedViews):
    """Running views whose results version 5 of SQL semantics corrects."""

    views = semantics.VIEWS_CORRECTED_IN_5


class UpdatingWindows(CorrectedViews):
    """Views with each EMIT policy, late rows, and a watermark that has been reset."""

    views = windows.VIEWS

    def begin(self, cluster: Cluster, will_stop: bool) -> None:
        cluster.sql(windows.BEFORE_STOP)

    def commands(self) -> list[Command]:
        return [["sql", "-c", windows.AFTER_STOP]]


class LargeGroups(CorrectedViews):
    """Views whose groups are saved by row, and two that follow the clock."""

    views = running_views.OF_LARGE_GROUPS

    def begin(self, cluster: Cluster, will_stop: bool) -> None:
        views = [f"CREATE MATERIALIZED VIEW {name} AS {text};" for name, text in self.views.items()]
        cluster.sql(f"""{PostgresDialect.dialect}
            CREATE TABLE t (id int PRIMARY KEY, n int, ends timestamptz);
            INSERT INTO t SELECT n, n, CASE WHEN n > 200 THEN timestamptz '2199-01-01' END
            FROM generate_series(1, 300) AS n;
            {"".join(views)}
            DELETE FROM t WHERE id = 299; FLUSH; UPDATE t SET n = 400 WHERE id = 7; FLUSH""")

    def commands(self) -> list[Command]:
        return [["sql", "-c", "DELETE FROM t WHERE id IN (7, 298, 300); FLUSH"]]


class DividedViews(LargeGroups):
    """Views with divided groups and two subtasks."""

    views = running_views.DIVIDED

    def begin(self, cluster: Cluster, will_stop: bool) -> None:
        views = [f"CREATE MATERIALIZED VIEW {name} AS {text};" for name, text in self.views.items()]
        cluster.sql(f"""{PostgresDialect.dialect}
            SET 'parallelism.default' = '2'; SET 'table.optimizer.divide-groups' = 'always';
            CREATE TABLE t (id int PRIMARY KEY, n int); CREATE TABLE u (k int, m int);
            INSERT INTO t SELECT n, n FROM generate_series(1, 300) AS n;
            INSERT INTO u SELECT n, n % 7 FROM generate_series(1, 500) AS n;
            {"".join(views)}
            UPDATE t SET n = n + 1 WHERE id > 100; FLUSH;
            UPDATE t SET n = 400 WHERE id = 7; FLUSH""")


class Pipeline(Scenario):
    """A replaced view, dependents that lack its replacement, a draft and a dropped column."""

    crashes = True
    sums = "SELECT {} FROM orders GROUP BY k"
    sink = "WITH ('connector' = 'filesystem', 'path' = 'sdfs:///out', 'format' = 'debezium-json')"

    def begin(self, cluster: Cluster, will_stop: bool) -> None:
        cluster.sql(f"""CREATE TABLE orders (id INT PRIMARY KEY, note STRING, k INT, n INT);
            INSERT INTO orders VALUES (1, 'a', 1, 1), (2, 'b', 1, 2), (3, 'c', 2, 4);
            CREATE MATERIALIZED VIEW sums AS {self.sums.format("k, SUM(n) AS s, COUNT(*) AS c")};
            CREATE MATERIALIZED VIEW copied AS SELECT * FROM sums;
            CREATE SINK out FROM sums {self.sink};
            CREATE TABLE written (k INT, s BIGINT, c BIGINT) {self.sink};
            ALTER MATERIALIZED VIEW copied SUSPEND; ALTER SINK out SUSPEND""")
        cluster.sql("ALTER TABLE orders DROP COLUMN note; INSERT INTO orders VALUES (4, 2, 8)")
        doubled = self.sums.format("-k AS first, k, 2 * SUM(n) AS s, COUNT(*) AS c")
        cluster.sql(f"""CREATE OR REPLACE MATERIALIZED VIEW sums AS {doubled};
            CREATE MATERIALIZED VIEW draft REPLACES sums AS {doubled} HAVING COUNT(*) > 2""")

    def stored_checks(self) -> dict[str, Command]:
        return self.final_checks() | {"diff": query("SHOW DIFF draft")}

    def commands(self) -> list[Command]:
        later = """INSERT INTO orders VALUES (5, 1, 16); ALTER MATERIALIZED VIEW draft APPLY;
            ALTER MATERIALIZED VIEW copied RESUME; ALTER SINK out RESUME; FLUSH"""
        return [["sql", "-c", later]]

    def settle(self, cluster: Cluster) -> None:
        written = "SELECT k, s FROM written"
        wait_until("the sink is current", lambda: "1,38" in cluster.run(*query(written)))

    def final_checks(self) -> dict[str, Command]:
        checks = {name: query(f"SELECT * FROM {name}") for name in ("orders", "sums", "copied")}
        return checks | {"written": query("SELECT k, SUM(s), COUNT(*) FROM written GROUP BY k")}


class Objects(Scenario):
    """A record with DDL and rows, a history across a replacement, and the error of a view."""

    crashes = True
    failed = query("SELECT name FROM rainstorm.pipelines WHERE error LIKE '%division by zero%'")

    def begin(self, cluster: Cluster, will_stop: bool) -> None:
        cluster.sql("""SET 'table.sql-dialect' = 'postgres';
            BEGIN; CREATE TABLE events (id int PRIMARY KEY, n int) APPEND ONLY;
            CREATE INDEX ON events (n); INSERT INTO events VALUES (1, 1), (2, 2);
            CREATE MATERIALIZED VIEW total AS SELECT sum(n) AS s FROM events;
            CREATE MATERIALIZED VIEW failing AS SELECT id / n AS r FROM events; COMMIT;
            ALTER MATERIALIZED VIEW total SET HISTORY = INTERVAL '1' DAY;
            INSERT INTO events VALUES (3, 0), (4, 4)""")
        cluster.sql("CREATE OR REPLACE MATERIALIZED VIEW total AS SELECT SUM(2 * n) s FROM events")
        stored = query("SELECT path FROM rainstorm.files WHERE path LIKE '/catalog/_status/%'")
        wait_until("the error is stored", lambda: "_status" in cluster.run(*stored))

    def stored_checks(self) -> dict[str, Command]:
        return self.final_checks() | {"failed": self.failed}

    def commands(self) -> list[Command]:
        return [["sql", "-c", "INSERT INTO events VALUES (5, 8); FLUSH"]]

    def settle(self, cluster: Cluster) -> None:
        wait_until("the view has failed", lambda: "failing" in cluster.run(*self.failed))

    def final_checks(self) -> dict[str, Command]:
        return {name: query(f"SELECT * FROM {name}") for name in ("events", "total")}


class Indexes(Scenario):
    """Unique indexes of each kind, and the stored runs of a table."""

    crashes = True

    def begin(self, cluster: Cluster, will_stop: bool) -> None:
        cluster.sql("""SET 'table.sql-dialect' = 'postgres';
            CREATE TABLE people (id int, email text UNIQUE, x float8);
            ALTER TABLE people ADD PRIMARY KEY (id);
            CREATE UNIQUE INDEX ON people (x) INCLUDE (email);
            INSERT INTO people VALUES (1, 'a', 0.5), (2, 'b', 1.5);
            CREATE TABLE notes (id int PRIMARY KEY, body text);
            INSERT INTO notes SELECT n, repeat('x', 2000) || n FROM generate_series(1, 2000) n;
            ALTER TABLE notes COMPACT""")
        stored = query("SELECT path FROM rainstorm.files WHERE path LIKE '%.run'")
        cluster.sql("SELECT max(id) FROM notes")
        wait_until("a run is stored", lambda: ".run" in cluster.run(*stored))

    def stored_checks(self) -> dict[str, Command]:
        return self.final_checks() | {"indexes": query("SHOW INDEXES")}

    def commands(self) -> list[Command]:
        text = """INSERT INTO people VALUES (1, 'c', 2), (3, 'a', 3), (4, 'd', 0.5), (5, 'e', 5)
            ON CONFLICT DO NOTHING; DELETE FROM notes WHERE id = 2000"""
        return [["sql", "-c", text]]

    def final_checks(self) -> dict[str, Command]:
        last = query("SELECT id, SUBSTRING(body FROM 2001) FROM notes ORDER BY id DESC LIMIT 3")
        return {"people": query("SELECT * FROM people"), "notes": last}


class DeltaJoins(Scenario):
    """A delta join whose inputs have changed since it stopped, and a scan in two shares."""

    crashes = True

    def begin(self, cluster: Cluster, will_stop: bool) -> None:
        cluster.sql("""SET 'parallelism.default' = '2';
            CREATE TABLE customers (id INT PRIMARY KEY, name STRING);
            CREATE TABLE orders (id INT PRIMARY KEY, customer INT, amount INT);
            INSERT INTO customers VALUES (1, 'Ada'), (2, 'Bo');
            INSERT INTO orders VALUES (1, 1, 10), (2, 1, 20), (3, 3, 40);
            CREATE MATERIALIZED VIEW total AS SELECT SUM(amount) AS amount FROM orders;
            CREATE MATERIALIZED VIEW spent AS SELECT c.name, SUM(o.amount) AS amount
            FROM customers c LEFT JOIN orders o ON o.customer = c.id GROUP BY c.name;
            ALTER MATERIALIZED VIEW spent SUSPEND;
            INSERT INTO customers VALUES (3, 'Cy');
            UPDATE orders SET customer = 2 WHERE id = 2""")

    def stored_checks(self) -> dict[str, Command]:
        return {name: query(f"SELECT * FROM {name}") for name in ("customers", "orders")}

    def commands(self) -> list[Command]:
        text = """ALTER MATERIALIZED VIEW spent RESUME;
            INSERT INTO orders VALUES (4, 3, 80); DELETE FROM orders WHERE id = 1; FLUSH"""
        return [["sql", "-c", text]]

    def settle(self, cluster: Cluster) -> None:
        """FLUSH has waited for the views, whose jobs never finish."""

    def final_checks(self) -> dict[str, Command]:
        return {name: query(f"SELECT * FROM {name}") for name in ("spent", "total")}


class Cursors(Scenario):
    """A stopped job whose table and view have changed since, and a view with a temporal join."""

    crashes = True
    kept = ("follower.sql",)

    def begin(self, cluster: Cluster, will_stop: bool) -> None:
        time = "ts TIMESTAMP(3), WATERMARK FOR ts AS ts"
        cluster.sql(f"""CREATE TABLE orders (k INT, n INT, {time});
            CREATE TABLE rates (k INT PRIMARY KEY, rate INT, {time});
            CREATE TABLE stock (k INT, n INT);
            CREATE TABLE sums (k INT PRIMARY KEY NOT ENFORCED, n BIGINT);
            CREATE MATERIALIZED VIEW rated AS SELECT o.k, n * rate AS n
            FROM orders o JOIN rates FOR SYSTEM_TIME AS OF o.ts r ON o.k = r.k;
            INSERT INTO stock VALUES (1, 1), (2, 2);
            INSERT INTO rates VALUES (1, 10, '2026-01-01'), (2, 10, '2026-01-03');
            INSERT INTO orders VALUES (1, 1, '2026-01-02'), (1, 2, '2026-01-05')""")
        follow = "/*+ OPTIONS('source.monitor-interval' = '100 ms') */"
        cluster.write(
            "follower.sql",
            f"""SET 'execution.checkpointing.interval' = '200 ms';
            INSERT INTO sums SELECT k, SUM(n) FROM (SELECT * FROM stock {follow}
            UNION ALL SELECT * FROM rated {follow}) GROUP BY k""",
        )
        cluster.run("submit", "follower.sql", "--name", "follower")
        self.await_sum(cluster, 13)
        if will_stop:
            cluster.run("cancel", "follower")
        cluster.sql("DELETE FROM stock WHERE k = 2; REFRESH MATERIALIZED VIEW rated")

    def await_sum(self, cluster: Cluster, n: int) -> None:
        total = "SELECT SUM(n) AS n FROM sums"
        wait_until("the job is current", lambda: cluster.sql(total) == [{"n": n}])

    def restores(self) -> list[Command]:
        return [["submit", "follower.sql", "--name", "follower", "--restore"]]

    def commands(self) -> list[Command]:
        insert = """INSERT INTO orders VALUES (3, 0, '2026-01-09');
            UPDATE rates SET rate = 100, ts = '2026-01-04' WHERE k = 1;
            INSERT INTO rates VALUES (4, 0, '2026-01-09'); FLUSH"""
        return [["sql", "-c", insert]]

    def settle(self, cluster: Cluster) -> None:
        self.await_sum(cluster, 211)

    def final_checks(self) -> dict[str, Command]:
        return {name: query(f"SELECT * FROM {name}") for name in ("rated", "sums")}


class Iceberg(Scenario):
    """A catalog, a suspended upsert sink that has gained a column, and a view of its table."""

    crashes = True

    def begin(self, cluster: Cluster, will_stop: bool) -> None:
        cluster.sql("""CREATE CATALOG lake WITH ('type' = 'iceberg', 'warehouse' = 'sdfs:///lake');
            CREATE TABLE orders (id INT PRIMARY KEY, n INT);
            INSERT INTO orders VALUES (1, 1), (2, 2), (3, 4);
            CREATE SINK copied FROM orders
            WITH ('connector' = 'iceberg', 'catalog-name' = 'lake', 'catalog-database' = 'db')""")
        cluster.sql("CREATE MATERIALIZED VIEW total AS SELECT SUM(n) AS n FROM lake.db.copied")
        cluster.sql("ALTER TABLE orders ADD note STRING; FLUSH")
        cluster.sql("UPDATE orders SET n = 8, note = 'a' WHERE id = 1; FLUSH")
        self.await_total(cluster, 14)
        cluster.sql("ALTER SINK copied SUSPEND; DELETE FROM orders WHERE id = 2")

    def await_total(self, cluster: Cluster, n: int) -> None:
        wait_until("the view is current", lambda: cluster.sql("SELECT n FROM total") == [{"n": n}])

    def stored_checks(self) -> dict[str, Command]:
        return self.final_checks() | {"tables": query("SHOW TABLES FROM lake.db")}

    def commands(self) -> list[Command]:
        later = "UPDATE orders SET n = 16 WHERE id = 1; ALTER SINK copied RESUME; FLUSH"
        return [["sql", "-c", later]]

    def settle(self, cluster: Cluster) -> None:
        self.await_total(cluster, 20)

    def final_checks(self) -> dict[str, Command]:
        return {name: query(f"SELECT * FROM {name}") for name in ("lake.db.copied", "total")}


class Grants(Scenario):
    """Schemas, grants, a catalog in pages, a renamed input, an encrypted secret and intervals."""

    crashes = True
    has_users = True
    secrets_key = "a key that is only for the compatibility corpus"
    secret = "CREATE SECRET pass AS 'correct horse'"

    def begin(self, cluster: Cluster, will_stop: bool) -> None:
        cluster.sql(";".join(f"CREATE VIEW v{n} AS SELECT {n} AS n" for n in range(70)))
        cluster.sql(f"""{self.secret}; DROP VIEW v3;
            CREATE USER nan PASSWORD 'nan-password' ROLE none;
            CREATE SCHEMA shop; CREATE ROLE staff; GRANT staff TO nan;
            GRANT USAGE ON SCHEMA shop TO staff;
            ALTER DEFAULT PRIVILEGES IN SCHEMA shop GRANT SELECT ON TABLES TO staff;
            ALTER DEFAULT PRIVILEGES GRANT INSERT ON TABLES TO nan;
            CREATE TABLE shop.sales (n INT); INSERT INTO shop.sales VALUES (1), (2);
            CREATE MATERIALIZED VIEW shop.total AS SELECT SUM(sales.n) AS n FROM shop.sales;
            CREATE TABLE shop.ticks (n INT)
            WITH ('connector' = 'datagen', 'rows-per-second' = '1')""")
        cluster.sql("ALTER TABLE shop.sales RENAME TO orders")
        cluster.sql("""CREATE TABLE waits (d INTERVAL);
            INSERT INTO waits VALUES (INTERVAL '1 month -2 days 3 microseconds'), (NULL);
            ALTER TABLE waits COMPACT; INSERT INTO waits VALUES (INTERVAL '25' HOUR)""")
        job = "CREATE TABLE sink (n INT) WITH ('connector' = 'blackhole')"
        cluster.write("scripts/copy.sql", f"USE shop; {job}; INSERT INTO sink SELECT n FROM ticks")
        cluster.run("submit", "scripts/copy.sql")

    def stored_checks(self) -> dict[str, Command]:
        return {
            "grants": query("SHOW GRANTS"),
            "views": query("SHOW VIEWS LIKE 'v_'"),
            "waits": query("SELECT * FROM waits"),
        }

    def commands(self) -> list[Command]:
        insert = "INSERT INTO shop.orders VALUES (4); FLUSH"
        return [["@nan", "sql", "-c", insert], ["sql", "-c", self.secret]]

    def settle(self, cluster: Cluster) -> None:
        """FLUSH has waited for the view, and the job never finishes."""

    def final_checks(self) -> dict[str, Command]:
        running = "SELECT name FROM rainstorm.jobs WHERE name = 'copy' AND state = 'running'"
        return {"total": ["@nan", *query("SELECT * FROM shop.total")], "job": query(running)}


class Views(Scenario):
    """Materialized views over tables without a connector, and a job, which a user owns."""

    has_users = True
    compacts = True
    operators = views.OPERATORS
    # The query that gives the rows of each table in batch mode.
    queries = views.QUERIES | {"copies": "SELECT * FROM orders"}

    def begin(self, cluster: Cluster, will_stop: bool) -> None:
        def sql(text: str) -> None:
            cluster.run("@wes", *query(text))

        cluster.sql(views.USERS)
        sql(views.TABLES)
        for name, select in views.QUERIES.items():
            sql(f"CREATE MATERIALIZED VIEW {name} AS {select}")
        cluster.write("scripts/owned.sql", views.JOB)
        cluster.run("@wes", "submit", "scripts/owned.sql")
        sql(views.EARLIER_ROWS)
        sql(views.LEASES)
        self.catch_up(cluster, ["leased", "paused"])
        sql("ALTER MATERIALIZED VIEW leased SUSPEND; ALTER MATERIALIZED VIEW paused SUSPEND")
        sql(views.ROWS_WHILE_SUSPENDED)
        self.catch_up(cluster, ["keyed", "unkeyed", "stacked", "copies"])
        if "ending" not in self.rows(cluster, "SELECT * FROM leased"):
            raise RuntimeError("the view `leased` was suspended too late")

    def rows(self, cluster: Cluster, select: str) -> list[str]:
        return sorted(cluster.run(*query(select)).splitlines())

    def catch_up(self, cluster: Cluster, names: Sequence[str]) -> None:
        """Waits until each table has the rows that its query gives in batch mode."""

        def is_current(name: str) -> bool:
            expected = self.rows(cluster, self.queries[name])
            return self.rows(cluster, f"SELECT * FROM {name}") == expected

        wait_until(f"{names} are current", lambda: all(map(is_current, names)))

    def stored_checks(self) -> dict[str, Command]:
        return self.final_checks() | {"job": query(views.RUNNING_JOB)}

    def restores(self) -> list[Command]:
        return [["@wes", "cancel", "owned"], ["@wes", "submit", "scripts/owned.sql", "--restore"]]

    def commands(self) -> list[Command]:
        return [["@wes", *query(views.LATER_ROWS)]]

    def settle(self, cluster: Cluster) -> None:
        leased = views.QUERIES["leased"]
        wait_until("a lease has ended", lambda: "ending" not in self.rows(cluster, leased))
        self.catch_up(cluster, [*views.QUERIES, "copies"])

    def final_checks(self) -> dict[str, Command]:
        names = ["orders", "copies", *views.QUERIES]
        checks = {name: ["@rae", *query(f"SELECT * FROM {name}")] for name in names}
        return checks | {"builds": query(views.BUILDS)}

    def state(self, cluster: Cluster) -> dict[str, list[str]]:
        rows = cluster.rows("sql", "-c", "SELECT * FROM rainstorm.materialized_views")
        builds = {it["name"]: Job(it["job_id"], self.operators[it["name"]], []) for it in rows}
        return {name: self.state_of(cluster, job) for name, job in builds.items()}


class RunningViews(Views):
    """A cluster that is killed while its views run, with http tables, a token and a secret."""

    crashes = True
    compacts = False
    operators = running_views.OPERATORS
    queries = running_views.BATCH_QUERIES
    over_orders = tuple(name for name in queries if name not in ("paused", "pages", "history"))
    token = ""

    def post(self, table: str, body: str, *headers: str) -> Command:
        login = f"Authorization: Bearer {self.token}"
        return ["POST", f"/api/v1/tables/{table}/rows", body, login, *headers]

    def click(self, request: int) -> Command:
        body = running_views.clicks_of(request)
        return self.post("clicks", body, f"Idempotency-Key: request-{request}")

    def store_keys(self, cluster: Cluster) -> None:
        """Stores idempotency keys a century ahead, because a key expires after a day."""
        cluster.stop()
        with cluster.in_the_future():
            cluster.start(self.masters, self.has_users)
        for request in range(running_views.KEYED_REQUESTS):
            cluster.run(*self.click(request))
        cluster.stop()
        cluster.start(self.masters, self.has_users)

    def begin(self, cluster: Cluster, will_stop: bool) -> None:
        def sql(text: str) -> str:
            return cluster.run("@wes", *query(text))

        cluster.sql(running_views.ACCESS + running_views.SECRET)
        self.token = sql("CREATE TOKEN ingest").split()[-1]
        sql(running_views.CLICKS)
        self.store_keys(cluster)
        sql(running_views.TABLES)
        for name, select in running_views.QUERIES.items():
            sql(f"CREATE MATERIALIZED VIEW {name} AS {select.format(clicks='clicks')}")
        sql(running_views.EARLIER_ROWS)
        cluster.run(*self.post("events", running_views.EARLIER_EVENTS))
        self.catch_up(cluster, ["paused"])
        sql("ALTER MATERIALIZED VIEW paused SUSPEND")
        sql(running_views.ROWS_WHILE_SUSPENDED)
        self.catch_up(cluster, [*self.over_orders, "pages"])
        self.wait_for_history(cluster, running_views.EARLIER_HISTORY)
        events = f"SELECT COUNT(*) AS n FROM {running_views.stored_rows('events')}"
        wait_until("the events have expired", lambda: self.rows(cluster, events) == ["0", "n"])

    def wait_for_history(self, cluster: Cluster, rows: list[str]) -> None:
        wait_until(f"{rows}", lambda: self.rows(cluster, "SELECT * FROM history") == rows)

    def last_commands(self) -> list[Command]:
        """Stores rows that the view `pages` has no time to checkpoint."""
        return [self.post("clicks", running_views.clicks_of(1000))]

    def stored_checks(self) -> dict[str, Command]:
        checks = self.final_checks() | {"secrets": query("SHOW SECRETS")}
        return {name: checks[name] for name in checks if name not in ("pages", "clicks")}

    def restores(self) -> list[Command]:
        """Repeats a request whose key is in a file of keys, and one whose key is in the head."""
        repeated = [self.click(0), self.click(running_views.KEYED_REQUESTS - 1)]
        return [*repeated, query(running_views.SECRET)]

    def commands(self) -> list[Command]:
        return [
            self.click(running_views.KEYED_REQUESTS),
            self.post("events", running_views.LATER_EVENTS),
            ["@wes", *query(running_views.LATER_ROWS)],
        ]

    def settle(self, cluster: Cluster) -> None:
        self.catch_up(cluster, [*self.over_orders, "paused", "pages"])
        self.wait_for_history(cluster, running_views.LATER_HISTORY)

    def final_checks(self) -> dict[str, Command]:
        selects = {name: f"SELECT * FROM {name}" for name in ["orders", *self.queries]}
        selects["clicks"] = self.queries["pages"]
        checks = {name: ["@rae", *query(select)] for name, select in selects.items()}
        return checks | {"builds": query(views.BUILDS)}


class Tokens(Scenario):
    """A restricted and an ordinary token, and a stopped job whose record names its user."""

    has_users = True

    def begin(self, cluster: Cluster, will_stop: bool) -> None:
        cluster.sql("""CREATE USER ada PASSWORD 'ada-password' ROLE admin;
            CREATE TOKEN console FOR ada RESTRICTED; CREATE TOKEN program FOR ada;
            CREATE TABLE numbers (n INT)""")
        cluster.write("scripts/once.sql", "INSERT INTO numbers VALUES (1);\n")
        cluster.run("@ada", "submit", "scripts/once.sql")
        wait_until("the job ends", lambda: cluster.job("once")["state"] == "finished")

    def stored_checks(self) -> dict[str, Command]:
        return {"tokens": ["@ada", *query("SHOW TOKENS")], "jobs": query("SHOW JOBS")}

    def commands(self) -> list[Command]:
        return [["@ada", *query("DROP JOB once; DROP TOKEN console; DROP TOKEN program")]]

    def final_checks(self) -> dict[str, Command]:
        return self.stored_checks()


def scenarios(is_adb8e90: bool) -> list[Scenario]:
    """Returns the items that a release can produce."""
    every_release = [Catalog("catalog"), InsideFiles("inside_files", jobs.LONG_FILES)]
    if is_adb8e90:
        return [
            *every_release,
            Bounded("aggregates", jobs.PACED_AGGREGATES, resumes_itself=False),
            Bounded("joins", jobs.PACED_JOINS, resumes_itself=False),
        ]
    return [
        *every_release,
        Streams("aggregates", jobs.AGGREGATES),
        Streams("windows", jobs.WINDOWS),
        Streams("joins", jobs.JOINS),
        Streams("ranks", jobs.RANKS),
        Streams("tables", jobs.TABLES),
        Formats("formats"),
        Ordered("ordered", ordered.JOBS),
        Streams("choices", jobs.CHOICES),
        Maintained("maintained"),
        Definitions("definitions"),
        InsideIrregularFiles("inside_irregular_files", jobs.IRREGULAR_FILES),
        Purges("purges"),
        PostgresDialect("postgres_dialect"),
        Migrations("migrations"),
        ResilientViews("resilient_views"),
        Pipeline("pipeline"),
        Objects("objects"),
        Indexes("indexes"),
        DeltaJoins("delta_joins"),
        Cursors("cursors"),
        Iceberg("iceberg"),
        Grants("grants"),
        Views("views"),
        RunningViews("running_views"),
        Tokens("tokens"),
        Restores("restores"),
        Corrections("corrections"),
        LaterCorrections("patterns_and_subqueries", semantics.CORRECTED_IN_3),
        LaterCorrections("casts", semantics.CORRECTED_IN_4),
        CorrectedViews("corrected_views"),
        ViewsCorrectedIn5("orders_and_errors"),
        UpdatingWindows("updating_windows"),
        Results("results"),
        LargeGroups("large_groups"),
        DividedViews("divided_views"),
        DroppedTables("dropped_tables"),
        Projects("projects"),
        ColumnIds("column_ids"),
        PresentNames("present_names"),
        ExactTypes("exact_types"),
        Dialects("dialects", semantics.PINNED),
        Bounded("bounded", jobs.BOUNDED, resumes_itself=True),
        ThreeMasters("three_masters", [jobs.GROUP_BY]),
        Backup("backup", [jobs.SMALL]),
    ]
