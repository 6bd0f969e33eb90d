"""The HTTP API: statements, jobs, users and tokens, its guards, and its OpenAPI description."""

import os
import re
import subprocess
import sys
from pathlib import Path

import pyarrow
import pytest
from api import Api, refusal, result
from host import HERE, wait_until

NUMBERS = """CREATE TABLE numbers (n BIGINT) WITH ('connector' = 'datagen',
    'rows-per-second' = '50', 'fields.n.min' = '1', 'fields.n.max' = '1');"""
COPY = "INSERT INTO copied SELECT n FROM numbers"
# The number of random requests to each route.
EXAMPLES = os.environ.get("API_EXAMPLES", "3")


@pytest.fixture
def api(rainstorm):
    rainstorm.start_cluster()
    return Api.of(rainstorm)


@pytest.mark.shared_cluster
def test_results_come_as_json_csv_or_arrow(api):
    sql = """SELECT $1 AS s, $2 AS big, CAST($3 AS DECIMAL(30, 2)) AS d, $4 AS a, $5 IS NULL AS n,
        CAST($6 AS TIMESTAMP(3)) AS t, CAST('NaN' AS DOUBLE) AS f"""
    text, exact = 'it\'s "a",\n${x}; --ü', "12345678901234567890123.45"
    values = [text, 2**62 + 1, exact, [1, None, 2], None, "2024-01-02 03:04:05"]
    answer = result(api.run(sql, *values, strings=True))
    assert answer["columns"][1] == {"name": "big", "type": "BIGINT"}
    time = "2024-01-02 03:04:05.000"
    assert answer["rows"] == [[text, str(2**62 + 1), exact, "[1,null,2]", "true", time, "NaN"]]
    assert api.sql(sql, *values)[0][:2] == [text, 2**62 + 1]

    body = {"sql": sql, "parameters": values}
    csv = api.request("POST", "statements", json=body, headers={"Accept": "text/csv"})
    quoted = text.replace('"', '""')
    assert (
        csv.text
        == f's,big,d,a,n,t,f\n"{quoted}",{2**62 + 1},{exact},"[1,null,2]",true,{time},NaN\n'
    )
    arrow = api.request("POST", "statements?format=arrow", json=body)
    (row,) = pyarrow.ipc.open_stream(arrow.content).read_all().to_pylist()
    assert (row["s"], str(row["d"]), row["a"]) == (text, exact, [1, None, 2])

    empty = {"sql": "SELECT 1 AS a, 2 AS b WHERE FALSE"}
    assert api.request("POST", "statements?format=csv", json=empty).text == "a,b\n"
    zoned = "SELECT t, ARRAY[t], CAST(t AS TIMESTAMP(3)) FROM (SELECT TO_TIMESTAMP_LTZ(0, 3) AS t)"
    assert api.sql(zoned, settings={"table.local-time-zone": "Asia/Tokyo"}) == [
        ["1970-01-01 00:00:00.000Z", ["1970-01-01 00:00:00.000Z"], "1970-01-01 09:00:00.000"]
    ]
    as_in_files = {"sql": "SELECT X'4142' AS b, X'' AS e, TO_TIMESTAMP_LTZ(0, 3) AS t"}
    text = api.request("POST", "statements?format=csv", json=as_in_files).text
    assert text == 'b,e,t\nQUI=,"",1970-01-01 00:00:00.000Z\n'
    assert "column 'm' of type MAP<INT" in api.run("SELECT MAP[1, 'a'] AS m").text


