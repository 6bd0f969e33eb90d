//! Finds the declared fields that an object lacks, for `fail-on-missing-field`.

use arrow::datatypes::{DataType, Fields};

use rainstorm_core::json::scan::{Kind, elements, members, validated};
use rainstorm_core::json::string::unquoted;

/// Returns the reason if an object, or a row inside it, lacks a field. Invalid JSON lacks none.
pub(super) fn missing_field(object: &[u8], fields: &Fields) -> Option<String> {
    let object = validated(std::str::from_utf8(object).ok()?)?;
    let name = find_missing(object, &DataType::Struct(fields.clone()), &mut String::new())?;
    Some(format!("field '{name}' is missing, and 'fail-on-missing-field' is set"))
}

fn find_missing(value: &str, data_type: &DataType, buffer: &mut String) -> Option<String> {
    match (data_type, Kind::of(value)) {
        (DataType::Struct(fields), Kind::Object) => find_in_row(value, fields, buffer),
        (DataType::List(item), Kind::Array) => {
            elements(value).find_map(|element| find_missing(element, item.data_type(), buffer))
        }
        (DataType::Map(entries, _), Kind::Object) => {
            let DataType::Struct(entry) = entries.data_type() else { return None };
            members(value).find_map(|(_, value)| find_missing(value, entry[1].data_type(), buffer))
        }
        _ => None,
    }
}

fn find_in_row(object: &str, fields: &Fields, buffer: &mut String) -> Option<String> {
    // Keys mostly come in the order of the fields, so each search continues after the last match.
    let mut rest = members(object);
    for field in fields {
        let mut is_field = |(key, _): &(&str, &str)| unquoted(key, buffer) == field.name();
        let mut member = rest.find(&mut is_field);
        if member.is_none() {
            rest = members(object);
            member = rest.find(&mut is_field);
        }
        let Some((_, value)) = member else { return Some(field.name().clone()) };
        if let Some(inner) = find_missing(value, field.data_type(), buffer) {
            return Some(format!("{}.{inner}", field.name()));
        }
    }
    None
}
