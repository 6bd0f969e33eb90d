//! Result directories: how they are written, printed, exported and downloaded.

use std::fs;

use rainstorm_testing::Cluster;
use tokio::io::{AsyncBufReadExt as _, BufReader};

use crate::{Ran, program};

const UPSERTS: &str = "CREATE TABLE t (version STRING PRIMARY KEY NOT ENFORCED, n BIGINT) WITH (
    'connector' = 'filesystem', 'path' = 'sdfs:///out', 'format' = 'csv',
    'changelog.column' = 'op', 'changelog.mode' = 'upsert', 'auto-compaction' = 'false');
    INSERT INTO t VALUES ('1.1', 3), ('1.10', 4); INSERT INTO t VALUES ('1.1', 5);";

async fn send(cluster: &Cluster, command: &[&str], script: &str) -> Ran {
    cluster.write("job.sql", script);
    cluster.run(command.iter().chain(&["job.sql"])).await
}

#[track_caller]
fn says(ran: &Ran, code: i32, words: &str) {
    assert!(ran.code == Some(code) && ran.stderr.contains(words), "{words}: {}", ran.stderr);
}

fn written(verb: &str, query: &str) -> String {
    format!("{verb} TABLE t WITH ('path' = 'sdfs:///out', 'format' = 'csv') AS {query}")
}

#[tokio::test]
async fn an_upsert_result_is_read_and_exported_as_it_was_written() {
    let cluster = Cluster::local(program, &[]).await;
    says(&send(&cluster, &["submit", "--wait"], UPSERTS).await, 0, "results go to sdfs:///out\n");
    let current = ["1.1,5", "1.10,4"];
    assert_eq!(cluster.sql("SELECT * FROM TABLE(CURRENT_ROWS('sdfs:///out'))").await, current);
    let changes = cluster.attempt("SELECT version, n FROM 'sdfs:///out'").await;
    says(&changes, 0, "CURRENT_ROWS");
    assert_eq!(changes.rows(), ["1.1,3", "1.1,5", "1.10,4"]);
    let printed = cluster.output(&["fs", "cat", "/out"]).await;
    assert!(printed.starts_with("op,version,n\n") && printed.lines().count() == 4, "{printed}");
    assert_eq!(cluster.output(&["fs", "tail", "-n1", "/out"]).await, "op,version,n\n+I,1.1,5\n");
    for file in ["a.parquet", "a.json"] {
        says(&cluster.run(["fs", "export", "/out", file]).await, 0, "2 rows written");
        assert_eq!(cluster.sql(&format!("SELECT * FROM '{file}'")).await, current);
    }
    says(&cluster.run(["fs", "export", "/out", "a.xlsx"]).await, 1, "tells no format");
    says(&cluster.run(["fs", "export", "/none", "b.csv"]).await, 1, "none");
    assert!(!cluster.path("b.csv").exists());
    let without_key = "CREATE TABLE own (version STRING, n BIGINT) WITH (
        'connector' = 'filesystem', 'path' = 'sdfs:///out', 'format' = 'csv'); SELECT * FROM own";
    let declared = cluster.attempt(without_key).await;
    assert!(declared.stderr.contains("upsert"), "{}", declared.stderr);
}

#[tokio::test]
async fn a_second_run_and_a_second_download_name_the_earlier_rows() {
    let cluster = Cluster::local(program, &[]).await;
    let submit =
        async |script: String| send(&cluster, &["submit", "--wait", "--fresh"], &script).await;
    let get = ["fs", "get", "-r", "/out", "copy"];
    assert!(!submit(written("CREATE", "SELECT 1 AS a")).await.stderr.contains("warning"));
    cluster.output(&get).await;
    cluster.write("copy/mine.csv", "a\n7\n");
    let added = submit(written("CREATE", "SELECT 2 AS b")).await;
    says(&added, 0, "sdfs:///out already has 1 row of job job with ");
    says(&added, 0, "use CREATE OR REPLACE TABLE");
    let replaced = submit(written("CREATE OR REPLACE", "SELECT 3 AS a")).await;
    assert!(!replaced.stderr.contains("warning"), "{}", replaced.stderr);
    assert_eq!(cluster.output(&["fs", "cat", "/out"]).await, "a\n3\n");
    says(&cluster.run(get).await, 0, "delete them with --delete");
    says(&cluster.run(get.iter().chain(&["--delete"])).await, 0, "deleted 1 part file");
    let files = fs::read_dir(cluster.path("copy")).unwrap();
    let texts = files.filter_map(|file| fs::read_to_string(file.unwrap().path()).ok());
    let mut texts: Vec<_> = texts.collect();
    texts.sort();
    assert_eq!(texts, ["a\n3\n", "a\n7\n"]);
}

