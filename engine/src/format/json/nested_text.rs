//! Lets Arrow's reader keep the text of an object or array that is read as a string.
//!
//! Arrow rejects such a value, so it is turned into a JSON string first.

use arrow::datatypes::{DataType, Fields};

use crate::json::scan::{Kind, elements, members, validated};
use crate::json::string::{quote, unquoted};
use crate::json::write::range_in;

/// Quotes the objects and arrays that are the values of string fields, at any depth. Invalid rows
/// are unchanged. Returns `None` if there is nothing to quote.
pub(super) fn quote_nested(rows: &[&[u8]], fields: &Fields) -> Option<Vec<Vec<u8>>> {
    let row_type = DataType::Struct(fields.clone());
    let (mut values, mut string, mut has_changed) = (Vec::new(), String::new(), false);
    let mut quoted = Vec::with_capacity(rows.len());
    for row in rows {
        let text = std::str::from_utf8(row).unwrap_or_default();
        if let Some(row) = validated(text) {
            find_nested(row, &row_type, &mut string, &mut values);
        }
        let (mut out, mut copied) = (Vec::with_capacity(row.len() + row.len() / 4), 0);
        for value in values.drain(..) {
            let range = range_in(text, value);
            string.clear();
            quote(value, &mut string);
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
