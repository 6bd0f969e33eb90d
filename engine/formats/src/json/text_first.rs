//! Values that Arrow decodes as strings, and that are parsed afterwards.
//!
//! In this way decimals can be rounded, fractional integers rejected and base64 decoded.

use std::borrow::Cow;
use std::sync::Arc;

use arrow::array::{Array, ArrayRef, AsArray, ListArray, MapArray, StringViewArray, StructArray};
use arrow::datatypes::{DataType, FieldRef, Fields};
use arrow::error::ArrowError;

use super::values::bytes_of;
use crate::field::{parse_column, type_name, without_zero_fraction};

/// Returns the field that Arrow decodes. `booleans` says whether booleans are strings in it too.
pub(super) fn decoded_field(field: &FieldRef, booleans: bool) -> FieldRef {
    Arc::new(field.as_ref().clone().with_data_type(decoded_type(field.data_type(), booleans)))
}

fn decoded_type(data_type: &DataType, booleans: bool) -> DataType {
    let decoded_field = |field| decoded_field(field, booleans);
    match data_type {
        DataType::Struct(fields) => DataType::Struct(fields.iter().map(decoded_field).collect()),
        DataType::List(item) => DataType::List(decoded_field(item)),
        DataType::Map(entries, sorted) => DataType::Map(decoded_field(entries), *sorted),
        DataType::Boolean if booleans => DataType::Utf8View,
        number if number.is_integer() => DataType::Utf8View,
        DataType::Decimal128(..) | DataType::Binary => DataType::Utf8View,
        other => other.clone(),
    }
}

/// Converts a column of the [decoded type](decoded_field) to the type of `field`.
pub(super) fn parse_numbers(decoded: &ArrayRef, field: &FieldRef) -> Result<ArrayRef, ArrowError> {
    Ok(match field.data_type() {
        same if same == decoded.data_type() => Arc::clone(decoded),
        DataType::Struct(fields) => Arc::new(parse_struct(decoded.as_struct(), fields, field)?),
        DataType::List(item) => {
            let list = decoded.as_list::<i32>();
            let values = parse_numbers(list.values(), &named_as(item, field))?;
            let (offsets, nulls) = (list.offsets().clone(), list.nulls().cloned());
            Arc::new(ListArray::try_new(Arc::clone(item), offsets, values, nulls)?)
        }
        DataType::Map(entries, sorted) => {
            let map = decoded.as_map();
            let DataType::Struct(fields) = entries.data_type() else {
                return Err(ArrowError::SchemaError("map entries must be structs".to_owned()));
            };
            let values = parse_struct(map.entries(), fields, field)?;
            let (offsets, nulls) = (map.offsets().clone(), map.nulls().cloned());
            Arc::new(MapArray::try_new(Arc::clone(entries), offsets, values, nulls, *sorted)?)
        }
        _ => parse_texts(decoded.as_string_view(), field)?,
    })
}

fn parse_struct(
    rows: &StructArray,
    fields: &Fields,
    of: &FieldRef,
) -> Result<StructArray, ArrowError> {
    let column = |(column, field)| parse_numbers(column, &named_as(field, of));
    let columns = rows.columns().iter().zip(fields).map(column).collect::<Result<Vec<_>, _>>()?;
    StructArray::try_new(fields.clone(), columns, rows.nulls().cloned())
}

/// Gives a nested field the name of its column, which is the name that errors report.
fn named_as(part: &FieldRef, of: &FieldRef) -> FieldRef {
    Arc::new(part.as_ref().clone().with_name(of.name()))
}

fn parse_texts(texts: &StringViewArray, field: &FieldRef) -> Result<ArrayRef, ArrowError> {
    if *field.data_type() == DataType::Binary {
        let wrong = |text| format!("field '{}': expected base64, found '{text}'", field.name());
        return bytes_of(texts).map_err(|text| ArrowError::JsonError(wrong(text)));
    }
    let rewritten = match field.data_type() {
        DataType::Boolean => Some(without_digits(texts)),
        other => other.is_integer().then(|| without_points(texts)),
    };
    let texts = rewritten.as_ref().unwrap_or(texts);
    let mut misfit = None;
    let parsed = parse_column(field.data_type(), texts.iter(), &mut |_, text: &str| {
        misfit.get_or_insert_with(|| text.to_owned());
    });
    let expected = type_name(field.data_type()).unwrap_or_default();
    match (parsed, misfit) {
        (Some(parsed), None) => Ok(parsed),
        (_, misfit) => Err(ArrowError::JsonError(format!(
            "field '{}': expected {expected}, found '{}'",
            field.name(),
            misfit.unwrap_or_default()
        ))),
    }
}

/// Rewrites integers such as `1.0` and `1e3` without a point or exponent.
fn without_points(texts: &StringViewArray) -> StringViewArray {
    let has_point = |text: &str| text.bytes().any(|byte| matches!(byte, b'.' | b'e' | b'E'));
    if !texts.iter().flatten().any(has_point) {
        return texts.clone();
    }
    // A DOUBLE would round these.
    let is_long = |digits: &&str| digits.len() > 15;
    let whole = |text: &str| {
        // Above 2^53 a DOUBLE cannot represent every integer.
        let number = text.parse::<f64>().ok().filter(|number| number.abs() <= 2_f64.powi(53))?;
        (number.fract() == 0.0).then(|| (number as i64).to_string())
    };
    texts
        .iter()
        .map(|text| {
            let text = text?;
            if let Some(digits) = without_zero_fraction(text).filter(is_long) {
                return Some(Cow::Borrowed(digits));
            }
            let number = if has_point(text) { whole(text) } else { None };
            Some(number.map_or(Cow::Borrowed(text), Cow::Owned))
        })
        .collect()
}

/// Rewrites the booleans `1` and `0`, which databases without a boolean type send, as words.
fn without_digits(texts: &StringViewArray) -> StringViewArray {
    let word = |text| match text {
        "1" => "true",
        "0" => "false",
        other => other,
    };
    texts.iter().map(|text| text.map(word)).collect()
}
