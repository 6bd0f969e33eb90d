//! The connector `filesystem`: tables that are files, in any object store.
//!
//! A table is a file, the files of a directory, or those that match a pattern. A directory that
//! was written by a job has commits, which say exactly which files are its rows.

mod blocks;
mod commit_log;
#[cfg(test)]
mod commit_log_tests;
mod commits;
mod committer;
mod conditions;
#[cfg(test)]
mod conditions_tests;
#[cfg(test)]
mod layout_tests;
mod log_watch;
#[cfg(test)]
mod log_watch_tests;
mod name_limits;
mod options;
mod overlap;
mod overwrite;
#[cfg(test)]
mod overwrite_tests;
mod ownership;
mod packs;
#[cfg(test)]
mod parquet_tests;
mod part;
mod partition;
mod partition_commit;
#[cfg(test)]
mod partition_commit_tests;
mod partition_time;
mod partitioner;
mod pattern;
mod pieces;
#[cfg(test)]
mod pieces_tests;
mod place;
mod position;
mod reader;
#[cfg(test)]
mod remote_tests;
mod rolling;
#[cfg(test)]
mod rolling_tests;
mod sink;
#[cfg(test)]
mod sink_tests;
mod source;
#[cfg(test)]
mod source_tests;
mod spool;
mod system_data;
mod tail;
#[cfg(test)]
mod testing;
mod text_content;
mod text_pieces;
mod text_reader;
mod version;
mod watch;
#[cfg(test)]
mod watch_tests;
mod writer;

pub use conditions::enforces;
pub use options::{CHANGELOG_COLUMN, CHANGELOG_MODE, OPTIONS, ORDER_COLUMNS, comes_once};
pub use overlap::overlap;
pub use overwrite::{OverwriteClause, TargetRead};
pub use partition_commit::{PREFIXES, awaits_watermark};
pub use partitioner::partition_folder;
pub use pattern::Pattern;
pub use sink::FilesystemSink;
pub use source::FilesystemSource;
