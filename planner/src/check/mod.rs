//! Checks that reject a query at planning time: of its types, its constants and its size.

pub(crate) mod array_elements;
pub(crate) mod constants;
mod lead_lag;
pub(crate) mod over_limit;
pub(crate) mod sizes;
pub(crate) mod subquery_depth;
pub(crate) mod types;
