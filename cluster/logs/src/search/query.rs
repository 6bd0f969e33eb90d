//! The filters of a search.

use super::pattern::{Pattern, may_have};
use crate::record::Level;
use crate::storage::block::{Block, Line, Stats};
use crate::storage::ngrams::NgramFilter;

/// The separator between a task's operator names in the field `operator`.
pub const OPERATOR_SEPARATOR: char = '+';

/// The filter on level, time, job and operator. Other lines are not shown even as context.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Selection {
    /// The least severe level.
    pub(crate) level: Level,
    /// The inclusive start time, in µs since 1970.
    pub(crate) since_us: i64,
    /// The exclusive end time.
    pub(crate) until_us: i64,
    /// Only lines of this job.
    pub(crate) job: Option<String>,
    /// Only lines of tasks with this operator.
    pub(crate) operator: Option<String>,
}

impl Default for Selection {
    /// All lines.
    fn default() -> Self {
        let (since_us, until_us) = (i64::MIN, i64::MAX);
        Self { level: Level::Trace, since_us, until_us, job: None, operator: None }
    }
}

impl Selection {
    /// Returns whether a block may have selected lines.
    pub(crate) fn may_take(&self, stats: &Stats, ngrams: Option<&NgramFilter>) -> bool {
        let levels = (2 << self.level as u8) - 1;
        let mut fields = self.job.iter().chain(&self.operator);
        stats.levels & levels != 0
            && stats.latest_us >= self.since_us
            && stats.earliest_us < self.until_us
            && ngrams.is_none_or(|ngrams| fields.all(|value| may_have(ngrams, value)))
    }

    /// Returns whether all lines of a block are selected.
    fn takes_all(&self, stats: &Stats) -> bool {
        stats.levels >> (self.level as u8 + 1) == 0
            && stats.earliest_us >= self.since_us
            && stats.latest_us < self.until_us
            && self.job.is_none()
            && self.operator.is_none()
    }

    fn takes(&self, line: &Line<'_>) -> bool {
        let has_operator = |wanted: &String| {
            let names = line.field("operator").unwrap_or_default();
            names.split(OPERATOR_SEPARATOR).any(|name| name.eq_ignore_ascii_case(wanted))
        };
        line.level <= self.level
            && (self.since_us..self.until_us).contains(&line.time_us)
            && self.job.as_deref().is_none_or(|job| line.field("job_id") == Some(job))
            && self.operator.as_ref().is_none_or(has_operator)
    }
}

/// A selection, a pattern and the context to show.
#[derive(Debug, Clone, Default)]
pub(crate) struct Query {
    pub(crate) selection: Selection,
    /// Without a pattern, all lines match.
    pub(crate) pattern: Option<Pattern>,
    /// Whether to match the lines that do not contain the pattern.
    pub(crate) is_inverted: bool,
    /// The number of context lines before a match.
    pub(crate) before: usize,
    /// The number of context lines after a match.
    pub(crate) after: usize,
}

impl Query {
    pub(crate) fn has_context(&self) -> bool {
        self.before > 0 || self.after > 0
    }

    /// Returns whether a block may have matches.
    pub(crate) fn may_match(&self, stats: &Stats, ngrams: Option<&NgramFilter>) -> bool {
        let needed = self.pattern.as_ref().filter(|_| !self.is_inverted);
        let has_pattern = |ngrams| needed.is_none_or(|pattern| pattern.may_be_in(ngrams));
        self.selection.may_take(stats, ngrams) && ngrams.is_none_or(has_pattern)
    }

    /// Returns the selected lines of a block, and whether each matches. It may return none if no
    /// line would be shown.
    pub(crate) fn lines<'a>(&'a self, block: &'a Block) -> impl Iterator<Item = (Line<'a>, bool)> {
        let takes_all = self.selection.takes_all(&block.stats);
        let ends = self.pattern.as_ref().map(|pattern| pattern.ends(block.text()));
        let is_futile =
            ends.as_ref().is_some_and(Vec::is_empty) && !self.is_inverted && !self.has_context();
        let (mut ends, mut next) = (ends.map(|ends| ends.into_iter().peekable()), 0);
        let lines = block.lines().take_while(move |_| !is_futile).map(move |line| {
            next += line.text.len() + 1;
            let is_found =
                ends.as_mut().is_none_or(|ends| ends.next_if(|end| *end < next).is_some());
            (line, is_found != self.is_inverted)
        });
        lines.filter(move |(line, _)| takes_all || self.selection.takes(line))
    }

    /// Counts the matches of a block.
    pub(crate) fn count(&self, block: &Block) -> u64 {
        if !self.selection.takes_all(&block.stats) {
            return self.lines(block).filter(|(_, is_match)| *is_match).count() as u64;
        }
        let all = block.stats.count;
        let found =
            self.pattern.as_ref().map_or(all, |pattern| pattern.ends(block.text()).len() as u64);
        if self.is_inverted { all - found } else { found }
    }
}
