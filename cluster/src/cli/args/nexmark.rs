//! Arguments of `rainstorm nexmark`.

use std::path::PathBuf;

use clap::{Args, ValueEnum};

use super::pair;

const NEXMARK_EXAMPLES: &str = "\
Examples:
  rainstorm nexmark --queries q0,q5 --events 10000000
  rainstorm nexmark --queries all --parallelism 2 --format json
  rainstorm nexmark --write events --events 1000000   (as Parquet files)
  rainstorm nexmark --queries q5 --source parquet --input events";

#[derive(Debug, Clone, Args)]
#[command(after_help = NEXMARK_EXAMPLES)]
pub(crate) struct Nexmark {
    /// Queries to run, such as q0,q5, or `all`
    #[arg(long, value_name = "LIST", default_value = "all", value_delimiter = ',')]
    pub(crate) queries: Vec<String>,
    /// Number of events to generate; with --input, all events are read
    #[arg(long, value_name = "N", default_value = "1000000", conflicts_with = "input")]
    #[arg(value_parser = clap::value_parser!(u64).range(1..))]
    pub(crate) events: u64,
    /// Number of tasks per operator (default: the number of cores)
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u32).range(1..))]
    pub(crate) parallelism: Option<u32>,
    /// Output format
    #[arg(long, value_enum, default_value = "table")]
    pub(crate) format: NexmarkFormat,
    /// Source of the events
    #[arg(long, value_enum, default_value = "generator")]
    pub(crate) source: NexmarkSource,
    /// Directory to read with --source parquet
    #[arg(long, value_name = "DIR", required_if_eq("source", "parquet"))]
    pub(crate) input: Option<PathBuf>,
    /// Write the events to this directory as Parquet files instead of running queries
    #[arg(long, value_name = "DIR", conflicts_with = "input")]
    pub(crate) write: Option<PathBuf>,
    /// Change a setting, as SET does
    #[arg(long = "set", value_name = "KEY=VALUE", value_parser = pair)]
    pub(crate) settings: Vec<(String, String)>,
    /// Run one query in this process; used for child processes
    #[arg(long, hide = true)]
    pub(crate) in_process: bool,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub(crate) enum NexmarkFormat {
    /// Aligned columns
    Table,
    /// One JSON object per line
    Json,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub(crate) enum NexmarkSource {
    /// The nexmark connector
    Generator,
    /// Parquet files created with --write
    Parquet,
}
