//! Computes one decimal operation for any result type: exactly, and then rounded once.

use std::sync::Arc;

use arrow::array::{Array, ArrayRef, ArrowNativeTypeOp, AsArray, Datum, Decimal128Array};
use arrow::compute::kernels::arity::try_binary;
use arrow::datatypes::{Decimal128Type, DecimalType, i256};
use arrow::error::ArrowError;
use datafusion::logical_expr::Operator;
use rainstorm_core::condition::Condition;
use rainstorm_core::wording::type_sql;

use super::decimal_types::Digits;
use super::rounded_quotient;

/// An operation with the types of its operands and its result.
pub(super) struct Kernel {
    op: Operator,
    operands: [Digits; 2],
    result: Digits,
    /// `None` if a factor exceeds the width.
    narrow: Option<Factors<i128>>,
    wide: Option<Factors<i256>>,
}

/// The powers of ten by which the operands are multiplied and the exact result is divided.
struct Factors<N> {
    left: N,
    right: N,
    result: N,
}

impl<N: ArrowNativeTypeOp> Factors<N> {
    fn new(ten: N, exponents: [i32; 3]) -> Option<Self> {
        let [left, right, result] = exponents.map(|it| ten.pow_checked(it.max(0).unsigned_abs()));
        Some(Self { left: left.ok()?, right: right.ok()?, result: result.ok()? })
    }

    /// Returns `None` on overflow or division by zero.
    #[inline]
    fn apply(&self, left: N, op: Operator, right: N) -> Option<N> {
        let scaled = |number: N, factor: N| {
            if factor.is_eq(N::ONE) { Some(number) } else { number.mul_checked(factor).ok() }
        };
        let (left, right) = (scaled(left, self.left)?, scaled(right, self.right)?);
        let exact = match op {
            Operator::Multiply => left.mul_checked(right),
            Operator::Divide => return (!right.is_zero()).then(|| rounded_quotient(left, right)),
            Operator::Modulo => left.mod_checked(right),
            Operator::Minus => left.sub_checked(right),
            _ => left.add_checked(right),
        }
        .ok()?;
        Some(if self.result.is_eq(N::ONE) { exact } else { rounded_quotient(exact, self.result) })
    }
}

impl Kernel {
    pub(super) fn new(left: Digits, op: Operator, right: Digits, result: Digits) -> Self {
        let exponents = match op {
            Operator::Multiply => [0, 0, left.scale + right.scale - result.scale],
            Operator::Divide => {
                let shift = result.scale - left.scale + right.scale;
                [shift, -shift, 0]
            }
            _ => {
                let scale = left.scale.max(right.scale);
                [scale - left.scale, scale - right.scale, scale - result.scale]
            }
        };
        let (narrow, wide) =
            (Factors::new(10, exponents), Factors::new(i256::from_i128(10), exponents));
        Self { op, operands: [left, right], result, narrow, wide }
    }

    /// Computes a result for each row.
    ///
    /// # Errors
    /// A result that does not fit, and division by zero.
    pub(super) fn compute(
        &self,
        left: &dyn Datum,
        right: &dyn Datum,
    ) -> Result<ArrayRef, ArrowError> {
        let ((left, left_is_scalar), (right, right_is_scalar)) = (left.get(), right.get());
        let (left, right): (&Decimal128Array, &Decimal128Array) =
            (left.as_primitive(), right.as_primitive());
        let results: Decimal128Array = if right_is_scalar && right.is_valid(0) {
            let right = right.value(0);
            left.try_unary(|left| self.one(left, right))?
        } else if left_is_scalar && left.is_valid(0) {
            let left = left.value(0);
            right.try_unary(|right| self.one(left, right))?
        } else if left_is_scalar || right_is_scalar {
            Decimal128Array::new_null(if left_is_scalar { right.len() } else { left.len() })
        } else {
            try_binary(left, right, |left, right| self.one(left, right))?
        };
        Ok(Arc::new(results.with_data_type(self.result.data_type())))
    }

    #[inline]
    fn one(&self, left: i128, right: i128) -> Result<i128, ArrowError> {
        match self.narrow.as_ref().and_then(|factors| factors.apply(left, self.op, right)) {
            Some(result) if self.fits(result) => Ok(result),
            _ => self.one_wide(left, right),
        }
    }

    fn fits(&self, result: i128) -> bool {
        Decimal128Type::is_valid_decimal_precision(result, self.result.precision() as u8)
    }

    /// Computes with 256 bits. If those overflow too, the result cannot fit.
    #[inline(never)]
    fn one_wide(&self, left: i128, right: i128) -> Result<i128, ArrowError> {
        if right == 0 && matches!(self.op, Operator::Divide | Operator::Modulo) {
            return Err(ArrowError::DivideByZero);
        }
        let apply = |factors: &Factors<i256>| {
            factors.apply(i256::from_i128(left), self.op, i256::from_i128(right))?.to_i128()
        };
        self.wide.as_ref().and_then(apply).filter(|result| self.fits(*result)).ok_or_else(|| {
            let text = |number, digits: Digits| {
                Decimal128Type::format_decimal(number, digits.precision() as u8, digits.scale as i8)
            };
            let (left, right) = (text(left, self.operands[0]), text(right, self.operands[1]));
            let right = if right.starts_with('-') { format!("({right})") } else { right };
            let (op, result) = (self.op, type_sql(&self.result.data_type()));
            Condition::OutOfRange.arrow_error(format!("{left} {op} {right} does not fit {result}"))
        })
    }
}
