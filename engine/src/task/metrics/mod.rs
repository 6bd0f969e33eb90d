//! What a task counts while it runs.

pub(super) mod meter;
pub(super) mod stopwatch;

use std::sync::atomic::AtomicU64;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError};

use super::{Meter, Stopwatch, WatermarkSplits};
use crate::graph::Stage;
use crate::state::Counts;

/// Counters of one task, written by it and read by anyone.
#[derive(Debug, Default)]
pub struct TaskMetrics {
    /// Rows dropped for being late.
    pub late_rows: AtomicU64,
    /// Rows dropped for having no event time.
    pub untimed_rows: AtomicU64,
    /// Malformed rows that were skipped.
    pub skipped_rows: AtomicU64,
    /// As in [`Counts`].
    unmatched_retractions: AtomicU64,
    expired_retractions: AtomicU64,
    crowded_keys: AtomicU64,
    /// What its time goes into.
    pub times: Stopwatch,
    /// Of its source or its input channels; their watermark is the task's.
    pub inlet: Meter,
    /// Of the operators of its chain, once it has begun.
    pub(super) chain: OnceLock<Vec<Arc<Meter>>>,
    /// Of its sink or its output channels.
    pub outlet: Meter,
    watermark_splits: Mutex<WatermarkSplits>,
}

impl TaskMetrics {
    /// Returns the meters of a task of `stage`, in the order of [`Stage::operator_names`]; none before it
    /// has begun.
    #[must_use]
    pub fn meters(&self, stage: &Stage) -> Vec<&Meter> {
        let Some(chain) = self.chain.get() else { return Vec::new() };
        let source = stage.source.iter().map(|_| &self.inlet);
        let sink = stage.sink.iter().map(|_| &self.outlet);
        source.chain(chain.iter().map(AsRef::as_ref)).chain(sink).collect()
    }

    /// Returns the splits that determine the watermark of the task's source.
    #[must_use]
    pub fn watermark_splits(&self) -> WatermarkSplits {
        self.lock_watermark_splits().clone()
    }

    pub(super) fn lock_watermark_splits(&self) -> MutexGuard<'_, WatermarkSplits> {
        // Nothing panics while the lock is held.
        self.watermark_splits.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Takes what the operators have counted.
    pub(super) fn note(&self, counts: Counts) {
        self.late_rows.store(counts.late_rows, Relaxed);
        self.untimed_rows.store(counts.untimed_rows, Relaxed);
        for (known, count, what) in [
            (
                &self.unmatched_retractions,
                counts.unmatched_retractions,
                "a row was taken back that never came",
            ),
            (
                &self.expired_retractions,
                counts.expired_retractions,
                "a row was taken back that had expired",
            ),
            (
                &self.crowded_keys,
                counts.crowded_keys,
                "a key of a table has several rows: the last one stands",
            ),
        ] {
            if count > 0 && known.swap(count, Relaxed) == 0 {
                tracing::warn!("{what}");
            }
        }
    }

    /// Returns what was counted so far.
    #[must_use]
    pub fn counts(&self) -> Counts {
        Counts {
            rows_in: self.inlet.output.rows.load(Relaxed),
            rows_out: self.outlet.input.rows.load(Relaxed),
            late_rows: self.late_rows.load(Relaxed),
            untimed_rows: self.untimed_rows.load(Relaxed),
            skipped_rows: self.skipped_rows.load(Relaxed),
            unmatched_retractions: self.unmatched_retractions.load(Relaxed),
            expired_retractions: self.expired_retractions.load(Relaxed),
            crowded_keys: self.crowded_keys.load(Relaxed),
        }
    }
}
