//! What the leader knows of each shared source, for statements and for SHOW SOURCES.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use arrow::array::{ArrayRef, Int64Array, RecordBatch, StringViewArray};
use arrow::datatypes::{DataType, Field, Schema, SchemaRef};
use rainstorm_base::sync::lock;
use rainstorm_base::time::TimestampMs;
use rainstorm_catalog::{Catalog, SharedSource, TableDefinition};
use rainstorm_core::connector::upstream::{Retention, Subscription, Upstream};
use rainstorm_core::{Error, Result};
use rainstorm_pipelines::source::Connection;
pub(super) use rainstorm_pipelines::source::{Key, Progress};
use rainstorm_relation::Snapshot;
use tokio::sync::{Notify, oneshot, watch};
use tokio_util::sync::CancellationToken;

use super::SourceFault;
use super::losses::Losses;
use crate::script::pipelines::Pipelines;

/// How long SHOW SOURCES waits for a database.
const RETENTION_TIMEOUT: Duration = Duration::from_secs(1);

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
    /// The database, once the mirror has its options.
    pub(super) upstream: Mutex<Option<Arc<dyn Upstream>>>,
    /// The marks that statements wait for. Each gets the subscriptions once the log has passed it.
    pub(super) flushes: Mutex<Vec<(String, oneshot::Sender<Vec<Subscription>>)>>,
    /// The tables that are being verified, by number.
    pub(super) checks: Mutex<BTreeMap<u64, Check>>,
    /// The number of the last twin.
    last_twin: Mutex<u64>,
    /// Tells the mirror that the flushes or the checks have changed.
    pub(super) wake: Notify,
}

/// The request for a second copy of a table, with which the served one is compared.
pub(super) struct Check {
    pub(super) served: u64,
    /// The number of the second generation.
    pub(super) twin: u64,
    /// Gets the rows of both at one position in the log, or else the cause for which one has stopped.
    pub(super) reply: Option<oneshot::Sender<Result<Copies, String>>>,
}

/// A table and its twin at one position in the log.
pub(super) struct Copies {
    pub(super) rows: [Snapshot; 2],
    /// The values that the twin has lost while it was copied.
    pub(super) losses: Losses,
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
            upstream: Mutex::default(),
            flushes: Mutex::default(),
            checks: Mutex::default(),
            last_twin: Mutex::default(),
            wake: Notify::new(),
        }
    }

    /// Returns a number for a twin that is at least this, and greater than that of the last one.
    pub(super) fn next_twin(&self, least: u64) -> u64 {
        let mut last = lock(&self.last_twin);
        *last = least.max(*last + 1);
        *last
    }
}

impl Status {
    /// Returns why a generation is not consistent and current, if it is not.
    pub(super) fn fault_of(&self, key: Key) -> Option<SourceFault> {
        self.connection.fault_of(self.tables.get(&key))
    }

    /// Returns why the served rows of a table are missing or out of date.
    fn fault_of_served(&self, table: &TableDefinition) -> Option<SourceFault> {
        let (id, newest) = (table.generation()?, table.mirror().map(|mirror| mirror.newest));
        let of_newest = || self.fault_of((id.table, newest?));
        match self.fault_of((id.table, id.number)) {
            _ if id.number == 0 => of_newest().or(newest.map(|_| SourceFault::Copying(0, None))),
            Some(SourceFault::Stopped(cause)) => match of_newest() {
                None | Some(SourceFault::Copying(..)) => Some(SourceFault::Recopying(cause)),
                Some(stopped @ SourceFault::Stopped(_)) => Some(stopped),
                Some(_) => Some(SourceFault::Stopped(cause)),
            },
            fault => fault,
        }
    }

    /// Returns why the newest generation of a table is not served and current.
    pub(super) fn fault_of_newest(&self, table: &TableDefinition) -> Option<SourceFault> {
        let (id, newest) = (table.generation()?, table.mirror()?.newest);
        self.fault_of((id.table, newest))
            .or((id.number != newest).then_some(SourceFault::Copying(0, None)))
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
        let fault = self.status(&id.source, |status| status.fault_of_served(table));
        fault.unwrap_or_else(|| Status::default().fault_of_served(table))
    }
}

