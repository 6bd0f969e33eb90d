//! Functions that format dates and times as strings.

use std::rc::Rc;
use std::sync::Arc;

use arrow::array::{Array, ArrayRef, AsArray, StringViewBuilder};
use arrow::compute::cast;
use arrow::datatypes::{
    DataType, FieldRef, TimeUnit, TimestampMicrosecondType, TimestampMillisecondType,
    TimestampNanosecondType,
};
use datafusion::common::{ScalarValue, exec_err};
use datafusion::error::Result;
use datafusion::functions::datetime;
use datafusion::logical_expr::{ColumnarValue, ScalarFunctionArgs, ScalarUDF};
use rainstorm_core::time::is_instant;
use rainstorm_core::time::text::TimestampFormatter;

use super::calendar::{DEFAULT_PATTERN, MICROS_PER_SECOND, Moment, Pattern};
use super::conversion::{
    MICROS, MILLIS, NANOS, TEXT, TIME, instants, micros_of_numbers, pattern_check, timestamps,
};
use super::java_pattern::{JavaPattern, Style};
use super::parsing::Parsing;
use super::pattern::Rules;
use super::postgres_pattern::PostgresPattern;
use super::zones::{ZONE, Zones};
use crate::udf::{Body, Check, SimpleUdf, Strings};

/// The name of the function that implements `CAST(timestamp AS STRING)`.
pub const TIMESTAMP_TEXT: &str = "timestamp_text";

pub(crate) fn functions() -> Vec<Arc<ScalarUDF>> {
    let text = |_: &[DataType]| TEXT;
    // Milliseconds first: the units that need no conversion are tried in this order.
    let times: &[&[DataType]] =
        &[&[MILLIS, TEXT], &[MICROS, TEXT], &[NANOS, TEXT], &[DataType::Date32, TEXT]];
    let with_zone = |first| [first, TEXT, TEXT];
    let formatting = |name, check: Check, body: Body| {
        let firsts = [MILLIS, MICROS, NANOS, DataType::Date32, TEXT].into_iter().chain(instants());
        let forms: Vec<_> = firsts.map(with_zone).collect();
        let forms: Vec<_> = forms.iter().flat_map(|types| [&types[..2], types]).collect();
        SimpleUdf::strict(name, &forms, text, body).checking(1, check).checking(2, ZONE).udf()
    };
    let of_seconds = |name, style, body: Body| {
        let forms =
            [DataType::Int64, DataType::Decimal128(38, 0), DataType::Float64].map(with_zone);
        let forms: Vec<_> = forms.iter().flat_map(|it| [&it[..1], &it[..2], it]).collect();
        let function = SimpleUdf::strict(name, &forms, text, body);
        function.checking(1, pattern_check(style)).checking(2, ZONE).udf()
    };
    let check_flink: Check =
        |pattern, fields| flink_pattern(pattern, fields[0].data_type()).map(drop);
    vec![
        formatting("date_format", pattern_check(Style::V1), |args| date_format(args, Style::V1)),
        formatting("date_format_v2", pattern_check(Style::V2), |args| date_format(args, Style::V2)),
        formatting("flink_date_format", check_flink, flink_date_format),
        SimpleUdf::strict("to_char", &[times, &[&[TIME, TEXT]]].concat(), text, to_char)
            .checking(1, check_char_pattern)
            .udf(),
        SimpleUdf::new(TIMESTAMP_TEXT, &[&[MILLIS], &[MICROS], &[NANOS]], text, timestamp_text)
            .udf(),
        of_seconds("from_unixtime", Style::V1, |args| from_unixtime(args, Style::V1)),
        of_seconds("from_unixtime_v2", Style::V2, |args| from_unixtime(args, Style::V2)),
        of_seconds("flink_from_unixtime", Style::JavaText, |args| {
            from_unixtime(args, Style::JavaText)
        }),
        SimpleUdf::strict("convert_tz", &[&[TEXT, TEXT, TEXT]], text, convert_tz)
            .checking(1, ZONE)
            .checking(2, ZONE)
            .udf(),
    ]
}

