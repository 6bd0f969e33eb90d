//! Reads options and tracks which were used, so that the rest can be rejected.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::str::FromStr;
use std::time::Duration;

use crate::connector::options::{OptionError, OptionResult, option};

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

    /// Returns an option as text.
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

    /// Returns an option as a length of time, written as Flink writes it: `10 s`, `1 d`.
    pub(super) fn duration(&self, key: &str) -> OptionResult<Option<Duration>> {
        let Some(text) = self.text(key) else { return Ok(None) };
        parse_duration(text).map(Some).ok_or_else(|| {
            OptionError::invalid_value(key, text, "a duration such as '10 s' or '1 d'")
        })
    }

    /// Rejects the first option that was never read.
    pub(super) fn finish(self) -> OptionResult<()> {
        let asked = self.asked.into_inner();
        match self.options.keys().find(|key| !asked.contains(*key)) {
            None => Ok(()),
            Some(unknown) => Err(OptionError::unknown_key("datagen", unknown, " for this table")),
        }
    }
}

fn parse_duration(text: &str) -> Option<Duration> {
    let text = text.trim();
    let unit_at = text.find(|c: char| !c.is_ascii_digit()).unwrap_or(text.len());
    let (number, unit) = text.split_at(unit_at);
    let unit_ms = match unit.trim().to_ascii_lowercase().as_str() {
        "" | "ms" | "milli" | "millis" | "millisecond" | "milliseconds" => 1,
        "s" | "sec" | "secs" | "second" | "seconds" => 1000,
        "m" | "min" | "mins" | "minute" | "minutes" => 60_000,
        "h" | "hour" | "hours" => 3_600_000,
        "d" | "day" | "days" => 86_400_000,
        _ => return None,
    };
    number.parse::<u64>().ok()?.checked_mul(unit_ms).map(Duration::from_millis)
}
