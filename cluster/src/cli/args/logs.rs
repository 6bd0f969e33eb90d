//! Arguments of `rainstorm logs`.

use std::path::PathBuf;
use std::time::Duration;

use clap::builder::{PossibleValuesParser, TypedValueParser};
use clap::{Args, Subcommand, ValueEnum};
use rainstorm_logs::{Level, LineFormat, LogFiles};
use rainstorm_node::LogConfig;

use super::{Target, duration, size};

const EXAMPLES: &str = "\
Examples:
  rainstorm logs -n 100                    show the last 100 lines from all nodes
  rainstorm logs -f --job flights          follow the log of a job
  rainstorm logs --level warn --since 10m  show recent warnings and errors
  rainstorm logs --grep 'checkpoint.*failed' -C 3
  rainstorm logs --node worker-1 --since '2001-02-03 04:05' --until '2001-02-03 05:00'
  rainstorm logs import /var/log/auth.log --format syslog

Times are in UTC. Each node searches its own log. The log of a node that has
stopped is read from its archive in SDFS, which may lack the last second. If
lines may be missing, a warning names the nodes and the exit status is 2.";

/// The output format of `rainstorm logs`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, ValueEnum)]
pub(crate) enum LogFormat {
    /// Time, level, node, message and fields
    #[default]
    Text,
    /// One JSON object per line
    Json,
}

#[derive(Debug, Clone, Default, Args)]
#[command(after_help = EXAMPLES, args_conflicts_with_subcommands = true)]
#[expect(clippy::struct_excessive_bools, reason = "each is a flag")]
pub(crate) struct Logs {
    #[command(subcommand)]
    pub(crate) command: Option<LogsCommand>,
    /// Show the last 10 lines, then new lines as they are logged
    #[arg(short, long)]
    pub(crate) follow: bool,
    /// Show only lines whose message and fields, as printed, match this regular expression
    #[arg(long, value_name = "REGEX", allow_hyphen_values = true)]
    pub(crate) grep: Option<String>,
    /// Ignore case in --grep
    #[arg(short, long, requires = "grep")]
    pub(crate) ignore_case: bool,
    /// Show only lines that do not match --grep
    #[arg(short = 'v', long, requires = "grep")]
    pub(crate) invert_match: bool,
    /// Print only the number of matching lines
    #[arg(short, long, conflicts_with_all = ["follow", "lines"])]
    pub(crate) count: bool,
    /// Show N lines from the same node after each match
    #[arg(short = 'A', long, value_name = "N", requires = "grep")]
    pub(crate) after_context: Option<u32>,
    /// Show N lines from the same node before each match
    #[arg(short = 'B', long, value_name = "N", requires = "grep")]
    pub(crate) before_context: Option<u32>,
    /// Show N lines from the same node before and after each match
    #[arg(short = 'C', long, value_name = "N", requires = "grep")]
    pub(crate) context: Option<u32>,
    /// Show only the last N matching lines
    #[arg(short = 'n', long, value_name = "N")]
    pub(crate) lines: Option<u64>,
    /// Show only lines from these nodes
    #[arg(long, value_name = "NODE", value_delimiter = ',')]
    pub(crate) node: Vec<String>,
    /// Show only lines of this severity or higher
    #[arg(long, ignore_case = true, value_parser = level())]
    pub(crate) level: Option<Level>,
    /// Show only lines about this job
    #[arg(long, value_name = "JOB")]
    pub(crate) job: Option<String>,
    /// Show only lines from tasks that run this operator, named as in EXPLAIN
    #[arg(long, value_name = "OPERATOR")]
    pub(crate) operator: Option<String>,
    /// Start of the time range: '2001-02-03 04:05', '04:05' (today) or 10m (ago)
    #[arg(long, value_name = "TIME")]
    pub(crate) since: Option<String>,
    /// End of the time range, exclusive; same forms as --since
    #[arg(long, value_name = "TIME")]
    pub(crate) until: Option<String>,
    /// Print only these fields: ts, node, level, target, message or any other field name
    #[arg(long, value_name = "NAME", value_delimiter = ',')]
    pub(crate) fields: Vec<String>,
    /// Output format
    #[arg(long, value_enum, default_value = "text")]
    pub(crate) format: LogFormat,
    #[command(flatten)]
    pub(crate) target: Target,
}

#[derive(Debug, Clone, Subcommand)]
pub(crate) enum LogsCommand {
    /// Import existing log files into a node's log
    Import(Import),
}

#[derive(Debug, Clone, Args)]
pub(crate) struct Import {
    /// Log files to import
    #[arg(value_name = "FILE", required = true)]
    pub(crate) files: Vec<PathBuf>,
    /// Format of the files: text, json, logfmt, syslog, or a regular expression with named groups
    /// such as ts, level and message
    #[arg(long, default_value = "text")]
    pub(crate) format: LineFormat,
    /// Node whose log receives the lines (default: the node at --master, or else the leader)
    #[arg(long, value_name = "NODE")]
    pub(crate) node: Option<String>,
    #[command(flatten)]
    pub(crate) target: Target,
}

/// The logging flags of masters and workers.
#[derive(Debug, Clone, Args)]
pub(crate) struct NodeLogs {
    /// Also collect these log files of other services, such as '/var/log/*.log' or
    /// 'json:/srv/*/out'
    #[arg(long = "log-files", value_name = "[FORMAT:]FILE", value_delimiter = ',')]
    files: Vec<String>,
    /// Format of --log-files that have no FORMAT prefix: text, json, logfmt, syslog, or a regular
    /// expression with named groups
    #[arg(long = "log-format", default_value = "text")]
    format: LineFormat,
    /// How long to keep log lines
    #[arg(long = "log-retention", value_name = "DURATION", default_value = "7 d")]
    #[arg(value_parser = duration)]
    retention: Duration,
    /// Maximum compressed size of the log, on this node and again in its archive in SDFS
    #[arg(long = "log-size", default_value = "1 gb", value_parser = size)]
    size: u64,
}

impl NodeLogs {
    pub(crate) fn config(&self) -> LogConfig {
        let files = self.files.iter().filter(|text| !text.is_empty()).map(|text| {
            let own =
                text.split_once(':').and_then(|(name, path)| Some((name.parse().ok()?, path)));
            let (format, path) = own.unwrap_or_else(|| (self.format.clone(), text));
            LogFiles { pattern: std::path::absolute(path).unwrap_or_else(|_| path.into()), format }
        });
        LogConfig { files: files.collect(), kept_time: self.retention, kept_bytes: self.size }
    }
}

/// Parses a log level, in any case.
fn level() -> impl TypedValueParser<Value = Level> {
    PossibleValuesParser::new(["error", "warn", "info", "debug", "trace"]).try_map(|name| {
        let mut levels = Level::ALL.into_iter();
        levels.find(|level| level.name().eq_ignore_ascii_case(&name)).ok_or("unknown level")
    })
}
