//! Reads the files of a table at one commit, and publishes edits that are based on them.

use std::collections::{BTreeMap, BTreeSet, HashSet};
use std::time::Duration;

use object_store::ObjectStoreExt as _;
use rainstorm_core::time::TimestampMs;
use rainstorm_core::{Error, Result};
use rainstorm_macros::boxed;

use super::log::{CommitLog, Entry, Since};
use super::log_files::pack;
use super::provenance::Provenance;
use super::record::{Added, Author, Change, Commit, Reason, Rewritten, TableFile};
use super::retire::{self, EditRecord};
use super::{locations, ownership};
use crate::file_format::FileFormat;
use crate::table_root::TableRoot;
use crate::write::writer::{Staged, join};

/// A change to the files of a table that is not the output of a job.
#[derive(Debug, Clone)]
pub struct Edit(Commit);

impl Edit {
    /// Makes the files count as having the timeline's changes up to a timestamp.
    pub fn flushed_until(mut self, timestamp: Option<u64>) -> Self {
        self.0.log.flushed_until = timestamp;
        self
    }

    fn new(change: Change, removes: Vec<String>, adds: Vec<TableFile>) -> Self {
        let mut commit = Commit { removes, ..Commit::new(None, change, adds, 0) };
        commit.log.is_maintained = true;
        Self(commit)
    }

    /// Removes files, with their rows.
    pub fn remove(names: Vec<String>, reason: Reason) -> Self {
        let Self(commit) = Self::new(Change::Remove, names, Vec::new());
        Self(Commit { reason: Some(reason), ..commit })
    }

    /// Adds files that other programs wrote.
    pub(crate) fn adopt(files: Vec<TableFile>) -> Self {
        Self::new(Change::Adopt, Vec::new(), files)
    }

    /// Replaces files by the output of [`splice`](super::splice::splice).
    pub fn compact(names: Vec<String>, adds: Vec<Added>) -> Self {
        let Self(commit) = Self::new(Change::Compact, names, Vec::new());
        let files = adds.into_iter().zip(0..).map(|(added, index)| Added { index, ..added });
        Self(Commit { files: files.collect(), ..commit })
    }

    /// Replaces upsert files by base files, which were written under their
    /// [unplaced](locations::unplaced) names. `authors` are those of the inputs. `dropped_until` is
    /// the last commit with a deletion that the base files omit.
    pub(crate) fn compact_by_key(
        inputs: &[Entry<'_>],
        outputs: Vec<TableFile>,
        mut authors: Vec<Author>,
        dropped_until: Option<u64>,
    ) -> Self {
        if inputs.iter().any(|entry| entry.is_adopted) {
            // Stands for the rows that no rollback undoes.
            authors.push(Author {
                job: String::new(),
                sink: String::new(),
                generation: 0,
                epoch: 0,
            });
        }
        let lasts = inputs.iter().map(|it| it.rewritten.map_or(it.origin, |it| it.last));
        let last = lasts.max_by_key(|origin| origin.order()).unwrap_or_default();
        let times = inputs.iter().filter_map(|entry| entry.times);
        let rewritten = Rewritten {
            first: last,
            last,
            commits: (
                inputs.iter().map(Entry::first_commit).min().unwrap_or_default(),
                inputs.iter().map(|entry| entry.last_commit).max().unwrap_or_default(),
            ),
            times: times.reduce(|one, other| (one.0.min(other.0), one.1.max(other.1))),
            level: 1,
            runs: 0,
            folded: Some(Author::extremes(authors)),
        };
        let names = inputs.iter().map(|entry| entry.name.to_owned()).collect();
        let Self(mut commit) = Self::new(Change::Compact, names, outputs);
        commit.log.dropped_until = dropped_until;
        for added in &mut commit.files {
            added.rewritten = Some(Box::new(rewritten.clone()));
        }
        Self(commit)
    }
}

/// The files of a table at one commit.
#[derive(Debug)]
pub struct Snapshot {
    root: TableRoot,
    format: FileFormat,
    pub log: CommitLog,
}

impl Snapshot {
    /// Reads the table's commit log.
    #[boxed]
    pub async fn read(root: &TableRoot, format: FileFormat) -> Result<Self> {
        let log = CommitLog::list(root, Since::Beginning).await?;
        Ok(Self { root: root.clone(), format, log })
    }