@pytest.mark.shared_cluster
def test_csv_for_spreadsheets_has_no_formulas(rainstorm, api):
    texts = ["=1+1", "+1", "-1", "@a", "\ta", "\ra", '=a,"b"', "a=1", "", None]
    body = {"sql": "SELECT t AS `=t`, -1.5 AS n FROM UNNEST($1) AS u (t)", "parameters": [texts]}
    path = "statements?format=csv"
    assert api.request("POST", path, json=body).text.startswith("=t,n\n=1+1,-1.5\n")
    cells = ["'=1+1", "'+1", "'-1", "'@a", "'\ta", '"\'\ra"', '"\'=a,""b"""', "a=1", '""', ""]
    expected = "'=t,n\n" + "".join(f"{cell},-1.5\n" for cell in cells)
    assert api.request("POST", f"{path}&escape_formulas=true", json=body).text == expected

    # Each ' is one that the download must add.
    long = "'=" + "x" * 300
    files = {
        "commas": f'\ufeff"\'=a",\'@b\r\n-1.5e3,"-2"\n"a,=b\n=c",{long}\n\'-1+2,\'+x',
        "semicolons": "a;b\n-1,5;'=c\n" * 100_000,
        "tabs": "a\tb\n\t'-\n",
        "empty": "",
    }
    for name, text in files.items():
        (rainstorm.directory / name).write_bytes(text.replace("'", "").encode())
        rainstorm.run("fs", "put", name, f"/{name}")
        sent = api.request("GET", f"files/content?path=/{name}&escape_formulas=true")
        assert sent.content == text.encode(), name
    (rainstorm.directory / "wide").write_text("a,=b", "utf-16")
    rainstorm.run("fs", "put", "wide", "/wide")
    refused = api.request("GET", "files/content?path=/wide&escape_formulas=true")
    assert refusal(refused) == (400, "invalid_request")


@pytest.mark.shared_cluster
def test_the_statements_of_a_request_share_a_session(api):
    answer = result(api.run("CREATE TEMPORARY VIEW v AS SELECT 7 AS n; SELECT n + $1 FROM v", 1))
    assert (answer["rows"], answer["messages"]) == ([[8]], ["view v created"])
    assert api.run("SELECT * FROM v").json()["error"]["sql_state"] == "42P01"


@pytest.mark.shared_cluster
def test_errors_have_one_shape(api):
    error = api.run("SELECT 'ü';\nSELECT $1,  nope", "long value").json()["error"]
    assert (error["code"], error["line"], error["column"]) == ("statement_failed", 2, 13)
    api.sql(NUMBERS)
    slow = {"sql": "SELECT * FROM numbers LIMIT 100000"}
    large = {"sql": "SELECT REPEAT('x', 100000) FROM UNNEST(RANGE(700))"}
    for response, expected in [
        (api.run("SELECT 'open"), (422, "statement_failed")),
        (api.run("SELECT $1"), (422, "statement_failed")),
        (api.run("SELECT 1 / 0"), (422, "statement_failed")),
        (api.run("SELECT * FROM numbers"), (422, "statement_failed")),
        (api.run("SELECT $1", {}), (400, "invalid_request")),
        (api.run("SELECT 1", params=[]), (400, "invalid_request")),
        (api.request("POST", "statements", data="{"), (400, "invalid_request")),
        (api.request("POST", "statements?timeout_ms=300", json=slow), (504, "timeout")),
        (api.request("POST", "statements?timeout_ms=200000", json=large), (413, "too_large")),
        (api.request("GET", "statements"), (405, "method_not_allowed")),
        (api.request("GET", "nothing"), (404, "not_found")),
        (api.request("GET", "jobs/%ff"), (400, "invalid_request")),
        (api.request("GET", "logs?pattern=("), (400, "invalid_request")),
    ]:
        assert refusal(response) == expected, response.text
    wait_until(
        "the queries are cancelled", lambda: all(it["ended_ms"] for it in api.get("jobs")["jobs"])
    )


def test_a_followed_query_sends_its_changes_until_the_client_leaves(api):
    api.sql(NUMBERS)
    with api.follow("SELECT n, COUNT(*) AS c FROM numbers GROUP BY n") as events:
        columns = next(data for name, data in events if name == "columns")
        assert (columns["bounded"], columns["changes"]) == (False, True)
        (first,), second = (next(data for name, data in events if name == "rows") for _ in "12")
        assert first[0] == "+I" and second[0] == ["-U", *first[1:]] and second[1][0] == "+U"
    wait_until("it is cancelled", lambda: api.get("jobs")["jobs"][0]["state"] == "cancelled")
    with api.follow("VALUES (1), (2)") as events:
        assert list(events)[1:] == [("rows", [[1], [2]]), ("end", {})]
    with api.follow("SELECT nope") as events:
        ((name, data),) = events
        assert (name, data["error"]["column"]) == ("error", 8)


