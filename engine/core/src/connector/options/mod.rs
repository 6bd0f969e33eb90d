//! The options that several connectors share, and parsing of table options.

mod generic;
mod watermark;

use std::collections::BTreeMap;
use std::time::Duration;

use rainstorm_base::units::parse_duration;

pub use self::generic::{
    SCAN_PARALLELISM, SINK_CHANGES, SINK_OPTIONS, SINK_PARALLELISM, SOURCE_OPTIONS, parallelism_of,
};
pub(super) use self::generic::{check_generic, is_generic};
pub use self::watermark::{
    ALIGNMENT_GROUP, ALIGNMENT_MAX_DRIFT, ALIGNMENT_UPDATE_INTERVAL, EMIT_STRATEGY, IDLE_TIMEOUT,
};
pub use self::watermark::{WATERMARK_MINIMUM, WATERMARK_OPTION_PREFIX, WatermarkOptions};
use crate::graph::ScanRequest;
pub use crate::option::{DIALECT, dialect_of};
pub use crate::option::{OptionError, OptionResult, OptionSubject, suggest};
use crate::option::{OptionSpec, OptionType};

/// Parses a duration such as `30 s`. Connectors count in milliseconds, so a duration with a
/// fraction of a millisecond is invalid.
pub fn parse_millis(text: &str) -> Option<Duration> {
    parse_duration(text).filter(|duration| duration.subsec_nanos().is_multiple_of(1_000_000))
}

/// The option that makes a table a changelog and names the column with the row kinds. The planner
/// interprets it. To the connector it is an ordinary column.
pub const CHANGELOG_COLUMN: &str = "changelog.column";
/// The option that selects the kind of changelog: `all` or `upsert`.
pub const CHANGELOG_MODE: &str = crate::graph::CHANGELOG_MODE_OPTION;
/// Virtual columns that order all rows of a table: the file's rank (BIGINT), its name (STRING), and
/// the position in the file (BIGINT). Files are ranked by commit. Without a commit log they are
/// ranked by name, or by modification time and then name if the table is monitored.
pub const ORDER_COLUMNS: [&str; 3] = ["rank of the file", "name of the file", "place in the file"];

/// Returns whether the planner adds an option to a table's definition.
pub(super) fn is_set_by_planner(key: &str) -> bool {
    key == DIALECT || ScanRequest::is_in_definitions(key)
}

/// Returns whether an option is for the planner or the task, so that a connector may ignore it.
pub fn is_for_others(key: &str) -> bool {
    key == DIALECT || is_generic(key) || ScanRequest::may_have(key)
}

/// The option that makes a table a changelog. To the connector, the column is an ordinary one.
pub const CHANGELOG_COLUMN_OPTION: OptionSpec = OptionSpec::new(
    CHANGELOG_COLUMN,
    OptionType::String,
    "The field that holds the kind of change, which makes the table a changelog.",
);

/// The option that selects the kind of changelog.
pub const CHANGELOG_MODE_OPTION: OptionSpec = OptionSpec::new(
    CHANGELOG_MODE,
    OptionType::Choice(&["all", "upsert"]),
    "With `upsert`, a row of the changelog replaces the row that has its PRIMARY KEY.",
)
.or("all");

/// Returns the keys of the first `N` options.
pub const fn keys_of<const N: usize>(options: &[OptionSpec]) -> [&'static str; N] {
    let (mut keys, mut index) = ([""; N], 0);
    while index < N {
        keys[index] = options[index].key;
        index += 1;
    }
    keys
}

/// Returns whether a table ends with the columns that order its rows, as upsert tables do.
pub fn has_order_columns(options: &BTreeMap<String, String>) -> bool {
    let mode = options.get(CHANGELOG_MODE);
    ScanRequest::of(options).wants_positions
        || mode.is_some_and(|mode| mode.eq_ignore_ascii_case("upsert"))
}

/// Rejects the first option that is not among `known`.
pub fn check_keys(
    connector: &str,
    options: &BTreeMap<String, String>,
    known: &[&str],
) -> OptionResult<()> {
    let Some(key) =
        options.keys().find(|key| !is_for_others(key) && !known.contains(&key.as_str()))
    else {
        return Ok(());
    };
    Err(OptionError::unknown_key(connector, key, format_args!(", only {}", known.join(", "))))
}
