//! Compaction of the commit log. Commits are combined into *packs* of 10, 100 and more, so that a
//! log of 100,000 commits is read from a few dozen files.
//!
//! ```text
//! _commits/00000000000000000123                        one commit
//! _commits/00000000000000000100-00000000000000000109   a pack of ten commits
//! ```
//!
//! A pack has the content of the commits that it replaces, minus files that have left the table.
//! The replaced files are deleted after a grace period, so that readers who listed them can still
//! read them.

use std::collections::{BTreeMap, BTreeSet, HashMap, HashSet};
use std::time::Duration;

use object_store::ObjectMeta;
use object_store::path::Path;
use rainstorm_core::time::TimestampMs;

use super::record::{Added, Author, Change, Commit, folders};

/// The folder of the commits.
pub const FOLDER: &str = "_commits";
/// The length of a number in a name.
const DIGITS: usize = 20;
/// How many packs, or commits, a pack replaces.
const PACKED: u64 = 10;
/// The maximum number of commits in a pack. Each level costs every commit one more request.
const PACK_COMMITS_MAX: u64 = 1_000_000;
/// The largest pack that release 0.1.0 reads. Only a log of version 3 gets larger ones.
const FIRST_RELEASE_PACK_COMMITS_MAX: u64 = 10_000;
/// How long the files that a pack has replaced are retained, at most.
pub(super) const GRACE: Duration = Duration::from_mins(10);

/// The inclusive range of commit numbers in one file of the log.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct CommitRange {
    pub first: u64,
    pub last: u64,
}

impl CommitRange {
    /// Returns the range of a single commit.
    pub fn one(number: u64) -> Self {
        Self { first: number, last: number }
    }

    /// Parses a file name relative to the table. Returns `None` if it is not a commit or a pack.
    pub fn of_name(name: &str) -> Option<Self> {
        let numbers = name.strip_prefix(FOLDER)?.strip_prefix('/')?;
        let number = |text: &str| {
            let is_number = text.len() == DIGITS && text.bytes().all(|byte| byte.is_ascii_digit());
            is_number.then(|| text.parse().ok()).flatten()
        };
        match numbers.split_once('-') {
            None => number(numbers).map(Self::one),
            Some((first, last)) => Some(Self { first: number(first)?, last: number(last)? }),
        }
    }

    /// Returns the number of commits.
    pub(crate) fn len(self) -> u64 {
        self.last - self.first + 1
    }

    /// Returns whether release 0.1.0 reads a pack of this size.
    pub(super) fn is_known_to_first_release(self) -> bool {
        self.len() <= FIRST_RELEASE_PACK_COMMITS_MAX
    }

    /// Returns the file's name in the folder.
    pub fn name(self) -> String {
        let Self { first, last } = self;
        if first == last {
            format!("{first:0DIGITS$}")
        } else {
            format!("{first:0DIGITS$}-{last:0DIGITS$}")
        }
    }

    /// Returns the packs that will eventually contain this commit, smallest first.
    pub(crate) fn packs_of(number: u64) -> impl Iterator<Item = Self> {
        let sizes = std::iter::successors(Some(PACKED), |size| Some(size * PACKED));
        sizes.take_while(|size| *size <= PACK_COMMITS_MAX).map(move |size| {
            let first = number / size * size;
            Self { first, last: first + size - 1 }
        })
    }

    /// Returns the files that may contain this commit, smallest first.
    pub(crate) fn holders_of(number: u64) -> impl DoubleEndedIterator<Item = Self> {
        std::iter::once(Self::one(number)).chain(Self::packs_of(number).collect::<Vec<_>>())
    }

    /// Returns the packs that this commit completes, smallest first.
    pub(crate) fn packs_due(number: u64) -> impl Iterator<Item = Self> {
        Self::packs_of(number).filter(move |pack| pack.last == number)
    }

    /// Returns the ranges of the files that a pack is built from.
    pub fn parts(self) -> impl Iterator<Item = Self> {
        let size = self.len() / PACKED;
        (0..PACKED).map(move |part| {
            let first = self.first + part * size;
            Self { first, last: first + size - 1 }
        })
    }
}

/// Selects the fewest files that cover all commits from number `next` on, in order.
pub(crate) fn cover(files: &BTreeSet<CommitRange>, next: u64) -> Vec<CommitRange> {
    let mut cover = Vec::new();
    let mut next = next;
    // Commits are deleted only after they are packed, so a missing number was never used.
    while let Some(found) = holder(files, next).or_else(|| {
        let after = CommitRange { first: next, last: u64::MAX };
        files.range(after..).next().and_then(|file| holder(files, file.first))
    }) {
        cover.push(found);
        next = found.last + 1;
    }
    cover
}

