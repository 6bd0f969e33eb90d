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

pub mod committer;
pub mod flush;
pub mod locations;
pub mod log;
pub(crate) mod log_files;
pub mod names;
pub mod overwrite;
pub(crate) mod ownership;
pub mod packs;
pub mod provenance;
pub mod record;
mod retire;
pub mod snapshot;
pub mod splice;
pub mod state;

pub use self::retire::has_edit_records;
