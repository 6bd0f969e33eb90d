//! Finds deduplications whose watermark is needed further up.
//!
//! Keeping the first row by event time can be a Top-N, which updates its row and has no watermark,
//! or a running count, which waits for the watermark and passes it on.

use datafusion::error::Result;
use datafusion::logical_expr::{Expr, LogicalPlan, Window};

use super::{Derived, Results, RunningCalls, WindowTable, derive, node_of, unaliased};

/// How much of the pattern lies at or below a node.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Found {
    Nothing,
    /// `ROW_NUMBER` by ascending event time.
    Numbered,
    /// A filter above that.
    Filtered,
    /// A window, or another node that needs the watermark, above that.
    Awaited,
}

/// Returns whether a node of an analyzed plan needs the watermark of a deduplication by event time.
///
/// # Errors
/// As [`derive()`].
pub fn waits_above_deduplication(plan: &LogicalPlan) -> Result<bool> {
    Ok(found(&derive(plan, Results::Changes)?) == Found::Awaited)
}

fn found(node: &Derived<'_>) -> Found {
    let below = node.inputs.iter().map(found).max().unwrap_or(Found::Nothing);
    let waits = node.properties.waits
        || node_of::<WindowTable>(node.plan).is_some_and(|table| table.time.is_some());
    match (below, node.plan) {
        (Found::Nothing, LogicalPlan::Window(window))
            if numbers_by_time(window, &node.inputs[0]) =>
        {
            Found::Numbered
        }
        (Found::Numbered, LogicalPlan::Filter(_)) => Found::Filtered,
        (Found::Filtered, _) if waits => Found::Awaited,
        _ => below,
    }
}

fn numbers_by_time(window: &Window, input: &Derived<'_>) -> bool {
    let is_row_number = |expr| matches!(unaliased(expr), Expr::WindowFunction(call) if call.fun.name() == "row_number");
    window.window_expr.iter().any(is_row_number)
        && RunningCalls::of(window, &input.properties).is_some_and(|it| !it.order_by.is_empty())
}
