//! Computes the changes of consecutive snapshots from their manifests.
//!
//! The files that it reads for a snapshot depend on what has changed, and not on the size of the table.
//! All that it keeps is a cache.

use std::collections::HashMap;
use std::hash::Hash;
use std::sync::Arc;

use arrow::array::BooleanBufferBuilder;
use arrow::buffer::BooleanBuffer;
use rainstorm_core::{Error, ErrorKind, Result};

use super::changes::{Change, difference, net, or_all};
use super::deletes::{Deletes, by_data_file};
use super::equality::{KeyIndexes, KeyedDeletes, by_key, read_keys};
use super::plan::{self, FileTask, ManifestCache};
use super::reader::Selection;
use crate::catalog::Table;
use crate::spec::manifest::{Content, ContentFile, Status};
use crate::spec::manifest_list::Manifest;
use crate::spec::metadata::{Operation, Snapshot, SnapshotId};

type FileList = Vec<Arc<ContentFile>>;

/// The snapshot whose rows a follower has.
#[derive(Clone, Copy)]
pub(crate) struct Start<'a> {
    pub(crate) id: SnapshotId,
    /// The URL of its manifest list, which serves if the catalog no longer shows the snapshot.
    pub(crate) manifest_list: Option<&'a str>,
}

/// The data files and delete files by which two snapshots differ.
struct Delta {
    removed: FileList,
    added: FileList,
}

pub(crate) struct Tracker {
    /// It has the current version of the table.
    deletes: Deletes,
    manifests: ManifestCache,
    /// The last snapshot, and its manifests.
    last: Option<(SnapshotId, Vec<Manifest>)>,
    /// The keys of the data files to which an equality delete has applied.
    data_keys: KeyIndexes,
    /// The rows that such files have in the last snapshot, by path and sequence number.
    live: HashMap<(String, i64), BooleanBuffer>,
}

impl Tracker {
    pub(crate) fn new(table: &Table) -> Self {
        Self {
            deletes: Deletes::new(table),
            manifests: ManifestCache::default(),
            last: None,
            data_keys: KeyIndexes::default(),
            live: HashMap::new(),
        }
    }

