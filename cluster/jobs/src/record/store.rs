//! Reads, changes, lists and removes job records.

use std::collections::BTreeSet;
use std::sync::Arc;

use futures::TryStreamExt as _;
use object_store::path::Path;
use object_store::{ObjectStore, ObjectStoreExt as _, PutMode, UpdateVersion};
use rainstorm_base::format::Format;
use rainstorm_core::storage::is_system_path;
use rainstorm_core::{Error, Result};
use rainstorm_macros::boxed;
use rainstorm_proto::client::Job;
use rainstorm_proto::state::JobState;

use super::{DesiredState, FORMAT, JobRecord, migration};
use crate::checkpoint::location::remove_from_s3;
use crate::json;

const RECORD_FORMAT: Format = Format::new("job record", FORMAT as u32);

/// The file name of a record. The underscore keeps it apart from tables below `/jobs`.
const RECORD: &str = "_record";

/// The records of all named scripts. Cheap to clone.
#[derive(Debug, Clone)]
pub struct JobRecords {
    pub(super) files: Arc<dyn ObjectStore>,
}

/// Returns the directory of everything that is stored under a name.
pub(super) fn directory(name: &str) -> Path {
    Path::from("jobs").join(name)
}

impl JobRecords {
    /// Returns the records in a cluster's files.
    pub fn new(files: &Arc<dyn ObjectStore>) -> Self {
        Self { files: Arc::clone(files) }
    }

    /// Reads a record. An unknown name has an empty one.
    ///
    /// # Errors
    /// `Storage`, or `Restore` if the record is malformed or has a newer format.
    #[boxed]
    pub async fn read(&self, name: &str) -> Result<JobRecord> {
        Ok(self.read_versioned(name).await?.0)
    }

    /// Returns no version if the record is empty or comes from the files of an earlier release.
    async fn read_versioned(&self, name: &str) -> Result<(JobRecord, Option<UpdateVersion>)> {
        let path = directory(name).join(RECORD);
        if let Some((record, version)) = json::read(&*self.files, &path, RECORD_FORMAT).await? {
            return Ok((record, Some(version)));
        }
        let migrated = migration::read(&*self.files, name).await;
        // A concurrent migration deletes the old files, but only after it has written the record.
        match json::read(&*self.files, &path, RECORD_FORMAT).await? {
            Some((record, version)) => Ok((record, Some(version))),
            None => Ok((migrated?, None)),
        }
    }

    /// Changes a record atomically. `change` runs again if another writer gets in between.
    ///
    /// # Errors
    /// `Storage`, or `Restore` if the record cannot be read. Such a record is never overwritten.
    pub async fn update(&self, name: &str, change: impl Fn(&mut JobRecord)) -> Result<()> {
        let path = directory(name).join(RECORD);
        loop {
            let (stored, version) = self.read_versioned(name).await?;
            let mut record = stored.clone();
            change(&mut record);
            if record == stored {
                return Ok(());
            }
            let migrates = version.is_none() && stored != JobRecord::default();
            let mode = version.map_or(PutMode::Create, PutMode::Update);
            match self.files.put_opts(&path, json::encode(&record)?, mode.into()).await {
                Ok(_) => {}
                Err(
                    object_store::Error::Precondition { .. }
                    | object_store::Error::AlreadyExists { .. },
                ) => continue,
                Err(error) => return Err(Error::storage(format!("write {path}"), error)),
            }
            if migrates && let Err(error) = self.delete(name, migration::is_old_file).await {
                // They are harmless, because the record takes precedence.
                tracing::warn!(job_id = name, %error, "cannot delete the old files of a job");
            }
            return Ok(());
        }
    }

    /// Stores the status of a job, for the next leader to list.
    ///
    /// # Errors
    /// As [`update`](Self::update).
    #[boxed]
    pub async fn save_status(&self, job: &Job) -> Result<()> {
        self.update(&job.name, |record| _ = record.jobs.insert(job.id.clone(), job.clone())).await
    }

