//! Lookups by a key or an index, which the keyed store answers.

use rainstorm_testing::Cluster;

use super::raw::Raw;
use super::server::{Server as _, start};

const FRESH: &str = "FRESHNESS = INTERVAL '0.1' SECOND";

/// Creates the view `v`, whose key is `(id, name)`, and which keeps groups of fewer than three rows.
async fn with_view(server: &Cluster) -> Raw {
    let mut raw = server.raw().await;
    raw.rows(&format!(
        "CREATE TABLE t (id INT, name STRING, amount DECIMAL(8, 2), at TIMESTAMP_LTZ(3));
         INSERT INTO t SELECT id, name, 1.5, TIMESTAMP_LTZ '2026-01-01 10:00:00Z' FROM
           (VALUES (1, 'a'), (1, 'a'), (-2, 'it''s'), (3, ''), (NULL, 'a'), (4, NULL)) AS r (id, name);
         CREATE MATERIALIZED VIEW v {FRESH} AS
         SELECT SUM(amount) AS total, id, name, MAX(at) AS at, ARRAY[COUNT(*)] AS counts
         FROM t GROUP BY id, name HAVING COUNT(*) < 3"
    ))
    .await;
    raw
}

#[tokio::test]
async fn a_lookup_returns_what_a_scan_does_without_the_memory_of_a_query() {
    let server = start(&[]).await;
    let mut raw = with_view(&server).await;
    raw.rows("SET TimeZone = 'Asia/Tokyo'").await;
    for (query, rows) in [
        ("SELECT * FROM v WHERE id = 1 AND name = 'a'", 1),
        ("SELECT NAME, total AS t, name FROM V WHERE Name = 'it''s' AND id = -2", 1),
        ("SELECT x.*, x.id FROM v x WHERE x.id = 3::INTEGER AND name = CAST('' AS STRING)", 1),
        ("SELECT * FROM v WHERE id = 1 AND name = 'A'", 0),
        ("SELECT * FROM v WHERE id = 4 AND name = ''", 0),
        ("SELECT * FROM v WHERE id = 0 AND name = 'a'", 0),
    ] {
        let scan = query.replacen("id = ", "id + 0 = ", 1);
        let scanned = raw.query(&scan).await;
        assert!(scanned.contains(&format!("SELECT {rows}")), "{query}: {scanned:?}");
        raw.rows("SET 'state.memory-budget' = '1 b'").await;
        // The second is answered without a call to the leader.
        assert_eq!([raw.query(query).await, raw.query(query).await], [&*scanned; 2], "{query}");
        raw.rows("RESET 'state.memory-budget'").await;
    }
    let mut scanned = raw.rows("SELECT counts, x.* FROM v x WHERE 1 = 1").await;
    raw.rows("SET 'state.memory-budget' = '1 b'").await;
    let mut copied = raw.rows("SELECT counts, x.* FROM v x").await;
    raw.rows("RESET 'state.memory-budget'").await;
    scanned.sort();
    copied.sort();
    assert_eq!((copied.len(), copied), (5, scanned));
    for (rest, rows) in [
        ("id = 1", &["1"][..]),
        ("id = 1 AND id = 3 AND name = 'a'", &[]),
        ("id = 4294967297 AND name = 'a'", &[]),
        ("id = 1 AND name = 'a' LIMIT 0", &[]),
        ("id = 1 AND name = 'a' LIMIT 1 OFFSET 1", &[]),
        ("id = 1 AND name = 'b' OR id = 3", &["3"]),
        ("id = 1 AND name = 'a' AND total = 1", &[]),
        ("id = 1 + 2 AND name = ''", &["3"]),
    ] {
        assert_eq!(raw.rows(&format!("SELECT id FROM v WHERE {rest}")).await, rows, "{rest}");
    }
    assert_eq!(raw.state("SELECT v.id FROM v AS x WHERE id = 1 AND name = 'a'").await, "42703");
}

