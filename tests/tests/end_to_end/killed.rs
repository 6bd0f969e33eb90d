//! Jobs that are killed at arbitrary moments and resume from their checkpoints.

use std::collections::VecDeque;
use std::path::Path;
use std::sync::mpsc::{Receiver, RecvTimeoutError, channel};
use std::time::Duration;

use super::program::{expect_contains, expect_equal, program, serving, trial};
use libtest_mimic::{Failed, Trial};
use rainstorm_testing::{Cluster, ended, pause};

pub(crate) fn trials() -> Vec<Trial> {
    vec![
        trial("killed::files_as_they_come_are_copied_once", files_as_they_come_are_copied_once),
        trial(
            "killed::a_job_survives_the_loss_of_its_workers",
            a_job_survives_the_loss_of_its_workers,
        ),
        trial("killed::a_submitted_job_outlives_its_master", a_submitted_job_outlives_its_master),
    ]
}

/// The sums of 50 groups of numbers, and the numbers.
const SUMS: &str = "CREATE TABLE numbers (n BIGINT) WITH ('connector' = 'datagen',
  'rows-per-second' = '4000', 'fields.n.kind' = 'sequence',
  'fields.n.start' = '1', 'fields.n.end' = '20000');
CREATE TABLE copied (n BIGINT) WITH (
  'connector' = 'filesystem', 'path' = 'sdfs:///copied', 'format' = 'csv');
CREATE TABLE sums (k BIGINT, n BIGINT, total BIGINT) WITH (
  'connector' = 'filesystem', 'path' = 'sdfs:///sums', 'format' = 'csv');
SET 'execution.checkpointing.interval' = '50 ms';
INSERT INTO copied SELECT n FROM numbers;
INSERT INTO sums SELECT n % 50, COUNT(*), SUM(n) FROM numbers GROUP BY n % 50;";
const SUMMED: &str = "CREATE TABLE copied (n BIGINT) WITH (
  'connector' = 'filesystem', 'path' = 'sdfs:///copied', 'format' = 'csv');
CREATE TABLE sums (k BIGINT, n BIGINT, total BIGINT) WITH (
  'connector' = 'filesystem', 'path' = 'sdfs:///sums', 'format' = 'csv');
SELECT COUNT(*) AS n, COUNT(DISTINCT n) AS numbers, SUM(n) AS total FROM copied
UNION ALL SELECT COUNT(*), SUM(n), SUM(total) FROM sums;";

async fn a_job_survives_the_loss_of_its_workers() -> Result<(), Failed> {
    let mut cluster = Cluster::new(program);
    cluster.start("m").await;
    let arguments = ["worker", "--slots", "2"];
    let mut workers = VecDeque::new();
    for _ in 0..3 {
        workers.push_back(serving(&cluster, &arguments).await.0);
    }
    cluster.write("sums.sql", SUMS);
    let running = cluster.spawn(["run", "sums.sql", "--parallelism", "3"]);
    for turn in 0..4 {
        pause(600 + turn * 130).await;
        let mut killed = workers.pop_front().expect("a worker");
        killed.kill().await?;
        workers.push_back(serving(&cluster, &arguments).await.0);
    }
    let ended = ended(running).await;
    expect_contains(&ended.stderr, "failed and is restarting")?;
    ended.success()?;
    let jobs = cluster.run(["jobs", "--format", "json"]).await.success()?;
    expect_contains(&jobs, "\"rows_in\":20000,\"rows_out\":20050")?;
    holds_each_once(&cluster).await
}

/// Checks what [`SUMS`] has written.
async fn holds_each_once(cluster: &Cluster) -> Result<(), Failed> {
    let found = cluster.script(SUMMED, &["--format", "csv"]).await?;
    let mut lines: Vec<_> = found.lines().skip(1).collect();
    lines.sort_unstable();
    expect_equal(&lines.join("\n"), "20000,20000,200010000\n50,20000,200010000")
}

async fn a_submitted_job_outlives_its_master() -> Result<(), Failed> {
    let mut cluster = Cluster::new(program);
    cluster.start("m").await;
    cluster.start_with("w", &["--slots", "2"]).await;
    cluster.write("sums.sql", SUMS);
    cluster.run(["submit", "sums.sql", "--parallelism", "2"]).await.success()?;
    for turn in 0..3 {
        pause(900 + turn * 300).await;
        cluster.kill("m").await;
        cluster.start("m").await;
    }
    let mut jobs = String::new();
    for _ in 0..300 {
        let listed = cluster.run(["jobs", "--format", "json"]).await;
        jobs = listed.success()?;
        if jobs.contains("\"finished\"") || jobs.contains("\"failed\"") {
            break;
        }
        pause(50).await;
    }
    expect_contains(&jobs, "\"state\":\"finished\"")?;
    holds_each_once(&cluster).await
}

