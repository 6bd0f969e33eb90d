//! Reads dates, times and timestamps from text.

use std::borrow::Cow;
use std::sync::Arc;

use chrono::NaiveDate;
use datafusion::common::Result;
use datafusion::logical_expr::ScalarUDF;
use rainstorm_core::postgres::time::{DAY, SECOND};
use rainstorm_core::time::Zone;

use crate::postgres::intervals::{HOUR, clock};
use crate::postgres::row::Takes::Text;
use crate::postgres::row::{Date, Instant, Local, invalid_time, strict};

/// The forms of a date that begin with its whole year.
const YEAR_FIRST: &[&str] =
    &["%Y-%m-%d", "%Y/%m/%d", "%Y.%m.%d", "%Y%m%d", "%Y-%B-%d", "%Y %B %d", "%Y.%j"];
/// The forms that end in its year, with the month before the day where that is ambiguous.
const YEAR_LAST: &[&str] = &["%m/%d/", "%m-%d-", "%m.%d.", "%B %d ", "%d %B ", "%d-%B-", "%B-%d-"];
const WEEKDAYS: [&str; 7] =
    ["monday", "tuesday", "wednesday", "thursday", "friday", "saturday", "sunday"];
/// Common abbreviations of zones, with their offsets in hours.
#[rustfmt::skip]
const ABBREVIATIONS: [(&str, i8); 20] = [
    ("z", 0), ("utc", 0), ("gmt", 0), ("wet", 0), ("west", 1), ("bst", 1), ("cet", 1), ("cest", 2),
    ("eet", 2), ("eest", 3), ("msk", 3), ("jst", 9), ("edt", -4), ("est", -5), ("cdt", -5),
    ("cst", -6), ("mdt", -6), ("mst", -7), ("pdt", -7), ("pst", -8),
];
/// The Julian day of 1970-01-01.
const JULIAN_EPOCH: i32 = 2_440_588;

pub(super) fn functions() -> Vec<Arc<ScalarUDF>> {
    vec![
        strict("postgres_date", &[Text], |row| Ok(Some(Date(read(row.text(0), "date")?.days)))),
        strict("postgres_timestamp", &[Text], |row| {
            Ok(Some(Local(read(row.text(0), "timestamp")?.local())))
        }),
        strict("postgres_timestamptz", &[Text, Text], |row| {
            let written = read(row.text(0), "timestamp with time zone")?;
            let session = if written.zone.is_none() { row.zone(1)? } else { Zone::UTC };
            Ok(Some(Instant(written.instant(session))))
        }),
        // The result is on the first day of 1970.
        strict("postgres_time", &[Text], |row| {
            let text = row.text(0);
            time_of_day(text)
                .map(|micros| Some(Local(micros)))
                .ok_or_else(|| invalid_time("time", text))
        }),
    ]
}

/// Converts a local time to an instant. A repeated time is the later instant.
pub(crate) fn instant_of(local: i64, zone: Zone) -> i64 {
    let seconds = local.div_euclid(SECOND);
    let after = zone.offset_at(seconds + DAY / SECOND);
    let is_valid = zone.offset_at(seconds - i64::from(after)) == after;
    let offset = if is_valid { after } else { zone.offset_of_local(seconds) };
    local.saturating_sub(i64::from(offset) * SECOND)
}

/// A date with a time of day, as it is written.
pub(super) struct Written {
    pub(super) days: i32,
    micros: i64,
    zone: Option<WrittenZone>,
}

/// A zone, and the seconds that its offset has beyond whole minutes.
#[derive(Clone, Copy)]
struct WrittenZone(Zone, i64);

impl Written {
    /// Returns the microseconds since 1970, without regard to its zone.
    pub(super) fn local(&self) -> i64 {
        i64::from(self.days) * DAY + self.micros
    }

    /// Returns its instant. Without a zone of its own, it is a local time of the session.
    pub(super) fn instant(&self, session: Zone) -> i64 {
        let WrittenZone(zone, seconds) = self.zone.unwrap_or(WrittenZone(session, 0));
        instant_of(self.local(), zone) - seconds * SECOND
    }
}

fn read(text: &str, type_name: &str) -> Result<Written> {
    parse(text).ok_or_else(|| invalid_time(type_name, text))
}

/// Returns the microseconds since midnight of a time or a timestamp.
pub(super) fn time_of_day(text: &str) -> Option<i64> {
    if let Some(micros) = canonical_time(text) {
        return Some(micros);
    }
    // Six digits alone are a time here, and not a date.
    let written = parse(&format!("1970-01-01 {text}")).or_else(|| parse(text));
    written.map(|written| written.micros).filter(|micros| *micros < DAY)
}

