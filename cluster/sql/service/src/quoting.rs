//! Hides the messages that may quote rows from a user who may not read those rows.

use rainstorm_pipelines::source::Masking;

use crate::events::{Stop, with_state};
use crate::sql_state;

const HIDDEN: &str =
    "the details are hidden, because they may quote rows that this user may not read";

/// Whether the messages about a statement or a job may quote the rows that it reads.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) enum Quoting {
    #[default]
    Allowed,
    Hidden,
}

impl Masking for Quoting {
    fn mask(self, cause: String) -> String {
        self.cause(cause)
    }
}

impl Quoting {
    pub(crate) fn allowed_if(is_allowed: bool) -> Self {
        if is_allowed { Self::Allowed } else { Self::Hidden }
    }

    /// Returns the cause of a failure, as it may be shown.
    pub(crate) fn cause(self, cause: String) -> String {
        if self == Self::Allowed { cause } else { HIDDEN.to_owned() }
    }

    /// Returns a warning about the input, as it may be shown.
    pub(crate) fn warning(self, warning: String) -> String {
        if self == Self::Allowed {
            warning
        } else {
            format!("some rows of the input may be skipped or misread: {HIDDEN}")
        }
    }

    /// Returns the end of a statement, as it may be shown. A hidden error keeps its SQLSTATE, and is logged.
    pub(crate) fn stop(self, stop: Stop) -> Stop {
        let failed = match stop {
            Stop::Failed(failed) if self == Self::Hidden => failed,
            other => return other,
        };
        let subject = match failed.sql_state.as_str() {
            sql_state::NOT_NULL_VIOLATION => "a row has a NULL in a NOT NULL column",
            sql_state::UNIQUE_VIOLATION => {
                "a duplicate key violates a primary key or a unique index"
            }
            sql_state::CHECK_VIOLATION => "a row violates a check constraint",
            sql_state::SYSTEM_ERROR | sql_state::INTERNAL_ERROR => "the statement has failed",
            // Cardinality violations and data exceptions.
            state if state.starts_with("21") || state.starts_with("22") => {
                "the statement has failed on a row"
            }
            _ => return Stop::Failed(failed),
        };
        let causes = failed.causes.join(": ");
        tracing::info!(error = failed.message, causes, "an error is hidden from its user");
        with_state(&failed.sql_state, format!("{subject}: {HIDDEN}"))
    }
}
