//! Row counters that tasks report and checkpoints record.

use std::ops::AddAssign;

/// Rows that were counted up to some point.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Counts {
    /// Taken from the source or the input channels.
    pub rows_in: u64,
    /// Given to the sink or the output channels, once for each edge.
    pub rows_out: u64,
    /// Dropped for being late.
    pub late_rows: u64,
    /// Dropped for having no event time.
    pub untimed_rows: u64,
    /// Malformed and skipped.
    pub skipped_rows: u64,
    /// Retractions whose row had not come by the end, or within the time to live.
    pub unmatched_retractions: u64,
    /// Retractions that were dropped since their row had outlived its time.
    pub expired_retractions: u64,
    /// Keys of a table of upserts for which the query had several rows at once.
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
