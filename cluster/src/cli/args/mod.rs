//! The program's arguments, and the help that teaches them.

mod files;
mod logs;
mod memory;
mod nexmark;
mod nodes;

use std::ffi::OsString;
use std::path::PathBuf;
use std::time::Duration;

use clap::{Args, CommandFactory as _, FromArgMatches as _, Parser, Subcommand};
use rainstorm_planner::settings::parse_duration;
use rainstorm_proto::client::Restore;

pub(crate) use self::files::{Fs, FsCommand, FsTarget};
pub(crate) use self::logs::{Import, LogFormat, Logs, LogsCommand};
pub(crate) use self::memory::{MEMORY_LIMIT_VARIABLE, MemoryLimit};
pub(crate) use self::nexmark::{Nexmark, NexmarkFormat, NexmarkSource};
pub(crate) use self::nodes::{
    Decommission, Directory, Drain, Local, Maintenance, Master, Masters, MastersCommand, Members,
    Ring, Worker,
};
use super::output::Format;
use super::settings::Settings;

const EXAMPLES: &str = "\
Examples:
  rainstorm                       a prompt for SQL, with a cluster of its own
  rainstorm run flights.sql       run a script and show its results
  rainstorm sql -c 'SHOW TABLES'  run one statement
  rainstorm local --workers 2     a cluster of real processes on this machine
  rainstorm submit flights.sql --master HOST:PORT
  rainstorm fs ls                 look into the files of the cluster

Without --master `run` and `sql` start a cluster in their own process and keep its data in
./rainstorm-data. Flags such as --master and --data can be set for good: by RAINSTORM_MASTER and its
like, or in ./rainstorm.toml (--config FILE names another). `rainstorm config` shows them.";

/// Streaming SQL on one machine or many.
#[derive(Debug, Parser)]
#[command(name = "rainstorm", version, after_help = EXAMPLES, infer_subcommands = true)]
#[command(args_conflicts_with_subcommands = true, subcommand_negates_reqs = true)]
pub(crate) struct Arguments {
    /// What to do; without it: `sql`
    #[command(subcommand)]
    pub(crate) command: Option<Command>,
    /// Show the key in this file to a cluster that has one
    #[arg(long, global = true, value_name = "FILE")]
    pub(crate) cluster_key_file: Option<PathBuf>,
    #[command(flatten)]
    pub(crate) sql: Sql,
    /// What a file says of flags that are not given.
    #[clap(skip)]
    pub(crate) settings: Settings,
}

impl Arguments {
    /// Reads a command line, whose first word is the program's name.
    ///
    /// # Errors
    /// What is to be printed in place of running anything: a complaint, or help.
    pub(crate) fn read(words: impl IntoIterator<Item = OsString>) -> Result<Self, clap::Error> {
        let mut words = words.into_iter().collect();
        let settings = Settings::take(&mut words)?;
        let program = settings.apply(Self::command());
        let matches = program.try_get_matches_from(which_cluster_last(words))?;
        let arguments = Self::from_arg_matches(&matches)?;
        Ok(Self { settings, ..arguments })
    }
}

