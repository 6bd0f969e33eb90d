//! Stores a job's checkpoints in an object store.
//!
//! State files and manifests are immutable and written first. A checkpoint commits when a
//! conditional write of `head` names it.
//!
//! ```text
//! jobs/<name>/head                                          Head, JSON
//! jobs/<name>/manifests/<generation>-<attempt>-<epoch>.json Manifest, JSON
//! jobs/<name>/attempts/<generation>-<attempt>-<epoch>-…     attempt record, JSON
//! jobs/<name>/state/<generation>-<attempt>-<epoch>-…        state files, written by workers
//! ```

mod garbage;
mod write_ahead;

use std::sync::Arc;

use object_store::path::Path;
use object_store::{ObjectStore, ObjectStoreExt as _, PutMode, PutOptions, UpdateVersion};
use rainstorm_base::format::Format;
use rainstorm_base::ids::unique_id;
use rainstorm_base::timeline::timeline_start;
use rainstorm_core::{Attempt, Epoch, Error, Result};
use rainstorm_macros::boxed;
use serde::Serialize;
use serde::de::DeserializeOwned;

use super::migration;
use super::{Kept, RestorePoint};
use crate::checkpoint::manifest::{
    ATTEMPT_FORMAT, CheckpointRef, FORMAT, HEAD_FORMAT, Head, Manifest,
};
use crate::json;

const HEAD: Format = Format::new("head", HEAD_FORMAT as u32);
const ATTEMPT: Format = Format::new("attempt", ATTEMPT_FORMAT as u32);
const MANIFEST: Format = Format::new("manifest", FORMAT as u32);

/// How many checkpoints are retained, apart from savepoints.
const CHECKPOINTS_KEPT: usize = 3;

/// How many times a conditional write is attempted if its outcome is unknown.
const WRITE_ATTEMPTS_MAX: usize = 4;

/// The checkpoint store of one job. Cheap to clone.
#[derive(Debug, Clone)]
pub struct CheckpointStore {
    store: Arc<dyn ObjectStore>,
    directory: Path,
    writer: Arc<str>,
}

/// A `head` as this process last read or wrote it, with the version needed to replace it by
/// compare-and-swap.
#[derive(Debug, Clone)]
pub struct HeldHead {
    /// The contents.
    pub head: Head,
    version: UpdateVersion,
    /// Whether the generation started from the beginning. Its first checkpoint then replaces those
    /// of earlier generations.
    pub anew: bool,
}

impl CheckpointStore {
    /// Creates the store of a job whose objects are under `directory`. `writer` names this process
    /// in the heads that it writes.
    #[must_use]
    pub fn new(store: Arc<dyn ObjectStore>, directory: Path, writer: &str) -> Self {
        Self { store, directory, writer: writer.into() }
    }

    /// Returns the directory under which workers write state files.
    #[must_use]
    pub fn state_directory(&self) -> Path {
        self.directory.clone().join("state")
    }

    /// Reads `head`. Returns `None` if the job has never been started.
    ///
    /// # Errors
    /// `Storage`, or `Restore` if it is malformed or of a newer format.
    #[boxed]
    pub async fn head(&self) -> Result<Option<HeldHead>> {
        let path = self.head_path();
        let Some((head, version)) = json::read(&*self.store, &path, HEAD).await? else {
            return Ok(None);
        };
        Ok(Some(HeldHead { head, version, anew: false }))
    }

    /// Finds a retained checkpoint or savepoint by its number.
    ///
    /// # Errors
    /// `Restore`, which lists the retained checkpoints; `Storage`.
    pub async fn find(&self, epoch: Epoch) -> Result<CheckpointRef> {
        find(epoch.0, self.head().await?.as_ref().map(|held| &held.head))
    }