    /// Advances to the newest commit.
    #[boxed]
    pub async fn refresh(&mut self) -> Result<()> {
        self.log.refresh(&self.root, Since::Beginning).await
    }

    pub fn root(&self) -> &TableRoot {
        &self.root
    }

    pub fn log(&self) -> &CommitLog {
        &self.log
    }

    /// Returns whether the table has no commit log.
    pub fn is_empty(&self) -> bool {
        self.log.is_empty()
    }

    /// Returns whether a release that has compaction created the log.
    pub fn is_new(&self) -> bool {
        self.log.end().state().id.is_some()
    }

    /// Creates the commit log, which adopts the files in the directory, unless there is one.
    #[boxed]
    pub async fn begin(&mut self, now_ms: TimestampMs) -> Result<()> {
        self.log.begin(&self.root, now_ms).await
    }

    /// Returns the table's files in row order.
    pub fn entries(&self) -> Vec<Entry<'_>> {
        self.log.entries()
    }

    /// Returns the highest checkpoint that a job's sink has committed.
    pub(crate) fn last_epoch(&self, job: &str, sink: &str) -> Option<u64> {
        self.log.end().last_epoch(job, sink)
    }

    /// Returns the authors of a file's rows, with the lowest and the highest checkpoint of each
    /// generation.
    pub(crate) async fn authors(&self, entry: &Entry<'_>) -> Result<Vec<Author>> {
        match entry.rewritten.map(|it| &it.folded) {
            None => Ok(entry.author.into_iter().cloned().collect()),
            Some(Some(authors)) => Ok(authors.clone()),
            // A file that has lost its provenance can still be removed.
            Some(None) => {
                let provenance = Provenance::read(&self.root, entry.name).await?;
                Ok(provenance.map_or_default(|it| it.authors()))
            }
        }
    }

    /// Returns the names of the table's files that do not exist.
    #[boxed]
    pub async fn missing(&self) -> Result<Vec<String>> {
        let (listed, _) = self.root.list_with_system_data().await?;
        let mut missing = Vec::new();
        for entry in self.entries() {
            let path = join(&self.root.path, entry.name)?;
            if !listed.contains_key(entry.name)
                && locations::open(&self.root, &path).await?.is_none()
            {
                missing.push(entry.name.to_owned());
            }
        }
        Ok(missing)
    }

    /// Publishes an edit after the newest commit, and retires the files that it removes.
    ///
    /// Returns false if another commit has removed one of those files, or added one of the new
    /// ones. The rewritten files of the edit are then discarded, and the snapshot is up to date.
    #[boxed]
    pub async fn publish(&mut self, edit: Edit, now_ms: TimestampMs) -> Result<bool> {
        let mut commit = Commit { time_ms: Some(now_ms), ..edit.0 };
        self.begin(now_ms).await?;
        if commit.change == Change::Remove {
            let names: HashSet<&str> = commit.removes.iter().map(String::as_str).collect();
            let removed = self.entries().into_iter().filter(|it| names.contains(it.name));
            commit.log.removed_until = removed.map(|entry| entry.last_commit).max();
        }
        self.publish_if(commit, &[], |_| true, now_ms).await
    }

