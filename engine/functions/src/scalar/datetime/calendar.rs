//! Date and time arithmetic in the proleptic Gregorian calendar.

use std::fmt::Write;

use arrow::array::{Array, ArrayRef, AsArray, Int64Array};
use arrow::compute::cast;
use arrow::datatypes::{DataType, Decimal128Type, Float64Type, Int64Type, TimeUnit};
use chrono::DateTime;
use datafusion::common::ScalarValue;
use datafusion::error::Result;
use rainstorm_core::condition::Condition;
use rainstorm_core::time::Zone;
use rainstorm_core::time::calendar::{civil_from_days, days_from_civil};

pub(crate) const MICROS_PER_SECOND: i64 = 1_000_000;
pub(crate) const MICROS_PER_MINUTE: i64 = 60 * MICROS_PER_SECOND;
pub(crate) const MICROS_PER_HOUR: i64 = 60 * MICROS_PER_MINUTE;
pub(crate) const MICROS_PER_DAY: i64 = 24 * MICROS_PER_HOUR;

/// Names of the months.
pub(crate) const MONTHS: [&str; 12] = [
    "January",
    "February",
    "March",
    "April",
    "May",
    "June",
    "July",
    "August",
    "September",
    "October",
    "November",
    "December",
];
/// Names of the days of a week.
pub(crate) const DAYS: [&str; 7] =
    ["Monday", "Tuesday", "Wednesday", "Thursday", "Friday", "Saturday", "Sunday"];

/// The Java pattern of the functions whose pattern is optional.
pub const DEFAULT_PATTERN: &str = "yyyy-MM-dd HH:mm:ss";

/// A time to print.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Moment {
    /// The local time, in microseconds since 1970.
    pub(crate) micros: i64,
    /// The nanoseconds after that microsecond.
    pub(crate) nanos: u16,
    /// The seconds east of UTC.
    pub(crate) offset: i32,
    pub(crate) zone: Option<Zone>,
}

impl Moment {
    /// Returns a time without a zone.
    pub(crate) fn local(micros: i64) -> Self {
        Self { micros, nanos: 0, offset: 0, zone: None }
    }

    /// Returns the local time of an instant that is given in microseconds since 1970.
    pub(crate) fn of_instant(micros: i64, zone: Zone) -> Self {
        let offset = zone.offset_at(micros.div_euclid(MICROS_PER_SECOND));
        let micros = micros.saturating_add(i64::from(offset) * MICROS_PER_SECOND);
        Self { micros, nanos: 0, offset, zone: Some(zone) }
    }

    /// Returns a local time with the offset that it has in a zone.
    pub(crate) fn in_zone(micros: i64, zone: Zone) -> Self {
        let offset = zone.offset_of_local(micros.div_euclid(MICROS_PER_SECOND));
        Self { micros, nanos: 0, offset, zone: Some(zone) }
    }
}

/// A compiled pattern for formatting timestamps.
pub(crate) trait Pattern {
    /// Returns the length of the epoch-aligned periods within which all local times format alike.
    fn resolution_micros(&self) -> i64;

    /// Appends a time.
    fn format(&self, moment: Moment, out: &mut String);
}

/// A timestamp, split into its calendar fields.
#[derive(Debug, Clone, Copy)]
pub(crate) struct DateTimeParts {
    pub(crate) year: i64,
    pub(crate) month: u32,
    pub(crate) day: u32,
    /// Days since 1970.
    pub(crate) days: i64,
    pub(crate) hour: i64,
    pub(crate) minute: i64,
    pub(crate) second: i64,
    pub(crate) micros: i64,
}

impl DateTimeParts {
    /// Splits a timestamp that is given in microseconds since 1970.
    pub(crate) fn new(micros: i64) -> Self {
        let days = micros.div_euclid(MICROS_PER_DAY);
        let of_day = micros.rem_euclid(MICROS_PER_DAY);
        let (year, month, day) = civil_from_days(days);
        Self {
            year,
            month,
            day,
            days,
            hour: of_day / MICROS_PER_HOUR,
            minute: of_day / MICROS_PER_MINUTE % 60,
            second: of_day / MICROS_PER_SECOND % 60,
            micros: of_day % MICROS_PER_SECOND,
        }
    }

    /// Splits the midnight of a day since 1970.
    pub(crate) fn of_day(days: i64) -> Self {
        let (year, month, day) = civil_from_days(days);
        Self { year, month, day, days, hour: 0, minute: 0, second: 0, micros: 0 }
    }

    /// Returns the day of the year, from 1.
    pub(crate) fn day_of_year(&self) -> i64 {
        self.days - days_from_civil(self.year, 1, 1) + 1
    }

    /// Returns the day of the week, from Monday = 0.
    pub(crate) fn weekday(&self) -> usize {
        (self.days + 3).rem_euclid(7) as usize
    }

    /// Returns the ISO 8601 year and week number (from 1).
    pub(crate) fn iso_week(&self) -> (i64, i64) {
        let thursday = self.days - self.weekday() as i64 + 3;
        let (year, _, _) = civil_from_days(thursday);
        (year, (thursday - days_from_civil(year, 1, 1)) / 7 + 1)
    }

    /// Returns the hour on a 12-hour clock.
    pub(crate) fn hour_of_twelve(&self) -> i64 {
        (self.hour + 11) % 12 + 1
    }
}

/// Appends a number, padded with zeros to `width`.
pub(crate) fn number(value: i64, width: usize, out: &mut String) {
    if (0..100).contains(&value) && width == 2 {
        // Fast path for the common case of two digits, without the formatter.
        out.push(char::from(b'0' + (value / 10) as u8));
        out.push(char::from(b'0' + (value % 10) as u8));
        return;
    }
    // Writing to a String does not fail.
    let _ = write!(out, "{value:0width$}");
}

