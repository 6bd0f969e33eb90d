//! Window assignment and window aggregation: tumbling, hopping, cumulating and session windows.

pub(super) mod changelog_session;
mod clock;

mod lateness;
pub(super) mod local_window_aggregate;
pub(super) mod partial_groups;
pub(super) mod session_aggregate;
pub(super) mod session_assign;
mod session_keys;
mod slice_store;
pub(super) mod slicing;
#[cfg(test)]
mod tests;
pub(super) mod updating_aggregate;
pub(super) mod window_aggregate;
pub(super) mod window_assign;
