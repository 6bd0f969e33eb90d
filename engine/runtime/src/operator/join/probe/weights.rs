//! Assigns weights to the output of a join.

use arrow::array::{BooleanArray, Int8Array, RecordBatch};
use hashbrown::HashSet;
use rainstorm_core::Result;
use rainstorm_core::batch::Batch;
use rainstorm_core::hash::hash_columns;

use crate::operator::join::store::side::InputRows;

/// Creates a batch in which every row has the same weight.
pub(crate) fn weighted(rows: RecordBatch, weight: i8) -> Result<Batch> {
    if weight > 0 {
        return Ok(Batch::insert(rows));
    }
    let weights = Int8Array::from_value(weight, rows.num_rows());
    Batch::changes(rows, weights)
}

/// Gives pairs the weights of their probing rows.
pub(crate) fn changed(rows: RecordBatch, incoming: &InputRows, probes: &[u32]) -> Result<Batch> {
    if incoming.weights.is_none() {
        return Ok(Batch::insert(rows));
    }
    let weights = probes.iter().map(|row| incoming.weight(*row as usize));
    Batch::changes(rows, Int8Array::from_iter_values(weights))
}

/// Splits a batch into the retractions that can be emitted first, and the rest. A retraction never
/// overtakes the insertion of its row: with a state TTL downstream, it would be mistaken for that
/// of an expired row.
pub(crate) fn retractions_first(batch: Batch) -> Result<[Batch; 2]> {
    let Some(weights) = batch.weights() else { return Ok([batch.slice(0, 0), batch]) };
    let (mut hashes, mut inserted) = (Vec::new(), HashSet::new());
    hash_columns(batch.rows().columns(), &mut hashes)?;
    let may_lead = weights.values().iter().zip(hashes).map(|(weight, hash)| {
        if *weight > 0 {
            inserted.insert(hash);
        }
        !inserted.contains(&hash)
    });
    let first = BooleanArray::new(may_lead.collect(), None);
    Ok([batch.filter(&first)?, batch.filter(&BooleanArray::new(!first.values(), None))?])
}
