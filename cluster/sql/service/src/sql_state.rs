//! The SQLSTATE codes of errors, with the values that PostgreSQL gives them.

use rainstorm_engine::ErrorKind;
use rainstorm_planner::error::SqlErrorCode;

pub(crate) const WARNING: &str = "01000";
pub(crate) const CONNECTION_FAILURE: &str = "08006";
pub(crate) const RESOLUTION_UNKNOWN: &str = "08007";
pub(crate) const PROTOCOL_VIOLATION: &str = "08P01";
pub(crate) const FEATURE_NOT_SUPPORTED: &str = "0A000";
pub(crate) const DATA_EXCEPTION: &str = "22000";
pub(crate) const INVALID_ENCODING: &str = "22021";
pub(crate) const INVALID_PARAMETER_VALUE: &str = "22023";
pub(crate) const INVALID_TEXT: &str = "22P02";
pub(crate) const INVALID_BINARY: &str = "22P03";
pub(crate) const BAD_COPY_FORMAT: &str = "22P04";
pub(crate) const NOT_NULL_VIOLATION: &str = "23502";
pub(crate) const INVALID_STATEMENT_NAME: &str = "26000";
pub(crate) const INVALID_AUTHORIZATION: &str = "28000";
pub(crate) const INVALID_PASSWORD: &str = "28P01";
pub(crate) const INVALID_CURSOR_NAME: &str = "34000";
pub(crate) const PERMISSION_DENIED: &str = "42501";
pub(crate) const SYNTAX_ERROR: &str = "42601";
pub(crate) const WRONG_OBJECT_TYPE: &str = "42809";
pub(crate) const DUPLICATE_CURSOR: &str = "42P03";
pub(crate) const DUPLICATE_STATEMENT: &str = "42P05";
pub(crate) const OUT_OF_MEMORY: &str = "53200";
pub(crate) const TOO_MANY_CONNECTIONS: &str = "53300";
pub(crate) const LIMIT_EXCEEDED: &str = "54000";
pub(crate) const QUERY_CANCELED: &str = "57014";
pub(crate) const CANNOT_CONNECT_NOW: &str = "57P03";
pub(crate) const SYSTEM_ERROR: &str = "58000";
pub(crate) const INTERNAL_ERROR: &str = "XX000";

/// Returns the code of an error in the text of a statement.
pub(crate) fn of_code(code: SqlErrorCode) -> &'static str {
    match code {
        SqlErrorCode::Parse => SYNTAX_ERROR,
        SqlErrorCode::UnknownVariable => "42P02",
        SqlErrorCode::UnknownTable => "42P01",
        SqlErrorCode::UnknownColumn => "42703",
        SqlErrorCode::UnknownFunction => "42883",
        SqlErrorCode::Ambiguous => "42702",
        SqlErrorCode::Type => "42804",
        SqlErrorCode::Unsupported => FEATURE_NOT_SUPPORTED,
        SqlErrorCode::InvalidOption | SqlErrorCode::InvalidSetting => INVALID_PARAMETER_VALUE,
        SqlErrorCode::Exists => "42P07",
        SqlErrorCode::Internal => INTERNAL_ERROR,
        SqlErrorCode::Cancelled => QUERY_CANCELED,
        SqlErrorCode::PermissionDenied => PERMISSION_DENIED,
        _ => "42000",
    }
}

/// Returns the code of an error at run time.
pub(crate) fn of_kind(kind: ErrorKind) -> &'static str {
    match kind {
        ErrorKind::Data => DATA_EXCEPTION,
        ErrorKind::Invalid => "55000",
        ErrorKind::Retry | ErrorKind::Unavailable => SYSTEM_ERROR,
        ErrorKind::Bug => INTERNAL_ERROR,
    }
}
