//! Performs what a job manager wants done, and tells it what came of it.

mod adoption;
pub mod attempts;
mod committer;
mod preparation;
mod store_effects;
pub(crate) mod worker_channel;

use std::collections::BTreeMap;
use std::future::pending;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures::FutureExt as _;
use rainstorm_base::log_target::EVENTS;
use rainstorm_base::time::{Clock, Instant};
use rainstorm_engine::connector::ConnectorContext;
use rainstorm_engine::graph::{SinkTarget, Stage};
use rainstorm_engine::task::TaskId;
use rainstorm_engine::{Attempt, ErrorKind, Generation, Result, StageId};
use rainstorm_jobs::{
    Adopted, CheckpointStore, Deployment, Effect, Failure, HeldHead, JobConfig, JobManager,
    JobState, Message, WorkerId,
};
use rainstorm_proto::client;
use tokio::sync::mpsc;
use tokio::task::JoinSet;
use tokio_util::sync::CancellationToken;

use self::attempts::LastAttempt;
use self::committer::Tables;
use self::store_effects::Stored;
use self::worker_channel::{Command, Lane};
use crate::context::Context;
use crate::convert::{SharedGraph, deploy_request};
use crate::nodes::failover::Losses;
use crate::nodes::workers::Workers;
use crate::registry::job::Job;
use crate::registry::jobs::Jobs;

/// Time between two tries to write how a job has ended.
const KEEP_INTERVAL: Duration = Duration::from_secs(2);

/// What a job runs, and where its rows and checkpoints go.
pub struct JobRun {
    pub graph: SharedGraph,
    pub config: JobConfig,
    /// Where its checkpoints are.
    pub store: CheckpointStore,
    /// Checkpoints that are garbage once it has one of its own.
    pub supersedes: Vec<CheckpointStore>,
    /// Where the rows for a client go.
    pub results: Option<mpsc::Sender<Bytes>>,
    /// Whether it can be found again under its name, and is to be listed by the next master.
    pub is_named: bool,
    /// The submission that it is of, if it outlives its master.
    pub submission: Option<String>,
    /// Whether it was submitted to an earlier leader.
    pub resumes: bool,
    /// What an earlier master deployed of it.
    pub last_attempt: Option<LastAttempt>,
}

struct Driver {
    runner: JobRunner,
    job: Arc<Job>,
    run: JobRun,
    store: CheckpointStore,
    held: Option<HeldHead>,
    tables: Arc<Tables>,
    /// Where the last checkpoint is, if it is a savepoint.
    savepoint: Option<String>,
    lanes: BTreeMap<WorkerId, mpsc::UnboundedSender<Command>>,
    /// Tells the lanes of workers that are gone, which would wait for answers otherwise.
    losses: BTreeMap<WorkerId, CancellationToken>,
    /// Where the workers of the job are, or were.
    addresses: BTreeMap<WorkerId, String>,
    lane_tasks: JoinSet<Result<(), Failure>>,
    /// The operation on the store that is under way. It does not outlive the driver.
    storing: JoinSet<Stored>,
    /// Whether this driver has committed a checkpoint.
    has_checkpointed: bool,
    end: Option<(JobState, Option<Failure>)>,
}

/// Runs jobs on the workers. Cheap to clone.
#[derive(Clone)]
pub struct JobRunner {
    node: Context,
    connectors: ConnectorContext,
    workers: Workers,
    jobs: Arc<Jobs>,
}

impl JobRunner {
    /// # Errors
    /// Those of [`Context::connectors`].
    pub(crate) fn new(node: &Context, workers: &Workers, jobs: &Arc<Jobs>) -> Self {
        let (node, workers, jobs) = (node.clone(), workers.clone(), Arc::clone(jobs));
        Self { connectors: node.connectors.clone(), node, workers, jobs }
    }

    /// Tells whether anybody takes tasks now.
    pub fn has_workers(&self) -> bool {
        self.workers.total_slots() > 0
    }

