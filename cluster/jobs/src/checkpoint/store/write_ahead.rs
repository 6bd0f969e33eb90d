//! Copies checkpoints that the timeline has committed. It is the write-ahead log of a view's store.

use rainstorm_core::graph::JobGraph;
use rainstorm_core::{Error, Result};
use rainstorm_macros::boxed;

use super::{CheckpointStore, HeldHead, MANIFEST, with_checkpoint};
use crate::checkpoint::manifest::Manifest;
use crate::checkpoint::outline::Outline;
use crate::checkpoint::{Kept, migration};

impl Manifest {
    /// Encodes it for the timeline. The outline of the query is left out if the last checkpoint of
    /// `held` has the same.
    ///
    /// # Errors
    /// `Internal`.
    #[doc(hidden)]
    pub fn to_json(&self, held: &HeldHead) -> Result<String> {
        let query = self.query.clone().filter(|_| !held.has_own_checkpoint());
        serde_json::to_string(&Self { query, ..self.clone() })
            .map_err(|error| Error::Internal(format!("encode a manifest: {error}")))
    }

    /// Returns the checkpoint with this number and the same state, for a graph whose sources and sinks
    /// are other implementations of the same tables. Its output must have been published.
    #[doc(hidden)]
    #[must_use]
    pub fn continued_by(mut self, graph: &JobGraph, number: u64) -> Self {
        self.checkpoint.epoch = number;
        self.sinks.clear();
        Self { query: Some(Outline::of(graph).into()), ..self }
    }

    /// Decodes the result of [`to_json`](Self::to_json).
    ///
    /// # Errors
    /// `Restore` if it is malformed or of a newer format.
    #[doc(hidden)]
    pub fn from_json(json: &str) -> Result<Self> {
        let manifest = MANIFEST.with_field("format").decode(json.as_bytes());
        manifest.map(migration::upgrade).map_err(|it| Error::restore("a view's checkpoint", it))
    }
}

impl HeldHead {
    /// Returns whether it names a checkpoint of its own generation.
    #[doc(hidden)]
    #[must_use]
    pub fn has_own_checkpoint(&self) -> bool {
        self.head.checkpoints.last().is_some_and(|last| last.generation == self.head.generation)
    }
}

impl CheckpointStore {
    /// Stores a checkpoint that the timeline has committed. `head` never goes back, although a former
    /// leader may still copy an earlier checkpoint.
    ///
    /// # Errors
    /// As [`commit`](Self::commit).
    #[doc(hidden)]
    #[boxed]
    pub async fn copy_in(
        &self,
        current: &HeldHead,
        manifest: &Manifest,
        kept: Kept,
    ) -> Result<HeldHead> {
        self.write_manifest(manifest).await?;
        let named = |current: &HeldHead| {
            let is_later = manifest.checkpoint.epoch > current.head.last_epoch;
            is_later.then(|| with_checkpoint(current, manifest.checkpoint, kept))
        };
        self.update(current, named).await
    }

    /// Copies the timeline's last checkpoint unless the store has it, before the job is resumed or
    /// adopted.
    ///
    /// # Errors
    /// `Restore` if `head` is missing or a manifest is unreadable; otherwise as
    /// [`commit`](Self::commit).
    #[doc(hidden)]
    #[boxed]
    pub async fn catch_up(&self, json: &str) -> Result<()> {
        let missing = || Error::restore("a view", format!("/{} is missing", self.head_path()));
        let (held, mut manifest) =
            (self.head().await?.ok_or_else(missing)?, Manifest::from_json(json)?);
        if manifest.checkpoint.epoch <= held.head.last_epoch {
            return Ok(());
        }
        if let Some(last) = held.head.checkpoints.last().filter(|_| manifest.query.is_none()) {
            manifest.query = self.manifest(last).await?.query;
        }
        self.copy_in(&held, &manifest, Kept::Shortly).await.map(drop)
    }
}
