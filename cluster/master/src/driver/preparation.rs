//! Prepares a job's checkpoints and tables before it runs.

use std::collections::BTreeMap;
use std::sync::Arc;

use rainstorm_base::timeline::timeline_start;
use rainstorm_core::connector::cutting::cut_evenly;
use rainstorm_core::connector::{CommitId, SplitState};
use rainstorm_core::graph::SourceSpec;
use rainstorm_core::memory::MemoryBudget;
use rainstorm_core::{Epoch, Error, Generation, Result, StageId};
use rainstorm_jobs::{
    CheckpointRef, CheckpointStore, Head, HeldHead, Homes, JobConfig, Manifest, OperatorKey,
    Prepared, RestorePoint, SourceState, restore,
};
use rainstorm_relation::into_shares;
use rainstorm_runtime::batch_query::source_of;
use tokio_util::sync::CancellationToken;

use super::JobRunner;
use super::adoption::adopt;
use super::committer::Committer;
use super::leases::first_splits;
use super::outboxes::Outboxes;
use super::sources::InitialSplits;
use super::view_plan::may_divide;
use crate::convert::SharedGraph;
use crate::driver::attempts::LastAttempt;
use crate::registry::job::Job;

/// A job that is about to run.
pub(super) struct Preparation {
    pub(super) runner: JobRunner,
    pub(super) tables: Arc<Committer>,
    pub(super) outboxes: Arc<Outboxes>,
    pub(super) store: CheckpointStore,
    pub(super) graph: SharedGraph,
    pub(super) config: JobConfig,
    pub(super) job: Arc<Job>,
    pub(super) is_named: bool,
    /// The splits that an earlier leader started the job with.
    pub(super) recorded_splits: InitialSplits,
    pub(super) stopping: CancellationToken,
}

impl Preparation {
    /// Adopts or claims a job, and determines where it starts. See
    /// [`Effect::Prepare`](rainstorm_jobs::Effect::Prepare).
    pub(super) async fn prepare(
        &self,
        last: Option<&LastAttempt>,
    ) -> Result<(Option<HeldHead>, Prepared)> {
        if let Some(last) = last
            && !self.is_before_recovery(last.head.generation)
            && let Some((held, adopted)) =
                adopt(&self.runner, &self.store, &self.config.job, last).await?
        {
            let start = match held.head.checkpoints.last() {
                Some(latest) if !last.has_no_checkpoint(&held.head) => {
                    from_checkpoint(self.store.manifest(latest).await?)
                }
                _ => self.beginning().await?,
            };
            self.outboxes.keep(&held.head);
            return Ok(with_head(held, Prepared { adopted: Some(adopted), ..start }));
        }
        self.outboxes.await_direct_targets().await?;
        if !self.config.durable {
            if let Some(table) = self.outboxes.any_table() {
                return Err(Error::Invalid(format!(
                    "a SELECT cannot write dead letters to table '{table}': exactly-once delivery \
                     needs stored checkpoints; use an INSERT, or at-least-once delivery"
                )));
            }
            let start = self.beginning().await?;
            let generation = Generation(timeline_start(self.runner.jobs.leader_epoch()) + 1);
            return Ok((None, Prepared { generation, ..start }));
        }
        // Done before the claim, so that a job that cannot list its input does not replace the
        // checkpoints of its last run.
        let fresh = match self.config.restore {
            None => Some(self.beginning().await?),
            Some(_) => None,
        };
        if let Some(savepoint) = fresh.as_ref().and_then(|start| start.restored.as_ref()) {
            self.check_sources(savepoint).await?;
        }
        let (held, restored) = self.claim().await?;
        let start = match fresh.or(restored.map(from_checkpoint)) {
            Some(start) => start,
            None => self.beginning().await?,
        };
        self.runner.hold_leases(&self.job, &self.graph, &start).await?;
        let job = (&*self.job, self.is_named);
        let positions =
            self.runner.positions(job, &self.graph, |stage| first_splits(&start, stage));
        self.runner.record_positions(&positions).await?;
        Ok(with_head(held, start))
    }

