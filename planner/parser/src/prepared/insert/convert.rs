//! Converts the literals of a column of VALUES to the type of a table's column.
//!
//! The planner first gives the literals a common type, and then casts that. Each function here returns
//! `None` if these steps could fail or round, or if the text is not in its most common form.

use std::sync::Arc;

use arrow::array::{
    ArrayRef, BooleanArray, Date32Array, Decimal128Array, Float32Array, Float64Array, Int64Array,
    StringViewArray, TimestampMicrosecondArray, new_null_array,
};
use arrow::compute::kernels::cast_utils::{Parser as _, string_to_timestamp_nanos};
use arrow::datatypes::{DataType, Date32Type};
use rainstorm_core::semantics::Semantics;
use rainstorm_core::sql_type::SqlType;
use rainstorm_core::time::Zone;
use rainstorm_functions::values::{TextColumn, assign};

use super::parse::Literal;
use crate::prepared::ValueType::{
    BigInt, Boolean, Date, Decimal, Double, Float, Instant, Int, SmallInt, String, Timestamp,
    Unknown,
};
use crate::prepared::{ValueType, parse_boolean};

/// A DOUBLE has every integer of this many digits.
const DOUBLE_DIGITS: usize = 15;
/// The most digits on either side of the point, so that a DECIMAL holds any mix of numbers.
const SIDE_DIGITS_MAX: usize = 18;

type Values<'a> = &'a [&'a Literal<'a>];

pub(super) fn column(
    values: Values<'_>,
    sql_type: &SqlType,
    to: &DataType,
    semantics: Semantics,
) -> Option<ArrayRef> {
    let array: ArrayRef = match to {
        _ if values.iter().all(|it| it.kind == Unknown && it.text.is_none()) => {
            new_null_array(to, values.len())
        }
        DataType::Utf8View if sql_type.is_logical() => {
            let texts: Vec<_> = each(values, &[Unknown, String], |_, text| Some(text))?;
            let mut column = TextColumn::new(sql_type, to, semantics)?;
            texts.into_iter().try_for_each(|text| column.push(text))?;
            column.finish()
        }
        DataType::Utf8View => {
            Arc::new(each::<StringViewArray, _>(values, &[Unknown, String], |_, text| Some(text))?)
        }
        DataType::Boolean => {
            Arc::new(each::<BooleanArray, _>(values, &[Boolean], |_, text| parse_boolean(text))?)
        }
        _ if to.is_signed_integer() => {
            Arc::new(each::<Int64Array, _>(values, &[SmallInt, Int, BigInt], integer)?)
        }
        DataType::Float32 => {
            let float =
                |_, text: &str| text.parse().ok().filter(|it: &f32| it.is_normal() || text == "0");
            Arc::new(each::<Float32Array, _>(values, &[Float], float)?)
        }
        DataType::Float64 => Arc::new(doubles(values)?),
        DataType::Decimal128(precision, scale) => Arc::new(decimals(values, *precision, *scale)?),
        DataType::Date32 => {
            let date =
                |_, text: &str| has_form(text, "0000-00-00").then(|| Date32Type::parse(text))?;
            Arc::new(each::<Date32Array, _>(values, &[Unknown, Date], date)?)
        }
        DataType::Timestamp(_, instant) => {
            let kinds: &[ValueType] = match instant {
                None => &[Unknown, Timestamp],
                Some(_) if semantics.zone == Zone::UTC => &[Unknown, Timestamp, Instant],
                Some(_) => &[Instant],
            };
            let micros = |kind, text: &str| Some(timestamp_nanos(text, kind == Instant)? / 1000);
            let times: TimestampMicrosecondArray = each(values, kinds, micros)?;
            Arc::new(times.with_timezone_opt(instant.clone()))
        }
        _ => return None,
    };
    assign(&array, sql_type, to, semantics).ok()
}

/// Converts values that all have one of these types, or are NULL without a type.
fn each<'a, A: FromIterator<Option<T>>, T>(
    values: Values<'a>,
    kinds: &[ValueType],
    convert: impl Fn(ValueType, &'a str) -> Option<T>,
) -> Option<A> {
    let value = |Literal { kind, text }: &'a Literal<'a>| match text {
        None => (*kind == Unknown || kinds.contains(kind)).then_some(None),
        Some(text) => kinds.contains(kind).then(|| convert(*kind, text))?.map(Some),
    };
    let converted: Vec<_> = values.iter().copied().map(value).collect::<Option<_>>()?;
    Some(converted.into_iter().collect())
}

