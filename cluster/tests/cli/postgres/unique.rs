//! Unique indexes and constraints.

use super::copy::copy_in;
use super::server::{Server as _, start_postgres};
use super::transactions::{bank, start_waiting};

#[tokio::test]
async fn every_kind_of_write_is_checked() {
    let server = start_postgres().await;
    let mut raw = server.raw().await;
    for key in ["PRIMARY KEY", "PRIMARY KEY NOT ENFORCED", ""] {
        raw.rows("DROP TABLE IF EXISTS t").await;
        raw.rows(&format!(
            "CREATE TABLE t (id int {key}, email text UNIQUE, a int, x float8, UNIQUE (a, x))"
        ))
        .await;
        raw.rows("INSERT INTO t VALUES (1, 'a', 1, 0), (2, 'b', 2, 0), (3, NULL, 1, NULL), (4, NULL, 1, NULL)").await;
        for sql in [
            "INSERT INTO t VALUES (5, 'a', 5, 5)",
            "INSERT INTO t VALUES (5, 'e', 5, 5), (6, 'e', 6, 6)",
            "INSERT INTO t VALUES (5, 'e', 1, '-0')",
            "INSERT INTO t SELECT id + 10, email, id + 10, x FROM t",
            "INSERT INTO t VALUES (5, 'e', 2, 0) ON CONFLICT (email) DO NOTHING",
            "INSERT INTO t VALUES (5, 'a', 5, 5) ON CONFLICT (email) DO UPDATE SET email = 'b'",
            "INSERT OVERWRITE t VALUES (5, 'e', 5, 5), (6, 'e', 6, 6)",
            "UPDATE t SET email = 'a' WHERE id = 2",
            "UPDATE t SET x = 1",
            "WITH one AS (INSERT INTO t VALUES (5, 'e', 5, 5)) INSERT INTO t VALUES (6, 'e', 6, 6)",
        ] {
            // The last attempt has a cached plan.
            for _ in 0..2 {
                assert_eq!(raw.state(sql).await, "23505", "{key}: {sql}");
            }
        }
        assert_eq!(copy_in(&mut raw, "COPY t FROM STDIN", b"5\tb\t5\t5\n").await[1], "error 23505");
        raw.rows("UPDATE t SET email = CASE email WHEN 'a' THEN 'b' WHEN 'b' THEN 'a' END").await;
        raw.rows("BEGIN; DELETE FROM t WHERE id = 1; INSERT INTO t VALUES (5, 'b', 1, 0); COMMIT")
            .await;
        let skip = "INSERT INTO t VALUES (6, 'a', 6, 6), (7, 'g', 6, 6), (8, 'h', 6, 6), (9, NULL, 9, NULL),
            (10, NULL, 9, NULL) ON CONFLICT DO NOTHING RETURNING id";
        assert_eq!(raw.rows(skip).await, ["7", "9", "10"], "{key}");
        let upsert = "INSERT INTO t VALUES (11, NULL, 11, 1), (12, 'g', 12, 1), (13, NULL, 13, 1)
            ON CONFLICT ON CONSTRAINT t_email_key DO UPDATE SET a = excluded.a RETURNING id, a";
        assert_eq!(raw.rows(upsert).await, ["11|11", "7|12", "13|13"], "{key}");
        let emails = raw.rows("SELECT id, email FROM t WHERE email IS NOT NULL ORDER BY id").await;
        assert_eq!(emails, ["2|a", "5|b", "7|g"], "{key}");
        for (email, action) in [("y", "NOTHING"), ("z", "UPDATE SET a = 0")] {
            let sql = format!(
                "INSERT INTO t (id, email) VALUES (2, '{email}') ON CONFLICT (email) DO {action}"
            );
            let expected = if key == "PRIMARY KEY" { "error 23505" } else { "INSERT 0 1" };
            assert_eq!(raw.query(&sql).await[0], expected, "{key}: {sql}");
        }
        let count = raw.rows("SELECT count(*) FROM t WHERE id + 0 = 2").await;
        assert_eq!(count, [if key.is_empty() { "3" } else { "1" }], "{key}");
    }
}

