"""Makes the corpus item of a source: the data of a cluster that was killed, and of its server.

    python tests/services/stopped_source.py BINARY tests/compat/ENTRY/source.tar.xz

One table has gained a column, and another has stopped. test_stopped_job.py continues the source.
"""

import sys
from pathlib import Path

from host import wait_until
from postgres import Postgres
from program import Rainstorm
from stopped_postgres_job import main

TOTAL = "SELECT * FROM total"


def states(rainstorm: Rainstorm) -> dict[str, bool]:
    """Returns whether each table of the source has an error."""
    return {it["upstream"]: bool(it["error"]) for it in rainstorm.sql("SHOW SOURCES")}


def stop_source(postgres: Postgres, rainstorm: Rainstorm) -> None:
    postgres.sql("""CREATE TABLE items (id int PRIMARY KEY, n int);
        CREATE TABLE changed (LIKE items INCLUDING ALL);
        INSERT INTO items SELECT n, n FROM generate_series(1, 20) n""")
    rainstorm.start_cluster()
    rainstorm.sql(f"""CREATE SOURCE shop {postgres.source()} FOR ALL TABLES;
        CREATE MATERIALIZED VIEW total AS SELECT SUM(n) AS n FROM shop.items""")
    postgres.sql("ALTER TABLE changed ALTER n TYPE text; INSERT INTO changed VALUES (1, 'one')")
    postgres.sql("ALTER TABLE items ADD note text; INSERT INTO items VALUES (21, 90, 'new')")
    wait_until("the view is current", lambda: rainstorm.sql(TOTAL) == [{"n": 300}])
    wait_until("a table has stopped", lambda: states(rainstorm)["public.changed"])


if __name__ == "__main__":
    main(Path(sys.argv[1]).resolve(), Path(sys.argv[2]), stop_source)
