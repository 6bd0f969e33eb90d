//! Windows over a changelog table that has a watermark.
//!
//! The lines are assigned to windows and summed within each, so a window emits its final rows once.
//! A change that arrives after the watermark is late.

use datafusion::common::Result;
use datafusion::common::tree_node::Transformed;
use datafusion::execution::FunctionRegistry;
use datafusion::logical_expr::{Expr, LogicalPlan, LogicalPlanBuilder, ident};
use rainstorm_core::traverse::Traverse as _;
use rainstorm_functions::{CHANGE_WEIGHT, Registry};

use super::source::has_source_changes;
use super::{columns, counts_copies, sessions, standing};
use crate::inspect::internal_name;
use crate::stream::{
    ChangelogLines, Pinned, TimeColumn, Watermark, WindowTable, is_updated, node_of, plan_of,
    time_of, unaliased,
};
use crate::walk::{is_subquery, walk};

const KIND: &str = "kind of the change";

/// Assigns the lines of a changelog to windows and sums them in each, so that a window emits its
/// net rows once. The other nodes above a changelog table see no watermark, because a row of any
/// age can change.
pub(in crate::bind) fn window_changelog_lines(
    plan: LogicalPlan,
    functions: &Registry,
) -> Result<LogicalPlan> {
    let plan = walk(plan, &[&|plan| of_window(plan, functions)], &[])?;
    walk(sessions::window_changelog_lines(plan)?, &[&without_watermark], &[])
}

fn of_window(plan: LogicalPlan, functions: &Registry) -> Result<Transformed<LogicalPlan>> {
    if let Some(table) = node_of::<WindowTable>(&plan)
        && let Some(time) = &table.time
        && let Some(lines) = timed_lines(&table.input, time)?
    {
        let kind = lines.schema().fields().len() - 1;
        let lines = plan_of(
            WindowTable::try_new(lines, table.window, table.time.clone(), table.session_zone)?
                .emitting(table.emit),
        );
        let mut row = columns(&lines);
        let weight = functions.udf(CHANGE_WEIGHT)?.call(vec![row.remove(kind)]);
        return standing(lines.into(), row, weight, functions)?
            .project(columns(&plan))?
            .build()
            .map(Transformed::yes);
    }
    Ok(Transformed::no(plan))
}

fn without_watermark(plan: LogicalPlan) -> Result<Transformed<LogicalPlan>> {
    Ok(match node_of::<Watermark>(&plan) {
        Some(watermark) if is_updated(&watermark.input)? && !has_source_changes(&plan) => {
            Transformed::yes(watermark.input.clone())
        }
        _ => Transformed::no(plan),
    })
}

/// Returns the [`lines`] of a plan if `time` is their event time.
pub(super) fn timed_lines(plan: &LogicalPlan, time: &Expr) -> Result<Option<LogicalPlan>> {
    let (Expr::Column(time), Some(lines)) = (time, lines(plan)?) else { return Ok(None) };
    Ok((time_of(&lines, time)? == Some(TimeColumn::Event)).then_some(lines))
}

/// Returns the changes of a plan, with the row kind as the last column, if each change derives from
/// one line of a changelog.
fn lines(plan: &LogicalPlan) -> Result<Option<LogicalPlan>> {
    if has_source_changes(plan) {
        let kind = internal_name(KIND, &[plan.schema()]);
        return Ok(Some(plan_of(ChangelogLines::try_new(plan.clone(), kind)?)));
    }
    if matches!(plan, LogicalPlan::Unnest(_)) {
        return scanned(plan);
    }
    let (inputs, exprs) = (plan.inputs(), plan.expressions());
    let varies = |expr: &Expr| {
        expr.is_volatile() || expr.exists(|part| Ok(is_subquery(part))).unwrap_or(true)
    };
    let ([input], false) = (inputs.as_slice(), exprs.iter().any(varies)) else { return Ok(None) };
    let Some(lines) = lines(input)? else { return Ok(None) };
    if let LogicalPlan::Projection(_) = plan {
        // A retraction matches a row by all its values, including columns that are not selected.
        let name = |name: String| internal_name(name, &[plan.schema()]);
        let mut dropped = columns(&lines);
        dropped.pop();
        dropped.retain(|column| !exprs.iter().any(|it| unaliased(it) == column));
        let dropped = dropped
            .into_iter()
            .enumerate()
            .map(|(at, it)| it.alias(name(format!("column {at} of the line"))));
        let kind = last_column(&lines, name(KIND.to_owned()));
        return LogicalPlanBuilder::from(lines)
            .project(exprs.iter().cloned().chain(dropped).chain([kind]))?
            .build()
            .map(Some);
    }
    let passes = matches!(plan, LogicalPlan::Filter(_) | LogicalPlan::SubqueryAlias(_))
        || node_of::<Watermark>(plan).is_some()
        || node_of::<Pinned>(plan).is_some();
    passes.then(|| plan.with_new_exprs(exprs, vec![lines])).transpose()
}

/// Returns the last column of a plan, under the name `name`.
pub(super) fn last_column(plan: &LogicalPlan, name: String) -> Expr {
    let last = plan.schema().qualified_field(plan.schema().fields().len() - 1);
    if *last.1.name() == name { ident(name) } else { Expr::from(last).alias(name) }
}

/// Returns the plan of the lines that [`rows`](super::rows) sums.
fn scanned(rows: &LogicalPlan) -> Result<Option<LogicalPlan>> {
    // A projection and a filter lie between the UNNEST and the sum.
    let mut nodes = std::iter::successors(Some(rows), |plan| plan.inputs().pop());
    if let Some(LogicalPlan::Aggregate(sum)) = nodes.nth(3)
        && counts_copies(sum)
        && let scan @ LogicalPlan::TableScan(_) = &*sum.input
    {
        let kind = columns(scan).swap_remove(0).alias(internal_name(KIND, &[&sum.schema]));
        let columns = sum.group_expr.iter().cloned().chain([kind]);
        return LogicalPlanBuilder::from(scan.clone()).project(columns)?.build().map(Some);
    }
    Ok(None)
}