    /// Drives a job to its end, or until it is left to the next master.
    pub async fn drive(
        self,
        job: Arc<Job>,
        run: JobRun,
        messages: mpsc::UnboundedReceiver<Message>,
    ) {
        let adoptable = run.config.adoptable;
        tokio::select! {
            biased;
            // Without a word to workers or store.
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
    let mut losses = Losses::watch(&runner.workers);
    let clock = Arc::clone(&runner.node.clock);
    let store = run.store.clone();
    let mut effects = Vec::new();
    let (config, graph) = (run.config.clone(), Arc::clone(&run.graph));
    let mut manager = JobManager::start(config, graph, runner.node.clock.instant(), &mut effects);
    let mut driver = Driver {
        tables: Arc::new(Tables::new(runner.connectors.clone())),
        runner,
        job,
        run,
        store,
        held: None,
        savepoint: None,
        lanes: BTreeMap::new(),
        losses: BTreeMap::new(),
        addresses: BTreeMap::new(),
        lane_tasks: JoinSet::new(),
        storing: JoinSet::new(),
        has_checkpointed: false,
        end: None,
    };
    tracing::info!(target: EVENTS, job_id = %driver.job.id, script = driver.job.script, "job created");
    driver.offer_workers(&mut manager, &mut effects);
    loop {
        driver.perform(&mut effects);
        if manager.state().is_end() {
            break;
        }
        tokio::select! {
            Some(message) = messages.recv() => {
                manager.handle_message(clock.instant(), message, &mut effects);
            }
            Some(done) = driver.storing.join_next() => {
                let message = driver.stored(done);
                manager.handle_message(clock.instant(), message, &mut effects);
            }
            lost = losses.next(&*clock) => driver.lose(lost, &mut manager, &mut effects),
            () = sleep_until(&*clock, manager.next_timeout()) => {
                if manager.state() == JobState::Restarting {
                    driver.offer_workers(&mut manager, &mut effects);
                }
                manager.handle_timeout(clock.instant(), &mut effects);
            }
        }
    }
    driver.finish(losses).await;
}

fn has_client_task(worker: &WorkerId, deployment: &Deployment) -> bool {
    let is_client = |stage: &Stage| {
        stage.sink.as_ref().is_some_and(|sink| matches!(sink.target, SinkTarget::Client))
    };
    deployment
        .placement
        .iter()
        .any(|(task, place)| place == worker && is_client(deployment.graph.0.stage(task.stage)))
}

async fn sleep_until(clock: &dyn Clock, deadline: Option<Instant>) {
    match deadline {
        Some(deadline) => clock.sleep_until(deadline).await,
        None => pending().await,
    }
}

impl Driver {
    /// Tells the manager which workers there are: those that have failed the job only where there are no
    /// others.
    fn offer_workers(&self, manager: &mut JobManager, effects: &mut Vec<Effect>) {
        let mut workers = self.runner.workers.slots(&self.runner.jobs.used_slots());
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

    /// Tells the manager that workers are gone, and which there are now.
    fn lose(
        &self,
        workers: impl IntoIterator<Item = WorkerId>,
        manager: &mut JobManager,
        effects: &mut Vec<Effect>,
    ) {
        for worker in workers {
            self.give_up(&worker);
            let message = Message::WorkerLost(worker);
            manager.handle_message(self.runner.node.clock.instant(), message, effects);
        }
        self.offer_workers(manager, effects);
    }

    fn give_up(&self, worker: &WorkerId) {
        self.job.lost(worker.clone());
        if let Some(loss) = self.losses.get(worker) {
            loss.cancel();
        }
    }

    /// Performs effects. Their order is kept for each worker; operations on the store are never
    /// under way together, as the manager promises.
    fn perform(&mut self, effects: &mut Vec<Effect>) {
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
                    self.command(&worker, Command::Trigger(trigger));
                }
                Effect::EndSources(worker, _, _, stages) => {
                    self.command(&worker, Command::EndSources(stages));
                }
                Effect::Stop(worker, ..) => self.command(&worker, Command::Stop),
                Effect::Release(worker, ..) => self.command(&worker, Command::Release),
                Effect::WriteManifest(manifest) => self.write_manifest(manifest),
                Effect::SwingHead(checkpoint, kept) => {
                    self.has_checkpointed = true;
                    self.swing_head(checkpoint, kept);
                }
                Effect::CommitSinks(id, committables) => self.commit_sinks(id, committables),
                Effect::CollectGarbage => self.collect_garbage(),
                Effect::ReportCheckpoint(epoch, failure) => {
                    let error = failure.text();
                    tracing::warn!(job_id = %self.job.id, %epoch, error, "a checkpoint failed");
                    self.job.checkpoint_failed(epoch, &error);
                }
                Effect::Report(state, failure) if state.is_end() => {
                    self.end = Some((state, failure));
                }
                Effect::Report(state, failure) => {
                    let now = self.runner.node.clock.now_ms();
                    log_state(&self.job, state, failure.as_ref());
                    self.job.enter(state, failure, now);
                    if self.run.is_named && state == JobState::Running {
                        self.lane_tasks.spawn(self.keep(self.job.describe()).map(|_| Ok(())));
                    }
                }
            }
        }
    }

