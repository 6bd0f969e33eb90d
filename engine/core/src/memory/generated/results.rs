//! Counts the wide results of expressions while they pass from operator to operator.
//!
//! Such a result waits in queues and in DataFusion's buffers, which count nothing. It is counted
//! here until it is freed, or until its expression has computed a further batch of rows. Whoever
//! still holds it by then keeps it as state, and counts it.

use std::sync::Mutex;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};

use arrow::array::{Array as _, ArrayRef};
use arrow::buffer::Buffer;

use super::{FREE_BYTES, HOLDER};
use crate::Result;
use crate::batch::TARGET_BATCH_ROWS;
use crate::batch::size::{array_bytes, largest_buffer, retained_bytes};
use crate::batch::wide::WIDE_ROW_BYTES;
use crate::memory::MemoryBudget;
use crate::sync::lock;

/// The wide results of one job.
#[derive(Debug, Default)]
pub(in crate::memory) struct WideResults {
    results: Mutex<Vec<WideResult>>,
    has_any: AtomicBool,
}

#[derive(Debug)]
struct WideResult {
    /// The address of its expression.
    expression: usize,
    /// Its largest buffer. The result is taken as freed once nothing else refers to that.
    buffer: Buffer,
    bytes: usize,
    /// The rows of its expression's later results.
    later_rows: usize,
}

impl MemoryBudget {
    /// Counts the result of an expression, if it is wide.
    pub(super) fn note_result(&self, expression: usize, values: &ArrayRef) -> Result<()> {
        let bytes = array_bytes(values);
        if bytes <= FREE_BYTES.min(values.len() * WIDE_ROW_BYTES) {
            return Ok(());
        }
        let Some(buffer) = largest_buffer(values) else { return Ok(()) };
        let bytes = bytes.min(retained_bytes(values));
        self.change_results(|results| {
            let own = results.iter_mut().filter(|result| result.expression == expression);
            own.for_each(|result| result.later_rows += values.len());
            if !results.iter().any(|result| result.buffer.data_ptr() == buffer.data_ptr()) {
                results.push(WideResult { expression, buffer, bytes, later_rows: 0 });
            }
        })
    }

    /// Stops counting the results that have been freed.
    #[doc(hidden)]
    pub fn release_results(&self) {
        if self.wide_results.has_any.load(Relaxed) {
            // Shrinking never fails.
            let _ = self.change_results(|_| {});
        }
    }

    /// Returns whether any wide result is being counted.
    #[doc(hidden)]
    pub fn has_wide_results(&self) -> bool {
        self.wide_results.has_any.load(Relaxed)
    }

    fn change_results(&self, change: impl FnOnce(&mut Vec<WideResult>)) -> Result<()> {
        let total = |results: &[WideResult]| results.iter().map(|it| it.bytes).sum();
        let mut results = lock(&self.wide_results.results);
        let before = total(&results);
        change(&mut results);
        results.retain(|it| it.buffer.strong_count() > 1 && it.later_rows < TARGET_BATCH_ROWS);
        self.wide_results.has_any.store(!results.is_empty(), Relaxed);
        self.resize(HOLDER, before, total(&results))
    }
}
