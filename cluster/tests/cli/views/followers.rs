//! Jobs that follow tables and views.

use rainstorm_testing::Cluster;

use crate::program;

const FOLLOW: &str = "/*+ OPTIONS('source.monitor-interval' = '50 ms') */";

async fn submit(cluster: &Cluster, inserts: &str, flags: &[&str]) {
    let script = format!("SET 'execution.checkpointing.interval' = '100 ms'; {inserts}");
    cluster.write("job.sql", &script);
    let arguments = [&["submit", "job.sql", "--name", "follower"], flags].concat();
    cluster.run(arguments).await.success().unwrap();
}

#[tokio::test]
async fn a_job_sees_every_kind_of_change_also_while_it_is_stopped() {
    let mut cluster = Cluster::with_worker(program, "2", &[]).await;
    let create = "CREATE TABLE keyed (k INT PRIMARY KEY, n INT); CREATE TABLE plain (k INT, n INT);
        INSERT INTO keyed VALUES (1, 1), (2, 2); INSERT INTO plain VALUES (1, 10), (1, 10), (2, 20);
        CREATE MATERIALIZED VIEW v AS SELECT k, 100 * n AS n FROM plain;
        CREATE TABLE sums (k INT PRIMARY KEY NOT ENFORCED, n BIGINT)";
    cluster.sql(create).await;
    let job = format!(
        "INSERT INTO sums SELECT k, SUM(n) FROM (SELECT k, n FROM keyed {FOLLOW}
        UNION ALL SELECT k, n FROM plain {FOLLOW} UNION ALL SELECT k, n FROM v {FOLLOW}) GROUP BY k"
    );
    submit(&cluster, &job, &[]).await;
    let sums = "SELECT * FROM sums";
    cluster.shows(sums, &["1,2021", "2,2022"]).await;
    for (change, rows) in [
        ("UPDATE keyed SET n = 3 WHERE k = 1", &["1,2023", "2,2022"][..]),
        ("DELETE FROM plain WHERE k = 2", &["1,2023", "2,2"]),
        ("ALTER JOB follower SET PARALLELISM = 1; TRUNCATE keyed", &["1,2020"]),
        ("REFRESH MATERIALIZED VIEW v; UPDATE plain SET n = 30", &["1,6060"]),
        ("CREATE OR REPLACE MATERIALIZED VIEW v AS SELECT k, 10 * n AS n FROM plain", &["1,660"]),
    ] {
        let ran = cluster.attempt(change).await;
        assert!(ran.code == Some(0) && !ran.stderr.contains("follows"), "{change}: {}", ran.stderr);
        cluster.shows(sums, rows).await;
    }

    let changes = "STOP JOB 'follower'; TRUNCATE plain; INSERT INTO plain VALUES (3, 1);
        REFRESH MATERIALIZED VIEW v; INSERT OVERWRITE keyed VALUES (4, 4)";
    cluster.sql(changes).await;
    cluster.kill("m").await;
    cluster.start("m").await;
    submit(&cluster, &job, &["--restore"]).await;
    cluster.shows(sums, &["3,11", "4,4"]).await;
}

#[tokio::test]
async fn only_a_job_that_needs_append_only_input_follows_files() {
    let cluster = Cluster::local(program, &[]).await;
    let create = "CREATE TABLE t (n INT, ts TIMESTAMP(3), WATERMARK FOR ts AS ts);
        CREATE TABLE fixed (n INT) APPEND ONLY; CREATE TABLE changed (n INT);
        CREATE TABLE appended (n BIGINT); CREATE TABLE upserted (n BIGINT PRIMARY KEY NOT ENFORCED);
        DELETE FROM changed";
    cluster.sql(create).await;
    let windows = format!(
        "SELECT COUNT(*) FROM TABLE(TUMBLE((SELECT * FROM t {FOLLOW}), DESCRIPTOR(ts),
        INTERVAL '1' HOUR)) GROUP BY window_start, window_end"
    );
    for (statement, has_retractions) in [
        (format!("INSERT INTO upserted SELECT n FROM t {FOLLOW}"), true),
        (format!("SELECT SUM(n) FROM t {FOLLOW}"), true),
        (format!("SELECT n FROM changed {FOLLOW}"), true),
        (format!("INSERT INTO appended SELECT n FROM t {FOLLOW}"), false),
        (format!("INSERT INTO upserted SELECT n FROM fixed {FOLLOW}"), false),
        (format!("INSERT INTO upserted SELECT n FROM t {FOLLOW} LIMIT 1"), false),
        (format!("INSERT INTO upserted {windows}"), false),
        (format!("SELECT n FROM t {FOLLOW}"), false),
    ] {
        let plan = cluster.csv(&format!("EXPLAIN {statement}")).await;
        let scan = plan.lines().find(|line| line.contains("Scan")).unwrap();
        assert_eq!(scan.contains("updating"), has_retractions, "{statement}: {plan}");
    }
}

