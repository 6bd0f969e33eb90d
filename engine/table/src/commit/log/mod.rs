//! The commit log of a table: numbered, immutable records of changes to its list of files.
//!
//! A commit *stands* unless its job has been restored from an earlier checkpoint. The table
//! consists of the files that the standing commits add, starting at the last full overwrite, minus
//! those that later commits remove by name. Readers ignore all other files.

pub mod end;

use std::collections::{BTreeMap, BTreeSet, HashSet};

use rainstorm_core::connector::CommitId;
use rainstorm_core::time::TimestampMs;
use rainstorm_core::{Epoch, Error, Generation, OperatorId, Result};
use rainstorm_macros::boxed;

pub(crate) use self::end::LogEnd;
use super::log_files::{create, exists, read, was_packed};
use super::packs::{self, CommitRange, FOLDER};
use super::provenance::base_name;
use super::record::{
    Author, Change, Commit, Origin, Place, Rewritten, SORTED_FLUSH, TableFile, folder_of, folders,
};
use crate::table_root::{TableRoot, is_hidden};

/// How many commits are read at once.
const READS_AT_ONCE: usize = 16;
/// How many times the log is listed again if a listed commit was packed concurrently.
const LISTINGS_MAX: usize = 4;
/// How many commits a cached log advances by before it is read afresh, from its packs.
const CACHED_COMMITS_MAX: u64 = 1000;

/// The commits of a table in order: all of them, or those since the last overwrite.
#[derive(Debug, Clone, Default)]
pub struct CommitLog {
    /// The commits with their numbers, omitting those that no longer have any effect.
    commits: Vec<(u64, Commit)>,
    end: LogEnd,
    /// The number of the next commit when the log was first read.
    first_end: u64,
}

/// A file that a commit adds.
#[derive(Debug, Clone, Copy)]
pub struct Entry<'a> {
    pub name: &'a str,
    pub bytes: u64,
    pub rows: Option<u64>,
    /// The author of its commit. A rewritten or adopted file has none.
    pub author: Option<&'a Author>,
    /// Its place in the order of the table's rows.
    pub origin: Origin,
    /// The last commit that it has rows of.
    pub last_commit: u64,
    /// The earliest and the latest time at which its rows were committed, if the log has them.
    pub times: Option<(TimestampMs, TimestampMs)>,
    pub rewritten: Option<&'a Rewritten>,
    /// The kind of its commit.
    pub change: Change,
    /// Whether it was in the directory before the first commit, or another program added it.
    pub is_adopted: bool,
}

impl<'a> Entry<'a> {
    /// Returns whether a compaction by key wrote it, as a base file or a deletion file.
    pub fn is_compacted_by_key(&self) -> bool {
        self.rewritten.is_some_and(|it| it.folded.is_some())
    }

    /// Returns whether it is as good as a base file, because a load has written it in the order of its keys.
    pub fn is_sorted_flush(&self) -> bool {
        self.author.is_some_and(Author::is_flush) && base_name(self.name).contains(SORTED_FLUSH)
    }

    /// Returns whether it is a concatenation of other files, and so has a provenance.
    pub fn is_spliced(&self) -> bool {
        self.rewritten.is_some_and(|it| it.folded.is_none())
    }

    /// Returns the first commit that it has rows of.
    pub fn first_commit(&self) -> u64 {
        self.rewritten.map_or(self.origin.commit, |it| it.commits.0)
    }

    /// Returns how many times its rows have been compacted.
    pub fn level(&self) -> u32 {
        self.rewritten.map_or(0, |it| it.level)
    }

    /// Returns its partition folder, which is empty in an unpartitioned table.
    pub fn folder(&self) -> &'a str {
        folder_of(self.name)
    }
}

impl Place {
    /// Returns the place of a file.
    pub fn of(entry: &Entry<'_>) -> Self {
        Self { origin: entry.origin, time_ms: entry.times.map(|(_, newest)| newest) }
    }
}

/// How far back the log is read.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Since {
    /// Far enough to find every author.
    Beginning,
    /// Far enough to determine the table's files.
    LastOverwrite,
}

