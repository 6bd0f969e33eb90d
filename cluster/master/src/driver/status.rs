//! Logs the state of a job, and saves it for the next leader.

use std::sync::Arc;
use std::time::Duration;

use rainstorm_base::log_target::EVENTS;
use rainstorm_jobs::{Failure, JobState};

use super::JobRunner;
use crate::registry::job::Job;

/// The interval between attempts to save the final status of a job.
const SAVE_RETRY_INTERVAL: Duration = Duration::from_secs(2);

/// Retries saving a job's final status until the job is removed or started again. An outage of the
/// store may be the reason why the job ended.
pub(super) async fn retry_save_status(runner: JobRunner, job: Arc<Job>) {
    loop {
        tokio::select! {
            () = runner.jobs.resigned() => return,
            () = runner.node.clock.sleep(SAVE_RETRY_INTERVAL) => {}
        }
        let is_newest = runner.jobs.find(job.id.as_str()).is_some_and(|it| Arc::ptr_eq(&it, &job));
        if !is_newest || runner.node.job_records().save_status(&job.describe()).await.is_ok() {
            return;
        }
    }
}

/// Logs a change of a job's state.
pub(super) fn log_state(job: &Job, state: JobState, failure: Option<&Failure>) {
    let (job_id, error) = (&job.id, failure.cloned().map(Failure::text));
    match (state, state.name(), error) {
        (JobState::Failed | JobState::Suspended, state, error) => {
            let error = error.unwrap_or_default();
            tracing::error!(target: EVENTS, %job_id, state, error, "job ended");
        }
        // Later states carry the same failure, so it is logged only here.
        (JobState::Restarting | JobState::Cancelling, state, Some(error)) => {
            tracing::warn!(target: EVENTS, %job_id, state, error, "job state changed");
        }
        (end, state, _) if end.is_end() => {
            tracing::info!(target: EVENTS, %job_id, state, "job ended");
        }
        (_, state, _) => tracing::info!(target: EVENTS, %job_id, state, "job state changed"),
    }
}
