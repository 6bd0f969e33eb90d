//! Applies several rewrite rules to a plan in one traversal, and searches plans.

use std::sync::Arc;

use datafusion::common::tree_node::{Transformed, TreeNodeRecursion};
use datafusion::common::{DFSchema, ExprSchema};
use datafusion::error::Result;
use datafusion::logical_expr::expr_rewriter::NamePreserver;
use datafusion::logical_expr::utils::merge_schema;
use datafusion::logical_expr::{Expr, LogicalPlan, Projection};
use rainstorm_core::semantics::SemanticsVersion;
use rainstorm_core::traverse::{Traverse as _, TraversePlan as _};
use rainstorm_parser::visit::Rewrite;

/// A rule for a plan node. It runs after the node's inputs are rewritten, and before its
/// expressions.
pub(crate) type NodeRule<'a> = &'a dyn Fn(LogicalPlan) -> Result<Transformed<LogicalPlan>>;

/// A rule for an expression over a schema. It runs after the expression's children are rewritten.
pub(crate) type ExprRule<'a> = &'a dyn Fn(Expr, &DFSchema) -> Result<Transformed<Expr>>;

/// Applies the rules, in order, to every node of a plan and its subqueries, bottom-up. Columns keep
/// their names, and changed types propagate upwards.
///
/// # Errors
/// If a rule fails.
pub fn walk(
    plan: LogicalPlan,
    nodes: &[NodeRule<'_>],
    exprs: &[ExprRule<'_>],
) -> Result<LogicalPlan> {
    // After a change, the nodes above it may have different types.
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

/// Updates the types of outer references in subqueries to match the outer query's columns. Since
/// version 3, that includes a column which has become nullable.
pub fn with_outer_types(plan: LogicalPlan, version: SemanticsVersion) -> Result<LogicalPlan> {
    let told = plan.rewrite_down(|node| {
        let outer = merge_schema(&node.inputs());
        node.replace_subqueries(|subquery| of_subquery(subquery, &outer, version))
    })?;
    if !told.transformed {
        return Ok(told.data);
    }
    let recomputed = told.data.rewrite_up(|node| node.recompute_schema().map(Transformed::yes))?;
    Ok(recomputed.data)
}

fn of_subquery(
    plan: LogicalPlan,
    outer: &DFSchema,
    version: SemanticsVersion,
) -> Result<Transformed<LogicalPlan>> {
    let of_part = |part: Expr| {
        let Expr::OuterReferenceColumn(known, column) = &part else {
            return Ok(Transformed::no(part));
        };
        let is_strict = version >= SemanticsVersion::V3 && !known.is_nullable();
        Ok(match outer.field_from_column(column) {
            Ok(now) if now.data_type() != known.data_type() || (is_strict && now.is_nullable()) => {
                let now = Expr::OuterReferenceColumn(Arc::clone(now), column.clone());
                Transformed::yes(now)
            }
            _ => Transformed::no(part),
        })
    };
    plan.rewrite_down(|node| node.replace_expressions(|expr| expr.rewrite_up(of_part)))
}

/// Applies a rule to each top-level expression of a node. Columns keep their names.
///
/// # Errors
/// If the rule fails.
pub fn each_expression(
    plan: LogicalPlan,
    rule: impl Fn(Expr, &DFSchema) -> Result<Transformed<Expr>>,
) -> Result<Transformed<LogicalPlan>> {
    let schema = match &plan {
        LogicalPlan::TableScan(scan) => scan.projected_schema.as_ref().clone(),
        plan => merge_schema(&plan.inputs()),
    };
    let preserver = NamePreserver::new(&plan);
    plan.replace_expressions(|expr| {
        if matches!(expr, Expr::Column(_) | Expr::Literal(..)) {
            return Ok(Transformed::no(expr));
        }
        let name = preserver.save(&expr);
        let rewritten = rule(expr, &schema)?;
        Ok(rewritten.update_data(|expr| name.restore(expr)))
    })
}

/// A rule that replaces a subexpression with a joined column. It returns the replacement and the
/// new input, or `None` to keep the subexpression.
pub(crate) type JoinRule<'a> =
    &'a dyn Fn(&Expr, &Arc<LogicalPlan>) -> Result<Option<(Expr, LogicalPlan)>>;

/// Replaces subqueries in a projection, filter or aggregation with columns that are joined to its
/// input. The node's output columns do not change.
///
/// # Errors
/// If the rule fails.
pub fn with_parts_joined(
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
    let rewritten = plan.replace_expressions(|expr| {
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

/// Returns whether any node of a plan or its subqueries satisfies `is_meant`.
pub fn any_node(
    plan: &LogicalPlan,
    mut is_meant: impl FnMut(&LogicalPlan) -> Result<bool>,
) -> Result<bool> {
    let walked = plan.walk_with_subqueries(|node| is_meant(node).map(stop_if))?;
    Ok(walked == TreeNodeRecursion::Stop)
}

/// Returns whether any top-level expression of a single node satisfies `is_meant`.
pub fn any_expression(
    node: &LogicalPlan,
    mut is_meant: impl FnMut(&Expr) -> Result<bool>,
) -> Result<bool> {
    let walked = node.walk_expressions(|expr| is_meant(expr).map(stop_if))?;
    Ok(walked == TreeNodeRecursion::Stop)
}

/// Returns whether any subexpression of a single node satisfies `is_meant`.
pub fn any_part(node: &LogicalPlan, is_meant: fn(&Expr) -> bool) -> Result<bool> {
    any_expression(node, |expr| expr.exists(|part| Ok(is_meant(part))))
}

fn stop_if(is_found: bool) -> TreeNodeRecursion {
    if is_found { TreeNodeRecursion::Stop } else { TreeNodeRecursion::Continue }
}

/// Returns an expression and all its subexpressions, in pre-order.
pub fn parts_of(expr: &Expr) -> Vec<&Expr> {
    let mut parts = Vec::new();
    // The visitor does not fail.
    let _ = expr.apply(|part| {
        parts.push(part);
        Ok(TreeNodeRecursion::Continue)
    });
    parts
}

/// Returns whether any subexpression in a plan or its subqueries satisfies `is_meant`.
pub fn has_expression(plan: &LogicalPlan, is_meant: fn(&Expr) -> bool) -> Result<bool> {
    any_node(plan, |node| any_part(node, is_meant))
}

/// Returns whether an expression is a scalar subquery or a subquery predicate.
pub fn is_subquery(expr: &Expr) -> bool {
    matches!(
        expr,
        Expr::Exists(_) | Expr::InSubquery(_) | Expr::SetComparison(_) | Expr::ScalarSubquery(_)
    )
}

/// Returns whether a plan refers to columns of an outer query.
pub fn is_correlated(plan: &LogicalPlan) -> Result<bool> {
    plan.exists(|node| any_part(node, |part| matches!(part, Expr::OuterReferenceColumn(..))))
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
