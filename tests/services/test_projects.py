"""Projects with a source, and with an http table."""

from api import Api, json_lines, result
from host import wait_until
from test_view_history import STORED

VIEWS = "CREATE MATERIALIZED VIEW best AS SELECT MAX(mood) AS mood, SUM(n) AS n FROM shop.days;"
TEST = """TEST 'the order of the labels';
GIVEN shop.days (id, mood, n) VALUES (1, 'sad', 1), (2, 'ok', 2);
EXPECT best VALUES ('ok', 3);"""


def test_a_source_is_applied_declared_for_tests_and_dropped(rainstorm, postgres, tmp_path):
    rainstorm.start_cluster()
    postgres.sql("""CREATE TYPE mood AS ENUM ('sad', 'ok');
        CREATE TABLE days (id int PRIMARY KEY, mood mood, n int, note text);
        INSERT INTO days VALUES (1, 'sad', 1, ''), (2, 'ok', 2, '')""")
    project = tmp_path / "shop"
    project.mkdir()
    source = postgres.source("'types' = 'native'")

    def declare(options=""):
        text = f"{VIEWS} CREATE SOURCE shop {source} FOR TABLES (days {options});"
        (project / "all.sql").write_text(text)

    declare()
    rainstorm.run("apply", str(project))
    assert rainstorm.sql("SELECT * FROM best") == [{"mood": "ok", "n": 3}]
    rainstorm.run("plan", str(project))

    (project / "best.test.sql").write_text(TEST)
    rainstorm.run("test", str(project), "--declare")
    assert rainstorm.run("test", str(project)).endswith("1 passed, 0 failed\n")

    for options in ["'exclude-columns' = 'n'", "'column-types' = 'n DOUBLE'"]:
        declare(f"WITH ({options})")
        assert "while 'best' reads it" in rainstorm.attempt("plan", str(project)).stderr
    declare("WITH ('exclude-columns' = 'note')")
    rainstorm.run("apply", str(project))
    rainstorm.run("plan", str(project))

    (project / "all.sql").write_text("")
    rainstorm.run("apply", str(project), "--allow-loss=shop", "--allow-loss=best")
    assert rainstorm.sql("SHOW SOURCES") == []


def test_moving_a_log_behind_other_views_loses_no_history_without_a_flag(rainstorm, tmp_path):
    rainstorm.start_cluster()
    api, project = Api.of(rainstorm), tmp_path / "p"
    project.mkdir()

    def apply(*flags, column="INT", plain="", **views):
        table = f"CREATE TABLE t (n {column}) WITH ('connector' = 'http', 'retention' = '1 s');"
        texts = [f"CREATE MATERIALIZED VIEW {name} AS {query};" for name, query in views.items()]
        (project / "all.sql").write_text(" ".join([table, plain, *texts]))
        return rainstorm.attempt("apply", str(project), *flags).stderr

    total, copy = "SELECT SUM(n) AS s FROM {}".format, "SELECT n FROM t"
    apply(early=copy, a=total("t"), b="SELECT s FROM a")
    result(api.post("t", json_lines([2, 3])))
    wait_until("the rows expire", lambda: api.sql(f"SELECT * FROM t {STORED}") == [])

    errors = apply(early=copy, staged=copy, a=total("staged"), b="SELECT s FROM a")
    assert "--allow-loss a" in errors
    assert "--allow-loss b" in apply(early=copy, a=total("t"), b=total("t"))
    plain = f"CREATE VIEW a AS {total('t')};"
    assert "--allow-loss b" in apply("--allow-loss=a", plain=plain, early=copy, b="SELECT s FROM a")

    # The new view reads one that has the history, and that keeps it although it changes.
    kept = {"early": "SELECT n + 1 AS n FROM t", "staged": "SELECT n FROM early"}
    assert "error" not in apply(**kept, a=total("staged"), b="SELECT s FROM a")
    assert api.sql("FLUSH; SELECT * FROM b") == [[7]]
    assert "error" not in apply("--allow-loss=b", **kept, a=total("staged"), b=total("t"))
    assert api.sql("SELECT * FROM b") == [[None]]

    flags = [f"--allow-loss={name}" for name in ("early", "staged", "a", "b")]
    assert "error" not in apply(*flags)
    assert "error" not in apply(column="BIGINT")
    result(api.post("t", json_lines([2**40])))
    rainstorm.run("plan", str(project))
