"""The clients of cluster/clients: in Python, in Node.js, and in a page of another origin."""

import json
import math
import re
import shutil
import subprocess
import sys
from contextlib import closing, contextmanager
from decimal import Decimal
from functools import partial
from http.server import SimpleHTTPRequestHandler
from subprocess import PIPE
from types import SimpleNamespace

import pytest
from api import Api, result
from drivers import environment_with
from host import HERE, free_ports, wait_until
from live_clients import (
    ClientError,
    PythonApplication,
    Reply,
    installed,
    javascript_application,
    scripted_master,
    serving,
)
from playwright.sync_api import sync_playwright
from program import Rainstorm

# The tests share a cluster and a browser.
pytestmark = pytest.mark.xdist_group("live_clients")

PAGE = """<script type="importmap">
    {"imports": {"rainstorm-client": "/node_modules/rainstorm-client/dist/index.js"}}</script>"""


@pytest.fixture(scope="module")
def project(tmp_path_factory):
    directory = tmp_path_factory.mktemp("application")
    (directory / "node_modules").symlink_to(installed() / "node_modules")
    (directory / "index.html").write_text(PAGE)
    shutil.copy(HERE / "clients" / "application.mjs", directory)
    return directory


@pytest.fixture(scope="module")
def origin(project):
    with serving(partial(SimpleHTTPRequestHandler, directory=project)) as url:
        yield url


@contextmanager
def running(command, directory, **variables):
    environment = environment_with("npm", "nodejs") | variables
    with subprocess.Popen(
        command, cwd=directory, env=environment, stdin=PIPE, stdout=PIPE, text=True
    ) as process:
        try:
            yield process
        finally:
            process.kill()


@pytest.fixture(scope="module")
def runtimes(project, origin):
    with running(["node", "application.mjs"], project) as node, sync_playwright() as playwright:

        def ask_node(request):
            print(request, file=node.stdin, flush=True)
            return node.stdout.readline()

        flags = ["--disable-gpu", "--disable-quic"]
        browser = playwright.chromium.launch(executable_path=shutil.which("chromium"), args=flags)
        page = browser.new_page()
        page.goto(origin)
        ask_page = "async (request) => (await import('/application.mjs')).answer(request)"
        yield {
            "python": PythonApplication(),
            "node": javascript_application(ask_node),
            "chromium": javascript_application(partial(page.evaluate, ask_page)),
        }
        browser.close()


@pytest.fixture
def apps(runtimes):
    yield runtimes
    each(runtimes, "close")


@pytest.fixture(params=["python", "node", "chromium"])
def runtime(request):
    return request.param


@pytest.fixture
def app(apps, runtime):
    return apps[runtime]


def each(apps, *call):
    return [app(*call) for app in apps.values()]


@pytest.fixture(scope="module")
def cluster(binary, tmp_path_factory, origin):
    with closing(Rainstorm(binary, tmp_path_factory.mktemp("cluster"))) as program:
        program.master_flags = ["--http-allow-origin", origin]
        urls = {}
        for name, port in zip(["m1", "m2", "m3"], free_ports(3), strict=True):
            program.own_flags[name] = ["--http-listen", f"127.0.0.1:{port}"]
            urls[name] = f"http://127.0.0.1:{port}"
        program.start_cluster(masters=3)
        program.sql("CREATE USER ada PASSWORD 'correct horse' ROLE admin")
        token = program.sql("CREATE TOKEN application FOR ada")[0]["token"]

        def run(sql):
            return result(Api(urls[min(program.nodes)], token).run(sql))

        yield SimpleNamespace(program=program, urls=urls, token=token, run=run)


def connect(app, cluster, **options):
    app("connect", list(cluster.urls.values()), cluster.token, options)


def values(state):
    return sorted(list(row.values()) for row in state["rows"])


def event(name, data):
    return f"event: {name}\ndata: {json.dumps(data)}\n\n"


def columns(*names, bounded=False):
    described = [{"name": name, "type": "INT"} for name in ("op", "timestamp", *names)]
    return event("columns", {"columns": described, "bounded": bounded})


def changes(op, *numbers):
    return event("rows", [[op, "0", str(number)] for number in numbers])


