//! The operators that there are.

use std::sync::Arc;

use datafusion::physical_expr::PhysicalExpr;

use super::{
    ChangelogJoinSpec, GroupAggregateSpec, IntervalJoinSpec, LimitSpec, LookupJoinSpec,
    MaterializeSpec, OverAggregateSpec, RunningAggregateSpec, SessionAssignSpec, SortSpec,
    TopNSpec, UnnestSpec, WindowAggregateSpec, WindowJoinSpec, WindowSpec,
};

/// What an operator does. Expressions and column indices refer to its input's columns.
#[derive(Debug, Clone, PartialEq)]
pub enum OperatorSpec {
    /// Computes one output column per expression.
    Project(Vec<Arc<dyn PhysicalExpr>>),
    /// Keeps the rows for which the expression is true.
    Filter(Arc<dyn PhysicalExpr>),
    /// Repeats each row for the elements of its arrays.
    Unnest(UnnestSpec),
    /// Makes insertions of changes, with their kind as a first column. An update leaves these columns as they are.
    ChangelogEncode(Vec<usize>),
    /// Appends values to each row, with which it is also taken back.
    Materialize(MaterializeSpec),
    /// Appends `window_start`, `window_end` and `window_time`, once per window of the row.
    WindowAssign(WindowSpec),
    /// Appends the window's columns to the rows of sessions once these are over.
    SessionAssign(SessionAssignSpec),
    /// Aggregates per window and key, and emits a window when the watermark passes its end.
    WindowAggregate(WindowAggregateSpec),
    /// Aggregates per key without end, and emits changes.
    GroupAggregate(GroupAggregateSpec),
    /// Joins rows of the same window.
    WindowJoin(WindowJoinSpec),
    /// Joins append-only streams whose event times lie within an interval.
    IntervalJoin(IntervalJoinSpec),
    /// Joins streams whose rows are kept for ever, and emits changes.
    ChangelogJoin(ChangelogJoinSpec),
    /// Joins a stream (port 0) with a bounded table (port 1), which is read to its end first.
    LookupJoin(LookupJoinSpec),
    /// Computes functions OVER the rows of each key, and emits changes.
    OverAggregate(OverAggregateSpec),
    /// Computes functions OVER the rows before each row of an append-only stream, and emits each once.
    RunningAggregate(RunningAggregateSpec),
    /// Passes on the first rows of each key, and emits changes.
    TopN(TopNSpec),
    /// Passes on the first rows of an append-only stream, in one subtask.
    Limit(LimitSpec),
    /// Emits the rows of an append-only stream in order once it has ended, in one subtask.
    Sort(SortSpec),
}
