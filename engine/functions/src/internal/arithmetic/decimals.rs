//! Decimal arithmetic: Arrow's kernels, plus a check that each result fits its precision.

use std::sync::Arc;

use arrow::array::{Array, ArrayRef, ArrowNativeTypeOp, AsArray, Datum, Decimal128Array};
use arrow::buffer::NullBuffer;
use arrow::compute::kernels::arity;
use arrow::compute::kernels::numeric::{add, mul, sub};
use arrow::datatypes::{
    DECIMAL128_MAX_PRECISION, DECIMAL128_MAX_SCALE, DataType, Decimal128Type, DecimalType, i256,
};
use arrow::error::ArrowError;
use arrow::util::display::array_value_to_string;
use datafusion::common::{ScalarValue, internal_err};
use datafusion::error::{DataFusionError, Result};
use datafusion::logical_expr::ColumnarValue;
use datafusion::logical_expr::type_coercion::binary::BinaryTypeCoercer;
use datafusion::physical_expr_common::datum::apply;

use super::Arithmetic;

/// How much the scale of a quotient exceeds that of its dividend.
const QUOTIENT_DIGITS: i8 = 4;

/// Computes a result for each row.
///
/// # Errors
/// The first row whose result does not fit, and division by zero.
pub(super) fn compute(
    arithmetic: Arithmetic,
    left: &ColumnarValue,
    right: &ColumnarValue,
    number_rows: usize,
) -> Result<ColumnarValue> {
    let found = apply(left, right, |left, right| kernel(arithmetic, left, right));
    match found {
        Err(error) if is_overflow(&error) => {}
        found => return found,
    }
    // Either a result overflows or only the intermediate dividend does. The latter is common for
    // wide decimals, because the dividend is scaled up before the division.
    let is_scalar = matches!((left, right), (ColumnarValue::Scalar(_), ColumnarValue::Scalar(_)));
    let number_rows = if is_scalar { 1 } else { number_rows };
    let (left, right) = (left.to_array(number_rows)?, right.to_array(number_rows)?);
    let results = compute_wide(arithmetic, left.as_primitive(), right.as_primitive())?;
    Ok(if is_scalar {
        ColumnarValue::Scalar(ScalarValue::try_from_array(&results, 0)?)
    } else {
        ColumnarValue::Array(Arc::new(results))
    })
}

/// Returns the result type.
///
/// # Errors
/// The scale of a product exceeds the maximum.
pub(super) fn result_type(
    arithmetic: Arithmetic,
    left: &DataType,
    right: &DataType,
) -> Result<DataType> {
    match (arithmetic, left, right) {
        // Follows Arrow's rule. Arrow itself fails if the dividend's scale factor is too large.
        (
            Arithmetic::Divide,
            DataType::Decimal128(precision, scale),
            DataType::Decimal128(_, divisor_scale),
        ) => {
            let (precision, scale) = quotient_type((*precision, *scale), *divisor_scale);
            Ok(DataType::Decimal128(precision, scale))
        }
        _ => BinaryTypeCoercer::new(left, &arithmetic.operator(), right).get_result_type(),
    }
}

/// Returns the precision and scale of a quotient, given those of its dividend.
fn quotient_type((precision, scale): (u8, i8), divisor_scale: i8) -> (u8, i8) {
    let to_scale = scale.saturating_add(QUOTIENT_DIGITS).min(DECIMAL128_MAX_SCALE);
    let more_digits = (to_scale - scale).saturating_add(divisor_scale);
    (precision.saturating_add_signed(more_digits).min(DECIMAL128_MAX_PRECISION), to_scale)
}

/// Negates each row. This cannot overflow, because the range of a decimal is symmetric.
///
/// # Errors
/// The operand is not a decimal.
pub(super) fn negate(operand: &ColumnarValue) -> Result<ColumnarValue> {
    match operand {
        ColumnarValue::Array(array) => {
            Ok(ColumnarValue::Array(arrow::compute::kernels::numeric::neg(array)?))
        }
        ColumnarValue::Scalar(scalar) => Ok(ColumnarValue::Scalar(scalar.arithmetic_negate()?)),
    }
}

fn is_overflow(error: &DataFusionError) -> bool {
    let DataFusionError::ArrowError(error, _) = error else { return false };
    matches!(**error, ArrowError::ArithmeticOverflow(_) | ArrowError::InvalidArgumentError(_))
}

fn kernel(
    arithmetic: Arithmetic,
    left: &dyn Datum,
    right: &dyn Datum,
) -> Result<ArrayRef, ArrowError> {
    let result = match arithmetic {
        Arithmetic::Add => add(left, right),
        Arithmetic::Subtract | Arithmetic::Negate => sub(left, right),
        Arithmetic::Multiply => mul(left, right),
        Arithmetic::Divide => quotients(left, right),
    }?;
    checked(result)
}

