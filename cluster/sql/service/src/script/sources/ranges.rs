//! Reads one range of a table from its database, in bounded memory. Workers read those of a large table.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use arrow::array::RecordBatch;
use futures::TryStreamExt as _;
use futures::future::BoxFuture;
use object_store::ObjectStoreExt as _;
use rainstorm_catalog::{OnError, SharedSource};
use rainstorm_core::batch::Batch;
use rainstorm_core::connector::ConnectorContext;
use rainstorm_core::connector::upstream::{Copy, Includes, KeyRange, Subscription, Upstream};
use rainstorm_core::memory::{MemoryBudget, NO_JOB_LIMIT, Reservation};
use rainstorm_core::{Error, Result};
use rainstorm_relation::{Part, PartWriter, TaskWorkers, WorkerTask, conform};
use rainstorm_timeline::Definition;
use serde::{Deserialize, Serialize};

use super::changes::{by_ids, insertions};
use super::losses::Losses;
use super::misfits::{Misfits, admit};
use crate::inference::upstream_of;

/// The most rows of a range that the leader reads. It has fewer if they are too large for the memory of a source.
pub(super) const RANGE_ROWS: usize = 20_000;
/// The most rows of a range that a worker reads. It connects to the database for each.
const WORKER_RANGE_ROWS: usize = 50_000;
/// Workers copy a table that is known to have this many rows.
pub(super) const WORKER_TABLE_ROWS: u64 = 60_000;

/// The request for a range.
#[derive(Clone, Serialize, Deserialize)]
pub(super) struct RangeRequest {
    pub(super) subscription: Subscription,
    pub(super) range: KeyRange,
    pub(super) relation: Arc<Definition>,
    pub(super) on_error: OnError,
    /// The most bytes of rows that the leader holds for a range.
    pub(super) bytes_max: usize,
}

/// The facts about a range, beside its rows.
#[derive(Serialize, Deserialize)]
pub(super) struct Summary {
    pub(super) range: KeyRange,
    pub(super) count: u64,
    pub(super) misfits: Misfits,
    pub(super) losses: Losses,
    pub(super) last_key: Option<String>,
    pub(super) end: String,
    /// The rows that the next range should have.
    pub(super) next_rows: usize,
}

/// Rows that have been read from the database.
pub(super) struct Copied {
    pub(super) summary: Summary,
    /// The rows that the leader has read of a table with a key.
    pub(super) rows: Vec<RecordBatch>,
    /// All others.
    pub(super) parts: Vec<Part>,
    pub(super) includes: Includes,
    /// Whether the leader has read them after a worker had failed to.
    pub(super) is_taken_over: bool,
    _memory: Option<Reservation>,
}

/// Reads a range on a worker.
#[derive(Serialize, Deserialize)]
pub(crate) struct RangeCopy {
    source: SharedSource,
    request: RangeRequest,
}

/// The output of a [`RangeCopy`].
#[derive(Serialize, Deserialize)]
pub(crate) struct WrittenRange {
    summary: Summary,
    parts: Vec<Part>,
    snapshot: String,
}

impl WorkerTask for RangeCopy {
    const NAME: &'static str = "range copy";
    type Output = WrittenRange;

    fn run(self, context: ConnectorContext) -> BoxFuture<'static, Result<WrittenRange>> {
        Box::pin(async move {
            let upstream = upstream_of(&self.source, &context)?;
            let count = AtomicU64::new(0);
            let (Copied { summary, parts, .. }, snapshot) =
                self.request.read(&*upstream, true, &context, &count).await?;
            Ok(WrittenRange { summary, parts, snapshot })
        })
    }
}

impl RangeRequest {
    /// Has a worker read the range. Returns `None` if the leader must do that.
    pub(super) async fn on_worker(
        &self,
        workers: &Arc<dyn TaskWorkers>,
        source: SharedSource,
        upstream: &dyn Upstream,
    ) -> Option<Copied> {
        let task = RangeCopy { source, request: self.clone() };
        let WrittenRange { summary, parts, snapshot } = workers.run(task).await?;
        let includes = upstream.included_in(&snapshot)?;
        Some(Copied {
            summary,
            rows: Vec::new(),
            parts,
            includes,
            is_taken_over: false,
            _memory: None,
        })
    }

