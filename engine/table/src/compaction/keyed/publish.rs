//! Runs the compactions by key that a table needs, and commits them.

use std::collections::BTreeMap;
use std::time::Duration;

use rainstorm_core::memory::buffer_bytes;
use rainstorm_core::{Error, Result};
use rainstorm_macros::boxed;

use super::base::Target;
use super::plan::{Choice, base_files, due_ranges, expired, has_only_deletions};
use super::rewrite::KeyedCompaction;
use super::table::KeyedTable;
use crate::commit::log::Entry;
use crate::commit::packs::FOLDER;
use crate::commit::record::Author;
use crate::commit::snapshot::{Edit, Snapshot};
use crate::retained_checkpoints::{RollbackGroup, WriterCheckpoints};
use crate::write::writer::join;

/// How much memory a compaction uses to sort deltas.
const SORT_BYTES: usize = 64 << 20;
/// How long after its last record an overwrite counts as running.
const OVERWRITE_MS: i64 = 60 * 60 * 1000;

/// How a table is compacted by key.
#[derive(Debug, Clone, Copy)]
pub struct KeyedRequest {
    /// `compaction.file-size`.
    pub file_bytes: u64,
    /// `compaction.grace-period`.
    pub grace: Duration,
    /// Whether all deltas are compacted, however small they are.
    pub is_now: bool,
}

/// The files of a compaction, and what its commit needs to know about them.
struct Planned {
    folder: String,
    names: Vec<String>,
    base_files: usize,
    is_first: bool,
    authors: Vec<Author>,
}

impl KeyedTable {
    /// Compacts the partitions that are due, and removes expired deletion files. Returns the
    /// numbers of replaced and of new files.
    #[boxed]
    pub async fn compact(
        &self,
        snapshot: &mut Snapshot,
        request: KeyedRequest,
    ) -> Result<(usize, usize)> {
        let choice = if request.is_now { Choice::AllDeltas } else { Choice::Background };
        let counts = self.compact_partitions(snapshot, choice, request.file_bytes).await?;
        self.remove_deletions(snapshot, request).await?;
        Ok(counts)
    }

    pub(crate) async fn compact_partitions(
        &self,
        snapshot: &mut Snapshot,
        choice: Choice<'_>,
        file_bytes: u64,
    ) -> Result<(usize, usize)> {
        let (mut replaced, mut added) = (0, 0);
        let root = snapshot.root().clone();
        for Planned { folder, names, base_files, is_first, authors } in
            self.plan(snapshot, choice).await?
        {
            if self.is_being_overwritten(snapshot).await? {
                return Ok((replaced, added));
            }
            let target = Target { table: self, root: &root, folder: &folder, file_bytes };
            let compaction = KeyedCompaction {
                target,
                inputs: &names,
                base_files,
                is_first,
                memory_bytes: buffer_bytes(SORT_BYTES),
            };
            let Some(inputs) = entries_named(snapshot, &names) else { continue };
            let files = match compaction.run().await {
                Ok(Some(files)) => files,
                Ok(None) => continue,
                Err(error) if choice.is_now() => return Err(error),
                // The deltas can still be concatenated, and other partitions compacted.
                Err(error) => {
                    tracing::warn!(table = root.url(), folder, %error, "could not compact upserts");
                    continue;
                }
            };
            if self.is_being_overwritten(snapshot).await? {
                // It started during the compaction. The sweep deletes the new files.
                return Ok((replaced, added));
            }
            let count = files.len();
            let edit = Edit::compact_by_key(&inputs, files, authors, None);
            if snapshot.publish(edit, self.context.clock.now_ms()).await? {
                (replaced, added) = (replaced + names.len(), added + count);
            }
        }
        Ok((replaced, added))
    }

    async fn plan(&self, snapshot: &Snapshot, choice: Choice<'_>) -> Result<Vec<Planned>> {
        let Some(since) = self.keyed_since(snapshot, choice.is_now())? else {
            return Ok(Vec::new());
        };
        let mut partitions = partitions(snapshot);
        if !partitions.keys().all(|folder| self.is_own_folder(folder)) {
            return Ok(Vec::new());
        }
        partitions.retain(|_, files| {
            files.retain(|file| !has_only_deletions(file));
            choice.may_include(files)
        });
        if partitions.is_empty() {
            return Ok(Vec::new());
        }
        let (writers, mut planned) = (WriterCheckpoints::read(snapshot.root()).await?, Vec::new());
        for (folder, files) in partitions {
            let (mut authors, mut groups) = (Vec::new(), Vec::new());
            for file in &files {
                let own = snapshot.authors(file).await?;
                let has_key = file.first_commit() >= since;
                groups.push(rollback_group(file, &own, &writers, snapshot).filter(|_| has_key));
                authors.push(own);
            }
            for range in due_ranges(&files, &groups, choice) {
                let files = &files[range.clone()];
                let mut names: Vec<_> = files.iter().map(|it| it.name.to_owned()).collect();
                let (base_files, is_first) = (base_files(files), range.start == 0);
                names[..base_files].sort_unstable();
                let (folder, authors) = (folder.to_owned(), authors[range].concat());
                planned.push(Planned { folder, names, base_files, is_first, authors });
            }
        }
        Ok(planned)
    }