#[tokio::test]
async fn a_job_stops_if_its_view_gets_another_key() {
    let cluster = Cluster::with_worker(program, "2", &[]).await;
    let create = "CREATE TABLE t (k INT, n INT); INSERT INTO t VALUES (1, 1), (1, 2);
        CREATE MATERIALIZED VIEW v AS SELECT k, MAX(n) AS n FROM t GROUP BY k;
        CREATE TABLE copy (k INT PRIMARY KEY NOT ENFORCED, n INT)";
    cluster.sql(create).await;
    submit(&cluster, &format!("INSERT INTO copy SELECT * FROM v {FOLLOW}"), &[]).await;
    cluster.shows("SELECT * FROM copy", &["1,2"]).await;
    cluster
        .sql("CREATE OR REPLACE MATERIALIZED VIEW v AS SELECT MAX(k) k, n FROM t GROUP BY n")
        .await;
    let failed = "SELECT name FROM rainstorm.jobs WHERE error LIKE '%the key has changed%'";
    cluster.shows(failed, &["follower"]).await;
    assert_eq!(cluster.sql("SELECT * FROM copy").await, ["1,2"]);
}

#[tokio::test]
async fn a_table_that_is_always_followed_can_be_changed_and_warns_of_what_its_job_loses() {
    let cluster = Cluster::with_worker(program, "2", &[]).await;
    let create = "CREATE TABLE t (k INT, n INT) WITH ('source.monitor-interval' = '50 ms');
        CREATE TABLE copy (k INT PRIMARY KEY NOT ENFORCED, n INT); INSERT INTO t VALUES (1, 1), (2, 2)";
    cluster.sql(create).await;
    submit(&cluster, "INSERT INTO copy SELECT * FROM t", &[]).await;
    cluster.shows("SELECT * FROM copy", &["1,1", "2,2"]).await;
    cluster.sql("UPDATE t SET n = 5 WHERE k = 1; DELETE FROM t WHERE k = 2").await;
    cluster.shows("SELECT * FROM copy", &["1,5"]).await;
    for (statement, warning) in [
        ("ALTER TABLE t DROP n", "job follower follows table 't', and reads NULL in column 'n'"),
        ("DROP TABLE t", "job follower follows table 't', and gets no further changes"),
    ] {
        let said = cluster.attempt(statement).await.stderr;
        assert!(said.contains(warning), "{statement}: {said}");
    }
}

#[tokio::test]
async fn a_compaction_waits_until_a_temporal_join_has_read_every_version() {
    let cluster = Cluster::with_worker(program, "2", &[]).await;
    let time = "ts TIMESTAMP(3), WATERMARK FOR ts AS ts";
    let create = format!(
        "CREATE TABLE rates (k INT PRIMARY KEY, rate INT, {time}); CREATE TABLE paid (k INT, {time});
        CREATE MATERIALIZED VIEW v FRESHNESS = INTERVAL '1' HOUR AS
        SELECT rate FROM paid LEFT JOIN rates FOR SYSTEM_TIME AS OF paid.ts r ON paid.k = r.k;
        INSERT INTO rates VALUES (1, 1, '2026-01-01')"
    );
    cluster.sql(&create).await;
    let update = |day| format!("UPDATE rates SET rate = {day}, ts = '2026-01-0{day}';");
    let compact = "ALTER TABLE rates COMPACT";
    cluster.sql(&format!("{} {} {compact}", update(3), update(5))).await;
    cluster.sql(&format!("ALTER MATERIALIZED VIEW v SUSPEND; {} {}", update(7), update(9))).await;
    cluster.refuses(compact, "view 'v' has not read all versions").await;
    let script = "ALTER MATERIALIZED VIEW v RESUME; INSERT INTO paid VALUES (1, '2026-01-02'),
        (1, '2026-01-04'), (1, '2026-01-06'), (1, '2026-01-08'), (1, '2026-01-10'); SELECT * FROM v";
    assert_eq!(cluster.sql(script).await, ["1", "3", "5", "7"]);
    let query = "SELECT rate FROM paid JOIN rates FOR SYSTEM_TIME AS OF paid.ts r ON paid.k = r.k";
    for statement in [query, "REFRESH MATERIALIZED VIEW v"] {
        let said = cluster.attempt(statement).await.stderr;
        assert!(said.contains("table 'rates' has been compacted"), "{statement}: {said}");
    }
}
