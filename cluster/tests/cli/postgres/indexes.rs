//! Queries that indexes and cached plans answer, beside scans of the same rows.

use super::copy::copy_in;
use super::raw::Raw;
use super::server::{Server as _, start_postgres};

const COLUMNS: &str =
    "kind int, n bigint, x double precision, price numeric(6, 2), name text, day date";
const ROWS: &str =
    "SELECT i, i % 50, nullif(i * 7 % 1000, 0), (i % 300 - 150) / 4.0, i % 900 / 8.0,
    'name ' || i % 400, DATE '2026-01-01' + i % 90 FROM generate_series(1, 3000) AS numbers(i)";
const INDEXES: [&str; 6] = ["kind, n", "n", "x", "price", "name", "day"];

/// `$t` is the table, and `$k` a number. A query with LIMIT has a total order.
const QUERIES: &[&str] = &[
    "SELECT upper(name), n + $k FROM $t WHERE id = $k",
    "SELECT id FROM $t WHERE id IN ($k, $k + 1, NULL, 99999999999)",
    "SELECT id FROM $t WHERE id BETWEEN $k AND $k + 9 AND n > 50",
    "SELECT id FROM $t WHERE id > $k.5 AND id < $k + 3.5",
    "SELECT id FROM $t WHERE id >= $k AND id > $k AND id <= $k + 2 AND id < 5000000000",
    "SELECT id FROM $t WHERE id > $k",
    "SELECT id FROM $t WHERE kind = $k % 50",
    "SELECT id FROM $t WHERE kind IN (1, $k) AND n IN (7, 357, $k)",
    "SELECT id FROM $t WHERE kind IN (2, $k) AND n < 300",
    "SELECT id FROM $t WHERE n IS NULL OR n = $k",
    "SELECT id FROM $t WHERE x >= -0.0 AND x < $k / 40.0",
    "SELECT id FROM $t WHERE x > 37 + $k / 1000.0",
    "SELECT id FROM $t WHERE price > 1.125 AND price <= 1.$k",
    "SELECT id FROM $t WHERE name LIKE 'name $k%'",
    "SELECT id FROM $t WHERE name = 'name $k'",
    "SELECT id FROM $t WHERE day = DATE '2026-01-01' + $k",
    "SELECT id, name FROM $t ORDER BY id DESC LIMIT 10",
    "SELECT id FROM $t WHERE id < $k AND kind <> 3 ORDER BY id DESC LIMIT 4 OFFSET 2",
    "SELECT id, n FROM $t ORDER BY n DESC, id LIMIT 8",
    "SELECT id, n FROM $t ORDER BY n NULLS FIRST, id DESC LIMIT 8",
    "SELECT id, x FROM $t ORDER BY x DESC NULLS LAST, id DESC LIMIT 8",
    "SELECT id, n FROM $t WHERE kind = $k % 50 ORDER BY n, id LIMIT 3",
    "SELECT id FROM $t WHERE name = 'name $k' ORDER BY x DESC, id LIMIT 2",
    "SELECT id FROM $t WHERE name = 'name $k' ORDER BY id DESC LIMIT 2",
    "SELECT max(id), min(x) FROM $t WHERE name = 'name $k'",
    "SELECT min(n), max(n), min(x), max(x), max(name), min(id) FROM $t",
    "SELECT max(n) FROM $t WHERE kind = $k",
    "SELECT kind, count(*), count(n), sum(price), avg(n), min(name) FROM $t WHERE id <= $k GROUP BY 1",
    "SELECT count(*), sum(n) FROM $t WHERE id < $k - 7",
    "SELECT string_agg(name, ',' ORDER BY id) FROM $t WHERE n = $k",
    "SELECT a.id, b.name FROM $t a JOIN $t b ON b.id = a.n WHERE a.id = $k",
    "SELECT a.id, b.id FROM $t a LEFT JOIN $t b ON b.n = a.id AND b.kind > a.kind WHERE a.id IN ($k, 1000, 2500)",
    "SELECT a.id, b.id FROM $t b RIGHT JOIN $t a ON b.id = a.n WHERE a.id IN ($k, 1000)",
    "SELECT id FROM $t WHERE id IN (SELECT n FROM $t WHERE kind = $k % 50)",
    "SELECT id FROM $t a WHERE id < $k AND NOT EXISTS (SELECT 1 FROM $t b WHERE b.n = a.id AND b.id < 900)",
];

