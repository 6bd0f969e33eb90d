//! Statements, errors, transactions and settings.

use super::raw::{Raw, bind, describe, execute, message, once, parse};
use super::server::{Server as _, start};
use super::{SLOW, stored};

const NUMBERS: &str = "CREATE TEMPORARY TABLE numbers (n BIGINT) WITH ('connector' = 'datagen',
  'fields.n.kind' = 'sequence', 'fields.n.start' = '1', 'fields.n.end' = '20000',
  'rows-per-second' = '10000000')";

#[tokio::test]
async fn a_simple_query_runs_its_statements_up_to_the_first_error() {
    let server = start(&[]).await;
    let mut raw = server.raw().await;
    assert_eq!(raw.query(" ; -- nothing").await, ["I", "ready I"]);
    let replies = raw.query(r#"SELECT 1 AS "a ""b"; SELECT nope; SELECT 3"#).await;
    assert_eq!(replies, [r#"columns a "b:23"#, "row 1", "SELECT 1", "error 42703", "ready I"]);
    let create = stored("t", r#""Mixed Case" INT"#);
    for (sql, tag) in [
        (create.as_str(), "CREATE TABLE"),
        ("INSERT INTO t VALUES (1), (2)", "INSERT 0 2"),
        (r#"CREATE OR REPLACE VIEW v AS SELECT "Mixed Case" AS m FROM "t""#, "CREATE VIEW"),
        ("CREATE TABLE u AS SELECT * FROM v", "CREATE TABLE"),
        ("DROP VIEW v", "DROP VIEW"),
        ("TRUNCATE t", "TRUNCATE TABLE"),
    ] {
        assert_eq!(raw.query(sql).await, [tag, "ready I"], "{:?}", raw.error);
    }
    assert_eq!(server.raw().await.rows("SELECT m FROM u ORDER BY m").await, ["1", "2"]);
}

#[tokio::test]
async fn an_error_has_a_state_and_the_position_of_its_character() {
    let server = start(&[]).await;
    let mut raw = server.raw().await;
    for (sql, state, found) in [
        ("SELECT 'é';\r\n  SELECT * FROM nowhere", "42P01", "nowhere"),
        ("SELECT E'\\n\\n', '${X}', nope", "42703", "nope"),
        ("SELECT no_such(1)", "42883", "no_such(1)"),
        ("SELECT 1; SELEC 2", "42601", "SELEC 2"),
        ("SELECT 1; SELECT 'open", "42601", "'open"),
        ("DECLARE c CURSOR FOR SELECT nope", "42703", "nope"),
        ("CALL p()", "0A000", "CALL p()"),
    ] {
        assert_eq!(raw.state(sql).await, state, "{sql}");
        let position: usize = raw.error[&'P'].parse().unwrap();
        assert_eq!(sql.chars().skip(position - 1).collect::<String>(), found);
    }
    raw.sync(&once("SELECT $1, nope", &[25], &[Some("a\nlong value")])).await;
    assert_eq!(raw.error[&'P'], "12");
    assert_eq!(raw.state("SELECT 1 / n FROM (VALUES (0)) AS t (n)").await, "22000");
}

#[tokio::test]
async fn an_updating_query_returns_its_final_rows_in_order() {
    let server = start(&[]).await;
    let mut raw = server.raw().await;
    raw.rows(NUMBERS).await;
    for mode in ["streaming", "batch"] {
        raw.rows(&format!("SET 'execution.runtime-mode' = '{mode}'")).await;
        let counts = "SELECT n % 3 AS k, COUNT(*) AS c FROM numbers GROUP BY n % 3";
        let rows = raw.rows(&format!("{counts} ORDER BY k DESC")).await;
        assert_eq!(rows, ["2|6667", "1|6667", "0|6666"], "{mode}");
        let replies = raw.query(&format!("{counts} ORDER BY MAX(n) LIMIT 1 OFFSET 1")).await;
        assert_eq!(replies, ["columns k:20|c:20", "row 1|6667", "SELECT 1", "ready I"], "{mode}");
        assert_eq!(raw.rows("SELECT n FROM numbers").await.len(), 20_000);
    }
}

#[tokio::test]
async fn statements_and_portals_follow_the_extended_protocol() {
    let server = start(&[]).await;
    let mut raw = server.raw().await;
    let three = "SELECT n FROM (VALUES (1), (2), (3)) AS t (n) ORDER BY n";
    let prepare = [parse("", "SELECT 7", &[]), parse("s", three, &[]), describe('S', "s")];
    assert_eq!(raw.sync(&prepare).await, ["1", "1", "parameters ", "columns n:23", "ready I"]);
    let unnamed = [bind("", "", false, &[]), execute("", 0)];
    assert_eq!(raw.sync(&unnamed).await, ["2", "row 7", "SELECT 1", "ready I"]);

    raw.query("BEGIN").await;
    let first = raw.sync(&[bind("p", "s", false, &[]), execute("p", 2)]).await;
    assert_eq!(first, ["2", "row 1", "row 2", "s", "ready T"]);
    let rest = raw.sync(&[execute("p", 2), execute("p", 2)]).await;
    assert_eq!(rest, ["row 3", "SELECT 1", "SELECT 0", "ready T"]);
    raw.query("COMMIT").await;

    for (refused, error) in [
        (execute("p", 0), "error 34000"),
        (parse("s", "SELECT 1", &[]), "error 42P05"),
        (parse("two", "SELECT 1; SELECT 2", &[]), "error 42601"),
        (bind("", "unknown", false, &[]), "error 26000"),
        (bind("", "s", false, &[None]), "error 08P01"),
    ] {
        assert_eq!(raw.sync(&[refused, unnamed.concat()]).await, [error, "ready I"]);
    }
    let closed = raw.sync(&[message(b'C', b"Ss\0"), bind("", "s", false, &[])]).await;
    assert_eq!(closed, ["3", "error 26000", "ready I"]);
}

#[tokio::test]
async fn a_prepared_statement_sees_new_definitions_but_keeps_its_types() {
    let server = start(&[]).await;
    let client = server.driver().await;
    client.batch_execute("CREATE VIEW v AS SELECT 1 AS a").await.unwrap();
    let statement = client.prepare("SELECT a FROM v").await.unwrap();
    client.batch_execute("CREATE OR REPLACE VIEW v AS SELECT 2 AS a").await.unwrap();
    assert_eq!(client.query_one(&statement, &[]).await.unwrap().get::<_, i32>(0), 2);
    client.batch_execute("CREATE OR REPLACE VIEW v AS SELECT 'four' AS a").await.unwrap();
    let error = client.query_one(&statement, &[]).await.unwrap_err();
    assert_eq!(error.as_db_error().unwrap().message(), "cached plan must not change result type");
}

#[tokio::test]
async fn describe_announces_the_columns_that_execute_returns() {
    let server = start(&[]).await;
    let client = server.driver().await;
    client.batch_execute(&format!("{NUMBERS}; {}", stored("t", "a INT"))).await.unwrap();
    client.batch_execute("INSERT INTO t VALUES (1)").await.unwrap();
    for mode in ["streaming", "batch"] {
        client.batch_execute(&format!("SET 'execution.runtime-mode' = '{mode}'")).await.unwrap();
        for (sql, width) in [
            ("SELECT NULL, COUNT(*), AVG(n), SUM(n * 1.5), MIN(CAST(n AS STRING)) FROM numbers", 5),
            ("SELECT ROW_NUMBER() OVER (ORDER BY a), CHAR_LENGTH('a'), NOW() FROM t", 3),
            ("SELECT a FROM t ORDER BY -a", 1),
            ("EXPLAIN SELECT 1", 1),
            ("EXPLAIN ANALYZE SELECT a FROM t", 1),
            ("DESCRIBE t", 6),
            ("SHOW TABLES", 3),
            ("SHOW SECRETS", 1),
            ("SHOW TimeZone", 1),
            ("INSERT INTO t VALUES (1)", 0),
            ("COPY t TO 'sdfs:///t.csv'", 0),
            ("ALTER TABLE t COMPACT", 0),
        ] {
            let statement = client.prepare(sql).await.expect(sql);
            assert_eq!(statement.columns().len(), width, "{sql}");
            client.query(&statement, &[]).await.expect(sql);
        }
    }
    for sql in ["SHOW JOBS", "SHOW MEMBERS", "SET"] {
        assert!(!client.query(sql, &[]).await.expect(sql).is_empty(), "{sql}");
    }
}

#[tokio::test]
async fn a_rollback_warns_only_after_a_write() {
    let server = start(&[]).await;
    let mut raw = server.raw().await;
    raw.rows(&stored("t", "a INT")).await;
    assert_eq!(raw.query("BEGIN ISOLATION LEVEL READ COMMITTED").await, ["BEGIN", "ready T"]);
    raw.rows("SELECT 1; SHOW TABLES; SAVEPOINT s; RELEASE s").await;
    assert_eq!(raw.query("ROLLBACK").await, ["ROLLBACK", "ready I"]);
    raw.rows("START TRANSACTION; INSERT INTO t VALUES (1)").await;
    assert_eq!(raw.query("COMMIT").await, ["COMMIT", "ready I"]);
    raw.rows("BEGIN; INSERT INTO t VALUES (2)").await;
    let warning = "warning ROLLBACK cannot undo a write: each statement takes effect when it ends";
    assert_eq!(raw.query("ROLLBACK").await, [warning, "ROLLBACK", "ready I"]);
    assert_eq!(raw.rows("SELECT a FROM t ORDER BY a").await, ["1", "2"]);
}

#[tokio::test]
async fn the_settings_of_drivers_are_accepted_and_reported() {
    let server = start(&[]).await;
    let noon = "SELECT TIMESTAMP_LTZ '2024-07-01 12:00:00Z'";
    let settings =
        ["TimeZone", "Europe/Berlin", "DateStyle", "ISO", "options", "-c lock_timeout=5"];
    let mut raw = Raw::connect(server.port(), &settings).await;
    assert_eq!(raw.settings["standard_conforming_strings"], "on");
    raw.rows("SET extra_float_digits = 3; SET application_name TO 'it''s me'").await;
    assert_eq!(raw.settings["application_name"], "it's me");
    assert_eq!(raw.rows("SHOW lock_timeout").await, ["5"]);
    for (set, reported, shown) in [
        ("SET TIME ZONE 'GMT-05:30'", "GMT-05:30", "17:30:00+05:30"),
        ("SET timezone = 'utc+3'", "GMT+3", "09:00:00-03"),
        ("SET TIME ZONE 4", "GMT-4", "16:00:00+04"),
        ("SET TIME ZONE -4", "GMT+4", "08:00:00-04"),
        ("RESET TimeZone", "Europe/Berlin", "14:00:00+02"),
        ("SET 'table.local-time-zone' = '+01:00'", "GMT-01:00", "13:00:00+01"),
        ("RESET ALL", "Europe/Berlin", "14:00:00+02"),
    ] {
        assert_eq!(raw.rows(&format!("{set}; {noon}")).await, [format!("2024-07-01 {shown}")]);
        assert_eq!(raw.settings["TimeZone"], reported, "{set}");
    }
    for refused in ["SET client_encoding = 'LATIN1'", "SET TIME ZONE 'Nowhere'"] {
        assert_eq!(raw.state(refused).await, "22023");
    }
    raw.rows("CREATE TEMPORARY VIEW mine AS SELECT 1; SET TIME ZONE 'UTC'; SELECT * FROM mine")
        .await;
    assert_eq!(server.raw().await.state("SELECT * FROM mine").await, "42P01");
    assert_eq!(raw.state("DISCARD ALL; SELECT * FROM mine").await, "42P01");
    assert_eq!(raw.state(&format!("SET statement_timeout = 200; {SLOW}")).await, "57014");
}

#[tokio::test]
async fn a_cancel_request_stops_the_query_of_its_key_only() {
    let server = start(&[]).await;
    let (mut raw, mut other) = (server.raw().await, server.raw().await);
    for raw in [&mut raw, &mut other] {
        raw.start(SLOW).await;
        raw.until("row 1").await;
    }
    Raw::cancel(server.port(), &[&other.key[..4], &[0; 4]].concat()).await;
    Raw::cancel(server.port(), &raw.key).await;
    assert_eq!(raw.replies().await, ["error 57014", "ready I"]);
    server.running_jobs(1).await;
    // A request that finds no statement does not cancel the next one.
    Raw::cancel(server.port(), &raw.key).await;
    assert_eq!(raw.rows("SELECT 1").await, ["1"]);
    drop(other);
    server.running_jobs(0).await;
}
