//! Reads options and tracks which were used, so that the rest can be rejected.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::str::FromStr;
use std::time::Duration;

use crate::connector::options::{OptionError, OptionResult, is_for_others, option, parse_millis};

/// The options of a table, and the keys that have been read.
#[derive(Debug)]
pub(super) struct Options<'a> {
    options: &'a BTreeMap<String, String>,
    asked: RefCell<BTreeSet<String>>,
}

impl<'a> Options<'a> {
    pub(super) fn new(options: &'a BTreeMap<String, String>) -> Self {
        Self { options, asked: RefCell::default() }
    }

    /// Returns an option as a string.
    pub(super) fn text(&self, key: &str) -> Option<&'a str> {
        self.asked.borrow_mut().insert(key.to_owned());
        self.options.get(key).map(String::as_str)
    }

    /// Returns an option as a number.
    pub(super) fn number<T: FromStr>(&self, key: &str, expected: &str) -> OptionResult<Option<T>> {
        self.text(key);
        option(self.options, key, expected)
    }

    /// Returns an option as a positive integer.
    pub(super) fn positive(&self, key: &str) -> OptionResult<Option<u64>> {
        const EXPECTED: &str = "a positive integer";
        match self.number(key, EXPECTED)? {
            Some(0) => Err(OptionError::invalid_value(key, 0, EXPECTED)),
            number => Ok(number),
        }
    }

    /// Returns an option as a duration in Flink's syntax: `10 s`, `1 d`.
    pub(super) fn duration(&self, key: &str) -> OptionResult<Option<Duration>> {
        let Some(text) = self.text(key) else { return Ok(None) };
        parse_millis(text).map(Some).ok_or_else(|| {
            OptionError::invalid_value(key, text, "a duration such as '10 s' or '1 d'")
        })
    }

    /// Rejects the first option that was never read.
    pub(super) fn finish(self) -> OptionResult<()> {
        let asked = self.asked.into_inner();
        match self.options.keys().find(|key| !is_for_others(key) && !asked.contains(*key)) {
            None => Ok(()),
            Some(unknown) => Err(OptionError::unknown_key("datagen", unknown, " for this table")),
        }
    }
}
