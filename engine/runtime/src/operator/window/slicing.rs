//! Divides time into slices and windows, and batches by slice.
//!
//! A slice is the longest interval that no window boundary cuts, so a row belongs to exactly one
//! slice and a window is a run of slices.

use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::Arc;

use arrow::array::{Array, ArrayRef, RecordBatch, TimestampMillisecondArray, UInt32Array};
use arrow::compute::{take, take_record_batch};
use arrow::datatypes::{DataType, FieldRef};
use rainstorm_core::batch::Batch;
use rainstorm_core::batch::columns::milliseconds;
use rainstorm_core::graph::{Window, WindowSpec};
use rainstorm_core::time::TimestampMs;
use rainstorm_core::{Error, Result};

/// A window or a slice: `[start, end)` in milliseconds. Ordered by end, then start, which is the
/// order in which windows fire.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Span {
    pub(crate) end: TimestampMs,
    pub(crate) start: TimestampMs,
}

impl Span {
    fn new(start: TimestampMs, length_ms: i64) -> Self {
        Self { end: start.saturating_add(length_ms), start }
    }

    /// Returns the last millisecond, the event time of the window's result.
    pub(crate) fn time(self) -> TimestampMs {
        self.end.saturating_sub(1)
    }

    fn contains(self, time: TimestampMs) -> bool {
        self.start <= time && time < self.end
    }
}

/// Finds the slices and windows of a [`Window`].
pub(crate) trait Slicing {
    /// Returns the slice of a time.
    fn slice(self, time: TimestampMs) -> Span;

    /// Returns the number of windows that contain a slice.
    fn window_count(self, slice: Span) -> i64;

    /// Returns one of the windows that contain a slice. They are numbered from 0 in the order in
    /// which they end.
    fn nth_window(self, slice: Span, nth: i64) -> Span;

    /// Returns the first window of a slice that `is_open`. All windows after an open one must be
    /// open.
    fn first_window(self, slice: Span, is_open: impl Fn(Span) -> bool) -> Option<Span>;

    /// Returns the last window that contains a slice. Once it has fired, the slice can be dropped.
    fn last_window(self, slice: Span) -> Span;
}

impl Slicing for Window {
    fn slice(self, time: TimestampMs) -> Span {
        let (length_ms, offset_ms) = match self {
            Self::Tumble { size_ms, offset_ms } => (size_ms, offset_ms),
            Self::Hop { slide_ms, offset_ms, .. } => (slide_ms, offset_ms),
            Self::Cumulate { step_ms, offset_ms, .. } => (step_ms, offset_ms),
        };
        Span::new(floor(time, length_ms, offset_ms), length_ms)
    }

    fn window_count(self, slice: Span) -> i64 {
        match self {
            Self::Tumble { .. } => 1,
            Self::Hop { size_ms, slide_ms, .. } => size_ms / slide_ms,
            Self::Cumulate { size_ms, step_ms, offset_ms } => {
                (size_ms - (slice.start - floor(slice.start, size_ms, offset_ms))) / step_ms
            }
        }
    }

    fn nth_window(self, slice: Span, nth: i64) -> Span {
        match self {
            Self::Tumble { .. } => slice,
            Self::Hop { size_ms, slide_ms, .. } => {
                Span::new(slice.start.saturating_sub(size_ms - (nth + 1) * slide_ms), size_ms)
            }
            Self::Cumulate { size_ms, step_ms, offset_ms } => {
                let start = floor(slice.start, size_ms, offset_ms);
                Span::new(start, slice.start - start + (nth + 1) * step_ms)
            }
        }
    }

    fn first_window(self, slice: Span, is_open: impl Fn(Span) -> bool) -> Option<Span> {
        let count = self.window_count(slice);
        let (mut low, mut high) = (0, count);
        while low < high {
            let middle = low + (high - low) / 2;
            if is_open(self.nth_window(slice, middle)) {
                high = middle;
            } else {
                low = middle + 1;
            }
        }
        (low < count).then(|| self.nth_window(slice, low))
    }

    fn last_window(self, slice: Span) -> Span {
        match self {
            Self::Tumble { .. } => slice,
            Self::Hop { size_ms, .. } => Span::new(slice.start, size_ms),
            Self::Cumulate { size_ms, offset_ms, .. } => {
                Span::new(floor(slice.start, size_ms, offset_ms), size_ms)
            }
        }
    }
}

fn floor(time: TimestampMs, step_ms: i64, offset_ms: i64) -> TimestampMs {
    time.saturating_sub(time.wrapping_sub(offset_ms).rem_euclid(step_ms))
}

