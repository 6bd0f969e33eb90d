//! DATE_TRUNC over the whole range of timestamps.
//!
//! DataFusion computes months, quarters and years in nanoseconds and fails before 1677 and after
//! 2262. Rainstorm then computes the result in the timestamp's own unit.

use std::sync::Arc;

use arrow::array::{ArrayRef, AsArray, Int64Array};
use arrow::compute::cast;
use arrow::datatypes::{DataType, Int64Type};
use chrono::{DateTime, Datelike, Days, NaiveDate};
use datafusion::common::ScalarValue;
use datafusion::error::Result;
use datafusion::logical_expr::{ColumnarValue, ScalarFunctionArgs, ScalarUDF};
use rainstorm_core::time::text::per_second;

use crate::udf::with_invoke;

/// Wraps the function if it is DATE_TRUNC.
pub(crate) fn wrap_scalar(udf: Arc<ScalarUDF>) -> Arc<ScalarUDF> {
    if udf.name() == "date_trunc" { with_invoke(call, udf) } else { udf }
}

fn call(inner: &ScalarUDF, args: ScalarFunctionArgs) -> Result<ColumnarValue> {
    let (given, rows) = (args.args.clone(), args.number_rows);
    let failed = match inner.invoke_with_args(args) {
        Err(failed) => failed,
        found => return found,
    };
    let [ColumnarValue::Scalar(unit), times] = given.as_slice() else { return Err(failed) };
    let unit = match unit {
        ScalarValue::Utf8(Some(unit)) | ScalarValue::Utf8View(Some(unit)) => unit.to_lowercase(),
        _ => return Err(failed),
    };
    match begun(&unit, &times.to_array(rows)?)? {
        Some(begun) => Ok(ColumnarValue::Array(begun)),
        None => Err(failed),
    }
}

/// Truncates timestamps to `unit`. Returns `None` if the unit is unknown or below a second, or if a
/// timestamp is outside the calendar.
fn begun(unit: &str, times: &ArrayRef) -> Result<Option<ArrayRef>> {
    let DataType::Timestamp(part, _) = times.data_type() else { return Ok(None) };
    let per_second = per_second(*part);
    // Both casts preserve the underlying integers.
    let numbers = cast(times, &DataType::Int64)?;
    let first = |number: i64| {
        let seconds = number.div_euclid(per_second);
        if let Some(length) = seconds_of(unit) {
            return (seconds - seconds.rem_euclid(length)).checked_mul(per_second);
        }
        let time = DateTime::from_timestamp(seconds, 0)?;
        let midnight = first_day(unit, time.date_naive())?.and_hms_opt(0, 0, 0)?;
        midnight.and_utc().timestamp().checked_mul(per_second)
    };
    let begun = numbers
        .as_primitive::<Int64Type>()
        .try_unary::<_, Int64Type, ()>(|number| first(number).ok_or(()));
    let Ok::<Int64Array, _>(begun) = begun else { return Ok(None) };
    Ok(Some(cast(&begun, times.data_type())?))
}

fn seconds_of(unit: &str) -> Option<i64> {
    match unit {
        "day" => Some(86_400),
        "hour" => Some(3_600),
        "minute" => Some(60),
        "second" => Some(1),
        _ => None,
    }
}

fn first_day(unit: &str, day: NaiveDate) -> Option<NaiveDate> {
    match unit {
        "year" => day.with_ordinal(1),
        "quarter" => day.with_day(1)?.with_month0(day.month0() / 3 * 3),
        "month" => day.with_day(1),
        "week" => day.checked_sub_days(Days::new(u64::from(day.weekday().num_days_from_monday()))),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use arrow::array::TimestampMillisecondArray;

    use super::*;

    #[test]
    fn units_begin_in_any_year() {
        let check = |unit, time: &str, expected: &str| {
            let ms = |text: &str| format!("{text}Z").parse::<DateTime<chrono::Utc>>().unwrap();
            let times = TimestampMillisecondArray::from(vec![ms(time).timestamp_millis()]);
            let begun = begun(unit, &(Arc::new(times) as ArrayRef)).unwrap().unwrap();
            let expected = TimestampMillisecondArray::from(vec![ms(expected).timestamp_millis()]);
            assert_eq!(begun.as_primitive(), &expected, "{unit} of {time}");
        };
        check("year", "9999-12-31T23:59:59", "9999-01-01T00:00:00");
        check("quarter", "9999-12-31T00:00:00", "9999-10-01T00:00:00");
        check("month", "1500-05-31T00:00:00", "1500-05-01T00:00:00");
        check("hour", "9999-12-31T10:11:12", "9999-12-31T10:00:00");
        check("second", "1500-05-31T01:02:03", "1500-05-31T01:02:03");
        check("week", "9999-12-31T00:00:00", "9999-12-27T00:00:00");
    }
}
