//! Chooses the joins of a view that look up shared indexes instead of storing rows, and marks their scans.
//!
//! ```text
//! Aggregate                            Aggregate
//!   Join: o.customer = c.id              Join: o.customer = c.id
//!     Join: i.order_id = o.id              Join: i.order_id = o.id
//!       items i                  =>          items i, an input of delta join 0
//!       orders o                             orders o, an input of delta join 0
//!     an http table c                      an http table c
//! ```

use std::sync::Arc;

use datafusion::common::tree_node::Transformed;
use datafusion::common::{DFSchema, NullEquality};
use datafusion::error::Result;
use datafusion::logical_expr::{Expr, ExprSchemable as _, Join, LogicalPlan, TableScan};
use rainstorm_binder::infer::{DELTA_JOINS, choose};
use rainstorm_binder::inspect::can_fail;
use rainstorm_binder::stream::{
    Derived, JoinMethod, Results, TemporalJoin, column_of, derive, is_lookup, node_of, unaliased,
};
use rainstorm_binder::walk::is_subquery;
use rainstorm_catalog::{CatalogTable, TableDefinition};
use rainstorm_core::connector::ORDER_COLUMNS;
use rainstorm_core::connector::timeline::{DeltaInput, Following, Reads};
use rainstorm_core::traverse::Traverse as _;
use rainstorm_parser::visit::Rewrite as _;

use super::{has_ttl_hint, stored};

/// Marks the scans of each largest tree of joins that needs no state.
///
/// # Errors
/// If the plan refers to a missing column.
pub(crate) fn with_delta_joins(plan: LogicalPlan, results: Results) -> Result<LogicalPlan> {
    if has_ttl_hint(&plan)? {
        return Ok(plan);
    }
    let marked = marked(&derive(&plan, results)?, &mut 0)?;
    let [subject, value] = DELTA_JOINS;
    let is_chosen = marked.transformed && choose(subject, &|| Some(value.to_owned())).is_some();
    Ok(if is_chosen { marked.data } else { plan })
}

/// Returns whether a join is a part of a delta join.
pub(crate) fn is_delta_join(plan: &LogicalPlan) -> bool {
    fn mark(plan: &LogicalPlan) -> Option<DeltaInput> {
        if let LogicalPlan::TableScan(scan) = plan {
            return DeltaInput::of(&CatalogTable::definition_of(&scan.source)?.options);
        }
        let marks: Vec<_> = plan.inputs().into_iter().map(mark).collect();
        marks.iter().all(|mark| *mark == marks[0]).then(|| *marks.first()?)?
    }
    mark(plan).is_some()
}

/// `count` is the number of delta joins so far.
fn marked(node: &Derived<'_>, count: &mut usize) -> Result<Transformed<LogicalPlan>> {
    let plan = node.plan.clone();
    if let LogicalPlan::Join(join) = node.plan
        && needs_no_state(node)
        && !stored::is_chosen(join, node)
    {
        let mark = DeltaInput { join: std::mem::replace(count, *count + 1) };
        return plan.rewrite_up(|plan| Ok(with_mark(plan, mark)));
    }
    // The table of a join by time reports its progress through its sources.
    let has_table = matches!(&plan, LogicalPlan::Join(join) if is_lookup(join))
        || node_of::<TemporalJoin>(&plan).is_some();
    let mut inputs = node.inputs.iter().take(if has_table { 1 } else { usize::MAX });
    plan.map_children(|plan| match inputs.next() {
        Some(input) => marked(input, count),
        None => Ok(Transformed::no(plan)),
    })
}

fn with_mark(plan: LogicalPlan, mark: DeltaInput) -> Transformed<LogicalPlan> {
    let LogicalPlan::TableScan(scan) = &plan else { return Transformed::no(plan) };
    let Some(table) = CatalogTable::definition_of(&scan.source) else {
        return Transformed::no(plan);
    };
    let mut table = TableDefinition::clone(table);
    mark.add_to(&mut table.options);
    let source = Arc::new(CatalogTable::new(Arc::new(table)));
    Transformed::yes(LogicalPlan::TableScan(TableScan { source, ..scan.clone() }))
}

