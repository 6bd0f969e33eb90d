//! Reads the values of parameters from text or binary.

use bytes::Buf as _;
use rainstorm_planner::prepared::{Value, ValueType, parse_interval};

use rainstorm_core::postgres::array;
use rainstorm_core::postgres::uuid::canonical_uuid;

use super::time::{self, DAY, EPOCH_DAYS};
use super::{JSONB, JSONB_VERSION, OID, Scalar, UUID};
use super::{Type, numeric};

/// Returns the value of a parameter, or `None` if the bytes are malformed.
pub(crate) fn decode(of: Type, bytes: Option<&[u8]>, is_binary: bool) -> Option<Value> {
    let (kind, Some(bytes)) = (of.element.kind, bytes) else { return Some(of.null()) };
    Some(match (of.is_array, is_binary) {
        (false, true) => Value::Scalar(kind, Some(from_binary(of.element, bytes)?)),
        (false, false) => Value::Scalar(kind, Some(from_text(kind, str::from_utf8(bytes).ok()?)?)),
        (true, true) => Value::Array(kind, Some(array_from_binary(of.element, bytes)?)),
        (true, false) => {
            Value::Array(kind, Some(array_from_text(kind, str::from_utf8(bytes).ok()?)?))
        }
    })
}

/// Converts a value from its binary form to its text, or returns `None` if it is malformed.
pub(crate) fn binary_text(of: Type, bytes: &[u8]) -> Option<String> {
    let text = |value: String| {
        if of.element.kind == ValueType::Bytes { format!("\\x{value}") } else { value }
    };
    if !of.is_array {
        return from_binary(of.element, bytes).map(text);
    }
    let elements = array_from_binary(of.element, bytes)?.into_iter().map(|element| {
        element.map(text).map_or_else(|| "NULL".to_owned(), |it| array::quoted(&it).unwrap_or(it))
    });
    Some(format!("{{{}}}", elements.collect::<Vec<_>>().join(",")))
}

pub(super) fn from_text(kind: ValueType, text: &str) -> Option<String> {
    Some(match kind {
        ValueType::Bytes => match text.strip_prefix("\\x") {
            Some(digits) => digits.to_owned(),
            None => (!text.contains('\\')).then(|| hex::encode(text))?,
        },
        // The era follows the offset, and must not be cut off with it.
        ValueType::Date | ValueType::Timestamp if text.contains("BC") => return None,
        // JDBC adds its offset to every date and time. PostgreSQL ignores it for these types.
        ValueType::Date | ValueType::Time | ValueType::Timestamp => without_offset(text).to_owned(),
        ValueType::Interval => interval_in_words(text),
        _ => text.to_owned(),
    })
}

pub(super) fn without_offset(text: &str) -> &str {
    let after_date = text.find([' ', ':']).unwrap_or(text.len());
    let offset = text[after_date..].find(['+', '-', 'Z']);
    text[..offset.map_or(text.len(), |offset| after_date + offset)].trim_end()
}

/// Spells out an interval with a time, such as `1 day 02:03:04`.
fn interval_in_words(text: &str) -> String {
    match parse_interval(text).filter(|_| text.contains(':')) {
        Some(parts) => {
            let micros = parts.nanoseconds / 1000;
            format!("{} months {} days {micros} microseconds", parts.months, parts.days)
        }
        None => text.to_owned(),
    }
}

