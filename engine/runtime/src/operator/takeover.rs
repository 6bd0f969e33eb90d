//! What the state of an operator gives to its successor, when a view is replaced.

use std::sync::Arc;

use arrow::array::{AsArray as _, Int8Array, RecordBatch, UInt32Array};
use arrow::datatypes::{Int32Type, SchemaRef};
use rainstorm_core::batch::{Batch, TARGET_BATCH_ROWS, record_batch};
use rainstorm_core::graph::{OperatorNode, OperatorSpec};
use rainstorm_core::{Error, Result};

use super::aggregate::accumulators::column;
use super::aggregate::call::Aggregate;
use super::aggregate::group_aggregate::GroupAggregate;
use super::{Operator as _, OperatorContext, Output};
use crate::state::{ColumnSelection, StateReader, StoredInput};

/// The columns of the state of an aggregation before its keys.
const LEADING_COLUMNS: usize = 2;

/// Returns the state table of an aggregation, and the columns that it has with only the `kept`
/// aggregates, in their order.
///
/// # Errors
/// `Internal` for any other operator.
#[doc(hidden)]
pub fn state_of_aggregates(
    node: &OperatorNode,
    kept: &[usize],
) -> Result<(String, ColumnSelection)> {
    let input = &node.inputs[0];
    let (table, keys, calls, mode) = match &node.spec {
        OperatorSpec::GroupAggregate(it) => ("groups", &it.keys, &it.aggregates, Some(it.input)),
        OperatorSpec::WindowAggregate(it) => ("slices", &it.keys, &it.aggregates, None),
        _ => return Err(Error::Internal("the operator has no aggregates".to_owned())),
    };
    let mut starts = vec![LEADING_COLUMNS + keys.len()];
    for call in calls {
        let aggregate = Arc::new(Aggregate::new(call, input)?);
        let width = match mode {
            Some(mode) => column(call, &aggregate, input, mode)?.state_columns(),
            None => aggregate.state_columns(),
        };
        starts.push(starts[starts.len() - 1] + width);
    }
    let states = kept.iter().flat_map(|call| starts[*call]..starts[call + 1]);
    // The list of a group's rows depends on all arguments, so it is left out.
    let selection =
        ColumnSelection { columns: (0..starts[0]).chain(states).collect(), rest: usize::MAX };
    Ok((table.to_owned(), selection))
}

/// Returns the results that an aggregation has emitted for the groups in a piece of its state.
pub(crate) fn results_in(
    piece: &StateReader,
    node: &OperatorNode,
    context: &OperatorContext,
) -> Result<Vec<Batch>> {
    let OperatorSpec::GroupAggregate(spec) = &node.spec else {
        return Err(Error::Internal("only an aggregation can repeat its results".to_owned()));
    };
    let (mut groups, mut output) = (GroupAggregate::new(spec, node, context)?, Output::default());
    groups.restore(piece)?;
    groups.repeat_results(&mut output)?;
    Ok(output.drain().collect())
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
