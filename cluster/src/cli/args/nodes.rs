//! Arguments of the commands that start nodes and look after them.

use std::net::SocketAddr;
use std::path::PathBuf;
use std::time::Duration;

use clap::{Args, Subcommand};

use super::logs::NodeLogs;
use super::{MemoryLimit, Target, duration};
use crate::cli::output::Format;

/// Bytes of a node's name.
const NODE_NAME_MAX: usize = 64;
/// Slots of a worker: each is a thread for computing.
const SLOTS_MAX: i64 = 1024;
/// Processes of `local`.
const WORKERS_MAX: i64 = 256;
const MASTERS_MAX: i64 = 7;

const MASTERS_EXAMPLES: &str = "\
Examples:
  rainstorm masters
  rainstorm masters hand-over       another one leads
  rainstorm masters remove m2       it does not come back
  rainstorm masters add m4          it votes in the place of one that is gone
  rainstorm masters backup FILE     what files there are, and all small ones
Most of those that vote have to be there: of 3 one may be gone, of 5 two. A new one is `rainstorm master --join`.";

#[derive(Debug, Clone, Args)]
#[command(after_help = MASTERS_EXAMPLES, args_conflicts_with_subcommands = true)]
pub(crate) struct Masters {
    #[command(subcommand)]
    pub(crate) command: Option<MastersCommand>,
    /// How the list is shown
    #[arg(long, value_enum, default_value = "table")]
    pub(crate) format: Format,
    #[command(flatten)]
    pub(crate) target: Target,
}

const RECOVER_HELP: &str = "\
Stop all masters. Run this without --force on each directory that is left, and with it on the one whose log ends
last: by term, then by index. Start that master, and have others join it. What only the lost masters had is gone.
A former master that comes back takes no part, and joins as a new node when it is started once more.";

const BACKUP_HELP: &str = "\
A backup has the catalog, the jobs, and files up to 32 KiB. Of larger files it has the names of their chunks, which
stay on the nodes until the files are removed; `rainstorm fs get -r` copies their bytes.";

const RESTORE_HELP: &str = "\
Stop all masters first. The directory is a new one, or that of a master whose log is damaged. Once its master runs,
nodes remove the chunks of all files that are newer than the backup; `rainstorm fs fsck` tells what older ones lack.";

/// The data directory of a master that does not run.
#[derive(Debug, Clone, Args)]
pub(crate) struct Directory {
    /// The master's data directory
    #[arg(long, value_name = "DIR", default_value = "./rainstorm-data")]
    pub(crate) data: PathBuf,
}

#[derive(Debug, Clone, Subcommand)]
pub(crate) enum MastersCommand {
    /// Have a master vote that has joined, once it has caught up
    Add {
        /// Its name
        #[arg(value_name = "NODE")]
        name: String,
        #[command(flatten)]
        target: Target,
    },
    /// Take out a master that does not come back
    Remove {
        /// Its name
        #[arg(value_name = "NODE")]
        name: String,
        #[command(flatten)]
        target: Target,
    },
    /// Have another master lead
    HandOver {
        #[command(flatten)]
        target: Target,
    },
    /// Make a stopped master the only one, where most are lost for good
    #[command(after_help = RECOVER_HELP)]
    Recover {
        /// Do it, although writes that were acknowledged may be lost
        #[arg(long)]
        force: bool,
        #[command(flatten)]
        directory: Directory,
    },
    /// Write what the masters know into a local file
    #[command(after_help = BACKUP_HELP)]
    Backup {
        /// The file
        file: PathBuf,
        /// Replace it where it exists
        #[arg(long)]
        force: bool,
        #[command(flatten)]
        target: Target,
    },
    /// Make the data directory of a cluster's only master from a backup
    #[command(after_help = RESTORE_HELP)]
    Restore {
        /// The backup
        file: PathBuf,
        #[command(flatten)]
        directory: Directory,
    },
}

const RING_EXAMPLES: &str = "\
Examples:
  rainstorm ring
  rainstorm fs locate /input/flights.csv   where the bytes of a file are
Each file's bytes are on 3 nodes, or on all where there are fewer. A node that is silent for 30 s is down, and
others take its place.";

