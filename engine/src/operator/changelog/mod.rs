//! Operators that convert between changelogs and upserts, behind sources and before sinks.

pub(super) mod drop_update_before;
pub(super) mod normalize;