    /// Claims the next generation of the job, which fences all older ones. Returns the checkpoint
    /// to start from, provided that `fits` accepts it.
    ///
    /// Without `restore`, the job starts from the beginning, and its earlier checkpoints become
    /// garbage once it commits a new one. Checkpoints after the restored one become garbage at
    /// once, because their output is rolled back.
    ///
    /// # Errors
    /// `Restore` if the checkpoint is not retained or unreadable; the error of `fits`; `Invalid` if
    /// another claim came first; `Storage`. A refused claim changes nothing.
    pub async fn claim(
        &self,
        leader_epoch: u64,
        restore: Option<RestorePoint>,
        fits: impl FnOnce(&Head, &Manifest) -> Result<()>,
    ) -> Result<(HeldHead, Option<Manifest>)> {
        let current = self.head().await?;
        // A head without an attempt may come from a release that did not number its leaders by Raft
        // term.
        if current
            .as_ref()
            .is_some_and(|it| it.head.attempt.is_some() && it.head.leader_epoch > leader_epoch)
        {
            return Err(superseded(current.as_ref()));
        }
        let from = match (restore, &current) {
            (None, _) | (Some(RestorePoint::Latest), None) => None,
            (Some(RestorePoint::Latest), Some(current)) => current.head.checkpoints.last().copied(),
            (Some(RestorePoint::Epoch(epoch)), current) => {
                Some(find(epoch.0, current.as_ref().map(|current| &current.head))?)
            }
        };
        let manifest = match &from {
            Some(checkpoint) => Some(self.manifest(checkpoint).await?),
            None => None,
        };
        if let (Some(current), Some(manifest)) = (&current, &manifest) {
            fits(&current.head, manifest)?;
        }
        let mut head = current.as_ref().map_or_else(
            || Head {
                format: HEAD_FORMAT,
                generation: 0,
                leader_epoch,
                last_epoch: 0,
                checkpoints: vec![],
                savepoints: vec![],
                taken_back: [].into(),
                request_id: String::new(),
                line: new_lineage_id(),
                attempt: None,
            },
            |current| current.head.clone(),
        );
        // Tables outside of SDFS may know generations that a recovery of the masters has forgotten.
        head.generation = head.generation.max(timeline_start(leader_epoch)) + 1;
        head.leader_epoch = leader_epoch;
        if let Some(from) = from {
            head.go_back_to(from);
        }
        let current = self.replace(current.as_ref(), head).await?;
        Ok((HeldHead { anew: from.is_none(), ..current }, manifest))
    }

    /// Claims the job and discards its checkpoints. Does nothing if it has none.
    ///
    /// # Errors
    /// `Storage`.
    #[boxed]
    pub async fn forget(&self, leader_epoch: u64) -> Result<()> {
        let Some(current) = self.head().await? else { return Ok(()) };
        if current.head.checkpoints.is_empty() {
            return Ok(());
        }
        let mut head = current.head.clone();
        head.generation += 1;
        head.leader_epoch = leader_epoch;
        head.checkpoints.clear();
        self.replace(Some(&current), head).await.map(drop)
    }

    /// Fences the leader that holds `head`, and lets a leader of any term claim the job.
    pub(super) async fn reset_term(&self) -> Result<()> {
        while let Some(held) = self.head().await?.filter(|held| held.head.leader_epoch > 0) {
            match self.replace(Some(&held), Head { leader_epoch: 0, ..held.head.clone() }).await {
                // With `Invalid`, that leader committed a checkpoint first.
                Ok(_) | Err(Error::Invalid(_)) => {}
                Err(error) => return Err(error),
            }
        }
        Ok(())
    }

    /// Commits a checkpoint whose manifest has been written, by naming it in `head`. This succeeds
    /// if the caller still owns `head`, and is idempotent. Checkpoints beyond the retained number
    /// are dropped, oldest first.
    ///
    /// # Errors
    /// `Invalid` if the job was taken over, or `Storage`. The checkpoint is then not committed,
    /// unless the outcome is still unknown after several attempts. Repeating the commit resolves
    /// that case, as does the next claim.
    #[boxed]
    pub async fn commit(
        &self,
        current: &HeldHead,
        checkpoint: CheckpointRef,
        kept: Kept,
    ) -> Result<HeldHead> {
        let named = |current: &HeldHead| {
            let is_new = !current.head.checkpoints.contains(&checkpoint);
            is_new.then(|| with_checkpoint(current, checkpoint, kept))
        };
        self.update(current, named).await
    }

    /// Records an attempt before it is deployed, and names it in `head`. A master that no longer
    /// owns the job therefore deploys nothing.
    ///
    /// # Errors
    /// As [`commit`](Self::commit).
    pub async fn claim_attempt(
        &self,
        current: &HeldHead,
        attempt: Attempt,
        description: &impl Serialize,
    ) -> Result<HeldHead> {
        let Head { generation, last_epoch, leader_epoch, .. } = current.head;
        let name = format!("{generation}-{attempt}-{}-{leader_epoch}.json", last_epoch + 1);
        json::write(&*self.store, &self.attempt_path(&name), description).await?;
        let named =
            |current: &HeldHead| Some(Head { attempt: Some(name.clone()), ..current.head.clone() });
        self.update(current, named).await
    }

