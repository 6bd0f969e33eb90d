//! Searches one log, part by part.

pub(crate) mod pattern;
mod prefilter;
pub(crate) mod query;

use std::collections::VecDeque;
use std::num::NonZero;
use std::ops::ControlFlow;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::thread::{self, ScopedJoinHandle};

use self::query::Query;
use crate::record::Record;
use crate::storage::block::{Block, Line};
use crate::storage::part::Part;
use crate::storage::segment::BlockEntry;

/// The maximum number of lines buffered for sorting by time. If more overlap, they are sorted in
/// runs.
const WAITING_LINES_MAX: usize = 1 << 20;

/// A line in the result of a search.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Found {
    /// The node's name at the time of writing.
    pub node: Arc<str>,
    /// The line number, which increases within a node's log.
    pub number: u64,
    /// The line itself.
    pub record: Record,
    /// Whether it is a match rather than context.
    pub is_match: bool,
    /// Whether it starts a new group: lines before it were skipped, or the search shows no context.
    pub is_apart: bool,
}

impl Found {
    fn new(block: &Block, line: Line<'_>, is_match: bool, is_apart: bool) -> Self {
        let (node, record) = (Arc::clone(&block.node), line.to_record());
        Self { node, number: line.number, record, is_match, is_apart }
    }
}

/// The result of searching some parts.
#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct Outcome {
    pub(crate) found: Vec<Found>,
    /// The number of matches, if the search only counts.
    pub(crate) count: u64,
    /// Why lines are unreadable, each with a lower bound of their number.
    pub(crate) damages: Vec<(String, u64)>,
}

/// A search in progress.
#[derive(Debug, Clone)]
pub(crate) struct Search {
    query: Arc<Query>,
    counts: bool,
    by_time: bool,
    /// The number of the next line to examine.
    next: u64,
    /// Matches before this line do not count.
    from: u64,
    /// The context lines to show if a match follows.
    before: VecDeque<Found>,
    /// The number of context lines still to show after the last match.
    after: usize,
    /// Whether lines have been skipped since the last one that was shown.
    is_apart: bool,
}

impl Search {
    /// Creates a search that returns matches or, with `counts`, only their number.
    pub(crate) fn new(query: Query, counts: bool) -> Self {
        let (query, before) = (Arc::new(query), VecDeque::new());
        Self { query, counts, by_time: false, next: 0, from: 0, before, after: 0, is_apart: true }
    }

    /// Skips the lines before `number`.
    pub(crate) fn starting_at(self, number: u64) -> Self {
        Self { next: number, ..self }
    }

    /// Sorts the lines by time, unless the search counts or shows context.
    pub(crate) fn by_time(self) -> Self {
        Self { by_time: !self.counts && !self.query.has_context(), ..self }
    }

    /// Returns the number of the next line to examine.
    pub(crate) fn next(&self) -> u64 {
        self.next
    }

    /// Restricts the search to the last `matches` matches in `parts`, at least one, and their
    /// context.
    pub(crate) fn of_last(self, mut matches: usize, parts: &[Part]) -> Self {
        let query = Arc::clone(&self.query);
        let (mut before, mut from) = (query.before, 0);
        // Unreadable parts are reported by the search itself.
        for segment in parts.iter().rev().filter_map(|part| part.open().ok()) {
            for stored in segment.blocks.iter().rev() {
                let may_matter = match matches {
                    0 => query.selection.may_take(&stored.stats, stored.ngrams.as_ref()),
                    _ => query.may_match(&stored.stats, stored.ngrams.as_ref()),
                };
                let block = if may_matter { segment.block(stored).ok().flatten() } else { None };
                let Some(block) = block else { continue };
                let lines: Vec<_> = query.lines(&block).collect();
                for (line, is_match) in lines.iter().rev() {
                    if matches > 0 {
                        matches -= usize::from(*is_match);
                        from = line.number;
                    } else {
                        before = before.saturating_sub(1);
                    }
                    if matches == 0 && before == 0 {
                        return Self { next: line.number, from, ..self };
                    }
                }
            }
        }
        Self { from: if matches == 0 { from } else { 0 }, ..self }
    }

    /// Searches `parts` and passes each result to `take`, until that breaks. A search without
    /// context uses all cores.
    pub(crate) fn run(
        &mut self,
        parts: &[Part],
        mut take: impl FnMut(Outcome) -> ControlFlow<()>,
    ) -> ControlFlow<()> {
        let cores = thread::available_parallelism().map_or(1, NonZero::get);
        if self.by_time {
            return self.run_by_time(parts, cores, take);
        }
        if parts.len() == 1 || self.query.has_context() {
            return parts.iter().try_for_each(|part| take(self.search_part(part)));
        }
        // Results are buffered so that they come out in order.
        for some in parts.chunks(if self.counts { parts.len().max(1) } else { cores }) {
            let (outcomes, next) = self.search_parts(some, cores.min(some.len()));
            self.next = next;
            outcomes.into_iter().try_for_each(&mut take)?;
        }
        ControlFlow::Continue(())
    }

