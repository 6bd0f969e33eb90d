//! The error of a statement, in the parts that SQL clients show.

use arrow::error::ArrowError;
use rainstorm_core::Error;
use rainstorm_core::condition::Condition;
use rainstorm_planner::error::SqlErrors;
use rainstorm_planner::prepared::BoundText;
use rainstorm_proto::client::Failed;

use crate::events::{failed_in_text, failed_with};
use crate::sql_state::{self, Reason};

pub type Result<T, E = StatementError> = std::result::Result<T, E>;

/// Why a statement failed. Its session remains usable.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct StatementError {
    /// The SQLSTATE.
    pub state: String,
    pub message: String,
    /// The causes, or the further errors of the statement.
    pub detail: Option<String>,
    pub hint: Option<String>,
    /// The number of a character in the client's text, from 1.
    pub position: Option<usize>,
    pub reason: Option<Reason>,
}

impl StatementError {
    pub fn new(state: &str, message: impl Into<String>) -> Self {
        let (state, message) = (state.to_owned(), message.into());
        Self { state, message, detail: None, hint: None, position: None, reason: None }
    }

    pub fn unsupported(feature: &str) -> Self {
        Self::new(sql_state::FEATURE_NOT_SUPPORTED, format!("{feature} is not supported"))
    }

    #[must_use]
    pub fn with_hint(self, hint: &str) -> Self {
        Self { hint: Some(hint.to_owned()), ..self }
    }

    #[must_use]
    pub fn with_condition(self, condition: Option<Condition>) -> Self {
        Self { reason: condition.map(Reason::Condition), ..self }
    }

    /// Converts the leader's report on a statement.
    pub(crate) fn of_statement(failed: Failed, text: &BoundText) -> Self {
        let first = failed.sql_errors.first();
        let position = first.and_then(|it| text.position(it.line as usize, it.column as usize));
        Self { position, ..failed.into() }
    }
}

impl From<Failed> for StatementError {
    fn from(Failed { sql_errors, message, causes, sql_state, reason }: Failed) -> Self {
        // A leader of an earlier release sends no code.
        let state = if sql_state.is_empty() { sql_state::INTERNAL_ERROR } else { &sql_state };
        let mut errors = sql_errors.into_iter();
        let (message, hint) =
            errors.next().map_or((message, String::new()), |it| (it.message, it.help));
        let detail = errors.map(|it| it.message).chain(causes).collect::<Vec<_>>().join("\n");
        let [detail, hint] = [detail, hint].map(|text| Some(text).filter(|it| !it.is_empty()));
        Self { detail, hint, reason: Reason::named(&reason), ..Self::new(state, message) }
    }
}

impl From<SqlErrors> for StatementError {
    fn from(errors: SqlErrors) -> Self {
        failed_in_text(errors).into()
    }
}

impl From<Error> for StatementError {
    fn from(error: Error) -> Self {
        failed_with(error).into()
    }
}

impl From<ArrowError> for StatementError {
    fn from(error: ArrowError) -> Self {
        Error::compute("convert the result", error).into()
    }
}
