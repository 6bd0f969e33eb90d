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

pub(crate) use merge::{Merge, Merged};
pub(crate) use service::LogsOfNode;
pub(crate) use source::{Answer, Source};
pub(crate) use sources::{Begun, Sources, is_gone};
pub(crate) use wire::{check, level_to_wire, record_to_wire};
