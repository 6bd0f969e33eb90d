//! PREPARE, and writes in WITH, in the extended protocol and beside other sessions. `oracle` covers what one
//! session sees in the simple protocol.

use std::time::Duration;

use futures::future::join_all;

use super::raw::{bind, describe, execute, once, parse};
use super::server::{Server as _, start, start_postgres};

const TABLES: &str = "CREATE TABLE queue (id int PRIMARY KEY, tries int);
    CREATE TABLE done (id int, tries int);
    INSERT INTO queue VALUES (1, 0), (2, 0)";

#[tokio::test]
async fn sql_and_the_protocol_share_their_prepared_statements() {
    let server = start(&[]).await;
    let mut raw = server.raw().await;
    raw.rows(TABLES).await;
    let prepare = "PREPARE find (bigint) AS SELECT id FROM queue WHERE id > $1 AND tries = $2";
    assert_eq!(raw.sync(&once(prepare, &[], &[])).await, ["1", "2", "PREPARE", "ready I"]);
    let described = raw.sync(&[describe('S', "find")]).await;
    assert_eq!(described, ["parameters 20|23", "columns id:23", "ready I"]);
    let [parsed, bound, executed] = once("EXECUTE find(1, 0)", &[], &[]);
    let replies = raw.sync(&[parsed, bound, describe('P', ""), executed]).await;
    assert_eq!(replies[2..], ["columns id:23", "row 2", "SELECT 1", "ready I"]);

    raw.sync(&[parse("remove", "DELETE FROM queue WHERE id = $1", &[])]).await;
    assert_eq!(raw.rows("EXPLAIN EXECUTE remove(1)").await[0], "== write ==");
    assert_eq!(raw.query("EXECUTE remove(1)").await, ["DELETE 1", "ready I"]);
    assert_eq!(raw.state("PREPARE remove AS SELECT 1").await, "42P05");
}

#[tokio::test]
async fn an_execute_is_part_of_the_transaction_of_its_message() {
    let server = start_postgres().await;
    let mut raw = server.raw().await;
    raw.rows(TABLES).await;
    raw.rows("PREPARE add AS INSERT INTO queue VALUES ($1, 0)").await;
    assert_eq!(raw.state("EXECUTE add(3); EXECUTE add(1)").await, "23505");
    let emptied = "WITH gone AS (DELETE FROM queue) SELECT 1; EXECUTE add(NULL)";
    assert_eq!(raw.state(emptied).await, "23502");
    assert_eq!(raw.rows("SELECT id FROM queue ORDER BY id").await, ["1", "2"]);
}

#[tokio::test]
async fn describing_a_writing_with_infers_its_parameters_and_changes_nothing() {
    let server = start_postgres().await;
    let mut raw = server.raw().await;
    raw.rows(TABLES).await;
    let sql =
        "WITH added AS (INSERT INTO queue VALUES ($1, (SELECT max(id) FROM queue WHERE id < $2))
        RETURNING *) SELECT tries FROM added WHERE id > $3";
    let replies = raw.sync(&[parse("add", sql, &[]), describe('S', "add")]).await;
    assert_eq!(replies[1..], ["parameters 23|23|23", "columns tries:23", "ready I"]);
    let bound = bind("", "add", false, &[Some(b"3"), Some(b"2"), Some(b"0")]);
    raw.sync(&[bound.clone(), describe('P', "")]).await;
    assert_eq!(raw.sync(&[bound, execute("", 0)]).await, ["2", "row 1", "SELECT 1", "ready I"]);

    let moved = "WITH gone AS (DELETE FROM queue RETURNING *) INSERT INTO done SELECT * FROM gone";
    let [parsed, bound, executed] = once(moved, &[], &[]);
    let replies = raw.sync(&[parsed, bound, describe('P', ""), executed]).await;
    assert_eq!(replies[2..], ["n", "INSERT 0 3", "ready I"]);
}

#[tokio::test]
async fn a_writing_with_starts_again_after_waiting_for_a_row() {
    let server = start_postgres().await;
    let (mut first, mut second) = (server.raw().await, server.raw().await);
    first.rows(TABLES).await;
    first.rows("BEGIN; UPDATE queue SET tries = 5 WHERE id = 2").await;
    let sql = "WITH noted AS (INSERT INTO done VALUES (0, 0)),
        gone AS (DELETE FROM queue RETURNING *) INSERT INTO done SELECT * FROM gone";
    second.start(sql).await;
    assert!(tokio::time::timeout(Duration::from_millis(300), second.replies()).await.is_err());
    assert_eq!(first.rows("SELECT count(*) FROM done; COMMIT").await, ["0"]);
    assert_eq!(second.replies().await, ["INSERT 0 2", "ready I"]);
    assert_eq!(first.rows("SELECT * FROM done ORDER BY id").await, ["0|0", "1|0", "2|5"]);
}

#[tokio::test]
async fn concurrent_writing_withs_lose_no_change_and_do_not_deadlock() {
    let server = start_postgres().await;
    let mut raw = server.raw().await;
    raw.rows(TABLES).await;
    // The clients begin by waiting for different rows.
    raw.rows("BEGIN; SELECT * FROM queue FOR UPDATE").await;
    let mut clients = Vec::new();
    for first in [1, 2, 1, 2] {
        let mut client = server.raw().await;
        let sql = format!(
            "WITH a AS (UPDATE queue SET tries = tries + 1 WHERE id = {first} RETURNING *),
                  b AS (UPDATE queue SET tries = tries + 1 WHERE id <> {first} RETURNING *)
             INSERT INTO done SELECT * FROM a UNION ALL SELECT * FROM b"
        );
        client.start(&sql).await;
        assert!(tokio::time::timeout(Duration::from_millis(300), client.replies()).await.is_err());
        clients.push((client, sql));
    }
    raw.rows("COMMIT").await;
    join_all(clients.iter_mut().map(async |(client, sql)| {
        assert_eq!(client.replies().await, ["INSERT 0 2", "ready I"]);
        for _ in 1..5 {
            client.rows(sql).await;
        }
    }))
    .await;
    assert_eq!(raw.rows("SELECT tries FROM queue").await, ["20", "20"]);
    assert_eq!(raw.rows("SELECT count(*), count(DISTINCT tries) FROM done").await, ["40|20"]);
}
