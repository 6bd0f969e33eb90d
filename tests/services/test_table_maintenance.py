"""Compaction, retention and removals beside running jobs, with processes that are killed."""

from pathlib import Path

import pytest
from host import wait_until
from program import Rainstorm, Row

FAST = "SET 'execution.checkpointing.interval' = '50 ms';"


def table(rainstorm: Rainstorm, name: str, options: str = "", columns: str = "id BIGINT") -> str:
    return f"""CREATE TEMPORARY TABLE {name} ({columns}) WITH (
        'connector' = 'filesystem', 'path' = '{rainstorm.directory / name}', 'format' = 'parquet'
        {options});"""


def numbers(count: int, per_second: int) -> str:
    return f"""{FAST} CREATE TEMPORARY TABLE numbers (id BIGINT) WITH (
        'connector' = 'datagen', 'rows-per-second' = '{per_second}', 'fields.id.kind' = 'sequence',
        'fields.id.start' = '1', 'fields.id.end' = '{count}');"""


def counts(rainstorm: Rainstorm, name: str) -> Row:
    if not any((rainstorm.directory / name).glob("_commits/0*")):
        return {"n": 0, "ids": 0}
    query = f"SELECT COUNT(*) AS n, COUNT(DISTINCT id) AS ids FROM {name}"
    return rainstorm.sql(table(rainstorm, name) + query)[-1]


def files(rainstorm: Rainstorm, name: str, pattern: str) -> set[Path]:
    return set((rainstorm.directory / name).glob(pattern))


def test_a_follower_sees_each_row_once_although_the_compacting_master_is_killed(
    rainstorm: Rainstorm,
) -> None:
    rainstorm.start_cluster(workers=2)
    write = numbers(4000, 200) + table(rainstorm, "t") + "INSERT INTO t SELECT * FROM numbers;"
    rainstorm.submit("write", write)
    wait_until("there are rows", lambda: counts(rainstorm, "t")["n"] > 0)
    followed = table(rainstorm, "t", ", 'source.monitor-interval' = '100 ms'")
    follow = FAST + followed + table(rainstorm, "copy") + "INSERT INTO copy SELECT * FROM t;"
    rainstorm.submit("follow", follow)

    # The patterns match a file while it is being merged and afterwards, and the retired inputs.
    for pattern in ("*compacted-*", ".*.retired", "*compacted-*"):
        before = files(rainstorm, "t", pattern)
        wait_until("a compaction runs", lambda p=pattern, b=before: files(rainstorm, "t", p) - b)
        rainstorm.kill_node("m1")
        rainstorm.start_node("m1")

    rainstorm.wait_for_state("write", "finished")
    assert counts(rainstorm, "t") == {"n": 4000, "ids": 4000}
    wait_until("the follower has all rows", lambda: counts(rainstorm, "copy")["ids"] == 4000)
    assert counts(rainstorm, "copy")["n"] == 4000
    assert len(files(rainstorm, "t", "*.parquet")) < 30


def test_short_jobs_compact_their_table(rainstorm: Rainstorm) -> None:
    inserts = "".join(f"INSERT INTO t VALUES ({n});" for n in range(25))
    rainstorm.sql(table(rainstorm, "t") + inserts)
    assert counts(rainstorm, "t") == {"n": 25, "ids": 25}
    assert len(files(rainstorm, "t", "*.parquet")) < 10


@pytest.mark.shared_cluster
def test_an_idle_job_expires_rows_and_deletes_their_files(rainstorm: Rainstorm) -> None:
    rainstorm.start_cluster()
    rainstorm.sql(table(rainstorm, "source") + "INSERT INTO source VALUES (1)")
    source = table(rainstorm, "source", ", 'source.monitor-interval' = '100 ms'")
    target = table(rainstorm, "t", ", 'retention' = '3 s', 'compaction.grace-period' = '1 s'")
    rainstorm.submit("copy", FAST + source + target + "INSERT INTO t SELECT * FROM source;")
    wait_until("the row is written", lambda: files(rainstorm, "t", "*part-*"))
    wait_until("its file is deleted", lambda: not files(rainstorm, "t", "*part-*"))
    assert counts(rainstorm, "t")["n"] == 0
    assert rainstorm.job("copy")["state"] == "running"


@pytest.mark.shared_cluster
def test_a_savepoint_cannot_be_restored_after_truncate_but_the_job_resumes(
    rainstorm: Rainstorm,
) -> None:
    rainstorm.start_cluster()
    script = numbers(10**6, 100) + table(rainstorm, "t") + "INSERT INTO t SELECT * FROM numbers;"
    rainstorm.submit("write", script)
    wait_until("there are rows", lambda: counts(rainstorm, "t")["n"] > 0)
    savepoint = rainstorm.run("savepoint", "write").strip()
    rainstorm.run("cancel", "write")
    rainstorm.sql(table(rainstorm, "t") + "TRUNCATE TABLE t")

    log = files(rainstorm, "t", "_commits/0*")
    refused = rainstorm.attempt("submit", "write.sql", "--from", savepoint)
    assert refused.returncode != 0
    assert "TRUNCATE has removed rows" in refused.stderr
    assert files(rainstorm, "t", "_commits/0*") == log

    rainstorm.submit("write", script, "--restore")
    wait_until("there are new rows", lambda: counts(rainstorm, "t")["n"] > 0)
    [first] = rainstorm.sql(table(rainstorm, "t") + "SELECT MIN(id) AS id FROM t")
    assert first["id"] > 1


@pytest.mark.shared_cluster
def test_upserts_are_not_compacted_across_a_stopped_jobs_savepoint(rainstorm: Rainstorm) -> None:
    rainstorm.start_cluster()
    options = ", 'changelog.column' = 'op', 'changelog.mode' = 'upsert'"
    totals = table(rainstorm, "t", options, "k BIGINT, n BIGINT, PRIMARY KEY (k) NOT ENFORCED")
    insert = "INSERT INTO t SELECT MOD(id, 7), COUNT(*) FROM numbers GROUP BY MOD(id, 7);"

    def script(per_second: int) -> str:
        mode = "SET 'execution.runtime-mode' = 'streaming';"
        return mode + numbers(1400, per_second) + totals + insert

    def total() -> int:
        return int(rainstorm.sql(totals + "SELECT COALESCE(SUM(n), 0) AS n FROM t")[0]["n"])

    # The first run is slow, so that it does not end before it is cancelled.
    rainstorm.submit("count", script(25))
    wait_until("there are rows", lambda: len(files(rainstorm, "t", "_commits/0*")) > 3)
    savepoint = rainstorm.run("savepoint", "count").strip()
    saved = total()
    wait_until("there are later rows", lambda: total() > saved + 50)
    rainstorm.run("cancel", "count")
    rainstorm.sql(totals + "ALTER TABLE t COMPACT")
    assert files(rainstorm, "t", "base-*")

    rainstorm.submit("count", script(1000), "--from", savepoint)
    rainstorm.wait_for_state("count", "finished")
    assert [row["n"] for row in rainstorm.sql(totals + "SELECT n FROM t")] == [200] * 7