impl CommitLog {
    /// Reads the new commits among `names`. If one of them no longer exists, reads nothing and
    /// returns its name.
    pub async fn read_on(
        &mut self,
        root: &TableRoot,
        names: impl Iterator<Item = &String>,
        since: Since,
    ) -> Result<Option<String>> {
        let files: BTreeSet<_> = names.filter_map(|name| CommitRange::of_name(name)).collect();
        let last = self.end.next.checked_sub(1);
        // The table may have been deleted and created again.
        if last.is_some_and(|last| !packs::holds(&files, last))
            || self.end.next - self.first_end > CACHED_COMMITS_MAX
        {
            *self = Self::default();
        }
        let cover = packs::cover(&files, self.end.next);
        for skipped in packs::gaps(&cover, self.end.next) {
            // A listing is not atomic: it may miss a new commit or pack but include the next one.
            if exists(root, skipped.first).await? {
                return Ok(Some(skipped.name()));
            }
        }
        let mut newest_first = Vec::new();
        let mut rest = cover.as_slice();
        while !rest.is_empty() {
            // Starts with few files, since the newest ones may suffice.
            let (older, files) = rest
                .split_at(rest.len().saturating_sub(newest_first.len().clamp(1, READS_AT_ONCE)));
            rest = older;
            let found =
                futures::future::try_join_all(files.iter().map(|file| read(root, *file))).await?;
            for (file, commits) in files.iter().zip(found).rev() {
                let Some(commits) = commits else { return Ok(Some(file.name())) };
                if since == Since::LastOverwrite
                    && commits.iter().any(|(_, it)| it.roll_backs.is_some())
                {
                    rest = &[];
                }
                newest_first.push(commits);
            }
        }
        let next = self.end.next;
        let id = &self.end.state.id;
        let is_foreign = |commit: &Commit| commit.log.id.is_some() && commit.log.id != *id;
        if next > 0 && newest_first.iter().flatten().any(|(_, commit)| is_foreign(commit)) {
            *self = Self::default();
            return Ok(cover.first().map(|file| file.name()));
        }
        if let Some(pack) = cover.first().filter(|file| file.first < next) {
            // A pack omits the files that it both adds and removes, so it is taken as a whole.
            self.commits.retain(|(number, _)| *number < pack.first);
        }
        for (number, commit) in newest_first.into_iter().rev().flatten() {
            self.add(number, commit);
        }
        self.end.next = cover.last().map_or(next, |file| file.last + 1);
        if next == 0 {
            self.first_end = self.end.next;
        }
        Ok(None)
    }

    fn add(&mut self, number: u64, commit: Commit) {
        self.end.note(number, &commit);
        self.commits.push((number, commit));
    }

    /// Lists and reads the commits of a table.
    #[boxed]
    pub async fn list(root: &TableRoot, since: Since) -> Result<Self> {
        let mut log = Self::default();
        log.refresh(root, since).await?;
        Ok(log)
    }

    /// Reads the commits before a number. Returns `None` if there are none, or if some are only left
    /// in a pack with later ones.
    #[boxed]
    pub async fn before(root: &TableRoot, end: u64) -> Result<Option<Self>> {
        let mut files = root.list(&root.path.clone().join(FOLDER)).await?;
        files.retain(|name, _| CommitRange::of_name(name).is_some_and(|file| file.last < end));
        let mut log = Self::default();
        let gone = log.read_on(root, files.keys(), Since::Beginning).await?;
        Ok((gone.is_none() && end > 0 && log.end.next == end).then_some(log))
    }

    /// Lists the log and reads the new commits.
    #[boxed]
    pub async fn refresh(&mut self, root: &TableRoot, since: Since) -> Result<()> {
        let folder = root.path.clone().join(FOLDER);
        let mut gone = None;
        for _ in 0..LISTINGS_MAX {
            gone = self.read_on(root, root.list(&folder).await?.keys(), since).await?;
            if gone.is_none() {
                return Ok(());
            }
        }
        let name = gone.unwrap_or_default();
        Err(Error::Invalid(format!("'{}' is missing commit {name}", root.url())))
    }

    /// Returns the summary that is needed to append a commit.
    pub fn end(&self) -> &LogEnd {
        &self.end
    }

    pub fn is_empty(&self) -> bool {
        self.end.is_empty()
    }

