//! Columns of type `interval`. The expected values are those of PostgreSQL 15.

use super::copy::copy_in;
use super::server::{Server as _, start, start_postgres};

const TASKS: &str = "CREATE TABLE tasks (id int PRIMARY KEY, took interval DEFAULT '5 min');
    INSERT INTO tasks VALUES (1, '1 day'), (2, '24 hours'), (3, NULL),
        (4, '-1 year 2 days -00:00:00.000001');
    INSERT INTO tasks (id) VALUES (5)";

#[tokio::test]
async fn intervals_keep_their_parts_and_compare_by_length_also_in_files() {
    let server = start_postgres().await;
    let mut raw = server.raw().await;
    raw.rows(TASKS).await;
    let copied =
        copy_in(&mut raw, "COPY tasks FROM STDIN", b"6\t1 mon -02:03:04.5\n7\t\\N\n").await;
    assert_eq!(copied[1], "COPY 2");
    for _ in ["recent rows", "files"] {
        let all = ["-1 years +2 days -00:00:00.000001", "00:05:00", "1 day", "24:00:00"];
        let ordered = raw.rows("SELECT took FROM tasks ORDER BY took, id").await;
        assert_eq!(ordered, [&all[..], &["1 mon -02:03:04.5", "∅", "∅"]].concat());
        for (condition, ids) in [
            ("took = '1440 min'", "1 2"),
            ("took > '25 hours'", "6"),
            ("took IN ('1 day', '300 s')", "1 2 5"),
            ("took IS NULL", "3 7"),
        ] {
            let found =
                raw.rows(&format!("SELECT id FROM tasks WHERE {condition} ORDER BY 1")).await;
            assert_eq!(found.join(" "), ids, "{condition}");
        }
        assert_eq!(raw.rows("SELECT took FROM tasks WHERE id = 2").await, ["24:00:00"]);
        assert_eq!(raw.rows("SELECT count(DISTINCT took) FROM tasks").await, ["4"]);
        raw.query("ALTER TABLE tasks COMPACT").await;
    }
    let doubled = "UPDATE tasks SET took = took * 2 WHERE id = 2 RETURNING took";
    assert_eq!(raw.rows(doubled).await, ["48:00:00"]);
    let declared = "SELECT data_type FROM information_schema.columns WHERE column_name = 'took'";
    assert_eq!(raw.rows(declared).await, ["interval"]);
}

#[tokio::test]
async fn a_view_stores_and_groups_by_intervals() {
    let server = start_postgres().await;
    let mut raw = server.raw().await;
    raw.rows(TASKS).await;
    raw.query(
        "CREATE MATERIALIZED VIEW lengths AS SELECT took, count(*) AS n FROM tasks GROUP BY took;
         CREATE MATERIALIZED VIEW longest AS SELECT max(took) AS took FROM lengths",
    )
    .await;
    assert_eq!(raw.rows("SELECT n FROM lengths WHERE took = '24 hours'").await, ["2"]);
    raw.rows("UPDATE tasks SET took = '3 days' WHERE id = 1; FLUSH").await;
    assert_eq!(raw.rows("SELECT n FROM lengths WHERE took = '24 hours'").await, ["1"]);
    assert_eq!(raw.rows("SELECT took FROM longest").await, ["3 days"]);
}

#[tokio::test]
async fn a_group_keeps_its_months() {
    let server = start_postgres().await;
    let mut raw = server.raw().await;
    raw.rows("CREATE TABLE plans (period interval)").await;
    raw.rows("INSERT INTO plans VALUES ('1 year'), ('1 mon'), ('1 mon'), (NULL)").await;
    for query in [
        "SELECT DISTINCT period FROM plans",
        "SELECT period FROM plans GROUP BY period HAVING count(*) > 0",
        "SELECT period FROM plans UNION SELECT interval '1 year'",
        "SELECT period FROM plans EXCEPT SELECT interval '1 day'",
    ] {
        raw.query(&format!("CREATE MATERIALIZED VIEW periods AS {query}")).await;
        for from in [&format!("({query}) AS q"), "periods"] {
            let sql = format!("SELECT period, date '2024-01-31' + period FROM {from} ORDER BY 1");
            let expected = ["1 mon|2024-02-29 00:00:00", "1 year|2025-01-31 00:00:00", "∅|∅"];
            assert_eq!(raw.rows(&sql).await, expected, "{sql}");
        }
        raw.query("DROP MATERIALIZED VIEW periods").await;
    }
}

#[tokio::test]
async fn other_dialects_store_intervals_and_keys_or_connectors_do_not() {
    let server = start(&[]).await;
    let mut raw = server.raw().await;
    let later = "TIMESTAMP '2024-01-02 01:00:00' - TIMESTAMP '2024-01-01 00:00:00'";
    raw.query(&format!("CREATE TABLE t AS SELECT {later} AS d")).await;
    raw.rows("INSERT INTO t VALUES (INTERVAL '1' MONTH)").await;
    assert_eq!(copy_in(&mut raw, "COPY t FROM STDIN", b"-1 days +00:00:01\n").await[1], "COPY 1");
    let rows = raw.rows("SELECT TIMESTAMP '2024-01-01 00:00:00' + d FROM t ORDER BY d").await;
    assert_eq!(rows, ["2023-12-31 00:00:01", "2024-01-02 01:00:00", "2024-02-01 00:00:00"]);
    for sql in [
        "CREATE TABLE u (d INTERVAL PRIMARY KEY)",
        "CREATE TABLE u (n INT, d INTERVAL) PARTITIONED BY (d)",
        "CREATE TABLE u (d INTERVAL) WITH ('connector' = 'blackhole')",
        "CREATE TABLE u (d INTERVAL) WITH ('format' = 'json')",
        "CREATE TABLE u (d INTERVAL DAY TO SECOND)",
        "CREATE TABLE u (d ARRAY<INTERVAL>)",
        "CREATE INDEX by_d ON t (d)",
    ] {
        let replies = raw.query(sql).await;
        assert!(
            replies[0].starts_with("error") && replies[0] != "error XX000",
            "{sql}: {replies:?}"
        );
    }
}
