//! Hides equalities from which DataFusion's physical planner would draw wrong conclusions.
//!
//! DataFusion drops sort keys that it believes to be constant. It believes so of a column that is
//! constant on the nullable side of an outer join, although unmatched rows make it NULL. From
//! `f(x) = x` it also infers that an order by one side is an order by the other, anywhere in the
//! plan. Such equalities are rewritten to forms that it does not analyze.

use datafusion::common::tree_node::Transformed;
use datafusion::common::{Column, JoinType};
use datafusion::error::Result;
use datafusion::logical_expr::utils::{conjunction, split_conjunction_owned};
use datafusion::logical_expr::{BinaryExpr, Expr, Filter, LogicalPlan, Operator, Projection, when};
use rainstorm_core::traverse::Traverse as _;

/// Hides such equalities in an optimized plan.
pub(super) fn hide_equalities(plan: LogicalPlan) -> Result<LogicalPlan> {
    of_plan(plan, false)
}

/// Rewrites a subtree. `may_be_null` indicates whether it is on the nullable side of an outer join.
fn of_plan(plan: LogicalPlan, may_be_null: bool) -> Result<LogicalPlan> {
    let plan = match plan {
        LogicalPlan::Join(mut join) => {
            let (left, right) = null_sides(join.join_type);
            for (side, is_null_side) in [(&mut join.left, left), (&mut join.right, right)] {
                let plan = of_plan(side.as_ref().clone(), may_be_null || is_null_side)?;
                *side = plan.into();
            }
            return Ok(LogicalPlan::Join(join));
        }
        LogicalPlan::Filter(filter) => {
            let conditions = split_conjunction_owned(filter.predicate).into_iter();
            let hide_equalities = conditions.map(|condition| {
                if may_be_null || is_of_itself(&condition) {
                    in_disguise(condition)
                } else {
                    condition
                }
            });
            let predicate = conjunction(hide_equalities).unwrap_or_default();
            LogicalPlan::Filter(Filter::try_new(predicate, filter.input)?)
        }
        LogicalPlan::Projection(projection) if may_be_null => {
            LogicalPlan::Projection(with_varying_literals(projection)?)
        }
        other => other,
    };
    let walked = plan.map_children(|input| of_plan(input, may_be_null).map(Transformed::yes))?;
    Ok(walked.data)
}

/// Returns which sides of a join are padded with NULLs.
fn null_sides(join: JoinType) -> (bool, bool) {
    match join {
        JoinType::Left => (false, true),
        JoinType::Right => (true, false),
        JoinType::Full => (true, true),
        _ => (false, false),
    }
}

/// Returns whether both sides of an equality read the same column.
fn is_of_itself(condition: &Expr) -> bool {
    let Expr::BinaryExpr(BinaryExpr { left, op: Operator::Eq, right }) = condition else {
        return false;
    };
    !left.column_refs().is_disjoint(&right.column_refs())
}

fn in_disguise(condition: Expr) -> Expr {
    match condition {
        Expr::BinaryExpr(BinaryExpr { op: Operator::Eq, .. }) => Expr::IsTrue(Box::new(condition)),
        other => other,
    }
}

/// Rewrites literals so that they appear to depend on a column.
fn with_varying_literals(projection: Projection) -> Result<Projection> {
    let Some((qualifier, field)) = projection.input.schema().iter().next() else {
        return Ok(projection);
    };
    let column = Expr::Column(Column::new(qualifier.cloned(), field.name()));
    let exprs = projection.expr.into_iter().map(|expr| {
        let name = expr.schema_name().to_string();
        match &expr {
            Expr::Literal(..) => Ok(varying(expr, &column)?.alias(name)),
            Expr::Alias(alias) if matches!(*alias.expr, Expr::Literal(..)) => {
                let value = varying((*alias.expr).clone(), &column)?;
                Ok(value.alias_qualified(alias.relation.clone(), &alias.name))
            }
            _ => Ok(expr),
        }
    });
    Projection::try_new(exprs.collect::<Result<_>>()?, projection.input)
}

fn varying(literal: Expr, column: &Expr) -> Result<Expr> {
    when(column.clone().is_null(), literal.clone()).otherwise(literal)
}
