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
