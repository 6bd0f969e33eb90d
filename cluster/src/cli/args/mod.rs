//! Command-line arguments. The doc comments of commands and flags are their `--help` text.

mod backup;
mod files;
mod limits;
mod logs;
mod memory;
mod nexmark;
mod nodes;
mod project;
mod values;

use std::ffi::OsString;
use std::path::PathBuf;
use std::time::Duration;

use clap::builder::{ArgPredicate, BoolishValueParser};
use clap::{Args, CommandFactory as _, FromArgMatches as _, Parser, Subcommand};
use clap_complete::Shell;
use rainstorm_proto::client::Restore;

pub(crate) use self::backup::{Backup, BackupCommand, RestoreBackup};
pub(crate) use self::files::{Fs, FsCommand, FsTarget};
pub(crate) use self::logs::{Import, LogFormat, Logs, LogsCommand};
pub(crate) use self::memory::MemoryFlags;
pub(crate) use self::nexmark::{Nexmark, NexmarkFormat, NexmarkSource};
pub(crate) use self::nodes::{
    Decommission, Directory, Drain, Local, Maintenance, Master, Masters, MastersCommand, Members,
    PublicListener, Ring, StderrFormat, Worker,
};
pub(crate) use self::project::{Plan, PlanFormat, ProjectOptions, Test};
use self::values::{checkpoint_number, duration, pair, size};
use super::config::ConfigFile;
use super::output::Format;

const DIALECTS: [&str; 3] = ["default", "flink", "postgres"];

const EXAMPLES: &str = "\
Examples:
  rainstorm                       open a SQL prompt on an embedded cluster
  rainstorm demo                  start a live example and its web console
  rainstorm run flights.sql       run a script and print its results
  rainstorm sql -c 'SHOW TABLES'  run one statement
  rainstorm local --workers 2     start a multi-process cluster on this machine
  rainstorm submit flights.sql --master HOST:PORT
  rainstorm fs ls                 list the files in the cluster

Without --master, `run` and `sql` start an embedded cluster and store its data in ./rainstorm-data.
Flags such as --master and --data can also be set by environment variables (RAINSTORM_MASTER) or in
./rainstorm.toml; --config FILE reads another file. `rainstorm config` shows the effective values.";

/// Streaming SQL on one machine or many.
#[derive(Debug, Parser)]
#[command(name = "rainstorm", version, after_help = EXAMPLES, infer_subcommands = true)]
#[command(args_conflicts_with_subcommands = true, subcommand_negates_reqs = true)]
pub(crate) struct Arguments {
    /// The command to run; `sql` if there is none
    #[command(subcommand)]
    pub(crate) command: Option<Command>,
    /// File with the cluster's secret key
    #[arg(long, global = true, value_name = "FILE")]
    pub(crate) cluster_key_file: Option<PathBuf>,
    /// File with the key that encrypts stored secrets
    #[arg(long, global = true, value_name = "FILE")]
    pub(crate) secrets_key_file: Option<PathBuf>,
    /// Allow Python functions, whose creators can run any code on the nodes; an embedded cluster always does
    #[arg(long, global = true, value_parser = BoolishValueParser::new())]
    pub(crate) python_functions: bool,
    /// Interpreter of Python functions, which needs pyarrow [default: python3]
    #[arg(long, global = true, value_name = "PROGRAM")]
    pub(crate) python: Option<PathBuf>,
    /// Hosts to which users who are not admins may send webhooks: NAME, NAME:PORT or *.DOMAIN
    #[arg(long, global = true, value_name = "HOSTS", value_delimiter = ',')]
    pub(crate) webhook_hosts: Vec<String>,
    /// Let every account of this machine use the nodes that this command starts, and their files
    #[arg(long, global = true, value_parser = BoolishValueParser::new())]
    pub(crate) trust_local: bool,
    #[command(flatten)]
    pub(crate) sql: Sql,
    /// Default flag values from the configuration file.
    #[clap(skip)]
    pub(crate) settings: ConfigFile,
}

