//! Gathers the facts from which the machine of a build decides.

use std::sync::Arc;

use rainstorm_base::sync::lock;
use rainstorm_catalog::{Catalog, Materialization, TableDefinition};
use rainstorm_core::Result;
use rainstorm_jobs::JobState;
use rainstorm_jobs::record::JobRecord;
use rainstorm_master::registry::job::Job;
use rainstorm_pipelines::build::{
    self, EndedJob, Failure, Inspection, Kind, Progress, Served, State, Stored, View,
};
use rainstorm_timeline::{Timeline, Timestamp};

use super::backlog::Backlog;
use super::inputs::{Inputs, followed, is_being_built};
use super::stored::StoredBuild;
use crate::planning::{TICKED_VARIABLE, VIEW_VARIABLE};

/// The view whose newest build is being reconciled, in one version of the catalog.
#[derive(Clone, Copy)]
pub(super) struct Newest<'a> {
    pub(super) view: &'a Arc<TableDefinition>,
    pub(super) record: &'a Materialization,
    pub(super) catalog: &'a Catalog,
}

impl Newest<'_> {
    pub(super) fn described(self) -> View {
        let kind = match self.view {
            view if !view.is_sink() => Kind::View,
            sink if sink.is_sink_into_catalog() => Kind::CatalogSink,
            sink if sink.notifies() => Kind::NotifyingSink,
            _ => Kind::Sink,
        };
        let served = match self.record.served {
            None => Served::Nothing,
            Some(served) if served == self.record.build => Served::This,
            Some(_) => Served::Earlier,
        };
        View { kind, served }
    }
}

impl StoredBuild<'_> {
    /// Describes a failure of the build at a timestamp.
    pub(super) fn failure(self, error: String, at: Timestamp) -> Failure {
        Failure { error, at: at.0, checkpoint: self.pipelines.last_checkpoint(self.build) }
    }
}

/// What a reconciler remembers about the inputs of its build.
#[derive(Default)]
pub(super) struct Facts {
    /// `None` until the build's submission has been read or written under this leader.
    pub(super) inputs: Option<Inputs>,
    backlog: Backlog,
}

impl Facts {
    pub(super) fn inspect(
        &mut self,
        stored: StoredBuild<'_>,
        newest: Newest<'_>,
        job: Option<&Job>,
    ) -> Result<Inspection> {
        let StoredBuild { pipelines, build, timeline } = stored;
        let tables = followed(newest.record, newest.catalog)?;
        let has_input_changed = match build.state() {
            State::Failed(failure) => timeline.has_changed(&build.url, Timestamp(failure.at)),
            _ => false,
        };
        Ok(Inspection {
            lost_input: self.lost_input(timeline, &build.url, newest.view, &tables),
            job: job.map(inspect_job),
            checkpoint: pipelines.last_checkpoint(build),
            has_input_changed,
            is_awaited: lock(&build.notes).is_awaited,
            is_on_timeline: stored.own_timeline().is_some(),
        })
    }

    /// Returns the cause for a rebuild if a followed view has been rebuilt, or the timeline lacks the
    /// changes of an input.
    fn lost_input(
        &mut self,
        timeline: &Timeline,
        url: &str,
        view: &TableDefinition,
        tables: &[Arc<TableDefinition>],
    ) -> Option<String> {
        let moved = self.inputs.as_mut()?.moved(tables, timeline, view.is_sink());
        let moved = moved.map(|table| format!("'{table}' has been rebuilt"));
        moved.or_else(|| timeline.why_broken(url))
    }

