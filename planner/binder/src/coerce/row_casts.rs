//! Casts ROWs by field position, as SQL requires. DataFusion casts them by field name.

use datafusion::arrow::datatypes::DataType;
use datafusion::common::tree_node::Transformed;
use datafusion::common::{DFSchema, ScalarValue};
use datafusion::error::Result;
use datafusion::execution::FunctionRegistry;
use datafusion::logical_expr::{Cast, Expr, ExprSchemable};
use rainstorm_functions::{RENAME_FIELDS, Registry, TO_COARSER, loses_time_precision, renamed};

/// Renames the fields of a cast's operand to those of the target type.
///
/// # Errors
/// If the type of an expression cannot be derived.
pub fn cast_rows_by_position(
    expr: Expr,
    schema: &DFSchema,
    functions: &Registry,
) -> Result<Transformed<Expr>> {
    match expr {
        Expr::Cast(cast) if cast.field.data_type().is_nested() => {
            let from = cast.expr.get_type(schema)?;
            let to = cast.field.data_type().clone();
            if renamed(&from, &to) == from {
                return Ok(Transformed::no(Expr::Cast(cast)));
            }
            cast_by_position(*cast.expr, &from, &to, functions).map(Transformed::yes)
        }
        expr => Ok(Transformed::no(expr)),
    }
}

/// Casts an expression, matching the fields of ROWs by position and rounding times down.
///
/// # Errors
/// If the target type has no scalar representation.
pub fn cast_by_position(
    expr: Expr,
    from: &DataType,
    to: &DataType,
    functions: &Registry,
) -> Result<Expr> {
    let expr = rename_fields(expr, from, to, functions)?;
    if loses_time_precision(from, to) {
        let wanted = Expr::Literal(ScalarValue::try_from(to)?, None);
        return Ok(functions.udf(TO_COARSER)?.call(vec![expr, wanted]));
    }
    Ok(Expr::Cast(Cast::new(Box::new(expr), to.clone())))
}

/// Gives the ROW fields of an expression the names that they have in `to`.
///
/// # Errors
/// If the target type has no scalar representation.
pub fn rename_fields(
    expr: Expr,
    from: &DataType,
    to: &DataType,
    functions: &Registry,
) -> Result<Expr> {
    if renamed(from, to) == *from {
        return Ok(expr);
    }
    let wanted = Expr::Literal(ScalarValue::try_from(to)?, None);
    Ok(functions.udf(RENAME_FIELDS)?.call(vec![expr, wanted]))
}
