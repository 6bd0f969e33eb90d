//! Functions that convert strings and numbers to dates and timestamps.

use std::sync::Arc;

use arrow::array::{Array, ArrayRef, AsArray, Date32Array, Float64Array, Int64Array};
use arrow::compute::cast;
use arrow::datatypes::{DataType, Date32Type, Float64Type, TimeUnit, TimestampMicrosecondType};
use datafusion::common::{exec_err, internal_err};
use datafusion::error::Result;
use datafusion::logical_expr::{ScalarFunctionArgs, ScalarUDF};
use rainstorm_core::time::instant_type;
use rainstorm_core::time::text::per_second;

use super::calendar::{MICROS_PER_SECOND, counts_of_numbers};
use super::java_pattern::{JavaPattern, Style};
use super::parsing::{Parsing, StandardForm, YEARS};
use super::pattern::{DatePattern, Rules};
use super::zones::{ZONE, Zones};
use crate::internal::floor_cast::floor_cast;
use crate::udf::{Body, Check, Integers, Returns, SimpleUdf};

/// `to_timestamp_in_zone(string [, pattern], zone)` is TO_TIMESTAMP in a session outside UTC. It
/// converts a string with an offset to the local time of the zone, which must be a constant.
pub const TO_TIMESTAMP_IN_ZONE: &str = "to_timestamp_in_zone";
/// The same for a pattern that version 3 of SQL semantics reads differently.
#[doc(hidden)]
pub const TO_TIMESTAMP_IN_ZONE_V3: &str = "to_timestamp_in_zone_v3";

pub(crate) const TEXT: DataType = DataType::Utf8View;
pub(crate) const MILLIS: DataType = DataType::Timestamp(TimeUnit::Millisecond, None);
pub(crate) const MICROS: DataType = DataType::Timestamp(TimeUnit::Microsecond, None);
pub(crate) const NANOS: DataType = DataType::Timestamp(TimeUnit::Nanosecond, None);
pub(crate) const TIME: DataType = DataType::Time32(TimeUnit::Millisecond);
const INTEGER: DataType = DataType::Int64;
const DOUBLE: DataType = DataType::Float64;
/// Of any precision and scale.
const DECIMAL: DataType = DataType::Decimal128(38, 0);

/// Returns the types of instants.
pub(super) fn instants() -> [DataType; 3] {
    [TimeUnit::Millisecond, TimeUnit::Microsecond, TimeUnit::Nanosecond].map(instant_type)
}

/// Returns the check that compiles a literal Java pattern, so that a mistake in it is reported at
/// planning time.
pub(super) fn pattern_check(style: Style) -> Check {
    match style {
        Style::V1 => |pattern, _| JavaPattern::cached(pattern, Style::V1).map(drop),
        Style::V2 => |pattern, _| JavaPattern::cached(pattern, Style::V2).map(drop),
        Style::JavaTime => |pattern, _| JavaPattern::cached(pattern, Style::JavaTime).map(drop),
        Style::JavaText => |pattern, _| JavaPattern::cached(pattern, Style::JavaText).map(drop),
    }
}

/// The rules of the functions, by dialect and version.
const V1: Rules = Rules::earlier(Style::V1);
const V2: Rules = Rules::earlier(Style::V2);
const V3: Rules = Rules::corrected(Style::V2);
const JAVA_TIME: Rules = Rules::earlier(Style::JavaTime);
const JAVA_TIME_V3: Rules = Rules::corrected(Style::JavaTime);
const JAVA_TEXT: Rules = Rules::earlier(Style::JavaText);
const JAVA_TEXT_V3: Rules = Rules::corrected(Style::JavaText);

