"""The web console in headless Chromium. With SCREENSHOTS=DIR, the tests save pictures of it."""

import os
import re
import shutil
import signal
import subprocess

import pytest
from api import Api, result
from host import TIMEOUT_SECONDS, wait_until
from playwright.sync_api import expect, sync_playwright
from test_view_history import STORED

MARKUP = "<img src=x onerror=alert(1)>"
COUNT_PER_MINUTE = """CREATE TABLE nowhere (n BIGINT) WITH ('connector' = 'blackhole');
    INSERT INTO nowhere SELECT COUNT(*)
    FROM TABLE(TUMBLE(TABLE t, DESCRIPTOR(ts), INTERVAL '1' MINUTE))
    GROUP BY window_start, window_end;"""


@pytest.fixture
def page():
    """A page that must raise no error, break no policy, open no alert and ask no other host."""
    expect.set_options(timeout=TIMEOUT_SECONDS * 1000)
    with sync_playwright() as playwright:
        flags = ["--disable-gpu", "--disable-quic"]
        browser = playwright.chromium.launch(executable_path=shutil.which("chromium"), args=flags)
        page, problems = browser.new_page(viewport={"width": 1360, "height": 820}), []
        page.set_default_timeout(TIMEOUT_SECONDS * 1000)
        page.on("pageerror", lambda error: problems.append(error.stack))
        page.on("console", lambda it: "Failed to load" in it.text or problems.append(it.text))
        page.on("dialog", lambda it: it.accept() if it.type == "confirm" else problems.append(it))
        page.on("request", lambda it: "http://127.0.0.1:" in it.url or problems.append(it.url))
        yield page
        browser.close()
    assert not problems


@pytest.fixture
def demo(rainstorm):
    """Runs `rainstorm demo`, and returns a client of it."""
    with (rainstorm.directory / "demo.log").open("wb") as log:
        command = [rainstorm.binary, "demo"]
        process = subprocess.Popen(
            command, cwd=rainstorm.directory, env=rainstorm.environment, stdout=log, stderr=log
        )
    try:
        wait_until(
            "the demo runs",
            lambda: "is running" in rainstorm.log("demo") or process.poll() is not None,
        )
        assert process.poll() is None, rainstorm.log("demo")
        rainstorm.environment["RAINSTORM_DATA"] = "rainstorm-demo"
        yield Api.of(rainstorm, "demo")
    finally:
        process.terminate()
        process.wait()


def picture(page, name, after_ms=600):
    if "SCREENSHOTS" in os.environ:
        page.wait_for_timeout(after_ms)
        page.screenshot(path=f"{os.environ['SCREENSHOTS']}/{name}.png")


def write(page, sql):
    page.get_by_role("textbox", name="SQL").press("Control+a")
    page.keyboard.insert_text(sql)


def run(page, sql):
    write(page, sql)
    page.keyboard.press("Control+Enter")


def explain(page, sql):
    write(page, sql)
    page.get_by_role("button", name="Explain").click()


def page_alert(page):
    """Leaves out the banner of a lost connection, which a busy machine may show at any time."""
    return page.get_by_role("main").get_by_role("alert")


def rows(page, table):
    return page.get_by_role("table", name=table).locator("tbody tr")


def card(page, name):
    return page.get_by_role("article", name=name, exact=True)


def edges(page):
    return page.get_by_role("group", name="Dependencies").locator("polyline")


def log_in(page, user, password):
    page.get_by_label("User").fill(user)
    page.get_by_label("Password").fill(password)
    page.keyboard.press("Enter")


def download(page, button):
    with page.expect_download() as started:
        page.get_by_role("button", name=button).click()
    return started.value.path().read_text("utf-8-sig")


