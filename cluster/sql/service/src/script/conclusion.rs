//! How a submitted script ends, or is suspended because it cannot resume.
//!
//! The desired state of a suspended script stays `Running`, so the next leader tries again.

use std::sync::Arc;
use std::time::Duration;

use futures::TryStreamExt as _;
use rainstorm_core::{JobId, Result};
use rainstorm_jobs::JobState;
use rainstorm_proto::client::Job;
use rainstorm_sdfs::using_reserve;

use super::{ScriptRun, Scripts};
use crate::events::Stop;

/// The time between attempts to record that a script has stopped.
const RETRY_INTERVAL: Duration = Duration::from_secs(1);

impl ScriptRun {
    /// Deletes the checkpoints of a finished job of an unnamed script, which can never be restored.
    pub(super) async fn forget(&self, number: usize, id: &JobId) {
        if self.named {
            return;
        }
        let store = &self.scripts.node.files;
        let files = store.list(Some(&self.directory(number))).map_ok(|file| file.location);
        if let Err(error) = store.delete_stream(Box::pin(files)).try_collect::<Vec<_>>().await {
            tracing::warn!(job_id = %id, %error, "cannot delete the checkpoints of a finished job");
        }
    }

    fn log_failure(&self, error: &str, state: &str) {
        // The reconciler of a view warns once, and not at each retry.
        if !self.is_view {
            tracing::error!(job_id = self.name, error, "script {state}");
        }
    }

    /// Records how a script without a client has stopped.
    pub(crate) async fn conclude(&self, result: Result<(), Stop>) {
        let (jobs, name) = (&self.scripts.jobs, self.name.as_str());
        let is_suspended = self.is_resumed && !jobs.has_failed(name) || jobs.has_suspended(name);
        match result {
            Err(Stop::Failed(failed)) if is_suspended => {
                self.log_failure(&failed.message, "suspended");
                return jobs.suspend(name, &failed.message);
            }
            Err(Stop::Failed(failed)) => {
                self.log_failure(&failed.message, "failed");
                jobs.fail_inherited(name, &failed.message);
            }
            Err(Stop::Cancelled(job)) => {
                tracing::info!(job_id = %job, "script cancelled");
                jobs.fail_inherited(name, &format!("job {job} was cancelled"));
            }
            Ok(()) | Err(Stop::Disconnected) => {}
        }
        if let Some(id) = &self.submission
            && !jobs.is_stepping_down()
            && let Err(error) =
                using_reserve(self.scripts.node.job_records().stop(name, Some(id))).await
        {
            tracing::warn!(
                job_id = name, %error,
                "cannot record that a script has stopped; retrying"
            );
            rainstorm_base::spawn(retry_stop(
                Arc::clone(&self.scripts),
                name.to_owned(),
                id.clone(),
            ));
        }
    }
}

/// Retries until the record says that a submission has stopped. Otherwise the next leader would
/// resume it.
async fn retry_stop(scripts: Arc<Scripts>, name: String, id: String) {
    loop {
        tokio::select! {
            () = scripts.jobs.resigned() => return,
            () = scripts.node.clock.sleep(RETRY_INTERVAL) => {}
        }
        let records = scripts.node.job_records();
        if scripts.jobs.is_stepping_down() || records.stop(&name, Some(&id)).await.is_ok() {
            return;
        }
    }
}

impl Scripts {
    /// Cancels the suspended script with this name or job id. Returns whether there was one.
    pub(crate) async fn cancel_suspended(&self, name: &str) -> Result<bool> {
        let Some(Job { name, .. }) = self.jobs.suspended_of(name).pop() else { return Ok(false) };
        let records = self.node.job_records();
        // Its tables can be purged only once it has stopped.
        using_reserve(records.stop(&name, None)).await?;
        let now = self.node.clock.now_ms();
        for job in self.jobs.suspended_of(&name) {
            let state = JobState::Cancelled.into();
            let job = Job { state, error: String::new(), ended_ms: now, ..job };
            using_reserve(records.save_status(&job)).await?;
            self.jobs.cancel_suspended(job);
        }
        Ok(true)
    }
}
