//! Reads the notations of time that logs have, beside ISO 8601.

use chrono::{DateTime, Datelike as _, NaiveDateTime, SecondsFormat, TimeDelta};

/// A leap year, in which every day of a log exists.
const ANY_YEAR: i32 = 2000;
/// The longest time between two leap years.
const LEAP_YEARS_APART: i32 = 8;

/// A time in a notation of logs.
pub(super) enum LogTime {
    /// Holds the time in ISO 8601.
    Complete(String),
    /// Holds the time in [`ANY_YEAR`].
    WithoutYear(NaiveDateTime),
}

/// Parses `10/Oct/2000:13:55:36 -0700`, `2000-10-10 13:55:36,123` or `Oct 10 13:55:36`.
pub(super) fn parse(text: &str) -> Option<LogTime> {
    match text.as_bytes() {
        [_, _, b'/', _, _, _, b'/', ..] => {
            let time = DateTime::parse_from_str(text, "%d/%b/%Y:%H:%M:%S %z").ok()?;
            Some(LogTime::Complete(time.to_rfc3339_opts(SecondsFormat::Secs, false)))
        }
        bytes @ [_, _, _, _, b'-', ..] if bytes.get("2000-10-10 13:55:36".len()) == Some(&b',') => {
            Some(LogTime::Complete(text.replacen(',', ".", 1)))
        }
        [b'A'..=b'Z', _, _, b' ', ..] => {
            let dated = format!("{ANY_YEAR} {text}");
            let time = NaiveDateTime::parse_from_str(&dated, "%Y %b %e %H:%M:%S%.f").ok()?;
            Some(LogTime::WithoutYear(time))
        }
        _ => None,
    }
}

/// Moves a time to the latest year in which it has passed. A day of tolerance covers time zones.
pub(super) fn latest_past(time: NaiveDateTime, now_ms: i64) -> Option<NaiveDateTime> {
    let limit = DateTime::from_timestamp_millis(now_ms)?.naive_utc() + TimeDelta::days(1);
    let years = (limit.year() - LEAP_YEARS_APART..=limit.year()).rev();
    years.filter_map(|year| time.with_year(year)).find(|time| *time <= limit)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_time_without_a_year_is_the_latest_that_has_passed() {
        let now = DateTime::parse_from_rfc3339("2027-01-04T12:00:00Z").unwrap().timestamp_millis();
        let dated = |text| match parse(text) {
            Some(LogTime::WithoutYear(time)) => latest_past(time, now).unwrap().to_string(),
            _ => panic!("{text}"),
        };
        assert_eq!(dated("Jan  4 23:00:00"), "2027-01-04 23:00:00");
        assert_eq!(dated("Dec 31 23:59:59.5"), "2026-12-31 23:59:59.500");
        assert_eq!(dated("Feb 29 01:02:03"), "2024-02-29 01:02:03");
    }
}