const CHANGES: &[&str] = &[
    "UPDATE $t SET n = n + 1, name = 'name 7' WHERE id = $k",
    "UPDATE $t SET x = 'NaN', n = NULL WHERE id IN ($k + 100, $k + 200)",
    "DELETE FROM $t WHERE id = 3000 - $k % 3",
    "DELETE FROM $t WHERE n = $k + 1",
    "INSERT INTO $t VALUES ($k + 5000, 7, 1000 + $k, -0.0, 1.13, NULL, '2026-01-08')",
];
const NUMBERS: [u32; 3] = [7, 49, 357];

/// Runs each statement with each number on both tables. A comment gives each scan a shape of its own.
async fn compare(raw: &mut Raw, table: &str, statements: &[&str], phase: &str) {
    for statement in statements {
        for number in NUMBERS {
            let text = statement.replace("$k", &number.to_string());
            let scan = text.replace("$t", &format!("scanned /* {phase} {number} */"));
            let mut replies = [raw.query(&text.replace("$t", table)).await, raw.query(&scan).await];
            assert!(!replies[1][0].starts_with("error"), "{scan}: {replies:?}");
            if !text.contains("LIMIT") {
                for rows in &mut replies {
                    rows.sort();
                }
            }
            assert_eq!(replies[0], replies[1], "{text} {phase}");
        }
    }
}

async fn check_against_scans(key: &str) {
    let server = start_postgres().await;
    let mut raw = server.raw().await;
    raw.rows(&format!(
        "CREATE TABLE t (id int {key}, {COLUMNS}); CREATE TABLE scanned (id int, {COLUMNS})"
    ))
    .await;
    raw.rows(&format!("INSERT INTO t {ROWS}; INSERT INTO scanned {ROWS}")).await;
    for columns in INDEXES.iter().chain(key.is_empty().then_some(&"id")) {
        raw.rows(&format!("CREATE INDEX ON t ({columns})")).await;
    }
    compare(&mut raw, "t", CHANGES, "before").await;
    compare(&mut raw, "t", QUERIES, "committed").await;
    raw.rows("ALTER TABLE t COMPACT").await;
    raw.rows("BEGIN").await;
    let later: Vec<_> = CHANGES.iter().map(|text| text.replace("5000", "6000")).collect();
    compare(&mut raw, "t", &later.iter().map(String::as_str).collect::<Vec<_>>(), "changing").await;
    compare(&mut raw, "t", QUERIES, "uncommitted").await;
}

#[tokio::test]
async fn the_indexes_of_a_table_with_a_key_give_the_rows_of_a_scan() {
    check_against_scans("PRIMARY KEY").await;
}

#[tokio::test]
async fn the_indexes_of_a_table_without_a_key_give_the_rows_of_a_scan() {
    check_against_scans("").await;
}

#[tokio::test]
async fn a_join_by_keys_reads_few_rows_and_names_its_indexes() {
    let server = start_postgres().await;
    let mut raw = server.raw().await;
    raw.rows(&format!("CREATE TABLE t (id int PRIMARY KEY, {COLUMNS}); INSERT INTO t {ROWS}"))
        .await;
    raw.rows("CREATE INDEX by_n ON t (n) INCLUDE (name)").await;
    let query = "SELECT b.name FROM t a JOIN t b ON b.n = a.kind WHERE a.id = 7";
    let plan = raw.rows(&format!("EXPLAIN {query}")).await.join("\n");
    assert!(plan.contains("Index: t_pkey on t (id), for equal values"), "{plan}");
    assert!(plan.contains("Index: by_n on t (n), for a join with few rows"), "{plan}");
    let analyzed = raw.rows(&format!("EXPLAIN ANALYZE {query}")).await.join("\n");
    assert!(analyzed.contains("Indexes of t (id), t (n) -- 4 rows read"), "{analyzed}");
}

