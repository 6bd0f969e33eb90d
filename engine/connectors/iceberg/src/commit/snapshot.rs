//! Writes the manifests and the manifest list of a new snapshot.

use std::collections::{BTreeMap, HashSet};
use std::sync::Arc;

use futures::{StreamExt as _, TryStreamExt as _, stream};
use rainstorm_base::ids::unique_id;
use rainstorm_core::time::TimestampMs;
use rainstorm_core::{Error, Result};

use crate::catalog::Table;
use crate::files::CONCURRENCY;
use crate::scan::plan::{self, FileTask, ManifestCache};
use crate::spec::manifest::{self, Content, ContentFile, Entry, FileKey, Status};
use crate::spec::manifest_list::{self, Manifest};
use crate::spec::metadata::{MAIN, Metadata, Operation, Properties, Reference, Snapshot};
use crate::spec::schema::Type;
use crate::spec::update::Update;
use crate::write::names::Names;

const MANIFEST_ENTRIES_MAX: usize = 2000;
/// Manifests that are less than half full are merged when a spec has this many of one content, unless
/// the table's properties say otherwise.
const SMALL_MANIFESTS_MAX: usize = 4;
const MERGES: &str = "commit.manifest-merge.enabled";
const MERGE_COUNT: &str = "commit.manifest.min-count-to-merge";

/// The data files and delete files that a snapshot adds and removes.
#[derive(Debug, Default)]
pub(crate) struct FileChanges {
    pub(crate) added: Vec<Arc<ContentFile>>,
    pub(crate) removed: Vec<Arc<ContentFile>>,
}

/// Whether a manifest has delete files, and its spec.
type Group = (bool, i32);

/// The version of a table on which a snapshot is built.
pub(crate) struct Base<'a> {
    pub(crate) table: &'a Table,
    manifests: Vec<Manifest>,
    cache: &'a mut ManifestCache,
}

/// What a new snapshot needs beside its files.
pub(crate) struct SnapshotSettings<'a> {
    pub(crate) operation: Operation,
    pub(crate) merges_manifests: bool,
    pub(crate) names: &'a Names,
    pub(crate) now_ms: TimestampMs,
}

impl FileChanges {
    /// Also removes those of the table's delete `files` that will apply to no data file. Returns the
    /// data files after the change.
    pub(crate) fn complete(
        &mut self,
        files: &[Arc<ContentFile>],
        table: &Metadata,
    ) -> Vec<FileTask> {
        let removed: HashSet<_> = self.removed.iter().map(|file| file.key()).collect();
        let kept: Vec<_> =
            files.iter().filter(|it| !removed.contains(&it.key())).cloned().collect();
        for file in &mut self.added {
            Arc::make_mut(file).sequence_number = table.last_sequence_number + 1;
        }
        let tasks = plan::tasks(&[&kept[..], &self.added].concat(), table);
        let used: HashSet<_> =
            tasks.iter().flat_map(|task| &task.deletes).map(|it| it.key()).collect();
        let is_unused =
            |file: &Arc<ContentFile>| file.content != Content::Data && !used.contains(&file.key());
        self.removed.extend(kept.into_iter().filter(is_unused));
        tasks
    }

    /// Returns the operation of a snapshot that changes rows with these files.
    pub(crate) fn operation(&self) -> Operation {
        let only_adds =
            self.removed.is_empty() && self.added.iter().all(|it| it.content == Content::Data);
        if only_adds { Operation::Append } else { Operation::Overwrite }
    }

