//! The functions that write JSON, and JSON_UNQUOTE.

use std::fmt::Write;
use std::sync::Arc;

use arrow::array::{Array, ArrayRef, AsArray, StringViewBuilder, new_empty_array};
use arrow::compute::cast;
use arrow::datatypes::DataType;
use datafusion::common::{ScalarValue, exec_err};
use datafusion::error::Result;
use datafusion::logical_expr::{ColumnarValue, ScalarFunctionArgs, ScalarUDF};
use rainstorm_core::json::scan::{Kind, members, validated};
use rainstorm_core::json::string::{push_escaped, quote, unquoted};
use rainstorm_core::json::write::{Normalizer, ObjectBuilder, separate};
use rainstorm_core::wording::json::{
    JSON_ARRAY_TEXT, JSON_ARRAYAGG_TEXT, JSON_OBJECT_TEXT, JSON_OBJECTAGG_TEXT, NULL_ON_NULL,
};
use rainstorm_core::wording::shortened;

use super::encode::{Encoder, encoder};
use super::{TEXT, as_text, clause};
use crate::MAX_LENGTH;
use crate::udf::{Coerce, SimpleUdf, Strings};

pub(super) fn functions() -> Vec<Arc<ScalarUDF>> {
    let of_string = |name, body| SimpleUdf::strict(name, &[&[TEXT]], |_| TEXT, body).udf();
    let of_any =
        |name, coerce: Coerce, body| SimpleUdf::coercing(name, coerce, |_| TEXT, body).udf();
    let one_value = |found: &[DataType]| {
        matches!(found, [value] if has_json_form(value)).then(|| found.to_vec())
    };
    let strings = |found: &[DataType]| found.iter().map(as_text).collect();
    // Integer keys are converted.
    let keys_and_values = |found: &[DataType]| {
        let coerce = |it: &DataType| as_text(it).or_else(|| it.is_integer().then_some(TEXT));
        found.iter().map(coerce).collect()
    };
    let values = |found: &[DataType]| match found {
        [list @ DataType::List(_), _, _] if has_json_form(list) => {
            Some(vec![list.clone(), TEXT, DataType::Boolean])
        }
        _ => None,
    };
    let objects = |found: &[DataType]| matches!(found, [DataType::List(_)]).then(|| found.to_vec());
    vec![
        of_string("json", json),
        of_string("json_quote", json_quote),
        of_string("json_unquote", json_unquote),
        of_any("json_string", one_value, json_string),
        of_any(JSON_ARRAY_TEXT, strings, json_array),
        of_any(JSON_OBJECT_TEXT, keys_and_values, json_object),
        of_any(JSON_ARRAYAGG_TEXT, values, json_arrayagg),
        of_any(JSON_OBJECTAGG_TEXT, objects, json_objectagg),
    ]
}

fn has_json_form(data_type: &DataType) -> bool {
    encoder(&new_empty_array(data_type)).is_ok()
}

/// Builds a column of strings. `write` appends the value of a row, and returns false for NULL.
fn build(
    args: &ScalarFunctionArgs,
    mut write: impl FnMut(usize, &mut String) -> Result<bool>,
) -> Result<ArrayRef> {
    let (mut out, mut text) = (StringViewBuilder::with_capacity(args.number_rows), String::new());
    for row in 0..args.number_rows {
        text.clear();
        let is_present = write(row, &mut text)?;
        if text.len() as i64 > MAX_LENGTH {
            return exec_err!("a JSON value exceeds the limit of {MAX_LENGTH} bytes");
        }
        out.append_option(is_present.then_some(&text));
    }
    Ok(Arc::new(out.finish()))
}

/// Like [`build`], for a function of one string that returns NULL for NULL.
fn map_strings(
    args: &ScalarFunctionArgs,
    mut write: impl FnMut(&str, &mut String) -> Result<bool>,
) -> Result<ArrayRef> {
    let texts = Strings::new(args, 0)?;
    build(args, |row, out| texts.get(row).map_or(Ok(false), |text| write(text, out)))
}

/// `JSON(text)`: validates and normalizes a document. A blank one is NULL.
fn json(args: &ScalarFunctionArgs) -> Result<ArrayRef> {
    let mut normalizer = Normalizer::default();
    map_strings(args, |text, out| match validated(text) {
        Some(value) => {
            normalizer.write(value, out);
            Ok(true)
        }
        None if text.trim().is_empty() => Ok(false),
        None => exec_err!("the document '{}' is not valid JSON", shortened(text)),
    })
}

