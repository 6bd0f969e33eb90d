//! The conflicts of REPEATABLE READ, and the locks of whole tables.

use super::copy::copy_in;
use super::server::Server as _;
use super::transactions::{bank, start_waiting};

const SNAPSHOT: &str = "BEGIN ISOLATION LEVEL REPEATABLE READ; SELECT count(*) FROM log";

#[tokio::test]
async fn repeatable_read_fails_on_a_written_row_whatever_its_values_are() {
    let (_server, mut first, mut second) = bank().await;
    first.rows("CREATE TABLE loose (id int PRIMARY KEY NOT ENFORCED, n int)").await;
    first
        .rows("INSERT INTO log VALUES (1, 100), (2, 100); INSERT INTO loose SELECT * FROM log")
        .await;
    for (table, column) in [("accounts", "balance"), ("log", "amount"), ("loose", "n")] {
        let touch = |id| format!("UPDATE {table} SET {column} = {column} WHERE id = {id}");
        let (delete, insert) = (
            format!("DELETE FROM {table} WHERE id = 1"),
            format!("INSERT INTO {table} VALUES (1, 100)"),
        );
        let truncate = format!("TRUNCATE {table}");
        let lock = format!("BEGIN; SELECT * FROM {table} FOR UPDATE; COMMIT");
        for (others, conflicts) in [
            (vec![touch(1)], true),
            (vec![format!("BEGIN; {}; COMMIT", touch(1))], true),
            (vec![delete, insert.clone()], true),
            (vec![touch(2)], false),
            (vec![format!("BEGIN; {}; ROLLBACK", touch(1))], false),
            (vec![format!("BEGIN; SAVEPOINT s; {}; ROLLBACK TO s; COMMIT", touch(1))], false),
            (vec![lock], false),
            (vec![format!("INSERT OVERWRITE {table} SELECT * FROM {table}")], true),
            (vec![truncate, insert], true),
        ] {
            first.rows(SNAPSHOT).await;
            for sql in &others {
                second.rows(sql).await;
            }
            let expected = if conflicts { "error 40001" } else { "UPDATE 1" };
            assert_eq!(first.query(&touch(1)).await[0], expected, "{others:?}");
            first.rows("ROLLBACK").await;
        }
    }
}

#[tokio::test]
async fn a_copy_conflicts_only_through_the_keys_that_it_replaces() {
    let (_server, mut first, mut second) = bank().await;
    first.rows("CREATE TABLE loose (id int PRIMARY KEY NOT ENFORCED, n int)").await;
    first.rows("INSERT INTO log VALUES (1, 0), (2, 0); INSERT INTO loose SELECT * FROM log").await;
    first.rows(SNAPSHOT).await;
    first.rows("DELETE FROM log WHERE id = 2; DELETE FROM loose WHERE id = 2").await;
    for table in ["log", "loose"] {
        copy_in(&mut second, &format!("COPY {table} FROM STDIN"), b"1\t0\n").await;
    }
    first.rows("DELETE FROM log WHERE id = 1; SAVEPOINT s").await;
    assert_eq!(first.state("DELETE FROM loose WHERE id = 1").await, "40001");
    first.rows("ROLLBACK TO s; COMMIT").await;
    assert_eq!(first.rows("SELECT id FROM log UNION ALL SELECT id FROM loose").await, ["1", "1"]);
}

#[tokio::test]
async fn on_conflict_fails_on_a_row_that_the_snapshot_lacks() {
    let (_server, mut first, mut second) = bank().await;
    for (id, action) in [(4, "NOTHING"), (5, "UPDATE SET balance = 0")] {
        first.rows(SNAPSHOT).await;
        second.rows(&format!("INSERT INTO accounts VALUES ({id}, 1)")).await;
        let upsert =
            |id| format!("INSERT INTO accounts VALUES ({id}, 1) ON CONFLICT (id) DO {action}");
        first.rows(&format!("{}; {}; {}", upsert(1), upsert(9), upsert(9))).await;
        assert_eq!(first.state(&upsert(id)).await, "40001");
        first.rows("ROLLBACK").await;
    }
}

#[tokio::test]
async fn two_reloads_leave_each_row_once() {
    let (_server, mut first, mut second) = bank().await;
    let reload = "TRUNCATE log; INSERT INTO log VALUES (1, 0), (2, 0)";
    for begin in ["BEGIN", SNAPSHOT] {
        first.rows("TRUNCATE log").await;
        second.rows(begin).await;
        first.rows(&format!("{begin}; {reload}")).await;
        start_waiting(&mut second, reload).await;
        first.rows("COMMIT").await;
        assert_eq!(second.replies().await, ["TRUNCATE TABLE", "INSERT 0 2", "ready T"]);
        second.rows("COMMIT").await;
        assert_eq!(first.rows("SELECT id FROM log ORDER BY id").await, ["1", "2"]);
    }
}

