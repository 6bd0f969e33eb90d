//! Jobs that are restarted under the same name.

use std::cell::Cell;

use rainstorm_proto::client::{
    CancelJobRequest, ExecuteRequest, Progress, RemoveSavepointRequest, Restore, SavepointRequest,
};

use super::testbed::{Answer, Testbed, numbers, script, with};

/// As [`numbers`], into a table that it replaces.
fn overwrite(rows: u64, rows_per_second: u64) -> String {
    numbers(rows, rows_per_second).replace("INSERT INTO", "INSERT OVERWRITE")
}

#[tokio::test(flavor = "multi_thread")]
async fn a_restarted_overwrite_leaves_every_row_once() {
    let testbed = Testbed::start().await;
    let settings = [("execution.checkpointing.interval", "100 ms")];
    let named = ExecuteRequest { job_name: "over".into(), ..script(&overwrite(6000, 2000)) };
    let named = with(ExecuteRequest { fresh: true, ..named }, &settings);
    let mut kept = 0;
    for _ in 0..2 {
        let checkpointed = |_: &Answer, progress: &Progress| progress.epoch >= 2;
        let answer = testbed.run_until(named.clone(), checkpointed).await;
        assert_eq!(answer.kept, [kept], "what the run before left stays for now");
        let cancelled = testbed.wait_for(&answer.jobs[0], &["cancelled"]).await;
        assert!(cancelled.rows_in < 6000, "stopped midway: {cancelled:?}");
        kept = cancelled.epoch;
    }
    let answer = testbed.run(named).await;
    assert!(answer.finished && answer.kept == [kept], "{answer:?}");
    testbed.holds_each_once(6000).await;
    testbed.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_job_that_did_not_finish_is_started_again_only_on_purpose() {
    let testbed = Testbed::start().await;
    let named = ExecuteRequest { job_name: "copy".into(), ..script(&numbers(6000, 2000)) };
    let settings =
        [("execution.checkpointing.interval", "100 ms"), ("pipeline.max-parallelism", "64")];
    let first = with(named.clone(), &settings);
    let answer = testbed.run_until(first, |_, progress| progress.epoch >= 2).await;
    let cancelled = testbed.wait_for(&answer.jobs[0], &["cancelled"]).await;
    let epoch = cancelled.epoch;

    let message = testbed.run(named.clone()).await.failed.expect("refused").message;
    assert_eq!(
        message,
        format!(
            "job 'copy' did not finish and has checkpoint {epoch}: \
             resume from it with --restore, or start over with --fresh"
        )
    );
    // With other key groups than before it could not be restored, so that they are kept.
    let restore = Some(Restore { epoch: 0 });
    let answer = testbed.run(ExecuteRequest { restore, ..named.clone() }).await;
    assert!(answer.finished, "{answer:?}");
    assert_eq!(answer.restored, [epoch]);
    testbed.holds_each_once(6000).await;
    // It has finished, so that it is run again as often as somebody likes.
    let fast = ExecuteRequest { text: numbers(6000, 1_000_000), ..named };
    for _ in 0..2 {
        let answer = testbed.run(fast.clone()).await;
        assert!(answer.finished && answer.restored == [0], "{answer:?}");
    }
    testbed.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_restarted_script_takes_no_later_step_of_the_run_before() {
    let testbed = Testbed::start().await;
    let tables = "CREATE TABLE first (n BIGINT) WITH ('connector' = 'filesystem',
             'path' = 'sdfs:///first', 'format' = 'csv');
           CREATE TABLE second (n BIGINT) WITH ('connector' = 'filesystem',
             'path' = 'sdfs:///second', 'format' = 'csv');
           CREATE TABLE numbers (n BIGINT) WITH ('connector' = 'datagen',
             'number-of-rows' = '4000', 'rows-per-second' = '4000', 'fields.n.kind' = 'sequence',
             'fields.n.start' = '1', 'fields.n.end' = '4000');";
    let text = format!(
        "{tables} INSERT OVERWRITE first SELECT n FROM numbers;
         INSERT OVERWRITE second SELECT n FROM first;"
    );
    let named = ExecuteRequest { job_name: "steps".into(), ..script(&text) };
    let named = with(named, &[("execution.checkpointing.interval", "100 ms")]);
    assert!(testbed.run(named.clone()).await.finished);
    // Interrupted in its first step, the second run resumes there. Its second step has no
    // checkpoint.
    let answer = testbed.run_until(named.clone(), |_, progress| progress.epoch >= 3).await;
    testbed.wait_for(&answer.jobs[0], &["cancelled"]).await;
    let answer = testbed.run(ExecuteRequest { restore: Some(Restore { epoch: 0 }), ..named }).await;
    assert!(answer.finished, "{answer:?}");
    assert!(answer.restored[0] > 0 && answer.restored[1] == 0, "{answer:?}");
    assert_eq!(testbed.wait_for(&answer.jobs[1], &["finished"]).await.rows_in, 4000);
    testbed.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn queries_run_side_by_side_under_one_name() {
    let testbed = Testbed::start().await;
    let text = "CREATE TABLE numbers (n BIGINT) WITH ('connector' = 'datagen',
        'rows-per-second' = '1000', 'fields.n.kind' = 'random');
        SELECT n FROM numbers;";
    let named = ExecuteRequest { job_name: "look".into(), ..script(text) };
    let mut client = testbed.client();
    let first = client.execute(named.clone()).await.expect("execute").into_inner();
    let seen = |answer: &Answer, _: &Progress| !answer.batches.is_empty();
    let mut jobs = Vec::new();
    for _ in 0..2 {
        let answer = testbed.run_until(named.clone(), seen).await;
        assert!(answer.failed.is_none(), "{answer:?}");
        jobs.extend(answer.jobs);
    }
    // An INSERT of the name is not kept from it either.
    let insert = ExecuteRequest { job_name: "look".into(), ..script(&numbers(10, 1_000_000)) };
    assert!(testbed.run(insert).await.finished);
    drop(first);
    for job in jobs {
        testbed.wait_for(&job, &["cancelled"]).await;
    }
    testbed.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn an_overwrite_that_goes_back_to_an_older_checkpoint_leaves_every_row_once() {
    let testbed = Testbed::start().await;
    let settings = [("execution.checkpointing.interval", "100 ms")];
    let named = ExecuteRequest { job_name: "over".into(), ..script(&overwrite(6000, 2000)) };
    let named = with(named, &settings);
    let answer = testbed.run_until(named.clone(), |_, progress| progress.epoch >= 3).await;
    let cancelled = testbed.wait_for(&answer.jobs[0], &["cancelled"]).await;
    let older = Some(Restore { epoch: cancelled.epoch - 1 });
    let answer = testbed.run(ExecuteRequest { restore: older, ..named }).await;
    assert!(answer.finished, "{answer:?}");
    testbed.holds_each_once(6000).await;
    testbed.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_job_that_was_stopped_resumes_at_another_parallelism() {
    let testbed = Testbed::start().await;
    let text = numbers(2000, 2000);
    let settings = [("execution.checkpointing.interval", "100 ms"), ("parallelism.default", "1")];
    let named = ExecuteRequest { job_name: "copy".into(), ..script(&text) };
    let request = with(named.clone(), &settings);
    let checkpointed = |_: &Answer, progress: &Progress| progress.epoch >= 2;
    let answer = testbed.run_until(request, checkpointed).await;
    let cancelled = testbed.wait_for(&answer.jobs[0], &["cancelled"]).await;
    assert!(cancelled.rows_in < 2000, "stopped midway: {cancelled:?}");

    let restore = Some(Restore { epoch: 0 });
    let request =
        with(ExecuteRequest { restore, ..named.clone() }, &[("parallelism.default", "2")]);
    let answer = testbed.run(request.clone()).await;
    assert!(answer.finished, "{answer:?}");
    let resumed = testbed.wait_for(&answer.jobs[0], &["finished"]).await;
    assert!(resumed.rows_in < 2000, "does not restart from the beginning: {resumed:?}");
    testbed.holds_each_once(2000).await;

    // Once more: the job had finished, so that only its last commit is repeated.
    let answer = testbed.run(request).await;
    assert!(answer.finished, "{answer:?}");
    testbed.holds_each_once(2000).await;
    testbed.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_job_that_goes_back_to_an_older_checkpoint_counts_nothing_twice() {
    let testbed = Testbed::start().await;
    let settings = [("execution.checkpointing.interval", "100 ms")];
    let named = ExecuteRequest { job_name: "back".into(), ..script(&numbers(2000, 2000)) };
    let named = with(named, &settings);
    let answer = testbed.run_until(named.clone(), |_, progress| progress.epoch >= 3).await;
    let cancelled = testbed.wait_for(&answer.jobs[0], &["cancelled"]).await;
    assert!(cancelled.rows_in < 2000, "stopped midway: {cancelled:?}");

    let older = Some(Restore { epoch: cancelled.epoch - 1 });
    let answer = testbed.run(ExecuteRequest { restore: older, ..named.clone() }).await;
    assert!(answer.finished, "{answer:?}");
    testbed.holds_each_once(2000).await;

    let unknown = Some(Restore { epoch: 999 });
    let answer = testbed.run(ExecuteRequest { restore: unknown, ..named }).await;
    let message = answer.failed.expect("refused").message;
    assert!(message.starts_with("cannot restore checkpoint 999: it is not retained"), "{message}");
    testbed.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_script_resumes_with_the_step_that_was_interrupted() {
    let testbed = Testbed::start().await;
    let text = numbers(1000, 1_000_000)
        + "CREATE TABLE slow (n BIGINT) WITH (
             'connector' = 'datagen', 'number-of-rows' = '2000', 'rows-per-second' = '2000',
             'fields.n.kind' = 'sequence', 'fields.n.start' = '1', 'fields.n.end' = '2000');
           CREATE TABLE both (n BIGINT) WITH (
             'connector' = 'filesystem', 'path' = 'sdfs:///both', 'format' = 'csv');
           INSERT INTO both SELECT n FROM slow UNION ALL SELECT n FROM copied;";
    let settings = [("execution.checkpointing.interval", "100 ms")];
    let named = with(ExecuteRequest { job_name: "two".into(), ..script(&text) }, &settings);
    let in_second =
        |answer: &Answer, progress: &Progress| answer.jobs.len() == 2 && progress.epoch >= 2;
    let answer = testbed.run_until(named.clone(), in_second).await;
    let [first, second] = &answer.jobs[..] else { panic!("two jobs: {answer:?}") };
    testbed.wait_for(second, &["cancelled"]).await;

    let restored = ExecuteRequest { restore: Some(Restore { epoch: 0 }), ..named };
    let answer = testbed.run(restored).await;
    assert!(answer.finished, "{answer:?}");
    assert_eq!(testbed.wait_for(first, &["finished"]).await.rows_in, 0, "is not run again");
    assert!(testbed.wait_for(second, &["finished"]).await.rows_in < 3000, "begins midway");
    let text = "CREATE TABLE both (n BIGINT) WITH (
          'connector' = 'filesystem', 'path' = 'sdfs:///both', 'format' = 'csv');
        SELECT count(*) AS c, count(DISTINCT n) AS d FROM both;";
    insta::assert_snapshot!(testbed.run(script(text)).await.rows(), @r"
    +------+------+
    | c    | d    |
    +------+------+
    | 3000 | 2000 |
    +------+------+
    ");
    testbed.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_query_that_does_not_fit_the_checkpoint_is_refused() {
    let testbed = Testbed::start().await;
    let tables = "CREATE TABLE numbers (n BIGINT) WITH ('connector' = 'datagen',
          'number-of-rows' = '10', 'fields.n.kind' = 'random');
        CREATE TABLE hole (n BIGINT) WITH ('connector' = 'blackhole');";
    let text = format!("{tables} INSERT INTO hole SELECT n FROM numbers;");
    let named = ExecuteRequest { job_name: "changed".into(), ..script(&text) };
    assert!(testbed.run(named.clone()).await.finished);
    let text = format!("{tables} INSERT INTO hole SELECT count(*) FROM numbers GROUP BY n;");
    let restore = Some(Restore { epoch: 0 });
    let answer = testbed.run(ExecuteRequest { text, restore, ..named.clone() }).await;
    let message = answer.failed.expect("refused").message;
    assert!(message.contains("GROUP BY n is new, and the checkpoint has no state"), "{message}");

    let restore = Some(Restore { epoch: 7 });
    let other = ExecuteRequest { restore, job_name: "never-run".into(), ..named };
    let message = testbed.run(other).await.failed.expect("refused").message;
    assert_eq!(message, "job 'never-run' has no checkpoint to restore; job 'changed' has one");
    testbed.stop().await;
}

/// Starts a worker beside that of the testbed.
#[tokio::test(flavor = "multi_thread")]
async fn tasks_move_when_a_worker_leaves() {
    let testbed = Testbed::with_slots(1).await;
    let directory = tempfile::tempdir().expect("a directory");
    let second = testbed.add_worker(directory.path(), "default").await;
    let settings = [("execution.checkpointing.interval", "1 h"), ("parallelism.default", "2")];
    let named = ExecuteRequest { job_name: "moved".into(), ..script(&numbers(2000, 2000)) };
    let (begun, stop) = tokio::sync::oneshot::channel();
    let leaving = rainstorm_base::spawn(async move {
        stop.await.expect("the job runs");
        second.drain().await;
        second.stop().await;
    });
    let begun = Cell::new(Some(begun));
    let seen = |_: &Answer, progress: &Progress| {
        if progress.rows_out >= 100
            && let Some(begun) = begun.take()
        {
            begun.send(()).expect("someone waits");
        }
        false
    };
    let answer = testbed.run_until(with(named, &settings), seen).await;
    leaving.await.expect("left");
    assert!(answer.finished, "{answer:?}");
    let job = testbed.job("moved").await.expect("it is listed");
    // One checkpoint for the move, and the last.
    assert_eq!((job.restarts, job.epoch, job.rows_in), (1, 2, 2000), "{job:?}");
    testbed.holds_each_once(2000).await;
    testbed.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_job_resumes_by_itself_when_a_worker_is_lost() {
    let testbed = Testbed::with_slots(1).await;
    let directory = tempfile::tempdir().expect("a directory");
    let second = testbed.add_worker(directory.path(), "default").await;
    let text = numbers(2000, 2000);
    let settings = [("execution.checkpointing.interval", "100 ms"), ("parallelism.default", "2")];
    let named = with(ExecuteRequest { job_name: "lost".into(), ..script(&text) }, &settings);
    let (checkpointed, stop) = tokio::sync::oneshot::channel();
    let leaving = rainstorm_base::spawn(async move {
        stop.await.expect("the job runs");
        second.stop().await;
    });
    let checkpointed = Cell::new(Some(checkpointed));
    let seen = |_: &Answer, progress: &Progress| {
        if progress.epoch >= 2
            && let Some(checkpointed) = checkpointed.take()
        {
            checkpointed.send(()).expect("someone waits");
        }
        false
    };
    let answer = testbed.run_until(named, seen).await;
    leaving.await.expect("left");
    assert!(answer.finished, "{answer:?}");
    let told = answer.warnings.concat();
    assert!(told.contains("job lost failed and is restarting"), "{told}");
    testbed.holds_each_once(2000).await;
    testbed.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn one_file_is_read_by_all_and_resumes_at_another_parallelism() {
    let testbed = Testbed::with_slots(3).await;
    let tables = "CREATE TABLE numbers (n BIGINT, s STRING) WITH ('connector' = 'filesystem',
             'path' = 'sdfs:///numbers', 'format' = 'json');
           CREATE TABLE copied (n BIGINT) WITH ('connector' = 'filesystem',
             'path' = 'sdfs:///copied', 'format' = 'csv');
           CREATE TABLE generated (n BIGINT, s AS REPEAT('long', 250)) WITH (
             'connector' = 'datagen', 'number-of-rows' = '60000', 'fields.n.kind' = 'sequence',
             'fields.n.start' = '1', 'fields.n.end' = '60000');";
    let fill = format!("{tables} INSERT INTO numbers SELECT n, s FROM generated;");
    let one = [("parallelism.default", "1")];
    assert!(testbed.run(with(script(&fill), &one)).await.finished);

    // The condition makes the job last much longer than its first checkpoint.
    let copy =
        format!("{tables} INSERT INTO copied SELECT n FROM numbers WHERE MD5(REPEAT(s, 4)) <> '';");
    let named = ExecuteRequest { job_name: "copy".into(), ..script(&copy) };
    let settings = [("execution.checkpointing.interval", "10 ms"), ("parallelism.default", "2")];
    // The first report of progress could come after the job has finished.
    let cancel = async {
        testbed.until("copy", |job| job.epoch >= 1).await;
        let request = CancelJobRequest { job_id: "copy".into() };
        testbed.client().cancel_job(request).await.expect("it runs");
    };
    let (answer, ()) = tokio::join!(testbed.run(with(named.clone(), &settings)), cancel);
    let cancelled = testbed.wait_for(&answer.jobs[0], &["cancelled"]).await;
    assert!(cancelled.rows_in < 60_000, "stopped midway: {cancelled:?}");
    let restore = Some(Restore { epoch: 0 });
    let again = with(ExecuteRequest { restore, ..named }, &[("parallelism.default", "3")]);
    let answer = testbed.run(again).await;
    assert!(answer.finished && answer.restored[0] > 0, "{answer:?}");
    testbed.holds_each_once(60_000).await;
    testbed.stop().await;
}

/// A script that takes long to plan is listed under its name, as a query, before its job exists.
fn has_no_job_yet(refusal: &str) -> bool {
    refusal.contains("no job") || refusal.contains("is a query and keeps no checkpoints")
}

#[tokio::test(flavor = "multi_thread")]
async fn another_job_starts_from_a_savepoint() {
    let testbed = Testbed::start().await;
    let settings = [("execution.checkpointing.interval", "1 h")];
    let first = ExecuteRequest { job_name: "first".into(), ..script(&numbers(3000, 2000)) };
    let mut client = testbed.client();
    let saved = rainstorm_base::spawn(async move {
        let path = loop {
            let request = SavepointRequest { job_id: "first".into() };
            match client.savepoint(request).await {
                Ok(reply) => break reply.into_inner().path,
                Err(status) => assert!(has_no_job_yet(status.message()), "{status}"),
            }
            tokio::task::yield_now().await;
        };
        let request = CancelJobRequest { job_id: "first".into() };
        client.cancel_job(request).await.expect("it runs");
        path
    });
    assert!(!testbed.run(with(first, &settings)).await.finished, "it is cancelled");
    let from = saved.await.expect("a savepoint");
    let text = numbers(3000, 1_000_000);
    let path = from.clone();
    let second = ExecuteRequest { job_name: "second".into(), from, ..script(&text) };
    let answer = testbed.run(second).await;
    assert!(answer.finished, "{answer:?}");
    testbed.holds_each_once(3000).await;
    let (job_name, from) = ("third".to_owned(), "/none".to_owned());
    let third = ExecuteRequest { job_name, from, ..script(&text) };
    let message = testbed.run(third).await.failed.expect("refused").message;
    assert_eq!(message, "cannot restore savepoint /none: it does not exist");
    let mut client = testbed.client();
    let remove = RemoveSavepointRequest { path: path.clone() };
    client.remove_savepoint(remove.clone()).await.expect("removed");
    let gone = client.remove_savepoint(remove).await.expect_err("gone");
    assert_eq!(gone.message(), format!("there is no savepoint {path}"));
    testbed.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_job_that_starts_from_its_own_savepoint_rolls_back_what_came_after() {
    goes_back_to_own_savepoint("", "own").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_script_resumes_from_the_savepoint_of_its_second_step() {
    let first = "CREATE TABLE b (n INT) WITH ('connector' = 'blackhole'); INSERT INTO b VALUES (1); SELECT 1;";
    goes_back_to_own_savepoint(first, "own-2").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_checkpoint_that_does_not_fit_is_refused_to_whoever_submits() {
    let testbed = Testbed::start().await;
    let own = |text: &str| ExecuteRequest { job_name: "own".into(), ..script(text) };
    let text = numbers(10, 1_000_000);
    assert!(testbed.run(own(&text)).await.finished);
    let other = with(own(&text), &[("pipeline.max-parallelism", "7")]);
    let again = ExecuteRequest { detached: true, restore: Some(Restore::default()), ..other };
    let message = testbed.run(again).await.failed.expect("refused").message;
    assert!(message.contains("does not fit the query"), "{message}");
    testbed.stop().await;
}

async fn goes_back_to_own_savepoint(steps_before: &str, job: &str) {
    let testbed = Testbed::start().await;
    let text = |rate| format!("{steps_before}{}", numbers(3000, rate));
    let own = |rate| ExecuteRequest { job_name: "own".into(), ..script(&text(rate)) };
    let save = async || loop {
        let request = SavepointRequest { job_id: job.into() };
        match testbed.client().savepoint(request).await {
            Ok(reply) => break reply.into_inner().path,
            Err(status) => assert!(has_no_job_yet(status.message()), "{status}"),
        }
    };
    let twice = async { (save().await, save().await) };
    let (first, (from, later)) = tokio::join!(testbed.run(own(1000)), twice);
    assert!(first.finished, "{first:?}");
    let union =
        text(1_000_000).replace("FROM numbers;", "FROM numbers UNION ALL SELECT n FROM numbers;");
    let changed = ExecuteRequest { from: from.clone(), text: union, ..own(1) };
    let message = testbed.run(changed).await.failed.expect("refused").message;
    assert!(message.contains("cannot be rolled back"), "{message}");
    let again = testbed.run(ExecuteRequest { from, ..own(1_000_000) }).await;
    assert!(again.finished, "{again:?}");
    let forward = testbed.run(ExecuteRequest { from: later, ..own(1_000_000) }).await;
    let message = forward.failed.expect("refused").message;
    assert!(message.contains("has since been restored to an earlier checkpoint"), "{message}");
    testbed.holds_each_once(3000).await;
    testbed.stop().await;
}
