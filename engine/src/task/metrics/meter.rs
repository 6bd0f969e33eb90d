//! What one operator of one task has done.

use std::future::poll_fn;
use std::pin::pin;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::atomic::{AtomicI64, AtomicU64};
use std::time::Instant;

use crate::batch::Batch;

/// Of so many batches one is looked at for the size of a row, which takes a pass over its texts.
const BATCHES_PER_SAMPLE: u64 = 32;

/// Measures of an operator, a source or a sink: written by its task once per batch, read by anyone.
#[derive(Debug)]
pub struct Meter {
    /// What it has taken.
    pub input: Flow,
    /// What it has handed on.
    pub output: Flow,
    /// Time that it has computed, in nanoseconds.
    pub busy_ns: AtomicU64,
    /// Rows dropped for being late.
    pub late_rows: AtomicU64,
    /// Bytes that it holds.
    pub state_bytes: AtomicU64,
    /// The watermark of its output, in milliseconds; `i64::MIN` before the first.
    pub watermark_ms: AtomicI64,
}

/// What has passed a place.
#[derive(Debug, Default)]
pub struct Flow {
    /// Rows, those that are taken back too.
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
            watermark_ms: AtomicI64::new(i64::MIN),
        }
    }
}

impl Meter {
    /// Does something and counts its time.
    pub(crate) fn time<T>(&self, work: impl FnOnce() -> T) -> T {
        let start = Instant::now();
        let done = work();
        self.busy_ns.fetch_add(start.elapsed().as_nanos() as u64, Relaxed);
        done
    }

    /// Counts the time that a future computes, and not that which it waits.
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
