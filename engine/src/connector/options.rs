//! Parsing of table options, and the error that says which option or column is invalid.

use std::collections::BTreeMap;
use std::fmt::{self, Display};
use std::str::FromStr;
use std::time::Duration;

use rainstorm_base::units::parse_duration;

use crate::Error;
use crate::semantics::Dialect;

/// The result of checking a table's options and columns.
pub(super) type OptionResult<T> = Result<T, OptionError>;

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
    pub(super) fn new(subject: OptionSubject, message: impl Into<String>) -> Self {
        Self { message: message.into(), subject, suggestion: None, original: None }
    }

    /// Reports a value that is not what the option `key` accepts.
    pub(super) fn invalid_value(key: &str, value: impl Display, expected: &str) -> Self {
        Self::about(key, format_args!("= '{value}': expected {expected}"))
    }

    /// Reports a problem with the option `key`. The message continues after the option's name.
    pub(super) fn about(key: &str, problem: impl Display) -> Self {
        Self::new(OptionSubject::Value(key.to_owned()), format!("option '{key}' {problem}"))
    }

    pub(super) fn missing_key(connector: &str, key: &str) -> Self {
        let message = format!("connector '{connector}' needs the option '{key}'");
        Self::new(OptionSubject::MissingKey(key.to_owned()), message)
    }

    /// Reports an unknown option. `detail` is appended to the message.
    pub(super) fn unknown_key(connector: &str, key: &str, detail: impl Display) -> Self {
        let message = format!("connector '{connector}' has no option '{key}'{detail}");
        Self::new(OptionSubject::UnknownKey(key.to_owned()), message)
    }

    /// Attributes an error to a column.
    pub(super) fn of_column(name: &str, error: Error) -> Self {
        Self { subject: OptionSubject::Column(name.to_owned()), ..error.into() }
    }

    pub(super) fn with_suggestion(self, name: Option<&str>) -> Self {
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

/// Parses the option `key`, if it is set. `expected` describes valid values for the error.
pub(super) fn option<T: FromStr>(
    options: &BTreeMap<String, String>,
    key: &str,
    expected: &str,
) -> OptionResult<Option<T>> {
    let Some(text) = options.get(key) else { return Ok(None) };
    text.trim().parse().map(Some).map_err(|_| OptionError::invalid_value(key, text, expected))
}

/// Parses a duration such as `30 s`. Connectors count in milliseconds, so a duration with a
/// fraction of a millisecond is invalid.
pub(super) fn parse_millis(text: &str) -> Option<Duration> {
    parse_duration(text).filter(|duration| duration.subsec_nanos().is_multiple_of(1_000_000))
}

/// The option with a table's dialect, which every connector accepts. The planner sets it for a
/// table that is created in another dialect than the default.
pub const DIALECT: &str = "sql-dialect";

/// The option with which the planner asks for the position of each row, in the table's last three
/// columns. See [`ORDER_COLUMNS`](super::filesystem::ORDER_COLUMNS).
pub const POSITIONS: &str = "order columns";

/// Returns whether a connector accepts [`POSITIONS`].
#[must_use]
pub fn supplies_positions(connector: &str) -> bool {
    matches!(connector, "filesystem" | "values")
}

/// Returns whether a table ends with the columns that order its rows, as upsert tables do.
pub(crate) fn has_order_columns(options: &BTreeMap<String, String>) -> bool {
    let mode = options.get(crate::graph::CHANGELOG_MODE_OPTION);
    options.contains_key(POSITIONS) || mode.is_some_and(|mode| mode.eq_ignore_ascii_case("upsert"))
}

/// Returns the dialect of a table, which decides the defaults of its other options.
#[must_use]
pub fn dialect_of(options: &BTreeMap<String, String>) -> Dialect {
    options.get(DIALECT).and_then(|name| Dialect::named(name)).unwrap_or_default()
}

/// Rejects the first option that is not among `known`.
pub(super) fn check_keys(
    connector: &str,
    options: &BTreeMap<String, String>,
    known: &[&str],
) -> OptionResult<()> {
    let Some(key) = options.keys().find(|key| *key != DIALECT && !known.contains(&key.as_str()))
    else {
        return Ok(());
    };
    Err(OptionError::unknown_key(connector, key, format_args!(", only {}", known.join(", "))))
}

/// Returns the candidate that is most similar to `name`, if any is similar enough.
pub(super) fn suggest<'a>(
    name: &str,
    candidates: impl Iterator<Item = &'a str>,
) -> Option<&'a str> {
    const SIMILARITY_MIN: f64 = 0.75;
    candidates
        .map(|candidate| (strsim::jaro_winkler(&name.to_lowercase(), candidate), candidate))
        .filter(|(similarity, _)| *similarity >= SIMILARITY_MIN)
        .max_by(|a, b| a.0.total_cmp(&b.0))
        .map(|(_, candidate)| candidate)
}
