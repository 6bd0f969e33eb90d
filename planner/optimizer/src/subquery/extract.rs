//! Moves subqueries to the positions in which they can become joins.
//!
//! Only subqueries in projections, aggregations and filters are decorrelated. One in ORDER BY, OVER
//! or ON becomes a column of the input, or a filter above an inner join.
//!
//! ```text
//! Sort: (SELECT …)          Sort: v
//!   input             =>      Projection: *, (SELECT …) AS v
//!                               input
//! ```

use std::collections::BTreeSet;
use std::sync::Arc;

use datafusion::common::tree_node::{Transformed, TreeNodeRecursion};
use datafusion::common::{Column, JoinType, Result};
use datafusion::logical_expr::expr::{Exists, InSubquery, SetComparison};
use datafusion::logical_expr::expr_rewriter::NamePreserver;
use datafusion::logical_expr::utils::{conjunction, split_conjunction_owned};
use datafusion::logical_expr::{
    BinaryExpr, Expr, Filter, LogicalPlan, Operator, Projection, ident, lit,
};
use rainstorm_binder::inspect::internal_name;
use rainstorm_binder::inspect::references::free_columns;
use rainstorm_binder::normalize::nondeterministic::nondeterministic_calls;
use rainstorm_binder::walk::{any_expression, is_subquery};
use rainstorm_core::traverse::{Traverse as _, TraversePlan as _};
use rainstorm_parser::visit::Rewrite;

use super::outer_join;

/// Applies the rewrite to one node. A volatile operand of IN, ANY or ALL becomes a column too,
/// because a join would evaluate it more than once per row, or once for all rows.
pub(crate) fn extract_subqueries(plan: LogicalPlan) -> Result<Transformed<LogicalPlan>> {
    let found = any_expression(&plan, |expr| {
        Ok(has_subquery(expr)
            || is_random_sort_key(&plan, expr)
            || (matches!(plan, LogicalPlan::Join(_)) && !nondeterministic_calls(expr).is_empty()))
    })?;
    match plan {
        _ if !found => Ok(Transformed::no(plan)),
        LogicalPlan::Join(mut join) if join.join_type == JoinType::Inner => {
            let conditions = join.filter.take().into_iter().flat_map(split_conjunction_owned);
            let (above, own): (Vec<_>, Vec<_>) = conditions.partition(must_filter_above);
            join.filter = conjunction(own);
            let filter = Filter::try_new(
                conjunction(above).unwrap_or(lit(true)),
                Arc::new(LogicalPlan::Join(join)),
            )?;
            Ok(Transformed::yes(with_columns(LogicalPlan::Filter(filter))?.data))
        }
        LogicalPlan::Join(ref join)
            if let Some(paired) = outer_join::decorrelate_outer_join(join)? =>
        {
            Ok(Transformed::yes(paired))
        }
        plan => with_columns(plan),
    }
}

fn with_columns(plan: LogicalPlan) -> Result<Transformed<LogicalPlan>> {
    let moves =
        matches!(plan, LogicalPlan::Sort(_) | LogicalPlan::Window(_) | LogicalPlan::Join(_));
    let mut inputs: Vec<LogicalPlan> = plan.inputs().into_iter().cloned().collect();
    let (schema, preserver) = (Arc::clone(plan.schema()), NamePreserver::new(&plan));
    let mut random = plan.expressions();
    random.retain(|expr| is_random_sort_key(&plan, expr));
    let rewritten = plan.replace_expressions(|expr| {
        let name = preserver.save(&expr);
        let rewritten = expr.rewrite_up(|mut part| {
            let mut changed = false;
            if let Expr::InSubquery(InSubquery { expr, .. })
            | Expr::SetComparison(SetComparison { expr, .. }) = &mut part
                && expr.is_volatile()
            {
                changed |= select(expr, &mut inputs)?;
            }
            changed |= moves
                && (is_subquery(&part) || random.contains(&part))
                && select(&mut part, &mut inputs)?;
            Ok(Transformed::new_transformed(part, changed))
        })?;
        Ok(rewritten.update_data(|expr| name.restore(expr)))
    })?;
    if !rewritten.transformed {
        return Ok(rewritten);
    }
    let plan = rewritten
        .data
        .map_children(|_| Ok(Transformed::yes(inputs.remove(0))))?
        .data
        .recompute_schema()?;
    Ok(Transformed::yes(LogicalPlan::Projection(Projection::new_from_schema(
        Arc::new(plan),
        schema,
    ))))
}

/// Appends a value as a column to the input that has all its columns. Returns whether there is such
/// an input.
fn select(value: &mut Expr, inputs: &mut [LogicalPlan]) -> Result<bool> {
    let mut needed = columns_of(value);
    // The others belong to enclosing queries, and any input can read them.
    needed.retain(|column| inputs.iter().any(|input| input.schema().has_column(column)));
    let schemas: Vec<_> = inputs.iter().map(|input| input.schema().as_ref()).collect();
    let width: usize = schemas.iter().map(|schema| schema.fields().len()).sum();
    let name = internal_name(format!("value {width}"), &schemas);
    let has_all = |input: &&mut LogicalPlan| needed.iter().all(|it| input.schema().has_column(it));
    let Some(input) = inputs.iter_mut().find(has_all) else { return Ok(false) };
    let value = std::mem::replace(value, ident(&name)).alias(name);
    let columns = input.schema().iter().map(Expr::from).chain([value]).collect();
    *input =
        LogicalPlan::Projection(Projection::try_new(columns, Arc::new(std::mem::take(input)))?);
    Ok(true)
}

/// Returns the distinct columns that an expression reads, including the outer references of its
/// subqueries.
pub(crate) fn columns_of(value: &Expr) -> Vec<Column> {
    let mut columns = BTreeSet::new();
    // The visitor does not fail.
    let _ = value.apply(|part| {
        match part {
            Expr::Column(column) => _ = columns.insert(column.clone()),
            Expr::Exists(Exists { subquery, .. })
            | Expr::InSubquery(InSubquery { subquery, .. })
            | Expr::SetComparison(SetComparison { subquery, .. })
            | Expr::ScalarSubquery(subquery) => columns.extend(free_columns(&subquery.subquery)),
            _ => {}
        }
        Ok(TreeNodeRecursion::Continue)
    });
    columns.into_iter().collect()
}

/// Returns whether a sort key is random and reads no column. The rows might otherwise be left
/// without any column.
fn is_random_sort_key(plan: &LogicalPlan, expr: &Expr) -> bool {
    matches!(plan, LogicalPlan::Sort(_)) && expr.is_volatile() && !expr.any_column_refs()
}

/// Returns whether a predicate of an inner join must become a filter above it. An equality can be a
/// join key, and is never duplicated.
fn must_filter_above(condition: &Expr) -> bool {
    let is_equality = matches!(condition, Expr::BinaryExpr(BinaryExpr { op: Operator::Eq, .. }));
    has_subquery(condition) || !(is_equality || nondeterministic_calls(condition).is_empty())
}

fn has_subquery(expr: &Expr) -> bool {
    expr.exists(|part| Ok(is_subquery(part))).unwrap_or(false)
}
