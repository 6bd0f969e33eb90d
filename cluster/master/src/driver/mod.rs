//! Performs the effects of a [`JobManager`], and feeds their outcomes back to it.
//!
//! - `preparation`, `adoption`: find where a job starts, or take over its running tasks
//! - `removed_data`: refuses a restore that needs rows which have left their table
//! - [`attempts`]: the record of each attempt, which the next leader needs for adoption
//! - `deployment`, `worker_channel`: deploy tasks, and send the commands for one worker in order
//! - `store_effects`: writes manifests and `head`
//! - `cleanup`: decides when old files are deleted
//! - `sources`: lists splits, and announces commits to readers
//! - `status`: logs the job's state, and saves it for the next leader
//! - `committer`: publishes and rolls back the output of sinks
//! - `outboxes`: has workers publish the output of sinks that deliver exactly once
//! - `table_maintenance`: runs compaction and retention on the job's tables
//! - `view`, `view_plan`: connect the job of a view with the timeline

mod adoption;
pub mod attempts;
mod cleanup;
mod committer;
mod deployment;
mod division;
mod leases;
mod outboxes;
mod positions;
mod preparation;
mod refused;
mod removed_data;
mod sources;
mod status;
mod store_effects;
mod table_maintenance;
mod view;
mod view_plan;
pub(crate) mod worker_channel;

use std::collections::BTreeMap;
use std::future::pending;
use std::sync::Arc;

use bytes::Bytes;
use futures::FutureExt as _;
use rainstorm_base::log_target::EVENTS;
use rainstorm_base::pool::Pool;
use rainstorm_base::time::{Clock, Instant};
use rainstorm_core::connector::ConnectorContext;
use rainstorm_core::connector::JobPositions;
use rainstorm_core::semantics::Semantics;
use rainstorm_core::{ErrorKind, Result};
use rainstorm_jobs::{
    CheckpointStore, Effect, Failure, HeldHead, JobConfig, JobManager, JobState, Message, WorkerId,
};
use rainstorm_macros::boxed;
use rainstorm_proto::client;
use rainstorm_timeline::Opener;
use tokio::sync::mpsc;
use tokio::task::JoinSet;
use tokio_util::sync::CancellationToken;

use self::attempts::LastAttempt;
use self::committer::Committer;
use self::outboxes::Outboxes;
use self::sources::{InitialSplits, enumerated_stages};
use self::status::{log_state, retry_save_status};
use self::store_effects::StoreResult;
use self::table_maintenance::TableMaintenance;
use self::view::{View, next_tick};
use self::view_plan::ViewPlan;
#[doc(hidden)]
pub use self::view_plan::view_of;
use self::worker_channel::Command;
use crate::context::Context;
use crate::convert::SharedGraph;
use crate::nodes::failover::LossWatcher;
use crate::nodes::workers::Workers;
use crate::registry::job::Job;
use crate::registry::jobs::Jobs;

/// Everything that a driver needs to run a job.
pub struct JobRun {
    /// The job graph.
    pub graph: SharedGraph,
    /// The semantics that the graph was planned with.
    pub semantics: Semantics,
    /// The choices that its script was planned with.
    pub choices: rainstorm_jobs::PlanChoices,
    /// The configuration of its job manager.
    pub config: JobConfig,
    /// Its checkpoint store.
    pub store: CheckpointStore,
    /// Other checkpoint stores, whose checkpoints are discarded when this job commits its first.
    pub supersedes: Vec<CheckpointStore>,
    /// Where the rows for a client go.
    pub results: Option<mpsc::Sender<Bytes>>,
    /// Whether it has a user-given name, so that its status is saved for the next leader.
    pub is_named: bool,
    /// The id of its submission, if the next leader is to resume it.
    pub submission: Option<String>,
    /// Whether it was submitted to an earlier leader.
    pub resumes: bool,
    /// The last attempt that an earlier leader deployed.
    pub last_attempt: Option<LastAttempt>,
}

