//! The directories that the planner chooses: LIKE, DROP and PURGE.

use super::*;

fn session_with(text: &str) -> Session {
    let mut session = Session::default();
    plan(&mut session, text).unwrap_or_else(|errors| panic!("{errors}"));
    session
}

fn path_of(session: &Session, table: &str) -> String {
    session.table(table).unwrap().options["path"].clone()
}

/// Returns the directories that a script deletes, and its warnings.
fn outcome(session: &Session, text: &str) -> (Vec<String>, Vec<String>) {
    let (mut purged, mut warnings) = (Vec::new(), Vec::new());
    for step in plan(&mut session.clone(), text).unwrap_or_else(|errors| panic!("{errors}")) {
        match step {
            Step::Purge(purge) => purged.push(purge.directory),
            Step::Warning { message } => warnings.push(message),
            _ => {}
        }
    }
    (purged, warnings)
}

#[track_caller]
fn check_refused(session: &Session, text: &str, reason: &str) {
    let errors = plan(&mut session.clone(), text).expect_err(text).to_string();
    assert!(errors.contains(reason), "{text}: {errors}");
}

#[test]
fn like_without_options_gets_a_directory_of_its_own() {
    let session = session_with(
        "CREATE TABLE a (id INT PRIMARY KEY NOT ENFORCED, s STRING);
         CREATE TABLE keyed LIKE a (EXCLUDING OPTIONS);
         CREATE TABLE plain LIKE a (EXCLUDING ALL);",
    );
    for (name, has_upserts) in [("keyed", true), ("plain", false)] {
        assert_ne!(path_of(&session, name), path_of(&session, "a"));
        assert_eq!(session.table(name).unwrap().has_upserts(), has_upserts, "{name}");
    }
    let (_, warnings) = outcome(&session, "CREATE TABLE same LIKE a");
    assert!(warnings[0].starts_with("table 'same' has the directory of 'a'"), "{warnings:?}");
}

#[test]
fn purge_deletes_the_directory_that_other_statements_name() {
    let session = session_with(
        "CREATE TABLE a (n INT); CREATE TABLE t (n INT); CREATE TEMPORARY TABLE t AS SELECT 1 AS n",
    );
    let path = path_of(&session, "a");
    for text in [
        "DROP TABLE A PURGE",
        "ALTER TABLE a RENAME TO b; DROP TABLE IF EXISTS b CASCADE PURGE",
        "CREATE VIEW v AS SELECT * FROM a; DROP TABLE a PURGE CASCADE",
    ] {
        assert_eq!(outcome(&session, text), (vec![path.clone()], Vec::new()), "{text}");
    }
    assert_eq!(outcome(&session, "DROP TABLE t PURGE").0, [path_of(&session, "t")]);
    assert_eq!(outcome(&session, "DROP TEMPORARY TABLE IF EXISTS a PURGE"), Default::default());
    for text in ["DROP TABLE a", "DROP TABLE a CASCADE", "CREATE OR REPLACE TABLE a (m INT)"] {
        let (purged, warnings) = outcome(&session, text);
        assert!(purged.is_empty() && warnings[0].contains(&path), "{text}: {warnings:?}");
    }
}

#[test]
fn purge_refuses_a_path_of_the_user_and_a_directory_in_use() {
    let session =
        session_with("CREATE TABLE a (n INT); CREATE TABLE p (n INT) WITH ('connector' = 'print')");
    let path = path_of(&session, "a");
    let (not_chosen, shared) =
        ("not in a directory that Rainstorm chose", "'b' also uses its directory");
    for (before, reason) in [
        ("ALTER TABLE a SET ('path' = 'sdfs:///tables/mine')".to_owned(), not_chosen),
        (format!("ALTER TABLE a SET ('path' = '{path}/part')"), not_chosen),
        ("DROP TABLE a; ALTER TABLE p RENAME TO a".to_owned(), not_chosen),
        ("CREATE TABLE b LIKE a".to_owned(), shared),
        ("CREATE TEMPORARY VIEW a AS SELECT 1 AS n".to_owned(), "that is a temporary view"),
        ("CREATE TEMPORARY TABLE b WITH ('path' = 'sdfs:///tables/*/*') LIKE a".to_owned(), shared),
        ("CREATE MATERIALIZED VIEW v AS SELECT * FROM a".to_owned(), "view 'v' depends on it"),
    ] {
        check_refused(&session, &format!("{before}; DROP TABLE a PURGE"), reason);
    }
    // A script's private copy of a table of the catalog has the same directory.
    let mut script = Session::default();
    script.catalog.inherit(&session.catalog);
    check_refused(&script, "ALTER TABLE a ADD m INT; DROP TABLE a PURGE", "'a' also uses");
}

#[test]
fn only_options_that_no_reader_uses_change_under_a_materialized_view() {
    let session = session_with(
        "CREATE TABLE h (n INT, m AS n + 1) WITH ('connector' = 'http'); CREATE TABLE f (n INT);
         CREATE MATERIALIZED VIEW v AS SELECT n FROM h UNION ALL SELECT n FROM f",
    );
    let allowed = "ALTER TABLE h SET ('size-limit' = '9 gb', 'retention' = '1 h');
        ALTER TABLE h SET ('csv.field-delimiter' = ';'); ALTER TABLE h RESET ('retention');
        ALTER TABLE h ADD k INT;
        ALTER TABLE f SET ('compaction.grace-period' = '1 min')";
    assert_eq!(outcome(&session, allowed), Default::default());
    for change in [
        "h SET ('size-limit' = '9 gb', 'scan.startup.mode' = 'latest-offset')",
        "f SET ('retention' = '1 d')",
    ] {
        check_refused(&session, &format!("ALTER TABLE {change}"), "view 'v' depends on it");
    }
}

#[test]
fn no_statement_puts_files_of_another_form_into_the_directory_of_a_table() {
    let session = session_with("CREATE TABLE a (n INT PRIMARY KEY)");
    check_refused(&session, "ALTER TABLE a SET ('format' = 'json')", "cannot change the option");
    let other = format!(
        "CREATE TABLE b (n INT) WITH ('connector' = 'filesystem', 'format' = 'parquet', 'path' = '{}')",
        path_of(&session, "a")
    );
    for write in ["INSERT INTO b VALUES (1)", "INSERT OVERWRITE b VALUES (1)", "DELETE FROM b"] {
        check_refused(&session, &format!("{other}; {write}"), "has the files of 'a'");
    }
}
