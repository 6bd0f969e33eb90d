//! The task that runs one build of a materialized view, and removes it when it is no longer needed.
//!
//! The build's [`Machine`] decides. This driver gathers the facts, and performs the effects.

use std::sync::Arc;

use rainstorm_base::sync::lock;
use rainstorm_catalog::{Catalog, Index, Materialization, TableDefinition};
use rainstorm_core::{Error, ErrorKind, Result};
use rainstorm_jobs::JobState;
use rainstorm_master::registry::job::Job;
use rainstorm_pipelines::build::{
    self, ERROR_PAUSE, Effect, Event, Failure, Machine, Output, State,
};
use rainstorm_pipelines::status::ErrorState;
use rainstorm_timeline::Timeline;
use tokio::sync::watch;

use super::builds::{Build, Role};
use super::drafts::after_handovers;
use super::facts::{Facts, Newest};
use super::origins::not_rebuilt;
use super::stored::StoredBuild;
use super::unique::{UniqueRows, indexes_of};
use super::wait::wait_for;
use crate::script::pipelines::Pipelines;

pub(super) struct Reconciler {
    pipelines: Arc<Pipelines>,
    build: Arc<Build>,
    timeline: Arc<Timeline>,
    machine: Machine,
    facts: Facts,
    /// The job, until the machine has handled its end.
    job: Option<Arc<Job>>,
    /// The changes of the job since it was last inspected.
    job_changes: Option<watch::Receiver<()>>,
    /// The definitions with which the job was last compared.
    configured: Vec<Arc<TableDefinition>>,
    /// The unique indexes that the timeline checks.
    unique: Vec<Index>,
}

impl Reconciler {
    /// Opens the timeline, and then reconciles the build until it has been removed.
    pub(super) async fn run(pipelines: Arc<Pipelines>, build: Arc<Build>) {
        let timeline = loop {
            let error = match Box::pin(pipelines.timeline()).await {
                Ok(timeline) => break timeline,
                Err(error) => error,
            };
            if !note_if_transient(&build, &error) {
                let failure = Failure { error: text_of(error), at: 0, checkpoint: 0 };
                build.state.send_replace(State::Failed(failure));
                lock(&build.notes).is_awaited = false;
            }
            pipelines.node.clock.sleep(ERROR_PAUSE).await;
        };
        let reconciler = Self {
            machine: Machine::new(build.state()),
            pipelines,
            build,
            timeline,
            facts: Facts::default(),
            job: None,
            job_changes: None,
            configured: Vec::new(),
            unique: Vec::new(),
        };
        reconciler.take_steps().await;
    }

    async fn take_steps(mut self) {
        loop {
            // An idle reconciler does not hold the large future of a step.
            let outcome = Box::pin(self.step()).await;
            lock(&self.build.notes).retried_error = None;
            let last = match outcome {
                Ok(last) => last,
                Err(error) if note_if_transient(&self.build, &error) => {
                    self.handle(Event::Interrupted, None)
                }
                Err(error) => {
                    let failure = self.stored().failure(text_of(error), self.timeline.now());
                    self.handle(Event::Failed(failure), None)
                }
            };
            let Effect::Wait(wait) = last else { break };
            let job = self.job.as_deref().zip(self.job_changes.as_mut());
            wait_for(wait, job, &self.pipelines.node.clock, &self.build, &self.timeline).await;
        }
        self.set_unique(Vec::new());
        lock(&self.pipelines.views.builds).remove(&self.build.name);
        self.build.removed.cancel();
    }