struct Driver {
    runner: JobRunner,
    job: Arc<Job>,
    run: JobRun,
    store: CheckpointStore,
    held: Option<HeldHead>,
    cleanup: cleanup::Cleanup,
    tables: Arc<Committer>,
    outboxes: Arc<Outboxes>,
    maintenance: TableMaintenance,
    /// The failure of a commit that was given up because the job was being stopped.
    interruption: Option<Failure>,
    /// The path of the last checkpoint, if it is a savepoint.
    savepoint: Option<String>,
    channels: BTreeMap<WorkerId, mpsc::UnboundedSender<Command>>,
    /// Cancels the channels to lost workers, which would otherwise wait for replies.
    losses: BTreeMap<WorkerId, CancellationToken>,
    /// The last known addresses of the job's workers.
    addresses: BTreeMap<WorkerId, String>,
    channel_tasks: JoinSet<Result<(), Failure>>,
    /// The store effect in progress. It is aborted with the driver.
    store_effect: JoinSet<StoreResult>,
    /// Whether this driver has committed a checkpoint.
    has_checkpointed: bool,
    /// Whether any source has an enumerator and is not ticked.
    has_enumerators: bool,
    initial_splits: InitialSplits,
    /// The positions in logs at the checkpoint whose manifest was written last.
    positions: Option<(u64, JobPositions)>,
    /// Cancelled when the job is being stopped, which ends the waits for splits and sinks.
    stopping: CancellationToken,
    end: Option<(JobState, Option<Failure>)>,
    view: Option<View>,
}

/// Runs jobs on the workers. Cheap to clone.
#[derive(Clone)]
pub struct JobRunner {
    node: Context,
    connectors: ConnectorContext,
    workers: Workers,
    jobs: Arc<Jobs>,
    timeline: Arc<Opener>,
}

impl JobRunner {
    pub(crate) fn new(node: &Context, workers: &Workers, jobs: &Arc<Jobs>) -> Self {
        let (node, workers, jobs) = (node.clone(), workers.clone(), Arc::clone(jobs));
        let timeline = Opener::new(&node.files, &node.connectors, jobs.leader_epoch());
        Self { connectors: node.connectors.clone(), node, workers, jobs, timeline }
    }

    /// Returns the timeline of this leader.
    #[doc(hidden)]
    pub fn timeline(&self) -> &Arc<Opener> {
        &self.timeline
    }

    /// Returns whether any worker accepts tasks.
    pub fn has_workers(&self) -> bool {
        self.workers.total_slots() > 0
    }

    /// Returns whether any worker of a pool accepts tasks.
    #[doc(hidden)]
    pub fn has_workers_in(&self, pool: &Pool) -> bool {
        !self.workers.in_pool(pool).is_empty()
    }

    /// Drives a job until it ends or is left to the next leader.
    #[boxed]
    pub async fn drive(
        self,
        job: Arc<Job>,
        run: JobRun,
        messages: mpsc::UnboundedReceiver<Message>,
    ) {
        let adoptable = run.config.adoptable;
        tokio::select! {
            biased;
            // The next leader adopts the job, so neither the workers nor the store are told.
            () = self.jobs.resigned(), if adoptable => {
                job.enter(JobState::Cancelled, None, self.node.clock.now_ms());
            }
            () = drive_to_end(self.clone(), Arc::clone(&job), run, messages) => {}
        }
    }
}

async fn drive_to_end(
    runner: JobRunner,
    job: Arc<Job>,
    run: JobRun,
    mut messages: mpsc::UnboundedReceiver<Message>,
) {
    let mut losses = LossWatcher::watch(&runner.workers);
    let clock = Arc::clone(&runner.node.clock);
    let mut effects = Vec::new();
    let (config, graph) = (run.config.clone(), Arc::clone(&run.graph));
    let mut driver = Driver::new(runner, job, run);
    let mut manager = JobManager::start(config, graph, clock.instant(), &mut effects)
        .with_semantics(driver.run.semantics)
        .with_choices(driver.run.choices.clone())
        .with_initial_checkpoint(driver.has_enumerators);
    if let Some(View { plan, .. }) = &driver.view {
        manager = manager.on_timeline(plan.sink, plan.ticked.clone());
    }
    let Job { id, script, .. } = &*driver.job;
    tracing::info!(target: EVENTS, job_id = %id, script, "job created");
    driver.offer_workers(&mut manager, &mut effects);
    loop {
        driver.perform(&mut manager, &mut effects);
        if manager.state().is_end() {
            break;
        }
        tokio::select! {
            Some(message) = messages.recv() => {
                manager.handle_message(clock.instant(), message, &mut effects);
            }
            Some(done) = driver.store_effect.join_next() => {
                let message = driver.stored(done);
                manager.handle_message(clock.instant(), message, &mut effects);
            }
            () = next_tick(driver.view.as_mut()) => manager.handle_tick(clock.instant(), &mut effects),
            () = driver.job.checkpoint_request.notified() => manager.handle_request(clock.instant(), &mut effects),
            lost = losses.next(&*clock) => driver.lose(lost, &mut manager, &mut effects),
            () = sleep_until(&*clock, manager.next_timeout()) => {
                if manager.state() == JobState::Restarting {
                    driver.offer_workers(&mut manager, &mut effects);
                }
                manager.explain_wait(driver.job.sources.wait().or_else(|| driver.job.waits_for_sink()));
                manager.handle_timeout(clock.instant(), &mut effects);
            }
        }
    }
    driver.end_maintenance(&mut messages).await;
    driver.finish(losses).await;
}

