//! What the state of an operator gives to its successor, when a view is replaced.

use std::sync::Arc;

use arrow::array::{ArrayRef, AsArray as _, Int8Array, RecordBatch, UInt32Array};
use arrow::datatypes::{Int32Type, SchemaRef};
use rainstorm_core::batch::{Batch, TARGET_BATCH_ROWS, record_batch};
use rainstorm_core::graph::{
    AggregateCall, ChangelogMode, CollectErrorsSpec, OperatorNode, OperatorSpec,
    WindowAggregateSpec,
};
use rainstorm_core::{Error, Result};

use super::aggregate::accumulators::column;
use super::aggregate::call::Aggregate;
use super::aggregate::group_aggregate::GroupAggregate;
use super::aggregate::group_aggregate::large_groups::VALUES;
use super::changelog::collect_errors::CollectErrors;
use super::window::partial_groups::empty_slice;
use super::{Operator as _, OperatorContext, Output};
use crate::state::{ColumnSelection, StateReader, StoredInput, Takeover};

/// The columns of the state of an aggregation before its keys.
const LEADING_COLUMNS: usize = 2;

/// An aggregation with or without a window.
struct Aggregation<'a> {
    table: &'static str,
    input: &'a SchemaRef,
    keys: usize,
    calls: &'a [AggregateCall],
    /// `None` with a window.
    mode: Option<ChangelogMode>,
}

impl<'a> Aggregation<'a> {
    fn of(node: &'a OperatorNode) -> Result<Self> {
        let windowed = |spec: &'a WindowAggregateSpec, input| Self {
            table: "slices",
            input,
            keys: spec.keys.len(),
            calls: &spec.aggregates,
            mode: None,
        };
        let input = &node.inputs[0];
        match &node.spec {
            OperatorSpec::GroupAggregate(spec) => Ok(Self {
                table: "groups",
                input,
                keys: spec.keys.len(),
                calls: &spec.aggregates,
                mode: Some(spec.input),
            }),
            OperatorSpec::WindowAggregate(spec) => Ok(windowed(spec, input)),
            OperatorSpec::FinalWindowAggregate(spec) => Ok(windowed(&spec.whole, &spec.rows)),
            _ => Err(Error::Internal("the operator has no aggregates".to_owned())),
        }
    }

    /// Returns the first state column of each aggregate, and then the end of the last.
    fn state_starts(&self) -> Result<Vec<usize>> {
        let mut starts = vec![LEADING_COLUMNS + self.keys];
        for call in self.calls {
            let aggregate = Arc::new(Aggregate::new(call, self.input)?);
            let width = match self.mode {
                Some(mode) => column(call, &aggregate, self.input, mode)?.state_columns(),
                None => aggregate.state_columns(),
            };
            starts.push(starts[starts.len() - 1] + width);
        }
        Ok(starts)
    }

    /// Returns the state of an aggregate for one group without rows.
    fn empty_state(&self, index: usize) -> Result<Vec<ArrayRef>> {
        let call = &self.calls[index];
        let aggregate = Arc::new(Aggregate::new(call, self.input)?);
        let Some(mode) = self.mode else { return empty_slice(call, &aggregate, self.input) };
        let mut groups = column(call, &aggregate, self.input, mode)?;
        groups.grow(1);
        groups.state(&[0])
    }
}

/// Returns the state tables of an aggregation, and the columns that they have with only the `kept`
/// aggregates, in their order.
///
/// # Errors
/// `Internal` for any other operator.
#[doc(hidden)]
pub fn state_of_aggregates(
    node: &OperatorNode,
    kept: &[usize],
) -> Result<Vec<(String, ColumnSelection)>> {
    let aggregation = Aggregation::of(node)?;
    let starts = aggregation.state_starts()?;
    let states = kept.iter().flat_map(|call| starts[*call]..starts[call + 1]);
    // The list of a group's rows depends on all arguments, so it is left out.
    let selection =
        ColumnSelection { columns: (0..starts[0]).chain(states).collect(), rest: usize::MAX };
    let tables = [Some(aggregation.table), aggregation.mode.map(|_| VALUES)];
    Ok(tables.into_iter().flatten().map(|table| (table.to_owned(), selection.clone())).collect())
}

