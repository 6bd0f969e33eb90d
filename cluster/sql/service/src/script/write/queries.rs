//! Runs the queries of a statement that changes rows.

use std::collections::HashMap;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex};

use arrow::array::RecordBatch;
use arrow::ipc::reader::StreamReader;
use futures::stream::{self, BoxStream, StreamExt as _, TryStreamExt as _};
use rainstorm_base::sync::lock;
use rainstorm_core::batch::Batch;
use rainstorm_core::connector::ConnectorContext;
use rainstorm_core::connector::timeline::{Definition, ManagedScan, Reads, Timestamp};
use rainstorm_core::graph::BatchQuery;
use rainstorm_core::memory::{MemoryBudget, Reservation};
use rainstorm_core::{Error, Result};
use rainstorm_formats::notes::InputNotes;
use rainstorm_planner::write::Transient;
use rainstorm_proto::client::execute_event::Event;
use rainstorm_proto::client::{ExecuteEvent, Progress};
use rainstorm_relation::{Change, Part, Snapshot, StatementRows};
use rainstorm_runtime::batch_query::{map_tables, run_noting};
use tokio::sync::mpsc;
use tonic::Status;

use super::errors::failed;
use crate::events::{Events, send};

/// The name under which a statement holds memory.
pub(super) const CONSUMER: &str = "Write";

pub(super) type Rows = BoxStream<'static, Result<RecordBatch>>;

/// What the queries of one statement share.
#[derive(Debug, Clone)]
pub(super) struct Queries {
    /// It has the rows of the statement's managed relations.
    pub(super) context: ConnectorContext,
    pub(super) memory: Arc<MemoryBudget>,
    pub(super) notes: Arc<Mutex<InputNotes>>,
    /// The `path` and the rows of each part of a WITH clause that has run. Each has at least one batch.
    pub(super) parts: Vec<(String, Vec<RecordBatch>)>,
    skipped_rows: Arc<AtomicU64>,
    /// The last report of the statement's job.
    progress: Arc<Mutex<Progress>>,
}

/// Rows that count against the memory budget of their statement.
#[derive(Debug, Default)]
pub(super) struct HeldRows {
    pub(super) rows: Vec<RecordBatch>,
    memory: Vec<Reservation>,
}

impl HeldRows {
    pub(super) fn push(&mut self, rows: RecordBatch, memory: &Arc<MemoryBudget>) -> Result<()> {
        self.memory.push(memory.hold(CONSUMER, rainstorm_core::batch::size::row_bytes(&rows))?);
        self.rows.push(rows);
        Ok(())
    }
}

impl Queries {
    pub(super) fn new(context: ConnectorContext, memory_budget_bytes: usize) -> Self {
        Self {
            context,
            memory: Arc::new(MemoryBudget::in_process(memory_budget_bytes)),
            notes: Arc::default(),
            parts: Vec::new(),
            skipped_rows: Arc::default(),
            progress: Arc::default(),
        }
    }

    /// Returns the counts of the rows that its queries have dropped.
    pub(super) fn progress(&self) -> Progress {
        let mut progress = lock(&self.progress).clone();
        progress.skipped_rows += self.skipped_rows.load(Ordering::Relaxed);
        progress
    }

    /// Runs a query. It reads these transient rows, each of which has at least one batch.
    pub(super) async fn run(
        &self,
        query: &BatchQuery,
        transients: &[(Transient, &[RecordBatch])],
    ) -> Result<Rows> {
        let mut context = self.context.clone();
        let mut sources = context.storage.extension::<StatementRows>().cloned().unwrap_or_default();
        let parts = self.parts.iter().map(|(url, rows)| (url.as_str(), &rows[..]));
        let tables: HashMap<_, _> = transients
            .iter()
            .map(|(transient, rows)| (transient.url(), *rows))
            .chain(parts)
            .collect();
        let marked = map_tables(query, |scan| {
            let found =
                scan.options.get("path").and_then(|path| tables.get_key_value(path.as_str()));
            if let Some((&url, &rows)) = found
                && let Some(first) = rows.first()
            {
                let relation = Arc::new(Definition {
                    name: scan.table.clone(),
                    options: scan.options.clone(),
                    schema: first.schema(),
                    key: Vec::new(),
                    partition_by: Vec::new(),
                    kind_column: None,
                    is_log: false,
                });
                sources.0.insert(url.to_owned(), Arc::new(snapshot_of(&relation, rows)));
                let mark =
                    ManagedScan { relation, reads: Reads::Rows, indexes: Vec::new(), files: None };
                mark.add_to(&mut scan.options);
            }
            Ok(())
        });
        let query = marked.map_err(Error::of_query)?;
        context.storage = context.storage.with_extension(sources);
        let rows = run_noting(&query, &context, &self.skipped_rows, &self.notes, &self.memory);
        Ok(Box::pin(rows).await.map_err(Error::of_query)?.map_err(Error::of_query).boxed())
    }
}

/// Returns a relation that has these rows, and no files.
fn snapshot_of(relation: &Arc<Definition>, rows: &[RecordBatch]) -> Snapshot {
    let at = Timestamp(1);
    let parts = rows.iter().cloned().map(Batch::insert).map(Part::Rows).collect();
    Snapshot {
        relation: Arc::clone(relation),
        changed: at,
        files: Arc::default(),
        changes: vec![Arc::new(Change { first_at: at, at, parts, ..Change::default() })],
        end_row: 0,
    }
}

/// Returns the rows among the events of a job, and passes its other events on to the client. The stream
/// fails if the job stops early.
pub(super) fn job_rows(
    job: mpsc::Receiver<Result<ExecuteEvent, Status>>,
    client: Events,
    queries: &Queries,
) -> Rows {
    let state = (job, client, Arc::clone(&queries.progress));
    let messages = stream::try_unfold(state, |(mut job, client, progress)| async move {
        loop {
            let Some(Ok(ExecuteEvent { event: Some(event) })) = job.recv().await else {
                return Err(Error::Cancelled);
            };
            match event {
                Event::RowsStarted(_) => {}
                Event::RowsFinished(_) => return Ok(None),
                Event::Rows(rows) => {
                    let reader =
                        StreamReader::try_new(rows.batches.as_ref(), None).map_err(failed)?;
                    let batches: Vec<_> = reader.map(|rows| rows.map_err(failed)).collect();
                    return Ok(Some((stream::iter(batches), (job, client, progress))));
                }
                other => {
                    if let Event::Progress(report) = &other {
                        lock(&progress).clone_from(report);
                    }
                    send(&client, other).await.map_err(|_| Error::Cancelled)?;
                }
            }
        }
    });
    messages.try_flatten().boxed()
}
