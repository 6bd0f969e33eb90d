//! The options that every source or every sink takes. The planner and the tasks interpret them.

use std::collections::BTreeMap;
use std::num::NonZeroUsize;

use super::watermark::{
    ALIGNMENT_GROUP, ALIGNMENT_MAX_DRIFT, ALIGNMENT_UPDATE_INTERVAL, EMIT_STRATEGY, IDLE_ADVANCE,
    IDLE_TIMEOUT, WATERMARK_MINIMUM, WatermarkOptions,
};
use crate::connector::details::{DEAD_LETTER_TABLE, ON_ERROR};
use crate::option::{OptionResult, OptionSpec, OptionType, Options};

/// The option with the number of subtasks that read a table.
pub const SCAN_PARALLELISM: OptionSpec = OptionSpec::new(
    "scan.parallelism",
    OptionType::Integer,
    "The number of tasks that read the table in a streaming job, instead of the job's parallelism.",
);

/// The option with the number of subtasks that write a table.
pub const SINK_PARALLELISM: OptionSpec = OptionSpec::new(
    "sink.parallelism",
    OptionType::Integer,
    "The number of tasks that write the table, instead of the parallelism of its input.",
);

/// The option that selects the changes that a table gets.
pub const SINK_CHANGES: OptionSpec = OptionSpec::new(
    "sink.changes",
    OptionType::Choice(&["all", "net"]),
    "With `net`, the table gets only the net changes of each checkpoint. That is the default for \
     webhooks and CREATE SINK.",
);

/// The options of every table that can be read.
pub const SOURCE_OPTIONS: &[OptionSpec] = &[
    ON_ERROR,
    DEAD_LETTER_TABLE,
    SCAN_PARALLELISM,
    IDLE_TIMEOUT,
    IDLE_ADVANCE,
    WATERMARK_MINIMUM,
    ALIGNMENT_GROUP,
    ALIGNMENT_MAX_DRIFT,
    ALIGNMENT_UPDATE_INTERVAL,
    EMIT_STRATEGY,
];

/// The options of every table that can be written.
pub const SINK_OPTIONS: &[OptionSpec] = &[SINK_PARALLELISM, SINK_CHANGES];

/// Returns whether every source or every sink takes an option.
pub(in crate::connector) fn is_generic(key: &str) -> bool {
    SOURCE_OPTIONS.iter().chain(SINK_OPTIONS).any(|option| option.matches(key))
}

/// Returns the value of [`SCAN_PARALLELISM`] or [`SINK_PARALLELISM`].
///
/// # Errors
/// If it is not a positive integer.
pub fn parallelism_of(
    options: &BTreeMap<String, String>,
    option: &OptionSpec,
) -> OptionResult<Option<usize>> {
    let parse = |text: &str| text.parse().ok().map(NonZeroUsize::get);
    Options::new(options).parsed(option, "a positive integer", parse)
}

/// Checks the values of the options that every source or every sink takes.
pub(in crate::connector) fn check_generic(values: &BTreeMap<String, String>) -> OptionResult<()> {
    parallelism_of(values, &SCAN_PARALLELISM)?;
    parallelism_of(values, &SINK_PARALLELISM)?;
    WatermarkOptions::of(values)?;
    let options = Options::new(values);
    SOURCE_OPTIONS.iter().chain(SINK_OPTIONS).try_for_each(|option| options.check(option))
}
