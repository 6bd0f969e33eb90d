//! Large queries on several workers, pools, and the width of views.

use std::time::Duration;

use arrow::array::ArrayRef;
use arrow::util::display::array_value_to_string;
use rainstorm_cluster::node::Node;
use rainstorm_core::time::{Clock as _, SystemClock};
use rainstorm_proto::client::ExecuteRequest;

use super::testbed::{Answer, Testbed, script};

/// `a` has several files and later changes, `b` is small enough to be broadcast, and `f` is in plain files.
const TABLES: &str = "
    SET 'execution.runtime-mode' = 'batch';
    CREATE TABLE a (id BIGINT PRIMARY KEY, k BIGINT, s STRING, d DECIMAL(9, 2), tags ARRAY<BIGINT>);
    CREATE TABLE b (id BIGINT PRIMARY KEY, g INT, name STRING);
    CREATE TABLE f (n BIGINT, part BIGINT) PARTITIONED BY (part)
      WITH ('connector' = 'filesystem', 'path' = 'sdfs:///f', 'format' = 'parquet');
    INSERT INTO f SELECT n, n % 7 FROM generate_series(1, 9000) AS g (n);
    INSERT INTO a SELECT n, NULLIF(n * 7 % 600, 3), 'a long text number ' || (n % 90), n % 977 * 0.01, ARRAY[n % 3, 5]
      FROM generate_series(1, 140000) AS g (n);
    INSERT INTO b SELECT n, n % 11, 'name ' || n FROM generate_series(1, 500) AS g (n);
    ALTER TABLE a COMPACT;
    UPDATE a SET k = k + 1 WHERE id % 13 = 0;
    DELETE FROM a WHERE id % 17 = 0";

const DIVIDED: &[&str] = &[
    "SELECT COUNT(*), SUM(k), AVG(d), MAX(s), COUNT(DISTINCT k) FROM a",
    "SELECT s, SUM(d), MEDIAN(k) FROM a GROUP BY s HAVING COUNT(*) > 1 ORDER BY 1",
    "SELECT id, s FROM a WHERE id % 50 = 1 ORDER BY s DESC, id",
    "SELECT id FROM a ORDER BY d DESC, id LIMIT 7 OFFSET 3",
    "SELECT g, COUNT(*), SUM(d) FROM a JOIN b ON a.k = b.id GROUP BY g ORDER BY g",
    "SELECT COUNT(*), COUNT(a.id), COUNT(b.id) FROM a FULL JOIN b ON a.k = b.id + 300",
    "SELECT COUNT(*), COUNT(b.id) FROM b LEFT JOIN a ON a.k = b.id + 300",
    "SELECT part, COUNT(*), SUM(k) FROM a JOIN f ON f.n = a.id GROUP BY part ORDER BY 1",
    "SELECT COUNT(*) FROM f WHERE NOT EXISTS (SELECT 1 FROM a WHERE a.id = f.n)",
    "SELECT COUNT(*) FROM f JOIN b ON f.n < b.g",
    "SELECT COUNT(*), SUM(n) FROM (SELECT n FROM f UNION SELECT k FROM a) AS u",
    "SELECT SUM(n) FROM (SELECT n FROM f UNION ALL SELECT k FROM a UNION ALL SELECT g FROM b) AS u",
    "SELECT COUNT(*) FROM (SELECT n FROM f LIMIT 100) AS first_rows",
    "SELECT part, n % 2, COUNT(*) FROM f GROUP BY ROLLUP (part, n % 2) ORDER BY 1, 2",
    "SELECT t, COUNT(*) FROM (SELECT UNNEST(tags) AS t FROM a) AS u GROUP BY t ORDER BY t",
    "SELECT n FROM f WHERE n % 10 = 11 ORDER BY n",
];

const WHOLE: &[&str] = &[
    "SELECT MAX(r) FROM (SELECT RANK() OVER (PARTITION BY part ORDER BY n) AS r FROM f) AS ranked",
    "SELECT part, ARRAY_AGG(n ORDER BY n DESC)[1] FROM f GROUP BY part ORDER BY 1",
    "SELECT k, ARRAY_AGG(id)[1] FROM a WHERE k < 5 GROUP BY k ORDER BY 1",
    "SELECT COUNT(*) FROM f WHERE n > (SELECT AVG(k) FROM a)",
];

/// A master that runs no tasks, with a client's session.
struct Cluster {
    testbed: Testbed,
    workers: Vec<Node>,
}

