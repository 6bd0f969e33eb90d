"""Tables and views of the compatibility corpus continue on the timeline.

stopped_timeline.py describes them.
"""

import subprocess

import pytest
from api import Api, json_lines, result
from host import HERE, wait_until
from stopped_timeline import EXACT

STRICT = """SET 'read.on-timeout' = 'error'; SET 'read.wait-timeout' = '30 s';
    SET 'read.consistency' = 'strict';"""
MOVED = "has moved to the timeline"


def unpack(rainstorm, entry):
    archive = HERE.parent / "compat" / entry / "timeline.tar.xz"
    subprocess.run(["tar", "-xf", archive], cwd=rainstorm.directory, check=True)
    # A master refuses a copied directory until its operator removes this mark.
    (rainstorm.directory / "m1" / "original").unlink()
    rainstorm.start_cluster()


def check_views(api):
    for name, query in EXACT.items():
        view = f"SELECT * FROM {name}"
        differences = f"({view} EXCEPT ALL ({query})) UNION ALL (({query}) EXCEPT ALL {view})"
        assert api.sql(f"{STRICT} {differences}") == [], name


def check_continues(rainstorm):
    api = Api.of(rainstorm)
    result(api.post("posted", json_lines([1000])))
    api.sql("""ALTER MATERIALIZED VIEW paused RESUME;
        INSERT INTO orders VALUES ('b', 4, '2026-01-01 10:00:40')""")
    check_views(api)
    api.sql("""UPDATE prices SET price = price + 1 WHERE k <> 'c'; DELETE FROM prices WHERE k = 'c';
        INSERT INTO rates VALUES ('a', 11, '2026-01-01 10:05:00');
        INSERT INTO orders VALUES ('a', 5, '2026-01-01 10:02:00')""")
    check_views(api)
    assert api.sql(f"{STRICT} SELECT * FROM all_dues") == [[6 * 6 + 6 * 21]]
    assert api.sql(f"{STRICT} SELECT * FROM history") == [[1110]]
    assert api.sql(f"{STRICT} SELECT n FROM minutes") == [[10]]
    rated = api.sql(f"{STRICT} SELECT * FROM rated WHERE n < 5 ORDER BY n")
    assert rated == [[1, 10], [4, 400]]
    jobs = api.sql("SELECT job_id FROM rainstorm.materialized_views WHERE name <> 'counted'")
    assert all(job.endswith("-1") for (job,) in jobs), "no view is built again"

    rainstorm.run("submit", "copy.sql", "--restore")
    sums = "SELECT SUM(n) FROM copied_orders UNION ALL SELECT SUM(n) FROM copied_totals"
    wait_until("the jobs have each row once", lambda: api.sql(sums) == [[15], [15]])
    return api


@pytest.mark.parametrize("kills", [0, 3])
def test_views_of_0_2_0_move_to_the_timeline_with_their_state(rainstorm, kills):
    rainstorm.environment["RAINSTORM_LOG"] = "info"
    unpack(rainstorm, "6becdf2b")
    for _ in range(kills):
        moved = rainstorm.log("m1").count(MOVED)
        wait_until("a view moves", lambda moved=moved: rainstorm.log("m1").count(MOVED) > moved)
        rainstorm.kill_node("m1")
        rainstorm.start_node("m1")
        if rainstorm.log("m1").count(MOVED) > 5:
            break
    check_continues(rainstorm)
    rainstorm.kill_node("m1")
    rainstorm.start_node("m1")
    api = Api.of(rainstorm)
    api.sql("TRUNCATE TABLE prices; INSERT INTO prices VALUES ('c', 7)")
    check_views(api)
    assert api.sql(f"{STRICT} SELECT * FROM all_dues") == [[21]]


def test_a_suspended_view_of_0_2_0_is_not_read_until_it_has_been_rebuilt(rainstorm):
    unpack(rainstorm, "6becdf2b")
    api = Api.of(rainstorm)
    api.sql("DROP JOB 'copy'; DROP MATERIALIZED VIEW minutes; DROP MATERIALIZED VIEW rated")
    api.sql("UPDATE orders SET n = n + 10")
    assert api.sql(f"{STRICT} ALTER MATERIALIZED VIEW paused RESUME; SELECT * FROM paused") == [[3]]
    check_views(api)


def test_the_timeline_of_0_3_0_opens(rainstorm):
    unpack(rainstorm, "0.3.0-timeline")
    api = check_continues(rainstorm)
    api.sql("INSERT INTO accounts (id, balance) VALUES (0, 7); DELETE FROM notes")
    owners = api.sql(f"{STRICT} SELECT * FROM owners ORDER BY owner")
    assert owners == [["ada", 29990], ["bo", 10], ["nobody", 7]]
    assert api.sql(f"{STRICT} SELECT * FROM counted") == []
    assert api.sql("SELECT COUNT(*) FROM accounts WHERE owner = 'bo'") == [[10]]
    assert "by_owner" in str(api.sql("SHOW INDEXES"))
    assert "duplicate key" in rainstorm.error("INSERT INTO accounts VALUES (1, 'cy', 0)")
