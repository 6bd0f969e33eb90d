"""Makes the corpus items of single views and tables. The name of the archive selects the item.

    python tests/services/stopped_view.py BINARY tests/compat/ENTRY/origins.tar.xz

test_stopped_job.py opens them.
"""

import subprocess
import sys
import tempfile
from pathlib import Path

from api import Api, json_lines, result
from host import wait_until
from program import Rainstorm

STORED = "SELECT * FROM posted /*+ OPTIONS('scan.bounded.mode' = 'latest-offset') */"
LOG_FILES = "SELECT path FROM rainstorm.files WHERE path LIKE '/catalog/_http/%'"


def origins(rainstorm: Rainstorm) -> None:
    """A view that began after rows of its log had expired."""
    rainstorm.start_cluster()
    api = Api.of(rainstorm)
    api.sql("CREATE TABLE posted (n BIGINT) WITH ('connector' = 'http', 'retention' = '1 s')")
    result(api.post("posted", json_lines(range(100, 105))))
    wait_until("the rows expire", lambda: api.sql(STORED) == [])
    api.sql("""ALTER TABLE posted SET ('retention' = '36500 d');
        CREATE MATERIALIZED VIEW total AS SELECT SUM(n) AS n FROM posted""")
    result(api.post("posted", json_lines(range(4))))
    wait_until("the view has the rows", lambda: api.sql("SELECT * FROM total") == [[6]])


def corrected(rainstorm: Rainstorm) -> None:
    """A view whose date pattern release 0.2.0 misread, and a view on it."""
    rainstorm.start_cluster()
    Api.of(rainstorm).sql("""CREATE TABLE texts (s STRING); INSERT INTO texts VALUES ('2031-11-05');
        CREATE MATERIALIZED VIEW days AS SELECT TO_DATE(s, 'YYYY-MM-DD') AS d FROM texts;
        CREATE MATERIALIZED VIEW latest AS SELECT MAX(d) AS d FROM days""")


def dropped(rainstorm: Rainstorm) -> None:
    """An http table that was dropped just before the leader was killed."""
    rainstorm.start_cluster()
    api = Api.of(rainstorm)
    api.sql("CREATE TABLE posted (n BIGINT) WITH ('connector' = 'http')")
    result(api.post("posted", json_lines(range(4))))
    api.sql("DROP TABLE posted")
    assert api.sql(LOG_FILES), "the log is already deleted; try again"
    rainstorm.kill_node("m1")


def held(rainstorm: Rainstorm) -> None:
    """A dropped http table in whose log a failed job has a position."""
    rainstorm.start_cluster()
    api = Api.of(rainstorm)
    api.sql("CREATE TABLE posted (n BIGINT) WITH ('connector' = 'http'); CREATE TABLE t (n BIGINT)")
    result(api.post("posted", json_lines(range(4))))
    rainstorm.submit(
        "copy",
        "SET 'execution.checkpointing.interval' = '200 ms'; INSERT INTO t SELECT * FROM posted;",
    )
    wait_until("the job has the rows", lambda: api.sql("SELECT COUNT(*) FROM t") == [[4]])
    api.sql("DROP TABLE posted")
    rainstorm.wait_for_state("copy", "failed")


ITEMS = {f"{item.__name__}.tar.xz": item for item in (origins, corrected, dropped, held)}


def main(binary: str, archive: str) -> None:
    with tempfile.TemporaryDirectory() as directory:
        rainstorm = Rainstorm(Path(binary).resolve(), Path(directory))
        try:
            ITEMS[Path(archive).name](rainstorm)
        finally:
            rainstorm.close()
        names = ["--exclude=logs", "m1", "w1"]
        subprocess.run(["tar", "-cJf", Path(archive).resolve(), *names], cwd=directory, check=True)


if __name__ == "__main__":
    main(*sys.argv[1:])
