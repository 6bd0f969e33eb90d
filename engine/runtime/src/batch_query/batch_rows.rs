//! Fits the number of rows in DataFusion's batches to their width.
//!
//! Its operators gather a fixed number of rows, however wide those are. The stored size of a table says
//! little about that, so the first batch of each table is read before the operators start.

use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};
use std::sync::{Arc, Mutex, Weak};

use arrow::datatypes::{DataType, Schema};
use futures::future::join_all;
use rainstorm_core::batch::TARGET_BATCH_BYTES;
use rainstorm_core::memory::buffer_bytes;
use rainstorm_core::sync::lock;

use super::queue::Queue;

/// The most tables that are read in advance. Each has an open reader until its turn comes.
const SAMPLED_TABLES_MAX: usize = 16;

/// The most rows in the batches of one query.
#[derive(Debug)]
pub(super) struct BatchRows {
    rows: AtomicUsize,
    /// The queues to read from. Those of a plan that has been discarded are gone.
    samples: Mutex<Vec<Weak<Queue>>>,
    /// Keeps the queues that exist only to be sampled.
    copies: Mutex<Vec<Arc<Queue>>>,
}

impl BatchRows {
    pub(super) fn new(rows: usize) -> Self {
        Self { rows: AtomicUsize::new(rows), samples: Mutex::default(), copies: Mutex::default() }
    }

    pub(super) fn get(&self) -> usize {
        self.rows.load(Relaxed)
    }

    pub(super) fn lower_to(&self, rows: usize) {
        self.rows.fetch_min(rows.max(1), Relaxed);
    }

    /// Notes a queue of a scan, if the width of its rows can vary.
    pub(super) fn sample(&self, queue: &Arc<Queue>, columns: &Schema) {
        let is_fixed =
            |data_type: &DataType| data_type.is_primitive() || *data_type == DataType::Boolean;
        if !columns.fields().iter().all(|column| is_fixed(column.data_type())) {
            lock(&self.samples).push(Arc::downgrade(queue));
        }
    }

    /// Like [`sample`](Self::sample), for a queue that nothing else reads.
    pub(super) fn sample_copy(&self, queue: Queue, columns: &Schema) {
        let queue = Arc::new(queue);
        self.sample(&queue, columns);
        lock(&self.copies).push(queue);
    }

    /// Reads the samples, and lowers the number of rows for the widest.
    pub(super) async fn fit(&self) {
        let _copies = std::mem::take(&mut *lock(&self.copies));
        let samples = std::mem::take(&mut *lock(&self.samples));
        let queues: Vec<_> =
            samples.iter().filter_map(Weak::upgrade).take(SAMPLED_TABLES_MAX).collect();
        let widths = join_all(queues.iter().map(|queue| queue.peek_row_bytes())).await;
        if let Some(widest) = widths.into_iter().flatten().max() {
            self.lower_to(buffer_bytes(TARGET_BATCH_BYTES) / widest.max(1));
        }
    }
}
