//! The sizes of relations, and the statistics of statements and connections.

use super::server::{Server as _, start_postgres};

#[tokio::test]
async fn statements_are_counted_by_their_shapes_whether_or_not_their_plans_are_cached() {
    let cluster = start_postgres().await;
    let mut raw = cluster.raw().await;
    raw.rows("CREATE TABLE t (id int PRIMARY KEY, s text)").await;
    for id in 1..=6 {
        raw.rows(&format!("INSERT INTO t VALUES ({id}, 'a'), ({}, 'b')", id + 10)).await;
        raw.rows(&format!("SELECT s FROM t WHERE id = {}", id + 100 * (id % 2))).await;
    }
    assert_eq!(raw.state("INSERT INTO t VALUES (1, 'again')").await, "23505");
    let listed = "SELECT query, calls, rows, 0 < min_exec_time AND min_exec_time <= max_exec_time
        FROM pg_stat_statements WHERE query NOT LIKE '%pg_stat%' ORDER BY 1";
    let expected = ["INSERT INTO t VALUES ($1, $2)|6|12|t", "SELECT s FROM t WHERE id = $1|6|3|t"];
    assert_eq!(raw.rows(listed).await, expected);
    raw.rows("SELECT pg_stat_statements_reset()").await;
    raw.rows("SELECT s FROM t WHERE id = 1").await;
    assert_eq!(raw.rows(listed).await, ["SELECT s FROM t WHERE id = $1|1|1|t"]);

    let metric = |name: &str, condition: &str| {
        format!(
            "SELECT CAST(SUM(value) AS INT) FROM rainstorm.metrics WHERE name = 'rainstorm_{name}' AND {condition}"
        )
    };
    cluster.shows(&metric("statements_total", "labels['outcome'] = 'failed'"), &["1"]).await;
    cluster.shows(&metric("connections", "labels['protocol'] = 'postgres'"), &["1"]).await;
    cluster.shows(&metric("compaction_pending_flushes", "TRUE"), &["0"]).await;
}

#[tokio::test]
async fn the_size_of_a_table_is_that_of_its_files() {
    let cluster = start_postgres().await;
    let mut raw = cluster.raw().await;
    raw.rows("CREATE TABLE t AS SELECT md5(g::text) AS s FROM generate_series(1, 40000) g").await;
    raw.rows("CREATE INDEX by_s ON t (s); CREATE VIEW v AS SELECT * FROM t").await;
    let files = |pattern: &str| {
        format!("(SELECT SUM(size) FROM rainstorm.files WHERE path LIKE '{pattern}')")
    };
    let sizes = format!(
        "SELECT pg_table_size('t') = {}, pg_relation_size('by_s') = {}, pg_relation_size('v'),
           pg_total_relation_size('t') = pg_table_size('t') + pg_indexes_size('t'),
           pg_database_size('rainstorm') = pg_total_relation_size('t'), pg_size_pretty(pg_table_size('t')) LIKE '% kB'",
        files("/tables/t-%.parquet"),
        files("%/indexes/t-%"),
    );
    rainstorm_testing::retry(async || match raw.rows(&sizes).await {
        rows if rows == ["t|t|0|t|t|t"] => Ok(()),
        rows => Err(format!("{rows:?}")),
    })
    .await;
}
