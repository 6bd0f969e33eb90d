//! Collects the values of COPY … FROM STDIN in Arrow arrays.
//!
//! The usual form of a common type is parsed here. The JSON format decodes any other value.

use std::fmt::Write as _;
use std::sync::Arc;

use arrow::array::{
    Array, ArrayRef, Decimal128Builder, Float64Builder, Int64Builder, StringViewBuilder,
    new_null_array,
};
use arrow::compute::kernels::cast_utils::{Parser as _, string_to_timestamp_nanos};
use arrow::compute::{cast, interleave};
use arrow::datatypes::{DataType, Date32Type, Field, Schema, TimeUnit};
use rainstorm_core::time::Zone;
use rainstorm_formats::{JsonDecoder, RowDecoder as _};
use rainstorm_planner::prepared::parse_boolean;

use super::super::value::to_json;

/// The values of one column.
pub(super) struct ColumnValues {
    data_type: DataType,
    parsed: Parsed,
    rows: usize,
    /// The other values as JSON lines, and the row and the line of each.
    json: String,
    places: Vec<(usize, usize)>,
}

/// The values that need no JSON. Any other row is NULL here.
enum Parsed {
    Strings(StringViewBuilder),
    /// Also booleans, dates and timestamps.
    Integers(Int64Builder),
    Doubles(Float64Builder),
    Decimals(Decimal128Builder),
}

/// Why the values of a column cannot be decoded, with the line of the invalid one if that is known.
pub(super) type Invalid = (Option<usize>, String);

impl ColumnValues {
    pub(super) fn new(data_type: &DataType) -> Self {
        let parsed = match data_type {
            DataType::Utf8View => Parsed::Strings(StringViewBuilder::new()),
            DataType::Float64 => Parsed::Doubles(Float64Builder::new()),
            DataType::Decimal128(..) => {
                Parsed::Decimals(Decimal128Builder::new().with_data_type(data_type.clone()))
            }
            _ => Parsed::Integers(Int64Builder::new()),
        };
        Self {
            data_type: data_type.clone(),
            parsed,
            rows: 0,
            json: String::new(),
            places: Vec::new(),
        }
    }

    pub(super) fn push_null(&mut self) {
        match &mut self.parsed {
            Parsed::Strings(values) => values.append_null(),
            Parsed::Integers(values) => values.append_null(),
            Parsed::Doubles(values) => values.append_null(),
            Parsed::Decimals(values) => values.append_null(),
        }
        self.rows += 1;
    }

    /// Adds the value of a line. Returns `None`, and adds nothing, if it is invalid.
    pub(super) fn push(&mut self, text: &str, line: usize, zone: Zone) -> Option<()> {
        let parsed = match &mut self.parsed {
            Parsed::Strings(values) => values.try_append_value(text).ok(),
            Parsed::Integers(values) => {
                integer(&self.data_type, text).map(|value| values.append_value(value))
            }
            Parsed::Doubles(values) => text
                .parse()
                .ok()
                .filter(|value: &f64| value.is_normal())
                .map(|value| values.append_value(value)),
            Parsed::Decimals(values) => {
                decimal(&self.data_type, text).map(|value| values.append_value(value))
            }
        };
        if parsed.is_some() {
            self.rows += 1;
            return parsed;
        }
        let json = to_json(&self.data_type, text, zone)?;
        writeln!(self.json, "{{\"value\":{json}}}").ok()?;
        self.places.push((self.rows, line));
        self.push_null();
        Some(())
    }

    /// Returns all values. An interval is a string.
    pub(super) fn finish(self) -> Result<ArrayRef, Invalid> {
        let Self { data_type, parsed, rows, json, places } = self;
        let data_type = stored_type(&data_type);
        let unplaced = |error: arrow::error::ArrowError| (None, error.to_string());
        let parsed: ArrayRef = match parsed {
            Parsed::Strings(mut values) => Arc::new(values.finish()),
            Parsed::Doubles(mut values) => Arc::new(values.finish()),
            Parsed::Decimals(mut values) => Arc::new(values.finish()),
            Parsed::Integers(mut values) => match values.finish() {
                values if values.null_count() == rows => new_null_array(&data_type, rows),
                values => cast(&values, &data_type).map_err(unplaced)?,
            },
        };
        if places.is_empty() {
            return Ok(parsed);
        }
        let decoded = decode(&json, data_type).map_err(|(number, reason)| {
            (number.and_then(|number| places.get(number - 1)).map(|(_, line)| *line), reason)
        })?;
        let mut sources: Vec<_> = (0..rows).map(|row| (0, row)).collect();
        let of_decoded = (1..)
            .zip(&decoded)
            .flat_map(|(array, values)| (0..values.len()).map(move |row| (array, row)));
        for ((row, _), source) in places.iter().zip(of_decoded) {
            sources[*row] = source;
        }
        let arrays: Vec<&dyn Array> =
            [&parsed].into_iter().chain(&decoded).map(AsRef::as_ref).collect();
        interleave(&arrays, &sources).map_err(unplaced)
    }
}

/// Returns the type in which the values of a column are staged. Neither JSON nor Parquet has our intervals.
fn stored_type(data_type: &DataType) -> DataType {
    if matches!(data_type, DataType::Interval(_)) { DataType::Utf8View } else { data_type.clone() }
}

