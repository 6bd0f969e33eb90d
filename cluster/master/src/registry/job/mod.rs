//! The status of one job: its state, progress, checkpoints and restarts.

mod checkpoints;
mod description;
mod event_time;
mod freshness;
mod input_warnings;
mod load;
mod obstacles;

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::{Mutex, MutexGuard};

use rainstorm_base::log_target::EVENTS;
use rainstorm_base::sync::lock;
use rainstorm_base::time::TimestampMs;
use rainstorm_core::condition::Condition;
use rainstorm_core::{Attempt, Error, ErrorKind, Generation, JobId, Result};
use rainstorm_formats::notes::InputNotes;
use rainstorm_jobs::{Failure, JobState, Message, WorkerId, worker_loss};
use rainstorm_macros::boxed;
use rainstorm_proto::master::Progress;
use rainstorm_proto::monitor::{SourceCounts, TaskMeasures};
use rainstorm_proto::{client, worker as wire};
use rainstorm_runtime::state::Counts;
use tokio::sync::{Notify, mpsc, watch};

pub use self::freshness::Freshness;
use super::late_rows::LateRowWarnings;
use super::scale::Scalable;
use super::source_counts::SourceLedger;
use super::sources::SourceStatus;
use crate::convert::{self, SharedGraph};

/// How many recent restart causes are listed.
const REMEMBERED_RESTARTS: usize = 5;
/// The error of a checkpoint that was in progress when the tasks were stopped.
const INTERRUPTED: &str = "interrupted";

/// One run of a job graph, shared by its driver and by everything that reports on it.
#[derive(Debug)]
pub struct Job {
    /// The job's id.
    pub id: JobId,
    /// The term of its master.
    leader_epoch: u64,
    /// The name of the script that it is a step of.
    pub script: String,
    /// Whether it takes checkpoints.
    pub durable: bool,
    messages: mpsc::UnboundedSender<Message>,
    state: watch::Sender<(JobState, Option<Failure>)>,
    /// The path of the last savepoint.
    savepoint: watch::Sender<String>,
    status: Mutex<JobStatus>,
    changes: watch::Sender<()>,
    /// Its current graph, and the means to plan it for another parallelism.
    scalable: Mutex<Option<Scalable>>,
    pub(crate) sources: SourceStatus,
    /// Why the target of a sink cannot be reached at the moment.
    pub(super) sink_wait: Mutex<Option<String>>,
    /// Tells the driver of a view to take a checkpoint before it is due.
    pub(crate) checkpoint_request: Notify,
}

/// The mutable status of a job.
#[derive(Debug, Default)]
struct JobStatus {
    /// Greater than that of any earlier job, under this leader or another. An adopted job keeps its
    /// number.
    run: u64,
    started_ms: TimestampMs,
    /// The name of its user, or empty.
    user: String,
    progress: BTreeMap<WorkerId, Progress>,
    /// The graph of the current attempt.
    graph: Option<SharedGraph>,
    /// By stage and subtask.
    tasks: BTreeMap<(u32, u32), TaskMeasures>,
    ended_ms: TimestampMs,
    epoch: u64,
    freshness: Freshness,
    /// The last checkpoint at which a source had a backlog of files, or 0.
    last_with_backlog: u64,
    /// Why a task of the current attempt is not reading its source.
    obstacle: Option<String>,
    /// The last checkpoint that was triggered before a task reported an obstacle, or 0.
    last_with_obstacle: u64,
    slots: BTreeMap<WorkerId, usize>,
    /// The row counts of earlier attempts.
    counts: Counts,
    source_counts: SourceLedger,
    /// The current attempt. Reports of earlier attempts are refused.
    attempt: Option<(Generation, Attempt)>,
    /// The workers that were lost or unreachable while they had tasks of the job.
    lost: BTreeSet<WorkerId>,
    /// Workers that others could not send rows to since the last checkpoint, although they may be
    /// alive.
    cut_off: BTreeSet<WorkerId>,
    /// The conditions of the failures that workers have reported in this attempt, by their messages.
    conditions: BTreeMap<String, Condition>,
    /// Whether no worker is available.
    lacks_workers: bool,
    /// Warnings of its commits that the client has not been sent.
    commit_warnings: Vec<String>,
    /// What the workers have found out about its input.
    input_notes: InputNotes,
    /// The warnings about its input so far, oldest first.
    warnings: Vec<String>,
    /// Whether the servers of its sources have been asked for their warnings.
    has_server_warnings: bool,
    /// The number of restarts.
    restarts: usize,
    /// The causes of the last restarts, oldest first.
    restart_causes: VecDeque<String>,
    /// The times of the last of those restarts.
    restart_times_ms: VecDeque<TimestampMs>,
    /// The last checkpoints, oldest first.
    checkpoints: VecDeque<client::Checkpoint>,
    late_row_warnings: LateRowWarnings,
    untimed_row_warnings: LateRowWarnings,
    event_time: event_time::EventTimes,
    load: load::Load,
}

