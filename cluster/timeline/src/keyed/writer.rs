//! Applies changes to the cached rows of a relation, and compacts them.

use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use arrow::array::{BooleanArray, RecordBatch, UInt32Array};
use rainstorm_core::batch::{Batch, TARGET_BATCH_BYTES, TARGET_BATCH_ROWS};
use rainstorm_core::connector::timeline::{Definition, Timestamp};
use rainstorm_core::memory::{MemoryBudget, Reservation};
use rainstorm_core::time::Instant;
use rainstorm_core::{Error, Result};

use super::MEMORY_HOLDER;
use super::index::{ENTRY_BYTES, Index, entries_of};
use super::rows::{LOCKED_ROWS, Rows, State, Version};
use super::segment::{NEVER, RowId, Segment, gather_rows, locate};
use super::values::{hashes, is_same_row, select};

/// How long a version stays after the next. A statement reads a table at the last tick of its views.
const HISTORY: Duration = Duration::from_secs(3);
/// The last segments are merged after each change, up to this many rows.
const TAIL_ROWS: usize = 512;

/// The only writer of a relation's rows. Readers see nothing of a change until it is published. After
/// an error, nothing more may be published.
#[derive(Debug)]
pub(crate) struct Writer {
    rows: Arc<Rows>,
    budget: Arc<MemoryBudget>,
    next_id: RowId,
    /// The number of the version that is being written.
    version: u64,
    /// Without a key, the present rows by all their columns. The first retraction builds it.
    whole_rows: Option<Index>,
    index_memory: Option<Reservation>,
}

impl Writer {
    pub(crate) fn new(relation: &Definition, budget: &Arc<MemoryBudget>) -> Self {
        Self {
            rows: Arc::new(Rows::new(Arc::clone(&relation.schema), relation.key.clone())),
            budget: Arc::clone(budget),
            next_id: 0,
            version: 0,
            whole_rows: None,
            index_memory: None,
        }
    }

    pub(crate) fn rows(&self) -> &Arc<Rows> {
        &self.rows
    }

    /// Returns the number of rows that it holds, including deleted ones.
    pub(crate) fn held_rows(&self) -> usize {
        self.rows.read().segments.iter().map(|segment| segment.len()).sum()
    }

    /// Returns the memory of one more index.
    pub(crate) fn index_bytes(&self) -> usize {
        self.held_rows() * ENTRY_BYTES
    }

    /// Returns whether a retraction finds its row without a new index.
    pub(crate) fn can_retract(&self) -> bool {
        !self.rows.key.is_empty() || self.whole_rows.is_some()
    }

    /// Returns whether it has more than the newest version.
    pub(crate) fn has_history(&self) -> bool {
        self.rows.read().versions.len() > 1
    }

    /// Builds and drops indexes, so that it has these. The key's must be among them before the first
    /// change.
    pub(crate) fn set_indexes(&mut self, wanted: &[Vec<usize>]) -> Result<()> {
        let is_unwanted = |index: &mut Index| !wanted.contains(&index.columns);
        let dropped: Vec<_> = self.rows.write().indexes.extract_if(.., is_unwanted).collect();
        drop(dropped);
        for columns in wanted {
            if !self.rows.has_index(columns) {
                let index = self.build_index(columns.clone(), |_, _| true)?;
                self.rows.write().indexes.push(index);
            }
        }
        self.account()
    }

    /// Returns whether it has exactly these indexes.
    pub(crate) fn has_indexes(&self, wanted: &[Vec<usize>]) -> bool {
        let state = self.rows.read();
        state.indexes.len() == wanted.len() && wanted.iter().all(|it| state.index(it).is_some())
    }

    fn build_index(
        &self,
        columns: Vec<usize>,
        is_wanted: impl Fn(&Segment, usize) -> bool,
    ) -> Result<Index> {
        let _memory = self.budget.hold(MEMORY_HOLDER, self.index_bytes())?;
        let segments = Arc::clone(&self.rows.read().segments);
        Index::build(&segments, columns, is_wanted)
    }

