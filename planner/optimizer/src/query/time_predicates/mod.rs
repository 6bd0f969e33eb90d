//! Predicates that compare a row with the current time.
//!
//! By default they are evaluated once, when the row arrives. With `table.exec.time-predicates` set
//! to `continuous`, as in a materialized view, each becomes a node that follows the clock:
//!
//! ```text
//! Filter: amount > 0 AND ts > NOW() - 5 min        TimeFilter: ts > NOW() - 5 min
//!   TableScan                                        Filter: amount > 0
//!                                                      TableScan
//! ```
//!
//! Any other such comparison becomes a column, which a `TimeMark` appends to the input.

mod calendars;
mod comparisons;
mod equalities;
mod frozen;
mod inlining;

use std::sync::Arc;

use datafusion::common::JoinType;
use datafusion::common::tree_node::Transformed;
use datafusion::error::Result;
use datafusion::logical_expr::Operator::{Gt, GtEq};
use datafusion::logical_expr::expr_rewriter::NamePreserver;
use datafusion::logical_expr::utils::{
    conjunction, merge_schema, split_conjunction, split_conjunction_owned,
};
use datafusion::logical_expr::{Expr, Filter, Join, LogicalPlan, Projection, binary_expr, ident};
use rainstorm_binder::context::QueryContext;
use rainstorm_binder::inspect::internal_name;
use rainstorm_binder::stream::{Results, TimeFilter, TimeMark, derive, follows_clock, plan_of};
use rainstorm_binder::walk::{any_part, has_expression, parts_of};
use rainstorm_core::semantics::SemanticsVersion;
use rainstorm_core::traverse::{Traverse as _, TraversePlan as _};
use rainstorm_parser::error::{fail, unsupported};
use rainstorm_parser::visit::Rewrite as _;
use sqlparser::tokenizer::Span;

use self::calendars::advance_calendars;
use self::comparisons::{
    compares_with_time, comparisons_of, is_computed_column, is_time_call, reads_time,
    with_one_change,
};
pub(super) use self::frozen::frozen_columns;
use self::inlining::inline_current_time;
use super::recent::reads_system;

/// Makes the comparisons with the current time in a bound plan follow the clock, and the calendars of a view.
///
/// # Errors
/// `Unsupported` if one of them cannot. One that reads the time through a column is then left as it is.
pub(super) fn make_continuous(plan: LogicalPlan, context: QueryContext<'_>) -> Result<LogicalPlan> {
    if !has_expression(&plan, is_time_call)? {
        return Ok(plan);
    }
    let has_marks = context.semantics().version >= SemanticsVersion::V5;
    let mut plan = with_calendars(plan, context)?;
    if has_marks {
        plan = plan.rewrite_up(equalities::with_explicit_equalities)?.data;
    }
    let continuous = |plan: LogicalPlan| plan.rewrite_up(|node| follow_clock(node, has_marks));
    let rewritten = plan.rewrite_up(|node| {
        let inlined = has_marks.then(|| inline_current_time(node.clone()).ok()).flatten();
        let inlined = inlined.filter(|inlined| inlined.transformed);
        match inlined.and_then(|inlined| continuous(inlined.data).ok()) {
            Some(rewritten) => Ok(Transformed::yes(rewritten.data)),
            None => follow_clock(node, has_marks),
        }
    })?;
    Ok(rewritten.data)
}

/// Makes the calendars of a bound plan follow the clock, if it is that of a view.
///
/// # Errors
/// If an argument of a series has no type.
pub(super) fn with_calendars(plan: LogicalPlan, context: QueryContext<'_>) -> Result<LogicalPlan> {
    let has_calendars = context.session.settings.is_view()
        && context.semantics().version >= SemanticsVersion::V5
        && has_expression(&plan, is_time_call)?;
    if !has_calendars {
        return Ok(plan);
    }
    Ok(plan.rewrite_up(|node| advance_calendars(node, context.functions))?.data)
}