def test_a_client_cannot_choose_the_directory_of_a_table(api):
    script = "CREATE TABLE t (n INT); INSERT INTO t VALUES (1)"
    job = {"name": "j", "sql": script, "variables": {"id of the run": "chosen"}}
    result(api.request("POST", "jobs", json=job))
    wait_until("it has ended", lambda: api.get("jobs/j")["state"] == "finished")
    paths = api.sql("SELECT path FROM rainstorm.files WHERE path LIKE '/tables/t-%'")
    assert paths
    assert "chosen" not in str(paths)


def test_a_job_is_submitted_saved_cancelled_and_restored(api):
    api.sql(NUMBERS + "CREATE TABLE copied (n BIGINT)")
    job = {"name": "copy", "sql": "INSERT INTO copied SELECT n * ${k} FROM numbers"}
    refused = api.request("POST", "jobs", json=job)
    assert (refusal(refused), refused.json()["error"]["column"]) == ((422, "statement_failed"), 31)
    job["variables"] = {"k": "2"}
    assert result(api.request("POST", "jobs", json=job))["id"] == "copy"
    wait_until("it has rows", lambda: api.get("jobs/copy")["rows_out"] > 0)
    stages = api.get("jobs/copy")["stages"]
    assert (stages[0]["source"], stages[-1]["sink"], stages[0]["nodes"]) == (
        "numbers",
        "copied",
        ["w1"],
    )
    path = result(api.request("POST", "jobs/copy/savepoints"))["path"]
    assert result(api.request("POST", "jobs/copy/cancel"))["state"] == "cancelled"
    assert refusal(api.request("POST", "jobs/copy/cancel")) == (409, "conflict")
    assert refusal(api.request("POST", "jobs/other/cancel")) == (404, "not_found")
    assert api.sql("SELECT DISTINCT n FROM copied") == [[2]]
    result(api.request("POST", "jobs", json={**job, "from": path}))
    wait_until("it runs again", lambda: api.get("jobs/copy")["state"] == "running")


def test_members_logs_and_files_are_read(rainstorm, api):
    assert [it["name"] for it in api.get("members")["members"]] == ["m1", "w1"]
    assert api.get("masters")["masters"][0]["role"] == "leader"
    wait_until("both are on the ring", lambda: len(api.get("ring")["nodes"]) == 2)
    (line,) = api.get("logs", pattern="NODE starts", ignore_case="true", node="w1")["lines"]
    assert line["fields"]["name"] == "w1"
    (rainstorm.directory / "page.html").write_text("<script>alert(1)</script>" * 10_000)
    rainstorm.run("fs", "put", "page.html", "/a b/ü.html")
    (entry,) = api.get("files", path="/a b")["entries"]
    assert (entry["path"], entry["size"]) == ("/a b/ü.html", 250_000)
    whole = api.request("GET", "files/content", params={"path": entry["path"]})
    assert (len(whole.content), whole.headers["Content-Type"]) == (
        250_000,
        "application/octet-stream",
    )
    assert (
        api.request("GET", "files/content", params={"path": entry["path"], "limit": 8}).text
        == "<script>"
    )
    api.sql("CREATE SECRET s AS 'hidden'")
    for path in (
        "/catalog/_secrets/s",
        "catalog/_secrets/s/",
        "//catalog/_secrets/s",
        "/a/../catalog/default",
    ):
        assert refusal(api.request("GET", "files/content", params={"path": path}))[0] in (400, 403)


