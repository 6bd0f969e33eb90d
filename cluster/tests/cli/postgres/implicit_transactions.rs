//! The statements of one message, or before one Sync, are one transaction in PostgreSQL's dialect.

use super::copy::copy_in;
use super::raw::{Raw, bind, execute, message, once, parse};
use super::server::Server as _;
use super::stored;
use super::transactions::{bank, start_waiting};

const FAILING: &str = "INSERT INTO accounts VALUES (9, -1)";
const LOGGED: &str = "SELECT id FROM log ORDER BY id";

fn log(id: u32) -> String {
    format!("INSERT INTO log VALUES ({id}, 0)")
}

fn batch(statements: &[&str]) -> Vec<Vec<u8>> {
    statements.iter().flat_map(|sql| once(sql, &[], &[])).collect()
}

/// Runs a statement, and waits for its tag without sending Sync.
async fn run_unsynced(raw: &mut Raw, sql: &str, tag: &str) {
    raw.write(&[batch(&[sql]).concat(), message(b'H', b"")].concat()).await;
    raw.until(tag).await;
}

#[tokio::test]
async fn a_failed_message_or_batch_keeps_nothing() {
    let (_server, mut first, _) = bank().await;
    first.rows(&log(1)).await;
    let state = "SELECT sum(balance), (SELECT sum(id) FROM log) FROM accounts; SHOW TimeZone";
    for earlier in [
        &*log(2),
        "UPDATE accounts SET balance = 0",
        "TRUNCATE log",
        "SET TIME ZONE 'Asia/Tokyo'",
        "CREATE TABLE IF NOT EXISTS other (id int)",
        "SELECT * FROM log",
    ] {
        for failing in [FAILING, "SELECT * FROM missing", "SAVEPOINT s"] {
            let statements = ["INSERT INTO log (id) VALUES (3)", earlier, failing];
            first.state(&statements.join(";")).await;
            assert_eq!(first.sync(&batch(&statements)).await.last().unwrap(), "ready I");
            assert_eq!(first.rows(state).await, ["300|1", "UTC"], "{statements:?}");
        }
    }
    first.state(&format!("{}; ALTER TABLE log ADD COLUMN note text; {FAILING}", log(2))).await;
    let copied = copy_in(&mut first, &format!("COPY log (id) FROM STDIN; {FAILING}"), b"4\n").await;
    assert_eq!(copied, ["G", "COPY 1", "error 23514", "ready I"]);
    assert_eq!(first.rows(LOGGED).await, ["1"]);

    first.rows("SET 'transaction.implicit' = 'false'").await;
    first.state(&format!("INSERT INTO log (id) VALUES (5); {FAILING}")).await;
    assert_eq!(first.rows(LOGGED).await, ["1", "5"]);
}

#[tokio::test]
async fn others_see_a_batch_at_its_sync_and_never_if_its_client_is_lost() {
    let (server, mut first, mut second) = bank().await;
    run_unsynced(&mut first, &log(1), "INSERT").await;
    run_unsynced(&mut first, "UPDATE accounts SET balance = 1 WHERE id = 1", "UPDATE").await;
    assert_eq!(second.rows(LOGGED).await, [""; 0]);
    assert_eq!(first.sync(&[]).await, ["ready I"]);
    assert_eq!(second.rows(LOGGED).await, ["1"]);

    let mut lost = server.raw().await;
    run_unsynced(&mut lost, "UPDATE accounts SET balance = 50 WHERE id = 1", "UPDATE").await;
    start_waiting(&mut second, "UPDATE accounts SET balance = balance + 1 RETURNING balance").await;
    drop(lost);
    assert!(second.replies().await.contains(&"row 2".to_owned()));

    // A portal that is left suspended does not keep its rows from being committed.
    let returning = "INSERT INTO log VALUES (2, 0), (3, 0) RETURNING id";
    let suspended = vec![parse("", returning, &[]), bind("p", "", false, &[]), execute("p", 1)];
    first.sync(&[suspended, batch(&[&log(4)])].concat()).await;
    assert_eq!(second.rows(LOGGED).await, ["1", "2", "3", "4"]);
}

#[tokio::test]
async fn some_statements_first_commit_those_before_them() {
    let (_server, mut first, _) = bank().await;
    first.rows("CREATE MATERIALIZED VIEW total AS SELECT count(*) FROM log").await;
    first.rows(&stored("files", "id int")).await;
    let statements = [
        "FLUSH",
        "SELECT * FROM total",
        "SELECT count + 1 FROM total",
        "CREATE MATERIALIZED VIEW copied AS SELECT * FROM log",
        "INSERT INTO files VALUES (1)",
        "CREATE TABLE snapshot AS SELECT * FROM log",
        "COMMIT",
    ];
    for (id, sql) in (1..).zip(statements) {
        assert_eq!(
            first.state(&format!("{}; {sql}; {}; {FAILING}", log(id), log(0))).await,
            "23514"
        );
        assert_eq!(first.rows("SELECT count(*) FROM log").await, [id.to_string()], "{sql}");
    }
    assert_eq!(first.rows("SELECT count(*) FROM snapshot").await, ["6"]);
    assert_eq!(first.rows(&format!("{}; SELECT * FROM total", log(8))).await, ["8"]);
}

#[tokio::test]
async fn begin_takes_over_the_statements_before_it_unless_a_query_follows() {
    let (_server, mut first, _) = bank().await;
    first.rows(&format!("{}; BEGIN; {}", log(1), log(2))).await;
    first.rows("ROLLBACK").await;
    first.rows(&format!("{}; ROLLBACK; {}", log(3), log(4))).await;
    first.state(&format!("BEGIN; {}; COMMIT; {}; {FAILING}", log(5), log(6))).await;
    first.rows(&format!("{}; BEGIN; {}; COMMIT", log(7), log(8))).await;
    let rows = first.rows(&format!("{}; BEGIN; {}; ROLLBACK; {LOGGED}", log(9), log(10))).await;
    assert_eq!(rows, ["4", "5", "7", "8", "9"]);
}

#[tokio::test]
async fn a_message_is_not_refused_for_being_a_transaction() {
    let (_server, mut first, _) = bank().await;
    let sorted = first.rows("INSERT INTO accounts VALUES (0, 7); SELECT * FROM accounts").await;
    assert_eq!(sorted, ["0|7", "1|100", "2|100", "3|100"]);

    first.rows("SET 'transaction.size-limit' = '100 kb'").await;
    let large = "INSERT INTO accounts SELECT n, 1 FROM generate_series(10, 20009) n";
    let sql =
        format!("{}; {large}; {}; UPDATE accounts SET balance = 2; {}", log(1), log(2), log(3));
    first.rows(&sql).await;
    let totals = "SELECT sum(balance), (SELECT count(*) FROM log) FROM accounts";
    assert_eq!(first.rows(totals).await, ["40008|3"]);

    let reshaped = "ALTER TABLE log DROP COLUMN amount; ALTER TABLE log ADD COLUMN other int";
    let rows = first.rows(&format!("{}; {reshaped}; SELECT * FROM log WHERE id = 4", log(4))).await;
    assert_eq!(rows, ["4|∅"]);
    first.rows(&format!("{}; DROP TABLE log PURGE; CREATE TABLE log (id int)", log(5))).await;
    assert_eq!(first.rows(LOGGED).await, [""; 0]);
}
