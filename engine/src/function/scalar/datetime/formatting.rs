//! Functions that format dates and times as strings.

use std::rc::Rc;
use std::sync::Arc;

use arrow::array::{Array, ArrayRef, AsArray, StringViewBuilder};
use arrow::compute::cast;
use arrow::datatypes::{
    DataType, FieldRef, Time32MillisecondType, TimeUnit, TimestampMicrosecondType,
    TimestampMillisecondType,
};
use datafusion::common::{ScalarValue, exec_err};
use datafusion::error::Result;
use datafusion::functions::datetime;
use datafusion::logical_expr::{ColumnarValue, ScalarFunctionArgs, ScalarUDF};

use super::calendar::MICROS_PER_SECOND;
use super::conversion::{JAVA_PATTERN, MICROS, MILLIS, NANOS, TEXT, micros_of_numbers, timestamps};
use super::java_pattern::JavaPattern;
use super::postgres_pattern::PostgresPattern;
use crate::format::TimestampFormatter;
use crate::function::udf::{SimpleUdf, Strings};

/// The name of the function that implements `CAST(timestamp AS STRING)`.
pub const TIMESTAMP_TEXT: &str = "timestamp_text";

const DEFAULT_PATTERN: &str = "yyyy-MM-dd HH:mm:ss";
const TIME: DataType = DataType::Time32(TimeUnit::Millisecond);

pub(crate) fn functions() -> Vec<Arc<ScalarUDF>> {
    let text = |_: &[DataType]| TEXT;
    // Milliseconds first: the units that need no conversion are tried in this order.
    let times: &[&[DataType]] =
        &[&[MILLIS, TEXT], &[MICROS, TEXT], &[NANOS, TEXT], &[DataType::Date32, TEXT]];
    let numbers = [DataType::Int64, DataType::Decimal128(38, 0), DataType::Float64];
    let numbers = numbers.map(|number| [number, TEXT]);
    let seconds: Vec<&[DataType]> =
        numbers.iter().flat_map(|types| [&types[..1], &types[..]]).collect();
    vec![
        SimpleUdf::strict("date_format", &[times, &[&[TEXT, TEXT]]].concat(), text, date_format)
            .checking(1, JAVA_PATTERN)
            .udf(),
        SimpleUdf::strict("to_char", &[times, &[&[TIME, TEXT]]].concat(), text, to_char)
            .checking(1, check_char_pattern)
            .udf(),
        SimpleUdf::new(TIMESTAMP_TEXT, &[&[MILLIS], &[MICROS], &[NANOS]], text, timestamp_text)
            .udf(),
        SimpleUdf::strict("from_unixtime", &seconds, text, from_unixtime)
            .checking(1, JAVA_PATTERN)
            .udf(),
    ]
}

/// A compiled pattern for formatting timestamps.
pub(crate) trait Pattern {
    /// Returns the length of the epoch-aligned periods within which all timestamps format alike.
    fn resolution_micros(&self) -> i64;

    /// Appends a timestamp that is given in microseconds since 1970.
    fn format(&self, micros: i64, out: &mut String);
}

/// Formats timestamps in microseconds, with one pattern for all rows or one per row. `compiled`
/// compiles a pattern.
fn format_timestamps<P: Pattern>(
    rows: usize,
    time: impl Fn(usize) -> Option<i64>,
    patterns: Strings<'_>,
    compiled: impl Fn(&str) -> Result<Rc<P>>,
) -> Result<ArrayRef> {
    let mut out = StringViewBuilder::with_capacity(rows);
    let mut text = String::new();
    if let Strings::Scalar(Some(pattern)) = patterns {
        let pattern = compiled(pattern)?;
        let resolution = pattern.resolution_micros();
        // Rows arrive in time order, so most format to the same string as the previous row.
        let mut row = 0;
        while row < rows {
            let Some(micros) = time(row) else {
                out.append_null();
                row += 1;
                continue;
            };
            let past = micros.rem_euclid(resolution);
            let span = micros.saturating_sub(past)..micros.saturating_add(resolution - past);
            let is_alike = |row: &usize| time(*row).is_some_and(|other| span.contains(&other));
            let alike = 1 + (row + 1..rows).take_while(is_alike).count();
            text.clear();
            pattern.format(micros, &mut text);
            out.try_append_value_n(&text, alike)?;
            row += alike;
        }
        return Ok(Arc::new(out.finish()));
    }
    for row in 0..rows {
        match (time(row), patterns.get(row)) {
            (Some(micros), Some(pattern)) => {
                text.clear();
                compiled(pattern)?.format(micros, &mut text);
                out.append_value(&text);
            }
            _ => out.append_null(),
        }
    }
    Ok(Arc::new(out.finish()))
}

