//! The metrics of a running task.

pub(super) mod meter;
pub(super) mod stopwatch;

use std::collections::BTreeMap;
use std::sync::atomic::AtomicU64;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::{Arc, Mutex, MutexGuard, OnceLock};

use rainstorm_core::Epoch;
use rainstorm_core::format::notes::InputNotes;
use rainstorm_core::graph::Stage;
use rainstorm_core::sync::lock;

use super::{Meter, Stopwatch, WatermarkSplits};
use crate::batch_query::{TableCounts, TableRows};
use crate::state::{Counts, EventTimeStatus};

/// The counters of one task. The task writes them, and any thread can read them.
#[derive(Debug, Default)]
pub struct TaskMetrics {
    /// Rows dropped because they were late.
    pub late_rows: AtomicU64,
    /// Rows dropped because their event time was NULL.
    pub untimed_rows: AtomicU64,
    /// Malformed rows that were skipped.
    pub skipped_rows: AtomicU64,
    /// As in [`Counts`].
    unmatched_retractions: AtomicU64,
    expired_retractions: AtomicU64,
    crowded_keys: AtomicU64,
    /// Its busy, idle and back-pressured time.
    pub times: Stopwatch,
    /// The meter of its source or input channels, whose watermark is the task's.
    pub inlet: Meter,
    /// The meters of its operators, once it has started.
    pub(super) chain: OnceLock<Vec<Arc<Meter>>>,
    /// The meter of its sink or output channels.
    pub outlet: Meter,
    watermark_splits: Mutex<WatermarkSplits>,
    /// The counts of the tables, if its source is a batch query, and the warnings of any source.
    pub(super) batch_tables: TableCounts,
    /// The lag plus one, or 0 if it is unknown.
    lag: AtomicU64,
    /// The retained bytes plus one, or 0 if they are unknown.
    retained_bytes: AtomicU64,
    /// The last checkpoint at which its source had a backlog, or 0.
    last_with_backlog: AtomicU64,
    obstacle: Mutex<Option<String>>,
    event_time: Mutex<EventTimeStatus>,
    operator_notes: Mutex<InputNotes>,
}

impl TaskMetrics {
    /// Returns the meters of a task of `stage`, in the order of [`Stage::operator_names`]. The list
    /// is empty before the task starts.
    #[must_use]
    pub fn meters(&self, stage: &Stage) -> Vec<&Meter> {
        let Some(chain) = self.chain.get() else { return Vec::new() };
        let source = stage.source.iter().map(|_| &self.inlet);
        let sink = stage.sink.iter().map(|_| &self.outlet);
        source.chain(chain.iter().map(AsRef::as_ref)).chain(sink).collect()
    }

    /// Returns the rows that the task has read from each table, if its source is a batch query.
    #[must_use]
    pub fn batch_tables(&self) -> BTreeMap<String, TableRows> {
        self.batch_tables.by_table()
    }

    /// Returns the warnings about the input of the task's source.
    #[must_use]
    pub fn input_notes(&self) -> InputNotes {
        let mut notes = self.batch_tables.notes();
        notes.merge(lock(&self.operator_notes).clone());
        notes
    }

    pub(super) fn add_notes(&self, notes: &InputNotes) {
        lock(&self.operator_notes).merge(notes.clone());
    }

    /// Returns the late rows of the task's operators, and their next window.
    #[doc(hidden)]
    #[must_use]
    pub fn event_time(&self) -> EventTimeStatus {
        *lock(&self.event_time)
    }

    pub(super) fn set_event_time(&self, status: EventTimeStatus) {
        *lock(&self.event_time) = status;
    }

    /// Returns the splits that determine the watermark of the task's source.
    #[must_use]
    pub fn watermark_splits(&self) -> WatermarkSplits {
        self.lock_watermark_splits().clone()
    }

    /// Returns how many records the task's source has yet to read, if the source knows that.
    #[must_use]
    pub fn lag(&self) -> Option<u64> {
        self.lag.load(Relaxed).checked_sub(1)
    }

    pub(super) fn set_lag(&self, records: Option<u64>) {
        self.lag.store(records.map_or(0, |records| records.saturating_add(1)), Relaxed);
    }

    /// Returns how much log the other system keeps for the task's source, if the source knows that.
    #[must_use]
    pub fn retained_bytes(&self) -> Option<u64> {
        self.retained_bytes.load(Relaxed).checked_sub(1)
    }

    pub(super) fn set_retained_bytes(&self, bytes: Option<u64>) {
        self.retained_bytes.store(bytes.map_or(0, |bytes| bytes.saturating_add(1)), Relaxed);
    }

    /// Returns whether, at this checkpoint or a later one, the task's source had yet to read files or
    /// lines that existed when it started.
    #[doc(hidden)]
    #[must_use]
    pub fn had_backlog_at(&self, epoch: Epoch) -> bool {
        epoch.0 <= self.last_with_backlog.load(Relaxed)
    }

    pub(super) fn note_backlog(&self, epoch: Epoch) {
        self.last_with_backlog.store(epoch.0, Relaxed);
    }

    /// Returns why the task's source is not being read now, if it is not.
    #[doc(hidden)]
    #[must_use]
    pub fn obstacle(&self) -> Option<String> {
        lock(&self.obstacle).clone()
    }

    pub(super) fn set_obstacle(&self, obstacle: Option<String>) {
        *lock(&self.obstacle) = obstacle;
    }

    pub(super) fn lock_watermark_splits(&self) -> MutexGuard<'_, WatermarkSplits> {
        lock(&self.watermark_splits)
    }

    /// Stores the operators' counts, and warns the first time that an anomaly occurs.
    pub(super) fn note(&self, counts: Counts) {
        self.late_rows.store(counts.late_rows, Relaxed);
        self.untimed_rows.store(counts.untimed_rows, Relaxed);
        for (known, count, what) in [
            (
                &self.unmatched_retractions,
                counts.unmatched_retractions,
                "a retraction matched no row; check that the changelog input is complete",
            ),
            (
                &self.expired_retractions,
                counts.expired_retractions,
                "dropped the retraction of an expired row; a longer state TTL avoids this",
            ),
            (
                &self.crowded_keys,
                counts.crowded_keys,
                "the query has several rows for one primary key; the last one wins",
            ),
        ] {
            if count > 0 && known.swap(count, Relaxed) == 0 {
                tracing::warn!("{what}");
            }
        }
    }

    /// Returns the current counts.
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