pub(crate) fn functions() -> Vec<Arc<ScalarUDF>> {
    let texts: &[&[DataType]] = &[&[TEXT], &[TEXT, TEXT]];
    let numbers: &[&[DataType]] = &[&[INTEGER], &[DECIMAL], &[DOUBLE]];
    let days: &[&[DataType]] = &[&[DataType::Date32], &[MILLIS], &[MICROS], &[NANOS]];
    let function = |name, rules: Rules, takes: &[&[DataType]], returns: Returns, body: Body| {
        let check: Check = match rules {
            V3 => |pattern, _| DatePattern::cached(pattern, V3).map(drop),
            _ => pattern_check(rules.style),
        };
        let function = SimpleUdf::strict(name, &[texts, takes].concat(), returns, body);
        function.checking(1, check).checking(2, ZONE).udf()
    };
    let timestamp = |name, rules, body| function(name, rules, numbers, timestamp_type, body);
    let date = |name, rules, body| function(name, rules, days, |_| DataType::Date32, body);
    let forms = instant_forms();
    let forms: Vec<_> = numbers.iter().copied().chain(forms.iter().map(Vec::as_slice)).collect();
    let instant = |name, rules, body| function(name, rules, &forms, type_of_instant, body);
    let zoned: &[&[DataType]] = &[&[TEXT, TEXT], &[TEXT, TEXT, TEXT], &[TEXT, TEXT, MICROS, TEXT]];
    let in_zone = |name, body| SimpleUdf::strict(name, zoned, timestamp_type, body).udf();
    let finer: &[&[DataType]] = &[&[TEXT, TEXT, MICROS]];
    vec![
        in_zone(TO_TIMESTAMP_IN_ZONE, |args| to_timestamp_in_zone(args, V2)),
        in_zone(TO_TIMESTAMP_IN_ZONE_V3, |args| to_timestamp_in_zone(args, V3)),
        timestamp("to_timestamp", V1, |args| to_timestamp(args, V1)),
        timestamp("to_timestamp_v2", V2, |args| to_timestamp(args, V2)),
        function("to_timestamp_v3", V3, finer, timestamp_type, |args| to_timestamp(args, V3)),
        timestamp("flink_to_timestamp", JAVA_TIME, |args| to_timestamp(args, JAVA_TIME)),
        timestamp("flink_to_timestamp_v3", JAVA_TIME, |args| to_timestamp(args, JAVA_TIME_V3)),
        function("to_timestamp_ltz", V1, &forms, |_| MILLIS, |args| to_timestamp_ltz(args, V1)),
        instant("to_timestamp_ltz_v2", V2, |args| to_timestamp_ltz(args, V2)),
        instant("to_timestamp_ltz_v3", V3, |args| to_timestamp_ltz(args, V3)),
        instant("flink_to_timestamp_ltz", JAVA_TIME, |args| to_timestamp_ltz(args, JAVA_TIME)),
        instant("flink_to_timestamp_ltz_v3", JAVA_TIME, |args| {
            to_timestamp_ltz(args, JAVA_TIME_V3)
        }),
        date("to_date", V1, |args| to_date(args, V1)),
        date("to_date_v2", V2, |args| to_date(args, V2)),
        date("to_date_v3", V3, |args| to_date(args, V3)),
        date("flink_to_date", JAVA_TEXT, |args| to_date(args, JAVA_TEXT)),
        date("flink_to_date_v3", JAVA_TEXT, |args| to_date(args, JAVA_TEXT_V3)),
    ]
}

/// Fractional seconds may be more precise than milliseconds. So may a PostgreSQL pattern, to which
/// the planner then appends a NULL timestamp in microseconds.
fn timestamp_type(types: &[DataType]) -> DataType {
    match types {
        [DataType::Float64 | DataType::Decimal128(..)] | [_, _, DataType::Timestamp(..), ..] => {
            MICROS
        }
        _ => MILLIS,
    }
}

/// Returns the signatures of TO_TIMESTAMP_LTZ that have a precision or a pattern. If that has more
/// than three digits, the planner appends a NULL timestamp with the unit of the result.
fn instant_forms() -> Vec<Vec<DataType>> {
    let scaled = [INTEGER, DECIMAL, DOUBLE].map(|number| vec![number, INTEGER]);
    let written = [&scaled[..], &[vec![TEXT; 2], vec![TEXT; 3]]].concat();
    let finer = |unit: DataType| {
        written.iter().map(move |form| [form, std::slice::from_ref(&unit)].concat())
    };
    written.iter().cloned().chain(finer(MICROS)).chain(finer(NANOS)).collect()
}

fn type_of_instant(types: &[DataType]) -> DataType {
    match types.last() {
        Some(DataType::Timestamp(unit, _)) => instant_type(*unit),
        _ => instant_type(TimeUnit::Millisecond),
    }
}

/// Returns an argument as timestamps in microseconds. A TIME is on 1970-01-01.
pub(crate) fn timestamps(args: &ScalarFunctionArgs, index: usize) -> Result<ArrayRef> {
    let mut array = args.args[index].to_array(args.number_rows)?;
    if *array.data_type() == TIME {
        array = cast(&cast(&array, &INTEGER)?, &MILLIS)?;
    }
    Ok(floor_cast(&array, &MICROS)?)
}

/// Returns the microseconds of an argument's numbers; see [`counts_of_numbers`].
pub(crate) fn micros_of_numbers(
    args: &ScalarFunctionArgs,
    index: usize,
    width: impl Fn(usize) -> Option<i64>,
) -> Result<Int64Array> {
    let array = args.args[index].to_array(args.number_rows)?;
    counts_of_numbers(&array, TimeUnit::Microsecond, width)
}

