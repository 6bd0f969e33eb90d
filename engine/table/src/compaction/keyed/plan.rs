//! Chooses the files to compact, and the deletion files to remove.

use std::collections::BTreeSet;
use std::ops::Range;

use rainstorm_core::time::TimestampMs;

use super::base::Kind;
use crate::commit::log::Entry;
use crate::commit::provenance::stretches;
use crate::retained_checkpoints::RollbackGroup;

/// In the background, deltas are compacted once they are this share of their base, in rows or in
/// bytes. A compaction thus writes at most three times the size of its deltas.
const BASE_PER_DELTAS: u64 = 2;
/// They must also be this many files, or have [`DELTA_ROWS_MIN`] rows.
const DELTA_FILES_MIN: usize = 8;
const DELTA_ROWS_MIN: u64 = 10_000;
/// Deletion files outlast the grace period while a partition has this many rows for each deletion,
/// so that a follower can resume after a long pause.
const ROWS_PER_DELETION_MIN: u64 = 4;
/// The most deletion files of a partition that outlast the grace period.
const DELETION_FILES_MAX: usize = 16;

/// Which files are compacted.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Choice<'a> {
    /// Deltas that have accumulated.
    Background,
    AllDeltas,
    /// The files with these names, even if they are a base without deltas.
    Named(&'a BTreeSet<String>),
}

impl Choice<'_> {
    pub(super) fn is_now(self) -> bool {
        !matches!(self, Self::Background)
    }

    /// Returns whether consecutive files, or some of them, may be due.
    pub(super) fn may_include(self, files: &[Entry<'_>]) -> bool {
        match self {
            Self::Background => has_enough_deltas(files),
            Self::AllDeltas => base_files(files) < files.len(),
            Self::Named(names) => files.iter().any(|file| names.contains(file.name)),
        }
    }
}

/// Returns whether a file is a deletion file.
pub fn has_only_deletions(file: &Entry<'_>) -> bool {
    file.is_compacted_by_key() && Kind::of(file.name) == Kind::Deletions
}

/// Returns how many of the first files are the base files of one compaction.
pub(super) fn base_files(files: &[Entry<'_>]) -> usize {
    let is_same = |it: &&Entry<'_>| it.is_compacted_by_key() && it.origin == files[0].origin;
    files.iter().take_while(is_same).count()
}

/// Divides files into the first ones, which gain nothing from a compaction by themselves, and the deltas.
fn split_base<'s, 'a>(files: &'s [Entry<'a>]) -> (&'s [Entry<'a>], &'s [Entry<'a>]) {
    let is_loaded =
        |file: &&Entry<'_>| file.is_sorted_flush() && file.origin.commit == files[0].origin.commit;
    files.split_at(base_files(files).max(files.iter().take_while(is_loaded).count()))
}

/// Returns whether the deltas among some files are enough for a background compaction, regardless
/// of the base.
fn has_enough_deltas(files: &[Entry<'_>]) -> bool {
    let (_, deltas) = split_base(files);
    deltas.len() >= DELTA_FILES_MIN
        || rows(deltas) >= DELTA_ROWS_MIN
        || deltas.iter().any(|it| it.rewritten.is_some())
}

/// Returns the ranges of a partition's files to compact. Each range is within one rollback group.
/// A file that is in no group is left out, because a restore might undo only a part of it.
pub(super) fn due_ranges(
    files: &[Entry<'_>],
    groups: &[Option<RollbackGroup>],
    choice: Choice<'_>,
) -> Vec<Range<usize>> {
    let is_due = |range: &Range<usize>| {
        let files = &files[range.clone()];
        let (base, deltas) = split_base(files);
        let bytes = |files: &[Entry<'_>]| files.iter().map(|it| it.bytes).sum::<u64>();
        let are_large = rows(deltas) * BASE_PER_DELTAS >= rows(base)
            || bytes(deltas) * BASE_PER_DELTAS >= bytes(base);
        (choice.is_now() || are_large) && choice.may_include(files)
    };
    let ranges = stretches(groups.iter()).into_iter().filter(|(group, _)| group.is_some());
    ranges.map(|(_, range)| range).filter(is_due).collect()
}

/// Returns the deletion files to remove from a partition: the oldest ones, and none with a change
/// after `cutoff_ms`.
pub(super) fn expired<'a>(
    files: &[Entry<'a>],
    cutoff_ms: TimestampMs,
    is_now: bool,
) -> Vec<Entry<'a>> {
    let (mut deletions, others): (Vec<Entry<'a>>, Vec<Entry<'a>>) =
        files.iter().copied().partition(has_only_deletions);
    let is_old = |it: &&Entry<'_>| it.times.is_none_or(|(_, newest)| newest <= cutoff_ms);
    let old = deletions.iter().take_while(is_old).count();
    let is_small = |first: &usize| {
        old - first <= DELETION_FILES_MAX
            && rows(&deletions[*first..old]) * ROWS_PER_DELETION_MIN <= rows(&others)
    };
    let count = if is_now { old } else { (0..old).find(is_small).unwrap_or(old) };
    deletions.truncate(count);
    deletions
}

fn rows(files: &[Entry<'_>]) -> u64 {
    files.iter().filter_map(|file| file.rows).sum()
}
