"""A project with a source."""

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