    fn summary(&self, operation: Operation, parent: Option<&Snapshot>) -> Properties {
        type Measure = fn(&ContentFile) -> u64;
        let measures: [(&str, &str, Measure); 6] = [
            ("data-files", "deleted", |it| u64::from(it.content == Content::Data)),
            ("records", "deleted", |it| it.rows * u64::from(it.content == Content::Data)),
            ("delete-files", "removed", |it| u64::from(it.content != Content::Data)),
            ("position-deletes", "removed", |it| {
                it.rows * u64::from(it.content == Content::PositionDeletes)
            }),
            ("equality-deletes", "removed", |it| {
                it.rows * u64::from(it.content == Content::EqualityDeletes)
            }),
            ("files-size", "removed", |it| it.vector.map_or(it.bytes, |(_, length)| length)),
        ];
        let mut summary = Properties::new();
        summary.insert("operation".to_owned(), operation.name().to_owned());
        summary.insert("engine-name".to_owned(), "rainstorm".to_owned());
        for (name, verb, measure) in measures {
            let [added, removed] = [&self.added, &self.removed]
                .map(|files| files.iter().map(|it| measure(it) as i64).sum::<i64>());
            let before = parent.map_or(Some(0), |parent| parent.count(&format!("total-{name}")));
            let total = before.map(|before| ("total", before + added - removed));
            let figures = [("added", added), (verb, removed)].into_iter().filter(|it| it.1 > 0);
            summary.extend(
                figures.chain(total).map(|(word, it)| (format!("{word}-{name}"), it.to_string())),
            );
        }
        summary
    }
}

impl<'a> Base<'a> {
    pub(crate) async fn of(table: &'a Table, cache: &'a mut ManifestCache) -> Result<Self> {
        let manifests = plan::live_manifests(table, table.metadata.head(MAIN)).await?;
        Ok(Self { table, manifests, cache })
    }

    pub(crate) async fn files(&mut self) -> Result<Vec<Arc<ContentFile>>> {
        self.cache.files(self.table, &self.manifests).await
    }

    /// Writes the files of the next snapshot.
    pub(crate) async fn write(
        mut self,
        changes: &FileChanges,
        how: &SnapshotSettings<'_>,
    ) -> Result<Snapshot> {
        let table = &*self.table.metadata;
        let parent = table.head(MAIN);
        let (high, low) = unique_id().as_u64_pair();
        let mut snapshot = Snapshot {
            id: ((high ^ low) >> 1) as i64,
            parent: parent.map(|parent| parent.id),
            sequence_number: table.last_sequence_number + 1,
            timestamp_ms: how.now_ms.max(table.last_updated_ms),
            manifest_list: how.names.metadata("list.avro"),
            summary: changes.summary(how.operation, parent),
            schema_id: Some(table.current_schema_id),
            first_row_id: (table.format_version >= 3).then(|| table.next_row_id.unwrap_or(0)),
            added_rows: None,
        };
        let groups = self.take_entries(changes, &snapshot, how.merges_manifests).await?;
        let mut contents = Vec::new();
        for entries in groups.values().flat_map(|entries| entries.chunks(MANIFEST_ENTRIES_MAX)) {
            let encoded = manifest::encode(how.names.metadata("avro"), entries, &snapshot, table);
            let (content, manifest) = encoded.map_err(Error::Invalid)?;
            contents.push((manifest.path.clone(), content));
            self.manifests.push(manifest);
        }
        snapshot.added_rows =
            snapshot.first_row_id.map(|first| assign_row_ids(&mut self.manifests, first));
        let list = manifest_list::encode(&self.manifests, &snapshot, table.format_version);
        contents.push((snapshot.manifest_list.clone(), list.map_err(Error::Invalid)?));
        let files = &self.table.files;
        let writes = stream::iter(contents)
            .map(|(url, content)| async move { files.write(&url, content).await });
        writes.buffer_unordered(CONCURRENCY).try_collect::<()>().await?;
        Ok(snapshot)
    }