    /// Returns the start of a job without a checkpoint: a savepoint, or the beginning of its
    /// sources.
    async fn beginning(&self) -> Result<Prepared> {
        if let Some(path) = &self.config.from {
            let saved = restore::read_savepoint(&*self.runner.node.files, path).await?;
            let mut saved = restore::savepoint(&self.graph, path, saved)?;
            // The seed of a view has no positions for the tables that are read again.
            let is_missing = |spec: &SourceSpec| !saved.sources.contains_key(&OperatorKey(spec.id));
            for (stage, splits) in self.list_splits(is_missing).await? {
                let sources = self.graph.stage(stage).source.iter();
                saved.sources.extend(sources.map(|spec| {
                    let (table, splits) = (spec.table.clone(), splits.clone());
                    (OperatorKey(spec.id), SourceState { table, splits })
                }));
            }
            return Ok(from_checkpoint(saved));
        }
        let splits =
            self.tables.snapshot_during(&self.graph, || self.list_splits(|_| true)).await?;
        Ok(Prepared { splits, ..Prepared::default() })
    }

    /// Claims a generation, and rolls the tables back to the checkpoint that it restores.
    async fn claim(&self) -> Result<(HeldHead, Option<Manifest>)> {
        let last = match self.config.restore {
            Some(RestorePoint::Epoch(_)) => self.latest().await?,
            _ => None,
        };
        self.check_outboxes().await?;
        self.check_tables().await?;
        let fits = |head: &Head, manifest: &Manifest| restore::check(&self.graph, head, manifest);
        let (held, manifest) =
            self.store.claim(self.runner.jobs.leader_epoch(), self.config.restore, fits).await?;
        let restored = manifest.as_ref().map(|manifest| manifest.checkpoint);
        self.outboxes.claim(&held.head, restored, last.as_ref()).await?;
        let Some(manifest) = manifest else { return Ok((held, None)) };
        if let Some(last) = last.filter(|last| last.checkpoint != manifest.checkpoint) {
            // Completes the last run's commit, so that all of it can be rolled back. Files that no
            // commit names would otherwise remain.
            let job = held.head.writes_as(&self.config.job);
            let (id, committables) = (last.commit_id(&job), last.committables());
            if let Err(error) = self.tables.publish(&self.graph, &id, &committables).await {
                // For example, the table has been emptied, so there is nothing to roll back.
                tracing::warn!(
                    job_id = %self.config.job, %error,
                    "cannot complete the last run's unfinished commit"
                );
            }
        }
        self.roll_back(&held.head, &manifest).await?;
        Ok((held, Some(manifest)))
    }

    /// Refuses to restore a chosen checkpoint if its rows have since been removed from a table.
    async fn check_tables(&self) -> Result<()> {
        let Some(RestorePoint::Epoch(epoch)) = self.config.restore else { return Ok(()) };
        let Some(held) = self.store.head().await? else { return Ok(()) };
        let manifest = self.store.manifest(&self.store.find(epoch).await?).await?;
        let job = held.head.writes_as(&self.config.job);
        self.runner.check_sinks(&self.graph, &job, &manifest).await?;
        self.check_sources(&manifest).await
    }

    /// Checks that the job may write to its sinks that have an outbox or a committer.
    async fn check_outboxes(&self) -> Result<()> {
        let Some(table) = self.outboxes.any_published_table() else { return Ok(()) };
        if self.graph.settings.checkpoint_interval.is_none() && !self.is_bounded()? {
            return Err(Error::Invalid(format!(
                "table '{table}' would never get a row: exactly-once delivery publishes at \
                 checkpoints, the input is unbounded, and execution.checkpointing.interval is 0"
            )));
        }
        let run = self.store.head().await?.map(|held| held.head.writes_as(&self.config.job));
        loop {
            let restored = self.restore_point().await?;
            let result = self.outboxes.check(run.as_ref(), restored).await;
            // A deposed leader may have committed another checkpoint meanwhile.
            if result.is_ok() || self.restore_point().await? == restored {
                return result;
            }
        }
    }

    fn is_bounded(&self) -> Result<bool> {
        let memory = Arc::new(MemoryBudget::new(self.graph.settings.memory_budget_bytes));
        let mut sources = self.graph.stages.iter().filter_map(|stage| stage.source.as_ref());
        sources.try_fold(true, |all, spec| {
            Ok(all && source_of(spec, &self.runner.connectors, &memory)?.bounded())
        })
    }

    /// Returns the checkpoint that a claim would restore now.
    async fn restore_point(&self) -> Result<Option<CheckpointRef>> {
        match self.config.restore {
            None => Ok(None),
            Some(RestorePoint::Epoch(epoch)) => self.store.find(epoch).await.map(Some),
            Some(RestorePoint::Latest) => {
                let held = self.store.head().await?;
                Ok(held.and_then(|held| held.head.checkpoints.last().copied()))
            }
        }
    }

