//! Dates, times and intervals as text, in PostgreSQL's ISO style.

use std::fmt::{self, Write};

use chrono::{Datelike as _, NaiveDate};

/// A second in microseconds.
pub const SECOND: i64 = 1_000_000;
/// A day in microseconds.
pub const DAY: i64 = 86_400 * SECOND;
/// The binary forms count from 2000-01-01, which is this many days after 1970-01-01.
pub const EPOCH_DAYS: i32 = 10_957;

/// Returns whether a day, counted from 1970, and the days beside it can be written.
#[must_use]
pub fn is_in_range(days: i64) -> bool {
    days.unsigned_abs() < 90_000_000
}

/// Writes a date, or with `rest` a timestamp, and then its era if that is BC.
pub fn write_date<W: Write>(
    out: &mut W,
    days: i64,
    rest: impl FnOnce(&mut W) -> fmt::Result,
) -> fmt::Result {
    let date = i32::try_from(days).ok().and_then(NaiveDate::from_epoch_days).ok_or(fmt::Error)?;
    let (is_common_era, year) = date.year_ce();
    write!(out, "{year:04}-{:02}-{:02}", date.month(), date.day())?;
    rest(out)?;
    out.write_str(if is_common_era { "" } else { " BC" })
}

/// Writes microseconds since 1970 as a timestamp, at an offset in seconds if it is an instant.
pub fn write_timestamp(out: &mut impl Write, micros: i64, offset: Option<i32>) -> fmt::Result {
    let local = micros.saturating_add(i64::from(offset.unwrap_or(0)) * SECOND);
    write_date(out, local.div_euclid(DAY), |out| {
        out.write_char(' ')?;
        write_time(out, local.rem_euclid(DAY))?;
        let Some(offset) = offset else { return Ok(()) };
        let seconds = offset.unsigned_abs();
        write!(out, "{}{:02}", if offset < 0 { '-' } else { '+' }, seconds / 3600)?;
        match (seconds / 60 % 60, seconds % 60) {
            (0, 0) => Ok(()),
            (minutes, 0) => write!(out, ":{minutes:02}"),
            (minutes, seconds) => write!(out, ":{minutes:02}:{seconds:02}"),
        }
    })
}

/// Writes microseconds as `[-]HH:MM:SS[.fraction]`.
pub fn write_time(out: &mut impl Write, micros: i64) -> fmt::Result {
    let (seconds, mut fraction) = ((micros / SECOND).abs(), (micros % SECOND).abs());
    let sign = if micros < 0 { "-" } else { "" };
    write!(out, "{sign}{:02}:{:02}:{:02}", seconds / 3600, seconds / 60 % 60, seconds % 60)?;
    if fraction == 0 {
        return Ok(());
    }
    let mut digits = 6;
    while fraction % 10 == 0 {
        (fraction, digits) = (fraction / 10, digits - 1);
    }
    write!(out, ".{fraction:0digits$}")
}

/// Writes an interval such as `1 year 2 mons 3 days 04:05:06`.
pub fn write_interval(out: &mut impl Write, months: i32, days: i32, micros: i64) -> fmt::Result {
    // A part after a negative one always has its sign.
    let (mut separator, mut plus) = ("", "");
    for (count, unit) in [(months / 12, "year"), (months % 12, "mon"), (days, "day")] {
        if count != 0 {
            let (sign, plural) =
                (if count > 0 { plus } else { "" }, if count == 1 { "" } else { "s" });
            write!(out, "{separator}{sign}{count} {unit}{plural}")?;
            (separator, plus) = (" ", if count < 0 { "+" } else { "" });
        }
    }
    if micros == 0 && !separator.is_empty() {
        return Ok(());
    }
    write!(out, "{separator}{}", if micros > 0 { plus } else { "" })?;
    write_time(out, micros)
}

/// Writes an interval as an ISO 8601 duration, such as `P1Y2M3DT4H5M6.5S`.
pub fn write_iso_interval(
    out: &mut impl Write,
    months: i32,
    days: i32,
    micros: i64,
) -> fmt::Result {
    out.write_char('P')?;
    for (count, unit) in [(months / 12, 'Y'), (months % 12, 'M'), (days, 'D')] {
        if count != 0 {
            write!(out, "{count}{unit}")?;
        }
    }
    if micros == 0 {
        return out.write_str(if months == 0 && days == 0 { "T0S" } else { "" });
    }
    out.write_char('T')?;
    for (count, unit) in [(micros / SECOND / 3600, 'H'), (micros / SECOND / 60 % 60, 'M')] {
        if count != 0 {
            write!(out, "{count}{unit}")?;
        }
    }
    let rest = (micros % (60 * SECOND)).abs();
    if rest == 0 {
        return Ok(());
    }
    let seconds = format!("{}.{:06}", rest / SECOND, rest % SECOND);
    let sign = if micros < 0 { "-" } else { "" };
    write!(out, "{sign}{}S", super::number::without_trailing_zeros(&seconds))
}
