//! Which parts of a table have changed.
//!
//! A slot is a number by which one subtask knows some rows of its state: a group's id, a row's place. Deltas
//! replace rows by their slots, so whoever merges them needs to know nothing of keys. The numbers mean
//! nothing to the next attempt, whose first delta has all rows.

use std::ops::Range;
use std::sync::Arc;

use arrow::array::{ArrayRef, AsArray, RecordBatch, UInt64Array};
use arrow::datatypes::UInt64Type;

use crate::{Error, Result};

/// Slots, as ranges that rise and do not touch.
#[derive(Debug, Default)]
pub(crate) struct SlotSet(Vec<Range<u64>>);

impl SlotSet {
    fn of(mut all: Vec<Range<u64>>) -> Self {
        // A stable sort merges two runs in one pass.
        all.sort_by_key(|slots| slots.start);
        let mut set = Self::default();
        for slots in all {
            set.push(slots);
        }
        set
    }

    /// Adds slots that do not begin before the last ones did.
    pub(crate) fn push(&mut self, slots: Range<u64>) {
        match self.0.last_mut() {
            _ if slots.is_empty() => {}
            Some(last) if slots.start <= last.end => last.end = last.end.max(slots.end),
            _ => self.0.push(slots),
        }
    }

    pub(crate) fn contains(&self, slot: u64) -> bool {
        let next = self.0.partition_point(|slots| slots.end <= slot);
        self.0.get(next).is_some_and(|slots| slots.start <= slot)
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

    /// Adds what [`to_rows`](Self::to_rows) has returned.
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

/// The ids of a table that have changed since its last snapshot. Costs nothing before the first one.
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

    /// Notes a change. Ids that are new need none.
    #[inline]
    pub(crate) fn mark(&mut self, id: u32) {
        if self.slot(id) < self.saved.end {
            let bit = self.slot(id) - self.saved.start;
            self.marks[(bit / 64) as usize] |= 1 << (bit % 64);
        }
    }

    /// Notes that the first ids are gone, and that the others have fallen by as many.
    pub(crate) fn drop_first(&mut self, count: usize) {
        self.first += count as u64;
    }

    /// Returns the slots whose saved rows are void, and the ids below `bound` that are to be saved, in order.
    pub(crate) fn take(&mut self, bound: usize) -> (SlotSet, Vec<u32>) {
        let present = self.first..self.first + bound as u64;
        let saved = std::mem::replace(&mut self.saved, present.clone());
        let marks = std::mem::replace(&mut self.marks, vec![0; bound.div_ceil(64)]);
        let (mut void, mut ids) = (SlotSet::default(), Vec::new());
        let id = |slot: u64| (slot - present.start) as u32;
        void.push(saved.start..present.start.min(saved.end));
        for slot in ones(&marks).map(|bit| saved.start + bit).filter(|slot| present.contains(slot))
        {
            void.push(slot..slot + 1);
            ids.push(id(slot));
        }
        void.push(present.end..saved.end);
        ids.extend((saved.end.max(present.start)..present.end).map(id));
        (void, ids)
    }
}

/// The slots of rows that never change while they wait: each is written once, and voided once.
#[derive(Debug, Default)]
pub(crate) struct RowSlots {
    next: u64,
    /// The first slot that the last snapshot did not have.
    unsaved: u64,
    void: Vec<Range<u64>>,
}

impl RowSlots {
    /// Returns the first of the slots for new rows.
    pub(crate) fn issue(&mut self, rows: usize) -> u64 {
        let first = self.next;
        self.next += rows as u64;
        first
    }

    /// Notes that rows are gone, which were issued together.
    #[inline]
    pub(crate) fn release(&mut self, slots: Range<u64>) {
        if slots.start < self.unsaved {
            self.void.push(slots);
        }
    }

    /// Returns the slots whose saved rows are void, and the slot from which rows are to be saved.
    pub(crate) fn take(&mut self) -> (SlotSet, u64) {
        (
            SlotSet::of(std::mem::take(&mut self.void)),
            std::mem::replace(&mut self.unsaved, self.next),
        )
    }
}

/// Returns the places of the bits that are set.
fn ones(words: &[u64]) -> impl Iterator<Item = u64> {
    words.iter().zip((0_u64..).step_by(64)).flat_map(|(word, first)| {
        let rests = std::iter::successors(Some(*word), |rest| Some(rest & rest.wrapping_sub(1)));
        rests
            .take_while(|rest| *rest != 0)
            .map(move |rest| first + u64::from(rest.trailing_zeros()))
    })
}
