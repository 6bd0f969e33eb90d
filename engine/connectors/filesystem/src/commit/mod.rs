//! The commit protocol of a table directory.
//!
//! Writers stage files. The `committer` then appends a `record` to the commit `log`, which decides
//! which files belong to the table. `packs` compacts the log. `overwrite` and `ownership` decide
//! which files an INSERT OVERWRITE replaces.
//!
//! Maintenance reads a `snapshot` of the log and publishes edits to it. `splice` copies rows into a
//! new file and records their `provenance`. `retire` takes replaced files out of sight, to the
//! `locations` where readers still find them, and deletes them later.
//!
//! The timeline adds its changes to a managed relation with a `flush`. `state` is what every commit
//! repeats.

pub(crate) mod committer;
pub(crate) mod flush;
pub(crate) mod locations;
pub(crate) mod log;
mod log_files;
pub(crate) mod names;
pub(crate) mod overwrite;
pub(crate) mod ownership;
pub(crate) mod packs;
pub(crate) mod provenance;
pub(crate) mod record;
mod retire;
pub(crate) mod snapshot;
pub(crate) mod splice;
pub(crate) mod state;
#[cfg(test)]
mod tests;
