//! One job that runs, and what is told of it.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::{Mutex, MutexGuard, PoisonError};

use rainstorm_base::log_target::EVENTS;
use rainstorm_base::time::{Instant, TimestampMs};
use rainstorm_engine::state::Counts;
use rainstorm_engine::{Attempt, Epoch, Error, ErrorKind, Generation, JobId, Result};
use rainstorm_jobs::{Failure, JobState, Message, WorkerId};
use rainstorm_proto::master::{Progress, SnapshotReport};
use rainstorm_proto::monitor::TaskMeasures;
use rainstorm_proto::{client, worker as wire};
use tokio::sync::{mpsc, watch};

use super::late_rows::{self, LateRowWarnings};
use super::scale::Scalable;
use crate::convert::{self, SharedGraph};

/// Checkpoints of a job that are told of.
const REMEMBERED_CHECKPOINTS: usize = 10;
/// Restarts whose causes are remembered.
const REMEMBERED_RESTARTS: usize = 5;
/// What is said of a checkpoint that was under way when tasks were stopped.
const INTERRUPTED: &str = "interrupted";

/// One run of a job graph.
#[derive(Debug)]
pub struct Job {
    pub id: JobId,
    /// The term of its master.
    leader_epoch: u64,
    /// The name of the script whose step it is.
    pub script: String,
    /// Whether it keeps checkpoints under the name.
    pub durable: bool,
    messages: mpsc::UnboundedSender<Message>,
    state: watch::Sender<(JobState, Option<Failure>)>,
    /// Where the last savepoint is.
    savepoint: watch::Sender<String>,
    seen: Mutex<Seen>,
    /// How it is planned for other numbers of tasks, and as what it runs.
    scales: Mutex<Option<Scalable>>,
}

/// What was reported of a job.
#[derive(Debug, Default)]
struct Seen {
    /// Greater than that of any job before, of this master or another. An adopted job keeps its own.
    run: u64,
    started_ms: TimestampMs,
    progress: BTreeMap<WorkerId, Progress>,
    /// What the attempt runs.
    graph: Option<SharedGraph>,
    /// By stage and subtask.
    tasks: BTreeMap<(u32, u32), TaskMeasures>,
    ended_ms: TimestampMs,
    epoch: u64,
    slots: BTreeMap<WorkerId, usize>,
    /// What attempts before the one that runs have counted.
    counts: Counts,
    /// What was deployed last; reports of earlier attempts do not count.
    attempt: Option<(Generation, Attempt)>,
    /// Workers that are gone or could not be reached, with tasks of the job.
    lost: BTreeSet<WorkerId>,
    /// Workers that others could not send rows to since the last checkpoint, although they may be alive.
    cut_off: BTreeSet<WorkerId>,
    /// Whether there is no worker that it could run on.
    lacks_workers: bool,
    /// Warnings of its commits that the client has not been sent.
    commit_warnings: Vec<String>,
    /// How often it was started again.
    restarts: usize,
    /// Why the last times, oldest first.
    restart_causes: VecDeque<String>,
    /// The last checkpoints, oldest first.
    checkpoints: VecDeque<client::Checkpoint>,
    late_row_warnings: LateRowWarnings,
}

impl Seen {
    /// Tells whether nothing happens to a job in this state until a worker comes.
    fn waits(&self, state: JobState) -> bool {
        self.lacks_workers && matches!(state, JobState::Scheduling | JobState::Restoring)
    }
}

