//! Logs the state of a job, and saves its status for the next leader.

use std::sync::Arc;
use std::time::Duration;

use rainstorm_base::log_target::EVENTS;
use rainstorm_base::time::TimestampMs;
use rainstorm_jobs::{Failure, JobState};
use rainstorm_proto::client;

use super::{Driver, JobRunner};
use crate::registry::job::Job;

/// The interval between attempts to save the final status of a job.
const SAVE_RETRY_INTERVAL: Duration = Duration::from_secs(2);

impl Driver {
    /// Publishes the job's final state. The leader then measures the log that the job retains.
    pub(super) fn publish_end(&self, state: JobState, failure: Option<Failure>, now: TimestampMs) {
        self.job.enter(state, failure, now);
        if self.has_enumerators && self.job.durable {
            self.runner.jobs.retained_logs.outdated.notify_one();
        }
    }

    /// Returns whether a later leader has taken a submitted job over. This master may not know yet that it has
    /// lost its term, and must not record that the job has ended.
    pub(super) fn has_later_leader(&self) -> impl Future<Output = bool> + Send + use<> {
        let store = self.run.config.adoptable.then(|| self.run.store.clone());
        let term = self.runner.jobs.leader_epoch();
        async move {
            let Some(store) = store else { return false };
            store.head().await.ok().flatten().is_some_and(|held| held.head.leader_epoch > term)
        }
    }

    /// Saves the job's status for the next leader, and returns whether that succeeded.
    pub(super) fn save_status(
        &self,
        status: client::Job,
    ) -> impl Future<Output = bool> + Send + 'static {
        let records = self.runner.node.job_records();
        async move {
            let kept = records.save_status(&status).await;
            if let Err(error) = &kept {
                tracing::warn!(
                    job_id = status.id, %error,
                    "cannot save the job's status; the next leader may not list it"
                );
            }
            kept.is_ok()
        }
    }
}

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
