//! The order and the equality of `jsonb`, as bytes that compare like its values.
//!
//! Objects are greater than arrays, booleans, numbers, strings and null, in that order. Containers
//! compare by their size first, and numbers by their value, so that 1.0 equals 1.

use std::collections::BTreeMap;
use std::str::Chars;
use std::sync::Arc;

use arrow::array::{Array as _, StructArray};
use arrow::array::{ArrayRef, AsArray, BinaryBuilder};
use arrow::compute::cast;
use arrow::datatypes::{DataType, Field, FieldRef};
use arrow::error::ArrowError;
use datafusion::common::Result;
use datafusion::logical_expr::{ScalarFunctionArgs, ScalarUDF};
use rainstorm_core::json::scan::{Kind, elements, members, validated};
use rainstorm_core::json::string::unquoted;
use rainstorm_core::postgres::number::{plain_decimal, without_trailing_zeros};

use super::tree::{Tree, key as member_key};
use crate::nested::map_leaves;
use crate::postgres::row::Takes::{Bool, Bytes, Text, Texts};
use crate::postgres::row::strict;
use crate::udf::SimpleUdf;

/// `postgres_jsonb_key(value)` returns the key of a `jsonb`, or the keys of an array of them.
/// For a row, a second argument has one character for each field. Those of a nested row follow its own.
pub const JSONB_KEY: &str = "postgres_jsonb_key";
/// The character for a `jsonb` field.
pub const JSONB_FIELD: char = 'j';
/// The character for a row that has such a field.
pub const ROW_FIELD: char = 'r';
/// `postgres_jsonb_trimmed(value)` returns the one text of all values that equal it.
pub const JSONB_TRIMMED: &str = "postgres_jsonb_trimmed";

/// The first byte of a value's key.
#[derive(Clone, Copy)]
enum Tag {
    /// PostgreSQL sorts an empty array before all scalars, unless it is inside another value.
    EmptyDocument,
    Null,
    String,
    Negative,
    Zero,
    Positive,
    False,
    True,
    Array,
    Object,
    /// A file or another system may hold any text in a `jsonb` column.
    Invalid,
}

pub(super) fn functions() -> Vec<Arc<ScalarUDF>> {
    let takes_one = |found: &[DataType]| {
        matches!(found, [_] | [DataType::Struct(_), _]).then(|| found.to_vec())
    };
    vec![
        SimpleUdf::coercing(JSONB_KEY, takes_one, |found| key_type(&found[0]), keys).udf(),
        strict(JSONB_TRIMMED, &[Text], |row| {
            let Ok(mut tree) = Tree::parse(row.text(0)) else {
                return Ok(Some(row.text(0).to_owned()));
            };
            tree.trim_numbers();
            Ok(Some(tree.text()))
        }),
        // MIN, MAX, GREATEST and LEAST pick among keys that are followed by their texts.
        strict("postgres_jsonb_with_key", &[Text], |row| {
            let text = row.text(0).as_bytes();
            Ok(Some([&key(row.text(0)), text, &(text.len() as u32).to_be_bytes()].concat()))
        }),
        strict("postgres_jsonb_without_key", &[Bytes], |row| {
            let text = row.bytes(0).split_last_chunk().and_then(|(rest, length)| {
                rest.get(rest.len().checked_sub(u32::from_be_bytes(*length) as usize)?..)
            });
            Ok(text.map(|text| String::from_utf8_lossy(text).into_owned()))
        }),
        // Takes an array, whether it descends, and whether NULL is first.
        strict("postgres_jsonb_distinct", &[Texts, Bool, Bool], |row| {
            let keyed = row.texts(0).into_iter().map(|text| (text.map(key), text));
            let mut keyed: Vec<_> = keyed.collect();
            keyed.sort();
            keyed.dedup_by(|later, earlier| later.0 == earlier.0);
            if row.bool(1) {
                keyed.reverse();
            }
            keyed.sort_by_key(|(key, _)| key.is_none() != row.bool(2));
            Ok(Some(keyed.into_iter().map(|(_, text)| text.map(str::to_owned)).collect::<Vec<_>>()))
        }),
    ]
}

fn has_texts(values: &DataType) -> bool {
    match values {
        DataType::List(element) => has_texts(element.data_type()),
        DataType::Struct(fields) => fields.iter().any(|field| has_texts(field.data_type())),
        other => other.is_string(),
    }
}

fn key_type(values: &DataType) -> DataType {
    match values {
        DataType::List(element) => DataType::new_list(key_type(element.data_type()), true),
        DataType::Struct(fields) => {
            let of_field = |(index, field): (usize, &FieldRef)| {
                let own = field.data_type();
                let key = if has_texts(own) { key_type(own) } else { own.clone() };
                Field::new(format!("c{index}"), key, true)
            };
            DataType::Struct(fields.iter().enumerate().map(of_field).collect())
        }
        _ => DataType::Binary,
    }
}

