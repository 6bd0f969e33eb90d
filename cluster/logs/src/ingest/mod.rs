//! Ingestion: from `tracing` events and other services' log files, through a bounded queue, into
//! the node's journal.

mod background;
pub(crate) mod capture;
pub(crate) mod follow;
pub(crate) mod format;
mod level;
pub(crate) mod lines;
pub(crate) mod queue;
mod timestamp;
pub(crate) mod writer;
