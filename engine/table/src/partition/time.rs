//! Extracts a partition's time from its directory names.

use std::ops::Range;

use chrono::{DateTime, Months, NaiveDate, NaiveTime};
use rainstorm_core::time::TimestampMs;
use rainstorm_core::{Error, Result};

use super::commit::values;

const DAY_MS: i64 = 86_400_000;
/// The lengths of a day, an hour, a minute and a second.
const UNITS_MS: [i64; 4] = [DAY_MS, 3_600_000, 60_000, 1000];

/// A template in which `$column` stands for the value of a partition column.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Pattern(String);

impl Pattern {
    pub fn new(text: &str) -> Self {
        Self(text.to_owned())
    }

    pub fn as_str(&self) -> &str {
        &self.0
    }

    /// Returns a name in the pattern that is not one of `columns`.
    pub fn unknown(&self, columns: &[&str]) -> Option<&str> {
        self.0.split('$').skip(1).find_map(|rest| {
            let is_known = columns.iter().any(|column| rest.starts_with(column));
            let end = rest.find(|c: char| !c.is_alphanumeric() && c != '_').unwrap_or(rest.len());
            (!is_known).then(|| &rest[..end])
        })
    }

    /// Substitutes values for their columns, and returns the text and where the last value is in
    /// it. Returns `None` if one of them is NULL.
    fn fill(&self, mut values: Vec<(String, Option<String>)>) -> Option<(String, Range<usize>)> {
        // One column's name may be a prefix of another's.
        values.sort_by_key(|(column, _)| std::cmp::Reverse(column.len()));
        let (mut text, mut last) = (String::new(), 0..0);
        let mut parts = self.0.split('$');
        text.push_str(parts.next().unwrap_or_default());
        for part in parts {
            let named = values.iter().find(|(column, _)| part.starts_with(column.as_str()));
            if let Some((column, value)) = named {
                let start = text.len();
                text.push_str(value.as_deref()?);
                last = start..text.len();
                text.push_str(&part[column.len()..]);
            } else {
                text.push('$');
                text.push_str(part);
            }
        }
        Some((text, last))
    }
}

/// Returns a partition's time, from the pattern or else from the first column. Returns `None` if a
/// value is NULL.
///
/// # Errors
/// `Invalid` if the values are not a time.
pub(crate) fn of_folder(folder: &str, pattern: Option<&Pattern>) -> Result<Option<TimestampMs>> {
    let Some((text, _)) = text_of(folder, pattern) else { return Ok(None) };
    parse(&text).map(Some).ok_or_else(|| {
        Error::Invalid(format!(
            "partition '{folder}': '{text}' is not a time such as '2024-01-31 12:00:00', \
             which the partition-time trigger needs"
        ))
    })
}

/// Returns the local time at which a partition's span ends, or `None` if it has no time.
///
/// The span is one unit of the finest field that a column supplies: `$dt $hr:00:00` is an hour. A
/// column with a whole timestamp may have been rounded, so its trailing zeros count as not supplied.
pub(crate) fn end_of_folder(folder: &str, pattern: Option<&Pattern>) -> Option<TimestampMs> {
    let (text, last) = text_of(folder, pattern)?;
    let start = parse(&text)?;
    let numbers = text[..last.end].split(|c: char| !c.is_ascii_digit());
    let months = |count| {
        let end = DateTime::from_timestamp_millis(start)?.checked_add_months(Months::new(count))?;
        Some(end.timestamp_millis())
    };
    if text[last].contains(':') {
        return Some(start + UNITS_MS.into_iter().find(|unit| start % unit == 0).unwrap_or(1000));
    }
    match numbers.filter(|number| !number.is_empty()).count() {
        0 => None,
        1 => months(12),
        2 => months(1),
        fields => Some(start + UNITS_MS.get(fields - 3).unwrap_or(&1000)),
    }
}

/// Returns the text of a partition's time, and where the last column's value is in it.
fn text_of(folder: &str, pattern: Option<&Pattern>) -> Option<(String, Range<usize>)> {
    if let Some(pattern) = pattern {
        return pattern.fill(values(folder).collect());
    }
    let text = values(folder).next()?.1?;
    let all = 0..text.len();
    Some((text, all))
}

