//! Passes the ORDER BY of a subquery or a view on to the query that reads it, as PostgreSQL does.
//!
//! No operator is relied on to keep an order. The keys become hidden columns instead, and whatever
//! shows the order sorts by them: the result, a LIMIT, an aggregate such as `array_agg`, or
//! `row_number() OVER ()`. They pass through projections and filters, but not through joins.

use std::sync::Arc;

use datafusion::common::tree_node::Transformed;
use datafusion::error::Result;
use datafusion::logical_expr::expr_rewriter::NamePreserver;
use datafusion::logical_expr::{
    Aggregate, Expr, LogicalPlan, LogicalPlanBuilder, Projection, Sort, SortExpr, Window, ident,
};
use rainstorm_core::graph::is_order_sensitive;
use rainstorm_core::traverse::Traverse as _;
use rainstorm_parser::visit::Rewrite as _;

use crate::stream::{Pinned, node_of};

const KEY: &str = "inherited order ";

/// Whether the order of a query's own rows matters.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum RowOrder {
    Shown,
    Ignored,
}

/// Rows with a hidden column for each of their sort keys.
pub(super) struct Ordered {
    pub(super) plan: LogicalPlan,
    pub(super) keys: Vec<SortExpr>,
}

/// Rewrites a plan whose subqueries still have their sorts, and removes those without a LIMIT.
///
/// # Errors
/// If DataFusion rejects the changed plan.
pub(super) fn inherit_order(plan: LogicalPlan, order: RowOrder) -> Result<LogicalPlan> {
    // From the top, so that a node still finds the sorts below it.
    let plan = if order == RowOrder::Shown { sorted(plan)? } else { plan };
    let changed = plan.rewrite_down(|node| {
        let node = match node {
            LogicalPlan::Limit(mut limit) => {
                limit.input = Arc::new(sorted(Arc::unwrap_or_clone(limit.input))?);
                LogicalPlan::Limit(limit)
            }
            LogicalPlan::Aggregate(_) | LogicalPlan::Window(_) => with_ordered_calls(node)?,
            node => node,
        };
        Ok(Transformed::yes(node))
    })?;
    let unsorted = changed.data.rewrite_down(|node| match node {
        LogicalPlan::SubqueryAlias(_) => node.map_children(without_sort),
        node => Ok(Transformed::no(node)),
    })?;
    Ok(unsorted.data)
}

fn passes_order(plan: &LogicalPlan) -> bool {
    matches!(plan, LogicalPlan::Filter(_) | LogicalPlan::SubqueryAlias(_))
        || node_of::<Pinned>(plan).is_some()
}

fn without_sort(plan: LogicalPlan) -> Result<Transformed<LogicalPlan>> {
    match plan {
        LogicalPlan::Sort(sort) => Ok(Transformed::yes(Arc::unwrap_or_clone(sort.input))),
        LogicalPlan::Projection(_) => plan.map_children(without_sort),
        _ if passes_order(&plan) => plan.map_children(without_sort),
        _ => Ok(Transformed::no(plan)),
    }
}

/// Returns whether a query has an ORDER BY or a LIMIT of its own.
fn decides_order(plan: &LogicalPlan) -> bool {
    match plan {
        LogicalPlan::Projection(projection) => decides_order(&projection.input),
        plan => matches!(plan, LogicalPlan::Sort(_) | LogicalPlan::Limit(_)),
    }
}

/// Sorts rows in the order that they inherit.
fn sorted(plan: LogicalPlan) -> Result<LogicalPlan> {
    if !decides_order(&plan)
        && let Some(ordered) = ordered(&plan)?
    {
        return with_columns_of(&plan, ordered.sorted());
    }
    Ok(plan)
}

/// Removes the hidden columns.
fn with_columns_of(original: &LogicalPlan, plan: LogicalPlan) -> Result<LogicalPlan> {
    LogicalPlanBuilder::from(plan).project(columns_of(original))?.build()
}

fn columns_of(plan: &LogicalPlan) -> impl Iterator<Item = Expr> + use<> {
    plan.schema().columns().into_iter().map(Expr::Column)
}

