//! Checkpoints, from their barriers until their sinks have published.

use std::collections::BTreeMap;
use std::time::Duration;

use rainstorm_base::time::Instant;
use rainstorm_engine::task::TaskId;
use rainstorm_engine::{Epoch, ErrorKind};

use super::{
    Effect, Failure, JobManager, JobState, Kept, Pending, Start, Storing, Trigger, WorkerId,
    WorkerSnapshot,
};

/// Time between two tries of a checkpoint that somebody waits for.
const RETRY_INTERVAL: Duration = Duration::from_secs(1);

impl JobManager {
    /// Returns when the next checkpoint is due: while none is under way and some source can
    /// still send a barrier. Once all have ended, the last checkpoint is not far; one that failed is
    /// tried again.
    pub(super) fn next_trigger(&self) -> Option<Instant> {
        let is_free =
            self.config.durable && self.state == JobState::Running && self.checkpoint.is_none();
        if !is_free {
            return None;
        }
        if self.unfinished.is_empty() {
            return Some(self.last_triggered_at + RETRY_INTERVAL);
        }
        let has_source = |task: &TaskId| self.graph.stage(task.stage).source.is_some();
        if !self.unfinished.iter().any(has_source) {
            return None;
        }
        if self.moves || self.next_kept == Kept::ForGood {
            let pause = if self.failed_checkpoints == 0 { Duration::ZERO } else { RETRY_INTERVAL };
            return Some(self.last_triggered_at + pause);
        }
        Some(self.last_triggered_at + self.graph.settings.checkpoint_interval?)
    }

    pub(super) fn trigger(&mut self, now: Instant, last: bool, effects: &mut Vec<Effect>) {
        let epoch = self.next_epoch;
        self.next_epoch = Epoch(epoch.0 + 1);
        self.last_triggered_at = now;
        let workers = self.members.keys().cloned();
        self.checkpoint =
            Some(Pending::new(epoch, last, self.next_kept, now, workers, self.counts));
        let trigger =
            Trigger { epoch, committed: self.committed, is_full: self.next_kept == Kept::ForGood };
        for worker in self.members.keys() {
            let (generation, attempt) = (self.generation, self.attempt);
            effects.push(Effect::TriggerCheckpoint(worker.clone(), generation, attempt, trigger));
        }
    }

    /// Returns when the checkpoint that is under way is given up, unless all have answered by then.
    pub(super) fn next_give_up(&self) -> Option<Instant> {
        let pending = self.checkpoint.as_ref().filter(|pending| pending.manifest.is_none())?;
        let is_running = self.state == JobState::Running;
        is_running.then(|| pending.triggered_at + self.config.checkpoint_timeout)
    }

    /// Gives up the checkpoint that is under way: the job goes on and takes another one later, with what
    /// sinks made ready for this one. The job fails where that happens too often.
    pub(super) fn give_up(&mut self, now: Instant, failure: Failure, effects: &mut Vec<Effect>) {
        let Some(pending) = self.checkpoint.take() else { return };
        self.failed_checkpoints += 1;
        let max = self.graph.settings.failed_checkpoints_max;
        if max.is_some_and(|max| self.failed_checkpoints > max) {
            return self.fail(now, failure, effects);
        }
        effects.push(Effect::ReportCheckpoint(pending.epoch, failure));
        self.last_triggered_at = now;
    }

    pub(super) fn acknowledge(
        &mut self,
        now: Instant,
        worker: &WorkerId,
        epoch: Epoch,
        snapshot: WorkerSnapshot,
        effects: &mut Vec<Effect>,
    ) {
        let (generation, attempt) = (self.generation, self.attempt);
        let Some(pending) = self.checkpoint.as_mut().filter(|pending| pending.epoch == epoch)
        else {
            return;
        };
        if self.state != JobState::Running {
            return;
        }
        let failure = snapshot.failure.clone();
        let is_complete = pending.acknowledge(worker, snapshot);
        if let Some(failure) = failure.filter(|_| pending.manifest.is_none()) {
            return self.give_up(now, failure, effects);
        }
        if is_complete {
            let manifest = pending.complete(
                self.committed,
                &self.graph,
                &self.outline,
                generation,
                attempt,
                &self.ancestors,
            );
            self.storing = Some(Storing::WritingManifest);
            effects.push(Effect::WriteManifest(manifest));
        }
    }

