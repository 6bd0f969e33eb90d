//! The stored form of checkpoints.
//!
//! - [`manifest`]: a job's `head`, and the manifest of each checkpoint
//! - [`outline`]: the description of the query that a manifest records
//! - [`migration`]: manifests of earlier releases
//! - [`store`]: reads and writes these objects, and collects garbage
//! - [`location`]: whether a script keeps them in SDFS or on S3

pub mod location;
pub(crate) mod manifest;
pub(crate) mod migration;
pub(crate) mod outline;
mod semantics;
pub(crate) mod store;

use rainstorm_core::Epoch;

/// The checkpoint that a job starts from.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum RestorePoint {
    /// The latest committed checkpoint. If there is none, the job starts from the beginning.
    Latest,
    /// The checkpoint with this number, which must still be retained.
    Epoch(Epoch),
}

/// How long a checkpoint is retained.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Kept {
    /// As long as it is one of the latest checkpoints.
    Shortly,
    /// Until it or its job is removed: it is a savepoint.
    ForGood,
}
