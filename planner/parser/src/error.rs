//! SQL errors, each with a code, a position in the script and an optional hint.

use std::fmt;

use datafusion::error::DataFusionError;
use rainstorm_core::condition::Condition;
use sqlparser::tokenizer::{Location, Span};

/// The category of a [`SqlError`].
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, PartialOrd, Ord)]
#[non_exhaustive]
pub enum SqlErrorCode {
    /// A syntax error.
    Parse,
    /// A `${NAME}` variable has no value.
    UnknownVariable,
    /// A table or view does not exist.
    UnknownTable,
    /// A column or field does not exist.
    UnknownColumn,
    /// A function does not exist.
    UnknownFunction,
    /// A name is ambiguous or duplicated.
    Ambiguous,
    /// Types are incompatible, or a call has the wrong number of arguments.
    Type,
    /// The SQL is valid, but uses an unsupported feature. The message names the feature.
    Unsupported,
    /// A table option is unknown, missing or invalid.
    InvalidOption,
    /// A setting is unknown, or its value is invalid.
    InvalidSetting,
    /// The statement is invalid for another reason. For example, it has the wrong number of
    /// columns, or it would wait for an unbounded INSERT.
    InvalidStatement,
    /// An object with this name already exists.
    Exists,
    /// A bug in the planner.
    Internal,
    /// Planning was cancelled.
    Cancelled,
    /// The user's role does not allow the statement.
    PermissionDenied,
    /// An INSERT leaves out a column that is NOT NULL. Users see it as an invalid statement.
    #[doc(hidden)]
    MissingValue,
    /// An INSERT writes a column that is GENERATED ALWAYS. Users see it as an invalid statement.
    #[doc(hidden)]
    GeneratedValue,
    /// A literal is not a value of its type. Users see it as a type error.
    #[doc(hidden)]
    InvalidValue,
    /// A statement changes something although that is forbidden. Users see it as an invalid statement.
    #[doc(hidden)]
    ReadOnly,
    /// A statement needs a transaction. Users see it as an invalid statement.
    #[doc(hidden)]
    NoTransaction,
    /// A schema does not exist. Users see it as an invalid statement.
    #[doc(hidden)]
    UnknownSchema,
    /// A user or a role does not exist. Users see it as an invalid statement.
    #[doc(hidden)]
    UnknownRole,
    /// A schema exists already. Users see it as [`Self::Exists`].
    #[doc(hidden)]
    SchemaExists,
    /// A user or a role exists already. Users see it as [`Self::Exists`].
    #[doc(hidden)]
    RoleExists,
    /// Other objects depend on the one that is dropped. Users see it as an invalid statement.
    #[doc(hidden)]
    HasDependents,
    /// The memory limit has no room for a long statement. Users see it as an invalid statement.
    #[doc(hidden)]
    OutOfMemory,
    /// A type, a constraint or a setting does not exist. Users see it as an invalid statement.
    #[doc(hidden)]
    UnknownObject,
    /// A type or a constraint exists already. Users see it as [`Self::Exists`].
    #[doc(hidden)]
    ObjectExists,
    /// A column exists already. Users see it as [`Self::Exists`].
    #[doc(hidden)]
    ColumnExists,
    /// A function exists already. Users see it as [`Self::Exists`].
    #[doc(hidden)]
    FunctionExists,
    /// An object is of another kind than the statement needs. Users see it as an invalid statement.
    #[doc(hidden)]
    WrongKind,
    /// The parts of a table's definition contradict each other. Users see it as an invalid statement.
    #[doc(hidden)]
    InvalidDefinition,
    /// A foreign key refers to columns that are not unique. Users see it as an invalid statement.
    #[doc(hidden)]
    InvalidForeignKey,
    /// A constant cannot be computed, or names an unknown type. Users see it as a type error.
    #[doc(hidden)]
    Constant(Condition),
}

impl SqlErrorCode {
    /// Returns the code as users see it, such as `unknown_table`.
    #[must_use]
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Parse => "parse",
            Self::UnknownVariable => "unknown_variable",
            Self::UnknownTable => "unknown_table",
            Self::UnknownColumn => "unknown_column",
            Self::UnknownFunction => "unknown_function",
            Self::Ambiguous => "ambiguous",
            Self::Type | Self::InvalidValue | Self::Constant(_) => "type",
            Self::Unsupported => "unsupported",
            Self::InvalidOption => "invalid_option",
            Self::InvalidSetting => "invalid_setting",
            Self::InvalidStatement
            | Self::MissingValue
            | Self::GeneratedValue
            | Self::ReadOnly
            | Self::UnknownSchema
            | Self::UnknownRole
            | Self::HasDependents
            | Self::OutOfMemory
            | Self::UnknownObject
            | Self::WrongKind
            | Self::InvalidDefinition
            | Self::InvalidForeignKey
            | Self::NoTransaction => "invalid_statement",
            Self::Exists
            | Self::SchemaExists
            | Self::RoleExists
            | Self::ObjectExists
            | Self::ColumnExists
            | Self::FunctionExists => "exists",
            Self::Internal => "internal",
            Self::Cancelled => "cancelled",
            Self::PermissionDenied => "permission_denied",
        }
    }
}

impl fmt::Display for SqlErrorCode {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.as_str())
    }
}

/// One error in a script.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SqlError {
    /// The error's category.
    pub code: SqlErrorCode,
    /// The message, in lower case and without a full stop.
    pub message: String,
    /// The 1-based line in the script, or 0 if the position is unknown.
    pub line: usize,
    /// The 1-based column in characters, or 0 if the position is unknown.
    pub column: usize,
    /// The number of characters to highlight, at least 1.
    pub length: usize,
    /// A hint, such as the name that was probably meant.
    pub help: Option<String>,
}