def check_that_explain_changes_nothing(api, page):
    plan, alert = page.get_by_label("Plan"), page_alert(page)
    explain(page, "SELECT * FROM acc; DELETE FROM acc;")
    expect(plan).to_contain_text("== write ==")
    for number, tricky in enumerate(
        ["';'", "'\\'", "$a$'$$;$a$", '1 AS "\';"', "1 AS `';`", "1 -- ';\n", "1 /* /* '; */"]
    ):
        explain(page, f"SELECT {tricky}; DELETE FROM acc; SELECT n AS c{number} FROM acc; -- end")
        expect(plan).to_contain_text(f"c{number}")
    explain(
        page,
        """SET 'execution.runtime-mode' = 'batch';
        CREATE TEMPORARY TABLE sink (n INT, m AS n + 1) WITH ('connector' = 'blackhole');
        create temporary view v as select n from acc;
        BEGIN STATEMENT SET; INSERT INTO shops VALUES ('x'); INSERT INTO sink VALUES (9); END;
        DELETE FROM acc; INSERT INTO sink SELECT n + 42 FROM v""",
    )
    expect(plan).to_contain_text("42")
    for sql, error in [
        ("SELECT 1; DROP TABLE acc CASCADE", "EXPLAIN DROP is not supported"),
        ("ANALYZE INSERT INTO acc VALUES (7, 7)", "ANALYZE is not supported"),
        ("CREATE TEMPORARY TABLE c AS SELECT 1 AS n", "EXPLAIN CREATE is not supported"),
        ("EXPLAIN ANALYZE INSERT INTO acc VALUES (7, 7)", "EXPLAIN EXPLAIN is not supported"),
        ("SELECT 1;\nSELECT '😀'; SELECT nope FROM acc", "line 2, column 20"),
    ]:
        explain(page, sql)
        expect(alert).to_contain_text(error)
    expect(page.locator(".cm-lintRange-error")).to_have_text("nope")
    expect(alert).not_to_contain_text("taken effect")
    assert api.sql("SELECT * FROM acc") == [[1, 1]]
    assert api.sql("SELECT * FROM shops") == [["south"]]


def check_that_a_tab_sees_its_writes(page):
    alert = page_alert(page)
    run(page, "UPDATE acc SET n = 5")
    expect(page.get_by_text("UPDATE 1")).to_be_visible()
    run(page, "SELECT * FROM total")
    expect(rows(page, "Result")).to_have_text(["5"])

    page.evaluate("sessionStorage.setItem('rainstorm.timestamp', Number.MAX_SAFE_INTEGER)")
    run(page, "SELECT n + 1 FROM acc")
    expect(alert).to_contain_text("another cluster")
    expect(alert).not_to_contain_text("taken effect")
    run(page, "SELECT n + 1 FROM acc")
    expect(rows(page, "Result")).to_have_text(["6"])

    run(page, "INSERT INTO acc VALUES (31, 1); INSERT INTO acc VALUES (31, 1)")
    expect(alert).to_contain_text(re.compile("duplicate key.*may have taken effect"))


