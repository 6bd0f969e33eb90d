//! The metrics of one operator of one task.

use std::future::poll_fn;
use std::pin::pin;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::atomic::{AtomicI64, AtomicU64};
use std::time::Instant;

use rainstorm_core::batch::Batch;

/// The row size is sampled from one in this many batches, because that scans their strings.
const BATCHES_PER_SAMPLE: u64 = 32;

/// The metrics of an operator, source or sink. Its task writes them once per batch, and any thread
/// can read them.
#[derive(Debug)]
pub struct Meter {
    /// The rows received.
    pub input: Flow,
    /// The rows emitted.
    pub output: Flow,
    /// The time spent computing, in nanoseconds.
    pub busy_ns: AtomicU64,
    /// Rows dropped because they were late.
    pub late_rows: AtomicU64,
    /// The memory in use, in bytes.
    pub state_bytes: AtomicU64,
    /// The size of the state on local disk, in bytes.
    pub spilled_bytes: AtomicU64,
    /// The watermark of its output, in milliseconds; `i64::MIN` before the first.
    pub watermark_ms: AtomicI64,
}

/// The amount of data that has passed an input or output.
#[derive(Debug, Default)]
pub struct Flow {
    /// Rows, including retractions.
    pub rows: AtomicU64,
    /// Batches.
    pub batches: AtomicU64,
    /// An estimate of the rows' bytes in memory.
    pub bytes: AtomicU64,
    row_bytes: AtomicU64,
}

impl Default for Meter {
    fn default() -> Self {
        Self {
            input: Flow::default(),
            output: Flow::default(),
            busy_ns: AtomicU64::new(0),
            late_rows: AtomicU64::new(0),
            state_bytes: AtomicU64::new(0),
            spilled_bytes: AtomicU64::new(0),
            watermark_ms: AtomicI64::new(i64::MIN),
        }
    }
}

impl Meter {
    /// Runs `work` and counts its duration as busy time.
    pub(crate) fn time<T>(&self, work: impl FnOnce() -> T) -> T {
        let start = Instant::now();
        let done = work();
        self.busy_ns.fetch_add(start.elapsed().as_nanos() as u64, Relaxed);
        done
    }

    /// Runs a future and counts the time spent polling it, excluding waits.
    pub(crate) async fn time_polls<T>(&self, work: impl Future<Output = T>) -> T {
        let mut work = pin!(work);
        poll_fn(|context| self.time(|| work.as_mut().poll(context))).await
    }
}

impl Flow {
    pub(crate) fn count(&self, batch: &Batch) {
        let rows = batch.num_rows() as u64;
        if rows == 0 {
            return;
        }
        if self.batches.fetch_add(1, Relaxed).is_multiple_of(BATCHES_PER_SAMPLE) {
            self.row_bytes.store(batch.memory_bytes() as u64 / rows, Relaxed);
        }
        self.rows.fetch_add(rows, Relaxed);
        self.bytes.fetch_add(rows * self.row_bytes.load(Relaxed), Relaxed);
    }
}
