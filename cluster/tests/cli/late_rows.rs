//! How a user learns of late rows, and of the split that caused them.

use std::path::Path;

use serde_json::Value;
use tokio::io::{AsyncBufReadExt as _, BufReader};

use crate::{rainstorm, run, serving};

const TABLE: &str = "CREATE TABLE events (ts TIMESTAMP(3), WATERMARK FOR ts AS ts) WITH (
  'connector' = 'filesystem', 'path' = 'events', 'format' = 'csv',
  'source.monitor-interval' = '50 ms');";
const COUNTS: &str = "SELECT COUNT(*) AS n FROM events GROUP BY TUMBLE(ts, INTERVAL '1' MINUTE);";
const FUTURE: &str = "2024-01-01 00:00:00\n2026-01-01 00:00:01\n";
const LATER: &str = "2024-01-01 00:01:00\n2024-01-01 00:02:00\n";
const ADVANCED: &str = "watermark of events advanced to 2026-01-01 00:00:00.999 by split '";

/// Adds a complete file to the table.
fn add(directory: &Path, name: &str, rows: &str) {
    std::fs::create_dir_all(directory.join("events")).unwrap();
    std::fs::write(directory.join(name), rows).unwrap();
    std::fs::rename(directory.join(name), directory.join("events").join(name)).unwrap();
}

#[tokio::test]
async fn jobs_and_the_log_show_late_rows_and_the_file_that_advanced_the_watermark() {
    let directory = tempfile::tempdir().unwrap();
    let here = directory.path();
    let (_master, address) = serving(here, &["master", "--listen", "127.0.0.1:0"]).await;
    let _worker =
        serving(here, &["worker", "--data", "w", "--slots", "1", "--join", &address]).await;
    let ask = async |arguments: &[&str]| {
        let ran = run(here, &[arguments, &["--master", &address]].concat()).await;
        assert_eq!(ran.code, Some(0), "{arguments:?}: {}", ran.stderr);
        ran.stdout
    };
    let awaits = async |arguments: &[&str], text: &str| {
        const TRIES: usize = 1000;
        for _ in 0..TRIES {
            let output = ask(arguments).await;
            if output.contains(text) {
                return output;
            }
        }
        panic!("{arguments:?} never shows {text}: {}", ask(arguments).await);
    };
    add(here, "future.csv", FUTURE);
    let sink = "CREATE TABLE hole (n BIGINT) WITH ('connector' = 'blackhole');";
    std::fs::write(here.join("count.sql"), format!("{TABLE}{sink}INSERT INTO hole {COUNTS}"))
        .unwrap();
    ask(&["submit", "count.sql"]).await;
    awaits(&["jobs", "count"], ADVANCED).await;
    add(here, "later.csv", LATER);

    let job = awaits(&["jobs", "--format", "json"], "\"late_rows\":2").await;
    let job: Value = serde_json::from_str(&job).unwrap();
    assert!(job["watermark_advanced_by"].as_str().unwrap().ends_with("/events/future.csv"));
    assert!(ask(&["jobs"]).await.contains("late"));
    let warning = awaits(&["logs", "--job", "count"], "late rows are dropped").await;
    assert!(warning.contains(ADVANCED) && warning.contains("future.csv'"), "{warning}");
    assert_eq!(warning.matches("late rows are dropped").count(), 1, "{warning}");

    add(here, "untimed.csv", "2024-01-01 00:03:00\n\"\"\n");
    awaits(&["logs", "--job", "count"], "rows whose event time is NULL are dropped").await;
}

#[tokio::test]
async fn a_query_in_the_foreground_warns_while_it_runs() {
    let directory = tempfile::tempdir().unwrap();
    let here = directory.path();
    add(here, "future.csv", FUTURE);
    std::fs::write(here.join("count.sql"), format!("{TABLE}{COUNTS}")).unwrap();
    let arguments = ["run", "count.sql", "--format", "csv", "--parallelism", "1"];
    let mut query = rainstorm(here, &arguments).spawn().unwrap();
    let mut rows = BufReader::new(query.stdout.take().unwrap()).lines();
    while rows.next_line().await.unwrap().expect("the first window fires") != "1" {}
    add(here, "later.csv", LATER);
    let mut messages = BufReader::new(query.stderr.take().unwrap()).lines();
    let warning = loop {
        let line = messages.next_line().await.unwrap().expect("a warning");
        if line.contains("late rows are dropped") {
            break line;
        }
    };
    assert!(warning.contains(ADVANCED) && warning.contains("future.csv'"), "{warning}");
}
