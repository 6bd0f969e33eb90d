//! Fields, differences and time zones of dates and timestamps.

use std::sync::Arc;

use arrow::datatypes::IntervalMonthDayNano;
use chrono::{Datelike as _, NaiveDate};
use datafusion::common::{Result, exec_datafusion_err, exec_err};
use datafusion::logical_expr::ScalarUDF;
use rainstorm_core::condition::Condition;
use rainstorm_core::postgres::time::{DAY, SECOND};
use rainstorm_core::time::Zone;

use super::intervals::{HOUR, MINUTE, MONTH_DAYS, interval, parts, unit_named};
use super::row::{Instant, Local, Numeric, Row, Takes, strict, time_out_of_range, with_nulls};
use crate::values::dates::instant_of;

/// A microsecond as a fraction of a second, in units of the last place of a [`Numeric`].
const MICRO: i128 = 1_000_000_000_000;

pub(super) fn functions() -> Vec<Arc<ScalarUDF>> {
    use Takes::{Float, Int, Interval, Text};
    vec![
        strict("postgres_extract", &[Text, Takes::Local], |row| {
            field(row.text(0), row.micros(1), None).map(Some)
        }),
        strict("postgres_extract_instant", &[Text, Takes::Instant, Text], |row| {
            let offset = offset(row.micros(1), row.zone(2)?);
            field(row.text(0), row.micros(1).saturating_add(offset), Some(offset)).map(Some)
        }),
        strict("postgres_extract_interval", &[Text, Interval], interval_field),
        strict("postgres_difference", &[Takes::Instant, Takes::Instant], difference),
        strict("postgres_local_difference", &[Takes::Local, Takes::Local], difference),
        strict("postgres_age", &[Takes::Local, Takes::Local], age),
        strict("postgres_to_local", &[Takes::Instant, Text], |row| {
            let instant = row.micros(0);
            Ok(Some(Local(instant.saturating_add(offset(instant, named_zone(row.text(1))?)))))
        }),
        strict("postgres_to_instant", &[Takes::Local, Text], |row| {
            Ok(Some(Instant(instant_of(row.micros(0), named_zone(row.text(1))?))))
        }),
        strict("postgres_to_local_v4", &[Takes::Instant, Text], |row| {
            let instant = row.micros(0);
            let zone = abbreviated_zone(row.text(1))?;
            Ok(Some(Local(instant.saturating_add(offset(instant, zone)))))
        }),
        strict("postgres_to_instant_v4", &[Takes::Local, Text], |row| {
            Ok(Some(Instant(instant_of(row.micros(0), abbreviated_zone(row.text(1))?))))
        }),
        strict("postgres_in_zone", &[Takes::Local, Text], |row| {
            Ok(Some(Instant(instant_of(row.micros(0), row.zone(1)?))))
        }),
        strict("postgres_from_epoch", &[Float], |row| {
            let micros = (row.float(0) * SECOND as f64).round();
            date_of(micros as i64)
                .ok()
                .filter(|_| !micros.is_nan())
                .ok_or_else(|| time_out_of_range("timestamp"))?;
            Ok(Some(Instant(micros as i64)))
        }),
        strict("postgres_make_timestamp", &[Int, Int, Int, Int, Int, Float], make_timestamp),
        // The default dialect's functions return NULL for a text that does not match its pattern.
        with_nulls("postgres_parsed", &[Text, Takes::Local], 1, |row| {
            if row.is_null(1) {
                let message =
                    format!("'{:.100}' does not match the pattern, or is no date", row.text(0));
                return Err(Condition::InvalidTime.error(message));
            }
            Ok(Some(Local(row.micros(1))))
        }),
    ]
}

/// Like [`named_zone`], but a name that is both a region and an abbreviation is the abbreviation.
fn abbreviated_zone(name: &str) -> Result<Zone> {
    let offsets = [("WET", "UTC"), ("CET", "UTC-1"), ("MET", "UTC-1"), ("EET", "UTC-2")];
    let found = offsets.iter().find(|(abbreviation, _)| abbreviation.eq_ignore_ascii_case(name));
    named_zone(found.map_or(name, |(_, offset)| offset))
}

/// Reads the zone of AT TIME ZONE, in which a positive offset lies west of Greenwich.
fn named_zone(name: &str) -> Result<Zone> {
    let upper = name.to_ascii_uppercase();
    let offset = ["UTC", "GMT"].iter().find_map(|prefix| upper.strip_prefix(prefix));
    let name = match offset.unwrap_or(name).split_at_checked(1) {
        Some(("+", hours)) => format!("-{hours}"),
        Some(("-", hours)) => format!("+{hours}"),
        _ => name.to_owned(),
    };
    name.parse().map_err(|error| exec_datafusion_err!("{error}"))
}

/// Returns the offset of an instant in microseconds.
fn offset(instant: i64, zone: Zone) -> i64 {
    i64::from(zone.offset_at(instant.div_euclid(SECOND))) * SECOND
}

fn date_of(micros: i64) -> Result<NaiveDate> {
    let days = i32::try_from(micros.div_euclid(DAY)).ok();
    days.and_then(NaiveDate::from_epoch_days).ok_or_else(|| time_out_of_range("timestamp"))
}

