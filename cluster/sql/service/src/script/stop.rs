//! Cancels jobs: by their name or id, and when their script stops.

use std::sync::Arc;
use std::time::Duration;

use rainstorm_core::Error;
use rainstorm_jobs::{JobState, Message};
use rainstorm_master::registry::job::Job;

use super::Scripts;

/// How long a cancellation waits until it is stored.
const RECORD_WAIT: Duration = Duration::from_secs(5);

/// Why a job was not cancelled.
#[derive(Debug)]
pub(crate) enum NotStopped {
    /// There is no such job.
    Unknown(String),
    /// The job has ended already, or only its view may stop it.
    Ended(String),
    /// The record of a suspended job cannot be written.
    Failed(Error),
}

impl From<NotStopped> for Error {
    fn from(reason: NotStopped) -> Self {
        match reason {
            NotStopped::Unknown(message) | NotStopped::Ended(message) => Self::Invalid(message),
            NotStopped::Failed(error) => error,
        }
    }
}

impl Scripts {
    /// Cancels the running or suspended jobs with a name or id, and waits until they have stopped.
    pub(crate) async fn stop_job(&self, name: &str) -> Result<(), NotStopped> {
        if self.pipelines.views.has_job(name) {
            return Err(NotStopped::Ended(format!(
                "job {name} belongs to a materialized view: use ALTER MATERIALIZED VIEW … SUSPEND"
            )));
        }
        if self.cancel_suspended(name).await.map_err(NotStopped::Failed)? {
            return Ok(());
        }
        let unknown = || NotStopped::Unknown(format!("there is no job {name}"));
        let job = self.jobs.find_by_name(name).ok_or_else(unknown)?;
        if job.state().is_end() {
            let verb = if job.state() == JobState::Cancelled { "was" } else { "has" };
            let state = job.state().name();
            return Err(NotStopped::Ended(format!("job {name} {verb} {state} already")));
        }
        let mut running = self.jobs.running_inserts(name);
        if running.is_empty() {
            running.push(job);
        }
        for job in &running {
            job.send(Message::Cancel);
        }
        for job in &running {
            job.ended().await;
        }
        // The script releases its name once no later leader would resume it.
        if let Some(job) = running.iter().find(|job| job.durable) {
            drop(self.jobs.claim(&job.script, &[], self.node.clock.sleep(RECORD_WAIT)).await);
        }
        Ok(())
    }
}

/// Cancels the job when its script stops for any reason. Has no effect once the job has ended.
pub(super) struct CancelledWithScript(pub(super) Arc<Job>);

impl Drop for CancelledWithScript {
    fn drop(&mut self) {
        self.0.send(Message::Cancel);
    }
}