/// Removes the digits beyond microseconds from a time, and returns them as nanoseconds.
pub(super) fn split_nanos(text: &str) -> (Cow<'_, str>, i64) {
    let start = text.rfind('.').map_or(text.len(), |point| point + 1);
    let digits = text[start..].bytes().take_while(u8::is_ascii_digit).count();
    if digits <= 6 {
        return (text.into(), 0);
    }
    let nanos = format!("{:0<3.3}", &text[start + 6..start + digits]).parse().unwrap_or(0);
    ([&text[..start + 6], &text[start + digits..]].concat().into(), nanos)
}

pub(super) fn parse(text: &str) -> Option<Written> {
    if let Some(written) = canonical(text) {
        return Some(written);
    }
    let text = text.trim();
    if text.eq_ignore_ascii_case("epoch") {
        return Some(Written { days: 0, micros: 0, zone: Some(WrittenZone(Zone::UTC, 0)) });
    }
    if let Some(separated) = with_colons(text) {
        return parse(&separated);
    }
    let Some(colon) = text.find(':') else {
        // JDBC adds an offset to a date.
        let (date, offset) =
            text.rsplit_once(' ').filter(|(_, last)| last.starts_with(['+', '-'])).unzip();
        let zone = offset.map_or(Some(None), |offset| zone(offset).map(Some))?;
        return Some(Written { days: days(date.unwrap_or(text))?, micros: 0, zone });
    };
    let date = text[..colon].trim_end_matches(|last: char| last.is_ascii_digit());
    if let Some(date_only) = date.strip_suffix(['+', '-']) {
        let zone = Some(zone(&text[date_only.len()..])?);
        return Some(Written { days: days(date_only)?, micros: 0, zone });
    }
    let rest = &text[date.len()..];
    let end = rest.find(|next: char| !next.is_ascii_digit() && !":.".contains(next));
    let (time, rest) = rest.split_at(end.unwrap_or(rest.len()));
    let mut micros = clock(time).filter(|micros| *micros <= DAY)?;
    let mut date = Cow::from(date.strip_suffix(['T', 't', ' '])?);
    let mut written_zone = None;
    for word in rest.split_whitespace() {
        if let Some(half) = ["am", "pm"].iter().position(|half| half.eq_ignore_ascii_case(word)) {
            micros = Some(micros).filter(|micros| *micros < 13 * HOUR)? % (12 * HOUR);
            micros += half as i64 * 12 * HOUR;
        } else if word.len() == 4 && word.bytes().all(|byte| byte.is_ascii_digit()) {
            // The year follows the time in `Fri Jan 8 04:05:06 1999`.
            date = format!("{date} {word}").into();
        } else if written_zone.replace(zone(word)?).is_some() {
            return None;
        }
    }
    Some(Written { days: days(&date)?, micros, zone: written_zone })
}

/// Reads a date or a timestamp as PostgreSQL writes it in UTC. Sources and dumps have these forms.
fn canonical(text: &str) -> Option<Written> {
    let Some((date, time)) = text.split_once(' ') else {
        return Some(Written { days: canonical_days(text)?, micros: 0, zone: None });
    };
    let in_utc = time.strip_suffix("+00");
    let micros = canonical_time(in_utc.unwrap_or(time))?;
    Some(Written {
        days: canonical_days(date)?,
        micros,
        zone: in_utc.map(|_| WrittenZone(Zone::UTC, 0)),
    })
}

fn canonical_days(text: &str) -> Option<i32> {
    let (year @ [_, _, _, _, ..], [b'-', m0, m1, b'-', d0, d1]) =
        text.as_bytes().split_last_chunk()?
    else {
        return None;
    };
    let year = number(year).filter(|year| *year > 0)?.cast_signed();
    Some(NaiveDate::from_ymd_opt(year, number(&[*m0, *m1])?, number(&[*d0, *d1])?)?.to_epoch_days())
}

fn canonical_time(text: &str) -> Option<i64> {
    let ([h0, h1, b':', m0 @ ..b'6', m1, b':', s0 @ ..b'6', s1], fraction) =
        text.as_bytes().split_first_chunk()?
    else {
        return None;
    };
    let seconds = (number(&[*h0, *h1])? * 60 + number(&[*m0, *m1])?) * 60 + number(&[*s0, *s1])?;
    let micros = match fraction {
        [] => 0,
        [b'.', digits @ ..] => number(digits)? * 10_u32.pow(6 - digits.len() as u32),
        _ => return None,
    };
    Some(i64::from(seconds) * SECOND + i64::from(micros)).filter(|micros| *micros < DAY)
}

/// Reads one to six digits.
fn number(digits: &[u8]) -> Option<u32> {
    let add =
        |sum: u32, digit: &u8| digit.is_ascii_digit().then(|| sum * 10 + u32::from(digit - b'0'));
    (1..=6).contains(&digits.len()).then(|| digits.iter().try_fold(0, add))?
}

