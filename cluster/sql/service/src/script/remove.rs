//! Removes stopped jobs, with their records, checkpoints and savepoints.

use std::time::Duration;

use rainstorm_core::Error;
use rainstorm_proto::client::execute_event::Event;

use super::{ScriptRun, Scripts};
use crate::events::{Events, Stop, send};
use crate::job_names;
use crate::users::logged_name;

/// How long to wait for a script whose jobs have just ended to record that it has stopped.
const CLAIM_TIMEOUT: Duration = Duration::from_secs(5);

impl Scripts {
    /// Removes all that is kept under a script's name, and returns whether there was anything.
    ///
    /// # Errors
    /// `Invalid` if one of its jobs runs, or `Storage`.
    pub(crate) async fn remove_jobs(&self, name: &str) -> Result<bool, Error> {
        let were_listed = self.jobs.remove(name)?;
        self.runner.release_leases(name).await?;
        Ok(self.node.job_records().remove(name).await? > 0 || were_listed)
    }
}

impl ScriptRun {
    /// Runs DROP JOB.
    pub(super) async fn drop_job(
        &self,
        name: &str,
        if_exists: bool,
        events: &Events,
    ) -> Result<(), Stop> {
        job_names::check(name)?;
        // The empty name would stand for the directory of all jobs.
        let change = if !name.is_empty() && self.remove_stopped(name).await? {
            format!("job {name} dropped")
        } else if if_exists {
            format!("job {name} does not exist")
        } else {
            return Err(Error::Invalid(format!("there is no job {name}")).into());
        };
        tracing::info!(user = logged_name(self.session.user.as_ref()), change, "DDL");
        send(events, Event::Message(change)).await
    }

    /// Returns whether there was a job to remove.
    async fn remove_stopped(&self, name: &str) -> Result<bool, Stop> {
        let scripts = &*self.scripts;
        let refuse = |why: &str| Stop::from(Error::Invalid(format!("job {name} {why}")));
        let running = || refuse("is running: stop it first with STOP JOB");
        if scripts.pipelines.views.has_job(name) {
            return Err(refuse("belongs to a materialized view: use DROP MATERIALIZED VIEW"));
        }
        // No script can start under the name between the check of its owner and the removal.
        let claim = scripts.jobs.claim(name, &[], scripts.node.clock.sleep(CLAIM_TIMEOUT)).await;
        let jobs = scripts.listed_as(name);
        scripts.check_owns(self.session.user.as_ref(), name, &jobs).await?;
        if claim.is_err() || jobs.iter().any(|job| job.state().is_some_and(|it| !it.is_end())) {
            return Err(running());
        }
        let Some(step) = jobs.first().filter(|_| jobs.iter().all(|job| job.name != name)) else {
            return Ok(scripts.remove_jobs(name).await?);
        };
        // The name is only an id. A query stores nothing under the name of its script.
        let Some(query) = scripts.jobs.find(name).filter(|job| !job.durable) else {
            let script = &step.name;
            return Err(refuse(&format!(
                "is a step of the script {script}: DROP JOB '{script}' removes all of its steps"
            )));
        };
        scripts.jobs.unlist(&query);
        Ok(true)
    }
}
