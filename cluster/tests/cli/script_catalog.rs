//! Scripts read the catalog, and jobs keep the definitions that they were started with.

use rainstorm_testing::{Cluster, eventually};

use crate::{interrupt, program};

const DEFINITIONS: &str = "
    CREATE TABLE orders (n INT) WITH ('connector' = 'values', 'rows' = '{\"n\": 1}');
    CREATE FUNCTION twice(x INT) RETURNS INT RETURN 2 * x;
    CREATE VIEW doubled AS SELECT twice(n) AS n FROM orders";

const LOCAL: &[&str] = &["--workers", "2", "--slots", "1"];

async fn script(cluster: &Cluster, text: &str) -> String {
    cluster.script(text, &["--format", "csv"]).await.unwrap()
}

async fn count(cluster: &Cluster, label: &str) -> u64 {
    let ran =
        cluster.attempt(&format!("SELECT COUNT(*) FROM labels WHERE label = '{label}'")).await;
    ran.stdout.lines().nth(1).map_or(0, |count| count.parse().unwrap())
}

/// Waits until a job has written more rows with this label.
async fn sees_more(cluster: &Cluster, label: &str) {
    let before = eventually("the table has rows", async || {
        let counts = [count(cluster, label).await, count(cluster, "old").await];
        (counts[1] > 0).then_some(counts[0])
    });
    let before = before.await;
    eventually(label, async || (count(cluster, label).await > before).then_some(())).await;
}

#[tokio::test]
async fn a_script_reads_the_catalog_and_changes_only_its_own_definitions() {
    let cluster = Cluster::local(program, LOCAL).await;
    cluster.csv(DEFINITIONS).await;
    assert_eq!(script(&cluster, "SELECT twice(n) AS n FROM doubled").await, "n\n4\n");
    let own = "(n INT) WITH ('connector' = 'values', 'rows' = '{\"n\": 5}'); SELECT n FROM orders";
    for create in
        ["CREATE TABLE orders", "CREATE TABLE IF NOT EXISTS orders", "CREATE TABLE ORDERS"]
    {
        assert_eq!(script(&cluster, &format!("{create} {own}")).await, "n\n5\n", "{create}");
    }
    assert_eq!(
        script(&cluster, "DROP TABLE IF EXISTS orders; SELECT n FROM orders").await,
        "n\n1\n"
    );
    cluster.write("drop.sql", "DROP TABLE orders");
    let refusal = cluster.run(["run", "drop.sql"]).await.stderr;
    assert!(refusal.contains("a script drops only its own definitions"), "{refusal}");
    assert_eq!(cluster.csv("SELECT n FROM doubled").await, "n\n2\n");
}

#[tokio::test]
async fn a_submitted_job_keeps_its_definitions_when_the_catalog_changes() {
    let mut cluster = Cluster::local(program, LOCAL).await;
    let tables = "
        CREATE TABLE ticks (n BIGINT) WITH ('connector' = 'datagen', 'rows-per-second' = '50');
        CREATE TABLE labels (label STRING)
            WITH ('connector' = 'filesystem', 'path' = 'labels', 'format' = 'json');
        CREATE VIEW labelled AS SELECT 'old' AS label FROM ticks";
    cluster.csv(tables).await;
    let job = "SET 'pipeline.name' = 'copy'; SET 'execution.checkpointing.interval' = '200 ms';
        INSERT INTO labels SELECT label FROM labelled";
    cluster.write("job.sql", job);
    cluster.output(&["submit", "job.sql"]).await;
    sees_more(&cluster, "old").await;
    cluster.csv("DROP VIEW labelled").await;
    interrupt(&cluster.running["local"]).await;
    cluster.running.remove("local").unwrap().wait().await.unwrap();
    cluster.start_with("local", LOCAL).await;
    sees_more(&cluster, "old").await;
    cluster.csv("CREATE VIEW labelled AS SELECT 'new' AS label FROM ticks").await;
    cluster.output(&["cancel", "copy"]).await;
    cluster.output(&["submit", "job.sql", "--restore"]).await;
    sees_more(&cluster, "old").await;
    cluster.output(&["cancel", "copy"]).await;
    assert_eq!(count(&cluster, "new").await, 0);
    cluster.output(&["submit", "job.sql", "--fresh"]).await;
    sees_more(&cluster, "new").await;
}
