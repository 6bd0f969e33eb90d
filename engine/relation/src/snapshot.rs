//! The rows of a relation at one timestamp.

use std::collections::BTreeMap;
use std::fmt::Debug;
use std::sync::Arc;

use arrow::array::RecordBatch;
use arrow::datatypes::SchemaRef;
use futures::StreamExt as _;
use futures::stream::{self, BoxStream};
use rainstorm_core::Result;
use rainstorm_core::connector::timeline::{Definition, Timestamp};
use rainstorm_core::connector::{ConnectorContext, SourceRef};
use rainstorm_core::graph::SourceSpec;
use rainstorm_filesystem::size::rows_in;
use serde::{Deserialize, Serialize};

use super::change::Change;
use super::part::Part;
use super::scan::source::RowsSource;
use super::scan::{Scan, ScanSpec};
use super::stored::{Files, StoredFile};

/// The rows of a relation at one timestamp: those of its files, plus later changes.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Snapshot {
    /// The relation, as it was last written. A reader may declare other columns.
    pub relation: Arc<Definition>,
    /// The timestamp of the last change that it has. Snapshots of a relation that agree in this
    /// have the same rows.
    pub changed: Timestamp,
    /// The files.
    pub files: Arc<Files>,
    /// The changes that the files lack, oldest first.
    pub changes: Vec<Arc<Change>>,
    /// For an `http` table, the offset after its last row.
    pub end_row: u64,
}

impl Snapshot {
    /// Reads the rows with these columns, in bounded memory. Without a key, the rows are in the order
    /// of their insertion.
    pub fn read(
        &self,
        columns: &SchemaRef,
        context: &ConnectorContext,
    ) -> BoxStream<'static, Result<RecordBatch>> {
        match Scan::new(&ScanSpec::of_columns(&self.relation, columns), self, context) {
            Ok(scan) => Arc::new(scan).read(),
            Err(error) => stream::iter([Err(error)]).boxed(),
        }
    }

    /// Estimates the number of its rows. Each version of a row counts.
    #[must_use]
    pub fn estimated_rows(&self) -> u64 {
        let columns = self.relation.schema.fields().len();
        let rows = |file: &StoredFile| file.rows.unwrap_or_else(|| rows_in(file.bytes, columns));
        self.files
            .list
            .iter()
            .map(rows)
            .chain(self.parts().map(Part::rows))
            .sum::<u64>()
            .max(self.end_row)
    }

    /// Returns the rows of files without later changes.
    pub(super) fn of_files(relation: &Arc<Definition>, files: Files) -> Self {
        let (relation, changed) = (Arc::clone(relation), files.at);
        Self { relation, changed, files: Arc::new(files), changes: Vec::new(), end_row: 0 }
    }

    /// Returns the parts of its changes, oldest first.
    pub(super) fn parts(&self) -> impl Iterator<Item = &Part> {
        self.changes.iter().flat_map(|change| &change.parts)
    }
}

/// Serves the scans of one relation in one statement.
pub trait RowSource: Debug + Send + Sync {
    /// Creates the bounded source of a scan. It applies the scan's filters exactly.
    ///
    /// # Errors
    /// `Invalid` if the scan's options are.
    fn source(&self, spec: &SourceSpec, context: &ConnectorContext) -> Result<SourceRef>;

    /// Returns a snapshot with which another process can serve a scan, if there is one.
    #[doc(hidden)]
    fn snapshot_for(&self, _spec: &SourceSpec) -> Option<&Snapshot> {
        None
    }
}

impl RowSource for Snapshot {
    fn source(&self, spec: &SourceSpec, context: &ConnectorContext) -> Result<SourceRef> {
        Ok(Arc::new(RowsSource::in_process(spec, self, context)))
    }
}

/// The relations of a statement that the leader runs, by their URLs. It is an extension of the
/// statement's storage.
#[derive(Debug, Clone, Default)]
pub struct StatementRows(pub BTreeMap<String, Arc<dyn RowSource>>);
