//! Rewrites and analyses of single expressions.

pub(super) mod casts;
pub(super) mod durations;
pub(super) mod guards;
pub(super) mod staged;