impl Arguments {
    /// Returns all commands and flags with their environment variables and built-in defaults,
    /// whatever the configuration file says.
    pub(crate) fn definition() -> clap::Command {
        ConfigFile::default().apply(Self::command())
    }

    /// Parses a command line, whose first word is the program's name.
    ///
    /// # Errors
    /// Returns a usage error, or the help or version text to print.
    pub(crate) fn read(words: impl IntoIterator<Item = OsString>) -> Result<Self, clap::Error> {
        let mut words = words.into_iter().collect();
        let settings = ConfigFile::take(&mut words)?;
        let program = settings.apply(Self::command());
        let matches = program.try_get_matches_from(move_target_flags_last(words))?;
        let arguments = Self::from_arg_matches(&matches)?;
        Ok(Self { settings, ..arguments })
    }
}

/// Moves `--data DIR` and `--master HOST:PORT` from before the command to the end of the line, so
/// that both positions are accepted.
fn move_target_flags_last(mut words: Vec<OsString>) -> Vec<OsString> {
    let mut moved = Vec::new();
    while let Some(word) = words.get(1).and_then(|word| word.to_str()) {
        let count = match word {
            "--data" | "--master" => 2,
            word if word.starts_with("--data=") || word.starts_with("--master=") => 1,
            _ => break,
        };
        if words.len() < 1 + count {
            break;
        }
        moved.extend(words.drain(1..=count));
    }
    words.extend(moved);
    words
}

/// Removes the default of a flag if `--dialect` is given.
fn unless_dialect(flag: clap::Arg) -> clap::Arg {
    flag.default_value_if("dialect", ArgPredicate::IsPresent, None)
}

const COMPLETIONS_EXAMPLES: &str = "\
Examples:
  rainstorm completions bash > ~/.local/share/bash-completion/completions/rainstorm
  rainstorm completions zsh > ~/.zfunc/_rainstorm
  rainstorm completions fish > ~/.config/fish/completions/rainstorm.fish";

const MAN_EXAMPLES: &str = "\
Examples:
  rainstorm man | man -l -
  rainstorm man --output ~/.local/share/man/man1";

const DEMO_HELP: &str = "\
The example makes up the orders of a shop, and keeps materialized views of them. Ctrl-C stops all
processes. The data directory stays until you delete it.";

