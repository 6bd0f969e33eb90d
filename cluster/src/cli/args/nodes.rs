//! Arguments of the commands that start and administer nodes.

use std::net::{IpAddr, SocketAddr};
use std::path::PathBuf;
use std::time::Duration;

use clap::{Args, Subcommand, ValueEnum};
use rainstorm_node::AllowedOrigin;

use super::limits::LimitFlags;
use super::logs::NodeLogs;
use super::{DIALECTS, MemoryFlags, Target, duration};
use crate::cli::output::Format;

/// Maximum length of a node or zone name, in bytes.
const NODE_NAME_MAX: usize = 64;
/// Maximum number of slots of a worker. Each slot is a compute thread.
const SLOTS_MAX: i64 = 1024;
/// Maximum number of worker processes of `local`.
const WORKERS_MAX: i64 = 256;
const MASTERS_MAX: i64 = 7;

const MASTERS_EXAMPLES: &str = "\
Examples:
  rainstorm masters
  rainstorm masters hand-over    transfer leadership to another master
  rainstorm masters remove m2    remove a master that is permanently lost
  rainstorm masters add m4       make m4 a voter in place of a lost master
  rainstorm masters backup FILE  back up the file metadata and the system files

A quorum of the voters must be running: 3 voters tolerate one failure, and 5 tolerate two.
Start a new master with `rainstorm master --join`.";

#[derive(Debug, Clone, Args)]
#[command(after_help = MASTERS_EXAMPLES, args_conflicts_with_subcommands = true)]
pub(crate) struct Masters {
    #[command(subcommand)]
    pub(crate) command: Option<MastersCommand>,
    /// Output format
    #[arg(long, value_enum, default_value = "table")]
    pub(crate) format: Format,
    #[command(flatten)]
    pub(crate) target: Target,
}

const RECOVER_HELP: &str = "\
Stop all masters. Run this command without --force on each surviving data directory, to see where
its log ends. Run it with --force on the directory with the highest term, or the highest index if
the terms are equal. Start that master and join new masters to it.

Writes that only the lost masters had are lost. A former master that returns takes no part in the
cluster, and joins as a new node when it is restarted.";

const BACKUP_HELP: &str = "\
The file contains all system files, such as the catalog, the users, and the jobs with their
checkpoints, and all other files of up to 32 KiB. For larger files it contains only the names of
their chunks, which stay on the nodes until the files are removed. To back up their contents too,
use `rainstorm backup`.";

const RESTORE_HELP: &str = "\
Stop all masters first. Restore into a new directory, or into that of a master whose log is corrupt.
Once the restored master runs, the nodes delete the chunks of all files created after the backup.
Run `rainstorm fs fsck` to find older files with missing chunks.";

/// The data directory of a stopped master.
#[derive(Debug, Clone, Args)]
pub(crate) struct Directory {
    /// Data directory of the master
    #[arg(long, value_name = "DIR", default_value = "./rainstorm-data")]
    pub(crate) data: PathBuf,
}

#[derive(Debug, Clone, Subcommand)]
pub(crate) enum MastersCommand {
    /// Promote a master that has joined to a voter, once it has caught up
    Add {
        /// Name of the master
        #[arg(value_name = "NODE")]
        name: String,
        #[command(flatten)]
        target: Target,
    },
    /// Remove a master that is permanently lost
    Remove {
        /// Name of the master
        #[arg(value_name = "NODE")]
        name: String,
        #[command(flatten)]
        target: Target,
    },
    /// Transfer leadership to another master
    HandOver {
        #[command(flatten)]
        target: Target,
    },
    /// Make a stopped master the only voter after a quorum is permanently lost
    #[command(after_help = RECOVER_HELP)]
    Recover {
        /// Proceed even though acknowledged writes may be lost
        #[arg(long)]
        force: bool,
        #[command(flatten)]
        directory: Directory,
    },
    /// Back up the cluster's metadata and system files to a local file
    #[command(after_help = BACKUP_HELP)]
    Backup {
        /// Backup file to write
        file: PathBuf,
        /// Overwrite the file if it exists
        #[arg(long)]
        force: bool,
        #[command(flatten)]
        target: Target,
    },
    /// Restore the file of `masters backup` into the data directory of a single master
    #[command(after_help = RESTORE_HELP)]
    Restore {
        /// Backup file to read
        file: PathBuf,
        #[command(flatten)]
        directory: Directory,
    },
}

