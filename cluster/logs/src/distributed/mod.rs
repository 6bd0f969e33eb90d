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

pub use merge::{Merge, Merged};
pub use service::LogService;
pub use source::{Answer, Source};
pub use sources::{Sources, StartedSearch};
pub use wire::{check, level_to_wire, record_to_wire};