impl Ordered {
    fn sorted(self) -> LogicalPlan {
        LogicalPlan::Sort(Sort { expr: self.keys, input: Arc::new(self.plan), fetch: None })
    }
}

/// Adds the keys of a plan's order to its columns. Returns `None` if it has no order.
pub(super) fn ordered(plan: &LogicalPlan) -> Result<Option<Ordered>> {
    if let LogicalPlan::Sort(sort) = plan {
        // The keys of a sort that was added here may already have such names.
        let name = |index: usize| format!("{KEY}{}", sort.input.schema().fields().len() + index);
        let keys = sort.expr.iter().enumerate();
        let values = keys.clone().map(|(index, key)| key.expr.clone().alias(name(index)));
        let all =
            Projection::try_new(columns_of(plan).chain(values).collect(), sort.input.clone())?;
        let keys = keys.map(|(index, key)| key.with_expr(ident(name(index)))).collect();
        return Ok(Some(Ordered { plan: LogicalPlan::Projection(all), keys }));
    }
    let passes =
        passes_order(plan) || matches!(plan, LogicalPlan::Projection(_) | LogicalPlan::Limit(_));
    let Some(input) = passes.then(|| ordered(plan.inputs()[0])).transpose()?.flatten() else {
        return Ok(None);
    };
    let (mut exprs, keys) = (plan.expressions(), input.keys.clone());
    let plan = match plan {
        LogicalPlan::Projection(_) => {
            exprs.extend(keys.iter().map(|key| key.expr.clone()));
            LogicalPlanBuilder::from(input.plan).project(exprs)?.build()?
        }
        LogicalPlan::Limit(_) => plan.with_new_exprs(exprs, vec![input.sorted()])?,
        _ => plan.with_new_exprs(exprs, vec![input.plan])?,
    };
    Ok(Some(Ordered { plan, keys }))
}

/// Returns the ORDER BY of a call that lacks one, and whose result shows the order of its rows.
fn missing_order(call: &mut Expr) -> Option<&mut Vec<SortExpr>> {
    match call {
        Expr::Alias(alias) => missing_order(&mut alias.expr),
        Expr::AggregateFunction(call) => {
            let is_ordered = call.params.distinct || !call.params.order_by.is_empty();
            is_order_sensitive(&call.func, is_ordered).then_some(&mut call.params.order_by)
        }
        Expr::WindowFunction(call) => {
            let counts_rows = ["row_number", "lag", "lead", "ntile"].contains(&call.fun.name());
            (counts_rows && call.params.order_by.is_empty()).then_some(&mut call.params.order_by)
        }
        _ => None,
    }
}

fn calls_of(node: &LogicalPlan) -> Vec<Expr> {
    match node {
        LogicalPlan::Aggregate(aggregate) => aggregate.aggr_expr.clone(),
        LogicalPlan::Window(window) => window.window_expr.clone(),
        _ => Vec::new(),
    }
}

/// Returns whether the result of a node depends on the order of its input.
pub(super) fn shows_order(node: &LogicalPlan) -> bool {
    matches!(node, LogicalPlan::Limit(_))
        || calls_of(node).iter_mut().any(|call| missing_order(call).is_some())
}

/// Gives the calls of an aggregation or a window the order of their input.
fn with_ordered_calls(node: LogicalPlan) -> Result<LogicalPlan> {
    let mut calls = calls_of(&node);
    let input = shows_order(&node).then(|| ordered(node.inputs()[0])).transpose()?.flatten();
    let Some(Ordered { plan, keys }) = input else { return Ok(node) };
    let (names, input) = (NamePreserver::new_for_projection(), Arc::new(plan));
    for call in &mut calls {
        let name = names.save(call);
        if let Some(order) = missing_order(call) {
            order.clone_from(&keys);
        }
        *call = name.restore(call.clone());
    }
    match &node {
        LogicalPlan::Aggregate(aggregate) => {
            Aggregate::try_new(input, aggregate.group_expr.clone(), calls)
                .map(LogicalPlan::Aggregate)
        }
        _ => with_columns_of(&node, LogicalPlan::Window(Window::try_new(calls, input)?)),
    }
}
