//! Buffered rows, linked into one list per session and released in any order.

use arrow::array::{ArrayRef, BooleanArray, RecordBatch};
use arrow::compute::{filter_record_batch, interleave_record_batch};
use arrow::datatypes::SchemaRef;
use rainstorm_core::batch::size::BufferTracker;
use rainstorm_core::batch::views::compact;
use rainstorm_core::hash::{hash_columns, key_group};
use rainstorm_core::{Error, Result};

use crate::state::spill::layout::TableLayout;
use crate::state::table::slots::RowSlots;
use crate::state::{StateReader, StateWriter};

const NAME: &str = "rows";
const VERSION: u16 = 1;

/// The location of a buffered row.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct RowRef {
    pub(super) batch: u32,
    pub(super) row: u32,
}

/// Rows in the batches in which they arrived. A batch is dropped with its last row.
///
/// State: the keyed delta `rows`, version 1, with the input columns.
pub(super) struct RowBuffer {
    schema: SchemaRef,
    keys: Vec<usize>,
    /// By number. The numbers of dropped batches are reused.
    batches: Vec<BufferedBatch>,
    free: Vec<u32>,
    slots: RowSlots,
    buffers: BufferTracker,
    links_bytes: usize,
}

#[derive(Default)]
struct BufferedBatch {
    /// `None` once it has been dropped.
    rows: Option<RecordBatch>,
    /// The index among the batches that rows are being gathered from.
    picked: Option<usize>,
    links: Vec<Link>,
    held_rows: usize,
    first_slot: u64,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Link {
    /// The row was dropped or released.
    Gone,
    /// It is the last one of its session.
    Last,
    Next(RowRef),
}

impl RowBuffer {
    /// Creates an instance without rows.
    pub(super) fn new(schema: SchemaRef, keys: Vec<usize>) -> Self {
        Self {
            schema,
            keys,
            batches: Vec::new(),
            free: Vec::new(),
            slots: RowSlots::default(),
            buffers: BufferTracker::default(),
            links_bytes: 0,
        }
    }

    /// Adds a batch and returns its number. Only rows passed to [`hold`](Self::hold) are buffered.
    pub(super) fn push(&mut self, rows: &RecordBatch) -> u32 {
        let number = self.free.pop().unwrap_or(self.batches.len() as u32);
        self.batches
            .resize_with(self.batches.len().max(number as usize + 1), BufferedBatch::default);
        let rows = compact(rows);
        let links = vec![Link::Gone; rows.num_rows()];
        self.buffers.add(&rows);
        self.links_bytes += size_of_val(&*links);
        let first_slot = self.slots.issue(links.len());
        self.batches[number as usize] =
            BufferedBatch { rows: Some(rows), picked: None, links, held_rows: 0, first_slot };
        number
    }

    /// Marks a row as buffered. It may already be [linked](Self::link).
    pub(super) fn hold(&mut self, place: RowRef) {
        let batch = &mut self.batches[place.batch as usize];
        batch.held_rows += 1;
        let link = &mut batch.links[place.row as usize];
        if *link == Link::Gone {
            *link = Link::Last;
        }
    }

    /// Drops a batch if none of its rows is buffered.
    pub(super) fn seal(&mut self, number: u32) {
        let batch = &mut self.batches[number as usize];
        if let Some(rows) = batch.rows.take_if(|_| batch.held_rows == 0) {
            self.buffers.remove(&rows);
            self.links_bytes -= size_of_val(&*std::mem::take(&mut batch.links));
            self.free.push(number);
        }
    }

    /// Links `next` after `last`.
    pub(super) fn link(&mut self, last: RowRef, next: RowRef) {
        self.batches[last.batch as usize].links[last.row as usize] = Link::Next(next);
    }

    /// Returns the row that follows.
    pub(super) fn next(&self, place: RowRef) -> Option<RowRef> {
        match self.batches[place.batch as usize].links[place.row as usize] {
            Link::Next(next) => Some(next),
            Link::Last | Link::Gone => None,
        }
    }

    /// Copies rows into one batch.
    pub(super) fn gather(&mut self, places: &[RowRef]) -> Result<RecordBatch> {
        let mut numbers = Vec::new();
        let index = |place: &RowRef| {
            let picked = self.batches[place.batch as usize].picked.get_or_insert_with(|| {
                numbers.push(place.batch as usize);
                numbers.len() - 1
            });
            (*picked, place.row as usize)
        };
        let indices: Vec<_> = places.iter().map(index).collect();
        for number in &numbers {
            self.batches[*number].picked = None;
        }
        let batches: Vec<_> =
            numbers.iter().filter_map(|number| self.batches[*number].rows.as_ref()).collect();
        interleave_record_batch(&batches, &indices)
            .map_err(|error| Error::compute("gather the rows of sessions", error))
    }

    /// Releases rows.
    pub(super) fn release(&mut self, places: &[RowRef]) {
        for place in places {
            let batch = &mut self.batches[place.batch as usize];
            batch.links[place.row as usize] = Link::Gone;
            let slot = batch.first_slot + u64::from(place.row);
            self.slots.release(slot..slot + 1);
            batch.held_rows -= 1;
            self.seal(place.batch);
        }
    }

    /// Writes tombstones for the released rows, and the new rows that are still buffered.
    pub(super) fn write(&mut self, key_groups: u16, writer: &mut StateWriter) -> Result<()> {
        let (deleted, unsaved) = self.slots.take();
        let unsaved = if writer.wants_all() { 0 } else { unsaved };
        writer.tombstones(NAME, VERSION, &deleted)?;
        let mut new: Vec<_> =
            self.batches.iter().filter(|batch| batch.first_slot >= unsaved).collect();
        new.sort_by_key(|batch| batch.first_slot);
        for BufferedBatch { rows, links, first_slot, .. } in new {
            let Some(rows) = rows else { continue };
            let is_held: BooleanArray =
                links.iter().map(|link| Some(*link != Link::Gone)).collect();
            let rows = filter_record_batch(rows, &is_held)
                .map_err(|error| Error::compute("write the rows of sessions", error))?;
            let keys: Vec<ArrayRef> =
                self.keys.iter().map(|key| rows.column(*key).clone()).collect();
            let mut hashes = vec![0; rows.num_rows()];
            if !keys.is_empty() {
                hash_columns(&keys, &mut hashes)?;
            }
            let groups = hashes.iter().map(|hash| key_group(*hash, key_groups)).collect();
            let slots = is_held.values().set_indices().map(|row| first_slot + row as u64).collect();
            writer.delta(NAME, VERSION, rows, groups, slots)?;
        }
        Ok(())
    }

    pub(super) fn layout(&self) -> TableLayout {
        TableLayout::new(NAME, VERSION, self.keys.iter().copied())
    }

    /// Reads the buffered rows from a checkpoint.
    pub(super) fn read(&self, state: &StateReader) -> Result<Vec<RecordBatch>> {
        let with_schema = |rows: RecordBatch| {
            RecordBatch::try_new(self.schema.clone(), rows.columns().to_vec()).map_err(|error| {
                Error::Restore {
                    what: "the rows of sessions".to_owned(),
                    reason: error.to_string(),
                }
            })
        };
        state.keyed(NAME, VERSION)?.into_iter().map(with_schema).collect()
    }

    /// Returns an estimate of the memory in use, in bytes.
    pub(super) fn memory_bytes(&self) -> usize {
        self.buffers.bytes() + self.links_bytes
    }
}
