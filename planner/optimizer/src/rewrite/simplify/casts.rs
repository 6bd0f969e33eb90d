//! Moves a cast from a compared value to the constant, so that a source or an index can use the
//! comparison. That is right only if the cast changes neither of them.

use arrow::datatypes::{DECIMAL128_MAX_PRECISION, DataType};
use datafusion::common::ScalarValue;
use datafusion::error::Result;
use datafusion::logical_expr::expr::InList;
use datafusion::logical_expr::simplify::SimplifyContext;
use datafusion::logical_expr::{BinaryExpr, Cast, Expr, Operator, TryCast, binary_expr, lit};
use datafusion::logical_expr_common::casts::try_cast_literal_to_type;

/// `CAST(int AS BIGINT) < BIGINT 5` => `int < INT 5`.
pub(super) fn unwrap_in_comparison(expr: &Expr, context: &SimplifyContext) -> Result<Option<Expr>> {
    let Some((cast, op, constant)) = comparison_with_literal(expr) else { return Ok(None) };
    let Some(cast) = Unwrapped::of(cast, context) else { return Ok(None) };
    let is_equality = matches!(op, Operator::Eq | Operator::NotEq);
    let constant = if is_equality && cast.from.is_integer() && cast.to.is_string() {
        integer_of_text(constant, &cast.from)
    } else {
        cast.constant(constant)
    };
    Ok(constant.map(|constant| binary_expr(cast.value.clone(), op, lit(constant))))
}

/// `CAST(int AS BIGINT) IN (BIGINT 1, BIGINT 2)` => `int IN (INT 1, INT 2)`.
pub(super) fn unwrap_in_list(expr: &Expr, context: &SimplifyContext) -> Result<Option<Expr>> {
    let Expr::InList(InList { expr: cast, list, negated }) = expr else { return Ok(None) };
    let Some(cast) = Unwrapped::of(cast, context) else { return Ok(None) };
    let items = list.iter().map(|item| cast.constant(item.as_literal()?).map(lit));
    Ok(items.collect::<Option<_>>().map(|items| cast.value.clone().in_list(items, *negated)))
}

/// Matches a comparison with a literal, and returns it with the literal on the right.
pub(in crate::rewrite) fn comparison_with_literal(
    expr: &Expr,
) -> Option<(&Expr, Operator, &ScalarValue)> {
    let Expr::BinaryExpr(BinaryExpr { left, op, right }) = expr else { return None };
    let is_comparison = matches!(
        op,
        Operator::Eq
            | Operator::NotEq
            | Operator::Lt
            | Operator::LtEq
            | Operator::Gt
            | Operator::GtEq
            | Operator::IsDistinctFrom
            | Operator::IsNotDistinctFrom
    );
    match (&**left, &**right) {
        _ if !is_comparison => None,
        (value, Expr::Literal(constant, _)) => Some((value, *op, constant)),
        (Expr::Literal(constant, _), value) => Some((value, op.swap()?, constant)),
        _ => None,
    }
}

/// The parts of a CAST or a `TRY_CAST`.
struct Unwrapped<'a> {
    value: &'a Expr,
    from: DataType,
    to: &'a DataType,
    is_try: bool,
}

impl<'a> Unwrapped<'a> {
    fn of(expr: &'a Expr, context: &SimplifyContext) -> Option<Self> {
        let (Expr::Cast(Cast { expr: value, field })
        | Expr::TryCast(TryCast { expr: value, field })) = expr
        else {
            return None;
        };
        let from = context.get_data_type(value).ok()?;
        let is_try = matches!(expr, Expr::TryCast(_));
        Some(Self { value, from, to: field.data_type(), is_try })
    }

    /// Converts a constant to the type before the cast, if comparing there gives the same result.
    fn constant(&self, constant: &ScalarValue) -> Option<ScalarValue> {
        let is_safe = is_widening(&self.from, self.to)
            || !self.is_try && is_widening_to_limit(&self.from, self.to);
        let converted = is_safe.then(|| try_cast_literal_to_type(constant, &self.from))??;
        (try_cast_literal_to_type(&converted, self.to)? == *constant).then_some(converted)
    }
}

/// Returns the integer whose text is exactly this string.
fn integer_of_text(text: &ScalarValue, data_type: &DataType) -> Option<ScalarValue> {
    let integer = text.cast_to(data_type).ok()?;
    (integer.cast_to(&text.data_type()).ok()? == *text).then_some(integer)
}