impl SqlError {
    /// Creates an error at a span of the script. An empty span means that the position is unknown.
    pub fn at(code: SqlErrorCode, span: Span, message: impl Into<String>) -> Self {
        let (line, column) = (span.start.line as usize, span.start.column as usize);
        let length = if span.end.line == span.start.line {
            (span.end.column.saturating_sub(span.start.column)) as usize
        } else {
            1
        };
        Self { code, message: message.into(), line, column, length: length.max(1), help: None }
    }

    /// Creates an error at one position of the script.
    pub fn at_location(code: SqlErrorCode, location: Location, message: impl Into<String>) -> Self {
        Self::at(code, Span::new(location, location), message)
    }

    /// Adds a hint.
    #[must_use]
    pub fn with_help(mut self, help: impl Into<String>) -> Self {
        self.help = Some(help.into());
        self
    }

    /// Sets a "did you mean" hint if there is a suggestion.
    #[must_use]
    pub fn with_suggestion(mut self, suggestion: Option<&str>) -> Self {
        if let Some(name) = suggestion {
            self.help = Some(format!("did you mean '{name}'?"));
        }
        self
    }

    /// Replaces the hint if `help` is `Some`.
    #[must_use]
    #[doc(hidden)]
    pub fn with_better_help(mut self, help: Option<String>) -> Self {
        self.help = help.or(self.help);
        self
    }

    /// Sets the position to `span`, unless the error already has one.
    #[must_use]
    pub fn or_at(mut self, span: Span) -> Self {
        if self.line == 0 {
            let placed = Self::at(self.code, span, String::new());
            (self.line, self.column, self.length) = (placed.line, placed.column, placed.length);
        }
        self
    }
}

impl fmt::Display for SqlError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.line > 0 {
            write!(f, "{}:{}: ", self.line, self.column)?;
        }
        write!(f, "{}", self.message)?;
        if let Some(help) = &self.help {
            write!(f, " ({help})")?;
        }
        Ok(())
    }
}

impl std::error::Error for SqlError {}

/// The errors in a script, in source order. No statement of the script has started, and the session
/// is unchanged.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SqlErrors(pub Vec<SqlError>);

impl SqlErrors {
    /// Succeeds if `errors` is empty.
    ///
    /// # Errors
    /// The given errors, if there are any.
    pub fn check(errors: Vec<SqlError>) -> Result<(), Self> {
        if errors.is_empty() { Ok(()) } else { Err(Self(errors)) }
    }

    /// Attributes the errors to a view. Their positions are cleared, because they refer to the
    /// view's text and not to the script.
    #[doc(hidden)]
    pub fn of_view(mut self, view: &str) -> Self {
        for error in &mut self.0 {
            error.line = 0;
            error.message = format!("view '{view}': {}", error.message);
        }
        self
    }
}

impl From<SqlError> for SqlErrors {
    fn from(error: SqlError) -> Self {
        Self(vec![error])
    }
}

impl fmt::Display for SqlErrors {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (index, error) in self.0.iter().enumerate() {
            if index > 0 {
                f.write_str("\n")?;
            }
            write!(f, "{error}")?;
        }
        Ok(())
    }
}

impl std::error::Error for SqlErrors {}

/// An error in the query of a view, wrapped to pass through DataFusion's planner.
#[derive(Debug, thiserror::Error)]
#[error("view '{view}'")]
#[doc(hidden)]
pub struct ViewError {
    #[doc(hidden)]
    pub view: String,
    #[source]
    #[doc(hidden)]
    pub cause: DataFusionError,
}

/// Wraps one of our errors so that it can pass through DataFusion's planner.
#[doc(hidden)]
pub fn fail(error: impl std::error::Error + Send + Sync + 'static) -> DataFusionError {
    DataFusionError::External(Box::new(error))
}

/// Returns the error for an expression that would evaluate one RANDOM or UUID call twice.
#[doc(hidden)]
pub fn nondeterministic_twice(span: Span) -> SqlError {
    unsupported(span, "RANDOM or UUID is not supported in an expression that evaluates it twice")
        .with_help("compute it as a column of a subquery first")
}

/// Creates an [`Unsupported`](SqlErrorCode::Unsupported) error.
#[doc(hidden)]
pub fn unsupported(span: Span, message: impl Into<String>) -> SqlError {
    SqlError::at(SqlErrorCode::Unsupported, span, message)
}

/// Returns the error for a new variant of a `non_exhaustive` statement that a later phase does not know.
#[doc(hidden)]
pub fn unplanned() -> SqlError {
    SqlError::at(SqlErrorCode::Internal, Span::empty(), "the planner does not know this statement")
}

/// Converts DataFusion's span to sqlparser's.
#[doc(hidden)]
pub fn span_from(span: &datafusion::common::Span) -> Span {
    let start = Location::new(span.start.line, span.start.column);
    Span::new(start, Location::new(span.end.line, span.end.column))
}

/// Formats a count with its noun, such as `1 column` or `2 columns`.
#[doc(hidden)]
pub fn counted(count: usize, thing: &str) -> String {
    let plural = if count == 1 { "" } else { "s" };
    format!("{count} {thing}{plural}")
}

/// Returns the candidate that is most similar to `name`, if any is close enough.
#[doc(hidden)]
pub fn suggest<'a>(name: &str, candidates: impl IntoIterator<Item = &'a str>) -> Option<&'a str> {
    let wanted = name.to_lowercase();
    candidates
        .into_iter()
        .map(|candidate| (strsim::jaro_winkler(&wanted, &candidate.to_lowercase()), candidate))
        .filter(|(similarity, _)| *similarity > 0.8)
        .max_by(|a, b| a.0.total_cmp(&b.0))
        .map(|(_, candidate)| candidate)
}
