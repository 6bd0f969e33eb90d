//! The files of dropped and of temporary tables.

use rainstorm_testing::{Cluster, eventually};

use super::raw::Raw;
use super::server::{Server as _, start_postgres};

const DIRECTORIES: &str = "SELECT DISTINCT SPLIT_INDEX(SPLIT_INDEX(path, '/', 2), '-', 0)
    FROM rainstorm.files WHERE path LIKE '/tables/%' ORDER BY 1";

#[tokio::test]
async fn a_dropped_table_is_restored_with_its_rows_until_it_expires() {
    let cluster = start_postgres().await;
    let mut raw = cluster.raw().await;
    let create =
        "CREATE TABLE t (id serial PRIMARY KEY, s text); CREATE UNIQUE INDEX by_s ON t (s)";
    for rows in ["('old')", "('a'), ('b')"] {
        raw.rows(create).await;
        raw.rows(&format!("INSERT INTO t (s) VALUES {rows}")).await;
        raw.rows("DROP TABLE t").await;
    }
    let listed = "SELECT name, expires = dropped + INTERVAL '7' DAY FROM rainstorm.dropped_tables WHERE size > 0";
    cluster.shows(listed, &["t,true", "t,true"]).await;
    raw.rows(create).await;
    assert_eq!(raw.state("UNDROP TABLE t").await, "42P07");
    raw.rows("ALTER TABLE t RENAME TO other").await;
    assert_eq!(raw.state("BEGIN; UNDROP TABLE t").await, "0A000");
    raw.rows("ROLLBACK").await;
    raw.rows("UNDROP TABLE t; INSERT INTO t (s) VALUES ('c')").await;
    assert_eq!(raw.rows("SELECT * FROM t ORDER BY id").await, ["1|a", "2|b", "3|c"]);
    assert_eq!(raw.state("INSERT INTO t (s) VALUES ('a')").await, "23505");
    assert_eq!(raw.rows("SELECT count(*) FROM rainstorm.dropped_tables").await, ["1"]);

    // A stopped job keeps the table that it reads.
    cluster.sql("CREATE TABLE held AS SELECT 1 AS n; CREATE TABLE copy (n INT)").await;
    cluster.write(
        "copier.sql",
        "INSERT INTO copy SELECT * FROM held /*+ OPTIONS('source.monitor-interval' = '1 s') */",
    );
    assert_eq!(cluster.run(["submit", "copier.sql"]).await.code, Some(0));
    cluster.shows("SELECT state FROM rainstorm.jobs WHERE name = 'copier'", &["running"]).await;
    cluster.sql("STOP JOB copier; DROP TABLE held").await;
    cluster.refuses("ALTER SYSTEM SET dropped_table_retention = 7", "such as '7 days'").await;
    raw.rows("ALTER SYSTEM SET dropped_table_retention = '0 s'").await;
    cluster.shows("SELECT name, kept_by FROM rainstorm.dropped_tables", &["held,job copier"]).await;
    cluster.sql("DROP JOB copier").await;
    cluster.shows("SELECT COUNT(*) FROM rainstorm.files WHERE path LIKE '%/held-%'", &["0"]).await;
    assert_eq!(raw.state("UNDROP TABLE held").await, "42P01");
    assert_eq!(raw.rows("SELECT count(*) FROM t").await, ["3"]);
}

async fn with_temporary(cluster: &Cluster, name: &str) -> Raw {
    let mut raw = cluster.raw().await;
    raw.rows(&format!("CREATE TEMPORARY TABLE {name} AS SELECT 1 AS n")).await;
    raw
}

#[tokio::test]
async fn the_files_of_a_temporary_table_last_as_long_as_a_session_can_read_them() {
    let mut cluster = start_postgres().await;
    let mut kept = with_temporary(&cluster, "kept").await;
    // This closes the session on the leader until its next statement.
    kept.rows("SET TIME ZONE 'Asia/Tokyo'").await;
    let mut undone = with_temporary(&cluster, "undone").await;
    undone.rows("BEGIN; DROP TABLE undone").await;
    let mut dropped = with_temporary(&cluster, "dropped").await;
    dropped.rows("DROP TABLE dropped").await;
    drop(with_temporary(&cluster, "closed").await);
    cluster.sql("CREATE TEMPORARY TABLE of_command_line AS SELECT 1 AS n").await;
    cluster.shows(DIRECTORIES, &["kept", "undone"]).await;
    assert_eq!(kept.rows("SELECT n FROM kept").await, ["1"]);
    undone.rows("ROLLBACK").await;
    assert_eq!(undone.rows("SELECT n FROM undone").await, ["1"]);

    cluster.kill("local").await;
    cluster.start_with("local", &["--workers", "1"]).await;
    let files = "SELECT COUNT(*) FROM rainstorm.files WHERE path LIKE '/tables/%' OR path LIKE '%_temporary/%'";
    cluster.shows(files, &["0"]).await;
}

#[tokio::test]
async fn a_table_that_one_script_creates_and_drops_can_be_restored_by_a_later_one() {
    let cluster = start_postgres().await;
    let failed =
        cluster.attempt("CREATE TABLE b AS SELECT 1 AS n; DROP TABLE b; UNDROP TABLE b").await;
    assert!(failed.stderr.contains("in the script that drops the table"), "{}", failed.stderr);
    cluster.sql("CREATE TABLE b AS SELECT 2 AS n; DROP TABLE b").await;
    cluster.sql("UNDROP TABLE b").await;
    cluster.shows("SELECT n FROM b", &["2"]).await;
}

#[tokio::test]
async fn fsck_reports_only_the_directories_that_nothing_owns() {
    let cluster = start_postgres().await;
    let _session = with_temporary(&cluster, "work").await;
    cluster
        .sql(
            "CREATE TABLE a AS SELECT 1 AS n; CREATE TABLE b AS SELECT * FROM a; DROP TABLE b;
        CREATE MATERIALIZED VIEW v AS SELECT COUNT(*) AS n FROM a",
        )
        .await;
    cluster.write("junk", "12345");
    cluster.output(&["fs", "put", "junk", "/tables/lost-0123456789ab-1-1/part"]).await;
    let report =
        eventually("fsck passes", async || cluster.run(["fs", "fsck"]).await.success().ok()).await;
    let unowned: Vec<_> = report.lines().skip(1).collect();
    assert_eq!(
        unowned,
        ["no table, view or job owns the 5 bytes in /tables/lost-0123456789ab-1-1"]
    );
}