/// Returns whether the rows of a node can be computed again at any time from managed relations.
fn needs_no_state(node: &Derived<'_>) -> bool {
    let is_pure = match (node.plan, node.inputs.as_slice()) {
        (LogicalPlan::TableScan(scan), _) => is_indexed(scan),
        (LogicalPlan::SubqueryAlias(_), _) => true,
        (LogicalPlan::Filter(filter), _) => is_total(&filter.predicate, filter.input.schema()),
        (LogicalPlan::Projection(select), _) => {
            select.expr.iter().all(|expr| is_total(expr, select.input.schema()))
        }
        (LogicalPlan::Join(join), [left, right]) => is_by_stored_keys(join, left, right),
        _ => false,
    };
    is_pure && node.inputs.iter().all(needs_no_state)
}

fn is_indexed(scan: &TableScan) -> bool {
    CatalogTable::definition_of(&scan.source).is_some_and(|table| {
        let reads = table.scan_mark().map(|mark| mark.reads);
        let mut columns = table.physical_columns();
        matches!(reads, Some(Reads::Ticks(Following::Insertions | Following::Changes)))
            && !columns.any(|column| ORDER_COLUMNS.contains(&column.name.as_str()))
            && !table.checks_unused_fields()
    })
}

/// Returns whether an expression has a value for every row, and always the same.
fn is_total(expr: &Expr, schema: &DFSchema) -> bool {
    !expr.is_volatile()
        && !can_fail(expr, schema)
        && !expr.exists(|part| Ok(is_subquery(part))).unwrap_or(true)
}

/// Returns whether a join is a regular one whose keys an index can have.
fn is_by_stored_keys(join: &Join, left: &Derived<'_>, right: &Derived<'_>) -> bool {
    let method = JoinMethod::of(join, &left.properties, &right.properties);
    let both = join.left.schema().join(join.right.schema());
    let is_total = |filter: &Expr| both.as_ref().is_ok_and(|both| is_total(filter, both));
    matches!(method, Ok(JoinMethod::Unbounded(None)))
        && join.null_equality == NullEquality::NullEqualsNothing
        && !join.on.is_empty()
        && join.on.iter().all(|(one, other)| is_stored(one, left) && is_stored(other, right))
        && join.filter.iter().all(is_total)
}

/// Returns whether an expression over a node is a column of a relation, or an integer column that is widened.
fn is_stored(expr: &Expr, node: &Derived<'_>) -> bool {
    let schema = node.plan.schema();
    if let Expr::Cast(cast) = unaliased(expr) {
        let to = cast.field.data_type();
        return cast.expr.get_type(schema).is_ok_and(|from| from.is_integer())
            && (to.is_integer() || to.is_decimal())
            && !can_fail(expr, schema)
            && is_stored(&cast.expr, node);
    }
    column_of(unaliased(expr), schema).is_some_and(|column| is_stored_column(column, node))
}

fn is_stored_column(column: usize, node: &Derived<'_>) -> bool {
    match (node.plan, node.inputs.as_slice()) {
        (LogicalPlan::TableScan(scan), _) => {
            !scan.projected_schema.field(column).data_type().is_nested()
        }
        (LogicalPlan::Projection(select), [input]) => is_stored(&select.expr[column], input),
        (LogicalPlan::Join(join), inputs) => {
            let column = join.schema.qualified_field(column).into();
            inputs.iter().any(|input| {
                let position = input.plan.schema().maybe_index_of_column(&column);
                position.is_some_and(|position| is_stored_column(position, input))
            })
        }
        (LogicalPlan::Filter(_) | LogicalPlan::SubqueryAlias(_), [input]) => {
            is_stored_column(column, input)
        }
        _ => false,
    }
}