/// Moves `--data DIR` and `--master HOST:PORT` from before the command to behind it, where they are
/// looked for: they are said as often in one place as in the other.
fn which_cluster_last(mut words: Vec<OsString>) -> Vec<OsString> {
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

#[derive(Debug, Subcommand)]
pub(crate) enum Command {
    /// Give statements at a prompt, with -c, or on standard input
    Sql(Sql),
    /// Run a file of SQL and show its results
    Run(Run),
    /// Start a file of SQL as a job on a cluster and print the job's id
    Submit(Submit),
    /// List jobs, newest first
    Jobs(Jobs),
    /// Cancel a running job and wait until it has stopped
    Cancel(Cancel),
    /// Take a checkpoint of a running job that is kept, and print where it is
    Savepoint(Savepoint),
    /// List the nodes of a cluster
    Members(Members),
    /// List the masters, which keep files and jobs together
    Masters(Masters),
    /// List the nodes that have files on their disks
    Ring(Ring),
    /// Move a node's files, tasks and vote to others, and end it
    Decommission(Decommission),
    /// Move what runs on a node to others, and place nothing new there until it starts anew
    Drain(Drain),
    /// Do nothing about the silence of a node for a while: it is looked after
    Maintenance(Maintenance),
    /// Find out what nodes have logged, or follow it
    Logs(Logs),
    /// Begin a cluster in the data directory of its first master, and print its id
    Init(Directory),
    /// Start a master, which plans jobs and looks after them
    Master(Master),
    /// Start a worker, which runs the tasks of jobs
    Worker(Worker),
    /// Start a master and workers as processes on this machine
    Local(Local),
    /// Make a key for a cluster of several machines, and print it
    Key,
    /// Show the settings that flags need not give, and where each is from
    Config {
        /// How they are shown
        #[arg(long, value_enum, default_value = "table")]
        format: Format,
    },
    /// Look into the cluster's files and copy to and from them
    Fs(Fs),
    /// Run the queries of the Nexmark benchmark and measure them
    Nexmark(Nexmark),
}

/// Which cluster.
#[derive(Debug, Clone, Default, Args)]
pub(crate) struct Target {
    /// Use the cluster of this master, or of any other node; several are tried in turn
    #[arg(long, value_name = "HOST:PORT")]
    pub(crate) master: Option<String>,
    /// Keep data in this directory
    #[arg(long, value_name = "DIR", default_value = "./rainstorm-data")]
    pub(crate) data: PathBuf,
}

const SQL_EXAMPLES: &str = "\
Examples:
  rainstorm sql     the prompt; \\? lists what it knows
  rainstorm sql -c 'SELECT 1 + 1 AS two'
  echo 'SHOW TABLES;' | rainstorm sql --format csv
The statements of a -c are planned together before any of them runs, and so are those that end on
one line of standard input. They run as soon as that line has come, until one fails.
Tables and views that are created here stay; see them with SHOW TABLES.";

#[derive(Debug, Clone, Args)]
#[command(after_help = SQL_EXAMPLES)]
pub(crate) struct Sql {
    /// Run these statements and end; several -c are run one after the other
    #[arg(short = 'c', long = "command", value_name = "SQL", allow_hyphen_values = true)]
    pub(crate) texts: Vec<String>,
    /// How rows are shown
    #[arg(long, value_enum, default_value = "table")]
    pub(crate) format: Format,
    #[command(flatten)]
    pub(crate) start: StartOptions,
    #[command(flatten)]
    pub(crate) script: ScriptOptions,
    #[command(flatten)]
    pub(crate) target: Target,
}

/// What a script is given.
#[derive(Debug, Clone, Default, Args)]
pub(crate) struct ScriptOptions {
    /// Replace ${NAME} in the SQL by a value
    #[arg(short = 'D', value_name = "NAME=VALUE", value_parser = pair)]
    pub(crate) variables: Vec<(String, String)>,
    /// Change a setting, as SET does
    #[arg(long = "set", value_name = "KEY=VALUE", value_parser = pair)]
    pub(crate) settings: Vec<(String, String)>,
    /// Tasks per operator; default: one per slot of the cluster
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u32).range(1..))]
    pub(crate) parallelism: Option<u32>,
    /// Cancel a query or bounded INSERT that takes longer, such as '30 s'; never a submitted job
    #[arg(long, value_name = "DURATION", value_parser = duration)]
    pub(crate) statement_timeout: Option<Duration>,
}

/// Which job.
#[derive(Debug, Clone, Default, Args)]
pub(crate) struct JobOptions {
    /// Name under which the job's checkpoints are kept; default in a cluster of its own: the
    /// script's
    #[arg(long, value_name = "JOB")]
    pub(crate) name: Option<String>,
    #[command(flatten)]
    pub(crate) start: StartOptions,
}

/// Where a job starts.
#[derive(Debug, Clone, Default, Args)]
pub(crate) struct StartOptions {
    /// Go on from a checkpoint of the job's name: from the latest, or from EPOCH
    #[arg(long, value_name = "EPOCH", value_parser = clap::value_parser!(u64).range(1..))]
    #[expect(clippy::option_option, reason = "what clap makes of a flag whose value is optional")]
    pub(crate) restore: Option<Option<u64>>,
    /// Start from the beginning although the job of this name did not finish
    #[arg(long, conflicts_with = "restore")]
    pub(crate) fresh: bool,
    /// Start from a savepoint. What this job has written since is taken back; what another one has, stays
    #[arg(long, value_name = "PATH", conflicts_with_all = ["restore", "fresh"])]
    pub(crate) from: Option<String>,
}

