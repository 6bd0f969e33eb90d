//! INSERT OVERWRITE replaces rows of its table and nothing else.

use std::fs;
use std::path::Path;

use tokio::process::Command;

use crate::{Ran, rainstorm, run};

async fn sql(directory: &Path, text: &str) -> Ran {
    run(directory, &["sql", "--data", "data", "--format", "csv", "-c", text]).await
}

/// Declares a temporary table of one column.
fn table(name: &str, path: &str) -> String {
    format!(
        "CREATE TEMPORARY TABLE {name} (x INT)
         WITH ('connector' = 'filesystem', 'path' = '{path}', 'format' = 'csv');"
    )
}

#[track_caller]
fn assert_refused(ran: &Ran, expected: &str) {
    assert!(ran.code != Some(0) && ran.stderr.contains(expected), "{expected}: {}", ran.stderr);
}

#[tokio::test]
async fn table_paths_do_not_reach_system_data() {
    let directory = tempfile::tempdir().unwrap();
    let here = directory.path();
    let kept = table("kept", "sdfs:///catalog/products").replace("TEMPORARY", "");
    sql(here, &format!("{kept} INSERT INTO kept VALUES (1)")).await;
    std::os::unix::fs::symlink("data/sdfs", here.join("link")).unwrap();
    for (path, statement, expected) in [
        ("sdfs:///", "INSERT OVERWRITE z VALUES (2)", "the cluster keeps system data there"),
        ("sdfs:////jobs/", "INSERT INTO z VALUES (2)", "the cluster keeps system data there"),
        ("sdfs:///jobs/a/steps", "INSERT OVERWRITE z VALUES (2)", "reserved for system data"),
        ("sdfs://catalog/default", "SELECT * FROM z", "reserved for system data"),
        ("sdfs:///a/../catalog/default", "SELECT * FROM z", "read the path"),
        ("sdfs:///cat*/d*", "SELECT * FROM z", "no file matches"),
        (".", "INSERT OVERWRITE z VALUES (2)", "which is system data"),
        ("data/%73dfs", "INSERT INTO z VALUES (2)", "reserved for system data"),
        ("link/new", "INSERT OVERWRITE z VALUES (2)", "reserved for system data"),
        ("data/**", "SELECT * FROM z", "no file matches"),
    ] {
        assert_refused(&sql(here, &(table("z", path) + statement)).await, expected);
    }
    let beside = table("z", "data/tables") + "INSERT OVERWRITE z SELECT x + 1 FROM kept;";
    let ran = sql(here, &(beside + "SELECT * FROM z")).await;
    assert_eq!(ran.stdout, "x\n2\n", "{}", ran.stderr);
}

#[tokio::test]
async fn a_directory_with_other_files_is_refused_before_anything_changes() {
    let directory = tempfile::tempdir().unwrap();
    let home = directory.path().join("home");
    fs::create_dir(&home).unwrap();
    fs::write(home.join("thesis.docx"), "thesis").unwrap();
    let ran = sql(directory.path(), &(table("z", "home") + "INSERT OVERWRITE z VALUES (2)")).await;
    assert_refused(&ran, "home/thesis.docx', which is not a .csv file");
    assert_eq!(fs::read_dir(&home).unwrap().count(), 1);
}

