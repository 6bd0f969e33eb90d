//! Names with schemas, the search path, and renaming.

use super::*;

const SHOP: &str = "
    CREATE TABLE t (a INT, at TIMESTAMP(3), WATERMARK FOR at AS at) WITH ('connector' = 'datagen');
    CREATE TABLE rates (a INT PRIMARY KEY NOT ENFORCED, at TIMESTAMP(3), WATERMARK FOR at AS at)
      WITH ('connector' = 'datagen');
    CREATE SCHEMA s;
    CREATE TABLE s.t (b INT) WITH ('connector' = 'datagen');";

fn shop() -> Session {
    let mut session = Session::default();
    plan(&mut session, SHOP).unwrap();
    session
}

/// Returns the text of a view after a statement, and checks that it is still valid.
#[track_caller]
fn text_after(query: &str, statement: &str) -> String {
    let (mut session, sql) = (shop(), format!("CREATE VIEW v AS {query}; {statement}; DESCRIBE v"));
    plan(&mut session, &sql).unwrap_or_else(|errors| panic!("{sql}: {errors}"));
    session.view("v").unwrap().query_sql.clone()
}

#[test]
fn a_name_may_have_two_or_three_parts() {
    for sql in [
        "SELECT b, t.b, s.t.b, rainstorm.s.t.b, s.t.* FROM s.t",
        "SELECT b FROM default_catalog.S.T",
        "SELECT t.a, x.b FROM public.t JOIN rainstorm.s.t AS x ON a = b",
        "WITH t AS (SELECT b AS c FROM s.t) SELECT c FROM t",
        "USE s; SELECT b FROM t; SELECT a FROM public.t; SELECT a FROM default_database.t",
        "SET search_path TO missing, s, public; SELECT b FROM t; SELECT a FROM rates",
        "SET search_path = missing; SELECT a FROM t",
        "USE s; CREATE TEMPORARY VIEW t AS SELECT 1 AS c; SELECT c FROM t; SELECT b FROM s.t",
        "ALTER TABLE t RENAME TO u; ALTER TABLE u SET SCHEMA s;
         SELECT * FROM TABLE(TUMBLE(TABLE s.u, DESCRIPTOR(at), INTERVAL '1' DAY));
         USE s; SELECT * FROM TUMBLE(u, at, INTERVAL '1' DAY)",
    ] {
        plan(&mut shop(), sql).unwrap_or_else(|errors| panic!("{sql}: {errors}"));
    }
}

#[test]
fn what_cannot_be_found_or_placed_is_refused() {
    for (sql, words) in [
        ("USE s; SELECT * FROM rates", "there is no table or view 's.rates'"),
        ("CREATE VIEW x.v AS SELECT 1", "there is no schema 'x'"),
        ("CREATE TEMPORARY VIEW s.v AS SELECT 1", "cannot be in a schema"),
        ("SELECT (SELECT MAX(public.t.a) FROM s.t) FROM public.t", "two tables named 't'"),
        ("CREATE SCHEMA S", "already exists"),
        ("CREATE SCHEMA rainstorm", "is reserved"),
        ("CREATE VIEW `x.v` AS SELECT 1; CREATE SCHEMA x", "would seem to be in that schema"),
        ("DROP SCHEMA s", "it contains 's.t'"),
        ("DROP SCHEMA public CASCADE", "cannot be renamed or dropped"),
        ("ALTER TABLE t SET SCHEMA s", "already exists"),
        ("ALTER TABLE rates RENAME TO s.rates", "cannot change the schema"),
        ("ALTER VIEW t RENAME TO u", "'t' is a table"),
        (
            "CREATE VIEW v AS WITH u AS (SELECT 1 AS a) SELECT a FROM t; ALTER TABLE t RENAME TO u",
            "its WITH query 'u' would hide the table",
        ),
    ] {
        let error = plan(&mut shop(), sql).expect_err(sql).to_string();
        assert!(error.contains(words), "{sql}: {error}");
    }
}

#[test]
fn a_view_keeps_the_tables_that_the_search_path_has_found() {
    let mut session = shop();
    let query = "WITH w AS (SELECT b FROM t) SELECT * FROM w, rates, public.t -- t";
    plan(&mut session, &format!("SET search_path = s, public; CREATE VIEW v AS {query}\n"))
        .unwrap();
    assert_eq!(
        session.view("s.v").unwrap().query_sql,
        "WITH w AS (SELECT b FROM s.t) SELECT * FROM w, rates, public.t"
    );
}

#[test]
fn a_new_name_is_written_into_the_views() {
    let rename = "ALTER TABLE t RENAME TO u";
    for (query, statement, expected) in [
        ("SELECT a FROM T /* all */ LIMIT 1", rename, "SELECT a FROM u /* all */ LIMIT 1"),
        ("SELECT t.a FROM t", rename, "SELECT t.a FROM u AS t"),
        ("SELECT t.a FROM public.t t", rename, "SELECT t.a FROM u t"),
        ("SELECT public.t.a FROM public.t", rename, "SELECT t.a FROM u AS t"),
        ("SELECT u.a FROM t, rates u", rename, "SELECT u.a FROM u AS t, rates u"),
        ("SELECT b FROM s.t", rename, "SELECT b FROM s.t"),
        (
            "WITH t AS (SELECT a FROM t) SELECT a FROM t",
            rename,
            "WITH t AS (SELECT a FROM u AS t) SELECT a FROM t",
        ),
        (
            "SELECT t.a FROM t /*+ OPTIONS('rows-per-second' = '1') */",
            rename,
            "SELECT t.a FROM u /*+ OPTIONS('rows-per-second' = '1') */ AS t",
        ),
        (
            "SELECT rates.a FROM t JOIN rates FOR SYSTEM_TIME AS OF t.at ON t.a = rates.a",
            "ALTER TABLE rates RENAME TO `Rates 2`",
            "SELECT rates.a FROM t JOIN \"Rates 2\" FOR SYSTEM_TIME AS OF t.at AS rates ON t.a = rates.a",
        ),
        (
            "SELECT a FROM TABLE(TUMBLE(TABLE t, DESCRIPTOR(at), INTERVAL '1' DAY)) AS t",
            rename,
            "SELECT a FROM TABLE(TUMBLE(TABLE u, DESCRIPTOR(at), INTERVAL '1' DAY)) AS t",
        ),
        ("SELECT s.t.b FROM s.t", "ALTER SCHEMA s RENAME TO z", "SELECT t.b FROM z.t"),
        (
            "SELECT rates.a FROM rates",
            "ALTER TABLE rates SET SCHEMA s",
            "SELECT rates.a FROM s.rates",
        ),
    ] {
        assert_eq!(text_after(query, statement), expected);
    }
}

#[test]
fn listings_follow_the_search_path() {
    let names = |sql: &str| {
        let Some(Step::Rows(rows)) = plan(&mut shop(), sql).unwrap().pop() else { panic!("{sql}") };
        rows.column(0).as_string_view().iter().flatten().collect::<Vec<_>>().join(" ")
    };
    assert_eq!(names("SHOW TABLES"), "rates t");
    assert_eq!(names("SHOW TABLES FROM s"), "t");
    assert_eq!(names("SET search_path = s, public; SHOW TABLES"), "public.rates t public.t");
    assert_eq!(names("SHOW DATABASES"), "default_database s");
    assert_eq!(names("USE s; SHOW CURRENT DATABASE"), "s");
    assert!(names("SHOW CREATE TABLE s.t").starts_with("CREATE TABLE `s`.`t` ("));
}
