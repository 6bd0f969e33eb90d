//! Specs of window assignment and window aggregation.

pub(super) mod changelog_session;
pub(super) mod final_window_aggregate;
pub(super) mod local_window_aggregate;
pub(super) mod session_assign;
pub(super) mod updating;
pub(super) mod window_aggregate;
mod window_assign;
