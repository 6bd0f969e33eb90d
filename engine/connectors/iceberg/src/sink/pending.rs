//! What a sink keeps in the job's checkpoint store.
//!
//! ```text
//! outbox/SINK/schema/columns                the field ids of the sink's columns
//! outbox/SINK/OWNER/GENERATION.CHECKPOINT   segments that wait for the commit interval
//! outbox/SINK/OWNER/table                   the table of the first commit, and its time
//! outbox/SINK/OWNER/committed               exists once the table is known to have a commit
//! ```

use std::sync::Arc;

use futures::TryStreamExt as _;
use object_store::path::Path;
use object_store::{ObjectStore, ObjectStoreExt as _};
use rainstorm_core::connector::outbox::Staging;
use rainstorm_core::time::TimestampMs;
use rainstorm_core::{Error, Result};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use crate::commit::progress::CheckpointId;
use crate::commit::segment::Segment;
use crate::spec::schema::Field;
use crate::stored;
use crate::write::names::Owner;

const FIRST_COMMIT: &str = "table";
const COMMITTED: &str = "committed";
const BINDING: &str = "columns";

/// The columns of a sink, with the ids of their fields in one table.
#[derive(Debug, PartialEq, Serialize, Deserialize)]
pub(super) struct Binding {
    pub(super) table_uuid: String,
    pub(super) columns: Vec<Field>,
}

#[derive(Debug, Clone, Serialize, Deserialize)]
pub(super) struct FirstCommit {
    pub(super) table_uuid: String,
    pub(super) time_ms: TimestampMs,
}

pub(super) struct Pending {
    store: Arc<dyn ObjectStore>,
    directory: Path,
}

fn name_of((generation, number): CheckpointId) -> String {
    format!("{generation}.{number}")
}

impl Pending {
    /// A job without a checkpoint store commits once, and keeps nothing.
    pub(super) fn new(staging: Option<&Staging>, owner: &Owner) -> Self {
        Self::in_folder(staging, &owner.0)
    }

    /// Returns the folder of the [`Binding`]. The master needs that before it knows the run.
    pub(super) fn of_schema(staging: Option<&Staging>) -> Self {
        Self::in_folder(staging, "schema")
    }

    fn in_folder(staging: Option<&Staging>, name: &str) -> Self {
        let (store, directory) = match staging {
            Some(staging) => staging.folder(name),
            None => (Arc::new(object_store::memory::InMemory::new()) as _, Path::default()),
        };
        Self { store, directory }
    }

    /// Lists the checkpoints whose segments are kept.
    pub(super) async fn list(&self) -> Result<Vec<CheckpointId>> {
        let listed: Result<Vec<_>, _> = self.store.list(Some(&self.directory)).try_collect().await;
        let listed =
            listed.map_err(|error| Error::storage(format!("list /{}", self.directory), error))?;
        let names = listed.iter().filter_map(|file| file.location.filename()?.split_once('.'));
        Ok(names
            .filter_map(|(generation, number)| generation.parse().ok().zip(number.parse().ok()))
            .collect())
    }

    pub(super) async fn keep(&self, checkpoint: CheckpointId, segments: &[Segment]) -> Result<()> {
        self.write(&name_of(checkpoint), stored::encode(&segments)).await
    }

    /// Returns the segments of a checkpoint, or none if another committer has committed them meanwhile.
    pub(super) async fn segments(&self, checkpoint: CheckpointId) -> Result<Vec<Segment>> {
        Ok(self.read(&name_of(checkpoint)).await?.unwrap_or_default())
    }

    pub(super) async fn remove(&self, checkpoint: CheckpointId) -> Result<()> {
        let path = self.directory.clone().join(name_of(checkpoint));
        match self.store.delete(&path).await {
            Ok(()) | Err(object_store::Error::NotFound { .. }) => Ok(()),
            Err(error) => Err(Error::storage(format!("delete /{path}"), error)),
        }
    }

    /// Returns the first commit that the sink has attempted, which is `this` if there was none.
    pub(super) async fn first_commit(&self, this: FirstCommit) -> Result<FirstCommit> {
        match self.read(FIRST_COMMIT).await? {
            Some(first) => Ok(first),
            None => self.write(FIRST_COMMIT, stored::encode(&this)).await.map(|()| this),
        }
    }

    pub(super) async fn has_committed(&self) -> Result<bool> {
        Ok(self.read(COMMITTED).await?.unwrap_or(false))
    }

    pub(super) async fn note_committed(&self) -> Result<()> {
        self.write(COMMITTED, stored::encode(&true)).await
    }

    pub(super) async fn binding(&self) -> Result<Option<Binding>> {
        self.read(BINDING).await
    }

    pub(super) async fn keep_binding(&self, binding: &Binding) -> Result<()> {
        self.write(BINDING, stored::encode(binding)).await
    }

    async fn read<T: DeserializeOwned>(&self, name: &str) -> Result<Option<T>> {
        let path = self.directory.clone().join(name);
        match async { self.store.get(&path).await?.bytes().await }.await {
            Ok(json) => stored::decode(&format!("/{path}"), json).map(Some),
            Err(object_store::Error::NotFound { .. }) => Ok(None),
            Err(error) => Err(Error::storage(format!("read /{path}"), error)),
        }
    }

    async fn write(&self, name: &str, json: String) -> Result<()> {
        let path = self.directory.clone().join(name);
        let written = self.store.put(&path, json.into()).await;
        written.map(drop).map_err(|error| Error::storage(format!("write /{path}"), error))
    }
}