/// Returns the columns `window_start`, `window_end` and `window_time` of these windows.
/// `window_time` has the type of the last field of `output`, which is an instant for windows over
/// instants in UTC.
pub(crate) fn window_columns(windows: &[Span], output: &[FieldRef]) -> [ArrayRef; 3] {
    let column = |part: fn(&Span) -> TimestampMs| {
        TimestampMillisecondArray::from_iter_values(windows.iter().map(part))
    };
    let zone = match output.last().map(|field| field.data_type()) {
        Some(DataType::Timestamp(_, zone)) => zone.clone(),
        _ => None,
    };
    [
        Arc::new(column(|window| window.start)),
        Arc::new(column(|window| window.end)),
        Arc::new(column(|window| window.time()).with_timezone_opt(zone)),
    ]
}

/// A selection of rows of a batch.
#[derive(Debug, PartialEq)]
pub(crate) enum RowSelection {
    /// Contiguous rows.
    Range(Range<usize>),
    /// Scattered rows, in their order.
    Indices(UInt32Array),
}

impl RowSelection {
    /// Returns an empty selection.
    pub(crate) fn none() -> Self {
        Self::Range(0..0)
    }

    /// Splits the selection into unmarked and marked rows. `marks` has one entry per selected row.
    pub(crate) fn divide(&self, marks: &[bool]) -> [Self; 2] {
        let number = |nth: usize| match self {
            Self::Range(range) => (range.start + nth) as u32,
            Self::Indices(indices) => indices.value(nth),
        };
        [false, true].map(|wanted| {
            let nth = (0..marks.len()).filter(|nth| marks[*nth] == wanted);
            Self::Indices(nth.map(number).collect::<Vec<_>>().into())
        })
    }

    /// Returns the number of rows.
    pub(crate) fn len(&self) -> usize {
        match self {
            Self::Range(range) => range.len(),
            Self::Indices(indices) => indices.len(),
        }
    }

    /// Copies these rows of a column.
    pub(crate) fn copy(&self, column: &ArrayRef) -> Result<ArrayRef> {
        let indices = match self {
            Self::Range(range) => range.clone().map(|row| row as u32).collect::<Vec<_>>().into(),
            Self::Indices(indices) => indices.clone(),
        };
        take(column, &indices, None)
            .map_err(|error| Error::compute("copy the rows of a slice", error))
    }

    /// Returns the selected rows of a batch.
    pub(crate) fn pick_rows(&self, rows: &RecordBatch) -> Result<RecordBatch> {
        match self {
            Self::Range(range) => Ok(rows.slice(range.start, range.len())),
            Self::Indices(indices) => take_record_batch(rows, indices)
                .map_err(|error| Error::compute("gather the rows of a slice", error)),
        }
    }

    /// Returns the selected rows of a column. Contiguous rows are not copied.
    pub(crate) fn pick(&self, column: &ArrayRef) -> Result<ArrayRef> {
        match self {
            Self::Range(range) if range.len() == column.len() => Ok(Arc::clone(column)),
            Self::Range(range) => Ok(column.slice(range.start, range.len())),
            Self::Indices(indices) => take(column, indices, None)
                .map_err(|error| Error::compute("gather the rows of a slice", error)),
        }
    }
}

/// Groups rows by span, and counts those without one. `span_of` gets a row and the span of the
/// previous row, which is usually the same.
pub(crate) fn divide_by_span(
    rows: usize,
    span_of: impl Fn(usize, Option<Span>) -> Option<Span>,
) -> (Vec<(Span, RowSelection)>, usize) {
    let mut runs: BTreeMap<Span, Vec<Range<usize>>> = BTreeMap::new();
    let mut without = 0;
    let mut first = 0;
    while first < rows {
        let span = span_of(first, None);
        let mut next = first + 1;
        while next < rows && span_of(next, span) == span {
            next += 1;
        }
        match span {
            Some(span) => runs.entry(span).or_default().push(first..next),
            None => without += next - first,
        }
        first = next;
    }
    (runs.into_iter().map(|(span, runs)| (span, gather(runs))).collect(), without)
}

fn gather(mut runs: Vec<Range<usize>>) -> RowSelection {
    match runs.pop() {
        Some(run) if runs.is_empty() => RowSelection::Range(run),
        last => RowSelection::Indices(
            runs.into_iter().chain(last).flatten().map(|row| row as u32).collect::<Vec<_>>().into(),
        ),
    }
}

/// Groups rows by the slice of their time. Rows with a NULL time belong to no slice.
fn divide_by_time(
    window: Window,
    times: &TimestampMillisecondArray,
) -> (Vec<(Span, RowSelection)>, usize) {
    let slice = |row: usize, before: Option<Span>| {
        let time = times.value(row);
        before.filter(|slice| slice.contains(time)).unwrap_or_else(|| window.slice(time))
    };
    if times.null_count() == 0 {
        divide_by_span(times.len(), |row, before| Some(slice(row, before)))
    } else {
        divide_by_span(times.len(), |row, before| times.is_valid(row).then(|| slice(row, before)))
    }
}

