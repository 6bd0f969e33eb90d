"""Columns are renamed, added, widened and dropped in place, under views and sinks."""

import random
import time
from contextlib import closing

import duckdb
import psycopg
import pytest
from database import Database
from host import wait_until
from mirror import Mirrored
from schedule import SEED

FILES = "SELECT path FROM rainstorm.files WHERE path LIKE '/tables/t-%.parquet'"


class Model:
    """A table in Python. Each column has a name, and a value in each row."""

    def __init__(self, connection, chance):
        self.connection, self.chance = connection, chance
        self.names, self.rows, self.wide = ["k", "a", "b"], {}, set()
        self.next_key = 0

    def run(self, sql):
        print(sql)
        self.connection.execute(sql)

    def free_name(self):
        return self.chance.choice([name for name in "abcdefghijklm" if name not in self.names])

    def value(self, column):
        return self.chance.choice([None, 1, 2, 3, 2**40 if self.names[column] in self.wide else 4])

    def insert(self):
        keys = range(self.next_key, self.next_key + 3)
        self.next_key += 3
        for key in keys:
            self.rows[key] = [key, *map(self.value, range(1, len(self.names)))]
        values = ", ".join(str(tuple(self.rows[key])) for key in keys).replace("None", "NULL")
        self.run(f"INSERT INTO t ({', '.join(self.names)}) VALUES {values}")

    def update(self):
        column = self.chance.randrange(1, len(self.names))
        key, value = self.chance.randrange(self.next_key), self.value(column)
        text = "NULL" if value is None else value
        self.run(f"UPDATE t SET {self.names[column]} = {text} WHERE {self.names[0]} = {key}")
        if key in self.rows:
            self.rows[key][column] = value

    def delete(self):
        key = self.chance.randrange(self.next_key)
        self.run(f"DELETE FROM t WHERE {self.names[0]} = {key}")
        self.rows.pop(key, None)

    def rename(self):
        column, name = self.chance.randrange(len(self.names)), self.free_name()
        self.run(f"ALTER TABLE t RENAME {self.names[column]} TO {name}")
        self.wide = {name if own == self.names[column] else own for own in self.wide}
        self.names[column] = name

    def add(self):
        if len(self.names) < 8:
            name, default = self.free_name(), self.chance.choice([None, 7, 8])
            self.run(f"ALTER TABLE t ADD {name} int" + (f" DEFAULT {default}" if default else ""))
            self.names.append(name)
            for row in self.rows.values():
                row.append(default)

    def drop(self):
        if len(self.names) > 3:
            column = self.chance.randrange(3, len(self.names))
            self.run(f"ALTER TABLE t DROP {self.names[column]}")
            self.wide.discard(self.names.pop(column))
            for row in self.rows.values():
                del row[column]

    def widen(self):
        name = self.chance.choice(self.names)
        self.run(f"ALTER TABLE t ALTER {name} TYPE bigint")
        self.wide.add(name)

    def compact(self):
        self.run("ALTER TABLE t COMPACT")

    def check(self):
        rows = [tuple(row) for row in self.rows.values()]
        read = self.connection.execute(f"SELECT * FROM t ORDER BY {self.names[0]}")
        assert ([column.name for column in read.description], list(read)) == (self.names, rows)
        for column, name in enumerate(self.names):
            for value in 2, 7:
                found = self.connection.execute(f"SELECT * FROM t WHERE {name} = {value}")
                assert set(found) == {row for row in rows if row[column] == value}, name
        assert set(self.connection.execute("SELECT k, a FROM plain")) == {row[:2] for row in rows}

    def check_view(self):
        def has_rows():
            self.connection.execute("FLUSH")
            return set(self.connection.execute("SELECT k, a, b FROM kept")) == expected

        expected = {tuple(row[:3]) for row in self.rows.values()}
        wait_until("the view has the rows", has_rows)


