//! The error for a query that exceeds a limit as a whole.

use datafusion::error::DataFusionError;
use sqlparser::tokenizer::Span;

use crate::error::{SqlError, fail, unsupported};

/// A query exceeds a limit. No single expression is at fault, so diagnosis must not plan the parts
/// of the query again to find one.
#[derive(Debug, thiserror::Error)]
#[error("{0}")]
pub(crate) struct OverLimit(pub(crate) SqlError);

pub(crate) fn over_limit(message: impl Into<String>, help: &str) -> DataFusionError {
    fail(OverLimit(unsupported(Span::empty(), message).with_help(help)))
}
