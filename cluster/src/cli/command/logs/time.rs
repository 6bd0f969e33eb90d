//! Parses the values of `--since` and `--until`.

use chrono::{DateTime, NaiveDate, NaiveDateTime, NaiveTime};
use rainstorm_base::units::parse_duration;

/// The accepted formats. All are in UTC.
const WITH_DAY: [&str; 4] =
    ["%Y-%m-%d %H:%M:%S%.f", "%Y-%m-%dT%H:%M:%S%.f", "%Y-%m-%d %H:%M", "%Y-%m-%dT%H:%M"];
const OF_DAY: [&str; 2] = ["%H:%M:%S%.f", "%H:%M"];

/// Parses an absolute or relative time into µs since 1970.
pub(super) fn parse(text: &str, now_us: i64) -> Option<i64> {
    let text = text.trim();
    if let Some(ago) = parse_duration(text) {
        return now_us.checked_sub(i64::try_from(ago.as_micros()).ok()?);
    }
    if let Ok(time) = DateTime::parse_from_rfc3339(text) {
        return Some(time.timestamp_micros());
    }
    let in_us = |time: NaiveDateTime| time.and_utc().timestamp_micros();
    let today = DateTime::from_timestamp_micros(now_us)?.date_naive();
    let with_day = || WITH_DAY.iter().find_map(|it| NaiveDateTime::parse_from_str(text, it).ok());
    let of_day = || OF_DAY.iter().find_map(|it| NaiveTime::parse_from_str(text, it).ok());
    let day = || NaiveDate::parse_from_str(text, "%Y-%m-%d").ok();
    with_day()
        .or_else(|| of_day().map(|time| today.and_time(time)))
        .or_else(|| day().map(|day| day.and_time(NaiveTime::MIN)))
        .map(in_us)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn times_are_absolute_of_today_or_ago() {
        // 2001-02-03 04:05:06 UTC.
        let now_us = 981_173_106_000_000;
        let parsed = |text| {
            let time = DateTime::from_timestamp_micros(parse(text, now_us)?)?;
            Some(time.format("%Y-%m-%d %H:%M:%S%.f").to_string())
        };
        for (text, time) in [
            ("10m", "2001-02-03 03:55:06"),
            ("1 day", "2001-02-02 04:05:06"),
            ("2001-01-31 23:59", "2001-01-31 23:59:00"),
            ("2001-01-31T23:59:01.5", "2001-01-31 23:59:01.500"),
            ("2001-01-31T23:59:01+02:00", "2001-01-31 21:59:01"),
            ("2001-01-31", "2001-01-31 00:00:00"),
            ("03:04", "2001-02-03 03:04:00"),
        ] {
            assert_eq!(parsed(text).as_deref(), Some(time), "{text}");
        }
        for text in ["", "yesterday", "25:00", "2001-02-30", "-5m"] {
            assert_eq!(parsed(text), None, "{text}");
        }
    }
}
