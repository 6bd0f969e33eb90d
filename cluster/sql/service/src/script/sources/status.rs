//! What the leader knows of each shared source, for statements and for SHOW SOURCES.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};

use arrow::array::{ArrayRef, Int64Array, RecordBatch, StringViewArray};
use arrow::datatypes::{DataType, Field, Schema, SchemaRef};
use rainstorm_base::sync::lock;
use rainstorm_base::time::TimestampMs;
use rainstorm_catalog::{SharedSource, TableDefinition};
use rainstorm_core::{Error, Result};
use rainstorm_pipelines::source::Connection;
pub(super) use rainstorm_pipelines::source::{Key, Progress};
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;

use super::SourceFault;
use crate::script::pipelines::Pipelines;

/// The sources that have a mirror, by their ids.
#[derive(Default)]
pub(crate) struct Sources(pub(super) Mutex<BTreeMap<String, Arc<Source>>>);

/// A source with a mirror.
pub(super) struct Source {
    pub(super) id: String,
    pub(super) status: watch::Sender<Status>,
    /// Cancelled once nothing is left of a dropped source.
    pub(super) removed: CancellationToken,
    /// The time up to which it has read all commits of its database, if that is known.
    pub(super) complete_until: Mutex<Option<TimestampMs>>,
}

/// The last report of a mirror.
#[derive(Debug, Clone, Default, PartialEq)]
pub(super) struct Status {
    /// The definition with which it has last read the log, or failed to.
    pub(super) definition: Option<SharedSource>,
    /// Whether the database keeps its log for it.
    pub(super) has_begun: bool,
    pub(super) connection: Connection,
    pub(super) tables: BTreeMap<Key, Progress>,
}

impl Source {
    pub(super) fn new(id: &str) -> Self {
        Self {
            id: id.to_owned(),
            status: watch::Sender::default(),
            removed: CancellationToken::new(),
            complete_until: Mutex::default(),
        }
    }
}

impl Status {
    /// Returns why a generation is not consistent and current, if it is not.
    pub(super) fn fault_of(&self, key: Key) -> Option<SourceFault> {
        self.connection.fault_of(self.tables.get(&key))
    }
}

impl Sources {
    pub(super) fn status<T>(&self, id: &str, read: impl FnOnce(&Status) -> T) -> Option<T> {
        let source = lock(&self.0).get(id).cloned()?;
        Some(read(&source.status.borrow()))
    }

    /// Returns why the rows of a table are missing or out of date, if it belongs to a source.
    pub(crate) fn fault_of(&self, table: &TableDefinition) -> Option<SourceFault> {
        let id = table.generation()?;
        if id.number > 0 {
            return self.status(&id.source, |status| status.fault_of((id.table, id.number)))?;
        }
        let key = (id.table, table.mirror()?.newest);
        let fault = self.status(&id.source, |status| status.fault_of(key)).flatten();
        fault.or(Some(SourceFault::Copying(0, None)))
    }
}

/// The columns of SHOW SOURCES.
pub(in crate::script) fn source_columns() -> SchemaRef {
    let field = |kind: DataType| move |name: &str| Field::new(name, kind.clone(), true);
    let texts = ["source", "table", "upstream", "state"].map(field(DataType::Utf8View));
    let numbers = ["copied_rows", "estimated_rows"].map(field(DataType::Int64));
    let fields = texts.into_iter().chain(numbers).chain([field(DataType::Utf8View)("error")]);
    Arc::new(Schema::new(fields.collect::<Vec<_>>()))
}

/// A row of SHOW SOURCES: its texts, and its numbers.
type Row = ([Option<String>; 5], [Option<u64>; 2]);

impl Pipelines {
    /// Returns a row for each table that a source mirrors or has skipped.
    pub(in crate::script) async fn source_rows(&self) -> Result<RecordBatch> {
        let (catalog, mut rows) =
            (&self.planner.catalog.snapshot().await?.catalog, Vec::<Row>::new());
        for own in catalog.tables().collect::<Vec<_>>() {
            let Some(source) = own.shared_source() else { continue };
            let (name, first) = (Some(catalog.name_of_source(own).to_owned()), rows.len());
            let status = self.source_status(own, &source.id, catalog).await;
            for table in catalog.tables_of_source(&source.id) {
                let Some((id, mirror)) = table.generation().zip(table.mirror()) else { continue };
                let is_copying =
                    (id.number != mirror.newest).then_some(SourceFault::Copying(0, None));
                let (state, error, numbers) =
                    described(status.fault_of((id.table, mirror.newest)).or(is_copying));
                let (table, remote) = (Some(table.name.clone()), Some(mirror.remote.to_string()));
                rows.push(([name.clone(), table, remote, Some(state.to_owned()), error], numbers));
            }
            for (remote, reason) in source.skipped {
                rows.push((
                    [name.clone(), None, Some(remote), Some("skipped".to_owned()), Some(reason)],
                    [None; 2],
                ));
            }
            if rows.len() == first {
                let (state, error, numbers) = described(status.connection.fault());
                rows.push(([name, None, None, Some(state.to_owned()), error], numbers));
            }
        }
        let text = |index: usize| {
            Arc::new(rows.iter().map(|row| row.0[index].clone()).collect::<StringViewArray>())
                as ArrayRef
        };
        let number = |index: usize| {
            Arc::new(
                rows.iter().map(|row| row.1[index].map(|it| it as i64)).collect::<Int64Array>(),
            ) as ArrayRef
        };
        let columns = (0..4).map(text).chain((0..2).map(number)).chain([text(4)]).collect();
        RecordBatch::try_new(source_columns(), columns)
            .map_err(|error| Error::compute("list sources", error))
    }
}

/// Returns the state of a table, its error, and the numbers of its copy.
pub(super) fn described(
    fault: Option<SourceFault>,
) -> (&'static str, Option<String>, [Option<u64>; 2]) {
    let state = match &fault {
        None => return ("running", None, [None; 2]),
        Some(SourceFault::Copying(rows, all)) => return ("copying", None, [Some(*rows), *all]),
        Some(SourceFault::Waiting(_)) => "waiting",
        Some(SourceFault::Failed(_)) => "failed",
        Some(SourceFault::Stopped(_)) => "stopped",
    };
    (state, fault.map(|fault| format!("it {fault}")), [None; 2])
}
