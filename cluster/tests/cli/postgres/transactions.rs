//! Transactions in PostgreSQL's dialect. `oracle` covers what one session sees.

use std::time::Duration;

use futures::future::join_all;
use rainstorm_testing::Cluster;

use super::copy::copy_in;
use super::raw::Raw;
use super::server::{Server as _, start_postgres};
use super::stored;
use crate::program;

const ACCOUNTS: &str =
    "CREATE TABLE accounts (id int PRIMARY KEY, balance int CHECK (balance >= 0));
    INSERT INTO accounts VALUES (1, 100), (2, 100), (3, 100);
    CREATE TABLE log (id int, amount int)";
const BALANCES: &str = "SELECT balance FROM accounts ORDER BY id";

pub(super) async fn bank() -> (Cluster, Raw, Raw) {
    let server = start_postgres().await;
    let (mut first, second) = (server.raw().await, server.raw().await);
    first.rows(ACCOUNTS).await;
    (server, first, second)
}

/// Starts a statement, which must not answer while another transaction stays open.
pub(super) async fn start_waiting(raw: &mut Raw, sql: &str) {
    raw.start(sql).await;
    let replies = tokio::time::timeout(Duration::from_millis(300), raw.replies()).await;
    assert!(replies.is_err(), "{sql}: {replies:?}");
}

#[tokio::test]
async fn others_and_views_see_all_changes_at_the_commit_and_none_before() {
    let (_server, mut first, mut second) = bank().await;
    first.rows("CREATE MATERIALIZED VIEW total AS SELECT sum(balance) FROM accounts").await;
    first.rows("CREATE INDEX ON accounts (balance); BEGIN").await;
    first
        .rows("UPDATE accounts SET balance = 70 WHERE id = 1; DELETE FROM accounts WHERE id = 2")
        .await;
    first.rows("INSERT INTO accounts VALUES (2, 5), (3, 1), (4, 70) ON CONFLICT (id) DO UPDATE SET balance = 0").await;
    assert_eq!(
        copy_in(&mut first, "COPY log FROM STDIN", b"1\t-30\n").await,
        ["G", "COPY 1", "ready T"]
    );
    assert_eq!(first.rows(BALANCES).await, ["70", "5", "0", "70"]);
    assert_eq!(
        first.rows("SELECT id FROM accounts WHERE balance = 70 ORDER BY id").await,
        ["1", "4"]
    );
    assert_eq!(first.rows("SELECT balance FROM accounts WHERE id = 3").await, ["0"]);
    let replies = first.query("SELECT * FROM total").await;
    assert!(
        replies[0].ends_with("lacks the changes of this transaction until it commits"),
        "{replies:?}"
    );
    let both = "SELECT sum, (SELECT count(*) FROM log) FROM total";
    assert_eq!(second.rows(both).await, ["300|0"]);
    assert_eq!(first.query("COMMIT").await, ["COMMIT", "ready I"]);
    assert_eq!(first.rows(both).await, ["145|1"]);
    assert_eq!(second.rows(BALANCES).await, ["70", "5", "0", "70"]);
}

#[tokio::test]
async fn writers_of_one_row_wait_and_those_of_other_rows_do_not() {
    let (_server, mut first, mut second) = bank().await;
    first.rows("INSERT INTO log VALUES (1, 0), (2, 0)").await;
    for (held, other, waiting, outcome) in [
        (
            "UPDATE accounts SET balance = balance + 1 WHERE id = 1",
            "UPDATE accounts SET balance = 7 WHERE id = 2",
            "UPDATE accounts SET balance = balance * 2 WHERE id = 1",
            "UPDATE 1",
        ),
        (
            "SELECT * FROM accounts WHERE id = 3 FOR UPDATE",
            BALANCES,
            "DELETE FROM accounts WHERE id = 3",
            "DELETE 1",
        ),
        (
            "INSERT INTO accounts VALUES (4, 1)",
            "INSERT INTO accounts VALUES (5, 1)",
            "INSERT INTO accounts VALUES (4, 2)",
            "error 23505",
        ),
        (
            "DELETE FROM accounts WHERE id = 5",
            BALANCES,
            "INSERT INTO accounts VALUES (5, 2)",
            "INSERT 0 1",
        ),
        (
            "DELETE FROM log WHERE id = 1",
            "UPDATE log SET amount = 1 WHERE id = 2",
            "DELETE FROM log",
            "DELETE 1",
        ),
    ] {
        first.rows(&format!("BEGIN; {held}")).await;
        second.rows(other).await;
        start_waiting(&mut second, waiting).await;
        first.rows("COMMIT").await;
        assert_eq!(second.replies().await, [outcome, "ready I"], "{waiting}");
    }
    assert_eq!(first.rows(BALANCES).await, ["202", "7", "1", "2"]);
}

