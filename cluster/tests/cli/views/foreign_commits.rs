//! Views of tables whose files a job or a maintenance statement changes.

use rainstorm_testing::Cluster;

use crate::program;

const STRICT: &str = "SET 'read.on-timeout' = 'error'; SET 'read.wait-timeout' = '1 min'";

#[tokio::test]
async fn a_view_follows_the_files_with_a_column_that_no_statement_has_written() {
    let cluster = Cluster::with_worker(program, "2", &[]).await;
    let table =
        "CREATE TABLE t (k INT, p STRING, PRIMARY KEY (k, p) NOT ENFORCED) PARTITIONED BY (p);
        INSERT INTO t VALUES (1, 'a'), (2, 'b')";
    cluster.sql(table).await;
    cluster.sql("ALTER TABLE t ADD n INT").await;
    let view =
        "CREATE MATERIALIZED VIEW v AS SELECT COUNT(*) AS c, COALESCE(SUM(n), 0) AS n FROM t";
    cluster.sql(view).await;
    for (change, expected) in [
        ("INSERT OVERWRITE t PARTITION (p = 'b') VALUES (3, 5), (4, 6)", "3,11"),
        ("ALTER TABLE t DROP PARTITION (p = 'a')", "2,11"),
        ("TRUNCATE t", "0,0"),
    ] {
        let rows = cluster.sql(&format!("{STRICT}; {change}; SELECT * FROM v")).await;
        assert_eq!(rows, [expected], "{change}");
    }
    let build = cluster.sql("SELECT RIGHT(job_id, 2) FROM rainstorm.materialized_views").await;
    assert_eq!(build, ["-1"]);
}
