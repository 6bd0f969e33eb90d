//! Turns the correlated subqueries that DataFusion cannot decorrelate into joins: a LATERAL one with
//! a LIMIT, and a scalar one that may have no row.

use std::sync::Arc;

use datafusion::common::tree_node::Transformed;
use datafusion::common::{JoinType, TableReference};
use datafusion::error::Result;
use datafusion::execution::FunctionRegistry;
use datafusion::logical_expr::{Expr, Join, LogicalPlan, LogicalPlanBuilder, ident};
use rainstorm_binder::inspect::internal_name;
use rainstorm_binder::stream::conjuncts;
use rainstorm_binder::walk::with_parts_joined;
use rainstorm_core::semantics::SemanticsVersion;
use rainstorm_functions::Registry;

use super::correlation::{Decorrelated, correlated_nodes, count_of, decorrelate};
use super::scalar::{ROWS, is_global_aggregate};

/// Applies both rewrites to one node.
///
/// # Errors
/// If such a subquery has a part that cannot be decorrelated.
pub(crate) fn join_by_key(
    plan: LogicalPlan,
    version: SemanticsVersion,
    functions: &Registry,
) -> Result<Transformed<LogicalPlan>> {
    if let LogicalPlan::Join(join) = &plan {
        return Ok(lateral(join, functions)?.map_or(Transformed::no(plan), Transformed::yes));
    }
    with_parts_joined(plan, &|part, input| match part {
        Expr::ScalarSubquery(query)
            if !query.outer_ref_columns.is_empty()
                && query.subquery.schema().fields().len() == 1
                && takes_scalar(&query.subquery, version)? =>
        {
            scalar(&query.subquery, input, functions).map(Some)
        }
        _ => Ok(None),
    })
}

fn is_limit(node: &LogicalPlan) -> bool {
    matches!(node, LogicalPlan::Limit(_))
}

/// Returns the alias and the query of a LATERAL right side that has no aliases for its columns.
pub(super) fn lateral_query(join: &Join) -> Option<(Option<&TableReference>, &LogicalPlan)> {
    let (alias, right) = match &*join.right {
        LogicalPlan::SubqueryAlias(it) => (Some(&it.alias), &*it.input),
        right => (None, right),
    };
    let LogicalPlan::Subquery(query) = right else { return None };
    Some((alias, &query.subquery))
}

/// Returns whether a LATERAL subquery is joined here, and not by DataFusion.
pub(super) fn takes_lateral(query: &LogicalPlan) -> bool {
    correlated_nodes(query).is_ok_and(|(nodes, _)| nodes.into_iter().any(is_limit))
}

fn lateral(join: &Join, functions: &Registry) -> Result<Option<LogicalPlan>> {
    let Some((alias, query)) = lateral_query(join) else { return Ok(None) };
    if !matches!(join.join_type, JoinType::Inner | JoinType::Left) || !takes_lateral(query) {
        return Ok(None);
    }
    let Decorrelated { rows, on, .. } = decorrelate(query, &join.left, functions)?;
    let rows = alias.into_iter().try_fold(rows, |rows, alias| rows.alias(alias.clone()))?;
    let left = LogicalPlanBuilder::from(Arc::clone(&join.left));
    let joined = left.join_on(rows.build()?, join.join_type, [on, conjuncts(join)].concat())?;
    joined.project(join.schema.iter().map(Expr::from))?.build().map(Some)
}

/// Returns whether a correlated scalar subquery is joined here, and not by DataFusion.
pub(super) fn takes_scalar(query: &LogicalPlan, version: SemanticsVersion) -> Result<bool> {
    if version >= SemanticsVersion::V3 {
        // DataFusion assumes that the value is not NULL if the subquery's column never is.
        return Ok(!is_global_aggregate(query));
    }
    let (nodes, base) = correlated_nodes(query)?;
    let aggregates = |keys: fn(usize) -> bool| {
        nodes
            .iter()
            .any(|node| matches!(node, LogicalPlan::Aggregate(it) if keys(it.group_expr.len())))
    };
    let is_one_row = aggregates(|keys| keys == 0) || base.max_rows().is_some_and(|rows| rows <= 1);
    Ok(!is_one_row && (!aggregates(|_| true) || nodes.iter().copied().any(is_limit)))
}

fn scalar(
    query: &LogicalPlan,
    input: &Arc<LogicalPlan>,
    functions: &Registry,
) -> Result<(Expr, LogicalPlan)> {
    let decorrelated = decorrelate(query, input, functions)?;
    let limit = correlated_nodes(query)?.0.into_iter().find_map(|node| match node {
        LogicalPlan::Limit(limit) => Some(limit.fetch.as_deref()),
        _ => None,
    });
    let is_single = count_of(limit.flatten())?.is_some_and(|count| count <= 1);
    joined_value(decorrelated, is_single, input, functions)
}

/// Returns the value of a scalar subquery, and the input with the column that it reads. `is_single`
/// says that no key can have two rows.
pub(super) fn joined_value(
    Decorrelated { mut rows, keys, on }: Decorrelated,
    is_single: bool,
    input: &Arc<LogicalPlan>,
    functions: &Registry,
) -> Result<(Expr, LogicalPlan)> {
    let name =
        internal_name(format!("{ROWS} {}", input.schema().fields().len()), &[input.schema()]);
    let (value, keys) = (Expr::from(rows.schema().qualified_field(0)), keys.iter().map(ident));
    let mut result = ident(&name);
    if is_single {
        rows = rows.project(keys.chain([value.alias(&name)]))?;
    } else {
        // The rows are counted after the join, so that a key which no row asks for is no error.
        rows =
            rows.aggregate(keys, [functions.udaf("array_agg")?.call(vec![value]).alias(&name)])?;
        result = functions.udf("element")?.call(vec![result]);
    }
    let joined =
        LogicalPlanBuilder::from(Arc::clone(input)).join_on(rows.build()?, JoinType::Left, on)?;
    Ok((result, joined.build()?))
}