    fn account(&mut self) -> Result<()> {
        let state = self.rows.read();
        let indexes = state.indexes.iter().chain(&self.whole_rows);
        let entries: usize = indexes.map(|index| index.entries.len()).sum();
        self.index_memory = None;
        self.index_memory = Some(self.budget.hold(MEMORY_HOLDER, entries * ENTRY_BYTES)?);
        Ok(())
    }

    /// Applies a batch of a net change, whose retractions come first.
    pub(crate) fn apply(&mut self, batch: &Batch) -> Result<()> {
        let mut insertions = batch.clone();
        if let Some(weights) = batch.weights() {
            let mask = |sign: i8| BooleanArray::from_unary(weights, |weight| weight == sign);
            self.retract(batch.filter(&mask(-1))?.rows())?;
            insertions = batch.filter(&mask(1))?;
        }
        for start in (0..insertions.num_rows()).step_by(TARGET_BATCH_ROWS) {
            let end = insertions.num_rows().min(start + TARGET_BATCH_ROWS);
            // A copy retains no other rows of the buffers that it was read from.
            let copy = insertions.take(&UInt32Array::from_iter_values(start as u32..end as u32))?;
            self.insert(copy.rows())?;
        }
        self.account()
    }

    /// Appends rows. Each replaces any row with its key, which thus stays unique.
    fn insert(&mut self, rows: &RecordBatch) -> Result<()> {
        let ids = self.next_id..self.next_id + rows.num_rows() as u64;
        self.next_id = ids.end;
        let segment = Segment::new(rows, ids.map(|id| (id, NEVER)), &self.budget)?;
        Arc::make_mut(&mut self.rows.write().segments).push(Arc::clone(&segment));
        for (position, columns) in self.indexed_columns().iter().enumerate() {
            let keys = (*columns == self.rows.key).then(|| select(rows, columns));
            let entries: Vec<_> = entries_of(&segment, columns)?.into_iter().enumerate().collect();
            for chunk in entries.chunks(LOCKED_ROWS) {
                let State { segments, indexes, .. } = &mut *self.rows.write();
                let index = &mut indexes[position];
                for &(row, (hash, id)) in chunk {
                    if let Some(keys) = &keys
                        && let Some(old) = index.newest(segments, (keys, row), hash, id)
                    {
                        segments[old.0].delete(old.1, self.version);
                    }
                    index.entries.insert((hash, id));
                }
            }
        }
        if let Some(index) = &mut self.whole_rows {
            index.entries.extend(entries_of(&segment, &index.columns)?);
        }
        Ok(())
    }

    fn indexed_columns(&self) -> Vec<Vec<usize>> {
        self.rows.read().indexes.iter().map(|index| index.columns.clone()).collect()
    }

    fn retract(&mut self, rows: &RecordBatch) -> Result<()> {
        if rows.num_rows() == 0 {
            return Ok(());
        }
        if self.rows.key.is_empty() {
            return self.retract_whole_rows(rows);
        }
        // No other writer waits for the lock, so holding it delays no reader.
        let (keys, state) = (select(rows, &self.rows.key), self.rows.read());
        let index = state.index(&self.rows.key).expect("the key is indexed before a change");
        for (row, hash) in hashes(&keys)?.into_iter().enumerate() {
            if let Some(old) = index.newest(&state.segments, (&keys, row), hash, self.next_id) {
                state.segments[old.0].delete(old.1, self.version);
            }
        }
        Ok(())
    }

    fn retract_whole_rows(&mut self, rows: &RecordBatch) -> Result<()> {
        let mut index = match self.whole_rows.take() {
            Some(index) => index,
            None => self.build_index((0..rows.num_columns()).collect(), |it, row| {
                it.deleted(row) == NEVER
            })?,
        };
        let segments = Arc::clone(&self.rows.read().segments);
        for (row, hash) in hashes(rows.columns())?.into_iter().enumerate() {
            let found = index
                .candidates(hash, self.next_id)
                .filter_map(|id| locate(&segments, id))
                .find(|(segment, old)| is_same_row(&segments[*segment].rows, *old, rows, row));
            let missing = || Error::Internal("a retraction matches no cached row".to_owned());
            let (segment, old) = found.ok_or_else(missing)?;
            segments[segment].delete(old, self.version);
            index.entries.remove(&(hash, segments[segment].ids[old]));
        }
        self.whole_rows = Some(index);
        Ok(())
    }

