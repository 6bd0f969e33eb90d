//! The jobs of INSERTs that there have been, as the next master lists them.
//!
//! ```text
//! jobs/<name>/known/<job>   its last description: the message Job, followed by the message Format
//! ```

use std::sync::Arc;

use futures::TryStreamExt as _;
use object_store::path::Path;
use object_store::{ObjectStore, ObjectStoreExt as _};
use prost::Message as _;
use rainstorm_engine::{Error, Result};
use rainstorm_proto::client::Job;

use super::submitted;
use crate::{JobState, json};

/// The version of the layout.
const FORMAT: u16 = 1;

/// The layout's version, in a field that a `Job` does not use. Absent means 1.
#[derive(prost::Message)]
struct Format {
    #[prost(uint32, tag = "1000")]
    format: u32,
}

fn directory(name: &str) -> Path {
    Path::from("jobs").join(name)
}

/// Keeps what is told of a job.
///
/// # Errors
/// `Storage`.
pub async fn keep(store: &dyn ObjectStore, job: &Job) -> Result<()> {
    let path = directory(&job.name).join("known").join(job.id.as_str());
    let failed = |error| Error::storage(format!("write {path}"), error);
    let record = [job.encode_to_vec(), Format { format: FORMAT.into() }.encode_to_vec()].concat();
    store.put(&path, record.into()).await.map_err(failed)?;
    Ok(())
}

/// Reads what was told of all jobs, the newest last. One that cannot be read is named in the log and left
/// out.
///
/// # Errors
/// `Storage`.
pub async fn list(store: &Arc<dyn ObjectStore>) -> Result<Vec<Job>> {
    let failed = |error| Error::storage("list jobs", error);
    let go_on = submitted::names(store).await?;
    let files: Vec<_> =
        store.list(Some(&Path::from("jobs"))).try_collect().await.map_err(failed)?;
    let mut jobs = Vec::new();
    for path in files.into_iter().map(|file| file.location) {
        let parts: Vec<_> = path.parts().collect();
        if parts.len() != 4 || parts[2].as_ref() != "known" {
            continue;
        }
        match read(&**store, &path).await {
            Ok(job) => jobs.push(past(job, &go_on)),
            Err(error) => tracing::error!(%path, %error, "a job is not listed"),
        }
    }
    jobs.sort_by_key(|job| job.started_ms);
    Ok(jobs)
}

async fn read(store: &dyn ObjectStore, path: &Path) -> Result<Job> {
    let failed = |error| Error::storage(format!("read {path}"), error);
    let bytes = store.get(path).await.map_err(failed)?.bytes().await.map_err(failed)?;
    let malformed = |error| Error::Invalid(format!("{path} is malformed: {error}"));
    let Format { format } = Format::decode(bytes.clone()).map_err(malformed)?;
    json::check_format(path, u16::try_from(format).unwrap_or(u16::MAX), FORMAT)?;
    Job::decode(bytes).map_err(malformed)
}

/// Returns what became of a job: where that was not written any more, its master has died, and this one
/// goes on with what was submitted.
fn past(job: Job, go_on: &[String]) -> Job {
    let ends = [JobState::Cancelled, JobState::Finished, JobState::Failed];
    if ends.iter().any(|end| end.name() == job.state) {
        return job;
    }
    let state = if go_on.contains(&job.name) { JobState::Restarting } else { JobState::Failed };
    Job { state: state.name().to_owned(), error: "its master has ended".to_owned(), ..job }
}

/// Deletes all that is kept under a name: the jobs with their checkpoints. Returns how many files that
/// were.
///
/// # Errors
/// `Storage`.
pub async fn remove(store: &Arc<dyn ObjectStore>, name: &str) -> Result<usize> {
    let directory = directory(name);
    let failed = |error| Error::storage(format!("remove {directory}"), error);
    let files: Vec<_> = store.list(Some(&directory)).try_collect().await.map_err(failed)?;
    for file in &files {
        match store.delete(&file.location).await {
            Ok(()) | Err(object_store::Error::NotFound { .. }) => {}
            Err(error) => return Err(failed(error)),
        }
    }
    Ok(files.len())
}

#[cfg(test)]
mod tests {
    use object_store::memory::InMemory;

    use super::*;

    #[tokio::test]
    async fn jobs_are_known_until_they_are_removed() {
        let store: Arc<dyn ObjectStore> = Arc::new(InMemory::new());
        let job = |id: &str, state: &str, started_ms| Job {
            id: id.into(),
            name: "copy".into(),
            state: state.into(),
            started_ms,
            rows_in: 7,
            ..Job::default()
        };
        keep(&*store, &job("copy-2", "finished", 2)).await.expect("kept");
        keep(&*store, &job("copy", "running", 1)).await.expect("kept");
        let left = Job { error: "its master has ended".into(), ..job("copy", "failed", 1) };
        let listed = list(&store).await.expect("listed");
        assert_eq!(listed, [left, job("copy-2", "finished", 2)]);
        store.put(&directory("copy").join("submitted"), "0".into()).await.expect("written");
        assert_eq!(list(&store).await.expect("listed")[0].state, "restarting");
        assert_eq!(remove(&store, "copy").await.expect("removed"), 3);
        assert_eq!(list(&store).await.expect("listed"), []);
    }
}
