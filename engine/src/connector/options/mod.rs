//! The options that the planner sets, and parsing of table options.

use std::collections::BTreeMap;
use std::str::FromStr;
use std::time::Duration;

use rainstorm_base::units::parse_duration;

pub(super) use crate::option::{OptionError, OptionResult, OptionSubject, suggest};
use crate::semantics::Dialect;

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
