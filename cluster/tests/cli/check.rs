//! `rainstorm check`: errors, warnings, and that nothing runs.

use serde_json::Value;

use crate::clusters::local;
use crate::{Ran, run};

const TABLES: &str = "\
CREATE TABLE t (s STRING, n INT, d DOUBLE, b BOOLEAN) WITH ('connector' = 'datagen');
CREATE TABLE o (s STRING) WITH ('connector' = 'filesystem', 'path' = 'out', 'format' = 'json');
";

/// Checks the statements after [`TABLES`], and asserts that no file is written.
async fn check(statements: &str, flags: &[&str]) -> Ran {
    let directory = tempfile::tempdir().unwrap();
    std::fs::write(directory.path().join("a.sql"), format!("{TABLES}{statements}")).unwrap();
    let ran = run(directory.path(), &[&["check", "a.sql"], flags].concat()).await;
    assert_eq!(std::fs::read_dir(directory.path()).unwrap().count(), 1);
    ran
}

/// Returns the line and the code of each finding.
fn findings(ran: &Ran) -> Vec<String> {
    let rows = ran.stdout.lines().map(|line| serde_json::from_str::<Value>(line).unwrap());
    rows.map(|row| format!("{} {}", row["line"], row["code"].as_str().unwrap())).collect()
}

#[tokio::test]
async fn a_valid_script_is_not_run() {
    let ran = check("INSERT INTO o SELECT ${COLUMN} FROM t;", &["-D", "COLUMN=s"]).await;
    assert_eq!((ran.code, &*ran.stdout, &*ran.stderr), (Some(0), "", "a.sql: ok\n"));
}

#[tokio::test]
async fn the_errors_of_all_statements_are_reported_once() {
    let script = "SELECT nope FROM t;\nSELEC 1;\nCREATE VIEW v AS SELECT f(n) FROM t;\n\
                  SELECT * FROM v;\nINSERT INTO missing SELECT 1;";
    let ran = check(script, &["--format", "json"]).await;
    let expected = ["3 unknown_column", "4 parse", "5 unknown_function", "7 unknown_table"];
    assert_eq!(findings(&ran), expected);
    let ran = check(script, &[]).await;
    assert_eq!((ran.code, &*ran.stdout), (Some(1), ""));
    assert!(ran.stderr.contains("--> a.sql:3:8\n"), "{}", ran.stderr);
    assert!(ran.stderr.ends_with("a.sql: 4 errors\n"), "{}", ran.stderr);
}

#[tokio::test]
async fn unbounded_state_is_a_warning_unless_it_expires() {
    let script = "SELECT s, COUNT(*) FROM t GROUP BY s;";
    let ran = check(script, &[]).await;
    assert_eq!(ran.code, Some(0));
    assert!(ran.stdout.starts_with("a.sql:3:1: warning[unbounded_state]: "), "{}", ran.stdout);
    assert_eq!(check(script, &["--set", "table.exec.state.ttl=1 h"]).await.stdout, "");
}

#[tokio::test]
async fn only_real_differences_of_the_dialects_are_reported() {
    let script = r"SELECT UPPER(CONCAT(s, '!')),
        SUBSTRING(s, 1, 3), s LIKE 'a%', CAST(n AS STRING), CONCAT('a', 'b'), n + 1,
        SUBSTRING(s, n, 3),
        CAST(b AS STRING),
        s LIKE 'a\b' FROM t;
        CREATE VIEW v AS SELECT AVG(d) AS a,
        AVG(n) AS b FROM t;
        CREATE TABLE c (n INT) WITH ('connector' = 'filesystem', 'path' = 'c', 'format' = 'csv');
        INSERT INTO c SELECT n FROM t;";
    let ran = check(script, &["--format", "json"]).await;
    assert_eq!(findings(&ran), [3, 5, 6, 7, 9, 11].map(|line| format!("{line} dialect")));
    let ran = check("SELECT CAST(TRUE AS STRING);", &[]).await;
    let told = "gives 'true' in the default dialect, but 'TRUE' in the Flink dialect";
    assert!(ran.code == Some(0) && ran.stdout.contains(told), "{}", ran.stdout);
}

#[tokio::test]
async fn a_literal_instant_without_an_offset_differs_only_outside_utc() {
    let script = "SELECT TIMESTAMP_LTZ '2024-01-01 00:00:00';
        SET 'table.local-time-zone' = 'Europe/Berlin';
        SELECT TIMESTAMP_LTZ '2024-01-01 00:00:00';";
    assert_eq!(findings(&check(script, &["--format", "json"]).await), ["5 dialect"]);
}

#[tokio::test]
async fn a_script_is_checked_with_the_catalog_and_the_files_of_its_cluster() {
    let directory = tempfile::tempdir().unwrap();
    let here = directory.path();
    let stored = "CREATE FUNCTION twice(x INT) RETURNS INT RETURN 2 * x;
        CREATE VIEW v AS SELECT 1 AS n; COPY (SELECT 1 AS m) TO 'sdfs:///m.csv'";
    assert_eq!(run(here, &["sql", "-c", stored]).await.code, Some(0));
    std::fs::write(here.join("a.sql"), "SELECT twice(n), m FROM v, 'sdfs:///m.csv'").unwrap();
    std::fs::write(here.join("b.sql"), "SELECT nope FROM v").unwrap();
    assert_eq!(run(here, &["check", "a.sql"]).await.stderr, "a.sql: ok\n");
    let ran = run(here, &["check", "b.sql", "--format", "json"]).await;
    assert_eq!(findings(&ran), ["1 unknown_column"]);

    let elsewhere = tempfile::tempdir().unwrap();
    let (_cluster, address, _) = local(elsewhere.path()).await;
    assert_eq!(run(here, &["sql", "-c", stored, "--master", &address]).await.code, Some(0));
    let ran = run(here, &["check", "a.sql", "--data", "none", "--master", &address]).await;
    assert_eq!(ran.stderr, "a.sql: ok\n");
}

#[tokio::test]
async fn without_a_cluster_the_errors_say_how_to_name_one() {
    let stderr = check("SELECT * FROM 'sdfs:///m.csv';", &[]).await.stderr;
    assert!(stderr.starts_with("note: checked without the catalog: "), "{stderr}");
    assert!(stderr.contains("'sdfs:///m.csv' without its cluster: specify --master"), "{stderr}");
    let ran = check("SELECT 1;", &["--master", "not an address"]).await;
    let note = "note: checked in the default dialect: invalid address 'not an address'";
    assert_eq!(ran.stderr, format!("{note}: expected HOST:PORT\na.sql: ok\n"));
}
