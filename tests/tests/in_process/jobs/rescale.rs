//! Jobs that are rescaled while they run.

use rainstorm_proto::client::ExecuteRequest;

use super::testbed::{Testbed, script, with};

const SUMS: &str =
    "CREATE TABLE numbers (n BIGINT, k AS n % 7, ts AS TIMESTAMP '2024-01-01 00:00:00'
      + n * INTERVAL '1' MILLISECOND, WATERMARK FOR ts AS ts) WITH ('connector' = 'datagen',
      'number-of-rows' = '30000', 'rows-per-second' = '10000', 'fields.n.kind' = 'sequence',
      'fields.n.start' = '1', 'fields.n.end' = '30000');
    CREATE TABLE sums (k BIGINT, w TIMESTAMP(3), s BIGINT) WITH ('connector' = 'filesystem',
      'path' = 'sdfs:///sums', 'format' = 'csv');
    INSERT INTO sums SELECT k, window_start, SUM(n) FROM TABLE(TUMBLE(TABLE numbers, DESCRIPTOR(ts),
      INTERVAL '100' MILLISECOND)) GROUP BY k, window_start, window_end;";

#[tokio::test(flavor = "multi_thread")]
async fn a_running_job_gets_other_numbers_of_tasks_and_loses_nothing() {
    let testbed = Testbed::start().await;
    let named = ExecuteRequest { job_name: "sums".into(), detached: true, ..script(SUMS) };
    let settings = [("parallelism.default", "2"), ("execution.checkpointing.interval", "1 min")];
    assert!(testbed.run(with(named, &settings)).await.finished);
    testbed.wait_for("sums", &["running"]).await;
    for tasks in [3, 1] {
        let alter = format!("ALTER JOB sums SET PARALLELISM = {tasks}");
        let answer = testbed.run(script(&alter)).await;
        assert!(answer.finished, "{answer:?}");
        assert_eq!(testbed.wait_for("sums", &["running"]).await.parallelism, tasks);
    }
    let ended = testbed.wait_for("sums", &["finished", "failed"]).await;
    assert_eq!((ended.state.as_str(), ended.rows_in), ("finished", 30_000), "{}", ended.error);
    let check = "CREATE TABLE sums (k BIGINT, w TIMESTAMP(3), s BIGINT) WITH ('connector' =
          'filesystem', 'path' = 'sdfs:///sums', 'format' = 'csv');
        SELECT COUNT(*) AS c, SUM(s) AS s FROM sums";
    let rows = testbed.run(script(check)).await.rows();
    assert!(rows.contains("| 2101 | 450015000 |"), "{rows}");
    let answer = testbed.run(script("ALTER JOB sums SET PARALLELISM = 2")).await;
    let message = answer.failed.expect("it has ended").message;
    assert_eq!(message, "there is no running INSERT job sums");
    testbed.stop().await;
}