#[derive(Debug, Clone, Args)]
#[command(after_help = RING_EXAMPLES)]
pub(crate) struct Ring {
    /// How the list is shown
    #[arg(long, value_enum, default_value = "table")]
    pub(crate) format: Format,
    #[command(flatten)]
    pub(crate) target: Target,
}

#[derive(Debug, Clone, Args)]
pub(crate) struct Decommission {
    /// The node's name, as in `rainstorm ring`
    #[arg(value_name = "NODE")]
    pub(crate) node: String,
    #[command(flatten)]
    pub(crate) target: Target,
}

const MEMBERS_EXAMPLES: &str = "\
Examples:
  rainstorm members
  rainstorm members --watch         go on, and show each change
  rainstorm members --format json   all that is known of each node, one a line
States: alive; suspect: it does not answer, and gets nothing new; unreachable: nor did it say that it is there,
and after 2 s its tasks go on elsewhere; dead: it was given up; left: it said so.";

#[derive(Debug, Clone, Args)]
#[command(after_help = MEMBERS_EXAMPLES)]
pub(crate) struct Members {
    /// How the list is shown
    #[arg(long, value_enum, default_value = "table")]
    pub(crate) format: Format,
    /// Show the list again whenever it changes
    #[arg(long)]
    pub(crate) watch: bool,
    #[command(flatten)]
    pub(crate) target: Target,
}

const MAINTENANCE_EXAMPLES: &str = "\
Examples:
  rainstorm maintenance worker-2 '10 min'
  rainstorm maintenance worker-2 0         it is over
Its tasks wait for it as long as their connections hold; `rainstorm drain` moves them before.";

#[derive(Debug, Clone, Args)]
#[command(after_help = MAINTENANCE_EXAMPLES)]
pub(crate) struct Maintenance {
    /// The node's name, as in `rainstorm members`
    #[arg(value_name = "NODE")]
    pub(crate) node: String,
    /// How long, such as '30 s' or '10 min'
    #[arg(value_name = "DURATION", value_parser = duration)]
    pub(crate) duration: Duration,
    #[command(flatten)]
    pub(crate) target: Target,
}

#[derive(Debug, Clone, Args)]
pub(crate) struct Drain {
    /// The node's name, as in `rainstorm members`
    #[arg(value_name = "NODE")]
    pub(crate) node: String,
    #[command(flatten)]
    pub(crate) target: Target,
}

#[derive(Debug, Clone, Args)]
pub(crate) struct Master {
    /// Be one more master of the cluster of these nodes; several are tried in turn
    #[arg(long, value_name = "HOST:PORT", value_delimiter = ',')]
    pub(crate) join: Vec<String>,
    /// What the node is called, which no other node may be; default: HOST-PORT
    #[arg(long, value_name = "NAME", value_parser = node_name)]
    pub(crate) name: Option<String>,
    /// Where to listen; port 0 takes any free one. Other than loopback addresses need a cluster key
    #[arg(long, value_name = "ADDR:PORT", default_value = "127.0.0.1:4600")]
    pub(crate) listen: SocketAddr,
    /// Where others find this node; default: where it listens
    #[arg(long, value_name = "HOST:PORT")]
    pub(crate) advertise: Option<String>,
    /// What this node shares its fate with, such as a rack
    #[arg(long, value_name = "ZONE", value_parser = node_name)]
    pub(crate) zone: Option<String>,
    /// How much of the files it keeps in comparison with others; 0: nothing
    #[arg(long, value_name = "N", default_value = "1")]
    pub(crate) weight: u8,
    /// Keep data in this directory
    #[arg(long, value_name = "DIR", default_value = "./rainstorm-data")]
    pub(crate) data: PathBuf,
    /// Serve /metrics, /healthz and /readyz here, too: at --listen they need the cluster's key, if it has one
    #[arg(long, value_name = "ADDR:PORT")]
    pub(crate) metrics_listen: Option<SocketAddr>,
    #[command(flatten)]
    pub(crate) logs: NodeLogs,
    #[command(flatten)]
    pub(crate) memory: MemoryLimit,
    /// End when standard input does: for a parent process that may die
    #[arg(long, hide = true)]
    pub(crate) end_with_stdin: bool,
}

