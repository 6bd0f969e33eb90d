//! Long queries and how they are stopped, sessions across a failover, and the memory limit.

use std::path::Path;
use std::process::Stdio;

use rainstorm_testing::{Cluster, eventually};
use tokio::io::{AsyncBufReadExt as _, AsyncWriteExt as _, BufReader};
use tokio::process::Child;

use crate::{Ran, interrupt, program, rainstorm};

const TABLES: &str = "CREATE TABLE n (x BIGINT) WITH ('connector' = 'datagen',
  'fields.x.kind' = 'sequence', 'fields.x.start' = '1', 'fields.x.end' = '300000',
  'rows-per-second' = '100000000');
CREATE TABLE hole (x BIGINT) WITH ('connector' = 'blackhole');
SET 'execution.runtime-mode' = 'batch';";
/// Compares 9 × 10^10 pairs, and emits none of them.
const JOIN: &str = "SELECT a.x FROM n a, n b WHERE (a.x + b.x) % 1000003 = 1";

/// Starts a statement as the script `NAME.sql`.
fn start_script(cluster: &Cluster, name: &str, statement: &str) -> Child {
    let file = format!("{name}.sql");
    cluster.write(&file, &format!("{TABLES}\n{statement}"));
    cluster.spawn(["run", &file])
}

async fn await_state(cluster: &Cluster, name: &str, state: &str) {
    let query = format!("SELECT state FROM rainstorm.jobs WHERE name = '{name}'");
    eventually(&query, async || cluster.attempt(&query).await.stdout.find(state)).await;
}

/// Waits until a node's threads of this name compute, or until none does. The threads that wait for
/// the next short query sleep. A computing thread can sleep for a moment, so several samples must agree.
async fn await_threads(cluster: &Cluster, node: &str, name: &str, compute: bool) {
    const SAMPLES: usize = 5;
    let tasks = format!("/proc/{}/task", cluster.running[node].id().unwrap());
    let running = format!("({name}) R");
    let mut agreeing = 0;
    while agreeing < SAMPLES {
        let threads = std::fs::read_dir(&tasks).unwrap().flatten();
        let mut states = threads.flat_map(|it| std::fs::read_to_string(it.path().join("stat")));
        let is_computing = states.any(|state| state.contains(&running));
        agreeing = if is_computing == compute { agreeing + 1 } else { 0 };
        cluster.output(&["jobs"]).await;
    }
}

#[tokio::test]
async fn a_batch_query_blocks_nothing_and_ends_with_its_client_or_by_cancel() {
    let cluster = Cluster::with_worker(program, "1", &[]).await;
    let interrupted = start_script(&cluster, "interrupted", JOIN);
    let mut killed = start_script(&cluster, "killed", &format!("EXPLAIN ANALYZE {JOIN}"));
    let cancelled = start_script(&cluster, "stopped", "SELECT max(a.x + b.x) FROM n a, n b");
    for name in ["interrupted", "killed", "stopped"] {
        await_state(&cluster, name, "running").await;
    }
    interrupt(&interrupted).await;
    killed.kill().await.unwrap();
    assert_eq!(cluster.run(["cancel", "stopped"]).await.code, Some(0));
    let ran = Ran::from(cancelled.wait_with_output().await.unwrap());
    assert!(ran.code == Some(1) && ran.stderr.contains("was cancelled"), "{}", ran.stderr);
    for name in ["interrupted", "killed", "stopped"] {
        await_state(&cluster, name, "cancelled").await;
    }
    await_threads(&cluster, "m", "query", false).await;
}

#[tokio::test]
async fn a_batch_insert_stops_computing_when_it_is_cancelled() {
    let cluster = Cluster::with_worker(program, "1", &[]).await;
    // BIT_OR has no inverse, so each frame is aggregated from its start.
    let frames = "SELECT bit_or(x) OVER (ORDER BY x ROWS 200000 PRECEDING) FROM n";
    for (name, query) in [("join", JOIN), ("frames", frames)] {
        let _client = start_script(&cluster, name, &format!("INSERT INTO hole {query}"));
        await_threads(&cluster, "w", "query", true).await;
        assert_eq!(cluster.run(["cancel", name]).await.code, Some(0));
        await_threads(&cluster, "w", "query", false).await;
    }
}

#[tokio::test]
async fn planning_blocks_no_other_session_and_can_be_stopped() {
    let cluster = Cluster::with_worker(program, "1", &[]).await;
    // Planning takes twice as long with each view.
    let doubled = |n: u32| {
        format!("CREATE VIEW v{n} AS SELECT x FROM v{0} UNION ALL SELECT x FROM v{0};", n - 1)
    };
    let views: Vec<_> = (1..=40).map(doubled).collect();
    let text = format!("CREATE VIEW v0 AS SELECT 1 AS x; {}", views.concat());
    let client = cluster.spawn(["sql", "--set", "pipeline.name=slow", "-c", &text]);
    await_state(&cluster, "slow", "created").await;
    let other = cluster.run(["sql", "-c", "CREATE VIEW other AS SELECT 1 AS x"]).await;
    assert_eq!(other.code, Some(0), "{}", other.stderr);
    assert_eq!(cluster.run(["cancel", "slow"]).await.code, Some(0));
    assert_eq!(client.wait_with_output().await.unwrap().status.code(), Some(1));
    let timed = cluster.run(["sql", "--statement-timeout", "20 ms", "-c", &text]).await;
    assert!(timed.stderr.contains("statement-timeout"), "{}", timed.stderr);
    await_threads(&cluster, "m", "planning", false).await;
    let views = cluster.run(["sql", "-c", "SHOW VIEWS"]).await.stdout;
    assert!(views.contains("other") && !views.contains("v0"), "{views}");
}

