//! What [`Planner::check`](crate::Planner::check) finds in a script.

use rainstorm_parser::error::{SqlError, SqlErrorCode};

/// The kind of a [`Finding`]. All but errors are warnings.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub enum FindingKind {
    /// The statement cannot run.
    Error(SqlErrorCode),
    /// The state of an operator grows without bound.
    UnboundedState,
    /// The two dialects differ.
    Dialect,
    /// A setting has no effect.
    Setting,
    /// Another property of a job, such as an input that cannot be read again.
    Job,
    /// Valid SQL probably means something else than its author expects.
    Meaning,
}

impl FindingKind {
    /// Returns whether the script cannot run.
    #[must_use]
    pub fn is_error(self) -> bool {
        matches!(self, Self::Error(_))
    }

    /// Returns the code as users see it, such as `unknown_table` or `dialect`.
    #[must_use]
    pub fn code(self) -> &'static str {
        match self {
            Self::Error(code) => code.as_str(),
            Self::UnboundedState => "unbounded_state",
            Self::Dialect => "dialect",
            Self::Setting => "setting",
            Self::Job => "job",
            Self::Meaning => "meaning",
        }
    }
}

/// An error or a warning. Its other fields are those of a [`SqlError`].
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct Finding {
    /// The kind.
    pub kind: FindingKind,
    /// The message.
    pub message: String,
    /// The 1-based line in the script, or 0 if the position is unknown.
    pub line: usize,
    /// The 1-based column in characters.
    pub column: usize,
    /// The number of characters to highlight.
    pub length: usize,
    /// A hint.
    pub help: Option<String>,
}

impl From<SqlError> for Finding {
    fn from(error: SqlError) -> Self {
        let SqlError { code, message, line, column, length, help } = error;
        Self { kind: FindingKind::Error(code), message, line, column, length, help }
    }
}