/// Parses a date with an optional time. Fields other than the year have one or two digits.
fn parse(text: &str) -> Option<TimestampMs> {
    let text = text.trim();
    let (date, time) = text.split_once([' ', 'T']).unwrap_or((text, "0:00:00"));
    let mut date = date.split('-').map(str::parse::<i32>);
    let (year, month, day) = (date.next()?.ok()?, date.next()?.ok()?, date.next()?.ok()?);
    let (time, fraction) = time.split_once('.').unwrap_or((time, ""));
    let mut time = time.trim().split(':').map(str::parse::<u32>);
    let (hour, minute) = (time.next()?.ok()?, time.next()?.ok()?);
    let second = time.next().unwrap_or(Ok(0)).ok()?;
    if date.next().is_some()
        || time.next().is_some()
        || !fraction.bytes().all(|b| b.is_ascii_digit())
    {
        return None;
    }
    let millis = format!("{fraction:0<3}").get(..3)?.parse().ok()?;
    let date = NaiveDate::from_ymd_opt(year, u32::try_from(month).ok()?, u32::try_from(day).ok()?)?;
    let time = NaiveTime::from_hms_milli_opt(hour, minute, second, millis)?;
    Some(date.and_time(time).and_utc().timestamp_millis())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn times_are_read_as_flink_does() {
        const DAY: i64 = 86_400_000;
        for (text, expected) in [
            ("1970-01-02", Some(DAY)),
            ("1970-1-2 3:00:00", Some(DAY + 3 * 3_600_000)),
            ("1970-01-02 00:01:02.5", Some(DAY + 62_500)),
            ("1970-01-02 00:01", Some(DAY + 60_000)),
            ("1969-12-31", Some(-DAY)),
            ("19700102", None),
            ("1970-13-02", None),
            ("1970-01-02 25:00:00", None),
            ("soon", None),
        ] {
            assert_eq!(parse(text), expected, "{text}");
        }
    }

    #[test]
    fn columns_stand_in_the_pattern() {
        let time = |folder, pattern: &str| of_folder(folder, Some(&Pattern::new(pattern)));
        let folder = "d=1970-01-01/day=1/h=05";
        assert_eq!(time(folder, "$d $h:00:00").unwrap(), Some(5 * 3_600_000));
        assert_eq!(time(folder, "1970-01-$day").unwrap(), Some(0));
        assert!(time(folder, "$x").is_err());
        assert_eq!(of_folder("at=1970-01-01 00%3A00%3A01", None).unwrap(), Some(1000));
        assert_eq!(of_folder("at=__HIVE_DEFAULT_PARTITION__", None).unwrap(), None);
        assert_eq!(Pattern::new("$d $hour").unknown(&["d", "h"]), None);
        assert_eq!(Pattern::new("$x_y:00").unknown(&["d"]), Some("x_y"));
    }

    #[test]
    fn a_partition_spans_the_finest_field_of_its_columns() {
        let check = |folder: &str, pattern: Option<&str>, end: &str| {
            let found = end_of_folder(folder, pattern.map(Pattern::new).as_ref());
            assert_eq!(found, parse(end), "{folder}");
        };
        check("dt=2024-01-31/hr=5", None, "2024-02-01");
        check("dt=2024-01-31/hr=0", Some("$dt $hr:00:00"), "2024-01-31 01:00");
        check("dt=2024-01-31", Some("$dt 00:00:00"), "2024-02-01");
        check("y=2024/m=2", Some("$y-$m-01 00:00:00"), "2024-03-01");
        check("month=2024-12", Some("$month-01"), "2025-01-01");
        check("y=2024", Some("$y-01-01"), "2025-01-01");
        check("t=2024-01-31 00%3A00%3A00", None, "2024-02-01");
        check("t=2024-01-31 12%3A00%3A00", None, "2024-01-31 13:00");
        check("t=2024-01-31 12%3A01%3A00", None, "2024-01-31 12:02");
        check("region=eu", None, "no time");
        check("dt=2024-01-31", Some("2020-01-01"), "no time");
    }
}
