//! The final rows of a bounded result.

pub(crate) mod fold;