    /// Takes out the manifests that are rewritten, and returns their entries with those of the new files.
    async fn take_entries(
        &mut self,
        changes: &FileChanges,
        snapshot: &Snapshot,
        merges: bool,
    ) -> Result<BTreeMap<Group, Vec<Entry>>> {
        let removed: HashSet<FileKey> = changes.removed.iter().map(|file| file.key()).collect();
        let mut groups = BTreeMap::<Group, Vec<Entry>>::new();
        let crowded = if merges { self.crowded_groups() } else { HashSet::new() };
        if !removed.is_empty() {
            self.cache.load(self.table, &self.manifests).await?;
        }
        self.cache.retain(&self.manifests);
        let is_removed = |entry: &Entry| removed.contains(&entry.file.key());
        let is_rewritten = |manifest: &mut Manifest| {
            (is_small(manifest) && crowded.contains(&group_of(manifest)))
                || (!removed.is_empty() && self.cache.entries(manifest).iter().any(is_removed))
        };
        let rewritten: Vec<_> = self.manifests.extract_if(.., is_rewritten).collect();
        self.cache.add(self.table, &rewritten).await?;
        for manifest in rewritten {
            let entries = self.cache.entries(&manifest).iter().cloned().map(|entry| {
                if is_removed(&entry) {
                    Entry { status: Status::Deleted, snapshot_id: snapshot.id, ..entry }
                } else {
                    Entry { status: Status::Existing, ..entry }
                }
            });
            groups.entry(group_of(&manifest)).or_default().extend(entries);
        }
        let Snapshot { id: snapshot_id, sequence_number, .. } = *snapshot;
        for file in &changes.added {
            groups.entry((file.content != Content::Data, file.spec_id)).or_default().push(Entry {
                status: Status::Added,
                snapshot_id,
                file_sequence_number: Some(sequence_number),
                file: Arc::new(ContentFile { sequence_number, ..ContentFile::clone(file) }),
            });
        }
        Ok(groups)
    }

    /// Returns the groups whose small manifests are merged.
    fn crowded_groups(&self) -> HashSet<Group> {
        let table = &self.table.metadata;
        let mut small = BTreeMap::<Group, usize>::new();
        for manifest in self.manifests.iter().filter(|manifest| is_small(manifest)) {
            *small.entry(group_of(manifest)).or_default() += 1;
        }
        let count_min = table.property(MERGE_COUNT).unwrap_or(SMALL_MANIFESTS_MAX).max(2);
        // The column of an earlier spec may be gone from all schemas, or have a type that we cannot write.
        let can_encode = |id| {
            let types = table.spec(id).and_then(|spec| table.partition_types(spec));
            types.is_ok_and(|types| !types.iter().any(|kind| matches!(kind, Type::Fixed(_))))
                || id == table.default_spec_id
        };
        let is_enabled = table.property(MERGES) != Some(false);
        small.retain(|(_, spec), count| is_enabled && *count >= count_min && can_encode(*spec));
        small.into_keys().collect()
    }
}

fn group_of(manifest: &Manifest) -> Group {
    (manifest.has_deletes, manifest.spec_id)
}

fn is_small(manifest: &Manifest) -> bool {
    manifest.live_files().is_some_and(|count| count < MANIFEST_ENTRIES_MAX as u64 / 2)
}

/// Gives row ids to the data manifests that have none, and returns how many that takes.
fn assign_row_ids(manifests: &mut [Manifest], first: i64) -> i64 {
    let mut count = 0;
    for manifest in manifests.iter_mut().filter(|it| !it.has_deletes && it.first_row_id.is_none()) {
        manifest.first_row_id = Some(first + count);
        count += manifest.live_rows().unwrap_or(0) as i64;
    }
    count
}

/// Returns the updates that make a snapshot the current one.
pub(crate) fn updates(snapshot: Snapshot, table: &Metadata) -> Vec<Update> {
    let main = table.refs.get(MAIN).cloned().unwrap_or_default();
    let reference = Reference { snapshot_id: snapshot.id, ..main };
    vec![Update::AddSnapshot { snapshot }, Update::SetSnapshotRef { ref_name: MAIN, reference }]
}
