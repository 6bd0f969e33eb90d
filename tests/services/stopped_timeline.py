"""Makes the corpus items of a cluster that was killed while its views ran.

    python tests/services/stopped_timeline.py BINARY tests/compat/ENTRY/timeline.tar.xz

With release 0.2.0, the views have yet to move to the timeline. A later release also has rows that
only the timeline's records hold. test_stopped_timeline.py opens them.
"""

import subprocess
import sys
import tempfile
from pathlib import Path

from api import Api, json_lines, result
from host import wait_until
from program import Rainstorm

TABLES = """
CREATE TABLE prices (k STRING PRIMARY KEY NOT ENFORCED, price INT);
CREATE TABLE orders (k STRING, n INT, ts TIMESTAMP(3), WATERMARK FOR ts AS ts);
CREATE TABLE rates (k STRING PRIMARY KEY NOT ENFORCED, rate INT, ts TIMESTAMP(3),
  WATERMARK FOR ts AS ts);
CREATE TABLE posted (n BIGINT) WITH ('connector' = 'http', 'retention' = '1 s');
CREATE TABLE copied_orders (k STRING, n INT);
CREATE TABLE copied_totals (k STRING PRIMARY KEY NOT ENFORCED, n INT);
"""
ROWS = """
INSERT INTO prices VALUES ('a', 1), ('b', 2), ('c', 3);
INSERT INTO prices VALUES ('b', 20);
INSERT INTO orders VALUES ('a', 1, '2026-01-01 10:00:10'), ('b', 2, '2026-01-01 10:00:20');
INSERT INTO rates VALUES ('a', 10, '2026-01-01 09:00:00'), ('b', 100, '2026-01-01 10:00:30');
"""
# These views equal their queries.
EXACT = {
    "totals": "SELECT k, SUM(n) AS n FROM orders GROUP BY k",
    "dearest": "SELECT MAX(price) AS price, COUNT(*) AS n FROM prices",
    "cheap": "SELECT k, price FROM prices WHERE price < 10",
    "bills": "SELECT t.k, n * price AS due FROM totals t JOIN prices p ON t.k = p.k",
    "dues": "SELECT due FROM bills",
    "all_dues": "SELECT SUM(due) AS due FROM dues",
    "large": "SELECT k, n FROM orders WHERE n > 1",
    "paused": "SELECT COUNT(*) AS n FROM large",
}
OTHERS = {
    "minutes": """SELECT window_start, SUM(n) AS n
        FROM TABLE(TUMBLE(TABLE orders, DESCRIPTOR(ts), INTERVAL '1' MINUTE))
        GROUP BY window_start, window_end""",
    "rated": """SELECT n, n * rate AS value
        FROM orders o JOIN rates FOR SYSTEM_TIME AS OF o.ts r ON o.k = r.k""",
    # Its rows have expired, so it cannot be built again.
    "history": "SELECT SUM(n) AS n FROM posted",
}
FOLLOW = "/*+ OPTIONS('source.monitor-interval' = '100 ms') */"
JOB = f"""SET 'execution.checkpointing.interval' = '200 ms';
INSERT INTO copied_orders SELECT k, n FROM orders {FOLLOW};
INSERT INTO copied_totals SELECT k, n FROM totals {FOLLOW};
"""
STORED = "SELECT * FROM posted /*+ OPTIONS('scan.bounded.mode' = 'latest-offset') */"
# What release 0.2.0 cannot run.
ACCOUNTS = """
CREATE TABLE accounts (id INT PRIMARY KEY, owner STRING DEFAULT 'nobody', balance INT);
CREATE INDEX by_owner ON accounts (owner);
CREATE TABLE notes (note STRING);
CREATE MATERIALIZED VIEW owners AS
  SELECT owner, SUM(balance) AS balance FROM accounts GROUP BY owner;
CREATE MATERIALIZED VIEW counted AS SELECT note, COUNT(*) AS n FROM notes GROUP BY note;
INSERT INTO notes VALUES ('x'), ('x'), ('y');
DELETE FROM notes WHERE note = 'y';
CREATE TEMPORARY TABLE numbers (n INT) WITH ('connector' = 'datagen', 'fields.n.kind' = 'sequence',
  'fields.n.start' = '1', 'fields.n.end' = '30000', 'rows-per-second' = '1000000');
INSERT INTO accounts SELECT n, 'ada', 1 FROM numbers;
FLUSH;
UPDATE accounts SET owner = 'bo' WHERE id <= 10;
"""


def make(rainstorm: Rainstorm) -> None:
    rainstorm.start_cluster()
    api = Api.of(rainstorm)
    api.sql(TABLES)
    for name, query in (EXACT | OTHERS).items():
        api.sql(f"CREATE MATERIALIZED VIEW {name} AS {query}")
    api.sql(ROWS)
    wait_until("the view has the rows", lambda: api.sql("SELECT * FROM all_dues") == [[41]])
    rainstorm.submit("copy", JOB)
    result(api.post("posted", json_lines(range(5))))
    wait_until("the view has the rows", lambda: api.sql("SELECT * FROM history") == [[10]])
    wait_until("the rows expire", lambda: api.sql(STORED) == [])
    copied = "SELECT COUNT(*) FROM copied_orders, copied_totals"
    wait_until("the jobs have the rows", lambda: api.sql(copied) == [[4]])
    rainstorm.run("cancel", "copy")
    api.sql("ALTER MATERIALIZED VIEW paused SUSPEND")
    if " 0.2." not in rainstorm.run("--version"):
        api.sql(ACCOUNTS)
    # The views have not read these rows yet.
    result(api.post("posted", json_lines(range(100, 101))))
    api.sql("""INSERT INTO orders VALUES ('c', 3, '2026-01-01 10:00:30');
        INSERT INTO prices VALUES ('a', 5)""")


def main(binary: str, archive: str) -> None:
    with tempfile.TemporaryDirectory() as directory:
        rainstorm = Rainstorm(Path(binary).resolve(), Path(directory))
        try:
            make(rainstorm)
        finally:
            rainstorm.close()
        names = ["--exclude=logs", "m1", "w1", "copy.sql"]
        subprocess.run(["tar", "-cJf", Path(archive).resolve(), *names], cwd=directory, check=True)


if __name__ == "__main__":
    main(*sys.argv[1:])