const RING_EXAMPLES: &str = "\
Examples:
  rainstorm ring
  rainstorm fs locate /input/flights.csv  show which nodes store a file

Each chunk is replicated to 3 nodes, or to all nodes if there are fewer. A node that does not
respond for 30 s is marked down, and its chunks are replicated to other nodes.";

#[derive(Debug, Clone, Args)]
#[command(after_help = RING_EXAMPLES)]
pub(crate) struct Ring {
    /// Output format
    #[arg(long, value_enum, default_value = "table")]
    pub(crate) format: Format,
    #[command(flatten)]
    pub(crate) target: Target,
}

#[derive(Debug, Clone, Args)]
pub(crate) struct Decommission {
    /// Node name, as shown by `rainstorm ring`
    #[arg(value_name = "NODE")]
    pub(crate) node: String,
    #[command(flatten)]
    pub(crate) target: Target,
}

const MEMBERS_EXAMPLES: &str = "\
Examples:
  rainstorm members
  rainstorm members --watch        show the list again after each change
  rainstorm members --format json  show all fields, one node per line

States:
  alive        the node responds
  suspect      it has missed its probes and gets no new tasks
  unreachable  it has not refuted the suspicion; its jobs restart elsewhere after 2 s
  dead         the suspicion has timed out, after about 4 s
  left         it shut down cleanly";

#[derive(Debug, Clone, Args)]
#[command(after_help = MEMBERS_EXAMPLES)]
pub(crate) struct Members {
    /// Output format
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
  rainstorm maintenance worker-2 0         end the maintenance

Jobs wait for the node as long as their connections stay open. To move its tasks first, use
`rainstorm drain`.";

#[derive(Debug, Clone, Args)]
#[command(after_help = MAINTENANCE_EXAMPLES)]
pub(crate) struct Maintenance {
    /// Node name, as shown by `rainstorm members`
    #[arg(value_name = "NODE")]
    pub(crate) node: String,
    /// Length of the maintenance, such as '30 s' or '10 min'; 0 ends it
    #[arg(value_name = "DURATION", value_parser = duration)]
    pub(crate) duration: Duration,
    #[command(flatten)]
    pub(crate) target: Target,
}

#[derive(Debug, Clone, Args)]
pub(crate) struct Drain {
    /// Node name, as shown by `rainstorm members`
    #[arg(value_name = "NODE")]
    pub(crate) node: String,
    #[command(flatten)]
    pub(crate) target: Target,
}

#[derive(Debug, Clone, Args)]
pub(crate) struct Master {
    /// Join the cluster at this address as another master; a comma-separated list is tried in order
    #[arg(long, value_name = "HOST:PORT", value_delimiter = ',')]
    pub(crate) join: Vec<String>,
    /// Found a cluster with the N masters of --join, this one included, once all answer and none
    /// has data
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u32).range(1..=MASTERS_MAX))]
    pub(crate) bootstrap_expect: Option<u32>,
    /// Node name, unique in the cluster (default: HOST-PORT)
    #[arg(long, value_name = "NAME", value_parser = node_name)]
    pub(crate) name: Option<String>,
    /// Address to listen on; port 0 picks a free port. Non-loopback addresses require a cluster key
    #[arg(long, value_name = "ADDR:PORT", default_value = "127.0.0.1:4600")]
    pub(crate) listen: SocketAddr,
    #[command(flatten)]
    pub(crate) public: PublicListener,
    /// Address at which other nodes reach this node (default: the --listen address)
    #[arg(long, value_name = "HOST:PORT")]
    pub(crate) advertise: Option<String>,
    /// Failure domain of this node, such as a rack
    #[arg(long, value_name = "ZONE", value_parser = node_name)]
    pub(crate) zone: Option<String>,
    /// Share of the file data to store, relative to other nodes; 0 stores none
    #[arg(long, value_name = "N", default_value = "1")]
    pub(crate) weight: u8,
    /// Data directory
    #[arg(long, value_name = "DIR", default_value = "./rainstorm-data")]
    pub(crate) data: PathBuf,
    /// Also serve /metrics, /healthz and /readyz at this address, without requiring the cluster key
    #[arg(long, value_name = "ADDR:PORT")]
    pub(crate) metrics_listen: Option<SocketAddr>,
    #[command(flatten)]
    pub(crate) logs: NodeLogs,
    #[command(flatten)]
    pub(crate) memory: MemoryFlags,
    /// Format of the log lines and messages on standard error
    #[arg(long, value_name = "FORMAT", value_enum, default_value = "text")]
    pub(crate) stderr_format: StderrFormat,
    /// Exit when standard input closes, so that the node does not outlive its parent process
    #[arg(long, hide = true)]
    pub(crate) end_with_stdin: bool,
}

