//! Log targets that several crates share.

/// The target of lifecycle events of jobs and nodes. Standard error hides them by default, because
/// commands report the same events in their own output.
pub const EVENTS: &str = "rainstorm_cluster::events";
