//! What the options of a table say about malformed input.

use crate::option::{OptionSpec, OptionType, Options, dialect_of};
use crate::semantics::Dialect;

/// The option with which a format tolerates malformed input.
pub const IGNORE_PARSE_ERRORS: OptionSpec = OptionSpec::new(
    "ignore-parse-errors",
    OptionType::Boolean,
    "Whether malformed rows are skipped. In the Flink dialect, an invalid field becomes NULL.",
)
.or("false");

fn ignores_parse_errors(options: &Options) -> bool {
    options.boolean(&IGNORE_PARSE_ERRORS).unwrap_or(false)
}

/// Returns whether a job continues after a malformed row, given the options of its format.
#[must_use]
pub fn tolerates_errors(options: &Options) -> bool {
    let table = options.of_table();
    table.get("on-error").is_some_and(|action| !action.trim().eq_ignore_ascii_case("fail"))
        || table.contains_key("dead-letter.table")
        || ignores_parse_errors(options)
}

/// Returns whether an invalid field is NULL, given the options of its format.
#[must_use]
pub fn nulls_misfits(options: &Options) -> bool {
    let table = options.of_table();
    match table.get("on-error") {
        Some(action) => action.trim().eq_ignore_ascii_case("null"),
        None if table.contains_key("dead-letter.table") => false,
        None => dialect_of(table) == Dialect::Flink && ignores_parse_errors(options),
    }
}
