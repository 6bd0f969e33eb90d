//! Rules of ours over plans, those of one stage in one walk.

use std::sync::Arc;

use crate::visit::Rewrite;
use datafusion::common::tree_node::{Transformed, TreeNode, TreeNodeRecursion};
use datafusion::common::{DFSchema, ExprSchema};
use datafusion::error::Result;
use datafusion::logical_expr::expr_rewriter::NamePreserver;
use datafusion::logical_expr::utils::merge_schema;
use datafusion::logical_expr::{Expr, LogicalPlan, Projection};

/// Rewrites a node whose inputs are rewritten, before its expressions are.
pub(crate) type NodeRule<'a> = &'a dyn Fn(LogicalPlan) -> Result<Transformed<LogicalPlan>>;

/// Rewrites an expression over the columns of a schema whose parts are rewritten.
pub(crate) type ExprRule<'a> = &'a dyn Fn(Expr, &DFSchema) -> Result<Transformed<Expr>>;

/// Applies rules to each node of a plan and of the subqueries in it, from the bottom up, in their
/// order. Columns keep their names. Where an expression gets another type, what is above has it.
///
/// # Errors
/// Those of the rules.
pub(crate) fn walk(
    plan: LogicalPlan,
    nodes: &[NodeRule<'_>],
    exprs: &[ExprRule<'_>],
) -> Result<LogicalPlan> {
    // What is above a change, which comes after it, may have other types.
    let mut changed = false;
    let walked = plan.rewrite_up(|plan| {
        let plan = apply(nodes, plan, |rule, plan| rule(plan))?;
        let rewritten = plan.transform_data(|plan| {
            each_expression(plan, |expr, schema| of_expr(expr, schema, exprs))
        })?;
        changed |= rewritten.transformed;
        rewritten.map_data(|plan| if changed { plan.recompute_schema() } else { Ok(plan) })
    })?;
    Ok(walked.data)
}

/// Gives what subqueries say of the columns of outer queries the types that these have now.
///
/// # Errors
/// None of its own.
pub(crate) fn with_outer_types(plan: LogicalPlan) -> Result<LogicalPlan> {
    let told = plan.rewrite_down(|node| {
        let outer = merge_schema(&node.inputs());
        node.map_subqueries(|subquery| of_subquery(subquery, &outer))
    })?;
    if !told.transformed {
        return Ok(told.data);
    }
    let recomputed = told.data.rewrite_up(|node| node.recompute_schema().map(Transformed::yes))?;
    Ok(recomputed.data)
}

fn of_subquery(plan: LogicalPlan, outer: &DFSchema) -> Result<Transformed<LogicalPlan>> {
    let of_part = |part: Expr| {
        let Expr::OuterReferenceColumn(known, column) = &part else {
            return Ok(Transformed::no(part));
        };
        Ok(match outer.field_from_column(column) {
            Ok(now) if now.data_type() != known.data_type() => {
                let now = Expr::OuterReferenceColumn(Arc::clone(now), column.clone());
                Transformed::yes(now)
            }
            _ => Transformed::no(part),
        })
    };
    plan.rewrite_down(|node| node.map_expressions(|expr| expr.rewrite_up(of_part)))
}

/// Rewrites each expression of a node as a whole. Columns keep their names.
///
/// # Errors
/// Those of the rule.
pub(crate) fn each_expression(
    plan: LogicalPlan,
    rule: impl Fn(Expr, &DFSchema) -> Result<Transformed<Expr>>,
) -> Result<Transformed<LogicalPlan>> {
    let schema = match &plan {
        LogicalPlan::TableScan(scan) => scan.projected_schema.as_ref().clone(),
        plan => merge_schema(&plan.inputs()),
    };
    let preserver = NamePreserver::new(&plan);
    plan.map_expressions(|expr| {
        if matches!(expr, Expr::Column(_) | Expr::Literal(..)) {
            return Ok(Transformed::no(expr));
        }
        let name = preserver.save(&expr);
        let rewritten = rule(expr, &schema)?;
        Ok(rewritten.update_data(|expr| name.restore(expr)))
    })
}

/// Returns what stands for a part of an expression, and the input with the columns that this needs; `None`
/// where the part stays.
pub(crate) type JoinRule<'a> =
    &'a dyn Fn(&Expr, &Arc<LogicalPlan>) -> Result<Option<(Expr, LogicalPlan)>>;

/// Replaces subqueries in what a node selects, filters by or aggregates with columns that are joined to its input.
/// The node's own columns stay as they are.
///
/// # Errors
/// Those of the rule.
pub(crate) fn with_parts_joined(
    plan: LogicalPlan,
    rule: JoinRule<'_>,
) -> Result<Transformed<LogicalPlan>> {
    let mut input = Arc::clone(match &plan {
        LogicalPlan::Projection(node) => &node.input,
        LogicalPlan::Filter(node) => &node.input,
        LogicalPlan::Aggregate(node) => &node.input,
        _ => return Ok(Transformed::no(plan)),
    });
    let (schema, preserver) = (Arc::clone(plan.schema()), NamePreserver::new(&plan));
    let rewritten = plan.map_expressions(|expr| {
        if !expr.exists(|part| Ok(is_subquery(part)))? {
            return Ok(Transformed::no(expr));
        }
        let name = preserver.save(&expr);
        let replaced = expr.rewrite_up(|part| {
            let Some((value, joined)) = rule(&part, &input)? else {
                return Ok(Transformed::no(part));
            };
            input = Arc::new(joined);
            Ok(Transformed::yes(value))
        })?;
        Ok(replaced.update_data(|expr| name.restore(expr)))
    })?;
    if !rewritten.transformed {
        return Ok(rewritten);
    }
    let joined = rewritten.data.map_children(|_| Ok(Transformed::yes(input.as_ref().clone())))?;
    joined.map_data(|plan| match plan {
        LogicalPlan::Filter(_) => {
            Ok(LogicalPlan::Projection(Projection::new_from_schema(plan.into(), schema)))
        }
        plan => plan.recompute_schema(),
    })
}

/// Tells whether a plan or one of its subqueries has such a part in an expression.
///
/// # Errors
/// None of its own.
pub(crate) fn has_expression(plan: &LogicalPlan, is_meant: fn(&Expr) -> bool) -> Result<bool> {
    let mut found = false;
    plan.apply_with_subqueries(|node| {
        node.apply_expressions(|expr| {
            found |= expr.exists(|part| Ok(is_meant(part)))?;
            Ok(TreeNodeRecursion::Continue)
        })
    })?;
    Ok(found)
}

/// Tells whether an expression is a query or a test of one.
pub(crate) fn is_subquery(expr: &Expr) -> bool {
    matches!(
        expr,
        Expr::Exists(_) | Expr::InSubquery(_) | Expr::SetComparison(_) | Expr::ScalarSubquery(_)
    )
}

/// Tells whether a plan or what is below it has columns of the query around.
pub(crate) fn is_correlated(plan: &LogicalPlan) -> Result<bool> {
    let is_outer = |part: &Expr| Ok(matches!(part, Expr::OuterReferenceColumn(..)));
    plan.exists(|node| {
        let mut found = false;
        node.apply_expressions(|expr| {
            found |= expr.exists(is_outer)?;
            Ok(TreeNodeRecursion::Continue)
        })?;
        Ok(found)
    })
}

/// Applies rules to an expression and its parts, from the bottom up.
fn of_expr(expr: Expr, schema: &DFSchema, rules: &[ExprRule<'_>]) -> Result<Transformed<Expr>> {
    expr.rewrite_up(|expr| apply(rules, expr, |rule, expr| rule(expr, schema)))
}

fn apply<R, T>(
    rules: &[R],
    value: T,
    each: impl Fn(&R, T) -> Result<Transformed<T>>,
) -> Result<Transformed<T>> {
    rules.iter().try_fold(Transformed::no(value), |before, rule| {
        let after = each(rule, before.data)?;
        let transformed = before.transformed || after.transformed;
        Ok(Transformed::new(after.data, transformed, TreeNodeRecursion::Continue))
    })
}
