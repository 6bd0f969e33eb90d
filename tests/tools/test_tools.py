"""Each tool follows its tutorial with the same model of a blog. README.md describes the steps."""

import re
import shutil
from decimal import Decimal
from importlib.resources import files

import duckdb
import pytest
from pgcli.pgexecute import PGExecute
from toolchains import PROJECTS, go_program, java_command
from workspace import DATABASE, USER

# What the steps `write` and `read` of every ORM report.
REPORT = [
    "duplicate refused",
    "authors 2",
    "post First Ann 9.99 published 1 rust,sql",
    "post Third Bob 20.50 draft 0",
    "english First",
    "total Ann 1 9.99",
    "total Bob 1 20.50",
]
TOTALS = [("Ann", 1, Decimal("9.99")), ("Bob", 1, Decimal("20.50"))]


def assert_changed(workspace, authors="authors", posts="posts"):
    """Checks through another client that the second migration has taken effect."""
    assert {"name", "nickname", "full_name"} & set(workspace.columns(authors)) == {"full_name"}
    columns = workspace.sql(
        "SELECT column_name, is_nullable, character_maximum_length FROM information_schema.columns "
        f"WHERE table_name = '{posts}' AND column_name IN ('body', 'title', 'views') ORDER BY 1"
    )
    assert columns == [("body", "YES", None), ("title", "NO", 200), ("views", "NO", None)]


def assert_failed_migration_left_nothing(workspace):
    assert workspace.columns("comments") == []
    assert workspace.columns("tags") == ["id", "name"]
    assert workspace.sql("SELECT full_name FROM authors ORDER BY 1") == [("Ann",), ("Bob",)]


def create_blog(workspace):
    """Creates the tables and the view for the tools that do not migrate."""
    for script in sorted((PROJECTS / "sql").glob("[1-4]_*.up.sql")):
        for statement in script.read_text().split(";")[:-1]:
            workspace.sql(statement)


def test_django_migrates(workspace):
    workspace.copy_project("django")
    workspace.environment["DJANGO_SETTINGS_MODULE"] = "blog.settings"
    django = ["python", "-m", "django"]
    shell = [*django, "shell", "--no-imports", "-c"]
    blog = workspace.directory / "blog"

    workspace.run(*django, "makemigrations", "blog")
    workspace.run(*django, "migrate")
    workspace.run(*shell, "from blog.rows import *; seed()")

    shutil.copy(blog / "changed_models.py", blog / "models.py")
    assert "Rename field name" in workspace.run(*django, "makemigrations", answers="y\n")
    workspace.run(*django, "migrate")
    assert_changed(workspace, "blog_author", "blog_post")
    workspace.run(*django, "makemigrations", "--check")
    assert "No migrations to apply" in workspace.run(*django, "migrate")

    assert workspace.report(*shell, "from blog.rows import *; write(); read()") == REPORT
    assert workspace.report(*shell, "from blog.rows import *; log_in()") == ["ann blog.change_post"]

    models = workspace.run(*django, "inspectdb", "--include-views")
    assert "Unable to inspect" not in models
    for line in [
        "class AuthorTotals(models.Model):",
        "id = models.BigAutoField(primary_key=True)",
        "email = models.CharField(unique=True, max_length=100)",
        "price = models.DecimalField(max_digits=8, decimal_places=2)",
        "token = models.UUIDField()",
        "meta = models.JSONField()",
        "author = models.ForeignKey(BlogAuthor, models.DO_NOTHING)",
        "unique_together = (('author', 'title'),)",
    ]:
        assert line in models

    workspace.run(*django, "flush", "--no-input")
    assert workspace.sql("SELECT count(*) FROM blog_post") == [(0,)]
    assert workspace.sql("INSERT INTO blog_tag (name) VALUES ('new') RETURNING id") == [(1,)]


def test_alembic_migrates(workspace):
    workspace.copy_project("alembic")
    directory = workspace.directory
    workspace.run("alembic", "init", "migrations")
    shutil.copy(directory / "alembic_env.py", directory / "migrations/env.py")

    workspace.run("alembic", "revision", "--autogenerate", "--rev-id", "first")
    workspace.run("alembic", "upgrade", "head")
    workspace.run("alembic", "check")
    workspace.run("python", "blog_rows.py", "seed")

    shutil.copy(directory / "changed_blog_models.py", directory / "blog_models.py")
    shutil.copy(directory / "rename_column.py", directory / "migrations/versions")
    workspace.run("alembic", "upgrade", "head")
    workspace.run("alembic", "revision", "--autogenerate", "--rev-id", "second")
    (revision,) = directory.glob("migrations/versions/second*.py")
    upgrade = revision.read_text().partition("def downgrade")[0]
    assert sorted(re.findall(r"op\.(\w+)\(", upgrade)) == [
        "add_column",
        *["alter_column"] * 3,
        "create_unique_constraint",
        "drop_column",
    ]
    workspace.run("alembic", "upgrade", "head")
    assert_changed(workspace)
    assert "No new upgrade operations" in workspace.run("alembic", "check")

    assert workspace.report("python", "blog_rows.py", "write", "read") == REPORT


