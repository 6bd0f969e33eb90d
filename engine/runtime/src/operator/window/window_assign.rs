//! `WindowAssign`: appends window columns to rows.

use std::sync::Arc;

use arrow::array::{Array, RecordBatch, TimestampMillisecondArray, UInt32Array};
use arrow::datatypes::SchemaRef;
use rainstorm_core::batch::columns::milliseconds;
use rainstorm_core::batch::{Batch, TARGET_BATCH_ROWS};
use rainstorm_core::graph::{Window, WindowSpec};
use rainstorm_core::time::{TimestampMs, Watermark};
use rainstorm_core::{Error, Result};

use super::clock::WindowClock;
use super::slicing::{Slicing, Span, window_columns};
use crate::operator::{Operator, Output};
use crate::state::{Counts, StateReader, StateWriter};

/// Appends `window_start`, `window_end` and `window_time` to each row, once per window of the row.
/// Rows with a NULL time belong to no window: they are dropped and counted.
///
/// In processing time, the output watermark derives from the clock instead of the input.
///
/// State: none in event time; the [`WindowClock`] in processing time.
pub(crate) struct WindowAssign {
    window: Window,
    /// The event time's column; `None` for processing time.
    time: Option<usize>,
    clock: WindowClock,
    schema: SchemaRef,
    untimed_rows: u64,
    rest: Option<Assigning>,
}

/// A batch that is being assigned to windows.
struct Assigning {
    batch: Batch,
    /// The event times; `None` for processing time.
    times: Option<TimestampMillisecondArray>,
    now: TimestampMs,
    /// The next row, and the number of its next window.
    row: usize,
    nth: i64,
}

impl WindowAssign {
    /// Creates the operator.
    ///
    /// # Errors
    /// `Invalid` for invalid window lengths, or if the rows already carry their windows.
    pub(crate) fn new(spec: &WindowSpec, schema: &SchemaRef) -> Result<Self> {
        let (window, time) = match *spec {
            WindowSpec::EventTime { window, time } => (window, Some(time)),
            WindowSpec::ProcessingTime { window } => (window, None),
            WindowSpec::Attached { .. } => {
                return Err(Error::Invalid(
                    "cannot assign windows to rows that already have windows".to_owned(),
                ));
            }
        };
        window.validate()?;
        let clock = WindowClock::new(window);
        Ok(Self { window, time, clock, schema: Arc::clone(schema), untimed_rows: 0, rest: None })
    }

    /// Returns the input row and window of each of the next output rows, for at most one batch.
    fn assign(&mut self, rest: &mut Assigning) -> (Vec<u32>, Vec<Span>) {
        let count = rest.batch.num_rows();
        let limit = count.max(TARGET_BATCH_ROWS);
        let (mut rows, mut windows) = (Vec::with_capacity(count), Vec::with_capacity(count));
        while rest.row < count && rows.len() < limit {
            let time = match &rest.times {
                None => rest.now,
                Some(times) if times.is_valid(rest.row) => times.value(rest.row),
                Some(_) => {
                    self.untimed_rows += 1;
                    rest.row += 1;
                    continue;
                }
            };
            let slice = self.window.slice(time);
            let all = self.window.window_count(slice);
            let end = rest.nth + (all - rest.nth).min((limit - rows.len()) as i64);
            for nth in rest.nth..end {
                rows.push(rest.row as u32);
                windows.push(self.window.nth_window(slice, nth));
            }
            (rest.row, rest.nth) = if end < all { (rest.row, end) } else { (rest.row + 1, 0) };
        }
        (rows, windows)
    }
}

impl Operator for WindowAssign {
    fn process(
        &mut self,
        _port: usize,
        batch: Batch,
        now: TimestampMs,
        out: &mut Output,
    ) -> Result<()> {
        let times = self.time.map(|time| milliseconds(batch.column(time))).transpose()?;
        let now = self.clock.time_of_rows(now);
        self.rest = Some(Assigning { batch, times, now, row: 0, nth: 0 });
        self.resume(out)
    }

    fn watermark(&mut self, watermark: Watermark, _out: &mut Output) -> Result<Watermark> {
        let ended = watermark == Watermark::MAX;
        Ok(if self.time.is_some() || ended { watermark } else { Watermark::MIN })
    }

    fn processing_time(
        &mut self,
        now: TimestampMs,
        _out: &mut Output,
    ) -> Result<Option<Watermark>> {
        Ok(self.time.is_none().then(|| Watermark(self.clock.advance(now))))
    }

    fn next_timer(&self) -> Option<TimestampMs> {
        self.time.is_none().then(|| self.clock.next_timer())
    }

    fn resume(&mut self, out: &mut Output) -> Result<()> {
        let Some(mut rest) = self.rest.take() else { return Ok(()) };
        let (rows, windows) = self.assign(&mut rest);
        let batch = if rows.iter().copied().eq(0..rest.batch.num_rows() as u32) {
            rest.batch.clone()
        } else {
            rest.batch.take(&UInt32Array::from(rows))?
        };
        if rest.row < rest.batch.num_rows() {
            self.rest = Some(rest);
            out.pause();
        }
        let mut columns = batch.rows().columns().to_vec();
        columns.extend(window_columns(&windows, self.schema.fields()));
        let rows = RecordBatch::try_new(Arc::clone(&self.schema), columns)
            .map_err(|error| Error::compute("append the windows of rows", error))?;
        out.push(batch.with_rows(rows)?)
    }

