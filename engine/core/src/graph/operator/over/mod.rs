//! Specs of the operators that compute `OVER` functions.

pub(super) mod over_aggregate;
pub(super) mod running_aggregate;
