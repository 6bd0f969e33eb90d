//! The catalog queries of DBeaver, Metabase and Superset, and the functions that describe a session.

use super::server::{Server as _, start, start_postgres};

const QUERIES: &str = include_str!("../../../../tests/postgres/tools.sql");

#[tokio::test]
async fn the_queries_of_tools_are_answered() {
    let server = start_postgres().await;
    let mut raw = server.raw().await;
    raw.rows("CREATE TABLE orders (id serial PRIMARY KEY, amount int NOT NULL CHECK (amount > 0))")
        .await;
    raw.rows("COMMENT ON TABLE orders IS 'All orders'").await;
    let (lines, mut answers) = (QUERIES.lines().skip(2).collect::<Vec<_>>(), Vec::new());
    for pair in lines.chunks(2) {
        answers.push((pair[0], raw.query(pair[1]).await.join("\n")));
    }
    let failed: Vec<_> = answers.iter().filter(|(_, replies)| replies.contains("ERROR")).collect();
    assert!(failed.is_empty(), "{failed:#?}");
    for (query, row) in [
        ("dbeaver: lists tables", "All orders"),
        ("dbeaver: lists a table's keys and constraints", "((amount > 0))"),
        ("dbeaver: lists a table's indexes", "orders_pkey"),
        ("metabase: lists tables", "public|orders|TABLE|∅|All orders"),
        (
            "metabase: lists columns",
            "public|orders|id|0|int4|t|∅|nextval('orders_id_seq'::regclass)|f|t|f|f",
        ),
        ("metabase: lists columns", "public|orders|amount|1|int4|f|∅|∅|t|f|f|f"),
        ("metabase: the current user's table privileges", "public|orders|∅|t|t|t|t"),
    ] {
        let (_, replies) = answers.iter().find(|(name, _)| name.ends_with(query)).unwrap();
        assert!(replies.contains(row), "{query}: {replies}");
    }
}

#[tokio::test]
async fn ordinary_statements_have_the_functions_of_the_session() {
    let server = start_postgres().await;
    let mut raw = server.raw().await;
    let user = raw.rows("SELECT current_user").await.concat();
    raw.rows("CREATE TABLE log (who text, at timestamptz); SET application_name = 'it''s'").await;
    raw.rows(
        "INSERT INTO log VALUES (current_user, now()), (current_setting('application_name'), NULL)",
    )
    .await;
    assert_eq!(raw.rows("SELECT who FROM log WHERE who <> session_user").await, ["it's"]);
    let client = server.driver().await;
    let sql = "SELECT current_database(), upper(current_schema), count(*) FROM log WHERE at < $1";
    let far_ahead = std::time::UNIX_EPOCH + std::time::Duration::from_secs(1 << 32);
    let row = client.query_one(sql, &[&far_ahead]).await.unwrap();
    assert_eq!((row.get("current_database"), row.get("upper")), ("rainstorm", "PUBLIC"));

    // In the other dialects, a column may have such a name.
    let server = start(&[]).await;
    let mut raw = server.raw().await;
    let rows = raw.rows("SELECT current_user, now() > TIMESTAMP '2020-01-01 00:00:00'").await;
    assert_eq!(rows, [format!("{user}|t")]);
    assert_eq!(raw.rows("SELECT current_schema FROM (VALUES (1)) t (current_schema)").await, ["1"]);
}
