//! The checkpointed watermark of an operator.

use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::Arc;

use arrow::array::{ArrayRef, Int64Array};
use rainstorm_core::hash::key_group;
use rainstorm_core::time::TimestampMs;
use rainstorm_core::{Error, Result};

use super::columns::{int64_column, unnamed_batch};
use super::fired::FiredTimes;
use super::task_lists::TaskList;
use crate::state::{StateReader, StateWriter};

const NAME: &str = "passed";
const VERSION: u16 = 2;

/// An operator's event-time progress per key group. Times at or below it are late, or have already
/// been emitted.
///
/// Normally all key groups of a subtask share one value. Subtasks can differ, because each learns
/// at a different moment which of its inputs are idle. After a restore that merges key groups from
/// several subtasks, each group keeps its own value until the others catch up. The same rows are
/// therefore accepted or dropped as without the failure.
///
/// State: the list `passed`, version 2. Columns: the watermark, then the start and end of a range
/// of key groups. An operator with windows also has [`FiredTimes`].
#[derive(Debug)]
pub(crate) struct KeyGroupWatermarks {
    all: TimestampMs,
    /// The key groups whose watermark is above `all`.
    ahead: BTreeMap<u16, TimestampMs>,
    own: Range<u16>,
    key_group_count: u16,
    /// Present if the watermark can be reset.
    fired: Option<FiredTimes>,
}

impl KeyGroupWatermarks {
    /// Starts with the minimum watermark for `key_groups`.
    pub(crate) fn new(key_groups: Range<u16>, key_group_count: u16) -> Self {
        Self {
            all: TimestampMs::MIN,
            ahead: BTreeMap::new(),
            own: key_groups,
            key_group_count,
            fired: None,
        }
    }

    /// Like [`new`](Self::new), for an operator that [notes](Self::note_fired) its fired windows.
    pub(crate) fn of_windows(key_groups: Range<u16>, key_group_count: u16) -> Self {
        Self { fired: Some(FiredTimes::default()), ..Self::new(key_groups, key_group_count) }
    }

    /// Records that a window has fired whose times range from `first` to `last`.
    #[inline]
    pub(crate) fn note_fired(&mut self, first: TimestampMs, last: TimestampMs) {
        if let Some(fired) = &mut self.fired {
            fired.add(first, last);
        }
    }

    /// Returns whether a window between these times may have fired before the watermark was reset.
    #[inline]
    pub(crate) fn bars(&self, first: TimestampMs, last: TimestampMs) -> bool {
        self.fired.as_ref().is_some_and(|fired| fired.bars(first, last))
    }

    /// Returns whether the watermark has yet to pass a window that fired before a reset.
    pub(crate) fn is_reset(&self) -> bool {
        self.fired.as_ref().is_some_and(FiredTimes::bars_any)
    }

    /// Returns whether a time is closed for the key group of `hash`.
    #[inline]
    pub(crate) fn has_closed(&self, time: TimestampMs, hash: u64) -> bool {
        time <= self.for_hash(hash) || self.bars(time, time)
    }

    /// Returns the minimum over all key groups.
    pub(crate) fn minimum(&self) -> TimestampMs {
        self.all
    }

    /// Returns the maximum over all key groups.
    pub(crate) fn maximum(&self) -> TimestampMs {
        self.ahead.values().copied().max().unwrap_or(self.all)
    }

    /// Returns whether all key groups have the same watermark.
    pub(crate) fn is_uniform(&self) -> bool {
        self.ahead.is_empty()
    }

    /// Returns the watermark of the key group of `hash`.
    pub(crate) fn for_hash(&self, hash: u64) -> TimestampMs {
        if self.is_uniform() {
            return self.all;
        }
        let group = key_group(hash, self.key_group_count);
        self.ahead.get(&group).copied().unwrap_or(self.all)
    }

    /// Raises every watermark to at least `to`.
    pub(crate) fn advance(&mut self, to: TimestampMs) {
        self.all = self.all.max(to);
        self.ahead.retain(|_, passed| *passed > self.all);
        if let Some(fired) = &mut self.fired {
            fired.advance(self.all);
        }
    }

