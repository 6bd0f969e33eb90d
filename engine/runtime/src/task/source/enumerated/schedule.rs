//! Decides which splits of a reader are read next, and which are idle.

use std::time::Duration;

use rainstorm_core::connector::{SourceReader, SplitState};
use rainstorm_core::time::{Instant, TimestampMs};

use crate::operator::StrayGuard;
use crate::task::source::alignment::UNCONSTRAINED;
use crate::task::source::idle_advance::advance;

/// How far a split may be ahead of another of its subtask that has unread records.
const LEAD_MAX_MS: i64 = 1000;
/// A split that delivers nothing for this long, such as during the outage of its broker, no longer
/// pauses the others. It still holds the watermark back.
const STALL_TIMEOUT: Duration = Duration::from_secs(10);
/// A longer gap between two observations means that the task was blocked and asked for nothing.
const GAP_MAX: Duration = Duration::from_millis(500);

/// A split that has been added to the reader.
pub(super) struct ScheduledSplit {
    /// Its position is stale. The reader has the current one.
    pub(super) state: SplitState,
    pub(super) strays: StrayGuard,
    rows: u64,
    /// The number of its latest fetch, by which splits with equal watermarks take turns.
    turn: u64,
    lag: Option<u64>,
    /// The value of `rows` at which the records that existed at the start have been read.
    backlog_end: Option<u64>,
    is_paused: bool,
    is_deleted: bool,
    /// Since when it has been asked for rows in vain, with or without lag throughout.
    silent_since: Instant,
}

impl ScheduledSplit {
    fn is_caught_up(&self) -> bool {
        self.lag == Some(0)
    }
}

/// What one fetch has done to its split.
#[derive(Debug, Clone, Copy)]
pub(super) struct Advance {
    pub(super) watermark: TimestampMs,
    /// Whether it had any rows, accepted or rejected.
    pub(super) has_input: bool,
    pub(super) is_last: bool,
}

/// The splits of one reader, by their index in it.
pub(super) struct Schedule {
    splits: Vec<ScheduledSplit>,
    /// The unfinished splits, lowest watermark first.
    order: Vec<usize>,
    /// How many at the front of `order` may be read.
    wanted: usize,
    fetches: u64,
    idle_timeout: Option<Duration>,
    limit: Option<u64>,
    /// The time of the latest observation.
    now: Instant,
}

impl Schedule {
    pub(super) fn new(idle_timeout: Option<Duration>, limit: Option<u64>, now: Instant) -> Self {
        let (splits, order) = (Vec::new(), Vec::new());
        Self { splits, order, wanted: 0, fetches: 0, idle_timeout, limit, now }
    }

    pub(super) fn add(&mut self, state: SplitState) {
        self.order.push(self.splits.len());
        self.splits.push(ScheduledSplit {
            state,
            strays: StrayGuard::default(),
            rows: 0,
            turn: 0,
            lag: None,
            backlog_end: None,
            is_paused: false,
            is_deleted: false,
            silent_since: self.now,
        });
    }

    pub(super) fn splits(&self) -> &[ScheduledSplit] {
        &self.splits
    }

    pub(super) fn split_mut(&mut self, index: usize) -> &mut ScheduledSplit {
        &mut self.splits[index]
    }

    /// Advances the watermarks of the unfinished splits by the clock.
    pub(super) fn advance_by(&mut self, ms: i64) {
        for index in &self.order {
            advance(&mut self.splits[*index].state.watermark, ms);
        }
    }

    /// Records the time, and what the reader knows about each unfinished split.
    pub(super) fn observe(
        &mut self,
        now: Instant,
        reader: &dyn SourceReader,
        mut lag_of: impl FnMut(usize) -> Option<u64>,
    ) {
        let gap = now.since(std::mem::replace(&mut self.now, now));
        for &index in &self.order {
            let split = &mut self.splits[index];
            let was_caught_up = split.is_caught_up();
            (split.lag, split.is_deleted) = (lag_of(index), reader.is_deleted(index));
            // Records may have no row, so the end can only be estimated until the lag is zero.
            let end = split.lag.map(|lag| split.rows + lag);
            split.backlog_end = split.backlog_end.into_iter().chain(end).min();
            if split.is_paused || split.is_caught_up() != was_caught_up {
                split.silent_since = now;
            } else if gap > GAP_MAX {
                split.silent_since = split.silent_since + gap;
            }
        }
    }