fn whole(number: impl Into<i128>) -> Numeric {
    Numeric(number.into() * i128::from(SECOND) * MICRO)
}

/// Returns a field of a time of day, or of the time of an interval.
fn clock_field(unit: i64, micros: i64) -> Numeric {
    match unit {
        HOUR => whole(micros / HOUR),
        MINUTE => whole(micros / MINUTE % 60),
        _ => Numeric(i128::from(micros % MINUTE) * i128::from(SECOND / unit) * MICRO),
    }
}

fn field(name: &str, local: i64, offset: Option<i64>) -> Result<Numeric> {
    let (name, date) = (name.to_ascii_lowercase(), date_of(local)?);
    Ok(match (name.as_str(), unit_named(&name), offset) {
        ("epoch", ..) => Numeric(i128::from(local - offset.unwrap_or(0)) * MICRO),
        ("dow", ..) => whole(date.weekday().num_days_from_sunday()),
        ("isodow", ..) => whole(date.weekday().number_from_monday()),
        ("doy", ..) => whole(date.ordinal()),
        ("isoyear", ..) => whole(date.iso_week().year()),
        ("quarter", ..) => whole(date.quarter()),
        ("timezone", _, Some(offset)) => whole(offset / SECOND),
        ("timezone_hour", _, Some(offset)) => whole(offset / HOUR),
        ("timezone_minute", _, Some(offset)) => whole(offset / MINUTE % 60),
        (_, Some([0, 0, unit]), _) => clock_field(unit, local.rem_euclid(DAY)),
        (_, Some([0, 1, _]), _) => whole(date.day()),
        (_, Some([0, 7, _]), _) => whole(date.iso_week().week()),
        (_, Some([1, ..]), _) => whole(date.month()),
        (_, Some([12, ..]), _) => whole(date.year()),
        (_, Some([120, ..]), _) => whole(date.year() / 10),
        (_, Some(_), _) => whole((date.year() + 99) / 100),
        _ => return exec_err!("a timestamp has no field '{name}'"),
    })
}

fn interval_field(row: Row<'_>) -> Result<Option<Numeric>> {
    let (name, [months, days, micros]) = (row.text(0).to_ascii_lowercase(), parts(row.interval(1)));
    Ok(Some(match (name.as_str(), unit_named(&name)) {
        ("epoch", _) => {
            // A year has 365.25 days.
            let quarter_days = months / 12 * 1461 + (months % 12 * MONTH_DAYS + days) * 4;
            Numeric((i128::from(quarter_days) * i128::from(DAY / 4) + i128::from(micros)) * MICRO)
        }
        (_, Some([0, 0, unit])) => clock_field(unit, micros),
        (_, Some([0, 1, _])) => whole(days),
        (_, Some([1, ..])) => whole(months % 12),
        (_, Some([unit, ..])) if unit >= 12 => whole(months / unit),
        _ => return exec_err!("an interval has no field '{name}'"),
    }))
}

fn difference(row: Row<'_>) -> Result<Option<IntervalMonthDayNano>> {
    let micros =
        row.micros(0).checked_sub(row.micros(1)).ok_or_else(|| time_out_of_range("interval"))?;
    interval([0, micros / DAY, micros % DAY]).map(Some)
}

/// Subtracts field by field. A borrowed month has the length of the earlier date's month.
fn age(row: Row<'_>) -> Result<Option<IntervalMonthDayNano>> {
    let (later, earlier) = (row.micros(0).max(row.micros(1)), row.micros(0).min(row.micros(1)));
    let (to, from) = (date_of(later)?, date_of(earlier)?);
    let micros = later.rem_euclid(DAY) - earlier.rem_euclid(DAY);
    let days = i64::from(to.day()) - i64::from(from.day()) - i64::from(micros < 0);
    let month_of = |date: NaiveDate| i64::from(date.year()) * 12 + i64::from(date.month());
    let months = month_of(to) - month_of(from) - i64::from(days < 0);
    let age = [
        months,
        days.rem_euclid(if days < 0 { from.num_days_in_month().into() } else { 31 }),
        micros.rem_euclid(DAY),
    ];
    let sign = if row.micros(0) < row.micros(1) { -1 } else { 1 };
    interval(age.map(|part| part * sign)).map(Some)
}

fn make_timestamp(row: Row<'_>) -> Result<Option<Local>> {
    let date = || {
        let (month, day) = (row.int(1).try_into().ok()?, row.int(2).try_into().ok()?);
        NaiveDate::from_ymd_opt(row.int(0).try_into().ok().filter(|year| *year > 0)?, month, day)
    };
    let (hour, minute, second) = (row.int(3), row.int(4), row.float(5));
    let is_time =
        (0..24).contains(&hour) && (0..60).contains(&minute) && (0.0..=60.0).contains(&second);
    let date = date().filter(|_| is_time).ok_or_else(|| time_out_of_range("date or time"))?;
    let time = hour * HOUR + minute * MINUTE + (second * SECOND as f64).round() as i64;
    Ok(Some(Local(i64::from(date.to_epoch_days()) * DAY + time)))
}
