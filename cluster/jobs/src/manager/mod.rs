//! The state machine that runs one job from its start to its end.

mod checkpoints;
mod ending;
pub(crate) mod message;
mod pending;
mod placement;
mod restart;
mod splits;
mod view;
pub mod worker_loss;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use rainstorm_base::time::Instant;
use rainstorm_core::connector::SplitState;
use rainstorm_core::graph::JobGraph;
use rainstorm_core::semantics::Semantics;
use rainstorm_core::{Attempt, Epoch, ErrorKind, Generation, StageId};
use rainstorm_proto::state::JobState;
use rainstorm_runtime::state::Counts;
use rainstorm_runtime::task::TaskId;

use self::message::{
    Adopted, Deployment, Effect, Failure, Homes, JobConfig, Message, PlannedGraph, Prepared,
    Trigger, WorkerId, WorkerMessage, WorkerSlots, WorkerSnapshot,
};
use self::pending::PendingCheckpoint;
use self::restart::RestartPolicy;
use crate::checkpoint::Kept;
use crate::checkpoint::manifest::{Ancestor, Manifest, PlanChoices};
use crate::checkpoint::outline::Outline;

/// Runs one job: places its tasks, takes and commits its checkpoints, and restarts or ends it.
///
/// - One checkpoint is in progress at a time, from its trigger until its sinks have committed.
/// - `head` names only manifests that have been written, and sinks commit only what `head` names.
/// - When a task needs no more input, the sources that feed nothing else are ended.
/// - When all tasks have finished, a final checkpoint is taken. The job is finished only after its
///   sinks have committed that checkpoint.
/// - Any failure stops all tasks, but a commit that is already decided is completed first. After a
///   transient failure and a delay, a new attempt restores the last checkpoint on the workers
///   available then. After a permanent failure, or if the job takes no checkpoints, the job fails.
/// - Restoring repeats the commit of the checkpoint that is restored.
/// - An adopted attempt keeps running. The next checkpoint covers what its previous master had not
///   committed.
///
/// The manager never waits, reads a clock or does I/O. The same messages at the same times produce
/// the same effects.
#[derive(Debug)]
pub struct JobManager {
    config: JobConfig,
    graph: Arc<JobGraph>,
    /// The description of the graph that checkpoints record. It is the same at every parallelism.
    outline: Arc<Outline>,
    semantics: Semantics,
    choices: PlanChoices,
    state: JobState,
    generation: Generation,
    attempt: Attempt,
    /// The newest attempt that is recorded in the store.
    claimed: Attempt,
    next_epoch: Epoch,
    /// The checkpoints that this generation descends from.
    ancestors: Vec<Ancestor>,
    workers: Vec<WorkerSlots>,
    /// The attempt to deploy once there are workers.
    prepared: Option<Prepared>,
    homes: Homes,
    /// The starting point of the next attempt: the last committed checkpoint, if there is one. Set
    /// once the job has been prepared.
    start: Option<Start>,
    restarts: RestartPolicy,
    /// The generation's row counts when the attempt started.
    counts: Counts,
    /// When the next attempt begins, while the job is restarting.
    restart_at: Instant,
    /// The workers of the attempt that have not stopped or been lost.
    members: BTreeMap<WorkerId, WorkerPhase>,
    placement: BTreeMap<TaskId, WorkerId>,
    unfinished: BTreeSet<TaskId>,
    /// The stages that need no more input.
    satisfied: BTreeSet<StageId>,
    /// The stages whose sources have been told to end.
    ended: BTreeSet<StageId>,
    /// The store effect in progress.
    store_operation: Option<StoreOperation>,
    checkpoint: Option<PendingCheckpoint>,
    /// The newest checkpoint that `head` names.
    committed: Epoch,
    /// How many checkpoints were aborted since the last committed one.
    failed_checkpoints: u32,
    /// A checkpoint whose commit has an unknown outcome.
    in_doubt: Option<PendingCheckpoint>,
    last_triggered_at: Instant,
    /// The retention of the next checkpoint. A request for a savepoint stays until one is
    /// committed.
    next_retention: Kept,
    /// Whether the tasks are redeployed after the next checkpoint, for a drain or a rescale.
    must_move: bool,
    /// The graph to deploy then, if the job is being rescaled.
    next_graph: Option<PlannedGraph>,
    /// When the wait for workers to appear, or for tasks to stop, times out.
    deadline: Option<Instant>,
    failure: Option<Failure>,
    /// Whether an attempt that starts from the beginning takes a checkpoint at once.
    takes_initial_checkpoint: bool,
    /// What [`Effect::Prepare`] is waiting for, if that is not the store.
    wait: Option<String>,
    view: Option<view::View>,
}