/// Decodes JSON lines. An error has the number of its line among them.
fn decode(json: &str, data_type: DataType) -> Result<Vec<ArrayRef>, Invalid> {
    let schema = Arc::new(Schema::new(vec![Field::new("value", data_type, true)]));
    let (mut decoder, mut rest, mut arrays) =
        (JsonDecoder::new(&schema, 1), json.as_bytes(), Vec::new());
    while !rest.is_empty() {
        rest = &rest[decoder.push(rest)..];
        let decoded = decoder.take().map_err(|error| (None, error.to_string()))?;
        if let Some(malformed) = decoded.malformed.into_iter().next() {
            return Err((Some(malformed.line as usize), malformed.reason));
        }
        arrays.push(Arc::clone(decoded.rows.column(0)));
    }
    Ok(arrays)
}

/// Parses the usual form of a value that is stored as an integer.
fn integer(data_type: &DataType, text: &str) -> Option<i64> {
    let has_form = |form: &str| {
        let fits =
            |(own, wanted): (u8, u8)| own == wanted || wanted == b'0' && own.is_ascii_digit();
        text.len() <= form.len() && text.bytes().zip(form.bytes()).all(fits)
    };
    match data_type {
        DataType::Int16 => text.parse::<i16>().ok().map(i64::from),
        DataType::Int32 => text.parse::<i32>().ok().map(i64::from),
        DataType::Int64 => text.parse().ok(),
        DataType::Boolean => parse_boolean(text).map(i64::from),
        DataType::Date32
            if text.len() == 10 && has_form("0000-00-00") && !text.starts_with('0') =>
        {
            Date32Type::parse(text).map(i64::from)
        }
        DataType::Timestamp(TimeUnit::Microsecond, None)
            if text.len() >= 19
                && has_form("0000-00-00 00:00:00.000000")
                && &text[17..19] < "60" =>
        {
            string_to_timestamp_nanos(text).ok().map(|nanos| nanos / 1000)
        }
        _ => None,
    }
}

/// Parses a decimal that needs no rounding.
fn decimal(data_type: &DataType, text: &str) -> Option<i128> {
    let DataType::Decimal128(precision, scale) = *data_type else { return None };
    let number = text.strip_prefix('-').unwrap_or(text);
    let (whole, fraction) = number.split_once('.').unwrap_or((number, ""));
    let zeros = usize::try_from(scale).ok()?.checked_sub(fraction.len())?;
    (!whole.is_empty() && whole.len() + fraction.len() + zeros <= usize::from(precision))
        .then_some(())?;
    let mut digits = whole.bytes().chain(fraction.bytes()).chain(std::iter::repeat_n(b'0', zeros));
    let value = digits.try_fold(0_i128, |value, digit| {
        Some(10 * value + i128::from(char::from(digit).to_digit(10)?))
    })?;
    Some(if number.len() < text.len() { -value } else { value })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_parsed_value_is_that_of_the_json_format() {
        let numbers = "0|-0|+7|007|32767|32768|-2147483648|1.5|-0.25|1.005|99.99|99.995|1.|.5|1e1| 3|NaN|-inf|1e999|x|";
        let times = "2026-01-31|2026-02-30|0001-01-01|1969-12-31 23:59:59.999999|2026-01-31 12:00:00|\
                     2026-01-31 12:00:00.5|2026-01-31 12:00:00.|2016-12-31 23:59:60|\
                     2026-01-31T12:00:00+02|9999-12-31 00:00:00";
        let types = [
            (DataType::Int16, numbers),
            (DataType::Int32, numbers),
            (DataType::Int64, numbers),
            (DataType::Float64, numbers),
            (DataType::Decimal128(4, 2), numbers),
            (DataType::Utf8View, "| a |\"\\"),
            (DataType::Boolean, "t|FALSE| yes|0|maybe"),
            (DataType::Date32, times),
            (DataType::Timestamp(TimeUnit::Microsecond, None), times),
        ];
        for (data_type, texts) in types {
            let (mut all, mut expected) = (ColumnValues::new(&data_type), Vec::new());
            for text in texts.split('|') {
                let json = to_json(&data_type, text, Zone::UTC)
                    .map(|json| format!("{{\"value\":{json}}}\n"));
                let decoded = json.and_then(|json| decode(&json, data_type.clone()).ok()?.pop());
                let mut one = ColumnValues::new(&data_type);
                let parsed = one.push(text, 1, Zone::UTC).and_then(|()| one.finish().ok());
                assert_eq!(parsed, decoded, "{text:?} as {data_type}");
                if let Some(value) = decoded {
                    all.push(text, 1, Zone::UTC).unwrap();
                    all.push_null();
                    expected.extend([value, new_null_array(&data_type, 1)]);
                }
            }
            let expected: Vec<_> = expected.iter().map(AsRef::as_ref).collect();
            assert_eq!(&all.finish().unwrap(), &arrow::compute::concat(&expected).unwrap());
        }
    }

    #[test]
    fn a_value_that_only_the_json_format_refuses_is_reported_with_its_line() {
        let mut values = ColumnValues::new(&DataType::Decimal128(4, 2));
        for (line, text) in (5..).zip(["1", "1.005", "99.995"]) {
            values.push(text, line, Zone::UTC).unwrap();
        }
        assert_eq!(values.finish().unwrap_err().0, Some(7));
    }
}