impl Job {
    /// Makes a job that has not begun, and returns with it what is said to it.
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
            seen: Mutex::new(Seen { run, started_ms: now, ..Seen::default() }),
            scales: Mutex::default(),
        };
        (job, receiver)
    }

    pub fn run(&self) -> u64 {
        self.seen().run
    }

    /// Goes on as the job that another master has started.
    pub(crate) fn adopts(&self, run: u64) {
        self.seen().run = run;
    }

    /// Takes over its history from what an earlier master told of it.
    pub(crate) fn inherits(&self, told: client::Job) {
        let mut seen = self.seen();
        seen.started_ms = told.started_ms;
        seen.restarts = told.restarts as usize;
        seen.restart_causes = told.restart_causes.into();
    }

    /// Tells whether its first attempt is still to be deployed, or adopted.
    pub(crate) fn is_unplaced(&self) -> bool {
        !self.state().is_end() && self.seen().attempt.is_none()
    }

    /// Writes one of its attempts.
    pub(crate) fn wire_attempt(&self, generation: Generation, attempt: Attempt) -> wire::Attempt {
        wire::Attempt {
            job_id: self.id.as_str().to_owned(),
            run: self.run(),
            leader_epoch: self.leader_epoch,
            generation: generation.0,
            attempt: attempt.0,
        }
    }

    /// Notes whether there is no worker that it could run on.
    pub(crate) fn lacks_workers(&self, lacks: bool) {
        self.seen().lacks_workers = lacks;
    }

    /// Returns how many slots it uses on each worker.
    pub fn slots(&self) -> BTreeMap<WorkerId, usize> {
        self.seen().slots.clone()
    }

    /// Hands a message to the job's driver. One that has ended needs none.
    pub fn send(&self, message: Message) {
        let _ = self.messages.send(message);
    }

    pub fn state(&self) -> JobState {
        self.state.borrow().0
    }

    /// Waits for the job's end and returns it.
    pub async fn ended(&self) -> (JobState, Option<Failure>) {
        let mut state = self.state.subscribe();
        // The sender lives in `self`.
        match state.wait_for(|(state, _)| state.is_end()).await {
            Ok(ended) => ended.clone(),
            Err(_) => (self.state(), None),
        }
    }

    pub fn enter(&self, state: JobState, failure: Option<Failure>, now: TimestampMs) {
        let mut seen = self.seen();
        if state == JobState::Restarting || state.is_end() {
            let committed = seen.epoch;
            let open = |it: &&mut client::Checkpoint| it.epoch > committed && it.error.is_empty();
            if let Some(checkpoint) = seen.checkpoints.back_mut().filter(open) {
                INTERRUPTED.clone_into(&mut checkpoint.error);
            }
        }
        match (state, &failure) {
            (JobState::Restarting, Some(failure)) => {
                seen.restarts += 1;
                if seen.restart_causes.len() == REMEMBERED_RESTARTS {
                    seen.restart_causes.pop_front();
                }
                seen.restart_causes.push_back(failure.clone().text());
            }
            (JobState::Running, _) => seen.lost.clear(),
            _ if state.is_end() => seen.ended_ms = now,
            _ => {}
        }
        drop(seen);
        self.state.send_replace((state, failure));
    }

    /// Notes that a checkpoint has been committed, or is gone on from.
    pub(crate) fn committed(&self, epoch: u64, now: TimestampMs) {
        self.seen().epoch = epoch;
        self.seen().cut_off.clear();
        self.checkpoint(epoch, |checkpoint| {
            checkpoint.error.clear();
            let duration_ms = now.saturating_sub(checkpoint.triggered_ms);
            checkpoint.duration_ms = u64::try_from(duration_ms).unwrap_or(0);
            let (job_id, bytes, elapsed_ms) = (&self.id, checkpoint.state_bytes, checkpoint.duration_ms);
            tracing::debug!(target: EVENTS, %job_id, epoch, bytes, elapsed_ms, "checkpoint committed");
        });
    }

    /// Takes a savepoint and returns where it is.
    ///
    /// # Errors
    /// `Invalid` where the job keeps no checkpoints or ends before.
    pub async fn save(&self) -> Result<String> {
        let refused = |why: &str| Error::Invalid(format!("job {} {why}", self.id));
        if !self.durable {
            return Err(refused("is a query and keeps no checkpoints"));
        }
        let state = self.state();
        if self.seen().waits(state) {
            return Err(refused("is waiting for a worker"));
        }
        let mut saved = self.savepoint.subscribe();
        self.send(Message::Savepoint);
        tokio::select! {
            biased;
            // The sender lives in `self`.
            _ = saved.changed() => Ok(saved.borrow().clone()),
            _ = self.ended() => Err(refused("has ended before it could be saved")),
        }
    }

    /// Logs a warning of a commit and keeps it for the client.
    pub(crate) fn warn_of_commit(&self, warning: String) {
        tracing::info!(target: EVENTS, job_id = %self.id, warning, "commit has a warning");
        self.seen().commit_warnings.push(warning);
    }

    /// Returns the warnings of commits since the last call.
    pub fn take_commit_warnings(&self) -> Vec<String> {
        std::mem::take(&mut self.seen().commit_warnings)
    }

    /// Makes known where a savepoint is.
    pub(crate) fn saved(&self, path: String) {
        self.savepoint.send_replace(path);
    }

    /// Notes that a checkpoint has been begun.
    pub(crate) fn checkpoint_triggered(&self, epoch: Epoch, now: TimestampMs) {
        let checkpoints = &mut self.seen().checkpoints;
        if checkpoints.back().is_some_and(|last| last.epoch == epoch.0) {
            return;
        }
        if checkpoints.len() == REMEMBERED_CHECKPOINTS {
            checkpoints.pop_front();
        }
        let (epoch, triggered_ms) = (epoch.0, now);
        let begun = client::Checkpoint { epoch, triggered_ms, ..client::Checkpoint::default() };
        checkpoints.push_back(begun);
    }

    /// Notes how large the state of a checkpoint is.
    pub(crate) fn checkpoint_written(&self, epoch: u64, state_bytes: u64) {
        self.checkpoint(epoch, |checkpoint| checkpoint.state_bytes = state_bytes);
    }

    /// Notes how long a worker's tasks waited for the barriers of a checkpoint, and what they wrote.
    pub(crate) fn checkpoint_reported(&self, report: &SnapshotReport) {
        self.checkpoint(report.epoch, |checkpoint| {
            checkpoint.alignment_ms = checkpoint.alignment_ms.max(report.alignment_ms);
            checkpoint.written_bytes += report.written_bytes;
        });
    }

    /// Notes that a checkpoint was given up.
    pub(crate) fn checkpoint_failed(&self, epoch: Epoch, error: &str) {
        self.checkpoint(epoch.0, |checkpoint| error.clone_into(&mut checkpoint.error));
    }

    fn checkpoint(&self, epoch: u64, change: impl FnOnce(&mut client::Checkpoint)) {
        let checkpoints = &mut self.seen().checkpoints;
        if let Some(checkpoint) = checkpoints.iter_mut().rev().find(|it| it.epoch == epoch) {
            change(checkpoint);
        }
    }

    /// Notes where an attempt runs, and what those before it have counted that it goes on from.
    pub(crate) fn placed(
        &self,
        slots: BTreeMap<WorkerId, usize>,
        attempt: (Generation, Attempt),
        counts: Counts,
    ) {
        let mut seen = self.seen();
        (seen.slots, seen.counts) = (slots, counts);
        if seen.attempt.replace(attempt) != Some(attempt) {
            seen.progress.clear();
            seen.tasks.clear();
        }
    }

    /// Tells whether an attempt is the one that runs.
    pub(crate) fn runs(&self, attempt: (Generation, Attempt)) -> bool {
        !self.state().is_end() && self.seen().attempt == Some(attempt)
    }

    /// Returns how often it was started again, and why the last time.
    pub fn restarts(&self) -> (usize, String) {
        let seen = self.seen();
        (seen.restarts, seen.restart_causes.back().cloned().unwrap_or_default())
    }

    /// Returns the workers that the job had better do without.
    pub(crate) fn lost_workers(&self) -> BTreeSet<WorkerId> {
        let seen = self.seen();
        &seen.lost | &seen.cut_off
    }

    /// Notes that a worker has no way to another one. Of two that say so of each other, the first stays.
    pub(crate) fn cut_off(&self, worker: &WorkerId, peer: WorkerId) {
        let cut_off = &mut self.seen().cut_off;
        if !cut_off.contains(worker) {
            cut_off.insert(peer);
        }
    }

    /// Notes that a worker which runs tasks of the job is gone.
    pub(crate) fn lost(&self, worker: WorkerId) {
        let mut seen = self.seen();
        if seen.slots.contains_key(&worker) {
            seen.lost.insert(worker);
        }
    }

    /// Puts the loss of a worker before what other workers complain about because of it.
    pub(crate) fn explain(
        &self,
        failure: Failure,
        addresses: &BTreeMap<WorkerId, String>,
    ) -> Failure {
        let lost = self.seen().lost.first().cloned();
        let may_follow = matches!(failure.kind, ErrorKind::Retry | ErrorKind::Unavailable);
        let Some(worker) = lost.filter(|_| may_follow) else { return failure };
        let place = addresses.get(&worker).map(|at| format!(" at {at}")).unwrap_or_default();
        let message = format!("worker {worker}{place} is gone, and with it tasks of the job");
        let mut causes = failure.causes;
        if !failure.message.starts_with(&format!("worker {worker} is gone")) {
            causes.insert(0, failure.message);
        }
        Failure { message, causes, kind: ErrorKind::Unavailable }
    }

    pub fn progressed(&self, worker: WorkerId, progress: Progress) {
        self.seen().progress.insert(worker, progress);
    }

    pub(crate) fn runs_as(&self, graph: SharedGraph) {
        self.seen().graph = Some(graph);
    }

    /// Returns what was deployed last.
    pub fn graph(&self) -> Option<SharedGraph> {
        self.seen().graph.clone()
    }

    pub(crate) fn measured(&self, tasks: Vec<TaskMeasures>) {
        self.seen().tasks.extend(tasks.into_iter().map(|task| ((task.stage, task.subtask), task)));
    }

    /// Logs a warning if more rows were dropped for being late, unless it has just done so.
    pub(crate) fn warn_of_late_rows(&self, now: Instant) {
        let late_rows = self.progress().late_rows;
        let mut seen = self.seen();
        if seen.late_row_warnings.is_due(late_rows, now) {
            let mut text = vec!["late rows are dropped".to_owned()];
            text.extend(late_rows::explain(&late_rows::by_table(seen.tasks.values())));
            tracing::warn!(job_id = %self.id, late_rows, "{}", text.join("; "));
        }
    }

    /// Returns what was last reported of each task.
    pub fn tasks(&self) -> Vec<TaskMeasures> {
        self.seen().tasks.values().cloned().collect()
    }

    /// Adds up what the workers last reported.
    pub fn progress(&self) -> client::Progress {
        let seen = self.seen();
        let mut counts = seen.counts;
        seen.progress.values().for_each(|progress| counts += convert::counts(progress));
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
            watermark_ms: seen.progress.values().filter_map(|progress| progress.watermark_ms).min(),
            epoch: seen.epoch,
            state_bytes: seen.progress.values().map(|progress| progress.state_bytes).sum(),
        }
    }

    /// Notes how it is planned for other numbers of tasks, and what runs.
    pub fn scales_by(&self, planned: Scalable) {
        *self.scales.lock().unwrap_or_else(PoisonError::into_inner) = Some(planned);
    }

    /// Returns what was noted last.
    pub fn scales(&self) -> Option<Scalable> {
        self.scales.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }

    /// Returns the largest number of tasks of an operator, as they are placed.
    pub fn parallelism(&self) -> usize {
        self.seen().slots.values().sum()
    }

    pub(crate) fn describe(&self) -> client::Job {
        let (progress, parallelism) = (self.progress(), self.parallelism() as u32);
        let (state, failure) = self.state.borrow().clone();
        let seen = self.seen();
        let failed = seen.checkpoints.back().filter(|last| !last.error.is_empty());
        let failed = failed.filter(|last| !state.is_end() && last.error != INTERRUPTED);
        let failed = failed.map(|last| format!("checkpoint {} failed: {}", last.epoch, last.error));
        let waits = seen.waits(state).then(|| "waiting for a worker".to_owned());
        let mut watermarks = late_rows::by_table(seen.tasks.values());
        if state.is_end() {
            for watermark in &mut watermarks {
                watermark.held_by = None;
            }
        }
        client::Job {
            late_rows: progress.late_rows,
            watermarks,
            id: self.id.as_str().to_owned(),
            name: self.script.clone(),
            state: state.name().to_owned(),
            started_ms: seen.started_ms,
            ended_ms: seen.ended_ms,
            rows_in: progress.rows_in,
            rows_out: progress.rows_out,
            epoch: progress.epoch,
            error: waits.or(failure.map(Failure::text)).or(failed).unwrap_or_default(),
            restarts: seen.restarts as u32,
            restart_causes: seen.restart_causes.iter().cloned().collect(),
            checkpoints: seen.checkpoints.iter().cloned().collect(),
            parallelism,
            tasks: Vec::new(),
            generation: seen.attempt.map_or(0, |(generation, _)| generation.0),
            attempt: seen.attempt.map_or(0, |(_, attempt)| attempt.0),
        }
    }

    fn seen(&self) -> MutexGuard<'_, Seen> {
        // Nothing panics while the lock is held.
        self.seen.lock().unwrap_or_else(PoisonError::into_inner)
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
        job.progressed(WorkerId::new("w"), Progress { rows_in: 7, ..Progress::default() });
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
        let told = job.explain(broken, &addresses);
        assert_eq!(told.message, "worker w1 at 127.0.0.1:7 is gone, and with it tasks of the job");
        assert_eq!(told.causes, ["receive rows from worker w1"]);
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
