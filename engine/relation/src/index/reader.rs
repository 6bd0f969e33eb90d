//! Reads the rows of a snapshot in the order of an index.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use arrow::array::{RecordBatch, UInt32Array};
use arrow::compute::{concat_batches, take_record_batch};
use arrow::datatypes::SchemaRef;
use rainstorm_core::Result;
use rainstorm_core::batch::TARGET_BATCH_ROWS;
use rainstorm_macros::boxed;

use super::gaps::{Gap, Subject};
use super::key::{KeyRange, encode};
use super::merge::Runs;
use crate::rows::columns::{conform, failed};

/// The most rows that are fetched by their keys at a time.
const FETCHED_ROWS: usize = 512;

/// The rest of a range, at whose beginning a reader has found no row so far.
#[derive(Debug)]
pub(super) struct Stretch {
    range: KeyRange,
    /// The outdated entries that it has passed.
    entries: u64,
    /// Whether a part of it was a known gap.
    has_gap: bool,
}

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
    /// The known gaps of the index.
    pub(super) gaps: Vec<Gap>,
    /// Set if it may report new gaps.
    pub(super) subject: Option<Subject>,
    pub(super) stretch: Option<Stretch>,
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
        let entries =
            self.index.step(&mut ranges, self.is_descending, TARGET_BATCH_ROWS, 0).await?;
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
        self.ranges.remove(self.current());
        self.stretch = None;
    }

    /// Returns the position of the range that it is reading.
    fn current(&self) -> usize {
        if self.is_descending { self.ranges.len() - 1 } else { 0 }
    }

    /// Returns how many entries of the index it has passed.
    pub(crate) fn passed_entries(&self) -> u64 {
        self.index.passed_entries.load(Ordering::Relaxed)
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
        let range = self.ranges[self.current()].clone();
        let gap_entries = self.index.indexes.sizes.gap_entries;
        let ranges_before = self.ranges.len();
        let passed_before = self.passed_entries();
        // The steps grow while they find only outdated entries.
        let wasted = self.stretch.as_ref().map_or(0, |stretch| stretch.entries.max(gap_entries));
        let wanted = wanted.max((wasted as usize).min(FETCHED_ROWS));
        let wanted = wanted.min(self.primary.as_ref().map_or(TARGET_BATCH_ROWS, |_| FETCHED_ROWS));
        let (mut rows, is_in_gap) = self.step(&range, wanted).await?;
        if let Some(primary) = self.primary.as_ref().filter(|_| rows.num_rows() > 0) {
            rows = Box::pin(current_rows(&rows, primary)).await?;
        }
        let mut stretch =
            self.stretch.take().unwrap_or(Stretch { range, entries: 0, has_gap: false });
        stretch.has_gap |= is_in_gap;
        if rows.num_rows() == 0 && self.ranges.len() == ranges_before {
            stretch.entries += self.passed_entries() - passed_before;
            self.stretch = Some(stretch);
        } else if stretch.has_gap || stretch.entries >= gap_entries {
            self.report_gap(stretch, &rows)?;
        }
        if rows.num_rows() == 0 {
            return Ok(Some(RecordBatch::new_empty(Arc::clone(&self.schema))));
        }
        conform(&rows, &self.schema).map(Some)
    }

    /// Reads the next entries, and returns whether they are in a gap. `range` is the current one.
    async fn step(&mut self, range: &KeyRange, wanted: usize) -> Result<(RecordBatch, bool)> {
        let is_descending = self.is_descending;
        let gaps = self.gaps.iter();
        let gaps =
            gaps.filter_map(|gap| Some((gap.runs, range.beginning_in(&gap.range, is_descending)?)));
        let Some((skipped, beginning)) = gaps.max_by_key(|(runs, _)| *runs) else {
            return Ok((self.index.step(&mut self.ranges, is_descending, wanted, 0).await?, false));
        };
        let mut unread = vec![beginning.clone()];
        let entries = self.index.step(&mut unread, is_descending, wanted, skipped).await?;
        let current = self.current();
        self.ranges.splice(current..=current, range.after(beginning, unread.pop(), is_descending));
        Ok((entries, true))
    }

    /// Remembers a stretch as a gap, up to the rows that have ended it.
    fn report_gap(
        &self,
        Stretch { mut range, entries, .. }: Stretch,
        rows: &RecordBatch,
    ) -> Result<()> {
        let Runs { indexes, layout, list, .. } = &self.index;
        let Some(subject) = &self.subject else { return Ok(()) };
        if rows.num_rows() > 0 {
            let keys = encode(&conform(rows, &layout.schema)?.columns()[..layout.sorted])?;
            let first = if self.is_descending { keys.iter().max() } else { keys.iter().min() };
            // The keys before a row are those after it for a reader in the other direction.
            first.inspect(|key| range.pass(key.data(), !self.is_descending));
        }
        if !range.is_empty() {
            indexes.gaps.add(subject, layout.name, list, range, entries);
        }
        Ok(())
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
        batches.push(primary.step(&mut ranges, false, usize::MAX, 0).await?);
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
