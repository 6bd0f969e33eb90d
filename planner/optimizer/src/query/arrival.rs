//! The order in which batch mode passes rows to aggregates that depend on it.
//!
//! `LAST_VALUE(v)` without ORDER BY means the row that a stream would receive last. DataFusion has
//! no such order: it reads files in parallel, and the rows of a changelog come out of a hash table
//! or a sort. So the rows of a changelog carry the position of their line to the aggregate:
//!
//! ```text
//! Aggregate: LAST_VALUE(v)               Aggregate: LAST_VALUE(v ORDER BY position)
//!   rows of the changelog         =>       rows of the changelog, with position
//! ```
//!
//! Any other query with such an aggregate runs in one partition, which reads files in order.

use std::sync::Arc;

use datafusion::common::tree_node::{Transformed, TreeNodeRecursion};
use datafusion::error::Result;
use datafusion::functions_aggregate::sum::sum_udaf;
use datafusion::logical_expr::expr::{AggregateFunction, WindowFunction};
use datafusion::logical_expr::{
    Aggregate, Expr, ExprFunctionExt, LogicalPlan, LogicalPlanBuilder, TableScan, WindowFrame,
    ident, lit,
};
use rainstorm_binder::bind::{Found, Position, counts_copies, schemas_of};
use rainstorm_binder::inspect::internal_name;
use rainstorm_binder::stream::{Pinned, node_of, unaliased};
use rainstorm_binder::walk::any_node;
use rainstorm_catalog::{CatalogTable, TableDefinition};
use rainstorm_core::connector::CHANGELOG_MODE;
use rainstorm_core::traverse::TraversePlan as _;
use rainstorm_parser::visit::Rewrite;

/// Aggregates whose result depends on the order of their input.
const ORDER_DEPENDENT: [&str; 5] =
    ["first_value", "last_value", "nth_value", "array_agg", "string_agg"];

/// The names of the internal columns, which no node of the plan has already.
struct Names {
    /// The position of a row's line.
    position: Position,
    weight: String,
    /// The net number of copies of the row.
    copies: String,
    /// The number of insertions of the row from this line on.
    later_copies: String,
}

impl Names {
    fn of(plan: &LogicalPlan) -> Self {
        let schemas = schemas_of(plan);
        let name = |name: &str| internal_name(name, &schemas);
        Self {
            position: Position::beside(&schemas),
            weight: name("weight of the line"),
            copies: name("copies that stand"),
            later_copies: name("copies from this line on"),
        }
    }
}

/// Orders the input of order-dependent aggregates over changelogs by the position of the lines.
pub(super) fn order_by_position(plan: LogicalPlan) -> Result<LogicalPlan> {
    let rewritten = plan.rewrite_up(|node| match &node {
        LogicalPlan::Aggregate(aggregate) if aggregate.aggr_expr.iter().any(needs_order) => {
            Ok(ordered(aggregate)?.map_or_else(|| Transformed::no(node), Transformed::yes))
        }
        _ => Ok(Transformed::no(node)),
    })?;
    Ok(rewritten.data)
}

/// Returns whether an aggregate of the plan depends on the order in which its input is read.
pub(super) fn depends_on_arrival(plan: &LogicalPlan) -> Result<bool> {
    any_node(plan, |node| {
        Ok(matches!(node, LogicalPlan::Aggregate(it) if it.aggr_expr.iter().any(needs_order)))
    })
}

/// Returns the names of the aggregates that [`order_by_position`] orders.
pub(super) fn calls_over_changelogs(plan: &LogicalPlan) -> Result<Vec<String>> {
    let mut names = Vec::new();
    plan.walk_with_subqueries(|node| {
        if let LogicalPlan::Aggregate(aggregate) = node
            && aggregate.aggr_expr.iter().any(needs_order)
            && with_position(&aggregate.input, &Names::of(node))?.is_some()
        {
            let calls = aggregate.aggr_expr.iter().filter(|expr| needs_order(expr));
            names.extend(calls.filter_map(call_of).map(|call| call.func.name().to_owned()));
        }
        Ok(TreeNodeRecursion::Continue)
    })?;
    Ok(names)
}

fn call_of(expr: &Expr) -> Option<&AggregateFunction> {
    match unaliased(expr) {
        Expr::AggregateFunction(call) => Some(call),
        _ => None,
    }
}

fn needs_order(expr: &Expr) -> bool {
    call_of(expr).is_some_and(|AggregateFunction { func, params }| {
        ORDER_DEPENDENT.contains(&func.name()) && params.order_by.is_empty() && !params.distinct
    })
}