@pytest.mark.variants
@pytest.mark.parametrize("key", ["PRIMARY KEY", ""])
def test_random_migrations_keep_every_value(rainstorm, key):
    rainstorm.environment["RAINSTORM_PG_DIALECT"] = "postgres"
    database = Database(rainstorm)
    model = Model(database.connect(), random.Random(SEED))
    model.run(f"CREATE TABLE t (k int {key}, a int, b int); CREATE INDEX ON t (a); DELETE FROM t")
    model.run("CREATE VIEW plain AS SELECT k, a FROM t")
    model.run("CREATE MATERIALIZED VIEW kept AS SELECT k, t.a, b FROM t")
    model.insert()
    writes = [model.insert, model.update, model.delete]
    changes = [model.rename, model.add, model.add, model.drop, model.widen, model.compact]
    for step in range(24):
        model.chance.choice(changes)()
        if model.chance.random() < 0.7:
            model.chance.choice(writes)()
        if step == 15:
            rainstorm.kill_node("m1")
            rainstorm.start_node("m1")
            model.connection = database.connect()
        model.check()
    model.check_view()


def test_a_change_in_place_writes_no_file_and_keeps_the_history(rainstorm):
    connection = Database(rainstorm).connect()
    sql = connection.execute
    sql("CREATE TABLE t (id INT PRIMARY KEY, n INT); INSERT INTO t VALUES (1, 1)")
    sql("ALTER TABLE t COMPACT; ALTER TABLE t SET HISTORY = INTERVAL '1' HOUR")
    sql("UPDATE t SET n = 2; ALTER TABLE t COMPACT")
    before = time.time_ns() // 1000
    files = sql(FILES).fetchall()
    sql("ALTER TABLE t RENAME n TO m; ALTER TABLE t ADD n INT DEFAULT 9")
    sql("ALTER TABLE t ALTER m TYPE BIGINT")
    assert sql(FILES).fetchall() == files
    sql("UPDATE t SET m = 3")
    assert sql(f"SELECT m, n FROM t AS OF {before}").fetchall() == [(2, 9)]
    sql("DECLARE changes CURSOR WITH HOLD FOR SUBSCRIBE t (m, n) WHERE m = 3 AND n = 9")
    assert sql("FETCH 1 changes").fetchone()[2:] == (3, 9)


@pytest.mark.variants
@pytest.mark.parametrize(
    "definition",
    ["id INT PRIMARY KEY, {})", "id INT, {})", "id INT, {}) PARTITIONED BY (id)"],
    ids=["keyed", "plain", "partitioned"],
)
def test_compact_gives_other_programs_the_present_columns(rainstorm, definition):
    sql = Database(rainstorm).connect().execute
    columns = "a INT, b ARRAY<STRING>, gone INT, price DECIMAL(4, 1), pause INTERVAL"
    sql(f"CREATE TABLE t ({definition.format(columns)}")
    sql("INSERT INTO t VALUES (1, 10, ARRAY['x'], 0, 1.5, INTERVAL '1' DAY); ALTER TABLE t COMPACT")
    sql("CREATE MATERIALIZED VIEW total AS SELECT SUM(a) AS total FROM t")
    sql("ALTER TABLE t RENAME a TO c; ALTER TABLE t RENAME b TO a; ALTER TABLE t RENAME c TO b")
    sql("ALTER TABLE t DROP gone; ALTER TABLE t ADD gone STRING DEFAULT 'new'")
    sql("ALTER TABLE t ALTER price TYPE DECIMAL(9, 3); ALTER TABLE t RENAME pause TO wait")
    query = "SELECT id, b, a[1], CAST(price AS VARCHAR), gone FROM {} WHERE b > 0 ORDER BY id"
    rows = [(1, 10, "x", "1.500", "new")]

    def check():
        message = rainstorm.run("sql", "-c", "ALTER TABLE t COMPACT")
        assert "could not" not in message
        copy = rainstorm.directory / f"copy{len(rows)}"
        directory = sql(FILES).fetchone()[0].split("/")[2]
        rainstorm.run("fs", "get", "-r", f"/tables/{directory}", str(copy))
        assert duckdb.sql(query.format(f"'{copy}/**/*.parquet'")).fetchall() == rows
        for name in "t", f"'{copy}'", f"'sdfs:///tables/{directory}'":
            assert sql(query.format(name)).fetchall() == rows, name
        files = sql(FILES).fetchall()
        sql("ALTER TABLE t COMPACT")
        assert sql(FILES).fetchall() == files

    check()
    sql("INSERT INTO t VALUES (2, 20, ARRAY['y'], 123456.789, NULL, NULL); FLUSH")
    rows.append((2, 20, "y", "123456.789", None))
    check()
    assert sql("SELECT total FROM total").fetchall() == [(30,)]
    assert sql("SELECT id FROM t WHERE wait = INTERVAL '1' DAY").fetchall() == [(1,)]


