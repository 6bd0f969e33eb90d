//! Session windows over a changelog table that has a watermark.
//!
//! Their rows are emitted once. A retraction can shorten a session so that its end is already
//! behind the watermark, so the session's start and end are not time attributes. An aggregation per
//! session waits for the time at which the session fired instead.

use datafusion::common::Result;
use datafusion::common::tree_node::Transformed;
use datafusion::logical_expr::{LogicalPlan, LogicalPlanBuilder, ident};
use rainstorm_core::traverse::Traverse as _;

use super::columns;
use super::windows::{last_column, timed_lines};
use crate::inspect::internal_name;
use crate::stream::{
    FIRED_AT, Pinned, SessionTable, WINDOW_COLUMNS, WindowTable, column_of, node_of, plan_of,
};
use crate::walk::walk;

/// Assigns the lines of a changelog to sessions instead of its rows. This is skipped if another
/// window is built on a session; those windows keep an updating input.
pub(super) fn window_changelog_lines(plan: LogicalPlan) -> Result<LogicalPlan> {
    let is_session = |plan: &LogicalPlan| Ok(node_of::<SessionTable>(plan).is_some());
    let stands_on_session = |plan: &LogicalPlan| {
        let is_window = is_session(plan)? || node_of::<WindowTable>(plan).is_some();
        Ok(is_window && plan.inputs()[0].exists(is_session)?)
    };
    if plan.exists(stands_on_session)? {
        Ok(plan)
    } else {
        walk(plan, &[&of_session, &of_aggregate], &[])
    }
}

fn of_session(plan: LogicalPlan) -> Result<Transformed<LogicalPlan>> {
    if let Some(table) = node_of::<SessionTable>(&plan)
        && let Some(lines) = timed_lines(&table.input, &table.time)?
    {
        let sessions = LogicalPlanBuilder::from(plan_of(table.of_lines(lines)?));
        return sessions.project(columns(&plan))?.build().map(Transformed::yes);
    }
    Ok(Transformed::no(plan))
}

fn of_aggregate(plan: LogicalPlan) -> Result<Transformed<LogicalPlan>> {
    let LogicalPlan::Aggregate(aggregate) = &plan else { return Ok(Transformed::no(plan)) };
    let is_key = |column| {
        aggregate
            .group_expr
            .iter()
            .any(|key| column_of(key, aggregate.input.schema()) == Some(column))
    };
    if let Some((input, session)) = with_firing(&aggregate.input)?
        && session.into_iter().all(is_key)
    {
        let keys = aggregate.group_expr.iter().cloned().chain(columns(&input).pop());
        let groups =
            LogicalPlanBuilder::from(input).aggregate(keys, aggregate.aggr_expr.clone())?;
        return groups.project(columns(&plan))?.build().map(Transformed::yes);
    }
    Ok(Transformed::no(plan))
}

/// Appends the firing time to the rows of changelog sessions. Also returns the columns that
/// identify a session.
fn with_firing(plan: &LogicalPlan) -> Result<Option<(LogicalPlan, Vec<usize>)>> {
    if let Some(table) = node_of::<SessionTable>(plan) {
        let bounds = WINDOW_COLUMNS[..2].iter().map(|name| ident(*name));
        let session =
            table.keys.iter().cloned().chain(bounds).map(|it| column_of(&it, plan.schema()));
        let session = session.collect::<Option<Vec<_>>>().filter(|_| table.is_of_lines);
        return Ok(session.map(|session| (plan.clone(), session)));
    }
    let passes = matches!(
        plan,
        LogicalPlan::Projection(_) | LogicalPlan::Filter(_) | LogicalPlan::SubqueryAlias(_)
    );
    if !passes && node_of::<Pinned>(plan).is_none() {
        return Ok(None);
    }
    let (below, exprs) = (plan.inputs()[0], plan.expressions());
    let Some((input, session)) = with_firing(below)? else { return Ok(None) };
    if !matches!(plan, LogicalPlan::Projection(_)) {
        return Ok(Some((plan.with_new_exprs(exprs, vec![input])?, session)));
    }
    let place = |column| exprs.iter().position(|it| column_of(it, below.schema()) == Some(column));
    let Some(session) = session.into_iter().map(place).collect() else { return Ok(None) };
    let fired_at = last_column(&input, internal_name(FIRED_AT, &[plan.schema()]));
    let rows = LogicalPlanBuilder::from(input).project(exprs.into_iter().chain([fired_at]))?;
    Ok(Some((rows.build()?, session)))
}
