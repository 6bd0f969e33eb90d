//! Performs the effects that write to the store or to sinks.

use std::collections::BTreeMap;
use std::sync::Arc;

use futures::TryFutureExt as _;
use rainstorm_core::connector::{CommitId, Committable};
use rainstorm_core::graph::Stage;
use rainstorm_core::{Attempt, Error, JobId, OperatorId, Result};
use rainstorm_jobs::OperatorKey;
use rainstorm_jobs::{
    ATTEMPT_FORMAT, CheckpointRef, HeldHead, JobState, Kept, Manifest, Message, StatePlace,
};
use rainstorm_runtime::state::Counts;
use tokio::sync::mpsc;
use tokio::task::JoinError;

use super::Driver;
use super::preparation::Preparation;
use super::table_maintenance::retained_checkpoints;
use super::view::ViewOutput;
use crate::convert::SharedGraph;
use crate::driver::attempts::{AttemptRecord, StoredGraph};

/// The outcome of an effect: the new `head` if it was written, and the message for the manager.
pub(super) type StoreResult = Result<(Option<HeldHead>, Message)>;

impl Driver {
    pub(super) fn prepare(&mut self) {
        let recorded = self.run.last_attempt.as_ref();
        let preparation = Preparation {
            runner: self.runner.clone(),
            tables: Arc::clone(&self.tables),
            outboxes: Arc::clone(&self.outboxes),
            store: self.store.clone(),
            graph: Arc::clone(&self.run.graph),
            config: self.run.config.clone(),
            job: Arc::clone(&self.job),
            is_named: self.run.is_named,
            recorded_splits: recorded.map_or_default(|it| it.record.initial_splits.clone()),
            stopping: self.stopping.clone(),
        };
        let (job, last) = (Arc::clone(&self.job), self.run.last_attempt.take());
        let view = self.view.as_ref().map(|view| Arc::clone(&view.plan));
        self.store_effect.spawn(async move {
            let view = match view {
                Some(view) => Some((view.define(&preparation.runner.timeline).await?, view)),
                None => None,
            };
            let (held, mut prepared) = preparation.prepare(last.as_ref()).await?;
            if let Some((timeline, view)) = view {
                view.check_start(&timeline, &prepared)?;
            }
            if prepared.adopted.is_none() {
                preparation.ask_for_warnings().await;
            }
            if prepared.restored.is_none() {
                let name = &preparation.config.job;
                let name = held.as_ref().map_or_else(|| name.clone(), |it| it.head.writes_as(name));
                preparation.tables.start(&preparation.graph, &name, prepared.generation).await?;
            }
            prepared.homes = preparation.homes(&prepared);
            let runner = preparation.runner;
            if last.is_some()
                && let Some(status) = runner.jobs.inherited(job.id.as_str())
            {
                job.inherit(status);
            }
            if let Some(last) = last.filter(|_| prepared.adopted.is_some()) {
                job.adopt(last.record.run, last.record.source_counts.clone());
            }
            if let Some(manifest) = &prepared.restored {
                job.committed(manifest.checkpoint.epoch, runner.node.clock.now_ms());
            }
            Ok((held, Message::Prepared(Box::new(prepared))))
        });
    }

    pub(super) fn claim_attempt(&mut self, attempt: Attempt, graph: SharedGraph, counts: Counts) {
        let (node, job) = (self.runner.node.clone(), Arc::clone(&self.job));
        let (store, held) = (self.store.clone(), self.held.clone());
        let submission = self.run.submission.clone().unwrap_or_default();
        let initial_splits = self.initial_splits.clone();
        self.store_effect.spawn(async move {
            let held = held.ok_or_else(without_head)?;
            let record = AttemptRecord {
                format: ATTEMPT_FORMAT,
                submission,
                run: job.run(),
                generation: held.head.generation,
                attempt: attempt.0,
                fresh: held.anew,
                counts,
                source_counts: job.committed_source_counts(),
                scale: job.scalable().map_or_default(|scalable| scalable.scale),
                graph: StoredGraph::new(&graph, &node)?,
                initial_splits,
            };
            let held = store.claim_attempt(&held, attempt, &record).await?;
            Ok((Some(held), Message::AttemptClaimed))
        });
    }

