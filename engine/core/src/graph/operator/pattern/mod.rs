//! The spec of the operator that finds patterns, and its patterns.

pub(super) mod match_recognize;
pub(super) mod row_pattern;