impl JobStatus {
    /// Returns whether a job in this state is waiting for a worker.
    fn waits(&self, state: JobState) -> bool {
        self.lacks_workers && matches!(state, JobState::Scheduling | JobState::Restoring)
    }
}

impl Job {
    /// Creates a job in the state `Created`, and the receiver of its driver's messages.
    pub(crate) fn new(
        id: JobId,
        leader_epoch: u64,
        run: u64,
        script: &str,
        durable: bool,
        now: TimestampMs,
    ) -> (Self, mpsc::UnboundedReceiver<Message>) {
        let (messages, receiver) = mpsc::unbounded_channel();
        let job = Self {
            id,
            leader_epoch,
            script: script.to_owned(),
            durable,
            messages,
            state: watch::Sender::new((JobState::Created, None)),
            savepoint: watch::Sender::default(),
            status: Mutex::new(JobStatus { run, started_ms: now, ..JobStatus::default() }),
            changes: watch::Sender::default(),
            scalable: Mutex::default(),
            sources: SourceStatus::default(),
            sink_wait: Mutex::default(),
            checkpoint_request: Notify::new(),
        };
        (job, receiver)
    }

    /// Returns the number that orders this start of the job among all starts of jobs.
    pub fn run(&self) -> u64 {
        self.status().run
    }

    /// Asks the job of a view that reads only external tables for a checkpoint now.
    #[doc(hidden)]
    pub fn request_checkpoint(&self) {
        self.checkpoint_request.notify_one();
    }

    /// Takes over the run number of the adopted attempt, and the counts that it started from.
    pub(crate) fn adopt(&self, run: u64, counts: Vec<SourceCounts>) {
        let mut status = self.status();
        (status.run, status.source_counts) = (run, SourceLedger::starting_at(counts));
    }

    /// Returns the counts of the sources at the last committed checkpoint.
    pub(crate) fn committed_source_counts(&self) -> Vec<SourceCounts> {
        self.status().source_counts.committed()
    }

    /// Takes over the history that an earlier leader saved.
    pub(crate) fn inherit(&self, previous: client::Job) {
        let mut status = self.status();
        status.started_ms = previous.started_ms;
        status.restarts = previous.restarts as usize;
        status.restart_causes = previous.restart_causes.into();
        status.restart_times_ms = previous.restart_times_ms.into();
    }

    /// Returns whether its first attempt has yet to be deployed or adopted.
    pub(crate) fn is_unplaced(&self) -> bool {
        !self.state().is_end() && self.status().attempt.is_none()
    }

    /// Encodes one of its attempts.
    pub(crate) fn wire_attempt(&self, generation: Generation, attempt: Attempt) -> wire::Attempt {
        wire::Attempt {
            job_id: self.id.as_str().to_owned(),
            run: self.run(),
            leader_epoch: self.leader_epoch,
            generation: generation.0,
            attempt: attempt.0,
        }
    }

    /// Records whether no worker is available.
    pub(crate) fn lacks_workers(&self, lacks: bool) {
        self.status().lacks_workers = lacks;
    }

