"""The errors and warnings of views, sinks and sources, which the next leader shows too."""

import json
from contextlib import closing
from typing import Any

from api import Api
from host import wait_until
from postgres import Postgres
from program import Rainstorm
from test_view_history import FRESH
from webhooks import Receiver

DIRECTORY = "/catalog/_status"


def pipelines(rainstorm: Rainstorm) -> dict[str, Any]:
    return {row["name"]: row for row in rainstorm.sql("SELECT * FROM rainstorm.pipelines")}


def files(rainstorm: Rainstorm) -> dict[str, str]:
    listed = rainstorm.sql(f"SELECT path FROM rainstorm.files WHERE path LIKE '{DIRECTORY}/%'")
    return {row["path"]: rainstorm.attempt("fs", "cat", row["path"]).stdout for row in listed}


def wait_until_stored(rainstorm: Rainstorm, *texts: str) -> None:
    def are_stored() -> bool:
        stored = "".join(files(rainstorm).values())
        return all(text in stored for text in texts)

    wait_until(f"{texts} are stored", are_stored)


def test_errors_and_warnings_outlast_their_leader(rainstorm: Rainstorm) -> None:
    rainstorm.start_cluster()
    api = Api.of(rainstorm)
    with closing(Receiver()) as receiver:
        api.sql(f"""CREATE TABLE t (id INT PRIMARY KEY, n INT);
            CREATE TABLE e (ts TIMESTAMP(3), WATERMARK FOR ts AS ts);
            CREATE MATERIALIZED VIEW healthy {FRESH} AS SELECT id FROM t;
            CREATE MATERIALIZED VIEW ratios {FRESH} AS SELECT 10 / n AS q FROM t;
            CREATE MATERIALIZED VIEW windows {FRESH} AS SELECT window_start, COUNT(*) AS c
              FROM TABLE(TUMBLE(TABLE e, DESCRIPTOR(ts), INTERVAL '1' MINUTE))
              GROUP BY window_start, window_end;
            CREATE SINK hook FROM t {FRESH}
              WITH ('connector' = 'webhook', 'url' = '{receiver.url}')""")
        receiver.answer = lambda _: 410
        api.sql("INSERT INTO t VALUES (1, 0); INSERT INTO e VALUES (NULL)")
        wait_until_stored(rainstorm, "answered 410", "division by zero", "without event time")
        wait_until("the sink stops", lambda: pipelines(rainstorm)["hook"]["state"] == "suspended")
        api.sql("ALTER MATERIALIZED VIEW ratios RENAME TO renamed")
        before = pipelines(rainstorm)
        assert (before["healthy"].get("last_error"), before["healthy"]["warnings"]) == (None, [])
        [warning] = before["windows"]["warnings"]
        assert warning["message"] == "rows without event time (NULL) were dropped (1 so far)"

        # Without a worker, the new leader cannot meet any of them again.
        rainstorm.kill_node("m1")
        rainstorm.kill_node("w1")
        rainstorm.start_node("m1")
        after = pipelines(rainstorm)
        for column in ("state", "error", "last_error", "last_error_at"):
            assert after["hook"][column] == before["hook"][column]
        assert after["renamed"]["state"] == "failed"
        assert after["windows"]["warnings"][0] == warning
        assert "answered 410" in rainstorm.sql("SHOW SINKS")[0]["error"]
        view = "SELECT error FROM rainstorm.materialized_views WHERE name = 'renamed'"
        assert "division by zero" in rainstorm.sql(view)[0]["error"]

        rainstorm.start_node("w1")
        receiver.answer = lambda _: 200
        rainstorm.sql("UPDATE t SET n = 2; ALTER SINK hook RESUME")
        wait_until(
            "all errors are resolved",
            lambda: not any(row.get("error") for row in pipelines(rainstorm).values()),
        )
        assert pipelines(rainstorm)["hook"]["last_error"] == before["hook"]["error"]
    check_that_a_newer_file_is_kept(rainstorm)


def check_that_a_newer_file_is_kept(rainstorm: Rainstorm) -> None:
    wait_until(
        "the recoveries are stored",
        lambda: '"is_resolved":false' not in "".join(files(rainstorm).values()),
    )
    [path] = [path for path, text in files(rainstorm).items() if "division by zero" in text]
    newer = json.dumps({"version": 2})
    (rainstorm.directory / "newer").write_text(newer)
    rainstorm.run("fs", "put", "--force", "newer", path)
    rainstorm.sql("UPDATE t SET n = 0")
    refusal = "version 2 of the format 'pipeline status'"
    wait_until("it is refused", lambda: refusal in str(pipelines(rainstorm)["renamed"]["warnings"]))
    views = (f"DROP MATERIALIZED VIEW {name}" for name in ("renamed", "healthy", "windows"))
    rainstorm.sql(f"{'; '.join(views)}; DROP SINK hook")
    wait_until("the other files are deleted", lambda: files(rainstorm) == {path: newer})


def test_the_error_of_a_source_is_kept(rainstorm: Rainstorm, postgres: Postgres) -> None:
    rainstorm.start_cluster(workers=0)
    postgres.sql("CREATE TABLE items (id int PRIMARY KEY, n int); INSERT INTO items VALUES (1, 1)")
    rainstorm.sql(f"CREATE SOURCE shop {postgres.source()} FOR ALL TABLES")
    postgres.stop()
    wait_until_stored(rainstorm, '"state":"waiting"')
    rainstorm.kill_node("m1")
    rainstorm.start_node("m1")
    [table] = rainstorm.sql("SHOW SOURCES")
    assert table["state"] == "waiting"
    assert table["error"].startswith("it is waiting for its database: ")

    postgres.start()
    wait_until("it runs", lambda: pipelines(rainstorm)["shop"]["state"] == "running")
    source = pipelines(rainstorm)["shop"]
    assert (source["kind"], source.get("error")) == ("source", None)
    assert source["last_error"]

    postgres.sql("DROP TABLE items")
    wait_until_stored(rainstorm, "table 'shop.items' has stopped")
    assert pipelines(rainstorm)["shop"]["error"].startswith("table 'shop.items' has stopped")
    rainstorm.sql("DROP SOURCE shop")
    wait_until("its file is deleted", lambda: not files(rainstorm))