    /// Reads the record of the attempt that `head` names.
    ///
    /// # Errors
    /// `Storage`, or `Restore` if it is malformed or of a newer format.
    pub async fn attempt<T: DeserializeOwned>(&self, head: &Head) -> Result<Option<T>> {
        let Some(name) = &head.attempt else { return Ok(None) };
        let found = json::read(&*self.store, &self.attempt_path(name), ATTEMPT).await?;
        Ok(found.map(|(description, _)| description))
    }

    /// Takes over the generation and attempt that `seen` names, which fences the previous leader.
    /// Returns `None` if they are no longer the newest.
    ///
    /// # Errors
    /// As [`claim`](Self::claim).
    #[boxed]
    pub async fn adopt(&self, seen: &Head, leader_epoch: u64) -> Result<Option<HeldHead>> {
        let is_the_same = |current: &HeldHead| {
            (current.head.generation, &current.head.attempt) == (seen.generation, &seen.attempt)
        };
        let Some(current) = self.head().await?.filter(is_the_same) else { return Ok(None) };
        let head = Head { leader_epoch, ..current.head.clone() };
        self.replace(Some(&current), head).await.map(Some)
    }

    /// Updates `head` by compare-and-swap, retrying while this generation and leader own it.
    /// `change` returns `None` if there is nothing left to do.
    async fn update(
        &self,
        current: &HeldHead,
        change: impl Fn(&HeldHead) -> Option<Head>,
    ) -> Result<HeldHead> {
        let owner = |held: &HeldHead| (held.head.generation, held.head.leader_epoch);
        let is_fresh = current.anew;
        let mut current = current.clone();
        while let Some(head) = change(&current) {
            let error = match self.replace(Some(&current), head).await {
                Ok(held) => return Ok(HeldHead { anew: is_fresh, ..held }),
                Err(error) => error,
            };
            let Some(found) = self.head().await.ok().flatten() else { return Err(error) };
            if owner(&found) != owner(&current) || same(Some(&found), Some(&current)) {
                return Err(error);
            }
            // A write of unknown outcome was applied, or a savepoint was removed concurrently.
            current = HeldHead { anew: is_fresh, ..found };
        }
        Ok(current)
    }

    /// Removes the savepoint whose manifest has this file name, and deletes the files that only it
    /// referenced. Returns whether it existed.
    ///
    /// # Errors
    /// `Storage`.
    #[boxed]
    pub async fn remove_savepoint(&self, file_name: &str) -> Result<bool> {
        let head = loop {
            let Some(current) = self.head().await? else { return Ok(false) };
            let mut head = current.head.clone();
            head.savepoints.retain(|savepoint| savepoint.file_name() != file_name);
            if head.savepoints.len() == current.head.savepoints.len() {
                return Ok(false);
            }
            match self.replace(Some(&current), head).await {
                Ok(held) => break held.head,
                // A checkpoint or another removal came first, so every retry follows progress.
                Err(Error::Invalid(_)) => {}
                Err(error) => return Err(error),
            }
        };
        // A concurrent removal may delete a manifest that this head names. It then collects the
        // files of both savepoints.
        if let Err(error) = self.collect_garbage(&head).await {
            tracing::debug!(%error, "the files of a removed savepoint are deleted later");
        }
        Ok(true)
    }

    /// Writes a manifest. Idempotent.
    ///
    /// # Errors
    /// `Storage`.
    pub async fn write_manifest(&self, manifest: &Manifest) -> Result<()> {
        let path = self.manifest_path(&manifest.checkpoint);
        let failed = |error| Error::storage(format!("write {path}"), error);
        let body = json::encode(manifest)?;
        // The name is unique to a generation, attempt and checkpoint. An existing object can only
        // be our own write, whose reply was lost.
        self.store.put(&path, body).await.map_err(failed)?;
        Ok(())
    }

    /// Reads a manifest.
    ///
    /// # Errors
    /// `Restore` if it is missing or malformed; `Storage`.
    pub async fn manifest(&self, checkpoint: &CheckpointRef) -> Result<Manifest> {
        let path = self.manifest_path(checkpoint);
        read_manifest(&*self.store, &path).await?.ok_or_else(|| Error::Restore {
            what: format!("checkpoint {}", checkpoint.epoch),
            reason: format!("{path} is missing"),
        })
    }