/// Returns the warning about the current time for an unbounded job, which may be that of a view.
pub(super) fn warning(plan: &LogicalPlan, is_view: bool) -> Result<Option<String>> {
    let (is_meant, message): (fn(&LogicalPlan) -> Result<bool>, _) = if is_view {
        (
            |node| {
                let freezes = |expr: &Expr| reads_time(expr) && !is_computed_column(node, expr);
                Ok(!follows_clock(node) && node.expressions().iter().any(freezes))
            },
            "the current time is evaluated once for each row here, and then does not advance; \
             only a comparison such as ts > NOW() - INTERVAL '5' MINUTE and a series from \
             a truncated time follow the clock",
        )
    } else {
        (
            |node| {
                Ok(matches!(node, LogicalPlan::Filter(_))
                    && has_time_predicate(node)?
                    && !reads_system(node))
            },
            "a predicate on the current time is evaluated once for each row, so rows do not expire; \
             use a materialized view, or SET 'table.exec.time-predicates' = 'continuous'",
        )
    };
    Ok(plan.exists(is_meant)?.then(|| message.to_owned()))
}

fn refusal() -> datafusion::error::DataFusionError {
    let message = "keeping this comparison with the current time up to date is not supported";
    fail(unsupported(Span::empty(), message).with_help(
        "use the current time once, in a value that only grows, as in ts > NOW() - INTERVAL '5' MINUTE",
    ))
}

fn has_time_predicate(node: &LogicalPlan) -> Result<bool> {
    Ok(any_part(node, compares_with_time)? && !follows_clock(node))
}

fn is_timed(predicate: &Expr) -> bool {
    parts_of(predicate).into_iter().any(compares_with_time)
}

/// Rewrites the comparisons of one node.
fn follow_clock(node: LogicalPlan, has_marks: bool) -> Result<Transformed<LogicalPlan>> {
    let rewritten = match node {
        _ if !has_time_predicate(&node)? => return Ok(Transformed::no(node)),
        LogicalPlan::Filter(filter) => with_time_filters(&filter, has_marks),
        _ if !has_marks => Err(refusal()),
        LogicalPlan::Join(join) if join.join_type == JoinType::Inner => {
            with_marks(LogicalPlan::Join(join.clone())).or_else(|_| filtered_above(join))
        }
        LogicalPlan::Join(_)
        | LogicalPlan::Projection(_)
        | LogicalPlan::Aggregate(_)
        | LogicalPlan::Window(_)
        | LogicalPlan::Sort(_) => with_marks(node),
        _ => Err(refusal()),
    };
    rewritten.map(Transformed::yes)
}

/// Moves the time predicates of an inner join above it, where they can read both sides.
fn filtered_above(mut join: Join) -> Result<LogicalPlan> {
    let conjuncts = join.filter.take().into_iter().flat_map(split_conjunction_owned);
    let (timed, others): (Vec<_>, Vec<_>) = conjuncts.partition(is_timed);
    join.filter = conjunction(others);
    let predicate = conjunction(timed).ok_or_else(refusal)?;
    with_time_filters(&Filter::try_new(predicate, Arc::new(LogicalPlan::Join(join)))?, true)
}

fn with_time_filters(filter: &Filter, has_marks: bool) -> Result<LogicalPlan> {
    let (mut below, mut comparisons, mut above) = (Vec::new(), Vec::new(), Vec::new());
    for part in split_conjunction(&filter.predicate) {
        match comparisons_of(part) {
            // A correlated predicate must stay where it can become that of a join.
            _ if has_marks && part.contains_outer() => above.push(part.clone()),
            _ if !is_timed(part) => below.push(part.clone()),
            Some(simple) => comparisons.extend(simple),
            None if has_marks => above.push(part.clone()),
            None => return Err(refusal()),
        }
    }
    check_unbounded(&filter.input)?;
    let mut plan = filtered(filter.input.as_ref().clone(), below)?;
    for (value, op, bound) in comparisons {
        let (predicate, expires) = (binary_expr(value, op, bound), matches!(op, Gt | GtEq));
        plan = plan_of(TimeFilter { input: plan, predicate, expires });
    }
    if above.is_empty() { Ok(plan) } else { with_marks(filtered(plan, above)?) }
}

