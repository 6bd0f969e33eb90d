//! The state machine that runs one job from its start to its end.

mod checkpoints;
mod ending;
pub(crate) mod message;
mod pending;
mod placement;
mod restart;
mod splits;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use rainstorm_base::time::Instant;
use rainstorm_engine::connector::SplitState;
use rainstorm_engine::graph::JobGraph;
use rainstorm_engine::state::Counts;
use rainstorm_engine::task::TaskId;
use rainstorm_engine::{Attempt, Epoch, ErrorKind, Generation, StageId};
use rainstorm_proto::state::JobState;

use self::message::{
    Adopted, Deployment, Effect, Failure, Homes, JobConfig, Message, PlannedGraph, Prepared,
    Trigger, WorkerId, WorkerMessage, WorkerSlots, WorkerSnapshot,
};
use self::pending::Pending;
use self::restart::Restarts;
use crate::checkpoint::Kept;
use crate::checkpoint::manifest::{Ancestor, Manifest};
use crate::checkpoint::outline::Outline;

/// Runs one job: places its tasks, takes and commits its checkpoints, and ends it.
///
/// - One checkpoint is under way at a time, from its barriers until its sinks have committed.
/// - `head` is swung only to a manifest that is written, and sinks commit only what `head` names.
/// - A task to which no further row makes a difference ends the sources that feed nothing else.
/// - When all tasks have finished, a last checkpoint is taken; the job is finished only after its
///   sinks have committed it as the last.
/// - What fails anywhere stops everything else. A commit that is already decided is carried out first.
///   Where the failure may pass, another attempt goes on from the last checkpoint after a pause, with the
///   workers that there are then; else the job fails, as it does where it keeps no checkpoints.
/// - Restoring repeats the commit of the checkpoint that is restored.
/// - An attempt that is adopted goes on as it runs. What its master had not committed is in the next checkpoint.
///
/// Nothing here waits, reads a clock or does I/O: the same messages at the same times give the
/// same effects.
#[derive(Debug)]
pub struct JobManager {
    config: JobConfig,
    graph: Arc<JobGraph>,
    /// What checkpoints record of the graph. It is the same at every parallelism.
    outline: Arc<Outline>,
    state: JobState,
    generation: Generation,
    attempt: Attempt,
    /// The newest attempt that the store knows.
    claimed: Attempt,
    next_epoch: Epoch,
    /// What this generation goes on from.
    ancestors: Vec<Ancestor>,
    workers: Vec<WorkerSlots>,
    /// What to deploy, until there are workers.
    prepared: Option<Prepared>,
    homes: Homes,
    /// Where the next attempt begins: at the last checkpoint that `head` names, if there is one. Known
    /// once the job has been prepared.
    start: Option<Start>,
    restarts: Restarts,
    /// What the generation had counted when the attempt began.
    counts: Counts,
    /// When the next attempt begins, while the job is restarting.
    restart_at: Instant,
    /// The workers of the attempt that have not stopped or been lost.
    members: BTreeMap<WorkerId, Member>,
    placement: BTreeMap<TaskId, WorkerId>,
    unfinished: BTreeSet<TaskId>,
    /// The stages to which no further row makes a difference.
    satisfied: BTreeSet<StageId>,
    /// The stages whose sources have been told to end.
    ended: BTreeSet<StageId>,
    /// The effect on the store whose answer is awaited.
    storing: Option<Storing>,
    checkpoint: Option<Pending>,
    /// The newest checkpoint that `head` names.
    committed: Epoch,
    /// How many checkpoints were given up since the last that was committed.
    failed_checkpoints: u32,
    /// A checkpoint of which nobody knows whether `head` names it.
    unsettled: Option<Pending>,
    last_triggered_at: Instant,
    /// How long the next checkpoint is to stay, until one that does is committed.
    next_kept: Kept,
    /// Whether tasks are to move at the next one: a worker of theirs leaves, or their number changes.
    moves: bool,
    /// What runs from then on, where that is not the same.
    next_graph: Option<PlannedGraph>,
    /// By when workers must have appeared, or have stopped.
    deadline: Option<Instant>,
    failure: Option<Failure>,
}