#[derive(Debug, Clone, Args)]
pub(crate) struct Worker {
    /// The cluster's master, or any other of its nodes; several are tried in turn
    #[arg(long = "master", visible_alias = "join", value_name = "HOST:PORT")]
    #[arg(value_delimiter = ',', required = true)]
    pub(crate) join: Vec<String>,
    /// Keep data in this directory; default: the first ./rainstorm-data/worker-N that is free
    #[arg(long, value_name = "DIR")]
    pub(crate) data: Option<PathBuf>,
    /// What the node is called, which no other node may be; default: HOST-PORT
    #[arg(long, value_name = "NAME", value_parser = node_name)]
    pub(crate) name: Option<String>,
    /// Tasks that run at a time; default: one per core
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u32).range(1..=SLOTS_MAX))]
    pub(crate) slots: Option<u32>,
    /// Where to listen; port 0 takes any free one. Other than loopback addresses need a cluster key
    #[arg(long, value_name = "ADDR:PORT", default_value = "127.0.0.1:0")]
    pub(crate) listen: SocketAddr,
    /// Where others find this node; default: where it listens
    #[arg(long, value_name = "HOST:PORT")]
    pub(crate) advertise: Option<String>,
    /// What this node shares its fate with, such as a rack
    #[arg(long, value_name = "ZONE", value_parser = node_name)]
    pub(crate) zone: Option<String>,
    /// How much of the files it keeps in comparison with others; 0: nothing
    #[arg(long, value_name = "N", default_value = "1")]
    pub(crate) weight: u8,
    /// Serve /metrics, /healthz and /readyz here, too: at --listen they need the cluster's key, if it has one
    #[arg(long, value_name = "ADDR:PORT")]
    pub(crate) metrics_listen: Option<SocketAddr>,
    #[command(flatten)]
    pub(crate) logs: NodeLogs,
    #[command(flatten)]
    pub(crate) memory: MemoryLimit,
    /// End when standard input does: for a parent process that may die
    #[arg(long, hide = true)]
    pub(crate) end_with_stdin: bool,
}

const LOCAL_EXAMPLES: &str = "\
Examples:
  rainstorm local --workers 2
  rainstorm local --masters 3 --workers 3
  rainstorm local --workers 4 --slots 1 --listen 127.0.0.1:4600
The first lines on standard output are `master ADDR:PORT`, one for each; Ctrl-C ends all processes.";

#[derive(Debug, Clone, Args)]
#[command(after_help = LOCAL_EXAMPLES)]
pub(crate) struct Local {
    /// How many master processes: of 3 one may be gone, of 5 two
    #[arg(long, value_name = "N", default_value = "1")]
    #[arg(value_parser = clap::value_parser!(u32).range(1..=MASTERS_MAX))]
    pub(crate) masters: u32,
    /// How many worker processes
    #[arg(long, value_name = "N", default_value = "2")]
    #[arg(value_parser = clap::value_parser!(u32).range(1..=WORKERS_MAX))]
    pub(crate) workers: u32,
    /// Tasks that run at a time on each worker; default: the cores, divided among the workers
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u32).range(1..=SLOTS_MAX))]
    pub(crate) slots: Option<u32>,
    /// Where the master listens; port 0 takes any free one. Only loopback addresses are allowed
    #[arg(long, value_name = "ADDR:PORT", default_value = "127.0.0.1:0")]
    pub(crate) listen: SocketAddr,
    /// Keep data in this directory
    #[arg(long, value_name = "DIR", default_value = "./rainstorm-data")]
    pub(crate) data: PathBuf,
    #[command(flatten)]
    pub(crate) memory: MemoryLimit,
}

/// Parses the name of a node: it can be part of a path.
fn node_name(text: &str) -> Result<String, String> {
    let is_plain = |character: char| character.is_alphanumeric() || "-_.".contains(character);
    if text.is_empty() || text.len() > NODE_NAME_MAX || !text.chars().all(is_plain) {
        return Err(format!(
            "a name has letters, digits, '-', '_' and '.', at most {NODE_NAME_MAX}"
        ));
    }
    Ok(text.to_owned())
}
