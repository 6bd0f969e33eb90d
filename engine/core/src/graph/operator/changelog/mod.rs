//! The specs of the operators that convert between changelogs and upserts, or change rows by time.

pub(super) mod clock_row;
pub(super) mod collect_errors;
pub(super) mod complete;
pub(super) mod drop_update_before;
pub(super) mod net_changes;
pub(super) mod normalize;
pub(super) mod time_filter;
pub(super) mod time_mark;
