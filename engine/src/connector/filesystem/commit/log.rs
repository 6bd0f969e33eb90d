//! The commit log of a table: numbered, immutable records of changes to its list of files.
//!
//! A commit *stands* unless its job has been restored from an earlier checkpoint. The table
//! consists of the files that the standing commits add, starting at the last full overwrite, minus
//! those that later commits remove by name. Readers ignore all other files.

use std::collections::{BTreeMap, BTreeSet, HashMap, HashSet};

use object_store::path::Path;
use object_store::{ObjectStore as _, PutMode};
use serde_json::{Value, json};

use super::packs::{self, CommitRange, FOLDER};
use super::record::{Author, Change, Commit, TableFile, VERSION};
use super::version::check_version;
use crate::connector::CommitId;
use crate::connector::filesystem::table_root::TableRoot;
use crate::time::TimestampMs;
use crate::{Epoch, Error, Generation, OperatorId, Result};

/// How many commits are read at once.
const READS_AT_ONCE: usize = 8;
/// How many times the log is listed again if a listed commit was packed concurrently.
const LISTINGS_MAX: usize = 4;

/// The commits of a table in order: all of them, or those since the last overwrite.
#[derive(Debug, Clone, Default)]
pub(crate) struct CommitLog {
    /// The commits with their numbers, omitting those that no longer have any effect.
    commits: Vec<(u64, Commit)>,
    end: LogEnd,
}

/// A file that a commit adds.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Entry<'a> {
    pub(crate) name: &'a str,
    /// The position of its commit in the order of the table's files.
    pub(crate) position: u64,
    /// The kind of its commit.
    pub(crate) change: Change,
    /// Whether it was in the directory before the first commit.
    pub(crate) is_adopted: bool,
}

/// How far back the log is read.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Since {
    /// Far enough to find every author.
    Beginning,
    /// Far enough to determine the table's files.
    LastOverwrite,
}

/// The summary of a log that is needed to append to it.
#[derive(Debug, Clone, Default)]
pub(crate) struct LogEnd {
    /// The number of the next commit.
    next: u64,
    /// By job and sink.
    sinks: HashMap<(String, String), SinkEnd>,
    /// The authors of all rollbacks.
    roll_backs: Vec<Author>,
}

/// The commit progress of one sink of a job.
#[derive(Debug, Clone, Default)]
struct SinkEnd {
    /// The last checkpoint of each generation.
    epochs: BTreeMap<u64, u64>,
    /// The last generation that replaced the table.
    overwrote: Option<u64>,
}

impl LogEnd {
    pub(crate) fn is_empty(&self) -> bool {
        self.next == 0
    }

    /// Returns whether the last known commit still exists. The table may have been deleted.
    pub(crate) async fn is_there(&self, root: &TableRoot) -> Result<bool> {
        let Some(last) = self.next.checked_sub(1) else { return Ok(true) };
        for file in CommitRange::holders_of(last) {
            if root.head(&path_of(root, file)).await?.is_some() {
                return Ok(true);
            }
        }
        Ok(false)
    }

    fn sink(&self, author: &Author) -> Option<&SinkEnd> {
        self.sinks.get(&(author.job.clone(), author.sink.clone()))
    }

    /// Returns whether the log has this author's commit, or a later one of the same generation.
    pub(crate) fn contains(&self, author: &Author) -> bool {
        let last = self.sink(author).and_then(|sink| sink.epochs.get(&author.generation));
        last.is_some_and(|last| author.epoch <= *last)
    }

    /// Returns whether a later generation of the author's sink has overwritten the table. The
    /// author's own output is then obsolete.
    pub(crate) fn has_later_overwrite(&self, author: &Author) -> bool {
        self.sink(author).and_then(|sink| sink.overwrote) > Some(author.generation)
    }

    fn note(&mut self, number: u64, commit: &Commit) {
        self.next = self.next.max(number + 1);
        let Some(author) = &commit.author else { return };
        let sink = self.sinks.entry((author.job.clone(), author.sink.clone())).or_default();
        let last = sink.epochs.entry(author.generation).or_default();
        *last = author.epoch.max(*last);
        if let Some(roll_backs) = &commit.roll_backs {
            self.roll_backs.clone_from(roll_backs);
        }
        if commit.change == Change::RollBack {
            self.roll_backs.push(author.clone());
        }
        if commit.change.replaces() {
            sink.overwrote = sink.overwrote.max(Some(author.generation));
        }
    }

    /// Publishes a commit that replaces no files under the next free number, unless its author has
    /// done so already. Returns the number.
    pub(crate) async fn publish(
        &mut self,
        root: &TableRoot,
        commit: &Commit,
    ) -> Result<Option<u64>> {
        loop {
            if commit.author.as_ref().is_some_and(|author| self.contains(author)) {
                return Ok(None);
            }
            let number = self.next;
            if create(root, CommitRange::one(number), &commit.to_json()).await? {
                if !was_packed(root, number).await? {
                    self.note(number, commit);
                    return Ok(Some(number));
                }
                *self = CommitLog::list(root, Since::Beginning).await?.end;
            } else {
                self.catch_up(root).await?;
            }
            if commit.author.is_none() {
                // Another job has made the first commit.
                return Ok(None);
            }
        }
    }

