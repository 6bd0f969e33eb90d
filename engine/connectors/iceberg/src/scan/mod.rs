//! Reads snapshots: [`plan`] finds the files, [`deletes`] their deleted rows, and [`reader`] the rest.
//! [`changes`] compares two snapshots.

pub(crate) mod changes;
pub(crate) mod deletes;
pub(crate) mod plan;
mod projection;
pub(crate) mod pruning;
pub(crate) mod reader;