/// Divides, and rounds the last digit.
fn quotients(left: &dyn Datum, right: &dyn Datum) -> Result<ArrayRef, ArrowError> {
    let ((left, left_is_scalar), (right, right_is_scalar)) = (left.get(), right.get());
    let (left, right): (&Decimal128Array, &Decimal128Array) =
        (left.as_primitive(), right.as_primitive());
    let (precision, scale) = quotient_type((left.precision(), left.scale()), right.scale());
    let digits = i32::from(scale) - i32::from(left.scale()) + i32::from(right.scale());
    let factor = |digits: i32| 10_i128.pow_checked(digits.max(0).unsigned_abs());
    let factors = (factor(digits)?, factor(-digits)?);
    let quotient = |dividend: i128, divisor: i128| {
        if divisor == 0 {
            return Err(ArrowError::DivideByZero);
        }
        let dividend = dividend.mul_checked(factors.0)?;
        Ok(rounded_quotient(dividend, divisor.mul_checked(factors.1)?))
    };
    let results: Decimal128Array = if right_is_scalar && right.is_valid(0) {
        let divisor = right.value(0);
        left.try_unary(|dividend| quotient(dividend, divisor))?
    } else if left_is_scalar && left.is_valid(0) {
        let dividend = left.value(0);
        right.try_unary(|divisor| quotient(dividend, divisor))?
    } else if left_is_scalar || right_is_scalar {
        Decimal128Array::new_null(if left_is_scalar { right.len() } else { left.len() })
    } else {
        arity::try_binary(left, right, quotient)?
    };
    Ok(Arc::new(results.with_precision_and_scale(precision, scale)?))
}

/// Divides and rounds half away from zero, as SQL does with decimals.
#[doc(hidden)]
pub fn rounded_quotient<N: ArrowNativeTypeOp>(dividend: N, divisor: N) -> N {
    let absolute = |value: N| if value.is_lt(N::ZERO) { value.neg_wrapping() } else { value };
    let quotient = dividend.div_wrapping(divisor);
    let rest = absolute(dividend.sub_wrapping(quotient.mul_wrapping(divisor)));
    // Twice the remainder may overflow.
    if rest.is_lt(absolute(divisor).sub_wrapping(rest)) {
        quotient
    } else if dividend.is_lt(N::ZERO) == divisor.is_lt(N::ZERO) {
        quotient.add_wrapping(N::ONE)
    } else {
        quotient.sub_wrapping(N::ONE)
    }
}

/// Validates the precision, which results can exceed only if it was capped at the maximum.
fn checked(results: ArrayRef) -> Result<ArrayRef, ArrowError> {
    if let DataType::Decimal128(precision @ DECIMAL128_MAX_PRECISION, _) = results.data_type() {
        results.as_primitive::<Decimal128Type>().validate_decimal_precision(*precision)?;
    }
    Ok(results)
}

/// Computes each row with 256-bit intermediate values.
fn compute_wide(
    arithmetic: Arithmetic,
    left: &Decimal128Array,
    right: &Decimal128Array,
) -> Result<Decimal128Array> {
    let kind = result_type(arithmetic, left.data_type(), right.data_type())?;
    let DataType::Decimal128(precision, scale) = kind else {
        return internal_err!("a result of decimals is of type {kind}");
    };
    let factors = factors(arithmetic, left.scale(), right.scale(), scale);
    let nulls = NullBuffer::union(left.nulls(), right.nulls());
    let mut results = vec![0; left.len()];
    for (row, result) in results.iter_mut().enumerate() {
        if nulls.as_ref().is_some_and(|nulls| nulls.is_null(row)) {
            continue;
        }
        if arithmetic == Arithmetic::Divide && right.value(row) == 0 {
            return Err(ArrowError::DivideByZero.into());
        }
        // If even 256 bits overflow, the result cannot fit: no divisor is large enough to bring
        // such a dividend back into range.
        let wide = factors.and_then(|factors| {
            let (left, right) = (left.value(row), right.value(row));
            wide_result(arithmetic, i256::from_i128(left), i256::from_i128(right), factors)
        });
        let fits = |result: &i128| Decimal128Type::is_valid_decimal_precision(*result, precision);
        let Some(fitting) = wide.and_then(i256::to_i128).filter(fits) else {
            let (left, right) =
                (array_value_to_string(left, row)?, array_value_to_string(right, row)?);
            return Err(arithmetic.overflow(&left, &right, &kind));
        };
        *result = fitting;
    }
    let results = Decimal128Array::try_new(results.into(), nulls)?;
    Ok(results.with_precision_and_scale(precision, scale)?)
}

/// Returns the factors by which the operands are scaled, so that the result has the right scale.
fn factors(
    arithmetic: Arithmetic,
    left_scale: i8,
    right_scale: i8,
    scale: i8,
) -> Option<(i256, i256)> {
    let (left, right) = match arithmetic {
        Arithmetic::Add | Arithmetic::Subtract => (scale - left_scale, scale - right_scale),
        Arithmetic::Multiply | Arithmetic::Negate => (0, 0),
        Arithmetic::Divide => {
            let digits = scale - left_scale + right_scale;
            (digits.max(0), (-digits).max(0))
        }
    };
    let factor = |digits: i8| i256::from_i128(10).checked_pow(u32::try_from(digits).ok()?);
    factor(left).zip(factor(right))
}

/// Computes one row.
fn wide_result(
    arithmetic: Arithmetic,
    left: i256,
    right: i256,
    factors: (i256, i256),
) -> Option<i256> {
    let (left, right) = (left.checked_mul(factors.0)?, right.checked_mul(factors.1)?);
    match arithmetic {
        Arithmetic::Add => left.checked_add(right),
        Arithmetic::Subtract | Arithmetic::Negate => left.checked_sub(right),
        Arithmetic::Multiply => left.checked_mul(right),
        Arithmetic::Divide => Some(rounded_quotient(left, right)),
    }
}
