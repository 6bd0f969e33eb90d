//! Lets Arrow's reader keep the text of an object or array that is read as a string.
//!
//! Arrow rejects such a value, so it is turned into a JSON string first.

use arrow::datatypes::{DataType, Fields};

use crate::json::scan::{Kind, elements, members, validated};
use crate::json::string::{quote, unquoted};
use crate::json::write::range_in;

/// Quotes the objects and arrays that are the values of string fields, at any depth. Invalid lines
/// are unchanged. Returns `None` if there is nothing to quote.
pub(super) fn quote_nested(lines: &[u8], fields: &Fields) -> Option<Vec<u8>> {
    let row_type = DataType::Struct(fields.clone());
    let (mut out, mut has_changed) = (Vec::with_capacity(lines.len()), false);
    let (mut values, mut string) = (Vec::new(), String::new());
    for line in lines.split_inclusive(|byte| *byte == b'\n') {
        let text = std::str::from_utf8(line).unwrap_or_default();
        if let Some(row) = validated(text) {
            find_nested(row, &row_type, &mut string, &mut values);
        }
        let mut copied = 0;
        for value in values.drain(..) {
            let range = range_in(text, value);
            string.clear();
            quote(value, &mut string);
            out.extend_from_slice(&line[copied..range.start]);
            out.extend_from_slice(string.as_bytes());
            (copied, has_changed) = (range.end, true);
        }
        out.extend_from_slice(&line[copied..]);
    }
    has_changed.then_some(out)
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
