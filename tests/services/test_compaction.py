"""Restores of jobs whose files were compacted and deleted while they were stopped."""

import pytest
from host import wait_until
from program import Rainstorm, Row

ROWS = 40_000
SETTINGS = "SET 'execution.checkpointing.interval' = '50 ms';"
NUMBERS = f"""CREATE TEMPORARY TABLE numbers (id BIGINT) WITH (
    'connector' = 'datagen', 'rows-per-second' = '200', 'fields.id.kind' = 'sequence',
    'fields.id.start' = '1', 'fields.id.end' = '{ROWS}');"""
FORMATS = [
    "'format' = 'parquet'",
    "'format' = 'csv', 'csv.header' = 'true', 'compression' = 'gzip'",
]


def table(rainstorm: Rainstorm, name: str, options: str) -> str:
    return f"""CREATE TEMPORARY TABLE {name} (id BIGINT) WITH (
        'connector' = 'filesystem', 'path' = '{rainstorm.directory / name}', {options});"""


def counts(rainstorm: Rainstorm, name: str, options: str) -> Row:
    # The first commit has no rows. Any later one may have been replaced by a pack.
    if all(set(it.name) == {"0"} for it in (rainstorm.directory / name).glob("_commits/0*")):
        return {"n": 0, "ids": 0}
    query = f"SELECT COUNT(*) AS n, COUNT(DISTINCT id) AS ids FROM {name}"
    return rainstorm.sql(table(rainstorm, name, options) + query)[-1]


def compact_and_delete(rainstorm: Rainstorm, options: str) -> None:
    """Only this step has a short grace period, which a slow query could outlast."""
    definition = table(rainstorm, "t", f"{options}, 'compaction.grace-period' = '1 s'")

    def is_one_file() -> bool:
        rainstorm.sql(definition + "ALTER TABLE t COMPACT")
        # A merge that `cancel` interrupted leaves an unpublished file, which stays for an hour.
        paths = (rainstorm.directory / "t").iterdir()
        return sum(path.is_file() and path.suffix != ".new" for path in paths) == 1

    wait_until("the replaced files are deleted", is_one_file)


@pytest.mark.parametrize("options", FORMATS)
@pytest.mark.shared_cluster
def test_a_savepoint_is_restored_from_within_a_compacted_file(
    rainstorm: Rainstorm, options: str
) -> None:
    rainstorm.start_cluster()
    write = SETTINGS + NUMBERS + table(rainstorm, "t", options)
    write += "INSERT INTO t SELECT * FROM numbers;"
    rainstorm.submit("write", write)
    wait_until("there are rows", lambda: counts(rainstorm, "t", options)["n"] > 0)
    savepoint = rainstorm.run("savepoint", "write").strip()
    saved = counts(rainstorm, "t", options)["n"]
    wait_until("there are later rows", lambda: counts(rainstorm, "t", options)["n"] > saved + 50)
    rainstorm.run("cancel", "write")
    compact_and_delete(rainstorm, options)

    rainstorm.submit("write", write.replace("'200'", "'1000000'"), "--from", savepoint)
    rainstorm.wait_for_state("write", "finished")
    assert counts(rainstorm, "t", options) == {"n": ROWS, "ids": ROWS}


@pytest.mark.variants
@pytest.mark.parametrize("options", FORMATS)
def test_a_stopped_follower_resumes_within_a_compacted_file(
    rainstorm: Rainstorm, options: str
) -> None:
    rainstorm.start_cluster(workers=2)
    write = SETTINGS + NUMBERS + table(rainstorm, "t", options)
    rainstorm.submit("write", write + "INSERT INTO t SELECT * FROM numbers;")
    follow = SETTINGS + table(rainstorm, "t", options + ", 'source.monitor-interval' = '100 ms'")
    follow += table(rainstorm, "copy", options) + "INSERT INTO copy SELECT * FROM t;"
    rainstorm.submit("follow", follow)
    wait_until("rows are copied", lambda: counts(rainstorm, "copy", options)["n"] > 0)
    rainstorm.run("cancel", "follow")
    seen = counts(rainstorm, "t", options)["n"]
    wait_until("there are later rows", lambda: counts(rainstorm, "t", options)["n"] > seen)
    rainstorm.run("cancel", "write")
    compact_and_delete(rainstorm, options)
    rows = counts(rainstorm, "t", options)["n"]

    rainstorm.submit("follow", follow, "--restore")
    wait_until("all rows are copied", lambda: counts(rainstorm, "copy", options)["ids"] == rows)
    assert counts(rainstorm, "copy", options)["n"] == rows
