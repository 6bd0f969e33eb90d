//! Formats values of every type as Flink's cast to STRING does.

use std::fmt::{Debug, UpperExp, Write};

use arrow::array::{Array, ArrayRef, AsArray, StringViewArray, StringViewBuilder};
use arrow::compute::cast;
use arrow::datatypes::{
    DataType, Float32Type, Float64Type, IntervalMonthDayNano, IntervalMonthDayNanoType,
    IntervalUnit, Time64NanosecondType, TimeUnit,
};
use arrow::error::ArrowError;
use rainstorm_core::time::DAY_MS;
use rainstorm_core::time::text::{TimestampFormatter, fraction_digits};

/// Formats each value. A timestamp gets at least `digits` fractional digits, by default as many as
/// its unit has.
pub(super) fn texts(values: &ArrayRef, digits: Option<u8>) -> Result<StringViewArray, ArrowError> {
    Ok(match values.data_type() {
        DataType::Boolean => formatted(values.as_boolean().iter(), |truth, text| {
            text.push_str(if truth { "TRUE" } else { "FALSE" });
        }),
        DataType::Float32 => formatted(values.as_primitive::<Float32Type>().iter(), write_float),
        DataType::Float64 => formatted(values.as_primitive::<Float64Type>().iter(), write_float),
        DataType::Binary => formatted(values.as_binary::<i32>().iter(), |bytes, text| {
            text.push_str(&String::from_utf8_lossy(bytes));
        }),
        DataType::Timestamp(unit, _) => timestamps(values, *unit, digits)?,
        DataType::Time32(_) | DataType::Time64(_) => {
            let nanos = cast(values, &DataType::Time64(TimeUnit::Nanosecond))?;
            formatted(nanos.as_primitive::<Time64NanosecondType>().iter(), write_time)
        }
        DataType::Interval(_) | DataType::Duration(_) => {
            let intervals = cast(values, &DataType::Interval(IntervalUnit::MonthDayNano))?;
            formatted(intervals.as_primitive::<IntervalMonthDayNanoType>().iter(), write_interval)
        }
        DataType::List(_) => {
            let lists = values.as_list::<i32>();
            let items = texts(lists.values(), digits)?;
            collections(values, lists.value_offsets(), ['[', ']'], |item, text| {
                text.push_str(or_null(&items, item));
            })
        }
        DataType::Map(..) => {
            let maps = values.as_map();
            let (keys, items) = (texts(maps.keys(), None)?, texts(maps.values(), None)?);
            collections(values, maps.value_offsets(), ['{', '}'], |entry, text| {
                text.extend([or_null(&keys, entry), "=", or_null(&items, entry)]);
            })
        }
        DataType::Struct(_) => {
            let fields = values.as_struct().columns().iter().map(|field| texts(field, None));
            let fields = fields.collect::<Result<Vec<_>, _>>()?;
            formatted(valid_rows(values), |row, text| {
                write_list(fields.iter(), ['(', ')'], text, |field, text| {
                    text.push_str(or_null(field, row));
                });
            })
        }
        _ => cast(values, &DataType::Utf8View)?.as_string_view().clone(),
    })
}

fn formatted<T>(
    values: impl ExactSizeIterator<Item = Option<T>>,
    write: impl Fn(T, &mut String),
) -> StringViewArray {
    let (mut texts, mut text) = (StringViewBuilder::with_capacity(values.len()), String::new());
    for value in values {
        text.clear();
        let is_valid = value.map(|value| write(value, &mut text)).is_some();
        texts.append_option(is_valid.then_some(&text));
    }
    texts.finish()
}

fn valid_rows(values: &ArrayRef) -> impl ExactSizeIterator<Item = Option<usize>> {
    (0..values.len()).map(|row| values.is_valid(row).then_some(row))
}

fn or_null(texts: &StringViewArray, row: usize) -> &str {
    if texts.is_valid(row) { texts.value(row) } else { "NULL" }
}

