//! The objects and jobs that writers own.

use std::pin::pin;

use bytes::Bytes;
use futures::SinkExt as _;
use rainstorm_testing::eventually;
use tokio_postgres::error::SqlState;

use super::{TICKS, command_of, denied, error_of, log_in, logged, restart, rows, with_users};

#[tokio::test]
async fn a_writer_changes_only_its_own_objects_even_after_a_restart() {
    let cluster = with_users("CREATE TABLE theirs AS SELECT 1 AS n").await;
    let created = "CREATE TABLE first AS SELECT 1 AS n; ALTER TABLE first RENAME TO own;
        CREATE VIEW seen AS SELECT * FROM own; CREATE VIEW taken AS SELECT 1 AS n;
        CREATE FUNCTION twice(x INT) RETURNS INT RETURN 2 * x";
    rows(&log_in(&cluster, "wes").await, created).await;
    logged(&cluster, &["DDL", "user=wes", "relation own created"]).await;
    cluster.csv("ALTER TABLE own ADD m INT; CREATE OR REPLACE VIEW taken AS SELECT 2 AS n").await;

    let cluster = restart(cluster).await;
    let (wes, win) = (log_in(&cluster, "wes").await, log_in(&cluster, "win").await);
    let changes = [
        "INSERT INTO own (n) VALUES (2)",
        "INSERT OVERWRITE OWN (n) VALUES (3)",
        "ALTER TABLE own SET ('retention' = '1 d')",
        "ALTER TABLE own COMPACT",
        "TRUNCATE TABLE own",
        "CREATE OR REPLACE VIEW seen AS SELECT 2 AS n",
        "CREATE OR REPLACE FUNCTION twice(x INT) RETURNS INT RETURN x + x",
        "CREATE VIEW `SEEN` AS SELECT 2 AS n",
        "CREATE TEMPORARY VIEW own AS SELECT 2 AS n; DROP VIEW own",
        "CREATE OR REPLACE TABLE own AS SELECT 4 AS n",
        "DROP FUNCTION twice",
        "DROP VIEW seen",
        "DROP TABLE own",
    ];
    denied(&win, "user 'win' does not own", &changes).await;
    assert_eq!(rows(&win, "SELECT twice(n) FROM seen").await, ["2"]);
    let of_admins = ["INSERT INTO theirs VALUES (2)", "DROP TABLE theirs", "DROP VIEW taken"];
    denied(&wes, "user 'wes' does not own", &of_admins).await;
    rows(&wes, &changes.join(";")).await;
    let quoted = r"CREATE FUNCTION f() RETURNS STRING RETURN 'a\''b'; SELECT f()";
    assert_eq!(rows(&wes, quoted).await, [r"a\'b"]);
    // The name is free again.
    rows(&win, "CREATE TABLE own AS SELECT 5 AS n").await;
    denied(&wes, "does not own", &["DROP TABLE own", "DROP TABLE own PURGE"]).await;
    let copied = "CREATE TABLE copied LIKE own (EXCLUDING OPTIONS); INSERT INTO copied VALUES (6);
        SELECT * FROM copied; DROP TABLE copied PURGE";
    assert_eq!(rows(&wes, copied).await, ["6"]);

    cluster.csv("DROP USER win; CREATE USER win PASSWORD 'win-hunter2' ROLE writer").await;
    denied(&log_in(&cluster, "win").await, "does not own", &["DROP TABLE own"]).await;
    rows(&log_in(&cluster, "ada").await, "DROP TABLE own").await;
}

