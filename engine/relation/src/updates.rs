//! Puts the old row of each update directly before the new one, as the table of a temporal join needs.

use std::collections::HashMap;

use arrow::array::{Int8Array, RecordBatch};
use arrow::compute::interleave_record_batch;
use arrow::datatypes::SchemaRef;
use arrow::error::ArrowError;
use arrow::row::{RowConverter, SortField};
use futures::stream::BoxStream;
use futures::{StreamExt as _, TryStreamExt as _, stream};
use rainstorm_core::batch::Batch;
use rainstorm_core::{Error, Result};

/// The number of deletions in one batch.
const BATCH_ROWS: usize = 8192;

/// The retractions of one reply that have yet to be emitted. The join holds the same rows.
pub(super) struct Updates {
    key: Vec<usize>,
    /// Whether the old row of an update is left out.
    are_upserts: bool,
    converter: RowConverter,
    batches: Vec<RecordBatch>,
    /// The batch and the row of each retraction, by its key.
    retracted: HashMap<Box<[u8]>, (usize, usize)>,
}

fn failed(error: ArrowError) -> Error {
    Error::compute("pair the rows of updates", error)
}

impl Updates {
    /// Creates it for rows with these columns and this unique key.
    pub(super) fn new(columns: &SchemaRef, key: &[usize]) -> Result<Self> {
        let field = |column: &usize| SortField::new(columns.field(*column).data_type().clone());
        let converter = RowConverter::new(key.iter().map(field).collect()).map_err(failed)?;
        Ok(Self {
            key: key.to_vec(),
            are_upserts: false,
            converter,
            batches: Vec::new(),
            retracted: HashMap::new(),
        })
    }

    /// Leaves out the old row of each update.
    pub(super) fn into_upserts(self) -> Self {
        Self { are_upserts: true, ..self }
    }

    /// Reorders net changes, whose retractions come first. The deletions come last.
    pub(super) fn pair(
        self,
        changes: BoxStream<'static, Result<Batch>>,
    ) -> BoxStream<'static, Result<Batch>> {
        let batches = stream::try_unfold(Some((self, changes)), |state| async move {
            let Some((mut updates, mut changes)) = state else { return Ok(None) };
            Ok::<_, Error>(Some(match changes.try_next().await? {
                Some(batch) => (Vec::from_iter(updates.push(&batch)?), Some((updates, changes))),
                None => (updates.deletions()?, None),
            }))
        });
        batches.map_ok(|batches| stream::iter(batches).map(Ok)).try_flatten().boxed()
    }

    /// Keeps the retractions of a batch, and returns its insertions, each after the row it replaces.
    fn push(&mut self, batch: &Batch) -> Result<Option<Batch>> {
        let columns: Vec<_> = self.key.iter().map(|column| batch.column(*column).clone()).collect();
        let keys = self.converter.convert_columns(&columns).map_err(failed)?;
        let (own, mut is_kept) = (self.batches.len(), false);
        let (mut picks, mut weights) = (Vec::new(), Vec::new());
        for (row, key) in keys.iter().enumerate() {
            if batch.weights().is_some_and(|weights| weights.value(row) < 0) {
                self.retracted.insert(key.data().into(), (own, row));
                is_kept = true;
                continue;
            }
            let old = self.retracted.remove(key.data()).filter(|_| !self.are_upserts);
            picks.extend(old.into_iter().chain([(own, row)]));
            weights.extend(old.map(|_| -1).into_iter().chain([1]));
        }
        self.batches.push(batch.rows().clone());
        let paired = (!picks.is_empty()).then(|| self.take(&picks, weights.into())).transpose();
        self.batches.truncate(own + usize::from(is_kept));
        paired
    }

    /// Returns the retractions that no insertion has followed, in their order.
    fn deletions(mut self) -> Result<Vec<Batch>> {
        let mut picks: Vec<_> = std::mem::take(&mut self.retracted).into_values().collect();
        picks.sort_unstable();
        let take =
            |picks: &[(usize, usize)]| self.take(picks, Int8Array::from_value(-1, picks.len()));
        picks.chunks(BATCH_ROWS).map(take).collect()
    }

    fn take(&self, picks: &[(usize, usize)], weights: Int8Array) -> Result<Batch> {
        let batches: Vec<_> = self.batches.iter().collect();
        Batch::changes(interleave_record_batch(&batches, picks).map_err(failed)?, weights)
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use arrow::array::{ArrayRef, AsArray as _, Int32Array};
    use arrow::datatypes::Int32Type;

    use super::*;

    fn batch(changes: &[(i8, i32)]) -> Batch {
        let keys = Int32Array::from_iter_values(changes.iter().map(|(_, key)| *key));
        let rows = RecordBatch::try_from_iter([("k", Arc::new(keys) as ArrayRef)]).unwrap();
        Batch::changes(rows, changes.iter().map(|(weight, _)| *weight).collect()).unwrap()
    }

    #[tokio::test]
    async fn the_rows_of_an_update_are_neighbors_across_batches() {
        let net = [batch(&[(-1, 1), (-1, 2)]), batch(&[(-1, 3), (1, 4), (1, 3)]), batch(&[(1, 1)])];
        let updates = Updates::new(&net[0].schema(), &[0]).unwrap();
        let paired: Vec<_> = updates.pair(stream::iter(net).map(Ok).boxed()).collect().await;
        let mut changes = Vec::new();
        for batch in paired.into_iter().map(Result::unwrap) {
            let keys = batch.column(0).as_primitive::<Int32Type>().values().iter().enumerate();
            let weight = |row| batch.weights().map_or(1, |weights| weights.value(row));
            changes.extend(keys.map(|(row, key)| (weight(row), *key)));
        }
        assert_eq!(changes, [(1, 4), (-1, 3), (1, 3), (-1, 1), (1, 1), (-1, 2)]);
    }
}
