//! The work of a view's first build.

use rainstorm_testing::Cluster;

use crate::program;

#[tokio::test]
async fn all_subtasks_scan_and_each_group_is_emitted_once() {
    let cluster = Cluster::with_worker(program, "2", &[]).await;
    let script = "
        SET 'table.sql-dialect' = 'postgres';
        SET 'parallelism.default' = '2';
        CREATE TABLE readings (meter bigint, watts bigint);
        INSERT INTO readings SELECT n, 1 FROM generate_series(1, 150000) n;
        INSERT INTO readings SELECT n, n % 2 FROM generate_series(1, 150000) n;
        CREATE MATERIALIZED VIEW usage AS
          SELECT meter, sum(watts) AS total FROM readings WHERE watts > 0 GROUP BY meter";
    cluster.sql(script).await;
    let sources = "SELECT COUNT(*), SUM(rows_out) FROM rainstorm.operators WHERE operator = 'Source' AND rows_out > 0";
    cluster.shows(sources, &["2,225000"]).await;
    cluster
        .shows("SELECT SUM(rows_in) FROM rainstorm.operators WHERE operator = 'Sink'", &["150000"])
        .await;

    // Only one of the shares follows the changes.
    cluster.sql("INSERT INTO readings VALUES (1, 5), (0, 7), (2, 0); FLUSH").await;
    assert_eq!(cluster.sql("SELECT COUNT(*), SUM(total) FROM usage").await, ["150001,225012"]);
}
