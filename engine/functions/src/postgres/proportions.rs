//! Scales intervals, and finds the bucket of a decimal.

use std::sync::Arc;

use arrow::array::AsArray;
use arrow::datatypes::{Decimal128Type, IntervalMonthDayNano, i256};
use datafusion::common::{Result, exec_err};
use datafusion::logical_expr::ScalarUDF;
use rainstorm_core::condition::Condition;
use rainstorm_core::postgres::time::{DAY, SECOND};

use super::intervals::{MONTH_DAYS, interval, parts};
use super::row::Takes::{Any, Float, Int, Interval};
use super::row::{Row, out_of_range, strict, time_out_of_range};

pub(super) fn functions() -> Vec<Arc<ScalarUDF>> {
    vec![
        strict("postgres_interval_times_v4", &[Interval, Float, Float], scale_interval),
        strict("postgres_numeric_bucket", &[Any, Any, Any, Int], bucket),
    ]
}

/// Multiplies an interval by a fraction. What is left of the months goes to the days, and what is
/// left of the days to the time. As in PostgreSQL, each remainder is rounded to six places.
fn scale_interval(row: Row<'_>) -> Result<Option<IntervalMonthDayNano>> {
    if row.float(2) == 0.0 {
        return Err(Condition::DivisionByZero.error("division by zero"));
    }
    let scaled = |part: i64| part as f64 * row.float(1) / row.float(2);
    let six_places = |number: f64| (number * 1e6).round_ties_even() / 1e6;
    let [months, days, micros] = parts(row.interval(0)).map(scaled);
    let day_seconds = (DAY / SECOND) as f64;
    let more_days = six_places(months.fract() * MONTH_DAYS as f64);
    let seconds = six_places((days.fract() + more_days - more_days.trunc()) * day_seconds);
    let days = days.trunc() + more_days.trunc() + (seconds / day_seconds).trunc();
    let micros = (micros + seconds % day_seconds * SECOND as f64).round_ties_even();
    if !micros.is_finite() {
        return Err(time_out_of_range("interval"));
    }
    interval([months as i64, days as i64, micros as i64]).map(Some)
}

/// Computes WIDTH_BUCKET exactly, so that a value on a boundary is in the bucket that begins there.
fn bucket(row: Row<'_>) -> Result<Option<i64>> {
    let decimals = [0, 1, 2].map(|at| row.columns[at].as_primitive_opt::<Decimal128Type>());
    let [Some(value), Some(low), Some(high)] = decimals else {
        return exec_err!("the value and the bounds of this WIDTH_BUCKET must be decimals");
    };
    let scale = value.scale().max(low.scale()).max(high.scale());
    // A decimal has at most 38 digits and 38 places, so these numbers have at most 76 digits.
    let [value, low, high] = [value, low, high].map(|numbers| {
        let factor = i256::from(10_i64).wrapping_pow(scale.abs_diff(numbers.scale()).into());
        i256::from(numbers.value(row.index)) * factor
    });
    let count = row.int(3);
    if count <= 0 || low == high {
        return exec_err!("WIDTH_BUCKET needs different bounds and a positive number of buckets");
    }
    let (offset, width) =
        if low < high { (value - low, high - low) } else { (low - value, low - high) };
    if offset.is_negative() {
        return Ok(Some(0));
    }
    let scaled = offset.min(width).checked_mul(i256::from(count));
    let before = scaled.ok_or_else(|| out_of_range("numeric"))? / width;
    Ok(Some((before.as_i128() as i64).saturating_add(1)))
}