    /// Reads the commits of other jobs.
    async fn catch_up(&mut self, root: &TableRoot) -> Result<()> {
        let before = self.next;
        while let Some(commits) = read(root, CommitRange::one(self.next)).await? {
            for (number, commit) in &commits {
                self.note(*number, commit);
            }
        }
        if self.next == before {
            *self = CommitLog::list(root, Since::Beginning).await?.end;
        }
        Ok(())
    }
}

impl CommitLog {
    /// Reads the new commits among `names`. If one of them no longer exists, reads nothing and
    /// returns its name.
    pub(crate) async fn read_on(
        &mut self,
        root: &TableRoot,
        names: impl Iterator<Item = &String>,
        since: Since,
    ) -> Result<Option<String>> {
        let files: BTreeSet<_> = names.filter_map(|name| CommitRange::of_name(name)).collect();
        let last = self.end.next.checked_sub(1);
        if last.is_some_and(|last| !packs::holds(&files, last)) {
            // The table was deleted and created again.
            *self = Self::default();
        }
        let cover = packs::cover(&files, self.end.next);
        for skipped in packs::gaps(&cover, self.end.next) {
            // A listing is not atomic: it may miss a new commit but include the next one.
            if root.head(&path_of(root, skipped)).await?.is_some() {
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
        for (number, commit) in newest_first.into_iter().rev().flatten() {
            if number >= next {
                self.add(number, commit);
            }
        }
        self.end.next = cover.last().map_or(next, |file| file.last + 1);
        Ok(None)
    }

    fn add(&mut self, number: u64, commit: Commit) {
        self.end.note(number, &commit);
        self.commits.push((number, commit));
    }

    /// Lists and reads the commits of a table.
    pub(crate) async fn list(root: &TableRoot, since: Since) -> Result<Self> {
        let folder = root.path.clone().join(FOLDER);
        let mut gone = None;
        for _ in 0..LISTINGS_MAX {
            let mut log = Self::default();
            gone = log.read_on(root, root.list(&folder).await?.keys(), since).await?;
            if gone.is_none() {
                return Ok(log);
            }
        }
        let name = gone.unwrap_or_default();
        Err(Error::Invalid(format!("'{}' is missing commit {name}", root.url())))
    }

    /// Returns the summary that is needed to append a commit.
    pub(crate) fn end(&self) -> &LogEnd {
        &self.end
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.end.is_empty()
    }

    /// Publishes a commit as [`LogEnd::publish`] does.
    pub(crate) async fn publish(
        &mut self,
        root: &TableRoot,
        commit: Commit,
    ) -> Result<Option<u64>> {
        let expected = self.end.next;
        let number = self.end.publish(root, &commit).await?;
        if number == Some(expected) {
            self.commits.push((expected, commit));
        } else {
            *self = Self::list(root, Since::Beginning).await?;
        }
        Ok(number)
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
        let commit = Commit { roll_backs, ..commit };
        if create(root, CommitRange::one(number), &commit.to_json()).await?
            && !was_packed(root, number).await?
        {
            self.add(number, commit);
            return Ok(Some(number));
        }
        let files = root.list(&root.path.clone().join(FOLDER)).await?;
        if self.read_on(root, files.keys(), Since::Beginning).await?.is_some() {
            *self = Self::list(root, Since::Beginning).await?;
        }
        Ok(None)
    }

    /// Returns the partition folders of the files that an author's commit adds.
    pub(crate) fn folders_of(&self, author: &Author) -> BTreeSet<&str> {
        let files = self.find(author).map(|index| &self.commits[index].1.files);
        files.into_iter().flat_map(folders).collect()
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
            for folder in folders(&commit.files) {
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
    pub(crate) fn visible(&self) -> Vec<&str> {
        self.entries().into_iter().map(|entry| entry.name).collect()
    }

    /// Returns the table's files in the order of their commits.
    pub(crate) fn entries(&self) -> Vec<Entry<'_>> {
        let mut standing = self.standing();
        let begin = standing.iter().rposition(|(_, commit)| commit.change == Change::Overwrite);
        let current = &mut standing[begin.unwrap_or(0)..];
        current.sort_by_key(|(number, it)| (it.position.unwrap_or(*number), it.position.is_none()));
        let removed = current.iter().copied().flat_map(|(_, commit)| &commit.removes);
        let mut left_out: HashSet<&str> = removed.map(String::as_str).collect();
        let entries = current.iter().copied().flat_map(entries_of);
        entries.filter(|entry| left_out.insert(entry.name)).collect()
    }

    /// Returns the commits that have not been rolled back.
    fn standing(&self) -> Vec<&(u64, Commit)> {
        let roll_backs: Vec<_> =
            self.end.roll_backs.iter().cloned().map(Commit::roll_back).collect();
        let is_undone = |commit: &Commit| roll_backs.iter().any(|other| other.undoes(commit));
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
        let roll_back = Commit::roll_back(author.clone());
        let all = self.commits.iter().map(|(_, commit)| commit);
        names(all.filter(|commit| roll_back.undoes(commit)))
    }
}

/// Returns the partition folder of each file, including duplicates.
pub(crate) fn folders<'a>(
    files: impl IntoIterator<Item = &'a TableFile>,
) -> impl Iterator<Item = &'a str> {
    files.into_iter().filter_map(|file| file.name.rsplit_once('/').map(|(folder, _)| folder))
}

fn entries_of((number, commit): &(u64, Commit)) -> impl Iterator<Item = Entry<'_>> {
    commit.files.iter().map(move |file| Entry {
        name: &file.name,
        position: commit.position.unwrap_or(*number),
        change: commit.change,
        is_adopted: commit.author.is_none(),
    })
}