#[tokio::test]
async fn a_writer_changes_only_its_own_jobs_even_after_a_restart() {
    let cluster = with_users(TICKS).await;
    let start = |name: &str| {
        format!(
            "CREATE TABLE {name}_out (n INT) WITH ('connector' = 'blackhole');
             CREATE TEMPORARY VIEW numbers AS SELECT n FROM ticks;
             SET 'pipeline.name' = '{name}'; INSERT INTO {name}_out SELECT n FROM numbers"
        )
    };
    for name in ["ada", "wes"] {
        assert_eq!(rows(&log_in(&cluster, name).await, &start(name)).await, [name]);
    }
    let cluster = restart(cluster).await;
    let (wes, win) = (log_in(&cluster, "wes").await, log_in(&cluster, "win").await);
    eventually("both jobs have resumed", async || {
        let jobs =
            "SELECT name FROM rainstorm.jobs WHERE state = 'running' AND name IN ('ada', 'wes')";
        let is_running = rows(&win, jobs).await.len() == 2;
        (is_running && cluster.run(["savepoint", "wes"]).await.code == Some(0)).then_some(())
    })
    .await;
    denied(&wes, "does not own job ada", &["STOP JOB 'ada'"]).await;
    let changes = ["ALTER JOB wes SET PARALLELISM = 1", "STOP JOB 'wes'"];
    denied(&win, "user 'win' does not own job wes", &changes).await;
    rows(&wes, &changes.join(";")).await;

    // The name of a stopped job still has its checkpoints.
    rows(&win, "CREATE TABLE hole (n INT) WITH ('connector' = 'blackhole')").await;
    denied(
        &win,
        "does not own job wes",
        &["SET 'pipeline.name' = 'wes'; INSERT INTO hole VALUES (1)"],
    )
    .await;
    let twice = "CREATE TABLE own (n INT); SET 'pipeline.name' = 'win';
        INSERT INTO own VALUES (1); INSERT INTO hole SELECT n FROM own";
    assert_eq!(command_of(&cluster, "win", &["sql", "-c", twice]).await.code, Some(0));

    let listed = async |name: &str| {
        let mut jobs = rows(&win, "SHOW JOBS").await;
        jobs.retain(|job| job.starts_with(&format!("{name},")));
        jobs.first().map(|job| job.rsplit(',').next().unwrap().to_owned())
    };
    for name in ["ada", "wes", "win"] {
        assert_eq!(listed(name).await.as_deref(), Some(name));
    }
    denied(&win, "does not own job", &["DROP JOB wes", "DROP JOB IF EXISTS 'ada'"]).await;
    logged(&cluster, &["a request was refused", "user=win", "does not own job ada"]).await;
    let ada = log_in(&cluster, "ada").await;
    for (sql, words) in [
        ("DROP JOB ada", "is running: stop it first"),
        ("DROP JOB 'win-2'", "is a step of the script win"),
        ("DROP JOB ''", "there is no job"),
        ("DROP JOB '../catalog'", "invalid job name"),
    ] {
        let error = error_of(ada.batch_execute(sql).await, sql);
        assert!(error.message().contains(words), "{sql}: {error}");
    }
    assert_eq!(cluster.run(["fs", "put", "staff.csv", "/jobs/win/a.csv"]).await.code, Some(0));
    assert_eq!(command_of(&cluster, "win", &["jobs", "remove", "win"]).await.code, Some(0));
    rows(&ada, "DROP JOB wes; DROP JOB IF EXISTS wes; STOP JOB ada; DROP JOB ada").await;
    for name in ["ada", "wes", "win"] {
        assert_eq!(listed(name).await, None);
    }
    let files = cluster.run(["fs", "ls", "-r", "/jobs"]).await.stdout;
    assert!(files.contains("a.csv") && !files.contains("_record"), "{files}");
    rows(&win, "SET 'pipeline.name' = 'wes'; INSERT INTO hole VALUES (1)").await;
}

#[tokio::test]
async fn copy_and_lookups_run_with_the_rights_of_their_user() {
    let cluster = with_users(
        "CREATE TABLE t (n INT); INSERT INTO t VALUES (1);
         CREATE MATERIALIZED VIEW v AS SELECT n, COUNT(*) AS c FROM t GROUP BY n",
    )
    .await;
    let win = log_in(&cluster, "win").await;
    rows(&win, "CREATE TABLE own (s STRING)").await;
    let mut sink = pin!(win.copy_in("COPY own FROM STDIN").await.unwrap());
    sink.send(Bytes::from(format!("{}\n", "x".repeat(999)).repeat(2000))).await.unwrap();
    assert_eq!(sink.finish().await.unwrap(), 2000);
    for user in ["rae", "wes"] {
        let client = log_in(&cluster, user).await;
        let copied = async {
            let mut sink = pin!(client.copy_in("COPY t FROM STDIN").await?);
            sink.send(Bytes::from_static(b"1\n")).await?;
            sink.finish().await
        };
        assert_eq!(*error_of(copied.await, user).code(), SqlState::INSUFFICIENT_PRIVILEGE);
        // The driver sends a second Sync after a refused COPY, and is confused by its answer.
        let client = log_in(&cluster, user).await;
        let lookup = "SELECT c FROM v WHERE n = 1";
        let repeated = format!("{lookup}; SELECT 2; SELECT 2; SELECT 3; SELECT 2");
        assert_eq!(rows(&client, &repeated).await, ["1", "2", "2", "3", "2"]);
        cluster.csv(&format!("DROP USER {user}")).await;
        for sql in [lookup, "SELECT 2"] {
            let error = error_of(client.batch_execute(sql).await, sql);
            assert_eq!(*error.code(), SqlState::INVALID_AUTHORIZATION_SPECIFICATION);
        }
    }
}

#[tokio::test]
async fn temporary_tables_dropped_tables_and_statistics_are_a_users_own() {
    let cluster = with_users("").await;
    let wes = log_in(&cluster, "wes").await;
    let win = log_in(&cluster, "win").await;
    rows(&wes, "CREATE TEMPORARY TABLE work (n INT PRIMARY KEY); INSERT INTO work VALUES (1), (2)")
        .await;
    rows(
        &wes,
        "CREATE TABLE kept AS SELECT * FROM work; GRANT INSERT ON kept TO win; DROP TABLE kept",
    )
    .await;
    let create = rows(&wes, "SHOW CREATE TABLE work").await.concat();
    denied(&win, "only admins may name a path", &[&create]).await;
    denied(&wes, "only admins may name a path", &[&create.replace("TEMPORARY ", "")]).await;
    denied(&win, "is not an admin", &["SELECT pg_stat_statements_reset()"]).await;
    assert!(win.batch_execute("UNDROP TABLE kept").await.is_err());
    cluster.sql("UNDROP TABLE kept").await;
    rows(&win, "INSERT INTO kept VALUES (3)").await;
    rows(&wes, "DELETE FROM kept WHERE n = 1").await;
    assert_eq!(rows(&wes, "SELECT SUM(n) FROM kept").await, ["5"]);
    let seen = "SELECT query FROM pg_stat_statements WHERE query LIKE '%kept%'";
    assert_eq!(rows(&win, seen).await, ["INSERT INTO kept VALUES ($1)"]);
}