    pub(super) fn manifest_written(&mut self, effects: &mut Vec<Effect>) {
        self.storing = None;
        let written = self.checkpoint.as_ref().and_then(|pending| {
            let manifest = pending.manifest.as_ref()?;
            Some((manifest.checkpoint, pending.kept))
        });
        match written {
            Some((checkpoint, kept)) if self.state == JobState::Running => {
                self.storing = Some(Storing::SwingingHead);
                effects.push(Effect::SwingHead(checkpoint, kept));
            }
            _ => {
                self.checkpoint = None;
                self.settle(effects);
            }
        }
    }

    pub(super) fn head_swung(&mut self, effects: &mut Vec<Effect>) {
        // Also while the job is being stopped: what `head` names has happened.
        self.storing = Some(Storing::CommittingSinks);
        if let Some(pending) = &self.checkpoint
            && let Some(manifest) = pending.manifest.clone()
        {
            effects.push(self.commit_of(&manifest));
            self.committed = pending.epoch;
            if pending.kept == Kept::ForGood {
                self.next_kept = Kept::Shortly;
            }
            let (restored, splits, counts) = (Some(manifest), BTreeMap::new(), pending.counts);
            self.start = Some(Start { restored, splits, published: false, counts });
            self.restarts.progressed();
            self.failed_checkpoints = 0;
        }
    }

    pub(super) fn sinks_committed(&mut self, now: Instant, effects: &mut Vec<Effect>) {
        if let Some(start) = &mut self.start {
            start.published = true;
        }
        let last = match self.storing.take() {
            Some(Storing::Recommitting { last: false }) => {
                self.settle(effects);
                return self.deploy(now, effects);
            }
            Some(Storing::Recommitting { last: true }) => true,
            _ => {
                effects.push(Effect::CollectGarbage);
                let last = self.checkpoint.take().is_some_and(|pending| pending.last);
                if self.moves && !last {
                    self.move_tasks(now, effects);
                }
                last
            }
        };
        if last {
            self.finish(effects);
        } else {
            self.settle(effects);
            self.finish_if_done(now, effects);
        }
    }

    pub(super) fn store_failed(
        &mut self,
        now: Instant,
        failure: Failure,
        effects: &mut Vec<Effect>,
    ) {
        let storing = self.storing.take();
        if storing == Some(Storing::WritingManifest) && self.state == JobState::Running {
            return self.give_up(now, failure, effects);
        }
        let pending = self.checkpoint.take();
        if storing == Some(Storing::SwingingHead) {
            self.unsettled = pending;
        }
        if storing == Some(Storing::CommittingSinks) && self.failure.is_none() {
            // Worth saying even of a job that was cancelled: what is committed is not visible
            // until the job is restored.
            self.failure = Some(failure.clone());
        }
        if failure.kind != ErrorKind::Bug
            && matches!(storing, Some(Storing::Claiming | Storing::SwingingHead))
        {
            // No job can run while `head` cannot be written: it waits for room as it does for slots.
            self.restarts.excuse();
        }
        match (self.state, storing) {
            // Nobody needs it any more.
            (JobState::Restarting, Some(Storing::WritingManifest)) => self.settle(effects),
            (JobState::Restarting, _) => self.pause(now, failure, effects),
            _ => self.fail(now, failure, effects),
        }
    }

    /// Begins the last checkpoint once all tasks have finished and none is under way.
    pub(super) fn finish_if_done(&mut self, now: Instant, effects: &mut Vec<Effect>) {
        let done = self.state == JobState::Running && self.unfinished.is_empty();
        if done && !self.config.durable {
            self.finish(effects);
        } else if done && self.checkpoint.is_none() {
            self.trigger(now, true, effects);
        }
    }
}
