//! Backups of a cluster's files.
//!
//! A snapshot of the records is one moment of the cluster, like the state after a crash. A backup
//! consists of such a snapshot and the chunks that it references. Chunks are immutable, so they can
//! be copied later, as long as a lease keeps them from being collected.
//!
//! - `transfer`: lists the chunks of a snapshot, and copies them
//! - `source`: takes a snapshot of a cluster and leases its chunks
//! - `directory`: the files of a backup directory; `lock`: keeps pruning apart from backups
//! - `repository`: saves, lists, verifies, prunes and restores the backups of a directory

mod directory;
mod lock;
mod repository;
mod source;
#[cfg(test)]
mod tests;
mod transfer;

pub use self::directory::Manifest;
pub use self::repository::{Pruned, Repository, Saved};
pub use self::source::Source;
pub use self::transfer::{Event, Report};
