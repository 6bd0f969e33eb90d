//! ROUND of floating-point numbers, and TRUNCATE.
//!
//! DataFusion works on the binary value, so that `ROUND(1.005, 2)` of a DOUBLE is 1.0. Rainstorm,
//! like Flink, works on the shortest decimal representation and returns 1.01. TRUNCATE also keeps
//! the type of its argument.

use std::sync::Arc;

use arrow::array::{ArrayRef, AsArray, Decimal128Array, Float64Array, Int64Array};
use arrow::compute::{binary, cast};
use arrow::datatypes::{DataType, Decimal128Type, Float32Type, Int64Type};
use datafusion::error::Result;
use datafusion::logical_expr::{ColumnarValue, ScalarFunctionArgs, ScalarUDF};

use crate::udf::{SimpleUdf, with_invoke};

pub(crate) fn functions() -> Vec<Arc<ScalarUDF>> {
    let kinds = [
        DataType::Int8,
        DataType::Int16,
        DataType::Int32,
        DataType::Int64,
        DataType::Decimal128(38, 0),
        DataType::Float32,
        DataType::Float64,
    ];
    let lists: Vec<Vec<DataType>> = kinds
        .into_iter()
        .flat_map(|kind| [vec![kind.clone()], vec![kind, DataType::Int64]])
        .collect();
    let lists: Vec<&[DataType]> = lists.iter().map(Vec::as_slice).collect();
    vec![SimpleUdf::strict("trunc", &lists, |types| types[0].clone(), truncated).udf()]
}

fn truncated(args: &ScalarFunctionArgs) -> Result<ArrayRef> {
    let numbers = args.args[0].to_array(args.number_rows)?;
    let digits = digits(args)?;
    let digits = digits.as_primitive::<Int64Type>();
    let kind = numbers.data_type();
    Ok(match kind {
        DataType::Decimal128(precision, scale) => {
            let cut = |number, digits| cut(number, i64::from(*scale).saturating_sub(digits));
            let cut: Decimal128Array =
                binary(numbers.as_primitive::<Decimal128Type>(), digits, cut)?;
            Arc::new(cut.with_precision_and_scale(*precision, *scale)?)
        }
        kind if kind.is_floating() => {
            let cut: Float64Array = binary(&doubles(&numbers)?, digits, cut_float)?;
            cast(&cut, kind)?
        }
        kind => {
            let wide = cast(&numbers, &DataType::Int64)?;
            let cut = |number, digits: i64| cut(i128::from(number), digits.saturating_neg()) as i64;
            let cut: Int64Array = binary(wide.as_primitive::<Int64Type>(), digits, cut)?;
            cast(&cut, kind)?
        }
    })
}

/// Sets the last digits of a number to 0.
fn cut(number: i128, digits: i64) -> i128 {
    match u32::try_from(digits) {
        Err(_) if digits < 0 => number,
        Err(_) => 0,
        Ok(digits) => 10_i128.checked_pow(digits).map_or(0, |unit| number - number % unit),
    }
}

/// Truncates to `digits` decimal places. A number whose decimal representation has no more places
/// is unchanged, even if its binary value is slightly less.
pub(crate) fn cut_float(number: f64, digits: i64) -> f64 {
    let Some(scale) = Scale::new(digits) else { return number };
    match scale.shifted(number) {
        None => number,
        Some(shifted) if scale.back(shifted.round()).total_cmp(&number).is_eq() => number,
        Some(shifted) => scale.back(shifted.trunc()),
    }
}

/// Rounds to `digits` decimal places, half away from zero.
pub(crate) fn round_float(number: f64, digits: i64) -> f64 {
    /// The maximum relative error of a product.
    const ERROR: f64 = 4.0 * f64::EPSILON;
    let Some(scale) = Scale::new(digits) else { return number };
    let Some(shifted) = scale.shifted(number) else { return number };
    let from_half = (shifted.abs().fract() - 0.5).abs();
    if from_half > shifted.abs() * ERROR {
        return scale.back(shifted.round());
    }
    let up = if is_half_or_more(&format!("{number:e}"), digits) {
        1.0_f64.copysign(shifted)
    } else {
        0.0
    };
    scale.back(shifted.trunc() + up)
}

/// Returns whether the first digit dropped by rounding to `digits` decimal places is 5 or more. The
/// number is formatted as in `1.5e-3`.
fn is_half_or_more(text: &str, digits: i64) -> bool {
    let Some((mantissa, exponent)) = text.split_once('e') else { return false };
    let Ok(exponent) = exponent.parse::<i64>() else { return false };
    let mut written = mantissa.bytes().filter(u8::is_ascii_digit);
    let index = usize::try_from(exponent.saturating_add(digits).saturating_add(1));
    index.is_ok_and(|index| written.nth(index).is_some_and(|digit| digit >= b'5'))
}