    /// Returns how many slots it uses on each worker.
    pub fn slots(&self) -> BTreeMap<WorkerId, usize> {
        self.status().slots.clone()
    }

    /// Sends a message to the job's driver. It is dropped if the job has ended.
    pub fn send(&self, message: Message) {
        let _ = self.messages.send(message);
    }

    /// Returns the job's state.
    pub fn state(&self) -> JobState {
        self.state.borrow().0
    }

    /// Waits until the job has ended, and returns its final state and failure.
    pub async fn ended(&self) -> (JobState, Option<Failure>) {
        let mut state = self.state.subscribe();
        // The sender lives in `self`.
        match state.wait_for(|(state, _)| state.is_end()).await {
            Ok(ended) => ended.clone(),
            Err(_) => (self.state(), None),
        }
    }

    /// Sets the job's state, and updates its history of restarts and checkpoints.
    pub fn enter(&self, state: JobState, failure: Option<Failure>, now: TimestampMs) {
        let mut status = self.status();
        if state == JobState::Restarting || state.is_end() {
            let committed = status.epoch;
            let open = |it: &&mut client::Checkpoint| it.epoch > committed && it.error.is_empty();
            if let Some(checkpoint) = status.checkpoints.back_mut().filter(open) {
                INTERRUPTED.clone_into(&mut checkpoint.error);
            }
        }
        match (state, &failure) {
            (JobState::Restarting, Some(failure)) => status.note_restart(failure, now),
            (JobState::Running, _) => status.lost.clear(),
            _ if state.is_end() => status.ended_ms = now,
            _ => {}
        }
        drop(status);
        self.state.send_replace((state, failure));
        if state.is_end() {
            // The job stays listed, and the planner's state is most of its memory.
            *lock(&self.scalable) = None;
        }
        self.changes.send_replace(());
    }

    /// Records that a checkpoint has been committed or restored.
    pub(crate) fn committed(&self, epoch: u64, now: TimestampMs) {
        self.status().epoch = epoch;
        self.status().source_counts.commit(epoch);
        self.status().cut_off.clear();
        self.checkpoint(epoch, |checkpoint| {
            checkpoint.error.clear();
            let duration_ms = now.saturating_sub(checkpoint.triggered_ms);
            checkpoint.duration_ms = u64::try_from(duration_ms).unwrap_or(0);
            let (bytes, elapsed_ms) = (checkpoint.state_bytes, checkpoint.duration_ms);
            tracing::debug!(
                target: EVENTS, job_id = %self.id, epoch, bytes, elapsed_ms, "checkpoint committed"
            );
        });
    }

    /// Takes a savepoint and returns its path.
    ///
    /// # Errors
    /// `Invalid` if the job takes no checkpoints, is waiting for a worker, or ends first.
    #[boxed]
    pub async fn save(&self) -> Result<String> {
        let refused = |why: &str| Error::Invalid(format!("job {} {why}", self.id));
        if !self.durable {
            return Err(refused("is a query and keeps no checkpoints"));
        }
        let state = self.state();
        if self.status().waits(state) {
            return Err(refused("is waiting for a worker"));
        }
        let mut saved = self.savepoint.subscribe();
        self.send(Message::Savepoint);
        tokio::select! {
            biased;
            // The sender lives in `self`.
            _ = saved.changed() => Ok(saved.borrow().clone()),
            _ = self.ended() => Err(refused("ended before the savepoint completed")),
        }
    }

    /// Logs a warning of a commit and keeps it for the client.
    pub(crate) fn warn_of_commit(&self, warning: String) {
        const COMMIT_WARNINGS_MAX: usize = 100;
        tracing::info!(target: EVENTS, job_id = %self.id, warning, "commit has a warning");
        // Nobody takes the warnings of a job without a client.
        let warnings = &mut self.status().commit_warnings;
        if warnings.len() < COMMIT_WARNINGS_MAX && !warnings.contains(&warning) {
            warnings.push(warning);
        }
    }

