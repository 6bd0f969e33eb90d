//! Recomputes ranks and running aggregates from the nearest changed row on, and only while they differ.
//!
//! A large group is divided into *segments*, each beginning with the first of some peers. The *carry* of a
//! segment sums up all earlier rows, so its results follow from its own rows and that carry. Segments
//! are never saved: the first change after a restore computes all rows before it.

use std::collections::BTreeMap;
use std::ops::Bound;
use std::sync::Arc;

use arrow::array::{ArrayRef, AsArray as _, RecordBatch};
use arrow::compute::filter;
use arrow::compute::kernels::numeric;
use arrow::datatypes::SchemaRef;
use datafusion::common::ScalarValue;
use datafusion::error::Result as DataFusionResult;
use datafusion::logical_expr::{WindowFrameBound, WindowFrameUnits, WindowFunctionDefinition};
use datafusion::physical_expr::PhysicalExprRef;
use datafusion::physical_expr::aggregate::{AggregateExprBuilder, AggregateFunctionExpr};
use rainstorm_core::Result;
use rainstorm_core::batch::columns::cast_to_field;
use rainstorm_core::graph::{OverAggregateSpec, OverCall};
use rainstorm_core::memory::generated;
use rainstorm_functions::aggregate_name;

use super::affected_rows::{Change, versions};
use super::{Changes, Computed, OverAggregate, failed_call};
use crate::state::memory::pages::ArenaRef;
use crate::state::memory::ranked::RankedRow;

/// The usual number of rows in a segment.
const SEGMENT_ROWS: usize = 128;

/// The state of each call. Before the first row, the states are empty.
type Carry = Vec<Vec<ScalarValue>>;
/// An encoded sort key.
type Start = Box<[u8]>;
/// The carry of each segment but the first, by the sort key at which it begins.
type Segments = BTreeMap<Start, Carry>;

/// How a call continues after earlier rows.
enum Continuation {
    /// The state is the last earlier result, and is added.
    Number,
    /// The state is the number of earlier rows, and is added.
    Rank,
    /// The state is that of an accumulator. Floats are added in the same order as without segments.
    Aggregate(Box<AggregateFunctionExpr>),
}

impl Continuation {
    fn of(call: &OverCall, input: &SchemaRef) -> Option<Self> {
        let is_running = call.frame.start_bound.is_unbounded()
            && call.frame.end_bound == WindowFrameBound::CurrentRow
            && !call.distinct;
        let output = call.output.data_type();
        match (aggregate_name(call.function.name()), &call.function) {
            ("row_number" | "dense_rank", _) => Some(Self::Number),
            ("rank", _) => Some(Self::Rank),
            (
                "count" | "sum" | "avg" | "min" | "max",
                WindowFunctionDefinition::AggregateUDF(function),
            ) if is_running && output.is_primitive() => {
                let builder = AggregateExprBuilder::new(Arc::clone(function), call.args.clone());
                let aggregate = builder.schema(Arc::clone(input)).alias(call.output.name()).build();
                Some(Self::Aggregate(Box::new(aggregate.ok()?)))
            }
            _ => None,
        }
    }
}

/// Adds the state of a rank to the results that some rows have alone, and advances the state.
fn continue_rank(
    own: &ArrayRef,
    counts_rows: bool,
    state: &mut Vec<ScalarValue>,
) -> DataFusionResult<ArrayRef> {
    let earlier = state.pop().map_or_else(|| ScalarValue::new_zero(own.data_type()), Ok)?;
    let results = numeric::add(own, &earlier.to_scalar()?)?;
    state.push(if counts_rows {
        earlier.add(ScalarValue::from(own.len() as u64).cast_to(own.data_type())?)?
    } else {
        ScalarValue::try_from_array(&results, own.len() - 1)?
    });
    Ok(results)
}

/// Computes a running aggregate, and advances its state. `is_last` tells at which rows a frame ends.
fn continue_aggregate(
    aggregate: &AggregateFunctionExpr,
    call: &OverCall,
    rows: &RecordBatch,
    is_last: impl Fn(usize) -> bool,
    state: &mut Vec<ScalarValue>,
) -> DataFusionResult<ArrayRef> {
    let values =
        |expr: &PhysicalExprRef| generated::evaluate(expr, rows)?.into_array(rows.num_rows());
    let args = call.args.iter().map(values).collect::<DataFusionResult<Vec<_>>>()?;
    let taken = call.filter.as_ref().map(values).transpose()?;
    let mut accumulator = aggregate.create_accumulator()?;
    if !state.is_empty() {
        accumulator.merge_batch(
            &state.iter().map(ScalarValue::to_array).collect::<DataFusionResult<Vec<_>>>()?,
        )?;
    }
    let mut results = Vec::with_capacity(rows.num_rows());
    for last in (0..rows.num_rows()).filter(|row| is_last(*row)) {
        let first = results.len();
        let new = |values: &ArrayRef| values.slice(first, last + 1 - first);
        let of_arg = |arg| match &taken {
            Some(taken) => filter(&new(arg), new(taken).as_boolean()),
            None => Ok(new(arg)),
        };
        accumulator.update_batch(&args.iter().map(of_arg).collect::<Result<Vec<_>, _>>()?)?;
        results.resize(last + 1, accumulator.evaluate()?);
    }
    *state = accumulator.state()?;
    ScalarValue::iter_to_array(results)
}

/// The segments of the large groups of an operator whose calls are all cumulative.
pub(super) struct Cumulative {
    calls: Vec<Continuation>,
    groups: BTreeMap<u32, Segments>,
    segments: usize,
}

