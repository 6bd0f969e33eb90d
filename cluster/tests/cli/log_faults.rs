//! The logs of nodes under faults.

use std::fmt::Write as _;
use std::fs;
use std::path::Path;
use std::process::Stdio;

use rainstorm_testing::pause;
use tokio::io::{AsyncBufReadExt as _, BufReader};
use tokio::process::{Child, Command};

use crate::logs::logs;
use crate::{Ran, rainstorm, run, serving, signal};

async fn master(here: &Path, more: &[&str]) -> (Child, String) {
    serving(here, &[&["master", "--name", "m", "--listen", "127.0.0.1:0"], more].concat()).await
}

/// Returns lines of 2001 that hardly compress, a thousand bytes each.
fn old_lines(count: u32) -> String {
    (0..count).fold(String::new(), |mut text, n| {
        let noise = (0..15).map(|part| blake3::hash(&(n * 15 + part).to_le_bytes()).to_string());
        writeln!(text, "ts=2001-02-03T04:05:06Z msg=old{}", noise.collect::<String>()).unwrap();
        text
    })
}

async fn import(here: &Path, node: &str, text: &str) {
    fs::write(here.join("in.txt"), text).unwrap();
    let ran = run(here, &["logs", "import", "in.txt", "--format", "logfmt", "--node", node]).await;
    assert_eq!(ran.code, Some(0), "{}", ran.stderr);
}

async fn count(here: &Path, master: &str, condition: &str) -> Ran {
    let query = format!("SELECT count(*) AS n FROM rainstorm.logs WHERE {condition}");
    run(here, &["sql", "--master", master, "--format", "csv", "-c", &query]).await
}

#[tokio::test]
async fn times_that_jump_back_are_put_in_order() {
    let directory = tempfile::tempdir().unwrap();
    let here = directory.path();
    let _master = master(here, &[]).await;
    import(here, "m", "ts=2002-01-01T00:00:00Z msg=b\nts=2004-01-01T00:00:00Z msg=d\n").await;
    import(here, "m", "ts=2003-01-01T00:00:00Z msg=c\nts=2001-01-01T00:00:00Z msg=a\n").await;
    let ran = run(here, &["logs", "--fields", "message"]).await;
    assert!(ran.stdout.starts_with("a\nb\nc\nd\n"), "{}", ran.stdout);
}

#[tokio::test]
async fn damage_is_told_where_it_is_read_and_the_rest_is_found() {
    let directory = tempfile::tempdir().unwrap();
    let here = directory.path();
    let (_master, at) = master(here, &[]).await;
    let _worker = serving(here, &["worker", "--join", &at]).await;
    // A recent line must not fall among the imported ones.
    logs(here, &["--node", "m"], |stdout| stdout.contains("node joined")).await;
    import(here, "m", &old_lines(10_000)).await;
    let files =
        fs::read_dir(here.join("rainstorm-data/logs")).unwrap().map(|it| it.unwrap().path());
    let segment = files.filter(|it| it.extension().is_some_and(|it| it == "log")).min().unwrap();
    let mut bytes = fs::read(&segment).unwrap();
    bytes[2 << 20] ^= 1;
    fs::write(&segment, &bytes).unwrap();
    let ran = run(here, &["logs", "-c", "--grep", "^old"]).await;
    assert!(ran.code == Some(2) && ran.stderr.contains("are damaged"), "{}", ran.stderr);
    let left: u32 = ran.stdout.trim().parse().unwrap();
    assert!((8000..10_000).contains(&left), "{left}");
    let all = count(here, &at, "message LIKE 'old%'").await;
    assert_eq!(all.stdout, format!("n\n{left}\n"), "{}", all.stderr);
    assert!(all.stderr.contains("skipped"), "{}", all.stderr);
    // Conditions that nodes take keep them from the damaged block.
    for condition in [
        "ts > NOW() - INTERVAL '1' HOUR",
        "level IN ('WARN', 'ERROR')",
        "node IN ('a', 'b', 'c', 'd')",
    ] {
        let ran = count(here, &at, condition).await;
        assert_eq!((ran.code, &*ran.stderr), (Some(0), ""), "{condition}");
    }
    fs::write(&segment, &bytes[..1 << 20]).unwrap();
    let ran = run(here, &["logs", "-c", "--grep", "^node starts", "--node", "m"]).await;
    assert_eq!((ran.code, &*ran.stdout), (Some(2), "1\n"), "{}", ran.stderr);
}

#[tokio::test]
async fn a_node_whose_disk_takes_no_more_counts_what_it_drops_and_keeps_running() {
    let directory = tempfile::tempdir().unwrap();
    let here = directory.path();
    let (_master, at) = master(here, &[]).await;
    let limited =
        format!("trap '' XFSZ; ulimit -f 1000; exec \"$0\" worker --name full --join {at}");
    let mut worker = Command::new("sh");
    worker.args(["-c", &limited, env!("CARGO_BIN_EXE_rainstorm")]).current_dir(here);
    let worker =
        worker.stdout(Stdio::null()).stderr(Stdio::null()).kill_on_drop(true).spawn().unwrap();
    logs(here, &["--node", "full"], |stdout| stdout.contains("node starts")).await;
    import(here, "full", &old_lines(10_000)).await;
    logs(here, &["--node", "full", "--level", "warn"], |stdout| {
        stdout.contains("lines were lost lines=")
    })
    .await;
    signal(&worker, "-0").await;
}

#[tokio::test]
async fn a_storm_and_odd_files_and_lines_are_borne() {
    let directory = tempfile::tempdir().unwrap();
    let here = directory.path();
    fs::create_dir(here.join("directory.log")).unwrap();
    assert!(Command::new("mkfifo").arg(here.join("pipe.log")).status().await.unwrap().success());
    let _master = master(here, &["--log-files", &here.join("*.log").display().to_string()]).await;
    while !here.join("rainstorm-data/logs/followed").exists() {
        pause(20).await;
    }
    logs(here, &["-c", "--grep", "cannot follow a log file"], |stdout| stdout == "2\n").await;
    let odd = [b"bad \xff\n".as_slice(), &vec![b'x'; 10 << 20], b"\n", &b"storm\n".repeat(300_000)];
    fs::write(here.join("odd.log"), odd.concat()).unwrap();
    logs(here, &["-c", "--grep", "^storm$"], |stdout| stdout == "300000\n").await;
    fs::remove_file(here.join("odd.log")).unwrap();
    let told = ["-c", "--grep", "^bad \u{fffd}$|bytes more.$|was renamed or removed"];
    logs(here, &told, |stdout| stdout == "3\n").await;
}

#[tokio::test]
async fn following_ends_with_its_reader_although_nothing_is_logged() {
    let directory = tempfile::tempdir().unwrap();
    let _master = master(directory.path(), &[]).await;
    let mut follower =
        rainstorm(directory.path(), &["logs", "-f", "--grep", "node starts"]).spawn().unwrap();
    BufReader::new(follower.stdout.take().unwrap()).lines().next_line().await.unwrap();
    let ended = Ran::from(follower.wait_with_output().await.unwrap());
    assert_eq!((ended.code, &*ended.stderr), (Some(141), ""));
}