#[tokio::test]
async fn a_locked_table_stops_every_writer_and_no_reader() {
    let (_server, mut first, mut second) = bank().await;
    second.rows("INSERT INTO log VALUES (1, 0)").await;
    second.rows("SET lock_timeout = '20ms'").await;
    for lock in ["TRUNCATE log", "LOCK log", "LOCK TABLE ONLY accounts, public.log * IN SHARE MODE"]
    {
        first.rows(&format!("BEGIN; {lock}")).await;
        assert_eq!(second.rows("SELECT id FROM log").await, ["1"]);
        for sql in [
            "INSERT INTO log VALUES (1, 0)",
            "DELETE FROM log WHERE id = 7",
            "INSERT OVERWRITE log VALUES (2, 0)",
            "TRUNCATE log",
            "DROP TABLE log",
        ] {
            assert_eq!(second.state(sql).await, "55P03", "{lock}: {sql}");
        }
        let copied = copy_in(&mut second, "COPY log FROM STDIN", b"2\t0\n").await;
        assert_eq!(copied, ["G", "error 55P03", "ready I"]);
        first.rows("ROLLBACK").await;
    }
    first.rows("BEGIN; INSERT INTO log VALUES (2, 0)").await;
    assert_eq!(second.state("TRUNCATE log").await, "55P03");
    assert_eq!(second.state("LOCK TABLE log").await, "25P01");
}

#[tokio::test]
async fn lock_modes_conflict_as_in_postgres() {
    let (_server, mut first, mut second) = bank().await;
    let modes = [
        ("ROW SHARE", ".....XX"),
        ("ROW EXCLUSIVE", "...XXXX"),
        ("SHARE UPDATE EXCLUSIVE", "..XXXXX"),
        ("SHARE", ".XX.XXX"),
        ("SHARE ROW EXCLUSIVE", ".XXXXXX"),
        ("EXCLUSIVE", "XXXXXXX"),
        ("ACCESS EXCLUSIVE", "XXXXXXX"),
    ];
    for (held, conflicts) in modes {
        first.rows(&format!("BEGIN; LOCK TABLE log IN {held} MODE")).await;
        for ((wanted, _), conflict) in modes.iter().zip(conflicts.chars()) {
            let replies = second.query(&format!("BEGIN; LOCK log IN {wanted} MODE NOWAIT")).await;
            let expected = if conflict == 'X' { "error 55P03" } else { "LOCK TABLE" };
            assert_eq!(replies[1], expected, "{held}, {wanted}");
            second.rows("ROLLBACK").await;
        }
        first.rows("ROLLBACK").await;
    }
}

#[tokio::test]
async fn table_locks_deadlock_with_row_locks_and_end_at_a_savepoint() {
    let (server, mut first, mut second) = bank().await;
    first.rows("BEGIN; SAVEPOINT s; LOCK log").await;
    second.rows("BEGIN; DELETE FROM accounts WHERE id = 1").await;
    start_waiting(&mut second, "INSERT INTO log VALUES (1, 0)").await;
    first.start("DELETE FROM accounts WHERE id = 1").await;
    assert_eq!(first.replies().await, ["error 40P01", "ready E"]);
    assert_eq!(second.replies().await, ["INSERT 0 1", "ready T"]);
    second.rows("COMMIT").await;
    first.rows("ROLLBACK TO s; LOCK log; ROLLBACK TO s").await;
    server.raw().await.rows("BEGIN; LOCK log NOWAIT").await;
}

#[tokio::test]
async fn sessions_that_queue_for_a_row_with_a_unique_value_do_not_deadlock() {
    const ADD: &str = "UPDATE wallets SET coins = coins + 1 WHERE id = 1";
    let (server, mut first, mut second) = bank().await;
    let mut third = server.raw().await;
    first.rows("CREATE TABLE wallets (id int PRIMARY KEY, label text UNIQUE, coins int)").await;
    first.rows("INSERT INTO wallets VALUES (1, 'main', 0)").await;
    first.rows(&format!("BEGIN; {ADD}")).await;
    second.rows("BEGIN").await;
    start_waiting(&mut second, "SELECT coins FROM wallets WHERE id = 1 FOR UPDATE").await;
    start_waiting(&mut third, ADD).await;
    first.rows("COMMIT").await;
    assert_eq!(second.replies().await.last().map(String::as_str), Some("ready T"));
    second.rows(&format!("{ADD}; COMMIT")).await;
    assert_eq!(third.replies().await, ["UPDATE 1", "ready I"]);
    assert_eq!(first.rows("SELECT coins FROM wallets").await, ["3"]);
}
