//! The task that runs one build of a materialized view, and removes it when it is no longer needed.

use std::ops::ControlFlow;
use std::sync::Arc;
use std::time::Duration;

use rainstorm_base::sync::lock;
use rainstorm_base::time::Instant;
use rainstorm_catalog::{Catalog, Materialization, TableDefinition};
use rainstorm_core::{Error, ErrorKind, Result};
use rainstorm_jobs::record::JobRecord;
use rainstorm_jobs::{Failure, JobState};
use rainstorm_master::registry::job::Job;
use rainstorm_timeline::{Timeline, Timestamp};
use tokio::sync::watch;

use super::backlog::Backlog;
use super::builds::{Build, Failed, Report, Role};
use super::drafts::after_handovers;
use super::inputs::{Inputs, followed};
use super::moving::MOVE_PAUSE;
use super::origins::not_rebuilt;
use super::retry::{Retry, Since};
use super::stored::StoredBuild;
use super::wait::Wait;
use crate::planning::{TICKED_VARIABLE, VIEW_VARIABLE};
use crate::script::pipelines::Pipelines;

/// The pause after a step that has failed.
pub(super) const ERROR_PAUSE: Duration = Duration::from_secs(1);
/// How often a replaced build looks whether its readers have left it.
const READERS_PAUSE: Duration = Duration::from_millis(500);
/// The longest time between the checkpoints of a new sink that reads its backlog.
const BACKLOG_PAUSE_MAX: Duration = Duration::from_secs(10);
/// How long the files of a replaced build stay for running queries.
const GRACE_PERIOD: Duration = Duration::from_mins(10);

const AT_ONCE: Wait = Wait::Until(Instant::MIN);

pub(super) struct Reconciler {
    pipelines: Arc<Pipelines>,
    build: Arc<Build>,
    timeline: Arc<Timeline>,
    /// The job, until its end has been handled, and the timestamp at which it was started.
    job: Option<(Arc<Job>, Timestamp)>,
    /// `None` until the build's submission has been read or written under this leader.
    inputs: Option<Inputs>,
    /// The definitions with which its job was last compared.
    configured: Vec<Arc<TableDefinition>>,
    backlog: Backlog,
    /// The last checkpoint that had not caught up.
    checked: u64,
    retry: Retry,
    replaced_at: Option<Instant>,
    /// The earliest time at which a build of release 0.2 tries to move to the timeline.
    next_move: Instant,
}

impl Reconciler {
    fn new(pipelines: Arc<Pipelines>, build: Arc<Build>, timeline: Arc<Timeline>) -> Self {
        Self {
            pipelines,
            build,
            timeline,
            job: None,
            inputs: None,
            configured: Vec::new(),
            backlog: Backlog::default(),
            checked: 0,
            retry: Retry::default(),
            replaced_at: None,
            next_move: Instant::MIN,
        }
    }

    /// Opens the timeline, and then reconciles the build until it has been removed.
    pub(super) async fn run(pipelines: Arc<Pipelines>, build: Arc<Build>) {
        let timeline = loop {
            let error = match Box::pin(pipelines.runner.timeline().open()).await {
                Ok(timeline) => break timeline,
                Err(error) => error,
            };
            if !note_if_transient(&build, &error) {
                let error = Failure::from(error).text();
                let failed = Failed { error, at: Timestamp::default(), checkpoint: 0 };
                build.report.send_replace(Report::Failed(failed));
                lock(&build.notes).is_awaited = false;
            }
            pipelines.node.clock.sleep(ERROR_PAUSE).await;
        };
        Self::new(pipelines, build, timeline).take_steps().await;
    }

    async fn take_steps(mut self) {
        loop {
            // An idle reconciler does not hold the large future of a step.
            let outcome = Box::pin(self.step()).await;
            lock(&self.build.notes).retried_error = None;
            let pause = Wait::Until(self.pipelines.node.clock.instant() + ERROR_PAUSE);
            let wait = match outcome {
                Ok(ControlFlow::Break(())) => break,
                Ok(ControlFlow::Continue(wait)) => wait,
                Err(error) if note_if_transient(&self.build, &error) => pause,
                Err(error) => {
                    self.fail(Failure::from(error).text(), self.timeline.now());
                    pause
                }
            };
            wait.run(&self.pipelines.node.clock, &self.build, &self.timeline).await;
        }
        lock(&self.pipelines.views.builds).remove(&self.build.name);
        self.build.removed.cancel();
    }

