//! A view has the rows that its query returns.

use rainstorm_testing::Cluster;

use super::FRESH;
use crate::program;

/// Queries with a natural key, with a NULL or floating-point key, without one, and append-only.
const QUERIES: &[&str] = &[
    "SELECT city, COUNT(*) AS n, SUM(amount) AS total FROM orders GROUP BY city",
    "SELECT COUNT(*) AS n, MAX(amount) AS top FROM orders",
    "SELECT amount, COUNT(*) AS n FROM orders GROUP BY amount",
    "SELECT COUNT(*) AS n FROM orders GROUP BY city",
    "SELECT city, MAP['a', amount] AS m, ARRAY[amount] AS a FROM orders",
    "SELECT o.amount, v.page FROM orders AS o LEFT JOIN visits AS v ON o.city = v.city",
    "SELECT id, amount FROM orders ORDER BY amount DESC, id LIMIT 2",
    "SELECT city, UPPER(page) AS page FROM visits ORDER BY page",
    "SELECT n, COUNT(*) AS cities FROM v0 GROUP BY n",
    "SELECT SUM(n) AS n FROM v3",
    "SELECT COUNT(*) AS n, MIN(page) AS page FROM visits",
];

#[tokio::test]
async fn views_equal_their_queries_after_each_change() {
    let cluster = Cluster::with_worker(program, "2", &[]).await;
    let tables = "
        CREATE TABLE orders (id INT PRIMARY KEY NOT ENFORCED, city STRING, amount DOUBLE);
        CREATE TABLE visits (city STRING, page STRING);
        INSERT INTO orders VALUES (1, 'Oslo', 1.5), (2, 'Oslo', 1.5), (3, NULL, 4), (4, 'Bern', 2)";
    cluster.sql(tables).await;
    for (number, query) in QUERIES.iter().enumerate() {
        let script = format!(
            "CREATE MATERIALIZED VIEW v{number} {FRESH} AS {query}; SELECT * FROM v{number}"
        );
        assert_eq!(cluster.sql(&script).await, cluster.sql(query).await, "{query}");
    }
    for change in [
        "INSERT INTO visits VALUES ('Oslo', 'a'), ('Oslo', 'a'), ('Rome', 'b');
         INSERT INTO orders VALUES (5, NULL, 9)",
        "INSERT INTO orders VALUES (1, 'Rome', 7), (4, 'Oslo', 1.5), (5, 'Rome', NULL)",
    ] {
        cluster.sql(&format!("{change}; FLUSH")).await;
        for (number, query) in QUERIES.iter().enumerate() {
            let rows = cluster.sql(&format!("SELECT * FROM v{number}")).await;
            assert_eq!(rows, cluster.sql(query).await, "{query}");
        }
    }
    assert_eq!(cluster.sql("SELECT * FROM v0").await, [",1,4.0", "Oslo,2,3.0", "Rome,2,7.0"]);
}

#[tokio::test]
async fn a_view_of_bounded_input_is_complete_until_it_is_refreshed() {
    let cluster = Cluster::with_worker(program, "2", &[]).await;
    cluster.write("in.csv", "k,n\na,1\na,2\nb,5\n");
    let create =
        "CREATE MATERIALIZED VIEW sums (k, total) AS SELECT k, SUM(n) FROM 'in.csv' GROUP BY k";
    let ran = cluster.attempt(create).await;
    assert!(ran.stderr.contains("is complete and will not change"), "{}", ran.stderr);
    let first = "CREATE TABLE t (n INT) WITH ('connector' = 'http'); CREATE MATERIALIZED VIEW first AS SELECT n FROM t LIMIT 2";
    let ran = cluster.attempt(first).await;
    assert!(ran.stderr.contains("stops changing when it reaches its LIMIT"), "{}", ran.stderr);
    cluster.sql("DROP MATERIALIZED VIEW first").await;
    assert_eq!(cluster.sql("SELECT k, total FROM sums").await, ["a,3", "b,5"]);
    assert_eq!(cluster.sql("SELECT state FROM rainstorm.materialized_views").await, ["complete"]);
    cluster.write("in.csv", "k,n\nc,7\n");
    assert_eq!(cluster.sql("REFRESH MATERIALIZED VIEW sums; SELECT * FROM sums").await, ["c,7"]);
}

#[tokio::test]
async fn rows_expire_and_appear_as_time_passes() {
    let cluster = Cluster::with_worker(program, "2", &[]).await;
    let views = format!(
        "SET 'table.local-time-zone' = 'Asia/Tokyo';
         CREATE TABLE events (name STRING, ts TIMESTAMP_LTZ(3));
         CREATE MATERIALIZED VIEW recent {FRESH} AS
           SELECT name FROM events WHERE name <> 'other' AND ts > NOW() - INTERVAL '1' HOUR;
         CREATE MATERIALIZED VIEW due {FRESH} AS
           SELECT COUNT(*) AS n FROM events
           WHERE ts BETWEEN CURRENT_TIMESTAMP - INTERVAL '10' MINUTE AND LOCALTIMESTAMP"
    );
    cluster.sql(&views).await;
    let rows = "INSERT INTO events VALUES
        ('old', NOW() - INTERVAL '2' HOUR), ('unknown', NULL), ('other', NOW()),
        ('leaves', NOW() - INTERVAL '3595' SECOND), ('comes', NOW() + INTERVAL '5' SECOND)";
    cluster.sql(rows).await;
    cluster.shows("SELECT * FROM due", &["2"]).await;
    cluster.shows("SELECT * FROM recent", &["comes"]).await;

    let hourly = "SELECT * FROM events WHERE HOUR(ts) = HOUR(NOW())";
    cluster
        .refuses(&format!("CREATE MATERIALIZED VIEW v AS {hourly}"), "with the current time")
        .await;
    let plain = "EXPLAIN SELECT * FROM events /*+ OPTIONS('source.monitor-interval' = '1 s') */
        WHERE ts > NOW() - INTERVAL '1' HOUR";
    assert!(cluster.sql(plain).await.concat().contains("so rows do not expire"));
}

#[tokio::test]
async fn an_idle_view_writes_nothing() {
    let cluster = Cluster::with_worker(program, "2", &[]).await;
    let script = format!(
        "CREATE TABLE t (k INT); INSERT INTO t VALUES (1), (1);
         CREATE MATERIALIZED VIEW v {FRESH} AS SELECT COUNT(*) AS n FROM t GROUP BY k"
    );
    cluster.sql(&script).await;
    let status = async || {
        let query = "SELECT refreshed, checkpoint FROM rainstorm.materialized_views";
        let row = cluster.sql(query).await.remove(0);
        row.split_once(',').map(|(time, number)| (time.to_owned(), number.to_owned())).unwrap()
    };
    let mut first = status().await;
    // The checkpoint after the last rows may still differ.
    loop {
        let last = std::mem::replace(&mut first, status().await);
        if first.0 != last.0 && first.1 == last.1 {
            break;
        }
    }
    let files = cluster.run(["fs", "ls", "-r", "/jobs"]).await.stdout;
    let mut times = std::collections::BTreeSet::new();
    while times.len() < 5 {
        let (time, checkpoint) = status().await;
        assert_eq!(checkpoint, first.1);
        times.insert(time);
    }
    assert_eq!(cluster.run(["fs", "ls", "-r", "/jobs"]).await.stdout, files);
}