impl StartOptions {
    /// Returns what a request says of it.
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
  rainstorm run copy.sql --restore             go on where it was interrupted
Paths in the script are relative to the script.";

#[derive(Debug, Clone, Args)]
#[command(after_help = RUN_EXAMPLES)]
pub(crate) struct Run {
    /// The script
    #[arg(value_name = "FILE.sql")]
    pub(crate) file: PathBuf,
    /// How rows are shown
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
    /// The script
    #[arg(value_name = "FILE.sql")]
    pub(crate) file: PathBuf,
    #[command(flatten)]
    pub(crate) job: JobOptions,
    #[command(flatten)]
    pub(crate) script: ScriptOptions,
    #[command(flatten)]
    pub(crate) target: Target,
    /// Accepted like in `run`; the job's id is printed alone
    #[arg(long, value_enum, default_value = "table", hide = true)]
    pub(crate) format: Format,
}

const JOBS_EXAMPLES: &str = "\
Examples:
  rainstorm jobs
  rainstorm jobs flights          its last checkpoints and restarts too
  rainstorm jobs --watch          rates, load and lag of all operators, live
  rainstorm jobs flights --events what has become of it, line by line
  rainstorm jobs remove flights   forget it and delete its checkpoints";

#[derive(Debug, Clone, Args)]
#[command(after_help = JOBS_EXAMPLES, args_conflicts_with_subcommands = true)]
pub(crate) struct Jobs {
    #[command(subcommand)]
    pub(crate) command: Option<JobsCommand>,
    /// Tell more of this job alone
    #[arg(value_name = "JOB")]
    pub(crate) job: Option<String>,
    /// Show operators with their rates, load and lag, anew each second
    #[arg(long, conflicts_with_all = ["events", "format"])]
    pub(crate) watch: bool,
    /// Show the job's history: starts, checkpoints, failures and restarts
    #[arg(long, requires = "job")]
    pub(crate) events: bool,
    /// Print the SQL that was submitted, even if the job has ended or is suspended
    #[arg(long, requires = "job", conflicts_with_all = ["events", "format", "watch"])]
    pub(crate) sql: bool,
    /// How the list is shown
    #[arg(long, value_enum, default_value = "table")]
    pub(crate) format: Format,
    #[command(flatten)]
    pub(crate) target: Target,
}

#[derive(Debug, Clone, Subcommand)]
pub(crate) enum JobsCommand {
    /// Forget a job that has ended, and delete its checkpoints
    Remove {
        /// The name under which it ran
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
It stays until it is removed, or all that is kept of the job with `rainstorm jobs remove`.";

#[derive(Debug, Clone, Args)]
#[command(after_help = SAVEPOINT_EXAMPLES)]
pub(crate) struct Savepoint {
    /// The job's id, as in `rainstorm jobs`
    #[arg(value_name = "JOB", required_unless_present = "remove")]
    pub(crate) job: Option<String>,
    /// Delete a savepoint, by the path that was printed, and take none
    #[arg(long, value_name = "PATH", conflicts_with = "job")]
    pub(crate) remove: Option<String>,
    #[command(flatten)]
    pub(crate) target: Target,
}

#[derive(Debug, Clone, Args)]
pub(crate) struct Cancel {
    /// The job's id, as in `rainstorm jobs`
    #[arg(value_name = "JOB")]
    pub(crate) job: String,
    #[command(flatten)]
    pub(crate) target: Target,
}

/// Parses a length of time.
fn duration(text: &str) -> Result<Duration, String> {
    parse_duration(text).ok_or_else(|| "expected a duration such as '30 s' or '10 min'".to_owned())
}

/// Parses NAME=VALUE.
fn pair(text: &str) -> Result<(String, String), String> {
    match text.split_once('=') {
        Some((name, value)) if !name.trim().is_empty() => {
            Ok((name.trim().to_owned(), value.to_owned()))
        }
        _ => Err("expected NAME=VALUE".to_owned()),
    }
}

#[cfg(test)]
mod tests;
