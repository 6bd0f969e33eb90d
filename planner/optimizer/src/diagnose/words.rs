//! Chooses the code, message and hint for each kind of DataFusion error.

use datafusion::common::SchemaError;
use datafusion::error::DataFusionError;
use rainstorm_core::wording::{reason, tidy, unless_jargon};
use rainstorm_parser::error::{SqlError, SqlErrorCode, suggest};

use super::translations::{Place, known};

/// The code, message and hint of an error, and how to find its position.
pub(super) struct Diagnosis {
    pub(super) code: SqlErrorCode,
    pub(super) message: String,
    pub(super) help: Option<String>,
    pub(super) place: Place,
}

impl Diagnosis {
    pub(super) fn new(code: SqlErrorCode, message: String) -> Self {
        Self { code, message, help: None, place: Place::Expression }
    }
}

pub(super) fn describe(error: &DataFusionError) -> Diagnosis {
    match error {
        DataFusionError::SchemaError(error, _) => describe_schema_error(error),
        DataFusionError::NotImplemented(message) => {
            known(message).unwrap_or_else(|| unknown(SqlErrorCode::Unsupported, message))
        }
        DataFusionError::Plan(message)
        | DataFusionError::Execution(message)
        | DataFusionError::Configuration(message) => {
            known(message).unwrap_or_else(|| unknown(code_of(message), message))
        }
        DataFusionError::SQL(error, _) => {
            let SqlError { message, help, .. } = SqlError::from((**error).clone());
            Diagnosis { help, ..Diagnosis::new(SqlErrorCode::Parse, message) }
        }
        DataFusionError::Internal(message) => {
            known(message).unwrap_or_else(|| unknown(SqlErrorCode::Internal, message))
        }
        other => {
            let message = reason(other);
            known(&message).unwrap_or_else(|| Diagnosis::new(SqlErrorCode::Type, message))
        }
    }
}

/// Passes an untranslated message on, or a generic one if it has DataFusion's internal terms.
fn unknown(code: SqlErrorCode, message: &str) -> Diagnosis {
    let instead = match code {
        SqlErrorCode::Internal => "internal error: the planner cannot plan this query",
        SqlErrorCode::Type => "the types in this expression are incompatible",
        _ => "this is not supported",
    };
    Diagnosis::new(code, unless_jargon(tidy(message), instead))
}

/// Some of DataFusion's plan errors are not type errors.
fn code_of(message: &str) -> SqlErrorCode {
    if message.contains("not supported") || message.contains("Unsupported") {
        SqlErrorCode::Unsupported
    } else if message.contains("mbiguous") {
        SqlErrorCode::Ambiguous
    } else {
        SqlErrorCode::Type
    }
}

fn describe_schema_error(error: &SchemaError) -> Diagnosis {
    match error {
        SchemaError::FieldNotFound { field, valid_fields } => {
            let names: Vec<String> = valid_fields.iter().map(|c| c.name().to_owned()).collect();
            let help = suggest(field.name(), names.iter().map(String::as_str))
                .map(|name| format!("did you mean '{name}'?"));
            let message = format!("there is no column '{}'", field.flat_name());
            Diagnosis { help, ..Diagnosis::new(SqlErrorCode::UnknownColumn, message) }
        }
        SchemaError::AmbiguousReference { field } => Diagnosis::new(
            SqlErrorCode::Ambiguous,
            format!("column '{}' is ambiguous", field.flat_name()),
        ),
        SchemaError::DuplicateQualifiedField { name, .. }
        | SchemaError::DuplicateUnqualifiedField { name } => {
            let message = format!("duplicate column name '{name}'");
            let help = Some("rename one of them with AS".to_owned());
            Diagnosis { help, ..Diagnosis::new(SqlErrorCode::Ambiguous, message) }
        }
    }
}
