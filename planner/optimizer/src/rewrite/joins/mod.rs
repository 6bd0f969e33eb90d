//! Makes joins do less work, without changing their results.
//!
//! - `graph` takes a tree of joins apart, and builds it in another order.
//! - `sizes` estimates the inputs, and `order` chooses the order.
//! - `narrowing` keeps the columns and changes that nothing needs out of joins.
//! - `delta` lets the joins of a view look up shared indexes, and `stored` finds those that should not.
//!
//! These rewrites change the state of a job, and depend on the sizes of tables. So each is a
//! [choice](rainstorm_binder::infer::choose) that the job stores. A restored job makes only the stored ones.

mod delta;
mod graph;
mod narrowing;
mod order;
pub(super) mod sizes;
mod stored;

use std::ops::ControlFlow;

use datafusion::common::tree_node::{Transformed, TreeNodeRecursion};
use datafusion::error::Result;
use datafusion::logical_expr::LogicalPlan;
use rainstorm_binder::context::{QueryContext, Session};
use rainstorm_binder::execution::Engine;
use rainstorm_binder::infer;
use rainstorm_binder::stream::{Derived, Results, StateTtl, derive, node_of};
use rainstorm_binder::walk::any_node;
use rainstorm_core::traverse::{Traverse as _, TraversePlan as _};
use rainstorm_parser::hint;
use rainstorm_parser::visit::visit;
use sqlparser::ast::{ObjectName, Query, Select, Visitor};

pub(crate) use self::delta::{is_delta_join, with_delta_joins};
use self::graph::{JoinGraph, continues_in};
pub(super) use self::narrowing::narrow_joins;

/// How the joins of a query are ordered, from the least freedom to the most.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum JoinOrder {
    /// Strictly as written, because the query has the hint ORDERED.
    Written,
    /// As written, unless that has more joins without a key, as a list of tables may.
    Connected,
    /// By keys, filters and the sizes of tables.
    Cheapest,
}

impl JoinOrder {
    /// Returns the order that a resolved query and its settings ask for.
    pub(crate) fn of(context: QueryContext<'_>, query: &Query) -> Self {
        let mut hints = Hints { session: context.session, views: Vec::new() };
        if visit(query, &mut hints).is_break() {
            Self::Written
        } else if context.session.settings.reorders_joins() {
            Self::Cheapest
        } else {
            Self::Connected
        }
    }
}

/// Stops at the hint ORDERED, in a query or in the views that it reads.
struct Hints<'a> {
    session: &'a Session,
    /// The views that have been visited.
    views: Vec<&'a str>,
}

impl Visitor for Hints<'_> {
    type Break = ();

    fn pre_visit_select(&mut self, select: &Select) -> ControlFlow<()> {
        if hint::is_ordered(select) { ControlFlow::Break(()) } else { ControlFlow::Continue(()) }
    }

    fn pre_visit_relation(&mut self, name: &ObjectName) -> ControlFlow<()> {
        let view = name.0.last().and_then(|name| self.session.view(&name.as_ident()?.value));
        let Some(view) = view.filter(|view| !self.views.contains(&view.name.as_str())) else {
            return ControlFlow::Continue(());
        };
        self.views.push(&view.name);
        visit(&*view.query, self)
    }
}

/// Puts the joins of an optimized plan into a cheaper order. The new joins have all the columns of
/// their inputs.
///
/// ```text
/// Join: s.nation = n.id                Join: p.supplier = s.id
///   Join: p.supplier = s.id              parts p
///     parts p                    =>      Join: s.nation = n.id
///     suppliers s                          suppliers s
///   Filter: n.name = 'PERU'                Filter: n.name = 'PERU'
/// ```
///
/// # Errors
/// If a table's options are invalid.
pub(super) fn order_joins(
    plan: &LogicalPlan,
    order: JoinOrder,
    engine: Engine,
    results: Results,
) -> Result<Option<LogicalPlan>> {
    let mut joins = 0;
    plan.walk_with_subqueries(|node| {
        joins += usize::from(matches!(node, LogicalPlan::Join(_)));
        Ok(TreeNodeRecursion::Continue)
    })?;
    if joins < 2 || order == JoinOrder::Written {
        return Ok(None);
    }
    let ordered = Ordering { order, engine, results }.node(&derive(plan, results)?, false)?;
    Ok(ordered.transformed.then_some(ordered.data))
}

#[derive(Clone, Copy)]
struct Ordering {
    order: JoinOrder,
    engine: Engine,
    results: Results,
}

impl Ordering {
    /// Orders the joins at and below a node. `is_kept` says that it is a part of a graph whose order
    /// stays.
    fn node(self, node: &Derived<'_>, is_kept: bool) -> Result<Transformed<LogicalPlan>> {
        if !is_kept && let Some(ordered) = self.graph(node)? {
            return Ok(Transformed::yes(ordered));
        }
        let is_join = matches!(node.plan, LogicalPlan::Join(_));
        let parts = if is_kept || is_join { continues_in(node)? } else { 0 };
        let mut inputs = node.inputs.iter().enumerate();
        let plan = node.plan.clone().map_children(|input| match inputs.next() {
            Some((index, input)) => self.node(input, index < parts),
            None => Ok(Transformed::no(input)),
        })?;
        plan.transform_data(|plan| {
            plan.replace_subqueries(|query| self.node(&derive(&query, self.results)?, false))
        })
    }

    /// Returns the joins that begin at a node in a better order, if there is one.
    fn graph(self, node: &Derived<'_>) -> Result<Option<LogicalPlan>> {
        let Some(graph) = JoinGraph::of(node)? else { return Ok(None) };
        let subject = format!("{:?} join of {graph}", self.engine).to_lowercase();
        let choice = infer::choose(&subject, &|| order::cheaper(&graph, self.engine, self.order));
        let Some(steps) = choice.and_then(|text| order::parse(&text)) else { return Ok(None) };
        let inputs = graph.inputs.iter().map(|input| Ok(self.node(input.node, false)?.data));
        let Some(joined) = graph.build(inputs.collect::<Result<_>>()?, &steps)? else {
            return Ok(None);
        };
        // Two streams that are now joined directly could get a join by time, which drops late rows.
        let is_regular = JoinGraph::of(&derive(&joined, self.results)?)?
            .is_some_and(|new| new.inputs.len() >= graph.inputs.len());
        is_regular.then(|| graph::with_columns_of(node.plan, joined)).transpose()
    }
}

/// Returns whether a hint gives state a TTL. The result then depends on what each join stores.
pub(super) fn has_ttl_hint(plan: &LogicalPlan) -> Result<bool> {
    any_node(plan, |node| Ok(node_of::<StateTtl>(node).is_some()))
}
