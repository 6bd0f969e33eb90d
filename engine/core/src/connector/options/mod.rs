//! The options that the planner sets, and parsing of table options.

mod generic;
mod watermark;

use std::collections::BTreeMap;
use std::time::Duration;

use rainstorm_base::units::parse_duration;

pub use self::generic::{
    SCAN_PARALLELISM, SINK_OPTIONS, SINK_PARALLELISM, SOURCE_OPTIONS, parallelism_of,
};
pub(super) use self::generic::{check_generic, is_generic};
pub use self::watermark::WatermarkOptions;
pub use self::watermark::{
    ALIGNMENT_GROUP, ALIGNMENT_MAX_DRIFT, ALIGNMENT_UPDATE_INTERVAL, EMIT_STRATEGY, IDLE_TIMEOUT,
};
use super::layout::PRIMARY_KEY;
pub use crate::option::{DIALECT, dialect_of};
pub use crate::option::{OptionError, OptionResult, OptionSubject, suggest};
use crate::option::{OptionSpec, OptionType};

/// Parses a duration such as `30 s`. Connectors count in milliseconds, so a duration with a
/// fraction of a millisecond is invalid.
pub fn parse_millis(text: &str) -> Option<Duration> {
    parse_duration(text).filter(|duration| duration.subsec_nanos().is_multiple_of(1_000_000))
}

/// The option with which the planner asks for the position of each row, in the table's last three
/// columns. See [`ORDER_COLUMNS`](super::filesystem::ORDER_COLUMNS).
pub const POSITIONS: &str = "order columns";

/// The option with which a materialized view follows a table. Its value is the table's
/// [last removal](super::filesystem::feed::History::last_removal). The source fails after another.
pub const LAST_REMOVAL: &str = "last removal";

/// The option that allows NULL in the primary key of a materialized view's table.
pub const NULLABLE_KEY: &str = "nullable key";

/// The option with which the planner reads the lines of a changelog table as upserts, in their
/// order. It replaces `changelog.column`, and has the same value.
pub const AS_UPSERTS: &str = "lines as upserts";

/// The option with which the planner marks the sources of a SELECT, which is never resumed.
pub const IS_TEMPORARY: &str = "is temporary";

/// Returns whether the planner adds an option to a table's definition.
pub(super) fn is_set_by_planner(key: &str) -> bool {
    [DIALECT, POSITIONS, PRIMARY_KEY, crate::graph::EMITS_CHANGES].contains(&key)
        || [LAST_REMOVAL, NULLABLE_KEY, AS_UPSERTS].contains(&key)
}

/// Returns whether an option is for the planner or the task, so that a connector may ignore it.
pub fn is_for_others(key: &str) -> bool {
    // Only the planner's own keys have spaces.
    is_set_by_planner(key) || is_generic(key) || key.contains(' ')
}

/// The option that makes a table a changelog. To the connector, the column is an ordinary one.
pub const CHANGELOG_COLUMN_OPTION: OptionSpec = OptionSpec::new(
    "changelog.column",
    OptionType::String,
    "The field that holds the kind of change, which makes the table a changelog.",
);

/// The option that selects the kind of changelog.
pub const CHANGELOG_MODE_OPTION: OptionSpec = OptionSpec::new(
    crate::graph::CHANGELOG_MODE_OPTION,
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
    let mode = options.get(crate::graph::CHANGELOG_MODE_OPTION);
    options.contains_key(POSITIONS) || mode.is_some_and(|mode| mode.eq_ignore_ascii_case("upsert"))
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
