//! How far each job has read the logs that Rainstorm keeps. A log keeps the rows that follow.

use std::collections::BTreeMap;
use std::sync::Arc;

use futures::TryStreamExt as _;
use object_store::path::Path;
use object_store::{ObjectStore, ObjectStoreExt as _};
use rainstorm_base::format::Format;
use rainstorm_macros::boxed;
use serde::{Deserialize, Serialize};
use serde_json::json;

use super::ConnectorContext;
use crate::{Error, Result};

const DIRECTORY: &str = "sdfs:///catalog/_positions";
const FORMAT: Format = Format::new("positions", 1);

/// The positions of one job at its last committed checkpoint.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct JobPositions {
    /// The name of the job's script.
    pub script: String,
    /// The job's id.
    pub job: String,
    /// Whether the job can be restored after it has ended.
    pub is_named: bool,
    /// The offset of the next row, by the URL of each log.
    pub offsets: BTreeMap<String, u64>,
}

/// The positions of a cluster's jobs: one JSON file for each job, in SDFS.
#[derive(Debug)]
pub struct PositionStore {
    store: Arc<dyn ObjectStore>,
    directory: Path,
}

impl PositionStore {
    /// Opens the positions of a cluster.
    ///
    /// # Errors
    /// `Invalid` if the storage has no SDFS.
    pub fn open(context: &ConnectorContext) -> Result<Self> {
        let (store, directory) = context.storage.resolve(DIRECTORY)?;
        Ok(Self { store, directory })
    }

    /// Replaces the positions of a job.
    ///
    /// # Errors
    /// `Storage`.
    #[boxed]
    pub async fn write(&self, positions: &JobPositions) -> Result<()> {
        let path = self.directory.clone().join(&*positions.script).join(&*positions.job);
        let written = if positions.offsets.is_empty() {
            // Most jobs read no log, and looking costs less than deleting.
            async {
                self.store.head(&path).await?;
                self.store.delete(&path).await
            }
            .await
        } else {
            let mut file = json!(positions);
            file["version"] = FORMAT.version().into();
            self.store.put(&path, file.to_string().into()).await.map(drop)
        };
        match written {
            Ok(()) | Err(object_store::Error::NotFound { .. }) => Ok(()),
            Err(error) => Err(Error::storage("record the positions of a job", error)),
        }
    }

    /// Removes the positions of the jobs for which `is_removed` holds.
    ///
    /// # Errors
    /// As [`read`](Self::read).
    pub async fn remove(&self, is_removed: impl Fn(&JobPositions) -> bool) -> Result<()> {
        for positions in self.read().await? {
            if is_removed(&positions) {
                self.write(&JobPositions { offsets: BTreeMap::new(), ..positions }).await?;
            }
        }
        Ok(())
    }

    /// Reads the positions of all jobs.
    ///
    /// # Errors
    /// `Storage`, and `Invalid` if a file is damaged or newer, since it may need any row.
    #[boxed]
    pub async fn read(&self) -> Result<Vec<JobPositions>> {
        let failed = |error| Error::storage("read the positions of jobs", error);
        let listed: Vec<_> =
            self.store.list(Some(&self.directory)).try_collect().await.map_err(failed)?;
        let mut all = Vec::new();
        for path in listed.into_iter().map(|file| file.location) {
            let bytes = match async { self.store.get(&path).await?.bytes().await }.await {
                Err(object_store::Error::NotFound { .. }) => continue,
                read => read.map_err(failed)?,
            };
            all.push(
                FORMAT
                    .decode(&bytes)
                    .map_err(|error| Error::unreadable(format!("/{path}"), error))?,
            );
        }
        Ok(all)
    }
}
