//! Submits, resumes, stops and removes the job of a build, and deletes its rows.

use std::collections::BTreeMap;
use std::future::pending;
use std::sync::Arc;
use std::time::Duration;

use futures::stream::BoxStream;
use futures::{StreamExt as _, TryStreamExt as _};
use object_store::path::Path;
use rainstorm_base::ids::unique_id;
use rainstorm_catalog::{Catalog, Materialization, TableDefinition};
use rainstorm_core::connector::{LeaseStore, view_errors};
use rainstorm_core::{Error, Result};
use rainstorm_jobs::record::{Definitions, DesiredState, JobRecord, Submission};
use rainstorm_jobs::{Manifest, Message};
use rainstorm_master::registry::job::Job;
use rainstorm_pipelines::build::State;
use rainstorm_planner::to_definitions;
use rainstorm_proto::client::ExecuteRequest;
use rainstorm_timeline::Timeline;

use super::builds::Build;
use super::inputs::Inputs;
use super::job_of;
use crate::planning::VIEW_VARIABLE;
use crate::script::pipelines::Pipelines;
use crate::upgrade;

/// The settings that ALTER MATERIALIZED VIEW changes.
const ALTERABLE: [&str; 4] = [
    "pool",
    "execution.checkpointing.interval",
    "parallelism.default",
    Materialization::ERROR_LIMIT,
];
/// How long a stopped job may take to release its name.
const CLAIM_TIMEOUT: Duration = Duration::from_secs(10);
/// How long a new build waits for the release of the leases of earlier builds.
const RELEASE_TIMEOUT: Duration = Duration::from_secs(5);

/// The job record, the checkpoints and the rows of a build.
#[derive(Clone, Copy)]
pub(super) struct StoredBuild<'a> {
    pub(super) pipelines: &'a Arc<Pipelines>,
    pub(super) build: &'a Build,
    pub(super) timeline: &'a Arc<Timeline>,
}