/// The columns of SHOW SOURCES.
pub(in crate::script) fn source_columns() -> SchemaRef {
    let field = |kind: DataType| move |name: &str| Field::new(name, kind.clone(), true);
    let texts = ["source", "table", "upstream", "state"].map(field(DataType::Utf8View));
    let numbers = ["copied_rows", "estimated_rows"].map(field(DataType::Int64));
    let fields = texts.into_iter().chain(numbers).chain([
        field(DataType::Utf8View)("error"),
        field(DataType::Int64)("retained_bytes"),
        field(DataType::Utf8View)("retention_limit"),
    ]);
    Arc::new(Schema::new(fields.collect::<Vec<_>>()))
}

/// A row of SHOW SOURCES: its texts, and its numbers.
type Row = ([Option<String>; 5], [Option<u64>; 2]);

impl Pipelines {
    /// Returns a row for each table that a source mirrors or has skipped.
    pub(in crate::script) async fn source_rows(&self) -> Result<RecordBatch> {
        let catalog = &self.planner.catalog.snapshot().await?.catalog;
        let (mut rows, mut retentions) = (Vec::new(), Vec::new());
        for own in catalog.sources().collect::<Vec<_>>() {
            let source = &own.record;
            let status = self.source_status(own, catalog).await;
            rows.extend(rows_of(own.name(), source, &status, catalog));
            retentions.resize(rows.len(), self.retention(&source.id).await);
        }
        let texts =
            |values: Vec<Option<String>>| Arc::new(StringViewArray::from(values)) as ArrayRef;
        let numbers = |values: Vec<Option<u64>>| {
            Arc::new(
                values.into_iter().map(|value| value.map(u64::cast_signed)).collect::<Int64Array>(),
            ) as ArrayRef
        };
        let text = |index: usize| texts(rows.iter().map(|row| row.0[index].clone()).collect());
        let number = |index: usize| numbers(rows.iter().map(|row| row.1[index]).collect());
        let (bytes, limits) = retentions
            .into_iter()
            .map(|known| known.map_or((None, None), |it| (it.bytes, Some(it.limit))))
            .unzip();
        let columns = (0..4).map(text).chain((0..2).map(number)).chain([
            text(4),
            numbers(bytes),
            texts(limits),
        ]);
        RecordBatch::try_new(source_columns(), columns.collect())
            .map_err(|error| Error::compute("list sources", error))
    }

    /// Asks the database of a source how much log it keeps. The state of the source says if it is down.
    async fn retention(&self, id: &str) -> Option<Retention> {
        let source = lock(&self.sources.0).get(id).cloned()?;
        let upstream = lock(&source.upstream).clone()?;
        tokio::select! {
            retention = upstream.retention() => retention.ok()?,
            () = self.node.clock.sleep(RETENTION_TIMEOUT) => None,
        }
    }
}

fn rows_of(name: &str, source: &SharedSource, status: &Status, catalog: &Catalog) -> Vec<Row> {
    let (name, mut rows) = (Some(name.to_owned()), Vec::new());
    for table in catalog.tables_of_source(&source.id) {
        let Some(mirror) = table.mirror() else { continue };
        let (state, error, numbers) = described(status.fault_of_newest(table));
        let misfit = || {
            table
                .attributes
                .obstacles
                .misfits
                .iter()
                .next()
                .map(|(column, text)| format!("its column '{column}' {text}"))
        };
        let error = error.or_else(|| described(status.fault_of_served(table)).1).or_else(misfit);
        let (table, remote) = (Some(table.name.clone()), Some(mirror.remote.to_string()));
        rows.push(([name.clone(), table, remote, Some(state.to_owned()), error], numbers));
    }
    for (remote, reason) in source.skipped.clone() {
        rows.push((
            [name.clone(), None, Some(remote), Some("skipped".to_owned()), Some(reason)],
            [None; 2],
        ));
    }
    if rows.is_empty() {
        let (state, error, numbers) = described(status.connection.fault());
        rows.push(([name, None, None, Some(state.to_owned()), error], numbers));
    }
    rows
}

/// Returns the state of a table, its error, and the numbers of its copy.
pub(super) fn described(
    fault: Option<SourceFault>,
) -> (&'static str, Option<String>, [Option<u64>; 2]) {
    let state = match &fault {
        None => return ("running", None, [None; 2]),
        Some(SourceFault::Copying(rows, all)) => return ("copying", None, [Some(*rows), *all]),
        Some(SourceFault::Recopying(_)) => "copying",
        Some(SourceFault::Waiting(_)) => "waiting",
        Some(SourceFault::Failed(_)) => "failed",
        Some(SourceFault::Stopped(_)) => "stopped",
    };
    (state, fault.map(|fault| format!("it {fault}")), [None; 2])
}
