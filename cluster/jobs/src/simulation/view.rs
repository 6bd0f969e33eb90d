//! Tests the job of a view on the timeline.

use std::time::Duration;

use rainstorm_base::time::Instant;
use rainstorm_core::connector::Committable;
use rainstorm_core::{Attempt, Epoch, ErrorKind, Generation, JobId};

use super::graph::{SINK, SOURCE, graph};
use crate::{
    Effect, Failure, JobConfig, JobManager, JobState, Message, Prepared, WorkerId, WorkerMessage,
    WorkerSlots, WorkerSnapshot,
};

const NOW: Instant = Instant::from_millis(0);

/// A view whose only source is ticked, on one worker.
struct Case {
    job: JobManager,
    effects: Vec<Effect>,
}

impl Case {
    fn running() -> Self {
        let mut effects = Vec::new();
        let config = JobConfig { is_view: true, ..JobConfig::new(JobId::new("view")) };
        let job = JobManager::start(config, graph(1), NOW, &mut effects);
        let mut case = Self { job: job.on_timeline(SINK, [SOURCE].into()), effects };
        let worker = WorkerSlots { worker: WorkerId::new("w"), slots: 1, used: 0 };
        case.take(Message::Workers(vec![worker]));
        let prepared = Prepared { generation: Generation(1), ..Prepared::default() };
        case.take(Message::Prepared(Box::new(prepared)));
        case.says(WorkerMessage::Deployed);
        case
    }

    fn take(&mut self, message: Message) {
        self.job.handle_message(NOW, message, &mut self.effects);
    }

    fn says(&mut self, message: WorkerMessage) {
        self.take(Message::Worker(WorkerId::new("w"), Generation(1), Attempt(1), message));
    }

    /// Runs the first tick until the timeline is asked to commit it.
    fn committing() -> Self {
        let mut case = Self::running();
        case.job.handle_tick(NOW, &mut case.effects);
        assert_eq!(case.job.next_timeout(), None, "a backfill may take any time");
        let committables = [(SINK, vec![(Epoch(1), Committable("rows".to_owned()))])].into();
        let snapshot = WorkerSnapshot { committables, ..WorkerSnapshot::default() };
        case.says(WorkerMessage::Snapshot(Epoch(1), Box::new(snapshot)));
        case
    }

    fn commit(&mut self) {
        self.take(Message::ManifestWritten);
        self.take(Message::HeadSwung);
        self.take(Message::SinksCommitted);
    }

    /// Restarts the job, and returns the number of the checkpoint that follows.
    fn restart(&mut self) -> u64 {
        self.says(WorkerMessage::Stopped);
        let later = NOW + Duration::from_secs(1);
        self.job.handle_timeout(later, &mut self.effects);
        assert_eq!(self.job.state(), JobState::Restoring, "it starts from a checkpoint");
        let deployed = WorkerMessage::Deployed;
        self.take(Message::Worker(WorkerId::new("w"), Generation(1), Attempt(2), deployed));
        self.job.handle_tick(later, &mut self.effects);
        let Some(Effect::TriggerCheckpoint(.., trigger)) = self.effects.last() else { panic!() };
        trigger.committed.0 + 1
    }
}

#[test]
fn a_view_takes_checkpoints_only_at_ticks() {
    let mut case = Case::running();
    assert_eq!((case.job.next_timeout(), case.job.wants_tick()), (None, false));
    case.take(Message::Savepoint);
    assert_eq!((case.job.next_timeout(), case.job.wants_tick()), (None, true));
}

#[test]
fn the_output_leaves_the_manifest() {
    let mut case = Case::committing();
    assert!(matches!(case.effects.last(), Some(Effect::WriteManifest(it)) if it.sinks.is_empty()));
    assert_eq!(case.job.take_output(), [Committable("rows".to_owned())]);
}

#[test]
fn a_commit_counts_although_the_attempt_has_failed_meanwhile() {
    let mut case = Case::committing();
    case.says(WorkerMessage::Failed(Failure::new(ErrorKind::Retry, "lost")));
    case.commit();
    assert_eq!(case.restart(), 2);
}

#[test]
fn a_refused_commit_is_repeated_after_a_pause() {
    let mut case = Case::committing();
    case.take(Message::StoreFailed(Failure::new(ErrorKind::Retry, "the disks are full")));
    assert!(matches!(case.effects.last(), Some(Effect::ReportCheckpoint(Epoch(1), _))));
    case.job.handle_tick(NOW, &mut case.effects);
    assert_eq!(case.job.next_timeout(), Some(NOW + Duration::from_secs(1)));
}

#[test]
fn a_commit_of_unknown_outcome_ends_the_job_also_during_a_restart() {
    let mut case = Case::committing();
    case.says(WorkerMessage::Failed(Failure::new(ErrorKind::Retry, "lost")));
    case.says(WorkerMessage::Stopped);
    case.take(Message::StoreFailed(Failure::new(ErrorKind::Invalid, "no longer the leader")));
    assert_eq!(case.job.state(), JobState::Failed);
}

#[test]
fn an_idle_view_moves_without_a_tick() {
    let mut case = Case::committing();
    case.commit();
    case.take(Message::WorkerLeaves(WorkerId::new("w")));
    assert_eq!(case.job.state(), JobState::Restarting);
}
