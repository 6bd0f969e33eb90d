//! Orders intervals as PostgreSQL does, counting a month as 30 days and a day as 24 hours.
//!
//! Arrow compares months, then days, then nanoseconds. The planner wraps intervals in these
//! functions wherever they are compared, grouped or selected by order.
//! See <https://github.com/apache/datafusion/issues/8468>.

use std::sync::Arc;

use arrow::array::{
    Array, ArrayRef, AsArray, Decimal128Array, Decimal256Array, IntervalMonthDayNanoArray,
    PrimitiveArray,
};
use arrow::compute::cast;
use arrow::datatypes::{
    ArrowPrimitiveType, DataType, Decimal256Type, Int64Type, IntervalMonthDayNano,
    IntervalMonthDayNanoType, IntervalUnit, TimeUnit, i256,
};
use arrow::error::ArrowError;
use datafusion::common::exec_err;
use datafusion::error::Result;
use datafusion::logical_expr::{ScalarFunctionArgs, ScalarUDF};
use rainstorm_core::time::nanos_of_unit;

use crate::udf::{Body, Returns, SimpleUdf};

/// The name of the function that returns the length of an interval or duration in nanoseconds.
pub const INTERVAL_LENGTH: &str = "interval_length";
/// The name of the function that encodes an interval, reversibly, as a number that sorts by length.
pub const INTERVAL_KEY: &str = "interval_key";
/// The name of the inverse of [`INTERVAL_KEY`].
pub const INTERVAL_OF_KEY: &str = "interval_of_key";
/// The name of the function that normalizes an interval or duration to days and nanoseconds.
pub const INTERVAL_IN_DAYS: &str = "interval_in_days";

const INTERVAL: DataType = DataType::Interval(IntervalUnit::MonthDayNano);
const LENGTH: DataType = DataType::Decimal128(38, 0);
const KEY: DataType = DataType::Decimal256(76, 0);

const DAY_NANOS: i128 = 86_400_000_000_000;
const MONTH_DAYS: i128 = 30;

pub(crate) fn functions() -> Vec<Arc<ScalarUDF>> {
    vec![
        of_lengths(INTERVAL_LENGTH, |_| LENGTH, lengths_of),
        in_days_function(),
        SimpleUdf::new(
            INTERVAL_KEY,
            &[&[INTERVAL]],
            |_| KEY,
            |args| {
                let keys: Decimal256Array = argument::<IntervalMonthDayNanoType>(args)?.unary(key);
                Ok(Arc::new(keys.with_data_type(KEY)))
            },
        )
        .udf(),
        SimpleUdf::new(
            INTERVAL_OF_KEY,
            &[&[KEY]],
            |_| INTERVAL,
            |args| {
                let keys = argument::<Decimal256Type>(args)?;
                let intervals: IntervalMonthDayNanoArray = keys.unary(of_key);
                Ok(Arc::new(intervals))
            },
        )
        .udf(),
    ]
}

pub(crate) fn in_days_function() -> Arc<ScalarUDF> {
    let in_days =
        |args: &ScalarFunctionArgs| intervals_in_days(&args.args[0].to_array(args.number_rows)?);
    of_lengths(INTERVAL_IN_DAYS, |_| INTERVAL, in_days)
}

/// Creates a function that accepts intervals and durations.
fn of_lengths(name: &'static str, returns: Returns, body: Body) -> Arc<ScalarUDF> {
    let units =
        [TimeUnit::Second, TimeUnit::Millisecond, TimeUnit::Microsecond, TimeUnit::Nanosecond];
    let durations = units.map(|unit| [DataType::Duration(unit)]);
    let mut lengths: Vec<&[DataType]> = vec![&[INTERVAL]];
    lengths.extend(durations.iter().map(<[DataType; 1]>::as_slice));
    SimpleUdf::new(name, &lengths, returns, body).udf()
}

/// Returns the length of an interval in nanoseconds.
#[must_use]
pub fn interval_length(interval: IntervalMonthDayNano) -> i128 {
    let days = i128::from(interval.months) * MONTH_DAYS + i128::from(interval.days);
    days * DAY_NANOS + i128::from(interval.nanoseconds)
}

/// Converts a length to an interval of days and nanoseconds; `None` if the days overflow.
fn interval_of(length: i128) -> Option<IntervalMonthDayNano> {
    let days = i32::try_from(length / DAY_NANOS).ok()?;
    Some(IntervalMonthDayNano::new(0, days, (length % DAY_NANOS) as i64))
}

/// Packs the length into the high bits and the months and days into the low bits. The nanoseconds
/// can be derived from these.
fn key(interval: IntervalMonthDayNano) -> i256 {
    let ordered = |part: i32| u128::from(part.cast_unsigned() ^ (1 << 31));
    let parts = (ordered(interval.months) << 32) | ordered(interval.days);
    let length = interval_length(interval);
    i256::from_parts((length.cast_unsigned() << 64) | parts, length >> 64)
}

fn of_key(key: i256) -> IntervalMonthDayNano {
    let (low, high) = key.to_parts();
    let part = |bits: u128| (bits as u32 ^ (1 << 31)).cast_signed();
    let (months, days) = (part(low >> 32), part(low));
    let length = (high << 64) | (low >> 64).cast_signed();
    let without = interval_length(IntervalMonthDayNano::new(months, days, 0));
    IntervalMonthDayNano::new(months, days, (length - without) as i64)
}

/// Normalizes intervals or durations to days and nanoseconds.
///
/// # Errors
/// The number of days overflows, or the column has another type.
pub fn intervals_in_days(column: &ArrayRef) -> Result<ArrayRef> {
    let in_days = |length| {
        let too_long = || ArrowError::ComputeError("an interval is too long".to_owned());
        interval_of(length).ok_or_else(too_long)
    };
    let in_days: IntervalMonthDayNanoArray = lengths(column)?.try_unary(in_days)?;
    Ok(Arc::new(in_days))
}