    fn snapshot(&mut self, writer: &mut StateWriter) -> Result<()> {
        if self.time.is_none() { self.clock.write(writer) } else { Ok(()) }
    }

    fn restore(&mut self, state: &StateReader) -> Result<()> {
        self.clock.restore(state)
    }

    fn memory_bytes(&self) -> usize {
        0
    }

    fn counts(&self) -> Counts {
        Counts { untimed_rows: self.untimed_rows, ..Counts::default() }
    }
}

#[cfg(test)]
mod tests {
    use rainstorm_core::graph::OperatorSpec;

    use super::*;
    use crate::operator::testing::Harness;

    const OUTPUT: &str = "id:int t:ts window_start:ts window_end:ts window_time:ts";

    fn assign(window: WindowSpec) -> Harness {
        Harness::new(OperatorSpec::WindowAssign(window), &["id:int t:ts"], OUTPUT)
    }

    #[test]
    fn a_row_gets_its_tumbling_window() {
        let window = Window::Tumble { size_ms: 10, offset_ms: 0 };
        let mut test = assign(WindowSpec::EventTime { window, time: 1 });
        test.rows(
            "+ 1 12
             - 2 20",
        );
        test.expect(
            "+ 1 12 10 20 19
             - 2 20 20 30 29",
        );
    }

    #[test]
    fn a_row_is_repeated_for_each_of_its_windows() {
        let window = Window::Hop { size_ms: 10, slide_ms: 5, offset_ms: 0 };
        let mut test = assign(WindowSpec::EventTime { window, time: 1 });
        test.rows(
            "+ 1 12
             - 2 4",
        );
        test.expect(
            "+ 1 12 5 15 14
             + 1 12 10 20 19
             - 2 4 -5 5 4
             - 2 4 0 10 9",
        );
        assert_eq!(test.watermark(7), 7);
    }

    #[test]
    fn the_windows_of_one_row_come_out_a_batch_at_a_time() {
        let windows = [
            (Window::Hop { size_ms: 20_000, slide_ms: 1, offset_ms: 0 }, 60_000),
            (Window::Cumulate { size_ms: 20_000, step_ms: 1, offset_ms: 0 }, 59_997),
        ];
        for (window, expected) in windows {
            let mut test = assign(WindowSpec::EventTime { window, time: 1 });
            test.rows("+ 1 0\n + 2 1\n + 3 ~\n + 4 2");
            assert_eq!(test.most_rows_at_once(), TARGET_BATCH_ROWS);
            let lines = test.lines();
            assert_eq!(lines.len(), expected);
            assert_eq!(lines.iter().collect::<std::collections::BTreeSet<_>>().len(), expected);
            assert_eq!(test.operator().counts().untimed_rows, 1);
        }
    }

    #[test]
    fn rows_without_a_time_are_dropped_and_counted() {
        let window = Window::Cumulate { size_ms: 6, step_ms: 3, offset_ms: 0 };
        let mut test = assign(WindowSpec::EventTime { window, time: 1 });
        test.rows(
            "+ 1 ~
             + 2 4",
        );
        test.expect("+ 2 4 0 6 5");
        assert_eq!(test.operator().counts().untimed_rows, 1);
    }

    #[test]
    fn processing_time_takes_the_clock() {
        let window = Window::Tumble { size_ms: 10, offset_ms: 0 };
        let mut test = assign(WindowSpec::ProcessingTime { window });
        test.time(25);
        test.rows("+ 1 ~");
        test.expect("+ 1 ~ 20 30 29");
    }

    #[test]
    fn the_clock_gives_the_watermark_at_the_start_and_at_each_end_of_a_window() {
        let window = Window::Hop { size_ms: 10, slide_ms: 5, offset_ms: 1 };
        let mut test = assign(WindowSpec::ProcessingTime { window });
        assert_eq!(test.time(22), Some(21), "though there has been no row");
        assert_eq!(test.watermark(1_000), i64::MIN, "the input's watermark is of another time");
        assert_eq!(test.time(25), None);
        assert_eq!(test.time(26), Some(25));
        assert_eq!(test.time(40), Some(39));
        assert_eq!(test.watermark(i64::MAX), i64::MAX);
    }

    #[test]
    fn rows_stay_ahead_of_the_watermark_when_the_clock_is_set_back_over_a_restore() {
        let window = Window::Tumble { size_ms: 10, offset_ms: 0 };
        let assign = || assign(WindowSpec::ProcessingTime { window });
        let (mut behind, mut ahead) = (assign(), assign());
        behind.time(25);
        ahead.time(40);
        let state = [behind.snapshot(), ahead.snapshot()].concat();
        let mut restored = behind.restored(&state, 0, 1);
        assert_eq!(restored.time(12), Some(39));
        restored.rows("+ 1 ~");
        restored.expect("+ 1 ~ 40 50 49");
        assert_eq!(restored.time(49), None);
        assert_eq!(restored.time(50), Some(49));
    }
}
