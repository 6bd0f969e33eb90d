//! Specs of the aggregations without a window.

pub(super) mod group_aggregate;
pub(super) mod local_group_aggregate;
