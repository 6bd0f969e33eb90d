//! What nodes say, kept as records where it can be found.
//!
//! In the order in which a line goes through them:
//! - [`capture`]: takes the events of this process from `tracing`; [`queue`]: where they wait
//! - [`files`]: puts lines of other services' files there; [`lines`], [`mod@format`], [`stamp`]: how they are read
//! - [`writer`]: puts them into the node's log on its disk, the [`journal`]
//! - [`record`], [`block`], [`segment`]: one line, some thousand of them, and a file of these
//! - [`archive`]: the logs of all nodes in the cluster's files
//! - [`query`], [`pattern`]: what is looked for; [`ngrams`], [`prefilter`]: what leaves out blocks and lines without it
//! - [`search`]: finds it, in order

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

/// The directory of a node's log in that of its data.
pub const DIRECTORY: &str = "logs";

// TEMPORARY
#[allow(missing_docs, clippy::pedantic)]
pub use {Archiver as Keeper, OfflineLog as AtRest};
