"""Upsert tables are compacted while jobs write, follow and restore them."""

from pathlib import Path

import pytest
from host import wait_until
from program import Rainstorm
from test_other_tools import feed, numbers, table

FAST = "SET 'execution.checkpointing.interval' = '100 ms';"
# A key is deleted whenever its count is a multiple of three.
COUNTS = "INSERT INTO t SELECT n % 7, COUNT(*) FROM numbers GROUP BY n % 7 HAVING COUNT(*) % 3 <> 0"


def upserts(name: str, path: Path, more: str = "", kind: str = "parquet") -> str:
    more += ", 'changelog.column' = 'op', 'changelog.mode' = 'upsert'"
    return table(name, "(k BIGINT, v BIGINT, PRIMARY KEY (k) NOT ENFORCED)", path, more, kind)


def wait_for_counts(rainstorm: Rainstorm, path: Path, end: int, kind: str = "parquet") -> None:
    """Waits until a table has the counts of the numbers below `end`."""
    counts = {k: len(range(k, end, 7)) for k in range(7)}
    expected = [{"k": k, "v": count} for k, count in counts.items() if count % 3]
    query = f"{upserts('t', path, kind=kind)} SELECT * FROM t ORDER BY k"
    wait_until("a commit", lambda: any(path.glob(f"*.{kind}")))
    wait_until(f"{path.name} has the counts of {end}", lambda: rainstorm.sql(query) == expected)


@pytest.mark.long
@pytest.mark.variants
@pytest.mark.parametrize("kind", ["parquet", "json"])
def test_a_paused_follower_sees_deletions_or_is_refused(rainstorm: Rainstorm, kind: str) -> None:
    path, copy, source = (rainstorm.directory / name for name in ("t", "copy", "in"))
    create = upserts("t", path, kind=kind)
    followed = upserts("t", path, ", 'source.monitor-interval' = '50 ms'", kind)
    follower = f"{FAST} {followed} {upserts('c', copy)} INSERT INTO c SELECT * FROM t;"
    # A short grace period makes the idle writer release its old checkpoints within a second.
    quick = ", 'compaction.grace-period' = '0 s', 'auto-compaction' = 'false'"
    rainstorm.start_cluster(workers=2)
    rainstorm.submit("w", f"{FAST} {upserts('t', path, quick, kind)} {numbers(source)} {COUNTS};")
    feed(source, range(14))
    wait_for_counts(rainstorm, path, 14, kind)
    rainstorm.submit("f", follower)
    wait_for_counts(rainstorm, copy, 14)

    def write_and_compact(values: range, definition: str) -> None:
        rainstorm.run("cancel", "f")
        feed(source, values)
        wait_for_counts(rainstorm, path, values.stop, kind)

        def is_compacted() -> bool:
            rainstorm.sql(f"{definition} ALTER TABLE t COMPACT")
            return [it.name[:5] for it in path.glob(f"*.{kind}")] == ["base-"]

        wait_until("all changes are compacted", is_compacted)

    write_and_compact(range(14, 17), create)
    rainstorm.submit("f", follower, "--restore")
    wait_for_counts(rainstorm, copy, 17)

    write_and_compact(
        range(17, 19), upserts("t", path, ", 'compaction.grace-period' = '0 s'", kind)
    )
    refused = rainstorm.attempt("submit", "f.sql", "--restore")
    error = refused.stderr if refused.returncode else rainstorm.wait_for_state("f", "failed")
    assert "delet" in str(error)


@pytest.mark.shared_cluster
def test_a_savepoint_is_restored_after_later_changes_were_compacted(rainstorm: Rainstorm) -> None:
    path, source = rainstorm.directory / "t", rainstorm.directory / "in"
    create = upserts("t", path, ", 'compaction.grace-period' = '0 s', 'auto-compaction' = 'false'")
    script = f"{FAST} {create} {numbers(source)} {COUNTS};"
    rainstorm.start_cluster()
    rainstorm.submit("w", script)
    feed(source, range(14))
    wait_for_counts(rainstorm, path, 14)
    savepoint = rainstorm.run("savepoint", "w").split()[-1]
    for end in range(16, 20, 2):
        feed(source, range(end - 2, end))
        wait_for_counts(rainstorm, path, end)

    def has_one_base_each() -> bool:
        rainstorm.sql(f"{create} ALTER TABLE t COMPACT")
        return [it.name[:5] for it in path.glob("*.parquet")] == ["base-"] * 2

    wait_until("both sides of the savepoint are compacted", has_one_base_each)
    wait_for_counts(rainstorm, path, 18)
    rainstorm.run("cancel", "w")
    for start in range(14, 18, 2):
        (source / f"{start}.json").unlink()
    rainstorm.submit("w", script, "--from", savepoint)
    wait_for_counts(rainstorm, path, 14)
