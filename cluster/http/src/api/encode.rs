//! Formats the rows of a result as JSON, CSV or Arrow. Values look as they do in files.

use std::sync::Arc;

use arrow::array::{Array as _, ArrayRef, AsArray as _, RecordBatch, StringArray};
use arrow::compute::cast;
use arrow::datatypes::{DataType, Field, Schema, SchemaRef};
use arrow::error::ArrowError;
use arrow::ipc::writer::StreamWriter;
use rainstorm_core::Error;
use rainstorm_core::wording::type_sql;
use rainstorm_formats::{CsvStyle, json_text, without_views, write_csv};
use rainstorm_functions::intervals_in_days;
use rainstorm_sql_service::service::rows::Columns;
use serde_json::{Value, json};

use super::formulas::escaped;
use crate::error::{ApiError, Code, Result};

/// Describes the columns of a result.
pub(super) fn json_columns(columns: &Columns) -> Value {
    let fields = columns.schema.fields().iter();
    fields.map(|it| json!({ "name": it.name(), "type": type_sql(it.data_type()) })).collect()
}

/// Returns an array for each row, separated by commas. With `as_strings`, every value but NULL is
/// a string.
pub(super) fn json_rows(rows: &RecordBatch, as_strings: bool) -> Result<String> {
    let texts = shown(rows)?.into_iter().map(|(name, column)| json_lines(name, &column));
    let texts = texts.collect::<Result<Vec<_>>>()?;
    let mut columns: Vec<_> = texts.iter().map(|text| json_values(text)).collect();
    let mut text = String::new();
    for row in 0..rows.num_rows() {
        text.push_str(if row == 0 { "[" } else { ",[" });
        for (index, value) in columns.iter_mut().filter_map(Iterator::next).enumerate() {
            text.push_str(if index == 0 { "" } else { "," });
            if as_strings && value != "null" && !value.starts_with('"') {
                text.push_str(&Value::from(value).to_string());
            } else {
                text.push_str(value);
            }
        }
        text.push(']');
    }
    Ok(text)
}

/// Returns rows as CSV, in which nested values are JSON and bytes are base64.
pub(super) fn csv(rows: &RecordBatch, has_header: bool, escapes_formulas: bool) -> Result<Vec<u8>> {
    let flat = |(name, column): (_, ArrayRef)| -> Result<(&str, ArrayRef)> {
        if !column.data_type().is_nested() && *column.data_type() != DataType::Binary {
            return Ok((name, column));
        }
        let text = json_lines(name, &column)?;
        let values = json_values(&text).map(|it| (it != "null").then(|| it.trim_matches('"')));
        Ok((name, Arc::new(values.collect::<StringArray>())))
    };
    let columns = shown(rows)?.into_iter().map(flat).collect::<Result<Vec<_>>>()?;
    let rows = if escapes_formulas {
        let columns = columns.iter().map(|(name, it)| Ok((escaped(name), escaped_column(it)?)));
        RecordBatch::try_from_iter(columns.collect::<Result<Vec<_>>>()?)?
    } else {
        RecordBatch::try_from_iter(columns)?
    };
    let mut text = Vec::new();
    write_csv(&rows, &CsvStyle::default(), has_header, &mut text)?;
    Ok(text)
}

/// Escapes the values of a column of strings. Other values cannot be formulas.
fn escaped_column(column: &ArrayRef) -> Result<ArrayRef> {
    let of = column.data_type();
    if !matches!(
        of,
        DataType::Utf8 | DataType::LargeUtf8 | DataType::Utf8View | DataType::Dictionary(..)
    ) {
        return Ok(Arc::clone(column));
    }
    let texts = cast(column, &DataType::Utf8View)?;
    let texts = texts.as_string_view().iter().map(|text| text.map(escaped));
    Ok(Arc::new(texts.collect::<StringArray>()))
}

/// Writes an Arrow IPC stream in parts.
pub(super) struct ArrowStream {
    schema: SchemaRef,
    writer: StreamWriter<Vec<u8>>,
}

impl ArrowStream {
    pub(super) fn new(columns: &Schema) -> Result<Self> {
        let fields = columns.fields().iter();
        let fields = fields.map(|field| Field::new(field.name(), field.data_type().clone(), true));
        let schema = Arc::new(Schema::new(fields.collect::<Vec<_>>()));
        Ok(Self { writer: StreamWriter::try_new(Vec::new(), &schema)?, schema })
    }

    /// Like [`new`](Self::new), with strings that every version of pandas and pyarrow can use.
    pub(super) fn without_views(columns: &Schema) -> Result<Self> {
        Self::new(&Schema::new(columns.fields().iter().map(without_views).collect::<Vec<_>>()))
    }

    /// Returns the next part, or the last if there are no more rows.
    pub(super) fn part(&mut self, rows: Option<&RecordBatch>) -> Result<Vec<u8>> {
        match rows {
            Some(rows) => {
                let columns = rows.columns().iter().zip(self.schema.fields());
                let columns = columns.map(|(column, field)| cast(column, field.data_type()));
                let columns = columns.collect::<Result<_, _>>()?;
                self.writer.write(&RecordBatch::try_new(Arc::clone(&self.schema), columns)?)
            }
            None => self.writer.finish(),
        }?;
        Ok(std::mem::take(self.writer.get_mut()))
    }
}

/// Returns the named columns, with durations as intervals.
fn shown(rows: &RecordBatch) -> Result<Vec<(&str, ArrayRef)>> {
    let convert = |column: &ArrayRef| match column.data_type() {
        DataType::Duration(_) => {
            intervals_in_days(column).map_err(|it| Error::compute("convert the result", it))
        }
        _ => Ok(Arc::clone(column)),
    };
    let columns = rows.schema_ref().fields().iter().zip(rows.columns());
    columns.map(|(field, column)| Ok((field.name().as_str(), convert(column)?))).collect()
}

/// Returns a line `{"":VALUE}` for each value of a column.
fn json_lines(name: &str, column: &ArrayRef) -> Result<String> {
    let rows = RecordBatch::try_from_iter_with_nullable([("", Arc::clone(column), true)])?;
    let text = json_text(&rows).map_err(|error| {
        let declared = type_sql(column.data_type());
        let message = format!("column '{name}' of type {declared} cannot be JSON: {error}");
        ApiError::new(Code::StatementFailed, message)
            .with_hint("CAST it to STRING, or ask for the format arrow")
    })?;
    Ok(String::from_utf8(text).map_err(|error| ArrowError::JsonError(error.to_string()))?)
}

fn json_values(lines: &str) -> impl Iterator<Item = &str> {
    lines.lines().map(|line| &line[r#"{"":"#.len()..line.len() - 1])
}
