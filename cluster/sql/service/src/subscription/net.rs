//! Puts net changes into the order in which they are shown, and gives them their kinds.

use std::sync::Arc;

use arrow::array::{Int8Array, RecordBatch, UInt32Array};
use arrow::compute::{concat_batches, take_record_batch};
use arrow::datatypes::SchemaRef;
use arrow::error::ArrowError;
use futures::{Stream, TryStreamExt as _};
use rainstorm_core::batch::Batch;
use rainstorm_core::memory::{MemoryBudget, NO_JOB_LIMIT, Reservation};
use rainstorm_core::{Error, RowKind, row_kinds};

use crate::key_order::order_by;

/// The name of a subscription in errors about memory.
pub(super) const MEMORY_HOLDER: &str = "a subscription";

/// Net changes in the order in which they are shown: the deletions, and then the others by key.
pub(crate) struct NetChanges {
    rows: RecordBatch,
    order: Vec<(RowKind, u32)>,
    _memory: Reservation,
}

impl NetChanges {
    pub(crate) async fn collect(
        batches: impl Stream<Item = Result<Batch, Error>>,
        schema: &SchemaRef,
        key: &[usize],
    ) -> Result<Self, Error> {
        let mut memory = Arc::new(MemoryBudget::in_process(NO_JOB_LIMIT)).hold(MEMORY_HOLDER, 0)?;
        let (mut batches, mut changes) = (std::pin::pin!(batches), Vec::new());
        while let Some(batch) = batches.try_next().await? {
            // Pairing copies the rows.
            memory.grow(2 * batch.memory_bytes())?;
            changes.push(batch);
        }
        let (rows, order) = if changes.is_empty() {
            (RecordBatch::new_empty(Arc::clone(schema)), Vec::new())
        } else {
            paired(changes, schema, key)?
        };
        Ok(Self { rows, order, _memory: memory })
    }

    /// Returns the rows with their kinds, in batches of at most this size.
    pub(crate) fn chunks(
        &self,
        rows: usize,
    ) -> impl Iterator<Item = Result<(Vec<RowKind>, RecordBatch), Error>> {
        self.order.chunks(rows).map(|chunk| {
            let (kinds, positions): (Vec<_>, Vec<_>) = chunk.iter().copied().unzip();
            Ok((
                kinds,
                take_record_batch(&self.rows, &UInt32Array::from(positions)).map_err(failed)?,
            ))
        })
    }
}

/// Joins net changes into one batch. Returns it with the kind and the position of each row, in the
/// order in which they are sent.
fn paired(
    changes: Vec<Batch>,
    schema: &SchemaRef,
    key: &[usize],
) -> Result<(RecordBatch, Vec<(RowKind, u32)>), Error> {
    let rows = concat_batches(schema, changes.iter().map(Batch::rows)).map_err(failed)?;
    let mut weights = Vec::with_capacity(rows.num_rows());
    for batch in changes {
        match batch.weights() {
            Some(own) => weights.extend_from_slice(own.values()),
            None => weights.resize(weights.len() + batch.num_rows(), 1_i8),
        }
    }
    // Without a key, no two rows of a net change are one update.
    let all = || (0..rows.num_columns()).collect();
    let key: Vec<_> = if key.is_empty() { all() } else { key.to_vec() };
    let weights = Int8Array::from(weights);
    let order = order_by(&rows, &key, Some(Arc::new(weights.clone()))).map_err(failed)?;
    let keys = Batch::changes(rows.project(&key).map_err(failed)?, weights)?.take(&order)?;
    let kinds = row_kinds(keys.rows(), keys.weights(), Some(&(0..key.len()).collect::<Vec<_>>()))?;
    let mut changes: Vec<_> = kinds.into_iter().zip(order.values().iter().copied()).collect();
    changes.sort_by_key(|(kind, _)| *kind != RowKind::Delete);
    Ok((rows, changes))
}

pub(super) fn failed(error: ArrowError) -> Error {
    Error::compute("send the changes of a view", error)
}
