//! Logs rejected rows at a limited rate.

use rainstorm_core::connector::RejectedRow;
use rainstorm_core::time::TimestampMs;

/// This many rows are logged at once.
const FIRST_ROWS: u64 = 5;
/// After them, one row is logged in each such interval.
const INTERVAL_MS: TimestampMs = 60_000;

/// Logs the first rejected rows of one subtask, and then one per minute.
#[derive(Debug, Default)]
pub(crate) struct RejectionLog {
    rows: u64,
    logged_at: TimestampMs,
}

impl RejectionLog {
    /// Records a rejected row of `table`, and logs it if that is due.
    pub(crate) fn note(&mut self, table: &str, row: &RejectedRow, now: TimestampMs) {
        if self.is_due(now) {
            let (position, reason, rejected_rows) = (&row.origin.position, &row.reason, self.rows);
            tracing::warn!(table, position, reason, rejected_rows, "rejected a row");
        }
    }

    fn is_due(&mut self, now: TimestampMs) -> bool {
        self.rows += 1;
        let is_due = self.rows <= FIRST_ROWS || now.saturating_sub(self.logged_at) >= INTERVAL_MS;
        if is_due {
            self.logged_at = now;
        }
        is_due
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_first_rows_are_logged_and_then_one_per_interval() {
        let mut log = RejectionLog::default();
        assert_eq!((0..100).filter(|_| log.is_due(7)).count(), 5);
        assert!(!log.is_due(INTERVAL_MS));
        assert_eq!((0..100).filter(|_| log.is_due(7 + INTERVAL_MS)).count(), 1);
    }
}
