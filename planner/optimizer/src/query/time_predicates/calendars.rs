//! Makes a calendar follow the clock: a series of the current time, or that time beside generated rows.
//!
//! ```text
//! Projection: generate_series(first, CURRENT_DATE)        Projection: generate_series(first, step)
//!   TableScan                                      =>       Cross Join
//!                                                             TableScan
//!                                                             ClockRow: CURRENT_DATE AS step
//! ```

use arrow::datatypes::DataType;
use datafusion::common::DFSchema;
use datafusion::common::tree_node::{Transformed, TreeNodeRecursion};
use datafusion::error::Result;
use datafusion::logical_expr::expr::ScalarFunction;
use datafusion::logical_expr::{Expr, ExprSchemable as _, LogicalPlan, LogicalPlanBuilder, ident};
use rainstorm_binder::inspect::internal_name;
use rainstorm_binder::stream::{ClockRow, WorkTable, node_of, plan_of};
use rainstorm_binder::walk::{
    any_node, any_part, has_expression, is_correlated, is_subquery, parts_of,
};
use rainstorm_core::traverse::Traverse as _;
use rainstorm_functions::{Registry, sql_name};
use rainstorm_parser::visit::Rewrite as _;

use super::comparisons::{is_time_call, reads_time};
use super::inlining::inlined;
use super::rewrite_parts;
use crate::subquery::lateral::rewrite_lateral_unnest;

/// Applies the rewrite to one node.
pub(super) fn advance_calendars(
    node: LogicalPlan,
    functions: &Registry,
) -> Result<Transformed<LogicalPlan>> {
    if !matches!(&node, LogicalPlan::Join(join) if has_expression(&join.right, is_timed_series)?) {
        return in_projection(node);
    }
    // A lateral series becomes a projection of the left side.
    let unnested =
        rewrite_lateral_unnest(node.clone(), functions)?.data.rewrite_up(in_projection)?;
    Ok(if unnested.transformed { unnested } else { Transformed::no(node) })
}

fn in_projection(node: LogicalPlan) -> Result<Transformed<LogicalPlan>> {
    let LogicalPlan::Projection(select) = &node else { return Ok(Transformed::no(node)) };
    if any_part(&node, is_series)? {
        if is_correlated(&node)? { Ok(Transformed::no(node)) } else { with_advancing_series(node) }
    } else if any_part(&node, is_time_call)? && is_generated(&select.input)? {
        with_advancing_offsets(node)
    } else {
        Ok(Transformed::no(node))
    }
}

/// Returns whether a plan has several rows that come from no table.
fn is_generated(plan: &LogicalPlan) -> Result<bool> {
    let generates =
        |node: &LogicalPlan| Ok(matches!(node, LogicalPlan::Unnest(_) | LogicalPlan::Values(_)));
    let reads = |node: &LogicalPlan| {
        Ok(matches!(node, LogicalPlan::TableScan(_)) || node_of::<WorkTable>(node).is_some())
    };
    Ok(any_node(plan, generates)? && !any_node(plan, reads)? && !is_correlated(plan)?)
}

/// Rewrites a calendar of the form `CURRENT_DATE - n`.
fn with_advancing_offsets(node: LogicalPlan) -> Result<Transformed<LogicalPlan>> {
    rewrite_parts(node, |part, inputs| {
        // Parts are visited from the bottom up, so this is the innermost truncation.
        if reads_time(&part) && reads_only_time(&part) && changes_in_steps(&part) {
            joined(part, &mut inputs[0]).map(Transformed::yes)
        } else {
            Ok(Transformed::no(part))
        }
    })
}

fn with_advancing_series(node: LogicalPlan) -> Result<Transformed<LogicalPlan>> {
    rewrite_parts(node, |part, inputs| {
        let (true, [input]) = (is_series(&part), inputs) else { return Ok(Transformed::no(part)) };
        let mut widened = [input.clone()];
        let Expr::ScalarFunction(call) = inlined(part.clone(), &mut widened)?.data else {
            return Ok(Transformed::no(part));
        };
        let Some(series) = with_clock(call, &mut widened[0])? else {
            return Ok(Transformed::no(part));
        };
        [*input] = widened;
        Ok(Transformed::yes(series))
    })
}

fn is_series(expr: &Expr) -> bool {
    matches!(expr, Expr::ScalarFunction(call) if ["generate_series", "range"].contains(&sql_name(call.name())))
}

fn is_timed_series(expr: &Expr) -> bool {
    is_series(expr) && reads_time(expr)
}

/// Returns the series over columns that it adds to the input, or `None` if it would change at every moment or never.
fn with_clock(mut call: ScalarFunction, input: &mut LogicalPlan) -> Result<Option<Expr>> {
    if !call.args.iter().any(reads_time) {
        return Ok(None);
    }
    // The whole series changes in steps even if its end does not.
    let is_end_or_steps = |(index, arg): (usize, &Expr)| index == 1 || changes_in_steps(arg);
    if call.args.iter().all(reads_only_time) && call.args.iter().enumerate().all(is_end_or_steps) {
        return joined(Expr::ScalarFunction(call), input).map(Some);
    }
    let mut timed: Vec<_> = call.args.iter_mut().filter(|arg| reads_time(arg)).collect();
    if !timed.iter().all(|arg| reads_only_time(arg) && changes_in_steps(arg)) {
        return Ok(None);
    }
    for arg in &mut timed {
        **arg = joined(std::mem::take(*arg), input)?;
    }
    Ok(Some(Expr::ScalarFunction(call)))
}

/// Returns whether an expression depends on nothing but the current time.
fn reads_only_time(expr: &Expr) -> bool {
    !parts_of(expr).into_iter().any(|part| {
        matches!(part, Expr::Column(_) | Expr::OuterReferenceColumn(..))
            || is_subquery(part)
            || part.is_volatile_node() && !is_time_call(part)
    })
}

/// Returns whether an expression truncates each current time that it reads.
fn changes_in_steps(expr: &Expr) -> bool {
    let truncates = |part: &Expr| {
        let rounds = |name: &str| {
            ["trunc", "floor", "ceil", "date_bin"].iter().any(|word| name.contains(word))
        };
        matches!(part.get_type(&DFSchema::empty()), Ok(DataType::Date32))
            || matches!(part, Expr::ScalarFunction(call) if rounds(call.name()))
    };
    let search = expr.apply(|part| {
        Ok(match part {
            _ if truncates(part) => TreeNodeRecursion::Jump,
            _ if is_time_call(part) => TreeNodeRecursion::Stop,
            _ => TreeNodeRecursion::Continue,
        })
    });
    search.is_ok_and(|end| end != TreeNodeRecursion::Stop)
}

/// Gives each row of the input the present result of a value, and returns its column.
fn joined(value: Expr, input: &mut LogicalPlan) -> Result<Expr> {
    let width = input.schema().fields().len();
    let name = internal_name(format!("clock {width}"), &[input.schema()]);
    let clock = plan_of(ClockRow::new(value, &name)?);
    *input = match std::mem::take(input) {
        LogicalPlan::EmptyRelation(rows) if rows.produce_one_row && width == 0 => clock,
        rows => LogicalPlanBuilder::from(rows).cross_join(clock)?.build()?,
    };
    Ok(ident(name))
}