impl Cumulative {
    /// Returns `None` if a call is not cumulative.
    pub(super) fn new(spec: &OverAggregateSpec, input: &SchemaRef) -> Option<Self> {
        let calls =
            spec.calls.iter().map(|call| Continuation::of(call, input)).collect::<Option<_>>()?;
        (!spec.order_by.is_empty()).then_some(Self { calls, groups: BTreeMap::new(), segments: 0 })
    }

    /// Returns whether a group with this many rows is computed by segments.
    pub(super) fn takes(&self, id: u32, rows: i64) -> bool {
        rows > 2 * SEGMENT_ROWS as i64 || self.groups.contains_key(&id)
    }

    /// Returns an estimate of the memory in use, with 128 bytes for a sort key and its tree entry.
    pub(super) fn memory_bytes(&self) -> usize {
        self.segments * (128 + self.calls.len() * 2 * size_of::<ScalarValue>())
    }
}

impl OverAggregate {
    /// Appends the changes of a group's results to `output`.
    pub(super) fn compare_segments(
        &self,
        cumulative: &mut Cumulative,
        id: u32,
        mut changes: Vec<Change>,
        output: &mut Changes,
    ) -> Result<()> {
        let groups = &self.groups;
        changes.sort_unstable_by(|one, other| groups.row(one.place).cmp(groups.row(other.place)));
        let mut changes = &changes[..];
        let mut segments = cumulative.groups.remove(&id).unwrap_or_default();
        cumulative.segments -= segments.len();
        // The next segment with its old and its new carry, if these differ.
        let mut next: Option<(Start, [Carry; 2])> = None;
        let with_change = |change: &Change, segments: &Segments| {
            let earlier = (Bound::Unbounded, Bound::Included(groups.order_of(change.place)));
            let found = segments.range::<[u8], _>(earlier).next_back();
            let (start, carry) =
                found.map_or_default(|(start, carry)| (start.clone(), carry.clone()));
            (start, [carry.clone(), carry])
        };
        while let Some((start, [mut old, mut new])) =
            next.take().or_else(|| Some(with_change(changes.first()?, &segments)))
        {
            let (rows, end) = self.segment(id, &start, &segments);
            let is_within = |change: &Change| {
                end.as_deref().is_none_or(|end| groups.order_of(change.place) < end)
            };
            let (own, rest) = changes.split_at(changes.partition_point(is_within));
            changes = rest;
            let [before, after] = versions(groups, rows, own, usize::MAX);
            let before = self.continued(cumulative, id, &before, &mut old)?;
            let after = self.continued(cumulative, id, &after, &mut new)?;
            if after.places.len() < SEGMENT_ROWS / 4 {
                segments.remove(&start);
            }
            if let Some(end) = end {
                segments.insert(end.clone(), new.clone());
                next = (old != new).then_some((end, [old, new]));
            }
            self.compare(id, before, after, output);
        }
        if !segments.is_empty() && !groups.group(id).is_empty() {
            cumulative.segments += segments.len();
            cumulative.groups.insert(id, segments);
        }
        Ok(())
    }

    /// Returns the rows of a segment, and the start of the next. One that has grown too long ends early.
    fn segment(
        &self,
        id: u32,
        start: &[u8],
        segments: &Segments,
    ) -> (Vec<RankedRow>, Option<Start>) {
        let later = (Bound::Excluded(start), Bound::Unbounded);
        let end = segments.range::<[u8], _>(later).next().map(|(end, _)| end);
        let order = |row: &RankedRow| self.groups.order_of(row.place);
        let mut rows: Vec<RankedRow> = Vec::new();
        let mut cut = None;
        for row in self
            .groups
            .rows_from(id, start)
            .take_while(|row| end.is_none_or(|end| order(row) < &**end))
        {
            if let Some(cut) = cut.filter(|cut| rows.len() >= cut + SEGMENT_ROWS) {
                let end = order(&rows[cut]).into();
                rows.truncate(cut);
                return (rows, Some(end));
            }
            if cut.is_none()
                && rows.len() >= SEGMENT_ROWS
                && order(&rows[rows.len() - 1]) != order(row)
            {
                cut = Some(rows.len());
            }
            rows.push(*row);
        }
        (rows, end.cloned())
    }

    /// Computes the results of a segment, and turns its carry into that of the next.
    fn continued(
        &self,
        cumulative: &Cumulative,
        id: u32,
        places: &[ArenaRef],
        carry: &mut Carry,
    ) -> Result<Computed> {
        carry.resize(cumulative.calls.len(), Vec::new());
        let order = |place: &ArenaRef| self.groups.order_of(*place);
        let is_last_peer = |row: usize| places.get(row + 1).map(order) != Some(order(&places[row]));
        self.compute_with(id, places.to_vec(), |index, rows| {
            let (call, state) = (&self.spec.calls[index], &mut carry[index]);
            let results = match &cumulative.calls[index] {
                Continuation::Number => continue_rank(&self.evaluate(index, rows)?, false, state),
                Continuation::Rank => continue_rank(&self.evaluate(index, rows)?, true, state),
                Continuation::Aggregate(aggregate) => {
                    let is_last =
                        |row| call.frame.units == WindowFrameUnits::Rows || is_last_peer(row);
                    continue_aggregate(aggregate, call, rows, is_last, state)
                }
            };
            cast_to_field(results.map_err(|error| failed_call(call, error))?, &call.output)
        })
    }
}
