//! Keeps a correlated subquery from failing on rows that no outer row reads.
//!
//! A subquery whose predicates are pulled up is computed over all its rows before the join. If that can fail,
//! it gets a [dependent join](super::dependent) instead, which first finds the rows of the outer values.

use std::sync::Arc;

use datafusion::common::tree_node::Transformed;
use datafusion::common::{DFSchema, JoinType};
use datafusion::error::Result;
use datafusion::logical_expr::expr_rewriter::NamePreserver;
use datafusion::logical_expr::utils::{conjunction, merge_schema, split_conjunction};
use datafusion::logical_expr::{Expr, Filter, Join, LogicalPlan, Projection, when};
use rainstorm_binder::inspect::references::{is_dependent, is_lateral};
use rainstorm_binder::inspect::{describe, node_can_fail};
use rainstorm_binder::stream::{Sealed, node_of};
use rainstorm_binder::walk::{any_expression, any_node, is_subquery, parts_of};
use rainstorm_catalog::CatalogTable;
use rainstorm_core::connector::is_read_once;
use rainstorm_core::traverse::Traverse as _;

/// Returns whether a subquery can fail on its own rows, and a dependent join can prevent that.
pub(super) fn needs_outer_values(query: &LogicalPlan, outer: &LogicalPlan) -> Result<bool> {
    Ok(fails_above_correlation(query)? && is_stored(query)? && is_stored(outer)?)
}

/// Returns whether a node can fail at or above a correlated predicate. A join spares no node below those.
fn fails_above_correlation(node: &LogicalPlan) -> Result<bool> {
    if !is_dependent(node) {
        return Ok(false);
    }
    let schema = merge_schema(&node.inputs());
    let mut fails = any_expression(node, |expr| Ok(fails_on_rows(expr, &schema)))?;
    for input in node.inputs() {
        fails = fails || fails_above_correlation(input)?;
    }
    Ok(fails)
}

/// Returns whether an expression can fail on the values of a column.
fn fails_on_rows(expr: &Expr, schema: &DFSchema) -> bool {
    parts_of(expr).into_iter().any(|part| part.any_column_refs() && node_can_fail(part, schema))
}

/// Returns whether a plan has no time attributes, which a dependent join would lose, and reads only rows that
/// can be read again.
fn is_stored(plan: &LogicalPlan) -> Result<bool> {
    let is_other = |node: &LogicalPlan| match node {
        LogicalPlan::TableScan(scan) => {
            let Some(table) = CatalogTable::definition_of(&scan.source) else { return Ok(true) };
            let is_file = table.options.contains_key("path")
                && describe(table)?.bounded
                && !is_read_once(&table.connector, &table.options);
            Ok(table.scan_mark().is_none() && !is_file)
        }
        LogicalPlan::Extension(_) => match node_of(node) {
            Some(Sealed { plan }) => Ok(!is_stored(plan)?),
            None => Ok(true),
        },
        _ => Ok(false),
    };
    Ok(!any_node(plan, is_other)?)
}

/// Copies the conditions of a filter to the left side of a LATERAL join below it, if the right side can fail.
pub(super) fn filter_outer_rows(filter: &Filter) -> Result<Option<LogicalPlan>> {
    let LogicalPlan::Join(join) = &*filter.input else { return Ok(None) };
    let is_of_left = |test: &&Expr| {
        !test.is_volatile()
            && !test.contains_outer()
            && !parts_of(test).into_iter().any(is_subquery)
            && test.column_refs().iter().all(|column| join.left.schema().has_column(column))
    };
    let tests =
        conjunction(split_conjunction(&filter.predicate).into_iter().filter(is_of_left).cloned());
    let is_meant = is_lateral(join)
        && matches!(join.join_type, JoinType::Inner | JoinType::Left)
        && needs_outer_values(&join.right, &join.left)?;
    let Some(tests) = tests.filter(|_| is_meant) else { return Ok(None) };
    let left = Arc::new(LogicalPlan::Filter(Filter::try_new(tests, Arc::clone(&join.left))?));
    let joined = Arc::new(LogicalPlan::Join(Join { left, ..join.clone() }));
    Ok(Some(LogicalPlan::Filter(Filter::try_new(filter.predicate.clone(), joined)?)))
}

/// Makes the fallible expressions at a correlated filter depend on it, so that pushdown leaves them above the join.
///
/// ```text
/// k = outer.k AND CAST(v AS INT) > 0  =>  k = outer.k AND CASE WHEN k = outer.k THEN CAST(v AS INT) > 0 END
/// ```
pub(super) fn guard_expressions(query: &LogicalPlan) -> Result<LogicalPlan> {
    let guarded = query.clone().transform_down(|node| {
        let guarded = match &node {
            LogicalPlan::Filter(filter) => guard_filter(filter)?,
            LogicalPlan::Projection(select) => guard_projection(select)?,
            _ => None,
        };
        Ok(guarded.map_or(Transformed::no(node), Transformed::yes))
    })?;
    Ok(guarded.data)
}

/// Returns the conditions of a filter that read outer values.
fn correlation_of(filter: &Filter) -> Option<Expr> {
    let tests = split_conjunction(&filter.predicate).into_iter();
    conjunction(tests.filter(|test| test.contains_outer() && !test.is_volatile()).cloned())
}

fn guard_filter(filter: &Filter) -> Result<Option<LogicalPlan>> {
    let (fallible, others): (Vec<_>, Vec<_>) = split_conjunction(&filter.predicate)
        .into_iter()
        .cloned()
        .partition(|test| !test.contains_outer() && fails_on_rows(test, filter.input.schema()));
    let Some((guard, fallible)) = correlation_of(filter).zip(conjunction(fallible)) else {
        return Ok(None);
    };
    let last = when(guard, fallible).end()?;
    let predicate = others.into_iter().rfold(last, |later, test| test.and(later));
    Ok(Some(LogicalPlan::Filter(Filter::try_new(predicate, Arc::clone(&filter.input))?)))
}

/// Guards the selected values, which a condition of the enclosing query may read.
fn guard_projection(select: &Projection) -> Result<Option<LogicalPlan>> {
    let LogicalPlan::Filter(filter) = &*select.input else { return Ok(None) };
    let Some(guard) = correlation_of(filter) else { return Ok(None) };
    let names = NamePreserver::new_for_projection();
    let mut exprs = select.expr.clone();
    for expr in exprs.iter_mut().filter(|expr| fails_on_rows(expr, filter.input.schema())) {
        let name = names.save(expr);
        *expr = name.restore(when(guard.clone(), std::mem::take(expr).unalias()).end()?);
    }
    Ok(Some(LogicalPlan::Projection(Projection::try_new(exprs, Arc::clone(&select.input))?)))
}