    /// Publishes a commit, as long as it conflicts with no other and `holds` for the log. The files
    /// among its new ones that are `staged` get their names first.
    pub(super) async fn publish_if(
        &mut self,
        commit: Commit,
        staged: &[Staged],
        holds: impl Fn(&CommitLog) -> bool,
        now_ms: TimestampMs,
    ) -> Result<bool> {
        let record = self.record_of(&commit, staged).await?;
        let pending = record.announce(&self.root, now_ms).await?;
        let (mut published, moved) = (None, self.move_all(staged).await);
        while moved.is_ok()
            && published.is_none()
            && holds(&self.log)
            && self.admits(&commit).await?
        {
            published = self.log.try_publish(&self.root, commit.clone()).await?;
        }
        if let Some(pending) = pending {
            record.finish(&self.root, &self.log, &pending, now_ms).await?;
        }
        if let Some(number) = published {
            pack(&self.root, number).await;
        }
        moved.map(|()| published.is_some())
    }

    async fn move_all(&self, staged: &[Staged]) -> Result<()> {
        for Staged { name, file } in staged {
            let (from, to) = (join(&self.root.path, name)?, join(&self.root.path, &file.name)?);
            let moved = self.root.store.rename(&from, &to).await;
            let action = || format!("move '{}' into its table", self.root.display(&from));
            moved.map_err(|error| Error::storage(action(), error))?;
        }
        Ok(())
    }

    /// Returns whether the files that a commit removes are in the table, and those that it adds
    /// exist and are not.
    async fn admits(&self, commit: &Commit) -> Result<bool> {
        let table: HashSet<&str> = self.log.visible().into_iter().collect();
        if !commit.removes.iter().all(|name| table.contains(name.as_str()))
            || commit.names().any(|name| table.contains(name))
        {
            return Ok(false);
        }
        for added in commit.files.iter().filter(|added| added.rewritten.is_some()) {
            let path = join(&self.root.path, &locations::unplaced(&added.file.name))?;
            if self.root.head(&path).await?.is_none() {
                return Ok(false);
            }
        }
        Ok(true)
    }

    /// Lists the files that must be renamed after a commit. Adopted files that are not the table's
    /// own stay where they are.
    async fn record_of(&self, commit: &Commit, staged: &[Staged]) -> Result<EditRecord> {
        let names: HashSet<&str> = commit.removes.iter().map(String::as_str).collect();
        let mut removed = self.entries();
        removed.retain(|entry| names.contains(entry.name));
        let adopted = removed.iter().filter(|it| it.is_adopted).map(|it| it.name).collect();
        let own = ownership::deletable(&self.root, self.format, adopted).await?;
        let own: HashSet<&str> = own.into_iter().collect();
        removed.retain(|entry| !entry.is_adopted || own.contains(entry.name));
        let removes: BTreeMap<_, _> =
            removed.iter().map(|it| (it.name.to_owned(), it.rewritten.is_some())).collect();
        let rewritten = commit.files.iter().filter(|added| added.rewritten.is_some());
        let adds = rewritten.map(|added| &added.file).chain(staged.iter().map(|it| &it.file));
        Ok(EditRecord::new(adds.map(|file| file.name.clone()).collect(), removes))
    }

    /// Finishes interrupted edits, and deletes the files whose grace period has ended and the
    /// leftovers of interrupted rewrites. Returns whether a later sweep will have more to delete.
    #[boxed]
    pub async fn sweep(&mut self, grace: Duration, now_ms: TimestampMs) -> Result<bool> {
        self.sweep_except(&BTreeSet::new(), grace, now_ms).await
    }

    /// Like [`sweep`](Self::sweep), but keeps the `leased` files and those that were replaced with them.
    #[boxed]
    pub async fn sweep_except(
        &mut self,
        leased: &BTreeSet<String>,
        grace: Duration,
        now_ms: TimestampMs,
    ) -> Result<bool> {
        retire::sweep(&self.root, &mut self.log, grace, leased, now_ms).await
    }
}

/// Returns the error for a file that the log names and that does not exist.
pub fn missing_file(root: &TableRoot, name: &str) -> Error {
    Error::Invalid(format!(
        "table at '{}' is missing its file '{name}': put the file back, or accept the loss with \
         ALTER TABLE … REPAIR",
        root.url()
    ))
}