/// Returns the first commit of each range that a cover from number `next` on leaves out.
pub(crate) fn gaps(cover: &[CommitRange], next: u64) -> Vec<CommitRange> {
    let expected = std::iter::once(next).chain(cover.iter().map(|file| file.last + 1));
    let gaps = expected.zip(cover).filter(|(expected, file)| file.first > *expected);
    gaps.map(|(expected, _)| CommitRange::one(expected)).collect()
}

/// Returns whether any of the files contains a commit.
pub(crate) fn holds(files: &BTreeSet<CommitRange>, number: u64) -> bool {
    holder(files, number).is_some()
}

/// Finds the file to read a commit from: the largest that contains it. A suspended job may briefly
/// reuse the name of a commit that was packed and deleted, so a pack has precedence.
fn holder(files: &BTreeSet<CommitRange>, number: u64) -> Option<CommitRange> {
    CommitRange::holders_of(number).rfind(|file| files.contains(file))
}

/// Returns the files that a pack replaced longer than the grace period ago, by the store's clock.
pub(crate) fn replaced(files: &BTreeMap<String, ObjectMeta>) -> Vec<Path> {
    let Some(now) = files.values().map(|file| file.last_modified).max() else { return Vec::new() };
    replaced_until(files, now.timestamp_millis() - GRACE.as_millis() as i64)
}

/// Returns the files that a pack replaced at or before a time.
pub(super) fn replaced_until(files: &BTreeMap<String, ObjectMeta>, time: TimestampMs) -> Vec<Path> {
    let numbered =
        || files.iter().filter_map(|(name, file)| Some((file, CommitRange::of_name(name)?)));
    let old = numbered().filter(|(file, _)| file.last_modified.timestamp_millis() <= time);
    let old: BTreeSet<CommitRange> = old.map(|(_, numbers)| numbers).collect();
    let is_replaced = |numbers: CommitRange| {
        let is_part_of = |pack: CommitRange| pack != numbers && pack.last >= numbers.last;
        CommitRange::packs_of(numbers.first).any(|pack| is_part_of(pack) && old.contains(&pack))
    };
    let replaced = numbered().filter(|(_, numbers)| is_replaced(*numbers));
    replaced.map(|(file, _)| file.location.clone()).collect()
}

/// Returns the number of the last commit that removes each name. A later commit may adopt a new
/// file under that name.
pub(super) fn last_removals<'a>(
    commits: impl Iterator<Item = &'a (u64, Commit)>,
) -> HashMap<&'a str, u64> {
    let removals = |(number, commit): &'a (u64, Commit)| {
        commit.removes.iter().map(move |name| (name.as_str(), *number))
    };
    commits.flat_map(removals).collect()
}

/// Omits the files that the commits both add and remove. The size of a pack thus follows the files
/// that are in the table, and not its history.
fn cancel_removed(commits: &mut [(u64, Commit)]) {
    let removed = last_removals(commits.iter()).into_iter();
    let removed: HashMap<String, u64> = removed.map(|(name, at)| (name.to_owned(), at)).collect();
    let (mut cancelled, mut begun) = (HashSet::new(), HashSet::new());
    for (number, commit) in commits {
        // Release 0.1.0 may hold the file from an earlier reading, and needs the removal.
        if commit.log.is_maintained {
            commit.removes.retain(|name| !cancelled.remove(name));
        }
        let written = folders(commit.names()).map(str::to_owned).chain(commit.emptied.clone());
        let sink = commit.author.clone().map(|it| (it.job, it.sink, it.generation));
        let is_first =
            |it: &String| commit.times.is_some() && begun.insert((sink.clone(), it.clone()));
        let mut firsts: Vec<String> = written.filter(is_first).collect();
        let is_removed = |added: &mut Added| removed.get(&added.file.name) > Some(&*number);
        cancelled.extend(commit.files.extract_if(.., is_removed).map(|added| added.file.name));
        firsts.retain(|first| folders(commit.names()).all(|folder| folder != first));
        commit.emptied = firsts;
    }
}

