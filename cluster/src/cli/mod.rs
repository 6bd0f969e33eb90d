//! The command line: what people type and see.
//!
//! - [`main`]: the whole program
//! - `args`, `settings`: its arguments and help, and what gives them values for good
//! - `command`: what each command does
//! - `repl`: the prompt
//! - `session`: statements and commands one after the other
//! - `reach`: finds or starts the cluster that a command talks to
//! - `terminal`, `type_ahead`: keys that are pressed while statements run
//! - `execute`: runs statements there and shows what comes back
//! - `output`, `progress`, `sql_errors`, `log_fields`: how that looks

mod args;
mod command;
mod error;
mod execute;
mod interrupt;
mod log_fields;
mod output;
mod progress;
mod reach;
mod repl;
mod session;
mod settings;
mod sql_errors;
mod terminal;
mod type_ahead;

use std::ffi::OsString;
use std::io::IsTerminal;
use std::process::ExitCode;

use clap::CommandFactory as _;
use rainstorm_base::log_target::EVENTS;
use rainstorm_base::time::SystemClock;
use rainstorm_logs::{Capture, Queue, log_panics};
use rainstorm_net::key::ClusterKey;
use tracing_subscriber::filter::{LevelFilter, Targets};
use tracing_subscriber::layer::SubscriberExt as _;
use tracing_subscriber::util::SubscriberInitExt as _;
use tracing_subscriber::{EnvFilter, Layer as _};

use self::args::{Arguments, Command};
use self::error::{CliError, Result};
use self::interrupt::Interrupt;

pub use output::Format;

/// State shared by all commands.
#[derive(Debug, Clone)]
pub(crate) struct Context {
    pub(crate) interrupt: Interrupt,
    /// Arguments that precede those of a child process; see [`main_in`](super::main_in).
    pub(crate) child_prefix: Vec<OsString>,
    pub(crate) runtime: tokio::runtime::Handle,
    /// The cluster key, if one was given.
    pub(crate) key: Option<ClusterKey>,
}

/// Runs the program. The first argument is the program's name.
pub fn main(arguments: impl IntoIterator<Item = OsString>) -> ExitCode {
    main_in(arguments, &[])
}

/// Runs the program as a part of another executable.
/// || A child process is started as that executable with `child_prefix` before its arguments. The
/// executable must recognise the prefix and call this function again.
pub fn main_in(
    arguments: impl IntoIterator<Item = OsString>,
    child_prefix: &[OsString],
) -> ExitCode {
    let arguments = match Arguments::read(arguments) {
        Ok(arguments) => arguments,
        Err(error) => {
            // A closed output stream is not an error worth reporting.
            let _ = error.print();
            return ExitCode::from(error.exit_code() as u8);
        }
    };
    log();
    let runtime = match tokio::runtime::Builder::new_multi_thread().enable_all().build() {
        Ok(runtime) => runtime,
        Err(error) => return CliError::io("cannot start the runtime", error).report(),
    };
    let result = {
        let _guard = runtime.enter();
        Interrupt::listen().and_then(|interrupt| {
            let runtime = runtime.handle().clone();
            let (child_prefix, key) = (child_prefix.to_vec(), read_key(&arguments)?);
            run(arguments, &Context { interrupt, child_prefix, runtime, key })
        })
    };
    // A thread blocked on standard input would prevent a normal shutdown.
    runtime.shutdown_background();
    match result {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => error.report(),
    }
}

fn read_key(arguments: &Arguments) -> Result<Option<ClusterKey>> {
    let key = arguments.cluster_key_file.as_deref().map(ClusterKey::read);
    key.transpose().map_err(|error| CliError::from_error(&error))
}

fn run(arguments: Arguments, context: &Context) -> Result<()> {
    let runtime = context.runtime.clone();
    let Arguments { command, sql, settings, .. } = arguments;
    match command.unwrap_or(Command::Sql(sql)) {
        Command::Config { format } => settings.show(&Arguments::command(), format),
        Command::Key => command::key(),
        Command::Completions { shell } => command::completions(shell),
        Command::Man { output } => command::man(output.as_deref()),
        Command::Sql(sql) => command::sql(sql, context),
        Command::Run(run) => runtime.block_on(command::run(run, context)),
        Command::Submit(submit) => runtime.block_on(command::submit(submit, context)),
        Command::Jobs(jobs) => runtime.block_on(command::jobs(&jobs, context)),
        Command::Cancel(cancel) => runtime.block_on(command::cancel(&cancel, context)),
        Command::Savepoint(savepoint) => runtime.block_on(command::savepoint(&savepoint, context)),
        Command::Members(members) => runtime.block_on(command::members(&members, context)),
        Command::Logs(logs) => runtime.block_on(command::logs(&logs, context)),
        Command::Masters(masters) => runtime.block_on(command::masters(&masters, context)),
        Command::Ring(ring) => runtime.block_on(command::ring(&ring, context)),
        Command::Decommission(node) => runtime.block_on(command::decommission(&node, context)),
        Command::Drain(drain) => runtime.block_on(command::drain(&drain, context)),
        Command::Maintenance(node) => runtime.block_on(command::maintenance(&node, context)),
        Command::Fs(fs) => runtime.block_on(command::files(fs, context)),
        Command::Init(directory) => runtime.block_on(command::init(&directory.data)),
        Command::Master(master) => runtime.block_on(command::master(master, context)),
        Command::Worker(worker) => runtime.block_on(command::worker(worker, context)),
        Command::Local(local) => runtime.block_on(command::local(local, context)),
        Command::Nexmark(nexmark) => runtime.block_on(command::nexmark(nexmark, context)),
    }
}

/// Shows warnings and errors of the program on standard error; `RAINSTORM_LOG=info` shows more. The log of a node
/// that runs here gets more, whatever is shown.
fn log() {
    let shown = EnvFilter::try_from_env("RAINSTORM_LOG");
    let shown = shown.unwrap_or_else(|_| format!("warn,{EVENTS}=off").into());
    let to_stderr = tracing_subscriber::fmt::layer()
        .fmt_fields(log_fields::EscapedFields)
        .with_ansi(std::io::stderr().is_terminal())
        .with_writer(std::io::stderr)
        .with_filter(shown);
    let logged =
        Targets::new().with_default(LevelFilter::INFO).with_target("rainstorm", LevelFilter::DEBUG);
    let to_log = Capture::new(Queue::of_process(), SystemClock::now_us).with_filter(logged);
    // A program that embeds this one may have set its own.
    if tracing_subscriber::registry().with(to_stderr).with(to_log).try_init().is_ok() {
        log_panics(Queue::of_process(), SystemClock::now_us);
    }
}
