//! DDL in transactions.

use super::raw::Raw;
use super::transactions::{bank, start_waiting};
use crate::run;

const SWAP: [&str; 5] = [
    "BEGIN",
    "CREATE TABLE wider (id int PRIMARY KEY, balance bigint)",
    "INSERT INTO wider SELECT * FROM accounts",
    "DROP TABLE accounts",
    "ALTER TABLE wider RENAME TO accounts",
];

async fn each(raw: &mut Raw, statements: &[&str]) {
    for sql in statements {
        raw.rows(sql).await;
    }
}

#[tokio::test]
async fn definitions_commit_and_roll_back_with_the_rows() {
    let (_server, mut first, mut second) = bank().await;
    let total = "SELECT count(*), sum(balance) FROM accounts";
    each(&mut first, &SWAP).await;
    assert_eq!(first.state("INSERT INTO accounts VALUES (3, 0)").await, "23505");
    assert_eq!(first.query("ROLLBACK").await, ["ROLLBACK", "ready I"]);
    assert_eq!(first.rows(total).await, ["3|300"]);
    assert_eq!(first.state("SELECT * FROM wider").await, "42P01");

    // A writer that has waited for the old table writes the new one.
    each(&mut first, &SWAP).await;
    first.rows("INSERT INTO accounts VALUES (4, 5000000000)").await;
    assert_eq!(second.rows(total).await, ["3|300"]);
    start_waiting(&mut second, "INSERT INTO accounts VALUES (5, 1)").await;
    first.rows("COMMIT").await;
    assert_eq!(second.replies().await, ["INSERT 0 1", "ready I"]);
    assert_eq!(first.rows(total).await, ["5|5000000301"]);

    let others = [
        "BEGIN",
        "CREATE SCHEMA s",
        "CREATE ROLE r",
        "CREATE VIEW s.v AS SELECT id FROM accounts",
        "GRANT SELECT ON s.v TO r",
        "CREATE INDEX by_balance ON accounts (balance)",
        "CREATE TEMPORARY TABLE scratch (n int)",
        "CREATE TABLE copied AS SELECT * FROM accounts",
        "SAVEPOINT before",
        "DROP VIEW s.v",
        "ROLLBACK TO before",
    ];
    for end in ["ROLLBACK", "COMMIT"] {
        each(&mut first, &others).await;
        assert_eq!(first.rows("SELECT count(*) FROM s.v JOIN copied USING (id)").await, ["5"]);
        assert_eq!(second.state("SELECT * FROM copied").await, "42P01");
        assert_eq!(first.query(end).await, [end, "ready I"]);
    }
    assert_eq!(second.rows("SELECT count(*) FROM s.v JOIN copied USING (id)").await, ["5"]);

    // One message is an implicit transaction.
    let message = "CREATE TABLE once (id int PRIMARY KEY); INSERT INTO once VALUES (1)";
    assert_eq!(first.state(&format!("{message}, (1)")).await, "23505");
    first.rows(message).await;
    assert_eq!(second.rows("SELECT * FROM once").await, ["1"]);
}

#[tokio::test]
async fn changed_columns_are_private_until_the_commit() {
    let (_server, mut first, mut second) = bank().await;
    first.rows("INSERT INTO log VALUES (1, 10), (2, 20)").await;
    first.rows("DELETE FROM log WHERE id = 0").await;
    for end in ["ROLLBACK", "COMMIT"] {
        first.rows("BEGIN").await;
        for table in ["log", "accounts"] {
            let old = if table == "log" { "amount" } else { "spare" };
            if table == "accounts" {
                first.rows("ALTER TABLE accounts ADD COLUMN spare int").await;
            }
            first.rows(&format!("INSERT INTO {table} (id, {old}) VALUES (7, 70)")).await;
            first.rows(&format!("ALTER TABLE {table} DROP COLUMN {old}")).await;
            first.rows(&format!("ALTER TABLE {table} ADD COLUMN note text")).await;
            first.rows(&format!("UPDATE {table} SET note = 'n' || id WHERE id > 1")).await;
        }
        assert_eq!(first.rows("SELECT * FROM log ORDER BY id").await[1..], ["2|n2", "7|n7"]);
        assert_eq!(second.rows("SELECT * FROM log ORDER BY id").await, ["1|10", "2|20"]);
        first.rows(end).await;
    }
    assert_eq!(second.rows("SELECT * FROM log ORDER BY id").await[1..], ["2|n2", "7|n7"]);
    assert_eq!(second.rows("SELECT count(*), count(note) FROM accounts").await, ["4|3"]);

    // The later of two changes of one object fails, and other objects are no obstacle.
    each(&mut first, &["BEGIN", "CREATE TABLE one (n int)", "INSERT INTO one VALUES (1)"]).await;
    second.rows("CREATE TABLE two (n int)").await;
    each(&mut first, &["INSERT INTO two SELECT * FROM one", "COMMIT"]).await;
    each(&mut first, &["BEGIN", "DROP TABLE one", "INSERT INTO two VALUES (2)"]).await;
    second.rows("CREATE VIEW user_of_one AS SELECT * FROM one").await;
    assert_eq!(first.state("COMMIT").await, "40001");
    assert_eq!(
        second.rows("SELECT * FROM two UNION ALL SELECT * FROM user_of_one").await,
        ["1", "1"]
    );
}

