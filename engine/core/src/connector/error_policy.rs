//! What a table's options say about the rows that its source rejects.

use std::collections::BTreeMap;

use super::details::{DEAD_LETTER_TABLE, ON_ERROR};
use crate::option::{OptionError, OptionResult, OptionSubject, Options};
use crate::semantics::Dialect;

/// The last part of the keys of Flink's options that skip malformed input.
const IGNORE_PARSE_ERRORS: &str = ".ignore-parse-errors";

/// What happens to the rows of a table that are malformed or fail in a computed column.
///
/// The task applies the policy. A reader needs it only to replace invalid fields with NULL, or to
/// fail early on input that it cannot finish reading.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct ErrorPolicy {
    skips_malformed: bool,
    skips_failing: bool,
    nulls_invalid_fields: bool,
    dead_letter_table: Option<String>,
}

impl ErrorPolicy {
    /// Reads `on-error`, `dead-letter.table` and each `FORMAT.ignore-parse-errors`, under any
    /// prefix, from all options of a table.
    ///
    /// # Errors
    /// If a value is invalid, or if the options contradict each other.
    pub fn of(table: &BTreeMap<String, String>) -> OptionResult<Self> {
        let options = Options::new(table);
        let action = options.choice(&ON_ERROR)?.filter(|_| options.is_set(&ON_ERROR));
        let ignores = ignores_parse_errors(table)?;
        let dead_letter_table = options.string(&DEAD_LETTER_TABLE).map(str::to_owned);
        let contradiction = |other: &str| {
            let message = format!("options 'on-error' and '{other}' contradict each other");
            Err(OptionError::new(OptionSubject::Connector, message))
        };
        match (action, ignores) {
            (Some("fail"), Some(true)) | (Some("skip" | "null"), Some(false)) => {
                return contradiction("ignore-parse-errors");
            }
            (Some("fail"), _) if dead_letter_table.is_some() => {
                return contradiction(DEAD_LETTER_TABLE.key);
            }
            _ => {}
        }
        let skips_failing = matches!(action, Some("skip" | "null")) || dead_letter_table.is_some();
        let is_flink = super::options::dialect_of(table) == Dialect::Flink;
        Ok(Self {
            skips_malformed: skips_failing || ignores == Some(true),
            skips_failing,
            nulls_invalid_fields: match action {
                Some(action) => action == "null",
                None => is_flink && ignores == Some(true) && dead_letter_table.is_none(),
            },
            dead_letter_table,
        })
    }

    /// Returns whether malformed input fails the job.
    #[must_use]
    pub fn fails(&self) -> bool {
        !self.skips_malformed
    }

    /// Returns whether a row that fails in a computed column is rejected, and the job continues.
    /// `ignore-parse-errors` alone does not cover such rows, as in Flink.
    #[must_use]
    pub fn skips_failing_rows(&self) -> bool {
        self.skips_failing
    }

    /// Returns whether an invalid field becomes NULL, and its row is accepted.
    #[must_use]
    pub fn nulls_invalid_fields(&self) -> bool {
        self.nulls_invalid_fields
    }

    /// Returns the name of the table that receives the rejected rows.
    #[must_use]
    pub fn dead_letter_table(&self) -> Option<&str> {
        self.dead_letter_table.as_deref()
    }
}

/// Returns whether any format of the table ignores parse errors, or `None` if none has the option.
fn ignores_parse_errors(table: &BTreeMap<String, String>) -> OptionResult<Option<bool>> {
    let mut ignores = None;
    for (key, value) in table.iter().filter(|(key, _)| key.ends_with(IGNORE_PARSE_ERRORS)) {
        let parsed = value.trim().to_ascii_lowercase().parse::<bool>();
        let parsed = parsed.map_err(|_| OptionError::invalid_value(key, value, "true or false"))?;
        ignores = ignores.max(Some(parsed));
    }
    Ok(ignores)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn policy(options: &[(&str, &str)]) -> OptionResult<ErrorPolicy> {
        let options = options.iter().map(|(key, value)| ((*key).to_owned(), (*value).to_owned()));
        ErrorPolicy::of(&options.collect())
    }

    #[test]
    fn ignoring_parse_errors_under_any_prefix_covers_only_malformed_input() {
        assert!(policy(&[]).unwrap().fails());
        let ignoring = policy(&[("value.json.ignore-parse-errors", "TRUE")]).unwrap();
        assert!(!ignoring.fails() && !ignoring.skips_failing_rows());
        assert!(policy(&[("on-error", "skip")]).unwrap().skips_failing_rows());
    }

    #[test]
    fn a_dead_letter_table_contradicts_failing() {
        assert!(policy(&[("dead-letter.table", "d")]).unwrap().skips_failing_rows());
        let both = policy(&[("dead-letter.table", "d"), ("on-error", "fail")]);
        assert_eq!(
            both.unwrap_err().message,
            "options 'on-error' and 'dead-letter.table' contradict each other"
        );
    }
}