    /// Reads what is stored about a build whose job has ended, or has not been started.
    pub(super) async fn read_stored(
        &mut self,
        stored: StoredBuild<'_>,
        newest: Newest<'_>,
        job: Option<&Job>,
    ) -> Result<Stored> {
        let tables = followed(newest.record, newest.catalog)?;
        let record = stored.record().await?;
        let cause = self.cause_of_rebuild(stored, newest, &record, job.is_some()).await?;
        let lost_input = self.lost_input(stored.timeline, &stored.build.url, newest.view, &tables);
        let ended = |job: &Job| {
            let error = Some(job.describe().error).filter(|error| !error.is_empty());
            let error = error.unwrap_or_else(|| "its job was cancelled".to_owned());
            let failure = stored.failure(error, job.freshness().tick);
            EndedJob { is_suspended: job.state() == JobState::Suspended, failure }
        };
        Ok(Stored {
            cause_of_rebuild: lost_input.or(cause),
            is_submitted: record.submission.is_some(),
            has_finished: record.last_run.as_ref().is_some_and(|run| !run.finished.is_empty()),
            has_unbuilt_input: tables.iter().any(|table| is_being_built(table)),
            job: job.map(ended),
        })
    }

    /// Returns why the build cannot continue from what is stored, if it cannot.
    async fn cause_of_rebuild(
        &mut self,
        stored: StoredBuild<'_>,
        Newest { view, record, .. }: Newest<'_>,
        job_record: &JobRecord,
        has_job: bool,
    ) -> Result<Option<String>> {
        let has = |variable| {
            let submission = job_record.submission.as_ref();
            submission.map(|submission| submission.request.variables.contains_key(variable))
        };
        let is_own = has(VIEW_VARIABLE);
        if is_own == Some(false) || is_own.is_none() && job_record.last_run.is_some() {
            return Ok(Some("another job has its name".to_owned()));
        }
        if is_own.is_none() {
            let has_rows = stored.has_rows().await || record.served == Some(record.build);
            return Ok(has_rows.then(|| "its job has been removed".to_owned()));
        }
        if self.inputs.is_none() {
            let catalog = &stored.pipelines.planner.catalog;
            let bound = catalog.parse(job_record.definitions().catalog.clone()).await?;
            let is_ticked = has(TICKED_VARIABLE) == Some(true);
            self.inputs =
                Some(Inputs::new(&view.record_of_job(record, &bound), &bound, is_ticked)?);
        }
        // Its source has failed if the new version of that input lacks one of the old rows.
        if has_job
            && !view.is_sink()
            && let Some(input) = stored.timeline.replaced_append_only_input(&stored.build.url)
        {
            return Ok(Some(format!("rows of '{input}' have changed in its new version")));
        }
        let Some(inputs) = &self.inputs else { return Ok(None) };
        let latest = stored.checkpoint(u64::MAX).await?;
        let lost = inputs.lost(latest.as_ref(), &stored.pipelines.node.connectors).await?;
        Ok(lost.map(|table| format!("the changes of '{table}' cannot be followed")))
    }

    /// Returns whether the `published` checkpoint includes the backlog of the build's inputs.
    pub(super) async fn backlog(
        &mut self,
        stored: StoredBuild<'_>,
        record: &Materialization,
        job: Option<&Job>,
        published: u64,
    ) -> Result<build::Backlog> {
        let Some(graph) = job.and_then(Job::graph) else { return Ok(build::Backlog::Unknown) };
        let Some(manifest) = stored.checkpoint(published).await? else {
            return Ok(build::Backlog::Unknown);
        };
        let followed = self.inputs.as_ref().map_or_else(|| record.followed.clone(), Inputs::names);
        let context = &stored.pipelines.node.connectors;
        let is_read = self.backlog.is_read_by(&manifest, &graph, &followed, context).await?;
        Ok(if is_read { build::Backlog::Read } else { build::Backlog::Unread })
    }
}

fn inspect_job(job: &Job) -> build::Job {
    let freshness = job.freshness();
    let progress = Progress {
        has_worked: freshness.as_of_ms.is_some(),
        published: freshness.checkpoint,
        has_backlog: freshness.has_backlog,
    };
    match job.state() {
        JobState::Finished => build::Job::Finished,
        state if state.is_end() => build::Job::Ended,
        JobState::Running => build::Job::Running(progress),
        _ => build::Job::Changing(progress),
    }
}