#[derive(Debug, Clone, Args)]
pub(crate) struct Worker {
    /// Address of a master or any other node of the cluster; a comma-separated list is tried in
    /// order
    #[arg(long = "master", visible_alias = "join", value_name = "HOST:PORT")]
    #[arg(value_delimiter = ',', required = true)]
    pub(crate) join: Vec<String>,
    /// Data directory (default: the first unused ./rainstorm-data/worker-N)
    #[arg(long, value_name = "DIR")]
    pub(crate) data: Option<PathBuf>,
    /// Node name, unique in the cluster (default: HOST-PORT)
    #[arg(long, value_name = "NAME", value_parser = node_name)]
    pub(crate) name: Option<String>,
    /// Capacity of the worker, which sets the default parallelism of jobs (default: the number of cores)
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u32).range(1..=SLOTS_MAX))]
    pub(crate) slots: Option<u32>,
    /// Run only the jobs, views and queries whose setting 'pool' has this name
    #[arg(long, value_name = "NAME", default_value = "default")]
    pub(crate) pool: rainstorm_base::pool::Pool,
    /// Address to listen on; port 0 picks a free port. Non-loopback addresses require a cluster key
    #[arg(long, value_name = "ADDR:PORT", default_value = "127.0.0.1:0")]
    pub(crate) listen: SocketAddr,
    /// Address at which other nodes reach this node (default: the --listen address)
    #[arg(long, value_name = "HOST:PORT")]
    pub(crate) advertise: Option<String>,
    /// Failure domain of this node, such as a rack
    #[arg(long, value_name = "ZONE", value_parser = node_name)]
    pub(crate) zone: Option<String>,
    /// Share of the file data to store, relative to other nodes; 0 stores none
    #[arg(long, value_name = "N", default_value = "1")]
    pub(crate) weight: u8,
    /// Also serve /metrics, /healthz and /readyz at this address, without requiring the cluster key
    #[arg(long, value_name = "ADDR:PORT")]
    pub(crate) metrics_listen: Option<SocketAddr>,
    #[command(flatten)]
    pub(crate) logs: NodeLogs,
    #[command(flatten)]
    pub(crate) memory: MemoryFlags,
    /// Format of the log lines and messages on standard error
    #[arg(long, value_name = "FORMAT", value_enum, default_value = "text")]
    pub(crate) stderr_format: StderrFormat,
    /// Exit when standard input closes, so that the node does not outlive its parent process
    #[arg(long, hide = true)]
    pub(crate) end_with_stdin: bool,
}

const LOCAL_EXAMPLES: &str = "\
Examples:
  rainstorm local --workers 2
  rainstorm local --masters 3 --workers 3
  rainstorm local --pg-listen 127.0.0.1:5432
  rainstorm local --workers 4 --slots 1 --listen 127.0.0.1:4600

Standard output starts with a line `master ADDR:PORT` for each master. Ctrl-C stops all processes.";