#[tokio::test]
async fn the_timeout_has_a_default_in_the_configuration_file() {
    let cluster = Cluster::with_worker(program, "1", &[]).await;
    cluster.write("rainstorm.toml", "statement-timeout = '300 ms'");
    let ran = Ran::from(start_script(&cluster, "slow", JOIN).wait_with_output().await.unwrap());
    assert!(ran.stderr.contains("statement-timeout of 300ms"), "{}", ran.stderr);
}

#[tokio::test]
async fn the_memory_limit_of_a_process_holds_on_masters_and_workers() {
    let cluster = Cluster::with_worker(program, "1", &["--memory-limit", "2 mb"]).await;
    let sorted = "SELECT x FROM n ORDER BY x DESC LIMIT 290000";
    for statement in [sorted.to_owned(), format!("INSERT INTO hole {sorted}")] {
        let client = start_script(&cluster, "large", &statement);
        let Ran { stderr, .. } = client.wait_with_output().await.unwrap().into();
        assert!(stderr.contains("memory limit of 2097152 bytes"), "{stderr}");
        assert!(stderr.contains("--memory-limit"), "{stderr}");
    }
    let ran = cluster.run(["sql", "-c", "SELECT x FROM (VALUES (2), (1)) t (x) GROUP BY x"]).await;
    assert_eq!(ran.code, Some(0), "failed queries release their memory: {}", ran.stderr);
}

#[tokio::test]
async fn a_large_table_is_joined_with_a_small_one_in_little_memory() {
    let cluster = Cluster::with_worker(program, "1", &["--memory-limit", "48 mb"]).await;
    let load = "CREATE TEMPORARY TABLE numbers (id BIGINT) WITH ('connector' = 'datagen',
          'fields.id.kind' = 'sequence', 'fields.id.start' = '1', 'fields.id.end' = '200000',
          'rows-per-second' = '1000000');
        CREATE TABLE large (id BIGINT, n INT, text STRING); CREATE TABLE few (id BIGINT);
        INSERT INTO large SELECT id, 0, LPAD(CAST(id AS STRING), 300, '.') FROM numbers;
        INSERT INTO few VALUES (1), (2), (0)";
    cluster.sql(load).await;
    let joined = "SELECT COUNT(few.id), MAX(LENGTH(text)) FROM large LEFT JOIN few USING (id)";
    assert_eq!(cluster.sql(joined).await, ["2,300"]);
    cluster.sql("UPDATE large SET n = 5 FROM few WHERE few.id + 1 = large.id").await;
    cluster.sql("DELETE FROM large WHERE id IN (SELECT id FROM few)").await;
    let rest = "SELECT COUNT(*), SUM(n), MAX(LENGTH(text)) FROM large
        WHERE NOT EXISTS (SELECT 1 FROM few WHERE few.id + 10 = large.id)";
    assert_eq!(cluster.sql(rest).await, ["199995,5,300"]);
}

const TEMPORARY: &str = "CREATE TEMPORARY TABLE t (x BIGINT) WITH ('connector' = 'filesystem',
  'path' = 't.csv', 'format' = 'csv');
CREATE TEMPORARY FUNCTION twice(x BIGINT) RETURNS BIGINT RETURN 2 * x;
CREATE TEMPORARY VIEW v AS SELECT twice(x) AS y FROM t;
SET 'pipeline.name' = 'kept';
SELECT 'ready' AS word;
";

/// Starts a session on standard input, and returns once it has saved its temporary objects.
async fn open_session(here: &Path, master: &str) -> Child {
    std::fs::write(here.join("t.csv"), "x\n21\n").unwrap();
    let mut command = rainstorm(here, &["sql", "--format", "csv", "--master", master]);
    let mut session = command.stdin(Stdio::piped()).spawn().unwrap();
    session.stdin.as_mut().unwrap().write_all(TEMPORARY.as_bytes()).await.unwrap();
    // This command is answered only after the statements before it.
    session.stdin.as_mut().unwrap().write_all(b"\\timing off\n").await.unwrap();
    let mut notes = BufReader::new(session.stderr.as_mut().unwrap()).lines();
    assert_eq!(notes.next_line().await.unwrap().unwrap(), "timing is off");
    session
}

#[tokio::test]
async fn a_session_keeps_its_state_across_a_failover() {
    let mut cluster = Cluster::of_three(program).await;
    let leader = cluster.settle(&["a", "b", "c"]).await;
    let mut session = open_session(cluster.here(), cluster.address(&leader)).await;
    cluster.kill(&leader).await;
    session.stdin.take().unwrap().write_all(b"SELECT y FROM v;\nSET;\n").await.unwrap();
    let Ran { code, stdout, stderr } = session.wait_with_output().await.unwrap().into();
    assert_eq!(code, Some(0), "{stderr}");
    assert!(stdout.contains("y\n42\n") && stdout.contains("pipeline.name,kept"), "{stdout}");
    assert!(stderr.contains("reconnected to the master"), "{stderr}");
}
