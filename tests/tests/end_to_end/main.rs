//! End-to-end tests of commands, scripts, results and failures.
//!
//! This executable doubles as the program: if its first argument is `program`, it runs `rainstorm`
//! with the remaining arguments. Tests and the children of `rainstorm local` are therefore real
//! processes without a second binary.

mod before_end;
mod chaos;
mod client;
mod command_line;
mod dead_letters;
mod examples;
mod flink;
mod four_way;
mod killed;
mod late_failures;
mod manual;
mod memory;
mod nexmark;
mod oracle;
mod program;
mod scripts;
mod spilling;

use std::process::ExitCode;

use libtest_mimic::{Arguments, Trial};

/// That of the program, whose memory is measured.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

fn main() -> ExitCode {
    let arguments = std::env::args_os().collect::<Vec<_>>();
    if arguments.get(1).is_some_and(|argument| argument == program::AS_PROGRAM) {
        if arguments.get(2).is_some_and(|argument| argument == client::AS_CLIENT) {
            return client::serve();
        }
        let prefix = [program::AS_PROGRAM.into()];
        return rainstorm_cluster::cli::main_in(arguments.into_iter().skip(1), &prefix);
    }
    rainstorm_cluster::register_connectors();
    let mut trials: Vec<Trial> = Vec::new();
    trials.extend(command_line::trials());
    trials.extend(examples::trials());
    trials.extend(manual::trials());
    trials.extend(scripts::trials());
    trials.extend(flink::trials());
    trials.extend(late_failures::trials());
    trials.extend(nexmark::trials());
    trials.extend(four_way::trials());
    trials.extend(killed::trials());
    trials.extend(dead_letters::trials());
    trials.extend(chaos::trials());
    trials.extend(memory::trials());
    trials.extend(spilling::trials());
    let mut settings = Arguments::from_args();
    // libtest-mimic does not read this variable, which `.cargo/config.toml` sets.
    let threads = std::env::var("RUST_TEST_THREADS").ok().and_then(|text| text.parse().ok());
    settings.test_threads = settings.test_threads.or(threads);
    libtest_mimic::run(&settings, trials).exit_code()
}
