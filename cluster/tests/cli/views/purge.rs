//! DROP TABLE … PURGE.

use rainstorm_testing::Cluster;

use super::FRESH;
use crate::program;

const DIRECTORIES: &str = "SELECT DISTINCT SPLIT_INDEX(SPLIT_INDEX(path, '/', 2), '-', 0)
    FROM rainstorm.files WHERE path LIKE '/tables/%'";

#[tokio::test]
async fn a_directory_is_deleted_only_when_nothing_needs_it() {
    let cluster = Cluster::with_worker(program, "2", &[]).await;
    let tables =
        ["a", "b", "c", "d", "e"].map(|name| format!("CREATE TABLE {name} AS SELECT 'x' AS s;"));
    cluster.sql(&tables.concat()).await;
    let job = "INSERT INTO b SELECT * FROM a /*+ OPTIONS('source.monitor-interval' = '1 s') */";
    cluster.write("copier.sql", job);
    assert_eq!(cluster.run(["submit", "copier.sql"]).await.code, Some(0));
    cluster.shows("SELECT state FROM rainstorm.jobs WHERE name = 'copier'", &["running"]).await;
    for table in ["a", "b"] {
        cluster
            .refuses(&format!("DROP TABLE {table} PURGE"), "job copier uses its directory")
            .await;
    }
    let view = format!("STOP JOB copier; CREATE MATERIALIZED VIEW v {FRESH} AS SELECT * FROM a");
    cluster.sql(&view).await;
    cluster.sql("DROP TABLE a CASCADE PURGE").await;
    assert_eq!(cluster.sql(DIRECTORIES).await, ["b", "c", "d", "e"]);

    // The rows are kept if the statement that was to copy them has failed.
    let failing = "SELECT CAST(s AS INT) FROM b; DROP TABLE b PURGE";
    cluster.refuses(failing, "its files are still in sdfs:///tables/b-").await;
    let dropped = cluster.attempt("DROP TABLE c").await.stderr;
    assert!(dropped.contains("stay in sdfs:///tables/c-"), "{dropped}");

    // A leader that crashes leaves its mark, after the catalog has changed (b, e) or before (d). The
    // mark of b is from a later release.
    cluster.sql("DROP TABLE e").await;
    let names = "SELECT DISTINCT SPLIT_INDEX(path, '/', 2) FROM rainstorm.files
        WHERE path LIKE '/tables/%' AND path NOT LIKE '/tables/c-%' AND path NOT LIKE '/tables/v-%'";
    for name in cluster.sql(names).await {
        let version = if name.starts_with("b-") { 2 } else { 1 };
        cluster.write("mark", &format!("rainstorm purge {version}\n"));
        let mark = format!("/catalog/_purges/{name}");
        assert_eq!(cluster.run(["fs", "put", "--force", "mark", &mark]).await.code, Some(0));
    }
    let marks = "SELECT COUNT(*) FROM rainstorm.files WHERE path LIKE '/catalog/_purges/%'";
    cluster.shows(marks, &["1"]).await;
    assert_eq!(cluster.sql(DIRECTORIES).await, ["b", "c", "d"]);
}
