//! The rows of one side of an interval join, in slices of event time.

use std::collections::BTreeMap;

use arrow::array::{RecordBatch, UInt32Array};
use arrow::buffer::ScalarBuffer;
use arrow::compute::take_record_batch;
use rainstorm_core::{Error, Result};

use crate::operator::join::store::table::RowTable;
use crate::state::table::lists::ListProgress;

/// Rows of one side whose times fall into one slice.
#[derive(Debug, Default)]
pub(super) struct SliceRows {
    pub(super) table: RowTable,
    /// The time of each row.
    pub(super) times: Vec<i64>,
    /// Whether each row has matched; empty if the side is not tracked.
    pub(super) marks: Vec<bool>,
    /// The match flags at the last snapshot.
    saved_marks: Vec<bool>,
    /// The latest time of any row in the slice.
    pub(super) last: Option<i64>,
}

/// An input batch with its key hashes and times.
#[derive(Debug)]
pub(super) struct InputRows {
    pub(super) rows: RecordBatch,
    pub(super) hashes: Vec<u64>,
    pub(super) times: ScalarBuffer<i64>,
}

impl InputRows {
    /// Returns the rows in the order of their times.
    pub(super) fn sorted(self) -> Result<Self> {
        if self.times.is_sorted() {
            return Ok(self);
        }
        let mut rows: Vec<u32> = (0..self.times.len() as u32).collect();
        rows.sort_by_key(|row| self.times[*row as usize]);
        self.take(&rows)
    }

    pub(super) fn take(&self, rows: &[u32]) -> Result<Self> {
        let indices = UInt32Array::from_iter_values(rows.iter().copied());
        let taken = take_record_batch(&self.rows, &indices)
            .map_err(|error| Error::compute("divide the rows of a join", error))?;
        Ok(Self {
            rows: taken,
            hashes: rows.iter().map(|row| self.hashes[*row as usize]).collect(),
            times: rows.iter().map(|row| self.times[*row as usize]).collect(),
        })
    }
}

impl SliceRows {
    /// Returns the rows and their marks. The whole slice is rewritten if a saved row has gained its
    /// first match.
    pub(super) fn for_snapshot(&mut self) -> (&mut RowTable, &[bool]) {
        if !self.marks.starts_with(&self.saved_marks) {
            self.table.saved = ListProgress::Nothing;
        }
        self.saved_marks.clone_from(&self.marks);
        (&mut self.table, &self.marks)
    }

    pub(super) fn push(&mut self, incoming: &InputRows, found: &[bool]) -> Result<()> {
        self.last = self.last.max(incoming.times.iter().max().copied());
        self.times.extend_from_slice(&incoming.times);
        self.marks.extend_from_slice(found);
        self.table.push_briefly(&incoming.rows, &incoming.hashes)
    }

    pub(super) fn memory_bytes(&self) -> usize {
        self.table.memory_bytes()
            + self.times.capacity() * size_of::<i64>()
            + 2 * self.marks.capacity()
    }
}

/// Returns the rows of each slice. Neighbouring rows usually share their slice.
pub(super) fn rows_by_slice(times: &[i64], length: i64) -> BTreeMap<i64, Vec<u32>> {
    let (mut slices, mut row) = (BTreeMap::<i64, Vec<u32>>::new(), 0);
    while let Some(first) = times.get(row) {
        let before = first.rem_euclid(length);
        let same = first.saturating_sub(before)..=first.saturating_add(length - 1 - before);
        let end = row + times[row..].iter().take_while(|time| same.contains(time)).count();
        slices.entry(first.div_euclid(length)).or_default().extend(row as u32..end as u32);
        row = end;
    }
    slices
}