def test_flyway_migrates(workspace):
    flyway = java_command("flyway", "Migrate")
    migrations = workspace.directory / "migrations"
    migrations.mkdir()
    for script in (PROJECTS / "sql").glob("*.up.sql"):
        shutil.copy(script, migrations / f"V{script.name.replace('_', '__').replace('.up', '')}")

    assert workspace.report(*flyway, "migrate", "1") == ["applied 1"]
    assert workspace.report(*flyway, "migrate", "4") == ["applied 3"]
    assert_changed(workspace)
    assert workspace.report(*flyway, "migrate", "4") == ["applied 0"]
    workspace.run(*flyway, "validate", "4")
    assert workspace.sql("SELECT * FROM author_totals ORDER BY 1") == TOTALS

    assert "23505" in workspace.run(*flyway, "migrate", "5", status=1)
    assert_failed_migration_left_nothing(workspace)
    applied = [f"{version} SUCCESS" for version in range(1, 5)]
    assert workspace.report(*flyway, "info", "5") == [*applied, "5 PENDING"]


def test_golang_migrate_migrates(workspace):
    package = "github.com/golang-migrate/migrate/v4/cmd/migrate"
    program = go_program("golang-migrate", package, tags="postgres")
    migrate = [program, "-path", PROJECTS / "sql", "-database", workspace.url]

    workspace.run(*migrate, "up", "2")
    assert_changed(workspace)
    workspace.run(*migrate, "down", "1")
    assert workspace.sql("SELECT name, nickname FROM authors") == [("Ann", None)]
    workspace.run(*migrate, "down", "-all")
    assert workspace.columns("authors") == []

    workspace.run(*migrate, "up", "4")
    assert workspace.run(*migrate, "version").strip() == "4"
    assert "no change" in workspace.run(*migrate, "goto", "4")
    assert workspace.sql("SELECT * FROM author_totals ORDER BY 1") == TOTALS

    workspace.run(*migrate, "up", status=1)
    assert_failed_migration_left_nothing(workspace)
    assert workspace.run(*migrate, "version").strip() == "5 (dirty)"
    workspace.run(*migrate, "force", "4")
    assert workspace.run(*migrate, "version").strip() == "4"


def test_gorm_migrates(workspace):
    program = go_program("gorm")
    workspace.run(program, "create")
    workspace.run(program, "change")
    assert_changed(workspace)
    assert workspace.report(program, "migrate-again") == []
    assert workspace.report(program, "write", "read") == REPORT


def test_knex_migrates(workspace):
    workspace.copy_node_project("knex")
    workspace.run("knex", "migrate:latest")
    workspace.run("knex", "migrate:rollback")
    assert workspace.columns("authors") == []

    workspace.run("knex", "migrate:up")
    workspace.run("knex", "seed:run")
    workspace.run("knex", "migrate:latest")
    workspace.run("knex", "migrate:rollback")
    assert workspace.sql("SELECT name, nickname FROM authors") == [("Ann", None)]
    workspace.run("knex", "migrate:latest")
    assert_changed(workspace)
    assert "Already up to date" in workspace.run("knex", "migrate:latest")

    assert workspace.report("node", "blog.mjs", "describe") == [
        "id integer null false nextval('posts_id_seq'::regclass)",
        "title character varying 200 false null",
        "price numeric null false null",
        "status text null false 'draft'::text",
        "views integer null false 0",
    ]
    assert workspace.report("node", "blog.mjs", "write", "read") == REPORT


def test_sequelize_migrates(workspace):
    workspace.copy_node_project("sequelize")
    blog = ["node", "blog.mjs"]
    description = [
        "title CHARACTER VARYING(200) false null",
        "price NUMERIC false null",
        "status USER-DEFINED true draft draft,published",
        "views INTEGER false 0",
        "posts_author_id_title_uk posts_pkey posts_title",
        "author_id authors id",
    ]
    workspace.run(*blog, "create")
    assert workspace.report(*blog, "change", "describe") == description
    assert_changed(workspace)
    assert workspace.report(*blog, "alter", "describe") == description
    assert workspace.report(*blog, "write", "read") == REPORT
    if workspace.is_rainstorm():
        # It needs a function in PL/pgSQL.
        assert "SequelizeDatabaseError" in workspace.run(*blog, "findOrCreate", status=1)
    else:
        assert workspace.report(*blog, "findOrCreate") == ["sql found", "new created"]


