//! The keyed store: a cache of the rows of relations, by their keys and indexes.

use std::sync::Arc;

use arrow::array::RecordBatch;
use rainstorm_engine::Result;
use rainstorm_engine::connector::filesystem::managed::{Part, RowSource, Snapshot};

use crate::timeline::Timeline;

/// The cached relations.
#[derive(Debug, Default)]
pub(crate) struct KeyedStore {}

impl Timeline {
    /// Returns what serves a statement's scans of a snapshot: the cache if it has the rows, and
    /// otherwise the files.
    pub fn row_source(self: &Arc<Self>, snapshot: Snapshot) -> Arc<dyn RowSource> {
        Arc::new(snapshot)
    }

    /// Returns the rows of a snapshot whose key is among `keys`, which has the columns of the
    /// relation's key, in their order. NULL equals NULL.
    ///
    /// # Errors
    /// `Storage`.
    pub async fn rows_with_keys(
        self: &Arc<Self>,
        _snapshot: &Snapshot,
        _keys: &[RecordBatch],
    ) -> Result<Vec<RecordBatch>> {
        todo!()
    }

    /// Returns the whole-row changes that upserts make to a snapshot, in bounded memory. The last row
    /// of each key counts. It replaces the row with that key, or deletes it if its weight is negative.
    ///
    /// # Errors
    /// `Storage`.
    pub async fn resolve_upserts(
        self: &Arc<Self>,
        _snapshot: &Snapshot,
        _upserts: Vec<Part>,
    ) -> Result<Vec<Part>> {
        todo!()
    }
}
