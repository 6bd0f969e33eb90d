#!/usr/bin/env python3
"""Makes the item `backups`: a directory of `rainstorm backup`, and a file of `masters backup`.

Usage: make_backups.py BINARY ENTRY_DIRECTORY
"""

import base64
import json
import sys
import tempfile
from pathlib import Path
from typing import Any

from cluster import Cluster, wait_until
from make_entry import archive, check_neutral

# The comment makes the catalog too large to be stored in its record.
DEFINITIONS = f"""
CREATE USER ada PASSWORD 'ada-password' ROLE admin;
CREATE SECRET token AS 'not-a-real-secret';
CREATE TABLE wide (n INT) COMMENT '{"x" * 40_000}';
CREATE TABLE posted (k STRING, n INT) WITH ('connector' = 'http', 'retention' = '36500 d');
CREATE TABLE copied (k STRING, n INT);
CREATE MATERIALIZED VIEW sums AS SELECT k, SUM(n) AS s FROM copied GROUP BY k;
"""
JOB = """SET 'execution.checkpointing.interval' = '200 ms';
INSERT INTO copied SELECT k, n FROM posted;
"""
CHECKS = {
    "copied": ["@ada", "sql", "--format", "csv", "-c", "SELECT * FROM copied"],
    "sums": ["sql", "--format", "csv", "-c", "SELECT * FROM sums"],
    "secrets": ["sql", "--format", "csv", "-c", "SHOW SECRETS"],
    "indexed": ["fs", "tail", "-n", "2", "/indexed"],
}
BEFORE_START = [
    ["masters", "restore", "masters.bak", "--data", "metadata"],
    ["fs", "cat", "/catalog/default", "--data", "metadata"],
    ["backup", "verify", "saved"],
    ["restore", "saved", "--data", "m1"],
]


def post(body: str) -> list[str]:
    login = base64.b64encode(b"ada:ada-password").decode()
    return ["POST", "/api/v1/tables/posted/rows", body, f"Authorization: Basic {login}"]


def outputs(cluster: Cluster, sums: set[str]) -> dict[str, Any]:
    """Waits until the view has these rows, and returns the output of each check."""
    wait_until("the view is current", lambda: sums < set(cluster.run(*CHECKS["sums"]).split()))
    return {
        name: {"command": command, "lines": sorted(cluster.run(*command).splitlines())}
        for name, command in CHECKS.items()
    }


def make(cluster: Cluster) -> dict[str, Any]:
    """Takes the backups while a job and a view run, and then lets those continue."""
    cluster.sql(DEFINITIONS)
    cluster.put("/indexed", "0123456\n" * (13 << 17) + "end\n")
    cluster.write("copy.sql", JOB)
    cluster.run("submit", "copy.sql")
    cluster.run(*post('{"k": "a", "n": 1}\n{"k": "b", "n": 2}'))
    stored = outputs(cluster, {"a,1", "b,2"})
    cluster.run("backup", "saved")
    cluster.run("masters", "backup", "masters.bak")
    more = post('{"k": "a", "n": 10}')
    cluster.run(*more)
    return {
        "before_start": BEFORE_START,
        "masters": ["m1"],
        "worker": "w1",
        "has_users": True,
        "stored": stored,
        "commands": [more],
        "final": outputs(cluster, {"a,11", "b,2"}),
    }


def main(binary: Path, entry: Path) -> None:
    with tempfile.TemporaryDirectory(prefix="compat-", dir="/tmp") as directory:
        cluster = Cluster(binary, Path(directory))
        cluster.start(["m1"], has_users=True)
        try:
            item = make(cluster)
        finally:
            cluster.close()
        entry.mkdir(exist_ok=True)
        check_neutral(cluster.directory, binary)
        archive(cluster.directory, ["saved", "masters.bak"], entry / "backups.tar.xz")
    (entry / "backups.json").write_text(json.dumps(item, indent=1) + "\n")


if __name__ == "__main__":
    main(*(Path(argument).resolve() for argument in sys.argv[1:]))