def test_the_editor_completes_explains_and_follows_queries(demo, page):
    page.goto(f"{demo.url}/#sql")
    expect(page.get_by_role("link", name="revenue_by_product")).to_be_visible()
    write(page, "SELECT * FROM ")
    # As on a busy machine, the editor's parser runs out of its 20 ms at each keystroke.
    page.evaluate("() => { let n = 0; window.now = Date.now; Date.now = () => now() + 21 * n++ }")
    page.keyboard.type("revenue_by_p")
    expect(page.get_by_role("option").first).to_have_text("revenue_by_product")
    page.evaluate("() => { Date.now = now }")
    picture(page, "completion")
    write(page, "DELETE FROM t WHERE a = 1 ")
    page.keyboard.type("returni")
    expect(page.get_by_role("option").first).to_have_text("RETURNING")
    run(page, "SELECT '😀',\n  '😀', nope FROM sales")
    expect(page.locator(".cm-lintRange-error")).to_have_text("nope")
    expect(page_alert(page)).to_contain_text("line 2, column 8")
    picture(page, "error")
    run(page, f"SELECT 9007199254740993 AS big, '{MARKUP}' AS `{MARKUP}`, NULL AS nothing")
    expect(rows(page, "Result").locator("td")).to_have_text(["9007199254740993", MARKUP, "NULL"])
    run(page, "SELECT -1 AS `=n`, '-1' AS s, '@a,b' AS t, NULL AS u")
    expect(rows(page, "Result").locator("td")).to_have_count(4)
    assert download(page, "Download CSV") == "'=n,s,t,u\n-1,'-1,\"'@a,b\",\n"

    write(
        page,
        "SELECT product, COUNT(*) AS orders, SUM(amount) AS revenue\nFROM sales GROUP BY product",
    )
    page.get_by_role("button", name="Explain").click()
    expect(page.get_by_label("Plan")).to_contain_text("Aggregate")
    picture(page, "plan")
    page.get_by_role("button", name="Run").click()
    expect(rows(page, "Result")).to_have_count(6)
    expect(rows(page, "Result").first).not_to_have_text(rows(page, "Result").first.text_content())
    expect(rows(page, "Result")).to_have_count(6)
    picture(page, "result")
    page.get_by_role("button", name="Chart").click()
    expect(page.locator("canvas")).to_be_visible()
    expect(page.locator(".u-series:visible")).to_have_text(["orders", "revenue"])
    picture(page, "bars")
    page.get_by_role("button", name="Dark theme").click()
    expect(page.locator("body")).to_have_css("background-color", "rgb(14, 19, 27)")
    run(
        page,
        """SELECT window_start, city, SUM(amount) AS revenue
FROM TABLE(TUMBLE(TABLE sales, DESCRIPTOR(ts), INTERVAL '1' SECOND))
GROUP BY window_start, window_end, city""",
    )
    expect(page.locator(".u-legend")).to_contain_text("Singapore")
    picture(page, "lines", 8000)
    page.get_by_role("link", name="Tables").click()
    wait_until(
        "the queries end", lambda: sum(not it["ended_ms"] for it in demo.get("jobs")["jobs"]) == 4
    )


def test_every_page_shows_the_demo(rainstorm, demo, page):
    page.goto(demo.url)
    first = rows(page, "revenue_by_product").first
    expect(first).not_to_have_text(first.text_content())
    picture(page, "live", 30_000)
    for key in ("Tab", "Tab", "Tab", "Tab", "Enter"):
        page.keyboard.press(key)
    expect(rows(page, "Jobs").filter(has_text="running")).to_have_count(4)
    picture(page, "jobs", 1500)
    page.get_by_role("link", name="revenue_per_window").click()
    expect(rows(page, "Operators of stage").first).to_contain_text(re.compile(r"orders\D\d+"))
    expect(rows(page, "Checkpoints").filter(has_text="committed").first).to_be_visible()
    expect(rows(page, "Subtasks of stage").first).to_contain_text("%")
    expect(page.get_by_role("region", name="SQL")).to_contain_text("CREATE MATERIALIZED VIEW")
    picture(page, "job", 20_000)

    page.get_by_role("link", name="Graph").click()
    expect(edges(page)).to_have_count(5)
    page.get_by_role("link", name="Tables").click()
    ratings = rows(page, "Tables and views").filter(has_text="ratings")
    expect(ratings).to_contain_text(re.compile(r"materialized view.*reviews.*running.*\d m?s"))
    ratings.get_by_role("link", name="ratings", exact=True).click()
    expect(rows(page, "Columns")).to_have_count(3)
    result(demo.post("reviews", '{"product": "hat", "stars": 4}'))
    expect(rows(page, "Result").locator("td")).to_have_text(["hat", "1", "4.0"])
    for button, state in [("Suspend", "suspended"), ("Resume", "running")]:
        page.get_by_role("button", name=button).click()
        expect(page.locator(".toolbar .badge").first).to_have_text(state)
    picture(page, "view")

    page.get_by_role("link", name="Cluster").click()
    expect(rows(page, "Storage nodes")).to_have_count(3)
    expect(rows(page, "Masters")).to_contain_text("leader")
    expect(rows(page, "CPU and memory").first).to_contain_text(re.compile(r"\d%.*MiB"))
    picture(page, "cluster")

    (rainstorm.directory / "note.html").write_text(MARKUP)
    rainstorm.run("fs", "put", "note.html", "/in/note.html")
    demo.sql("COPY (SELECT 'a value' AS v) TO 'sdfs:///in/rows.parquet'")
    for name in ("Files", "in/", "note.html"):
        page.get_by_role("link", name=name, exact=True).click()
    expect(page.locator("pre")).to_have_text(MARKUP)
    assert download(page, "Download") == MARKUP
    demo.sql("COPY (SELECT '=1+1' AS v, -1 AS n) TO 'sdfs:///in/rows.csv'")
    page.get_by_role("link", name="rows.csv").click()
    expect(page.locator("pre")).to_contain_text("=1+1")
    picture(page, "csv")
    assert download(page, "Download") == "v,n\n'=1+1,-1\n"
    assert download(page, "Save unescaped") == "v,n\n=1+1,-1\n"
    page.get_by_role("link", name="rows.parquet").click()
    expect(rows(page, "Result")).to_have_text(["a value"])
    picture(page, "files")

    page.get_by_role("link", name="Logs").click()
    picture(page, "logs", 1500)
    page.get_by_label("Pattern").fill("DDL.*onerror")
    page.keyboard.press("Enter")
    expect(page.get_by_text("No line matches.")).to_be_visible()
    demo.sql(f"CREATE VIEW `{MARKUP}` AS SELECT 1")
    expect(rows(page, "Log lines")).to_contain_text([MARKUP])