def complete(timestamp):
    return f"position: {timestamp}@a\nid: {timestamp}\n\n"


def error(code, sql_state=None):
    return {"error": {"code": code, "message": "scripted", "sql_state": sql_state}}


def test_a_live_result_never_shows_part_of_a_timestamp_or_of_a_snapshot(app):
    start = columns("a")
    script = [
        (None, Reply(start + changes("+I", 9))),
        (None, Reply(start + changes("+I", 1, 1, 2) + complete(1) + changes("-D", 1), hangs=True)),
        ("1@a", Reply(start + changes("-D", 1) + complete(2)[:-1])),
        ("1@a", Reply("<h1>Bad Gateway</h1>", 502)),
        ("1@a", Reply(start + changes("-D", 1) + complete(2))),
        ("2@a", Reply(event("error", error("statement_failed", "55000")))),
        (None, Reply(start + changes("+I", 3))),
        (None, Reply(start + changes("+I", 3, 4) + complete(3))),
        ("3@a", Reply(columns("b") + complete(4))),
        (None, Reply(columns("b") + changes("+I", 5) + complete(5))),
        ("5@a", Reply(columns("b") + changes("-D", 5, 6) + complete(6))),
        (None, Reply(columns("b") + complete(7))),
        ("7@a", Reply(json.dumps(error("unauthenticated")), 401)),
    ]
    with scripted_master(*(reply for _, reply in script)) as (url, requests):
        app("connect", [url], "token", {"silence_seconds": 2})
        app("follow", "t")
        with pytest.raises(ClientError, match="RainstormError unauthenticated"):
            app("join")
    assert [headers["Last-Event-ID"] for headers in requests] == [last for last, _ in script]
    expected = {1: [[1], [1], [2]], 2: [[1], [2]], 3: [[3], [4]], 5: [[5]], 7: []}
    seen = {state["timestamp"]: values(state) for state in app("states")}
    assert len(seen) >= 3 and seen.items() <= expected.items()


def test_a_statement_is_neither_repeated_nor_truncated(app):
    replies = [
        Reply(columns("a", bounded=True) + changes("0", 1)),
        Reply(event("error", error("unavailable", "08007"))),
        Reply("Gateway Timeout", 504),
    ]
    with scripted_master() as (stopped, _):
        app("connect", [stopped], "token", {"retry_seconds": 0})
    app("follow", "t")
    for call in (["sql", "DELETE FROM t"], ["state"]):
        with pytest.raises(ClientError, match="UnavailableError connection_failed"):
            app(*call)
    with scripted_master(*replies) as (url, requests):
        app("connect", [stopped, url], "token", {})
        for _ in replies:
            with pytest.raises(ClientError, match="OutcomeUnknownError"):
                app("sql", "DELETE FROM t RETURNING a")
    assert len(requests) == len(replies)


def test_a_post_keeps_its_key_until_its_outcome_is_known(app):
    full = Reply(json.dumps(error("log_full")), 429)
    denied = Reply(json.dumps(error("permission_denied")), 403)
    stored = Reply('{"rows": 1, "repeated": true}')
    with scripted_master(Reply('{"ro'), denied, full, stored, full, denied) as (url, requests):
        app("connect", [url], "token", {})
        with pytest.raises(ClientError, match="OutcomeUnknownError") as unknown:
            app("post", "t", [{"a": 1}])
        assert app("post", "t", [{"a": 1}], unknown.value.key)["repeated"]
        with pytest.raises(ClientError, match="RainstormError permission_denied"):
            app("post", "t", [{"a": 1}])
    same_key = [headers["Idempotency-Key"] == unknown.value.key for headers in requests]
    assert same_key == [True] * 4 + [False] * 2


