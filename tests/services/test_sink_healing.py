"""Sinks get past each other's foreign keys, and refill a table that has been replaced."""

from contextlib import closing

import pytest
from host import wait_until
from mirror import Mirrored

EXACTLY_ONCE = "'sink.delivery-guarantee' = 'exactly-once'"
WARNINGS = "SELECT warnings FROM rainstorm.pipelines WHERE name = '{}'"


@pytest.mark.variants
@pytest.mark.parametrize(
    ("action", "more"),
    [("", ""), ("ON DELETE CASCADE", EXACTLY_ONCE), ("DEFERRABLE INITIALLY DEFERRED", "")],
)
def test_a_row_moves_to_a_new_parent_while_its_own_is_deleted(postgres, rainstorm, action, more):
    postgres.sql(f"""CREATE TABLE teams (id int PRIMARY KEY, above int REFERENCES teams {action});
        CREATE TABLE players (id int PRIMARY KEY, team int REFERENCES teams {action});
        CREATE TABLE notes (player int REFERENCES players ON DELETE CASCADE)""")
    with closing(Mirrored(postgres, rainstorm)) as cluster:
        cluster.sql("CREATE TABLE teams (id INT PRIMARY KEY, above INT)")
        cluster.sql("CREATE TABLE players (id INT PRIMARY KEY, team INT)")
        cluster.sql("INSERT INTO teams VALUES (1, NULL), (3, 1); INSERT INTO players VALUES (7, 1)")
        for name in "teams", "players":
            cluster.sql(f"CREATE SINK {name}_out FROM {name} {postgres.jdbc(name, more)}")
        postgres.sql("INSERT INTO notes VALUES (7)")
        cluster.sql("""BEGIN; INSERT INTO teams VALUES (2, NULL); UPDATE players SET team = 2;
            UPDATE teams SET above = 2 WHERE id = 3; DELETE FROM teams WHERE id = 1; COMMIT""")
        teams = "SELECT * FROM teams ORDER BY id"
        wait_until("team 1 is gone", lambda: postgres.sql(teams) == [(2, None), (3, 2)])
        assert postgres.sql("SELECT * FROM players, notes") == [(7, 2, 7)]


def test_a_cascade_that_cannot_wait_for_another_sink_is_reported(postgres, rainstorm):
    postgres.sql("""CREATE TABLE teams (id int PRIMARY KEY);
        CREATE TABLE players (id int PRIMARY KEY REFERENCES teams ON DELETE CASCADE)""")
    with closing(Mirrored(postgres, rainstorm)) as cluster:
        cluster.sql("CREATE TABLE t (id INT PRIMARY KEY)")
        for name in "players", "teams":
            cluster.sql(f"CREATE SINK {name} FROM t {postgres.jdbc(name)}")
        assert "rows that sink 'players' keeps" in str(cluster.sql(WARNINGS.format("teams")))


def test_a_table_that_was_created_again_is_refilled(postgres, rainstorm):
    definitions = """CREATE TABLE keyed (id int PRIMARY KEY);
        CREATE TABLE empty (id int); CREATE TABLE used (id int)"""
    postgres.sql(definitions)
    with closing(Mirrored(postgres, rainstorm)) as cluster:
        cluster.sql("CREATE TABLE k (id INT PRIMARY KEY); CREATE TABLE h (id INT)")
        cluster.sql("INSERT INTO k VALUES (1); INSERT INTO h VALUES (1)")
        for name, relation in ("keyed", "k"), ("empty", "h"), ("used", "h"):
            cluster.sql(f"CREATE SINK {name} FROM {relation} {postgres.jdbc(name)}")
        postgres.sql(f"""DROP TABLE keyed, empty, used; {definitions};
            INSERT INTO keyed VALUES (9); INSERT INTO used VALUES (9)""")
        cluster.sql("INSERT INTO k VALUES (2); INSERT INTO h VALUES (2)")
        for name, text, ids in [
            ("empty", "written to its table again", [1, 2]),
            ("keyed", "still differs", [1, 2, 9]),
            ("used", "still differs", [2, 9]),
        ]:
            query = WARNINGS.format(name)
            wait_until(name, lambda query=query, text=text: text in str(cluster.sql(query)))
            assert "created again" in str(cluster.sql(query))
            assert postgres.sql(f"SELECT id FROM {name} ORDER BY id") == [(id,) for id in ids]


@pytest.mark.variants
@pytest.mark.parametrize("more", ["", EXACTLY_ONCE])
def test_a_blocked_sink_shows_its_lag_and_continues_once_its_row_is_corrected(
    postgres, rainstorm, more
):
    postgres.sql("CREATE TABLE t (id int PRIMARY KEY, n int CHECK (n > 0))")
    with closing(Mirrored(postgres, rainstorm)) as cluster:
        cluster.sql("CREATE TABLE t (id INT PRIMARY KEY, n INT); INSERT INTO t VALUES (1, 1)")
        cluster.sql(f"CREATE SINK s FROM t {postgres.jdbc('t', more)}")
        cluster.sql("UPDATE t SET n = -1")

        def is_behind():
            cursor = cluster.connection.execute("SHOW SINKS")
            sink = dict(
                zip([column.name for column in cursor.description], cursor.fetchone(), strict=True)
            )
            return sink["lag_ms"] > 4000 and "t_n_check" in (sink["error"] or "")

        wait_until("the lag shows", is_behind)
        cluster.sql("UPDATE t SET n = 2")
        if more:
            # The refused row is committed already, so the target must take it.
            postgres.sql("ALTER TABLE t DROP CONSTRAINT t_n_check")
        wait_until("the row arrives", lambda: postgres.sql("SELECT n FROM t") == [(2,)])