def test_a_job_shows_its_watermark_a_killed_worker_and_a_lost_connection(rainstorm, page):
    rainstorm.start_cluster(workers=2)
    api, files = Api.of(rainstorm), rainstorm.directory / "in"
    files.mkdir()
    (files / "ahead.json").write_text('{"ts": "2024-01-01 09:00:00"}\n')
    (files / "behind.json").write_text('{"ts": "2024-01-01 08:00:00"}\nmalformed\n')
    rainstorm.submit(
        "count",
        f"""SET 'execution.checkpointing.interval' = '500 ms';
        CREATE TABLE t (ts TIMESTAMP(3), WATERMARK FOR ts AS ts) WITH ('connector' = 'filesystem',
          'path' = '{files}', 'format' = 'json', 'source.follow' = 'true', 'on-error' = 'skip');
        {COUNT_PER_MINUTE}""",
    )
    page.goto(f"{api.url}/#jobs?id=count")
    expect(page.get_by_text("was last advanced by")).to_contain_text(".json")
    expect(rows(page, "Operators of stage").first.locator("td").last).to_have_text("1")
    expect(page.get_by_role("group", name="Job graph")).to_contain_text("w2")

    rainstorm.kill_node("w2")
    expect(rows(page, "Restarts").first).to_contain_text(re.compile(r"^\d{4}-.*w2"))
    expect(page.get_by_role("group", name="Job graph")).not_to_contain_text("w2")
    expect(page.locator(".toolbar .badge")).to_have_text("running")
    picture(page, "restarted", 2000)
    page.get_by_role("button", name="Take savepoint").click()
    expect(page.get_by_role("status")).to_contain_text("Savepoint /jobs/count/")
    page.get_by_role("button", name="Cancel job").click()
    expect(page.locator(".toolbar .badge")).to_have_text("cancelled")
    page.get_by_role("link", name="Cluster").click()
    expect(rows(page, "Members").filter(has_text="w2")).to_contain_text("dead")

    rainstorm.nodes["m1"].send_signal(signal.SIGSTOP)
    expect(page.get_by_text("Connection lost")).to_be_visible()
    picture(page, "lost")
    rainstorm.nodes["m1"].send_signal(signal.SIGCONT)
    expect(page.get_by_text("Connection lost")).to_be_hidden()