    /// Publishes the first commit, unless the log has one.
    #[boxed]
    pub async fn begin(&mut self, root: &TableRoot, now_ms: TimestampMs) -> Result<()> {
        while self.is_empty() {
            self.try_publish(root, first_commit(root, now_ms).await?).await?;
        }
        Ok(())
    }

    /// Publishes a commit directly after those that were read, and returns its number. If another
    /// job has taken that number, it reads the new commits and returns `None`.
    pub(crate) async fn try_publish(
        &mut self,
        root: &TableRoot,
        commit: Commit,
    ) -> Result<Option<u64>> {
        let number = self.end.next;
        let roll_backs = (commit.change == Change::Overwrite).then(|| self.end.roll_backs.clone());
        let commit = self.end.stamped(Commit { roll_backs, ..commit }, root);
        if create(root, CommitRange::one(number), &commit.to_json()).await?
            && !was_packed(root, number).await?
        {
            self.add(number, commit);
            return Ok(Some(number));
        }
        self.refresh(root, Since::Beginning).await?;
        Ok(None)
    }

    /// Returns the partition folders of the files that an author's commit adds.
    pub(crate) fn folders_of(&self, author: &Author) -> BTreeSet<&str> {
        let names = self.find(author).map(|index| self.commits[index].1.names());
        names.into_iter().flat_map(folders).collect()
    }

    /// Returns the partitions that a job's sink has written up to commit `id`, each with the
    /// wall-clock time of its first commit. Also returns the time that partition commits had
    /// reached before `id`.
    pub(crate) fn folders_until(
        &self,
        id: &CommitId,
        sink: OperatorId,
    ) -> (BTreeMap<&str, TimestampMs>, TimestampMs) {
        let this = Author::new(id, sink);
        let mut begun = BTreeMap::new();
        let mut reached_ms = TimestampMs::MIN;
        for (_, commit) in self.standing() {
            let (Some(author), Some(times)) = (&commit.author, commit.times) else { continue };
            let is_own = author.is_same_sink(&this);
            if !is_own || !id.includes(Generation(author.generation), Epoch(author.epoch)) {
                continue;
            }
            let compacted = commit.emptied.iter().map(String::as_str);
            for folder in folders(commit.names()).chain(compacted) {
                begun.entry(folder).or_insert(times.published_ms);
            }
            if *author != this {
                reached_ms = reached_ms.max(times.reached_ms);
            }
        }
        (begun, reached_ms)
    }

    fn find(&self, author: &Author) -> Option<usize> {
        self.commits.iter().position(|(_, commit)| commit.author.as_ref() == Some(author))
    }

    /// Returns the names of the table's files in the order of their commits.
    pub fn visible(&self) -> Vec<&str> {
        self.entries().into_iter().map(|entry| entry.name).collect()
    }

    /// Returns the table's files in row order: by the commits that first added their rows.
    pub fn entries(&self) -> Vec<Entry<'_>> {
        let standing = self.standing();
        let begin = standing.iter().rposition(|(_, commit)| commit.change == Change::Overwrite);
        let current = &standing[begin.unwrap_or(0)..];
        let removed = packs::last_removals(current.iter().copied());
        let mut names = HashSet::new();
        let mut entries = Vec::new();
        for numbered in current {
            let stays = |name: &str| removed.get(name).is_none_or(|last| *last <= numbered.0);
            entries
                .extend(entries_of(numbered).filter(|it| stays(it.name) && names.insert(it.name)));
        }
        entries.sort_by_key(|entry| entry.origin.order());
        entries
    }

    /// Returns the commits that have not been rolled back.
    fn standing(&self) -> Vec<&(u64, Commit)> {
        let is_undone =
            |commit: &Commit| self.end.roll_backs.iter().any(|it| commit.is_undone_by(it));
        self.commits.iter().filter(|(_, commit)| !is_undone(commit)).collect()
    }

    /// Returns the files that an author's commit replaced.
    pub(crate) fn replaced_by(&self, author: &Author) -> Vec<Entry<'_>> {
        let Some(index) = self.find(author) else { return Vec::new() };
        let (before, since) = self.commits.split_at(index);
        // Files replaced by earlier overwrites are gone, and their names may have been reused.
        let begin = before.iter().rposition(|(_, commit)| commit.change == Change::Overwrite);
        let before = &before[begin.unwrap_or(0)..];
        let gone = before.iter().flat_map(|(_, commit)| &commit.removes).map(String::as_str);
        let kept: BTreeSet<&str> = gone.chain(names(since.iter().map(|(_, it)| it))).collect();
        let own = &since[0].1;
        let removed: BTreeSet<&str> = own.removes.iter().map(String::as_str).collect();
        let is_replaced = |name: &str| own.change == Change::Overwrite || removed.contains(name);
        let entries = before.iter().flat_map(entries_of);
        entries.filter(|entry| is_replaced(entry.name) && !kept.contains(entry.name)).collect()
    }

    /// Returns the names of the files that an author's rollback has undone so far.
    pub(crate) fn undone_by(&self, author: &Author) -> Vec<&str> {
        let all = self.commits.iter().map(|(_, commit)| commit);
        names(all.filter(|commit| commit.is_undone_by(author)))
    }
}

