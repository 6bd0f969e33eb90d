//! Statements that lock single rows: writes by key, NOWAIT and SKIP LOCKED.

use futures::future::join_all;

use super::server::Server as _;
use super::transactions::{bank, start_waiting};

#[tokio::test]
async fn concurrent_writes_by_key_lose_no_update() {
    let (server, mut raw, _) = bank().await;
    let writers = (0..4).map(async |writer| {
        let mut raw = server.raw().await;
        for turn in 0..30 {
            let by_key =
                format!("UPDATE accounts SET balance = balance + 1 WHERE id = {}", 1 + turn % 2);
            match writer {
                0 | 1 => drop(raw.rows(&by_key).await),
                2 => drop(raw.rows(&by_key.replace("id =", "id + 0 =")).await),
                _ => {
                    for sql in ["BEGIN", &by_key, "COMMIT"] {
                        raw.rows(sql).await;
                    }
                }
            }
        }
    });
    join_all(writers).await;
    assert_eq!(raw.rows("SELECT balance FROM accounts").await, ["160", "160", "100"]);
}

#[tokio::test]
async fn for_update_locks_only_the_rows_that_it_returns() {
    let (_server, mut first, mut second) = bank().await;
    let select = |clauses: &str| format!("SELECT id AS n FROM accounts {clauses}");
    first.rows("BEGIN").await;
    assert_eq!(first.rows(&select("ORDER BY n DESC LIMIT 1 FOR UPDATE")).await, ["3"]);
    assert_eq!(second.state(&select("WHERE id = 3 FOR UPDATE NOWAIT")).await, "55P03");
    assert_eq!(second.state(&select("FOR UPDATE NOWAIT")).await, "55P03");
    for (clauses, expected) in [
        ("WHERE id < 3 ORDER BY 1 FOR UPDATE NOWAIT", &["1", "2"][..]),
        ("WHERE id = 3 FOR UPDATE SKIP LOCKED", &[]),
        ("ORDER BY id DESC LIMIT 1 FOR UPDATE SKIP LOCKED", &["2"]),
        ("ORDER BY 1 DESC LIMIT 1 OFFSET 1 FOR UPDATE SKIP LOCKED", &["1"]),
        ("ORDER BY id DESC FOR NO KEY UPDATE OF accounts SKIP LOCKED LIMIT (1)", &["2"]),
        ("ORDER BY balance, id FOR UPDATE SKIP LOCKED", &["1", "2"]),
    ] {
        assert_eq!(second.rows(&select(clauses)).await, expected, "{clauses}");
    }
    start_waiting(
        &mut second,
        "SELECT sum(balance) FROM (SELECT * FROM accounts FOR UPDATE) AS locked",
    )
    .await;
    first.rows("UPDATE accounts SET balance = 0 WHERE id = 3; COMMIT").await;
    assert!(second.replies().await.contains(&"row 200".to_owned()));
}

#[tokio::test]
async fn the_workers_of_a_queue_take_each_row_once() {
    let (server, mut raw, _) = bank().await;
    raw.rows("CREATE TABLE tasks (id int PRIMARY KEY, done boolean)").await;
    raw.rows("INSERT INTO tasks SELECT n, false FROM generate_series(1, 24) n").await;
    let next = "SELECT id FROM tasks WHERE NOT done ORDER BY id LIMIT 2 FOR UPDATE SKIP LOCKED";
    let takes = [
        format!("DELETE FROM tasks WHERE id IN ({next}) RETURNING id"),
        format!(
            "WITH next AS ({next}) UPDATE tasks t SET done = true FROM next WHERE t.id = next.id RETURNING t.id"
        ),
        format!(
            "UPDATE tasks SET done = true WHERE id = ({}) RETURNING id",
            next.replace('2', "1")
        ),
    ];
    let workers = takes.iter().map(async |take| {
        let (mut raw, mut taken) = (server.raw().await, Vec::new());
        loop {
            raw.rows("BEGIN").await;
            let rows = raw.rows(take).await;
            raw.rows("COMMIT").await;
            if rows.is_empty() {
                return taken;
            }
            taken.extend(rows.iter().map(|id| id.parse::<u32>().unwrap()));
        }
    });
    let mut taken = join_all(workers).await.concat();
    taken.sort_unstable();
    assert_eq!(taken, (1..=24).collect::<Vec<_>>());
}
