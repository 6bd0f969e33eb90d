//! Unbounded file sources.
//!
//! - `monitor` discovers new files (`source.monitor-interval`).
//! - `follow` reads files as they grow, and across log rotation (`source.follow`).

pub(crate) mod follow;
pub(crate) mod monitor;
pub(crate) mod undecided;
