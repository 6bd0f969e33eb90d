//! Runs the rewrites that functions offer for their own calls, for the functions listed here.

use datafusion::error::Result;
use datafusion::logical_expr::Expr;
use datafusion::logical_expr::expr::ScalarFunction;
use datafusion::logical_expr::simplify::{ExprSimplifyResult, SimplifyContext};
use rainstorm_binder::normalize::in_lists::split_in_lists;
use rainstorm_functions::sql_name;

/// Functions that cannot be evaluated, and must become a CASE, a cast or a literal.
const EXPANDED: &[&str] = &[
    "arrow_cast",
    "arrow_try_cast",
    "cast_to_type",
    "coalesce",
    "nvl",
    "nvl2",
    "try_cast_to_type",
    "typeof",
];

/// Functions that become a form that can be pushed down: an IN list, one path of fields, or LIKE.
const SHORTENED: &[&str] = &["eq_any", "get_field", "starts_with"];

/// `COALESCE(x, y)` => `CASE WHEN x IS NOT NULL THEN x ELSE y END`.
pub(super) fn expand_call(expr: &Expr, context: &SimplifyContext) -> Result<Option<Expr>> {
    simplified_call(expr, EXPANDED, context)
}

/// `x = ANY(ARRAY[1, 2])` => `x IN (1, 2)`.
pub(super) fn shorten_call(expr: &Expr, context: &SimplifyContext) -> Result<Option<Expr>> {
    Ok(simplified_call(expr, SHORTENED, context)?.map(|shorter| split_in_lists(shorter).data))
}

fn simplified_call(expr: &Expr, names: &[&str], context: &SimplifyContext) -> Result<Option<Expr>> {
    let Expr::ScalarFunction(ScalarFunction { func, args }) = expr else { return Ok(None) };
    if !names.contains(&sql_name(func.name())) {
        return Ok(None);
    }
    Ok(match func.simplify(args.clone(), context)? {
        ExprSimplifyResult::Simplified(simpler) => Some(simpler),
        ExprSimplifyResult::Original(_) => None,
    })
}
