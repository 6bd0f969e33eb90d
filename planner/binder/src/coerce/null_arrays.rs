//! Makes the tests of two arrays NULL if either array is NULL, from version 4 of SQL semantics on.
//!
//! If no second array in a batch has an element, DataFusion returns a constant and ignores NULLs.
//! The result of a row then depends on the other rows.

use datafusion::common::tree_node::Transformed;
use datafusion::error::Result;
use datafusion::logical_expr::{Expr, when};
use rainstorm_core::semantics::SemanticsVersion;

/// `a @> b` => `CASE WHEN a IS NOT NULL AND b IS NOT NULL THEN a @> b END`, and likewise `&&`.
///
/// # Errors
/// If the CASE cannot be built.
pub fn guard_null_arrays(expr: Expr, version: SemanticsVersion) -> Result<Transformed<Expr>> {
    if let Expr::ScalarFunction(call) = &expr
        && version >= SemanticsVersion::V4
        && matches!(call.name(), "array_has_all" | "array_has_any")
        && let [left, right] = &call.args[..]
    {
        let are_known = left.clone().is_not_null().and(right.clone().is_not_null());
        return when(are_known, expr).end().map(Transformed::yes);
    }
    Ok(Transformed::no(expr))
}
