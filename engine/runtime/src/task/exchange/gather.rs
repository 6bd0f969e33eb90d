//! Gathers small batches into one, on both sides of an exchange.

use std::sync::Arc;

use arrow::array::{Int8Array, UInt32Array};
use arrow::compute::concat_batches;
use rainstorm_core::batch::size::held_bytes;
use rainstorm_core::batch::{Batch, TARGET_BATCH_BYTES, TARGET_BATCH_ROWS, record_batch, views};
use rainstorm_core::{Error, Result};

/// A batch of at least this many rows is passed on as it is.
pub(super) const LARGE_BATCH_ROWS: usize = TARGET_BATCH_ROWS / 4;

/// Batches with the same schema, in order.
#[derive(Debug, Default)]
pub(super) struct Gathered {
    batches: Vec<Batch>,
    pub(super) rows: usize,
    pub(super) bytes: usize,
}

impl Gathered {
    /// Returns whether a batch of this size may be added.
    pub(super) fn accepts(&self, batch: &Batch, bytes: usize) -> bool {
        self.batches.first().is_none_or(|first| {
            batch.num_rows() < LARGE_BATCH_ROWS
                && self.rows + batch.num_rows() <= TARGET_BATCH_ROWS
                && self.bytes + bytes <= TARGET_BATCH_BYTES
                && first.rows().schema_ref() == batch.rows().schema_ref()
        })
    }

    /// Returns whether it is a single large batch, which is not worth copying.
    pub(super) fn is_large(&self) -> bool {
        self.batches.len() == 1 && self.rows >= LARGE_BATCH_ROWS
    }

    pub(super) fn push(&mut self, batch: Batch, bytes: usize) {
        self.rows += batch.num_rows();
        self.bytes += bytes;
        self.batches.push(batch);
    }

    /// Removes the batches and returns their concatenation, which shares their string buffers.
    pub(super) fn take(&mut self) -> Result<Option<Batch>> {
        let Self { mut batches, .. } = std::mem::take(self);
        if batches.len() <= 1 {
            return Ok(batches.pop());
        }
        let rows = concat_batches(batches[0].rows().schema_ref(), batches.iter().map(Batch::rows))
            .map_err(|error| Error::compute("gather rows", error))?;
        let whole = match weights(&batches) {
            Some(weights) => Batch::changes(rows, weights)?,
            None => Batch::insert(rows),
        };
        let hashed = batches[0].hashed_columns().and_then(|keys| {
            let all = batches.iter().map(|batch| Some(&batch.hashes_of(keys)?.values()[..]));
            Some((keys, all.collect::<Option<Vec<_>>>()?.concat()))
        });
        Ok(Some(match hashed {
            Some((keys, hashes)) => whole.with_hashes(keys, hashes.into()),
            None => whole,
        }))
    }
}

/// Concatenates the weights of batches, if any has weights.
fn weights(batches: &[Batch]) -> Option<Int8Array> {
    batches.iter().find_map(Batch::weights)?;
    let mut all = Vec::with_capacity(batches.iter().map(Batch::num_rows).sum());
    for batch in batches {
        match batch.weights() {
            Some(weights) => all.extend_from_slice(weights.values()),
            None => all.resize(all.len() + batch.num_rows(), 1),
        }
    }
    Some(all.into())
}

/// Copies a small batch if it retains much more memory than its rows need.
pub(super) fn detach(batch: Batch) -> Result<Batch> {
    let count = batch.num_rows();
    if count >= LARGE_BATCH_ROWS || held_bytes(batch.rows()) <= 2 * batch.memory_bytes() {
        return Ok(batch);
    }
    let (rows, weights) = batch.take(&UInt32Array::from_iter_values(0..count as u32))?.into_parts();
    let columns = rows.columns().iter().map(views::own).collect();
    let rows = record_batch(Arc::clone(rows.schema_ref()), columns, count)
        .map_err(|error| Error::compute("gather rows", error))?;
    let copy = match weights {
        Some(weights) => Batch::changes(rows, weights)?,
        None => Batch::insert(rows),
    };
    Ok(match batch.hashed_columns().and_then(|keys| Some((keys, batch.hashes_of(keys)?))) {
        Some((keys, hashes)) => copy.with_hashes(keys, hashes.values().to_vec().into()),
        None => copy,
    })
}

#[cfg(test)]
mod tests {
    use arrow::array::{ArrayRef, Int64Array, RecordBatch, StringViewArray};

    use super::*;

    fn rows() -> RecordBatch {
        let texts = (0..100).map(|row| format!("a text too long for a view, row {row}"));
        let texts: ArrayRef = Arc::new(StringViewArray::from_iter_values(texts));
        let numbers: ArrayRef = Arc::new(Int64Array::from_iter_values(0..100));
        RecordBatch::try_from_iter([("text", texts), ("n", numbers)]).unwrap()
    }

    #[test]
    fn a_detached_row_retains_no_others() {
        let row = rows().slice(40, 1);
        let detached = detach(Batch::insert(row.clone())).unwrap();
        assert_eq!(detached.rows(), &row);
        assert!(held_bytes(detached.rows()) < 200, "{}", held_bytes(detached.rows()));
    }

    #[test]
    fn insertions_and_retractions_keep_their_order_and_weights() {
        let mut gathered = Gathered::default();
        gathered.push(Batch::insert(rows().slice(0, 2)), 0);
        gathered.push(Batch::changes(rows().slice(2, 2), vec![-1, 1].into()).unwrap(), 0);
        let whole = gathered.take().unwrap().unwrap();
        assert_eq!(whole.rows(), &rows().slice(0, 4));
        assert_eq!(whole.weights(), Some(&vec![1, 1, -1, 1].into()));
        assert!(gathered.take().unwrap().is_none());
    }
}
