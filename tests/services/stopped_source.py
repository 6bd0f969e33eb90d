"""Makes the corpus item of a source: the data of a cluster that was killed, and of its server.

    python tests/services/stopped_source.py BINARY tests/compat/ENTRY/source.tar.xz

One table has added, renamed, dropped and widened columns. Another has native types, options and a
value that does not fit, and waits for a broken view. test_stopped_job.py continues the source.
"""

import sys
from pathlib import Path

from host import wait_until
from postgres import Postgres
from program import Rainstorm
from stopped_postgres_job import main

TOTAL = "SELECT * FROM total"


def stop_source(postgres: Postgres, rainstorm: Rainstorm) -> None:
    postgres.sql("""CREATE TABLE items (id int PRIMARY KEY, n int, price numeric(5, 2), old int);
        CREATE TABLE changed (id int PRIMARY KEY, n int, due date, span interval, hidden int);
        INSERT INTO changed VALUES (1, 1, 'infinity', '1 day', 1);
        INSERT INTO items SELECT n, n FROM generate_series(1, 20) n""")
    rainstorm.start_cluster()
    rainstorm.sql(f"""CREATE SOURCE shop {postgres.source("'types' = 'native'")}
        FOR TABLES (items, changed WITH ('exclude-columns' = 'hidden'));
        CREATE MATERIALIZED VIEW total AS SELECT SUM(n) AS n FROM shop.items;
        CREATE MATERIALIZED VIEW broken AS SELECT n FROM shop.changed; VERIFY SOURCE shop""")
    postgres.sql("ALTER TABLE changed DROP n")
    postgres.sql("""ALTER TABLE items RENAME n TO amount;
        ALTER TABLE items DROP old, ALTER price TYPE numeric(9, 2), ADD note text DEFAULT 'old';
        INSERT INTO items VALUES (21, 90, 1500, 'new')""")
    wait_until("the view is current", lambda: rainstorm.sql(TOTAL) == [{"n": 300}])
    wait_until("a table waits", lambda: "broken" in str(rainstorm.sql("SHOW SOURCES")))


if __name__ == "__main__":
    main(Path(sys.argv[1]).resolve(), Path(sys.argv[2]), stop_source)
