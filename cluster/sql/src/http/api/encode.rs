//! Formats the rows of a result as JSON, CSV or Arrow. Values look as they do in files.

use std::sync::Arc;

use arrow::array::{Array as _, ArrayRef, RecordBatch, StringArray};
use arrow::datatypes::{DataType, Field, Schema, SchemaRef};
use arrow::error::ArrowError;
use arrow::ipc::writer::StreamWriter;
use rainstorm_engine::Error;
use rainstorm_engine::format::{CsvStyle, json_text, write_csv};
use rainstorm_engine::function::{intervals_in_days, shown_in_zone};
use rainstorm_engine::time::Zone;
use rainstorm_engine::wording::type_sql;
use serde_json::{Value, json};

use crate::http::error::Result;
use crate::service::rows::Columns;

/// Describes the columns of a result.
pub(super) fn json_columns(columns: &Columns) -> Value {
    let fields = columns.schema.fields().iter();
    fields.map(|it| json!({ "name": it.name(), "type": type_sql(it.data_type()) })).collect()
}

/// Returns an array for each row, separated by commas. With `as_strings`, every value but NULL is
/// a string.
pub(super) fn json_rows(rows: &RecordBatch, zone: Zone, as_strings: bool) -> Result<String> {
    let texts = shown(rows, zone)?.iter().map(json_lines).collect::<Result<Vec<_>, _>>()?;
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

/// Returns rows as CSV, in which nested values are JSON.
pub(super) fn csv(rows: &RecordBatch, zone: Zone, has_header: bool) -> Result<Vec<u8>> {
    let flat = |column: ArrayRef| -> Result<ArrayRef, ArrowError> {
        if !column.data_type().is_nested() {
            return Ok(column);
        }
        let text = json_lines(&column)?;
        let values = json_values(&text).map(|value| Some(value).filter(|it| *it != "null"));
        Ok(Arc::new(values.collect::<StringArray>()))
    };
    let columns = shown(rows, zone)?.into_iter().map(flat).collect::<Result<Vec<_>, _>>()?;
    let names = rows.schema_ref().fields().iter().map(|field| field.name());
    let mut text = Vec::new();
    let rows = RecordBatch::try_from_iter(names.zip(columns))?;
    write_csv(&rows, &CsvStyle::default(), has_header, &mut text)?;
    Ok(text)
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

    /// Returns the next part, or the last if there are no more rows.
    pub(super) fn part(&mut self, rows: Option<&RecordBatch>) -> Result<Vec<u8>> {
        match rows.map(|rows| rows.columns().to_vec()) {
            Some(columns) => {
                self.writer.write(&RecordBatch::try_new(Arc::clone(&self.schema), columns)?)
            }
            None => self.writer.finish(),
        }?;
        Ok(std::mem::take(self.writer.get_mut()))
    }
}

/// Returns the columns with instants in a zone, and durations as intervals.
fn shown(rows: &RecordBatch, zone: Zone) -> Result<Vec<ArrayRef>> {
    let convert = |column: &ArrayRef| match column.data_type() {
        DataType::Duration(_) => {
            Ok(intervals_in_days(column).map_err(|it| Error::compute("convert the result", it))?)
        }
        _ => Ok(Arc::clone(column)),
    };
    shown_in_zone(rows, zone)?.columns().iter().map(convert).collect()
}

/// Returns a line `{"":VALUE}` for each value of a column.
fn json_lines(column: &ArrayRef) -> Result<String, ArrowError> {
    let rows = RecordBatch::try_from_iter_with_nullable([("", Arc::clone(column), true)])?;
    String::from_utf8(json_text(&rows)?).map_err(|error| ArrowError::JsonError(error.to_string()))
}

fn json_values(lines: &str) -> impl Iterator<Item = &str> {
    lines.lines().map(|line| &line[r#"{"":"#.len()..line.len() - 1])
}
