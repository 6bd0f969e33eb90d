//! Parses the timestamps of other services. One without a zone is in local time.

use std::sync::LazyLock;

use chrono::{DateTime, Datelike as _, Local, NaiveDateTime};
use regex::Regex;

const DAY_US: i64 = 86_400_000_000;
const WITH_ZONE: [&str; 3] = ["%Y-%m-%dT%T%.f%#z", "%Y-%m-%d %T%.f%#z", "%d/%b/%Y:%T %z"];
const WITHOUT_ZONE: [&str; 2] = ["%Y-%m-%dT%T%.f", "%Y-%m-%d %T%.f"];

static LEADING: LazyLock<Regex> = LazyLock::new(|| {
    let day = r"\d{4}-\d\d-\d\d[T ]|[A-Z][a-z]{2} [ \d]\d ";
    let text = format!(r"(?-u)^\[?(?:{day})\d\d:\d\d:\d\d(?:[.,]\d+)?(?:Z|[+-]\d\d:?\d\d)?");
    Regex::new(&text).expect("the pattern is valid")
});

/// Parses the timestamp at the start of a line, in µs since 1970.
pub(crate) fn leading(line: &str, now_us: i64) -> Option<i64> {
    parse(LEADING.find(line)?.as_str().trim_start_matches('['), now_us)
}

/// Parses a timestamp, in µs since 1970.
pub(crate) fn parse(text: &str, now_us: i64) -> Option<i64> {
    let text = &text.replace(',', ".");
    let zoned = WITH_ZONE.iter().find_map(|layout| DateTime::parse_from_str(text, layout).ok());
    zoned
        .map(|time| time.timestamp_micros())
        .or_else(|| WITHOUT_ZONE.iter().find_map(|layout| local(text, layout)))
        .or_else(|| without_year(text, now_us))
        .or_else(|| of_number(text.parse().ok()?))
}

fn local(text: &str, layout: &str) -> Option<i64> {
    let time = NaiveDateTime::parse_from_str(text, layout).ok()?;
    Some(time.and_local_timezone(Local).earliest()?.timestamp_micros())
}

/// Parses syslog's `Feb  3 04:05:06`, in the latest year that puts it at most a day in the future.
fn without_year(text: &str, now_us: i64) -> Option<i64> {
    let latest_us = now_us + DAY_US;
    let year = DateTime::from_timestamp_micros(latest_us)?.year();
    let in_year = |year| local(&format!("{year} {text}"), "%Y %b %e %T%.f");
    in_year(year).filter(|time_us| *time_us <= latest_us).or_else(|| in_year(year - 1))
}

/// Parses a Unix time in seconds, milliseconds, microseconds or nanoseconds: the first unit that
/// gives a date before about the year 5000.
fn of_number(number: f64) -> Option<i64> {
    let mut times = [1e6, 1e3, 1.0, 1e-3].into_iter().map(|unit_us| number * unit_us);
    times.find(|time_us| (0.0..9e16).contains(time_us)).map(|time_us| time_us.round() as i64)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// 2001-02-03 04:05:06 UTC.
    const NOW_US: i64 = 981_173_106_000_000;

    #[test]
    fn equivalent_timestamp_formats_parse_equally() {
        for text in [
            "2001-02-03T04:05:06Z",
            "2001-02-03 05:05:06,000+0100",
            "03/Feb/2001:04:05:06 +0000",
            "981173106",
            "981173106000",
        ] {
            assert_eq!(parse(text, 0), Some(NOW_US), "{text}");
        }
        assert_eq!((parse("NaN", 0), leading("981173106 rows", 0)), (None, None));
    }

    #[test]
    fn a_time_without_a_year_is_of_the_past() {
        for (line, time) in [
            ("Feb  1 04:05:06 a", "2001-02-01 04:05:06"),
            ("[Dec 24 04:05:06] a", "2000-12-24 04:05:06"),
        ] {
            assert_eq!(leading(line, NOW_US).unwrap(), parse(time, 0).unwrap());
        }
    }
}