#[tokio::test]
async fn a_date_is_a_key() {
    let server = start(&[]).await;
    let mut raw = server.raw().await;
    raw.rows(
        "CREATE TABLE t (d DATE); INSERT INTO t VALUES (DATE '2026-01-02');
         CREATE MATERIALIZED VIEW v AS SELECT d, COUNT(*) AS n FROM t GROUP BY d;
         SET 'state.memory-budget' = '1 b'",
    )
    .await;
    for (date, rows) in [("DATE '2026-01-02'", 1), ("'2026-01-02'", 1), ("'2026-02-01'", 0)] {
        assert_eq!(raw.rows(&format!("SELECT n FROM v WHERE d = {date}")).await.len(), rows);
    }
    raw.state("SELECT n FROM v WHERE d = '2026-02-30'").await;
}

#[tokio::test]
async fn a_lookup_sees_the_writes_of_its_session() {
    let server = start(&[]).await;
    let (_, client) = (with_view(&server).await, server.driver().await);
    let lookup = "SELECT counts FROM v WHERE id = $1 AND name = $2";
    let lookup = client.prepare(lookup).await.unwrap();
    for (id, counts) in [(7, &["{1}"][..]), (7, &["{2}"]), (7, &[]), (8, &["{1}"])] {
        client.query(&lookup, &[&id, &"a\\'${X}"]).await.unwrap();
        let insert = "INSERT INTO t (id, name) VALUES ($1, $2)";
        client.execute(insert, &[&id, &"a\\'${X}"]).await.unwrap();
        let found = client.query(&lookup, &[&id, &"a\\'${X}"]).await.unwrap();
        let found = found.iter().map(|row| format!("{{{}}}", row.get::<_, Vec<i64>>(0)[0]));
        assert_eq!(found.collect::<Vec<_>>(), counts);
    }
    assert!(client.query(&lookup, &[&None::<i32>, &"a"]).await.unwrap().is_empty());
}

#[tokio::test]
async fn keys_and_indexes_of_tables_and_views_follow_their_rows() {
    let server = start(&[]).await;
    let mut raw = server.raw().await;
    raw.rows(
        "CREATE TABLE keyed (id INT PRIMARY KEY, tag STRING); CREATE TABLE plain (id INT, tag STRING);
         INSERT INTO keyed VALUES (1, 'a'), (2, 'a'), (3, 'b'), (4, NULL);
         INSERT INTO plain SELECT * FROM keyed;
         CREATE MATERIALIZED VIEW v AS SELECT id, MAX(tag) AS tag FROM keyed GROUP BY id;
         CREATE INDEX ON keyed (tag); CREATE INDEX ON plain (tag); CREATE INDEX ON v (tag)",
    )
    .await;
    for (change, ids) in [
        ("SELECT * FROM $t", &["1", "2"][..]),
        ("UPDATE $t SET tag = 'a' WHERE id IN (3, 9)", &["1", "2", "3"]),
        ("DELETE FROM $t WHERE tag = 'a' AND id < 3", &["3"]),
        ("INSERT OVERWRITE $t VALUES (5, 'a'), (6, 'a'), (7, 'b')", &["5", "6"]),
    ] {
        for table in ["keyed", "plain"] {
            raw.rows(&change.replace("$t", table)).await;
        }
        for relation in ["keyed", "plain", "v"] {
            for condition in ["tag = 'a'", "tag = 'a'", "tag IN ('a', 'c')", "tag < 'b'"] {
                let query = format!("SELECT id FROM {relation} WHERE {condition}");
                let mut found = raw.rows(&query).await;
                found.sort();
                assert_eq!(found, ids, "{query} after {change}");
                assert_eq!(raw.rows(&format!("{query} LIMIT 1")).await.len(), 1, "{query}");
            }
        }
    }
    raw.rows("ALTER TABLE plain ADD note STRING; INSERT INTO plain VALUES (8, 'c', 'new')").await;
    assert_eq!(raw.rows("SELECT note FROM plain WHERE tag = 'c'").await, ["new"]);
    assert_eq!(raw.rows("SELECT tag FROM keyed WHERE id = 7").await, ["b"]);
}