/// Looks for the instruction to take over another operator's state. The stored groups then get the state of
/// an empty group for each new aggregate.
pub(crate) fn begin(state: &mut StateReader, node: &OperatorNode) -> Result<Option<Arc<Takeover>>> {
    let takeover = state.begin_takeover()?;
    for call in takeover.iter().flat_map(|takeover| &takeover.new_aggregates) {
        let aggregation = Aggregation::of(node)?;
        let start = aggregation.state_starts()?[*call];
        state.add_constants((start..).zip(aggregation.empty_state(*call)?));
    }
    Ok(takeover)
}

/// Computes the results that an operator has emitted, from one piece of its state at a time.
pub(crate) enum Repeater {
    /// Holds the values of all large groups, since those of one group may be in any piece.
    Groups(Box<GroupAggregate>),
    Errors(CollectErrorsSpec),
}

impl Repeater {
    /// Prepares for the pieces of `state`.
    pub(crate) fn new(
        state: &StateReader,
        node: &OperatorNode,
        context: &OperatorContext,
    ) -> Result<Self> {
        match &node.spec {
            OperatorSpec::GroupAggregate(spec) => {
                let mut groups = GroupAggregate::new(spec, node, context)?;
                state.pieces()?.try_for_each(|piece| groups.restore_values(&piece?))?;
                Ok(Self::Groups(Box::new(groups)))
            }
            OperatorSpec::CollectErrors(spec) => Ok(Self::Errors(*spec)),
            _ => Err(Error::Internal("the operator cannot repeat its results".to_owned())),
        }
    }

    /// Returns the results for a piece of state.
    pub(crate) fn results_in(&mut self, piece: &StateReader) -> Result<Vec<Batch>> {
        let mut output = Output::default();
        match self {
            Self::Groups(groups) => groups.repeat_results(piece, &mut output)?,
            Self::Errors(spec) => {
                let mut errors = CollectErrors::new(*spec)?;
                errors.restore(piece)?;
                errors.repeat_results(&mut output)?;
            }
        }
        Ok(output.drain().collect())
    }
}

/// Returns the input rows in a piece of state, each as often as it is stored.
pub(crate) fn rows_in(
    piece: &StateReader,
    input: &StoredInput,
    schema: &SchemaRef,
) -> Result<Vec<Batch>> {
    let mut batches = Vec::new();
    for stored in piece.keyed(&input.table, StoredInput::VERSION)? {
        let mismatch = || Error::restore("the state of a view", "its rows have other columns");
        let (own, more) =
            stored.columns().split_at_checked(schema.fields().len()).ok_or_else(mismatch)?;
        let rows = record_batch(Arc::clone(schema), own.to_vec(), stored.num_rows());
        let rows = rows.map_err(|error| Error::restore("the state of a view", error))?;
        let copies = if input.has_copies {
            let copies = more.first().and_then(|column| column.as_primitive_opt::<Int32Type>());
            copies.ok_or_else(mismatch)?.values().to_vec()
        } else {
            vec![1; rows.num_rows()]
        };
        batches.extend(repeated(&rows, &copies)?);
    }
    Ok(batches)
}

/// Repeats each row. A negative number gives retractions, which wait for their rows.
fn repeated(rows: &RecordBatch, copies: &[i32]) -> Result<Vec<Batch>> {
    let places = (0_u32..)
        .zip(copies)
        .flat_map(|(row, it)| std::iter::repeat_n(row, it.unsigned_abs() as usize));
    let all = Batch::insert(rows.clone());
    let batch = |places: &[u32]| {
        let rows = all.take(&UInt32Array::from(places.to_vec()))?;
        let weights = places.iter().map(|row| copies[*row as usize].signum() as i8);
        if weights.clone().all(|weight| weight > 0) {
            return Ok(rows);
        }
        Batch::changes(rows.into_parts().0, Int8Array::from_iter_values(weights))
    };
    places.collect::<Vec<_>>().chunks(TARGET_BATCH_ROWS).map(batch).collect()
}
