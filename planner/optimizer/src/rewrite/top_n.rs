//! Detects Top-N queries: a filter on a ranking function, or a LIMIT whose result can change.
//!
//! ```text
//! Filter: n <= 3                                                    TopN: 3 of [v] for each [k]
//!   Window: ROW_NUMBER() OVER (PARTITION BY k ORDER BY v) AS n  =>    input
//!     input
//! ```

use std::sync::Arc;

use arrow::datatypes::DataType;
use datafusion::common::tree_node::Transformed;
use datafusion::common::{Column, DFSchema};
use datafusion::error::Result;
use datafusion::logical_expr::utils::{conjunction, split_conjunction_owned};
use datafusion::logical_expr::{
    Cast, Expr, FetchType, Filter, Limit, LogicalPlan, Projection, SkipType, SortExpr, TryCast,
    Window, WindowFunctionDefinition, binary_expr, lit,
};
use datafusion::logical_expr_common::casts::try_cast_literal_to_type;
use rainstorm_binder::stream::{
    Properties, Results, RunningCalls, TopN, derive, goes_by_arrival, node_of, plan_of, rank_bound,
    unaliased,
};
use rainstorm_core::graph::{ChangelogMode, Ranking};
use rainstorm_core::semantics::SemanticsVersion;
use rainstorm_core::traverse::Traverse as _;

use super::simplify::comparison_with_literal;

/// Replaces filters on ROW_NUMBER, RANK or DENSE_RANK, and LIMITs over unbounded input, with Top-N
/// nodes.
///
/// # Errors
/// If a table's options are invalid.
pub(super) fn detect_top_n(
    plan: LogicalPlan,
    results: Results,
    version: SemanticsVersion,
) -> Result<LogicalPlan> {
    let rewritten = plan.transform_up(|plan| match plan {
        LogicalPlan::Filter(filter) => of_filter(filter, results, version),
        LogicalPlan::Limit(limit) => of_limit(limit, results),
        other => Ok(Transformed::no(other)),
    })?;
    Ok(rewritten.data)
}

/// Drops a rank column that nothing reads, so that a row is not emitted again if only its rank
/// changes.
pub(super) fn drop_unused_ranks(plan: LogicalPlan) -> Result<LogicalPlan> {
    let rewritten = plan.transform_up(|plan| {
        let LogicalPlan::Projection(Projection { expr, input, schema, .. }) = &plan else {
            return Ok(Transformed::no(plan));
        };
        let Some((top, number)) =
            node_of::<TopN>(input).and_then(|top| Some((top, top.number_column()?)))
        else {
            return Ok(Transformed::no(plan));
        };
        if expr.iter().any(|expr| expr.column_refs().contains(&number)) {
            return Ok(Transformed::no(plan));
        }
        let input = Arc::new(plan_of(top.without_number()?));
        let projection = Projection::try_new_with_schema(expr.clone(), input, Arc::clone(schema))?;
        Ok(Transformed::yes(LogicalPlan::Projection(projection)))
    })?;
    Ok(rewritten.data)
}

/// Returns whether a LIMIT needs a Top-N, because its input is unbounded and either ordered or
/// updating. Bounded input is sorted once at its end, unless the order is that of arrival, which no
/// column holds.
pub(crate) fn needs_top_n(order_by: &[SortExpr], schema: &DFSchema, input: &Properties) -> bool {
    let changes = !order_by.is_empty() || input.changes == ChangelogMode::Retract;
    (changes && !input.bounded) || goes_by_arrival(order_by, schema, input)
}

fn of_limit(limit: Limit, results: Results) -> Result<Transformed<LogicalPlan>> {
    let (SkipType::Literal(offset), FetchType::Literal(Some(count))) =
        (limit.get_skip_type()?, limit.get_fetch_type()?)
    else {
        return Ok(Transformed::no(LogicalPlan::Limit(limit)));
    };
    let (input, columns) = match limit.input.as_ref() {
        LogicalPlan::Projection(columns) if matches!(*columns.input, LogicalPlan::Sort(_)) => {
            (columns.input.as_ref(), Some(columns))
        }
        input => (input, None),
    };
    let (input, order_by) = match input {
        LogicalPlan::Sort(sort) => (sort.input.as_ref(), sort.expr.clone()),
        input => (input, Vec::new()),
    };
    let known = derive(input, results)?.properties;
    // An outer join emits retractions even if only final rows are wanted.
    let stays_updated = results == Results::Final && known.changes == ChangelogMode::Retract;
    if !stays_updated && !needs_top_n(&order_by, input.schema(), &known) {
        return Ok(Transformed::no(LogicalPlan::Limit(limit)));
    }
    let top = first_rows(input.clone(), order_by, offset, count)?;
    Ok(Transformed::yes(match columns {
        None => top,
        Some(Projection { expr, schema, .. }) => LogicalPlan::Projection(
            Projection::try_new_with_schema(expr.clone(), Arc::new(top), Arc::clone(schema))?,
        ),
    }))
}

