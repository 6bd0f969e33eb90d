//! The checkpoint protocol, from the trigger until the sinks have committed.

use std::collections::BTreeMap;
use std::time::Duration;

use rainstorm_base::time::Instant;
use rainstorm_core::semantics::Semantics;
use rainstorm_core::{Epoch, ErrorKind};
use rainstorm_runtime::task::TaskId;

use super::{
    Effect, Failure, JobManager, JobState, Kept, PendingCheckpoint, PlanChoices, Start,
    StoreOperation, Trigger, WorkerId, WorkerSnapshot,
};

/// The interval between retries of a final checkpoint, a savepoint or a checkpoint for a move.
const RETRY_INTERVAL: Duration = Duration::from_secs(1);

impl JobManager {
    /// Sets the semantics that the graph was planned with, for the job's checkpoints to record.
    #[must_use]
    pub fn with_semantics(self, semantics: Semantics) -> Self {
        Self { semantics, ..self }
    }

    /// Sets the choices that the graph was planned with, for the job's checkpoints to record.
    #[must_use]
    pub fn with_choices(self, choices: PlanChoices) -> Self {
        Self { choices, ..self }
    }

    /// Returns whether the job takes checkpoints. A query does so only to publish its dead letters.
    fn takes_checkpoints(&self) -> bool {
        self.config.durable || self.graph.has_dead_letters()
    }

    /// Returns when the next checkpoint is due. None is due while one is in progress, or between
    /// the end of all sources and the end of all tasks. A failed final checkpoint is retried.
    pub(super) fn next_trigger(&self) -> Option<Instant> {
        let is_free = self.takes_checkpoints()
            && self.state == JobState::Running
            && self.checkpoint.is_none();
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
        let pause = if self.failed_checkpoints == 0 { Duration::ZERO } else { RETRY_INTERVAL };
        if let Some(view) = self.ticked_view() {
            return view.has_tick.then_some(self.last_triggered_at + pause);
        }
        let is_requested = self.view.as_ref().is_some_and(|view| view.has_tick);
        if is_requested || self.must_move || self.next_retention == Kept::ForGood {
            return Some(self.last_triggered_at + pause);
        }
        let interval = self.graph.settings.checkpoint_interval?;
        let is_initial = self.takes_initial_checkpoint
            && !self.config.is_view
            && self.failed_checkpoints == 0
            && self.start.as_ref().is_some_and(|start| start.restored.is_none());
        Some(self.last_triggered_at + if is_initial { Duration::ZERO } else { interval })
    }

    pub(super) fn trigger(&mut self, now: Instant, last: bool, effects: &mut Vec<Effect>) {
        let epoch = self.next_epoch;
        self.next_epoch = Epoch(epoch.0 + 1);
        self.last_triggered_at = now;
        self.view.iter_mut().for_each(|view| view.has_tick = false);
        let workers = self.members.keys().cloned();
        self.checkpoint = Some(PendingCheckpoint::new(
            epoch,
            last,
            self.next_retention,
            now,
            workers,
            self.counts,
        ));
        let trigger = Trigger {
            epoch,
            committed: self.committed,
            is_full: self.next_retention == Kept::ForGood,
        };
        for worker in self.members.keys() {
            let (generation, attempt) = (self.generation, self.attempt);
            effects.push(Effect::TriggerCheckpoint(worker.clone(), generation, attempt, trigger));
        }
    }

    /// Returns when the checkpoint in progress is aborted, unless all workers have reported by
    /// then. A tick has no time limit, because it may have to read whole tables.
    pub(super) fn next_abort(&self) -> Option<Instant> {
        let pending = self.checkpoint.as_ref().filter(|pending| pending.manifest.is_none())?;
        let is_limited = self.state == JobState::Running && self.ticked_view().is_none();
        is_limited.then(|| pending.triggered_at + self.config.checkpoint_timeout)
    }

