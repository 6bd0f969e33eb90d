//! Parses PostgreSQL's text of numbers, times and arrays. `None` means that a value does not fit.

use arrow::datatypes::{DataType, IntervalUnit, TimeUnit};
use chrono::NaiveDate;

const MICROS_PER_DAY: i64 = 86_400_000_000;

/// Returns the bits of a value of a type with a fixed width.
pub(super) fn fixed(text: &[u8], data_type: &DataType) -> Option<i128> {
    Some(match data_type {
        DataType::Int8 => i8::try_from(integer(text)?).ok()?.into(),
        DataType::Int16 => i16::try_from(integer(text)?).ok()?.into(),
        DataType::Int32 => i32::try_from(integer(text)?).ok()?.into(),
        DataType::Int64 => integer(text)?.into(),
        DataType::Float32 => float::<f32>(text, f32::is_infinite)?.to_bits().into(),
        DataType::Float64 => float::<f64>(text, f64::is_infinite)?.to_bits().into(),
        DataType::Decimal128(precision, scale) => {
            decimal(text, *precision, usize::try_from(*scale).ok()?)?
        }
        DataType::Date32 => date(text)?.into(),
        DataType::Time32(unit) | DataType::Time64(unit) => in_unit(time(text)?, *unit)?.into(),
        DataType::Timestamp(unit, _) => in_unit(timestamp(text)?, *unit)?.into(),
        DataType::Interval(IntervalUnit::MonthDayNano) => interval(text)?,
        _ => return None,
    })
}

/// Parses an interval in the style `postgres`, as in `1 year -2 mons +3 days -04:05:06.5`. Its months,
/// days and nanoseconds are in the order of Arrow's memory.
fn interval(text: &[u8]) -> Option<i128> {
    let (mut months, mut days, mut nanos) = (0_i32, 0_i32, 0_i64);
    let mut words = text.split(|byte| *byte == b' ');
    while let Some(word) = words.next() {
        let word = word.strip_prefix(b"+").unwrap_or(word);
        if let Some((hours, rest)) = split(word.strip_prefix(b"-").unwrap_or(word), b':') {
            let within_hour = time(&[b"00:", rest].concat())? * 1000;
            let length =
                integer(hours)?.checked_mul(3_600_000_000_000)?.checked_add(within_hour)?;
            nanos = if word.starts_with(b"-") { -length } else { length };
            continue;
        }
        let count = i32::try_from(integer(word)?).ok()?;
        match words.next()? {
            b"year" | b"years" => months = count.checked_mul(12)?,
            b"mon" | b"mons" => months = months.checked_add(count)?,
            b"day" | b"days" => days = count,
            _ => return None,
        }
    }
    Some(
        i128::from(nanos) << 64
            | i128::from(days.cast_unsigned()) << 32
            | i128::from(months.cast_unsigned()),
    )
}

/// Parses `money` in any locale, as a number of its smallest units.
pub(super) fn money(text: &[u8]) -> Option<i128> {
    let units =
        i128::from(digits(&text.iter().copied().filter(u8::is_ascii_digit).collect::<Vec<_>>())?);
    Some(if text.iter().any(|byte| matches!(byte, b'-' | b'(')) { -units } else { units })
}

fn digits(text: &[u8]) -> Option<u64> {
    let add =
        |sum: u64, digit: &u8| digit.is_ascii_digit().then(|| sum * 10 + u64::from(digit - b'0'));
    (1..=19).contains(&text.len()).then(|| text.iter().try_fold(0, add))?
}

/// Parses an integer, or a `numeric` without a fraction.
fn integer(text: &[u8]) -> Option<i64> {
    let plain = match text.strip_prefix(b"-") {
        Some(magnitude) => digits(magnitude).and_then(|it| 0_i64.checked_sub_unsigned(it)),
        None => digits(text).and_then(|it| i64::try_from(it).ok()),
    };
    plain.or_else(|| {
        let (whole, fraction) = split(text, b'.')?;
        fraction.iter().all(|digit| *digit == b'0').then(|| integer(whole))?
    })
}

