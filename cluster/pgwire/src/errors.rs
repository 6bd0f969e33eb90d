//! Gives the errors of a session in PostgreSQL's dialect the codes and details by which tools decide.
//!
//! The engine has one kind of error for all bad values, and reports it from the workers as text.

use rainstorm_sql_service::service::error::StatementError;
use rainstorm_sql_service::sql_state::{
    DATA_EXCEPTION, INVALID_TEXT, OUT_OF_RANGE, UNDEFINED_OBJECT, UNIQUE_VIOLATION,
};

/// The code with which the planner also reports the bad values of literals.
const TYPE_MISMATCH: &str = "42804";

/// The words in a message about a bad value, with their code. The first match counts.
const CODES: [(&[&str], &str); 9] = [
    (&["division by zero", "divide by zero"], "22012"),
    (&["too long for"], "22001"),
    (&["has reached its"], "2200H"),
    (&["field value out of range", "date out of range", "timestamp out of range"], "22008"),
    (&["out of range", "overflow", "does not fit", "cannot cast 0 to"], OUT_OF_RANGE),
    (&["for type date", "for type time", "for type interval", "'' to date", "'' to time"], "22007"),
    (&["is not a regular expression"], "2201B"),
    (&["invalid input", "cannot cast '' to"], INVALID_TEXT),
    (&["there is no type"], UNDEFINED_OBJECT),
];

pub(super) fn as_in_postgres(mut error: StatementError) -> StatementError {
    if [DATA_EXCEPTION, INVALID_TEXT, OUT_OF_RANGE, TYPE_MISMATCH].contains(&error.state.as_str()) {
        let text = without_values(&format!(
            "{} {}",
            error.message,
            error.detail.as_deref().unwrap_or_default()
        ));
        if let Some((_, code)) =
            CODES.iter().find(|(phrases, _)| phrases.iter().any(|phrase| text.contains(phrase)))
        {
            (*code).clone_into(&mut error.state);
        }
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

/// Returns a message in lower case, with `''` for each quoted text and 0 for each number.
fn without_values(message: &str) -> String {
    let unquoted = message.split('\'').step_by(2).collect::<Vec<_>>().join("''").to_lowercase();
    let words =
        unquoted.split(' ').map(|word| if word.parse::<f64>().is_ok() { "0" } else { word });
    words.collect::<Vec<_>>().join(" ")
}