#[tokio::test]
async fn a_value_is_locked_like_a_key() {
    let (_server, mut first, mut second) = bank().await;
    first.rows("CREATE UNIQUE INDEX ON log (amount); DELETE FROM log").await;
    for (change, end, expected) in [
        ("INSERT INTO log VALUES (1, 7)", "ROLLBACK", "INSERT 0 1"),
        ("DELETE FROM log", "ROLLBACK", "error 23505"),
        ("UPDATE log SET amount = 8", "COMMIT", "INSERT 0 1"),
    ] {
        first.rows(&format!("BEGIN; {change}")).await;
        start_waiting(&mut second, "INSERT INTO log VALUES (2, 7)").await;
        first.rows(end).await;
        assert_eq!(second.replies().await[0], expected, "{change}");
    }
}

#[tokio::test]
async fn a_new_constraint_checks_the_rows_and_waits_for_their_writers() {
    let (_server, mut first, mut second) = bank().await;
    let (insert, add) =
        ("INSERT INTO log VALUES (1, NULL)", "ALTER TABLE log ADD PRIMARY KEY (id)");
    first.rows(insert).await;
    first.rows(&format!("BEGIN; {insert}")).await;
    start_waiting(&mut second, add).await;
    first.rows("COMMIT").await;
    assert_eq!(second.replies().await[0], "error 23505");
    assert_eq!(second.state("ALTER TABLE log ADD PRIMARY KEY (amount)").await, "23502");
    assert_eq!(second.state(&format!("DELETE FROM log; {insert}; {insert}; {add}")).await, "23505");
    second.rows(&format!("BEGIN; DELETE FROM log; {insert}; {add}")).await;
    start_waiting(&mut first, insert).await;
    second.rows("COMMIT").await;
    assert_eq!(first.replies().await[0], "error 23505");
    assert_eq!(first.state("INSERT INTO log VALUES (NULL, 1)").await, "23502");
    assert!(first.rows("SHOW CREATE TABLE log").await[0].contains("PRIMARY KEY (`id`)"));
    first.rows("ALTER TABLE log DROP CONSTRAINT log_pkey").await;
    first.rows(insert).await;
}

#[tokio::test]
async fn a_job_and_a_unique_index_exclude_each_other() {
    let (server, mut raw, _) = bank().await;
    raw.rows(super::TICKS).await;
    let (insert, create) =
        ("INSERT INTO log SELECT n, n FROM ticks", "CREATE UNIQUE INDEX one ON log (id)");
    raw.rows(create).await;
    assert_eq!(raw.state(insert).await, "0A000");
    raw.rows("DROP INDEX one").await;
    raw.rows(insert).await;
    server.running_jobs(1).await;
    raw.state(create).await;
    assert!(raw.error[&'M'].contains("stop that job first"), "{:?}", raw.error);
}

#[tokio::test]
async fn a_copy_keeps_the_constraints_and_a_table_with_the_same_rows_cannot_evade_them() {
    let server = start_postgres().await;
    let mut raw = server.raw().await;
    raw.rows("CREATE TABLE t (a int UNIQUE, b int); CREATE TABLE same LIKE t").await;
    raw.rows("CREATE TABLE empty LIKE t (EXCLUDING OPTIONS)").await;
    assert_eq!(raw.state("INSERT INTO empty VALUES (1, 1), (1, 2)").await, "23505");
    let insert = |number: u32| format!("INSERT INTO same VALUES ({number}, {number})");
    for number in 1..4 {
        raw.rows(&insert(number)).await;
    }
    raw.rows("CREATE UNIQUE INDEX ON t (b)").await;
    raw.state(&insert(4)).await;
    assert!(raw.error[&'M'].contains("but not its index 't_b_idx'"), "{:?}", raw.error);

    let definition = raw.rows("SHOW CREATE TABLE t").await.concat();
    let path = definition.split('\'').find(|text| text.starts_with("sdfs:")).unwrap();
    let options = format!("'connector' = 'filesystem', 'format' = 'parquet', 'path' = '{path}/'");
    raw.rows(&format!("CREATE TABLE slash (a int, b int) WITH ({options})")).await;
    raw.state("INSERT INTO slash VALUES (1, 1)").await;
    assert!(raw.error[&'M'].contains("but not its index"), "{:?}", raw.error);
}