fn lengths_of(args: &ScalarFunctionArgs) -> Result<ArrayRef> {
    let lengths = lengths(&args.args[0].to_array(args.number_rows)?)?;
    Ok(Arc::new(lengths.with_data_type(LENGTH)))
}

/// Returns the lengths of intervals or durations, in nanoseconds.
fn lengths(column: &ArrayRef) -> Result<Decimal128Array> {
    Ok(match column.data_type() {
        DataType::Duration(_) => {
            let nanos_per_unit = i128::from(nanos_of_unit(column.data_type()));
            let counts = cast(column, &DataType::Int64)?;
            counts.as_primitive::<Int64Type>().unary(|count| i128::from(count) * nanos_per_unit)
        }
        _ => of_type::<IntervalMonthDayNanoType>(column)?.unary(interval_length),
    })
}

fn argument<T: ArrowPrimitiveType>(args: &ScalarFunctionArgs) -> Result<PrimitiveArray<T>> {
    of_type(&args.args[0].to_array(args.number_rows)?)
}

fn of_type<T: ArrowPrimitiveType>(column: &ArrayRef) -> Result<PrimitiveArray<T>> {
    let Some(values) = column.as_primitive_opt::<T>() else {
        return exec_err!("expected an interval, not {}", column.data_type());
    };
    Ok(values.clone())
}

#[cfg(test)]
mod tests {
    use arrow::datatypes::Decimal128Type;
    use datafusion::common::ScalarValue;
    use datafusion::logical_expr::ColumnarValue;

    use super::*;
    use crate::udf::testing::call;

    /// Intervals in ascending order of length. Those on one line are equally long.
    fn ordered() -> Vec<Vec<IntervalMonthDayNano>> {
        const HOUR: i64 = 3_600_000_000_000;
        let new = IntervalMonthDayNano::new;
        vec![
            vec![new(i32::MIN, i32::MIN, i64::MIN)],
            vec![new(-1, 0, 0), new(0, -30, 0), new(0, -29, -24 * HOUR), new(1, -60, 0)],
            vec![new(0, 0, -1)],
            vec![new(0, 0, 0), new(-1, 30, 0), new(0, 1, -24 * HOUR)],
            vec![new(0, 1, 0), new(0, 0, 24 * HOUR), new(0, 2, -24 * HOUR)],
            vec![new(0, 1, 1)],
            vec![new(0, 1, 12 * HOUR), new(0, 0, 36 * HOUR)],
            vec![new(1, 0, 0), new(0, 30, 0), new(0, 0, 720 * HOUR)],
            vec![new(i32::MAX, i32::MAX, i64::MAX)],
        ]
    }

    #[test]
    fn keys_order_intervals_by_their_length_and_hold_them() {
        let mut before: Option<(i128, i256)> = None;
        for equal in ordered() {
            let lengths: Vec<i128> = equal.iter().map(|it| interval_length(*it)).collect();
            assert!(lengths.iter().all(|length| *length == lengths[0]), "{equal:?}");
            let keys: Vec<i256> = equal.iter().map(|interval| key(*interval)).collect();
            for (interval, key) in equal.iter().zip(&keys) {
                assert_eq!(of_key(*key), *interval);
                assert!(before.is_none_or(|(length, last)| length < lengths[0] && last < *key));
            }
            before = keys.into_iter().max().map(|key| (lengths[0], key));
        }
    }

    #[test]
    fn equal_lengths_are_written_alike() {
        let wide = |interval: &IntervalMonthDayNano| interval.months.unsigned_abs() > 1;
        for equal in ordered().into_iter().filter(|equal| !equal.iter().any(wide)) {
            let column = IntervalMonthDayNanoArray::from(equal.clone());
            let args = vec![ColumnarValue::Array(Arc::new(column))];
            let written = call(&functions(), INTERVAL_IN_DAYS, args, equal.len()).unwrap();
            let written = written.as_primitive::<IntervalMonthDayNanoType>().clone();
            assert!(written.iter().all(|it| it == Some(written.value(0))), "{written:?}");
            assert_eq!(interval_length(written.value(0)), interval_length(equal[0]));
        }
    }

    #[test]
    fn durations_have_lengths_too() {
        for (duration, nanos) in [
            (ScalarValue::DurationSecond(Some(-2)), Some(-2_000_000_000)),
            (
                ScalarValue::DurationMillisecond(Some(i64::MAX)),
                Some(i128::from(i64::MAX) * 1_000_000),
            ),
            (ScalarValue::DurationNanosecond(None), None),
        ] {
            let args = vec![ColumnarValue::Scalar(duration)];
            let length = call(&functions(), INTERVAL_LENGTH, args, 1).unwrap();
            let length = length.as_primitive::<Decimal128Type>().iter().next().flatten();
            assert_eq!(length, nanos);
        }
    }

    #[test]
    fn durations_are_written_as_intervals_are() {
        let new = IntervalMonthDayNano::new;
        for (duration, interval) in [
            (ScalarValue::DurationMillisecond(Some(-129_600_001)), new(0, -1, -43_200_001_000_000)),
            // Too long for 64-bit nanoseconds.
            (ScalarValue::DurationSecond(Some(86_400 * 365_000)), new(0, 365_000, 0)),
        ] {
            let written = intervals_in_days(&duration.to_array().unwrap()).unwrap();
            assert_eq!(written.as_primitive::<IntervalMonthDayNanoType>().value(0), interval);
        }
    }
}
