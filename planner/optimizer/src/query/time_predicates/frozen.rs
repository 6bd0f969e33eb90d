//! Finds the columns that keep the time at which their row arrived.

use datafusion::logical_expr::{Expr, LogicalPlan};
use rainstorm_binder::walk::parts_of;

use super::comparisons::is_time_call;

/// Returns for each column of a plan whether it is computed from a current time that does not advance.
pub(in crate::query) fn frozen_columns(plan: &LogicalPlan) -> Vec<bool> {
    let inputs = plan.inputs();
    let below: Vec<_> = inputs.iter().map(|input| frozen_columns(input)).collect();
    let is_frozen = |expr: &Expr| {
        parts_of(expr).into_iter().any(|part| match part {
            Expr::Column(column) => inputs.iter().zip(&below).any(|(input, frozen)| {
                input.schema().maybe_index_of_column(column).is_some_and(|index| frozen[index])
            }),
            Expr::ScalarSubquery(query) => frozen_columns(&query.subquery).contains(&true),
            other => is_time_call(other),
        })
    };
    let of_column = |(index, column)| match plan {
        LogicalPlan::Projection(select) => select.expr.get(index).is_some_and(is_frozen),
        LogicalPlan::Values(values) => values.values.iter().any(|row| is_frozen(&row[index])),
        LogicalPlan::SubqueryAlias(_) | LogicalPlan::Union(_) | LogicalPlan::Unnest(_) => {
            below.iter().any(|frozen| frozen.get(index) == Some(&true))
        }
        // Aggregates and window functions name a column by its expression.
        _ => {
            let column = Expr::Column(column);
            let computes =
                |expr: &&Expr| expr.schema_name().to_string() == column.schema_name().to_string();
            is_frozen(&column) || plan.expressions().iter().find(computes).is_some_and(is_frozen)
        }
    };
    plan.schema().columns().into_iter().enumerate().map(of_column).collect()
}