/// `timestamp_text(time)`: what a cast to STRING gives, `2001-01-01 00:00:00.000` with as many
/// digits as the type has.
fn timestamp_text(args: &ScalarFunctionArgs) -> Result<ArrayRef> {
    let array = args.args[0].to_array(args.number_rows)?;
    let (unit, digits) = match array.data_type() {
        DataType::Timestamp(unit @ TimeUnit::Microsecond, _) => (*unit, 6),
        DataType::Timestamp(unit @ TimeUnit::Nanosecond, _) => (*unit, 9),
        _ => (TimeUnit::Millisecond, 3),
    };
    let mut out = StringViewBuilder::with_capacity(args.number_rows);
    let times = TimestampFormatter::new(unit, false).with_digits_min(digits);
    times.each_text(&array, |text| out.append_option(text))?;
    Ok(Arc::new(out.finish()))
}

/// DATE_FORMAT(time, Java's pattern).
fn date_format(args: &ScalarFunctionArgs) -> Result<ArrayRef> {
    format_times(args, JavaPattern::cached)
}

fn format_times<P: Pattern>(
    args: &ScalarFunctionArgs,
    compiled: impl Fn(&str) -> Result<Rc<P>>,
) -> Result<ArrayRef> {
    let patterns = Strings::new(args, 1)?;
    let array = args.args[0].to_array(args.number_rows)?;
    // Timestamps in the common unit are not converted.
    if let Some(millis) = array.as_primitive_opt::<TimestampMillisecondType>() {
        let time = |row| millis.is_valid(row).then(|| millis.value(row).saturating_mul(1000));
        return format_timestamps(args.number_rows, time, patterns, compiled);
    }
    if let Some(times) = array.as_primitive_opt::<Time32MillisecondType>() {
        let time = |row| times.is_valid(row).then(|| i64::from(times.value(row)) * 1000);
        return format_timestamps(args.number_rows, time, patterns, compiled);
    }
    let array = timestamps(args, 0)?;
    let micros = array.as_primitive::<TimestampMicrosecondType>();
    let time = |row| micros.is_valid(row).then(|| micros.value(row));
    format_timestamps(args.number_rows, time, patterns, compiled)
}

/// FROM_UNIXTIME(seconds [, Java's pattern]).
fn from_unixtime(args: &ScalarFunctionArgs) -> Result<ArrayRef> {
    let micros = micros_of_numbers(args, 0, |_| Some(MICROS_PER_SECOND))?;
    let patterns = match args.args.len() {
        1 => Strings::Scalar(Some(DEFAULT_PATTERN)),
        _ => Strings::new(args, 1)?,
    };
    let time = |row| micros.is_valid(row).then(|| micros.value(row));
    format_timestamps(args.number_rows, time, patterns, JavaPattern::cached)
}

/// TO_CHAR(time, PostgreSQL pattern). A pattern with a `%` is a `strftime` pattern, which
/// DataFusion handles.
fn to_char(args: &ScalarFunctionArgs) -> Result<ArrayRef> {
    let patterns = Strings::new(args, 1)?;
    match patterns {
        Strings::Scalar(Some(pattern)) if pattern.contains('%') => {
            let times = args.args[0].to_array(args.number_rows)?;
            return with_percents(&times, pattern);
        }
        Strings::Array(array) if array.iter().flatten().any(|pattern| pattern.contains('%')) => {
            return row_by_row(args, patterns);
        }
        _ => {}
    }
    let of_time = args.args[0].data_type() == TIME;
    format_times(args, |pattern| char_pattern(pattern, of_time))
}

/// Formats row by row, because some rows have `strftime` patterns.
fn row_by_row(args: &ScalarFunctionArgs, patterns: Strings<'_>) -> Result<ArrayRef> {
    let times = args.args[0].to_array(args.number_rows)?;
    let mut out = StringViewBuilder::with_capacity(args.number_rows);
    for row in 0..args.number_rows {
        let pattern = patterns.get(row).map(|pattern| ScalarValue::Utf8View(Some(pattern.into())));
        let Some(pattern) = pattern else {
            out.append_null();
            continue;
        };
        let time = ColumnarValue::Array(times.slice(row, 1));
        let one = ScalarFunctionArgs {
            args: vec![time, ColumnarValue::Scalar(pattern)],
            arg_fields: args.arg_fields.clone(),
            number_rows: 1,
            return_field: Arc::clone(&args.return_field),
            config_options: Arc::clone(&args.config_options),
        };
        out.append_option(to_char(&one)?.as_string_view().iter().next().flatten());
    }
    Ok(Arc::new(out.finish()))
}

fn char_pattern(pattern: &str, of_time: bool) -> Result<Rc<PostgresPattern>> {
    let compiled = PostgresPattern::cached(pattern)?;
    if of_time && compiled.has_date() {
        return exec_err!("TO_CHAR pattern '{pattern}' has date fields, but a TIME has no date");
    }
    Ok(compiled)
}

fn check_char_pattern(pattern: &str, fields: &[FieldRef]) -> Result<()> {
    let of = fields[0].data_type();
    if !pattern.contains('%') {
        return char_pattern(pattern, *of == TIME).map(drop);
    }
    let some = ScalarValue::new_default(of)?.to_array()?;
    with_percents(&some, pattern).map(drop)
}

