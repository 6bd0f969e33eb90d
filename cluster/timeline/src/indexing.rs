//! Gives the large files of relations their runs in the background, and deletes the needless runs.

use std::collections::BTreeSet;
use std::sync::Arc;

use futures::StreamExt as _;
use rainstorm_core::Result;
use rainstorm_core::connector::timeline::{DIRECTORY, Definition};
use rainstorm_macros::boxed;
use rainstorm_relation::{Snapshot, StoredTable};

use crate::timeline::Timeline;

/// A table whose files are larger has runs for its key, even if nobody has read them yet.
const LARGE_BYTES: u64 = 16 << 20;
/// The rows in memory are assumed to be this many times larger than the files.
const COMPRESSION: u64 = 4;
/// The memory of a cached row beyond its values, with one index.
pub(crate) const ROW_BYTES: usize = 48;

impl Timeline {
    /// Stores the runs of these indexes of a relation, and deletes those of its other indexes, apart from
    /// those `of_views`. Writes continue meanwhile.
    ///
    /// # Errors
    /// `Storage`, `ProcessMemory`. The first query that needs a missing run builds it.
    #[boxed]
    pub async fn set_indexes(
        self: &Arc<Self>,
        relation: &Arc<Definition>,
        indexes: &[Vec<usize>],
        of_views: &[Vec<usize>],
    ) -> Result<()> {
        self.load(relation).await?;
        let snapshot = self.latest(relation.url())?;
        if snapshot.relation.schema != relation.schema {
            return Ok(());
        }
        self.indexes.sweep(&snapshot, Some(&[indexes, of_views].concat())).await?;
        self.build_runs(&snapshot, indexes.to_vec()).await
    }

    /// Returns the size of the stored runs of an index.
    ///
    /// # Errors
    /// `Storage`.
    #[boxed]
    pub async fn index_bytes(&self, relation: &Definition, columns: &[usize]) -> Result<u64> {
        self.indexes.stored_bytes(relation, columns).await
    }

    /// Estimates that size for an index that has no runs yet.
    ///
    /// # Errors
    /// `Storage`.
    #[boxed]
    pub async fn estimated_index_bytes(&self, rows: &Snapshot, columns: &[usize]) -> Result<u64> {
        Box::pin(self.indexes.estimated_bytes(rows, columns)).await
    }

    /// Estimates that size for views that read the columns with these names.
    ///
    /// # Errors
    /// `Storage`.
    #[doc(hidden)]
    #[boxed]
    pub async fn estimated_view_index_bytes(
        &self,
        rows: &Snapshot,
        columns: &[usize],
        names: &BTreeSet<String>,
    ) -> Result<u64> {
        self.indexes.estimated_bytes_for(rows, columns, Some(names)).await
    }

    /// Builds the runs of the files that a compaction has left, before readers get these files.
    pub(crate) async fn index_new_files(&self, relation: &Arc<Definition>) -> Result<()> {
        let (latest, used) = (self.latest(relation.url())?, self.indexes.in_use(relation));
        if used.is_empty() && !self.needs_key_runs(&latest) {
            return Ok(());
        }
        let files = Arc::new(StoredTable::new(relation, &self.context).files().await?);
        self.build_runs(&Snapshot { files, ..latest }, used).await
    }

    async fn build_runs(&self, snapshot: &Snapshot, mut indexes: Vec<Vec<usize>>) -> Result<()> {
        indexes.extend(self.needs_key_runs(snapshot).then(|| snapshot.relation.key.clone()));
        for columns in indexes {
            Box::pin(self.indexes.build(snapshot, &columns)).await?;
        }
        Ok(())
    }

    /// Returns whether a lookup by key should not wait until the keyed store has loaded a relation. A view
    /// is flushed in bulk, so it gets runs unasked only if it will not fit there.
    fn needs_key_runs(&self, snapshot: &Snapshot) -> bool {
        let (relation, bytes) = (&snapshot.relation, snapshot.files.bytes());
        let cached_bytes = COMPRESSION * bytes + snapshot.estimated_rows() * ROW_BYTES as u64;
        let mut types =
            relation.key.iter().map(|column| relation.schema.field(*column).data_type());
        let is_large = cached_bytes > self.keyed.budget.limit_bytes() as u64
            || bytes > LARGE_BYTES && !self.is_view(relation.url());
        is_large && !relation.key.is_empty() && types.all(|it| !it.is_nested())
    }

    /// Deletes the runs of the relations whose directories are gone. A build may have finished after its
    /// relation was dropped.
    pub(crate) async fn remove_orphaned_runs(&self) -> Result<()> {
        for name in self.indexes.stored_relations().await? {
            let url = format!("{DIRECTORY}/{name}");
            let (store, path) = self.context.storage.resolve(&url)?;
            if store.list(Some(&path)).next().await.is_none() {
                self.indexes.remove(&url).await?;
            }
        }
        Ok(())
    }
}