    /// Performs the effects of one step, and returns the one that ends it.
    async fn step(&mut self) -> Result<Effect> {
        let (snapshot, role) = {
            let index = self.pipelines.view_index().await?;
            (Arc::clone(&index.snapshot), index.role_of(&self.build))
        };
        let staged = self.pipelines.views.catalog_of_draft(&role);
        let catalog = staged.as_deref().unwrap_or(&snapshot.catalog);
        let role = after_handovers(&self.timeline, &self.build.url, role, catalog).await?;
        let newest = match &role {
            Role::Newest(view, record) => Some(Newest { view, record, catalog }),
            _ => None,
        };
        if let Some(newest) = newest {
            self.set_unique(indexes_of(newest.view, catalog));
        }
        let mut event = self.woken(&role, catalog).await?;
        loop {
            event = match self.handle(event, newest.map(|newest| newest.view.name.as_str())) {
                last @ (Effect::Wait(_) | Effect::Exit) => return Ok(last),
                Effect::Stop => self.stored().stop().await.map(|()| Event::Done)?,
                Effect::Retire => self.stored().retire().await.map(|()| Event::Done)?,
                Effect::Remove => self.stored().remove().await.map(|()| Event::Done)?,
                effect => {
                    let newest = newest.ok_or_else(|| unexpected(&effect))?;
                    Box::pin(self.perform(effect, newest)).await?
                }
            };
        }
    }

    fn set_unique(&mut self, indexes: Vec<Index>) {
        if indexes != self.unique {
            let check = UniqueRows::of(&indexes, &self.timeline, &self.pipelines.node.connectors);
            self.timeline.set_check(&self.build.url, check);
            self.unique = indexes;
        }
    }

    /// Returns the event that begins a step.
    async fn woken(&self, role: &Role, catalog: &Catalog) -> Result<Event> {
        let role = match role {
            Role::Newest(view, record) => build::Role::Newest {
                view: Newest { view, record, catalog }.described(),
                forbidden: self.pipelines.why_forbidden(view, catalog).await?,
                is_abandoned: self.pipelines.is_abandoned(view, record),
                is_suspended: record.is_suspended,
            },
            Role::Served => build::Role::Served,
            Role::Replaced => {
                build::Role::Replaced { is_read: self.timeline.is_still_read(&self.build.url) }
            }
            Role::Orphaned => {
                if *self.machine.state() != State::Suspended {
                    tracing::warn!(
                        job_id = self.build.name,
                        "the catalog lacks a view that was not dropped; its rows are kept"
                    );
                }
                build::Role::Orphaned
            }
            Role::Dropped => build::Role::Dropped,
        };
        let has_running_job = !self.pipelines.jobs.running_inserts(&self.build.name).is_empty();
        Ok(Event::Woken { role, has_running_job })
    }

    /// Gives the machine an event, and publishes the state that it enters. `view` is for the log.
    fn handle(&mut self, event: Event, view: Option<&str>) -> Effect {
        let Output { state, effect } =
            self.machine.handle(event, self.pipelines.node.clock.instant());
        if !self.machine.has_job() {
            self.job = None;
        }
        if let Some(state) = state {
            self.log(&state, view);
            self.pipelines.note_state(&self.build, &state);
            // The timeline first learns whether readers should wait for the build.
            self.timeline.set_down(&self.build.url, state.is_down());
            let has_failed = matches!(state, State::Failed(_));
            self.build.state.send_replace(state);
            lock(&self.build.notes).is_awaited &= !has_failed;
        }
        effect
    }

    fn log(&self, next: &State, view: Option<&str>) {
        match (self.build.state(), next) {
            (State::Failed(earlier), State::Failed(failure)) if earlier.error == failure.error => {}
            (_, State::Failed(Failure { error, .. })) => {
                let job_id = &self.build.name;
                tracing::warn!(job_id, error, "a materialized view has failed; retrying");
            }
            (_, State::Stale(cause)) => tracing::warn!(view, cause, "a materialized view is stale"),
            (State::Forbidden(_), State::Forbidden(_)) => {}
            (_, State::Forbidden(cause)) => {
                tracing::warn!(sink = view, cause, "a sink has stopped");
            }
            (_, State::Active | State::Suspended | State::Complete) => {}
        }
    }