    /// Writes a manifest, or commits it to the timeline with the `output` of a view.
    pub(super) fn write_manifest(&mut self, manifest: Arc<Manifest>, output: ViewOutput) {
        let state_bytes = manifest.state.iter().map(StatePlace::size_bytes).sum();
        self.job.checkpoint_written(manifest.checkpoint.epoch, state_bytes);
        if self.has_enumerators {
            let splits_of = |stage: &Stage| {
                Some(&manifest.sources.get(&OperatorKey(stage.source.as_ref()?.id))?.splits)
            };
            let job = (&*self.job, self.run.is_named);
            let positions = self.runner.positions(job, &self.run.graph, splits_of);
            self.positions =
                (!positions.offsets.is_empty()).then_some((manifest.checkpoint.epoch, positions));
        }
        if let Some(view) = &mut self.view {
            let commit = view.commit(&manifest, output, self.held.as_ref());
            self.store_effect.spawn(commit.map_ok(|()| (None, Message::ManifestWritten)));
            return;
        }
        let (store, is_durable) = (self.store.clone(), self.run.config.durable);
        self.store_effect.spawn(async move {
            // A query is never restored. Its checkpoints only publish its dead letters.
            if is_durable {
                store.write_manifest(&manifest).await?;
            }
            Ok((None, Message::ManifestWritten))
        });
    }

    pub(super) fn swing_head(&mut self, checkpoint: CheckpointRef, kept: Kept) {
        let (store, held, job) = (self.store.clone(), self.held.clone(), Arc::clone(&self.job));
        let superseded = std::mem::take(&mut self.run.supersedes);
        let is_savepoint = kept == Kept::ForGood;
        self.savepoint = is_savepoint.then(|| format!("/{}", store.path_of(&checkpoint)));
        let leader_epoch = self.runner.jobs.leader_epoch();
        let clock = Arc::clone(&self.runner.node.clock);
        let (runner, is_durable) = (self.runner.clone(), self.run.config.durable);
        let positions = self.positions.take().filter(|(epoch, _)| *epoch == checkpoint.epoch);
        let view = self.view.as_mut().zip(held.as_ref());
        let copy = view.map(|(view, held)| view.copy(held, kept, &self.outboxes, clock.instant()));
        self.store_effect.spawn(async move {
            if !is_durable {
                job.committed(checkpoint.epoch, clock.now_ms());
                return Ok((None, Message::HeadSwung));
            }
            for other in superseded {
                other.forget(leader_epoch).await?;
            }
            let held = held.ok_or_else(without_head)?;
            let held = match copy {
                None => Some(store.commit(&held, checkpoint, kept).await?),
                Some(Some(copy)) => copy.write(&store, &held, kept).await?,
                Some(None) => None,
            };
            if let Some((_, positions)) = positions
                && let Err(error) = runner.record_positions(&positions).await
            {
                // The logs keep more rows until the next checkpoint.
                tracing::warn!(job_id = %job.id, %error, "cannot record the job's positions");
            }
            job.committed(checkpoint.epoch, clock.now_ms());
            Ok((held, Message::HeadSwung))
        });
    }

    /// Returns the name under which the job writes into tables.
    pub(super) fn writes_as(&self) -> JobId {
        let job = &self.run.config.job;
        self.held.as_ref().map_or_else(|| job.clone(), |held| held.head.writes_as(job))
    }

