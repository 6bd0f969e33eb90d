//! Compacts the deltas of a primary-key table into base files.
//!
//! A *delta* is a file that a sink committed, or a concatenation of such files. A *compaction by
//! key* replaces consecutive files of one partition by *base files*, which hold the last change of
//! each key in key order. Partition columns belong to the key, so a key never moves between
//! partitions.
//!
//! Only files that every restore undoes together or not at all are compacted together. A partition
//! therefore has one base for each retained savepoint, and one more. Deletions in its first base
//! hide no row. They go to *deletion files* instead, which only followers need, and which are
//! removed after the grace period.
//!
//! `plan` chooses the files, `input` reads them, `sort` and `merge` find the last changes, and
//! `base` writes them. `rewrite` joins these steps, and `publish` commits the result.

mod base;
pub mod input;
pub mod merge;
pub mod plan;
pub mod publish;
mod rewrite;
pub mod sort;
pub mod table;

pub use self::plan::has_only_deletions;
pub use self::publish::KeyedRequest;
pub use self::table::FileSource;
pub use self::table::KeyedTable;
pub use self::table::column_hashes;
pub use self::table::key_names;
