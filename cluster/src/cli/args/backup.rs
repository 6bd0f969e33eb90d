//! The arguments of `backup` and `restore`.

use std::path::PathBuf;

use clap::{Args, Subcommand};

use super::Target;
use crate::cli::output::Format;

const BACKUP_HELP: &str = "\
Examples:
  rainstorm backup /mnt/backups --master 127.0.0.1:4600
  rainstorm backup s3://shop/backups
  rainstorm backup list /mnt/backups
  rainstorm backup verify /mnt/backups
  rainstorm backup prune /mnt/backups --keep 7

A backup has all files of SDFS as they were at one moment: tables, views, checkpoints, the catalog,
users and secrets. It copies only what DIRECTORY does not have yet. The command names the data that
is outside SDFS, and so not in the backup. Without --master, it backs up the cluster of --data,
whether that runs or not. For a URL, the variables AWS_*, AZURE_STORAGE_* or GOOGLE_* give the keys.";

#[derive(Debug, Clone, Args)]
#[command(after_help = BACKUP_HELP)]
#[command(args_conflicts_with_subcommands = true, subcommand_negates_reqs = true)]
pub(crate) struct Backup {
    #[command(subcommand)]
    pub(crate) command: Option<BackupCommand>,
    /// Local directory or URL (s3://, az://, gs://) to add the backup to
    #[arg(value_name = "DIRECTORY", required = true)]
    pub(crate) directory: Option<String>,
    #[command(flatten)]
    pub(crate) target: Target,
}

/// A directory that has backups.
#[derive(Debug, Clone, Args)]
pub(crate) struct Backups {
    /// Local directory or URL (s3://, az://, gs://) with the backups
    #[arg(value_name = "DIRECTORY")]
    pub(crate) directory: String,
}

#[derive(Debug, Clone, Subcommand)]
pub(crate) enum BackupCommand {
    /// List the complete backups in a directory, oldest first
    List {
        #[command(flatten)]
        backups: Backups,
        /// Output format
        #[arg(long, value_enum, default_value = "table")]
        format: Format,
    },
    /// Read the backups in a directory and check all their data
    Verify {
        #[command(flatten)]
        backups: Backups,
        /// Check only the backup with this number
        #[arg(long, value_name = "N")]
        backup: Option<u64>,
    },
    /// Delete old backups, and the data that no remaining backup needs
    Prune {
        #[command(flatten)]
        backups: Backups,
        /// Number of newest backups to keep
        #[arg(long, value_name = "N", value_parser = clap::value_parser!(u32).range(1..))]
        keep: u32,
    },
}

const RESTORE_HELP: &str = "\
Examples:
  rainstorm restore /mnt/backups --data master-data
  rainstorm master --data master-data

The data directory becomes that of the only master of a new cluster, and needs room for all files.
Start workers and further masters on empty directories. Jobs and views continue from their
checkpoints in the backup. Those that write outside SDFS or use a replication slot stay stopped,
because the original cluster may still run; the command names them.";

#[derive(Debug, Clone, Args)]
#[command(after_help = RESTORE_HELP)]
pub(crate) struct RestoreBackup {
    #[command(flatten)]
    pub(crate) backups: Backups,
    /// Number of the backup to restore (default: the newest)
    #[arg(long, value_name = "N")]
    pub(crate) backup: Option<u64>,
    /// Also resume the jobs and views that write outside SDFS or use a replication slot
    #[arg(long)]
    pub(crate) resume_external: bool,
    /// Data directory to create; it must be empty if it exists
    #[arg(long, value_name = "DIR", default_value = "./rainstorm-data")]
    pub(crate) data: PathBuf,
}
