//! The jobs of views on the timeline: recovery, rebuilds, rescaling and restarts.

use rainstorm_testing::{Cluster, eventually};

use crate::{program, run};

/// With these, only a statement's own wait can make a view current.
const STRICT: &str = "SET 'read.on-timeout' = 'error'; SET 'read.wait-timeout' = '1 min'";
const SLOW: &str = "FRESHNESS = INTERVAL '1' HOUR";
const BUILDS: &str = "SELECT name, state, RIGHT(job_id, 2) FROM rainstorm.materialized_views";

#[tokio::test]
async fn the_select_after_a_correction_sees_the_recovered_view() {
    let cluster = Cluster::with_worker(program, "2", &[]).await;
    let definitions = format!(
        "CREATE TABLE t (k INT PRIMARY KEY, n INT); INSERT INTO t VALUES (1, 2);
         CREATE MATERIALIZED VIEW a {SLOW} AS SELECT k, n FROM t;
         CREATE MATERIALIZED VIEW b {SLOW} AS SELECT k, 10 / n AS q FROM a;
         CREATE MATERIALIZED VIEW c {SLOW} AS SELECT SUM(q) AS s FROM b"
    );
    cluster.sql(&definitions).await;
    for (key, correction, sum) in [
        (2, "UPDATE t SET n = 5 WHERE k = 2", "7"),
        (3, "DELETE FROM t WHERE k = 3", "7"),
        (4, "TRUNCATE TABLE t; INSERT INTO t VALUES (1, 1)", "10"),
    ] {
        let failing = format!("{STRICT}; INSERT INTO t VALUES ({key}, 0); SELECT * FROM c");
        let ran = cluster.attempt(&failing).await;
        assert!(
            ran.stderr.contains("is not running") && ran.stderr.contains("zero"),
            "{}",
            ran.stderr
        );
        let ran = cluster.attempt(&format!("{STRICT}; {correction}; SELECT * FROM c")).await;
        assert_eq!(ran.rows(), [sum], "{}", ran.stderr);
        assert!(!ran.stderr.contains("warning"), "{}", ran.stderr);
    }
    assert_eq!(cluster.sql(BUILDS).await, ["a,running,-1", "b,running,-1", "c,running,-1"]);
}

#[tokio::test]
async fn a_view_is_exact_through_a_rescale_a_suspension_and_a_rebuild_of_its_input() {
    let cluster = Cluster::with_worker(program, "2", &[]).await;
    let definitions = format!(
        "CREATE TABLE t (n INT); INSERT INTO t VALUES (1);
         CREATE MATERIALIZED VIEW a {SLOW} AS SELECT n % 2 AS k, SUM(n) AS s FROM t GROUP BY n % 2;
         CREATE MATERIALIZED VIEW b {SLOW} AS SELECT SUM(s) AS s FROM a"
    );
    cluster.sql(&definitions).await;
    let job = "SELECT job_id FROM rainstorm.materialized_views WHERE name = 'a'";
    let job = cluster.sql(job).await.remove(0);
    let width = format!("SELECT parallelism FROM rainstorm.jobs WHERE job_id = '{job}'");
    assert_eq!(cluster.sql(&width).await, ["1"], "a small view has one task per operator");
    let rescale = format!("ALTER JOB '{job}' SET PARALLELISM = 2");
    for (before, after, sum) in [
        ("", rescale.as_str(), "3"),
        ("ALTER MATERIALIZED VIEW a SUSPEND;", "ALTER MATERIALIZED VIEW a RESUME", "5"),
        ("", "REFRESH MATERIALIZED VIEW a", "7"),
    ] {
        let script =
            format!("{STRICT}; {before} INSERT INTO t VALUES (2); {after}; SELECT * FROM b");
        assert_eq!(cluster.sql(&script).await, [sum], "{after}");
    }
    cluster.shows(BUILDS, &["a,running,-2", "b,running,-2"]).await;
}

#[tokio::test]
async fn a_temporal_join_takes_an_update_as_a_new_version() {
    let cluster = Cluster::with_worker(program, "2", &[]).await;
    let at = |second: u32| format!("TIMESTAMP '2026-01-01 00:00:{second:02}'");
    let script = format!(
        "{STRICT};
         CREATE TABLE rates (c STRING PRIMARY KEY, r INT, ts TIMESTAMP(3), WATERMARK FOR ts AS ts);
         CREATE TABLE orders (c STRING, ts TIMESTAMP(3), WATERMARK FOR ts AS ts);
         INSERT INTO rates VALUES ('a', 1, {0}), ('b', 10, {0});
         CREATE MATERIALIZED VIEW v AS SELECT o.c, r FROM orders AS o
           JOIN rates FOR SYSTEM_TIME AS OF o.ts ON o.c = rates.c;
         UPDATE rates SET r = 2 * r, ts = {2}; INSERT INTO rates VALUES ('z', 0, {4});
         INSERT INTO orders VALUES ('a', {1}), ('b', {1}), ('a', {3}), ('none', {4})",
        at(0),
        at(10),
        at(20),
        at(30),
        at(40)
    );
    cluster.sql(&script).await;
    // The view polls the versions, so a statement does not wait for them.
    let rows = async || Some(cluster.sql("SELECT * FROM v").await).filter(|rows| rows.len() >= 3);
    assert_eq!(eventually("the view has the rows", rows).await, ["a,1", "a,2", "b,10"]);
}

#[tokio::test]
async fn a_view_resumes_from_the_checkpoint_that_only_the_timeline_has() {
    let directory = tempfile::tempdir().unwrap();
    let create = format!(
        "CREATE TABLE t (n INT); CREATE MATERIALIZED VIEW v {SLOW} AS SELECT SUM(n) AS s FROM t;"
    );
    for (first, sum) in [(create.as_str(), "3"), ("", "6")] {
        let text = format!(
            "{STRICT}; {first} INSERT INTO t VALUES (1); FLUSH; INSERT INTO t VALUES (2); SELECT * FROM v"
        );
        let ran = run(directory.path(), &["sql", "--format", "csv", "-c", &text]).await;
        assert_eq!(ran.rows(), [sum], "{}", ran.stderr);
    }
    let script = format!("{STRICT}; INSERT INTO t VALUES (4); SELECT * FROM v");
    std::fs::write(directory.path().join("read.sql"), script).unwrap();
    let ran = run(directory.path(), &["run", "read.sql", "--format", "csv"]).await;
    assert_eq!(ran.rows(), ["10"], "{}", ran.stderr);
}
