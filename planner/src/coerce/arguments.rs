//! Arguments of functions: constants computed before anything asks for types, decimals with room for
//! what becomes of them.
//!
//! What ROUND(DECIMAL, n) returns depends on n, once it is a literal. A literal that coercion has
//! put into a cast is none until the plan is optimised, and a column would be described as another
//! type than its rows have.

use arrow::datatypes::{DECIMAL128_MAX_PRECISION, DataType};
use datafusion::common::DFSchema;
use datafusion::common::tree_node::Transformed;
use datafusion::error::Result;
use datafusion::logical_expr::{Cast, Expr, ExprSchemable};

use crate::check::constants::constant_value;

/// Computes the arguments of a call that are constants. What fails stays as it is, and is complained
/// about where that is known not to be in a branch that is never taken.
pub(crate) fn fold_constant_arguments(mut expr: Expr) -> Transformed<Expr> {
    let Expr::ScalarFunction(call) = &mut expr else { return Transformed::no(expr) };
    let mut changed = false;
    for argument in &mut call.args {
        if matches!(argument, Expr::Cast(_) | Expr::Negative(_) | Expr::BinaryExpr(_))
            && let Some(value) = constant_value(argument)
        {
            *argument = Expr::Literal(value, None);
            changed = true;
        }
    }
    if changed { Transformed::yes(expr) } else { Transformed::no(expr) }
}

/// Gives the decimal that is rounded to a whole number another digit: CEIL(99.5) has three of them,
/// and DataFusion's result is of the type of its argument.
pub(crate) fn widen_rounded_decimals(
    mut expr: Expr,
    schema: &DFSchema,
) -> Result<Transformed<Expr>> {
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
