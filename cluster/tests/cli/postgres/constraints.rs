//! CHECK constraints and identity columns, in every statement that writes rows.

use futures::future::join_all;

use super::copy::copy_in;
use super::server::{Server as _, start, start_postgres};

#[tokio::test]
async fn no_statement_gets_past_a_check() {
    let server = start_postgres().await;
    let mut raw = server.raw().await;
    raw.rows("CREATE TABLE t (id int PRIMARY KEY NOT ENFORCED, n float CHECK (n ^ 2 < 10), doc jsonb, CHECK (doc ->> 'a' <> 'x'))").await;
    raw.rows("INSERT INTO t (id, n) VALUES (1, 3); INSERT INTO t (id, n) VALUES (2, NULL)").await;
    raw.rows("SET 'table.sql-dialect' = 'default'; CREATE TABLE copied LIKE t (EXCLUDING OPTIONS)")
        .await;
    for sql in [
        "INSERT INTO t (id, n) VALUES (3, 4)",
        "INSERT INTO t (id, n) SELECT id + 2, n + 1 FROM t",
        "INSERT INTO t (id, doc) VALUES (3, '{\"a\": \"x\"}')",
        "INSERT INTO t (id) VALUES (1) ON CONFLICT (id) DO UPDATE SET n = 4",
        "INSERT OVERWRITE t (id, n) VALUES (3, 4)",
        "INSERT INTO copied (id, n) VALUES (3, 4)",
        "UPDATE t SET n = -4",
    ] {
        assert_eq!(raw.state(sql).await, "23514", "{sql}");
    }
    assert!(raw.error[&'M'].ends_with("violates check constraint 't_n_check'"), "{:?}", raw.error);
    assert_eq!(
        copy_in(&mut raw, "COPY t (id, n) FROM STDIN", b"3\t1\n4\t4\n").await[1],
        "error 23514"
    );
    for sql in [
        "EXECUTE STATEMENT SET BEGIN INSERT INTO t (id) VALUES (3); INSERT INTO t (id) VALUES (4); END",
        "CREATE TABLE u (n INT CHECK (n > 0)) WITH ('connector' = 'print')",
    ] {
        assert_eq!(raw.state(sql).await, "0A000", "{sql}");
    }
    assert_eq!(raw.state("CREATE TABLE u (n INT CHECK (n + 1))").await, "42804");
    assert_eq!(raw.rows("SELECT id, n FROM t ORDER BY id").await, ["1|3", "2|∅"]);
}

#[tokio::test]
async fn an_identity_numbers_each_row_once() {
    let server = start(&[]).await;
    let mut raw = server.raw().await;
    raw.rows("CREATE TABLE t (id BIGSERIAL PRIMARY KEY, s STRING)").await;
    let rows = raw
        .rows("INSERT INTO t VALUES (DEFAULT, 'a'), (-1, 'b'), (DEFAULT, 'c') RETURNING id")
        .await;
    assert_eq!(rows, ["1", "-1", "2"]);
    assert_eq!(raw.state("INSERT INTO t VALUES (NULL, 'd')").await, "23502");
    copy_in(&mut raw, "COPY t (s) FROM STDIN", b"e\nf\n").await;
    let client =
        async |_| server.raw().await.rows(&"INSERT INTO t (s) VALUES ('g');".repeat(25)).await;
    join_all((0..4).map(client)).await;
    assert_eq!(raw.rows("SELECT COUNT(*), MAX(id) FROM t WHERE id > 0").await, ["104|104"]);

    raw.rows("CREATE TABLE small (id SMALLINT GENERATED ALWAYS AS IDENTITY, n BIGINT)").await;
    assert_eq!(raw.state("UPDATE small SET id = 1").await, "428C9");
    assert_eq!(
        raw.state("INSERT INTO small (n) SELECT UNNEST(GENERATE_SERIES(1, 40000))").await,
        "22003"
    );
}
