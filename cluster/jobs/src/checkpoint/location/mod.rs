//! Where a script keeps its checkpoints: in SDFS, or on S3 if `execution.checkpointing.dir` says so.
//! All that is said of S3 here holds for Azure and Google Cloud Storage too.
//!
//! ```text
//! SDFS  jobs/<name>/_s3/location            the `steps` directory on S3, and this cluster's claim
//!       jobs/<name>/_s3/access,<directory>  the settings that reach that directory
//! S3    <directory>/<name>/steps/_owner     the claim of the cluster that last started the script
//!       <directory>/<name>/steps/<n>/       the checkpoint store of the script's n-th job
//! ```
//!
//! Terms order the leaders of one cluster only. A cluster that starts a script of another cluster
//! therefore resets the term in each `head`, and replaces `_owner`. After that, the other cluster
//! can neither commit a checkpoint nor resume or remove the script.

mod access;
mod files;

use std::sync::Arc;

use futures::{StreamExt as _, TryStreamExt as _};
use object_store::path::Path;
use object_store::{ObjectStore, ObjectStoreExt as _};
use rainstorm_base::format::Format;
use rainstorm_base::ids::unique_id;
use rainstorm_core::storage::Storage;
use rainstorm_core::storage::s3::{self, Options, shown};
use rainstorm_core::{Error, ErrorKind, Result};
use rainstorm_macros::boxed;
use serde::{Deserialize, Serialize};

use self::access::is_in_cloud;
pub use self::files::CheckpointFiles;
use super::store::CheckpointStore;
use crate::json;

/// The setting that names the directory.
const DIRECTORY: &str = "execution.checkpointing.dir";
const OWNER: &str = "_owner";
const VERSION: u16 = 1;
const FORMAT: Format = Format::new("checkpoint location", VERSION as u32);

/// A cluster's claim to a directory on S3. It is the content of both `location` and `_owner`.
#[derive(Debug, PartialEq, Eq, Serialize, Deserialize)]
struct Claim {
    format: u16,
    steps: String,
    id: String,
}

impl Claim {
    fn steps(&self) -> Path {
        Path::from(self.steps.as_str())
    }

    async fn read(files: &dyn ObjectStore, path: &Path) -> Result<Option<Self>> {
        Ok(json::read(files, path, FORMAT).await?.map(|(claim, _)| claim))
    }

    /// Reads the claim that holds the directory now.
    async fn owner(&self, files: &dyn ObjectStore) -> Result<Option<Self>> {
        Self::read(files, &self.steps().join(OWNER)).await
    }
}

/// How a script starts.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Start {
    /// From the beginning or from a savepoint.
    New,
    /// From its checkpoints, at a user's request.
    Restored,
    /// Under a new leader.
    Resumed,
}

/// Chooses and records the locations of checkpoints. Its `settings` arguments hold
/// `execution.checkpointing.dir` and the `s3.*` settings.
#[derive(Debug, Clone)]
pub struct Locations {
    files: Arc<dyn ObjectStore>,
    storage: Storage,
    writer: String,
}

impl Locations {
    /// Creates the locations of a cluster whose `files` are [`CheckpointFiles`].
    #[must_use]
    pub fn new(files: &Arc<dyn ObjectStore>, storage: &Storage, writer: &str) -> Self {
        Self { files: Arc::clone(files), storage: storage.clone(), writer: writer.to_owned() }
    }

    /// Returns the `steps` directory that the settings ask for, with a store that reaches it.
    #[must_use]
    pub fn requested(&self, name: &str, settings: &Options) -> Option<(s3::S3Store, Path)> {
        let directory = s3::qualified_path(settings.get(DIRECTORY)?)?;
        let steps = Path::from(format!("{directory}/{name}/steps"));
        (!Self::is_ignored(settings)).then(|| (self.storage.s3(settings).qualified(), steps))
    }

    /// Returns whether settings name a directory on Azure or Google, but neither they nor the environment
    /// configure that service. Release 0.2.0 ran such scripts, with their checkpoints in SDFS.
    #[doc(hidden)]
    pub fn is_ignored(settings: &Options) -> bool {
        let service =
            settings.get(DIRECTORY).and_then(|url| s3::Service::of_scheme(url.split(':').next()?));
        let prefixes: &[&str] = match service {
            Some(s3::Service::Azure) => &["AZURE_STORAGE_"],
            Some(s3::Service::Google) => &["GOOGLE_APPLICATION_", "GOOGLE_OAUTH_"],
            _ => return false,
        };
        let mut variables = std::env::vars_os().filter_map(|(name, _)| name.into_string().ok());
        !settings.keys().any(|key| s3::Service::of_option(key) == service)
            && !variables.any(|name| prefixes.iter().any(|prefix| name.starts_with(prefix)))
    }