fn unit_of_result(args: &ScalarFunctionArgs) -> TimeUnit {
    match args.return_field.data_type() {
        DataType::Timestamp(unit, _) => *unit,
        _ => TimeUnit::Millisecond,
    }
}

/// Returns counts of a unit since 1970 as the result of a call.
fn as_result(counts: &Int64Array, unit: TimeUnit, args: &ScalarFunctionArgs) -> Result<ArrayRef> {
    let DataType::Timestamp(_, zone) = args.return_field.data_type() else {
        return internal_err!("expected a function that returns timestamps");
    };
    let times = cast(counts, &DataType::Timestamp(unit, zone.clone()))?;
    Ok(floor_cast(&times, args.return_field.data_type())?)
}

/// TO_TIMESTAMP(string [, pattern]); TO_TIMESTAMP(seconds since 1970).
fn to_timestamp(args: &ScalarFunctionArgs, rules: Rules) -> Result<ArrayRef> {
    if args.args[0].data_type().is_numeric() {
        let micros = micros_of_numbers(args, 0, |_| Some(MICROS_PER_SECOND))?;
        return as_result(&micros, TimeUnit::Microsecond, args);
    }
    let parsing = Parsing {
        keeps_local_time: rules.style.is_flink(),
        ..Parsing::new(rules, unit_of_result(args))
    };
    as_result(&parsing.parse(args)?, parsing.unit, args)
}

/// See [`TO_TIMESTAMP_IN_ZONE`].
fn to_timestamp_in_zone(args: &ScalarFunctionArgs, rules: Rules) -> Result<ArrayRef> {
    let last = args.args.len() - 1;
    let Zones::Scalar(Some(converts_to)) = Zones::new(args, last)? else {
        return exec_err!("the time zone of TO_TIMESTAMP must be a constant");
    };
    let mut written = args.clone();
    written.args.truncate(last);
    written.arg_fields.truncate(last);
    let parsing = Parsing { converts_to, ..Parsing::new(rules, unit_of_result(args)) };
    as_result(&parsing.parse(&written)?, parsing.unit, args)
}

/// TO_TIMESTAMP_LTZ(string [, pattern [, zone]]); TO_TIMESTAMP_LTZ(number [, precision]).
fn to_timestamp_ltz(args: &ScalarFunctionArgs, rules: Rules) -> Result<ArrayRef> {
    let unit = unit_of_result(args);
    if !args.args[0].data_type().is_numeric() {
        return as_result(&Parsing::new(rules, unit).parse(args)?, unit, args);
    }
    let precisions = match args.args.len() {
        1 => Integers::Scalar(Some(3)),
        _ => Integers::new(args, 1)?,
    };
    let (unit, digits) =
        if unit == TimeUnit::Nanosecond { (unit, 9) } else { (TimeUnit::Microsecond, 6) };
    let wrong = |precision: &i64| !(0..=digits).contains(precision);
    let found = (0..args.number_rows).filter_map(|row| precisions.get(row)).find(wrong);
    if let Some(precision) = found {
        return exec_err!(
            "TO_TIMESTAMP_LTZ takes a precision of 0 to 6, or a literal up to 9, not {precision}"
        );
    }
    let width = |row| precisions.get(row).map(|precision| 10_i64.pow((digits - precision) as u32));
    let mut numbers = args.args[0].to_array(args.number_rows)?;
    if !rules.style.is_flink() {
        return as_result(&counts_of_numbers(&numbers, unit, width)?, unit, args);
    }
    if numbers.data_type().is_decimal() {
        numbers = cast(&numbers, &INTEGER)?;
    }
    let rough: Float64Array = cast(&numbers, &DOUBLE)?.as_primitive::<Float64Type>().clone();
    let width_in_range = |row| {
        let width = width(row)?;
        let seconds = rough.value(row) * (width as f64 / per_second(unit) as f64);
        (YEARS.start as f64..YEARS.end as f64).contains(&seconds).then_some(width)
    };
    as_result(&counts_of_numbers(&numbers, unit, width_in_range)?, unit, args)
}