const TABLES: &str = "CREATE TABLE log (n BIGINT) WITH (
  'connector' = 'filesystem', 'path' = 'log/app.log', 'format' = 'json',
  'source.follow' = 'true', 'source.monitor-interval' = '10 ms');
CREATE TABLE files (n BIGINT) WITH (
  'connector' = 'filesystem', 'path' = 'files', 'format' = 'csv',
  'source.monitor-interval' = '10 ms');
CREATE TABLE copied (origin STRING, n BIGINT) WITH (
  'connector' = 'filesystem', 'path' = 'copied', 'format' = 'csv');";
const COPY: &str = "SET 'execution.checkpointing.interval' = '30 ms';
INSERT INTO copied SELECT 'log', n FROM log UNION ALL SELECT 'files', n FROM files;";
const COPIED: &str = "SELECT origin, COUNT(*) AS n, COUNT(DISTINCT n) AS numbers, MAX(n) AS last
FROM copied GROUP BY origin ORDER BY origin;";
const KILLS: u64 = 8;

async fn files_as_they_come_are_copied_once() -> Result<(), Failed> {
    let cluster = Cluster::new(program);
    for directory in ["log", "files"] {
        std::fs::create_dir(cluster.here().join(directory))?;
    }
    let (stop, stopped) = channel::<()>();
    let directory = cluster.here().to_owned();
    let writer = std::thread::spawn(move || write(&directory, &stopped));
    cluster.write("copy.sql", &format!("{TABLES}{COPY}"));
    let mut running = cluster.spawn(["run", "copy.sql"]);
    while !has_commit(cluster.here()) {
        pause(10).await;
    }
    for turn in 0..KILLS {
        running.kill().await?;
        // The log is rotated twice after the first checkpoint, which may have none of its lines.
        while turn == 0 && std::fs::read_dir(cluster.here().join("log"))?.count() < 3 {
            pause(10).await;
        }
        running = cluster.spawn(["run", "copy.sql", "--restore"]);
        pause(100 + turn * 170 % 700).await;
    }
    drop(stop);
    let written = writer.join().expect("a thread that ends")?;
    let expected: String = [("files", written.files), ("log", written.lines)]
        .map(|(origin, count)| format!("{origin},{count},{count},{count}\n"))
        .concat();
    let reader = Cluster::new(program);
    let mut found = String::new();
    let copied = TABLES.replace("'copied'", &format!("'{}/copied'", cluster.here().display()));
    for _ in 0..100 {
        found = reader.script(&format!("{copied}{COPIED}"), &["--format", "csv"]).await?;
        if found.ends_with(&expected) {
            break;
        }
        if let Some(status) = running.try_wait()? {
            return Err(format!("the copy ended with {status}").into());
        }
    }
    running.kill().await?;
    expect_equal(&found, &format!("origin,n,numbers,last\n{expected}"))
}

fn has_commit(directory: &Path) -> bool {
    let Ok(entries) = std::fs::read_dir(directory.join("copied/_commits")) else { return false };
    // The folder also holds records that are not commits. Their names begin with `_`.
    entries.flatten().any(|entry| entry.file_name().to_string_lossy().starts_with('0'))
}

/// How many numbers were written, from 1 on.
struct Written {
    lines: u64,
    files: u64,
}

/// Appends numbers to a log, which is renamed now and then, and adds files, until it is told to stop.
fn write(directory: &Path, stopped: &Receiver<()>) -> std::io::Result<Written> {
    use std::io::Write;
    let log = directory.join("log/app.log");
    let mut out = std::fs::File::create(&log)?;
    let mut written = Written { lines: 0, files: 0 };
    while let Err(RecvTimeoutError::Timeout) = stopped.recv_timeout(Duration::from_millis(2)) {
        written.lines += 1;
        out.write_all(b"{\"n\": ")?;
        out.write_all(format!("{}}}\n", written.lines).as_bytes())?;
        // Files that were rotated before the job started are not part of its table.
        if written.lines.is_multiple_of(300) && has_commit(directory) {
            // Eight digits count as a date, so the job finds files rotated while it was down.
            std::fs::rename(&log, log.with_extension(format!("log.{:08}", written.lines)))?;
            out = std::fs::File::create(&log)?;
        }
        if written.lines.is_multiple_of(10) {
            written.files += 1;
            let file = directory.join(format!("files/.{}", written.files));
            std::fs::write(&file, format!("n\n{}\n", written.files))?;
            std::fs::rename(&file, directory.join(format!("files/{}.csv", written.files)))?;
        }
    }
    Ok(written)
}
