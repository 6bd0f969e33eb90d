//! Change tracking for deltas.
//!
//! A slot is a number by which one subtask identifies some rows of its state, such as a group id or
//! a row position. Deltas replace rows by slot, so merging them needs no knowledge of keys. Slots
//! are local to an attempt: the first delta of the next attempt contains all rows.

use std::ops::Range;
use std::sync::Arc;

use arrow::array::{ArrayRef, AsArray, RecordBatch, UInt64Array};
use arrow::datatypes::UInt64Type;
use rainstorm_core::{Error, Result};

use crate::state::StateWriter;

/// A set of slots, as ascending, non-adjacent ranges.
#[derive(Debug, Default)]
pub(crate) struct SlotSet(Vec<Range<u64>>);

impl SlotSet {
    /// Returns the union of ranges in any order.
    pub(crate) fn of(mut all: Vec<Range<u64>>) -> Self {
        // A stable sort merges two runs in one pass.
        all.sort_by_key(|slots| slots.start);
        let mut set = Self::default();
        for slots in all {
            set.push(slots);
        }
        set
    }

    /// Adds a range that does not start before the last one.
    pub(crate) fn push(&mut self, slots: Range<u64>) {
        match self.0.last_mut() {
            _ if slots.is_empty() => {}
            Some(last) if slots.start <= last.end => last.end = last.end.max(slots.end),
            _ => self.0.push(slots),
        }
    }

    pub(crate) fn contains(&self, slot: u64) -> bool {
        self.covers(slot, slot)
    }

    /// Returns whether it contains two slots and all between them.
    pub(crate) fn covers(&self, first: u64, last: u64) -> bool {
        let next = self.0.partition_point(|slots| slots.end <= first);
        self.0.get(next).is_some_and(|slots| slots.start <= first && last < slots.end)
    }

    /// Returns one row for each range.
    pub(crate) fn to_rows(&self) -> Result<RecordBatch> {
        let column = |value: fn(&Range<u64>) -> u64| -> ArrayRef {
            Arc::new(UInt64Array::from_iter_values(self.0.iter().map(value)))
        };
        let (first, count) = (column(|it| it.start), column(|it| it.end - it.start));
        RecordBatch::try_from_iter([("first", first), ("count", count)])
            .map_err(|error| Error::compute("write tombstones", error))
    }

    /// Adds the ranges in a batch from [`to_rows`](Self::to_rows).
    pub(crate) fn add_rows(&mut self, rows: &RecordBatch) -> Result<()> {
        let added = numbers(rows.columns().first())?.iter().zip(numbers(rows.columns().last())?);
        let mut all = std::mem::take(&mut self.0);
        all.extend(added.map(|(first, count)| *first..first.saturating_add(*count)));
        *self = Self::of(all);
        Ok(())
    }
}

/// Reads a column of slots.
pub(crate) fn numbers(column: Option<&ArrayRef>) -> Result<&[u64]> {
    match column.and_then(AsArray::as_primitive_opt::<UInt64Type>) {
        Some(column) => Ok(column.values()),
        None => Err(Error::Restore { what: "a delta".into(), reason: "it has no slots".into() }),
    }
}

/// The ids of a table that have changed since its last snapshot. It has no cost before the first
/// one.
#[derive(Debug, Default)]
pub(crate) struct ChangedSlots {
    /// The slots that the last snapshot had.
    saved: Range<u64>,
    /// A bit for each of them.
    marks: Vec<u64>,
    /// The slot of id 0.
    first: u64,
}

impl ChangedSlots {
    pub(crate) fn slot(&self, id: u32) -> u64 {
        self.first + u64::from(id)
    }

    /// Marks an id as changed. New ids need no mark.
    #[inline]
    pub(crate) fn mark(&mut self, id: u32) {
        if self.slot(id) < self.saved.end {
            let bit = self.slot(id) - self.saved.start;
            self.marks[(bit / 64) as usize] |= 1 << (bit % 64);
        }
    }

    /// Records that the first `count` ids were removed and the others shifted down by `count`.
    pub(crate) fn drop_first(&mut self, count: usize) {
        self.first += count as u64;
    }

    /// Makes the next [`take`](Self::take) return all ids if the writer wants them.
    pub(crate) fn prepare(&mut self, writer: &StateWriter) {
        if writer.wants_all() {
            *self = Self::default();
        }
    }

    /// Returns the slots that need tombstones, and the ascending ids below `bound` that must be
    /// written.
    pub(crate) fn take(&mut self, bound: usize) -> (SlotSet, Vec<u32>) {
        let present = self.first..self.first + bound as u64;
        let saved = std::mem::replace(&mut self.saved, present.clone());
        let marks = std::mem::replace(&mut self.marks, vec![0; bound.div_ceil(64)]);
        let (mut deleted, mut ids) = (SlotSet::default(), Vec::new());
        let id = |slot: u64| (slot - present.start) as u32;
        deleted.push(saved.start..present.start.min(saved.end));
        for slot in ones(&marks).map(|bit| saved.start + bit).filter(|slot| present.contains(slot))
        {
            deleted.push(slot..slot + 1);
            ids.push(id(slot));
        }
        deleted.push(present.end..saved.end);
        ids.extend((saved.end.max(present.start)..present.end).map(id));
        (deleted, ids)
    }
}

/// The slots of immutable buffered rows: each is written once and deleted once.
#[derive(Debug, Default)]
pub(crate) struct RowSlots {
    next: u64,
    /// The first slot that the last snapshot did not have.
    unsaved: u64,
    deleted: Vec<Range<u64>>,
}

impl RowSlots {
    /// Allocates slots for new rows and returns the first.
    pub(crate) fn issue(&mut self, rows: usize) -> u64 {
        let first = self.next;
        self.next += rows as u64;
        first
    }

    /// Records the removal of rows whose slots were allocated together.
    #[inline]
    pub(crate) fn release(&mut self, slots: Range<u64>) {
        if slots.start < self.unsaved {
            self.deleted.push(slots);
        }
    }

    /// Returns the slots that need tombstones, and the first slot that must be written.
    pub(crate) fn take(&mut self) -> (SlotSet, u64) {
        (
            SlotSet::of(std::mem::take(&mut self.deleted)),
            std::mem::replace(&mut self.unsaved, self.next),
        )
    }
}

/// Returns the positions of the set bits.
fn ones(words: &[u64]) -> impl Iterator<Item = u64> {
    words.iter().zip((0_u64..).step_by(64)).flat_map(|(word, first)| {
        let rests = std::iter::successors(Some(*word), |rest| Some(rest & rest.wrapping_sub(1)));
        rests
            .take_while(|rest| *rest != 0)
            .map(move |rest| first + u64::from(rest.trailing_zeros()))
    })
}