    /// Searches parts in the order of their earliest lines. Imported and followed lines may have
    /// any time.
    fn run_by_time(
        &self,
        parts: &[Part],
        cores: usize,
        mut take: impl FnMut(Outcome) -> ControlFlow<()>,
    ) -> ControlFlow<()> {
        let mut dated: Vec<_> =
            parts.iter().filter_map(|part| Some((self.earliest_us(part)?, part.clone()))).collect();
        dated.sort_by_key(|(earliest_us, _)| *earliest_us);
        let (times, parts): (Vec<_>, Vec<_>) = dated.into_iter().unzip();
        let mut waiting = Vec::new();
        for (index, some) in parts.chunks(cores).enumerate() {
            let mut outcome = Outcome::default();
            for one in self.search_parts(some, some.len()).0 {
                waiting.extend(one.found);
                outcome.damages.extend(one.damages);
            }
            waiting.sort_by_key(|found: &Found| (found.record.time_us, found.number));
            let next_us =
                times.get((index + 1) * cores).filter(|_| waiting.len() < WAITING_LINES_MAX);
            let due = waiting
                .partition_point(|found| next_us.is_none_or(|next| found.record.time_us < *next));
            outcome.found = waiting.drain(..due).collect();
            take(outcome)?;
        }
        ControlFlow::Continue(())
    }

    /// Returns a lower bound of the times of a part's matches, or `None` if it can be skipped.
    fn earliest_us(&self, part: &Part) -> Option<i64> {
        let Some(segment) = part.open().ok().filter(|it| it.damaged_bytes == 0) else {
            return Some(i64::MIN);
        };
        segment
            .blocks
            .iter()
            .filter(|stored| self.needs(stored))
            .map(|stored| stored.stats.earliest_us)
            .min()
    }

    /// Searches parts in parallel, and returns their results and the next line number.
    fn search_parts(&self, parts: &[Part], threads: usize) -> (Vec<Outcome>, u64) {
        let taken = AtomicUsize::new(0);
        let look = || {
            let (mut own, mut outcomes) = (self.clone(), Vec::new());
            loop {
                let index = taken.fetch_add(1, Ordering::Relaxed);
                let Some(part) = parts.get(index) else { return (outcomes, own.next) };
                outcomes.push((index, own.search_part(part)));
            }
        };
        let looked: Vec<_> = thread::scope(|scope| {
            let threads: Vec<_> = (0..threads).map(|_| scope.spawn(look)).collect();
            threads.into_iter().map(ScopedJoinHandle::join).collect()
        });
        let (mut outcomes, mut next) = (Vec::new(), self.next);
        for looked in looked {
            let (some, end) = looked.unwrap_or_else(|panic| std::panic::resume_unwind(panic));
            outcomes.extend(some);
            next = next.max(end);
        }
        outcomes.sort_unstable_by_key(|(index, _)| *index);
        (outcomes.into_iter().map(|(_, outcome)| outcome).collect(), next)
    }

    fn search_part(&mut self, part: &Part) -> Outcome {
        let mut outcome = Outcome::default();
        let segment = match part.open() {
            Ok(segment) => segment,
            Err(error) => {
                outcome.damages.push((format!("cannot read {}: {error}", part.name()), 1));
                return outcome;
            }
        };
        if segment.damaged_bytes > 0 {
            let bytes = segment.damaged_bytes;
            outcome.damages.push((format!("{bytes} bytes of {} are damaged", part.name()), 1));
        }
        for stored in &segment.blocks {
            if stored.stats.end() > self.next && self.needs(stored) {
                match segment.block(stored) {
                    Ok(Some(block)) if self.counts => outcome.count += self.query.count(&block),
                    Ok(Some(block)) => self.search_block(&block, &mut outcome.found),
                    Ok(None) => {
                        let lines = stored.stats.count;
                        let trouble = format!("{lines} lines of {} are damaged", part.name());
                        outcome.damages.push((trouble, lines));
                    }
                    Err(error) => {
                        outcome.damages.push((
                            format!("cannot read {}: {error}", part.name()),
                            stored.stats.count,
                        ));
                    }
                }
            }
        }
        if !self.by_time {
            self.next = segment.blocks.last().map_or(0, |last| last.stats.end()).max(self.next);
        }
        outcome
    }

    /// Returns whether a block has to be read.
    fn needs(&self, stored: &BlockEntry) -> bool {
        let (stats, ngrams) = (&stored.stats, stored.ngrams.as_ref());
        if self.query.has_context() && !self.counts {
            return self.query.selection.may_take(stats, ngrams);
        }
        self.query.may_match(stats, ngrams)
    }

    fn search_block(&mut self, block: &Block, found: &mut Vec<Found>) {
        let query = Arc::clone(&self.query);
        if !query.has_context() {
            let lines = query.lines(block).filter(|(line, is_match)| {
                *is_match && line.number >= self.next && line.number >= self.from
            });
            found.extend(lines.map(|(line, _)| Found::new(block, line, true, true)));
            return;
        }
        for (line, is_match) in query.lines(block).filter(|(line, _)| line.number >= self.next) {
            let is_match = is_match && line.number >= self.from;
            let shown = Found::new(block, line, is_match, false);
            if is_match {
                self.before.push_back(shown);
                self.before[0].is_apart = std::mem::take(&mut self.is_apart);
                found.extend(self.before.drain(..));
                self.after = query.after;
            } else if self.after > 0 {
                found.push(shown);
                self.after -= 1;
            } else {
                self.before.push_back(shown);
                if self.before.len() > query.before {
                    self.before.pop_front();
                    self.is_apart = true;
                }
            }
        }
    }
}