/// Unlike the other functions, it also escapes slashes and everything outside ASCII.
fn json_quote(args: &ScalarFunctionArgs) -> Result<ArrayRef> {
    map_strings(args, |text, out| {
        out.push('"');
        for character in text.chars() {
            match character {
                '/' => out.push_str("\\/"),
                _ if character.is_ascii() => push_escaped(character, out),
                _ => character.encode_utf16(&mut [0; 2]).iter().for_each(|unit| {
                    let _ = write!(out, "\\u{unit:04x}");
                }),
            }
        }
        out.push('"');
        Ok(true)
    })
}

/// Returns anything but a JSON string as it is.
fn json_unquote(args: &ScalarFunctionArgs) -> Result<ArrayRef> {
    let mut buffer = String::new();
    map_strings(args, |text, out| {
        let is_string = Kind::of(text) == Kind::String && validated(text) == Some(text);
        out.push_str(if is_string { unquoted(text, &mut buffer) } else { text });
        Ok(true)
    })
}

fn json_string(args: &ScalarFunctionArgs) -> Result<ArrayRef> {
    let values = args.args[0].to_array(args.number_rows)?;
    let (nulls, mut encode) = (values.logical_nulls(), encoder(&values)?);
    build(args, |row, out| {
        encode(row, out);
        Ok(nulls.as_ref().is_none_or(|nulls| nulls.is_valid(row)))
    })
}

/// Returns the JSON that stands for NULL, if any, and the arguments after the ON NULL clause.
fn constructor_arguments(
    args: &ScalarFunctionArgs,
) -> Result<(Option<&'static str>, Vec<Strings<'_>>)> {
    let null = (clause(args, 0, NULL_ON_NULL)? == NULL_ON_NULL).then_some("null");
    Ok((null, args.args.iter().skip(1).map(Strings::of).collect::<Result<_>>()?))
}

fn json_array(args: &ScalarFunctionArgs) -> Result<ArrayRef> {
    let (null, elements) = constructor_arguments(args)?;
    build(args, |row, out| {
        out.push('[');
        for element in elements.iter().filter_map(|element| element.get(row).or(null)) {
            separate(out);
            out.push_str(element);
        }
        out.push(']');
        Ok(true)
    })
}

fn json_object(args: &ScalarFunctionArgs) -> Result<ArrayRef> {
    let (null, parts) = constructor_arguments(args)?;
    let mut object = ObjectBuilder::default();
    build(args, |row, out| {
        for [key, value] in parts.as_chunks().0 {
            let Some(key) = key.get(row) else {
                return exec_err!("the key of a JSON object must not be NULL");
            };
            if let Some(value) = value.get(row).or(null) {
                object.add(|out| quote(key, out), |out| out.push_str(value));
            }
        }
        object.finish(out);
        Ok(true)
    })
}

/// Returns the positions of a list's elements. ARRAY_AGG of no rows is NULL, which has none.
fn positions(lists: &ArrayRef, row: usize) -> std::ops::Range<usize> {
    let offsets = lists.as_list::<i32>().value_offsets();
    if lists.is_null(row) { 0..0 } else { offsets[row] as usize..offsets[row + 1] as usize }
}

fn json_arrayagg(args: &ScalarFunctionArgs) -> Result<ArrayRef> {
    let lists = args.args[0].to_array(args.number_rows)?;
    let values = lists.as_list::<i32>().values();
    let keeps_nulls = clause(args, 1, NULL_ON_NULL)? == NULL_ON_NULL;
    let mut encode: Encoder<'_> = match &args.args[2] {
        ColumnarValue::Scalar(ScalarValue::Boolean(Some(true))) => {
            let texts = cast(values, &TEXT)?.as_string_view().clone();
            Box::new(move |index, out| {
                out.push_str(if texts.is_null(index) { "null" } else { texts.value(index) });
            })
        }
        _ => encoder(values)?,
    };
    let omitted = values.logical_nulls().filter(|_| !keeps_nulls);
    build(args, |row, out| {
        out.push('[');
        for index in positions(&lists, row) {
            if omitted.as_ref().is_none_or(|nulls| nulls.is_valid(index)) {
                separate(out);
                encode(index, out);
            }
        }
        out.push(']');
        Ok(true)
    })
}

fn json_objectagg(args: &ScalarFunctionArgs) -> Result<ArrayRef> {
    let lists = args.args[0].to_array(args.number_rows)?;
    let objects = cast(lists.as_list::<i32>().values(), &TEXT)?;
    let (objects, mut merged) = (objects.as_string_view(), ObjectBuilder::default());
    build(args, |row, out| {
        let present = positions(&lists, row).filter(|index| objects.is_valid(*index));
        for (key, value) in present.flat_map(|index| members(objects.value(index))) {
            merged.add(|out| out.push_str(key), |out| out.push_str(value));
        }
        if let Some(key) = merged.duplicate_key() {
            let key = shortened(key);
            return exec_err!("the key {key} occurs twice in a group of JSON_OBJECTAGG");
        }
        merged.finish(out);
        Ok(true)
    })
}
