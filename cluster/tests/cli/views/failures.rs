//! Views stay exact through failures, restarts and changes that cannot be followed.

use super::{Cluster, FRESH};
use crate::masters::{Masters, roles};
use crate::run;

#[tokio::test]
async fn views_on_views_are_exact_after_the_loss_of_a_worker_and_the_leader() {
    let directory = tempfile::tempdir().unwrap();
    let mut masters = Masters::start(directory.path()).await;
    let addresses: Vec<_> = masters.processes.iter().map(|(.., address)| address.clone()).collect();
    let leader =
        roles(directory.path(), &addresses[2], &["leader", "voter", "voter"]).await.remove(0);
    let mut cluster = Cluster { directory, address: addresses.join(","), processes: Vec::new() };
    cluster.add_worker("w1").await;
    cluster.add_worker("w2").await;
    let definitions = format!(
        "SET 'parallelism.default' = '2';
         CREATE TABLE numbers (n BIGINT) WITH ('connector' = 'datagen', 'rows-per-second' = '1000',
           'fields.n.kind' = 'sequence', 'fields.n.start' = '1', 'fields.n.end' = '20000');
         CREATE TABLE t (n BIGINT);
         CREATE MATERIALIZED VIEW groups {FRESH} AS SELECT COUNT(*) AS c, SUM(n) AS s FROM t GROUP BY n % 7;
         CREATE MATERIALIZED VIEW total {FRESH} AS SELECT COUNT(*) AS k, SUM(c) AS c, SUM(s) AS s FROM groups"
    );
    cluster.sql(&definitions).await;
    std::fs::write(cluster.here().join("fill.sql"), "INSERT INTO t SELECT n FROM numbers").unwrap();
    let often = "execution.checkpointing.interval=200 ms";
    assert_eq!(cluster.run(&["submit", "fill.sql", "--set", often]).await.code, Some(0));
    cluster.shows("SELECT c > 1000 FROM total", &["true"]).await;
    cluster.processes[0].kill().await.unwrap();
    cluster.shows("SELECT c > 5000 FROM total", &["true"]).await;
    masters.kill(&leader).await;
    cluster.shows("SELECT * FROM total", &["7,20000,200010000"]).await;
    let builds = "SELECT state, RIGHT(job_id, 2) FROM rainstorm.materialized_views";
    cluster.shows(builds, &["running,-1", "running,-1"]).await;
}

#[tokio::test]
async fn a_view_is_rebuilt_when_rows_are_removed_and_never_mixes_old_and_new_rows() {
    let cluster = Cluster::start().await;
    let definitions = format!(
        "CREATE TABLE t (n INT); INSERT INTO t VALUES (1), (2);
         CREATE MATERIALIZED VIEW a {FRESH} AS SELECT n FROM t;
         CREATE MATERIALIZED VIEW b {FRESH} AS SELECT COALESCE(SUM(n), 0) AS s FROM a"
    );
    cluster.sql(&definitions).await;
    let mut old = "3";
    for (change, new) in [
        ("INSERT OVERWRITE t VALUES (10), (20)", "30"),
        ("TRUNCATE TABLE t", "0"),
        ("INSERT INTO t VALUES (5)", "5"),
    ] {
        cluster.sql(change).await;
        for query in ["SELECT COALESCE(SUM(n), 0) FROM a", "SELECT * FROM b"] {
            while let [sum] = cluster.sql(query).await.as_slice()
                && sum != new
            {
                assert_eq!(sum, old, "{change}: {query}");
            }
        }
        assert_eq!(cluster.sql("SELECT * FROM b").await, [new]);
        old = new;
    }
}

#[tokio::test]
async fn a_failing_view_shows_its_error_and_its_last_rows() {
    let cluster = Cluster::start().await;
    let definitions = format!(
        "CREATE TABLE t (n INT); INSERT INTO t VALUES (2);
         CREATE MATERIALIZED VIEW v {FRESH} AS SELECT 10 / n AS q FROM t; INSERT INTO t VALUES (0)"
    );
    cluster.sql(&definitions).await;
    let status = "SELECT state, error ILIKE '%zero%' FROM rainstorm.materialized_views";
    cluster.shows(status, &["failed,true"]).await;
    assert_eq!(cluster.sql("SELECT * FROM v").await, ["5"]);
    cluster.sql("INSERT OVERWRITE t VALUES (5)").await;
    cluster.shows("SELECT * FROM v", &["2"]).await;
    cluster.shows(status, &["running,"]).await;
}

#[tokio::test]
async fn the_embedded_cluster_maintains_its_views_while_a_session_uses_it() {
    let directory = tempfile::tempdir().unwrap();
    let sql =
        async |text: &str| run(directory.path(), &["sql", "--format", "csv", "-c", text]).await;
    let create = "CREATE TABLE t (n INT); INSERT INTO t VALUES (1);
        CREATE MATERIALIZED VIEW v AS SELECT n FROM t";
    assert_eq!(sql(create).await.code, Some(0));
    assert_eq!(sql("INSERT INTO t VALUES (2)").await.code, Some(0));
    let ran =
        sql("SELECT n FROM v /*+ OPTIONS('source.monitor-interval' = '100 ms') */ LIMIT 2").await;
    assert_eq!(super::rows_of(&ran), ["1", "2"], "{}", ran.stderr);
}