/// Builds a Top-N that skips `offset` rows and returns the next `count`.
pub(crate) fn first_rows(
    input: LogicalPlan,
    order_by: Vec<SortExpr>,
    offset: usize,
    count: usize,
) -> Result<LogicalPlan> {
    let bounds = (offset as u64, offset.saturating_add(count) as u64);
    Ok(plan_of(TopN::try_new(input, (Vec::new(), order_by), Ranking::RowNumber, bounds, None)?))
}

/// Removes the narrowing casts from a comparison such as `CAST(rank AS INT) <= 3`. They keep every rank
/// that the comparison accepts.
fn without_cast(condition: &Expr) -> Option<Expr> {
    let (mut rank, op, limit) = comparison_with_literal(condition)?;
    while let Expr::Cast(Cast { expr, field }) | Expr::TryCast(TryCast { expr, field }) = rank
        && (field.data_type().is_integer() || field.data_type().is_decimal())
    {
        rank = expr;
    }
    Some(binary_expr(rank.clone(), op, lit(try_cast_literal_to_type(limit, &DataType::Int64)?)))
}

fn of_filter(
    filter: Filter,
    results: Results,
    version: SemanticsVersion,
) -> Result<Transformed<LogicalPlan>> {
    let (window, columns) = match filter.input.as_ref() {
        LogicalPlan::Window(window) => (window, None),
        // Only a projection of plain columns qualifies.
        LogicalPlan::Projection(projection)
            if projection.expr.iter().all(|expr| matches!(expr, Expr::Column(_))) =>
        {
            match projection.input.as_ref() {
                LogicalPlan::Window(window) => (window, Some(projection)),
                _ => return Ok(Transformed::no(LogicalPlan::Filter(filter))),
            }
        }
        _ => return Ok(Transformed::no(LogicalPlan::Filter(filter))),
    };
    let Some((ranking, number)) = numbering(window) else {
        return Ok(Transformed::no(LogicalPlan::Filter(filter)));
    };
    let mut last = u64::MAX;
    let mut rest = Vec::new();
    for condition in split_conjunction_owned(filter.predicate.clone()) {
        let plain = without_cast(&condition).filter(|_| version >= SemanticsVersion::V4);
        match rank_bound(plain.as_ref().unwrap_or(&condition), &number) {
            Some((bound, is_all)) => {
                last = last.min(bound);
                rest.extend((!is_all).then_some(condition));
            }
            None => rest.push(condition),
        }
    }
    if last == u64::MAX || is_counted(window, results)? {
        return Ok(Transformed::no(LogicalPlan::Filter(filter)));
    }
    let Expr::WindowFunction(call) = unaliased(&window.window_expr[0]) else {
        return Ok(Transformed::no(LogicalPlan::Filter(filter)));
    };
    let by = (call.params.partition_by.clone(), call.params.order_by.clone());
    let field = window.schema.fields().last().cloned();
    let input = window.input.as_ref().clone();
    let mut plan = plan_of(TopN::try_new(input, by, ranking, (0, last), field)?);
    if let Some(Projection { expr, schema, .. }) = columns {
        let projection =
            Projection::try_new_with_schema(expr.clone(), Arc::new(plan), Arc::clone(schema))?;
        plan = LogicalPlan::Projection(projection);
    }
    Ok(Transformed::yes(match conjunction(rest) {
        Some(rest) => LogicalPlan::Filter(Filter::try_new(rest, Arc::new(plan))?),
        None => plan,
    }))
}

/// Returns whether a running count is better than a Top-N, because it never retracts. That holds
/// for arrival order, and for event-time order if the sink cannot take updates.
fn is_counted(window: &Window, results: Results) -> Result<bool> {
    let input = derive(&window.input, results)?.properties;
    let may_wait = results == Results::Final && !input.bounded;
    Ok(RunningCalls::of(window, &input)
        .is_some_and(|running| running.order_by.is_empty() || may_wait))
}

/// Returns the ranking function and its output column, if the node computes nothing else.
fn numbering(window: &Window) -> Option<(Ranking, Column)> {
    let [expr] = window.window_expr.as_slice() else { return None };
    let Expr::WindowFunction(call) = unaliased(expr) else { return None };
    let WindowFunctionDefinition::WindowUDF(function) = &call.fun else { return None };
    let ranking = match function.name().to_lowercase().as_str() {
        "row_number" => Ranking::RowNumber,
        "rank" => Ranking::Rank,
        "dense_rank" => Ranking::DenseRank,
        _ => return None,
    };
    let is_plain = call.params.filter.is_none() && !call.params.distinct;
    is_plain.then_some((ranking, window.schema.columns().pop()?))
}
