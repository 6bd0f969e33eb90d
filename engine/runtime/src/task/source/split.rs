//! The read position and idleness of a split.

use std::collections::BTreeSet;
use std::time::Duration;

use rainstorm_core::connector::{SplitReader, SplitState};
use rainstorm_core::time::{Instant, TimestampMs};

use super::indexed::Index;
use super::pool::{PieceKey, SharedPiece};

/// A split with its reader, once it has been opened.
///
/// Idleness reflects the input alone. Time counts only while the reader is being polled or has said
/// that it has no rows. While the task is back-pressured or reads another split, the state of this
/// one is unknown.
pub(crate) struct OpenSplit {
    pub(crate) state: SplitState,
    /// The shared split that this is a piece of.
    pub(crate) piece_of: Option<PieceKey>,
    pub(crate) reader: Option<Box<dyn SplitReader>>,
    /// The watermark that takes effect when the reader ends.
    pub(crate) deferred_watermark: TimestampMs,
    pub(crate) rows: u64,
    pub(crate) skipped_rows: u64,
    /// The reader's memory after the last read.
    pub(crate) reader_bytes: usize,
    /// The reader has no rows before this time.
    not_before: Instant,
    /// Whether that time was still ahead when the clock was last read.
    is_waiting: bool,
    /// Whether the reader has ever had no rows, so that it has read those that existed.
    pub(crate) has_caught_up: bool,
    /// Whether its reader has ended and it only stays open until that time.
    is_ending: bool,
    /// Since when the reader has found no rows, excluding the time in which it was not polled;
    /// `None` if its last read had rows.
    silent_since: Option<Instant>,
}

impl OpenSplit {
    pub(crate) fn new(state: SplitState) -> Self {
        let not_before = Instant::MIN;
        Self {
            state,
            piece_of: None,
            reader: None,
            deferred_watermark: TimestampMs::MIN,
            rows: 0,
            skipped_rows: 0,
            reader_bytes: 0,
            not_before,
            is_waiting: false,
            has_caught_up: false,
            is_ending: false,
            silent_since: None,
        }
    }

    /// Creates an open split from a piece of a shared split.
    pub(crate) fn of_piece(piece: SharedPiece) -> Self {
        let SharedPiece { key, state, reader } = piece;
        Self { piece_of: Some(key), reader: Some(reader), ..Self::new(state) }
    }

    /// Records that the reader is polled from now on.
    pub(crate) fn ask(&mut self, now: Instant) {
        let since = *self.silent_since.get_or_insert(now);
        self.forget(now.since(self.not_before.max(since)));
    }

    /// Excludes a period in which the reader was not polled.
    pub(crate) fn forget(&mut self, unasked: Duration) {
        self.silent_since = self.silent_since.map(|since| since + unasked);
    }

    /// Records that the reader has found rows.
    pub(crate) fn found_rows(&mut self) {
        self.silent_since = None;
    }

    /// Raises the watermark, now or when the reader ends.
    pub(crate) fn advance(&mut self, watermark: TimestampMs, is_deferred: bool) {
        let own =
            if is_deferred { &mut self.deferred_watermark } else { &mut self.state.watermark };
        *own = watermark.max(*own);
    }

    /// Records that the reader has no rows before the given time.
    pub(crate) fn found_none_before(&mut self, time: Instant) {
        self.not_before = time;
        (self.is_waiting, self.has_caught_up) = (true, true);
    }

    /// Records the reader's position.
    pub(crate) fn note_position(&mut self) {
        if let Some(reader) = &self.reader {
            self.state.split.position = reader.position();
            self.skipped_rows = reader.skipped_rows();
        }
    }

    /// Closes the reader permanently.
    pub(crate) fn finish(&mut self) {
        self.note_position();
        self.reader = None;
        self.reader_bytes = 0;
        self.state.finished = true;
    }

    /// Finishes the split after a delay without rows.
    pub(crate) fn finish_after(&mut self, stays_open: Duration, now: Instant) {
        self.note_position();
        self.found_none_before(now + stays_open);
        self.is_ending = true;
    }

    /// Ends the wait once its time has come: the split is readable again, or it finishes if it was
    /// only staying open.
    pub(crate) fn wake(&mut self) {
        self.is_waiting = false;
        if std::mem::take(&mut self.is_ending) {
            self.finish();
        }
    }

    /// Returns when the split becomes idle if its reader finds nothing; `None` if its state is
    /// unknown.
    pub(crate) fn idle_at(
        &self,
        timeout: Duration,
        is_being_read: bool,
        now: Instant,
    ) -> Option<Instant> {
        let is_known = is_being_read || self.not_before > now;
        self.silent_since.filter(|_| is_known).map(|since| since + timeout)
    }
}

/// The scheduling orders of a task's unfinished splits, and totals over all its splits.
#[derive(Default)]
pub(crate) struct SplitIndex {
    pub(crate) by_watermark: BTreeSet<(TimestampMs, usize)>,
    /// Splits that can be read now.
    pub(crate) ready_by_watermark: BTreeSet<(TimestampMs, usize)>,
    /// The same splits, by the time since which they can be read.
    pub(crate) ready_by_time: BTreeSet<(Instant, usize)>,
    /// The other splits, by the time until which they wait.
    pub(crate) waiting: BTreeSet<(Instant, usize)>,
    pub(crate) reader_bytes: usize,
    pub(crate) skipped_rows: u64,
}

impl Index<OpenSplit> for SplitIndex {
    fn insert(&mut self, key: usize, split: &OpenSplit) {
        self.reader_bytes += split.reader_bytes;
        self.skipped_rows += split.skipped_rows;
        if split.state.finished {
            return;
        }
        self.by_watermark.insert((split.state.watermark, key));
        if split.is_waiting {
            self.waiting.insert((split.not_before, key));
        } else {
            self.ready_by_watermark.insert((split.state.watermark, key));
            self.ready_by_time.insert((split.not_before, key));
        }
    }

    fn remove(&mut self, key: usize, split: &OpenSplit) {
        self.reader_bytes -= split.reader_bytes;
        self.skipped_rows -= split.skipped_rows;
        self.by_watermark.remove(&(split.state.watermark, key));
        self.ready_by_watermark.remove(&(split.state.watermark, key));
        self.ready_by_time.remove(&(split.not_before, key));
        self.waiting.remove(&(split.not_before, key));
    }
}