    /// Makes the batches since the last call visible, as the change with these timestamps.
    pub(crate) fn publish(
        &mut self,
        first_at: Timestamp,
        at: Timestamp,
        now: Instant,
    ) -> Result<()> {
        let version =
            Version { number: self.version, end: self.next_id, first_at, at, published: now };
        self.rows.write().versions.push_back(Arc::new(version));
        self.version += 1;
        while let Some(tail) = self.mergeable_tail() {
            self.rewrite(tail)?;
        }
        Ok(())
    }

    fn mergeable_tail(&self) -> Option<Range<usize>> {
        let segments = &self.rows.read().segments;
        let [.., left, right] = &segments[..] else { return None };
        can_merge(left, right, TAIL_ROWS).then(|| segments.len() - 2..segments.len())
    }

    /// Forgets old versions, removes the rows that only those had, and merges small segments.
    pub(crate) fn compact(&mut self, now: Instant) -> Result<()> {
        {
            let versions = &mut self.rows.write().versions;
            while versions.get(1).is_some_and(|next| next.published + HISTORY <= now)
                && Arc::strong_count(&versions[0]) == 1
            {
                versions.pop_front();
            }
        }
        let mut start = 0;
        while let Some(run) = self.next_run(start) {
            start = run.start.saturating_sub(1);
            self.rewrite(run)?;
        }
        self.account()
    }

    fn oldest_version(&self) -> u64 {
        self.rows.read().versions.front().map_or(0, |version| version.number)
    }

    /// Returns the first segments from a position on that are worth rewriting.
    fn next_run(&self, start: usize) -> Option<Range<usize>> {
        let (oldest, segments) = (self.oldest_version(), Arc::clone(&self.rows.read().segments));
        (start..segments.len()).find_map(|position| match &segments[position..] {
            [left, right, ..] if can_merge(left, right, TARGET_BATCH_ROWS) => {
                Some(position..position + 2)
            }
            [only, ..] if only.is_wasteful(oldest) => Some(position..position + 1),
            _ => None,
        })
    }

    /// Replaces neighboring segments by one with the rows that any version has.
    fn rewrite(&mut self, run: Range<usize>) -> Result<()> {
        let oldest = self.oldest_version();
        let old = self.rows.read().segments[run.clone()].to_vec();
        let (mut kept, columns) = (Vec::new(), self.indexed_columns());
        for (position, segment) in old.iter().enumerate() {
            let (staying, leaving): (Vec<_>, Vec<_>) =
                (0..segment.len()).partition(|row| segment.deleted(*row) > oldest);
            kept.extend(staying.into_iter().map(|row| (position, row)));
            for (index, columns) in columns.iter().enumerate().filter(|_| !leaving.is_empty()) {
                let entries = entries_of(segment, columns)?;
                for chunk in leaving.chunks(LOCKED_ROWS) {
                    let index = &mut self.rows.write().indexes[index];
                    for row in chunk {
                        index.entries.remove(&entries[*row]);
                    }
                }
            }
        }
        let mut new = None;
        if !kept.is_empty() {
            let histories =
                kept.iter().map(|(it, row)| (old[*it].ids[*row], old[*it].deleted(*row)));
            let rows = gather_rows(&old, &kept, &self.rows.schema)?;
            new = Some(Segment::new(&rows, histories, &self.budget)?);
        }
        Arc::make_mut(&mut self.rows.write().segments).splice(run, new);
        Ok(())
    }
}

/// Returns whether two neighbors are merged. A segment takes no much smaller successor, so each row
/// is copied only a few times.
fn can_merge(left: &Segment, right: &Segment, rows_max: usize) -> bool {
    left.len() <= 2 * right.len()
        && left.len() + right.len() <= rows_max
        && left.bytes + right.bytes <= TARGET_BATCH_BYTES / TARGET_BATCH_ROWS * rows_max
}
