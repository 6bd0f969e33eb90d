//! Compares the script of a job with what is stored under its name, and starts it again.

use object_store::path::Path;
use rainstorm_catalog::Catalog;
use rainstorm_core::Error;
use rainstorm_jobs::record::{Definitions, JobRecord};
use rainstorm_jobs::{CheckpointStore, JobState, restore};
use rainstorm_macros::boxed;
use rainstorm_proto::client::{ExecuteRequest, Failed};

use super::{ProjectHost, failure};
use crate::events::{Stop, failed_with};
use crate::script::admission::submission_refusal;
use crate::script::stop::NotStopped;
use crate::table_paths::uses_directory;

/// The script that was last submitted under a name.
#[derive(Debug)]
pub struct SubmittedJob {
    /// The SQL, with its settings.
    pub request: ExecuteRequest,
    /// The definitions that it was started with.
    pub definitions: Catalog,
    /// Whether this leader runs its job.
    pub is_running: bool,
    /// Whether its input has ended.
    pub has_finished: bool,
}

/// Whether a script can continue from the last checkpoint under its name.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum JobFit {
    /// There is none.
    NoCheckpoint,
    /// The script can continue.
    Fits,
    /// The script cannot continue, for this reason.
    Refused(String),
}

/// A script with one job, compared with the cluster.
#[derive(Debug)]
pub struct JobStanding {
    /// The present script of that name.
    pub submitted: Option<SubmittedJob>,
    /// The definitions that the script uses.
    pub definitions: Catalog,
    /// Whether the state of the present script suits the new one.
    pub fit: JobFit,
}

impl ProjectHost {
    /// Returns whether anything is stored under the name of a job.
    #[boxed]
    pub async fn has_job(&self, name: &str) -> Result<bool, Failed> {
        crate::job_names::check(name).map_err(failure)?;
        let record = self.scripts.node.job_records().read(name).await.map_err(failed_with)?;
        Ok(record != JobRecord::default())
    }

    /// Plans a script with the definitions of `catalog`, and compares it with the job of its name.
    #[boxed]
    pub async fn examine_job(
        &self,
        catalog: &Catalog,
        request: &ExecuteRequest,
    ) -> Result<JobStanding, Failed> {
        self.standing(catalog, request).await.map_err(failure)
    }

    async fn standing(
        &self,
        catalog: &Catalog,
        request: &ExecuteRequest,
    ) -> Result<JobStanding, Stop> {
        let scripts = &self.scripts;
        let name = &request.job_name;
        let records = scripts.node.job_records();
        let manifest = records.latest_manifests(name, &scripts.node.writer).await?.pop();
        let choices = manifest.as_ref().map(|manifest| &manifest.choices);
        let planned = Box::pin(scripts.planner.plan_with(catalog, request, choices)).await?;
        if let Some(refusal) = submission_refusal(&planned.steps) {
            return Err(Error::Invalid(refusal).into());
        } else if !planned.checkpoint_storage.is_empty() {
            let message = "the job of a project cannot keep its checkpoints outside the cluster";
            return Err(Error::Invalid(message.to_owned()).into());
        }
        let directory = Path::from_iter(["jobs", name, "steps", "1"]);
        let store =
            CheckpointStore::new(scripts.node.files.clone(), directory, &scripts.node.writer);
        let held = store.head().await?;
        let fit = match (manifest.zip(held), planned.durable_jobs().next()) {
            (Some((manifest, held)), Some((plan, semantics))) => {
                let graph = restore::with_stored_ids(&plan.graph, &manifest);
                match restore::check_semantics(&graph, semantics, &manifest)
                    .and_then(|()| restore::check(&graph, &held.head, &manifest))
                {
                    Ok(()) => JobFit::Fits,
                    Err(Error::Restore { reason, .. }) => JobFit::Refused(reason),
                    Err(other) => return Err(other.into()),
                }
            }
            _ => JobFit::NoCheckpoint,
        };
        let record = records.read(name).await?;
        let mut submitted = None;
        if let Some(submission) = &record.submission {
            let mut jobs = record.jobs.values();
            submitted = Some(SubmittedJob {
                request: submission.request.clone(),
                definitions: scripts
                    .planner
                    .catalog
                    .parse(record.definitions().catalog.clone())
                    .await?,
                is_running: !scripts.jobs.running_inserts(name).is_empty(),
                has_finished: jobs.len() > 0
                    && jobs.all(|job| job.state() == Some(JobState::Finished)),
            });
        }
        let definitions =
            scripts.planner.catalog.parse(planned.definitions.catalog.clone()).await?;
        Ok(JobStanding { submitted, definitions, fit })
    }

    /// Returns the names of the running jobs that write the stored table with this URL.
    pub fn writers_of(&self, url: &str) -> Vec<String> {
        self.scripts.running_writers(url).iter().map(|job| job.script.clone()).collect()
    }

    /// Returns the names of the running jobs that read or write that table, apart from those of views.
    pub fn users_of(&self, url: &str) -> Vec<String> {
        let mut jobs = self.scripts.jobs.unfinished().0;
        jobs.retain(|job| {
            !self.scripts.pipelines.views.has_job(&job.script)
                && job.graph().is_some_and(|graph| uses_directory(&graph, url))
        });
        jobs.iter().map(|job| job.script.clone()).collect()
    }

    /// Stops a job, unless it has stopped.
    #[boxed]
    pub async fn stop_job(&self, name: &str) -> Result<(), Failed> {
        match self.scripts.stop_job(name).await {
            Err(NotStopped::Failed(error)) => Err(failed_with(error)),
            _ => self.scripts.node.job_records().stop(name, None).await.map_err(failed_with),
        }
    }

    /// Makes the next restore of a stopped job use the present definitions, and only its own settings.
    #[boxed]
    pub async fn forget_definitions(&self, name: &str) -> Result<(), Failed> {
        let forget = |record: &mut JobRecord| {
            record.set_definitions(Definitions::default());
            record.last_run.iter_mut().for_each(|run| run.settings.clear());
        };
        self.scripts.node.job_records().update(name, forget).await.map_err(failed_with)
    }
}
