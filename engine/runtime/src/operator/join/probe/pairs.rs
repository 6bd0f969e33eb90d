//! Candidate pairs of a probing row and a stored row, and gathering their columns.

use std::ops::Range;

use arrow::array::{Array, ArrayRef, BooleanArray, RecordBatch, UInt32Array};
use arrow::compute::{interleave, take};
use rainstorm_core::batch::wide::{copied_bytes, is_copied};
use rainstorm_core::memory::generated::Tally;
use rainstorm_core::{Error, Result};

use crate::operator::join::store::table::RowTable;

/// The number of a row in the table that is probed.
pub(crate) type Stored = u32;

/// Pairs of a row of the probing batch and a stored row.
#[derive(Debug, Default)]
pub(crate) struct Pairs {
    pub(crate) probe: Vec<u32>,
    pub(crate) stored: Vec<Stored>,
}

impl Pairs {
    /// Adds a pair.
    #[inline]
    pub(crate) fn push(&mut self, probe: u32, stored: Stored) {
        self.probe.push(probe);
        self.stored.push(stored);
    }

    /// Returns the number of pairs.
    pub(crate) fn len(&self) -> usize {
        self.probe.len()
    }

    /// Returns whether there are no pairs.
    pub(crate) fn is_empty(&self) -> bool {
        self.probe.is_empty()
    }

    /// Copies a range of the pairs.
    pub(crate) fn slice(&self, range: Range<usize>) -> Self {
        let (probe, stored) = (&self.probe[range.clone()], &self.stored[range]);
        Self { probe: probe.to_vec(), stored: stored.to_vec() }
    }

    /// Keeps the pairs for which the mask is true; NULL counts as false.
    pub(crate) fn retain(&mut self, mask: &BooleanArray) {
        if mask.null_count() == 0 && mask.true_count() == self.len() {
            return;
        }
        let is_true = mask
            .nulls()
            .map_or_else(|| mask.values().clone(), |valid| mask.values() & valid.inner());
        let mut kept = 0;
        for index in is_true.set_indices() {
            self.probe[kept] = self.probe[index];
            self.stored[kept] = self.stored[index];
            kept += 1;
        }
        self.probe.truncate(kept);
        self.stored.truncate(kept);
    }
}

/// A selection of rows from one or several batches, from which columns are gathered.
#[derive(Debug)]
pub(crate) struct SelectedRows<'a> {
    batches: Vec<&'a RecordBatch>,
    rows: Places,
}

#[derive(Debug)]
enum Places {
    /// All rows of the only batch, in order.
    All,
    /// Rows of the only batch.
    One(UInt32Array),
    /// Rows as (batch, row).
    Many(Vec<(usize, usize)>),
}

impl<'a> SelectedRows<'a> {
    /// Selects rows of a batch.
    pub(crate) fn of_batch(batch: &'a RecordBatch, rows: &[u32]) -> Self {
        let all = rows.len() == batch.num_rows()
            && rows.iter().enumerate().all(|(place, row)| place == *row as usize);
        let rows = if all {
            Places::All
        } else {
            Places::One(UInt32Array::from_iter_values(rows.iter().copied()))
        };
        Self { batches: vec![batch], rows }
    }

    /// Selects rows of a table. Gathering has a cost per batch, so batches without selected rows
    /// are omitted.
    pub(crate) fn of_table(table: &'a RowTable, stored: &[Stored]) -> Self {
        let (mut batches, mut picked) = (Vec::new(), vec![None; table.batches().len()]);
        let (mut last, mut numbers) = (0, 0..0);
        let locate = |number: &Stored| {
            if !numbers.contains(number) {
                let (index, row) = table.locate(*number);
                let (batch, first) = (&table.batches()[index], number - row as u32);
                numbers = first..first + batch.num_rows() as u32;
                last = *picked[index].get_or_insert_with(|| {
                    batches.push(batch);
                    batches.len() - 1
                });
            }
            (last, (number - numbers.start) as usize)
        };
        match table.batches() {
            [batch, more @ ..] if more.is_empty() || stored.is_empty() => {
                Self::of_batch(batch, stored)
            }
            _ => Self { rows: Places::Many(stored.iter().map(locate).collect()), batches },
        }
    }

    /// Returns the size of the arrays that gathering a column copies.
    fn copied_bytes(&self, index: usize) -> usize {
        let bytes = |batch: usize, row| copied_bytes(self.batches[batch].column(index), row);
        let has_arrays = |batch: &&RecordBatch| is_copied(batch.column(index).data_type());
        match &self.rows {
            _ if !self.batches.first().is_some_and(has_arrays) => 0,
            Places::All => 0,
            Places::One(rows) => rows.values().iter().map(|row| bytes(0, *row as usize)).sum(),
            Places::Many(rows) => rows.iter().map(|(batch, row)| bytes(*batch, *row)).sum(),
        }
    }

    /// Gathers a column.
    pub(crate) fn column(&self, index: usize) -> Result<ArrayRef> {
        let mut copies = Tally::default();
        // The buffer doubles as it grows.
        copies.add(2 * self.copied_bytes(index))?;
        let gathered = match &self.rows {
            Places::All => return Ok(self.batches[0].column(index).clone()),
            Places::One(rows) => take(self.batches[0].column(index), rows, None),
            Places::Many(rows) => {
                let arrays: Vec<&dyn Array> =
                    self.batches.iter().map(|batch| batch.column(index).as_ref()).collect();
                interleave(&arrays, rows)
            }
        };
        gathered.map_err(|error| Error::compute("gather the rows of a join", error))
    }
}
