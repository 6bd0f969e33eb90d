//! Operators that convert between changelogs and upserts, or turn the passing of time into changes.

pub(super) mod clock_row;
pub(super) mod collect_errors;
pub(super) mod complete;
pub(super) mod drop_update_before;
pub(super) mod net_changes;
pub(super) mod normalize;
#[cfg(test)]
mod tests;
pub(super) mod time_filter;
pub(super) mod time_mark;
mod waiting_rows;
