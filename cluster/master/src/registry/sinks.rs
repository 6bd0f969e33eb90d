//! The status of a job's sinks: what the job waits for.

use rainstorm_base::log_target::EVENTS;
use rainstorm_base::sync::lock;

use super::job::Job;

impl Job {
    /// Records why the job is waiting for a sink, or that it no longer is.
    pub(crate) fn wait_for_sink(&self, cause: Option<String>) {
        let mut wait = lock(&self.sink_wait);
        if let (None, Some(cause)) = (&*wait, &cause) {
            tracing::warn!(target: EVENTS, job_id = %self.id, cause, "job waits for a sink");
        }
        *wait = cause;
    }

    /// Returns why the job is waiting for a sink, if it is.
    pub fn waits_for_sink(&self) -> Option<String> {
        lock(&self.sink_wait).clone()
    }
}