/// Where an attempt begins.
#[derive(Debug)]
struct Start {
    restored: Option<Arc<Manifest>>,
    splits: BTreeMap<StageId, Vec<SplitState>>,
    /// Whether what the checkpoint's sinks made ready is known to be published.
    published: bool,
    /// What the generation had counted by the checkpoint.
    counts: Counts,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Member {
    Deploying,
    Deployed,
    Stopping,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Storing {
    Preparing,
    Claiming,
    /// Repeating the commit of the checkpoint that is restored, which may be the job's last.
    Recommitting {
        last: bool,
    },
    WritingManifest,
    SwingingHead,
    CommittingSinks,
}

impl JobManager {
    /// Makes a job and begins its preparations.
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
            restarts: Restarts::new(graph.settings.restarts),
            counts: Counts::default(),
            restart_at: now,
            members: BTreeMap::new(),
            placement: BTreeMap::new(),
            unfinished: BTreeSet::new(),
            satisfied: BTreeSet::new(),
            ended: BTreeSet::new(),
            storing: Some(Storing::Preparing),
            checkpoint: None,
            committed: Epoch(0),
            failed_checkpoints: 0,
            unsettled: None,
            last_triggered_at: now,
            next_kept: Kept::Shortly,
            moves: false,
            next_graph: None,
            failure: None,
            outline: Arc::new(Outline::of(&graph)),
            graph,
        };
        let restores = job.config.restore.is_some();
        job.enter(if restores { JobState::Restoring } else { JobState::Scheduling }, effects);
        effects.push(Effect::Prepare);
        job
    }

    /// Returns where the job is in its life.
    #[must_use]
    pub fn state(&self) -> JobState {
        self.state
    }

    /// Returns the claimed generation, 0 before that, and the deployment within it.
    #[must_use]
    pub fn attempt(&self) -> (Generation, Attempt) {
        (self.generation, self.attempt)
    }

    /// Returns where the job's tasks run, once they are placed.
    #[must_use]
    pub fn placement(&self) -> &BTreeMap<TaskId, WorkerId> {
        &self.placement
    }

