//! What is done to a job's checkpoints and tables before it runs.

use std::collections::BTreeMap;
use std::sync::Arc;

use rainstorm_base::timeline::timeline_start;
use rainstorm_engine::batch_query::source_of;
use rainstorm_engine::connector::{CommitId, SplitState};
use rainstorm_engine::memory::MemoryBudget;
use rainstorm_engine::{Epoch, Generation, Result, StageId};
use rainstorm_jobs::{
    CheckpointStore, Head, HeldHead, Homes, JobConfig, Manifest, Prepared, RestorePoint, restore,
};

use super::JobRunner;
use super::adoption::adopt;
use super::committer::Tables;
use crate::convert::SharedGraph;
use crate::driver::attempts::LastAttempt;

/// With so many splits for each subtask, workers get about the same without cutting any.
const SPLITS_PER_SUBTASK: usize = 4;

/// A job that is about to run.
pub(super) struct Preparation {
    pub(super) runner: JobRunner,
    pub(super) tables: Arc<Tables>,
    pub(super) store: CheckpointStore,
    pub(super) graph: SharedGraph,
    pub(super) config: JobConfig,
}

impl Preparation {
    /// Adopts or claims a job and finds out where it starts; see [`Effect::Prepare`](rainstorm_jobs::Effect::Prepare).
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
                    at(self.store.manifest(latest).await?)
                }
                _ => self.beginning().await?,
            };
            return Ok(under(held, Prepared { adopted: Some(adopted), ..start }));
        }
        if !self.config.durable {
            let start = self.beginning().await?;
            let generation = Generation(timeline_start(self.runner.jobs.leader_epoch()) + 1);
            return Ok((None, Prepared { generation, ..start }));
        }
        // Before the claim: a job that cannot even find its files does not take the place of the
        // checkpoints of its last run.
        let anew = match self.config.restore {
            None => Some(self.beginning().await?),
            Some(_) => None,
        };
        let (held, restored) = self.claim().await?;
        let start = match anew.or(restored.map(at)) {
            Some(start) => start,
            None => self.beginning().await?,
        };
        Ok(under(held, start))
    }

    /// Returns where a job starts that has no checkpoint: at a savepoint, or with the first rows.
    async fn beginning(&self) -> Result<Prepared> {
        if let Some(path) = &self.config.from {
            let saved = restore::read_savepoint(&*self.runner.node.files, path).await?;
            return Ok(at(restore::savepoint(&self.graph, path, saved)?));
        }
        let splits = self.tables.snapshot_during(&self.graph, || self.list_splits()).await?;
        Ok(Prepared { splits, ..Prepared::default() })
    }

    /// Claims a generation, and leaves the tables as they were at the checkpoint that it goes on from.
    async fn claim(&self) -> Result<(HeldHead, Option<Manifest>)> {
        let last = match self.config.restore {
            Some(RestorePoint::Epoch(_)) => self.latest().await?,
            _ => None,
        };
        let fits = |head: &Head, manifest: &Manifest| restore::check(&self.graph, head, manifest);
        let (held, manifest) =
            self.store.claim(self.runner.jobs.leader_epoch(), self.config.restore, fits).await?;
        let Some(manifest) = manifest else { return Ok((held, None)) };
        if let Some(last) = last.filter(|last| last.checkpoint != manifest.checkpoint) {
            // What the last run had begun to publish is finished, so that all of it can be taken back:
            // files that no commit names would stay.
            let job = held.head.writes_as(&self.config.job);
            let (id, committables) = (last.commit_id(&job), last.committables());
            if let Err(error) = self.tables.publish(&self.graph, &id, &committables).await {
                // As where the table has been emptied: nothing is there to be taken back.
                tracing::warn!(job_id = %self.config.job, %error, "an unfinished commit stays as it is");
            }
        }
        self.roll_back(&held.head, &manifest).await?;
        Ok((held, Some(manifest)))
    }

    /// Reads the latest checkpoint of a job.
    async fn latest(&self) -> Result<Option<Manifest>> {
        let head = self.store.head().await?;
        match head.as_ref().and_then(|held| held.head.checkpoints.last()) {
            Some(last) => self.store.manifest(last).await.map(Some),
            None => Ok(None),
        }
    }

    /// Has the sinks take back what was published after the checkpoint that the job goes back to.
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

    /// Tells whether the masters were recovered since a generation began: it may have got further than `head` says.
    fn is_before_recovery(&self, generation: u64) -> bool {
        generation < timeline_start(self.runner.jobs.leader_epoch())
    }

    /// Finds the workers that have those splits of a start on their disks which are files of the cluster.
    pub(super) fn homes(&self, start: &Prepared) -> Homes {
        let Some(records) = &self.runner.node.records else { return Homes::new() };
        let members = self.runner.node.members.members().into_iter();
        let names: BTreeMap<_, _> = members.map(|(member, _)| (member.uuid, member.id)).collect();
        let restored = start.restored.iter().flat_map(|manifest| manifest.sources.values());
        let splits = restored.map(|source| &source.splits).chain(start.splits.values()).flatten();
        let homes = |state: &SplitState| {
            let nodes = records.homes(&state.split.id);
            (
                state.split.id.clone(),
                nodes.iter().filter_map(|node| names.get(node).cloned()).collect(),
            )
        };
        splits.filter(|state| !state.finished).map(homes).collect()
    }

    async fn list_splits(&self) -> Result<BTreeMap<StageId, Vec<SplitState>>> {
        // Lists hold none of it.
        let memory = Arc::new(MemoryBudget::new(self.graph.settings.memory_budget_bytes));
        let mut splits = BTreeMap::new();
        for stage in &self.graph.stages {
            let Some(spec) = &stage.source else { continue };
            let source = source_of(spec, &self.runner.connectors, &memory)?;
            let mut found = source.splits(stage.parallelism).await?;
            // Under a watermark the rows of a later part would wait in state for all that is before it.
            let is_ordered = spec.watermark.is_some() || self.graph.shows_order(stage.id);
            let are_few = found.len() < SPLITS_PER_SUBTASK * stage.parallelism;
            if are_few && !is_ordered && self.runner.workers.staying().len() > 1 {
                let parts = found.into_iter().map(|split| source.cut(split, stage.parallelism));
                found = futures::future::try_join_all(parts).await?.concat();
            }
            splits.insert(stage.id, found.into_iter().map(SplitState::unread).collect());
        }
        Ok(splits)
    }
}

/// Returns the start at a checkpoint.
fn at(checkpoint: Manifest) -> Prepared {
    Prepared { restored: Some(Arc::new(checkpoint)), ..Prepared::default() }
}

/// Completes a start by what `head` says.
fn under(held: HeldHead, start: Prepared) -> (Option<HeldHead>, Prepared) {
    let (generation, committed) = (Generation(held.head.generation), Epoch(held.head.last_epoch));
    (Some(held), Prepared { generation, committed, ..start })
}