    /// Returns the `steps` directory of a script, and makes it reachable. A name stays where its
    /// checkpoints are. The caller holds the name, and calls [`claim`](Self::claim) next.
    ///
    /// # Errors
    /// `Invalid` if the name has checkpoints elsewhere, or another cluster has taken it over;
    /// `Storage` if the directory cannot be written.
    #[boxed]
    pub async fn choose(&self, name: &str, settings: &Options, start: Start) -> Result<Path> {
        if start == Start::Resumed {
            self.check_owned(name).await?;
        }
        let current = steps_of(&*self.files, name).await?;
        let requested = self.requested(name, settings).filter(|_| start != Start::Resumed);
        let Some((store, steps)) = requested else { return Ok(current) };
        if steps != current && self.has_checkpoints(&current).await? {
            // Release 0.1.0 accepted the setting without effect.
            if start == Start::Restored && !is_in_cloud(&current) {
                return Ok(current);
            }
            return Err(Error::Invalid(format!(
                "job '{name}' has checkpoints in {}, so '{DIRECTORY}' cannot change: use another \
                 name, or delete them with `rainstorm jobs remove {name}`",
                shown(&current)
            )));
        }
        let failed =
            |error| Error::storage(format!("keep checkpoints in {}", shown(&steps)), error);
        store.check_writable(&steps.clone().join(OWNER)).await.map_err(failed)?;
        access::write(&*self.files, &steps, settings).await?;
        Ok(steps)
    }

    /// Records the chosen directory, and takes it over from any other cluster.
    ///
    /// # Errors
    /// `Storage`, or `Restore` if a file is malformed or of a newer format.
    #[boxed]
    pub async fn claim(&self, name: &str, steps: &Path) -> Result<()> {
        if !is_in_cloud(steps) {
            return Ok(());
        }
        let files = &*self.files;
        let known = Claim::read(files, &location_of(name)).await?;
        let claim = known.filter(|claim| claim.steps() == *steps).unwrap_or_else(|| Claim {
            format: VERSION,
            steps: steps.to_string(),
            id: unique_id().to_string(),
        });
        if claim.owner(files).await?.as_ref() == Some(&claim) {
            return Ok(());
        }
        json::write(files, &location_of(name), &claim).await?;
        for store in stores_in(&self.files, steps, &self.writer).await? {
            store.reset_term().await?;
        }
        json::write(files, &steps.clone().join(OWNER), &claim).await
    }

    /// Makes a savepoint on S3 reachable for all nodes. Does nothing for one in SDFS.
    ///
    /// # Errors
    /// `Restore` if it does not exist; `Storage`.
    #[boxed]
    pub async fn connect(&self, savepoint: &str, settings: &Options) -> Result<()> {
        let path = Path::from(savepoint);
        // A running job may depend on the recorded settings, so they stay if they work.
        if !is_in_cloud(&path) || self.files.head(&path).await.is_ok() {
            return Ok(());
        }
        match self.storage.s3(settings).qualified().head(&path).await {
            Ok(_) => access::write(&*self.files, &path, settings).await,
            Err(object_store::Error::NotFound { .. }) => Err(Error::Restore {
                what: format!("savepoint {savepoint}"),
                reason: "it does not exist".to_owned(),
            }),
            Err(error) => Err(Error::storage(format!("read savepoint {savepoint}"), error)),
        }
    }

    /// Fails if a script's directory on S3 no longer belongs to this cluster.
    async fn check_owned(&self, name: &str) -> Result<()> {
        let Some(claim) = Claim::read(&*self.files, &location_of(name)).await? else {
            return Ok(());
        };
        let fault = match claim.owner(&*self.files).await? {
            Some(owner) if owner == claim => return Ok(()),
            Some(_) => "were taken over by another cluster",
            None => "have been deleted",
        };
        let steps = shown(&claim.steps());
        Err(Error::Invalid(format!("the checkpoints of job '{name}' in {steps} {fault}")))
    }