/// Formats times, with one pattern for all rows or one per row. `compiled` compiles a pattern.
fn format_timestamps<P: Pattern>(
    rows: usize,
    time: impl Fn(usize) -> Option<Moment>,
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
            let Some(moment) = time(row) else {
                out.append_null();
                row += 1;
                continue;
            };
            let (micros, past) = (moment.micros, moment.micros.rem_euclid(resolution));
            let span = micros.saturating_sub(past)..micros.saturating_add(resolution - past);
            let is_alike = |other: Moment| {
                span.contains(&other.micros)
                    && (other.offset, other.zone) == (moment.offset, moment.zone)
                    && (resolution > 1 || other.nanos == moment.nanos)
            };
            let alike =
                1 + (row + 1..rows).take_while(|row| time(*row).is_some_and(is_alike)).count();
            text.clear();
            pattern.format(moment, &mut text);
            out.try_append_value_n(&text, alike)?;
            row += alike;
        }
        return Ok(Arc::new(out.finish()));
    }
    for row in 0..rows {
        match (time(row), patterns.get(row)) {
            (Some(moment), Some(pattern)) => {
                text.clear();
                compiled(pattern)?.format(moment, &mut text);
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

/// DATE_FORMAT(time, Java's pattern [, zone]).
fn date_format(args: &ScalarFunctionArgs, style: Style) -> Result<ArrayRef> {
    let compiled = |pattern: &str| JavaPattern::cached(pattern, style);
    if is_instant(&args.args[0].data_type()) {
        return format_instants(args, compiled);
    }
    let zones = Zones::new(args, 2)?;
    let digits = u16::from(style != Style::V1);
    if args.args.len() == 2 {
        let moment =
            |_, micros, nanos| Some(Moment { nanos: nanos * digits, ..Moment::local(micros) });
        return format_times(args, moment, compiled);
    }
    let moment =
        |row, micros, nanos| Some(Moment { nanos, ..Moment::in_zone(micros, zones.get(row)?) });
    format_times(args, moment, compiled)
}

fn flink_date_format(args: &ScalarFunctionArgs) -> Result<ArrayRef> {
    let of = args.args[0].data_type();
    let compiled = |pattern: &str| flink_pattern(pattern, &of);
    if is_instant(&of) {
        return format_instants(args, compiled);
    }
    if !of.is_string() {
        let moment = |_, micros, nanos| Some(Moment { nanos, ..Moment::local(micros) });
        return format_times(args, moment, compiled);
    }
    let zones = Zones::new(args, 2)?;
    reformat(args, (zones, zones), Strings::new(args, 1)?)
}

/// Compiles a pattern for a type. Flink formats a string with another class than a timestamp.
fn flink_pattern(pattern: &str, of: &DataType) -> Result<Rc<JavaPattern>> {
    let style = if of.is_string() { Style::JavaText } else { Style::JavaTime };
    let compiled = JavaPattern::cached(pattern, style)?;
    if matches!(of, DataType::Timestamp(_, None) | DataType::Date32) {
        compiled.check_without_zone()?;
    }
    Ok(compiled)
}

/// CONVERT_TZ(string, from, to).
fn convert_tz(args: &ScalarFunctionArgs) -> Result<ArrayRef> {
    let zones = (Zones::new(args, 1)?, Zones::new(args, 2)?);
    reformat(args, zones, Strings::Scalar(Some(DEFAULT_PATTERN)))
}

/// Parses the first argument by the default pattern in one zone, and formats it in another.
fn reformat(
    args: &ScalarFunctionArgs,
    (from, to): (Zones<'_>, Zones<'_>),
    patterns: Strings<'_>,
) -> Result<ArrayRef> {
    let compiled = |pattern: &str| JavaPattern::cached(pattern, Style::JavaText);
    let (texts, default) = (Strings::new(args, 0)?, compiled(DEFAULT_PATTERN)?);
    let parsing = Parsing::new(Rules::earlier(Style::JavaText), TimeUnit::Microsecond);
    let moment = |row| {
        let instant = parsing.count(default.parse(texts.get(row)?)?, from.get(row)?)?;
        Some(Moment::of_instant(instant, to.get(row)?))
    };
    let moments: Vec<_> = (0..args.number_rows).map(moment).collect();
    format_timestamps(args.number_rows, |row| moments[row], patterns, compiled)
}

fn format_instants(
    args: &ScalarFunctionArgs,
    compiled: impl Fn(&str) -> Result<Rc<JavaPattern>>,
) -> Result<ArrayRef> {
    let zones = Zones::new(args, 2)?;
    let moment =
        |row, micros, nanos| Some(Moment { nanos, ..Moment::of_instant(micros, zones.get(row)?) });
    format_times(args, moment, compiled)
}

/// Formats the first argument by the second. `moment` receives a row, its microseconds since 1970,
/// and the remaining nanoseconds.
fn format_times<P: Pattern>(
    args: &ScalarFunctionArgs,
    moment: impl Fn(usize, i64, u16) -> Option<Moment>,
    compiled: impl Fn(&str) -> Result<Rc<P>>,
) -> Result<ArrayRef> {
    let patterns = Strings::new(args, 1)?;
    let array = args.args[0].to_array(args.number_rows)?;
    // Timestamps in the common unit are not converted.
    if let Some(millis) = array.as_primitive_opt::<TimestampMillisecondType>() {
        let micros = |row| millis.is_valid(row).then(|| millis.value(row).saturating_mul(1000));
        let time = |row| moment(row, micros(row)?, 0);
        return format_timestamps(args.number_rows, time, patterns, compiled);
    }
    let nanos = array.as_primitive_opt::<TimestampNanosecondType>();
    let nanos = |row| nanos.map_or(0, |nanos| nanos.value(row).rem_euclid(1000) as u16);
    let micros = timestamps(args, 0)?;
    let micros = micros.as_primitive::<TimestampMicrosecondType>();
    let time = |row| moment(row, micros.is_valid(row).then(|| micros.value(row))?, nanos(row));
    format_timestamps(args.number_rows, time, patterns, compiled)
}

/// FROM_UNIXTIME(seconds [, Java's pattern [, zone]]).
fn from_unixtime(args: &ScalarFunctionArgs, style: Style) -> Result<ArrayRef> {
    let micros = micros_of_numbers(args, 0, |_| Some(MICROS_PER_SECOND))?;
    let patterns = match args.args.len() {
        1 => Strings::Scalar(Some(DEFAULT_PATTERN)),
        _ => Strings::new(args, 1)?,
    };
    let zones = Zones::new(args, 2)?;
    let time = |row| {
        let micros = micros.is_valid(row).then(|| micros.value(row))?;
        Some(Moment::of_instant(micros, zones.get(row)?))
    };
    format_timestamps(args.number_rows, time, patterns, |it| JavaPattern::cached(it, style))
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
    let moment = |_, micros, _| Some(Moment::local(micros));
    format_times(args, moment, |pattern| char_pattern(pattern, of_time))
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
    use crate::udf::testing::{call, number, results, text, texts};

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