async fn sleep_until(clock: &dyn Clock, deadline: Option<Instant>) {
    match deadline {
        Some(deadline) => clock.sleep_until(deadline).await,
        None => pending().await,
    }
}

impl Driver {
    fn new(runner: JobRunner, job: Arc<Job>, run: JobRun) -> Self {
        let (store, stopping) = (run.store.clone(), CancellationToken::new());
        let tables = Arc::new(Committer::new(runner.connectors_of(&store), &runner.timeline));
        let view = ViewPlan::of(&run.graph).map(|plan| View::new(plan, &runner.timeline, &job));
        // Every ticked source has an enumerator.
        let ticked = view.as_ref().map_or(0, |view| view.plan.ticked.len());
        Self {
            has_enumerators: enumerated_stages(&run.graph, &runner.connectors).len() > ticked,
            maintenance: TableMaintenance::new(&tables, &run.graph, &job, &runner.node.clock),
            tables,
            outboxes: Arc::new(Outboxes::new(&runner, &job, &run.graph, &store, &stopping)),
            interruption: None,
            runner,
            job,
            run,
            store,
            held: None,
            cleanup: cleanup::Cleanup::default(),
            savepoint: None,
            positions: None,
            channels: BTreeMap::new(),
            losses: BTreeMap::new(),
            addresses: BTreeMap::new(),
            channel_tasks: JoinSet::new(),
            store_effect: JoinSet::new(),
            has_checkpointed: false,
            initial_splits: InitialSplits::new(),
            stopping,
            end: None,
            view,
        }
    }

    /// Tells the manager which workers are available. Workers that have failed this job are offered
    /// only if there are no others.
    fn offer_workers(&self, manager: &mut JobManager, effects: &mut Vec<Effect>) {
        // Counting takes a pass over all jobs, and a running job gets another offer before it restarts.
        let is_running = manager.state() == JobState::Running;
        let used =
            if is_running { BTreeMap::new() } else { self.runner.jobs.used_slots(&self.job) };
        let mut workers = self.runner.workers.slots_in(&self.job.pool(), &used);
        let lost = self.job.lost_workers();
        if workers.iter().any(|worker| !lost.contains(&worker.worker)) {
            workers.retain(|worker| !lost.contains(&worker.worker));
        }
        self.job.lacks_workers(workers.is_empty());
        manager.handle_message(
            self.runner.node.clock.instant(),
            Message::Workers(workers),
            effects,
        );
    }

    /// Tells the manager which workers are lost, and which are available now.
    fn lose(
        &self,
        workers: impl IntoIterator<Item = WorkerId>,
        manager: &mut JobManager,
        effects: &mut Vec<Effect>,
    ) {
        for worker in workers {
            self.abandon_worker(&worker);
            let message = Message::WorkerLost(worker);
            manager.handle_message(self.runner.node.clock.instant(), message, effects);
        }
        self.offer_workers(manager, effects);
    }

    fn abandon_worker(&self, worker: &WorkerId) {
        self.job.lost(worker.clone());
        if let Some(loss) = self.losses.get(worker) {
            loss.cancel();
        }
    }

    /// Performs effects, in order for each worker. The manager guarantees that store effects do not
    /// overlap.
    fn perform(&mut self, manager: &mut JobManager, effects: &mut Vec<Effect>) {
        for effect in effects.drain(..) {
            match effect {
                Effect::Prepare => self.prepare(),
                Effect::ClaimAttempt(attempt, graph, counts) => {
                    self.claim_attempt(attempt, graph.0, counts);
                }
                Effect::Attach(generation, adopted) => self.attach(generation, &adopted),
                Effect::Deploy(worker, deployment) => self.deploy(worker, &deployment),
                Effect::Start(worker, ..) => self.command(&worker, Command::Start),
                Effect::TriggerCheckpoint(worker, _, _, trigger) => {
                    self.job.checkpoint_triggered(trigger.epoch, self.runner.node.clock.now_ms());
                    let tick = self.view.as_mut().and_then(|it| it.trigger(trigger, manager));
                    self.command(&worker, Command::Trigger(trigger, tick));
                }
                Effect::EndSources(worker, _, _, stages) => {
                    self.command(&worker, Command::EndSources(stages));
                }
                Effect::Stop(worker, ..) => self.command(&worker, Command::Stop),
                Effect::Release(worker, ..) => self.command(&worker, Command::Release),
                Effect::WriteManifest(manifest) => {
                    self.write_manifest(manifest, view::ViewOutput::take(manager));
                }
                Effect::SwingHead(checkpoint, kept) => {
                    self.has_checkpointed = true;
                    self.swing_head(checkpoint, kept);
                }
                Effect::CommitSinks(id, committables) => {
                    self.announce_commit(&id);
                    self.commit_sinks(id, committables);
                }
                Effect::CollectGarbage => self.collect_garbage(),
                Effect::ReportCheckpoint(epoch, failure) => {
                    let error = failure.text();
                    tracing::warn!(job_id = %self.job.id, %epoch, error, "a checkpoint failed");
                    self.job.checkpoint_failed(epoch, &error);
                    self.view.iter().for_each(View::abandon);
                }
                Effect::ReportUnchanged(epoch) => {
                    self.view.iter_mut().for_each(View::unchanged);
                    self.job.checkpoint_unchanged(epoch);
                }
                Effect::Report(state, failure) => self.enter(state, failure),
            }
        }
        self.view.iter().filter(|_| manager.wants_tick()).for_each(View::request_tick);
    }

