//! Views stay exact through failures, restarts and changes that cannot be followed.

use rainstorm_testing::Cluster;

use super::FRESH;
use crate::monitor::get;
use crate::{Ran, program, run};

#[tokio::test]
async fn views_on_views_are_exact_after_the_loss_of_a_worker_and_the_leader() {
    let mut cluster = Cluster::of_three(program).await;
    let leader = cluster.settle(&["a", "b", "c"]).await;
    for name in ["w1", "w2"] {
        cluster.start_with(name, &["--slots", "2"]).await;
    }
    let definitions = format!(
        "SET 'parallelism.default' = '2';
         CREATE TABLE numbers (n BIGINT) WITH ('connector' = 'datagen', 'rows-per-second' = '1000',
           'fields.n.kind' = 'sequence', 'fields.n.start' = '1', 'fields.n.end' = '20000');
         CREATE TABLE t (n BIGINT);
         CREATE MATERIALIZED VIEW groups {FRESH} AS SELECT COUNT(*) AS c, SUM(n) AS s FROM t GROUP BY n % 7;
         CREATE MATERIALIZED VIEW total {FRESH} AS SELECT COUNT(*) AS k, SUM(c) AS c, SUM(s) AS s FROM groups"
    );
    cluster.sql(&definitions).await;
    cluster.write("fill.sql", "INSERT INTO t SELECT n FROM numbers");
    let often = "execution.checkpointing.interval=200 ms";
    assert_eq!(cluster.run(["submit", "fill.sql", "--set", often]).await.code, Some(0));
    cluster.shows("SELECT c > 1000 FROM total", &["true"]).await;
    cluster.kill("w1").await;
    cluster.shows("SELECT c > 5000 FROM total", &["true"]).await;
    cluster.kill(&leader).await;
    cluster.shows("SELECT * FROM total", &["7,20000,200010000"]).await;
    let builds = "SELECT state, RIGHT(job_id, 2) FROM rainstorm.materialized_views";
    cluster.shows(builds, &["running,-1", "running,-1"]).await;
}

#[tokio::test]
async fn a_view_is_rebuilt_when_rows_are_removed_and_never_mixes_old_and_new_rows() {
    let cluster = Cluster::with_worker(program, "2", &[]).await;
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
    let cluster = Cluster::with_worker(program, "2", &[]).await;
    let definitions = format!(
        "CREATE TABLE t (n INT); INSERT INTO t VALUES (2);
         CREATE MATERIALIZED VIEW v {FRESH} AS SELECT 10 / n AS q FROM t;
         CREATE MATERIALIZED VIEW w {FRESH} AS SELECT SUM(q) AS s FROM v;
         CREATE VIEW plain AS SELECT * FROM w; CREATE TABLE copied (s BIGINT); INSERT INTO t VALUES (0)"
    );
    cluster.sql(&definitions).await;
    let status =
        "SELECT state, error ILIKE '%zero%' FROM rainstorm.materialized_views WHERE name = 'v'";
    cluster.shows(status, &["failed,true"]).await;
    assert_eq!(cluster.sql("SELECT * FROM v").await, ["5"]);
    let inherited = "s old: it depends on view 'v', which has failed";
    for (read, warning) in [
        ("SELECT * FROM v", "s old: it has failed"),
        ("SELECT * FROM w", inherited),
        ("SELECT (SELECT MAX(s) FROM plain)", inherited),
        ("INSERT INTO copied SELECT s FROM w", inherited),
    ] {
        let Ran { stderr, .. } = cluster.attempt(read).await;
        assert!(stderr.contains(warning) && stderr.contains("zero"), "{read}: {stderr}");
    }
    let metrics = get(cluster.address("m"), "/metrics").await;
    for sample in [
        r#"rainstorm_materialized_view_state{view="v",state="failed"} 1"#,
        r#"rainstorm_materialized_view_state{view="v",state="running"} 0"#,
        r#"rainstorm_materialized_view_lag_seconds{view="v"}"#,
    ] {
        assert!(metrics.contains(sample), "{sample}: {metrics}");
    }
    cluster.sql("INSERT OVERWRITE t VALUES (5)").await;
    cluster.shows("SELECT * FROM v", &["2"]).await;
    cluster.shows(status, &["running,"]).await;
    assert!(!cluster.attempt("SELECT * FROM v").await.stderr.contains("warning"));
}

#[tokio::test]
async fn a_view_of_slow_bounded_input_is_created_with_its_whole_result() {
    let directory = tempfile::tempdir().unwrap();
    let text = format!(
        "CREATE TABLE g (n BIGINT)
         WITH ('connector' = 'datagen', 'number-of-rows' = '20', 'rows-per-second' = '20');
         CREATE MATERIALIZED VIEW v {FRESH} AS SELECT COUNT(*) AS c FROM g; SELECT * FROM v"
    );
    let ran = run(directory.path(), &["sql", "--format", "csv", "-c", &text]).await;
    assert_eq!(ran.rows(), ["20"], "{}", ran.stderr);
}

#[tokio::test]
async fn a_view_never_shows_a_part_of_a_large_join() {
    let cluster = Cluster::with_worker(program, "2", &[]).await;
    let rows = "SELECT 1, i FROM UNNEST(GENERATE_SERIES(1, 2000)) AS u (i)";
    let create = format!(
        "SET 'table.optimizer.delta-join.strategy' = 'none';
         CREATE TABLE a (k INT, id BIGINT); CREATE TABLE b (k INT, id BIGINT);
         INSERT INTO a {rows}; INSERT INTO b {rows};
         CREATE MATERIALIZED VIEW v FRESHNESS = INTERVAL '0.1' SECOND AS
         SELECT COUNT(*) AS pairs, SUM(a.id - b.id) AS zero FROM a JOIN b ON a.k = b.k;
         SELECT * FROM v"
    );
    let ran = cluster.attempt(&create).await;
    assert_eq!(ran.rows(), ["4000000,0"], "{}", ran.stderr);
    cluster.sql(&format!("INSERT INTO b {rows}")).await;
    while let [row] = cluster.sql("SELECT * FROM v").await.as_slice()
        && row != "8000000,0"
    {
        assert_eq!(row, "4000000,0");
    }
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
    assert_eq!(ran.rows(), ["1", "2"], "{}", ran.stderr);
}
