//! What nodes say, kept as records where it can be found.
//!
//! In the order in which a line goes through them:
//! - [`capture`]: takes the events of this process from `tracing`; [`queue`]: where they wait
//! - [`files`]: puts lines of other services' files there; [`lines`], [`mod@format`], [`stamp`]: how they are read
//! - [`writer`]: puts them into the node's log on its disk, the [`journal`]
//! - [`record`], [`block`], [`segment`]: one line, some thousand of them, and a file of these
//! - [`archive`]: the logs of all nodes in the cluster's files
//! - [`query`], [`pattern`]: what is looked for; [`grams`], [`sieve`]: what leaves out blocks and lines without it
//! - [`search`]: finds it, in order

mod archive;
mod background;
mod block;
mod capture;
mod files;
mod format;
mod grams;
mod journal;
mod lines;
mod number;
mod pattern;
mod query;
mod queue;
mod record;
mod search;
mod segment;
mod sieve;
mod stamp;
#[cfg(test)]
mod tests;
mod writer;

pub(crate) use archive::{Archived, Keeper, archived};
pub(crate) use capture::{Capture, log_panics};
pub(crate) use files::Follower;
pub use files::LogFiles;
pub use format::LineFormat;
pub(crate) use journal::{AtRest, Config, Journal};
pub(crate) use lines::LineBuffer;
pub(crate) use pattern::{BadPattern, Pattern};
pub(crate) use query::{OPERATOR_SEPARATOR, Query, Selection};
pub(crate) use queue::Queue;
pub(crate) use record::{Level, Record, Text};
pub(crate) use search::{Found, Outcome, Part, Search};
pub(crate) use writer::Writer;

/// The directory of a node's log in that of its data.
pub(crate) const DIRECTORY: &str = "logs";
