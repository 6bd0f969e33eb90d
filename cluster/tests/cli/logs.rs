//! Searching the logs of live and dead nodes.

use std::path::Path;
use std::process::Stdio;

use rainstorm_testing::pause;
use tokio::io::{AsyncBufReadExt as _, BufReader};

use crate::{Ran, interrupt, rainstorm, run, serving, signal};

const SPREAD: &str = "CREATE TABLE numbers (n BIGINT) WITH ('connector' = 'datagen',
  'rows-per-second' = '100', 'fields.n.kind' = 'random');
CREATE TABLE hole (n BIGINT, c BIGINT) WITH ('connector' = 'blackhole');
INSERT INTO hole SELECT n, count(*) FROM numbers GROUP BY n;
";

/// Runs `rainstorm logs` until standard output is as expected: what is said is written a moment later.
pub(crate) async fn logs(
    directory: &Path,
    arguments: &[&str],
    expected: impl Fn(&str) -> bool,
) -> Ran {
    loop {
        let ran = run(directory, &[&["logs"], arguments].concat()).await;
        if expected(&ran.stdout) {
            return ran;
        }
    }
}

#[tokio::test]
async fn logs_of_all_nodes_are_searched_and_followed_at_once() {
    let directory = tempfile::tempdir().unwrap();
    let here = directory.path();
    std::fs::write(here.join("spread.sql"), SPREAD).unwrap();
    let master = ["master", "--name", "m", "--listen", "127.0.0.1:0"];
    let (_master, address) = serving(here, &master).await;
    let (_one, by) = serving(here, &["worker", "--name", "one", "--join", &address]).await;
    let (_two, _) = serving(here, &["worker", "--name", "two", "--join", &address]).await;

    let starts = ["--grep", "^node starts", "--fields", "node,name"];
    let ran = logs(here, &starts, |stdout| stdout.lines().count() == 3).await;
    assert_eq!((&*ran.stdout, &*ran.stderr, ran.code), ("m m\none one\ntwo two\n", "", Some(0)));
    let counted = run(here, &["logs", "--master", &by, "--grep", "NODE STARTS", "-ic"]).await;
    assert_eq!(counted.stdout, "3\n", "{}", counted.stderr);

    let mut follower = rainstorm(here, &["logs", "-f", "-n", "0", "--job", "spread"]);
    let mut follower = follower.spawn().unwrap();
    let mut lines = BufReader::new(follower.stdout.take().unwrap()).lines();
    let submit = ["submit", "spread.sql", "--parallelism", "2", "--master", &address];
    assert_eq!(run(here, &submit).await.code, Some(0));
    let mut followed = String::new();
    while !followed.contains("job state changed job_id=spread state=running") {
        followed += &lines.next_line().await.unwrap().expect("another line");
        followed += "\n";
    }
    assert!(followed.contains("INFO  m  job created job_id=spread"), "{followed}");
    assert_eq!(run(here, &["cancel", "spread"]).await.code, Some(0));
    while !followed.contains("state=cancelled") {
        followed += &lines.next_line().await.unwrap().expect("another line");
    }

    let json = ["--format", "json", "--grep", "state=running", "-C", "1", "--job", "spread"];
    let ran = logs(here, &json, |stdout| stdout.lines().count() == 3).await;
    assert!(ran.stdout.lines().all(|line| line.contains(r#""job_id":"spread""#)), "{}", ran.stdout);
    let last = ["logs", "-n", "1", "--job", "spread", "--grep", "state=", "--fields", "state,x"];
    let last = run(here, &last).await;
    assert_eq!(last.stdout, "cancelled \n", "{}", last.stderr);
    let of_tasks = ["--operator", "source", "--fields", "job_id,subtask"];
    logs(here, &of_tasks, |stdout| stdout.contains("spread 0\n")).await;
}

#[tokio::test]
async fn a_node_that_is_killed_has_said_what_it_said() {
    let directory = tempfile::tempdir().unwrap();
    let here = directory.path();
    let (_master, address) =
        serving(here, &["master", "--name", "m", "--listen", "127.0.0.1:0"]).await;
    let one = ["worker", "--name", "one", "--join", &address, "--data", "one"];
    let (mut worker, _) = serving(here, &one).await;
    while !run(here, &["fs", "ls", "-r", "/_logs"]).await.stdout.contains("/one/") {
        pause(20).await;
    }
    let follower = rainstorm(here, &["logs", "-f", "--node", "one"]).spawn().unwrap();
    let follow_news = ["logs", "-f", "-n", "0", "--node", "one"];
    let newcomer = rainstorm(here, &follow_news).spawn().unwrap();
    signal(&worker, "-KILL").await;
    worker.wait().await.unwrap();
    std::fs::remove_dir_all(here.join("one")).unwrap();
    let listed = async || run(here, &["members", "--format", "csv"]).await.stdout;
    while !listed().await.contains("one,dead,") {
        pause(20).await;
    }

    let ran = logs(here, &["--node", "one"], |stdout| stdout.contains("node starts")).await;
    assert_eq!(ran.stdout.matches("node starts").count(), 1, "{}", ran.stdout);
    assert_eq!(ran.stderr, "note: one is gone: its lines come from the archive\n");
    assert_eq!(ran.code, Some(0));
    // Who follows it has seen each line once, whoever answered.
    interrupt(&follower).await;
    let followed = Ran::from(follower.wait_with_output().await.unwrap());
    assert_eq!(followed.stdout, ran.stdout, "{}", followed.stderr);
    assert_eq!(followed.code, Some(0));
    interrupt(&newcomer).await;
    let followed = Ran::from(newcomer.wait_with_output().await.unwrap());
    assert!(!followed.stdout.contains("node starts"), "{}", followed.stdout);
    let dead = ["--level", "warn", "--fields", "message,peer"];
    let ran = logs(here, &dead, |stdout| stdout.contains("dead")).await;
    assert!(ran.stdout.ends_with("node is dead one\n"), "{}", ran.stdout);

    // One that stands still is no dead one yet, and its last lines are missing.
    let (two, _) = serving(here, &["worker", "--name", "two", "--join", &address]).await;
    signal(&two, "-STOP").await;
    let ran = run(here, &["logs", "--node", "two"]).await;
    assert_eq!(ran.code, Some(2), "{}", ran.stderr);
    assert!(ran.stderr.starts_with("warning: lines from two may be missing: "), "{}", ran.stderr);
}

#[tokio::test]
async fn logs_are_read_where_no_cluster_runs() {
    let directory = tempfile::tempdir().unwrap();
    let here = directory.path();
    let ran = run(here, &["logs"]).await;
    assert!(ran.stderr.starts_with("error: no cluster is running"), "{}", ran.stderr);
    assert_eq!(run(here, &["sql", "-c", "SELECT 1"]).await.code, Some(0));
    let ran = run(here, &["logs", "--grep", "node (starts|ends)", "--fields", "message"]).await;
    assert_eq!((&*ran.stdout, &*ran.stderr), ("node starts\nnode ends\n", ""));
    for (arguments, told) in [
        (["--grep", "a(b"], "error: invalid --grep: unclosed group at character 2\n"),
        (["--since", "soon"], "error: invalid --since 'soon': expected a time such as"),
    ] {
        let ran = run(here, &["logs", arguments[0], arguments[1]]).await;
        assert!(ran.code == Some(1) && ran.stderr.starts_with(told), "{}", ran.stderr);
    }
    let mut closed = rainstorm(here, &["logs"]).stdout(Stdio::piped()).spawn().unwrap();
    drop(closed.stdout.take());
    let ended = closed.wait_with_output().await.unwrap();
    assert_eq!((ended.status.code(), &*ended.stderr), (Some(141), &b""[..]));
}

#[tokio::test]
async fn logs_are_a_table_of_sql() {
    let directory = tempfile::tempdir().unwrap();
    let here = directory.path();
    let (_master, address) =
        serving(here, &["master", "--name", "m", "--listen", "127.0.0.1:0"]).await;
    let (_one, _) = serving(here, &["worker", "--name", "one", "--join", &address]).await;
    let starts = ["--grep", "^node starts"];
    logs(here, &starts, |stdout| stdout.lines().count() == 2).await;
    for (query, rows) in [
        (
            "SELECT node, level, fields['name'] AS name FROM rainstorm.logs
               WHERE message = 'node starts' ORDER BY node",
            "node,level,name\nm,INFO,m\none,INFO,one\n",
        ),
        (
            "SELECT logs.node, count(*) AS n
               FROM TABLE(TUMBLE(TABLE rainstorm.logs, DESCRIPTOR(ts), INTERVAL '1' DAY)) AS logs
               WHERE message = 'node starts' GROUP BY window_start, window_end, node ORDER BY node",
            "node,n\nm,1\none,1\n",
        ),
    ] {
        let ran = run(here, &["sql", "--master", &address, "--format", "csv", "-c", query]).await;
        assert_eq!(ran.stdout, rows, "{}", ran.stderr);
    }
}

#[tokio::test]
async fn files_of_other_services_are_logged() {
    let directory = tempfile::tempdir().unwrap();
    let here = directory.path();
    let file = here.join("sshd.log");
    std::fs::write(&file, "what was there before\n").unwrap();
    let pattern = here.join("*.log").display().to_string();
    let (_master, address) = serving(here, &["master", "--listen", "127.0.0.1:0"]).await;
    let worker = ["worker", "--name", "one", "--join", &address, "--log-files", &pattern];
    let (_one, _) = serving(here, &worker).await;
    // Until the file is followed, which is when it is first looked at.
    while !here.join("rainstorm-data/worker-1/logs/followed").exists() {
        pause(20).await;
    }
    let mut lines = std::fs::File::options().append(true).open(&file).unwrap();
    std::io::Write::write_all(&mut lines, b"Failed password for root\n").unwrap();
    let found = ["--grep", "Failed|before", "--fields", "node,message,target"];
    let ran = logs(here, &found, |stdout| !stdout.is_empty()).await;
    assert_eq!(ran.stdout, format!("one Failed password for root {}\n", file.display()));
}
