//! Ends an attempt, and then either ends the job or restarts it.

use std::sync::Arc;

use rainstorm_base::time::Instant;
use rainstorm_core::{Attempt, ErrorKind};

use super::{
    Effect, Failure, JobManager, JobState, PlannedGraph, Prepared, StoreOperation, WorkerPhase,
};

/// How many times a job without checkpoints is deployed before it fails.
const DEPLOYMENTS_MAX: u32 = 5;

impl JobManager {
    pub(super) fn finish(&mut self, effects: &mut Vec<Effect>) {
        for worker in self.members.keys() {
            effects.push(Effect::Release(worker.clone(), self.generation, self.attempt));
        }
        self.failure = None;
        self.enter(JobState::Finished, effects);
    }

    /// Ends the attempt, and the job too if it cannot restart.
    pub(super) fn fail(&mut self, now: Instant, failure: Failure, effects: &mut Vec<Effect>) {
        match self.state {
            // Later failures are consequences of the first one, or of the cancellation.
            JobState::Restarting | JobState::Cancelling => self.end_if_stopped(effects),
            _ if (self.config.durable || self.may_redeploy(&failure)) && self.start.is_some() => {
                self.stop_tasks(now, effects);
                self.pause(now, failure, effects);
            }
            _ => self.end(now, failure, effects),
        }
    }

    /// Returns whether a job without checkpoints may be deployed again. It may have been placed on
    /// a worker whose death was not known yet, and before its tasks start no row has reached its
    /// client.
    fn may_redeploy(&self, failure: &Failure) -> bool {
        self.state == JobState::Scheduling
            && failure.kind == ErrorKind::Unavailable
            && self.attempt.0 < DEPLOYMENTS_MAX
    }

    /// Restarts immediately from the checkpoint that has just been taken, to move or rescale tasks.
    pub(super) fn move_tasks(&mut self, now: Instant, effects: &mut Vec<Effect>) {
        if self.state != JobState::Running {
            return;
        }
        self.stop_tasks(now, effects);
        self.restart_at = now;
        let why = match &self.next_graph {
            Some(next) if Arc::ptr_eq(&next.0, &self.graph) => Some("its watermark is being reset"),
            // Views adapt to their load routinely. That must not look like a fault to those who watch restarts.
            Some(_) if self.view.is_some() => None,
            Some(_) => Some("it is being rescaled"),
            None => Some("one of its workers is being drained"),
        };
        self.failure = why.map(|why| Failure::new(ErrorKind::Unavailable, why));
        self.enter(JobState::Restarting, effects);
    }

    /// Schedules a restart, or ends the job if the restart policy allows none.
    pub(super) fn pause(&mut self, now: Instant, failure: Failure, effects: &mut Vec<Effect>) {
        let Some(pause) = self.restarts.after(now, &failure) else {
            return self.end(now, failure, effects);
        };
        self.restart_at = now + pause;
        self.failure = Some(failure);
        self.enter(JobState::Restarting, effects);
    }

    pub(super) fn end(&mut self, now: Instant, failure: Failure, effects: &mut Vec<Effect>) {
        self.failure = Some(failure);
        self.stop(now, effects);
    }

    /// Stops the job.
    pub(super) fn stop(&mut self, now: Instant, effects: &mut Vec<Effect>) {
        if self.state == JobState::Cancelling {
            return;
        }
        self.stop_tasks(now, effects);
        self.enter(JobState::Cancelling, effects);
        self.end_if_stopped(effects);
    }

    /// Stops all tasks. A checkpoint that is being stored is completed, and any other is aborted.
    fn stop_tasks(&mut self, now: Instant, effects: &mut Vec<Effect>) {
        for (worker, member) in &mut self.members {
            if std::mem::replace(member, WorkerPhase::Stopping) != WorkerPhase::Stopping {
                // The worker performs this after any deployment that is still in progress.
                effects.push(Effect::Stop(worker.clone(), self.generation, self.attempt));
            }
        }
        if self.store_operation.is_none() {
            self.checkpoint = None;
        }
        self.prepared = None;
        self.view.iter_mut().for_each(|view| view.has_tick = false);
        self.deadline = Some(now + self.config.cancel_timeout);
    }

    /// Returns when the next attempt is due, once the previous one has stopped completely.
    pub(super) fn next_restart(&self) -> Option<Instant> {
        let is_over = self.members.is_empty() && self.store_operation.is_none();
        (self.state == JobState::Restarting && is_over).then_some(self.restart_at)
    }

    /// Starts the next attempt, after resolving any commit whose outcome is unknown.
    pub(super) fn restart(&mut self, now: Instant, effects: &mut Vec<Effect>) {
        // A client does not wait indefinitely for a worker.
        self.deadline = (!self.config.durable).then(|| now + self.config.scheduling_timeout);
        self.checkpoint = self.in_doubt.take();
        if let Some(pending) = &self.checkpoint
            && let Some(manifest) = &pending.manifest
        {
            self.store_operation = Some(StoreOperation::SwingingHead);
            effects.push(Effect::SwingHead(manifest.checkpoint, pending.kept));
            return;
        }
        let Some(start) = &self.start else { return };
        let prepared = Prepared {
            restored: start.restored.clone(),
            splits: start.splits.clone(),
            ..Prepared::default()
        };
        self.counts = start.counts;
        self.attempt = Attempt(self.attempt.0 + 1);
        self.placement.clear();
        self.unfinished.clear();
        self.satisfied.clear();
        self.ended.clear();
        // Without a checkpoint, the job restarts with its old graph and is rescaled at the first
        // one.
        let graph = self.next_graph.take_if(|_| prepared.restored.is_some());
        if let Some(PlannedGraph(graph)) = graph {
            self.graph = graph;
        }
        self.must_move = self.next_graph.is_some();
        let restores = prepared.restored.is_some();
        self.enter(if restores { JobState::Restoring } else { JobState::Scheduling }, effects);
        self.begin(now, prepared, effects);
    }

    /// Ends a cancelling job once its tasks have stopped and no store effect is in progress.
    pub(super) fn end_if_stopped(&mut self, effects: &mut Vec<Effect>) {
        let settled = self.members.is_empty() && self.store_operation.is_none();
        if settled && self.state == JobState::Cancelling {
            let failed = self.failure.is_some();
            self.enter(if failed { JobState::Failed } else { JobState::Cancelled }, effects);
        }
    }
}
