//! The errors of statements that violate a constraint.

use arrow::array::RecordBatch;
use arrow::error::ArrowError;
use arrow::util::display::{ArrayFormatter, FormatOptions};
use rainstorm_core::Error;
use rainstorm_core::connector::stored_columns::shown_name;
use rainstorm_core::connector::timeline::Definition;

use crate::events::{Stop, with_state};
use crate::sql_state;

/// Converts the error of an Arrow kernel.
pub(super) fn failed(error: ArrowError) -> Error {
    Error::compute("change the rows of a table", error)
}

pub(super) fn null_value(
    table: &Definition,
    column: usize,
    rows: &RecordBatch,
    row: usize,
) -> Stop {
    let message = format!(
        "insert into table '{}': column '{}' is NOT NULL, but the query produced a NULL in row ({})",
        table.name,
        shown_name(table.schema.field(column)),
        row_text(rows, row)
    );
    with_state(sql_state::NOT_NULL_VIOLATION, message)
}

pub(super) fn failed_check(table: &Definition, name: &str, rows: &RecordBatch, row: usize) -> Stop {
    let (row, table) = (row_text(rows, row), &table.name);
    let message =
        format!("the new row ({row}) of table '{table}' violates check constraint '{name}'");
    with_state(sql_state::CHECK_VIOLATION, message)
}

/// Converts the error of a commit to the timeline.
pub(in crate::script) fn commit_failed(error: Error) -> Stop {
    match error {
        Error::External { message, .. } => with_state(sql_state::RESOLUTION_UNKNOWN, message),
        other => other.into(),
    }
}

/// `key` is the result of [`values_text`], if the key is known.
pub(super) fn duplicate_key(table: &Definition, key: Option<String>) -> Stop {
    let key = key.unwrap_or_else(|| format!("({})", table.shown_key_names().join(", ")));
    let message = format!("duplicate key {key} violates the primary key of table '{}'", table.name);
    with_state(sql_state::UNIQUE_VIOLATION, message)
}

pub(super) fn affected_twice(table: &Definition, key: &str) -> Stop {
    let message = format!(
        "ON CONFLICT DO UPDATE cannot affect a row of table '{}' a second time: the statement has \
         several rows with the key {key}",
        table.name
    );
    with_state(sql_state::CARDINALITY_VIOLATION, message)
}

/// Formats a row of some columns with their names, as in `(email)=(a@b)`.
pub(super) fn values_text(values: &RecordBatch, row: usize) -> String {
    let names: Vec<_> =
        values.schema_ref().fields().iter().map(|field| shown_name(field)).collect();
    format!("({})=({})", names.join(", "), row_text(values, row))
}

/// Formats a row, and truncates long values.
fn row_text(rows: &RecordBatch, row: usize) -> String {
    let options = FormatOptions::new().with_null("NULL");
    let values = rows.columns().iter().map(|column| {
        let text = ArrayFormatter::try_new(column, &options).map(|it| it.value(row).to_string());
        format!("{:.40}", text.unwrap_or_default())
    });
    values.collect::<Vec<_>>().join(", ")
}

/// Says that a row has made ALTER TABLE fail, if the write was for such a statement.
pub(super) fn of_alteration(mut stop: Stop, table: Option<&str>) -> Stop {
    if let (Stop::Failed(failed), Some(table)) = (&mut stop, table)
        && ["22", "23"].iter().any(|class| failed.sql_state.starts_with(class))
    {
        let reason = failed.message.trim_start_matches(&format!("insert into table '{table}': "));
        failed.message = format!("cannot alter table '{table}', because of its rows: {reason}");
    }
    stop
}
