//! The program `rainstorm`: see [`rainstorm_cluster::cli`].

use std::process::ExitCode;

use rainstorm_allocator::{Allocator, start_purging};
use rainstorm_core::memory::ProcessBudget;

#[global_allocator]
static ALLOCATOR: Allocator = Allocator;

fn main() -> ExitCode {
    // The program works without that thread, only more slowly.
    let _ = start_purging(|| ProcessBudget::global().limit_bytes());
    rainstorm_cluster::cli::main(std::env::args_os())
}