/// Formats arrays or maps, whose items `write` finds by their offsets.
fn collections(
    values: &ArrayRef,
    offsets: &[i32],
    brackets: [char; 2],
    write: impl Fn(usize, &mut String),
) -> StringViewArray {
    formatted(valid_rows(values), |row, text| {
        write_list(offsets[row] as usize..offsets[row + 1] as usize, brackets, text, &write);
    })
}

fn write_list<T>(
    items: impl Iterator<Item = T>,
    [open, close]: [char; 2],
    text: &mut String,
    write: impl Fn(T, &mut String),
) {
    text.push(open);
    for (index, item) in items.enumerate() {
        if index > 0 {
            text.push_str(", ");
        }
        write(item, text);
    }
    text.push(close);
}

/// Appends a FLOAT or DOUBLE as Java prints it: `100.0`, `1.0E10`, `-Infinity`.
pub(crate) fn write_float<F: Copy + Debug + UpperExp + Into<f64>>(number: F, text: &mut String) {
    let wide: f64 = number.into();
    if wide.is_infinite() {
        text.push_str(if wide < 0.0 { "-Infinity" } else { "Infinity" });
    } else if wide.is_nan() || wide == 0.0 || (1e-3..1e7).contains(&wide.abs()) {
        let _ = write!(text, "{number:?}");
    } else {
        let start = text.len();
        let _ = write!(text, "{number:E}");
        if let (None, Some(exponent)) = (text[start..].find('.'), text.rfind('E')) {
            text.insert_str(exponent, ".0");
        }
    }
}

fn timestamps(
    values: &ArrayRef,
    unit: TimeUnit,
    digits: Option<u8>,
) -> Result<StringViewArray, ArrowError> {
    let digits = digits.unwrap_or_else(|| fraction_digits(unit));
    let mut texts = StringViewBuilder::with_capacity(values.len());
    TimestampFormatter::new(unit, false).with_digits_min(9).each_text(values, |text| {
        texts.append_option(text.map(|text| without_zeros(text, digits)));
    })?;
    Ok(texts.finish())
}

/// Drops the trailing zeros from a time with nine fractional digits, but keeps `digits` digits.
fn without_zeros(time: &str, digits: u8) -> &str {
    let shortest = time.len() - 9 + usize::from(digits.min(9));
    time[..time.trim_end_matches('0').len().max(shortest)].trim_end_matches('.')
}

fn write_time(nanos: i64, text: &mut String) {
    let (seconds, fraction) = (nanos / 1_000_000_000, nanos % 1_000_000_000);
    let (hours, minutes, seconds) = (seconds / 3600, seconds / 60 % 60, seconds % 60);
    let _ = write!(text, "{hours:02}:{minutes:02}:{seconds:02}.{fraction:09}");
    text.truncate(without_zeros(text, 0).len());
}

/// Appends `+1-06` for months and `+1 02:03:04.000` for the rest. Only Rainstorm has intervals with
/// both parts.
fn write_interval(interval: IntervalMonthDayNano, text: &mut String) {
    let sign = |is_negative| if is_negative { '-' } else { '+' };
    let millis = i64::from(interval.days) * DAY_MS + interval.nanoseconds / 1_000_000;
    if interval.months != 0 {
        let months = interval.months.unsigned_abs();
        let _ = write!(text, "{}{}-{:02}", sign(interval.months < 0), months / 12, months % 12);
        if millis == 0 {
            return;
        }
        text.push(' ');
    }
    let (sign, seconds, millis) = (sign(millis < 0), millis.abs() / 1000, millis.abs() % 1000);
    let (days, hours, minutes) = (seconds / 86_400, seconds / 3600 % 24, seconds / 60 % 60);
    let _ = write!(text, "{sign}{days} {hours:02}:{minutes:02}:{:02}.{millis:03}", seconds % 60);
}