impl Cluster {
    async fn start(pools: &[&str]) -> Self {
        let testbed = Testbed::with(|config| config.slots = None).await;
        let mut cluster = Self { testbed, workers: Vec::new() };
        for pool in pools {
            let worker = cluster.worker(pool).await;
            cluster.workers.push(worker);
        }
        cluster
    }

    async fn worker(&self, pool: &str) -> Node {
        let name = format!("{pool}{}", self.workers.len());
        self.testbed.add_worker(&self.testbed.data.path().join(name), pool).await
    }

    async fn run(&self, text: &str) -> Answer {
        self.testbed.run(ExecuteRequest { session: "s".to_owned(), ..script(text) }).await
    }

    /// Returns the rows of a script's last query, one on each line.
    async fn rows(&self, text: &str) -> String {
        let answer = self.run(text).await;
        assert!(answer.finished, "{text}: {:?}", answer.failed);
        let mut lines = Vec::new();
        for batch in &answer.batches {
            for row in 0..batch.num_rows() {
                let value =
                    |column: &ArrayRef| array_value_to_string(column, row).expect("a value");
                lines.push(batch.columns().iter().map(value).collect::<Vec<_>>().join(" "));
            }
        }
        lines.join("\n")
    }

    async fn until(&self, query: &str, expected: &str) {
        for _ in 0..1000 {
            if self.rows(query).await == expected {
                return;
            }
            SystemClock.sleep(Duration::from_millis(30)).await;
        }
        assert_eq!(self.rows(query).await, expected, "{query}");
    }

    async fn stop(self) {
        for worker in self.workers {
            worker.stop().await;
        }
        self.testbed.stop().await;
    }
}

fn with_worker_rows(rows: u64, statement: &str) -> String {
    format!("SET 'table.exec.batch.worker-rows' = '{rows}'; {statement}")
}

