//! The records of submitted scripts. A new leader resumes those that have not ended.
//!
//! ```text
//! jobs/<name>/submitted   Submitted, JSON: the script is running or suspended
//! jobs/<name>/stopped     the same record, once the script has finished, failed or been cancelled
//! ```

use std::collections::BTreeMap;
use std::sync::Arc;

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use futures::TryStreamExt as _;
use object_store::path::Path;
use object_store::{ObjectStore, ObjectStoreExt as _};
use prost::Message as _;
use rainstorm_engine::{Error, ErrorKind, Result};
use rainstorm_proto::client::{ExecuteRequest, Restore};
use serde::de::IgnoredAny;
use serde::{Deserialize, Serialize};

use super::run::RunRecord;
use crate::{CheckpointStore, Head, json};

/// The version of the layout.
const FORMAT: u16 = 1;

/// A script that runs without a client.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Submitted {
    #[serde(default = "json::first_format")]
    format: u16,
    /// Tells it from other scripts that were submitted under its name.
    #[serde(default)]
    id: String,
    /// The request, as base64 of its message.
    request: String,
    /// By step: the latest checkpoint of a run that it does not go on from.
    given_up: BTreeMap<usize, u64>,
}

fn path(name: &str) -> Path {
    Path::from("jobs").join(name).join("submitted")
}

fn stopped_path(name: &str) -> Path {
    Path::from("jobs").join(name).join("stopped")
}

impl Submitted {
    pub fn new(id: &str, request: &ExecuteRequest, given_up: BTreeMap<usize, u64>) -> Self {
        Self {
            format: FORMAT,
            id: id.to_owned(),
            request: BASE64_STANDARD.encode(request.encode_to_vec()),
            given_up,
        }
    }

    /// Keeps it under a name.
    ///
    /// # Errors
    /// `Storage`.
    pub async fn write(&self, store: &Arc<dyn ObjectStore>, name: &str) -> Result<()> {
        json::write(&**store, &path(name), self).await
    }

    fn request(&self, name: &str) -> Result<ExecuteRequest> {
        let malformed = |reason: String| Error::Restore { what: path(name).to_string(), reason };
        let bytes = BASE64_STANDARD.decode(&self.request);
        let bytes = bytes.map_err(|error| malformed(error.to_string()))?;
        ExecuteRequest::decode(bytes.as_slice()).map_err(|error| malformed(error.to_string()))
    }

    /// Returns the request with which the script of a name goes on: from its latest checkpoints, or
    /// from the beginning where it has none of its own.
    async fn request_to_go_on(
        &self,
        files: &Arc<dyn ObjectStore>,
        writer: &str,
        name: &str,
    ) -> Result<ExecuteRequest> {
        let request = self.request(name)?;
        let finished = RunRecord::read(files, name).await?.unwrap_or_default().finished;
        let steps = Path::from("jobs").join(name).join("steps");
        let listed = files.list_with_delimiter(Some(&steps)).await;
        let listed = listed.map_err(|error| Error::storage(format!("list {steps}"), error))?;
        let mut gets_on = false;
        for step in listed.common_prefixes {
            let number = step.filename().and_then(|number| number.parse::<usize>().ok());
            let store = CheckpointStore::new(Arc::clone(files), step, writer);
            let held = store.head().await?;
            if let Some(held) = &held {
                fetch(&store, &held.head).await?;
            }
            let latest = held.and_then(|held| Some(held.head.checkpoints.last()?.epoch));
            let is_of = |run: &BTreeMap<usize, u64>| {
                number.and_then(|number| run.get(&number).copied()) == latest
            };
            gets_on |= latest.is_some() && !is_of(&finished) && !is_of(&self.given_up);
        }
        let restore = gets_on.then_some(Restore { epoch: 0 });
        let from = if gets_on { String::new() } else { request.from };
        Ok(ExecuteRequest { restore, fresh: !gets_on, from, ..request })
    }
}

/// Reads what a job will go on from, and fails where that may succeed later. Of damage the job tells.
async fn fetch(store: &CheckpointStore, head: &Head) -> Result<()> {
    let mut errors = vec![store.attempt::<IgnoredAny>(head).await.err()];
    if let Some(latest) = head.checkpoints.last() {
        errors.push(store.manifest(latest).await.err());
    }
    errors.into_iter().flatten().find(|error| error.kind() == ErrorKind::Retry).map_or(Ok(()), Err)
}

/// Records that the script of a name has ended, if there is one. Its SQL is kept.
pub async fn retire(store: &Arc<dyn ObjectStore>, name: &str) -> Result<()> {
    match store.rename(&path(name), &stopped_path(name)).await {
        Ok(()) | Err(object_store::Error::NotFound { .. }) => Ok(()),
        Err(error) => Err(Error::storage(format!("move {}", path(name)), error)),
    }
}

/// Returns the request that was last submitted under a name, if any was.
pub async fn request(store: &Arc<dyn ObjectStore>, name: &str) -> Result<Option<ExecuteRequest>> {
    for path in [path(name), stopped_path(name)] {
        if let Some((submitted, _)) = json::read::<Submitted>(&**store, &path, FORMAT).await? {
            return submitted.request(name).map(Some);
        }
    }
    Ok(None)
}

/// Returns the names under which scripts are kept.
pub async fn names(store: &Arc<dyn ObjectStore>) -> Result<Vec<String>> {
    let failed = |error| Error::storage("list submitted scripts", error);
    let jobs = Path::from("jobs");
    let files: Vec<_> = store.list(Some(&jobs)).try_collect().await.map_err(failed)?;
    let name = |file: &Path| {
        let mut parts = file.parts().skip(1);
        let name = parts.next()?.as_ref().to_owned();
        (*file == path(&name)).then_some(name)
    };
    Ok(files.iter().filter_map(|file| name(&file.location)).collect())
}

/// Returns the id of a submission and the request by which it goes on; `None` where it has ended by now.
pub async fn read(
    files: &Arc<dyn ObjectStore>,
    writer: &str,
    name: &str,
) -> Result<Option<(String, ExecuteRequest)>> {
    let found = json::read::<Submitted>(&**files, &path(name), FORMAT).await?;
    let Some((submitted, _)) = found else { return Ok(None) };
    let request = submitted.request_to_go_on(files, writer, name).await?;
    Ok(Some((submitted.id, request)))
}
