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
async fn the_dependents_of_a_replaced_view_are_rebuilt_with_it() {
    let cluster = Cluster::with_worker(program, "2", &[]).await;
    cluster.sql(VIEWS).await;
    let create = "CREATE MATERIALIZED VIEW d AS SELECT SUM(q) AS s FROM a;
        ALTER MATERIALIZED VIEW a AS SELECT k, 10 / n AS q, k + 1 AS next FROM t; FLUSH";
    cluster.sql(create).await;
    let script = format!("{STRICT}; UPDATE t SET n = 10 WHERE k = 2; SELECT * FROM d");
    assert_eq!(cluster.sql(&script).await, ["21"]);
    assert!(cluster.sql(BUILDS).await.contains(&"d,-2".to_owned()));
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

#[tokio::test]
async fn no_statement_cuts_off_the_follower_of_a_view_or_a_table_silently() {
    let cluster = Cluster::with_worker(program, "2", &[]).await;
    let tables = "CREATE TABLE t (n INT); CREATE TABLE fixed (n INT) APPEND ONLY;
        CREATE TABLE copy (n INT); INSERT INTO t VALUES (1);
        CREATE MATERIALIZED VIEW v AS SELECT n FROM t";
    cluster.sql(tables).await;
    let followed = "/*+ OPTIONS('source.monitor-interval' = '50 ms') */";
    let job = format!(
        "SET 'execution.checkpointing.interval' = '100 ms';
        INSERT INTO copy SELECT n FROM v {followed} UNION ALL SELECT n FROM fixed {followed}"
    );
    cluster.write("job.sql", &job);
    cluster.run(["submit", "job.sql", "--name", "follower"]).await.success().unwrap();
    let has_copied = async || (cluster.sql("SELECT n FROM copy").await == ["1"]).then_some(());
    eventually("the job has a checkpoint", has_copied).await;
    for (statement, expected) in [
        ("DELETE FROM t", "view 'v' must be rebuilt for that, but job follower follows"),
        ("TRUNCATE fixed", "job follower follows the table, and gets no retractions"),
        ("REFRESH MATERIALIZED VIEW v", "job follower follows the former rows"),
    ] {
        let said = cluster.attempt(statement).await.stderr;
        assert!(said.contains(expected), "{statement}: {said}");
    }
}

#[tokio::test]
async fn a_view_that_has_reached_its_limit_loses_the_rows_of_its_table() {
    let cluster = Cluster::with_worker(program, "2", &[]).await;
    let create = "CREATE TABLE t (n INT); INSERT INTO t VALUES (1), (1), (1);
        CREATE MATERIALIZED VIEW v AS SELECT n FROM t LIMIT 2";
    assert!(!cluster.attempt(create).await.stderr.contains("warning"));
    for (change, rows) in [
        ("INSERT INTO t VALUES (1)", &["1", "1"][..]),
        ("INSERT OVERWRITE t VALUES (7), (7), (7)", &["7", "7"]),
        ("TRUNCATE t", &[]),
    ] {
        assert_eq!(cluster.sql(&format!("{STRICT}; {change}; SELECT * FROM v")).await, rows);
    }
}

#[tokio::test]
async fn a_rebuild_that_repeats_lookups_says_so_and_a_resumed_view_is_current() {
    let cluster = Cluster::with_worker(program, "2", &[]).await;
    let create = "CREATE TABLE t (k INT); CREATE TABLE prices (k INT PRIMARY KEY, price INT);
        INSERT INTO prices VALUES (1, 10); INSERT INTO t VALUES (1), (2);
        CREATE MATERIALIZED VIEW v AS
        SELECT price FROM t JOIN prices FOR SYSTEM_TIME AS OF PROCTIME() p ON t.k = p.k";
    cluster.sql(create).await;
    let said = cluster.attempt("DELETE FROM t WHERE k = 2").await.stderr;
    assert!(said.contains("its lookup join has given all rows the present values"), "{said}");
    cluster.sql("ALTER MATERIALIZED VIEW v SUSPEND; INSERT INTO t VALUES (1)").await;
    cluster.sql(&format!("{STRICT}; ALTER MATERIALIZED VIEW v RESUME")).await;
    assert_eq!(cluster.sql("SELECT * FROM v").await, ["10", "10"]);
}
