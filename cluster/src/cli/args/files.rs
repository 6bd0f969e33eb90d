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
  rainstorm fs mv /output/old /archive/
Paths are those of sdfs:// URLs. While a process holds the data directory it is asked; without
one the files are read where they lie.";

#[derive(Debug, Clone, Args)]
#[command(after_help = FS_EXAMPLES)]
pub(crate) struct Fs {
    #[command(subcommand)]
    pub(crate) command: FsCommand,
    #[command(flatten)]
    pub(crate) target: FsTarget,
}

/// Whose files; accepted behind the command too.
#[derive(Debug, Clone, Args)]
pub(crate) struct FsTarget {
    /// Use the cluster of this master
    #[arg(long, global = true, value_name = "HOST:PORT")]
    pub(crate) master: Option<String>,
    /// The data directory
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
    /// List a directory
    Ls {
        /// Directories, files or patterns such as /in/*.csv; default: the root
        #[arg(value_name = "PATH")]
        paths: Vec<String>,
        /// Descend into directories
        #[arg(short, long)]
        recursive: bool,
        /// Show sizes and times, as it does anyway
        #[arg(short, long)]
        long: bool,
    },
    /// Show all that is below a directory as a tree
    Tree {
        /// The directory
        #[arg(value_name = "PATH", default_value = "/")]
        path: String,
    },
    /// Copy local files into the cluster; repeated within 10 min, one that broke off sends only the rest
    Put {
        /// Local files; - is standard input
        #[arg(value_name = "LOCAL", required = true)]
        locals: Vec<PathBuf>,
        /// The path in the cluster; names are added to a directory's, and to one that ends with /
        path: String,
        /// Copy directories with all that is in them
        #[arg(short, long)]
        recursive: bool,
        /// Fail where the file exists
        #[arg(long)]
        create: bool,
        /// Allow writing to the cluster's system data
        #[arg(long)]
        force: bool,
    },
    /// Add a local file at the end of one in the cluster; lines of several writers are not mixed
    Append {
        /// The local file; - is standard input, of which lines are added as they come
        local: PathBuf,
        /// The file in the cluster, which is made where there is none
        path: String,
        /// Allow writing to the cluster's system data
        #[arg(long)]
        force: bool,
    },
    /// Write the last lines of a file to standard output
    Tail {
        /// A file
        path: String,
        /// How many lines
        #[arg(short = 'n', long, value_name = "N", default_value = "10")]
        lines: usize,
        /// Go on with what is appended, and with a file that takes its place
        #[arg(short, long)]
        follow: bool,
    },
    /// Copy files out of the cluster; repeated, one that broke off fetches only the rest
    Get {
        /// Files in the cluster or patterns such as '/out/*.csv', and last, where there are
        /// several, the local file or directory; without one they are copied here; - is standard
        /// output
        #[arg(value_name = "PATH", required = true)]
        paths: Vec<String>,
        /// Copy directories with all that is in them
        #[arg(short, long)]
        recursive: bool,
    },
    /// Write files to standard output
    Cat {
        /// Files or patterns
        #[arg(value_name = "PATH", required = true)]
        paths: Vec<String>,
    },
    /// Copy files within the cluster
    Cp {
        /// Files or patterns
        #[arg(value_name = "PATH", required = true)]
        paths: Vec<String>,
        /// The path that they get; names are added to a directory's, and to one that ends with /
        to: String,
        /// Copy directories with all that is in them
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
        /// The path that they get; names are added to a directory's, and to one that ends with /
        to: String,
        /// Allow changing the cluster's system data, and let a directory replace existing files
        #[arg(long)]
        force: bool,
    },
    /// Show how many bytes and files are in a directory and in those directly in it
    Du {
        /// The directory
        #[arg(value_name = "PATH", default_value = "/")]
        path: String,
    },
    /// Show how full the disk of each node is
    Df {
        /// How the list is shown
        #[arg(long, value_enum, default_value = "table")]
        format: Format,
    },
    /// Show how often each node has found chunks in its memory
    Cache {
        /// How the list is shown
        #[arg(long, value_enum, default_value = "table")]
        format: Format,
    },
    /// Remove files
    Rm {
        /// Files or patterns
        #[arg(value_name = "PATH", required = true)]
        paths: Vec<String>,
        /// Remove directories with all that is in them
        #[arg(short, long)]
        recursive: bool,
        /// Allow removing the cluster's system data, such as /jobs, /catalog and /_logs
        #[arg(long)]
        force: bool,
    },
    /// Read all chunks of files on all nodes, and tell what is missing
    Fsck {
        /// A directory
        #[arg(value_name = "PATH", default_value = "/")]
        path: String,
    },
    /// Show on which nodes the bytes of a file are
    Locate {
        /// A file
        #[arg(value_name = "PATH")]
        path: String,
    },
    /// Show what is known of files
    Stat {
        /// Files or patterns
        #[arg(value_name = "PATH", required = true)]
        paths: Vec<String>,
    },
}
