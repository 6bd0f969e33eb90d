//! Arguments of `rainstorm logs`.

use std::path::PathBuf;
use std::time::Duration;

use clap::builder::{PossibleValuesParser, TypedValueParser};
use clap::{Args, Subcommand, ValueEnum};
use rainstorm_logs::{Level, LineFormat, LogFiles};
use rainstorm_node::LogConfig;
use rainstorm_planner::settings::parse_memory;

use super::{Target, duration};

const EXAMPLES: &str = "\
Examples:
  rainstorm logs -n 100                        the last lines of all nodes
  rainstorm logs -f --job flights              go on, and show what is logged from now on
  rainstorm logs --level warn --since 10m      what was not as it should be
  rainstorm logs --grep 'checkpoint.*failed' -C 3
  rainstorm logs --node worker-1 --since '2001-02-03 04:05' --until '2001-02-03 05:00'
  rainstorm logs import /var/log/auth.log --format syslog
Each node searches its own log, and times are in UTC. What nodes had logged
that are gone is in the cluster's files, but for the last second. Where lines
may be missing, standard error says of which nodes, and the exit status is 2.";

/// How lines are written.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, ValueEnum)]
pub(crate) enum LogFormat {
    /// Time, level, node, message and fields.
    #[default]
    Text,
    /// One JSON object a line.
    Json,
}

#[derive(Debug, Clone, Default, Args)]
#[command(after_help = EXAMPLES, args_conflicts_with_subcommands = true)]
#[expect(clippy::struct_excessive_bools, reason = "each is a flag")]
pub(crate) struct Logs {
    #[command(subcommand)]
    pub(crate) command: Option<LogsCommand>,
    /// Go on with what is logged from now on, after the last 10 lines
    #[arg(short, long)]
    pub(crate) follow: bool,
    /// Only lines in which this regular expression is found: in the message with the fields behind it, as shown
    #[arg(long, value_name = "REGEX", allow_hyphen_values = true)]
    pub(crate) grep: Option<String>,
    /// Find capital and small letters alike
    #[arg(short, long, requires = "grep")]
    pub(crate) ignore_case: bool,
    /// Only lines in which it is not found
    #[arg(short = 'v', long, requires = "grep")]
    pub(crate) invert_match: bool,
    /// Only say how many lines there are
    #[arg(short, long, conflicts_with_all = ["follow", "lines"])]
    pub(crate) count: bool,
    /// Lines of the same node to show after each that is found
    #[arg(short = 'A', long, value_name = "N", requires = "grep")]
    pub(crate) after_context: Option<u32>,
    /// Lines to show before it
    #[arg(short = 'B', long, value_name = "N", requires = "grep")]
    pub(crate) before_context: Option<u32>,
    /// Lines to show on both sides
    #[arg(short = 'C', long, value_name = "N", requires = "grep")]
    pub(crate) context: Option<u32>,
    /// Only the last lines that are found
    #[arg(short = 'n', long, value_name = "N")]
    pub(crate) lines: Option<u64>,
    /// Only what these nodes have logged
    #[arg(long, value_name = "NODE", value_delimiter = ',')]
    pub(crate) node: Vec<String>,
    /// Only lines that are as grave as this or graver
    #[arg(long, ignore_case = true, value_parser = level())]
    pub(crate) level: Option<Level>,
    /// Only what is about this job
    #[arg(long, value_name = "JOB")]
    pub(crate) job: Option<String>,
    /// Only what tasks with this operator have logged, as EXPLAIN names it
    #[arg(long, value_name = "OPERATOR")]
    pub(crate) operator: Option<String>,
    /// From this time on: '2001-02-03 04:05', '04:05' of today, or 10m ago
    #[arg(long, value_name = "TIME")]
    pub(crate) since: Option<String>,
    /// Before this time
    #[arg(long, value_name = "TIME")]
    pub(crate) until: Option<String>,
    /// Only show these: ts, node, level, target, message, or any field
    #[arg(long, value_name = "NAME", value_delimiter = ',')]
    pub(crate) fields: Vec<String>,
    /// How lines are written
    #[arg(long, value_enum, default_value = "text")]
    pub(crate) format: LogFormat,
    #[command(flatten)]
    pub(crate) target: Target,
}

#[derive(Debug, Clone, Subcommand)]
pub(crate) enum LogsCommand {
    /// Add the lines of existing files to a node's log
    Import(Import),
}

#[derive(Debug, Clone, Args)]
pub(crate) struct Import {
    #[arg(value_name = "FILE", required = true)]
    pub(crate) files: Vec<PathBuf>,
    /// text, json, logfmt, syslog, or a regular expression with named groups such as ts, level and message
    #[arg(long, default_value = "text")]
    pub(crate) format: LineFormat,
    /// Whose log gets them; default: that of the node which is asked
    #[arg(long, value_name = "NODE")]
    pub(crate) node: Option<String>,
    #[command(flatten)]
    pub(crate) target: Target,
}

/// What masters and workers are told about their logs.
#[derive(Debug, Clone, Args)]
pub(crate) struct NodeLogs {
    /// Log what other services write into these files, too: '/var/log/*.log', 'json:/srv/*/out'
    #[arg(long = "log-files", value_name = "[FORMAT:]FILE", value_delimiter = ',')]
    files: Vec<String>,
    /// Their format where they name none: text, json, logfmt, syslog, or a regular expression with named groups
    #[arg(long = "log-format", default_value = "text")]
    format: LineFormat,
    /// How long lines are kept
    #[arg(long = "log-retention", value_name = "DURATION", default_value = "7 d", value_parser = duration)]
    retention: Duration,
    /// How much of them is kept, compressed, on this node and again in the cluster's files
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

fn size(text: &str) -> Result<u64, String> {
    parse_memory(text).ok_or_else(|| "expected a size such as '500 mb'".to_owned())
}

/// Parses a log level, in any case.
fn level() -> impl TypedValueParser<Value = Level> {
    PossibleValuesParser::new(["error", "warn", "info", "debug", "trace"]).try_map(|name| {
        let mut levels = Level::ALL.into_iter();
        levels.find(|level| level.name().eq_ignore_ascii_case(&name)).ok_or("unknown level")
    })
}
