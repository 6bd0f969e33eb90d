//! The first UPDATE or DELETE of a table without a key, which rebuilds the table's views.

use rainstorm_testing::{Cluster, eventually};

use crate::{program, run};

const STRICT: &str = "SET 'read.on-timeout' = 'error'; SET 'read.wait-timeout' = '1 min'";
const VIEWS: &str = "
    CREATE TABLE t (k INT, n INT); INSERT INTO t VALUES (1, 1), (1, 1), (2, 5);
    CREATE MATERIALIZED VIEW a AS SELECT k, 10 / n AS q FROM t;
    CREATE MATERIALIZED VIEW b AS SELECT t.k, q FROM t JOIN a ON a.k = t.k;
    CREATE MATERIALIZED VIEW c AS SELECT SUM(q) AS s FROM b";
const BUILDS: &str = "SELECT name, RIGHT(job_id, 2) FROM rainstorm.materialized_views ORDER BY 1";

#[tokio::test]
async fn views_are_rebuilt_once_even_if_a_row_has_made_them_fail() {
    let cluster = Cluster::with_worker(program, "2", &[]).await;
    cluster.sql(VIEWS).await;
    let failed =
        cluster.attempt(&format!("{STRICT}; INSERT INTO t VALUES (3, 0); SELECT * FROM c")).await;
    assert!(failed.stderr.contains("is not running"));
    let ran =
        cluster.attempt(&format!("{STRICT}; DELETE FROM t WHERE k > 1; SELECT * FROM c")).await;
    assert_eq!(ran.rows(), ["40"], "{}", ran.stderr);
    let again = format!("{STRICT}; UPDATE t SET n = 2; SELECT * FROM a");
    assert_eq!(cluster.sql(&again).await, ["1,5", "1,5"]);
    assert_eq!(cluster.sql(BUILDS).await, ["a,-2", "b,-2", "c,-2"]);
}

#[tokio::test]
async fn one_script_creates_views_and_updates_their_table() {
    let cluster = Cluster::with_worker(program, "2", &[]).await;
    let script = format!("{STRICT}; {VIEWS}; UPDATE t SET n = 10 WHERE k = 1; SELECT * FROM c");
    assert_eq!(cluster.sql(&script).await, ["6"]);
    assert_eq!(cluster.sql(BUILDS).await, ["a,-1", "b,-1", "c,-1"]);
}

#[tokio::test]
async fn a_follower_refuses_the_change_until_it_cannot_be_restored() {
    let cluster = Cluster::with_worker(program, "2", &[]).await;
    let tables = "CREATE TABLE t (n INT); CREATE TABLE copy (n INT); INSERT INTO t VALUES (1);
        CREATE MATERIALIZED VIEW v AS SELECT n FROM t";
    cluster.sql(tables).await;
    let job = "SET 'execution.checkpointing.interval' = '100 ms';
        INSERT INTO copy SELECT n FROM t /*+ OPTIONS('source.monitor-interval' = '50 ms') */";
    std::fs::write(cluster.here().join("job.sql"), job).unwrap();
    let submit = ["submit", "job.sql", "--name", "follower", "--master", &cluster.masters()];
    let submitted = run(cluster.here(), &submit).await;
    assert_eq!(submitted.code, Some(0), "{}", submitted.stderr);
    let has_copied = async || (cluster.sql("SELECT n FROM copy").await == ["1"]).then_some(());
    eventually("the job has a checkpoint", has_copied).await;
    for (reader, next) in [("job follower", "STOP"), ("the stopped job follower", "DROP")] {
        let refused = cluster.attempt("DELETE FROM t").await.stderr;
        assert!(refused.contains(&format!("'t': {reader} follows the table")), "{refused}");
        assert_eq!(cluster.sql(BUILDS).await, ["v,-1"]);
        cluster.sql(&format!("{next} JOB 'follower'")).await;
    }
    assert_eq!(
        cluster.sql(&format!("{STRICT}; DELETE FROM t; SELECT COUNT(*) FROM v")).await,
        ["0"]
    );
}
