//! Reading and computing intervals. Months, days and the time stay apart.

use std::sync::Arc;

use arrow::datatypes::IntervalMonthDayNano;
use datafusion::common::{Result, exec_err};
use datafusion::logical_expr::ScalarUDF;
use rainstorm_core::condition::Condition;
use rainstorm_core::postgres::time::{DAY, SECOND};

use super::row::Takes::{Float, Int, Interval, Text};
use super::row::{Row, invalid_time, strict, time_out_of_range};

pub(super) const MINUTE: i64 = 60 * SECOND;
pub(crate) const HOUR: i64 = 60 * MINUTE;
pub(super) const MONTH_DAYS: i64 = 30;

/// The spellings of each unit without their plural, and its months, days and microseconds.
const UNITS: &[(&str, [i64; 3])] = &[
    ("microsecond us usec", [0, 0, 1]),
    ("millisecond ms msec", [0, 0, 1000]),
    ("second s sec", [0, 0, SECOND]),
    ("minute m min", [0, 0, MINUTE]),
    ("hour h hr", [0, 0, HOUR]),
    ("day d", [0, 1, 0]),
    ("week w", [0, 7, 0]),
    ("month mon", [1, 0, 0]),
    ("year y yr", [12, 0, 0]),
    ("decade", [120, 0, 0]),
    ("century centuries", [1200, 0, 0]),
];

pub(super) fn functions() -> Vec<Arc<ScalarUDF>> {
    vec![
        strict("postgres_interval", &[Text], |row| {
            let text = row.text(0);
            read_leniently(text).map(Some).ok_or_else(|| invalid_time("interval", text))
        }),
        strict("postgres_make_interval", &[Int, Int, Float], |row| {
            let micros = (row.float(2) * SECOND as f64).round() as i64;
            interval([row.int(0), row.int(1), micros]).map(Some)
        }),
        strict("postgres_interval_part", &[Interval, Int], |row| {
            Ok(parts(row.interval(0)).get(row.int(1) as usize).copied())
        }),
        strict("postgres_interval_times", &[Interval, Float, Float], |row| {
            if row.float(2) == 0.0 {
                return Err(Condition::DivisionByZero.error("division by zero"));
            }
            let scaled =
                parts(row.interval(0)).map(|part| part as f64 * row.float(1) / row.float(2));
            spread(scaled).map_or_else(|| Err(time_out_of_range("interval")), interval).map(Some)
        }),
        strict("postgres_justify", &[Interval, Text], justify),
        strict("postgres_interval_trunc", &[Text, Interval], truncate),
    ]
}

/// Returns the months, days and microseconds.
pub(super) fn parts(interval: IntervalMonthDayNano) -> [i64; 3] {
    [interval.months.into(), interval.days.into(), interval.nanoseconds / 1000]
}

pub(super) fn interval([months, days, micros]: [i64; 3]) -> Result<IntervalMonthDayNano> {
    let fitting = || {
        let (months, days) = (months.try_into().ok()?, days.try_into().ok()?);
        Some(IntervalMonthDayNano::new(months, days, micros.checked_mul(1000)?))
    };
    fitting().ok_or_else(|| time_out_of_range("interval"))
}

/// Moves the fraction of the months to the days, and that of the days to the time.
fn spread([months, days, micros]: [f64; 3]) -> Option<[i64; 3]> {
    let exact = |days: f64| if (days - days.round()).abs() < 1e-12 { days.round() } else { days };
    let days = exact(days + exact(months.fract() * MONTH_DAYS as f64));
    let micros = (micros + days.fract() * DAY as f64).round();
    micros.is_finite().then_some([months as i64, days as i64, micros as i64])
}

