"""A running sink: its commits, its maintenance, and other engines that write to its table."""

from urllib.parse import quote

import pytest
from host import wait_until
from iceberg_proxy import LOSSES, proxy
from iceberg_writer import COLUMNS, SHORT_HISTORY, Writer, commits

BOTH_FORMATS = pytest.mark.parametrize("version", [2, 3])


def insist(table, command, **arguments):
    wait_until(f"Java commits {command}", lambda: commits(table, command, **arguments))


def exists(s3, location):
    bucket, _, key = location.removeprefix("s3://").partition("/")
    return b"<Key>" in s3.request("GET", bucket, query=f"list-type=2&prefix={quote(key, safe='')}")


@pytest.mark.variants
@BOTH_FORMATS
def test_maintenance_keeps_rows_lineage_tags_and_branches(lake, rainstorm, s3, version):
    writer, kept = Writer(rainstorm, lake), {}
    writer.start({"format-version": version, **SHORT_HISTORY})
    writer.commit(range(100))
    first_files = set(lake.java("plan"))
    lineage = lake.rows(lineage=True)[90:]
    assert len({row[2] for row in lineage} - {None}) == (10 if version == 3 else 0)
    foreign = f"{lake.metadata()['location']}/data/uncommitted-by-another-engine.parquet"
    s3.request("PUT", foreign.removeprefix("s3://"), b"rows")
    for kind in ("tag", "branch"):
        writer.commit([1, 2], deleted=[80 + writer.step])
        insist(lake, kind, name=kind)
        kept[kind] = writer.expected
    spared = set(lake.java("plan"))
    writer.commit([3, 4])
    released = {lake.snapshots()[-1]["manifest-list"], *lake.java("plan")} - spared
    while first_files & set(lake.java("plan")) or any(exists(s3, it) for it in released):
        assert writer.step < 80, "files are neither compacted nor deleted"
        writer.commit(
            [3, 4, *((5 * writer.step + n) % 70 + 5 for n in range(5)), 100 + writer.step]
        )
    assert lake.python_rows() == writer.expected
    assert [row for row in lake.rows(lineage=True) if 90 <= row[0] < 100] == lineage
    for name, rows in kept.items():
        assert lake.rows(snapshot=lake.metadata()["refs"][name]["snapshot-id"]) == rows
    assert exists(s3, foreign)
    writer.commit([90], deleted=[91])


@pytest.mark.parametrize("creator", ["rainstorm", "java"])
def test_only_our_own_tables_are_compacted_by_default(lake, rainstorm, creator):
    if creator == "java":
        lake.create(COLUMNS, 3)
    writer = Writer(rainstorm, lake, has_key=False)
    writer.start({"format-version": 3})
    for key in range(12):
        writer.commit([key])
    if creator == "java":
        assert [it["summary"]["operation"] for it in lake.snapshots()] == ["append"] * 12
    else:
        writer.wait("files are compacted", lambda: len(lake.java("plan")) < 12)
    assert lake.python_rows() == writer.expected
    assert len({row[2] for row in lake.rows(lineage=True)} - {None}) == 12


@pytest.mark.variants
@BOTH_FORMATS
def test_upserts_continue_after_java_compacts_and_expires(lake, rainstorm, version):
    interruptions = []

    def serve(request):
        while request.is_commit and interruptions:
            lake.java(interruptions.pop(0), keep=1)
        return request.forward()

    writer = Writer(rainstorm, lake)
    with proxy(lake.catalog.address, serve) as uri:
        writer.start({"uri": uri, "format-version": version, "partitioning": "bucket(2, v)"})
        writer.commit(range(50))
        for commands in (["compact"], ["merge-manifests"], ["compact", "compact", "expire"]):
            for command in commands:
                insist(lake, command, keep=1)
            writer.commit([1, 10 + writer.step], deleted=[30 + writer.step])
            # Now Java wins against a commit that has already been prepared.
            interruptions.extend(commands)
            writer.commit([1, 10 + writer.step], deleted=[30 + writer.step])
        assert lake.python_rows() == writer.expected