/// Returns whether a cast keeps every value.
fn is_widening(from: &DataType, to: &DataType) -> bool {
    match (from, to) {
        _ if from.is_string() => to.is_string(),
        (DataType::Date32, DataType::Date32) => true,
        (DataType::Timestamp(unit, _), DataType::Timestamp(to_unit, _)) => {
            unit == to_unit && is_utc(from) && is_utc(to)
        }
        _ => Exact::of(from)
            .zip(Exact::of(to))
            .is_some_and(|(from, to)| from.scale <= to.scale && from.fits(to)),
    }
}

/// Returns whether a cast keeps every value that fits, and there is no wider type. Coercion adds such
/// casts by itself, so the comparison is more exact without them.
fn is_widening_to_limit(from: &DataType, to: &DataType) -> bool {
    match (from, to) {
        (DataType::Timestamp(unit, _), DataType::Timestamp(to_unit, _)) => {
            unit < to_unit && is_utc(from) && is_utc(to)
        }
        // Only lengths and counts are unsigned.
        (DataType::UInt64, DataType::Int64) => true,
        (_, DataType::Decimal128(DECIMAL128_MAX_PRECISION, scale)) => {
            Exact::of(from).is_some_and(|from| i16::from(from.scale) <= i16::from(*scale))
        }
        _ => false,
    }
}

/// Returns whether a type has no time zone, or UTC.
fn is_utc(data_type: &DataType) -> bool {
    match data_type {
        DataType::Timestamp(_, Some(zone)) => matches!(&**zone, "UTC" | "+00:00"),
        _ => true,
    }
}

/// The range of an integer or decimal type, in units of its last digit.
#[derive(Clone, Copy)]
struct Exact {
    least: i128,
    greatest: i128,
    scale: u8,
}

impl Exact {
    fn of(data_type: &DataType) -> Option<Self> {
        if let DataType::Decimal128(precision, scale) = data_type {
            let greatest = 10_i128.checked_pow((*precision).into())? - 1;
            return Some(Self { least: -greatest, greatest, scale: u8::try_from(*scale).ok()? });
        }
        let bytes = data_type.primitive_width().filter(|_| data_type.is_integer())?;
        let count = 1_i128 << (8 * bytes);
        let least = if data_type.is_signed_integer() { -count / 2 } else { 0 };
        Some(Self { least, greatest: least + count - 1, scale: 0 })
    }

    /// Returns whether the range lies within one whose scale is at least as large.
    fn fits(self, other: Self) -> bool {
        10_i128.checked_pow((other.scale - self.scale).into()).is_some_and(|factor| {
            self.least >= other.least / factor && self.greatest <= other.greatest / factor
        })
    }
}

#[cfg(test)]
mod tests {
    use arrow::datatypes::DataType::{Decimal128, Float64, Int32, Int64, Timestamp, UInt32, Utf8};
    use arrow::datatypes::TimeUnit::Millisecond;

    use super::*;

    #[test]
    fn a_cast_is_widening_if_it_neither_rounds_nor_fails() {
        let in_zone = |zone: &str| Timestamp(Millisecond, Some(zone.into()));
        let cases = [
            (Int32, Int64, true),
            (Int64, Int32, false),
            (UInt32, Int32, false),
            (Int32, UInt32, false),
            (Int32, Decimal128(12, 2), true),
            (Int32, Decimal128(11, 2), false),
            (Decimal128(9, 0), Int32, true),
            (Decimal128(10, 0), Int32, false),
            (Decimal128(3, 1), Int64, false),
            (Decimal128(8, 2), Decimal128(10, 4), true),
            (Decimal128(8, 2), Decimal128(9, 4), false),
            (Decimal128(8, 4), Decimal128(20, 2), false),
            (Int64, Float64, false),
            (Int32, Utf8, false),
            (Int64, Timestamp(Millisecond, None), false),
            (Timestamp(Millisecond, None), in_zone("UTC"), true),
            (Timestamp(Millisecond, None), in_zone("Asia/Kolkata"), false),
        ];
        for (from, to, expected) in cases {
            assert_eq!(is_widening(&from, &to), expected, "{from} to {to}");
        }
    }
}