/// Reads an interval as versions 1 to 3 of SQL semantics do, which take any minus for a sign.
pub(super) fn read_leniently(text: &str) -> Option<IntervalMonthDayNano> {
    let text = text.trim().trim_start_matches('@').to_ascii_lowercase();
    let text = match text.strip_prefix('p') {
        Some(iso) => {
            let (date, time) = iso.split_once('t').unwrap_or((iso, ""));
            format!("{} {time}", date.replace('m', "mon"))
        }
        None => text,
    };
    let (mut rest, sign) = text.strip_suffix("ago").map_or((&*text, 1), |rest| (rest, -1));
    let mut total: Option<[i64; 3]> = None;
    while !rest.trim().is_empty() {
        rest = rest.trim_start_matches([' ', ',']);
        let sign = if rest.starts_with('-') { -sign } else { sign };
        rest = rest.strip_prefix(['-', '+']).unwrap_or(rest).trim_start();
        let number = take(&mut rest, |it| it.is_ascii_digit() || ".:".contains(it));
        rest = rest.trim_start();
        let unit = take(&mut rest, |it| it.is_ascii_alphabetic());
        let added = match unit {
            "" if number.contains(':') => [0, 0, clock(number)?],
            // A bare number is the days before a time, or else seconds.
            "" => quantity(number, if rest.is_empty() { "s" } else { "d" })?,
            unit => quantity(number, unit)?,
        };
        for (total, added) in total.get_or_insert_default().iter_mut().zip(added) {
            *total = total.checked_add(added.checked_mul(sign)?)?;
        }
    }
    interval(total?).ok()
}

pub(super) fn take<'a>(rest: &mut &'a str, is_wanted: impl Fn(char) -> bool) -> &'a str {
    let taken;
    (taken, *rest) = rest.split_at(rest.find(|it| !is_wanted(it)).unwrap_or(rest.len()));
    taken
}

/// Returns the months, days and microseconds of a unit.
pub(super) fn unit_named(name: &str) -> Option<[i64; 3]> {
    let find = |name: &str| UNITS.iter().find(|(names, _)| names.split(' ').any(|it| it == name));
    find(name).or_else(|| find(name.strip_suffix('s')?)).map(|(_, length)| *length)
}

fn quantity(number: &str, unit: &str) -> Option<[i64; 3]> {
    let (number, unit) = (number.parse::<f64>().ok()?, unit_named(unit)?);
    let [months, days, micros] = unit.map(|part| part as f64 * number);
    // A fraction of a year is rounded to months.
    spread([if unit[0] > 1 { months.round() } else { months }, days, micros])
}

/// Reads `hours:minutes[:seconds]` as microseconds.
pub(crate) fn clock(text: &str) -> Option<i64> {
    let mut fields = text.split(':');
    let (hours, minutes) =
        (fields.next()?.parse::<u32>().ok()?, fields.next()?.parse::<u8>().ok()?);
    let seconds = fields.next().map_or(Ok(0.0), str::parse::<f64>).ok()?;
    let micros = i64::from(hours).checked_mul(HOUR)?.checked_add(i64::from(minutes) * MINUTE)?;
    (minutes < 60 && (0.0..=60.0).contains(&seconds) && fields.next().is_none())
        .then(|| micros.saturating_add((seconds * SECOND as f64).round() as i64))
}

/// Moves whole days out of the hours, whole months out of the days, or both.
fn justify(row: Row<'_>) -> Result<Option<IntervalMonthDayNano>> {
    let [months, days, micros] = parts(row.interval(0)).map(i128::from);
    let (day, month) = (i128::from(DAY), i128::from(MONTH_DAYS));
    let justified = match row.text(1) {
        "hours" => [months, (days * day + micros) / day, (days * day + micros) % day],
        "days" => [(months * month + days) / month, (months * month + days) % month, micros],
        _ => {
            let all = (months * month + days) * day + micros;
            [all / day / month, all / day % month, all % day]
        }
    };
    interval(justified.map(|part| part as i64)).map(Some)
}

fn truncate(row: Row<'_>) -> Result<Option<IntervalMonthDayNano>> {
    let [months, days, micros] = parts(row.interval(1));
    let truncated = match unit_named(&row.text(0).to_ascii_lowercase()) {
        Some([0, 0, unit]) => [months, days, micros / unit * unit],
        Some([0, 1, _]) => [months, days, 0],
        Some([unit, ..]) if unit > 0 => [months / unit * unit, 0, 0],
        _ => return exec_err!("an interval cannot be truncated to '{}'", row.text(0)),
    };
    interval(truncated).map(Some)
}