    /// Takes a message.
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
                (self.storing, self.claimed) = (None, self.attempt);
                self.settle(effects);
                self.deploy(now, effects);
            }
            Message::ManifestWritten => self.manifest_written(effects),
            Message::HeadSwung => self.head_swung(effects),
            Message::SinksCommitted => self.sinks_committed(now, effects),
            Message::WorkerLeaves(worker) => {
                self.workers.retain(|known| known.worker != worker);
                self.moves |= self.members.contains_key(&worker);
            }
            Message::Rescale(graph) => {
                self.moves = true;
                self.next_graph = Some(graph);
            }
            Message::Savepoint => self.next_kept = Kept::ForGood,
            Message::StoreFailed(failure) => self.store_failed(now, failure, effects),
            Message::Cancel => {
                if self.state != JobState::Cancelling {
                    // What it was to recover from is no reason any more.
                    self.failure = None;
                }
                self.stop(now, effects);
            }
        }
    }

    /// Takes the time, once it has reached [`next_timeout`](Self::next_timeout).
    pub fn handle_timeout(&mut self, now: Instant, effects: &mut Vec<Effect>) {
        if self.deadline.is_some_and(|deadline| deadline <= now) {
            self.deadline = None;
            match self.state {
                JobState::Scheduling | JobState::Restoring => {
                    let text = if self.prepared.is_some() { "no worker" } else { "store too slow" };
                    let timeout = self.config.scheduling_timeout;
                    let text = format!("the job could not start within {timeout:?}: {text}");
                    self.end(now, Failure::new(ErrorKind::Unavailable, text), effects);
                }
                _ => {
                    self.members.clear();
                    self.settle(effects);
                }
            }
        }
        if self.next_give_up().is_some_and(|due| due <= now) {
            let timeout = self.config.checkpoint_timeout;
            let text = format!("it was not complete within {timeout:?}");
            self.give_up(now, Failure::new(ErrorKind::Unavailable, text), effects);
        }
        if self.next_trigger().is_some_and(|due| due <= now) {
            self.trigger(now, self.unfinished.is_empty(), effects);
        }
        if self.next_restart().is_some_and(|due| due <= now) {
            self.restart(now, effects);
        }
    }

    /// Returns when [`handle_timeout`](Self::handle_timeout) wants to be called.
    #[must_use]
    pub fn next_timeout(&self) -> Option<Instant> {
        let all = [self.deadline, self.next_give_up(), self.next_trigger(), self.next_restart()];
        all.into_iter().flatten().min()
    }

    fn take_prepared(&mut self, now: Instant, prepared: Prepared, effects: &mut Vec<Effect>) {
        self.storing = None;
        if self.state == JobState::Cancelling {
            return self.settle(effects);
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

    /// Begins an attempt: first of all with what the sinks of its checkpoint may not have published.
    fn begin(&mut self, now: Instant, prepared: Prepared, effects: &mut Vec<Effect>) {
        let is_published = self.start.as_ref().is_some_and(|start| start.published);
        if let Some(manifest) = prepared.restored.as_ref().filter(|_| !is_published) {
            let last = manifest.checkpoint.last;
            if last || !manifest.sinks.is_empty() {
                self.storing = Some(Storing::Recommitting { last });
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
        if self.storing.is_some() || self.workers.is_empty() {
            return;
        }
        let Some(prepared) = self.prepared.take() else { return };
        if let Some(adopted) = prepared.adopted {
            return self.adopt(now, adopted, effects);
        }
        if self.config.adoptable && self.claimed != self.attempt {
            (self.prepared, self.storing) = (Some(prepared), Some(Storing::Claiming));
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
            splits: splits::deal_splits(&self.graph, &splits, &placement, &self.homes),
            state: prepared.restored.map_or_else(Vec::new, |manifest| manifest.state.clone()),
            counts: self.counts,
        });
        self.place(placement, Member::Deploying);
        for worker in self.members.keys() {
            effects.push(Effect::Deploy(worker.clone(), Arc::clone(&deployment)));
        }
    }

    /// Goes on with tasks that are deployed already.
    fn adopt(&mut self, now: Instant, adopted: Adopted, effects: &mut Vec<Effect>) {
        self.place(adopted.placement.clone(), Member::Deployed);
        effects.push(Effect::Attach(self.generation, adopted));
        self.run(now, effects);
        // The last master may have reached only some sources with a barrier: tasks wait for it until a newer one
        // comes.
        if self.next_epoch.0 > 1 {
            self.trigger(now, false, effects);
        }
    }

    fn place(&mut self, placement: BTreeMap<TaskId, WorkerId>, member: Member) {
        self.unfinished = placement.keys().copied().collect();
        self.members = placement.values().map(|worker| (worker.clone(), member)).collect();
        self.placement = placement;
        // From here on a worker that does not answer is one that is lost.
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
                self.settle(effects);
            }
        }
    }

    /// Ends the sources of which nobody needs further rows; the job then finishes as with them.
    fn satisfied(&mut self, stage: StageId, effects: &mut Vec<Effect>) {
        self.satisfied.insert(stage);
        let mut stages = self.graph.needless_sources(&self.satisfied);
        stages.retain(|stage| !self.ended.contains(stage));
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
        let Some(member @ Member::Deploying) = self.members.get_mut(worker) else { return };
        *member = Member::Deployed;
        if self.members.values().all(|member| *member == Member::Deployed) {
            self.run(now, effects);
        }
    }

    /// Lets the tasks run, all of which are deployed.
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
        let text = format!("worker {worker} is gone, and with it tasks of the job");
        self.fail(now, Failure::new(ErrorKind::Unavailable, text), effects);
        self.settle(effects);
    }

    fn enter(&mut self, state: JobState, effects: &mut Vec<Effect>) {
        self.state = state;
        if state.is_end() {
            self.deadline = None;
        }
        effects.push(Effect::Report(state, self.failure.clone()));
    }
}
