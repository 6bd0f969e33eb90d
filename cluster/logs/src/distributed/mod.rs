//! Searches the logs of all nodes in parallel.
//!
//! - `service`: each node searches its own log
//! - `source`: the results from one node, or from its archive
//! - `sources`: chooses the nodes and archives to search
//! - `merge`: merges their lines by time
//! - `wire`: protobuf conversions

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
pub use {LogService as LogsOfNode, StartedSearch as Begun};