/// A power of ten that shifts the digits to keep to the left of the decimal point.
#[derive(Clone, Copy)]
struct Scale {
    /// Positive for digits after the point.
    digits: i32,
    power: f64,
}

impl Scale {
    /// Returns `None` if no number has digits to drop at this scale.
    fn new(digits: i64) -> Option<Self> {
        let digits = i32::try_from(digits.max(-i64::from(f64::MAX_10_EXP))).ok()?;
        let power = 10_f64.powi(digits.abs());
        (digits <= f64::MAX_10_EXP).then_some(Self { digits, power })
    }

    /// Returns `None` if the shifted number has no fractional digits.
    fn shifted(self, number: f64) -> Option<f64> {
        let shifted = if self.digits >= 0 { number * self.power } else { number / self.power };
        (shifted.abs() < 2_f64.powi(52)).then_some(shifted)
    }

    fn back(self, shifted: f64) -> f64 {
        if self.digits >= 0 { shifted / self.power } else { shifted * self.power }
    }
}

/// Wraps the function if it is ROUND.
pub(crate) fn wrap_scalar(udf: Arc<ScalarUDF>) -> Arc<ScalarUDF> {
    if udf.name() == "round" { with_invoke(round, udf) } else { udf }
}

fn round(inner: &ScalarUDF, args: ScalarFunctionArgs) -> Result<ColumnarValue> {
    if !args.args[0].data_type().is_floating() {
        return inner.invoke_with_args(args);
    }
    let numbers = doubles(&args.args[0].to_array(args.number_rows)?)?;
    let digits = digits(&args)?;
    let rounded: Float64Array = binary(&numbers, digits.as_primitive::<Int64Type>(), round_float)?;
    Ok(ColumnarValue::Array(cast(&rounded, args.return_field.data_type())?))
}

/// Converts floats to doubles with the same decimal representation: the REAL 4.35 becomes 4.35, not
/// 4.349999904632568.
fn doubles(numbers: &ArrayRef) -> Result<Float64Array> {
    let Some(reals) = numbers.as_primitive_opt::<Float32Type>() else {
        return Ok(cast(numbers, &DataType::Float64)?.as_primitive().clone());
    };
    let written_alike = |real: f32| real.to_string().parse().unwrap_or(f64::from(real));
    Ok(reals.unary(written_alike))
}

/// Returns the number of decimal places to keep for each row; 0 if the argument is omitted.
pub(crate) fn digits(args: &ScalarFunctionArgs) -> Result<ArrayRef> {
    match args.args.get(1) {
        Some(digits) => Ok(cast(&digits.to_array(args.number_rows)?, &DataType::Int64)?),
        None => Ok(Arc::new(Int64Array::from_value(0, args.number_rows))),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn floats_keep_the_digits_that_they_are_written_with() {
        let cases = [
            (4.35, 2, 4.35),
            (4.35, 1, 4.3),
            (-1.999, 2, -1.99),
            (1e300, 5, 1e300),
            (1234.5, -2, 1200.0),
            (0.1 + 0.2, 1, 0.3),
            (5e-324, 400, 5e-324),
            (7.0, -400, 0.0),
            (f64::INFINITY, 0, f64::INFINITY),
        ];
        for (number, digits, expected) in cases {
            let found = cut_float(number, digits);
            assert!(found.total_cmp(&expected).is_eq(), "{number} to {digits}: {found}");
        }
        assert!(cut_float(f64::NAN, 2).is_nan());
    }

    #[test]
    fn floats_are_rounded_by_the_digits_that_they_are_written_with() {
        let cases = [
            (887_120.0, -5, 900_000.0),
            (950_841.0, -5, 1_000_000.0),
            (984_533_928_054_746.0, 2, 984_533_928_054_746.0),
            (139_238_649.825, 2, 139_238_649.83),
            (1.005, 2, 1.01),
            (-2.675, 2, -2.68),
            (2.5, 0, 3.0),
            (0.499_999_999_999_999_94, 0, 0.0),
            (1.7e308, 2, 1.7e308),
            (5e-324, 2, 0.0),
            (49.0, -2, 0.0),
            (50.0, -2, 100.0),
            (1e15 + 0.5, 0, 1e15 + 1.0),
        ];
        for (number, digits, expected) in cases {
            let found = round_float(number, digits);
            assert!(found.total_cmp(&expected).is_eq(), "{number} to {digits}: {found}");
        }
        assert!(round_float(f64::NAN, 2).is_nan());
    }

    #[test]
    fn whole_numbers_lose_nothing_but_digits() {
        assert_eq!(cut(i128::from(i64::MAX), 18), 9_000_000_000_000_000_000);
        assert_eq!(cut(-19, 1), -10);
        assert_eq!(cut(-19, -1), -19);
        assert_eq!((cut(5, 39), cut(5, i64::MAX), cut(5, i64::MIN)), (0, 0, 5));
    }
}
