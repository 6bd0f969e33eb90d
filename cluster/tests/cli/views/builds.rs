//! The work of a view's first build.

use rainstorm_testing::Cluster;

use crate::program;

#[tokio::test]
async fn all_subtasks_scan_and_each_group_is_emitted_once() {
    let cluster = Cluster::with_worker(program, "2", &[]).await;
    let script = "
        SET 'table.sql-dialect' = 'postgres';
        SET 'parallelism.default' = '2';
        CREATE TABLE readings (meter bigint, watts bigint);
        INSERT INTO readings SELECT n, 1 FROM generate_series(1, 150000) n;
        INSERT INTO readings SELECT n, n % 2 FROM generate_series(1, 150000) n;
        CREATE MATERIALIZED VIEW usage AS
          SELECT meter, sum(watts) AS total FROM readings WHERE watts > 0 GROUP BY meter";
    cluster.sql(script).await;
    let sources = "SELECT COUNT(*), SUM(rows_out) FROM rainstorm.operators WHERE operator = 'Source' AND rows_out > 0";
    cluster.shows(sources, &["2,225000"]).await;
    cluster
        .shows("SELECT SUM(rows_in) FROM rainstorm.operators WHERE operator = 'Sink'", &["150000"])
        .await;

    // Only one of the shares follows the changes.
    cluster.sql("INSERT INTO readings VALUES (1, 5), (0, 7), (2, 0); FLUSH").await;
    assert_eq!(cluster.sql("SELECT COUNT(*), SUM(total) FROM usage").await, ["150001,225012"]);
}

#[tokio::test]
async fn explain_estimates_the_result_the_state_and_the_indexes() {
    let cluster = Cluster::with_worker(program, "2", &[]).await;
    let tables = "
        SET 'table.sql-dialect' = 'postgres';
        CREATE TABLE meters (id bigint PRIMARY KEY, street bigint);
        CREATE TABLE readings (meter bigint, watts bigint);
        CREATE TABLE alarms (meter bigint) WITH ('connector' = 'datagen');
        INSERT INTO meters SELECT n, n / 4 FROM generate_series(0, 19999) n;
        INSERT INTO readings SELECT n * 7919 % 20000, n FROM generate_series(1, 140000) n";
    cluster.sql(tables).await;
    let view = "CREATE MATERIALIZED VIEW usage AS SELECT m.street, SUM(r.watts) AS total
        FROM readings r JOIN meters m ON m.id = r.meter WHERE r.watts > 70000 GROUP BY m.street";
    let plan = cluster.sql(&format!("EXPLAIN {view}")).await;
    let figure = |label: &str| -> f64 {
        let rest = plan.iter().find_map(|line| line.split_once(label)).expect(label).1;
        rest.split(' ').next().unwrap().parse().unwrap()
    };
    assert!((4000.0..6000.0).contains(&figure("rows of the result: ")), "{plan:?}");
    assert!(plan.iter().any(|it| it.contains("readings (meter)") && it.contains("is built")));
    cluster.sql(view).await;
    let kib = figure("all state: ");
    let is_near = format!(
        "SELECT SUM(state_bytes) / 1024.0 / {kib} BETWEEN 0.5 AND 2 FROM rainstorm.operators"
    );
    cluster.shows(&is_near, &["true"]).await;

    let unknown = "EXPLAIN CREATE MATERIALIZED VIEW v AS SELECT DISTINCT meter FROM alarms";
    let plan = cluster.sql(unknown).await.concat();
    assert!(plan.contains("all state: unknown") && plan.contains("not sampled: table 'alarms'"));
}

#[tokio::test]
async fn explain_names_what_a_change_may_have_to_recompute() {
    let cluster = Cluster::with_worker(program, "2", &[]).await;
    cluster.sql("CREATE TABLE t (id INT PRIMARY KEY, n INT)").await;
    for (query, expected) in [
        ("SUM(n) AS s, MAX(n) AS m, MEDIAN(n) AS middle FROM t", None),
        ("LAG(n) OVER (ORDER BY id) AS earlier FROM t", None),
        ("ARRAY_AGG(n) AS ns FROM t", Some("array_agg handles all rows of its group")),
        (
            "RANK() OVER (ORDER BY n) AS r FROM t",
            Some("OVER may recompute all rows of its partition"),
        ),
    ] {
        let plan =
            cluster.sql(&format!("EXPLAIN CREATE MATERIALIZED VIEW v AS SELECT {query}")).await;
        let cost = plan.iter().find_map(|line| line.strip_prefix("one change: "));
        assert_eq!(cost, expected, "{plan:?}");
    }
}

#[tokio::test]
async fn a_ranking_without_a_key_is_computed_in_buckets_that_can_spill() {
    let cluster = Cluster::with_worker(program, "2", &[]).await;
    let script = "
        SET 'table.sql-dialect' = 'postgres';
        CREATE TABLE t (id bigint PRIMARY KEY, n bigint);
        INSERT INTO t SELECT n, n % 1000 FROM generate_series(1, 30000) n";
    cluster.sql(script).await;
    let queries = [
        "SELECT id, n FROM t ORDER BY n DESC, id LIMIT 100 OFFSET 5",
        "SELECT n + 1 AS m FROM t ORDER BY n LIMIT 70",
        "SELECT id, RANK() OVER (ORDER BY n) AS r FROM t QUALIFY r <= 40",
        "SELECT id, DENSE_RANK() OVER (ORDER BY n) AS r FROM t QUALIFY r <= 2",
    ];
    for (index, query) in queries.iter().enumerate() {
        let view = format!("CREATE MATERIALIZED VIEW v{index} AS {query}");
        let plan = cluster.sql(&format!("SET 'parallelism.default' = '2'; EXPLAIN {view}")).await;
        let spills = |line: &String| line.contains("TopN: ") && !line.contains("cannot spill");
        assert!(plan.iter().any(spills), "{plan:?}");
        cluster.sql(&format!("SET 'parallelism.default' = '2'; {view}")).await;
    }
    for change in
        ["UPDATE t SET n = 999 - n WHERE id % 7 = 0", "DELETE FROM t WHERE n > 990 OR n < 3"]
    {
        cluster.sql(&format!("{change}; FLUSH")).await;
        for (index, query) in queries.iter().enumerate() {
            let mut found = cluster.sql(&format!("SELECT * FROM v{index}")).await;
            let mut expected = cluster.sql(query).await;
            found.sort();
            expected.sort();
            assert_eq!(found, expected, "{query}");
        }
    }
}

#[tokio::test]
async fn a_group_that_exceeds_the_memory_is_named_as_the_cause() {
    let cluster = Cluster::with_worker(program, "1", &[]).await;
    let load = "SET 'table.sql-dialect' = 'postgres';
        CREATE TABLE t (n bigint, s text);
        INSERT INTO t SELECT n, lpad(n::text, 400, '0') FROM generate_series(1, 40000) n";
    cluster.sql(load).await;
    for query in [
        "SUM(n) OVER (PARTITION BY n / 100000 ORDER BY s ROWS 2 PRECEDING) AS v FROM t",
        "SUM(n) OVER (ORDER BY s ROWS 2 PRECEDING) AS v FROM t",
    ] {
        let create = format!(
            "SET 'state.memory-budget' = '12 mb'; DROP MATERIALIZED VIEW IF EXISTS v;
             CREATE MATERIALIZED VIEW v AS SELECT {query}"
        );
        let stderr = cluster.run(["sql", "-c", &create]).await.stderr;
        assert!(stderr.contains("one group or partition has too many rows"), "{query}: {stderr}");
    }
}