    /// Publishes a new state. The final one is published when the driver has finished.
    fn enter(&mut self, state: JobState, failure: Option<Failure>) {
        self.view.iter_mut().for_each(|view| view.enter(state));
        if state.is_end() {
            self.end = Some((state, failure));
            return;
        }
        log_state(&self.job, state, failure.as_ref());
        self.job.enter(state, failure, self.runner.node.clock.now_ms());
        if state == JobState::Cancelling {
            self.stopping.cancel();
        }
        if self.run.is_named && state == JobState::Running {
            self.channel_tasks.spawn(self.save_status(self.job.describe()).map(|_| Ok(())));
        }
    }

    /// Waits for the channels to deliver the client's remaining rows, then publishes the final
    /// state. If the job was stopped, it does not wait for workers that have not replied: they
    /// learn of the end when their next report is refused.
    async fn finish(mut self, mut losses: LossWatcher) {
        self.channels.clear();
        self.run.results = None;
        if !matches!(self.end, Some((JobState::Finished, _))) {
            self.channel_tasks.shutdown().await;
        }
        let mut lost_rows = None;
        let clock = Arc::clone(&self.runner.node.clock);
        loop {
            let channel = tokio::select! {
                channel = self.channel_tasks.join_next() => channel,
                lost = losses.next(&*clock) => {
                    for worker in lost {
                        self.abandon_worker(&worker);
                    }
                    continue;
                }
            };
            let Some(channel) = channel else { break };
            let channel = channel.unwrap_or_else(|error| {
                Err(Failure::new(
                    ErrorKind::Bug,
                    format!("cannot forward rows to the client: {error}"),
                ))
            });
            lost_rows = lost_rows.or(channel.err());
        }
        let (state, failure) = match (self.end.take(), lost_rows) {
            (Some((JobState::Finished, _)), Some(lost)) => (JobState::Failed, Some(lost)),
            // The rest of the checkpoint is published when the job is restored.
            (Some((JobState::Failed, failure)), _) if failure == self.interruption => {
                (JobState::Cancelled, None)
            }
            (Some(end), _) => end,
            (None, lost) => (JobState::Failed, lost),
        };
        self.outboxes.release().await;
        if self.has_enumerators && !self.run.is_named {
            self.runner.forget_positions(&self.job, &self.run.graph).await;
        }
        let is_superseded = state == JobState::Failed && self.has_later_leader().await;
        let suspends =
            is_superseded || self.outboxes.is_stuck() || self.cannot_resume(failure.as_ref());
        let state = if state == JobState::Failed && suspends { JobState::Suspended } else { state };
        let failure = failure.map(|failure| self.job.explain(failure, &self.addresses));
        log_state(&self.job, state, failure.as_ref());
        let now = self.runner.node.clock.now_ms();
        if self.run.is_named && !is_superseded {
            // Saved before the end is published, because the process may exit with its last job.
            let error = failure.clone().map_or_default(Failure::text);
            let state = state.into();
            let status = client::Job { state, error, ended_ms: now, ..self.job.describe() };
            if !self.save_status(status).await {
                rainstorm_base::spawn(retry_save_status(
                    self.runner.clone(),
                    Arc::clone(&self.job),
                ));
            }
        }
        self.publish_end(state, failure, now);
    }

    /// Returns whether a failure means that an inherited job cannot resume. Such a failure precedes
    /// the first new checkpoint, and is caused neither by the data nor by a lost worker.
    fn cannot_resume(&self, failure: Option<&Failure>) -> bool {
        self.run.resumes
            && !self.has_checkpointed
            && failure.is_some_and(|it| matches!(it.kind, ErrorKind::Invalid | ErrorKind::Bug))
    }
}

#[cfg(test)]
mod tests;
