//! Reads an interval in the forms that PostgreSQL takes: with units (`1 day 2 hours ago`), as in the
//! SQL standard (`1-2 3 4:05:06`) and as in ISO 8601 (`P1Y2M3DT4H`, `P0001-02-03T04:05:06`).

use std::sync::Arc;

use arrow::datatypes::IntervalMonthDayNano;
use datafusion::logical_expr::ScalarUDF;
use rainstorm_core::postgres::time::{DAY, SECOND};
use rainstorm_core::semantics::SemanticsVersion;

use super::intervals::{HOUR, MINUTE, MONTH_DAYS, interval, read_leniently, take, unit_named};
use super::row::Takes::Text;
use super::row::{invalid_time, strict};
use crate::variant::{Applies, Variant};

/// Months, days and microseconds.
type Parts = [i64; 3];

const YEARS: Parts = [12, 0, 0];
const MONTHS: Parts = [1, 0, 0];
const WEEKS: Parts = [0, 7, 0];
const DAYS: Parts = [0, 1, 0];
const HOURS: Parts = [0, 0, HOUR];
const MINUTES: Parts = [0, 0, MINUTE];
const SECONDS: Parts = [0, 0, SECOND];

pub(crate) const VARIANTS: &[Variant] = &[Variant {
    sql_names: &["postgres_interval"],
    function: "postgres_interval_v4",
    applies: Applies::Since(SemanticsVersion::V4),
    difference: "reads '1-2' as years and months, and the alternative form of ISO 8601",
}];

pub(super) fn functions() -> Vec<Arc<ScalarUDF>> {
    vec![strict("postgres_interval_v4", &[Text], |row| {
        let text = row.text(0);
        parse_interval(text).map(Some).ok_or_else(|| invalid_time("interval", text))
    })]
}

/// Reads an interval such as `1 day 02:03:04`, `1-2`, `1h 30min ago` or `P1DT2H`.
#[must_use]
pub fn parse_interval(text: &str) -> Option<IntervalMonthDayNano> {
    parse_interval_in(text, SemanticsVersion::CURRENT)
}

/// Reads an interval as a version of SQL semantics does. A text that only the earlier versions take
/// keeps its value.
#[must_use]
pub fn parse_interval_in(text: &str, version: SemanticsVersion) -> Option<IntervalMonthDayNano> {
    let parts = (version >= SemanticsVersion::V4).then(|| read(text, SECONDS)).flatten();
    parts.map_or_else(|| read_leniently(text), |parts| interval(parts).ok())
}

/// Reads the text of `INTERVAL 'text' field`. The field is the unit of a last number without one,
/// and what is less than the field is dropped.
#[must_use]
pub fn parse_interval_of_field(text: &str, field: &str) -> Option<IntervalMonthDayNano> {
    let unit = unit_named(&field.to_ascii_lowercase())?;
    let [months, days, micros] = read(text, unit)?;
    let kept = match unit {
        YEARS | MONTHS => [months - months % unit[0], 0, 0],
        DAYS => [months, days, 0],
        HOURS | MINUTES => [months, days, micros - micros % unit[2]],
        SECONDS => [months, days, micros],
        _ => return None,
    };
    interval(kept).ok()
}

fn read(text: &str, last_unit: Parts) -> Option<Parts> {
    let text = text.trim().to_ascii_lowercase();
    match text.strip_prefix('p') {
        Some(iso) => read_iso(iso),
        None => read_fields(&text, last_unit),
    }
}

/// Reads the fields from right to left, because a unit follows its number.
fn read_fields(text: &str, last_unit: Parts) -> Option<Parts> {
    let (text, sign) = text.strip_suffix("ago").map_or((text, 1), |rest| (rest, -1));
    let mut unit = Some(last_unit);
    let mut awaits_number = false;
    let mut quantities = Vec::new();
    for field in fields(text)?.iter().rev() {
        let is_unit = field.starts_with(char::is_alphabetic);
        let (digits, own_sign) = signed(field);
        let (quantity, next_unit) = if is_unit {
            ((!awaits_number).then_some([0; 3]), Some(unit_of(field)?))
        } else if digits.contains(':') {
            (clock(digits).filter(|_| !awaits_number), Some(DAYS))
        } else if let Some((years, months)) = digits.split_once('-') {
            let months = months.parse::<u8>().ok().filter(|months| *months < 12)?;
            (sum([amount(years, YEARS), Some([months.into(), 0, 0])]), None)
        } else {
            (amount(digits, unit?), (unit == Some(HOURS)).then_some(DAYS))
        };
        quantities.push(quantity.map(|parts| parts.map(|part| part * sign * own_sign)));
        (unit, awaits_number) = (next_unit, is_unit);
    }
    if awaits_number || quantities.is_empty() { None } else { sum(quantities) }
}

/// Splits a text into words, and numbers with their signs.
fn fields(mut rest: &str) -> Option<Vec<String>> {
    let mut fields = Vec::new();
    loop {
        take(&mut rest, |letter| letter.is_whitespace() || "@,".contains(letter));
        if rest.is_empty() {
            return Some(fields);
        }
        let word = take(&mut rest, |letter| letter.is_ascii_alphabetic());
        if !word.is_empty() {
            fields.push(word.to_owned());
            continue;
        }
        let sign = if rest.starts_with('-') { "-" } else { "" };
        rest = rest.strip_prefix(['-', '+']).unwrap_or(rest).trim_start();
        let number = take(&mut rest, |letter| letter.is_ascii_digit() || ".:-".contains(letter));
        if number.is_empty() {
            return None;
        }
        fields.push(format!("{sign}{number}"));
    }
}

