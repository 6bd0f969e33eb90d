//! The errors of catalog queries.

use std::fmt::Display;

use rainstorm_planner::error::SqlErrorCode;
use rainstorm_sql_service::service::error::StatementError;
use rainstorm_sql_service::sql_state;

/// Returns an error in the text of a query.
pub(super) fn invalid(code: SqlErrorCode, message: impl Into<String>) -> StatementError {
    StatementError::new(sql_state::of_code(code), message)
}

pub(super) fn unsupported(what: impl Display) -> StatementError {
    let message = format!("{what} is not supported in a query of the PostgreSQL catalog");
    StatementError::new(sql_state::FEATURE_NOT_SUPPORTED, message)
}

/// Returns an error in a value.
pub(super) fn bad_data(message: impl Into<String>) -> StatementError {
    StatementError::new(sql_state::DATA_EXCEPTION, message)
}

pub(super) fn exceeded(what: impl Display) -> StatementError {
    let message = format!("the query of the PostgreSQL catalog {what}");
    StatementError::new(sql_state::LIMIT_EXCEEDED, message)
}