#[tokio::test]
async fn a_deadlock_fails_one_transaction_and_frees_its_rows_at_once() {
    let (_server, mut first, mut second) = bank().await;
    first.rows("BEGIN; UPDATE accounts SET balance = 1 WHERE id = 1").await;
    second.rows("BEGIN; UPDATE accounts SET balance = 2 WHERE id = 2").await;
    start_waiting(&mut first, "UPDATE accounts SET balance = 1 WHERE id = 2").await;
    second.start("UPDATE accounts SET balance = 2 WHERE id = 1").await;
    let mut outcomes = [first.replies().await, second.replies().await];
    let winner = if outcomes[0][0] == "UPDATE 1" { "1" } else { "2" };
    outcomes.sort();
    assert_eq!(outcomes, [["UPDATE 1", "ready T"], ["error 40P01", "ready E"]]);
    first.rows("COMMIT").await;
    second.rows("COMMIT").await;
    assert_eq!(first.rows(BALANCES).await, [winner, winner, "100"]);
}

#[tokio::test]
async fn repeatable_read_keeps_its_moment_and_fails_on_a_changed_row() {
    let (_server, mut first, mut second) = bank().await;
    first.rows("INSERT INTO log VALUES (1, 0), (2, 0); DELETE FROM log WHERE id = 0").await;
    first.rows("CREATE MATERIALIZED VIEW total AS SELECT sum(balance) FROM accounts").await;
    for (table, column) in [("accounts", "balance"), ("log", "amount")] {
        let all = "SELECT sum, (SELECT sum(balance) FROM accounts), (SELECT sum(amount) FROM log) FROM total";
        let add = |id| format!("UPDATE {table} SET {column} = {column} + 1 WHERE id = {id}");
        let before = first.rows(all).await;
        first
            .rows("BEGIN ISOLATION LEVEL REPEATABLE READ; SELECT count(*) FROM (VALUES (1)) t")
            .await;
        second.rows(&format!("{}; FLUSH", add(1))).await;
        assert_eq!(first.rows(all).await, before);
        first.rows(&format!("{}; SAVEPOINT s", add(2))).await;
        assert_eq!(first.state(&add(1)).await, "40001");
        first.rows("ROLLBACK TO s; COMMIT").await;
    }
    assert_eq!(first.rows(BALANCES).await, ["101", "101", "100"]);
    assert_eq!(first.rows("SELECT amount FROM log").await, ["1", "1"]);
    assert_eq!(first.state("BEGIN ISOLATION LEVEL SERIALIZABLE").await, "0A000");
}

#[tokio::test]
async fn concurrent_transfers_lose_no_money() {
    let (server, mut first, _) = bank().await;
    let client = async |number: usize| {
        let (mut raw, mut committed) = (server.raw().await, 0);
        let level = ["READ COMMITTED", "REPEATABLE READ"][number % 2];
        while committed < 10 {
            let (from, to) = (1 + (number + committed) % 3, 1 + (number * committed + 1) % 3);
            let sql = format!(
                "BEGIN ISOLATION LEVEL {level};
                 UPDATE accounts SET balance = balance - 1 WHERE id = {from};
                 UPDATE accounts SET balance = balance + 1 WHERE id = {to};
                 INSERT INTO log VALUES ({from}, -1), ({to}, 1); COMMIT"
            );
            let replies = raw.query(&sql);
            match replies.await.iter().find(|it| it.starts_with("error")).map(String::as_str) {
                None => committed += 1,
                Some("error 40001" | "error 40P01") => drop(raw.rows("ROLLBACK").await),
                Some(_) => panic!("{:?}", raw.error),
            }
            assert_eq!(raw.rows("SELECT sum(balance) FROM accounts").await, ["300"]);
        }
    };
    join_all((0..4).map(client)).await;
    let logged = "SELECT 100 + sum(amount) FROM log GROUP BY id ORDER BY id";
    assert_eq!(first.rows(logged).await, first.rows(BALANCES).await);
    assert_eq!(first.rows("SELECT count(*) FROM log").await, ["80"]);
}

