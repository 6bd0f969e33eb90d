//! Keeps the calls of functions such as `setval` whose results a query does not use.
//!
//! The optimizer removes unused columns. A filter that reads such a column and passes every row prevents that.
//! It also stops a LIMIT, so it is added only if a call would be lost.

use datafusion::common::tree_node::{Transformed, TreeNodeRecursion};
use datafusion::error::Result;
use datafusion::logical_expr::utils::conjunction;
use datafusion::logical_expr::{Expr, LogicalPlan, LogicalPlanBuilder};
use rainstorm_binder::walk::{any_node, has_expression, parts_of};
use rainstorm_core::traverse::{Traverse as _, TraversePlan as _};
use rainstorm_parser::pg_schema::functions::is_effect;

/// Optimizes a plan without losing an effect.
///
/// # Errors
/// Those of `optimize`.
pub(super) fn optimize_with_effects(
    plan: &LogicalPlan,
    optimize: impl Fn(&LogicalPlan) -> Result<LogicalPlan>,
) -> Result<LogicalPlan> {
    let optimized = optimize(plan)?;
    let written = count(plan)?;
    if written == 0 || count(&optimized)? >= written {
        return Ok(optimized);
    }
    // The columns of the root are used, and those of EXISTS are not evaluated.
    optimize(&plan.clone().map_children(|input| input.transform_up(read_effects))?.data)
}

/// Returns whether a plan has effects that must follow the order of its rows.
pub(super) fn are_ordered(plan: &LogicalPlan) -> Result<bool> {
    let sorts =
        |node: &LogicalPlan| Ok(matches!(node, LogicalPlan::Sort(_) | LogicalPlan::Window(_)));
    Ok(has_expression(plan, is_effect)? && any_node(plan, sorts)?)
}

fn count(plan: &LogicalPlan) -> Result<usize> {
    let mut calls = 0;
    plan.walk_with_subqueries(|node| {
        node.walk_expressions(|expr| {
            calls += calls_in(expr);
            Ok(TreeNodeRecursion::Continue)
        })
    })?;
    Ok(calls)
}

fn calls_in(expr: &Expr) -> usize {
    parts_of(expr).into_iter().filter(|part| is_effect(part)).count()
}

fn read_effects(node: LogicalPlan) -> Result<Transformed<LogicalPlan>> {
    let LogicalPlan::Projection(select) = &node else { return Ok(Transformed::no(node)) };
    let columns = select.schema.iter().map(Expr::from).zip(&select.expr);
    let tests = columns
        .filter(|(_, expr)| calls_in(expr) > 0)
        .map(|(column, _)| column.clone().is_null().or(column.is_not_null()));
    match conjunction(tests) {
        Some(test) => LogicalPlanBuilder::from(node).filter(test)?.build().map(Transformed::yes),
        None => Ok(Transformed::no(node)),
    }
}
