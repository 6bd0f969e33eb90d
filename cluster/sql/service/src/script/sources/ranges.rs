//! Reads one range of a table from its database, in bounded memory.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use arrow::array::RecordBatch;
use futures::TryStreamExt as _;
use rainstorm_catalog::OnError;
use rainstorm_core::Result;
use rainstorm_core::batch::Batch;
use rainstorm_core::connector::ConnectorContext;
use rainstorm_core::connector::upstream::{Copy, KeyRange, Subscription, Upstream};
use rainstorm_core::memory::{MemoryBudget, NO_JOB_LIMIT, Reservation};
use rainstorm_relation::{Part, PartWriter, conform};
use rainstorm_timeline::Definition;

use super::changes::insertions;
use super::losses::Losses;
use super::misfits::{Misfits, admit};
use super::open::held_bytes_max;

/// The most rows of one range. It has fewer if they are too large for the memory of a source.
pub(super) const RANGE_ROWS: usize = 20_000;

/// Rows that have been read from the database.
pub(super) struct Copied {
    pub(super) range: KeyRange,
    /// Those of a table with a key.
    pub(super) rows: Vec<RecordBatch>,
    /// Those of a table without.
    pub(super) parts: Vec<Part>,
    pub(super) misfits: Misfits,
    pub(super) losses: Losses,
    pub(super) last_key: Option<String>,
    pub(super) includes: Box<dyn Fn(&str) -> bool + Send + Sync>,
    pub(super) end: String,
    /// The rows that the next range should have.
    pub(super) next_rows: usize,
    _memory: Option<Reservation>,
}

/// Reads a range, or a shorter one if its rows are too large. `count` has the rows that have been read.
pub(super) async fn read_range(
    upstream: &dyn Upstream,
    subscription: &Subscription,
    mut range: KeyRange,
    (relation, context): (&Arc<Definition>, &ConnectorContext),
    on_error: OnError,
    count: &AtomicU64,
) -> Result<Copied> {
    let bytes_max = held_bytes_max();
    'attempt: loop {
        let Copy { rows: mut batches, includes, end } =
            upstream.copy(subscription, range.clone()).await?;
        let (mut rows, mut writer) = (Vec::new(), PartWriter::new(relation, context));
        let (mut last_key, mut read_rows, mut bytes) = (None, 0, 0);
        let mut misfits = Misfits::default();
        let mut losses = Losses::default();
        // A range is meant to take half of the memory, so that one with somewhat larger rows still fits.
        let fitting = |rows: usize, bytes: usize| {
            (rows * (bytes_max / 2) / bytes.max(1)).clamp(1, RANGE_ROWS)
        };
        while let Some(batch) = batches.try_next().await? {
            read_rows += batch.rows.num_rows();
            count.store(read_rows as u64, Ordering::Relaxed);
            losses.note(&batch, on_error);
            last_key = batch.last_key;
            let batch = admit(insertions(batch.rows, batch.misfits), on_error, relation)?;
            misfits.note(&batch, relation, false)?;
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
        let memory = Arc::new(MemoryBudget::in_process(NO_JOB_LIMIT)).hold("Source", bytes).ok();
        let (parts, next_rows) = (writer.finish().await?, fitting(read_rows, bytes));
        return Ok(Copied {
            range,
            rows,
            parts,
            misfits,
            losses,
            last_key,
            includes,
            end,
            next_rows,
            _memory: memory,
        });
    }
}