fn keys(args: &ScalarFunctionArgs) -> Result<ArrayRef> {
    let (values, to) = (args.args[0].to_array(args.number_rows)?, args.return_field.data_type());
    let Some(marks) = args.args.get(1) else { return Ok(map_leaves(&values, to, &keys_of_texts)?) };
    let marks = cast(&marks.to_array(1)?, &DataType::Utf8View)?;
    let marks = marks.as_string_view().iter().flatten().next().unwrap_or_default();
    Ok(keys_of_rows(&values, to, &mut marks.chars())?)
}

fn keys_of_texts(values: &ArrayRef, _: &DataType) -> Result<ArrayRef, ArrowError> {
    let (mut keys, mut key) = (BinaryBuilder::new(), Vec::new());
    for text in cast(values, &DataType::Utf8View)?.as_string_view() {
        key.clear();
        keys.append_option(text.map(|text| write_document(text, &mut key)).map(|()| &key));
    }
    Ok(Arc::new(keys.finish()))
}

fn keys_of_rows(
    values: &ArrayRef,
    to: &DataType,
    marks: &mut Chars<'_>,
) -> Result<ArrayRef, ArrowError> {
    let (Some(rows), DataType::Struct(fields)) = (values.as_struct_opt(), to) else {
        return Err(ArrowError::InvalidArgumentError(format!(
            "{} is not a row",
            values.data_type()
        )));
    };
    let of_field = |(values, field): (&ArrayRef, &FieldRef)| match marks.next() {
        Some(JSONB_FIELD) => map_leaves(values, field.data_type(), &keys_of_texts),
        Some(ROW_FIELD) => keys_of_rows(values, field.data_type(), marks),
        _ => map_leaves(values, field.data_type(), &|values, to| cast(values, to)),
    };
    let keys = rows.columns().iter().zip(fields).map(of_field).collect::<Result<_, _>>()?;
    Ok(Arc::new(StructArray::try_new(fields.clone(), keys, rows.nulls().cloned())?))
}

fn key(document: &str) -> Vec<u8> {
    let mut key = Vec::new();
    write_document(document, &mut key);
    key
}

fn write_document(document: &str, key: &mut Vec<u8>) {
    match validated(document) {
        Some(value) if Kind::of(value) == Kind::Array && elements(value).next().is_none() => {
            key.push(Tag::EmptyDocument as u8);
        }
        Some(value) => write_value(value, key),
        None => write_text(Tag::Invalid, document, key),
    }
}

/// Appends the key of a value. No key is the beginning of another.
fn write_value(value: &str, key: &mut Vec<u8>) {
    let mut buffer = String::new();
    match Kind::of(value) {
        Kind::Null => key.push(Tag::Null as u8),
        Kind::Boolean => key.push(if value == "true" { Tag::True } else { Tag::False } as u8),
        Kind::String => write_text(Tag::String, unquoted(value, &mut buffer), key),
        Kind::Number => match plain_decimal(value) {
            Some(number) => write_number(without_trailing_zeros(&number), key),
            None => write_text(Tag::Invalid, value, key),
        },
        Kind::Array => {
            write_size(Tag::Array, elements(value).count(), key);
            elements(value).for_each(|element| write_value(element, key));
        }
        Kind::Object => {
            let named = |(name, member)| (member_key(unquoted(name, &mut buffer)), member);
            let mut ordered = BTreeMap::new();
            ordered.extend(members(value).map(named));
            write_size(Tag::Object, ordered.len(), key);
            for ((_, name), member) in ordered {
                write_text(Tag::String, &name, key);
                write_value(member, key);
            }
        }
    }
}

fn write_size(tag: Tag, size: usize, key: &mut Vec<u8>) {
    key.push(tag as u8);
    key.extend((size as u32).to_be_bytes());
}

/// Writes a text that ends with a zero. UTF-8 has no byte 255, so each byte can be raised by one.
fn write_text(tag: Tag, text: &str, key: &mut Vec<u8>) {
    key.push(tag as u8);
    key.extend(text.bytes().map(|byte| byte + 1));
    key.push(0);
}

/// Writes the number of digits before the point, and then all digits. Both are inverted if the
/// number is negative.
fn write_number(number: &str, key: &mut Vec<u8>) {
    if number == "0" {
        return key.push(Tag::Zero as u8);
    }
    let (tag, digits) =
        number.strip_prefix('-').map_or((Tag::Positive, number), |digits| (Tag::Negative, digits));
    let start = key.len() + 1;
    write_size(tag, digits.find('.').unwrap_or(digits.len()), key);
    key.extend(digits.bytes());
    key.push(0);
    if matches!(tag, Tag::Negative) {
        key[start..].iter_mut().for_each(|byte| *byte = !*byte);
    }
}
