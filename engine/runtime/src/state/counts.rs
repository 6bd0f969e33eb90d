//! Row counters that tasks report and checkpoints record.

use std::ops::AddAssign;

use rainstorm_core::time::TimestampMs;

/// Cumulative row counts of a task or operator.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Counts {
    /// Rows read from the source or the input channels.
    pub rows_in: u64,
    /// Rows written to the sink or the output channels, once for each edge.
    pub rows_out: u64,
    /// Rows dropped because they were late.
    pub late_rows: u64,
    /// Rows dropped because their event time was NULL.
    pub untimed_rows: u64,
    /// Malformed rows that were skipped.
    pub skipped_rows: u64,
    /// Retractions whose row had not arrived by the end of input or within the state TTL.
    pub unmatched_retractions: u64,
    /// Retractions dropped because their row had expired.
    pub expired_retractions: u64,
    /// Primary keys of an upsert sink for which the query had several rows at once.
    pub crowded_keys: u64,
}

impl AddAssign for Counts {
    fn add_assign(&mut self, other: Self) {
        self.rows_in += other.rows_in;
        self.rows_out += other.rows_out;
        self.late_rows += other.late_rows;
        self.untimed_rows += other.untimed_rows;
        self.skipped_rows += other.skipped_rows;
        self.unmatched_retractions += other.unmatched_retractions;
        self.expired_retractions += other.expired_retractions;
        self.crowded_keys += other.crowded_keys;
    }
}

/// The late rows and the next window of an operator, a task or a job.
#[doc(hidden)]
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct EventTimeStatus {
    /// Rows dropped as late. Unlike [`Counts::late_rows`], a task's number includes all earlier runs.
    pub late_rows: u64,
    /// Rows that count in some of their windows, and came too late for the others.
    pub partly_late_rows: u64,
    /// The end of the first window that has rows and has not fired.
    pub next_window_end: Option<TimestampMs>,
}

impl AddAssign for EventTimeStatus {
    fn add_assign(&mut self, other: Self) {
        self.late_rows += other.late_rows;
        self.partly_late_rows += other.partly_late_rows;
        self.next_window_end = self.next_window_end.into_iter().chain(other.next_window_end).min();
    }
}
