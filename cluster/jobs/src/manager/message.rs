//! What goes into a [`JobManager`](crate::JobManager) and what comes out.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use rainstorm_engine::connector::{CommitId, Committable, SplitState};
use rainstorm_engine::graph::JobGraph;
use rainstorm_engine::state::Counts;
use rainstorm_engine::task::TaskId;
use rainstorm_engine::{Attempt, Epoch, Error, ErrorKind, Generation, JobId, OperatorId, StageId};
/// The name of a worker.
pub use rainstorm_membership::NodeId as WorkerId;
use rainstorm_proto::state::JobState;

use crate::checkpoint::manifest::{CheckpointRef, Manifest, StatePlace};
use crate::checkpoint::{Kept, RestorePoint};

/// How much a worker can run and how much it runs already, for other jobs.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct WorkerSlots {
    /// The worker.
    pub worker: WorkerId,
    /// How many subtasks of a stage it is meant to run at the same time, at least 1.
    pub slots: usize,
    /// How many of them other jobs use.
    pub used: usize,
}

/// How one job is managed.
#[derive(Debug, Clone)]
pub struct JobConfig {
    /// The job; the same after each restore, since commits are known by it.
    pub job: JobId,
    /// Whether checkpoints are kept. Queries whose rows only a client sees have none: nothing of
    /// them touches the store, and they are finished when their tasks are.
    pub durable: bool,
    /// Whether the next master may take its tasks over: each attempt is then claimed in the store.
    pub adoptable: bool,
    /// Whether the job starts from a checkpoint.
    pub restore: Option<RestorePoint>,
    /// The savepoint that it starts from, of whichever job, where it does not go on itself.
    pub from: Option<String>,
    /// How long workers may take to appear before the job fails, when it is started; one that has run
    /// waits for as long as it takes. Default 30 s.
    pub scheduling_timeout: Duration,
    /// How long a checkpoint may take before it is given up. Default 10 min.
    pub checkpoint_timeout: Duration,
    /// How long tasks may take to stop before they are taken for gone. Default 10 s.
    pub cancel_timeout: Duration,
}

impl JobConfig {
    /// Makes the default configuration of a job.
    #[must_use]
    pub fn new(job: JobId) -> Self {
        Self {
            job,
            durable: true,
            adoptable: false,
            restore: None,
            from: None,
            scheduling_timeout: Duration::from_secs(30),
            checkpoint_timeout: Duration::from_mins(10),
            cancel_timeout: Duration::from_secs(10),
        }
    }
}

/// Why something failed, in a form that crosses processes.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Failure {
    /// What went wrong.
    pub message: String,
    /// Why, outermost first.
    pub causes: Vec<String>,
    /// What can be done about it.
    pub kind: ErrorKind,
}

impl Failure {
    /// Returns message and causes in one line.
    #[must_use]
    pub fn text(self) -> String {
        let all = std::iter::once(self.message).chain(self.causes);
        all.collect::<Vec<_>>().join(": ")
    }

    /// Makes a failure without further causes.
    #[must_use]
    pub fn new(kind: ErrorKind, message: impl Into<String>) -> Self {
        Self { message: message.into(), causes: Vec::new(), kind }
    }
}

impl From<Error> for Failure {
    fn from(error: Error) -> Self {
        Self { message: error.to_string(), causes: error.causes(), kind: error.kind() }
    }
}

/// What workers are told when a checkpoint begins.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Trigger {
    /// The checkpoint.
    pub epoch: Epoch,
    /// The newest one that `head` names: workers need not keep the committables that it covers.
    pub committed: Epoch,
    /// Whether all state is written anew, as for a savepoint.
    pub is_full: bool,
}

/// What one worker hands in for a checkpoint, on behalf of all its tasks of the job.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct WorkerSnapshot {
    /// Where the state is, deltas in their order.
    pub state: Vec<StatePlace>,
    /// What the paths of files begin with that it is writing for a later checkpoint.
    pub reserved: Option<String>,
    /// By source: all its splits, finished ones too.
    pub splits: BTreeMap<OperatorId, Vec<SplitState>>,
    /// By sink: what its writers made ready and the worker does not know to be committed, each with the
    /// first checkpoint that covers it.
    pub committables: BTreeMap<OperatorId, Vec<(Epoch, Committable)>>,
    /// What its tasks had counted since the attempt began.
    pub counts: Counts,
    /// Why the state could not be stored.
    pub failure: Option<Failure>,
}

/// What is known once a job's preparations are done.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Prepared {
    /// The generation that was claimed.
    pub generation: Generation,
    /// The greatest number of a checkpoint that `head` has named, 0 for none.
    pub committed: Epoch,
    /// The checkpoint to start from.
    pub restored: Option<Arc<Manifest>>,
    /// The splits of each source's stage, at their first positions; empty where `restored` has
    /// them.
    pub splits: BTreeMap<StageId, Vec<SplitState>>,
    /// Where splits are read without the network.
    pub homes: Homes,
    /// The attempt that runs already. The rest then says where the one after it would start.
    pub adopted: Option<Adopted>,
}

/// The workers on whose disks splits lie, by the ids of those.
pub type Homes = BTreeMap<String, Vec<WorkerId>>;

/// An attempt that another master has deployed, of which all tasks are still there.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Adopted {
    /// Which one it is.
    pub attempt: Attempt,
    /// Where its tasks run.
    pub placement: BTreeMap<TaskId, WorkerId>,
    /// The newest checkpoint that was triggered on any worker.
    pub triggered: Epoch,
    /// What earlier attempts of the generation had counted.
    pub counts: Counts,
}

/// A job's graph at some parallelism. Two are equal where they are the same one.
#[derive(Clone)]
pub struct PlannedGraph(pub Arc<JobGraph>);