#[tokio::test]
async fn views_start_and_drafts_switch_at_the_commit() {
    let (_server, mut first, mut second) = bank().await;
    let create = [
        "BEGIN",
        "CREATE MATERIALIZED VIEW total AS SELECT sum(balance) AS n FROM accounts",
        "CREATE MATERIALIZED VIEW doubled AS SELECT 2 * n AS n FROM total",
        "CREATE MATERIALIZED VIEW negated AS SELECT -sum(balance) AS n FROM accounts",
        "UPDATE accounts SET balance = 0 WHERE id = 1",
    ];
    for end in ["ROLLBACK", "COMMIT"] {
        each(&mut first, &create).await;
        assert_eq!(first.rows("SELECT n FROM doubled").await, ["400"]);
        assert_eq!(second.state("SELECT * FROM total").await, "42P01");
        first.rows(end).await;
    }
    let both = "SELECT total.n, negated.n FROM total, negated";
    assert_eq!(second.rows(both).await, ["200|-200"]);

    first.rows("CREATE MATERIALIZED VIEW a REPLACES total AS SELECT sum(balance + 1) AS n FROM accounts").await;
    first.rows("CREATE MATERIALIZED VIEW b REPLACES negated AS SELECT -sum(balance + 1) AS n FROM accounts").await;
    let apply = ["BEGIN", "ALTER MATERIALIZED VIEW a APPLY", "ALTER MATERIALIZED VIEW b APPLY"];
    for end in ["ROLLBACK", "COMMIT"] {
        each(&mut first, &apply).await;
        assert_eq!(first.rows(both).await, ["203|-203"]);
        assert_eq!(second.rows(both).await, ["200|-200"]);
        first.rows(end).await;
    }
    assert_eq!(second.rows(both).await, ["203|-203"]);
    assert_eq!(first.rows("SELECT n FROM doubled").await, ["406"]);

    each(&mut first, &["BEGIN", "INSERT INTO log VALUES (1, 0)"]).await;
    first.rows("CREATE MATERIALIZED VIEW failing AS SELECT id / amount AS q FROM log").await;
    assert_eq!(first.state("COMMIT").await, "55000");
    assert!(
        first.error[&'M'].starts_with("the transaction has committed, but"),
        "{:?}",
        first.error
    );
    assert_eq!(second.state("SELECT * FROM failing").await, "42P01");
}

#[tokio::test]
async fn a_script_rolls_back_its_definitions() {
    let data = tempfile::tempdir().unwrap();
    let script = "SET 'table.sql-dialect' = 'postgres';
        CREATE TABLE t (n int) APPEND ONLY; INSERT INTO t VALUES (1);
        BEGIN; DROP TABLE t; CREATE TABLE t (s text); ROLLBACK;
        BEGIN; ALTER TABLE t ADD COLUMN m int; INSERT INTO t VALUES (2, 3); COMMIT;
        SELECT sum(n) AS n, sum(m) AS m FROM t;
        DELETE FROM t";
    let ran = run(data.path(), &["sql", "--format", "csv", "-c", script]).await;
    assert_eq!(ran.stdout, "n,m\n3,3\n", "{}", ran.stderr);
    assert!(
        ran.stderr.contains("it is APPEND ONLY") && ran.stderr.contains(":6:"),
        "{}",
        ran.stderr
    );
}
