//! Collects the values of COPY … FROM STDIN in Arrow arrays.

use std::sync::Arc;

use arrow::array::{ArrayRef, AsArray as _, StringViewArray, new_null_array};
use arrow::compute::concat;
use arrow::datatypes::{DataType, Field, IntervalMonthDayNanoType, Schema};
use rainstorm_core::semantics::Semantics;
use rainstorm_formats::{JsonDecoder, RowDecoder as _};
use rainstorm_functions::values::TextColumn;

use super::target::Column;

/// The values of one column.
pub(super) enum ColumnValues {
    Parsed(TextColumn),
    /// Rows, maps and arrays of nested values, which are written as JSON.
    Nested {
        data_type: DataType,
        /// A JSON object for each value, one on each line.
        json: String,
        /// The line of the client's data for each.
        lines: Vec<usize>,
    },
}

/// Why the values of a column cannot be decoded, with the line of the invalid one if that is known.
pub(super) type Invalid = (Option<usize>, String);

impl ColumnValues {
    pub(super) fn new(column: &Column, semantics: Semantics) -> Self {
        let nested = || Self::Nested {
            data_type: column.data_type.clone(),
            json: String::new(),
            lines: Vec::new(),
        };
        TextColumn::new(&column.sql_type, &column.data_type, semantics)
            .map_or_else(nested, Self::Parsed)
    }

    /// Adds the value of a line, or NULL. Returns `None`, and adds nothing, if it is invalid.
    pub(super) fn push(&mut self, text: Option<&str>, line: usize) -> Option<()> {
        match self {
            Self::Parsed(values) => values.push(text),
            Self::Nested { json, lines, .. } => {
                // The text itself is kept, because parsing rounds decimals.
                let text = text.unwrap_or("null");
                serde_json::from_str::<serde_json::Value>(text).ok()?;
                json.extend(["{\"value\":", &text.replace(['\n', '\r'], " "), "}\n"]);
                lines.push(line);
                Some(())
            }
        }
    }

    /// Returns all values, in their [staged type](Column::staged_type).
    pub(super) fn finish(self) -> Result<ArrayRef, Invalid> {
        match self {
            Self::Parsed(mut values) => Ok(with_intervals_as_texts(values.finish())),
            Self::Nested { data_type, json, lines } => {
                decode(&json, &data_type).map_err(|(number, reason)| {
                    (number.and_then(|number| lines.get(number - 1).copied()), reason)
                })
            }
        }
    }
}

/// Writes intervals in a spelling that all dialects cast.
fn with_intervals_as_texts(values: ArrayRef) -> ArrayRef {
    let Some(intervals) = values.as_primitive_opt::<IntervalMonthDayNanoType>() else {
        return values;
    };
    let texts = intervals.iter().map(|parts| {
        let parts = parts?;
        let micros = parts.nanoseconds / 1000;
        Some(format!("{} months {} days {micros} microseconds", parts.months, parts.days))
    });
    Arc::new(texts.collect::<StringViewArray>())
}

/// Decodes JSON lines. An error has the number of its line among them.
fn decode(json: &str, data_type: &DataType) -> Result<ArrayRef, Invalid> {
    let schema = Arc::new(Schema::new(vec![Field::new("value", data_type.clone(), true)]));
    let mut decoder = JsonDecoder::new(&schema, 1);
    let mut rest = json.as_bytes();
    let mut arrays = vec![new_null_array(data_type, 0)];
    while !rest.is_empty() {
        rest = &rest[decoder.push(rest)..];
        let decoded = decoder.take().map_err(|error| (None, error.to_string()))?;
        if let Some(malformed) = decoded.malformed.into_iter().next() {
            return Err((Some(malformed.line as usize), malformed.reason));
        }
        arrays.push(Arc::clone(decoded.rows.column(0)));
    }
    let arrays: Vec<_> = arrays.iter().map(AsRef::as_ref).collect();
    concat(&arrays).map_err(|error| (None, error.to_string()))
}