def test_copies_and_listings_of_a_table_have_the_present_names(rainstorm):
    sql = Database(rainstorm).connect().execute
    sql("CREATE TABLE t (a INT, b INT, c INT); INSERT INTO t VALUES (1, 2, 3)")
    sql("ALTER TABLE t RENAME a TO x; ALTER TABLE t RENAME b TO a; ALTER TABLE t RENAME x TO b")
    sql("ALTER TABLE t DROP c; ALTER TABLE t ADD c INT DEFAULT 7; ALTER TABLE t COMPACT")
    directory = sql(FILES).fetchone()[0].rpartition("/")[0]
    assert rainstorm.run("fs", "cat", directory) == "b,a,c\n1,2,7\n"
    for number, copy in enumerate(["/tables/copy", f"{directory}_copy"]):
        rainstorm.run("fs", "cp", sql(FILES).fetchone()[0], f"{copy}/rows.parquet")
        sql(f"CREATE TABLE copy{number} WITH ('path' = 'sdfs://{copy}') LIKE t")
        assert sql(f"SELECT b, a, c FROM copy{number}").fetchall() == [(1, 2, 7)]
    for kind in "parquet", "json":
        path = rainstorm.directory / kind
        sql(f"CREATE TABLE of_{kind} WITH ('path' = '{path}', 'format' = '{kind}') LIKE t")
        sql(f"INSERT INTO of_{kind} (a, b, c) VALUES (10, 20, 30)")
        assert sql(f"SELECT a, b, c FROM of_{kind}").fetchall() == [(10, 20, 30)]
        assert duckdb.sql(f"SELECT a, b, c FROM '{path}/*.{kind}'").fetchall() == [(10, 20, 30)]


def test_other_definitions_of_the_files_see_the_present_columns(rainstorm):
    sql = Database(rainstorm).connect().execute
    sql("CREATE TABLE t (a INT, b INT, gone INT); INSERT INTO t VALUES (1, 2, 3)")
    sql("ALTER TABLE t COMPACT; ALTER TABLE t DROP gone; ALTER TABLE t RENAME a TO c")
    sql("ALTER TABLE t RENAME b TO a; ALTER TABLE t ADD b INT DEFAULT 4")
    create = sql("SHOW CREATE TABLE t").fetchone()[0]
    directory = create.partition("'path' = '")[2].partition("'")[0]
    read = sql(f"SELECT * FROM '{directory}'")
    assert ([column.name for column in read.description], list(read)) == (list("cab"), [(1, 2, 4)])
    sql("DROP TABLE t")
    sql(create)
    assert sql("SELECT c, a, b FROM t").fetchall() == [(1, 2, 4)]


def test_a_rewrite_and_a_truncation_may_exceed_the_size_of_a_transaction(rainstorm):
    rainstorm.environment["RAINSTORM_PG_DIALECT"] = "postgres"
    sql = Database(rainstorm).connect().execute
    sql("CREATE TABLE t (id INT, note STRING); SET 'transaction.size-limit' = '1 mb'")
    sql("INSERT INTO t SELECT n, md5(CAST(n AS STRING)) FROM generate_series(1, 50000) AS g (n)")
    sql("ALTER TABLE t ALTER id TYPE STRING USING CAST(id AS STRING)")
    sql("ALTER TABLE t ADD PRIMARY KEY (id)")
    assert "PRIMARY KEY (`id`)" in sql("SHOW CREATE TABLE t").fetchone()[0]
    for end, count in ("ROLLBACK", 50000), ("COMMIT", 1):
        sql("BEGIN; TRUNCATE TABLE t; INSERT INTO t VALUES ('1', 'new')")
        assert sql("SELECT * FROM t").fetchall() == [("1", "new")]
        sql(end)
        assert sql("SELECT count(*) FROM t").fetchone() == (count,)


