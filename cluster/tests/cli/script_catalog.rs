//! Scripts read the catalog, and jobs keep the definitions that they were started with.

use std::path::Path;

use crate::clusters::local;
use crate::quorum::eventually;
use crate::{Ran, interrupt, run};

const DEFINITIONS: &str = "
    CREATE TABLE orders (n INT) WITH ('connector' = 'values', 'rows' = '{\"n\": 1}');
    CREATE FUNCTION twice(x INT) RETURNS INT RETURN 2 * x;
    CREATE VIEW doubled AS SELECT twice(n) AS n FROM orders";

/// Runs commands in a directory, against one cluster.
struct Client<'a> {
    here: &'a Path,
    address: String,
}

impl Client<'_> {
    async fn run(&self, arguments: &[&str]) -> Ran {
        run(self.here, &[arguments, &["--master", &self.address]].concat()).await
    }

    async fn succeeds(&self, arguments: &[&str]) -> String {
        let ran = self.run(arguments).await;
        assert_eq!(ran.code, Some(0), "{arguments:?}: {}", ran.stderr);
        ran.stdout
    }

    async fn sql(&self, text: &str) -> String {
        self.succeeds(&["sql", "--format", "csv", "-c", text]).await
    }

    async fn script(&self, text: &str) -> String {
        std::fs::write(self.here.join("script.sql"), text).unwrap();
        self.succeeds(&["run", "script.sql", "--format", "csv"]).await
    }

    async fn count(&self, label: &str) -> u64 {
        let query = format!("SELECT COUNT(*) FROM labels WHERE label = '{label}'");
        let ran = self.run(&["sql", "--format", "csv", "-c", &query]).await;
        ran.stdout.lines().nth(1).map_or(0, |count| count.parse().unwrap())
    }

    /// Waits until a job has written more rows with this label.
    async fn sees_more(&self, label: &str) {
        let before = eventually("the table has rows", async || {
            let counts = [self.count(label).await, self.count("old").await];
            (counts[1] > 0).then_some(counts[0])
        });
        let before = before.await;
        eventually(label, async || (self.count(label).await > before).then_some(())).await;
    }
}

#[tokio::test]
async fn a_script_reads_the_catalog_and_changes_only_its_own_definitions() {
    let directory = tempfile::tempdir().unwrap();
    let here = directory.path();
    let (_cluster, address, _) = local(here).await;
    let client = Client { here, address };
    client.sql(DEFINITIONS).await;
    assert_eq!(client.script("SELECT twice(n) AS n FROM doubled").await, "n\n4\n");
    let own = "(n INT) WITH ('connector' = 'values', 'rows' = '{\"n\": 5}'); SELECT n FROM orders";
    for create in
        ["CREATE TABLE orders", "CREATE TABLE IF NOT EXISTS orders", "CREATE TABLE ORDERS"]
    {
        assert_eq!(client.script(&format!("{create} {own}")).await, "n\n5\n", "{create}");
    }
    assert_eq!(client.script("DROP TABLE IF EXISTS orders; SELECT n FROM orders").await, "n\n1\n");
    std::fs::write(here.join("drop.sql"), "DROP TABLE orders").unwrap();
    let refusal = client.run(&["run", "drop.sql"]).await.stderr;
    assert!(refusal.contains("a script drops only its own definitions"), "{refusal}");
    assert_eq!(client.sql("SELECT n FROM doubled").await, "n\n2\n");
}

#[tokio::test]
async fn a_submitted_job_keeps_its_definitions_when_the_catalog_changes() {
    let directory = tempfile::tempdir().unwrap();
    let here = directory.path();
    let (mut cluster, address, _) = local(here).await;
    let client = Client { here, address };
    let tables = "
        CREATE TABLE ticks (n BIGINT) WITH ('connector' = 'datagen', 'rows-per-second' = '50');
        CREATE TABLE labels (label STRING)
            WITH ('connector' = 'filesystem', 'path' = 'labels', 'format' = 'json');
        CREATE VIEW labelled AS SELECT 'old' AS label FROM ticks";
    client.sql(tables).await;
    let job = "SET 'pipeline.name' = 'copy'; SET 'execution.checkpointing.interval' = '200 ms';
        INSERT INTO labels SELECT label FROM labelled";
    std::fs::write(here.join("job.sql"), job).unwrap();
    client.succeeds(&["submit", "job.sql"]).await;
    client.sees_more("old").await;
    client.sql("DROP VIEW labelled").await;
    interrupt(&cluster).await;
    cluster.wait().await.unwrap();
    let (_cluster, address, _) = local(here).await;
    let client = Client { here, address };
    client.sees_more("old").await;
    client.sql("CREATE VIEW labelled AS SELECT 'new' AS label FROM ticks").await;
    client.succeeds(&["cancel", "copy"]).await;
    client.succeeds(&["submit", "job.sql", "--restore"]).await;
    client.sees_more("old").await;
    client.succeeds(&["cancel", "copy"]).await;
    assert_eq!(client.count("new").await, 0);
    client.succeeds(&["submit", "job.sql", "--fresh"]).await;
    client.sees_more("new").await;
}
