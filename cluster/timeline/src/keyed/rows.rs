//! The recent versions of a relation's rows. Each change makes a version.

use std::collections::VecDeque;
use std::sync::{Arc, PoisonError, RwLock, RwLockReadGuard, RwLockWriteGuard};

use arrow::array::{ArrayRef, BooleanArray, RecordBatch, new_empty_array};
use arrow::datatypes::SchemaRef;
use rainstorm_core::Result;
use rainstorm_core::connector::timeline::Timestamp;
use rainstorm_core::time::Instant;

use super::index::{Index, has_values};
use super::segment::{Place, RowId, Segment, gather, locate};
use super::values::hashes;

/// How many entries of an index are searched or changed under one hold of the lock.
pub(super) const LOCKED_ROWS: usize = 512;

/// The rows of one relation, which its writer shares with its readers.
#[derive(Debug)]
pub(crate) struct Rows {
    pub(super) schema: SchemaRef,
    /// Empty if the relation has no key.
    pub(super) key: Vec<usize>,
    state: RwLock<State>,
}

#[derive(Debug, Default)]
pub(super) struct State {
    /// Copied before a change if a reader has the list.
    pub(super) segments: Arc<Vec<Arc<Segment>>>,
    /// Oldest first. A version stays while a reader has it.
    pub(super) versions: VecDeque<Arc<Version>>,
    pub(super) indexes: Vec<Index>,
}

/// The rows after one change: those before `end` that no version up to `number` has deleted.
#[derive(Debug, Clone, Copy)]
pub(super) struct Version {
    pub(super) number: u64,
    pub(super) end: RowId,
    /// The timestamps of the change. If it was merged, the rows between them are not known.
    pub(super) first_at: Timestamp,
    pub(super) at: Timestamp,
    pub(super) published: Instant,
}

impl State {
    pub(super) fn index(&self, columns: &[usize]) -> Option<&Index> {
        self.indexes.iter().find(|index| index.columns == columns)
    }
}

impl Rows {
    pub(super) fn new(schema: SchemaRef, key: Vec<usize>) -> Self {
        Self { schema, key, state: RwLock::default() }
    }

    pub(super) fn read(&self) -> RwLockReadGuard<'_, State> {
        self.state.read().unwrap_or_else(PoisonError::into_inner)
    }

    pub(super) fn write(&self) -> RwLockWriteGuard<'_, State> {
        self.state.write().unwrap_or_else(PoisonError::into_inner)
    }

    pub(crate) fn has_index(&self, columns: &[usize]) -> bool {
        self.read().index(columns).is_some()
    }

    /// Returns the rows with the changes up to a timestamp, if it still has them. All those changes
    /// must have been published.
    pub(crate) fn at(self: &Arc<Self>, changed: Timestamp) -> Option<PinnedRows> {
        let state = self.read();
        let next = state.versions.partition_point(|version| version.at <= changed);
        let version = &state.versions[next.checked_sub(1)?];
        state.versions.get(next).is_none_or(|next| next.first_at > changed).then(|| PinnedRows {
            visible: VisibleRows {
                schema: Arc::clone(&self.schema),
                segments: Arc::clone(&state.segments),
                version: **version,
            },
            rows: Arc::clone(self),
            _pin: Arc::clone(version),
        })
    }
}

/// One version, which can be searched. It keeps the writer from removing deleted rows, so it is held
/// only briefly.
#[derive(Debug)]
pub(crate) struct PinnedRows {
    pub(crate) visible: VisibleRows,
    rows: Arc<Rows>,
    _pin: Arc<Version>,
}

impl PinnedRows {
    /// Returns the ascending places of the rows whose columns equal a row of `values`. Returns `None`
    /// if these columns have no index, or if they are not the key and it has more than
    /// `candidates_max` entries for the values.
    pub(crate) fn find(
        &self,
        columns: &[usize],
        values: &[ArrayRef],
        candidates_max: usize,
    ) -> Result<Option<Vec<Place>>> {
        let VisibleRows { segments, version, .. } = &self.visible;
        let hashes: Vec<_> = hashes(values)?.into_iter().enumerate().collect();
        let (mut places, mut candidates) = (Vec::new(), Vec::new());
        for chunk in hashes.chunks(LOCKED_ROWS) {
            let state = self.rows.read();
            let Some(index) = state.index(columns) else { return Ok(None) };
            for &(row, hash) in chunk {
                if columns == self.rows.key {
                    places.extend(index.newest(segments, (values, row), hash, version.end));
                    continue;
                }
                let room = (candidates_max - candidates.len()).saturating_add(1);
                candidates
                    .extend(index.candidates(hash, version.end).take(room).map(|id| (id, row)));
                if candidates.len() > candidates_max {
                    return Ok(None);
                }
            }
        }
        places.extend(candidates.into_iter().filter_map(|(id, row)| {
            locate(segments, id).filter(|it| has_values(segments, *it, columns, (values, row)))
        }));
        places.retain(|(segment, row)| segments[*segment].deleted(*row) > version.number);
        places.sort_unstable();
        places.dedup();
        Ok(Some(places))
    }
}

/// One version, which can be read for any time. Cheap to clone.
#[derive(Debug, Clone)]
pub(crate) struct VisibleRows {
    schema: SchemaRef,
    segments: Arc<Vec<Arc<Segment>>>,
    version: Version,
}

impl VisibleRows {
    /// Returns some columns of the rows at ascending places. A single row is not copied.
    pub(crate) fn columns_at(&self, places: &[Place], columns: &[usize]) -> Result<Vec<ArrayRef>> {
        if places.is_empty() {
            let empty = |column: &usize| new_empty_array(self.schema.field(*column).data_type());
            return Ok(columns.iter().map(empty).collect());
        }
        if let [(segment, row)] = *places {
            let rows = &self.segments[segment].rows;
            return Ok(columns.iter().map(|column| rows.column(*column).slice(row, 1)).collect());
        }
        gather(&self.segments, places, columns.iter().copied())
    }

    /// Returns batches without copying them, each with the mask of its rows that this version has,
    /// unless it has all. The rows are in the order of their insertion.
    pub(crate) fn scan(self) -> impl Iterator<Item = (RecordBatch, Option<BooleanArray>)> + Send {
        let Self { segments, version, .. } = self;
        (0..segments.len()).map(move |index| segments[index].visible(version.number, version.end))
    }
}
