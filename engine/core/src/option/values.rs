//! Reads the values of declared options.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::{self, Debug, Display};
use std::num::NonZeroU64;
use std::str::FromStr;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use rainstorm_base::units::{parse_duration, parse_size};

use super::{OptionError, OptionResult, OptionSpec, OptionSubject, OptionType, suggest};
use crate::sync::lock;

/// The options of a table, or those under one prefix. Errors name the whole key.
#[derive(Clone, Default)]
pub struct Options {
    values: Arc<BTreeMap<String, String>>,
    prefix: String,
    /// The text that replaces the `*` in declared keys.
    name: Option<String>,
    /// The keys whose values have been read.
    read: Arc<Mutex<BTreeSet<String>>>,
}

// Written by hand because values may be passwords.
impl Debug for Options {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_list().entries(self.iter().map(|(key, _)| key)).finish()
    }
}

impl Options {
    /// Wraps the WITH options of a table.
    #[must_use]
    pub fn new(values: &BTreeMap<String, String>) -> Self {
        Self { values: Arc::new(values.clone()), ..Self::default() }
    }

    /// Returns the options whose keys begin with `prefix`, such as `value.json.`.
    #[must_use]
    pub fn under(&self, prefix: &str) -> Self {
        Self { prefix: self.whole_key(prefix), ..self.clone() }
    }

    /// Returns the options in whose declared keys `*` stands for `name`, as in `fields.*.min`.
    #[doc(hidden)]
    #[must_use]
    pub fn for_name(&self, name: &str) -> Self {
        Self { name: Some(name.to_owned()), ..self.clone() }
    }

    /// Returns the table's keys whose values were not read, under any prefix or name.
    #[doc(hidden)]
    #[must_use]
    pub fn unread(&self) -> Vec<&str> {
        let read = lock(&self.read);
        self.values.keys().map(String::as_str).filter(|key| !read.contains(*key)).collect()
    }

    /// Returns all options of the table, whatever the prefix.
    #[must_use]
    pub fn of_table(&self) -> &BTreeMap<String, String> {
        &self.values
    }

    /// Returns the keys without the prefix, and their values.
    pub fn iter(&self) -> impl Iterator<Item = (&str, &str)> {
        let all = self.values.iter();
        all.filter_map(|(key, value)| Some((key.strip_prefix(&self.prefix)?, value.as_str())))
    }

    /// Returns a key as the user writes it.
    #[must_use]
    pub fn whole_key(&self, key: &str) -> String {
        let named = self.name.as_ref().map(|name| key.replacen('*', name, 1));
        format!("{}{}", self.prefix, named.as_deref().unwrap_or(key))
    }

    /// Returns whether the table sets the option.
    #[must_use]
    pub fn is_set(&self, option: &OptionSpec) -> bool {
        self.values.contains_key(&self.whole_key(option.key))
    }

    /// Returns the option's value, or else its default.
    #[must_use]
    pub fn string(&self, option: &OptionSpec) -> Option<&str> {
        let key = self.whole_key(option.key);
        let Some(value) = self.values.get(&key) else { return option.default };
        lock(&self.read).insert(key);
        Some(value.as_str())
    }

    /// Returns the value of an option that must be set.
    ///
    /// # Errors
    /// If it is not set. `owner` says who needs it, as in `connector 'kafka'`.
    pub fn required(&self, option: &OptionSpec, owner: &str) -> OptionResult<&str> {
        self.string(option).ok_or_else(|| {
            let key = self.whole_key(option.key);
            let message = format!("{owner} needs the option '{key}'");
            OptionError::new(OptionSubject::MissingKey(key), message)
        })
    }

    /// Returns a boolean option. Without a value or a default it is false.
    ///
    /// # Errors
    /// If the value is neither `true` nor `false`.
    pub fn boolean(&self, option: &OptionSpec) -> OptionResult<bool> {
        let parse = |text: &str| text.to_ascii_lowercase().parse().ok();
        Ok(self.parsed(option, "true or false", parse)?.unwrap_or(false))
    }

    /// Returns an integer option.
    ///
    /// # Errors
    /// If the value is not an integer in the range of `T`.
    pub fn integer<T: FromStr>(&self, option: &OptionSpec) -> OptionResult<Option<T>> {
        self.value(option, "an integer")
    }