def test_typeorm_migrates(workspace):
    workspace.copy_node_project("typeorm")

    def typeorm(*arguments):
        return workspace.run("typeorm", *arguments, "--dataSource", "data-source.cjs")

    def generate(name, timestamp):
        typeorm("migration:generate", f"migrations/{name}", "--outputJs", "--timestamp", timestamp)

    workspace.environment["MODEL_VERSION"] = "1"
    generate("Create", "1700000000001")
    typeorm("migration:run")
    assert "Your schema is up to date" in typeorm("schema:log")
    workspace.run("node", "blog.mjs", "seed")

    workspace.environment["MODEL_VERSION"] = "2"
    shutil.copy(workspace.directory / "rename-and-widen.js", workspace.directory / "migrations")
    typeorm("migration:run")
    generate("Change", "1700000000003")
    typeorm("migration:run")
    typeorm("migration:revert")
    typeorm("schema:sync")
    assert_changed(workspace)
    assert "Your schema is up to date" in typeorm("schema:log")

    assert workspace.report("node", "blog.mjs", "write", "read") == REPORT


def test_drizzle_migrates(workspace):
    workspace.copy_node_project("drizzle")

    def migrate_to(version):
        workspace.environment["MODEL_VERSION"] = str(version)
        # drizzle-kit asks whether a column was renamed. The second choice says that it was.
        if version == 2:
            workspace.answer_in_terminal(["drizzle-kit", "generate"], "rename column", "\x1b[B\r")
        else:
            workspace.run("drizzle-kit", "generate")
        workspace.run("drizzle-kit", "migrate")

    migrate_to(1)
    workspace.run("node", "blog.mjs", "seed")
    migrate_to(2)
    migrate_to(3)
    assert_changed(workspace)
    # drizzle-kit reads the columns of a composite key without ORDER BY. If they come in another
    # order, as they do from PostgreSQL 18, it creates the key again. It must find no other change.
    output = workspace.run("drizzle-kit", "push", "--verbose")
    changes = [line for line in output.splitlines() if line.endswith(";")]
    assert [line for line in changes if "post_tags_post_id_tag_id_pk" not in line] == []
    assert ("Changes applied" if changes else "No changes detected") in output

    written = workspace.report("node", "blog.mjs", "write")
    migrate_to(4)
    assert written + workspace.report("node", "blog.mjs", "read") == REPORT

    workspace.environment["OUTPUT"] = "pulled"
    workspace.run("drizzle-kit", "pull")
    schema = (workspace.directory / "pulled/schema.ts").read_text()
    for text in [
        """pgEnum("post_status", ['draft', 'published'])""",
        "generatedAlwaysAsIdentity(",
        "id: serial().primaryKey()",
        "title: varchar({ length: 200 }).notNull()",
        'uniqueIndex("one_title")',
        'onDelete("cascade")',
        'pgMaterializedView("author_totals"',
    ]:
        assert text in schema


def test_hibernate_migrates(workspace):
    blog = java_command("hibernate", "Blog")
    workspace.run(*blog, "create")

    # hbm2ddl does not rename or drop columns, or change their nullability.
    workspace.sql("ALTER TABLE authors RENAME COLUMN name TO full_name")
    workspace.sql("ALTER TABLE authors DROP COLUMN nickname")
    workspace.sql("ALTER TABLE posts ALTER body DROP NOT NULL, ALTER price SET NOT NULL")
    workspace.run(*blog, "update")
    assert_changed(workspace)
    # Every update drops the unique constraints and adds them again, also on PostgreSQL.
    statements = re.findall("^Hibernate: (.*)", workspace.run(*blog, "update"), re.MULTILINE)
    assert [text for text in statements if not re.search("constraint (if exists )?UK", text)] == []

    assert workspace.report(*blog, "use") == REPORT