/// Converts numbers to counts of `unit` since 1970, multiplying each row by its `width`. The result
/// is NULL if the number or the width is.
///
/// Fractions of a unit are rounded down. The exception is a DOUBLE with a width above 1: its
/// fraction is inexact, so it is rounded to the nearest unit.
///
/// # Errors
/// A number is not finite, or is outside the range of timestamps.
pub(crate) fn counts_of_numbers(
    array: &ArrayRef,
    unit: TimeUnit,
    width: impl Fn(usize) -> Option<i64>,
) -> Result<Int64Array> {
    match array.data_type() {
        DataType::Decimal128(_, scale) => {
            let numbers = array.as_primitive::<Decimal128Type>();
            let per_one = 10_i128.pow(u32::try_from(*scale).unwrap_or_default());
            counts(array, unit, width, |row, width| {
                let count = numbers.value(row).checked_mul(i128::from(width))?;
                Some(count.div_euclid(per_one))
            })
        }
        floating if floating.is_floating() => {
            let doubles = cast(array, &DataType::Float64)?;
            let numbers = doubles.as_primitive::<Float64Type>();
            counts(array, unit, width, |row, width| {
                let number = numbers.value(row);
                let count =
                    if width == 1 { number.floor() } else { (number * width as f64).round() };
                // The cast saturates, and such numbers are out of range anyway.
                count.is_finite().then_some(count as i128)
            })
        }
        _ => {
            let integers = cast(array, &DataType::Int64)?;
            let numbers = integers.as_primitive::<Int64Type>();
            counts(array, unit, width, |row, width| {
                let number = numbers.is_valid(row).then(|| numbers.value(row))?;
                Some(i128::from(number) * i128::from(width))
            })
        }
    }
}

fn counts(
    array: &ArrayRef,
    unit: TimeUnit,
    width: impl Fn(usize) -> Option<i64>,
    count: impl Fn(usize, i64) -> Option<i128>,
) -> Result<Int64Array> {
    let count_of_row = |row: usize| {
        let Some(width) = width(row).filter(|_| array.is_valid(row)) else { return Ok(None) };
        let count = count(row, width).and_then(|count| i64::try_from(count).ok());
        let Some(count) = count.filter(|count| is_time(*count, unit)) else {
            let value = ScalarValue::try_from_array(array, row)?;
            return Err(
                Condition::TimeOutOfRange.error(format!("{value} is out of range for a timestamp"))
            );
        };
        Ok(Some(count))
    };
    (0..array.len()).map(count_of_row).collect()
}

/// Returns whether a number of units since 1970 is within the range of the calendar.
fn is_time(count: i64, unit: TimeUnit) -> bool {
    match unit {
        TimeUnit::Second => DateTime::from_timestamp(count, 0).is_some(),
        TimeUnit::Millisecond => DateTime::from_timestamp_millis(count).is_some(),
        TimeUnit::Microsecond => DateTime::from_timestamp_micros(count).is_some(),
        TimeUnit::Nanosecond => true,
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use arrow::array::{Decimal128Array, Float64Array, UInt64Array};

    use super::*;

    #[test]
    fn numbers_count_units_and_what_is_less_goes_down() {
        let doubles = |value| Arc::new(Float64Array::from(vec![value])) as ArrayRef;
        let decimals = |value| Arc::new(Decimal128Array::from(vec![value])) as ArrayRef;
        let one = |array: &ArrayRef, unit, width| {
            counts_of_numbers(array, unit, |_| Some(width)).map(|counts| counts.value(0))
        };
        for (array, width, expected) in [
            (doubles(-1.5), 1, -2),
            (doubles(1.9), 1, 1),
            (doubles(1_672_535_000.123_456), MICROS_PER_SECOND, 1_672_535_000_123_456),
            // With a scale of ten.
            (decimals(-1), MICROS_PER_SECOND, -1),
            (decimals(19_999), MICROS_PER_SECOND, 1),
        ] {
            assert_eq!(one(&array, TimeUnit::Microsecond, width).expect("a time"), expected);
        }
        for wrong in [doubles(1e300), doubles(f64::NAN), decimals(i128::MAX)] {
            for unit in [TimeUnit::Second, TimeUnit::Nanosecond] {
                let error = one(&wrong, unit, 1).expect_err("is refused").to_string();
                assert!(error.contains("out of range"), "{error}");
            }
        }
        let large = Arc::new(UInt64Array::from(vec![u64::MAX])) as ArrayRef;
        assert!(one(&large, TimeUnit::Nanosecond, 1).is_err());
        let counts = counts_of_numbers(&doubles(1.0), TimeUnit::Second, |_| None);
        assert!(counts.expect("nulls").is_null(0));
    }

    #[test]
    fn dates_and_days_are_inverse() {
        for days in (-1_000_000..1_000_000).step_by(997) {
            let (year, month, day) = civil_from_days(days);
            assert_eq!(days_from_civil(year, month, day), days);
        }
        assert_eq!(civil_from_days(0), (1970, 1, 1));
        assert_eq!(civil_from_days(19_782), (2024, 2, 29));
    }

    #[test]
    fn weeks_are_those_of_their_thursdays() {
        for (date, expected) in [
            ((2024, 1, 1), (2024, 1)),
            ((2023, 1, 1), (2022, 52)),
            ((2020, 12, 31), (2020, 53)),
            ((2019, 12, 30), (2020, 1)),
            ((1969, 12, 28), (1969, 52)),
        ] {
            let (year, month, day) = date;
            let micros = days_from_civil(year, month, day) * MICROS_PER_DAY;
            assert_eq!(DateTimeParts::new(micros).iso_week(), expected, "{date:?}");
        }
    }
}
