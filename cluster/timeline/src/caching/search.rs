//! Finds the rows of a snapshot through its key or an index: in the keyed store, or else in the runs.

use std::sync::Arc;

use arrow::array::{ArrayRef, BooleanArray, RecordBatch};
use arrow::compute::filter_record_batch;
use arrow::datatypes::SchemaRef;
use rainstorm_core::batch::{TARGET_BATCH_ROWS, record_batch};
use rainstorm_core::connector::timeline::Definition;
use rainstorm_core::{Error, Result};
use rainstorm_macros::boxed;
use rainstorm_relation::Snapshot;
use rainstorm_relation::index::{IndexReader, KeyRange};

use super::Loading;
use crate::keyed::values::{conform, failed};
use crate::keyed::{KeySet, PinnedRows, Place, VisibleRows};
use crate::timeline::Timeline;

/// What a reader wants of a relation. All columns are those of `relation`.
#[derive(Debug, Clone, Copy)]
pub struct Probe<'a> {
    /// The reader's definition.
    pub relation: &'a Arc<Definition>,
    /// The columns of the key or of an index.
    pub index: &'a [usize],
    /// The columns to return, and their schema.
    pub columns: &'a [usize],
    pub schema: &'a SchemaRef,
    /// The keyed store is not used if it has more entries than this for the values of an index.
    pub entries_max: usize,
}

/// The rows that a search finds.
#[derive(Debug)]
pub struct Found {
    origin: Origin,
    columns: Vec<usize>,
    schema: SchemaRef,
}

#[derive(Debug)]
enum Origin {
    /// Rows of the keyed store, the number that has been read, and those of the reader's transaction.
    Store {
        rows: VisibleRows,
        places: Vec<Place>,
        read: usize,
        uncommitted: Option<RecordBatch>,
    },
    Runs(Box<IndexReader>),
}

impl Found {
    fn new(origin: Origin, probe: Probe<'_>) -> Self {
        Self { origin, columns: probe.columns.to_vec(), schema: Arc::clone(probe.schema) }
    }

    /// Searches rows that have no uncommitted changes. Returns `None` if they have too many entries.
    pub(super) fn in_store(
        rows: PinnedRows,
        probe: Probe<'_>,
        values: &[ArrayRef],
    ) -> Result<Option<Self>> {
        let places = rows.find(probe.index, values, probe.entries_max)?;
        let origin =
            |places| Origin::Store { rows: rows.visible, places, read: 0, uncommitted: None };
        Ok(places.map(|places| Self::new(origin(places), probe)))
    }

    /// Returns the next rows, or `None` at the end. They may be more or fewer than `wanted`, or none.
    ///
    /// # Errors
    /// `Storage`. The relation can still be scanned.
    #[boxed]
    pub async fn next(&mut self, wanted: usize) -> Result<Option<RecordBatch>> {
        match &mut self.origin {
            Origin::Runs(reader) => {
                let rows = Box::pin(reader.next(wanted)).await?;
                rows.map(|rows| conform(&rows, &self.schema)).transpose()
            }
            Origin::Store { places, read, uncommitted, .. } if *read == places.len() => {
                uncommitted.take().map(|rows| conform(&rows, &self.schema)).transpose()
            }
            Origin::Store { rows, places, read, .. } => {
                let count = wanted.clamp(1, TARGET_BATCH_ROWS).min(places.len() - *read);
                let columns = rows.columns_at(&places[*read..*read + count], &self.columns)?;
                *read += count;
                record_batch(Arc::clone(&self.schema), columns, count).map(Some).map_err(failed)
            }
        }
    }
}

impl Timeline {
    /// Finds the rows whose first columns of an index equal a row of `values`, in any order. NULL equals
    /// NULL.
    ///
    /// # Errors
    /// If the index cannot be read now. The snapshot can still be scanned.
    #[boxed]
    pub async fn find_values(
        self: &Arc<Self>,
        snapshot: &Snapshot,
        probe: Probe<'_>,
        values: &[ArrayRef],
    ) -> Result<Found> {
        let is_whole = values.len() == probe.index.len();
        if is_whole
            && let Some(found) = self.find_cached(snapshot, probe, values, Loading::IfSmall).await?
        {
            return Ok(found);
        }
        let in_runs =
            async { self.find_ranges(snapshot, probe, KeyRange::of_values(values)?, false).await };
        match Box::pin(in_runs).await {
            Err(error) if is_whole => {
                let cached = self.find_cached(snapshot, probe, values, Loading::Always);
                Box::pin(cached).await?.ok_or(error)
            }
            found => found,
        }
    }

    /// Finds the rows in ascending, disjoint ranges of an index, in its order.
    ///
    /// # Errors
    /// As [`find_values`](Self::find_values).
    #[boxed]
    pub async fn find_ranges(
        &self,
        snapshot: &Snapshot,
        probe: Probe<'_>,
        ranges: Vec<KeyRange>,
        is_descending: bool,
    ) -> Result<Found> {
        let (Probe { relation, .. }, stored) = (probe, &snapshot.relation);
        let position = |column: &usize| {
            let field = relation.schema.field(*column);
            let (position, own) = stored.schema.fields().find(field.name())?;
            (own.data_type() == field.data_type()).then_some(position)
        };
        let is_readable = |column: &usize| {
            let is_added =
                || stored.schema.fields().find(relation.schema.field(*column).name()).is_none();
            position(column).is_some() || is_added()
        };
        let index: Option<Vec<_>> = probe.index.iter().map(position).collect();
        let index = index
            .filter(|_| {
                self.has_rows_of(snapshot, relation) && probe.columns.iter().all(is_readable)
            })
            .ok_or_else(|| {
                Error::Invalid(format!("the rows of '{}' have other columns", relation.name))
            })?;
        let reader = self.indexes.read(snapshot, &index, ranges, is_descending).await?;
        Ok(Found::new(Origin::Runs(Box::new(reader)), probe))
    }

    async fn find_cached(
        self: &Arc<Self>,
        snapshot: &Snapshot,
        probe: Probe<'_>,
        values: &[ArrayRef],
        loading: Loading,
    ) -> Result<Option<Found>> {
        let Probe { relation, index, .. } = probe;
        let rows = self.cached(snapshot, relation, Some(index), Some(values), loading).await;
        let found = rows.map(|rows| Found::in_store(rows, probe, values)).transpose()?;
        let Some(mut found) = found.flatten() else { return Ok(None) };
        let keys = (index == relation.key).then_some(values);
        if let Some(overlay) = self.overlay(snapshot, relation, keys).await?
            && let Origin::Store { rows, places, uncommitted, .. } = &mut found.origin
        {
            let mut is_changed =
                overlay.has_changed(&rows.columns_at(places, &relation.key)?)?.into_iter();
            places.retain(|_| is_changed.next() == Some(false));
            let matches = KeySet::new(values.to_vec())?.positions(&overlay.rows, index)?;
            let matches: BooleanArray = matches.iter().map(|it| Some(it.is_some())).collect();
            *uncommitted = Some(filter_record_batch(&overlay.rows, &matches).map_err(failed)?);
        }
        Ok(Some(found))
    }
}
