//! What belongs to PostgreSQL's dialect beside its results, which `oracle` compares.

use super::raw::{describe, parse};
use super::server::{Server as _, start_postgres, start_with};

#[tokio::test]
async fn a_port_without_a_dialect_names_each_difference_once() {
    let server = start_with(&[]).await;
    let mut raw = server.raw().await;
    let mut notices = async |sql: &str| {
        let replies = raw.query(sql).await;
        replies.iter().filter_map(|it| it.strip_prefix("notice ")).collect::<String>()
    };
    for sql in [
        "SELECT 1 AS a, '2'::int AS \"B\" ORDER BY a NULLS LAST",
        "SELECT relname::text FROM pg_class ORDER BY 1",
    ] {
        assert_eq!(notices(sql).await, "", "{sql}");
    }
    for (sql, start) in [
        ("SELECT 1 AS a ORDER BY a", "ORDER BY sorts NULL"),
        ("SELECT 2 ^ 3 AS a", "^ is an exclusive or"),
        ("SELECT CAST(1.5 AS INT) AS a", "a cast to an integer"),
        ("SELECT now()::text AS a", "a cast of a timestamp"),
        ("SELECT 1::float AS a", "FLOAT has 32 bits"),
        ("SELECT count(*) FROM (VALUES (1)) t", "PostgreSQL names"),
        ("BEGIN; COMMIT", "BEGIN starts no transaction"),
    ] {
        assert!(notices(sql).await.starts_with(start), "{sql}");
        assert_eq!(notices(sql).await, "", "{sql}");
    }
    let replies =
        server.raw().await.query("SET 'table.sql-dialect' = 'postgres'; SELECT 2 ^ 3").await;
    assert_eq!(replies, ["SET", "columns ?column?:701", "row 8", "SELECT 1", "ready I"]);
}

#[tokio::test]
async fn definitions_keep_their_dialect_in_other_sessions_and_in_jobs() {
    let server = start_postgres().await;
    let mut raw = server.raw().await;
    let query = "SELECT (N / 2.0)::int AS Half, n ^ 2 AS square, doc ->> 'a' AS a, add(n) FROM t";
    raw.rows(&format!(
        "CREATE TABLE T (n int, doc jsonb, f float DEFAULT 2::float ^ 0.5);
         CREATE FUNCTION add(integer) RETURNS integer AS $$ SELECT ($1 + 0.5)::int $$ LANGUAGE sql;
         CREATE VIEW plain AS {query};
         BEGIN; CREATE MATERIALIZED VIEW kept AS {query}; COMMIT;
         COMMENT ON TABLE t IS 'read by views';
         SET 'table.sql-dialect' = 'default';
         INSERT INTO t (n, doc) VALUES (3, '{{\"a\": 1.50}}')"
    ))
    .await;
    assert_eq!(
        raw.rows("SELECT * FROM plain UNION ALL SELECT * FROM kept").await,
        ["2|9|1.50|4"; 2]
    );
    assert_eq!(raw.rows("SELECT f, doc FROM t").await, ["1.4142135623730951|{\"a\": 1.50}"]);
}

#[tokio::test]
async fn parameters_and_the_catalog_have_the_types_uuid_and_jsonb() {
    let server = start_postgres().await;
    let mut raw = server.raw().await;
    raw.rows("CREATE TABLE t (id uuid PRIMARY KEY, doc jsonb)").await;
    for (sql, oids) in [
        ("INSERT INTO t VALUES ($1, $2)", "2950|3802"),
        ("UPDATE t SET doc = $1 WHERE id = $2", "3802|2950"),
        ("SELECT id FROM t WHERE id = ANY($1) AND doc @> $2", "2951|3802"),
    ] {
        let replies = raw.sync(&[parse("", sql, &[]), describe('S', "")]).await;
        assert_eq!(replies[1], format!("parameters {oids}"), "{sql}: {:?}", raw.error);
    }
    let types = "SELECT udt_name FROM information_schema.columns WHERE table_name = 't'";
    assert_eq!(raw.rows(types).await, ["uuid", "jsonb"]);
}

