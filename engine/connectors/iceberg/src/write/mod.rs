//! Writes data files and delete files. Each gets its final name at once.

pub(crate) mod conform;
pub(crate) mod data;
pub(crate) mod deletes;
pub(crate) mod file;
pub(crate) mod names;
pub(crate) mod settings;
mod statistics;