/// Separates the fields of a time that follows its date as `T040506` or ` 0405`.
fn with_colons(text: &str) -> Option<String> {
    let (date, rest) = text.split_once(['T', 't', ' '])?;
    let digits = rest.bytes().take_while(u8::is_ascii_digit).count();
    let (time, rest) = rest.split_at(digits);
    if !matches!(digits, 4 | 6) || rest.starts_with(':') || days(date).is_none() {
        return None;
    }
    let seconds = if digits == 6 { &time[4..] } else { "00" };
    Some(format!("{date} {}:{}:{seconds}{rest}", &time[..2], &time[2..4]))
}

fn days(text: &str) -> Option<i32> {
    if let Some(days) = canonical_days(text) {
        return Some(days);
    }
    let text = text.replace(',', " ").to_ascii_lowercase();
    let is_weekday =
        |word: &str| word.len() >= 3 && WEEKDAYS.iter().any(|day| day.starts_with(word));
    let words: Vec<_> = text.split_whitespace().filter(|word| !is_weekday(word)).collect();
    let text = words.join(" ");
    if let Some(day) = text.strip_prefix('j').and_then(|day| day.parse::<i32>().ok()) {
        return NaiveDate::from_epoch_days(day.checked_sub(JULIAN_EPOCH)?)
            .map(|date| date.to_epoch_days());
    }
    let leading = text.bytes().take_while(u8::is_ascii_digit).count();
    let trailing = text.bytes().rev().take_while(u8::is_ascii_digit).count();
    let date = |format: &str| NaiveDate::parse_from_str(&text, format).ok();
    let found = match (leading, trailing) {
        (6, _) if text.len() == 6 => date("%y%m%d"),
        (4.., _) => YEAR_FIRST.iter().find_map(|format| date(format)),
        (_, 2) => YEAR_LAST.iter().find_map(|format| date(&format!("{format}%y"))),
        (_, 4..) => YEAR_LAST.iter().find_map(|format| date(&format!("{format}%Y"))),
        _ => None,
    };
    found.map(|date| date.to_epoch_days())
}

/// Reads an ISO or POSIX offset, or the name or abbreviation of a zone.
fn zone(text: &str) -> Option<WrittenZone> {
    let abbreviated = ABBREVIATIONS.iter().find(|(name, _)| name.eq_ignore_ascii_case(text));
    if let Some((_, hours)) = abbreviated {
        return Some(WrittenZone(format!("{hours:+}").parse().ok()?, 0));
    }
    if let Some((name, offset)) = text.find(['+', '-']).map(|sign| text.split_at(sign))
        && name.len() >= 3
        && name.bytes().all(|byte| byte.is_ascii_alphabetic())
    {
        // As in POSIX, `UTC+3` is three hours west of Greenwich.
        let sign = if offset.starts_with('+') { '-' } else { '+' };
        return zone(&format!("{sign}{}", &offset[1..]));
    }
    let is_offset = text.starts_with(['+', '-']);
    let (name, seconds) = match text.rsplit_once(':') {
        // Old dates have such offsets in some zones.
        Some((minutes, seconds)) if is_offset && minutes.contains(':') => {
            (minutes, i64::from(seconds.parse::<u8>().ok().filter(|seconds| *seconds < 60)?))
        }
        _ => (text, 0),
    };
    let seconds = if text.starts_with('-') { -seconds } else { seconds };
    Some(WrittenZone((is_offset || text.contains('/')).then(|| name.parse().ok())??, seconds))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_date_has_the_spellings_of_postgresql() {
        let spellings = "1999-01-08|1999-1-8|January 8, 1999|1/8/1999|01/08/99|1999-Jan-08|Jan-08-1999|\
                         08-Jan-1999|08-Jan-99|Jan-08-99|8 january 1999|19990108|990108|1999.008|\
                         J2451187|19990108T040506|19990108 0405|1999-01-08T040506.5Z|\
                         Fri, 08 Jan 1999|Fri Jan 8 04:05:06 1999 PST";
        for text in spellings.split('|') {
            assert_eq!(parse(text).map(|written| written.days), Some(10_599), "{text}");
        }
        for text in ["", "13/1/1999", "1999-02-29", "1/8/9", "Fri", "1999-01-08 04:05 CET UTC"] {
            assert!(parse(text).is_none(), "{text}");
        }
    }

    #[test]
    fn an_offset_may_have_seconds() {
        let seconds = |text| parse(text).map(|written| written.instant(Zone::UTC) / SECOND);
        assert_eq!(seconds("1970-01-01 00:19:32+00:19:32"), Some(0));
        assert_eq!(seconds("1970-01-01 00:00:00-04:56:02"), Some(17_762));
        assert_eq!(seconds("1970-01-01 00:00:00 EST"), Some(18_000));
        assert_eq!(seconds("1970-01-01 00:00:00+00:19:60"), None);
        assert_eq!(seconds("1970-01-01 00:00:00 UTC+3"), Some(10_800));
        assert_eq!(seconds("19700101T000102-01:00"), Some(3662));
    }
}
