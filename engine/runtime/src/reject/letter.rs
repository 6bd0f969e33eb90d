//! The rows of dead-letter tables.

use std::sync::Arc;

use arrow::array::{
    Array, ArrayRef, BinaryArray, RecordBatch, StringArray, TimestampMillisecondArray,
};
use arrow::compute::cast;
use arrow::datatypes::{Field, SchemaRef};
use arrow::error::ArrowError;
use arrow::util::display::{ArrayFormatter, FormatOptions};
use rainstorm_core::batch::Batch;
use rainstorm_core::connector::RejectedRow;
use rainstorm_core::graph::{LetterColumn, SideOutput};
use rainstorm_core::time::TimestampMs;
use rainstorm_core::{Error, Result};
use rainstorm_formats::json_text;

/// One row of a dead-letter table, without the values that a whole batch shares.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct DeadLetter {
    position: Option<String>,
    reason: String,
    payload: Option<Vec<u8>>,
    operator: Option<&'static str>,
}

impl DeadLetter {
    /// Returns the size of its values in bytes.
    pub(crate) fn bytes(&self) -> usize {
        self.reason.len() + self.payload.as_ref().map_or(0, Vec::len)
    }
}

impl From<RejectedRow> for DeadLetter {
    fn from(RejectedRow { origin, reason }: RejectedRow) -> Self {
        Self { position: Some(origin.position), reason, payload: origin.bytes, operator: None }
    }
}

/// Checks that a dead-letter table can have this column.
///
/// # Errors
/// A description of what is wrong with its name or its type.
pub fn check_column(field: &Field) -> Result<(), String> {
    LetterColumn::of(field).map(drop)
}

/// Makes rows of a dead-letter table with this schema. `source` names the table that the letters
/// are about.
///
/// # Errors
/// `Invalid` if the schema is not that of a dead-letter table.
pub(crate) fn letter_rows(
    schema: &SchemaRef,
    kind: SideOutput,
    source: &str,
    letters: &[DeadLetter],
    now: TimestampMs,
) -> Result<RecordBatch> {
    let failed = |error| Error::compute("make the rows of a dead-letter table", error);
    let repeated = |text| -> ArrayRef { Arc::new(StringArray::new_repeated(text, letters.len())) };
    let strings = |of: fn(&DeadLetter) -> Option<&str>| -> ArrayRef {
        Arc::new(letters.iter().map(of).collect::<StringArray>())
    };
    let payloads = || letters.iter().map(|letter| letter.payload.as_deref());
    let column = |field: &Arc<Field>| {
        let values: ArrayRef = match LetterColumn::of(field).map_err(Error::Invalid)? {
            LetterColumn::Source => repeated(source),
            LetterColumn::Kind => repeated(kind.name()),
            LetterColumn::Position => strings(|letter| letter.position.as_deref()),
            LetterColumn::Reason => strings(|letter| Some(&letter.reason)),
            LetterColumn::Operator => strings(|letter| letter.operator),
            LetterColumn::Payload if field.data_type().is_string() => {
                let texts = payloads().map(|bytes| bytes.map(String::from_utf8_lossy));
                Arc::new(texts.collect::<StringArray>())
            }
            LetterColumn::Payload => Arc::new(payloads().collect::<BinaryArray>()),
            LetterColumn::RejectedAt => {
                let times = TimestampMillisecondArray::from_value(now, letters.len());
                Arc::new(times.with_timezone("+00:00"))
            }
        };
        cast(&values, field.data_type()).map_err(failed)
    };
    let columns = schema.fields().iter().map(column).collect::<Result<_>>()?;
    RecordBatch::try_new(Arc::clone(schema), columns).map_err(failed)
}

/// Makes the row of a dead-letter table for a record that a table has refused.
///
/// # Errors
/// `Invalid` if the schema is not that of a dead-letter table.
pub fn unwritable_rows(
    schema: &SchemaRef,
    table: &str,
    row: RejectedRow,
    now: TimestampMs,
) -> Result<Batch> {
    letter_rows(schema, SideOutput::Unwritable, table, &[row.into()], now).map(Batch::insert)
}

/// Makes a letter for each row that `operator` dropped because it was late.
///
/// # Errors
/// `Compute` if a value cannot be printed.
pub(crate) fn late_letters(operator: &'static str, rows: &RecordBatch) -> Result<Vec<DeadLetter>> {
    letters_of(
        operator,
        rows,
        "the row arrived after the watermark had passed its time or its window",
    )
}

/// Makes a letter for each row that `operator` dropped for a reason.
///
/// # Errors
/// `Compute` if a value cannot be printed.
pub(crate) fn letters_of(
    operator: &'static str,
    rows: &RecordBatch,
    reason: &str,
) -> Result<Vec<DeadLetter>> {
    let lines = json_lines(rows)?;
    let letter = |line: &[u8]| DeadLetter {
        position: None,
        reason: reason.to_owned(),
        payload: Some(line.to_vec()),
        operator: Some(operator),
    };
    Ok(lines.split(|byte| *byte == b'\n').take(rows.num_rows()).map(letter).collect())
}

/// Writes each row as a JSON object on a line.
///
/// # Errors
/// `Compute` if a value cannot be printed.
pub(crate) fn json_lines(rows: &RecordBatch) -> Result<Vec<u8>> {
    let lines = json_text(rows).or_else(|_| json_text(&with_printed_columns(rows)?));
    lines.map_err(|error| Error::compute("write rows as JSON", error))
}

/// Replaces the columns that JSON cannot hold with their text.
fn with_printed_columns(rows: &RecordBatch) -> Result<RecordBatch, ArrowError> {
    let column = |(index, field): (usize, &Arc<Field>)| -> Result<_, ArrowError> {
        let values = rows.column(index);
        if json_text(&rows.project(&[index])?).is_ok() {
            return Ok((field.name().clone(), Arc::clone(values)));
        }
        let options = FormatOptions::default();
        let formatter = ArrayFormatter::try_new(values, &options)?;
        let text = |row| values.is_valid(row).then(|| formatter.value(row).to_string());
        let texts: StringArray = (0..values.len()).map(text).collect();
        Ok((field.name().clone(), Arc::new(texts) as ArrayRef))
    };
    let columns = rows.schema_ref().fields().iter().enumerate().map(column);
    RecordBatch::try_from_iter(columns.collect::<Result<Vec<_>, _>>()?)
}
