//! Unique indexes on materialized views.

use rainstorm_testing::Cluster;

use super::FRESH;
use crate::program;

const STATE: &str = "SELECT state FROM rainstorm.materialized_views";
const ROWS: &str = "SELECT id, code FROM v ORDER BY id";

async fn with_view() -> Cluster {
    let cluster = Cluster::with_worker(program, "2", &[]).await;
    let definitions = format!(
        "CREATE TABLE t (id INT PRIMARY KEY, code STRING);
         INSERT INTO t VALUES (1, 'a'), (2, 'b'), (3, NULL), (4, NULL);
         CREATE MATERIALIZED VIEW v {FRESH} AS SELECT id, code FROM t;
         CREATE UNIQUE INDEX by_code ON v (code)"
    );
    cluster.sql(&definitions).await;
    cluster
}

#[tokio::test]
async fn a_duplicate_fails_a_view_until_it_is_corrected() {
    let mut cluster = with_view().await;
    // Two rows may exchange their values within a tick.
    cluster.sql("UPDATE t SET code = CASE id WHEN 1 THEN 'b' WHEN 2 THEN 'a' END").await;
    cluster.shows(ROWS, &["1,b", "2,a", "3,", "4,"]).await;
    for duplicate in
        ["UPDATE t SET code = 'a' WHERE id = 3", "UPDATE t SET code = 'z' WHERE id > 2"]
    {
        cluster.sql(duplicate).await;
        cluster.shows(STATE, &["failed"]).await;
        let error = cluster.sql("SELECT error FROM rainstorm.materialized_views").await.concat();
        assert!(error.contains("violates the unique index 'by_code'"), "{error}");
        assert_eq!(cluster.sql(ROWS).await, ["1,b", "2,a", "3,", "4,"]);
        cluster.sql("UPDATE t SET code = NULL WHERE id > 2").await;
        cluster.shows(STATE, &["running"]).await;
        // The next leader checks the index too.
        cluster.kill("m").await;
        cluster.start("m").await;
    }
    cluster.sql("INSERT INTO t VALUES (5, 'a')").await;
    cluster.shows(STATE, &["failed"]).await;
    cluster.sql("DROP INDEX by_code").await;
    cluster.shows(ROWS, &["1,b", "2,a", "3,", "4,", "5,a"]).await;
    cluster.refuses("CREATE UNIQUE INDEX ON v (code)", "several rows with (code)=(a)").await;
}

#[tokio::test]
async fn a_unique_index_binds_later_builds_and_is_no_key() {
    let cluster = with_view().await;
    let replace =
        "CREATE OR REPLACE MATERIALIZED VIEW v AS SELECT id, COALESCE(code, 'a') AS code FROM t";
    cluster.refuses(replace, "duplicate key (code)=(a)").await;
    cluster.sql("REFRESH MATERIALIZED VIEW v").await;
    cluster.refuses("SELECT id FROM v GROUP BY code", "GROUP BY").await;
    cluster.sql("INSERT INTO t VALUES (5, 'b')").await;
    cluster.shows(STATE, &["failed"]).await;
    assert_eq!(cluster.sql(ROWS).await, ["1,a", "2,b", "3,", "4,"]);
}