    /// Counts the accepted rows of a fetch, before the lag that it has left is observed.
    pub(super) fn count(&mut self, index: usize, rows: u64) {
        self.splits[index].rows += rows;
    }

    /// Records a fetch.
    pub(super) fn advance(&mut self, index: usize, advance: Advance) {
        self.fetches += 1;
        let split = &mut self.splits[index];
        split.turn = self.fetches;
        split.state.watermark = split.state.watermark.max(advance.watermark);
        if advance.has_input || !split.is_caught_up() {
            split.silent_since = self.now;
        }
        if advance.is_last || self.limit.is_some_and(|limit| split.rows >= limit) {
            split.state.finished = true;
            self.order.retain(|open| *open != index);
            self.wanted = 0;
        }
    }

    /// Chooses the splits to read. None of them has a watermark above `ceiling`.
    pub(super) fn plan(&mut self, mut ceiling: TimestampMs) {
        let splits = &mut self.splits;
        // The list is almost sorted, so this takes linear time.
        self.order.sort_by_key(|index| (splits[*index].state.watermark, splits[*index].turn));
        self.wanted = 0;
        for &index in &self.order {
            let split = &mut splits[index];
            split.is_paused = split.state.watermark > ceiling;
            self.wanted += usize::from(!split.is_paused);
            if !split.is_caught_up() && self.now.since(split.silent_since) < STALL_TIMEOUT {
                ceiling = ceiling.min(split.state.watermark.saturating_add(LEAD_MAX_MS));
            }
        }
    }

    /// Returns the splits to read, in the order of preference.
    pub(super) fn wanted(&self) -> &[usize] {
        &self.order[..self.wanted]
    }

    pub(super) fn has_paused_splits(&self) -> bool {
        self.wanted < self.order.len()
    }

    pub(super) fn is_finished(&self) -> bool {
        self.order.is_empty()
    }

    /// Returns whether every split has been read as far as it went when its reader started.
    pub(super) fn has_read_backlog(&self) -> bool {
        self.open().all(|split| split.backlog_end.is_some_and(|end| split.rows >= end))
    }

    /// Returns the number of unread records, if it is known for every unfinished split.
    pub(super) fn lag(&self) -> Option<u64> {
        self.open().map(|split| split.lag).sum()
    }

    /// Returns whether a split becomes idle after some time without rows.
    pub(super) fn has_idle_timeout(&self) -> bool {
        self.idle_timeout.is_some()
    }

    /// Returns the split that holds the watermark back, unless all are idle or finished.
    pub(super) fn lowest(&self) -> Option<&SplitState> {
        self.active().map(|split| &split.state).min_by_key(|state| state.watermark)
    }

    /// Returns the split that is furthest ahead.
    pub(super) fn highest(&self) -> Option<&SplitState> {
        self.splits.iter().map(|split| &split.state).max_by_key(|state| state.watermark)
    }

    /// Returns the watermark with which the subtask holds its alignment group back. An empty split
    /// counts only if it can become idle. Otherwise it might pause the group forever.
    pub(super) fn aligned_watermark(&self) -> TimestampMs {
        let is_empty = |it: &ScheduledSplit| it.is_caught_up() && it.state.watermark == i64::MIN;
        let counted = self.active().filter(|it| self.idle_timeout.is_some() || !is_empty(it));
        counted.map(|split| split.state.watermark).min().unwrap_or(UNCONSTRAINED)
    }

    fn open(&self) -> impl Iterator<Item = &ScheduledSplit> {
        self.order.iter().map(|index| &self.splits[*index])
    }

    fn active(&self) -> impl Iterator<Item = &ScheduledSplit> {
        self.open().filter(|split| !split.is_deleted).filter(|split| {
            let silence = self.now.since(split.silent_since);
            !split.is_caught_up() || self.idle_timeout.is_none_or(|timeout| silence < timeout)
        })
    }
}