fn from_binary(of: Scalar, bytes: &[u8]) -> Option<String> {
    let kind = of.kind;
    let int = || bytes.try_into().ok().map(i32::from_be_bytes);
    let long = || bytes.try_into().ok().map(i64::from_be_bytes);
    let mut text = String::new();
    match kind {
        _ if of == UUID => text = canonical_uuid(&hex::encode(bytes))?,
        _ if of == OID => text = int()?.cast_unsigned().to_string(),
        _ if of == JSONB => {
            text.push_str(str::from_utf8(bytes.strip_prefix(&[JSONB_VERSION])?).ok()?);
        }
        ValueType::Unknown | ValueType::String => text.push_str(str::from_utf8(bytes).ok()?),
        ValueType::Boolean => text = (u8::from_be_bytes(bytes.try_into().ok()?) != 0).to_string(),
        ValueType::SmallInt => text = i16::from_be_bytes(bytes.try_into().ok()?).to_string(),
        ValueType::Int => text = int()?.to_string(),
        ValueType::BigInt => text = long()?.to_string(),
        ValueType::Float => text = format!("{:e}", f32::from_be_bytes(bytes.try_into().ok()?)),
        ValueType::Double => text = format!("{:e}", f64::from_be_bytes(bytes.try_into().ok()?)),
        ValueType::Decimal => text = numeric::decode(bytes)?,
        ValueType::Bytes => text = hex::encode(bytes),
        ValueType::Date => {
            let days = i64::from(int()?) + i64::from(EPOCH_DAYS);
            time::write_date(&mut text, days, |_| Ok(())).ok()?;
        }
        ValueType::Time => time::write_time(&mut text, long()?).ok()?,
        ValueType::Timestamp | ValueType::Instant => {
            let micros = long()?.checked_add(i64::from(EPOCH_DAYS) * DAY)?;
            time::write_timestamp(&mut text, micros, (kind == ValueType::Instant).then_some(0))
                .ok()?;
        }
        ValueType::Interval => {
            let mut parts = Some(bytes).filter(|bytes| bytes.len() == 16)?;
            let (micros, days, months) = (parts.get_i64(), parts.get_i32(), parts.get_i32());
            text = format!("{months} months {days} days {micros} microseconds");
        }
    }
    Some(text)
}

fn array_from_binary(of: Scalar, mut bytes: &[u8]) -> Option<Vec<Option<String>>> {
    let mut int = || bytes.try_get_i32().ok();
    let (dimensions, _has_nulls, _oid) = (int()?, int()?, int()?);
    let (length, _first_index) = match dimensions {
        0 => (0, 1),
        1 => (int()?, int()?),
        _ => return None,
    };
    let mut elements = Vec::new();
    for _ in 0..length {
        elements.push(match bytes.try_get_i32().ok()? {
            -1 => None,
            size => Some(from_binary(of, bytes.split_off(..usize::try_from(size).ok()?)?)?),
        });
    }
    bytes.is_empty().then_some(elements)
}

pub(super) fn array_from_text(kind: ValueType, text: &str) -> Option<Vec<Option<String>>> {
    let element =
        |text: Option<String>| text.map_or(Some(None), |it| from_text(kind, &it).map(Some));
    array::parse(text)?.into_iter().map(element).collect()
}

#[cfg(test)]
mod tests {
    use rand::rngs::StdRng;
    use rand::{RngExt as _, SeedableRng as _};

    use super::super::SCALARS;
    use super::*;

    #[test]
    fn an_array_in_text_has_quoted_and_null_elements() {
        let elements = array_from_text(ValueType::String, r#"{a b , "c,\"d" ,null,"NULL",""}"#);
        let expected = [Some("a b"), Some("c,\"d"), None, Some("NULL"), Some("")];
        assert_eq!(elements.unwrap(), expected.map(|it| it.map(str::to_owned)));
        for malformed in ["", "{", "{a,}", "{,a}", "{{1},{2}}", "{\"a}", "{\"a\"b}"] {
            assert_eq!(array_from_text(ValueType::String, malformed), None, "{malformed}");
        }
    }

    #[test]
    fn random_bytes_are_decoded_or_refused() {
        let (mut random, mut decoded) = (StdRng::seed_from_u64(1), 0);
        let alphabet = b"\0\0\0\0\x01\x02\x04\x40\x7f\x80\xff{},\"\\ :-+1x\xc3\xa9";
        for _ in 0..20_000 {
            let length = random.random_range(0..=28);
            let bytes: Vec<u8> =
                (0..length).map(|_| alphabet[random.random_range(0..alphabet.len())]).collect();
            for element in SCALARS {
                let of = Type { is_array: random.random(), ..Type::new(element) };
                decoded += usize::from(decode(of, Some(&bytes), random.random()).is_some());
            }
        }
        assert!(decoded > 1000, "{decoded}");
    }
}
