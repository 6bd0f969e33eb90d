//! Jobs that are restored in another dialect or time zone.

use rainstorm_proto::client::{ExecuteRequest, Restore};

use super::testbed::{Testbed, script, with};

const DIALECT: &str = "table.sql-dialect";
const ZONE: &str = "table.local-time-zone";
const COUNTS: &str = "
    CREATE TABLE numbers (n BIGINT) WITH ('connector' = 'datagen', 'rows-per-second' = '100');
    CREATE TABLE counts (k STRING, n BIGINT) WITH ('connector' = 'blackhole');
    INSERT INTO counts SELECT k, COUNT(*)
    FROM (SELECT CONCAT('k', CAST(NULLIF(n % 2, 0) AS STRING)) AS k FROM numbers) GROUP BY k;";

/// Runs the job until it has taken another checkpoint. Returns the error if it is refused.
async fn run(testbed: &Testbed, restores: bool, settings: &[(&str, &str)]) -> Option<String> {
    let restore = restores.then_some(Restore { epoch: 0 });
    let request = ExecuteRequest { job_name: "counts".into(), restore, ..script(COUNTS) };
    let request = with(request, &[("execution.checkpointing.interval", "50 ms")]);
    let answer = testbed
        .run_until(with(request, settings), |answer, progress| {
            answer.restored.first().is_some_and(|restored| progress.epoch > *restored)
        })
        .await;
    if answer.failed.is_none() {
        testbed.wait_for("counts", &["cancelled"]).await;
    }
    answer.failed.map(|failed| failed.message)
}

#[tokio::test(flavor = "multi_thread")]
async fn only_a_setting_that_changes_the_meaning_of_state_is_refused() {
    let testbed = Testbed::start().await;
    assert_eq!(run(&testbed, false, &[(DIALECT, "flink")]).await, None);
    assert_eq!(run(&testbed, true, &[]).await, None, "it keeps its dialect");
    assert_eq!(run(&testbed, true, &[(ZONE, "Asia/Tokyo")]).await, None);
    let refused = run(&testbed, true, &[(DIALECT, "default")]).await.expect("refused");
    let expected = "table.sql-dialect was 'flink' and is now 'default', which changes the meaning";
    assert!(refused.contains(expected), "{refused}");
    testbed.stop().await;
}
