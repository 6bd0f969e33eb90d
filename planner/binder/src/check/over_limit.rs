//! The error for a query that exceeds a limit as a whole.

use datafusion::error::DataFusionError;
use rainstorm_parser::error::{SqlError, fail, unsupported};
use sqlparser::tokenizer::Span;

/// A query exceeds a limit. No single expression is at fault, so diagnosis must not plan the parts
/// of the query again to find one.
#[derive(Debug, thiserror::Error)]
#[error("{0}")]
pub struct OverLimit(pub SqlError);

pub fn over_limit(message: impl Into<String>, help: &str) -> DataFusionError {
    fail(OverLimit(unsupported(Span::empty(), message).with_help(help)))
}
