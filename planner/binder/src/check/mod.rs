//! Checks that reject a query at planning time: of its types, its constants and its size.

pub(crate) mod array_elements;
pub mod constants;
mod lead_lag;
pub mod over_limit;
pub mod sizes;
pub mod subquery_depth;
pub mod types;
