//! How a submitted script ends, or is suspended because it cannot resume.
//!
//! A suspended script keeps its `submitted` record, so the next leader tries again. An ended one keeps only its SQL.

use rainstorm_engine::Result;
use rainstorm_jobs::JobState;
use rainstorm_jobs::record::{history as past_jobs, submitted};
use rainstorm_proto::client::Job;

use super::{ScriptRun, Scripts};
use crate::events::Stop;

impl ScriptRun {
    /// Records how a script without a client has stopped.
    pub(crate) async fn conclude(&self, result: Result<(), Stop>) {
        let (jobs, name) = (&self.scripts.jobs, self.name.as_str());
        match result {
            Err(Stop::Failed(failed)) if self.is_taken_up && !jobs.has_failed(name) => {
                tracing::error!(job_id = name, error = failed.message, "script suspended");
                return jobs.suspend(name, &failed.message);
            }
            Err(Stop::Failed(failed)) => {
                tracing::error!(job_id = name, error = failed.message, "script failed");
                jobs.set_aside(name, &failed.message);
            }
            Err(Stop::Cancelled(job)) => {
                tracing::info!(job_id = %job, "script cancelled");
                jobs.set_aside(name, &format!("job {job} was cancelled"));
            }
            Ok(()) | Err(Stop::Gone) => {}
        }
        if self.named
            && !jobs.are_suspended()
            && let Err(error) = submitted::retire(&self.scripts.node.files, name).await
        {
            tracing::warn!(job_id = name, %error, "a script that has ended would be started again");
        }
    }
}

impl Scripts {
    /// Cancels the suspended script with this name or job id. Returns whether there was one.
    pub(crate) async fn cancel_suspended(&self, name: &str) -> Result<bool> {
        let Some(Job { name, .. }) = self.jobs.suspended_of(name).pop() else { return Ok(false) };
        submitted::retire(&self.node.files, &name).await?;
        let now = self.node.clock.now_ms();
        for job in self.jobs.suspended_of(&name) {
            let state = JobState::Cancelled.name().to_owned();
            let job = Job { state, error: String::new(), ended_ms: now, ..job };
            past_jobs::keep(&*self.node.files, &job).await?;
            self.jobs.cancel_suspended(job);
        }
        Ok(true)
    }
}
