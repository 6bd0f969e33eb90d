//! Lets Arrow's reader keep the text of an object or array that is read as a string.
//!
//! Arrow rejects such a value, so it is turned into a JSON string first.

use std::borrow::Cow;

use arrow::datatypes::{DataType, Fields};

use super::edit::with_strict_tokens;
use rainstorm_core::json::scan::{Kind, elements, members, validated};
use rainstorm_core::json::string::{quote, unquoted};
use rainstorm_core::json::write::range_in;

/// Quotes the objects and arrays that are the values of string fields, at any depth. Invalid rows
/// and values are unchanged. Returns `None` if there is nothing to quote.
pub(super) fn quote_nested(rows: &[&[u8]], fields: &Fields) -> Option<Vec<Vec<u8>>> {
    let row_type = DataType::Struct(fields.clone());
    let (mut string, mut has_changed) = (String::new(), false);
    let mut quoted = Vec::with_capacity(rows.len());
    for row in rows {
        let text = std::str::from_utf8(row).unwrap_or_default();
        let valid = validated(text);
        let strict =
            if valid.is_some() { Cow::from(text) } else { with_strict_tokens(text).into() };
        let mut values = Vec::new();
        if let Some(row) = valid.or_else(|| validated(&strict)) {
            find_nested(row, &row_type, &mut string, &mut values);
        }
        let (mut out, mut copied) = (Vec::with_capacity(row.len() + row.len() / 4), 0);
        for value in values {
            let range = range_in(&strict, value);
            if valid.is_none() && validated(&text[range.clone()]).is_none() {
                continue;
            }
            string.clear();
            quote(&text[range.clone()], &mut string);
            out.extend_from_slice(&row[copied..range.start]);
            out.extend_from_slice(string.as_bytes());
            (copied, has_changed) = (range.end, true);
        }
        out.extend_from_slice(&row[copied..]);
        quoted.push(out);
    }
    has_changed.then_some(quoted)
}

/// Collects the objects and arrays in a value for which its type has a string, in their order.
fn find_nested<'a>(
    value: &'a str,
    data_type: &DataType,
    buffer: &mut String,
    found: &mut Vec<&'a str>,
) {
    match (data_type, Kind::of(value)) {
        (DataType::Utf8View, Kind::Array | Kind::Object) => found.push(value),
        (DataType::Struct(fields), Kind::Object) => {
            for (key, value) in members(value) {
                if let Some((_, field)) = fields.find(unquoted(key, buffer)) {
                    find_nested(value, field.data_type(), buffer, found);
                }
            }
        }
        (DataType::List(item), Kind::Array) => {
            elements(value).for_each(|it| find_nested(it, item.data_type(), buffer, found));
        }
        (DataType::Map(entries, _), Kind::Object) => {
            let DataType::Struct(entry) = entries.data_type() else { return };
            members(value).for_each(|(_, it)| find_nested(it, entry[1].data_type(), buffer, found));
        }
        _ => {}
    }
}