    /// Reads the latest checkpoint of a job.
    async fn latest(&self) -> Result<Option<Manifest>> {
        let head = self.store.head().await?;
        match head.as_ref().and_then(|held| held.head.checkpoints.last()) {
            Some(last) => self.store.manifest(last).await.map(Some),
            None => Ok(None),
        }
    }

    /// Has the sinks roll back what they published after the restored checkpoint.
    async fn roll_back(&self, head: &Head, manifest: &Manifest) -> Result<()> {
        let epoch = manifest.checkpoint.epoch;
        if head.last_epoch == epoch && !self.is_before_recovery(manifest.checkpoint.generation) {
            return Ok(());
        }
        let generation = Generation(head.generation);
        let (job, epoch) = (head.writes_as(&self.config.job), Epoch(epoch));
        let id = CommitId { job, generation, epoch, last: false, ancestors: Vec::new() };
        self.tables.roll_back(&self.graph, &id).await
    }

    /// Returns whether the masters were recovered after a generation began. That generation may
    /// have progressed further than `head` shows.
    fn is_before_recovery(&self, generation: u64) -> bool {
        generation < timeline_start(self.runner.jobs.leader_epoch())
    }

    /// Finds the workers whose disks store each unfinished split that is an SDFS file.
    pub(super) fn homes(&self, start: &Prepared) -> Homes {
        let Some(records) = &self.runner.node.records else { return Homes::new() };
        let members = self.runner.node.members.members().into_iter();
        let names: BTreeMap<_, _> = members.map(|(member, _)| (member.uuid, member.id)).collect();
        let restored = start.restored.iter().flat_map(|manifest| manifest.sources.values());
        let splits = restored.map(|source| &source.splits).chain(start.splits.values()).flatten();
        let homes = |state: &SplitState| {
            let nodes = records.preferred_nodes(&state.split.id);
            (
                state.split.id.clone(),
                nodes.iter().filter_map(|node| names.get(node).cloned()).collect(),
            )
        };
        splits.filter(|state| !state.finished).map(homes).collect()
    }

    async fn list_splits(
        &self,
        is_wanted: impl Fn(&SourceSpec) -> bool,
    ) -> Result<BTreeMap<StageId, Vec<SplitState>>> {
        // Listing splits reserves none of this budget.
        let memory = Arc::new(MemoryBudget::new(self.graph.settings.memory_budget_bytes));
        let mut splits = BTreeMap::new();
        for stage in &self.graph.stages {
            let Some(spec) = stage.source.as_ref().filter(|it| is_wanted(it)) else { continue };
            if let Some(recorded) = self.recorded_splits.get(&OperatorKey(spec.id)) {
                splits.insert(stage.id, recorded.splits.clone());
                continue;
            }
            let source = source_of(spec, &self.runner.connectors, &memory)?;
            let mut found = match source.enumerator() {
                Some(enumerator) => {
                    let waiting = format!("waiting for the splits of table '{}'", spec.table);
                    self.retry(waiting, || enumerator.initial_splits()).await?
                }
                None => source.splits(stage.parallelism).await?,
            };
            if may_divide(&self.graph, stage) {
                let shares = found.into_iter().map(|split| into_shares(split, stage.parallelism));
                found = shares.collect::<Result<Vec<_>>>()?.concat();
            }
            // With a watermark, the rows of a later part would wait in state until all earlier
            // parts are read.
            let is_ordered = spec.watermark.is_some() || self.graph.shows_order(stage.id);
            if !is_ordered && self.runner.workers.staying().len() > 1 {
                found = cut_evenly(&source, found, stage.parallelism).await?;
            }
            splits.insert(stage.id, found.into_iter().map(SplitState::unread).collect());
        }
        Ok(splits)
    }
}

/// Returns a start from a checkpoint.
fn from_checkpoint(checkpoint: Manifest) -> Prepared {
    Prepared { restored: Some(Arc::new(checkpoint)), ..Prepared::default() }
}

/// Adds the generation and the last checkpoint number of `head` to a start.
fn with_head(held: HeldHead, start: Prepared) -> (Option<HeldHead>, Prepared) {
    let (generation, committed) = (Generation(held.head.generation), Epoch(held.head.last_epoch));
    (Some(held), Prepared { generation, committed, ..start })
}
