//! Sources that monitor a directory for new files.

use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use rainstorm_proto::client::{ExecuteRequest, Progress, Restore};

use super::testbed::{Answer, Testbed, script, with};

/// Copies the numbers of a watched directory.
fn copy(directory: &Path) -> ExecuteRequest {
    let text = format!(
        "CREATE TABLE added (n BIGINT) WITH ('connector' = 'filesystem', 'format' = 'csv',
           'path' = 'file://{}', 'source.monitor-interval' = '20 ms');
         CREATE TABLE copied (n BIGINT) WITH (
           'connector' = 'filesystem', 'path' = 'sdfs:///copied', 'format' = 'csv');
         INSERT INTO copied SELECT n FROM added;",
        directory.display()
    );
    ExecuteRequest { job_name: "copy".into(), ..script(&text) }
}

fn add(directory: &Path, file: i64) {
    let numbers = 100 * file + 1..=100 * (file + 1);
    let lines: Vec<_> = numbers.map(|number| number.to_string()).collect();
    std::fs::create_dir_all(directory).expect("a directory");
    std::fs::write(directory.join(format!("{file}.csv")), lines.join("\n")).expect("write");
}

#[tokio::test(flavor = "multi_thread")]
async fn files_that_are_added_are_read_once_over_restarts() {
    let testbed = Testbed::with_slots(3).await;
    let directory = testbed.data.path().join("added");
    let mut restore = None;
    for run in 0..4 {
        let parallelism = (run % 3 + 1).to_string();
        let settings = [
            ("execution.checkpointing.interval", "50 ms"),
            ("parallelism.default", parallelism.as_str()),
        ];
        let request = with(ExecuteRequest { restore, ..copy(&directory) }, &settings);
        let from = 5 * run;
        let next = std::cell::Cell::new(from);
        // Files come while it runs, some after the last checkpoint that it takes.
        let until = |_: &Answer, progress: &Progress| {
            if next.get() < from + 5 {
                add(&directory, next.get());
                next.set(next.get() + 1);
            }
            next.get() == from + 5 && progress.epoch > 0
        };
        let answer = testbed.run_until(request, until).await;
        assert!(answer.failed.is_none(), "{answer:?}");
        testbed.wait_for(&answer.jobs[0], &["cancelled"]).await;
        restore = Some(Restore { epoch: 0 });
    }
    let request = with(
        ExecuteRequest { restore, ..copy(&directory) },
        &[("execution.checkpointing.interval", "50 ms")],
    );
    let mut client = testbed.client();
    let running = client.execute(request).await.expect("execute").into_inner();
    while testbed.count().await < 2000 {}
    drop(running);
    testbed.holds_each_once(2000).await;
    testbed.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_log_is_read_once_while_it_grows_and_rotates_over_restarts() {
    let testbed = Testbed::with_slots(3).await;
    let log = testbed.data.path().join("app.log");
    let text = format!(
        "CREATE TABLE log (n BIGINT) WITH ('connector' = 'filesystem', 'format' = 'json',
           'path' = 'file://{}', 'source.follow' = 'true', 'source.monitor-interval' = '10 ms');
         CREATE TABLE copied (n BIGINT) WITH (
           'connector' = 'filesystem', 'path' = 'sdfs:///copied', 'format' = 'csv');
         INSERT INTO copied SELECT n FROM log;",
        log.display()
    );
    let (stop, stopped) = std::sync::mpsc::channel::<()>();
    // A job does not read what was rotated before it first saw the log.
    let may_rotate = Arc::new(AtomicBool::new(false));
    let writer = std::thread::spawn({
        let may_rotate = Arc::clone(&may_rotate);
        move || write_log(&log, &may_rotate, &stopped)
    });
    let mut restore = None;
    for run in 0..6 {
        let parallelism = (run % 3 + 1).to_string();
        let settings = [
            ("execution.checkpointing.interval", "50 ms"),
            ("parallelism.default", parallelism.as_str()),
        ];
        let request = ExecuteRequest { job_name: "copy".into(), restore, ..script(&text) };
        let until = |_: &Answer, progress: &Progress| progress.epoch > 0;
        let answer = testbed.run_until(with(request, &settings), until).await;
        assert!(answer.failed.is_none(), "{answer:?}");
        testbed.wait_for(&answer.jobs[0], &["cancelled"]).await;
        may_rotate.store(true, Ordering::Relaxed);
        restore = Some(Restore { epoch: 0 });
    }
    drop(stop);
    let written = writer.join().expect("written");
    let request = ExecuteRequest { job_name: "copy".into(), restore, ..script(&text) };
    let request = with(request, &[("execution.checkpointing.interval", "50 ms")]);
    let mut client = testbed.client();
    let running = client.execute(request).await.expect("execute").into_inner();
    while testbed.count().await < written {}
    drop(running);
    testbed.holds_each_once(written).await;
    testbed.stop().await;
}

/// Writes numbers into a log until it is told to stop, in pieces that end anywhere, and renames it
/// now and then. Returns how many there are.
fn write_log(log: &Path, may_rotate: &AtomicBool, stopped: &std::sync::mpsc::Receiver<()>) -> i64 {
    use std::io::Write;
    let (mut file, mut written, mut rotated) = (None, 0, 0);
    let pause = std::time::Duration::from_millis(1);
    while let Err(std::sync::mpsc::RecvTimeoutError::Timeout) = stopped.recv_timeout(pause) {
        let open = || std::fs::File::create(log).expect("create");
        let out = file.get_or_insert_with(open);
        for _ in 0..10 {
            written += 1;
            out.write_all(b"{\"n\": ").expect("write");
            out.write_all(format!("{written}}}\n").as_bytes()).expect("write");
        }
        if written % 2000 == 0 && may_rotate.load(Ordering::Relaxed) {
            rotated += 1;
            let name = format!("app.log.{rotated}");
            std::fs::rename(log, log.with_file_name(name)).expect("rename");
            file = None;
        }
    }
    written
}