    fn stored(&self) -> StoredBuild<'_> {
        StoredBuild { pipelines: &self.pipelines, build: &self.build, timeline: &self.timeline }
    }

    /// Performs an effect that only the newest build of a view has.
    async fn perform(&mut self, effect: Effect, newest: Newest<'_>) -> Result<Event> {
        let Newest { view, record, catalog } = newest;
        let (pipelines, build, timeline) = (&self.pipelines, &*self.build, &self.timeline);
        let stored = StoredBuild { pipelines, build, timeline };
        let job = self.job.as_deref();
        let key = (view.name.as_str(), record.id.as_str());
        match effect {
            Effect::Reconfigure => self.reconfigure(newest).await,
            Effect::Inspect => {
                lock(&build.notes).error_limit = record.error_limit();
                self.job_changes = job.map(Job::changes);
                self.facts.inspect(stored, newest, job).map(Event::Inspected)
            }
            Effect::ReadStored => {
                self.facts.read_stored(stored, newest, job).await.map(Event::StoredRead)
            }
            Effect::CheckBacklog(published) => {
                let backlog = self.facts.backlog(stored, record, job, published).await?;
                Ok(Event::BacklogChecked(backlog))
            }
            Effect::CheckHistory(cause) => {
                let lost = Box::pin(pipelines.lost_history(view, record, catalog)).await?;
                let refusal = lost.map(|lost| not_rebuilt(&view.name, &cause, &lost));
                Ok(Event::HistoryChecked { refusal })
            }
            Effect::Start { is_new } => self.start(newest, is_new).await,
            Effect::Move => self.move_to_timeline(&view.name).await,
            Effect::Serve => {
                let serve =
                    |now: &mut Materialization| now.served = now.served.max(Some(record.build));
                pipelines.change_view(key, serve).await.map(|_| Event::Done)
            }
            Effect::Rebuild(cause) => {
                tracing::info!(view = view.name, cause, "rebuilding a materialized view");
                let advance =
                    |now: &mut Materialization| now.build = now.build.max(record.build + 1);
                pipelines.change_view(key, advance).await.map(|_| Event::Done)
            }
            Effect::SuspendSink(Failure { error, checkpoint, .. }) => {
                // No later leader meets this error again, so it is stored before the suspension.
                pipelines.note_error(build, ErrorState::Suspended, error, checkpoint);
                pipelines.statuses.flush().await;
                let suspend = |now: &mut Materialization| now.is_suspended = true;
                pipelines.change_view(key, suspend).await.map(|_| Event::Done)
            }
            Effect::DiscardDraft => pipelines.discard_draft(&record.id).await.map(|()| Event::Done),
            Effect::Stop | Effect::Retire | Effect::Remove | Effect::Wait(_) | Effect::Exit => {
                Err(unexpected(&effect))
            }
        }
    }

    async fn reconfigure(&mut self, newest: Newest<'_>) -> Result<Event> {
        let Newest { view, record, catalog } = newest;
        let inputs = record.inputs().iter().filter_map(|name| catalog.exact_table(name));
        let definitions: Vec<_> = inputs.chain([view]).cloned().collect();
        let is_same =
            definitions.iter().map(Arc::as_ptr).eq(self.configured.iter().map(Arc::as_ptr));
        let has_stopped =
            !is_same && Box::pin(self.stored().reconfigure(view, record, catalog)).await?;
        self.configured = definitions;
        Ok(Event::Reconfigured { has_stopped })
    }

    async fn start(&mut self, newest: Newest<'_>, is_new: bool) -> Result<Event> {
        let Newest { view, record, catalog } = newest;
        if is_new {
            self.facts.inputs = Some(Box::pin(self.stored().submit(view, record, catalog)).await?);
        }
        let started = self.timeline.now();
        let job = Box::pin(self.stored().resume()).await?;
        self.pipelines.watch_job(&self.build, &job);
        self.job = Some(job);
        Ok(Event::Started(started.0))
    }

    async fn move_to_timeline(&mut self, view: &str) -> Result<Event> {
        let job = self.job.clone().ok_or_else(|| unexpected(&Effect::Move))?;
        if let Err(error) = Box::pin(self.stored().try_move(view, &job)).await {
            tracing::warn!(view, %error, "a materialized view cannot move to the timeline yet");
        }
        let has_stopped = matches!(job.state(), JobState::Cancelling | JobState::Cancelled);
        if has_stopped {
            job.ended().await;
            self.facts.inputs = None;
        }
        Ok(Event::MoveTried { has_stopped })
    }
}

fn unexpected(effect: &Effect) -> Error {
    Error::Internal(format!("a reconciler cannot perform {effect:?} now"))
}

fn text_of(error: Error) -> String {
    rainstorm_jobs::Failure::from(error).text()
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