#[derive(Debug, Subcommand)]
pub(crate) enum Command {
    /// Run SQL interactively, from -c, from a file or from standard input
    Sql(Sql),
    /// Run a SQL script and print its results
    Run(Run),
    /// Submit a SQL script as a background job and print the job id
    Submit(Submit),
    /// Plan a SQL script without running it, and report errors and warnings
    Check(Check),
    /// Run the tests of a project, which is a directory of SQL files
    Test(Test),
    /// Compare a project with the cluster, and say what `apply` would do
    #[command(after_help = project::PLAN_EXAMPLES)]
    Plan(Plan),
    /// Make the cluster match a project
    #[command(after_help = project::APPLY_EXAMPLES)]
    Apply(Plan),
    /// List jobs, newest first
    Jobs(Jobs),
    /// Cancel a running job and wait until it has stopped
    Cancel(Cancel),
    /// Take a savepoint of a running job and print its path
    Savepoint(Savepoint),
    /// List the nodes of a cluster
    Members(Members),
    /// List, change, back up or recover the masters
    Masters(Masters),
    /// List the storage nodes and their shares of the data
    Ring(Ring),
    /// Move a node's data, tasks and vote to other nodes, then stop it
    // `de` was a unique prefix of this command before `demo` was added.
    #[command(alias = "de")]
    Decommission(Decommission),
    /// Move all tasks off a node, and schedule none on it until it restarts
    Drain(Drain),
    /// Suspend failover for a node during maintenance
    Maintenance(Maintenance),
    /// Search or follow the logs of all nodes
    Logs(Logs),
    /// Create a cluster in its first master's data directory and print the cluster id
    Init(Directory),
    /// Start a master, which plans and coordinates jobs
    Master(Master),
    /// Start a worker, which runs the tasks of jobs
    Worker(Worker),
    /// Start a cluster of master and worker processes on this machine
    Local(Local),
    /// Start a local cluster with a live example, to look at in the web console
    #[command(after_help = DEMO_HELP)]
    #[command(mut_arg("data", |it| it.default_value("./rainstorm-demo")))]
    #[command(mut_arg("pg_listen", |it| it.default_value("127.0.0.1:0")))]
    #[command(mut_arg("pg_dialect", |it| it.default_value("postgres")))]
    #[command(mut_arg("pg_dialect", unless_dialect))]
    Demo(Local),
    /// Generate a secret cluster key and print it
    Key,
    /// Show the effective configuration and the source of each value
    // `co` was a unique prefix of this command before `completions` was added.
    #[command(alias = "co")]
    Config {
        /// Output format
        #[arg(long, value_enum, default_value = "table")]
        format: Format,
    },
    /// Manage files in SDFS, the cluster's file system
    Fs(Fs),
    /// Back up all data of a cluster while it runs, or list, verify and prune backups
    Backup(Backup),
    /// Create a new cluster's data directory from a backup
    Restore(RestoreBackup),
    /// Run the Nexmark benchmark
    Nexmark(Nexmark),
    /// Print a shell completion script
    #[command(after_help = COMPLETIONS_EXAMPLES)]
    Completions {
        /// Shell to generate the script for
        shell: Shell,
    },
    /// Print the man page
    #[command(after_help = MAN_EXAMPLES)]
    Man {
        /// Write a page for each command to this directory instead
        #[arg(long, value_name = "DIR")]
        output: Option<PathBuf>,
    },
}

/// Selects the cluster that a command connects to.
#[derive(Debug, Clone, Default, Args)]
pub(crate) struct Target {
    /// Connect to the cluster at this address (any node); a comma-separated list is tried in order
    #[arg(long, value_name = "HOST:PORT")]
    pub(crate) master: Option<String>,
    /// Data directory
    #[arg(long, value_name = "DIR", default_value = "./rainstorm-data")]
    pub(crate) data: PathBuf,
}

const SQL_EXAMPLES: &str = "\
Examples:
  rainstorm sql     open the prompt; type \\? for help
  rainstorm sql -c 'SELECT 1 + 1 AS two'
  rainstorm sql -f views.sql
  echo 'SHOW TABLES;' | rainstorm sql --format csv

All statements of one -c or -f are planned before any of them runs. So are statements that end on the same
line of standard input; they run as soon as that line is read. The first error ends the command.
Tables and views are stored in the catalog and outlive the session; SHOW TABLES lists them.";

#[derive(Debug, Clone, Args)]
#[command(after_help = SQL_EXAMPLES)]
pub(crate) struct Sql {
    /// Run these statements and exit; may be repeated
    #[arg(short = 'c', long = "command", value_name = "SQL", allow_hyphen_values = true)]
    pub(crate) texts: Vec<String>,
    /// Run the statements of this file and exit; may be repeated
    #[arg(short = 'f', long = "file", value_name = "FILE.sql", conflicts_with = "texts")]
    pub(crate) files: Vec<PathBuf>,
    /// Output format
    #[arg(long, value_enum, default_value = "table")]
    pub(crate) format: Format,
    #[command(flatten)]
    pub(crate) start: StartOptions,
    #[command(flatten)]
    pub(crate) script: ScriptOptions,
    #[command(flatten)]
    pub(crate) target: Target,
}

