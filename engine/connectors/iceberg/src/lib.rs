//! The connector `iceberg`: Apache Iceberg tables, in a REST catalog or in a directory.
//!
//! - `spec`: the table format, without I/O; `columns` maps its types to SQL
//! - `catalog` and `files`: load a table, and replace its metadata
//! - `scan`: the files of a snapshot, and their live rows
//! - `source`: bounded scans, and streams of changes
//! - `write`: data files and delete files
//! - `commit`: turns staged files into a snapshot
//! - `maintenance`: compaction, expiry, and files that were never committed
//! - `sink`: the writers and the committer of a job
//!
//! docs/internals/iceberg.md has the design.

mod catalog;
mod columns;
mod commit;
mod connector;
mod digest;
mod files;
mod listing;
mod maintenance;
mod options;
mod scan;
mod sink;
mod source;
mod spec;
mod stored;
#[cfg(test)]
mod tests;
mod write;

pub use self::connector::Iceberg;
