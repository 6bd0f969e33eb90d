//! Groups `jsonb` by its value, so that 1.0 and 1 are one group, and a `char` without regard to its padding.
//!
//! Only name resolution knows which strings are `jsonb`. It adds their keys to GROUP BY, and this
//! rule removes the texts. A group shows the least of its texts:
//!
//! ```text
//! SELECT j … GROUP BY j, postgres_jsonb_key(j)  =>  SELECT MIN(j) … GROUP BY postgres_jsonb_key(j)
//! ```
//!
//! A later row can change that text, but DISTINCT over an append-only stream must emit each row once.
//! There, a group shows its value without the zeros at the end of its numbers.

use std::sync::Arc;

use datafusion::common::tree_node::Transformed;
use datafusion::error::Result;
use datafusion::execution::FunctionRegistry;
use datafusion::logical_expr::{Aggregate, Expr, ExprSchemable, LogicalPlan, Projection, ident};
use rainstorm_catalog::CatalogTable;
use rainstorm_functions::Registry;
use rainstorm_functions::postgres::{JSONB_KEY, JSONB_TRIMMED};
use rainstorm_functions::values::TRIMMED;

use crate::execution::Engine;
use crate::inspect::{describe, internal_name};
use crate::stream::unaliased;
use crate::walk::any_node;

/// Replaces the grouping expressions whose `jsonb` keys are grouped too.
///
/// # Errors
/// If the registry lacks a function, or a table's options are invalid.
pub fn group_jsonb_by_value(
    plan: LogicalPlan,
    engine: Engine,
    functions: &Registry,
) -> Result<Transformed<LogicalPlan>> {
    let LogicalPlan::Aggregate(aggregate) = &plan else { return Ok(Transformed::no(plan)) };
    let Aggregate { input, group_expr, aggr_expr, schema, .. } = aggregate;
    let is_keyed_by =
        |function: &str, text: &Expr| group_expr.iter().any(|key| is_key_of(function, key, text));
    let has_key = |text: &Expr| is_keyed_by(JSONB_KEY, text) || is_keyed_by(TRIMMED, text);
    if !group_expr.iter().any(has_key) {
        return Ok(Transformed::no(plan));
    }
    let emits_once = engine == Engine::Streaming && aggr_expr.is_empty() && only_appends(input)?;
    let (mut groups, mut calls) = (Vec::new(), aggr_expr.clone());
    let mut shown: Vec<_> = schema.iter().map(Expr::from).collect();
    for (index, group) in group_expr.iter().enumerate() {
        if !has_key(group) {
            groups.push(group.clone());
            continue;
        }
        let name = internal_name(format!("__jsonb_{index}"), &[schema, input.schema()]);
        let text = unaliased(group).clone();
        if emits_once && text.get_type(input.schema())?.is_string() {
            let shown = if is_keyed_by(JSONB_KEY, group) { JSONB_TRIMMED } else { TRIMMED };
            groups.push(functions.udf(shown)?.call(vec![text]).alias(&name));
        } else {
            calls.push(functions.udaf("min")?.call(vec![text]).alias(&name));
        }
        let (qualifier, field) = schema.qualified_field(index);
        shown[index] = ident(name).alias_qualified(qualifier.cloned(), field.name());
    }
    let grouped = LogicalPlan::Aggregate(Aggregate::try_new(Arc::clone(input), groups, calls)?);
    Ok(Transformed::yes(LogicalPlan::Projection(Projection::try_new(shown, Arc::new(grouped))?)))
}

fn is_key_of(function: &str, key: &Expr, text: &Expr) -> bool {
    matches!(unaliased(key), Expr::ScalarFunction(call)
        if call.name() == function && call.args.first().map(unaliased) == Some(unaliased(text)))
}

/// Returns whether a plan reads an unbounded table, and no table that retracts rows.
fn only_appends(plan: &LogicalPlan) -> Result<bool> {
    let table_of = |node: &LogicalPlan| match node {
        LogicalPlan::TableScan(scan) => CatalogTable::definition_of(&scan.source).cloned(),
        _ => None,
    };
    let is_unbounded = |node: &LogicalPlan| {
        table_of(node).map_or(Ok(false), |table| Ok(!describe(&table)?.bounded))
    };
    let retracts =
        |node: &LogicalPlan| Ok(table_of(node).is_some_and(|table| table.emits_changes()));
    Ok(any_node(plan, is_unbounded)? && !any_node(plan, retracts)?)
}
