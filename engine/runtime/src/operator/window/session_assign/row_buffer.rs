//! Buffered rows, linked into one list per session and released in any order.

use std::collections::BTreeMap;

use arrow::array::{ArrayRef, BooleanArray, RecordBatch};
use arrow::compute::filter_record_batch;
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
    batches: BTreeMap<u32, BufferedBatch>,
    next_batch: u32,
    slots: RowSlots,
    buffers: BufferTracker,
    links_bytes: usize,
}

struct BufferedBatch {
    rows: RecordBatch,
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
            batches: BTreeMap::new(),
            next_batch: 0,
            slots: RowSlots::default(),
            buffers: BufferTracker::default(),
            links_bytes: 0,
        }
    }

    /// Adds a batch and returns its number. Only rows passed to [`hold`](Self::hold) are buffered.
    pub(super) fn push(&mut self, rows: &RecordBatch) -> u32 {
        let number = self.next_batch;
        self.next_batch = self.next_batch.wrapping_add(1);
        let rows = compact(rows);
        let links = vec![Link::Gone; rows.num_rows()];
        self.buffers.add(&rows);
        self.links_bytes += size_of_val(&*links);
        let first_slot = self.slots.issue(links.len());
        self.batches.insert(number, BufferedBatch { rows, links, held_rows: 0, first_slot });
        number
    }

    /// Marks a row as buffered. It may already be [linked](Self::link).
    pub(super) fn hold(&mut self, place: RowRef) {
        if let Some(batch) = self.batches.get_mut(&place.batch) {
            batch.held_rows += 1;
            let link = &mut batch.links[place.row as usize];
            if *link == Link::Gone {
                *link = Link::Last;
            }
        }
    }

    /// Drops a batch if none of its rows is buffered.
    pub(super) fn seal(&mut self, batch: u32) {
        if self.batches.get(&batch).is_some_and(|batch| batch.held_rows == 0) {
            self.drop(batch);
        }
    }

    fn drop(&mut self, batch: u32) {
        if let Some(batch) = self.batches.remove(&batch) {
            self.buffers.remove(&batch.rows);
            self.links_bytes -= size_of_val(&*batch.links);
        }
    }

    /// Links `next` after `last`.
    pub(super) fn link(&mut self, last: RowRef, next: RowRef) {
        if let Some(batch) = self.batches.get_mut(&last.batch) {
            batch.links[last.row as usize] = Link::Next(next);
        }
    }

    /// Returns the row that follows.
    pub(super) fn next(&self, place: RowRef) -> Option<RowRef> {
        match self.batches.get(&place.batch)?.links[place.row as usize] {
            Link::Next(next) => Some(next),
            Link::Last | Link::Gone => None,
        }
    }

    /// Returns the batches of rows, and where each row is among these.
    pub(super) fn pick(&self, places: &[RowRef]) -> (Vec<&RecordBatch>, Vec<(usize, usize)>) {
        let mut numbers: Vec<u32> = places.iter().map(|place| place.batch).collect();
        numbers.sort_unstable();
        numbers.dedup();
        let batches = numbers.iter().map(|number| &self.batches[number].rows).collect();
        let at = |place: &RowRef| {
            (numbers.partition_point(|number| *number < place.batch), place.row as usize)
        };
        (batches, places.iter().map(at).collect())
    }

    /// Releases rows.
    pub(super) fn release(&mut self, places: &[RowRef]) {
        for place in places {
            let Some(batch) = self.batches.get_mut(&place.batch) else { continue };
            batch.links[place.row as usize] = Link::Gone;
            let slot = batch.first_slot + u64::from(place.row);
            self.slots.release(slot..slot + 1);
            batch.held_rows -= 1;
            if batch.held_rows == 0 {
                self.drop(place.batch);
            }
        }
    }

    /// Writes tombstones for the released rows, and the new rows that are still buffered.
    pub(super) fn write(&mut self, key_groups: u16, writer: &mut StateWriter) -> Result<()> {
        let (deleted, unsaved) = self.slots.take();
        let unsaved = if writer.wants_all() { 0 } else { unsaved };
        writer.tombstones(NAME, VERSION, &deleted)?;
        let new = self.batches.values().filter(|batch| batch.first_slot >= unsaved);
        for BufferedBatch { rows, links, first_slot, .. } in new {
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
