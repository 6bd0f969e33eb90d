//! Writes SQL values as JSON, as Flink's JSON_STRING does.

use std::fmt::Write;

use arrow::array::{Array, ArrayRef, AsArray};
use arrow::compute::cast;
use arrow::datatypes::{DataType, Float64Type, Int64Type};
use arrow::util::display::{ArrayFormatter, FormatOptions};
use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use datafusion::common::plan_err;
use datafusion::error::Result;
use rainstorm_core::json::number::{write_normalized, write_plain};
use rainstorm_core::json::string::quote;
use rainstorm_core::json::write::{ObjectBuilder, separate};
use rainstorm_core::wording::type_sql;

use super::TEXT;

/// Appends the JSON for one row of a column.
pub(super) type Encoder<'a> = Box<dyn FnMut(usize, &mut String) + 'a>;

/// Creates the encoder of a column. NULL is `null`.
///
/// # Errors
/// If the type has no JSON form.
pub(super) fn encoder(column: &ArrayRef) -> Result<Encoder<'_>> {
    let mut encode = present_values(column)?;
    let Some(nulls) = column.logical_nulls() else { return Ok(encode) };
    Ok(Box::new(
        move |row, out| if nulls.is_null(row) { out.push_str("null") } else { encode(row, out) },
    ))
}

fn present_values(column: &ArrayRef) -> Result<Encoder<'_>> {
    Ok(match column.data_type() {
        DataType::Null => Box::new(|_, _| {}),
        DataType::Boolean => {
            let values = column.as_boolean();
            Box::new(|row, out| out.push_str(if values.value(row) { "true" } else { "false" }))
        }
        DataType::Int8 | DataType::Int16 | DataType::Int32 | DataType::Int64 => {
            let values = cast(column, &DataType::Int64)?.as_primitive::<Int64Type>().clone();
            Box::new(move |row, out| out.push_str(itoa::Buffer::new().format(values.value(row))))
        }
        DataType::Float32 | DataType::Float64 => {
            let values = cast(column, &DataType::Float64)?.as_primitive::<Float64Type>().clone();
            let mut buffer = String::new();
            Box::new(move |row, out| write_float(values.value(row), &mut buffer, out))
        }
        number if number.is_numeric() => formatted(column, write_normalized)?,
        string if string.is_string() => {
            let values = cast(column, &TEXT)?.as_string_view().clone();
            Box::new(move |row, out| quote(values.value(row), out))
        }
        bytes if bytes.is_binary() => {
            let values = cast(column, &DataType::Binary)?.as_binary::<i32>().clone();
            Box::new(move |row, out| {
                out.push('"');
                BASE64_STANDARD.encode_string(values.value(row), out);
                out.push('"');
            })
        }
        DataType::Date32 | DataType::Time32(_) | DataType::Time64(_) | DataType::Timestamp(..) => {
            formatted(column, write_time)?
        }
        DataType::List(_) => list(column)?,
        DataType::Struct(_) => row(column)?,
        DataType::Map(..) => map(column)?,
        other => return plan_err!("a value of type {} cannot be written as JSON", type_sql(other)),
    })
}

/// Passes the text that Arrow shows for each value to `write`.
fn formatted(column: &ArrayRef, write: fn(&str, &mut String)) -> Result<Encoder<'_>> {
    const OPTIONS: FormatOptions<'static> = FormatOptions::new();
    let (formatter, mut text) = (ArrayFormatter::try_new(column, &OPTIONS)?, String::new());
    Ok(Box::new(move |row, out| {
        text.clear();
        let _ = formatter.value(row).write(&mut text);
        write(&text, out);
    }))
}

/// Writes a time in ISO 8601, without trailing zeros in its fraction.
fn write_time(text: &str, out: &mut String) {
    let (time, zone) = text.strip_suffix('Z').map_or((text, ""), |time| (time, "Z"));
    let time = if time.contains('.') { time.trim_end_matches('0') } else { time };
    out.extend(["\"", time, zone, "\""]);
}

/// Writes the shortest digits that identify a number, and at least two. Numbers that are not finite
/// are strings.
fn write_float(number: f64, buffer: &mut String, out: &mut String) {
    if !number.is_finite() {
        let infinity = if number > 0.0 { "Infinity" } else { "-Infinity" };
        return quote(if number.is_nan() { "NaN" } else { infinity }, out);
    }
    buffer.clear();
    let _ = write!(buffer, "{number:e}");
    if number == 0.0 || (1e-3..1e7).contains(&number.abs()) {
        let start = out.len();
        write_plain(buffer, out);
        out.push_str(if out[start..].contains('.') { "" } else { ".0" });
        return;
    }
    if let Some(exponent) = buffer.find('e').filter(|_| !buffer.contains('.')) {
        buffer.insert_str(exponent, ".0");
    }
    write_normalized(buffer, out);
}

fn list(column: &ArrayRef) -> Result<Encoder<'_>> {
    let lists = column.as_list::<i32>();
    let (offsets, mut element) = (lists.value_offsets(), encoder(lists.values())?);
    Ok(Box::new(move |row, out| {
        out.push('[');
        for index in offsets[row]..offsets[row + 1] {
            separate(out);
            element(index as usize, out);
        }
        out.push(']');
    }))
}

fn row(column: &ArrayRef) -> Result<Encoder<'_>> {
    let rows = column.as_struct();
    let mut values = rows.columns().iter().map(encoder).collect::<Result<Vec<_>>>()?;
    let mut object = ObjectBuilder::default();
    Ok(Box::new(move |row, out| {
        for (field, value) in rows.fields().iter().zip(&mut values) {
            object.add(|out| quote(field.name(), out), |out| value(row, out));
        }
        object.finish(out);
    }))
}

fn map(column: &ArrayRef) -> Result<Encoder<'_>> {
    let maps = column.as_map();
    if !maps.key_type().is_string() && !maps.key_type().is_null() {
        let found = type_sql(column.data_type());
        return plan_err!(
            "a value of type {found} cannot be written as JSON: keys must be strings"
        );
    }
    let (mut key, mut value) = (encoder(maps.keys())?, encoder(maps.values())?);
    let (offsets, mut object) = (maps.value_offsets(), ObjectBuilder::default());
    Ok(Box::new(move |row, out| {
        for index in offsets[row] as usize..offsets[row + 1] as usize {
            object.add(|out| key(index, out), |out| value(index, out));
        }
        object.finish(out);
    }))
}