fn with_percents(times: &ArrayRef, pattern: &str) -> Result<ArrayRef> {
    let pattern_value = ScalarValue::Utf8(Some(pattern.to_owned()));
    let texts = datetime::to_char().invoke_with_args(ScalarFunctionArgs {
        args: vec![ColumnarValue::Array(Arc::clone(times)), ColumnarValue::Scalar(pattern_value)],
        arg_fields: Vec::new(),
        number_rows: times.len(),
        return_field: Arc::new(arrow::datatypes::Field::new("", DataType::Utf8, true)),
        config_options: Arc::default(),
    });
    let Ok(texts) = texts.and_then(|texts| texts.into_array(times.len())) else {
        return exec_err!("TO_CHAR pattern '{pattern}' is invalid");
    };
    Ok(cast(&texts, &TEXT)?)
}

#[cfg(test)]
mod tests {
    use arrow::array::{Date32Array, Time32MillisecondArray, TimestampMillisecondArray};

    use super::*;
    use crate::function::udf::testing::{call, number, results, text, texts};

    fn run(name: &str, args: Vec<ColumnarValue>, rows: usize) -> ArrayRef {
        call(&functions(), name, args, rows).unwrap_or_else(|error| panic!("{error}"))
    }

    fn millis(values: &[Option<i64>]) -> ColumnarValue {
        let array: TimestampMillisecondArray = values.iter().copied().collect();
        ColumnarValue::Array(Arc::new(array))
    }

    fn time(millis: i64) -> ColumnarValue {
        ColumnarValue::Scalar(ScalarValue::TimestampMillisecond(Some(millis), None))
    }

    #[test]
    fn date_format_repeats_the_text_of_rows_in_one_span() {
        let times = millis(&[
            Some(1_704_067_200_000),
            Some(1_704_067_259_999),
            None,
            Some(1_704_067_260_000),
        ]);
        let array = run("date_format", vec![times.clone(), text("HH:mm")], 4);
        assert_eq!(results(&array), [Some("00:00"), Some("00:00"), None, Some("00:01")]);
        let array = run("date_format", vec![times, text("yyyy-MM-dd")], 4);
        assert_eq!(results(&array)[3], Some("2024-01-01"));
    }

    #[test]
    fn a_timestamp_as_text_has_the_digits_of_its_type() {
        let number = Some(1_500_000_000);
        for (value, expected) in [
            (ScalarValue::TimestampMillisecond(Some(-122_900), None), "1969-12-31 23:57:57.100"),
            (ScalarValue::TimestampMicrosecond(number, None), "1970-01-01 00:25:00.000000"),
            (ScalarValue::TimestampNanosecond(number, None), "1970-01-01 00:00:01.500000000"),
        ] {
            let array = run(TIMESTAMP_TEXT, vec![ColumnarValue::Scalar(value)], 1);
            assert_eq!(results(&array), [Some(expected)]);
        }
    }

    #[test]
    fn patterns_may_differ_by_row() {
        let args = vec![time(0), texts(&[Some("yyyy"), Some("MM"), None])];
        assert_eq!(results(&run("date_format", args, 3)), [Some("1970"), Some("01"), None]);
    }

    #[test]
    fn to_char_takes_postgresqls_patterns_and_those_with_percents() {
        let times = millis(&[Some(-1), None]);
        let array = run("to_char", vec![times.clone(), text("YYYY-MM-DD HH24:MI:SS.MS")], 2);
        assert_eq!(results(&array), [Some("1969-12-31 23:59:59.999"), None]);
        let array = run("to_char", vec![times, text("%Y/%m")], 2);
        assert_eq!(results(&array), [Some("1969/12"), None]);
        let args = vec![time(0), texts(&[Some("YYYY"), Some("%d.%m."), None, Some("Mon")])];
        let array = run("to_char", args, 4);
        assert_eq!(results(&array), [Some("1970"), Some("01.01."), None, Some("Jan")]);
    }

    #[test]
    fn to_char_of_dates_and_of_times_of_the_day() {
        let dates = ColumnarValue::Array(Arc::new(Date32Array::from(vec![-1, 19_782])));
        let array = run("to_char", vec![dates, text("DD Mon YYYY HH24")], 2);
        assert_eq!(results(&array), [Some("31 Dec 1969 00"), Some("29 Feb 2024 00")]);
        let times = Arc::new(Time32MillisecondArray::from(vec![3_723_004]));
        let times = ColumnarValue::Array(times);
        let array = run("to_char", vec![times.clone(), text("HH12:MI:SS.MS AM")], 1);
        assert_eq!(results(&array), [Some("01:02:03.004 AM")]);
        let error = call(&functions(), "to_char", vec![times, text("YYYY")], 1);
        assert!(error.expect_err("is refused").to_string().contains("a TIME has no date"));
    }

    #[test]
    fn seconds_become_texts() {
        let array = run("from_unixtime", vec![number(44)], 1);
        assert_eq!(results(&array), [Some("1970-01-01 00:00:44")]);
        let array = run("from_unixtime", vec![number(44), text("HH:mm:ss")], 1);
        assert_eq!(results(&array), [Some("00:00:44")]);
        let error = call(&functions(), "from_unixtime", vec![number(i64::MAX)], 1);
        assert!(error.expect_err("is refused").to_string().contains("out of range"));
    }
}
