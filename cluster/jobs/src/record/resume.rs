//! Finds out how to resume a script: the request for a new leader, and the semantics to plan it with.

use std::collections::BTreeMap;
use std::sync::Arc;

use object_store::ObjectStore;
use object_store::path::Path;
use rainstorm_core::semantics::Semantics;
use rainstorm_core::{Epoch, Error, ErrorKind, Result};
use rainstorm_macros::boxed;
use rainstorm_proto::client::{ExecuteRequest, Restore};
use serde::de::IgnoredAny;

use super::store::JobRecords;
use crate::checkpoint::location::{directories_in, steps_of, stores_in};
use crate::checkpoint::manifest::{Head, Manifest};
use crate::checkpoint::store::CheckpointStore;

impl JobRecords {
    /// Returns the id of the active submission and the request that resumes it: from its latest
    /// checkpoints, or from the beginning if it has none of its own. Returns `None` if the name has
    /// no active submission.
    ///
    /// # Errors
    /// `Storage`, or `Restore` if the record or a `head` cannot be read.
    #[boxed]
    pub async fn resume_request(
        &self,
        name: &str,
        writer: &str,
    ) -> Result<Option<(String, ExecuteRequest)>> {
        let record = self.read(name).await?;
        let Some(submission) = record.active_submission().cloned() else { return Ok(None) };
        let finished = record.last_run.unwrap_or_default().finished;
        let mut has_checkpoint = false;
        let steps = steps_of(&*self.files, name).await?;
        for step in directories_in(&*self.files, &steps).await? {
            let number = step.filename().and_then(|number| number.parse::<usize>().ok());
            let store = CheckpointStore::new(Arc::clone(&self.files), step, writer);
            let Some(held) = store.head().await? else { continue };
            check_available(&store, &held.head).await?;
            let Some(latest) = held.head.checkpoints.last() else { continue };
            let is_of = |run: &BTreeMap<usize, u64>| {
                number.is_some_and(|number| run.get(&number) == Some(&latest.epoch))
            };
            has_checkpoint |= !is_of(&finished) && !is_of(&submission.abandoned_checkpoints);
        }
        let request = submission.request;
        let restore = has_checkpoint.then_some(Restore { epoch: 0 });
        let from = if has_checkpoint { String::new() } else { request.from };
        let request = ExecuteRequest { restore, fresh: !has_checkpoint, from, ..request };
        Ok(Some((submission.id, request)))
    }

    /// Returns the semantics of the checkpoints that `restore` selects, one for each job of the
    /// script that has such a checkpoint.
    ///
    /// # Errors
    /// `Storage`. A damaged checkpoint is skipped, because the restore itself reports it.
    #[boxed]
    pub async fn semantics(
        &self,
        name: &str,
        restore: Restore,
        writer: &str,
    ) -> Result<Vec<Semantics>> {
        let steps = steps_of(&*self.files, name).await?;
        Self::semantics_at(&self.files, &steps, restore, writer).await
    }

    /// Returns the manifest of the latest checkpoint of each of a script's jobs.
    ///
    /// # Errors
    /// `Storage`. A damaged checkpoint is skipped, because it cannot be restored.
    #[boxed]
    pub async fn latest_manifests(&self, name: &str, writer: &str) -> Result<Vec<Manifest>> {
        self.manifests(name, Restore { epoch: 0 }, writer).await
    }

    /// Returns the checkpoint store of the job with this number in a script's last run.
    ///
    /// # Errors
    /// `Storage`.
    #[doc(hidden)]
    #[boxed]
    pub async fn checkpoints(
        &self,
        name: &str,
        number: &str,
        writer: &str,
    ) -> Result<CheckpointStore> {
        let directory = steps_of(&*self.files, name).await?.join(number);
        Ok(CheckpointStore::new(Arc::clone(&self.files), directory, writer))
    }

    /// Returns the manifests that `restore` selects, one for each job of the script that has one.
    ///
    /// # Errors
    /// `Storage`. A damaged checkpoint is skipped, because the restore itself reports it.
    #[boxed]
    pub async fn manifests(
        &self,
        name: &str,
        restore: Restore,
        writer: &str,
    ) -> Result<Vec<Manifest>> {
        let steps = steps_of(&*self.files, name).await?;
        Self::manifests_at(&self.files, &steps, restore, writer).await
    }

    /// Returns the same as [`semantics`](Self::semantics) for any `steps` directory.
    ///
    /// # Errors
    /// `Storage`.
    #[boxed]
    pub async fn semantics_at(
        files: &Arc<dyn ObjectStore>,
        steps: &Path,
        restore: Restore,
        writer: &str,
    ) -> Result<Vec<Semantics>> {
        let manifests = Self::manifests_at(files, steps, restore, writer).await?;
        Ok(manifests.iter().map(|manifest| manifest.semantics).collect())
    }

    /// Returns the same as [`manifests`](Self::manifests) for any `steps` directory.
    ///
    /// # Errors
    /// `Storage`.
    #[boxed]
    pub async fn manifests_at(
        files: &Arc<dyn ObjectStore>,
        steps: &Path,
        restore: Restore,
        writer: &str,
    ) -> Result<Vec<Manifest>> {
        let mut found = Vec::new();
        for store in stores_in(files, steps, writer).await? {
            match manifest_in(&store, restore).await {
                Err(Error::Restore { .. }) => {}
                read => found.extend(read?),
            }
        }
        Ok(found)
    }
}

async fn manifest_in(store: &CheckpointStore, restore: Restore) -> Result<Option<Manifest>> {
    let checkpoint = match restore.epoch {
        0 => store.head().await?.and_then(|held| held.head.checkpoints.last().copied()),
        epoch => Some(store.find(Epoch(epoch)).await?),
    };
    let Some(checkpoint) = checkpoint else { return Ok(None) };
    store.manifest(&checkpoint).await.map(Some)
}

/// Fails if the files that a job resumes from are temporarily unavailable. The job itself reports
/// permanent damage.
async fn check_available(store: &CheckpointStore, head: &Head) -> Result<()> {
    let mut errors = vec![store.attempt::<IgnoredAny>(head).await.err()];
    if let Some(latest) = head.checkpoints.last() {
        errors.push(store.manifest(latest).await.err());
    }
    errors.into_iter().flatten().find(|error| error.kind() == ErrorKind::Retry).map_or(Ok(()), Err)
}