    /// Aborts the checkpoint in progress. The job continues, and a later checkpoint covers the
    /// committables. After too many aborts in a row, the attempt fails.
    pub(super) fn abort_checkpoint(
        &mut self,
        now: Instant,
        failure: Failure,
        effects: &mut Vec<Effect>,
    ) {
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
            return self.abort_checkpoint(now, failure, effects);
        }
        if is_complete {
            let manifest = pending.complete(
                self.committed,
                &self.graph,
                (&self.outline, self.semantics, &self.choices),
                generation,
                attempt,
                &self.ancestors,
            );
            let is_optional = !pending.last && pending.kept == Kept::Shortly && !self.must_move;
            let stored = self.start.as_ref().and_then(|start| start.restored.as_ref());
            if self.config.is_view
                && is_optional
                && stored.is_some_and(|stored| manifest.adds_nothing_to(stored))
                && !self.ignores_an_input(&manifest)
            {
                (self.checkpoint, self.failed_checkpoints) = (None, 0);
                effects.push(Effect::ReportUnchanged(epoch));
                return self.finish_if_done(now, effects);
            }
            self.store_operation = Some(StoreOperation::WritingManifest);
            effects.push(Effect::WriteManifest(self.set_output_aside(manifest)));
        }
    }

    pub(super) fn manifest_written(&mut self, effects: &mut Vec<Effect>) {
        self.store_operation = None;
        let written = self.checkpoint.as_ref().and_then(|pending| {
            let manifest = pending.manifest.as_ref()?;
            Some((manifest.checkpoint, pending.kept))
        });
        match written {
            // The checkpoint of a view is committed already.
            Some((checkpoint, kept)) if self.state == JobState::Running || self.view.is_some() => {
                self.store_operation = Some(StoreOperation::SwingingHead);
                effects.push(Effect::SwingHead(checkpoint, kept));
            }
            _ => {
                self.checkpoint = None;
                self.end_if_stopped(effects);
            }
        }
    }

    pub(super) fn head_swung(&mut self, effects: &mut Vec<Effect>) {
        // Even if the job is being stopped: a checkpoint that `head` names is committed.
        self.store_operation = Some(StoreOperation::CommittingSinks);
        if let Some(pending) = &self.checkpoint
            && let Some(manifest) = pending.manifest.clone()
        {
            effects.push(self.commit_of(&manifest));
            self.committed = pending.epoch;
            if pending.kept == Kept::ForGood {
                self.next_retention = Kept::Shortly;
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
        let last = match self.store_operation.take() {
            Some(StoreOperation::Recommitting { last: false }) => {
                self.end_if_stopped(effects);
                return self.deploy(now, effects);
            }
            Some(StoreOperation::Recommitting { last: true }) => true,
            _ => {
                effects.push(Effect::CollectGarbage);
                let last = self.checkpoint.take().is_some_and(|pending| pending.last);
                if self.must_move && !last {
                    self.move_tasks(now, effects);
                }
                last
            }
        };
        if last {
            self.finish(effects);
        } else {
            self.end_if_stopped(effects);
            self.finish_if_done(now, effects);
        }
    }

    pub(super) fn store_failed(
        &mut self,
        now: Instant,
        failure: Failure,
        effects: &mut Vec<Effect>,
    ) {
        let store_operation = self.store_operation.take();
        let was_writing = store_operation == Some(StoreOperation::WritingManifest);
        if was_writing && self.view.is_some() && failure.kind == ErrorKind::Invalid {
            // It may be committed, so no attempt may start from the checkpoint before.
            self.checkpoint = None;
            self.end(now, failure, effects);
            return self.end_if_stopped(effects);
        }
        if was_writing && self.state == JobState::Running {
            return self.abort_checkpoint(now, failure, effects);
        }
        let pending = self.checkpoint.take();
        if store_operation == Some(StoreOperation::SwingingHead) {
            self.in_doubt = pending;
        }
        if store_operation == Some(StoreOperation::CommittingSinks) && self.failure.is_none() {
            // Reported even if the job was cancelled, because the committed rows stay invisible
            // until the job is restored.
            self.failure = Some(failure.clone());
        }
        if failure.kind != ErrorKind::Bug
            && matches!(
                store_operation,
                Some(StoreOperation::Claiming | StoreOperation::SwingingHead)
            )
        {
            // No job can run while `head` cannot be written, so the job waits for the store as it
            // would for slots.
            self.restarts.excuse();
        }
        match (self.state, store_operation) {
            // The manifest is no longer needed.
            (JobState::Restarting, Some(StoreOperation::WritingManifest)) => {
                self.end_if_stopped(effects);
            }
            (JobState::Restarting, _) => self.pause(now, failure, effects),
            _ => self.fail(now, failure, effects),
        }
    }

    /// Triggers the final checkpoint once all tasks have finished and no checkpoint is in progress.
    pub(super) fn finish_if_done(&mut self, now: Instant, effects: &mut Vec<Effect>) {
        let done = self.state == JobState::Running && self.unfinished.is_empty();
        if done && !self.takes_checkpoints() {
            self.finish(effects);
        } else if done && self.checkpoint.is_none() {
            self.trigger(now, true, effects);
        }
    }
}