    /// Returns the warnings of commits since the last call.
    pub fn take_commit_warnings(&self) -> Vec<String> {
        std::mem::take(&mut self.status().commit_warnings)
    }

    /// Announces the path of a completed savepoint.
    pub(crate) fn saved(&self, path: String) {
        self.savepoint.send_replace(path);
    }

    /// Records the slots of an attempt, and the row counts that it starts from.
    pub(crate) fn placed(
        &self,
        slots: BTreeMap<WorkerId, usize>,
        attempt: (Generation, Attempt),
        counts: Counts,
    ) {
        let mut status = self.status();
        (status.slots, status.counts) = (slots, counts);
        if status.attempt.replace(attempt) != Some(attempt) {
            status.conditions.clear();
            status.progress.clear();
            status.event_time.by_worker.clear();
            status.tasks.clear();
            status.obstacle = None;
            status.source_counts = SourceLedger::starting_at(status.source_counts.committed());
        }
    }

    /// Returns whether `attempt` is the current one.
    pub(crate) fn runs(&self, attempt: (Generation, Attempt)) -> bool {
        !self.state().is_end() && self.status().attempt == Some(attempt)
    }

    /// Returns the number of restarts and the cause of the last one.
    pub fn restarts(&self) -> (usize, String) {
        let status = self.status();
        (status.restarts, status.restart_causes.back().cloned().unwrap_or_default())
    }

    /// Returns the workers that the job should avoid.
    pub(crate) fn lost_workers(&self) -> BTreeSet<WorkerId> {
        let status = self.status();
        &status.lost | &status.cut_off
    }

    /// Records that `worker` cannot reach `peer`. If two workers report each other, the job avoids
    /// only the one that was reported first.
    pub(crate) fn cut_off(&self, worker: &WorkerId, peer: WorkerId) {
        let cut_off = &mut self.status().cut_off;
        if !cut_off.contains(worker) {
            cut_off.insert(peer);
        }
    }

    /// Records the loss of a worker, if it runs tasks of the job.
    pub(crate) fn lost(&self, worker: WorkerId) {
        let mut status = self.status();
        if status.slots.contains_key(&worker) {
            status.lost.insert(worker);
        }
    }

    /// Makes a lost worker the headline of a transient failure, which probably follows from the
    /// loss.
    pub(crate) fn explain(
        &self,
        failure: Failure,
        addresses: &BTreeMap<WorkerId, String>,
    ) -> Failure {
        let lost = self.status().lost.first().cloned();
        let may_follow = matches!(failure.kind, ErrorKind::Retry | ErrorKind::Unavailable);
        let Some(worker) = lost.filter(|_| may_follow) else { return failure };
        let is_repetition = worker_loss::reports(&failure, &worker);
        let mut causes = failure.causes;
        if !is_repetition {
            causes.insert(0, failure.message);
        }
        let address = addresses.get(&worker).map(String::as_str);
        Failure { causes, ..worker_loss::tasks_lost(&worker, address) }
    }

    /// Records the condition of a worker's failure. The released [`Failure`] has no field for it.
    pub(crate) fn note_condition(&self, message: &str, condition: Condition) {
        self.status().conditions.insert(message.to_owned(), condition);
    }

    /// Returns the condition of the failure that has ended the job.
    pub fn condition_of(&self, failure: &Failure) -> Option<Condition> {
        self.status().conditions.get(&failure.message).copied()
    }

    /// Records the latest progress of a worker.
    pub fn record_progress(&self, worker: WorkerId, mut progress: Progress) {
        self.record_input_notes(std::mem::take(&mut progress.input_notes));
        self.status().progress.insert(worker, progress);
    }

    pub(crate) fn set_graph(&self, graph: SharedGraph) {
        self.status().graph = Some(graph);
    }

    /// Returns the graph that was deployed last.
    pub fn graph(&self) -> Option<SharedGraph> {
        self.status().graph.clone()
    }

    /// Returns the latest metrics of each task.
    pub fn tasks(&self) -> Vec<TaskMeasures> {
        self.status().tasks.values().cloned().collect()
    }