    async fn has_checkpoints(&self, steps: &Path) -> Result<bool> {
        for store in stores_in(&self.files, steps, &self.writer).await? {
            let head = store.head().await?.map(|held| held.head);
            if head.is_some_and(|it| !it.checkpoints.is_empty() || !it.savepoints.is_empty()) {
                return Ok(true);
            }
        }
        Ok(false)
    }
}

fn location_of(name: &str) -> Path {
    Path::from_iter(["jobs", name, "_s3", "location"])
}

/// Returns the URL of a script's checkpoints, if they are on S3.
///
/// # Errors
/// `Storage`, or `Restore` if the location is malformed or of a newer format.
#[doc(hidden)]
#[boxed]
pub async fn url_on_s3(files: &dyn ObjectStore, name: &str) -> Result<Option<String>> {
    Ok(Claim::read(files, &location_of(name)).await?.map(|claim| shown(&claim.steps())))
}

/// Leaves a script's directory on S3 to the cluster that this one is a copy of. This cluster then
/// neither resumes the script nor deletes the directory, unless a user restores the script here.
///
/// # Errors
/// As [`url_on_s3`].
#[doc(hidden)]
#[boxed]
pub async fn disown(files: &dyn ObjectStore, name: &str) -> Result<()> {
    let Some(claim) = Claim::read(files, &location_of(name)).await? else { return Ok(()) };
    json::write(files, &location_of(name), &Claim { id: unique_id().to_string(), ..claim }).await
}

/// Returns a script's `steps` directory in SDFS.
#[must_use]
pub fn steps_in_sdfs(name: &str) -> Path {
    Path::from_iter(["jobs", name, "steps"])
}

/// Returns the directory that holds the checkpoint stores of a script's last run.
pub(crate) async fn steps_of(files: &dyn ObjectStore, name: &str) -> Result<Path> {
    let claim = Claim::read(files, &location_of(name)).await?;
    Ok(claim.map_or_else(|| steps_in_sdfs(name), |claim| claim.steps()))
}

/// Returns the directories of the checkpoint stores in a `steps` directory.
pub(crate) async fn directories_in(files: &dyn ObjectStore, steps: &Path) -> Result<Vec<Path>> {
    let listed = files.list_with_delimiter(Some(steps)).await;
    let failed = |error| Error::storage(format!("list {}", shown(steps)), error);
    Ok(listed.map_err(failed)?.common_prefixes)
}

pub(crate) async fn stores_in(
    files: &Arc<dyn ObjectStore>,
    steps: &Path,
    writer: &str,
) -> Result<Vec<CheckpointStore>> {
    let store = |directory| CheckpointStore::new(Arc::clone(files), directory, writer);
    Ok(directories_in(&**files, steps).await?.into_iter().map(store).collect())
}

/// Deletes a script's directory on S3 if this cluster owns it, and returns the number of files. A
/// bucket that is gone or denies access does not keep the name from being removed.
pub(crate) async fn remove_from_s3(files: &dyn ObjectStore, name: &str) -> Result<usize> {
    let Some(claim) = Claim::read(files, &location_of(name)).await? else { return Ok(0) };
    match delete_owned(files, &claim).await {
        Err(error) if error.kind() == ErrorKind::Invalid => {
            tracing::warn!(job_id = name, %error, "the checkpoints on S3 are not deleted");
            Ok(0)
        }
        deleted => deleted,
    }
}

async fn delete_owned(files: &dyn ObjectStore, claim: &Claim) -> Result<usize> {
    if claim.owner(files).await?.as_ref() != Some(claim) {
        return Ok(0);
    }
    let steps = claim.steps();
    let failed = |error| Error::storage(format!("remove {}", shown(&steps)), error);
    let listed = files.list(Some(&steps)).map_ok(|file| file.location);
    let mut paths: Vec<_> = listed.try_collect().await.map_err(failed)?;
    // The claim goes last, so that an interrupted removal can be repeated.
    paths.retain(|path| path.filename() != Some(OWNER));
    let deleted = files.delete_stream(futures::stream::iter(paths).map(Ok).boxed());
    let deleted: Vec<_> = deleted.try_collect().await.map_err(failed)?;
    files.delete(&steps.clone().join(OWNER)).await.map_err(failed)?;
    Ok(deleted.len() + 1)
}
