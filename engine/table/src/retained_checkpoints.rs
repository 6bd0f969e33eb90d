//! The checkpoints to which each job that writes a table can be restored.
//!
//! They are stored with the table, so that they also bind other sessions and outlive their jobs:
//!
//! ```text
//! _commits/_horizons/<sink>-<job>    {"version": 1, "job": …, "sink": …, "checkpoints": [2, 8, 9]}
//! ```
//!
//! A job stores its record before the first commit that a restore could undo. The record may be
//! out of date, so every checkpoint after the last one in it counts as retained.

use std::collections::{BTreeMap, BTreeSet};

use futures::{StreamExt as _, TryStreamExt as _};
use object_store::ObjectStoreExt as _;
use object_store::path::Path;
use rainstorm_base::format::Format;
use rainstorm_core::connector::maintenance::RetainedCheckpoints;
use rainstorm_core::{Error, OperatorId, Result};
use rainstorm_macros::boxed;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use serde_json::json;

use super::commit::packs::FOLDER;
use super::commit::record::Author;
use super::table_root::TableRoot;
use crate::write::writer::join;

const FORMAT: Format = Format::new("table record", 1);
/// How many records are read at once.
const READS_AT_ONCE: usize = 8;

#[derive(Serialize, Deserialize)]
struct Record {
    job: String,
    sink: String,
    checkpoints: BTreeSet<u64>,
}

/// Says which restores undo a commit. Commits of one group are undone together or not at all.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub(super) enum RollbackGroup {
    /// No restore undoes the commit.
    Settled,
    /// The commit is undone if its job is restored to checkpoint `after` or an earlier one.
    Undoable {
        /// Identifies the job and its sink among the [`WriterCheckpoints`].
        writer: usize,
        after: u64,
    },
}

/// The retained checkpoints of all writers of a table.
#[derive(Debug, Default)]
pub struct WriterCheckpoints {
    /// By job and sink: a number for the writer, and its checkpoints.
    writers: BTreeMap<String, BTreeMap<String, (usize, BTreeSet<u64>)>>,
}

impl WriterCheckpoints {
    /// Reads the records. They cover the commits that were read before this call.
    #[boxed]
    pub async fn read(root: &TableRoot) -> Result<Self> {
        let mut all = Self::default();
        for (number, (_, record)) in
            read_records(root, &folder(root)?).await?.into_iter().enumerate()
        {
            let Record { job, sink, checkpoints } = record;
            all.writers.entry(job).or_default().insert(sink, (number, checkpoints));
        }
        Ok(all)
    }

    /// Stores the retained checkpoints of a job's sink, or deletes its record if there are none.
    #[boxed]
    pub async fn record(
        root: &TableRoot,
        sink: OperatorId,
        retained: &RetainedCheckpoints,
    ) -> Result<()> {
        let path = folder(root)?.join(format!("{sink}-{}", retained.job));
        if retained.checkpoints.is_empty() {
            return root.delete(vec![path]).await;
        }
        let checkpoints = retained.checkpoints.iter().map(|epoch| epoch.0).collect();
        let (job, sink) = (retained.job.as_str().to_owned(), sink.to_string());
        write_record(root, &path, &Record { job, sink, checkpoints }).await
    }

    /// Returns the checkpoints of a job's sink, if it has stored any.
    pub fn checkpoints(&self, job: &str, sink: &str) -> Option<&BTreeSet<u64>> {
        Some(&self.writers.get(job)?.get(sink)?.1)
    }

    /// Returns whether the author's job has stored a record. Release 0.1.0 stored none.
    pub(super) fn knows(&self, author: &Author) -> bool {
        self.checkpoints(&author.job, &author.sink).is_some()
    }

    /// Returns the group of an author's commit.
    pub(super) fn rollback_group(&self, author: Option<&Author>) -> RollbackGroup {
        let undoable = author.and_then(|author| {
            let (writer, checkpoints) = self.writers.get(&author.job)?.get(&author.sink)?;
            let after = if author.epoch > *checkpoints.last()? {
                author.epoch - 1
            } else {
                *checkpoints.range(..author.epoch).next_back()?
            };
            Some(RollbackGroup::Undoable { writer: *writer, after })
        });
        undoable.unwrap_or(RollbackGroup::Settled)
    }
}

fn folder(root: &TableRoot) -> Result<Path> {
    join(&root.path, &format!("{FOLDER}/_horizons"))
}

/// Writes a JSON object with its version.
pub(super) async fn write_record(
    root: &TableRoot,
    path: &Path,
    record: &(impl Serialize + Sync),
) -> Result<()> {
    let mut json = json!(record);
    json["version"] = FORMAT.version().into();
    let put = root.store.put(path, json.to_string().into()).await;
    put.map(drop).map_err(|error| Error::storage(format!("write '{}'", root.display(path)), error))
}

/// Reads the records in a folder, except those that are deleted meanwhile.
pub(super) async fn read_records<T: DeserializeOwned + Send>(
    root: &TableRoot,
    folder: &Path,
) -> Result<Vec<(Path, T)>> {
    let files = root.list(folder).await?.into_values();
    let reads: Vec<_> = files.map(|file| read_record(root, file.location)).collect();
    let found: Vec<_> = futures::stream::iter(reads).buffered(READS_AT_ONCE).try_collect().await?;
    Ok(found.into_iter().flatten().collect())
}

async fn read_record<T: DeserializeOwned>(
    root: &TableRoot,
    path: Path,
) -> Result<Option<(Path, T)>> {
    let Some(bytes) = root.get(&path).await? else { return Ok(None) };
    let name = format!("the record '{}'", root.display(&path));
    let record = FORMAT.decode(&bytes).map_err(|error| Error::unreadable(name, error))?;
    Ok(Some((path, record)))
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use futures::TryStreamExt;
    use object_store::ObjectStore;
    use object_store::memory::InMemory;
    use rainstorm_core::storage::Storage;
    use rainstorm_core::{Epoch, JobId};

    use super::*;

    #[tokio::test]
    async fn commits_between_two_checkpoints_share_a_rollback_group() {
        let store: Arc<dyn ObjectStore> = Arc::new(InMemory::new());
        let storage = Storage::new([("sdfs".to_owned(), Arc::clone(&store))]);
        let root = TableRoot::resolve("sdfs:///t", &storage).unwrap();
        let (sink, job) = (OperatorId(1), JobId::new("j"));
        let mut retained = RetainedCheckpoints { job, checkpoints: [2, 5, 6].map(Epoch).into() };
        WriterCheckpoints::record(&root, sink, &retained).await.unwrap();
        let author =
            |epoch| Author { job: "j".into(), sink: sink.to_string(), generation: 1, epoch };
        let writers = WriterCheckpoints::read(&root).await.unwrap();
        let after = |epoch| match writers.rollback_group(Some(&author(epoch))) {
            RollbackGroup::Settled => 0,
            RollbackGroup::Undoable { after, .. } => after,
        };
        assert_eq!((1..=8).map(after).collect::<Vec<_>>(), [0, 0, 2, 2, 2, 5, 6, 7]);

        retained.checkpoints.clear();
        WriterCheckpoints::record(&root, sink, &retained).await.unwrap();
        assert_eq!(
            WriterCheckpoints::read(&root).await.unwrap().rollback_group(Some(&author(8))),
            RollbackGroup::Settled
        );
        let objects: Vec<_> = store.list(None).try_collect().await.unwrap();
        assert!(objects.iter().all(|object| object.location.as_ref().starts_with("t/_")));
    }
}
