//! `GROUP BY` without a window, and the accumulators that other families share.

pub(super) mod accumulators;
pub(super) mod call;
pub(super) mod group_aggregate;
pub(super) mod local_group_aggregate;
mod partial_state;
