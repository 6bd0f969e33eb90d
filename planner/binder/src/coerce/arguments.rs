//! Coerces function arguments that determine the type or the range of the result.
//!
//! The type of `ROUND(decimal, n)` depends on `n` if that is a literal. Coercion may wrap the
//! literal in a cast, which only the optimizer folds. The column's declared type would then differ
//! from the type of its values.

use arrow::datatypes::{DECIMAL128_MAX_PRECISION, DataType, TimeUnit};
use datafusion::common::DFSchema;
use datafusion::common::tree_node::Transformed;
use datafusion::error::Result;
use datafusion::logical_expr::{BinaryExpr, Cast, Expr, ExprSchemable, Operator};
use rainstorm_core::semantics::SemanticsVersion;
use rainstorm_core::traverse::Traverse as _;

use crate::check::constants::constant_value;

/// Folds the constant arguments of a call. An argument that fails is kept, and is reported later if
/// it is not in a branch that may be skipped. With `checks_overflow`, so is one that overflows.
pub fn fold_constant_arguments(mut expr: Expr, checks_overflow: bool) -> Transformed<Expr> {
    let Expr::ScalarFunction(call) = &mut expr else { return Transformed::no(expr) };
    let mut changed = false;
    for argument in &mut call.args {
        if matches!(argument, Expr::Cast(_) | Expr::Negative(_) | Expr::BinaryExpr(_))
            && let Some(value) = constant_value(argument)
            && !(checks_overflow && argument.exists(|part| Ok(overflows(part))).unwrap_or(true))
        {
            *argument = Expr::Literal(value, None);
            changed = true;
        }
    }
    if changed { Transformed::yes(expr) } else { Transformed::no(expr) }
}

/// Returns whether an operation on constant integers overflows. Until it is checked, it wraps around.
fn overflows(expr: &Expr) -> bool {
    let integer =
        |operand: &Expr| constant_value(operand).filter(|value| value.data_type().is_integer());
    match expr {
        Expr::Negative(operand) => {
            integer(operand).is_some_and(|value| value.arithmetic_negate().is_err())
        }
        Expr::BinaryExpr(BinaryExpr { left, op, right }) => {
            match (integer(left), op, integer(right)) {
                (Some(left), Operator::Plus, Some(right)) => left.add_checked(right).is_err(),
                (Some(left), Operator::Minus, Some(right)) => left.sub_checked(right).is_err(),
                (Some(left), Operator::Multiply, Some(right)) => left.mul_checked(right).is_err(),
                _ => false,
            }
        }
        _ => false,
    }
}

/// Folds the places of ROUND before coercion, from version 4 on. The expression around the call
/// would otherwise be coerced for a type that the call later loses.
pub fn fold_rounded_places(mut expr: Expr, version: SemanticsVersion) -> Transformed<Expr> {
    if let Expr::ScalarFunction(call) = &mut expr
        && version >= SemanticsVersion::V4
        && let ("round", [_, places]) = (call.func.name(), call.args.as_mut_slice())
        && matches!(places, Expr::Cast(_) | Expr::Negative(_) | Expr::BinaryExpr(_))
        && let Some(value) = constant_value(places)
    {
        *places = Expr::Literal(value, None);
        return Transformed::yes(expr);
    }
    Transformed::no(expr)
}

/// Casts the dates of TIMESTAMPDIFF to the unit of its other time. DataFusion would cast both to
/// nanoseconds, which end in the year 2262.
pub fn cast_subtracted_dates(mut expr: Expr, schema: &DFSchema) -> Transformed<Expr> {
    let Expr::ScalarFunction(call) = &mut expr else { return Transformed::no(expr) };
    let ("timestampdiff" | "flink_timestampdiff", [_, from, to]) =
        (call.func.name(), call.args.as_mut_slice())
    else {
        return Transformed::no(expr);
    };
    let unit = match (from.get_type(schema), to.get_type(schema)) {
        (Ok(DataType::Date32), Ok(DataType::Date32)) => TimeUnit::Millisecond,
        (Ok(DataType::Date32), Ok(DataType::Timestamp(unit, None)))
        | (Ok(DataType::Timestamp(unit, None)), Ok(DataType::Date32)) => unit,
        _ => return Transformed::no(expr),
    };
    for time in [from, to] {
        if matches!(time.get_type(schema), Ok(DataType::Date32)) {
            let date = Box::new(std::mem::take(time));
            *time = Expr::Cast(Cast::new(date, DataType::Timestamp(unit, None)));
        }
    }
    Transformed::yes(expr)
}

/// Adds one digit to the decimal argument of CEIL and FLOOR. `CEIL(99.5)` needs three integer
/// digits, and DataFusion gives the result the type of the argument.
pub fn widen_rounded_decimals(mut expr: Expr, schema: &DFSchema) -> Result<Transformed<Expr>> {
    let Expr::ScalarFunction(call) = &mut expr else { return Ok(Transformed::no(expr)) };
    let ("ceil" | "floor", [argument]) = (call.func.name(), call.args.as_mut_slice()) else {
        return Ok(Transformed::no(expr));
    };
    match argument.get_type(schema)? {
        DataType::Decimal128(precision, scale)
            if scale > 0 && precision < DECIMAL128_MAX_PRECISION =>
        {
            let wider = DataType::Decimal128(precision + 1, scale);
            let given = Box::new(std::mem::take(argument));
            *argument = Expr::Cast(Cast::new(given, wider));
            Ok(Transformed::yes(expr))
        }
        _ => Ok(Transformed::no(expr)),
    }
}
