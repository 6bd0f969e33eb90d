//! The connector `filesystem`: tables that are files, in any object store.
//!
//! A table is a file, the files of a directory, or those that match a pattern. A directory that
//! was written by a job has commits, which say exactly which files are its rows.

mod commit;
mod options;
mod overlap;
mod partition;
mod pattern;
mod sink;
mod source;
mod system_data;
mod table_root;
#[cfg(test)]
mod testing;
mod watch;

pub use self::is_read_once as comes_once;
pub use commit::overwrite::{OverwriteClause, TargetRead};
pub use options::{CHANGELOG_COLUMN, CHANGELOG_MODE, OPTIONS, ORDER_COLUMNS, is_read_once};
pub use overlap::overlap;
pub use partition::commit::{PREFIXES, awaits_watermark};
pub use partition::partitioner::partition_folder;
pub use pattern::Pattern;
pub use sink::FilesystemSink;
pub use source::FilesystemSource;
pub use source::pushdown::enforces;
