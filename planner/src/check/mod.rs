//! Checks of types, constants and limits.

pub(crate) mod constants;
mod lead_lag;
pub(crate) mod over_limit;
pub(crate) mod sizes;
pub(crate) mod subquery_depth;
pub(crate) mod types;