#[tokio::test]
async fn readers_wait_for_the_first_commit_and_follow_the_later_ones() {
    let cluster = Cluster::local(program, &[]).await;
    let script = "SET 'execution.checkpointing.interval' = '100 ms';
        CREATE TABLE input (n INT) WITH ('connector' = 'filesystem', 'path' = 'sdfs:///in',
            'format' = 'csv', 'source.monitor-interval' = '50 ms');
        CREATE TABLE t WITH ('path' = 'sdfs:///out', 'format' = 'csv') AS SELECT n FROM input";
    let put = async |name: &str, text: &str| {
        cluster.write(name, text);
        cluster.output(&["fs", "put", name, "/in/"]).await;
    };
    put("0.csv", "n\n").await;
    says(&send(&cluster, &["submit", "--wait"], script).await, 0, "results go to");
    says(&cluster.run(["fs", "cat", "/out"]).await, 1, "wait for its first checkpoint");
    says(&cluster.attempt("SELECT * FROM 'sdfs:///out'").await, 1, "wait for its first checkpoint");
    let mut tail = cluster.spawn(["fs", "tail", "-f", "/out"]);
    let mut lines = BufReader::new(tail.stdout.take().unwrap()).lines();
    let mut next = async || lines.next_line().await.unwrap().unwrap();
    put("1.csv", "n\n1\n").await;
    assert_eq!([next().await, next().await], ["n", "1"]);
    // The same bytes again neither fail the job nor count twice.
    put("1.csv", "n\n1\n").await;
    put("2.csv", "n\n2\n").await;
    assert_eq!(next().await, "2");
    cluster.csv(&written("CREATE TEMPORARY", "SELECT 4 AS z, 3 AS n")).await;
    assert_eq!(next().await, "3");
    let mut warnings = BufReader::new(tail.stderr.take().unwrap()).lines();
    while !warnings.next_line().await.unwrap().unwrap().contains("the column 'z'") {}
}

#[tokio::test]
async fn submit_fails_with_its_job_and_check_refuses_what_it_refuses() {
    let cluster = Cluster::local(program, &["--dialect", "postgres"]).await;
    cluster.write("zero.csv", "n\n0\n");
    let failing = written("CREATE", "SELECT 1 / n AS n FROM 'zero.csv'");
    says(&send(&cluster, &["submit", "--wait"], &failing).await, 1, "division by zero");
    let query = "SELECT '{\"a\": 1}'::jsonb @> '{}'";
    says(&send(&cluster, &["check"], query).await, 0, "job.sql: ok");
    let refused = send(&cluster, &["submit"], query).await;
    let reason = refused.stderr.trim_start_matches("error: ");
    assert_eq!(refused.code, Some(1));
    says(&send(&cluster, &["check", "--submit"], query).await, 1, reason);
}

#[tokio::test]
async fn logs_are_read_as_lines_or_by_a_pattern() {
    let cluster = Cluster::local(program, &[]).await;
    let access =
        r#"192.0.2.1 - - [10/Oct/2000:13:55:36 -0700] "GET /a,b HTTP/1.1" 200 - "-" "curl""#;
    cluster.write("a.log", &format!("{access}\nrestarted, twice\n"));
    assert_eq!(
        cluster.sql("SELECT file.name, COUNT(line) FROM 'a.log' GROUP BY 1").await,
        ["a.log,2"]
    );
    let query = |more: &str| {
        format!(
            "SELECT UNIX_TIMESTAMP(ts), path, status + 1, size FROM 'a.log' /*+ OPTIONS('pattern' = 'nginx'{more}) */"
        )
    };
    cluster.refuses(&query(""), "'restarted, twice' does not match the pattern").await;
    assert_eq!(cluster.sql(&query(", 'on-error' = 'skip'")).await, ["971211336,\"/a,b\",201,"]);
}
