//! Computes what a flush emits: the difference between the previous and the current results.

use std::ops::Range;

use arrow::array::{Array, ArrayRef, BooleanArray, make_comparator};
use arrow::compute::kernels::cmp::distinct;
use arrow::compute::{SortOptions, interleave, or};
use rainstorm_core::{Error, Result};

/// The previously emitted results of the groups that have changed since the last flush.
pub(crate) struct EmittedResults {
    ids: Vec<u32>,
    /// For each aggregate, its result arrays in insertion order.
    columns: Vec<Vec<ArrayRef>>,
    /// The array index and row index of each group's results.
    places: Vec<(usize, usize)>,
}

/// Rows to emit: groups, their results, and weights if there are retractions.
pub(crate) struct Changes {
    pub(crate) ids: Vec<u32>,
    pub(crate) columns: Vec<ArrayRef>,
    pub(crate) weights: Option<Vec<i8>>,
}

impl EmittedResults {
    /// Creates an empty set for this number of aggregates.
    pub(crate) fn new(aggregates: usize) -> Self {
        Self { ids: Vec::new(), columns: vec![Vec::new(); aggregates], places: Vec::new() }
    }

    /// Records the emitted results of groups.
    pub(crate) fn push(&mut self, ids: &[u32], columns: Vec<ArrayRef>) {
        let piece = self.columns.first().map_or(0, Vec::len);
        self.places.extend((0..ids.len()).map(|row| (piece, row)));
        self.ids.extend_from_slice(ids);
        for (kept, column) in self.columns.iter_mut().zip(columns) {
            kept.push(column);
        }
    }

    /// Returns the recorded groups, each once.
    pub(crate) fn ids(&self) -> &[u32] {
        &self.ids
    }

    /// Takes the contents, leaving it empty.
    pub(crate) fn take(&mut self) -> Self {
        let aggregates = self.columns.len();
        std::mem::replace(self, Self::new(aggregates))
    }

    /// Forgets the first recorded groups.
    pub(crate) fn forget_first(&mut self, count: usize) {
        self.ids.drain(..count);
        self.places.drain(..count);
    }

    /// Compares a range of the recorded groups with their current results. `has_row` says which of
    /// them have a result now, and `after` has those results.
    pub(crate) fn changes(
        &self,
        range: Range<usize>,
        has_row: &[bool],
        after: &[ArrayRef],
    ) -> Result<Changes> {
        let (ids, places) = (&self.ids[range.clone()], &self.places[range]);
        let kept: Vec<(usize, usize)> =
            places.iter().zip(has_row).filter(|(_, has)| **has).map(|(place, _)| *place).collect();
        let changed = self.changed(&kept, after)?;

        // The current results are the piece after the recorded ones.
        let present = self.columns.first().map_or(0, Vec::len);
        let mut rows = ChangedGroups::default();
        let mut index = 0;
        for ((id, place), has_row) in ids.iter().zip(places).zip(has_row) {
            if !has_row {
                rows.push(*id, *place, -1);
                continue;
            }
            if changed.as_ref().is_some_and(|changed| changed.value(index)) {
                rows.push(*id, *place, -1);
                rows.push(*id, (present, index), 1);
            }
            index += 1;
        }
        let columns = self.columns.iter().zip(after).map(|(before, after)| {
            let pieces: Vec<&dyn Array> = before.iter().chain([after]).map(AsRef::as_ref).collect();
            interleave(&pieces, &rows.sources)
                .map_err(|error| Error::compute("gather changed results", error))
        });
        let columns = columns.collect::<Result<_>>()?;
        Ok(Changes { ids: rows.ids, columns, weights: Some(rows.weights) })
    }

    /// Returns which results at `places` differ from `after`; `None` if there are no aggregates.
    fn changed(
        &self,
        places: &[(usize, usize)],
        after: &[ArrayRef],
    ) -> Result<Option<BooleanArray>> {
        let failed = |error| Error::compute("compare results", error);
        let mut changed: Option<BooleanArray> = None;
        for (before, after) in self.columns.iter().zip(after) {
            let pieces: Vec<&dyn Array> = before.iter().map(AsRef::as_ref).collect();
            let before = interleave(&pieces, places).map_err(failed)?;
            let differs = differs(&before, after)?;
            changed = Some(match changed {
                None => differs,
                Some(changed) => or(&changed, &differs).map_err(failed)?,
            });
        }
        Ok(changed)
    }

    /// Returns an estimate of the memory in use, in bytes.
    pub(crate) fn memory_bytes(&self) -> usize {
        let columns = self.columns.iter().flatten();
        self.ids.capacity() * size_of::<u32>()
            + self.places.capacity() * size_of::<(usize, usize)>()
            + columns.map(Array::get_array_memory_size).sum::<usize>()
    }
}

/// The rows to gather: for each, its group, the location of its results and its weight.
#[derive(Default)]
struct ChangedGroups {
    ids: Vec<u32>,
    sources: Vec<(usize, usize)>,
    weights: Vec<i8>,
}

impl ChangedGroups {
    fn push(&mut self, id: u32, source: (usize, usize), weight: i8) {
        self.ids.push(id);
        self.sources.push(source);
        self.weights.push(weight);
    }
}

fn differs(before: &ArrayRef, after: &ArrayRef) -> Result<BooleanArray> {
    if !before.data_type().is_nested() {
        return distinct(before, after).map_err(|error| Error::compute("compare results", error));
    }
    let compare = make_comparator(before, after, SortOptions::default())
        .map_err(|error| Error::compute("compare results", error))?;
    Ok((0..before.len()).map(|row| Some(compare(row, row).is_ne())).collect())
}