def test_results_warnings_and_errors(app, cluster):
    connect(app, cluster)
    text = "é\u2028\n🌧" * 30_000
    assert app("sql", "SELECT $1 + 1 AS a, $2 AS b", [1, text])["rows"] == [{"a": 2, "b": text}]
    twice = app("sql", "SELECT * FROM (VALUES (1)) x(a), (VALUES (2, 3)) y(a, a_)")
    assert values(twice) == [[1, 2, 3]]
    assert app("sql", "CREATE TABLE brief (n INT); INSERT INTO brief VALUES (1)")["timestamp"]
    for call, message in [
        (["sql", "SELECT nope FROM brief"], "statement_failed 42703"),
        (["sql", "SUBSCRIBE brief"], "unbounded"),
        (["post", "brief", [{"n": "x"}]], "malformed_row"),
        (["post", "nope", [{"n": 1}]], "not_found"),
    ]:
        with pytest.raises(ClientError, match=f"RainstormError {message}"):
            app(*call)
    dropped = app("sql", "DROP TABLE brief")
    assert "dropped" in dropped["messages"][0] and "PURGE" in dropped["warnings"][0]
    app("connect", [cluster.urls["m1"]], "wrong", {})
    with pytest.raises(ClientError, match="RainstormError unauthenticated"):
        app("sql", "SELECT 1")


def test_values_keep_all_digits_in_both_directions(app, runtime, cluster):
    big, exact = 2**53 + 1, "1.12345678901234567891"
    nested = "ROW<`a>, ``b` ARRAY<BIGINT>, m MAP<STRING, DECIMAL(21, 20)>, t BOOLEAN, s STRING>"
    query = f"""SELECT {big} AS i, {exact} AS d, CAST('-Infinity' AS DOUBLE) AS f, x'ff00' AS b,
        CAST(ROW(ARRAY[{big}, NULL], MAP['1', {exact}], true, '"2" 3') AS {nested}) AS r"""
    if runtime == "python":
        row = {"i": big, "d": Decimal(exact), "f": -math.inf, "b": b"\xff\0"}
    else:
        row = {"i": f"{big}n", "d": exact, "f": "minus infinity", "b": [255, 0]}
    row["r"] = {"a>, `b": [row["i"], None], "m": {"1": row["d"]}, "t": True, "s": '"2" 3'}
    table = f"values_{runtime}"
    cluster.run(
        f"CREATE TABLE {table} (i BIGINT, d DECIMAL(21, 20), f DOUBLE, b BYTES, r {nested})"
        " WITH ('connector' = 'http')"
    )
    connect(app, cluster)
    app("follow", table)
    assert app("state", app("copy", query, table)["timestamp"])["rows"] == [row]
    lookup = f"SELECT * FROM {table} WHERE i = $1 AND d = $2"
    assert app("echo", f"SELECT i, d FROM {table}", lookup)["rows"] == [row]


@pytest.mark.parametrize("dialect", ["default", "flink", "postgres"])
def test_columns_and_a_condition_give_a_multiset(apps, cluster, dialect):
    table = f"in_{dialect}"
    cluster.run(f"""CREATE TABLE {table} (id INT PRIMARY KEY, op STRING);
        INSERT INTO {table} VALUES (1, 'a'), (2, 'a'), (3, 'a'), (4, NULL)""")
    for app in apps.values():
        connect(app, cluster, settings={"table.sql-dialect": dialect})
        app("follow", table, {"columns": ["op"], "where": "id < $1 -- few", "parameters": [4]})
        assert values(app("state")) == [["a"]] * 3
    written = cluster.run(f"UPDATE {table} SET op = 'b' WHERE id > 2")
    for state in each(apps, "state", written["timestamp"]):
        assert values(state) == [["a"], ["a"], ["b"]]


def test_an_altered_or_recreated_table_gets_a_new_snapshot(apps, cluster):
    cluster.run("CREATE TABLE shifting (a INT, b INT); INSERT INTO shifting VALUES (1, 2)")
    for app in apps.values():
        connect(app, cluster)
        app("follow", "shifting")
        assert values(app("state")) == [[1, 2]]
    for change, rows in [
        ("ALTER TABLE shifting DROP COLUMN b", [[1], [3]]),
        ("DROP TABLE shifting; CREATE TABLE shifting (a INT)", [[3]]),
    ]:
        written = cluster.run(f"{change}; INSERT INTO shifting VALUES (3)")
        for state in each(apps, "state", written["timestamp"]):
            assert values(state) == rows


