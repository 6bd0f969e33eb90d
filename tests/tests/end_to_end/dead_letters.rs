//! Dead-letter tables under faults and restores, and the late rows of each operator.

use std::fmt::Write as _;

use libtest_mimic::{Failed, Trial};
use rainstorm_testing::{Cluster, ended, pause};

use super::program::{expect_contains, expect_equal, program, serving, trial};

pub(crate) fn trials() -> Vec<Trial> {
    vec![
        trial("dead_letters::each_is_written_once_if_a_worker_dies", once_if_a_worker_dies),
        trial("dead_letters::a_failed_job_is_restored_with_a_table", restored_with_a_table),
        trial("dead_letters::each_operator_sends_its_late_rows", late_rows_of_each_operator),
    ]
}

const LETTERS: &str = "CREATE TEMPORARY TABLE letters (operator STRING, payload STRING) WITH (
  'connector' = 'filesystem', 'path' = 'sdfs:///letters', 'format' = 'json');";
const COUNTED: &str = "SELECT COUNT(*) AS n, COUNT(DISTINCT payload) AS payloads FROM letters;";

/// Copies the numbers up to 6000. Those for which `divisor` is zero fail in a computed column.
fn copy(divisor: &str, options: &str) -> String {
    format!(
        "{LETTERS}
CREATE TEMPORARY TABLE numbers (n BIGINT, share AS 100 / ({divisor})) WITH (
  'connector' = 'datagen', 'rows-per-second' = '3000', 'fields.n.kind' = 'sequence',
  'fields.n.start' = '1', 'fields.n.end' = '6000'{options});
CREATE TEMPORARY TABLE copied (n BIGINT, share BIGINT) WITH (
  'connector' = 'filesystem', 'path' = 'sdfs:///copied', 'format' = 'csv');
SET 'execution.checkpointing.interval' = '50 ms';
INSERT INTO copied SELECT n, share FROM numbers;"
    )
}

const WITH_LETTERS: &str = ", 'dead-letter.table' = 'letters'";

async fn once_if_a_worker_dies() -> Result<(), Failed> {
    let mut cluster = Cluster::new(program);
    cluster.start("m").await;
    let worker = ["worker", "--slots", "2"];
    let mut first = serving(&cluster, &worker).await.0;
    cluster.write("copy.sql", &copy("n % 10", WITH_LETTERS));
    let running = cluster.spawn(["run", "copy.sql", "--parallelism", "2"]);
    let jobs = ["jobs", "--format", "json"];
    loop {
        let listed = cluster.run(jobs).await.success()?;
        if listed.contains("\"checkpoint\":") && !listed.contains("\"checkpoint\":0,") {
            break;
        }
        pause(10).await;
    }
    first.kill().await?;
    let _second = serving(&cluster, &worker).await.0;
    let ended = ended(running).await;
    expect_contains(&ended.stderr, "failed and is restarting")?;
    ended.success()?;
    let counts =
        r#"[{"source":"numbers","rows_read":6000,"rows_accepted":5400,"rows_rejected":600,"#;
    expect_contains(&cluster.run(jobs).await.success()?, counts)?;
    let counted = cluster.script(&format!("{LETTERS}{COUNTED}"), &["--format", "csv"]).await?;
    expect_equal(&counted, "n,payloads\n600,600\n")
}

async fn restored_with_a_table() -> Result<(), Failed> {
    let cluster = Cluster::new(program);
    cluster.write("copy.sql", &copy("n - 4000", ""));
    expect_contains(&cluster.run(["run", "copy.sql"]).await.failure()?, "division by zero")?;
    cluster.write("copy.sql", &copy("n - 4000", WITH_LETTERS));
    cluster.run(["run", "copy.sql", "--restore"]).await.success()?;
    let letters = format!("{LETTERS} SELECT payload FROM letters;");
    let letters = cluster.script(&letters, &["--format", "json"]).await?;
    expect_equal(&letters, "{\"payload\":\"{\\\"n\\\":4000}\"}\n")
}

/// For each operator, a query in which it drops the late row.
const LATE: [(&str, &str); 6] = [
    (
        "IntervalJoin",
        "SELECT a.n FROM t a JOIN u b ON a.k = b.k AND a.ts BETWEEN b.ts - INTERVAL '1' SECOND AND b.ts",
    ),
    ("RunningAggregate", "SELECT SUM(n) OVER (PARTITION BY k ORDER BY ts) FROM t"),
    (
        "SessionAssign",
        "SELECT n FROM TABLE(SESSION(TABLE t PARTITION BY k, DESCRIPTOR(ts), INTERVAL '1' SECOND))",
    ),
    (
        "TopN",
        "SELECT n FROM (SELECT n, ROW_NUMBER() OVER (PARTITION BY window_start, window_end ORDER BY n)
         AS place FROM windows) WHERE place = 1",
    ),
    ("WindowAggregate", "SELECT SUM(n) FROM windows GROUP BY k, window_start, window_end"),
    (
        "WindowJoin",
        "SELECT a.n FROM windows a JOIN TABLE(TUMBLE(TABLE u, DESCRIPTOR(ts), INTERVAL '1' SECOND)) b
         ON a.k = b.k AND a.window_start = b.window_start AND a.window_end = b.window_end",
    ),
];

/// The source is slow, so both inputs of a join have a watermark when the late row arrives.
async fn late_rows_of_each_operator() -> Result<(), Failed> {
    let cluster = Cluster::new(program);
    let mut script = format!(
        "{LETTERS}
CREATE TEMPORARY TABLE t (
  n INT, k AS n / 10,
  ts AS CASE n WHEN 7 THEN TIMESTAMP '2024-01-01 00:00:00' ELSE TIMESTAMP '2024-01-01 01:00:00' END,
  WATERMARK FOR ts AS ts
) WITH (
  'connector' = 'datagen', 'rows-per-second' = '3', 'fields.n.kind' = 'sequence',
  'fields.n.start' = '1', 'fields.n.end' = '7');
CREATE TEMPORARY VIEW u AS SELECT * FROM t WHERE n = 2;
CREATE TEMPORARY VIEW windows AS
  SELECT * FROM TABLE(TUMBLE(TABLE t, DESCRIPTOR(ts), INTERVAL '1' SECOND));
CREATE TEMPORARY TABLE nowhere (n BIGINT) WITH ('connector' = 'blackhole');
SET 'execution.runtime-mode' = 'streaming';
SET 'table.exec.late-rows.table' = 'letters';"
    );
    let mut expected = "operator,n\n".to_owned();
    for (operator, query) in LATE {
        writeln!(script, "INSERT INTO nowhere {query};")?;
        writeln!(expected, "{operator},7")?;
    }
    script.push_str("SELECT operator, JSON_VALUE(payload, '$.n') AS n FROM letters ORDER BY 1;");
    expect_equal(
        &cluster.script(&script, &["--format", "csv", "--parallelism", "1"]).await?,
        &expected,
    )
}
