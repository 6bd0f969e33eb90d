//! The options that every source or every sink takes. The planner and the tasks interpret them.

use std::collections::BTreeMap;
use std::num::NonZeroUsize;

use crate::connector::details::{DEAD_LETTER_TABLE, ON_ERROR};
use crate::option::{OptionResult, OptionSpec, OptionType, Options};

/// The option that lets a quiet split stop holding back the watermark.
pub const IDLE_TIMEOUT: OptionSpec = OptionSpec::new(
    "scan.watermark.idle-timeout",
    OptionType::Duration,
    "A split that has had no rows for this long does not hold back the watermark.",
);

/// The option that names the sources whose watermarks are aligned.
pub const ALIGNMENT_GROUP: OptionSpec = OptionSpec::new(
    "scan.watermark.alignment.group",
    OptionType::String,
    "The sources of a job that have the same group keep their watermarks together.",
);

/// The option that limits how far a split may run ahead of its alignment group.
pub const ALIGNMENT_MAX_DRIFT: OptionSpec = OptionSpec::new(
    "scan.watermark.alignment.max-drift",
    OptionType::Duration,
    "A split pauses if its watermark is this far ahead of the lowest one in its group.",
);

/// The option that says how often aligned sources compare their watermarks.
pub const ALIGNMENT_UPDATE_INTERVAL: OptionSpec = OptionSpec::new(
    "scan.watermark.alignment.update-interval",
    OptionType::Duration,
    "How often the sources of a group compare their watermarks.",
)
.or("1 s");

/// Flink's option that says when watermarks are emitted.
pub const EMIT_STRATEGY: OptionSpec = OptionSpec::new(
    "scan.watermark.emit.strategy",
    OptionType::Choice(&["on-periodic", "on-event"]),
    "Accepted for Flink's table definitions. It has no effect.",
);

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

/// The options of every table that can be read.
pub const SOURCE_OPTIONS: &[OptionSpec] = &[
    ON_ERROR,
    DEAD_LETTER_TABLE,
    SCAN_PARALLELISM,
    IDLE_TIMEOUT,
    ALIGNMENT_GROUP,
    ALIGNMENT_MAX_DRIFT,
    ALIGNMENT_UPDATE_INTERVAL,
    EMIT_STRATEGY,
];

/// The options of every table that can be written.
pub const SINK_OPTIONS: &[OptionSpec] = &[SINK_PARALLELISM];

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
    let options = Options::new(values);
    SOURCE_OPTIONS.iter().chain(SINK_OPTIONS).try_for_each(|option| options.check(option))
}
