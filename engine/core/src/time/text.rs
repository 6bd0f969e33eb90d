//! Formats timestamps as `2001-01-01 00:00:00.000`, with 6 or 9 fractional digits if needed.
//! Completes timestamps that lack seconds.

use std::sync::Arc;

use arrow::array::{Array, ArrayRef, AsArray, StringBuilder};
use arrow::compute::cast;
use arrow::datatypes::{DataType, Int64Type, TimeUnit};
use arrow::error::ArrowError;
use chrono::{DateTime, Datelike, NaiveDateTime, Timelike};

use crate::condition::Condition;

/// Formats a timestamp column as strings. Other columns are returned unchanged.
pub fn column_as_text(column: &ArrayRef) -> Result<ArrayRef, ArrowError> {
    let DataType::Timestamp(unit, zone) = column.data_type() else {
        return Ok(Arc::clone(column));
    };
    let mut texts = StringBuilder::with_capacity(column.len(), 24 * column.len());
    let times = TimestampFormatter::new(*unit, zone.is_some());
    times.each_text(column, |text| texts.append_option(text))?;
    Ok(Arc::new(texts.finish()))
}

/// Returns the parts of a timestamp such as `2001-02-03 4:05Z` with two digits for the hour, and
/// with seconds. Returns `None` unless it ends after the minutes or has a zone there.
pub fn with_seconds(text: &str) -> Option<[&str; 5]> {
    let (date, time) = text.split_at_checked("2001-02-03 ".len())?;
    let (padding, length) = match time.as_bytes() {
        [_, b':', ..] => ("0", "4:05".len()),
        [_, _, b':', ..] => ("", "04:05".len()),
        _ => return None,
    };
    let (time, zone) = time.split_at_checked(length)?;
    let lacks_seconds = zone.is_empty() || zone.starts_with(['Z', 'z', '+', '-', ' ']);
    lacks_seconds.then_some([date, padding, time, ":00", zone])
}

/// Returns the number of units per second.
pub fn per_second(unit: TimeUnit) -> i64 {
    match unit {
        TimeUnit::Second => 1,
        TimeUnit::Millisecond => 1_000,
        TimeUnit::Microsecond => 1_000_000,
        TimeUnit::Nanosecond => 1_000_000_000,
    }
}

/// Returns the number of digits that a unit has after the decimal point of the seconds.
pub fn fraction_digits(unit: TimeUnit) -> u8 {
    per_second(unit).ilog10() as u8
}

/// Formats the timestamps of one type.
#[derive(Debug)]
pub struct TimestampFormatter {
    unit: TimeUnit,
    per_second: i64,
    zoned: bool,
    /// The minimum number of fractional digits: 3, 6 or 9.
    digits_min: u32,
    /// The last formatted second and its string, cached because rows arrive in time order.
    second: Option<i64>,
    second_text: Vec<u8>,
}

impl TimestampFormatter {
    /// Creates a formatter that writes at least three fractional digits, and a final `Z` if
    /// `zoned`.
    pub fn new(unit: TimeUnit, zoned: bool) -> Self {
        let (second, second_text) = Default::default();
        Self { unit, per_second: per_second(unit), zoned, digits_min: 3, second, second_text }
    }

    /// Sets the minimum number of fractional digits: 3, 6 or 9.
    pub fn with_digits_min(self, digits_min: u32) -> Self {
        Self { digits_min, ..self }
    }

    /// Calls `visit` with each formatted value of a timestamp column.
    pub fn each_text(
        mut self,
        column: &ArrayRef,
        mut visit: impl FnMut(Option<&str>),
    ) -> Result<(), ArrowError> {
        let numbers = cast(column, &DataType::Int64)?;
        let mut text = Vec::with_capacity(32);
        for number in numbers.as_primitive::<Int64Type>() {
            let Some(number) = number else {
                visit(None);
                continue;
            };
            text.clear();
            self.write(number, &mut text)?;
            visit(Some(str::from_utf8(&text).expect("digits and separators are UTF-8")));
        }
        Ok(())
    }

    /// Appends the time that is `number` units after 1970.
    pub fn write(&mut self, number: i64, text: &mut Vec<u8>) -> Result<(), ArrowError> {
        let second = number.div_euclid(self.per_second);
        if self.second != Some(second) {
            let time = DateTime::from_timestamp(second, 0).ok_or_else(|| {
                let unit = self.unit;
                Condition::TimeOutOfRange
                    .arrow_error(format!("timestamp {number} ({unit:?}) is out of range"))
            })?;
            self.second = Some(second);
            self.second_text.clear();
            write_second(time.naive_utc(), &mut self.second_text);
        }
        text.extend_from_slice(&self.second_text);
        let nanos = number.rem_euclid(self.per_second) * (1_000_000_000 / self.per_second);
        write_fraction(nanos as u32, self.digits_min, text);
        if self.zoned {
            text.push(b'Z');
        }
        Ok(())
    }
}

fn write_second(time: NaiveDateTime, text: &mut Vec<u8>) {
    match u32::try_from(time.year()) {
        Ok(year) if year <= 9999 => write_digits(year, 4, text),
        _ => text.extend_from_slice(time.year().to_string().as_bytes()),
    }
    let parts = [
        (b'-', time.month()),
        (b'-', time.day()),
        (b' ', time.hour()),
        (b':', time.minute()),
        (b':', time.second()),
    ];
    for (separator, number) in parts {
        text.push(separator);
        write_digits(number, 2, text);
    }
}

fn write_fraction(nanos: u32, digits_min: u32, text: &mut Vec<u8>) {
    text.push(b'.');
    match nanos {
        _ if nanos.is_multiple_of(1_000_000) && digits_min <= 3 => {
            write_digits(nanos / 1_000_000, 3, text);
        }
        _ if nanos.is_multiple_of(1_000) && digits_min <= 6 => {
            write_digits(nanos / 1_000, 6, text);
        }
        _ => write_digits(nanos, 9, text),
    }
}

fn write_digits(number: u32, digits: u32, text: &mut Vec<u8>) {
    for place in (0..digits).rev() {
        let digit = number / 10_u32.pow(place) % 10;
        text.push(b'0' + digit as u8);
    }
}

#[cfg(test)]
mod tests {
    use arrow::array::{AsArray, TimestampMicrosecondArray, TimestampMillisecondArray};

    use super::*;

    fn texts(column: impl Array + 'static) -> Vec<String> {
        let column: ArrayRef = Arc::new(column);
        let texts = column_as_text(&column).unwrap();
        texts.as_string::<i32>().iter().map(|text| text.unwrap_or("NULL").to_owned()).collect()
    }

    #[test]
    fn times_have_milliseconds_at_least() {
        let millis = TimestampMillisecondArray::from(vec![Some(978_307_200_000), Some(-1), None]);
        let expected = ["2001-01-01 00:00:00.000", "1969-12-31 23:59:59.999", "NULL"];
        assert_eq!(texts(millis), expected);
        let micros = TimestampMicrosecondArray::from(vec![1_500_000, 1_000_001]);
        let expected = ["1970-01-01 00:00:01.500", "1970-01-01 00:00:01.000001"];
        assert_eq!(texts(micros.clone()), expected);
        let zoned = micros.with_timezone("UTC");
        assert_eq!(texts(zoned)[0], "1970-01-01 00:00:01.500Z");
    }
}
