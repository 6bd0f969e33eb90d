//! Tests of the `rainstorm` binary: its output streams and exit codes. The master is a mock, so
//! every response is known.

#![allow(clippy::unwrap_used, reason = "helpers of tests fail by panicking, too")]

mod accounts;
mod backups;
mod batch_queries;
mod check;
mod clusters;
mod conformance;
mod faults;
mod files;
mod final_rows;
mod health;
mod inference;
mod irregular_csv;
mod keys;
mod late_rows;
mod log_faults;
mod logs;
mod master;
mod masters;
mod members;
mod memory_cap;
mod monitor;
mod nexmark;
mod overwrite;
mod postgres;
mod prompt;
mod proxy;
mod quorum;
mod recovery;
mod restarts;
mod ring;
mod ring_faults;
mod script_catalog;
mod scripts;
mod statements;
mod stored_catalog;
mod tables;
mod terminal;
mod users;
mod views;

use std::path::Path;
use std::process::{Output, Stdio};

use tokio::process::{Child, Command};

/// The output and exit status of a run.
struct Ran {
    code: Option<i32>,
    stdout: String,
    stderr: String,
}

impl From<Output> for Ran {
    fn from(output: Output) -> Self {
        Self {
            code: output.status.code(),
            stdout: String::from_utf8(output.stdout).unwrap(),
            stderr: String::from_utf8(output.stderr).unwrap(),
        }
    }
}

/// Prepares the program in a directory, with all that it writes piped.
fn rainstorm(directory: &Path, arguments: &[&str]) -> Command {
    let mut command = Command::new(env!("CARGO_BIN_EXE_rainstorm"));
    command
        .current_dir(directory)
        .args(arguments)
        .env_remove("COLUMNS")
        .env_remove("RAINSTORM_MASTER");
    command.stdin(Stdio::null()).stdout(Stdio::piped()).stderr(Stdio::piped()).kill_on_drop(true);
    command
}

/// Runs the program to its end.
async fn run(directory: &Path, arguments: &[&str]) -> Ran {
    rainstorm(directory, arguments).output().await.unwrap().into()
}

/// Sends SIGINT, as Ctrl-C does.
async fn interrupt(child: &Child) {
    signal(child, "-INT").await;
}

/// Sends a signal to a process.
async fn signal(child: &Child, signal: &str) {
    let id = child.id().expect("it has not ended").to_string();
    assert!(Command::new("kill").args([signal, &id]).status().await.unwrap().success());
}