    /// Returns a positive integer.
    ///
    /// # Errors
    /// If the value is not one.
    #[doc(hidden)]
    pub fn positive(&self, option: &OptionSpec) -> OptionResult<Option<u64>> {
        Ok(self.value(option, "a positive integer")?.map(NonZeroU64::get))
    }

    /// Returns an option that its type parses.
    ///
    /// # Errors
    /// If the value is not a `T`. `expected` describes the valid values.
    #[doc(hidden)]
    pub fn value<T: FromStr>(
        &self,
        option: &OptionSpec,
        expected: &str,
    ) -> OptionResult<Option<T>> {
        self.parsed(option, expected, |text| text.parse().ok())
    }

    /// Returns a duration. A number without a unit is in milliseconds, as in Flink.
    ///
    /// # Errors
    /// If the value is not a duration.
    pub fn duration(&self, option: &OptionSpec) -> OptionResult<Option<Duration>> {
        let parse = |text: &str| {
            text.parse().ok().map(Duration::from_millis).or_else(|| parse_duration(text))
        };
        self.parsed(option, "a duration, such as '30 s'", parse)
    }

    /// Returns a number of bytes.
    ///
    /// # Errors
    /// If the value is not a size.
    pub fn size(&self, option: &OptionSpec) -> OptionResult<Option<u64>> {
        self.parsed(option, "a size, such as '64 MB'", parse_size)
    }

    /// Returns the non-empty items of a list.
    #[must_use]
    pub fn list(&self, option: &OptionSpec) -> Vec<&str> {
        let items = self.string(option).unwrap_or_default().split(';');
        items.map(str::trim).filter(|item| !item.is_empty()).collect()
    }

    /// Returns the chosen word, spelled as in the declaration.
    ///
    /// # Errors
    /// If the value is not among the choices.
    pub fn choice(&self, option: &OptionSpec) -> OptionResult<Option<&'static str>> {
        let choices = if let OptionType::Choice(choices) = option.kind { choices } else { &[] };
        let parse = |text: &str| choices.iter().copied().find(|it| it.eq_ignore_ascii_case(text));
        self.parsed(option, &format!("one of {}", choices.join(", ")), parse).map_err(|error| {
            let written = self.string(option).unwrap_or_default();
            error.with_suggestion(suggest(written, choices.iter().copied()))
        })
    }

    /// Checks that an option's value has the declared type.
    ///
    /// # Errors
    /// If it does not.
    pub fn check(&self, option: &OptionSpec) -> OptionResult<()> {
        match option.kind {
            OptionType::Boolean => self.boolean(option).map(drop),
            OptionType::Integer => self.integer::<i128>(option).map(drop),
            OptionType::Duration => self.duration(option).map(drop),
            OptionType::Size => self.size(option).map(drop),
            OptionType::Choice(_) => self.choice(option).map(drop),
            OptionType::String | OptionType::List | OptionType::Path => Ok(()),
        }
    }

    /// Returns an option that `parse` converts. It gets the value without surrounding spaces.
    ///
    /// # Errors
    /// If `parse` returns `None`. `expected` describes the valid values.
    pub fn parsed<T>(
        &self,
        option: &OptionSpec,
        expected: &str,
        parse: impl FnOnce(&str) -> Option<T>,
    ) -> OptionResult<Option<T>> {
        let Some(text) = self.string(option) else { return Ok(None) };
        parse(text.trim()).map(Some).ok_or_else(|| self.invalid(option, expected))
    }

    /// Reports that the option's value is not what is `expected`. A secret value is left out.
    #[must_use]
    pub fn invalid(&self, option: &OptionSpec, expected: &str) -> OptionError {
        let key = self.whole_key(option.key);
        match self.string(option).filter(|_| !option.is_secret) {
            Some(value) => OptionError::invalid_value(&key, value, expected),
            None => OptionError::about(&key, format_args!("is invalid: expected {expected}")),
        }
    }

    /// Reports a problem with the option. The message continues after the option's name.
    #[must_use]
    pub fn error(&self, option: &OptionSpec, problem: impl Display) -> OptionError {
        OptionError::about(&self.whole_key(option.key), problem)
    }
}
