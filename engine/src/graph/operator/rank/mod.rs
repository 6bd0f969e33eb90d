//! Specs of the operators that order, rank or limit rows.

pub(super) mod limit;
pub(super) mod sort;
pub(super) mod top_n;