    fn command(&self, worker: &WorkerId, command: Command) {
        if let Some(lane) = self.lanes.get(worker) {
            // A lane ends only after its sender is gone.
            let _ = lane.send(command);
        }
    }

    fn deploy(&mut self, worker: WorkerId, deployment: &Deployment) {
        let attempt = (deployment.generation, deployment.attempt);
        let (job_id, peer, attempt_number) = (&self.job.id, &worker, deployment.attempt.0);
        tracing::info!(target: EVENTS, %job_id, %peer, attempt = attempt_number, "tasks deployed");
        self.job.runs_as(Arc::clone(&deployment.graph.0));
        self.job.placed(slots_of(&deployment.placement), attempt, deployment.counts);
        self.open_lane(&worker, deployment.generation, deployment.attempt);
        let members = deployment.placement.values().collect::<std::collections::BTreeSet<_>>();
        let mut peers = self.runner.workers.addresses();
        peers.retain(|worker, _| members.contains(worker));
        self.addresses.extend(peers.clone());
        let directory = self.store.state_directory();
        let request = deploy_request(
            self.job.wire_attempt(deployment.generation, deployment.attempt),
            &self.writes_as(),
            &deployment.graph.0,
            &worker,
            deployment,
            &peers,
            directory.as_ref(),
        );
        match request {
            Ok(request) => {
                let has_results = has_client_task(&worker, deployment);
                self.command(&worker, Command::Deploy(Box::new(request), has_results));
            }
            Err(error) => self.job.send(Message::Worker(
                worker,
                deployment.generation,
                deployment.attempt,
                rainstorm_jobs::WorkerMessage::Failed(error.into()),
            )),
        }
    }

    fn attach(&mut self, generation: Generation, adopted: &Adopted) {
        let Adopted { attempt, placement, counts, .. } = adopted;
        tracing::info!(target: EVENTS, job_id = %self.job.id, attempt = attempt.0, "tasks adopted");
        let slots = slots_of(placement);
        for worker in slots.keys() {
            self.open_lane(worker, generation, *attempt);
        }
        self.addresses = self.runner.workers.addresses();
        self.job.runs_as(Arc::clone(&self.run.graph));
        self.job.placed(slots, (generation, *attempt), *counts);
    }

    fn open_lane(&mut self, worker: &WorkerId, generation: Generation, attempt: Attempt) {
        let lane = Lane {
            job: Arc::clone(&self.job),
            worker: worker.clone(),
            generation,
            attempt,
            client: self.runner.workers.client(worker),
            results: self.run.results.clone(),
            lost: CancellationToken::new(),
        };
        self.losses.insert(worker.clone(), lane.lost.clone());
        let (sender, commands) = mpsc::unbounded_channel();
        self.lane_tasks.spawn(lane.run(commands));
        self.lanes.insert(worker.clone(), sender);
    }

