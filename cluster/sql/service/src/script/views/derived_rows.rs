//! Writes the rows of a seed that are derived from those of the original view.

use std::sync::Arc;

use arrow::array::RecordBatch;
use futures::TryStreamExt as _;
use object_store::path::Path;
use object_store::{ObjectStoreExt as _, PutPayload};
use rainstorm_core::batch::Batch;
use rainstorm_core::{Error, Result};
use rainstorm_jobs::StatePlace;
use rainstorm_jobs::inheritance::DerivedRows;
use rainstorm_relation::{PartWriter, Snapshot};
use rainstorm_timeline::{Access, Definition, Timeline, Write};

use crate::script::pipelines::Pipelines;

/// The size in memory of the derived rows of one state file.
const FILE_BYTES: usize = 16 << 20;

/// Where derived rows go.
pub(super) struct Target {
    pub(super) pipelines: Arc<Pipelines>,
    pub(super) timeline: Arc<Timeline>,
    /// The relation of the draft.
    pub(super) relation: Arc<Definition>,
    /// What the names of state files begin with.
    pub(super) prefix: Path,
}

impl Target {
    /// Derives rows from those of the original. Returns the state files that have them, if any.
    pub(super) async fn write(
        self,
        derived: DerivedRows,
        original: Snapshot,
    ) -> Result<Vec<StatePlace>> {
        let context = &self.pipelines.node.connectors;
        let (mut stored, mut places) =
            (original.read(&original.relation.schema, context), Vec::new());
        let (mut parts, mut batches) = (PartWriter::new(&self.relation, context), Vec::new());
        loop {
            let rows =
                stored.try_next().await?.map(|rows| derived.derivation.apply(&rows)).transpose()?;
            let is_last = rows.is_none();
            match rows.filter(|rows| rows.num_rows() > 0) {
                Some(rows) if derived.are_of_view() => parts.push(Batch::insert(rows)).await?,
                rows => batches.extend(rows),
            }
            let bytes: usize = batches.iter().map(RecordBatch::get_array_memory_size).sum();
            if bytes >= FILE_BYTES || is_last && !batches.is_empty() {
                let file = PutPayload::from_iter(derived.state_file(std::mem::take(&mut batches))?);
                let (path, size_bytes) = (
                    format!("{}-{}.state", self.prefix, places.len()),
                    file.content_length() as u64,
                );
                let written = self.pipelines.node.files.put(&Path::from(path.as_str()), file).await;
                written.map_err(|error| Error::storage("write the state of a view", error))?;
                places.push(StatePlace::File { path, size_bytes });
            }
            if is_last {
                break;
            }
        }
        let write = Write { parts: parts.finish().await?, ..Write::default() };
        let locks = self.timeline.lock(&[(Arc::clone(&self.relation), Access::Update)]).await?;
        self.timeline.write(self.relation.url(), write, locks).await.map(|_| places)
    }
}