#[tokio::test]
async fn each_step_of_a_recursive_query_sees_whole_tables() {
    let server = start_postgres().await;
    let mut raw = server.raw().await;
    raw.rows(
        "CREATE TABLE edges (parent int, child int); CREATE TABLE reached (n int);
         INSERT INTO edges SELECT n / 2, n FROM generate_series(2, 20000) n",
    )
    .await;
    for step in [
        "SELECT child FROM tree JOIN edges ON parent = n",
        "SELECT child FROM edges, tree WHERE parent = n AND child <= (SELECT max(child) FROM edges)",
        "SELECT DISTINCT child FROM tree LEFT JOIN edges ON parent = n WHERE child IS NOT NULL",
    ] {
        let tree = format!("WITH RECURSIVE tree (n) AS (SELECT 1 UNION ALL {step})");
        let totals = "SELECT count(*), sum(a.n) FROM tree a JOIN tree b ON a.n = b.n";
        assert_eq!(raw.rows(&format!("{tree} {totals}")).await, ["20000|200010000"], "{step}");
    }
    let nested = "WITH RECURSIVE t (n) AS (
        SELECT 1 UNION SELECT child FROM edges WHERE parent IN (SELECT n FROM t)) SELECT n FROM t";
    assert_eq!(raw.state(nested).await, "0A000");
    let cycle = "WITH RECURSIVE t (n) AS (SELECT 1 UNION SELECT n % 3 + 1 FROM t) SELECT n FROM t";
    raw.rows(&format!("INSERT INTO reached {cycle}")).await;
    assert_eq!(raw.rows("SELECT sum(n) FROM reached").await, ["6"]);
    let endless = cycle.replace("UNION", "UNION ALL");
    assert_eq!(raw.rows(&format!("{endless} LIMIT 4")).await, ["1", "2", "3", "1"]);
    raw.rows("SET statement_timeout = 300").await;
    assert_eq!(raw.state(&format!("SELECT count(*) FROM ({endless}) t")).await, "57014");
}

#[tokio::test]
async fn a_query_keeps_the_order_of_a_large_subquery() {
    let server = start_postgres().await;
    let mut raw = server.raw().await;
    raw.rows("CREATE TABLE t AS SELECT n FROM generate_series(1, 30000) n").await;
    let rows = raw.rows("SELECT n + 1 FROM (SELECT n FROM t ORDER BY n DESC) s WHERE n > 0").await;
    assert!(rows.iter().map(|row| row.parse::<i32>().unwrap()).eq((2..=30001).rev()));
    raw.rows("CREATE VIEW v AS SELECT n FROM t ORDER BY n DESC").await;
    raw.rows("CREATE MATERIALIZED VIEW kept AS SELECT * FROM v WHERE n < 3").await;
    assert_eq!(raw.rows("SELECT sum(n) FROM kept").await, ["3"]);
}

#[tokio::test]
async fn a_catalog_query_has_with_and_changes_settings() {
    let server = start_postgres().await;
    let mut raw = server.raw().await;
    let elements = "WITH RECURSIVE wanted AS (SELECT 1007 AS oid), types (oid, element) AS (
        SELECT oid, typelem FROM pg_type WHERE oid IN (SELECT oid FROM wanted)
        UNION SELECT t.oid, typelem FROM pg_type t, types WHERE t.oid = element)
        SELECT typreceive FROM types JOIN pg_type USING (oid) ORDER BY 1";
    assert_eq!(raw.rows(elements).await, ["array_recv", "int4recv"]);
    raw.rows("SELECT set_config('timezone', 'Asia/Tokyo', false)").await;
    raw.rows("BEGIN; SELECT set_config('timezone', 'UTC', true); COMMIT").await;
    assert_eq!(raw.rows("SHOW TIME ZONE").await, ["Asia/Tokyo"]);
}