    /// Returns the path of a checkpoint's manifest, by which users name a savepoint.
    #[must_use]
    pub fn path_of(&self, checkpoint: &CheckpointRef) -> Path {
        self.manifest_path(checkpoint)
    }

    /// Replaces `current` with `head`. If the write fails, reads `head` back to learn whether it
    /// was applied.
    async fn replace(&self, current: Option<&HeldHead>, mut head: Head) -> Result<HeldHead> {
        let path = self.head_path();
        // Random, not counted: one process opens many stores for the same job.
        head.request_id = format!("{}-{}", self.writer, unique_id().simple());
        let body = json::encode(&head)?;
        let mut failure = None;
        for _ in 0..WRITE_ATTEMPTS_MAX {
            let mode =
                current.map_or(PutMode::Create, |current| PutMode::Update(current.version.clone()));
            let options = PutOptions::from(mode);
            match self.store.put_opts(&path, body.clone(), options).await {
                Ok(result) => return Ok(HeldHead { head, version: result.into(), anew: false }),
                Err(error) => failure = Some(error),
            }
            match self.head().await {
                Ok(Some(found)) if found.head.request_id == head.request_id => return Ok(found),
                Ok(found) if !same(found.as_ref(), current) => {
                    return Err(superseded(found.as_ref()));
                }
                // The write was not applied, or its outcome is unknown. Retrying is safe, because
                // the condition lets at most one attempt succeed.
                Ok(_) | Err(_) => {}
            }
        }
        let error = failure.unwrap_or(object_store::Error::NotImplemented {
            operation: "put".to_owned(),
            implementer: self.store.to_string(),
        });
        Err(Error::storage(format!("write {path}"), error))
    }

    fn head_path(&self) -> Path {
        self.directory.clone().join("head")
    }

    fn attempt_path(&self, name: &str) -> Path {
        self.directory.clone().join("attempts").join(name)
    }

    fn manifest_path(&self, checkpoint: &CheckpointRef) -> Path {
        self.directory.clone().join("manifests").join(checkpoint.file_name())
    }
}

/// Reads a manifest of any format up to the current one.
pub(crate) async fn read_manifest(
    store: &dyn ObjectStore,
    path: &Path,
) -> Result<Option<Manifest>> {
    let found = json::read(store, path, MANIFEST).await?;
    Ok(found.map(|(manifest, _)| migration::upgrade(manifest)))
}

/// Returns `head` with a checkpoint added and those beyond the retained number dropped.
fn with_checkpoint(current: &HeldHead, checkpoint: CheckpointRef, kept: Kept) -> Head {
    let mut head = current.head.clone();
    head.last_epoch = head.last_epoch.max(checkpoint.epoch);
    if current.anew {
        head.checkpoints.retain(|kept| kept.generation == head.generation);
    }
    head.checkpoints.push(checkpoint);
    if kept == Kept::ForGood {
        head.savepoints.push(checkpoint);
    }
    let surplus = head.checkpoints.len().saturating_sub(CHECKPOINTS_KEPT);
    head.checkpoints.drain(..surplus);
    head
}

/// Returns the random id that distinguishes a new job from others of the same name.
fn new_lineage_id() -> String {
    const DIGITS: usize = 8;
    unique_id().simple().to_string()[..DIGITS].to_owned()
}

fn find(epoch: u64, head: Option<&Head>) -> Result<CheckpointRef> {
    let kept = || head.into_iter().flat_map(|head| head.checkpoints.iter().chain(&head.savepoints));
    kept().find(|checkpoint| checkpoint.epoch == epoch).copied().ok_or_else(|| {
        let epochs: Vec<_> = kept().map(|checkpoint| checkpoint.epoch.to_string()).collect();
        let reason = if epochs.is_empty() {
            "the job has no checkpoints".to_owned()
        } else {
            format!("it is not retained; the available checkpoints are {}", epochs.join(", "))
        };
        Error::Restore { what: format!("checkpoint {epoch}"), reason }
    })
}

fn same(found: Option<&HeldHead>, current: Option<&HeldHead>) -> bool {
    found.map(|found| &found.version) == current.map(|current| &current.version)
}

fn superseded(found: Option<&HeldHead>) -> Error {
    Error::Invalid(match found {
        Some(found) => {
            format!("the job was taken over: its generation is now {}", found.head.generation)
        }
        None => "the job's head was deleted while it ran".to_owned(),
    })
}

#[cfg(test)]
mod tests;
