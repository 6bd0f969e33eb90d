//! DATE_BIN over the whole range of timestamps.
//!
//! DataFusion computes in nanoseconds and returns NULL before 1677 and after 2262. Rainstorm
//! computes fixed-length bins without an origin in the timestamp's own unit. Other calls that are
//! out of range fail instead of returning NULL.

use std::sync::Arc;

use arrow::array::{Array as _, ArrayRef, AsArray, Int64Array};
use arrow::compute::cast;
use arrow::datatypes::{DataType, Int64Type, IntervalUnit, TimeUnit};
use datafusion::common::ScalarValue;
use datafusion::error::Result;
use datafusion::logical_expr::{ColumnarValue, ScalarFunctionArgs, ScalarUDF, TypeSignature};
use rainstorm_core::condition::Condition;
use rainstorm_core::time::instant_type;
use rainstorm_core::time::text::per_second;

use crate::udf::with_signature;

const NANOSECONDS: i64 = 1_000_000_000;
const NANOSECONDS_PER_DAY: i64 = 86_400 * NANOSECONDS;

/// Wraps the function if it is DATE_BIN.
pub(crate) fn wrap_scalar(udf: Arc<ScalarUDF>) -> Arc<ScalarUDF> {
    if udf.name() != "date_bin" {
        return udf;
    }
    // DataFusion would convert an instant to nanoseconds.
    let mut signature = udf.signature().clone();
    if let TypeSignature::OneOf(forms) = &mut signature.type_signature {
        let width = DataType::Interval(IntervalUnit::MonthDayNano);
        let form = |unit| TypeSignature::Exact(vec![width.clone(), instant_type(unit)]);
        forms.extend([TimeUnit::Millisecond, TimeUnit::Microsecond].map(form));
    }
    with_signature(signature, call, udf)
}

fn call(inner: &ScalarUDF, args: ScalarFunctionArgs) -> Result<ColumnarValue> {
    let given = args.args.clone();
    if let [ColumnarValue::Scalar(width), times] = given.as_slice()
        && let Some(width) = units(width, &times.data_type())
    {
        let times = times.to_array(args.number_rows)?;
        return Ok(ColumnarValue::Array(binned(&times, width)?));
    }
    let rows = args.number_rows;
    let bins = inner.invoke_with_args(args)?;
    if nulls(&bins, rows)? > 0 {
        let given = given.iter().map(|value| nulls(value, rows)).sum::<Result<usize>>()?;
        if given == 0 {
            return Err(Condition::TimeOutOfRange.error("timestamp out of range"));
        }
    }
    Ok(bins)
}

fn nulls(value: &ColumnarValue, rows: usize) -> Result<usize> {
    Ok(value.to_array(rows)?.logical_null_count())
}

/// Returns an interval in the unit of `times`, if it has no months and is a positive multiple of
/// that unit.
fn units(width: &ScalarValue, times: &DataType) -> Option<i64> {
    let (ScalarValue::IntervalMonthDayNano(Some(width)), DataType::Timestamp(unit, _)) =
        (width, times)
    else {
        return None;
    };
    let days = i64::from(width.days).checked_mul(NANOSECONDS_PER_DAY)?;
    let nanoseconds = days.checked_add(width.nanoseconds)?;
    let unit = NANOSECONDS / per_second(*unit);
    let is_whole = width.months == 0 && nanoseconds > 0 && nanoseconds % unit == 0;
    is_whole.then(|| nanoseconds / unit)
}

/// Rounds timestamps down to multiples of a width since 1970.
fn binned(times: &ArrayRef, width: i64) -> Result<ArrayRef> {
    // Both casts preserve the underlying integers.
    let numbers = cast(times, &DataType::Int64)?;
    let bins: Int64Array = numbers
        .as_primitive::<Int64Type>()
        .try_unary(|number| number.checked_sub(number.rem_euclid(width)).ok_or(()))
        .map_err(|()| Condition::TimeOutOfRange.error("timestamp out of range"))?;
    Ok(cast(&bins, times.data_type())?)
}
