//! The search through the rows of one key that are ready.
//!
//! Attempts are decided in the order of their first rows. Later ones run ahead, so that the
//! conditions are evaluated for many rows at a time even if there is only one key.

use std::collections::VecDeque;

use rainstorm_core::graph::{AfterMatch, MatchRecognizeSpec, RowOfMatch};
use rainstorm_core::time::TimestampMs;
use rainstorm_core::{Error, Result};

use super::attempt::Attempt;
use super::trail::{MatchView, Trail};
use crate::state::table::timed_rows::Entry;

/// The most attempts of one key that run at a time.
const WIDTH_MAX: usize = 256;
/// If a match skips more attempts than this, fewer run ahead.
const SKIPPED_MAX: usize = 16;

/// How far time has advanced.
#[derive(Debug, Clone, Copy)]
pub(super) struct Progress {
    /// No further row has this time or an earlier one.
    pub(super) passed: TimestampMs,
    /// If the end of the input decides partial matches now, the earliest time that they may get.
    pub(super) end: Option<TimestampMs>,
}

/// A complete match.
pub(super) struct Found {
    key: u32,
    start: usize,
    trail: Trail,
    time: TimestampMs,
}

impl Found {
    pub(super) fn view(&self) -> MatchView<'_> {
        let Self { key, start, ref trail, time } = *self;
        MatchView { key, start, trail, tested: None, time }
    }
}

/// The attempts of one key.
pub(super) struct Search {
    pub(super) key: u32,
    /// How many of the key's rows are in their final order.
    pub(super) ready: usize,
    pub(super) attempts: VecDeque<Attempt>,
    /// The position at which the next attempt starts.
    pub(super) next_start: usize,
    width: usize,
    /// When the last attempt was decided. No later one is decided earlier.
    time: TimestampMs,
}

impl Search {
    /// Continues the attempt that was undecided, or else begins at the position `first`.
    pub(super) fn new(key: u32, ready: usize, first: usize, undecided: Option<Attempt>) -> Self {
        let next_start = first + usize::from(undecided.is_some());
        let attempts = undecided.into_iter().collect();
        Self { key, ready, attempts, next_start, width: 1, time: TimestampMs::MIN }
    }

    /// Returns whether an attempt needs a row that is ready.
    pub(super) fn is_running(&self, attempt: &Attempt) -> bool {
        attempt.decided_at.is_none() && attempt.next < self.ready
    }

    /// Collects the matches that are certain, and starts further attempts. Returns whether the
    /// first attempt is running, so that the search continues.
    pub(super) fn settle(
        &mut self,
        rows: &VecDeque<Entry>,
        spec: &MatchRecognizeSpec,
        progress: Progress,
        found: &mut Vec<Found>,
    ) -> Result<bool> {
        for attempt in self.attempts.iter_mut().filter(|it| it.decided_at.is_none()) {
            let next = (attempt.next < self.ready).then(|| rows[attempt.next].time);
            let deadline = spec.within_ms.map(|ms| rows[attempt.start].time.saturating_add(ms - 1));
            let has_expired = |deadline: &TimestampMs| {
                next.map_or(progress.passed >= *deadline, |next| next > *deadline)
            };
            let end = progress.end.filter(|_| next.is_none());
            let end = end.map(|earliest| earliest.max(rows[self.ready - 1].time));
            if let Some(time) = deadline.filter(has_expired).or(end) {
                attempt.decide(time);
            }
        }
        while let Some(attempt) = self.attempts.pop_front_if(|it| it.decided_at.is_some()) {
            self.time = self.time.max(attempt.decided_at.unwrap_or(self.time));
            let mut skipped = 0;
            if let Some(trail) = attempt.best {
                let matched = Found { key: self.key, start: attempt.start, trail, time: self.time };
                let resumed = resumption(&matched.view(), spec)?;
                while self.attempts.pop_front_if(|it| it.start < resumed).is_some() {}
                (self.next_start, skipped) =
                    (self.next_start.max(resumed), resumed - attempt.start);
                found.push(matched);
            }
            self.width = if skipped > SKIPPED_MAX { 1 } else { WIDTH_MAX.min(2 * self.width) };
        }
        while self.attempts.len() < self.width && self.next_start < self.ready {
            self.attempts.push_back(Attempt::new(self.next_start));
            self.next_start += 1;
        }
        Ok(self.attempts.front().is_some_and(|first| self.is_running(first)))
    }
}

/// Returns the position at which the search continues after a match.
fn resumption(found: &MatchView<'_>, spec: &MatchRecognizeSpec) -> Result<usize> {
    let (variable, is_first) = match spec.skip {
        AfterMatch::PastLastRow => return Ok(found.start + found.trail.len()),
        AfterMatch::ToNextRow => return Ok(found.start + 1),
        AfterMatch::ToVariable { variable, is_first } => (variable, is_first),
    };
    let row = RowOfMatch { variable: Some(variable), is_first, offset: 0, back: 0 };
    let problem = match found.position(&row) {
        Some(position) if position > found.start => return Ok(position),
        Some(_) => "that is the first row of a match, which would be found again",
        None => "a match has no row of that variable",
    };
    Err(Error::Invalid(format!(
        "cannot SKIP TO {} {}: {problem}; skip to a later variable that every match has",
        if is_first { "FIRST" } else { "LAST" },
        spec.variables[variable]
    )))
}
