//! The `filesystem` connector: tables of files in any object store.
//!
//! A table is one file, the files of a directory, or the files that match a glob pattern. A
//! directory that a job has written has a commit log, which says exactly which files belong to the
//! table. `rainstorm-table` has that log, with compaction and retention.
//!
//! - `source` reads files, and `watch` discovers new files and appended lines.
//! - `sink` stages and commits files.
//! - [`feed`] follows the commits of a table without a job.
//! - `earlier_rows` tells what a directory holds before a job adds to it.
//! - `relations` is where `rainstorm-relation` adds the recent changes of a managed relation.
//! - [`infer`] derives the columns of a table from its files.

mod declaration;
#[doc(hidden)]
pub mod earlier_rows;
pub mod export;
pub mod feed;
pub mod infer;
mod overlap;
#[doc(hidden)]
pub mod relations;
mod sink;
#[doc(hidden)]
pub mod size;
#[doc(hidden)]
pub mod source;
#[cfg(test)]
mod testing;
#[cfg(test)]
mod tests;
pub mod upserts;
mod watch;

use rainstorm_core::connector::BuiltInConnectors;

pub use overlap::overlap;
pub use rainstorm_core::connector::files::{ALLOW_EMPTY, MONITOR_INTERVAL};
pub use rainstorm_core::connector::{CHANGELOG_COLUMN, CHANGELOG_MODE, ORDER_COLUMNS};
pub use rainstorm_core::graph::{OverwriteClause, TargetRead};
pub use rainstorm_table::options::{OPTIONS, is_read_once};
pub use rainstorm_table::partition::commit::{PREFIXES, awaits_watermark};
pub use rainstorm_table::partition::partitioner::partition_folder;
pub use rainstorm_table::pattern::Pattern;
pub use rainstorm_table::specs::TEXT_OPTIONS;
pub use sink::FilesystemSink;
pub use source::FilesystemSource;
#[doc(hidden)]
pub use source::posted::PostedFile;
pub use source::pushdown::enforces;

inventory::submit!(BuiltInConnectors(&[&declaration::Filesystem]));