    fn stored(&self) -> StoredBuild<'_> {
        StoredBuild { pipelines: &self.pipelines, build: &self.build, timeline: &self.timeline }
    }

    /// Publishes a report, after telling the timeline whether readers should wait for the build.
    fn report(&self, report: Report) {
        let is_down = !matches!(report, Report::Active | Report::Complete);
        self.timeline.set_down(&self.build.url, is_down);
        self.build.report.send_replace(report);
    }

    fn fail(&mut self, error: String, at: Timestamp) {
        if !matches!(self.build.report(), Report::Failed(earlier) if earlier.error == error) {
            let job_id = &self.build.name;
            tracing::warn!(job_id, error, "a materialized view has failed; retrying");
        }
        self.retry.failed(self.pipelines.node.clock.instant());
        let checkpoint = self.timeline.checkpoint(&self.build.url);
        let checkpoint = checkpoint.map_or(0, |checkpoint| checkpoint.number);
        self.report(Report::Failed(Failed { error, at, checkpoint }));
        lock(&self.build.notes).is_awaited = false;
    }

    async fn step(&mut self) -> Result<ControlFlow<(), Wait>> {
        let (snapshot, role) = {
            let index = self.pipelines.view_index().await?;
            (Arc::clone(&index.snapshot), index.role_of(&self.build))
        };
        let now = self.pipelines.node.clock.instant();
        let role =
            after_handovers(&self.timeline, &self.build.url, role, &snapshot.catalog).await?;
        let is_read = self.timeline.is_still_read(&self.build.url);
        if let Role::Newest(view, _) = &role
            && self.is_forbidden(view, &snapshot.catalog).await?
        {
            return Ok(ControlFlow::Continue(Wait::Catalog));
        }
        let wait = match role {
            Role::Newest(view, record) if self.pipelines.is_abandoned(&view, &record) => {
                self.pipelines.discard_draft(&record.id).await.map(|()| Wait::Catalog)?
            }
            Role::Newest(view, record) if !record.is_suspended => {
                self.reconfigure(&view, &record, &snapshot.catalog).await?;
                self.maintain(&view, &record, &snapshot.catalog).await?
            }
            Role::Replaced if is_read => {
                self.suspend().await.map(|_| Wait::Until(now + READERS_PAUSE))?
            }
            Role::Newest(..) | Role::Served => self.suspend().await?,
            Role::Orphaned => {
                if self.build.report() != Report::Suspended {
                    tracing::warn!(
                        job_id = self.build.name,
                        "the catalog lacks a view that was not dropped; its rows are kept"
                    );
                }
                self.suspend().await?
            }
            Role::Replaced if now < *self.replaced_at.get_or_insert(now) + GRACE_PERIOD => {
                self.suspend().await?;
                self.stored().retire().await?;
                Wait::Until(self.replaced_at.unwrap_or(now) + GRACE_PERIOD)
            }
            Role::Replaced | Role::Dropped => {
                self.suspend().await?;
                return self.stored().remove().await.map(ControlFlow::Break);
            }
        };
        Ok(ControlFlow::Continue(wait))
    }

    /// Stops the job of a sink whose owner may not read its input, and returns whether that is the case.
    async fn is_forbidden(&mut self, view: &TableDefinition, catalog: &Catalog) -> Result<bool> {
        let why = self.pipelines.why_forbidden(view, catalog).await?;
        let was_forbidden = matches!(self.build.report(), Report::Forbidden(_));
        match &why {
            Some(why) if was_forbidden => self.report(Report::Forbidden(why.clone())),
            Some(why) => {
                self.job = None;
                self.stored().stop().await?;
                tracing::warn!(sink = view.name, cause = why, "a sink has stopped");
                self.report(Report::Forbidden(why.clone()));
            }
            None if was_forbidden => self.report(Report::Suspended),
            None => {}
        }
        Ok(why.is_some())
    }

    /// Stops the job if ALTER has changed its settings or its external tables. It then starts again from
    /// its checkpoint.
    async fn reconfigure(
        &mut self,
        view: &Arc<TableDefinition>,
        record: &Materialization,
        catalog: &Catalog,
    ) -> Result<()> {
        let inputs = record.inputs().iter().filter_map(|name| catalog.exact_table(name));
        let definitions: Vec<_> = inputs.chain([view]).cloned().collect();
        if definitions.iter().map(Arc::as_ptr).eq(self.configured.iter().map(Arc::as_ptr)) {
            return Ok(());
        }
        if Box::pin(self.stored().reconfigure(view, record, catalog)).await? {
            self.job = None;
            if matches!(self.build.report(), Report::Failed(_) | Report::Complete) {
                self.report(Report::Active);
            }
        }
        self.configured = definitions;
        Ok(())
    }

    async fn maintain(
        &mut self,
        view: &TableDefinition,
        record: &Materialization,
        catalog: &Catalog,
    ) -> Result<Wait> {
        let report = self.build.report();
        if matches!(report, Report::Stale(_)) {
            return Ok(Wait::Catalog);
        }
        let tables = followed(record, catalog)?;
        if let Some(cause) = self.lost_input(view, &tables) {
            return self.rebuild(view, record, catalog, &cause).await;
        }
        match (self.job.as_ref().map(|(job, _)| Arc::clone(job)), &report) {
            (Some(job), _) if job.state() == JobState::Finished => {
                return self.complete(view, record).await;
            }
            (Some(job), _) if !job.state().is_end() => return self.watch(job, view, record).await,
            (None, Report::Complete) => return self.complete(view, record).await,
            (None, Report::Failed(failed)) if let Some(wait) = self.pause(failed) => {
                return Ok(wait);
            }
            _ => {}
        }
        let stored = self.stored().record().await?;
        let cause = self.cause_of_rebuild(view, record, &stored).await?;
        if let Some(cause) = self.lost_input(view, &tables).or(cause) {
            return self.rebuild(view, record, catalog, &cause).await;
        }
        if stored.last_run.as_ref().is_some_and(|run| !run.finished.is_empty()) {
            return self.complete(view, record).await;
        }
        if let Some((job, started)) = self.job.take() {
            if job.state() == JobState::Suspended
                && record.served.is_some()
                && (view.notifies() || view.is_sink_into_catalog())
            {
                let suspend = |it: &mut Materialization| it.is_suspended = true;
                return self
                    .pipelines
                    .change_view((&view.name, &record.id), suspend)
                    .await
                    .map(|_| Wait::Catalog);
            }
            let error = Some(job.describe().error).filter(|error| !error.is_empty());
            let error = error.unwrap_or_else(|| "its job was cancelled".to_owned());
            self.fail(error, started.max(job.freshness().tick));
            return Ok(AT_ONCE);
        }
        // It would have to be built again once that input is.
        let awaits_input = stored.submission.is_none()
            && tables.iter().any(|it| super::inputs::is_being_built(it));
        if !awaits_input {
            self.start(view, record, catalog, stored.submission.is_none()).await?;
        }
        if report == Report::Suspended {
            self.report(Report::Active);
        }
        Ok(if awaits_input { Wait::Catalog } else { AT_ONCE })
    }

    /// Returns the cause for a rebuild if a followed view has been rebuilt, or the timeline lacks the
    /// changes of an input.
    fn lost_input(
        &self,
        view: &TableDefinition,
        tables: &[Arc<TableDefinition>],
    ) -> Option<String> {
        let moved = self.inputs.as_ref()?.moved(tables, &self.timeline, view.is_sink());
        let moved = moved.map(|table| format!("'{table}' has been rebuilt"));
        moved.or_else(|| self.timeline.why_broken(&self.build.url))
    }

    /// Returns what a failed build waits for, unless it is to be started again now.
    fn pause(&self, failed: &Failed) -> Option<Wait> {
        let has_changed = self.timeline.has_changed(&self.build.url, failed.at);
        let due = self.retry.due(match (has_changed, lock(&self.build.notes).is_awaited) {
            (false, _) => Since::Nothing,
            (true, false) => Since::InputChanged,
            (true, true) => Since::Awaited,
        });
        let wait = Wait::Retry(due, (!has_changed).then_some(failed.at));
        (self.pipelines.node.clock.instant() < due).then_some(wait)
    }

    /// Serves the build once a published checkpoint includes the backlog of its inputs.
    async fn watch(
        &mut self,
        job: Arc<Job>,
        view: &TableDefinition,
        record: &Materialization,
    ) -> Result<Wait> {
        let (changes, freshness) = (job.changes(), job.freshness());
        if job.state().is_end() {
            return Ok(AT_ONCE);
        }
        let has_worked = freshness.as_of_ms.is_some()
            || matches!(self.build.report(), Report::Failed(failed) if self.pipelines.has_recovered(&self.build, &failed));
        if has_worked {
            self.retry.worked();
            self.report(Report::Active);
        }
        if record.served == Some(record.build) && self.stored().own_timeline().is_none() {
            return self.move_to_timeline(&job, &view.name, changes).await;
        }
        if record.served == Some(record.build) {
            return Ok(if has_worked { Wait::End(job) } else { Wait::Progress(changes) });
        }
        let published = freshness.checkpoint;
        if published != self.checked
            && !freshness.has_backlog
            && let Some(graph) = job.graph()
            && let Some(manifest) = self.stored().checkpoint(published).await?
        {
            let context = &self.pipelines.node.connectors;
            let followed =
                self.inputs.as_ref().map_or_else(|| record.followed.clone(), Inputs::names);
            if self.backlog.is_read_by(&manifest, &graph, &followed, context).await? {
                return self.serve(view, record).await.map(|()| Wait::Progress(changes));
            }
            self.checked = published;
        }
        if view.is_sink_into_catalog() {
            // CREATE does not wait for a long commit interval.
            let pause = Duration::from_secs(published + 1).min(BACKLOG_PAUSE_MAX);
            return Ok(Wait::Checkpoint(changes, pause));
        }
        Ok(Wait::Progress(changes))
    }

    /// Moves a build of release 0.2 once its job runs.
    async fn move_to_timeline(
        &mut self,
        job: &Job,
        view: &str,
        changes: watch::Receiver<()>,
    ) -> Result<Wait> {
        let clock = Arc::clone(&self.pipelines.node.clock);
        if clock.instant() < self.next_move {
            return Ok(Wait::Until(self.next_move));
        }
        if job.state() != JobState::Running {
            return Ok(Wait::Progress(changes));
        }
        if let Err(error) = Box::pin(self.stored().try_move(view, job)).await {
            tracing::warn!(view, %error, "a materialized view cannot move to the timeline yet");
        }
        self.next_move = clock.instant() + MOVE_PAUSE;
        if matches!(job.state(), JobState::Cancelling | JobState::Cancelled) {
            job.ended().await;
            (self.job, self.inputs) = (None, None);
        }
        Ok(AT_ONCE)
    }

    async fn complete(&mut self, view: &TableDefinition, record: &Materialization) -> Result<Wait> {
        self.job = None;
        self.report(Report::Complete);
        self.serve(view, record).await.map(|()| Wait::Catalog)
    }

    async fn serve(&self, view: &TableDefinition, record: &Materialization) -> Result<()> {
        if record.served != Some(record.build) {
            let serve = |it: &mut Materialization| it.served = it.served.max(Some(record.build));
            self.pipelines.change_view((&view.name, &record.id), serve).await?;
        }
        Ok(())
    }

    /// Hands over to the next build, unless that would lose rows.
    async fn rebuild(
        &mut self,
        view: &TableDefinition,
        record: &Materialization,
        catalog: &Catalog,
        cause: &str,
    ) -> Result<Wait> {
        let why = if view.is_sink() && record.served.is_some() {
            Some(format!("{cause}; to write all rows again, drop the sink and create it again"))
        } else {
            let lost = Box::pin(self.pipelines.lost_history(view, record, catalog)).await?;
            lost.map(|lost| not_rebuilt(&view.name, cause, &lost))
        };
        if let Some(why) = why {
            self.job = None;
            self.stored().stop().await?;
            tracing::warn!(view = view.name, cause = why, "a materialized view is stale");
            self.report(Report::Stale(why));
            return Ok(Wait::Catalog);
        }
        tracing::info!(view = view.name, cause, "rebuilding a materialized view");
        let advance = |it: &mut Materialization| it.build = it.build.max(record.build + 1);
        self.pipelines.change_view((&view.name, &record.id), advance).await.map(|_| Wait::Catalog)
    }

    /// Returns why the build cannot continue from what is stored, if it cannot.
    async fn cause_of_rebuild(
        &mut self,
        view: &TableDefinition,
        record: &Materialization,
        stored: &JobRecord,
    ) -> Result<Option<String>> {
        let has = |variable| {
            stored.submission.as_ref().map(|it| it.request.variables.contains_key(variable))
        };
        let is_own = has(VIEW_VARIABLE);
        if is_own == Some(false) || is_own.is_none() && stored.last_run.is_some() {
            return Ok(Some("another job has its name".to_owned()));
        }
        if is_own.is_none() {
            let has_rows = self.stored().has_rows().await || record.served == Some(record.build);
            return Ok(has_rows.then(|| "its job has been removed".to_owned()));
        }
        if self.inputs.is_none() {
            let catalog = &self.pipelines.planner.catalog;
            let bound = catalog.parse(stored.definitions().catalog.clone()).await?;
            let is_ticked = has(TICKED_VARIABLE) == Some(true);
            self.inputs =
                Some(Inputs::new(&view.record_of_job(record, &bound), &bound, is_ticked)?);
        }
        // Its source has failed if the new version of that input lacks one of the old rows.
        if self.job.is_some()
            && !view.is_sink()
            && let Some(input) = self.timeline.replaced_append_only_input(&self.build.url)
        {
            return Ok(Some(format!("rows of '{input}' have changed in its new version")));
        }
        let Some(inputs) = &self.inputs else { return Ok(None) };
        let latest = self.stored().checkpoint(u64::MAX).await?;
        let lost = inputs.lost(latest.as_ref(), &self.pipelines.node.connectors).await?;
        Ok(lost.map(|table| format!("the changes of '{table}' cannot be followed")))
    }

    /// Starts the job from its latest checkpoint, or submits it if it `is_new`.
    async fn start(
        &mut self,
        view: &TableDefinition,
        record: &Materialization,
        catalog: &Catalog,
        is_new: bool,
    ) -> Result<()> {
        self.retry.started(self.pipelines.node.clock.instant());
        if is_new {
            self.inputs = Some(Box::pin(self.stored().submit(view, record, catalog)).await?);
        }
        let started = self.timeline.now();
        self.job = Some((Box::pin(self.stored().resume()).await?, started));
        self.checked = 0;
        Ok(())
    }

    async fn suspend(&mut self) -> Result<Wait> {
        self.job = None;
        let is_running = !self.pipelines.jobs.running_inserts(&self.build.name).is_empty();
        if is_running || self.build.report() != Report::Suspended {
            self.stored().stop().await?;
            self.report(Report::Suspended);
        }
        Ok(Wait::Catalog)
    }
}

/// Returns whether a retry may cure the error. If so, the build's status shows it meanwhile.
fn note_if_transient(build: &Build, error: &Error) -> bool {
    let is_transient = matches!(error.kind(), ErrorKind::Retry | ErrorKind::Unavailable);
    if is_transient {
        tracing::info!(job_id = build.name, %error, "a materialized view waits");
    }
    lock(&build.notes).retried_error = is_transient.then(|| error.to_string());
    is_transient
}