#[tokio::test]
async fn a_cached_plan_follows_nested_views_functions_and_settings() {
    let server = start_postgres().await;
    let (mut raw, mut other) = (server.raw().await, server.raw().await);
    raw.rows(
        "CREATE TABLE t (id int PRIMARY KEY, at timestamptz); INSERT INTO t VALUES (1, '2026-01-01 23:00Z');
         CREATE FUNCTION f(n int) RETURNS int LANGUAGE sql AS 'SELECT n + 1';
         CREATE VIEW below AS SELECT id, at, 1 AS n FROM t; CREATE VIEW above AS SELECT * FROM below",
    )
    .await;
    let query = "SELECT f(n), at::date FROM above WHERE id = 1";
    for (is_own, change, expected) in [
        (true, "SELECT 1", "2|2026-01-01"),
        (false, "CREATE OR REPLACE VIEW below AS SELECT id, at, 5 AS n FROM t", "6|2026-01-01"),
        (
            false,
            "CREATE OR REPLACE FUNCTION f(n int) RETURNS int LANGUAGE sql AS 'SELECT n + 2'",
            "7|2026-01-01",
        ),
        (false, "SET TimeZone = 'Asia/Tokyo'", "7|2026-01-01"),
        (true, "SET TimeZone = 'Asia/Tokyo'", "7|2026-01-02"),
    ] {
        if is_own { &mut raw } else { &mut other }.rows(change).await;
        for _ in 0..3 {
            assert_eq!(raw.rows(query).await, [expected], "{change}");
        }
    }
}

#[tokio::test]
async fn a_cached_plan_takes_no_value_that_planning_would_treat_otherwise() {
    let server = start_postgres().await;
    let mut raw = server.raw().await;
    raw.rows("CREATE TABLE t (id smallint PRIMARY KEY, code varchar(3), price numeric(4, 2) CHECK (price < 50))").await;
    raw.rows("INSERT INTO t VALUES (1, 'a', 1)").await;
    let update = |code: &str, price: &str| {
        format!("UPDATE t SET code = '{code}', price = price * {price} WHERE id = 1")
    };
    for _ in 0..3 {
        raw.rows(&update("abc", "1.5")).await;
    }
    assert_eq!(
        raw.state(&update("abcd", "1.5")).await,
        raw.state(&(update("abcd", "1.5") + " AND true")).await
    );
    raw.rows(&update("abc", "9.5")).await;
    assert_eq!(raw.state(&update("abc", "2.5")).await, "23514");
    raw.rows("BEGIN").await;
    for _ in 0..3 {
        raw.rows(&update("xyz", "0.5")).await;
    }
    assert_eq!(raw.state(&update("xyz", "0.5").replace('*', "/ 0 *")).await, "22012");
    assert_eq!(raw.state(&update("xyz", "0.5")).await, "25P02");
    raw.rows("ROLLBACK; BEGIN READ ONLY").await;
    assert_eq!(raw.state(&update("xyz", "0.5")).await, "25006");
    raw.rows("ROLLBACK").await;
    assert_eq!(raw.rows("SELECT * FROM t").await, ["1|abc|32.11"]);
}

#[tokio::test]
async fn a_large_load_with_new_keys_is_checked_like_any_other() {
    let server = start_postgres().await;
    let mut raw = server.raw().await;
    raw.rows("CREATE TABLE t (id int PRIMARY KEY, price numeric(8, 2), note text, ok boolean)")
        .await;
    let lines = |ids: std::ops::Range<u32>| -> String {
        ids.flat_map(|id| {
            [id.to_string(), "\t1.005\t".to_owned(), "x".repeat(60), "\t\\N\n".to_owned()]
        })
        .collect()
    };
    for (data, expected) in [
        (lines(0..20_000) + &lines(5..6), "error 23505"),
        (lines(0..20_000), "COPY 20000"),
        (lines(19_999..40_000), "error 23505"),
        (lines(20_000..40_000) + "x\t1\t\tt\n", "error 22P02"),
    ] {
        assert_eq!(copy_in(&mut raw, "COPY t FROM STDIN", data.as_bytes()).await[1], expected);
    }
    let values: Vec<_> = (20_000..23_000).map(|id| format!("({id}, 1.01, 'y', true)")).collect();
    let insert = format!("INSERT INTO t VALUES {}", values.join(", "));
    raw.rows("BEGIN").await;
    raw.rows(&insert).await;
    raw.rows("COMMIT").await;
    assert_eq!(raw.state(&insert).await, "23505");
    assert_eq!(
        raw.rows("SELECT count(*), sum(price), count(ok) FROM t").await,
        ["23000|23230.00|3000"]
    );
}
