//! Decides when a task's operators emit their buffered changes.

use std::time::Duration;

use rainstorm_core::time::Instant;

/// A task that receives this many rows within one buffer timeout is under load.
pub(super) const BUSY_ROWS: usize = 1024;
/// Under load, changes are buffered for this many timeouts, so a hot key is emitted rarely.
const BUSY_TIMEOUTS: u32 = 10;
const PAUSE_MAX: Duration = Duration::from_secs(1);

/// The time of a task's next flush.
#[derive(Debug)]
pub(super) struct FlushTimer {
    timeout: Duration,
    /// Since when operators may hold buffered changes, caused by rows, watermarks or timers.
    dirty_since: Option<Instant>,
    /// The number of rows since then.
    rows: usize,
    last_rows_at: Instant,
    /// How long changes are buffered at least.
    pause: Duration,
}

impl FlushTimer {
    pub(super) fn new(timeout: Duration, now: Instant) -> Self {
        Self { timeout, dirty_since: None, rows: 0, last_rows_at: now, pause: Duration::ZERO }
    }

    /// Records that operators may have buffered changes.
    pub(super) fn mark(&mut self, now: Instant) {
        self.dirty_since.get_or_insert(now);
    }

    pub(super) fn add_rows(&mut self, rows: usize, now: Instant) {
        self.mark(now);
        (self.rows, self.last_rows_at) = (self.rows + rows, now);
    }

    /// Records a flush.
    pub(super) fn clear(&mut self) {
        (self.dirty_since, self.rows) = (None, 0);
    }

    /// Buffers later changes for at least `pause`, up to a limit.
    pub(super) fn set_pause(&mut self, pause: Duration) {
        self.pause = pause.min(PAUSE_MAX);
    }

    /// Returns whether the input has paused for the timeout.
    pub(super) fn is_quiet(&self, now: Instant) -> bool {
        now.since(self.last_rows_at) >= self.timeout
    }

    /// Returns when the next flush is due; `None` if nothing is buffered.
    pub(super) fn deadline(&self) -> Option<Instant> {
        let since = self.dirty_since?;
        let timeouts = if self.rows < BUSY_ROWS { 1 } else { BUSY_TIMEOUTS };
        let latest = since + timeouts * self.timeout;
        Some(latest.min(self.last_rows_at + self.timeout).max(since + self.pause))
    }
}

#[cfg(test)]
mod tests {
    use rainstorm_core::time::{Clock, SimulatedClock};

    use super::*;

    /// Returns after how many milliseconds a task with a timeout of 5 ms flushes a steady input.
    fn flushes_after(rows_per_ms: usize, pause_ms: u64) -> Option<u64> {
        let start = SimulatedClock::new(0).instant();
        let mut timer = FlushTimer::new(Duration::from_millis(5), start);
        timer.set_pause(Duration::from_millis(pause_ms));
        (0..5000).find(|ms| {
            let now = start + Duration::from_millis(*ms);
            timer.add_rows(rows_per_ms, now);
            timer.deadline().is_some_and(|deadline| deadline <= now)
        })
    }

    #[test]
    fn only_a_task_under_load_buffers_beyond_the_timeout() {
        assert_eq!(flushes_after(50, 0), Some(5));
        assert_eq!(flushes_after(5000, 0), Some(50));
        assert_eq!(flushes_after(50, 200), Some(200));
        assert_eq!(flushes_after(50, 3000), Some(1000));
    }
}
