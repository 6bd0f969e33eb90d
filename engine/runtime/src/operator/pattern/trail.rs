//! Which rows of a match belong to which variable.

use std::ops::Range;

use rainstorm_core::graph::RowOfMatch;
use rainstorm_core::time::TimestampMs;

/// The variables of consecutive rows. Rows are counted from the first row of the match.
#[derive(Debug, Clone, Default)]
pub(super) struct Trail(Vec<(usize, Range<usize>)>);

impl Trail {
    /// Returns the number of rows.
    pub(super) fn len(&self) -> usize {
        self.0.last().map_or(0, |(_, rows)| rows.end)
    }

    /// Maps the next row to a variable.
    pub(super) fn push(&mut self, variable: usize) {
        let row = self.len();
        match self.0.last_mut() {
            Some((last, rows)) if *last == variable => rows.end += 1,
            _ => self.0.push((variable, row..row + 1)),
        }
    }

    /// Returns whether two trails give the same rows to each variable that is `observed`.
    pub(super) fn agrees_with(&self, other: &Self, observed: &[bool]) -> bool {
        let is_observed = |run: &&(usize, Range<usize>)| observed[run.0];
        self.0.iter().filter(is_observed).eq(other.0.iter().filter(is_observed))
    }

    pub(super) fn heap_bytes(&self) -> usize {
        self.0.capacity() * size_of::<(usize, Range<usize>)>()
    }
}

/// A complete or partial match, for which references are computed.
#[derive(Debug, Clone, Copy)]
pub(super) struct MatchView<'a> {
    pub(super) key: u32,
    /// The position of its first row among the rows of the key.
    pub(super) start: usize,
    pub(super) trail: &'a Trail,
    /// The variable whose condition is tested. The row after the trail counts as one of its rows.
    pub(super) tested: Option<usize>,
    /// When a complete match was decided.
    pub(super) time: TimestampMs,
}

impl MatchView<'_> {
    /// Returns the positions of the rows of a variable, or else of all rows.
    pub(super) fn rows_of(
        &self,
        variable: Option<usize>,
    ) -> impl DoubleEndedIterator<Item = Range<usize>> {
        let (start, next) = (self.start, self.trail.len());
        let tested = self.tested.map(|tested| (tested, next..next + 1));
        let runs = self.trail.0.iter().cloned().chain(tested);
        runs.filter(move |(own, _)| variable.is_none_or(|wanted| wanted == *own))
            .map(move |(_, rows)| start + rows.start..start + rows.end)
    }

    /// Returns the position of a row, if it exists.
    pub(super) fn position(&self, row: &RowOfMatch) -> Option<usize> {
        let mut rows = self.rows_of(row.variable).flatten();
        let found = if row.is_first { rows.nth(row.offset) } else { rows.nth_back(row.offset) };
        found?.checked_sub(row.back)
    }

    /// Returns the variable of the last row.
    pub(super) fn last_variable(&self) -> Option<usize> {
        self.tested.or_else(|| self.trail.0.last().map(|(variable, _)| *variable))
    }
}
