//! Moves volatile calls over updating input into a projection.
//!
//! A retraction must carry the same values as the row that it retracts. Only projections and
//! filters remember volatile values, so every other node gets them from a projection below it. The same
//! holds for the calls of Python functions over any input.

use std::sync::Arc;

use datafusion::common::tree_node::Transformed;
use datafusion::common::{DFSchema, DFSchemaRef, JoinType};
use datafusion::error::Result;
use datafusion::logical_expr::expr_rewriter::NamePreserver;
use datafusion::logical_expr::{Expr, Join, LogicalPlan, LogicalPlanBuilder, ident, when};
use rainstorm_binder::inspect::internal_name;
use rainstorm_binder::python::{PythonCall, first_call};
use rainstorm_binder::stream::{Results, derive};
use rainstorm_core::graph::ChangelogMode;
use rainstorm_core::traverse::Traverse as _;
use rainstorm_parser::visit::Rewrite;

/// Rewrites the aggregations, joins and OVERs of a plan.
///
/// # Errors
/// If a table's options are invalid.
pub(super) fn project_volatile_calls(plan: LogicalPlan, results: Results) -> Result<LogicalPlan> {
    let mut values = Values::default();
    let rewritten = plan.rewrite_up(|node| {
        if !computes_over_updates(&node, results)? {
            return Ok(Transformed::no(node));
        }
        let columns = node.schema().columns();
        values.taken = node.inputs().iter().map(|input| Arc::clone(input.schema())).collect();
        let node = match node {
            LogicalPlan::Join(join) => values.of_join(join)?,
            other => values.of_single(&other)?,
        };
        LogicalPlanBuilder::from(node)
            .project(columns.into_iter().map(Expr::Column))?
            .build()
            .map(Transformed::yes)
    })?;
    Ok(rewritten.data)
}

fn computes_over_updates(node: &LogicalPlan, results: Results) -> Result<bool> {
    let is_known =
        matches!(node, LogicalPlan::Aggregate(_) | LogicalPlan::Join(_) | LogicalPlan::Window(_));
    if !is_known || !node.expressions().iter().any(Expr::is_volatile) {
        return Ok(false);
    }
    if node.expressions().iter().any(|expr| first_call(expr).is_some()) {
        return Ok(true);
    }
    Ok(derive(node, results)?
        .inputs
        .iter()
        .any(|it| it.properties.changes == ChangelogMode::Retract))
}

/// The volatile calls that have been extracted from expressions.
#[derive(Default)]
struct Values {
    calls: Vec<Expr>,
    /// The number of columns added so far, which keeps their names unique.
    appended: usize,
    /// The inputs of the node that is being rewritten.
    taken: Vec<DFSchemaRef>,
}

impl Values {
    fn name(&self, place: usize) -> String {
        let taken: Vec<&DFSchema> = self.taken.iter().map(AsRef::as_ref).collect();
        internal_name(format!("drawn value {}", self.appended + place + 1), &taken)
    }

    /// Replaces with columns the volatile calls that can be evaluated over an input's rows.
    fn take(&mut self, expr: Expr, input: &DFSchema) -> Result<Expr> {
        let replaced = expr.transform_down(|mut part| {
            guard_arguments(&mut part)?;
            // A call in a branch is made only for the rows of that branch.
            let is_taken =
                part.is_volatile_node() || is_conditional(&part) && first_call(&part).is_some();
            if !is_taken || !part.column_refs().iter().all(|it| input.has_column(it)) {
                return Ok(Transformed::no(part));
            }
            let place =
                self.calls.iter().position(|known| *known == part).unwrap_or(self.calls.len());
            self.calls.extend((place == self.calls.len()).then_some(part));
            Ok(Transformed::yes(ident(self.name(place))))
        });
        Ok(replaced?.data)
    }

    /// Appends the extracted calls to their input as columns.
    fn append_to(&mut self, input: &LogicalPlan) -> Result<LogicalPlan> {
        if self.calls.is_empty() {
            return Ok(input.clone());
        }
        let calls =
            self.calls.iter().enumerate().map(|(place, call)| call.clone().alias(self.name(place)));
        let columns = input.schema().iter().map(Expr::from).chain(calls);
        let plan = LogicalPlanBuilder::from(input.clone()).project(columns)?.build();
        self.appended += std::mem::take(&mut self.calls).len();
        plan
    }

    fn of_single(&mut self, node: &LogicalPlan) -> Result<LogicalPlan> {
        let (input, names) = (node.inputs()[0], NamePreserver::new(node));
        let exprs = node
            .expressions()
            .into_iter()
            .map(|expr| Ok(names.save(&expr).restore(self.take(expr, input.schema())?)));
        node.with_new_exprs(exprs.collect::<Result<_>>()?, vec![self.append_to(input)?])
    }

    /// A volatile join key is evaluated once per row of its side. The rest of the predicate is
    /// evaluated once per pair for an inner join, and once per left row for other joins, which
    /// store no pairs.
    fn of_join(&mut self, mut join: Join) -> Result<LogicalPlan> {
        let of_pairs =
            join.filter.take_if(|it| it.is_volatile() && join.join_type == JoinType::Inner);
        for expr in join.on.iter_mut().map(|(left, _)| left).chain(&mut join.filter) {
            *expr = self.take(expr.clone(), join.left.schema())?;
        }
        join.left = self.append_to(&join.left)?.into();
        for expr in join.on.iter_mut().map(|(_, right)| right).chain(&mut join.filter) {
            *expr = self.take(expr.clone(), join.right.schema())?;
        }
        join.right = self.append_to(&join.right)?.into();
        let pairs = LogicalPlan::Join(join).recompute_schema()?;
        let Some(condition) = of_pairs else { return Ok(pairs) };
        let condition = self.take(condition, pairs.schema())?;
        LogicalPlanBuilder::from(self.append_to(&pairs)?).filter(condition)?.build()
    }
}

/// Makes the calls in the arguments of an aggregate only for the rows that pass its FILTER.
fn guard_arguments(expr: &mut Expr) -> Result<()> {
    let (arguments, filter) = match expr {
        Expr::AggregateFunction(call) => (&mut call.params.args, &call.params.filter),
        Expr::WindowFunction(call) => (&mut call.params.args, &call.params.filter),
        _ => return Ok(()),
    };
    // A filter that draws a value could have another one when it is evaluated again.
    let draws = |part: &Expr| {
        let repeats = PythonCall::of(part).is_some_and(|(it, _)| it.function.is_deterministic);
        Ok(part.is_volatile_node() && !repeats)
    };
    let Some(filter) = filter.as_deref().filter(|it| !it.exists(draws).unwrap_or(true)) else {
        return Ok(());
    };
    for argument in arguments.iter_mut().filter(|it| first_call(it).is_some()) {
        *argument = when(filter.clone(), std::mem::take(argument)).end()?;
    }
    Ok(())
}

fn is_conditional(expr: &Expr) -> bool {
    matches!(expr, Expr::Case(_))
        || matches!(expr, Expr::ScalarFunction(it) if it.name() == "coalesce")
        || matches!(expr, Expr::BinaryExpr(it) if it.op.is_logic_operator())
}