/// Returns the aggregation with ORDER BY in its calls, if its rows come from a changelog.
fn ordered(aggregate: &Aggregate) -> Result<Option<LogicalPlan>> {
    let names = Names::of(&aggregate.input);
    let Some(input) = with_position(&aggregate.input, &names)? else { return Ok(None) };
    let position = names.position.columns_in(&input).into_iter().flatten();
    let order_by: Vec<_> = position.map(|column| column.sort(true, true)).collect();
    // DataFusion refuses two calls that each need the input sorted in their own way.
    let needs_sort = |call: &AggregateFunction| call.func.order_sensitivity().hard_requires();
    let mut calls = aggregate.aggr_expr.iter().filter_map(call_of);
    let is_sorted = calls.any(|call| needs_sort(call) && !call.params.order_by.is_empty());
    let with_order = |expr: &Expr| match call_of(expr) {
        Some(call) if needs_order(expr) && !(is_sorted && needs_sort(call)) => {
            let mut call = call.clone();
            call.params.order_by.clone_from(&order_by);
            Expr::AggregateFunction(call).alias(expr.qualified_name().1)
        }
        _ => expr.clone(),
    };
    let calls = aggregate.aggr_expr.iter().map(with_order).collect();
    let ordered = Aggregate::try_new(Arc::new(input), aggregate.group_expr.clone(), calls)?;
    Ok(Some(LogicalPlan::Aggregate(ordered)))
}

/// Returns the plan with the position columns added, if each of its rows comes from a line of a
/// changelog.
fn with_position(plan: &LogicalPlan, names: &Names) -> Result<Option<LogicalPlan>> {
    names.position.add_to(plan, &|node| {
        Ok(match node {
            LogicalPlan::TableScan(scan) => {
                let table = CatalogTable::definition_of(&scan.source).filter(|it| it.has_upserts());
                let lines = table.map(|_| names.position.add_to_scan(node.clone(), Vec::new()));
                Found::Break(lines.transpose()?)
            }
            LogicalPlan::Unnest(_) => Found::Break(standing_rows(node, names)?),
            LogicalPlan::Union(_) | LogicalPlan::Extension(_)
                if node_of::<Pinned>(node).is_none() =>
            {
                Found::Break(None)
            }
            _ => Found::Continue(()),
        })
    })
}

/// Replaces the plan that repeats each row of a changelog by the sum of its weights. A retraction
/// removes the oldest copy of its row, so the last insertions remain.
fn standing_rows(copies: &LogicalPlan, names: &Names) -> Result<Option<LogicalPlan>> {
    // Below the Unnest are a Projection, a Filter and the sum.
    let sum = std::iter::successors(Some(copies), |plan| plan.inputs().pop()).nth(3);
    let Some(LogicalPlan::Aggregate(sum)) = sum else { return Ok(None) };
    let (LogicalPlan::TableScan(scan), true) = (&*sum.input, counts_copies(sum)) else {
        return Ok(None);
    };
    let weight = sum.aggr_expr.first().and_then(call_of).and_then(|call| call.params.args.first());
    let (Some(weight), Some(table)) = (weight, CatalogTable::definition_of(&scan.source)) else {
        return Ok(None);
    };
    let lines = names
        .position
        .add_to_scan(ordered_scan(scan, table)?, vec![weight.clone().alias(&names.weight)])?;
    let row = &sum.group_expr;
    let total = Expr::from(WindowFunction::new(sum_udaf(), vec![ident(&names.weight)]));
    let newest_first = names.position.unqualified().map(|part| part.sort(false, false)).collect();
    // Each insertion weighs 1, so the running sum counts them.
    let later = total.clone().partition_by(row.clone()).order_by(newest_first);
    let later = later.window_frame(WindowFrame::new(Some(true))).build()?;
    LogicalPlanBuilder::from(lines)
        .window([total.partition_by(row.clone()).build()?.alias(&names.copies)])?
        .filter(ident(&names.weight).gt(lit(0_i64)))?
        .window([later.alias(&names.later_copies)])?
        .filter(ident(&names.later_copies).lt_eq(ident(&names.copies)))?
        .project(row.iter().cloned().chain(names.position.unqualified()))?
        .build()
        .map(Some)
}

/// Scans the lines of a changelog with their order columns, which sources supply for upserts.
fn ordered_scan(scan: &TableScan, lines: &TableDefinition) -> Result<LogicalPlan> {
    let mut lines = lines.clone();
    lines.options.insert(CHANGELOG_MODE.to_owned(), "upsert".to_owned());
    lines.append_order_columns();
    let source = Arc::new(CatalogTable::new(Arc::new(lines)));
    LogicalPlanBuilder::scan(scan.table_name.clone(), source, None)?.build()
}