/// TO_DATE(string [, pattern]); TO_DATE(time).
fn to_date(args: &ScalarFunctionArgs, rules: Rules) -> Result<ArrayRef> {
    let day = |seconds: i64| i32::try_from(seconds.div_euclid(86_400)).ok();
    if args.args.len() > 1 {
        let seconds = Parsing::new(rules, TimeUnit::Second).parse(args)?;
        return Ok(Arc::new(seconds.unary_opt::<_, Date32Type>(day)));
    }
    let values = args.args[0].to_array(args.number_rows)?;
    let Some(texts) = values.as_string_view_opt().filter(|_| rules != V1) else {
        return Ok(cast(&values, &DataType::Date32)?);
    };
    let (form, known) = if rules.style.is_flink() {
        (StandardForm::date()?, Date32Array::new_null(texts.len()))
    } else {
        (
            StandardForm::timestamp(rules.style)?,
            cast(texts, &DataType::Date32)?.as_primitive().clone(),
        )
    };
    let parse = |(known, text): (Option<i32>, Option<&str>)| {
        known.or_else(|| day(form.parse(text?)?.local))
    };
    Ok(Arc::new(known.iter().zip(texts).map(parse).collect::<Date32Array>()))
}

/// UNIX_TIMESTAMP(string [, pattern [, zone]]); UNIX_TIMESTAMP(time).
pub(crate) fn epoch_seconds(args: &ScalarFunctionArgs, rules: Rules) -> Result<ArrayRef> {
    let seconds = |micros: i64| micros.div_euclid(MICROS_PER_SECOND);
    let seconds: Int64Array = if args.args[0].data_type().is_string() {
        Parsing::new(rules, TimeUnit::Microsecond).parse(args)?.unary(seconds)
    } else {
        timestamps(args, 0)?.as_primitive::<TimestampMicrosecondType>().unary(seconds)
    };
    Ok(Arc::new(seconds))
}

#[cfg(test)]
mod tests {
    use arrow::datatypes::{Date32Type, TimestampMillisecondType};
    use datafusion::common::ScalarValue;
    use datafusion::logical_expr::ColumnarValue;

    use super::*;
    use crate::udf::testing::{call, number, text, texts};

    fn run(name: &str, args: Vec<ColumnarValue>, rows: usize) -> ArrayRef {
        call(&functions(), name, args, rows).unwrap_or_else(|error| panic!("{error}"))
    }

    #[test]
    fn to_timestamp_gives_null_for_what_does_not_fit() {
        let args =
            vec![texts(&[Some("2024-01-01 00:00:01.5"), Some("2024-01-01"), Some("x"), None])];
        let array = run("to_timestamp", args, 4);
        let found: Vec<_> = array.as_primitive::<TimestampMillisecondType>().iter().collect();
        assert_eq!(found, [Some(1_704_067_201_500), Some(1_704_067_200_000), None, None]);
        let args = vec![texts(&[Some("01.01.2024"), Some("1.1.2024")]), text("dd.MM.yyyy")];
        let array = run("to_timestamp", args, 2);
        let found: Vec<_> = array.as_primitive::<TimestampMillisecondType>().iter().collect();
        assert_eq!(found, [Some(1_704_067_200_000), None]);
        let array = run("to_date", vec![text("20240101"), text("yyyyMMdd")], 1);
        assert_eq!(array.as_primitive::<Date32Type>().value(0), 19_723);
    }

    #[test]
    fn epochs_become_times() {
        for (value, precision, expected) in
            [(1_704_067_200_123, 3, 1_704_067_200_123), (10, 0, 10_000)]
        {
            let array = run("to_timestamp_ltz", vec![number(value), number(precision)], 1);
            assert_eq!(array.as_primitive::<TimestampMillisecondType>().value(0), expected);
        }
        let array = run("to_timestamp", vec![number(-1)], 1);
        assert_eq!(array.as_primitive::<TimestampMillisecondType>().value(0), -1000);
    }

    #[test]
    fn fractions_of_seconds_become_microseconds() {
        let decimal = |value| ColumnarValue::Scalar(ScalarValue::Decimal128(Some(value), 20, 7));
        let double = |value| ColumnarValue::Scalar(ScalarValue::Float64(Some(value)));
        for (number, expected) in [
            (decimal(16_725_350_001_234_567), 1_672_535_000_123_456),
            (decimal(-1), -1),
            (double(1_672_535_000.123_456), 1_672_535_000_123_456),
            (double(-0.5), -500_000),
        ] {
            let array = run("to_timestamp", vec![number], 1);
            assert_eq!(array.as_primitive::<TimestampMicrosecondType>().value(0), expected);
        }
        for wrong in [double(f64::NAN), double(1e300), number(i64::MAX)] {
            let error = call(&functions(), "to_timestamp", vec![wrong], 1);
            assert!(error.expect_err("is refused").to_string().contains("out of range"));
        }
    }
}
