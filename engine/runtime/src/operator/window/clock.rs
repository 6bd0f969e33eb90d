//! The clock of processing-time windows, and the watermark derived from it.

use std::sync::Arc;

use arrow::array::{ArrayRef, Int64Array};
use arrow::compute::max;
use rainstorm_core::Result;
use rainstorm_core::graph::Window;
use rainstorm_core::time::TimestampMs;

use super::slicing::Slicing;
use crate::state::table::columns::{int64_column, unnamed_batch};
use crate::state::{StateReader, StateWriter};

const NAME: &str = "clock";
const VERSION: u16 = 1;
/// One-millisecond windows, which only timestamp rows, fire in groups of this many, because each
/// timer sends a watermark.
const INSTANTS_PER_LOOK: i64 = 10;

/// The progress of processing time for an operator with processing-time windows.
///
/// It acts as a watermark: rows always get later times, even if the system clock is set back or the
/// job is restored. It advances when the operator starts and whenever a window may end, with or
/// without rows, so an operator without input does not hold back those downstream.
///
/// State: the list `clock`, version 1, with that watermark.
pub(crate) struct WindowClock {
    window: Window,
    watermark: TimestampMs,
    looked: bool,
}

impl WindowClock {
    /// Creates a clock that has not advanced yet.
    pub(crate) fn new(window: Window) -> Self {
        Self { window, watermark: TimestampMs::MIN, looked: false }
    }

    /// Returns the time to assign to rows that arrive at `now`.
    pub(crate) fn time_of_rows(&self, now: TimestampMs) -> TimestampMs {
        now.max(self.watermark.saturating_add(1))
    }

    /// Advances to `now` and returns the watermark, which is earlier because rows can still arrive
    /// at `now`.
    pub(crate) fn advance(&mut self, now: TimestampMs) -> TimestampMs {
        self.looked = true;
        self.watermark = self.watermark.max(now.saturating_sub(1));
        self.watermark
    }

    /// Returns when to advance next.
    pub(crate) fn next_timer(&self) -> TimestampMs {
        if self.looked {
            let slice = self.window.slice(self.watermark.saturating_add(1));
            let is_instant = slice.end - slice.start == 1;
            if is_instant { slice.start.saturating_add(INSTANTS_PER_LOOK) } else { slice.end }
        } else {
            TimestampMs::MIN
        }
    }

    /// Writes the watermark.
    pub(crate) fn write(&self, writer: &mut StateWriter) -> Result<()> {
        let passed: ArrayRef = Arc::new(Int64Array::from(vec![self.watermark]));
        writer.list(NAME, VERSION, unnamed_batch(vec![passed], 1)?)
    }

    /// Resumes from the latest watermark of any subtask in the checkpoint.
    pub(crate) fn restore(&mut self, state: &StateReader) -> Result<()> {
        for rows in state.list(NAME, VERSION)? {
            self.watermark =
                self.watermark.max(max(&int64_column(&rows, 0)?).unwrap_or(TimestampMs::MIN));
        }
        Ok(())
    }
}