def test_a_table_that_stays_dropped_ends_the_live_result(app, cluster):
    cluster.run("CREATE TABLE doomed (a INT)")
    connect(app, cluster, retry_seconds=0)
    app("follow", "doomed")
    assert app("state")["rows"] == []
    cluster.run("DROP TABLE doomed")
    for call in ("join", "state"):
        with pytest.raises(ClientError, match="RainstormError statement_failed 42P01"):
            app(call)


def test_the_examples_of_the_guide(cluster, project):
    text = (HERE.parents[1] / "docs/guides/clients.md").read_text()
    text = text.replace("http://127.0.0.1:4680", cluster.urls["m1"])
    # The first block of each language counts.
    blocks = dict(reversed(re.findall(r"```([a-z ]+)\n(.*?)```", text, re.S)))
    cluster.run(blocks["sql service"])
    variables = {"TOKEN": cluster.token, "PYTHONPATH": str(installed() / "site-packages")}
    with running([sys.executable, "-uc", blocks["python"]], project, **variables) as python:
        assert [python.stdout.readline() for _ in range(2)] == ["[{'n': 1}]\n"] * 2
        command = ["node", "--input-type=module", "-e", blocks["typescript"]]
        with running(command, project, **variables) as node:
            assert [node.stdout.readline() for _ in range(2)] == ["[ { n: 2n } ]\n"] * 2
        assert python.stdout.readline() == "[{'n': 2}]\n"


def test_an_expired_history_forces_a_new_snapshot(apps, cluster):
    cluster.run("CREATE TABLE expiring (n INT); INSERT INTO expiring VALUES (1)")
    follower = max(set(cluster.urls) - {cluster.program.leader()})
    each(apps, "connect", [cluster.urls[follower]], cluster.token, {"retry_seconds": 0})
    each(apps, "follow", "expiring")
    each(apps, "state")
    cluster.program.kill_node(follower)
    written = cluster.run("ALTER TABLE expiring RESET HISTORY; UPDATE expiring SET n = 2")
    assert [values(state) for state in each(apps, "state")] == [[[1]]] * 3
    cluster.program.start_node(follower)
    for state in each(apps, "state", written["timestamp"]):
        assert (values(state), state["snapshots"]) == ([[2]], 2)


def await_changes(apps):
    for app in apps.values():
        wanted = len(app("states")) + 4
        wait_until("the rows change", lambda app=app, wanted=wanted: len(app("states")) >= wanted)


def test_posts_and_live_results_survive_kills_of_leaders(apps, cluster):
    # Each posted row moves its amount from one account to another, so the total is always 0.
    cluster.run("""CREATE TABLE payments (sender STRING, n INT);
        CREATE MATERIALIZED VIEW balances AS SELECT account, CAST(SUM(n) AS INT) AS balance FROM (
            SELECT sender AS account, -n AS n FROM payments
            UNION ALL SELECT CAST(n % 5 AS STRING), n FROM payments) GROUP BY account""")
    program = cluster.program
    leader = program.leader()
    urls = sorted(cluster.urls.values(), key=lambda url: url != cluster.urls[leader])
    for name, app in apps.items():
        app("connect", urls, cluster.token, {"retry_seconds": 120})
        app("follow", "balances")
        app("start_posting", "payments", name)
    for _ in range(2):
        await_changes(apps)
        leader = program.leader()
        program.kill_node(leader)
        await_changes(apps)
        program.start_node(leader)
    stopped = {name: app("stop_posting") for name, app in apps.items()}
    posted = sorted([name, n + 1] for name, (count, _) in stopped.items() for n in range(count))
    finals = each(apps, "state", max(timestamp for _, timestamp in stopped.values()))
    for app, final in zip(apps.values(), finals, strict=True):
        assert values(app("sql", "SELECT * FROM payments")) == posted
        assert values(final) == sorted(cluster.run("SELECT * FROM balances")["rows"])
        assert final["snapshots"] == 1
        app("close")
        app("join")
        states = app("states")
        assert {sum(row["balance"] for row in state["rows"]) for state in states} == {0}
        timestamps = [state["timestamp"] for state in states]
        assert timestamps == sorted(set(timestamps))