fn unit_of(word: &str) -> Option<Parts> {
    match word {
        "millennium" | "millennia" | "millenniums" | "mil" | "mils" => Some([12_000, 0, 0]),
        "c" | "cent" => unit_named("century"),
        "dec" | "decs" => unit_named("decade"),
        "msecond" | "mseconds" => unit_named("ms"),
        "usecond" | "useconds" => unit_named("us"),
        _ => unit_named(word),
    }
}

/// Reads `hours:minutes[:seconds]`, or `minutes:seconds` if the seconds have a fraction.
fn clock(text: &str) -> Option<Parts> {
    let numbers: Vec<_> = text.split(':').collect();
    let (hours, minutes, seconds) = match numbers[..] {
        [minutes, seconds] if seconds.contains('.') => ("0", minutes, seconds),
        [hours, minutes] => (hours, minutes, "0"),
        [hours, minutes, seconds] => (hours, minutes, seconds),
        _ => return None,
    };
    let is_valid = hours.parse::<u64>().is_ok()
        && minutes.parse::<u8>().is_ok_and(|minutes| minutes < 60)
        && seconds.parse::<f64>().is_ok_and(|seconds| (0.0..61.0).contains(&seconds));
    sum([amount(hours, HOURS), amount(minutes, MINUTES), amount(seconds, SECONDS)])
        .filter(|_| is_valid)
}

/// Reads what follows the `P` of ISO 8601.
fn read_iso(text: &str) -> Option<Parts> {
    let (date, time) = text.split_once('t').unwrap_or((text, ""));
    let date_units = [('y', YEARS), ('m', MONTHS), ('d', DAYS), ('w', WEEKS)];
    let time_units = [('h', HOURS), ('m', MINUTES), ('s', SECONDS)];
    sum([iso_half(date, &date_units, '-', 8), iso_half(time, &time_units, ':', 6)])
        .filter(|_| !text.is_empty())
}

/// Reads the date or the time: numbers with letters, numbers between separators, or `width` digits.
fn iso_half(
    mut rest: &str,
    units: &[(char, Parts)],
    separator: char,
    width: usize,
) -> Option<Parts> {
    if rest.is_empty() || rest.ends_with(char::is_alphabetic) {
        let mut quantities = Vec::new();
        while !rest.is_empty() {
            let number = take(&mut rest, |letter| !letter.is_alphabetic());
            let (letter, unit) = units.iter().find(|(letter, _)| rest.starts_with(*letter))?;
            rest = rest.strip_prefix(*letter)?;
            quantities.push(amount(number, *unit));
        }
        return sum(quantities);
    }
    let (digits, sign) = signed(rest);
    let (numbers, signs) = if digits.len() == width && digits.parse::<u32>().is_ok() {
        let (head, tail) = digits.split_at(width - 4);
        (vec![head, &tail[..2], &tail[2..]], [sign; 3])
    } else {
        (digits.splitn(3, separator).collect(), [sign, 1, 1])
    };
    let quantities = numbers.into_iter().zip(units).zip(signs);
    sum(quantities
        .map(|((number, (_, unit)), sign)| Some(amount(number, *unit)?.map(|n| n * sign))))
}

/// Returns a number without its minus, and 1 or -1.
fn signed(number: &str) -> (&str, i64) {
    number.strip_prefix('-').map_or((number, 1), |digits| (digits, -1))
}

/// Multiplies a unit by a number. The fraction of a year is rounded to months, and that of a month
/// or a day becomes days and time.
fn amount(number: &str, unit: Parts) -> Option<Parts> {
    let (digits, sign) = signed(number);
    let (whole, fraction) = digits.split_once('.').unwrap_or((digits, ""));
    if !digits.contains(|letter: char| letter.is_ascii_digit()) || fraction.contains('e') {
        return None;
    }
    let whole: i64 = format!("0{whole}").parse().ok()?;
    let fraction: f64 = format!("0.{fraction}").parse().ok()?;
    let nearest = |micros: f64| (micros - 0.5).ceil() as i64;
    let of_days = |days: f64| [0, days as i64, nearest(days.fract() * DAY as f64)];
    let rest = match unit {
        MONTHS => of_days(fraction * MONTH_DAYS as f64),
        [0, 0, micros] => [0, 0, nearest(fraction * micros as f64)],
        [0, days, _] => of_days(fraction * days as f64),
        [months, ..] => [(fraction * months as f64).round_ties_even() as i64, 0, 0],
    };
    let [months, days, micros] = unit.map(|part| part.checked_mul(whole));
    Some(sum([Some([months?, days?, micros?]), Some(rest)])?.map(|part| part * sign))
}

/// Adds quantities. Returns `None` if one is missing, or if the sum overflows.
fn sum(quantities: impl IntoIterator<Item = Option<Parts>>) -> Option<Parts> {
    let mut total: Parts = [0; 3];
    for quantity in quantities {
        for (total, part) in total.iter_mut().zip(quantity?) {
            *total = total.checked_add(part).filter(|total| *total != i64::MIN)?;
        }
    }
    Some(total)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn earlier_versions_keep_their_values() {
        let read = |version| parse_interval_in("1-2", version).map(super::super::intervals::parts);
        assert_eq!(read(SemanticsVersion::V3), Some([0, 1, -2 * SECOND]));
        assert_eq!(read(SemanticsVersion::V4), Some([14, 0, 0]));
    }

    #[test]
    fn what_earlier_versions_took_is_not_refused() {
        for text in ["1 2", "1-13", "p1d", "1 day 1 day", "1day2hours"] {
            let earlier = parse_interval_in(text, SemanticsVersion::V3);
            assert!(earlier.is_some(), "{text}");
            assert_eq!(parse_interval(text), earlier, "{text}");
        }
    }
}
