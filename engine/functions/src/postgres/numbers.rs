//! Arithmetic and rounding that differ from the default dialect's.

use std::fmt::Write as _;
use std::sync::Arc;

use arrow::array::{ArrayRef, AsArray, Float64Array};
use arrow::compute::cast;
use arrow::datatypes::{
    DataType, Decimal128Type, DecimalType as _, Float32Type, Float64Type, i256,
};
use arrow::error::ArrowError;
use datafusion::common::{Result, exec_datafusion_err, exec_err};
use datafusion::logical_expr::{ScalarFunctionArgs, ScalarUDF};
use rainstorm_core::condition::Condition;

use super::row::Takes::{Any, Float, Int, Text};
use super::row::{Numeric, Row, invalid_input, out_of_range, strict};
use crate::internal::cast::parsing::decimal;
use crate::nested::map_leaves;
use crate::udf::SimpleUdf;

pub(super) fn functions() -> Vec<Arc<ScalarUDF>> {
    let takes_one = |found: &[DataType]| (found.len() == 1).then(|| found.to_vec());
    vec![
        SimpleUdf::coercing("postgres_rounded", takes_one, |found| found[0].clone(), rounded).udf(),
        SimpleUdf::coercing("postgres_float_digits", takes_one, widened, float_digits).udf(),
        strict("postgres_integer", &[Text], |row| {
            let text = row.text(0);
            text.trim().parse::<i64>().map(Some).map_err(|_| invalid_input("integer", text))
        }),
        strict("postgres_numeric", &[Float, Int], |row| {
            let digits = row.int(1).clamp(1, 17) as usize - 1;
            numeric(&format!("{:.digits$e}", row.float(0))).map(Some)
        }),
        strict("postgres_divide", &[Any, Any], divide),
        strict("postgres_divide_floats", &[Float, Float], |row| match row.float(1) {
            0.0 => Err(Condition::DivisionByZero.error("division by zero")),
            divisor => Ok(Some(row.float(0) / divisor)),
        }),
        strict("postgres_sqrt", &[Float], |row| match row.float(0) {
            ..0.0 => exec_err!("cannot take the square root of a negative number"),
            number => Ok(Some(number.sqrt())),
        }),
        strict("postgres_positive", &[Float], |row| match row.float(0) {
            ..=0.0 => exec_err!("cannot take the logarithm of zero or of a negative number"),
            number => Ok(Some(number)),
        }),
        strict("postgres_power", &[Float, Float], |row| {
            finite(row.float(0).powf(row.float(1)), &[row.float(0), row.float(1)])
        }),
        strict("postgres_finite", &[Float], |row| finite(row.float(0), &[])),
        strict("postgres_width_bucket", &[Float, Float, Float, Int], width_bucket),
    ]
}

pub(super) fn numeric(text: &str) -> Result<Numeric> {
    let number = decimal(text, Numeric::PRECISION, Numeric::SCALE);
    number.map(Numeric).ok_or_else(|| {
        Condition::OutOfRange
            .error(format!("{text} does not fit numeric, which has 20 digits before the point"))
    })
}

/// Refuses a result that is not finite, unless an operand is not either.
fn finite(result: f64, operands: &[f64]) -> Result<Option<f64>> {
    if result.is_finite() || !operands.iter().all(|operand| operand.is_finite()) {
        return Ok(Some(result));
    }
    Err(out_of_range("double precision"))
}

/// Rounds to an integer of the same type: floats to the even one, and decimals away from zero.
fn rounded(args: &ScalarFunctionArgs) -> Result<ArrayRef> {
    let values = args.args[0].to_array(args.number_rows)?;
    Ok(match values.data_type() {
        DataType::Float32 => Arc::new(
            values.as_primitive::<Float32Type>().unary::<_, Float32Type>(f32::round_ties_even),
        ),
        DataType::Float64 => Arc::new(
            values.as_primitive::<Float64Type>().unary::<_, Float64Type>(f64::round_ties_even),
        ),
        DataType::Decimal128(_, scale @ 1..) => {
            let one = 10_i128.pow(scale.unsigned_abs().into());
            let round =
                |number: i128| number.saturating_add(number.signum() * (one / 2)) / one * one;
            let numbers = values.as_primitive::<Decimal128Type>().unary::<_, Decimal128Type>(round);
            Arc::new(numbers.with_data_type(values.data_type().clone()))
        }
        _ => values,
    })
}

/// Returns DOUBLE, or an array of it for an array.
fn widened(found: &[DataType]) -> DataType {
    match &found[0] {
        DataType::List(_) => DataType::new_list(DataType::Float64, true),
        _ => DataType::Float64,
    }
}

/// Rounds floats to the 15 significant digits, or 6 of a `real`, that become a `numeric`. These are
/// the shortest digits of the result, which casts and assignments read.
fn float_digits(args: &ScalarFunctionArgs) -> Result<ArrayRef> {
    let of_leaves = |values: &ArrayRef, to: &DataType| -> Result<ArrayRef, ArrowError> {
        let digits =
            if *values.data_type() == DataType::Float32 { f32::DIGITS } else { f64::DIGITS };
        let (mut text, places) = (String::new(), digits as usize - 1);
        let doubles = cast(values, to)?;
        let rounded = doubles.as_primitive::<Float64Type>().iter().map(|number| {
            text.clear();
            write!(text, "{:.places$e}", number?).ok()?;
            text.parse::<f64>().ok()
        });
        Ok(Arc::new(rounded.collect::<Float64Array>()))
    };
    let values = args.args[0].to_array(args.number_rows)?;
    Ok(map_leaves(&values, args.return_field.data_type(), &of_leaves)?)
}

/// Divides two decimals exactly, and rounds the quotient to the places of a bare `numeric`.
fn divide(row: Row<'_>) -> Result<Option<Numeric>> {
    let operand = |argument: usize| {
        let numbers = row.columns[argument].as_primitive_opt::<Decimal128Type>();
        let operand = numbers.map(|it| (i256::from(it.value(row.index)), i32::from(it.scale())));
        operand
            .ok_or_else(|| exec_datafusion_err!("the operands of this division must be decimals"))
    };
    let ((dividend, dividend_scale), (divisor, divisor_scale)) = (operand(0)?, operand(1)?);
    if divisor == i256::ZERO {
        return Err(Condition::DivisionByZero.error("division by zero"));
    }
    let shift = i32::from(Numeric::SCALE) + divisor_scale - dividend_scale;
    let scaled = |number: i256, places: i32| {
        number.checked_mul(i256::from(10_i64).checked_pow(places.max(0).unsigned_abs())?)
    };
    let quotient = || {
        let (dividend, divisor) = (scaled(dividend, shift)?, scaled(divisor, -shift)?);
        let doubled = dividend.checked_mul(i256::from(2_i64))? / divisor;
        let quotient = ((doubled + doubled.signum()) / i256::from(2_i64)).to_i128()?;
        Decimal128Type::is_valid_decimal_precision(quotient, Numeric::PRECISION).then_some(quotient)
    };
    quotient().map(|quotient| Some(Numeric(quotient))).ok_or_else(|| out_of_range("numeric"))
}

fn width_bucket(row: Row<'_>) -> Result<Option<i64>> {
    let (value, low, high, count) = (row.float(0), row.float(1), row.float(2), row.int(3));
    let bucket = ((value - low) * count as f64 / (high - low)).floor();
    if count <= 0 || bucket.is_nan() || (high - low).abs() == 0.0 {
        return exec_err!("WIDTH_BUCKET needs different bounds and a positive number of buckets");
    }
    Ok(Some((bucket as i64).clamp(-1, count).saturating_add(1)))
}