impl<'a> StoredBuild<'a> {
    /// Returns the timeline if the build is on it.
    pub(super) fn own_timeline(self) -> Option<&'a Arc<Timeline>> {
        self.timeline.is_view(&self.build.url).then_some(self.timeline)
    }

    /// Returns the last checkpoint whose rows are published, given the last that its job has reported.
    pub(super) async fn checkpoint(self, published: u64) -> Result<Option<Manifest>> {
        if let Some(timeline) = self.own_timeline() {
            let checkpoint = timeline.checkpoint(&self.build.url);
            return checkpoint.map(|it| Manifest::from_json(&it.manifest)).transpose();
        }
        upgrade::views::checkpoint(&self.pipelines.checkpoints_of(&self.build.name), published)
            .await
    }

    /// Returns whether an earlier job may have given it rows.
    pub(super) async fn has_rows(self) -> bool {
        self.own_timeline().is_some() || self.files().next().await.is_some()
    }

    /// Stores the submission of a new build, and returns the tables that it follows.
    pub(super) async fn submit(
        self,
        view: &TableDefinition,
        record: &Materialization,
        catalog: &Catalog,
    ) -> Result<Inputs> {
        let (definitions, mut request) = self.new_job(view, record, catalog).await?;
        self.release_earlier_builds(record).await?;
        // The job reports a log that cannot be reached. Without origins, a rebuild is refused more
        // often than necessary.
        let origins = Box::pin(self.pipelines.origins(view, record, catalog)).await;
        origins.unwrap_or_default().record_in(&mut request);
        self.store(&definitions, request).await?;
        Inputs::new(record, &definitions, true)
    }

    /// Returns the definitions and the request of a new build's job.
    pub(super) async fn new_job(
        self,
        view: &TableDefinition,
        record: &Materialization,
        catalog: &Catalog,
    ) -> Result<(Catalog, ExecuteRequest)> {
        let removals =
            Inputs::new(record, catalog, true)?.removals(&self.pipelines.node.connectors).await?;
        Ok(job_of(view, record, catalog, &removals))
    }

    /// Stores the submission of its job, unless it has one.
    pub(super) async fn store(self, definitions: &Catalog, request: ExecuteRequest) -> Result<()> {
        let (id, desired_state) = (unique_id().to_string(), DesiredState::Running);
        let new = Submission { id, desired_state, request, abandoned_checkpoints: [].into() };
        let submit = |stored: &mut JobRecord| {
            if stored.submission.is_none() {
                stored.submission = Some(new.clone());
                let catalog = to_definitions(definitions);
                stored.set_definitions(Definitions { catalog, ..Definitions::default() });
            }
        };
        self.pipelines.node.job_records().update(&self.build.name, submit).await.map(drop)
    }

    /// Gives a submitted job the settings and the external tables that the catalog has now. Returns whether
    /// they have changed, and the job has been stopped for that.
    pub(super) async fn reconfigure(
        self,
        view: &TableDefinition,
        record: &Materialization,
        catalog: &Catalog,
    ) -> Result<bool> {
        let (Pipelines { jobs, node, planner, .. }, name) = (&**self.pipelines, &self.build.name);
        let stored = self.record().await?;
        let submission = stored
            .submission
            .as_ref()
            .filter(|it| it.request.variables.contains_key(VIEW_VARIABLE));
        let Some(submission) = submission else { return Ok(false) };
        let bound = planner.catalog.parse(stored.definitions().catalog.clone()).await?;
        let (wanted, request) = job_of(view, record, catalog, &BTreeMap::new());
        let updated =
            view.updated_job(record, &bound, &wanted).map(|updated| to_definitions(&updated));
        let is_altered = |key| request.settings.get(key) != submission.request.settings.get(key);
        if updated.is_none() && !ALTERABLE.into_iter().any(is_altered) {
            return Ok(false);
        }
        self.stop().await?;
        // The last script writes the record until it releases the name.
        let _claim = jobs.claim(name, &[], node.clock.sleep(CLAIM_TIMEOUT)).await?;
        let update = |stored: &mut JobRecord| {
            stored
                .submission
                .iter_mut()
                .for_each(|it| it.request.settings.clone_from(&request.settings));
            if let Some(catalog) = updated.clone() {
                stored.set_definitions(Definitions { catalog, ..stored.definitions().clone() });
            }
        };
        node.job_records().update(name, update).await.map(|()| true)
    }

    /// Releases what the earlier builds of the view hold in other systems, once they have stopped.
    /// They never run again, and the new build may need a replication slot of the same name.
    async fn release_earlier_builds(self, record: &Materialization) -> Result<()> {
        let Pipelines { jobs, node, views, .. } = &**self.pipelines;
        let is_earlier = |name: &str| {
            let (id, build) = name.rsplit_once('-').unwrap_or_default();
            id == record.id && build.parse::<u64>().is_ok_and(|build| build < record.build)
        };
        let leases = LeaseStore::open(&node.connectors).ok().filter(|_| record.build > 1);
        let Some(leases) = leases else { return Ok(()) };
        // Their own reconcilers stop them.
        let builds = views.builds_of(&record.id).into_iter().filter(|name| is_earlier(name));
        let running: Vec<_> = builds.flat_map(|name| jobs.running_inserts(&name)).collect();
        for job in running {
            job.ended().await;
        }
        // The leader repeats a release that fails or is cut short.
        tokio::select! {
            released = leases.remove_if(is_earlier) => released,
            () = node.clock.sleep(RELEASE_TIMEOUT) => Ok(()),
        }
    }

    /// Starts the submitted job from its last checkpoint, or adopts its tasks.
    pub(super) async fn resume(self) -> Result<Arc<Job>> {
        let (Pipelines { jobs, node, views, .. }, name) = (&**self.pipelines, &self.build.name);
        if let Some(job) = jobs.running_inserts(name).pop() {
            views.note_job(&job);
            return Ok(job);
        }
        // The last script writes the record until it releases the name.
        drop(jobs.claim(name, &[], node.clock.sleep(CLAIM_TIMEOUT)).await?);
        self.catch_up().await?;
        let id = unique_id().to_string();
        let restart = |stored: &mut JobRecord| {
            // The tasks of a running submission may still be adopted.
            let submission = stored.submission.as_mut();
            if let Some(it) = submission.filter(|it| it.desired_state != DesiredState::Running) {
                (it.id, it.desired_state) = (id.clone(), DesiredState::Running);
            }
        };
        node.job_records().update(name, restart).await?;
        let mut started = self.build.job.subscribe();
        let resumed = self.pipelines.resume_script(name).await;
        resumed.inspect_err(|error| jobs.suspend(name, &error.to_string()))?;
        let script_ended = async {
            if jobs.claim(name, &[], pending()).await.is_err() {
                pending::<()>().await;
            }
        };
        let has_job = tokio::select! {
            biased;
            _ = started.changed() => true,
            () = script_ended => false,
        };
        self.build.job().filter(|_| has_job).ok_or_else(|| {
            let error = jobs.suspended_of(name).pop().map(|job| job.error);
            Error::Invalid(error.unwrap_or_else(|| "its job has not started".to_owned()))
        })
    }

    /// Copies the last checkpoint from the timeline to the store, from which jobs are resumed.
    async fn catch_up(self) -> Result<()> {
        let store = self.pipelines.checkpoints_of(&self.build.name);
        if let Some(checkpoint) = self.timeline.checkpoint(&self.build.url) {
            store.catch_up(&checkpoint.manifest).await?;
        }
        // A view that keeps failing takes no checkpoint after which its garbage would be deleted.
        if matches!(self.build.state(), State::Failed(_))
            && let Some(held) = store.head().await?
            && let Err(error) = store.collect_garbage(&held.head).await
        {
            tracing::debug!(job_id = self.build.name, %error, "old checkpoint files are kept");
        }
        Ok(())
    }

    /// Stops the job, so that no leader resumes it.
    pub(super) async fn stop(self) -> Result<()> {
        let (Pipelines { jobs, node, .. }, name) = (&**self.pipelines, &self.build.name);
        for job in jobs.running_inserts(name) {
            job.send(Message::Cancel);
            job.ended().await;
        }
        jobs.fail_inherited(name, "its materialized view has stopped it");
        // A view that is dropped must also stop on a full disk.
        rainstorm_sdfs::using_reserve(node.job_records().stop(name, None)).await
    }

    /// Takes a replaced build off the timeline, which frees its changes and those of its inputs. Its
    /// files keep its last rows.
    pub(super) async fn retire(self) -> Result<()> {
        let Some(timeline) = self.own_timeline() else { return Ok(()) };
        let urls = self.urls();
        Box::pin(timeline.flush_where(|url| urls.iter().any(|own| own == url))).await?;
        self.leave_timeline().await
    }

    /// Returns the URLs of its errors and of its rows.
    fn urls(self) -> Vec<String> {
        view_errors::url_for(&self.build.url).into_iter().chain([self.build.url.clone()]).collect()
    }

    async fn leave_timeline(self) -> Result<()> {
        for url in self.urls() {
            self.timeline.remove(&url).await?;
        }
        Ok(())
    }

    /// Deletes the rows, and then the job, by which the next leader would find them.
    pub(super) async fn remove(self) -> Result<()> {
        let (Pipelines { jobs, node, runner, .. }, name) = (&**self.pipelines, &self.build.name);
        let _claim = jobs.claim(name, &[], node.clock.sleep(CLAIM_TIMEOUT)).await?;
        self.leave_timeline().await?;
        let deleted = node.files.delete_stream(self.files()).try_collect::<Vec<_>>().await;
        deleted
            .map_err(|error| Error::storage("delete the files of a materialized view", error))?;
        runner.release_leases(name).await?;
        node.job_records().remove(name).await?;
        jobs.remove(name).map(drop)
    }

    fn files(self) -> BoxStream<'static, object_store::Result<Path>> {
        let list = |url: &String| {
            self.pipelines.node.files.list(Some(&Path::from(url.trim_start_matches("sdfs:///"))))
        };
        futures::stream::iter(self.urls().iter().map(list).collect::<Vec<_>>())
            .flatten()
            .map_ok(|file| file.location)
            .boxed()
    }
}
