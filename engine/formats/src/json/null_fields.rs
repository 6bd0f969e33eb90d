//! Replaces the values of a JSON line that do not fit their types with `null`.

use arrow::datatypes::{DataType, Fields};

use rainstorm_core::json::scan::{Kind, elements, members, validated};
use rainstorm_core::json::string::unquoted;
use rainstorm_core::json::write::range_in;

/// Returns whether a JSON value can be read as a type.
pub(super) type Fits<'a> = &'a dyn Fn(&str, &DataType) -> bool;

/// Returns the line with the innermost misfits replaced, or `None` if it is not a JSON object.
pub(super) fn with_nulls(line: &[u8], fields: &Fields, fits: Fits<'_>) -> Option<Vec<u8>> {
    let text = std::str::from_utf8(line).ok()?;
    let row = validated(text).filter(|row| Kind::of(row) == Kind::Object)?;
    let mut misfits = Vec::new();
    find_misfits(row, &DataType::Struct(fields.clone()), fits, &mut misfits);
    let (mut out, mut copied) = (Vec::with_capacity(line.len()), 0);
    for value in misfits {
        let range = range_in(text, value);
        out.extend_from_slice(&line[copied..range.start]);
        out.extend_from_slice(b"null");
        copied = range.end;
    }
    out.extend_from_slice(&line[copied..]);
    Some(out)
}

/// Collects the values that do not fit, in their order.
fn find_misfits<'a>(
    value: &'a str,
    data_type: &DataType,
    fits: Fits<'_>,
    found: &mut Vec<&'a str>,
) {
    let mut inside = |value: &'a str, data_type: &DataType| {
        if !fits(value, data_type) {
            find_misfits(value, data_type, fits, found);
        }
    };
    match (data_type, Kind::of(value)) {
        (DataType::Struct(fields), Kind::Object) => {
            let mut buffer = String::new();
            for (key, value) in members(value) {
                if let Some((_, field)) = fields.find(unquoted(key, &mut buffer)) {
                    inside(value, field.data_type());
                }
            }
        }
        (DataType::List(item), Kind::Array) => {
            elements(value).for_each(|element| inside(element, item.data_type()));
        }
        (DataType::Map(entries, _), Kind::Object) => {
            let DataType::Struct(entry) = entries.data_type() else { return };
            members(value).for_each(|(_, value)| inside(value, entry[1].data_type()));
        }
        _ => found.push(value),
    }
}