/// Groups rows by their window columns.
pub(crate) fn divide_by_window(
    starts: &TimestampMillisecondArray,
    ends: &TimestampMillisecondArray,
) -> (Vec<(Span, RowSelection)>, usize) {
    divide_by_span(starts.len(), |row, _| {
        let carried = starts.is_valid(row) && ends.is_valid(row);
        carried.then(|| Span { end: ends.value(row), start: starts.value(row) })
    })
}

/// Groups the rows of a batch by slice, or by window if they have window columns. Also returns the
/// number of rows that belong to none.
pub(crate) fn divide_batch(
    window: WindowSpec,
    batch: &Batch,
    now: TimestampMs,
) -> Result<(Vec<(Span, RowSelection)>, usize)> {
    match window {
        WindowSpec::EventTime { window, time } => {
            Ok(divide_by_time(window, &milliseconds(batch.column(time))?))
        }
        WindowSpec::ProcessingTime { window } => {
            Ok((vec![(window.slice(now), RowSelection::Range(0..batch.num_rows()))], 0))
        }
        WindowSpec::Attached { start, end } => Ok(divide_by_window(
            &milliseconds(batch.column(start))?,
            &milliseconds(batch.column(end))?,
        )),
    }
}

#[cfg(test)]
mod tests {
    use arrow::array::{TimestampMicrosecondArray, TimestampNanosecondArray, TimestampSecondArray};

    use super::*;

    fn windows(window: Window, time: TimestampMs) -> Vec<(TimestampMs, TimestampMs)> {
        let slice = window.slice(time);
        let spans = (0..window.window_count(slice)).map(|nth| window.nth_window(slice, nth));
        let found: Vec<_> = spans.map(|span| (span.start, span.end)).collect();
        let last = window.last_window(window.slice(time));
        assert_eq!(found.last(), Some(&(last.start, last.end)));
        found
    }

    #[test]
    fn times_before_the_epoch_fall_into_the_window_below() {
        let tumble = Window::Tumble { size_ms: 10, offset_ms: 0 };
        assert_eq!(windows(tumble, -1), [(-10, 0)]);
        assert_eq!(windows(tumble, 0), [(0, 10)]);
        assert_eq!(windows(Window::Tumble { size_ms: 10, offset_ms: 3 }, 2), [(-7, 3)]);
    }

    #[test]
    fn hop_windows_overlap_and_end_in_order() {
        let hop = Window::Hop { size_ms: 10, slide_ms: 5, offset_ms: 0 };
        assert_eq!(windows(hop, 7), [(0, 10), (5, 15)]);
    }

    #[test]
    fn cumulate_windows_grow_to_their_size() {
        let cumulate = Window::Cumulate { size_ms: 9, step_ms: 3, offset_ms: 0 };
        assert_eq!(windows(cumulate, 10), [(9, 12), (9, 15), (9, 18)]);
        assert_eq!(windows(cumulate, 17), [(9, 18)]);
    }

    #[test]
    fn windows_that_do_not_divide_are_refused() {
        let hop = |size_ms, slide_ms| Window::Hop { size_ms, slide_ms, offset_ms: 0 };
        assert!(hop(10, 5).validate().is_ok());
        assert!(hop(10, 3).validate().is_err());
        assert!(hop(10, 0).validate().is_err());
        assert!(hop(5, 10).validate().is_err());
    }

    #[test]
    fn times_of_every_unit_are_rounded_down_to_milliseconds() {
        let columns: [(ArrayRef, i64); 3] = [
            (Arc::new(TimestampSecondArray::from(vec![-2])), -2_000),
            (Arc::new(TimestampMicrosecondArray::from(vec![-1])), -1),
            (Arc::new(TimestampNanosecondArray::from(vec![1_999_999])), 1),
        ];
        for (column, expected) in columns {
            assert_eq!(milliseconds(&column).unwrap().value(0), expected);
        }
    }

    #[test]
    fn rows_side_by_side_are_not_gathered() {
        let tumble = Window::Tumble { size_ms: 10, offset_ms: 0 };
        let times =
            TimestampMillisecondArray::from(vec![Some(1), Some(2), Some(11), None, Some(25)]);
        let (spans, without) = divide_by_time(tumble, &times);
        let rows: Vec<_> = spans.into_iter().map(|(span, rows)| (span.start, rows)).collect();
        let expected = [
            (0, RowSelection::Range(0..2)),
            (10, RowSelection::Range(2..3)),
            (20, RowSelection::Range(4..5)),
        ];
        assert_eq!(rows, expected);
        assert_eq!(without, 1);

        let times = TimestampMillisecondArray::from(vec![1, 11, 2]);
        let (spans, _) = divide_by_time(tumble, &times);
        assert_eq!(spans[0].1, RowSelection::Indices(vec![0, 2].into()));
    }
}
