//! Reads the rows of a snapshot in the order of an index.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use arrow::array::{RecordBatch, UInt32Array};
use arrow::compute::{concat_batches, take_record_batch};
use arrow::datatypes::SchemaRef;
use rainstorm_core::Result;
use rainstorm_core::batch::TARGET_BATCH_ROWS;
use rainstorm_macros::boxed;

use super::key::{KeyRange, encode};
use super::merge::Runs;
use crate::rows::columns::{conform, failed};

/// The most rows that are fetched by their keys at a time.
const FETCHED_ROWS: usize = 512;

/// The rows in some ranges of an index.
#[derive(Debug)]
pub struct IndexReader {
    pub(super) index: Runs,
    /// The runs of the key, if the index has only the keys of its rows.
    pub(super) primary: Option<Runs>,
    /// What is left to read, in ascending order.
    pub(super) ranges: Vec<KeyRange>,
    pub(super) is_descending: bool,
    pub(super) schema: SchemaRef,
}

impl IndexReader {
    /// Returns how many blocks it has read from the store, because the cache lacked them.
    pub(crate) fn fetched_blocks(&self) -> u64 {
        let all = self.primary.iter().chain([&self.index]);
        all.map(|runs| runs.fetched_blocks.load(Ordering::Relaxed)).sum()
    }

    /// Returns whether it would fetch more than `blocks_max` blocks that the cache cannot keep. Of a secondary
    /// index, it considers the rows of the first entries.
    pub(crate) async fn would_flood_cache(&self, blocks_max: u64) -> Result<bool> {
        if self.index.would_flood_cache(&self.ranges, blocks_max).await? {
            return Ok(true);
        }
        let Some(primary) = &self.primary else { return Ok(false) };
        let mut ranges = self.ranges.clone();
        let entries = self.index.step(&mut ranges, self.is_descending, TARGET_BATCH_ROWS).await?;
        primary.would_flood_cache(&keys_of(&entries, primary)?, blocks_max).await
    }

    /// Returns whether it has returned all rows.
    pub(crate) fn has_ended(&self) -> bool {
        self.ranges.is_empty()
    }

    /// Returns how many ranges it has yet to finish.
    pub(crate) fn ranges_left(&self) -> usize {
        self.ranges.len()
    }

    /// Skips the rest of the range that it is reading.
    pub(crate) fn skip_range(&mut self) {
        self.ranges.remove(if self.is_descending { self.ranges.len() - 1 } else { 0 });
    }

    /// Returns the next rows, or `None` at the end. They may be more or fewer than `wanted`, or none.
    ///
    /// # Errors
    /// `Storage`, also if a run has been deleted. The relation's files can still be scanned.
    #[boxed]
    pub async fn next(&mut self, wanted: usize) -> Result<Option<RecordBatch>> {
        if self.has_ended() {
            return Ok(None);
        }
        let wanted = wanted.min(self.primary.as_ref().map_or(TARGET_BATCH_ROWS, |_| FETCHED_ROWS));
        let mut rows = self.index.step(&mut self.ranges, self.is_descending, wanted).await?;
        if let Some(primary) = &self.primary {
            rows = Box::pin(current_rows(&rows, primary)).await?;
        }
        conform(&rows, &self.schema).map(Some)
    }
}

/// Returns the keys of the rows that entries of a secondary index belong to.
fn keys_of(entries: &RecordBatch, primary: &Runs) -> Result<Vec<KeyRange>> {
    let columns: Vec<_> = (0..primary.layout.sorted).collect();
    let key = primary.layout.schema.project(&columns).map_err(failed)?;
    KeyRange::of_values(conform(entries, &Arc::new(key))?.columns())
}

/// Fetches the row of each entry of a secondary index, unless the row has other values by now.
async fn current_rows(entries: &RecordBatch, primary: &Runs) -> Result<RecordBatch> {
    let schema = &primary.layout.schema;
    let mut ranges = keys_of(entries, primary)?;
    let mut batches = Vec::new();
    while !ranges.is_empty() {
        batches.push(primary.step(&mut ranges, false, usize::MAX).await?);
    }
    let rows = concat_batches(schema, &batches).map_err(failed)?;
    let current = encode(conform(&rows, entries.schema_ref())?.columns())?;
    let current: hashbrown::HashMap<_, _> =
        current.iter().map(|key| key.data()).zip(0_u32..).collect();
    let wanted = encode(entries.columns())?;
    let order: UInt32Array =
        wanted.iter().filter_map(|key| current.get(key.data()).copied()).collect();
    take_record_batch(&rows, &order).map_err(failed)
}