/// The starting point of an attempt.
#[derive(Debug)]
struct Start {
    restored: Option<Arc<Manifest>>,
    splits: BTreeMap<StageId, Vec<SplitState>>,
    /// Whether the checkpoint's committables are known to be published.
    published: bool,
    /// The generation's row counts at the checkpoint.
    counts: Counts,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum WorkerPhase {
    Deploying,
    Deployed,
    Stopping,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum StoreOperation {
    Preparing,
    Claiming,
    /// Repeating the commit of the restored checkpoint, which may be the final one.
    Recommitting {
        last: bool,
    },
    WritingManifest,
    SwingingHead,
    CommittingSinks,
}

impl JobManager {
    /// Creates the manager and emits [`Effect::Prepare`].
    #[must_use]
    pub fn start(
        config: JobConfig,
        graph: Arc<JobGraph>,
        now: Instant,
        effects: &mut Vec<Effect>,
    ) -> Self {
        let mut job = Self {
            deadline: Some(now + config.scheduling_timeout),
            config,
            state: JobState::Created,
            generation: Generation(0),
            attempt: Attempt(1),
            claimed: Attempt(0),
            next_epoch: Epoch(1),
            ancestors: Vec::new(),
            workers: Vec::new(),
            prepared: None,
            homes: BTreeMap::new(),
            start: None,
            restarts: RestartPolicy::new(graph.settings.restarts),
            counts: Counts::default(),
            restart_at: now,
            members: BTreeMap::new(),
            placement: BTreeMap::new(),
            unfinished: BTreeSet::new(),
            satisfied: BTreeSet::new(),
            ended: BTreeSet::new(),
            store_operation: Some(StoreOperation::Preparing),
            checkpoint: None,
            committed: Epoch(0),
            failed_checkpoints: 0,
            in_doubt: None,
            last_triggered_at: now,
            next_retention: Kept::Shortly,
            must_move: false,
            next_graph: None,
            failure: None,
            takes_initial_checkpoint: false,
            wait: None,
            view: None,
            outline: Arc::new(Outline::of(&graph)),
            semantics: Semantics::default(),
            choices: PlanChoices::new(),
            graph,
        };
        let restores = job.config.restore.is_some();
        job.enter(if restores { JobState::Restoring } else { JobState::Scheduling }, effects);
        effects.push(Effect::Prepare);
        job
    }

    /// Sets whether the first checkpoint is taken as soon as the tasks run. It makes the initial
    /// positions durable, which matters if they depend on when the splits were listed.
    #[must_use]
    pub fn with_initial_checkpoint(self, takes_initial_checkpoint: bool) -> Self {
        Self { takes_initial_checkpoint, ..self }
    }

    /// Says what [`Effect::Prepare`] is waiting for, for the error of a job that cannot start.
    pub fn explain_wait(&mut self, reason: Option<String>) {
        self.wait = reason;
    }

    /// Returns the job's state.
    #[must_use]
    pub fn state(&self) -> JobState {
        self.state
    }

    /// Returns the generation, which is 0 until one is claimed, and the attempt within it.
    #[must_use]
    pub fn attempt(&self) -> (Generation, Attempt) {
        (self.generation, self.attempt)
    }

    /// Returns where the job's tasks run, once they are placed.
    #[must_use]
    pub fn placement(&self) -> &BTreeMap<TaskId, WorkerId> {
        &self.placement
    }

    /// Handles a message, appending its effects to `effects`.
    pub fn handle_message(&mut self, now: Instant, message: Message, effects: &mut Vec<Effect>) {
        if self.state.is_end() {
            return;
        }
        match message {
            Message::Workers(workers) => {
                self.workers = workers;
                self.deploy(now, effects);
            }
            Message::WorkerLost(worker) => self.lose(now, &worker, effects),
            Message::Prepared(prepared) => self.take_prepared(now, *prepared, effects),
            Message::Worker(worker, generation, attempt, message) => {
                if (generation, attempt) == (self.generation, self.attempt) {
                    self.handle_worker(now, &worker, message, effects);
                }
            }
            Message::AttemptClaimed => {
                (self.store_operation, self.claimed) = (None, self.attempt);
                self.end_if_stopped(effects);
                self.deploy(now, effects);
            }
            Message::ManifestWritten => self.manifest_written(effects),
            Message::HeadSwung => self.head_swung(effects),
            Message::SinksCommitted => self.sinks_committed(now, effects),
            Message::WorkerLeaves(worker) => {
                self.workers.retain(|known| known.worker != worker);
                self.must_move |= self.config.durable && self.members.contains_key(&worker);
            }
            Message::Rescale(graph) => {
                self.must_move = true;
                self.next_graph = Some(graph);
            }
            Message::Savepoint => self.next_retention = Kept::ForGood,
            Message::StoreFailed(failure) => self.store_failed(now, failure, effects),
            Message::Cancel => {
                if self.state != JobState::Cancelling {
                    // A cancelled job does not report the failure that it was recovering from.
                    self.failure = None;
                }
                self.stop(now, effects);
            }
        }
        self.move_if_idle(now, effects);
    }

    /// Handles the timers that have expired. Call it at [`next_timeout`](Self::next_timeout).
    pub fn handle_timeout(&mut self, now: Instant, effects: &mut Vec<Effect>) {
        if self.deadline.is_some_and(|deadline| deadline <= now) {
            self.deadline = None;
            let is_recommitting =
                matches!(self.store_operation, Some(StoreOperation::Recommitting { .. }));
            match self.state {
                // A sink may have much to publish, or wait for its target.
                JobState::Restoring if is_recommitting && !self.workers.is_empty() => {
                    self.deadline = Some(now + self.config.scheduling_timeout);
                }
                JobState::Scheduling | JobState::Restoring => {
                    let text = if self.prepared.is_some() {
                        "no worker"
                    } else {
                        self.wait.as_deref().unwrap_or("the store did not answer")
                    };
                    let timeout = self.config.scheduling_timeout;
                    let text = format!("the job could not start within {timeout:?}: {text}");
                    self.end(now, Failure::new(ErrorKind::Unavailable, text), effects);
                }
                _ => {
                    self.members.clear();
                    self.end_if_stopped(effects);
                }
            }
        }
        if self.next_abort().is_some_and(|due| due <= now) {
            let timeout = self.config.checkpoint_timeout;
            let text = format!("it did not complete within {timeout:?}");
            self.abort_checkpoint(now, Failure::new(ErrorKind::Unavailable, text), effects);
        }
        if self.next_trigger().is_some_and(|due| due <= now) {
            self.trigger(now, self.unfinished.is_empty(), effects);
        }
        if self.next_restart().is_some_and(|due| due <= now) {
            self.restart(now, effects);
        }
    }

    /// Returns when [`handle_timeout`](Self::handle_timeout) must be called next.
    #[must_use]
    pub fn next_timeout(&self) -> Option<Instant> {
        let all = [self.deadline, self.next_abort(), self.next_trigger(), self.next_restart()];
        all.into_iter().flatten().min()
    }

    fn take_prepared(&mut self, now: Instant, prepared: Prepared, effects: &mut Vec<Effect>) {
        self.store_operation = None;
        if self.state == JobState::Cancelling {
            return self.end_if_stopped(effects);
        }
        self.generation = prepared.generation;
        self.committed = prepared.committed;
        self.homes.clone_from(&prepared.homes);
        if let Some(manifest) = &prepared.restored {
            self.ancestors = manifest.ancestors_of(self.generation.0);
        }
        let mut last_epoch = prepared.committed;
        if let Some(adopted) = &prepared.adopted {
            (self.attempt, self.counts) = (adopted.attempt, adopted.counts);
            last_epoch = last_epoch.max(adopted.triggered);
        }
        self.next_epoch = Epoch(last_epoch.0 + 1);
        let (restored, splits) = (prepared.restored.clone(), prepared.splits.clone());
        self.start = Some(Start { restored, splits, published: false, counts: self.counts });
        self.begin(now, prepared, effects);
    }

    /// Begins an attempt, first repeating the commit of its checkpoint if that may be unpublished.
    fn begin(&mut self, now: Instant, prepared: Prepared, effects: &mut Vec<Effect>) {
        let is_published = self.start.as_ref().is_some_and(|start| start.published);
        if let Some(manifest) = prepared.restored.as_ref().filter(|_| !is_published) {
            let last = manifest.checkpoint.last;
            if last || !manifest.sinks.is_empty() {
                self.store_operation = Some(StoreOperation::Recommitting { last });
                effects.push(self.commit_of(manifest));
            }
        }
        self.prepared = Some(prepared);
        self.deploy(now, effects);
    }

    fn commit_of(&self, manifest: &Manifest) -> Effect {
        Effect::CommitSinks(manifest.commit_id(&self.config.job), manifest.committables())
    }

    /// Deploys the job if it is prepared and there are workers.
    fn deploy(&mut self, now: Instant, effects: &mut Vec<Effect>) {
        if self.store_operation.is_some() || self.workers.is_empty() {
            return;
        }
        let Some(prepared) = self.prepared.take() else { return };
        if let Some(adopted) = prepared.adopted {
            return self.adopt(now, adopted, effects);
        }
        if self.config.adoptable && self.claimed != self.attempt {
            (self.prepared, self.store_operation) =
                (Some(prepared), Some(StoreOperation::Claiming));
            let graph = PlannedGraph(Arc::clone(&self.graph));
            return effects.push(Effect::ClaimAttempt(self.attempt, graph, self.counts));
        }
        let Some(placement) = placement::place(&self.graph, &self.workers) else { return };
        let splits = match &prepared.restored {
            Some(manifest) => splits::restored_splits(&self.graph, manifest),
            None => prepared.splits,
        };
        let deployment = Arc::new(Deployment {
            generation: self.generation,
            attempt: self.attempt,
            graph: PlannedGraph(Arc::clone(&self.graph)),
            placement: placement.clone(),
            splits: splits::assign_splits(&self.graph, &splits, &placement, &self.homes),
            state: prepared.restored.map_or_else(Vec::new, |manifest| manifest.state.clone()),
            counts: self.counts,
        });
        self.place(placement, WorkerPhase::Deploying);
        for worker in self.members.keys() {
            effects.push(Effect::Deploy(worker.clone(), Arc::clone(&deployment)));
        }
    }

    /// Continues with tasks that are already deployed.
    fn adopt(&mut self, now: Instant, adopted: Adopted, effects: &mut Vec<Effect>) {
        self.place(adopted.placement.clone(), WorkerPhase::Deployed);
        effects.push(Effect::Attach(self.generation, adopted));
        self.run(now, effects);
        // The previous leader may have triggered only some sources. Tasks wait for that barrier
        // until a newer one arrives. A view gets that one with its first tick.
        if self.next_epoch.0 > 1 && self.ticked_view().is_none() {
            self.trigger(now, false, effects);
        }
    }

    fn place(&mut self, placement: BTreeMap<TaskId, WorkerId>, member: WorkerPhase) {
        self.unfinished = placement.keys().copied().collect();
        self.members = placement.values().map(|worker| (worker.clone(), member)).collect();
        self.placement = placement;
        // From now on, the failure detector handles workers that do not answer.
        self.deadline = None;
    }

    fn handle_worker(
        &mut self,
        now: Instant,
        worker: &WorkerId,
        message: WorkerMessage,
        effects: &mut Vec<Effect>,
    ) {
        match message {
            WorkerMessage::Deployed => self.deployed(now, worker, effects),
            WorkerMessage::Snapshot(epoch, snapshot) => {
                self.acknowledge(now, worker, epoch, *snapshot, effects);
            }
            WorkerMessage::Satisfied(task) => self.satisfied(task.stage, effects),
            WorkerMessage::Finished(task) => {
                self.unfinished.remove(&task);
                self.finish_if_done(now, effects);
            }
            WorkerMessage::Failed(failure) => self.fail(now, failure, effects),
            WorkerMessage::Stopped => {
                self.members.remove(worker);
                self.end_if_stopped(effects);
            }
        }
    }

    /// Ends the sources whose rows are no longer needed. The job then finishes normally.
    fn satisfied(&mut self, stage: StageId, effects: &mut Vec<Effect>) {
        self.satisfied.insert(stage);
        let mut stages = self.graph.needless_sources(&self.satisfied);
        stages.retain(|stage| {
            !self.ended.contains(stage) && !view::may_lose_rows(&self.graph, *stage)
        });
        if self.state != JobState::Running || stages.is_empty() {
            return;
        }
        self.ended.extend(&stages);
        for worker in self.members.keys() {
            let (generation, attempt) = (self.generation, self.attempt);
            let stages = stages.clone();
            effects.push(Effect::EndSources(worker.clone(), generation, attempt, stages));
        }
    }

    fn deployed(&mut self, now: Instant, worker: &WorkerId, effects: &mut Vec<Effect>) {
        let Some(member @ WorkerPhase::Deploying) = self.members.get_mut(worker) else { return };
        *member = WorkerPhase::Deployed;
        if self.members.values().all(|member| *member == WorkerPhase::Deployed) {
            self.run(now, effects);
        }
    }

    /// Starts the tasks, once all are deployed.
    fn run(&mut self, now: Instant, effects: &mut Vec<Effect>) {
        for worker in self.members.keys() {
            effects.push(Effect::Start(worker.clone(), self.generation, self.attempt));
        }
        self.last_triggered_at = now;
        self.failure = None;
        self.enter(JobState::Running, effects);
        self.finish_if_done(now, effects);
    }

    fn lose(&mut self, now: Instant, worker: &WorkerId, effects: &mut Vec<Effect>) {
        self.workers.retain(|known| known.worker != *worker);
        if self.members.remove(worker).is_none() {
            return;
        }
        self.fail(now, worker_loss::tasks_lost(worker, None), effects);
        self.end_if_stopped(effects);
    }

    fn enter(&mut self, state: JobState, effects: &mut Vec<Effect>) {
        self.state = state;
        if state.is_end() {
            self.deadline = None;
        }
        effects.push(Effect::Report(state, self.failure.clone()));
    }
}