    /// Marks the submitted script as stopped, so that no leader resumes it. With an `id`, only that
    /// submission is stopped.
    ///
    /// # Errors
    /// As [`update`](Self::update).
    #[boxed]
    pub async fn stop(&self, name: &str, id: Option<&str>) -> Result<()> {
        self.update(name, |record| {
            let submission = record.submission.as_mut();
            if let Some(submission) = submission.filter(|it| id.is_none_or(|id| id == it.id)) {
                submission.desired_state = DesiredState::Stopped;
            }
        })
        .await
    }

    /// Lists the names that have a record, in the current layout or an earlier one.
    ///
    /// # Errors
    /// `Storage`.
    #[boxed]
    pub async fn names(&self) -> Result<BTreeSet<String>> {
        let files = self.files.list(Some(&Path::from("jobs"))).try_collect::<Vec<_>>().await;
        let files = files.map_err(|error| Error::storage("list jobs", error))?;
        let name = |file: &Path| {
            let (name, rest) = file.as_ref().strip_prefix("jobs/")?.split_once('/')?;
            (rest == RECORD || migration::is_old_file(rest)).then(|| name.to_owned())
        };
        Ok(files.iter().filter_map(|file| name(&file.location)).collect())
    }

    /// Lists the jobs of earlier leaders, oldest first. Unreadable records are logged and skipped.
    ///
    /// # Errors
    /// `Storage`.
    #[boxed]
    pub async fn past_jobs(&self) -> Result<Vec<Job>> {
        let mut jobs = Vec::new();
        for name in self.names().await? {
            match self.read(&name).await {
                Ok(record) => {
                    let resumes = record.active_submission().is_some();
                    // Release 0.2.0 stores no user in the status. An identity is `NAME:ID`.
                    let owner = record.owner.as_deref().and_then(|it| it.split(':').next());
                    for mut job in record.jobs.into_values() {
                        if job.user.is_empty() {
                            owner.unwrap_or_default().clone_into(&mut job.user);
                        }
                        jobs.push(orphaned(job, resumes));
                    }
                }
                Err(error) => tracing::error!(job_id = name, %error, "cannot list a job"),
            }
        }
        jobs.sort_by_key(|job| job.started_ms);
        Ok(jobs)
    }

    /// Deletes a name's record and checkpoints, and returns the number of deleted files.
    ///
    /// # Errors
    /// `Storage`.
    #[boxed]
    pub async fn remove(&self, name: &str) -> Result<usize> {
        // In this order, an interrupted removal cannot resume a script without its checkpoints.
        let old_files = self.delete(name, migration::is_old_file).await?;
        let record = self.delete(name, |file| file == RECORD).await?;
        let on_s3 = remove_from_s3(&*self.files, name).await?;
        // A table may share the directory, and its files are not the job's.
        let is_own = |file: &str| is_system_path(&Path::from(format!("jobs/_/{file}")));
        Ok(old_files + record + on_s3 + self.delete(name, is_own).await?)
    }

    /// Deletes the files of a name whose relative paths match `is_selected`.
    async fn delete(&self, name: &str, is_selected: fn(&str) -> bool) -> Result<usize> {
        let directory = directory(name);
        let failed = |error| Error::storage(format!("remove {directory}"), error);
        let listed = self.files.list(Some(&directory)).map_ok(|file| file.location);
        let mut files: Vec<_> = listed.try_collect().await.map_err(failed)?;
        let prefix = format!("{directory}/");
        files.retain(|file| file.as_ref().strip_prefix(&prefix).is_some_and(is_selected));
        for file in &files {
            match self.files.delete(file).await {
                Ok(()) | Err(object_store::Error::NotFound { .. }) => {}
                Err(error) => return Err(failed(error)),
            }
        }
        Ok(files.len())
    }
}

/// Returns the status of a job under a new leader. A job without a final state has lost its leader,
/// and restarts if its script `resumes`.
fn orphaned(job: Job, resumes: bool) -> Job {
    if matches!(job.state(), Some(JobState::Cancelled | JobState::Finished | JobState::Failed)) {
        return job;
    }
    let state = if resumes { JobState::Restarting } else { JobState::Failed };
    Job { state: state.into(), error: "its master stopped while it was running".to_owned(), ..job }
}
