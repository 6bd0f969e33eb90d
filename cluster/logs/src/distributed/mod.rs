//! Searches the logs of all nodes at once.
//!
//! - [`service`]: each node searches its own log
//! - [`source`]: what a node says, or what the cluster's files have of it
//! - [`sources`]: whom to ask for what
//! - [`merge`]: puts the lines of all in the order of their times
//! - [`wire`]: requests and lines on the wire

mod merge;
mod service;
mod source;
mod sources;
mod wire;

pub use merge::Merge;
pub use merge::Merged;
pub use service::LogService;
pub use source::Answer;
pub use source::Source;
pub use sources::Sources;
pub use sources::StartedSearch;
pub use sources::is_gone;
pub use wire::check;
pub use wire::level_to_wire;
pub use wire::record_to_wire;

// TEMPORARY
#[allow(missing_docs, clippy::pedantic)]
pub use {LogService as LogsOfNode, StartedSearch as Begun};
