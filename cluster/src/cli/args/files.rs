//! Arguments of `rainstorm fs`.

use std::path::PathBuf;

use clap::{Args, Subcommand};

use super::Target;
use crate::cli::output::Format;

const FS_EXAMPLES: &str = "\
Examples:
  rainstorm fs put flights.csv /input/flights.csv
  rainstorm fs ls -r /
  rainstorm fs cat /input/flights.csv | head
  date | rainstorm fs append - /notes.txt
  rainstorm fs tail -f /notes.txt
  rainstorm fs get -r '/output/2001-*' results
  rainstorm fs export /output/delays delays.parquet
  rainstorm fs mv /output/old /archive/
  rainstorm fs put flights.csv s3://bucket/input/

Paths are the same as in sdfs:// URLs. Without --master, the command connects to the process that
holds the data directory, or opens the directory itself if no process does. put, get and ls also
take s3://, az:// and gs:// URLs, with the keys in the variables AWS_*, AZURE_STORAGE_* or GOOGLE_*.
The commands that only read also take an admin's login, as in --master https://ada@HOST:PORT.";

#[derive(Debug, Clone, Args)]
#[command(after_help = FS_EXAMPLES)]
pub(crate) struct Fs {
    #[command(subcommand)]
    pub(crate) command: FsCommand,
    #[command(flatten)]
    pub(crate) target: FsTarget,
}

/// Selects the cluster. The flags are global, so they may also follow the subcommand.
#[derive(Debug, Clone, Args)]
pub(crate) struct FsTarget {
    /// Connect to the cluster at this address
    #[arg(long, global = true, value_name = "HOST:PORT")]
    pub(crate) master: Option<String>,
    /// Data directory
    #[arg(long, global = true, value_name = "DIR", default_value = "./rainstorm-data")]
    pub(crate) data: PathBuf,
}

impl From<&FsTarget> for Target {
    fn from(target: &FsTarget) -> Self {
        Self { master: target.master.clone(), data: target.data.clone() }
    }
}

#[derive(Debug, Clone, Subcommand)]
pub(crate) enum FsCommand {
    /// List files and directories
    Ls {
        /// Directories, files or patterns such as /in/*.csv (default: the root)
        #[arg(value_name = "PATH")]
        paths: Vec<String>,
        /// List subdirectories recursively
        #[arg(short, long)]
        recursive: bool,
        /// Accepted for compatibility with ls; sizes and times are always shown
        #[arg(short, long)]
        long: bool,
    },
    /// Show a directory as a tree
    Tree {
        /// Directory to show
        #[arg(value_name = "PATH", default_value = "/")]
        path: String,
    },
    /// Upload local files; an interrupted upload resumes if repeated within 10 minutes
    Put {
        /// Local files, or - for standard input
        #[arg(value_name = "LOCAL", required = true)]
        locals: Vec<PathBuf>,
        /// Destination file, or a directory if it is one or ends with /
        path: String,
        /// Copy directories recursively
        #[arg(short, long)]
        recursive: bool,
        /// Fail if the destination file exists
        #[arg(long)]
        create: bool,
        /// Allow writing to the cluster's system data
        #[arg(long)]
        force: bool,
    },
    /// Append a local file to a file in the cluster; lines of concurrent writers stay intact
    Append {
        /// Local file, or - to append lines from standard input as they arrive
        local: PathBuf,
        /// File to append to; created if it does not exist
        path: String,
        /// Allow writing to the cluster's system data
        #[arg(long)]
        force: bool,
    },
    /// Print the last lines of a file, or the last committed rows of a result directory
    Tail {
        /// File or result directory to read
        path: String,
        /// Number of lines to print
        #[arg(short = 'n', long, value_name = "N", default_value = "10")]
        lines: usize,
        /// Keep printing appended data, even if the file is replaced
        #[arg(short, long)]
        follow: bool,
    },
    /// Download files; an interrupted download resumes if repeated
    Get {
        /// Files or patterns such as '/out/*.csv', then the local destination, or - for standard
        /// output; a single path is downloaded to the current directory
        #[arg(value_name = "PATH", required = true)]
        paths: Vec<String>,
        /// Copy directories recursively
        #[arg(short, long)]
        recursive: bool,
        /// Delete the local part files that a downloaded result no longer has
        #[arg(long, requires = "recursive")]
        delete: bool,
    },
    /// Write the current rows of a result or a table to one local file
    Export {
        /// Path of a result, which has a slash, or the name of a table or a view
        #[arg(value_name = "PATH")]
        source: String,
        /// Local .parquet, .csv, .tsv or .json file; text may also end with .gz or .zst
        file: PathBuf,
    },
    /// Print files, or the committed rows of result directories
    Cat {
        /// Files, result directories or patterns
        #[arg(value_name = "PATH", required = true)]
        paths: Vec<String>,
    },
    /// Copy files within the cluster
    Cp {
        /// Files or patterns
        #[arg(value_name = "PATH", required = true)]
        paths: Vec<String>,
        /// Destination file, or a directory if it is one or ends with /
        to: String,
        /// Copy directories recursively
        #[arg(short, long)]
        recursive: bool,
        /// Allow writing to the cluster's system data
        #[arg(long)]
        force: bool,
    },
    /// Move files and directories within the cluster
    Mv {
        /// Files, directories or patterns
        #[arg(value_name = "PATH", required = true)]
        paths: Vec<String>,
        /// Destination file, or a directory if it is one or ends with /
        to: String,
        /// Allow changing the cluster's system data, and let a directory replace existing files
        #[arg(long)]
        force: bool,
    },
    /// Show the size and file count of a directory and of each subdirectory
    Du {
        /// Directory to measure
        #[arg(value_name = "PATH", default_value = "/")]
        path: String,
    },
    /// Show the disk usage of each node
    Df {
        /// Output format
        #[arg(long, value_enum, default_value = "table")]
        format: Format,
    },
    /// Show the chunk cache statistics of each node
    Cache {
        /// Output format
        #[arg(long, value_enum, default_value = "table")]
        format: Format,
    },
    /// Remove files
    Rm {
        /// Files or patterns
        #[arg(value_name = "PATH", required = true)]
        paths: Vec<String>,
        /// Remove directories recursively
        #[arg(short, long)]
        recursive: bool,
        /// Allow removing the cluster's system data, such as /jobs, /catalog and /_logs
        #[arg(long)]
        force: bool,
    },
    /// Verify every replica of every chunk, and report missing data
    Fsck {
        /// Directory to check
        #[arg(value_name = "PATH", default_value = "/")]
        path: String,
    },
    /// Show which nodes store the chunks of a file
    Locate {
        /// File to locate
        #[arg(value_name = "PATH")]
        path: String,
    },
    /// Show file metadata
    Stat {
        /// Files or patterns
        #[arg(value_name = "PATH", required = true)]
        paths: Vec<String>,
    },
}