def test_roles_and_tokens_apply_to_every_route(rainstorm, api):
    api.sql(NUMBERS)
    roles = {"ada": "admin", "wes": "writer", "win": "writer", "rae": "reader"}
    rainstorm.sql(
        ";".join(f"CREATE USER {it} PASSWORD 'pw' ROLE {role}" for it, role in roles.items())
    )
    ada, wes, win, rae = (
        Api(api.url, Api(api.url, (it, "pw")).sql("CREATE TOKEN t")[0][0]) for it in roles
    )
    assert rae.get("session")["user"] == "rae"
    for path, methods in api.get("openapi.json")["paths"].items():
        for method in methods if "openapi" not in path else []:
            for client in (api, Api(api.url, "rainstorm_0"), Api(api.url, "x")):
                assert refusal(client.request(method, path)) == (401, "unauthenticated"), path
    assert (
        api.request("GET", "/metrics").status_code,
        rae.request("GET", "/metrics").status_code,
    ) == (401, 200)
    assert refusal(Api(api.url, ("ada", "wrong")).run("SELECT 1")) == (401, "unauthenticated")

    wes.sql(
        "CREATE TABLE copied (n BIGINT); CREATE TABLE posted (n INT) WITH ('connector' = 'http')"
    )
    result(wes.request("POST", "jobs", json={"name": "copy", "sql": COPY}))
    wait_until("it runs", lambda: rae.get("jobs/copy")["state"] == "running")
    as_admin = {"name": "x", "sql": COPY, "variables": {"role of the user": "admin"}}
    for client in (win, rae):
        for response in [
            *(client.request("GET", it) for it in ("members", "masters", "ring", "logs", "files")),
            client.request("GET", "files/content?path=a"),
            client.request("POST", "jobs/copy/savepoints"),
            client.request("POST", "jobs/copy/cancel"),
            client.request("POST", "jobs", json=as_admin),
            client.post("posted", '{"n": 1}'),
            client.run("CREATE TOKEN mine FOR ada"),
            client.run("SHOW TOKENS FOR ada"),
            client.run(
                "CREATE TABLE t (n INT) WITH ('connector' = 'http', 'path' = 'sdfs:///catalog/_http/x')"
            ),
        ]:
            assert refusal(response) == (403, "permission_denied"), response.url
    for client in (wes, ada):
        result(client.post("posted", '{"n": 1}'))
        result(client.request("POST", "jobs/copy/savepoints"))

    restricted = Api(api.url, ada.sql("CREATE TOKEN r EXPIRES IN '1 h' RESTRICTED")[0][0])
    assert [(row[1], row[-1]) for row in restricted.sql("SHOW TOKENS")] == [
        ("r", True),
        ("t", False),
    ]
    for sql in ("CREATE TOKEN x", "ALTER USER ada PASSWORD 'x'", "CREATE USER x PASSWORD 'x'"):
        assert refusal(restricted.run(sql)) == (403, "permission_denied"), sql
    assert rae.get("jobs/copy")["user"] == "wes"

    assert [row[:2] for row in wes.sql("SHOW TOKENS")] == [["wes", "t"]]
    brief = Api(api.url, ada.sql("CREATE TOKEN brief FOR wes EXPIRES IN '1 s'")[0][0])
    wait_until("the token expires", lambda: brief.request("GET", "session").status_code == 401)
    ada.sql("DROP TOKEN t FOR wes; DROP USER rae; CREATE USER rae PASSWORD 'pw'")
    assert [it.request("GET", "session").status_code for it in (wes, rae, win)] == [401, 401, 200]
    token = win.session.headers["Authorization"].split()[-1]
    assert Api(api.url, (token, "")).request("GET", "session").status_code == 401
    for pattern in ("logged in.*win.*token", "refused.*win.*/ring", "login failed.*a token"):
        wait_until(pattern, lambda pattern=pattern: re.search(pattern, rainstorm.run("logs")))
    assert rainstorm.run("logs").count("the token is unknown") <= 20
    assert token[:40] not in rainstorm.run("fs", "cat", "/catalog/_users") + rainstorm.run("logs")


