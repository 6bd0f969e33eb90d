//! Encodes rows as CSV.
//!
//! Values are written directly into the output, and common types bypass Arrow's formatter. A value
//! is quoted if it contains a special character or equals the null literal, so by default an empty
//! string is written as `""`.

use std::io::Write;

use arrow::array::{Array, ArrayRef, AsArray, RecordBatch, StringViewArray};
use arrow::buffer::{NullBuffer, ScalarBuffer};
use arrow::compute::cast;
use arrow::datatypes::{DataType, Field, Float64Type, Int64Type, Schema};
use arrow::error::ArrowError;
use arrow::util::display::{ArrayFormatter, FormatOptions};
use rainstorm_core::time::text::TimestampFormatter;

use crate::{COMMENT, CsvStyle, CsvSyntax};

/// Appends rows to `text`, after a header line if `header` is set. All columns must have scalar
/// types.
///
/// # Errors
/// A timestamp is outside the range of the calendar.
pub fn write_csv(
    rows: &RecordBatch,
    style: &CsvStyle,
    header: bool,
    text: &mut Vec<u8>,
) -> Result<(), ArrowError> {
    if header {
        write_header(rows.schema_ref(), style, CsvSyntax::default(), text)?;
    }
    write_records(rows, style, CsvSyntax::default(), text, |text| text.push(b'\n'))
}

/// Appends a line with the names of the columns.
pub(crate) fn write_header(
    schema: &Schema,
    style: &CsvStyle,
    syntax: CsvSyntax,
    text: &mut Vec<u8>,
) -> Result<(), ArrowError> {
    for (index, field) in schema.fields().iter().enumerate() {
        begin_field(index, style, text);
        Quoting::new(style, syntax, index, field).write(field.name().as_bytes(), text)?;
    }
    text.push(b'\n');
    Ok(())
}

/// Appends rows of scalars, and calls `end_record` after each.
pub(crate) fn write_records(
    rows: &RecordBatch,
    style: &CsvStyle,
    syntax: CsvSyntax,
    text: &mut Vec<u8>,
    mut end_record: impl FnMut(&mut Vec<u8>),
) -> Result<(), ArrowError> {
    let columns = rows.columns().iter().zip(rows.schema_ref().fields()).enumerate();
    let columns = columns
        .map(|(at, (column, field))| Column::new(column, Quoting::new(style, syntax, at, field)));
    let mut columns = columns.collect::<Result<Vec<_>, _>>()?;
    text.reserve(16 * rows.num_rows() * columns.len());
    for row in 0..rows.num_rows() {
        for (index, column) in columns.iter_mut().enumerate() {
            begin_field(index, style, text);
            column.write(row, text)?;
        }
        end_record(text);
    }
    Ok(())
}

fn begin_field(index: usize, style: &CsvStyle, text: &mut Vec<u8>) {
    if index > 0 {
        text.push(style.delimiter);
    }
}

/// Decides which fields of a column are quoted.
struct Quoting<'a> {
    style: &'a CsvStyle,
    column: &'a str,
    is_unquoted: bool,
    /// Whether a value could begin a comment.
    begins_line: bool,
}

impl<'a> Quoting<'a> {
    fn new(style: &'a CsvStyle, syntax: CsvSyntax, index: usize, field: &'a Field) -> Self {
        let CsvSyntax { is_unquoted, has_comments, .. } = syntax;
        Self { style, column: field.name(), is_unquoted, begins_line: has_comments && index == 0 }
    }

    /// Returns whether numbers and times can contain a special character of the dialect.
    fn affects_plain_values(&self) -> bool {
        let in_values = |byte: u8| byte.is_ascii_alphanumeric() || b"+-.: ".contains(&byte);
        let special = [Some(self.style.delimiter), Some(self.style.quote), self.style.escape];
        special.into_iter().flatten().any(in_values)
    }

    /// Writes a value without quotes. Its special characters need an escape character.
    fn write_escaped(&self, value: &[u8], text: &mut Vec<u8>) -> Result<(), ArrowError> {
        let CsvStyle { delimiter, escape, .. } = *self.style;
        for (index, byte) in value.iter().copied().enumerate() {
            let escaped = match byte {
                b'\n' => b'n',
                b'\r' => b'r',
                COMMENT if index == 0 && self.begins_line => byte,
                _ if byte == delimiter || Some(byte) == escape => byte,
                _ => {
                    text.push(byte);
                    continue;
                }
            };
            let escape = escape.ok_or_else(|| {
                ArrowError::ComputeError(format!(
                    "a value of column '{}' contains {:?}, which needs quotes or a \
                     'csv.escape-character'",
                    self.column,
                    char::from(byte)
                ))
            })?;
            text.extend([escape, escaped]);
        }
        Ok(())
    }

