//! Tests of the `rainstorm` binary: its commands against a mock master, and clusters of processes.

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
mod projects;
mod prompt;
mod recovery;
mod restarts;
mod results;
mod ring;
mod ring_faults;
mod script_catalog;
mod scripts;
mod secrets;
mod statements;
mod stored_catalog;
mod tables;
mod terminal;
mod users;
mod views;

use std::path::Path;

use rainstorm_testing::{Ran, interrupt, signal};
use tokio::process::{Child, Command};

fn program() -> Command {
    Command::new(env!("CARGO_BIN_EXE_rainstorm"))
}

/// Prepares the program in a directory, with all that it writes piped.
fn rainstorm(directory: &Path, arguments: &[&str]) -> Command {
    rainstorm_testing::command(program, directory, arguments)
}

/// Runs the program to its end.
async fn run(directory: &Path, arguments: &[&str]) -> Ran {
    rainstorm(directory, arguments).output().await.unwrap().into()
}

/// Starts a node, and returns it with its address.
async fn serving(directory: &Path, arguments: &[&str]) -> (Child, String) {
    rainstorm_testing::serving(rainstorm(directory, arguments)).await
}