@pytest.mark.variants
@pytest.mark.parametrize("view", ["", "CREATE MATERIALIZED VIEW v AS SELECT count(*) FROM jobs;"])
def test_an_added_key_locks_single_rows(rainstorm, view):
    rainstorm.environment["RAINSTORM_PG_DIALECT"] = "postgres"
    database = Database(rainstorm)
    first, second = database.connect(), database.connect()
    first.execute("CREATE TABLE jobs (tenant INT, id INT); INSERT INTO jobs VALUES (1, 1), (1, 2)")
    first.execute(f"{view} ALTER TABLE jobs ADD PRIMARY KEY (id)")
    take = "SELECT id FROM jobs ORDER BY id LIMIT 1 FOR UPDATE SKIP LOCKED"
    with first.transaction(), second.transaction():
        assert [session.execute(take).fetchone() for session in (first, second)] == [(1,), (2,)]
    with pytest.raises(psycopg.errors.UniqueViolation):
        first.execute("INSERT INTO jobs VALUES (2, 1)")


def test_views_and_sinks_use_a_key_that_was_added_under_a_view(postgres, rainstorm):
    postgres.sql("""CREATE TABLE early (id int PRIMARY KEY, n int);
        CREATE TABLE late (LIKE early INCLUDING ALL)""")
    with closing(Mirrored(postgres, rainstorm)) as cluster:
        cluster.sql("SET 'parallelism.default' = '2'; CREATE TABLE t (id INT, n INT)")
        cluster.sql("INSERT INTO t SELECT n, n FROM generate_series(1, 20000) AS g (n)")
        cluster.sql("CREATE MATERIALIZED VIEW total AS SELECT sum(n) FROM t")
        cluster.sql("ALTER TABLE t ADD PRIMARY KEY (id)")
        for name in "early", "late":
            view = f"CREATE MATERIALIZED VIEW {name}_rows AS SELECT * FROM t WHERE n % 3 > 0"
            cluster.sql(f"{view}; CREATE SINK {name} FROM {name}_rows {postgres.jdbc(name)}")
            cluster.sql("UPDATE t SET n = n + 1; DELETE FROM t WHERE n % 7 = 0")
        cluster.sql("UPDATE t SET n = n + 1; FLUSH")
        expected = cluster.sql("SELECT * FROM t WHERE n % 3 > 0 ORDER BY id")
        for name in "early", "late":
            assert cluster.sql(f"SELECT * FROM {name}_rows ORDER BY id") == expected
            query = f"SELECT * FROM {name} ORDER BY id"
            wait_until(name, lambda query=query: postgres.sql(query) == expected)
            for relation in "t", name, f"{name}_rows":
                assert cluster.sql(f"DESCRIBE {relation}")[0][3] == "PRI(id)"
        assert "relies on its key (id)" in cluster.error("ALTER TABLE t DROP CONSTRAINT t_pkey")


def test_sinks_follow_a_new_name_and_a_wider_type(postgres, rainstorm):
    postgres.sql("""CREATE TABLE direct (id int PRIMARY KEY, n numeric(12, 4));
        CREATE TABLE viewed (LIKE direct INCLUDING ALL)""")
    with closing(Mirrored(postgres, rainstorm)) as cluster:
        cluster.sql("CREATE TABLE t (id INT PRIMARY KEY, n DECIMAL(3, 1))")
        cluster.sql("INSERT INTO t VALUES (1, 1.5); CREATE MATERIALIZED VIEW v AS SELECT * FROM t")
        for name, relation in ("direct", "t"), ("viewed", "v"):
            cluster.sql(f"CREATE SINK {name} FROM {relation} {postgres.jdbc(name)}")
        cluster.sql("ALTER TABLE t RENAME n TO m; ALTER TABLE t ALTER m TYPE DECIMAL(12, 4)")
        cluster.sql("INSERT INTO t VALUES (2, 1500.0049), (3, 0.0049)")
        for name in "direct", "viewed":
            query = f"SELECT n::text FROM {name} ORDER BY id"
            expected = [("1.5000",), ("1500.0049",), ("0.0049",)]
            wait_until(name, lambda query=query, rows=expected: postgres.sql(query) == rows)
            assert cluster.verify(f"SINK {name}") == {}
