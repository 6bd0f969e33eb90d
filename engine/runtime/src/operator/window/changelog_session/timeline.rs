//! An index of the sessions that the rows of each group form.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound::{Excluded, Included};
use std::ops::RangeInclusive;

use rainstorm_core::batch::size::allocated_bytes;
use rainstorm_core::time::TimestampMs;
use rainstorm_core::work;

/// A group and a time.
type Point = (u32, TimestampMs);

/// Tracks session ends as rows are inserted and removed. Each change looks only at the neighbouring
/// times of its group.
pub(super) struct Timeline {
    gap_ms: i64,
    /// The number of distinct rows at each time, placeholders included.
    rows: BTreeMap<Point, u32>,
    /// The time of the last row of each session.
    lasts: BTreeSet<Point>,
    /// The encoded rows of the placeholders at each time.
    placeholders: BTreeMap<Point, BTreeSet<Box<[u8]>>>,
    placeholder_bytes: usize,
}

/// Returns the points of a group up to a time.
fn until(group: u32, time: TimestampMs) -> RangeInclusive<Point> {
    (group, TimestampMs::MIN)..=(group, time)
}

fn bytes_of_placeholder(row: &[u8]) -> usize {
    /// The size of a B-tree set node plus its map entry, in bytes.
    const SET_BYTES: usize = 272;
    allocated_bytes(row.len()) + SET_BYTES
}

impl Timeline {
    pub(super) fn new(gap_ms: i64) -> Self {
        let (rows, lasts, placeholders) = Default::default();
        Self { gap_ms, rows, lasts, placeholders, placeholder_bytes: 0 }
    }

    /// Adds a row.
    pub(super) fn insert(&mut self, group: u32, time: TimestampMs) {
        let rows = self.rows.entry((group, time)).or_default();
        *rows += 1;
        if *rows == 1 {
            let (before, after) = self.neighbours(group, time);
            self.connect(group, before, Some(time));
            self.connect(group, Some(time), after);
        }
    }

    /// Removes a row that was added.
    pub(super) fn remove(&mut self, group: u32, time: TimestampMs) {
        let Some(rows) = self.rows.get_mut(&(group, time)) else { return };
        *rows -= 1;
        if *rows == 0 {
            self.rows.remove(&(group, time));
            self.lasts.remove(&(group, time));
            let (before, after) = self.neighbours(group, time);
            self.connect(group, before, after);
        }
    }

    /// Returns the nearest times of a group before and after `time`.
    fn neighbours(
        &self,
        group: u32,
        time: TimestampMs,
    ) -> (Option<TimestampMs>, Option<TimestampMs>) {
        work::count(1);
        let before = self.rows.range((group, TimestampMs::MIN)..(group, time)).next_back();
        let later = (Excluded((group, time)), Included((group, TimestampMs::MAX)));
        let after = self.rows.range(later).next();
        (before.map(|(point, _)| point.1), after.map(|(point, _)| point.1))
    }

    /// Records whether a session ends at `time`, given the group's next time.
    fn connect(&mut self, group: u32, time: Option<TimestampMs>, next: Option<TimestampMs>) {
        let Some(time) = time else { return };
        if next.is_some_and(|next| next <= time.saturating_add(self.gap_ms)) {
            self.lasts.remove(&(group, time));
        } else {
            self.lasts.insert((group, time));
        }
    }

    /// Adds a placeholder, unless the same one is there.
    pub(super) fn insert_placeholder(&mut self, group: u32, time: TimestampMs, row: &[u8]) {
        if self.placeholders.entry((group, time)).or_default().insert(row.into()) {
            self.placeholder_bytes += bytes_of_placeholder(row);
            self.insert(group, time);
        }
    }

    /// Returns whether a group has placeholders.
    pub(super) fn has_placeholders(&self, group: u32) -> bool {
        self.placeholders.range(until(group, TimestampMs::MAX)).next().is_some()
    }

    /// Removes the placeholders of a group and returns their encoded rows.
    pub(super) fn take_placeholders(&mut self, group: u32) -> Vec<Box<[u8]>> {
        let taken = self.forget_placeholders(until(group, TimestampMs::MAX));
        for (time, _) in &taken {
            self.remove(group, *time);
        }
        taken.into_iter().map(|(_, row)| row).collect()
    }

    fn forget_placeholders(
        &mut self,
        points: RangeInclusive<Point>,
    ) -> Vec<(TimestampMs, Box<[u8]>)> {
        let mut taken = Vec::new();
        for ((_, time), rows) in self.placeholders.extract_if(points, |_, _| true) {
            for row in rows {
                self.placeholder_bytes -= bytes_of_placeholder(&row);
                taken.push((time, row));
            }
        }
        taken
    }

    fn first_last(&self, group: u32) -> Option<TimestampMs> {
        self.lasts.range(until(group, TimestampMs::MAX)).next().map(|point| point.1)
    }

    /// Returns the end of a group's first session.
    pub(super) fn first_end(&self, group: u32) -> Option<TimestampMs> {
        self.first_last(group).map(|last| last.saturating_add(self.gap_ms))
    }

    /// Removes the first sessions of a group that end by `passed`, and returns the number of their
    /// distinct rows. It stops after the session with which that number reaches `enough`.
    pub(super) fn take_sessions(
        &mut self,
        group: u32,
        passed: TimestampMs,
        enough: usize,
    ) -> usize {
        let mut count = 0;
        while count < enough
            && let Some(last) = self.first_last(group)
            && last.saturating_add(self.gap_ms) <= passed
        {
            self.lasts.remove(&(group, last));
            self.forget_placeholders(until(group, last));
            let rows = self.rows.extract_if(until(group, last), |_, _| true);
            count += rows.map(|(_, rows)| rows as usize).sum::<usize>();
        }
        count
    }

    /// Returns an estimate of the memory in use, in bytes. The nodes of a tree are at least half
    /// full.
    pub(super) fn memory_bytes(&self) -> usize {
        let rows = self.rows.len() * (size_of::<Point>() + size_of::<u32>());
        2 * (rows + self.lasts.len() * size_of::<Point>()) + self.placeholder_bytes
    }
}
