//! The error that says which option or column of a table is invalid.

use std::fmt::{self, Display};

use crate::Error;

/// The result of checking a table's options and columns.
pub type OptionResult<T> = Result<T, OptionError>;

/// The part of a table definition that an [`OptionError`] is about.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum OptionSubject {
    /// An option that the connector does not know.
    UnknownKey(String),
    /// The key of an option whose value is invalid or conflicts with another option.
    Value(String),
    /// A required option that is missing.
    MissingKey(String),
    /// A column that the connector or its format does not support.
    Column(String),
    /// The choice of connector, or the definition as a whole.
    Connector,
}

/// The reason why a connector rejects a table definition.
///
/// It converts into [`Error::Invalid`], or into the [`Error`] that it was made from.
#[derive(Debug, Clone)]
pub struct OptionError {
    /// The message, without the suggestion.
    pub message: String,
    /// The part of the definition that the message is about.
    pub subject: OptionSubject,
    /// The known name that is closest to a misspelled one.
    pub suggestion: Option<String>,
    original: Option<Box<Error>>,
}

impl OptionError {
    /// Creates an error about a part of the definition.
    pub fn new(subject: OptionSubject, message: impl Into<String>) -> Self {
        Self { message: message.into(), subject, suggestion: None, original: None }
    }

    /// Reports a value that is not what the option `key` accepts.
    pub fn invalid_value(key: &str, value: impl Display, expected: &str) -> Self {
        Self::about(key, format_args!("= '{value}': expected {expected}"))
    }

    /// Reports a problem with the option `key`. The message continues after the option's name.
    pub fn about(key: &str, problem: impl Display) -> Self {
        Self::new(OptionSubject::Value(key.to_owned()), format!("option '{key}' {problem}"))
    }

    /// Reports a required option that is not set.
    pub fn missing_key(connector: &str, key: &str) -> Self {
        let message = format!("connector '{connector}' needs the option '{key}'");
        Self::new(OptionSubject::MissingKey(key.to_owned()), message)
    }

    /// Reports an unknown option. `detail` is appended to the message.
    pub fn unknown_key(connector: &str, key: &str, detail: impl Display) -> Self {
        let message = format!("connector '{connector}' has no option '{key}'{detail}");
        Self::new(OptionSubject::UnknownKey(key.to_owned()), message)
    }

    /// Attributes an error to a column.
    pub fn of_column(name: &str, error: Error) -> Self {
        Self { subject: OptionSubject::Column(name.to_owned()), ..error.into() }
    }

    /// Adds the known name that the user may have meant.
    #[must_use]
    pub fn with_suggestion(self, name: Option<&str>) -> Self {
        Self { suggestion: name.map(str::to_owned), ..self }
    }
}

impl Display for OptionError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.message)?;
        self.suggestion.iter().try_for_each(|name| write!(f, "; did you mean '{name}'?"))
    }
}

impl std::error::Error for OptionError {}

impl From<Error> for OptionError {
    fn from(error: Error) -> Self {
        let plain = Self::new(OptionSubject::Connector, error.to_string());
        Self { original: Some(Box::new(error)), ..plain }
    }
}

impl From<OptionError> for Error {
    fn from(error: OptionError) -> Self {
        match error.original {
            Some(original) => *original,
            None => Self::Invalid(error.to_string()),
        }
    }
}

/// Returns the candidate that is most similar to `name`, if any is similar enough.
pub fn suggest<'a>(name: &str, candidates: impl Iterator<Item = &'a str>) -> Option<&'a str> {
    const SIMILARITY_MIN: f64 = 0.75;
    candidates
        .map(|candidate| (strsim::jaro_winkler(&name.to_lowercase(), candidate), candidate))
        .filter(|(similarity, _)| *similarity >= SIMILARITY_MIN)
        .max_by(|a, b| a.0.total_cmp(&b.0))
        .map(|(_, candidate)| candidate)
}
