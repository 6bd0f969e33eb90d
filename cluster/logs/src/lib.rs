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
pub mod distributed;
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

pub use archive::Keeper;
pub(crate) use archive::{Archived, archived};
pub use capture::Capture;
pub use capture::log_panics;
pub use files::Follower;
pub use files::LogFiles;
pub use format::LineFormat;
pub use journal::AtRest;
pub use journal::Config;
pub use journal::Journal;
pub use lines::LineBuffer;
pub(crate) use pattern::{BadPattern, Pattern};
pub use query::OPERATOR_SEPARATOR;
pub(crate) use query::{Query, Selection};
pub use queue::Queue;
pub use record::Level;
pub use record::Record;
pub use record::Text;
pub use search::Found;
pub(crate) use search::{Outcome, Part, Search};
pub use writer::Writer;

/// The directory of a node's log in that of its data.
pub const DIRECTORY: &str = "logs";