    /// Returns the changes that lead from one snapshot to another, with all retractions first. `None`
    /// stands for no rows. `from` must be the `to` of the last call, if there was one.
    pub(crate) async fn advance(
        &mut self,
        table: &Table,
        (from, to): (Option<Start<'_>>, Option<&Snapshot>),
        selection: &Selection,
    ) -> Result<Vec<Change>> {
        self.deletes.table = table.clone();
        let after = plan::live_manifests(table, to).await?;
        let child = to.filter(|to| from.is_some_and(|from| to.parent == Some(from.id)));
        let is_compaction = child.is_some_and(|child| child.operation() == Operation::Replace);
        let compared = async {
            let delta = match (self.delta(table, from, &after).await, child) {
                (Err(error), Some(child)) if is_permanent(&error) => {
                    self.appended(table, child).await?.ok_or(error)?
                }
                (delta, _) => delta?,
            };
            net(table, selection, self.changes(table, &after, delta).await?, is_compaction).await
        };
        let changes = match (compared.await, from) {
            // Only its label tells what a compaction did once the files that it replaced are gone.
            (Err(error), _) if is_permanent(&error) && is_compaction => {
                *self = Self::new(table);
                Vec::new()
            }
            (Err(error), Some(Start { id, .. }))
                if is_permanent(&error) && table.metadata.snapshot(id).is_none() =>
            {
                return Err(expired(id, &error));
            }
            (changes, _) => changes?,
        };
        self.manifests.retain(&after);
        self.last = to.map(|to| (to.id, after));
        Ok(changes)
    }

    /// Reads the manifests that only one of two snapshots has, and compares their files.
    async fn delta(
        &mut self,
        table: &Table,
        from: Option<Start<'_>>,
        after: &[Manifest],
    ) -> Result<Delta> {
        let before = match (self.last.take(), from) {
            (_, None) => Vec::new(),
            (Some((id, manifests)), Some(from)) if id == from.id => manifests,
            (_, Some(Start { id, manifest_list })) => {
                let hidden = manifest_list.map(|url| Snapshot {
                    id,
                    manifest_list: url.to_owned(),
                    ..Snapshot::default()
                });
                let snapshot = table.metadata.snapshot(id).or(hidden.as_ref());
                let unknown = || Error::Invalid("the table does not list it".to_owned());
                plan::live_manifests(table, Some(snapshot.ok_or_else(unknown)?)).await?
            }
        };
        let old = self.files(table, &without(&before, after, |manifest| &manifest.path)).await?;
        let new = self.files(table, &without(after, &before, |manifest| &manifest.path)).await?;
        Ok(Delta { removed: without_files(&old, &new), added: without_files(&new, &old) })
    }

    /// Finds the files that an append has added, without its parent. Returns `None` unless both its
    /// label and its manifests say that it has removed no file.
    async fn appended(&mut self, table: &Table, snapshot: &Snapshot) -> Result<Option<Delta>> {
        let mut own = plan::manifests(table, snapshot).await?;
        own.retain(|manifest| manifest.added_by == snapshot.id);
        if snapshot.operation() != Operation::Append || own.iter().any(Manifest::removes_files) {
            return Ok(None);
        }
        self.manifests.add(table, &own).await?;
        let entries = own.iter().flat_map(|manifest| self.manifests.entries(manifest));
        let added = entries
            .filter(|entry| entry.status == Status::Added && entry.snapshot_id == snapshot.id)
            .map(|entry| Arc::clone(&entry.file));
        Ok(Some(Delta { removed: Vec::new(), added: added.collect() }))
    }

    async fn files(&mut self, table: &Table, manifests: &[Manifest]) -> Result<FileList> {
        self.manifests.add(table, manifests).await?;
        let entries = manifests.iter().flat_map(|manifest| self.manifests.entries(manifest));
        Ok(entries.map(|entry| Arc::clone(&entry.file)).collect())
    }

    /// Returns the rows that a delta retracts and inserts. `after` has the manifests of its result.
    async fn changes(
        &mut self,
        table: &Table,
        after: &[Manifest],
        Delta { removed, added }: Delta,
    ) -> Result<Vec<Change>> {
        let tasks =
            |data: &[_], deletes: &[_]| plan::tasks(&[data, deletes].concat(), &table.metadata);
        let (of_deletes, of_data): (Vec<_>, Vec<_>) =
            after.iter().cloned().partition(|manifest| manifest.has_deletes);
        let removes_files = !removed.is_empty();
        let (mut old_data, old_deletes) = split(removed, Content::Data);
        let (mut new_data, new_deletes) = split(added, Content::Data);
        let deletes_after = self.files(table, &of_deletes).await?;
        let deletes_before =
            [without_files(&deletes_after, &new_deletes), old_deletes.clone()].concat();
        let mut changes = Vec::new();
        if removes_files || !new_deletes.is_empty() {
            let kept = without_files(&self.files(table, &of_data).await?, &new_data);
            if removes_files {
                let paths =
                    kept.iter().chain(&deletes_before).map(|file| file.path.as_str()).collect();
                self.data_keys.retain(&paths);
                self.deletes.retain(&paths);
            }
            let (equalities, positions) = split(new_deletes, Content::EqualityDeletes);
            // The data files of these deletes are compared as a whole.
            let mut other_deletes = old_deletes;
            for delete in &positions {
                other_deletes.extend(by_data_file(table, delete).await?);
            }
            let mut by_key_only = Vec::new();
            for FileTask { file, deletes } in tasks(&kept, &other_deletes) {
                if deletes.is_empty() {
                    by_key_only.push(file);
                } else {
                    old_data.push(Arc::clone(&file));
                    new_data.push(file);
                }
            }
            let matches = self.find_matches(table, &by_key_only, &equalities).await?;
            changes = self.retract(table, matches, &deletes_before).await?;
        }
        for file in &old_data {
            self.live.remove(&(file.path.clone(), file.sequence_number));
        }
        let (before, after) = (tasks(&old_data, &deletes_before), tasks(&new_data, &deletes_after));
        changes.extend(difference(&self.deletes, &before, &after).await?);
        Ok(changes)
    }

    /// Finds the rows of data files, deleted or not, that have the key of a new equality delete.
    async fn find_matches(
        &mut self,
        table: &Table,
        data: &[Arc<ContentFile>],
        equalities: &[Arc<ContentFile>],
    ) -> Result<Vec<(Arc<ContentFile>, BooleanBuffer)>> {
        let tasks = plan::tasks(&[data, equalities].concat(), &table.metadata);
        let mut positions = vec![Vec::new(); tasks.len()];
        for KeyedDeletes { key, files } in by_key(table, equalities)? {
            for delete in files {
                let applies = |task: &FileTask| {
                    task.deletes.binary_search_by(|other| other.key().cmp(&delete.key())).is_ok()
                };
                let targets: Vec<_> = (0..tasks.len()).filter(|at| applies(&tasks[*at])).collect();
                let files: Vec<_> = targets.iter().map(|at| &*tasks[*at].file).collect();
                let index = self.data_keys.add(table, &key, &files).await?;
                let mut keys = read_keys(table, delete, &key).await?;
                keys.sort_unstable();
                let mut found = HashMap::<_, Vec<_>>::new();
                index.find(&keys, |_, file, position| {
                    found.entry(file).or_default().push(position);
                })?;
                for at in targets {
                    let number = index.number_of(&tasks[at].file.path);
                    positions[at]
                        .extend(number.and_then(|number| found.get(&number)).into_iter().flatten());
                }
            }
        }
        let matched =
            tasks.into_iter().zip(positions).filter(|(_, positions)| !positions.is_empty());
        Ok(matched.map(|(task, positions)| with_bits(task.file, &positions)).collect())
    }

    /// Retracts those matching rows that the earlier deletes have left.
    async fn retract(
        &mut self,
        table: &Table,
        matches: Vec<(Arc<ContentFile>, BooleanBuffer)>,
        deletes_before: &[Arc<ContentFile>],
    ) -> Result<Vec<Change>> {
        let mut changes = Vec::new();
        // A table can list one file twice, so the cache changes only at the end.
        let mut remaining = Vec::new();
        for (file, matching) in matches {
            let key = (file.path.clone(), file.sequence_number);
            let was_live = if let Some(live) = self.live.get(&key) {
                live.clone()
            } else {
                let files = [std::slice::from_ref(&file), deletes_before].concat();
                let task = plan::tasks(&files, &table.metadata).remove(0);
                or_all(self.deletes.live_rows(&task).await?, &file)
            };
            remaining.push((key, &was_live & &!&matching));
            changes.push(Change { file, rows: Some(&was_live & &matching), weight: -1 });
        }
        self.live.extend(remaining);
        Ok(changes)
    }
}

fn is_permanent(error: &Error) -> bool {
    !matches!(error.kind(), ErrorKind::Retry | ErrorKind::Unavailable)
}

fn expired(id: SnapshotId, cause: &Error) -> Error {
    Error::Invalid(format!(
        "snapshot {id} has expired ({cause}), so the changes after it are unknown; read the table again \
         with REFRESH MATERIALIZED VIEW or a job without a checkpoint, and let its writers keep \
         snapshots for longer"
    ))
}

/// Returns a file with a bit for each of its rows, which is set at these positions.
fn with_bits(file: Arc<ContentFile>, positions: &[u32]) -> (Arc<ContentFile>, BooleanBuffer) {
    let mut bits = BooleanBufferBuilder::new(file.rows as usize);
    bits.append_n(file.rows as usize, false);
    for position in positions {
        bits.set_bit(*position as usize, true);
    }
    (file, bits.finish())
}

/// Returns the files with a content, and the others.
fn split(files: FileList, content: Content) -> (FileList, FileList) {
    files.into_iter().partition(|file| file.content == content)
}

/// Subtracts one multiset from another.
fn without<'a, T: Clone, K: Eq + Hash>(
    items: &'a [T],
    others: &'a [T],
    key: impl Fn(&'a T) -> K,
) -> Vec<T> {
    let mut counts = HashMap::<K, usize>::new();
    for other in others {
        *counts.entry(key(other)).or_default() += 1;
    }
    let is_left = |item: &&'a T| match counts.get_mut(&key(item)) {
        Some(count @ 1..) => {
            *count -= 1;
            false
        }
        _ => true,
    };
    items.iter().filter(is_left).cloned().collect()
}

fn without_files(files: &[Arc<ContentFile>], others: &[Arc<ContentFile>]) -> FileList {
    without(files, others, |file| (file.key(), file.sequence_number))
}