/// Removes replaced and rolled-back files from the commits of a pack, and drops commits that become
/// empty, except each author's last. Only the last commit keeps the description of the contents.
pub(crate) fn compacted(mut commits: Vec<(u64, Commit)>) -> Vec<(u64, Commit)> {
    let overwritten = commits.iter().rposition(|(_, commit)| commit.change == Change::Overwrite);
    let roll_backs = commits.iter().filter(|(_, commit)| commit.change == Change::RollBack);
    let roll_backs: Vec<Author> = roll_backs.filter_map(|(_, it)| it.author.clone()).collect();
    cancel_removed(&mut commits);
    for (index, (_, commit)) in commits.iter_mut().enumerate() {
        let is_undone = roll_backs.iter().any(|author| commit.is_undone_by(author));
        if is_undone || overwritten.is_some_and(|overwritten| index < overwritten) {
            (commit.files, commit.removes, commit.emptied) = (Vec::new(), Vec::new(), Vec::new());
        }
    }
    let mut seen = BTreeSet::new();
    let mut kept: Vec<_> = commits.into_iter().rev().collect();
    kept.retain(|(_, commit)| {
        let author = commit.author.clone().map(|it| (it.job, it.sink, it.generation));
        let is_last =
            seen.insert((author, commit.change.replaces(), commit.change == Change::Overwrite));
        is_last
            || !commit.files.is_empty()
            || !commit.removes.is_empty()
            || !commit.emptied.is_empty()
            || commit.change == Change::RollBack
    });
    for (_, earlier) in kept.iter_mut().skip(1) {
        earlier.log.contents = None;
    }
    kept.reverse();
    kept
}

#[cfg(test)]
mod tests {
    use super::*;

    fn numbers(first: u64, last: u64) -> CommitRange {
        CommitRange { first, last }
    }

    #[test]
    fn names_are_read_as_they_are_written() {
        for file in [CommitRange::one(12), numbers(100, 199)] {
            assert_eq!(CommitRange::of_name(&format!("{FOLDER}/{}", file.name())), Some(file));
        }
        for name in [
            "_commits/12",
            "_commits/_held/00000000000000000012",
            "x/_commits/00000000000000000012",
        ] {
            assert_eq!(CommitRange::of_name(name), None, "{name}");
        }
    }

    #[test]
    fn a_commit_completes_the_packs_that_end_with_it() {
        let due = |number| CommitRange::packs_due(number).collect::<Vec<_>>();
        assert!(due(98).is_empty());
        assert_eq!(due(109), [numbers(100, 109)]);
        assert_eq!(due(199), [numbers(190, 199), numbers(100, 199)]);
        assert_eq!(due(99_999).last(), Some(&numbers(0, 99_999)));
        let parts: Vec<_> = numbers(100, 199).parts().collect();
        assert_eq!((parts.len(), parts[0], parts[9]), (10, numbers(100, 109), numbers(190, 199)));
        assert_eq!(numbers(10, 19).parts().nth(3), Some(CommitRange::one(13)));
    }

    #[test]
    fn the_fewest_files_are_read_that_have_all_commits() {
        let singles = (95..=112).map(CommitRange::one);
        let packs = [numbers(0, 99), numbers(90, 99), numbers(100, 109)];
        let files: BTreeSet<CommitRange> = singles.chain(packs).collect();
        let rest = [CommitRange::one(110), CommitRange::one(111), CommitRange::one(112)];
        assert_eq!(cover(&files, 0), [&[numbers(0, 99), numbers(100, 109)], &rest[..]].concat());
        assert_eq!(cover(&files, 97), cover(&files, 0));
        // The single commit's file has already been deleted.
        assert_eq!(cover(&files, 93)[0], numbers(0, 99));
        assert_eq!(cover(&files, 110), rest);
        assert!(cover(&files, 113).is_empty());
        assert_eq!(cover(&[CommitRange::one(7)].into(), 0), [CommitRange::one(7)]);
        assert!(gaps(&cover(&files, 93), 93).is_empty());
        assert_eq!(
            gaps(&[numbers(10, 19), CommitRange::one(21)], 9),
            [9, 20].map(CommitRange::one)
        );
    }

    #[test]
    fn what_a_pack_replaces_goes_after_a_while() {
        let file = |numbers: CommitRange, minutes: i64| {
            let name = format!("{FOLDER}/{}", numbers.name());
            let meta = ObjectMeta {
                location: Path::from(name.as_str()),
                last_modified: chrono::DateTime::from_timestamp(60 * minutes, 0).unwrap(),
                size: 1,
                e_tag: None,
                version: None,
            };
            (name, meta)
        };
        let singles = (0..=20).map(|number| file(CommitRange::one(number), 0));
        let packs =
            [file(numbers(0, 9), 1), file(numbers(10, 19), 3), file(CommitRange::one(21), 12)];
        let files: BTreeMap<_, _> = singles.chain(packs).collect();
        let expected: Vec<_> =
            (0..=9).map(|number| file(CommitRange::one(number), 0).1.location).collect();
        assert_eq!(replaced(&files), expected, "the second pack is not old enough");
    }
}
