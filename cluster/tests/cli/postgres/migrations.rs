//! The statements that migration tools and ORMs need.

use rainstorm_testing::pause;

use super::copy::copy_in;
use super::raw::Raw;
use super::server::{Server as _, start_postgres};

/// Runs the statements of `tests/postgres/migrations.txt`.
#[tokio::test]
async fn each_kind_of_statement_has_its_answer() {
    let server = start_postgres().await;
    let (mut raw, mut wrong) = (server.raw().await, Vec::new());
    let lines = include_str!("../../../../tests/postgres/migrations.txt").lines();
    for line in lines.filter(|line| !line.is_empty() && !line.starts_with('#')) {
        let (sql, wanted) = line.split_once(" => ").unwrap_or((line, ""));
        let replies = raw.query(sql).await;
        let shown = replies.iter().filter_map(|reply| {
            let warning = reply.starts_with("warning").then_some("warning");
            reply.strip_prefix("row ").or(reply.starts_with("error").then_some(reply)).or(warning)
        });
        let answer = shown.collect::<Vec<_>>().join("; ");
        if answer != wanted {
            wrong.push(format!("{line}\n  got {answer} {:?}", raw.error.get(&'M')));
        }
    }
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));

    copy_in(&mut raw, "COPY c (v) FROM STDIN", b"copied\n").await;
    copy_in(&mut raw, "COPY old FROM STDIN", b"7\tcopied\n").await;
    let copied = "SELECT c.id > 0, old.id FROM c JOIN old USING (v) WHERE v = 'copied'";
    assert_eq!(raw.rows(copied).await, ["t|7"]);
}

/// Returns the id of the session that waits for an advisory lock.
async fn waiter(raw: &mut Raw) -> String {
    loop {
        match raw.rows("SELECT pid FROM pg_stat_activity WHERE wait_event = 'advisory'").await.pop()
        {
            Some(id) => return id,
            None => pause(20).await,
        }
    }
}

#[tokio::test]
async fn an_advisory_lock_excludes_others_until_its_session_or_transaction_ends() {
    let server = start_postgres().await;
    let (mut one, mut other) = (server.raw().await, server.raw().await);
    one.rows("SELECT pg_advisory_lock(1), pg_advisory_lock(1)").await;
    assert_eq!(
        one.rows("SELECT pg_advisory_unlock(1), pg_try_advisory_xact_lock(1)").await,
        ["t|t"]
    );
    assert_eq!(
        other.rows("SELECT pg_try_advisory_lock(1), pg_try_advisory_lock(0, 1)").await,
        ["f|t"]
    );

    other.start("SELECT pg_advisory_lock(1)").await;
    let id = waiter(&mut one).await;
    assert_eq!(one.state("SELECT pg_advisory_lock(0, 1)").await, "40P01");
    assert_eq!(one.rows(&format!("SELECT pg_cancel_backend({id})")).await, ["t"]);
    assert!(other.replies().await.contains(&"error 57014".to_owned()));

    one.rows("DISCARD ALL").await;
    one.rows("BEGIN; SELECT pg_advisory_xact_lock_shared(1)").await;
    assert_eq!(
        other.rows("SELECT pg_try_advisory_lock_shared(1), pg_try_advisory_lock(1)").await,
        ["t|f"]
    );
    one.rows("ROLLBACK").await;
    assert_eq!(other.rows("SELECT pg_try_advisory_lock(1)").await, ["t"]);
    drop(other);
    assert_eq!(one.rows("SELECT pg_advisory_lock(1), pg_advisory_lock(0, 1)").await, ["|"]);
}
