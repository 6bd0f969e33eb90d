//! Scripts read the catalog, and jobs keep the definitions that they were started with.

use std::path::Path;

use crate::clusters::local;
use crate::quorum::eventually;
use crate::run;

const DEFINITIONS: &str = "
    CREATE TABLE orders (n INT) WITH ('connector' = 'values', 'rows' = '{\"n\": 1}');
    CREATE FUNCTION twice(x INT) RETURNS INT RETURN 2 * x;
    CREATE VIEW doubled AS SELECT twice(n) AS n FROM orders";

async fn succeeds(here: &Path, arguments: &[&str]) -> String {
    let ran = run(here, arguments).await;
    assert_eq!(ran.code, Some(0), "{arguments:?}: {}", ran.stderr);
    ran.stdout
}

async fn sql(here: &Path, text: &str) -> String {
    succeeds(here, &["sql", "--format", "csv", "-c", text]).await
}

async fn script(here: &Path, text: &str) -> String {
    std::fs::write(here.join("script.sql"), text).unwrap();
    succeeds(here, &["run", "script.sql", "--format", "csv"]).await
}

#[tokio::test]
async fn a_script_reads_the_catalog_and_changes_only_its_own_definitions() {
    let directory = tempfile::tempdir().unwrap();
    let here = directory.path();
    let _cluster = local(here).await;
    sql(here, DEFINITIONS).await;
    assert_eq!(script(here, "SELECT twice(n) AS n FROM doubled").await, "n\n4\n");
    let own = "(n INT) WITH ('connector' = 'values', 'rows' = '{\"n\": 5}'); SELECT n FROM orders";
    for create in
        ["CREATE TABLE orders", "CREATE TABLE IF NOT EXISTS orders", "CREATE TABLE ORDERS"]
    {
        assert_eq!(script(here, &format!("{create} {own}")).await, "n\n5\n", "{create}");
    }
    assert_eq!(script(here, "DROP TABLE IF EXISTS orders; SELECT n FROM orders").await, "n\n1\n");
    std::fs::write(here.join("drop.sql"), "DROP TABLE orders").unwrap();
    let refusal = run(here, &["run", "drop.sql"]).await.stderr;
    assert!(refusal.contains("a script drops only its own definitions"), "{refusal}");
    assert_eq!(sql(here, "SELECT n FROM doubled").await, "n\n2\n");
}

#[tokio::test]
async fn a_submitted_job_keeps_its_definitions_when_the_catalog_changes() {
    let directory = tempfile::tempdir().unwrap();
    let here = directory.path();
    let (mut cluster, ..) = local(here).await;
    let tables = "
        CREATE TABLE ticks (n BIGINT) WITH ('connector' = 'datagen', 'rows-per-second' = '50');
        CREATE TABLE labels (label STRING)
            WITH ('connector' = 'filesystem', 'path' = 'labels', 'format' = 'json');
        CREATE VIEW labelled AS SELECT 'old' AS label FROM ticks";
    sql(here, tables).await;
    let job = "SET 'pipeline.name' = 'copy'; SET 'execution.checkpointing.interval' = '200 ms';
        INSERT INTO labels SELECT label FROM labelled";
    std::fs::write(here.join("job.sql"), job).unwrap();
    succeeds(here, &["submit", "job.sql"]).await;
    let count = async |label: &str| {
        let query = format!("SELECT COUNT(*) FROM labels WHERE label = '{label}'");
        let ran = run(here, &["sql", "--format", "csv", "-c", &query]).await;
        ran.stdout.lines().nth(1).map_or(0, |count| count.parse::<u64>().unwrap())
    };
    let grows = async |label: &str| {
        let before = count(label).await;
        eventually(label, async || (count(label).await > before).then_some(())).await;
    };
    grows("old").await;
    sql(here, "DROP VIEW labelled").await;
    cluster.kill().await.unwrap();
    let _cluster = local(here).await;
    grows("old").await;
    sql(here, "CREATE VIEW labelled AS SELECT 'new' AS label FROM ticks").await;
    succeeds(here, &["cancel", "copy"]).await;
    succeeds(here, &["submit", "job.sql", "--restore"]).await;
    grows("old").await;
    succeeds(here, &["cancel", "copy"]).await;
    assert_eq!(count("new").await, 0);
    succeeds(here, &["submit", "job.sql", "--fresh"]).await;
    grows("new").await;
}
