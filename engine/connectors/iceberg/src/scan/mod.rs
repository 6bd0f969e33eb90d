//! Reads snapshots: [`plan`] finds the files, [`deletes`] their deleted rows, and [`reader`] the rest.
//! [`changes`] compares the files of two snapshots, and [`tracker`] does that for one after the other.
//! [`equality`] finds rows by their keys in an [`index`].

pub(crate) mod changes;
pub(crate) mod deletes;
pub(crate) mod equality;
pub(crate) mod index;
pub(crate) mod plan;
mod projection;
pub(crate) mod pruning;
pub(crate) mod reader;
pub(crate) mod tracker;