#[tokio::test(flavor = "multi_thread")]
async fn workers_return_the_rows_and_the_errors_of_the_leader() {
    let cluster = Cluster::start(&["default"; 3]).await;
    cluster.rows(TABLES).await;
    for (queries, placement) in [(DIVIDED, "stages on "), (WHOLE, "One worker runs it, because")] {
        for query in queries {
            let expected = cluster.rows(&with_worker_rows(1_000_000, query)).await;
            assert_eq!(cluster.rows(&with_worker_rows(0, query)).await, expected, "{query}");
            let plan = cluster.rows(&format!("EXPLAIN ANALYZE {query}")).await;
            assert!(plan.contains(placement), "{query}\n{plan}");
        }
    }
    let small = cluster.rows(&with_worker_rows(1000, "EXPLAIN ANALYZE SELECT SUM(g) FROM b")).await;
    assert!(!small.contains("worker"), "{small}");

    let failing = "SELECT part, SUM(100 / (n - 4321)) FROM f GROUP BY part";
    let expected = cluster.run(&with_worker_rows(1_000_000, failing)).await.failed;
    assert!(
        expected.as_ref().is_some_and(|failed| failed.causes == ["division by zero"]),
        "{expected:?}"
    );
    assert_eq!(cluster.run(&with_worker_rows(0, failing)).await.failed, expected);

    let uncommitted = "BEGIN; DELETE FROM a WHERE id > 100; SELECT COUNT(*) FROM a; ROLLBACK";
    cluster.rows("SET 'table.sql-dialect' = 'postgres'").await;
    assert_eq!(cluster.rows(uncommitted).await, "95");
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn updates_do_not_make_a_view_large() {
    let cluster = Cluster::start(&["default"]).await;
    let insert = "INSERT INTO t SELECT n FROM generate_series(1, 300) AS g (n); FLUSH";
    cluster.rows("CREATE TABLE t (k BIGINT)").await;
    cluster.rows("CREATE MATERIALIZED VIEW v AS SELECT k, COUNT(*) AS n FROM t GROUP BY k").await;
    for _ in 0..3 {
        cluster.rows(insert).await;
    }
    let query = "EXPLAIN ANALYZE SELECT SUM(n) FROM v";
    for (worker_rows, is_large) in [(1000, false), (0, true)] {
        let plan = cluster.rows(&with_worker_rows(worker_rows, query)).await;
        assert_eq!(plan.contains("worker"), is_large, "{plan}");
    }
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn workers_report_the_rows_that_they_skip() {
    let cluster = Cluster::start(&["default"; 2]).await;
    let table = |name: &str, column: &str, more: &str| {
        format!(
            "CREATE TABLE {name} (n {column}) WITH ('connector' = 'filesystem', 'path' = 'sdfs:///f',
               'format' = 'csv' {more});"
        )
    };
    let insert = "INSERT INTO texts VALUES ('1'), ('one');";
    let tables = table("texts", "STRING", "")
        + &table("numbers", "INT", ", 'csv.ignore-parse-errors' = 'true'");
    cluster.rows(&format!("{tables} {insert} {insert} {insert}")).await;
    let query = "SELECT SUM(n) FROM numbers";
    let expected = cluster.run(&with_worker_rows(1000, query)).await;
    let found = cluster.run(&with_worker_rows(0, query)).await;
    assert_eq!(expected.skipped_rows, 3);
    assert_eq!((found.rows(), found.skipped_rows), (expected.rows(), 3));
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn jobs_views_and_queries_run_in_their_pools() {
    let mut cluster = Cluster::start(&["default", "builds", "builds"]).await;
    let pools = "SELECT name, pool FROM rainstorm.members WHERE pool IS NOT NULL ORDER BY name";
    assert_eq!(cluster.rows(pools).await, "builds1 builds\nbuilds2 builds\ndefault0 default");
    let nodes = "SELECT DISTINCT node FROM rainstorm.tasks t JOIN rainstorm.jobs j USING (job_id)
        WHERE j.state = 'running' ORDER BY node";
    cluster
        .rows(
            "CREATE TABLE t (n BIGINT); INSERT INTO t VALUES (1), (2); SET pool = 'Builds';
             SET 'parallelism.default' = '2';
             CREATE MATERIALIZED VIEW v AS SELECT n % 2 AS k, SUM(n) AS s FROM t GROUP BY 1; RESET",
        )
        .await;
    cluster.until(nodes, "builds1\nbuilds2").await;
    cluster.rows("CREATE OR REPLACE MATERIALIZED VIEW v AS SELECT n % 3 AS k, SUM(n) AS s FROM t GROUP BY 1").await;
    cluster.until(nodes, "builds1\nbuilds2").await;
    cluster.rows("ALTER MATERIALIZED VIEW v SET POOL 'default'; INSERT INTO t VALUES (4)").await;
    cluster.until(nodes, "default0").await;
    assert_eq!(cluster.rows("SELECT SUM(s) FROM v").await, "7");

    let moved = cluster.run("ALTER MATERIALIZED VIEW v SET POOL analysts").await;
    assert_eq!(
        moved.warnings,
        ["materialized view 'v' is waiting for a worker in pool 'analysts'"]
    );
    let waiting = "SELECT error FROM rainstorm.jobs WHERE ended IS NULL";
    cluster.until(waiting, "waiting for a worker in pool 'analysts'").await;
    let query = with_worker_rows(0, "SET pool = 'analysts'; SELECT SUM(n) FROM t");
    let join = async {
        cluster.testbed.until_listed("running").await;
        cluster.worker("analysts").await
    };
    let (answer, analyst) = tokio::join!(cluster.run(&query), join);
    cluster.workers.push(analyst);
    assert_eq!(answer.warnings, ["waiting for a worker in pool 'analysts'"]);
    assert!(answer.rows().contains("| 7 "), "{answer:?}");
    let local = cluster.run("SELECT COUNT(*) FROM t, rainstorm.members").await;
    let warning = "the leader runs this query instead of pool 'analysts', because it reads 'rainstorm.members'";
    assert_eq!(local.warnings, [warning]);
    let write = cluster.run("INSERT INTO t SELECT n FROM t WHERE n < 0").await;
    let warning =
        "the leader runs this query instead of pool 'analysts', because it changes a table";
    assert_eq!(write.warnings, [warning]);
    cluster.rows("RESET").await;
    cluster.until(nodes, "analysts3").await;
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_view_with_little_state_narrows_after_a_small_change() {
    let cluster = Cluster::start(&["default"; 2]).await;
    cluster
        .rows(
            "CREATE TABLE t (n BIGINT, s STRING);
             INSERT INTO t SELECT n, SHA2(CAST(n AS STRING), 512) FROM generate_series(1, 70000) AS g (n);
             CREATE MATERIALIZED VIEW v AS SELECT n % 10 AS k, COUNT(*) AS c FROM t GROUP BY 1",
        )
        .await;
    let width = "SELECT parallelism FROM rainstorm.jobs WHERE state = 'running'";
    assert_eq!(cluster.rows(width).await, "2");
    assert_eq!(cluster.rows("INSERT INTO t VALUES (0, ''); SELECT SUM(c) FROM v").await, "70001");
    cluster.until(width, "1").await;
    assert_eq!(cluster.rows("DELETE FROM t WHERE n < 10; SELECT SUM(c) FROM v").await, "69991");
    assert_eq!(cluster.rows("SELECT MAX(restarts) FROM rainstorm.jobs").await, "0");
    cluster.stop().await;
}
