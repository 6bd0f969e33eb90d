//! The stored form of checkpoints.
//!
//! - [`manifest`]: a job's `head`, and the manifest of each checkpoint
//! - [`outline`]: the description of the query that a manifest records
//! - [`migration`]: manifests of earlier releases
//! - [`store`]: reads and writes these objects, and collects garbage

pub(crate) mod manifest;
pub(crate) mod migration;
pub(crate) mod outline;
pub(crate) mod store;

use rainstorm_engine::Epoch;

/// Which checkpoint a job starts from.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum RestorePoint {
    /// The latest committed one; the job starts from the beginning where there is none.
    Latest,
    /// This one, which must still be kept.
    Epoch(Epoch),
}

/// How long a checkpoint stays.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Kept {
    /// While it is one of the last.
    Shortly,
    /// Until the job is removed: it is a savepoint.
    ForGood,
}
