//! Parses timestamps in strings. The usual form is read without a search for the closing quote.

use arrow::compute::kernels::cast_utils::string_to_datetime;
use arrow::datatypes::TimeUnit;
use chrono::{NaiveDate, NaiveTime, Utc};
use rainstorm_core::time::text::per_second;

use super::tokens::{digits_of_word, skip_string, word};

const DATE_LENGTH: usize = "2001-02-03 ".len();

/// Parses the timestamps of one column.
pub(super) struct TimestampParser {
    unit: TimeUnit,
    /// By the number of fractional digits: the units that the last digit counts, or else 0.
    steps: [i64; 9],
    /// The last date with the separator after it, and its midnight in seconds since 1970.
    date: [u8; DATE_LENGTH],
    midnight: i64,
}

impl TimestampParser {
    pub(super) fn new(unit: TimeUnit) -> Self {
        let steps = std::array::from_fn(|digits| per_second(unit) / 10_i64.pow(digits as u32));
        Self { unit, steps, date: *b"1970-01-01 ", midnight: 0 }
    }

    /// Parses the string whose opening quote is at `at`. Also returns the position after it.
    #[inline]
    pub(super) fn parse(&mut self, text: &str, at: usize) -> Option<(usize, i64)> {
        self.parse_usual(text.as_bytes(), at + 1).or_else(|| self.parse_any(text, at))
    }

    /// Parses a date, a time with seconds, and perhaps a fraction that the unit holds and a `Z`.
    #[inline]
    fn parse_usual(&mut self, bytes: &[u8], at: usize) -> Option<(usize, i64)> {
        let (date, rest) = bytes.get(at..)?.split_first_chunk()?;
        if *date != self.date {
            (self.midnight, self.date) = (midnight(date)?, *date);
        }
        let (clock, rest) = rest.split_first_chunk()?;
        let mut time = (self.midnight + seconds(*clock)?).checked_mul(self.steps[0])?;
        let mut end = bytes.len() - rest.len();
        if *rest.first()? == b'.' {
            let (count, fraction) = digits_of_word(word(bytes, end + 1));
            let step = *self.steps.get(count).filter(|step| count > 0 && **step > 0)?;
            time = time.checked_add(fraction as i64 * step)?;
            end += 1 + count;
        }
        end += usize::from(*bytes.get(end)? == b'Z');
        (*bytes.get(end)? == b'"').then_some((end + 1, time))
    }

    #[inline(never)]
    fn parse_any(&self, text: &str, at: usize) -> Option<(usize, i64)> {
        let (end, _) = skip_string(text.as_bytes(), at).filter(|(_, has_escapes)| !has_escapes)?;
        let time = string_to_datetime(&Utc, text.get(at + 1..end - 1)?).ok()?;
        let time = match self.unit {
            TimeUnit::Second => time.timestamp(),
            TimeUnit::Millisecond => time.timestamp_millis(),
            TimeUnit::Microsecond => time.timestamp_micros(),
            TimeUnit::Nanosecond => time.timestamp_nanos_opt()?,
        };
        Some((end, time))
    }
}

/// Parses `2001-02-03 ` or `2001-02-03T` into seconds since 1970.
fn midnight(date: &[u8; DATE_LENGTH]) -> Option<i64> {
    let [y1, y2, y3, y4, b'-', m1, m2, b'-', d1, d2, b' ' | b'T'] = *date else { return None };
    let (8, number) = digits_of_word(u64::from_le_bytes([y1, y2, y3, y4, m1, m2, d1, d2])) else {
        return None;
    };
    let number = number as u32;
    let date = NaiveDate::from_ymd_opt((number / 10_000) as i32, number / 100 % 100, number % 100)?;
    Some(date.and_time(NaiveTime::MIN).and_utc().timestamp())
}

/// Parses `04:05:06` into seconds since midnight.
#[inline]
fn seconds(clock: [u8; 8]) -> Option<i64> {
    const LARGEST: [u8; 8] = [2, 9, 0, 5, 9, 0, 5, 9];
    let values = u64::from_le_bytes(clock) ^ u64::from_le_bytes(*b"00:00:00");
    // The addition sets the high bit of a byte that is too large.
    let excess = values.wrapping_add(u64::from_le_bytes(LARGEST.map(|largest| 0x7f - largest)));
    let [hours, _, _, minutes, _, _, seconds, _] =
        values.wrapping_mul(10).wrapping_add(values >> 8).to_le_bytes().map(i64::from);
    ((excess | values) & u64::from_le_bytes([0x80; 8]) == 0 && hours < 24)
        .then_some(3600 * hours + 60 * minutes + seconds)
}