fn float<T: std::str::FromStr + Copy>(text: &[u8], is_infinite: fn(T) -> bool) -> Option<T> {
    let value = std::str::from_utf8(text).ok()?.parse().ok()?;
    (!is_infinite(value) || text.ends_with(b"Infinity")).then_some(value)
}

fn split(text: &[u8], separator: u8) -> Option<(&[u8], &[u8])> {
    let at = text.iter().position(|byte| *byte == separator)?;
    Some((&text[..at], &text[at + 1..]))
}

/// Parses a `numeric`, and rounds it as CAST does.
fn decimal(text: &[u8], precision: u8, scale: usize) -> Option<i128> {
    let magnitude = text.strip_prefix(b"-").unwrap_or(text);
    let (whole, fraction) = split(magnitude, b'.').unwrap_or((magnitude, b""));
    let kept = whole.iter().chain(fraction.iter().chain(std::iter::repeat(&b'0')).take(scale));
    let mut value = 0_i128;
    for digit in kept {
        (digit.is_ascii_digit() && value < i128::MAX / 10 - 1).then_some(())?;
        value = value * 10 + i128::from(digit - b'0');
    }
    value += i128::from(fraction.get(scale).is_some_and(|digit| *digit >= b'5'));
    (value < 10_i128.pow(precision.into())).then_some(if text.starts_with(b"-") {
        -value
    } else {
        value
    })
}

/// Returns whether a value is a `numeric`, or has one, that [`fixed`] would round.
pub(super) fn is_rounded(text: &[u8], data_type: &DataType) -> bool {
    match data_type {
        DataType::Decimal128(_, scale) => split(text, b'.').is_some_and(|(_, fraction)| {
            fraction.iter().skip(*scale as usize).any(|digit| *digit != b'0')
        }),
        DataType::List(item) if matches!(item.data_type(), DataType::Decimal128(..)) => {
            let is_exact =
                |it: Option<&[u8]>| it.is_none_or(|it| !is_rounded(it, item.data_type()));
            elements(text, |element| is_exact(element).then_some(())).is_none()
        }
        _ => false,
    }
}

/// Returns the days since 1970. Infinity and years before Christ do not fit.
fn date(text: &[u8]) -> Option<i32> {
    let (year, [b'-', m0, m1, b'-', d0, d1]) = text.split_last_chunk()? else { return None };
    let (month, day) = (digits(&[*m0, *m1])? as u32, digits(&[*d0, *d1])? as u32);
    Some(NaiveDate::from_ymd_opt(digits(year)?.try_into().ok()?, month, day)?.to_epoch_days())
}

/// Returns the microseconds since midnight.
fn time(text: &[u8]) -> Option<i64> {
    let (clock, fraction) = text.split_at_checked(8)?;
    let seconds = (digits(&clock[..2])? * 60 + digits(&clock[3..5])?) * 60 + digits(&clock[6..])?;
    let micros = match fraction {
        [] => 0,
        [b'.', fraction @ ..] => {
            digits(fraction)? * 10_u64.pow(6_u32.checked_sub(fraction.len() as u32)?)
        }
        _ => return None,
    };
    i64::try_from(seconds * 1_000_000 + micros).ok().filter(|micros| *micros < MICROS_PER_DAY)
}

/// Returns the microseconds since 1970. Sessions are in UTC.
fn timestamp(text: &[u8]) -> Option<i64> {
    let (day, clock) = split(text.strip_suffix(b"+00").unwrap_or(text), b' ')?;
    i64::from(date(day)?).checked_mul(MICROS_PER_DAY)?.checked_add(time(clock)?)
}

fn in_unit(micros: i64, unit: TimeUnit) -> Option<i64> {
    match unit {
        TimeUnit::Second => Some(micros.div_euclid(1_000_000)),
        TimeUnit::Millisecond => Some(micros.div_euclid(1000)),
        TimeUnit::Microsecond => Some(micros),
        TimeUnit::Nanosecond => micros.checked_mul(1000),
    }
}

