//! Delays the overflow check of a SUM until its value is used.
//!
//! A sum fails if it is emitted and does not fit its type. But HAVING drops some groups, and CASE
//! evaluates only one branch. Below them the sum keeps its wide accumulator type, and it is cast
//! above.

use datafusion::arrow::datatypes::DataType;
use datafusion::common::tree_node::Transformed;
use datafusion::common::{Column, ExprSchema};
use datafusion::error::Result;
use datafusion::execution::FunctionRegistry;
use datafusion::logical_expr::expr_rewriter::NamePreserver;
use datafusion::logical_expr::{Aggregate, Expr, Filter, LogicalPlan, Projection, cast};
use rainstorm_core::traverse::Traverse as _;
use rainstorm_functions::{Registry, WIDE_SUM, sql_name};
use rainstorm_parser::visit::Rewrite;

/// Rewrites a filter or a conditional projection directly above an aggregation.
pub fn widen_conditional_sums(
    plan: LogicalPlan,
    functions: &Registry,
) -> Result<Transformed<LogicalPlan>> {
    let input = match &plan {
        LogicalPlan::Filter(filter) => &filter.input,
        LogicalPlan::Projection(projection) if projection.expr.iter().any(chooses) => {
            &projection.input
        }
        _ => return Ok(Transformed::no(plan)),
    };
    let LogicalPlan::Aggregate(aggregate) = &**input else { return Ok(Transformed::no(plan)) };
    let Some((aggregate, sums)) = with_wide_sums(aggregate, functions)? else {
        return Ok(Transformed::no(plan));
    };
    let preserver = NamePreserver::new_for_projection();
    let narrow = |expr: Expr| -> Result<Expr> {
        let name = preserver.save(&expr);
        let narrowed = expr.rewrite_up(|expr| {
            Ok(match &expr {
                Expr::Column(column) if sums.contains(column) => {
                    Transformed::yes(cast(expr, DataType::Int64))
                }
                _ => Transformed::no(expr),
            })
        })?;
        Ok(name.restore(narrowed.data))
    };
    let exprs = match &plan {
        LogicalPlan::Projection(projection) => projection.expr.clone(),
        _ => aggregate.schema().columns().into_iter().map(Expr::Column).collect(),
    };
    let exprs = exprs.into_iter().map(narrow).collect::<Result<_>>()?;
    let narrowed = LogicalPlan::Projection(Projection::try_new(exprs, aggregate.into())?);
    Ok(Transformed::yes(match plan {
        LogicalPlan::Filter(filter) => {
            LogicalPlan::Filter(Filter::try_new(filter.predicate, narrowed.into())?)
        }
        _ => narrowed,
    }))
}

/// Returns whether a part of an expression may not be evaluated.
fn chooses(expr: &Expr) -> bool {
    let is_choice = |part: &Expr| match part {
        Expr::Case(_) => true,
        Expr::ScalarFunction(call) => ["coalesce", "nvl", "nvl2"].contains(&sql_name(call.name())),
        _ => false,
    };
    expr.exists(|part| Ok(is_choice(part))).unwrap_or(false)
}

/// Returns the aggregation with wide integer sums, and their columns, if it has any.
fn with_wide_sums(
    aggregate: &Aggregate,
    functions: &Registry,
) -> Result<Option<(LogicalPlan, Vec<Column>)>> {
    let mut sums = Vec::new();
    let columns = aggregate.schema.columns().split_off(aggregate.group_expr_len()?);
    let mut calls = aggregate.aggr_expr.clone();
    for (call, column) in calls.iter_mut().zip(columns) {
        let Expr::AggregateFunction(call) = call else { continue };
        let is_whole = *aggregate.schema.field_from_column(&column)?.data_type() == DataType::Int64;
        if call.func.name() == "sum" && is_whole {
            call.func = functions.udaf(WIDE_SUM)?;
            sums.push(column);
        }
    }
    if sums.is_empty() {
        return Ok(None);
    }
    let groups = aggregate.group_expr.clone();
    let aggregate = Aggregate::try_new(aggregate.input.clone(), groups, calls)?;
    Ok(Some((LogicalPlan::Aggregate(aggregate), sums)))
}
