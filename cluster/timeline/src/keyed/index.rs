//! Finds the rows of a relation by the hash of some columns.

use std::collections::BTreeSet;
use std::sync::Arc;

use arrow::array::ArrayRef;
use rainstorm_core::Result;

use super::segment::{Place, RowId, Segment, locate};
use super::values::{hashes, is_equal, select};

/// The memory of one entry, in a tree whose nodes are partly empty.
pub(super) const ENTRY_BYTES: usize = 28;

/// The hash and the id of each row. A tree never pauses to grow, and treats a million rows with one
/// value like any others.
#[derive(Debug)]
pub(super) struct Index {
    pub(super) columns: Vec<usize>,
    pub(super) entries: BTreeSet<(u64, RowId)>,
}

impl Index {
    /// Indexes the rows for which `is_wanted` holds.
    pub(super) fn build(
        segments: &[Arc<Segment>],
        columns: Vec<usize>,
        is_wanted: impl Fn(&Segment, usize) -> bool,
    ) -> Result<Self> {
        let mut entries = Vec::with_capacity(segments.iter().map(|it| it.len()).sum());
        for segment in segments {
            let all = entries_of(segment, &columns)?.into_iter().enumerate();
            entries.extend(all.filter(|(row, _)| is_wanted(segment, *row)).map(|(_, it)| it));
        }
        Ok(Self { columns, entries: entries.into_iter().collect() })
    }

    /// Returns the ids before `end` of the rows with a hash, oldest first.
    pub(super) fn candidates(
        &self,
        hash: u64,
        end: RowId,
    ) -> impl DoubleEndedIterator<Item = RowId> {
        self.entries.range((hash, 0)..(hash, end)).map(|(_, id)| *id)
    }

    /// Returns the newest row before `end` that has the values in one row of `keys`, also if it has
    /// been deleted. If the columns are a key, all older such rows were deleted before it.
    pub(super) fn newest(
        &self,
        segments: &[Arc<Segment>],
        (keys, row): (&[ArrayRef], usize),
        hash: u64,
        end: RowId,
    ) -> Option<Place> {
        let mut places = self.candidates(hash, end).rev().filter_map(|id| locate(segments, id));
        places.find(|place| has_values(segments, *place, &self.columns, (keys, row)))
    }
}

/// Returns the entry of each row of a segment in an index of these columns.
pub(super) fn entries_of(segment: &Segment, columns: &[usize]) -> Result<Vec<(u64, RowId)>> {
    let hashes = hashes(&select(&segment.rows, columns))?;
    Ok(hashes.into_iter().zip(segment.ids.iter().copied()).collect())
}

/// Returns whether these columns of a stored row equal one row of `values`.
pub(super) fn has_values(
    segments: &[Arc<Segment>],
    (segment, stored_row): Place,
    columns: &[usize],
    (values, row): (&[ArrayRef], usize),
) -> bool {
    let stored = columns.iter().map(|column| segments[segment].rows.column(*column));
    stored.zip(values).all(|(stored, values)| is_equal(stored, stored_row, values, row))
}