    /// Returns the commit from which on the table has been written with the declared key and types.
    /// Compacting by another key or with other types would destroy rows.
    fn keyed_since(&self, snapshot: &Snapshot, is_now: bool) -> Result<Option<u64>> {
        let Some(writer) = &snapshot.log().end().state().writer else { return Ok(Some(0)) };
        if writer.key == self.key_names {
            return Ok(writer.columns.is_subset(&self.column_hashes).then_some(writer.since));
        }
        if !is_now || writer.key.is_empty() || snapshot.entries().is_empty() {
            return Ok(None);
        }
        Err(Error::Invalid(format!(
            "cannot compact the table at '{}' by PRIMARY KEY ({}): it was written with PRIMARY KEY \
             ({}); declare that key",
            snapshot.root().url(),
            self.key_names.join(", "),
            writer.key.join(", ")
        )))
    }

    async fn remove_deletions(&self, snapshot: &mut Snapshot, request: KeyedRequest) -> Result<()> {
        let now_ms = self.context.clock.now_ms();
        let grace_ms = i64::try_from(request.grace.as_millis()).unwrap_or(i64::MAX);
        let mut files = Vec::new();
        for partition in partitions(snapshot).values() {
            files.extend(expired(partition, now_ms.saturating_sub(grace_ms), request.is_now));
        }
        let Some(last) = files.iter().map(|file| file.last_commit).max() else { return Ok(()) };
        if !self.is_being_overwritten(snapshot).await? {
            let edit = Edit::compact_by_key(&files, Vec::new(), Vec::new(), Some(last));
            snapshot.publish(edit, now_ms).await?;
        }
        Ok(())
    }

    /// Returns whether an INSERT OVERWRITE is running. It could not tell the rows that it replaces
    /// from later ones in a new base file, and would fail.
    async fn is_being_overwritten(&self, snapshot: &Snapshot) -> Result<bool> {
        let root = snapshot.root();
        let records = root.list(&join(&root.path, &format!("{FOLDER}/_held"))?).await?;
        let cutoff_ms = self.context.clock.now_ms().saturating_sub(OVERWRITE_MS);
        Ok(records.values().any(|record| record.last_modified.timestamp_millis() > cutoff_ms))
    }
}

/// Returns the files of each partition, in the order of their changes.
fn partitions(snapshot: &Snapshot) -> BTreeMap<&str, Vec<Entry<'_>>> {
    let mut partitions: BTreeMap<_, Vec<_>> = BTreeMap::new();
    for entry in snapshot.entries() {
        partitions.entry(entry.folder()).or_default().push(entry);
    }
    partitions
}

/// Returns the entries of files, or `None` if one has left the table.
fn entries_named<'a>(snapshot: &'a Snapshot, names: &[String]) -> Option<Vec<Entry<'a>>> {
    let all: BTreeMap<_, _> = snapshot.entries().into_iter().map(|it| (it.name, it)).collect();
    names.iter().map(|name| all.get(name.as_str()).copied()).collect()
}

/// Returns the rollback group of a file, if all of its commits are in the same one. Files of other
/// programs have none.
fn rollback_group(
    file: &Entry<'_>,
    authors: &[Author],
    writers: &WriterCheckpoints,
    snapshot: &Snapshot,
) -> Option<RollbackGroup> {
    // Release 0.1.0 stored neither its retained checkpoints nor times. It retained two checkpoints.
    let may_be_undone = |author: &Author| {
        let last = || snapshot.last_epoch(&author.job, &author.sink);
        !writers.knows(author) && author.epoch > 1 && last() <= Some(author.epoch + 1)
    };
    if file.is_adopted || (file.times.is_none() && authors.iter().any(may_be_undone)) {
        return None;
    }
    let mut groups = authors.iter().map(|author| writers.rollback_group(Some(author)));
    let first = groups.next()?;
    groups.all(|group| group == first).then_some(first)
}