    /// Lets the lanes finish, rows that are on their way to the client first, and then makes the
    /// end known. Where the job was stopped, workers that have not answered by now are not waited
    /// for: they find out when they report.
    async fn finish(mut self, mut losses: Losses) {
        self.lanes.clear();
        self.run.results = None;
        if !matches!(self.end, Some((JobState::Finished, _))) {
            self.lane_tasks.shutdown().await;
        }
        let mut lost_rows = None;
        let clock = Arc::clone(&self.runner.node.clock);
        loop {
            let lane = tokio::select! {
                lane = self.lane_tasks.join_next() => lane,
                lost = losses.next(&*clock) => {
                    for worker in lost {
                        self.give_up(&worker);
                    }
                    continue;
                }
            };
            let Some(lane) = lane else { break };
            let lane = lane.unwrap_or_else(|error| {
                Err(Failure::new(ErrorKind::Bug, format!("the rows' way to the client: {error}")))
            });
            lost_rows = lost_rows.or(lane.err());
        }
        let (state, failure) = match (self.end.take(), lost_rows) {
            (Some((JobState::Finished, _)), Some(lost)) => (JobState::Failed, Some(lost)),
            (Some(end), _) => end,
            (None, lost) => (JobState::Failed, lost),
        };
        let cannot_resume = state == JobState::Failed && self.cannot_resume(failure.as_ref());
        let state = if cannot_resume { JobState::Suspended } else { state };
        let failure = failure.map(|failure| self.job.explain(failure, &self.addresses));
        log_state(&self.job, state, failure.as_ref());
        let now = self.runner.node.clock.now_ms();
        if self.run.is_named {
            // Before anybody hears of the end: the master may end with its last job.
            let error = failure.clone().map(Failure::text).unwrap_or_default();
            let state = state.name().to_owned();
            let told = client::Job { state, error, ended_ms: now, ..self.job.describe() };
            if !self.keep(told).await {
                tokio::spawn(keep_later(self.runner.clone(), Arc::clone(&self.job)));
            }
        }
        self.job.enter(state, failure, now);
    }

    /// Tells whether a failure means that an inherited job cannot resume: it comes before the first new checkpoint, and
    /// neither from the rows nor from a lost worker.
    fn cannot_resume(&self, failure: Option<&Failure>) -> bool {
        self.run.resumes
            && !self.has_checkpointed
            && failure.is_some_and(|it| matches!(it.kind, ErrorKind::Invalid | ErrorKind::Bug))
    }

    /// Keeps what is told of the job for the next master, and tells whether it could.
    fn keep(&self, told: client::Job) -> impl Future<Output = bool> + Send + 'static {
        let records = self.runner.node.job_records();
        async move {
            let kept = records.save_status(&told).await;
            if let Err(error) = &kept {
                tracing::warn!(job_id = told.id, %error, "the next master may not list the job");
            }
            kept.is_ok()
        }
    }
}

/// Tries to keep how a job has ended until it is removed or runs anew: the store may be why it has.
async fn keep_later(runner: JobRunner, job: Arc<Job>) {
    loop {
        tokio::select! {
            () = runner.jobs.resigned() => return,
            () = runner.node.clock.sleep(KEEP_INTERVAL) => {}
        }
        let is_newest = runner.jobs.find(job.id.as_str()).is_some_and(|it| Arc::ptr_eq(&it, &job));
        if !is_newest || runner.node.job_records().save_status(&job.describe()).await.is_ok() {
            return;
        }
    }
}

/// Logs what has become of a job.
fn log_state(job: &Job, state: JobState, failure: Option<&Failure>) {
    let (job_id, error) = (&job.id, failure.cloned().map(Failure::text));
    match (state, state.name(), error) {
        (JobState::Failed | JobState::Suspended, state, error) => {
            let error = error.unwrap_or_default();
            tracing::error!(target: EVENTS, %job_id, state, error, "job ended");
        }
        // Later states tell of it, too.
        (JobState::Restarting | JobState::Cancelling, state, Some(error)) => {
            tracing::warn!(target: EVENTS, %job_id, state, error, "job changed");
        }
        (end, state, _) if end.is_end() => {
            tracing::info!(target: EVENTS, %job_id, state, "job ended");
        }
        (_, state, _) => tracing::info!(target: EVENTS, %job_id, state, "job changed"),
    }
}

/// Returns how many slots an attempt takes on each worker: the most subtasks of one stage.
fn slots_of(placement: &BTreeMap<TaskId, WorkerId>) -> BTreeMap<WorkerId, usize> {
    let mut by_stage: BTreeMap<(&WorkerId, StageId), usize> = BTreeMap::new();
    for (task, worker) in placement {
        *by_stage.entry((worker, task.stage)).or_default() += 1;
    }
    let mut slots: BTreeMap<WorkerId, usize> = BTreeMap::new();
    for ((worker, _), subtasks) in by_stage {
        let most = slots.entry(worker.clone()).or_default();
        *most = (*most).max(subtasks);
    }
    slots
}

#[cfg(test)]
mod tests;