fn filtered(input: LogicalPlan, conjuncts: Vec<Expr>) -> Result<LogicalPlan> {
    let Some(predicate) = conjunction(conjuncts) else { return Ok(input) };
    Filter::try_new(predicate, Arc::new(input)).map(LogicalPlan::Filter)
}

fn check_unbounded(input: &LogicalPlan) -> Result<()> {
    if !derive(input, Results::Changes)?.properties.bounded {
        return Ok(());
    }
    let message = "expiring the rows of bounded input as time passes is not supported";
    let help = "copy the rows into a table that was created without a connector";
    Err(fail(unsupported(Span::empty(), message).with_help(help)))
}

/// Replaces each comparison with the current time by columns of the input that has its operands.
fn with_marks(node: LogicalPlan) -> Result<LogicalPlan> {
    let rewritten = rewrite_parts(node, |part, inputs| {
        if !compares_with_time(&part) {
            return Ok(Transformed::no(part));
        }
        let schema = merge_schema(&inputs.iter().collect::<Vec<_>>());
        let split = with_one_change(&part, &schema).ok_or_else(refusal)?;
        let marked = split.rewrite_up(|part| {
            if compares_with_time(&part) {
                mark(part, inputs).map(Transformed::yes)
            } else {
                Ok(Transformed::no(part))
            }
        })?;
        Ok(Transformed::yes(marked.data))
    })?;
    Ok(rewritten.data)
}

/// Appends a comparison to an input, and returns its column.
fn mark(comparison: Expr, inputs: &mut [LogicalPlan]) -> Result<Expr> {
    let schemas: Vec<_> = inputs.iter().map(|input| input.schema().as_ref()).collect();
    let width: usize = schemas.iter().map(|schema| schema.fields().len()).sum();
    let name = internal_name(format!("time comparison {width}"), &schemas);
    let has_operands = |input: &&mut LogicalPlan| {
        comparison.column_refs().iter().all(|column| input.schema().has_column(column))
    };
    let input = inputs.iter_mut().find(has_operands).ok_or_else(refusal)?;
    check_unbounded(input)?;
    *input = plan_of(TimeMark::new(std::mem::take(input), comparison, &name)?);
    Ok(ident(name))
}

/// Applies a rule to all parts of a node's expressions, from the bottom up. The rule may append columns to
/// the inputs. The node keeps its own columns.
fn rewrite_parts(
    node: LogicalPlan,
    rule: impl Fn(Expr, &mut [LogicalPlan]) -> Result<Transformed<Expr>>,
) -> Result<Transformed<LogicalPlan>> {
    let mut inputs: Vec<_> = node.inputs().into_iter().cloned().collect();
    let (schema, preserver) = (Arc::clone(node.schema()), NamePreserver::new(&node));
    let rewritten = node.replace_expressions(|expr| {
        let name = preserver.save(&expr);
        let rewritten = expr.rewrite_up(|part| rule(part, &mut inputs))?;
        Ok(rewritten.update_data(|expr| name.restore(expr)))
    })?;
    if !rewritten.transformed {
        return Ok(rewritten);
    }
    let plan = with_inputs(rewritten.data, inputs)?;
    Ok(Transformed::yes(if plan.schema().fields().len() == schema.fields().len() {
        plan
    } else {
        LogicalPlan::Projection(Projection::new_from_schema(Arc::new(plan), schema))
    }))
}

fn with_inputs(node: LogicalPlan, mut inputs: Vec<LogicalPlan>) -> Result<LogicalPlan> {
    node.map_children(|_| Ok(Transformed::yes(inputs.remove(0))))?.data.recompute_schema()
}