    fn write(&self, value: &[u8], text: &mut Vec<u8>) -> Result<(), ArrowError> {
        if self.is_unquoted {
            return self.write_escaped(value, text);
        }
        let CsvStyle { delimiter, quote, escape, null_literal, .. } = self.style;
        let escape = escape.unwrap_or(*quote);
        let is_special = memchr::memchr3(*delimiter, *quote, b'\n', value).is_some()
            || memchr::memchr2(b'\r', escape, value).is_some()
            // Flink skips spaces before it looks for a comment.
            || (self.begins_line && matches!(value.first(), Some(&(COMMENT | b' '))));
        if !is_special && value != null_literal.as_bytes() {
            text.extend_from_slice(value);
            return Ok(());
        }
        text.push(*quote);
        let mut rest = value;
        while let Some(at) = memchr::memchr2(*quote, escape, rest) {
            text.extend_from_slice(&rest[..at]);
            text.extend([escape, rest[at]]);
            rest = &rest[at + 1..];
        }
        text.extend_from_slice(rest);
        text.push(*quote);
        Ok(())
    }
}

/// A column downcast to its concrete type.
struct Column<'a> {
    nulls: Option<&'a NullBuffer>,
    values: Values<'a>,
    quoting: Quoting<'a>,
    /// A buffer for values that may need quoting.
    scratch: Option<Vec<u8>>,
}

enum Values<'a> {
    Text(StringViewArray),
    Integer(ScalarBuffer<i64>),
    Double(&'a [f64]),
    Time(ScalarBuffer<i64>, TimestampFormatter),
    Other(ArrayFormatter<'a>),
}

impl<'a> Column<'a> {
    fn new(column: &'a ArrayRef, quoting: Quoting<'a>) -> Result<Self, ArrowError> {
        let integers = |column: &ArrayRef| -> Result<ScalarBuffer<i64>, ArrowError> {
            let integers = cast(column, &DataType::Int64)?;
            Ok(integers.as_primitive::<Int64Type>().values().clone())
        };
        let values = match column.data_type() {
            DataType::Utf8View | DataType::Utf8 | DataType::LargeUtf8 => {
                Values::Text(cast(column, &DataType::Utf8View)?.as_string_view().clone())
            }
            DataType::Int8 | DataType::Int16 | DataType::Int32 | DataType::Int64 => {
                Values::Integer(integers(column)?)
            }
            DataType::Float64 => Values::Double(column.as_primitive::<Float64Type>().values()),
            DataType::Timestamp(unit, zone) => {
                Values::Time(integers(column)?, TimestampFormatter::new(*unit, zone.is_some()))
            }
            _ => Values::Other(ArrayFormatter::try_new(column, &FormatOptions::new())?),
        };
        let scratch = quoting.affects_plain_values().then(Vec::new);
        Ok(Self { nulls: column.nulls(), values, quoting, scratch })
    }

    fn write(&mut self, row: usize, text: &mut Vec<u8>) -> Result<(), ArrowError> {
        if self.nulls.is_some_and(|nulls| nulls.is_null(row)) {
            text.extend_from_slice(self.quoting.style.null_literal.as_bytes());
            return Ok(());
        }
        if let Values::Text(texts) = &self.values {
            return self.quoting.write(texts.value(row).as_bytes(), text);
        }
        let Some(scratch) = &mut self.scratch else { return self.values.write(row, text) };
        scratch.clear();
        self.values.write(row, scratch)?;
        self.quoting.write(scratch, text)
    }
}

impl Values<'_> {
    fn write(&mut self, row: usize, text: &mut Vec<u8>) -> Result<(), ArrowError> {
        match self {
            Self::Text(texts) => text.extend_from_slice(texts.value(row).as_bytes()),
            Self::Integer(values) => {
                text.extend_from_slice(itoa::Buffer::new().format(values[row]).as_bytes());
            }
            // The shortest digits that read back as the same number, 1e300 with an exponent.
            Self::Double(values) => write!(text, "{:?}", values[row])?,
            Self::Time(values, times) => times.write(values[row], text)?,
            Self::Other(values) => write!(text, "{}", values.value(row))?,
        }
        Ok(())
    }
}