    /// Reads the range, or a shorter one if its rows are too large. `count` has the rows that have been read. A
    /// worker writes all rows to parts, and also gets a description of the snapshot.
    pub(super) async fn read(
        self,
        upstream: &dyn Upstream,
        is_worker: bool,
        context: &ConnectorContext,
        count: &AtomicU64,
    ) -> Result<(Copied, String)> {
        let Self { subscription, mut range, relation, on_error, bytes_max } = self;
        let rows_max = if is_worker { WORKER_RANGE_ROWS } else { RANGE_ROWS };
        // A range is meant to take half of the memory, so that one with somewhat larger rows still fits.
        let fitting =
            |rows: usize, bytes: usize| (rows * (bytes_max / 2) / bytes.max(1)).clamp(1, rows_max);
        'attempt: loop {
            let (Copy { rows: mut batches, includes, end }, snapshot) = if is_worker {
                let copy = upstream.copy_described(&subscription, range.clone()).await?;
                copy.ok_or_else(|| Error::Invalid("only the leader copies this source".to_owned()))?
            } else {
                (upstream.copy(&subscription, range.clone()).await?, String::new())
            };
            let (mut rows, mut writer) = (Vec::new(), PartWriter::new(&relation, context));
            let (mut last_key, mut read_rows, mut bytes) = (None, 0, 0);
            let mut misfits = Misfits::default();
            let mut losses = Losses::default();
            while let Some(batch) = batches.try_next().await? {
                read_rows += batch.rows.num_rows();
                count.store(read_rows as u64, Ordering::Relaxed);
                losses.note(&batch, on_error);
                last_key = batch.last_key;
                let copied = by_ids(batch.rows, &relation)?;
                let batch = admit(insertions(copied, batch.misfits), on_error, &relation)?;
                misfits.note(&batch, &relation, false)?;
                let batch = conform(&batch.rows, &relation.schema)?;
                if range == KeyRange::All {
                    writer.push(Batch::insert(batch)).await?;
                    continue;
                }
                bytes += batch.get_array_memory_size();
                rows.push(batch);
                // The rows are durable in the database only once the copy has ended, so it cannot stop early.
                if let KeyRange::After(_, limit) = &mut range
                    && bytes > bytes_max
                    && read_rows < *limit
                {
                    *limit = fitting(read_rows, bytes);
                    count.store(0, Ordering::Relaxed);
                    continue 'attempt;
                }
            }
            let budget = Arc::new(MemoryBudget::in_process(NO_JOB_LIMIT));
            let memory = budget.hold("Source", bytes).ok();
            for rows in rows.extract_if(.., |_| is_worker).collect::<Vec<_>>() {
                writer.push(Batch::insert(rows)).await?;
            }
            let next_rows = fitting(read_rows, bytes);
            let count = read_rows as u64;
            let summary = Summary { range, count, misfits, losses, last_key, end, next_rows };
            let parts = writer.finish().await?;
            return Ok((
                Copied { summary, rows, parts, includes, is_taken_over: false, _memory: memory },
                snapshot,
            ));
        }
    }
}

impl Copied {
    /// Moves the rows that a worker has written to memory.
    pub(super) async fn load(
        &mut self,
        relation: &Definition,
        context: &ConnectorContext,
    ) -> Result<()> {
        for part in std::mem::take(&mut self.parts) {
            let mut batches = part.read(&relation.schema, context);
            while let Some(batch) = batches.try_next().await? {
                self.rows.push(batch.into_parts().0);
            }
            if let Part::File(file) = part {
                let (store, path) = context.storage.resolve(&file.url)?;
                // A later sweep deletes it otherwise.
                drop(store.delete(&path).await);
            }
        }
        Ok(())
    }
}