/// Returns the names of the files that commits add.
fn names<'a>(commits: impl Iterator<Item = &'a Commit>) -> Vec<&'a str> {
    commits.flat_map(|commit| &commit.files).map(|file| file.name.as_str()).collect()
}

fn path_of(root: &TableRoot, file: CommitRange) -> Path {
    root.path.clone().join(FOLDER).join(file.name())
}

async fn create(root: &TableRoot, file: CommitRange, content: &Value) -> Result<bool> {
    let path = path_of(root, file);
    match root.store.put_opts(&path, content.to_string().into(), PutMode::Create.into()).await {
        Ok(_) => Ok(true),
        Err(object_store::Error::AlreadyExists { .. }) => Ok(false),
        Err(error) => Err(Error::storage(format!("create '{}'", root.display(&path)), error)),
    }
}

/// Reads a commit or a pack; `None` if the file does not exist.
async fn read(root: &TableRoot, file: CommitRange) -> Result<Option<Vec<(u64, Commit)>>> {
    let path = path_of(root, file);
    let Some(bytes) = root.get(&path).await? else { return Ok(None) };
    let value = serde_json::from_slice::<Value>(&bytes).ok();
    if let Some(value) = &value {
        check_version(value, VERSION, &format!("the commit '{}'", root.display(&path)))?;
    }
    let commits = value.as_ref().and_then(|value| {
        if file.first == file.last {
            return Some(vec![(file.first, Commit::of_json(value)?)]);
        }
        let commits = value.get("commits")?.as_array()?.iter();
        commits
            .map(|commit| Some((commit.get("number")?.as_u64()?, Commit::of_json(commit)?)))
            .collect()
    });
    let damaged = || Error::Invalid(format!("'{}' is not a valid commit", root.display(&path)));
    commits.ok_or_else(damaged).map(Some)
}

/// Returns whether a pack already covers the number of a commit that was just published, and if so
/// deletes the commit's file. Either another job packed it at once, or the number was used, packed
/// and freed while this process was suspended. The pack's content says which.
async fn was_packed(root: &TableRoot, number: u64) -> Result<bool> {
    let packs = CommitRange::packs_of(number).map(|pack| path_of(root, pack)).collect::<Vec<_>>();
    let packs = futures::future::try_join_all(packs.iter().map(|pack| root.head(pack))).await?;
    if packs.iter().all(Option::is_none) {
        return Ok(false);
    }
    root.delete(vec![path_of(root, CommitRange::one(number))]).await?;
    Ok(true)
}

/// Writes the packs that commit `number` completes, and deletes the files that older packs have
/// replaced.
pub(crate) async fn pack(root: &TableRoot, number: u64) -> Result<()> {
    for pack in CommitRange::packs_due(number) {
        let commits = packs::compacted(read_parts(root, pack).await?);
        let version = commits.iter().map(|(_, commit)| commit.version()).max().unwrap_or(1);
        let commits = commits.into_iter().map(|(number, commit)| {
            let mut json = commit.to_json();
            json["number"] = number.into();
            json
        });
        let content = json!({ "version": version, "commits": commits.collect::<Vec<_>>() });
        create(root, pack, &content).await?;
    }
    if CommitRange::packs_due(number).next().is_none() {
        return Ok(());
    }
    let files = root.list(&root.path.clone().join(FOLDER)).await?;
    root.delete(packs::replaced(&files)).await
}

/// Reads the commits of a missing pack from the smaller packs and commits that exist.
async fn read_parts(root: &TableRoot, pack: CommitRange) -> Result<Vec<(u64, Commit)>> {
    let mut commits = Vec::new();
    for part in pack.parts() {
        match read(root, part).await? {
            Some(read) => commits.extend(read),
            None if part.first < part.last => {
                commits.extend(Box::pin(read_parts(root, part)).await?);
            }
            // A table that was deleted while it was being written starts at a later number.
            None => {}
        }
    }
    Ok(commits)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::connector::filesystem::commit::record::tests::{author, commit};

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
        let roll_back = Commit::roll_back(author(2, 1));
        let log = log([one, two, roll_back, again, three]);
        assert_eq!(log.visible(), ["a", "b2"]);
        assert_eq!(log.undone_by(&author(2, 1)), ["b", "c"]);
        assert!(log.undone_by(&author(3, 3)).is_empty());
    }
}
