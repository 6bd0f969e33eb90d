//! Converts the text of a value to what the JSON format reads for a column of its type.

use arrow::compute::kernels::cast_utils::{Parser as _, string_to_datetime};
use arrow::datatypes::{DataType, Date32Type, Time64NanosecondType};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD as BASE64;
use chrono::{DateTime, Utc};
use rainstorm_core::time::Zone;
use rainstorm_planner::prepared::{ValueType, parse_boolean, parse_interval};

use super::decode::{array_from_text, from_text, without_offset};
use super::{JSON, Type};

/// Returns one line of JSON, or `None` if the text is not a value of the type.
pub(crate) fn to_json(data_type: &DataType, text: &str, zone: Zone) -> Option<String> {
    let (of, trimmed) = (Type::of_arrow(data_type), text.trim());
    if let (true, DataType::List(element)) = (of.is_array, data_type) {
        let elements = array_from_text(ValueType::String, text)?.into_iter().map(|it| match it {
            Some(text) => to_json(element.data_type(), &text, zone),
            None => element.is_nullable().then(|| "null".to_owned()),
        });
        return Some(format!("[{}]", elements.collect::<Option<Vec<_>>>()?.join(",")));
    }
    if of.element == JSON {
        // The text itself is kept, because parsing rounds decimals.
        serde_json::from_str::<serde_json::Value>(text).ok()?;
        return Some(text.replace(['\n', '\r'], " "));
    }
    let kind = of.element.kind;
    let string = match kind {
        ValueType::Boolean => return parse_boolean(trimmed).map(|value| value.to_string()),
        ValueType::SmallInt | ValueType::Int | ValueType::BigInt => {
            let (value, bits) = (trimmed.parse::<i64>().ok()?, 8 * data_type.primitive_width()?);
            return matches!(value >> (bits - 1), 0 | -1).then(|| value.to_string());
        }
        ValueType::Float | ValueType::Double | ValueType::Decimal => {
            is_in_range(data_type, trimmed)?.then(|| trimmed.to_owned())?
        }
        ValueType::Bytes => BASE64.encode(hex::decode(from_text(kind, text)?).ok()?),
        ValueType::Date => from_text(kind, trimmed).filter(|it| Date32Type::parse(it).is_some())?,
        // Arrow would take a number for a count of nanoseconds.
        ValueType::Time => from_text(kind, trimmed)
            .filter(|it| it.contains(':') && Time64NanosecondType::parse(it).is_some())?,
        ValueType::Timestamp => {
            from_text(kind, trimmed).filter(|it| string_to_datetime(&Utc, it).is_ok())?
        }
        ValueType::Instant => instant(trimmed, zone)?,
        // COPY casts this spelling, which all dialects read.
        ValueType::Interval => parse_interval(text).map(|it| {
            format!("{} months {} days {} microseconds", it.months, it.days, it.nanoseconds / 1000)
        })?,
        ValueType::String | ValueType::Unknown => text.to_owned(),
    };
    serde_json::to_string(&string).ok()
}

/// Returns whether a number fits its type. The JSON format decides for a decimal at the limit.
fn is_in_range(data_type: &DataType, text: &str) -> Option<bool> {
    let (value, is_named) = (text.parse::<f64>().ok()?, !text.contains(char::is_numeric));
    Some(match *data_type {
        DataType::Decimal128(precision, scale) => {
            let limit = format!("1e{}", i32::from(precision) - i32::from(scale));
            value.abs() <= limit.parse().ok()?
        }
        DataType::Float32 => is_named || (value as f32).is_finite(),
        _ => is_named || value.is_finite(),
    })
}

/// Returns an instant in UTC. Without an offset, the text is a local time.
fn instant(text: &str, zone: Zone) -> Option<String> {
    let local = without_offset(text);
    let offset = text[local.len()..].trim_start();
    // Arrow reads no seconds in an offset, which old dates have in some zones.
    let (text, offset_seconds) = match offset.split(':').collect::<Vec<_>>()[..] {
        [hours, _, seconds] if seconds.len() == 2 => {
            let seconds = i64::from(seconds.parse::<u8>().ok().filter(|it| *it < 60)?);
            (
                &text[..text.len() - ":ss".len()],
                if hours.starts_with('-') { -seconds } else { seconds },
            )
        }
        _ => (text, 0),
    };
    let parsed = string_to_datetime(&Utc, text).ok()?;
    let mut seconds = parsed.timestamp() - offset_seconds;
    if local == text && text.ends_with(|last: char| last.is_ascii_digit()) {
        seconds = zone.to_instant(seconds, 1)?;
    }
    Some(format!("{:?}", DateTime::from_timestamp(seconds, parsed.timestamp_subsec_nanos())?))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_offset_may_have_seconds() {
        let utc = |text| instant(text, Zone::default());
        assert_eq!(utc("1900-01-01 00:19:32+00:19:32").unwrap(), "1900-01-01T00:00:00Z");
        assert_eq!(utc("1880-01-01 00:00:00.5-04:56:02").unwrap(), "1880-01-01T04:56:02.500Z");
        assert_eq!(utc("2024-01-01 02:00:00+02").unwrap(), "2024-01-01T00:00:00Z");
        assert_eq!(utc("1900-01-01 00:00:00+00:19:60"), None);
    }
}
