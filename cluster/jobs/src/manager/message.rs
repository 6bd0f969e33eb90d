//! The inputs and outputs of a [`JobManager`](super::JobManager).

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use rainstorm_core::connector::{CommitId, Committable, SplitState};
use rainstorm_core::graph::JobGraph;
use rainstorm_core::{Attempt, Epoch, Error, ErrorKind, Generation, JobId, OperatorId, StageId};
/// The name of a worker.
pub use rainstorm_membership::NodeId as WorkerId;
use rainstorm_proto::state::JobState;
use rainstorm_runtime::state::Counts;
use rainstorm_runtime::task::TaskId;

use crate::checkpoint::manifest::{CheckpointRef, Manifest, StatePlace};
use crate::checkpoint::{Kept, RestorePoint};

/// A worker's capacity, and its load from other jobs.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct WorkerSlots {
    /// The worker.
    pub worker: WorkerId,
    /// The number of subtasks of one stage that it should run at a time, at least 1.
    pub slots: usize,
    /// The number of slots that other jobs use.
    pub used: usize,
}

/// The configuration of a job manager.
#[derive(Debug, Clone)]
pub struct JobConfig {
    /// The job's id. It is the same after each restore, because commits are identified by it.
    pub job: JobId,
    /// Whether the job takes checkpoints. A query whose rows only go to a client does not: it never
    /// touches the store, and finishes when its tasks do.
    pub durable: bool,
    /// Whether the next leader may adopt its tasks. Each attempt is then recorded in the store.
    pub adoptable: bool,
    /// The checkpoint to start from, if any.
    pub restore: Option<RestorePoint>,
    /// The path of a savepoint of any job, to start from if no checkpoint is restored.
    pub from: Option<String>,
    /// How long a new job waits for workers before it fails; 30 s by default. A job with
    /// checkpoints that has already run waits indefinitely.
    pub scheduling_timeout: Duration,
    /// How long a checkpoint may take before it is aborted; 10 min by default.
    pub checkpoint_timeout: Duration,
    /// How long tasks may take to stop before they are presumed gone; 10 s by default.
    pub cancel_timeout: Duration,
    /// Whether it maintains a materialized view. Its first checkpoint then waits for its interval,
    /// and a periodic one is not stored if nothing has changed since the last.
    pub is_view: bool,
}

impl JobConfig {
    /// Returns the default configuration of a job.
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
            is_view: false,
        }
    }
}

/// An error in a form that can be sent between processes.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Failure {
    /// The error message.
    pub message: String,
    /// The causes, outermost first.
    pub causes: Vec<String>,
    /// The kind of error, which decides whether the job restarts.
    pub kind: ErrorKind,
}

impl Failure {
    /// Returns the message and the causes on one line.
    #[must_use]
    pub fn text(self) -> String {
        let all = std::iter::once(self.message).chain(self.causes);
        all.collect::<Vec<_>>().join(": ")
    }

    /// Creates a failure without further causes.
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

/// The command that starts a checkpoint on a worker.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Trigger {
    /// The checkpoint's number.
    pub epoch: Epoch,
    /// The newest committed checkpoint. Workers can drop the committables that it covers.
    pub committed: Epoch,
    /// Whether all state is rewritten instead of shared with earlier checkpoints, as for a
    /// savepoint.
    pub is_full: bool,
}

/// One worker's part of a checkpoint, for all its tasks of the job.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct WorkerSnapshot {
    /// The state files, with deltas in order.
    pub state: Vec<StatePlace>,
    /// The path prefix of the files that it is compacting for a later checkpoint.
    pub reserved: Option<String>,
    /// The splits of each source, including finished ones.
    pub splits: BTreeMap<OperatorId, Vec<SplitState>>,
    /// The committables of each sink that the worker does not know to be committed, each with the
    /// first checkpoint that covers it.
    pub committables: BTreeMap<OperatorId, Vec<(Epoch, Committable)>>,
    /// The row counts of its tasks since the attempt started.
    pub counts: Counts,
    /// Why the state could not be stored.
    pub failure: Option<Failure>,
}

/// The result of [`Effect::Prepare`].
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Prepared {
    /// The generation that was claimed.
    pub generation: Generation,
    /// The highest checkpoint number that `head` has named, or 0.
    pub committed: Epoch,
    /// The checkpoint to start from.
    pub restored: Option<Arc<Manifest>>,
    /// The splits of each source stage at their initial positions. Empty if a checkpoint is
    /// restored.
    pub splits: BTreeMap<StageId, Vec<SplitState>>,
    /// The workers that can read each split locally.
    pub homes: Homes,
    /// The attempt that is already running, if it was adopted. The other fields then describe where
    /// the next attempt would start.
    pub adopted: Option<Adopted>,
}

/// The workers whose disks store each split, by split id.
pub type Homes = BTreeMap<String, Vec<WorkerId>>;

/// An attempt that an earlier leader deployed, and all of whose tasks are still running.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Adopted {
    /// The attempt's number.
    pub attempt: Attempt,
    /// Where its tasks run.
    pub placement: BTreeMap<TaskId, WorkerId>,
    /// The newest checkpoint that was triggered on any worker.
    pub triggered: Epoch,
    /// The row counts of the generation's earlier attempts.
    pub counts: Counts,
}

/// A job's graph at some parallelism. Equality is pointer identity.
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

