//! The SQLSTATE codes of errors, with the values that PostgreSQL gives them.

use rainstorm_core::ErrorKind;
use rainstorm_core::condition::Condition;
use rainstorm_planner::error::SqlErrorCode;

pub const SUCCESS: &str = "00000";
pub const WARNING: &str = "01000";
pub const CONNECTION_FAILURE: &str = "08006";
pub const RESOLUTION_UNKNOWN: &str = "08007";
pub const PROTOCOL_VIOLATION: &str = "08P01";
pub const FEATURE_NOT_SUPPORTED: &str = "0A000";
pub const CARDINALITY_VIOLATION: &str = "21000";
pub const DATA_EXCEPTION: &str = "22000";
pub const OUT_OF_RANGE: &str = "22003";
pub const INVALID_ENCODING: &str = "22021";
pub const INVALID_PARAMETER_VALUE: &str = "22023";
pub const INVALID_TEXT: &str = "22P02";
pub const INVALID_BINARY: &str = "22P03";
pub const BAD_COPY_FORMAT: &str = "22P04";
pub const NOT_NULL_VIOLATION: &str = "23502";
pub const UNIQUE_VIOLATION: &str = "23505";
pub const CHECK_VIOLATION: &str = "23514";
pub const ACTIVE_TRANSACTION: &str = "25001";
pub const IN_FAILED_TRANSACTION: &str = "25P02";
pub const INVALID_STATEMENT_NAME: &str = "26000";
pub const INVALID_AUTHORIZATION: &str = "28000";
pub const INVALID_PASSWORD: &str = "28P01";
pub const INVALID_CURSOR_NAME: &str = "34000";
pub const INVALID_SAVEPOINT: &str = "3B001";
pub const SERIALIZATION_FAILURE: &str = "40001";
pub const DEADLOCK: &str = "40P01";
pub const PERMISSION_DENIED: &str = "42501";
pub const SYNTAX_ERROR: &str = "42601";
pub const UNDEFINED_COLUMN: &str = "42703";
pub const UNDEFINED_OBJECT: &str = "42704";
pub const WRONG_OBJECT_TYPE: &str = "42809";
pub const UNDEFINED_TABLE: &str = "42P01";
pub const DUPLICATE_CURSOR: &str = "42P03";
pub const DUPLICATE_STATEMENT: &str = "42P05";
pub const OUT_OF_MEMORY: &str = "53200";
pub const TOO_MANY_CONNECTIONS: &str = "53300";
pub const LIMIT_EXCEEDED: &str = "54000";
pub const LOCK_NOT_AVAILABLE: &str = "55P03";
pub const QUERY_CANCELED: &str = "57014";
pub const ADMIN_SHUTDOWN: &str = "57P01";
pub const CANNOT_CONNECT_NOW: &str = "57P03";
pub const SYSTEM_ERROR: &str = "58000";
pub const INTERNAL_ERROR: &str = "XX000";

/// Identifies an error that a program must tell apart from others with the same SQLSTATE.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub enum Reason {
    /// A subscription cannot continue from its position, and must start again with a snapshot.
    SnapshotRequired,
    /// The columns of a prepared statement have changed, so it must be prepared again.
    StalePlan,
    /// The error has a SQLSTATE of its own in the dialect `postgres`.
    Condition(Condition),
}

impl Reason {
    /// Returns the value that clients receive.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::SnapshotRequired => "snapshot_required",
            // Drivers know this routine of PostgreSQL.
            Self::StalePlan => "RevalidateCachedQuery",
            Self::Condition(condition) => condition.name(),
        }
    }

    pub(crate) fn named(name: &str) -> Option<Self> {
        if name == Self::SnapshotRequired.name() {
            return Some(Self::SnapshotRequired);
        }
        Condition::named(name).map(Self::Condition)
    }
}

/// Returns the code of an error in the text of a statement.
pub fn of_code(code: SqlErrorCode) -> &'static str {
    match code {
        SqlErrorCode::Parse => SYNTAX_ERROR,
        SqlErrorCode::UnknownVariable => "42P02",
        SqlErrorCode::UnknownTable => UNDEFINED_TABLE,
        SqlErrorCode::UnknownColumn => UNDEFINED_COLUMN,
        SqlErrorCode::UnknownFunction => "42883",
        SqlErrorCode::Ambiguous => "42702",
        SqlErrorCode::Type | SqlErrorCode::Constant(_) => "42804",
        SqlErrorCode::Unsupported => FEATURE_NOT_SUPPORTED,
        SqlErrorCode::InvalidOption | SqlErrorCode::InvalidSetting => INVALID_PARAMETER_VALUE,
        SqlErrorCode::Exists => "42P07",
        SqlErrorCode::Internal => INTERNAL_ERROR,
        SqlErrorCode::Cancelled => QUERY_CANCELED,
        SqlErrorCode::PermissionDenied => PERMISSION_DENIED,
        SqlErrorCode::MissingValue => NOT_NULL_VIOLATION,
        SqlErrorCode::GeneratedValue => "428C9",
        SqlErrorCode::InvalidValue => INVALID_TEXT,
        SqlErrorCode::ReadOnly => "25006",
        SqlErrorCode::OutOfMemory => OUT_OF_MEMORY,
        SqlErrorCode::NoTransaction => "25P01",
        SqlErrorCode::UnknownSchema => "3F000",
        SqlErrorCode::UnknownRole | SqlErrorCode::UnknownObject => UNDEFINED_OBJECT,
        SqlErrorCode::SchemaExists => "42P06",
        SqlErrorCode::RoleExists | SqlErrorCode::ObjectExists => "42710",
        SqlErrorCode::ColumnExists => "42701",
        SqlErrorCode::FunctionExists => "42723",
        SqlErrorCode::WrongKind => WRONG_OBJECT_TYPE,
        SqlErrorCode::InvalidDefinition => "42P16",
        SqlErrorCode::InvalidForeignKey => "42830",
        SqlErrorCode::HasDependents => "2BP01",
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
