//! The times at which an operator's windows have fired, so that none fires again after a reset of the
//! watermark.

use std::sync::Arc;

use arrow::array::{ArrayRef, Int64Array};
use rainstorm_core::Result;
use rainstorm_core::time::TimestampMs;

use super::columns::{int64_column, unnamed_batch};
use crate::state::{StateReader, StateWriter};

const NAME: &str = "fired times";
const VERSION: u16 = 1;
/// How many ranges remain after a merge. Twice as many cause one.
const RANGES_KEPT: usize = 12;
const DAY_MS: i64 = 86_400_000;

/// The first and the last millisecond of a range.
type Range = (TimestampMs, TimestampMs);
/// Saved in place of no range, because a missing table means an unknown history.
const EMPTY: Range = (TimestampMs::MAX, TimestampMs::MIN);

/// A few ranges that cover all fired windows. The gaps that are small for their age are merged first, so the
/// jump of a runaway watermark remains a gap.
///
/// State: the list `fired times`, version 1. Columns: the bounds of a range, and 1 if it is barred.
#[derive(Debug, Default)]
pub(crate) struct FiredTimes {
    fired: Vec<Range>,
    /// The ranges that had fired at a reset, and that the watermark has not passed since.
    barred: Vec<Range>,
}

impl FiredTimes {
    /// Records that a window has fired.
    #[inline]
    pub(crate) fn add(&mut self, first: TimestampMs, last: TimestampMs) {
        match self.fired.last_mut() {
            Some(range) if first <= range.1 && range.0 <= last => {
                *range = (range.0.min(first), range.1.max(last));
            }
            _ => self.fired.push((first, last)),
        }
        if self.fired.len() >= 2 * RANGES_KEPT {
            self.merge();
        }
    }

    fn merge(&mut self) {
        normalize(&mut self.fired);
        let newest = self.fired.last().map_or(0, |range| range.1);
        while self.fired.len() > RANGES_KEPT {
            let share = |next: &usize| {
                let start = self.fired[next - 1].1;
                self.fired[*next].0.abs_diff(start) as f64 / newest.abs_diff(start) as f64
            };
            let least = (1..self.fired.len()).min_by_key(|next| share(next).to_bits()).unwrap_or(1);
            self.fired[least - 1].1 = self.fired.remove(least).1;
        }
    }

    /// Returns whether a window between these times may have fired before a reset.
    #[inline]
    pub(crate) fn bars(&self, first: TimestampMs, last: TimestampMs) -> bool {
        self.barred.iter().any(|range| first <= range.1 && range.0 <= last)
    }

    pub(crate) fn bars_any(&self) -> bool {
        !self.barred.is_empty()
    }

    pub(super) fn advance(&mut self, watermark: TimestampMs) {
        self.barred.retain(|range| range.1 > watermark);
    }

    /// Bars the windows that have fired. An unknown history that reaches far beyond `now` is taken to end there.
    pub(super) fn reset(&mut self, now: TimestampMs) {
        for range in &mut self.fired {
            if range.0 == TimestampMs::MIN && range.1 > now.saturating_add(DAY_MS) {
                range.1 = now;
            }
        }
        self.barred.clone_from(&self.fired);
    }

    pub(super) fn write(&self, writer: &mut StateWriter) -> Result<()> {
        let fired = if self.fired.is_empty() { &[EMPTY] } else { self.fired.as_slice() };
        let ranges = || fired.iter().chain(&self.barred);
        let count = ranges().count();
        let columns = [
            Int64Array::from_iter_values(ranges().map(|range| range.0)),
            Int64Array::from_iter_values(ranges().map(|range| range.1)),
            Int64Array::from_iter_values((0..count).map(|row| i64::from(row >= fired.len()))),
        ];
        writer.list(
            NAME,
            VERSION,
            unnamed_batch(columns.map(|column| Arc::new(column) as ArrayRef).into(), count)?,
        )
    }

    /// Adds the ranges of all subtasks. If the checkpoint has none, any window up to `passed` may have fired.
    pub(super) fn restore(&mut self, state: &StateReader, passed: TimestampMs) -> Result<()> {
        let lists = state.list(NAME, VERSION)?;
        if lists.is_empty() {
            self.fired.push((TimestampMs::MIN, passed));
        }
        for rows in lists {
            let [first, last, is_barred] =
                [int64_column(&rows, 0)?, int64_column(&rows, 1)?, int64_column(&rows, 2)?];
            for row in 0..rows.num_rows() {
                let ranges =
                    if is_barred.value(row) == 0 { &mut self.fired } else { &mut self.barred };
                ranges.push((first.value(row), last.value(row)));
            }
        }
        normalize(&mut self.barred);
        self.merge();
        Ok(())
    }
}

/// Sorts ranges, and unites those that overlap.
fn normalize(ranges: &mut Vec<Range>) {
    ranges.retain(|range| *range != EMPTY);
    ranges.sort_unstable();
    ranges.dedup_by(|next, range| {
        let overlaps = next.0 <= range.1;
        if overlaps {
            range.1 = range.1.max(next.1);
        }
        overlaps
    });
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_jump_stays_open_among_many_windows_and_larger_old_gaps() {
        let weekly = (0..100).flat_map(|week| (0..100).map(move |hour| week * 168 + hour));
        let times: Vec<_> = weekly.chain(16_740..16_760).collect();
        let mut fired = FiredTimes::default();
        for time in &times {
            fired.add(*time, *time);
        }
        fired.reset(0);
        assert!(times.iter().all(|time| fired.bars(*time, *time)));
        assert!(!fired.bars(16_732, 16_739));
    }
}
