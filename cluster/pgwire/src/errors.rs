//! Gives the errors of a session in PostgreSQL's dialect the codes and details by which tools decide.

use rainstorm_sql_service::service::error::StatementError;
use rainstorm_sql_service::sql_state::{Reason, UNIQUE_VIOLATION};

pub(super) fn as_in_postgres(mut error: StatementError) -> StatementError {
    if let Some(Reason::Condition(condition)) = error.reason {
        condition.sql_state().clone_into(&mut error.state);
    }
    if error.state == UNIQUE_VIOLATION && error.detail.is_none() {
        let key = error
            .message
            .strip_prefix("duplicate key ")
            .and_then(|rest| rest.rsplit_once(" violates "));
        error.detail = key.map(|(key, _)| format!("Key {key} already exists."));
    }
    error
}