def test_a_window_that_does_not_fire_names_its_quiet_partition(rainstorm, broker, page):
    rainstorm.start_cluster()
    topic = broker.topic(2)
    broker.send(topic, ['{"ts": "2024-01-01 09:00:00"}'], partition=0)
    rainstorm.submit(
        "count",
        f"""CREATE TABLE t (ts TIMESTAMP(3), WATERMARK FOR ts AS ts) WITH (
          'connector' = 'kafka', 'topic' = '{topic}', 'format' = 'json',
          'properties.bootstrap.servers' = '{broker.address}',
          'scan.startup.mode' = 'earliest-offset'); {COUNT_PER_MINUTE}""",
    )
    page.goto(f"{Api.of(rainstorm).url}/#jobs?id=count")
    expect(rows(page, "Sources").locator("td").nth(1)).to_have_text("1")
    expect(page.get_by_text("is held back by")).to_contain_text(f"{topic}-1, which has had no rows")
    picture(page, "held")


def test_writes_keys_and_a_stale_view_are_shown(rainstorm, page):
    rainstorm.start_cluster()
    api = Api.of(rainstorm)
    api.sql("""CREATE TABLE t (n INT) WITH ('connector' = 'http', 'retention' = '1 s');
        CREATE TABLE shops (name STRING); INSERT INTO shops VALUES ('north');
        CREATE MATERIALIZED VIEW v AS SELECT name, n FROM t CROSS JOIN shops""")
    result(api.post("t", '{"n": 1}'))
    wait_until("the row expires", lambda: api.sql(f"SELECT * FROM t {STORED}") == [])
    api.sql("INSERT OVERWRITE shops VALUES ('south')")
    page.goto(api.url)
    page.get_by_role("link", name="Tables").click()
    expect(rows(page, "Tables and views").locator(".badge.warn")).to_have_text("stale")
    expect(rows(page, "Errors and warnings").first).to_contain_text("FORCE")
    picture(page, "stale")

    api.sql("""CREATE TABLE acc (id INT PRIMARY KEY, n INT); INSERT INTO acc VALUES (1, 1);
        CREATE MATERIALIZED VIEW total FRESHNESS = INTERVAL '1' HOUR AS SELECT SUM(n) FROM acc""")
    rows(page, "Tables and views").get_by_role("link", name="acc", exact=True).click()
    expect(rows(page, "Columns").locator("td")).to_have_text(
        ["id", "INT", "no", "primary", "n", "INT", "yes", ""]
    )
    page.get_by_role("link", name="SQL", exact=True).click()
    check_that_explain_changes_nothing(api, page)
    check_that_a_tab_sees_its_writes(page)


def check_that_only_the_editor_has_the_dialect_postgres(page):
    card(page, "prices").get_by_role("link", name="prices").click()
    expect(rows(page, "Result").locator("td")).to_have_text(["1", "5"])
    expect(rows(page, "Columns")).to_have_count(2)
    page.locator(".figures").get_by_role("link", name="1 row skipped").click()
    expect(page.get_by_role("textbox", name="SQL")).to_contain_text("ERRORS")
    page.get_by_role("button", name="Run").click()
    expect(rows(page, "Result")).to_contain_text(["division by zero"])
    run(page, "SELECT CAST(2^3 AS INT)")
    expect(rows(page, "Result")).to_have_text(["8"])
    expect(page.get_by_label("Schemas and history")).to_contain_text("prices")


def check_the_graph_of_other_roles(rainstorm, page):
    page.get_by_role("link", name="Graph").click()
    for user, role in [("rae", "reader"), ("guest", "none")]:
        rainstorm.sql(f"CREATE USER {user} PASSWORD 'password' ROLE {role}")
    rainstorm.sql("GRANT SELECT ON prices TO guest")
    log_in(page, "rae", "password")
    expect(card(page, "shop")).to_contain_text(re.compile(r"running.*lag \d"))
    expect(card(page, "prices")).to_contain_text(re.compile("memory.*1 row skipped"))
    expect(edges(page)).to_have_count(5)
    expect(page.get_by_role("alert")).to_have_count(0)
    page.get_by_role("button", name="Log out").click()
    log_in(page, "guest", "password")
    expect(page.get_by_role("article").get_by_role("heading")).to_have_text(["prices"])
    expect(page.get_by_role("alert")).to_have_count(0)


