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
mod input;
mod merge;
mod plan;
mod publish;
mod rewrite;
mod sort;
mod table;
#[cfg(test)]
mod tests;

pub(crate) use self::plan::has_only_deletions;
pub(crate) use self::publish::KeyedRequest;
pub(crate) use self::table::{FileSource, KeyedTable, column_hashes, key_names};
