//! Cursors, and statements over unbounded input.

use rainstorm_testing::pause;

use super::raw::Raw;
use super::server::{Server as _, start};
use super::{TICKS, stored};

#[tokio::test]
async fn an_unbounded_select_is_refused_with_a_hint_unless_it_has_a_limit() {
    let server = start(&[]).await;
    let mut raw = server.raw().await;
    raw.rows(TICKS).await;
    assert_eq!(raw.state("SELECT n FROM ticks").await, "0A000");
    assert!(raw.error[&'H'].contains("COPY (query) TO STDOUT"), "{:?}", raw.error);
    assert_eq!(raw.rows("SELECT n FROM ticks LIMIT 2").await, ["1", "2"]);
    server.running_jobs(0).await;
}

#[tokio::test]
async fn a_cursor_returns_the_rows_that_are_fetched() {
    let server = start(&[]).await;
    let mut raw = server.raw().await;
    raw.rows(&format!("{TICKS}; BEGIN; DECLARE c NO SCROLL CURSOR FOR SELECT n FROM ticks")).await;
    let fetched = raw.query("FETCH FORWARD 2 FROM C").await;
    assert_eq!(fetched, ["columns n:20", "row 1", "row 2", "FETCH 2", "ready T"]);
    assert_eq!(raw.state("FETCH ALL c").await, "0A000");
    assert_eq!(raw.rows("FETCH c").await, ["3"]);
    assert_eq!(raw.state("DECLARE c CURSOR FOR SELECT 1").await, "42P03");

    raw.rows("DECLARE held CURSOR WITH HOLD FOR VALUES (1), (2), (3); COMMIT").await;
    assert_eq!(raw.state("FETCH c").await, "34000");
    server.running_jobs(0).await;
    assert_eq!(raw.rows("FETCH NEXT IN held; FETCH 5 held; FETCH ALL held").await, ["1", "2", "3"]);
    assert_eq!(raw.state("CLOSE held; FETCH held").await, "34000");

    for number in 0..16 {
        raw.rows(&format!("DECLARE c{number} CURSOR FOR SELECT 1")).await;
    }
    assert_eq!(raw.state("DECLARE more CURSOR FOR SELECT 1").await, "54000");
    raw.rows("CLOSE ALL; DECLARE more CURSOR FOR SELECT 1").await;
}

#[tokio::test]
async fn copy_sends_changes_as_they_happen_until_it_is_cancelled() {
    let server = start(&[]).await;
    let mut raw = server.raw().await;
    raw.rows(TICKS).await;
    raw.start("COPY (SELECT SUM(n) AS s FROM ticks GROUP BY n > 0) TO STDOUT (FORMAT csv, HEADER)")
        .await;
    let mut replies = Vec::new();
    while !replies.last().is_some_and(|last: &String| last.ends_with(",6\n")) {
        replies.extend(raw.until("data").await);
    }
    replies.retain(|reply| !reply.starts_with("warning"));
    assert_eq!(replies[..2], ["H", "data op,s\n"]);
    assert!(replies[2].starts_with("data +I,"), "{replies:?}");
    Raw::cancel(server.port(), &raw.key).await;
    assert_eq!(raw.replies().await, ["error 57014", "ready I"]);
    server.running_jobs(0).await;
}

#[tokio::test]
async fn an_unbounded_insert_is_a_job_that_outlives_its_session() {
    let server = start(&[]).await;
    let mut raw = server.raw().await;
    raw.rows(&format!(
        "{TICKS}; {}; SET 'execution.checkpointing.interval' = '100 ms';
         CREATE TEMPORARY FUNCTION twice(n BIGINT) RETURNS BIGINT RETURN 2 * n;
         CREATE TEMPORARY VIEW doubled AS SELECT twice(n) AS n, '${{X}}' AS s FROM ticks",
        stored("t", "n BIGINT, s STRING")
    ))
    .await;
    // A directory without files cannot be read.
    raw.rows("INSERT INTO t VALUES (0, '')").await;
    let job = raw.rows("INSERT INTO t SELECT * FROM doubled").await.remove(0);
    assert_eq!(raw.state("CREATE TABLE u AS SELECT * FROM ticks").await, "0A000");
    drop(raw);

    let mut raw = server.raw().await;
    while raw.rows("SELECT SUM(n), MAX(s) FROM t").await != ["12|${X}"] {
        pause(20).await;
    }
    server.running_jobs(1).await;
    assert_eq!(raw.query(&format!("STOP JOB '{job}'")).await, ["STOP JOB", "ready I"]);
    server.running_jobs(0).await;
    assert_eq!(raw.state(&format!("STOP JOB '{job}'")).await, "55000");
}