def test_the_graph_leads_from_a_source_to_a_sink(rainstorm, postgres, page):
    postgres.sql("""CREATE TABLE orders (id int PRIMARY KEY, items int);
        INSERT INTO orders VALUES (1, 2), (2, 0)""")
    rainstorm.master_flags = ["--dialect", "postgres"]
    rainstorm.start_cluster()
    api = Api.of(rainstorm)
    for statement in [
        f"CREATE SOURCE shop {postgres.source()} FOR ALL TABLES",
        "CREATE VIEW sales AS SELECT * FROM shop.orders",
        "CREATE MATERIALIZED VIEW prices ON ERROR SKIP AS SELECT id, 10 / items AS p FROM sales",
        "CREATE SINK alerts FROM ERRORS(prices) WITH ('connector' = 'blackhole')",
        "CREATE TABLE shop.own (n INT)",
        "CREATE MATERIALIZED VIEW broken AS SELECT 1 / n AS q FROM shop.own",
    ]:
        api.sql(statement)
    page.set_viewport_size({"width": 1360, "height": 540})
    page.goto(f"{api.url}/#graph")
    expect(card(page, "shop.orders")).to_contain_text(re.compile("mirrored table.*running"))
    expect(card(page, "shop.own").get_by_text("table", exact=True)).to_be_visible()
    expect(card(page, "prices")).to_contain_text(re.compile(r"lag \d.*memory [1-9].*1 row skipped"))
    expect(edges(page)).to_have_count(5)

    names = page.get_by_role("article").get_by_role("heading")
    lineage = ["shop", "prices", "sales", "shop.orders", "alerts"]
    page.get_by_role("button", name="Problems (1)").click()
    expect(names).to_have_text(lineage)
    api.sql("INSERT INTO shop.own VALUES (0)")
    expect(card(page, "broken")).to_contain_text(re.compile("failed.*division by zero"))
    page.get_by_role("button", name="Show all").click()
    picture(page, "graph")
    card(page, "broken").get_by_role("button", name="Trace").click()
    expect(names).to_have_text(["broken", "shop.own"])
    page.get_by_label("Find by name").fill("SALES")
    expect(names).to_have_text(lineage)
    check_that_only_the_editor_has_the_dialect_postgres(page)
    check_the_graph_of_other_roles(rainstorm, page)


def test_a_user_logs_in_and_sees_the_pages_of_its_role(rainstorm, page):
    rainstorm.start_cluster()
    api = Api.of(rainstorm)
    result(api.run("CREATE USER rae PASSWORD 'pässword'"))
    page.goto(api.url)
    log_in(page, "rae", "wrong")
    expect(page_alert(page)).to_contain_text("password authentication failed")
    picture(page, "login")
    page.get_by_label("Password").fill("pässword")
    page.keyboard.press("Enter")
    expect(page.get_by_role("navigation").get_by_role("link")).to_have_text(
        ["Live", "SQL", "Jobs", "Tables", "Graph"]
    )
    run(page, "CREATE VIEW v AS SELECT 1")
    expect(page_alert(page)).to_contain_text("permission denied")
    run(page, "ALTER USER rae PASSWORD 'other'")
    expect(page_alert(page)).to_contain_text("a restricted token")
    assert len(rainstorm.sql("SHOW TOKENS")) == 1
    page.get_by_role("button", name="Log out").click()
    expect(page.get_by_role("heading", name="Log in")).to_be_visible()
    assert rainstorm.sql("SHOW TOKENS") == []
