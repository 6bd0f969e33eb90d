//! Reads the separate files in which earlier releases stored a job. The first change to the job
//! replaces them with one record.
//!
//! ```text
//! jobs/<name>/submitted    a running script: JSON, with the request as base64 of its protobuf
//! jobs/<name>/stopped      the same, after the script has stopped
//! jobs/<name>/run          the last run: JSON
//! jobs/<name>/known/<job>  the status of a job: protobuf
//! ```

use std::collections::BTreeMap;

use bytes::Bytes;
use futures::TryStreamExt as _;
use object_store::path::Path;
use object_store::{ObjectStore, ObjectStoreExt as _};
use prost::Message as _;
use rainstorm_base::format::Format;
use rainstorm_core::{Error, Result};
use rainstorm_proto::client::{ExecuteRequest, Job};
use serde::Deserialize;

use super::store::directory;
use super::{DesiredState, JobRecord, LastRun, Submission};
use crate::json;

/// The only format that these files had.
const FORMAT: Format = Format::new("job record", 1);

#[derive(Deserialize)]
struct SubmittedFile {
    #[serde(default)]
    id: String,
    #[serde(with = "json::base64_bytes")]
    request: Bytes,
    given_up: BTreeMap<usize, u64>,
}

#[derive(Deserialize)]
struct RunFile {
    settings: BTreeMap<String, String>,
    finished: BTreeMap<usize, u64>,
}

/// Returns whether a path, relative to a job's directory, is one of the old files.
pub(super) fn is_old_file(path: &str) -> bool {
    matches!(path, "submitted" | "stopped" | "run")
        || path.strip_prefix("known/").is_some_and(|job| !job.contains('/'))
}

/// Reads the old files of a name as a record, which is empty if there are none.
pub(super) async fn read(store: &dyn ObjectStore, name: &str) -> Result<JobRecord> {
    let directory = directory(name);
    let file = |name: &str| directory.clone().join(name);
    let submission = match submission(store, &file("submitted"), DesiredState::Running).await? {
        None => submission(store, &file("stopped"), DesiredState::Stopped).await?,
        running => running,
    };
    let run = json::read(store, &file("run"), FORMAT).await?;
    let last_run = run.map(|(RunFile { settings, finished }, _)| LastRun { settings, finished });
    let jobs = statuses(store, &file("known")).await?;
    Ok(JobRecord { submission, last_run, jobs, ..JobRecord::default() })
}

async fn submission(
    store: &dyn ObjectStore,
    path: &Path,
    desired_state: DesiredState,
) -> Result<Option<Submission>> {
    let Some((file, _)) = json::read(store, path, FORMAT).await? else { return Ok(None) };
    let SubmittedFile { id, request, given_up } = file;
    let request = ExecuteRequest::decode(request)
        .map_err(|error| Error::Restore { what: path.to_string(), reason: error.to_string() })?;
    Ok(Some(Submission { id, desired_state, request, abandoned_checkpoints: given_up }))
}

/// Reads the status files. A malformed one is skipped, because the job can resume without it.
async fn statuses(store: &dyn ObjectStore, directory: &Path) -> Result<BTreeMap<String, Job>> {
    let failed = |error| Error::storage(format!("read {directory}"), error);
    let files: Vec<_> = store.list(Some(directory)).try_collect().await.map_err(failed)?;
    let mut jobs = BTreeMap::new();
    for path in files.into_iter().map(|file| file.location) {
        let bytes = store.get(&path).await.map_err(failed)?.bytes().await.map_err(failed)?;
        match Job::decode(bytes) {
            Ok(job) => _ = jobs.insert(job.id.clone(), job),
            Err(error) => tracing::error!(%path, %error, "skipping a malformed job status"),
        }
    }
    Ok(jobs)
}
