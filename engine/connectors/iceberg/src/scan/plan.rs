//! Finds the data files of a snapshot, and the delete files that apply to each.

use std::collections::{HashMap, HashSet};
use std::sync::Arc;

use futures::{StreamExt as _, TryStreamExt as _, stream};
use rainstorm_core::Result;
use serde::{Deserialize, Serialize};

use crate::catalog::Table;
use crate::files::{CONCURRENCY, damaged};
use crate::spec::manifest::{self, Content, ContentFile, Entry};
use crate::spec::manifest_list::{self, Manifest};
use crate::spec::metadata::{Metadata, Snapshot};
use crate::spec::partition::Transform;

/// A data file with its deletes.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct FileTask {
    pub(crate) file: Arc<ContentFile>,
    /// They are sorted by their keys.
    pub(crate) deletes: Vec<Arc<ContentFile>>,
}

impl FileTask {
    pub(crate) fn has_same_deletes(&self, other: &Self) -> bool {
        self.deletes.iter().map(|it| it.key()).eq(other.deletes.iter().map(|it| it.key()))
    }
}

/// Reads the manifest list of a snapshot. It leaves out the manifests that have only deleted entries.
pub(crate) async fn live_manifests(
    table: &Table,
    snapshot: Option<&Snapshot>,
) -> Result<Vec<Manifest>> {
    let Some(snapshot) = snapshot else { return Ok(Vec::new()) };
    let mut manifests = manifests(table, snapshot).await?;
    manifests.retain(|manifest| manifest.live_files() != Some(0));
    Ok(manifests)
}

pub(crate) async fn manifests(table: &Table, snapshot: &Snapshot) -> Result<Vec<Manifest>> {
    let url = &snapshot.manifest_list;
    manifest_list::decode(&table.files.read(url).await?, snapshot).map_err(|it| damaged(url, it))
}

/// Reads the entries of a manifest that are not deleted.
pub(crate) async fn entries(table: &Table, manifest: &Manifest) -> Result<Vec<Entry>> {
    let url = &manifest.path;
    manifest::decode(&table.files.read(url).await?, manifest).map_err(|it| damaged(url, it))
}

/// The entries of the manifests that were used last. Consecutive snapshots share most of them.
#[derive(Default)]
pub(crate) struct ManifestCache(HashMap<CacheKey, Vec<Entry>>);

/// The path of a manifest, and its first row id, which it gets when its table changes to format 3.
type CacheKey = (String, Option<i64>);

fn cache_key(manifest: &Manifest) -> CacheKey {
    (manifest.path.clone(), manifest.first_row_id)
}

impl ManifestCache {
    /// Reads these manifests unless they are cached, and forgets all others.
    pub(crate) async fn load(&mut self, table: &Table, manifests: &[Manifest]) -> Result<()> {
        self.retain(manifests);
        self.add(table, manifests).await
    }

    /// Forgets all manifests but these.
    pub(crate) fn retain(&mut self, manifests: &[Manifest]) {
        let wanted: HashSet<_> = manifests.iter().map(cache_key).collect();
        self.0.retain(|key, _| wanted.contains(key));
    }

    /// Reads these manifests unless they are cached.
    pub(crate) async fn add(&mut self, table: &Table, manifests: &[Manifest]) -> Result<()> {
        let missing: Vec<_> =
            manifests.iter().filter(|it| !self.0.contains_key(&cache_key(it))).collect();
        let reads: Vec<_> = missing.iter().map(|manifest| entries(table, manifest)).collect();
        let read: Vec<_> = stream::iter(reads).buffered(CONCURRENCY).try_collect().await?;
        self.0.extend(missing.into_iter().map(cache_key).zip(read));
        Ok(())
    }

    /// Returns the entries of a manifest that has been loaded.
    pub(crate) fn entries(&self, manifest: &Manifest) -> &[Entry] {
        &self.0[&cache_key(manifest)]
    }

    /// Returns the data files and the delete files of some manifests.
    pub(crate) async fn files(
        &mut self,
        table: &Table,
        manifests: &[Manifest],
    ) -> Result<Vec<Arc<ContentFile>>> {
        self.load(table, manifests).await?;
        let entries = manifests.iter().flat_map(|manifest| self.entries(manifest));
        Ok(entries.map(|entry| Arc::clone(&entry.file)).collect())
    }

    /// Returns all data files of a snapshot.
    pub(crate) async fn tasks(
        &mut self,
        table: &Table,
        snapshot: Option<&Snapshot>,
    ) -> Result<Vec<FileTask>> {
        let files = self.files(table, &live_manifests(table, snapshot).await?).await?;
        Ok(tasks(&files, &table.metadata))
    }
}

/// Assigns delete files to data files. The oldest data files come first.
pub(crate) fn tasks(files: &[Arc<ContentFile>], table: &Metadata) -> Vec<FileTask> {
    let (mut data, mut deletes): (Vec<_>, Vec<_>) =
        files.iter().partition(|it| it.content == Content::Data);
    // The deletes of each task then consist of three sorted runs.
    deletes.sort_by(|one, other| one.key().cmp(&other.key()));
    let mut by_file = HashMap::<_, Vec<_>>::new();
    let mut by_partition = HashMap::<_, Vec<_>>::new();
    let mut global = Vec::new();
    let is_unpartitioned = |id| {
        table
            .spec(id)
            .is_ok_and(|spec| spec.fields.iter().all(|it| it.transform == Transform::Void))
    };
    for delete in deletes {
        match (delete.content, &delete.referenced_file) {
            (Content::PositionDeletes, Some(path)) => by_file.entry(path).or_default().push(delete),
            (Content::EqualityDeletes, _) if is_unpartitioned(delete.spec_id) => {
                global.push(delete);
            }
            _ => by_partition.entry((delete.spec_id, &delete.partition)).or_default().push(delete),
        }
    }
    data.sort_by_key(|file| file.sequence_number);
    let task = |file: &Arc<ContentFile>| {
        let own = by_file.get(&file.path);
        let has_vector = own.into_iter().flatten().any(|delete| delete.vector.is_some());
        let shared = by_partition.get(&(file.spec_id, &file.partition));
        let candidates = [own, shared, Some(&global)].into_iter().flatten().flatten();
        let applying = candidates.filter(|delete| match delete.content {
            Content::EqualityDeletes => delete.sequence_number > file.sequence_number,
            // A vector includes all earlier position deletes of its file.
            _ if has_vector => delete.vector.is_some(),
            _ => delete.sequence_number >= file.sequence_number,
        });
        let mut deletes: Vec<_> = applying.map(|delete| Arc::clone(delete)).collect();
        deletes.sort_by(|one, other| one.key().cmp(&other.key()));
        FileTask { file: Arc::clone(file), deletes }
    };
    data.into_iter().map(task).collect()
}