def test_pgcli_describes_the_schema(workspace):
    create_blog(workspace)
    # pgcli runs these queries in a background thread, where a failure only ends the completion.
    session = PGExecute(DATABASE, USER, "", "127.0.0.1", workspace.port)
    with session.conn:
        assert "public" in session.search_path()
        assert "public" in session.schemata()
        assert DATABASE in session.databases()
        assert ("public", "posts") in list(session.tables())
        assert ("public", "author_totals") in list(session.views())
        columns = [row[:4] for row in session.table_columns()]
        assert ("public", "posts", "price", "numeric") in columns
        assert ("public", "author_totals", "total") in [row[:3] for row in session.view_columns()]
        assert ("authors", "posts") in [
            (key.parenttable, key.childtable) for key in session.foreignkeys()
        ]
        assert ("public", "post_status") in list(session.datatypes())
        assert "lower" in [function.func_name for function in session.functions()]

    commands = {
        r"\d": ["authors", "author_totals", "materialized view"],
        r"\d posts": [
            "character varying(200)",
            "numeric(8,2)",
            '"posts_pkey" PRIMARY KEY',
            '"one_title" UNIQUE CONSTRAINT',
            "FOREIGN KEY (author_id) REFERENCES authors(id) ON DELETE CASCADE",
            "Referenced by",
        ],
        r"\d author_totals": ["full_name", "bigint"],
        r"\dt": ["post_tags"],
        r"\di": ["posts_title", "authors_email_key"],
        r"\df": ["Result data type"],
        r"\df lower": ["pg_catalog", "text"],
        r"\ds": ["authors_id_seq"],
        r"\dT": ["post_status"],
        r"\dn": ["public"],
        r"\l": [DATABASE],
        "SELECT * FROM author_totals": ["Bob", "20.50"],
    }
    pgcli = ["pgcli", workspace.url]
    workspace.environment["PYTHON_KEYRING_BACKEND"] = "keyring.backends.null.Keyring"
    missing = {}
    for command, expected in commands.items():
        output = workspace.run(*pgcli, "-c", command)
        if absent := [text for text in expected if text not in output]:
            missing[command] = absent
    assert missing == {}


def test_duckdb_attaches_the_database(workspace):
    create_blog(workspace)
    package = files("duckdb_extension_postgres_scanner")
    (extension,) = package.glob("**/postgres_scanner.duckdb_extension")
    settings = {"autoinstall_known_extensions": False, "threads": 2}
    with duckdb.connect(config=settings) as connection:

        def sql(text):
            print(f"D {text}")
            return connection.execute(text).fetchall()

        sql(f"LOAD '{extension}'")
        sql(f"ATTACH '{workspace.url}' AS blog (TYPE postgres)")
        sql("USE blog.public")
        tables = ["author_totals", "authors", "post_tags", "posts", "tags"]
        assert sql("SHOW TABLES") == [(name,) for name in tables]
        types = {row[0]: row[1] for row in sql("DESCRIBE posts")}
        assert (types["id"], types["price"]) == ("BIGINT", "DECIMAL(8,2)")
        assert len(sql("SELECT * FROM authors")) == 2
        assert sql(
            "SELECT title, full_name, status, meta FROM posts "
            "JOIN authors ON authors.id = author_id WHERE price < 10 AND active"
        ) == [("First", "Ann", "published", '{"lang": "en"}')]
        assert sql("SELECT count(*) FROM post_tags") == [(2,)]
        totals = sql("SELECT full_name, posts, total::DECIMAL(8, 2) FROM author_totals ORDER BY 1")
        assert totals == TOTALS
        assert sql("FROM postgres_query('blog', 'SELECT max(title) FROM posts')") == [("Third",)]

        sql("CREATE TABLE notes (id INTEGER PRIMARY KEY, body VARCHAR, cost DECIMAL(8, 2))")
        sql("INSERT INTO notes VALUES (1, 'one', 1.5), (2, 'two', 2.5), (3, NULL, 0)")
        with pytest.raises(duckdb.Error, match=r"duplicate|unique"):
            sql("INSERT INTO notes VALUES (1, 'again', 0)")
        sql("BEGIN; INSERT INTO notes VALUES (4, 'four', 4); ROLLBACK")
        sql("CREATE TABLE titles AS SELECT id, title FROM posts")
        assert workspace.sql("SELECT title FROM titles ORDER BY 1") == [("First",), ("Third",)]
        sql("DROP TABLE titles")
        for change in [
            "UPDATE notes SET body = 'changed' WHERE id = 2",
            "DELETE FROM notes WHERE id = 3",
        ]:
            if workspace.is_rainstorm():
                with pytest.raises(duckdb.Error, match="ctid"):
                    sql(change)
                sql(f"CALL postgres_execute('blog', $${change}$$)")
            else:
                sql(change)
    assert workspace.sql("SELECT id, body FROM notes ORDER BY 1") == [(1, "one"), (2, "changed")]
