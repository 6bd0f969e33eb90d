//! The types of decimal results since version 2 of SQL semantics.

use arrow::datatypes::DataType;
use datafusion::logical_expr::Operator;
use rainstorm_core::semantics::Dialect;

const PRECISION_MAX: i32 = 38;
/// The scale that Flink keeps when it gives up fractional digits for integer digits.
const FLINK_SCALE_MIN: i32 = 6;
/// The scale that a product keeps in the default dialect.
const PRODUCT_SCALE_MIN: i32 = 18;
/// How much the scale of a quotient exceeds that of its dividend, at least, in the default dialect.
const QUOTIENT_DIGITS: i32 = 4;

/// The numbers of digits before and after the point. Their sum may exceed the maximum precision.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Digits {
    whole: i32,
    pub(super) scale: i32,
    /// The scale without the places that earlier quotients of a chain gained by Flink's rule. Adding
    /// to those at each division would soon leave no integer digits.
    base_scale: i32,
}

impl Digits {
    /// Returns the digits of an integer, a decimal or an untyped NULL.
    pub(super) fn of(data_type: &DataType) -> Option<Self> {
        let (precision, scale) = match data_type {
            DataType::Decimal128(precision, scale) => (i32::from(*precision), i32::from(*scale)),
            DataType::Null => (1, 0),
            DataType::Int8 => (3, 0),
            DataType::Int16 => (5, 0),
            DataType::Int32 => (10, 0),
            DataType::Int64 => (19, 0),
            _ => return None,
        };
        Some(Self { whole: precision - scale, scale, base_scale: scale })
    }

    /// Returns the digits of an operation's result.
    pub(super) fn of_result(dialect: Dialect, left: Self, op: Operator, right: Self) -> Self {
        let scale = left.scale.max(right.scale);
        let (whole, scale, base_scale) = match op {
            Operator::Multiply => (
                left.whole + right.whole + 1,
                left.scale + right.scale,
                left.base_scale + right.scale,
            ),
            Operator::Divide => (
                left.whole + right.scale,
                FLINK_SCALE_MIN.max(left.scale + right.precision() + 1),
                PRECISION_MAX.min(left.base_scale + QUOTIENT_DIGITS),
            ),
            Operator::Modulo => (left.whole.min(right.whole), scale, scale),
            _ => (left.whole.max(right.whole) + 1, scale, scale),
        };
        let exact = Self { whole, scale, base_scale };
        let flink = exact.reduced(FLINK_SCALE_MIN);
        match (dialect, op) {
            (Dialect::Flink, _) => flink,
            (_, Operator::Divide) => Self { scale: flink.scale.max(base_scale), ..exact },
            // The extra integer digit is needed only if the product is rounded.
            (_, Operator::Multiply) if exact.precision() > PRECISION_MAX + 1 => {
                exact.reduced(PRODUCT_SCALE_MIN)
            }
            _ => exact,
        }
        .capped()
    }

    pub(super) fn precision(self) -> i32 {
        self.whole + self.scale
    }

    pub(super) fn data_type(self) -> DataType {
        DataType::Decimal128(self.precision() as u8, self.scale as i8)
    }

    /// Gives up fractional digits, down to `scale_min`, to make room for the integer digits.
    fn reduced(self, scale_min: i32) -> Self {
        Self { scale: self.scale.min(scale_min.max(PRECISION_MAX - self.whole)), ..self }
    }

    /// Gives up the integer digits for which there is no room.
    fn capped(self) -> Self {
        let (whole, base_scale) =
            (self.whole.min(PRECISION_MAX - self.scale), self.base_scale.min(self.scale));
        Self { whole, base_scale, ..self }
    }
}
