//! Turns uncorrelated scalar subqueries into joins, so that a stream's rows are updated when the
//! value changes.
//!
//! ```text
//! Filter: a > (SELECT MAX(b) FROM t)          Filter: a > m
//!   input                               =>      Join: true
//!                                                 input
//!                                                 Aggregate: MAX(b) AS m
//! ```

use std::sync::Arc;

use datafusion::common::tree_node::Transformed;
use datafusion::common::{Column, JoinType};
use datafusion::error::Result;
use datafusion::execution::FunctionRegistry;
use datafusion::logical_expr::{Aggregate, Expr, LogicalPlan, LogicalPlanBuilder, lit};
use rainstorm_binder::execution::Engine;
use rainstorm_binder::inspect::internal_name;
use rainstorm_binder::stream::{Sealed, node_of};
use rainstorm_binder::walk::with_parts_joined;
use rainstorm_functions::Registry;

pub(super) const ROWS: &str = "rows of a subquery";

/// Applies the rewrite to one node. DataFusion's own rule handles correlated scalar subqueries.
pub(crate) fn join_scalar_subqueries(
    plan: LogicalPlan,
    functions: &Registry,
) -> Result<Transformed<LogicalPlan>> {
    with_parts_joined(plan, &|part, input| match part {
        Expr::ScalarSubquery(query)
            if query.outer_ref_columns.is_empty()
                && query.subquery.schema().fields().len() == 1 =>
        {
            joined(input, &query.subquery, functions).map(Some)
        }
        _ => Ok(None),
    })
}

/// Makes the value of each uncorrelated scalar subquery in a node nullable, if the subquery may have
/// no row. DataFusion gives the value the nullability of the subquery's column, and would simplify
/// `(SELECT 1 … WHERE FALSE) IS NULL` to false.
/// See <https://github.com/apache/datafusion/issues/24513>.
pub(crate) fn allow_missing_rows(
    plan: LogicalPlan,
    engine: Engine,
    functions: &Registry,
) -> Result<Transformed<LogicalPlan>> {
    with_parts_joined(plan, &|part, input| {
        let Expr::ScalarSubquery(query) = part else { return Ok(None) };
        let (rows, schema) = (&query.subquery, query.subquery.schema());
        if !query.outer_ref_columns.is_empty()
            || schema.fields().len() != 1
            || is_global_aggregate(rows)
        {
            return Ok(None);
        }
        match engine {
            Engine::Batch => {
                let one_row = LogicalPlanBuilder::empty(true);
                let padded = one_row.join_on(rows.as_ref().clone(), JoinType::Left, [lit(true)])?;
                let value = Expr::ScalarSubquery(query.with_plan(Arc::new(padded.build()?)));
                Ok(Some((value, input.as_ref().clone())))
            }
            // It is joined before any rule could find that its column is never NULL.
            Engine::Streaming if schema.field(0).is_nullable() => Ok(None),
            Engine::Streaming => joined(input, rows, functions).map(Some),
        }
    })
}

fn joined(
    input: &Arc<LogicalPlan>,
    query: &Arc<LogicalPlan>,
    functions: &Registry,
) -> Result<(Expr, LogicalPlan)> {
    let only_column = |rows: &LogicalPlanBuilder| Expr::from(rows.schema().qualified_field(0));
    let mut rows = LogicalPlanBuilder::from(Arc::clone(query));
    let mut value = only_column(&rows);
    if !is_global_aggregate(query) {
        // An aggregate emits only the net rows at each flush, and hides intermediate replacements.
        let all = functions.udaf("array_agg")?.call(vec![value]).alias(ROWS);
        rows = rows.aggregate(Vec::<Expr>::new(), [all])?;
        value = functions.udf("element")?.call(vec![only_column(&rows)]);
    }
    let name =
        internal_name(format!("subquery {}", input.schema().fields().len()), &[input.schema()]);
    let rows = rows.project([value.alias(&name)])?.build()?;
    // Wait for a global aggregate: padding with NULL would emit a value that it never has.
    let join_type = if is_global_aggregate(query) { JoinType::Inner } else { JoinType::Left };
    let joined =
        LogicalPlanBuilder::from(Arc::clone(input)).join_on(rows, join_type, [lit(true)])?;
    Ok((Expr::Column(Column::new_unqualified(name)), joined.build()?))
}

/// Returns whether an aggregation collects the rows of a scalar subquery, which may return at most
/// one.
pub(crate) fn collects_scalar_subquery(aggregate: &Aggregate) -> bool {
    // Only a key can have a name that a user chose.
    aggregate.group_expr.is_empty() && aggregate.schema.has_column_with_unqualified_name(ROWS)
}

/// Returns whether a query aggregates all rows into one.
pub(super) fn is_global_aggregate(query: &LogicalPlan) -> bool {
    match query {
        LogicalPlan::Projection(node) => is_global_aggregate(&node.input),
        LogicalPlan::SubqueryAlias(node) => is_global_aggregate(&node.input),
        LogicalPlan::Aggregate(node) => node.group_expr.is_empty(),
        other => node_of(other).is_some_and(|Sealed { plan }| is_global_aggregate(plan)),
    }
}
