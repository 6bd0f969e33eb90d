//! The weights of what a join emits.

use arrow::array::{BooleanArray, Int8Array, RecordBatch};
use hashbrown::HashSet;

use crate::Result;
use crate::batch::Batch;
use crate::hash::hash_columns;
use crate::operator::join::store::side::Arrived;

/// Makes a batch of rows that all come or are all taken back.
pub(crate) fn weighted(rows: RecordBatch, weight: i8) -> Result<Batch> {
    if weight > 0 {
        return Ok(Batch::insert(rows));
    }
    let weights = Int8Array::from_value(weight, rows.num_rows());
    Batch::changes(rows, weights)
}

/// Gives pairs the weights of their probing rows.
pub(crate) fn changed(rows: RecordBatch, arrived: &Arrived, probes: &[u32]) -> Result<Batch> {
    if arrived.weights.is_none() {
        return Ok(Batch::insert(rows));
    }
    let weights = probes.iter().map(|row| arrived.weight(*row as usize));
    Batch::changes(rows, Int8Array::from_iter_values(weights))
}

/// Divides a batch into the retractions that may come out before all else, and the rest. None overtakes the insertion
/// of its row: where state expires, it would pass for that of a row that is long gone.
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