    /// Writes the watermarks of the subtask's key groups.
    pub(crate) fn write(&self, writer: &mut StateWriter) -> Result<()> {
        let mut ranges: Vec<(Range<u16>, TimestampMs)> = Vec::new();
        for group in self.own.clone() {
            let passed = self.ahead.get(&group).copied().unwrap_or(self.all);
            match ranges.last_mut() {
                Some((range, same)) if *same == passed => range.end = group + 1,
                _ => ranges.push((group..group + 1, passed)),
            }
        }
        let column = |value: fn(&(Range<u16>, TimestampMs)) -> i64| -> ArrayRef {
            Arc::new(Int64Array::from_iter_values(ranges.iter().map(value)))
        };
        let columns = vec![
            column(|(_, passed)| *passed),
            column(|(range, _)| i64::from(range.start)),
            column(|(range, _)| i64::from(range.end)),
        ];
        writer.list(NAME, VERSION, unnamed_batch(columns, ranges.len())?)?;
        self.fired.as_ref().map_or(Ok(()), |fired| fired.write(writer))
    }

    /// Raises the watermarks of the key groups that the subtask now owns to those that were saved.
    pub(crate) fn restore(&mut self, state: &StateReader) -> Result<()> {
        let mut by_group: BTreeMap<u16, TimestampMs> = BTreeMap::new();
        for rows in state.list(NAME, VERSION)? {
            let [passed, first, end] =
                [int64_column(&rows, 0)?, int64_column(&rows, 1)?, int64_column(&rows, 2)?];
            for (row, passed) in passed.values().iter().enumerate() {
                let [first, end] = [group(first.value(row))?, group(end.value(row))?];
                for group in first.max(self.own.start)..end.min(self.own.end) {
                    by_group
                        .entry(group)
                        .and_modify(|least| *least = (*least).min(*passed))
                        .or_insert(*passed);
                }
            }
        }
        let Some(highest) = by_group.values().max() else { return Ok(()) };
        if let Some(fired) = &mut self.fired {
            fired.restore(state, *highest)?;
            if let Some(now) = TaskList::WatermarkReset.sum(state, 0)? {
                fired.reset(now);
                return Ok(());
            }
        }
        for (group, passed) in &mut by_group {
            *passed = self.ahead.get(group).copied().unwrap_or(self.all).max(*passed);
        }
        self.all = by_group.values().copied().min().unwrap_or(TimestampMs::MIN);
        by_group.retain(|_, passed| *passed > self.all);
        self.ahead = by_group;
        Ok(())
    }
}

fn group(number: i64) -> Result<u16> {
    u16::try_from(number).map_err(|_| Error::Restore {
        what: format!("state table {NAME}"),
        reason: format!("{number} is not a key group"),
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::operator::testing::context;

    /// With 16 key groups and two subtasks, each subtask's watermark covers 8 groups.
    fn state(first: TimestampMs, second: TimestampMs) -> Vec<crate::state::StateTable> {
        let mut writer = StateWriter::default();
        for (subtask, time) in [first, second].into_iter().enumerate() {
            let context = context(subtask, 2);
            let mut passed = KeyGroupWatermarks::new(context.key_groups, context.key_group_count);
            passed.advance(time);
            passed.write(&mut writer).unwrap();
        }
        writer.finish().0
    }

    fn restored(
        subtask: usize,
        parallelism: usize,
        state: &[crate::state::StateTable],
    ) -> KeyGroupWatermarks {
        let context = context(subtask, parallelism);
        let mut passed =
            KeyGroupWatermarks::new(context.key_groups.clone(), context.key_group_count);
        passed.restore(&StateReader::new(state.to_vec(), context.key_groups)).unwrap();
        passed
    }

    #[test]
    fn each_key_group_keeps_what_had_passed_for_it_until_all_have_caught_up() {
        let mut merged = restored(0, 1, &state(4, 10));
        assert_eq!((merged.minimum(), merged.maximum()), (4, 10));
        assert_eq!(merged.ahead.keys().copied().collect::<Vec<_>>(), (8..16).collect::<Vec<_>>());
        merged.advance(2);
        assert_eq!((merged.minimum(), merged.maximum()), (4, 10), "time does not go back");
        merged.advance(10);
        assert!(merged.is_uniform());
    }

    #[test]
    fn what_is_uneven_survives_another_checkpoint_and_is_divided_again() {
        let merged = restored(0, 1, &state(4, 10));
        let mut writer = StateWriter::default();
        merged.write(&mut writer).unwrap();
        let tables = writer.finish().0;
        assert_eq!(tables[0].rows.num_rows(), 2, "one row for each range of key groups");
        let all: Vec<_> = (0..4)
            .map(|subtask| restored(subtask, 4, &tables))
            .map(|passed| (passed.minimum(), passed.is_uniform()))
            .collect();
        assert_eq!(all, [(4, true), (4, true), (10, true), (10, true)]);
    }
}