fn integer(kind: ValueType, text: &str) -> Option<i64> {
    match kind {
        SmallInt => text.parse::<i16>().ok().map(i64::from),
        Int => text.parse::<i32>().ok().map(i64::from),
        _ => text.parse().ok().filter(|value| *value != i64::MIN),
    }
}

/// Returns the digits of an exact number before and after its point.
fn digits(kind: ValueType, text: &str) -> Option<(&str, &str)> {
    if kind != Decimal {
        integer(kind, text)?;
    }
    let number = text.strip_prefix('-').unwrap_or(text);
    let (whole, fraction) = number.split_once('.').unwrap_or((number, ""));
    let is_plain =
        |part: &str| part.len() <= SIDE_DIGITS_MAX && part.bytes().all(|it| it.is_ascii_digit());
    (!whole.is_empty() && is_plain(whole) && is_plain(fraction)).then_some((whole, fraction))
}

fn doubles(values: Values<'_>) -> Option<Float64Array> {
    let (mut whole_max, mut scale) = (0, 0);
    for Literal { kind, text } in values.iter().filter(|it| it.kind != Double) {
        let (whole, fraction) = text.as_ref().map_or(Some(("", "")), |text| digits(*kind, text))?;
        (whole_max, scale) = (whole_max.max(whole.len()), scale.max(fraction.len()));
    }
    let double = |kind, text: &str| {
        let value = text.parse().ok().filter(|value: &f64| value.is_finite())?;
        // An exact number has no negative zero, and only a cast keeps that of a DOUBLE for certain.
        (value != 0.0 || !text.starts_with('-') || kind != Double).then_some(value + 0.0)
    };
    let kinds = [SmallInt, Int, BigInt, Decimal, Double];
    (whole_max + scale <= DOUBLE_DIGITS).then(|| each(values, &kinds, double))?
}

fn decimals(values: Values<'_>, precision: u8, scale: i8) -> Option<Decimal128Array> {
    let decimal = |kind, text: &str| {
        let (whole, fraction) = digits(kind, text)?;
        let zeros = u32::try_from(scale).ok()?.checked_sub(fraction.len() as u32)?;
        let digits = whole.bytes().chain(fraction.bytes());
        let value = digits.fold(0_i128, |value, digit| 10 * value + i128::from(digit - b'0'));
        let value = value.checked_mul(10_i128.checked_pow(zeros)?)?;
        let fits = value < 10_i128.checked_pow(precision.into())?;
        fits.then_some(if text.starts_with('-') { -value } else { value })
    };
    let array: Decimal128Array = each(values, &[SmallInt, Int, BigInt, Decimal], decimal)?;
    array.with_precision_and_scale(precision, scale).ok()
}

/// Returns whether a text is the form with other digits in place of its zeros.
fn has_form(text: &str, form: &str) -> bool {
    let fits = |(own, wanted): (u8, u8)| own == wanted || (wanted == b'0' && own.is_ascii_digit());
    text.len() == form.len() && text.bytes().zip(form.bytes()).all(fits)
}

/// Parses a time since 1970 with up to six fractional digits. An instant must have its offset.
fn timestamp_nanos(text: &str, is_instant: bool) -> Option<i64> {
    const FORM: &str = "0000-00-00 00:00:00.000000";
    const SECONDS_END: usize = "0000-00-00 00:00:00".len();
    let offset = text.get(SECONDS_END..)?.find(['+', '-']).map(|index| SECONDS_END + index);
    let (time, offset) = text.split_at(offset.unwrap_or(text.len()));
    let has_offset = offset.get(1..).is_some_and(|it| has_form(it, "00") || has_form(it, "00:00"));
    let is_common = has_form(time, FORM.get(..time.len())?)
        && !time.ends_with('.')
        && &time[SECONDS_END - 2..SECONDS_END] < "60"
        && (if is_instant { has_offset } else { offset.is_empty() });
    is_common.then(|| string_to_timestamp_nanos(text).ok().filter(|nanos| *nanos >= 0))?
}
