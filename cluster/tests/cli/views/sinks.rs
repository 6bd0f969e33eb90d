//! CREATE SINK.

use rainstorm_testing::Cluster;

use super::replace::TOTALS;
use crate::program;

#[tokio::test]
async fn a_sink_continues_after_a_suspension_and_the_replacement_of_its_view() {
    let cluster = Cluster::with_worker(program, "2", &[]).await;
    let options =
        "WITH ('connector' = 'filesystem', 'path' = 'sdfs:///out', 'format' = 'debezium-json')";
    let create =
        format!("CREATE OR REPLACE SINK out FROM v FRESHNESS = INTERVAL '0.2' SECOND {options}");
    let reader = format!("CREATE TABLE written (k STRING, s BIGINT, c BIGINT) {options}");
    cluster.sql(&format!("{TOTALS}; {create}; {reader}")).await;
    let written = "SELECT k, SUM(s), COUNT(*) FROM written GROUP BY k";
    let written = &format!("SET 'execution.runtime-mode' = 'batch'; {written}");
    cluster.shows(written, &["a,3,1", "b,0,1"]).await;
    let job = async || cluster.sql("SHOW SINKS").await[0].split(',').nth(5).unwrap().to_owned();
    let first = job().await;

    cluster.sql(&format!("{create}; ALTER SINK out SUSPEND; UPDATE t SET n = n + 1")).await;
    assert!(cluster.sql("SHOW SINKS").await[0].starts_with("out,v,filesystem,suspended"));
    let metrics = "SELECT name, labels['state'] FROM rainstorm.metrics
        WHERE labels['sink'] = 'out' AND value > 0";
    cluster
        .shows(metrics, &["rainstorm_sink_lag_seconds,", "rainstorm_sink_state,suspended"])
        .await;
    let replace = "CREATE OR REPLACE MATERIALIZED VIEW v AS
        SELECT k, 10 * SUM(n) AS s, COUNT(*) AS c, 0 AS more FROM t GROUP BY k";
    let stderr = cluster.attempt(replace).await.stderr;
    assert!(!stderr.contains("only insertions") && !stderr.contains("error"), "{stderr}");
    assert_eq!(cluster.sql(written).await, ["a,3,1", "b,0,1"]);
    cluster.sql("ALTER SINK out RESUME").await;
    cluster.shows(written, &["a,50,1", "b,10,1"]).await;
    assert_eq!(job().await, first);

    cluster.refuses("SELECT * FROM out", "sink").await;
    cluster.refuses("DROP MATERIALIZED VIEW total, v", "sink 'out' depends on it").await;
    cluster.sql("DROP SINK out; DROP MATERIALIZED VIEW total, v").await;
    assert_eq!(cluster.sql(written).await, ["a,50,1", "b,10,1"]);
}

#[tokio::test]
async fn replacing_an_append_only_view_warns_of_its_sink() {
    let cluster = Cluster::with_worker(program, "2", &[]).await;
    let view = "CREATE OR REPLACE MATERIALIZED VIEW v AS SELECT n FROM t";
    let sink = "CREATE SINK out FROM v
        WITH ('connector' = 'filesystem', 'path' = 'sdfs:///out', 'format' = 'csv')";
    let table = "CREATE TABLE t (n INT); INSERT INTO t VALUES (1), (2)";
    cluster.sql(&format!("{table}; {view}; {sink}")).await;
    let stderr = cluster.attempt(&format!("{view} WHERE n > 1")).await.stderr;
    assert!(stderr.contains("sink 'out' follows only insertions"), "{stderr}");
    assert_eq!(cluster.sql("SELECT n FROM v").await, ["2"]);
}
