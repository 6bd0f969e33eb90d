//! Rejects subqueries that decorrelation did not turn into joins.

use datafusion::common::tree_node::TreeNodeRecursion;
use datafusion::error::Result;
use datafusion::logical_expr::{Expr, LogicalPlan};
use rainstorm_core::traverse::{Traverse as _, TraversePlan as _};
use rainstorm_parser::error::{fail, unsupported};
use sqlparser::tokenizer::Span;

/// Rejects a plan that still has subqueries in its expressions.
///
/// # Errors
/// `Unsupported`.
pub(in crate::lower) fn refuse(plan: &LogicalPlan) -> Result<()> {
    let mut found = None;
    plan.apply(|node| {
        node.walk_expressions(|expr| {
            expr.apply(|part| {
                found = found.or(name(part));
                Ok(TreeNodeRecursion::Continue)
            })
        })
    })?;
    let Some(what) = found else { return Ok(()) };
    let message = format!("{what} is not supported");
    Err(fail(unsupported(Span::empty(), message).with_help("use a join")))
}

fn name(expr: &Expr) -> Option<&'static str> {
    match expr {
        Expr::Exists(_) => Some("EXISTS in this position"),
        Expr::InSubquery(_) => Some("IN with a subquery in this position"),
        Expr::SetComparison(_) => Some("this ANY or ALL predicate"),
        Expr::ScalarSubquery(_) => Some("a scalar subquery in this position"),
        Expr::OuterReferenceColumn(..) => Some("a LATERAL or correlated subquery over streams"),
        _ => None,
    }
}
