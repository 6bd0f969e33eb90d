//! Specs of the joins.

pub(super) mod changelog_join;
pub(super) mod interval_join;
pub(super) mod lookup_join;
pub(super) mod window_join;