#[tokio::test]
async fn a_repeated_lookup_follows_the_definitions() {
    let server = start(&[]).await;
    let mut raw = with_view(&server).await;
    let lookup = "SELECT total FROM v WHERE id = 1 AND name = 'a'";
    for (change, rows) in [
        ("SELECT 1", &["3.00"][..]),
        ("CREATE TEMPORARY VIEW v AS SELECT 1 AS id, 'a' AS name, 9 AS total", &["9"]),
        ("DROP TEMPORARY VIEW v", &["3.00"]),
        ("TRUNCATE t; REFRESH MATERIALIZED VIEW v", &[]),
    ] {
        raw.rows(change).await;
        assert_eq!([raw.rows(lookup).await, raw.rows(lookup).await], [rows; 2], "{change}");
    }
    server.raw().await.rows("DROP MATERIALIZED VIEW v").await;
    assert_eq!(raw.state(lookup).await, "42P01");
}

#[tokio::test]
async fn a_checkpoint_becomes_visible_at_once() {
    let server = start(&[]).await;
    let (mut raw, client) = (server.raw().await, server.driver().await);
    raw.rows(&format!(
        "SET 'parallelism.default' = '1';
         CREATE TABLE t (n INT); INSERT INTO t VALUES (1);
         CREATE MATERIALIZED VIEW v {FRESH} AS SELECT k, COUNT(*) AS n
         FROM t CROSS JOIN UNNEST(ARRAY[{}]) AS u (k) GROUP BY k",
        (0..500).map(|key| key.to_string()).collect::<Vec<_>>().join(", ")
    ))
    .await;
    let lookup = client.prepare("SELECT n FROM v WHERE k = $1").await.unwrap();
    let write = async {
        for _ in 1..5 {
            raw.rows("INSERT INTO t VALUES (1)").await;
        }
    };
    let read = async {
        let (mut key, mut highest) = (0, 1);
        while highest < 5 {
            key = (key + 97) % 500;
            let count: i64 = client.query_one(&lookup, &[&key]).await.unwrap().get(0);
            assert!(count >= highest, "key {key} has {count} after another had {highest}");
            highest = count;
        }
    };
    tokio::join!(write, read);
}

#[tokio::test]
async fn a_lookup_in_a_view_that_is_behind_warns_or_fails() {
    let server = start(&[]).await;
    let mut raw = with_view(&server).await;
    raw.rows("ALTER MATERIALIZED VIEW v SUSPEND; INSERT INTO t (id) VALUES (9)").await;
    let lookup = "SELECT total FROM v WHERE id = 1 AND name = 'a'";
    for (setting, expected) in [("warn", "may disagree"), ("error", "error 55P03")] {
        raw.rows(&format!("SET 'read.on-timeout' = '{setting}'")).await;
        for replies in [raw.query(lookup).await, raw.query(lookup).await] {
            assert_eq!(replies.iter().filter(|it| it.contains(expected)).count(), 1, "{replies:?}");
        }
    }
}

#[tokio::test]
async fn every_lookup_in_a_suspended_view_has_a_warning() {
    let server = start(&[]).await;
    let mut raw = with_view(&server).await;
    for (change, warnings) in [("SUSPEND", 1), ("RESUME", 0)] {
        raw.rows(&format!("ALTER MATERIALIZED VIEW v {change}")).await;
        let by_key = "SELECT total FROM v WHERE id = 1 AND name = 'a'";
        for query in [by_key, by_key, "SELECT * FROM v"] {
            let replies = raw.query(query).await;
            let is_warning = |it: &&String| it.starts_with("warning") && it.ends_with("suspended");
            assert_eq!(replies.iter().filter(is_warning).count(), warnings, "{replies:?}");
        }
    }
}
