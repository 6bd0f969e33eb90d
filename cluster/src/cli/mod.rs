//! The `rainstorm` command line. [`main`] runs the whole program.
//!
//! Each module depends only on modules further down this table.
//!
//! | module | purpose |
//! | --- | --- |
//! | `command` | the implementation of each command |
//! | `repl` | the interactive prompt: line editing, history and completion |
//! | `session` | runs statements and backslash commands in order, across changes of leader |
//! | `execute` | sends one request and displays its events |
//! | `connect`, `request` | finds or starts the cluster; builds requests from flags |
//! | `login` | connects as a user, with a password |
//! | `args` | commands, flags and their help |
//! | `config` | default flag values from the environment and `rainstorm.toml` |
//! | `output`, `progress`, `sql_errors` | formats results, progress lines and SQL errors |
//! | `context`, `input_buffer` | state shared by commands; keys typed while a statement runs |
//! | `interrupt` | Ctrl-C and SIGTERM |
//! | `error` | the error type and exit statuses |
//! | `logging`, `stderr`, `terminal` | log lines, messages and terminal modes |

mod args;
mod batches;
mod command;
mod config;
mod connect;
mod context;
mod error;
mod execute;
mod input_buffer;
mod interrupt;
mod logging;
mod login;
mod output;
mod progress;
mod query;
mod repl;
mod request;
mod session;
mod silence;
mod sql_errors;
mod stderr;
mod terminal;
#[cfg(test)]
mod tests;

use std::ffi::OsString;
use std::process::ExitCode;

use clap::CommandFactory as _;
use rainstorm_core::permissions::Permissions;
use rainstorm_core::secret::SecretKeys;
use rainstorm_net::key::ClusterKey;
use rainstorm_net::local::LocalAccess;
use rainstorm_node::ClientAccess;
use tracing_subscriber::filter::LevelFilter;

use self::args::{Arguments, Command, StderrFormat};
use self::context::Context;
use self::error::{CliError, Result};
use self::interrupt::Interrupt;

pub use self::output::Format;

/// Runs the program. The first argument is the program's name.
pub fn main(arguments: impl IntoIterator<Item = OsString>) -> ExitCode {
    main_in(arguments, &[])
}

/// Runs the program as a part of another executable.
///
/// A child process is started as that executable with `child_prefix` before its arguments. The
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
    let format = match &arguments.command {
        Some(Command::Master(master)) => master.stderr_format,
        Some(Command::Worker(worker)) => worker.stderr_format,
        Some(Command::Local(local) | Command::Demo(local)) => local.stderr_format,
        _ => StderrFormat::Text,
    };
    // A test provokes warnings on purpose, and shows them itself if it fails.
    let is_test = matches!(arguments.command, Some(Command::Test(_)));
    let level = if is_test { LevelFilter::ERROR } else { LevelFilter::WARN };
    logging::init(format == StderrFormat::Json, level);
    rainstorm_node::register_connectors();
    Permissions::change(|permissions| {
        permissions.python_functions = arguments.python_functions;
        permissions.python = arguments.python.clone().map(Into::into);
        permissions.webhook_hosts.clone_from(&arguments.webhook_hosts);
    });
    let mut builder = tokio::runtime::Builder::new_multi_thread();
    builder.thread_stack_size(rainstorm_base::threads::STATEMENT_STACK_BYTES);
    let runtime = match builder.enable_all().build() {
        Ok(runtime) => runtime,
        Err(error) => return CliError::io("cannot start the runtime", error).report(),
    };
    let result = {
        let _guard = runtime.enter();
        Interrupt::listen().and_then(|interrupt| {
            let runtime = runtime.handle().clone();
            let (child_prefix, key) = (child_prefix.to_vec(), read_key(&arguments)?);
            let local =
                if arguments.trust_local { LocalAccess::Everyone } else { LocalAccess::Owner };
            let access = ClientAccess::new(local);
            let secrets_key_file = arguments.secrets_key_file.clone();
            run(
                arguments,
                &Context { interrupt, child_prefix, runtime, key, secrets_key_file, access },
            )
        })
    };
    // A thread blocked on standard input would prevent a normal shutdown.
    runtime.shutdown_background();
    match result {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => error.report(),
    }
}

/// Installs the keys for secrets, and returns the cluster key.
fn read_key(arguments: &Arguments) -> Result<Option<ClusterKey>> {
    if let Some(file) = &arguments.secrets_key_file {
        SecretKeys::read(file).map_err(|error| CliError::from_error(&error))?.install();
    }
    let key = arguments.cluster_key_file.as_deref().map(ClusterKey::read);
    let key = key.transpose().map_err(|error| CliError::from_error(&error))?;
    // The parent of a child process has already warned.
    let is_child = match &arguments.command {
        Some(Command::Master(master)) => master.end_with_stdin,
        Some(Command::Worker(worker)) => worker.end_with_stdin,
        _ => false,
    };
    if let Some(key) = key.as_ref().filter(|key| !is_child && key.is_exposed()) {
        let file = key.file().display();
        stderr::write_stderr(&format!(
            "warning: other accounts can read the cluster key {file}; run chmod 600 on it\n"
        ));
    }
    Ok(key)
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
        Command::Check(check) => runtime.block_on(command::check(check, context)),
        Command::Test(test) => runtime.block_on(command::test(&test, context)),
        Command::Plan(plan) => runtime.block_on(command::plan(&plan, false, context)),
        Command::Apply(plan) => runtime.block_on(command::plan(&plan, true, context)),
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
        Command::Backup(backup) => runtime.block_on(command::backup(&backup, context)),
        Command::Restore(restore) => runtime.block_on(command::restore(&restore, context)),
        Command::Init(directory) => runtime.block_on(command::init(&directory.data)),
        Command::Master(master) => runtime.block_on(command::master(master, context)),
        Command::Worker(worker) => runtime.block_on(command::worker(worker, context)),
        Command::Local(local) => runtime.block_on(command::local(local, false, context)),
        Command::Demo(demo) => runtime.block_on(command::local(demo, true, context)),
        Command::Nexmark(nexmark) => runtime.block_on(command::nexmark(nexmark, context)),
    }
}