    /// Sums the latest progress of all workers.
    pub fn progress(&self) -> client::Progress {
        let status = self.status();
        let mut counts = status.counts;
        status.progress.values().for_each(|progress| counts += convert::counts(progress));
        client::Progress {
            job_id: self.id.as_str().to_owned(),
            rows_in: counts.rows_in,
            rows_out: counts.rows_out,
            late_rows: counts.late_rows,
            untimed_rows: counts.untimed_rows,
            skipped_rows: counts.skipped_rows,
            unmatched_retractions: counts.unmatched_retractions,
            expired_retractions: counts.expired_retractions,
            crowded_keys: counts.crowded_keys,
            watermark_ms: status
                .progress
                .values()
                .filter_map(|progress| progress.watermark_ms)
                .min(),
            epoch: status.epoch,
            state_bytes: status.progress.values().map(|progress| progress.state_bytes).sum(),
        }
    }

    /// Sets the job's current graph, and the means to plan it for another parallelism.
    pub fn set_scalable(&self, planned: Scalable) {
        *lock(&self.scalable) = Some(planned);
    }

    /// Returns the value of the last [`set_scalable`](Self::set_scalable), until the job ends.
    pub fn scalable(&self) -> Option<Scalable> {
        lock(&self.scalable).clone()
    }

    /// Returns the parallelism of the widest operator, as it is deployed.
    pub fn parallelism(&self) -> usize {
        self.status().slots.values().sum()
    }

    fn status(&self) -> MutexGuard<'_, JobStatus> {
        lock(&self.status)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reports_of_an_attempt_that_is_over_do_not_count() {
        let (job, _messages) = Job::new(JobId::new("copy"), 1, 1, "copy", true, 0);
        let [old, new] = [1, 2].map(|generation| (Generation(generation), Attempt(1)));
        assert!(!job.runs(old));
        job.placed(BTreeMap::new(), old, Counts::default());
        assert!(job.runs(old));
        job.record_progress(WorkerId::new("w"), Progress { rows_in: 7, ..Progress::default() });
        job.placed(BTreeMap::new(), new, Counts { rows_in: 3, ..Counts::default() });
        assert!(!job.runs(old) && job.runs(new));
        assert_eq!(job.progress().rows_in, 3);
    }

    #[test]
    fn a_lost_worker_explains_what_others_complain_about() {
        let (job, _messages) = Job::new(JobId::new("copy"), 1, 1, "copy", true, 0);
        let [one, two] = ["w1", "w2"].map(WorkerId::new);
        let addresses = BTreeMap::from([(one.clone(), "127.0.0.1:7".to_owned())]);
        let broken = Failure::new(ErrorKind::Retry, "receive rows from worker w1");
        assert_eq!(job.explain(broken.clone(), &addresses), broken);
        let slots = BTreeMap::from([(one.clone(), 1)]);
        job.placed(slots, (Generation(1), Attempt(1)), Counts::default());
        job.lost(two);
        assert_eq!(job.explain(broken.clone(), &addresses), broken);
        job.lost(one);
        let previous = job.explain(broken, &addresses);
        assert_eq!(
            previous.message,
            "worker w1 at 127.0.0.1:7 was lost while running the job's tasks"
        );
        assert_eq!(previous.causes, ["receive rows from worker w1"]);
        let data = Failure::new(ErrorKind::Data, "a.csv:3");
        assert_eq!(job.explain(data.clone(), &addresses), data);
    }

    #[test]
    fn one_of_two_workers_without_a_way_between_them_is_avoided_until_a_checkpoint() {
        let (job, _messages) = Job::new(JobId::new("copy"), 1, 1, "copy", true, 0);
        let [one, two] = ["w1", "w2"].map(WorkerId::new);
        job.cut_off(&one, two.clone());
        job.cut_off(&two, one);
        job.enter(JobState::Running, None, 0);
        assert_eq!(job.lost_workers(), BTreeSet::from([two]));
        job.committed(1, 0);
        assert!(job.lost_workers().is_empty());
    }
}
