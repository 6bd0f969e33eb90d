//! Applies an EMIT clause, or the settings that stand for it, to the windows of a query.

use std::ops::ControlFlow;

use datafusion::common::tree_node::Transformed;
use datafusion::error::Result;
use datafusion::logical_expr::LogicalPlan;
use rainstorm_parser::error::{SqlError, SqlErrorCode, fail, unsupported};
use rainstorm_parser::settings::Settings;
use rainstorm_parser::syntax::emit::EmitClause;
use rainstorm_parser::visit::{Rewrite, visit};
use sqlparser::ast::{Query, SetExpr, Spanned, TableFactor, TableWithJoins, Visitor};
use sqlparser::tokenizer::Span;

use crate::stream::{EmitPolicy, SessionTable, WindowTable, node_of, plan_of};
use crate::walk::any_node;

/// Removes the clause of a query. It may also end the only table in FROM, as in the job of a view.
///
/// # Errors
/// If there is a clause in another place.
pub(in crate::bind) fn take_clause(query: &mut Query) -> Result<Option<EmitClause>> {
    let clause = take_outermost(query);
    if let ControlFlow::Break(span) = visit(query, &mut Misplaced) {
        let error = unsupported(span, "EMIT or ALLOW LATENESS in this subquery is not supported");
        return Err(fail(error.with_help(
            "write it at the end of the whole query, or define the subquery as a view",
        )));
    }
    Ok(clause)
}

fn take_outermost(query: &mut Query) -> Option<EmitClause> {
    if let Some(clause) = EmitClause::of(query) {
        query.for_clause = None;
        return Some(clause);
    }
    match &mut *query.body {
        SetExpr::Query(inner) => take_outermost(inner),
        SetExpr::Select(select) => match select.from.as_mut_slice() {
            [TableWithJoins { relation: TableFactor::Derived { subquery, .. }, joins }]
                if joins.is_empty() =>
            {
                take_outermost(subquery)
            }
            _ => None,
        },
        _ => None,
    }
}

/// Finds a query that has a clause.
struct Misplaced;

impl Visitor for Misplaced {
    type Break = Span;

    fn pre_visit_query(&mut self, query: &Query) -> ControlFlow<Span> {
        EmitClause::of(query)
            .map_or(ControlFlow::Continue(()), |_| ControlFlow::Break(query.body.span()))
    }
}

/// Applies the clause of a query to its plan. `is_result` is false for the query of a plain view.
///
/// # Errors
/// If the clause needs a window, and the query has none.
pub(in crate::bind) fn apply_clause(
    plan: LogicalPlan,
    clause: EmitClause,
    is_result: bool,
) -> Result<LogicalPlan> {
    let (policy, needs_window) = match clause {
        EmitClause::OnClose => (EmitPolicy::OnClose { is_result }, Some("EMIT ON WINDOW CLOSE")),
        EmitClause::Updates(updates) => {
            (EmitPolicy::Updates(updates), (updates.lateness_ms > 0).then_some("ALLOW LATENESS"))
        }
    };
    if let Some(name) = needs_window
        && !any_node(&plan, |node| Ok(EmitPolicy::of(node).is_some()))?
    {
        let error = SqlError::at(
            SqlErrorCode::InvalidStatement,
            Span::empty(),
            format!("{name} needs a window"),
        );
        return Err(fail(
            error.with_help("use TUMBLE, HOP, CUMULATE or SESSION, or remove the clause"),
        ));
    }
    let differs = |own: EmitPolicy| match needs_window {
        _ if own == EmitPolicy::Unspecified => false,
        Some(_) => own.updates() != policy.updates(),
        None => policy.is_early() && !own.is_early(),
    };
    if any_node(&plan, |node| Ok(EmitPolicy::of(node).is_some_and(differs)))? {
        let name = needs_window.unwrap_or("EMIT CHANGES");
        let message = format!("{name} over a view with a different clause is not supported");
        return Err(fail(
            unsupported(Span::empty(), message).with_help("remove one of the clauses"),
        ));
    }
    apply_policy(plan, policy)
}

/// Applies the settings `table.exec.emit.*` to the windows that have no clause.
pub(in crate::bind) fn apply_settings(
    plan: LogicalPlan,
    settings: &Settings,
) -> Result<LogicalPlan> {
    match settings.window_updates() {
        Some(updates) => apply_policy(plan, EmitPolicy::Updates(updates)),
        None => Ok(plan),
    }
}

/// Gives a policy to the windows of a plan that have none.
fn apply_policy(plan: LogicalPlan, policy: EmitPolicy) -> Result<LogicalPlan> {
    let applied = plan.rewrite_up(|node| {
        Ok(if EmitPolicy::of(&node) != Some(EmitPolicy::Unspecified) {
            Transformed::no(node)
        } else if let Some(table) = node_of::<WindowTable>(&node) {
            Transformed::yes(plan_of(table.clone().emitting(policy)))
        } else if let Some(table) = node_of::<SessionTable>(&node) {
            Transformed::yes(plan_of(table.clone().emitting(policy)))
        } else {
            Transformed::no(node)
        })
    })?;
    Ok(applied.data)
}