#[derive(Debug, Clone, Args)]
#[command(after_help = LOCAL_EXAMPLES)]
pub(crate) struct Local {
    /// Number of master processes; 3 tolerate one failure, and 5 tolerate two
    #[arg(long, value_name = "N", default_value = "1")]
    #[arg(value_parser = clap::value_parser!(u32).range(1..=MASTERS_MAX))]
    pub(crate) masters: u32,
    /// Number of worker processes
    #[arg(long, value_name = "N", default_value = "2")]
    #[arg(value_parser = clap::value_parser!(u32).range(1..=WORKERS_MAX))]
    pub(crate) workers: u32,
    /// Number of slots per worker (default: the number of cores divided by the number of workers)
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u32).range(1..=SLOTS_MAX))]
    pub(crate) slots: Option<u32>,
    /// Address that the first master listens on; port 0 picks a free port. Non-loopback addresses
    /// require a cluster key
    #[arg(long, value_name = "ADDR:PORT", default_value = "127.0.0.1:0")]
    pub(crate) listen: SocketAddr,
    #[command(flatten)]
    pub(crate) public: PublicListener,
    /// Data directory
    #[arg(long, value_name = "DIR", default_value = "./rainstorm-data")]
    pub(crate) data: PathBuf,
    #[command(flatten)]
    pub(crate) memory: MemoryFlags,
    /// Format of the log lines and messages on standard error
    #[arg(long, value_name = "FORMAT", value_enum, default_value = "text")]
    pub(crate) stderr_format: StderrFormat,
}

/// The listeners for clients that do not have the cluster key, and the limits for all clients.
#[derive(Debug, Clone, Args)]
pub(crate) struct PublicListener {
    /// The SQL dialect in which sessions and scripts start, at all ports. Give all masters the same
    #[arg(long, value_name = "DIALECT", value_parser = DIALECTS)]
    pub(crate) dialect: Option<String>,
    /// Also serve the PostgreSQL protocol at this address; port 0 picks a free port. Non-loopback
    /// addresses require TLS and passwords
    #[arg(long, value_name = "ADDR:PORT")]
    pub(crate) pg_listen: Option<SocketAddr>,
    /// The SQL dialect in which the sessions at --pg-listen start, in place of --dialect. With
    /// neither flag they start in `default`, and get notices where PostgreSQL would differ
    #[arg(long, value_name = "DIALECT", value_parser = DIALECTS)]
    pub(crate) pg_dialect: Option<String>,
    /// Address of the web console, the HTTP API and the command line of users (default: a free
    /// loopback port). Non-loopback addresses require TLS
    #[arg(long, value_name = "ADDR:PORT")]
    pub(crate) http_listen: Option<SocketAddr>,
    /// Names by which clients may call --http-listen, beside localhost and the node's own address
    #[arg(long, value_name = "HOST", value_delimiter = ',', value_parser = host_name)]
    pub(crate) allowed_hosts: Vec<String>,
    /// Origin whose pages may use the HTTP API with a token, such as `https://app.example.com`;
    /// may be repeated
    #[arg(long, value_name = "ORIGIN", value_delimiter = ',', value_parser = origin)]
    pub(crate) http_allow_origin: Vec<String>,
    /// PEM file with the TLS certificate of --pg-listen and --http-listen, followed by its chain
    #[arg(long, value_name = "FILE")]
    pub(crate) tls_cert_file: Option<PathBuf>,
    /// PEM file with the private key of that certificate
    #[arg(long, value_name = "FILE")]
    pub(crate) tls_key_file: Option<PathBuf>,
    #[command(flatten)]
    pub(crate) limits: LimitFlags,
}

/// The format of a node's standard error.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub(crate) enum StderrFormat {
    Text,
    Json,
}

/// Parses a host name or an IP address. An empty value, as of a variable, allows no host.
fn host_name(text: &str) -> Result<String, &'static str> {
    let text = text.trim();
    let is_name = text.chars().all(|it| it.is_ascii_alphanumeric() || "-_.".contains(it));
    let is_valid = is_name || text.trim_matches(['[', ']']).parse::<IpAddr>().is_ok();
    is_valid.then(|| text.to_owned()).ok_or("expected a host name, without a scheme, a port or '*'")
}

/// Checks an origin, and keeps its text for the processes that `rainstorm local` starts.
fn origin(text: &str) -> Result<String, &'static str> {
    text.parse::<AllowedOrigin>().map(|_| text.to_owned())
}

/// Parses a node or zone name, which must be safe to use in a path.
fn node_name(text: &str) -> Result<String, String> {
    let is_plain = |character: char| character.is_alphanumeric() || "-_.".contains(character);
    if text.is_empty() || text.len() > NODE_NAME_MAX || !text.chars().all(is_plain) {
        return Err(format!(
            "expected 1 to {NODE_NAME_MAX} bytes of letters, digits, '-', '_' and '.'"
        ));
    }
    Ok(text.to_owned())
}
