//! Chooses the files to merge.
//!
//! Only neighbors in a partition are merged, so rows keep their order. A file's *level* is the
//! number of times that its rows have been rewritten. In the background, ten files of one level
//! become one of the next, which bounds both the number of files and the rewrites of a row.

use std::collections::BTreeMap;
use std::time::Duration;

use crate::commit::log::Entry;

/// How many files of a level start a merge in the background.
const TIER_FILES: usize = 10;
/// The level at which the background no longer rewrites a file.
const LEVEL_MAX: u32 = 5;
/// The maximum number of files in one merge.
const INPUTS_MAX: usize = 2000;
/// The maximum number of runs in a file. Its provenance is held in memory while it is written.
const RUNS_MAX: u64 = 250_000;

/// When files are merged.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Policy {
    /// When enough of them have accumulated.
    Background,
    /// Whenever that leaves fewer files.
    Now,
}

/// The bounds of a merged file.
#[derive(Debug, Clone, Copy)]
pub(super) struct Limits {
    pub(super) policy: Policy,
    pub(super) file_bytes: u64,
    /// The longest time between its first and its last commit.
    pub(super) span: Option<Duration>,
}

impl Limits {
    /// Returns groups of files to merge. No file is in two of them.
    pub(super) fn groups<'a>(&self, table: &[Entry<'a>]) -> Vec<Vec<Entry<'a>>> {
        let mut folders: BTreeMap<&str, Vec<Entry<'a>>> = BTreeMap::new();
        for entry in table {
            folders.entry(entry.folder()).or_default().push(*entry);
        }
        let mut groups = Vec::new();
        for files in folders.values() {
            let mut sequences = files.split(|entry| !self.is_mergeable(entry)).peekable();
            while let Some(sequence) = sequences.next() {
                let is_last = sequences.peek().is_none();
                self.add_groups(sequence, is_last, &mut groups);
            }
        }
        groups.into_iter().filter(|group| group.len() > 1).map(<[_]>::to_vec).collect()
    }

    fn is_mergeable(&self, entry: &Entry<'_>) -> bool {
        let has_room = match self.policy {
            Policy::Background => entry.level() < LEVEL_MAX && entry.bytes < self.file_bytes / 2,
            Policy::Now => entry.bytes < self.file_bytes,
        };
        has_room && !entry.is_adopted && !entry.is_compacted_by_key() && !entry.is_sorted_flush()
    }

    /// Groups a sequence of mergeable neighbors. New files can only join the last of a partition.
    fn add_groups<'s, 'a>(
        &self,
        mut sequence: &'s [Entry<'a>],
        is_last: bool,
        groups: &mut Vec<&'s [Entry<'a>]>,
    ) {
        while !sequence.is_empty() {
            let (fitting, rest) = sequence.split_at(self.fitting(sequence));
            if self.policy == Policy::Now {
                groups.push(fitting);
            } else if let Some(tier) = full_tier(fitting) {
                groups.push(tier);
            } else if !is_last || !rest.is_empty() {
                // These files will get no more neighbors.
                groups.push(fitting);
            }
            sequence = rest;
        }
    }

    /// Returns how many of the first files fit into one. It is at least 1.
    fn fitting(&self, files: &[Entry<'_>]) -> usize {
        let span_ms = self.span.map_or(u128::MAX, |span| span.as_millis());
        let (mut bytes, mut runs, mut oldest, mut newest) = (0, 0, i64::MAX, i64::MIN);
        let fits = |entry: &&Entry<'_>| {
            bytes += entry.bytes;
            runs += entry.rewritten.map_or(1, |it| it.runs);
            let has_room = bytes <= self.file_bytes && runs <= RUNS_MAX;
            let Some(times) = entry.times else { return has_room };
            (oldest, newest) = (oldest.min(times.0), newest.max(times.1));
            has_room && u128::from(newest.abs_diff(oldest)) <= span_ms
        };
        files.iter().take(INPUTS_MAX).take_while(fits).count().max(1)
    }
}

/// Returns the neighbors around the lowest level that has enough files, without higher levels.
fn full_tier<'s, 'a>(files: &'s [Entry<'a>]) -> Option<&'s [Entry<'a>]> {
    (0..LEVEL_MAX).find_map(|level| {
        let mut stretches = files.split(|entry| entry.level() > level);
        stretches.find(|files| files.iter().filter(|it| it.level() == level).count() >= TIER_FILES)
    })
}