    pub(super) fn commit_sinks(
        &mut self,
        id: CommitId,
        committables: BTreeMap<OperatorId, Vec<Committable>>,
    ) {
        let id = CommitId { job: self.writes_as(), ..id };
        let (tables, graph) = (Arc::clone(&self.tables), Arc::clone(&self.run.graph));
        // The path is kept, because a later attempt may have to repeat this commit.
        let (job, savepoint) = (Arc::clone(&self.job), self.savepoint.clone());
        let (outboxes, held) = (Arc::clone(&self.outboxes), self.held.clone());
        let compactors = self.maintenance.compactors();
        let generation = held.as_ref().map_or(id.generation.0, |held| held.head.generation);
        let on_timeline = self.view.as_ref().and_then(|view| view.committed);
        // An idle view takes no later checkpoint, and its freshness spaces its commits.
        let is_due = savepoint.is_some() || self.view.is_some() || !self.run.config.durable;
        self.store_effect.spawn(async move {
            compactors.before_commit(&committables, savepoint.is_some()).await?;
            tables.publish(&graph, &id, &committables).await?;
            compactors.after_commit(&committables);
            if outboxes.any_table().is_some() {
                let head = held.ok_or_else(without_head)?.head;
                let last = on_timeline.or(head.checkpoints.last().copied());
                outboxes.publish(head.generation, last, &id, &committables).await?;
                super::refused::write_letters(&graph, &tables, outboxes.context(), &id).await?;
            }
            let commits = outboxes.commit_tables(generation, &id, &committables, is_due).await?;
            job.checkpoint_published(id.epoch);
            for warning in tables.take_warnings(&graph).await? {
                job.warn_of_commit(warning);
            }
            // Announced only now, so that a job that starts from it has nothing to publish.
            if let Some(savepoint) = savepoint {
                job.saved(savepoint);
            }
            outboxes.maintain_tables(commits).await;
            Ok((None, Message::SinksCommitted))
        });
    }

    pub(super) fn collect_garbage(&self) {
        let is_due = || self.cleanup.is_due(self.runner.node.clock.instant());
        if self.view.as_ref().is_some_and(|view| !view.is_copied || !is_due()) {
            return;
        }
        let (store, held, job) = (self.store.clone(), self.held.clone(), Arc::clone(&self.job));
        rainstorm_base::spawn(async move {
            let Some(held) = held else { return };
            if let Err(error) = store.collect_garbage(&held.head).await {
                // The remaining garbage is collected after the next checkpoint.
                tracing::warn!(
                    job_id = %job.id, %error,
                    "cannot delete old checkpoint files; retrying after the next checkpoint"
                );
            }
        });
    }

    /// Ends the maintenance of the job's tables. A finished job waits for a last round, because the
    /// process may exit with it. Cancelling the job ends that wait.
    pub(super) async fn end_maintenance(
        &mut self,
        messages: &mut mpsc::UnboundedReceiver<Message>,
    ) {
        if matches!(self.end, Some((JobState::Finished, _))) {
            let cancelled = async {
                while messages.recv().await.is_some_and(|it| !matches!(it, Message::Cancel)) {}
            };
            tokio::select! {
                () = self.maintenance.finish() => {}
                () = cancelled => {}
            }
        }
        self.maintenance.stop().await;
    }

    /// Records the outcome of an effect, and returns the message for the manager.
    pub(super) fn stored(&mut self, done: Result<StoreResult, JoinError>) -> Message {
        let panicked =
            |error| Err(Error::Internal(format!("write a job's checkpoint metadata: {error}")));
        match done.unwrap_or_else(panicked) {
            Ok((held, message)) => {
                if let Some(held) = held {
                    let (job, is_named) = (&self.run.config.job, self.run.is_named);
                    self.maintenance.set_retained(retained_checkpoints(&held.head, job, is_named));
                    self.held = Some(held);
                }
                if let Message::Prepared(prepared) = &message {
                    self.keep_initial_splits(prepared);
                    self.maintenance.start();
                }
                message
            }
            Err(error) => {
                if matches!(error, Error::Cancelled) {
                    self.interruption = Some(error.clone().into());
                }
                Message::StoreFailed(error.into())
            }
        }
    }
}

fn without_head() -> Error {
    Error::Internal("the job has not claimed its head".to_owned())
}