def test_grants_apply_to_every_route(rainstorm, api):
    api.sql("""CREATE SCHEMA s; CREATE TABLE s.posted (n INT) WITH ('connector' = 'http');
        CREATE MATERIALIZED VIEW total AS SELECT SUM(n) AS n FROM s.posted""")
    rainstorm.sql("CREATE USER nan PASSWORD 'pw' ROLE none")
    nan = Api(api.url, ("nan", "pw"))
    bodies = {"statements": {"sql": "SELECT * FROM total"}, "streams": {"sql": "SUBSCRIBE total"}}
    bodies["jobs"] = {"name": "copy", "sql": COPY}
    for path, methods in nan.get("openapi.json")["paths"].items():
        route = path.removeprefix("/api/v1/").format(id="any", name="s.posted")
        for method in methods if route not in ("openapi.json", "session") else []:
            body = {"json": bodies.get(route, {"n": 1})} if method == "post" else {}
            query = {"params": {"path": "a"}} if route == "files/content" else {}
            response = nan.request(method, route, **body, **query)
            if route == "streams":
                assert "event: error" in response.text
                assert "no SELECT privilege" in response.text
            else:
                assert refusal(response) == (403, "permission_denied"), path
    assert nan.request("GET", "/metrics").status_code == 403
    rainstorm.sql("GRANT USAGE ON SCHEMA s TO nan; GRANT INSERT ON s.posted TO nan")
    result(nan.post("s.posted", '{"n": 7}'))
    rainstorm.sql("GRANT SELECT ON total TO nan")
    assert nan.sql("FLUSH; SELECT * FROM total") == [[7]]


def test_foreign_hosts_and_other_sites_are_refused(rainstorm):
    rainstorm.master_flags = ["--allowed-hosts", "db.example.com"]
    rainstorm.start_cluster()
    api = Api.of(rainstorm)

    def status(path, **headers):
        headers = {name.replace("_", "-"): value for name, value in headers.items()}
        return api.request("GET", path, headers=headers).status_code

    for path in ("/", "session"):
        for host in ("other.example.com", "localhost.example.com", "192.0.2.1:80", ""):
            assert status(path, Host=host) == 403, host
        for host in ("localhost:1", "[::1]:1", "DB.example.com:443"):
            assert status(path, Host=host) == 200, host
    for path in ("/metrics", "/healthz", "/readyz"):
        assert status(path, Host="other.example.com") == 200
    for origin in ("https://other.example.com", "null", "http://127.0.0.1:1"):
        assert status("session", Origin=origin) == 403
    assert [
        status("session", Sec_Fetch_Site=it) for it in ("cross-site", "same-site", "same-origin")
    ] == [403, 403, 200]
    assert (status("session", Origin=api.url), status("/", Sec_Fetch_Site="cross-site")) == (
        200,
        200,
    )
    policy = api.request("GET", "/").headers["Content-Security-Policy"]
    assert "default-src 'none'" in policy and "unsafe" not in policy
    own_port = Api(f"http://{rainstorm.addresses['m1']}")
    assert own_port.request("GET", "/").url == api.url


@pytest.mark.long
def test_the_description_has_every_route_and_matches_the_responses(rainstorm, api):
    source = (HERE.parents[1] / "cluster/http/src/api/mod.rs").read_text()
    assert set(re.findall(r'route\("([^"]+)"', source)) == set(api.get("openapi.json")["paths"])
    api.sql(
        NUMBERS
        + "CREATE TABLE copied (n BIGINT); CREATE TABLE posted (n INT) WITH ('connector' = 'http')"
    )
    result(api.request("POST", "jobs", json={"name": "copy", "sql": COPY}))
    ((token,),) = api.sql("CREATE USER ada PASSWORD 'pw' ROLE admin; CREATE TOKEN t FOR ada")
    program = Path(sys.executable).with_name("schemathesis")
    command = [
        program,
        "--config-file",
        HERE / "schemathesis.toml",
        "run",
        f"{api.url}/api/v1/openapi.json",
    ]
    command += ["--header", f"Authorization: Bearer {token}", "--max-examples", EXAMPLES]
    tested = subprocess.run(
        command, cwd=rainstorm.directory, capture_output=True, text=True, check=False
    )
    assert tested.returncode == 0, tested.stdout[-12_000:] + tested.stderr


@pytest.mark.shared_cluster
def test_a_float_parameter_keeps_its_last_digit(rainstorm):
    rainstorm.start_cluster()
    floats = [0.9999999999999999, 1.2345678901234567e-200]
    query = "SELECT CAST($1 AS STRING), $2"
    assert Api.of(rainstorm).sql(query, floats[0], floats) == [[str(floats[0]), floats]]
