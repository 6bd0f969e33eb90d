//! Keeps a table fast to read: [`compaction`] rewrites the files that [`policy`] chooses, [`expiry`]
//! removes snapshots, and [`cleanup`] deletes files. Manifests are merged with each commit.

pub(crate) mod cleanup;
pub(crate) mod compaction;
pub(crate) mod expiry;
mod policy;
