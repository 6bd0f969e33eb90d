//! Reads dates, times and timestamps from text.

use std::sync::Arc;

use chrono::NaiveDate;
use datafusion::common::Result;
use datafusion::logical_expr::ScalarUDF;
use rainstorm_core::postgres::time::{DAY, SECOND};
use rainstorm_core::time::Zone;

use super::intervals::{HOUR, clock};
use super::row::Takes::Text;
use super::row::{Date, Instant, Local, invalid_input, strict};

/// The forms of a date, with the month before the day where that is ambiguous.
const DATE_FORMATS: &[&str] =
    &["%Y-%m-%d", "%Y/%m/%d", "%m/%d/%Y", "%m-%d-%Y", "%Y%m%d", "%B %d %Y", "%d %B %Y", "%d-%B-%Y"];

pub(super) fn functions() -> Vec<Arc<ScalarUDF>> {
    vec![
        strict("postgres_date", &[Text], |row| Ok(Some(Date(read(row.text(0), "date")?.days)))),
        strict("postgres_timestamp", &[Text], |row| {
            Ok(Some(Local(read(row.text(0), "timestamp")?.local())))
        }),
        strict("postgres_timestamptz", &[Text, Text], |row| {
            let written = read(row.text(0), "timestamp with time zone")?;
            let zone = written.zone.map_or_else(|| row.zone(1), Ok)?;
            Ok(Some(Instant(instant_of(written.local(), zone))))
        }),
        // The result is on the first day of 1970.
        strict("postgres_time", &[Text], |row| {
            let text = row.text(0);
            let written = parse(text).or_else(|| parse(&format!("1970-01-01 {text}")));
            let micros = written.map(|written| written.micros).filter(|micros| *micros < DAY);
            micros.map(|micros| Some(Local(micros))).ok_or_else(|| invalid_input("time", text))
        }),
    ]
}

/// Converts a local time to an instant. A repeated time is the later instant.
pub(super) fn instant_of(local: i64, zone: Zone) -> i64 {
    let seconds = local.div_euclid(SECOND);
    let after = zone.offset_at(seconds + DAY / SECOND);
    let is_valid = zone.offset_at(seconds - i64::from(after)) == after;
    let offset = if is_valid { after } else { zone.offset_of_local(seconds) };
    local.saturating_sub(i64::from(offset) * SECOND)
}

struct Written {
    days: i32,
    micros: i64,
    zone: Option<Zone>,
}

impl Written {
    fn local(&self) -> i64 {
        i64::from(self.days) * DAY + self.micros
    }
}

fn read(text: &str, type_name: &str) -> Result<Written> {
    parse(text).ok_or_else(|| invalid_input(type_name, text))
}

fn parse(text: &str) -> Option<Written> {
    let text = text.trim();
    if text.eq_ignore_ascii_case("epoch") {
        return Some(Written { days: 0, micros: 0, zone: Some(Zone::UTC) });
    }
    let Some(colon) = text.find(':') else {
        // JDBC adds an offset to a date.
        let (date, offset) =
            text.rsplit_once(' ').filter(|(_, it)| it.starts_with(['+', '-'])).unzip();
        let zone = offset.map_or(Some(None), |offset| zone(offset).map(Some))?;
        return Some(Written { days: days(date.unwrap_or(text))?, micros: 0, zone });
    };
    let date = text[..colon].trim_end_matches(|it: char| it.is_ascii_digit());
    if let Some(date_only) = date.strip_suffix(['+', '-']) {
        let zone = Some(zone(&text[date_only.len()..])?);
        return Some(Written { days: days(date_only)?, micros: 0, zone });
    }
    let rest = &text[date.len()..];
    let end = rest.find(|it: char| !it.is_ascii_digit() && !":.".contains(it));
    let (time, rest) = rest.split_at(end.unwrap_or(rest.len()));
    let (mut micros, mut rest) = (clock(time).filter(|micros| *micros <= DAY)?, rest.trim());
    let (word, after) = rest.split_once(' ').unwrap_or((rest, ""));
    if let Some(half) = ["am", "pm"].iter().position(|half| half.eq_ignore_ascii_case(word)) {
        micros = Some(micros).filter(|micros| *micros < 13 * HOUR)? % (12 * HOUR);
        (micros, rest) = (micros + half as i64 * 12 * HOUR, after.trim());
    }
    let zone = if rest.is_empty() { None } else { Some(zone(rest)?) };
    Some(Written { days: days(date.strip_suffix(['T', 't', ' '])?)?, micros, zone })
}

fn days(text: &str) -> Option<i32> {
    let text = text.trim().replace(',', "");
    // A shorter year would need a guess at its century, and at the order of the fields.
    let has_year = text.split(|it: char| !it.is_ascii_digit()).any(|number| number.len() >= 4);
    let starts_with_year = text.bytes().take_while(u8::is_ascii_digit).count() >= 4;
    let formats =
        DATE_FORMATS.iter().filter(|it| has_year && it.starts_with("%Y") == starts_with_year);
    let mut dates = formats.filter_map(|format| NaiveDate::parse_from_str(&text, format).ok());
    dates.next().map(|date| date.to_epoch_days())
}

/// Reads an ISO offset or the name of a zone.
fn zone(text: &str) -> Option<Zone> {
    if ["z", "utc", "gmt"].iter().any(|name| name.eq_ignore_ascii_case(text)) {
        return Some(Zone::UTC);
    }
    let is_offset = text.starts_with(['+', '-']);
    (is_offset || text.contains('/')).then(|| text.parse().ok())?
}
