//! The directory in which the chunks of one sink wait.
//!
//! ```text
//! outbox/SINK/GENERATION-ATTEMPT-BARRIER-WRITER-INDEX.chunk
//! outbox/SINK/delayed     the name of a chunk whose publication is taking long
//! ```

use std::sync::Arc;

use bytes::Bytes;
use futures::{StreamExt as _, TryStreamExt as _};
use object_store::path::Path;
use object_store::{ObjectStore, ObjectStoreExt as _};
use rainstorm_macros::boxed;

use super::definition::Outbox;
use super::ledger::Checkpoint;
use super::staged::{Staged, stamp_of};
use crate::connector::Committable;
use crate::storage::Storage;
use crate::{Attempt, Epoch, Error, OperatorId, Result};

const DELAYED: &str = "delayed";

/// The staged chunks of one sink. Cheap to clone.
#[derive(Debug, Clone)]
pub struct Staging {
    store: Arc<dyn ObjectStore>,
    directory: Path,
}

impl Staging {
    /// Returns the directory of an outbox, beside that of its job's state.
    ///
    /// # Errors
    /// `Invalid` if the job has no checkpoint store.
    pub fn of(outbox: &Outbox) -> Result<Self> {
        Self::find(&outbox.context.storage, outbox.sink).ok_or_else(|| {
            outbox.refusal("exactly-once delivery needs a job that takes checkpoints")
        })
    }

    /// Returns the directory of a sink, which may have had an outbox only in an earlier generation.
    /// Returns `None` if the job has no checkpoint store.
    #[must_use]
    pub fn find(storage: &Storage, sink: OperatorId) -> Option<Self> {
        let (store, state) = storage.state_directory()?;
        let directory = state.parent().unwrap_or_default().join("outbox");
        Some(Self { store: Arc::clone(store), directory: directory.join(sink.to_string()) })
    }

    /// Returns whether the committables of a checkpoint have been published and swept.
    ///
    /// # Errors
    /// `Storage`, or `Restore` if a committable is malformed.
    #[boxed]
    pub async fn is_published(&self, committables: &[Committable]) -> Result<bool> {
        let Some(first) = committables.first() else { return Ok(true) };
        Ok(!self.exists(&Staged::decode(first)?.file_name(0)).await?)
    }

    /// Checks a commit of a sink that has no outbox. It has committables only if its guarantee was
    /// changed while the job was stopped. `table` is the name of the sink's table.
    ///
    /// # Errors
    /// `Restore` if their rows have not all been published; `Storage`.
    #[boxed]
    pub async fn require_published(
        storage: &Storage,
        (sink, table): (OperatorId, &str),
        epoch: Epoch,
        committables: &[Committable],
    ) -> Result<()> {
        let Some(staging) = Self::find(storage, sink) else { return Ok(()) };
        if staging.is_published(committables).await? {
            return Ok(());
        }
        let reason = format!(
            "its rows for table '{table}' are not completely published. Restore the job with \
             exactly-once delivery first, and change the guarantee afterwards"
        );
        Err(Error::Restore { what: format!("checkpoint {epoch}"), reason })
    }

    /// Tells the writers that the publication of these committables is taking long, so that they
    /// observe their bound until it is complete.
    ///
    /// A writer cannot simply wait while it has unpublished chunks: after a failed checkpoint only
    /// its next barrier gets them published.
    ///
    /// # Errors
    /// `Storage`, or `Restore` if a committable is malformed.
    #[boxed]
    pub async fn mark_delayed(&self, committables: &[Committable]) -> Result<()> {
        let Some(first) = committables.first() else { return Ok(()) };
        self.write(DELAYED, Staged::decode(first)?.file_name(0).into()).await
    }

    /// Returns whether a publication that was marked is still incomplete. The mark names a chunk,
    /// so a mark that a deposed master writes late has no effect.
    pub(super) async fn is_delayed(&self) -> Result<bool> {
        let Some(name) = self.read(DELAYED).await? else { return Ok(false) };
        self.exists(&String::from_utf8_lossy(&name)).await
    }

    /// Deletes the chunks of a checkpoint that is published, those of earlier checkpoints, and
    /// those that earlier attempts left behind.
    ///
    /// # Errors
    /// `Storage`. The next call deletes the remaining files.
    #[boxed]
    pub async fn sweep(&self, published: Checkpoint, attempt: Attempt) -> Result<()> {
        let end = [published.generation.0, attempt.0.into(), published.epoch.0];
        let failed = |error| Error::storage(format!("clean up {}", self.directory), error);
        let listed = self.store.list(Some(&self.directory)).map_ok(|file| file.location);
        let mut paths: Vec<_> = listed.try_collect().await.map_err(failed)?;
        paths.retain(|path| {
            let name = path.filename().unwrap_or_default();
            name == DELAYED || stamp_of(name).is_some_and(|stamp| stamp < end)
        });
        let mut deleted = self.store.delete_stream(futures::stream::iter(paths).map(Ok).boxed());
        while let Some(result) = deleted.next().await {
            match result {
                Ok(_) | Err(object_store::Error::NotFound { .. }) => {}
                Err(error) => return Err(failed(error)),
            }
        }
        Ok(())
    }

    /// Returns the store, and a folder for other files of the sink. No sweep deletes those whose names
    /// begin with a letter.
    #[doc(hidden)]
    #[must_use]
    pub fn folder(&self, name: &str) -> (Arc<dyn ObjectStore>, Path) {
        (Arc::clone(&self.store), self.path(name))
    }

    pub(super) fn path(&self, name: &str) -> Path {
        self.directory.clone().join(name)
    }

    pub(super) async fn write(&self, name: &str, file: Bytes) -> Result<()> {
        let path = self.path(name);
        let written = self.store.put(&path, file.into()).await;
        written.map(drop).map_err(|error| Error::storage(format!("write {path}"), error))
    }

    pub(super) async fn read(&self, name: &str) -> Result<Option<Bytes>> {
        let path = self.path(name);
        found(&path, async { self.store.get(&path).await?.bytes().await }.await)
    }

    pub(super) async fn exists(&self, name: &str) -> Result<bool> {
        let path = self.path(name);
        Ok(found(&path, self.store.head(&path).await)?.is_some())
    }
}

fn found<T>(path: &Path, result: object_store::Result<T>) -> Result<Option<T>> {
    match result {
        Ok(value) => Ok(Some(value)),
        Err(object_store::Error::NotFound { .. }) => Ok(None),
        Err(error) => Err(Error::storage(format!("read {path}"), error)),
    }
}
