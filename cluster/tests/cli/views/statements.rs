//! The statements that create, list, suspend and drop views.

use rainstorm_testing::Cluster;

use super::FRESH;
use crate::program;

#[tokio::test]
async fn nothing_that_a_view_uses_can_be_dropped_or_changed() {
    let cluster = Cluster::with_worker(program, "2", &[]).await;
    let definitions = format!(
        "CREATE TABLE t (n INT); CREATE FUNCTION twice(x INT) RETURNS INT RETURN 2 * x;
         CREATE VIEW plain AS SELECT twice(n) AS n FROM t;
         CREATE MATERIALIZED VIEW a {FRESH} AS SELECT n FROM plain;
         CREATE MATERIALIZED TABLE b {FRESH} REFRESH_MODE = CONTINUOUS AS SELECT SUM(n) AS s FROM a;
         CREATE VIEW top AS SELECT * FROM b"
    );
    cluster.sql(&definitions).await;
    for (statement, reason) in [
        ("DROP TABLE t", "materialized view 'a' depends on it"),
        ("ALTER TABLE t SET ('retention' = '1 d')", "materialized view 'a' depends on it"),
        ("CREATE OR REPLACE VIEW plain AS SELECT 1 AS n", "materialized view 'a' depends on it"),
        ("DROP FUNCTION twice", "materialized view 'a' depends on it"),
        ("DROP MATERIALIZED VIEW a", "view 'b' depends on it"),
        ("DROP MATERIALIZED VIEW b", "view 'top' depends on it"),
        ("DROP MATERIALIZED VIEW t", "is not a materialized view"),
        ("DROP TABLE b", "use DROP MATERIALIZED VIEW"),
        ("DROP TABLE b CASCADE", "use DROP MATERIALIZED VIEW"),
        ("CREATE OR REPLACE TABLE b (n INT)", "materialized view 'b' already exists"),
        ("INSERT INTO a VALUES (1)", "cannot be written"),
        ("TRUNCATE TABLE a", "which is a materialized view"),
        ("CREATE TABLE c LIKE a", "LIKE of the materialized view"),
        ("CREATE MATERIALIZED VIEW c AS SELECT m FROM t", "'m'"),
        (
            "CREATE TEMPORARY VIEW s AS SELECT 1 AS n; CREATE MATERIALIZED VIEW c AS SELECT * FROM s",
            "temporary",
        ),
    ] {
        cluster.refuses(statement, reason).await;
    }
    let job = cluster.sql("SELECT job_id FROM rainstorm.materialized_views").await.remove(0);
    cluster.refuses(&format!("STOP JOB '{job}'"), "belongs to a materialized view").await;
    let listed = cluster.sql("SHOW MATERIALIZED VIEWS LIKE 'a'").await;
    assert_eq!(listed, ["a,200 ms,SELECT n FROM plain"]);
    cluster.sql("INSERT INTO t VALUES (1), (2)").await;
    cluster.shows("SELECT * FROM top", &["6"]).await;

    cluster.sql("DROP VIEW plain CASCADE").await;
    assert_eq!(cluster.sql("SHOW TABLES").await, ["t,table,filesystem"]);
    let left =
        cluster.run(["fs", "ls", "-r", "/"]).await.stdout + &cluster.run(["jobs"]).await.stdout;
    assert!(!left.contains("view-"), "{left}");
    assert_eq!(cluster.sql("SELECT * FROM t").await, ["1", "2"]);
}

#[tokio::test]
async fn a_table_changes_under_its_running_views() {
    let cluster = Cluster::with_worker(program, "2", &[]).await;
    let definitions = format!(
        "CREATE TABLE t (id INT PRIMARY KEY, unused STRING, n INT); INSERT INTO t VALUES (1, 'a', 10);
         CREATE MATERIALIZED VIEW total {FRESH} AS SELECT SUM(n) AS s FROM t;
         CREATE MATERIALIZED VIEW copy {FRESH} AS SELECT * FROM t"
    );
    cluster.sql(&definitions).await;
    let jobs = "SELECT job_id FROM rainstorm.materialized_views WHERE name = 'total'";
    let before = cluster.sql(jobs).await;
    cluster.sql("ALTER TABLE t ADD m INT; INSERT INTO t VALUES (2, 'b', 20, 7)").await;
    cluster.shows("SELECT * FROM copy", &["1,a,10", "2,b,20"]).await;
    cluster.refuses("ALTER TABLE t DROP COLUMN unused", "'copy' reads its column 'unused'").await;
    let changes = "DROP MATERIALIZED VIEW copy; ALTER TABLE t DROP COLUMN unused;
        ALTER TABLE t RENAME TO u; ALTER MATERIALIZED VIEW total SET PARALLELISM 2;
        ALTER MATERIALIZED VIEW total SET FRESHNESS = INTERVAL '0.5' SECOND;
        INSERT INTO u VALUES (3, 30, 8); UPDATE u SET n = 11 WHERE id = 1; SELECT * FROM total";
    assert_eq!(cluster.sql(changes).await, ["61"]);
    assert_eq!(cluster.sql("SELECT * FROM u").await, ["1,11,", "2,20,7", "3,30,8"]);
    let listed = cluster.sql("SHOW MATERIALIZED VIEWS").await;
    assert_eq!(listed, ["total,500 ms,SELECT SUM(n) AS s FROM u"]);
    assert_eq!(cluster.sql(jobs).await, before);
}