def test_appends_continue_beside_those_of_java(lake, rainstorm):
    writer = Writer(rainstorm, lake, has_key=False)
    writer.start()
    writer.commit([0])
    for key, command in enumerate(["compact", "expire", "merge-manifests"] * 2, 1):
        writer.send([key])
        insist(lake, "append", rows=[(-key, 0)])
        insist(lake, command, keep=1)
        writer.values[-key] = 0
        writer.commit([100 + key])
    assert lake.python_rows() == writer.expected


@pytest.mark.parametrize(
    ("command", "change", "is_hidden"),
    [
        ("append", {"rows": [(1, -1)]}, False),
        ("change", {"ids": [2]}, False),
        ("change", {"by": ["id"], "keys": [{"id": 2}]}, False),
        ("change", {"ids": [2], "rows": [(2, -1)]}, True),
    ],
)
def test_a_foreign_change_of_rows_suspends_upserts(lake, rainstorm, command, change, is_hidden):
    writer = Writer(rainstorm, lake)
    writer.start()
    writer.commit(range(10))
    insist(lake, command, **change)
    if is_hidden:
        insist(lake, "compact")
        insist(lake, "expire", keep=1)
    rows = sorted(lake.rows())
    writer.send([1])

    def is_suspended():
        state = rainstorm.job("write")["state"]
        assert sorted(lake.rows()) == rows
        return state == "suspended"

    wait_until("the job is suspended", is_suspended)
    assert str(lake) in rainstorm.job("write")["error"]


@pytest.mark.parametrize("has_key", [False, True])
def test_a_commit_without_an_answer_takes_effect_once(lake, rainstorm, has_key):
    losses = []

    def serve(request):
        if not (request.is_commit and losses):
            return request.forward()
        answer = request.lose(loss := losses.pop())
        if loss == "answer and snapshot":
            lake.java("compact")
            lake.java("expire", keep=1)
        return answer

    writer = Writer(rainstorm, lake, has_key)
    with proxy(lake.catalog.address, serve) as uri:
        # The sink's tag would keep Java from expiring the snapshot.
        writer.start({"uri": uri, "sink.tag-upserts": "false" if has_key else None})
        writer.commit(range(20))
        for loss in [*LOSSES, "answer and snapshot"]:
            losses.append(loss)
            for _ in range(2):
                writer.commit([100 + writer.step, *[0, writer.step] * has_key])
        assert not losses
        assert lake.python_rows() == writer.expected


def test_an_idle_sink_commits_nothing(lake, rainstorm):
    writer = Writer(rainstorm, lake)
    writer.start()
    writer.commit([1])
    before = lake.catalog.request(lake.path)["metadata-location"]
    writer.await_checkpoints(10)
    assert lake.catalog.request(lake.path)["metadata-location"] == before


def test_rows_wait_for_the_commit_interval_and_survive_a_restart(lake, rainstorm):
    writer = Writer(rainstorm, lake, has_key=False)
    writer.start({"sink.commit-interval": "1 h"})
    writer.send([0])
    writer.await_checkpoints(10)
    before = lake.snapshots()
    for key in (1, 2):
        writer.send([key])
        writer.await_checkpoints(3)
    assert lake.snapshots() == before
    rainstorm.kill_node("w1")
    rainstorm.start_node("w1")
    writer.await_checkpoints(3)
    writer.send([3])
    writer.await_checkpoints(10)
    rainstorm.run("savepoint", "write")
    writer.wait("the savepoint commits", lambda: lake.rows() == writer.expected)


def test_waiting_rows_are_committed_without_further_input(lake, rainstorm):
    writer = Writer(rainstorm, lake)
    writer.start({"sink.commit-interval": "2 s"})
    writer.commit([1, 2])
    for _ in range(2):
        writer.send([1, 3])
        writer.await_checkpoints(2)
    writer.commit([4], deleted=[3])
    assert lake.python_rows() == [(1, 3), (2, 1), (4, 4)]
