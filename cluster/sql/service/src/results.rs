//! Bounds the memory of the results that wait for their clients.
//!
//! The batches between a query and its client belong to no operator. They are counted once a result turns out
//! to be large. Only a few queries begin at a time, so that a burst cannot pass the limit before it is counted.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};
use std::time::Duration;

use arrow::array::RecordBatch;
use rainstorm_base::time::ClockRef;
use rainstorm_core::batch::size::row_bytes;
use rainstorm_core::memory::{MemoryBudget, NO_JOB_LIMIT, ProcessBudget};
use tokio::sync::Semaphore;

use crate::events::{Stop, with_state};
use crate::sql_state;

/// A smaller result is not counted.
const SMALL_BYTES: usize = 256 << 10;
/// A waiting result holds this many copies of a batch: in the query, in its queue, and being encoded.
const BATCH_COPIES: usize = 4;
/// A waiting result also holds this much in messages and in the buffers of connections.
const CONNECTION_BYTES: usize = 6 << 20;
/// All results together get the memory limit divided by this.
const MEMORY_DIVISOR: usize = 2;
/// The part of the memory limit for each query that may begin. Their number is at least [`BEGINNING_MIN`].
const LIMIT_BYTES_PER_BEGINNING: usize = 64 << 20;
const BEGINNING_MIN: usize = 2;
/// After this time, a query without rows has reserved the memory of its readers, and lets the next one begin.
const BEGINNING_TIME: Duration = Duration::from_millis(250);
const HOLDER: &str = "Result";

/// The results of one master.
pub(crate) struct Results {
    clock: ClockRef,
    beginnings: Semaphore,
    held_bytes: AtomicUsize,
}

/// The memory of one result.
pub(crate) struct ResultMemory<'a> {
    all: &'a Results,
    sent_bytes: usize,
    /// Set once the result is large.
    budget: Option<Arc<MemoryBudget>>,
}

impl Results {
    pub(crate) fn new(clock: &ClockRef) -> Self {
        let count = ProcessBudget::global().limit_bytes() / LIMIT_BYTES_PER_BEGINNING;
        let beginnings = Semaphore::new(count.clamp(BEGINNING_MIN, Semaphore::MAX_PERMITS));
        Self { clock: Arc::clone(clock), beginnings, held_bytes: AtomicUsize::new(0) }
    }

    /// Runs the work that gives a query its first rows, once few others are doing that.
    pub(crate) async fn begin<T>(&self, work: impl Future<Output = T>) -> T {
        let turn = self.beginnings.acquire().await;
        let mut work = std::pin::pin!(work);
        tokio::select! {
            biased;
            first = &mut work => return first,
            () = self.clock.sleep(BEGINNING_TIME) => drop(turn),
        }
        work.await
    }

    pub(crate) fn open(&self) -> ResultMemory<'_> {
        ResultMemory { all: self, sent_bytes: 0, budget: None }
    }
}

impl ResultMemory<'_> {
    /// Counts a batch that is about to be sent. A result that is alone is never refused.
    pub(crate) fn count(&mut self, rows: &RecordBatch) -> Result<(), Stop> {
        let bytes = row_bytes(rows);
        self.sent_bytes += bytes;
        if self.sent_bytes <= SMALL_BYTES {
            return Ok(());
        }
        let budget =
            self.budget.get_or_insert_with(|| Arc::new(MemoryBudget::in_process(NO_JOB_LIMIT)));
        let held = budget.held_bytes();
        let more = (BATCH_COPIES * bytes + CONNECTION_BYTES).saturating_sub(held);
        let of_all = self.all.held_bytes.fetch_add(more, Relaxed);
        // The budget records this even above its limit, so that the operators of others make room.
        drop(budget.resize(HOLDER, held, held + more));
        if more == 0 || of_all == held || of_all + more <= budget.limit_bytes() / MEMORY_DIVISOR {
            return Ok(());
        }
        let message = format!(
            "there is no memory for this result: those of other queries hold {} MiB while their \
             clients read them, and all may use half of --memory-limit; try again later, or find \
             the others with SHOW JOBS",
            (of_all - held) >> 20
        );
        Err(with_state(sql_state::OUT_OF_MEMORY, message))
    }
}

impl Drop for ResultMemory<'_> {
    fn drop(&mut self) {
        let held = self.budget.as_ref().map_or(0, |budget| budget.held_bytes());
        self.all.held_bytes.fetch_sub(held, Relaxed);
    }
}
