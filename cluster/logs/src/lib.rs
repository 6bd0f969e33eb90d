//! Structured logs: capture, storage and search, on one node or across the cluster.
//!
//! In the order in which a line passes through them:
//!
//! - `record`: one line, with its level and fields
//! - `ingest`: from `tracing` ([`Capture`]) and log files ([`Follower`]), through a [`Queue`], to
//!   the [`Writer`]
//! - `storage`: blocks and segments in a node's [`Journal`], and their copies in SDFS
//!   ([`Archiver`])
//! - `search`: filters and regular expressions over one log
//! - [`distributed`]: searches all nodes and merges their lines

pub mod distributed;
mod ingest;
mod record;
mod search;
mod storage;
#[cfg(test)]
mod tests;
mod varint;

pub use ingest::capture::{Capture, log_panics};
pub use ingest::follow::{Follower, LogFiles};
pub use ingest::format::LineFormat;
pub use ingest::lines::LineBuffer;
pub use ingest::queue::Queue;
pub use ingest::writer::Writer;
pub use record::{Level, Record, Text};
pub use search::Found;
pub use search::query::OPERATOR_SEPARATOR;
pub use storage::archive::Archiver;
pub use storage::journal::{Config, Journal, OfflineLog};

/// The subdirectory of a data directory that holds the node's log.
pub const DIRECTORY: &str = "logs";