#[tokio::test]
async fn partitions_are_replaced_by_clause_by_mode_or_all_with_a_warning() {
    let directory = tempfile::tempdir().unwrap();
    let here = directory.path();
    let text = "CREATE TABLE t (x INT, d DATE, p STRING) PARTITIONED BY (d, p)
            WITH ('connector' = 'filesystem', 'path' = 'sdfs:///t', 'format' = 'csv');
        INSERT INTO t PARTITION (d = '2024-01-01') VALUES (1, 'a/b'), (2, NULL), (3, 'c');
        INSERT INTO t PARTITION (p = 'a/b', d = DATE '2024-01-02') VALUES (4);
        INSERT OVERWRITE t PARTITION (P = 'a' || '/b', d = '2024-01-01') VALUES (5);
        INSERT OVERWRITE t PARTITION (d = '2024-01-01', p = NULL) VALUES (6);
        INSERT OVERWRITE t /*+ OPTIONS('sink.partition-overwrite-mode' = 'dynamic') */
            SELECT x + 4, d, p FROM t WHERE p = 'c';
        SELECT x FROM t ORDER BY x";
    let ran = sql(here, text).await;
    assert_eq!(ran.stdout, "x\n4\n5\n6\n7\n", "{}", ran.stderr);
    assert!(!ran.stderr.contains("other partition"), "{}", ran.stderr);

    let ran = sql(here, "INSERT OVERWRITE t PARTITION (d = CURRENT_DATE) VALUES (8, 'c')").await;
    assert_refused(&ran, "the value of 'd' in PARTITION must be a constant");
    let text = "INSERT OVERWRITE t VALUES (8, DATE '2024-01-01', 'c'); SELECT x FROM t";
    let ran = sql(here, text).await;
    assert_eq!(ran.stdout, "x\n8\n", "{}", ran.stderr);
    assert!(ran.stderr.contains("removed 3 other partitions of table 't'"), "{}", ran.stderr);
}

/// Overwrites a table with its own rows times ten while another process appends a row. The query
/// also reads a pipe, which keeps it running until then. Returns its outcome and the final rows.
async fn overwrite_during_append(mode: &str) -> (Ran, String) {
    let directory = tempfile::tempdir().unwrap();
    let (here, t) = (directory.path(), table("t", "t"));
    sql(here, &format!("{t} INSERT INTO t VALUES (1)")).await;
    let pipe = here.join("pipe");
    assert!(Command::new("mkfifo").arg(&pipe).status().await.unwrap().success());
    let text = format!(
        "SET 'execution.runtime-mode' = '{mode}'; {t} {}
         INSERT OVERWRITE t SELECT x * 10 FROM t UNION ALL SELECT x FROM pipe",
        table("pipe", "pipe")
    );
    let overwrite = rainstorm(here, &["sql", "--data", "other", "-c", &text]).spawn().unwrap();
    // The shell waits until the job opens the pipe, and keeps it open until the row is appended.
    let script = r#"exec 3>pipe; "$0" sql --data data -c "$1" 2>/dev/null"#;
    let append = format!("{t} INSERT INTO t VALUES (2)");
    let mut shell = Command::new("sh");
    shell.args(["-c", script, env!("CARGO_BIN_EXE_rainstorm"), &append]).current_dir(here);
    let _shell = shell.env_remove("RAINSTORM_MASTER").kill_on_drop(true).spawn().unwrap();
    let ran = overwrite.wait_with_output().await.unwrap().into();
    let read = format!("{t} SELECT x FROM t ORDER BY x");
    (ran, run(here, &["sql", "--data", "other", "--format", "csv", "-c", &read]).await.stdout)
}

#[tokio::test]
async fn a_streaming_overwrite_keeps_rows_appended_after_its_read() {
    let (ran, rows) = overwrite_during_append("streaming").await;
    assert_eq!((ran.code, rows.as_str()), (Some(0), "x\n2\n10\n"), "{}", ran.stderr);
}

#[tokio::test]
async fn a_batch_overwrite_fails_if_rows_were_appended_meanwhile() {
    let (ran, rows) = overwrite_during_append("batch").await;
    assert_refused(&ran, "conflicts with another job");
    assert_eq!(rows, "x\n1\n2\n");
}

#[tokio::test]
async fn a_partition_value_that_is_too_long_fails_the_job() {
    let directory = tempfile::tempdir().unwrap();
    let text = "CREATE TABLE t (x INT, p STRING) PARTITIONED BY (p)
            WITH ('connector' = 'filesystem', 'path' = 't', 'format' = 'csv');
        INSERT INTO t VALUES (1, REPEAT('a', 300))";
    assert_refused(&sql(directory.path(), text).await, "it takes 302 bytes and the limit is 255");
}