/// Builds the first commit, which identifies the log and adopts the files that are already in the
/// directory.
pub(super) async fn first_commit(root: &TableRoot, now_ms: TimestampMs) -> Result<Commit> {
    let files = root.list(&root.path).await?.into_iter().filter(|(name, _)| !is_hidden(name));
    let files = files.map(|(name, meta)| TableFile { name, rows: None, bytes: meta.size });
    let mut commit = Commit::new(None, Change::Append, files.collect(), now_ms);
    commit.log.id = Some(rainstorm_base::ids::unique_id().simple().to_string());
    Ok(commit)
}

fn entries_of((number, commit): &(u64, Commit)) -> impl Iterator<Item = Entry<'_>> {
    commit.files.iter().map(move |added| {
        let rewritten = added.rewritten.as_deref();
        let position = commit.position.unwrap_or(*number);
        let own = Origin { commit: *number, index: added.index, position };
        let own = added.place.map_or(own, |place| place.origin);
        let time_ms = added.place.and_then(|place| place.time_ms).or(commit.time_ms);
        Entry {
            name: &added.file.name,
            bytes: added.file.bytes,
            rows: added.file.rows,
            author: commit.author.as_ref().filter(|_| rewritten.is_none()),
            origin: rewritten.map_or(own, |it| it.first),
            last_commit: rewritten.map_or(own.commit, |it| it.commits.1),
            times: rewritten.map_or(time_ms.map(|time| (time, time)), |it| it.times),
            rewritten,
            change: commit.change,
            is_adopted: commit.author.is_none() && rewritten.is_none(),
        }
    })
}

/// Returns the names of the files that commits add.
fn names<'a>(commits: impl Iterator<Item = &'a Commit>) -> Vec<&'a str> {
    commits.flat_map(Commit::names).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::commit::record::tests::{author, commit, roll_back};

    fn log(commits: impl IntoIterator<Item = Commit>) -> CommitLog {
        let mut log = CommitLog::default();
        (0..).zip(commits).for_each(|(number, commit)| log.add(number, commit));
        log
    }

    #[test]
    fn files_since_the_last_overwrite_are_visible() {
        let commits = [
            commit(1, Change::Append, &["b", "a"]),
            commit(2, Change::Overwrite, &["d", "c"]),
            commit(3, Change::Append, &["a2"]),
        ];
        let log = log(commits.clone());
        assert_eq!(log.visible(), ["d", "c", "a2"]);
        let replaced = log.replaced_by(commits[1].author.as_ref().unwrap());
        assert_eq!(replaced.iter().map(|entry| entry.name).collect::<Vec<_>>(), ["b", "a"]);
    }

    #[test]
    fn what_a_roll_back_undoes_is_not_visible_even_if_it_comes_late() {
        let [one, two, three] = [1, 2, 3]
            .map(|epoch| commit(epoch, Change::Append, &[["a", "b", "c"][epoch as usize - 1]]));
        let mut again = commit(2, Change::Append, &["b2"]);
        again.author = Some(author(2, 2));
        let roll_back = roll_back(author(2, 1));
        let log = log([one, two, roll_back, again, three]);
        assert_eq!(log.visible(), ["a", "b2"]);
        assert_eq!(log.undone_by(&author(2, 1)), ["b", "c"]);
        assert!(log.undone_by(&author(3, 3)).is_empty());
    }
}
