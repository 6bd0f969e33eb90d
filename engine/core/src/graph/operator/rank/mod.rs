//! Specs of the operators that order, number or limit rows.

pub(super) mod limit;
pub(super) mod materialize;
pub(super) mod sort;
pub(super) mod temporal_sort;
pub(super) mod top_n;
