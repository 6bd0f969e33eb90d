//! Holds the rows of a relation in the order of their insertion.
//!
//! Each row has a number that no other row ever has, and notes the version that has deleted it.
//! Nothing else in a segment changes, so readers need no lock.

use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::atomic::{AtomicU64, AtomicUsize};

use arrow::array::{Array, ArrayRef, AsArray as _, BooleanArray, RecordBatch};
use arrow::buffer::BooleanBuffer;
use arrow::compute::interleave;
use arrow::datatypes::SchemaRef;
use rainstorm_core::Result;
use rainstorm_core::batch::record_batch;
use rainstorm_core::batch::size::held_bytes;
use rainstorm_core::batch::views::own;
use rainstorm_core::memory::{MemoryBudget, Reservation};

use super::MEMORY_HOLDER;
use super::values::failed;

/// The number of a row. Later rows have higher ones.
pub(super) type RowId = u64;
/// The position of a segment in a list, and of a row in that segment.
pub(crate) type Place = (usize, usize);

/// The version of deletion of a row that has not been deleted.
pub(super) const NEVER: u64 = u64::MAX;

/// At least one row.
#[derive(Debug)]
pub(super) struct Segment {
    pub(super) rows: RecordBatch,
    /// Ascending.
    pub(super) ids: Vec<RowId>,
    /// The first version that lacks each row.
    deleted: Vec<AtomicU64>,
    deletions: AtomicUsize,
    pub(super) bytes: usize,
    /// A scan may hold the segment after it has been replaced.
    _memory: Reservation,
}

impl Segment {
    /// Creates a segment from rows, each with its id and its version of deletion.
    pub(super) fn new(
        rows: &RecordBatch,
        histories: impl Iterator<Item = (RowId, u64)>,
        budget: &Arc<MemoryBudget>,
    ) -> Result<Arc<Self>> {
        let rows = with_own_strings(rows)?;
        let (ids, deleted): (Vec<_>, Vec<_>) = histories.unzip();
        let deletions = deleted.iter().filter(|version| **version != NEVER).count().into();
        let bytes = held_bytes(&rows) + ids.len() * 2 * size_of::<u64>();
        let deleted = deleted.into_iter().map(AtomicU64::new).collect();
        let memory = budget.hold(MEMORY_HOLDER, bytes)?;
        Ok(Arc::new(Self { rows, ids, deleted, deletions, bytes, _memory: memory }))
    }

    pub(super) fn len(&self) -> usize {
        self.ids.len()
    }

    /// Returns the first version that lacks a row, or [`NEVER`].
    pub(super) fn deleted(&self, row: usize) -> u64 {
        self.deleted[row].load(Relaxed)
    }

    /// Deletes a row from a version on, unless it has been deleted. Readers learn of that version
    /// through a lock.
    pub(super) fn delete(&self, row: usize, version: u64) {
        if self.deleted(row) == NEVER {
            self.deleted[row].store(version, Relaxed);
            self.deletions.fetch_add(1, Relaxed);
        }
    }

    /// Returns whether a quarter of its rows are in no version from `oldest` on.
    pub(super) fn is_wasteful(&self, oldest: u64) -> bool {
        4 * self.deletions.load(Relaxed) >= self.len()
            && 4 * (0..self.len()).filter(|row| self.deleted(*row) <= oldest).count() >= self.len()
    }

    /// Returns its rows before `end`, and which of them a version has, unless that has all.
    pub(super) fn visible(&self, version: u64, end: RowId) -> (RecordBatch, Option<BooleanArray>) {
        let count = self.ids.partition_point(|id| *id < end);
        let mask = (self.deletions.load(Relaxed) > 0)
            .then(|| BooleanBuffer::collect_bool(count, |row| self.deleted(row) > version).into());
        (self.rows.slice(0, count), mask)
    }
}

/// Moves the strings of each column into one buffer without spare capacity.
fn with_own_strings(rows: &RecordBatch) -> Result<RecordBatch> {
    let packed = |column: &ArrayRef| match column.as_string_view_opt() {
        Some(strings) => Arc::new(strings.gc()) as ArrayRef,
        None => own(column),
    };
    let columns = rows.columns().iter().map(packed).collect();
    record_batch(rows.schema(), columns, rows.num_rows()).map_err(failed)
}

/// Returns the place of a row, unless compaction has removed it.
pub(super) fn locate(segments: &[Arc<Segment>], id: RowId) -> Option<Place> {
    let position = segments.partition_point(|segment| segment.ids[0] <= id).checked_sub(1)?;
    let ids = &segments[position].ids;
    // The ids of a segment are consecutive until it loses rows.
    if ids[ids.len() - 1] - ids[0] < ids.len() as u64 {
        let row = (id - ids[0]) as usize;
        return (row < ids.len()).then_some((position, row));
    }
    Some((position, ids.binary_search(&id).ok()?))
}

/// Copies some columns of the rows at ascending places, of which there is at least one.
pub(super) fn gather(
    segments: &[Arc<Segment>],
    places: &[Place],
    columns: impl Iterator<Item = usize>,
) -> Result<Vec<ArrayRef>> {
    let (mut used, mut indices) = (Vec::new(), Vec::with_capacity(places.len()));
    for run in places.chunk_by(|one, next| one.0 == next.0) {
        indices.extend(run.iter().map(|(_, row)| (used.len(), *row)));
        used.push(&segments[run[0].0].rows);
    }
    let copy = |column: usize| {
        let arrays: Vec<&dyn Array> = used.iter().map(|it| it.column(column).as_ref()).collect();
        interleave(&arrays, &indices).map(|copied| own(&copied)).map_err(failed)
    };
    columns.map(copy).collect()
}

/// Like [`gather`], for whole rows.
pub(super) fn gather_rows(
    segments: &[Arc<Segment>],
    places: &[Place],
    schema: &SchemaRef,
) -> Result<RecordBatch> {
    let columns = gather(segments, places, 0..schema.fields().len())?;
    record_batch(Arc::clone(schema), columns, places.len()).map_err(failed)
}