/// An input of the job manager.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Message {
    /// The workers that are currently available.
    Workers(Vec<WorkerSlots>),
    /// A worker and its tasks are permanently lost.
    WorkerLost(WorkerId),
    /// [`Effect::Prepare`] is done.
    Prepared(Box<Prepared>),
    /// A message from a worker of an attempt. The messages of one worker arrive in order, and may
    /// arrive twice.
    Worker(WorkerId, Generation, Attempt, WorkerMessage),
    /// [`Effect::ClaimAttempt`] is done.
    AttemptClaimed,
    /// [`Effect::WriteManifest`] is done.
    ManifestWritten,
    /// [`Effect::SwingHead`] is done: the checkpoint is committed.
    HeadSwung,
    /// [`Effect::CommitSinks`] is done.
    SinksCommitted,
    /// The store effect in progress has failed. After [`Effect::SwingHead`], `head` may not name
    /// the checkpoint, or another generation has claimed the job.
    StoreFailed(Failure),
    /// A worker is being drained. Its tasks move to other workers at a checkpoint taken for the
    /// move.
    WorkerLeaves(WorkerId),
    /// The job must continue with this graph, from a checkpoint taken for the change.
    Rescale(PlannedGraph),
    /// A savepoint has been requested.
    Savepoint,
    /// Cancellation has been requested.
    Cancel,
}

/// A worker's report on an attempt.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum WorkerMessage {
    /// Its tasks are deployed, and other workers may connect to them.
    Deployed,
    /// All its tasks have passed the barrier of this checkpoint, or had already finished.
    Snapshot(Epoch, Box<WorkerSnapshot>),
    /// One of its tasks needs no more input, for example because a LIMIT is reached.
    Satisfied(TaskId),
    /// One of its tasks has finished.
    Finished(TaskId),
    /// The attempt has failed on this worker, at any time from its deployment on.
    Failed(Failure),
    /// Its tasks have stopped, as [`Effect::Stop`] asked.
    Stopped,
}

/// An action that the job manager asks its driver to perform.
///
/// Each variant names the message that answers it. At most one store effect (`Prepare`,
/// `ClaimAttempt`, `WriteManifest`, `SwingHead`, `CommitSinks`) is in progress at a time. The
/// effects for one worker must be performed in order.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Effect {
    /// Read the checkpoint to start from and check it against the query, claim a new generation,
    /// roll back what the sinks published after the checkpoint, and list the sources' splits.
    /// Alternatively, adopt the running attempt. Answer: `Prepared` or `StoreFailed`.
    Prepare,
    /// Record the attempt that is about to be deployed, with the row counts of earlier attempts.
    /// Answer: `AttemptClaimed` or `StoreFailed`.
    ClaimAttempt(Attempt, PlannedGraph, Counts),
    /// Start commanding the workers of an adopted attempt, and accept their reports. No answer.
    Attach(Generation, Adopted),
    /// Deploy tasks on a worker. Answer: `Deployed` or `Failed`.
    Deploy(WorkerId, Arc<Deployment>),
    /// Start a worker's tasks, after all workers have deployed. Answer: `Failed` if that fails.
    Start(WorkerId, Generation, Attempt),
    /// Have a worker's sources send a barrier. Answer: `Snapshot` or `Failed`.
    TriggerCheckpoint(WorkerId, Generation, Attempt, Trigger),
    /// Have a worker's sources in these stages finish at their current position. Answer: `Finished`
    /// for each task, or `Failed`.
    EndSources(WorkerId, Generation, Attempt, BTreeSet<StageId>),
    /// Write a manifest. Answer: `ManifestWritten` or `StoreFailed`.
    WriteManifest(Arc<Manifest>),
    /// Commit the checkpoint by naming it in `head`, provided that this generation still owns
    /// `head`. Answer: `HeadSwung` or `StoreFailed`.
    SwingHead(CheckpointRef, Kept),
    /// Publish the committables. The final commit goes to every sink of the job, and others only to
    /// the sinks listed. Answer: `SinksCommitted` or `StoreFailed`.
    CommitSinks(CommitId, BTreeMap<OperatorId, Vec<Committable>>),
    /// Delete the files that `head` does not reference. No answer.
    CollectGarbage,
    /// Stop the job's tasks on a worker. Answer: `Stopped`.
    Stop(WorkerId, Generation, Attempt),
    /// Release a worker's resources for a finished job, after the remaining rows have been sent to
    /// the client. No answer.
    Release(WorkerId, Generation, Attempt),
    /// Announce that a checkpoint was aborted. No answer.
    ReportCheckpoint(Epoch, Failure),
    /// A checkpoint was not stored, because it equals the last one.
    ReportUnchanged(Epoch),
    /// Announce a change of the job's state. No answer.
    Report(JobState, Option<Failure>),
}

/// One deployment of all tasks of a job.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Deployment {
    /// The generation.
    pub generation: Generation,
    /// The attempt within the generation.
    pub attempt: Attempt,
    /// The job graph.
    pub graph: PlannedGraph,
    /// Where all tasks run.
    pub placement: BTreeMap<TaskId, WorkerId>,
    /// The splits of each source task.
    pub splits: BTreeMap<TaskId, Vec<SplitState>>,
    /// All state of the checkpoint to start from.
    pub state: Vec<StatePlace>,
    /// The row counts of the generation's earlier attempts at that checkpoint.
    pub counts: Counts,
}
