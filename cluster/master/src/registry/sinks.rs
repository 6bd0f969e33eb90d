//! The status of a job's sinks: what the job waits for.

use std::sync::PoisonError;

use rainstorm_base::log_target::EVENTS;

use super::job::Job;

impl Job {
    /// Records why the job is waiting for a sink, or that it no longer is.
    pub(crate) fn wait_for_sink(&self, cause: Option<String>) {
        let mut wait = self.sink_wait.lock().unwrap_or_else(PoisonError::into_inner);
        if let (None, Some(cause)) = (&*wait, &cause) {
            tracing::warn!(target: EVENTS, job_id = %self.id, cause, "job waits for a sink");
        }
        *wait = cause;
    }

    /// Returns why the job is waiting for a sink, if it is.
    pub fn waits_for_sink(&self) -> Option<String> {
        self.sink_wait.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }
}
