//! The timestamps at which the rows of a relation are known.

use std::collections::{BTreeSet, VecDeque};

use rainstorm_core::connector::timeline::Timestamp;
use serde::{Deserialize, Serialize};

/// An interval of timestamps, both ends included, in which a relation is exact and does not change.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Span {
    pub(crate) from: Timestamp,
    /// [`Timestamp::MAX`] while the span is *open*: it lasts until the relation or an input changes.
    pub(crate) until: Timestamp,
    /// The timestamp of the relation's last change before or at `from`.
    pub(crate) changed: Timestamp,
}

/// The spans of a relation, oldest first. They do not overlap.
#[derive(Debug, Default)]
pub(super) struct Spans(VecDeque<Span>);

impl Spans {
    pub(super) fn last(&self) -> Option<Span> {
        self.0.back().copied()
    }

    pub(super) fn is_open(&self) -> bool {
        self.last().is_some_and(|span| span.until == Timestamp::MAX)
    }

    /// Returns the last span that begins at or before a timestamp.
    pub(super) fn latest(&self, at: Timestamp) -> Option<Span> {
        let end = self.0.partition_point(|span| span.from <= at);
        self.0.get(end.checked_sub(1)?).copied()
    }

    pub(super) fn containing(&self, at: Timestamp) -> Option<Span> {
        self.latest(at).filter(|span| at <= span.until)
    }

    /// Ends the last span before a timestamp. Returns whether it reached that far.
    pub(super) fn close_before(&mut self, at: Timestamp) -> bool {
        let Some(last) = self.0.back_mut().filter(|span| span.until >= at) else { return false };
        last.until = at.previous();
        if last.until < last.from {
            self.0.pop_back();
        }
        true
    }

    /// Adds a span, or extends the last one if the rows have not changed in between.
    pub(super) fn push(&mut self, span: Span) {
        self.close_before(span.from);
        match self.0.back_mut() {
            Some(last) if last.changed == span.changed && last.until == span.from.previous() => {
                last.until = span.until;
            }
            _ => self.0.push_back(span),
        }
    }

    /// Keeps only the spans that begin in a range.
    pub(super) fn retain_from(&mut self, starts: std::ops::Range<Timestamp>) {
        self.0.retain(|span| starts.contains(&span.from));
    }

    /// Keeps only the last span, and those that contain one of the timestamps.
    pub(super) fn retain(&mut self, held: &BTreeSet<Timestamp>) {
        let last = self.last();
        self.0.retain(|span| {
            Some(*span) == last || held.range(span.from..=span.until).next().is_some()
        });
    }

    pub(super) fn len(&self) -> usize {
        self.0.len()
    }
}
