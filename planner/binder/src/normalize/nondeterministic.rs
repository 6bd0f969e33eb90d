//! Moves calls of RANDOM and UUID into a projection, so that each call has one value per row.
//!
//! ```text
//! Filter: RANDOM() BETWEEN a AND b          Filter: r BETWEEN a AND b
//!   input                             =>      Projection: *, RANDOM() AS r
//!                                               input
//! ```
//!
//! Optimizer rules copy operands freely: BETWEEN becomes two comparisons, COALESCE a CASE, and
//! `FLOOR(x) = 3` a range. Binding copies them too, when HAVING, QUALIFY or OVER refers to a
//! selected column. Each copy would produce its own value.

use std::sync::Arc;

use datafusion::common::Result;
use datafusion::common::tree_node::Transformed;
use datafusion::logical_expr::expr_rewriter::NamePreserver;
use datafusion::logical_expr::{Expr, LogicalPlan, Projection, ident};
use rainstorm_core::traverse::{Traverse as _, TraversePlan as _};
use rainstorm_functions::call_number;
use rainstorm_parser::visit::Rewrite;

use crate::inspect::internal_name;
use crate::stream::unaliased;
use crate::walk::parts_of;

/// Computes the non-deterministic calls of each node in a projection below it.
pub fn project_nondeterministic_calls(plan: LogicalPlan) -> Result<LogicalPlan> {
    Ok(plan.rewrite_down(project_calls)?.data)
}

/// Returns every occurrence of a RANDOM or UUID call in an expression.
pub fn nondeterministic_calls(expr: &Expr) -> Vec<&Expr> {
    let is_draw = |part: &&Expr| matches!(part, Expr::ScalarFunction(call) if call_number(&call.func).is_some());
    parts_of(expr).into_iter().filter(is_draw).collect()
}

fn project_calls(plan: LogicalPlan) -> Result<Transformed<LogicalPlan>> {
    let calls = copied_calls(&plan);
    if calls.is_empty() {
        return Ok(Transformed::no(plan));
    }
    let schema = Arc::clone(plan.schema());
    let (plan, _) = with_columns(plan, &calls)?;
    Ok(Transformed::yes(if plan.schema().fields().len() == schema.fields().len() {
        plan
    } else {
        LogicalPlan::Projection(Projection::new_from_schema(Arc::new(plan), schema))
    }))
}

/// Returns the calls of a node that are, or may be, duplicated. A join is skipped, because it has
/// no single input to compute them in.
fn copied_calls(plan: &LogicalPlan) -> Vec<Expr> {
    let (exprs, input): (&[Expr], _) = match plan {
        LogicalPlan::Projection(select) => (&select.expr, &select.input),
        LogicalPlan::Filter(filter) => (std::slice::from_ref(&filter.predicate), &filter.input),
        LogicalPlan::Window(window) => (&window.window_expr, &window.input),
        LogicalPlan::Aggregate(it) => (&plan.expressions(), &it.input),
        LogicalPlan::Sort(it) => (&plan.expressions(), &it.input),
        _ => return Vec::new(),
    };
    if matches!(&**input, LogicalPlan::EmptyRelation(rows) if !rows.produce_one_row) {
        return Vec::new();
    }
    let below = calls_of_clauses(input);
    let mut calls = Vec::new();
    for expr in exprs.iter().filter(|expr| !matches!(expr, Expr::GroupingSet(_))) {
        for call in nondeterministic_calls(expr) {
            if (call != unaliased(expr) || below.contains(&call)) && !calls.contains(call) {
                calls.push(call.clone());
            }
        }
    }
    calls
}

/// Returns the calls of the filters and OVERs at the top of a plan.
fn calls_of_clauses(plan: &LogicalPlan) -> Vec<&Expr> {
    let (exprs, input) = match plan {
        LogicalPlan::Filter(filter) => (std::slice::from_ref(&filter.predicate), &filter.input),
        LogicalPlan::Window(window) => (&window.window_expr[..], &window.input),
        _ => return Vec::new(),
    };
    exprs.iter().flat_map(nondeterministic_calls).chain(calls_of_clauses(input)).collect()
}

/// Computes the calls below a node, and below the clauses under it that share some of them. Returns
/// the names of their columns.
fn with_columns(plan: LogicalPlan, calls: &[Expr]) -> Result<(LogicalPlan, Vec<String>)> {
    let mut names = Vec::new();
    let plan = plan.map_children(|mut input| {
        if calls_of_clauses(&input).into_iter().any(|call| calls.contains(call)) {
            (input, names) = with_columns(input, calls)?;
            return Ok(Transformed::yes(input));
        }
        let mut columns: Vec<Expr> = input.schema().iter().map(Expr::from).collect();
        let name = |at| internal_name(format!("drawn value {at}"), &[input.schema()]);
        names.extend((columns.len()..).take(calls.len()).map(name));
        columns.extend(calls.iter().zip(&names).map(|(call, name)| call.clone().alias(name)));
        Ok(Transformed::yes(LogicalPlan::Projection(Projection::try_new(columns, input.into())?)))
    })?;
    let preserver = NamePreserver::new(&plan.data);
    let column = |part: Expr| match calls.iter().position(|call| *call == part) {
        Some(place) => Ok(Transformed::yes(ident(&names[place]))),
        None => Ok(Transformed::no(part)),
    };
    let plan = plan.data.replace_expressions(|expr| {
        if matches!(expr, Expr::GroupingSet(_)) {
            return Ok(Transformed::no(expr));
        }
        let name = preserver.save(&expr);
        Ok(expr.rewrite_up(column)?.update_data(|expr| name.restore(expr)))
    })?;
    Ok((plan.data.recompute_schema()?, names))
}