/// The variables and settings that a script runs with.
#[derive(Debug, Clone, Default, Args)]
pub(crate) struct ScriptOptions {
    /// Replace ${NAME} in the SQL with VALUE
    #[arg(short = 'D', value_name = "NAME=VALUE", value_parser = pair)]
    pub(crate) variables: Vec<(String, String)>,
    /// Change a setting, as SET does
    #[arg(long = "set", value_name = "KEY=VALUE", value_parser = pair)]
    pub(crate) settings: Vec<(String, String)>,
    /// SQL dialect in which the statements start (default: the cluster's --dialect)
    #[arg(long, value_name = "DIALECT", value_parser = DIALECTS)]
    pub(crate) dialect: Option<String>,
    /// Number of tasks per operator (default: the number of slots in the cluster)
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u32).range(1..))]
    pub(crate) parallelism: Option<u32>,
    /// Cancel a query or bounded INSERT that runs longer than this, such as '30 s'; does not apply
    /// to submitted jobs
    #[arg(long, value_name = "DURATION", value_parser = duration)]
    pub(crate) statement_timeout: Option<Duration>,
}

/// A job's name and starting point.
#[derive(Debug, Clone, Default, Args)]
pub(crate) struct JobOptions {
    /// Job name, under which its checkpoints are stored (default: the script's file name)
    #[arg(long, value_name = "JOB")]
    pub(crate) name: Option<String>,
    #[command(flatten)]
    pub(crate) start: StartOptions,
}

/// Selects the state that a job starts from.
#[derive(Debug, Clone, Default, Args)]
pub(crate) struct StartOptions {
    /// Resume the job from its latest checkpoint, or from checkpoint number EPOCH
    #[arg(long, value_name = "EPOCH", value_parser = checkpoint_number)]
    #[expect(clippy::option_option, reason = "what clap makes of a flag whose value is optional")]
    pub(crate) restore: Option<Option<u64>>,
    /// Start from the beginning, even if the previous job with this name did not finish
    #[arg(long, conflicts_with = "restore")]
    pub(crate) fresh: bool,
    /// Start from a savepoint; rolls back what this job wrote after it, but not what another job
    /// wrote
    #[arg(long, value_name = "PATH", conflicts_with_all = ["restore", "fresh"])]
    pub(crate) from: Option<String>,
}

impl StartOptions {
    /// Returns `--restore` in its wire form.
    pub(crate) fn restore(&self) -> Option<Restore> {
        // On the wire 0 is the latest.
        self.restore.map(|epoch| Restore { epoch: epoch.unwrap_or(0) })
    }
}

const RUN_EXAMPLES: &str = "\
Examples:
  rainstorm run flights.sql
  rainstorm run flights.sql --format csv > result.csv
  rainstorm run report.sql -D day=2001-01-01 --set parallelism.default=4
  rainstorm run copy.sql --restore    resume an interrupted script

Paths in a script are relative to its directory.";

#[derive(Debug, Clone, Args)]
#[command(after_help = RUN_EXAMPLES)]
pub(crate) struct Run {
    /// SQL script to run
    #[arg(value_name = "FILE.sql")]
    pub(crate) file: PathBuf,
    /// Output format
    #[arg(long, value_enum, default_value = "table")]
    pub(crate) format: Format,
    #[command(flatten)]
    pub(crate) job: JobOptions,
    #[command(flatten)]
    pub(crate) script: ScriptOptions,
    #[command(flatten)]
    pub(crate) target: Target,
}

const SUBMIT_EXAMPLES: &str = "\
Examples:
  rainstorm submit flights.sql --master 127.0.0.1:4600 --name flights
  rainstorm jobs --master 127.0.0.1:4600";

#[derive(Debug, Clone, Args)]
#[command(after_help = SUBMIT_EXAMPLES)]
pub(crate) struct Submit {
    /// SQL script to submit
    #[arg(value_name = "FILE.sql")]
    pub(crate) file: PathBuf,
    #[command(flatten)]
    pub(crate) job: JobOptions,
    #[command(flatten)]
    pub(crate) script: ScriptOptions,
    #[command(flatten)]
    pub(crate) target: Target,
    /// Wait for the end, or for the first checkpoint of an unbounded job, and fail if the job does
    #[arg(long)]
    pub(crate) wait: bool,
    /// Accepted for symmetry with `run`; only the job id is printed
    #[arg(long, value_enum, default_value = "table", hide = true)]
    pub(crate) format: Format,
}

