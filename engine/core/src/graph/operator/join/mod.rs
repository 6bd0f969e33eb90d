//! Specs of the joins.

pub(super) mod changelog_join;
pub(super) mod external_lookup;
pub(super) mod extreme_filter;
pub(super) mod interval_join;
pub(super) mod lookup_join;
pub(super) mod temporal_join;
pub(super) mod window_join;