#[tokio::test]
async fn a_suspended_view_keeps_its_rows_and_resumes_exactly() {
    let cluster = Cluster::with_worker(program, "2", &[]).await;
    let definitions = format!(
        "CREATE TABLE t (n INT); INSERT INTO t VALUES (1);
         CREATE MATERIALIZED VIEW v {FRESH} AS SELECT n FROM t;
         CREATE MATERIALIZED VIEW control {FRESH} AS SELECT n FROM t;
         ALTER MATERIALIZED VIEW v SUSPEND; INSERT INTO t VALUES (2)"
    );
    cluster.sql(&definitions).await;
    cluster.shows("SELECT * FROM control", &["1", "2"]).await;
    assert_eq!(cluster.sql("SELECT * FROM v").await, ["1"]);
    let status =
        "SELECT state, RIGHT(job_id, 2) FROM rainstorm.materialized_views WHERE name = 'v'";
    assert_eq!(cluster.sql(status).await, ["suspended,-1"]);
    cluster.sql("ALTER MATERIALIZED VIEW v RESUME").await;
    cluster.shows("SELECT * FROM v", &["1", "2"]).await;
    assert_eq!(cluster.sql(status).await, ["running,-1"]);

    // Without its checkpoints, the job must not write its rows again.
    cluster.sql("ALTER MATERIALIZED VIEW v SUSPEND").await;
    let job = cluster.sql("SELECT job_id FROM rainstorm.materialized_views WHERE name = 'v'").await;
    assert_eq!(cluster.run(["jobs", "remove", &job[0]]).await.code, Some(0));
    cluster.sql("ALTER MATERIALIZED VIEW v RESUME").await;
    cluster.shows(status, &["running,-2"]).await;
    assert_eq!(cluster.sql("SELECT * FROM v").await, ["1", "2"]);
}

#[tokio::test]
async fn a_view_that_cannot_be_built_is_not_created() {
    let cluster = Cluster::with_worker(program, "2", &[]).await;
    cluster.sql("CREATE TABLE t (n INT); INSERT INTO t VALUES (0)").await;
    let create = "CREATE MATERIALIZED VIEW v AS SELECT 1 / n AS q FROM t";
    cluster.refuses(create, "cannot build materialized view 'v'").await;
    assert_eq!(cluster.sql("SHOW MATERIALIZED VIEWS").await, [""; 0]);
    cluster.write("view.sql", create);
    let ran = cluster.run(["run", "view.sql"]).await;
    assert!(ran.stderr.contains("belongs to the catalog"), "{}", ran.stderr);
}

#[tokio::test]
async fn a_script_can_read_a_view_that_it_creates_and_drops() {
    let cluster = Cluster::with_worker(program, "1", &[]).await;
    let script = "CREATE TABLE t (n INT); INSERT INTO t VALUES (1), (2);
        CREATE MATERIALIZED VIEW IF NOT EXISTS total AS SELECT SUM(n) AS n FROM t;
        SELECT n FROM total; DROP MATERIALIZED VIEW IF EXISTS TOTAL";
    assert_eq!(cluster.sql(script).await, ["3"]);
    let script = "CREATE MATERIALIZED VIEW most AS SELECT MAX(n) AS n FROM t;
        SELECT n FROM most; DROP TABLE t CASCADE";
    assert_eq!(cluster.sql(script).await, ["2"]);
    assert_eq!(cluster.sql("SELECT COUNT(*) FROM rainstorm.materialized_views").await, ["0"]);
}