/// Passes the elements of an array with one dimension to `take`.
pub(super) fn elements(
    text: &[u8],
    mut take: impl FnMut(Option<&[u8]>) -> Option<()>,
) -> Option<()> {
    // Bounds precede an array that does not begin at 1.
    let text = if text.starts_with(b"[") { split(text, b'=')?.1 } else { text };
    let mut bytes = text.strip_prefix(b"{")?.iter().copied();
    let (mut element, mut is_quoted, mut was_quoted) = (Vec::new(), false, false);
    while let Some(byte) = bytes.next() {
        match byte {
            b'\\' => element.push(bytes.next()?),
            b'"' => (is_quoted, was_quoted) = (!is_quoted, true),
            b'{' if !is_quoted => return None,
            b',' | b'}' if !is_quoted => {
                if was_quoted || !element.is_empty() {
                    take((was_quoted || element != b"NULL").then_some(&element))?;
                }
                element.clear();
                was_quoted = false;
            }
            _ => element.push(byte),
        }
    }
    Some(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn values_are_exact_or_do_not_fit() {
        let (money, millis) =
            (DataType::Decimal128(4, 2), DataType::Timestamp(TimeUnit::Millisecond, None));
        let cases = [
            ("-9223372036854775808", DataType::Int64, Some(i64::MIN.into())),
            ("9223372036854775808", DataType::Int64, None),
            ("32768", DataType::Int16, None),
            ("7.00", DataType::Int32, Some(7)),
            ("7.01", DataType::Int32, None),
            ("1e+300", DataType::Float32, None),
            ("-Infinity", DataType::Float32, Some(f32::NEG_INFINITY.to_bits().into())),
            ("-1.005", money.clone(), Some(-101)),
            ("3", money.clone(), Some(300)),
            ("99.995", money.clone(), None),
            ("NaN", money, None),
            ("1969-12-31", DataType::Date32, Some(-1)),
            ("0044-03-15 BC", DataType::Date32, None),
            ("24:00:00", DataType::Time64(TimeUnit::Microsecond), None),
            ("1969-12-31 23:59:59.9995+00", millis.clone(), Some(-1)),
            ("1970-01-02 00:00:00.5", millis.clone(), Some(86_400_500)),
            ("0001-01-01 00:00:00 BC", millis.clone(), None),
            ("infinity", millis, None),
        ];
        for (text, data_type, expected) in cases {
            assert_eq!(fixed(text.as_bytes(), &data_type), expected, "{text}");
        }
    }

    #[test]
    fn an_interval_keeps_its_months_days_and_time() {
        let bits = |months: i32, days: i32, millis: i64| {
            let bytes = [
                &months.to_le_bytes()[..],
                &days.to_le_bytes(),
                &(millis * 1_000_000).to_le_bytes(),
            ];
            Some(i128::from_le_bytes(bytes.concat().try_into().unwrap()))
        };
        for (text, expected) in [
            ("00:00:00", bits(0, 0, 0)),
            ("1 year 2 mons 1 day", bits(14, 1, 0)),
            ("-1 years -1 mons +3 days -00:00:01.5", bits(-13, 3, -1500)),
            ("-2 days +100:00:00", bits(0, -2, 360_000_000)),
            ("2562048:00:00", None),
            ("infinity", None),
        ] {
            assert_eq!(interval(text.as_bytes()), expected, "{text}");
        }
    }

    #[test]
    fn money_is_read_in_any_locale() {
        let read = ["$1,234.56", "-1.234,56 €", "($0.07)"].map(|text| money(text.as_bytes()));
        assert_eq!(read, [Some(123_456), Some(-123_456), Some(-7)]);
    }

    #[test]
    fn arrays_have_quoted_elements_and_one_dimension() {
        let parse = |text: &str| {
            let mut found = Vec::new();
            let whole = elements(text.as_bytes(), |element| {
                found.push(String::from_utf8_lossy(element.unwrap_or(b"~")).into_owned());
                Some(())
            });
            whole.map(|()| found)
        };
        assert_eq!(
            parse(r#"{a,"",NULL,"NULL","x,\"}\\"}"#).unwrap(),
            ["a", "", "~", "NULL", "x,\"}\\"]
        );
        assert_eq!(parse("[0:1]={1,2}").unwrap(), ["1", "2"]);
        assert_eq!(parse("{}"), Some(Vec::new()));
        assert_eq!(parse("{{1},{2}}"), None);
    }
}
