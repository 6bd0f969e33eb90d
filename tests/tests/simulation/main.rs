//! Runs the leader, the timeline, the pipelines and workers in a seeded simulation, and compares
//! what their clients see with a model. `docs/internals/testing.md` describes it.
//!
//! - `run`: one run, which consists of rounds; `settings`: what a run draws from
//! - `ageing`: a run of weeks, in which nothing may grow
//! - `clients`: write, read, subscribe and change the schema, through SQL
//! - `cluster`: the nodes and their faults
//! - `connector`: the external database that a source mirrors and sinks write
//! - `world`: the clock, scheduler, network and object store
//! - `model`: the states that clients may see
//!
//! Each run has a process of its own, because libraries keep state that would differ in a second run.

mod ageing;
mod clients;
mod cluster;
mod connector;
mod model;
mod run;
mod settings;
mod world;

use std::process::ExitCode;
use std::sync::LazyLock;
use std::time::{Duration, Instant};

use libtest_mimic::{Arguments, Failed, Trial};
use rainstorm_base::test_size;
use tokio::process::Command;

use crate::settings::{DAYS, MISTAKE, Mistake, SEED, Settings};

#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

/// A planted mistake must be noticed in one of this many runs.
const SEEDS_PER_MISTAKE: u64 = 20;
/// The real time after which a run counts as hanging.
const RUN_TIMEOUT: Duration = Duration::from_mins(10);
/// The number of lines of its trace that a failed run shows.
const SHOWN_LINES: usize = 30;

/// The run of the first seed, which two tests examine.
static FIRST_RUN: LazyLock<Result<Outcome, Failed>> =
    LazyLock::new(|| run_in_child(first_seed(), None));

/// How the process of a run has ended.
#[derive(Clone)]
struct Outcome {
    status: Option<i32>,
    trace: String,
    errors: String,
}

fn main() -> ExitCode {
    if let Some(settings) = Settings::from_variables() {
        run::run_and_exit(settings);
    }
    let first = first_seed();
    let count = test_size::count("RAINSTORM_SIMULATION_SEEDS", 1, 10);
    let mut trials = Vec::new();
    if let Some(minutes) = test_size::variable("RAINSTORM_SIMULATION_MINUTES") {
        let time = Duration::from_mins(minutes);
        trials.push(Trial::test("clients_see_the_model", move || run_for(first, time)));
    } else {
        trials.extend((first..first + count).map(|seed| {
            Trial::test(format!("clients_see_the_model::seed_{seed}"), move || passes(seed))
        }));
    }
    if cfg!(target_os = "linux") {
        trials.push(Trial::test("the_same_seed_gives_the_same_run", repeats));
    }
    trials.push(Trial::test("nothing_grows_over_weeks", move || ages(first)));
    let variant = test_size::variable("RAINSTORM_VARIANT").unwrap_or(0) as usize;
    let chosen = Mistake::ALL[variant % Mistake::ALL.len()];
    trials.extend(Mistake::ALL.map(|mistake| {
        Trial::test(format!("a_planted_mistake_is_noticed::{mistake:?}"), move || notices(mistake))
            .with_ignored_flag(mistake != chosen && !test_size::is_long())
    }));
    libtest_mimic::run(&Arguments::from_args(), trials).exit_code()
}

fn first_seed() -> u64 {
    test_size::variable("RAINSTORM_SIMULATION_FIRST_SEED").unwrap_or(1)
}

fn run_in_child(seed: u64, variable: Option<(&str, String)>) -> Result<Outcome, Failed> {
    let mut command = Command::new(std::env::current_exe()?);
    command.env(SEED, seed.to_string()).kill_on_drop(true);
    command.envs(variable);
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    let output =
        runtime.block_on(async { tokio::time::timeout(RUN_TIMEOUT, command.output()).await });
    let output = output.map_err(|_| format!("the run with {SEED}={seed} does not end"))??;
    Ok(Outcome {
        status: output.status.code(),
        trace: String::from_utf8(output.stdout)?,
        errors: String::from_utf8(output.stderr)?,
    })
}

fn passes(seed: u64) -> Result<(), Failed> {
    let outcome = if seed == first_seed() { FIRST_RUN.clone() } else { run_in_child(seed, None) };
    let Outcome { status, trace, errors } = outcome?;
    if status == Some(0) {
        return Ok(());
    }
    let lines: Vec<_> = trace.lines().filter(|line| !line.contains(" store: ")).collect();
    let last = lines[lines.len().saturating_sub(SHOWN_LINES)..].join("\n");
    Err(format!("{last}\n{errors}\nrepeat it with {SEED}={seed}").into())
}

fn ages(seed: u64) -> Result<(), Failed> {
    let days = test_size::count("RAINSTORM_SIMULATION_AGE", 21, 140).to_string();
    let Outcome { status, trace, errors } = run_in_child(seed, Some((DAYS, days.clone())))?;
    let usage: Vec<_> = trace.lines().filter(|line| line.contains("ageing")).collect();
    let failure =
        format!("{}\n{errors}\nrepeat it with {SEED}={seed} {DAYS}={days}", usage.join("\n"));
    if status == Some(0) { Ok(()) } else { Err(failure.into()) }
}

fn run_for(first: u64, time: Duration) -> Result<(), Failed> {
    let started = Instant::now();
    let seeds = (first..).take_while(|_| started.elapsed() < time);
    let outcomes: Vec<_> = seeds.map(passes).collect();
    let runs = outcomes.len();
    let failures: Vec<_> = outcomes.into_iter().filter_map(Result::err).collect();
    let messages: Vec<_> = failures.iter().filter_map(Failed::message).collect();
    let summary = format!("{} of {runs} runs failed", failures.len());
    world::print(&summary);
    if failures.is_empty() { Ok(()) } else { Err(messages.join("\n\n").into()) }
}

/// The trace has every statement, answer, fault and write to the store, with its time.
fn repeats() -> Result<(), Failed> {
    let seed = first_seed();
    let second = run_in_child(seed, None)?.trace;
    let first = FIRST_RUN.clone()?.trace;
    if let Some((one, other)) = first.lines().zip(second.lines()).find(|(one, other)| one != other)
    {
        return Err(format!("two runs of seed {seed} differ:\n{one}\n{other}").into());
    }
    assert_eq!(first.len(), second.len());
    assert!(first.lines().count() > 100, "{first}");
    Ok(())
}

fn notices(mistake: Mistake) -> Result<(), Failed> {
    for seed in 1..=SEEDS_PER_MISTAKE {
        if run_in_child(seed, Some((MISTAKE, format!("{mistake:?}"))))?.status
            == Some(world::VIOLATION_STATUS)
        {
            return Ok(());
        }
    }
    Err(format!("none of {SEEDS_PER_MISTAKE} runs has noticed the mistake").into())
}