#[tokio::test]
async fn limits_and_disconnects_roll_back_and_free_the_rows() {
    let (server, mut first, mut second) = bank().await;
    let (take, add) =
        ("BEGIN; UPDATE accounts SET balance = 0", "UPDATE accounts SET balance = balance + 1");
    first.rows(take).await;
    assert_eq!(second.state(&format!("SET lock_timeout = '10ms'; {add}")).await, "55P03");
    drop(first);
    second.rows(&format!("RESET lock_timeout; {add}")).await;

    let mut first = server.raw().await;
    first.rows(&format!("{take}; SET LOCAL idle_in_transaction_session_timeout = 10")).await;
    second.rows(add).await;
    assert_eq!(first.query("COMMIT").await, ["error 40001", "ready I"]);

    first
        .rows("SET 'transaction.size-limit' = '100 kb'; BEGIN; INSERT INTO log VALUES (1, 1)")
        .await;
    assert_eq!(
        first.state("INSERT INTO log SELECT n, n FROM generate_series(1, 50000) n").await,
        "54000"
    );
    assert_eq!(first.query("COMMIT").await, ["ROLLBACK", "ready I"]);
    assert_eq!(
        first.rows("SELECT sum(balance), (SELECT count(*) FROM log) FROM accounts").await,
        ["306|0"]
    );
}

#[tokio::test]
async fn a_large_transaction_commits_through_files() {
    let (_server, mut first, mut second) = bank().await;
    first.rows("BEGIN; TRUNCATE accounts; INSERT INTO accounts SELECT n, 1 FROM generate_series(1, 60000) n").await;
    first.rows("ALTER TABLE accounts ADD COLUMN note text").await;
    first.rows("UPDATE accounts SET balance = 2, note = 'even' WHERE id % 2 = 0").await;
    let totals = "SELECT count(*), sum(balance), count(note) FROM accounts";
    assert_eq!(first.rows(totals).await, ["60000|90000|30000"]);
    assert_eq!(second.rows("SELECT count(*), sum(balance) FROM accounts").await, ["3|300"]);
    first.rows("COMMIT").await;
    assert_eq!(second.rows(totals).await, ["60000|90000|30000"]);
}

#[tokio::test]
async fn what_a_transaction_cannot_undo_or_see_is_refused_or_warned_of() {
    let (_server, mut first, _) = bank().await;
    let replies = first.query("BEGIN; CREATE SECRET kept AS 'x'; ROLLBACK").await;
    assert!(replies[2].starts_with("warning ROLLBACK does not undo changes of"), "{replies:?}");
    first.rows(&stored("files", "id int")).await;
    for sql in [
        "INSERT INTO files VALUES (1)",
        "TRUNCATE files",
        "INSERT INTO log VALUES (1, 1); CREATE TABLE copied AS SELECT * FROM log",
    ] {
        assert_eq!(first.state(&format!("BEGIN; {sql}")).await, "0A000", "{sql}");
        first.rows("ROLLBACK").await;
    }
}

#[tokio::test]
async fn a_transaction_does_not_continue_under_another_leader() {
    let (mut cluster, mut masters) = (Cluster::new(program), ["a", "b", "c"]);
    for name in masters {
        cluster.start_with(name, &["--pg-listen", "127.0.0.1:0", "--pg-dialect", "postgres"]).await;
    }
    let leader = cluster.settle(&masters).await;
    masters.sort_by_key(|name| *name == leader);
    cluster.start("w").await;
    let connect = async |name| Raw::connect(cluster.postgres_ports(name)[0], &[]).await;
    let (mut writing, mut committing) = (connect(masters[0]).await, connect(masters[1]).await);
    writing
        .rows("CREATE TABLE t (id serial, n int); BEGIN; INSERT INTO t (n) VALUES (1); COMMIT")
        .await;
    writing.rows("BEGIN; INSERT INTO t (n) VALUES (2)").await;
    committing.rows("BEGIN; INSERT INTO t (n) VALUES (3)").await;
    cluster.kill(&leader).await;

    assert_eq!(writing.query("INSERT INTO t (n) VALUES (4)").await, ["error 40001", "ready E"]);
    assert_eq!(committing.query("COMMIT").await, ["error 40001", "ready I"]);
    writing.rows("ROLLBACK; INSERT INTO t (n) VALUES (5)").await;
    assert_eq!(committing.rows("SELECT id > 3, n FROM t ORDER BY n").await, ["f|1", "t|5"]);
}

#[tokio::test]
async fn truncate_and_drop_wait_for_the_locks_of_other_transactions() {
    let (_server, mut first, mut second) = bank().await;
    for (sql, tag) in
        [("TRUNCATE accounts", "TRUNCATE TABLE"), ("DROP TABLE accounts PURGE", "DROP TABLE")]
    {
        first.rows("BEGIN; INSERT INTO accounts VALUES (7, 1)").await;
        second.rows("SET lock_timeout = '50ms'").await;
        assert_eq!(second.state(sql).await, "55P03");
        second.rows("RESET lock_timeout").await;
        start_waiting(&mut second, sql).await;
        first.rows("COMMIT").await;
        assert_eq!(second.replies().await, [tag, "ready I"]);
    }
    first.rows("BEGIN; INSERT INTO log VALUES (1, 1); DELETE FROM log; DROP TABLE log PURGE").await;
}
