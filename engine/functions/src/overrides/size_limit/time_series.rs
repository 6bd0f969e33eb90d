//! Checks the size of a series of dates or timestamps before it is generated.

use arrow::array::AsArray as _;
use arrow::compute::cast;
use arrow::datatypes::{DataType, Int64Type, IntervalMonthDayNano, IntervalMonthDayNanoType};
use datafusion::common::exec_err;
use datafusion::error::Result;
use datafusion::logical_expr::{ColumnarValue, ScalarFunctionArgs};
use rainstorm_core::time::{DAY_MS, nanos_of_unit};

use super::check_sizes;

const DAY_NANOS: i128 = DAY_MS as i128 * 1_000_000;

/// Rejects a call whose series would be too large, or might be infinite.
pub(super) fn check(name: &str, args: &ScalarFunctionArgs) -> Result<()> {
    let [first, last, steps] = args.args.as_slice() else { return Ok(()) };
    let steps = steps.to_array(args.number_rows)?;
    let Some(steps) = steps.as_primitive_opt::<IntervalMonthDayNanoType>() else { return Ok(()) };
    let of_dates = !matches!(first.data_type(), DataType::Timestamp(..));
    let (firsts, lasts) = (nanos(first, steps.len())?, nanos(last, steps.len())?);
    let mut sizes = Vec::with_capacity(steps.len());
    for ((first, last), step) in firsts.into_iter().zip(lasts).zip(steps) {
        let (Some(first), Some(last), Some(mut step)) = (first, last, step) else { continue };
        if of_dates {
            step.nanoseconds = 0;
        }
        // The function itself rejects a step of zero.
        if step == IntervalMonthDayNano::ZERO {
            continue;
        }
        let Some(shortest) = shortest_nanos(step) else {
            return exec_err!("the parts of the step of {} cancel out", name.to_uppercase());
        };
        let bytes = ((last - first) / shortest).max(0) * if of_dates { 4 } else { 8 };
        sizes.push(i64::try_from(bytes).unwrap_or(i64::MAX));
    }
    check_sizes(name, sizes)
}

/// Returns the shortest distance that a step covers in any month; `None` if it may not advance.
fn shortest_nanos(step: IntervalMonthDayNano) -> Option<i128> {
    let [one, other] = [28, 31].map(|month_days| {
        let days = i128::from(step.months) * month_days + i128::from(step.days);
        days * DAY_NANOS + i128::from(step.nanoseconds)
    });
    (one.signum() * other.signum() > 0).then_some(if one.abs() < other.abs() { one } else { other })
}

/// Returns each row's date or timestamp in nanoseconds.
fn nanos(times: &ColumnarValue, rows: usize) -> Result<Vec<Option<i128>>> {
    let unit = match times.data_type() {
        DataType::Date32 => DAY_NANOS,
        DataType::Date64 => 1_000_000,
        other => i128::from(nanos_of_unit(&other)),
    };
    let counts = cast(&times.to_array(rows)?, &DataType::Int64)?;
    let counts = counts.as_primitive::<Int64Type>().iter();
    Ok(counts.map(|count| Some(i128::from(count?) * unit)).collect())
}