const CHECK_EXAMPLES: &str = "\
Examples:
  rainstorm check flights.sql
  rainstorm check report.sql -D day=2001-01-01 --format json

Warnings name unbounded state, and the places where the default and the Flink dialect differ. Only
errors give exit status 1. A script that defines all it uses needs no cluster. For other scripts, the
catalog and SDFS are read from --master or --data. A running cluster also decides the dialect.";

#[derive(Debug, Clone, Args)]
#[command(after_help = CHECK_EXAMPLES)]
pub(crate) struct Check {
    /// SQL script to check
    #[arg(value_name = "FILE.sql")]
    pub(crate) file: PathBuf,
    /// Also report what `submit` refuses
    #[arg(long)]
    pub(crate) submit: bool,
    /// Output format; all but table print one row for each error or warning
    #[arg(long, value_enum, default_value = "table")]
    pub(crate) format: Format,
    #[command(flatten)]
    pub(crate) script: ScriptOptions,
    #[command(flatten)]
    pub(crate) target: Target,
}

const JOBS_EXAMPLES: &str = "\
Examples:
  rainstorm jobs
  rainstorm jobs flights           show a job with its recent checkpoints and restarts
  rainstorm jobs --watch           watch the rates, load and lag of all operators
  rainstorm jobs flights --events  show a job's history
  rainstorm jobs remove flights    remove a job and delete its checkpoints";

#[derive(Debug, Clone, Args)]
#[command(after_help = JOBS_EXAMPLES, args_conflicts_with_subcommands = true)]
pub(crate) struct Jobs {
    #[command(subcommand)]
    pub(crate) command: Option<JobsCommand>,
    /// Show the details of this job
    #[arg(value_name = "JOB")]
    pub(crate) job: Option<String>,
    /// Show the rates, load and lag of each operator, updated every second
    #[arg(long, conflicts_with_all = ["events", "format"])]
    pub(crate) watch: bool,
    /// Show the job's history: starts, checkpoints, failures and restarts
    #[arg(long, requires = "job")]
    pub(crate) events: bool,
    /// Print the SQL that was submitted, even if the job has ended or is suspended
    #[arg(long, requires = "job", conflicts_with_all = ["events", "format", "watch"])]
    pub(crate) sql: bool,
    /// Output format
    #[arg(long, value_enum, default_value = "table")]
    pub(crate) format: Format,
    #[command(flatten)]
    pub(crate) target: Target,
}

#[derive(Debug, Clone, Subcommand)]
pub(crate) enum JobsCommand {
    /// Remove a job that has ended, and delete its checkpoints
    Remove {
        /// Job name
        #[arg(value_name = "NAME")]
        name: String,
        #[command(flatten)]
        target: Target,
    },
}

const SAVEPOINT_EXAMPLES: &str = "\
Examples:
  rainstorm savepoint flights
  rainstorm submit changed.sql --from /jobs/flights/steps/1/manifests/…
  rainstorm savepoint --remove /jobs/flights/steps/1/manifests/…

A savepoint is kept until you delete it with --remove, or its job with `rainstorm jobs remove`.";

#[derive(Debug, Clone, Args)]
#[command(after_help = SAVEPOINT_EXAMPLES)]
pub(crate) struct Savepoint {
    /// Job id, as shown by `rainstorm jobs`
    #[arg(value_name = "JOB", required_unless_present = "remove")]
    pub(crate) job: Option<String>,
    /// Delete the savepoint at this path instead of taking one
    #[arg(long, value_name = "PATH", conflicts_with = "job")]
    pub(crate) remove: Option<String>,
    #[command(flatten)]
    pub(crate) target: Target,
}

#[derive(Debug, Clone, Args)]
pub(crate) struct Cancel {
    /// Job id, as shown by `rainstorm jobs`
    #[arg(value_name = "JOB")]
    pub(crate) job: String,
    #[command(flatten)]
    pub(crate) target: Target,
}

#[cfg(test)]
mod tests;
