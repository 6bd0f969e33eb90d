//! Replacements for DataFusion functions whose behavior does not suit Rainstorm.
//!
//! Each module replaces one behavior, and its header says what DataFusion does and what Rainstorm
//! does instead. `tests` checks that DataFusion still differs, so that an upgrade shows which
//! modules can be deleted.

pub(crate) mod average;
pub(crate) mod date_bin;
pub(crate) mod date_trunc;
pub(crate) mod epoch;
pub(crate) mod patched_aggregates;
pub(crate) mod rounding;
pub(crate) mod size_limit;
pub(crate) mod sql_types;
pub(crate) mod square_root;
#[cfg(test)]
mod tests;
