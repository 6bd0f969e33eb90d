//! The `filesystem` connector: tables of files in any object store.
//!
//! A table is one file, the files of a directory, or the files that match a glob pattern. A
//! directory that a job has written has a commit log, which says exactly which files belong to the
//! table. `selection` applies the log to a pattern, or to the directory of a partition.
//!
//! - `source` reads files, and `watch` discovers new files and appended lines.
//! - `sink` stages files, and `commit` publishes them.
//! - `partition` maps rows to `column=value` directories.
//! - `compaction` merges small files, and `maintenance` removes and adopts files. `retention` says
//!   which files have expired, and `retained_checkpoints` which commits a restore may still undo.
//! - [`feed`] follows the commits of a table without a job.
//! - `managed` adds the recent changes of the timeline to the files of a managed relation.
//! - [`infer`] derives the columns of a table from its files.

mod commit;
mod compaction;
mod declaration;
pub mod export;
pub mod feed;
mod file_format;
pub mod infer;
mod maintenance;
#[doc(hidden)]
pub mod managed;
mod options;
mod overlap;
mod partition;
mod pattern;
#[doc(hidden)]
pub mod relations;
mod retained_checkpoints;
mod retention;
mod selection;
mod sink;
#[doc(hidden)]
pub mod size;
mod source;
mod specs;
mod stand_in;
mod system_data;
mod table_root;
#[cfg(test)]
mod testing;
pub mod upserts;
mod watch;

use rainstorm_core::connector::BuiltInConnectors;

pub use options::{OPTIONS, is_read_once};
pub use overlap::overlap;
pub use partition::commit::{PREFIXES, awaits_watermark};
pub use partition::partitioner::partition_folder;
pub use pattern::Pattern;
pub use rainstorm_core::connector::files::{ALLOW_EMPTY, MONITOR_INTERVAL};
pub use rainstorm_core::connector::{CHANGELOG_COLUMN, CHANGELOG_MODE, ORDER_COLUMNS};
pub use rainstorm_core::graph::{OverwriteClause, TargetRead};
pub use sink::FilesystemSink;
pub use source::FilesystemSource;
#[doc(hidden)]
pub use source::posted::PostedFile;
pub use source::pushdown::enforces;
pub use specs::TEXT_OPTIONS;

inventory::submit!(BuiltInConnectors(&[&declaration::Filesystem]));
