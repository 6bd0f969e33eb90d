//! The definition of a Python function, which the catalog and job graphs have.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::option::{
    OptionError, OptionResult, OptionSpec, OptionSubject, OptionType, Options, suggest,
};

/// The option with the name of the callable.
pub const HANDLER: OptionSpec = OptionSpec::new(
    "handler",
    OptionType::String,
    "The callable in the code, if it has another name.",
);
/// The option that passes whole columns.
pub const VECTORIZED: OptionSpec =
    OptionSpec::new("vectorized", OptionType::Boolean, "Whether it takes and returns arrays.")
        .or("false");
/// The option that bounds the calls of a coroutine function.
pub const CONCURRENCY: OptionSpec =
    OptionSpec::new("concurrency", OptionType::Integer, "The open calls of a task.").or("16");
/// The option that bounds the time of a call.
pub const TIMEOUT: OptionSpec =
    OptionSpec::new("timeout", OptionType::Duration, "How long one call may take.").or("1 min");
/// The option that bounds the memory of a process.
pub const MEMORY_LIMIT: OptionSpec =
    OptionSpec::new("memory-limit", OptionType::Size, "The memory of one process.").or("2 GB");
/// The option with the table for the rows on which the function raises an exception.
pub const DEAD_LETTERS: OptionSpec =
    OptionSpec::new("dead-letter.table", OptionType::String, "The table for rows that fail.");
const OPTIONS: [OptionSpec; 6] =
    [HANDLER, VECTORIZED, CONCURRENCY, TIMEOUT, MEMORY_LIMIT, DEAD_LETTERS];
/// Begins the options that set variables of the environment.
const VARIABLE: &str = "env.";

/// A function in Python, without its types.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct PythonFunction {
    /// Its name in SQL.
    pub name: String,
    /// The names of its parameters.
    pub parameters: Vec<String>,
    /// The columns of a table function, which returns an array of its rows. Otherwise it is empty.
    pub columns: Vec<String>,
    /// A program, or the dotted name of a callable in a module.
    pub code: String,
    /// Whether equal arguments give equal results.
    pub is_deterministic: bool,
    /// Whether its result is NULL, without a call, if an argument is.
    pub is_strict: bool,
    /// The options after WITH.
    pub options: BTreeMap<String, String>,
}

impl PythonFunction {
    /// Checks an option by itself.
    ///
    /// # Errors
    /// If it is unknown or invalid.
    pub fn check_option(key: &str, value: &str) -> OptionResult<()> {
        if let Some(name) = key.strip_prefix(VARIABLE) {
            let is_name =
                !name.is_empty() && name.bytes().all(|it| it.is_ascii_alphanumeric() || it == b'_');
            return is_name
                .then_some(())
                .ok_or_else(|| OptionError::about(key, "must name a variable"));
        }
        let option = OPTIONS.iter().find(|option| option.key == key).ok_or_else(|| {
            let subject = OptionSubject::UnknownKey(key.to_owned());
            OptionError::new(subject, format!("a Python function has no option '{key}'"))
                .with_suggestion(suggest(key, OPTIONS.iter().map(|option| option.key)))
        })?;
        let options = Options::new(&[(key.to_owned(), value.to_owned())].into());
        let is_zero = match option.kind {
            OptionType::Integer => options.positive(option).map(|_| false)?,
            OptionType::Duration => options.duration(option)?.is_some_and(|it| it.is_zero()),
            OptionType::Size => options.size(option)? == Some(0),
            _ => options.check(option).map(|()| false)?,
        };
        if is_zero { Err(options.invalid(option, "more than 0")) } else { Ok(()) }
    }

    /// Returns the variables of its environment. Their values may have references.
    pub fn variables(&self) -> impl Iterator<Item = (&str, &str)> {
        self.options
            .iter()
            .filter_map(|(key, value)| Some((key.strip_prefix(VARIABLE)?, value.as_str())))
    }

    /// Returns the name of the table for the rows on which it raises an exception.
    #[must_use]
    pub fn dead_letter_table(&self) -> Option<&str> {
        self.options.get(DEAD_LETTERS.key).map(String::as_str)
    }
}
