//! The commit protocol of a table directory.
//!
//! Writers stage files. The `committer` then appends a `record` to the commit `log`, which decides
//! which files belong to the table. `packs` compacts the log. `overwrite` and `ownership` decide
//! which files an INSERT OVERWRITE replaces.

pub(crate) mod committer;
pub(crate) mod log;
pub(crate) mod overwrite;
mod ownership;
pub(crate) mod packs;
pub(crate) mod record;
#[cfg(test)]
mod tests;
pub(crate) mod version;
