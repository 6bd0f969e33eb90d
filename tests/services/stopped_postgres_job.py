"""Makes the corpus item of a stopped PostgreSQL job: the data of a cluster and of its server.

    python tests/services/stopped_postgres_job.py BINARY tests/compat/ENTRY/postgres.tar.xz

The job keeps the rows of a table, and its checkpoint has rows that are staged and not published.
test_stopped_job.py resumes it, with the same major version of PostgreSQL.
"""

import shutil
import subprocess
import sys
import tempfile
from collections.abc import Callable
from pathlib import Path

from host import wait_until
from postgres import Postgres, postgres_server
from program import Rainstorm

# The job's SQL has the port. No other test uses one this low.
SETTINGS = ("wal_level=logical", "fsync=off", "port=19432")
ITEMS = "SELECT * FROM {} ORDER BY id"


def wait_for_copy(postgres: Postgres) -> None:
    expected = postgres.sql(ITEMS.format("items"))
    wait_until("the copy is current", lambda: postgres.sql(ITEMS.format("copied")) == expected)


def stop_job(postgres: Postgres, rainstorm: Rainstorm) -> None:
    postgres.sql(
        "CREATE TABLE items (id int PRIMARY KEY, n int);"
        "CREATE TABLE copied (LIKE items INCLUDING ALL);"
        "INSERT INTO items SELECT n, n FROM generate_series(1, 20) n;"
        "ALTER TABLE copied ADD CONSTRAINT small CHECK (n < 100)"
    )
    columns = "id INT, n INT, PRIMARY KEY (id) NOT ENFORCED"
    exactly_once = "'sink.delivery-guarantee' = 'exactly-once'"
    rainstorm.start_cluster()
    rainstorm.submit(
        "copy",
        f"""SET 'execution.checkpointing.interval' = '200 ms';
CREATE TEMPORARY TABLE items ({columns}) {postgres.cdc("items")};
CREATE TEMPORARY TABLE copied ({columns}) {postgres.jdbc("copied", exactly_once)};
INSERT INTO copied SELECT * FROM items;
""",
    )
    wait_for_copy(postgres)
    postgres.sql("UPDATE items SET n = 100 WHERE id = 1")
    rainstorm.wait_for_state("copy", "suspended")
    rainstorm.run("cancel", "copy")
    postgres.sql("ALTER TABLE copied DROP CONSTRAINT small")


def main(binary: Path, archive: Path, stop: Callable[[Postgres, Rainstorm], None]) -> None:
    # A submitted job stores the directory of its script, so that directory must be neutral.
    with (
        tempfile.TemporaryDirectory(prefix="compat-", dir="/tmp") as name,
        postgres_server(*SETTINGS) as postgres,
    ):
        rainstorm = Rainstorm(binary, Path(name))
        try:
            stop(postgres, rainstorm)
        finally:
            rainstorm.close()
        postgres.stop("fast")
        unneeded = shutil.ignore_patterns("log", "postmaster.opts")
        shutil.copytree(postgres.data, Path(name, "postgres"), ignore=unneeded)
        tar = ["tar", "-cJf", str(archive), "--owner=0", "--group=0", "-C", name]
        scripts = [path.name for path in Path(name).glob("*.sql")]
        subprocess.run([*tar, "postgres", "m1", "w1", *scripts], check=True)


if __name__ == "__main__":
    main(Path(sys.argv[1]).resolve(), Path(sys.argv[2]), stop_job)