impl PartialEq for PlannedGraph {
    fn eq(&self, other: &Self) -> bool {
        Arc::ptr_eq(&self.0, &other.0)
    }
}

impl Eq for PlannedGraph {}

impl fmt::Debug for PlannedGraph {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_list().entries(self.0.stages.iter().map(|stage| stage.parallelism)).finish()
    }
}

/// What the machine learns.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Message {
    /// These workers are alive now.
    Workers(Vec<WorkerSlots>),
    /// A worker is gone and does not come back.
    WorkerLost(WorkerId),
    /// [`Effect::Prepare`] is done.
    Prepared(Box<Prepared>),
    /// A worker that tasks were placed on says something. Messages of one worker arrive in the
    /// order in which they were sent, and may arrive twice.
    Worker(WorkerId, Generation, Attempt, WorkerMessage),
    /// [`Effect::ClaimAttempt`] is done.
    AttemptClaimed,
    /// [`Effect::WriteManifest`] is done.
    ManifestWritten,
    /// [`Effect::SwingHead`] is done: the checkpoint is committed.
    HeadSwung,
    /// [`Effect::CommitSinks`] is done.
    SinksCommitted,
    /// The effect on the store that is under way failed. Of [`Effect::SwingHead`] this says that
    /// the head does not name the checkpoint, or that another generation has claimed the job.
    StoreFailed(Failure),
    /// A worker is about to leave: tasks there move to others, at a checkpoint taken for it.
    WorkerLeaves(WorkerId),
    /// The job is to go on with another number of tasks, from a checkpoint taken for it.
    Rescale(PlannedGraph),
    /// Someone wants a checkpoint that is kept.
    Savepoint,
    /// Someone wants the job stopped.
    Cancel,
}

/// What a worker says about an attempt.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum WorkerMessage {
    /// Its tasks are set up and others may connect to them.
    Deployed,
    /// All its tasks have passed the barrier of this epoch, or had finished before.
    Snapshot(Epoch, Box<WorkerSnapshot>),
    /// No further row makes a difference to what one of its tasks hands on.
    Satisfied(TaskId),
    /// One of its tasks has ended well.
    Finished(TaskId),
    /// The attempt has failed there, at any time from its deployment on.
    Failed(Failure),
    /// Its tasks have stopped, as [`Effect::Stop`] asked.
    Stopped,
}

/// What the machine wants done. Each names the message that answers it; those on the store
/// (`Prepare`, `ClaimAttempt`, `WriteManifest`, `SwingHead`, `CommitSinks`) are never under way
/// together. Those for one worker are to be performed in their order.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Effect {
    /// Read the checkpoint to start from and check that it fits the query, claim a new generation
    /// of the job, have the sinks take back what was published after the checkpoint, list the
    /// sources' splits; or adopt the attempt that runs. Answer: `Prepared` or `StoreFailed`.
    Prepare,
    /// Write down what is about to be deployed, and what attempts before it have counted. Answer:
    /// `AttemptClaimed` or `StoreFailed`.
    ClaimAttempt(Attempt, PlannedGraph, Counts),
    /// Command the workers of an adopted attempt from now on, and take their reports. No answer.
    Attach(Generation, Adopted),
    /// Set up tasks on a worker. Answer: `Deployed` or `Failed`.
    Deploy(WorkerId, Arc<Deployment>),
    /// Let a worker's tasks run; all have been set up. Answer: `Failed` where that fails.
    Start(WorkerId, Generation, Attempt),
    /// Have a worker's sources send a barrier. Answer: `Snapshot` or `Failed`.
    TriggerCheckpoint(WorkerId, Generation, Attempt, Trigger),
    /// Have a worker's sources of these stages end where they are. Answer: `Finished` of each, or
    /// `Failed`.
    EndSources(WorkerId, Generation, Attempt, BTreeSet<StageId>),
    /// Write a manifest under its name. Answer: `ManifestWritten` or `StoreFailed`.
    WriteManifest(Arc<Manifest>),
    /// Make `head` name the checkpoint, if it is still what this generation wrote. Answer:
    /// `HeadSwung` or `StoreFailed`.
    SwingHead(CheckpointRef, Kept),
    /// Publish what sinks made ready: for every sink of the job where the commit is the last,
    /// else for those named. Answer: `SinksCommitted` or `StoreFailed`.
    CommitSinks(CommitId, BTreeMap<OperatorId, Vec<Committable>>),
    /// Delete what `head` does not reach. No answer.
    CollectGarbage,
    /// Stop the job's tasks on a worker. Answer: `Stopped`.
    Stop(WorkerId, Generation, Attempt),
    /// Free what a worker holds of the job, whose tasks have all finished; rows for the client
    /// that are still on their way come first. No answer.
    Release(WorkerId, Generation, Attempt),
    /// Tell whoever is interested that a checkpoint was given up. No answer.
    ReportCheckpoint(Epoch, Failure),
    /// Tell whoever is interested that the job's state changed. No answer.
    Report(JobState, Option<Failure>),
}

/// One deployment of all tasks of a job.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Deployment {
    /// Of which generation.
    pub generation: Generation,
    /// Which deployment within it.
    pub attempt: Attempt,
    /// What runs.
    pub graph: PlannedGraph,
    /// Where all tasks run.
    pub placement: BTreeMap<TaskId, WorkerId>,
    /// For the tasks of sources: their splits.
    pub splits: BTreeMap<TaskId, Vec<SplitState>>,
    /// All state of the checkpoint to start from.
    pub state: Vec<StatePlace>,
    /// What earlier attempts of the generation had counted by then.
    pub counts: Counts,
}
